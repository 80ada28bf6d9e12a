/* pass.c: compares the accounts, and then each schema in the order of the names: first its
 * definitions in batches, and then the rows of each table.
 *
 * A place has names in hexadecimal, so that later places sort later:
 *
 *     -                              after the accounts
 *     SCHEMA.D.TABLE.                after the definitions up to that table
 *     SCHEMA.R.                      after all definitions of the schema
 *     SCHEMA.R.TABLE ROWS HASH KEY   inside the table
 *     SCHEMA.R.TABLE.                after its rows
 *
 * HASH identifies the key's definition; if that has changed, the table is compared from its
 * beginning.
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

constexpr int TRIES = 12;
constexpr int LOCK_WAIT_COST = 4;  /* tries; other sessions may have waited for our statement */
constexpr int LOCKED_PAUSE_S = 10; /* between further tries; see pass_outwaits_lock */
constexpr int RETRY_MS = 7;        /* times the number of the try */
constexpr int DESCRIPTION_S = 10;  /* DDL such as ADD COLUMN makes no statement fail */

static const char AFTER_ACCOUNTS[] = "-";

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

/* A gap costs another whole pass. So a pass waits for a locked table one second for each gigabyte
 * of the database, which is less than a hundredth of its own duration at the default rate. */
static bool pass_outwaits_lock(struct comparison *c, double locked_since)
{
    double retry_at = clock_seconds() + LOCKED_PAUSE_S;
    return retry_at < locked_since + (double)c->pass->bytes_total / 1e9 &&
           pair_sleep_until(c, retry_at);
}

void pass_run_steps(struct comparison *c, struct table *t, table_step *step, void *arg)
{
    constexpr int LOCK_WAIT_TIMEOUT = 1205;
    struct run *r = c->r;
    double describe_at = 0, failing_since = 0;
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
        bool is_locked = r->failure.number == LOCK_WAIT_TIMEOUT;
        failing_since = failures ? failing_since : clock_seconds();
        failures = run_ok(r) ? 0 : failures + (is_locked ? LOCK_WAIT_COST : 1);
        if (failures) {
            LOCAL_STR(error) = mem_str(r->failure.text);
            run_recover(r, attempt, nullptr);
            clock_sleep((int)failures * RETRY_MS);
            if (is_locked && failures >= TRIES && pass_outwaits_lock(c, failing_since)) {
                failures -= LOCK_WAIT_COST;
            }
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
    const char *id;   /* for the place; NULL: the table is not part of a pass */
    bool is_at_place; /* the pass could continue with the next range in another turn */
    uint64_t bytes_before, bytes;
};

/* A place with a very long key does not fit. The previous place stays valid then, so the step goes
 * on. Returns whether the place has advanced. */
static bool pass_advance(struct comparison *c, const char *place)
{
    struct pass *pass = c->pass;
    bool advances = pair_continues(c) && strlen(place) < sizeof pass->place;
    if (advances) {
        snprintf(pass->place, sizeof pass->place, "%s", place);
        scan_end_step(pass->member, clock_seconds());
        c->is_stopped = pass->on_progress && !pass->on_progress(pass->arg, pass);
        c->r->failure.number = 0; /* not an error about a table */
    }
    pair_rest(c);
    return advances;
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
    if (p->is_at_place) {
        scan_begin_step(c->pass->member, clock_seconds());
    }
    p->is_at_place = false;
    ranges_compare_next(c, t, walk);
    if (!walk->is_done && p->id && rows_are_wanted(c, t)) {
        LOCAL_STR(place) = mem_printf("%s %020" PRIu64 " %" PRIu32 " %s", p->id, walk->rows,
                                      walk->key_hash, walk->after);
        double share = walk->rows < t->estimated_rows
                           ? (double)walk->rows / (double)t->estimated_rows
                           : 1;
        c->pass->bytes_done = p->bytes_before + (uint64_t)(share * (double)p->bytes);
        p->is_at_place = pass_advance(c, place);
    }
    return walk->is_done;
}

static void pass_count_table(struct comparison *c, const struct table *t)
{
    c->pass->n_tables++;
    if (c->on_equal && !t->n_mismatches && !t->is_incomplete) {
        c->on_equal(c, t, "all rows");
    }
}

static void pass_walk_table(struct comparison *c, struct table *t, struct table_progress *p)
{
    scan_show_walk(c->pass->member, t->label, &p->walk);
    pass_run_steps(c, t, pass_step, p);
    scan_show_walk(c->pass->member, nullptr, nullptr);
    mem_free(p->walk.after);
    if (pair_continues(c) && t->exact.n) {
        pass_count_table(c, t);
    }
}

void pass_compare_table(struct comparison *c, struct table *t)
{
    pass_walk_table(c, t, &(struct table_progress){.id = nullptr});
}

/* ---- one schema ---- */

struct schema_progress {
    const char *name;
    struct lines tables;          /* and views, as far as the pass wants them */
    uint64_t bytes_before, bytes; /* of the schema */
    struct batch batch;
};

/* Returns "SCHEMA.D." or "SCHEMA.R.", and the table unless that is NULL. */
static char *pass_place_of(const char *schema, char phase, const char *table, const char *ending)
{
    table = table ? table : "";
    LOCAL_STR(first) = mem_new(2 * strlen(schema) + 1);
    LOCAL_STR(second) = mem_new(2 * strlen(table) + 1);
    hex_write(first, (const uint8_t *)schema, strlen(schema));
    hex_write(second, (const uint8_t *)table, strlen(table));
    return mem_printf("%s.%c.%s%s", first, phase, second, ending);
}

static bool pass_has_passed(const struct pass *pass, const char *schema, char phase,
                            const char *table)
{
    LOCAL_STR(place) = pass_place_of(schema, phase, table, table ? "." : "");
    return strcmp(pass->place, place) >= 0;
}

/* Returns the index of the first table that this phase has not finished. */
static size_t pass_first_due(const struct pass *pass, const struct schema_progress *s, char phase)
{
    size_t i = 0;
    while (i < s->tables.n && pass_has_passed(pass, s->name, phase, s->tables.all[i])) {
        i++;
    }
    return i;
}

/* Only an operator reads these, and none of them is a gap. */
static void pass_list_omissions(struct comparison *c, const struct batch *b)
{
    LOCAL_BUF(among, RUN_TEXT_MAX);
    LOCAL_BUF(names, RUN_TEXT_MAX);
    for (const struct batch_table *t = b->tables; t < b->tables + b->n; t++) {
        if (t->kind == BATCH_WITHOUT_ROWS) {
            LOCAL_STR(what) = mem_printf("the rows of %s.%s", b->schema, t->name);
            pair_omit(c, what, t->why, false);
        }
    }
    if (!c->pass->tables &&
        batch_put_condition(b, BATCH_ANY_TABLE, "TABLE_SCHEMA", "TABLE_NAME", &among)) {
        double began = clock_seconds();
        time_zone_put_names(c->r, &c->source, buf_cstr(&among), false, &names);
        c->worked_s += clock_seconds() - began;
    }
    for (size_t at = 0; !names.err && at < names.len; at += strlen((char *)names.data + at) + 1) {
        pair_omit(c, (char *)names.data + at,
                  "its entries depend on the time zone of the session that wrote them", false);
    }
}

static void pass_compare_definitions(struct comparison *c, struct schema_progress *s)
{
    bool for_operator = !c->r->options.unattended;
    struct batch *b = &s->batch;
    size_t first = pass_first_due(c->pass, s, 'D');
    c->pass->table = s->name;
    while (pair_continues(c) && !pass_has_passed(c->pass, s->name, 'R', nullptr) &&
           batch_read(c, s->name, &s->tables, first, b)) {
        scan_begin_step(c->pass->member, clock_seconds());
        definitions_compare_batch(c, b, for_operator);
        if (for_operator) {
            pass_list_omissions(c, b);
        }
        LOCAL_STR(place) = pass_place_of(s->name, b->up_to ? 'D' : 'R', b->up_to,
                                         b->up_to ? "." : "");
        pass_advance(c, place);
        first += b->n;
    }
    c->pass->table = "";
}

/* If the place is inside this table, the walk continues there. */
static void pass_resume_walk(const char *place, struct table_progress *p)
{
    LOCAL_STR(copy) = mem_str(place);
    char *key = copy;
    const char *id = strsep(&key, " "), *rows = strsep(&key, " "), *hash = strsep(&key, " ");
    if (key && !strcmp(p->id, id)) {
        p->walk = (struct walk){.after = mem_str(key),
                                .key_hash = (uint32_t)strtoul(hash, nullptr, 10),
                                .rows = strtoull(rows, nullptr, 10)};
        p->is_at_place = true;
    }
}

/* Describing a table costs the source several times as much as this. If the statement fails, the
 * ordinary comparison finds out why. */
static bool pass_is_empty_on_both(struct comparison *c, const struct table *t)
{
    struct attempt attempt = run_attempt(c->r);
    LOCAL_STR(sql) = mem_printf("SELECT 1 FROM %s LIMIT 1", t->quoted);
    bool is_empty = pair_share(c, t, ON_SOURCE, nullptr, "%s", sql) && !c->answers[SOURCE].nrows &&
                    pair_read(c, t, ON_REPLICA, "%s", sql) && !c->answers[REPLICA].nrows;
    if (!run_ok(c->r) && c->r->failure.number) {
        run_recover(c->r, attempt, nullptr);
    }
    return is_empty;
}

static void pass_compare_rows_of(struct comparison *c, const char *schema,
                                 const struct batch_table *listed, uint64_t bytes_before,
                                 uint64_t bytes_after)
{
    struct pass *pass = c->pass;
    const char *name = listed->name;
    LOCAL_TABLE(t);
    LOCAL_STR(id) = pass_place_of(schema, 'R', name, "");
    LOCAL_STR(end) = pass_place_of(schema, 'R', name, ".");
    struct table_progress p = {
        .id = id, .bytes_before = bytes_before, .bytes = bytes_after - bytes_before};
    table_init(&t, schema, name, nullptr);
    pass_resume_walk(pass->place, &p);
    pass->table = t.quoted;
    scan_begin_step(pass->member, clock_seconds());
    if (listed->is_plain && !p.walk.after && pass_is_empty_on_both(c, &t)) {
        pass_count_table(c, &t);
    } else {
        pass_walk_table(c, &t, &p);
    }
    pass->bytes_done = pair_continues(c) ? bytes_after : pass->bytes_done;
    pass_advance(c, end);
    pass->table = "";
}

static void pass_compare_rows(struct comparison *c, struct schema_progress *s)
{
    struct batch *b = &s->batch;
    size_t i = pass_first_due(c->pass, s, 'R'), n = s->tables.n;
    if (i == n || !pair_continues(c)) {
        return;
    }
    uint64_t *before = sizes_before_each(c, s->name, &s->tables);
    double scale = (double)s->bytes / (double)before[n];
    /* A small schema is one batch, which may be there from its definitions. */
    bool is_read = b->n == n;
    for (; i < n && pair_continues(c); i++) {
        /* All passes use the same batches, wherever they have begun. */
        size_t at = i % BATCH_TABLES;
        if ((!is_read || (i && !at)) && !batch_read(c, s->name, &s->tables, i - at, b)) {
            break;
        }
        is_read = true;
        if (b->tables[at].kind & BATCH_WITH_ROWS) {
            pass_compare_rows_of(c, s->name, &b->tables[at],
                                 s->bytes_before + (uint64_t)(scale * (double)before[i]),
                                 s->bytes_before + (uint64_t)(scale * (double)before[i + 1]));
        }
    }
    mem_free(before);
}

static void pass_compare_schema(struct comparison *c, const char *name, uint64_t bytes_before,
                                uint64_t bytes)
{
    LOCAL_LINES(all);
    struct schema_progress s = {.name = name, .bytes_before = bytes_before, .bytes = bytes};
    batch_list_names(c, name, &all);
    for (size_t i = 0; i < all.n; i++) {
        if (c->renamed ? renames_have(c->renamed, name, all.all[i])
                       : pattern_matches(c->pass->tables, name, all.all[i])) {
            lines_add(&s.tables, all.all[i]);
        }
    }
    c->pass->bytes_done = bytes_before;
    pass_compare_definitions(c, &s);
    if (!c->pass->skips_rows) {
        pass_compare_rows(c, &s);
    }
    lines_free(&s.tables);
}

/* ---- all schemas ---- */

static void pass_compare_schemas(struct comparison *c)
{
    struct pass *pass = c->pass;
    LOCAL_LINES(all);
    LOCAL_LINES(schemas);
    batch_list_schemas(c, &all);
    for (size_t i = 0; i < all.n; i++) {
        if (c->renamed ? renames_have(c->renamed, all.all[i], nullptr)
                       : pattern_may_match_in(pass->tables, all.all[i])) {
            lines_add(&schemas, all.all[i]);
        }
    }
    uint64_t *before = sizes_before_each(c, nullptr, &schemas);
    pass->bytes_total = before[schemas.n];
    for (size_t i = 0; i < schemas.n && pair_continues(c); i++) {
        if (!pass_has_passed(pass, schemas.all[i], 'S', nullptr)) { /* after both phases */
            pass_compare_schema(c, schemas.all[i], before[i], before[i + 1] - before[i]);
        }
    }
    mem_free(before);
}

/* This work has no stored place, so it runs in a scan of its own, which the end of a turn does not
 * interrupt. */
static void pass_compare_renamed(struct comparison *c)
{
    struct pass *pass = c->pass, extra = *pass;
    struct scan *scan = scan_new(
        &(struct scan_options){.members = 1, .rate = scan_rate(pass->member)}, clock_seconds());
    LOCAL_LINES(renamed);
    scan_leave(pass->member);
    extra.member = scan_member(scan, 0);
    extra.on_progress = nullptr;
    c->pass = &extra;
    c->renamed = &renamed;
    struct log_decoder *decoder = renames_open(c, pass->renames_since);
    for (unsigned round = 0; pair_continues(c) && renames_read(c, decoder, &renamed); round++) {
        if (round == TRIES) {
            pair_omit(c, RENAMED_TABLES, "clients keep renaming tables", true);
            break;
        }
        extra.place[0] = 0;
        pass_compare_schemas(c);
    }
    log_decoder_close(decoder);
    c->pass = pass;
    c->renamed = nullptr;
    scan_free(scan);
}

void pass_compare_all(struct comparison *c)
{
    struct pass *pass = c->pass;
    pass->table = "";
    if (!pass->place[0]) {
        definitions_compare_server(c);
        pass_advance(c, AFTER_ACCOUNTS);
    }
    pass_compare_schemas(c);
    if (pass->renames_since && pair_continues(c)) {
        pass_compare_renamed(c);
    }
    pass->is_complete = pair_continues(c) && pair_check_source(c);
}

static void pass_end_with_turn(struct run *r, void *arg)
{
    const struct comparison *c = arg;
    if (scan_is_over(c->pass->member, false, clock_seconds())) {
        run_fail(r, ERROR_interrupted, PASS_TURN_IS_OVER);
    }
}

bool pass_run(struct run *r, struct server *replica, struct pass *pass)
{
    CHECK(pass->max_rows && !r->tick);
    struct comparison *c = mem_new(sizeof *c);
    pass->is_complete = false;
    pass->n_tables = pass->n_rows = 0;
    r->tick = pass_end_with_turn;
    r->tick_arg = c;
    if (pair_open(c, r, replica, pass) && privileges_need_to_see(r, replica, true) &&
        privileges_need_to_see(r, &c->source, true) && pair_await(c)) {
        pass_compare_all(c);
    }
    r->tick = nullptr;
    pair_close(c);
    scan_add_work(pass->member, c->worked_s, clock_seconds());
    mem_free(c);
    return run_ok(r);
}
