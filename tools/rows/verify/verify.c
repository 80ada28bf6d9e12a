/* verify.c: runs the passes of all replicas at once, each in a task, reports what they find, and
 * records that in the cluster. The passes share their reads on the source (scan.h).
 *
 * Failure modes: after a source change a pass resumes where it stopped. Any other failure ends the
 * pass of that replica only; the next run continues it. */
#include "tools/rows/verify/verify.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/side_run.h"
#include "tools/rows/verify/lines.h"
#include "tools/rows/verify/pass.h"
#include "tools/rows/verify/results.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int TURN_S = 60;   /* of the leader's verification */
constexpr int SAVE_S = 10;   /* between two writes of an operator's place */
constexpr int CHANGE_S = 60; /* timeout of a source change */
/* an operator's command does this much work before it keeps the rate */
constexpr int FREE_WORK_S = 1;
constexpr int POLL_MS = 20;
/* bytes for all replicas, after which differences are only counted */
constexpr int JSON_MAX = 16 << 20;

/* A partial pass may end with a pass over all definitions, whose places begin with this. */
static const char LAST_PART = '~';

static_assert((int)PASS_PLACE_SIZE < (int)VERIFY_PLACE_SIZE, "the record must hold a place");

struct verifying {
    const struct verify_options *options;
    char address[SERVER_NAME_SIZE];
    size_t n_replicas; /* of the whole command */
    struct side_run *side;
    /* The task's results. `document` is its element of the JSON list. */
    struct buf document;
    struct json json;
    bool has_ended, is_equal;
    struct failure failure;

    struct run *r; /* of the task */
    struct server replica;
    struct pass pass;
    struct recording rec;
    enum verify_need need;
    bool is_quiet, is_complete;
    char last_object[600]; /* of the last row that differs */
    struct buf tables,
        omissions; /* an omission is '0' or '1' for is_gap, and two texts with NULs */
    uint64_t n_tables, n_rows, n_mismatches, first_bytes;
    double saved_at, first_progress_at;
};

/* ---- what a pass reports ---- */

static void verify_on_mismatch(void *arg, const struct mismatch *m)
{
    struct verifying *v = arg;
    struct run *r = v->r;
    if (m->is_row || v->pass.skips_rows || !v->rec.has_all_definitions) { /* count each only once */
        mismatch_count(m, &v->rec.ahead);
    }
    if (m->is_row) {
        snprintf(v->last_object, sizeof v->last_object, "%s", m->object);
    }
    if (!v->is_quiet) {
        v->n_mismatches++;
        mismatch_say(r, m, run_status(r, STATUS_source), v->replica.name);
        if (r->options.json && v->document.len < JSON_MAX / v->n_replicas) {
            mismatch_put_json(&v->json, m);
        }
    }
}

static void verify_on_omission(void *arg, const struct omission *o)
{
    struct verifying *v = arg;
    /* The rest of a table that differs hides nothing: only a pass over all of it ends the
     * difference. */
    bool differs = v->last_object[0] && strstr(o->what, v->last_object);
    if (o->is_gap && !differs && !v->rec.pass.gap[0]) {
        snprintf(v->rec.pass.gap, sizeof v->rec.pass.gap, "%s (%s)", o->what, o->why);
    }
    if (v->is_quiet) {
        return;
    }
    run_say(v->r, "  not compared%s%s: %s (%s)", v->n_replicas > 1 ? " on " : "",
            v->n_replicas > 1 ? v->replica.name : "", o->what, o->why);
    if (v->omissions.len < v->omissions.max / 2) {
        buf_u8(&v->omissions, o->is_gap ? '1' : '0');
        buf_str_nul(&v->omissions, o->what);
        buf_str_nul(&v->omissions, o->why);
    }
}

static void verify_show_progress(struct verifying *v, const struct pass *pass, double now)
{
    char left[48] = "";
    if (v->first_progress_at <= 0) {
        v->first_progress_at = now;
        v->first_bytes = pass->bytes_done;
    }
    if (now > v->first_progress_at + 2 && pass->bytes_done > v->first_bytes &&
        pass->bytes_total > pass->bytes_done) {
        double seconds = (now - v->first_progress_at) *
                         (double)(pass->bytes_total - pass->bytes_done) /
                         (double)(pass->bytes_done - v->first_bytes);
        snprintf(left, sizeof left, "%s left, ", units_duration_text((uint64_t)seconds).text);
    }
    progress_show(pass->bytes_done, pass->bytes_total, "%s%s", left,
                  pass->table[0] ? pass->table : "accounts");
}

static bool verify_on_progress(void *arg, const struct pass *pass)
{
    struct verifying *v = arg;
    struct recording *rec = &v->rec;
    bool is_leader = v->r->options.unattended;
    double now = clock_seconds();
    for (const struct differing_object *o = rec->ahead.all; o < rec->ahead.all + rec->ahead.n;
         o++) {
        differing_add(&rec->unsaved, o->name, o->is_table, o->known);
    }
    rec->ahead.n = 0;
    snprintf(rec->pass.place, sizeof rec->pass.place, "%.*s%s", pass->skips_rows, &LAST_PART,
             pass->place);
    rec->pass.percent = (uint8_t)(pass->bytes_done < pass->bytes_total
                                      ? 100 * pass->bytes_done / pass->bytes_total
                                  : pass->bytes_total ? 99
                                                      : 0);
    /* A difference has to prevent a promotion soon. */
    if (now - v->saved_at >= (rec->unsaved.n ? 1 : is_leader ? 2 * TURN_S : SAVE_S)) {
        recording_save(rec);
        v->saved_at = now;
    }
    if (!is_leader && scan_is_first(pass->member)) {
        verify_show_progress(v, pass, now);
    }
    return run_ok(v->r);
}

/* ---- one replica ---- */

static bool verify_open(struct verifying *v, const char *address)
{
    struct run *r = v->r;
    struct server *s = &v->replica;
    uint32_t before = s->server_id;
    if (!run_read_cluster(r) || !server_open(r, s, address)) {
        return false;
    }
    if (server_is_source(r, s)) {
        return run_fail(r, ERROR_is_source,
                        before ? "%s has become the source"
                               : "%s is the source, or has its server_id",
                        s->name);
    }
    if ((before && before != s->server_id) ||
        (r->options.unattended &&
         strcmp(known_server_find(r, s->server_id).address, s->name) != 0)) {
        v->rec.is_active = false;
        return run_fail(r, ERROR_other_server, "another server answers at %s", s->name);
    }
    return recording_check_replica(&v->rec);
}

/* Results are stored by server_id. Those of a copy must not count for the known server. */
static bool verify_may_record(struct run *r, struct server *s)
{
    LOCAL_SERVER(known);
    struct known_server k = known_server_find(r, s->server_id);
    struct attempt attempt = run_attempt(r);
    if (!k.address[0] || !strcmp(k.address, s->name) ||
        (server_open(r, &known, k.address) && server_is_same(r, s, &known))) {
        return true;
    }
    run_recover(r, attempt, nullptr);
    report_warn("%s has the server_id of %s, so its results are not recorded", s->name, k.address);
    return false;
}

static void verify_choose_turn(struct verifying *v)
{
    struct run *r = v->r;
    struct recording *rec = &v->rec;
    struct known_server k = known_server_find(r, v->replica.server_id);
    results_read(r, k.server_id, &rec->stored, &rec->now);
    struct verify_facts facts = {.status = k.status, .is_candidate = k.candidate, .now = rec->now};
    enum verify_need need = v->need = decide_verification(&rec->stored, &facts);
    r->options.wait = TURN_S; /* a lagging replica must not keep the turn from ending */
    rec->kind = need == VERIFY_DIFFERENCES ? LEADER_PARTIAL : LEADER_FULL;
    if (need == VERIFY_DIFFERENCES) {
        results_put_tables(&rec->stored, &v->tables);
        rec->tables = buf_cstr(&v->tables);
    }
    /* Its turn should come as soon as the cause is gone, unless the cause is meant to stay. */
    if (need == VERIFY_SUSPECT && !run_policy(r).waived.has[CHECK_filtered] &&
        missing_rows_may_recur(r, &v->replica)) {
        run_fail(r, ERROR_skips_changes,
                 "it still filters or skips changes, or reads from another replica");
    }
}

static bool verify_begin(struct verifying *v)
{
    struct run *r = v->r;
    struct recording *rec = &v->rec;
    if (!run_ok(r)) {
        return false;
    }
    if (verify_may_record(r, &v->replica)) {
        recording_begin(rec, !v->options->restart);
    }
    for (size_t i = 0; i < rec->stored.objects.n; i++) {
        rec->has_all_definitions |= rec->tables && !rec->stored.objects.all[i].is_table;
    }
    run_say(r, "Compare %s with the source %s:", v->replica.name, run_status(r, STATUS_source));
    if (rec->pass.place[0]) {
        run_say(
            r, "  continuing at %u%% a comparison that began %s ago; --restart starts again",
            rec->pass.percent,
            units_duration_text(rec->now > rec->pass.began_at ? rec->now - rec->pass.began_at : 0)
                .text);
    }
    for (size_t i = 0; i < rec->stored.objects.n; i++) {
        const struct differing_object *o = &rec->stored.objects.all[i];
        if (o->found[rec->kind].count) {
            v->n_mismatches += o->found[rec->kind].count;
            run_say(r, "  %s differs on %s, as found before the interruption", o->name,
                    v->replica.name);
        }
    }
    if (rec->pass.gap[0]) {
        verify_on_omission(v, &(struct omission){rec->pass.gap, "before the interruption", true});
    }
    struct scan_start start = {rec->pass.place, v->need,
                               known_server_find(r, v->replica.server_id).candidate};
    scan_join(v->pass.member, &start, clock_seconds());
    while (run_check_interrupt(r) && !scan_has_begun(v->pass.member, clock_seconds())) {
        clock_sleep(POLL_MS);
    }
    return run_ok(r);
}

/* Runs the pass from its place, and stores how far it has come. */
static void verify_continue(struct verifying *v)
{
    struct run *r = v->r;
    struct recording *rec = &v->rec;
    struct pass *pass = &v->pass;
    rec->ahead.n = 0;
    rec->pass.is_capped |= pass->max_rows < VERIFY_COUNT_MAX;
    v->is_quiet = r->options.unattended;
    bool is_in_last_part = rec->pass.place[0] == LAST_PART;
    snprintf(pass->place, sizeof pass->place, "%.*s", PASS_PLACE_SIZE - 1,
             rec->pass.place + is_in_last_part);
    pass->tables = rec->tables;
    /* This pass would make a suspect replica a candidate again, so no table may escape it. */
    bool is_suspect = known_server_find(r, v->replica.server_id).status.data == DATA_SUSPECT;
    pass->renames_since = is_suspect && rec->pass.is_conclusive ? rec->pass.began_at : 0;
    pass->skips_rows = false;
    pass->n_tables = pass->n_rows = 0;
    pass->is_complete = is_in_last_part || (rec->tables && !rec->tables[0]);
    if (!pass->is_complete) {
        pass_run(r, &v->replica, pass);
    }
    v->n_tables += pass->n_tables;
    v->n_rows += pass->n_rows;
    /* No list of tables covers an account or a routine, so any partial pass rechecks those. */
    if (run_ok(r) && pass->is_complete && rec->has_all_definitions) {
        v->is_quiet = pass->skips_rows = true;
        pass->tables = nullptr;
        pass->place[0] = is_in_last_part ? pass->place[0] : 0;
        pass_run(r, &v->replica, pass);
    }
    v->is_complete = run_ok(r) && pass->is_complete && recording_finish(rec);
    if (!v->is_complete) {
        struct cleanup cleanup = run_cleanup_begin(r);
        recording_save(rec);
        run_cleanup_end(r, &cleanup);
    }
}

static uint64_t verify_finished_changes(const struct run *r)
{
    return run_changes(r)->n ? changes_newest(run_changes(r))->number -
                                   (changes_unfinished(run_changes(r)) != nullptr)
                             : 0;
}

/* Clears the failure of a pass if the source is being replaced or restarted, and waits for that. */
static bool verify_outlast_source(struct run *r, struct attempt attempt, uint64_t changes)
{
    struct failure failure = r->failure;
    struct waiting w = run_begin_wait(r, CHANGE_S);
    bool has_waited = false;
    run_recover(r, attempt, nullptr);
    clock_nap(); /* the leader may notice the loss later than we do */
    while (run_check_interrupt(r) && run_read_changes(r) && run_read_status(r) &&
           (changes_unfinished(run_changes(r)) || run_source_phase(r) != SOURCE_STREAMING)) {
        has_waited = run_wait(r, &w, "waiting for the source");
    }
    if (!run_ok(r) || (!has_waited && verify_finished_changes(r) == changes)) {
        r->failure = failure;
    }
    return run_ok(r);
}

static bool verify_report(struct verifying *v, const char *address)
{
    struct run *r = v->r;
    bool has_gap = v->rec.pass.gap[0];
    json_open(&v->json, "not_compared", '[');
    for (size_t at = 0; !v->omissions.err && at < v->omissions.len;) {
        const char *what = (char *)v->omissions.data + at + 1, *why = what + strlen(what) + 1;
        json_open(&v->json, nullptr, '{');
        json_str(&v->json, "what", what);
        json_str(&v->json, "why", why);
        json_bool(&v->json, "gap", what[-1] == '1');
        json_close(&v->json, '}');
        at += strlen(what) + strlen(why) + 3;
    }
    json_close(&v->json, ']');
    json_bool(&v->json, "complete", v->is_complete);
    json_u64(&v->json, "tables", v->n_tables);
    json_u64(&v->json, "rows", v->n_rows);
    json_u64(&v->json, "difference_count", v->n_mismatches);
    json_str(&v->json, "error", run_ok(r) ? nullptr : r->failure.text);
    run_say(r, "%s %s (tables: %" PRIu64 ", rows: %" PRIu64 ", differences: %" PRIu64 ").", address,
            v->n_mismatches ? "differs from the source"
            : has_gap       ? "was not fully compared"
                            : "equals the source",
            v->n_tables, v->n_rows, v->n_mismatches);
    if (v->rec.is_active && !v->rec.tables && !v->rec.pass.is_conclusive) {
        run_say(
            r,
            "It does not count as verified while it filters or skips changes, or reads from another replica.");
    }
    return v->is_complete && !v->n_mismatches && !has_gap;
}

/* A short recheck must not cost the replica its place among the others. */
static void verify_return_to_full_pass(struct verifying *v)
{
    if (v->is_complete && v->rec.kind == LEADER_PARTIAL &&
        v->rec.stored.passes[LEADER_FULL].number) {
        v->rec = (struct recording){.r = v->r, .replica = &v->replica, .kind = LEADER_FULL};
        v->need = VERIFY_AGAIN;
        if (verify_begin(v)) {
            verify_continue(v);
        }
    }
}

/* The leader retries each replica after a pause of its own. */
static void verify_tell_leader(struct verifying *v)
{
    struct run *r = v->r;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (run_ok(r) || r->failure.name == ERROR_interrupted) {
        return;
    }
    v->failure = r->failure;
    LOCAL_STR(line) = mem_printf("%.*s", (int)strcspn(r->failure.text, "\n"), r->failure.text);
    sql_literal(&sql, "REPORT VERIFICATION OF ", v->address);
    sql_literal(&sql, " FAILED ", line);
    struct cleanup cleanup = run_cleanup_begin(r);
    (void)run_try(r, buf_cstr(&sql));
    run_cleanup_end(r, &cleanup);
}

static void verify_replica(struct run *r, void *arg)
{
    struct verifying *v = arg;
    const struct verify_options *o = v->options;
    const char *address = v->address;
    struct attempt attempt = run_attempt(r);
    v->r = v->rec.r = r;
    if (verify_open(v, address) && r->options.unattended) {
        verify_choose_turn(v);
    }
    bool continues = verify_begin(v), is_resumed = v->rec.pass.place[0];
    json_open(&v->json, nullptr, '{');
    json_str(&v->json, "server", v->replica.name[0] ? v->replica.name : address);
    json_open(&v->json, "differences", '[');
    while (continues) {
        uint64_t changes = verify_finished_changes(r);
        verify_continue(v);
        continues = !run_ok(r) && !r->options.unattended &&
                    verify_outlast_source(r, attempt, changes) && verify_open(v, address);
    }
    verify_return_to_full_pass(v);
    scan_leave(v->pass.member);
    json_close(&v->json, ']');
    if (o->tables && !is_resumed && !v->n_tables && !v->n_mismatches && !v->omissions.len) {
        v->is_complete = run_fail(r, ERROR_no_table, "no table matches %s", o->tables);
    }
    v->is_equal = verify_report(v, address);
    json_close(&v->json, '}');
    if (r->options.unattended) {
        verify_tell_leader(v);
    } else {
        LOCAL_STR(what) = mem_printf("%s was not verified", address);
        progress_clear();
        if (v->rec.is_active && v->rec.pass.place[0]) {
            run_explain(r, "Run the command again for this replica to continue at %u%%.",
                        v->rec.pass.percent);
        }
        run_recover(r, attempt, what);
    }
    server_close(&v->replica);
    v->has_ended = true;
}

/* ---- all replicas ---- */

static void verify_start(struct run *r, struct verifying *v, const struct verify_options *o,
                         struct scan_member *member)
{
    v->options = o;
    v->tables.max = RUN_TEXT_MAX;
    v->omissions.max = 4 * RUN_TEXT_MAX;
    v->document.max = r->document.max;
    v->json = (struct json){.b = &v->document, .depth = r->json.depth, .first = true};
    v->saved_at = clock_seconds() - 1;
    v->rec = (struct recording){.replica = &v->replica,
                                .kind = o->tables ? OPERATOR_PARTIAL : OPERATOR_FULL,
                                .tables = o->tables};
    v->pass = (struct pass){.member = member,
                            .max_rows = o->max_rows ? (unsigned)o->max_rows : VERIFY_COUNT_MAX,
                            .arg = v,
                            .on_mismatch = verify_on_mismatch,
                            .on_omission = verify_on_omission,
                            .on_progress = verify_on_progress};
    v->side = side_run_start(r, verify_replica, v);
    if (!v->side) {
        scan_leave(member);
    }
}

/* Waits for the task. A signal reaches it too, and it then stores its place. */
static void verify_collect(struct run *r, struct verifying *v)
{
    while (v->side && !v->has_ended) {
        clock_sleep(POLL_MS);
    }
    const char *element = buf_cstr(&v->document);
    if (v->side) {
        json_raw(&r->json, nullptr, element + strspn(element, "\n "));
    }
    side_run_free(v->side);
    buf_free(&v->document);
    buf_free(&v->tables);
    buf_free(&v->omissions);
}

static struct scan *verify_new_scan(struct run *r, const struct verify_options *o, size_t n)
{
    struct scan_options options = {n, o->rate ? (unsigned)o->rate : PASS_DEFAULT_RATE, FREE_WORK_S,
                                   0};
    if (r->options.unattended) {
        unsigned rate = (unsigned)strtoul(run_setting(r, "verify_rate"), nullptr, 10);
        options = (struct scan_options){n, rate ? rate : 1, 0, TURN_S};
    }
    return scan_new(&options, clock_seconds());
}

/* A failure of one replica is not that of the turn. */
static void verify_end_turn(struct run *r, const struct verifying *all, size_t n, struct scan *scan)
{
    size_t failed = 0;
    while (failed < n && all[failed].failure.name) {
        failed++;
    }
    /* The next turn would not know that the source is owed a rest. */
    while (run_check_interrupt(r) && scan_rest_left(scan_member(scan, 0), clock_seconds()) > 0) {
        clock_sleep(POLL_MS);
    }
    if (failed == n && run_ok(r)) {
        r->failure = all[0].failure;
    }
}

bool verify_replicas(struct run *r, const struct verify_options *o)
{
    LOCAL_LINES(addresses);
    if (o->tables && !o->tables[0]) {
        return run_fail_usage(r, "verify: --table needs the name of a table");
    }
    /* The leader names only known servers, at which the login is allowed anyway. */
    bool is_equal = server_prepare_login(r, r->options.unattended ? (struct server_list){.n = 0}
                                                                  : o->named) &&
                    run_read_cluster(r);
    for (size_t i = 0; i < o->named.n; i++) {
        lines_add(&addresses, o->named.addresses[i]);
    }
    for (size_t i = 0; !o->named.n && i < known_servers_count(r); i++) {
        if (r->servers[i].address[0] && !known_server_is_source(r, &r->servers[i])) {
            lines_add(&addresses, r->servers[i].address);
        }
    }
    if (!addresses.n || !run_ok(r)) {
        return run_fail(r, ERROR_no_replica,
                        "the cluster has no known replicas; name one: holdfast verify HOST");
    }
    size_t n = addresses.n;
    struct verifying *all = mem_array(n, sizeof *all);
    struct scan *scan = verify_new_scan(r, o, n);
    run_hold_signals();
    json_open(&r->json, "servers", '[');
    for (size_t i = 0; i < n; i++) {
        snprintf(all[i].address, sizeof all[i].address, "%s", addresses.all[i]);
        all[i].n_replicas = n;
        verify_start(r, &all[i], o, scan_member(scan, i));
    }
    for (size_t i = 0; i < n; i++) {
        verify_collect(r, &all[i]);
        is_equal &= all[i].is_equal;
    }
    json_close(&r->json, ']');
    json_bool(&r->json, "equal", is_equal);
    if (r->options.unattended) {
        verify_end_turn(r, all, n, scan);
    }
    scan_free(scan);
    mem_free(all);
    return is_equal || r->options.unattended;
}
