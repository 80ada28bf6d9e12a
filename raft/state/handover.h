/* handover.h: the cluster's record of each source change. Users see it as "change 7"; the
 * code says "handover", because many other things are changes too.
 *
 * A program outside of the node, the runner, sends the statements to the database servers
 * (tools/run/run.h). The runner records each step here. So another runner can finish or undo
 * the handover if the first one dies.
 *
 * The steps also decide which server the cluster follows. The step CLOSED fixes the end of the old
 * source's era. Later entries cannot add a byte to that era, so no node can acknowledge anything
 * after its end.
 *
 * The records are part of the replicated state (state.h). The functions do no I/O. */
#ifndef HOLDFAST_RAFT_HANDOVER_H
#define HOLDFAST_RAFT_HANDOVER_H

#include "protocol/admin/states.h"
#include "raft/state/entry.h"

struct state;

enum { HANDOVERS_MAX = 64 /* max handovers that the replicated state remembers */ };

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

struct handover {
    uint64_t number;
    enum handover_kind kind;
    enum handover_step step;
    uint64_t runner; /* random id of the runner; only this runner may record the next step */
    uint64_t since;  /* when the handover began: the leader's wall clock, in microseconds */
    char from_host[256], to_host[256];
    uint16_t from_port, to_port;
    uint32_t from_id, to_id; /* server_ids; an address may lead to another server later */
    /* The old source is read-only because of this handover, or of an unfinished one that this one
     * has replaced. So undoing this handover must make the old source writable again. */
    bool stops_old;
    /* the operator's failover_command has run successfully, to announce the new source */
    bool told;
    struct era_end end;
    /* The GTIDs that a rewind has cut from the old source's binlog, in the text format that
     * gtid_find_cut reads. "": nothing was cut. */
    char cut[512];
    /* The tables that the transactions in `cut` changed: a line "database<TAB>table" for each,
     * or "*" if they are too many. A rejoin compares them on the old and the new source. */
    char tables[2048];
};

enum handover_verb {
    HANDOVER_BEGIN = 1,
    HANDOVER_STEP,
    HANDOVER_TAKE, /* another runner takes over */
    HANDOVER_TOLD,
    HANDOVER_CUT,       /* records the GTIDs and tables that a rewind cuts */
    HANDOVER_CLEAR_CUTS /* forgets the cuts of the server `from_id`; needs LEVEL_TRUST */
};

/* `with` has the number of the handover, and the fields that the verb sets. */
struct entry_handover {
    enum handover_verb verb;
    struct handover with;
};

void entry_put_handover(struct buf *b, const struct entry_handover *e);
int entry_read_handover(struct cur *body, struct entry_handover *e);
void handovers_encode(const struct state *s, struct buf *b);
void handovers_decode(struct cur *c, struct state *s);

/* Returns the reason why the entry cannot be applied to this state; NULL: it can be applied. */
const char *handover_obstacle(const struct state *s, const struct entry_handover *e);
/* Applies an entry for which handover_obstacle has returned NULL. */
void handover_apply(struct state *s, const struct entry_handover *e);

/* These four return NULL if there is no such handover. */
const struct handover *handover_find(const struct state *s, uint64_t number);
const struct handover *handover_newest(const struct state *s);
const struct handover *handover_unfinished(const struct state *s);
/* The handover to the present source, if the operator's failover_command has not yet run
 * successfully to announce that source. */
const struct handover *handover_untold(const struct state *s);

/* Has the new source taken over for good? */
bool handover_is_final(const struct handover *h);
/* True while the newest handover is before the step FINAL. Meanwhile only that handover may change
 * the source. */
bool handover_owns_source(const struct state *s);
bool handover_has_closed(const struct state *s, uint64_t era);
/* Returns the end of the source's era as an earlier, undone handover has recorded it. NULL: there
 * is no such record, or the newest era comes from that source anyway.
 *
 * Example: db1 dies. An attempt to promote db2 begins era 2, and fails. The cluster returns to db1,
 * which is still dead. The next attempt has to record the end of era 1, because era 2 has the files
 * of db2. */
const struct era_end *handover_earlier_end(const struct state *s);
/* Writes "host:port". */
void handover_address(const char *host, uint16_t port, char text[MEMBER_ADDRESS_SIZE]);
/* Appends the GTIDs that rewinds have cut from old sources (handover.cut of all remembered
 * handovers), separated by commas. */
void handovers_put_cuts(const struct state *s, struct buf *text);

#endif
