/* message.h: encodes and decodes what members send to each other.
 *
 * A frame has a header (magic, version, kind, length of the body, checksums of both) and a body.
 * Nothing in a body is read before its checksum has been verified, and every field is read through
 * the cursor. A frame does not name its sender: the first frame on each connection, the hello,
 * does. A frame of another version, of an unknown kind, or longer than MESSAGE_MAX ends the
 * connection with a reason. */
#ifndef HOLDFAST_RAFT_MESSAGE_H
#define HOLDFAST_RAFT_MESSAGE_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"
#include "protocol/binlog/gtid.h"

#include <raft.h>

/* The feature level of this program. It says what the program can read in the log and in messages,
 * and grows with each change of those.
 *
 * Members tell each other their levels. The cluster's own level is in the replicated state. The
 * leader raises it when all members know a higher one (raft/members/members.c), and from then on
 * entries have that level. So a cluster can be upgraded node by node while it runs. There is no way
 * back: the other members refuse a program with a lower level, and such a program refuses to start
 * (level_check in raft/level.h). */
/* a test builds a program with the next level ("make holdfastd-next") */
#ifndef HOLDFAST_FEATURE_LEVEL
#define HOLDFAST_FEATURE_LEVEL 4
#endif

constexpr int FEATURE_LEVEL = HOLDFAST_FEATURE_LEVEL;
/* The level of version 0.5, the oldest from which a cluster upgrades. */
constexpr int LEVEL_OLDEST = 4;
/* Entries have had their present layouts since this level. Version 0.5 writes the first entries of
 * a new cluster at this level, and version 0.4 wrote them at the one below. */
constexpr int LEVEL_PRESENT_LAYOUTS = 3;

/* Version 1 was used with libraft 0.15. Those nodes vote and commit by other rules, and cannot
 * be in one cluster with nodes of version 2. */
constexpr int MESSAGE_VERSION = 2;
constexpr int MESSAGE_HEAD = 24;
/* max bytes of a frame's body; one entry (ENTRY_MAX) always fits */
constexpr int MESSAGE_MAX = 9 << 20;
/* maximum bytes of entries in one message; a single entry may be larger */
constexpr int MESSAGE_APPEND_MAX = 2 << 20;
constexpr int MESSAGE_ENTRIES_MAX = 65536;
constexpr int MESSAGE_LEVEL = FEATURE_LEVEL; /* feature level of this program */

/* An incarnation identifies one data directory of a member. Its low 48 bits are a random number
 * that the directory chose at its first start. Its high 16 bits are a counter that the cluster
 * gives. */
constexpr int INCARNATION_RANDOM_BITS = 48;
#define INCARNATION_RANDOM(incarnation) ((incarnation) & ((1ull << INCARNATION_RANDOM_BITS) - 1))
#define INCARNATION_COUNTER(incarnation) ((incarnation) >> INCARNATION_RANDOM_BITS)
#define INCARNATION_COUNTER_MAX 0xffff

enum message_kind : uint16_t {
    MESSAGE_HELLO = 1, /* the first message on a connection, from the node that opened it */
    /* The answer to HELLO. From then on, only the node that opened the connection sends messages.
     * The other one only says that it is alive. */
    MESSAGE_WELCOME,
    MESSAGE_REFUSAL, /* instead of WELCOME; then the connection ends */
    MESSAGE_APPEND,
    MESSAGE_APPEND_RESULT,
    MESSAGE_VOTE,
    MESSAGE_VOTE_RESULT,
    MESSAGE_TIMEOUT_NOW,
    MESSAGE_FORM,   /* the formation of a cluster (raft/peers/formation.h) */
    MESSAGE_REPORT, /* what a member tells about itself, every second or when asked */
    MESSAGE_ALIVE,  /* the answer to REPORT, on the same connection */
    MESSAGE_ASK,    /* a question to the leader, such as a client's statement */
    MESSAGE_ANSWER,
    /* Instead of a hello: an empty node asks to join. */
    MESSAGE_JOIN,
    MESSAGE_JOIN_ANSWER, /* the answer to JOIN; then the connection ends */
    /* The leader offers a follower a snapshot (raft/fetch/fetch.h). The manifest is not in it: the
     * follower fetches that. */
    MESSAGE_OFFER,
    MESSAGE_FETCH,    /* asks for bytes of a manifest or of a binlog file */
    MESSAGE_PIECE,    /* the answer to FETCH */
    MESSAGE_ASK_NODE, /* like ASK, but for the member that gets it, whether it leads or not */
    MESSAGE_KINDS,    /* one more than the highest kind; not a kind itself */
};

constexpr int MESSAGE_MEMBERS_MAX = 16;
constexpr int MESSAGE_ADDRESS_SIZE = 300;

struct message_hello {
    uint32_t level;
    uint64_t from, to;       /* ids of the sender and of the receiver */
    uint64_t incarnation;    /* the sender's incarnation */
    uint64_t to_incarnation; /* the receiver's incarnation, as the sender knows it; 0: unknown */
    char cluster[UUID_TEXT_SIZE]; /* name of the sender's cluster; "" until it is formed */
    /* checksum of the sender's option initial_cluster; must be equal on all nodes that form a
     * cluster */
    uint64_t list;
    uint64_t term;
    uint64_t last_stored; /* see rio_protected_index */
    /* The address that the cluster has for `from`; "" while it is unknown. */
    char address[MESSAGE_ADDRESS_SIZE];
};

/* Why a hello is refused. The sender is the node that said hello. */
enum refusal : uint8_t {
    REFUSAL_OTHER = 1,
    REFUSAL_CLUSTER, /* the sender belongs to another cluster */
    REFUSAL_LIST,    /* the sender has another initial_cluster */
    REFUSAL_ID,      /* the sender wants to reach another node, or has this node's id */
    /* the sender's data directory is not the one that the cluster knows for its id */
    REFUSAL_INCARNATION,
    REFUSAL_EXISTS,  /* the sender is empty, but the cluster exists */
    REFUSAL_UNKNOWN, /* the sender is not a member */
    /* The sender is empty, and the cluster waits for it: it has to ask with JOIN. */
    REFUSAL_INVITED,
    /* The sender was removed, or its data directory was replaced. This is committed, and
     * final. */
    REFUSAL_REMOVED,
    REFUSAL_LOST,    /* the sender has lost data in a way that it cannot repair */
    REFUSAL_LEVEL,   /* the sender's feature level is below the cluster's */
    REFUSAL_UNHEARD, /* the log of this node does not say yet that the sender is a member */
    /* This node has left the sender's cluster by a recovery, and has replaced the source since. */
    REFUSAL_RECOVERED,
    /* The sender's log lacks entries that it once acknowledged. It has to store a floor, and retry.
     */
    REFUSAL_SHORT_LOG,
};

struct message_refusal {
    enum refusal why;
    char cluster[UUID_TEXT_SIZE]; /* name of the refusing node's cluster */
    char text[512];
};

/* Fills in r->why and r->text. Returns false. */
bool message_refuse(struct message_refusal *r, enum refusal why, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- frames ---- */
/* Begins a frame at the end of `b`, which may hold several frames. Append the body, then call
 * message_end. */
void message_begin(struct buf *b, enum message_kind kind);
/* Ends a frame: fills in its length and checksums. `begin`: b->len before message_begin. */
void message_end(struct buf *b, size_t begin);

/* Reads the next frame in n bytes. 1: it is complete; *kind and *body are set, and the frame takes
 * *used bytes. 0: more bytes are needed. E_MALFORMED, E_VERSION, E_TOOBIG. */
[[nodiscard]] int message_next(const uint8_t *data, size_t n, enum message_kind *kind,
                               struct cur *body, size_t *used, struct errmsg *em);

/* The term of the append of which these are the first n bytes. 0: it is another message, or too
 * little has come. Its checksum cannot be compared yet, so use this only as a sign of life. */
uint64_t message_peek_append_term(const uint8_t *data, size_t n);

/* ---- hello ---- */
/* Appends a whole frame, HELLO or WELCOME. */
void message_hello_put(struct buf *b, enum message_kind kind, const struct message_hello *h);
[[nodiscard]] int message_hello_get(struct cur *body, struct message_hello *h);
void message_refusal_put(struct buf *b, const struct message_refusal *r);
[[nodiscard]] int message_refusal_get(struct cur *body, struct message_refusal *r);

/* ---- joining (raft/peers/join.h) ---- */

struct message_join {
    uint32_t level;
    uint64_t id;
    /* Incarnation of the sender's data directory (raft/peers/formation.h). Its high bits
     * (INCARNATION_COUNTER) are 0 until a cluster accepts the node. */
    uint64_t incarnation;
    char cluster[UUID_TEXT_SIZE]; /* name of the cluster; "" while the sender does not know it */
};

enum join_verdict : uint8_t {
    JOIN_WAIT = 1 /* ask again later */,
    JOIN_YES,
    JOIN_NO /* never ask again */
};

/* A member, as nodes name it to each other. */
struct formation_member {
    uint64_t id;
    uint64_t incarnation;               /* 0: not known yet */
    char address[MESSAGE_ADDRESS_SIZE]; /* host:port */
    int role; /* RAFT_VOTER, ...; from libraft's configuration; messages do not contain it */
};

void message_members_put(struct buf *b, const struct formation_member *members, size_t n);
void message_members_get(struct cur *body, struct formation_member *members, size_t n);

struct message_join_answer {
    enum join_verdict verdict;
    uint64_t leader; /* 0: the leader is not known */
    char cluster[UUID_TEXT_SIZE];
    char text[512]; /* why the verdict is not YES */
    struct formation_member members[MESSAGE_MEMBERS_MAX];
    size_t n;
};

void message_join_put(struct buf *b, const struct message_join *j); /* appends a whole frame */
/* Reads a request to join. E_MALFORMED: it cannot be read, or the node's id is 0, or the random
 * number that identifies its data directory (INCARNATION_RANDOM) is 0. */
[[nodiscard]] int message_join_get(struct cur *body, struct message_join *j);
void message_join_answer_put(struct buf *b, const struct message_join_answer *a);
[[nodiscard]] int message_join_answer_get(struct cur *body, struct message_join_answer *a);

/* ---- libraft's messages ---- */

/* How many of the entries go into one message: at least one, if there is any. */
unsigned message_entries_fit(const struct raft_entry *entries, unsigned n);

/* Appends a message of libraft as a frame. Of an append it takes only the first `n_entries`
 * entries. INSTALL_SNAPSHOT becomes a MESSAGE_OFFER, which does not contain the manifest. False: we
 * send no messages of this type. */
[[nodiscard]] bool message_raft_put(struct buf *b, const struct raft_message *m,
                                    unsigned n_entries);
/* Like message_raft_put for an append, but a large last entry is not copied into the buffer.
 * Returns the bytes that the caller has to send after the buffer; they may be none. */
struct span message_append_put(struct buf *b, const struct raft_message *m, unsigned n_entries);

/* Reads a message for libraft. Fills in everything except server_id and server_address. One block
 * from raft_malloc has the bytes of all entries. libraft frees that block if it gets the message;
 * otherwise call message_raft_free. E_MALFORMED. */
[[nodiscard]] int message_raft_get(enum message_kind kind, struct cur *body,
                                   struct raft_message *m);

/* ---- snapshots, and the files that they name ---- */

/* Reads a leader's offer of a snapshot into libraft's form. data.base is NULL, data.len is the
 * manifest's size, and *sum its CRC32C. Close the configuration with raft_configuration_close. */
[[nodiscard]] int message_offer_get(struct cur *body, struct raft_message *m, uint32_t *sum);

struct message_fetch {
    uint64_t ticket;
    /* Index of the snapshot whose manifest is wanted. 0: the binlog file `name` of `era` is wanted
     * instead. */
    uint64_t manifest;
    uint64_t era;
    char name[256];
    uint64_t offset;
    uint32_t n;
};
constexpr int MESSAGE_PIECE_MAX = 256 << 10;
/* HERE: the bytes follow. LATER: the member does not have these bytes yet, or could not read them.
 * GONE: it has no such manifest or file, or the file ends before these bytes. */
enum piece : uint8_t { PIECE_HERE, PIECE_LATER, PIECE_GONE };

struct message_piece {
    uint64_t ticket;
    enum piece status;
    const uint8_t *data; /* points into the body of the message */
    size_t n;
};

void message_fetch_put(struct buf *b, const struct message_fetch *f); /* appends a whole frame */
[[nodiscard]] int message_fetch_get(struct cur *body, struct message_fetch *f);
/* Writes a MESSAGE_PIECE (bytes of a file, for another member) into the empty buffer `b` in two
 * steps, so that the bytes can be read directly into the buffer. message_piece_room returns the
 * room for n bytes (NULL: there is none). message_piece_filled then says how many were read. */
uint8_t *message_piece_room(struct buf *b, uint64_t ticket, size_t n);
void message_piece_filled(struct buf *b, size_t n);
void message_piece_put(struct buf *b, const struct message_piece *p);
[[nodiscard]] int message_piece_get(struct cur *body, struct message_piece *p);
void message_raft_free(struct raft_message *m);

#endif
