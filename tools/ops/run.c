/* run.c: how the commands that change the master talk to the cluster, wait, and report
 * errors. See handover.h.
 *
 * Failure modes: the leader may die at any moment. So a statement is sent again until a new leader
 * answers, and through another node of -h if the connection is lost. */
#include "tools/ops/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

enum {
    LEADER_S = 15,    /* seconds to wait for a leader */
    CONNECT_TRIES = 3 /* give up when the connection to the nodes has failed this often */
};

/* ---- errors and output ---- */

bool run_fail(struct run *r, const char *fmt, ...)
{
    va_list ap;
    if (run_ok(r)) {
        va_start(ap, fmt);
        vsnprintf(r->error, sizeof r->error, fmt, ap);
        va_end(ap);
        r->exit = OUTCOME_FAILED;
    }
    return false;
}

bool run_recover(struct run *r, const char *what)
{
    bool failed = !run_ok(r);
    if (failed && what) {
        report_warn("%s: %s", what, r->error);
    }
    r->error[0] = 0;
    return failed;
}

void run_say(const struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_BUF(line, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    if (run_ok(r) && !r->cli->json) {
        out_text(&line, "", buf_cstr(&text), "\n");
        (void)out_write(STDOUT_FILENO, &line, NULL); /* a closed pipe must not stop a handover */
    }
}

void run_done(const struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    if (run_ok(r)) {
        cli_done(r->cli, buf_cstr(&text));
    }
}

/* ---- waiting ---- */

struct patience run_patience(const struct run *r, double seconds)
{
    return (struct patience){.began = clock_seconds(),
                             .limit = r->cli->wait ? r->cli->wait : seconds};
}

bool run_wait(struct run *r, struct patience *p, const char *what, ...)
{
    enum { SOON_US = 4000, LATER_US = 100000 }; /* clients may be waiting, so look often at first */
    double waited = clock_seconds() - p->began;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, what);
    if (waited >= p->limit) {
        return run_fail(r, "after %.0f s: %s", p->limit, buf_cstr(&text));
    }
    if (waited >= p->shown_at + 1) {
        p->shown_at = waited;
        run_say(r, "  %s", buf_cstr(&text));
    }
    usleep(waited < 1 ? SOON_US : LATER_US);
    return run_show_life(r);
}

/* ---- statements ---- */

static bool run_query(struct run *r, const char *sql, struct result *result)
{
    double end = clock_seconds() + (r->runner ? LEADER_S : 3);
    for (unsigned lost = 0; run_ok(r); clock_nap()) {
        struct errmsg em = {"no node can be reached"};
        int rv = cli_try(r->cli, sql, result, &em);
        /* 1105: no leader, or no majority; 1053: the node is stopping */
        bool passing = strstr(em.text, "(1105)") ||
                       (strstr(em.text, "(5000") && !strstr(em.text, "(50005)")) ||
                       strstr(em.text, "(1053)");
        if (!rv) {
            return true;
        }
        if (rv == OUTCOME_UNREACHABLE ? ++lost == CONNECT_TRIES
                                      : !passing || clock_seconds() >= end) {
            run_fail(r, "%s", em.text);
            r->exit = rv;
        }
    }
    return false;
}

bool run_sql(struct run *r, const char *fmt, ...)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    return run_query(r, buf_cstr(&sql), &r->rows);
}

bool run_set(struct run *r, const char *setting, const char *value)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, "", value);
    return r->cli->dry_run ? run_ok(r)
                           : run_sql(r, "SET GLOBAL holdfast_%s = %s", setting, buf_cstr(&literal));
}

const char *run_status(const struct run *r, const char *name)
{
    return status_get_text(&r->status, name);
}

const char *run_setting(const struct run *r, const char *name)
{
    const char *value = rows_find(&r->settings, "", name);
    return value ? value : "";
}

bool run_look_at_status(struct run *r)
{
    if (!run_query(r, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &r->status)) {
        return false;
    }
    const char *text = run_status(r, "gtid_executed");
    gtid_set_free(r->work.held);
    r->work.held = gtid_set_new(strchr(text, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB);
    return (text[0] && !gtid_set_parse(r->work.held, text, strlen(text), NULL)) ||
           run_fail(
               r,
               "the cluster holds no transaction with a GTID. Protect a master first: holdfast source protect HOST");
}

bool run_look(struct run *r)
{
    /* Ask this first: it waits until the node is up to date, so the next answers are current
     * too. */
    run_query(r, "SHOW SOURCE CHANGES", &r->changes);
    run_query(r, "SHOW SETTINGS", &r->settings);
    return run_look_at_status(r);
}

/* ---- the record ---- */

bool run_find_change(const struct run *r, uint32_t server_id, size_t *row)
{
    for (*row = 0; *row < r->changes.nrows; ++*row) {
        const char *step = rows_cell(&r->changes, *row, "Step");
        if (strtoul(rows_cell(&r->changes, *row, "Server_id"), NULL, 10) == server_id &&
            (!strcmp(step, "final") || !strcmp(step, "writable") || !strcmp(step, "done"))) {
            return true;
        }
    }
    return false;
}

bool run_is_changing(const struct run *r)
{
    const char *step = rows_cell(&r->changes, 0, "Step");
    return step[0] && strcmp(step, "done") != 0 && strcmp(step, "undone") != 0;
}

struct gtid_set *run_find_cut(const struct run *r, const struct gtid_set *has)
{
    for (size_t i = 0; has && i < r->changes.nrows; i++) {
        LOCAL_GTIDS(cut) = gtid_find_cut(rows_cell(&r->changes, i, "Cut"), has);
        /* On MySQL, ignore cut GTIDs that the cluster holds: a person may have committed empty
         * transactions with these GTIDs on all servers. */
        if (cut &&
            (gtid_set_flavour(cut) == FLAVOUR_MARIADB || !gtid_set_subset(cut, r->work.held))) {
            return gtid_set_copy(cut);
        }
    }
    return NULL;
}

static bool run_send_step(struct run *r, const char *step)
{
    LOCAL_RESULT(answer); /* r->rows may be in use for a server's unfinished answer */
    char sql[128];
    snprintf(sql, sizeof sql, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " STEP %s",
             r->number, r->runner, step);
    r->recorded_at = clock_seconds();
    return r->cli->dry_run ? run_ok(r) : run_query(r, sql, &answer);
}

bool run_record(struct run *r, const char *step)
{
    /* For tests: stop after this step, so that they can kill something at exactly that moment. */
    const char *pause = getenv("HOLDFAST_PAUSE_AFTER");
    if (run_show_life(r) && run_send_step(r, step)) {
        snprintf(r->step, sizeof r->step, "%s", step);
        if (pause && !strcmp(pause, step)) {
            raise(SIGSTOP);
        }
    }
    return run_ok(r);
}

bool run_show_life(struct run *r)
{
    if (!r->must_finish && steps_interrupted()) {
        return run_fail(r, "interrupted");
    }
    return r->step[0] && clock_seconds() >= r->recorded_at + 1 ? run_send_step(r, r->step)
                                                               : run_ok(r);
}

int run_command(struct cli *cli, bool logs_in, void (*body)(struct run *r))
{
    struct run r = {.cli = cli,
                    .work = {.cli = cli},
                    .rows = rows_new(),
                    .status = rows_new(),
                    .settings = rows_new(),
                    .changes = rows_new()};
    int rv = logs_in ? work_begin(&r.work) : node_connect(&cli->node);
    if (!rv && run_look(&r)) {
        if (getrandom(&r.runner, sizeof r.runner, 0) != sizeof r.runner) {
            run_fail(&r, "no random numbers are available");
        }
        body(&r);
    }
    work_end(&r.work);
    result_free(&r.rows);
    result_free(&r.status);
    result_free(&r.settings);
    result_free(&r.changes);
    return run_ok(&r) ? rv : report_fail(r.exit, "%s", r.error);
}
