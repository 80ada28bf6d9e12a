/* verify.c: `holdfast verify`: runs a pass on each replica, and reports what it finds. */
#include "tools/verify/verify.h"

#include "tools/compare/pass.h"
#include "tools/run/known_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct report {
    struct run *r;
    const char *replica;
    struct buf omissions;
    bool is_equal;
};

static void report_mismatch(void *arg, const struct mismatch *m)
{
    struct report *report = arg;
    report->is_equal = false;
    mismatch_say(report->r, m, run_status(report->r, STATUS_source), report->replica);
    mismatch_put_json(&report->r->json, m);
}

static void report_omission(void *arg, const struct omission *o)
{
    struct report *report = arg;
    report->is_equal &= !o->is_gap;
    run_say(report->r, "Not compared: %s: %s", o->what, o->why);
    buf_printf(&report->omissions, "%d%s%c%s%c", o->is_gap, o->what, 0, o->why, 0);
}

static bool report_progress(void *arg, const struct pass *pass)
{
    (void)arg;
    (void)pass;
    return true;
}

static bool verify_replica(struct run *r, const struct verify_options *o, const char *address)
{
    LOCAL_SERVER(s);
    char names[SERVERS_MAX][SERVER_NAME_SIZE], *witnesses[SERVERS_MAX];
    struct report report = {r, s.name, {.max = RUN_TEXT_MAX}, true};
    struct pass pass = {.tables = o->tables,
                        .rate = o->rate ? (unsigned)o->rate : PASS_DEFAULT_RATE,
                        .max_rows = o->max_rows ? (unsigned)o->max_rows : 1000,
                        .witnesses.addresses = witnesses,
                        .arg = &report,
                        .on_mismatch = report_mismatch,
                        .on_omission = report_omission,
                        .on_progress = report_progress};
    if (!server_open(r, &s, address)) {
        return false;
    }
    for (size_t i = 0; i < r->n_servers && pass.witnesses.n < SERVERS_MAX; i++) {
        const struct known_server *k = &r->servers[i];
        if (k->address[0] && k->server_id != s.server_id && !known_server_is_source(r, k) &&
            k->status.data == DATA_TRUSTED) {
            witnesses[pass.witnesses.n] = memcpy(names[pass.witnesses.n], k->address,
                                                 sizeof k->address);
            pass.witnesses.n++;
        }
    }
    json_open(&r->json, NULL, '{');
    json_str(&r->json, "server", s.name);
    json_open(&r->json, "differences", '[');
    pass_run(r, &s, &pass);
    json_close(&r->json, ']');
    json_open(&r->json, "not_compared", '[');
    for (size_t at = 0; !report.omissions.err && at < report.omissions.len;) {
        const char *what = (char *)report.omissions.data + at + 1, *why = what + strlen(what) + 1;
        json_open(&r->json, NULL, '{');
        json_str(&r->json, "what", what);
        json_str(&r->json, "why", why);
        json_bool(&r->json, "gap", what[-1] == '1');
        json_close(&r->json, '}');
        at += strlen(what) + strlen(why) + 3;
    }
    json_close(&r->json, ']');
    json_bool(&r->json, "complete", pass.is_complete);
    json_u64(&r->json, "tables", pass.n_tables);
    json_u64(&r->json, "rows", pass.n_rows);
    json_close(&r->json, '}');
    buf_free(&report.omissions);
    return pass.is_complete && report.is_equal;
}

bool verify_replicas(struct run *r, const struct verify_options *o)
{
    bool is_equal = server_prepare_login(r, o->named) && run_read_cluster(r);
    run_hold_signals();
    json_open(&r->json, "servers", '[');
    for (size_t i = 0; i < o->named.n; i++) {
        is_equal &= verify_replica(r, o, o->named.addresses[i]);
    }
    for (size_t i = 0; !o->named.n && i < r->n_servers; i++) {
        struct known_server k = r->servers[i];
        if (k.address[0] && !known_server_is_source(r, &k)) {
            is_equal &= verify_replica(r, o, k.address);
        }
    }
    json_close(&r->json, ']');
    return is_equal;
}
