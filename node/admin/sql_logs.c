/* sql_logs.c: SHOW ALL BINARY LOGS and SHOW BINLOG EVENTS.
 *
 * Happy path: the list of files comes from the replicated state, on the loop. Events are read on
 * the session's worker, from the position that the statement names up to the end of what is
 * committed.
 *
 * Failure modes: if something cannot be read, the reply is error 1220 with the file and the offset,
 * and never a part of the rows. Both the size of the reply and the number of bytes read are
 * limited, because the worker also serves replicas. */
#include "node/admin/handler.h"

#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"
#include "storage/filelist.h"
#include "storage/reader.h"

#include <stdio.h>
#include <string.h>

enum {
    EVENTS_ROWS = 100000,    /* maximum number of rows in the reply */
    EVENTS_BYTES = 32 << 20, /* maximum size of the reply, bytes */
    EVENTS_WAY = 256 << 20,  /* maximum size of the binlog files that one statement reads, bytes */
    GTIDS_MAX = 1 << 20,     /* maximum length of a GTID set as text, bytes */
    INFO_MAX = 1 << 20       /* maximum length of the column Info, bytes */
};

/* ---- files ---- */

/* Puts the GTIDs that are in `after` and not in `before`. */
static void put_added_gtids(struct table *table, const struct gtid_set *before,
                            const struct gtid_set *after)
{
    LOCAL_GTIDS(added) = after ? gtid_set_copy(after) : NULL;
    if (!added || (before && gtid_set_subtract(added, before))) {
        table_text(table, NULL);
    } else {
        LOCAL_BUF(text, GTIDS_MAX);
        gtid_set_print(added, &text);
        table_text(table, text.err ? NULL : buf_cstr(&text));
    }
}

static void put_source(struct table *table, const struct state *state, uint64_t id)
{
    const struct state_era *era = NULL;
    for (size_t i = 0; i < state->n_eras; i++) {
        era = state->eras[i].id == id ? &state->eras[i] : era;
    }
    if (!era) {
        table_text(table, NULL);
    } else if (era->origin.uuid[0]) {
        table_text(table, era->origin.uuid);
    } else {
        table_printf(table, "server_id %lu", (unsigned long)era->origin.server_id);
    }
}

void sql_show_all_logs(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    size_t n = filelist_count(state->files);
    struct table *table = table_of("#Era Log_name #File_size State Source Gtids");
    struct filelist_walk w;
    struct filelist_states states;
    struct gtid_set *before = NULL, *after;
    filelist_walk_begin(&w, state->files, 0);
    filelist_states_begin(&states, state->files, 0);
    (void)filelist_states_next(&states, &before, NULL);
    while (filelist_walk_next(&w)) {
        bool last = w.file.at + 1 == n;
        uint64_t era = w.file.era;
        TABLE_ROW(table, era, w.file.name, last ? state->boundary : w.file.size,
                  last ? "written" : "sealed");
        put_source(table, state, era);
        (void)filelist_states_next(&states, &after, NULL);
        if (last && state->executed) {
            after = gtid_set_copy(state->executed);
        }
        /* Remove the pseudo-GTIDs with server id 0. They stand for transactions that a new MariaDB
         * source has applied but never logged (see gtid_unlogged_marks). */
        gtid_set_free(after ? gtid_unlogged_take(after) : NULL);
        put_added_gtids(table, before, after);
        gtid_set_free(before);
        before = after;
    }
    gtid_set_free(before);
    filelist_states_end(&states);
    reply_rows(call->reply, table);
}

void sql_show_purged(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct errmsg em;
    LOCAL_GTIDS(before) = NULL;
    LOCAL_BUF(text, ENTRY_MAX);
    if (state_file(state) && filelist_before(state->files, 0, &before, &em)) {
        sql_fail(call, "%s", em.text);
        return;
    }
    if (before) {
        gtid_set_free(gtid_unlogged_take(before));
        gtid_set_print(before, &text);
    }
    struct table *table = table_of("Gtids");
    TABLE_ROW(table, buf_cstr(&text));
    reply_rows(call->reply, table);
}

/* ---- events ---- */

struct event_listing {
    struct sql_call *call;
    struct table *table;
    struct reader *reader;
    struct buf info;
    char file[STORE_NAME_SIZE];
    uint64_t skip, count; /* from LIMIT: how many events to leave out, and how many to show */
    uint64_t way;         /* bytes read so far */
    bool with_time;
    bool has_since; /* with SINCE, the reply continues in later files */
    bool seeking;   /* all transactions so far were older than SINCE */
    uint32_t since; /* seconds since 1970 */
    size_t bytes;   /* size of the reply so far */
};

static void put_event(struct event_listing *l, const struct reader_event *ev)
{
    struct event_header h;
    if (event_header_read(ev->bytes, ev->n, &h, NULL)) {
        return; /* cannot happen: the reader has already read this header */
    }
    buf_reset(&l->info);
    const uint8_t *fde;
    size_t n;
    event_info(reader_format(l->reader, &fde, &n), ev->bytes, ev->n, &l->info);
    TABLE_ROW(l->table, ev->file, ev->start);
    if (l->with_time) {
        char time[SQL_TIME_SIZE];
        sql_time_text((uint64_t)h.timestamp * 1000000, time);
        table_text(l->table, time);
    }
    table_text(l->table, event_type_name(h.type));
    table_number(l->table, h.server_id);
    table_number(l->table, ev->end);
    table_bytes(l->table, l->info.data ? (const char *)l->info.data : "", l->info.len);
    l->bytes += l->info.len + 64;
}

/* Is the event before the time SINCE? The listing begins with the first event of a transaction. */
static bool is_too_early(struct event_listing *l, const struct reader_event *ev)
{
    struct event_header h;
    if (l->seeking && event_is_gtid(ev->type) && !event_header_read(ev->bytes, ev->n, &h, NULL) &&
        h.timestamp >= l->since) {
        l->seeking = false;
    }
    return l->seeking;
}

/* Returns 0 if the rows can be shown, or else an error. */
static int list_events(struct event_listing *l, struct errmsg *em)
{
    struct reader_event ev;
    uint64_t seen = 0;
    int rv;
    while (table_rows(l->table) < l->count && (rv = reader_next(l->reader, &ev, em)) != 0) {
        if (rv == 1 && l->has_since) {
            snprintf(l->file, sizeof l->file, "%s", ev.file);
        }
        if (rv == READER_ERA_END || (rv == 1 && strcmp(ev.file, l->file) != 0)) {
            return 0;
        }
        if (rv < 0) {
            return rv;
        }
        l->way += ev.n;
        if (is_too_early(l, &ev)) {
            /* The search has read too much. Show this event although it is too early, so that the
             * client can continue at its end. */
            if (l->way > EVENTS_WAY) {
                put_event(l, &ev);
                reply_note(
                    l->call->reply, "Warning", 1105,
                    "no transaction of that time was found yet; continue with IN '%s' FROM %llu",
                    ev.file, (unsigned long long)ev.end);
                return 0;
            }
            continue;
        }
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
                       "the result is not complete; continue with FROM %llu",
                       (unsigned long long)ev.end);
            return 0;
        }
    }
    return 0;
}

/* Reads from its first event when a file was begun. *time is UINT32_MAX if the file has no event
 * yet. */
static int read_file_time(struct store_sub *files, const struct catalog_file *file, uint32_t *time,
                          struct errmsg *em)
{
    struct reader *reader = NULL;
    struct reader_event ev;
    struct event_header h;
    int rv = reader_open_position(files, file->era, file->name, EVENT_MAGIC_SIZE, &reader, em);
    rv = rv ? rv : reader_next(reader, &ev, em);
    if (rv == 1) {
        rv = event_header_read(ev.bytes, ev.n, &h, em);
    } else if (rv == 0) {
        rv = READER_NOT_YET;
    }
    *time = rv ? UINT32_MAX : h.timestamp;
    reader_close(reader);
    return rv == READER_NOT_YET ? 0 : rv;
}

/* Finds the newest file that was begun before the time `since`, or the oldest file if none was. */
static int find_file_before(struct store_sub *files, uint32_t since, uint64_t *era,
                            char name[STORE_NAME_SIZE], struct errmsg *em)
{
    const struct catalog_entry *end;
    uint64_t offset;
    if (!store_sub_visible_end(files, &end, &offset)) {
        return READER_NOT_YET;
    }
    /* keeps this catalog alive: the readers may switch `files` to a newer one */
    struct catalog *catalog = catalog_ref(files->catalog);
    size_t low = 0, high = catalog->n;
    int rv = 0;
    while (!rv && low < high) {
        struct catalog_entry entry;
        size_t at = low + (high - low) / 2;
        uint32_t time = 0;
        rv = catalog_at(catalog, at, &entry, em);
        rv = rv ? rv : read_file_time(files, entry.file, &time, em);
        if (!rv && (time < since || !at)) {
            *era = entry.file->era;
            snprintf(name, STORE_NAME_SIZE, "%s", entry.file->name);
            low = at + 1;
        } else {
            high = at;
        }
        catalog_entry_drop(&entry);
    }
    catalog_unref(catalog);
    return rv;
}

static void run_listing(struct event_listing *l, const char *file, uint64_t position)
{
    struct errmsg em = {""};
    const char *name;
    char found[STORE_NAME_SIZE] = "";
    uint64_t era = 0, offset;
    int rv = 0;
    if (l->has_since && !file) {
        rv = find_file_before(l->call->session->files, l->since, &era, found, &em);
        file = found;
    }
    rv = rv ? rv
            : reader_open_position(l->call->session->files, era, file, position, &l->reader, &em);
    if (!rv) {
        reader_where(l->reader, &era, &name, &offset);
        snprintf(l->file, sizeof l->file, "%s", name);
        rv = list_events(l, &em);
    }
    reader_close(l->reader);
    if (rv == READER_NOT_YET) {
        rv = 0; /* there is no file, so there are no events */
    }
    if (rv) {
        table_free(l->table);
        sql_error(l->call, 1220, "HY000", "Error when executing command SHOW BINLOG EVENTS: %s",
                  rv == READER_UNKNOWN_FILE ? "Could not find target log" : em.text);
    } else {
        reply_rows(l->call->reply, l->table);
    }
    buf_free(&l->info);
}

void sql_show_events(struct sql_call *call)
{
    struct event_listing l = {.call = call};
    uint64_t position = EVENT_MAGIC_SIZE;
    const char *file = sql_take_word(call, "IN") ? sql_take_string(call) : NULL;
    if (sql_take_word(call, "FROM") && sql_read_number(call, &position) &&
        position < EVENT_MAGIC_SIZE) {
        position = EVENT_MAGIC_SIZE; /* servers accept a position below 4, too */
    }
    const char *since = sql_take_word(call, "SINCE") ? sql_take_string(call) : NULL;
    l.has_since = l.seeking = since != NULL;
    if (since && !sql_read_time(since, &l.since)) {
        sql_error(call, 1292, "22007", "Incorrect datetime value: '%.64s'", since);
    }
    sql_read_range(call, &l.skip, &l.count);
    l.with_time = sql_take_word(call, "WITH") && sql_need_word(call, "TIME");
    if (!sql_expect_end(call)) {
        return;
    }
    if (call->session->files && !sql_ask(call, SQL_CURRENT)) {
        return;
    }
    l.table = table_of(l.with_time ? "Log_name #Pos Time Event_type ~Server_id #End_log_pos Info"
                                   : "Log_name #Pos Event_type ~Server_id #End_log_pos Info");
    if (!call->session->files) { /* this session has no access to files, so there are no events */
        reply_rows(call->reply, l.table);
        return;
    }
    buf_init(&l.info, INFO_MAX);
    run_listing(&l, file, position);
}
