/* guard.c: `holdfast gate guard` stays beside a running server, and kills it if a majority says
 * that it was replaced as the source.
 *
 * Such a server never reaches the gate by itself. It is writable, its commits wait for an ACK that
 * never comes, and so it cannot be made read-only. SIGTERM would answer these commits with OK.
 *
 * Happy path: take the server's process, and then ask twice a second. The order matters: an answer
 * from before the process started could be about its predecessor.
 *
 * The guard also keeps the gate's list of nodes current (node_list.h).
 *
 * Failure mode: no majority answers. Nothing happens then. */
#include "tools/gate/gate.h"

#include "tools/gate/ask.h"

#include <poll.h>

enum {
    ASK_MS = 500,     /* between two questions */
    DENIED_MS = 5000, /* the same after a refused login, which the node logs */
    NODES_S = 10,     /* between two renewals of the list of nodes */
    LOOK_MS = 100     /* between two looks for a server */
};

static bool guard_sleep(int until, int ms)
{
    return poll(&(struct pollfd){.fd = until, .events = POLLIN}, 1, ms) <= 0;
}

static void guard_obey(struct asker *a, const struct local_server *s, const struct local_process *p,
                       const struct standing *state)
{
    if (state->must_end) {
        run_say(a->r, "The cluster has replaced this source. Sending SIGKILL to process %d.",
                (int)p->pid);
        local_process_kill(a->r, p);
        return;
    }
    struct start_news news = local_news_read(s);
    if (news.untold && ask_tell_start(a, "STARTED", s, news)) {
        local_news_keep(a->r, s, NULL);
    }
    local_strict_set(a->r, s, state->strict_gtids);
    if (!state->gate) {
        ask_alter(a, "GATE ON");
    }
    if ((state->role == SERVER_SOURCE || state->role == SERVER_REPLICA) &&
        local_marker_read(s) != MARKER_NONE) {
        run_say(a->r, "A majority answers again, so holdfast gate override no longer applies.");
        local_marker_set(a->r, s, MARKER_NONE);
    }
}

/* Returns when the process has ended. */
static void guard_watch(struct asker *a, const struct local_server *s,
                        const struct local_process *p)
{
    size_t failures = 0; /* in a row */
    double renew_at = 0;
    do {
        struct standing state;
        struct attempt attempt = run_attempt(a->r);
        if (ask_state(a, &state)) {
            if (failures > a->n) {
                run_say(a->r, "The guard reaches a majority of the nodes again.");
            }
            guard_obey(a, s, p, &state);
            if (failures || clock_seconds() >= renew_at) {
                ask_renew_nodes(a, s);
                renew_at = clock_seconds() + NODES_S;
            }
            failures = 0;
        } else if (failures++ == a->n) {
            report_warn("the guard reaches no majority of the nodes: %s", a->error);
        }
        run_recover(a->r, attempt, "the guard continues");
    } while (!local_process_has_ended(p, a->denied ? DENIED_MS : ASK_MS));
}

void gate_guard(struct run *r, const struct local_server *s, int until)
{
    LOCAL_ASKER(asker, r, s->server_id);
    do {
        LOCAL_PROCESS(p) = local_server_process(r, s);
        if (p.fd >= 0) {
            guard_watch(&asker, s, &p);
        }
    } while (run_ok(r) && guard_sleep(until, LOOK_MS));
}
