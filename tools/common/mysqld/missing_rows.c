/* missing_rows.c: detects replicas whose data may differ although their GTIDs match.
 *
 * Only the server itself is examined. Whatever it gets through another replica is in doubt. */
#include "tools/common/mysqld/missing_rows.h"

#include "protocol/admin/node_id.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/node_addresses.h"

#include <string.h>

/* clang-format off */
#define MSG_NO_LOG_UPDATES \
    "%s runs with log_slave_updates = OFF, so a replica that reads from it gets nothing more. Run holdfast replica rejoin for each such replica before you change that setting"
/* clang-format on */

bool missing_rows_is_marked(struct run *r, const struct server *s)
{
    if (known_server_find(r, s->server_id).status.data == DATA_SUSPECT) {
        return true;
    }
    /* A mark on the server_id 0, or on that of a node, says nothing about this server. */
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

bool missing_rows_needs_syncs(struct run *r, const struct server *s)
{
    /* MariaDB replicates lost rows again, but silently repeats DDL too. In managed mode no
     * operator would look at such a candidate before its promotion. */
    return s->dialect.gtids_can_outlive_rows || run_mode(r) == MODE_MANAGED;
}

bool missing_rows_may_lack_rows(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    return missing_rows_may_have_crashed(r, s) && (k.relaxed || known_server_skips_syncs(r, s)) &&
           missing_rows_needs_syncs(r, s);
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
    if (gtid_set_parse(imported, text, strlen(text), nullptr)) {
        run_fail_version(r, "gtid_imported");
    }
    return imported;
}

bool missing_rows_put_imported(struct run *r, const struct server *s, struct buf *gtids)
{
    constexpr int NAMED_MAX = 150; /* bytes of GTIDs */
    LOCAL_GTIDS(lacking) = missing_rows_imported(r);
    if (!s->has || gtid_set_subtract(lacking, s->has) || gtid_set_is_empty(lacking)) {
        return false;
    }

    gtid_lacking_print(lacking, s->has, NAMED_MAX, gtids);

    return true;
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
            found = found || !strcmp(rows_text(&r->rows, i, USER_User), s->source_user);
        }
    }
    return found;
}

static enum missing_rows missing_rows_check_upstream(struct run *r, const struct server *s)
{
    struct known_server k = known_server_find(r, s->source_id);
    struct nodes nodes;
    /* Without a source_id it has read nothing since its start. An old source that has not rejoined
     * has replicated nothing. */
    if (!s->channels || !s->source_id || known_server_is_source(r, &k) || k.status.replaced_by ||
        k.status.state == STATE_SOURCE || k.status.state == STATE_DEMOTING ||
        k.status.state == STATE_PROMOTING) {
        return MISSING_ROWS_NOTHING;
    }
    if (!k.address[0]) {
        return missing_rows_reads_from_node(r, s) ? MISSING_ROWS_NOTHING : MISSING_ROWS_UNKNOWN;
    }
    /* After a move, source_id is the former one until the server has connected. */
    return !nodes_read(r, s, &nodes) || nodes_find(&nodes, s->source) ? MISSING_ROWS_NOTHING
                                                                      : MISSING_ROWS_MARKED;
}

bool missing_rows_may_recur(struct run *r, struct server *s)
{
    if (missing_rows_has_cause(r, s) || missing_rows_check_upstream(r, s)) {
        return true;
    }
    if (missing_rows_reads_from_node(r, s) && run_sql(r, "SHOW USERS")) {
        for (size_t i = 0; i < r->rows.nrows; i++) {
            if (!strcmp(rows_text(&r->rows, i, USER_User), s->source_user) &&
                strcmp(rows_text(&r->rows, i, USER_Tables), "all") != 0) {
                return true;
            }
        }
    }
    return false;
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

/* MariaDB: does an alarm say that this server has committed without a binlog, as the source? */
static bool missing_rows_had_no_binlog(struct run *r, const struct server *s)
{
    LOCAL_RESULT(alarms);
    struct known_server k = known_server_find(r, s->server_id);
    if (run_ok(r) && node_try(r->node, "SHOW ALARMS", &alarms)) {
        run_fail_node(r, OUTCOME_FAILED);
    }
    for (size_t i = 0; i < alarms.nrows; i++) {
        const char *address = rows_text(&alarms, i, ALARM_Source);
        if (!strcmp(rows_text(&alarms, i, ALARM_From_gtid), ALARM_UNLOGGED) &&
            (!strcmp(address, s->name) || !strcmp(address, k.address))) {
            return true;
        }
    }
    return !run_ok(r);
}

enum missing_rows missing_rows_observe(struct run *r, struct server *s, uint32_t *suspect)
{
    struct known_server k = known_server_find(r, s->server_id);
    enum missing_rows found = MISSING_ROWS_MARKED;
    *suspect = 0;
    if (k.status.data == DATA_SUSPECT) {
        /* Marking it again invalidates the pass that would clear it. */
        *suspect = k.has_conclusive_pass && missing_rows_may_recur(r, s) ? s->server_id : 0;
        return MISSING_ROWS_MARKED;
    }
    if (server_is_source(r, s)) {
        return MISSING_ROWS_NOTHING;
    }
    if (missing_rows_own_transactions(r, s)) {
        report_warn("%s " OWN_ID_MAY_HAVE_SKIPPED_TEXT
                    ". It is not a candidate until holdfast verify has compared it",
                    s->name);
    } else if (!missing_rows_is_marked(r, s) && !strict_gtids_may_have_skipped(r, s) &&
               !(k.status.replaced_by && missing_rows_had_no_binlog(r, s)) &&
               !(s->channels && missing_rows_has_cause(r, s))) {
        found = missing_rows_check_upstream(r, s);
    }
    *suspect = found == MISSING_ROWS_MARKED ? s->server_id : 0;
    return found;
}

bool missing_rows_store(struct run *r, uint32_t suspect)
{
    return suspect ? known_server_suspect(r, suspect) : run_ok(r);
}

enum missing_rows missing_rows_check(struct run *r, struct server *s)
{
    uint32_t suspect;
    enum missing_rows found = missing_rows_observe(r, s, &suspect);
    missing_rows_store(r, suspect);
    return found;
}

bool missing_rows_check_before_move(struct run *r, struct server *s)
{
    enum missing_rows missed = missing_rows_check(r, s);
    if (missed == MISSING_ROWS_UNKNOWN) {
        report_warn(
            "%s replicates through another replica. It is not a candidate until holdfast verify has compared it",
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
    report_warn(MSG_NO_LOG_UPDATES, old->name);
    bool was_quick = r->connect_quickly;
    r->connect_quickly = true;
    for (size_t i = 0; i < known_servers_count(r) && run_ok(r); i++) {
        const struct known_server *k = &r->servers[i];
        LOCAL_SERVER(s);
        if (!k->address[0] || k->server_id == old->server_id || known_server_is_source(r, k)) {
            continue;
        }
        struct attempt attempt = run_attempt(r);
        if (!server_open(r, &s, k->address)) {
            run_recover(r, attempt, "cannot determine whether a server reads from the old source");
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
    } else if (!k.relaxed && known_server_skips_syncs(r, s)) {
        known_server_alter(r, s->server_id, "SET relaxed = 1");
    }
}
