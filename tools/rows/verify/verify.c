/* verify.c: runs a pass on each replica, reports what it finds, and records that in the cluster.
 *
 * Failure modes: after a source change the pass resumes where it stopped. Any other failure ends
 * the pass of that replica only; the next run continues it. */
#include "tools/rows/verify/verify.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/rows/verify/pass.h"
#include "tools/rows/verify/results.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    TURN_S = 60,        /* of the leader's verification */
    SAVE_S = 10,        /* between two writes of an operator's place */
    CHANGE_S = 60,      /* timeout of a source change */
    JSON_MAX = 16 << 20 /* bytes, after which differences are only counted */
};

_Static_assert((int)PASS_PLACE_SIZE <= (int)VERIFY_PLACE_SIZE, "the record must hold a place");

struct verifying {
    struct run *r;
    const struct verify_options *options;
    struct server replica;
    struct pass pass;
    struct recording rec;
    char witness_names[SERVERS_MAX][SERVER_NAME_SIZE], *witnesses[SERVERS_MAX];
    bool is_quiet, is_complete;
    bool skips_rows;       /* the pass ends at its first place, which is after the definitions */
    char last_object[600]; /* of the last row that differs, unless the source is to blame */
    struct buf tables,
        omissions; /* an omission is '0' or '1' for is_gap, and two texts with NULs */
    uint64_t n_tables, n_rows, n_mismatches, first_bytes;
    double began, saved_at, first_progress_at;
};

/* ---- what a pass reports ---- */

static void verify_on_mismatch(void *arg, const struct mismatch *m)
{
    struct verifying *v = arg;
    struct run *r = v->r;
    if (m->is_row || v->skips_rows || !v->rec.has_all_definitions) { /* count each only once */
        mismatch_count(m, &v->rec.ahead);
    }
    if (m->is_row && m->odd != ODD_SOURCE) {
        snprintf(v->last_object, sizeof v->last_object, "%s", m->object);
    }
    if (!v->is_quiet) {
        v->n_mismatches++;
        mismatch_say(r, m, run_status(r, STATUS_source), v->replica.name);
        if (r->options.json && r->document.len < JSON_MAX) {
            mismatch_put_json(&r->json, m);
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
    run_say(v->r, "  not compared: %s (%s)", o->what, o->why);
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
                  pass->table[0] ? pass->table : "definitions");
}

static bool verify_on_progress(void *arg, const struct pass *pass)
{
    struct verifying *v = arg;
    struct recording *rec = &v->rec;
    bool is_leader = v->r->options.unattended;
    double now = clock_seconds();
    if (v->skips_rows || !strcmp(rec->pass.place, pass->place)) {
        return !v->skips_rows;
    }
    for (const struct differing_object *o = rec->ahead.all; o < rec->ahead.all + rec->ahead.n;
         o++) {
        differing_add(&rec->unsaved, o->name, o->is_table, o->known);
    }
    rec->ahead.n = 0;
    memcpy(rec->pass.place, pass->place, sizeof pass->place);
    rec->pass.percent = (uint8_t)(pass->bytes_done < pass->bytes_total
                                      ? 100 * pass->bytes_done / pass->bytes_total
                                  : pass->bytes_total ? 99
                                                      : 0);
    /* A difference has to prevent a promotion soon. */
    if (now - v->saved_at >= (rec->unsaved.n ? 1 : is_leader ? 2 * TURN_S : SAVE_S)) {
        recording_save(rec);
        v->saved_at = now;
    }
    if (!is_leader) {
        verify_show_progress(v, pass, now);
    }
    return run_ok(v->r) && (!is_leader || now < v->began + TURN_S);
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
    size_t n = 0;
    bool was_equal = results_was_equal(r, s->server_id);
    v->pass.independent = 0;
    for (const struct known_server *k = r->servers;
         k < r->servers + known_servers_count(r) && n < SERVERS_MAX; k++) {
        if (k->address[0] && k->server_id != s->server_id && !known_server_is_source(r, k) &&
            k->status.state == STATE_REPLICA && k->status.data == DATA_TRUSTED &&
            !(k->unfinished & UNFINISHED_BUILD)) {
            if (was_equal || results_was_equal(r, k->server_id)) {
                v->pass.independent |= 1u << n;
            }
            v->witnesses[n] = memcpy(v->witness_names[n], k->address, sizeof k->address);
            n++;
        }
    }
    v->pass.witnesses = (struct server_list){v->witnesses, n};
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
    run_recover(r, attempt, NULL);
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
    enum verify_need need = decide_verification(&rec->stored, &facts);
    unsigned rate = (unsigned)strtoul(run_setting(r, "verify_rate"), NULL, 10);
    v->pass.rate = rate ? rate : 1;
    r->options.wait = TURN_S; /* a lagging replica must not keep the others waiting */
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
    if (r->options.unattended) {
        verify_choose_turn(v);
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
            run_say(r, "  %s differs, as found before the interruption", o->name);
        }
    }
    if (rec->pass.gap[0]) {
        verify_on_omission(v, &(struct omission){rec->pass.gap, "before the interruption", true});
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
    memcpy(pass->place, rec->pass.place, sizeof pass->place);
    pass->tables = rec->tables;
    v->skips_rows = false;
    pass->n_tables = pass->n_rows = 0;
    pass->is_complete = rec->tables && !rec->tables[0];
    if (!pass->is_complete) {
        pass_run(r, &v->replica, pass);
    }
    v->n_tables += pass->n_tables;
    v->n_rows += pass->n_rows;
    /* No list of tables covers an account or a routine, so any partial pass rechecks those. */
    if (run_ok(r) && pass->is_complete && rec->has_all_definitions) {
        v->is_quiet = v->skips_rows = true;
        pass->tables = NULL;
        pass->place[0] = 0;
        pass->is_complete = pass_run(r, &v->replica, pass);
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
                                   (changes_unfinished(run_changes(r)) != NULL)
                             : 0;
}

/* Clears the failure of a pass if the source is being replaced or restarted, and waits for that. */
static bool verify_outlast_source(struct run *r, struct attempt attempt, uint64_t changes)
{
    struct failure failure = r->failure;
    struct waiting w = run_begin_wait(r, CHANGE_S);
    bool has_waited = false;
    run_recover(r, attempt, NULL);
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
    json_open(&r->json, "not_compared", '[');
    for (size_t at = 0; !v->omissions.err && at < v->omissions.len;) {
        const char *what = (char *)v->omissions.data + at + 1, *why = what + strlen(what) + 1;
        json_open(&r->json, NULL, '{');
        json_str(&r->json, "what", what);
        json_str(&r->json, "why", why);
        json_bool(&r->json, "gap", what[-1] == '1');
        json_close(&r->json, '}');
        at += strlen(what) + strlen(why) + 3;
    }
    json_close(&r->json, ']');
    json_bool(&r->json, "complete", v->is_complete);
    json_u64(&r->json, "tables", v->n_tables);
    json_u64(&r->json, "rows", v->n_rows);
    json_u64(&r->json, "difference_count", v->n_mismatches);
    json_str(&r->json, "error", run_ok(r) ? NULL : r->failure.text);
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

static bool verify_replica(struct run *r, const struct verify_options *o, const char *address)
{
    struct verifying v = {
        .r = r,
        .options = o,
        .tables.max = RUN_TEXT_MAX,
        .omissions.max = 4 * RUN_TEXT_MAX,
        .began = clock_seconds(),
        .saved_at = clock_seconds() - 1,
        .rec = {.r = r,
                .replica = &v.replica,
                .kind = o->tables ? OPERATOR_PARTIAL : OPERATOR_FULL,
                .tables = o->tables},
        .pass = {.rate = o->rate ? (unsigned)o->rate : PASS_DEFAULT_RATE,
                 .max_rows = o->max_rows ? (unsigned)o->max_rows : VERIFY_COUNT_MAX,
                 .arg = &v,
                 .on_mismatch = verify_on_mismatch,
                 .on_omission = verify_on_omission,
                 .on_progress = verify_on_progress}};
    struct attempt attempt = run_attempt(r);
    bool continues = verify_open(&v, address) && verify_begin(&v);
    bool is_resumed = v.rec.pass.place[0];
    json_open(&r->json, NULL, '{');
    json_str(&r->json, "server", v.replica.name[0] ? v.replica.name : address);
    json_open(&r->json, "differences", '[');
    while (continues) {
        uint64_t changes = verify_finished_changes(r);
        verify_continue(&v);
        continues = !run_ok(r) && !r->options.unattended &&
                    verify_outlast_source(r, attempt, changes) && verify_open(&v, address);
    }
    json_close(&r->json, ']');
    if (o->tables && !is_resumed && !v.n_tables && !v.n_mismatches && !v.omissions.len) {
        v.is_complete = run_fail(r, ERROR_no_table, "no table matches %s", o->tables);
    }
    bool is_equal = verify_report(&v, address);
    json_close(&r->json, '}');
    if (!r->options.unattended) {
        LOCAL_STR(what) = mem_printf("%s was not verified", address);
        progress_clear();
        if (v.rec.is_active && v.rec.pass.place[0]) {
            run_explain(r, "Run the command again for this replica to continue at %u%%.",
                        v.rec.pass.percent);
        }
        run_recover(r, attempt, what);
    }
    server_close(&v.replica);
    buf_free(&v.tables);
    buf_free(&v.omissions);
    return is_equal;
}

bool verify_replicas(struct run *r, const struct verify_options *o)
{
    LOCAL_BUF(addresses, RUN_TEXT_MAX); /* each with a NUL */
    if (o->tables && !o->tables[0]) {
        return run_fail_usage(r, "verify: --table needs the name of a table");
    }
    bool is_equal = server_prepare_login(r, o->named) && run_read_cluster(r);
    for (size_t i = 0; i < o->named.n; i++) {
        buf_str_nul(&addresses, o->named.addresses[i]);
    }
    for (size_t i = 0; !o->named.n && i < known_servers_count(r); i++) {
        if (r->servers[i].address[0] && !known_server_is_source(r, &r->servers[i])) {
            buf_str_nul(&addresses, r->servers[i].address);
        }
    }
    if (!addresses.len) {
        return run_fail(r, ERROR_no_replica,
                        "the cluster has no known replicas; name one: holdfast verify HOST");
    }
    run_hold_signals();
    json_open(&r->json, "servers", '[');
    for (size_t at = 0; at < addresses.len && run_check_interrupt(r);) {
        const char *address = (char *)addresses.data + at;
        is_equal &= verify_replica(r, o, address);
        at += strlen(address) + 1;
    }
    json_close(&r->json, ']');
    json_bool(&r->json, "equal", is_equal);
    return is_equal || r->options.unattended;
}
