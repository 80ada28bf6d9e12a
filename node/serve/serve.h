/* serve.h: everything that clients see: listeners on the loop, sessions on workers, dumps to
 * replicas.
 *
 * An accepted connection is given to a worker, which is a thread (worker.h). It stays there until
 * it ends: login, statements, dump.
 *
 * The daemon owns the serving part; all functions here are called on the loop. */
#ifndef HOLDFAST_NODE_SERVE_SERVE_H
#define HOLDFAST_NODE_SERVE_SERVE_H

#include "node/serve/assignment.h"
#include "node/serve/refused.h"
#include "node/serve/unserved.h"
#include "node/source/feeds.h"
#include "node/sql/sql_session.h"
#include "raft/cluster.h"
#include "storage/store.h"

struct serve;

/* A connected replica, as the loop knows it. Messages from the workers keep it up to date. */
struct serve_replica {
    uint32_t connection_id;
    uint32_t server_id;
    char uuid[UUID_TEXT_SIZE];
    char user[97], account_host[USER_HOST_SIZE];
    char peer[300];
    char host[64]; /* the host that it registered with (report_host) */
    uint16_t port;
    bool gtid;       /* the replica has sent its GTID set with the dump request */
    bool registered; /* it has sent COM_REGISTER_SLAVE */
    uint64_t era;    /* era of `file`; 0: it is not known yet where the replica will read */
    /* The replica waits for a file or a position that does not exist yet, so it needs none of the
     * existing files. */
    bool waits;
    char file[FILE_NAME_SIZE];
    /* offset in `file` up to which events were sent, or at which the replica wants to begin */
    uint64_t position;
    /* the file at which the dump began; first_era 0: it is not known yet */
    uint64_t first_era;
    char first_file[FILE_NAME_SIZE];
    bool caught_up; /* everything up to the watermark was sent */
    /* The dump has come to the place at which the replica wants to begin, or has refused it. */
    bool is_answered;
    char obstacle[OBSTACLE_SIZE]; /* why it cannot come there; "": nothing is known to be wrong */
    struct wall_time since_wall;
    struct instant moved; /* time of the last report from the worker, by the loop's clock */
};

/* What the cluster holds, as far as a dump must know it before it begins. The sets are NULL if
 * there is none, and for a dump by position. */
struct serve_held {
    uint64_t era; /* the newest one; 0: there is none */
    bool has_older_eras;
    struct entry_origin source;
    struct gtid_set *executed, *logged, *imported; /* as in struct state */
};

/* May a replica that asked with GTIDs be served? node/replicas/errant.c decides. */
enum serve_verdict {
    SERVE_LEVEL, /* this node holds everything that the replica has */
    SERVE_GO_ON, /* the replica has transactions that this node lacks; serve it all the same */
    /* the replica has transactions that no other server has: refuse it, with the reason */
    SERVE_ERRANT
};

/* Counted on all workers, read on any thread. */
struct serve_counters {
    _Atomic uint64_t logins_failed;  /* a password was checked, and the client did not get in */
    _Atomic uint64_t logins_delayed; /* they had to wait: see protocol/policy/throttle.h */
    _Atomic uint64_t questions;      /* statements from clients */
    /* when a dump was last seen that had been waiting for the archive for long; 0: never */
    _Atomic struct instant starved_at;
    _Atomic size_t queued; /* bytes that wait for replicas now, on all workers */
};

/* The services that the serving part needs from the rest of the node. node/services.c fills
 * this table, because node/serve must not call functions of node/admin. The table must not change
 * until serve_close is done. */
struct serve_host {
    struct env *loop;
    /* NULL in some tests: then no other node can have more data than this one */
    struct cluster *cluster;
    unsigned workers;   /* number of worker threads */
    uint32_t watch_uid; /* see struct config */
    struct wall_time started_wall;
    struct serve_counters *counters;
    struct control *control; /* passed to the functions below */
    /* run clients' statements: see node/admin/sql.h; for submit, node/admin/control.h */
    enum sql_outcome (*execute)(struct sql_session *session, const char *text, size_t n,
                                struct reply *reply, struct sql_statement **statement);
    enum sql_outcome (*answer)(struct sql_session *session, struct reply *told, struct reply *reply,
                               struct sql_statement **statement);
    bool (*prepare)(struct sql_session *session, const char *text, size_t n, struct reply *reply,
                    size_t **marks, size_t *n_marks);
    void (*submit)(struct control *control, struct sql_request *request);
    /* Called when a replica begins a dump by GTIDs. `ahead` has the transactions of the replica
     * that this node does not hold. It may be empty, and the function frees it. The answer comes
     * with serve_judge, once or twice. `until` is NULL, or the end of MariaDB's START SLAVE UNTIL;
     * the function frees it too. NULL: replicas are served without a judgement. */
    void (*judge)(struct control *control, const struct serve_replica *replica,
                  struct gtid_set *ahead, struct gtid_set *until);
    /* Called when a dump ends, whether or not judge() was called for it. */
    void (*judged_left)(struct control *control, uint32_t connection_id);
    /* Takes a relay's request. The answer comes with serve_answer_assignment. */
    void (*assignment)(struct control *control, const struct assignment_request *request);
    /* Takes over the connection of a guard. May be NULL. */
    void (*feed)(struct control *control, const struct feed_request *request);
    /* Called when a client that is no replica begins to read the binlog. May be NULL. */
    void (*audit)(struct control *control, const struct audit_author *author, const char *text,
                  bool is_refused);
};

/* Opens the listeners when the node starts, before it can serve anybody. Connections are accepted
 * and wait for serve_open: a replica whose connection is refused would not try again for a minute.
 * `tcp` or `socket` may be NULL, for no such listener. */
[[nodiscard]] int serve_listen(struct env *loop, const struct env_addr *tcp, const char *socket,
                               struct serve **serve, struct errmsg *em);
/* Starts the workers. *serve comes from serve_listen. After an error it has been freed, and *serve
 * is NULL. */
[[nodiscard]] int serve_open(const struct serve_host *host, struct store *store, struct view *view,
                             struct serve **serve, struct errmsg *em);
/* Gives the workers a new view (node/sql/view.h). The caller keeps its own reference. */
void serve_publish(struct serve *serve, struct view *view);
/* After serve_hold, new connections from the network wait until serve_admit is called. The local
 * socket is always served.
 *
 * Why: before this node has the replicated state, its greeting could name the wrong flavour (MySQL
 * instead of MariaDB), and a replica would stop for good. */
void serve_hold(struct serve *serve);
void serve_admit(struct serve *serve);
/* Between these two calls, connections that would have to wait are closed instead. */
void serve_turn_away(struct serve *serve);
void serve_stop_turning_away(struct serve *serve);
/* Limits; 0: the default. `connections`: number of clients that may be connected. Others get error
 * 1040, but the local socket may exceed the limit by a few. `queue_each`, `queue_all`: bytes that
 * may wait for one replica, and for all together (see dump.c). */
struct serve_limits {
    uint64_t connections, queue_each, queue_all;
};
void serve_set_limits(struct serve *serve, const struct serve_limits *limits);
void serve_kill(struct serve *serve, uint32_t connection_id);
/* Ends the connection if a database server is running its statement. Others cannot be stopped. */
void serve_kill_query(struct serve *serve, uint32_t connection_id);
/* Copies the answer, and takes its GTID set. */
void serve_answer_assignment(struct serve *serve, uint32_t connection_id,
                             const struct assignment_answer *answer);
/* The answer to judge() of struct serve_host. `gtids`: with SERVE_ERRANT, the transactions that no
 * other server has; otherwise NULL. The function frees them. */
void serve_judge(struct serve *serve, uint32_t connection_id, enum serve_verdict verdict,
                 struct gtid_set *gtids);
bool serve_has_session(struct serve *serve, uint32_t connection_id);
/* The user name of this connection; "": it has not logged in yet. NULL: there is no such
 * connection. *dumps: a replica gets the binlog over it. */
const char *serve_owner(struct serve *serve, uint32_t connection_id, bool *dumps);
/* Calls each() for every connected replica (`departed` is 0), and for replicas that left within the
 * last hour (`departed`: the time since then). */
void serve_each_known(struct serve *serve,
                      void (*each)(void *arg, const struct serve_replica *replica,
                                   struct duration departed),
                      void *arg);
/* Calls each() for every connected replica. */
void serve_each_replica(struct serve *serve,
                        void (*each)(void *arg, const struct serve_replica *replica), void *arg);
/* `settled`: the replica has certainly received everything that was sent to it. The last bytes were
 * sent so long ago that a broken connection would have been noticed. (Bytes that were sent a moment
 * ago can still be lost with their connection.) `departed`: the replica has left. */
typedef void serve_need(void *arg, const struct serve_replica *replica, bool settled,
                        bool departed);
/* Calls each() for every connected replica, and for those that left at most `grace` ago and did not
 * come back to this node. */
void serve_each_need(struct serve *serve, struct duration grace, serve_need *each, void *arg);
const struct unserved *serve_unserved(const struct serve *serve);
const struct refused *serve_refused(const struct serve *serve);
void serve_forget_refused(struct serve *serve, const char *user, const char *host);
/* A logged-in connection that is not a replica's. */
struct serve_session {
    uint32_t connection_id;
    const char *user, *peer;
    struct wall_time since_wall;
};
/* Calls each() for all such connections, in no particular order. */
void serve_each_session(struct serve *serve,
                        void (*each)(void *arg, const struct serve_session *session), void *arg);
/* The address at which replicas reach a member. "": unknown, or it has none on the network. */
const char *serve_address_of(const struct cluster *cluster, const struct cluster_member_info *m);
/* Returns the number of all connections, including those of replicas. */
size_t serve_sessions(const struct serve *serve);
/* Ends listeners, sessions and workers, then calls closed(arg). */
void serve_close(struct serve *serve, void (*closed)(void *arg), void *arg);

#endif
