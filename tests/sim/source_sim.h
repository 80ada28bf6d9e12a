/* source_sim.h: a simulated MySQL or MariaDB source. It has clients that commit, a binlog
 * (tests/sim/history.h), semi-sync that waits forever, and dumps for every reader that logs in.
 *
 * It records what it has promised. A commit returns to its client when an ACK, or the position of a
 * dump request, covers it. From then on the transaction must never be lost. Every ACK is checked:
 * it must name the end of a transaction that has asked for an ACK on the same connection. Every
 * dump request by position with semi-sync is checked: it must begin between two transactions. It
 * must also begin after everything that was ever acknowledged, or received by a replica, unless the
 * request is only there to acknowledge. If a check fails, the run fails.
 *
 * Owner: the test. The source outlives its process: source_sim_start, then sim_stop or sim_crash of
 * its host, then source_sim_start again. */
#ifndef HOLDFAST_SIM_SOURCE_SIM_H
#define HOLDFAST_SIM_SOURCE_SIM_H

#include "tests/sim/env_sim.h"
#include "tests/sim/history.h"

struct source_sim;

#define SOURCE_SIM_USER "repl"
#define SOURCE_SIM_PASSWORD "secret of the source"

constexpr int SOURCE_SIM_PORT = 3306;

struct source_sim_options {
    enum flavour flavour;
    uint32_t server_id;
    unsigned clients;           /* clients that commit at the same time */
    struct duration think_time; /* longest pause of a client before its next commit */
    unsigned rotate;            /* percentage of the commit groups after which the binlog rotates */
    unsigned large;             /* per mille of the transactions that are large (up to 3 MB) */
    size_t huge;                /* one transaction in 500 has this many bytes of rows; 0: none */
    /* encrypt_binlog or binlog_encryption is on; the history has what the source sends */
    bool encrypted;
    bool no_semi_sync;     /* commits return at once */
    bool binlog_in_engine; /* MariaDB: binlog_storage_engine=innodb */
    const char *base_name; /* MariaDB: log_bin_basename; NULL: the query fails */
    /* A dump by GTID begins in the file that the GTID sets at the beginning of the files suggest,
     * as with MySQL. So a transaction that the reader lacks may be passed over. */
    bool heads_tell;
    /* MySQL: its semi-sync timeout. If it is set, the source also tells its other settings and its
     * counters, as a protected master would. */
    const char *timeout_ms;
    uint16_t greets_with_error; /* not 0: new connections get this error */
};

struct source_sim_options source_sim_defaults(enum flavour flavour);

struct source_sim *source_sim_new(struct sim_host *host, const struct source_sim_options *options);
void source_sim_free(struct source_sim *source); /* call it after sim_free */
void source_sim_start(struct source_sim *source);

/* Clients commit until this many transactions have been written in total. Then they stop. */
void source_sim_load(struct source_sim *source, size_t transactions);

/* Writes one transaction now; no client waits for it. False: the source is not running. */
bool source_sim_commit(struct source_sim *source, enum history_kind kind, size_t bytes);
bool source_sim_rotate(struct source_sim *source);

/* Sets a function that is called at each dump request by position with semi-sync. It returns how
 * many transactions must not be lost, because a replica has received them. */
void source_sim_floor(struct source_sim *source, size_t (*floor)(void *arg), void *arg);

/* Sets a function that is called at each acknowledgement, before clients hear of it. The first
 * `txns` transactions are acknowledged now. how: by an ACK packet or by the position of a dump
 * request. */
void source_sim_witness(struct source_sim *source,
                        void (*witness)(void *arg, size_t txns, const char *how), void *arg);

struct source_sim_options *source_sim_options(
    struct source_sim *source); /* a test may change them */
struct history *source_sim_history(struct source_sim *source);
/* how many transactions were acknowledged, counted from the first one */
size_t source_sim_acked(const struct source_sim *source);
/* how many transactions were sent completely to some dump, counted from the first one */
size_t source_sim_sent(void *source);
/* everything is written, and no client waits */
bool source_sim_idle(const struct source_sim *source);
uint64_t source_sim_acks(const struct source_sim *source);  /* ACK packets */
uint64_t source_sim_dumps(const struct source_sim *source); /* dump requests */
/* connections that have logged in and do not read the binlog */
size_t source_sim_sessions(const struct source_sim *source);

#endif
