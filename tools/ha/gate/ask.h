/* ask.h: asks the cluster about the server on this machine, without ever waiting long.
 *
 * Each call is one attempt with one node. After a failure the next call takes the next node: the
 * one that was asked may be running, but be cut off from the majority. A failure does not fail the
 * run; `error` says what it was.
 *
 * Between ask_begin and ask_end, r->node has only the address of the current node, and a short
 * timeout. */
#ifndef HOLDFAST_TOOLS_HA_GATE_ASK_H
#define HOLDFAST_TOOLS_HA_GATE_ASK_H

#include "protocol/policy/durability.h"
#include "tools/ha/gate/feeder.h"
#include "tools/server/host/local_server.h"

/* The answer of a majority about the server: its row of SHOW SERVERS. */
struct standing {
    enum server_role role;
    enum leave_state leaving;
    enum rebuild_verdict rebuild;
    uint64_t replaced_by; /* the number of a source change */
    bool gate;            /* the cluster knows that it has the gate */
    bool crashed;         /* the cluster has not opened it since a crash */
    bool strict_gtids;    /* see local_strict_read */
    bool stays_offline;   /* see struct start_facts */
    bool forbids_writes;  /* see decide_forbidding_writes */
    bool must_end;        /* it was replaced as the source, and may still run as one */
    bool keeps_barrier;   /* it is the source, and its barrier has to be armed after a restart */
    /* The source has committed nothing beyond this position, where the cluster's copy ends. "":
     * that is not known. */
    char acked_file[NAME_MAX + 1];
    uint64_t acked_position;
    enum sync_state durability;
    char note[400]; /* the last one of ask_tell_durability */
    bool may_relax;
    char doubt[256]; /* why an unrecovered server may have commits that the cluster lacks; "": it
                        has none */
};

struct asker {
    struct run *r;
    uint32_t server_id;
    struct env_addr addrs[NODE_ADDRS_MAX];
    size_t n, at;    /* n is 0 if the credentials could not be read */
    const char *dir; /* the data directory, which has the nodes' IP addresses; may be NULL */
    bool uses_name[NODE_ADDRS_MAX]; /* the next attempt with that node ignores its IP address */
    unsigned timeout;               /* that of r->node before ask_begin */
    char error[400];                /* one line */
    bool denied; /* the last attempt failed for a reason that needs an operator */
};

#define LOCAL_ASKER(name) __attribute__((cleanup(ask_end))) struct asker name

struct asker ask_begin(struct run *r, uint32_t server_id);
struct asker ask_begin_for(struct run *r, const struct local_server *s); /* needs no name server */
void ask_end(struct asker *a); /* also closes the connection */

/* Sends "ALTER SERVER n " and the given words. */
[[nodiscard]] bool ask_alter(struct asker *a, const char *fmt, ...) PRINTF_LIKE(2);
/* True: a majority has answered. */
[[nodiscard]] bool ask_state(struct asker *a, struct standing *state);
/* ask_state with each node, until one answers. */
[[nodiscard]] bool ask_state_of_any(struct asker *a, struct standing *state);
/* Sends ALTER SERVER with the verb STARTS or STARTED. */
[[nodiscard]] bool ask_tell_start(struct asker *a, const char *verb, const struct local_server *s,
                                  struct start_news news);
/* `note`: why the gate cannot take the next step, or "". Nothing is sent if `known`, which may be
 * NULL, has both values already. */
[[nodiscard]] bool ask_tell_durability(struct asker *a, const struct standing *known,
                                       enum sync_state state, const char *note);
/* Tells the nodes that an operator is overriding this server's gate, so that they do not fail over
 * automatically. Without a majority, each node that answers stores that for the next leader. */
void ask_report_override(struct asker *a, bool has_majority);
/* Renews the list of nodes (node_list.h), if the gate has one. Call it only after a majority has
 * answered: a node that is cut off may not know the present members. False: this gate has no list.
 */
bool ask_renew_nodes(struct asker *a, const struct local_server *s, struct guard_memory *memory);
/* True only if the leader has reached the server with this server_id, and the lock is not there
 * (local_server_take_lock). a->error then names that server. */
bool ask_is_other_server(struct asker *a, const char *lock);

#endif
