/* missing_rows.c: detects replicas whose data may differ although their GTIDs match.
 *
 * Happy path: the server has no such setting, and reads from a node or from the source.
 *
 * Failure mode: a server above it does not answer. If the cluster knows that server, its stored
 * mark counts, so that its death does not prevent a failover. Otherwise the answer is unknown. That
 * is not stored, because the server may only be restarting. */
#include "tools/db/missing_rows.h"

#include "protocol/admin/node_id.h"
#include "protocol/base/check.h"
#include "tools/db/own_server_id.h"
#include "tools/run/node_addresses.h"

#include <string.h>

static enum missing_rows missing_rows_check_chain(struct run *r, struct server *s, unsigned depth,
                                                  struct suspects *suspects);

bool missing_rows_is_marked(struct run *r, const struct server *s)
{
    if (known_server_find(r, s->server_id).status.data == DATA_SUSPECT) {
        return true;
    }
    /* Version 0.2 marked any server_id that a reader claimed, even 0 or that of a node. */
    return s->channels && s->source_id &&
           known_server_find(r, s->source_id).status.data == DATA_SUSPECT &&
           !missing_rows_reads_from_node(r, s);
}

bool missing_rows_has_global_filters(struct run *r, struct server *s)
{
    const char *sql = s->dialect.select_global_filters;
    return sql && server_value(r, s, "%s", sql)[0];
}

bool missing_rows_may_have_crashed(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    return k.status.data == DATA_CRASHED ||
           (k.checked_start && k.checked_start != server_start_time(r, s));
}

bool missing_rows_may_lack_rows(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    return s->dialect.gtids_can_outlive_rows && missing_rows_may_have_crashed(r, s) &&
           (k.relaxed || server_is_relaxed(r, s));
}

bool missing_rows_has_cause(struct run *r, struct server *s)
{
    LOCAL_BUF(settings, RUN_TEXT_MAX);
    return s->filters || server_put_skipping(r, s, false, &settings);
}

bool missing_rows_gtids_went_back(struct run *r, const struct server *s)
{
    return s->dialect.has_gtid_domains && run_status(r, STATUS_gtid_peak)[0];
}

struct gtid_set *missing_rows_imported(struct run *r)
{
    struct gtid_set *imported = gtid_set_new(FLAVOUR_MYSQL);
    const char *text = run_status(r, STATUS_gtid_imported);
    if (gtid_set_parse(imported, text, strlen(text), NULL)) {
        run_fail_version(r, "gtid_imported");
    }
    return imported;
}

bool missing_rows_put_imported(struct run *r, const struct server *s, struct buf *gtids)
{
    enum { NAMED_MAX = 150 }; /* bytes of GTIDs */
    LOCAL_GTIDS(lacking) = missing_rows_imported(r);
    if (!s->has || gtid_set_subtract(lacking, s->has) || gtid_set_is_empty(lacking)) {
        return false;
    }

    gtid_lacking_print(lacking, s->has, NAMED_MAX, gtids);

    return true;
}

/* Does this gate leave changes out of its binlog? Its replicas never get those, and on MariaDB
 * the next GTID that they do get hides the gap. */
static bool missing_rows_binlog_has_gaps(struct run *r, struct server *s)
{
    if (s->channels && !server_logs_updates(r, s)) {
        return run_ok(r);
    }
    return server_ask(r, s, "%s", s->dialect.show_binlog_status) &&
           (rows_cell(&r->rows, 0, "Binlog_Do_DB")[0] ||
            rows_cell(&r->rows, 0, "Binlog_Ignore_DB")[0]);
}

/* The replica may reach a node by another name, or through a proxy, and that node may be down. Then
 * the server_id and the account have to tell. */
bool missing_rows_reads_from_node(struct run *r, const struct server *s)
{
    struct nodes nodes;
    if (s->source_id - NODE_SERVER_ID_FIRST >= NODE_SERVER_IDS || !nodes_read(r, s, &nodes)) {
        return false;
    }
    bool found = nodes_find(&nodes, s->source);
    if (!found && run_try(r, "SHOW USERS")) {
        for (size_t i = 0; i < r->rows.nrows; i++) {
            found = found || !strcmp(rows_cell(&r->rows, i, "User"), s->source_user);
        }
    }
    return found;
}

static enum missing_rows missing_rows_check_upstream(struct run *r, const struct server *s,
                                                     unsigned depth, struct suspects *suspects)
{
    struct known_server k = known_server_find(r, s->source_id);
    /* Without a source_id it has read nothing since its start. An old source that has not rejoined
     * has replicated nothing, and is probably down. */
    if (!s->source_id || known_server_is_source(r, &k) || k.status.replaced_by ||
        (!k.address[0] && missing_rows_reads_from_node(r, s)) || !run_ok(r)) {
        return MISSING_ROWS_NOTHING;
    }
    LOCAL_SERVER(above);
    enum missing_rows missed = MISSING_ROWS_UNKNOWN;
    bool was_quick = r->connect_quickly;
    r->connect_quickly = true;
    struct attempt attempt = run_attempt(r);
    bool is_open = depth < CHAIN_MAX &&
                   server_open(r, &above, k.address[0] ? k.address : s->source) &&
                   above.server_id == s->source_id;
    r->connect_quickly = was_quick;
    if (is_open) {
        missed = missing_rows_check_chain(r, &above, depth + 1, suspects);
        missed = missing_rows_binlog_has_gaps(r, &above) ? MISSING_ROWS_MARKED : missed;
    }
    bool failed = run_recover(r, attempt, NULL);
    if (missed != MISSING_ROWS_MARKED && (failed || !is_open)) {
        return k.address[0] ? MISSING_ROWS_NOTHING : MISSING_ROWS_UNKNOWN;
    }
    return missed;
}

/* Has this MariaDB server skipped transactions that carry its own server_id? The caller has to
 * store a yes: the gap in gtid_binlog_state closes as soon as the server logs a statement of its
 * own, even a FLUSH. A server that `replica add` is still building is not judged, because it has no
 * GTIDs yet. */
static bool missing_rows_own_transactions(struct run *r, struct server *s)
{
    if (server_is_source(r, s) ||
        known_server_find(r, s->server_id).unfinished & UNFINISHED_BUILD) {
        return false;
    }
    enum own_id_gap gap = own_id_find_gap(r, s);
    return gap == OWN_ID_MAY_HAVE_SKIPPED || (gap == OWN_ID_WOULD_SKIP && s->connected);
}

static enum missing_rows missing_rows_check_chain(struct run *r, struct server *s, unsigned depth,
                                                  struct suspects *suspects)
{
    enum missing_rows found = MISSING_ROWS_NOTHING;
    if (known_server_find(r, s->server_id).status.data == DATA_SUSPECT) {
        return MISSING_ROWS_MARKED;
    }
    if (server_is_source(r, s)) {
        return MISSING_ROWS_NOTHING;
    }
    if (missing_rows_is_marked(r, s)) {
        found = MISSING_ROWS_MARKED;
    } else if (missing_rows_own_transactions(r, s)) {
        report_warn("%s " OWN_ID_MAY_HAVE_SKIPPED_TEXT
                    ". It is not a candidate until holdfast replica rejoin has compared it",
                    s->name);
        found = MISSING_ROWS_MARKED;
    } else if (s->channels) {
        found = missing_rows_has_cause(r, s) ? MISSING_ROWS_MARKED
                                             : missing_rows_check_upstream(r, s, depth, suspects);
    }
    if (found == MISSING_ROWS_MARKED) {
        CHECK(suspects->n <= CHAIN_MAX);
        suspects->server_ids[suspects->n++] = s->server_id;
    }
    /* Only the source of the first channel was checked. */
    return found == MISSING_ROWS_NOTHING && depth && s->channels > 1 ? MISSING_ROWS_UNKNOWN : found;
}

enum missing_rows missing_rows_observe(struct run *r, struct server *s, struct suspects *suspects)
{
    suspects->n = 0;
    return missing_rows_check_chain(r, s, 0, suspects);
}

bool missing_rows_store(struct run *r, const struct suspects *suspects)
{
    for (size_t i = 0; i < suspects->n; i++) {
        known_server_suspect(r, suspects->server_ids[i]);
    }
    return run_ok(r);
}

enum missing_rows missing_rows_check(struct run *r, struct server *s)
{
    struct suspects suspects;
    enum missing_rows found = missing_rows_observe(r, s, &suspects);
    missing_rows_store(r, &suspects);
    return found;
}

bool missing_rows_check_before_move(struct run *r, struct server *s)
{
    enum missing_rows missed = missing_rows_check(r, s);
    if (missed == MISSING_ROWS_UNKNOWN) {
        report_warn(
            "%s replicates through a server that cannot be checked for filters. It is no candidate until holdfast replica rejoin has compared it",
            s->name);
        known_server_suspect(r, s->server_id);
    }
    return missed != MISSING_ROWS_NOTHING;
}

/* A MySQL replica needs no mark: its GTID set shows the gap. */
void missing_rows_mark_replicas_of(struct run *r, struct server *old)
{
    if (!old->dialect.has_gtid_domains || server_logs_updates(r, old) || !run_ok(r)) {
        return;
    }
    report_warn(
        "%s runs with log_slave_updates = OFF, so a replica that reads from it gets nothing more. Run holdfast replica rejoin for each such replica before you change that setting",
        old->name);
    bool was_quick = r->connect_quickly;
    r->connect_quickly = true;
    for (size_t i = 0; i < r->n_servers && run_ok(r); i++) {
        const struct known_server *k = &r->servers[i];
        LOCAL_SERVER(s);
        if (!k->address[0] || k->server_id == old->server_id || known_server_is_source(r, k)) {
            continue;
        }
        struct attempt attempt = run_attempt(r);
        if (!server_open(r, &s, k->address)) {
            run_recover(r, attempt, "cannot see whether a server reads from the old source");
            /* Assume that it does, unless the server profile rules that out. */
            struct policy policy = run_policy(r);
            if (!k->candidate || !policy_excludes(&policy, CHECK_upstream)) {
                known_server_suspect(r, k->server_id);
            }
        } else if (s.channels && (s.source_id == old->server_id || !strcmp(s.source, old->name))) {
            known_server_suspect(r, s.server_id);
        }
    }
    r->connect_quickly = was_quick;
}

void missing_rows_note_start(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    if (k.status.replaced_by || k.refusal[0] || k.unfinished & UNFINISHED_BUILD) {
        return; /* it will be compared */
    }
    if (!missing_rows_may_have_crashed(r, s)) {
        known_server_checked(r, s);
    } else if (!k.relaxed && server_is_relaxed(r, s)) {
        known_server_alter(r, s->server_id, "SET relaxed = 1");
    }
}
