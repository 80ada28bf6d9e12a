/* add_checks.c: checks the recipient and the donor of `holdfast replica add`, and gets the
 * operator's consent.
 *
 * The checks continue after a refusal, and the questions come last. So an operator learns of
 * everything in one run, and never confirms a rebuild that is then refused.
 *
 * Failure mode: a signal or a lost connection ends the checks at once. */
#include "tools/ha/replica/add_checks.h"

#include "protocol/base/mem.h"
#include "tools/common/client/input.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/unacknowledged.h"
#include "tools/common/procedure/consent.h"
#include "tools/ha/replica/from_backup.h"
#include "tools/rows/verify/compare.h"

#include <stdlib.h>
#include <string.h>

constexpr int NAMED_MAX = 300; /* max bytes of names, or of GTIDs, in a question */

/* ---- the list of refusals ---- */

struct refusals {
    struct buf text; /* a paragraph for each */
    struct causes causes;
    enum error_name first;
};

/* Moves the run's failure to the list, so that the next check can run. */
static void refusals_take(struct run *r, struct refusals *list)
{
    if (run_ok(r) || r->failure.name == ERROR_interrupted ||
        r->failure.name == ERROR_server_unreachable) {
        return;
    }
    list->first = list->first ? list->first : r->failure.name;
    buf_printf(&list->text, "%s%s", list->text.len ? "\n" : "", r->failure.text);
    failure_add_causes(&r->failure, &list->causes);
    run_recover(r, (struct attempt){.began_ok = true}, nullptr);
}

/* ---- the recipient ---- */

/* Has a relaxed source lost its data, or its whole machine? A backup and the cluster's binlog are
 * then the only reference, and the recipient may have to become the source. */
bool add_source_is_unrecovered(struct run *r)
{
    LOCAL_SERVER(source);
    uint32_t id = (uint32_t)strtoul(run_status(r, STATUS_source_server_id), nullptr, 10);
    enum sync_state state = known_server_find(r, id).durability;
    if (state != SYNC_RELAXED || run_source_phase(r) == SOURCE_STREAMING) {
        return state == SYNC_UNRECOVERED;
    }
    struct attempt attempt = run_attempt(r);
    server_open(r, &source, run_status(r, STATUS_source));
    return run_recover(r, attempt, nullptr);
}

void add_check_not_source(struct run *r, struct server *s)
{
    LOCAL_SERVER(source);
    if (server_is_source(r, s)) {
        run_fail(r, ERROR_is_source,
                 "%s is the source, or has its server_id. The source is never replaced", s->name);
    } else if (run_check_no_change(r) && !add_source_is_unrecovered(r) &&
               server_open(r, &source, run_status(r, STATUS_source)) &&
               server_is_same(r, s, &source)) {
        run_fail(r, ERROR_is_source, "%s is the source %s. The source is never replaced", s->name,
                 source.name);
    }
}

static void recipient_check_replication(struct run *r, struct server *s)
{
    if (s->channels > 1) {
        run_fail(r, ERROR_several_channels,
                 "%s replicates over several channels, so it has data that no donor has", s->name);
    } else if (s->filters || missing_rows_has_global_filters(r, s)) {
        run_fail(r, ERROR_replication_filters,
                 "%s has replication filters, so it would not stay identical to the source",
                 s->name);
    }
}

static void recipient_check_acks(struct run *r, struct server *s)
{
    semi_sync_check_acks_not_needed(r, s);
}

static void recipient_check_readers(struct run *r, struct server *s)
{
    if (server_has_readers(r, s)) {
        run_fail(
            r, ERROR_has_replicas,
            "%s has replicas, or readers of its binlog. Move them first: holdfast replica move HOST",
            s->name);
    }
}

/* The proof takes the GTIDs of MariaDB from its binlog. */
static void recipient_check_binlog(struct run *r, struct server *s)
{
    bool logs = value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_bin"));
    bool logs_updates = !s->dialect.has_gtid_domains ||
                        value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_slave_updates"));
    if (!logs || !logs_updates) {
        run_fail(r, ERROR_no_binlog, "%s needs %s%s%s in its configuration, and a restart", s->name,
                 logs ? "" : "log_bin", logs || logs_updates ? "" : " and ",
                 logs_updates ? "" : "log_slave_updates = ON");
    }
}

static void recipient_check_skips(struct run *r, struct server *s)
{
    server_check_skips_nothing(r, s, false);
}

static void recipient_check_server_id(struct run *r, struct server *s, const struct known_server *k)
{
    LOCAL_SERVER(other);
    if (!run_ok(r) || !k->address[0] || !strcmp(k->address, s->name)) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    if (!server_open(r, &other, k->address)) {
        run_recover(r, attempt,
                    nullptr); /* the recipient takes the place of a server that is gone */
    } else if (other.server_id == s->server_id && !server_is_same(r, s, &other)) {
        run_fail(r, ERROR_same_server_id, "%s has the same server_id as %s", s->name, other.name);
    }
}

/* Nothing else is worth knowing about a server that fails these. */
static bool recipient_check_identity(struct run *r, struct server *s, const struct known_server *k)
{
    add_check_not_source(r, s);
    recipient_check_server_id(r, s, k);
    return known_server_check_uuid(r, s);
}

static void (*const RECIPIENT_CHECKS[])(struct run *r, struct server *s) = {
    recipient_check_readers, recipient_check_replication, recipient_check_binlog,
    recipient_check_skips, recipient_check_acks};
constexpr int N_RECIPIENT_CHECKS = sizeof RECIPIENT_CHECKS / sizeof *RECIPIENT_CHECKS;

void add_check_recipient(struct run *r, struct server *s, const struct known_server *k)
{
    recipient_check_identity(r, s, k);
    for (size_t i = 0; i < N_RECIPIENT_CHECKS; i++) {
        RECIPIENT_CHECKS[i](r, s);
    }
}

/* ---- privileges ---- */

/* Adds the GRANT to the error about a missing privilege. For the recipient it bypasses the binlog:
 * on an old source, a logged GRANT would wait forever for an ACK, and block all logins. For the
 * donor it runs on the source and replicates, so that both servers keep the same accounts. */
static void explain_grant(struct copy *c, struct server *s)
{
    struct run *r = c->r;
    if (run_ok(r) || r->failure.name != ERROR_missing_privilege) {
        return;
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    bool is_local = s == c->recipient;
    bool is_locked = is_local && s->dialect.has_super_read_only &&
                     value_is_yes(server_value(r, s, "SELECT @@GLOBAL.super_read_only"));
    LOCAL_STR(account) = mem_str(privileges_own_account(r, s));
    run_cleanup_end(r, &cleanup);
    run_explain(r, "  %s> %s%sGRANT ALL ON *.* TO %s;",
                is_local ? s->name : run_status(r, STATUS_source),
                is_locked ? "SET GLOBAL super_read_only = OFF; " : "",
                is_local ? "SET sql_log_bin = 0; " : "", account);
}

static void check_privileges(struct add_plan *p, struct server *s)
{
    struct copy *c = p->copy;
    /* Without these, the recipient may only seem to be empty. */
    if (s == c->recipient || !c->clones) {
        privileges_need_to_see(c->r, s, true);
    }
    if (p->uses_backup) {
        privileges_need(c->r, s, (const char *[]){"SHUTDOWN", nullptr});
    } else if (c->donor->conn) {
        privileges_need(c->r, s, c->clones ? clone_privileges(s == c->donor) : DUMP_PRIVILEGES);
    }
    explain_grant(c, s);
}

/* ---- what would be destroyed ---- */

/* Appends the databases that have anything in them. MariaDB's installer makes an empty one. */
static void add_put_databases(struct run *r, struct server *s, struct buf *names)
{
    server_scan_catalog(
        r, s,
        "SELECT Name, SUM(Tables) AS Tables FROM ("
        "SELECT TABLE_SCHEMA AS Name, 1 AS Tables FROM information_schema.TABLES UNION ALL "
        "SELECT ROUTINE_SCHEMA, 0 FROM information_schema.ROUTINES UNION ALL "
        "SELECT EVENT_SCHEMA, 0 FROM information_schema.EVENTS) objects "
        "WHERE Name" IS_USER_SCHEMA " GROUP BY Name ORDER BY Name");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (names->len > NAMED_MAX) {
            buf_printf(names, ", and %zu more", r->rows.nrows - i);
            break;
        }
        const char *tables = run_cell(r, i, "Tables");
        out_text(names, i ? ", " : "", run_cell(r, i, "Name"), "");
        buf_printf(names, " (%s table%s)", tables, strcmp(tables, "1") == 0 ? "" : "s");
    }
}

/* By its GTIDs, does all that the server has come from an interrupted run? Somebody may have
 * written on it since, or have given its server_id to another server. */
static bool add_is_our_copy(struct run *r, const struct server *s, uint32_t unfinished)
{
    if (!run_ok(r) || !(unfinished & UNFINISHED_BUILD)) {
        return false;
    }
    LOCAL_GTIDS(errant) = gtid_lacking(s->has, r->held, nullptr);
    /* A complete copy may still have errant GTIDs of its donor. */
    if (unfinished & UNFINISHED_PROOF && s->dialect.has_gtid_sets &&
        !gtid_set_equal(errant, s->has)) {
        LOCAL_GTIDS(own) = server_own_gtids(s);
        (void)gtid_set_intersect(errant, own);
    }
    return gtid_set_is_empty(errant);
}

struct loss {
    bool is_ours;       /* the data seems to come from an interrupted copy */
    struct buf listing; /* for the question; empty: nothing is destroyed */
    /* What only this server may have, so that --accept-data-loss is needed; empty: nothing. */
    struct buf risk;
    const char *unacknowledged; /* why its errant transactions are no such risk, or NULL */
};

/* A write without the binlog leaves no trace, so even an interrupted copy needs the question. */
static void loss_find(struct add_plan *p, bool replace, struct loss *loss)
{
    struct run *r = p->copy->r;
    struct server *s = p->copy->recipient;
    const struct known_server *k = p->known;
    struct buf *list = &loss->listing;
    LOCAL_BUF(databases, RUN_TEXT_MAX);
    LOCAL_BUF(gtids, RUN_TEXT_MAX);
    add_put_databases(r, s, &databases);
    p->has_data = databases.len || (!loss->is_ours && s->channels);
    if (!run_ok(r) || !p->has_data) {
        return;
    }
    LOCAL_GTIDS(own) = gtid_lacking(s->has, r->held, nullptr);
    buf_str(list, loss->is_ours
                      ? "An earlier copy to a server with this server_id was not finished.\n"
                      : "");
    buf_printf(list, "This destroys on %s:\n  the databases: %s\n  its accounts and its binlog\n",
               s->name, databases.len ? buf_cstr(&databases) : "none");
    if (!gtid_set_is_empty(own)) {
        errant_put_gtids(s, own, NAMED_MAX, &gtids);
        buf_printf(list, "  transactions that the cluster is missing: %s\n", buf_cstr(&gtids));
        loss->unacknowledged = unacknowledged_explain(r, s);
    }
    if (!loss->unacknowledged && gtids.len && !loss->is_ours) {
        buf_printf(&loss->risk, "the only copy of the transactions %s", buf_cstr(&gtids));
    }
    if (s->channels) {
        out_text(list, "  its replication from ", s->source, "");
        buf_str(list, s->delay ? ", with its delay and its relay log\n" : "\n");
    }
    if (k->differences[0]) {
        out_text(list, "  its version of ", k->differences, ", which may be the correct one\n");
        buf_printf(&loss->risk, "%sthe only correct copy of %s", loss->risk.len ? ", and " : "",
                   k->differences);
    }
    if (k->refusal[0] && !loss->is_ours && !loss->unacknowledged) {
        out_text(list,
                 "It was refused, which does not prove that the source is correct: ", k->refusal,
                 "\n");
    }
    if (!replace && !loss->is_ours) {
        run_fail(r, ERROR_not_empty,
                 "%s is not empty: it %s %s. To destroy its data and rebuild it, give --replace",
                 s->name, databases.len ? "has" : "is a replica of",
                 databases.len ? buf_cstr(&databases) : s->source);
    }
}

static void loss_free(struct loss *loss)
{
    buf_free(&loss->listing);
    buf_free(&loss->risk);
}

/* ---- all checks ---- */

static bool add_can_clone(struct run *r, const struct server *s)
{
    LOCAL_SERVER(source);
    return s->dialect.has_clone && !add_source_is_unrecovered(r) &&
           server_open(r, &source, run_status(r, STATUS_source)) &&
           !compare_has_unsafe_tables(r, &source);
}

static void add_find_refusals(struct add_plan *p, const struct add_options *options,
                              struct loss *loss, struct refusals *list)
{
    struct copy *c = p->copy;
    struct run *r = c->r;
    struct server *s = c->recipient;
    loss->listing.max = loss->risk.max = list->text.max = RUN_TEXT_MAX;
    if (!recipient_check_identity(r, s, p->known)) {
        return;
    }
    for (size_t i = 0; i < N_RECIPIENT_CHECKS; i++) {
        RECIPIENT_CHECKS[i](r, s);
        refusals_take(r, list);
    }
    loss->is_ours = add_is_our_copy(r, s, p->known->unfinished);
    p->is_copied = loss->is_ours && p->known->unfinished & UNFINISHED_PROOF &&
                   !(options->replace && options->donor);
    if (p->is_copied) {
        return;
    }
    p->uses_backup = !add_can_clone(r, s) && provision_can_use_backup(r, options, s, p->local);
    if (!p->uses_backup && !donor_choose(c, options->donor)) {
        server_close(c->donor);
    }
    refusals_take(r, list);
    check_privileges(p, s);
    refusals_take(r, list);
    if (c->donor->conn) {
        check_privileges(p, c->donor);
        refusals_take(r, list);
        (void)(c->clones ? clone_check(c) : dump_check(c));
        refusals_take(r, list);
    }
    loss_find(p, options->replace, loss);
    refusals_take(r, list);
}

#define MSG_MAY_DESTROY "the rebuild of %s may destroy %s"

static void add_confirm_unacknowledged(struct run *r, const struct server *s,
                                       const struct loss *loss)
{
    if (!loss->unacknowledged) {
        return;
    }
    if (r->options.loss_reason) {
        consent_loss(r, MSG_MAY_DESTROY, s->name, "the only copy of its errant transactions");
    } else {
        consent_fact(r, FACT_NEVER_RELEASED, "Are you sure that nobody did?", "%s",
                     loss->unacknowledged);
    }
}

bool add_check_and_confirm(struct add_plan *p, const struct add_options *options)
{
    struct copy *c = p->copy;
    struct run *r = c->r;
    struct loss loss = {.is_ours = false};
    struct refusals list = {.first = ERROR_NONE};
    add_find_refusals(p, options, &loss, &list);
    bool is_real = run_ok(r) && !r->options.dry_run;
    if (is_real && loss.risk.len && !r->options.loss_reason) {
        consent_loss(r, MSG_MAY_DESTROY, c->recipient->name, buf_cstr(&loss.risk));
        refusals_take(r, &list);
    }
    /* Without a terminal, each question is one more refusal. */
    if (is_real && !r->options.loss_reason && !strstr(r->options.assumed, FACT_NEVER_RELEASED) &&
        !input_has_terminal()) {
        add_confirm_unacknowledged(r, c->recipient, &loss);
        refusals_take(r, &list);
    }
    if (is_real && loss.listing.len && list.first && !r->options.yes && !input_has_terminal()) {
        consent_continue(r, "%.*s", (int)loss.listing.len - 1, buf_cstr(&loss.listing));
        refusals_take(r, &list);
    }
    if (list.first) {
        run_fail_because(r, list.first, list.causes, "%s", buf_cstr(&list.text));
    }
    if (c->donor->conn) {
        donor_confirm(c);
    }
    if (r->options.dry_run) {
        run_print(r, &loss.listing);
    } else if (loss.listing.len) {
        consent_continue(r, "%.*s", (int)loss.listing.len - 1, buf_cstr(&loss.listing));
    }
    if (is_real && loss.risk.len) {
        consent_loss(r, MSG_MAY_DESTROY, c->recipient->name, buf_cstr(&loss.risk));
    } else if (is_real) {
        add_confirm_unacknowledged(r, c->recipient, &loss);
    }
    if (is_real && c->donor->conn && !c->clones) {
        dump_await_no_long_statement(r, c->donor);
    }
    loss_free(&loss);
    buf_free(&list.text);
    return run_ok(r);
}

void add_explain_rebuild(struct run *r, struct server *s)
{
    LOCAL_SERVER(donor);
    struct local_server local;
    struct known_server k = known_server_find(r, s->server_id);
    struct add_plan plan = {.copy = &(struct copy){.r = r, .recipient = s, .donor = &donor},
                            .known = &k,
                            .local = &local};
    struct loss loss = {.is_ours = false};
    struct refusals list = {.first = ERROR_NONE};
    struct cleanup cleanup = run_cleanup_begin(r);
    r->must_finish = false;
    add_find_refusals(&plan, &(struct add_options){.address = s->name, .replace = true}, &loss,
                      &list);
    run_cleanup_end(r, &cleanup);
    if (loss.unacknowledged) {
        run_explain(r, "%s", loss.unacknowledged);
    }
    if (list.first) {
        run_explain(r, "It has to be rebuilt. First correct this:\n%s", buf_cstr(&list.text));
    }
    run_explain(r, "%s: holdfast replica add %s --replace%s --db-user %s",
                loss.risk.len ? "Save what you need, and then rebuild it" : "To rebuild it",
                s->name, loss.risk.len ? " --accept-data-loss REASON" : "", run_db_user(r));
    loss_free(&loss);
    buf_free(&list.text);
}
