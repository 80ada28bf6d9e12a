/* survey_threads.c: does some work for each file of a survey, on several threads, and shows the
 * progress. A thread touches only the file that it has taken. */
#include "tools/backup/archive/survey_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/progress.h"

#include <pthread.h>
#include <stdatomic.h>

struct crew {
    struct survey *survey;
    const struct survey_work *work;
    atomic_size_t next, done; /* files */
    atomic_uint running;
    atomic_int rv; /* the first error; its thread writes `em` */
    struct errmsg em;
};

struct crew_member {
    struct crew *crew;
    struct archive *archive;
    pthread_t thread;
};

static atomic_bool is_canceled;

void survey_cancel(int)
{
    is_canceled = true;
}

bool survey_is_canceled(void)
{
    return is_canceled;
}

static bool crew_goes_on(void *arg)
{
    return !((struct crew *)arg)->rv && !is_canceled;
}

static void crew_fail(struct crew *crew, int rv, const struct errmsg *em)
{
    int none = 0;
    if (rv && atomic_compare_exchange_strong(&crew->rv, &none, rv)) {
        crew->em = *em;
    }
}

static void *crew_work(void *arg)
{
    struct crew_member *member = arg;
    struct crew *crew = member->crew;
    remote_on_tick(archive_remote(member->archive), crew_goes_on, crew);
    for (size_t i; crew_goes_on(crew) && (i = crew->next++) < crew->survey->n; crew->done++) {
        struct surveyed_file *file = &crew->survey->files[i];
        struct errmsg em;
        if (!file->is_examined) {
            crew_fail(crew, crew->work->run(crew->work->arg, member->archive, file, &em), &em);
            file->is_examined = true;
        }
    }
    crew->running--;
    return nullptr;
}

int survey_for_each(struct survey *s, const struct survey_work *work, struct errmsg *em)
{
    struct crew crew = {.survey = s, .work = work};
    struct crew_member *members = mem_array(work->threads, sizeof *members);
    size_t started = 0;
    for (; started < work->threads && started < s->n; started++) {
        struct crew_member *member = &members[started];
        struct errmsg why;
        member->crew = &crew;
        crew.running++;
        int rv = archive_open(&s->access, archive_cluster(s->archive), &member->archive, &why);
        if (!rv && pthread_create(&member->thread, nullptr, crew_work, member)) {
            rv = err_set(&why, E_NOMEM, "cannot start a thread");
        }
        if (rv) {
            crew.running--;
            crew_fail(&crew, rv, &why);
            archive_close(member->archive);
            break;
        }
    }
    while (crew.running) {
        size_t done = crew.done;
        progress_show(done, s->n, "%zu of %zu files %s", done, s->n, work->verb);
        usleep(5000);
    }
    progress_clear();
    for (size_t i = 0; i < started; i++) {
        pthread_join(members[i].thread, nullptr);
        archive_close(members[i].archive);
    }
    mem_free(members);
    if (is_canceled) {
        return err_set(em, E_CANCELED, "interrupted");
    }
    return crew.rv ? err_set(em, crew.rv, "%s", crew.em.text) : 0;
}
