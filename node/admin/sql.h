/* sql.h: runs statements. One table (node/statements.c) has a row for each of them: its first
 * words, the privilege that it needs, the thread that runs it, its handler and its help.
 *
 * Some statements need only the session and the view (SELECT @@..., SET @..., SHOW VARIABLES). They
 * run on the session's worker. Others need the cluster, the source or the replicas (SHOW REPLICA
 * STATUS, CHANGE REPLICATION SOURCE, CREATE USER). They run on the loop.
 *
 * The loop also sends the source its ACKs, and commits on the source wait for these. So the loop
 * must not do any computation that a client can prolong. If a statement on a worker needs a value
 * that only the loop knows, such as the GTIDs that are held, it asks the loop for this value and
 * runs again.
 *
 * Case, blanks, comments and a semicolon at the end of a statement are ignored. */
#ifndef HOLDFAST_NODE_ADMIN_SQL_H
#define HOLDFAST_NODE_ADMIN_SQL_H

#include "node/sql/sql_session.h"

/* Runs a statement on its worker, or prepares it for the loop. An error is a reply, too: for
 * example 1064 if the statement cannot be read, or 1227 if the account lacks a privilege. */
enum sql_outcome sql_dispatch(const struct sql_language *language, struct sql_session *session,
                              const char *text, size_t n, struct reply *reply,
                              struct sql_statement **statement);
/* Makes the final reply on the worker, from the data that the loop has sent. Takes `from_loop`. */
enum sql_outcome sql_finish_on_worker(struct sql_session *session, struct reply *from_loop,
                                      struct reply *reply, struct sql_statement **statement);

/* Checks a statement that is to be prepared, and finds the question marks of its parameters. *marks
 * gets their positions in the text; the caller frees it. False: *reply has the error. */
bool sql_find_marks(const struct sql_language *language, struct sql_session *session,
                    const char *text, size_t n, struct reply *reply, size_t **marks,
                    size_t *n_marks);

/* Runs a statement on the loop. It replies with control_reply, either at once or later, for example
 * when a log entry has been applied. */
void sql_run(struct control *control, struct sql_request *request);
/* The same for a statement that no worker has read. request->worker must be the loop. */
void sql_run_as(struct control *control, struct sql_session session, const char *text, size_t n,
                struct sql_request *request);
/* Call this when this node has applied a log entry: statements may be waiting for its GTIDs. */
void sql_wait_applied(struct control *control);
/* Called when the node closes: replies to all waiting statements. */
void sql_wait_stop(struct control *control);

#endif
