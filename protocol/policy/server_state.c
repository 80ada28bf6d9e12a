/* server_state.c: the transition table of a database server.
 *
 *     switchover   source -> demoting -> demoted -> replica
 *     failover     source -> demoting -> deposed -> rejoining -> replica
 *     new source   replica -> promoting -> source */
#include "protocol/policy/server_state.h"

#include "protocol/base/check.h"

#include <stddef.h>

#define NAME(constant, name, meaning) name,
#define MEANING(constant, name, meaning) meaning,
const char *const SERVER_STATE_NAMES[SERVER_STATES] = {SERVER_STATE_ROWS(NAME)};
const char *const SERVER_STATE_MEANINGS[SERVER_STATES] = {SERVER_STATE_ROWS(MEANING)};
const char *const SERVER_DATA_NAMES[SERVER_DATA_STATES] = {"trusted", "crashed", "suspect"};
const char *const SERVER_MATCH_NAMES[SERVER_MATCHES] = {"unverified", "verified", "waived",
                                                        "differs"};

#define IN(state) (1u << STATE_##state)
#define ANY (~0u)
#define CHANGING (IN(PROMOTING) | IN(DEMOTING))
#define NOT_SOURCE (~(IN(SOURCE) | CHANGING))
#define SAME SERVER_STATES

/* The first matching row applies. An event without a matching row is illegal. */
/* clang-format off */
static const struct transition {
    enum server_event event;
    unsigned from;
    enum server_state to;
} TRANSITIONS[] = {
    {ON_CHOSEN,         NOT_SOURCE & ~(IN(DEPOSED) | IN(BLOCKED)), STATE_PROMOTING},
    {ON_REPLACING,      IN(SOURCE),                                STATE_DEMOTING},
    {ON_UNDONE,         IN(PROMOTING),                             STATE_INTERRUPTED},
    {ON_UNDONE,         IN(DEMOTING),                              STATE_SOURCE},
    {ON_SWITCHOVER,     IN(PROMOTING),                             STATE_SOURCE},
    {ON_SWITCHOVER,     IN(DEMOTING),                              STATE_DEMOTED},
    {ON_FAILOVER,       IN(PROMOTING),                             STATE_SOURCE},
    {ON_FAILOVER,       IN(DEMOTING),                              STATE_DEPOSED},

    {ON_START,          IN(DEPOSED) | IN(BLOCKED),                 STATE_REJOINING},
    {ON_START,          ~(CHANGING | IN(DETACHED)),                SAME},
    {ON_START_BLOCKED,  NOT_SOURCE & ~(IN(REPLICA) | IN(DEPOSED)), STATE_BLOCKED},
    {ON_GATE_INSTALLED, IN(DETACHED),                              STATE_DEPOSED},
    {ON_GATE_INSTALLED, ANY,                                       SAME},
    {ON_GATE_REMOVED,   IN(DEPOSED),                               STATE_DETACHED},
    {ON_GATE_REMOVED,   ANY,                                       SAME},

    {ON_REFUSED,        IN(DEPOSED),                               SAME}, /* it still has to be killed */
    {ON_REFUSED,        NOT_SOURCE,                                STATE_REFUSED},
    {ON_REJOINED,       NOT_SOURCE,                                STATE_REPLICA},
    {ON_CLEARED,        IN(INTERRUPTED) | IN(BLOCKED) | IN(REFUSED), STATE_REPLICA},
    {ON_CLEARED,        ~CHANGING,                                 SAME},

    {ON_CRASH,          ANY,                                       SAME},
    {ON_CHECKED,        ANY,                                       SAME},
    {ON_SUSPECTED,      ANY,                                       SAME},
    {ON_COMPARED,       ANY,                                       SAME},
};
/* clang-format on */

static const struct transition *transition_find(enum server_state state, enum server_event event)
{
    CHECK(state < SERVER_STATES && event < SERVER_EVENTS);
    for (size_t i = 0; i < sizeof TRANSITIONS / sizeof *TRANSITIONS; i++) {
        if (TRANSITIONS[i].event == event && TRANSITIONS[i].from >> state & 1) {
            return &TRANSITIONS[i];
        }
    }
    return nullptr;
}

bool server_event_is_legal(enum server_state state, enum server_event event)
{
    return transition_find(state, event) != nullptr;
}

static enum server_data data_after(const struct server_status *s, enum server_event event)
{
    bool is_unproven = 1u << s->state & (IN(DETACHED) | IN(REJOINING) | IN(REFUSED));
    switch (event) {
    case ON_CRASH:
        return s->data == DATA_SUSPECT && s->state != STATE_SOURCE ? DATA_SUSPECT : DATA_CRASHED;
    case ON_CHECKED: return s->data == DATA_CRASHED ? DATA_TRUSTED : s->data;
    case ON_SUSPECTED: return s->state == STATE_SOURCE ? s->data : DATA_SUSPECT;
    case ON_COMPARED: return s->data == DATA_SUSPECT ? DATA_TRUSTED : s->data;
    case ON_CLEARED: return DATA_TRUSTED;
    /* If the promotion is undone, the doubt must outlive the state that expressed it. */
    case ON_CHOSEN: return is_unproven ? DATA_SUSPECT : s->data;
    default: return s->data;
    }
}

bool server_transition(struct server_status *s, enum server_event event, uint64_t change)
{
    const struct transition *t = transition_find(s->state, event);
    if (!t) {
        return false;
    }
    s->data = data_after(s, event);
    s->state = t->to == SAME ? s->state : t->to;
    if (event == ON_GATE_INSTALLED) {
        s->startup = STARTUP_GATE;
    } else if (event == ON_GATE_REMOVED && s->startup == STARTUP_GATE) {
        s->startup = STARTUP_PLAIN;
    }
    if (s->state == STATE_SOURCE) { /* its data is the reference for all others */
        s->data = data_after(s, ON_COMPARED);
        s->replaced_by = 0;
    } else if (event == ON_REJOINED) {
        s->replaced_by = 0;
    } else if (event == ON_SWITCHOVER || event == ON_FAILOVER) {
        CHECK(change);
        s->replaced_by = change;
    }
    /* Three targets of the table have a variant. */
    if (s->state == STATE_DEPOSED && s->startup != STARTUP_GATE) {
        s->state = STATE_DETACHED;
    } else if (s->state == STATE_REPLICA && s->replaced_by) {
        s->state = STATE_REJOINING;
    } else if (s->state == STATE_BLOCKED && !s->replaced_by) {
        s->state = STATE_REFUSED; /* the next start must not clear it */
    }
    return true;
}

struct stored_status server_status_to_store(struct server_status s)
{
    (void)server_transition(&s, ON_UNDONE, 0);
    if (s.state == STATE_SOURCE || s.state == STATE_DEMOTED) {
        s.state = s.replaced_by ? STATE_REJOINING : STATE_REPLICA;
    }
    return (struct stored_status){s.state, s.data, s.startup, s.replaced_by};
}
