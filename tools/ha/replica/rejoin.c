/* rejoin.c: `holdfast replica rejoin HOST` makes an old source, or one of its replicas, a replica
 * of a node, and proves that it equals the source.
 *
 * Happy path: the server has no transaction that the cluster is missing, or only harmless ones. It
 * replicates until it has caught up. Then its data is compared with the source's (compare.h): after
 * a crash, equal GTIDs do not prove equal tables. Only then may clients connect. If that comparison
 * would load the source too much, the server rejoins as a suspect, and a verification finishes it.
 *
 * With --allow-errant the server may also have local writes, which an operator has reverted. All
 * its data is compared then, and their GTIDs are accepted only afterwards.
 *
 * The leader runs it automatically for an old source that has passed its gate, and for a candidate
 * that has crashed or was left behind by a source change. Such a candidate keeps its own source.
 *
 * Failure modes: a server with errant transactions is refused before anything is changed. If
 * its data differs, replication is stopped, and the server stays offline. The cluster
 * stores such a refusal, shows it as a problem, and does not try again. */
#include "tools/ha/replica/procedures.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/demotion.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/rows/verify/compare.h"
#include "tools/rows/verify/cut.h"
#include "tools/rows/verify/results.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_TABLES_DIFFER \
    "%s has transactions that %s (%s), so its tables differ from the source's.\n" \
    "holdfast check %s lists them."
#define MSG_SUSPECT \
    "%s is a replica of %s. It is suspect, because %s. It is neither a candidate nor a donor until %s has compared it with the source."
/* clang-format on */

constexpr int CATCH_UP_S = 3600;
constexpr int NAMED_MAX = 300; /* max bytes of GTIDs in a message */

/* Returns the errant transactions that would make the server differ, if they change data.
 *
 * On MariaDB, older ones are usually the load of a dump. That is not so if a former source wrote
 * them. Example: db1 dies with the unacknowledged 0-1-91, and commits it at its next start. It
 * replicates 0-2-91 and 0-2-92 from the new source. Now its newest GTID looks right.
 * Later transactions hide a local write on a replica in the same way. So if the server was
 * refused, all its local transactions are returned, however old they are. */
static struct gtid_set *rejoin_find_suspects(struct run *r, const struct difference *d)
{
    struct gtid pair;
    bool newest;
    if (d->server->dialect.has_gtid_sets) {
        return gtid_set_copy(d->errant);
    }
    bool is_refused = known_server_find(r, d->server->server_id).refusal[0];
    struct gtid_set *suspects = gtid_set_new(FLAVOUR_MARIADB);
    for (size_t at = 0; gtid_set_next(d->server->has, &at, &pair, &newest);) {
        if (!gtid_set_contains(r->held, &pair) &&
            (newest || changes_that_replaced(run_changes(r), pair.server) ||
             (is_refused && pair.server == d->server->server_id))) {
            (void)gtid_set_add(suspects, &pair);
        }
    }
    return suspects;
}

/* Returns the errant GTIDs that were accepted earlier, and those in `allowed` (may be NULL). */
static struct gtid_set *rejoin_accepted(struct run *r, const struct server *s,
                                        const struct gtid_set *allowed)
{
    struct known_server k = known_server_find(r, s->server_id);
    struct gtid_set *accepted = gtid_set_new(s->dialect.flavour);
    if (!k.status.replaced_by) {
        (void)gtid_set_parse(accepted, k.accepted, strlen(k.accepted), nullptr);
    }
    if (allowed) {
        (void)gtid_set_union(accepted, allowed);
    }
    return accepted;
}

/* *differs: trying again will not help. */
static bool rejoin_check_gtids(struct run *r, struct server *s, const struct gtid_set *allowed,
                               bool *differs)
{
    LOCAL_BUF(named, RUN_TEXT_MAX);
    if (!server_look(r, s) || !run_read_status_and_gtids(r)) {
        return false;
    }
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    LOCAL_GTIDS(suspects) = rejoin_find_suspects(r, &d);
    LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), s->has, r->held);
    LOCAL_GTIDS(accepted) = rejoin_accepted(r, s, allowed);
    /* A MariaDB server that is not a replica yet would ask for what follows its newest GTID. */
    bool unservable = s->dialect.has_gtid_domains && d.diverges && !s->channels;
    enum errant_kind kind = cut || unservable ? ERRANT_CHANGES_DATA
                                              : errant_classify(r, s, suspects, accepted, nullptr);
    s->errant_is_accepted = kind == ERRANT_HARMLESS;
    if (kind != ERRANT_HARMLESS) {
        *differs = kind == ERRANT_CHANGES_DATA;
        errant_put_gtids(s, d.n_errant ? d.errant : cut, NAMED_MAX, &named);
        LOCAL_GTIDS(local) = errant_local_gtids(s);
        if (!cut && !unservable && gtid_set_subset(suspects, local) &&
            !known_server_find(r, s->server_id).status.replaced_by) {
            return run_fail(
                r, ERROR_errant_transactions,
                "%s has transactions that the cluster does not hold (%s), so its tables may differ from the source's.\n"
                "holdfast check %s lists them. To keep the server, revert their changes there, and run: holdfast replica rejoin %s --allow-errant",
                s->name, buf_cstr(&named), s->name, s->name);
        }
        run_fail(r, cut ? ERROR_cut_transactions : ERROR_errant_transactions, MSG_TABLES_DIFFER,
                 s->name, cut ? "were cut from the old source" : "the cluster does not hold",
                 buf_cstr(&named), s->name);
    }
    return run_ok(r);
}

/* Stops the replication of a server that has read transactions which a rewind has cut from the old
 * source. A direct replica of that source reconnects as soon as the old source admits clients. It
 * would keep the rows of the cut transactions, and no error would say so. */
static void rejoin_check_replica(struct run *r, const char *address, void *arg)
{
    const struct server *old = arg;
    bool differs;
    LOCAL_SERVER(s);
    if (!strcmp(address, old->name) || !strcmp(address, run_status(r, STATUS_source))) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    if (!server_open(r, &s, address)) {
        run_recover(r, attempt, "a server was not checked for the cut transactions");
        return;
    }
    LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), s.has, r->held);
    cut = cut ? cut : changes_find_cut(run_changes(r), s.received, r->held);
    if (cut && s.channels && replica_stop(r, &s)) {
        if (rejoin_check_gtids(r, &s, nullptr, &differs)) {
            run_fail(
                r, ERROR_cut_transactions,
                "%s has cut transactions in its relay log. Do not start its replication; holdfast replica rejoin %s discards them",
                s.name, s.name);
        } else {
            run_explain(r, "To rebuild it: holdfast replica add %s --replace", s.name);
        }
        run_recover(r, attempt, "replication is stopped on a server");
        json_str(&r->json, nullptr, s.name);
    }
}

/* ---- the procedure ---- */

struct rejoining {
    struct run *r;
    const struct rejoin_options *options;
    struct server *s;
    struct known_server known;
    enum compare_scope scope;
    struct recording recording;
    const struct gtid_set *errant; /* to accept if the data is equal; NULL: none */
    bool may_be_restored;   /* from a backup; it then gets the mark `filtered` (missing_rows.h) */
    bool is_filtered;       /* it has that mark, and this run is to remove it */
    const char *unfinished; /* see struct compare_verdict */
    bool differs;           /* the run has failed, and trying again will not help */
};

static void rejoin_check_cluster(struct run *r, const struct server *s)
{
    if (server_is_source(r, s)) {
        run_fail(r, ERROR_is_source, "%s is the source%s", s->name,
                 s->channels ? ", or has its server_id" : "");
    }
    run_check_no_change(r);
    if (known_server_find(r, s->server_id).durability == SYNC_UNRECOVERED) {
        run_fail(r, ERROR_needs_recovery,
                 "%s lost writes when its host crashed, and its gate has not recovered it yet",
                 s->name);
    }
    known_server_check_uuid(r, s);
    if (s->has_named_channel) {
        run_fail(
            r, ERROR_several_channels,
            "%s replicates over several channels, or a named channel; point the right one at a node manually",
            s->name);
    }
}

/* An address may lead to another server by now. And an old source that has not passed its gate may
 * still have commits that wait. */
static void rejoin_check_unattended(struct rejoining *j)
{
    if (strcmp(j->known.address, j->s->name) != 0 || j->known.status.state == STATE_DEPOSED ||
        j->known.status.state == STATE_DETACHED) {
        run_fail(j->r, ERROR_other_server, "%s is not the server that is waiting to rejoin",
                 j->s->name);
    }
}

/* MariaDB: does gtid_slave_pos name one of the server's own commits, but not its last? That
 * happens if a replica's backup is restored beside the server's binlog files. */
static bool rejoin_position_looks_restored(const struct server *s)
{
    struct gtid applied, logged;
    for (size_t at = 0; s->applied && gtid_set_next(s->applied, &at, &applied, nullptr);) {
        if (applied.server == s->server_id && gtid_set_newest(s->has, applied.domain, &logged) &&
            logged.server == s->server_id && logged.gno > applied.gno) {
            return true;
        }
    }
    return false;
}

/* Returns the transactions that --allow-errant applies to, or NULL. Those of an old source are its
 * unacknowledged tail, and the GTIDs of another server are not ours to fill in. */
static struct gtid_set *rejoin_find_allowed(const struct rejoining *j)
{
    if (!run_ok(j->r) || !j->options->allow_errant || j->known.status.replaced_by) {
        return nullptr;
    }
    LOCAL_GTIDS(local) = errant_local_gtids(j->s);
    (void)gtid_set_subtract(local, j->r->held);
    return gtid_set_is_empty(local) ? nullptr : gtid_set_copy(local);
}

static void rejoin_choose_scope(struct rejoining *j)
{
    struct run *r = j->r;
    const struct change *change = changes_that_replaced(run_changes(r), j->s->server_id);
    j->is_filtered = r->options.unattended ? missing_rows_check(r, j->s) == MISSING_ROWS_MARKED
                                           : missing_rows_check_before_move(r, j->s);
    j->may_be_restored = !j->options->no_checksum && !r->options.unattended &&
                         j->known.status.replaced_by && rejoin_position_looks_restored(j->s);
    j->is_filtered = j->is_filtered || j->may_be_restored || j->errant;
    /* It may be meant to differ, and a comparison would stop its replication. */
    if (j->is_filtered && missing_rows_has_cause(r, j->s)) {
        report_warn(
            "%s has a replication filter, or a setting that skips changes. It cannot become a candidate until you remove that, and run this command again",
            j->s->name);
        j->is_filtered = false;
    }
    if (j->options->no_checksum && j->options->allow_errant) {
        run_fail(r, ERROR_needs_comparison,
                 "--allow-errant compares all data, so it cannot be combined with --no-checksum");
    } else if (j->options->no_checksum && j->is_filtered) {
        run_fail(r, ERROR_needs_comparison, "%s has to be compared: " KNOWN_SERVER_FILTERED,
                 j->s->name);
    } else if (j->options->no_checksum) {
        j->scope = COMPARE_NOTHING;
    } else if (j->is_filtered || j->errant || j->known.unfinished & UNFINISHED_BUILD ||
               missing_rows_may_lack_rows(r, j->s)) {
        j->scope = COMPARE_ALL;
    } else if (j->known.status.replaced_by) { /* the cluster may have forgotten so old a change */
        j->scope = change ? compare_scope_after(change) : COMPARE_ALL;
    }
    /* The leader must not load the source with a full comparison. It marks the server instead,
     * which is then no candidate until the background verification has covered it. */
    if (j->scope == COMPARE_ALL && r->options.unattended &&
        !(j->known.unfinished & UNFINISHED_BUILD) && (change || !j->known.status.replaced_by) &&
        results_come_automatically(r)) {
        known_server_suspect(r, j->s->server_id);
        j->is_filtered = false;
        j->scope = j->known.status.replaced_by ? compare_scope_after(change) : COMPARE_NOTHING;
    }
    /* Without a gate, a crash may be older than the cluster's first check of the server. */
    bool may_have_crashed = missing_rows_may_have_crashed(r, j->s) ||
                            (j->known.status.startup != STARTUP_GATE && !r->options.unattended);
    if (!j->options->no_checksum && j->scope == COMPARE_NOTHING &&
        (may_have_crashed || j->known.refusal[0]) && compare_has_unsafe_tables(r, j->s)) {
        j->scope = COMPARE_AFTER_CRASH;
    }
    /* Now, because a privilege that arrives by replication does not count for this session. */
    compare_check_privileges(r, j->s, j->scope);
    if (j->scope == COMPARE_ALL && r->options.unattended) {
        j->differs = run_ok(r);
        run_fail(
            r, ERROR_needs_comparison,
            "%s may be missing rows, so all tables have to be compared. That puts load on the source, so an operator has to start it",
            j->s->name);
    }
}

static void rejoin_replicate(struct rejoining *j)
{
    struct run *r = j->r;
    struct server *s = j->s;
    semi_sync_check_acks_not_needed(r, s);
    rejoin_check_gtids(r, s, j->errant, &j->differs);
    if (run_ok(r) && !j->errant && !gtid_set_subset(s->has, r->held)) {
        report_warn(
            "%s has errant transactions, such as a FLUSH or the load of a dump: holdfast check %s lists them",
            s->name, s->name);
    }
    /* Mark the server first. The next steps erase the evidence of a restored backup, so if one of
     * them fails, a second rejoin could not detect it. */
    if (j->may_be_restored && known_server_suspect(r, s->server_id)) {
        run_say(r, "%s may have been restored from a backup, so all tables have to be compared.",
                s->name);
    }
    if (j->errant && known_server_suspect(r, s->server_id)) {
        run_say(r, "%s has errant transactions, so all tables have to be compared.", s->name);
    }
    run_step(r, "Make %s a replica", s->name);
    if (!s->channels) {
        events_disable_on_old_source(r, s);
        missing_rows_mark_replicas_of(r, s);
    }
    if (j->is_filtered) {
        replica_lift_account_limit(r, s);
    }
    if (j->known.candidate && !s->channels) {
        strict_gtids_suspend(r, s, run_policy(r));
    }
    if (run_ok(r)) {
        replica_follow_node(r, s);
    }
}

/* Takes back what a source change did to a candidate, if that change could not. */
static void rejoin_restore_replica(struct rejoining *j)
{
    if (j->known.status.state == STATE_INTERRUPTED) {
        barrier_disarm(j->r, j->s);
        semi_sync_switch_off(j->r, j->s);
    }
    if ((j->known.status.state == STATE_INTERRUPTED || j->scope != COMPARE_NOTHING) &&
        !j->s->running) {
        replica_start(j->r, j->s);
    }
    /* Fail early if it cannot connect: nobody can repair the server while this run holds it. */
    if (j->scope != COMPARE_NOTHING) {
        replica_await_running(j->r, j->s, j->r->node->timeout);
    }
}

/* Differences are recorded like those of holdfast verify, so that an operator can waive them, and a
 * rebuild does not destroy them unnoticed. */
static void rejoin_compare(struct rejoining *j, const struct change *change)
{
    struct run *r = j->r;
    struct recording *rec = &j->recording;
    *rec = (struct recording){.r = r, .replica = j->s, .kind = OPERATOR_FULL};
    if (j->scope == COMPARE_ALL) {
        recording_begin(rec, false);
    } else if (j->scope != COMPARE_NOTHING) {
        results_read(r, j->s->server_id, &rec->stored, &rec->now);
    }
    struct compare_verdict verdict;
    compare_with_source(
        r, j->s, &(struct compare_request){j->scope, change, &rec->stored.objects, &rec->ahead},
        &verdict);
    j->differs = verdict.is_final;
    j->unfinished = verdict.unfinished;
    if (j->unfinished) {
        known_server_suspect(r, j->s->server_id);
    }
    if (j->errant && !run_ok(r)) {
        run_explain(
            r,
            "The errant transactions are not accepted, so the next rejoin needs --allow-errant too");
    }
    for (size_t i = 0; i < rec->ahead.n; i++) {
        rec->ahead.all[i].by_rejoin = j->scope != COMPARE_ALL;
    }
    if (rec->ahead.n || (rec->stored.objects.n && j->known.refusal[0])) {
        struct cleanup cleanup = run_cleanup_begin(r);
        if (j->scope != COMPARE_ALL) {
            rec->kind = OPERATOR_PARTIAL;
            rec->tables = "";
            rec->is_rejoin = !j->unfinished;
            recording_begin(rec, false);
        }
        recording_save(rec);
        run_cleanup_end(r, &cleanup);
    }
}

static void rejoin_prove(struct rejoining *j, bool keeps_source)
{
    struct run *r = j->r;
    CHECK(!r->options.dry_run);
    CHECK(!r->options.unattended || j->scope != COMPARE_ALL); /* that would load the source */
    struct server *s = j->s;
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    if (!s->delay && (!keeps_source || j->scope != COMPARE_NOTHING)) {
        if (replica_catch_up(r, s, &w, false) && j->errant) {
            strict_gtids_await_next(r, s);
        }
        j->differs = j->differs ||
                     (s->apply_failed && !channel_is_unreadable(s) && !channel_has_met_leftover(s));
    }
    const struct change *change = j->known.status.replaced_by
                                      ? changes_that_replaced(run_changes(r), s->server_id)
                                      : nullptr;
    bool rewound = change && change->cut[0];
    if (run_ok(r)) {
        rejoin_compare(j, change);
    }
    if (!keeps_source) {
        rejoin_check_gtids(r, s, j->errant, &j->differs);
    }
    json_open(&r->json, "stopped_replicas", '[');
    if (rewound) {
        struct server_list replicas = {j->options->named.addresses + 1, j->options->named.n - 1};
        r->connect_quickly = true;
        known_candidates_each(r, replicas, rejoin_check_replica, s);
    }
    json_close(&r->json, ']');
    if (!keeps_source) {
        replica_await_running(r, s, r->node->timeout);
    }
}

static void rejoin_accept_errant(struct rejoining *j)
{
    struct run *r = j->r;
    LOCAL_SERVER(source);
    run_step(r, "Accept the errant transactions of %s", j->s->name);
    if (j->s->dialect.has_gtid_domains) {
        LOCAL_GTIDS(accepted) = rejoin_accepted(r, j->s, j->errant);
        LOCAL_BUF(text, RUN_TEXT_MAX);
        gtid_set_print(accepted, &text);
        known_server_alter_text(r, j->s->server_id, "SET accepted =", buf_cstr(&text));
        return;
    }
    run_read_cluster(r); /* the comparison may have taken hours */
    run_check_no_change(r);
    if (server_open(r, &source, run_status(r, STATUS_source)) && !server_is_source(r, &source)) {
        run_fail(r, ERROR_other_server, "%s is not the server that the cluster has followed",
                 source.name);
    }
    errant_fill(r, &source, j->errant);
}

static void rejoin_store_refusal(struct rejoining *j)
{
    struct run *r = j->r;
    if (j->differs && j->known.address[0] && !run_ok(r)) {
        struct cleanup cleanup = run_cleanup_begin(r);
        const char *text = cleanup.before.text;
        LOCAL_STR(line) = mem_printf("%.*s", (int)strcspn(text, "\n"), text);
        known_server_alter_text(r, j->s->server_id, "REFUSED", line);
        run_cleanup_end(r, &cleanup);
    }
}

bool rejoin_open_server(struct run *r, struct server *s, const struct rejoin_options *options)
{
    struct rejoining j = {.r = r, .options = options, .s = s};
    run_read_cluster(r);
    j.known = known_server_find(r, s->server_id);
    rejoin_check_cluster(r, s);
    if (r->options.unattended) {
        rejoin_check_unattended(&j);
    }
    semi_sync_check_no_waiting(r, s);
    server_accounts_attend(r, s); /* a copy has the accounts of its donor */
    LOCAL_GTIDS(errant) = rejoin_find_allowed(&j);
    j.errant = errant;
    rejoin_choose_scope(&j);
    if (r->options.unattended) {
        (void)channel_repair(r, s);
    }
    bool keeps_source = r->options.unattended && !j.known.status.replaced_by && s->channels;
    if (keeps_source) {
        read_only_lower(r, s);
        rejoin_restore_replica(&j);
    } else {
        rejoin_replicate(&j);
    }
    if (run_ok(r) && !r->options.dry_run) {
        rejoin_prove(&j, keeps_source);
        if (run_ok(r) && errant) {
            rejoin_accept_errant(&j);
        }
    }
    if (!run_ok(r) || r->options.dry_run) {
        rejoin_store_refusal(&j);
        return j.differs;
    }
    json_str(&r->json, "reads_from", s->source);
    read_only_raise(r, s);
    demotion_finish(r, s, 0);
    known_server_checked(r, s);
    known_server_alter(r, s->server_id, "REJOINED");
    if (j.known.status.replaced_by) {
        cut_erase(r, s->server_id);
    }
    if (j.is_filtered) {
        CHECK(j.scope == COMPARE_ALL); /* nothing less clears the suspicion */
        own_id_accept(r, s);
        known_server_compared(r, s->server_id);
    }
    struct attempt storing = run_attempt(r);
    if (j.recording.is_active) {
        recording_finish(&j.recording);
    }
    run_recover(r, storing, "the comparison is not recorded as a verification");
    if (j.known.status.replaced_by && !r->options.unattended) {
        option_file_advise_replica(r, s);
    }
    if (j.unfinished) {
        run_done(r, MSG_SUSPECT, s->name, s->source, j.unfinished,
                 j.known.candidate && results_come_automatically(r) ? "the leader"
                                                                    : "holdfast verify");
    } else if (keeps_source) {
        run_done(r, "%s was checked after a restart or an interrupted source change.", s->name);
    } else if (s->delay) {
        run_done(
            r,
            "%s is a replica of %s. It is delayed by %lu s, so this command did not wait for it to catch up.",
            s->name, s->source, s->delay);
    } else {
        run_done(
            r, "%s is a replica of %s. Its GTIDs agree with the source's%s.", s->name, s->source,
            j.scope >= COMPARE_OLD_SOURCE ? ", and the data that was compared permits the rejoin"
                                          : "");
    }
    return false;
}

void rejoin_server(struct run *r, const struct rejoin_options *options)
{
    LOCAL_SERVER(s);
    if (!server_prepare_login(r, options->named) || !run_read_cluster(r)) {
        return;
    }
    r->connect_quickly = r->options.unattended;
    server_open(r, &s, options->named.addresses[0]);
    json_str(&r->json, "server", s.name);
    server_claim(r, &s, false);
    server_look(r, &s); /* the leader may have repaired it meanwhile */
    if (rejoin_open_server(r, &s, options) && options->explain_rebuild &&
        (r->failure.name == ERROR_errant_transactions ||
         r->failure.name == ERROR_cut_transactions)) {
        options->explain_rebuild(r, &s);
    }
}
