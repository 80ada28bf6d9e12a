/* sql_logs.c: SHOW [ALL] BINARY LOGS, SHOW BINLOG START and SHOW BINLOG EVENTS.
 *
 * Happy path: the list of files comes from the replicated state, on the loop. Its rows are made,
 * and events are read, on the session's worker. Events are read from the position that the
 * statement names up to the end of what is committed.
 *
 * Failure modes: if something cannot be read, the reply is error 1220 with the file and the offset,
 * and never a partial result. Both the size of the reply and the number of bytes read are limited,
 * because the worker also serves replicas. */
#include "node/binlog/handlers.h"

#include "protocol/admin/errors.h"
#include "protocol/admin/states.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"
#include "storage/filelist.h"
#include "storage/search.h"

#include <stdio.h>
#include <string.h>

constexpr int EVENTS_ROWS = 100000;    /* maximum number of rows in the reply */
constexpr int EVENTS_BYTES = 32 << 20; /* maximum size of the reply, bytes */
/* maximum size of the binlog files that one statement reads, bytes */
constexpr int EVENTS_WAY = 256 << 20;
constexpr int GTIDS_MAX = 1 << 20; /* maximum length of a GTID set as text, bytes */
constexpr int INFO_MAX = 1 << 20;  /* maximum length of the column Info, bytes */

/* ---- files ---- */

/* Puts the GTIDs that are in `after` and not in `before`. */
static void put_added_gtids(struct table *table, const struct gtid_set *before,
                            const struct gtid_set *after)
{
    LOCAL_GTIDS(added) = after ? gtid_set_copy(after) : nullptr;
    if (!added || (before && gtid_set_subtract(added, before))) {
        table_text(table, nullptr);
    } else {
        LOCAL_BUF(text, GTIDS_MAX);
        gtid_set_print(added, &text);
        table_text(table, text.err ? nullptr : buf_cstr(&text));
    }
}

/* What the loop notes for a list of files. A worker makes the rows, because there may be tens of
 * thousands. */
struct log_listing {
    struct reply_work work;
    struct filelist *files;
    uint64_t newest_size;
    bool lists_encryption, only_newest_era;
    /* only for SHOW ALL BINARY LOGS */
    struct gtid_set *executed;
    size_t n_eras;
    struct state_era *eras __attribute__((counted_by(n_eras)));
};

static void log_listing_free(struct reply_work *work)
{
    struct log_listing *l = CONTAINER_OF(work, struct log_listing, work);
    filelist_unref(l->files);
    gtid_set_free(l->executed);
    mem_free(l->eras);
    mem_free(l);
}

static struct log_listing *log_listing_begin(struct sql_call *call,
                                             void (*finish)(struct reply_work *, struct reply *))
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct view *view = call->session->view;
    struct log_listing *l =
        MEM_NEW(struct log_listing, .work = {finish, log_listing_free},
                .files = filelist_ref(state->files), .newest_size = state->boundary,
                .lists_encryption = !sql_is_mariadb(call) &&
                                    !dialect_parse(view->flavour, view->version).has_old_log_list);
    call->reply->work = &l->work;
    return l;
}

static uint64_t log_listing_size(const struct log_listing *l, const struct filelist_file *file)
{
    return file->at + 1 == filelist_count(l->files) ? l->newest_size : file->size;
}

/* File names repeat from one era to the next, so those of older eras get their era in front. A dump
 * that begins with such a name continues through the later eras. */
static void list_readable_files(struct reply_work *work, struct reply *reply)
{
    const struct log_listing *l = CONTAINER_OF(work, struct log_listing, work);
    struct table *table = l->lists_encryption ? table_of("Log_name #File_size Encrypted")
                                              : table_of("Log_name #File_size");
    struct filelist_walk w;
    size_t newest = filelist_count(l->files) ? filelist_newest_era(l->files) : 0,
           gap = filelist_after_gap(l->files);
    filelist_walk_begin(&w, l->files, l->only_newest_era && newest > gap ? newest : gap);
    while (filelist_walk_next(&w)) {
        char name[STORE_PUBLIC_NAME_SIZE];
        store_public_name(w.file.at < newest ? w.file.era : 0, w.file.name, name);
        TABLE_ROW(table, name, log_listing_size(l, &w.file));
        if (l->lists_encryption) {
            table_text(table, "No");
        }
    }
    reply_rows(reply, table);
}

void sql_show_logs(struct sql_call *call)
{
    /* Another cluster that follows this node reads one era at a time, by the source's names. */
    log_listing_begin(call, list_readable_files)->only_newest_era =
        sql_vars_get(call->session->vars, "holdfast_era") != nullptr;
    sql_wants_current(call);
}

static void put_source(struct table *table, const struct log_listing *l, uint64_t id)
{
    const struct state_era *era = nullptr;
    for (size_t i = 0; i < l->n_eras; i++) {
        era = l->eras[i].id == id ? &l->eras[i] : era;
    }
    if (!era) {
        table_text(table, nullptr);
    } else if (era->origin.uuid[0]) {
        table_text(table, era->origin.uuid);
    } else {
        table_printf(table, "server_id %lu", (unsigned long)era->origin.server_id);
    }
}

static void list_all_eras(struct reply_work *work, struct reply *reply)
{
    static const enum log_state states_of_places[] = {
        [FILE_LOCAL] = LOG_IS_SEALED, [FILE_ARCHIVED] = LOG_IS_ARCHIVED, [FILE_LOST] = LOG_IS_LOST};
    const struct log_listing *l = CONTAINER_OF(work, struct log_listing, work);
    struct table *table = table_for(ANSWER_LOG);
    struct filelist_walk w;
    struct filelist_states states;
    struct gtid_set *before = nullptr, *after;
    filelist_walk_begin(&w, l->files, 0);
    filelist_states_begin(&states, l->files, 0);
    (void)filelist_states_next(&states, &before, nullptr);
    while (filelist_walk_next(&w)) {
        bool last = w.file.at + 1 == filelist_count(l->files);
        TABLE_ROW(table, w.file.era, w.file.name, log_listing_size(l, &w.file),
                  LOG_STATE_NAMES[last ? LOG_IS_WRITTEN : states_of_places[w.file.place]]);
        put_source(table, l, w.file.era);
        (void)filelist_states_next(&states, &after, nullptr);
        if (last && l->executed) {
            after = gtid_set_copy(l->executed);
        }
        /* Remove the pseudo-GTIDs with server id 0. They stand for transactions that a new MariaDB
         * source has applied but never logged (see gtid_unlogged_marks). */
        gtid_set_free(after ? gtid_unlogged_take(after) : nullptr);
        put_added_gtids(table, before, after);
        gtid_set_free(before);
        before = after;
    }
    gtid_set_free(before);
    filelist_states_end(&states);
    reply_rows(reply, table);
}

void sql_show_all_logs(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct log_listing *l = log_listing_begin(call, list_all_eras);
    l->executed = state->executed ? gtid_set_copy(state->executed) : nullptr;
    l->eras = mem_dup(state->eras, state->n_eras * sizeof *state->eras);
    l->n_eras = state->n_eras;
}

void sql_show_purged(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct errmsg em;
    LOCAL_GTIDS(before) = nullptr;
    LOCAL_BUF(text, ENTRY_MAX);
    if (state_file(state) &&
        filelist_before(state->files, filelist_after_gap(state->files), &before, &em)) {
        sql_fail(call, ERROR_binlog_unreadable, "%s", em.text);
        return;
    }
    if (before) {
        gtid_set_free(gtid_unlogged_take(before));
        gtid_set_print(before, &text);
    }
    struct table *table = table_for(ANSWER_PURGED);
    TABLE_ROW(table, buf_cstr(&text));
    reply_rows(call->reply, table);
}

/* ---- where to begin ---- */

/* Reads SINCE 'time', if that comes next. */
static bool take_since(struct sql_call *call, uint32_t *since)
{
    const char *text = sql_take_word(call, "SINCE") ? sql_take_public(call) : nullptr;
    if (text && !sql_read_time(text, since)) {
        sql_error(call, 1292, "22007", "Incorrect datetime value: '%.64s'", text);
    }
    return text != nullptr;
}

[[nodiscard]] static int search_gtid_text(struct store_sub *files, const char *text,
                                          struct search_place *place, struct errmsg *em)
{
    LOCAL_GTIDS(gtids) = gtid_set_new(strchr(text, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB);
    int rv = gtid_set_parse(gtids, text, strlen(text), em);
    return rv ? rv : search_gtids(files, gtids, place, em);
}

void sql_show_start(struct sql_call *call)
{
    struct store_sub *files = call->session->files;
    struct search_place place;
    struct errmsg em = {""};
    const char *gtids = nullptr, *file = nullptr;
    uint64_t position = 0;
    uint32_t since = 0;
    bool at_end = false;
    if (sql_take_word(call, "OF")) {
        gtids = sql_take_string(call);
    } else if (sql_take_word(call, "IN")) {
        file = sql_take_string(call);
        (void)(sql_need_word(call, "FROM") && sql_read_number(call, &position));
    } else if (!take_since(call, &since)) {
        at_end = sql_match(call, "AT END");
    }
    if (!sql_expect_end(call) || (files && !sql_ask(call, SQL_CURRENT))) {
        return;
    }
    int rv = !files   ? ITERATOR_NOT_YET
             : gtids  ? search_gtid_text(files, gtids, &place, &em)
             : file   ? search_position(files, file, position, &place, &em)
             : at_end ? search_end(files, &place, &em)
                      : search_time(files, since, &place, &em);
    if (sql_waits_for_file(call, rv, &em)) {
        return;
    }
    if (rv && rv != ITERATOR_NOT_YET) {
        sql_fail(call,
                 rv == ITERATOR_UNKNOWN_FILE || rv == ITERATOR_PURGED ? ERROR_binlog_purged
                                                                      : ERROR_binlog_unreadable,
                 "%s%s", em.text,
                 rv == ITERATOR_UNKNOWN_FILE ? ": it was purged, or has never been here" : "");
    } else {
        struct table *table = table_for(ANSWER_START);
        if (!rv) {
            TABLE_ROW(table, place.era, place.file, place.offset, search_bytes_after(files, &place),
                      place.is_first ? "yes" : "no");
        }
        reply_rows(call->reply, table);
    }
}

/* ---- events ---- */

struct event_listing {
    struct sql_call *call;
    struct table *table;
    struct iterator *iterator;
    struct buf info;
    char file[STORE_NAME_SIZE];
    uint64_t skip, count; /* from LIMIT: how many events to leave out, and how many to show */
    uint64_t way;         /* bytes read so far */
    bool with_time;
    /* With SINCE, the reply continues in later files and eras. It names a file as ERA/FILE unless
     * it is of the newest era. */
    bool has_since;
    uint64_t newest_era;
    char name[STORE_NAME_SIZE + 24];
    uint32_t since; /* seconds since 1970 */
    size_t bytes;   /* size of the reply so far */
};

static void put_event(struct event_listing *l, const struct iterator_event *ev)
{
    struct event_header h;
    if (event_header_read(ev->bytes, ev->n, &h, nullptr)) {
        return; /* cannot happen: the iterator has already read this header */
    }
    buf_reset(&l->info);
    const uint8_t *fde;
    size_t n;
    event_info(iterator_format(l->iterator, &fde, &n), ev->bytes, ev->n, &l->info);
    TABLE_ROW(l->table, ev->file, ev->start);
    if (l->with_time) {
        char time[SQL_TIME_SIZE];
        sql_time_text(wall_time_from_s((uint64_t)h.timestamp), time);
        table_text(l->table, time);
    }
    table_text(l->table, event_type_name(h.type));
    table_number(l->table, h.server_id);
    table_number(l->table, ev->end);
    table_bytes(l->table, l->info.data ? (const char *)l->info.data : "", l->info.len);
    l->bytes += l->info.len + 64;
}

/* Returns the next event of the listing as iterator_next does. */
[[nodiscard]] static int next_event(struct event_listing *l, struct iterator_event *ev,
                                    struct errmsg *em)
{
    int rv = iterator_next(l->iterator, ev, em);
    while (rv == ITERATOR_ERA_END && l->has_since) {
        struct iterator *next;
        rv = iterator_open_next_once(l->iterator, &next, em);
        if (!rv) {
            iterator_close(l->iterator);
            l->iterator = next;
            rv = iterator_next(l->iterator, ev, em);
        }
    }
    if (rv == 1 && l->has_since) {
        snprintf(l->name, sizeof l->name, "%llu/%s", (unsigned long long)ev->era, ev->file);
        ev->file = ev->era < l->newest_era ? l->name : ev->file;
        return 1;
    }
    return rv == ITERATOR_ERA_END || (rv == 1 && strcmp(ev->file, l->file) != 0) ? 0 : rv;
}

/* Returns 0 if the rows can be shown, or else an error. */
[[nodiscard]] static int list_events(struct event_listing *l, struct errmsg *em)
{
    struct iterator_event ev;
    uint64_t seen = 0;
    int rv;
    while (table_rows(l->table) < l->count && (rv = next_event(l, &ev, em)) != 0) {
        if (rv < 0) {
            return rv;
        }
        l->way += ev.n;
        if (l->way > EVENTS_WAY) {
            return err_set(
                em, E_TOOBIG,
                "%d MiB were read, and the result is not complete; ask for less with FROM and LIMIT",
                EVENTS_WAY >> 20);
        }
        if (seen++ < l->skip) {
            continue;
        }
        put_event(l, &ev);
        if (l->bytes > EVENTS_BYTES || table_rows(l->table) == EVENTS_ROWS) {
            reply_note(l->call->reply, "Warning", 1105,
                       "the result is not complete; continue with %s%s%sFROM %llu",
                       l->has_since ? "IN '" : "", l->has_since ? ev.file : "",
                       l->has_since ? "' " : "", (unsigned long long)ev.end);
            return 0;
        }
    }
    return 0;
}

/* Opens the iterator at the time of SINCE, or at the position in `file` if that is later. */
[[nodiscard]] static int open_since(struct event_listing *l, const char *file, uint64_t position,
                                    struct errmsg *em)
{
    struct store_sub *files = l->call->session->files;
    struct search_place place, named;
    int rv = search_end(files, &place, em);
    l->newest_era = rv ? 0 : place.era;
    rv = rv ? rv : search_time(files, l->since, &place, em);
    if (!rv && file) {
        rv = search_position(files, file, position, &named, em);
        named.offset = position;
        place = !rv && search_is_before(files, &place, &named) ? named : place;
    }
    return rv ? rv
              : iterator_open_once(files, place.era, place.file, place.offset, &l->iterator, em);
}

/* Without a name, begins at the oldest local file of the newest era. Monitors ask for that all the
 * time, and must not depend on the archive. */
[[nodiscard]] static int open_file(struct event_listing *l, const char *file, uint64_t position,
                                   struct errmsg *em)
{
    struct store_sub *sub = l->call->session->files;
    struct search_place end;
    struct filelist_file oldest;
    if (!file && !search_end(sub, &end, nullptr)) {
        filelist_get(sub->fileset->files, filelist_first_local(sub->fileset->files), &oldest);
        file = oldest.era == end.era ? oldest.name : nullptr;
    }
    return iterator_open_position(sub, 0, file, position, &l->iterator, em);
}

static void run_listing(struct event_listing *l, const char *file, uint64_t position)
{
    struct errmsg em = {""};
    const char *name;
    uint64_t era, offset;
    int rv = l->has_since ? open_since(l, file, position, &em) : open_file(l, file, position, &em);
    if (!rv) {
        iterator_where(l->iterator, &era, &name, &offset);
        snprintf(l->file, sizeof l->file, "%s", name);
        rv = list_events(l, &em);
    }
    iterator_close(l->iterator);
    if (rv == ITERATOR_NOT_YET) {
        rv = 0; /* there is no file, so there are no events */
    }
    if (sql_waits_for_file(l->call, rv, &em)) {
        table_free(l->table);
    } else if (rv) {
        table_free(l->table);
        sql_error(l->call, 1220, "HY000", "Error when executing command SHOW BINLOG EVENTS: %s",
                  rv == ITERATOR_UNKNOWN_FILE ? "Could not find target log" : em.text);
    } else {
        reply_rows(l->call->reply, l->table);
    }
    buf_free(&l->info);
}

void sql_show_events(struct sql_call *call)
{
    struct event_listing l = {.call = call};
    uint64_t position = EVENT_MAGIC_SIZE;
    const char *file = sql_take_word(call, "IN") ? sql_take_public(call) : nullptr;
    if (sql_take_word(call, "FROM") && sql_read_number(call, &position) &&
        position < EVENT_MAGIC_SIZE) {
        position = EVENT_MAGIC_SIZE; /* servers accept a position below 4, too */
    }
    l.has_since = take_since(call, &l.since);
    sql_read_range(call, &l.skip, &l.count);
    l.with_time = sql_take_word(call, "WITH") && sql_need_word(call, "TIME");
    /* holdfast-watch may see the format description of the oldest file, for its time. */
    bool is_first_only = !file && position == EVENT_MAGIC_SIZE && !l.has_since && !l.skip &&
                         l.count == 1;
    if (!sql_expect_end(call) || (!is_first_only && !sql_require_role(call, SQL_READER))) {
        return;
    }
    call->statement->is_audited |= is_first_only;
    if (call->session->files && !sql_ask(call, SQL_CURRENT)) {
        return;
    }
    l.table = l.with_time ? table_for(ANSWER_EVENT) : table_without_optional(ANSWER_EVENT);
    if (!call->session->files) { /* this session has no access to files, so there are no events */
        reply_rows(call->reply, l.table);
        return;
    }
    buf_init(&l.info, INFO_MAX);
    run_listing(&l, file, position);
}
