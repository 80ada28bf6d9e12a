/* window.c: finds in the cluster's log what the source has written while the servers were read.
 *
 * Each server was read at some place inside the window. A row that no transaction of the window has
 * written must therefore be equal on both.
 *
 * Failure mode: the log does not have the window, or an event does not name the rows that it
 * changes. Then every row counts as written. */
#include "tools/rows/verify/compare_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int COMMIT_S = 600; /* for commits that are under way on the source */
constexpr int ARRIVAL_S = 2;  /* for the end of a window to reach the node */

static struct log_place window_place(const char *file, const char *offset)
{
    struct log_place place = {.offset = strtoull(offset, nullptr, 10)};
    snprintf(place.file, sizeof place.file, "%s", file);
    return place;
}

struct log_place window_end(struct comparison *c)
{
    server_ask(c->r, &c->source, "%s", c->source.dialect.show_binlog_status);
    return window_place(run_cell(c->r, 0, "File"), run_cell(c->r, 0, "Position"));
}

/* The end of the binlog would not do. A transaction that waits for its ACK is in the binlog, and
 * may be visible on the replica before it is on the source. */
struct log_place window_begin(struct comparison *c)
{
    struct run *r = c->r;
    if (c->source.dialect.has_binlog_snapshot) {
        server_ask(r, &c->source, "SHOW STATUS LIKE 'binlog\\_snapshot\\_%%'");
        return window_place(run_variable(r, &r->rows, "binlog_snapshot_", "file"),
                            run_variable(r, &r->rows, "binlog_snapshot_", "position"));
    }
    struct log_place place = window_end(c);
    struct waiting w = run_begin_wait(r, COMMIT_S);
    LOCAL_GTIDS(logged) = pair_source_gtids(c);
    while (run_ok(r) && !gtid_set_subset(logged, c->source.has)) {
        run_wait(r, &w, "commits are waiting on %s", c->source.name);
        server_look(r, &c->source);
    }
    return place;
}

bool window_await_log(struct run *r, struct log_place *end)
{
    struct waiting w = {.began = clock_seconds(), .timeout = ARRIVAL_S};
    while (run_sql(r, "SHOW BINLOG START AT END")) {
        struct log_place held = window_place(rows_text(&r->rows, 0, START_Log_name),
                                             rows_text(&r->rows, 0, START_Pos));
        end->era = held.era = strtoull(rows_text(&r->rows, 0, START_Era), nullptr, 10);
        if (log_place_compare(&held, end) >= 0) {
            break;
        }
        run_wait(r, &w, "the node is missing the source's last transactions");
    }
    return run_ok(r);
}

bool window_read(struct comparison *c, const struct log_place *begin, window_visit *visit,
                 void *arg)
{
    struct run *r = c->r;
    struct log_place from = *begin, end = window_end(c);
    struct attempt attempt = run_attempt(r);
    if (log_place_compare(&from, &end) && window_await_log(r, &end)) {
        from.era = end.era;
        struct log_decoder *decoder = log_decoder_open(r, &(struct log_start){.place = &from},
                                                       false);
        struct log_item item;
        while (decoder && log_decoder_next(decoder, &item) &&
               log_place_compare(&item.txn->place, &end) < 0) {
            visit(arg, &item);
        }
        log_decoder_close(decoder);
    }
    bool is_read = !run_recover(r, attempt, nullptr);
    return pair_check_source(c) && is_read;
}

/* ---- what an item has written ---- */

/* A trigger or a function lets a statement write any table. The rows of an XA transaction are
 * logged long before they take effect. */
static bool window_query_may_write(const struct table *t, const struct event_query *q)
{
    switch (query_kind(q)) {
    case QUERY_CONTROL: return event_query_begins(q, "XA ");
    case QUERY_DDL: return query_may_alter(q, t->database, t->name);
    default: return true;
    }
}

static bool window_may_cascade(const struct table *t, const struct log_item *item)
{
    if (!t->parents.n || item->rows.kind == ROWS_INSERT) {
        return false;
    }
    LOCAL_TABLE(written);
    table_init(&written, item->table->map.db, item->table->map.table, nullptr);
    bool is_parent = false;
    for (size_t i = 0; i < t->parents.n; i++) {
        is_parent = is_parent || !strcasecmp(t->parents.all[i], written.quoted);
    }
    return is_parent;
}

bool window_is_of_table(const struct table *t, const struct log_item *item)
{
    return item->kind == LOG_ROWS && !strcmp(item->table->map.db, t->database) &&
           !strcmp(item->table->map.table, t->name);
}

bool window_each_row(struct table *t, struct log_item *item, window_visit_row *visit, void *arg)
{
    if (item->kind != LOG_ROWS) {
        return item->kind == LOG_QUERY ? !window_query_may_write(t, &item->query)
                                       : item->kind != LOG_INCIDENT;
    }
    struct table_map *map = &item->table->map;
    if (window_may_cascade(t, item)) {
        return false;
    }
    if (!window_is_of_table(t, item)) { /* see lower_case_table_names */
        return strcasecmp(map->db, t->database) != 0 || strcasecmp(map->table, t->name) != 0;
    }
    if (item->table->unreadable ||
        (!map->is_described && schema_describe(&t->schema, map, nullptr))) {
        return false;
    }
    LOCAL_BUF(old_key, RUN_TEXT_MAX);
    LOCAL_BUF(new_key, RUN_TEXT_MAX);
    struct cell *before = mem_array(2 * map->n, sizeof *before), *after = before + map->n;
    bool has_old = item->rows.kind != ROWS_INSERT, has_new = item->rows.kind != ROWS_DELETE;
    int rv;
    while ((rv = rows_next(&item->rows, map, before, after, nullptr)) > 0 &&
           (!has_old || table_logged_key(t, map, before, before, &old_key)) &&
           (!has_new || table_logged_key(t, map, after, before, &new_key))) {
        if (has_old && (!has_new || strcmp(buf_cstr(&old_key), buf_cstr(&new_key)) != 0)) {
            visit(arg, buf_cstr(&old_key));
        }
        if (has_new) {
            visit(arg, buf_cstr(&new_key));
        }
    }
    mem_free(before);
    return rv == 0;
}
