/* source_change.h: the cluster's record of each source change.
 *
 * A program outside of the node, the runner, sends the statements to the database servers
 * (tools/common/procedure/run.h). The runner records each step here. So another runner can finish
 * or undo the source change if the first one dies.
 *
 * The steps also decide which server the cluster follows. The step CLOSED fixes the end of the old
 * source's era. Later entries cannot add a byte to that era, so no node can acknowledge anything
 * after its end.
 *
 * The records are part of the replicated state (state.h). The functions do no I/O. */
#ifndef HOLDFAST_RAFT_STATE_SOURCE_CHANGE_H
#define HOLDFAST_RAFT_STATE_SOURCE_CHANGE_H

#include "protocol/admin/limits.h"
#include "protocol/admin/states.h"
#include "raft/state/entry.h"

struct state;

/* Where the old source's era ends, and whether its binlog may be cut there. */
struct era_end {
    uint64_t era;       /* 0: the era has not been closed */
    uint32_t server_id; /* server_id of the old source */
    char file[FILE_NAME_SIZE];
    uint64_t offset;
    uint32_t crc;                 /* checksum of the file up to `offset` */
    char cluster[UUID_TEXT_SIZE]; /* id of the cluster that closed the era */
    /* Why the old source may have confirmed commits after `offset` to its clients, so that cutting
     * its binlog is unsafe. "": no such reason was known when the era was closed. */
    char doubt[256];
    /* The earliest time at which the old source may stop waiting for ACKs and commit without them
     * (its semi-sync timeout), in seconds since 1970. */
    uint64_t fenced_until;
};

struct source_change {
    uint64_t number;
    enum source_change_kind kind;
    enum source_change_step step;
    uint64_t runner; /* random id of the runner; only this runner may record the next step */
    /* when the source change began, by the leader's clock */
    struct wall_time since;
    char from_host[256], to_host[256];
    uint16_t from_port, to_port;
    uint32_t from_id, to_id; /* server_ids; an address may lead to another server later */
    /* The old source is read-only because of this source change, or of an unfinished one that this
     * one has replaced. So undoing this source change must make the old source writable again. */
    bool stops_old;
    /* The operator's hook has announced the new source, or has released the clients after the
     * switchover was undone. */
    bool told;
    struct era_end end;
    /* The GTIDs that a rewind has cut from the old source's binlog, in the text format that
     * gtid_find_cut reads. "": nothing was cut. */
    char cut[512];
    /* The tables that the transactions in `cut` changed: a line "database<TAB>table" for each,
     * or "*" if they are too many. A rejoin needs their cut rows if there are any. */
    char tables[2048];

    /* These are empty in a source change that version 0.3 has recorded. */

    char cause[100]; /* for people, in the past tense */
    /* When clients could last write on the old source, and when the new source became writable, by
     * the leader's clock. 0: unknown. */
    struct wall_time down_since, down_until;
};

enum source_change_verb : uint8_t {
    SOURCE_CHANGE_BEGIN = 1,
    SOURCE_CHANGE_STEP,
    SOURCE_CHANGE_TAKE, /* another runner takes over */
    SOURCE_CHANGE_TOLD,
    SOURCE_CHANGE_CUT,       /* records the GTIDs and tables that a rewind cuts */
    SOURCE_CHANGE_CLEAR_CUTS /* forgets the cuts of the server `from_id` */
};

/* `with` has the number of the source change, and the fields that the verb sets. */
struct entry_source_change {
    enum source_change_verb verb;
    struct source_change with;
};

void entry_put_source_change(struct buf *b, const struct entry_source_change *e);
[[nodiscard]] int entry_read_source_change(struct cur *body, struct entry_source_change *e);
void source_changes_encode(const struct state *s, struct buf *b);
void source_changes_decode(struct cur *c, struct state *s);

bool source_change_step_may_follow(enum source_change_step step, enum source_change_step next);
/* Returns the reason why the entry cannot be applied to this state; NULL: it can be applied. */
const char *source_change_obstacle(const struct state *s, const struct entry_source_change *e);
/* Applies an entry for which source_change_obstacle has returned NULL. */
void source_change_apply(struct state *s, const struct entry_source_change *e);

/* These four return NULL if there is no such source change. */
const struct source_change *source_change_find(const struct state *s, uint64_t number);
const struct source_change *source_change_newest(const struct state *s);
const struct source_change *source_change_unfinished(const struct state *s);
/* The source change to the present source, if the operator's failover_command has not yet run
 * successfully to announce that source. */
const struct source_change *source_change_untold(const struct state *s);
/* Returns the switchover that has begun and has not closed the old source's era yet, or NULL. */
const struct source_change *source_change_switchover(const struct state *s);
/* Returns the undone switchover whose clients the operator's hook may still be holding, or NULL. */
const struct source_change *source_change_unreleased(const struct state *s);

/* Has the new source taken over for good? */
bool source_change_is_final(const struct source_change *h);
/* True while the newest source change is before the step FINAL. Meanwhile only that source change
 * may change the source. */
bool source_change_owns_source(const struct state *s);
bool source_change_has_closed(const struct state *s, uint64_t era);
/* Returns the end of the source's era as an earlier, undone source change has recorded it. NULL:
 * there is no such record, or the newest era comes from that source anyway.
 *
 * Example: db1 dies. An attempt to promote db2 begins era 2, and fails. The cluster returns to db1,
 * which is still dead. The next attempt has to record the end of era 1, because era 2 has the files
 * of db2. */
const struct era_end *source_change_earlier_end(const struct state *s);
/* Gets the time for which clients could not write. False: it is unknown. */
bool source_change_downtime(const struct source_change *h, struct duration *downtime);
/* Writes "host:port". */
void source_change_address(const char *host, uint16_t port, char text[MEMBER_ADDRESS_SIZE]);
/* Appends the GTIDs that rewinds have cut from old sources (source_change.cut of all remembered
 * source changes), separated by commas. */
void source_changes_put_cuts(const struct state *s, struct buf *text);

#endif
