/* protect.c: `holdfast source protect HOST` protects a source that is in use, without stopping it.
 *
 * Happy path:
 * - Create an account for the cluster, and install the semi-sync plugin, still switched off.
 * - Make the cluster follow the source, and wait until it has caught up.
 * - Switch semi-sync on with a timeout of one second. So no commit waits longer, whatever goes
 *   wrong.
 * - When commits have been acknowledged, raise the timeout and make the settings permanent.
 * - List the replicas of the server, and offer to move them to the nodes.
 *
 * A server that is read-only, or has semi-sync on, keeps its timeout during that trial. The cluster
 * may count on it: with one second, a source that is cut off would commit beside a new one.
 *
 * Failure modes: after an error, a signal or the --wait timeout, all steps are undone, in reverse
 * order. If this program dies, the timeout of one second limits the harm. */
#include "tools/ha/source/procedures.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/cluster_account.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/cluster_verdict.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/revert.h"
#include "tools/ha/source/direct_replicas.h"
#include "tools/server/checks/inspect.h"
#include "tools/server/checks/promotion.h"
#include "tools/server/checks/release_mark.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_INIT_FILE \
    "%s has the init_file %s. A write there would wait for an ACK before the cluster can connect, so the server would not start.\n" \
    "If the file writes, put SET sql_log_bin = 0; into its first line"
#define MSG_RELAXED_SOURCE \
    "%s at %s. If that server crashes, it may lose its last transactions, and must then be rebuilt.\n" \
    "This command sets %s to 1, which costs a sync to disk for each group of commits"
#define MSG_ACCOUNT_CHANGES \
    "Note: while the nodes are down, do not run CREATE USER, GRANT or the like on %s. MySQL blocks all logins until such a statement has its ACK, even those of the nodes."
/* clang-format on */

constexpr int LOCK_WAIT_S = 5; /* a statement of ours may wait this long for a lock */
/* give up if the cluster's connection to the server fails for this long */
constexpr int LOGIN_S = 15;
constexpr int TRIAL_MS = 1000;   /* the semi-sync timeout until commits have been acknowledged */
constexpr int WATCH_LEAST_S = 2; /* watch the acknowledgements for at least this time */
constexpr int WATCH_S = 30;      /* give up if commits are not acknowledged within this time */
constexpr int ENOUGH_ACKS = 10;  /* this many acknowledged commits prove that semi-sync works */
/* on a server with few commits: after this time one acknowledged commit is enough */
constexpr int IDLE_S = 3;

/* The settings that must both be 1 for a server to lose no committed transaction in a crash. */
static const char *const DURABILITY[] = {"sync_binlog", "innodb_flush_log_at_trx_commit"};
constexpr int N_DURABILITY = sizeof DURABILITY / sizeof *DURABILITY;

struct protection {
    struct run *r;
    struct server *s;
    unsigned long give_up_after;
    bool for_managed;
    bool wants_account;      /* the failover account; `source manage` creates it itself */
    bool uses_own_account;   /* the cluster has none, or the server lacks the operator's */
    bool has_other_user;     /* the cluster's settings do not name Holdfast's own account yet */
    struct result variables; /* SHOW GLOBAL VARIABLES, before semi-sync is switched on */
    bool durable;            /* set the variables of DURABILITY to 1 */
    bool is_relaxed;         /* leave them to the gate, because of durability=cluster */
    bool follows;            /* the cluster follows this server already, */
    bool cluster_protects;   /* and is not in copy mode */
    bool was_replica;        /* the cluster knows this server, and not as its source */
    bool replaces_source;    /* the cluster has followed another server so far */
    bool was_on;             /* semi-sync was on before this run came to it */
    /* The cluster counts on this server's semi-sync already, or may make it writable at any moment.
     * So a failure of this run must not switch semi-sync off, or shorten its timeout. */
    bool stays_protected;
    bool has_begun_acks; /* only for the trial; the mode makes the cluster acknowledge afterwards */
    bool has_passed_trial; /* commits were acknowledged */
};

/* ---- before anything is changed ---- */

static void protect_read_variables(struct protection *p)
{
    if (server_ask(p->r, p->s, "SHOW GLOBAL VARIABLES")) {
        struct result old = p->variables;
        p->variables = p->r->rows;
        p->r->rows = old;
    }
}

/* For a variable that depends on the version or on a plugin; "": the server does not have it. */
static const char *protect_variable(const struct protection *p, const char *name)
{
    const char *value = rows_find(&p->variables, "", name);
    return value ? value : "";
}

static void protect_check_server(struct protection *p)
{
    struct run *r = p->r;
    struct server *s = p->s;
    server_limit_lock_waits(r, s, LOCK_WAIT_S);
    server_identify(r, s);
    server_find_plugin(r, s);
    protect_read_variables(p);
    if (!value_is_yes(run_variable(p->r, &p->variables, "", "log_bin"))) {
        run_fail(
            r, ERROR_no_binlog,
            "%s writes no binlog. Put log_bin = mysql-bin into its configuration, and restart it",
            s->name);
    }
    if (protect_variable(p, "binlog_storage_engine")[0]) {
        run_fail(
            r, ERROR_no_binlog,
            "%s keeps its binlog inside a storage engine, so it cannot wait for ACKs.\nRemove binlog_storage_engine from its configuration, and restart it",
            s->name);
    }
    if (s->dialect.has_builtin_semi_sync && !s->plugin) {
        run_fail(r, ERROR_no_semi_sync, "%s has no semi-sync; MariaDB 10.3 or later is needed",
                 s->name);
    }
}

/* A replica is rarely the server that clients write to. On a replica, the new account would be a
 * transaction that no other server has. */
static void protect_confirm_replica(struct run *r, struct server *s)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (server_look_at_replication(r, s) && s->channels) {
        replica_put_detach(s, &sql);
        consent_fact(
            r, FACT_TAKES_WRITES, "Do clients write to this replica?",
            "%s is a replica of %s. If it is the new source, run there first:\n%sOtherwise, protect the server that clients write to",
            s->name, s->source, buf_cstr(&sql));
    }
}

/* Finds out which source the cluster follows, and with which account. */
static void protect_check_cluster(struct protection *p)
{
    struct run *r = p->r;
    const struct env_addr *addr = &p->s->addr;
    run_read_settings(r);
    run_sql(r, "SHOW REPLICA STATUS");
    const char *host = run_either(r, &r->rows, "Source_Host", "Master_Host"),
               *port = run_either(r, &r->rows, "Source_Port", "Master_Port"),
               *io = run_either(r, &r->rows, "Replica_IO_Running", "Slave_IO_Running");
    LOCAL_STR(user) = mem_str(run_either(r, &r->rows, "Source_User", "Master_User"));
    p->follows = r->rows.nrows && strcasecmp(io, "No") != 0;
    p->cluster_protects = p->follows && run_mode(r) != MODE_COPY;
    if (p->follows && (strcmp(host, addr->host) != 0 || strtoul(port, nullptr, 10) != addr->port)) {
        run_fail(
            r, ERROR_other_source,
            "the cluster follows %s:%s. To protect %s instead, run holdfast source %s, and then this command again",
            host, port, p->s->name, value_is_yes(io) ? "release" : "stop");
    }
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    p->has_other_user = own_account_meant_by(user) != OWN_REPLICATION;
    p->uses_own_account = !p->has_other_user || !user[0] ||
                          !server_value(r, p->s, "SELECT 1 FROM mysql.user WHERE User = %s",
                                        buf_cstr(&name))[0];
}

/* After a promotion by another tool, this is the only command that sees the new source. */
static void protect_check_is_complete(struct protection *p)
{
    struct run *r = p->r;
    struct server *s = p->s;
    char doubt[1024] = "";
    if (run_read_status(r) && run_status(r, STATUS_source)[0]) {
        promotion_find_doubt(r, s, doubt, sizeof doubt);
    }
    p->replaces_source = run_status(r, STATUS_source)[0] && !server_is_source(r, s);
    p->was_replica = p->replaces_source && known_server_find(r, s->server_id).address[0];
    if ((p->replaces_source || p->give_up_after) && run_mode(r) == MODE_MANAGED) {
        run_fail(
            r, ERROR_wrong_mode, "%s. To leave that mode: holdfast source unmanage",
            p->replaces_source
                ? "in managed mode, only holdfast switchover and holdfast failover change the source"
                : "managed mode allows no semi-sync timeout");
    } else if (p->replaces_source && s->channels &&
               strtoul(run_status(r, STATUS_source_server_id), nullptr, 10)) {
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        replica_put_detach(s, &sql);
        run_fail(
            r, ERROR_is_replica,
            "%s still has its channel to %s. A restart would start it, and old transactions could overwrite new ones. Run there first:\n%s",
            s->name, s->source, buf_cstr(&sql));
    } else if (doubt[0]) {
        consent_loss(r,
                     "%s must not become the source: %s.\nChoose another server, if there is one",
                     s->name, doubt);
    }
}

static void protect_warn_of_other_replicas(struct protection *p)
{
    uint64_t clients = semi_sync_count(p->r, p->s).clients;
    if (!(p->follows && run_acknowledges(p->r)) && !p->for_managed && clients) {
        report_warn(
            "%s has %" PRIu64
            " semi-sync replica%s. Commits are not protected until semi-sync is off on them, because their ACKs replace the cluster's",
            p->s->name, clients, clients == 1 ? "" : "s");
    }
}

/* `source manage` has made these checks already. No setting of MySQL avoids the last case. */
static void protect_warn_of_lockouts(struct protection *p)
{
    if (p->for_managed) {
        return;
    }
    inspect_warn_of_lockouts(p->r, p->s);
    if (p->s->dialect.account_changes_block_logins && !p->cluster_protects) {
        run_say(p->r, MSG_ACCOUNT_CHANGES, p->s->name);
    }
}

/* MySQL has semi-sync on from its start, and runs the init file before it accepts connections. */
static void protect_confirm_init_file(struct protection *p)
{
    struct run *r = p->r;
    struct server *s = p->s;
    if (s->dialect.starts_without_semi_sync || p->cluster_protects ||
        server_has_passed_gate(r, s)) {
        return;
    }
    LOCAL_STR(file) = mem_str(server_value(r, s, "SELECT @@GLOBAL.init_file"));
    LOCAL_STR(danger) = mem_printf(MSG_INIT_FILE, s->name, file);
    if (file[0] && r->options.dry_run) {
        report_warn("%s", danger);
    } else if (file[0]) {
        consent_fact(r, FACT_SAFE_INIT_FILE, "Is the file safe?", "%s", danger);
    }
}

static bool protect_is_waived(const struct protection *p, size_t i)
{
    return run_policy(p->r).waived.has[check_find(DURABILITY[i])->id];
}

/* These settings make the server slower, so ask first. */
static void protect_ask_durable(struct protection *p)
{
    LOCAL_BUF(relaxed, RUN_TEXT_MAX);
    const char *them = "it";
    struct known_server k;
    p->is_relaxed = known_server_read(p->r, p->s->server_id, &k) && k.durability == SYNC_RELAXED;
    for (size_t i = 0; !p->is_relaxed && i < N_DURABILITY; i++) {
        const char *value = protect_variable(p, DURABILITY[i]);
        if (value[0] && strcmp(value, "1") != 0 && !protect_is_waived(p, i)) {
            them = relaxed.len ? "both" : "it";
            buf_printf(&relaxed, "%s%s is %s", relaxed.len ? " and " : "", DURABILITY[i], value);
        }
    }
    if (!relaxed.len) {
        return;
    }
    struct attempt attempt = run_attempt(p->r);
    p->durable = p->for_managed ||
                 consent_continue(p->r, MSG_RELAXED_SOURCE, buf_cstr(&relaxed), p->s->name, them);
    run_recover(p->r, attempt, nullptr);
    if (!p->durable) {
        report_warn(
            "%s at %s, so commits are not protected: if that server crashes, it may lose its last transactions. --yes sets %s to 1",
            buf_cstr(&relaxed), p->s->name, them);
    }
}

/* ---- following ---- */

/* The trial needs ACKs while the cluster is still in copy mode. */
static void protect_begin_acks(struct protection *p)
{
    struct run *r = p->r;
    enum acknowledging before = run_acknowledging(r);
    p->has_begun_acks = before != ACKNOWLEDGE_ON && run_mode(r) == MODE_COPY;
    if (p->has_begun_acks) {
        run_change(r, SET_ACKNOWLEDGE, ACKNOWLEDGING_NAMES[ACKNOWLEDGE_ON]);
        revert_add(r, nullptr, SET_ACKNOWLEDGE, ACKNOWLEDGING_NAMES[before]);
    }
}

static void protect_begin_following(struct protection *p)
{
    struct run *r = p->r;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql, "CHANGE REPLICATION SOURCE TO SOURCE_HOST=", p->s->addr.host);
    buf_printf(&sql, ", SOURCE_PORT=%u", (unsigned)p->s->addr.port);
    run_step(r, "Follow the source");
    if (p->uses_own_account && p->has_other_user) {
        run_change(r, "%s, SOURCE_USER='" OWN_REPLICATION_USER "', SOURCE_PASSWORD=''",
                   buf_cstr(&sql));
        revert_add(r, nullptr, "RESET REPLICA ALL");
    } else {
        run_change(r, "%s", buf_cstr(&sql));
    }
    protect_begin_acks(p);
    run_change(r, "START REPLICA");
    revert_add(r, nullptr, "STOP REPLICA");
}

/* Waits until the cluster streams from the server, has caught up, and is registered for
 * semi-sync. */
static void protect_await_caught_up(struct protection *p)
{
    struct run *r = p->r;
    double began = clock_seconds(), failing_since = 0;
    while (!r->options.dry_run && run_read_status(r)) {
        uint64_t clients = semi_sync_count(r, p->s).clients;
        enum source_phase phase = run_source_phase(r);
        const char *error = run_status(r, STATUS_source_error),
                   *lag = run_status(r, STATUS_source_lag);
        bool streams = phase == SOURCE_STREAMING, caught_up = !strcmp(lag, "0");
        double now = clock_seconds();
        if (caught_up && clients && run_status_is_yes(r, STATUS_source_registered)) {
            return;
        }
        if (streams || !error[0]) {
            failing_since = 0;
        } else if (failing_since <= 0) {
            failing_since = now;
        }
        if (phase == SOURCE_REFUSED) {
            run_fail(r, ERROR_cannot_follow, "the cluster cannot follow %s: %s", p->s->name, error);
        } else if (failing_since > 0 && now - failing_since >= LOGIN_S) {
            run_fail(r, ERROR_server_unreachable, "the cluster cannot reach %s: %s", p->s->name,
                     error);
        } else if (r->options.wait && now - began >= r->options.wait) {
            run_fail(
                r, ERROR_timeout,
                "the cluster has not caught up after %u s. It keeps what it has: run this command again to continue from there",
                r->options.wait);
        } else if (streams && !caught_up) {
            progress_show(0, 0, "%s to go", units_size_text(strtoull(lag, nullptr, 10)).text);
        }
        clock_nap();
        run_check_interrupt(r);
    }
}

/* ---- the trial ---- */

/* Makes the undo give a variable the value that it had. */
static void protect_revert_variable(struct protection *p, const char *name)
{
    const char *old = protect_variable(p, name);
    revert_add(p->r, p->s, "SET GLOBAL %s = %s", name, old[0] ? old : "DEFAULT");
}

static void protect_switch_on(struct protection *p)
{
    struct run *r = p->r;
    CHECK(r->reverts && (!run_ok(r) || p->s->plugin));
    struct semi_sync_settings trial = semi_sync_protecting(p->s, 0);
    const char *enabled = trial.variables[SEMI_SYNC_ENABLED].name;
    char timeout[sizeof trial.variables->value] = "";
    /* Look again: while the cluster caught up, it may have protected the server by itself. */
    protect_read_variables(p);
    bool read_only = dialect_is_read_only(run_variable(p->r, &p->variables, "", "read_only"));
    p->was_on = value_is_yes(protect_variable(p, enabled));
    p->stays_protected = p->cluster_protects && (p->was_on || read_only);
    if (p->was_on) {
        run_step(r, "Semi-sync is already on");
        trial.variables[SEMI_SYNC_ENABLED].value[0] = 0;
    } else if (read_only) {
        run_step(r, "Enable semi-sync; the server is read-only, so it keeps its timeout");
    } else {
        run_step(r, "Enable semi-sync, with a timeout of one second");
        if (p->cluster_protects) { /* it may still do so before our statement arrives */
            snprintf(timeout, sizeof timeout, "CAST(IF(@@GLOBAL.%s, @@GLOBAL.%s, %d) AS UNSIGNED)",
                     enabled, trial.variables[SEMI_SYNC_TIMEOUT].name, TRIAL_MS);
        } else {
            snprintf(timeout, sizeof timeout, "%d", TRIAL_MS);
        }
    }
    memcpy(trial.variables[SEMI_SYNC_TIMEOUT].value, timeout, sizeof timeout);
    for (size_t i = 0; p->durable && i < N_DURABILITY; i++) {
        if (!protect_is_waived(p, i)) {
            server_change(r, p->s, "SET GLOBAL %s = 1", DURABILITY[i]);
            protect_revert_variable(p, DURABILITY[i]);
        }
    }
    semi_sync_apply(r, p->s, &trial, false);
    for (size_t i = 0; !p->stays_protected && i < SEMI_SYNC_VARIABLES; i++) {
        if (trial.variables[i].value[0]) {
            protect_revert_variable(p, trial.variables[i].name);
        }
    }
}

static void protect_watch_acks(struct protection *p)
{
    struct run *r = p->r;
    double began = clock_seconds();
    bool has_committed = false;
    /* read-only: probably a replica that is being promoted, so no client commits */
    bool idle = dialect_is_read_only(run_variable(p->r, &p->variables, "", "read_only"));
    if (r->options.dry_run) {
        return;
    }
    struct semi_sync_counters first = semi_sync_count(r, p->s);
    while (run_ok(r)) {
        clock_nap();
        struct semi_sync_counters now = semi_sync_count(r, p->s);
        uint64_t acked = now.acknowledged - first.acknowledged;
        double took = clock_seconds() - began;
        if (now.timed_out == first.timed_out && now.on && acked &&
            (idle || (acked >= ENOUGH_ACKS && took >= WATCH_LEAST_S))) {
            run_say(r, "  %" PRIu64 " commit%s acknowledged, none timed out", acked,
                    acked == 1 ? " was" : "s were");
            p->has_passed_trial = true;
            return;
        }
        if (took >= WATCH_S) {
            run_fail(
                r, ERROR_not_acknowledged,
                "commits on %s are not acknowledged. For the reason see holdfast status, and the log of the leader",
                p->s->name);
        } else if (now.timed_out != first.timed_out) {
            run_say(r, "  %" PRIu64 " commits were not acknowledged in time; still watching",
                    now.timed_out - first.timed_out);
            first = now;
        } else if (!acked && !now.waiting && idle && !has_committed) {
            /* No client commits, so make a commit. This statement is written to the binlog, and
             * changes nothing. */
            has_committed = true;
            server_change(r, p->s, "DROP TABLE IF EXISTS mysql.holdfast_commits_something");
        }
        idle = idle || took >= IDLE_S;
    }
}

/* ---- making it permanent ---- */

static void protect_raise_timeout(struct protection *p, const struct semi_sync_settings *final)
{
    struct run *r = p->r;
    CHECK(!run_ok(r) || r->options.dry_run || p->has_passed_trial);
    const char *name = final->variables[SEMI_SYNC_TIMEOUT].name;
    if (p->give_up_after) {
        run_step(r, "From now on each commit waits for an ACK, and returns without it after %lu s",
                 p->give_up_after);
    } else {
        run_step(r, "From now on no commit returns without an ACK");
    }
    server_change(r, p->s, "SET GLOBAL %s = %s", name, final->variables[SEMI_SYNC_TIMEOUT].value);
    if (!p->stays_protected || p->give_up_after) {
        protect_revert_variable(p, name);
    }
    run_step(r, "Tell the cluster that the source is protected");
    run_read_settings(r);
    unsigned long before = strtoul(run_setting(r, "give_up_after"), nullptr, 10);
    run_change(r, "SET GLOBAL holdfast_give_up_after = %lu", p->give_up_after);
    if (before != p->give_up_after) {
        revert_add(r, nullptr, "SET GLOBAL holdfast_give_up_after = %lu", before);
    }
    /* Before the mode changes: otherwise the leader would take this start of the server for a new
     * one. */
    known_servers_read(r);

    bool awaits_opening =
        dialect_is_read_only(run_variable(p->r, &p->variables, "", "read_only")) &&
        server_has_passed_gate(r, p->s);
    if (!awaits_opening) {
        known_server_checked(r, p->s);
    }
    if (run_mode(r) == MODE_COPY) {
        struct policy policy = run_policy(r);
        policy.mode = p->give_up_after ? MODE_PROTECTED
                                       : known_servers_protected_mode(r, p->s->server_id);
        strict_gtids_apply(r, p->s, policy);
        run_restore_mode(r, policy.mode);
        if (!p->was_on) {
            revert_add(r, nullptr, "SET GLOBAL holdfast_mode = 'copy'");
        }
    }
    if (p->has_begun_acks) {
        run_change(r, SET_ACKNOWLEDGE, ACKNOWLEDGING_NAMES[ACKNOWLEDGE_OFF]);
    }
}

static bool protect_is_durable(const struct protection *p, size_t i)
{
    return (p->durable && !protect_is_waived(p, i)) ||
           !strcmp(protect_variable(p, DURABILITY[i]), "1");
}

static void protect_revert_persist(struct protection *p, const char *name)
{
    if (!p->was_on && !p->stays_protected) {
        revert_add(p->r, p->s, "RESET PERSIST IF EXISTS %s", name);
    }
}

static void protect_persist(struct protection *p, const struct semi_sync_settings *final)
{
    run_step(p->r, "Keep these settings after a restart");
    for (size_t i = 0; i < N_DURABILITY; i++) {
        if (protect_is_durable(p, i)) {
            server_change(p->r, p->s, "SET PERSIST %s = 1", DURABILITY[i]);
            protect_revert_persist(p, DURABILITY[i]);
        }
    }
    semi_sync_apply(p->r, p->s, final, true);
    for (size_t i = 0; i < SEMI_SYNC_VARIABLES; i++) {
        protect_revert_persist(p, final->variables[i].name);
    }
    /* replica_follow_node has persisted read_only, which overrides the configuration file. */
    if (p->was_replica && !read_only_is_opened_by_cluster(p->r, p->s)) {
        read_only_reset_persisted(p->r, p->s);
    }
}

static void protect_say_verdict(struct run *r, const struct direct_replicas *replicas,
                                uint64_t semi_sync_clients)
{
    LOCAL_BUF(command, RUN_TEXT_MAX);
    run_say(r, "%s", "");
    if (cluster_verdict_print(r) >= CLUSTER_VERDICT_UNPROTECTED) {
        run_fail(
            r, ERROR_not_protected,
            "commits are not protected yet. The set-up stays; commits are protected once the cause is removed.\n"
            "holdfast check shows the statements for that");
        if (replicas->n && semi_sync_clients > 1) {
            direct_replicas_put_command(r, replicas, &command);
            run_explain(r, "To move the semi-sync replicas: %s", buf_cstr(&command));
        }
    }
    run_done(
        r,
        "To see the state: holdfast status. To end the protection: holdfast source release --db-user USER");
}

/* ---- the procedure ---- */

/* The first accounts include the failover account if the operator may grant that. Adding it later
 * would replace all accounts, and the link would have to reconnect while commits wait for it. */
static void protect_provide_accounts(struct protection *p)
{
    struct run *r = p->r;
    struct server *s = p->s;
    struct accounts_wish wish = {
        .need = NEEDS_TO_LEAD, .begins[OWN_REPLICATION] = p->uses_own_account && p->has_other_user};
    LOCAL_BUF(missing, RUN_TEXT_MAX);
    wish.begins[OWN_FAILOVER] = p->wants_account && wish.begins[OWN_REPLICATION] &&
                                (s->dialect.has_gtid_domains ||
                                 value_is_yes(protect_variable(p, "gtid_mode"))) &&
                                !failover_account_put_ungrantable(r, s, &missing);
    server_accounts_provide(r, s, wish);
}

static void protect_run_steps(struct protection *p)
{
    struct run *r = p->r;
    struct server *s = p->s;
    if (p->replaces_source && run_ok(r)) {
        struct attempt attempt = run_attempt(r);
        replica_continue_numbers(r, s);
        run_recover(
            r, attempt,
            "if RESET MASTER has run on this server, restart it before it writes to a GTID domain that its binlog is missing");
    }
    protect_provide_accounts(p);
    if (p->follows && p->uses_own_account && p->has_other_user) {
        run_change(r, "CHANGE REPLICATION SOURCE TO SOURCE_USER='" OWN_REPLICATION_USER
                      "', SOURCE_PASSWORD=''");
    }
    if (!s->plugin) {
        run_step(r, "Install the semi-sync plugin, still disabled");
        semi_sync_install(r, s);
    }
    if (!p->follows) {
        protect_begin_following(p);
    } else {
        protect_begin_acks(p);
    }
    protect_await_caught_up(p);
    cluster_account_complete_grants(r, s);
    protect_switch_on(p);
    protect_watch_acks(p);
    struct semi_sync_settings final = semi_sync_protecting(s, p->give_up_after);
    protect_raise_timeout(p, &final);
    json_open(&r->json, "configuration", '{');
    if (s->dialect.has_set_persist) {
        protect_persist(p, &final);
    } else if (!p->for_managed) {
        run_say(r, "%s", "");
        option_file_say_protection(r, s, &final, &r->json);
    }
    json_close(&r->json, '}');
}

/* After a failed first attempt the server has no use for them. */
static void protect_withdraw_accounts(struct protection *p)
{
    struct run *r = p->r;
    if (!run_ok(r) && !r->options.dry_run && !p->follows && p->uses_own_account &&
        p->has_other_user) {
        struct cleanup cleanup = run_cleanup_begin(r);
        server_accounts_provide(r, p->s, (struct accounts_wish){.need = NEEDS_NOTHING});
        run_cleanup_end(r, &cleanup);
    }
}

void protect_source(struct run *r, const struct protect_options *options)
{
    LOCAL_SERVER(s);
    struct direct_replicas replicas = {.no_account = options->no_account};
    struct protection p = {.r = r,
                           .s = &s,
                           .give_up_after = options->give_up_after,
                           .for_managed = options->for_managed,
                           .wants_account = !options->no_account && !options->for_managed,
                           .variables = rows_new()};
    if (!p.for_managed) {
        server_prepare_login(r, (struct server_list){&options->address, 1});
    }
    server_connect(r, &s, options->address);
    json_str(&r->json, "source", s.name);
    protect_check_server(&p);
    protect_confirm_replica(r, &s);
    protect_check_cluster(&p);
    if (!options->has_give_up_after) {
        p.give_up_after = strtoul(run_setting(r, "give_up_after"), nullptr, 10);
    }
    protect_check_is_complete(&p);
    protect_confirm_init_file(&p);
    if (run_ok(r)) {
        protect_warn_of_other_replicas(&p);
        protect_warn_of_lockouts(&p);
        protect_ask_durable(&p);
        run_hold_signals();
        revert_begin(r);
        protect_run_steps(&p);
        revert_if_failed(r);
        protect_withdraw_accounts(&p);
    }
    if (run_ok(r) && !r->options.dry_run) {
        /* An account of the operator's now needs more privileges. */
        r->must_finish = true;
        struct attempt attempt = run_attempt(r);
        cluster_account_complete_grants(r, &s);
        run_explain(r, "holdfast check prints the GRANT, for an account that may run it");
        run_recover(
            r, attempt,
            "the cluster may be unable to log in while commits wait, or to enable semi-sync after a restart");
        if (!dialect_is_read_only(run_variable(r, &p.variables, "", "read_only"))) {
            events_remember(r, &s);
            run_recover(r, attempt, "a failover will not know which scheduled events to enable");
        }
        if (run_mode(r) == MODE_MANAGED && server_identify(r, &s) &&
            semi_sync_await_cluster(r, &s)) {
            barrier_arm(r, &s);
        }
        run_recover(r, attempt, "the barrier may not be armed");
        release_mark_remove(r, &s);
        run_recover(r, attempt,
                    "the mark of a release may remain, and prevent an automatic failover");
    }
    if (run_ok(r) && p.wants_account && !r->options.dry_run) {
        failover_account_offer(r);
    }
    if (run_ok(r) && !p.for_managed) {
        LOCAL_STR(user) = credential_replication_user(r, &s);
        direct_replicas_offer_move(r, &s, user, &replicas);
        if (r->options.dry_run) {
            json_str(&r->json, "protected", nullptr);
        } else {
            protect_say_verdict(r, &replicas, semi_sync_count(r, &s).clients);
        }
    }
    result_free(&p.variables);
}
