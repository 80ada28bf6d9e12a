/* stream.c: reads the raw events of the cluster's binlog from a node.
 *
 * Happy path: SHOW BINLOG START finds the place. Then comes a dump by position, marked as a search
 * (node/serve/dump_start.c). The place is kept by adding up the sizes of the events. Where that is
 * not enough, at a new file or after transactions that were left out, the node sends a ROTATE event
 * with era, file and offset.
 *
 * Failure modes:
 * - The connection is lost: the nodes of -h are tried in turn, for RECONNECT_S.
 * - A node sends an error, for example because its file is damaged: each other node is tried once.
 * - The place was purged meanwhile: SHOW BINLOG START says so before the next dump. */
#include "tools/rows/log/stream.h"

#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "storage/store.h"
#include "tools/common/client/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int RECONNECT_S = 30;
constexpr int RETRY_US = 200000;
/* bytes of a list of tables; with a longer one, nothing is left out */
constexpr int TABLES_MAX = 8000;

/* ---- where to begin ---- */

/* Runs SHOW BINLOG START, and takes its place if that is the first or an earlier one. */
static void find_start(struct log_stream *s, const char *clause)
{
    struct run *r = s->r;
    if (!run_sql(r, "SHOW BINLOG START%s", clause)) {
        if (r->failure.number == ER_SPECIFIC_ACCESS_DENIED) {
            run_explain(
                r,
                "This command needs the role replica or admin, without a limit to tables; see holdfast user list");
        } else if (r->failure.number == ER_PARSE) {
            run_explain(r, "Does the node run an older version of Holdfast than this command?");
        }
        return;
    }
    if (!r->rows.nrows) {
        return;
    }
    struct row_cursor in = {.rows = &r->rows};
    struct log_place place = {.era = row_number(&in, START_Era),
                              .offset = row_number(&in, START_Pos)};
    snprintf(place.file, sizeof place.file, "%s", row_text(&in, START_Log_name));
    if (!s->next.era || log_place_compare(&place, &s->next) < 0) {
        s->next = place;
        s->bytes_expected = row_number(&in, START_Bytes_after);
        s->began_at_oldest = row_is_yes(&in, START_Is_first);
    }
}

static void put_place_clause(struct buf *sql, const struct log_place *place)
{
    char name[LOG_NAME_SIZE];
    snprintf(name, sizeof name, "%" PRIu64 "/%s", place->era, place->file);
    sql_literal(sql, " IN ", name);
    buf_printf(sql, " FROM %" PRIu64, place->offset);
}

static void find_place(struct log_stream *s, const struct log_place *place)
{
    LOCAL_BUF(clause, RUN_TEXT_MAX);
    put_place_clause(&clause, place);
    find_start(s, buf_cstr(&clause));
}

static void find_names(struct log_stream *s, const struct txn_names *names)
{
    LOCAL_BUF(gtids, RUN_TEXT_MAX / 2);
    LOCAL_BUF(clause, RUN_TEXT_MAX);
    struct log_place place;
    if (txn_names_first(names, &gtids, &place)) {
        find_place(s, &place);
    }
    if (gtids.err) {
        run_fail_usage(s->r, "the given GTIDs come from too many servers");
    } else if (gtids.len) {
        sql_literal(&clause, " OF ", buf_cstr(&gtids));
        find_start(s, buf_cstr(&clause));
    }
}

bool log_stream_open(struct log_stream *s, struct run *r, const struct log_start *start,
                     bool follows)
{
    char time[LOG_TIME_SIZE], clause[64];
    *s = (struct log_stream){
        .r = r, .follows = follows, .format_event.max = EVENT_FORMAT_MAX, .node = *r->node};
    s->node.conn = nullptr;
    if (start->place) {
        find_place(s, start->place);
        s->next = *start->place;
    } else if (start->names) {
        find_names(s, start->names);
    } else if (start->since) {
        log_time_text(start->since, time);
        snprintf(clause, sizeof clause, " SINCE '%s'", time);
        find_start(s, clause);
    } else {
        find_start(s, start->at_end ? " AT END" : "");
    }
    return run_ok(r);
}

void log_stream_close(struct log_stream *s)
{
    node_close(&s->node);
    explicit_bzero(s->node.password, sizeof s->node.password);
    buf_free(&s->format_event);
    mem_free(s->tables);
}

void log_stream_want_tables(struct log_stream *s, const char *patterns)
{
    patterns = patterns && strlen(patterns) <= TABLES_MAX ? patterns : nullptr;
    if (patterns && s->tables ? strcmp(patterns, s->tables) != 0 : patterns != s->tables) {
        mem_free(s->tables);
        s->tables = mem_str(patterns);
        s->is_outdated = true;
    }
}

/* ---- the connection ---- */

/* Gives up the connection. The run fails if `is_final`, or if the attempts have taken too long. */
static void lose_connection(struct log_stream *s, bool is_final, const char *why)
{
    struct node *node = &s->node;
    unsigned patience = s->r->options.wait ? s->r->options.wait : RECONNECT_S;
    node_close(node);
    if (is_final || (s->lost_since && clock_seconds() > s->lost_since + patience)) {
        progress_clear();
        run_fail(s->r, is_final ? ERROR_binlog_unreadable : ERROR_unreachable,
                 "cannot read the binlog beyond %" PRIu64 "/%s:%" PRIu64 ": %s", s->next.era,
                 s->next.file, s->next.offset, why);
        if (!is_final) {
            run_explain(s->r,
                        "A node must be running and able to reach a majority: see holdfast status");
        }
        return;
    }
    if (s->lost_since) {
        usleep(RETRY_US);
    } else {
        s->lost_since = clock_seconds();
    }
    struct env_addr first = node->addrs[0];
    memmove(node->addrs, node->addrs + 1, (node->naddrs - 1) * sizeof first);
    node->addrs[node->naddrs - 1] = first;
}

static void request_dump(struct log_stream *s)
{
    LOCAL_RESULT(answer);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    struct errmsg em;
    int rv = OUTCOME_OK;
    if (s->lost_since) { /* this waits until the node has caught up, and fails after a purge */
        buf_str(&sql, "SHOW BINLOG START");
        put_place_clause(&sql, &s->next);
        rv = node_try(&s->node, buf_cstr(&sql), &answer);
        buf_reset(&sql);
    }
    /* With capability 4 a node sends MariaDB's events unchanged. Heartbeats come twice a second. */
    buf_printf(&sql,
               "SET @holdfast_search_from = %" PRIu64 ", @source_binlog_checksum = 'NONE', "
               "@mariadb_slave_capability = 4, @source_heartbeat_period = 500000000",
               s->next.offset);
    if (s->tables) {
        sql_literal(&sql, ", @holdfast_search_tables = ", s->tables);
    }
    rv = rv ? rv : node_try(&s->node, buf_cstr(&sql), &answer);
    if (rv) {
        bool may_pass = rv == OUTCOME_UNREACHABLE || error_passes(s->node.error_number);
        lose_connection(s, !may_pass && ++s->refusals >= s->node.naddrs, s->node.error);
        return;
    }
    struct binlog_dump dump = {.flags = DUMP_ANNOTATE_ROWS | (s->follows ? 0 : DUMP_NON_BLOCK),
                               .pos = EVENT_MAGIC_SIZE};
    snprintf(dump.file, sizeof dump.file, "%" PRIu64 "/%s", s->next.era, s->next.file);
    s->has_format = false;
    if (conn_request_dump(s->node.conn, &dump, &em)) {
        lose_connection(s, false, em.text);
    }
}

/* ---- events ---- */

[[nodiscard]] static int take_rotate(struct log_stream *s, struct span event, struct errmsg *em)
{
    struct event_format without_checksum;
    struct event_rotate rotate;
    event_format_init(&without_checksum, FLAVOUR_NONE, CHECKSUM_NONE);
    int rv = event_rotate_read(s->has_format ? &s->format : &without_checksum, event.data,
                               event.len, &rotate, em);
    if (!rv) {
        const char *file = store_split_name(rotate.name, &s->next.era);
        if (!strcmp(file, s->next.file) && rotate.pos > s->next.offset) {
            s->bytes_read += rotate.pos - s->next.offset;
            s->has_skipped = s->tables != nullptr;
        }
        snprintf(s->next.file, sizeof s->next.file, "%.*s", LOG_FILE_SIZE - 1, file);
        s->next.offset = rotate.pos;
    }
    return rv;
}

/* Returns 1 for an event of the file, 0 for one that the node has made, or an error. */
[[nodiscard]] static int take_event(struct log_stream *s, struct span event, struct errmsg *em)
{
    struct event_header h;
    int rv = event_header_read(event.data, event.len, &h, em);
    if (rv) {
        return rv;
    }
    if (h.type == EVENT_HEARTBEAT || h.type == EVENT_HEARTBEAT_V2) {
        s->lost_since = 0;
        return 0;
    }
    if (h.type == EVENT_ROTATE && h.flags & EVENT_FLAG_ARTIFICIAL) {
        return take_rotate(s, event, em);
    }
    if (h.type == EVENT_FORMAT_DESCRIPTION) {
        rv = event_format_read(event.data, event.len, &s->format, em);
        buf_reset(&s->format_event);
        buf_bytes(&s->format_event, event.data, event.len);
        s->has_format = true;
        if (rv || !h.log_pos) { /* a copy, for a dump that goes on inside a file */
            return rv;
        }
    }
    rv = event_crc_check(&s->format, event.data, event.len, em);
    if (rv) {
        return rv;
    }
    s->next.offset += event.len;
    s->bytes_read += event.len;
    s->lost_since = 0;
    s->refusals = 0;
    return 1;
}

bool log_stream_next(struct log_stream *s, struct span *event)
{
    struct errmsg em;
    if (s->is_outdated) {
        s->is_outdated = false;
        node_close(&s->node);
    }
    while (run_ok(s->r)) {
        if (!s->next.era) {
            find_start(s, "");
            if (!s->next.era && (!s->follows || !run_check_interrupt(s->r) || usleep(RETRY_US))) {
                return false;
            }
        } else if (!s->node.conn) {
            if (run_check_interrupt(s->r)) {
                request_dump(s);
            }
        } else {
            int rv = conn_dump_next(s->node.conn, &event->data, &event->len, &em);
            if (rv == 0 && !s->follows) {
                node_close(&s->node);
                s->lost_since = 0;
                return false;
            }
            rv = rv == 0  ? err_set(&em, E_CLOSED, "the node closed the connection")
                 : rv > 0 ? take_event(s, *event, &em)
                          : rv;
            if (rv > 0) {
                return true;
            }
            if (rv == 0) {
                run_check_interrupt(s->r);
            } else {
                bool is_refusal = rv == E_PEER || rv == E_CORRUPT || rv == E_MALFORMED;
                lose_connection(s, is_refusal && ++s->refusals > s->node.naddrs, em.text);
            }
        }
    }
    return false;
}
