/* manage.c: `holdfast source prepare HOST...` finds out, before it is urgent, whether replicas can
 * become the source. It creates the failover account, installs their semi-sync plugin, and
 * adds them to the candidates. With
 * --start-read-only all servers start read-only from then on; --auto also sets failover=auto.
 * --remove makes the cluster forget servers.
 *
 * Failure modes: all servers are checked before anything is changed. After a later error nothing is
 * undone: no step does harm by itself, and the command can be run again. */
#include "tools/source/procedures.h"

#include "protocol/base/mem.h"
#include "tools/client/redeem.h"
#include "tools/inspect/inspect.h"
#include "tools/run/consent.h"
#include "tools/account/failover_account.h"
#include "tools/db/read_only.h"
#include "tools/db/semi_sync.h"

#include <inttypes.h>
#include <string.h>

struct prepared_server {
    struct server server;
    struct inspection inspection;
    bool named;
};

struct preparation {
    const struct prepare_options *options;
    bool read_only, automatic; /* as it will be afterwards */
    struct prepared_server all[SERVERS_MAX];
    size_t n;
    bool named; /* the servers that are being added were named by the operator */
    struct buf refusals;
};

static void prepare_check_cluster(struct run *r, const struct preparation *p)
{
    if (p->read_only && (!run_setting_is_on(r, "protect") ||
                         (p->automatic && strcmp(run_setting(r, "give_up_after"), "0") != 0))) {
        run_fail(
            r,
            "the source has to wait for ACKs without a timeout. Run first: holdfast source protect %s",
            run_status(r, STATUS_source));
    }
}

static void prepare_inspect(struct run *r, struct preparation *p, struct prepared_server *e)
{
    struct server *s = &e->server;
    struct inspection *in = &e->inspection;
    LOCAL_BUF(against, RUN_TEXT_MAX);
    *in = (struct inspection){.as = server_is_source(r, s) && !s->channels ? OF_SOURCE
                                                                           : OF_CANDIDATE,
                              .planned = true,
                              .allow_errant = p->options->allow_errant,
                              .will_start_read_only = p->read_only};
    if (in->as == OF_CANDIDATE && server_is_source(r, s)) {
        run_fail(r, "%s has the same server_id as the source", s->name);
    }
    inspect_server(r, s, in);
    in->found[CHECK_plugin][0] = 0;           /* it is about to be installed */
    in->found[CHECK_failover_account][0] = 0; /* and a faulty account to be replaced */
    inspect_objects(in, DANGER_FAILOVER | (p->automatic ? DANGER_TWO_SOURCES : 0), CHECK_BLOCKS,
                    &against);
    if (in->found[CHECK_replicates][0]) {
        buf_printf(&against, "%s%s", against.len ? "; " : "", in->found[CHECK_replicates]);
    }
    if (against.len) {
        run_fail(r, "%s %s: %s", s->name,
                 in->as == OF_SOURCE ? "is not ready" : "cannot become the source",
                 buf_cstr(&against));
    }
}

/* A server that is in the list already keeps its first address. */
static void prepare_add(struct run *r, const char *address, void *arg)
{
    struct preparation *p = arg;
    if (p->n == SERVERS_MAX) {
        run_fail(r, "more than %d servers", SERVERS_MAX);
        return;
    }
    struct prepared_server *e = &p->all[p->n];
    struct attempt attempt = run_attempt(r);
    bool is_new = server_open(r, &e->server, address);
    for (size_t i = 0; is_new && i < p->n; i++) {
        is_new = p->all[i].server.server_id != e->server.server_id;
        if (!is_new && p->named && strcmp(p->all[i].server.name, e->server.name) != 0) {
            run_fail(r, "%s and %s have the same server_id", p->all[i].server.name, e->server.name);
        }
    }
    if (is_new) {
        e->named = p->named;
        p->n++;
        prepare_inspect(r, p, e);
    } else {
        server_close(&e->server);
    }
    if (!run_ok(r)) {
        buf_printf(&p->refusals, "%s%s", p->refusals.len ? "\n" : "", r->failure.text);
        run_recover(r, attempt, NULL);
    }
}

/* Makes sure that the server will start read-only. The gate sees to that, and on MySQL 8 and later
 * a statement. MariaDB shows whether read_only comes from its configuration, unless somebody has
 * set the variable since. In all other cases, asks the operator. */
static void prepare_confirm_start(struct run *r, struct prepared_server *e)
{
    static const char from_file[] =
        "SELECT 1 FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'READ_ONLY' AND GLOBAL_VALUE_ORIGIN <> 'SQL'";
    struct server *s = &e->server;
    struct known_server k = known_server_find(r, s->server_id);
    /* While the setting was off, nothing depended on an earlier answer. */
    if (s->persists || k.gate || (k.starts_read_only && run_setting_is_on(r, "start_read_only")) ||
        (s->flavour == FLAVOUR_MARIADB && s->read_only && server_value(r, s, from_file)[0])) {
        return;
    }
    /* After gate install --dir, the cluster has the gate's account, but has not heard from it. */
    LOCAL_STR(sql) = mem_printf("SHOW GRANTS FOR '" GATE_USER_FORMAT "'", s->server_id);
    LOCAL_STR(question) = mem_printf("Does the configuration file of %s have read_only = ON?",
                                     s->name);
    consent_fact(
        r, FACT_READ_ONLY_CONFIG, question,
        "%s has to start read-only, %s\nOr put read_only = ON into its configuration file; no restart is needed",
        s->name,
        run_try(r, sql)
            ? "and has not started through its gate yet.\nRestart it with holdfast gate run, as holdfast gate install has printed. Then run this command again."
            : "or it could take writes beside a new source.\nRun source prepare without --auto and --start-read-only, and install the gate as it says.");
}

static void prepare_forget(struct run *r, const struct known_server *k)
{
    run_say(r, "The cluster forgets %s (server_id %" PRIu32 ").", k->address, k->server_id);
    known_server_alter(r, k->server_id, "SET candidate = 0, address = '', starts_read_only = 0");
}

static void prepare_store(struct run *r, const struct preparation *p, struct prepared_server *e)
{
    struct server *s = &e->server;
    struct known_server k = known_server_find(r, s->server_id);
    bool is_source = e->inspection.as == OF_SOURCE;
    for (size_t i = 0; i < r->n_servers; i++) { /* a server was rebuilt with a new server_id */
        if (e->named && r->servers[i].server_id != s->server_id &&
            !strcmp(r->servers[i].address, s->name)) {
            prepare_forget(r, &r->servers[i]);
        }
    }
    semi_sync_install(r, s);
    if (p->read_only) {
        read_only_at_start(r, s);
    }
    if (p->read_only && !s->persists && !k.gate) {
        known_server_alter(r, s->server_id, "SET starts_read_only = 1");
    }
    if (e->named || !k.address[0]) {
        known_server_alter_text(r, s->server_id, "SET address =", s->name);
    }
    if (e->named && p->options->allow_errant && s->flavour == FLAVOUR_MARIADB && !is_source &&
        run_ok(r)) {
        LOCAL_GTIDS(own) = inspect_errant(r, s);
        LOCAL_BUF(text, RUN_TEXT_MAX);
        gtid_set_print(own, &text);
        known_server_alter_text(r, s->server_id, "SET accepted =", buf_cstr(&text));
    }
    if (!is_source || !k.checked_start) {
        known_server_checked(r, s);
    }
    inspect_store(r, s->server_id, &e->inspection);
    known_server_alter(
        r, s->server_id, "SET candidate = 1, version = %u, priority = %lu", s->version,
        e->named && p->options->has_priority ? p->options->priority : (unsigned long)k.priority);
}

/* Makes a token with one use for each server that has no gate. */
static void prepare_offer_gates(struct run *r, const struct preparation *p)
{
    enum { LIFETIME_S = 3600 };
    LOCAL_BUF(names, RUN_TEXT_MAX);
    struct new_token made;
    unsigned long n = 0;
    for (size_t i = 0; i < p->n; i++) {
        if (!known_server_find(r, p->all[i].server.server_id).gate) {
            buf_printf(&names, "%s%s", n++ ? ", " : "", p->all[i].server.name);
        }
    }
    bool offers = n && run_ok(r) && !r->options.dry_run;
    if (offers && token_try_create(r->node, TOKEN_FOR_GATE, n, LIFETIME_S, &made)) {
        run_say(r, "There is no token for holdfast gate install: %s", r->node->error);
        offers = false;
    }
    json_str(&r->json, "gate_token", offers ? made.text : NULL);
    if (offers) {
        run_say(r, "To install the gate, run this within an hour as root on the machine%s of %s:",
                n == 1 ? "" : "s", buf_cstr(&names));
        run_say(r, "  holdfast gate install %s", made.text);
    }
}

static void prepare_say_candidates(struct run *r, bool automatic)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    known_servers_read(r);
    json_open(&r->json, "candidates", '[');
    for (size_t i = 0; i < r->n_servers; i++) {
        if (r->servers[i].candidate) {
            buf_printf(&list, "%s%s", list.len ? ", " : "", r->servers[i].address);
            json_str(&r->json, NULL, r->servers[i].address);
        }
    }
    json_close(&r->json, ']');
    if (!r->options.dry_run) {
        run_done(r, "These servers can be the source: %s.%s", list.len ? buf_cstr(&list) : "none",
                 automatic ? "\nfailover=auto is on. To rehearse it: holdfast switchover --drill"
                           : "");
    }
}

static void prepare_run(struct run *r, struct preparation *p)
{
    const struct prepare_options *options = p->options;
    prepare_check_cluster(r, p);
    p->named = true;
    if (options->named.n) {
        known_candidates_each(r, options->named, prepare_add, p);
    }
    p->named = false;
    if (run_ok(r)) {
        prepare_add(r, run_status(r, STATUS_source), p);
    }
    if (options->automatic || options->start_read_only) { /* that concerns all candidates */
        known_candidates_each(r, (struct server_list){.n = 0}, prepare_add, p);
    }
    if (p->refusals.len) {
        run_fail(r, "%s", buf_cstr(&p->refusals));
    } else if (p->automatic && p->n < 2) {
        run_fail_usage(r, "source manage: name the replicas that may take over");
    }
    for (size_t i = 0; i < p->n && run_ok(r); i++) {
        inspect_warn(&p->all[i].server, &p->all[i].inspection);
        if (p->read_only) {
            prepare_confirm_start(r, &p->all[i]);
        }
    }
    /* Without the account nobody would open a source that starts read-only. */
    failover_account_provide(r, options->named, false);
    for (size_t i = 0; i < p->n && run_ok(r); i++) {
        prepare_store(r, p, &p->all[i]);
    }
    /* This comes last, because the leader's checks demand it of each server from then on. */
    if (p->read_only) {
        run_set(r, "start_read_only", "on");
    }
    if (options->automatic) {
        run_set(r, "failover", "auto");
    }
    prepare_offer_gates(r, p);
    prepare_say_candidates(r, options->automatic);
}

void set_candidates(struct run *r, const struct prepare_options *options)
{
    if (!server_prepare_login(r, options->named) || !run_read_cluster(r)) {
        return;
    }
    struct preparation *p = mem_new(sizeof *p);
    p->options = options;
    p->refusals.max = RUN_TEXT_MAX;
    p->automatic = options->automatic || !strcmp(run_setting(r, "failover"), "auto");
    p->read_only = p->automatic || options->start_read_only ||
                   run_setting_is_on(r, "start_read_only");
    prepare_run(r, p);
    for (size_t i = 0; i < p->n; i++) {
        server_close(&p->all[i].server);
    }
    buf_free(&p->refusals);
    mem_free(p);
}

/* ---- --remove ---- */

/* Goes by the address, because the server may be gone for good. */
static const struct known_server *prepare_find_known(struct run *r, const char *address)
{
    struct env_addr addr;
    char name[SERVER_NAME_SIZE] = "";
    if (!env_addr_parse(address, SERVER_PORT, &addr, NULL)) {
        env_addr_format(&addr, name, sizeof name);
    }
    for (size_t i = 0; name[0] && i < r->n_servers; i++) {
        if (!strcmp(r->servers[i].address, name)) {
            return &r->servers[i];
        }
    }
    run_fail(r, "unknown server %s; holdfast server list shows the known ones", address);
    return NULL;
}

void remove_candidates(struct run *r, struct server_list named)
{
    run_connect(r);
    known_servers_read(r);
    run_read_status(r);
    for (size_t i = 0; i < named.n; i++) { /* all must be known before one is removed */
        prepare_find_known(r, named.addresses[i]);
    }
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        const struct known_server *k = prepare_find_known(r, named.addresses[i]);
        if (known_server_is_source(r, k)) {
            known_server_alter(r, k->server_id, "SET candidate = 0");
        } else {
            prepare_forget(r, k);
        }
    }
    json_str(&r->json, "gate_token", NULL);
    prepare_say_candidates(r, false);
}

void manage_source(struct run *r, const struct prepare_options *options)
{
    struct prepare_options all = *options;
    all.start_read_only = true;
    all.automatic = !options->manual;
    set_candidates(r, &all);
}

void unmanage_source(struct run *r)
{
    run_connect(r);
    run_set(r, "failover", "off");
}
