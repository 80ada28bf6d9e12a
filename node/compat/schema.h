/* schema.h: how statements about databases and tables get the source's answer.
 *
 * On the worker, schema.c and schema_select.c read the client's statement and write a query for the
 * source. They write conditions with schema_text.c. schema_ask.c sends the query, and makes the
 * reply. If the source cannot tell the columns of a table, schema_from_binlog.c looks for them.
 *
 * An account that is limited to tables learns only about those. A statement that names another
 * table is refused, and the rows about other tables are removed from the source's answer. */
#ifndef HOLDFAST_NODE_COMPAT_SCHEMA_H
#define HOLDFAST_NODE_COMPAT_SCHEMA_H

#include "node/admin/handler.h"

static inline bool schema_is_limited(const struct sql_session *session)
{
    return sql_session_tables(session).patterns != NULL;
}

/* May the session's account know this table? With `table` NULL: this database? */
static inline bool schema_may_know(const struct sql_session *session, const char *db,
                                   const char *table)
{
    struct table_list tables = sql_session_tables(session);
    return table_list_has(&tables, db, table);
}

/* ---- schema_ask.c ---- */

/* Where a row of the answer says which database or table it is about. */
enum schema_rows {
    SCHEMA_ROWS_ALLOWED,   /* nowhere: the account may see all rows */
    SCHEMA_ROWS_DATABASES, /* the first column is a database */
    SCHEMA_ROWS_TABLES,    /* the first column is a table of the database `db` */
    /* The last two columns are a database, and a table or NULL. The client did not ask for them. */
    SCHEMA_ROWS_TAGGED
};

/* How the source's answer is to be understood. */
struct schema_expectation {
    /* The query is about one table. So an answer with rows is complete, even if the cluster's
     * account does not see all tables. */
    bool one_table;
    char must_exist[140]; /* "db.table": an answer without rows is error 1146; "": it is valid */
    enum schema_rows rows;
    const char *db; /* belongs to the statement; NULL: the session's database */
    /* Only for SCHEMA_ROWS_TAGGED: the client's LIMIT. The source would count hidden rows too. */
    uint64_t skip, count;
};

/* Ends a handler on the worker: the statement goes to the source as `sql`. `columns` is a SELECT
 * that the binlog may answer if the source does not, or NULL. */
void schema_ask(struct sql_call *call, struct buf *sql, const struct schema_expectation *expected,
                const char *columns);

/* ---- schema_text.c ---- */

/* Takes expressions from the call, and writes them anew. Stops at the end of the statement, or
 * before one of the words in `until` ("WHERE|ORDER"). Error 1235 for anything that is not harmless.
 */
void schema_put_expressions(struct sql_call *call, struct buf *sql, const char *until);
/* Sets error 1235 for the next token. */
void schema_refuse_token(struct sql_call *call);

#endif
