/* state.h: the replicated state: what all nodes agree on after they have applied the same entries.
 * It is in memory. A snapshot contains it, and is then called the manifest.
 *
 * Owner: raft/cluster.c, on the loop env. Other code reads it on the loop env too, between two
 * entries. state_apply is deterministic: the same state and the same entry give the same result on
 * every node. It does no I/O: its effect says what storage has to do. */
#ifndef HOLDFAST_RAFT_STATE_H
#define HOLDFAST_RAFT_STATE_H

#include "protocol/admin/limits.h"
#include "raft/state/audit.h"
#include "raft/state/entry.h"
#include "raft/state/records.h"
#include "raft/state/source_change.h"
#include "raft/state/state_members.h"
#include "storage/filelist.h"
#include "storage/salvage.h"

struct state_era {
    uint64_t id;
    struct entry_origin origin; /* `version` is that of the server when it began the newest file */
};

struct state_file {
    uint64_t era;
    char name[FILE_NAME_SIZE];
    uint64_t size; /* committed bytes */
    /* GTIDs that were held when the file began; NULL while GTIDs are unknown */
    struct gtid_set *before;
};

/* Checksums of the newest file. They can prove that a source still has the history that is held
 * here, without reading our files. */
struct state_proof {
    /* size and checksum of the file's format description, which is at offset 4; 0: it has not come
     * yet */
    uint32_t head_len, head_crc;
    /* Offsets of the start and the end of the file's last transaction; 0: the file has none. */
    uint64_t last_start, last_end;
    uint32_t last_crc;
    /* Where an unfinished transaction at the end of the file begins (equal to state.boundary), and
     * the checksum of the bytes from there on. */
    uint64_t open_start;
    uint32_t open_crc;
    /* checksum of the whole file, and of its bytes up to `boundary` */
    uint32_t all_crc, boundary_crc;
};

struct state {
    uint64_t index; /* index of the last entry that was applied */
    struct state_era *eras;
    size_t n_eras;
    /* A RESET has moved away all eras up to this number. Their numbers are not used again. */
    uint64_t era_floor;
    /* All files, oldest first, packed (storage/filelist.h). The last one is being written. */
    struct filelist *files;
    struct state_file file; /* the newest file; read it with state_file() */
    /* Size of the newest file without an unfinished transaction at its end. */
    uint64_t boundary;
    /* time of the newest event, by the source's clock, in seconds since 1970 */
    uint32_t last_timestamp;
    struct state_proof proof;
    /* all GTIDs that are held, in all eras; NULL before the first file */
    struct gtid_set *executed;
    /* GTIDs in the current source's own binlog. They may differ from `executed`: a new source need
     * not have logged everything that the cluster held before, nor in the same places. NULL: the
     * same as `executed`, as usual in the first era. */
    struct gtid_set *logged;
    /* GTID state in the head of the newest file; NULL: the same as file.before */
    struct gtid_set *head;
    /* MariaDB: a *peak* is the last GTID of a domain before the source repeated old sequence
     * numbers there, or deleted the domain. It blocks unattended source changes until the source
     * logs a higher number. May be NULL. */
    struct gtid_set *peaks;
    /* MySQL: the part of `executed` that a source got without logging it, as by SET GLOBAL
     * gtid_purged in a dump. No replica can get it from a node. Before the first file: the source's
     * gtid_purged, which becomes a part of the state before that file. May be NULL. */
    struct gtid_set *imported;
    /* `anonymous`: the newest file has transactions without a GTID. `anonymous_before`: the file
     * before it has such transactions. */
    bool anonymous, anonymous_before;
    struct user_account *users;
    size_t n_users;
    bool has_source;
    struct source_settings source;
    struct entry_setting *settings;
    size_t n_settings;
    struct records records;
    uint64_t failovers;   /* automatic ones that have become final; each has raised an alarm */
    struct alarm *alarms; /* oldest first, at most STATE_ALARMS_MAX */
    size_t n_alarms;
    uint64_t last_alarm; /* id of the newest alarm */
    /* number of alarms that were dropped to make room while still open or unacknowledged */
    uint64_t dropped_alarms;
    struct state_members members;
    struct source_change *source_changes; /* source changes, oldest first */
    size_t n_source_changes;
    struct audit audit;
};

/* The work that an entry causes for storage. Pointers lead into the entry or into the state. */
struct state_effect {
    struct entry_head head;
    /* 0, or why the entry changed nothing (E_CONTRADICTION: for example, it does not continue the
     * files). */
    int status;
    bool quiet; /* see entry_quiet_noop */
    bool cut;   /* the newest file is cut to cut_to */
    uint64_t cut_to;
    const struct state_file *new_file;
    uint32_t sealed_sum; /* with new_file: checksum of the previous file, which is complete now */
    bool purge;          /* the files before purge_to are removed */
    struct entry_purge purge_to;
    struct filelist_kept purge_kept;
    bool reset; /* all files are moved away, to reset_to */
    struct entry_reset reset_to;
    bool configures; /* the entry is about an account, a setting, the source, its first file or a
                        known server */
    bool stepped;    /* the newest source change has begun, or has reached its next step */
    /* that step of the source change has stopped following the source, or has chosen another source
     */
    bool redirected;
    /* the credential that has got another replication account, or NULL */
    const struct record_credential *new_credential;
    /* The bytes to write, if events.n > 0. The caller must free events.unpacked. */
    struct entry_events events;
};

struct state *state_new(void);
void state_free(struct state *s);
/* The feature level at which entries are written. A new cluster has not stored one yet. */
uint32_t state_level(const struct state *s);
/* Does this entry have a layout from before LEVEL_PRESENT_LAYOUTS? A lower level alone does not
 * tell: a log that version 0.4 began may still have its first entries, which are of level 2. */
bool state_entry_is_obsolete(const struct entry_head *head, struct cur body);

/* Applies an entry, and fills in its effect. E_MALFORMED, E_VERSION, E_TOOBIG, E_CORRUPT: this
 * program cannot read the entry, and the node has to stop. */
[[nodiscard]] int state_apply(struct state *s, uint64_t index, const void *entry, size_t n,
                              struct state_effect *effect);

/* A checksum of where the binlog files end, of the newest one, and of the GTIDs. Never 0. It is the
 * same on all members after the same entry. */
uint64_t state_files_sum(const struct state *s);

/* Where the last complete transaction ends. The GTIDs belong to the state. */
struct binlog_end state_end(const struct state *s);
/* Has this state the transactions up to `end`? UNKNOWN: a reset or a purge has removed every trace.
 */
enum state_holds { HOLDS_NO, HOLDS_YES, HOLDS_UNKNOWN };
enum state_holds state_holds(const struct state *s, const struct binlog_end *end);

void state_encode(const struct state *s, struct buf *b);
/* E_MALFORMED, E_VERSION, E_OBSOLETE */
[[nodiscard]] int state_decode(struct cur *c, struct state **s);

/* the newest era; NULL before the first file */
const struct state_era *state_era(const struct state *s);
/* True if the source seems to be a MySQL server without GTIDs: the cluster holds a transaction or
 * several files, but no GTIDs. */
bool state_has_no_gtids(const struct state *state);
uint64_t state_next_era(const struct state *s);
/* the newest file; NULL before the first one */
const struct state_file *state_file(const struct state *s);
/* GTID state in the head of the newest file; NULL: GTIDs are unknown. */
const struct gtid_set *state_head(const struct state *s);
/* GTID state that the next file of the same source will have in its head. */
const struct gtid_set *state_logged(const struct state *s);
const struct user_account *state_user(const struct state *s, const char *name, const char *host);
const char *state_setting(const struct state *s, const char *name); /* NULL when not set */
/* the UUID under which the source knows the cluster; "" until the first leader has stored it */
const char *state_uuid(const struct state *s);
const struct record_archive *state_archive(const struct state *s); /* never NULL */
/* the two positions of that record, as numbers in the list of files */
size_t state_archive_first(const struct state *s);
size_t state_archive_next(const struct state *s);
/* Returns the alarm with this id, or NULL. */
const struct alarm *state_alarm(const struct state *s, uint64_t id);
/* The alarm of this kind that is not over; NULL: there is none. */
const struct alarm *state_alarm_open(const struct state *s, enum alarm_kind kind);

#endif
