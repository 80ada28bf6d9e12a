/* node.h: the connection of a program to a Holdfast node.
 *
 * The owner fills in the first part of struct node, uses it on one thread, and calls node_close.
 * The connection is made when a statement needs it, even after it was lost. The functions return an
 * enum outcome. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_NODE_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_NODE_H

#include "protocol/admin/ports.h"
#include "tools/common/client/conn.h"
#include "tools/common/client/password.h"
#include "tools/common/client/report.h"
#include "tools/common/client/rows.h"

constexpr int NODE_ADDRS_MAX = 16;

/* How a connection uses TLS, as options give it. */
struct tls_choice {
    bool has_mode;
    enum tls_mode mode;
    const char *ca; /* path of the certificates to trust; NULL: those of the system */
};

/* Without a mode of its own, a choice means verify_ca if it has a CA, and otherwise preferred. */
enum tls_mode tls_choice_mode(const struct tls_choice *choice);

struct node {
    struct env_addr addrs[NODE_ADDRS_MAX]; /* tried in this order */
    size_t naddrs;
    /* Why no node of this machine could be chosen; addrs[0] is empty then. This is an error only
     * for a command that needs a node. */
    struct errmsg not_chosen;
    const char *user; /* NULL: root */
    char password[PASSWORD_SIZE];
    struct tls_choice tls;
    bool ignores_dates; /* see struct conn_opts */
    bool public_key;    /* for database servers; see struct conn_opts */
    unsigned timeout;   /* seconds, for connecting and for each answer */
    /* Seconds that are added to the timeout of each answer, for statements in which the node itself
     * has to wait, for example for a slow disk. */
    unsigned extra_time;
    double deadline;       /* no call waits beyond this time (clock_seconds); 0: there is none */
    bool takes_any_answer; /* the columns of answers are not checked */
    bool is_quiet;         /* failures are not reported; the caller finds them in `error` */

    struct conn *conn;         /* NULL: not connected */
    struct env_addr conn_addr; /* the address of `conn` */
    /* Why the last call failed. error_number: the node's answer to the statement; 0: the statement
     * got no answer, or the login failed. */
    unsigned error_number;
    bool unanswered; /* the statement was sent, but the connection was lost: it may have run */
    bool has_invalid_answer; /* a column of protocol/admin/columns.h was missing */
    int connect_error;       /* why no connection was made: a code of protocol/base/err.h */
    char error[8192];
};

/* Runs a statement, and prints nothing. After a failure the result is empty.
 * - OUTCOME_FAILED: the node has refused the statement (error_number is set) or the login, or
 *   a column is missing from its answer.
 * - OUTCOME_UNREACHABLE: there is no connection, or it was lost (`unanswered` is set). */
[[nodiscard]] int node_try(struct node *node, const char *sql, struct result *result);
/* Returns the name of the failure of the last call, which has returned `outcome`. */
enum error_name node_error_name(const struct node *node, int outcome);
/* Reports the failure of the last call, unless `outcome` is OUTCOME_OK. Returns `outcome`. */
int node_report(const struct node *node, int outcome);
/* node_try and node_report in one */
[[nodiscard]] int node_query(struct node *node, const char *sql, struct result *result);

/* Both connect now, unless there is a connection. Only node_connect reports a failure. */
[[nodiscard]] int node_open(struct node *node);
[[nodiscard]] int node_connect(struct node *node);
void node_close(struct node *node);
/* After a failure: has nobody listened at the node's socket? A node that hangs still listens. */
bool node_is_stopped(const struct node *node);

#endif
