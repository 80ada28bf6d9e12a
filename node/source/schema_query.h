/* schema_query.h: asks the source about its tables, for clients of this node.
 *
 * A node has no tables. But some readers of the binlog ask the server that they read from for its
 * databases, tables and columns. Each node passes such a query to the source itself, on a dedicated
 * connection, which it opens when it is needed. That connection has its own thread, because an
 * answer can be megabytes long, and the loop acknowledges commits.
 *
 * The daemon owns the struct, and calls all functions on its loop. */
#ifndef HOLDFAST_NODE_SOURCE_SCHEMA_QUERY_H
#define HOLDFAST_NODE_SOURCE_SCHEMA_QUERY_H

#include "protocol/wire/result.h"
#include "raft/cluster.h"

struct source_tables;

struct source_answer {
    const struct result *rows; /* NULL: there is no answer, and `error` says why */
    uint16_t code;             /* the source's error number; 0: the source was not reached */
    const char *error;
    /* The cluster's account may see all databases and tables. Otherwise the source leaves rows out,
     * and does not say so. */
    bool sees_all;
    bool sees_whole_tables;  /* it sees all columns of a table, or none */
    const char *host, *user; /* the source and the cluster's account there, for messages */
};

/* Runs on the connection's thread, or inside source_tables_ask. The answer is valid until this
 * function returns. */
typedef void source_told(void *arg, const struct source_answer *answer);

struct source_tables *source_tables_new(struct env *loop, struct cluster *cluster);
/* Sends a query. done() is called once. */
void source_tables_ask(struct source_tables *tables, const char *sql, source_told *done, void *arg);
/* Answers all queries that wait with an error, and ends the thread. */
void source_tables_stop(struct source_tables *tables);
void source_tables_free(struct source_tables *tables);

#endif
