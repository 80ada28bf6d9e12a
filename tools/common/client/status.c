/* status.c: `holdfast status`: prints whether clients can write and whether commits are protected,
 * and then everything that explains it. It judges nothing itself: the verdict and the problems are
 * the nodes'.
 *
 * Happy path: combine the answers to SHOW STATUS LIKE 'Holdfast_%' (of this node and of the
 * leader), SHOW PROBLEMS, SHOW TOPOLOGY, and the lists of members, servers and replicas.
 *
 * Failure modes: without the first answer there is no status. A server without these variables is
 * not a Holdfast node. If the node does not report its problems, members or replicas, the reason is
 * printed in their place, and --check never says OK. */
#include "tools/common/client/status_impl.h"

#include "protocol/admin/problem_kinds.h"
#include "tools/common/client/headline.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

const char *status_value(const struct result *status, enum status_variable variable)
{
    return rows_find(status, "", STATUS_NAMES[variable]);
}

static bool status_is_protected(const struct result *status)
{
    return value_is_yes(status_value(status, STATUS_protected));
}

const char *status_time(const struct result *status, enum status_variable variable,
                        char text[TIME_SIZE])
{
    time_t seconds = (time_t)strtoull(status_shown(status, variable), nullptr, 10);
    struct tm tm;
    return seconds && strftime(text, TIME_SIZE, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &tm))
               ? text
               : nullptr;
}

/* ---- JSON ---- */

static void status_json_part(struct json *j, const char *key, const char *error_key,
                             const struct part *part)
{
    if (part->em.text[0]) {
        json_str(j, key, nullptr);
        json_str(j, error_key, part->em.text);
    } else {
        json_rows(j, key, &part->rows);
    }
}

static void status_json_survival(struct json *j, const struct result *status)
{
    json_open(j, "survives", '{');
    status_json_str(j, "text", status, STATUS_survives);
    json_number(j, "nodes", status_value(status, STATUS_survives_nodes));
    status_json_bool(j, "site_loss_keeps_commits", status, STATUS_site_loss_keeps_commits);
    status_json_bool(j, "site_loss_goes_on", status, STATUS_site_loss_goes_on);
    json_close(j, '}');
}

static void status_json_archive(struct json *j, const struct result *status)
{
    char time[TIME_SIZE];
    if (!status_shown(status, STATUS_archive)[0]) {
        json_str(j, "archive", nullptr);
        return;
    }
    json_open(j, "archive", '{');
    status_json_str(j, "url", status, STATUS_archive);
    json_str(j, "first_recoverable", status_time(status, STATUS_archive_first, time));
    json_str(j, "last_recoverable", status_time(status, STATUS_archive_last, time));
    json_number(j, "lag_bytes", status_value(status, STATUS_archive_lag_bytes));
    json_number(j, "lag_seconds", status_value(status, STATUS_archive_lag_seconds));
    json_close(j, '}');
}

static void status_json_backups(struct json *j, const struct result *status)
{
    char time[TIME_SIZE];
    if (!status_shown(status, STATUS_backup_last)[0]) {
        json_str(j, "backups", nullptr);
        return;
    }
    json_open(j, "backups", '{');
    json_str(j, "restorable_from", status_time(status, STATUS_restorable_from, time));
    json_str(j, "restorable_to", status_time(status, STATUS_restorable_to, time));
    json_str(j, "last_backup", status_time(status, STATUS_backup_last, time));
    json_str(j, "last_rehearsal", status_time(status, STATUS_backup_rehearsed, time));
    json_close(j, '}');
}

static void status_json_waivers(struct json *j, const char *names)
{
    json_open(j, "waivers", '[');
    while (names && *names) {
        size_t n = strcspn(names, ",");
        json_text(j, nullptr, names, n);
        names += n + strspn(names + n, ", ");
    }
    json_close(j, ']');
}

static void status_json_servers(struct json *j, const struct result *servers)
{
    json_open(j, "servers", '[');
    for (size_t i = 0; i < servers->nrows; i++) {
        json_open(j, nullptr, '{');
        json_number(j, "server_id", rows_value(servers, i, SERVER_Server_id));
        json_str(j, "address", rows_value(servers, i, SERVER_Address));
        json_str(j, "state", rows_value(servers, i, SERVER_State));
        json_number(j, "rank", rows_value(servers, i, SERVER_Rank));
        json_close(j, '}');
    }
    json_close(j, ']');
}

void status_json_writes(struct json *j, const struct result *status)
{
    json_open(j, "writes", '{');
    json_str(j, "state", WRITES_STATE_NAMES[headline_writes_state(status)]);
    status_json_str(j, "cause", status, STATUS_writes_cause);
    status_json_str(j, "reason", status, STATUS_writes_reason);
    json_number(j, "seconds", headline_writes_seconds(status));
    json_number(j, "session", status_shown(status, STATUS_writes_session));
    status_json_str(j, "account", status, STATUS_writes_account);
    status_json_bool(j, "guessed", status, STATUS_writes_guessed);
    json_close(j, '}');
}

static void status_print_json(struct buf *b, const struct report *r)
{
    const struct result *own = &r->own, *status = r->status;
    struct json j = json_begin(b, '{');
    json_bool(&j, "protected", status_is_protected(status));
    status_json_str(&j, "protected_since", status, STATUS_protected_since);
    status_json_str(&j, "protected_reason", status, STATUS_protected_reason);
    status_json_str(&j, "protected_but", status, STATUS_protected_but);
    status_json_writes(&j, status);
    json_bool(&j, "probe", value_is_yes(status_shown(status, STATUS_probe)));
    json_number(&j, "proof_age_seconds", status_shown(status, STATUS_proof_age_seconds));
    json_str(&j, "barrier", rows_find(status, "Holdfast_", "barrier"));
    json_str(&j, "mode", rows_find(status, "Holdfast_", "mode"));
    status_json_waivers(&j, rows_find(status, "Holdfast_", "waivers"));
    status_json_part(&j, "problems", "problems_error", &r->problems);
    json_number(&j, "node_id", status_value(own, STATUS_node_id));
    json_str(&j, "version", status_value(own, STATUS_version));
    json_number(&j, "leader_id", status_value(own, STATUS_leader_id));
    json_number(&j, "term", status_value(own, STATUS_term));
    json_number(&j, "applied_index", status_value(own, STATUS_applied_index));
    json_str(&j, "gtid_executed", status_value(own, STATUS_gtid_executed));
    status_json_survival(&j, status);
    status_json_part(&j, "members", "members_error", &r->members);
    if (status_shown(status, STATUS_source)[0]) {
        json_open(&j, "source", '{');
        status_source_json(&j, status, nullptr);
        json_close(&j, '}');
    } else {
        json_str(&j, "source", nullptr);
    }
    status_json_archive(&j, status);
    status_json_backups(&j, status);
    status_json_servers(&j, &r->servers.rows);
    status_json_part(&j, "replicas", "replicas_error", &r->replicas);
    json_end(&j, '}');
}

/* ---- for monitoring systems ---- */

enum status_check status_judge(const struct result *status, const struct result *problems)
{
    const char *writes = status_shown(status, STATUS_writes);
    if (!strcmp(writes, WRITES_STATE_NAMES[WRITES_DOWN])) {
        return CHECK_IS_CRITICAL;
    }
    if (!problems) {
        return status_is_protected(status) ? CHECK_IS_UNKNOWN : CHECK_IS_CRITICAL;
    }
    for (size_t i = 0; i < problems->nrows; i++) {
        if (strcmp(rows_text(problems, i, PROBLEM_Severity), SEVERITY_WARNING) != 0) {
            return CHECK_IS_CRITICAL;
        }
    }
    /* The statement has a warning for each member whose problems are missing. Without a critical
     * problem, the verdict is missing only for the moment of an election or a switchover. */
    bool warns = problems->nrows || problems->warnings || !status_is_protected(status) ||
                 !strcmp(writes, WRITES_STATE_NAMES[WRITES_SLOW]);
    return warns ? CHECK_IS_WARNING : CHECK_IS_OK;
}

void status_begin_check(struct buf *out, enum status_check state)
{
    static const char *const words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    buf_printf(out, "HOLDFAST %s - ", words[state]);
}

static enum status_check status_print_check(struct buf *out, const struct report *r)
{
    enum status_check state = status_judge(r->status,
                                           r->problems.em.text[0] ? nullptr : &r->problems.rows);
    status_begin_check(out, state);
    headline_put_writes(out, r->status);
    buf_str(out, "; ");
    headline_put(out, r->status, r->problems.em.text[0] ? nullptr : &r->problems.rows);
    if (r->problems.em.text[0]) {
        out_text(out, "  the problems are unknown: ", r->problems.em.text, "\n");
    }
    if (r->problems.rows.warnings) {
        buf_str(out, "  a member does not answer, so its problems are unknown\n");
    }
    status_put_problems(out, &r->problems.rows, SIZE_MAX);
    return state;
}

/* ---- the command ---- */

[[nodiscard]] static int status_read_part(struct node *node, const char *sql, struct part *part)
{
    int rv = node_try(node, sql, &part->rows);
    (void)err_set(&part->em, E_PEER, "%s", node->error);
    return node->error_number ? OUTCOME_OK : node_report(node, rv);
}

[[nodiscard]] static int status_read(struct node *node, enum status_form form, struct report *r)
{
    int rv = node_query(node, "SHOW STATUS LIKE 'Holdfast_%'", &r->own);
    if (rv) {
        return rv;
    }
    const char *leader = status_value(&r->own, STATUS_leader_id),
               *self = status_value(&r->own, STATUS_node_id);
    if (!status_value(&r->own, STATUS_protected) || !leader || !self) {
        return report_error(ERROR_not_a_node,
                            "this is not a Holdfast node: the server identifies itself as %s",
                            conn_version(node->conn));
    }
    /* Only the leader knows the source. Without a leader the answer of this node is used. */
    r->status = &r->own;
    if (strcmp(leader, "0") != 0 && strcmp(leader, self) != 0) {
        rv = status_read_part(node, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &r->leader);
        r->status = r->leader.rows.nrows ? &r->leader.rows : &r->own;
    }
    rv = rv ? rv : status_read_part(node, "SHOW PROBLEMS", &r->problems);
    if (form == STATUS_AS_CHECK) {
        return rv;
    }
    rv = rv ? rv : status_read_part(node, "SHOW CLUSTER MEMBERS", &r->members);
    /* Only the leader answers this. Do not wait for one that is missing or has just been silent. */
    if (!rv && (r->leader.rows.nrows || value_is_yes(status_value(&r->own, STATUS_leads)))) {
        rv = status_read_part(node, "SHOW SERVERS", &r->servers);
    }
    if (!rv && form != STATUS_AS_TEXT) {
        rv = status_read_part(node, "SHOW CLUSTER REPLICAS", &r->replicas);
    }
    if (!rv && form != STATUS_AS_JSON) {
        rv = status_read_part(node, "SHOW TOPOLOGY", &r->topology);
    }
    return rv;
}

int status_show_verdict(struct node *node, enum status_form form, struct buf *out,
                        bool *is_protected)
{
    struct report r = {.own = rows_new(),
                       .leader.rows = rows_new(),
                       .problems.rows = rows_new(),
                       .members.rows = rows_new(),
                       .servers.rows = rows_new(),
                       .topology.rows = rows_new(),
                       .replicas.rows = rows_new()};
    int rv = status_read(node, form, &r);
    if (is_protected) {
        *is_protected = !rv && status_is_protected(r.status);
    }
    if (form == STATUS_AS_CHECK) {
        rv = (int)(rv ? CHECK_IS_UNKNOWN : status_print_check(out, &r));
    } else if (!rv) {
        (form == STATUS_AS_JSON ? status_print_json : status_print_summary)(out, &r);
        if (form == STATUS_AS_VERBOSE_TEXT) {
            status_print_details(out, &r);
        }
    }
    result_free(&r.own);
    result_free(&r.servers.rows);
    result_free(&r.topology.rows);
    result_free(&r.leader.rows);
    result_free(&r.problems.rows);
    result_free(&r.members.rows);
    result_free(&r.replicas.rows);
    return rv;
}
