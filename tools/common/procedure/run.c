/* run.c: the errors, the output and the waits of a procedure, and its statements on the cluster.
 *
 * Failure modes:
 * - The leader may die at any moment. So a statement is sent again until a new leader answers, and
 *   through another node of -h if the connection is lost.
 * - The node runs a different version: an upgrade replaces this program, but does not restart the
 *   node. A name that it does not report is an error, because "" could be read as "safe". */
#include "tools/common/procedure/run.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"
#include "tools/common/client/progress.h"
#include "tools/common/client/task.h"
#include "tools/common/client/status.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/revert.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_NODE_NOT_UNDERSTOOD \
    "cannot understand the node: %s is missing, or has an unknown value.\n" \
    "Do holdfast and holdfastd have the same version? After an upgrade, restart the nodes"
/* clang-format on */

/* seconds to wait for a leader, until a majority has answered once */
constexpr int FIRST_LEADER_S = 3;
constexpr int LEADER_S = 15; /* seconds to wait for a leader after that */
/* give up when the connection to the nodes has failed this often */
constexpr int CONNECT_TRIES = 3;
constexpr int CA_MAX = 1 << 20; /* bytes of a file with certificates */
constexpr int DOCUMENT_MAX = 256 << 20;

static const int SIGNALS[] = {SIGINT, SIGTERM, SIGHUP};

void run_begin(struct run *r, struct node *node, const struct run_options *options)
{
    *r = (struct run){.node = node,
                      .options = *options,
                      .rows = rows_new(),
                      .status = rows_new(),
                      .settings = rows_new(),
                      .changes.rows = rows_new(),
                      .leader_timeout = FIRST_LEADER_S,
                      .document.max = DOCUMENT_MAX,
                      .statements.max = DOCUMENT_MAX,
                      .ca.max = CA_MAX,
                      .cert.max = CA_MAX,
                      .key.max = CA_MAX};
    r->json = json_begin(&r->document, '{');
    json_bool(&r->json, "ok", true);
    json_bool(&r->json, "dry_run", options->dry_run);
}

static void run_end_document(struct run *r)
{
    const char *all = (const char *)r->statements.data;
    json_open(&r->json, "statements", '[');
    for (size_t at = 0; !r->statements.err && at < r->statements.len;) {
        const char *where = all + at, *sql = where + strlen(where) + 1;
        json_open(&r->json, nullptr, '{');
        json_str(&r->json, "server", where[0] ? where : nullptr);
        json_str(&r->json, "sql", sql);
        json_close(&r->json, '}');
        at += strlen(where) + strlen(sql) + 2;
    }
    json_close(&r->json, ']');
    json_end(&r->json, '}');
}

int run_end(struct run *r, struct buf *out)
{
    if (!run_ok(r)) {
        const struct failure *f = &r->failure;
        report_failure(&(struct error){f->name, f->number, f->causes}, "%s%s%s", f->text,
                       f->statement[0] ? "\nThe refused statement: " : "", f->statement);
    } else if (r->options.json) {
        run_end_document(r);
        buf_move(out, &r->document);
    }
    revert_forget(r);
    result_free(&r->rows);
    result_free(&r->status);
    result_free(&r->settings);
    changes_free(&r->changes);
    gtid_set_free(r->held);
    buf_free(&r->document);
    buf_free(&r->statements);
    buf_free(&r->ca);
    buf_free(&r->cert);
    buf_wipe(&r->key);
    mem_free(r->servers);
    mem_free(r->targets);
    explicit_bzero(r->password, sizeof r->password);
    return outcome_of(r->failure.name);
}

/* ---- errors ---- */

bool run_fail_with(struct run *r, const struct error *error, const char *fmt, ...)
{
    va_list ap;
    CHECK(error->name);
    if (run_ok(r)) {
        va_start(ap, fmt);
        vsnprintf(r->failure.text, sizeof r->failure.text, fmt, ap);
        va_end(ap);
        r->failure.name = error->name;
        r->failure.number = error->number;
        r->failure.causes = error->causes;
        r->failure.statement[0] = 0;
    }
    return false;
}

bool run_fail_node(struct run *r, int outcome)
{
    const struct node *node = r->node;
    return run_fail_numbered(r, node_error_name(node, outcome), node->error_number, "%s",
                             node->error);
}

void failure_add_causes(const struct failure *failure, struct causes *causes)
{
    if (failure->name) {
        causes_add(causes, error_name_text(failure->name));
        for (size_t i = 0; i < failure->causes.n; i++) {
            causes_add(causes, failure->causes.names[i]);
        }
    }
}

void run_explain(struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(line, RUN_TEXT_MAX);
    BUF_FORMAT(&line, fmt);
    if (!run_ok(r)) {
        size_t n = strlen(r->failure.text);
        snprintf(r->failure.text + n, sizeof r->failure.text - n, "\n%s", buf_cstr(&line));
    }
}

bool run_recover(struct run *r, struct attempt attempt, const char *what)
{
    if (run_ok(r) || !attempt.began_ok) {
        return false;
    }
    if (what) {
        report_warn("%s: %s", what, r->failure.text);
    }
    r->failure.name = ERROR_NONE;
    return true;
}

struct cleanup run_cleanup_begin(struct run *r)
{
    struct cleanup cleanup = {r->failure, r->must_finish};
    r->failure.name = ERROR_NONE;
    r->must_finish = true;
    return cleanup;
}

void run_cleanup_end(struct run *r, const struct cleanup *cleanup)
{
    if (cleanup->before.name) {
        r->failure = cleanup->before;
    }
    r->must_finish = cleanup->had_to_finish;
}

bool run_fail_version(struct run *r, const char *what)
{
    return run_fail(r, ERROR_invalid_answer, MSG_NODE_NOT_UNDERSTOOD, what);
}

bool run_abort(struct run *r)
{
    void (*last_resort)(struct run *, void *) = r->last_resort;
    LOCAL_BUF(left, RUN_TEXT_MAX);
    if (last_resort) {
        r->last_resort = nullptr;
        (void)run_cleanup_begin(r);
        last_resort(r, r->last_resort_arg);
        if (!run_ok(r)) {
            report_warn("%s", r->failure.text);
        }
        return run_ok(r);
    }
    /* Nothing is sent any more, because the state of this process cannot be trusted. */
    if (r->options.dry_run) {
        return false;
    }
    if (r->change.has_step) {
        report_warn(
            "the source change is not finished. A leader with a failover account finishes or undoes it; otherwise run: holdfast source repair");
    } else if (revert_put_pending(r, &left)) {
        report_warn(
            "the changes were not undone. Repeat the command, or run these statements, in this order:%s",
            buf_cstr(&left));
    }
    return false;
}

void run_break_for_test(const char *place)
{
    const char *broken_by_test = getenv("HOLDFAST_BREAK_AT");
    CHECK(!broken_by_test || strcmp(broken_by_test, place) != 0);
}

/* ---- output ---- */

void run_print(const struct run *r, struct buf *text)
{
    if (run_ok(r) && !r->options.json) {
        progress_clear();
        /* a closed pipe must not stop a procedure */
        (void)out_print(r->says_to_stderr ? STDERR_FILENO : STDOUT_FILENO, text, nullptr);
    }
    buf_reset(text);
}

void run_say(const struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_BUF(line, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    out_text(&line, "", buf_cstr(&text), "\n");
    run_print(r, &line);
}

bool run_shows_statements(const struct run *r)
{
    return r->options.verbose || r->options.dry_run || r->options.unattended;
}

void run_step(const struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    run_say(r, "%s%s", buf_cstr(&text), run_shows_statements(r) ? ":" : ".");
}

void run_show(struct run *r, const char *where, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    if (run_shows_statements(r)) {
        run_say(r, "  %s> %s;", where ? where : "holdfast", buf_cstr(&sql));
    }
    if (run_ok(r)) {
        struct buf *statements = r->parent ? &r->parent->statements : &r->statements;
        buf_str_nul(statements, where ? where : "");
        buf_str_nul(statements, buf_cstr(&sql));
    }
}

void run_done(struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    if (run_ok(r)) {
        snprintf(r->summary, sizeof r->summary, "%s", buf_cstr(&text));
        buf_str(&text, "\n");
        run_print(r, &text);
    }
}

/* ---- statements ---- */

bool run_check_statement(struct run *r, const char *sql)
{
    return sql[0] ||
           run_fail(r, ERROR_limit_exceeded,
                    "a statement would be too long; most have a limit of %d bytes", RUN_TEXT_MAX);
}

static bool run_query(struct run *r, const char *sql, struct result *result)
{
    run_check_statement(r, sql);
    const struct node *node = r->node;
    double end = clock_seconds() + r->leader_timeout;
    bool unanswered = false; /* an attempt may have taken effect */
    unsigned lost = 0;
    while (run_ok(r) && (!task_is_cancelled() || run_check_interrupt(r))) {
        int rv = node_try(r->node, sql, result);
        if (!rv) {
            return true;
        }
        bool unreachable = rv == OUTCOME_UNREACHABLE;
        bool again = unreachable ? ++lost < CONNECT_TRIES
                                 : error_passes(node->error_number) && clock_seconds() < end;
        if (again) {
            clock_nap();
        } else {
            run_fail_node(r, rv);
            if (unanswered && !node->unanswered) {
                run_explain(r, "It is unknown whether the node carried out the request.");
            }
        }
        unanswered = unanswered || node->unanswered || node->error_number == ERROR_outcome_unknown;
        r->may_have_run = r->may_have_run || unanswered;
    }
    return false;
}

bool run_connect(struct run *r)
{
    int rv = run_ok(r) ? node_open(r->node) : OUTCOME_OK;
    return rv ? run_fail_node(r, rv) : run_ok(r);
}

bool run_sql(struct run *r, const char *fmt, ...)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    result_reset(&r->rows);
    return run_query(r, buf_cstr(&sql), &r->rows);
}

bool run_try(struct run *r, const char *sql)
{
    result_reset(&r->rows);
    return run_ok(r) && node_try(r->node, sql, &r->rows) == OUTCOME_OK;
}

bool run_change_secret(struct run *r, const char *sql, const char *shown)
{
    run_check_interrupt(r);
    run_show(r, nullptr, "%s", shown);
    r->may_have_run = false;
    if (!r->options.dry_run && run_sql(r, "%s", sql)) {
        r->may_have_run = true;
    }
    return run_ok(r);
}

bool run_change(struct run *r, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    return run_change_secret(r, buf_cstr(&sql), buf_cstr(&sql));
}

bool run_set(struct run *r, const char *setting, const char *value)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, "", value);
    return run_change(r, "SET GLOBAL holdfast_%s = %s", setting, buf_cstr(&literal));
}

/* ---- answers of database servers ---- */

const char *run_cell_in(struct run *r, const struct result *rows, size_t row, const char *column)
{
    const char *value = rows_cell_or(rows, row, column, nullptr);
    if (!value && row < rows->nrows) {
        run_fail(r, ERROR_invalid_answer,
                 "the column %s is missing from a server's answer; is its version supported?",
                 column);
    }
    return value ? value : "";
}

const char *run_cell(struct run *r, size_t row, const char *column)
{
    return run_cell_in(r, &r->rows, row, column);
}

const char *run_either(struct run *r, const struct result *rows, const char *newer,
                       const char *older)
{
    return run_cell_in(r, rows, 0, result_column(rows, newer) >= 0 ? newer : older);
}

const char *run_variable(struct run *r, const struct result *rows, const char *prefix,
                         const char *name)
{
    const char *value = rows_find(rows, prefix, name);
    if (!value) {
        run_fail(r, ERROR_invalid_answer,
                 "a server does not report the variable %s%s; is its version supported?", prefix,
                 name);
    }
    return value ? value : "";
}

/* ---- the steps of a source change ---- */

static bool run_send_step(struct run *r, enum source_change_step step)
{
    LOCAL_RESULT(answer); /* r->rows may be in use for a server's unfinished answer */
    char sql[128];
    snprintf(sql, sizeof sql, "ALTER SOURCE CHANGE %" PRIu64 " RUNNER %" PRIu64 " STEP %s",
             r->change.number, r->change.runner, SOURCE_CHANGE_STEP_NAMES[step]);
    r->change.recorded_at = clock_seconds();
    return r->options.dry_run ? run_ok(r) : run_query(r, sql, &answer);
}

/* The cluster refuses a wrong step too, but only after the work for it has been done. */
static bool run_may_record(const struct run *r, enum source_change_step step)
{
    if (step == SOURCE_CHANGE_UNDOING) {
        return !r->change.has_step || r->change.step < SOURCE_CHANGE_FINAL || run_is_at(r, step);
    }
    if (!r->change.has_step) {
        return step == SOURCE_CHANGE_BEGUN;
    }
    return step == r->change.step + 1 ||
           (step == SOURCE_CHANGE_DONE && run_is_at(r, SOURCE_CHANGE_FINAL));
}

bool run_record(struct run *r, enum source_change_step step)
{
    /* For tests: stop after this step, so that they can kill something at exactly that moment. */
    const char *pause = getenv("HOLDFAST_PAUSE_AFTER");
    CHECK(!run_ok(r) || run_may_record(r, step));
    run_break_for_test(SOURCE_CHANGE_STEP_NAMES[step]);
    if (run_check_interrupt(r) && run_send_step(r, step)) {
        r->change.has_step = true;
        r->change.step = step;
        if (pause && !strcmp(pause, SOURCE_CHANGE_STEP_NAMES[step])) {
            raise(SIGSTOP);
        }
    }
    return run_ok(r);
}

/* ---- signals and waiting ---- */

void run_hold_signals(void)
{
    sigset_t held;
    sigemptyset(&held);
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++) {
        sigaddset(&held, SIGNALS[i]);
    }
    sigprocmask(SIG_BLOCK, &held, nullptr);
}

static bool run_is_interrupted(void)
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

void run_set_deadline(struct run *r, const char *server, double since, double seconds)
{
    if (!MUTATED(DEADLINE)) {
        r->deadline = (struct deadline){since + seconds, seconds, server};
    }
}

void run_clear_deadline(struct run *r)
{
    r->deadline = (struct deadline){.server = nullptr};
}

bool run_is_overdue(const struct run *r)
{
    return r->deadline.server && clock_seconds() >= r->deadline.at;
}

bool run_check_interrupt(struct run *r)
{
    if (task_is_cancelled() || (!r->must_finish && run_is_interrupted())) {
        return run_fail(r, ERROR_interrupted, "interrupted");
    }
    if (r->tick && !r->must_finish) {
        r->tick(r, r->tick_arg);
    }
    if (run_is_overdue(r)) {
        return run_fail(r, ERROR_timeout,
                        "%s is hung or too slow: its steps have taken over %.0f s",
                        r->deadline.server, r->deadline.seconds);
    }
    if (r->change.has_step && clock_seconds() >= r->change.recorded_at + 1) {
        return run_send_step(r, r->change.step);
    }
    return run_ok(r);
}

struct waiting run_begin_wait(const struct run *r, double seconds)
{
    return (struct waiting){.began = clock_seconds(),
                            .timeout = r->options.wait ? r->options.wait : seconds};
}

/* clients may be waiting, so look often at first */
constexpr int SOON_MS = 4;
constexpr int LATER_MS = 100;

bool run_wait(struct run *r, struct waiting *w, const char *what, ...)
{
    double waited = clock_seconds() - w->began;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, what);
    if (waited >= w->timeout) {
        return run_fail(r, ERROR_timeout, "after %.0f s: %s", w->timeout, buf_cstr(&text));
    }
    if (waited >= 0.5 && run_ok(r)) { /* a shorter wait would only flicker */
        progress_show(0, 0, "%s", buf_cstr(&text));
    }
    clock_sleep(waited < 1 ? SOON_MS : LATER_MS);
    return run_check_interrupt(r);
}

/* ---- what the cluster knows ---- */

/* Replaces `kept` by a new answer. After a failure the old answer stays, so that the procedure can
 * still name the source in its message. */
static bool run_read(struct run *r, const char *sql, struct result *kept)
{
    LOCAL_RESULT(answer);
    if (run_query(r, sql, &answer)) {
        struct result old = *kept;
        *kept = answer;
        answer = old;
    }
    return run_ok(r);
}

bool run_read_status(struct run *r)
{
    return run_read(r, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &r->status);
}

bool run_read_own_status(struct run *r)
{
    return run_read(r, "SHOW STATUS LIKE 'Holdfast_%'", &r->status);
}

bool run_read_settings(struct run *r)
{
    return run_read(r, "SHOW SETTINGS", &r->settings);
}

bool run_read_changes(struct run *r)
{
    __attribute__((cleanup(changes_free))) struct changes changes = {.rows = rows_new()};
    struct errmsg em;
    r->asked_changes = true;
    if (!run_query(r, "SHOW SOURCE CHANGES", &changes.rows)) {
        return false;
    }
    if (changes_parse(&changes, &em)) {
        return run_fail_version(r, em.text);
    }
    struct changes old = r->changes;
    r->changes = changes;
    changes = old;
    r->leader_timeout = LEADER_S;
    return true;
}

bool run_read_status_and_gtids(struct run *r)
{
    return run_read_status(r) && run_take_gtids(r);
}

bool run_take_gtids(struct run *r)
{
    const char *text = run_status(r, STATUS_gtid_executed);
    gtid_set_free(r->held);
    r->held = gtid_set_new(strchr(text, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB);
    if (!text[0] || gtid_set_parse(r->held, text, strlen(text), nullptr)) {
        run_fail(
            r, ERROR_no_gtids,
            "the cluster holds no transaction with a GTID. Protect a source first: holdfast source protect HOST");
    }
    return run_ok(r);
}

bool run_read_cluster(struct run *r)
{
    /* Ask this first: it waits until the node is up to date, so the next answers are current
     * too. */
    run_read_changes(r);
    /* The settings before the servers: `source manage` stores them in the opposite order. */
    run_read_settings(r);
    known_servers_read(r);
    return run_read_status_and_gtids(r);
}

const struct changes *run_changes(const struct run *r)
{
    CHECK(!run_ok(r) || r->asked_changes);
    return &r->changes;
}

bool run_check_no_change(struct run *r)
{
    if (changes_unfinished(run_changes(r))) {
        run_fail(r, ERROR_source_changing, "a source change is not finished; see holdfast history");
    }
    return run_ok(r);
}

const char *run_status(struct run *r, enum status_variable variable)
{
    if (!r->status.ncols) {
        run_read_status(r);
    }
    const char *value = rows_find(&r->status, "", STATUS_NAMES[variable]);
    if (!value) {
        run_fail_version(r, STATUS_NAMES[variable]);
    }
    return value ? value : "";
}

bool run_status_is_yes(struct run *r, enum status_variable variable)
{
    return value_is_yes(run_status(r, variable));
}

int run_status_state(struct run *r, enum status_variable variable, const char *const *names,
                     size_t n)
{
    int state = state_name_find(names, n, run_status(r, variable));
    if (state < 0) {
        run_fail_version(r, STATUS_NAMES[variable]);
        return 0;
    }
    return state;
}

enum source_phase run_source_phase(struct run *r)
{
    return (enum source_phase)run_status_state(r, STATUS_source_phase, SOURCE_PHASE_NAMES,
                                               SOURCE_PHASES);
}

const char *run_setting(struct run *r, const char *name)
{
    if (!r->settings.ncols) {
        run_read_settings(r);
    }
    const char *value = rows_find(&r->settings, "", name);
    if (!value) {
        run_fail_version(r, name);
    }
    return value ? value : "";
}

struct policy run_policy(struct run *r)
{
    const char *name = run_setting(r, "mode");
    int mode = state_name_find(MODE_NAMES, MODES, name);
    struct policy policy = {.mode = mode < 0 ? MODE_COPY : (enum mode)mode};
    struct errmsg em;
    if (mode < 0) {
        run_fail_version(r, "mode");
    }
    (void)policy_waive(&policy, run_setting(r, "waive"), nullptr);
    if (r->options.waive && policy_waive(&policy, r->options.waive, &em)) {
        run_fail_usage(r, "--waive: %s", em.text);
    }
    policy.relaxes_source = !strcmp(run_setting(r, "durability"), "cluster");
    return policy;
}

enum mode run_mode(struct run *r)
{
    return run_policy(r).mode;
}

bool run_set_mode(struct run *r, enum mode mode)
{
    return run_set(r, "mode", MODE_NAMES[mode]);
}

bool run_restore_mode(struct run *r, enum mode mode)
{
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && !run_set_mode(r, mode) && r->failure.name == ERROR_setting_conflict &&
        run_recover(r, attempt, "managed mode is not restored")) {
        run_set_mode(r, MODE_PROTECTED);
    }
    return run_ok(r);
}

struct dialect run_dialect(const struct run *r)
{
    CHECK(r->held);
    return dialect_of(gtid_set_flavour(r->held), 0);
}

enum acknowledging run_acknowledging(struct run *r)
{
    return (enum acknowledging)run_status_state(r, STATUS_source_acknowledge, ACKNOWLEDGING_NAMES,
                                                ACKNOWLEDGINGS);
}

bool run_acknowledges(struct run *r)
{
    return run_acknowledging(r) != ACKNOWLEDGE_OFF || run_mode(r) != MODE_COPY;
}
