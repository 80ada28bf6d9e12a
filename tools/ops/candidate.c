/* candidate.c: finds out whether a server may become the source, and which one is the best.
 *
 * Happy path: a candidate is a replica that logs what it applies, has no transactions of its own,
 * and accepts the cluster's login. The best one lacks the least. Of equal ones, the first that was
 * named wins.
 *
 * Failure modes: the error lists everything that speaks against a server, so that a person can fix
 * all of it at once. */
#include "tools/ops/candidate.h"

#include "protocol/base/mem.h"
#include "tools/ops/difference.h"
#include "tools/ops/replica.h"
#include "tools/ops/semi_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NAMED_MAX = 200 }; /* max bytes of GTIDs in a message */

#define RANK_OWN (INT64_C(1) << 60)

void candidate_object(struct buf *against, const char *fmt, ...)
{
    buf_str(against, against->len ? "; " : "");
    BUF_FORMAT(against, fmt);
}

void candidate_each(struct run *r, struct server_list named,
                    void (*visit)(struct run *r, const char *address, void *arg), void *arg)
{
    LOCAL_STR(list) = mem_str(named.n ? "" : run_setting(r, "candidates"));
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        visit(r, named.addresses[i], arg);
    }
    for (char *rest = list, *address; run_ok(r) && (address = strsep(&rest, ", "));) {
        if (address[0]) {
            visit(r, address, arg);
        }
    }
}

/* ---- one server ---- */

static bool candidate_has_privilege(const struct result *grants, const char *name)
{
    for (size_t i = 0; i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, NULL),
                   *end = line ? strstr(line, " ON *.* TO ") : NULL;
        for (const char *at = line; end && (at = strstr(at + 1, name)) && at < end;) {
            if (strchr(" ,", at[-1]) && strchr(" ,", at[strlen(name)])) {
                return true;
            }
        }
    }
    return false;
}

void candidate_check_privileges(struct run *r, struct server *s,
                                const struct candidate_rules *rules, struct buf *against)
{
    bool mysql = s->flavour == FLAVOUR_MYSQL, planned = rules->purpose != FOR_PROMOTE,
         keeps = s->persists &&
                 (rules->will_start_read_only || run_setting_is_on(r, "start_read_only"));
    /* Enabling a scheduled event whose definer is another account, maybe root, needs more
     * privileges. */
    bool events = s->persists && planned &&
                  server_value(r, s, "SELECT 1 FROM information_schema.EVENTS")[0];
    if (!server_ask(r, s, "SHOW GRANTS") || candidate_has_privilege(&r->rows, "ALL PRIVILEGES")) {
        return;
    }
    bool super = candidate_has_privilege(&r->rows, "SUPER");
    const struct {
        const char *name;
        bool needed;
    } privileges[] = {{"ALL PRIVILEGES", !mysql},
                      {"RELOAD", mysql},
                      {"PROCESS", mysql && planned},
                      {"EVENT", mysql && planned},
                      {"SUPER", (mysql && !s->persists) || events},
                      {"SYSTEM_USER", events},
                      {"SYSTEM_VARIABLES_ADMIN", s->persists && (!super || keeps)},
                      {"REPLICATION_SLAVE_ADMIN", s->persists && !super},
                      {"CONNECTION_ADMIN", s->persists && !super},
                      {"PERSIST_RO_VARIABLES_ADMIN", keeps}};
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        if (privileges[i].needed && !candidate_has_privilege(&r->rows, privileges[i].name)) {
            candidate_object(against, "the account of --target-user lacks %s there",
                             privileges[i].name);
        }
    }
}

static void candidate_check_cluster_account(struct run *r, struct server *s, struct buf *against)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);

    sql_literal(&sql, "CHECK LOGIN AT ", s->name);
    if (run_ok(r) && !run_try(r, buf_cstr(&sql))) {
        candidate_object(
            against, "the cluster cannot log in there: %s. Has its account been replicated yet?",
            r->node->error);
        return;
    }
    run_sql(r, "SHOW REPLICA STATUS");
    buf_reset(&sql);
    sql_literal(&sql, "", rows_either(&r->rows, "Source_User", "Master_User"));
    if (!server_value(r, s, "SELECT 1 FROM mysql.user WHERE Repl_slave_priv = 'Y' AND User = %s",
                      buf_cstr(&sql))[0]) {
        candidate_object(against, "the cluster's account %s lacks REPLICATION SLAVE there",
                         buf_cstr(&sql));
    }
}

static void candidate_check_binlog(struct run *r, struct server *s, struct buf *against)
{
    const char *name = s->flavour == FLAVOUR_MYSQL && s->version >= 80026 ? "log_replica_updates"
                                                                          : "log_slave_updates";
    if (!value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_bin AND @@GLOBAL.%s", name))) {
        candidate_object(against, "log_bin and %s must be ON", name);
    }
    server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%%\\_count'");
    if (strtoul(rows_cell(&r->rows, 0, "Value"), NULL, 10) > 1) {
        candidate_object(against, "its commits would wait for more than one ACK (%s)",
                         rows_cell(&r->rows, 0, "Variable_name"));
    }
    server_ask(r, s,
               s->flavour == FLAVOUR_MYSQL && s->version >= 80200 ? "SHOW BINARY LOG STATUS"
                                                                  : "SHOW MASTER STATUS");
    if (rows_cell(&r->rows, 0, "Binlog_Do_DB")[0] ||
        rows_cell(&r->rows, 0, "Binlog_Ignore_DB")[0]) {
        candidate_object(against, "it has binlog filters");
    }
}

/* A direct replica of the source may have read transactions that were never acknowledged. They do
 * no harm if it is promoted: then every server gets them. */
struct gtid_set *candidate_own_transactions(struct run *r, const struct server *s)
{
    struct gtid_set *own = gtid_lacking(s->has, r->held, NULL);
    LOCAL_GTIDS(of_source) = gtid_set_new(s->flavour);
    struct gtid gtid;
    if (s->flavour == FLAVOUR_MYSQL && run_sql(r, "SHOW REPLICA STATUS")) {
        char all[GTID_TEXT_SIZE];
        snprintf(all, sizeof all, "%.36s:1-%" PRIu64, rows_cell(&r->rows, 0, "Source_UUID"),
                 GTID_GNO_MAX);
        (void)gtid_set_parse(of_source, all, strlen(all), NULL);
    }
    for (size_t at = 0; s->flavour == FLAVOUR_MARIADB && gtid_set_next(own, &at, &gtid, NULL);) {
        if (gtid.server == strtoul(run_status(r, STATUS_source_server_id), NULL, 10)) {
            (void)gtid_set_add(of_source, &gtid);
        }
    }
    (void)gtid_set_subtract(own, of_source);
    return own;
}

/* Has a person accepted these transactions with `source prepare`? On MariaDB only a person can tell
 * the import of an SQL dump from a later local write. */
static bool candidate_is_accepted(struct run *r, const struct gtid_set *own)
{
    const char *text = run_setting(r, "candidates_own");
    LOCAL_GTIDS(accepted) = gtid_set_new(gtid_set_flavour(own));
    return !gtid_set_parse(accepted, text, strlen(text), NULL) && gtid_set_subset(own, accepted);
}

/* Returns the rank of the server; the lowest is the best. It is the number of transactions that the
 * server lacks, minus the number that it has from the source and the cluster lacks. RANK_OWN is
 * added if it has transactions of its own (see candidate_own_transactions). */
static int64_t candidate_check_transactions(struct run *r, struct server *s,
                                            const struct candidate_rules *rules,
                                            struct buf *against)
{
    struct difference d = difference_of(r, s);
    LOCAL_GTIDS(own) = candidate_own_transactions(r, s);
    LOCAL_GTIDS(cut) = changes_find_cut(&r->changes, s->has, r->held);
    cut = cut ? cut : changes_find_cut(&r->changes, s->received, r->held);
    int64_t rank = (int64_t)d.n_lacking - (int64_t)(d.n_errant - gtid_lacking_count(own, r->held));
    /* spreads: if this server became the source, its own transactions would reach the other
     * servers. The old source lacks them, so a switchover could not be undone. MariaDB passes on
     * only those that come after the last replicated transaction. */
    bool spreads = s->flavour == FLAVOUR_MYSQL && !gtid_set_is_empty(own), newest;
    struct gtid gtid;
    for (size_t at = 0;
         s->flavour == FLAVOUR_MARIADB && gtid_set_next(s->has, &at, &gtid, &newest);) {
        spreads = spreads || (newest && gtid_set_contains(own, &gtid));
    }
    bool may_accept = !spreads || rules->purpose == FOR_PROMOTE;
    if (cut) {
        candidate_object(against, "it has transactions that were cut from an old source");
    } else if (spreads || !candidate_is_accepted(r, own)) {
        rank += RANK_OWN;
        if (!may_accept || !rules->accept_own) {
            candidate_object(against, "it has transactions of its own (");
            gtid_lacking_print(own, r->held, NAMED_MAX, against);
            buf_printf(
                against, "): holdfast source check %s lists them%s", s->name,
                !may_accept ? ""
                : spreads
                    ? ". With --accept-own every server gets them"
                    : ". If they are harmless, such as the load of a dump, give --accept-own");
        }
    }
    if (rules->says_lag) {
        run_say(r, "  %s lacks %" PRIu64 " transactions%s", s->name, d.n_lacking,
                gtid_set_equal(own, d.errant)
                    ? ""
                    : ", and has read more from the source than the cluster");
    }
    difference_free(&d);
    return rank;
}

/* Was it started with the options that `source rewind` names? */
static bool candidate_is_closed(struct run *r, struct server *s)
{
    if (s->flavour == FLAVOUR_MYSQL) {
        return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.offline_mode"));
    }
    return !strcmp(server_value(r, s, "SELECT @@GLOBAL.max_user_connections"), "-1");
}

int64_t candidate_check(struct run *r, struct server *s, const struct candidate_rules *rules)
{
    LOCAL_BUF(against, RUN_TEXT_MAX);
    /* Read the cluster's GTIDs after the server's. Otherwise the server would seem to be ahead. */
    if (!run_look_at_status(r)) {
        return 0;
    }
    if (!strcmp(s->name, run_status(r, STATUS_source)) ||
        (server_is_source(r, s) && !s->channels)) {
        return run_fail(r, "%s is the source already", s->name);
    }
    if (server_is_source(r, s) && run_source_phase(r) == SOURCE_STREAMING) {
        candidate_object(&against, "it has the same server_id as the source");
    }
    if (s->channels > 1 || s->delay || s->filters) {
        candidate_object(&against, "it replicates %s",
                         s->channels > 1 ? "over several channels"
                         : s->delay      ? "with a delay"
                                         : "with filters");
    }
    if (s->apply_failed || (rules->purpose != FOR_PROMOTE && !s->running)) {
        candidate_object(&against, "it does not replicate%s%s", s->stop_error[0] ? ": " : "",
                         s->stop_error);
    }
    const struct change *replaced = changes_that_replaced(&r->changes, s->server_id);
    if (replaced && replaced->tables[0]) {
        candidate_object(
            &against,
            "it was rewound, and is not known to equal the source (holdfast source rejoin %s)",
            s->name);
    } else if (candidate_is_closed(r, s)) {
        candidate_object(&against, "it is closed to clients (holdfast source rejoin %s)", s->name);
    }
    if (rules->purpose == FOR_SWITCH && !s->plugin) {
        candidate_object(&against, "it lacks the semi-sync plugin (holdfast source prepare %s)",
                         s->name);
    }
    semi_sync_check_no_waiting(r, s);
    int64_t rank = candidate_check_transactions(r, s, rules, &against);
    candidate_check_privileges(r, s, rules, &against);
    candidate_check_binlog(r, s, &against);
    candidate_check_cluster_account(r, s, &against);
    struct env_addr node;
    replica_find_node(r, s, NULL, &node);
    if (against.len) {
        run_fail(r, "%s cannot become the source: %s", s->name, buf_cstr(&against));
    }
    return rank;
}

/* ---- the best one ---- */

struct ranking {
    struct candidate_rules rules;
    struct server *best;
    int64_t rank;
    struct buf *refusals;
};

static void candidate_rank(struct run *r, const char *address, void *arg)
{
    struct ranking *k = arg;
    LOCAL_SERVER(s);
    if (!strcmp(address, run_status(r, STATUS_source))) {
        return;
    }
    server_open(r, &s, address);
    int64_t rank = candidate_check(r, &s, &k->rules);
    if (!run_ok(r)) {
        candidate_object(k->refusals, "%s", r->failure.text);
        run_recover(r, "left out");
        return;
    }
    if (!k->best->conn || rank < k->rank) {
        struct server worse = *k->best;
        *k->best = s;
        k->rank = rank;
        s = worse;
    }
}

bool candidate_choose(struct run *r, struct server *s, enum candidate_purpose purpose,
                      const struct candidate_options *options)
{
    LOCAL_BUF(refusals, RUN_TEXT_MAX);
    struct ranking k = {
        .rules = {.purpose = purpose, .accept_own = options->accept_own, .says_lag = options->best},
        .best = s,
        .refusals = &refusals};
    if (!options->best) {
        server_open(r, s, options->named.addresses[0]);
        candidate_check(r, s, &k.rules);
        return run_ok(r);
    }
    r->connect_quickly = true; /* one dead candidate must not delay the others */
    run_say(r, "Compare the candidates:");
    candidate_each(r, options->named, candidate_rank, &k);
    if (!s->conn) {
        run_fail(
            r, "there is no candidate: %s",
            refusals.len
                ? buf_cstr(&refusals)
                : "name the replicas after --best, or beforehand with holdfast source prepare HOST...");
    }
    return run_ok(r);
}
