/* puppet_sim.h: a cluster member that is played by a test. It accepts connections from a real
 * member, and makes connections itself. It sends whole messages or any other bytes, and remembers
 * what it received.
 *
 * Owner: the test; it outlives the process of the puppet. Between steps the test may read all
 * fields and call these functions. */
#ifndef HOLDFAST_SIM_PUPPET_SIM_H
#define HOLDFAST_SIM_PUPPET_SIM_H

#include "raft/core/message.h"
#include "tests/sim/env_sim.h"

constexpr int PUPPET_CONNS = 256;

/* How the puppet answers a hello, the first message on a connection. */
enum puppet_manner {
    PUPPET_WELCOMES,
    PUPPET_IS_SILENT,
    PUPPET_HANGS_UP,
    PUPPET_BABBLES, /* sends bytes that are not a message */
    PUPPET_REFUSES,
};

struct puppet_conn {
    struct puppet *puppet;
    struct env_stream *stream;
    bool ours;          /* made by the puppet */
    struct duration at; /* when it began */
    bool closed;
    struct instant closed_at;
    struct buf in, first;                  /* first: sent as soon as the connection exists */
    uint64_t bytes, frames[MESSAGE_KINDS]; /* received */
    struct message_hello hello;
    struct message_refusal refusal;
};

struct puppet {
    struct sim_host *host;
    struct env *env; /* NULL: the process does not run */
    struct env_listener *listener;
    uint64_t id;
    struct message_hello welcome; /* what the puppet says about itself in its answer to a hello */
    struct message_refusal refusal;
    /* the answer to a node that wants to join the cluster; NULL: no answer */
    const struct message_join_answer *join;
    const char *listen;
    enum puppet_manner manner;
    bool mute;   /* does not answer reports */
    bool paused; /* does not read on connections that it accepts from now on */
    struct puppet_conn conns[PUPPET_CONNS];
    size_t n;
};

/* It listens on port 1 of its host unless `listen` is changed, and welcomes other members. */
struct puppet *puppet_new(struct sim_host *host, uint64_t id);
void puppet_free(struct puppet *puppet); /* call it after sim_free */
void puppet_start(struct puppet *puppet);

/* Connects to `target` ("host:port"), and then sends the bytes in `first`, if there are any.
 * `first` is empty afterwards. */
struct puppet_conn *puppet_call(struct puppet *puppet, const char *target, struct buf *first);
/* Connects, and begins with a hello. */
struct puppet_conn *puppet_hello(struct puppet *puppet, const char *target,
                                 const struct message_hello *hello);
void puppet_say(struct puppet_conn *conn, struct buf *bytes); /* `bytes` is empty afterwards */

/* Returns the newest connection that the other side has made; NULL: there is none. */
struct puppet_conn *puppet_newest(struct puppet *puppet);
size_t puppet_taken(const struct puppet *puppet); /* how many connections the other side has made */

#endif
