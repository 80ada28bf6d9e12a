/* new_node.h: the steps that init.c and join.c share. Each returns an enum outcome, and has
 * reported a failure. In a dry run they only print what they would change.
 *
 * The files are written in this order, each one durably:
 * 1. NAME.pending has the chosen ports, and the claim for the token. It says that an interrupted
 *    command has left whatever follows.
 * 2. NAME.secret; for init also NEW_CLUSTER_FILE in the data directory.
 * 3. NAME.conf. From now on the machine has this cluster.
 * NAME.pending is removed when the node is a member. */
#ifndef HOLDFAST_TOOLS_SETUP_NEW_NODE_H
#define HOLDFAST_TOOLS_SETUP_NEW_NODE_H

#include "protocol/admin/token.h"
#include "tools/setup/setup.h"

#include <sys/types.h>

#define PENDING_SUFFIX ".pending"

struct new_node {
    const struct setup_options *options;
    struct setup_result *result;
    struct local_cluster *cluster; /* in `result` */
    char dir[LOCAL_PATH_SIZE];     /* of the configuration files */
    bool is_init;
    bool detached; /* there is no systemd */
    uid_t uid;     /* the user of holdfastd */
    gid_t gid;
    int lock;                       /* on `dir`; -1: not held */
    struct local_clusters clusters; /* that were there when the lock was taken */
    struct env_addr address;        /* from the options; port 0: any */
    uint16_t client_port;           /* from the options; 0: any */

    /* known after new_node_name */
    char pending[LOCAL_PATH_SIZE + 2 * LOCAL_NAME_SIZE],
        secret[LOCAL_PATH_SIZE + 2 * LOCAL_NAME_SIZE];
    bool was_pending; /* an earlier command has left NAME.pending */
    char claim[2 * TOKEN_CLAIM_BYTES + 1];
};

void new_node_close(struct new_node *n);
#define LOCAL_NEW_NODE(name) \
    __attribute__((cleanup(new_node_close))) struct new_node name = {.lock = -1}

/* Checks the options and the machine, and waits until no other init or join writes files here. */
[[nodiscard]] int new_node_open(struct new_node *n, const struct setup_options *options,
                                struct setup_result *result);
/* Fills in n->cluster: from its configuration, if the machine has one (result->existed). */
[[nodiscard]] int new_node_name(struct new_node *n, const char *name);
/* Refuses if files of an earlier node are in the way. Otherwise chooses the ports, from the given
 * ones on, and writes NAME.pending. */
[[nodiscard]] int new_node_reserve(struct new_node *n, uint16_t client_port, uint16_t member_port);
[[nodiscard]] int new_node_write_secret(struct new_node *n, struct span secret);
/* see protocol/admin/first_start.h */
[[nodiscard]] int new_node_write_first_start(struct new_node *n);
/* The node asks `member` whenever its data directory is empty. `token_id` is NULL for init. */
[[nodiscard]] int new_node_write_config(struct new_node *n, const struct env_addr *member,
                                        const char *token_id);
/* Starts the node and holdfast-watch, connects `node`, and waits until the node has its role. */
[[nodiscard]] int new_node_start(struct new_node *n, struct node *node);
[[nodiscard]] int new_node_finish(struct new_node *n); /* removes NAME.pending */

/* Does the data directory have a file, other than `except` (may be NULL)? */
bool new_node_has_data(const struct new_node *n, const char *except);
/* Reports `why`, and what is to be deleted before the name can be used for a new node. */
int new_node_refuse(const struct new_node *n, const char *why);
void new_node_say(const struct new_node *n, const char *fmt, ...) PRINTF_LIKE(2);

#endif
