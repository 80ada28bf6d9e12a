/* channel_repair.c: repairs the replication channel of a server after a power cut.
 *
 * By default a server syncs neither its relay log nor, on MariaDB, master.info and relay-log.info.
 * Its executed GTIDs are crash-safe, however.
 *
 * Happy path: RESET REPLICA deletes the damaged files, and the server fetches the transactions
 * again by GTID. Without ALL, that statement keeps the address, the account and the filters. It
 * drops the delay, so the cluster stores the delay first.
 *
 * Failure modes:
 * - The server has lost its info files. The cluster's notes (struct channel_notes) have the delay,
 * and say whether replica_follow_node would create the same channel again.
 * - The relay log may have the last copy of a transaction. Nothing is changed.
 * - This process dies. UNFINISHED_RESTART tells the next one to set the delay and start the
 *   channel.
 * - A new password has reached only the nodes, or only the server. Both get another one. */
#include "tools/common/mysqld/channel_repair.h"

#include "protocol/admin/node_id.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"

#include <signal.h>
#include <string.h>

/* clang-format off */
#define MSG_DAMAGED_AND_PURGED \
    "the replication files of %s are damaged, and the cluster has purged transactions that it has not applied. Rebuild it: holdfast replica add %s --replace"
#define MSG_DAMAGED_RELAY_LOG_NEEDED \
    "the replication files of %s are damaged, and %s. holdfast replica rejoin %s resets them, but its relay log may have transactions that the cluster is missing"
/* clang-format on */

/* timeout of the statements between STOP and START, which write to disk */
constexpr int CHANGE_S = 60;

/* Error numbers of the servers. Since 8.0, MySQL's replica status has numbers of its own. */
constexpr int ACCESS_DENIED = 1045;
constexpr int NOT_CONFIGURED = 1200;
constexpr int MASTER_INFO = 1201;
constexpr int RELAY_LOG_INIT = 1380;
constexpr int RELAY_LOG_READ = 1594;
constexpr int CONNECTION_METADATA_INIT = 1871;
constexpr int APPLIER_METADATA_INIT = 1872;
constexpr int STATUS_FATAL = 13117;
constexpr int STATUS_RELAY_LOG_READ = 13121;
constexpr int STATUS_APPLIER_METADATA_INIT = 13124;

/* ---- what the cluster remembers ---- */

/* Needs no majority, because `compensate` has to work without one. */
static struct known_server channel_record(struct run *r, const struct server *s)
{
    struct known_server k = {.server_id = s->server_id};
    known_server_read_local(r, s->server_id, &k);
    return k;
}

static bool channel_has_our_account(const struct server *s)
{
    char user[32];
    replica_account_name(s, user);
    return !strcmp(user, s->source_user);
}

/* Returns the notes that describe an undamaged channel now. */
static struct channel_notes channel_notes(const struct server *s, const struct known_server *k)
{
    if (!s->channels) {
        return (struct channel_notes){};
    }
    bool is_on_node = s->source_id ? s->source_id - NODE_SERVER_ID_FIRST < NODE_SERVER_IDS
                                   : k->channel.is_standard;
    bool is_standard = is_on_node && channel_has_our_account(s) && s->by_gtid && !s->has_ca &&
                       !s->filters_ids;
    bool is_stopped = s->has_until || (!s->applies && !s->sql_errno) ||
                      (!s->receives && !s->io_errno);
    return (struct channel_notes){.is_standard = is_standard,
                                  .is_stopped = is_stopped && k->status.state != STATE_INTERRUPTED,
                                  .delay = (uint32_t)s->delay};
}

static bool channel_notes_are_current(const struct server *s, const struct known_server *k)
{
    struct channel_notes now = channel_notes(s, k);
    return now.is_standard == k->channel.is_standard && now.is_stopped == k->channel.is_stopped &&
           now.delay == k->channel.delay;
}

bool channel_begin_change(struct run *r, struct server *s)
{
    struct known_server old = {};
    known_server_read(r, s->server_id, &old);
    struct known_server k = old;
    k.unfinished |= UNFINISHED_RESTART;
    k.channel.is_stopped = false;
    k.channel.delay = (uint32_t)s->delay;
    return known_server_store_marks(r, &old, &k);
}

bool channel_end_change(struct run *r, struct server *s, bool is_standard)
{
    struct known_server old;
    s->has_lost_channel = false;
    if ((is_standard || channel_record(r, s).unfinished & UNFINISHED_RESTART) &&
        known_server_read(r, s->server_id, &old)) {
        struct known_server k = old;
        k.unfinished &= ~(uint32_t)UNFINISHED_RESTART;
        k.channel.is_stopped = false;
        k.channel.is_standard |= is_standard;
        known_server_store_marks(r, &old, &k);
    }
    return run_ok(r);
}

/* ---- is it damaged? ---- */

bool channel_is_unreadable(const struct server *s)
{
    unsigned e = s->sql_errno;
    return s->apply_failed && !s->has_named_channel &&
           (e == RELAY_LOG_READ || e == APPLIER_METADATA_INIT || e == STATUS_FATAL ||
            e == STATUS_RELAY_LOG_READ || e == STATUS_APPLIER_METADATA_INIT);
}

bool channel_has_met_leftover(const struct server *s)
{
    constexpr int ER_SCHEMA_DIR_EXISTS = 3678;
    constexpr int ER_SCHEMA_DIR_UNKNOWN = 3681;
    return s->apply_failed &&
           (s->sql_errno == ER_SCHEMA_DIR_EXISTS || s->sql_errno == ER_SCHEMA_DIR_UNKNOWN);
}

bool channel_has_lost_to_client(const struct server *s)
{
    constexpr int LOCK_WAIT_TIMEOUT = 1205;
    constexpr int DEADLOCK = 1213;
    return s->apply_failed && (s->sql_errno == LOCK_WAIT_TIMEOUT || s->sql_errno == DEADLOCK);
}

/* A server that could not open these files at its start shows no error. Its channel looks stopped,
 * or is missing if MariaDB's master.info is empty. */
static bool channel_may_not_open(const struct server *s)
{
    return !s->channel_opens && !s->has_named_channel &&
           (s->channels ? !s->source_id : s->dialect.hides_damaged_channel);
}

static bool channel_is_damaged(struct run *r, struct server *s)
{
    if (!run_ok(r) || channel_is_unreadable(s)) {
        return run_ok(r);
    }
    if (!channel_may_not_open(s) || r->options.dry_run) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    /* Only START returns the error number. Do not try it if the relay log is open. */
    if (s->channels && server_ask(r, s, "SHOW RELAYLOG EVENTS LIMIT 1") && r->rows.nrows) {
        s->channel_opens = true;
        return false;
    }
    if (s->conn && r->failure.number) { /* the account may lack the privilege */
        run_recover(r, attempt, nullptr);
    }
    if (server_ask(r, s, "START %s IO_THREAD", s->dialect.replica)) {
        s->channel_opens = server_ask(r, s, "STOP %s IO_THREAD", s->dialect.replica);
        return false;
    }
    unsigned e = r->failure.number;
    bool is_damaged = e == MASTER_INFO || e == RELAY_LOG_INIT || e == CONNECTION_METADATA_INIT ||
                      e == APPLIER_METADATA_INIT;
    s->channel_opens = e == NOT_CONFIGURED;
    if (is_damaged || s->channel_opens) {
        run_recover(r, attempt, nullptr);
    }
    return is_damaged;
}

bool channel_is_broken(struct run *r, struct server *s)
{
    return channel_is_damaged(r, s) ||
           (!s->channels && channel_record(r, s).unfinished & UNFINISHED_RESTART);
}

/* ---- may the relay log be deleted? ---- */

static bool channel_reads_from_node(struct run *r, const struct server *s,
                                    struct channel_notes notes)
{
    struct nodes nodes;
    if (!s->channels) {
        return notes.is_standard;
    }
    /* With --via, the address is not one that a node advertises. */
    return s->by_gtid && ((nodes_read(r, s, &nodes) && nodes_find(&nodes, s->source)) ||
                          (s->source_id ? missing_rows_reads_from_node(r, s)
                                        : notes.is_standard && channel_has_our_account(s)));
}

/* Can the nodes, with their archive, serve everything that the server has not executed? */
static bool channel_can_refetch(struct run *r, const struct server *s)
{
    LOCAL_GTIDS(purged) = replica_purged_on_nodes(r);
    struct gtid gone, applied;
    bool newest;
    if (s->dialect.has_gtid_sets) {
        return gtid_set_subset(purged, s->has);
    }
    /* MariaDB continues at gtid_slave_pos. After a crash its binlog may be ahead of that. */
    for (size_t at = 0; gtid_set_next(purged, &at, &gone, &newest);) {
        if (newest &&
            !(gtid_set_newest(s->applied, gone.domain, &applied) && applied.gno >= gone.gno)) {
            return false;
        }
    }
    return true;
}

static bool channel_check_reset(struct run *r, const struct server *s, struct channel_notes notes)
{
    if (!channel_can_refetch(r, s)) {
        run_fail(r, ERROR_binlog_purged, MSG_DAMAGED_AND_PURGED, s->name, s->name);
    }
    if (!run_ok(r) || channel_reads_from_node(r, s, notes)) {
        return run_ok(r);
    }
    return consent_loss(
        r, MSG_DAMAGED_RELAY_LOG_NEEDED, s->name,
        s->channels
            ? "it does not read from a node by GTID"
            : "its source, account, TLS options and filters by server or domain id are lost",
        s->name);
}

/* ---- changes ---- */

bool channel_reset_if_damaged(struct run *r, struct server *s)
{
    struct known_server k = channel_record(r, s);
    bool is_damaged = channel_is_damaged(r, s);
    /* A former source or a new copy has no channel, and no relay log that is worth keeping. */
    bool was_replica = s->channels || !(k.status.replaced_by || k.unfinished & UNFINISHED_BUILD);
    bool is_resumed = was_replica && k.unfinished & UNFINISHED_RESTART;
    if (!(is_damaged || is_resumed) ||
        (is_damaged && was_replica && !channel_check_reset(r, s, k.channel))) {
        return run_ok(r);
    }
    bool has_lost_delay = was_replica && !s->delay && (is_resumed || !s->has_relay_position);
    s->delay = has_lost_delay ? k.channel.delay : s->delay;
    s->has_lost_channel = was_replica && !s->channels;
    if (is_damaged) {
        run_step(r, "The relay log or the info files of %s are damaged", s->name);
        /* This needs a majority. An operator can do without it if nothing has to be remembered. */
        if (r->options.unattended || s->delay || s->has_lost_channel) {
            channel_begin_change(r, s);
        }
        replica_stop(r, s);
        s->channel_opens = server_change(r, s, "RESET %s", s->dialect.replica);
        s->apply_failed = s->receives = false;
        gtid_set_free(s->received);
        s->received = nullptr;
    }
    if (s->delay && (is_damaged || has_lost_delay)) {
        if (s->receives || s->applies) {
            replica_stop(r, s);
        }
        server_change(r, s, "%s %s_DELAY=%lu", s->dialect.change_source, s->dialect.source,
                      s->delay);
    }
    return run_ok(r);
}

/* MariaDB changes options only while both threads are stopped, and deletes its relay log. */
static bool channel_check_changeable(struct run *r, struct server *s)
{
    LOCAL_GTIDS(unapplied) = replica_unapplied(s);
    return s->dialect.keeps_relay_log ||
           (channel_can_refetch(r, s) && gtid_set_subset(unapplied, r->held)) ||
           run_fail(
               r, ERROR_relay_log_needed,
               "its relay log would be deleted, and the nodes are missing transactions that it has not applied yet");
}

/* Runs `sql`, unless it is NULL, while the receiver is stopped. */
static void channel_restart(struct run *r, struct server *s, const char *sql, const char *shown)
{
    bool stops_both = sql && !s->dialect.keeps_relay_log;
    sigset_t all, before;
    if (sql) {
        channel_check_changeable(r, s);
    }
    if (!channel_begin_change(r, s)) {
        return;
    }
    const char *thread = stops_both ? "" : " IO_THREAD";
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    r->must_finish = true;
    s->extra_time = CHANGE_S;
    struct attempt attempt = run_attempt(r);
    server_change(r, s, "STOP %s%s", s->dialect.replica, thread);
    if (sql) {
        server_change_secret(r, s, sql, shown);
    }
    struct failure failure = r->failure;
    run_recover(r, attempt, nullptr);
    /* A source change ends our connection when it takes the server. Then the server is its own. */
    if (s->conn || (server_reconnect(r, s) && !server_is_claimed(r, s))) {
        server_change(r, s, "START %s%s", s->dialect.replica, thread);
        channel_end_change(r, s, false);
    }
    r->failure = run_ok(r) ? failure : r->failure;
    s->extra_time = 0;
    r->must_finish = false;
    sigprocmask(SIG_SETMASK, &before, nullptr);
}

void channel_restart_receiver(struct run *r, struct server *s, const char *options)
{
    LOCAL_STR(sql) = options ? mem_printf("%s %s", s->dialect.change_source, options) : nullptr;
    channel_restart(r, s, sql, sql);
}

/* ---- the leader's part ---- */

static bool channel_has_wrong_password(struct run *r, const struct server *s,
                                       struct channel_notes notes)
{
    return s->applies && !s->connected && !s->has_until && s->io_errno == ACCESS_DENIED &&
           channel_has_our_account(s) && channel_reads_from_node(r, s, notes);
}

/* This fails if an operator has dropped the account, and grants nothing. */
static void channel_renew_password(struct run *r, struct server *s)
{
    const char *option = s->dialect.source_password;
    char password[64] = "";
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_STR(shown) = mem_printf("%s %s='...'", s->dialect.change_source, option);
    replica_make_password(r, password);
    replica_set_password_on_nodes(r, s, s->source_user, password);
    buf_printf(&sql, "%s %s='%s'", s->dialect.change_source, option, password);
    explicit_bzero(password, sizeof password);
    channel_restart(r, s, buf_cstr(&sql), shown);
}

/* Someone who has also stopped the receiver wants the channel to stay stopped. */
static bool channel_needs_applier(const struct server *s)
{
    return channel_has_lost_to_client(s) && s->receives && !s->has_until;
}

/* Other commands are responsible for these servers. */
static bool channel_is_off_limits(const struct server *s, const struct known_server *k)
{
    return s->has_named_channel || k->role == SERVER_SOURCE || k->status.replaced_by ||
           k->refusal[0] || k->unfinished & (UNFINISHED_BUILD | UNFINISHED_MOVE);
}

/* Older servers have no variable for skip-slave-start. */
static bool channel_must_stay_stopped(struct run *r, struct server *s, struct channel_notes notes)
{
    return notes.is_stopped || (s->channels && s->has_until) ||
           (!s->channel_opens &&
            server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'skip\\_%%\\_start'") &&
            value_is_yes(run_cell(r, 0, "Value")));
}

bool channel_needs_attention(struct run *r, struct server *s)
{
    struct known_server k = channel_record(r, s);
    return run_ok(r) && !channel_is_off_limits(s, &k) &&
           (k.unfinished & UNFINISHED_RESTART || channel_is_unreadable(s) ||
            channel_may_not_open(s) || channel_needs_applier(s) ||
            channel_has_wrong_password(r, s, k.channel) || !channel_notes_are_current(s, &k));
}

bool channel_repair(struct run *r, struct server *s)
{
    struct known_server k;
    if (!known_server_read(r, s->server_id, &k) || channel_is_off_limits(s, &k)) {
        return false;
    }
    /* A writable server without a channel may have been promoted manually since. */
    bool is_resumed = k.unfinished & UNFINISHED_RESTART &&
                      (s->channels ? s->by_gtid : s->read_only);
    if (is_resumed || channel_is_damaged(r, s)) {
        if (!is_resumed && channel_must_stay_stopped(r, s, k.channel)) {
            return run_fail(
                r, ERROR_channel_damaged,
                "the replication files of %s are damaged, but its replication was stopped intentionally. To repair and start it: holdfast replica rejoin %s",
                s->name, s->name);
        }
        if (s->channels) {
            channel_reset_if_damaged(r, s);
            replica_start(r, s);
            channel_end_change(r, s, false);
        } else if (run_read_cluster(r) && server_find_plugin(r, s)) {
            replica_follow_node(r, s);
        }
    } else if (channel_needs_applier(s)) {
        run_step(r, "The applier of %s has given up waiting for a client's lock", s->name);
        replica_start_applier(r, s);
    } else if (channel_has_wrong_password(r, s, k.channel)) {
        run_step(r, "The nodes refuse the password of %s", s->name);
        channel_renew_password(r, s);
    } else {
        struct known_server now = k;
        now.channel = channel_notes(s, &k);
        now.unfinished &= ~(uint32_t)UNFINISHED_RESTART;
        known_server_store_marks(r, &k, &now);
        return false;
    }
    return server_look(r, s);
}

/* ---- a rotation ---- */

bool channel_rotate_password(struct run *r, struct server *s)
{
    struct known_server k = channel_record(r, s);
    char user[32], password[64] = "";
    replica_account_name(s, user);
    if (!s->channels || (!s->has_named_channel && !channel_has_our_account(s))) {
        /* Nobody needs this password: the server gets another when it is pointed at a node. */
        run_step(r, "Replace the unused password of %s", user);
        replica_make_password(r, password);
        replica_change_password_on_nodes(r, user, password);
        explicit_bzero(password, sizeof password);
    } else if (channel_is_off_limits(s, &k) || !s->receives || !s->applies || s->has_until ||
               !channel_reads_from_node(r, s, k.channel)) {
        run_fail(
            r, ERROR_not_replicating,
            "its replication is stopped, does not come from a node, or needs a rejoin; holdfast replica rejoin %s also gives it a new password",
            s->name);
    } else if (channel_check_changeable(r, s)) {
        run_step(r, "Give %s a new password for the nodes", s->name);
        channel_renew_password(r, s);
    }
    return run_ok(r);
}
