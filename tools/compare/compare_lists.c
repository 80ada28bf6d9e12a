/* compare_lists.c: compares the catalog, and the prepared XA transactions, of a replica and the
 * source. Each is a list of lines, such as "the column shop.orders.total".
 *
 * Happy path: read the list on the source, let the replica catch up, and read it there. The lists
 * are equal. Nothing is locked.
 *
 * Failure mode: a client changes the list between the two reads. So a line counts as a difference
 * only if the same server has it, and the other one lacks it, in each of ROUNDS rounds. */
#include "tools/compare/compare_impl.h"

#include "protocol/base/mem.h"
#include "tools/compare/column_definitions.h"
#include "tools/compare/time_zone_columns.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ROUNDS = 12, ROUND_PAUSE_US = 100000 };

#define IS_REMOTE_GRANTEE \
    "SUBSTRING_INDEX(GRANTEE, '@', -1) NOT IN ('''localhost''', '''127.0.0.1''', '''::1''') AND GRANTEE NOT LIKE '''PUBLIC''%' AND GRANTEE NOT LIKE '''root''@%' AND GRANTEE NOT LIKE '''''@%' AND GRANTEE <> '''" CLONE_USER \
    "''@''%'''"

static const struct catalog_list CATALOG[] = {
    {"the schema", "SCHEMA_NAME", "''", "DEFAULT_COLLATION_NAME",
     "information_schema.SCHEMATA WHERE SCHEMA_NAME NOT LIKE '#mysql50#%' AND SCHEMA_NAME" IS_USER_SCHEMA},
    {"the table", "TABLE_SCHEMA, TABLE_NAME", "TABLE_TYPE, ENGINE", "TABLE_COLLATION",
     "information_schema.TABLES WHERE TABLE_TYPE <> 'TEMPORARY' AND " IS_USER_TABLE},
    {"the column", "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME",
     "ORDINAL_POSITION, DATA_TYPE, IS_NULLABLE, CHARACTER_MAXIMUM_LENGTH, NUMERIC_SCALE, COLUMN_TYPE LIKE '%unsigned%'",
     "COLUMN_TYPE, COLUMN_DEFAULT, COLLATION_NAME, EXTRA, GENERATION_EXPRESSION",
     "information_schema.COLUMNS WHERE " IS_COLUMN_OF_USER_TABLE},
    {"the index", "TABLE_SCHEMA, TABLE_NAME, INDEX_NAME", "SEQ_IN_INDEX, COLUMN_NAME, NON_UNIQUE",
     "SUB_PART", "information_schema.STATISTICS WHERE TABLE_SCHEMA" IS_USER_SCHEMA},
    {"the foreign key of", "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME",
     "REFERENCED_TABLE_SCHEMA, REFERENCED_TABLE_NAME, REFERENCED_COLUMN_NAME", "''",
     "information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_TABLE_NAME IS NOT NULL AND TABLE_SCHEMA" IS_USER_SCHEMA},
    /* RESTRICT and NO ACTION mean the same, and a dump may turn one into the other. */
    {"a foreign key of", "CONSTRAINT_SCHEMA, TABLE_NAME",
     "REFERENCED_TABLE_NAME, REPLACE(UPDATE_RULE, 'NO ACTION', 'RESTRICT'), REPLACE(DELETE_RULE, 'NO ACTION', 'RESTRICT')",
     "CONSTRAINT_NAME",
     "information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA" IS_USER_SCHEMA},
    {"the partition", "TABLE_SCHEMA, TABLE_NAME, PARTITION_NAME, SUBPARTITION_NAME",
     "PARTITION_METHOD", "PARTITION_EXPRESSION, PARTITION_DESCRIPTION",
     "information_schema.PARTITIONS WHERE PARTITION_NAME IS NOT NULL AND TABLE_SCHEMA" IS_USER_SCHEMA},
    {"the view", "TABLE_SCHEMA, TABLE_NAME", "SECURITY_TYPE, CHECK_OPTION",
     "VIEW_DEFINITION, DEFINER", "information_schema.VIEWS WHERE TABLE_SCHEMA" IS_USER_SCHEMA},
    {"the routine", "ROUTINE_SCHEMA, ROUTINE_NAME", "ROUTINE_TYPE, SECURITY_TYPE",
     "ROUTINE_DEFINITION, DEFINER",
     "information_schema.ROUTINES WHERE ROUTINE_SCHEMA" IS_USER_SCHEMA},
    {"a parameter of", "SPECIFIC_SCHEMA, SPECIFIC_NAME",
     "ORDINAL_POSITION, PARAMETER_MODE, DATA_TYPE", "PARAMETER_NAME, DTD_IDENTIFIER",
     "information_schema.PARAMETERS WHERE SPECIFIC_SCHEMA" IS_USER_SCHEMA},
    {"the trigger", "TRIGGER_SCHEMA, TRIGGER_NAME",
     "EVENT_OBJECT_TABLE, EVENT_MANIPULATION, ACTION_TIMING",
     "ACTION_STATEMENT, ACTION_ORDER, DEFINER",
     "information_schema.TRIGGERS WHERE TRIGGER_SCHEMA" IS_USER_SCHEMA},
    /* compare_read_schedules has the times, and the events that run only once. */
    {"the event", "EVENT_SCHEMA, EVENT_NAME", "INTERVAL_VALUE, INTERVAL_FIELD", "EVENT_DEFINITION",
     "information_schema.EVENTS WHERE EVENT_TYPE = 'RECURRING'"},
    /* Each server has its own accounts for its own machine. MariaDB's installer may also grant to
     * PUBLIC, and make root and an anonymous account for the machine's own name and addresses. */
    {"the account", "User, Host", "Grant_priv, ssl_type",
     "plugin, authentication_string, password_expired, ssl_cipher, x509_issuer, x509_subject, max_questions, max_updates, max_connections, max_user_connections",
     "mysql.user WHERE " IS_REMOTE_ACCOUNT("User", "Host")},
    /* A new version has more global privileges, and gives them to its administrators. */
    {"a global privilege of", "GRANTEE", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.USER_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.SCHEMA_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA, TABLE_NAME", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.TABLE_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME", "''",
     "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.COLUMN_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "User, Host, Db, LOWER(Routine_name)", "''", "Proc_priv",
     "mysql.procs_priv WHERE " IS_REMOTE_ACCOUNT("User", "Host")},
    {"a PROXY privilege of", "User, Host", "Proxied_user, Proxied_host, With_grant", "''",
     "mysql.proxies_priv WHERE " IS_REMOTE_ACCOUNT("User", "Host")},
};

/* ---- sorted lines ---- */

struct lines {
    char **all;
    size_t n;
};

static void lines_free(struct lines *l)
{
    for (size_t i = 0; i < l->n; i++) {
        mem_free(l->all[i]);
    }
    mem_free(l->all);
}

#define LOCAL_LINES(name) __attribute__((cleanup(lines_free))) struct lines name

static int lines_order(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Adds a line for a row of the answer: `what`, and then each column with a TAB after it, beginning
 * with the name. The first character is `order`, which only sorts the lines. */
static void lines_add_row(struct lines *l, char order, const char *what, const struct result *rows,
                          size_t row, size_t name_column)
{
    LOCAL_BUF(line, RUN_TEXT_MAX);
    buf_printf(&line, "%c%s ", order, what);
    for (size_t i = 0; i < rows->ncols; i++) {
        size_t size = 0;
        const char *value = result_value(rows, row, (name_column + i) % rows->ncols, &size);
        out_plain(&line, value ? value : "", value ? size : 0);
        buf_str(&line, "\t");
    }
    l->all[l->n++] = mem_str(buf_cstr(&line));
}

static void lines_add(struct lines *l, char order, const char *what, const struct result *rows,
                      size_t name_column)
{
    l->all = mem_grow(l->all, l->n + rows->nrows + 1, sizeof *l->all);
    for (size_t i = 0; i < rows->nrows; i++) {
        lines_add_row(l, order, what, rows, i, name_column);
    }
    qsort(l->all, l->n, sizeof *l->all, lines_order);
}

static bool lines_have(const struct lines *l, const char *line)
{
    return bsearch(&line, l->all, l->n, sizeof *l->all, lines_order) != NULL;
}

/* Keeps the lines that `with` has and `without` lacks. */
static void lines_keep(struct lines *l, const struct lines *with, const struct lines *without)
{
    size_t kept = 0;
    for (size_t i = 0; i < l->n; i++) {
        if (lines_have(with, l->all[i]) && !lines_have(without, l->all[i])) {
            l->all[kept++] = l->all[i];
        } else {
            mem_free(l->all[i]);
        }
    }
    l->n = kept;
}

static struct lines lines_only_in(const struct lines *with, const struct lines *without)
{
    struct lines l = {.all = mem_array(with->n + 1, sizeof *l.all)};
    for (size_t i = 0; i < with->n; i++) {
        if (!lines_have(without, with->all[i])) {
            l.all[l.n++] = mem_str(with->all[i]);
        }
    }
    return l;
}

/* ---- the comparison ---- */

static struct lines compare_read_xa(struct comparison *c, struct server *s)
{
    enum { DATA_COLUMN = 3 };
    struct lines l = {0};
    server_ask(c->r, s, "XA RECOVER");
    lines_add(&l, 'a', "the prepared XA transaction", &c->r->rows, DATA_COLUMN);
    return l;
}

static bool compare_has_one_version(const struct comparison *c)
{
    return dialect_is_same_series(&c->replica->dialect, &c->source.dialect);
}

static void compare_read_list(struct comparison *c, struct server *s,
                              const struct catalog_list *list, char order, struct lines *l)
{
    server_ask(
        c->r, s,
        "SELECT CONCAT_WS('.', %s), CRC32(CONCAT_WS(',', CAST('' AS BINARY), %s, %s)) FROM %s",
        list->name, list->facts, compare_has_one_version(c) ? list->version_facts : "''",
        list->from);
    lines_add(l, order, list->what, &c->r->rows, 0);
}

static struct lines compare_read_catalog(struct comparison *c, struct server *s)
{
    struct lines l = {0};
    char order = 'A';
    for (size_t i = 0; i < sizeof CATALOG / sizeof *CATALOG; i++) {
        compare_read_list(c, s, &CATALOG[i], order++, &l);
    }
    /* A list is compared only if both servers have it. */
    const struct dialect *source = &c->source.dialect, *replica = &c->replica->dialect;
    const struct dialect *older = dialect_is_older(source, replica) ? source : replica;
    const struct catalog_list *list;
    for (size_t i = 0; (list = dialect_catalog_list(older, i)); i++) {
        compare_read_list(c, s, list, order++, &l);
    }
    return l;
}

#define IN_UTC(column) "CONVERT_TZ(" column ", TIME_ZONE, '+00:00')"

/* An event that is over may be dropped only by the server that has run it. So only the others
 * count, by the clock of the source, which is read first. */
static struct lines compare_read_schedules(struct comparison *c, struct server *s)
{
    struct lines l = {0};
    if (s == &c->source) {
        snprintf(c->source_time, sizeof c->source_time, "%llu",
                 strtoull(server_value(c->r, s, "SELECT UTC_TIMESTAMP() + 0"), NULL, 10));
    }
    LOCAL_STR(from) = mem_printf("information_schema.EVENTS WHERE IFNULL(" IN_UTC(
                                     "IFNULL(EXECUTE_AT, ENDS)") " > CAST(%s AS DATETIME), 1)",
                                 c->source_time);
    struct catalog_list list = {
        "the event", "EVENT_SCHEMA, EVENT_NAME",
        "EVENT_TYPE, TO_SECONDS(" IN_UTC("IFNULL(EXECUTE_AT, STARTS)") "), TO_SECONDS(" IN_UTC(
            "ENDS") ")",
        "EVENT_DEFINITION", from};
    compare_read_list(c, s, &list, 'A', &l);
    return l;
}

static void compare_lines(struct comparison *c,
                          struct lines (*read_lines)(struct comparison *c, struct server *s))
{
    LOCAL_LINES(missing) = {0};
    LOCAL_LINES(extra) = {0};
    for (unsigned round = 0; round < ROUNDS && run_ok(c->r); round++) {
        LOCAL_LINES(wanted) = read_lines(c, &c->source);
        compare_await_source(c);
        LOCAL_LINES(found) = read_lines(c, c->replica);
        if (round == 0) {
            missing = lines_only_in(&wanted, &found);
            extra = lines_only_in(&found, &wanted);
        } else {
            lines_keep(&missing, &wanted, &found);
            lines_keep(&extra, &found, &wanted);
        }
        if (!missing.n && !extra.n) {
            return;
        }
        usleep(round ? ROUND_PAUSE_US : 0);
    }
    if (run_ok(c->r)) {
        const char *line = (missing.n ? missing.all[0] : extra.all[0]) + 1;
        compare_fail_different(c, "%.*s differs: %s %s", (int)strcspn(line, "\t"), line,
                               c->replica->name,
                               !missing.n ? "has it, and the source does not"
                               : extra.n  ? "does not have it as the source has"
                                          : "lacks it");
    }
}

void compare_prepared_xa(struct comparison *c)
{
    enum { NEEDS_PRIVILEGE = 1401 };
    struct attempt attempt = run_attempt(c->r);
    /* MySQL 8.0 shows them only with XA_RECOVER_ADMIN. From 8.0.30 on, it keeps them in step with
     * the binlog through a crash, so that a missing privilege is no reason to refuse the server. */
    compare_lines(c, compare_read_xa);
    if (!run_ok(c->r) && c->r->failure.number == NEEDS_PRIVILEGE) {
        if (!c->replica->dialect.needs_xa_comparison) {
            run_recover(c->r, attempt, NULL);
        }
        run_explain(c->r, "The account of --db-user needs XA_RECOVER_ADMIN.");
    }
}

static void compare_unprinted(struct comparison *c, const struct result *columns, size_t i)
{
    const char *what = rows_cell(columns, i, "what");
    for (unsigned round = 0; round < ROUNDS; round++) {
        LOCAL_BUF(wanted, RUN_TEXT_MAX);
        LOCAL_BUF(found, RUN_TEXT_MAX);
        if (!column_definitions_read(c->r, &c->source, columns, i, &wanted) ||
            (round && !compare_await_source(c)) ||
            !column_definitions_read(c->r, c->replica, columns, i, &found)) {
            compare_say_left_out(c, what, "known only as SHOW CREATE TABLE prints it");
            return;
        }
        if (wanted.len == found.len && !memcmp(wanted.data, found.data, found.len)) {
            return;
        }
    }
    compare_fail_different(
        c, "%s and the source differ in %s, although SHOW CREATE TABLE prints the same",
        c->replica->name, what);
}

void compare_catalog(struct comparison *c, bool thoroughly)
{
    LOCAL_RESULT(columns);
    compare_lines(c, compare_read_catalog);
    if (time_zone_systems_agree(c->r, &c->source, c->replica)) {
        compare_lines(c, compare_read_schedules);
    } else if (server_value(c->r, &c->source, "SELECT 1 FROM information_schema.EVENTS")[0]) {
        compare_say_left_out(c, "the times of events, and events that run only once",
                             "the machines have different time zones");
    }
    if (!compare_has_one_version(c)) {
        compare_say_left_out(
            c,
            "defaults, the bodies of views, routines and triggers, passwords and single privileges",
            "the servers have different versions");
    } else if (thoroughly) {
        column_definitions_list(c->r, &c->source, &columns);
    }
    for (size_t i = 0; i < columns.nrows && run_ok(c->r); i++) {
        compare_unprinted(c, &columns, i);
    }
    run_say(c->r, "  the definitions of tables, routines and accounts are equal%s",
            c->left_out.len ? " otherwise" : "");
}
