/* copy_definitions.c: copies the accounts and the definitions for a dump (copy_dump.c).
 *
 * Users write the definitions, and an administrator's connection loads them. Their text is
 * therefore never split into statements: each result of SHOW CREATE is sent as one statement, on a
 * connection that accepts neither multiple statements nor LOAD DATA LOCAL. A routine, view, trigger
 * or event is created with its original definer, sql_mode and character set.
 *
 * Happy path: all objects are read into a *script* in memory, and are loaded after the donor has
 * been unlocked. A script has two length-encoded strings for each object: a description, and its
 * statements, each of which is length-encoded too.
 *
 * Failure modes: an object is dropped while the script is being made, a view refers to a table that
 * no longer exists, or the recipient refuses an object. The dump then fails. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"

#include <ctype.h>
#include <string.h>

constexpr int HA_ERR_NOT_A_TABLE = 130;
constexpr int ER_NO_SUCH_TABLE = 1146;
constexpr int ER_VIEW_INVALID = 1356;

#define IS_MYSQL " = CAST('mysql' AS BINARY)"
#define IS_COPIED(schema) \
    schema " NOT LIKE '#mysql50#%' AND (" schema IS_USER_SCHEMA " OR " schema IS_MYSQL ")"
#define FROM_TABLES \
    "TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE " IS_COPIED("TABLE_SCHEMA")
#define SELECT_TABLES \
    "SELECT 'TABLE', " FROM_TABLES " AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')"

/* These tables of the schema mysql describe one server, or are copied as CREATE statements. */
#define LEFT_OUT \
    "'plugin', 'component', 'proc', 'event', 'gtid_slave_pos', 'gtid_executed', " \
    "'slave_master_info', 'slave_relay_log_info', 'slave_worker_info', " \
    "'replication_asynchronous_connection_failover', " \
    "'replication_asynchronous_connection_failover_managed', 'innodb_table_stats', " \
    "'innodb_index_stats', 'general_log', 'slow_log', 'transaction_registry'"

/* Each of the two scripts is loaded in this order. */
static const struct object_class {
    const char *list; /* selects the keyword, the database and the name of each object */
    size_t column;    /* of the statement in the result of SHOW CREATE */
    bool has_rows;    /* its rows are part of the script, because no snapshot covers them */
    bool follows_rows;
    bool is_library;
} CLASSES[] = {
    {SELECT_TABLES " AND TABLE_SCHEMA" IS_MYSQL " AND TABLE_NAME NOT IN (" LEFT_OUT ")",
     .column = 1, .has_rows = true},
    {"SELECT 'SEQUENCE', " FROM_TABLES " AND TABLE_TYPE = 'SEQUENCE'", .column = 1,
     .has_rows = true},
    {SELECT_TABLES " AND TABLE_SCHEMA" IS_USER_SCHEMA " ORDER BY 2, 3", .column = 1},
    {"SELECT 'LIBRARY', LIBRARY_SCHEMA, LIBRARY_NAME FROM information_schema.LIBRARIES WHERE " IS_COPIED(
         "LIBRARY_SCHEMA"),
     .column = 2, .is_library = true},
    /* A PACKAGE has to precede its PACKAGE BODY. */
    {"SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME FROM information_schema.ROUTINES WHERE " IS_COPIED(
         "ROUTINE_SCHEMA") " ORDER BY 1",
     .column = 2},
    {"SELECT 'VIEW', " FROM_TABLES " AND TABLE_TYPE = 'VIEW' ORDER BY 2, 3", .column = 1,
     .follows_rows = true},
    {"SELECT 'EVENT', EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS WHERE " IS_COPIED(
         "EVENT_SCHEMA"),
     .column = 3},
    {"SELECT 'TRIGGER', TRIGGER_SCHEMA, TRIGGER_NAME FROM information_schema.TRIGGERS WHERE " IS_COPIED(
         "TRIGGER_SCHEMA") " ORDER BY ACTION_ORDER",
     .column = 2, .follows_rows = true},
};

struct reading {
    struct copy *c;
    struct dumping *g;
    struct server *catalog; /* a connection to the donor outside the snapshot */
};

/* ---- reading ---- */

PRINTF_LIKE(2) static void definitions_put(struct buf *statements, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    buf_lenenc_bytes(statements, sql.data, sql.len);
}

static void definitions_add(struct run *r, struct buf *script, const char *what,
                            const struct buf *statements)
{
    buf_lenenc_str(script, what);
    buf_lenenc_bytes(script, statements->data, statements->len);
    if (statements->err || script->err) {
        run_fail(r, ERROR_limit_exceeded, "the accounts and definitions are too large for a dump");
    }
}

/* Returns the length of `text` up to the end of the quoted name that follows `keyword`, or 0. */
static size_t definitions_head_length(const char *text, const char *keyword)
{
    bool is_last = false;
    char quote = 0;
    for (const char *at = text; *at; at++) {
        if (!quote) {
            is_last = is_last || !strncmp(at, keyword, strlen(keyword));
            quote = *at == '`' || *at == '"' ? *at : 0;
        } else if (*at == quote && is_last && at[1] != quote) {
            return (size_t)(at + 1 - text);
        } else if (*at == quote) {
            quote = 0;
        }
    }
    return 0;
}

/* A server prints a definition in the character set of the client that created it. The exception is
 * the part up to the name of an event, which is in UTF-8. Since MySQL 8.0 that also applies to
 * routines, and to triggers up to the name of their table. Returns the length of that part. */
static size_t definitions_utf8_length(const struct server *donor, const char *keyword,
                                      const char *text)
{
    if (!strcmp(keyword, "EVENT") ||
        (donor->dialect.prints_routine_names_in_utf8 && strcmp(keyword, "VIEW") != 0)) {
        return definitions_head_length(text, strcmp(keyword, "TRIGGER") ? keyword : " ON ");
    }
    return 0;
}

/* Appends the statement from a result of SHOW CREATE, preceded by the settings that it needs. */
static void definitions_put_create(struct reading *in, const char *keyword,
                                   const struct result *shown, size_t column,
                                   struct buf *statements)
{
    static const char *const variables[] = {"sql_mode", "time_zone", "character_set_client",
                                            "collation_connection"};
    struct run *r = in->c->r;
    LOCAL_BUF(sql, DUMP_SCRIPT_MAX);
    size_t n = 0, converted = 0;
    const char *text = result_value(shown, 0, column, &n),
               *charset = result_get(shown, 0, "character_set_client");
    if (!text) {
        run_fail(r, ERROR_missing_privilege, "%s does not show a definition to this account",
                 in->catalog->name);
        return;
    }
    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++) {
        const char *value = result_get(shown, 0, variables[i]);
        if (value) {
            buf_printf(&sql, "%s%s", sql.len ? ", " : "SET ", variables[i]);
            sql_literal(&sql, " = ", value);
        }
    }
    bool has_settings = sql.len;
    if (has_settings) {
        buf_lenenc_bytes(statements, sql.data, sql.len);
        buf_reset(&sql);
    }
    if (charset) {
        converted = definitions_utf8_length(in->catalog, keyword, text);
        LOCAL_STR(head) = mem_printf("%.*s", (int)converted, text);
        server_convert_sql(r, in->catalog, head, charset, &sql);
    }
    buf_bytes(&sql, text + converted, n - converted);
    buf_lenenc_bytes(statements, sql.data, sql.len);
    if (has_settings) {
        buf_lenenc_str(statements, DUMP_SETTINGS);
    }
}

bool copy_check_table_definition(struct run *r, const char *table, const char *text, size_t n)
{
    static const char option[] = " SECONDARY_ENGINE=";
    const char *found = memmem(text, n, option, strlen(option));
    for (const char *at = found ? found + strlen(option) : text + n; at < text + n; at++) {
        if (!isalnum((uint8_t)*at) && *at != '_') {
            return run_fail(r, ERROR_table_unsupported,
                            "%s has a SECONDARY_ENGINE, whose name MySQL prints without quotes, "
                            "so its definition is not safe to run. To remove the option: "
                            "ALTER TABLE ... SECONDARY_ENGINE = NULL",
                            table);
        }
    }
    return run_ok(r);
}

static void definitions_read_object(struct reading *in, const struct object_class *class,
                                    const struct result *list, size_t row, struct buf *script)
{
    struct run *r = in->c->r;
    const char *keyword = result_value(list, row, 0, nullptr),
               *database = result_value(list, row, 1, nullptr),
               *name = result_value(list, row, 2, nullptr);
    LOCAL_BUF(use, RUN_TEXT_MAX);
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    LOCAL_BUF(statements, DUMP_SCRIPT_MAX);
    LOCAL_RESULT(shown);
    sql_name(&use, "USE ", database);
    sql_name(&quoted, "", name);
    LOCAL_STR(what) = mem_printf("%s %s.%s", keyword, database, name);
    LOCAL_STR(show) = mem_printf("SHOW CREATE %s %s", keyword, buf_cstr(&quoted));
    dump_query(in->g, in->catalog, buf_cstr(&use), &shown);
    dump_query(in->g, in->catalog, show, &shown);
    size_t n = 0;
    const char *text = result_value(&shown, 0, class->column, &n);
    if (text && !strcmp(keyword, "TABLE")) {
        copy_check_table_definition(r, what + strlen("TABLE "), text, n);
    }
    if (!strcmp(keyword, "VIEW")) { /* an invalid view should fail now, and not after all rows */
        server_ask(r, in->catalog, "SHOW COLUMNS FROM %s", buf_cstr(&quoted));
    }

    buf_lenenc_str(&statements, buf_cstr(&use));
    if (!strcmp(database, "mysql")) { /* all other databases are new */
        definitions_put(&statements, "DROP %s IF EXISTS %s", keyword, buf_cstr(&quoted));
    }
    /* A stored program keeps the collation that its database had when it was created. */
    const char *then = rows_cell_or(&shown, 0, "Database Collation", "");
    LOCAL_STR(now) = mem_str(then[0] ? server_value(r, in->catalog, "SELECT @@collation_database")
                                     : "");
    if (strcmp(then, now) != 0) {
        definitions_put(&statements, "ALTER DATABASE COLLATE %s", then);
    }
    definitions_put_create(in, keyword, &shown, class->column, &statements);
    if (strcmp(then, now) != 0) {
        definitions_put(&statements, "ALTER DATABASE COLLATE %s", now);
    }
    if (class->has_rows) {
        dump_table(in->c, in->g, in->catalog, database, name, &statements);
    }
    definitions_add(r, script, what, &statements);
    run_explain(r, "The dump was reading %s.", what);
}

static void definitions_read_databases(struct reading *in, struct buf *script)
{
    struct run *r = in->c->r;
    LOCAL_BUF(statements, DUMP_SCRIPT_MAX);
    LOCAL_RESULT(list);
    LOCAL_RESULT(shown);
    copy_list_databases(r, in->catalog, &list);
    for (size_t i = 0; i < list.nrows; i++) {
        LOCAL_BUF(show, RUN_TEXT_MAX);
        sql_name(&show, "SHOW CREATE DATABASE ", run_cell_in(r, &list, i, "Name"));
        dump_query(in->g, in->catalog, buf_cstr(&show), &shown);
        definitions_put_create(in, "DATABASE", &shown, 1, &statements);
    }
    definitions_add(r, script, "the databases", &statements);
}

bool dump_read_definitions(struct copy *c, struct dumping *g, struct buf *before, struct buf *after)
{
    LOCAL_SERVER(catalog);
    struct reading in = {c, g, &catalog};
    dump_open_reader(c, &catalog);
    definitions_read_databases(&in, before);
    for (size_t i = 0; i < sizeof CLASSES / sizeof *CLASSES; i++) {
        const struct object_class *class = &CLASSES[i];
        LOCAL_RESULT(list);
        if (!class->is_library || catalog.dialect.has_libraries) {
            dump_query(g, &catalog, class->list, &list);
        }
        for (size_t row = 0; row < list.nrows && run_ok(c->r); row++) {
            definitions_read_object(&in, class, &list, row, class->follows_rows ? after : before);
        }
    }
    return run_ok(c->r);
}

/* ---- loading ---- */

static struct span definitions_next(struct cur *c)
{
    struct span next;
    next.data = cur_lenenc_bytes(c, &next.len);
    return next;
}

static bool definitions_load_object(struct dumping *g, struct span statements)
{
    for (struct cur c = cur_of(statements.data, statements.len); cur_left(&c);) {
        dump_send(g, definitions_next(&c));
    }
    return dump_await_load(g);
}

/* A view may use another view that comes later in the script. And if a power cut has emptied the
 * files of a system table, MariaDB drops that table but returns an error. */
static bool definitions_may_succeed_later(unsigned error)
{
    return error == ER_NO_SUCH_TABLE || error == ER_VIEW_INVALID || error == HA_ERR_NOT_A_TABLE;
}

/* Such an object is postponed to the next pass, as long as each pass creates something. */
bool dump_load_script(struct run *r, struct dumping *g, struct buf *script)
{
    for (bool may_postpone = true; dump_await_load(g) && script->len;) {
        LOCAL_BUF(postponed, DUMP_SCRIPT_MAX);
        for (struct cur c = cur_of(script->data, script->len); cur_left(&c) && run_ok(r);) {
            const uint8_t *start = c.p;
            struct span what = definitions_next(&c);
            struct attempt attempt = run_attempt(r);
            if (!definitions_load_object(g, definitions_next(&c)) && may_postpone &&
                definitions_may_succeed_later(r->failure.number)) {
                run_recover(r, attempt, nullptr);
                dump_send(g, (struct span){(const uint8_t *)DUMP_SETTINGS, strlen(DUMP_SETTINGS)});
                buf_bytes(&postponed, start, (size_t)(c.p - start));
            }
            run_explain(r, "The dump was creating %.*s.", (int)what.len, (const char *)what.data);
        }
        if (postponed.err) {
            run_fail(r, ERROR_copy_failed, "cannot load the views: %s", err_text(postponed.err));
        }
        may_postpone = postponed.len < script->len;
        buf_move(script, &postponed);
    }
    return run_ok(r);
}
