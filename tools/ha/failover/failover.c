/* failover.c: `holdfast failover`: a replica becomes the source after the source was lost. With
 * failover=auto the leader runs it automatically.
 *
 * Happy path: all candidates catch up in parallel. The change (change_runner.c) begins only when
 * one of them has everything. Until then the old source keeps its role, so it can still come back.
 *
 * Failure modes: if a candidate fails, before or during the change, the next one is tried
 * immediately. A candidate that hangs in the change is abandoned if another one is ready. Each has
 * one try; the leader's next job starts afresh with all of them. */
#include "tools/ha/failover/procedures.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/backup/copy/copy.h"
#include "tools/common/mysqld/backup_sessions.h"
#include "tools/common/mysqld/barrier.h"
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

constexpr int CATCH_UP_S = 600; /* for a candidate to apply all that it lacks */
constexpr int DUMP_S = 1;       /* if no candidate has caught up by then, their dumps are ended */
constexpr int STALLED_S = 2;    /* how long the best candidate may wait for a lock of its clients */
constexpr int PREFERRED_S = 1; /* a candidate that has caught up waits this long for a better one */
/* The others are left alone unless the best one needs longer to catch up, or for its change. */
constexpr int OTHERS_MS = 200;
constexpr int OTHERS_IN_CHANGE_MS = 2000;
constexpr int SLOW_CHANGE_FACTOR = 4; /* a change takes about as long as two inspections */

struct failover_run {
    struct run *r;
    const struct failover_options *options;
    struct candidates candidates;
    char from[SERVER_NAME_SIZE];
    bool fenced; /* the cluster has every commit that has returned */
    /* When the best candidate may begin to catch up, and when the others; 0: not yet. */
    double began_at, others_at;
    double reported_at; /* see failover_report_progress */
    /* the source change that is under way */
    const struct candidate *chosen;
    double chosen_at;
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
    return !run_recover(r, attempt, nullptr) && is_alone;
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
            "%s still answers. For a switchover: holdfast switchover HOST. If it hangs, --force promotes anyway",
            p->from);
    }
    return run_ok(r);
}

/* ---- the side run of a candidate ---- */

/* A candidate must also apply what it has received beyond the cluster's end. */
static bool catch_up_is_done(struct run *r, const struct failover_run *p, struct candidate *c,
                             struct catch_up *progress)
{
    uint64_t read_before = c->server.read_position;
    bool has_all = replica_has_caught_up(r, &c->server, progress);
    c->lacks = progress->lacks;
    if (c->server.read_position != read_before ||
        (c->server.applies && replica_has_unapplied(&c->server))) {
        c->worked_at = clock_seconds();
    }
    if (!has_all) {
        return false;
    }
    LOCAL_GTIDS(unapplied) = replica_unapplied(&c->server);
    return gtid_set_is_empty(unapplied) || !c->server.applies || p->options->force;
}

/* The old source of an unfinished switchover still has its barrier, at which its own promotion
 * would wait. Once it has been chosen, it is too late to disarm that. */
static void catch_up_disarm_old_source(struct run *r, struct server *s)
{
    if (known_server_find(r, s->server_id).status.state == STATE_DEMOTED) {
        barrier_disarm(r, s);
    }
}

static bool is_first_choice(const struct failover_run *p, const struct candidate *c)
{
    return !p->chosen && c == candidates_best(&p->candidates, CANDIDATE_FIT);
}

static bool catch_up_may_begin(const struct failover_run *p, const struct candidate *c)
{
    return p->began_at > 0 && (is_first_choice(p, c) || clock_seconds() >= p->others_at);
}

/* A backup, a dump or any client of a replica can hold a lock that its applier needs. */
static void catch_up_work(struct run *r, struct candidate *c, void *arg)
{
    constexpr int SOON_MS = 4;
    constexpr int LATER_MS = 100;
    const struct failover_run *p = arg;
    struct catch_up progress = {.may_point = true};
    bool has_ended_backups = false, has_ended_dumps = false;
    double unblocked_at = 0;
    while (!catch_up_may_begin(p, c) && !p->candidates.is_over && run_check_interrupt(r)) {
        clock_sleep(SOON_MS);
    }
    while (!p->candidates.is_over && run_ok(r)) {
        if (!has_ended_backups && is_first_choice(p, c)) {
            backup_sessions_end(r, &c->server);
            has_ended_backups = true;
        }
        if (catch_up_is_done(r, p, c, &progress)) {
            catch_up_disarm_old_source(r, &c->server);
            return;
        }
        double now = clock_seconds();
        if (!has_ended_dumps && now - p->began_at >= DUMP_S && !p->chosen &&
            !candidates_best(&p->candidates, CANDIDATE_READY)) {
            dump_end_all(r, &c->server);
            has_ended_dumps = true;
        }
        if (now - progress.moved_at >= STALLED_S && now - unblocked_at >= STALLED_S && !p->chosen) {
            struct attempt attempt = run_attempt(r);
            read_only_unblock_applier(r, &c->server);
            run_recover(r, attempt, "cannot check for clients that block the applier");
            unblocked_at = clock_seconds();
        }
        clock_sleep(now - p->began_at < 1 ? SOON_MS : LATER_MS);
    }
}

/* ---- the choice ---- */

/* If the source was not fenced, what the best candidate has received may be commits that have
 * returned. Then no other candidate will do. */
static bool failover_may_take(const struct failover_run *p, const struct candidate *c,
                              double ready_since)
{
    const struct candidate *best = candidates_best(&p->candidates, CANDIDATE_FIT);
    return candidates_are_equal(best, c) ||
           (c->may_differ == best->may_differ && clock_seconds() - ready_since >= PREFERRED_S &&
            (p->fenced || c->extra >= best->extra));
}

static void failover_fail_without_candidate(struct failover_run *p, const struct candidate *last)
{
    for (size_t i = 0; !(last && last->failure.name) && i < p->candidates.n; i++) {
        last = &p->candidates.all[i];
    }
    CHECK(last && last->failure.name);
    p->r->failure = last->failure;
}

/* Renews the lease of this job (node/failover/job_queue.c). An older leader refuses the statement.
 */
static void failover_report_progress(struct failover_run *p)
{
    LOCAL_STR(sql) = mem_printf("ALTER SOURCE CHANGE %" PRIu64 " RUNNER 0 CATCHING UP",
                                p->r->change.number);
    bool is_working = false;
    for (const struct candidate *c = p->candidates.all; c < p->candidates.all + p->candidates.n;
         c++) {
        is_working |= c->state == CANDIDATE_FIT && c->worked_at > p->reported_at;
    }
    if (is_working && p->r->options.unattended && clock_seconds() >= p->reported_at + 1) {
        p->reported_at = clock_seconds();
        (void)run_try(p->r, sql);
    }
}

/* Waits until a candidate has caught up. NULL: the run has failed. */
static struct candidate *failover_await_candidate(struct failover_run *p)
{
    struct run *r = p->r;
    CHECK(!r->change.has_step);
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    const struct candidate *best = nullptr;
    double ready_since = 0;
    while (run_ok(r)) {
        struct candidate *ready = candidates_best(&p->candidates, CANDIDATE_READY);
        if (!candidates_are_left(&p->candidates)) {
            failover_fail_without_candidate(p, best);
            break;
        }
        ready_since = !ready ? 0 : ready_since > 0 ? ready_since : clock_seconds();
        if (ready && failover_may_take(p, ready, ready_since)) {
            return ready;
        }
        best = candidates_best(&p->candidates, CANDIDATE_FIT);
        if (best) {
            failover_report_progress(p);
            run_wait(r, &w, "%s is missing %" PRIu64 " transactions%s%s", best->address,
                     best->lacks, best->server.io_error[0] ? "; " : "", best->server.io_error);
        } else {
            run_wait(r, &w, "the remaining candidates are slow to answer");
        }
        run_read_status(r);
        failover_check_source_is_gone(p);
        if (p->fenced && !failover_source_has_waited(r)) {
            run_fail(r, ERROR_source_not_fenced,
                     "%s may now commit without the cluster, so it stays the source: %s", p->from,
                     run_status(r, STATUS_source_fenced_reason));
        }
    }
    return nullptr;
}

/* Runs during the change, until it is decided. */
static void failover_watch_chosen(struct run *r, void *arg)
{
    const struct failover_run *p = arg;
    const struct candidate *other = candidates_best(&p->candidates, CANDIDATE_READY);
    double slow_s = SLOW_CHANGE_FACTOR * p->chosen->inspection_s;
    double limit_s = r->options.wait ? r->options.wait : slow_s > CHANGE_S ? slow_s : CHANGE_S;
    if (other && other->may_differ == p->chosen->may_differ &&
        (p->fenced || other->extra >= p->chosen->extra) && r->change.has_step) {
        run_set_deadline(r, p->chosen->address, p->chosen_at, limit_s);
    }
}

static void failover_promote(struct failover_run *p, struct change_runner *c)
{
    struct run *r = p->r;
    struct candidate *chosen = failover_await_candidate(p);
    if (chosen) {
        candidate_take(chosen, &c->new);
        p->chosen = chosen;
        p->chosen_at = clock_seconds();
        p->others_at = p->chosen_at + OTHERS_IN_CHANGE_MS / 1000.0;
        r->tick = failover_watch_chosen;
        r->tick_arg = p;
    }
    change_runner_run(c, r->options.unattended ? SOURCE_CHANGE_AUTO : SOURCE_CHANGE_FAILOVER,
                      p->options->force);
    r->tick = nullptr;
    p->chosen = run_ok(r) ? p->chosen : nullptr;
}

/* True: the attempt has failed, and another candidate may be tried. */
static bool failover_attempt(struct failover_run *p)
{
    struct run *r = p->r;
    LOCAL_CHANGE_RUNNER(c) = {.r = r, .accepts_loss = !p->fenced && !r->options.unattended};
    snprintf(c.from, sizeof c.from, "%s", p->from);
    struct attempt attempt = run_attempt(r);
    failover_promote(p, &c);
    if (run_ok(r) || !c.taken_back || !candidates_are_left(&p->candidates)) {
        return false;
    }
    CHECK(r->change.step >= SOURCE_CHANGE_UNDOING); /* the first candidate cannot become writable */
    struct failure failure = r->failure;
    run_recover(r, attempt,
                failure.name == ERROR_interrupted ? nullptr : "trying the next candidate");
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
    struct failover_run p = {
        .r = r,
        .options = options,
        .candidates = {.options = &options->candidate, .prepare = catch_up_work, .arg = &p}};
    if (!server_prepare_login(r, options->candidate.named) || !run_read_cluster(r)) {
        return;
    }
    snprintf(p.from, sizeof p.from, "%s", run_status(r, STATUS_source));
    change_runner_choose_number(r);
    failover_check_source_is_gone(&p);
    /* Without a fence, a slow candidate may be the only one that has a commit. */
    if (run_ok(r) && !candidates_find(r, &p.candidates, !failover_source_has_waited(r)) &&
        !r->options.unattended) {
        run_explain(
            r, "--waive NAME ignores a check whose name is in brackets.%s",
            run_mode(r) == MODE_MANAGED
                ? " To promote a server that has no gate, first run holdfast source unmanage."
                : "");
    }
    failover_confirm_unfenced(&p);
    if (run_ok(r)) {
        p.began_at = p.reported_at = clock_seconds();
        p.others_at = p.began_at + OTHERS_MS / 1000.0;
    } else {
        run_explain(r, "No server was changed.");
    }
    while (run_ok(r) && failover_attempt(&p)) {
    }
    candidates_free(&p.candidates);
}
