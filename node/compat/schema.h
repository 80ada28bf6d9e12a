/* schema.h: how statements about databases and tables get the source's answer.
 *
 * On the worker, schema.c and schema_select.c read the client's statement and write a query for the
 * source. They write conditions with schema_text.c. schema_ask.c sends the query, and builds the
 * reply. If the source cannot provide the columns of a table, schema_from_binlog.c looks for them.
 *
 * An account that is limited to tables learns only about those. A statement that names another
 * table is refused, and the query for a list gets a condition that leaves the other tables out. */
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

/* How the source's answer is to be understood. */
struct schema_expectation {
    /* The query is about one table. So an answer with rows is complete, even if the cluster's
     * account does not see all tables. */
    bool one_table;
    char must_exist[140]; /* "db.table": an answer without rows is error 1146; "": it is valid */
    /* Only rows whose first column matches this pattern are passed on; NULL: all rows. It belongs
     * to the statement. */
    const char *like;
    bool quoted_defaults; /* the column Default is SQL text, which has to be turned into a value */
};

/* Ends a handler on the worker: the statement goes to the source as `sql`. `columns` is a SELECT
 * that the binlog may answer if the source does not, or NULL. */
void schema_ask(struct sql_call *call, struct buf *sql, const struct schema_expectation *expected,
                const char *columns);

/* ---- schema_text.c ---- */

/* Where a row of a list says which database and table it is about. */
struct schema_rows {
    const char *db_column; /* NULL: all rows are about `db` */
    const char *db;
    const char *table_column; /* NULL: the rows are about databases */
};

/* Each of these takes a part of the statement from the call, and writes it anew. Error 1235 for
 * anything that is not harmless. */
void schema_put_select_list(struct sql_call *call, struct buf *sql);
/* [WHERE condition]. Call it, or schema_put_like, for every list: it also hides the rows that the
 * account may not see. */
void schema_put_where(struct sql_call *call, struct buf *sql, const struct schema_rows *rows);
/* the pattern after SHOW ... LIKE */
void schema_put_like(struct sql_call *call, struct buf *sql, const struct schema_rows *rows);
void schema_put_order(struct sql_call *call, struct buf *sql); /* [ORDER BY ...] */
/* Sets error 1235 for the next token. */
void schema_refuse_token(struct sql_call *call);

#endif
