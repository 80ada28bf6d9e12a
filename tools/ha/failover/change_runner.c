/* change_runner.c: another server becomes the source, in a switchover or a failover.
 *
 * Happy path; the cluster records the step on the left when the work on the right is done:
 *
 *     begun      everything was checked; in a switchover, the proxies now hold new connections
 *     closed     the old source's era has ended; in a switchover, the cluster has all its commits
 *     following  the new source has applied the whole era, and waits for ACKs
 *     final      the cluster acknowledges the new source; from here on there is no way back
 *     writable   clients can write on the new source
 *     done       nothing is left to do; after a switchover, the old source is a replica
 *
 * Failure modes: before "final", an error, a signal or a deadline undoes the change. After it, the
 * change can only be finished. If this program dies, `source repair` does one or the other; a
 * leader with a failover account runs it automatically. */
#include "tools/ha/failover/change_runner.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/status.h"
#include "tools/common/mysqld/backup_sessions.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/client_drain.h"
#include "tools/common/mysqld/cluster_account.h"
#include "tools/common/mysqld/demotion.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/cluster_verdict.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/server/checks/release_mark.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

/* switchover: seconds for the new source to apply the last transactions, while clients cannot
 * write */
constexpr int LAST_BIT_S = 3;
/* failover: the same; the new source had caught up before, unless the change was forced */
constexpr int CATCH_UP_S = 10;
/* switchover: seconds to wait for the hook; later the leader opens the old source */
constexpr int HOOK_S = 1;
/* switchover: for prepared XA transactions to end, after writes have stopped */
constexpr int XA_MS = 300;
/* for a job to restore the chosen server; the leader's rejoin can do it later */
constexpr int RESTORE_S = 3;
/* the same if it has missed its deadline, and the next one is waiting */
constexpr int RESTORE_HUNG_S = 1;
constexpr int REPLICATES_S = 5; /* switchover: seconds for the old source to connect to a node */

static bool change_is_at(const struct change_runner *c, enum source_change_step step)
{
    return run_is_at(c->r, step);
}

/* Returns the newest change of the cluster's record. In a dry run, or after a failure, there may be
 * none. */
static const struct change *change_record(const struct run *r)
{
    static const struct change none = {.from = "", .to = "", .doubt = ""};
    const struct change *newest = changes_newest(run_changes(r));
    return newest ? newest : &none;
}

/* Connects to the old or the new source unless it is connected. Then takes the named lock that lets
 * only one holdfast process change the server's role, by force if needed (see server_claim).
 *
 * The address may have moved with the role, for example by the operator's hook. So the server_id
 * decides whether this is the right server. */
static bool change_reach(struct change_runner *c, struct server *s)
{
    struct run *r = c->r;
    CHECK(s == &c->old || s == &c->new);
    bool old = s == &c->old;
    uint32_t wanted = old ? change_record(r)->from_id : change_record(r)->to_id;
    if (!s->conn) {
        struct known_server k = known_server_find(r, wanted);
        server_open(r, s, old && k.address[0] ? k.address : old ? c->from : c->to);
        if (run_ok(r) && s->server_id != wanted) {
            run_fail(r, ERROR_other_server,
                     "%s now points to a different server (server_id %" PRIu32 ", not %" PRIu32 ")",
                     s->name, s->server_id, wanted);
            server_close(s);
        }
    }
    return server_claim(r, s, true);
}

/* ---- the way forward ---- */

/* Clients wait during a switchover, and no failover can begin. */
static void change_limit_switchover(struct change_runner *c)
{
    struct run *r = c->r;
    if (c->planned) {
        run_set_deadline(r, "the old or the new source", clock_seconds(),
                         r->options.wait + CHANGE_S + LAST_BIT_S);
    }
}

/* read_only does not stop XA COMMIT. After the switchover it would succeed on the old source, and
 * the transaction would stay prepared on the new one. */
static void change_await_xa(struct run *r, struct server *s)
{
    struct waiting w = {.began = clock_seconds(), .timeout = XA_MS / 1000.0};
    while (!r->options.dry_run && server_ask(r, s, "XA RECOVER") && r->rows.nrows) {
        run_wait(r, &w, "%s has prepared XA transactions; XA RECOVER lists them", s->name);
    }
}

/* The leader runs the hook, and kills it at its deadline. No failover can begin during this wait,
 * so it ends as soon as the old source is lost. */
static void change_await_hook(struct change_runner *c)
{
    constexpr int LOOK_MS = 20;
    struct run *r = c->r;
    const char *state = nullptr;
    while (!r->options.dry_run && server_ask(r, &c->old, "DO 1") && run_read_status(r) &&
           (state = status_value(&r->status, STATUS_switchover_hook)) &&
           !strcmp(state, DRILL_STATE_NAMES[DRILL_RUNNING])) {
        clock_sleep(LOOK_MS);
    }
    if (run_ok(r) && state && !strcmp(state, DRILL_STATE_NAMES[DRILL_FAILED])) {
        struct attempt attempt = run_attempt(r);
        run_fail(r, ERROR_hook_failed, "the switchover hook has failed; see the log of node %s",
                 run_status(r, STATUS_leader_id));
        if (c->is_forced) {
            run_recover(r, attempt, "clients may get errors");
        }
    }
}

static void change_close_era(struct change_runner *c)
{
    struct run *r = c->r;
    read_only_end_gate_sessions(r, &c->new);
    read_only_end_relays(r, &c->new);
    read_only_set(r, &c->new);
    semi_sync_install(r, &c->new);
    if (c->planned) {
        run_step(r, "Stop the writes on the old source");
        change_reach(c, &c->old);
        change_await_hook(c);
        client_drain_await_idle(r, &c->old);
        c->stopped_at = clock_seconds();
        change_limit_switchover(c);
        client_drain_stop_writes(r, &c->old);
        change_await_xa(r, &c->old);
        if (run_mode(r) != MODE_MANAGED) { /* no gate would keep it read-only after a crash */
            read_only_persist(r, &c->old);
        }
        client_drain_finish(r, &c->old);
        semi_sync_await_cluster(r, &c->old);
        CHECK(!run_ok(r) || c->old.dialect.has_super_read_only || c->old.locked);
    }
    CHECK(!run_ok(r) || !c->planned || c->old.was_followed);
    run_record(r, SOURCE_CHANGE_CLOSED);
}

static void change_complete_new(struct change_runner *c)
{
    struct run *r = c->r;
    CHECK(change_is_at(c, SOURCE_CHANGE_CLOSED));
    struct waiting w = c->planned
                           ? (struct waiting){.began = clock_seconds(), .timeout = LAST_BIT_S}
                           : run_begin_wait(r, CATCH_UP_S);
    run_read_cluster(r);
    if (c->planned &&
        missing_rows_gtids_went_back(r, &c->new)) { /* since the candidate was checked */
        run_fail(r, ERROR_gtids_went_back, MISSING_ROWS_GTIDS_WENT_BACK);
    }
    run_say(r, "The binlog of %s ends at %s: no node acknowledges anything after that.", c->from,
            run_status(r, STATUS_committed_position));
    run_step(r, "Bring %s to that end, and follow it", c->to);
    replica_catch_up(r, &c->new, &w, !c->planned);
    replica_drain(r, &c->new, &w);
    /* The cluster copies the new source's current file from its beginning, so begin an empty one.
     */
    server_change(r, &c->new, "FLUSH LOCAL BINARY LOGS");
    semi_sync_switch_on(r, &c->new, false);
    run_record(r, SOURCE_CHANGE_FOLLOWING);
}

static void change_decide(struct change_runner *c)
{
    struct run *r = c->r;
    semi_sync_await_cluster(r, &c->new);
    /* Somebody may have made the old source writable again. */
    if (c->planned && !r->options.dry_run && server_ask(r, &c->old, "SELECT @@GLOBAL.read_only")) {
        if (!dialect_is_read_only(result_value(&r->rows, 0, 0, nullptr)) ||
            (server_look(r, &c->old) && gtid_brings_more(r->held, c->old.has))) {
            run_fail(r, ERROR_source_not_fenced, "%s has not stayed read-only", c->from);
        }
    }
    if (!c->planned && !c->accepts_loss && run_ok(r) && release_mark_is_on(r, &c->new)) {
        run_fail(r, ERROR_source_released,
                 "source release has just run without a majority, so %s may continue to commit",
                 c->from);
    }
    CHECK(!run_ok(r) || c->new.was_followed);
    run_record(r, SOURCE_CHANGE_FINAL);
}

/* MariaDB: unless the server's binlog has reached this sequence number in the domain, logs a
 * transaction with the next number. Its statement changes no data. Unlike DDL, it does not wait for
 * mariadb-backup. */
static void change_log_after(struct run *r, struct server *s, uint32_t domain, uint64_t number)
{
    struct gtid newest;
    if (!gtid_set_newest(s->has, domain, &newest) || newest.gno < number) {
        server_change(r, s, "SET SESSION gtid_domain_id = %" PRIu32, domain);
        server_change(r, s, "SET SESSION gtid_seq_no = %" PRIu64, number + 1);
        server_change(r, s, "FLUSH QUERY CACHE");
        server_ask(r, s, "SET SESSION gtid_domain_id = DEFAULT");
    }
}

/* A MariaDB server from a dump, or after RESET MASTER, has applied domains that its binlog does not
 * show. It might count from 1 there, and its own dumps would have a position without them. */
static void change_log_all_domains(struct run *r, struct server *s)
{
    struct gtid applied;
    for (size_t at = 0; run_ok(r) && s->read_only && s->applied && !s->channels &&
                        gtid_set_next(s->applied, &at, &applied, nullptr);) {
        struct gtid end;
        if (gtid_set_newest(r->held, applied.domain, &end) && gtid_equal(&end, &applied)) {
            change_log_after(r, s, end.domain, end.gno);
        }
    }
}

/* `gate rewind` may have cut transactions from this MariaDB server's binlog. Moves the server's
 * GTID sequence number past them. Otherwise the server would reuse their GTIDs, and a replica that
 * has the cut transactions would look like a correct one. */
static void change_skip_cut_numbers(struct run *r, struct server *s)
{
    struct gtid first;
    uint64_t last;
    for (size_t i = 0; s->dialect.has_gtid_domains && i < run_changes(r)->n; i++) {
        const char *cut = run_changes(r)->list[i].cut;
        while (gtid_next_cut(&cut, &first, &last) && first.server == s->server_id &&
               server_look(r, s)) {
            change_log_after(r, s, first.domain, last);
        }
    }
}

bool change_runner_open(struct run *r, struct server *s)
{
    /* Replicas often do not sync at each commit, and their files say so at each start. */
    static const enum check_id durability[] = {CHECK_sync_binlog,
                                               CHECK_innodb_flush_log_at_trx_commit};
    for (size_t i = 0; i < sizeof durability / sizeof *durability; i++) {
        const char *name = CHECK_ROWS[durability[i]].name;
        if (!run_policy(r).waived.has[durability[i]] &&
            !value_is_yes(server_value(r, s, "SELECT @@%s = 1", name))) {
            server_change(r, s, "SET %s %s = 1", s->dialect.lasting_scope, name);
        }
    }
    semi_sync_switch_on(r, s, true);
    /* After a crash the cluster takes the unacknowledged transactions, before any client sees them.
     */
    semi_sync_await_cluster(r, s);
    barrier_arm(r, s);
    change_log_all_domains(r, s);
    change_skip_cut_numbers(r, s);
    strict_gtids_apply(r, s, run_policy(r));
    read_only_admit_clients(r, s);
    return read_only_allow_writes(r, s);
}

/* A restart may have started the replication of a server again that has become the source. */
static void change_open_replica(struct run *r, struct server *s)
{
    CHECK(r->must_finish); /* a signal must not leave the cluster without a writable source */
    if (server_look(r, s) && s->channels) {
        if (s->has_ca) {
            report_warn(
                "%s loses the CA with which it has verified the nodes. Configure it again when the server is a replica again",
                s->name);
        }
        replica_stop(r, s);
        server_change(r, s, "RESET %s ALL", s->dialect.replica);
    }
    change_runner_open(r, s);
    known_server_checked(r, s);
}

static void change_demote_old(struct change_runner *c)
{
    struct run *r = c->r;
    CHECK(c->planned && change_is_at(c, SOURCE_CHANGE_WRITABLE));
    struct server *s = &c->old;
    run_step(r, "Make the old source a replica");
    if (!r->options.dry_run && semi_sync_check_no_waiting(r, s) &&
        read_only_stop_all_writes(r, s) && server_look(r, s) && run_read_status_and_gtids(r) &&
        gtid_brings_more(r->held, s->has)) {
        run_fail(r, ERROR_errant_transactions, "it has errant transactions: holdfast check %s",
                 s->name);
    }
    bool has_restarted = read_only_is_offline(r, s); /* a rejoin then has to check it */
    /* On MariaDB, writes of administrators wait for our lock, and would run once it is released. */
    demotion_end_sessions(r, s);
    if (r->options.dry_run) {
        run_say(r, "  as holdfast replica rejoin %s does", s->name);
        return;
    }
    known_servers_read(r); /* the old source is marked as replaced by now */
    strict_gtids_suspend(r, s, run_policy(r));
    replica_follow_node(r, s);
    events_disable_on_old_source(r, s); /* the new source may lack one */
    missing_rows_mark_replicas_of(r, s);
    replica_await_running(r, s, REPLICATES_S);
    read_only_raise(r, s);
    if (!has_restarted) {
        demotion_finish(r, s, HOOK_S);
        known_server_alter(r, s->server_id, "REJOINED");
    }
}

/* The last step: moves the scheduled events, and after a switchover makes the old source a replica.
 * Clients are writing already, so an error on a server is only a warning. */
static void change_tidy_up(struct change_runner *c)
{
    struct run *r = c->r;
    if (!run_ok(r) ||
        (run_mode(r) == MODE_COPY &&
         !run_restore_mode(r, known_servers_protected_mode(r, change_record(r)->to_id)))) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    bool has_old = c->planned && change_reach(c, &c->old);
    run_recover(r, attempt, "the old source is not a replica");
    events_restore(r, &c->new, has_old ? &c->old : nullptr);
    run_recover(r, attempt, "check the scheduled events on the new source");
    if (c->new.conn && !r->options.unattended && (!c->planned || run_mode(r) != MODE_MANAGED)) {
        /* The privileges that `source protect` added to an existing account were not replicated. */
        cluster_account_complete_grants(r, &c->new);
        run_recover(
            r, attempt,
            "cannot check the privileges of the cluster's account; run holdfast source repair");
    }
    if (has_old) {
        change_demote_old(c);
        c->demoted = !run_recover(r, attempt, "the old source is not a replica");
    }
    run_record(r, SOURCE_CHANGE_DONE);
}

static void change_say_result(struct change_runner *c)
{
    struct run *r = c->r;
    const char *but = c->caveat.text[0] ? ", but applications may not work there: " : "";
    /* A switchover has said so beforehand. */
    if (!c->planned && !r->options.unattended && c->new.conn) {
        struct attempt attempt = run_attempt(r);
        option_file_advise_source(r, &c->new);
        run_recover(r, attempt, "check the option file of the new source");
    }
    if (r->options.dry_run) {
        run_done(r, "%s can become the source%s%s.", c->to, but, c->caveat.text);
        return;
    }
    run_say(r, "%s", "");
    struct known_server old = known_server_find(r, change_record(r)->from_id);
    if (c->demoted && c->stopped_at > 0) {
        run_say(r, "Clients could not write for %.0f ms.", c->pause * 1000);
    } else if (!c->demoted && c->planned) {
        run_say(r,
                "%s is not a replica yet. To make it one: holdfast replica rejoin %s --db-user %s",
                c->from, c->from, run_db_user(r));
    } else if (!c->planned && known_server_has_gate(&old) && run_mode(r) == MODE_MANAGED) {
        run_say(r, "%s has the gate, so it rejoins automatically when it starts.", c->from);
    } else if (!c->planned) {
        run_say(
            r,
            "Keep clients away from %s. If it is running with hung commits, kill it with SIGKILL.",
            c->from);
        run_say(
            r,
            "Start it with read_only = ON and event_scheduler = OFF. Then make it a replica: holdfast replica rejoin %s --db-user %s",
            c->from, run_db_user(r));
    }
    if (!c->demoted) {
        run_say(r,
                "For each replica that was connected to it directly: holdfast replica rejoin HOST");
    }
    /* A node must be free for its next job. Its status shows the verdict. */
    c->judged = !r->options.unattended;
    bool protected = c->judged && cluster_verdict_print(r) == CLUSTER_VERDICT_PROTECTED;
    run_done(r, "%s is the source%s (change %" PRIu64 ")%s%s.", c->to,
             protected ? ", and is protected" : "", r->change.number, but, c->caveat.text);
}

/* ---- the way back ---- */

static void change_restore_old(struct change_runner *c)
{
    struct run *r = c->r;
    CHECK(change_is_at(c, SOURCE_CHANGE_UNDOING));
    struct server *s = &c->old;
    if (!c->planned) { /* an earlier, unfinished change left it read-only */
        change_open_replica(r, s);
    } else if (server_start_time(r, s) != known_server_find(r, s->server_id).checked_start &&
               run_mode(r) != MODE_COPY) {
        change_runner_open(r, s);
    } else if (semi_sync_await_cluster(r, s)) {
        read_only_allow_writes(r, s);
    }
    events_start_scheduler(r, s);
    known_server_checked(r, s);
}

static void change_restore_new(struct change_runner *c)
{
    struct run *r = c->r;
    CHECK(change_is_at(c, SOURCE_CHANGE_UNDOING));
    struct server *s = &c->new;
    semi_sync_check_no_waiting(r, s);
    barrier_disarm(r, s);
    semi_sync_switch_off(r, s);
    if (s->channels) {
        replica_start(r, s);
    }
    if (s->channels && !known_server_find(r, s->server_id).status.replaced_by) {
        known_server_alter(r, s->server_id, "REJOINED");
    }
}

void change_runner_undo(struct change_runner *c)
{
    struct run *r = c->r;
    CHECK(r->must_finish);
    struct attempt attempt = run_attempt(r);
    run_step(r, "Undo the change");
    run_record(r, SOURCE_CHANGE_UNDOING);
    run_read_cluster(r);
    /* Open new connections, because the existing ones may be broken. Restore the old source first,
     * because clients are waiting for it. */
    change_runner_free(c);
    if (change_record(r)->stops_old && change_reach(c, &c->old)) {
        change_restore_old(c);
    }
    if (!change_is_at(c, SOURCE_CHANGE_UNDOING)) {
        return;
    }
    c->taken_back = true;
    bool writable = !run_recover(r, attempt, "the old source does not accept writes");
    if (c->is_overdue || r->options.unattended) {
        bool is_hung = c->is_overdue && !c->planned;
        run_set_deadline(r, c->to, clock_seconds(), is_hung ? RESTORE_HUNG_S : RESTORE_S);
    }
    if (change_reach(c, &c->new)) {
        change_restore_new(c);
    }
    run_clear_deadline(r);
    run_recover(r, attempt,
                "the chosen server is not replicating; holdfast replica rejoin fixes that");
    if (!writable) {
        run_fail(r, ERROR_server_unreachable, "if %s is lost: holdfast failover %s", c->from,
                 c->to);
    }
    run_record(r, SOURCE_CHANGE_UNDONE);
}

void change_runner_abandon(struct run *r)
{
    char sql[128];
    snprintf(sql, sizeof sql, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " ABANDON",
             r->change.number, r->change.runner);
    if (r->change.has_step && !r->options.dry_run) {
        struct cleanup cleanup = run_cleanup_begin(r);
        (void)run_try(r, sql); /* otherwise its silence tells the cluster */
        run_cleanup_end(r, &cleanup);
    }
    r->change.has_step = r->must_finish = false;
}

void change_runner_drive(struct change_runner *c)
{
    struct run *r = c->r;
    r->change.is_switchover = c->planned;
    struct attempt attempt = run_attempt(r);
    if (!change_reach(c, &c->new) && change_is_at(c, SOURCE_CHANGE_WRITABLE)) {
        run_recover(r, attempt, "the new source does not answer");
    }
    if (change_is_at(c, SOURCE_CHANGE_BEGUN) && run_ok(r)) {
        change_close_era(c);
    }
    if (change_is_at(c, SOURCE_CHANGE_CLOSED) && run_ok(r)) {
        change_complete_new(c);
    }
    if (change_is_at(c, SOURCE_CHANGE_FOLLOWING) && run_ok(r)) {
        change_decide(c);
    }
    r->must_finish = true;
    c->is_overdue = !run_ok(r) && run_is_overdue(r);
    run_clear_deadline(r);
    if (change_is_at(c, SOURCE_CHANGE_FINAL) && run_ok(r)) {
        run_step(r, "Admit clients; from here on, the change cannot be undone");
        change_open_replica(r, &c->new);
        run_record(r, SOURCE_CHANGE_WRITABLE);
        c->pause = clock_seconds() - c->stopped_at;
    }
    if (change_is_at(c, SOURCE_CHANGE_WRITABLE)) {
        change_tidy_up(c);
    }
    if (change_is_at(c, SOURCE_CHANGE_DONE)) {
        r->change.has_step = false; /* it has ended, so the cluster expects no sign of life */
        change_say_result(c);
    }
    CHECK(!run_ok(r) || r->change.step == SOURCE_CHANGE_DONE);
    if (run_ok(r) || r->options.dry_run) {
        return;
    }
    if (change_is_at(c, SOURCE_CHANGE_FINAL) || change_is_at(c, SOURCE_CHANGE_WRITABLE)) {
        run_explain(
            r,
            "The change is not finished, and cannot be undone. To finish it: holdfast source repair. If %s is lost: holdfast failover HOST",
            c->to);
        return;
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt undoing = run_attempt(r);
    change_runner_undo(c);
    bool undone = !run_recover(r, undoing, "cannot undo the change");
    run_cleanup_end(r, &cleanup);
    if (undone) {
        run_explain(r, "The change was undone: the cluster follows %s.", c->from);
    } else {
        run_explain(
            r,
            "See holdfast history. If the change has not ended there, run: holdfast source repair");
    }
}

/* ---- the beginning ---- */

void change_runner_choose_number(struct run *r)
{
    const struct change *last = changes_newest(run_changes(r));
    r->change.number = last ? last->number + 1 : 1;
}

static void change_choose_runner(struct run *r)
{
    if (getrandom(&r->change.runner, sizeof r->change.runner, 0) != sizeof r->change.runner) {
        run_fail(r, ERROR_system_error, "no random numbers are available");
    }
}

/* An operator may promote a replica that is no candidate, and so has no replication account. A
 * former source may have accounts that were made before the present leader became a member. */
static void change_provide_accounts(struct change_runner *c, const char *address)
{
    struct run *r = c->r;
    struct credential credential;
    LOCAL_STR(check) = mem_printf("CHECK LOGIN AT %s", address);
    if (!run_ok(r) || r->options.unattended ||
        !credential_try(r, c->to, &credential, OWN_ACCOUNTS, nullptr)) {
        return;
    }
    bool renews = credential.users[OWN_REPLICATION][0] && !run_try(r, check) &&
                  server_accounts_omit_a_node(r, &c->new);
    struct accounts_wish wish = {.need = NEEDS_TO_LEAD, .renews = renews, .is_urgent = true};
    if ((renews || credential.is_limited || !credential.exists) &&
        server_accounts_provide(r, &c->new, wish) && !r->options.dry_run &&
        credential_try(r, c->to, &credential, OWN_ACCOUNTS, nullptr) &&
        credential.users[OWN_REPLICATION][0]) {
        run_sql(r, "%s", check);
    }
}

/* The accounts that those have replaced can go now. */
static void change_drop_old_accounts(struct change_runner *c)
{
    struct run *r = c->r;
    struct credential credential;
    struct attempt attempt = run_attempt(r);
    if (!r->options.unattended && c->new.conn &&
        credential_try(r, c->new.name, &credential, OWN_ACCOUNTS, nullptr) &&
        credential.has_old_accounts) {
        server_accounts_provide(r, &c->new, (struct accounts_wish){.need = NEEDS_TO_LEAD});
    }
    run_recover(r, attempt, "the new source keeps its old accounts");
}

void change_runner_run(struct change_runner *c, enum source_change_kind kind, bool force)
{
    struct run *r = c->r;
    CHECK(!r->change.has_step && !r->reverts);
    CHECK(c->planned == (kind == SOURCE_CHANGE_SWITCHOVER));
    CHECK(!c->accepts_loss || kind == SOURCE_CHANGE_FAILOVER); /* only an operator accepts a loss */
    CHECK(!run_ok(r) || c->new.asked_identity);
    LOCAL_BUF(address, RUN_TEXT_MAX);
    snprintf(c->to, sizeof c->to, "%s", c->new.name);
    sql_literal(&address, "", c->to);
    run_hold_signals();
    change_provide_accounts(c, buf_cstr(&address));
    change_choose_runner(r);
    if (!r->options.dry_run) {
        run_sql(r, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " BEGIN %s %s %" PRIu32 "%s",
                r->change.number, r->change.runner, SOURCE_CHANGE_KIND_NAMES[kind],
                buf_cstr(&address), c->new.server_id, force ? " FORCE" : "");
    }
    if (!run_ok(r)) {
        run_explain(r, c->planned ? "No server was changed." : "The source was not changed.");
        return;
    }
    run_say(r, "%s %" PRIu64 ": from %s to %s.",
            r->options.dry_run ? "Dry run of change" : "Change", r->change.number, c->from, c->to);
    run_record(r, SOURCE_CHANGE_BEGUN);
    change_limit_switchover(c);
    backup_sessions_end(r, &c->new); /* from now on, no new backup starts */
    if (c->planned) {
        backup_sessions_end(r, &c->old);
    }
    run_read_changes(r);
    /* See release_with_majority in release.c. */
    if (!c->planned && !c->accepts_loss && run_read_settings(r) && run_mode(r) == MODE_COPY) {
        run_fail(r, ERROR_source_released,
                 "source release has just run, so %s may continue to commit", c->from);
    }
    change_runner_drive(c);
    if (run_ok(r)) {
        change_runner_put_json(c);
        change_drop_old_accounts(c);
    } else {
        change_runner_abandon(r);
    }
}

bool change_runner_take(struct change_runner *c)
{
    struct run *r = c->r;
    r->change.number = changes_newest(run_changes(r))->number;
    change_choose_runner(r);
    run_sql(r, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " TAKE", r->change.number,
            r->change.runner);
    if (!run_read_cluster(
            r)) { /* the old runner may have recorded another step before it was replaced */
        return false;
    }
    const struct change *record = changes_unfinished(run_changes(r));
    if (!record || record->number != r->change.number) {
        return run_fail(r, ERROR_step_refused,
                        "another command has taken over the source change; see holdfast history");
    }
    run_hold_signals();
    r->change.has_step = true;
    r->change.step = record->step;
    snprintf(c->from, sizeof c->from, "%s", record->from);
    snprintf(c->to, sizeof c->to, "%s", record->to);
    c->planned = record->kind == SOURCE_CHANGE_SWITCHOVER;
    return run_ok(r);
}

void change_runner_put_json(struct change_runner *c)
{
    struct run *r = c->r;
    if (!c->judged) {
        json_str(&r->json, "protected", nullptr);
    }
    json_open(&r->json, "change", '{');
    json_u64(&r->json, "number", r->change.number);
    json_str(&r->json, "old", c->from);
    json_str(&r->json, "new", c->to);
    json_str(&r->json, "step",
             r->options.dry_run ? nullptr : SOURCE_CHANGE_STEP_NAMES[r->change.step]);
    json_bool(&r->json, "old_is_replica", c->demoted && !r->options.dry_run);
    if (c->stopped_at > 0 && !r->options.dry_run) {
        json_u64(&r->json, "pause_ms", (uint64_t)(c->pause * 1000));
    } else {
        json_str(&r->json, "pause_ms", nullptr);
    }
    json_close(&r->json, '}');
}

void change_runner_free(struct change_runner *c)
{
    server_close(&c->old);
    server_close(&c->new);
}
