/* failover.c: `holdfast failover`: a replica becomes the source after the source was lost. With
 * failover=auto the leader runs it automatically.
 *
 * Happy path: all candidates catch up in parallel. The change (change_runner.c) begins only when
 * one of them has everything. Until then the old source keeps its role, so it can still come back.
 *
 * Failure modes: if a candidate fails, before or during the change, the next one is tried
 * immediately.
 */
#include "tools/ha/failover/procedures.h"

#include "protocol/base/check.h"
#include "tools/backup/copy/copy.h"
#include "tools/common/mysqld/backup_sessions.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/consent.h"
#include "tools/ha/failover/candidate.h"
#include "tools/ha/failover/change_runner.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_MAY_HAVE_MORE_COMMITS \
    "%s. It may have commits that the cluster is missing, and the new source would be missing them too.\n" \
    "Make sure that %s is down, and cannot restart or be reached by clients"
/* clang-format on */

enum {
    CATCH_UP_S = 600, /* for a candidate to apply all that it lacks */
    DUMP_S = 1,       /* if no candidate has caught up by then, their dumps are ended */
    STALLED_S = 2,    /* how long the best candidate may wait for a lock of its clients */
    PREFERRED_S = 1   /* a candidate that has caught up waits this long for a better one */
};

struct failover_run {
    struct run *r;
    const struct failover_options *options;
    struct candidates candidates;
    struct catch_up progress[SERVERS_MAX]; /* in the order of `candidates` */
    char from[SERVER_NAME_SIZE];
    bool fenced; /* the cluster has every commit that has returned */
    bool has_ended_dumps;
    uint64_t lacked; /* by the best candidate, since `lacked_at` */
    double lacked_at;
};

/* Has every commit on the old source waited for the cluster, as far as the leader has seen? */
static bool failover_source_has_waited(struct run *r)
{
    return run_status_state(r, STATUS_source_fence, FENCE_NAMES, FENCES) > FENCE_NONE;
}

/* A source without the gate may have restarted where the nodes cannot see it. */
static bool failover_source_commits_alone(struct failover_run *p)
{
    struct run *r = p->r;
    LOCAL_SERVER(s);
    struct attempt attempt = run_attempt(r);
    r->connect_quickly = true;
    bool is_alone = server_open(r, &s, p->from) && server_is_source(r, &s) &&
                    !semi_sync_count(r, &s).on &&
                    (!s.read_only || gtid_brings_more(r->held, s.has));
    return !run_recover(r, attempt, NULL) && is_alone;
}

/* Needs consent unless the cluster has every commit that the old source has confirmed. */
static void failover_confirm_unfenced(struct failover_run *p)
{
    struct run *r = p->r;
    run_read_status(r); /* a candidate may just have reported a release */
    p->fenced = failover_source_has_waited(r);
    const char *reason = run_status(r, STATUS_source_fenced_reason);
    bool may_return = p->fenced && !run_status_is_yes(r, STATUS_source_fenced);
    if (may_return && failover_source_commits_alone(p)) {
        p->fenced = false;
        reason = "the source is running, and its commits do not wait for ACKs";
    }
    if (run_mode(r) == MODE_COPY && run_ok(r)) {
        report_warn(
            "the new source will be protected: its commits will wait for the cluster, with sync_binlog = 1");
    }
    if (!p->fenced) {
        consent_loss(r, MSG_MAY_HAVE_MORE_COMMITS, reason, p->from);
    } else if (may_return && run_ok(r)) {
        report_warn(
            "%s has no gate, so you must keep clients away from it. After a restart it may accept writes, and the new source will not have them",
            p->from);
    }
}

/* Fails if the source is there, or is on its way. */
static bool failover_check_source_is_gone(struct failover_run *p)
{
    struct run *r = p->r;
    if (r->options.unattended) {
        if (run_status_state(r, STATUS_failover, FAILOVER_STATE_NAMES, FAILOVER_STATES) ==
                FAILOVER_READY ||
            (run_source_phase(r) == SOURCE_STREAMING &&
             !run_status_is_yes(r, STATUS_source_stalled)) ||
            run_status_is_yes(r, STATUS_source_starting)) {
            run_fail(r, ERROR_source_answers, "%s is back, so it stays the source", p->from);
        }
    } else if (run_source_phase(r) == SOURCE_STREAMING && !p->options->force) {
        run_fail(
            r, ERROR_source_answers,
            "%s still answers. For a switchover: holdfast switchover. If it hangs, --force promotes anyway",
            p->from);
    }
    return run_ok(r);
}

static void failover_remove(struct failover_run *p, size_t i, struct server *to)
{
    candidates_remove(&p->candidates, i, to);
    memmove(&p->progress[i], &p->progress[i + 1], (p->candidates.n - i) * sizeof *p->progress);
}

/* A candidate must also apply what it has received beyond the cluster's end. */
static bool failover_is_ready(struct failover_run *p, size_t i)
{
    struct candidate *c = &p->candidates.all[i];
    if (!replica_has_caught_up(p->r, &c->server, &p->progress[i])) {
        return false;
    }
    LOCAL_GTIDS(unapplied) = replica_unapplied(&c->server);
    return gtid_set_is_empty(unapplied) || !c->server.applies || p->options->force;
}

/* Lets every candidate go on. Returns the best one that is ready; p->candidates.n: none is. */
static size_t failover_find_ready(struct failover_run *p)
{
    for (size_t i = 0; i < p->candidates.n && run_ok(p->r);) {
        struct attempt attempt = run_attempt(p->r);
        if (failover_is_ready(p, i)) {
            return i;
        }
        if (!run_ok(p->r) && p->candidates.n > 1) {
            run_recover(p->r, attempt, "skipping a candidate");
            failover_remove(p, i, NULL);
        } else {
            i++;
        }
    }
    return p->candidates.n;
}

/* If the source was not fenced, what the best candidate has received may be commits that have
 * returned. Then no other candidate will do. */
static bool failover_may_take(const struct failover_run *p, size_t i, double ready_since)
{
    const struct candidate *best = &p->candidates.all[0], *c = &p->candidates.all[i];
    return candidates_are_equal(best, c) ||
           (c->may_differ == best->may_differ && clock_seconds() - ready_since >= PREFERRED_S &&
            (p->fenced || c->extra >= best->extra));
}

/* The locks of a dump can keep its donor from catching up. */
static void failover_end_dumps(struct failover_run *p)
{
    for (size_t i = 0; i < p->candidates.n; i++) {
        dump_end_all(p->r, &p->candidates.all[i].server);
    }
    p->has_ended_dumps = true;
}

/* Any reader of a replica can hold a lock that its applier needs. */
static void failover_unblock_best(struct failover_run *p)
{
    bool has_advanced = p->lacked != p->progress[0].lacks || p->lacked_at <= 0;
    if (!has_advanced && clock_seconds() < p->lacked_at + STALLED_S) {
        return;
    }
    if (!has_advanced) {
        struct attempt attempt = run_attempt(p->r);
        read_only_unblock_applier(p->r, &p->candidates.all[0].server);
        run_recover(p->r, attempt, "cannot check for clients that block the applier");
    }
    p->lacked = p->progress[0].lacks;
    p->lacked_at = clock_seconds();
}

/* Waits until a candidate has caught up, and moves it to *chosen. */
static bool failover_await_candidate(struct failover_run *p, struct server *chosen)
{
    struct run *r = p->r;
    CHECK(p->candidates.n && !r->change.has_step);
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    double ready_since = 0;
    backup_sessions_end(r, &p->candidates.all[0].server);
    while (run_ok(r)) {
        size_t i = failover_find_ready(p);
        if (run_ok(r) && i < p->candidates.n) {
            ready_since = ready_since > 0 ? ready_since : clock_seconds();
            if (failover_may_take(p, i, ready_since)) {
                failover_remove(p, i, chosen);
                return true;
            }
        }
        if (i == p->candidates.n && !p->has_ended_dumps && clock_seconds() - w.began >= DUMP_S) {
            failover_end_dumps(p);
        }
        failover_unblock_best(p);
        const struct server *best = &p->candidates.all[0].server;
        run_wait(r, &w, "%s is missing %" PRIu64 " transactions%s%s", best->name,
                 p->progress[0].lacks, best->io_error[0] ? "; " : "", best->io_error);
        run_read_status(r);
        failover_check_source_is_gone(p);
        if (p->fenced && !failover_source_has_waited(r)) {
            run_fail(r, ERROR_source_not_fenced,
                     "%s may now commit without the cluster, so it stays the source: %s", p->from,
                     run_status(r, STATUS_source_fenced_reason));
        }
    }
    return false;
}

/* True: the attempt has failed, and another candidate may be tried. */
static bool failover_attempt(struct failover_run *p)
{
    struct run *r = p->r;
    LOCAL_CHANGE_RUNNER(c) = {.r = r, .accepts_loss = !p->fenced && !r->options.unattended};
    snprintf(c.from, sizeof c.from, "%s", p->from);
    struct attempt attempt = run_attempt(r);
    failover_await_candidate(p, &c.new);
    change_runner_run(&c, r->options.unattended ? SOURCE_CHANGE_AUTO : SOURCE_CHANGE_FAILOVER,
                      p->options->force);
    if (run_ok(r) || !c.taken_back || !p->candidates.n) {
        return false;
    }
    CHECK(r->change.step >= SOURCE_CHANGE_UNDOING); /* the first candidate cannot become writable */
    struct failure failure = r->failure;
    run_recover(r, attempt, "trying the next candidate");
    if (!run_check_interrupt(r)) { /* it was a signal */
        r->failure = failure;
        return false;
    }
    run_read_cluster(r);
    change_runner_choose_number(r);
    return failover_check_source_is_gone(p);
}

void failover_run(struct run *r, const struct failover_options *options)
{
    struct failover_run p = {.r = r, .options = options};
    if (!server_prepare_login(r, options->candidate.named) || !run_read_cluster(r)) {
        return;
    }
    snprintf(p.from, sizeof p.from, "%s", run_status(r, STATUS_source));
    change_runner_choose_number(r);
    failover_check_source_is_gone(&p);
    if (run_ok(r) && !candidates_find(r, &options->candidate, false, &p.candidates) &&
        !r->options.unattended) {
        run_explain(
            r, "--waive NAME ignores a check whose name is in brackets.%s",
            run_mode(r) == MODE_MANAGED
                ? " To promote a server that has no gate, first run holdfast source unmanage."
                : "");
    }
    failover_confirm_unfenced(&p);
    for (size_t i = 0; i < p.candidates.n; i++) {
        p.progress[i].may_point = true;
    }
    if (!run_ok(r)) {
        run_explain(r, "No server was changed.");
    }
    while (run_ok(r) && failover_attempt(&p)) {
    }
    candidates_free(&p.candidates);
}
