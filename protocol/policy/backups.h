/* backups.h: the record of a base backup, and the decisions about backups: which server may be
 * copied, when the next backup is due, and which backups are kept.
 *
 *     running -> uploaded -> good <-> damaged -> deleting
 *           \-> failed ----------------------/
 *
 * Backups are ordered by their numbers, because clocks can be wrong. Times are seconds since 1970,
 * or 0 for never. */
#ifndef HOLDFAST_PROTOCOL_POLICY_BACKUPS_H
#define HOLDFAST_PROTOCOL_POLICY_BACKUPS_H

#include "protocol/admin/backups.h"
#include "protocol/admin/limits.h"
#include "protocol/policy/server_state.h"

enum backup_state : uint8_t {
    BACKUP_FREE, /* the slot is unused */
    BACKUP_RUNNING,
    BACKUP_UPLOADED, /* according to its host; no node has read the manifest yet */
    BACKUP_GOOD,
    BACKUP_DAMAGED,
    BACKUP_FAILED,
    BACKUP_DELETING,
    BACKUP_STATES
};
extern const char *const BACKUP_STATE_NAMES[BACKUP_STATES];
/* The state that is shown for a backup of another tool. No decision below sees such a backup. */
#define BACKUP_EXTERNAL "external"

/* In ascending order of thoroughness. */
enum backup_test : uint8_t {
    BACKUP_TEST_OBJECTS,
    BACKUP_TEST_CHECKSUMS,
    BACKUP_TEST_RESTORE,
    BACKUP_TEST_COMPARISON
};

constexpr int BACKUP_SEVERAL_READERS = 1;

struct base_backup {
    uint32_t slot;
    enum backup_state state;
    char id[BACKUP_ID_SIZE];
    uint64_t number;
    uint32_t server_id;
    /* the oldest binlog file that it needs; era 0: the backup was refused before it started */
    uint64_t era;
    char file[256];
    uint64_t started, ended, verified, rehearsed;
    /* When a node last looked for its objects, and in which epoch of the archive. */
    uint64_t checked, epoch;
    /* from the manifest; size 0: no node has accepted the manifest */
    enum backup_method method;
    uint64_t size, stored;
    uint32_t version; /* of its server: 80023 is 8.0.23; 0: no node of this version has read it */
    uint64_t reader;  /* a random number of the process that restores it; 0: none */
    bool is_swept;    /* it has failed, and its parts are deleted */
    enum backup_test failed_test;
    char error[400];
    /* Of its manifest, which has the hash of its stream. "": version 0.3 has made it, and no node
     * of this version has read it. */
    char hash[BACKUP_HASH_SIZE];
    /* Another server's host has reported damage: its account, the test, and both in a sentence. */
    char warned_by[97];
    enum backup_test warned_test;
    char warning[400];
    bool has_extra_accounts; /* see backup_facts; this outlasts the repair of the server */
};

struct backup_facts {
    const struct base_backup *record;
    bool has_lease;          /* its writer or a restore has reported recently */
    bool has_binlog;         /* without a gap, up to the present */
    bool may_differ;         /* its server has since been found to differ from the source */
    bool has_extra_accounts; /* its server has accounts or privileges that the source does not */
    /* The source has a later release series, whose server cannot open the backup. */
    bool needs_older_server;
    bool lacks_version; /* a node of version 0.3 has recorded it */
};

struct backup_set {
    struct backup_facts *all; /* oldest first */
    size_t n;
    uint64_t now, epoch;
    uint64_t interval, expire; /* backup_interval and archive_expire */
    /* The server that asks has a later release series than the newest backup, or has made that
     * backup with other settings. */
    bool is_outdated;
};

/* The stored state, except that a running backup without a lease has failed. */
enum backup_state backup_state_of(const struct backup_facts *b);
bool backup_is_in_use(const struct backup_facts *b);
/* Can it be restored up to the present, with the version that the source has? */
bool backup_is_usable(const struct backup_facts *b);
/* Is it set aside only because its server has differed from the source? If the source was wrong,
 * the backup is correct. */
bool backup_is_disputed(const struct base_backup *b);
bool backup_needs_binlog(const struct base_backup *b);
/* Records the result of a test of a complete backup. `damage` is "" if the test passed. */
void backup_note_test(struct base_backup *b, enum backup_test test, const char *damage);
/* The same for a test by the host of another server, which may be lying. It can raise a warning and
 * withdraw its own, but never changes the state. */
void backup_note_foreign_test(struct base_backup *b, enum backup_test test, const char *damage,
                              const char *account);
/* Ends a warning that this successful test refutes. */
void backup_clear_warning(struct base_backup *b, enum backup_test test);

struct backup_summary {
    const struct base_backup *oldest, *newest; /* of the usable ones; NULL: none */
    uint64_t rehearsed;                        /* the last successful rehearsal of a good backup */
    bool is_under_way;
};
struct backup_summary backup_summarize(const struct backup_set *set);
/* The server's last failure since the newest good backup; NULL: none. */
const struct base_backup *backup_last_failure(const struct backup_set *set, uint32_t server_id);

/* ---- making backups ---- */

/* Returns why a server must not be copied; NULL: it may be. */
const char *decide_backup_donor(struct server_status status, bool allows_source);
bool decide_backup_due(const struct backup_set *set);
/* Does this server start a scheduled backup now? `is_last_resort`: it is the source or has a
 * waived difference, and another replica is expected to make the backup. */
bool decide_backup_turn(const struct backup_set *set, uint32_t server_id, bool is_last_resort);
/* `has_hosts`: holdfast backup install was run for a server. */
bool decide_backup_overdue(const struct backup_set *set, bool has_hosts);

/* ---- retention ---- */

enum backup_keeping {
    KEEP_NOT,
    KEEP_UNFINISHED,
    KEEP_FAILURE,
    KEEP_IN_USE,
    KEEP_NEWEST,
    KEEP_WINDOW,
    KEEP_REHEARSED,
    BACKUP_KEEPINGS
};
extern const char *const BACKUP_KEEPING_NAMES[BACKUP_KEEPINGS];

struct backup_plan {
    enum backup_keeping keeping;
    bool checks, deletes; /* what the uploading node does with the objects */
};
/* Fills in one plan for each backup. */
void decide_backup_retention(const struct backup_set *set, struct backup_plan *plans);
/* May this be the last correct backup? Its deletion then needs the operator's consent to a loss. */
bool decide_backup_is_last(const struct backup_set *set, const struct base_backup *b);

#endif
