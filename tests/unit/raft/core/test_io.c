/* test_io: the rules that our raft_io follows for libraft, one by one. libraft itself does not run:
 * the tests set the few fields that are read, and take the place of libraft's callbacks. */
#include "tests/unit/unit.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/core/core_impl.h"
#include "raft/core/io_impl.h"
#include "raft/core/message.h"
#include "storage/filelist.h"
#include "storage/install.h"
#include "tests/sim/disk.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>
#include <string.h>

constexpr int APPENDS = 4;
constexpr int PAYLOAD = 64;

struct node {
    struct env *env;
    struct rio *rio;
    struct core core;
    struct sim_process *process;
    struct raft_io_append appends[APPENDS];
    struct raft_entry entries[APPENDS];
    int statuses[APPENDS]; /* in the order of the callbacks */
    unsigned order[APPENDS], called;
    unsigned ticks, received, sent, turned;
    bool hastened; /* what the last rio_start_election returned */
    struct raft_message last_sent, last_received;
    struct env_msg msg;
    void (*todo)(struct node *n);
};

static struct sim *sim;
static struct sim_host *host;
static struct node node;
static unsigned failures;

static void turned(void *owner)
{
    ((struct node *)owner)->turned++;
}

static void sent(void *owner, const struct raft_message *m)
{
    struct node *n = owner;
    n->sent++;
    n->last_sent = *m;
}

static const struct rio_handler handler = {.turned = turned, .send = sent};

static void tick(struct raft_io *)
{
    node.ticks++;
}

/* if set: gets the role of the second server while libraft receives a message */
static int *role_seen;

static void received(struct raft_io *, struct raft_message *m)
{
    if (role_seen) {
        *role_seen = node.core.raft.configuration.servers[1].role;
    }
    node.received++;
    node.last_received = *m;
}

static void start(struct sim_process *process, struct env *env, void *arg)
{
    struct node *n = arg;
    struct errmsg em;
    *n = (struct node){.env = env, .process = process};
    UNIT_INT(env_make_dir(env, "/", "d", &em), 0);
    UNIT_INT(rio_open(env, "/d", &handler, n, &n->rio, &em), 0);
    UNIT_INT(rio_resume(n->rio, &em), 0);
    struct raft_io *io = rio_raft_io(n->rio);
    io->data = &n->core;
    n->core.raft.state = RAFT_FOLLOWER;
    n->core.raft.election_timeout = 1000;
    n->core.raft.current_term = rio_term(n->rio);
    UNIT_INT(io->start(io, 20, tick, received), 0);
}

static void closed(struct raft_io *)
{
    struct sim_process *process = node.process;
    rio_free(node.rio);
    sim_exit(process);
}

static void stop(struct sim_process *, void *)
{
    rio_raft_io(node.rio)->close(rio_raft_io(node.rio), closed);
}

static const struct sim_program program = {start, stop, nullptr};

static void failed(void *, const char *text)
{
    printf("# %s\n", text);
    failures++;
}

static void begin(void)
{
    sim = sim_new(unit_seed());
    sim_on_failure(sim, failed, nullptr);
    failures = 0;
    host = sim_host_new(sim, "a");
    sim_start(host, &program, &node);
    sim_run(sim, MILLISECONDS(100));
    UNIT_REQUIRE(node.rio != nullptr);
}

static void end(void)
{
    sim_free(sim);
    UNIT_UINT(failures, 0);
}

static void run_todo(struct env_msg *msg)
{
    struct node *n = CONTAINER_OF(msg, struct node, msg);
    n->todo(n);
}

/* Runs `todo` on the node's own env, then the world for `then`. */
static void on_node(void (*todo)(struct node *n), struct duration then)
{
    node.todo = todo;
    node.msg.run = run_todo;
    env_post(node.env, &node.msg);
    sim_run(sim, then);
}

/* ---- appends ---- */

static void appended(struct raft_io_append *req, int status)
{
    unsigned i = (unsigned)(req - node.appends);
    node.statuses[node.called] = status;
    node.order[node.called++] = i;
}

static void append(struct node *n, unsigned i)
{
    static uint8_t bytes[PAYLOAD];
    struct raft_io *io = rio_raft_io(n->rio);
    n->entries[i] = (struct raft_entry){
        .term = 1, .type = RAFT_COMMAND, .buf = {.base = bytes, .len = PAYLOAD}};
    UNIT_INT(io->append(io, &n->appends[i], &n->entries[i], 1, appended), 0);
}

static void append_all_and_close(struct node *n)
{
    for (unsigned i = 0; i < APPENDS; i++) {
        append(n, i);
        rio_start_batch(n->rio);
    }
    sim_stop(host);
}

/* Appends that have not begun are canceled newest first. In the other order libraft would truncate
 * its log twice. */
static void a_close_cancels_newest_first(void)
{
    begin();
    sim_slow_disk(host, 100); /* the first append is still being written when raft_io closes */
    on_node(append_all_and_close, SECONDS(5));
    UNIT_UINT(node.called, APPENDS);
    UNIT_UINT(node.order[0], 0);
    UNIT_INT(node.statuses[0], 0);
    for (unsigned i = 1; i < APPENDS; i++) {
        UNIT_UINT(node.order[i], APPENDS - i);
        UNIT_INT(node.statuses[i], RAFT_CANCELED);
    }
    end();
}

static void append_two(struct node *n)
{
    append(n, 0);
    append(n, 1);
    UNIT_UINT(n->called, 0); /* the callback never comes inside the call */
}

/* If libraft got the error, it would cut its log and continue to lead. So the process has to
 * end. */
static void an_error_of_the_log_ends_the_node(void)
{
    begin();
    on_node(append_two, MILLISECONDS(100));
    UNIT_UINT(node.called, 2);
    UNIT_TRUE(node.order[0] == 0 && node.order[1] == 1);
    node.called = 0;
    sim_fail_call(host, SIM_WRITE, 1, E_IO, false);
    on_node(append_two, MILLISECONDS(100));
    UNIT_UINT(node.called, 0);
    UNIT_TRUE(!sim_host_process(host));
    UNIT_TRUE(strstr(sim_last_words(host), "write-ahead log") != nullptr);
    end();
}

/* ---- ticks ---- */

static void append_one(struct node *n)
{
    append(n, 0);
}

static void hasten(struct node *n)
{
    uint64_t before = rio_raft_io(n->rio)->time(rio_raft_io(n->rio));
    n->hastened = rio_start_election(n->rio);
    if (n->hastened) {
        UNIT_TRUE(rio_raft_io(n->rio)->time(rio_raft_io(n->rio)) >=
                  before + 2 * n->core.raft.election_timeout);
    }
}

static void receive_timeout_now(struct node *n)
{
    struct raft_message m = {.type = RAFT_TIMEOUT_NOW, .server_id = 2, .server_address = "b:1"};
    rio_receive(n->rio, &m);
}

static void receive_early_timeout_now(struct node *n)
{
    struct raft_message m = {.type = RAFT_TIMEOUT_NOW, .server_id = 2, .server_address = "b:1"};
    m.timeout_now.last_log_index = n->rio->next_index; /* this entry has not come yet */
    rio_receive(n->rio, &m);
}

static void the_lead_waits_for_the_last_entry(void)
{
    begin();
    on_node(receive_early_timeout_now, MILLISECONDS(30));
    UNIT_UINT(node.received, 0);
    on_node(append_one, SECONDS(1));
    UNIT_UINT(node.received, 1);
    UNIT_INT(node.last_received.type, RAFT_TIMEOUT_NOW);
    end();
}

static void a_follower_is_left_alone_while_it_writes(void)
{
    begin();
    UNIT_TRUE(node.ticks >= 3);
    sim_slow_disk(host, 1000);
    on_node(append_one, MILLISECONDS(10));
    UNIT_TRUE(rio_writing(node.rio));
    node.ticks = 0;
    on_node(receive_timeout_now, MILLISECONDS(30));
    UNIT_UINT(node.received, 0);
    on_node(hasten, MILLISECONDS(1));
    UNIT_TRUE(!node.hastened);
    UNIT_TRUE(rio_writing(node.rio));
    UNIT_UINT(node.ticks, 0);
    /* a leader needs its ticks: it checks its quorum and sends heartbeats */
    node.core.raft.state = RAFT_LEADER;
    sim_run(sim, MILLISECONDS(30));
    UNIT_TRUE(node.ticks >= 1);
    node.core.raft.state = RAFT_FOLLOWER;
    sim_slow_disk(host, 1);
    sim_run(sim, SECONDS(5));
    UNIT_TRUE(!rio_writing(node.rio));
    UNIT_UINT(node.received, 1); /* only after the write */
    UNIT_INT(node.last_received.type, RAFT_TIMEOUT_NOW);
    node.ticks = 0;
    on_node(hasten, MILLISECONDS(1));
    UNIT_TRUE(node.ticks >= 1);
    /* libraft's clock is put forward for an election. A leader would then miss its quorum, which it
     * has not asked yet, and step down. */
    node.core.raft.state = RAFT_LEADER;
    on_node(hasten, MILLISECONDS(1));
    UNIT_TRUE(!node.hastened);
    end();
}

/* ---- a leader's snapshot ---- */

static struct raft_io_snapshot_put put_request;
static struct install install = {.index = 10};
static struct store *store;
static int put_status;
static bool put_over, hastened;

static void hasten_now(struct node *n)
{
    hastened = rio_start_election(n->rio);
}

static void store_gone(void *)
{
    store = nullptr;
}

static void close_store(struct node *n)
{
    rio_set_store(n->rio, nullptr);
    store_close(store, store_gone, nullptr);
}

static void put_done(struct raft_io_snapshot_put *, int status)
{
    put_status = status;
    put_over = true;
}

static void open_store(struct node *n)
{
    struct errmsg em;
    UNIT_INT(store_open(n->env, "/d", nullptr, &store, &em), 0);
    rio_set_store(n->rio, store);
}

static void put_snapshot(struct node *n)
{
    static uint8_t manifest[8];
    struct raft_buffer data = {.base = manifest, .len = sizeof manifest};
    struct raft_snapshot s = {
        .index = 10, .term = 1, .configuration_index = 1, .bufs = &data, .n_bufs = 1};
    struct raft_io *io = rio_raft_io(n->rio);
    raft_configuration_init(&s.configuration);
    UNIT_INT(raft_configuration_add(&s.configuration, 1, "a:1/1", RAFT_VOTER), 0);
    install.files = filelist_new();
    n->rio->put.install = &install;
    put_over = false;
    sim_slow_disk(host, 1000);
    UNIT_INT(io->snapshot_put(io, 0, &put_request, &s, put_done), 0);
    raft_configuration_close(&s.configuration);
}

/* libraft treats a snapshot as stored from the first moment on. If the node became a candidate or a
 * leader now, it would rely on data that it does not have yet. */
static void nobody_stands_for_election_on_half_a_snapshot(void)
{
    begin();
    on_node(open_store, SECONDS(1));
    on_node(put_snapshot, MILLISECONDS(10));
    UNIT_TRUE(node.rio->put.busy && !put_over);
    node.ticks = 0;
    on_node(receive_timeout_now, MILLISECONDS(30));
    on_node(hasten_now, MILLISECONDS(1));
    UNIT_TRUE(!hastened);
    UNIT_TRUE(!put_over);
    UNIT_UINT(node.received, 0);
    UNIT_UINT(node.ticks, 0);
    sim_slow_disk(host, 1);
    sim_run(sim, SECONDS(20));
    UNIT_TRUE(put_over);
    UNIT_INT(put_status, 0);
    UNIT_UINT(rio_snapshot_index(node.rio), 10);
    UNIT_UINT(rio_last_index(node.rio), 10);
    UNIT_TRUE(node.ticks >= 1);
    on_node(close_store, SECONDS(1));
    UNIT_TRUE(!store);
    filelist_unref(install.files);
    end();
}

/* libraft reads a NULL pointer if a second snapshot comes while it installs one. */
static void install_another(void *arg)
{
    rio_install(arg, &(struct raft_message){.type = RAFT_INSTALL_SNAPSHOT}, &install);
}

static void one_snapshot_is_installed_at_a_time(void)
{
    begin();
    on_node(open_store, SECONDS(1));
    node.core.raft.state = RAFT_FOLLOWER;
    UNIT_TRUE(rio_may_install(node.rio));
    on_node(put_snapshot, MILLISECONDS(10));
    UNIT_TRUE(node.rio->put.busy && !put_over);
    UNIT_TRUE(!rio_may_install(node.rio));
    UNIT_CHECK_FAILS(install_another, node.rio, "rio_may_install");
    sim_slow_disk(host, 1);
    sim_run(sim, SECONDS(20));
    UNIT_TRUE(put_over);
    UNIT_TRUE(rio_may_install(node.rio));
    on_node(close_store, SECONDS(1));
    filelist_unref(install.files);
    end();
}

static void leave(struct node *n)
{
    rio_leave(n->rio);
}

static void who_is_about_to_end_takes_no_lead(void)
{
    begin();
    on_node(leave, MILLISECONDS(1));
    node.ticks = 0;
    on_node(receive_timeout_now, MILLISECONDS(100));
    on_node(hasten, MILLISECONDS(1));
    UNIT_TRUE(!node.hastened);
    UNIT_UINT(node.received, 0);
    UNIT_UINT(node.ticks, 0);
    node.core.raft.state = RAFT_LEADER; /* a node that leads already continues */
    sim_run(sim, MILLISECONDS(100));
    UNIT_TRUE(node.ticks >= 3);
    end();
}

/* ---- messages ---- */

static struct raft_io_send request;
static unsigned finished;
static int finished_with;

static void send_done(struct raft_io_send *req, int status)
{
    UNIT_TRUE(req == &request);
    finished++;
    finished_with = status;
}

static void send_append(struct node *n)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = 2, .server_address = "b:1"};
    UNIT_INT(rio_raft_io(n->rio)->send(rio_raft_io(n->rio), &request, &m, send_done), 0);
}

static struct raft_io_snapshot_get get_request;
static unsigned snapshots;

/* Does what libraft does: sends the snapshot at once, and frees it. */
static void snapshot_came(struct raft_io_snapshot_get *req, struct raft_snapshot *s, int status)
{
    UNIT_TRUE(req == &get_request);
    UNIT_INT(status, 0);
    UNIT_REQUIRE(s != nullptr);
    UNIT_UINT(s->index, 10);
    snapshots++;
    raft_configuration_close(&s->configuration);
    raft_free(s->bufs[0].base);
    raft_free(s->bufs);
    raft_free(s);
    send_append(&node);
}

static void ask_for_snapshot_and_close(struct node *n)
{
    struct raft_io *io = rio_raft_io(n->rio);
    UNIT_INT(io->snapshot_get(io, &get_request, snapshot_came), 0);
    sim_stop(host);
}

/* If libraft were told that its snapshot cannot be loaded, it would free memory that was never
 * set. */
static void a_close_waits_for_the_snapshot(void)
{
    begin();
    on_node(open_store, SECONDS(1));
    on_node(put_snapshot, MILLISECONDS(10));
    sim_slow_disk(host, 1);
    sim_run(sim, SECONDS(20));
    UNIT_TRUE(put_over);
    on_node(close_store, SECONDS(1));
    filelist_unref(install.files);
    snapshots = finished = 0;
    on_node(ask_for_snapshot_and_close, SECONDS(1));
    UNIT_UINT(snapshots, 1);
    UNIT_UINT(finished, 1);
    UNIT_INT(finished_with, RAFT_CANCELED);
    UNIT_TRUE(!sim_host_process(host));
    end();
}

static void send_without_callback(struct node *n)
{
    struct raft_message m = {.type = RAFT_TIMEOUT_NOW, .server_id = 2, .server_address = "b:1"};
    UNIT_INT(rio_raft_io(n->rio)->send(rio_raft_io(n->rio), &request, &m, nullptr), 0);
    memset(&request, 0xee, sizeof request); /* libraft may have freed its transfer request by now */
}

static void what_is_sent_never_fails(void)
{
    begin();
    finished = 0;
    /* This message cannot be sent, and libraft is told that it was. libraft repeats lost messages
     * anyway, from the point that the member has reached. */
    on_node(send_append, MILLISECONDS(10));
    UNIT_UINT(finished, 1);
    UNIT_INT(finished_with, 0);
    UNIT_UINT(node.sent, 1);
    on_node(send_without_callback, MILLISECONDS(10));
    UNIT_UINT(finished, 1);
    UNIT_UINT(node.sent, 2);
    end();
}

static bool disrupts;

static void receive_vote(struct node *n)
{
    struct raft_message m = {.type = RAFT_REQUEST_VOTE, .server_id = 2, .server_address = "b:1"};
    rio_receive(n->rio, &m);
    disrupts = n->last_received.request_vote.disrupt_leader;
}

static void receive_heartbeat(struct node *n)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = 3, .server_address = "c:1"};
    m.append_entries.term = n->core.raft.current_term;
    rio_receive(n->rio, &m);
}

static void leader_gone(struct node *n)
{
    rio_leader_gone(n->rio);
}

/* A node normally ignores candidates while it has a leader. If it knows that the leader's process
 * has ended, it has to listen to them, until it hears a leader again. */
static void votes_are_heard_when_the_leader_is_gone(void)
{
    begin();
    on_node(receive_vote, MILLISECONDS(1));
    UNIT_TRUE(!disrupts);
    on_node(leader_gone, MILLISECONDS(1));
    on_node(receive_vote, MILLISECONDS(1));
    UNIT_TRUE(disrupts);
    on_node(receive_heartbeat, MILLISECONDS(1));
    UNIT_TRUE(time_is_set(rio_heard(node.rio)));
    on_node(receive_vote, MILLISECONDS(1));
    UNIT_TRUE(!disrupts);
    end();
}

static int role_at_vote;

static void be_standby(struct node *n)
{
    n->core.raft.id = 1;
    UNIT_INT(raft_configuration_add(&n->core.raft.configuration, 2, "b:1", RAFT_VOTER), 0);
    UNIT_INT(raft_configuration_add(&n->core.raft.configuration, 1, "a:1", RAFT_STANDBY), 0);
}

static void receive_vote_as_standby(struct node *n)
{
    role_seen = &role_at_vote;
    receive_vote(n);
    role_seen = nullptr;
    UNIT_INT(n->core.raft.configuration.servers[1].role, RAFT_STANDBY);
}

static void forget_members(struct node *n)
{
    raft_configuration_close(&n->core.raft.configuration);
}

/* A standby has to vote as if it were a voter. The candidate may know that this node was promoted,
 * while this node has lost that entry. So only the logs decide. */
static void a_standby_votes(void)
{
    begin();
    on_node(be_standby, MILLISECONDS(1));
    on_node(receive_vote_as_standby, MILLISECONDS(1));
    UNIT_INT(role_at_vote, RAFT_VOTER);
    on_node(forget_members, MILLISECONDS(1));
    end();
}

/* ---- what the members have ---- */

static void hear_leader(struct node *n, uint64_t id, char *address, uint64_t commit)
{
    struct raft_message m = {
        .type = RAFT_APPEND_ENTRIES, .server_id = id, .server_address = address};
    m.append_entries.term = n->core.raft.current_term;
    m.append_entries.leader_commit = commit;
    rio_receive(n->rio, &m);
}

/* Hears more former members than there are places, before and after a current member. The current
 * member must keep its place. */
static void hear_many_and_a_member(struct node *n)
{
    for (uint64_t i = 0; i < 2 * WORKAROUND_PEERS; i++) {
        if (i == WORKAROUND_PEERS) {
            hear_leader(n, 2, "b:1", 7);
        }
        hear_leader(n, 100 + i, "gone:1", 3);
    }
    UNIT_UINT(rio_held(n->rio, 2, "b:1"), 7);
    UNIT_UINT(rio_held(n->rio, 100 + 2 * WORKAROUND_PEERS - 1, "gone:1"), 3);
}

static void who_is_no_member_any_more_gives_place(void)
{
    begin();
    on_node(be_standby, MILLISECONDS(1));
    on_node(hear_many_and_a_member, MILLISECONDS(1));
    on_node(forget_members, MILLISECONDS(1));
    end();
}

/* ---- term and vote ---- */

static void vote_in_term_5(struct node *n)
{
    struct raft_io *io = rio_raft_io(n->rio);
    UNIT_INT(io->set_term(io, 5), 0);
    UNIT_INT(io->set_vote(io, 2), 0);
    /* some versions of libraft set the same term again: that must keep the vote */
    UNIT_INT(io->set_term(io, 5), 0);
}

static void set_term_6(struct node *n)
{
    struct raft_io *io = rio_raft_io(n->rio);
    UNIT_INT(io->set_term(io, 6), 0);
}

static void grant_vote_in_term_7(struct node *n)
{
    struct raft_io *io = rio_raft_io(n->rio);
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE_RESULT, .server_id = 2, .server_address = "b:1"};
    m.request_vote_result = (struct raft_request_vote_result){.term = 7, .vote_granted = true};
    UNIT_INT(io->set_term(io, 7), 0);
    UNIT_INT(io->set_vote(io, 2), 0);
    UNIT_INT(io->send(io, &request, &m, nullptr), 0);
}

static bool something_was_sent(void *)
{
    return node.sent > 0;
}

static void restart(void)
{
    sim_crash(host, SIM_POWER);
    sim_run(sim, MILLISECONDS(1));
    sim_start(host, &program, &node);
    sim_run(sim, MILLISECONDS(100));
}

static void check_vote(uint64_t term, uint64_t id)
{
    UNIT_UINT(vote_term(node.rio->vote), term);
    UNIT_UINT(vote_for(node.rio->vote), id);
}

/* One copy is damaged, and the next start repairs it. After that the other copy may be damaged
 * too. */
static void a_vote_survives_in_either_copy(void)
{
    for (uint64_t slot = 0; slot < 2; slot++) {
        begin();
        on_node(vote_in_term_5, MILLISECONDS(100));
        for (unsigned i = 0; i < 2; i++) {
            sim_crash(host, SIM_POWER);
            sim_run(sim, MILLISECONDS(1));
            UNIT_INT(disk_flip(sim_host_disk(host), "/d/vote", (slot + i) % 2 * ENV_BLOCK + 21, 4),
                     0);
            restart();
            check_vote(5, 2);
        }
        on_node(set_term_6, MILLISECONDS(100)); /* a new term clears the vote */
        restart();
        check_vote(6, 0);
        end();
    }
}

/* The node loses its power at the moment at which the vote leaves. */
static void a_vote_leaves_when_it_is_stored(void)
{
    begin();
    uint64_t loop_calls = sim_loop_file_calls(host);
    sim_slow_disk(host, 1000);
    on_node(grant_vote_in_term_7, MILLISECONDS(1));
    UNIT_TRUE(sim_run_until(sim, something_was_sent, nullptr, SECONDS(30)));
    UNIT_TRUE(node.last_sent.request_vote_result.vote_granted);
    UNIT_UINT(sim_loop_file_calls(host), loop_calls);
    sim_slow_disk(host, 1);
    restart();
    check_vote(7, 2);
    end();
}

UNIT_MAIN("io", UNIT_TEST(a_vote_leaves_when_it_is_stored), UNIT_TEST(a_close_cancels_newest_first),
          UNIT_TEST(an_error_of_the_log_ends_the_node),
          UNIT_TEST(a_follower_is_left_alone_while_it_writes),
          UNIT_TEST(the_lead_waits_for_the_last_entry),
          UNIT_TEST(nobody_stands_for_election_on_half_a_snapshot),
          UNIT_TEST(one_snapshot_is_installed_at_a_time),
          UNIT_TEST(who_is_about_to_end_takes_no_lead), UNIT_TEST(what_is_sent_never_fails),
          UNIT_TEST(a_close_waits_for_the_snapshot),
          UNIT_TEST(votes_are_heard_when_the_leader_is_gone), UNIT_TEST(a_standby_votes),
          UNIT_TEST(who_is_no_member_any_more_gives_place),
          UNIT_TEST(a_vote_survives_in_either_copy))
