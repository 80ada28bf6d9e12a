/* check_servers.c: `holdfast check` checks the conditions of all servers that the cluster
 * knows, and stores what it finds. With a failover account, the leader runs it every few
 * seconds. Status shows each finding as a problem, and the automatic failover goes by them.
 *
 * It changes no server, with one exception: for failover=auto the leader fills in a candidate's
 * errant transactions that change no data.
 *
 * Failure modes: a server that does not answer keeps those of its last answers that block
 * something. Nothing is stored while the source is being changed. */
#include "tools/inspect/procedures.h"

#include "tools/db/scheduled_events.h"
#include "tools/inspect/inspect.h"
#include "tools/db/errant.h"
#include "tools/db/read_only.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void check_note_unreachable(struct run *r, struct attempt attempt, uint32_t server_id,
                                   struct inspection *in)
{
    char why[FINDING_SIZE];
    snprintf(why, sizeof why, "%.*s", FINDING_SIZE - 1, r->failure.text);
    run_recover(r, attempt, NULL);
    inspect_load(r, server_id, in);
    for (size_t id = 0; id < CHECK_COUNT; id++) {
        if (!check_has(&CHECK_ROWS[id], DANGER_TWO_SOURCES, CHECK_BLOCKS)) {
            in->found[id][0] = 0;
        }
    }
    memcpy(in->found[CHECK_reachable], why, sizeof why);
}

/* The roles that the check went by must still be true. */
static bool check_roles_are_unchanged(struct run *r)
{
    uint64_t before = r->changes.n ? changes_newest(&r->changes)->number : 0;
    if (run_read_changes(r) && r->changes.n &&
        (changes_unfinished(&r->changes) || changes_newest(&r->changes)->number != before)) {
        run_fail(r, "the source is being changed; see holdfast history");
    }
    return run_ok(r);
}

static void check_settle_harmless(struct run *r, struct server *s, struct inspection *in)
{
    LOCAL_SERVER(source);
    struct attempt attempt = run_attempt(r);
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (s->flavour == FLAVOUR_MARIADB) { /* its replicas never ask for them */
        gtid_set_print(own, &text);
        if (strcmp(buf_cstr(&text), known_server_find(r, s->server_id).accepted) != 0) {
            known_server_alter_text(r, s->server_id, "SET accepted =", buf_cstr(&text));
        }
    } else if (!r->options.unattended || strcmp(run_setting(r, "failover"), "auto") != 0) {
        return;
    } else if (server_open(r, &source, run_status(r, STATUS_source)) &&
               server_is_source(r, &source)) {
        errant_fill(r, &source, own);
    }
    if (!run_recover(r, attempt, "cannot settle the harmless transactions")) {
        in->found[CHECK_harmless_errant][0] = 0;
    }
}

/* Stores what else a later failover has to know of a server that has answered. */
static void check_remember(struct run *r, struct server *s, struct inspection *in)
{
    struct known_server k = known_server_find(r, s->server_id);
    bool restarted = server_start_time(r, s) != k.checked_start;
    if (in->as == OF_SOURCE) {
        /* After a restart `source reopen` has to come first, if the leader runs it for this source.
         */
        bool awaits_reopen = restarted && (s->flavour == FLAVOUR_MARIADB ||
                                           read_only_is_opened_by_cluster(r, s));
        if (!awaits_reopen && !s->read_only) {
            events_remember(r, s);
        }
        return;
    }
    known_server_check_gate(r, s);
    if (restarted && k.checked_start && k.starts_read_only && !s->read_only) {
        known_server_alter(r, s->server_id, "SET starts_read_only = 0");
    }
    if (in->as == OF_CANDIDATE && !k.replaced_by && !in->found[CHECK_rejoined][0] &&
        !in->found[CHECK_restart][0]) {
        known_server_checked(r, s);
    } else if (in->as == OF_OTHER) {
        inspect_note_start(r, s);
    }
    if (in->found[CHECK_harmless_errant][0]) {
        check_settle_harmless(r, s, in);
    }
}

static unsigned check_say(struct run *r, const struct known_server *k, const struct inspection *in)
{
    const char *role = in->as == OF_SOURCE      ? "source"
                       : in->as == OF_CANDIDATE ? "candidate"
                                                : "replica";
    unsigned n = 0, blocking = 0;
    json_open(&r->json, NULL, '{');
    json_str(&r->json, "server", k->address);
    json_u64(&r->json, "server_id", k->server_id);
    json_open(&r->json, "conditions", '[');
    run_say(r, "%s (%s):", k->address, role);
    for (size_t id = 0; id < CHECK_COUNT; id++) {
        const struct check_row *row = &CHECK_ROWS[id];
        const char *remedy = row->remedy[0]
                                 ? row->remedy
                                 : "Correct that setting there, also in its configuration";
        if (!in->found[id][0]) {
            continue;
        }
        n++;
        blocking += row->effect == CHECK_BLOCKS;
        run_say(r, "  %s (%s): %s", row->name, CHECK_EFFECT_NAMES[row->effect], in->found[id]);
        run_say(r, "    Why it matters: %s.", row->why);
        run_say(r, "    %s.", remedy);
        json_open(&r->json, NULL, '{');
        json_str(&r->json, "name", row->name);
        json_str(&r->json, "effect", CHECK_EFFECT_NAMES[row->effect]);
        json_str(&r->json, "text", in->found[id]);
        json_str(&r->json, "remedy", remedy);
        json_close(&r->json, '}');
    }
    if (!n) {
        run_say(r, "  all conditions are met");
    }
    json_close(&r->json, ']');
    json_close(&r->json, '}');
    return blocking;
}

/* Returns the number of conditions that block something. */
static unsigned check_server(struct run *r, const struct known_server *k)
{
    LOCAL_SERVER(s);
    bool is_source = known_server_is_source(r, k);
    struct inspection in = {.as = is_source      ? OF_SOURCE
                                  : k->candidate ? OF_CANDIDATE
                                                 : OF_OTHER,
                            .measures_lag = true};
    struct attempt attempt = run_attempt(r);
    if (server_open(r, &s, k->address) && s.server_id != k->server_id) {
        run_fail(r, "another server answers there (server_id %" PRIu32 ", not %" PRIu32 ")",
                 s.server_id, k->server_id);
    }
    if (!inspect_server(r, &s, &in)) {
        check_note_unreachable(r, attempt, k->server_id, &in);
        server_close(&s);
    }
    if (check_roles_are_unchanged(r) && s.conn) {
        struct attempt storing = run_attempt(r);
        check_remember(r, &s, &in);
        run_recover(r, storing, "cannot store the result for a server");
    }
    inspect_store(r, k->server_id, &in);
    return check_say(r, k, &in);
}

bool check_servers(struct run *r)
{
    unsigned blocking = 0, checked = 0;
    if (!server_prepare_login(r, (struct server_list){.n = 0}) || !run_read_cluster(r)) {
        return false;
    }
    r->connect_quickly = true;
    json_open(&r->json, "servers", '[');
    for (size_t i = 0; i < r->n_servers && run_ok(r); i++) {
        if (r->servers[i].address[0]) {
            blocking += check_server(r, &r->servers[i]);
            checked++;
        }
    }
    json_close(&r->json, ']');
    json_bool(&r->json, "blocked", blocking != 0);
    if (!checked) {
        run_fail(
            r,
            "the cluster knows no server. Begin with holdfast source protect, and holdfast source prepare");
    }
    run_done(r, "%s The settings that protect commits on the source: holdfast check",
             blocking ? "Correct the conditions marked \"blocks\", and check again."
                      : "No condition blocks a failover.");
    return blocking != 0;
}
