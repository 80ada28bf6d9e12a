/* compensate.c: `holdfast compensate` gives a server the transactions that the cluster holds and
 * the server lacks. `holdfast source check HOST` shares this file's functions, but changes nothing;
 * see examine.c.
 *
 * Happy path, one server:
 * - Ask the server which transactions it has, and show the difference.
 * - Point it at a member. Only host and port change; the server keeps its replication account.
 * - Wait until it lacks nothing, and stop its replication.
 * - Ask both sides again and compare them.
 * - Print what an operator runs next to make the server the source. This program does not do that.
 *
 * With --dry-run the statements are only printed.
 *
 * Several servers: print a table of what each one lacks, the best server first. Nothing is changed.
 *
 * Failure modes:
 * - The server is not a replica, so it has no account to keep, or it has several channels. It is
 *   refused before anything is changed.
 * - Its replication stops with an error, or the time of --wait is over. The reason is printed, and
 *   what the server still lacks. */
#include "tools/ops/server.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    NAMED_MAX = 2000,          /* max bytes of GTIDs in a line of text */
    CELL_MAX = 60,             /* max bytes of GTIDs in a cell of a table */
    STATEMENTS_MAX = 64 << 10, /* max bytes of SQL statements */
    WAIT_DEFAULT = 600,        /* seconds to wait for the server without --wait */
    CA_MAX = 1 << 20,          /* max bytes of a file with certificates */
    PASSWORD_FILE_MAX = 8192   /* max bytes of a file with a password */
};

/* ---- the arguments ---- */

static int compensate_read_servers(struct work *w)
{
    struct cli *cli = w->cli;
    for (size_t i = 0; i < cli->nwords; i++) {
        if (w->n == TARGETS_MAX) {
            return report_usage("%s: more than %d servers", cli->command->name, TARGETS_MAX);
        }
        if (env_addr_parse(cli->words[i], TARGET_PORT, &w->addrs[w->n], NULL) ||
            w->addrs[w->n].is_path) {
            return report_usage("%s: '%s' is not HOST or HOST:PORT", cli->command->name,
                                cli->words[i]);
        }
        w->n++;
    }
    return OUTCOME_OK;
}

/* Finds the password of the account on the servers. It is in the first line of a file, in the
 * environment, or it is asked for. */
static int compensate_find_password(struct work *w)
{
    const char *given = getenv("HOLDFAST_TARGET_PASSWORD");
    LOCAL_SECRET(text, PASSWORD_FILE_MAX + READ_AT_ONCE);
    struct errmsg em;
    if (!w->cli->target_password_file && !given) {
        return password_ask("Password of the account on the server", w->password, &em)
                   ? report_usage("%s: %s", w->cli->command->name, em.text)
                   : OUTCOME_OK;
    }
    int rv = OUTCOME_OK;
    if (w->cli->target_password_file) {
        rv = input_read_file("target-password-file", w->cli->target_password_file, "", &text);
    } else {
        buf_str(&text, given);
    }
    size_t n = strcspn(buf_cstr(&text), "\r\n");
    if (!rv && n >= PASSWORD_SIZE) {
        rv = report_usage("the password of the account on the server is longer than %d bytes",
                          PASSWORD_SIZE - 1);
    } else if (!rv) {
        memcpy(w->password, buf_cstr(&text), n);
        w->password[n] = 0;
    }
    return rv;
}

/* Finds the address at which the server reaches a member. If we are connected by network, the
 * server can use the same address. Otherwise the operator has to give it. */
static int compensate_find_member(struct work *w)
{
    struct cli *cli = w->cli;
    if (cli->via) {
        return env_addr_parse(cli->via, NODE_PORT, &w->via, NULL) || w->via.is_path
                   ? report_usage("--via: '%s' is not HOST or HOST:PORT", cli->via)
                   : OUTCOME_OK;
    }
    w->via = cli->node.conn_addr;
    if (w->via.is_path ||
        (env_host_is_loopback(w->via.host) && !env_host_is_loopback(w->addrs[0].host))) {
        return report_usage(
            "compensate: the address at which %s reaches a node is unknown; give it, for example: --via 10.0.0.1:3307",
            w->targets[0].name);
    }
    return OUTCOME_OK;
}

/* ---- comparing a server with the cluster ---- */

/* Asks the leader which transactions a majority of the voters holds. */
static int compensate_ask_cluster(struct work *w, enum flavour flavour)
{
    LOCAL_RESULT(r);
    struct errmsg em;
    int rv = node_query(&w->cli->node, "SHOW CLUSTER STATUS LIKE 'Holdfast_gtid_executed'", &r);
    const char *text = rv ? NULL : status_get(&r, "gtid_executed");
    gtid_set_free(w->held);
    w->held = gtid_set_new(flavour);
    if (!rv && (!text || gtid_set_parse(w->held, text, strlen(text), &em))) {
        rv = report_error("the cluster's GTIDs are not those of a %s: %s", flavour_name(flavour),
                          text ? text : "nothing");
    } else if (!rv && gtid_set_is_empty(w->held)) {
        rv = report_error(
            "the cluster holds no transaction with a GTID, so there is nothing to compare. To let it follow a master and protect it: holdfast source protect HOST");
    }
    return rv;
}

struct difference work_compare(const struct work *w, struct target *t)
{
    struct difference d = {.t = t};
    d.lacking = gtid_lacking(w->held, t->has, t->applied);
    d.errant = gtid_lacking(t->has, w->held, NULL);
    /* MariaDB: count the missing transactions from the last sequence number that both sides have,
     * not from that of an errant transaction */
    d.common = gtid_set_copy(t->has);
    (void)gtid_set_intersect(d.common, w->held);
    d.n_lacking = gtid_lacking_count(d.lacking, d.common);
    d.n_errant = gtid_lacking_count(d.errant, w->held);
    d.diverges = d.n_errant && gtid_brings_more(w->held, t->has);
    return d;
}

void difference_free(struct difference *d)
{
    gtid_set_free(d->lacking);
    gtid_set_free(d->errant);
    gtid_set_free(d->common);
    d->lacking = d->errant = d->common = NULL;
}

/* ---- one server: its difference as text, or as members of a JSON object ---- */

static void compensate_print_set(struct buf *b, const char *name, const char *verb, uint64_t n,
                                 const struct gtid_set *set, const struct gtid_set *other,
                                 const char *nothing)
{
    if (!n) {
        buf_printf(b, "%s %s nothing%s.\n", name, verb, nothing);
        return;
    }
    buf_printf(b, "%s %s %" PRIu64 " transaction%s%s: ", name, verb, n, n == 1 ? "" : "s", nothing);
    gtid_lacking_print(set, other, NAMED_MAX, b);
    buf_str(b, "\n");
}

void work_say_difference(struct buf *b, const struct work *w, const struct difference *d)
{
    const char *name = d->t->name;
    compensate_print_set(b, name, "lacks", d->n_lacking, d->lacking, d->common,
                         " that the cluster holds");
    if (d->n_errant && !gtid_lacking_is_known(d->errant, w->held)) {
        /* MariaDB: the cluster holds no GTID with this server_id. So the sequence number at which
         * the errant transactions begin is unknown, and they cannot be counted. */
        buf_printf(b,
                   "%s has transactions of its own that the cluster does not hold (errant), up to ",
                   name);
        gtid_set_print(d->errant, b);
        buf_str(b, "\n");
    } else if (d->n_errant) {
        compensate_print_set(b, name, "has", d->n_errant, d->errant, w->held,
                             " that the cluster does not hold (errant)");
    }
}

static void compensate_json_set(struct json *j, const char *key, const struct gtid_set *set,
                                const struct gtid_set *other)
{
    LOCAL_BUF(text, 64 << 20);
    gtid_lacking_print(set, other, SIZE_MAX, &text);
    json_str(j, key, buf_cstr(&text));
}

void work_json_statements(struct json *j, const char *key, struct buf *sql)
{
    json_open(j, key, '[');
    for (const char *at = buf_cstr(sql); *at; at += strcspn(at, "\n") + 1) {
        json_text(j, NULL, at, strcspn(at, "\n"));
    }
    json_close(j, ']');
}

void work_json_difference(struct json *j, const struct work *w, const struct difference *d)
{
    json_str(j, "server", d->t->name);
    json_str(j, "version", conn_version(d->t->conn));
    json_u64(j, "lacks", d->n_lacking);
    compensate_json_set(j, "missing", d->lacking, d->common);
    json_u64(j, "errant", d->n_errant);
    compensate_json_set(j, "errant_gtids", d->errant, w->held);
    json_str(j, "source", d->t->channels ? d->t->source : NULL);
}

/* ---- several servers ---- */

/* Puts the best server first: the one that lacks least. Those with transactions of their own are
 * last. Equal servers keep the order of the arguments. */
static int compensate_compare_rank(const void *a, const void *b)
{
    const struct difference *x = a, *y = b;
    return x->diverges != y->diverges     ? x->diverges - y->diverges
           : x->n_lacking != y->n_lacking ? (x->n_lacking > y->n_lacking) * 2 - 1
                                          : (x->t > y->t) - (x->t < y->t);
}

static void compensate_print_ranking(struct buf *b, const struct difference *d, size_t n)
{
    int width = 6;
    for (size_t i = 0; i < n; i++) {
        width = (int)strlen(d[i].t->name) > width ? (int)strlen(d[i].t->name) : width;
    }
    buf_printf(b, "%-*s  %8s  %8s  MISSING\n", width, "SERVER", "LACKS", "ERRANT");
    for (size_t i = 0; i < n; i++) {
        buf_printf(b, "%-*s  %8" PRIu64 "  %8" PRIu64 "  ", width, d[i].t->name, d[i].n_lacking,
                   d[i].n_errant);
        if (gtid_set_is_empty(d[i].lacking)) {
            buf_str(b, "-");
        } else {
            gtid_lacking_print(d[i].lacking, d[i].common, CELL_MAX, b);
        }
        buf_str(b, "\n");
    }
    const char *best = d[0].t->name;
    if (d[0].n_lacking) {
        buf_printf(b, "\n%s lacks the least. To bring it what it lacks: holdfast compensate %s\n",
                   best, best);
    } else {
        buf_printf(b, "\n%s lacks nothing.\n", best);
    }
    for (size_t i = 0; i < n; i++) {
        if (d[i].diverges) {
            buf_printf(
                b,
                "%s has transactions that no other server has. Check them before it follows another server: holdfast source check %s\n",
                d[i].t->name, d[i].t->name);
        }
    }
}

static int compensate_compare_all(struct work *w)
{
    struct difference d[TARGETS_MAX];
    for (size_t i = 0; i < w->n; i++) {
        d[i] = work_compare(w, &w->targets[i]);
    }
    qsort(d, w->n, sizeof *d, compensate_compare_rank);
    if (w->cli->json) {
        struct json j = json_begin(&w->cli->out, '[');
        for (size_t i = 0; i < w->n; i++) {
            json_open(&j, NULL, '{');
            work_json_difference(&j, w, &d[i]);
            json_close(&j, '}');
        }
        json_end(&j, ']');
    } else {
        compensate_print_ranking(&w->cli->out, d, w->n);
    }
    for (size_t i = 0; i < w->n; i++) {
        difference_free(&d[i]);
    }
    return OUTCOME_OK;
}

/* ---- one server ---- */

/* Refuses a server that cannot be pointed at a member. Called before anything is changed. */
static int compensate_check_replica(const struct target *t)
{
    if (!t->channels) {
        return report_error(
            "%s is not a replica, so it has no replication account. Set an account, and a node of the cluster as its source, with %s",
            t->name, t->replica_words ? "CHANGE REPLICATION SOURCE TO" : "CHANGE MASTER TO");
    }
    if (t->channels > 1) {
        return report_error(
            "%s replicates over %zu channels; point the right one at the cluster by hand", t->name,
            t->channels);
    }
    if (t->delay) {
        report_warn("%s applies transactions with a delay of %lu s, also those that it lacks",
                    t->name, t->delay);
    }
    return OUTCOME_OK;
}

/* Appends the value that a SELECT returns; nothing if it fails. */
static void compensate_ask_value(const struct target *t, const char *sql, struct buf *value)
{
    LOCAL_RESULT(r);
    int rv = conn_query(t->conn, sql, &r, NULL);
    const char *text = rv || !r.nrows ? NULL : result_value(&r, 0, 0, NULL);
    buf_str(value, text ? text : "");
}

int work_check_own_id(const struct work *w, const struct target *t, struct errmsg *em)
{
    LOCAL_RESULT(r);
    struct gtid gtid;
    /* A MySQL replica also skips transactions with its own server_id, but its GTID set shows the
     * gap. So only MariaDB needs this check. */
    if (t->flavour != FLAVOUR_MARIADB) {
        return 0;
    }
    /* Ask again: a server that is still the master has committed more since t->has was read. */
    int rv = conn_query(
        t->conn, "SELECT @@GLOBAL.server_id AS id, @@GLOBAL.gtid_binlog_state AS state", &r, em);
    const char *state = rows_cell(&r, 0, "state");
    LOCAL_GTIDS(has) = gtid_set_new(FLAVOUR_MARIADB);
    rv = rv ? rv : gtid_set_parse(has, state, strlen(state), em);
    LOCAL_GTIDS(lacking) = gtid_lacking(w->held, has, t->applied);
    for (size_t at = 0; !rv && gtid_set_next(lacking, &at, &gtid, NULL);) {
        if (gtid.server == strtoul(rows_cell(&r, 0, "id"), NULL, 10)) {
            rv = err_set(
                em, E_INVALID,
                "%s lacks transactions that have its own server_id %" PRIu32
                ", and as a replica it would skip them without an error. Was it started with init_rpl_role=SLAVE, or restored from an old backup? Rebuild it from a newer copy, or with another server_id",
                t->name, gtid.server);
        }
    }
    return rv;
}

/* Refuses a MySQL server that the cluster could never follow.
 *
 * If this server becomes the master, the cluster must read from its binlog every transaction that
 * only this server has. That is impossible if the server has purged some of them. */
static int compensate_check_purged(const struct difference *d)
{
    const struct target *t = d->t;
    LOCAL_BUF(text, CA_MAX);
    int rv = OUTCOME_OK;
    compensate_ask_value(t, "SELECT @@GLOBAL.gtid_purged", &text);
    LOCAL_GTIDS(gone) = gtid_set_new(t->flavour);
    if (!gtid_set_parse(gone, buf_cstr(&text), text.len, NULL) &&
        !gtid_set_intersect(gone, d->errant) && !gtid_set_is_empty(gone)) {
        buf_reset(&text);
        gtid_set_print(gone, &text);
        rv = report_error(
            "%s has transactions that the cluster does not hold and that are no longer in its binlogs: %s. The cluster could not follow it as a master. Remove their GTIDs there (the data stays), then run this command again. On %s:\n"
            "  STOP %s;\n"
            "  SET @keep = GTID_SUBTRACT(@@GLOBAL.gtid_executed, '%s');\n"
            "  %s;\n"
            "  SET GLOBAL gtid_purged = @keep;",
            t->name, buf_cstr(&text), t->name, t->replica_words ? "REPLICA" : "SLAVE",
            buf_cstr(&text), target_reset_words(t));
    }
    return rv;
}

/* Warns about a MariaDB replica that does not log the transactions that it receives. */
static void compensate_warn_unlogged(const struct target *t)
{
    LOCAL_BUF(value, NAMED_MAX);
    if (t->flavour == FLAVOUR_MARIADB && t->channels) {
        compensate_ask_value(t, "SELECT @@GLOBAL.log_slave_updates", &value);
    }
    if (!strcmp(buf_cstr(&value), "0")) {
        report_warn(
            "%s runs with log_slave_updates=OFF. If its binlog contains the load of a dump, the cluster cannot follow it as a master. Choose a server that has it ON, if there is one",
            t->name);
    }
}

/* Waits until the server has everything that the cluster held when this command began. */
static int compensate_await_all(struct work *w, struct target *t)
{
    unsigned limit = w->cli->wait ? w->cli->wait : WAIT_DEFAULT;
    double end = clock_seconds() + limit, shown_at = 0;
    uint64_t shown = 0;
    for (;;) {
        struct errmsg em;
        if (target_look(t, &em)) {
            return report_fail(OUTCOME_UNREACHABLE, "%s\nIt continues to replicate from %s.",
                               em.text, w->via.host);
        }
        struct difference d = work_compare(w, t);
        uint64_t lacks = d.n_lacking;
        difference_free(&d);
        if (lacks != shown && (clock_seconds() >= shown_at + 1 || !lacks)) {
            fprintf(stderr, "%s lacks %" PRIu64 " transactions\n", t->name, lacks);
            shown = lacks;
            shown_at = clock_seconds();
        }
        if (!lacks) {
            return OUTCOME_OK;
        }
        if (t->stop_error[0]) {
            return report_error("%s still lacks %" PRIu64
                                " transactions, and its replication stopped: %s",
                                t->name, lacks, t->stop_error);
        }
        if (clock_seconds() >= end) {
            return report_error(
                "%s still lacks %" PRIu64
                " transactions after %u s. It continues to replicate from the cluster; to keep waiting, run this command again.%s%s",
                t->name, lacks, limit, t->io_error[0] ? " Its last error: " : "", t->io_error);
        }
        clock_nap();
    }
}

void work_print_statements(struct buf *out, const char *title, struct buf *sql)
{
    buf_str(out, title);
    for (const char *at = buf_cstr(sql); *at; at += strcspn(at, "\n") + 1) {
        buf_printf(out, "  %.*s;\n", (int)strcspn(at, "\n"), at);
    }
}

/* Returns the `holdfast source` command that makes the cluster leave its present source; NULL: it
 * follows none. If the source answers, this command also switches off its semi-sync, so that no
 * commit waits there. */
static const char *compensate_leave_command(struct work *w)
{
    LOCAL_RESULT(r);
    int rv = cli_try(w->cli, "SHOW CLUSTER STATUS LIKE 'Holdfast_source_phase'", &r, NULL);
    const char *phase = status_get_text(&r, "source_phase");
    return rv || !phase[0] || !strcmp(phase, "off") ? NULL
           : !strcmp(phase, "streaming")            ? "release"
                                                    : "stop";
}

/* Prints the steps that make the server the source. Clients may write only after the last step:
 * then their first transaction is already protected, and no commit waits. */
static void compensate_print_next_steps(struct work *w, struct target *t)
{
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct buf *out = &w->cli->out;
    char title[400], account[200] = "";
    const char *way = compensate_leave_command(w);
    if (w->cli->target_user) {
        snprintf(account, sizeof account, " --target-user %.150s", w->cli->target_user);
    }
    target_promote(t, &sql);
    snprintf(title, sizeof title, "\nTo make it the source, on %s:\n", t->name);
    work_print_statements(out, title, &sql);
    buf_str(out, "then:\n");
    if (way) {
        buf_printf(out, "  holdfast source %s%s\n", way, strcmp(way, "release") ? "" : account);
    }
    buf_printf(out, "  holdfast source protect %s%s\n", t->name, account);
    if (t->read_only) {
        buf_printf(out, "and when it is protected, on %s:\n  SET GLOBAL read_only = OFF;\n",
                   t->name);
    }
}

static void compensate_print_json(struct work *w, const struct difference *d, struct buf *point,
                                  struct buf *stop, bool done)
{
    struct json j = json_begin(&w->cli->out, '{');
    work_json_difference(&j, w, d);
    json_open(&j, "statements", '{');
    work_json_statements(&j, "point", point);
    work_json_statements(&j, "stop", stop);
    json_close(&j, '}');
    json_bool(&j, "holds_everything", done);
    json_end(&j, '}');
}

/* Points the server at the member, waits until it lacks nothing, stops it, and compares both sides
 * again. */
static int compensate_catch_up(struct work *w, struct target *t, struct buf *point,
                               struct buf *stop)
{
    struct errmsg em;
    int rv = target_run(t, point);
    rv = rv ? rv : compensate_await_all(w, t);
    rv = rv ? rv : target_run(t, stop);
    rv = rv ? rv : compensate_ask_cluster(w, t->flavour);
    if (!rv && target_look(t, &em)) {
        rv = report_fail(OUTCOME_UNREACHABLE, "%s", em.text);
    }
    if (!rv) {
        struct difference d = work_compare(w, t);
        if (d.n_lacking) {
            rv = report_error(
                "%s has everything that the cluster held at the beginning; meanwhile %" PRIu64
                " transactions came from the source, which is still followed (to stop that: holdfast source stop). Run this command again",
                t->name, d.n_lacking);
        }
        difference_free(&d);
    }
    return rv;
}

/* Prints the output so far, before the command asks or waits. */
static int compensate_flush(struct cli *cli)
{
    int rv = out_write(STDOUT_FILENO, &cli->out, NULL) ? OUTCOME_FAILED : OUTCOME_OK;
    buf_reset(&cli->out);
    return rv;
}

static int compensate_one(struct work *w)
{
    struct target *t = &w->targets[0];
    struct buf *out = &w->cli->out;
    struct difference d = work_compare(w, t);
    LOCAL_BUF(point, STATEMENTS_MAX);
    LOCAL_BUF(stop, STATEMENTS_MAX);
    bool lacks = d.n_lacking > 0;
    int rv = t->flavour == FLAVOUR_MYSQL && d.n_errant ? compensate_check_purged(&d) : OUTCOME_OK;
    compensate_warn_unlogged(t);
    if (!rv && lacks) {
        struct errmsg em;
        rv = work_check_own_id(w, t, &em) ? report_error("%s", em.text)
                                          : compensate_check_replica(t);
        rv = rv ? rv : compensate_find_member(w);
        if (!rv) {
            target_point(t, w->via.host, w->via.port, &point);
            target_stop(t, &stop);
        }
    }
    if (!w->cli->json) {
        work_say_difference(out, w, &d);
    }
    if (d.diverges && !w->cli->json) {
        buf_printf(
            out,
            "WARNING: if %s becomes the source, every replica runs the transactions that only it has. Check them first: holdfast source check %s\n",
            t->name, t->name);
    }
    if (!rv && lacks && d.diverges && !w->cli->dry_run) {
        rv = compensate_flush(w->cli);
        if (!rv && !cli_confirm(w->cli,
                                "%s has %" PRIu64
                                " transactions that the cluster does not hold. Continue?",
                                t->name, d.n_errant)) {
            rv = report_error("nothing was changed; --yes continues without asking");
        }
    }
    if (!rv && lacks && !w->cli->json) {
        work_print_statements(out, w->cli->dry_run ? "Would run there:\n" : "Running there:\n",
                              &point);
        work_print_statements(out, "and when it lacks nothing:\n", &stop);
    }
    if (!rv && lacks && !w->cli->dry_run) {
        rv = compensate_flush(w->cli);
        rv = rv ? rv : compensate_catch_up(w, t, &point, &stop);
    }
    if (!rv && w->cli->json) {
        compensate_print_json(w, &d, &point, &stop, !lacks || !w->cli->dry_run);
    } else if (!rv && !(lacks && w->cli->dry_run)) {
        if (lacks) {
            buf_printf(
                out,
                "%s has every transaction that the cluster holds. Its replication is stopped.\n",
                t->name);
        }
        compensate_print_next_steps(w, t);
    }
    difference_free(&d);
    return rv;
}

/* ---- the command ---- */

struct conn_opts work_conn_options(struct work *w, size_t i)
{
    struct cli *cli = w->cli;
    return (struct conn_opts){
        .addr = w->addrs[i],
        .user = cli->target_user ? cli->target_user : "root",
        .password = w->password,
        .tls_mode = tls_choice_mode(&cli->target_tls),
        .ssl_ca = cli->target_tls.ca ? buf_cstr(&w->ca) : NULL,
        .public_key = cli->node.public_key,
        .connect_ms = cli->node.timeout * 1000,
        .answer_ms = cli->node.timeout * 1000,
    };
}

int work_connect(struct work *w, struct conn **conn, struct errmsg *em)
{
    struct conn_opts opts = work_conn_options(w, 0);
    bool refused;
    return conn_open(&opts, conn, &refused, em);
}

static int compensate_open_servers(struct work *w, bool by_gtid)
{
    int rv = OUTCOME_OK;
    for (size_t i = 0; !rv && i < w->n; i++) {
        struct errmsg em;
        bool refused = false;
        struct conn_opts opts = work_conn_options(w, i);
        int code = target_open(&w->targets[i], &opts, &refused, &em);
        code = code || !by_gtid ? code : target_look(&w->targets[i], &em);
        if (code) {
            bool answered = refused || code == E_PEER || code == E_DENIED ||
                            code == E_UNSUPPORTED || code == E_INVALID;
            rv = report_fail(answered ? OUTCOME_FAILED : OUTCOME_UNREACHABLE, "%s", em.text);
        } else if (w->targets[i].flavour != w->targets[0].flavour) {
            rv = report_error("%s and %s are not of the same flavour (MySQL, MariaDB)",
                              w->targets[0].name, w->targets[i].name);
        }
    }
    return rv;
}

static bool compensate_has_alarm(const struct result *alarms, const char *name)
{
    for (size_t i = 0; i < alarms->nrows; i++) {
        if (!strcmp(rows_cell(alarms, i, "Kind"), "errant_replica") &&
            !strcmp(rows_cell(alarms, i, "Source"), name)) {
            return true;
        }
    }
    return false;
}

/* Has an administrator listed this server with `source prepare`? */
static bool compensate_is_candidate(struct cli *cli, const char *name)
{
    LOCAL_RESULT(settings);
    (void)cli_try(cli, "SHOW SETTINGS", &settings, NULL);
    const char *candidates = rows_find(&settings, "", "candidates");
    LOCAL_STR(list) = mem_printf(",%s,", candidates ? candidates : "");
    LOCAL_STR(item) = mem_printf(",%s,", name);
    return strstr(list, item) != NULL;
}

/* Asks before a password is sent to a host that only an alarm names.
 *
 * Every account that may replicate can cause an alarm about any host. If an operator then examines
 * that host with this command, the host could learn the password. A verified certificate rules this
 * out. */
static int compensate_confirm_unverified(struct work *w)
{
    LOCAL_RESULT(alarms);
    int rv = OUTCOME_OK;
    bool look = work_conn_options(w, 0).tls_mode < TLS_VERIFY_CA &&
                !cli_try(w->cli, "SHOW ALARMS", &alarms, NULL);
    for (size_t i = 0; look && !rv && i < w->n; i++) {
        char name[300];
        env_addr_format(&w->addrs[i], name, sizeof name);
        if (compensate_has_alarm(&alarms, name) && !compensate_is_candidate(w->cli, name) &&
            !cli_confirm(
                w->cli,
                "%s is known only from an alarm, and its certificate is not verified. Is it your server, and may it receive the password?",
                name)) {
            rv = report_usage(
                "no password was sent to %s: it is known only from an alarm, and its certificate is not verified. Verify it with --target-ssl-ca, or confirm with --yes that it is your server",
                name);
        }
    }
    return rv;
}

int work_begin(struct work *w)
{
    const char *ca = w->cli->target_tls.ca;
    buf_init(&w->ca, CA_MAX);
    int rv = compensate_read_servers(w);
    rv = rv ? rv
            : node_connect(
                  &w->cli->node); /* connect first, so that nobody types a password in vain */
    rv = rv ? rv : compensate_confirm_unverified(w);
    rv = rv ? rv : compensate_find_password(w);
    return rv || !ca ? rv : input_read_file("target-ssl-ca", ca, "", &w->ca);
}

void work_end(struct work *w)
{
    for (size_t i = 0; i < w->n; i++) {
        target_close(&w->targets[i]);
    }
    gtid_set_free(w->held);
    buf_free(&w->ca);
    explicit_bzero(w->password, sizeof w->password);
}

int work_run(struct cli *cli, bool by_gtid, int (*rest)(struct work *w))
{
    struct work work = {.cli = cli}, *w = &work;
    int rv = work_begin(w);
    rv = rv ? rv : compensate_open_servers(w, by_gtid);
    rv = rv || !by_gtid ? rv : compensate_ask_cluster(w, w->targets[0].flavour);
    rv = rv ? rv : rest(w);
    work_end(w);
    return rv;
}

int cmd_compensate(struct cli *cli)
{
    return work_run(cli, true, cli->nwords > 1 ? compensate_compare_all : compensate_one);
}
