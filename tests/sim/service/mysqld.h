/* mysqld.h: a small model of a MySQL 8.4 server, which can be a source or a replica.
 *
 * It has variables, a binlog, semi-sync, the barrier, a replication channel, sessions, named locks,
 * and one client of the application. It has no tables. A statement that it does not know fails the
 * run. tests/e2e/failover/test_model.py compares its answers with those of a real server.
 *
 * - mysqld.c: the process, its threads, and commits.
 * - mysqld_sql.c: the statements.
 * - mysqld_replica.c: the replication channel. */
#ifndef HOLDFAST_SIM_SERVICE_MYSQLD_H
#define HOLDFAST_SIM_SERVICE_MYSQLD_H

#include "node/source/client.h"
#include "protocol/admin/feed.h"
#include "tests/sim/source_impl.h"
#include "tools/barrier/page.h"

constexpr int MYSQLD_VARIABLES_MAX = 48;
constexpr int MYSQLD_LOCKS_MAX = 8;
constexpr int MYSQLD_TEXT_MAX = 1 << 20;

enum thread_wait {
    WAITS_NOT,
    WAITS_FOR_TURN,
    WAITS_FOR_LOCK,
    WAITS_FOR_DISK,
    /* With the rest, its transaction is in the binlog. */
    WAITS_FOR_ACK,
    WAITS_AT_BARRIER
};

/* A thread outlives its session until its statement ends. */
struct thread {
    struct thread *next;
    struct session *session; /* NULL: the client has gone */
    uint32_t id;
    char user[64];
    char *sql; /* the statement that is running; NULL: none */
    struct instant since;
    enum thread_wait wait;
    bool is_interrupted; /* by KILL */
    char locks[MYSQLD_LOCKS_MAX][80];
    bool has_probe_row;
    char savepoint[64];
    size_t txn;       /* its index in the history, once it is in the binlog */
    uint64_t lifts;   /* of the page, when it came to the barrier */
    bool is_complete; /* the server had all commits that had returned when it wrote that one */
};

struct variable {
    const char *name;
    char value[40], persisted[40];
};

struct channel {
    struct source_settings settings; /* an empty host: there is no channel */
    bool receives, applies;
    struct gtid_set *retrieved;
    struct gtid *relay_log; /* those from relay_log[applied] on are still to be applied */
    size_t n_relay_log, applied;
    uint64_t position;
    struct instant busy_since; /* when the applier began its present transaction */
    char error[200];

    struct env_timer retry;
    unsigned failures;
    struct client *login;
    struct client_link link;
    struct gtid arriving;
};

/* What is wrong with a server. All zeros: nothing. */
struct ailments {
    enum volume_health volume;  /* the truth, which the guard needs some time to find */
    struct duration sync_delay; /* a commit needs two syncs */
    bool blocks_rows;           /* a hung write of pages stops each transaction before its commit */
    struct duration answer_delay; /* for each statement of a client */
    bool is_mute;                 /* it admits logins and sends heartbeats, but runs no statement */
    bool hangs_commits;           /* inside the server, although the volume is healthy */
    bool kills_waits;            /* commits stop waiting for their ACKs, as after KILL in MariaDB */
    bool is_locked;              /* FLUSH TABLES WITH READ LOCK */
    bool writes_large;           /* a large transaction is being copied to the binlog */
    bool denies_link;            /* it refuses the login of the cluster's link */
    bool cannot_persist;         /* SET PERSIST fails */
    bool applies_long;           /* the applier is working on one long transaction */
    struct duration apply_delay; /* for each transaction of the applier */
};

struct mysqld {
    struct sim_host *host;
    struct source_sim *source;
    struct history *history;
    struct variable variables[MYSQLD_VARIABLES_MAX];
    struct channel channel;

    /* Set by the test. */
    struct ailments ails;
    bool has_load;     /* the application writes whenever it may */
    size_t next_bytes; /* of the application's next transaction; 0: a few */
    bool has_library;  /* of the barrier */
    void (*on_start_or_end)(struct mysqld *m);
    void (*on_statement)(struct mysqld *m, const struct thread *t);
    void (*on_answer)(struct mysqld *m, const struct thread *t, const char *answer);
    void (*on_commit)(struct mysqld *m, const struct thread *t);
    const struct gtid_set *returned; /* the commits that have returned on any server */

    struct env *env; /* NULL: it is not running */
    struct env_timer tick, soon;
    struct thread *threads, *application;
    struct wall_time started_wall;
    uint64_t acknowledged, unacknowledged;
    unsigned starts;
    struct page page;         /* of the barrier; its blocked_at is in milliseconds of sim_now */
    struct duration grown_at; /* sim_now when the binlog last grew */
};

struct mysqld *mysqld_new(struct sim_host *host, uint32_t server_id);
/* It starts with its persisted variables, and read-only, as behind a gate. */
void mysqld_start(struct mysqld *m, bool is_offline);
struct variable *mysqld_variable(struct mysqld *m, const char *name); /* NULL: unknown */
bool mysqld_is_on(struct mysqld *m, const char *name);
void mysqld_set(struct mysqld *m, const char *name, const char *value, bool persists);
struct gtid_set *mysqld_executed(struct mysqld *m); /* the caller frees it */
size_t mysqld_count_threads(const struct mysqld *m, enum thread_wait wait);
bool mysqld_is_open(struct mysqld *m);                 /* it runs, and lets the application write */
bool mysqld_commits_are_stuck(const struct mysqld *m); /* before they get into the binlog */
/* Takes the next step of a commit. True: it has returned. */
bool mysqld_commit(struct mysqld *m, struct thread *t);

void mysqld_wake(struct mysqld *m); /* a thread that waits may be able to go on */

/* Runs t->sql, or sets t->wait and returns false. An answer has a line of column names, and one for
 * each row, with tabs between the cells and \N for NULL. "" is OK, and "!code text" an error. */
bool mysqld_execute(struct mysqld *m, struct thread *t, struct buf *answer);
#define ANSWER_IS_SENT "-" /* tests/sim/source_query.c has answered the statement */

void channel_open(struct mysqld *m);
void channel_close(struct mysqld *m);
void channel_set_receiver(struct mysqld *m, bool runs);
void channel_clear_relay_log(struct mysqld *m);
void channel_apply(struct mysqld *m);
bool channel_is_applying(const struct mysqld *m); /* its applier is inside a transaction */

#endif
