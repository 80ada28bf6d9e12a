/* audit.h: the audit trail in the replicated state: who has changed the cluster, and who has read
 * the binlog. node/admin/audit_trail.h decides what is recorded.
 *
 * The note about a change of the state is attached to the entry that makes the change. So it costs
 * no further write, and no loss of a node can separate the two. Other notes come in AUDIT entries.
 *
 * The trail has four parts with separate limits: the changes of administrators, those of other
 * accounts, the work of the nodes' jobs, and reads. A full part drops the oldest note of the
 * account that has the most notes in it. So a flood displaces only itself.
 *
 * Owner: raft/state/state.c. Pure functions, with the same result on every node. */
#ifndef HOLDFAST_RAFT_STATE_AUDIT_H
#define HOLDFAST_RAFT_STATE_AUDIT_H

#include "raft/state/entry.h"

enum audit_kind : uint8_t { AUDIT_CHANGE, AUDIT_READ, AUDIT_KINDS };

enum audit_origin : uint8_t {
    AUDIT_BY_ACCOUNT, /* a client without the role admin */
    AUDIT_BY_ADMIN,
    AUDIT_BY_JOB,   /* a child process of a node */
    AUDIT_BY_TOKEN, /* the holder of a token */
    AUDIT_ORIGINS
};

extern const char *const AUDIT_KIND_NAMES[AUDIT_KINDS], *const AUDIT_ORIGIN_NAMES[AUDIT_ORIGINS];

constexpr int AUDIT_ADDRESS_SIZE = 64;
constexpr int AUDIT_SYSTEM_USER_SIZE = 33;

struct audit_author {
    enum audit_origin origin;
    char account[USER_NAME_SIZE + USER_HOST_SIZE]; /* user@host, or the id of a token */
    char address[AUDIT_ADDRESS_SIZE];
    uint64_t node; /* the node that the author was connected to; 0: unknown */
    bool has_uid;  /* the author has used the local socket, and the kernel has reported `uid` */
    uint32_t uid;
    /* The client's own statement of who has started it, even through sudo; "": unknown. */
    char system_user[AUDIT_SYSTEM_USER_SIZE];
};

struct audit_note {
    uint64_t number;              /* given when the note is applied */
    struct wall_time first, last; /* when it happened */
    uint64_t times;
    /* If the same author has done the same within this many seconds before, the earlier note only
     * counts it. */
    uint32_t repeats_s;
    enum audit_kind kind;
    struct audit_author author;
    char text[AUDIT_TEXT_SIZE];
};

struct audit {
    struct audit_item *items; /* oldest first */
    size_t n;
    uint64_t last_number;
};

const struct audit_note *audit_at(const struct audit *audit, size_t i);
/* The note that would count `note` as a repetition. NULL: there is none. */
const struct audit_note *audit_find_repeated(const struct audit *audit,
                                             const struct audit_note *note);
void audit_add(struct audit *audit, const struct audit_note *note);
void audit_free(struct audit *audit);

void audit_author_put(struct buf *b, const struct audit_author *author);
void audit_author_get(struct cur *c, struct audit_author *author);
void audit_note_put(struct buf *b, const struct audit_note *note);
void audit_note_get(struct cur *c, struct audit_note *note);

/* Does `notes` consist of valid notes, as the body of an AUDIT entry does? */
bool audit_notes_are_valid(struct cur notes);
void audit_add_all(struct audit *audit, struct cur notes); /* they must be valid */

/* For the manifest in a snapshot. */
void audit_encode(const struct audit *audit, struct buf *b);
void audit_decode(struct cur *c, struct audit *audit);

#endif
