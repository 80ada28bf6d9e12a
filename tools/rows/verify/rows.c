/* rows.c: decides whether rows that once looked different really are.
 *
 * Happy path: read the rows on the source, let the replica catch up, and read them there. Most are
 * equal now. A row differs if two such rounds show the same two versions, and the log has no write
 * to the row in between.
 *
 * A row that changes constantly is compared at one GTID instead (pair_align). So are the rows of
 * engines other than InnoDB, whose changes can be visible before they are logged.
 *
 * Failure mode: the replica lags too much for that, or a long transaction holds the row. The table
 * is then reported as not completely compared. */
#include "tools/rows/verify/compare_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int ROUNDS_WITHOUT_LOCK = 3;
constexpr int ROUNDS = 12;
constexpr int RETRY_MS = 300;

bool rows_are_wanted(const struct comparison *c, const struct table *t)
{
    return pair_continues(c) && t->n_mismatches < c->pass->max_rows;
}

static int rows_order(const void *key, const void *doubt)
{
    return strcmp(key, ((const struct doubt *)doubt)->key);
}

/* ---- reading versions ---- */

void rows_put_select(struct table *t, const char *more, const char *condition, struct buf *sql)
{
    buf_printf(sql, "SELECT %s, %s%s FROM %s WHERE %s%s", buf_cstr(&t->row_key),
               t->n_key ? buf_cstr(&t->row_sum) : "COUNT(*)", more, buf_cstr(&t->from), condition,
               t->n_key ? "" : " GROUP BY 1");
}

static void rows_put_condition(struct table *t, const struct doubt *doubts, size_t n,
                               enum doubt_state state, struct buf *sql)
{
    buf_printf(sql, "%s%s", t->n_key ? "" : buf_cstr(&t->row_sum), t->n_key ? "(FALSE" : " IN (-1");
    for (const struct doubt *d = doubts; d < doubts + n; d++) {
        if (d->state == state && t->n_key) {
            buf_str(sql, " OR ");
            table_put_key_test(t, KEY_IS, d->key, sql);
        } else if (d->state == state) {
            buf_printf(sql, ", %lu", strtoul(d->key, nullptr, 10));
        }
    }
    buf_str(sql, ")");
}

void rows_put_select_doubts(struct table *t, const char *more, const struct doubt *doubts, size_t n,
                            enum doubt_state state, struct buf *sql)
{
    LOCAL_BUF(condition, COMPARE_SQL_MAX);
    rows_put_condition(t, doubts, n, state, &condition);
    rows_put_select(t, more, buf_cstr(&condition), sql);
}

/* `answer` is that to a statement of rows_put_select. */
static const char *rows_version(const struct result *answer, const char *key)
{
    for (size_t i = 0; i < answer->nrows; i++) {
        const char *found = result_value(answer, i, 0, nullptr),
                   *version = result_value(answer, i, 1, nullptr);
        if (found && version && !strcmp(found, key)) {
            return version;
        }
    }
    return "";
}

void rows_add_doubts(struct comparison *c, struct lines *keys)
{
    struct lines rows[SIDES] = {{.n = 0}};
    for (enum side side = SOURCE; side < SIDES; side++) {
        for (size_t i = 0; i < c->answers[side].nrows; i++) {
            LOCAL_STR(line) = mem_printf("%s %s", pair_value(c, side, i, 0),
                                         pair_value(c, side, i, 1));
            lines_add(&rows[side], line);
        }
        lines_sort(&rows[side]);
    }
    size_t first = keys->n;
    lines_add_only_in(keys, &rows[SOURCE], &rows[REPLICA]);
    lines_add_only_in(keys, &rows[REPLICA], &rows[SOURCE]);
    for (size_t i = first; i < keys->n; i++) {
        *strchr(keys->all[i], ' ') = 0;
    }
    lines_free(&rows[SOURCE]);
    lines_free(&rows[REPLICA]);
}

/* Takes a row's versions from c->answers. Returns whether they differ. */
static bool rows_take_versions(struct comparison *c, struct doubt *d)
{
    if (d->state != DOUBT_OPEN || !run_ok(c->r)) {
        return false;
    }
    d->is_steady = true;
    for (enum side side = SOURCE; side < SIDES; side++) {
        const char *version = rows_version(&c->answers[side], d->key);
        d->is_steady = d->is_steady && !strcmp(d->versions[side], version);
        snprintf(d->versions[side], VERSION_SIZE, "%s", version);
    }
    d->state = strcmp(d->versions[SOURCE], d->versions[REPLICA]) != 0 ? DOUBT_OPEN : DOUBT_EQUAL;
    return d->state == DOUBT_OPEN;
}

/* ---- without a lock ---- */

static void rows_note_write(void *arg, const char *key)
{
    struct doubts *doubts = arg;
    struct doubt *d = bsearch(key, doubts->all, doubts->n, sizeof *doubts->all, rows_order);
    if (d) {
        d->is_steady = false;
    }
}

static void rows_visit_window(void *arg, struct log_item *item)
{
    struct doubts *doubts = arg;
    struct table *t = doubts->table;
    /* An inserted copy of a row in doubt would have changed its count between the two rounds. */
    if (!t->n_key && window_is_of_table(t, item) && item->rows.kind == ROWS_INSERT) {
        return;
    }
    if (!window_each_row(t, item, rows_note_write, doubts)) {
        for (size_t i = 0; i < doubts->n; i++) {
            doubts->all[i].is_steady = false;
        }
    }
}

/* `since` is the beginning of the previous round. The source comes first. Otherwise a row that only
 * the replica has could match a client's retry, which the replica has yet to apply. */
static void rows_run_round(struct comparison *c, struct doubts *doubts,
                           const struct log_place *since)
{
    struct table *t = doubts->table;
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    rows_put_select_doubts(t, "", doubts->all, doubts->n, DOUBT_OPEN, &sql);
    pair_read(c, t, ON_SOURCE, "%s", buf_cstr(&sql));
    pair_await(c);
    pair_read(c, t, ON_REPLICA, "%s", buf_cstr(&sql));
    bool any_is_steady = false;
    for (struct doubt *d = doubts->all; d < doubts->all + doubts->n; d++) {
        any_is_steady |= rows_take_versions(c, d) && d->is_steady;
    }
    if (any_is_steady && t->is_innodb && table_read_relations(c, t) &&
        window_read(c, since, rows_visit_window, doubts)) {
        for (struct doubt *d = doubts->all; d < doubts->all + doubts->n; d++) {
            d->state = d->state == DOUBT_OPEN && d->is_steady ? DOUBT_CERTAIN : d->state;
        }
        mismatch_describe(c, t, doubts->all, doubts->n);
    }
}

/* ---- at one GTID ---- */

static bool rows_compare_aligned(struct comparison *c, struct table *t, struct doubt *doubts,
                                 size_t n, const char *key)
{
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    rows_put_select_doubts(t, "", doubts, n, DOUBT_OPEN, &sql);
    bool is_read = pair_align(c, t, key) && pair_read(c, t, ON_BOTH, "%s", buf_cstr(&sql));
    if (is_read) {
        for (struct doubt *d = doubts; d < doubts + n; d++) {
            d->state = rows_take_versions(c, d) ? DOUBT_CERTAIN : d->state;
        }
        mismatch_describe(c, t, doubts, n);
    }
    pair_release(c);
    pair_rest(c);
    return is_read;
}

static bool rows_run_aligned_round(struct comparison *c, struct doubts *doubts)
{
    struct table *t = doubts->table;
    if (!t->is_innodb || !t->n_key) {
        return rows_compare_aligned(c, t, doubts->all, doubts->n, nullptr);
    }
    for (struct doubt *d = doubts->all; d < doubts->all + doubts->n; d++) {
        if (d->state == DOUBT_OPEN && !rows_compare_aligned(c, t, d, 1, d->key)) {
            return false;
        }
    }
    return true;
}

/* ---- the verdict ---- */

static bool rows_have(const struct doubts *doubts, enum doubt_state state)
{
    size_t i = 0;
    while (i < doubts->n && doubts->all[i].state != state) {
        i++;
    }
    return i < doubts->n;
}

static void rows_settle_batch(struct comparison *c, struct doubts *doubts)
{
    struct table *t = doubts->table;
    struct log_place previous = {.era = 0};
    for (unsigned round = 1; round <= ROUNDS && rows_have(doubts, DOUBT_OPEN) && run_ok(c->r);
         round++) {
        struct log_place begin = window_begin(c);
        rows_run_round(c, doubts, &previous);
        previous = begin;
        if (round >= ROUNDS_WITHOUT_LOCK && rows_have(doubts, DOUBT_OPEN) &&
            !rows_run_aligned_round(c, doubts)) {
            clock_sleep(RETRY_MS);
        }
    }
    if (rows_have(doubts, DOUBT_OPEN)) {
        pair_omit_rows(
            c, t,
            "some rows change constantly, and the replica's lag or other transactions prevent a comparison at one GTID");
    }
    if (rows_have(doubts, DOUBT_DIFFERS)) {
        pair_check_source(c); /* a source change would explain the differences, and ends the pass */
    }
    for (struct doubt *d = doubts->all; d < doubts->all + doubts->n; d++) {
        if (d->state == DOUBT_DIFFERS && rows_are_wanted(c, t)) {
            t->n_mismatches++;
            c->pass->on_mismatch(c->pass->arg, &(struct mismatch){.object = t->label,
                                                                  .is_row = true,
                                                                  .key = d->shown_key,
                                                                  .on_source = d->shown[SOURCE],
                                                                  .on_replica = d->shown[REPLICA]});
        }
        mem_free(d->shown_key);
        mem_free(d->shown[SOURCE]);
        mem_free(d->shown[REPLICA]);
    }
}

void rows_settle(struct comparison *c, struct table *t, struct lines *keys)
{
    struct doubts *doubts = mem_new(sizeof *doubts);
    doubts->table = t;
    lines_sort(keys);
    for (size_t at = 0; at < keys->n && rows_are_wanted(c, t);) {
        for (doubts->n = 0; doubts->n < ROWS_BATCH && at < keys->n; at++) {
            doubts->all[doubts->n++] = (struct doubt){.key = keys->all[at]};
        }
        rows_settle_batch(c, doubts);
    }
    if (t->n_mismatches >= c->pass->max_rows) {
        pair_omit_rows(c, t, "the limit for differing rows was reached, so there may be more");
    }
    mem_free(doubts);
    lines_free(keys);
}
