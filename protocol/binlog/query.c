/* query.c: determines from the text of a logged statement what it does, and to which tables.
 *
 * Happy path: read_statement reads as much of a statement as is needed to find the tables that it
 * changes, and calls `found` for each. The public functions differ in what they do with them.
 *
 * Failure mode: the statement has an unknown form. Then it may have changed any table. */
#include "protocol/binlog/query.h"

#include "protocol/binlog/query_lex.h"

#include <string.h>

constexpr int NAME_SIZE = 257; /* bytes: 64 characters of 4 bytes, and a NUL */

struct target {
    char db[NAME_SIZE];    /* "": unknown */
    char table[NAME_SIZE]; /* "": the whole database */
    bool has_default_db;   /* the event has named the database, and not the text */
    bool is_altered;       /* in the sense of query_may_alter */
    bool is_model;         /* CREATE TABLE copies its definition with LIKE */
    bool is_new;           /* see struct query_name */
    struct span written;
};

struct statement {
    const struct event_query *q;
    struct query_lex lex;
    void (*found)(struct statement *s, const struct target *target); /* may be NULL */
    void *arg;
    bool is_unknown, drops_foreign_key, reads_model, reads_new_name;
    bool defines_tables, copies_rows, examines_rows; /* see struct query_form */
    unsigned names_per_item;
    const uint8_t *name_end; /* in the text, of the name that was read last */
    unsigned effects;        /* QUERY_DROPS_TABLE and so on */
};

static bool is(const struct statement *s, const char *words)
{
    return query_lex_is(&s->lex, words);
}

static bool take(struct statement *s, const char *words)
{
    return query_lex_take(&s->lex, words);
}

static void take_all(struct statement *s, const char *words)
{
    while (take(s, words)) {
    }
}

static bool skip_past(struct statement *s, const char *words)
{
    return query_lex_find(&s->lex, words) && take(s, words);
}

/* ---- names ---- */

static const uint8_t *token_start(const struct statement *s)
{
    return s->lex.text.data - (s->lex.quote != 0);
}

static void report_target(struct statement *s, struct target *target)
{
    target->written.len = (size_t)(s->name_end - target->written.data);
    if (s->found) {
        s->found(s, target);
    }
}

[[nodiscard]] static bool read_name(struct statement *s, char name[NAME_SIZE])
{
    s->name_end = s->lex.rest.p;
    bool ok = query_lex_take_name(&s->lex, name, NAME_SIZE);
    s->is_unknown = s->is_unknown || !ok;
    return ok;
}

static void read_table(struct statement *s, bool is_altered)
{
    struct target t = {.is_altered = is_altered,
                       .is_model = s->reads_model,
                       .is_new = s->reads_new_name,
                       .written.data = token_start(s)};
    take(s, "."); /* .name is a table of the default database */
    if (!read_name(s, t.table)) {
        return;
    }
    if (take(s, ".")) {
        memcpy(t.db, t.table, sizeof t.db);
        if (!read_name(s, t.table)) {
            return;
        }
    } else {
        struct cur db = cur_of(s->q->db, s->q->db_len);
        cur_text(&db, s->q->db_len, t.db, sizeof t.db);
        t.has_default_db = true;
    }
    report_target(s, &t);
}

static void read_tables(struct statement *s, bool is_altered)
{
    do {
        read_table(s, is_altered);
    } while (skip_past(s, ","));
}

/* Takes IF EXISTS or IF NOT EXISTS. */
static bool take_condition(struct statement *s)
{
    return take(s, "IF") && skip_past(s, "EXISTS");
}

/* ---- changes of rows ---- */

static bool is_subquery(struct query_lex l)
{
    return query_lex_take(&l, "(") && query_lex_is(&l, "SELECT|WITH|VALUES|TABLE");
}

/* Reads the tables of a join, also those of joins in parentheses. Which of them are changed is not
 * examined. */
static void read_join(struct statement *s)
{
    do {
        while (!is_subquery(s->lex) && take(s, "(")) {
            s->lex.entered = s->lex.depth;
        }
        if (!is_subquery(s->lex)) {
            read_table(s, true);
        }
        while (query_lex_find(&s->lex, ",|JOIN|STRAIGHT_JOIN|SET|WHERE|ORDER|RETURNING|FOR") &&
               take(s, "FOR")) {
            take(s, "JOIN|ORDER"); /* an index hint, such as USE INDEX FOR JOIN (i) */
        }
    } while (take(s, ",|JOIN|STRAIGHT_JOIN"));
    s->is_unknown = s->is_unknown || s->lex.entered;
}

static void read_delete(struct statement *s)
{
    skip_past(s, "FROM");
    /* in DELETE FROM a USING ..., the first list may have aliases */
    struct query_lex first = s->lex;
    query_lex_find(&s->lex, "USING|JOIN|WHERE");
    if (!take(s, "USING")) {
        s->lex = first;
    }
    read_join(s);
}

/* ---- DDL ---- */

/* Is the rest of this clause the definition of an index over plain columns? MySQL adds a hidden
 * column to the table for an expression. */
static bool is_plain_index(struct query_lex l)
{
    while (l.token != QUERY_TOKEN_END && (l.depth || !query_lex_is(&l, ","))) {
        bool begins_part = query_lex_is(&l, l.depth ? "," : "(");
        query_lex_next(&l);
        if (begins_part && query_lex_is(&l, "(")) {
            return false;
        }
    }
    return true;
}

/* Does this clause of ALTER TABLE leave columns, unique keys and rows as they are? */
static bool is_harmless_clause(struct query_lex l)
{
    if (query_lex_take(&l, "ALGORITHM|LOCK")) {
        query_lex_take(&l, "=");
        query_lex_next(&l);
        return l.token == QUERY_TOKEN_END || query_lex_is(&l, ",|;");
    }
    if (query_lex_take(&l, "DISABLE|ENABLE")) {
        return query_lex_take(&l, "KEYS") && l.token == QUERY_TOKEN_END;
    }
    return query_lex_take(&l, "ADD") && query_lex_is(&l, "INDEX|KEY|FULLTEXT|SPATIAL") &&
           is_plain_index(l);
}

static void read_alter_table(struct statement *s)
{
    char name[NAME_SIZE];
    struct query_lex table = s->lex;
    take(s, ".");
    if (read_name(s, name) && take(s, ".")) {
        (void)read_name(s, name); /* this only skips the name */
    }
    bool is_harmless = true;
    do {
        is_harmless = is_harmless && is_harmless_clause(s->lex);
    } while (skip_past(s, ","));

    s->lex = table;
    read_table(s, !is_harmless);
    while (query_lex_find(&s->lex, "RENAME|TO|TABLE|DROP|TRUNCATE")) {
        s->reads_new_name = is(s, "RENAME") || take(s, "TO");
        if (take(s, "DROP|TRUNCATE")) {
            s->effects |= is(s, "PARTITION") ? QUERY_REMOVES_ROWS : 0;
            s->drops_foreign_key = s->drops_foreign_key || is(s, "FOREIGN|CONSTRAINT");
        } else if (take(s, "TABLE")) { /* a partition is exchanged with it, or converted */
            read_table(s, true);
        } else if (take(s, "RENAME") && !is(s, "COLUMN|INDEX|KEY")) {
            s->effects |= QUERY_RENAMES_TABLE;
            take(s, "TO|AS|=");
            read_table(s, true);
        }
    }
}

static void read_database(struct statement *s, bool is_altered)
{
    struct target t = {.is_altered = is_altered, .written.data = token_start(s)};
    if (read_name(s, t.db)) {
        report_target(s, &t);
    }
}

/* Reads what follows ALTER DATABASE. Without a name it means the default database. */
static void read_alter_database(struct statement *s)
{
    struct target t = {.has_default_db = true, .written.data = s->name_end = token_start(s)};
    struct cur db = cur_of(s->q->db, s->q->db_len);
    if (is(s, "DEFAULT|CHARACTER|CHAR|CHARSET|COLLATE|ENCRYPTION|READ|COMMENT")) {
        cur_text(&db, s->q->db_len, t.db, sizeof t.db);
        report_target(s, &t);
    } else {
        read_database(s, false);
    }
}

/* Reads what follows the name in CREATE TABLE. */
static void read_table_origin(struct statement *s)
{
    take(s, "(");
    if (take(s, "LIKE")) {
        s->reads_model = true;
        read_table(s, false);
    }
    for (; s->lex.token != QUERY_TOKEN_END; query_lex_next(&s->lex)) {
        s->copies_rows = s->copies_rows || (is(s, "SELECT|TABLE") && s->lex.text.data[-1] != '.');
    }
}

#define OBJECTS_WITH_ROWS "TABLE|TABLES|SEQUENCE"
#define OTHER_OBJECTS \
    "PROCEDURE|FUNCTION|PACKAGE|EVENT|USER|ROLE|SERVER|TABLESPACE|INSTANCE|LOGFILE|REFERENCE|" \
    "RESOURCE|LIBRARY"

/* CREATE, ALTER or DROP */
static void read_definition(struct statement *s)
{
    bool creates = is(s, "CREATE"), alters = is(s, "ALTER");
    bool replaces = false, is_temporary = false, is_unique = false;
    query_lex_next(&s->lex);
    while (s->lex.token != QUERY_TOKEN_END &&
           !is(s, OBJECTS_WITH_ROWS "|DATABASE|SCHEMA|INDEX|VIEW|TRIGGER|" OTHER_OBJECTS)) {
        replaces = replaces || is(s, "REPLACE");
        is_temporary = is_temporary || is(s, "TEMPORARY");
        is_unique = is_unique || is(s, "UNIQUE|VECTOR");
        take(s, "=|@|."); /* what follows is a value, such as the definer's name or host */
        query_lex_next(&s->lex);
    }
    s->defines_tables = is(s, OBJECTS_WITH_ROWS "|DATABASE|SCHEMA|INDEX");
    if (take(s, OBJECTS_WITH_ROWS)) {
        bool has_condition = take_condition(s);
        s->drops_foreign_key = replaces && !is_temporary;
        if ((replaces || !(creates || alters)) && !is_temporary) {
            s->effects |= QUERY_DROPS_TABLE | QUERY_REMOVES_ROWS;
        }
        if (alters) {
            s->examines_rows = true;
            read_alter_table(s);
        } else if (creates) { /* MySQL logs IF NOT EXISTS also when it does nothing */
            read_table(s, !is_temporary && !has_condition);
            read_table_origin(s);
        } else {
            s->names_per_item = 1;
            read_tables(s, !is_temporary);
        }
    } else if (take(s, "DATABASE|SCHEMA")) {
        take_condition(s);
        if (alters) {
            read_alter_database(s);
        } else {
            s->effects |= !creates || replaces ? QUERY_DROPS_TABLE | QUERY_REMOVES_ROWS : 0;
            read_database(s, !creates || replaces);
        }
    } else if (take(s, "INDEX")) {
        s->examines_rows = true;
        skip_past(s, "ON");
        read_table(s, !creates || replaces || is_unique || !is_plain_index(s->lex));
    } else if (take(s, "VIEW")) {
        take_condition(s);
        read_table(s, false);
    } else if (take(s, "TRIGGER")) {
        if (creates && skip_past(s, "ON")) {
            read_table(s, false);
        }
    } else if (!is(s, OTHER_OBJECTS)) {
        s->is_unknown = true;
    }
}

static void read_rename(struct statement *s)
{
    s->effects |= QUERY_RENAMES_TABLE;
    s->defines_tables = true;
    s->names_per_item = 2;
    take_condition(s);
    do {
        read_table(s, true);
        s->reads_new_name = query_lex_find(&s->lex, "TO|,") && is(s, "TO");
    } while (take(s, "TO|,"));
}

static void read_ddl(struct statement *s)
{
    if (is(s, "CREATE|ALTER|DROP")) {
        read_definition(s);
    } else if (take(s, "TRUNCATE")) {
        s->effects |= QUERY_REMOVES_ROWS;
        s->defines_tables = true;
        take(s, "TABLE");
        read_table(s, true);
    } else if (take(s, "RENAME")) {
        if (take(s, "TABLE|TABLES")) {
            read_rename(s);
        } else {
            s->is_unknown = !is(s, "USER");
        }
    } else if (is(s, "ANALYZE|OPTIMIZE|REPAIR")) {
        bool may_lose_rows = is(s, "REPAIR");
        skip_past(s, "TABLE|TABLES|VIEW");
        read_tables(s, may_lose_rows);
    } else if (take(s, "SET")) {
        s->is_unknown = !is(s, "PASSWORD|DEFAULT");
    } else {
        s->is_unknown = !is(s, "GRANT|REVOKE|DENY|FLUSH|INSTALL|UNINSTALL");
    }
}

/* ---- statements ---- */

/* Moves to the word that says what the statement does. */
static void skip_prefixes(struct statement *s)
{
    query_lex_skip_settings(&s->lex);
    /* MariaDB's ANALYZE UPDATE runs the statement */
    struct query_lex ahead = s->lex;
    if (query_lex_is(&ahead, "WITH|ANALYZE") &&
        query_lex_find(&ahead, "TABLE|TABLES|INSERT|REPLACE|UPDATE|DELETE|SELECT") &&
        !query_lex_is(&ahead, "TABLE|TABLES")) {
        s->lex = ahead;
    }
}

static enum query_kind read_kind(struct statement *s, bool runs_mariadb_comments)
{
    query_lex_begin(&s->lex, s->q, runs_mariadb_comments);
    if (s->lex.token == QUERY_TOKEN_END || is(s, "BEGIN|COMMIT|SAVEPOINT|RELEASE|XA")) {
        return QUERY_CONTROL;
    }
    skip_prefixes(s);
    return is(s, "ROLLBACK")              ? QUERY_ROLLBACK
           : is(s, "INSERT|REPLACE|LOAD") ? QUERY_INSERT
           : is(s, "UPDATE")              ? QUERY_UPDATE
           : is(s, "DELETE")              ? QUERY_DELETE
           : is(s, "SELECT|DO|CALL")      ? QUERY_CALL
                                          : QUERY_DDL;
}

static void read_statement(struct statement *s, bool runs_mariadb_comments)
{
    switch (read_kind(s, runs_mariadb_comments)) {
    case QUERY_INSERT:
        if (take(s, "LOAD")) {
            skip_past(s, "TABLE");
        } else {
            take_all(s, "INSERT|REPLACE|LOW_PRIORITY|HIGH_PRIORITY|DELAYED|IGNORE|INTO");
        }
        read_table(s, true);
        break;
    case QUERY_UPDATE:
        take_all(s, "UPDATE|LOW_PRIORITY|IGNORE");
        read_join(s);
        break;
    case QUERY_DELETE: read_delete(s); break;
    case QUERY_DDL: read_ddl(s); break;
    case QUERY_CALL: s->is_unknown = true; break;
    case QUERY_CONTROL:
    case QUERY_ROLLBACK: break;
    }
}

enum query_kind query_kind(const struct event_query *q)
{
    enum query_kind kind = read_kind(&(struct statement){.q = q}, true);
    /* Readers ignore these kinds, so a comment that only MariaDB runs must not disguise MySQL's DDL
     * as one. */
    return kind == QUERY_CONTROL || kind == QUERY_ROLLBACK
               ? read_kind(&(struct statement){.q = q}, false)
               : kind;
}

unsigned query_effects(const struct event_query *q)
{
    struct statement s = {.q = q};
    read_statement(&s, true);
    return s.effects;
}

static void append_target(struct statement *s, const struct target *target)
{
    if (!target->is_model) {
        buf_str_nul(s->arg, target->db);
        buf_str_nul(s->arg, target->table);
    }
}

void query_tables(const struct event_query *q, struct buf *out)
{
    read_statement(&(struct statement){.q = q, .found = append_target, .arg = out}, true);
}

struct name_visitor {
    void (*found)(void *arg, const struct query_name *name);
    void *arg;
};

/* False: the name is copied as it is, because it has a character that cannot be converted here. */
[[nodiscard]] static bool name_to_utf8(enum query_charset charset, const char *name,
                                       char out[2 * NAME_SIZE])
{
    bool ok = true;
    for (const uint8_t *c = (const uint8_t *)name; *c; c++) {
        if (*c >= 0xa0 && charset == QUERY_LATIN1) {
            *out++ = (char)(0xc0 | *c >> 6);
            *out++ = (char)(*c & 0xbf);
        } else {
            ok = ok && (*c < 0x80 || charset == QUERY_UTF8);
            *out++ = (char)*c;
        }
    }
    *out = 0;
    return ok;
}

static void visit_target(struct statement *s, const struct target *t)
{
    const struct name_visitor *visitor = s->arg;
    char db[2 * NAME_SIZE], table[2 * NAME_SIZE];
    bool db_is_utf8 = name_to_utf8(t->has_default_db ? QUERY_UTF8 : s->lex.charset, t->db, db);
    bool is_utf8 = name_to_utf8(s->lex.charset, t->table, table) && db_is_utf8;
    visitor->found(visitor->arg,
                   &(struct query_name){db, table[0] ? table : nullptr, t->written, is_utf8,
                                        t->is_model, t->is_new, t->has_default_db});
}

struct query_form query_each_name(const struct event_query *q, enum flavour flavour,
                                  void (*found)(void *arg, const struct query_name *name),
                                  void *arg)
{
    struct statement s = {.q = q, .found = visit_target, .arg = &(struct name_visitor){found, arg}};
    read_statement(&s, flavour == FLAVOUR_MARIADB);
    return (struct query_form){s.is_unknown, s.defines_tables, s.copies_rows, s.names_per_item,
                               s.examines_rows};
}

void query_each_parent(const struct event_query *q, enum flavour flavour,
                       void (*found)(void *arg, const struct query_name *name), void *arg)
{
    struct statement s = {.q = q, .found = visit_target, .arg = &(struct name_visitor){found, arg}};
    query_lex_begin(&s.lex, q, flavour == FLAVOUR_MARIADB);
    while (s.lex.token != QUERY_TOKEN_END && !s.is_unknown) {
        if (take(&s, "REFERENCES")) {
            read_table(&s, false);
        } else {
            query_lex_next(&s.lex);
        }
    }
    if (s.is_unknown) {
        found(arg, &(struct query_name){.db = ""});
    }
}

bool query_has_word(const struct event_query *q, enum flavour flavour, const char *words)
{
    struct query_lex l;
    query_lex_begin(&l, q, flavour == FLAVOUR_MARIADB);
    while (l.token != QUERY_TOKEN_END && !query_lex_is(&l, words)) {
        query_lex_next(&l);
    }
    return l.token != QUERY_TOKEN_END;
}

/* ---- what protects data ---- */

static uint8_t fold_case(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

/* Does this byte begin a character of Chinese, Japanese or Korean in UTF-8? They have no case. */
static bool is_without_case(uint8_t first)
{
    return first >= 0xe3 && first <= 0xed && first != 0xea;
}

/* May the name in a statement mean the object that has `name`, which is in UTF-8? Whether the
 * server ignores case is unknown, and so is which letters beyond ASCII are pairs. */
static bool may_be_same(const char *written, bool is_utf8, const char *name)
{
    const uint8_t *a = (const uint8_t *)written, *b = (const uint8_t *)name;
    while (*a && *b) {
        if (*a < 0x80 || *b < 0x80) {
            if (fold_case(*a++) != fold_case(*b++)) {
                return false;
            }
            continue;
        }
        if (!is_utf8) {
            return true;
        }
        if (is_without_case(*a) && strncmp((const char *)a, (const char *)b, 3) != 0) {
            return false;
        }
        while ((*++a & 0xc0) == 0x80) {
        }
        while ((*++b & 0xc0) == 0x80) {
        }
    }
    return *a == *b;
}

struct wanted_table {
    const char *db, *table;
    bool is_altered;
};

static void compare_target(struct statement *s, const struct target *t)
{
    struct wanted_table *wanted = s->arg;
    bool is_utf8 = s->lex.charset == QUERY_UTF8;
    if (t->is_altered &&
        (!t->db[0] || may_be_same(t->db, is_utf8 || t->has_default_db, wanted->db)) &&
        (!t->table[0] || may_be_same(t->table, is_utf8, wanted->table))) {
        wanted->is_altered = true;
    }
}

/* The two functions below read the statement as MariaDB does, and as MySQL does. */

bool query_may_alter(const struct event_query *q, const char *db, const char *table)
{
    struct wanted_table wanted = {.db = db, .table = table};
    struct statement mariadb = {.q = q, .found = compare_target, .arg = &wanted}, mysql = mariadb;
    read_statement(&mariadb, true);
    read_statement(&mysql, false);
    return wanted.is_altered || mariadb.is_unknown || mysql.is_unknown;
}

bool query_may_drop_foreign_key(const struct event_query *q)
{
    struct statement mariadb = {.q = q}, mysql = mariadb;
    read_statement(&mariadb, true);
    read_statement(&mysql, false);
    return mariadb.drops_foreign_key || mariadb.is_unknown || mysql.drops_foreign_key ||
           mysql.is_unknown;
}

bool query_may_assign(const struct event_query *q, const char *db, const char *table,
                      const char *column)
{
    struct statement s = {.q = q};
    char name[NAME_SIZE];
    if (!query_may_alter(q, db, table)) {
        return false;
    }
    read_kind(&s, true);
    if (skip_past(&s, "SET")) {
        do {
            while (read_name(&s, name) && take(&s, ".")) { /* the last name is the column */
            }
            if (s.is_unknown || may_be_same(name, s.lex.charset == QUERY_UTF8, column)) {
                return true;
            }
        } while (query_lex_find(&s.lex, ",|WHERE|ORDER") && take(&s, ","));
    }
    return false;
}
