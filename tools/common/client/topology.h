/* topology.h: the source, the nodes and the replicas, as one node knows them (SHOW TOPOLOGY). This
 * is the data. Its human-readable forms are elsewhere: tools/cli/cmd_server_list.c, and the
 * status page.
 *
 * The caller owns the struct, which must be zero-initialized. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_TOPOLOGY_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_TOPOLOGY_H

#include "protocol/admin/states.h"
#include "tools/common/client/node.h"
#include "tools/common/client/out.h"

/* docs/json.md explains the fields. A text is "" if it is unknown. */
struct topology_item {
    enum topology_kind kind;
    uint64_t id; /* the id of a node, or a server_id */
    const char *address, *role, *state, *version;

    /* only for a replica */
    uint64_t node; /* 0: it reads from no node */
    const char *upstream, *unsent_bytes, *error;
    const char *verification, *verified_ago, *verify_percent;
    const char *verify_seconds;
    bool known, candidate, has_lag, lag_is_exact;
    enum replication_state replication;
    uint64_t lag, delay; /* seconds */
};

struct topology {
    struct result rows;          /* has the texts */
    struct topology_item *items; /* the source if one is set, the nodes, the replicas */
    size_t n;
};

/* Replaces the topology. Returns an enum outcome, and has reported a failure; then it is empty. */
[[nodiscard]] int topology_read(struct node *node, struct topology *t);
void topology_free(struct topology *t);
#define LOCAL_TOPOLOGY(name) __attribute__((cleanup(topology_free))) struct topology name = {.n = 0}

/* Could a tool that waits for replicas wait for this one? Not for a former source, for a client
 * that has left, or for a replica that is delayed on purpose. */
bool topology_is_awaited(const struct topology_item *item);

/* The one word for the role of a replica, and the one for its state. `stored` is the column State
 * of SHOW SERVERS, and `connection` its state on a node; either may be "". */
const char *topology_role_word(const char *stored, bool is_candidate);
const char *topology_state_word(const char *stored, enum replication_state seen,
                                const char *connection);

/* "12 min ago", "no" or "differs", for a row of SHOW TOPOLOGY or SHOW SERVERS; "": unknown. */
void topology_describe_verification(const struct result *rows, size_t row, char *text, size_t size);

void topology_json_number(struct json *j, const char *key, bool known, uint64_t number);
/* Adds what a login on the replica has shown to an open object. */
void topology_json_replication(struct json *j, const struct topology_item *item);
void topology_put_json(const struct topology *t, struct buf *out); /* a whole document */

#endif
