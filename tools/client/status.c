/* status.c: `holdfast status`: prints the verdict on whether commits are protected, and then
 * everything that explains it. It judges nothing itself: the verdict and the problems are the
 * nodes'.
 *
 * Happy path: combine the answers to SHOW STATUS LIKE 'Holdfast_%' (of this node and of the
 * leader), SHOW PROBLEMS, SHOW CLUSTER MEMBERS and SHOW CLUSTER REPLICAS.
 *
 * Failure modes: without the first answer there is no status. A server without these variables is
 * not a Holdfast node. If the node does not tell its problems, members or replicas, the reason is
 * printed in their place, and --check never says OK. */
#include "tools/client/status.h"

#include "protocol/admin/problem_kinds.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { TIME_SIZE = 32 };

/* A part of the status, which has its own statement. */
struct part {
    struct result rows;
    struct errmsg em; /* why there are no rows; "": no error */
};

struct report {
    struct result own; /* the answer of the node that was asked */
    struct part leader, problems, members, replicas;
    const struct result *status; /* the leader's answer, if there is one; otherwise `own` */
};

const char *status_value(const struct result *status, enum status_variable variable)
{
    return rows_find(status, "", STATUS_NAMES[variable]);
}

static bool status_is_protected(const struct result *status)
{
    return value_is_yes(status_value(status, STATUS_protected));
}

/* ---- text ---- */

void status_verdict(struct buf *b, const struct result *status)
{
    const char *reason = status_shown(status, STATUS_protected_reason),
               *since = status_shown(status, STATUS_protected_since),
               *weakness = status_shown(status, STATUS_protected_but);
    if (status_is_protected(status)) {
        out_text(b, weakness[0] ? "protected: yes, but " : "protected: yes", weakness, "\n");
        return;
    }
    buf_str(b, "protected: no");
    if (since[0]) {
        out_text(b, " since ", since, "");
    }
    if (reason[0]) {
        out_text(b, " (", reason, ")");
    }
    buf_str(b, "\n");
}

/* Prints the title of a part. False: the part has no rows, and the reason was printed too. */
static bool status_begin_part(struct buf *b, const char *title, const struct part *part)
{
    buf_printf(b, "\n%s:\n", title);
    if (part->em.text[0]) {
        out_text(b, "  unknown: ", part->em.text, "\n");
    } else if (part->rows.nrows == 0) {
        buf_str(b, "  none\n");
    }
    return part->rows.nrows > 0;
}

static void status_put_problems(struct buf *b, const struct result *problems)
{
    for (size_t i = 0; i < problems->nrows; i++) {
        const char *command = rows_cell(problems, i, "Command");
        out_text(b, "  ", rows_cell(problems, i, "Severity"), ": ");
        out_text(b, "", rows_cell(problems, i, "Kind"), " (");
        out_text(b, "", rows_cell(problems, i, "Subject"), ")");
        out_text(b, " since ", rows_cell(problems, i, "Since"), "\n");
        out_text(b, "    ", rows_cell(problems, i, "Text"), "\n");
        out_text(b, "    ", rows_cell(problems, i, "Action"), command[0] ? ":\n" : ".\n");
        if (command[0]) {
            out_text(b, "      ", command, "\n");
        }
    }
}

static void status_put_node(struct buf *b, const struct result *status)
{
    const char *leader = status_shown(status, STATUS_leader_id);
    const unsigned width = STATUS_TITLE_WIDTH;
    out_pair(b, 0, width, "node", status_shown(status, STATUS_node_id));
    out_pair(b, 0, width, "version", status_shown(status, STATUS_version));
    out_pair(b, 0, width, "leader", strcmp(leader, "0") == 0 ? "none" : leader);
    out_pair(b, 0, width, "term", status_shown(status, STATUS_term));
    out_pair(b, 0, width, "applied index", status_shown(status, STATUS_applied_index));
    out_pair(b, 0, width, "GTIDs", status_shown(status, STATUS_gtid_executed));
}

/* The variable has seconds since 1970. NULL: it is unknown. */
static const char *status_time(const struct result *status, enum status_variable variable,
                               char text[TIME_SIZE])
{
    time_t seconds = (time_t)strtoull(status_shown(status, variable), NULL, 10);
    struct tm tm;
    return seconds && strftime(text, TIME_SIZE, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &tm))
               ? text
               : NULL;
}

static void status_put_archive(struct buf *b, const struct result *status)
{
    char first[TIME_SIZE], last[TIME_SIZE];
    const unsigned width = STATUS_TITLE_WIDTH;
    buf_str(b, "\nArchive:\n");
    out_pair(b, 2, width, "URL", status_shown(status, STATUS_archive));
    out_pair(b, 2, width, "restores from", status_time(status, STATUS_archive_first, first));
    out_pair(b, 2, width, "restores to", status_time(status, STATUS_archive_last, last));
    out_pair(b, 2, width, "lag (s)", status_shown(status, STATUS_archive_lag_seconds));
}

static void status_print_text(struct buf *b, const struct report *r)
{
    status_verdict(b, r->status);
    buf_str(b, "\n");
    status_put_node(b, &r->own);
    out_pair(b, 0, STATUS_TITLE_WIDTH, "survives", status_shown(r->status, STATUS_survives));
    if (status_begin_part(b, "Members", &r->members)) {
        out_table(b, &r->members.rows, TITLES_HUMAN, 2);
    }
    buf_str(b, "\nSource:\n");
    if (status_shown(r->status, STATUS_source)[0]) {
        status_source_text(b, 2, r->status, NULL);
    } else {
        buf_str(b, "  none is set\n");
    }
    if (status_shown(r->status, STATUS_archive)[0]) {
        status_put_archive(b, r->status);
    }
    if (status_begin_part(b, "Replicas", &r->replicas)) {
        out_table(b, &r->replicas.rows, TITLES_HUMAN, 2);
    }
    if (status_begin_part(b, "Problems", &r->problems)) {
        status_put_problems(b, &r->problems.rows);
    }
}

/* ---- JSON ---- */

static void status_json_part(struct json *j, const char *key, const char *error_key,
                             const struct part *part)
{
    if (part->em.text[0]) {
        json_str(j, key, NULL);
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
        json_str(j, "archive", NULL);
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

static void status_print_json(struct buf *b, const struct report *r)
{
    const struct result *own = &r->own, *status = r->status;
    struct json j = json_begin(b, '{');
    json_bool(&j, "protected", status_is_protected(status));
    status_json_str(&j, "protected_since", status, STATUS_protected_since);
    status_json_str(&j, "protected_reason", status, STATUS_protected_reason);
    status_json_str(&j, "protected_but", status, STATUS_protected_but);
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
        status_source_json(&j, status, NULL);
        json_close(&j, '}');
    } else {
        json_str(&j, "source", NULL);
    }
    status_json_archive(&j, status);
    status_json_part(&j, "replicas", "replicas_error", &r->replicas);
    json_end(&j, '}');
}

/* ---- for monitoring systems ---- */

enum status_check status_judge(const struct result *status, const struct result *problems)
{
    if (!status_is_protected(status)) {
        return CHECK_IS_CRITICAL;
    }
    if (!problems) {
        return CHECK_IS_UNKNOWN;
    }
    for (size_t i = 0; i < problems->nrows; i++) {
        if (strcmp(rows_cell(problems, i, "Severity"), SEVERITY_WARNING) != 0) {
            return CHECK_IS_CRITICAL;
        }
    }
    /* The statement has a warning for each member whose problems are missing. */
    return problems->nrows || problems->warnings ? CHECK_IS_WARNING : CHECK_IS_OK;
}

void status_begin_check(struct buf *out, enum status_check state)
{
    static const char *const words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    buf_printf(out, "HOLDFAST %s - ", words[state]);
}

static enum status_check status_print_check(struct buf *out, const struct report *r)
{
    enum status_check state = status_judge(r->status,
                                           r->problems.em.text[0] ? NULL : &r->problems.rows);
    status_begin_check(out, state);
    status_verdict(out, r->status);
    if (r->problems.em.text[0]) {
        out_text(out, "  the problems are unknown: ", r->problems.em.text, "\n");
    }
    if (r->problems.rows.warnings) {
        buf_str(out, "  a member does not answer, so its problems are unknown\n");
    }
    status_put_problems(out, &r->problems.rows);
    return state;
}

/* ---- the command ---- */

static int status_read_part(struct node *node, const char *sql, struct part *part)
{
    int rv = node_try(node, sql, &part->rows);
    (void)err_set(&part->em, E_PEER, "%s", node->error);
    return node->error_number ? OUTCOME_OK : node_report(node, rv);
}

static int status_read(struct node *node, enum status_form form, struct report *r)
{
    int rv = node_query(node, "SHOW STATUS LIKE 'Holdfast_%'", &r->own);
    if (rv) {
        return rv;
    }
    const char *leader = status_value(&r->own, STATUS_leader_id),
               *self = status_value(&r->own, STATUS_node_id);
    if (!status_value(&r->own, STATUS_protected) || !leader || !self) {
        return report_error("this is not a Holdfast node: the server calls itself %s",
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
    return rv ? rv : status_read_part(node, "SHOW CLUSTER REPLICAS", &r->replicas);
}

int status_show_verdict(struct node *node, enum status_form form, struct buf *out,
                        bool *is_protected)
{
    struct report r = {.own = rows_new(),
                       .leader.rows = rows_new(),
                       .problems.rows = rows_new(),
                       .members.rows = rows_new(),
                       .replicas.rows = rows_new()};
    int rv = status_read(node, form, &r);
    if (is_protected) {
        *is_protected = !rv && status_is_protected(r.status);
    }
    if (form == STATUS_AS_CHECK) {
        rv = (int)(rv ? CHECK_IS_UNKNOWN : status_print_check(out, &r));
    } else if (!rv) {
        (form == STATUS_AS_JSON ? status_print_json : status_print_text)(out, &r);
    }
    result_free(&r.own);
    result_free(&r.leader.rows);
    result_free(&r.problems.rows);
    result_free(&r.members.rows);
    result_free(&r.replicas.rows);
    return rv;
}
