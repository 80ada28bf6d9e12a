/* worker.h: a worker: a thread that serves clients, with its own loop (env), sessions, subscription
 * to the store, and view of the replicated state.
 *
 * serve.c makes and frees the worker on the loop. Between worker_open and closed(), only the
 * worker's thread uses this struct, except for the fields that never change. The loop sends orders
 * to a worker, and a worker sends notes to the loop. Both arrive in the order in which they were
 * sent. */
#ifndef HOLDFAST_NODE_SERVE_WORKER_H
#define HOLDFAST_NODE_SERVE_WORKER_H

#include "node/serve/budget.h"
#include "node/serve/serve.h"
#include "protocol/policy/throttle.h"
#include "storage/fileset.h"

#include <pthread.h>
#include <sys/queue.h>

struct session;
struct dump;

constexpr int WORKER_BUCKETS = 256;
constexpr int SENT_AWAY_SLOTS = 1021;

/* The part of `struct serve` that may outlive it. A statement that runs on the loop, and a dump
 * that waits for the cluster, each hold a reference: their answers may arrive after serve_close. */
struct serve_anchor {
    _Atomic unsigned refs;
    struct serve *serve;                  /* used on the loop; NULL after serve_close has begun */
    _Atomic size_t queue_each, queue_all; /* see struct serve_limits */
    struct budget budget;                 /* memory of all sessions, without the queues of dumps */
    struct throttle *throttle;            /* for the logins on all workers */
    pthread_mutex_t throttle_lock;
    /* The server ids of the replicas that a stale node has just disconnected, each at its id modulo
     * the size. A replica whose entry is overwritten is merely disconnected once more. */
    _Atomic uint32_t sent_away[SENT_AWAY_SLOTS];
};

struct worker {
    /* These fields never change after worker_open. */
    struct env *env;
    struct env *loop;
    struct serve *serve; /* is sent back with each note; a worker must not look inside */
    struct serve_anchor *anchor;
    const struct serve_host *host;
    struct store *store;
    uint32_t own_uid; /* user id of the daemon */
    /* number of workers; a session belongs to the worker number connection_id % count */
    unsigned count;
    void (*take_note)(struct env_msg *msg); /* called on the loop for each note, which it frees */
    void (*closed)(struct worker *worker);  /* called on the loop, at the very end */

    struct view *view;
    char *stale; /* why this node is stale (staleness.h); NULL: it is not */
    /* Time of the last log line about a failed login. Failures in the second after it are only
     * counted. */
    struct instant login_logged_at;
    size_t logins_unlogged;
    /* The clients whose logins were logged last, by a checksum of their names: see log_login. */
    struct logged_login {
        uint32_t sum, lines, unlogged;
        struct instant since;
    } logged_logins[WORKER_BUCKETS];
    struct store_sub sub;
    struct session *sessions[WORKER_BUCKETS];
    size_t n_sessions;
    LIST_HEAD(, dump) dumps;
    /* when the last of the dumps that give way to commits may continue */
    struct instant rests_until;
    /* Started when a dump has moved. When it fires, it tells the loop the positions of the dumps,
     * and frees buffers that they do not need now. */
    struct env_timer reporting;
    bool reporting_soon; /* `reporting` is running */
    /* when the worker closes: time limit for dumps that finish a transaction */
    struct env_timer finish_timer;
    bool closing;
    struct env_msg open_msg, closed_msg;
};

/* ---- orders: loop -> worker ---- */

enum session_end_reason {
    END_KILLED,
    END_QUERY_KILLED, /* ignored unless the session is SESSION_RELAYING */
    END_DUPLICATE,    /* the same replica has begun another dump */
    END_SHUTDOWN,
    END_NOT_LOGGED_IN /* the login took too long; ignored if the client has logged in meanwhile */
};

enum { ACCEPT_SERVE, ACCEPT_REFUSE /* answer with error 1040 */ };

/* The comments name the members of struct order that belong to each kind. */
enum order_kind {
    ORDER_ACCEPT,      /* a new connection: `socket`; `how` is ACCEPT_... */
    ORDER_VIEW,        /* `view`: a new one, with a reference for the worker */
    ORDER_STALE,       /* `text`: the new value of worker.stale */
    ORDER_END_SESSION, /* end the session, for the reason in `why` */
    ORDER_ANSWER,      /* `reply` to a statement that ran on the loop */
    ORDER_CURRENT,     /* the answer to NOTE_DUMP_WAITS; `text`: NULL, or why it is not */
    ORDER_HELD,        /* the answer to NOTE_DUMP_ASKS: `held` */
    ORDER_JUDGE,       /* the answer to NOTE_DUMP_AHEAD: `verdict`; for SERVE_ERRANT also `gtids` */
    ORDER_ASSIGNMENT,  /* `assignment`, for the session's relay; `gtids` is the set in it */
    ORDER_CLOSE
};

struct order {
    struct env_msg msg;
    struct worker *worker;
    enum order_kind kind;
    uint32_t connection_id; /* 0: the order is for the whole worker, not for one session */
    int how;
    struct env_socket *socket;
    struct view *view;
    char *text;
    enum session_end_reason why;
    struct reply reply;
    enum serve_verdict verdict;
    struct gtid_set *gtids;
    struct serve_held *held;
    struct assignment_answer *assignment;
};

#define ORDER(...) (&(struct order){__VA_ARGS__})

/* Both are called on the loop. Call worker_open once, after the constant fields and the view have
 * been set. */
void worker_open(struct worker *worker);
/* Queues a copy of `order` for the worker, which takes ownership of what `order` points to. */
void worker_order(struct worker *worker, const struct order *order);

/* ---- notes: worker -> loop (session_note) ---- */

enum serve_note_kind {
    NOTE_DUMP_BEGINS,
    /* The loop waits until this node has everything that is committed now. It answers with
     * ORDER_CURRENT. */
    NOTE_DUMP_WAITS,
    NOTE_DUMP_ASKS, /* what does this node hold? The answer is ORDER_HELD. */
    /* `ahead`: the replica's GTIDs that this node does not hold, maybe none. The answer is
     * ORDER_JUDGE. */
    NOTE_DUMP_AHEAD,
    /* The dump has a new position. Its first position is reported at once, because the file must
     * not be purged; later ones are reported with a delay. */
    NOTE_DUMP_MOVED,
    NOTE_DUMP_ENDS,
    NOTE_SESSION_BEGINS, /* a client has logged in */
    NOTE_SESSION_ENDED,
    NOTE_LOGIN_REFUSED, /* a login with an account for replicas was refused */
    NOTE_ASSIGNMENT,
    NOTE_FEED, /* a guard's connection moves to the loop */
    /* for the audit trail */
    NOTE_READ,
    NOTE_DENIAL
};

struct serve_note {
    struct env_msg msg;
    struct serve *serve;
    enum serve_note_kind kind;
    struct serve_replica replica;          /* connection_id is always set */
    struct gtid_set *ahead, *until;        /* only for NOTE_DUMP_AHEAD; the loop frees the set */
    struct assignment_request *assignment; /* only for NOTE_ASSIGNMENT; the loop frees it */
    struct feed_request *feed;             /* only for NOTE_FEED; the loop frees it */
    struct audit_note *access; /* for the audit trail: an author and a text; the loop frees it */
};

/* ---- for sessions, on the worker ---- */

/* Runs the statement on the loop. When the answer arrives, session_answered is called, unless the
 * session has ended. */
void worker_submit(struct session *session, struct sql_statement *statement);
/* removes the session from the list; the caller frees it */
void worker_session_ended(struct session *session);

void serve_anchor_unref(struct serve_anchor *anchor);

#endif
