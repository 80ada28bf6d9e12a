/* ranges.c: compares a table in ranges of its key.
 *
 * Happy path: both servers sum a range at the same time, and the sums agree.
 *
 * Otherwise the range is split until its rows can be listed, and rows.c settles those that
 * disagree. The first and the last range are open, so that they include rows that only the replica
 * has. */
#include "tools/rows/verify/compare_impl.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int RANGE_MS = 100;         /* the time in which a range should be read */
constexpr int BLOCKING_RANGE_MS = 20; /* the same for an engine whose writes wait for reads */
constexpr int START_ROWS = 1000;
constexpr int MIN_ROWS = 10;
constexpr int MAX_ROWS = 200000;
constexpr int LISTED_ROWS = 500; /* a larger range is split */
constexpr int PARTS = 20;        /* into this many parts */
constexpr int DEPTH_MAX = 12;

struct range {
    const char *after, *up_to; /* keys; NULL: no limit */
};

static char *ranges_condition(const struct table *t, struct range range)
{
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    buf_str(&sql, "TRUE");
    if (range.after) {
        buf_str(&sql, " AND ");
        table_put_key_test(t, KEY_AFTER, range.after, &sql);
    }
    if (range.up_to) {
        buf_str(&sql, " AND ");
        table_put_key_test(t, KEY_UP_TO, range.up_to, &sql);
    }
    return mem_str(buf_cstr(&sql));
}

static char *ranges_select_nth(struct table *t, struct range range, uint64_t n)
{
    LOCAL_STR(condition) = ranges_condition(t, range);
    return mem_printf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %" PRIu64 ", 1",
                      buf_cstr(&t->row_key), buf_cstr(&t->from), condition, buf_cstr(&t->order),
                      n - 1);
}

/* Returns the key of the n-th row of a range, which the caller frees. NULL: it has fewer rows. */
static char *ranges_find_nth(struct comparison *c, struct table *t, enum side side,
                             struct range range, uint64_t n)
{
    LOCAL_STR(sql) = ranges_select_nth(t, range, n);
    if (side == SOURCE) {
        pair_share(c, t, ON_SOURCE, nullptr, "%s", sql);
    } else {
        pair_read(c, t, ON_REPLICA, "%s", sql);
    }
    return mem_str(result_value(&c->answers[side], 0, 0, nullptr));
}

/* Returns the end of the next range, which the caller frees. NULL: it is the last one. All passes
 * that are at the same key get the same end, and a range ends where another pass is waiting. */
static char *ranges_find_end(struct comparison *c, struct table *t, struct walk *walk,
                             uint64_t size)
{
    const struct walk *ahead = scan_walk_ahead(c->pass->member, walk);
    LOCAL_STR(meeting) = mem_str(ahead ? ahead->after : nullptr);
    LOCAL_STR(nth) = ranges_select_nth(t, (struct range){walk->after, meeting}, size);
    LOCAL_STR(key) = mem_printf("the end of the range of %s %" PRIu32 " %s%s", t->label,
                                t->key_hash, walk->after ? "after " : "",
                                walk->after ? walk->after : "");
    if (meeting) {
        LOCAL_BUF(literal, COMPARE_SQL_MAX);
        sql_literal(&literal, "", meeting);
        pair_share(c, t, ON_SOURCE, key, "SELECT IFNULL((%s), %s)", nth, buf_cstr(&literal));
    } else {
        pair_share(c, t, ON_SOURCE, key, "%s", nth);
    }
    return mem_str(result_value(&c->answers[SOURCE], 0, 0, nullptr));
}

static bool ranges_list(struct comparison *c, struct table *t, struct range range, unsigned limit)
{
    LOCAL_STR(condition) = ranges_condition(t, range);
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    rows_put_select(t, "", condition, &sql);
    return pair_share(c, t, ON_BOTH, nullptr, "%s ORDER BY %s LIMIT %u", buf_cstr(&sql),
                      buf_cstr(&t->order), limit);
}

static bool ranges_sums_agree(struct comparison *c, struct table *t, struct range range,
                              uint64_t counts[SIDES])
{
    LOCAL_STR(condition) = ranges_condition(t, range);
    pair_share(c, t, ON_BOTH, nullptr, "SELECT COUNT(*), SUM(%s) FROM %s WHERE %s",
               buf_cstr(&t->row_sum), buf_cstr(&t->from), condition);
    for (enum side side = SOURCE; side < SIDES; side++) {
        counts[side] = strtoull(pair_value(c, side, 0, 0), nullptr, 10);
    }
    return pair_sums_agree(c);
}

/* Adds the rows in doubt of a range whose sums disagree. */
static void ranges_narrow(struct comparison *c, struct table *t, struct range range,
                          const uint64_t counts[SIDES], unsigned depth, struct lines *keys)
{
    constexpr int LIMIT = 2 * LISTED_ROWS; /* rows may have been inserted since they were counted */
    /* All replicas that merely lag should get the same parts, which the source then reads once. */
    enum side fuller = counts[REPLICA] > counts[SOURCE] + LISTED_ROWS / 2 ? REPLICA : SOURCE;
    if (counts[fuller] <= LISTED_ROWS && ranges_list(c, t, range, LIMIT) &&
        c->answers[SOURCE].nrows < LIMIT && c->answers[REPLICA].nrows < LIMIT) {
        rows_add_doubts(c, keys);
        if (keys->n >= ROWS_BATCH) {
            rows_settle(c, t, keys);
        }
        return;
    }
    if (depth == DEPTH_MAX) {
        pair_omit_rows(c, t, "a range grows faster than it can be split");
        return;
    }
    uint64_t size = counts[fuller] / PARTS + LISTED_ROWS / 2, part_counts[SIDES];
    LOCAL_STR(after) = mem_str(range.after);
    for (unsigned i = 0; (!i || after) && rows_are_wanted(c, t); i++) {
        char *end = i < PARTS
                        ? ranges_find_nth(c, t, fuller, (struct range){after, range.up_to}, size)
                        : nullptr;
        struct range part = {after, end ? end : range.up_to};
        if (!ranges_sums_agree(c, t, part, part_counts)) {
            ranges_narrow(c, t, part, part_counts, depth + 1, keys);
        }
        mem_free(after);
        after = end;
    }
}

static uint64_t ranges_next_size(const struct table *t, uint64_t size, double seconds, bool agreed)
{
    double factor = (t->is_innodb ? RANGE_MS : BLOCKING_RANGE_MS) / (seconds * 1000 + 1);
    /* A range that is being written is read twice, so smaller ranges save work there. */
    double most = agreed ? 2 : size > 4 * START_ROWS ? 0.25 : 1;
    double next = (double)size * (factor < most ? factor : most);
    /* Overload or distance makes every statement slow, whatever its size. */
    double least = seconds < 1 ? (size < START_ROWS ? (double)size * 1.5 : START_ROWS) : MIN_ROWS;
    return (uint64_t)(next < least ? least : next > MAX_ROWS ? MAX_ROWS : next);
}

void ranges_compare_next(struct comparison *c, struct table *t, struct walk *walk)
{
    LOCAL_LINES(keys);
    uint64_t counts[SIDES], size = walk->size ? walk->size : START_ROWS;
    LOCAL_STR(end) = ranges_find_end(c, t, walk, size);
    struct range range = {walk->after, end};
    bool agreed = ranges_sums_agree(c, t, range, counts);
    /* Another pass may have chosen the range. */
    walk->size = ranges_next_size(t, counts[SOURCE] > MIN_ROWS ? counts[SOURCE] : MIN_ROWS,
                                  c->read_s, agreed);
    if (!agreed) {
        ranges_narrow(c, t, range, counts, 0, &keys);
        rows_settle(c, t, &keys);
    }
    if (!run_ok(c->r)) {
        return;
    }
    walk->is_done = !end;
    if (end && walk->after && !strcmp(end, walk->after)) {
        pair_omit_rows(c, t, "the order of its index does not agree with its collation");
        walk->is_done = true;
    }
    walk->rows += counts[SOURCE];
    c->pass->n_rows += counts[SOURCE];
    mem_free(walk->after);
    walk->after = mem_str(end);
}

void ranges_compare_first_rows(struct comparison *c, struct table *t)
{
    LOCAL_LINES(keys);
    if (ranges_list(c, t, (struct range){nullptr, nullptr}, FIRST_ROWS)) {
        rows_add_doubts(c, &keys);
        rows_settle(c, t, &keys);
    }
}
