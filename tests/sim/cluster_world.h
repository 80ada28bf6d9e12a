/* cluster_world.h: a simulated cluster: production nodes on their own hosts, a source, replicas
 * that read from any node, and an operator.
 *
 * Owner: the test. There is only one world at a time. */
#ifndef HOLDFAST_SIM_CLUSTER_WORLD_H
#define HOLDFAST_SIM_CLUSTER_WORLD_H

#include "raft/cluster_impl.h"
#include "tests/sim/admin_sim.h"
#include "tests/sim/cluster_ledger.h"
#include "tests/sim/replica_sim.h"
#include "tests/sim/source_sim.h"

#include "node/admin/config.h"

constexpr int WORLD_NODES = 5;
constexpr int WORLD_REPLICAS = 3;
constexpr int WORLD_TERMS = 4096;

constexpr int WORLD_COMPRESSES_EVERY = 3; /* seeds */

struct world_options {
    unsigned nodes;       /* 0: the seed decides */
    enum flavour flavour; /* FLAVOUR_NONE: the seed decides */
    size_t transactions;  /* 0: the seed decides */
    bool calm;            /* no faults */
    bool members;         /* nodes join, leave and are replaced */
    /* with `members`: the machine of a replaced member stays alive */
    bool old;
    /* what the nodes know about each other's logs survives a restart of all nodes
     * (raft/core/known_logs.h) */
    bool memory;
    bool source_change; /* cluster_loss.c: the sources change as with holdfast failover */
    bool sick;          /* cluster_sick.c: slow disks and distance, and limits for the pauses */
    bool archive;       /* cluster_archive.c: purged files are read from an archive */
    bool damage;        /* cluster_damage.c: disks lose data that they had synced */
    bool verbose;
    unsigned fate; /* 0: all kinds of faults; otherwise only kind fate - 1 (cluster_misfortune) */
};

struct world_node {
    struct world *world;
    size_t number; /* from 0 */
    uint64_t id;   /* changes when the machine becomes another member */
    /* The operator still has to replace its member, because its disk was given up, or because the
     * member moves to another machine. */
    bool lost;
    /* The machine is not started again. Either its disk has less than it acknowledged, or its
     * member was replaced, and no node is left that could tell it so. */
    bool old;
    /* The operator was told to add a member with this id here. The order may be carried out
     * late. */
    bool asked;
    /* the machine that its member is moving to, or has moved to; NULL: none */
    struct world_node *successor;
    /* The move to `successor` is in the log. So the other members refuse this machine. */
    bool replaced;
    /* it is cut off from the other nodes, and stays so when other cuts end */
    bool away;
    struct sim_host *host;
    struct config config;
    struct cluster *cluster; /* NULL: no node runs, or it is being stopped */
    /* the last term and vote that any process on this machine had */
    uint64_t term, vote;
    /* the last entry that its present process considered committed; 0: not checked yet */
    uint64_t committed;
    /* Since when the leader's log has reached back to the last entry that the leader knows this
     * node to have. 0: it does not reach back so far. */
    struct duration reached_since;
    bool fetches; /* it is fetching files */
    /* Set when it begins to fetch although the leader's log reaches back far enough: the last
     * committed entry that it had at that moment. Otherwise 0. */
    uint64_t needless;
    uint64_t installed; /* index of the last snapshot that it has taken from another member */
    /* index and bytes of the last change of members in its log, at the last check */
    uint64_t change;
    const void *change_data;
    int state;       /* libraft's state at the last check; -1: not checked yet */
    bool led;        /* it was a leader at the last check */
    bool may_fail;   /* its disk is bad, so it may fail to start */
    size_t *checked; /* for each file: how many bytes were compared already */
    size_t n_checked;
    /* the GTIDs of the first n_counted transactions of the source; NULL: none was counted yet */
    struct gtid_set *counted;
    size_t n_counted;
    uint64_t index; /* the last entry whose state was checked */
};

struct world {
    struct sim *sim;
    struct rng *rng;
    uint64_t seed;
    unsigned n_nodes, n_replicas, fate;
    bool members, memory, old, archive;
    unsigned n_first; /* the number of nodes that form the cluster */
    uint64_t next_id;
    bool apart;                   /* two hosts are cut off from each other, in both directions */
    struct duration connected_at; /* when that last ended, or a connection was last reset */
    bool told;                    /* a node has answered the steward's last statement with OK */
    char order[128];
    const char *orders[2];
    struct admin_sim *steward; /* the operator who changes the members */
    size_t watched;            /* number of the node that world_until waits for */
    struct rng member_rng;
    unsigned orders_given, configurations /* committed changes of members */, wipes, moves_away,
        meetings, untold;
    uint64_t last_change;
    /* Numbers of nodes: the leader that was cut off or killed last, and the node that a leader
     * transfer is to make the leader. */
    size_t deposed, moved_to;
    struct sim_host *db, *tool, *tool2, *node_hosts[WORLD_NODES], *apps[WORLD_REPLICAS];
    const char *targets[WORLD_NODES];
    char target_texts[WORLD_NODES][32];
    struct source_sim *source;
    struct history *history;
    struct world_node nodes[WORLD_NODES];
    struct replica_sim *replicas[WORLD_REPLICAS];
    /* janitor: the operator who purges files; NULL with some seeds */
    struct admin_sim *admin, *janitor;
    struct sim_host *janitor_host;
    struct rng purge_rng, archive_rng;
    size_t archived;         /* files that the archive has */
    unsigned downloads;      /* blocks from the archive */
    struct admin_sim *mover; /* the operator who asks for leader transfers and changes of roles */
    uint64_t demoted;        /* the member that has to become a voter again; 0: none */
    unsigned changes;
    /* the highest term with a leader when the leader transfer was requested */
    uint64_t moved_after;
    unsigned moved, not_moved; /* leader transfers that were answered with OK; with an error */
    char move[64];
    const char *moves[2];
    struct ledger *ledger;
    uint64_t leaders[WORLD_TERMS];           /* id of the leader of each term */
    size_t leader_numbers[WORLD_TERMS];      /* number of its machine */
    struct duration acked_at, longest_pause; /* of the ACKs that the source gets */
    size_t acked;
    uint64_t writes; /* to binlog files */
    unsigned elections, node_crashes, source_crashes, cuts, checks, transfers, planned, faults,
        rots, refusals, installs;
};

void world_make(struct world *w, uint64_t seed, const struct world_options *options);
void world_free(struct world *w);

void world_node_start(struct world *w, size_t i);
/* gives it an empty disk; no process may run there */
void world_node_wipe(struct world *w, size_t i);
/* the leader with the highest term that knows that it leads; NULL: none */
struct world_node *world_leader(struct world *w);
void world_run(struct world *w,
               struct duration duration); /* calls cluster_check_step after each event */
bool world_until(struct world *w, bool (*done)(struct world *w), struct duration duration);

/* cluster_check.c: checks; a violation is a sim_fail */
void cluster_check_step(struct world *w);
/* Checks what needs no source, for one node. False: the node is not running, or has no cluster
 * yet. */
bool cluster_check_raft(struct world *w, struct world_node *node);
/* called for each write to a node's disk */
void cluster_check_write(struct world *w, struct sim_host *host, const char *path, const void *data,
                         size_t n, uint64_t at);
/* compares the nodes' files with the source's; a node may have less */
void cluster_check_files(struct world *w);
/* true if the node has all of the source's files completely, from its own oldest one on */
bool cluster_files_are_whole(struct world *w, size_t i, struct errmsg *em);
/* called by the source for each acknowledgement */
void cluster_check_ack(void *arg, size_t txns, const char *how);

/* gives it an empty disk, so that it can join with this id */
void world_node_anew(struct world *w, size_t i, uint64_t id);
/* Returns the member that runs on this machine, according to the log of `c`; NULL: none. */
const struct raft_server *world_member(const struct world_node *node, const struct cluster *c);
bool world_is_member(struct world *w, size_t i, bool voter); /* according to the leader */

/* Takes the oldest file of each node, and returns the newest of these, as an index in the source's
 * history. */
size_t world_oldest(void *world);

/* cluster_fate.c */
/* makes the member that a fault has demoted a voter again */
void cluster_settle_role(struct world *w);
/* lets the janitor purge files: sometimes, and only with some seeds */
void cluster_purge(struct world *w);
/* one random fault, and often its end, too */
void cluster_misfortune(struct world *w);
/* called with each answer to the `mover` */
void cluster_check_moved(void *world, const char *error);
void cluster_heal(struct world *w); /* ends all faults, and starts everything that is down */
/* cuts the connections between two groups */
void cluster_split(struct world *w, const bool *side);
void cluster_heal_network(struct world *w); /* except those of nodes that are `away` */
size_t cluster_any_node(struct world *w);   /* chooses the leader more often than the others */
enum sim_crash cluster_any_crash(struct world *w);
/* unless a process runs there, or the node must stay down */
void cluster_start_again(struct world *w, size_t i);

/* cluster_sick.c: a few troubles, one after the other; commits have to go on in time */
void cluster_sicknesses(struct world *w);

/* cluster_loss.c: another kind of run, in which sources die for good */
void cluster_loss_run(uint64_t seed, const struct world_options *options);
/* cluster_members.c: the operator changes the members */
void cluster_change_members(struct world *w);
/* waits until all changes of members that were begun are complete */
void cluster_settle_members(struct world *w);
/* called with each answer to a statement of the steward */
void cluster_was_told(void *arg, const char *error);
void cluster_check_members(struct world *w);         /* called after each event */
bool cluster_was_removed(struct world *w, size_t i); /* true if its id is retired */
/* Chooses a member that may lose its disk. False: none may lose it now. */
bool cluster_may_be_given_up(struct world *w, size_t *i);

/* cluster_old.c: the machine of a replaced member stays alive */
/* a member moves, or something happens to an old machine */
void cluster_old_machine(struct world *w);
/* True if no member lives on this machine any more, and it knows that or will be told at once. So
 * the machine can be used for a new member. */
bool cluster_is_done_with(struct world *w, size_t i);
/* call it when the move of this node's member is in the log */
void cluster_has_moved(struct world *w, size_t i);
/* True if it has refused to start, because its disk says that it was replaced. So another start is
 * useless. */
bool cluster_remembers(const struct world *w, size_t i);
/* checks that the old machines were told, and have ended */
void cluster_settle_old(struct world *w);

/* cluster_archive.c */
void cluster_play_archive(void *world); /* goes on by itself */
bool cluster_has_archive(struct world *w);

/* cluster_damage.c */
void cluster_damage_stories(struct world *w);
bool cluster_is_repaired(struct world *w); /* there is a leader, and no member knows of damage */
/* Ends a run: a majority forgets commits, and the node that still has them returns. */
void cluster_lose_commits(struct world *w);

/* cluster_disk.c: faults of one node's disk */
void cluster_bad_disk(struct world *w); /* it is full, read-only, or fails */
void cluster_rot(struct world *w);      /* a bit changes unnoticed */

#endif
