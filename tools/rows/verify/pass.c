/* pass.c: compares the definitions, and then each table in the order of the names.
 *
 * The place of a pass is "TABLE", after that table, or "TABLE HASH ROWS KEY" inside it. TABLE is
 * its database and name in hexadecimal. HASH identifies the key's definition; if that has changed,
 * the table is compared from its beginning.
 *
 * Failure mode: DDL makes a statement fail. The table is described again, and the step is retried.
 * A table whose statements keep failing is reported as a gap. */
#include "tools/rows/verify/compare_impl.h"

#include "protocol/base/check.h"
#include "protocol/binlog/pattern.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/rows/verify/time_zone_columns.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    TRIES = 12,
    LOCK_WAIT_COST = 4, /* tries; other sessions may have waited for our statement */
    RETRY_US = 7000,    /* times the number of the try */
    DESCRIPTION_S = 10  /* DDL such as ADD COLUMN makes no statement fail */
};

static const char AFTER_DEFINITIONS[] = "-"; /* a place that sorts before every table */

static bool pass_is_local_by_design(const struct table *t)
{
    size_t found = 0;
    for (const struct exact_column *column = t->exact.columns;
         column < t->exact.columns + t->exact.n; column++) {
        found += !strcmp(column->plain_name, "this_crc") ||
                 !strcmp(column->plain_name, "chunk_index");
    }
    return found == 2;
}

/* A replica that cannot read a table does not have its rows. */
static void pass_give_up(struct comparison *c, struct table *t, const char *error)
{
    if (c->damaged_sides == ON_REPLICA) {
        t->n_mismatches++;
        c->pass->on_mismatch(c->pass->arg, &(struct mismatch){.object = t->label,
                                                              .is_row = true,
                                                              .on_source = "readable",
                                                              .on_replica = error});
    }
    pair_omit_rows(c, t, error);
}

void pass_run_steps(struct comparison *c, struct table *t, table_step *step, void *arg)
{
    enum { LOCK_WAIT_TIMEOUT = 1205 };
    struct run *r = c->r;
    double describe_at = 0;
    for (unsigned failures = 0; rows_are_wanted(c, t);) {
        struct attempt attempt = run_attempt(r);
        bool exists = true;
        c->damaged_sides = 0;
        if (failures || clock_seconds() >= describe_at) {
            exists = table_describe(c, t);
            describe_at = clock_seconds() + DESCRIPTION_S;
        }
        if (exists && pass_is_local_by_design(t)) {
            LOCAL_STR(what) = mem_printf("the rows of %s.%s", t->database, t->name);
            pair_omit(c, what, "pt-table-checksum stores each server's own results there", false);
            t->is_incomplete = true;
            return;
        }
        bool is_done = !exists || step(c, t, arg);
        if (run_ok(r) ? is_done : !r->failure.number) {
            return;
        }
        failures = run_ok(r)
                       ? 0
                       : failures + (r->failure.number == LOCK_WAIT_TIMEOUT ? LOCK_WAIT_COST : 1);
        if (failures) {
            LOCAL_STR(error) = mem_str(r->failure.text);
            run_recover(r, attempt, NULL);
            usleep(failures * RETRY_US);
            if (pair_await(c) && failures >= TRIES) {
                pass_give_up(c, t, error);
                return;
            }
        }
    }
}

/* ---- one table ---- */

struct table_progress {
    struct walk walk;
    const char *id; /* for the place; NULL: the table is not part of a pass */
    uint64_t bytes_before, bytes;
};

/* A place with a very long key does not fit. The previous place stays valid then. */
static void pass_advance(struct comparison *c, const char *place)
{
    struct pass *pass = c->pass;
    if (pair_continues(c) && strlen(place) < sizeof pass->place) {
        snprintf(pass->place, sizeof pass->place, "%s", place);
        c->is_stopped = pass->on_progress && !pass->on_progress(pass->arg, pass);
        c->r->failure.number = 0; /* not an error about a table */
    }
    pair_rest(c);
}

static bool pass_step(struct comparison *c, struct table *t, void *arg)
{
    struct table_progress *p = arg;
    struct walk *walk = &p->walk;
    if (!t->n_key) {
        c->pass->n_rows += keyless_compare(c, t);
        return true;
    }
    if (walk->key_hash != t->key_hash) {
        mem_free(walk->after);
        *walk = (struct walk){.key_hash = t->key_hash};
    }
    ranges_compare_next(c, t, walk);
    if (!walk->is_done && p->id && rows_are_wanted(c, t)) {
        LOCAL_STR(place) = mem_printf("%s %" PRIu32 " %" PRIu64 " %s", p->id, walk->key_hash,
                                      walk->rows, walk->after);
        double share = walk->rows < t->estimated_rows
                           ? (double)walk->rows / (double)t->estimated_rows
                           : 1;
        c->pass->bytes_done = p->bytes_before + (uint64_t)(share * (double)p->bytes);
        pass_advance(c, place);
    }
    return walk->is_done;
}

static void pass_walk_table(struct comparison *c, struct table *t, struct table_progress *p)
{
    pass_run_steps(c, t, pass_step, p);
    mem_free(p->walk.after);
    if (pair_continues(c) && t->exact.n) {
        c->pass->n_tables++;
        if (c->on_equal && !t->n_mismatches && !t->is_incomplete) {
            c->on_equal(c, t, "all rows");
        }
    }
}

void pass_compare_table(struct comparison *c, struct table *t)
{
    pass_walk_table(c, t, &(struct table_progress){.id = NULL});
}

/* ---- all tables ---- */

/* False: the pass has finished this table. */
static bool pass_resume(const char *place, struct table_progress *p)
{
    LOCAL_STR(copy) = mem_str(place);
    char *key = copy;
    const char *id = strsep(&key, " "), *hash = strsep(&key, " "), *rows = strsep(&key, " ");
    int order = strcmp(p->id, id);
    if (!order && key) {
        p->walk = (struct walk){.after = mem_str(key),
                                .key_hash = (uint32_t)strtoul(hash, NULL, 10),
                                .rows = strtoull(rows, NULL, 10)};
    }
    return order > 0 || p->walk.after;
}

static void pass_list_omissions(struct comparison *c)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    pair_read(
        c, NULL, ON_SOURCE,
        "SELECT TABLE_SCHEMA, TABLE_NAME, CONCAT('the rows of ', TABLE_SCHEMA, '.', TABLE_NAME), IF(TABLE_TYPE = 'SEQUENCE', 'a sequence', CONCAT('ENGINE=', ENGINE)) "
        "FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND TABLE_TYPE <> 'TEMPORARY' AND " IS_USER_TABLE
        " AND NOT (" IS_COMPARED ")");
    for (size_t i = 0; i < c->answers[SOURCE].nrows; i++) {
        if (pattern_matches(c->pass->tables, pair_value(c, SOURCE, i, 0),
                            pair_value(c, SOURCE, i, 1))) {
            pair_omit(c, pair_value(c, SOURCE, i, 2), pair_value(c, SOURCE, i, 3), false);
        }
    }
    if (!c->pass->tables) {
        c->source.extra_time = COMPARE_SCAN_S;
        time_zone_put_names(c->r, &c->source, false, &names);
        c->source.extra_time = 0;
    }
    for (size_t at = 0; !names.err && at < names.len; at += strlen((char *)names.data + at) + 1) {
        pair_omit(c, (char *)names.data + at,
                  "its entries depend on the time zone of the session that wrote them", false);
    }
}

static void pass_compare_tables(struct comparison *c)
{
    struct pass *pass = c->pass;
    LOCAL_RESULT(list);
    pair_read(
        c, NULL, ON_SOURCE,
        "SELECT TABLE_SCHEMA, TABLE_NAME, DATA_LENGTH, CAST(CONCAT(HEX(TABLE_SCHEMA), '.', HEX(TABLE_NAME)) AS BINARY) AS id " USER_TABLES
        " ORDER BY id");
    list = c->answers[SOURCE];
    c->answers[SOURCE] = rows_new();
    pass->bytes_done = pass->bytes_total = 0;
    for (size_t i = 0; i < list.nrows; i++) {
        if (pattern_matches(pass->tables, run_cell_in(c->r, &list, i, "TABLE_SCHEMA"),
                            run_cell_in(c->r, &list, i, "TABLE_NAME"))) {
            pass->bytes_total += strtoull(run_cell_in(c->r, &list, i, "DATA_LENGTH"), NULL, 10);
        }
    }
    for (size_t i = 0; i < list.nrows && pair_continues(c); i++) {
        LOCAL_TABLE(t);
        table_init(&t, run_cell_in(c->r, &list, i, "TABLE_SCHEMA"),
                   run_cell_in(c->r, &list, i, "TABLE_NAME"), NULL);
        struct table_progress p = {
            .id = run_cell_in(c->r, &list, i, "id"),
            .bytes_before = pass->bytes_done,
            .bytes = strtoull(run_cell_in(c->r, &list, i, "DATA_LENGTH"), NULL, 10)};
        if (!pattern_matches(pass->tables, t.database, t.name)) {
            continue;
        }
        bool is_due = pass_resume(pass->place, &p);
        pass->table = t.quoted;
        if (is_due) {
            pass_walk_table(c, &t, &p);
        }
        if (pair_continues(c)) {
            pass->bytes_done = p.bytes_before + p.bytes;
        }
        if (is_due) {
            pass_advance(c, p.id);
        }
        pass->table = "";
    }
}

void pass_compare_all(struct comparison *c)
{
    c->pass->table = "";
    if (!c->pass->place[0]) {
        definitions_compare(c, !c->r->options.unattended);
        pass_list_omissions(c);
        pass_advance(c, AFTER_DEFINITIONS);
    }
    if (pair_continues(c)) {
        pass_compare_tables(c);
    }
    c->pass->is_complete = pair_continues(c) && pair_check_source(c);
}

bool pass_run(struct run *r, struct server *replica, struct pass *pass)
{
    CHECK(pass->rate >= 1 && pass->rate <= 100 && pass->max_rows);
    struct comparison *c = mem_new(sizeof *c);
    pass->is_complete = false;
    pass->n_tables = pass->n_rows = 0;
    if (pair_open(c, r, replica, pass) && privileges_need_to_see(r, replica, true) &&
        privileges_need_to_see(r, &c->source, true) && pair_await(c)) {
        pass_compare_all(c);
    }
    pair_close(c);
    mem_free(c);
    return run_ok(r);
}
