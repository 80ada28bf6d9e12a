/* trial.c: a member's part in `holdfast archive set`. set.c moves all members from step to step
 * (enum trial_step).
 *
 * Happy path: the member writes a small object (a note) into the archive, reads the notes of the
 * other members, and deletes its own. That proves that all reach the same storage, and with
 * encryption that they have the same key. If there is an archive already, the member also finds the
 * oldest of its files that the new location is missing.
 *
 * Failure modes: an error is reported to the leader, where set.c finds it. If set.c has died, the
 * member ends the trial after a while. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/layout.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/quote.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

constexpr int ABANDONED_S = 300; /* seconds after which a trial that stays at one step is ended */

static char *note_name(const struct push *p, uint64_t node)
{
    return mem_printf("trial-%" PRIu64 "-%" PRIu64, p->trial.id, node);
}

static struct span text_span(const char *text)
{
    return (struct span){(const uint8_t *)text, strlen(text)};
}

/* Reports during a slow transfer, so that set.c can tell this member from one without a program. */
static bool trial_goes_on(void *arg)
{
    struct push *p = arg;
    (void)push_goes_on(p);
    return p->orders.trial == p->trial.id;
}

[[nodiscard]] static int write_own_note(struct push *p)
{
    LOCAL_STR(name) = note_name(p, p->node_id);
    LOCAL_BUF(note, NOTE_MAX);
    int rv = place_open(&p->orders.trial_place, &p->trial.archive, &p->em);
    if (rv) {
        return rv;
    }
    remote_on_tick(archive_remote(p->trial.archive), trial_goes_on, p);
    rv = archive_create(p->trial.archive, &p->em);
    rv = rv ? rv : archive_put_note(p->trial.archive, name, text_span(name), &p->em);
    if (rv) {
        return rv;
    }
    rv = archive_get_note(p->trial.archive, PLACE_NOTE, &note, &p->em);
    return rv == E_NOTFOUND || !rv
               ? 0
               : err_wrap(&p->em, rv, "cannot read what this cluster previously archived there");
}

[[nodiscard]] static int read_other_notes(struct push *p)
{
    LOCAL_RESULT(rows);
    int rv = push_query(p, "SHOW ARCHIVE MEMBERS", &rows);
    for (struct row_cursor in = {.rows = &rows}; !rv && in.row < rows.nrows; in.row++) {
        uint64_t node = row_number(&in, UPLOADER_Node);
        LOCAL_STR(name) = note_name(p, node);
        LOCAL_BUF(note, NOTE_MAX);
        rv = archive_get_note(p->trial.archive, name, &note, &p->em);
        if (rv == E_NOTFOUND) {
            err_set(&p->em, rv,
                    "it cannot see what node %" PRIu64
                    " wrote; the members must share the same storage",
                    node);
        } else if (rv) {
            err_wrap(&p->em, rv, "cannot read what node %" PRIu64 " wrote", node);
        }
    }
    return rv;
}

/* How much of a file the place has. */
struct found_file {
    struct archive_name name;
    bool has_description, has_index;
    uint64_t bytes; /* in its segments */
};

struct listing {
    struct push *push;
    struct found_file *files; /* sorted by name */
    size_t n;
};

static int compare_names(const void *a, const void *b)
{
    return layout_compare_names(a, b);
}

static struct found_file *find_file(const struct listing *l, const struct archive_name *name)
{
    return l->n ? bsearch(name, l->files, l->n, sizeof *l->files, compare_names) : nullptr;
}

static void count_object(void *arg, const char *key, uint64_t size)
{
    const struct listing *l = arg;
    struct layout_object object;
    struct found_file *file;
    (void)trial_goes_on(l->push);
    if (size && layout_parse(l->push->orders.trial_place.cluster, key, &object) &&
        (file = find_file(l, &object.name))) {
        file->has_description = file->has_description || object.kind == LAYOUT_DESCRIPTION;
        file->has_index = file->has_index || object.kind == LAYOUT_INDEX;
        file->bytes += object.kind == LAYOUT_SEGMENT ? object.to - object.from : 0;
    }
}

/* A copy of the archive may have been interrupted, so each object of the file counts. */
static bool has_whole_file(const struct listing *l, const struct archive_name *name, uint64_t size)
{
    const struct found_file *file = find_file(l, name);
    return file && file->has_description && file->has_index && file->bytes == size;
}

[[nodiscard]] static int find_in_listing(struct push *p, const struct listing *l)
{
    struct archive_name *name = &p->trial.lacking;
    bool has = p->orders.place.url[0];
    int rv = 0;
    while (!rv && has) {
        LOCAL_RESULT(rows);
        (void)trial_goes_on(p);
        rv = push_list_files(p, "OLDEST", name->era ? name : nullptr, &rows);
        has = rows.nrows > 0;
        for (struct row_cursor in = {.rows = &rows}; !rv && has && in.row < rows.nrows; in.row++) {
            *name = row_file(&in, ARCHIVE_FILE_Era, ARCHIVE_FILE_File);
            has = row_is_yes(&in, ARCHIVE_FILE_Closed) && !archive_same_name(name, &p->orders.next);
            has = has && (row_is_yes(&in, ARCHIVE_FILE_Lost) ||
                          has_whole_file(l, name, row_number(&in, ARCHIVE_FILE_Size)));
        }
    }
    return rv;
}

/* The listing also proves a permission that each uploader needs. */
[[nodiscard]] static int find_lacking_file(struct push *p)
{
    struct archive *archive = p->trial.archive;
    struct archive_name *names = nullptr;
    struct listing l = {.push = p};
    int rv = archive_list_names(archive, &names, &l.n, &p->em);
    l.n = rv ? 0 : l.n;
    l.files = mem_array(l.n + 1, sizeof *l.files);
    for (size_t i = 0; i < l.n; i++) {
        l.files[i].name = names[i];
    }
    qsort(l.files, l.n, sizeof *l.files, compare_names);
    if (!rv && p->orders.place.url[0]) {
        LOCAL_STR(folder) = mem_printf("%s/", archive_cluster(archive));
        rv = remote_list(archive_remote(archive), folder, true, count_object, &l, &p->em);
    }
    p->trial.lacking.era = 0;
    rv = rv ? rv : find_in_listing(p, &l);
    mem_free(names);
    mem_free(l.files);
    return rv;
}

[[nodiscard]] static int do_trial_step(struct push *p, enum trial_step step)
{
    LOCAL_STR(own) = note_name(p, p->node_id);
    /* a program that was started again has missed the first step */
    int rv = p->trial.archive ? 0 : write_own_note(p);
    if (rv || step == TRIAL_WRITE) {
        return rv;
    }
    if (step == TRIAL_READ) {
        rv = read_other_notes(p);
        return rv ? rv : find_lacking_file(p);
    }
    rv = archive_delete_note(p->trial.archive, own, &p->em);
    return rv || step == TRIAL_DELETE
               ? rv
               : archive_put_note(p->trial.archive, PLACE_NOTE,
                                  text_span(p->orders.trial_place.cluster), &p->em);
}

static void report_trial(struct push *p)
{
    LOCAL_BUF(sql, 4096);
    if (clock_seconds() - p->trial.since > ABANDONED_S) {
        (void)do_trial_step(p, TRIAL_DELETE);
        buf_printf(&sql, "ALTER ARCHIVE TRIAL %" PRIu64 " END", p->trial.id);
    } else {
        buf_printf(&sql, "REPORT ARCHIVE TRIAL %" PRIu64 " %" PRIu64 " %d", p->trial.id, p->node_id,
                   (int)p->trial.step);
        sql_literal(&sql, " ", p->trial.error);
        sql_literal(&sql, " ", p->trial.archive ? archive_key_id(p->trial.archive) : "");
        buf_printf(&sql, " %" PRIu64, p->trial.lacking.era);
        sql_literal(&sql, " ", p->trial.lacking.file);
    }
    (void)push_query(p, buf_cstr(&sql), nullptr); /* the next turn reports again */
}

void trial_follow(struct push *p)
{
    if (p->trial.id != p->orders.trial) {
        archive_close(p->trial.archive);
        memset(&p->trial, 0, sizeof p->trial);
        p->trial.id = p->orders.trial;
    }
    if (p->trial.id && p->trial.step != p->orders.trial_step) {
        enum trial_step step = p->orders.trial_step;
        int rv = do_trial_step(p, step);
        snprintf(p->trial.error, sizeof p->trial.error, "%.399s", rv ? p->em.text : "");
        p->trial.step = step;
        p->trial.since = clock_seconds();
    }
    if (p->trial.id) {
        report_trial(p);
    }
}
