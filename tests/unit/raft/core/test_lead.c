/* test_lead: three nodes in the simulated world.
 *
 * - Which of them leads, and how soon: after the leader's process has ended, when the leader is
 *   silent, and when it is asked for a leader transfer.
 * - Which nodes may connect to the members.
 * - A node that is no longer a member remembers that.
 * - Members that have nothing to do send each other few messages.
 * - The bytes that wait for a silent member are bounded. */
#include "tests/unit/unit.h"

#include "node/daemon.h"
#include "protocol/base/check.h"
#include "node/admin/control.h"
#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"
#include "raft/core/io_impl.h"
#include "tests/sim/cluster_world.h"
#include "tests/sim/puppet_sim.h"
#include "node/status/problems.h"

#include <stdio.h>
#include <string.h>

/* All times in ms. The second voter asks for votes 100 ms after the first one. More than half of
 * the elections must be over before that. */
constexpr int SEEDS = 5;
constexpr struct duration DEAD_MOST_TIME = MILLISECONDS(500);
constexpr struct duration DEAD_MEDIAN_TIME = MILLISECONDS(90);
constexpr struct duration SILENT_MOST_TIME = MILLISECONDS(1400);

static struct world w;
static unsigned failures;

static void failed(void *, const char *text)
{
    printf("# %s\n", text);
    failures++;
}

static void begin_with(unsigned nodes, uint64_t seed, unsigned start)
{
    struct world_options options = {
        .nodes = nodes, .flavour = FLAVOUR_MYSQL, .calm = true, .memory = true};
    failures = 0;
    world_make(&w, seed, &options);
    sim_on_failure(w.sim, failed, nullptr);
    for (unsigned i = 0; i < start; i++) {
        world_node_start(&w, i);
    }
}

static void begin(uint64_t seed, unsigned start)
{
    begin_with(3, seed, start);
}

static bool somebody_leads(struct world *world)
{
    return world_leader(world) != nullptr;
}

static struct world_node *lead(uint64_t seed)
{
    begin(seed, 3);
    UNIT_REQUIRE(world_until(&w, somebody_leads, SECONDS(20)));
    world_run(&w, SECONDS(2));
    struct world_node *leader = world_leader(&w);
    UNIT_REQUIRE(leader != nullptr);
    return leader;
}

static void end(void)
{
    UNIT_UINT(failures, 0);
    world_free(&w);
}

static size_t other(const struct world_node *leader)
{
    return (leader->number + 1) % 3;
}

/* ---- the leader is lost ---- */

static bool another_leads(struct world *world)
{
    for (size_t i = 0; i < 3; i++) {
        struct cluster *c = world->nodes[i].cluster;
        if (i != world->deposed && c && cluster_leading(c)) {
            return true;
        }
    }
    return false;
}

static void a_killed_leader_is_replaced_at_once(void)
{
    unsigned soon = 0;
    for (uint64_t seed = unit_seed(); seed < unit_seed() + SEEDS; seed++) {
        size_t deposed = lead(seed)->number;
        w.deposed = deposed;
        struct duration since = sim_now(w.sim);
        sim_crash(w.node_hosts[deposed], SIM_KILL);
        UNIT_TRUE(world_until(&w, another_leads, DEAD_MOST_TIME));
        soon += time_le(time_sub(sim_now(w.sim), since), DEAD_MEDIAN_TIME);
        printf("# %llu ms\n", (unsigned long long)duration_ms(time_sub(sim_now(w.sim), since)));
        end();
    }
    UNIT_TRUE(soon > SEEDS / 2);
}

static void cut_off(size_t i, size_t k)
{
    sim_cut(w.sim, w.node_hosts[i], w.node_hosts[k]);
    sim_cut(w.sim, w.node_hosts[k], w.node_hosts[i]);
}

/* The other nodes must wait for one election timeout: the leader may only be slow. */
static void a_silent_leader_is_replaced_after_an_election_timeout(void)
{
    for (uint64_t seed = unit_seed(); seed < unit_seed() + SEEDS; seed++) {
        size_t deposed = lead(seed)->number;
        w.deposed = deposed;
        cut_off(deposed, (deposed + 1) % 3);
        cut_off(deposed, (deposed + 2) % 3);
        UNIT_TRUE(!world_until(&w, another_leads,
                               time_sub(ELECTION_TIME, duration_mul(HEARTBEAT_TIME, 2))));
        UNIT_TRUE(world_until(
            &w, another_leads,
            time_add(time_sub(SILENT_MOST_TIME, ELECTION_TIME), duration_mul(HEARTBEAT_TIME, 2))));
        end();
    }
}

/* The link between the leader and one follower is cut. This follower asks for votes, and must not
 * get them from the node that still hears the leader. */
static void one_link_that_is_cut_moves_nothing(void)
{
    struct world_node *leader = lead(unit_seed());
    uint64_t term = cluster_term(leader->cluster);
    size_t deposed = leader->number;
    w.deposed = deposed;
    cut_off(deposed, other(leader));
    UNIT_TRUE(!world_until(&w, another_leads, SECONDS(5)));
    UNIT_UINT(cluster_term(leader->cluster), term);
    UNIT_TRUE(cluster_leading(leader->cluster));
    end();
}

/* ---- libraft stops ---- */

struct rogue {
    struct env_msg msg;
    struct rio *rio;
    struct raft_message message;
};

static void rogue_comes(struct env_msg *msg)
{
    struct rogue *rogue = CONTAINER_OF(msg, struct rogue, msg);
    rio_receive(rogue->rio, &rogue->message);
}

/* Sends node `i` an append that contradicts an entry which it knows to be committed. libraft would
 * return an error, and do nothing from then on. So the whole process has to end, with the
 * reason. */
static void contradict(size_t i, size_t leader)
{
    static struct rogue rogue;
    const struct raft *raft = &w.nodes[i].cluster->core->raft;
    rogue = (struct rogue){.msg.run = rogue_comes, .rio = w.nodes[i].cluster->rio};
    rogue.message = (struct raft_message){
        .type = RAFT_APPEND_ENTRIES, .server_id = leader + 1, .server_address = "node:4307"};
    /* a leader accepts an append only from a newer term */
    rogue.message.append_entries =
        (struct raft_append_entries){.term = raft->current_term + (i == leader),
                                     .prev_log_index = raft->commit_index,
                                     .prev_log_term = raft->current_term + 7,
                                     .leader_commit = raft->commit_index};
    sim_forget_words(w.node_hosts[i]);
    env_post(w.nodes[i].cluster->loop, &rogue.msg);
    world_run(&w, MILLISECONDS(10));
    UNIT_TRUE(!sim_host_process(w.node_hosts[i]));
    UNIT_TRUE(strstr(sim_last_words(w.node_hosts[i]), "contradicts the one committed here") !=
              nullptr);
    UNIT_TRUE(strstr(sim_last_words(w.node_hosts[i]), "this node stops") != nullptr);
}

static void lead_is_moved(size_t asked, size_t to);

static void a_node_whose_raft_has_stopped_ends_and_the_others_go_on(void)
{
    size_t leader = lead(unit_seed())->number, i = (leader + 1) % 3, third = (leader + 2) % 3;
    /* entries after the checkpoint: a node whose checkpoint is contradicted does not start again */
    lead_is_moved(leader, third);
    lead_is_moved(third, leader);
    world_run(&w, SECONDS(1));
    contradict(i, leader);
    world_run(&w, SECONDS(2));
    UNIT_TRUE(world_leader(&w) && world_leader(&w)->number == leader);
    lead_is_moved(leader, third); /* the other two still commit entries */
    world_node_start(&w, i);
    world_run(&w, SECONDS(3));
    lead_is_moved(third, i); /* the restarted node works too */
    w.deposed = i;
    contradict(i, i);
    UNIT_TRUE(world_until(&w, another_leads, DEAD_MOST_TIME));
    end();
}

/* ---- commits ---- */

struct order {
    struct env_msg msg;
    struct cluster *cluster;
    int status; /* 1: no answer yet */
};

static void order_done(void *arg, int status)
{
    struct order *order = arg;
    order->status = status;
}

static void propose_now(struct env_msg *msg)
{
    struct order *order = CONTAINER_OF(msg, struct order, msg);
    struct buf b;
    buf_init(&b, ENTRY_MAX);
    entry_noop(&b);
    cluster_propose(order->cluster, &b, order_done, order);
}

static void read_now(struct env_msg *msg)
{
    struct order *order = CONTAINER_OF(msg, struct order, msg);
    cluster_read(order->cluster, order_done, order);
}

static void give(struct order *order, size_t node, void (*run)(struct env_msg *msg))
{
    *order = (struct order){.msg.run = run, .cluster = w.nodes[node].cluster, .status = 1};
    env_post(order->cluster->loop, &order->msg);
}

static struct order commit, reading;

static bool is_committed(struct world *)
{
    return commit.status != 1;
}

static bool is_read(struct world *)
{
    return reading.status != 1;
}

/* Has every member applied the leader's last entry? A member that does not have it on its disk yet
 * is not counted: slow disks are not tested here. */
static bool all_have_applied(struct world *world)
{
    uint64_t index = world_leader(world)->cluster->state->index;
    bool all = true;
    for (size_t i = 0; i < 3; i++) {
        const struct cluster *c = world->nodes[i].cluster;
        all = all && (c->state->index >= index || c->core->raft.last_stored < index);
    }
    return all;
}

/* Followers must be told of a commit at once. The next heartbeat would tell them up to 20 ms
 * later. One packet in a hundred is late in this network, so a few rounds may take longer. */
static void followers_hear_of_a_commit_at_once(void)
{
    constexpr int ROUNDS = 20;
    constexpr int LATE_MOST = 3;
    constexpr struct duration SOON_TIME = MILLISECONDS(2);
    int late = 0;
    size_t leader = lead(unit_seed())->number;
    for (int i = 0; i < ROUNDS; i++) {
        world_run(&w, time_add(MILLISECONDS(7), MILLISECONDS(i)));
        give(&commit, leader, propose_now);
        UNIT_REQUIRE(world_until(&w, is_committed, SECONDS(1)));
        UNIT_INT(commit.status, 0);
        late += !world_until(&w, all_have_applied, SOON_TIME);
    }
    UNIT_TRUE(late <= LATE_MOST);
    end();
}

static void a_read_waits_for_what_was_committed_before(void)
{
    size_t leader = lead(unit_seed())->number;
    for (size_t i = 0; i < 30; i++) {
        size_t node = i % 3;
        give(&commit, leader, propose_now);
        UNIT_REQUIRE(world_until(&w, is_committed, SECONDS(1)));
        uint64_t committed = w.nodes[leader].cluster->state->index;
        give(&reading, node, read_now);
        UNIT_REQUIRE(world_until(&w, is_read, SECONDS(1)));
        UNIT_INT(reading.status, 0);
        UNIT_TRUE(w.nodes[node].cluster->state->index >= committed);
    }
    cut_off(leader, (leader + 1) % 3);
    cut_off(leader, (leader + 2) % 3);
    /* a leader that is cut off may have been replaced, so it must not answer */
    give(&reading, leader, read_now);
    UNIT_REQUIRE(world_until(&w, is_read, SECONDS(3)));
    UNIT_INT(reading.status, E_TIMEOUT);
    end();
}

/* ---- the lead is moved ---- */

static struct {
    unsigned answers;
    char error[512]; /* of the first answer; "": success */
    uint64_t leader; /* the leader at that moment, as the asked node knows it */
    size_t asked;
} answer;

static void answered(void *, const char *error)
{
    if (answer.answers++ == 0) {
        snprintf(answer.error, sizeof answer.error, "%s", error ? error : "");
        answer.leader = w.nodes[answer.asked].cluster
                            ? cluster_leader(w.nodes[answer.asked].cluster)
                            : 0;
    }
}

static bool is_answered(struct world *)
{
    return answer.answers > 0;
}

/* Runs the statement at node `asked`. Returns false if no answer has come within 8 s. */
static bool ask(size_t asked, const char *statement)
{
    memset(&answer, 0, sizeof answer);
    answer.asked = asked;
    snprintf(w.move, sizeof w.move, "%s", statement);
    admin_sim_watch(w.mover, answered, nullptr);
    admin_sim_again(w.mover);
    sim_host_beside(w.tool2, w.node_hosts[asked]);
    admin_sim_start(w.mover);
    bool in_time = world_until(&w, is_answered, SECONDS(8));
    sim_crash(w.tool2, SIM_KILL);
    world_run(&w, MILLISECONDS(1));
    return in_time;
}

static bool transfer(size_t asked, size_t to)
{
    char statement[64];
    snprintf(statement, sizeof statement, "ALTER CLUSTER LEADER %zu", to + 1);
    return ask(asked, statement);
}

static void lead_is_moved(size_t asked, size_t to)
{
    UNIT_TRUE(transfer(asked, to));
    UNIT_STR(answer.error, "");
    UNIT_UINT(answer.leader, to + 1);
}

static void transfer_answers_when_the_lead_has_moved(void)
{
    for (uint64_t seed = unit_seed(); seed < unit_seed() + SEEDS; seed++) {
        struct world_node *leader = lead(seed);
        /* each seed asks one of these: the leader, the next leader, or the third node */
        size_t to = other(leader), asked[] = {leader->number, to, (leader->number + 2) % 3};
        lead_is_moved(asked[seed % 3], to);
        end();
    }
}

static void transfer_says_that_the_lead_did_not_move(void)
{
    struct world_node *leader = lead(unit_seed());
    size_t to = other(leader), from = leader->number;
    cut_off(from, to); /* no node has noticed yet */
    UNIT_TRUE(transfer(from, to));
    UNIT_TRUE(strstr(answer.error, "the leader did not change") != nullptr);
    UNIT_UINT(answer.leader, from + 1);
    UNIT_TRUE(cluster_leading(leader->cluster));
    end();
}

static void transfer_to_who_is_not_there_is_refused(void)
{
    struct world_node *leader = lead(unit_seed());
    size_t to = other(leader), from = leader->number;
    sim_crash(w.node_hosts[to], SIM_KILL);
    world_run(&w, MILLISECONDS(100));
    UNIT_TRUE(transfer((from + 2) % 3, to));
    UNIT_TRUE(strstr(answer.error, "cannot lead now") != nullptr);
    UNIT_TRUE(transfer(from, from));
    UNIT_TRUE(strstr(answer.error, "is already the leader") != nullptr);
    UNIT_TRUE(transfer(from, 6));
    UNIT_TRUE(strstr(answer.error, "cannot lead now") != nullptr);
    UNIT_TRUE(cluster_leading(leader->cluster));
    end();
}

/* ---- changes of members ---- */

static bool has_two_voters(struct world *world)
{
    struct world_node *leader = world_leader(world);
    return leader && cluster_voters(leader->cluster) == 2;
}

/* A new leader finds a plan that its predecessor could not begin. It must not begin with this
 * change: a change may only follow the first entry of the leader's term. cluster_check.c checks
 * that after each event.
 *
 * Here the leader has to become a standby. The others refuse to take the lead for a while, so it
 * cannot hand over, and then it dies. */
static void a_change_waits_for_the_first_entry_of_its_term(void)
{
    for (uint64_t seed = unit_seed(); seed < unit_seed() + SEEDS; seed++) {
        char statement[64];
        size_t from = lead(seed)->number;
        struct rio *others[] = {w.nodes[(from + 1) % 3].cluster->rio,
                                w.nodes[(from + 2) % 3].cluster->rio};
        others[0]->leaving = others[1]->leaving = true;
        snprintf(statement, sizeof statement, "ALTER CLUSTER DEMOTE MEMBER %zu", from + 1);
        UNIT_TRUE(ask(from, statement));
        UNIT_STR(answer.error, "");
        world_run(&w, MILLISECONDS(300));
        UNIT_TRUE(world_leader(&w)->number == from &&
                  cluster_voters(world_leader(&w)->cluster) == 3);
        others[0]->leaving = others[1]->leaving = false;
        sim_crash(w.node_hosts[from], SIM_KILL);
        UNIT_TRUE(world_until(&w, has_two_voters, SECONDS(5)));
        end();
    }
}

/* ---- which nodes are admitted ---- */

static struct puppet *puppet;

static void stranger_begin(void)
{
    puppet = puppet_new(sim_host_new(w.sim, "stranger"), 2);
    puppet_start(puppet);
    world_run(&w, MILLISECONDS(1));
}

static void stranger_end(void)
{
    end();
    puppet_free(puppet);
}

/* The stranger says hello to node 1. Returns the reason of the refusal; 0: it was admitted. */
static enum refusal hello(const struct message_hello *h, const char *words)
{
    struct puppet_conn *c = puppet_hello(puppet, "node1:4307", h);
    world_run(&w, MILLISECONDS(50));
    UNIT_UINT(c->frames[MESSAGE_WELCOME] + c->frames[MESSAGE_REFUSAL], 1);
    /* A refused connection is closed. An admitted one may be closed too, if the real node 2 has
     * connected again. */
    UNIT_TRUE(c->closed || !c->frames[MESSAGE_REFUSAL]);
    if (!strstr(c->refusal.text, words)) {
        UNIT_STR(c->refusal.text, words);
    }
    return c->frames[MESSAGE_REFUSAL] ? c->refusal.why : (enum refusal)0;
}

/* Returns the hello that the real node 2 would send to node 1. */
static struct message_hello hello_of_2(void)
{
    const struct raft_configuration *configuration = &w.nodes[0].cluster->core->raft.configuration;
    struct message_hello h = {.level = MESSAGE_LEVEL, .from = 2, .to = 1};
    struct formation_member m;
    for (unsigned i = 0; i < configuration->n; i++) {
        UNIT_INT(formation_address_parse(configuration->servers[i].address, &m), 0);
        h.incarnation = configuration->servers[i].id == 2 ? m.incarnation : h.incarnation;
        h.to_incarnation = configuration->servers[i].id == 1 ? m.incarnation : h.to_incarnation;
    }
    snprintf(h.cluster, sizeof h.cluster, "%s", cluster_name(w.nodes[0].cluster));
    h.list = w.nodes[0].cluster->formation.list;
    h.term = cluster_term(w.nodes[1].cluster);
    h.last_stored = w.nodes[1].cluster->core->raft.last_stored;
    return h;
}

static void a_formed_cluster_admits_its_members_only(void)
{
    lead(unit_seed());
    stranger_begin();
    const struct message_hello good = hello_of_2();
    UNIT_TRUE(good.incarnation > 1 && good.cluster[0]);
    struct message_hello h = good;
    UNIT_INT(hello(&h, ""), 0);
    h.from = 1;
    UNIT_INT(hello(&h, "two nodes have the id 1"), REFUSAL_ID);
    h = good;
    h.to = 3;
    UNIT_INT(hello(&h, "this is node 1, not node 3"), REFUSAL_ID);
    h = good;
    h.to_incarnation++;
    UNIT_INT(hello(&h, "another data directory"), REFUSAL_OTHER);
    h = good;
    h.from = 9;
    UNIT_INT(hello(&h, "does not know yet"), REFUSAL_UNHEARD);
    /* An unknown caller is admitted if it gives its address: it may be the only node left that can
     * tell us of new members. */
    snprintf(h.address, sizeof h.address, "node9:4307");
    UNIT_INT(hello(&h, ""), 0);
    h.address[0] = 0;
    h.from = 10;
    h.cluster[0] = 0;
    UNIT_INT(hello(&h, "is not a member"), REFUSAL_UNKNOWN);
    h = good;
    h.last_stored = h.term = 1;
    UNIT_INT(hello(&h, "lost data that it had acknowledged"), REFUSAL_LOST);
    h = good;
    h.level = 0;
    UNIT_INT(hello(&h, "feature level"), REFUSAL_LEVEL);
    h = good;
    h.cluster[0] = h.cluster[0] == 'a' ? 'b' : 'a';
    UNIT_INT(hello(&h, "belongs to cluster"), REFUSAL_CLUSTER);
    h = good;
    h.incarnation--;
    UNIT_INT(hello(&h, "member replace 2"), REFUSAL_INCARNATION);
    h.cluster[0] = 0;
    UNIT_INT(hello(&h, "is empty but cluster"), REFUSAL_EXISTS);
    h = good;
    UNIT_INT(hello(&h, ""), 0);
    UNIT_TRUE(world_leader(&w) != nullptr);
    stranger_end();
}

/* Sends a client's statement to the leader, as a member does for its clients. */
static void say_statement(struct puppet_conn *c, const char *text, const char *user, uint32_t roles)
{
    struct buf b;
    buf_init(&b, 1 << 12);
    message_begin(&b, MESSAGE_ASK);
    buf_u64(&b, 1); /* ticket */
    buf_u8(&b, CONTROL_STATEMENT);
    buf_lenenc_str(&b, text);
    buf_lenenc_str(&b, user);
    buf_lenenc_str(&b, "10.0.0.9");
    buf_lenenc_str(&b, "%");
    buf_u32(&b, roles);
    buf_u32(&b, 7); /* connection */
    message_end(&b, 0);
    puppet_say(c, &b);
    world_run(&w, SECONDS(1));
}

/* A member forwards a statement, and claims that the client has all privileges. The leader must
 * look up itself what the account may do. */
static void a_member_cannot_claim_roles_for_a_client(void)
{
    lead(unit_seed());
    if (world_leader(&w)->number != 0) {
        lead_is_moved(0, 0);
    }
    UNIT_TRUE(ask(0, "CREATE USER nobody IDENTIFIED BY 'x', boss IDENTIFIED BY 'x'"));
    UNIT_TRUE(ask(0, "GRANT CLUSTER_ADMIN ON *.* TO boss"));
    UNIT_STR(answer.error, "");
    stranger_begin();
    const struct message_hello h = hello_of_2();
    /* otherwise the real node 2 would replace this connection */
    sim_crash(w.node_hosts[1], SIM_KILL);
    struct puppet_conn *c = puppet_hello(puppet, "node1:4307", &h);
    world_run(&w, MILLISECONDS(50));
    say_statement(c, "CREATE USER evil IDENTIFIED BY 'x'", "nobody",
                  ROLE_REPLICA | ROLE_MONITOR | ROLE_ADMIN);
    say_statement(c, "CREATE USER evil IDENTIFIED BY 'x'", "unknown",
                  ROLE_REPLICA | ROLE_MONITOR | ROLE_ADMIN);
    say_statement(c, "CREATE USER good IDENTIFIED BY 'x'", "boss", 0);
    const struct state *state = cluster_state(w.nodes[0].cluster);
    UNIT_TRUE(!state_user(state, "evil", "%") && state_user(state, "good", "%"));
    stranger_end();
}

static bool all_are_gone(struct world *world)
{
    return !sim_host_process(world->node_hosts[0]) && !sim_host_process(world->node_hosts[1]) &&
           !sim_host_process(world->node_hosts[2]);
}

/* All nodes were stopped, and only node 1 is running again. No other node has told it anything
 * since. It must still know how much node 2 had, and refuse it if it comes back with less. */
static void a_member_is_held_to_what_it_had_before_all_were_restarted(void)
{
    for (unsigned killed = 0; killed < 2; killed++) {
        lead(unit_seed() + killed);
        const struct message_hello good = hello_of_2();
        struct message_hello h = good;
        UNIT_TRUE(good.last_stored > 2);
        /* what a node knows of the others is written every 5 s */
        world_run(&w, killed ? SECONDS(6) : SECONDS(1));
        for (unsigned i = 0; i < 3; i++) {
            if (killed) {
                sim_crash(w.node_hosts[i], SIM_POWER);
            } else {
                sim_stop(w.node_hosts[i]);
            }
        }
        UNIT_TRUE(world_until(&w, all_are_gone, SECONDS(5)));
        world_node_start(&w, 0);
        world_run(&w, SECONDS(2));
        stranger_begin();
        h.last_stored = good.last_stored - 2;
        UNIT_INT(hello(&h, "lost entries that it had acknowledged"), REFUSAL_SHORT_LOG);
        h = good;
        h.term = good.term - 1;
        UNIT_INT(hello(&h, "lost data that it had acknowledged"), REFUSAL_LOST);
        h = good;
        UNIT_INT(hello(&h, ""), 0);
        stranger_end();
    }
}

static void a_cluster_that_is_not_formed_wants_the_same_list(void)
{
    begin(unit_seed(), 1);
    world_run(&w, MILLISECONDS(100));
    stranger_begin();
    struct message_hello h = {.level = MESSAGE_LEVEL,
                              .from = 2,
                              .to = 1,
                              .incarnation = 5,
                              .list = w.nodes[0].cluster->formation.list};
    UNIT_INT(hello(&h, ""), 0);
    h.list++;
    UNIT_INT(hello(&h, "must list the same members"), REFUSAL_LIST);
    h.list--;
    h.from = 9;
    UNIT_INT(hello(&h, "not a member of initial_cluster"), REFUSAL_UNKNOWN);
    stranger_end();
}

/* Starts node 1, which is new and knows of no cluster. Returns the hello of a cluster member that
 * has this address, for a call to node 1. */
static struct message_hello called_from(const char *address)
{
    struct message_hello h = {
        .level = MESSAGE_LEVEL, .from = 2, .to = 1, .incarnation = 5, .cluster = "theirs"};
    snprintf(h.address, sizeof h.address, "%s", address);
    begin(unit_seed(), 1);
    world_run(&w, MILLISECONDS(100));
    stranger_begin();
    return h;
}

/* A member calls a data directory that was taken into the cluster. That was not stored yet when the
 * power failed, so node 1 does not know it. It has to ask again whether it may join. */
static void who_forgot_that_it_was_taken_in_asks(void)
{
    struct message_hello h = called_from("stranger:1");
    const struct formation *f = &w.nodes[0].cluster->formation;
    h.to_incarnation = ((uint64_t)1 << INCARNATION_RANDOM_BITS) | (formation_incarnation(f) ^ 1);
    UNIT_INT(hello(&h, "another data directory"), REFUSAL_OTHER);
    UNIT_INT(f->phase, FORMATION_EMPTY);
    h.to_incarnation ^= 1;
    UNIT_INT(hello(&h, "another data directory"), REFUSAL_OTHER);
    UNIT_INT(f->phase, FORMATION_JOINING);
    stranger_end();
}

/* The other members have moved since node 1's configuration was written, and nobody answers at the
 * addresses in it. When a member calls from a new address, node 1 must ask there. */
static void who_is_called_from_another_address_asks_there(void)
{
    struct message_hello h = called_from("node2:4307");
    const struct formation *f = &w.nodes[0].cluster->formation;
    UNIT_INT(hello(&h, ""), 0);
    world_run(&w, MILLISECONDS(10));
    UNIT_INT(f->phase, FORMATION_EMPTY);
    snprintf(h.address, sizeof h.address, "stranger:1");
    UNIT_INT(hello(&h, ""), 0);
    world_run(&w, MILLISECONDS(10));
    UNIT_INT(f->phase, FORMATION_JOINING);
    stranger_end();
}

/* ---- nodes that are no longer members ---- */

static bool one_is_gone(struct world *world)
{
    return !sim_host_process(world->node_hosts[world->deposed]);
}

static bool starts(size_t i, const char *cluster_verdicts)
{
    sim_forget_words(w.node_hosts[i]);
    world_node_start(&w, i);
    w.deposed = i;
    bool gone = world_until(&w, one_is_gone, SECONDS(3));
    const char *said = sim_last_words(w.node_hosts[i]);
    if (gone && !strstr(said, cluster_verdicts)) {
        UNIT_STR(said, cluster_verdicts);
    }
    return !gone;
}

enum leaver { ALIVE, AWAY, LEADER, LEAVERS };

/* Node `i` is told that it is no longer a member. It must remember that when it is started again
 * after all other nodes have ended. */
static void is_told_and_remembers(enum leaver who, const char *order, const char *reason)
{
    char statement[64], remembered[128];
    struct world_node *leader = lead(unit_seed() + who);
    size_t i = who == LEADER ? leader->number : other(leader), asked = (i + 1) % 3;
    snprintf(statement, sizeof statement, "ALTER CLUSTER %s MEMBER %zu", order, i + 1);
    snprintf(remembered, sizeof remembered, "the node does not start: /data: node %zu %s", i + 1,
             reason);
    if (who == AWAY) {
        sim_crash(w.node_hosts[i], SIM_POWER);
        world_run(&w, SECONDS(3));
    }
    UNIT_TRUE(ask(asked, statement));
    UNIT_STR(answer.error, "");
    w.deposed = i;
    if (who == AWAY) {
        world_run(&w, SECONDS(1));
        UNIT_TRUE(!starts(i, reason));
    }
    UNIT_TRUE(world_until(&w, one_is_gone, SECONDS(5)));
    UNIT_TRUE(strstr(sim_last_words(w.node_hosts[i]), reason) != nullptr);
    UNIT_TRUE(!starts(i, remembered)); /* also while the others are running */
    for (size_t k = 0; k < 3; k++) {
        sim_crash(w.node_hosts[k], SIM_POWER);
    }
    UNIT_TRUE(!starts(i, remembered));
    UNIT_TRUE(!starts(i, remembered));
    UNIT_TRUE(starts(asked, ""));
    end();
}

static void a_removed_member_remembers_it(void)
{
    for (enum leaver who = 0; who < LEAVERS; who++) {
        is_told_and_remembers(who, "REMOVE", "was removed from cluster");
    }
}

static void a_replaced_data_directory_remembers_it(void)
{
    for (enum leaver who = 0; who < LEAVERS; who++) {
        is_told_and_remembers(who, "REPLACE", "was replaced: this data directory");
    }
}

/* The node's own log says that it was removed: first as an entry that is not committed yet, then as
 * a committed one. */
struct removal {
    struct env_msg msg;
    struct cluster *c;
    bool committed;
};

static void removal_comes(struct env_msg *msg)
{
    struct removal *r = CONTAINER_OF(msg, struct removal, msg);
    struct cluster *c = r->c;
    struct entry_member gone = {.verb = MEMBER_PLAN, .id = c->id, .goal = MEMBER_GONE};
    struct entry_head head;
    struct cur body;
    struct buf b;
    int status = 0;
    buf_init(&b, ENTRY_MAX);
    entry_put_member(&b, &gone);
    UNIT_INT(entry_read(b.data, b.len, &head, &body), 0);
    UNIT_INT(state_members_apply(&c->state->members, &body, &status), 0);
    buf_free(&b);
    for (unsigned i = 0; i < c->core->raft.configuration.n; i++) {
        raft_id *id = &c->core->raft.configuration.servers[i].id;
        *id = *id == c->id ? 9 : *id;
    }
    c->core->raft.configuration_uncommitted_index =
        r->committed ? 0 : c->core->raft.configuration_committed_index;
    cluster_members_changed(c);
    cluster_members_tell_network(c);
}

static void its_own_log_is_believed_when_that_is_committed(void)
{
    size_t leader = lead(unit_seed())->number, i = (leader + 1) % 3;
    struct removal r = {.msg.run = removal_comes, .c = w.nodes[i].cluster};
    for (size_t k = 0; k < 3; k++) {
        if (k != i) {
            sim_crash(w.node_hosts[k], SIM_KILL);
        }
    }
    env_post(r.c->loop, &r.msg);
    world_run(&w, MILLISECONDS(1));
    UNIT_REQUIRE(sim_host_process(w.node_hosts[i]) != nullptr);
    r.committed = true;
    env_post(r.c->loop, &r.msg);
    world_run(&w, MILLISECONDS(10));
    UNIT_TRUE(!sim_host_process(w.node_hosts[i]));
    UNIT_TRUE(strstr(sim_last_words(w.node_hosts[i]), "was removed from cluster") != nullptr);
    UNIT_TRUE(!starts(i, "the node does not start: /data: node"));
    end();
}

struct late_answer {
    struct env_msg msg;
    struct cluster *c;
};

static void late_answer_comes(struct env_msg *msg)
{
    struct late_answer *late = CONTAINER_OF(msg, struct late_answer, msg);
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE_RESULT,
        .server_id = late->c->id % 3 + 1,
        .request_vote_result = {.version = 2, .term = cluster_term(late->c) + 1, .pre_vote = true}};
    rio_receive(late->c->rio, &m);
}

static void a_late_answer_to_a_pre_vote_changes_nothing(void)
{
    struct world_node *leader = lead(unit_seed());
    struct late_answer late = {.msg.run = late_answer_comes, .c = leader->cluster};
    uint64_t term = cluster_term(late.c);
    env_post(late.c->loop, &late.msg);
    world_run(&w, SECONDS(1));
    UNIT_UINT(cluster_term(late.c), term);
    UNIT_TRUE(cluster_leading(late.c));
    end();
}

/* Something at another member's address refuses a node, and the node ends. Returns whether the node
 * remembers that, and does not run when it is started again. */
static bool remembers(enum refusal why, bool of_its_cluster)
{
    static const char text[] = "was removed from cluster so and so";
    size_t leader = lead(unit_seed())->number, i = (leader + 1) % 3, k = (leader + 2) % 3;
    puppet = puppet_new(w.node_hosts[k], k + 1);
    puppet->manner = PUPPET_REFUSES;
    puppet->listen = "0.0.0.0:4307";
    puppet->refusal.why = why;
    snprintf(puppet->refusal.text, sizeof puppet->refusal.text, "%s", text);
    snprintf(puppet->refusal.cluster, sizeof puppet->refusal.cluster, "%s",
             of_its_cluster ? cluster_name(w.nodes[i].cluster) : "another");
    for (size_t n = 0; n < 3; n++) {
        sim_crash(w.node_hosts[n], SIM_KILL);
    }
    w.nodes[k].cluster =
        nullptr; /* the process on this host is not a node of the simulated world */
    world_run(&w, MILLISECONDS(1));
    puppet_start(puppet);
    UNIT_TRUE(!starts(i, text));
    sim_crash(w.node_hosts[k], SIM_KILL);
    bool runs = starts(i, text);
    stranger_end();
    return !runs;
}

static void only_the_last_word_of_a_member_is_remembered(void)
{
    UNIT_TRUE(remembers(REFUSAL_REMOVED, true));
    UNIT_TRUE(!remembers(REFUSAL_REMOVED, false));
    UNIT_TRUE(!remembers(REFUSAL_INCARNATION, true));
    UNIT_TRUE(remembers(REFUSAL_LOST, true));
    UNIT_TRUE(!remembers(REFUSAL_LOST, false));
    UNIT_TRUE(!remembers(REFUSAL_LEVEL, true));
}

/* Several members of another cluster call a node at the same moment. The node must end only
 * once. */
struct claims {
    struct env_msg msg;
    struct daemon *daemon;
    unsigned ends;
};

static void ends(void *arg)
{
    struct claims *claims = arg;
    claims->ends++;
}

static void claims_come(struct env_msg *msg)
{
    struct claims *claims = CONTAINER_OF(msg, struct claims, msg);
    struct message_hello hello = {.cluster = "another"};
    daemon_on_refusal(claims->daemon, ends, claims);
    for (hello.from = 2; hello.from < 5; hello.from++) {
        cluster_admit_claimed(daemon_cluster(claims->daemon), &hello);
    }
}

static void many_who_refuse_a_node_end_it_once(void)
{
    struct claims claims = {.msg.run = claims_come};
    begin_with(1, unit_seed(), 1);
    UNIT_REQUIRE(world_until(&w, somebody_leads, SECONDS(20)));
    claims.daemon = sim_process_get(sim_host_process(w.node_hosts[0]));
    env_post(w.nodes[0].cluster->loop, &claims.msg);
    world_run(&w, SECONDS(1));
    UNIT_UINT(claims.ends, 1);
    end();
}

/* ---- an unfinished change of members ---- */

static bool change_is_open(struct world *world)
{
    struct world_node *leader = world_leader(world);
    return leader && leader->cluster->core->raft.configuration_uncommitted_index;
}

/* The leader sends a change of members only after the change is on its own disk. If it handed over
 * before that, its successor would lack the change and could not take the lead. Commits would have
 * to wait. */
static void the_lead_moves_during_a_change(void)
{
    unsigned open = 0;
    for (uint64_t seed = unit_seed(); seed < unit_seed() + 2 * SEEDS; seed++) {
        char statement[64];
        size_t from = lead(seed)->number;
        snprintf(statement, sizeof statement, "ALTER CLUSTER DEMOTE MEMBER %zu",
                 (from + 2) % 3 + 1);
        UNIT_TRUE(ask(from, statement));
        open += world_until(&w, change_is_open, MILLISECONDS(100));
        world_run(&w, MILLISECONDS(seed - unit_seed()));
        lead_is_moved(from, (from + 1) % 3);
        end();
    }
    UNIT_TRUE(open > 0);
}

/* In libraft a standby waits forever for the leader that it had, and refuses its vote. But the
 * candidate may know that this node has become a voter. So a standby has to give up a leader that
 * is silent for an election timeout. */
static void a_standby_gives_up_a_silent_leader(void)
{
    char statement[64];
    size_t from = lead(unit_seed())->number, i = (from + 1) % 3;
    snprintf(statement, sizeof statement, "ALTER CLUSTER DEMOTE MEMBER %zu", i + 1);
    UNIT_TRUE(ask(from, statement));
    UNIT_TRUE(world_until(&w, has_two_voters, SECONDS(5)));
    world_run(&w, SECONDS(1));
    cut_off(i, from);
    cut_off(i, (i + 1) % 3);
    world_run(&w, time_sub(ELECTION_TIME, duration_mul(HEARTBEAT_TIME, 2)));
    UNIT_TRUE(!w.nodes[i].cluster->rio->leader_gone);
    world_run(&w, duration_mul(HEARTBEAT_TIME, 4));
    UNIT_TRUE(w.nodes[i].cluster->rio->leader_gone);
    sim_heal_all(w.sim);
    world_run(&w, SECONDS(1));
    UNIT_TRUE(!w.nodes[i].cluster->rio->leader_gone);
    UNIT_UINT(world_leader(&w)->number, from);
    end();
}

/* ---- a data directory that was replaced ---- */

static bool replaced_and_settled(struct world *world)
{
    struct world_node *leader = world_leader(world);
    return leader && world_is_member(world, 3, true) && !leader->cluster->state->members.n_plans;
}

static bool the_first_leads(struct world *world)
{
    struct cluster *c = world->nodes[0].cluster;
    return c && cluster_leading(c);
}

static bool leader_has_user(struct world *world)
{
    struct world_node *leader = world_leader(world);
    return leader && state_user(leader->cluster->state, "kept", "%");
}

static void cut_off_from_all(size_t i)
{
    for (size_t k = 0; k < w.n_nodes; k++) {
        if (k != i) {
            cut_off(i, k);
        }
    }
}

/* Node 3 is switched off. The leader, node 2, is told to replace it by a node on another machine.
 */
static void begin_replacing(uint64_t seed)
{
    struct world_options options = {
        .flavour = FLAVOUR_MYSQL, .calm = true, .memory = true, .members = true};
    do {
        world_make(&w, seed++, &options);
    } while (w.n_first != 3 && (world_free(&w), true));
    failures = 0;
    sim_on_failure(w.sim, failed, nullptr);
    for (unsigned i = 0; i < 3; i++) {
        world_node_start(&w, i);
    }
    UNIT_REQUIRE(world_until(&w, somebody_leads, SECONDS(20)));
    world_run(&w, SECONDS(2));
    if (world_leader(&w)->number != 1) {
        lead_is_moved(0, 1);
    }
    sim_crash(w.node_hosts[2], SIM_POWER);
    w.nodes[2].id = 0; /* not a member any more */
    w.nodes[3].id = w.nodes[3].config.id = 3;
    world_run(&w, SECONDS(1));
    UNIT_TRUE(ask(1, "ALTER CLUSTER REPLACE MEMBER 3 'node4:4307'"));
    UNIT_STR(answer.error, "");
}

static bool three_is_added(struct world *world)
{
    return cluster_server(world->nodes[1].cluster, 3) != nullptr;
}

/* The order is: remove, commit, add. Node 1 is cut off for a while, so the removal cannot be
 * committed although the new node is asking to join. */
static void a_replaced_member_is_added_after_its_removal_is_committed(void)
{
    unsigned open = 0;
    for (uint64_t seed = unit_seed(); seed < unit_seed() + SEEDS; seed++) {
        begin_replacing(10 * seed);
        const struct cluster *c = w.nodes[1].cluster;
        cut_off(0, 1);
        world_node_start(&w, 3);
        UNIT_REQUIRE(!three_is_added(&w));
        uint64_t removal = core_uncommitted_change(c->core);
        if (removal && !world_until(&w, three_is_added, MILLISECONDS(600))) {
            const struct member_plan *p = state_members_plan(&c->state->members, 3);
            open += core_uncommitted_change(c->core) && cluster_claimed_incarnation(c, p);
        }
        sim_heal_all(w.sim);
        UNIT_REQUIRE(world_until(&w, three_is_added, SECONDS(20)));
        UNIT_TRUE(core_commit(c->core) >= removal);
        UNIT_TRUE(!configuration_find(&c->core->raft.configuration_committed, 3));
        UNIT_INT(cluster_server(c, 3)->role, RAFT_SPARE);
        UNIT_UINT(INCARNATION_COUNTER(cluster_incarnation(c, 3)), 1);
        end();
    }
    UNIT_TRUE(open > 0);
}

/* Node 3 is replaced by a node on another machine, while its old machine is switched off.
 *
 * Example: afterwards nodes 2 and 3 commit an entry without node 1. The power fails. Node 1 and the
 * old machine come back first. If the old data directory could vote as node 3, node 1 would be
 * elected without that entry, and the entry would be lost. */
static void begin_with_old_machine(uint64_t seed)
{
    begin_replacing(seed);
    world_node_start(&w, 3);
    UNIT_REQUIRE(world_until(&w, replaced_and_settled, SECONDS(20)));
    world_run(&w, SECONDS(1));
}

static void a_replaced_directory_does_not_vote(void)
{
    for (uint64_t seed = unit_seed(); seed < unit_seed() + 2; seed++) {
        begin_with_old_machine(10 * seed);
        cut_off_from_all(0);
        UNIT_TRUE(ask(1, "CREATE USER 'kept' IDENTIFIED BY 'a password that is long'"));
        UNIT_STR(answer.error, "");
        for (size_t i = 0; i < 4; i++) {
            sim_crash(w.node_hosts[i], SIM_POWER);
        }
        sim_heal_all(w.sim);
        world_run(&w, SECONDS(1));
        sim_forget_words(w.node_hosts[2]);
        world_node_start(&w, 0);
        world_node_start(&w, 2);
        UNIT_TRUE(!world_until(&w, the_first_leads, SECONDS(10)));
        UNIT_TRUE(strstr(sim_last_words(w.node_hosts[2]), "was replaced: this data directory") !=
                  nullptr);
        world_node_start(&w, 3);
        UNIT_TRUE(world_until(&w, leader_has_user, SECONDS(5)));
        end();
    }
}

/* The old machine was off for a long time. The members that it knows have been replaced too, at the
 * same addresses. The new data directory there must still tell it that it was replaced. */
static void a_replaced_directory_is_told_by_a_newer_one_of_a_member(void)
{
    begin_with_old_machine(10 * unit_seed());
    stranger_begin();
    const struct formation *f = &w.nodes[0].cluster->formation;
    struct message_hello h = {.level = MESSAGE_LEVEL,
                              .from = 3,
                              .to = 1,
                              .incarnation = 5,
                              .to_incarnation = formation_incarnation(f) ^ 1};
    snprintf(h.cluster, sizeof h.cluster, "%s", f->cluster);
    UNIT_INT(hello(&h, "was replaced: this data directory"), REFUSAL_REMOVED);
    h.incarnation = cluster_incarnation(w.nodes[0].cluster, 3);
    UNIT_INT(hello(&h, "another data directory"), REFUSAL_OTHER);
    stranger_end();
}

/* ---- nothing to do ---- */

/* There are only heartbeats and their answers, ticks, and a report every second. Each frame causes
 * a few events in the simulator. Without this limit, two members that answer each other's answers
 * forever would not be noticed. */
static void idle_members_say_little(void)
{
    constexpr int SECONDS = 10;
    constexpr int EVENTS_MOST = 3000;
    lead(unit_seed());
    uint64_t before = sim_events(w.sim);
    world_run(&w, SECONDS(SECONDS));
    uint64_t a_second = (sim_events(w.sim) - before) / SECONDS;
    UNIT_TRUE(a_second < EVENTS_MOST);
    UNIT_TRUE(a_second > 100);
    printf("# %llu events a second\n", (unsigned long long)a_second);
    end();
}

/* While one commit follows another, the next entry tells the followers of the last commit. Separate
 * messages for that would cost a third more. */
static void a_row_of_commits_needs_few_messages(void)
{
    constexpr int ROUNDS = 500;
    constexpr int EVENTS_MOST = 32;
    size_t leader = lead(unit_seed())->number;
    uint64_t before = sim_events(w.sim);
    for (int i = 0; i < ROUNDS; i++) {
        give(&commit, leader, propose_now);
        UNIT_REQUIRE(world_until(&w, is_committed, SECONDS(1)));
    }
    uint64_t each = (sim_events(w.sim) - before) / ROUNDS;
    UNIT_TRUE(each < EVENTS_MOST);
    printf("# %llu events for each commit\n", (unsigned long long)each);
    end();
}

/* The disks have 100 GB. Only the node with that disk reports it, and only below a tenth. */
static void a_disk_that_is_almost_full_is_told(void)
{
    size_t leader = lead(unit_seed())->number, full = (leader + 1) % 3;
    for (int gb = 15; gb > 0; gb -= 7) { /* 15, 8, 1 */
        sim_host_room(w.node_hosts[full], (uint64_t)gb * 1000000000);
        for (size_t i = 0; i < 3; i++) {
            LOCAL_PROBLEMS(list);
            problems_find_of_node(daemon_control(w.nodes[i].cluster->owner), &list);
            bool told = list.first && list.first->kind == PROBLEM_disk_almost_full;
            UNIT_TRUE(told == (gb < 10 && i == full));
        }
    }
    end();
}

/* ---- a member that takes no bytes ---- */

/* libraft offers a member that does not answer far more bytes than may wait for it. */
static void offer_many_entries(struct env_msg *)
{
    static uint8_t bytes[512 << 10];
    struct world_node *leader = world_leader(&w);
    struct raft_entry entry = {.term = 1, .type = RAFT_COMMAND, .buf = {bytes, sizeof bytes}};
    struct raft_message append = {.type = RAFT_APPEND_ENTRIES,
                                  .server_id = other(leader) + 1,
                                  .append_entries = {.term = 1, .entries = &entry, .n_entries = 1}};
    for (size_t sent = 0; sent < 4 * PEERS_PENDING_MAX; sent += sizeof bytes) {
        net_send(leader->cluster, &append);
        append.append_entries.prev_log_index++;
    }
}

static void bytes_for_a_silent_member_are_bounded(void)
{
    struct world_node *leader = lead(unit_seed());
    struct env_msg msg = {.run = offer_many_entries};
    sim_cut(w.sim, leader->host, w.node_hosts[other(leader)]);
    env_post(leader->cluster->loop, &msg);
    world_run(&w, MILLISECONDS(10));
    size_t pending = peers_pending(leader->cluster->peers, other(leader) + 1);
    UNIT_TRUE(pending >= PEERS_PENDING_MAX / 2 && pending < PEERS_PENDING_MAX);
    end();
}

UNIT_MAIN("lead", UNIT_TEST(a_killed_leader_is_replaced_at_once),
          UNIT_TEST(bytes_for_a_silent_member_are_bounded),
          UNIT_TEST(a_silent_leader_is_replaced_after_an_election_timeout),
          UNIT_TEST(one_link_that_is_cut_moves_nothing),
          UNIT_TEST(a_node_whose_raft_has_stopped_ends_and_the_others_go_on),
          UNIT_TEST(followers_hear_of_a_commit_at_once),
          UNIT_TEST(a_read_waits_for_what_was_committed_before),
          UNIT_TEST(transfer_answers_when_the_lead_has_moved),
          UNIT_TEST(transfer_says_that_the_lead_did_not_move),
          UNIT_TEST(transfer_to_who_is_not_there_is_refused),
          UNIT_TEST(a_change_waits_for_the_first_entry_of_its_term),
          UNIT_TEST(a_formed_cluster_admits_its_members_only),
          UNIT_TEST(a_member_cannot_claim_roles_for_a_client),
          UNIT_TEST(a_member_is_held_to_what_it_had_before_all_were_restarted),
          UNIT_TEST(a_cluster_that_is_not_formed_wants_the_same_list),
          UNIT_TEST(who_forgot_that_it_was_taken_in_asks),
          UNIT_TEST(who_is_called_from_another_address_asks_there),
          UNIT_TEST(a_removed_member_remembers_it),
          UNIT_TEST(a_replaced_data_directory_remembers_it),
          UNIT_TEST(a_late_answer_to_a_pre_vote_changes_nothing),
          UNIT_TEST(its_own_log_is_believed_when_that_is_committed),
          UNIT_TEST(only_the_last_word_of_a_member_is_remembered),
          UNIT_TEST(many_who_refuse_a_node_end_it_once), UNIT_TEST(the_lead_moves_during_a_change),
          UNIT_TEST(a_standby_gives_up_a_silent_leader),
          UNIT_TEST(a_replaced_member_is_added_after_its_removal_is_committed),
          UNIT_TEST(a_replaced_directory_does_not_vote),
          UNIT_TEST(a_replaced_directory_is_told_by_a_newer_one_of_a_member),
          UNIT_TEST(idle_members_say_little), UNIT_TEST(a_row_of_commits_needs_few_messages),
          UNIT_TEST(a_disk_that_is_almost_full_is_told))
