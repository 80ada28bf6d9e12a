/* cluster.h: what node/ needs from raft: propose an entry, learn its outcome, read the replicated
 * state.
 *
 * Owner: the daemon; everything runs on the loop env. A proposal has succeeded when our own state
 * machine applies it while we lead in the term in which it was proposed. libraft's own callbacks do
 * not report that (docs/internals/raft.md). A few proposals may be in flight at a time (given to
 * libraft, but not applied yet), and further ones wait in a queue. All take effect in the order in
 * which they were proposed. */
#ifndef HOLDFAST_RAFT_CLUSTER_H
#define HOLDFAST_RAFT_CLUSTER_H

#include "protocol/admin/limits.h"
#include "protocol/admin/site.h"
#include "protocol/admin/states.h"
#include "protocol/base/env.h"
#include "protocol/base/latency.h"
#include "raft/core/floor.h"
#include "raft/peers/peers.h"
#include "raft/state/state.h"
#include "storage/store.h"

struct cluster;

constexpr int CLUSTER_SITE_SIZE = SITE_SIZE;
constexpr int CLUSTER_LOSS_SIZE = 400;

enum cluster_role {
    CLUSTER_VOTER,
    CLUSTER_STANDBY,
    CLUSTER_SPARE,
    CLUSTER_INVITED /* an operator has added the member, but the node has not joined yet */
};

/* Why a member needs a binlog file. */
enum cluster_need_cause : uint8_t {
    NEED_REPLICA, /* a replica reads the file, or was reading it when it disconnected */
    NEED_MARGIN,  /* a replica reads a later file, but less than replica_margin after this one */
    NEED_JUST_STARTED /* the member does not know yet which replicas will come back */
};

/* The disk space that a member needs. The rules are in node/retention/disk_budget.h. */
struct disk_need {
    /* bytes that have to be freed, so that the disk is no longer almost full, and so that it has at
     * least half of that room */
    uint64_t wanted, urgent;
    uint64_t keep;       /* the binlog files have to shrink to this many bytes; 0: they need not */
    bool is_out_of_room; /* more binlog would take the last room from other clusters */
};

/* The oldest binlog file that the replicas of a member need, and its need of disk space. */
struct cluster_need {
    uint64_t era; /* era of the file; 0: the replicas need no file */
    char name[FILE_NAME_SIZE];
    enum cluster_need_cause cause;
    char who[176]; /* name of the replica that needs the file; "" with NEED_JUST_STARTED */
    uint32_t up_s; /* NEED_JUST_STARTED: seconds since the member's start */
    struct disk_need disk;
};

/* Can a member reach the source? UNKNOWN: there is no result yet, or the member does not try, for
 * example because no source is followed. NO: it cannot log in. SILENT: it has not even had an error
 * from the source for failover_after seconds; only with failover=auto. */
enum cluster_reach : uint8_t {
    CLUSTER_REACH_UNKNOWN,
    CLUSTER_REACH_YES,
    CLUSTER_REACH_NO,
    CLUSTER_REACH_SILENT
};

/* How far away the source is, and when it answered. 0: unknown. */
struct cluster_contact {
    struct duration round_trip; /* the shortest of the last few */
    struct duration last_round_trip;
    struct instant heard_at;    /* when the source last answered */
    struct instant heard_since; /* since when it has answered without a break */
};

/* A member's measurements of its disk and of the source (raft/cluster_cost.c). 0: unknown. */
struct cluster_speed {
    uint64_t disk_us;    /* how long a small synchronous write usually takes */
    uint64_t stalled_ms; /* a write has not returned for so long; 0: nothing unusual */
    uint64_t source_us;  /* round trip to the source */
    /* The time that a commit would take if this member led. 0 also if it cannot lead now. */
    uint64_t commit_us;
    /* When the report was made, the source had last answered `silent_ms` before. It had then been
     * answering for `heard_ms` without a break. */
    uint64_t silent_ms, heard_ms;
    enum saturation saturation;
};

/* What a member's watchdog knows (node/failover/watchdog.c). */
struct cluster_watch {
    bool is_known;       /* false: the member has not reported it */
    uint64_t stalled_ms; /* for how long no commit has been acknowledged, without a good reason */
    uint64_t down_ms;    /* the same, whatever the reason */
    uint8_t stall;       /* that reason: see REPORTED in watchdog.c */
    uint64_t spent;      /* the watchdog's last source change, if no commit has followed; or 0 */
    uint64_t aside_ms;   /* since it gave up the lead because commits waited; 0: not recently */
    uint64_t reached;    /* a bit for each fit candidate that it has just reached */
};

/* How long the member's next write will probably take, in microseconds. */
uint64_t cluster_disk_us(const struct cluster_speed *speed);

/* A member as this node knows it: from libraft's configuration, its connection, and its last
 * report. */
/* for fetch_seconds_left: the source writes faster than the member fetches */
#define CLUSTER_FETCH_NEVER UINT32_MAX

struct cluster_member_info {
    uint64_t id;
    /* host:port. In a report, the sender says here where the others can reach it; "": at the
     * address that they know already. */
    char address[300];
    enum cluster_role role;
    bool self, leader;
    bool up;           /* reachable from this node */
    char trouble[512]; /* why the member is not reachable */
    /* The member has sent a report, or is this node. Only then are the fields from `age` to
     * `incarnation` filled in. */
    bool reported;
    struct duration age; /* how old the report is */
    char version[64];
    char serves_at[300];          /* host:port at which replicas reach it; "": none */
    char site[CLUSTER_SITE_SIZE]; /* the data centre or zone that it is in; "": not configured */
    uint32_t level;
    uint64_t term, applied, stored, leader_id;
    /* bytes of missing binlog files that the member has fetched, and has to fetch in all; 0: it
     * fetches nothing */
    uint64_t fetched, to_fetch;
    bool fetch_waits_for_room;
    uint32_t fetch_seconds_left; /* until it has caught up; 0: unknown */
    struct cluster_need need;
    /* Each poll and each read begins a round of reports, which has a number
     * (raft/cluster_report.c). `round` is the newest number that the member has sent us. `answered`
     * is the newest one of our numbers that its report answers. */
    uint64_t round, answered;
    bool polled; /* the member made its report after our last cluster_poll or cluster_read */
    enum cluster_reach reach;
    struct cluster_speed speed;
    struct cluster_watch watch;
    enum drain_state drain;
    uint64_t unused;    /* keeps its place in the report, where version 0.5 expects a number */
    uint32_t released;  /* see `released` in struct cluster_handler */
    uint64_t files_sum; /* state_files_sum after the entry `applied`; 0: the member does not say */
    /* The member reaches a majority of the voters even without this node. */
    bool does_without_us;
    enum log_health log_health;
    char loss[CLUSTER_LOSS_SIZE]; /* why the member asks for the alarm commits_lost; "": it does not
                                   */
    /* Only on the leader, of itself: for how long no other voter has said that, although the leader
     * reaches enough of them. */
    struct duration only_link_for;
    /* only on the leader: for how long the voter has not caught up */
    struct duration behind_for;
    struct instant at;    /* when the report came */
    uint64_t incarnation; /* of the data directory that sent the report */
    /* what the operator wants this member to become (its plan); 0: there is no plan */
    enum member_goal goal;
    char wait[256]; /* what the plan for the member waits for; "": nothing */
};

struct cluster_options {
    struct env *loop;
    const char *data_dir;
    uint64_t id;
    /* a random number that tells this data directory from the node's earlier ones; 0 only in
     * tests */
    uint64_t incarnation;
    const char *version; /* version of this program, for the reports to the other members */
    const char *site;    /* where this node is, for the same reports; may be NULL */
    uint32_t level;      /* feature level of this program; 0: use MESSAGE_LEVEL */
    /* Where this node listens for the other members. With port 0, it listens at its own address in
     * `initial`. */
    struct env_addr listen;
    const char *advertise; /* where the others reach this node; NULL or "": where it listens */
    /* Where replicas reach this node, for the reports; NULL: nowhere. It outlives the cluster. */
    const char *serves_at;
    struct peers_tls tls;
    /* Encrypts passwords in the replicated state. Without a key (id 0) they are not encrypted. */
    struct seal_key seal_key;
    struct formation_member initial[CLUSTER_MEMBERS_MAX];
    size_t n_initial;
    /* For an empty node that joins an existing cluster: members (host:port) that it asks to take it
     * in. A node has either these or `initial`. */
    const char *join[CLUSTER_MEMBERS_MAX];
    size_t n_join;
    /* The state before the first entry, which the cluster takes over; NULL: an empty one. Only for
     * a node that stays alone and is never started again (node/offline/seed.c). */
    struct state *first_state;
    /* take a snapshot when the log has grown by this many bytes; 0: use the default */
    uint64_t snapshot_bytes;
    /* For tests: do not open the file that remembers how far the other members' logs go
     * (raft/core/known_logs.h). Opening it would change the order of the simulator's random
     * numbers. */
    bool forgets;
    /* max bytes of the log that are kept for a slow member; 0: use the default */
    uint64_t keep_bytes;
};

/* Callbacks on the loop env. They may call cluster_propose. The entry is given to libraft after
 * they have returned. */
struct cluster_handler {
    /* True: this node has begun to lead, and all entries of earlier leaders are applied here.
     * False: it does not lead any more. */
    void (*leading)(void *owner, bool leading);
    /* An entry was applied, whoever proposed it. The state has changed already, and storage has
     * been told what to write. */
    void (*applied)(void *owner, const struct state_effect *effect);
    /* The replicated state and the binlog files were replaced by those of a leader's snapshot. May
     * be NULL. */
    void (*restored)(void *owner);
    /* This node was removed, or the cluster refuses it for another lasting reason. The text says
     * why and what to do. If this callback is NULL, the process ends with the text. */
    void (*refused)(void *owner, const char *text);
    /* Another member has called cluster_ask, in most cases because this node leads. Answer with
     * cluster_answer, now or later. May be NULL. */
    void (*asked)(void *owner, uint64_t from, uint64_t ticket, struct cur *body);
    /* Fills in the oldest binlog file that the replicas of this node need. May be NULL. */
    void (*need)(void *owner, struct cluster_need *need);
    /* As `has_room` in raft/fetch/fetch.h. May be NULL. */
    bool (*may_fetch)(void *owner, uint64_t done, uint64_t missing, uint64_t next);
    /* Can this node reach the source? May be NULL. */
    enum cluster_reach (*reach)(void *owner);
    /* The server_id of a source that was released through this node, while the cluster has not
     * stored that; 0: none. May be NULL. */
    uint32_t (*released)(void *owner);
    /* Called on the leader whenever a write to its log or its binlog files may have finished. May
     * be NULL. */
    void (*progressed)(void *owner);
    /* Fills in this node's contact with the source. May be NULL. */
    void (*contact)(void *owner, struct cluster_contact *contact);
    /* Fills in what the watchdog of this node knows. May be NULL. */
    void (*watch)(void *owner, struct cluster_watch *watch);
    /* For holders of tokens, as in struct peers_handler. Answer with cluster_answer_holder. Both
     * may be NULL. */
    tls_find_guest *token_key;
    void (*redeem)(void *owner, uint64_t ticket, const char *id, const char *from,
                   const struct token_request *request);
};

/* After a failure the process has to end with the message in `em`. Do not call cluster_close then:
 * *cluster is only partly open. */
[[nodiscard]] int cluster_open(const struct cluster_options *options,
                               const struct cluster_handler *handler, void *owner,
                               struct cluster **cluster, struct errmsg *em);

/* Ends everything in order, frees the cluster, then calls closed(arg). All iterators and
 * subscribers of the store must have been closed before this call. */
void cluster_close(struct cluster *cluster, void (*closed)(void *arg), void *arg);

bool cluster_leading(const struct cluster *cluster);
uint64_t cluster_leader(const struct cluster *cluster); /* the leader's id; 0: none is known */
uint64_t cluster_term(const struct cluster *cluster);
uint64_t cluster_id(const struct cluster *cluster);
size_t cluster_infos(const struct cluster *cluster, struct cluster_member_info *infos, size_t max);
/* For a member with `to_fetch`: "fetching missing files: 1.5 GiB of 4.0 TiB, about 5 h left". */
struct cluster_fetch_text {
    char text[160];
};
struct cluster_fetch_text cluster_describe_fetch(const struct cluster_member_info *member);
/* How long the current write to the log has taken so far; 0: nothing is being written. */
struct duration cluster_writing(const struct cluster *cluster);
/* Is a proposed entry not on this node's disk yet? */
bool cluster_is_storing(const struct cluster *cluster);
enum saturation cluster_saturation(const struct cluster *cluster); /* of this node */
/* How long each write to the log took. */
const struct latency *cluster_log_writes(const struct cluster *cluster);
/* Since when no leader is known; 0: a leader is known. */
struct wall_time cluster_leaderless_since(const struct cluster *cluster);
size_t cluster_voters(const struct cluster *cluster);
/* The cluster's id as text; "" while it has none. */
const char *cluster_name(const struct cluster *cluster);
bool cluster_formed(const struct cluster *cluster);
/* True while this node is not a member yet and asks to join. */
bool cluster_joining(const struct cluster *cluster);
/* True if this node is empty, while the cluster has another data directory under its id. */
bool cluster_needs_replacement(const struct cluster *cluster);

/* Begins to hand the lead to voter `to`, or to the best one (to = 0). The lead has
 * moved when leading(false) is called. If the transfer fails later, this node continues to lead,
 * and nobody is told. E_NOTLEADER, E_NOTFOUND (there is no such voter, or it is not reachable),
 * E_BUSY (another transfer is under way), E_IO (its disk hangs). */
[[nodiscard]] int cluster_transfer(struct cluster *cluster, uint64_t to);
/* A drained node leads only if no other voter can, and its reports tell the others that it is
 * drained. cluster_drain_for drains it for `duration` (0: ends that), independently of
 * cluster_drain. */
void cluster_drain(struct cluster *cluster, bool drained);
void cluster_drain_for(struct cluster *cluster, struct duration duration);
/* The member in `infos` to which the lead will move by itself, because commits would clearly be
 * faster there. NULL: it stays where it is. */
const struct cluster_member_info *cluster_faster_leader(const struct cluster *cluster,
                                                        const struct cluster_member_info *infos,
                                                        size_t n);
/* This node is about to end: it does not take the lead any more. If it leads already, it continues
 * to lead until cluster_transfer succeeds. */
void cluster_leave(struct cluster *cluster);
void cluster_trim(struct cluster *cluster); /* frees buffers that large messages have left */
/* The lead is being handed over. The transfer ends after one election timeout at the latest,
 * whether it has succeeded or not. */
bool cluster_transferring(const struct cluster *cluster);

/* Lets this node vote by what is left of its damaged log, although commits may be lost. Refused
 * unless that is all that an election waits for. */
[[nodiscard]] int cluster_accept_loss(struct cluster *cluster, bool dry_run, struct errmsg *em);

/* On the leader: checks a plan for a member (`wish`: verb PLAN, id, goal, fresh, again, address).
 * Returns 0 and the entry to propose (*plan, for entry_put_member), or an error with a text for the
 * operator. Whichever node leads carries out the plan, step by step. cluster_infos tells what the
 * plan waits for. */
[[nodiscard]] int cluster_plan_member(const struct cluster *cluster,
                                      const struct entry_member *wish, struct entry_member *plan,
                                      struct errmsg *em);
/* The same for a new voter at `address`, which gets the lowest id that was never used. plan->id 0:
 * the cluster expects a node there already, so there is nothing to propose. */
[[nodiscard]] int cluster_plan_newcomer(const struct cluster *cluster, const char *address,
                                        struct entry_member *plan, struct errmsg *em);
/* the cluster's feature level (raft/core/message.h) */
uint32_t cluster_level(const struct cluster *cluster);

/* Asks the leader a question (node = 0), or member `node`, whether that leads or not. If no leader
 * is known or ready, waits some seconds for one.
 *
 * done(arg, status, answer) is never called inside the call. Status 0: `answer` is the answer.
 * E_AGAIN: this node itself leads by now. E_NOTLEADER: no leader was found, so nobody was asked.
 * E_TOOBIG: the question is too long. E_RESET, E_TIMEOUT, E_CANCELED: the connection broke, no
 * answer came in time, or this cluster is closing. The other node may or may not have done what it
 * was asked. */
void cluster_ask(struct cluster *cluster, uint64_t node, struct buf *body,
                 void (*done)(void *arg, int status, struct cur *answer), void *arg);
/* Answers question `ticket` of member `to`. body NULL: this node does not lead and has done
 * nothing, so the other one looks for the leader again. */
void cluster_answer(struct cluster *cluster, uint64_t to, uint64_t ticket, const struct buf *body);

void cluster_answer_holder(struct cluster *cluster, uint64_t ticket, struct buf *answer);

/* Asks all other members for a new report. Calls done(arg) when all reachable members have sent one
 * (cluster_infos: polled), after CLUSTER_POLL_TIME, or when the cluster closes. It is never called
 * inside the call. Returns the number of the round: see `answered` in cluster_member_info. */
constexpr struct duration CLUSTER_POLL_TIME = SECONDS(2);
uint64_t cluster_poll(struct cluster *cluster, void (*done)(void *arg), void *arg);

/* Calls done(arg, 0) when everything that was committed before this call is applied here and is in
 * the binlog files. After a second the status is E_TIMEOUT if no majority has answered, and E_BUSY
 * if this node is still behind. It is E_CANCELED when the cluster closes. done is never called
 * inside the call. */
void cluster_read(struct cluster *cluster, void (*done)(void *arg, int status), void *arg);

/* Bytes of all entries applied since the start of the process. `stored`: as they are in the log,
 * perhaps compressed (setting log_compression). `raw`: without compression. */
struct cluster_log_bytes {
    uint64_t raw, stored;
};
struct cluster_log_bytes cluster_log_bytes(const struct cluster *cluster);

/* When the last applied proposal reached each stage. Call this inside done() of the proposal.
 * `begun`: it was given to libraft. `stored`: it was in this node's own log. `applied`: it was
 * applied here, because a majority had it. */
struct cluster_times {
    struct instant begun, stored, applied;
};
struct cluster_times cluster_times(const struct cluster *cluster);

const struct state *cluster_state(const struct cluster *cluster);
const struct seal_key *cluster_seal_key(const struct cluster *cluster);
/* Replaces the TLS contexts for connections between members, and the key that encrypts stored
 * passwords. If `reconnects` is set, the present connections are closed. */
void cluster_use_keys(struct cluster *cluster, const struct peers_tls *tls,
                      const struct seal_key *key, bool reconnects);
struct store *cluster_store(const struct cluster *cluster);

/* Takes the entry (raft/state/entry.h); `entry` is empty afterwards. done(arg, status) is never
 * called inside the call. 0: applied. E_CONTRADICTION: applied without effect. E_NOTLEADER: not
 * proposed. E_CANCELED: this node has lost the lead or is closing, and the outcome is unknown.
 * E_TOOBIG: the entry could not be built. On success, done is called from inside the state machine,
 * before the handler's applied(). */
void cluster_propose(struct cluster *cluster, struct buf *entry,
                     void (*done)(void *arg, int status), void *arg);
/* The same for an entry that stores `record`. */
void cluster_propose_record(struct cluster *cluster, const struct record *record,
                            void (*done)(void *arg, int status), void *arg);

#endif
