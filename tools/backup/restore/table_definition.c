/* table_definition.c: derives the CREATE TABLE of a recovered table from that of the original.
 *
 * The copy must not act on live data, so foreign keys, triggers and defaults that advance a
 * sequence are left out. Their statements are collected for the operator, with the table's original
 * name.
 *
 * SHOW CREATE TABLE prints one column, index or constraint per line. Names and strings may imitate
 * that, so every search skips quoted text. */
#include "tools/backup/restore/tables_impl.h"

/* Returns the position after the character at `at`, or after the name or string that it opens. */
static const char *definition_skip(const char *at)
{
    char quote = *at++;
    if (quote != '`' && quote != '\'') {
        return at;
    }
    for (; *at && (*at != quote || at[1] == quote); at++) {
        at += *at == quote || (quote == '\'' && *at == '\\' && at[1]);
    }
    return at + (*at != 0);
}

/* Returns the first unquoted occurrence of `text`, or the end of the string. */
static const char *definition_find(const char *at, const char *text)
{
    while (*at && strncmp(at, text, strlen(text)) != 0) {
        at = definition_skip(at);
    }
    return at;
}

/* Command-line clients and servers disagree on where such a name ends. */
static bool definition_is_safe_in_script(const char *sql)
{
    while (*sql) {
        bool is_name = *sql == '`';
        for (const char *end = definition_skip(sql); sql < end; sql++) {
            if (is_name && (*sql == '\\' || (uint8_t)*sql < ' ')) {
                return false;
            }
        }
    }
    return true;
}

/* In MySQL the names of CHECK constraints are unique within a database. Without a name, the server
 * generates one from the table's name, and changes it when the table is renamed. */
static bool definition_keeps_check_name(struct table_restore *x, const struct recovered_table *t,
                                        const char *quoted)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (!x->db || !x->source.dialect.has_schema_wide_check_names) {
        return true;
    }
    sql_name(&sql, "", t->name);
    if (!strncmp(quoted, buf_cstr(&sql), sql.len - 1) &&
        !strncmp(quoted + sql.len - 1, "_chk_", 5)) {
        return false;
    }
    buf_reset(&sql);
    sql_literal(
        &sql,
        "SELECT 1 FROM information_schema.CHECK_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = ", x->db);
    sql_literal(&sql, " AND CONCAT('`', REPLACE(CONSTRAINT_NAME, '`', '``'), '`') = ", quoted);
    return !server_value(x->r, &x->source, "%s", buf_cstr(&sql))[0];
}

static void definition_take_line(struct table_restore *x, struct recovered_table *t,
                                 const char *separator, const char *line)
{
    static const char constraint[] = "CONSTRAINT `";
    const char *sequence = definition_find(line, " DEFAULT nextval(");
    const char *sequence_end = definition_find(sequence, ")");
    if (*sequence_end) {
        buf_printf(&t->omitted, "ALTER TABLE %s ALTER %.*s SET%.*s)%c", t->quoted,
                   (int)(definition_skip(line) - line), line, (int)(sequence_end - sequence),
                   sequence, 0);
        buf_printf(&t->create, "%s%.*s%s", separator, (int)(sequence - line), line,
                   sequence_end + 1);
        return;
    }
    if (!strncmp(line, constraint, strlen(constraint))) {
        const char *name = strchr(line, '`'), *rest = definition_skip(name);
        LOCAL_STR(quoted) = mem_printf("%.*s", (int)(rest - name), name);
        if (definition_find(rest, " FOREIGN KEY ") == rest) {
            buf_printf(&t->omitted, "ALTER TABLE %s ADD %s%c", t->quoted, line, 0);
            return;
        }
        line = definition_keeps_check_name(x, t, quoted) ? line : rest;
    }
    buf_printf(&t->create, "%s%s", separator, line);
}

/* Returns true if the trigger in r->rows is safe to print for the command-line client. A part of
 * its text could run as a separate statement if the client misreads where a string ends. That can
 * happen with control characters, names in brackets (sql_mode MSSQL), executable comments and
 * hints, or if the conversion from a character set such as gbk has removed a quote. */
static bool definition_trigger_is_plain(struct run *r)
{
    const char *sql = run_cell(r, 0, "SQL Original Statement"),
               *charset = run_cell(r, 0, "character_set_client");
    for (const char *at = sql; *at; at++) {
        if ((uint8_t)*at < ' ' && !strchr("\t\r\n", *at)) {
            return false;
        }
    }
    return (!strncmp(charset, "utf8", 4) || !strcmp(charset, "latin1") ||
            !strcmp(charset, "ascii")) &&
           !strstr(run_cell(r, 0, "sql_mode"), "MSSQL") && !strstr(sql, "/*!") &&
           !strstr(sql, "/*M!") && !strstr(sql, "/*+");
}

static void definition_read_triggers(struct table_restore *x, struct recovered_table *t)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(triggers);
    sql_literal(
        &sql,
        "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ", t->db);
    sql_literal(&sql, " AND EVENT_OBJECT_TABLE = ", t->name);
    buf_str(&sql, " ORDER BY ACTION_ORDER");
    server_query(x->r, x->restored, buf_cstr(&sql), &triggers);
    server_ask(x->r, x->restored, "SET character_set_results = utf8mb4");
    for (size_t i = 0; i < triggers.nrows; i++) {
        buf_reset(&sql);
        sql_name(&sql, "SHOW CREATE TRIGGER ", t->db);
        sql_name(&sql, ".", run_cell_in(x->r, &triggers, i, "TRIGGER_NAME"));
        server_ask(x->r, x->restored, "%s", buf_cstr(&sql));
        sql_literal(&t->omitted, "SET NAMES utf8mb4, sql_mode = ", run_cell(x->r, 0, "sql_mode"));
        buf_u8(&t->omitted, 0);
        t->has_odd_trigger |= !definition_trigger_is_plain(x->r);
        buf_str_nul(&t->omitted, run_cell(x->r, 0, "SQL Original Statement"));
    }
    server_ask(x->r, x->restored, "SET character_set_results = binary");
}

bool table_definition_read(struct table_restore *x, struct recovered_table *t)
{
    struct run *r = x->r;
    server_ask(r, x->restored, "SHOW CREATE TABLE %s", t->quoted);
    LOCAL_STR(shown) = mem_str(run_cell(r, 0, "Create Table"));
    copy_check_table_definition(r, t->label, shown, strlen(shown));
    const char *at = definition_find(shown, "\n"), *separator = " (\n  ";
    buf_printf(&t->create, "CREATE TABLE %s", t->destination);
    while (!strncmp(at, "\n  ", 3)) {
        const char *begin = at + 3;
        at = definition_find(begin, "\n");
        LOCAL_STR(line) = mem_printf("%.*s", (int)(at - begin) - (at[-1] == ','), begin);
        definition_take_line(x, t, separator, line);
        separator = ",\n  ";
    }
    buf_str(&t->create, at); /* table options and partitions */
    t->is_versioned = *definition_find(at, " WITH SYSTEM VERSIONING");
    definition_read_triggers(x, t);
    if (strncmp(at, "\n)", 2) != 0 || t->create.err || t->omitted.err) {
        run_fail(r, ERROR_table_unsupported, "cannot parse the definition of %s", t->label);
    }
    if (!x->db && !definition_is_safe_in_script(buf_cstr(&t->create))) {
        run_fail(
            r, ERROR_table_unsupported,
            "a name in the definition of %s contains a backslash or a control character, which a client could misread in a script. Use --as",
            t->label);
    }
    return run_ok(r);
}
