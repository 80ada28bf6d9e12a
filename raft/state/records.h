/* records.h: facts that the cluster stores for itself in the replicated state, so that the next
 * leader knows them too. An operator does not set them; for that there is settings.h.
 *
 * A RECORD entry carries one record. It replaces the stored record with the same kind and key. Most
 * kinds have no key, so the state has at most one record of them.
 *
 * A new kind needs a struct, a row in RECORD_KINDS, and its list of fields in records.c.
 *
 * Owner: raft/state/state.c. Pure functions, with the same result on every node. */
#ifndef HOLDFAST_RAFT_STATE_RECORDS_H
#define HOLDFAST_RAFT_STATE_RECORDS_H

#include "raft/state/entry.h"

/* The UUID under which the source knows the cluster as its replica. */
struct record_identity {
    char uuid[UUID_TEXT_SIZE];
};

/* A member that has moved: see raft/members/address.c. */
struct record_address {
    uint64_t id, incarnation; /* a new data directory may have another address */
    char address[MEMBER_ADDRESS_SIZE];
};

/* Could the source commit without our ACK? See node/monitor/failover.h. */
struct record_fence {
    uint64_t era; /* 0: the source has not been checked */
    char cluster[UUID_TEXT_SIZE];
    uint64_t seen;    /* when the source was seen in this state, seconds since 1970 */
    uint64_t timeout; /* the source's semi-sync timeout, seconds */
    bool unprotected; /* commits may return without our ACK */
    /* Why the source is unprotected, or else why a crash may leave its tables and its binlog in
     * different states. "": neither is the case. */
    char why[120];
};

/* The source's counts of commits with and without an ACK: see node/monitor/loss.h. */
struct record_counters {
    char source[MEMBER_ADDRESS_SIZE]; /* host:port; "": no source has been protected yet */
    uint64_t yes_tx, no_tx;
};

/* One start of one database server. */
struct record_start {
    uint32_t server_id;
    uint64_t started; /* seconds since 1970, by the server's clock; 0: no start is stored */
};

/* A variable that says how the source writes its binlog: see node/monitor/source_variables.h. */
struct record_variable {
    char name[64];
    bool exists; /* the source has this variable */
    char value[256];
};

/* Columns: kind, member of struct record, its type, and how many of its first fields are the key.
 *
 * - PROTECTED_START: the start of the source after which the monitor last switched semi-sync on.
 * - WRITABLE_START: the start of the source after which it was last made writable. */
#define RECORD_KINDS(X) \
    X(IDENTITY, identity, record_identity, 0) \
    X(ADDRESS, address, record_address, 2) \
    X(FENCE, fence, record_fence, 0) \
    X(COUNTERS, counters, record_counters, 0) \
    X(PROTECTED_START, protected_start, record_start, 0) \
    X(WRITABLE_START, writable_start, record_start, 0) \
    X(VARIABLE, variable, record_variable, 1)

/* clang-format off */
enum record_kind {
#define RECORD_ENUM(kind, member, type, keys) RECORD_##kind,
    RECORD_KINDS(RECORD_ENUM)
#undef RECORD_ENUM
    RECORD_KIND_COUNT
};
/* clang-format on */

struct record {
    enum record_kind kind;
    union {
#define RECORD_MEMBER(kind, member, type, keys) struct type member;
        RECORD_KINDS(RECORD_MEMBER)
#undef RECORD_MEMBER
    };
};

struct records {
    struct record *all;
    size_t n;
};

/* The stored record with the kind and the key of `key`. NULL: there is none. */
const struct record *records_find(const struct records *records, const struct record *key);
/* The stored record of a kind without a key. If there is none, all fields of the result are 0. */
const struct record *records_get(const struct records *records, enum record_kind kind);
void records_set(struct records *records, const struct record *record);
struct records records_copy(const struct records *records);
void records_free(struct records *records);

void entry_put_record(struct buf *b, const struct record *record);
int entry_read_record(struct cur *body, struct record *record); /* E_MALFORMED, E_VERSION */

/* All records, for the manifest in a snapshot. */
void records_encode(const struct records *records, struct buf *b);
void records_decode(struct cur *c, struct records *records);

/* For holdfast debug: "record=fence era=2 ...". */
void record_print(const struct record *record, struct buf *out);

#endif
