/* schema_query.h: asks the source about its tables, for clients of this node.
 *
 * A node has no tables. But some readers of the binlog ask the server that they read from for the
 * columns of a table. Each node passes such a query to the source itself, on a connection of its
 * own, which it opens when it is needed. The link that acknowledges commits is not involved.
 *
 * The daemon owns it; everything runs on its loop. */
#ifndef HOLDFAST_NODE_SOURCE_SCHEMA_QUERY_H
#define HOLDFAST_NODE_SOURCE_SCHEMA_QUERY_H

#include "protocol/wire/result.h"
#include "raft/cluster.h"

struct source_tables;

/* Called with the source's answer. If `answer` is NULL, there is none, and `error` says why. `code`
 * is then the source's error number, or 0 if the source was not reached. */
typedef void source_told(void *arg, const struct result *answer, uint16_t code, const char *error);

struct source_tables *source_tables_new(struct env *loop, struct cluster *cluster);
/* Sends a query. done() is called once, maybe inside this call. */
void source_tables_ask(struct source_tables *tables, const char *sql, source_told *done, void *arg);
/* Call this after the source has refused something. The next query then uses a new connection,
 * because a server checks privileges at the login. */
void source_tables_refused(struct source_tables *tables);
/* answers all queries that wait, with an error */
void source_tables_stop(struct source_tables *tables);
void source_tables_free(struct source_tables *tables);

#endif
