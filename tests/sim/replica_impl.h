/* replica_impl.h: private to replica_*.c: the simulated replica. */
#ifndef HOLDFAST_SIM_REPLICA_IMPL_H
#define HOLDFAST_SIM_REPLICA_IMPL_H

#include "protocol/wire/auth_client.h"
#include "protocol/wire/command.h"
#include "protocol/binlog/event.h"
#include "protocol/wire/result.h"
#include "protocol/binlog/txn.h"
#include "protocol/wire/wire.h"
#include "tests/sim/replica_sim.h"

enum replica_state { REPLICA_IDLE, REPLICA_LOGIN, REPLICA_ASK, REPLICA_STREAM };

/* The state of one process. */
struct replica_run {
    struct replica_sim *replica;
    struct sim_process *process;
    struct env *env;
    /* begins the next attempt to connect, or ends a connection that is silent for too long */
    struct env_timer timer;
    struct env_timer pause; /* ends a pause in reading */
    enum replica_state state;
    struct env_stream *stream;
    struct wire *wire;
    struct client_auth *auth;
    struct result result;
    uint32_t caps;
    size_t step;    /* index of the present question in replica_sim.c */
    bool semi_sync; /* the server uses semi-sync too */
    /* replica_stream.c */
    uint8_t seq; /* of the next packet */
    struct event_format format;
    bool has_format;
    bool placed; /* a ROTATE has said which file and position come next */
    size_t file;
    uint64_t pos;
    bool in_txn;
    struct txn txn; /* only with options.expects */
};

struct replica_sim {
    struct sim *sim;
    struct sim_host *host;
    struct replica_sim_options options;
    struct history *truth;
    struct replica_run *run;
    struct rng rng;
    char uuid[UUID_TEXT_SIZE];
    size_t received, seen; /* see replica_sim_received, replica_sim_seen */
    size_t from;           /* it asks for no file before this one */
    bool forgot;           /* it has forgotten transactions since it was set up */
    unsigned set_ups, refusals;
    struct duration served; /* when it last got an event */
    size_t target;          /* index in options.targets */
    uint64_t connects, dumps;
};

bool replica_lives(const struct replica_run *run);
void replica_send(struct replica_run *run);
void replica_ask_next(struct replica_run *run);
/* Closes the connection, and tries again later. */
void replica_again(struct replica_run *run, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Called when the replica was refused because it lacks purged transactions. Sets it up again, as if
 * from a backup. False: the server had no reason to refuse it. */
bool replica_set_up(struct replica_sim *replica);

/* replica_stream.c */
void replica_stream_begin(struct replica_run *run);
/* returns 0, or an error after the connection was closed */
int replica_stream_packet(struct replica_run *run, const struct packet *p);

#endif
