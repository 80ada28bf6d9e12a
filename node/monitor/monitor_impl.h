/* monitor_impl.h: private to the monitor_*.c files and monitor.c. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_MONITOR_MONITOR_IMPL_H
#define HOLDFAST_NODE_MONITOR_MONITOR_IMPL_H

#include "node/monitor/monitor.h"

#include "node/monitor/loss.h"
#include "node/source/client.h"
#include "protocol/binlog/probe.h"

/* error numbers of MySQL's clients */
constexpr int CANNOT_CONNECT = 2003;
constexpr int CONNECTION_LOST = 2013;

/* REQUEST_SENT: the statement, or the check, that answers the request is under way. REQUEST_ANY:
 * either of the two states. */
enum request_state { REQUEST_WAITS = 1, REQUEST_SENT = 2, REQUEST_ANY = 3 };

/* The statement that is under way, in the order in which they are sent. */
enum probe_step {
    STEP_IDLE,
    STEP_LOGIN,
    STEP_SESSION,
    STEP_REQUIREMENTS,
    STEP_BEGIN,
    STEP_INSERT,
    STEP_DELETE,
    STEP_SAVEPOINT,
    STEP_COMMIT,
    STEP_RETURNED /* COMMIT has returned, and the probe is not in the stream yet */
};

/* A time of 0 means never. */
struct monitor_probe {
    struct client *client;
    char user[PROBE_NAME_SIZE], savepoint[PROBE_NAME_SIZE];
    struct wall_time link_since; /* since_wall of the link when the connection was opened */
    enum probe_step step;
    struct instant sent_at, next_at;
    struct duration round_trip;
    struct instant began_at;
    struct duration took; /* of the present probe, and of the last one that has committed */
    struct instant wanted_since, proved_at;
    struct wall_time proved_wall;
    struct gtid_set *proved_held; /* what we held at proved_at, or else before the first probe */
    unsigned good_in_a_row;
    unsigned abandoned; /* statements that were given up since the last good probe */
    bool is_logged;     /* the present link has received a probe */
    char obstacle[300];
    bool lacks_account;
    bool cannot_write; /* the source has answered the last probe with an I/O error */
};

struct monitor_sessions {
    struct client *client;
    struct env_addr address;
    /* of the next login, or of the statement that keeps the connection alive */
    struct instant next_at;
    struct instant waits_since;       /* for the login, or for an answer; 0: it does not */
    struct instant hung_since;        /* see source_note_hung; 0: the source is not hung */
    bool is_privileged;               /* the connection has the failover account */
    struct instant asked_at, seen_at; /* of the last process list */
    bool was_unproved;                /* it was asked for because a proof was overdue */
    uint64_t holder_id;               /* see struct process_context */
    struct process_summary seen;
};

/* The statement of the lock test that was sent last, in their order. */
enum lock_step { LOCK_SESSION, LOCK_START, LOCK_END, LOCK_ROLLBACK, LOCK_BINLOG };

struct monitor_lock {
    struct client *client;
    enum lock_step step;
    struct instant open_at; /* when the connection may be opened */
    struct instant sent_at, passed_at, locked_since;
    struct duration binlog_took; /* if LOCK_BINLOG has been answered since the last tick */
    bool cannot_ask_binlog;
};

/* The source's counters and variables that describe its clients, as of the last sample. */
struct monitor_load {
    uint32_t server_id;      /* of the source that was measured */
    struct instant asked_at; /* of the first query for the counters that has had no answer */
    struct instant sampled_at, committed_at;
    struct instant received_at; /* when the link last got a transaction, or a part of a large one */
    struct instant abandoned_at; /* when a LOCK_BINLOG was last given up */
    uint64_t commits, writes, refusals, running, fewest_running, connected, max_connections;
    uint64_t new_commits, new_writes; /* since the sample before */
    bool has_refused; /* a login since the sample before, because of max_connections */
    bool is_read_only, is_node;
    uint64_t link_transactions, link_read; /* at the last tick */
};

constexpr int WISHES_MAX = REJOINS_MAX + 4; /* at one time; a further one displaces the oldest */

struct monitor_barrier {
    bool is_proposing;
    struct instant calm_until;      /* until then, only urgent changes are proposed */
    struct instant unproven_since;  /* see struct barrier_report; 0: it is proven, or not wanted */
    struct instant guardless_since; /* 0: the guard of the source is connected */
    struct wish {
        uint32_t server_id;
        enum barrier_wish wish;
        struct instant until;
    } wishes[WISHES_MAX];
    /* The barrier that the present probe tests, and the one that was tested last. 0: none. */
    uint32_t testing_server, testing_order, tested_server, tested_order;
    bool has_passed;
};

struct monitor {
    struct env *loop;
    struct cluster *cluster;
    struct source *source;
    struct env_addr serve; /* the address at which replicas reach this node */
    struct env_timer tick;
    bool leading, stopped;

    struct client *client;
    /* The address that the client is connected to, and that the counters in `loss` belong to. */
    char address[SOURCE_ADDRESS_SIZE];
    /* The connection may be opened again at retry_at, or as soon as the link has a new dump. */
    struct instant retry_at;
    struct wall_time link_at_failure; /* source_status.since_wall */
    char error[512];
    uint16_t error_code;

    /* the check that is under way, and the last complete one */
    struct setting_checks running, last;
    bool checking;           /* a check is under way: `running` */
    bool has_new_grants;     /* global privileges apply only to a new session */
    bool answering;          /* the check waits for the answer to a statement */
    struct instant check_at; /* when the next check is due */
    /* Statements of checks that were given up since the last commit. Each may still occupy a
     * connection of the source, so no routine check begins before check_after. */
    unsigned abandoned;
    struct instant check_after;
    struct wall_time checked_wall;
    struct wall_time link_since; /* since_wall of the link when it was checked last */
    struct monitor_request *requests;
    uint32_t variables_crc;        /* of the last answer to SOURCE_VARIABLES_QUERY */
    struct record gtid_mode_asked; /* is stored with the answer to that query */
    struct record applied;         /* MariaDB: from the last answer to SOURCE_APPLIED_QUERY */
    /* MySQL: the last gtid_purged of the source of era purged_era; may be NULL */
    struct gtid_set *purged;
    uint64_t purged_era;
    uint32_t purged_held_crc; /* of the last gtid_purged of which the cluster held everything */

    struct monitor_probe probe;
    struct monitor_barrier barrier;
    struct monitor_sessions sessions;
    struct monitor_lock lock;
    struct monitor_load load;
    struct source_activity activity;

    struct source_counters counters;
    struct instant answered_at; /* when the last sample or check was answered */
    struct loss loss;
    /* The GTIDs that we held at the last sample in which everything was protected. NULL: unknown,
     * or too large. */
    struct gtid_set *held;
    /* The GTIDs that the source had when it waited for ACKs again. The loss window ends when we
     * hold them. NULL: not asked yet. */
    struct gtid_set *window_target;
    bool stopped_here; /* an operator has stopped the link since `held` was recorded */
    bool off_seen;     /* semi-sync was off at the last sample */
    /* Commits wait, and none has got its ACK since stuck_since, when the source's counter was
     * stuck_yes_tx. */
    struct instant stuck_since;
    uint64_t stuck_yes_tx;
    struct instant renewed_at; /* when the link was last told to reconnect because of that */
    /* Since when commits have waited while no replica is registered. 0: none waits. */
    struct instant hanging_since;
    /* The source's redo log has waited for its disk since redo_since (0: it does not wait), when
     * its counter was redo_synced. */
    struct instant redo_since;
    uint64_t redo_synced;
    struct duration redo_wait;     /* the length of that wait at the last sample */
    struct duration redo_interval; /* innodb_flush_log_at_timeout */
    uint64_t old_dumps;            /* how many earlier dumps of the cluster the source has */
    uint64_t killed_dump;          /* the connection id in our last KILL of one */
    /* number of samples in a row with other semi-sync clients, and without */
    unsigned others_for, alone_for;
    /* The cluster has met its first source, and has not been its only semi-sync client yet. */
    bool moving_in;
    /* number of entries that were proposed and are not applied yet */
    unsigned proposals;

    /* bytes that the link was behind at the last tick, and the time of it */
    uint64_t behind;
    struct instant behind_at;
    double rate; /* bytes per second by which the link catches up */

    /* judged: this node has made a verdict. protected: the result of the last verdict. */
    bool judged, protected;
    struct wall_time judged_since;
};

/* ---- monitor.c */

struct source_status monitor_link(const struct monitor *m);
bool monitor_link_streams(const struct monitor *m);
/* Sends a statement, with a time limit. The connection must be idle. */
void monitor_query(struct monitor *m, const char *sql, client_answer *answer);
/* The proposal counts in m->proposals until it has ended. */
void monitor_propose(struct monitor *m, struct buf *entry);
void monitor_propose_record(struct monitor *m, const struct record *record);
/* Finds the address of the source. While the source is not followed, the link only knows the
 * configured hosts, which may be a list. The first of them is used then. */
[[nodiscard]] bool monitor_find_source(const struct monitor *m, struct source_status *link);
/* Begins the next task that is due, if the connection is idle. */
void monitor_next_step(struct monitor *m);

/* ---- monitor_requests.c */

bool monitor_has_requests(const struct monitor *m, enum monitor_question question,
                          enum request_state states);
void monitor_mark_sent(struct monitor *m, enum monitor_question question);
/* If a done() makes a new request, that one is not answered here. */
void monitor_answer_requests(struct monitor *m, enum monitor_question question,
                             enum request_state states, const struct monitor_answer *answer);
void monitor_fail_requests(struct monitor *m, enum monitor_question question,
                           enum request_state states, const char *error);
/* Switches semi-sync off. MySQL 8 and later remember it (SET PERSIST) for their later starts. */
void monitor_switch_semi_sync_off(struct monitor *m);
void monitor_send_gtid_request(struct monitor *m);
/* NULL: `text` is NULL or invalid. */
[[nodiscard]] struct gtid_set *monitor_parse_gtids(enum flavour flavour, const char *text);

/* ---- monitor_checks.c */

void monitor_begin_check(struct monitor *m);
void monitor_send_next_check(struct monitor *m);

/* ---- monitor_sample.c */

void monitor_begin_sample(struct monitor *m);
void monitor_ask_for_variables(struct monitor *m, client_answer *answer);
void monitor_store_variable(struct monitor *m, const struct record *record); /* if it has changed */
/* Takes the answer to SOURCE_VARIABLES_QUERY, and replicates the values that have changed. */
void monitor_store_variables(struct monitor *m, const struct result *r);
/* Takes the answer to source_put_old_dump_query. Returns the id of the newest dump; 0: none. */
uint64_t monitor_count_old_dumps(struct monitor *m, int status, const struct result *r);

/* ---- monitor_probe.c */

void monitor_tend_probe(struct monitor *m); /* each second */
/* Gives up the probe that is under way, without a verdict. The next one begins after `pause_s`. */
void monitor_cancel_probe(struct monitor *m, struct duration pause, const char *why);
void monitor_forget_proof(struct monitor *m);
bool monitor_returns_early(const struct monitor *m);

/* ---- monitor_sessions.c */

void monitor_tend_sessions(struct monitor *m); /* each second, on every node */
struct sessions_report monitor_get_sessions(const struct monitor *m);
struct process_summary monitor_get_summary(const struct monitor *m); /* zeroed if it is old */

/* ---- monitor_activity.c */

void monitor_measure_activity(struct monitor *m); /* each second */
/* These take the answers to the two queries of a sample. */
void monitor_note_counters(struct monitor *m, const struct result *r);
void monitor_note_variables(struct monitor *m, const struct result *r);

/* ---- monitor_lock.c */

/* Call it each second. It completes `activity` with the result of the last test. */
void monitor_tend_lock(struct monitor *m, struct source_activity *activity);
void monitor_forget_lock(struct monitor *m);

/* ---- monitor_barrier.c */

void monitor_tend_barriers(void *monitor); /* each second, and when a guard has news */
bool monitor_has_proven_barrier(const struct monitor *m);
bool monitor_awaits_proof(const struct monitor *m); /* it is armed, and the probe is enabled */
/* Both return false if this probe tests semi-sync instead. */
bool monitor_begin_barrier_test(struct monitor *m);
bool monitor_end_barrier_test(struct monitor *m, bool has_passed);

/* ---- monitor_imported.c */

/* Does nothing unless the connection is idle. */
void monitor_look_for_imported(struct monitor *m);

/* ---- monitor_alarms.c */

/* Judges m->counters. `caught_up`: we hold everything that the source has. */
void monitor_take_sample(struct monitor *m, bool caught_up);
/* Sets m->held to the GTIDs that we hold now. */
void monitor_remember_held(struct monitor *m);
void monitor_forget_window_target(struct monitor *m);
/* Ends the alarm about commits without our ACK (a loss window) if its source was forgotten or
 * replaced. Nobody watches that server any more, so the alarm would never end. */
void monitor_end_stale_window(struct monitor *m);

/* Opens a loss window from the last good probe on, if commits return early and none is open. */
void monitor_begin_probe_window(struct monitor *m);
/* If the source commits without a binlog: keeps a loss window open, and distrusts all replicas. */
void monitor_note_unlogged_commits(struct monitor *m);

#endif
