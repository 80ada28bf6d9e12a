/* move.c: `holdfast replica move HOST...` moves replicas to the nodes, or back to the
 * source. The place where a replica goes is its target.
 *
 * Happy path, for each replica in turn:
 * - Check that the target has every transaction that the replica has not applied.
 * - Stop its receiver, and switch its side of semi-sync off.
 * - The trial: give it only the target's address. Any answer to its login, even "Access denied",
 *   proves that the network and TLS work.
 * - Give it a dedicated account on the target, and start it.
 *
 * The trial exists because the last step cannot be reverted: it overwrites the old password.
 *
 * The relay log is deleted and read again. If the target has purged a part of it, MySQL can keep
 * it: then the applier is never stopped.
 *
 * Failure modes:
 * - Up to the end of the trial, an error or a signal sends the replica back to where it was.
 * - This program is killed, and leaves the threads stopped. The cluster has a mark for that
 *   (UNFINISHED_MOVE), so the next run starts them, or asks.
 * - One replica is refused. The others are moved anyway. */
#include "tools/ha/replica/procedures.h"

#include "protocol/base/mem.h"
#include "protocol/policy/checks.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/source_list.h"
#include "tools/common/procedure/cluster_verdict.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/revert.h"
#include "tools/server/checks/inspect.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_SLAVE_POS_BEHIND \
    "the gtid_slave_pos of %s is behind its position, so it would apply transactions twice.\n" \
    "Stop its replication, and set it to BINLOG_GTID_POS() of that position on the source. That is currently '%s'"
#define MSG_MISSING_GTIDS_UNREADABLE \
    "the gtid_executed of %s is missing transactions that cannot be read on the source: %s\n" \
    "If they are from before its position, it would apply them twice. In that case, add them to its gtid_purged"
#define MSG_OLDER_THAN_BINLOG \
    "%s has not applied transactions that are older than the binlog of %s (%s).\n" \
    "Move it when it has applied them. If it cannot, rebuild it: holdfast replica add %s --replace"
#define MSG_RECEIVED_MORE \
    "%s has received transactions that %s is missing (%s).\n" \
    "If the cluster is still catching up, try again later. After a failover: holdfast replica rejoin %s"
#define MSG_KEEPS_RELAY_LOG \
    "%s keeps its relay log, because the oldest transactions in it have been purged on the source or the nodes"
/* clang-format on */

constexpr int CONNECT_S = 15;  /* for the replica to connect to its target */
constexpr int AHEAD_S = 5;     /* for the target to get what the replica has received */
constexpr int FORGET_S = 3;    /* for the source to drop an ended connection */
constexpr int CHANGE_S = 60;   /* timeout of statements that write the replica's metadata to disk */
constexpr int NAMED_MAX = 200; /* max bytes of GTIDs in a message */
constexpr int ACCESS_DENIED = 1045;
constexpr int HOST_NOT_ALLOWED = 1130;
/* MySQL assigns an authentication plugin to an unknown user, possibly one that is disabled. */
constexpr int PLUGIN_NOT_LOADED = 1524;

struct moving {
    struct run *r;
    struct server *s;
    struct server *source; /* opened when it is needed */
    bool to_source;
    struct known_server known;
    struct result before; /* SHOW REPLICA STATUS, before anything was changed */
    struct nodes nodes;
    struct env_addr target;
    enum source_list list;
    uint64_t clients;     /* semi-sync replicas of the source; 0: this one is not among them */
    bool applies;         /* its applier is to run afterwards */
    bool keeps_relay_log; /* the target, or its old source, could not send all of it again */
};

static const char *moving_target_name(const struct moving *m)
{
    return m->to_source ? "the source" : "the cluster";
}

static bool moving_open_source(struct moving *m)
{
    return m->source->conn ? server_look(m->r, m->source)
                           : server_open(m->r, m->source, run_status(m->r, STATUS_source));
}

static bool moving_is_direct(const struct moving *m)
{
    return m->s->source_id == strtoul(run_status(m->r, STATUS_source_server_id), nullptr, 10);
}

static struct gtid_set *moving_parse_gtids(struct moving *m, const char *text)
{
    struct gtid_set *set = gtid_set_new(m->s->dialect.flavour);
    if (gtid_set_parse(set, text, strlen(text), nullptr)) {
        run_fail(m->r, ERROR_server_error, "%s: its GTIDs cannot be read", m->source->name);
    }
    return set;
}

/* MariaDB: the GTIDs at a place in the source's binlog. */
static struct gtid_set *moving_gtids_at(struct moving *m, const char *file, uint64_t position)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, "", file);
    const char *text = server_value(m->r, m->source,
                                    "SELECT IFNULL(BINLOG_GTID_POS(%s, %" PRIu64 "), '?')",
                                    buf_cstr(&literal), position);
    if (text[0] == '?') {
        run_fail(m->r, ERROR_binlog_purged, "%s no longer has %s:%" PRIu64 "", m->source->name,
                 file, position);
    }
    return moving_parse_gtids(m, text);
}

/* ---- may it be moved? ---- */

static bool moving_account_is_limited(struct moving *m, bool is_marked)
{
    const struct result *users = &m->r->rows;
    char user[32];
    replica_account_name(m->s, user);
    run_sql(m->r, "SHOW USERS");
    for (size_t i = 0; i < users->nrows; i++) {
        const char *name = rows_text(users, i, USER_User);
        if ((!strcmp(name, user) || (is_marked && !strcmp(name, m->s->source_user))) &&
            strcmp(rows_text(users, i, USER_Tables), "all") != 0) {
            return true;
        }
    }
    return false;
}

/* The mark of a killed move may be old: an operator may have started the replica since, and stopped
 * it on purpose. Only a receiver that fails to log in is certainly left from the trial. */
static bool moving_was_stopped_by_us(struct moving *m)
{
    struct server *s = m->s;
    if (!(m->known.unfinished & UNFINISHED_MOVE) || (s->connected && !s->applies)) {
        return false;
    }
    if (!s->applies && !s->io_errno && !m->r->options.dry_run) {
        consent_continue(
            m->r,
            "replication on %s was stopped by an interrupted move or by an operator. This command starts it",
            s->name);
    }
    return true;
}

static void moving_check_server(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    bool was_stopped_by_us = moving_was_stopped_by_us(m);
    m->applies = s->applies || was_stopped_by_us;
    m->list = source_list_look(r, s);
    if (server_is_source(r, s)) {
        run_fail(r, ERROR_is_source, "%s is the source, or has its server_id", s->name);
    }
    run_check_no_change(r);
    known_server_check_uuid(r, s);
    own_id_check_may_replicate(r, s);
    bool is_marked = missing_rows_check_before_move(r, s);
    if (m->known.unfinished & UNFINISHED_BUILD) {
        run_fail(r, ERROR_not_built,
                 "%s is not built yet. To finish building it: holdfast replica add %s", s->name,
                 s->name);
    } else if (m->known.status.replaced_by || m->known.refusal[0]) {
        run_fail(r, ERROR_not_rejoined,
                 "%s may differ from the source. Check it: holdfast replica rejoin %s", s->name,
                 s->name);
    } else if (s->channels && known_server_find(r, s->source_id).status.data == DATA_SUSPECT) {
        run_fail(r, ERROR_may_lack_tables,
                 "%s replicates from a server that may be missing tables; repoint it manually",
                 s->name);
    } else if (moving_account_is_limited(m, is_marked)) {
        run_fail(r, ERROR_may_lack_tables,
                 "%s reads through an account that is limited to tables; repoint it manually",
                 s->name);
    } else if (!s->channels) {
        run_fail(r, ERROR_not_a_replica,
                 "%s is not a replica. To make it one: holdfast replica add %s", s->name, s->name);
    } else if (s->has_named_channel) {
        run_fail(r, ERROR_several_channels,
                 "%s replicates over several channels, or a named one; point the right one "
                 "manually",
                 s->name);
    } else if (m->list == SOURCE_LIST_FOREIGN && source_list_is_in_use(r, s)) {
        run_fail(r, ERROR_own_source_list,
                 "%s has its own list of sources, and would go back to them. Empty that list first",
                 s->name);
    } else if (s->has_until) {
        run_fail(r, ERROR_replicates_until,
                 "replication on %s was started with UNTIL, and a move would cancel that condition",
                 s->name);
    } else if (!s->receives && !s->io_errno && !was_stopped_by_us) {
        run_fail(
            r, ERROR_not_replicating,
            "the receiver of %s is stopped. If it is safe to do so, start it: START %s IO_THREAD",
            s->name, s->dialect.replica);
    }
}

struct binlog_place {
    char file[EVENT_NAME_SIZE];
    uint64_t end; /* of an event */
};

static bool moving_note_place(void *arg, const struct own_event *event)
{
    struct binlog_place *place = arg;
    snprintf(place->file, sizeof place->file, "%s", event->file);
    place->end = event->header->log_pos;
    return false;
}

/* A replica that reads by position may have GTIDs that lack what its first copy had. By GTID it
 * would get these transactions, and apply them a second time. */
static void moving_check_position(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    const char *file = run_either(r, &m->before, "Relay_Source_Log_File", "Relay_Master_Log_File");
    uint64_t position = strtoull(
        run_either(r, &m->before, "Exec_Source_Log_Pos", "Exec_Master_Log_Pos"), nullptr, 10);
    if (!moving_is_direct(m)) {
        run_fail(
            r, ERROR_position_unknown,
            "%s reads by file and position, and not from the source, so its GTIDs cannot be checked. Switch it to GTIDs first",
            s->name);
    }
    if (!server_look(r, s) || !moving_open_source(m)) {
        return;
    }
    if (s->dialect.has_gtid_domains) {
        LOCAL_GTIDS(there) = moving_gtids_at(m, file, position);
        LOCAL_BUF(text, RUN_TEXT_MAX);
        struct gtid wanted, applied;
        gtid_set_print(there, &text);
        for (size_t at = 0; gtid_set_next(there, &at, &wanted, nullptr);) {
            if (!gtid_set_newest(s->applied, wanted.domain, &applied) || applied.gno < wanted.gno) {
                run_fail(r, ERROR_would_apply_twice, MSG_SLAVE_POS_BEHIND, s->name,
                         buf_cstr(&text));
            }
        }
        return;
    }
    LOCAL_GTIDS(lacking) = gtid_lacking(m->source->has, s->has, nullptr);
    struct binlog_place first = {.end = 0};
    struct errmsg em = {""};
    if (gtid_set_is_empty(lacking)) {
        return;
    }
    (void)errant_read(r, m->source, lacking, s->has, ERRANT_GLANCE_S, moving_note_place, &first,
                      &em);
    int order = strverscmp(first.file, file);
    if (!first.file[0]) {
        run_fail(r, ERROR_would_apply_twice, MSG_MISSING_GTIDS_UNREADABLE, s->name, em.text);
    } else if (order < 0 || (order == 0 && first.end <= position)) {
        run_fail(
            r, ERROR_would_apply_twice,
            "the gtid_executed of %s is missing transactions from before its position, so it would apply them twice.\nAdd them to its gtid_purged",
            s->name);
    }
}

static struct gtid_set *moving_purged_on_source(struct moving *m)
{
    struct run *r = m->r;
    if (m->s->dialect.has_gtid_sets) {
        return moving_parse_gtids(m, server_value(r, m->source, "SELECT @@GLOBAL.gtid_purged"));
    }
    LOCAL_STR(oldest) = mem_str(server_value(r, m->source, "SHOW BINARY LOGS"));
    return moving_gtids_at(m, oldest, 4);
}

/* Returns what the replica has not applied, and could not get again from the source, or else from
 * the nodes. */
static struct gtid_set *moving_purged_needs(struct moving *m, bool on_source)
{
    struct server *s = m->s;
    LOCAL_GTIDS(purged) = on_source ? moving_purged_on_source(m) : replica_purged_on_nodes(m->r);
    struct gtid_set *needed = gtid_lacking(purged, s->has, s->applied);
    struct gtid gone, applied;
    /* MariaDB's binlog may not have what it has applied, but its position tells. */
    for (size_t at = 0; s->applied && gtid_set_next(purged, &at, &gone, nullptr);) {
        if (gtid_set_newest(s->applied, gone.domain, &applied) && applied.gno >= gone.gno) {
            LOCAL_GTIDS(passed) = gtid_set_new(s->dialect.flavour);
            (void)gtid_set_add(passed, &gone);
            (void)gtid_set_subtract(needed, passed);
        }
    }
    return needed;
}

static bool moving_can_keep_relay_log(const struct server *s, const struct gtid_set *needed)
{
    return s->dialect.keeps_relay_log && s->by_gtid && s->applies &&
           gtid_set_subset(needed, s->received);
}

/* The trial deletes the relay log. If it fails, the old source has to send all of that again. */
static void moving_check_way_back(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    if (m->keeps_relay_log || m->to_source || !moving_is_direct(m) || !moving_open_source(m)) {
        return;
    }
    LOCAL_GTIDS(needed) = moving_purged_needs(m, true);
    if (gtid_set_is_empty(needed) || !run_ok(r)) {
        return;
    }
    m->keeps_relay_log = moving_can_keep_relay_log(s, needed);
    LOCAL_STR(risk) = mem_printf(
        "the source has purged transactions that %s has not applied. If the move fails, it cannot go back, and stays stopped until a move succeeds",
        s->name);
    if (!m->keeps_relay_log && r->options.dry_run) {
        report_warn("%s", risk);
    } else if (!m->keeps_relay_log) {
        consent_continue(r, "%s", risk);
    }
}

static void moving_check_not_behind(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    LOCAL_BUF(named, RUN_TEXT_MAX);
    LOCAL_GTIDS(needed) = moving_purged_needs(m, m->to_source);
    if (gtid_set_is_empty(needed)) {
        return;
    }
    gtid_lacking_print(needed, s->has, NAMED_MAX, &named);
    m->keeps_relay_log = moving_can_keep_relay_log(s, needed);
    if (!m->keeps_relay_log) {
        run_fail(r, ERROR_binlog_purged, MSG_OLDER_THAN_BINLOG, s->name, moving_target_name(m),
                 buf_cstr(&named), s->name);
    }
}

/* Returns what the replica has got from upstream, without errant transactions. */
static struct gtid_set *moving_replicated(const struct moving *m)
{
    const struct server *s = m->s;
    struct gtid_set *got = gtid_set_copy(s->applied ? s->applied : s->has);
    LOCAL_GTIDS(unapplied) = replica_unapplied(s);
    if (s->dialect.has_gtid_sets) {
        LOCAL_GTIDS(own) = server_own_gtids(s);
        (void)gtid_set_subtract(got, own);
        (void)gtid_set_keep_related(got, m->r->held);
    }
    (void)gtid_set_union(got, unapplied);
    return got;
}

/* A direct replica is a moment ahead of the cluster. If it stays ahead, it has read from a source
 * that is gone, or from another one. */
static void moving_check_not_ahead(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    if (!server_look(r, s)) {
        return;
    }
    LOCAL_GTIDS(got) = moving_replicated(m);
    LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), got, r->held);
    LOCAL_BUF(named, RUN_TEXT_MAX);
    double end = clock_seconds() + AHEAD_S;
    if (gtid_set_is_empty(got)) {
        run_fail(r, ERROR_position_unknown, "%s has no transactions from the cluster's source",
                 s->name);
    }
    while (m->to_source ? moving_open_source(m) : run_read_status_and_gtids(r)) {
        const struct gtid_set *there = m->to_source ? m->source->has : r->held;
        if (!cut && gtid_set_subset(got, there)) {
            return;
        }
        if (cut || clock_seconds() >= end) {
            LOCAL_GTIDS(ahead) = gtid_lacking(got, there, nullptr);
            gtid_lacking_print(ahead, there, NAMED_MAX, &named);
            run_fail(r, ERROR_ahead_of_cluster, MSG_RECEIVED_MORE, s->name, moving_target_name(m),
                     buf_cstr(&named), s->name);
        }
        clock_nap();
    }
}

/* Commits would hang, or time out, if the source lost an ACK that it waits for. */
static void moving_check_acks(struct moving *m)
{
    struct run *r = m->r;
    bool acknowledges = m->s->acknowledges && m->s->connected && moving_is_direct(m);
    if (!acknowledges || !moving_open_source(m) || !m->source->semi_sync_on) {
        return;
    }
    m->clients = semi_sync_count(r, m->source).clients;
    uint64_t wanted = semi_sync_acks_wanted(r, m->source);
    if (wanted > 1 && m->clients <= wanted) {
        run_fail(
            r, ERROR_acks_needed,
            "commits on %s wait for %" PRIu64
            " ACKs, and would not get them without %s.\nSet %s there to 1: one ACK of the cluster means that a majority of the nodes has the commit",
            m->source->name, wanted, m->s->name, run_cell(r, 0, "Variable_name"));
    } else if (!run_status_is_yes(r, STATUS_source_registered)) {
        run_fail(
            r, ERROR_not_acknowledged,
            "commits on %s may depend on the ACKs of %s, because the cluster is not sending any. See holdfast status",
            m->source->name, m->s->name);
    }
}

/* While CREATE USER or DROP USER waits for its ACK, nobody can log in. */
static bool moving_source_would_wait(struct moving *m)
{
    return m->source->semi_sync_on &&
           (run_acknowledges(m->r) ? !run_status_is_yes(m->r, STATUS_source_registered)
                                   : !semi_sync_count(m->r, m->source).clients);
}

static void moving_find_target(struct moving *m)
{
    struct run *r = m->r;
    if (!m->to_source) {
        replica_find_node(r, m->s, nullptr, &m->target);
        if (!r->options.via) {
            nodes_choose(r, m->s, &m->nodes, &m->target);
        }
        return;
    }
    if (!moving_open_source(m)) {
        return;
    }
    m->target = m->source->addr;
    server_ask(r, m->source, "SHOW GLOBAL VARIABLES LIKE 'have\\_ssl'");
    m->s->lacks_tls |= r->rows.nrows && !value_is_yes(run_cell(r, 0, "Value"));
    if (moving_source_would_wait(m)) {
        run_fail(r, ERROR_not_acknowledged,
                 "the new account would wait for an ACK on %s, and the cluster is not sending any",
                 m->source->name);
    }
}

/* ---- the steps ---- */

static void moving_stop(struct moving *m)
{
    server_change(m->r, m->s, "STOP %s%s", m->s->dialect.replica,
                  m->keeps_relay_log ? " IO_THREAD" : "");
}

static void moving_stop_acks(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    const char *word = s->dialect.replica;
    semi_sync_stop_acks(r, s);
    revert_add(r, s, "SET %s %s = ON", s->dialect.lasting_scope, s->acknowledges);
    /* An idle MySQL source counts the ended connection for up to a minute, and the verdict would
     * stay "no". A new connection of the same replica ends the old one at once. */
    if (m->clients && s->dialect.counts_disconnected_replicas && !r->options.dry_run &&
        semi_sync_count(r, m->source).clients >= m->clients) {
        double end = clock_seconds() + FORGET_S;
        server_change(r, s, "START %s IO_THREAD", word);
        revert_add(r, s, "STOP %s IO_THREAD", word);
        while (semi_sync_count(r, m->source).clients >= m->clients && clock_seconds() < end &&
               run_ok(r)) {
            clock_nap();
        }
        server_change(r, s, "STOP %s IO_THREAD", word);
    }
}

static void moving_revert_address(struct moving *m)
{
    const struct result *before = &m->before;
    const char *p = m->s->dialect.source;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    struct env_addr old = {
        .port = (uint16_t)strtoul(run_either(m->r, before, "Source_Port", "Master_Port"), nullptr,
                                  10)};
    snprintf(old.host, sizeof old.host, "%s",
             run_either(m->r, before, "Source_Host", "Master_Host"));
    replica_put_source(m->s, &old, nullptr, &sql);
    revert_add(m->r, m->s, "%s, %s_SSL=%d, %s_SSL_VERIFY_SERVER_CERT=%d", buf_cstr(&sql), p,
               value_is_yes(run_either(m->r, before, "Source_SSL_Allowed", "Master_SSL_Allowed")),
               p,
               value_is_yes(run_either(m->r, before, "Source_SSL_Verify_Server_Cert",
                                       "Master_SSL_Verify_Server_Cert")));
}

static void moving_try_address(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    const char *word = s->dialect.replica;
    char name[SERVER_NAME_SIZE];
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    env_addr_format(&m->target, name, sizeof name);
    if (!m->keeps_relay_log) {
        server_change(r, s, "STOP %s SQL_THREAD", word);
        if (m->applies) {
            revert_add(r, s, "START %s SQL_THREAD", word);
        }
    }
    replica_put_source(s, &m->target, nullptr, &sql);
    replica_put_tls(s, &sql);
    if (m->list == SOURCE_LIST_OF_NODES) {
        buf_printf(&sql, ", SOURCE_RETRY_COUNT=%d", RETRY_FOR_EVER);
    }
    server_change(r, s, "%s", buf_cstr(&sql));
    moving_revert_address(m);
    source_list_remove(r, s); /* otherwise MySQL could leave the target during the trial */
    server_change(r, s, "START %s IO_THREAD", word);
    revert_add(r, s, "STOP %s IO_THREAD", word);
    struct waiting w = run_begin_wait(r, CONNECT_S);
    while (!r->options.dry_run && server_look_at_replication(r, s) && !s->connected &&
           s->io_errno != ACCESS_DENIED && s->io_errno != HOST_NOT_ALLOWED &&
           s->io_errno != PLUGIN_NOT_LOADED) {
        run_wait(r, &w, "%s has not reached %s yet. %s", s->name, name, s->io_error);
    }
    if (s->has_ca) {
        run_explain(r, "%s accepts only a certificate signed by its CA.", s->name);
    }
}

/* The name begins with ours, because the source may have an account replica_2 of its own. */
static void moving_account_on_source(const struct moving *m, char user[32])
{
    snprintf(user, 32, "holdfast_replica_%" PRIu32, m->s->server_id);
}

/* Removes the account of an earlier --to-source. */
static void moving_clean_source(struct moving *m)
{
    struct run *r = m->r;
    char user[32];
    moving_account_on_source(m, user);
    struct attempt attempt = run_attempt(r);
    if (moving_open_source(m) && run_read_status_and_gtids(r) &&
        server_value(r, m->source, "SELECT 1 FROM mysql.user WHERE User = '%s' AND Host = '%%'",
                     user)[0]) {
        if (moving_source_would_wait(m)) {
            run_fail(r, ERROR_not_acknowledged, "the cluster is not sending ACKs");
        }
        server_change(r, m->source, "DROP USER IF EXISTS '%s'", user);
    }
    run_recover(
        r, attempt,
        "an account from an earlier --to-source may remain on the source until the next move");
}

static void moving_set_account(struct moving *m, const char *user)
{
    struct run *r = m->r;
    struct server *s = m->s;
    char password[64] = "";
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    struct replica_account account = {.user = user,
                                      .password = password,
                                      .receiver_only = m->keeps_relay_log,
                                      .disables_list = m->list != SOURCE_LIST_FOREIGN};
    moving_stop(m);
    replica_make_password(r, password);
    replica_make_account(r, m->to_source ? m->source : nullptr, user, password);
    if (m->nodes.n) { /* waits until the node has the account */
        nodes_choose(r, s, &m->nodes, &m->target);
    }
    replica_put_source(s, &m->target, &account, &sql);
    account.password = "...";
    replica_put_source(s, &m->target, &account, &shown);
    if (server_change_secret(r, s, buf_cstr(&sql), buf_cstr(&shown))) {
        revert_forget(r);
    }
    server_change(r, s, "START %s%s", s->dialect.replica, m->applies ? "" : " IO_THREAD");
    explicit_bzero(password, sizeof password);
}

static void moving_await_replicating(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    struct waiting w = run_begin_wait(r, CONNECT_S);
    /* A receiver counts as connected before its request for the binlog has been answered. */
    const double SETTLE_S = 0.3;
    while (server_look(r, s) &&
           !(s->connected && s->applies == m->applies && clock_seconds() >= w.began + SETTLE_S)) {
        if (!s->receives || (m->applies && s->apply_failed)) {
            run_fail(r, ERROR_replication_stopped,
                     "%s was moved, but its replication has stopped: %s", s->name, s->stop_error);
        }
        run_wait(r, &w, "%s is not replicating yet. %s", s->name, s->io_error);
    }
}

static void moving_change(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    char user[32], user_on_source[32];
    replica_account_name(s, user);
    moving_account_on_source(m, user_on_source);
    run_step(r, "Move %s", s->name);
    revert_begin(r);
    s->extra_time = CHANGE_S;
    known_server_mark(r, s->server_id, m->applies ? UNFINISHED_MOVE : 0,
                      m->applies ? 0 : UNFINISHED_MOVE);
    server_change(r, s, "STOP %s IO_THREAD", s->dialect.replica);
    revert_add(r, s, "START %s IO_THREAD", s->dialect.replica);
    if (s->acknowledges) {
        moving_stop_acks(m);
    }
    moving_check_not_ahead(m); /* now it receives nothing more */
    moving_try_address(m);
    r->must_finish = true;
    moving_set_account(m, m->to_source ? user_on_source : user);
    if (m->to_source) {
        run_change(r, "DROP USER IF EXISTS '%s'", user);
    } else if (!m->known.address[0]) {
        known_server_alter_text(r, s->server_id, "SET address =", s->name);
        missing_rows_note_start(r, s);
    }
    revert_if_failed(r);
    struct cleanup cleanup = run_cleanup_begin(r);
    if (!cleanup.before.name || (server_look_at_replication(r, s) && s->receives && s->applies)) {
        known_server_mark(r, s->server_id, 0, UNFINISHED_MOVE);
    }
    run_cleanup_end(r, &cleanup);
    r->must_finish = false;
}

/* The hold of its old account does not follow it to the new one. */
static void moving_warn_of_hold(struct moving *m)
{
    const struct result *users = &m->r->rows;
    const char *old = run_either(m->r, &m->before, "Source_User", "Master_User");
    char user[32];
    replica_account_name(m->s, user);
    if (m->to_source || moving_is_direct(m) || !strcmp(old, user) || !run_sql(m->r, "SHOW USERS")) {
        return;
    }
    for (size_t i = 0; i < users->nrows; i++) {
        if (!strcmp(rows_text(users, i, USER_User), old) &&
            strtoull(rows_text(users, i, USER_Hold_seconds), nullptr, 10)) {
            report_warn(
                "the hold of the account %s will no longer cover %s. To give it one: holdfast user set %s --hold TIME",
                old, m->s->name, user);
        }
    }
}

static void moving_report(struct moving *m)
{
    struct run *r = m->r;
    struct server *s = m->s;
    char target[SERVER_NAME_SIZE];
    env_addr_format(&m->target, target, sizeof target);
    json_open(&r->json, nullptr, '{');
    json_str(&r->json, "server", s->name);
    json_str(&r->json, "reads_from", target);
    json_bool(&r->json, "applies", m->applies);
    json_close(&r->json, '}');
    if (r->options.dry_run) {
        return;
    }
    run_say(r, "%s reads from %s now.", s->name, target);
    if (!m->applies) {
        report_warn("the applier of %s was stopped, and remains stopped", s->name);
    }
    if (s->acknowledges) {
        report_warn("remove %s from the configuration file of %s, if it is there", s->acknowledges,
                    s->name);
    }
    if (m->keeps_relay_log) {
        report_warn(MSG_KEEPS_RELAY_LOG, s->name);
    }
}

static void moving_one(struct run *r, const char *address, bool to_source)
{
    LOCAL_SERVER(s);
    LOCAL_SERVER(source);
    struct moving m = {
        .r = r, .s = &s, .source = &source, .to_source = to_source, .before = rows_new()};
    run_read_cluster(r);
    server_open(r, &s, address);
    server_claim(r, &s, false);
    run_read_cluster(r);
    known_server_read(r, s.server_id, &m.known);
    server_query(r, &s, s.dialect.show_replica_status, &m.before);
    server_look(r, &s);
    moving_check_server(&m);
    moving_find_target(&m);
    if (run_ok(r) && !s.by_gtid) {
        moving_check_position(&m);
    }
    moving_check_not_ahead(&m);
    if (run_ok(r)) {
        moving_check_not_behind(&m);
        moving_check_way_back(&m);
        moving_check_acks(&m);
    }
    if (run_ok(r)) {
        moving_warn_of_hold(&m);
        moving_change(&m);
    }
    if (!r->options.dry_run) {
        moving_await_replicating(&m);
    }
    if (run_ok(r) && !to_source) {
        moving_clean_source(&m);
        server_accounts_attend(r, &s);
    }
    if (run_ok(r)) {
        moving_report(&m);
    }
    result_free(&m.before);
}

void move_each_replica(struct run *r, const struct move_options *options)
{
    LOCAL_BUF(failures, RUN_TEXT_MAX);
    struct causes causes = {.n = 0};
    json_open(&r->json, "moved", '[');
    for (size_t i = 0; i < options->named.n && run_check_interrupt(r); i++) {
        struct attempt attempt = run_attempt(r);
        moving_one(r, options->named.addresses[i], options->to_source);
        failure_add_causes(&r->failure, &causes);
        if (options->named.n > 1 && run_recover(r, attempt, nullptr)) {
            buf_printf(&failures, "\n%s", r->failure.text);
        }
    }
    json_close(&r->json, ']');
    if (failures.len) {
        run_fail_because(r, ERROR_not_all_moved, causes, "not all replicas were moved:");
        run_explain(r, "%s", buf_cstr(&failures) + 1);
    }
}

void move_replicas(struct run *r, const struct move_options *options)
{
    if (!server_prepare_login(r, options->named) || !run_read_cluster(r)) {
        return;
    }
    run_hold_signals();
    if (!options->to_source && !options->no_account) {
        failover_account_offer(r);
    }
    move_each_replica(r, options);
    if (run_ok(r) && !r->options.dry_run) {
        cluster_verdict_print(r);
    } else {
        json_str(&r->json, "protected", nullptr);
    }
}
