/* replication.h: the steps that make a server a replica of a node, let it catch up, and end its
 * replication. They need server_look, and each can be run again. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_REPLICATION_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_REPLICATION_H

#include "tools/common/procedure/node_addresses.h"

/* MySQL's SOURCE_RETRY_COUNT: a replica must not give up while all nodes are down. */
constexpr int RETRY_FOR_EVER = 1000000;

bool replica_start(struct run *r, struct server *s);
bool replica_start_applier(struct run *r, struct server *s);
bool replica_stop(struct run *r, struct server *s);

/* Finds the address at which the server reaches a node: that of --via, else `usual`. NULL: else the
 * address that the leader advertises. */
bool replica_find_node(struct run *r, const struct server *s, const struct env_addr *usual,
                       struct env_addr *node);

struct replica_account {
    const char *user, *password;
    bool receiver_only; /* MySQL's applier keeps running, so its options are omitted */
    bool disables_list; /* stop using the list of sources (source_list.h), unless receiver_only */
};

/* The name of the account on the nodes that replica_follow_node makes for a server. */
void replica_account_name(const struct server *s, char user[32]);
/* That account may have been limited to tables. The rest of it stays, such as a hold. */
bool replica_lift_account_limit(struct run *r, const struct server *s);

/* Makes a password that a replica can store. */
bool replica_make_password(struct run *r, char password[64]);
/* Creates or renews an account that may replicate: on the server `on`, or on the nodes if that is
 * NULL. */
bool replica_make_account(struct run *r, struct server *on, const char *user, const char *password);
/* Changes only the password of an account on the nodes. */
bool replica_change_password_on_nodes(struct run *r, const char *user, const char *password);
/* Changes the password on the nodes, and waits until the node of this server has the new one. */
bool replica_set_password_on_nodes(struct run *r, const struct server *s, const char *user,
                                   const char *password);

/* Points the server at a node, and starts its replication, always by GTID. The server keeps its
 * account and its other options. Switch semi-sync off before: nobody acknowledges what a replica
 * applies, so it would wait and apply nothing more. */
bool replica_point(struct run *r, struct server *s, const struct env_addr *node);
/* Appends the CHANGE statement for that, without a newline. `account` may be NULL. */
void replica_put_source(const struct server *s, const struct env_addr *node,
                        const struct replica_account *account, struct buf *sql);
/* Appends the options for TLS, each after a comma; nothing if the server has a CA. */
void replica_put_tls(const struct server *s, struct buf *sql);
/* Appends the statements after which a replica can be protected as a source, each with a newline.
 * It stays read-only. */
void replica_put_detach(const struct server *s, struct buf *sql);
/* For a MariaDB source that was promoted by hand: makes its GTIDs continue after those that
 * it has applied. After RESET MASTER it would count from 1, and its commits would look like old
 * ones. */
bool replica_continue_numbers(struct run *r, struct server *s);

/* Makes any server, also an old source, a read-only replica of a node. Creates an account for it in
 * the cluster, and chooses the node (node_addresses.h). Needs server_open and run_read_cluster. */
bool replica_follow_node(struct run *r, struct server *s);
/* Moves a running replica from a node that is gone to this one. It keeps its account. */
bool replica_leave_lost_node(struct run *r, struct server *s, const struct env_addr *node);
/* Waits until the server has all transactions in r->held. may_point: if the server gets nothing
 * from its present source, does replica_follow_node. */
bool replica_catch_up(struct run *r, struct server *s, struct waiting *w, bool may_point);
/* The same without waiting, for a caller that watches several servers. Call it until it returns
 * true or the run fails. */
struct catch_up {
    bool may_point;
    uint64_t lacks;         /* transactions */
    double moved_at;        /* when that number last changed (clock_seconds) */
    double pointed_at;      /* when the server was pointed at a node; 0: it was not */
    double looked_at;       /* when its node was last checked */
    uint64_t read_position; /* of its receiver */
    double received_at;     /* when that last changed */
};
bool replica_has_caught_up(struct run *r, struct server *s, struct catch_up *c);
bool replica_has_unapplied(const struct server *s);
/* Returns what the server has received and not applied; the caller frees it. */
struct gtid_set *replica_unapplied(const struct server *s);
/* Returns the transactions that come before the nodes' oldest file; the caller frees them. */
struct gtid_set *replica_purged_on_nodes(struct run *r);
/* Lets the server apply its whole relay log, and stops its replication. */
bool replica_drain(struct run *r, struct server *s, struct waiting *w);
/* Waits until the server is connected to its source, and applies what it gets. */
bool replica_await_running(struct run *r, struct server *s, double seconds);

#endif
