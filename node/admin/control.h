/* control.h: runs statements on the loop. A session on a worker submits a request. The statement
 * runs on the loop, where it can use the cluster, the source and the serving part. The reply goes
 * back to the worker.
 *
 * node/admin knows no statement and calls no service: it is given the table of statements
 * (struct sql_language).
 *
 * The daemon owns struct control. Its functions run on the loop, except control_submit. */
#ifndef HOLDFAST_NODE_ADMIN_CONTROL_H
#define HOLDFAST_NODE_ADMIN_CONTROL_H

#include "node/admin/config.h"
#include "node/admin/fair_queue.h"
#include "node/admin/sql.h"
#include "node/serve/serve.h"

/* What a statement can reach. The daemon fills in the facts about this node and its lower parts. */
struct node_keys;

struct control {
    struct env *loop;
    const struct config *config;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    struct env_addr address; /* where replicas reach this node */
    struct serve *serve;
    struct lag *lag;
    struct wall_time started_wall; /* start of this process */
    const char *server_uuid;       /* of this node */
    uint32_t server_id;
    /* when the certificates for clients and for the other members expire, in seconds since 1970; 0:
     * there is no such certificate */
    uint64_t certificate_expires, member_certificate_expires;
    const struct tls_ctx *tls;  /* has the certificate for clients; NULL: there is no TLS */
    unsigned certificate_loads; /* counts how often it was read again */
    /* the text of [raft] secret_file, for nodes that join with a token, and its next secret */
    struct span secret, next_secret;
    const char *next_certificate; /* PEM; NULL: no rotation is under way */
    /* the gates and backup hosts that have been given the next certificates, each with a comma */
    struct buf certificate_readers;
    /* Makes the node use what a step of a rotation has read, and takes it over. */
    void (*use_keys)(struct control *control, struct node_keys *keys);

    size_t disk_neighbours; /* other nodes of this machine that use the same disk */

    struct serve_counters counters;

    /* The state of the services (node/services.h). Each is opaque outside the folder that is named
     * here, and node/admin only carries it to the handlers. */
    struct roster *roster;           /* node/replicas */
    struct errant *errant;           /* node/replicas; NULL in some tests: no replica is judged */
    struct assignments *assignments; /* node/replicas */
    struct retention *retention;     /* node/retention */
    struct accounts *accounts;       /* node/accounts */
    struct failover *failover;       /* node/failover */
    struct log_checks *log_checks;   /* node/binlog */
    struct problems *problems;       /* node/status */
    struct job_health *job_health;   /* node/child */

    /* The rest is the dispatcher's own state. */

    const struct sql_language *language;

    /* control.c: statements that have not begun, and how many have in this pass of the loop */
    struct fair_queue requests;
    unsigned requests_begun;
    struct env_msg pass_msg;
    /* control_change.c: the change that is being proposed, and those that wait for it */
    struct control_change *change;
    struct fair_queue changes;
    _Atomic bool closing; /* the node is closing; `thread` reads this, too */
    /* control_change.c: the change whose work runs on `thread`, and those that wait for it */
    struct control_change *working;
    struct fair_queue work;
    struct env *thread; /* control_change.c: for slow work; NULL until it is needed */
    /* sql_run.c: statements that wait for a GTID or until a certain time */
    struct sql_waiting *waiting;
    struct forward *forward;   /* forward.c: statements that the leader runs for this node */
    struct audit_trail *audit; /* audit_trail.c; NULL in some tests: nothing is recorded */
};

/* Opens the listeners that `config` names. Their connections wait at least until services_serve is
 * called. */
[[nodiscard]] int control_listen(struct env *loop, const struct config *config,
                                 struct serve **serve, struct errmsg *em);

/* Called on a worker: passes the request to the loop, which runs its statement. */
void control_submit(struct control *control, struct sql_request *request);

/* Called on the loop: runs the request's statement when its account has its turn. */
void control_take(struct control *control, struct sql_request *request);
/* The account whose turn a request needs. The local socket has one of its own. */
const char *control_account(const struct sql_request *request);
/* The node is closing: replies to the requests that have not begun. Set `closing` first. */
void control_close_requests(struct control *control);

/* The first byte of a question to another node says what is asked: to run a statement (forward.h),
 * to judge a replica (node/replicas/errant.h), or to store notes (audit_trail.h). */
enum control_question : uint8_t { CONTROL_STATEMENT = 1, CONTROL_JUDGE, CONTROL_AUDIT };

/* ---- control_change.c: replies, and changes of the replicated state ---- */

/* Sends request->reply to the worker that the request came from. Call it on the loop, once, when
 * the reply is complete. */
void control_reply(struct sql_request *request);
/* Replies with the error "Server shutdown in progress". `unknown`: the error also says that the
 * statement may have taken effect. */
void control_reply_closing(struct sql_request *request, bool unknown);

/* Changes the replicated state.
 *
 * Changes run one after the other, and accounts take turns. build() is called when all earlier
 * changes have been applied or have failed, so it reads the state that it is going to change. It
 * fills `entry` and returns true. Or it fills the reply and returns false, and nothing changes.
 *
 * `what` (`n` bytes) is passed to build(). It is copied, and the copy is wiped afterwards because
 * it may contain a password. The reply is sent with control_reply, maybe inside this call. So do
 * not touch the request or its statement afterwards. */
typedef bool control_build(struct control *control, const void *what, struct reply *reply,
                           struct buf *entry);
void control_change(struct control *control, struct sql_request *request, control_build *build,
                    const void *what, size_t n);

/* Like control_change, but first runs work(what) on a separate thread. Use it for slow work: the
 * loop also acknowledges commits, and must not be blocked for milliseconds. */
typedef void control_work(void *what);
void control_change_after(struct control *control, struct sql_request *request, control_work *work,
                          control_build *build, const void *what, size_t n);

/* The node is closing: replies to the requests of all changes. Set `closing` first. */
void control_close_changes(struct control *control);

#endif
