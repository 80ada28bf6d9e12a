/* test_workaround: the rules that the workaround applies to messages between libraft and the
 * network, one by one. For each rule there is a test that fails without it.
 *
 * libraft itself does not run here. The workaround reads a few fields of struct raft, which the
 * tests set. */
#include "tests/unit/unit.h"

#include "raft/core/core_impl.h"
#include "raft/core/workaround.h"

#include <stdlib.h>
#include <string.h>

static struct core core;
static struct workaround workaround;

static uint64_t term_of(const void *, uint64_t index)
{
    return index;
}

static void begin(unsigned short state, uint64_t term)
{
    memset(&core, 0, sizeof core);
    memset(&workaround, 0, sizeof workaround);
    core.raft.state = state;
    core.raft.current_term = term;
    workaround.core = &core;
    workaround.term_at = term_of;
}

/* ---- pre-votes ---- */

static uint64_t term_said(uint64_t asked_in, unsigned char pre_vote, bool granted)
{
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE_RESULT, .server_id = 2, .server_address = "b:1"};
    m.request_vote_result = (struct raft_request_vote_result){
        .term = asked_in, .pre_vote = pre_vote, .vote_granted = granted};
    workaround_send(&workaround, &m);
    UNIT_INT(m.request_vote_result.vote_granted, granted);
    return m.request_vote_result.term;
}

static void who_is_refused_hears_of_the_newer_term(void)
{
    begin(RAFT_CANDIDATE, 6);
    UNIT_UINT(term_said(5, true, false), 6);
    UNIT_UINT(term_said(5, false, false), 5); /* in a real vote, libraft's own answer is right */
    /* The candidate's term is newer, so it was refused because of its log. The answer must not
     * change its term. */
    UNIT_UINT(term_said(7, true, false), 7);
    UNIT_UINT(term_said(7, true, true), 7);
    UNIT_UINT(term_said(6, true, false), 6);
}

/* ---- changes of members: what this node sends as a leader ---- */

/* This node has stored its log up to entry `stored`. Returns how many of the entries after entry 10
 * are sent. */
static unsigned entries_sent(struct raft_entry *entries, unsigned n, uint64_t stored)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = 2, .server_address = "b:1"};
    m.append_entries = (struct raft_append_entries){
        .term = 5, .prev_log_index = 10, .entries = entries, .n_entries = n};
    core.raft.last_stored = stored;
    workaround_send(&workaround, &m);
    UNIT_UINT(m.append_entries.prev_log_index, 10);
    return m.append_entries.n_entries;
}

static void a_change_leaves_alone_and_when_it_is_on_disk_here(void)
{
    struct raft_entry entries[] = {{.type = RAFT_COMMAND},
                                   {.type = RAFT_CHANGE},
                                   {.type = RAFT_COMMAND},
                                   {.type = RAFT_CHANGE}};
    begin(RAFT_LEADER, 5);
    UNIT_UINT(entries_sent(entries, 4, 9), 1); /* other entries need not wait for the disk */
    UNIT_UINT(entries_sent(entries, 4, 11), 1);
    /* a change must be the first entry in its message */
    UNIT_UINT(entries_sent(entries, 4, 12), 1);
    UNIT_UINT(entries_sent(entries + 1, 3, 10), 0);
    UNIT_UINT(entries_sent(entries + 1, 3, 11), 2);
    UNIT_UINT(entries_sent(entries + 1, 3, 14), 2);
    UNIT_UINT(entries_sent(entries, 1, 0), 1);
    UNIT_UINT(entries_sent(nullptr, 0, 0), 0);
}

/* ---- what this node answers as a follower ---- */

static struct raft_message append_of(uint64_t term, uint64_t prev, unsigned n)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = 2, .server_address = "b:1"};
    m.append_entries =
        (struct raft_append_entries){.term = term, .prev_log_index = prev, .n_entries = n};
    return m;
}

/* libraft sends this answer to node 2. Returns the last_log_index that leaves the node. */
static uint64_t answer(uint64_t term, uint64_t last_log_index, uint64_t rejected)
{
    struct raft_message m = {
        .type = RAFT_APPEND_ENTRIES_RESULT, .server_id = 2, .server_address = "b:1"};
    m.append_entries_result = (struct raft_append_entries_result){
        .term = term, .last_log_index = last_log_index, .rejected = rejected};
    workaround_send(&workaround, &m);
    UNIT_UINT(m.append_entries_result.rejected, rejected);
    return m.append_entries_result.last_log_index;
}

/* This node is fetching the files of a snapshot from the leader of term 5. A refusal would make
 * this leader offer the same snapshot again, or another one. So it hears a refusal only every 500
 * ms. It has to hear some: if its offer has become useless, libraft makes a new one only after a
 * refusal. Other leaders hear every refusal. */
static void who_offers_a_snapshot_is_told_little(void)
{
    struct raft_message m = {
        .type = RAFT_APPEND_ENTRIES_RESULT, .server_id = 2, .server_address = "b:1"};
    begin(RAFT_FOLLOWER, 5);
    core.raft.now = 10000;
    workaround.refused_at = 9501;
    workaround.fetch_leader = 2;
    workaround.fetch_term = 5;
    m.append_entries_result =
        (struct raft_append_entries_result){.term = 5, .last_log_index = 20, .rejected = 17};
    workaround_send(&workaround, &m);
    UNIT_TRUE(m.append_entries_result.rejected == 0 && m.append_entries_result.last_log_index == 0);
    core.raft.now++;
    UNIT_UINT(answer(5, 20, 17), 20);
    UNIT_UINT(answer(6, 20, 17), 20);
    m.server_id = 3;
    m.append_entries_result =
        (struct raft_append_entries_result){.term = 5, .last_log_index = 20, .rejected = 17};
    workaround_send(&workaround, &m);
    UNIT_TRUE(m.append_entries_result.rejected == 17 &&
              m.append_entries_result.last_log_index == 20);
    workaround.fetch_leader = workaround.fetch_term = 0;
    UNIT_UINT(answer(5, 20, 17), 20);
}

/* ---- what this node hears as a leader ---- */

/* A member sends this answer. Returns what libraft gets of it. */
static struct raft_append_entries_result heard(uint64_t from, uint64_t term,
                                               uint64_t last_log_index, uint64_t rejected)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT,
                             .server_id = from,
                             .server_address = from == 2 ? "b:1" : "c:1"};
    m.append_entries_result = (struct raft_append_entries_result){
        .term = term, .last_log_index = last_log_index, .rejected = rejected};
    workaround_receive(&workaround, &m);
    return m.append_entries_result;
}

/* An entry that the other members have stored counts only when this node has stored it too.
 * Otherwise libraft would apply an entry here that a loss of power can still take from this node's
 * disk. */
static void results_wait_for_the_own_disk(void)
{
    struct raft_message m;
    begin(RAFT_LEADER, 5);
    core.raft.last_stored = 10;
    UNIT_UINT(heard(2, 5, 9, 0).last_log_index, 9);
    UNIT_UINT(heard(2, 5, 11, 0).last_log_index, 10);
    UNIT_UINT(heard(2, 5, 12, 0).last_log_index, 10);
    UNIT_UINT(heard(3, 5, 11, 0).last_log_index, 10);
    UNIT_TRUE(!workaround_release(&workaround, &m));
    core.raft.last_stored = 11;
    UNIT_TRUE(workaround_release(&workaround, &m));
    UNIT_INT(m.type, RAFT_APPEND_ENTRIES_RESULT);
    UNIT_UINT(m.server_id, 3);
    UNIT_STR(m.server_address, "c:1");
    UNIT_UINT(m.append_entries_result.last_log_index, 11);
    UNIT_UINT(m.append_entries_result.term, 5);
    UNIT_TRUE(!workaround_release(&workaround, &m));
    core.raft.last_stored = 12;
    /* the member's latest answer */
    UNIT_TRUE(workaround_release(&workaround, &m) && m.server_id == 2 &&
              m.append_entries_result.last_log_index == 12);
    UNIT_TRUE(!workaround_release(&workaround, &m));
}

static void refusals_do_not_wait(void)
{
    struct raft_message m;
    begin(RAFT_LEADER, 5);
    struct raft_append_entries_result r = heard(2, 5, 6, 10);
    UNIT_UINT(r.last_log_index, 6);
    UNIT_UINT(r.rejected, 10);
    core.raft.last_stored = 11;
    UNIT_TRUE(!workaround_release(&workaround, &m));
}

static void results_of_another_term_are_not_kept(void)
{
    struct raft_message m;
    begin(RAFT_LEADER, 5);
    UNIT_UINT(heard(2, 4, 9, 0).last_log_index, 9); /* an older term: libraft ignores it */
    UNIT_UINT(heard(3, 5, 9, 0).last_log_index, 0);
    core.raft.current_term = 6; /* this node has lost the lead, and has won it again */
    core.raft.last_stored = 12;
    UNIT_TRUE(!workaround_release(&workaround, &m));
}

static void only_a_leader_holds(void)
{
    struct raft_message m;
    begin(RAFT_LEADER, 5);
    UNIT_UINT(heard(2, 5, 9, 0).last_log_index, 0);
    core.raft.state = RAFT_FOLLOWER;
    core.raft.last_stored = 11;
    UNIT_TRUE(!workaround_release(&workaround, &m));
    UNIT_UINT(heard(2, 5, 12, 0).last_log_index, 12);
}

/* ---- entries that are committed here ---- */

static struct raft_message append_with(uint64_t term, uint64_t prev, unsigned n)
{
    struct raft_message m = append_of(term, prev, n);
    m.append_entries.entries = n ? raft_calloc(n, sizeof *m.append_entries.entries) : nullptr;
    for (unsigned i = 0; i < n; i++) {
        m.append_entries.entries[i] =
            (struct raft_entry){.term = prev + 1 + i, .type = RAFT_COMMAND, .buf = {nullptr, 0}};
    }
    return m;
}

static void committed_entries_are_left_out(void)
{
    begin(RAFT_FOLLOWER, 50);
    core.raft.commit_index = 12;
    struct raft_message m = append_with(50, 10, 5); /* entries 11 to 15 */
    workaround_receive(&workaround, &m);
    UNIT_UINT(m.append_entries.prev_log_index, 12);
    UNIT_UINT(m.append_entries.prev_log_term, 12);
    UNIT_UINT(m.append_entries.n_entries, 3);
    UNIT_UINT(m.append_entries.entries[0].term, 13);
    raft_free(m.append_entries.entries);

    /* All entries are committed here already. An empty append is left as a sign of life, and the
     * answer to it says what this node has. */
    begin(RAFT_FOLLOWER, 50);
    core.raft.commit_index = 12;
    m = append_with(50, 3, 5);
    workaround_receive(&workaround, &m);
    UNIT_UINT(m.append_entries.prev_log_index, 12);
    UNIT_UINT(m.append_entries.prev_log_term, 12);
    UNIT_UINT(m.append_entries.n_entries, 0);
    UNIT_TRUE(m.append_entries.entries == nullptr);
}

static uint64_t commit_heard(uint64_t prev, unsigned n, uint64_t leader_commit)
{
    struct raft_message m = append_with(50, prev, n);
    m.append_entries.leader_commit = leader_commit;
    workaround_receive(&workaround, &m);
    raft_free(m.append_entries.entries);
    return m.append_entries.leader_commit;
}

static void what_is_committed_is_stored_and_stays_so(void)
{
    begin(RAFT_FOLLOWER, 50);
    core.raft.commit_index = 12;
    core.raft.last_stored = 15;
    UNIT_UINT(commit_heard(15, 2, 14), 14);
    UNIT_UINT(commit_heard(15, 2, 17), 15); /* entries 16 and 17 are not written yet */
    core.raft.commit_index = 15;
    core.raft.last_stored = 20;
    /* An append of an older term ends before this node's commit index. It must not take the commit
     * index back. */
    struct raft_message m = append_with(49, 13, 1);
    m.append_entries.leader_commit = 14;
    workaround_receive(&workaround, &m);
    UNIT_UINT(m.append_entries.leader_commit, 0);
    raft_free(m.append_entries.entries);
}

static void what_is_new_is_left_alone(void)
{
    begin(RAFT_FOLLOWER, 50);
    core.raft.commit_index = 12;
    struct raft_message m = append_with(50, 12, 2);
    workaround_receive(&workaround, &m);
    UNIT_UINT(m.append_entries.prev_log_index, 12);
    UNIT_UINT(m.append_entries.n_entries, 2);
    raft_free(m.append_entries.entries);
    m = append_with(49, 3, 2); /* from a former leader: libraft refuses it */
    workaround_receive(&workaround, &m);
    UNIT_UINT(m.append_entries.prev_log_index, 3);
    UNIT_UINT(m.append_entries.n_entries, 2);
    raft_free(m.append_entries.entries);
}

/* The entries 40 and 44 are those of the example at workaround_settle_change in workaround.c. */
static void a_change_proves_that_the_one_before_it_is_committed(void)
{
    static const struct {
        uint64_t open, prev, prev_term;
        unsigned short type;
        bool settled;
    } rows[] = {
        {40, 43, 43, RAFT_CHANGE, true},
        {40, 43, 43, RAFT_COMMAND, false},
        {0, 43, 43, RAFT_CHANGE, false},
        /* this log differs from the leader's before the change, so entry 40 may differ too */
        {40, 43, 42, RAFT_CHANGE, false},
        /* entry 44 comes again, or another leader's entry 44 */
        {44, 43, 43, RAFT_CHANGE, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin(RAFT_FOLLOWER, 50);
        core.raft.configuration_uncommitted_index = rows[i].open;
        UNIT_INT(raft_configuration_add(&core.raft.configuration, 4, "d:1", RAFT_STANDBY), 0);
        struct raft_message m = append_with(50, rows[i].prev, 2);
        m.append_entries.prev_log_term = rows[i].prev_term;
        m.append_entries.entries[0].type = rows[i].type;
        workaround_receive(&workaround, &m);
        UNIT_UINT(m.append_entries.n_entries, 2);
        UNIT_UINT(core.raft.configuration_committed_index, rows[i].settled ? 40 : 0);
        UNIT_UINT(core.raft.configuration_uncommitted_index, rows[i].settled ? 0 : rows[i].open);
        UNIT_UINT(core.raft.configuration_committed.n, rows[i].settled ? 1 : 0);
        raft_configuration_close(&core.raft.configuration);
        raft_configuration_close(&core.raft.configuration_committed);
        raft_free(m.append_entries.entries);
    }
}

/* ---- preconditions ---- */

static void send_a_refusal(void *arg)
{
    workaround_send(arg, &(struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT});
}

static void remove_itself(void *arg)
{
    (void)core_remove(arg, core_id(arg));
}

static void demote_itself(void *arg)
{
    (void)core_assign(arg, core_id(arg), RAFT_STANDBY);
}

static void add_a_member(void *arg)
{
    (void)core_add(arg, 4, "d:1");
}

static void commit_a_change(void *arg)
{
    core_commit_change(arg);
}

static void a_broken_precondition_ends_the_process(void)
{
    begin(RAFT_LEADER, 5);
    core.raft.id = 1;
    UNIT_CHECK_FAILS(remove_itself, &core, "id != core_id(core)");
    UNIT_CHECK_FAILS(demote_itself, &core, "id != core_id(core)");
    UNIT_CHECK_FAILS(commit_a_change, &core, "core_uncommitted_change(core)");
    core.raft.configuration_uncommitted_index = 40;
    UNIT_CHECK_FAILS(add_a_member, &core, "!core_uncommitted_change(core)");
    workaround.refused_at = core.raft.now + 1;
    UNIT_CHECK_FAILS(send_a_refusal, &workaround, "now >= g->refused_at");
}

UNIT_MAIN("workaround", UNIT_TEST(who_is_refused_hears_of_the_newer_term),
          UNIT_TEST(a_change_leaves_alone_and_when_it_is_on_disk_here),
          UNIT_TEST(a_change_proves_that_the_one_before_it_is_committed),
          UNIT_TEST(who_offers_a_snapshot_is_told_little), UNIT_TEST(refusals_do_not_wait),
          UNIT_TEST(results_of_another_term_are_not_kept), UNIT_TEST(only_a_leader_holds),
          UNIT_TEST(results_wait_for_the_own_disk),
          UNIT_TEST(what_is_committed_is_stored_and_stays_so),
          UNIT_TEST(committed_entries_are_left_out), UNIT_TEST(what_is_new_is_left_alone),
          UNIT_TEST(a_broken_precondition_ends_the_process))
