/* definitions.c: compares the catalog, the accounts and the prepared XA transactions. Each is a
 * list of lines with a name and its facts.
 *
 * Happy path: both servers return the same list. Nothing is locked. A list covers the accounts, one
 * schema, or one batch of tables (batch.c).
 *
 * Otherwise a client may have changed the list between the two reads, so it is read in rounds. A
 * line differs if only the same server has it in each round, and either two rounds pass without any
 * DDL, or ROUNDS pass without DDL that mentions the object. */
#include "tools/rows/verify/compare_impl.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/pattern.h"
#include "tools/rows/verify/column_definitions.h"
#include "tools/rows/verify/time_zone_columns.h"
#include "tools/common/mysqld/server_accounts.h"
#include "protocol/base/word_list.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

constexpr int ROUNDS = 12;
constexpr int QUIET_ROUNDS = 2;
constexpr int ROUND_PAUSE_MS = 17; /* times the number of the round */

#define IS_REMOTE_GRANTEE \
    "SUBSTRING_INDEX(GRANTEE, '@', -1) NOT IN ('''localhost''', '''127.0.0.1''', '''::1''') AND GRANTEE NOT LIKE '''PUBLIC''%' AND GRANTEE NOT LIKE '''root''@%' AND GRANTEE NOT LIKE '''''@%' AND GRANTEE <> '''" CLONE_USER \
    "''@''%'''"

/* The dialect's reserve_privilege, of an account that can read the binlog. */
#define IS_RESERVE_OF_READER \
    "(PRIVILEGE_TYPE IN ('CONNECTION ADMIN', IF(@@version LIKE '5.%', 'SUPER', 'CONNECTION_ADMIN')) AND GRANTEE IN (SELECT GRANTEE FROM information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE = 'REPLICATION SLAVE'))"

#define IS_SALTED "plugin IN ('caching_sha2_password', 'sha256_password', 'parsec')"

/* The same password gets another hash each time that it is set, so these prove no difference. */
static const struct catalog_list SALTED_PASSWORDS = {
    "the password of", "User, Host", "''", "authentication_string",
    "mysql.user WHERE " IS_SALTED " AND " IS_REMOTE_ACCOUNT("User", "Host")};

static const struct catalog_list SCHEMAS = {
    "the schema", "SCHEMA_NAME", "''", "DEFAULT_COLLATION_NAME",
    "information_schema.SCHEMATA WHERE SCHEMA_NAME NOT LIKE '#mysql50#%' AND SCHEMA_NAME" IS_USER_SCHEMA};
static const struct catalog_list TABLES = {
    "the table", "TABLE_SCHEMA, TABLE_NAME", "TABLE_TYPE, ENGINE", "TABLE_COLLATION",
    "information_schema.TABLES WHERE TABLE_TYPE <> 'TEMPORARY' AND " IS_USER_TABLE};
static const struct catalog_list VIEWS = {
    "the view", "TABLE_SCHEMA, TABLE_NAME", "SECURITY_TYPE, CHECK_OPTION",
    "VIEW_DEFINITION, DEFINER", "information_schema.VIEWS WHERE TABLE_SCHEMA" IS_USER_SCHEMA};
static const struct catalog_list TRIGGERS = {
    "the trigger", "TRIGGER_SCHEMA, TRIGGER_NAME",
    "EVENT_OBJECT_TABLE, EVENT_MANIPULATION, ACTION_TIMING",
    "ACTION_ORDER, DEFINER, ACTION_STATEMENT",
    "information_schema.TRIGGERS WHERE TRIGGER_SCHEMA" IS_USER_SCHEMA};
/* definitions_compare_some_events has the times, and the events that end. */
static const struct catalog_list EVENTS = {
    "the event", "EVENT_SCHEMA, EVENT_NAME", "INTERVAL_VALUE, INTERVAL_FIELD", "EVENT_DEFINITION",
    "information_schema.EVENTS WHERE EVENT_TYPE = 'RECURRING' AND ENDS IS NULL"};

static const struct catalog_list OF_TABLES[] = {
    {"the column", "TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME",
     "ORDINAL_POSITION, DATA_TYPE, IS_NULLABLE, CHARACTER_MAXIMUM_LENGTH, NUMERIC_SCALE, COLUMN_TYPE LIKE '%unsigned%'",
     "COLUMN_TYPE, COLUMN_DEFAULT, COLLATION_NAME, EXTRA, GENERATION_EXPRESSION",
     "information_schema.COLUMNS WHERE TABLE_SCHEMA" IS_USER_SCHEMA},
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
};

static const struct catalog_list OF_SCHEMAS[] = {
    {"the routine", "ROUTINE_SCHEMA, ROUTINE_NAME", "ROUTINE_TYPE, SECURITY_TYPE",
     "DEFINER, ROUTINE_DEFINITION",
     "information_schema.ROUTINES WHERE ROUTINE_SCHEMA" IS_USER_SCHEMA},
    {"a parameter of", "SPECIFIC_SCHEMA, SPECIFIC_NAME",
     "ORDINAL_POSITION, PARAMETER_MODE, DATA_TYPE", "PARAMETER_NAME, DTD_IDENTIFIER",
     "information_schema.PARAMETERS WHERE SPECIFIC_SCHEMA" IS_USER_SCHEMA},
};

static const struct catalog_list OF_ACCOUNTS[] = {
    /* Each server has its own accounts for its own machine. MariaDB's installer may also grant to
     * PUBLIC, and make root and an anonymous account for the machine's own name and addresses. */
    {"the account", "User, Host", "Grant_priv, ssl_type",
     "plugin, IF(" IS_SALTED
     ", '', authentication_string), password_expired, ssl_cipher, x509_issuer, x509_subject, max_questions, max_updates, max_connections, max_user_connections",
     "mysql.user WHERE " IS_REMOTE_ACCOUNT("User", "Host")},
    /* A new version has more global privileges, and gives them to its administrators. If the
     * cluster reads with an operator's account, only the servers that have been its source have
     * granted that account the privileges below. */
    {"a global privilege of", "GRANTEE", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.USER_PRIVILEGES WHERE PRIVILEGE_TYPE NOT IN ('REPLICATION CLIENT', 'BINLOG MONITOR', 'REPLICATION MASTER ADMIN') AND NOT " IS_RESERVE_OF_READER
     " AND " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.SCHEMA_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA, TABLE_NAME", "''", "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.TABLE_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    {"a privilege of", "GRANTEE, TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME", "''",
     "PRIVILEGE_TYPE, IS_GRANTABLE",
     "information_schema.COLUMN_PRIVILEGES WHERE " IS_REMOTE_GRANTEE},
    /* With automatic_sp_privileges, the applier may grant a routine to its definer although the
       source did not. */
    {"a privilege of", "User, Host, Db, LOWER(Routine_name)", "''", "Proc_priv",
     "mysql.procs_priv WHERE CAST(CONCAT_WS('@', CAST(Db AS BINARY), LOWER(Routine_name), User, Host) AS BINARY) NOT IN "
     "(SELECT CAST(CONCAT_WS('@', CAST(ROUTINE_SCHEMA AS BINARY), LOWER(ROUTINE_NAME), DEFINER) AS BINARY) FROM information_schema.ROUTINES) AND " IS_REMOTE_ACCOUNT(
         "User", "Host")},
    {"a PROXY privilege of", "User, Host", "Proxied_user, Proxied_host, With_grant", "''",
     "mysql.proxies_priv WHERE " IS_REMOTE_ACCOUNT("User", "Host")},
};

struct listing {
    struct comparison *c;
    const char *what, *sql;
    size_t name_column;
    bool is_in_schema; /* a name begins with that of a schema */
    bool has_body;     /* the facts end with the text of a stored program */
    bool is_salted;
    bool is_of_accounts;
    bool finds_extra;       /* see definitions_compare_unshared_accounts */
    const char *expected;   /* names that only the replica should have; NULL: none */
    bool has_parts;         /* it lists schemas or tables */
    const char *schema;     /* of all its lines; NULL: it is a list of the whole server */
    struct lines *reported; /* the schemas and tables that one server lacks */

    struct lines only_on[SIDES];
    struct buf statements; /* those of all rounds that may have changed a list */
};

static bool definitions_have_one_version(const struct comparison *c)
{
    return dialect_is_same_series(&c->servers[REPLICA]->dialect, &c->source.dialect);
}

/* ---- reading a list ---- */

/* Holdfast's own accounts differ between the servers on purpose. `user` may be followed by a host.
 */
static bool definitions_is_own_account(const char *user)
{
    return !strncmp(user, "holdfast", strlen("holdfast"));
}

/* Is it normal that each server has its own version of this account? `name` is USER.HOST, or
 * 'USER'@'HOST'. The statements leave out root and the anonymous accounts of the second form. */
static bool definitions_is_unshared_account(const struct listing *l, const char *name)
{
    return definitions_is_own_account(name + (name[0] == '\'')) ||
           (l->finds_extra && (name[0] == '.' || !strncmp(name, "root.", strlen("root."))));
}

/* The parts of a missing table, such as its columns, are not reported again. */
static bool definitions_is_wanted(const struct listing *l, const char *name)
{
    const char *tables = l->c->pass->tables;
    if (!l->is_in_schema) {
        return !tables && !list_has_word(l->expected, name) &&
               (!l->is_of_accounts || definitions_is_unshared_account(l, name) == l->finds_extra);
    }
    LOCAL_STR(schema) = mem_str(name);
    char *table = strchr(schema, '.');
    if (table) {
        *strchrnul(table + 1, '.') = 0;
        if (lines_have(l->reported, schema)) {
            return false;
        }
        *table++ = 0;
    }
    return !lines_have(l->reported, schema) &&
           (!tables || (table && pattern_matches(tables, schema, table)));
}

/* Replaces each run of comments and white space by one blank. Clients strip the comments from a
 * stored program when they load a dump. */
static void definitions_put_body(const char *at, struct buf *out)
{
    bool needs_blank = false;
    while (*at) {
        const char *end = at + 1;
        bool is_blank = true;
        if (*at == '#' || (!strncmp(at, "--", 2) && isspace((uint8_t)at[2]))) {
            end = strchrnul(at, '\n');
        } else if (!strncmp(at, "/*", 2) && !strchr("!+", at[2]) && strstr(at + 2, "*/")) {
            end = strstr(at + 2, "*/") + 2;
        } else if (!isspace((uint8_t)*at)) {
            is_blank = false;
            /* The catalog drops the escape of a quote, so a quote may have no partner on its line.
             */
            const char *close = strchr("'\"`", *at) ? memchr(end, *at, strcspn(end, "\n"))
                                                    : nullptr;
            end = close ? close + 1 : end;
            buf_printf(out, "%s%.*s", needs_blank ? " " : "", (int)(end - at), at);
        }
        needs_blank = is_blank;
        at = end;
    }
}

/* A line has each column with a TAB after it, beginning with the name. */
static void definitions_take_lines(const struct listing *l, const struct result *rows,
                                   struct lines *lines)
{
    for (size_t row = 0; row < rows->nrows; row++) {
        LOCAL_BUF(line, COMPARE_SQL_MAX);
        bool is_wanted = true;
        for (size_t i = 0; i < rows->ncols && is_wanted; i++) {
            size_t size = 0;
            const char *value = result_value(rows, row, (l->name_column + i) % rows->ncols, &size);
            LOCAL_BUF(body, COMPARE_SQL_MAX);
            if (i && value && l->has_body) {
                definitions_put_body(value, &body);
                value = buf_cstr(&body);
                size = body.len;
            }
            out_plain(&line, value ? value : "", value ? size : 0);
            is_wanted = i || definitions_is_wanted(l, buf_cstr(&line));
            buf_str(&line, "\t");
        }
        if (is_wanted) {
            lines_add(lines, buf_cstr(&line));
        }
    }
    lines_sort(lines);
}

/* Returns false if the server has left out a table because it was locked. */
static bool definitions_read(struct listing *l, enum side side, struct lines *lines)
{
    constexpr int LOCK_WAIT_TIMEOUT = 1205;
    constexpr int DEADLOCK = 1213;
    constexpr int SKIPPED_FOR_DDL = 1684;
    struct comparison *c = l->c;
    const struct result *warnings = &c->r->rows;
    pair_read(c, nullptr, 1u << side, "%s", l->sql);
    definitions_take_lines(l, &c->answers[side], lines);
    bool is_complete = true;
    if (c->answers[side].warnings && server_ask(c->r, c->servers[side], "SHOW WARNINGS")) {
        for (size_t i = 0; i < warnings->nrows; i++) {
            unsigned long code = strtoul(run_cell_in(c->r, warnings, i, "Code"), nullptr, 10);
            is_complete = is_complete && code != LOCK_WAIT_TIMEOUT && code != DEADLOCK &&
                          code != SKIPPED_FOR_DDL;
        }
    }
    return is_complete;
}

/* ---- concurrent DDL ---- */

static void definitions_visit_window(void *arg, struct log_item *item)
{
    struct listing *l = arg;
    const struct event_query *q = &item->query;
    if (item->kind == LOG_QUERY &&
        (l->name_column ? event_query_begins(q, "XA ") : query_kind(q) == QUERY_DDL)) {
        buf_printf(&l->statements, "%.*s\n", (int)q->text_len, q->text);
    }
}

/* Adds the statements of a round. Returns whether it certainly had none. DROP DATABASE, for
 * example, is logged long after its first effects, so the running statements count too. */
static bool definitions_round_was_quiet(struct listing *l, const struct log_place *begin)
{
    struct comparison *c = l->c;
    size_t before = l->statements.len;
    server_ask(
        c->r, &c->source,
        "SELECT LEFT(INFO, 2000) AS text FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND "
        "LEFT(INFO, 2000) REGEXP '(^|[*]/|\\n)[[:space:]]*(ALTER|CREATE|DROP|RENAME|GRANT|REVOKE|SET PASSWORD|SET DEFAULT|XA)[[:space:]]'");
    for (size_t i = 0; i < c->r->rows.nrows; i++) {
        buf_printf(&l->statements, "%s\n", run_cell(c->r, i, "text"));
    }
    return window_read(c, begin, definitions_visit_window, l) && l->statements.len == before &&
           !l->statements.err;
}

static bool definitions_has_word(const char *text, const char *word)
{
    size_t n = strlen(word);
    for (const char *at = text; n && (at = strcasestr(at, word)); at++) {
        if ((at == text || !isalnum((uint8_t)at[-1])) && !isalnum((uint8_t)at[n])) {
            return true;
        }
    }
    return false;
}

static bool definitions_is_mentioned(struct listing *l, const char *name)
{
    const char *text = buf_cstr(&l->statements);
    LOCAL_STR(parts) = mem_str(name);
    char *rest = parts + (parts[0] == '\'');
    bool has_first = definitions_has_word(text, strsep(&rest, ".'"));
    if (!l->is_in_schema || l->statements.err) {
        return has_first || l->statements.err;
    }
    return (has_first &&
            (definitions_has_word(text, "DATABASE") || definitions_has_word(text, "SCHEMA"))) ||
           (rest && definitions_has_word(text, strsep(&rest, ".")));
}

/* ---- reporting ---- */

/* Joins the facts of the lines that begin with `prefix`, which is a name and a TAB. NULL: there are
 * none. */
static char *definitions_version(const struct lines *lines, const char *prefix)
{
    LOCAL_BUF(text, COMPARE_SQL_MAX);
    size_t n = strlen(prefix);
    bool exists = false;
    for (size_t i = 0; i < lines->n; i++) {
        if (!strncmp(lines->all[i], prefix, n)) {
            const char *facts = lines->all[i] + n;
            facts += strspn(facts, ", ");
            size_t length = strlen(facts);
            while (length && strchr(", \t", facts[length - 1])) {
                length--;
            }
            buf_printf(&text, "%s%.*s", exists ? "; " : "", (int)length, facts);
            exists = true;
        }
    }
    return exists ? mem_str(text.len ? buf_cstr(&text) : "exists") : nullptr;
}

/* The list of schemas has reported it then, perhaps in an earlier turn. */
static bool definitions_schema_is_missing(struct listing *l)
{
    struct comparison *c = l->c;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (!l->schema || c->pass->tables) {
        return false;
    }
    sql_literal(&sql, "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = ",
                l->schema);
    return !server_value(c->r, c->servers[REPLICA], "%s", buf_cstr(&sql))[0];
}

static void definitions_report(struct listing *l, const struct lines lists[SIDES], bool is_certain)
{
    struct comparison *c = l->c;
    LOCAL_LINES(names);
    if (definitions_schema_is_missing(l)) {
        lines_add(l->reported, l->schema);
        lines_sort(l->reported);
        return;
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        for (size_t i = 0; i < l->only_on[side].n; i++) {
            lines_add(&names, l->only_on[side].all[i]);
            *strchrnul(names.all[names.n - 1], '\t') = 0;
        }
    }
    lines_sort(&names);
    for (size_t i = 0; i < names.n && pair_continues(c); i++) {
        LOCAL_STR(object) = mem_printf("%s %s", l->what, names.all[i]);
        LOCAL_STR(prefix) = mem_printf("%s\t", names.all[i]);
        if (i == c->pass->max_rows) {
            pair_omit(c, object, "the limit for differences was reached, so there may be more",
                      true);
            break;
        }
        if (!is_certain && definitions_is_mentioned(l, names.all[i])) {
            pair_omit(c, object, "it is being changed", true);
            continue;
        }
        LOCAL_STR(on_source) = definitions_version(&lists[SOURCE], prefix);
        LOCAL_STR(on_replica) = definitions_version(&lists[REPLICA], prefix);
        if (l->is_salted) {
            if (on_source && on_replica) {
                pair_omit(c, object,
                          "it was set separately on each server, so its salted hashes differ",
                          false);
            }
            continue;
        }
        struct mismatch m = {.object = object,
                             .on_source = on_source,
                             .on_replica = on_replica,
                             .is_harmless = !l->is_in_schema && !l->name_column && !on_source};
        c->pass->on_mismatch(c->pass->arg, &m);
        if (l->has_parts && (!on_source || !on_replica)) {
            lines_add(l->reported, names.all[i]);
            lines_sort(l->reported);
        }
    }
}

/* ---- the comparison ---- */

/* The usual case, for which all replicas can use one answer of the source. A warning may mean that
 * a table was left out, and only the session that has run the statement could tell. */
static bool definitions_agree_at_once(struct listing *l)
{
    struct comparison *c = l->c;
    LOCAL_LINES(on_source);
    LOCAL_LINES(on_replica);
    if (!pair_share(c, nullptr, ON_BOTH, nullptr, "%s", l->sql) || c->answers[SOURCE].warnings ||
        c->answers[REPLICA].warnings) {
        return false;
    }
    definitions_take_lines(l, &c->answers[SOURCE], &on_source);
    definitions_take_lines(l, &c->answers[REPLICA], &on_replica);
    size_t n = on_source.n;
    lines_keep(&on_source, &on_replica, &(struct lines){.n = 0});
    return on_source.n == n && on_replica.n == n;
}

static void definitions_compare_lines(struct listing *l)
{
    struct comparison *c = l->c;
    struct lines lists[SIDES] = {{.n = 0}};
    unsigned quiet = 0, complete = 0;
    bool disagree = !definitions_agree_at_once(l);
    l->statements.max = COMPARE_SQL_MAX;
    for (unsigned round = 0;
         round < ROUNDS && quiet < QUIET_ROUNDS && disagree && pair_continues(c); round++) {
        clock_sleep((int)round * ROUND_PAUSE_MS);
        lines_free(&lists[SOURCE]);
        lines_free(&lists[REPLICA]);
        struct log_place begin = round ? window_begin(c) : (struct log_place){.era = 0};
        if (!definitions_read(l, SOURCE, &lists[SOURCE]) || (round && !pair_await(c)) ||
            !definitions_read(l, REPLICA, &lists[REPLICA])) {
            continue;
        }
        for (enum side side = SOURCE; side < SIDES; side++) {
            (complete ? lines_keep : lines_add_only_in)(&l->only_on[side], &lists[side],
                                                        &lists[side == SOURCE ? REPLICA : SOURCE]);
        }
        if (l->finds_extra) {
            lines_free(&l->only_on[SOURCE]);
        }
        complete++;
        disagree = l->only_on[SOURCE].n || l->only_on[REPLICA].n;
        quiet += disagree && round && definitions_round_was_quiet(l, &begin);
    }
    if (disagree && pair_continues(c)) {
        if (quiet == QUIET_ROUNDS || complete == ROUNDS) {
            definitions_report(l, lists, quiet == QUIET_ROUNDS);
        } else {
            run_fail(
                c->r, ERROR_lock_timeout,
                "the definitions cannot be read while a table is locked; SHOW PROCESSLIST on %s and %s shows by whom",
                c->source.name, c->servers[REPLICA]->name);
        }
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        lines_free(&lists[side]);
        lines_free(&l->only_on[side]);
    }
    buf_free(&l->statements);
    pair_rest(c);
}

static bool definitions_is_in_schema(const struct catalog_list *list)
{
    return memmem(list->name, strcspn(list->name, ","), "SCHEMA", strlen("SCHEMA"));
}

/* What the lists of one batch, or those of the whole server, have in common. */
struct part {
    struct comparison *c;
    const struct batch *batch; /* NULL: the whole server */
    struct lines *reported;
    bool is_of_accounts, finds_extra; /* as in struct listing */
    const char *expected;
};

static void definitions_compare_list(const struct part *part, const struct catalog_list *list,
                                     const char *condition)
{
    struct comparison *c = part->c;
    bool is_in_schema = definitions_is_in_schema(list);
    /* The facts of an account include its password, which must not be printed. */
    LOCAL_STR(sql) = mem_printf(
        "SELECT CONCAT_WS('.', %s), CONCAT(%s(CONCAT_WS(', ', CAST(NULL AS BINARY), %s, %s))) FROM %s AND %s",
        list->name, is_in_schema ? "" : "'checksum ', CRC32", list->facts,
        definitions_have_one_version(c) ? list->version_facts : "''", list->from, condition);
    struct listing l = {.c = c,
                        .what = list->what,
                        .sql = sql,
                        .schema = part->batch ? part->batch->schema : nullptr,
                        .reported = part->reported,
                        .is_in_schema = is_in_schema,
                        .has_body = strstr(list->version_facts, "_DEFINITION") ||
                                    strstr(list->version_facts, "_STATEMENT"),
                        .is_of_accounts = part->is_of_accounts,
                        .finds_extra = part->finds_extra,
                        .expected = part->expected,
                        .is_salted = list == &SALTED_PASSWORDS,
                        .has_parts = list == &TABLES || list == &SCHEMAS};
    definitions_compare_lines(&l);
}

/* In these two, the first part of a list's names is the column that has the schema. */
static void definitions_compare_of_schema(const struct part *part, const struct catalog_list *list)
{
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    buf_bytes(&condition, list->name, strcspn(list->name, ","));
    sql_literal(&condition, " = ", part->batch->schema);
    definitions_compare_list(part, list, buf_cstr(&condition));
}

static void definitions_compare_of_tables(const struct part *part, const struct catalog_list *list)
{
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    LOCAL_STR(schema_column) = mem_printf("%.*s", (int)strcspn(list->name, ","), list->name);
    if (batch_put_condition(part->batch, list == &VIEWS ? BATCH_VIEW : BATCH_ANY_TABLE,
                            list == &TRIGGERS ? "EVENT_OBJECT_SCHEMA" : schema_column,
                            list == &TRIGGERS ? "EVENT_OBJECT_TABLE" : "TABLE_NAME", &condition)) {
        definitions_compare_list(part, list, buf_cstr(&condition));
    }
}

/* This list finds the tables that only the replica has, so it cannot go by the source's names. */
static void definitions_compare_names(const struct part *part)
{
    const struct batch *b = part->batch;
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    sql_literal(&condition, "TABLE_SCHEMA = ", b->schema);
    if (b->after) {
        sql_literal(&condition, " AND CAST(TABLE_NAME AS BINARY) > CAST(", b->after);
        buf_str(&condition, " AS BINARY)");
    }
    if (b->up_to) {
        sql_literal(&condition, " AND CAST(TABLE_NAME AS BINARY) <= CAST(", b->up_to);
        buf_str(&condition, " AS BINARY)");
    }
    definitions_compare_list(part, &TABLES, buf_cstr(&condition));
}

/* A list is compared only if both servers have it. */
static const struct catalog_list *definitions_dialect_list(const struct comparison *c, size_t i)
{
    const struct dialect *source = &c->source.dialect, *replica = &c->servers[REPLICA]->dialect;
    return dialect_catalog_list(dialect_is_older(source, replica) ? source : replica, i);
}

static bool definitions_have_one_zone(struct comparison *c)
{
    if (!c->has_compared_zones) {
        c->has_one_zone = time_zone_systems_agree(c->r, &c->source, c->servers[REPLICA]);
        c->has_compared_zones = true;
    }
    return c->has_one_zone;
}

#define IN_UTC(column) "CONVERT_TZ(" column ", TIME_ZONE, '+00:00')"

/* An event that is over may be dropped only by the server that has run it. So only those count that
 * end some time after this comparison, by the clock of the source. That time is rounded to a
 * minute, so that most passes send the same statement. */
static void definitions_compare_some_events(const struct part *part, const char *condition)
{
    struct comparison *c = part->c;
    definitions_compare_list(part, &EVENTS, condition);
    if (!definitions_have_one_zone(c)) {
        return;
    }
    unsigned long long soon = strtoull(
        server_value(c->r, &c->source, "SELECT (UTC_TIMESTAMP() + INTERVAL 10 MINUTE) + 0"),
        nullptr, 10);
    LOCAL_STR(from) = mem_printf("information_schema.EVENTS WHERE IFNULL(" IN_UTC(
                                     "IFNULL(EXECUTE_AT, ENDS)") " > CAST(%llu AS DATETIME), 1)",
                                 soon - soon % 100);
    struct catalog_list list = {
        "the event", "EVENT_SCHEMA, EVENT_NAME",
        "EVENT_TYPE, INTERVAL_VALUE, INTERVAL_FIELD, TO_SECONDS(" IN_UTC(
            "IFNULL(EXECUTE_AT, STARTS)") "), TO_SECONDS(" IN_UTC("ENDS") ")",
        "EVENT_DEFINITION", from};
    definitions_compare_list(part, &list, condition);
}

/* MariaDB reads all events for any statement about them, so they are not compared by schema. They
 * are divided into as few answers as will hold them. */
static void definitions_compare_events(const struct part *part)
{
    constexpr int FACTS_BYTES = 500;
    constexpr int ANSWER_BYTES = RESULT_MAX / 16;
    struct comparison *c = part->c;
    pair_share(
        c, nullptr, ON_BOTH, nullptr,
        "SELECT CEILING(SUM(LENGTH(EVENT_DEFINITION) + %d) / %de0) FROM information_schema.EVENTS",
        FACTS_BYTES, ANSWER_BYTES);
    unsigned long on_source = strtoul(pair_value(c, SOURCE, 0, 0), nullptr, 10),
                  on_replica = strtoul(pair_value(c, REPLICA, 0, 0), nullptr, 10),
                  answers = on_source ? on_source : on_replica > 0;
    for (unsigned long i = 0; i < answers && pair_continues(c); i++) {
        LOCAL_STR(condition) =
            mem_printf("CRC32(CONCAT(EVENT_SCHEMA, '.', EVENT_NAME)) %% %lu = %lu", answers, i);
        definitions_compare_some_events(part, condition);
    }
}

void definitions_compare_prepared_xa(struct comparison *c)
{
    constexpr int NEEDS_PRIVILEGE = 1401;
    constexpr int DATA_COLUMN = 3;
    struct attempt attempt = run_attempt(c->r);
    /* MySQL 8.0 shows them only with XA_RECOVER_ADMIN. From 8.0.30 on, it keeps them in step with
     * the binlog through a crash, so that a missing privilege is no reason to refuse the server. */
    definitions_compare_lines(&(struct listing){.c = c,
                                                .what = "the prepared XA transaction",
                                                .sql = "XA RECOVER",
                                                .name_column = DATA_COLUMN});
    if (!run_ok(c->r) && c->r->failure.number == NEEDS_PRIVILEGE) {
        if (!c->servers[REPLICA]->dialect.needs_xa_comparison) {
            run_recover(c->r, attempt, nullptr);
        }
        run_explain(c->r, "The account of --db-user needs XA_RECOVER_ADMIN.");
    }
}

static void definitions_compare_unprinted(struct comparison *c, const struct result *columns,
                                          size_t i)
{
    const char *what = run_cell_in(c->r, columns, i, "what");
    LOCAL_BUF(wanted, RUN_TEXT_MAX);
    LOCAL_BUF(found, RUN_TEXT_MAX);
    for (unsigned round = 0; round < ROUNDS; round++) {
        buf_reset(&wanted);
        buf_reset(&found);
        if (!column_definitions_read(c->r, &c->source, columns, i, &wanted) ||
            (round && !pair_await(c)) ||
            !column_definitions_read(c->r, c->servers[REPLICA], columns, i, &found)) {
            pair_omit(c, what, "known only as SHOW CREATE TABLE prints it", false);
            return;
        }
        if (wanted.len == found.len && !memcmp(wanted.data, found.data, found.len)) {
            return;
        }
    }
    c->pass->on_mismatch(c->pass->arg, &(struct mismatch){.object = what,
                                                          .needs_operator = true,
                                                          .on_source = buf_cstr(&wanted),
                                                          .on_replica = buf_cstr(&found)});
}

static void definitions_compare_thoroughly(struct comparison *c, const struct batch *b)
{
    LOCAL_RESULT(columns);
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    double began = clock_seconds();
    if (batch_put_condition(b, BATCH_ANY_TABLE, "TABLE_SCHEMA", "TABLE_NAME", &condition)) {
        column_definitions_list(c->r, &c->source, buf_cstr(&condition), &columns);
    }
    c->worked_s += clock_seconds() - began;
    for (size_t i = 0; i < columns.nrows && pair_continues(c); i++) {
        definitions_compare_unprinted(c, &columns, i);
    }
}

void definitions_compare_batch(struct comparison *c, const struct batch *b, bool thoroughly)
{
    LOCAL_LINES(reported);
    struct part part = {c, b, .reported = &reported};
    const struct catalog_list *list;
    definitions_compare_names(&part);
    for (size_t i = 0; i < sizeof OF_TABLES / sizeof *OF_TABLES; i++) {
        definitions_compare_of_tables(&part, &OF_TABLES[i]);
    }
    definitions_compare_of_tables(&part, &VIEWS);
    definitions_compare_of_tables(&part, &TRIGGERS);
    for (size_t i = 0; (list = definitions_dialect_list(c, i)); i++) {
        if (definitions_is_in_schema(list)) {
            definitions_compare_of_tables(&part, list);
        }
    }
    if (!b->up_to) {
        for (size_t i = 0; i < sizeof OF_SCHEMAS / sizeof *OF_SCHEMAS; i++) {
            definitions_compare_of_schema(&part, &OF_SCHEMAS[i]);
        }
    }
    if (thoroughly && definitions_have_one_version(c)) {
        definitions_compare_thoroughly(c, b);
    }
}

/* Each server may have its own password and privileges for root, and need not have that account at
 * all. But one that only the replica has is a way in. MariaDB's installer makes accounts for the
 * machine's own name, which are not remote. */
static void definitions_compare_unshared_accounts(struct part part)
{
    static const struct catalog_list list = {
        "the account", "User, Host", "''", "''",
        "mysql.user WHERE Host NOT IN ('localhost', '127.0.0.1', '::1') AND User <> '" CLONE_USER
        "'"};
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    sql_literal(&condition, "LOWER(Host) <> ",
                server_value(part.c->r, part.c->servers[REPLICA], "SELECT LOWER(@@hostname)"));
    LOCAL_BUF(expected, RUN_TEXT_MAX);
    server_accounts_put_expected(part.c->r, part.c->servers[REPLICA], &expected);
    part.finds_extra = true;
    part.expected = buf_cstr(&expected);
    definitions_compare_list(&part, &list, buf_cstr(&condition));
}

static void definitions_compare_accounts(const struct part *part)
{
    const struct catalog_list *list;
    definitions_compare_unshared_accounts(*part);
    for (size_t i = 0; i < sizeof OF_ACCOUNTS / sizeof *OF_ACCOUNTS; i++) {
        definitions_compare_list(part, &OF_ACCOUNTS[i], "TRUE");
    }
    definitions_compare_list(part, &SALTED_PASSWORDS, "TRUE");
    for (size_t i = 0; (list = definitions_dialect_list(part->c, i)); i++) {
        if (!definitions_is_in_schema(list)) {
            definitions_compare_list(part, list, "TRUE");
        }
    }
}

void definitions_compare_server(struct comparison *c)
{
    LOCAL_LINES(reported);
    struct part part = {c, .reported = &reported};
    if (!c->pass->tables) {
        definitions_compare_list(&part, &SCHEMAS, "TRUE");
        definitions_compare_accounts(
            &(struct part){c, .reported = &reported, .is_of_accounts = true});
    }
    definitions_compare_events(&part);
    if (!definitions_have_one_zone(c) &&
        server_value(c->r, &c->source, "SELECT 1 FROM information_schema.EVENTS LIMIT 1")[0]) {
        pair_omit(c, "the times of events, and events that run only once",
                  "the machines have different time zones", false);
    }
    if (!definitions_have_one_version(c)) {
        pair_omit(
            c,
            "defaults, the bodies of views, routines and triggers, passwords and single privileges",
            "the servers have different versions", false);
    }
}
