/* compensate.c: `holdfast compensate` gives a server the transactions that the cluster holds and
 * the server is missing.
 *
 * Happy path, one server:
 * - Ask the server which transactions it has, and show the difference.
 * - Point it at a member. The server keeps its replication account, and uses GTIDs from then on.
 * - Wait until it has caught up, and stop its replication.
 * - Ask both sides again and compare them.
 * - Print what an operator runs next to make the server the source. This program does not do that.
 *
 * Several servers: print a table of what each one is missing, the best server first. Nothing is
 * changed.
 *
 * Failure modes:
 * - The server is not a replica, so it has no account to keep, or it has several channels. It is
 *   refused before anything is changed.
 * - Its replication stops with an error, or the --wait timeout expires. The server stays a replica
 *   of the member. */
#include "tools/ha/replica/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/advice.h"
#include "tools/common/procedure/consent.h"
#include "tools/server/checks/promotion.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_NO_LOG_UPDATES \
    "%s runs with log_slave_updates=OFF. If its binlog contains the load of a dump, the cluster cannot follow it as a source.\n" \
    "Choose a server that has it ON, if there is one"
/* clang-format on */

constexpr int CELL_MAX = 60;    /* max bytes of GTIDs in a cell of a table */
constexpr int CATCH_UP_S = 600; /* seconds to wait for the server without --wait */

/* ---- several servers ---- */

/* Puts the best server first: the one that lacks least. Those with transactions of their own are
 * later, and those that may lack rows are last. Equal servers keep the order of the arguments. */
static int compensate_compare_rank(const void *a, const void *b)
{
    const struct difference *x = a, *y = b;
    if (!x->doubt[0] != !y->doubt[0]) {
        return x->doubt[0] ? 1 : -1;
    }
    if (x->diverges != y->diverges) {
        return x->diverges - y->diverges;
    }
    if (x->n_lacking != y->n_lacking) {
        return x->n_lacking > y->n_lacking ? 1 : -1;
    }
    return (x->server > y->server) - (x->server < y->server);
}

static void compensate_print_ranking(struct buf *b, const struct difference *d, size_t n)
{
    int width = 6;
    for (size_t i = 0; i < n; i++) {
        width = (int)strlen(d[i].server->name) > width ? (int)strlen(d[i].server->name) : width;
    }
    buf_printf(b, "%-*s  %8s  %8s  MISSING\n", width, "SERVER", "LACKS", "ERRANT");
    for (size_t i = 0; i < n; i++) {
        buf_printf(b, "%-*s  %8" PRIu64 "  %8" PRIu64 "  ", width, d[i].server->name,
                   d[i].n_lacking, d[i].n_errant);
        if (gtid_set_is_empty(d[i].lacking)) {
            buf_str(b, "-");
        } else {
            gtid_lacking_print(d[i].lacking, d[i].common, CELL_MAX, b);
        }
        buf_str(b, "\n");
    }
    const char *best = d[0].server->name;
    if (d[0].doubt[0]) {
        buf_str(b, "\n");
    } else if (d[0].n_lacking) {
        buf_printf(b,
                   "\n%s is the most up to date. To apply its missing transactions: holdfast "
                   "compensate %s\n",
                   best, best);
    } else {
        buf_printf(b, "\n%s is missing nothing.\n", best);
    }
    for (size_t i = 0; i < n; i++) {
        if (d[i].doubt[0]) {
            buf_printf(b, "%s must not become the source: %s.\n", d[i].server->name, d[i].doubt);
        }
        if (d[i].diverges) {
            buf_printf(
                b,
                "%s has transactions that no other server has. Check them before it follows another server: holdfast check %s\n",
                d[i].server->name, d[i].server->name);
        }
    }
}

static void compensate_rank(struct run *r, struct server *servers, size_t n)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct difference *d = mem_array(n, sizeof *d);
    for (size_t i = 0; i < n; i++) {
        d[i] = difference_of(r, &servers[i]);
        promotion_find_doubt(r, &servers[i], d[i].doubt, sizeof d[i].doubt);
    }
    qsort(d, n, sizeof *d, compensate_compare_rank);
    compensate_print_ranking(&text, d, n);
    run_print(r, &text);
    json_open(&r->json, "servers", '[');
    for (size_t i = 0; i < n; i++) {
        json_open(&r->json, nullptr, '{');
        difference_put_json(r, &d[i]);
        json_close(&r->json, '}');
        difference_free(&d[i]);
    }
    json_close(&r->json, ']');
    mem_free(d);
}

/* ---- one server: before anything is changed ---- */

/* Refuses a MySQL server that the cluster could never follow.
 *
 * If this server becomes the source, the cluster must read from its binlog every transaction that
 * only this server has. That is impossible if the server has purged some of them. */
static void compensate_check_purged(struct run *r, const struct difference *d)
{
    struct server *s = d->server;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_GTIDS(gone) = gtid_set_new(s->dialect.flavour);
    const char *purged = server_value(r, s, "SELECT @@GLOBAL.gtid_purged");
    if (gtid_set_parse(gone, purged, strlen(purged), nullptr) ||
        gtid_set_intersect(gone, d->errant) || gtid_set_is_empty(gone)) {
        return;
    }
    gtid_set_print(gone, &text);
    run_fail(
        r, ERROR_errant_transactions,
        "%s has transactions that the cluster does not hold and that are no longer in its binlogs: %s.\n"
        "The cluster could not follow it as a source. Remove their GTIDs there (the data stays), then run this command again:\n"
        "  STOP %s;\n"
        "  SET @keep = GTID_SUBTRACT(@@GLOBAL.gtid_executed, '%s');\n"
        "  %s;\n"
        "  SET GLOBAL gtid_purged = @keep;",
        s->name, buf_cstr(&text), s->dialect.replica, buf_cstr(&text), s->dialect.reset_binlog);
}

/* Warns about a MariaDB replica that does not log the transactions that it receives. Refuses it if
 * it is ahead of the cluster, because no other server could ever get what it has more. */
static void compensate_check_unlogged(struct run *r, struct server *s)
{
    struct gtid applied, end;
    if (!s->dialect.has_gtid_domains || !s->channels || server_logs_updates(r, s)) {
        return;
    }
    for (size_t at = 0; run_ok(r) && gtid_set_next(s->applied, &at, &applied, nullptr);) {
        if (gtid_set_newest(r->held, applied.domain, &end) && applied.server == end.server &&
            applied.gno > end.gno) {
            run_fail(
                r, ERROR_ahead_of_cluster,
                "%s is ahead of the cluster, and runs with log_slave_updates=OFF, so no other server can get its last transactions. Choose another server",
                s->name);
        }
    }
    if (run_ok(r)) {
        report_warn(MSG_NO_LOG_UPDATES, s->name);
    }
}

/* Refuses a server that cannot be pointed at a member. */
static void compensate_check_replica(struct run *r, const struct server *s)
{
    if (!s->channels) {
        run_fail(
            r, ERROR_not_a_replica,
            "%s is not a replica, so it has no replication account. Set an account, and a node of the cluster as its source, with %s",
            s->name, s->dialect.change_source);
    } else if (s->has_named_channel) {
        run_fail(
            r, ERROR_several_channels,
            "%s replicates over several channels, or a named channel; point the right one at the cluster manually",
            s->name);
    } else if (s->delay && run_ok(r)) {
        report_warn(
            "%s applies transactions with a delay of %lu s, including those that it is missing",
            s->name, s->delay);
    }
}

/* ---- one server: catching up ---- */

/* Compares both sides again. The source may have committed more meanwhile. */
static void compensate_check_complete(struct run *r, struct server *s)
{
    if (run_read_status_and_gtids(r) && server_look(r, s)) {
        LOCAL_DIFFERENCE(d) = difference_of(r, s);
        if (d.n_lacking) {
            run_fail(
                r, ERROR_source_answers,
                "%s has everything that the cluster held at the beginning; meanwhile %" PRIu64
                " transactions arrived from the source.\nThe source is still being followed (to stop that: holdfast source stop). Run this command again",
                s->name, d.n_lacking);
        }
    }
}

static void compensate_catch_up(struct run *r, const struct difference *d)
{
    struct server *s = d->server;
    struct env_addr node;
    bool dry = r->options.dry_run;
    own_id_check_may_replicate(r, s);
    /* The leader may be repairing a broken channel. Do not interrupt that, or a failover. */
    bool is_claimed = channel_is_broken(r, s) && server_claim(r, s, false) && server_look(r, s);
    bool has_lost_channel = is_claimed && !s->channels;
    if (!has_lost_channel) {
        compensate_check_replica(r, s);
    }
    replica_find_node(r, s, &r->node->conn_addr, &node);
    server_find_plugin(r, s);
    semi_sync_check_acks_not_needed(r, s);
    if (d->diverges && !dry) {
        consent_continue(r, "%s has %" PRIu64 " transactions that the cluster does not hold",
                         s->name, d->n_errant);
    }
    run_step(r, "Let %s replicate from a node", s->name);
    if (s->semi_sync_on) { /* only then: the account need not be allowed to set variables */
        semi_sync_switch_off(r, s);
    }
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    bool is_pointed = has_lost_channel ? run_read_cluster(r) && replica_follow_node(r, s)
                                       : run_read_changes(r) && replica_point(r, s, &node);
    if (is_pointed && (!is_claimed || server_release(r, s)) && !dry &&
        !replica_catch_up(r, s, &w, false)) {
        run_explain(r, "It stays a replica of %s. To keep waiting, run this command again",
                    node.host);
    }
    run_step(r, "Stop its replication when it has caught up");
    replica_stop(r, s);
    if (!dry) {
        compensate_check_complete(r, s);
        run_say(r, "%s has every transaction that the cluster holds. Its replication is stopped.",
                s->name);
    }
}

/* Prints the steps that make the server the source. Clients may write only after the last step:
 * then their first transaction is already protected, and no commit waits. */
static void compensate_say_next_steps(struct run *r, struct server *s)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    char account[200] = "";
    enum source_phase phase = run_source_phase(r);
    if (r->options.user) {
        snprintf(account, sizeof account, " --db-user %.150s", r->options.user);
    }
    replica_put_detach(s, &sql);
    run_say(r, "%s", "");
    if (phase != SOURCE_STREAMING) {
        run_say(r, "To promote it with one command: holdfast failover %s%s", s->name, account);
    }
    run_say(r, "To make it the source manually, on %s:", s->name);
    advice_say(r, &sql);
    run_say(r, "then:");
    if (phase == SOURCE_STREAMING) { /* the source answers, so no commit shall wait there */
        run_say(r, "  holdfast source release%s", account);
    } else if (phase != SOURCE_OFF) {
        run_say(r, "  holdfast source stop");
    }
    run_say(r, "  holdfast source protect %s%s", s->name, account);
    if (s->read_only) {
        run_say(r, "and when it is protected, on %s:", s->name);
        run_say(r, "  SET GLOBAL read_only = OFF;");
    }
}

static void compensate_one(struct run *r, struct server *s)
{
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    promotion_find_doubt(r, s, d.doubt, sizeof d.doubt);
    bool complete = !d.n_lacking || !r->options.dry_run;
    compensate_check_unlogged(r, s);
    difference_say(r, &d);
    difference_put_json(r, &d);
    json_bool(&r->json, "holds_everything", complete);
    if (d.diverges && run_ok(r)) {
        report_warn(
            "if %s becomes the source, every replica runs the transactions that only it has. Check them first: holdfast check %s",
            s->name, s->name);
    }
    if (own_id_find_gap(r, s) == OWN_ID_MAY_HAVE_SKIPPED) {
        report_warn(
            "%s " OWN_ID_MAY_HAVE_SKIPPED_TEXT
            ". If it was restored from a backup that is older than these, it is missing their rows: choose another server",
            s->name);
    }
    if (s->dialect.has_gtid_sets && d.n_errant) {
        compensate_check_purged(r, &d);
    }
    if (d.n_lacking) {
        compensate_catch_up(r, &d);
    }
    if (d.doubt[0]) {
        report_warn("%s must not become the source: %s", s->name, d.doubt);
    } else if (complete) {
        compensate_say_next_steps(r, s);
    }
}

void compensate_servers(struct run *r, struct server_list named)
{
    struct server *servers = mem_array(named.n + 1, sizeof *servers);
    size_t n = 0;
    server_prepare_login(r, named);
    for (; run_ok(r) && n < named.n; n++) {
        servers[n] = (struct server){.conn = nullptr};
        server_connect(r, &servers[n], named.addresses[n]);
        own_id_prepare(r, &servers[n]);
        server_look(r, &servers[n]);
    }
    /* Read the cluster's GTIDs after the servers'. Otherwise a server would seem to be ahead. */
    run_read_status_and_gtids(r);
    for (size_t i = 0; i < n; i++) {
        server_check_flavour(r, &servers[i]);
    }
    if (run_ok(r) && n == 1) {
        compensate_one(r, &servers[0]);
    } else if (run_ok(r) && n > 1) {
        compensate_rank(r, servers, n);
    }
    for (size_t i = 0; i < n; i++) {
        server_close(&servers[i]);
    }
    mem_free(servers);
}
