/* source_impl.h: private to source_*.c: the simulated source. */
#ifndef HOLDFAST_SIM_SOURCE_IMPL_H
#define HOLDFAST_SIM_SOURCE_IMPL_H

#include "protocol/wire/auth_server.h"
#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"
#include "tests/sim/source_sim.h"

constexpr int SOURCE_OUT_MOST = 256 << 10; /* maximum number of bytes that wait for a slow reader */

enum session_state { SESSION_LOGIN, SESSION_COMMAND, SESSION_DUMP };

struct session {
    struct source_run *run;
    struct session *next;
    struct env_stream *stream;
    struct wire *wire;
    struct server_auth *auth;
    enum session_state state;
    uint32_t thread_id, caps;
    bool over;          /* close it after the present packet */
    bool awaits_answer; /* see struct source_model */
    /* the user variables that the client has SET */
    struct duration heartbeat_period;
    bool checksum_set, semi_sync, has_connect_state;
    unsigned capability;
    char uuid[64];
    char connect_state[1024];
    /* the state of the client's dump */
    struct env_timer heartbeat;
    uint32_t server_id;
    uint16_t dump_flags;
    size_t file;
    uint64_t pos;
    size_t next_txn;       /* index of the next transaction to send */
    struct gtid_set *have; /* the transactions that the reader has; NULL: it reads by position */
    /* skipped: transactions were left out since the last event. started: a transaction was sent. */
    bool skipped, created_0, started;
    size_t *asked; /* transactions whose last event has asked for an ACK on this connection */
    size_t n_asked;
};

/* A client that commits. */
struct client {
    struct env_timer timer;
    struct source_run *run;
    /* queued: it commits with the next group. waiting: it waits for the ACK of `txn`. */
    bool queued, waiting;
    size_t txn;
};

/* The state of one process. */
struct source_run {
    struct source_sim *source;
    struct sim_process *process;
    struct env *env;
    struct env_listener *listener;
    struct session *sessions;
    struct client *clients;
    struct env_timer commit;  /* writes the commits of all queued clients */
    bool commit_soon;         /* that timer is running */
    struct env_timer ordered; /* carries out `orders` */
    struct order *orders;     /* from the test */
    size_t first_txn;         /* older transactions do not ask for an ACK */
    uint32_t next_thread;
};

/* Turns the source into a part of a larger model (tests/sim/service/mysqld.h). The model then
 * decides who may log in, and judges whether a commit was lost. */
struct source_model {
    void (*started)(void *arg, struct env *env);
    void (*stopping)(void *arg);
    /* The model answers, now or later, and then calls sim_session_answered. */
    void (*query)(void *arg, struct session *s, const char *text, size_t n);
    void (*session_ended)(void *arg, struct session *s);
    void (*acked)(void *arg);
    bool (*admits)(void *arg, const char *user);
};

struct source_sim {
    struct sim *sim;
    struct sim_host *host;
    struct source_sim_options options;
    struct history *history;
    struct account_secret secret;
    struct source_run *run; /* NULL: not running */
    struct rng rng;
    size_t load, acked, sent; /* see source_sim_load, _acked, _sent */
    char acker[64];           /* uuid of the reader that sent the last ACK packet */
    uint64_t acks, dumps;
    size_t (*floor)(void *arg);
    void *floor_arg;
    void (*witness)(void *arg, size_t txns, const char *how);
    void *witness_arg;
    const struct source_model *model; /* may be NULL */
    void *model_arg;
};

/* True if this process is not a ghost. Only then may it change the history and the record of
 * ACKs. */
bool run_lives(const struct source_run *run);
void source_acked(struct source_sim *source, size_t txns, const char *how);
void source_pump_dumps(struct source_run *run);
void sim_session_new(void *owner, struct env_socket *socket); /* a connection was accepted */
void sim_session_free(struct session *s);
void sim_session_send(struct session *s);
void sim_session_answered(struct session *s);

/* source_query.c */
void sim_session_query(struct session *s, const char *text, size_t n);

/* source_dump.c */
void sim_dump_begin(struct session *s, const struct packet *p);
void sim_dump_ack(struct session *s, const struct packet *p);
void sim_dump_pump(struct session *s); /* sends as much as the reader takes */
void sim_dump_heartbeat(struct session *s);
/* Ends a dump, because the server shuts down or, with `error`, because the same reader has begun a
 * newer dump. */
void sim_dump_end(struct session *s, bool error);

#endif
