/* server.c: see server.h.
 *
 * Happy path: the server's greeting tells its flavour. A SELECT returns its GTIDs, and SHOW REPLICA
 * STATUS the rest (on older servers SHOW SLAVE STATUS).
 *
 * Failure modes: the server cannot be reached, the account lacks a privilege, or GTIDs are off. The
 * errors contain the server's own message. */
#include "tools/ops/server.h"

#include "protocol/base/mem.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

/* ---- questions ---- */

static int target_query(struct target *t, const char *sql, struct result *r, struct errmsg *em)
{
    int rv = conn_query(t->conn, sql, r, em);
    return rv ? err_wrap(em, rv, "%s: %s", t->name, sql) : 0;
}

int target_try(const struct target *t, const char *sql, struct result *r, struct errmsg *em)
{
    int rv = conn_query(t->conn, sql, r, em);
    return !rv ? OUTCOME_OK : rv == E_PEER || rv == E_DENIED ? OUTCOME_FAILED : OUTCOME_UNREACHABLE;
}

int target_ask(const struct target *t, const char *sql, struct result *r)
{
    struct errmsg em;
    int rv = target_try(t, sql, r, &em);
    return rv ? report_fail(rv, "%s: %s: %s", t->name, sql, em.text) : OUTCOME_OK;
}

static int target_read_gtids(struct target *t, const char *text, struct gtid_set **set,
                             struct errmsg *em)
{
    gtid_set_free(*set);
    *set = gtid_set_new(t->flavour);
    int rv = gtid_set_parse(*set, text ? text : "", text ? strlen(text) : 0, em);
    return rv ? err_wrap(em, rv, "%s: its GTIDs cannot be read", t->name) : 0;
}

static int target_ask_gtids(struct target *t, struct errmsg *em)
{
    bool mariadb = t->flavour == FLAVOUR_MARIADB;
    LOCAL_RESULT(r);
    int rv = target_query(
        t,
        mariadb ? "SELECT @@GLOBAL.gtid_binlog_state, @@GLOBAL.read_only, @@GLOBAL.gtid_slave_pos"
                : "SELECT @@GLOBAL.gtid_executed, @@GLOBAL.read_only, @@GLOBAL.gtid_mode",
        &r, em);
    if (!rv) {
        const char *has = result_value(&r, 0, 0, NULL), *read_only = result_value(&r, 0, 1, NULL),
                   *third = result_value(&r, 0, 2, NULL);
        t->read_only = read_only && strcmp(read_only, "0") != 0 &&
                       strcasecmp(read_only, "OFF") != 0;
        rv = target_read_gtids(t, has, &t->has, em);
        if (!rv && mariadb) {
            rv = target_read_gtids(t, third, &t->applied, em);
        } else if (!rv && (!third || strcasecmp(third, "ON") != 0)) {
            rv = err_set(
                em, E_UNSUPPORTED,
                "%s: its gtid_mode is %s, but must be ON: transactions are compared by GTID",
                t->name, third ? third : "unknown");
        }
    }
    return rv;
}

static void target_read_replica(struct target *t, const struct result *r)
{
    const char *gtid = rows_either(r, "Auto_Position", "Using_Gtid"),
               *host = rows_either(r, "Source_Host", "Master_Host");
    t->channels = host[0] ? r->nrows : 0;
    if (!t->channels) {
        return;
    }
    snprintf(t->source, sizeof t->source, "%.255s:%.10s", host,
             rows_either(r, "Source_Port", "Master_Port"));
    snprintf(t->io_error, sizeof t->io_error, "%.499s", rows_cell(r, 0, "Last_IO_Error"));
    const char *io = rows_either(r, "Replica_IO_Running", "Slave_IO_Running"),
               *sql = rows_either(r, "Replica_SQL_Running", "Slave_SQL_Running"),
               *sql_error = rows_cell(r, 0, "Last_SQL_Error");
    bool io_runs = !strcasecmp(io, "Yes") || !strcasecmp(io, "Connecting") ||
                   !strcasecmp(io, "Preparing");
    snprintf(t->stop_error, sizeof t->stop_error, "%.499s",
             strcasecmp(sql, "Yes") != 0 && sql_error[0] ? sql_error
             : io_runs                                   ? ""
                                                         : t->io_error);
    t->by_gtid = strcmp(gtid, "1") == 0 || strcasecmp(gtid, "Slave_Pos") == 0;
    t->delay = strtoul(rows_cell(r, 0, "SQL_Delay"), NULL, 10);
    (void)target_read_gtids(t, rows_either(r, "Retrieved_Gtid_Set", "Gtid_IO_Pos"), &t->received,
                            NULL);
    t->running = value_is_yes(io) && value_is_yes(sql);
    t->apply_failed = !value_is_yes(sql) && sql_error[0];
    t->busy = value_is_yes(sql) &&
              !strstr(rows_either(r, "Replica_SQL_Running_State", "Slave_SQL_Running_State"),
                      "has read all relay log");
    t->has_ca = rows_either(r, "Source_SSL_CA_File", "Master_SSL_CA_File")[0] ||
                rows_either(r, "Source_SSL_CA_Path", "Master_SSL_CA_Path")[0];
    t->filters = false;
    for (size_t i = 0; i < r->ncols; i++) {
        const char *name = result_column_name(r, i);
        t->filters = t->filters || (!strncmp(name, "Replicate_", 10) && rows_cell(r, 0, name)[0]);
    }
}

int target_look_at_replication(struct target *t, struct errmsg *em)
{
    LOCAL_RESULT(r);
    int rv = target_query(t, t->replica_words ? "SHOW REPLICA STATUS" : "SHOW SLAVE STATUS", &r,
                          em);
    if (!rv) {
        target_read_replica(t, &r);
    }
    return rv;
}

int target_look(struct target *t, struct errmsg *em)
{
    int rv = target_ask_gtids(t, em);
    return rv ? rv : target_look_at_replication(t, em);
}

/* MariaDB puts "5.5.5-" in front of its version, for old replicas. */
static unsigned target_read_version(const char *text)
{
    unsigned major = 0, minor = 0, patch = 0;
    text += strncmp(text, "5.5.5-", 6) == 0 ? 6 : 0;
    (void)sscanf(text, "%u.%u.%u", &major, &minor, &patch);
    return major * 10000 + minor * 100 + patch;
}

int target_open(struct target *t, const struct conn_opts *opts, bool *refused, struct errmsg *em)
{
    *t = (struct target){.flavour = FLAVOUR_MYSQL};
    env_addr_format(&opts->addr, t->name, sizeof t->name);
    int rv = conn_open(opts, &t->conn, refused, em);
    if (rv) {
        return err_wrap(em, rv, *refused ? "%s refuses the login" : "cannot connect to %s",
                        t->name);
    }
    bool mysql = !strcasestr(conn_version(t->conn), "mariadb");
    t->flavour = mysql ? FLAVOUR_MYSQL : FLAVOUR_MARIADB;
    t->version = target_read_version(conn_version(t->conn));
    /* MySQL knows both SHOW REPLICA STATUS and CHANGE REPLICATION SOURCE TO since 8.0.23 */
    t->replica_words = mysql && t->version >= 80023;
    t->persists = mysql && t->version >= 80000;
    return 0;
}

void target_close(struct target *t)
{
    conn_close(t->conn);
    gtid_set_free(t->has);
    gtid_set_free(t->applied);
    gtid_set_free(t->received);
    t->conn = NULL;
    t->has = t->received = t->applied = NULL;
}

/* ---- statements ---- */

const char *target_reset_words(const struct target *t)
{
    return t->flavour == FLAVOUR_MYSQL && t->version >= 80200 ? "RESET BINARY LOGS AND GTIDS"
                                                              : "RESET MASTER";
}

const char *target_replica_word(const struct target *t)
{
    return t->replica_words ? "REPLICA" : "SLAVE";
}

void target_stop(const struct target *t, struct buf *sql)
{
    buf_printf(sql, "STOP %s\n", target_replica_word(t));
}

/* Appends the statement that switches semi-sync off for a source, if it is on. even_off: also if it
 * is off now, because a restart might switch it on again. */
static void target_put_semi_sync_off(struct target *t, bool even_off, struct buf *sql)
{
    LOCAL_RESULT(r);
    (void)target_query(t, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%\\_enabled'", &r, NULL);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *name = result_value(&r, i, 0, NULL), *value = result_value(&r, i, 1, NULL);
        bool of_source = name && (strstr(name, "_source_") || strstr(name, "_master_"));
        if (of_source && ((even_off && t->persists) || value_is_yes(value))) {
            buf_printf(sql, "SET %s %s = OFF\n", t->persists ? "PERSIST" : "GLOBAL", name);
        }
    }
}

void target_put_address(const struct target *t, const char *host, uint16_t port, struct buf *sql)
{
    buf_str(sql, t->replica_words ? "CHANGE REPLICATION SOURCE TO " : "CHANGE MASTER TO ");
    sql_literal(sql, t->replica_words ? "SOURCE_HOST=" : "MASTER_HOST=", host);
    buf_printf(sql, ", %s_PORT=%u", t->replica_words ? "SOURCE" : "MASTER", (unsigned)port);
}

static void target_put_change(const struct target *t, const char *host, uint16_t port,
                              struct buf *sql)
{
    target_stop(t, sql);
    target_put_address(t, host, port, sql);
    if (t->flavour == FLAVOUR_MARIADB) {
        /* MariaDB resets this when the host changes, so it is given each time */
        buf_str(sql, ", MASTER_USE_GTID=slave_pos");
    } else if (!t->by_gtid) {
        buf_str(sql, t->replica_words ? ", SOURCE_AUTO_POSITION=1" : ", MASTER_AUTO_POSITION=1");
    }
    buf_printf(sql, "\nSTART %s\n", target_replica_word(t));
}

void target_point(struct target *t, const char *host, uint16_t port, struct buf *sql)
{
    target_put_semi_sync_off(t, false, sql);
    target_put_change(t, host, port, sql);
}

void target_rejoin(struct target *t, const char *host, uint16_t port, struct buf *sql)
{
    const char *prefix = t->replica_words ? "SOURCE" : "MASTER";
    bool mariadb = t->flavour == FLAVOUR_MARIADB;
    target_put_semi_sync_off(t, true, sql);
    if (t->channels == 1) {
        target_put_change(t, host, port, sql);
        return;
    }
    buf_str(sql, mariadb ? "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos\n" : "");
    target_put_address(t, host, port, sql);
    buf_printf(sql, ", %s_USER='...', %s_PASSWORD='...', %s_CONNECT_RETRY=1, %s\nSTART %s\n",
               prefix, prefix, prefix,
               mariadb ? "MASTER_USE_GTID=slave_pos"
               : t->replica_words
                   ? "SOURCE_RETRY_COUNT=1000000, SOURCE_SSL=1, SOURCE_AUTO_POSITION=1"
                   : "MASTER_RETRY_COUNT=1000000, MASTER_AUTO_POSITION=1",
               target_replica_word(t));
}

void target_promote(const struct target *t, struct buf *sql)
{
    target_stop(t, sql);
    buf_printf(sql, "RESET %s ALL\n", target_replica_word(t));
    if (t->read_only && t->persists) {
        /* with super_read_only, the server would refuse the statements of `source protect`, too */
        buf_str(sql, "SET GLOBAL super_read_only = OFF\n");
    }
}

int target_run(struct target *t, struct buf *sql)
{
    struct errmsg em;
    char *all = mem_str(buf_cstr(sql)), *next = all, *one;
    LOCAL_RESULT(r);
    int rv = 0;
    while (!rv && (one = strsep(&next, "\n"))) {
        rv = one[0] ? target_query(t, one, &r, &em) : 0;
    }
    mem_free(all);
    return rv ? report_error("%s", em.text) : OUTCOME_OK;
}

/* ---- steps ---- */

/* Failure modes: if a statement fails, the command ends and undoes the steps before it. If the
 * server cannot be reached any more, what was done there stays, and the statements that would undo
 * it are printed. */

static const int SIGNALS[] = {SIGINT, SIGTERM, SIGHUP};

void steps_begin(struct steps *s, struct cli *cli, struct target *server)
{
    sigset_t held;
    *s = (struct steps){.cli = cli, .server = server};
    sigemptyset(&held);
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++) {
        sigaddset(&held, SIGNALS[i]);
    }
    sigprocmask(SIG_BLOCK, &held, &s->signals);
}

void steps_end(struct steps *s)
{
    while (s->n_undo) {
        mem_free(s->undo[--s->n_undo].sql);
    }
    sigprocmask(SIG_SETMASK, &s->signals, NULL);
}

bool steps_interrupted(void)
{
    sigset_t pending;
    sigemptyset(&pending);
    sigpending(&pending);
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++) {
        if (sigismember(&pending, SIGNALS[i]) == 1) {
            return true;
        }
    }
    return false;
}

int steps_check_signal(void)
{
    return steps_interrupted() ? report_error("interrupted") : OUTCOME_OK;
}

void steps_say(const struct steps *s, const char *fmt, ...)
{
    va_list ap;
    if (!s->cli->json) {
        va_start(ap, fmt);
        vprintf(fmt, ap);
        va_end(ap);
        fflush(stdout);
    }
}

int steps_run(struct steps *s, enum step_side side, const char *sql, const char *shown,
              const char *undo)
{
    LOCAL_RESULT(r);
    struct errmsg em;
    steps_say(s, "  %s> %s;\n", side == STEP_CLUSTER ? "holdfast" : s->server->name,
              shown ? shown : sql);
    if (s->cli->dry_run) {
        return OUTCOME_OK;
    }
    int rv = steps_check_signal();
    if (rv) {
        return rv;
    }
    rv = side == STEP_CLUSTER ? node_query(&s->cli->node, sql, &r)
                              : target_try(s->server, sql, &r, &em);
    if (rv && side == STEP_SERVER) {
        report_fail(rv, "%s: %s", s->server->name, em.text);
    }
    /* A statement without an answer may have worked, so it must be undone too. */
    if (undo && rv != OUTCOME_FAILED && s->n_undo < STEPS_UNDO_MAX) {
        s->undo[s->n_undo].side = side;
        s->undo[s->n_undo++].sql = mem_str(undo);
    }
    return rv;
}

/* Undoes one step on the server. The server refuses to uninstall a plugin until it has noticed that
 * its replica is gone. So a refused statement is tried again for a while. */
static int steps_undo_on_server(const struct steps *s, const char *sql)
{
    enum { TRIES = 20, RETRY_US = 500000 };
    int rv = OUTCOME_FAILED;
    for (unsigned i = 0; rv == OUTCOME_FAILED && i < TRIES; i++) {
        LOCAL_RESULT(r);
        if (i) {
            usleep(RETRY_US);
        }
        rv = target_try(s->server, sql, &r, NULL);
    }
    return rv;
}

void steps_undo(struct steps *s)
{
    if (s->n_undo) {
        steps_say(s, "\nUndoing the changes:\n");
    }
    while (s->n_undo) {
        enum step_side side = s->undo[--s->n_undo].side;
        char *sql = s->undo[s->n_undo].sql;
        const char *where = side == STEP_CLUSTER ? "holdfast" : s->server->name;
        steps_say(s, "  %s> %s;\n", where, sql);
        LOCAL_RESULT(r);
        if (side == STEP_CLUSTER ? cli_try(s->cli, sql, &r, NULL) : steps_undo_on_server(s, sql)) {
            report_error("cannot undo this; on %s run: %s", where, sql);
        }
        mem_free(sql);
    }
}
