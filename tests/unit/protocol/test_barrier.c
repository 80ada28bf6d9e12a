/* test_barrier.c: the rules for a server's barrier, against a guard whose messages come late. */
#include "protocol/policy/barrier.h"

#include "tests/unit/unit.h"

#include <stdlib.h>

struct world {
    struct barrier record;
    struct barrier_facts facts;  /* what the leader knows */
    struct guard_report page;    /* what is true */
    struct barrier late_order;   /* a record from which an order is still under way */
    uint64_t overridden_process; /* an operator has lifted the barrier of this one */
};

static struct world new_world(void)
{
    return (struct world){.facts = {.is_managed = true,
                                    .has_gate = true,
                                    .server = STATE_SOURCE,
                                    .is_followed = true},
                          .page = {.is_known = true, .process = 1}};
}

static void decide(struct world *w, enum barrier_wish wish)
{
    w->facts.wish = wish;
    struct barrier next = decide_barrier(w->record, &w->facts);
    w->facts.proof = next.order == w->record.order ? w->facts.proof : PROOF_NONE;
    w->record = next;
}

static void obey(struct world *w, struct barrier order)
{
    bool arms = barrier_may_be_armed(order);
    bool disarms = order.state == BARRIER_DISARMING || order.state == BARRIER_FAILED;
    if ((arms || disarms) && order.process == w->page.process && order.order > w->page.order) {
        w->page.order = order.order;
        w->page.is_armed = arms;
        w->page.is_lifted = false;
    }
}

static void probe(struct world *w)
{
    if (barrier_is_confirmed(w->record, &w->facts.guard) && w->record.process == w->page.process) {
        w->page.has_waited |= w->page.is_armed;
        w->facts.proof = w->page.is_armed ? PROOF_PASSED : PROOF_FAILED;
    }
}

static void restart(struct world *w)
{
    w->page = (struct guard_report){.is_known = true, .process = w->page.process + 1};
    w->facts.guard = (struct guard_report){.is_known = false};
    w->facts.is_writable = false;
}

static void lift(struct world *w)
{
    w->page.is_armed = false;
    w->page.is_lifted = true;
    w->overridden_process = w->page.process;
}

static void settle(struct world *w, enum barrier_wish wish)
{
    for (int i = 0; i < 8; i++) {
        w->facts.guard = w->page;
        decide(w, wish);
        wish = barrier_is_settled(w->record, &w->facts) ? WISH_NOTHING : wish;
        obey(w, w->record);
        probe(w);
    }
}

static void take_random_step(struct world *w, unsigned *seed)
{
    static const enum server_state states[] = {STATE_SOURCE, STATE_PROMOTING, STATE_DEPOSED,
                                               STATE_REPLICA};
    unsigned choice = (unsigned)rand_r(seed);
    switch (rand_r(seed) % 20) {
    case 0: restart(w); break;
    case 1: lift(w); break;
    case 2: w->facts.guard = (struct guard_report){.is_known = false}; break;
    case 3: w->facts.server = states[choice % 4]; break;
    case 4: w->facts.is_managed = choice % 4; break;
    case 5: w->facts.is_writable = choice % 2; break;
    case 6: decide(w, (enum barrier_wish)(choice % 4)); break;
    case 7: w->late_order = w->record; break;
    case 8: obey(w, w->late_order); break;
    case 9:
    case 10: obey(w, w->record); break;
    case 11:
    case 12: probe(w); break;
    case 13:
    case 14:
    case 15: w->facts.guard = w->page; break;
    default: decide(w, WISH_NOTHING); break;
    }
}

static void a_proven_barrier_is_armed_and_every_wish_is_granted_in_the_end(void)
{
    size_t proven = 0;
    for (unsigned first_seed = 0; first_seed < 20000; first_seed++) {
        struct world w = new_world();
        unsigned seed = first_seed;
        for (unsigned step = 0; step < first_seed % 100; step++) {
            take_random_step(&w, &seed);
            if (w.record.state == BARRIER_PROVEN && w.record.process == w.page.process) {
                proven++;
                CU_ASSERT_FATAL(w.page.is_armed || w.overridden_process == w.page.process);
            }
        }
        struct world source = w, replica = w;
        source.facts.is_managed = true;
        source.facts.server = STATE_SOURCE;
        settle(&source, WISH_NOTHING);
        settle(&source, WISH_ARM);
        CU_ASSERT_FATAL(source.record.state == BARRIER_PROVEN && source.page.is_armed);
        replica.facts.server = STATE_REPLICA;
        settle(&replica, WISH_NOTHING);
        CU_ASSERT_FATAL(replica.record.state == BARRIER_OFF && !replica.page.is_armed &&
                        !replica.page.is_lifted);
    }
    CU_ASSERT(proven > 1000);
}

static struct world proven_world(void)
{
    struct world w = new_world();
    settle(&w, WISH_NOTHING);
    UNIT_INT(w.record.state, BARRIER_PROVEN);
    return w;
}

static void a_restart_keeps_the_verdict_until_the_server_is_writable(void)
{
    struct world w = proven_world();
    restart(&w);
    w.facts.guard = w.page;
    decide(&w, WISH_NOTHING);
    UNIT_INT(w.record.state, BARRIER_RESTARTED);
    w.facts.is_writable = true;
    decide(&w, WISH_NOTHING);
    UNIT_INT(w.record.state, BARRIER_ARMED);
}

static void a_start_without_the_library_ends_the_verdict_before_the_server_is_opened(void)
{
    struct world w = proven_world();
    w.page = (struct guard_report){.is_known = true};
    settle(&w, WISH_NOTHING);
    CU_ASSERT(barrier_is_proven(w.record));
    settle(&w, WISH_ARM);
    UNIT_INT(w.record.state, BARRIER_OFF);
}

static void only_a_procedure_undoes_an_override(void)
{
    struct world w = proven_world();
    lift(&w);
    settle(&w, WISH_NOTHING);
    CU_ASSERT(w.record.state == BARRIER_LIFTED && !w.page.is_armed);
}

static void a_deposed_source_keeps_its_barrier(void)
{
    struct world w = proven_world();
    w.facts.server = STATE_DEPOSED;
    w.facts.is_managed = w.facts.is_followed = false;
    settle(&w, WISH_DISARM);
    CU_ASSERT(w.page.is_armed);
}

static void a_slow_probe_proves_nothing_if_no_group_has_waited(void)
{
    struct world w = new_world();
    w.facts.guard = w.page;
    decide(&w, WISH_NOTHING);
    obey(&w, w.record);
    w.facts.guard = w.page;
    w.facts.proof = PROOF_PASSED;
    decide(&w, WISH_NOTHING);
    UNIT_INT(w.record.state, BARRIER_ARMED);
}

UNIT_MAIN("barrier", UNIT_TEST(a_proven_barrier_is_armed_and_every_wish_is_granted_in_the_end),
          UNIT_TEST(a_restart_keeps_the_verdict_until_the_server_is_writable),
          UNIT_TEST(a_start_without_the_library_ends_the_verdict_before_the_server_is_opened),
          UNIT_TEST(only_a_procedure_undoes_an_override),
          UNIT_TEST(a_deposed_source_keeps_its_barrier),
          UNIT_TEST(a_slow_probe_proves_nothing_if_no_group_has_waited))
