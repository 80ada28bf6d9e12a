/* keyless.c: compares a table that has no usable index. Every read is a scan of the whole table.
 *
 * Happy path: the sums of both servers agree.
 *
 * Otherwise the checksums of the rows divide the table into buckets. A row that differs stays in
 * its bucket, while concurrent writes disturb other buckets in each scan. So a bucket is equal once
 * its sums have agreed, and rows.c settles the rows of the few that remain.
 *
 * Failure mode: writers of a MyISAM table wait during a scan. For a large table, that needs the
 * operator's consent. */
#include "tools/rows/verify/compare_impl.h"

#include "tools/common/procedure/consent.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int BUCKETS = 16384;
constexpr int SCANS = 6;
constexpr int LISTED_ROWS = 50000;

struct bucket {
    bool is_equal;
    uint64_t rows[SIDES], sum[SIDES];
};

static bool keyless_may_scan(struct comparison *c, struct table *t)
{
    struct run *r = c->r;
    if (t->is_innodb || t->is_small || t->may_block_writers) {
        return true;
    }
    if (c->may_ask) {
        t->may_block_writers = consent_continue(
            r,
            "%s is not InnoDB and has no key, so writes to it would wait while the source reads its %" PRIu64
            " rows. At a quiet time, run: holdfast replica rejoin %s --yes",
            t->quoted, t->estimated_rows, c->servers[REPLICA]->name);
        c->needs_operator = !t->may_block_writers;
    } else if (r->options.yes && !r->options.unattended) {
        t->may_block_writers = true;
    } else {
        pair_omit_rows(
            c, t,
            "it is large, has no key and is not InnoDB, so writes would wait during its scan; holdfast verify --yes allows that");
    }
    return t->may_block_writers;
}

static uint64_t keyless_rows_in_doubt(const struct bucket *b)
{
    return b->is_equal                          ? 0
           : b->rows[SOURCE] > b->rows[REPLICA] ? b->rows[SOURCE]
                                                : b->rows[REPLICA];
}

/* Returns the number of rows in the buckets that are still in doubt. */
static uint64_t keyless_scan_buckets(struct comparison *c, struct table *t, struct bucket *buckets)
{
    /* With the snapshot, the replica is read only a moment after the source, whatever its lag. */
    pair_begin_snapshot(c, SOURCE);
    pair_await(c);
    pair_read(c, t, ON_BOTH, "SELECT %s %% %d, COUNT(*), SUM(%s) FROM %s GROUP BY 1",
              buf_cstr(&t->row_sum), BUCKETS, buf_cstr(&t->row_sum), buf_cstr(&t->from));
    pair_release(c);
    for (struct bucket *b = buckets; b < buckets + BUCKETS; b++) {
        *b = (struct bucket){.is_equal = b->is_equal};
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        for (size_t i = 0; i < c->answers[side].nrows; i++) {
            struct bucket *b = &buckets[strtoul(pair_value(c, side, i, 0), nullptr, 10) % BUCKETS];
            b->rows[side] = strtoull(pair_value(c, side, i, 1), nullptr, 10);
            b->sum[side] = strtoull(pair_value(c, side, i, 2), nullptr, 10);
        }
    }
    uint64_t rows = 0;
    for (struct bucket *b = buckets; b < buckets + BUCKETS; b++) {
        b->is_equal |= b->rows[SOURCE] == b->rows[REPLICA] && b->sum[SOURCE] == b->sum[REPLICA];
        rows += keyless_rows_in_doubt(b);
    }
    return rows;
}

static void keyless_settle(struct comparison *c, struct table *t, const struct bucket *buckets)
{
    constexpr int LIMIT = 2 * LISTED_ROWS;
    LOCAL_BUF(condition, COMPARE_SQL_MAX);
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    LOCAL_LINES(keys);
    uint64_t rows = 0;
    bool is_complete = true;
    buf_printf(&condition, "%s %% %d IN (-1", buf_cstr(&t->row_sum), BUCKETS);
    for (unsigned i = 0; i < BUCKETS && is_complete; i++) {
        if (!buckets[i].is_equal && (is_complete = rows < LISTED_ROWS)) {
            /* Many rows in one bucket are copies of each other, and are listed once. */
            uint64_t n = keyless_rows_in_doubt(&buckets[i]),
                     usual = t->estimated_rows / BUCKETS * 2 + 10;
            rows += n < usual ? n : usual;
            buf_printf(&condition, ", %u", i);
        }
    }
    buf_str(&condition, ")");
    rows_put_select(t, "", buf_cstr(&condition), &sql);
    pair_read(c, t, ON_BOTH, "%s ORDER BY 1 LIMIT %d", buf_cstr(&sql), LIMIT);
    is_complete = is_complete && c->answers[SOURCE].nrows < LIMIT &&
                  c->answers[REPLICA].nrows < LIMIT;
    rows_add_doubts(c, &keys);
    rows_settle(c, t, &keys);
    if (!is_complete) {
        pair_omit_rows(c, t, "it has no key, and too many rows differ or are being written");
    }
}

uint64_t keyless_compare(struct comparison *c, struct table *t)
{
    if (!keyless_may_scan(c, t) ||
        !pair_share(c, t, ON_BOTH, nullptr, "SELECT COUNT(*), SUM(%s) FROM %s",
                    buf_cstr(&t->row_sum), buf_cstr(&t->from))) {
        return 0;
    }
    t->estimated_rows = strtoull(pair_value(c, SOURCE, 0, 0), nullptr, 10);
    if (pair_sums_agree(c)) {
        return t->estimated_rows;
    }
    struct bucket *buckets = mem_array(BUCKETS, sizeof *buckets);
    uint64_t in_doubt = UINT64_MAX, before;
    unsigned scans = 0;
    do {
        pair_rest(c);
        before = in_doubt;
        in_doubt = keyless_scan_buckets(c, t, buckets);
    } while (in_doubt && in_doubt < before && ++scans < SCANS);
    if (in_doubt) {
        keyless_settle(c, t, buckets);
    }
    mem_free(buckets);
    return t->estimated_rows;
}

/* A disagreement proves nothing, because the servers may store the rows in different orders. */
bool keyless_first_rows_agree(struct comparison *c, struct table *t)
{
    pair_read(c, t, ON_BOTH,
              "SELECT COUNT(*), SUM(crc) FROM (SELECT %s AS crc FROM %s LIMIT %d) first_rows",
              buf_cstr(&t->row_sum), buf_cstr(&t->from), FIRST_ROWS);
    return pair_sums_agree(c);
}
