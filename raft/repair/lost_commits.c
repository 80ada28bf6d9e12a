/* lost_commits.c: makes sure that a loss of commits is never silent, and that their last copy is
 * preserved.
 *
 * Happy path: the transactions saved at startup (storage/salvage.h) are applied again, and the
 * saved file is deleted.
 *
 * The leader raises the alarm commits_lost in three cases:
 * - A member has caught up, and the cluster is still missing its saved transactions. The file is
 *   kept.
 * - A member's checkpoint has commits that the cluster is missing. The member reports that, and
 *   stops.
 * - The leader was elected although its log may be missing commits: an operator accepted the loss,
 *   or a majority of the logs was damaged. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A source that is alive sends lost transactions again. The alarm waits this time. */
constexpr struct duration REFETCH_TIME = SECONDS(5);
constexpr int REPORT_S = 3; /* a node that has to stop first reports the reason for this long */

struct losses {
    struct salvaged *salvaged;
    unsigned lacking_s;
    char report[CLUSTER_LOSS_SIZE];   /* the text of the alarm that this node asks for; "": none */
    char election[CLUSTER_LOSS_SIZE]; /* the same, for an election that this node has won */
    char *last_words;                 /* not NULL: this node has diverged, and is about to stop */
    unsigned diverged_s;
    bool is_proposing;
};

static bool alarm_exists(const struct cluster *c, const char *text)
{
    for (size_t i = 0; i < c->state->n_alarms; i++) {
        if (c->state->alarms[i].kind == ALARM_COMMITS_LOST &&
            !strcmp(c->state->alarms[i].text, text)) {
            return true;
        }
    }
    return false;
}

/* ---- this node has commits that the cluster lacks ---- */

void cluster_losses_applied(struct cluster *c)
{
    for (struct salvaged **at = &c->losses->salvaged, *item; (item = *at);) {
        enum state_holds holds = MUTATED(SALVAGE) ? HOLDS_YES : state_holds(c->state, &item->end);
        if (holds == HOLDS_NO) {
            at = &item->next;
            continue;
        }
        if (holds == HOLDS_YES) {
            store_remove_salvaged(c->store, item->path);
        } else {
            env_log(
                c->loop, ENV_WARN,
                "keeping transactions of a history that the cluster no longer describes file=%s",
                item->path);
        }
        *at = item->next;
        salvaged_free(item);
    }
}

static void losses_judge_salvaged(struct cluster *c)
{
    struct losses *l = c->losses;
    struct salvaged *item = l->salvaged;
    l->report[0] = 0;
    l->lacking_s = item && cluster_has_caught_up(c) ? l->lacking_s + 1 : 0;
    if (l->lacking_s < duration_s(REFETCH_TIME)) {
        return;
    }
    snprintf(l->report, sizeof l->report,
             "node %" PRIu64 " has commits that the cluster lacks, and has saved them in %s", c->id,
             item->path);
    if (l->lacking_s == duration_s(REFETCH_TIME)) {
        env_log(c->loop, ENV_ERROR, "%s", l->report);
    }
    if (alarm_exists(c, l->report)) { /* the file is the operator's from now on */
        l->salvaged = item->next;
        l->lacking_s = 0;
        salvaged_free(item);
    }
}

void cluster_diverged(void *owner)
{
    struct cluster *c = owner;
    struct losses *l = c->losses;
    if (l->last_words) {
        return;
    }
    snprintf(l->report, sizeof l->report,
             "the binlog files of node %" PRIu64
             " differ from those of the leader: they have commits up to entry %" PRIu64
             " that the cluster may lack, so the node has stopped and keeps them",
             c->id, c->state->index);
    l->last_words = mem_printf(
        "%s. Keep a copy of its data directory. After that, on any member run: holdfast member replace %" PRIu64
        "; then empty the data directory and start this node",
        l->report, c->id);
    formation_bar(&c->formation, l->last_words);
    rio_leave(c->rio);
    net_report(c, 0);
}

bool cluster_has_diverged(const struct cluster *c)
{
    return c->losses->last_words != nullptr;
}

const char *cluster_losses_report(const struct cluster *c)
{
    return c->losses->report[0] ? c->losses->report : c->losses->election;
}

/* ---- on the leader ---- */

void cluster_losses_elected(struct cluster *c)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(c, infos, CLUSTER_MEMBERS_MAX), damaged = 0;
    bool is_accepted = false, is_overruled = false;
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->role == CLUSTER_VOTER && m->up) {
            damaged += m->log_health >= LOG_SHORT;
            is_overruled = is_overruled || m->log_health == LOG_BEST_WINS;
            is_accepted = is_accepted || m->log_health == LOG_LOSS_ACCEPTED;
        }
    }
    if (is_accepted || (is_overruled && damaged > cluster_voters(c) / 2)) {
        snprintf(c->losses->election, sizeof c->losses->election,
                 "the last commits before term %" PRIu64 " may be lost: %s", core_term(c->core),
                 is_accepted ? "an operator has accepted the loss of damaged Raft log entries"
                             : "the Raft logs of a majority of the voters were damaged");
        env_log(c->loop, ENV_ERROR, "%s", c->losses->election);
    }
}

static void losses_on_alarm_stored(void *arg, int status)
{
    (void)status; /* after a failure, the next tick retries */
    ((struct losses *)arg)->is_proposing = false;
}

void cluster_losses_raise(struct cluster *c, uint64_t id, const char *text)
{
    if (!text[0] || !c->leading || c->closing || c->losses->is_proposing || alarm_exists(c, text)) {
        return;
    }
    struct wall_time now = env_wall(c->loop);
    struct entry_alarm e = {.verb = ALARM_BEGIN,
                            .alarm = {.kind = ALARM_COMMITS_LOST, .since = now, .until = now}};
    LOCAL_BUF(entry, ENTRY_MAX);
    snprintf(e.alarm.source, sizeof e.alarm.source, "node %" PRIu64, id);
    snprintf(e.alarm.text, sizeof e.alarm.text, "%s", text);
    entry_put_alarm(&entry, &e);
    c->losses->is_proposing = true;
    cluster_propose(c, &entry, losses_on_alarm_stored, c->losses);
}

/* ---- each second, open and close ---- */

void cluster_losses_tick(struct cluster *c)
{
    struct losses *l = c->losses;
    if (l->last_words) {
        if (++l->diverged_s == REPORT_S) {
            net_give_up_for_good(c, l->last_words);
        }
        return;
    }
    if (l->election[0] && alarm_exists(c, l->election)) {
        l->election[0] = 0;
    }
    cluster_losses_applied(c); /* a leader's snapshot may have been installed */
    losses_judge_salvaged(c);
    cluster_losses_raise(c, c->id, cluster_losses_report(c));
}

int cluster_losses_open(struct cluster *c, const char *data_dir, struct errmsg *em)
{
    c->losses = mem_new(sizeof *c->losses);
    return salvage_list(c->loop, data_dir, &c->losses->salvaged, em);
}

void cluster_losses_free(struct cluster *c)
{
    for (struct salvaged *item; (item = c->losses->salvaged);) {
        c->losses->salvaged = item->next;
        salvaged_free(item);
    }
    mem_free(c->losses->last_words);
    mem_free(c->losses);
}
