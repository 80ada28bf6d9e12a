/* query.h: determines from the text of a logged statement what it does, and to which tables. Pure
 * functions. They know comments, versioned comments, both ways to quote a name, and the default
 * database. They are not an SQL parser: where the answer protects data, a statement that they do
 * not understand counts as the dangerous kind. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_QUERY_H
#define HOLDFAST_PROTOCOL_BINLOG_QUERY_H

#include "protocol/binlog/event.h"

enum query_kind {
    QUERY_CONTROL,  /* BEGIN, COMMIT, SAVEPOINT, XA ...: changes nothing by itself */
    QUERY_ROLLBACK, /* ROLLBACK, also to a savepoint: rows that are logged before it may be void */
    /* changes of rows in statement format; REPLACE and LOAD DATA count as QUERY_INSERT */
    QUERY_INSERT,
    QUERY_UPDATE,
    QUERY_DELETE,
    QUERY_CALL, /* SELECT or DO of a stored function: changes rows of unknown tables */
    QUERY_DDL   /* everything else, such as ALTER, DROP, TRUNCATE and GRANT */
};

enum query_kind query_kind(const struct event_query *q);

constexpr int QUERY_DROPS_TABLE = 1;
constexpr int QUERY_RENAMES_TABLE = 2;
constexpr int QUERY_REMOVES_ROWS = 4; /* all rows of a table or a partition, by DROP or TRUNCATE */
/* Which of these a QUERY_DDL does. */
unsigned query_effects(const struct event_query *q);

/* Appends the tables that the statement changes, each as database, NUL, table, NUL. The table is ""
 * for a statement about a whole database. */
void query_tables(const struct event_query *q, struct buf *out);

/* The name of a table or a database, as query_each_name has found it in a statement. */
struct query_name {
    const char *db, *table; /* `table` is NULL for a database */
    struct span written;    /* the name in the statement's text, with its database and quotes */
    bool is_utf8;           /* false: `db` or `table` could not be converted to UTF-8 */
    bool is_model;          /* the table after LIKE in CREATE TABLE, which is not changed */
    bool is_new;            /* the name that a table gets by RENAME, or a partition by CONVERT */
    bool has_default_db;    /* the text has no database, so `db` is that of the event */
};

struct query_form {
    bool is_unknown; /* it may change tables that were not reported */
    /* It creates, alters, renames, empties or drops tables, their indexes or a database. */
    bool defines_tables;
    bool copies_rows; /* CREATE TABLE ... SELECT */
    /* If it has a list with commas, the number of names in each item: 1 for DROP, 2 for RENAME. */
    unsigned names_per_item;
    bool examines_rows; /* ALTER TABLE, or DDL for an index: it may fail because of the rows */
};

/* Calls `found` for each name, in the order of the text: the tables that the statement changes, and
 * the one whose definition it copies with LIKE. */
struct query_form query_each_name(const struct event_query *q, enum flavour flavour,
                                  void (*found)(void *arg, const struct query_name *name),
                                  void *arg);

/* Calls `found` for each table that follows the keyword REFERENCES. If its name cannot be read,
 * `table` is NULL. */
void query_each_parent(const struct event_query *q, enum flavour flavour,
                       void (*found)(void *arg, const struct query_name *name), void *arg);
/* Does the text have one of these words, such as "UNION|NEXT", outside of quotes and comments? */
bool query_has_word(const struct event_query *q, enum flavour flavour, const char *words);

/* May this QUERY_DDL have changed the columns, the keys or the rows of the table, or have put
 * another table in its place? False only if that is certain: the statement does not name the table
 * or its database as what it changes, or is one such as ANALYZE, OPTIMIZE, GRANT, CREATE TRIGGER,
 * or the addition of an index that is not unique. */
bool query_may_alter(const struct event_query *q, const char *db, const char *table);
/* May this QUERY_UPDATE have set that column of the table? */
bool query_may_assign(const struct event_query *q, const char *db, const char *table,
                      const char *column);
/* May this QUERY_DDL have removed a foreign key of a table that still exists? */
bool query_may_drop_foreign_key(const struct event_query *q);

#endif
