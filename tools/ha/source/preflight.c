/* preflight.c: the checks before `source manage` and `replica set --candidate`.
 *
 * They are the checks that the leader makes continuously afterwards, except those that the command
 * itself is about to satisfy. A server that cannot be checked does not hide the faults of the
 * others. */
#include "tools/ha/source/preflight.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/server/checks/promotion.h"

#include <inttypes.h>
#include <string.h>

/* clang-format off */
#define MSG_CANNOT_BE_MANAGED \
    "\n%s: it %s, which managed mode does not support\n" \
    "  Fix: Use protected mode (holdfast source protect), or %s"
/* clang-format on */

static void preflight_list(struct preflight *p, const char *server, enum check_id id,
                           const char *text)
{
    buf_printf(&p->obstacles, "\n%s: %s [%s]\n  Fix: ", server, text, CHECK_ROWS[id].name);
    check_put_remedy(id, server, &p->obstacles);
    causes_add(&p->causes, CHECK_ROWS[id].name);
    p->may_waive.waived.has[id] = check_is_in_profile(id) &&
                                  check_may_be_waived(id, p->policy.mode) && !check_doubts_data(id);
}

static void preflight_list_failure(struct run *r, struct preflight *p, struct attempt attempt)
{
    failure_add_causes(&r->failure, &p->causes);
    if (run_recover(r, attempt, nullptr)) {
        buf_printf(&p->obstacles, "\n%s", r->failure.text);
    }
}

/* ---- the servers ---- */

/* A server that is in the list already keeps its first address. */
static void preflight_add(struct run *r, const char *address, void *arg)
{
    struct preflight *p = arg;
    for (size_t i = 0; i < p->n; i++) {
        if (!strcmp(p->all[i].server.name, address)) {
            return;
        }
    }
    if (p->n == SERVERS_MAX) {
        run_fail(r, ERROR_limit_exceeded, "more than %d servers", SERVERS_MAX);
        return;
    }
    struct preflight_server *e = &p->all[p->n];
    struct attempt attempt = run_attempt(r);
    e->is_open = server_open(r, &e->server, address);
    bool is_new = true;
    for (struct preflight_server *other = p->all; e->is_open && other < e; other++) {
        if (other->is_open && other->server.server_id == e->server.server_id) {
            is_new = false;
            if (!server_is_same(r, &other->server, &e->server)) {
                run_fail(r, ERROR_same_server_id, "%s and %s have the same server_id",
                         other->server.name, e->server.name);
            }
        }
    }
    preflight_list_failure(r, p, attempt);
    if (is_new) {
        p->n++;
    } else {
        server_close(&e->server);
        memset(e, 0, sizeof *e);
    }
}

static void preflight_find_source(struct run *r, struct preflight *p)
{
    bool has_source = run_status(r, STATUS_source)[0];
    for (struct preflight_server *e = p->all; e < p->all + p->n && !p->source; e++) {
        if (e->is_open && (has_source ? server_is_source(r, &e->server) ||
                                            !strcmp(e->server.name, run_status(r, STATUS_source))
                                      : !e->server.channels)) {
            p->source = e;
        }
    }
    if (!p->source && !p->obstacles.len) {
        run_fail_usage(r, "name the source too: the cluster does not follow one yet");
    }
}

/* ---- their checks ---- */

static bool preflight_will_satisfy(const struct preflight *p, enum check_id id)
{
    switch (id) {
    case CHECK_plugin:
    case CHECK_failover_account: return true;
    case CHECK_gate:
    case CHECK_gtid_strict_mode:
    case CHECK_upstream:
    case CHECK_semi_sync_replica:
    case CHECK_released:
    case CHECK_writable: return p->policy.mode == MODE_MANAGED;
    default: return false;
    }
}

/* Does the account of this command suffice to create the failover account? */
static void preflight_check_grants(struct run *r, struct preflight *p, struct server *s)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    if (run_status_is_yes(r, STATUS_failover_account) ||
        !failover_account_put_ungrantable(r, s, &lines)) {
        return;
    }
    LOCAL_STR(missing) = mem_str(buf_cstr(&lines));
    causes_add(&p->causes, error_name_text(ERROR_missing_privilege));
    buf_printf(&p->obstacles,
               "\n%s: the account of this command cannot create the failover account", s->name);
    for (char *rest = missing, *line; (line = strsep(&rest, "\n"))[0];) {
        buf_printf(&p->obstacles, "\n  Fix: GRANT %s TO %s WITH GRANT OPTION", line,
                   privileges_own_account(r, s));
    }
}

/* Returns the GTIDs at the beginning of the server's current binlog file; NULL: they are unknown.
 */
static struct gtid_set *preflight_read_file_start(struct run *r, struct server *s)
{
    LOCAL_BUF(file, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(r);
    server_ask(r, s, "%s", s->dialect.show_binlog_status);
    sql_literal(&file, "", run_cell(r, 0, "File"));
    const char *text = server_value(r, s, "SELECT IFNULL(BINLOG_GTID_POS(%s, 4), '?')",
                                    buf_cstr(&file));
    struct gtid_set *start = gtid_set_new(s->dialect.flavour);
    if (run_recover(r, attempt, nullptr) || gtid_set_parse(start, text, strlen(text), nullptr)) {
        gtid_set_free(start);
        return nullptr;
    }
    return start;
}

/* Once the cluster is in managed mode, its leader watches the source's domains. */
static void preflight_check_support(struct run *r, struct preflight *p, struct preflight_server *e)
{
    struct server *s = &e->server;
    bool counts_domains = e == p->source && s->dialect.has_gtid_domains &&
                          run_mode(r) != MODE_MANAGED;
    LOCAL_GTIDS(start) = counts_domains && run_ok(r) ? preflight_read_file_start(r, s) : nullptr;
    struct managed_obstacle obstacle = policy_managed_obstacle(&s->dialect, start, s->has);
    if (obstacle.text[0]) {
        causes_add(&p->causes, error_name_text(ERROR_server_unsupported));
        buf_printf(&p->obstacles, MSG_CANNOT_BE_MANAGED, s->name, obstacle.text,
                   counts_domains
                       ? "stop writing to all domains but one, and then run FLUSH BINARY LOGS there"
                       : "upgrade the server");
    }
}

/* What the leader's monitor would report once the source is protected. */
static void preflight_check_source(struct run *r, struct preflight *p, struct server *s)
{
    uint64_t moving = 0;
    for (const struct preflight_server *e = p->all; e < p->all + p->n; e++) {
        moving += e->is_open && e->server.acknowledges && e->server.source_id == s->server_id;
    }
    if (inspect_has_semi_sync_replicas(r, s, moving)) {
        preflight_list(p, s->name, CHECK_semi_sync_clients,
                       "it has a semi-sync replica that this command does not name");
    }
    if (semi_sync_acks_wanted(r, s) > 1) {
        preflight_list(p, s->name, CHECK_one_ack, "its commits wait for more than one ACK");
    }
    if (s->channels) {
        causes_add(&p->causes, error_name_text(ERROR_is_replica));
        buf_printf(
            &p->obstacles,
            "\n%s: it is a replica of %s, and a new source would not be\n  Fix: Remove that channel, or stay in protected mode",
            s->name, s->source);
    }
    if (!server_logs_updates(r, s) && run_ok(r)) {
        report_warn("%s: %s is OFF, so after a source change it cannot become the source again",
                    s->name, s->dialect.log_replica_updates);
    }
}

static void preflight_judge(struct run *r, struct preflight *p, struct preflight_server *e)
{
    struct server *s = &e->server;
    struct inspection *in = &e->inspection;
    struct promotion promotion = promotion_of(r, s, in);
    enum fitness needed = promotion_needs(SOURCE_CHANGE_AUTO);
    if (e != p->source && e->is_open && promotion.by_state < needed) {
        causes_add(&p->causes, error_name_text(ERROR_not_rejoined));
        buf_printf(&p->obstacles, "\n%s: %s\n  Fix: Run holdfast replica rejoin %s", s->name,
                   SERVER_STATE_MEANINGS[known_server_find(r, s->server_id).status.state], s->name);
    }
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (!in->found.failed.has[id] || preflight_will_satisfy(p, id) ||
            p->policy.waived.has[id]) {
            continue;
        }
        /* A stopped replica would not get the failover account, and a new candidate counts as
         * checked since its last start. A new gate must not lock the cluster out of a server. */
        if (promotion.by_check[id] < needed || id == CHECK_replicates ||
            id == CHECK_non_innodb_restart ||
            (id == CHECK_administrators && p->includes_candidates) ||
            (id == CHECK_closed_login && in->found.failed.has[CHECK_gate])) {
            preflight_list(p, s->name, id, check_report_text(&in->found, id, s->name).text);
        } else {
            report_warn("%s: %s (%s) [%s]", s->name,
                        check_report_text(&in->found, id, s->name).text, CHECK_ROWS[id].why,
                        CHECK_ROWS[id].name);
        }
    }
}

static void preflight_inspect(struct run *r, struct preflight *p, struct preflight_server *e,
                              const struct global_variables *source_variables)
{
    bool is_managed = p->policy.mode == MODE_MANAGED;
    struct attempt attempt = run_attempt(r);
    e->inspection =
        (struct inspection){.as = e == p->source ? OF_SOURCE : OF_CANDIDATE,
                            .policy = p->policy,
                            .planned = true,
                            .advises = is_managed,
                            .allow_errant = p->allow_errant,
                            .source_variables = source_variables,
                            .source = p->is_followed || !p->source ? nullptr : &p->source->server};
    if (e->server.conn && is_managed) {
        preflight_check_support(r, p, e);
    }
    if (e->is_open && p->source) {
        inspect_server(r, &e->server, &e->inspection);
    } else if (e->server.conn) {
        inspect_settings(r, &e->server, &e->inspection);
    }
    if (e == p->source) {
        preflight_check_grants(r, p, &e->server);
    }
    if (e == p->source && is_managed) {
        preflight_check_source(r, p, &e->server);
    }
    preflight_list_failure(r, p, attempt);
    preflight_judge(r, p, e);
    missing_rows_store(r, e->inspection.suspect);
}

bool preflight_run(struct run *r, struct preflight *p, struct server_list named)
{
    LOCAL_BUF(waivers, RUN_TEXT_MAX);
    LOCAL_VARIABLES(source_variables);
    p->obstacles.max = RUN_TEXT_MAX;
    p->may_waive = p->policy;
    p->is_followed = run_source_phase(r) != SOURCE_OFF && run_status(r, STATUS_gtid_executed)[0];
    if (p->is_followed) {
        run_read_status_and_gtids(r);
    }
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        preflight_add(r, named.addresses[i], p);
    }
    for (size_t i = 0; i < p->n; i++) {
        p->all[i].is_named = true;
    }
    if (run_ok(r) && run_status(r, STATUS_source)[0]) {
        preflight_add(r, run_status(r, STATUS_source), p);
    }
    if (p->includes_candidates) {
        known_candidates_each(r, (struct server_list){.n = 0}, preflight_add, p);
    }
    preflight_find_source(r, p);
    if (p->source) {
        variables_read(r, &p->source->server, &source_variables);
    }
    for (size_t i = 0; i < p->n && run_ok(r); i++) {
        preflight_inspect(r, p, &p->all[i], &source_variables);
    }
    if (p->obstacles.len) {
        run_fail_because(r, ERROR_checks_failed, p->causes,
                         "the servers are not ready, and none was changed:%s",
                         buf_cstr(&p->obstacles));
    }
    if (memcmp(&p->may_waive.waived, &p->policy.waived, sizeof p->policy.waived) != 0) {
        policy_put_waivers(&p->may_waive, &waivers);
        run_explain(r, "To accept a deviation from the server profile instead, add --waive %s",
                    buf_cstr(&waivers));
    }
    CHECK(!run_ok(r) || p->source);
    return run_ok(r);
}

void preflight_close(struct preflight *p)
{
    for (size_t i = 0; i < p->n; i++) {
        server_close(&p->all[i].server);
    }
    buf_free(&p->obstacles);
}
