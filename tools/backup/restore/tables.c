/* tables.c: `holdfast restore --table`: recovers tables as they were at a point in time.
 *
 * Happy path:
 * - Check the destination first, because the restore may take hours.
 * - Restore the server in a scratch directory (restore_scratch). Tables that are unrelated to the
 *   wanted ones keep the rows of the backup (related.c).
 * - Read the definitions (table_definition.c) and the rows of the matching tables there. Write them
 *   to a file, or load them into the source (table_load.c).
 *
 * Failure modes: the file or the tables get their names only when they are complete, so the command
 * can simply be repeated. A value that SQL cannot reproduce needs the operator's consent. */
#include "tools/backup/restore/tables_impl.h"

#include "protocol/binlog/pattern.h"
#include "tools/common/client/progress.h"
#include "tools/common/procedure/consent.h"
#include "tools/rows/verify/column_definitions.h"
#include "tools/rows/verify/time_zone_columns.h"

#include <sys/stat.h>

/* ---- the file ---- */

static size_t tables_directory_length(const char *path)
{
    return (size_t)(strrchr(path, '/') - path);
}

static bool tables_open_file(struct table_restore *x)
{
    const char *given = x->options->output;
    LOCAL_STR(path) = mem_printf("%s%s",
                                 !strchr(given, '/')              ? "./"
                                 : tables_directory_length(given) ? ""
                                                                  : "/.",
                                 given);
    struct errmsg em;
    struct stat st;
    if (!lstat(path, &st)) {
        return run_fail(x->r, ERROR_already_exists,
                        "%s already exists, and a restore never overwrites", given);
    }
    if (new_file_open(&x->file, path, tables_directory_length(path), &em)) {
        return run_fail(x->r, ERROR_file_error, "%s", em.text);
    }
    (void)fchmod(x->file.fd, 0600);
    return true;
}

static bool tables_write(struct table_restore *x, struct buf *sql)
{
    struct errmsg em;
    if (run_ok(x->r) && (new_file_write(&x->file, (struct span){sql->data, sql->len}, &em) ||
                         new_file_write(&x->file, (struct span){(const uint8_t *)";\n", 2}, &em))) {
        run_fail(x->r, ERROR_file_error, "%s", em.text);
    }
    return run_ok(x->r);
}

static bool tables_begin_file(struct table_restore *x)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_printf(
        &sql,
        "-- Load with: mysql --binary-mode --default-character-set=utf8mb4 DATABASE < FILE\n" DUMP_SETTINGS
        "%s;\n" EXPLICIT_TIMESTAMPS,
        x->restored->dialect.skip_check_constraints);
    return tables_write(x, &sql);
}

static bool tables_end_file(struct table_restore *x)
{
    struct errmsg em;
    if (run_ok(x->r) &&
        (new_file_publish(&x->file, &em) ||
         new_file_sync_path(x->file.path, tables_directory_length(x->file.path), &em))) {
        run_fail(x->r, ERROR_file_error, "%s", em.text);
    }
    return run_ok(x->r);
}

/* ---- choosing the tables ---- */

static void tables_add(struct table_restore *x, const char *db, const char *name)
{
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    sql_name(&quoted, "", db);
    sql_name(&quoted, ".", name);
    x->tables = mem_grow(x->tables, x->n + 1, sizeof *x->tables);
    x->tables[x->n++] = (struct recovered_table){.db = mem_str(db),
                                                 .name = mem_str(name),
                                                 .label = mem_printf("%s.%s", db, name),
                                                 .quoted = mem_str(buf_cstr(&quoted)),
                                                 .create.max = DUMP_SCRIPT_MAX,
                                                 .omitted.max = DUMP_SCRIPT_MAX};
}

/* All tables go into one database, so tables that share a name get their database as a prefix. */
static void tables_choose_name(struct table_restore *x, size_t i)
{
    struct recovered_table *t = &x->tables[i];
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    bool is_shared = false;
    for (size_t other = 0; other < x->n; other++) {
        is_shared |= other != i && !strcmp(x->tables[other].name, t->name);
    }
    t->new_name = is_shared ? mem_printf("%s__%s", t->db, t->name)
                            : mem_str(x->table ? x->table : t->name);
    sql_name(&quoted, "", t->new_name);
    t->destination = x->db ? mem_printf("%s.%s%zu", x->quoted_db, x->staging, i + 1)
                           : mem_str(buf_cstr(&quoted));
}

/* Not an error: a list from `undo` may name a table that was created after the point. */
static void tables_warn_of_unmatched(const struct table_restore *x, bool ignores_case)
{
    struct pattern_part db, name;
    for (const char *rest = x->options->tables; pattern_next(&rest, &db, &name);) {
        LOCAL_STR(pattern) = mem_printf("%.*s", (int)(name.end - db.begin), db.begin);
        bool matches = false;
        for (size_t i = 0; i < x->n && !matches; i++) {
            matches = table_list_has(&(struct table_list){pattern, ignores_case}, x->tables[i].db,
                                     x->tables[i].name);
        }
        if (!matches) {
            report_warn("no table matches %s at the recovery target", pattern);
        }
    }
}

static bool tables_choose(struct table_restore *x)
{
    struct run *r = x->r;
    struct table_list wanted = {
        x->options->tables,
        value_is_yes(server_value(r, x->restored, "SELECT @@lower_case_table_names > 0"))};
    server_ask(r, x->restored,
               "SELECT TABLE_SCHEMA, TABLE_NAME, " HAS_OWN_ROWS
               " AS has_rows FROM information_schema.TABLES WHERE " IS_USER_TABLE " ORDER BY 1, 2");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *db = run_cell(r, i, "TABLE_SCHEMA"), *name = run_cell(r, i, "TABLE_NAME");
        if (!table_list_has(&wanted, db, name)) {
            continue;
        }
        if (value_is_yes(run_cell(r, i, "has_rows"))) {
            tables_add(x, db, name);
        } else {
            report_warn(
                "%s.%s is skipped: it is a view, a sequence, or a table whose rows are stored elsewhere",
                db, name);
        }
    }
    if (!x->n) {
        return run_fail(r, ERROR_no_table, "no table matches %s at the recovery target",
                        wanted.patterns);
    }
    if (x->table && x->n > 1) {
        return run_fail(r, ERROR_invalid_input,
                        "%zu tables match %s, so --as needs the name of a new database", x->n,
                        wanted.patterns);
    }
    tables_warn_of_unmatched(x, wanted.ignores_case);
    for (size_t i = 0; i < x->n; i++) {
        tables_choose_name(x, i);
    }
    return run_ok(r);
}

/* ---- what SQL cannot reproduce ---- */

static bool tables_accept_inexact(struct table_restore *x, struct recovered_table *t,
                                  const char *why)
{
    progress_clear();
    t->is_inexact =
        t->is_inexact ||
        consent_fact(
            x->r, FACT_INEXACT_OK, "Is an inexact copy sufficient?",
            "%s cannot be copied exactly: %s. holdfast restore --into preserves everything",
            t->label, why);
    return t->is_inexact;
}

static bool tables_check_columns(struct table_restore *x)
{
    struct run *r = x->r;
    LOCAL_RESULT(columns);
    LOCAL_BUF(zoned, DUMP_SCRIPT_MAX);
    column_definitions_list(r, x->restored, nullptr, &columns);
    time_zone_put_names(r, x->restored, nullptr, true, &zoned);
    for (struct recovered_table *t = x->tables; t < x->tables + x->n && run_ok(r); t++) {
        for (size_t i = 0; i < columns.nrows; i++) {
            LOCAL_BUF(values, RUN_TEXT_MAX);
            if (!strcmp(run_cell_in(r, &columns, i, "TABLE_SCHEMA"), t->db) &&
                !strcmp(run_cell_in(r, &columns, i, "TABLE_NAME"), t->name) &&
                column_definitions_read(r, x->restored, &columns, i, &values) &&
                column_definitions_is_lost(r, x->restored, &columns, i, &values)) {
                LOCAL_STR(why) = mem_printf("the server prints %s as %s",
                                            run_cell_in(r, &columns, i, "what"),
                                            run_cell_in(r, &columns, i, "printed"));
                tables_accept_inexact(x, t, why);
            }
        }
        for (size_t at = 0; at < zoned.len; at += strlen((char *)zoned.data + at) + 1) {
            const char *what = (char *)zoned.data + at, *found = strstr(what, t->label);
            if (found && found[-1] == ' ' && strchr(".", found[strlen(t->label)])) {
                report_warn("%s depends on the time zone, and is recomputed in UTC", what);
            }
        }
    }
    return run_ok(r);
}

/* ---- the copy ---- */

static bool tables_on_wait(void *arg)
{
    return run_check_interrupt(((struct table_restore *)arg)->r);
}

static void tables_on_statement(void *arg, struct buf *sql)
{
    struct table_restore *x = arg;
    x->bytes += sql->len;
    progress_show(0, 0, "copying table %zu of %zu, %" PRIu64 " MiB so far",
                  (size_t)(x->current - x->tables) + 1, x->n, x->bytes >> 20);
    (x->db ? table_load_insert : tables_write)(x, sql);
}

static bool tables_on_inexact(void *arg)
{
    struct table_restore *x = arg;
    return tables_accept_inexact(
        x, x->current,
        "a date, DECIMAL or binary value in a JSON document would become a string or a floating-point number");
}

static void tables_copy_rows(struct table_restore *x, struct recovered_table *t)
{
    struct inserts_sink sink = {x, tables_on_wait, tables_on_statement, tables_on_inexact};
    LOCAL_EXACT_TABLE(columns);
    x->current = t;
    lossless_describe(x->r, x->restored, t->db, t->name, &columns);
    if (t->is_versioned && !columns.has_history) {
        tables_accept_inexact(
            x, t,
            "its history is versioned by transaction ids, so only the current rows can be loaded");
    }
    t->rows = inserts_read(x->r, x->restored, &columns, t->quoted, t->destination, &sink);
    if (x->db && !table_load_is_equal(x, t, &columns)) {
        tables_accept_inexact(x, t,
                              "the checksum of the loaded rows differs from that of the original");
    }
}

static bool tables_copy(struct run *r, struct server *restored, void *arg)
{
    struct table_restore *x = arg;
    x->restored = restored;
    server_ask(
        r, restored,
        "SET character_set_results = binary, sql_quote_show_create = ON, net_write_timeout = %d",
        SERVER_IDLE_S);
    if (!tables_choose(x) || !tables_check_columns(x) ||
        !(x->db ? table_load_begin(x) : tables_begin_file(x))) {
        return false;
    }
    /* All definitions come first, so that a rejected one stops the load before any row. */
    for (size_t i = 0; i < x->n && table_definition_read(x, &x->tables[i]); i++) {
        if (x->db) {
            table_load_create(x, &x->tables[i]);
        } else {
            tables_write(x, &x->tables[i].create);
        }
    }
    for (size_t i = 0; i < x->n && run_ok(r); i++) {
        tables_copy_rows(x, &x->tables[i]);
    }
    progress_clear();
    return x->db ? table_load_end(x) : tables_end_file(x);
}

/* ---- the command ---- */

/* The client runs a backslash outside a string as a command, and can be misled about where a string
 * ends. */
static bool tables_is_safe_for_client(const char *sql)
{
    while ((sql = strchr(sql, '\\'))) {
        if (!*++sql || !strchr("nt0%_", *sql)) {
            return false;
        }
    }
    return true;
}

static void tables_say_encoded(const struct run *r, const char *sql)
{
    LOCAL_BUF(hex, DUMP_SCRIPT_MAX);
    for (; *sql; sql++) {
        buf_printf(&hex, "%02X", (uint8_t)*sql);
    }
    run_say(
        r,
        "    -- A client could misread this definition. Review the result, and run it manually:");
    run_say(r, "    SELECT CONVERT(X'%s' USING utf8mb4) AS not_created;", buf_cstr(&hex));
}

/* Prints a statement for the command-line client. Its further lines are not indented, because they
 * may be inside a string. */
static void tables_say_statement(const struct run *r, const struct recovered_table *t,
                                 const char *sql)
{
    bool is_trigger = !strncmp(sql, "CREATE", strlen("CREATE"));
    if (!tables_is_safe_for_client(sql) || (is_trigger && t->has_odd_trigger)) {
        tables_say_encoded(r, sql);
        return;
    }
    LOCAL_BUF(delimiter, RUN_TEXT_MAX);
    bool is_compound = strchr(sql, ';');
    do {
        buf_str(&delimiter, is_compound ? "$$" : ";");
    } while (strstr(sql, buf_cstr(&delimiter)) && !delimiter.err);
    if (is_compound) {
        run_say(r, "    DELIMITER %s", buf_cstr(&delimiter));
    }
    const char *indent = "    ";
    for (size_t n; *sql; sql += n + (sql[n] != 0), indent = "") {
        n = strcspn(sql, "\n");
        LOCAL_STR(line) = mem_printf("%.*s", (int)n - (n && sql[n - 1] == '\r'), sql);
        for (char *tab = line; (tab = strchr(tab, '\t'));) {
            *tab = ' ';
        }
        run_say(r, "%s%s%s", indent, line, sql[n] || is_compound ? "" : ";");
    }
    if (is_compound) {
        run_say(r, "    %s", buf_cstr(&delimiter));
        run_say(r, "    DELIMITER ;");
    }
}

static void tables_report_one(struct table_restore *x, const struct recovered_table *t)
{
    struct run *r = x->r;
    LOCAL_STR(as) = x->db ? mem_printf("%s.%s", x->db, t->new_name) : mem_str(t->new_name);
    run_say(r, "%s -> %s: %" PRIu64 " row%s", t->label, as, t->rows, t->rows == 1 ? "" : "s");
    json_open(&r->json, nullptr, '{');
    json_str(&r->json, "table", t->label);
    json_str(&r->json, "as", as);
    json_u64(&r->json, "rows", t->rows);
    json_bool(&r->json, "exact", !t->is_inexact);
    json_open(&r->json, "omitted", '[');
    if (t->omitted.len) {
        run_say(r, "  Not created. Run these statements only if the copy replaces the original:");
    }
    for (size_t at = 0; at < t->omitted.len; at += strlen((char *)t->omitted.data + at) + 1) {
        json_str(&r->json, nullptr, (char *)t->omitted.data + at);
        tables_say_statement(r, t, (char *)t->omitted.data + at);
    }
    json_close(&r->json, ']');
    json_close(&r->json, '}');
}

static void tables_report(struct table_restore *x)
{
    struct run *r = x->r;
    const char *where = x->db ? x->options->as : x->options->output;
    json_open(&r->json, "tables", '[');
    for (size_t i = 0; i < x->n; i++) {
        tables_report_one(x, &x->tables[i]);
    }
    json_close(&r->json, ']');
    if (r->options.dry_run) {
        run_say(r, "The tables that match %s at the recovery target would be restored to %s.",
                x->options->tables, where);
    } else {
        run_done(r, "Restored %zu table%s to %s%s%s.", x->n, x->n == 1 ? "" : "s", where,
                 x->db ? " on " : "", x->source.name);
    }
}

void restore_tables(struct run *r, const struct restore_options *o)
{
    struct table_restore x = {.r = r, .options = o, .file.fd = -1};
    struct errmsg em;
    if (!o->tables || !o->as == !o->output || o->address || o->into) {
        run_fail_usage(
            r, "restore: give --table with either --as or --output, and without HOST or --into");
    } else if (pattern_check_qualified(o->tables, &em)) {
        run_fail_usage(r, "--table: %s", em.text);
    } else if ((o->as ? table_load_check(&x) : tables_open_file(&x)) &&
               restore_scratch(r, o, tables_copy, &x)) {
        tables_report(&x);
    }
    for (size_t i = 0; i < x.n; i++) {
        struct recovered_table *t = &x.tables[i];
        mem_free(t->db);
        mem_free(t->name);
        mem_free(t->label);
        mem_free(t->quoted);
        mem_free(t->new_name);
        mem_free(t->destination);
        buf_free(&t->create);
        buf_free(&t->omitted);
    }
    mem_free(x.tables);
    mem_free(x.db);
    mem_free(x.quoted_db);
    server_close(&x.source);
    new_file_close(&x.file);
}
