/* cluster_impl.h: the struct of cluster.h, and the functions that the files cluster*.c, net.c and
 * those in members/ and repair/ share. Owner and thread: see cluster.h. */
#ifndef HOLDFAST_RAFT_CLUSTER_IMPL_H
#define HOLDFAST_RAFT_CLUSTER_IMPL_H

#include "raft/cluster.h"
#include "raft/core/core.h"
#include "raft/core/io.h"
#include "raft/fetch/fetch.h"
#include "raft/peers/formation.h"
#include "raft/peers/peers.h"
#include "storage/repair.h"

struct cluster {
    struct env *loop;
    uint64_t id;
    uint32_t level; /* feature level of this program */
    const char *version, *serves_at, *site;
    struct seal_key seal_key;
    const struct cluster_handler *handler;
    void *owner;
    struct core *core;
    struct raft_fsm fsm;
    struct rio *rio;
    struct peers *peers; /* the connections to the other members; net.c opens and closes them */
    struct formation formation;
    bool started; /* raft_start was called */
    struct store *store;
    struct state *state;
    struct env_msg pump_msg;
    uint64_t noop_term; /* term in which we proposed our NOOP; 0: we do not lead */
    /* While this node leads: index of the last committed entry, and when this node noticed the
     * commit. */
    uint64_t commit;
    struct instant commit_at;
    /* while this node leads: when a proposal was last queued or in flight */
    struct instant busy_at;
    /* When this timer fires, the followers are told the index `commit`, unless a new entry has told
     * them already. */
    struct env_timer tell;
    bool tells_later; /* the timer `tell` is running */
    bool leading;
    bool leaving;                 /* see cluster_leave */
    bool drained;                 /* see cluster_drain */
    struct instant drained_until; /* see cluster_drain_for */
    bool closing;
    enum log_health reported_health;
    uint64_t led_by;
    struct wall_time leaderless_since;
    struct cluster_log_bytes log_bytes;
    struct {
        uint64_t bytes;
        struct duration duration;
    } large_commits; /* moving sums of cluster_pack.c */
    /* The parts. Each struct is defined in the file that is named, and that file allocates it. All
     * are freed with the cluster, because libraft may call back until then. */
    struct proposals *proposals;   /* cluster_propose.c */
    struct snapshots *snapshots;   /* cluster_snapshot.c */
    struct reports *reports;       /* cluster_report.c */
    struct questions *questions;   /* cluster_ask.c */
    struct election *election;     /* cluster_election.c */
    struct installing *installing; /* cluster_fetch.c */
    struct offers *offers;         /* cluster_offers.c */
    struct addresses *addresses;   /* members/address.c */
    struct members *members;       /* members/members.c */
    struct admission *admission;   /* members/admit.c */
    struct joining *joining;       /* members/joining.c */
    struct costs *costs;           /* cluster_cost.c */
    struct load *load;
    struct succession *succession; /* cluster_succession.c */
    struct scrub *scrub;           /* repair/scrub.c */
    struct refetch *refetch;       /* repair/refetch.c */
    struct losses *losses;         /* repair/lost_commits.c */
    struct net *net;               /* net.c */
    struct flow *flow;             /* flow.c */
    struct fetch *fetch;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* cluster.c */
/* All nodes are ready to form the cluster, or an existing cluster has taken this node in: starts
 * libraft, if it does not run yet. */
void cluster_on_formed(struct cluster *c);
/* This node cannot be part of the cluster and has to end. `text` says why. */
void cluster_refused(struct cluster *c, const char *text);
/* Like cluster_transfer, for a certain voter. It also works while this term's NOOP is not applied
 * yet, which never happens if this node's disk hangs. */
[[nodiscard]] int cluster_begin_transfer(struct cluster *c, uint64_t to);
/* Schedules a call on the loop that reacts to changes in libraft and proposes queued entries. */
void cluster_pump_later(struct cluster *c);
/* Called each second, before this node sends its reports. */
void cluster_tick(struct cluster *c);

/* cluster_propose.c */
void cluster_propose_open(struct cluster *c);
void cluster_propose_close(struct cluster *c);  /* fails all proposals */
void cluster_propose_noop(struct cluster *c);   /* puts a NOOP before everything that is queued */
void cluster_propose_queued(struct cluster *c); /* gives queued entries to libraft */
/* Fails the queued proposals, which libraft never got. */
void cluster_fail_queued(struct cluster *c);
/* Fails the proposals that libraft has got and not applied yet. Their outcome is unknown. */
void cluster_fail_in_flight(struct cluster *c);
bool cluster_proposals_queued(const struct cluster *c);
bool cluster_proposals_in_flight(const struct cluster *c);
/* Sets the time `stored` of each proposal in flight that has reached this node's disk. */
void cluster_proposals_stored(struct cluster *c);
/* If this node has compressed the entry that is about to be applied, moves its original into
 * `plain`. That saves decompressing it. */
void cluster_take_plain_entry(struct cluster *c, const struct raft_buffer *entry,
                              struct buf *plain);
/* An entry of this size was applied. True: this node had proposed it in this
 * term, and its proposer has been told. */
bool cluster_proposal_applied(struct cluster *c, const struct state_effect *effect,
                              struct cluster_log_bytes size);

/* cluster_pack.c */
bool cluster_pack_pays(const struct cluster *c, size_t bytes);
/* Is an entry of this size large, while no rate of large entries is known yet? */
bool cluster_pack_is_first_large(const struct cluster *c, size_t bytes);
/* The commit of one of our entries took `duration`. */
void cluster_pack_note_commit(struct cluster *c, struct cluster_log_bytes entry,
                              struct duration duration);

/* cluster_snapshot.c */
void cluster_snapshot_open(struct cluster *c, const struct cluster_options *o);
/* An entry of n bytes was applied. Lets libraft take a snapshot if the log has grown enough since
 * the last one, or if the entry's effect calls for one. */
void cluster_snapshot_count(struct cluster *c, size_t n, const struct state_effect *effect);
/* Proposes a NOOP, so that libraft takes a snapshot: if the last one is outdated or not on disk, or
 * if the cluster has become quiet. Call this while nothing is queued or in flight. */
void cluster_snapshot_renew(struct cluster *c);
/* Callbacks of libraft: the replicated state as bytes, and back. */
[[nodiscard]] int cluster_snapshot_take(struct raft_fsm *fsm, struct raft_buffer *bufs[],
                                        unsigned *n_bufs);
int cluster_snapshot_restore(struct raft_fsm *fsm, struct raft_buffer *buf);

/* members/members.c */
void cluster_members_open(struct cluster *c);
void cluster_members_close(struct cluster *c);
/* Tells net.c who the members are, if the configuration or the plans have changed. If this node was
 * removed, tells the owner. */
void cluster_members_tell_network(struct cluster *c);
/* On the leader: begins the next change of members, if possible. True: nothing else may be proposed
 * now, because a change is under way, or may have to begin as soon as nothing is in flight. */
bool cluster_members_come_first(struct cluster *c);
/* Schedules a check whether a change of members can begin. */
void cluster_members_wake(struct cluster *c);
/* net.c has to be told again who the members are, and at which addresses. */
void cluster_members_changed(struct cluster *c);

/* members/plan.c */
/* Writes what the plan for this member waits for. */
void cluster_plan_describe_wait(const struct cluster *c, uint64_t id, char *text, size_t size);

/* members/admit.c */
void cluster_admit_open(struct cluster *c);
void cluster_admit_close(struct cluster *c);
/* Once the cluster is formed: may the sender of this hello (the first message on a connection)
 * speak to us? False: `why` is filled in. */
[[nodiscard]] bool cluster_admit(const struct cluster *c, const struct message_hello *h,
                                 struct message_refusal *why);
/* Another cluster has called this node as its member. Ends this node if it has formed a new cluster
 * alone, and that new cluster has no data yet. */
void cluster_admit_claimed(struct cluster *c, const struct message_hello *h);
/* An empty node asks to join: appends the answer. `owner` is the struct cluster. */
void cluster_admit_join(void *owner, struct cur *body, struct buf *answer);
/* `p` is a planned change of members that waits for an empty node. Returns the incarnation that the
 * empty node will get; 0: no such node has asked to join in the last seconds. */
uint64_t cluster_claimed_incarnation(const struct cluster *c, const struct member_plan *p);
/* Fills in `why`: this member was removed. Call this only when the removal is committed here,
 * because a node that hears of its removal never starts again (raft/peers/formation.h). */
bool cluster_refuse_removed(const struct cluster *c, uint64_t id, struct message_refusal *why);
/* Stores how far the other members' logs reach, for the next start (raft/core/known_logs.h). */
void cluster_remember_logs(struct cluster *c);

/* members/address.c */
void cluster_address_open(struct cluster *c, const struct env_addr *listen, const char *advertise);
/* Replaces the address in `m` by the current one, if the member has moved since it joined. */
void cluster_address_update(const struct cluster *c, struct formation_member *m);
/* Called for each command in the log when that is read at the start: remembers the addresses of
 * members. */
void cluster_address_loaded(void *owner, const void *entry, size_t n);
void cluster_address_free(struct cluster *c);
void cluster_address_all_loaded(struct cluster *c); /* libraft has read the whole log */
/* Writes where the others reach this node; "": at the address that they know already. `known`: this
 * node in the list of members; NULL: it is not a member yet. */
void cluster_address_own(const struct cluster *c, const struct formation_member *known, char *text,
                         size_t size);
/* A member, or this node itself, says that it can be reached at `address`. If that is new, the
 * leader proposes it, so that all nodes learn it. */
void cluster_address_heard(struct cluster *c, const struct formation_member *known,
                           const char *address);

/* members/joining.c */
/* Notes the nodes to ask if this one has to join an existing cluster: the addresses in `join`, or
 * the other nodes in initial_cluster. */
void cluster_join_open(struct cluster *c, const struct cluster_options *o);
void cluster_join_use_tls(struct cluster *c, struct tls_ctx *tls);
void cluster_join_begin(struct cluster *c); /* begins to send requests to join the cluster */
/* The cluster exists already, so this empty node asks to join it, and does not form a new one.
 * `address` is one more member that it can ask; "": none. */
void cluster_join_invited(struct cluster *c, const char *address);
void cluster_join_close(struct cluster *c);

/* repair/start.c: makes the log writable and opens the store, whatever damage they have */
[[nodiscard]] int cluster_start_storage(struct cluster *c, const struct cluster_options *o,
                                        struct errmsg *em);

/* repair/scrub.c */
void cluster_scrub_open(struct cluster *c, const char *data_dir);
void cluster_scrub_close(struct cluster *c);
void cluster_scrub_tick(struct cluster *c);
/* Size and checksum of file number `at`, up to its last transaction. False: they are unknown. */
[[nodiscard]] bool cluster_file_facts(const struct cluster *c, size_t at, struct repair_file *file);

/* repair/refetch.c */
void cluster_refetch_open(struct cluster *c, const char *data_dir);
void cluster_refetch_close(struct cluster *c);
void cluster_refetch_tick(struct cluster *c);
void cluster_refetch_on_piece(struct cluster *c, uint64_t from, const struct message_piece *p);

/* repair/lost_commits.c */
[[nodiscard]] int cluster_losses_open(struct cluster *c, const char *data_dir, struct errmsg *em);
void cluster_losses_free(struct cluster *c);
void cluster_losses_tick(struct cluster *c);
void cluster_losses_applied(struct cluster *c); /* after each entry */
void cluster_losses_elected(struct cluster *c); /* this node has just won an election */
/* The text of the alarm that this node asks the leader for; "": none. */
const char *cluster_losses_report(const struct cluster *c);
void cluster_losses_raise(struct cluster *c, uint64_t id, const char *text);
/* This node's files have commits that the cluster lacks. The node takes no more part in Raft, and
 * stops soon. `owner` is the struct cluster. */
void cluster_diverged(void *owner);
bool cluster_has_diverged(const struct cluster *c);

/* cluster_fetch.c */
void cluster_fetch_open(struct cluster *c, const char *data_dir);
void cluster_fetch_heard(struct cluster *c, uint64_t from, enum message_kind kind,
                         struct cur *body);
/* Called from inside libraft, when it has restored the state machine from a snapshot. */
void cluster_fetch_restored(struct cluster *c);
/* Fills in how far this node is with fetching missing files. */
void cluster_fetch_report(const struct cluster *c, struct cluster_member_info *report);

/* cluster_offers.c */
void cluster_offers_open(struct cluster *c);
void cluster_offers_free(struct cluster *c);
void cluster_offers_tick(struct cluster *c);
void cluster_offers_made(struct cluster *c, const struct raft_message *install_snapshot);
/* Call this with a copy of a member's answer to an append, after libraft has got the answer. */
void cluster_offers_answered(struct cluster *c, struct raft_message *answer);
/* The manifest of a snapshot; NULL: it is gone. `owner` is the struct cluster. */
const struct buf *cluster_offers_manifest(void *owner, uint64_t index);
/* Was this member offered a snapshot recently, and has at most `missing_max` bytes left to fetch?
 */
bool cluster_offers_is_returning(const struct cluster *c, uint64_t id, uint64_t missing_max);

/* cluster_info.c */
/* Member `i` of libraft's configuration; while there is none yet, of the list with which the
 * cluster is formed or joined (c->formation). False: there are fewer members. */
[[nodiscard]] bool cluster_member_at(const struct cluster *c, size_t i, struct formation_member *m);
[[nodiscard]] bool cluster_find_member(const struct cluster *c, uint64_t id,
                                       struct formation_member *m);
bool cluster_self_votes(const struct cluster *c);
/* The member in libraft's configuration (NULL: there is none), and its incarnation (0: there is
 * none). */
const struct raft_server *cluster_server(const struct cluster *c, uint64_t id);
uint64_t cluster_server_incarnation(const struct raft_server *server);
uint64_t cluster_incarnation(const struct cluster *c, uint64_t id);
/* Does the operator's plan for a member ask for a new data directory that is not in libraft's
 * configuration yet? */
bool cluster_awaits_directory(const struct member_plan *p, const struct raft_server *server);
bool cluster_is_up(const struct cluster *c, uint64_t id);
/* Counts the voters other than `id`, and those of them that are reachable. True: a majority of them
 * is reachable. */
bool cluster_majority_without(const struct cluster *c, uint64_t id, size_t *up, size_t *voters);
/* Can the cluster commit while voter `id` is down? `id` still counts as a voter, so the reachable
 * others have to be a majority of all voters. */
bool cluster_stays_a_majority(const struct cluster *c, uint64_t id);
/* Can the cluster commit after voter `id` is removed? *voters gets the number of the other voters,
 * and *up the number of those that are reachable and reliable. A voter is not reliable if it is
 * drained or is fetching files, or if its disk hangs or is full. */
bool cluster_majority_stays_without(const struct cluster *c, uint64_t id, size_t *up,
                                    size_t *voters);

/* cluster_report.c */
void cluster_report_open(struct cluster *c);
struct cluster_watch cluster_own_watch(const struct cluster *c);
/* Ends all waiting calls of cluster_poll and cluster_read. */
void cluster_report_close(struct cluster *c);
/* Appends this node's report for member `to`. */
void cluster_report_put(struct cluster *c, uint64_t to, struct buf *b);
void cluster_report_take(struct cluster *c, uint64_t id, struct cur *body);
/* Call it after each applied entry. Ends the node if its binlog files differ from the leader's. */
void cluster_report_compare(struct cluster *c);
/* The member's last status report. NULL: none has come from its current data directory. */
const struct cluster_member_info *cluster_report_of(const struct cluster *c, uint64_t id);
/* Has this node applied all that the present leader had applied at its last report? */
bool cluster_has_caught_up(const struct cluster *c);
/* The state of a reachable member's log, by its last report. The member may be this node. */
enum log_health cluster_health_of(const struct cluster *c, uint64_t id);
/* Is the member drained, by its last report? The member may be this node. */
enum drain_state cluster_drain_of(const struct cluster *c, uint64_t id);
/* Index of the last entry that this member has on disk, by its last report; 0: unknown. The member
 * may be this node. */
uint64_t cluster_stored_by(const struct cluster *c, uint64_t id);
/* If this node is not a voter: the member that reports itself as the leader; 0: none does. A spare
 * needs this, because libraft sends it nothing. */
uint64_t cluster_reported_leader(const struct cluster *c);
/* The index up to which all members have applied the log. None of them needs these entries any
 * more. `only_up`: members that cannot be reached do not count. */
uint64_t cluster_applied_by_all(const struct cluster *c, bool only_up);
/* Checks the waiting calls of cluster_poll. Call it when a report came or a member has died. */
void cluster_poll_wake(struct cluster *c);
/* Checks the waiting calls of cluster_read. Call it when a report came or an entry was applied. */
void cluster_read_look(struct cluster *c);

/* cluster_ask.c */
void cluster_ask_open(struct cluster *c);
void cluster_ask_close(struct cluster *c); /* ends all questions */
void cluster_take_question(struct cluster *c, uint64_t from, bool for_leader, struct cur *body);
void cluster_take_answer(struct cluster *c, uint64_t from, struct cur *body);

/* cluster_election.c */
void cluster_election_open(struct cluster *c);
void cluster_election_close(struct cluster *c);
/* A member's process has ended. If it was the leader, begins an election. */
void cluster_election_process_gone(struct cluster *c, uint64_t id);
/* A member with a damaged log has ended this leader's term: asks for votes at once. */
void cluster_election_renew(struct cluster *c);
/* Tells the election that another node has asked for this node's vote. */
void cluster_election_asked(struct cluster *c, const struct raft_request_vote *request);
/* Called often while this node does not lead: begins an election if the leader is silent. */
void cluster_election_look(struct cluster *c);
/* Adapts the election timeout to the distance and the disks of the voters. */
void cluster_election_set_timeout(struct cluster *c, const struct cluster_speed *own);

/* cluster_cost.c */
void cluster_cost_open(struct cluster *c);
/* Call this several times a second. It finds out whether the binlog files are being written. */
void cluster_cost_look(struct cluster *c);
void cluster_own_speed(const struct cluster *c, struct cluster_speed *speed);
/* The measurements in a member's last report. NULL: the member is down, or the report is old. */
const struct cluster_speed *cluster_speed_of(const struct cluster *c, uint64_t id);
/* How long this node has to wait for a majority of the voters. `round_trip`: the network alone.
 * `stored`: until they also have a write on their disks. The member `without` does not count (0:
 * all do). False: no majority is reachable. */
struct majority_time {
    struct duration round_trip, stored;
};
[[nodiscard]] bool cluster_majority_time(const struct cluster *c, uint64_t without,
                                         struct majority_time *time);
bool cluster_is_clearly_faster(uint64_t us, uint64_t than_us);

/* cluster_succession.c */
void cluster_succession_open(struct cluster *c);
void cluster_succession_close(struct cluster *c);
/* On the leader: the voter that should lead if this node has to give up the lead; 0: none can. */
uint64_t cluster_best_successor(const struct cluster *c);
/* On the leader: for how long this voter has not caught up; 0: it has, or it is unknown. */
struct duration cluster_behind_for(const struct cluster *c, uint64_t id);
/* See only_link_for in struct cluster_member_info. */
struct duration cluster_only_link_for(const struct cluster *c);

/* cluster_load.c: what is saturated */
void cluster_load_open(struct cluster *c);
void cluster_load_look(struct cluster *c);

/* flow.c: entries on their way to the other members */
void flow_open(struct cluster *c);
void flow_close(struct cluster *c);
void flow_send(struct cluster *c, const struct raft_message *append);
/* Gives a member's answer to an append to libraft. */
void flow_receive(struct cluster *c, struct raft_message *answer);
/* Forgets which entries are on their way to this member, because they may have been lost. */
void flow_forget(struct cluster *c, uint64_t id);
/* True: this answer to an append has just been sent, and is to be left out. */
bool flow_repeats_answer(struct cluster *c, const struct raft_message *answer);
/* The bytes that were sent to this member, and that it has not stored yet. */
uint64_t flow_unstored(const struct cluster *c, uint64_t id);
/* Are entries committed that this connected member has had no room for? */
bool flow_is_behind(const struct cluster *c, uint64_t id);

/* net.c: the connections to the other members */
[[nodiscard]] int net_open(struct cluster *c, const struct env_addr *listen,
                           const struct peers_tls *tls, struct errmsg *em);
void net_close(struct cluster *c, void (*closed)(void *cluster));
/* Call this when this node's log has its first entry. Stores that the cluster is formed, and tells
 * the other nodes. */
void net_formed(struct cluster *c);

/* Ends the node, and keeps it from starting again with this data directory (formation_bar). */
void net_give_up_for_good(struct cluster *c, const char *text);
/* Sets the members to which this node connects. An incarnation of 0 is that of a planned member
 * whose data directory is not known yet. */
void net_members(struct cluster *c, const struct formation_member *members, size_t n);

/* Sends a message of libraft, or drops it; `owner` is the struct cluster. */
void net_send(void *owner, const struct raft_message *m);
[[nodiscard]] bool net_send_frame(struct cluster *c, uint64_t id, struct buf *frame);
/* The same for a frame in two parts (peers_send_parts). */
[[nodiscard]] bool net_send_parts(struct cluster *c, uint64_t id, struct buf *head,
                                  struct span rest);
void net_report(struct cluster *c, uint64_t id); /* sends a report at once; id 0: to all members */
/* Fills in the ids of the reachable members, without this node; `owner` is the struct cluster. */
size_t net_others(void *owner, uint64_t *ids, size_t max);

#endif
