/* setting_checks.h: the checks (checks.h) that read a setting of a server. For each it reports the
 * current value, the required value, and the statement that corrects it.
 *
 * Pure: it generates statements and consumes their results. Call setting_checks_begin. Then, as
 * long as setting_checks_query returns a statement, send it and give its answer to
 * setting_checks_answer.
 *
 * The monitor checks the source with it, and tools/server/checks/inspect.c the candidates. Nothing
 * has to be freed. */
#ifndef HOLDFAST_PROTOCOL_POLICY_SETTING_CHECKS_H
#define HOLDFAST_PROTOCOL_POLICY_SETTING_CHECKS_H

#include "protocol/dialect/dialect.h"
#include "protocol/policy/checks.h"
#include "protocol/wire/result.h"

enum check_grade {
    GRADE_UNKNOWN,
    GRADE_ADVICE, /* nothing is wrong, but another value would help */
    GRADE_OK,
    GRADE_WARN,
    GRADE_CRITICAL /* commits are not protected: one that has returned may be lost */
};

const char *check_grade_text(enum check_grade state);

struct check_result {
    enum check_id id;
    const char *name;
    enum check_grade state;
    bool is_waived;    /* the check has failed, but its grade is only GRADE_ADVICE */
    bool needs_repair; /* it concerns Holdfast's own account, which `source repair` replaces */
    char value[160];
    const char *wanted;
    /* SQL that corrects the value; "": none is needed, or none can correct it */
    char statement[640];
    /* Where to run the statement, or what to do instead of one; "": nothing. */
    const char *where;
};

/* The names of the semi-sync variables differ: MySQL 8.0.26 and later (SOURCE), older MySQL
 * (MASTER), MariaDB. */
enum variable_names { NAMES_SOURCE, NAMES_MASTER, NAMES_MARIADB, NAME_SETS };

/* The source's own counters, of semi-sync and of its redo log: the answer to COUNTERS_QUERY. */
struct source_counters {
    bool known; /* the server has semi-sync */
    bool on;    /* commits wait for ACKs */
    /* the server's variables are rpl_semi_sync_master_..., not ..._source_... */
    bool master;
    uint64_t clients, yes_tx, no_tx; /* yes_tx, no_tx: commits with and without an ACK */
    uint64_t waiting;                /* sessions whose commit waits for an ACK */
    bool redo_unsynced;              /* a part of InnoDB's redo log is not on disk yet */
    uint64_t redo_synced;            /* changes whenever more of it is on disk */
};

constexpr int SETTING_CHECKS_MAX = 28;
/* Five nodes may have this many sessions of the cluster's account on the source, with those that a
 * cut of the network has left behind. */
constexpr int ACCOUNT_CONNECTIONS_LEAST = 50;
/* An option of an account, which overrides the global max_user_connections. */
#define ACCOUNT_CONNECTIONS_OPTION " WITH MAX_USER_CONNECTIONS 1000"

struct setting_checks {
    enum variable_names names;
    const char *scope; /* of the SET statements: PERSIST or GLOBAL */
    struct dialect dialect;
    bool is_followed; /* the cluster reads the binlog, and so could acknowledge a statement */
    bool protects;    /* commits wait for the cluster, whose account then needs more privileges */
    uint64_t ours;    /* how many of the source's semi-sync clients are dumps of this cluster */
    /* The shortest semi-sync timeout that is accepted, in milliseconds: an hour, or what the
     * operator has set. */
    uint64_t least_ms;
    /* The source may still count connections of ours that have just ended. So extra semi-sync
     * clients in its count do not yet prove that another replica sends ACKs. */
    bool settling;
    unsigned only; /* run the checks for these servers: OF_SOURCE unless the caller sets it */
    struct check_set waived;
    bool has_gate;   /* the server starts through the gate */
    bool is_relaxed; /* the cluster has recorded that only the nodes sync its commits */

    struct check_result results[SETTING_CHECKS_MAX];
    size_t n;
    bool read_only; /* the server was read-only when the check began */
    /* The server is writable, and has no open binlog. MariaDB turns it off if it cannot create the
     * next file. */
    bool logs_nothing;
    struct source_counters counters; /* as they were during the check */

    /* the rest is for setting_checks.c only */
    size_t at; /* the next row of the table in setting_checks.c */
    /* tried_both: both of MySQL's names for the semi-sync variables were tried. no_plugin: the
     * server has no semi-sync. skipped: the previous row was optional, and the server lacks its
     * variable. */
    bool tried_both, no_plugin, skipped;
    uint64_t acks_wanted; /* the source's wait_for_replica_count */
    char account[256];    /* the cluster's, as 'user'@'host' */
    char query[256];
};

void setting_checks_begin(struct setting_checks *c, struct dialect dialect, uint64_t ours,
                          bool settling);
const char *setting_checks_query(struct setting_checks *c); /* NULL: all checks are done */
/* `status` is 0, or E_PEER or E_DENIED: the result has the server's error. Any other code: there
 * was no answer, and `result` is NULL. */
void setting_checks_answer(struct setting_checks *c, int status, const struct result *result);

/* Replaces each result that is unknown this time by that of the previous check, `before`. */
void setting_checks_keep(struct setting_checks *c, const struct setting_checks *before);
/* Is the result unknown, although a wrong value would block one of `dangers`? */
bool check_is_missing(const struct check_result *result, unsigned dangers);
size_t setting_checks_count(const struct setting_checks *c, enum check_grade state);
/* The source's semi-sync timeout. False: it is unknown. */
[[nodiscard]] bool setting_checks_timeout(const struct setting_checks *c, uint64_t *seconds);
/* The lifetime of a password in days, from the text of SHOW CREATE USER. 0: it never expires. */
unsigned long setting_checks_password_days(const char *create_user, unsigned long by_default);

/* A server's reserve for administrators is in use if the second answer is greater than the first.
 * With WHERE instead of LIKE, MariaDB would compute all counters, and some of them wait for a
 * waiting CREATE USER. */
#define CONNECTIONS_MAX_QUERY "SELECT @@GLOBAL.max_connections"
#define CONNECTIONS_QUERY "SHOW GLOBAL STATUS LIKE 'Threads_connected'"

#define COUNTERS_QUERY \
    "SHOW GLOBAL STATUS WHERE Variable_name LIKE 'Rpl_semi_sync%' OR Variable_name LIKE 'Innodb%lsn%' OR Variable_name LIKE 'Innodb_os_log%fsyncs'"
void counters_read(struct source_counters *counters, const struct result *result);

#endif
