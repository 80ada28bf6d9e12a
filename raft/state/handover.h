/* handover.h: the cluster's record of each change of the master. Users see it as "change 7"; the
 * code says "handover", because many other things are changes too.
 *
 * A program outside of the node, the runner, sends the statements to the database servers
 * (tools/cli/handover.h). It records each step here. So another runner can finish or undo the
 * handover if the first one dies.
 *
 * The steps also decide which server the cluster follows. The entry that closes an era fixes its
 * end: later entries cannot add a byte to it, so no node can acknowledge anything after that end.
 *
 * Part of the replicated state (state.h). Pure functions. */
#ifndef HOLDFAST_RAFT_HANDOVER_H
#define HOLDFAST_RAFT_HANDOVER_H

#include "raft/state/entry.h"

struct state;

enum { HANDOVERS_MAX = 64 /* the state keeps this many */ };

enum handover_kind {
    HANDOVER_SWITCH,  /* planned: the old master lives */
    HANDOVER_PROMOTE, /* after a loss, by a person */
    HANDOVER_AUTO,    /* after a loss, by the cluster */
    HANDOVER_KINDS
};

enum handover_step {
    HANDOVER_BEGUN,
    HANDOVER_CLOSED,    /* the old master's era has its end; the cluster follows nobody */
    HANDOVER_FOLLOWING, /* the cluster follows the new master, which is still read-only */
    HANDOVER_FINAL,     /* no way back: the new master may become writable at any moment */
    HANDOVER_WRITABLE,  /* clients can write on the new master */
    HANDOVER_DONE,
    HANDOVER_UNDOING, /* the cluster follows the old master again, which may still be read-only */
    HANDOVER_UNDONE,
    HANDOVER_STEPS
};

extern const char *const HANDOVER_KIND_NAMES[HANDOVER_KINDS];
extern const char *const HANDOVER_STEP_NAMES[HANDOVER_STEPS];

/* Where the old master's era ends, and whether its binlog may be cut there. */
struct era_end {
    uint64_t era;       /* 0: the era has not been closed */
    uint32_t server_id; /* of the old master */
    char file[FILE_NAME_SIZE];
    uint64_t offset;
    uint32_t crc;                 /* checksum of the file up to `offset` */
    char cluster[UUID_TEXT_SIZE]; /* id of the cluster that closed the era */
    char doubt[256]; /* why commits after the end may have returned to clients; "": they have not */
    /* when the old master's semi-sync timeout can end at the earliest, in seconds since 1970 */
    uint64_t fenced_until;
};

struct handover {
    uint64_t number;
    enum handover_kind kind;
    enum handover_step step;
    uint64_t runner; /* a random number of the program that may record the next step */
    uint64_t since;  /* wall clock of the leader, microseconds */
    char from_host[256], to_host[256];
    uint16_t from_port, to_port;
    /* The old master is read-only because of this handover, or of one that it has replaced. So
     * undoing it has to make that server writable. */
    bool stops_old;
    bool scheduler; /* the old master's event scheduler was on */
    bool told;      /* the operator's command has announced the new master */
    struct era_end end;
    char cut[512]; /* GTIDs that a rewind cut from the old master, as gtid_find_cut reads them */
    /* The tables that they changed, until a rejoin has compared them: a line "database<TAB>table"
     * for each. */
    char tables[2048];
};

enum handover_verb {
    HANDOVER_BEGIN = 1,
    HANDOVER_STEP,
    HANDOVER_TAKE, /* another runner takes over */
    HANDOVER_TOLD,
    HANDOVER_CUT /* without GTIDs: the tables have been compared */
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

/* Why can the entry have no effect on this state? NULL: it can. */
const char *handover_obstacle(const struct state *s, const struct entry_handover *e);
/* Applies an entry for which there is no obstacle. */
void handover_apply(struct state *s, const struct entry_handover *e);

/* These four return NULL if there is no such handover. */
const struct handover *handover_find(const struct state *s, uint64_t number);
const struct handover *handover_newest(const struct state *s);
const struct handover *handover_unfinished(const struct state *s);
/* The handover to the present master, if the operator's command still has to announce it. */
const struct handover *handover_untold(const struct state *s);

/* Has the new master taken over for good? */
bool handover_is_final(const struct handover *h);
/* True while a handover can still be undone. Nobody else may change the source meanwhile. */
bool handover_owns_source(const struct state *s);
bool handover_has_closed(const struct state *s, uint64_t era);
/* Finds the end of the master's era, if an attempt that was undone has left it behind; or NULL.
 *
 * Example: db1 dies. An attempt to promote db2 begins era 2, and fails. The cluster returns to db1,
 * which is still dead. The next attempt has to record the end of era 1: era 2 is that of db2. */
const struct era_end *handover_earlier_end(const struct state *s);
/* Writes "host:port". */
void handover_address(const char *host, uint16_t port, char text[MEMBER_ADDRESS_SIZE]);
/* Appends the GTIDs that all rewinds have cut. */
void handovers_put_cuts(const struct state *s, struct buf *text);

#endif
