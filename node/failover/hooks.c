/* hooks.c: the leader runs the failover hook and the switchover hook.
 *
 * Happy path: when a switchover begins, `switchover_command hold` runs, and the switchover waits
 * for it. When a new source takes writes, `command` runs. If the switchover was undone instead,
 * `switchover_command release` runs. The cluster records the success of the last two.
 *
 * Failure modes: a hook is killed at its deadline. `hold` runs once for each leader, and the others
 * are repeated until they succeed. If the leader dies before a success is recorded, the next leader
 * makes the same call again. */
#include "node/failover/hooks.h"

#include "node/failover/failover.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

/* for the cluster to record a success, before the call is repeated */
constexpr struct duration RECORD_TIME = SECONDS(10);

extern char **environ;

static const struct {
    const char *word; /* the first argument; NULL: there is none */
    struct duration timeout;
    const char *success;
} CALLS[] = {[HOOK_ANNOUNCE] = {nullptr, SECONDS(30), "announced the new source"},
             [HOOK_HOLD] = {"hold", SECONDS(5), "held the clients"},
             [HOOK_RELEASE] = {"release", SECONDS(5), "released the clients"}};

static const char *hook_program(const struct hooks *h, const struct hook *hook)
{
    return hook == &h->failover ? h->config->failover_command : h->config->switchover_command;
}

static enum job_kind hook_kind(const struct hooks *h, const struct hook *hook)
{
    return hook == &h->failover ? JOB_KIND_FAILOVER_HOOK : JOB_KIND_SWITCHOVER_HOOK;
}

static void hook_ended(struct hooks *h, struct hook *hook, bool ok)
{
    struct control *control = h->control;
    LOCAL_BUF(entry, ENTRY_MAX);
    env_log(control->loop, ok ? ENV_INFO : ENV_ERROR, "failover: %s has %s change=%" PRIu64,
            hook_program(h, hook), ok ? CALLS[hook->call].success : "failed", hook->change);
    hook->again_at = ok ? env_after(control->loop, RECORD_TIME) : INSTANT_NONE;
    if (ok) {
        job_forget(control->job_health, hook_kind(h, hook), 0);
    } else {
        job_failed(control->job_health, hook_kind(h, hook), 0, hook->child.result);
    }
    if (hook->call == HOOK_HOLD) {
        failover_note_hold(control->failover, hook->change, ok);
        hook->again_at = INSTANT_MAX;
    } else if (ok) {
        entry_put_source_change(&entry, &(struct entry_source_change){.verb = SOURCE_CHANGE_TOLD,
                                                                      .with.number = hook->change});
        cluster_propose(control->cluster, &entry, nullptr, nullptr);
    }
}

static void hook_start(struct hooks *h, struct hook *hook, enum hook_call call,
                       const struct source_change *change)
{
    char number[24], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
    const char *program = hook_program(h, hook);
    const char *const plain[] = {program, number, from, to, nullptr};
    const char *const with_word[] = {program, CALLS[call].word, number, from, to, nullptr};
    snprintf(number, sizeof number, "%" PRIu64, change->number);
    source_change_address(change->from_host, change->from_port, from);
    source_change_address(change->to_host, change->to_port, to);
    hook->call = call;
    hook->change = change->number;
    if (!child_start(&hook->child, CALLS[call].word ? with_word : plain, environ)) {
        hook_ended(h, hook, false);
    }
}

/* `change` is the source change for which `call` is due, or NULL. */
static void hook_tend(struct hooks *h, struct hook *hook, enum hook_call call,
                      const struct source_change *change)
{
    struct instant now = env_now(h->control->loop);
    bool ok, is_new = change && (change->number != hook->change || call != hook->call);
    /* A late `hold` could take effect after the failover hook has released the clients. */
    bool is_obsolete = hook->call == HOOK_HOLD && (!change || is_new);
    if (!hook->child.pid) {
        struct job_health *health = h->control->job_health;
        bool is_wanted = change && hook_program(h, hook)[0] && cluster_leading(h->control->cluster);
        if (is_new) {
            job_forget(health, hook_kind(h, hook), 0);
        }
        if (job_is_due(health, hook_kind(h, hook), 0, is_wanted) &&
            (is_new || time_ge(now, hook->again_at))) {
            hook_start(h, hook, call, change);
        }
    } else if (child_has_ended(&hook->child, &ok)) {
        hook_ended(h, hook, ok);
    } else if (is_obsolete ||
               time_gt(time_diff(now, hook->child.since), CALLS[hook->call].timeout)) {
        child_signal(&hook->child, SIGKILL);
    }
}

void hooks_tend(struct hooks *h)
{
    const struct state *state = cluster_state(h->control->cluster);
    const struct source_change *begun = source_change_switchover(state);
    hook_tend(h, &h->failover, HOOK_ANNOUNCE, source_change_untold(state));
    hook_tend(h, &h->switchover, begun ? HOOK_HOLD : HOOK_RELEASE,
              begun ? begun : source_change_unreleased(state));
}

void hooks_begin(struct hooks *h, const struct config *config, struct control *control)
{
    struct hook idle = {.child = {.loop = control->loop, .topic = "failover", .repeats = true}};
    *h = (struct hooks){config, control, idle, idle};
}

void hooks_stop(struct hooks *h)
{
    child_signal(&h->failover.child, SIGKILL);
    child_signal(&h->switchover.child, SIGKILL);
}
