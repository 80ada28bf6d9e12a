/* manage.c: enters and leaves managed mode, and maintains the list of candidates.
 *
 * Happy path of `source manage`: pass the preflight, protect the source, move the candidates to the
 * nodes, create the failover account, and set the mode. Failovers become possible as soon as the
 * gates are installed with the token that the command prints.
 *
 * Failure modes: after the preflight, a failed step leaves the earlier ones in place. None of them
 * does harm alone, and the command can be repeated. */
#include "tools/ha/source/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/client/redeem.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/durability.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/replica/procedures.h"
#include "tools/ha/source/preflight.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_NO_LONGER_MANAGED \
    "The cluster is in %s mode: if the source is lost, an operator has to run holdfast failover.\n" \
    "Installed gates keep working until holdfast gate uninstall removes them. On MariaDB, gtid_strict_mode stays on until a server restarts; if it stops a replica, run holdfast replica rejoin."
/* clang-format on */

static bool manage_read_cluster(struct run *r)
{
    return run_connect(r) && run_read_changes(r) && known_servers_read(r) && run_read_settings(r) &&
           run_read_status(r);
}

static void manage_forget(struct run *r, const struct known_server *k)
{
    run_say(r, "The cluster forgets %s (server_id %" PRIu32 ").", k->address, k->server_id);
    known_server_alter(r, k->server_id, "SET candidate = 0, address = ''");
}

static void manage_say_candidates(struct run *r)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    known_servers_read(r);
    json_open(&r->json, "candidates", '[');
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].candidate) {
            buf_printf(&list, "%s%s", list.len ? ", " : "", r->servers[i].address);
            json_str(&r->json, nullptr, r->servers[i].address);
        }
    }
    json_close(&r->json, ']');
    if (!r->options.dry_run) {
        run_say(r, "These servers can be the source: %s.", list.len ? buf_cstr(&list) : "none");
    }
}

/* ---- the steps after the preflight ---- */

static void manage_store_waivers(struct run *r, const struct policy *policy)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    policy_put_waivers(policy, &names);
    if (r->options.waive) {
        run_set(r, "waive", names.len ? buf_cstr(&names) : "none");
    }
}

/* Runs `source protect` and `replica move` where they are needed, without their JSON. */
static void manage_protect_and_move(struct run *r, struct preflight *p)
{
    LOCAL_BUF(unused, RUN_TEXT_MAX);
    struct json json = r->json;
    r->json = json_begin(&unused, '{');
    LOCAL_STR(source) = mem_str(p->is_followed ? run_status(r, STATUS_source)
                                               : p->source->server.name);
    if (!p->is_followed || !run_status_is_yes(r, STATUS_protected) ||
        !strcmp(run_status(r, STATUS_source_fence), FENCE_NAMES[FENCE_NONE])) {
        protect_source(r, &(struct protect_options){
                              .address = source, .has_give_up_after = true, .for_managed = true});
        r->must_finish = false;
    }
    run_hold_signals();
    for (struct preflight_server *e = p->all; e < p->all + p->n && run_ok(r); e++) {
        const bool *failed = e->inspection.found.failed.has;
        char *address = e->server.name;
        if (!failed[CHECK_upstream] ||
            (p->policy.waived.has[CHECK_upstream] && !e->server.acknowledges)) {
            continue;
        }
        if (r->options.dry_run && !p->is_followed) {
            run_say(r, "Move %s to a node, as holdfast replica move does.", address);
        } else {
            move_each_replica(r, &(struct move_options){.named = {&address, 1}});
        }
    }
    r->json = json;
}

static void manage_apply_profile(struct run *r, const struct preflight *p,
                                 struct preflight_server *e)
{
    /* Also if it is read-only already, because MySQL's super_read_only may still be off. */
    if (e != p->source && !p->policy.waived.has[CHECK_writable]) {
        read_only_set(r, &e->server);
    }
    if (e == p->source || !strict_gtids_are_unsafe(r, &e->server)) {
        strict_gtids_apply(r, &e->server, p->policy);
    }
}

static void manage_add_candidate(struct run *r, const struct preflight *p,
                                 struct preflight_server *e, const struct manage_options *options)
{
    struct server *s = &e->server;
    struct known_server k = known_server_find(r, s->server_id);
    for (size_t i = 0; i < known_servers_count(r);
         i++) { /* a server was rebuilt with a new server_id */
        if (e->is_named && r->servers[i].server_id != s->server_id &&
            !strcmp(r->servers[i].address, s->name)) {
            manage_forget(r, &r->servers[i]);
        }
    }
    server_find_plugin(r, s);
    semi_sync_install(r, s);
    if (p->policy.mode == MODE_MANAGED) {
        manage_apply_profile(r, p, e);
    }
    if (e->is_named || !k.address[0]) {
        known_server_alter_text(r, s->server_id, "SET address =", s->name);
    }
    if (e->is_named && options->allow_errant && s->dialect.has_gtid_domains && e != p->source &&
        run_ok(r)) {
        LOCAL_GTIDS(errant) = inspect_errant(r, s);
        LOCAL_BUF(text, RUN_TEXT_MAX);
        gtid_set_print(errant, &text);
        known_server_alter_text(r, s->server_id, "SET accepted =", buf_cstr(&text));
    }
    if (e != p->source || !k.checked_start) {
        known_server_checked(r, s);
    }
    known_server_alter(
        r, s->server_id, "SET candidate = 1, version = %u, priority = %lu", s->dialect.version,
        e->is_named && options->has_priority ? options->priority : (unsigned long)k.priority);
    if (run_ok(r) && e != p->source && strict_gtids_need_suspending(r, s, p->policy) &&
        !server_is_claimed(r, s) && server_claim(r, s, false)) {
        strict_gtids_suspend(r, s, p->policy);
        server_release(r, s);
    }
}

static void manage_add_candidates(struct run *r, struct preflight *p,
                                  const struct manage_options *options)
{
    manage_store_waivers(r, &p->policy);
    if (run_ok(r) && p->policy.mode == MODE_MANAGED) {
        manage_protect_and_move(r, p);
    }
    if (r->options.dry_run && !p->is_followed) {
        run_say(r, "Create the failover account.");
    } else if (run_read_cluster(r)) {
        failover_account_provide(r, options->named);
    }
    run_step(r, "Prepare the servers for a source change");
    for (size_t i = 0; i < p->n && run_ok(r); i++) {
        manage_add_candidate(r, p, &p->all[i], options);
    }
}

/* Makes a token with one use for each server that has no gate. */
static void manage_offer_gates(struct run *r, const struct preflight *p)
{
    constexpr int LIFETIME_S = 3600;
    LOCAL_BUF(names, RUN_TEXT_MAX);
    struct new_token made;
    unsigned long n = 0;
    for (size_t i = 0; i < p->n; i++) {
        if (known_server_find(r, p->all[i].server.server_id).status.startup != STARTUP_GATE) {
            buf_printf(&names, "%s%s", n++ ? ", " : "", p->all[i].server.name);
        }
    }
    bool offers = n && p->policy.mode == MODE_MANAGED && run_ok(r) && !r->options.dry_run;
    if (offers && token_try_create(r->node, TOKEN_FOR_GATE, n, LIFETIME_S, &made)) {
        run_say(r, "There is no token for holdfast gate install: %s", r->node->error);
        offers = false;
    }
    json_str(&r->json, "gate_token", offers ? made.text : nullptr);
    if (offers) {
        run_say(
            r,
            "To finish, install the gate: run this within an hour as root on the database host%s (%s):",
            n == 1 ? "" : "s", buf_cstr(&names));
        run_say(r, "  holdfast gate install %s", made.text);
    }
}

/* ---- the commands ---- */

void manage_source(struct run *r, const struct manage_options *options)
{
    if (!server_prepare_login(r, options->named) || !manage_read_cluster(r) ||
        !run_check_no_change(r)) {
        return;
    }
    struct preflight *p = mem_new(sizeof *p);
    p->policy = run_policy(r);
    bool manual = options->manual || (!options->automatic && p->policy.mode == MODE_MANAGED &&
                                      strcmp(run_setting(r, "failover"), "auto") != 0);
    p->policy.mode = MODE_MANAGED;
    p->allow_errant = options->allow_errant;
    p->includes_candidates = true;
    /* --waive replaces the present waivers. Some of those may not apply in managed mode. */
    p->policy.waived = (struct check_set){};
    (void)policy_waive(&p->policy, r->options.waive ? r->options.waive : run_setting(r, "waive"),
                       nullptr);
    if (run_ok(r) && preflight_run(r, p, options->named) && p->n < 2 && !manual) {
        run_fail_usage(r, "source manage: name the replicas that may take over");
    }
    if (run_ok(r)) {
        manage_add_candidates(r, p, options);
        run_set_mode(r, MODE_MANAGED);
        run_set(r, "failover", manual ? "off" : "auto");
        if (!r->options.dry_run) {
            run_say(r, "%s", "");
            run_say(r, "The cluster is in managed mode, with %s failover.",
                    manual ? "manual" : "automatic");
        }
        manage_say_candidates(r);
        manage_offer_gates(r, p);
    }
    preflight_close(p);
    mem_free(p);
}

void unmanage_source(struct run *r)
{
    manage_read_cluster(r);
    run_check_no_change(r);
    uint32_t source_id = (uint32_t)strtoul(run_status(r, STATUS_era_server_id), nullptr, 10);
    /* If the source is lost, this command is the way to promote a server without a gate. */
    bool is_there = run_source_phase(r) == SOURCE_STREAMING;
    if (is_there) {
        barrier_check_holds_nothing(r, source_id);
    }
    durability_restore_syncs(r);
    run_set(r, "failover", "off");
    if (run_mode(r) == MODE_MANAGED) {
        run_set(r, "mode", MODE_NAMES[MODE_PROTECTED]);
    }
    if (is_there) {
        barrier_await_disarmed(r, source_id);
    }
    if (run_read_settings(r) && !r->options.dry_run) {
        run_done(r, MSG_NO_LONGER_MANAGED,
                 MODE_NAMES[run_mode(r) == MODE_COPY ? MODE_COPY : MODE_PROTECTED]);
    }
}

static void manage_limit_accounts(struct run *r, const char *address)
{
    LOCAL_SERVER(s);
    struct attempt attempt = run_attempt(r);
    if (!r->options.user) {
        run_say(r, "The nodes keep all their privileges on %s until holdfast source repair runs.",
                address);
    } else if (server_prepare_login(r, (struct server_list){.n = 0}) &&
               server_connect(r, &s, address) && server_identify(r, &s)) {
        server_accounts_provide(r, &s, (struct accounts_wish){.need = NEEDS_NO_MORE});
    }
    run_recover(r, attempt,
                "the nodes keep all their privileges there until holdfast source repair runs");
}

/* Changes only the cluster's records, so it needs no login. `options` NULL: forgets the servers. */
static void manage_alter_known(struct run *r, struct server_list named,
                               const struct manage_options *options)
{
    manage_read_cluster(r);
    for (size_t i = 0; i < named.n; i++) { /* all must be known before one is changed */
        known_server_at(r, named.addresses[i]);
    }
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        const struct known_server *k = known_server_at(r, named.addresses[i]);
        if (options) {
            known_server_alter(r, k->server_id, "SET candidate = %d, priority = %lu",
                               k->candidate && !options->no_candidate,
                               options->has_priority ? options->priority
                                                     : (unsigned long)k->priority);
        } else if (known_server_is_source(r, k)) {
            known_server_alter(r, k->server_id, "SET candidate = 0");
        } else {
            manage_forget(r, k);
        }
    }
    for (size_t i = 0; options && options->no_candidate && i < named.n; i++) {
        manage_limit_accounts(r, named.addresses[i]);
    }
    manage_say_candidates(r);
    json_str(&r->json, "gate_token", nullptr);
}

void set_candidates(struct run *r, const struct manage_options *options)
{
    if (!options->candidate) {
        manage_alter_known(r, options->named, options);
        return;
    }
    if (!server_prepare_login(r, options->named) || !run_read_cluster(r)) {
        return;
    }
    struct preflight *p = mem_new(sizeof *p);
    p->policy = run_policy(r);
    p->allow_errant = options->allow_errant;
    if (run_ok(r) && preflight_run(r, p, options->named)) {
        manage_add_candidates(r, p, options);
        manage_say_candidates(r);
        manage_offer_gates(r, p);
    }
    preflight_close(p);
    mem_free(p);
}

void remove_candidates(struct run *r, struct server_list named)
{
    manage_alter_known(r, named, nullptr);
    credentials_forget_unused(r);
}
