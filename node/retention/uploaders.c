/* uploaders.c: chooses the member that uploads to the archive.
 *
 * Happy path: a member other than the leader is chosen, and stays chosen as long as it reports that
 * it is ready. It reports during slow transfers too.
 *
 * Failure modes: the chosen member reports a failure, or falls silent. Then the leader chooses the
 * ready member that failed least recently. So all members get their turn, including the leader. */
#include "node/retention/uploaders.h"

#include "node/admin/control.h"
#include "node/monitor/lag.h"
#include "node/retention/retention_impl.h"
#include "node/source/source.h"

#include <stdio.h>
#include <string.h>

/* the time without a report after which a member is replaced */
constexpr struct duration SILENT_TIME = SECONDS(5);
/* the time for which a new leader waits for another member to offer */
constexpr struct duration OTHERS_TIME = SECONDS(3);
/* the time after which a failure no longer counts against a member */
constexpr struct duration FORGIVEN_TIME = SECONDS(600);

const struct uploaders *uploaders_known(const struct control *control)
{
    const struct uploaders *u = &control->retention->uploaders;
    bool is_current = u->term == cluster_term(control->cluster) &&
                      u->epoch == state_archive(cluster_state(control->cluster))->epoch;
    return is_current ? u : nullptr;
}

struct uploaders *uploaders_current(struct control *control)
{
    if (!uploaders_known(control)) {
        control->retention->uploaders =
            (struct uploaders){.term = cluster_term(control->cluster),
                               .epoch = state_archive(cluster_state(control->cluster))->epoch,
                               .began_at = env_now(control->loop)};
    }
    return &control->retention->uploaders;
}

const struct uploader *uploaders_find(const struct control *control, uint64_t id)
{
    static const struct uploader unknown;
    const struct uploaders *u = uploaders_known(control);
    for (size_t i = 0; u && id && i < CLUSTER_MEMBERS_MAX; i++) {
        if (u->all[i].id == id) {
            return &u->all[i];
        }
    }
    return &unknown;
}

struct uploader *uploaders_slot(struct control *control, uint64_t id)
{
    struct uploaders *u = uploaders_current(control);
    struct uploader *oldest = &u->all[0];
    for (struct uploader *m = u->all; m < u->all + CLUSTER_MEMBERS_MAX; m++) {
        if (m->id == id) {
            return m;
        }
        oldest = time_lt(m->reported_at, oldest->reported_at) ? m : oldest;
    }
    *oldest = (struct uploader){.id = id, .reported_at = env_now(control->loop)};
    return oldest;
}

enum uploader_state uploaders_state(const struct control *control, uint64_t id)
{
    const struct uploader *m = uploaders_find(control, id);
    if (!m->id || time_gt(env_since(control->loop, m->reported_at), SILENT_TIME)) {
        return UPLOADER_SILENT;
    }
    return m->state == UPLOADER_READY && control->retention->uploaders.chosen == id
               ? UPLOADER_UPLOADING
               : m->state;
}

/* The lower, the better suited: 0 for a follower without a recent failure, 1 for such a leader. */
static uint64_t uploader_rank(const struct control *control, const struct uploader *m)
{
    bool has_failed = time_is_set(m->failed_at) &&
                      time_lt(env_since(control->loop, m->failed_at), FORGIVEN_TIME);
    return has_failed ? 2 + instant_ns(m->failed_at) : m->id == cluster_id(control->cluster);
}

static void choose_uploader(const struct control *control, struct uploaders *u)
{
    uint64_t self = cluster_id(control->cluster);
    bool is_working = uploaders_state(control, u->chosen) == UPLOADER_UPLOADING;
    const struct uploader *best = nullptr;
    for (const struct uploader *m = u->all; m < u->all + CLUSTER_MEMBERS_MAX; m++) {
        if (uploaders_state(control, m->id) == UPLOADER_READY &&
            (!best || uploader_rank(control, m) < uploader_rank(control, best))) {
            best = m;
        }
    }
    if (is_working && !(u->chosen == self && best && uploader_rank(control, best) == 0)) {
        return;
    }
    bool is_early = best && best->id == self && cluster_voters(control->cluster) > 1 &&
                    time_lt(env_since(control->loop, u->began_at), OTHERS_TIME);
    u->chosen = best && !is_early ? best->id : 0;
}

uint64_t uploaders_report(struct control *control, uint64_t id, enum uploader_state state,
                          const char *error)
{
    struct uploader *m = uploaders_slot(control, id);
    m->reported_at = env_now(control->loop);
    m->state = state;
    if (state >= UPLOADER_UNREACHABLE) {
        m->failed_at = m->reported_at;
        m->differs = state == UPLOADER_DIFFERS;
        snprintf(m->error, sizeof m->error, "%s", error);
    }
    choose_uploader(control, &control->retention->uploaders);
    return control->retention->uploaders.chosen;
}

void uploaders_progressed(struct control *control)
{
    uploaders_current(control)->progress_at = env_now(control->loop);
}

/* Probes are uploaded only together with a later transaction, so that an idle archive rests. */
static bool lacks_only_probes(const struct control *control, const struct record_archive *a)
{
    struct source_status link;
    source_get_status(control->source, &link);
    return link.phase == SOURCE_STREAMING && !strcmp(link.file, a->next_file) &&
           link.data_end <= a->next_offset;
}

bool uploaders_have_work(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_archive *a = state_archive(state);
    const struct state_file *newest = state_file(state);
    if (!a->running || !newest) {
        return false;
    }
    return a->next_era != newest->era || strcmp(a->next_file, newest->name) != 0 ||
           (state->boundary > a->next_offset && state->boundary > STORE_MAGIC &&
            !lacks_only_probes(control, a));
}

struct archive_lag uploaders_lag(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_archive *a = state_archive(state);
    struct filelist_file from;
    if (!uploaders_have_work(control)) {
        return (struct archive_lag){};
    }
    size_t next = state_archive_next(state), local = filelist_first_local(state->files);
    filelist_get(state->files, next > local ? next : local, &from);
    bool is_begun = from.era == a->next_era && !strcmp(from.name, a->next_file);
    uint64_t bytes = lag_bytes(state, from.era, from.name, is_begun ? a->next_offset : 0);
    return (struct archive_lag){bytes, control->lag ? lag_seconds(control->lag, bytes) : 0};
}
