/* compare.c: the comparison that a server must pass before it rejoins.
 *
 * A crash can leave a server with the right GTIDs but different data:
 * - A table without transactions, such as MyISAM, loses its last writes or is corrupt.
 * - A transaction that a rewind has cut had been committed after all.
 * - MariaDB and MySQL 5.7 carry out DDL before they write it to the binlog. Example: db1 is cut
 *   off, and two commits wait for their ACK. A TRUNCATE empties its table, and then waits for its
 *   turn at the binlog. db1 dies. No event records that TRUNCATE, so all tables are suspect.
 *
 * Happy path: check the tables that are not crash-safe, and compare what the scope names, at full
 * speed. Everything else is left to holdfast verify.
 *
 * The source has usually just been promoted, and its cache is cold. So what would take a scan of
 * all its tables, or of a large one, is left to holdfast verify too, and the caller is told.
 *
 * Failure modes: see compare_with_source. */
#include "tools/rows/verify/compare.h"

#include "tools/common/client/progress.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/replication.h"
#include "tools/rows/verify/compare_impl.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

constexpr int SHOWN_MISMATCHES = 10;
constexpr int SEARCH_WORK_S = 5; /* of the source, after which the search for unlogged DDL ends */

#define IS_UNSAFE "IFNULL(ENGINE, '') <> 'InnoDB'"

enum compare_scope compare_scope_after(const struct change *replaced)
{
    return replaced && replaced->kind != SOURCE_CHANGE_SWITCHOVER ? COMPARE_OLD_SOURCE
                                                                  : COMPARE_AFTER_CRASH;
}

bool compare_has_unsafe_tables(struct run *r, struct server *s)
{
    return privileges_need_to_see(r, s, false) &&
           server_scan_catalog(r, s, "SELECT 1 " USER_TABLES " AND " IS_UNSAFE " LIMIT 1")[0];
}

bool compare_check_privileges(struct run *r, struct server *s, enum compare_scope scope)
{
    return scope == COMPARE_NOTHING ? run_ok(r)
                                    : privileges_need_to_see(r, s, scope >= COMPARE_OLD_SOURCE);
}

/* A condition on the size would make MariaDB open every table. */
static bool compare_list_unsafe_tables(struct run *r, struct server *s, struct result *list)
{
    return server_list_catalog(
        r, s, "SELECT TABLE_SCHEMA, TABLE_NAME " USER_TABLES " AND " IS_UNSAFE, list);
}

void compare_put_blocking_tables(struct run *r, struct server *s, struct buf *names)
{
    LOCAL_RESULT(list);
    compare_list_unsafe_tables(r, s, &list);
    for (size_t i = 0; i < list.nrows && run_ok(r); i++) {
        const char *database = run_cell_in(r, &list, i, "TABLE_SCHEMA"),
                   *table = run_cell_in(r, &list, i, "TABLE_NAME");
        LOCAL_BUF(where, RUN_TEXT_MAX);
        sql_literal(&where, "WHERE TABLE_SCHEMA = ", database);
        sql_literal(&where, " AND TABLE_NAME = ", table);
        if (server_value(
                r, s,
                "SELECT 1 FROM information_schema.TABLES %s AND (TABLE_ROWS > %d OR DATA_LENGTH > %d) AND NOT EXISTS "
                "(SELECT 1 FROM information_schema.COLUMNS %s AND COLUMN_KEY = 'PRI')",
                buf_cstr(&where), SMALL_ROWS, SMALL_BYTES, buf_cstr(&where))[0]) {
            buf_printf(names, "%s%s.%s", names->len ? ", " : "", database, table);
        }
    }
}

/* ---- results ---- */

struct proof {
    struct run *r;
    struct server *replica;
    const struct compare_request *request;
    struct pass pass;
    struct comparison c;
    struct lines omitted;
    char *differing, *gap;  /* the first of each; NULL: none */
    const char *unfinished; /* see struct compare_verdict */
    double search_until;    /* in scan_work */
    unsigned n_mismatches;
    bool is_corrupt;
};

/* The name of a table may be followed by that of a partition. */
static bool proof_is_accepted(const struct proof *p, const char *object)
{
    const struct differing_objects *known = p->request->known;
    for (const struct differing_object *o = known->all; o < known->all + known->n; o++) {
        size_t n = strlen(o->name);
        if (!strncmp(o->name, object, n) && (!object[n] || (o->is_table && object[n] == ' '))) {
            return differing_match(o) != MATCH_DIFFERS;
        }
    }
    return false;
}

static void proof_take_mismatch(void *arg, const struct mismatch *m)
{
    struct proof *p = arg;
    bool is_accepted = proof_is_accepted(p, m->object);
    if (p->n_mismatches++ < SHOWN_MISMATCHES || (!is_accepted && !p->differing)) {
        mismatch_say(p->r, m, p->c.source.name, p->replica->name);
    }
    /* Other scopes may see a row twice, and a higher count would end its waiver. */
    if (!is_accepted || p->request->scope == COMPARE_ALL) {
        mismatch_count(m, p->request->found);
    }
    if (!is_accepted && !p->differing) {
        p->differing = mem_str(m->object);
    }
    p->c.is_stopped = p->differing && p->n_mismatches >= SHOWN_MISMATCHES;
}

static void proof_take_omission(void *arg, const struct omission *omission)
{
    struct proof *p = arg;
    run_say(p->r, "  not compared: %s (%s)", omission->what, omission->why);
    lines_add(&p->omitted, omission->what);
    if (omission->is_gap && !p->gap && !proof_is_accepted(p, omission->what)) {
        p->gap = mem_printf("%s could not be compared: %s", omission->what, omission->why);
    }
}

static bool proof_show_progress(void *arg, const struct pass *pass)
{
    const struct proof *p = arg;
    progress_show(pass->bytes_done, pass->bytes_total, "comparing %s", pass->table);
    return !p->differing;
}

static void proof_say_equal(struct comparison *c, const struct table *t, const char *which_rows)
{
    struct run *r = c->r;
    run_say(r, "  %s is equal in %s", t->label, which_rows);
    json_open(&r->json, nullptr, '{');
    json_str(&r->json, "database", t->database);
    json_str(&r->json, "table", t->name);
    json_close(&r->json, '}');
}

/* ---- the steps ---- */

/* Calls `visit` for each row of a list of tables or partitions. */
static void proof_each_table(struct proof *p, const struct result *list,
                             void (*visit)(struct proof *p, struct table *t))
{
    for (size_t i = 0; i < list->nrows && run_ok(p->r) && !p->differing; i++) {
        LOCAL_TABLE(t);
        table_init(&t, run_cell_in(p->r, list, i, "TABLE_SCHEMA"),
                   run_cell_in(p->r, list, i, "TABLE_NAME"), result_get(list, i, "part"));
        visit(p, &t);
    }
}

/* A checksum reads only the rows. So it does not notice an index that misses some of them. */
static void proof_check_table(struct proof *p, struct table *t)
{
    const struct result *rows = &p->r->rows;
    const char *name = p->replica->name;
    if (!server_ask(p->r, p->replica, "CHECK TABLE %s", t->quoted)) {
        return;
    }
    const char *type = run_cell_in(p->r, rows, rows->nrows - 1, "Msg_type"),
               *last = run_cell_in(p->r, rows, rows->nrows - 1, "Msg_text"),
               *first = run_cell_in(p->r, rows, 0, "Msg_text");
    p->is_corrupt = !strcasecmp(last, "Corrupt");
    if (p->is_corrupt) {
        run_fail(
            p->r, ERROR_table_corrupt,
            "%s is corrupt on %s: %s.\nKeep clients away from %s, and rebuild it: holdfast replica add %s --replace",
            t->quoted, name, first, name, name);
    } else if (!strcasecmp(type, "error") || !strcasecmp(last, "Operation failed")) {
        run_fail(p->r, ERROR_table_corrupt, "%s: CHECK TABLE %s failed: %s", name, t->quoted,
                 first);
    }
}

static void proof_compare_table(struct proof *p, struct table *t)
{
    pass_compare_table(&p->c, t);
}

/* ---- the search for DDL that was never logged ---- */

static bool proof_search_continues(struct proof *p)
{
    if (!p->unfinished && scan_work(p->pass.member) > p->search_until) {
        p->unfinished = "the search for DDL that the crash may have left unlogged takes too long";
    }
    return pair_continues(&p->c) && !p->unfinished;
}

static bool proof_first_rows_step(struct comparison *c, struct table *t, void *arg)
{
    struct proof *p = arg;
    if (t->n_key) {
        ranges_compare_first_rows(c, t);
    } else if (keyless_first_rows_agree(c, t)) {
        return true;
    } else if (t->is_small) {
        keyless_compare(c, t);
    } else {
        p->unfinished = "a large table without a key would have to be scanned";
    }
    return true;
}

static void proof_compare_first_rows(struct proof *p, struct table *t)
{
    if (proof_search_continues(p)) {
        pass_run_steps(&p->c, t, proof_first_rows_step, p);
        pair_rest(&p->c);
    }
}

static void proof_search_batch(struct proof *p, const struct batch *b)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(parts);
    definitions_compare_batch(&p->c, b, false);
    buf_str(
        &sql,
        "SELECT TABLE_SCHEMA, TABLE_NAME, IFNULL(SUBPARTITION_NAME, PARTITION_NAME) AS part FROM information_schema.PARTITIONS WHERE ");
    if (batch_put_condition(b, BATCH_INNODB, "TABLE_SCHEMA", "TABLE_NAME", &sql)) {
        server_query(p->r, p->replica, buf_cstr(&sql), &parts);
        proof_each_table(p, &parts, proof_compare_first_rows);
    }
}

static void proof_search_unlogged_ddl(struct proof *p)
{
    LOCAL_LINES(schemas);
    const char *tables = server_value(
        p->r, p->replica,
        "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA" IS_USER_SCHEMA);
    if (strtoull(tables, nullptr, 10) > SEARCHED_TABLES) {
        p->unfinished =
            "it has too many tables to search them for DDL that the crash may have left unlogged";
        return;
    }
    p->search_until = scan_work(p->pass.member) + SEARCH_WORK_S;
    definitions_compare_server(&p->c);
    batch_list_schemas(&p->c, &schemas);
    for (size_t i = 0; i < schemas.n && proof_search_continues(p); i++) {
        LOCAL_LINES(names);
        struct batch b;
        batch_list_names(&p->c, schemas.all[i], &names);
        for (size_t first = 0; (!first || first < names.n) && proof_search_continues(p) &&
                               batch_read(&p->c, schemas.all[i], &names, first, &b);
             first += BATCH_TABLES) {
            proof_search_batch(p, &b);
        }
    }
}

/* ---- the comparison ---- */

static void proof_run(struct proof *p, enum compare_scope scope, const struct change *replaced)
{
    struct run *r = p->r;
    struct server *s = p->replica;
    uint64_t change = replaced ? replaced->number : 0;
    bool has_cut_rows = replaced && replaced->tables[0];
    LOCAL_RESULT(unsafe);

    server_ask(r, s, "SET SESSION sql_log_bin = OFF"); /* see pair_open */
    compare_check_privileges(r, s, scope);
    compare_list_unsafe_tables(r, s, &unsafe);
    proof_each_table(p, &unsafe, proof_check_table);
    /* A replica with a delay or with filters is meant to differ from the source. */
    if (!run_ok(r) || (scope == COMPARE_AFTER_CRASH && (s->delay || s->filters || !unsafe.nrows))) {
        return;
    }
    run_say(r, "Compare %s with the source:", s->name);
    if (!pair_open(&p->c, r, s, &p->pass) && s->delay) {
        run_explain(r, "Remove the delay, or give --no-checksum");
    }
    p->c.may_ask = true;
    p->c.on_equal = proof_say_equal;
    compare_check_privileges(r, &p->c.source, scope);
    if (run_ok(r) && scope >= COMPARE_OLD_SOURCE) {
        definitions_compare_prepared_xa(&p->c);
    }
    if (run_ok(r) && scope == COMPARE_OLD_SOURCE && has_cut_rows) {
        p->unfinished = cut_compare(&p->c, change);
    }
    if (run_ok(r) && scope == COMPARE_OLD_SOURCE && !p->unfinished && !s->dialect.has_atomic_ddl) {
        proof_search_unlogged_ddl(p);
    }
    if (run_ok(r) && scope == COMPARE_ALL) {
        p->pass.renames_since = (uint64_t)time(nullptr);
        pass_compare_all(&p->c);
    } else {
        proof_each_table(p, &unsafe, proof_compare_table);
    }
    progress_clear();
    pair_close(&p->c);
}

/* Returns whether a failure is final. */
static bool proof_conclude(struct proof *p)
{
    struct run *r = p->r;
    const char *name = p->replica->name;
    bool differs = p->is_corrupt || (p->differing && run_ok(r));
    if (p->differing) {
        run_fail(
            r, ERROR_data_differs,
            "%s differs between %s and the source.\n"
            "Either server may have the right version. Keep clients away from %s, repair or waive the difference, and run: holdfast replica rejoin %s\n"
            "Only if it has nothing that you need, rebuild it instead: holdfast replica add %s --replace",
            p->differing, name, name, name, name);
    } else if (p->gap) {
        run_fail(r, ERROR_comparison_incomplete, "%s", p->gap);
    } else if (p->n_mismatches && run_ok(r)) {
        report_warn("the differences are waived; holdfast verify %s lists them", name);
    }
    if (differs) { /* replication could overwrite the only good version */
        struct cleanup cleanup = run_cleanup_begin(r);
        replica_stop(r, p->replica);
        run_cleanup_end(r, &cleanup);
    }
    return differs || p->c.needs_operator;
}

bool compare_with_source(struct run *r, struct server *s, const struct compare_request *request,
                         struct compare_verdict *verdict)
{
    struct proof *p = MEM_NEW(struct proof, .r = r, .replica = s, .request = request);
    struct scan *scan = scan_new(&(struct scan_options){.members = 1, .rate = 100},
                                 clock_seconds());
    p->pass = (struct pass){.member = scan_member(scan, 0),
                            .max_rows = VERIFY_COUNT_MAX,
                            .arg = p,
                            .on_mismatch = proof_take_mismatch,
                            .on_omission = proof_take_omission,
                            .on_progress = proof_show_progress};
    json_open(&r->json, "equal_tables", '[');
    if (run_ok(r) && request->scope != COMPARE_NOTHING) {
        s->extra_time += COMPARE_SCAN_S;
        proof_run(p, request->scope, request->replaced);
        s->extra_time -= COMPARE_SCAN_S;
    }
    json_close(&r->json, ']');
    json_open(&r->json, "not_compared", '[');
    for (size_t i = 0; i < p->omitted.n; i++) {
        json_str(&r->json, nullptr, p->omitted.all[i]);
    }
    json_close(&r->json, ']');
    *verdict = (struct compare_verdict){proof_conclude(p), p->unfinished};
    scan_free(scan);
    lines_free(&p->omitted);
    mem_free(p->differing);
    mem_free(p->gap);
    mem_free(p);
    return run_ok(r);
}
