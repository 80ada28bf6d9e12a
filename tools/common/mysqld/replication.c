/* replication.c: makes a server a replica of a node, and waits until it has caught up. */
#include "tools/common/mysqld/replication.h"

#include "protocol/admin/replica_user.h"
#include "protocol/base/check.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/demotion.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/source_list.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/consent.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_BINLOG_AHEAD_OF_POSITION \
    "the binlog of %s is ahead of its gtid_slave_pos, so it is unknown which transactions it has.\n" \
    "If it is a copy of a source, with that source's binlog, run there: %s\n" \
    "If its gtid_slave_pos is right, run RESET MASTER there"
#define MSG_OLDER_GTIDS_MISSING \
    "%s reads by file and position, and its gtid_executed is missing older transactions, so by GTID it might apply them twice.\n" \
    "If it has their rows, add them to its gtid_purged. Otherwise switch it to GTIDs first"
/* clang-format on */

bool replica_start(struct run *r, struct server *s)
{
    return server_change(r, s, "START %s", s->dialect.replica);
}

bool replica_stop(struct run *r, struct server *s)
{
    return server_change(r, s, "STOP %s", s->dialect.replica);
}

bool replica_find_node(struct run *r, const struct server *s, const struct env_addr *usual,
                       struct env_addr *node)
{
    const char *via = r->options.via;
    bool known = true;
    if (usual && !via) {
        *node = *usual;
    } else {
        known = !env_addr_parse(via ? via : run_status(r, STATUS_address), PORT_CLIENTS, node,
                                nullptr);
    }
    if (!known || node->is_path ||
        (!via && env_host_is_loopback(node->host) && !env_host_is_loopback(s->addr.host))) {
        run_fail(
            r, ERROR_node_address_unknown,
            "the address at which %s reaches a node is unknown; give it with --via HOST:PORT%s",
            s->name, usual ? "" : ", or set [mysql] advertise on the nodes");
    }
    return run_ok(r);
}

/* ---- the relay log ---- */

struct gtid_set *replica_unapplied(const struct server *s)
{
    return s->received ? gtid_lacking(s->received, s->has, s->applied)
                       : gtid_set_new(s->dialect.flavour);
}

struct gtid_set *replica_purged_on_nodes(struct run *r)
{
    struct gtid_set *purged = gtid_set_new(gtid_set_flavour(r->held));
    run_sql(r, "SHOW PURGED GTIDS");
    const char *text = rows_text(&r->rows, 0, PURGED_Gtids);
    if (gtid_set_parse(purged, text, strlen(text), nullptr)) {
        run_fail_version(r, "Gtids");
    }
    return purged;
}

bool replica_has_unapplied(const struct server *s)
{
    LOCAL_GTIDS(unapplied) = replica_unapplied(s);
    return !gtid_set_is_empty(unapplied);
}

/* Pointing a replica elsewhere deletes its relay log. If the source was not protected, that may be
 * the last copy of commits that have returned. */
static bool replica_confirm_relay_log(struct run *r, struct server *s)
{
    constexpr int NAMED_MAX = 200;
    constexpr int ACK_S = 1;
    LOCAL_BUF(named, RUN_TEXT_MAX);
    LOCAL_GTIDS(only) = replica_unapplied(s);
    LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), s->received, r->held);
    /* A direct replica of a living source is a moment ahead of the cluster. */
    for (double end = clock_seconds() + ACK_S; !cut && !gtid_set_subset(only, r->held) &&
                                               clock_seconds() < end &&
                                               run_read_status_and_gtids(r);) {
        clock_nap();
    }
    if (!run_ok(r) || cut || gtid_set_subset(only, r->held)) {
        return run_ok(r);
    }
    gtid_lacking_print(only, r->held, NAMED_MAX, &named);
    return consent_loss(
        r,
        "the relay log of %s has transactions that the cluster is missing (%s), and would be deleted.\n"
        "If the old source was protected, none of these commits has returned to a client. Otherwise save the relay log first",
        s->name, buf_cstr(&named));
}

/* ---- pointing ---- */

void replica_put_tls(const struct server *s, struct buf *sql)
{
    const char *p = s->dialect.source;
    if (s->lacks_tls) {
        buf_printf(sql, ", %s_SSL=0", p);
    } else if (!s->has_ca) { /* without a CA, the server cannot verify the node's certificate */
        buf_printf(sql, ", %s_SSL=1, %s_SSL_VERIFY_SERVER_CERT=0", p, p);
    }
}

void replica_put_source(const struct server *s, const struct env_addr *node,
                        const struct replica_account *account, struct buf *sql)
{
    const char *p = s->dialect.source;
    buf_printf(sql, "%s %s_HOST=", s->dialect.change_source, p);
    sql_literal(sql, "", node->host);
    buf_printf(sql, ", %s_PORT=%u", p, (unsigned)node->port);
    if (s->dialect.has_gtid_domains) {
        buf_str(sql, s->dialect.keep_gtid_option);
    } else if ((account && !account->receiver_only) || !s->by_gtid) {
        buf_printf(sql, ", %s_AUTO_POSITION=1", p);
    }
    if (account) {
        if (s->dialect.has_retry_count) {
            buf_printf(sql, ", %s_RETRY_COUNT=%d", p, RETRY_FOR_EVER);
        }
        if (account->disables_list && !account->receiver_only) {
            buf_str(sql, ", SOURCE_CONNECTION_AUTO_FAILOVER=0");
        }
        replica_put_tls(s, sql);
        buf_printf(sql, ", %s_CONNECT_RETRY=1, %s_USER='%s', %s_PASSWORD='%s'", p, p, account->user,
                   p, account->password);
    }
}

/* MariaDB: the last GTID of each domain that a server has applied or written. The caller frees it.
 * gtid_current_pos is not enough: it ignores what was written under another server_id, as in the
 * import of a binlog. For a present or former source give `held`, the cluster's GTIDs, otherwise
 * NULL: its gtid_slave_pos may be left from another history. */
static struct gtid_set *replica_current_position(const struct server *s,
                                                 const struct gtid_set *held)
{
    struct gtid_set *position = gtid_set_copy(s->applied);
    struct gtid logged, applied;
    bool newest;
    for (size_t at = 0; gtid_set_next(s->has, &at, &logged, &newest);) {
        if (newest &&
            (!gtid_set_newest(s->applied, logged.domain, &applied) || logged.gno > applied.gno ||
             (held && gtid_set_contains(held, &logged) && !gtid_set_contains(held, &applied)))) {
            (void)gtid_set_add(position, &logged);
        }
    }
    return position;
}

static void replica_put_position(const struct server *s, const struct gtid_set *held,
                                 struct buf *sql)
{
    LOCAL_GTIDS(position) = replica_current_position(s, held);
    buf_str(sql, "SET GLOBAL gtid_slave_pos = '");
    gtid_set_print_position(position, sql);
    buf_str(sql, "'");
}

/* MariaDB: the binlog of a server without a channel may be ahead of its gtid_slave_pos. On a
 * replaced source, and on the copy of a source, the binlog is right. On a server that was restored
 * beside its old binlog files, the position is. The wrong choice would repeat transactions or lose
 * them. */
static bool replica_check_position_is_clear(struct run *r, const struct server *s)
{
    if (!run_ok(r) || !s->applied || s->channels || s->has_lost_channel ||
        known_server_find(r, s->server_id).status.replaced_by) {
        return run_ok(r);
    }
    struct gtid logged, applied;
    bool newest;
    for (size_t at = 0; gtid_set_next(s->has, &at, &logged, &newest);) {
        bool has_domain = gtid_set_newest(s->applied, logged.domain, &applied);
        bool is_ahead = has_domain ? logged.gno > applied.gno : !gtid_set_is_empty(s->applied);
        /* A server that has written as a source since it last replicated has all that its binlog
         * shows. */
        bool has_written_since = logged.server == s->server_id &&
                                 !(has_domain && applied.server == s->server_id);
        if (newest && is_ahead && !has_written_since) {
            LOCAL_BUF(sql, RUN_TEXT_MAX);
            replica_put_position(s, nullptr, &sql);
            return run_fail(r, ERROR_position_unknown, MSG_BINLOG_AHEAD_OF_POSITION, s->name,
                            buf_cstr(&sql));
        }
    }
    return true;
}

bool replica_continue_numbers(struct run *r, struct server *s)
{
    if (!s->dialect.has_gtid_domains || !server_look(r, s) || s->receives || s->applies) {
        return run_ok(r);
    }
    struct gtid applied, logged;
    for (size_t at = 0; gtid_set_next(s->applied, &at, &applied, nullptr);) {
        if (!gtid_set_newest(s->has, applied.domain, &logged) || logged.gno < applied.gno) {
            /* Setting the position also raises the server's counters of sequence numbers. */
            LOCAL_BUF(sql, RUN_TEXT_MAX);
            replica_put_position(s, nullptr, &sql);
            return server_change(r, s, "%s", buf_cstr(&sql));
        }
    }
    return true;
}

/* A MySQL replica that reads by position may have the rows of GTIDs that it lacks, from a dump
 * without GTIDs. By GTID it would get these transactions again. */
static bool replica_check_gtids_complete(struct run *r, const struct server *s)
{
    if (!run_ok(r) || !s->dialect.has_gtid_sets || !s->channels || s->by_gtid) {
        return run_ok(r);
    }
    LOCAL_GTIDS(lacking) = gtid_lacking(r->held, s->has, nullptr);
    if (gtid_set_equal(lacking, r->held) || gtid_lacking_is_gap(lacking, s->has)) {
        run_fail(r, ERROR_would_apply_twice, MSG_OLDER_GTIDS_MISSING, s->name);
    }
    return run_ok(r);
}

/* Leaves the receiver stopped, and the applier too unless the account is only for the receiver. */
static bool replica_set_source(struct run *r, struct server *s, const struct env_addr *node,
                               const struct replica_account *account)
{
    CHECK(!run_ok(r) || s->asked_replication);
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    struct replica_account hidden = account ? *account : (struct replica_account){};
    hidden.password = "...";
    if (!s->channels && s->dialect.has_gtid_domains && !server_look(r, s)) {
        return false;
    }
    if (account && account->receiver_only) {
        server_change(r, s, "STOP %s IO_THREAD", s->dialect.replica);
    } else if (s->channels) {
        replica_stop(r, s);
    } else if (s->dialect.has_gtid_domains && !s->has_lost_channel) {
        LOCAL_BUF(position, RUN_TEXT_MAX);
        replica_put_position(
            s, known_server_find(r, s->server_id).status.replaced_by ? r->held : nullptr,
            &position);
        server_change(r, s, "%s", buf_cstr(&position));
    }
    replica_put_source(s, node, account, &sql);
    replica_put_source(s, node, account ? &hidden : nullptr, &shown);
    return server_change_secret(r, s, buf_cstr(&sql), buf_cstr(&shown));
}

bool replica_point(struct run *r, struct server *s, const struct env_addr *node)
{
    return replica_check_gtids_complete(r, s) && channel_reset_if_damaged(r, s) &&
           replica_confirm_relay_log(r, s) && replica_set_source(r, s, node, nullptr) &&
           replica_start(r, s) && channel_end_change(r, s, 0);
}

bool replica_leave_lost_node(struct run *r, struct server *s, const struct env_addr *node)
{
    const char *p = s->dialect.source;
    LOCAL_BUF(options, RUN_TEXT_MAX);
    run_step(r, "The node of %s (%s) is gone, or its disk is hung", s->name, s->source);
    buf_printf(&options, "%s_HOST=", p);
    sql_literal(&options, "", node->host);
    buf_printf(&options, ", %s_PORT=%u%s", p, (unsigned)node->port, s->dialect.keep_gtid_option);
    channel_restart_receiver(r, s, buf_cstr(&options));
    return run_ok(r);
}

void replica_put_detach(const struct server *s, struct buf *sql)
{
    buf_printf(sql, "STOP %s\nRESET %s ALL\n", s->dialect.replica, s->dialect.replica);
    if (s->read_only && s->dialect.has_set_persist) {
        /* with super_read_only, the server would refuse the statements of `source protect`, too */
        buf_str(sql, "SET GLOBAL super_read_only = OFF\n");
    }
}

bool replica_make_password(struct run *r, char password[64])
{
    if (password_make(password)) {
        return run_fail(r, ERROR_system_error,
                        "cannot generate a password: no random numbers are available");
    }
    return run_ok(r);
}

/* `verb` is followed by the account, and by its password unless that is NULL. */
static bool replica_change_account(struct run *r, struct server *on, const char *verb,
                                   const char *user, const char *password)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    buf_printf(&sql, "%s '%s'", verb, user);
    buf_str(&shown, buf_cstr(&sql));
    if (password) {
        const char *expiry = on ? on->dialect.password_never_expires : "";
        buf_printf(&sql, " IDENTIFIED BY '%s'%s", password, expiry);
        buf_printf(&shown, " IDENTIFIED BY '...'%s", expiry);
    }
    return on ? server_change_secret(r, on, buf_cstr(&sql), buf_cstr(&shown))
              : run_change_secret(r, buf_cstr(&sql), buf_cstr(&shown));
}

/* An account that exists keeps its password. */
static bool replica_create_account(struct run *r, struct server *on, const char *user,
                                   const char *password)
{
    replica_change_account(r, on, "CREATE USER IF NOT EXISTS", user, password);
    return replica_change_account(r, on, "GRANT REPLICATION SLAVE ON *.* TO", user, nullptr);
}

bool replica_make_account(struct run *r, struct server *on, const char *user, const char *password)
{
    replica_create_account(r, on, user, password);
    return replica_change_account(r, on, "ALTER USER", user, password);
}

bool replica_change_password_on_nodes(struct run *r, const char *user, const char *password)
{
    return replica_change_account(r, nullptr, "ALTER USER", user, password);
}

bool replica_set_password_on_nodes(struct run *r, const struct server *s, const char *user,
                                   const char *password)
{
    struct nodes nodes;
    struct env_addr node;
    if (replica_change_password_on_nodes(r, user, password)) {
        nodes_choose(r, s, &nodes, &node); /* waits until that node has the password */
    }
    return run_ok(r);
}

void replica_account_name(const struct server *s, char user[32])
{
    snprintf(user, 32, REPLICA_USER_FORMAT, s->server_id);
}

bool replica_lift_account_limit(struct run *r, const struct server *s)
{
    char user[32];
    replica_account_name(s, user);
    return run_change(r, "ALTER USER IF EXISTS '%s' TABLES ALL", user);
}

static bool replica_follow(struct run *r, struct server *s, bool receiver_only)
{
    /* A source change points the new source before it is followed, and the old one at the end. */
    CHECK(!run_ok(r) || !r->change.has_step || run_is_at(r, SOURCE_CHANGE_CLOSED) ||
          run_is_at(r, SOURCE_CHANGE_WRITABLE));
    char user[32], password[64] = "";
    struct env_addr node;
    struct nodes nodes = {.n = 0};
    replica_account_name(s, user);
    if (!own_id_check_may_replicate(r, s) || !replica_check_gtids_complete(r, s) ||
        !channel_reset_if_damaged(r, s) || !replica_check_position_is_clear(r, s) ||
        !replica_confirm_relay_log(r, s)) {
        return false;
    }
    replica_find_node(r, s, nullptr, &node);
    /* A former source has no account on the nodes. That of a direct replica may exist only on the
     * dead source. */
    replica_make_password(r, password);
    replica_create_account(r, nullptr, user, password);
    if (!r->options.via) {
        nodes_choose(r, s, &nodes, &node);
    }
    read_only_set(r, s);
    /* A read-only server still lets an open XA transaction be prepared, and on MySQL also
     * committed. On a former source only semi-sync prevents that, and it is switched off next. */
    if (!s->channels &&
        (s->semi_sync_on || known_server_find(r, s->server_id).status.replaced_by)) {
        demotion_end_sessions(r, s);
    }
    semi_sync_check_no_waiting(r, s);
    barrier_disarm(r, s);
    /* The leader restores a lost channel with the failover account. On a replica that is not a
     * candidate, that account lacks the privilege to switch semi-sync off, and the statement fails
     * even if semi-sync is off already. */
    if (s->semi_sync_on || !s->has_lost_channel) {
        semi_sync_switch_off(r, s);
    }
    if (s->acknowledges) { /* nodes need no ACKs, and an old source must not get any */
        semi_sync_stop_acks(r, s);
    }
    read_only_unlock(r, s);
    read_only_persist(r, s);
    struct replica_account account = {.user = user,
                                      .password = password,
                                      .receiver_only = receiver_only,
                                      .disables_list = source_list_look(r, s) !=
                                                       SOURCE_LIST_FOREIGN};
    if (s->applies) {
        channel_begin_change(r, s);
    }
    replica_set_source(r, s, &node, &account);
    source_list_remove(r, s);
    /* The old password stays valid until the server has accepted the new one. */
    replica_set_password_on_nodes(r, s, user, password);
    replica_start(r, s);
    channel_end_change(r, s, !s->has_ca && !s->filters_ids);
    explicit_bzero(password, sizeof password);
    return run_ok(r);
}

bool replica_follow_node(struct run *r, struct server *s)
{
    return replica_follow(r, s, false);
}

/* ---- waiting ---- */

/* MariaDB deletes the relay log when a thread starts after both were stopped. */
static bool replica_can_apply(const struct server *s)
{
    return s->applies || s->receives || s->dialect.keeps_relay_log;
}

bool replica_start_applier(struct run *r, struct server *s)
{
    return server_change(r, s, "START %s SQL_THREAD", s->dialect.replica);
}

/* MySQL's applier may be in the middle of a transaction, and would wait a minute for the rest
 * before it stopped. */
static bool replica_keeps_applier(const struct server *s)
{
    return s->dialect.keeps_relay_log && s->applies && s->by_gtid && !s->has_until;
}

/* The leader may be repairing or moving the server, and a failover cannot wait for that. */
static bool replica_point_to_catch_up(struct run *r, struct server *s, struct catch_up *c)
{
    if (server_claim(r, s, true) && server_look(r, s) &&
        replica_follow(r, s, replica_keeps_applier(s))) {
        server_release(r, s);
    }
    c->may_point = false;
    c->pointed_at = clock_seconds();
    return run_ok(r) && r->options.dry_run;
}

/* Restarts only the receiver, with the same account. False: the server's node is not lost. */
static bool replica_move_to_catch_up(struct run *r, struct server *s, struct catch_up *c)
{
    struct nodes nodes;
    struct env_addr to;
    c->looked_at = clock_seconds();
    if (!s->receives || !s->applies || !s->by_gtid || s->has_until || r->options.via ||
        r->options.dry_run || !nodes_read(r, s, &nodes)) {
        return false;
    }
    const struct node_place *node = nodes_find(&nodes, s->source);
    if (!node || (node->status != MEMBER_IS_UNREACHABLE && !node->disk_hangs) ||
        !nodes_choose(r, s, &nodes, &to)) {
        return false;
    }
    if (server_claim(r, s, true) && replica_leave_lost_node(r, s, &to)) {
        server_release(r, s);
    }
    c->may_point = false;
    c->pointed_at = clock_seconds();
    return true;
}

/* Has the replica received nothing for too long from the node that it was pointed at? A replica
 * reports a broken connection as connected until its network timeout expires, so this watches its
 * read position. That position also stands still during one large event, so the time limit doubles
 * with each node that is tried. */
static bool replica_misses_node(const struct server *s, struct catch_up *c)
{
    constexpr int CONNECT_S = 4;
    constexpr int DOUBLINGS = 6;
    double now = clock_seconds();
    if (s->read_position != c->read_position || c->received_at < c->pointed_at) {
        c->read_position = s->read_position;
        c->received_at = now;
    }
    if (!s->connected) {
        return now - c->pointed_at >= CONNECT_S;
    }
    double patience = CONNECT_S << (s->nodes_missed < DOUBLINGS ? s->nodes_missed : DOUBLINGS);
    return now - c->received_at >= patience && now - c->moved_at >= patience;
}

bool replica_has_caught_up(struct run *r, struct server *s, struct catch_up *c)
{
    /* Seconds without progress after which the server's source counts as dead, even if the
     * connection looks good. */
    const double STALL_S = 1;
    if (!server_look(r, s) || (s->errant_is_accepted && !strict_gtids_pass_errant(r, s))) {
        return false;
    }
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    bool applying = replica_has_unapplied(s) && replica_can_apply(s);
    if (d.n_lacking != c->lacks || c->moved_at <= 0) {
        c->moved_at = clock_seconds();
    }
    c->lacks = d.n_lacking;
    /* Without its channel, MariaDB may seem to lack nothing: see difference_add_unapplied. */
    if (c->may_point && (d.n_lacking || applying || s->apply_failed || !s->channels) &&
        channel_is_broken(r, s)) {
        return replica_point_to_catch_up(r, s, c);
    }
    if (c->may_point && channel_has_lost_to_client(s) && replica_can_apply(s)) {
        return replica_start_applier(r, s) && r->options.dry_run;
    }
    if (!run_ok(r) || s->apply_failed ||
        (!c->may_point && s->stop_error[0] && !gtid_set_is_empty(d.lacking))) {
        return run_fail(r, ERROR_replication_stopped, "replication on %s has stopped: %s", s->name,
                        s->stop_error);
    }
    if (c->may_point && applying && !s->applies) {
        return replica_start_applier(r, s) && r->options.dry_run;
    }
    if (gtid_set_is_empty(d.lacking)) {
        return true;
    }
    /* Never point a server that is still applying: STOP REPLICA would wait for it. */
    bool stalls = c->may_point && (!s->running || clock_seconds() - c->moved_at >= STALL_S);
    bool misses_node = c->pointed_at > 0 && !r->options.via && replica_misses_node(s, c);
    bool looks_at_node = stalls || (c->pointed_at > 0 && clock_seconds() - c->moved_at >= STALL_S &&
                                    clock_seconds() - c->looked_at >= STALL_S);
    if (applying || (looks_at_node && replica_move_to_catch_up(r, s, c)) ||
        !(stalls || misses_node)) {
        return false;
    }
    s->nodes_missed += misses_node;
    return replica_point_to_catch_up(r, s, c);
}

bool replica_catch_up(struct run *r, struct server *s, struct waiting *w, bool may_point)
{
    struct catch_up c = {.may_point = may_point};
    LOCAL_BUF(finding, RUN_TEXT_MAX);
    while (!replica_has_caught_up(r, s, &c) && run_ok(r)) {
        if (missing_rows_put_imported(r, s, &finding)) {
            return run_fail(
                r, ERROR_missing_imported,
                "%s " MISSING_ROWS_IMPORTED
                " (%s).\nLoad the same dump there, or rebuild it. If it has that data, add the GTIDs to its gtid_purged. Then repeat this command",
                s->name, buf_cstr(&finding));
        }
        run_wait(r, w, "%s is missing %" PRIu64 " transactions%s%s", s->name, c.lacks,
                 s->io_error[0] ? "; " : "", s->io_error);
    }
    return run_ok(r);
}

bool replica_drain(struct run *r, struct server *s, struct waiting *w)
{
    CHECK(!run_ok(r) || s->asked_replication);
    if (s->receives && s->applies) {
        server_change(r, s, "STOP %s IO_THREAD", s->dialect.replica);
    }
    while (!r->options.dry_run && server_look(r, s) && replica_has_unapplied(s)) {
        if (!s->applies) {
            replica_confirm_relay_log(r, s);
            break;
        }
        run_wait(r, w, "%s has not applied its relay log yet", s->name);
    }
    return replica_stop(r, s);
}

bool replica_await_running(struct run *r, struct server *s, double seconds)
{
    struct waiting w = run_begin_wait(r, seconds);
    while (server_look(r, s) && !s->running) {
        run_wait(r, &w, "%s is not replicating yet. %s", s->name, s->io_error);
    }
    return run_ok(r);
}
