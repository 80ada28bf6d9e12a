/* formation.h: how a new cluster is formed: once, by all nodes of initial_cluster, if they are
 * empty and have the same list.
 *
 * 1. Each node stores its incarnation and the checksum of its list in the file raft/cluster
 *    (EMPTY). Only then does it tell the others.
 * 2. The node with the lowest id collects the answers of all others. It chooses the cluster's name
 *    and stores it, with all members and their incarnations (PREPARED).
 * 3. The other nodes store the same.
 * 4. When all nodes have done so, each one writes the first entry of its log (FORMED).
 *
 * A node that stopped in between resumes where it left off. If a node is still EMPTY when a member
 * says that the cluster is formed, it has lost its data. It must not vote: it exits, or asks to
 * join the cluster again.
 *
 * Other phases:
 * - JOINED: the node was admitted by an existing cluster. It asked (raft/peers/join.h), was told
 *   the cluster's name and members, and stored them before it took part.
 * - ALONE: the cluster has lost its majority permanently, and the operator has decided that this
 *   node becomes a new cluster.
 * - REMOVED: the member was removed, or its data directory was replaced. The node must not start
 *   again: perhaps none of the members that it knows is left, and it would serve old data to
 *   replicas forever. This is final, because the id of a removed member is never used again, and
 *   the counter of a member's data directories only grows. So the phase is stored only if a member
 *   of the same cluster, or the node's own log, has the removal committed.
 *
 * An incarnation identifies one data directory of a member. It has a counter, which the cluster
 * assigns (0 for the first members), and a random part, which the directory has from its first
 * start.
 *
 * Owner: raft/cluster.c; loop env. Files are written on the loop env: during the formation it has
 * nothing else to do, and later they rarely change. */
#ifndef HOLDFAST_RAFT_FORMATION_H
#define HOLDFAST_RAFT_FORMATION_H

#include "protocol/base/env.h"
#include "protocol/binlog/gtid.h"
#include "raft/core/message.h"

constexpr int FORMATION_MEMBERS_MAX = 16;
constexpr int FORMATION_ADDRESS = MESSAGE_ADDRESS_SIZE;
constexpr int FORMATION_REASON = 512;

enum formation_phase : uint8_t {
    FORMATION_EMPTY = 1,
    FORMATION_PREPARED,
    FORMATION_FORMED,
    /* accepted by an existing cluster; becomes FORMED when the node starts with a log */
    FORMATION_JOINED,
    FORMATION_JOINING, /* the node asks to join; this phase is never in the file */
    /* The node alone is a new cluster, with a new name. This is decided, but the log may not say so
     * yet (raft/new_cluster.h). */
    FORMATION_ALONE,
    /* the node was removed for good; a running node never enters this phase, it is only stored in
     * the file */
    FORMATION_REMOVED,
};

struct formation {
    struct env *loop;
    char *dir;
    uint64_t self;
    uint64_t list; /* checksum of the ids and addresses in initial_cluster */
    enum formation_phase phase;
    char cluster[UUID_TEXT_SIZE]; /* name of the cluster; "" in the phases EMPTY and JOINING */
    struct formation_member members[FORMATION_MEMBERS_MAX]; /* sorted by id */
    size_t n;
    /* The reason why this node is no longer a member, and what to do; "": it was not removed. */
    char removed[FORMATION_REASON];
    struct {                        /* what the other nodes said last, in the order of `members` */
        enum formation_phase phase; /* 0: that node has sent nothing yet */
        uint64_t incarnation;
        char cluster[UUID_TEXT_SIZE];
    } heard[FORMATION_MEMBERS_MAX];
};

/* Reads the file dir/cluster, or stores a new one (EMPTY). While the phase is EMPTY, the members
 * are those of `initial`, later those of the file. An empty node without a list (n = 0) is JOINING.
 * `incarnation`: a random number that tells this data directory from the node's earlier ones. */
[[nodiscard]] int formation_open(struct env *loop, const char *dir, uint64_t self,
                                 uint64_t incarnation, const struct formation_member *initial,
                                 size_t n, struct formation *f, struct errmsg *em);
void formation_sort(struct formation_member *members, size_t n); /* by id */
/* NULL: no member has this id. */
struct formation_member *formation_find(const struct formation_member *members, size_t n,
                                        uint64_t id);
void formation_close(struct formation *f);

/* Appends this node's formation message, a whole frame. */
void formation_put(const struct formation *f, struct buf *b);

/* Takes a member's formation message. Returns 0; E_MALFORMED; E_INVALID: the member has another
 * initial_cluster (em); E_EXISTS: the cluster is formed already, without this data directory (em).
 * Call formation_step afterwards. */
[[nodiscard]] int formation_heard(struct formation *f, uint64_t from, struct cur *body,
                                  struct errmsg *em);

/* Does the message say that its sender has finished the formation? */
bool formation_says_formed(struct cur body);

/* Takes the next step of forming the cluster, if possible. True: all nodes have stored the
 * cluster's name and members. Then write the first log entry, and call formation_formed. */
bool formation_step(struct formation *f);
void formation_formed(struct formation *f);

/* True if this node is a member of an existing cluster. */
static inline bool formation_is_member(const struct formation *f)
{
    return f->phase == FORMATION_FORMED || f->phase == FORMATION_JOINED;
}

/* Returns this node's incarnation, as far as it is known yet. */
uint64_t formation_incarnation(const struct formation *f);

/* Notes that this node, with this incarnation, has to ask an existing cluster to accept it. */
void formation_join(struct formation *f, uint64_t incarnation);
/* An existing cluster has accepted this node. Stores the name and the members of the cluster. */
void formation_joined(struct formation *f, const char *cluster,
                      const struct formation_member *members, size_t n);

/* The cluster has lost its majority for good, and this node becomes a new cluster, alone. The node
 * gets a new incarnation, with `counter` in its high bits (INCARNATION_COUNTER). Stores the
 * decision; recover_finish does the rest. */
void formation_alone(struct formation *f, const char *address, uint64_t counter);

/* This data directory is no longer a member's, for good. Stores that. The phase stays as it is
 * until the node ends. At the next start it is REMOVED, and the node must not run. */
void formation_removed(struct formation *f, const char *why);

/* This data directory has lost entries, or has another history than the cluster. Stores the reason
 * in the file raft/barred. Unlike a removed node, a barred one may still become a new cluster,
 * because no better copy may be left. */
void formation_bar(const struct formation *f, const char *why);
/* E_INVALID, with the stored reason: the node must not start. */
[[nodiscard]] int formation_check_bar(const struct formation *f, struct errmsg *em);
[[nodiscard]] int formation_lift_bar(const struct formation *f, struct errmsg *em);

/* Converts between a member and the address that libraft has for it: "host:port/incarnation". */
void formation_address(const struct formation_member *m, char *text, size_t size);
/* Reads such an address into *m, and leaves m->id unchanged. E_INVALID: the text is malformed. */
[[nodiscard]] int formation_address_parse(const char *text, struct formation_member *m);

#endif
