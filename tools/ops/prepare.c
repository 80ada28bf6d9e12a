/* prepare.c: `holdfast source prepare HOST...` finds out, before it is urgent, whether replicas can
 * become the source. It installs their semi-sync plugin, and stores them in the setting
 * `candidates`. With --auto all servers start read-only from then on, and failover=auto is set.
 *
 * Failure modes: all servers are checked before anything is changed. After a later error nothing is
 * undone: no step does harm by itself, and the command can be run again. */
#include "tools/ops/procedures.h"

#include "tools/ops/candidate.h"
#include "tools/ops/read_only.h"
#include "tools/ops/semi_sync.h"

#include <string.h>

struct preparation {
    struct candidate_rules rules;
    struct server servers[SERVERS_MAX]; /* the source is the first */
    size_t n;
};

static void prepare_check_automatic(struct run *r)
{
    if (!run_status_is_yes(r, STATUS_failover_account)) {
        run_fail(
            r,
            "the nodes need an account on the servers.\nSet user and password_file in the section [failover] of each node, and restart one node after the other");
    }
    if (!run_setting_is_on(r, "protect") || strcmp(run_setting(r, "give_up_after"), "0") != 0) {
        run_fail(
            r,
            "the source has to wait for ACKs without a timeout. Run first: holdfast source protect %s",
            run_status(r, STATUS_source));
    }
}

static void prepare_check_source(struct run *r, struct preparation *p)
{
    LOCAL_BUF(against, RUN_TEXT_MAX);
    struct server *s = &p->servers[p->n++];
    server_open(r, s, run_status(r, STATUS_source));
    candidate_check_privileges(r, s, &p->rules, &against);
    if (against.len) {
        run_fail(r, "%s: %s", s->name, buf_cstr(&against));
    }
}

static void prepare_check_replica(struct run *r, const char *address, void *arg)
{
    struct preparation *p = arg;
    if (p->n == SERVERS_MAX) {
        run_fail(r, "more than %d servers", SERVERS_MAX);
        return;
    }
    struct server *s = &p->servers[p->n++];
    if (server_open(r, s, address) && server_is_source(r, s) && !s->channels) {
        server_close(&p->servers[--p->n]); /* the source is in the list already */
    } else {
        candidate_check(r, s, &p->rules);
    }
}

/* Makes sure that the server will start read-only. On MySQL 8 and later a statement arranges that.
 * MariaDB shows whether read_only comes from its configuration, unless somebody has set the
 * variable since. In all other cases, asks the operator. */
static void prepare_confirm_start(struct run *r, struct server *s)
{
    static const char from_file[] =
        "SELECT 1 FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'READ_ONLY' AND GLOBAL_VALUE_ORIGIN <> 'SQL'";
    if (s->persists ||
        (s->flavour == FLAVOUR_MARIADB && s->read_only && server_value(r, s, from_file)[0])) {
        return;
    }
    if (!run_confirm(r, "Does the configuration file of %s have read_only = ON?", s->name)) {
        run_fail(
            r,
            "%s has to start read-only, or it could take writes beside a new source.\nPut read_only = ON into the configuration file of every server, also the source's; no restart is needed. Then confirm it with --yes",
            s->name);
    }
}

static void prepare_remember_own(struct run *r, const struct preparation *p)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_GTIDS(all) = gtid_set_new(gtid_set_flavour(r->held));
    for (size_t i = 1; i < p->n && run_ok(r); i++) {
        LOCAL_GTIDS(own) = candidate_own_transactions(r, &p->servers[i]);
        (void)gtid_set_union(all, own);
    }
    gtid_set_print(all, &text);
    run_set(r, "candidates_own", buf_cstr(&text));
}

void prepare_candidates(struct run *r, const struct prepare_options *options)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    if (!server_prepare_login(r, options->named) || !run_look(r)) {
        return;
    }
    bool read_only = options->automatic || run_setting_is_on(r, "start_read_only");
    struct preparation p = {.rules = {.purpose = FOR_PREPARE,
                                      .accept_own = options->accept_own,
                                      .will_start_read_only = read_only}};
    if (read_only) {
        prepare_check_automatic(r);
    }
    prepare_check_source(r, &p);
    candidate_each(r, options->named, prepare_check_replica, &p);
    json_open(&r->json, "candidates", '[');
    for (size_t i = 0; i < p.n; i++) {
        buf_printf(&list, "%s%s", i ? "," : "", p.servers[i].name);
        json_str(&r->json, NULL, p.servers[i].name);
        if (read_only) {
            prepare_confirm_start(r, &p.servers[i]);
        }
    }
    json_close(&r->json, ']');
    if (list.len > UINT8_MAX) {
        run_fail(r, "the addresses have more than %d characters together; name fewer servers",
                 UINT8_MAX);
    }
    prepare_remember_own(r, &p);
    run_set(r, "candidates", buf_cstr(&list));
    /* Set start_read_only before the servers are configured to start read-only. Without this
     * setting the leader would not make a restarted source writable again. */
    if (read_only) {
        run_set(r, "start_read_only", "on");
    }
    for (size_t i = 0; i < p.n; i++) {
        semi_sync_install(r, &p.servers[i]);
        if (read_only) {
            read_only_at_start(r, &p.servers[i]);
        }
        server_close(&p.servers[i]);
    }
    if (options->automatic) {
        run_set(r, "failover", "auto");
    }
    run_done(r, "These servers can be the source: %s.%s", buf_cstr(&list),
             r->options.dry_run   ? " Nothing was changed."
             : options->automatic ? "\nfailover=auto is on. To rehearse it: holdfast source drill"
                                  : "");
}
