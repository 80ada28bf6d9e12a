/* test_members: the members of the cluster, and how they change.
 *
 * - Plans for members in the replicated state.
 * - Changes of members in the log: how they are read, and that a change that contradicts the
 *   leader's log does not count as committed.
 * - Which nodes are told that they are no longer members. That is final, so it may be said only
 *   when it is certain.
 * - A data directory that was replaced does not become a member again. */
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"
#include "raft/cluster_impl.h"
#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"
#include "raft/peers/formation.h"
#include "raft/core/io_impl.h"
#include "raft/state/state.h"

#include <stdio.h>
#include <string.h>

static int apply(struct state_members *m, const struct entry_member *e)
{
    struct entry_head head;
    struct cur body;
    struct buf b;
    int status = 0;
    buf_init(&b, ENTRY_MAX);
    entry_put_member(&b, e);
    UNIT_INT(entry_read(b.data, b.len, &head, &body), 0);
    UNIT_INT(head.kind, ENTRY_MEMBER);
    UNIT_INT(state_members_apply(m, &body, &status), 0);
    buf_free(&b);
    return status;
}

static struct entry_member plan_of(uint64_t id, enum member_goal goal, bool fresh)
{
    struct entry_member e = {.verb = MEMBER_PLAN, .id = id, .goal = goal, .fresh = fresh};
    snprintf(e.address, sizeof e.address, "%s", fresh ? "d:1" : "");
    return e;
}

static void a_plan_begins_and_ends(void)
{
    struct state_members m = {};
    struct entry_member add = plan_of(4, MEMBER_VOTER, true),
                        done = {.verb = MEMBER_DONE, .id = 4, .goal = MEMBER_VOTER, .counter = 1};
    UNIT_INT(apply(&m, &add), 0);
    UNIT_UINT(state_members_plan(&m, 4)->counter, 1);
    UNIT_STR(state_members_plan(&m, 4)->address, "d:1");
    UNIT_INT(apply(&m, &add), 0); /* planned again: this is for another data directory */
    UNIT_UINT(state_members_plan(&m, 4)->counter, 2);
    UNIT_INT(apply(&m, &done), E_CONTRADICTION); /* that was the plan before this one */
    done.counter = 2;
    UNIT_INT(apply(&m, &done), 0);
    UNIT_TRUE(!state_members_plan(&m, 4));
    UNIT_INT(apply(&m, &done), E_CONTRADICTION);
    state_members_free(&m);
}

/* Each data directory of a member gets the next number of a counter, which is a part of its
 * incarnation. The last possible number is given to one directory only. Otherwise two directories
 * would have the same incarnation. */
static void a_counter_is_given_once(void)
{
    struct state_members m = {.counter = INCARNATION_COUNTER_MAX - 1};
    struct entry_member add = plan_of(4, MEMBER_VOTER, true), gone = plan_of(4, MEMBER_GONE, false);
    struct errmsg em;
    UNIT_INT(state_members_check_counter(&m, &em), 0);
    UNIT_INT(apply(&m, &add), 0);
    UNIT_UINT(state_members_plan(&m, 4)->counter, INCARNATION_COUNTER_MAX);
    UNIT_INT(state_members_check_counter(&m, &em), E_TOOBIG);
    UNIT_INT(apply(&m, &add), E_CONTRADICTION);
    UNIT_UINT(m.counter, INCARNATION_COUNTER_MAX);
    UNIT_INT(apply(&m, &gone), 0);
    state_members_free(&m);
}

static void an_id_is_retired_for_good(void)
{
    struct state_members m = {};
    struct entry_member gone = plan_of(3, MEMBER_GONE, false), add = plan_of(3, MEMBER_VOTER, true);
    struct entry_member done = {.verb = MEMBER_DONE, .id = 3, .goal = MEMBER_GONE};
    UNIT_TRUE(!state_members_retired(&m, 3));
    UNIT_INT(apply(&m, &gone), 0);
    UNIT_TRUE(state_members_retired(&m, 3));
    UNIT_INT(apply(&m, &add), E_CONTRADICTION);
    UNIT_INT(apply(&m, &done), 0);
    UNIT_INT(apply(&m, &add), E_CONTRADICTION);
    UNIT_TRUE(!state_members_plan(&m, 3));
    state_members_free(&m);
}

static void it_comes_back_from_the_manifest(void)
{
    struct state *s = state_new(), *back;
    struct entry_member gone = plan_of(3, MEMBER_GONE, false),
                        add = plan_of(4, MEMBER_STANDBY, true);
    struct entry_member level = {.verb = MEMBER_LEVEL, .level = 7};
    struct buf b;
    buf_init(&b, 1 << 20);
    add.again = true;
    UNIT_INT(apply(&s->members, &gone), 0);
    UNIT_INT(apply(&s->members, &add), 0);
    UNIT_INT(apply(&s->members, &level), 0);
    level.level = 5;
    UNIT_INT(apply(&s->members, &level), 0); /* the feature level never goes down */
    state_encode(s, &b);
    struct cur c = cur_of(b.data, b.len);
    UNIT_INT(state_decode(&c, &back), 0);
    UNIT_UINT(back->members.level, 7);
    UNIT_UINT(back->members.counter, 1);
    UNIT_TRUE(state_members_retired(&back->members, 3));
    UNIT_INT(state_members_plan(&back->members, 4)->goal, MEMBER_STANDBY);
    UNIT_TRUE(state_members_plan(&back->members, 4)->again);
    UNIT_INT(state_members_plan(&back->members, 3)->goal, MEMBER_GONE);
    buf_free(&b);
    state_free(s);
    state_free(back);
}

/* ---- changes of members in the log ---- */

static struct raft_buffer members_of(unsigned n)
{
    struct raft_configuration c;
    struct raft_buffer b;
    raft_configuration_init(&c);
    for (unsigned i = 1; i <= n; i++) {
        char address[32];
        snprintf(address, sizeof address, "n%u:1/%016x", i, i);
        UNIT_INT(raft_configuration_add(&c, i, address, i == 3 ? RAFT_STANDBY : RAFT_VOTER), 0);
    }
    UNIT_INT(raft_configuration_encode(&c, &b), 0);
    raft_configuration_close(&c);
    return b;
}

static void a_change_is_read_and_nothing_else(void)
{
    struct raft_buffer b = members_of(3);
    struct raft_configuration c;
    uint8_t *bytes = b.base;
    UNIT_INT(configuration_decode(b.base, b.len, &c), 0);
    UNIT_UINT(c.n, 3);
    UNIT_UINT(configuration_voters(&c), 2);
    UNIT_STR(configuration_find(&c, 2)->address, "n2:1/0000000000000002");
    UNIT_TRUE(!configuration_find(&c, 4));
    raft_configuration_close(&c);
    for (size_t n = 0; n < b.len - 8; n++) {
        UNIT_TRUE(!configuration_valid(b.base, n));
    }
    for (size_t i = 0; i < 9; i++) { /* format and number of members */
        bytes[i] ^= 0x40;
        UNIT_TRUE(!configuration_valid(b.base, b.len));
        bytes[i] ^= 0x40;
    }
    bytes[9 + 8 + 22] = 9; /* the role of the first member */
    UNIT_TRUE(!configuration_valid(b.base, b.len));
    raft_free(b.base);
}

static struct rio rio;
static struct core core;

static void log_change(uint64_t index, uint64_t term, unsigned n)
{
    struct raft_buffer b = members_of(n);
    rio_log_append(&rio, index, term, RAFT_CHANGE, b.base, b.len);
    rio.next_index = index + 1;
    raft_free(b.base);
}

static void log_commands(uint64_t from, uint64_t to, uint64_t term)
{
    for (uint64_t i = from; i <= to; i++) {
        rio_log_append(&rio, i, term, RAFT_COMMAND, nullptr, 0);
    }
    rio.next_index = to + 1;
}

/* The log: entry 1 names three members. Entry 5, of term 2, names two. The last entry is 7, of term
 * 3. Entries up to 4 are committed. */
static void begin_log(void)
{
    memset(&rio, 0, sizeof rio);
    memset(&core, 0, sizeof core);
    rio.loop = test_env_new(1);
    rio.io.data = &core;
    log_change(1, 1, 3);
    log_commands(2, 4, 1);
    log_change(5, 2, 2);
    log_commands(6, 7, 3);
    core.raft.current_term = 3;
    core.raft.commit_index = 4;
}

static void end_log(void)
{
    rio_log_free(&rio);
    test_env_free(rio.loop);
}

/* The leader says that everything up to entry 100 is committed. Returns up to which entry libraft
 * will hear that. */
static uint64_t commit_of(uint64_t term, uint64_t prev, uint64_t prev_term, uint64_t entry_term,
                          unsigned n)
{
    struct raft_entry entries[4];
    struct raft_append_entries a = {.term = term,
                                    .prev_log_index = prev,
                                    .prev_log_term = prev_term,
                                    .entries = entries,
                                    .n_entries = n,
                                    .leader_commit = 100};
    for (unsigned i = 0; i < n; i++) {
        entries[i] = (struct raft_entry){.term = entry_term, .type = RAFT_COMMAND};
    }
    rio_check_contradiction(&rio, &a);
    return a.leader_commit;
}

/* Some entries in this node's log differ from those that the leader sends. They are not committed,
 * and will be replaced. If libraft heard of the leader's commit index, it could apply them
 * first. */
static void what_is_contradicted_is_not_committed(void)
{
    begin_log();
    UNIT_UINT(commit_of(2, 4, 1, 9, 1), 100); /* of an older term: libraft ignores it */
    UNIT_UINT(commit_of(4, 5, 9, 4, 1), 100); /* does not continue our log: libraft refuses it */
    UNIT_UINT(commit_of(4, 4, 1, 2, 1), 100); /* the entry that we have */
    UNIT_UINT(commit_of(4, 7, 3, 4, 1), 100); /* a new entry */
    UNIT_UINT(commit_of(4, 6, 3, 4, 1), 6);
    UNIT_UINT(commit_of(4, 4, 1, 4, 2), 4);
    rio_log_covered(&rio, 3);
    /* The log before the snapshot is dropped. The term of the last entry that it covers must still
     * be known, because the next append is compared with it. */
    UNIT_UINT(rio.terms[0].term, 1);
    UNIT_UINT(commit_of(4, 4, 1, 4, 2), 4);
    rio_log_truncate(&rio, 7);
    rio.next_index = 7;
    UNIT_UINT(commit_of(4, 6, 3, 4, 1), 100);
    end_log();
}

/* ---- nodes that are told that they are no longer members ---- */

static struct cluster *cluster_of_one(void)
{
    struct cluster *c = mem_new(sizeof *c);
    c->started = true;
    c->loop = test_env_new(1);
    cluster_report_open(c);
    c->state = state_new();
    c->core = core_new();
    c->rio = &rio;
    cluster_address_open(c, &(struct env_addr){.port = 0}, nullptr);
    snprintf(c->formation.cluster, sizeof c->formation.cluster, "c1");
    raft_configuration_init(&c->core->raft.configuration);
    UNIT_INT(
        raft_configuration_add(&c->core->raft.configuration, 1, "a:1/0000000000000009", RAFT_VOTER),
        0);
    return c;
}

static void cluster_end(struct cluster *c)
{
    raft_configuration_close(&c->core->raft.configuration);
    core_free(c->core);
    state_free(c->state);
    cluster_report_close(c);
    mem_free(c->reports);
    mem_free(c->addresses);
    test_env_free(c->loop);
    mem_free(c);
}

static enum refusal refusal_of(struct cluster *c, const char *cluster, uint64_t counter,
                               bool settled, const char *words)
{
    struct message_hello h = {.level = MESSAGE_LEVEL,
                              .from = 5,
                              .to = 1,
                              .incarnation = counter << INCARNATION_RANDOM_BITS | 77};
    struct message_refusal why = {.why = REFUSAL_OTHER};
    snprintf(h.cluster, sizeof h.cluster, "%s", cluster);
    c->core->raft.configuration_uncommitted_index = settled ? 0 : 7;
    UNIT_TRUE(!cluster_admit(c, &h, &why));
    if (!strstr(why.text, words)) {
        UNIT_STR(why.text, words);
    }
    return why.why;
}

/* A node without a log admits every member that it was told of, but not one of this version. */
static void a_member_of_version_0_4_is_refused(void)
{
    struct cluster *c = cluster_of_one();
    struct message_refusal why = {.why = REFUSAL_OTHER};
    c->started = false;
    UNIT_TRUE(!cluster_admit(c, &(struct message_hello){.level = 3, .from = 5, .to = 1}, &why));
    UNIT_INT(why.why, REFUSAL_LEVEL);
    cluster_end(c);
}

/* A node that is told REMOVED never starts again. So a change of members that may still be rolled
 * back must not cause this answer. */
static void only_what_is_committed_is_the_last_word(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member gone = plan_of(5, MEMBER_GONE, false),
                        again = plan_of(5, MEMBER_VOTER, true);
    again.again = true;
    UNIT_INT(refusal_of(c, "c1", 0, true, "does not know yet"), REFUSAL_UNHEARD);
    UNIT_INT(apply(&c->state->members, &again), 0);
    UNIT_INT(refusal_of(c, "c1", 0, false, "does not know yet"), REFUSAL_UNHEARD);
    UNIT_INT(refusal_of(c, "c1", 0, true, "was replaced: this data directory"), REFUSAL_REMOVED);
    UNIT_INT(refusal_of(c, "c1", 1, true, "does not know yet"), REFUSAL_UNHEARD);
    UNIT_INT(raft_configuration_add(&c->core->raft.configuration, 5, "b:1/000100000000000a",
                                    RAFT_STANDBY),
             0);
    /* The newer data directory of node 5 is in the configuration. It was added only after the
     * removal of the older one was committed. */
    UNIT_INT(refusal_of(c, "c1", 0, false, "was replaced: this data directory"), REFUSAL_REMOVED);
    UNIT_INT(refusal_of(c, "c1", 0, true, "was replaced: this data directory"), REFUSAL_REMOVED);
    /* no node should ever get this answer */
    UNIT_INT(refusal_of(c, "c1", 1, true, "is not the one that cluster c1 knows"),
             REFUSAL_INCARNATION);
    cluster_end(c);
    c = cluster_of_one();
    /* the same data directory, taken in again with a newer counter */
    UNIT_INT(raft_configuration_add(&c->core->raft.configuration, 5, "b:1/000200000000004d",
                                    RAFT_STANDBY),
             0);
    UNIT_INT(refusal_of(c, "c1", 1, true, "was readmitted"), REFUSAL_OTHER);
    UNIT_INT(refusal_of(c, "c1", 3, true, "does not know yet"), REFUSAL_UNHEARD);
    cluster_end(c);
    c = cluster_of_one();
    UNIT_INT(apply(&c->state->members, &gone), 0);
    /* net.c admits this node all the same: it may lead by now, and roll back its own removal */
    UNIT_INT(refusal_of(c, "c1", 0, false, "does not know yet"), REFUSAL_UNHEARD);
    UNIT_INT(refusal_of(c, "c1", 0, true, "was removed from cluster c1"), REFUSAL_REMOVED);
    UNIT_INT(refusal_of(c, "", 0, false, "is being removed"), REFUSAL_OTHER);
    UNIT_INT(refusal_of(c, "", 0, true, "was removed from cluster c1"), REFUSAL_REMOVED);
    cluster_end(c);
}

/* ---- nodes that ask to join ---- */

static enum join_verdict ask_as(struct cluster *c, uint64_t id, uint64_t incarnation,
                                const char *cluster, char *text, size_t size)
{
    struct message_join j = {.level = MESSAGE_LEVEL, .id = id, .incarnation = incarnation};
    struct message_join_answer a = {};
    enum message_kind kind;
    struct buf request, answer;
    struct cur body;
    struct errmsg em;
    size_t used;
    buf_init(&request, 1000);
    buf_init(&answer, 10000);
    snprintf(j.cluster, sizeof j.cluster, "%s", cluster);
    message_join_put(&request, &j);
    UNIT_INT(message_next(request.data, request.len, &kind, &body, &used, &em), 1);
    cluster_admit_join(c, &body, &answer);
    UNIT_INT(message_next(answer.data, answer.len, &kind, &body, &used, &em), 1);
    UNIT_INT(message_join_answer_get(&body, &a), 0);
    /* Members prove who they are with their incarnations. Only a node that was taken in may hear
     * them. */
    UNIT_TRUE(a.n > 0);
    for (size_t i = 0; i < a.n; i++) {
        UNIT_TRUE(!a.members[i].incarnation == (a.verdict != JOIN_YES));
    }
    snprintf(text, size, "%s", a.text);
    buf_free(&request);
    buf_free(&answer);
    return a.verdict;
}

static enum join_verdict ask(struct cluster *c, uint64_t counter, const char *cluster, char *text,
                             size_t size)
{
    return ask_as(c, 5, counter << INCARNATION_RANDOM_BITS | 77, cluster, text, size);
}

/* The only member asks, and is told who the members are. ask_as looks at the incarnations. */
static void a_member_is_taken_in(void)
{
    struct cluster *c = cluster_of_one();
    char text[512];
    UNIT_INT(ask_as(c, 1, 9, "", text, sizeof text), JOIN_YES);
    UNIT_INT(ask_as(c, 1, 8, "", text, sizeof text), JOIN_WAIT);
    cluster_end(c);
}

/* A data directory was told that it belongs to a member, and was replaced before it had a log. It
 * goes on asking. The leader must not take it for the new data directory that the plan waits
 * for. */
static void a_replaced_directory_is_not_taken_in_again(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member plan = plan_of(5, MEMBER_VOTER, true);
    char text[512];
    UNIT_INT(apply(&c->state->members, &plan), 0);
    UNIT_UINT(c->state->members.plans[0].counter, 1);
    UNIT_INT(ask(c, 0, "", text, sizeof text), JOIN_WAIT);
    UNIT_STR(text, "being added to the cluster");
    /* it was taken in, but this node may not know that yet */
    UNIT_INT(ask(c, 1, "c1", text, sizeof text), JOIN_WAIT);
    plan.again = true;
    UNIT_INT(apply(&c->state->members, &plan), 0);
    UNIT_UINT(c->state->members.plans[0].counter, 2);
    UNIT_INT(ask(c, 1, "c1", text, sizeof text), JOIN_NO);
    UNIT_TRUE(
        strstr(text, "node 5 was replaced: this data directory no longer belongs to cluster c1") !=
        nullptr);
    UNIT_INT(ask(c, 0, "", text, sizeof text), JOIN_WAIT); /* the new, empty data directory */
    UNIT_INT(ask(c, 2, "c1", text, sizeof text), JOIN_WAIT);
    cluster_end(c);
}

/* All numbers for data directories are used. The operator must be told so, instead of getting a
 * plan that can never be carried out. */
static void no_directory_is_planned_that_gets_no_counter(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member wish = plan_of(5, MEMBER_VOTER, true), plan;
    struct errmsg em;
    c->leading = true;
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), 0);
    c->state->members.counter = INCARNATION_COUNTER_MAX;
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), E_TOOBIG);
    UNIT_TRUE(strstr(em.text, "all its 65535 incarnations") != nullptr);
    c->leading = false;
    cluster_end(c);
}

/* 15 members and a newcomer are the most. A plan for a member makes no difference. */
static void a_member_with_a_plan_counts_once(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member wish = plan_of(40, MEMBER_VOTER, true), plan;
    struct errmsg em;
    c->leading = true;
    for (raft_id id = 11; id < 25; id++) {
        char address[40];
        snprintf(address, sizeof address, "m%u:1/0000000000000009", (unsigned)id);
        UNIT_INT(raft_configuration_add(&c->core->raft.configuration, id, address, RAFT_STANDBY),
                 0);
    }
    c->state->members.plans[0] = (struct member_plan){.id = 11, .goal = MEMBER_VOTER};
    c->state->members.n_plans = 1;
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), 0);
    c->state->members.plans[0].id = 41;
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), E_TOOBIG);
    UNIT_STR(em.text, "a cluster has at most 16 members");
    cluster_end(c);
}

static void the_last_voter_that_stays_cannot_leave(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member wish = plan_of(11, MEMBER_STANDBY, false), plan;
    struct errmsg em;
    c->leading = true;
    c->id = 1;
    UNIT_INT(raft_configuration_add(&c->core->raft.configuration, 11, "m:1/0000000000000009",
                                    RAFT_VOTER),
             0);
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), 0);
    c->state->members.plans[0] = (struct member_plan){.id = 1, .goal = MEMBER_GONE};
    c->state->members.n_plans = 1;
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), E_INVALID);
    UNIT_TRUE(strstr(em.text, "node 11 is the last voter") != nullptr);
    cluster_end(c);
}

/* Node 1 has moved from a:1 to b:1. Its old address is free, and its new one is taken. */
static void the_old_address_of_a_member_is_free(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member wish = plan_of(5, MEMBER_VOTER, true), plan;
    struct errmsg em;
    c->leading = true;
    snprintf(wish.address, sizeof wish.address, "a:1");
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), E_EXISTS);
    records_set(&c->state->records,
                &(struct record){.kind = RECORD_ADDRESS, .address = {1, 9, "b:1"}});
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), 0);
    snprintf(wish.address, sizeof wish.address, "b:1");
    UNIT_INT(cluster_plan_member(c, &wish, &plan, &em), E_EXISTS);
    cluster_end(c);
}

/* ---- preconditions ---- */

static void begin_a_change(void *arg)
{
    cluster_members_come_first(arg);
}

static void propose_the_noop(void *arg)
{
    cluster_propose_noop(arg);
}

static void refuse_node_5(void *arg)
{
    cluster_refuse_removed(arg, 5, &(struct message_refusal){.why = REFUSAL_OTHER});
}

static void name_too_many_members(void *arg)
{
    net_members(arg, nullptr, FORMATION_MEMBERS_MAX + 1);
}

static void a_broken_precondition_ends_the_process(void)
{
    struct cluster *c = cluster_of_one();
    struct entry_member gone = plan_of(5, MEMBER_GONE, false);
    cluster_propose_open(c);
    UNIT_CHECK_FAILS(name_too_many_members, c, "n <= FORMATION_MEMBERS_MAX");
    UNIT_CHECK_FAILS(refuse_node_5, c, "state_members_retired");
    UNIT_INT(apply(&c->state->members, &gone), 0);
    /* this node was elected again in term 6, but `leading` is still set from term 5 */
    c->core->raft.state = RAFT_LEADER;
    c->core->raft.current_term = 6;
    c->noop_term = 5;
    c->leading = true;
    UNIT_CHECK_FAILS(begin_a_change, c, "c->noop_term == core_term");
    UNIT_CHECK_FAILS(propose_the_noop, c, "!c->leading");
    c->core->raft.configuration_uncommitted_index = 7;
    UNIT_CHECK_FAILS(refuse_node_5, c, "!core_uncommitted_change");
    mem_free(c->proposals);
    cluster_end(c);
}

UNIT_MAIN("members", UNIT_TEST(a_member_with_a_plan_counts_once),
          UNIT_TEST(the_last_voter_that_stays_cannot_leave),
          UNIT_TEST(the_old_address_of_a_member_is_free), UNIT_TEST(a_plan_begins_and_ends),
          UNIT_TEST(a_counter_is_given_once), UNIT_TEST(an_id_is_retired_for_good),
          UNIT_TEST(it_comes_back_from_the_manifest), UNIT_TEST(a_change_is_read_and_nothing_else),
          UNIT_TEST(what_is_contradicted_is_not_committed),
          UNIT_TEST(a_member_of_version_0_4_is_refused),
          UNIT_TEST(only_what_is_committed_is_the_last_word), UNIT_TEST(a_member_is_taken_in),
          UNIT_TEST(a_replaced_directory_is_not_taken_in_again),
          UNIT_TEST(no_directory_is_planned_that_gets_no_counter),
          UNIT_TEST(a_broken_precondition_ends_the_process))
