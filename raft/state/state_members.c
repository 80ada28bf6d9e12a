/* state_members.c: the part of the replicated state that says who has to be a member.
 *
 * Pure functions, with the same result on every node. */
#include "raft/state/state_members.h"

#include "protocol/base/err.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "raft/core/message.h"

#include <string.h>

constexpr int RETIRED_MAX = 1 << 20;

void state_members_free(struct state_members *m)
{
    mem_free(m->retired);
    m->retired = nullptr;
}

static size_t state_members_plan_at(const struct state_members *m, uint64_t id)
{
    size_t i = 0;
    while (i < m->n_plans && m->plans[i].id != id) {
        i++;
    }
    return i;
}

const struct member_plan *state_members_plan(const struct state_members *m, uint64_t id)
{
    size_t i = state_members_plan_at(m, id);
    return i < m->n_plans ? &m->plans[i] : nullptr;
}

const struct member_plan *state_members_expected_at(const struct state_members *m,
                                                    const char *address)
{
    for (size_t i = 0; i < m->n_plans; i++) {
        if (m->plans[i].counter && !strcmp(m->plans[i].address, address)) {
            return &m->plans[i];
        }
    }
    return nullptr;
}

bool state_members_retired(const struct state_members *m, uint64_t id)
{
    for (size_t i = 0; i < m->n_retired; i++) {
        if (m->retired[i] == id) {
            return true;
        }
    }
    return false;
}

int state_members_check_counter(const struct state_members *m, struct errmsg *em)
{
    if (m->counter < INCARNATION_COUNTER_MAX) {
        return 0;
    }
    return err_set(
        em, E_TOOBIG,
        "this cluster has used all its %d incarnations: no member can be added or replaced any more",
        INCARNATION_COUNTER_MAX);
}

[[nodiscard]] static int state_members_apply_plan(struct state_members *m,
                                                  const struct entry_member *e)
{
    size_t at = state_members_plan_at(m, e->id);
    bool gone = e->goal == MEMBER_GONE, retired = state_members_retired(m, e->id);
    if (at == MEMBER_PLANS_MAX || !e->id || (retired && !gone) || (gone && e->fresh) ||
        m->n_retired == RETIRED_MAX || (e->fresh && state_members_check_counter(m, nullptr))) {
        return E_CONTRADICTION;
    }
    if (gone && !retired) {
        m->retired = mem_grow(m->retired, m->n_retired + 1, sizeof *m->retired);
        m->retired[m->n_retired++] = e->id;
    }
    bool again = e->again || (at < m->n_plans && m->plans[at].again);
    m->n_plans += at == m->n_plans;
    m->plans[at] = (struct member_plan){
        .id = e->id, .goal = e->goal, .counter = e->fresh ? ++m->counter : 0, .again = again};
    memcpy(m->plans[at].address, e->address, sizeof e->address);
    return 0;
}

[[nodiscard]] static int state_members_apply_done(struct state_members *m,
                                                  const struct entry_member *e)
{
    size_t at = state_members_plan_at(m, e->id);
    if (at == m->n_plans || m->plans[at].goal != e->goal || m->plans[at].counter != e->counter) {
        return E_CONTRADICTION;
    }
    memmove(&m->plans[at], &m->plans[at + 1], (--m->n_plans - at) * sizeof *m->plans);
    return 0;
}

int state_members_apply(struct state_members *m, struct cur *body, int *status)
{
    struct entry_member e = {};
    int rv = entry_read_member(body, &e);
    if (rv) {
        return rv;
    }
    if (e.verb == MEMBER_LEVEL) {
        m->level = e.level > m->level ? e.level : m->level;
    } else {
        *status = e.verb == MEMBER_PLAN ? state_members_apply_plan(m, &e)
                                        : state_members_apply_done(m, &e);
    }
    return 0;
}

#define F(type, name) FIELD(type, struct member_plan, name)
static const struct field plan_fields[] = {F(u64, id), F(u8, goal), F(u64, counter), F(flag, again),
                                           F(text, address)};
#undef F

void state_members_encode(const struct state_members *m, struct buf *b)
{
    buf_u32(b, m->level);
    buf_u64(b, m->counter);
    buf_lenenc(b, m->n_retired);
    for (size_t i = 0; i < m->n_retired; i++) {
        buf_u64(b, m->retired[i]);
    }
    buf_u8(b, (uint8_t)m->n_plans);
    for (size_t i = 0; i < m->n_plans; i++) {
        fields_put(b, &m->plans[i], FIELDS(plan_fields));
    }
}

void state_members_decode(struct cur *c, struct state_members *m)
{
    m->level = cur_u32(c);
    m->counter = cur_u64(c);
    uint64_t n = cur_lenenc(c);
    if (n > RETIRED_MAX || n > cur_left(c) / sizeof *m->retired) {
        cur_fail(c);
        return;
    }
    m->retired = mem_array((size_t)n, sizeof *m->retired);
    for (m->n_retired = 0; m->n_retired < n; m->n_retired++) {
        m->retired[m->n_retired] = cur_u64(c);
    }
    uint8_t plans = cur_u8(c);
    if (plans > MEMBER_PLANS_MAX) {
        cur_fail(c);
    }
    for (; plans && cur_ok(c); plans--) {
        struct member_plan *p = &m->plans[m->n_plans++];
        fields_get(c, p, FIELDS(plan_fields));
        if (p->goal < MEMBER_VOTER || p->goal > MEMBER_GONE) {
            cur_fail(c);
        }
    }
}
