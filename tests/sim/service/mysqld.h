/* mysqld.h: a small model of a MySQL 8.4 server, which can be a source or a replica.
 *
 * It has variables, a binlog, semi-sync, a replication channel, sessions, named locks, and one
 * client of the application. It has no tables. A statement that it does not know fails the run.
 * tests/e2e/failover/test_model.py compares its answers with those of a real server.
 *
 * - mysqld.c: the process, its threads, and commits.
 * - mysqld_sql.c: the statements.
 * - mysqld_replica.c: the replication channel. */
#ifndef HOLDFAST_SIM_SERVICE_MYSQLD_H
#define HOLDFAST_SIM_SERVICE_MYSQLD_H

#include "node/source/client.h"
#include "tests/sim/source_impl.h"

enum { MYSQLD_VARIABLES_MAX = 48, MYSQLD_LOCKS_MAX = 8 };
enum { MYSQLD_TEXT_MAX = 1 << 20 };

enum thread_wait { WAITS_NOT, WAITS_FOR_TURN, WAITS_FOR_LOCK, WAITS_FOR_DISK, WAITS_FOR_ACK };

/* A thread outlives its session until its statement ends. */
struct thread {
    struct thread *next;
    struct session *session; /* NULL: the client has gone */
    uint32_t id;
    char user[64];
    char *sql; /* the statement that is running; NULL: none */
    uint64_t since;
    enum thread_wait wait;
    bool is_interrupted; /* by KILL */
    char locks[MYSQLD_LOCKS_MAX][80];
    bool has_probe_row;
    char savepoint[64];
    size_t txn;       /* with WAITS_FOR_ACK: its index in the history */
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
    char error[200];

    struct env_timer retry;
    unsigned failures;
    struct client *login;
    struct client_link link;
    struct gtid arriving;
};

struct mysqld {
    struct sim_host *host;
    struct source_sim *source;
    struct history *history;
    struct variable variables[MYSQLD_VARIABLES_MAX];
    struct channel channel;

    /* Set by the test. */
    bool disk_hangs;
    bool blocks_rows;      /* a hung write of pages stops each transaction before its commit */
    uint64_t answer_delay; /* ns, for each statement of a client */
    bool has_load;         /* the application writes whenever it may */
    void (*on_statement)(struct mysqld *m, const struct thread *t);
    void (*on_answer)(struct mysqld *m, const struct thread *t, const char *answer);
    void (*on_commit)(struct mysqld *m, const struct thread *t);
    const struct gtid_set *returned; /* the commits that have returned on any server */

    struct env *env; /* NULL: it is not running */
    struct env_timer tick, soon;
    struct thread *threads, *application;
    uint64_t started_wall, acknowledged, unacknowledged;
};

struct mysqld *mysqld_new(struct sim_host *host, uint32_t server_id);
/* It starts with its persisted variables, and read-only, as behind a gate. */
void mysqld_start(struct mysqld *m, bool is_closed);
struct variable *mysqld_variable(struct mysqld *m, const char *name); /* NULL: unknown */
bool mysqld_is_on(struct mysqld *m, const char *name);
void mysqld_set(struct mysqld *m, const char *name, const char *value, bool persists);
struct gtid_set *mysqld_executed(struct mysqld *m); /* the caller frees it */
size_t mysqld_count_threads(const struct mysqld *m, enum thread_wait wait);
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

#endif
