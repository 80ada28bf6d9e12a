/* blame.c: looks for evidence of which server has the wrong version of a row.
 *
 * The last write to the row in the cluster's log is the best evidence. Other replicas count only
 * without it, because a replica may have been copied from the wrong server. Neither counts against
 * a source that has committed without a binlog.
 *
 * Failure mode: a witness or the log cannot be read. The verdict stays unknown. */
#include "tools/rows/verify/compare_impl.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/value.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/rows/verify/results.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { WITNESS_CATCH_UP_S = 5 };
/* The newest bytes of the log that one search reads, and the sum for all searches of a call. */
static const uint64_t SEARCH_BYTES = 1ULL << 30, ALL_SEARCHES_BYTES = 8ULL << 30;

/* ---- other replicas ---- */

static void blame_open_witnesses(struct comparison *c)
{
    struct run *r = c->r;
    bool was_quick = r->connect_quickly;
    bool has_logged_all = !missing_rows_had_no_binlog(r, &c->source);
    r->connect_quickly = c->has_opened_witnesses = true;
    for (size_t i = 0; i < c->pass->witnesses.n && i < PASS_WITNESSES_MAX; i++) {
        struct server *s = &c->witnesses[i];
        struct attempt attempt = run_attempt(r);
        server_open(r, s, c->pass->witnesses.addresses[i]);
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        pair_set_up_session(r, s);
        uint32_t replica_id = c->servers[REPLICA]->server_id;
        c->is_independent[i] = has_logged_all && (results_was_equal(r, replica_id) ||
                                                  results_was_equal(r, s->server_id));
        /* A server that replicates from this replica has inherited its differences. */
        if (run_recover(r, attempt, NULL) || s->delay || s->filters || s->server_id == replica_id ||
            s->server_id == c->source.server_id || s->source_id == replica_id ||
            c->servers[REPLICA]->source_id == s->server_id) {
            server_close(s);
        }
    }
    r->connect_quickly = was_quick;
}

struct server *blame_next_witness(struct comparison *c, size_t *at)
{
    if (!c->has_opened_witnesses) {
        blame_open_witnesses(c);
    }
    while (*at < PASS_WITNESSES_MAX && run_ok(c->r)) {
        struct server *s = &c->witnesses[(*at)++];
        struct attempt attempt = run_attempt(c->r);
        if (s->conn && pair_await_within(c, s, WITNESS_CATCH_UP_S)) {
            return s;
        }
        run_recover(c->r, attempt, NULL);
        server_close(s);
    }
    return NULL;
}

enum odd_server blame_weigh(const struct comparison *c, const struct server *witness,
                            bool agrees_with_source, bool agrees_with_replica)
{
    bool is_independent = c->is_independent[witness - c->witnesses];
    return agrees_with_source                      ? ODD_REPLICA
           : agrees_with_replica && is_independent ? ODD_SOURCE
                                                   : ODD_UNKNOWN;
}

/* One witness for the source is enough, because ODD_SOURCE permits a promotion. */
static void blame_add_evidence(struct doubt *d, enum odd_server odd, const char *evidence)
{
    if (odd != ODD_UNKNOWN && d->odd != ODD_REPLICA) {
        d->odd = odd;
        d->evidence = evidence;
    }
}

static void blame_ask_witness(struct comparison *c, struct doubts *doubts, struct server *witness)
{
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    LOCAL_RESULT(answer);
    rows_put_select_doubts(doubts->table, "", doubts->all, doubts->n, DOUBT_DIFFERS, &sql);
    struct attempt attempt = run_attempt(c->r);
    server_query(c->r, witness, buf_cstr(&sql), &answer);
    /* If the row has changed on the source since, the witness has seen another version. */
    (void)window_begin(c);
    pair_read(c, doubts->table, ON_SOURCE, "%s", buf_cstr(&sql));
    for (struct doubt *d = doubts->all; d < doubts->all + doubts->n && run_ok(c->r); d++) {
        const char *seen = rows_version(&answer, d->key);
        if (d->state == DOUBT_DIFFERS &&
            !strcmp(rows_version(&c->answers[SOURCE], d->key), d->versions[SOURCE])) {
            blame_add_evidence(d,
                               blame_weigh(c, witness, !strcmp(seen, d->versions[SOURCE]),
                                           !strcmp(seen, d->versions[REPLICA])),
                               witness->name);
        }
    }
    run_recover(c->r, attempt, NULL);
}

/* ---- the log ---- */

struct search {
    struct doubts *doubts;
    const struct log_place *place; /* of the transaction that is being read */
    enum odd_server odd[ROWS_BATCH];
};

static enum odd_server blame_judge_image(const struct table *t, const struct doubt *d,
                                         const struct table_map *map, const struct cell *row,
                                         enum odd_server so_far)
{
    size_t differing = 0, logged = 0, agreeing[SIDES] = {0};
    for (size_t i = 0; i < t->exact.n; i++) {
        size_t at = table_find_logged(map, &t->exact.columns[i]);
        differing += d->columns[i].differs;
        if (!d->columns[i].differs || at == map->n || row[at].state == CELL_ABSENT) {
            continue;
        }
        LOCAL_BUF(exact, COMPARE_SQL_MAX);
        if (row[at].state == CELL_JSON_DIFF ||
            (row[at].state == CELL_VALUE &&
             value_exact(&map->columns[at], &row[at], &exact, NULL))) {
            return ODD_UNKNOWN;
        }
        int64_t crc = row[at].state == CELL_NULL
                          ? -1
                          : (int64_t)crc32_of(0, buf_cstr(&exact), exact.len);
        logged++;
        for (enum side side = SOURCE; side < SIDES; side++) {
            agreeing[side] += d->versions[side][0] && d->columns[i].exact_crc[side] == crc;
        }
    }
    if (!logged || agreeing[SOURCE] == agreeing[REPLICA]) {
        return logged ? ODD_UNKNOWN : so_far;
    }
    return agreeing[REPLICA] == differing ? ODD_SOURCE
           : agreeing[SOURCE] == logged   ? ODD_REPLICA
                                          : ODD_UNKNOWN;
}

static void blame_visit_row(void *arg, const char *key, const struct table_map *map,
                            const struct cell *row)
{
    struct search *search = arg;
    const struct doubt *d = rows_find_doubt(search->doubts, key);
    if (!d || d->state != DOUBT_DIFFERS || log_place_compare(search->place, &d->at) >= 0) {
        return;
    }
    enum odd_server *odd = &search->odd[d - search->doubts->all];
    if (row) {
        *odd = blame_judge_image(search->doubts->table, d, map, row, *odd);
    } else {
        *odd = !d->versions[SOURCE][0]    ? ODD_REPLICA
               : !d->versions[REPLICA][0] ? ODD_SOURCE
                                          : ODD_UNKNOWN;
    }
}

/* Returns the time from which the log has at most SEARCH_BYTES. */
static uint32_t blame_choose_start(struct comparison *c)
{
    enum { LONGEST_S = 1 << 24 };
    uint32_t since = 0;
    uint64_t bytes = UINT64_MAX;
    for (uint32_t age = LONGEST_S; age && bytes > SEARCH_BYTES; age /= 2) {
        char text[LOG_TIME_SIZE];
        since = (uint32_t)time(NULL) - age;
        log_time_text(since, text);
        run_sql(c->r, "SHOW BINLOG START SINCE '%s'", text);
        bytes = strtoull(rows_text(&c->r->rows, 0, START_Bytes_after), NULL, 10);
    }
    c->searched_bytes += bytes;
    return since;
}

static void blame_search_log(struct comparison *c, struct doubts *doubts)
{
    struct run *r = c->r;
    struct search search = {.doubts = doubts};
    struct log_item item;
    struct attempt attempt = run_attempt(r);
    struct log_place end = window_end(c);
    window_await_log(r, &end);
    for (size_t i = 0; i < doubts->n; i++) {
        doubts->all[i].at.era = end.era;
    }
    table_read_relations(c, doubts->table);
    struct log_reader *reader =
        log_reader_open(r, &(struct log_start){.since = blame_choose_start(c)}, false);
    while (reader && log_reader_next(reader, &item) &&
           log_place_compare(&item.txn->place, &end) < 0) {
        search.place = &item.txn->place;
        if (!window_each_row(doubts->table, &item, blame_visit_row, &search)) {
            memset(search.odd, 0, sizeof search.odd);
        }
    }
    log_reader_close(reader);
    bool has_logged_all = !missing_rows_had_no_binlog(r, &c->source);
    for (size_t i = 0; i < doubts->n && run_ok(r); i++) {
        if (search.odd[i] == ODD_REPLICA || (search.odd[i] == ODD_SOURCE && has_logged_all)) {
            doubts->all[i].odd = search.odd[i];
            doubts->all[i].evidence = "the log";
        }
    }
    run_recover(r, attempt, NULL);
}

void blame_rows(struct comparison *c, struct doubts *doubts)
{
    struct server *witness;
    /* Nothing would cancel a long scan on a witness. */
    bool is_cheap = doubts->table->n_key || doubts->table->is_small;
    for (size_t at = 0; is_cheap && (witness = blame_next_witness(c, &at));) {
        blame_ask_witness(c, doubts, witness);
    }
    if (doubts->table->n_key && c->searched_bytes < ALL_SEARCHES_BYTES) {
        double began = clock_seconds();
        blame_search_log(c, doubts);
        /* The leader repeats this for as long as the difference lasts. */
        c->worked_s += c->r->options.unattended ? clock_seconds() - began : 0;
    }
}
