/* control.h: runs statements on the loop. A session on a worker submits a request. The statement
 * runs on the loop, where it can use the cluster, the source and the serving part. The reply goes
 * back to the worker.
 *
 * The daemon owns struct control. Its functions run on the loop, except control_submit. */
#ifndef HOLDFAST_NODE_ADMIN_CONTROL_H
#define HOLDFAST_NODE_ADMIN_CONTROL_H

#include "node/retention/uploaders.h"
#include "node/retention/inventory.h"
#include "node/admin/config.h"
#include "node/replicas/roster.h"
#include "node/failover/durability.h"
#include "node/failover/verifier.h"
#include "node/admin/sql.h"
#include "node/serve/serve.h"

struct source;
struct lag;
struct monitor;
struct failover;
struct forward;
struct errant;
struct problems;
struct source_tables;

/* Everything that statements need; filled in by the daemon. */
struct control {
    struct env *loop;
    const struct config *config;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    struct failover *failover;
    struct env_addr address; /* where replicas reach this node */
    struct serve *serve;
    /* asks the source about its databases and tables; NULL in some tests, where every database name
     * is accepted */
    struct source_tables *tables;
    struct lag *lag;
    struct problems *problems;
    uint64_t started_wall;   /* start of this process, microseconds since 1970 */
    const char *server_uuid; /* of this node */
    uint32_t server_id;
    /* when the certificates for clients and for the other members expire, in seconds since 1970; 0:
     * there is no such certificate */
    uint64_t certificate_expires, member_certificate_expires;
    const struct tls_ctx *tls; /* has the certificate for clients; NULL: there is no TLS */
    struct span secret;        /* the members' secret, for nodes that join with a token */

    size_t disk_neighbours; /* other nodes of this machine that use the same disk */

    struct serve_counters counters;

    /* The rest is private to the files named below, and zero at first. */

    /* control_change.c: queue of changes; the first one is being proposed */
    struct control_change *changes;
    _Atomic bool closing; /* the node is closing; `thread` reads this, too */
    /* control_change.c: changes whose work runs on `thread`, or waits for it */
    struct control_change *working;
    struct env *thread;           /* control_change.c: for slow work; NULL until it is needed */
    bool sealing;                 /* passwords.c: old passwords are being encrypted */
    struct verify_run *verifying; /* sql_verify.c: the running CHECK BINARY LOGS */
    struct purge_find *purges;    /* sql_purge.c: PURGE statements that wait */
    /* sql_run.c: statements that wait for a GTID or until a certain time */
    struct sql_waiting *waiting;
    /* errant.c: answers about errant replicas that wait until their alarm is committed */
    struct judge_run *judging;
    struct trial_login *trial_logins; /* sql_source.c: trial logins at the source */
    /* errant.c: judges replicas that have more than this node; NULL in some tests: nobody judges
     * them */
    struct errant *errant;
    struct forward *forward; /* forward.c: statements that the leader runs for this node */
    unsigned storing_places; /* holds.c: its proposals that are under way */
    unsigned redeeming;      /* redeem.c: holders of tokens that wait for their answer */
    struct roster roster;
    struct verifier verifier;
    struct durability_watch durability;
    struct uploaders uploaders;
    struct backup_leases backup_leases;
};

/* Opens the serving part, which runs its clients' statements with this control. *serve comes from
 * control_listen. If *serve is NULL, this function calls control_listen first. */
int control_serve(struct control *control, struct store *store, struct view *view,
                  struct serve **serve, struct errmsg *em);
/* Opens the listeners that `config` names. Their connections wait at least until control_serve is
 * called. */
int control_listen(struct env *loop, const struct config *config, struct serve **serve,
                   struct errmsg *em);

/* Called on a worker: passes the request to the loop, which runs its statement. */
void control_submit(struct control *control, struct sql_request *request);

/* The first byte of a question to another node says what is asked: to run a statement (forward.h),
 * or to judge a replica (errant.h). */
enum control_question { CONTROL_STATEMENT = 1, CONTROL_JUDGE };
/* Handles a question of another node (cluster_handler.asked). `view` is this node's current
 * view. */
void control_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                   struct cur *body);

/* Replies to the waiting requests that the node is closing, and refuses later ones. Requests that
 * were sent to the leader are left to forward_close. Call it before serve_close. The struct control
 * must exist until cluster_close is done. */
void control_close(struct control *control);

/* ---- control_change.c: replies, and changes of the replicated state ---- */

/* Sends request->reply to the worker that the request came from. Call it on the loop, once, when
 * the reply is complete. */
void control_reply(struct sql_request *request);
/* Replies with the error "Server shutdown in progress". `unknown`: the error also says that the
 * statement may have taken effect. */
void control_reply_closing(struct sql_request *request, bool unknown);

/* Changes the replicated state.
 *
 * Changes run one after the other. build() is called when all earlier changes have been applied or
 * have failed, so it reads the state that it is going to change. It fills `entry` and returns true.
 * Or it fills the reply and returns false, and nothing changes.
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

/* The node is closing: replies to the requests of all changes. Called by control_close. */
void control_close_changes(struct control *control);

/* ---- passwords.c ---- */

/* Encrypts passwords before they become part of a log entry. The key is made from the secret that
 * the members share.
 *
 * Like entry_put_source, entry_put_users and entry_put_record, but with encrypted passwords. */
void passwords_put_source(const struct control *control, struct source_settings *s,
                          struct buf *entry);
void passwords_put_users(const struct control *control, struct entry_user *users, size_t n,
                         struct buf *entry);
void passwords_put_failover_account(const struct control *control,
                                    const struct record_failover_account *account,
                                    struct buf *entry);

/* Called on the leader when the state has changed. Encrypts passwords that are readable in it
 * because there was no secret when they were set. */
void passwords_seal_old(struct control *control);

#endif
