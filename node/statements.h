/* statements.h: the table of all statements, which names the handlers of all services. */
#ifndef HOLDFAST_NODE_STATEMENTS_H
#define HOLDFAST_NODE_STATEMENTS_H

#include "node/admin/handler.h"

extern const struct sql_language SQL_LANGUAGE;

/* These are sql_dispatch and sql_find_marks (node/admin/sql.h) for SQL_LANGUAGE. */
enum sql_outcome sql_execute(struct sql_session *session, const char *text, size_t n,
                             struct reply *reply, struct sql_statement **statement);
bool sql_prepare(struct sql_session *session, const char *text, size_t n, struct reply *reply,
                 size_t **marks, size_t *n_marks);

#endif
