/* semi_sync.h: the steps that concern semi-sync on a source: the plugin, its settings, its
 * counters.
 *
 * Each step can be run again on a server where it has run already, or has run only in part. That is
 * how a second process finishes the work of one that died. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SEMI_SYNC_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SEMI_SYNC_H

#include "tools/common/procedure/server.h"

/* Installs the plugin, switched off, unless the server has it. Adds its undo. */
bool semi_sync_install(struct run *r, struct server *s);

/* The variables that make commits wait for ACKs, in the order in which they are set. */
enum { SEMI_SYNC_WAIT_POINT, SEMI_SYNC_NO_REPLICA, SEMI_SYNC_TIMEOUT, SEMI_SYNC_ENABLED };
constexpr int SEMI_SYNC_VARIABLES = SEMI_SYNC_ENABLED + 1;

struct semi_sync_settings {
    struct {
        char name[64];
        char value[200]; /* "": leave the variable as it is */
    } variables[SEMI_SYNC_VARIABLES];
};

/* Returns the settings that protect a server. give_up_after: the timeout in seconds; 0: the longest
 * that the server accepts. */
struct semi_sync_settings semi_sync_protecting(const struct server *s, uint64_t give_up_after);
/* Sets them with one statement. lasting: with SET PERSIST, if the server has it. */
bool semi_sync_apply(struct run *r, struct server *s, const struct semi_sync_settings *settings,
                     bool lasting);
/* Both in one, with the timeout of the cluster's setting give_up_after. */
bool semi_sync_switch_on(struct run *r, struct server *s, bool lasting);

/* Switches semi-sync off, lastingly if the server can. Commits that wait return OK then. So unless
 * that is the purpose, call semi_sync_check_no_waiting first. */
bool semi_sync_switch_off(struct run *r, struct server *s);

struct semi_sync_counters {
    uint64_t acknowledged, timed_out; /* commits */
    uint64_t clients;                 /* semi-sync replicas */
    uint64_t waiting;                 /* commits that wait for an ACK now */
    bool on;                          /* commits do wait: it is enabled, and has not timed out */
};

/* All are 0 without the plugin, and after a failure. */
struct semi_sync_counters semi_sync_count(struct run *r, struct server *s);
/* The number of ACKs that a commit waits for. r->rows has the variable afterwards. */
uint64_t semi_sync_acks_wanted(struct run *r, struct server *s);
/* Fails if commits wait on a server that the cluster does not acknowledge. */
bool semi_sync_check_no_waiting(struct run *r, struct server *s);
/* Waits until the cluster acknowledges this server's commits. */
bool semi_sync_await_cluster(struct run *r, struct server *s);
/* Refuses to take a replica away from a source that waits for its ACKs, and gets none from the
 * cluster. That is the normal state during a trial in copy mode. Needs server_open. */
bool semi_sync_check_acks_not_needed(struct run *r, const struct server *s);
/* Switches off the replica's side, s->acknowledges. If the configuration file has it, it is on
 * again after a restart, which does no harm below a node. */
bool semi_sync_stop_acks(struct run *r, struct server *s);

#endif
