/* switchover.c: `holdfast switchover`: a replica becomes the source while the source is alive, and
 * the source becomes a replica.
 *
 * This file has the checks before the change; change_runner.c has the change. Clients cannot write
 * during it, so whatever could fail or take long there is refused here. */
#include "tools/ha/failover/procedures.h"

#include "tools/common/mysqld/client_drain.h"
#include "tools/common/mysqld/durability.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/procedure/consent.h"
#include "tools/ha/failover/candidate.h"
#include "tools/ha/failover/change_runner.h"

#include <stdio.h>
#include <stdlib.h>

/* clang-format off */
#define MSG_MAY_RESTART_WRITABLE \
    "unless its option file has read_only = ON, %s accepts writes again after a restart, and the new source would not have them"
/* clang-format on */

constexpr int CONNECT_S = 3; /* for a new leader to connect to the source */
/* for the new source to nearly catch up, before anything is changed */
constexpr int CATCH_UP_S = 5;
constexpr int LONG_STATEMENT_S = 2; /* a statement that has run this long would delay read_only */

static bool switchover_read_cluster(struct run *r)
{
    double until = clock_seconds() + CONNECT_S;
    while (run_read_cluster(r) && run_source_phase(r) != SOURCE_STREAMING &&
           clock_seconds() < until) {
        clock_nap();
    }
    return run_ok(r);
}

static void switchover_check_cluster(struct run *r, const char *from)
{
    if (run_check_no_change(r) && run_source_phase(r) != SOURCE_STREAMING) {
        run_fail(
            r, ERROR_source_not_streaming,
            "the cluster is not receiving the binlog of %s. If that server is lost: holdfast failover",
            from);
    } else if (run_mode(r) == MODE_COPY) {
        run_fail(r, ERROR_wrong_mode,
                 "a switchover needs a protected source: holdfast source protect %s --db-user %s",
                 from, run_db_user(r));
    }
}

static void switchover_object(struct buf *against, const char *text)
{
    buf_printf(against, "%s%s", against->len ? "; " : "", text);
}

static void switchover_await_long_statements(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, 0);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    while (r->options.wait && server_put_long_statements(r, s, LONG_STATEMENT_S, &text) &&
           run_wait(r, &w, "%s: %s", s->name, buf_cstr(&text))) {
        buf_reset(&text);
    }
}

static void switchover_check_old(struct run *r, struct server *s, bool kills)
{
    LOCAL_BUF(against, RUN_TEXT_MAX);
    struct causes causes = {.n = 0};
    struct inspection in = {.as = OF_SOURCE, .policy = run_policy(r), .planned = true};
    inspect_server(r, s, &in);
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (in.found.failed.has[id] && policy_effect(&in.policy, id) >= CHECK_DELAYS) {
            causes_add(&causes, CHECK_ROWS[id].name);
            switchover_object(&against, check_report_text(&in.found, id, s->name).text);
            buf_printf(&against, " [%s]", CHECK_ROWS[id].name);
        }
    }
    if (!server_is_source(r, s)) {
        causes_add(&causes, error_name_text(ERROR_other_server));
        switchover_object(
            &against, "from this machine, its address leads to a different server than from the "
                      "nodes");
    }
    if (s->read_only || s->channels) {
        causes_add(&causes,
                   error_name_text(s->read_only ? ERROR_server_read_only : ERROR_is_replica));
        switchover_object(&against, s->read_only ? "it is read-only" : "it is itself a replica");
    }
    if (!kills && server_put_long_statements(r, s, LONG_STATEMENT_S, &against)) {
        causes_add(&causes, error_name_text(ERROR_long_statement));
        buf_str(&against, ". Give --kill to end such statements, or --wait DURATION");
    }
    if (against.len) {
        run_fail_because(r, ERROR_checks_failed, causes, "%s is not ready for a switchover: %s",
                         s->name, buf_cstr(&against));
    }
}

/* Direct replicas stay below the old source. They get the new source's transactions only if the old
 * source logs what it replicates, and MariaDB does not by default. */
static void switchover_confirm_direct_replicas(struct run *r, struct change_runner *c)
{
    if (server_logs_updates(r, &c->old)) {
        return;
    }
    unsigned long cluster_id = strtoul(run_setting(r, "cluster_server_id"), nullptr, 10);
    bool has_others = false;
    server_ask(r, &c->old, "%s", c->old.dialect.show_replicas);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        const char *text = result_value(&r->rows, i, 0, nullptr);
        unsigned long id = text ? strtoul(text, nullptr, 10) : 0;
        has_others = has_others || (id != cluster_id && id != c->new.server_id);
    }
    if (!has_others) {
        return;
    }
    consent_continue(
        r,
        "%s runs with %s = OFF, so its direct replicas would miss all transactions of the new source. Move them to the nodes first: holdfast replica move HOST",
        c->from, c->old.dialect.log_replica_updates);
}

/* Without the gate, each server restarts as its option file says. An old source that restarts
 * writable would take the writes of any client that still goes there. */
static void switchover_confirm_option_files(struct run *r, struct change_runner *c)
{
    struct known_server old = known_server_find(r, c->old.server_id);
    option_file_advise_replica(r, &c->old);
    option_file_advise_source(r, &c->new);
    if (!run_ok(r) || known_server_has_gate(&old) || option_file_is_overridden(r, &c->old)) {
        return;
    }
    if (r->options.dry_run) {
        report_warn(MSG_MAY_RESTART_WRITABLE, c->from);
    } else {
        consent_fact(r, FACT_STARTS_READ_ONLY, "Does its option file have read_only = ON?",
                     MSG_MAY_RESTART_WRITABLE, c->from);
    }
}

/* Waits until the new source has nearly caught up. During the switchover, clients cannot write
 * while it applies the rest. */
static void switchover_await_caught_up(struct run *r, struct server *s)
{
    const double CLOSE_S = 0.2;
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    double began;
    if (!run_ok(r)) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    do {
        began = clock_seconds();
    } while (run_read_status_and_gtids(r) && replica_catch_up(r, s, &w, false) &&
             clock_seconds() - began > CLOSE_S && run_wait(r, &w, "%s is not keeping up", s->name));
    if (run_recover(r, attempt, "the new source has not caught up")) {
        run_fail(r, ERROR_replica_lags, "%s is lagging; --wait DURATION waits longer for it",
                 s->name);
    }
}

/* A dump on the candidate can block its applier for hours. A failover would end that session, too.
 */
static void switchover_unblock_applier(struct run *r, struct server *s)
{
    const double STALLED_S = 1;
    struct attempt attempt = run_attempt(r);
    struct waiting w = {.began = clock_seconds(), .timeout = STALLED_S};
    if (run_ok(r) && !(run_read_status_and_gtids(r) && replica_catch_up(r, s, &w, false)) &&
        run_recover(r, attempt, nullptr)) {
        read_only_unblock_applier(r, s);
    }
}

/* Makes the replica write to its disk. An idle replica answers queries even if its disk hangs, and
 * the switchover would then block while the source is read-only. */
static void switchover_check_disk(struct run *r, struct server *s)
{
    if (run_ok(r) && !r->options.dry_run && !server_ask(r, s, "FLUSH LOCAL RELAY LOGS")) {
        run_explain(r, "It cannot start a new relay log. Is its disk hung?");
    }
}

/* The old source must have all that the new one passes on, or the switchover could not be undone.
 * The inspection has shown that these transactions change no data. */
static void switchover_fill_harmless(struct run *r, struct change_runner *c)
{
    LOCAL_GTIDS(own) = run_ok(r) && c->new.dialect.has_gtid_sets ? inspect_errant(r, &c->new)
                                                                 : nullptr;
    if (own && !gtid_set_is_empty(own)) {
        switchover_await_caught_up(r, &c->new); /* if it lags, nothing may be changed */
        errant_fill(r, &c->old, own);
    }
}

/* Takes the best candidate that can catch up. The last one is taken in any case. */
static const struct candidate *switchover_choose(struct run *r, struct candidates *candidates,
                                                 struct server *chosen)
{
    for (;;) {
        struct candidate *best = candidates_best(candidates, CANDIDATE_READY);
        struct attempt attempt = run_attempt(r);
        candidate_take(best, chosen);
        if (!candidates_best(candidates, CANDIDATE_READY)) {
            return best;
        }
        switchover_await_caught_up(r, chosen);
        if (!run_recover(r, attempt, "skipping a candidate")) {
            return best;
        }
        server_close(chosen);
    }
}

void switchover_run(struct run *r, const struct candidate_options *options)
{
    LOCAL_CHANGE_RUNNER(c) = {.r = r, .planned = true, .is_forced = options->kills};
    LOCAL_VARIABLES(variables);
    LOCAL_CANDIDATES(candidates) = {
        .options = options, .planned = true, .source_variables = &variables};
    struct env_addr node;
    if (!server_prepare_login(r, options->named) || !switchover_read_cluster(r)) {
        return;
    }
    snprintf(c.from, sizeof c.from, "%s", run_status(r, STATUS_source));
    change_runner_choose_number(r);
    switchover_check_cluster(r, c.from);
    server_open(r, &c.old, c.from);
    if (!options->kills) {
        switchover_await_long_statements(r, &c.old);
    }
    variables_read(r, &c.old, &variables);
    if (candidates_find(r, &candidates, false)) {
        c.caveat = switchover_choose(r, &candidates, &c.new)->caveat;
    }
    candidates_free(&candidates);

    switchover_check_old(r, &c.old, options->kills);
    switchover_confirm_direct_replicas(r, &c);
    replica_find_node(r, &c.old, nullptr, &node);
    switchover_confirm_option_files(r, &c);
    if (options->kills) {
        switchover_unblock_applier(r, &c.new);
    }
    switchover_check_disk(r, &c.new);
    switchover_fill_harmless(r, &c);
    events_remember(r, &c.old);
    durability_restore_syncs(r); /* first, because that helps the candidate to catch up */
    switchover_await_caught_up(r, &c.new);
    if (options->kills) { /* this comes last, so that nothing is killed for a refused switchover */
        client_drain_kill_long(r, &c.old, LONG_STATEMENT_S);
        switchover_await_caught_up(r, &c.new);
    }
    durability_restore_syncs(r); /* the source may have relaxed again during a long wait */
    change_runner_run(&c, SOURCE_CHANGE_SWITCHOVER, false);
}
