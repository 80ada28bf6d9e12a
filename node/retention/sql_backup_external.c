/* sql_backup_external.c: records and forgets external backups, which another tool has made.
 *
 * Happy path: the GTIDs of a backup are turned into the file at which a replica with these GTIDs
 * would begin. Neither that file nor a later one expires in the archive.
 *
 * Failure modes: a backup is refused if it could not be rolled forward to the present. */
#include "node/retention/handlers.h"
#include "node/retention/inventory.h"
#include "node/retention/retention_impl.h"

#include "protocol/admin/limits.h"
#include "storage/iterator.h"

#include <inttypes.h>
#include <stdio.h>

/* Finds the backup of that name; "" finds a free slot. Without one, *slot is a new slot. */
static bool find_backup_slot(const struct state *state, const char *name, uint32_t *slot)
{
    const struct record_backup *b;
    *slot = 0;
    for (size_t i = 0; (b = inventory_next_external(state, &i)); ++*slot) {
        if (!strcmp(b->name, name)) {
            *slot = b->slot;
            return true;
        }
    }
    return false;
}

struct backup_asked {
    struct record_backup backup;
    const char *gtids; /* in the statement, which lives until the reply */
};

bool sql_archive_is_running(const struct state *state, struct reply *reply)
{
    const struct record_archive *a = state_archive(state);
    return a->running || reply_fail(reply, ERROR_no_archive, "%s; run holdfast archive set first",
                                    a->url[0] ? "the archive has been paused since holdfast recover"
                                              : "there is no archive");
}

struct gtid_set *sql_parse_backup_gtids(const struct state *state, const char *text,
                                        struct reply *reply)
{
    struct errmsg em;
    if (!state->executed) {
        reply_fail(reply, ERROR_no_gtids, "the cluster has no binlog with GTIDs yet");
        return nullptr;
    }
    enum flavour flavour = gtid_set_flavour(state->executed);
    struct gtid_set *gtids = gtid_set_new(flavour);
    if (gtid_set_parse(gtids, text, strlen(text), &em)) {
        reply_fail(reply, ERROR_invalid_argument, "invalid GTIDs for a %s source: %.300s",
                   flavour_name(flavour), em.text);
        gtid_set_free(gtids);
        return nullptr;
    }
    return gtids;
}

bool sql_find_file_after(const struct state *state, struct gtid_set *gtids,
                         struct filelist_file *file, struct reply *reply)
{
    struct filelist_walk w;
    struct errmsg em;
    size_t at = 0;
    int rv = filelist_search(state->files, filelist_count(state->files), iterator_has_all_before,
                             gtids, &at, &em);
    if (rv == E_NOTFOUND || (!rv && at < state_archive_first(state))) {
        return reply_fail(reply, ERROR_backup_too_old,
                          "the transactions after these GTIDs are not in the archive: they "
                          "are older than its oldest file. Make a new base backup");
    }
    if (rv) {
        return reply_fail(reply, ERROR_binlog_unreadable, "%.400s", em.text);
    }
    filelist_walk_begin(&w, state->files, at);
    while (filelist_walk_next(&w) && w.file.place != FILE_LOCAL) {
        if (w.file.place == FILE_LOST) {
            return reply_fail(reply, ERROR_binlog_gap,
                              "the archive has a gap after these GTIDs: %" PRIu64
                              "/%.200s is missing. Make a new base backup",
                              w.file.era, w.file.name);
        }
    }
    filelist_get(state->files, at, file);
    return true;
}

static bool find_needed_file(const struct state *state, const char *text,
                             struct filelist_file *file, struct reply *reply)
{
    LOCAL_GTIDS(gtids) = sql_parse_backup_gtids(state, text, reply);
    if (!gtids) {
        return false;
    }
    LOCAL_GTIDS(related) = gtid_set_copy(gtids);
    (void)gtid_set_keep_related(related, state->executed);
    if (!gtid_set_subset(related, state->executed) ||
        (gtid_set_is_empty(related) && !gtid_set_is_empty(gtids))) {
        return reply_fail(
            reply, ERROR_other_history,
            "the cluster does not hold these GTIDs; compare them with holdfast gtid show");
    }
    return sql_find_file_after(state, gtids, file, reply);
}

static bool build_keep(struct control *control, const void *what, struct reply *reply,
                       struct buf *entry)
{
    const struct backup_asked *asked = what;
    const struct state *state = cluster_state(control->cluster);
    struct record record = {.kind = RECORD_BACKUP, .backup = asked->backup};
    struct record_backup *b = &record.backup;
    struct filelist_file file;
    if (!state_archive(state)->url[0] || !state->executed) {
        return reply_fail(reply, state->executed ? ERROR_no_archive : ERROR_no_gtids, "%s",
                          state->executed ? "there is no archive; run holdfast archive set first"
                                          : "the cluster has no binlog with GTIDs yet");
    }
    size_t n = (size_t)snprintf(b->gtids, sizeof b->gtids, "%s", asked->gtids);
    if (n >= sizeof b->gtids) {
        memcpy(b->gtids + sizeof b->gtids - sizeof "...", "...", sizeof "...");
    }
    if (find_backup_slot(state, b->name, &b->slot)) {
        if (strcmp(records_find(&state->records, &record)->backup.gtids, b->gtids) != 0) {
            return reply_fail(reply, ERROR_already_exists,
                              "the base backup '%s' exists with other GTIDs; delete it first",
                              b->name);
        }
    } else if (!find_backup_slot(state, "", &b->slot) && b->slot >= EXTERNAL_BACKUPS_MAX) {
        return reply_fail(reply, ERROR_limit_exceeded,
                          "there are already %d external backups; delete one first",
                          EXTERNAL_BACKUPS_MAX);
    }
    if (!find_needed_file(state, asked->gtids, &file, reply)) {
        return false;
    }
    b->since = env_wall(control->loop);
    b->era = file.era;
    snprintf(b->file, sizeof b->file, "%s", file.name);
    entry_put_record(entry, &record);
    return true;
}

static bool read_backup_name(struct sql_call *call, struct record_backup *b)
{
    return sql_read_public(call, "the name", b->name, sizeof b->name) &&
           (b->name[0] ||
            sql_fail(call, ERROR_invalid_argument, "the name of a base backup must not be empty"));
}

void sql_keep_backup(struct sql_call *call)
{
    struct backup_asked asked = {.gtids = nullptr};
    if (read_backup_name(call, &asked.backup) && (asked.gtids = sql_take_string(call)) &&
        sql_expect_end(call)) {
        sql_propose(call, build_keep, &asked, sizeof asked);
    }
}

static bool build_forget(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    const struct record_backup *b = what;
    struct record record = {.kind = RECORD_BACKUP};
    if (!find_backup_slot(cluster_state(control->cluster), b->name, &record.backup.slot)) {
        return reply_fail(reply, ERROR_unknown_backup,
                          "unknown base backup '%s'; see holdfast backup list", b->name);
    }
    entry_put_record(entry, &record);
    return true;
}

void sql_forget_backup(struct sql_call *call)
{
    struct record_backup backup = {.slot = 0};
    if (read_backup_name(call, &backup) && sql_expect_end(call)) {
        sql_propose(call, build_forget, &backup, sizeof backup);
    }
}
