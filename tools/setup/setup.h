/* setup.h: `holdfast init` and `holdfast join`, which give this machine a node of a cluster.
 *
 * Both can be repeated after an interruption at any point. They never replace a setting that an
 * operator has written, and never delete data. They print their steps, unless `json` is set. They
 * return an enum outcome, and have reported a failure. */
#ifndef HOLDFAST_TOOLS_SETUP_SETUP_H
#define HOLDFAST_TOOLS_SETUP_SETUP_H

#include "tools/common/client/node.h"
#include "tools/setup/service.h"

/* NULL, 0 and false: not given. */
struct setup_options {
    const char *dir, *name, *site;
    const char *address;     /* HOST[:PORT], where the other members reach the node */
    const char *client_port; /* where replicas reach it */
    unsigned wait;           /* seconds */
    bool dry_run, json;
};

struct setup_result {
    struct local_cluster cluster; /* id 0: a dry run, in which the cluster has not chosen one */
    struct service service;
    bool existed;   /* the configuration was there already */
    bool is_voter;  /* false: a standby, or a dry run */
    size_t voters;  /* of the cluster */
    char page[320]; /* the URL of holdfast-watch; "": it could not be started */
};

/* Afterwards `node` is connected to the new node, except in a dry run. */
[[nodiscard]] int setup_init(const struct setup_options *options, struct node *node,
                             struct setup_result *result);
/* `token` NULL or "-": it is read from standard input. */
[[nodiscard]] int setup_join(const struct setup_options *options, const char *member,
                             const char *token, struct node *node, struct setup_result *result);

/* Appends, for people, what a node of this machine leaves behind: its service and its files. */
void setup_list_remains(const char *dir_option, const struct local_cluster *cluster,
                        struct buf *out);

#endif
