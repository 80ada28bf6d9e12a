/* table_load.c: loads recovered tables into the source, for `holdfast restore --table --as`.
 *
 * Happy path: the tables are filled under staging names, in ordinary small transactions that reach
 * the replicas. One RENAME TABLE, which cannot overwrite, then gives all of them their final names.
 *
 * Failure modes: after an error or a signal the staging tables are dropped. After SIGKILL or a
 * source change they stay until the command is repeated. Their names derive from --as, and a named
 * lock proves that no other process is still filling them. */
#include "tools/backup/restore/tables_impl.h"

#include <stdio.h>
#include <xxhash.h>

constexpr int NAME_CHARACTERS_MAX = 64;
constexpr int LOCK_S = 10; /* the last statement of a killed command may still be running */
constexpr int ER_UNKNOWN_DATABASE = 1049;
constexpr int ER_TABLE_DENIED = 1142;
constexpr int ER_UNKNOWN_TABLE = 1146;

/* ---- checks ---- */

static bool load_is_valid_name(const char *name)
{
    size_t characters = 0;
    for (const char *at = name; *at; at++) {
        characters += (*at & 0xc0) != 0x80;
    }
    return characters && characters <= NAME_CHARACTERS_MAX && !strpbrk(name, ".`*") &&
           name[strlen(name) - 1] != ' ';
}

static bool load_parse_target(struct table_restore *x)
{
    const char *as = x->options->as, *dot = strchr(as, '.');
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    x->db = mem_printf("%.*s", (int)strcspn(as, "."), as);
    x->table = dot ? dot + 1 : nullptr;
    sql_name(&quoted, "", x->db);
    x->quoted_db = mem_str(buf_cstr(&quoted));
    snprintf(x->staging, sizeof x->staging, "_holdfast_%08x_", XXH32(as, strlen(as), 0));
    if (!load_is_valid_name(x->db) || (dot && !load_is_valid_name(x->table))) {
        run_fail_usage(
            x->r,
            "--as: invalid name; write DATABASE.TABLE or DATABASE, without quotes, and with at most %d characters each",
            NAME_CHARACTERS_MAX);
    } else if (dot && strpbrk(x->options->tables, ",*%")) {
        run_fail_usage(x->r,
                       "--as: several tables need the name of a new database, not that of a table");
    }
    return run_ok(x->r);
}

/* An administrator's writes bypass read_only, and would be errant transactions on an old source. */
static bool load_check_source(struct table_restore *x)
{
    struct run *r = x->r;
    if (run_read_changes(r) && run_read_status(r) &&
        (changes_unfinished(run_changes(r)) || !server_is_source(r, &x->source))) {
        run_fail(
            r, ERROR_source_changing,
            "the source is changing or has changed. Repeat the command when holdfast status shows the new source");
    }
    if (dialect_is_read_only(server_value(r, &x->source, "SELECT @@GLOBAL.read_only"))) {
        run_fail(r, ERROR_server_read_only, "%s is read-only. Make it writable, or use --output",
                 x->source.name);
    }
    return run_ok(r);
}

static bool load_connect(struct table_restore *x)
{
    struct run *r = x->r;
    struct server *s = &x->source;
    run_read_status(r);
    LOCAL_STR(address) = mem_str(run_status(r, STATUS_source));
    if (!address[0]) {
        run_fail(r, ERROR_no_source,
                 "the cluster has no source. See holdfast status, or use --output");
    }
    if (!run_ok(r) || !server_connect(r, s, address) || !server_identify(r, s) ||
        !load_check_source(x)) {
        return false;
    }
    s->extra_time = SERVER_IDLE_S;
    s->stops_at_signal = true;
    server_ask(r, s, DUMP_SETTINGS "%s", s->dialect.skip_check_constraints);
    server_ask(r, s, EXPLICIT_TIMESTAMPS);
    struct attempt attempt = run_attempt(r);
    if (s->dialect.has_invisible_primary_keys) { /* the copy must not gain a column */
        server_ask(r, s, "SET SESSION sql_generate_invisible_primary_key = OFF");
        run_recover(r, attempt, nullptr); /* this needs a privilege */
    }
    LOCAL_STR(purpose) = mem_printf("load%s", strchr(x->staging + 1, '_'));
    return value_is_yes(server_value(r, s, "SELECT GET_LOCK(%s, %d)",
                                     server_lock_name(r, purpose).sql, LOCK_S)) ||
           run_fail(r, ERROR_already_running, "another restore is loading %s", x->options->as);
}

static void load_list_tables(struct table_restore *x, struct result *tables)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql,
                "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ", x->db);
    server_query(x->r, &x->source, buf_cstr(&sql), tables);
}

static bool load_is_staging(const struct table_restore *x, const char *name)
{
    size_t n = strlen(x->staging);
    return !strncmp(name, x->staging, n) && !name[n + strspn(name + n, "0123456789")];
}

static bool load_check_name_is_free(struct table_restore *x)
{
    struct run *r = x->r;
    LOCAL_RESULT(tables);
    LOCAL_BUF(db, RUN_TEXT_MAX);
    sql_literal(&db, "", x->db);
    if (!value_is_yes(server_value(r, &x->source, "SELECT %s" IS_USER_SCHEMA, buf_cstr(&db)))) {
        run_fail(r, ERROR_invalid_input, "--as: %s is a system database", x->db);
    }
    bool folds = value_is_yes(server_value(r, &x->source, "SELECT @@lower_case_table_names > 0"));
    load_list_tables(x, &tables);
    for (size_t i = 0; i < tables.nrows; i++) {
        const char *name = run_cell_in(r, &tables, i, "TABLE_NAME");
        if (x->table ? !(folds ? strcasecmp : strcmp)(name, x->table) : !load_is_staging(x, name)) {
            run_fail(
                r, ERROR_already_exists,
                "%s already exists on %s, and a restore never overwrites. Give another name with --as",
                x->options->as, x->source.name);
        }
    }
    return run_ok(r);
}

/* A server checks privileges before it looks for a table. So two statements on a missing table test
 * all that the load needs, including roles and wildcard grants. */
static bool load_check_privileges(struct table_restore *x)
{
    struct run *r = x->r;
    LOCAL_STR(missing) = mem_printf("%s.%smissing", x->quoted_db, x->staging);
    struct attempt attempt = run_attempt(r);
    if (!server_ask(r, &x->source, "SELECT 1 FROM %s", missing) &&
        (r->failure.number == ER_UNKNOWN_TABLE || r->failure.number == ER_UNKNOWN_DATABASE)) {
        run_recover(r, attempt, nullptr);
    }
    attempt = run_attempt(r);
    server_ask(r, &x->source, "RENAME TABLE %s TO %s_too", missing, missing);
    if (r->failure.number == ER_TABLE_DENIED) {
        run_explain(r, "The account needs SELECT, INSERT, CREATE, ALTER and DROP on %s.*",
                    x->quoted_db);
    } else if (r->failure.number) {
        run_recover(r, attempt, nullptr);
    }
    return run_ok(r);
}

bool table_load_check(struct table_restore *x)
{
    bool ok = load_parse_target(x) && server_prepare_login(x->r, (struct server_list){.n = 0}) &&
              load_connect(x) && load_check_name_is_free(x) && load_check_privileges(x);
    server_close(&x->source); /* the restore may take hours */
    return ok;
}

/* ---- the load ---- */

static bool load_drop_staging(struct table_restore *x)
{
    LOCAL_RESULT(tables);
    load_list_tables(x, &tables);
    for (size_t i = 0; i < tables.nrows; i++) {
        const char *name = run_cell_in(x->r, &tables, i, "TABLE_NAME");
        if (load_is_staging(x, name) && load_check_source(x)) {
            server_change(x->r, &x->source, "DROP TABLE %s.%s", x->quoted_db, name);
        }
    }
    return run_ok(x->r);
}

static const char *load_ask_collation(struct run *r, struct server *s, const char *db)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", db);
    return server_value(
        r, s,
        "SELECT DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = %s",
        buf_cstr(&name));
}

bool table_load_begin(struct table_restore *x)
{
    struct run *r = x->r;
    if (load_connect(x) && load_check_name_is_free(x) && load_drop_staging(x) &&
        !load_ask_collation(r, &x->source, x->db)[0]) {
        LOCAL_BUF(collate, RUN_TEXT_MAX);
        sql_name(&collate, "COLLATE ", load_ask_collation(r, x->restored, x->tables[0].db));
        server_change(r, &x->source, "CREATE DATABASE %s %s", x->quoted_db, buf_cstr(&collate));
    }
    /* Replication filters by database look at the default database of DDL. */
    return server_ask(r, &x->source, "USE %s", x->quoted_db);
}

bool table_load_create(struct table_restore *x, struct recovered_table *t)
{
    if (load_check_source(x) &&
        !server_query(x->r, &x->source, buf_cstr(&t->create), &x->r->rows)) {
        run_explain(x->r,
                    "The copy of %s could not be created. --output writes a file that you can edit",
                    t->label);
    }
    return run_ok(x->r);
}

bool table_load_insert(struct table_restore *x, struct buf *sql)
{
    struct run *r = x->r;
    struct server *s = &x->source;
    if (sql->len + 1 >= strtoull(server_value(r, s, "SELECT @@max_allowed_packet"), nullptr, 10)) {
        run_fail(r, ERROR_server_setting,
                 "%s needs a statement of %zu bytes. Raise max_allowed_packet on %s",
                 x->current->label, sql->len, s->name);
    }
    /* A MyISAM table cannot roll back, so the source is also checked before the INSERT. */
    return load_check_source(x) && server_ask(r, s, "BEGIN") &&
           server_query(r, s, buf_cstr(sql), &r->rows) && load_check_source(x) &&
           server_ask(r, s, "COMMIT");
}

/* The load's sql_mode turns errors into warnings, and the source recomputes generated columns. */
bool table_load_is_equal(struct table_restore *x, const struct recovered_table *t,
                         const struct exact_table *columns)
{
    struct run *r = x->r;
    const char *history = columns->has_history ? " FOR SYSTEM_TIME ALL" : "";
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_str(&sql, YIELDING_STATEMENT "SELECT SUM(CRC32(CONCAT_WS(',', ''");
    for (size_t i = 0; i < columns->n; i++) {
        if (columns->columns[i].kind != EXACT_ROW_END) { /* its maximum depends on the version */
            buf_str(&sql, ", IFNULL(CRC32(CAST(");
            inserts_put_selected(&columns->columns[i], &sql);
            buf_str(&sql, " AS BINARY)), -1)");
        }
    }
    buf_str(&sql, "))), COUNT(*) AS n FROM ");
    LOCAL_STR(expected) =
        mem_str(server_value(r, x->restored, "%s%s%s", buf_cstr(&sql), t->quoted, history));
    const char *found = server_value(r, &x->source, "%s%s%s", buf_cstr(&sql), t->destination,
                                     history);
    if (strtoull(run_cell(r, 0, "n"), nullptr, 10) != t->rows) {
        run_fail(r, ERROR_copy_failed, "the copy of %s has %s rows instead of %" PRIu64, t->label,
                 run_cell(r, 0, "n"), t->rows);
    }
    return run_ok(r) && !strcmp(found, expected);
}

bool table_load_end(struct table_restore *x)
{
    struct run *r = x->r;
    LOCAL_BUF(sql, DUMP_SCRIPT_MAX);
    for (size_t i = 0; i < x->n; i++) {
        buf_printf(&sql, "%s%s TO %s", i ? ", " : "RENAME TABLE ", x->tables[i].destination,
                   x->quoted_db);
        sql_name(&sql, ".", x->tables[i].new_name);
    }
    x->source.stops_at_signal = false;
    if (load_check_source(x) && server_query(r, &x->source, buf_cstr(&sql), &r->rows)) {
        return true;
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    server_close(&x->source);
    bool is_clean = load_connect(x) && load_drop_staging(x);
    run_cleanup_end(r, &cleanup);
    if (!is_clean) {
        run_explain(
            r, "Incomplete tables named %s.%s* may be left. Repeating the command removes them",
            x->db, x->staging);
    }
    return false;
}
