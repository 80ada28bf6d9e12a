/* source_change.c: `holdfast source switch`, `promote` and `resume`: another server becomes the master.
 *
 * Happy path; the cluster records the step on the left when the work on the right is done:
 *
 *     begun      everything was checked
 *     closed     the old master's era has ended; in a switch, the cluster has all its commits
 *     following  the new master has applied the whole era, and waits for ACKs
 *     final      the cluster acknowledges the new master; from here on there is no way back
 *     writable   clients can write on the new master
 *     done       nothing is left to do; after a switch, the old master is a replica
 *
 * Failure modes: before "final", an error or a signal undoes the change. After it, the change can
 * only be finished. If this program dies, `source resume` does the one or the other; a leader with
 * a [failover] account runs it by itself. */
#include "tools/ops/run.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* switch: seconds for the new master to nearly catch up, before anything is changed */
    LEVEL_S = 5,
    /* switch: seconds for the new master to apply the last transactions, while clients cannot
     * write */
    LAST_BIT_S = 3,
    CATCH_UP_S = 600 /* promote: seconds for the new master to apply all that it lacks */
};

struct handover_run {
    struct run *r;
    struct target old, new;
    char from[300], to[300]; /* addresses of the old and the new master */
    /* planned: this is a switch, not a promotion. scheduler: the old master's event scheduler was
     * on. */
    bool planned, scheduler;
    /* when the writes were stopped (clock_seconds), and for how many seconds */
    double stopped_at, pause;
};

static bool step_is(const struct handover_run *h, const char *step)
{
    return !strcmp(h->r->step, step);
}

/* Connects to a server unless it is connected. Then takes the named lock that lets only one
 * holdfast process change the server's role, by force if needed (see server_claim). */
static bool handover_reach(struct run *r, struct target *t, const char *address)
{
    return (t->conn || server_open(r, t, address)) && server_claim(r, t, true);
}

/* ---- the way forward ---- */

static void handover_close_era(struct handover_run *h)
{
    struct run *r = h->r;
    server_set_read_only(r, &h->new);
    server_install_plugin(r, &h->new);
    if (h->planned) {
        run_say(r, "Stop the writes on the old master:");
        handover_reach(r, &h->old, h->from);
        h->stopped_at = clock_seconds();
        server_stop_writes(r, &h->old);
        server_await_followed(r, &h->old);
    }
    run_record(r, "closed");
}

static void handover_complete_new(struct handover_run *h)
{
    struct run *r = h->r;
    struct patience p = h->planned
                            ? (struct patience){.began = clock_seconds(), .limit = LAST_BIT_S}
                            : run_patience(r, CATCH_UP_S);
    run_look(r);
    run_say(r, "The binlog of %s ends at %s: no node acknowledges anything after that.", h->from,
            run_status(r, "committed_position"));
    run_say(r, "Bring %s to that end, and follow it:", h->to);
    server_catch_up(r, &h->new, &p, !h->planned);
    server_change(r, &h->new, "STOP %s", target_replica_word(&h->new));
    /* The cluster copies the new master's current file from its beginning, so begin an empty one.
     */
    server_change(r, &h->new, "FLUSH LOCAL BINARY LOGS");
    server_wait_for_acks(r, &h->new, false);
    run_record(r, "following");
}

static void handover_decide(struct handover_run *h)
{
    struct run *r = h->r;
    server_await_followed(r, &h->new);
    /* Somebody may have made the old master writable again. */
    if (h->planned && !r->cli->dry_run && server_ask(r, &h->old, "SELECT @@GLOBAL.read_only")) {
        if (!value_is_yes(result_value(&r->rows, 0, 0, NULL)) ||
            (server_look(r, &h->old) && gtid_brings_more(r->work.held, h->old.has))) {
            run_fail(r, "%s has not stayed read-only", h->from);
        }
    }
    run_record(r, "final");
}

/* `source rewind` may have cut transactions from this MariaDB server's binlog. Moves the server's
 * GTID sequence number past them. Otherwise the server would reuse their GTIDs, and a replica that
 * has the cut transactions would look like a correct one. */
static void handover_skip_cut_numbers(struct run *r, struct target *t)
{
    struct gtid first, newest;
    uint64_t last;
    for (size_t i = 0; t->flavour == FLAVOUR_MARIADB && i < r->changes.nrows; i++) {
        const char *cut = rows_cell(&r->changes, i, "Cut");
        while (gtid_next_cut(&cut, &first, &last) && first.server == t->server_id &&
               server_look(r, t)) {
            if (!gtid_set_newest(t->has, first.domain, &newest) || newest.gno < last) {
                server_change(r, t, "SET SESSION gtid_domain_id = %" PRIu32, first.domain);
                server_change(r, t, "SET SESSION gtid_seq_no = %" PRIu64, last + 1);
                server_change(r, t, "DROP TABLE IF EXISTS mysql.holdfast_commits_something");
                server_ask(r, t, "SET SESSION gtid_domain_id = DEFAULT");
            }
        }
    }
}

/* Makes the server that the cluster follows a protected master that takes writes. */
static void handover_open(struct run *r, struct target *t)
{
    if (server_look(r, t) && t->channels) { /* a restart may have started its replication again */
        server_change(r, t, "STOP %s", target_replica_word(t));
        server_change(r, t, "RESET %s ALL", target_replica_word(t));
    }
    /* Replicas often do not sync at each commit, so make the new master sync. Skip that if the
     * cluster has recorded a doubt that the old master was safe (see era_end.doubt). */
    if (!rows_cell(&r->changes, 0, "Doubt")[0] &&
        !value_is_yes(server_value(
            r, t, "SELECT @@sync_binlog = 1 AND @@innodb_flush_log_at_trx_commit = 1"))) {
        server_change(r, t, "SET %s sync_binlog = 1, innodb_flush_log_at_trx_commit = 1",
                      t->persists ? "PERSIST" : "GLOBAL");
    }
    server_wait_for_acks(r, t, true);
    server_await_followed(r, t);
    handover_skip_cut_numbers(r, t);
    server_allow_writes(r, t);
}

/* Enables scheduled events on the new master: a replica has them, but disabled. Only the old master
 * knows which of them should run. So after a promotion this function only prints the statements. */
static void handover_move_events(struct handover_run *h)
{
    struct run *r = h->r;
    LOCAL_BUF(all, RUN_TEXT_MAX);
    server_ask(r, h->planned ? &h->old : &h->new,
               "SELECT EVENT_SCHEMA, EVENT_NAME, SUBSTRING_INDEX(DEFINER, '@', -1) AS Host, "
               "LEFT(DEFINER, CHAR_LENGTH(DEFINER) - LOCATE('@', REVERSE(DEFINER))) AS User "
               "FROM information_schema.EVENTS WHERE STATUS LIKE '%s'",
               h->planned ? "ENABLED" : "%SIDE_DISABLED");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        /* without DEFINER the event would run with our privileges from now on */
        sql_literal(&all, "ALTER DEFINER = ", rows_cell(&r->rows, i, "User"));
        sql_literal(&all, "@", rows_cell(&r->rows, i, "Host"));
        sql_name(&all, " EVENT ", rows_cell(&r->rows, i, "EVENT_SCHEMA"));
        sql_name(&all, ".", rows_cell(&r->rows, i, "EVENT_NAME"));
        buf_str_nul(&all, " ENABLE");
    }
    for (size_t at = 0; !all.err && at < all.len; at += strlen((char *)all.data + at) + 1) {
        const char *sql = (char *)all.data + at;
        if (!h->planned || !server_change(r, &h->new, "%s", sql)) {
            run_recover(r, "cannot enable an event");
            report_warn("an event does not run on %s. If it should, run there: %s", h->to, sql);
        }
    }
    if (h->scheduler) {
        server_change(r, &h->new, "SET GLOBAL event_scheduler = ON");
    } else if (!h->planned &&
               server_value(
                   r, &h->new,
                   "SELECT 1 FROM information_schema.EVENTS WHERE @@event_scheduler = 'OFF'")[0]) {
        report_warn("no event runs on %s until you run there: SET GLOBAL event_scheduler = ON",
                    h->to);
    }
}

/* Kills the client sessions on a MariaDB server. read_only does not stop administrators: their
 * writes wait for our FLUSH TABLES WITH READ LOCK, and would run as soon as it is released. */
static void handover_end_sessions(struct run *r, struct target *t)
{
    LOCAL_STR(ids) = mem_str(server_value(
        r, t,
        "SELECT GROUP_CONCAT(ID) FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() "
        "AND USER <> 'system user' AND COMMAND NOT IN ('Daemon', 'Binlog Dump')"));
    run_say(r, "  %s> KILL ..., for each client;", t->name);
    for (char *rest = ids, *id; !r->cli->dry_run && run_ok(r) && (id = strsep(&rest, ","));) {
        if (id[0] && !server_ask(r, t, "KILL %s", id) && t->conn) {
            run_recover(r, NULL); /* that client has just left */
        }
    }
}

static void handover_demote_old(struct handover_run *h)
{
    struct run *r = h->r;
    struct target *t = &h->old;
    run_say(r, "Make the old master a replica:");
    if (!r->cli->dry_run && server_has_no_waiting_commits(r, t) && server_stop_writes(r, t) &&
        server_look(r, t) && run_look_at_status(r) && gtid_brings_more(r->work.held, t->has)) {
        run_fail(r, "it has transactions of its own: holdfast source check %s", t->name);
    }
    if (t->locked) {
        handover_end_sessions(r, t);
    }
    if (r->cli->dry_run) {
        run_say(r, "  as holdfast source rejoin %s does", t->name);
        return;
    }
    server_follow_node(r, t);
    struct patience p = run_patience(r, LEVEL_S);
    while (server_look(r, t) && !t->running) {
        run_wait(r, &p, "%s does not replicate yet. %s", t->name, t->io_error);
    }
}

/* The last step: moves the scheduled events, and after a switch makes the old master a replica.
 * Clients are writing already, so an error on a server is only a warning. Returns true if the old
 * master is a replica now. */
static bool handover_tidy_up(struct handover_run *h)
{
    struct run *r = h->r;
    bool demoted = h->planned;
    if (!run_set(r, "protect", "on")) {
        return false;
    }
    if (h->planned) {
        handover_reach(r, &h->old, h->from);
    }
    handover_move_events(h);
    run_recover(r, "check the scheduled events on the new master");
    if (h->planned) {
        handover_demote_old(h);
        demoted = !run_recover(r, "the old master is not a replica");
    }
    run_record(r, "done");
    return demoted;
}

static void handover_say_result(struct handover_run *h, bool demoted)
{
    struct run *r = h->r;
    if (r->cli->dry_run) {
        run_done(r, "%s can become the master. Nothing was changed.", h->to);
        return;
    }
    run_say(r, "%s", "");
    if (!h->new.persists && !value_is_yes(run_setting(r, "start_read_only"))) {
        run_say(
            r,
            "For their next start, set read_only = OFF in the configuration file of %s, and ON in that of %s.",
            h->to, h->from);
    }
    if (!h->new.persists && h->new.flavour == FLAVOUR_MYSQL) {
        run_say(
            r,
            "Move the semi-sync lines from the old master's configuration file to the new one's.");
    }
    if (!demoted) {
        run_say(r, "Do not start %s yet. If it runs with commits that hang, end it with SIGKILL.",
                h->from);
        run_say(r, "Then, on its machine: holdfast source rewind --data-dir DIR");
        run_say(r,
                "For each replica that was connected to it directly: holdfast source rejoin HOST");
    } else if (h->stopped_at > 0) {
        run_say(r, "Clients could not write for %.0f ms.", h->pause * 1000);
    }
    run_done(r, "%s is the master, and is protected (change %" PRIu64 ").", h->to, r->number);
}

/* ---- the way back ---- */

static void handover_undo(struct handover_run *h)
{
    struct run *r = h->r;
    run_say(r, "Undo the change:");
    run_record(r, "undoing");
    run_look(r);
    /* Open new connections, because the existing ones may be broken. Restore the old master first,
     * because clients are waiting for it. */
    if (value_is_yes(rows_cell(&r->changes, 0, "Stops_old")) && server_open(r, &h->old, h->from) &&
        server_claim(r, &h->old, true)) {
        if (!h->planned) { /* an earlier, unfinished handover left it read-only */
            handover_open(r, &h->old);
        } else if (server_await_followed(r, &h->old)) {
            server_allow_writes(r, &h->old);
        }
        if (h->scheduler) {
            server_change(r, &h->old, "SET GLOBAL event_scheduler = ON");
        }
    }
    if (!step_is(h, "undoing")) {
        return;
    }
    bool writable = !run_recover(r, "the old master does not take writes");
    server_open(r, &h->new, h->to);
    server_claim(r, &h->new, true);
    server_end_semi_sync(r, &h->new);
    if (h->new.channels) {
        server_change(r, &h->new, "START %s", target_replica_word(&h->new));
    }
    run_recover(r, "the chosen server does not replicate; holdfast source rejoin mends that");
    if (!writable) {
        run_fail(r, "if %s is lost: holdfast source promote %s", h->from, h->to);
    }
    run_record(r, "undone");
}

/* Runs the handover from the step that is recorded to its end. */
static void handover_drive(struct handover_run *h)
{
    struct run *r = h->r;
    if (!handover_reach(r, &h->new, h->to) && step_is(h, "writable")) {
        run_recover(r, "the new master does not answer");
    }
    if (step_is(h, "begun") && run_ok(r)) {
        handover_close_era(h);
    }
    if (step_is(h, "closed") && run_ok(r)) {
        handover_complete_new(h);
    }
    if (step_is(h, "following") && run_ok(r)) {
        handover_decide(h);
    }
    r->must_finish = true;
    if (step_is(h, "final") && run_ok(r)) {
        run_say(r, "Let the clients in; from here on there is no way back:");
        handover_open(r, &h->new);
        run_record(r, "writable");
        h->pause = clock_seconds() - h->stopped_at;
    }
    if (step_is(h, "writable")) {
        handover_say_result(h, handover_tidy_up(h));
    }
    if (run_ok(r) || r->cli->dry_run) {
        return;
    }
    LOCAL_STR(why) = mem_str(r->error);
    run_recover(r, NULL);
    if (step_is(h, "final") || step_is(h, "writable")) {
        run_fail(
            r,
            "%s\nThe change is not finished, and cannot be undone. To finish it: holdfast source resume. If %s is lost: holdfast source promote HOST",
            why, h->to);
        return;
    }
    handover_undo(h);
    if (run_recover(r, "cannot undo the change")) {
        run_fail(
            r,
            "%s\nSee holdfast source changes. If the change has not ended there, run: holdfast source resume",
            why);
    }
    run_fail(r, "%s\nThe change was undone: the cluster follows %s.", why, h->from);
}

/* ---- the commands ---- */

/* Waits until the new master has nearly caught up. During the switch, clients cannot write while it
 * applies the rest. */
static void handover_await_level(struct run *r, struct target *t)
{
    const double CLOSE_S = 0.2;
    struct patience p = run_patience(r, LEVEL_S);
    double began;
    if (!run_ok(r)) {
        return;
    }
    do {
        began = clock_seconds();
    } while (run_look_at_status(r) && server_catch_up(r, t, &p, false) &&
             clock_seconds() - began > CLOSE_S && run_wait(r, &p, "%s does not keep up", t->name));
    if (run_recover(r, "it does not catch up")) {
        run_fail(r, "%s is behind; --wait SECONDS waits longer for it", t->name);
    }
}

static void handover_check(struct handover_run *h)
{
    struct run *r = h->r;
    bool answers = !strcmp(run_status(r, "source_phase"), "streaming");
    if (h->planned && run_is_changing(r)) {
        run_fail(r, "another change of the master is not finished; see holdfast source changes");
    } else if (h->planned && !answers) {
        run_fail(
            r,
            "the cluster does not get the binlog of %s. If that server is lost: holdfast source promote",
            h->from);
    } else if (h->planned && !value_is_yes(run_setting(r, "protect")) &&
               !value_is_yes(run_status(r, "source_status"))) {
        run_fail(r, "%s is not protected. Run first: holdfast source protect %s", h->from, h->from);
    } else if (!h->planned && answers && !r->cli->force && !r->cli->unattended) {
        run_fail(
            r,
            "%s still answers. For a planned change: holdfast source switch. If it hangs, --force promotes all the same",
            h->from);
    }
    candidate_choose(r, &h->new, h->planned);
    if (!h->planned) {
        const char *fault = run_status(r, "source_fenced_reason");
        if (run_ok(r) && !value_is_yes(run_status(r, "source_fenced")) &&
            !cli_confirm(
                r->cli,
                "Careful: %s. It may have commits that the cluster lacks. Is %s dead, or out of the clients' reach?",
                fault, h->from)) {
            run_fail(
                r,
                "%s. It may have commits that the cluster lacks. Make sure that %s is dead, or out of the clients' reach; then give --yes",
                fault, h->from);
        }
        return;
    }
    if (run_ok(r) && !r->cli->dry_run && !value_is_yes(run_status(r, "failover_account")) &&
        !cli_confirm(
            r->cli,
            "The nodes have no [failover] account. If this command is killed, clients cannot write until somebody runs holdfast source resume. Continue?")) {
        run_fail(
            r,
            "the nodes have no [failover] account (man holdfast.conf). So if this command is killed, clients cannot write until somebody runs holdfast source resume. --yes accepts that");
    }
    server_open(r, &h->old, h->from);
    candidate_check_master(r, &h->old);
    h->scheduler = value_is_yes(server_value(r, &h->old, "SELECT @@GLOBAL.event_scheduler"));
    handover_await_level(r, &h->new);
}

static void handover_begin(struct run *r)
{
    struct handover_run h = {.r = r, .planned = !strcmp(r->cli->command->name, "source switch")};
    struct steps signals;
    LOCAL_BUF(address, RUN_TEXT_MAX);
    snprintf(h.from, sizeof h.from, "%s", run_status(r, "source"));
    r->number = strtoull(rows_cell(&r->changes, 0, "Number"), NULL, 10) + 1;
    handover_check(&h);
    snprintf(h.to, sizeof h.to, "%s", h.new.name);
    sql_literal(&address, "", h.to);
    steps_begin(&signals, r->cli, NULL); /* signals stay blocked until the program ends */
    if (!r->cli->dry_run) {
        run_sql(r, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " BEGIN %s %s%s", r->number,
                r->runner,
                h.planned            ? "switch"
                : r->cli->unattended ? "auto"
                                     : "promote",
                buf_cstr(&address),
                h.scheduler     ? " WITH SCHEDULER"
                : r->cli->force ? " FORCE"
                                : "");
    }
    if (run_ok(r)) {
        run_say(r, "%s %" PRIu64 ": from %s to %s.",
                r->cli->dry_run ? "Dry run of change" : "Change", r->number, h.from, h.to);
        run_record(r, "begun");
        handover_drive(&h);
    } else {
        LOCAL_STR(why) = mem_str(r->error);
        snprintf(r->error, sizeof r->error, "%s\nNo server was changed.", why);
    }
    target_close(&h.old);
    target_close(&h.new);
}

int cmd_source_handover(struct cli *cli)
{
    if (!cli->best && cli->nwords != 1) {
        return report_usage("%s: name one server, or give --best", cli->command->name);
    }
    return run_command(cli, true, handover_begin);
}

/* With start_read_only=on a master that was restarted takes no writes, until a majority has
 * confirmed that it is still the master. A master that a person has made read-only stays so. */
static void resume_restarted_master(struct run *r)
{
    LOCAL_TARGET(t);
    if (value_is_yes(run_setting(r, "start_read_only")) &&
        value_is_yes(run_setting(r, "protect")) && server_open(r, &t, run_status(r, "source")) &&
        server_was_restarted(r, &t) && server_claim(r, &t, false) && run_look(r) &&
        !run_is_changing(r) && server_is_source(r, &t)) {
        server_await_followed(r, &t);
        server_wait_for_acks(r, &t, true);
        server_allow_writes(r, &t);
        run_done(r, "%s was restarted. It is still the master, and takes writes again.", t.name);
    } else if (!r->cli->unattended) {
        run_done(r, "No change of the master is unfinished.");
    }
}

static void handover_resume(struct run *r)
{
    struct handover_run h = {.r = r};
    struct steps signals;
    if (!run_is_changing(r)) {
        resume_restarted_master(r);
        return;
    }
    r->number = strtoull(rows_cell(&r->changes, 0, "Number"), NULL, 10);
    run_sql(r, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " TAKE", r->number, r->runner);
    if (!run_look(r)) { /* the old runner may have recorded another step before it was replaced */
        return;
    }
    steps_begin(&signals, r->cli, NULL);
    snprintf(r->step, sizeof r->step, "%s", rows_cell(&r->changes, 0, "Step"));
    snprintf(h.from, sizeof h.from, "%s", rows_cell(&r->changes, 0, "Old"));
    snprintf(h.to, sizeof h.to, "%s", rows_cell(&r->changes, 0, "New"));
    h.planned = !strcmp(rows_cell(&r->changes, 0, "Kind"), "switch");
    h.scheduler = value_is_yes(rows_cell(&r->changes, 0, "Scheduler"));
    bool final = step_is(&h, "final") || step_is(&h, "writable"), undoing = step_is(&h, "undoing");
    run_say(r, "Change %" PRIu64 " from %s to %s was left at the step \"%s\".", r->number, h.from,
            h.to, r->step);
    if ((final || undoing) && strcmp(run_status(r, "source"), final ? h.to : h.from) != 0) {
        run_record(r, final ? "done" : "undone");
        run_done(r, "Somebody has set another source since then, so no server was changed.");
    } else if (undoing || (h.planned && !final)) {
        r->must_finish = true;
        handover_undo(&h);
        run_done(r, "The change was undone: the cluster follows %s.", h.from);
    } else {
        handover_drive(&h);
    }
    target_close(&h.old);
    target_close(&h.new);
}

int cmd_source_resume(struct cli *cli)
{
    return run_command(cli, true, handover_resume);
}

int cmd_source_changes(struct cli *cli)
{
    enum { FOR_PEOPLE = 9 }; /* columns in the table for people; the later ones are for programs */
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW SOURCE CHANGES", &r);
    if (!rv && r.nrows && !cli->json) {
        out_columns(&cli->out, &r, FOR_PEOPLE, TITLES_HUMAN, 0);
    } else if (!rv) {
        cli_print_rows(cli, &r,
                       "The master has not been changed by source switch or source promote.");
    }
    return rv;
}
