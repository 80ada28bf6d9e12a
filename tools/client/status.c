/* status.c: `holdfast status`: prints the verdict on whether commits are protected, and then
 * everything that explains it.
 *
 * Happy path: combine the answers to SHOW STATUS LIKE 'Holdfast_%' (of this node and of the
 * leader), SHOW CLUSTER MEMBERS, SHOW CLUSTER REPLICAS and SHOW ALARMS.
 *
 * Failure modes: without the first answer there is no status. A server without these variables is
 * not a Holdfast node. If the node does not tell its members or replicas, the reason is printed in
 * their place. */
#include "tools/client/status.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* ALARM_SIZE: bytes. TITLE_WIDTH: characters. */
enum { ALARMS_MAX = 72, ALARM_SIZE = 1600, TITLE_WIDTH = 15 };

struct alarms {
    char text[ALARMS_MAX][ALARM_SIZE];
    size_t n;
};

/* A part of the status, which has its own statement. */
struct part {
    struct result rows;
    struct errmsg em; /* why there are no rows; "": no error */
};

struct report {
    struct result own; /* the answer of the node that was asked */
    struct part leader, members, replicas, stored_alarms;
    const struct result *status; /* the leader's answer, if there is one; otherwise `own` */
    struct alarms alarms;
};

const char *status_get(const struct result *status, const char *name)
{
    return rows_find(status, "Holdfast_", name);
}

/* Like status_get, but returns "" instead of NULL. */
const char *status_get_text(const struct result *status, const char *name)
{
    const char *value = status_get(status, name);
    return value ? value : "";
}

static const char *status_null_if_empty(const char *text)
{
    return text && text[0] ? text : NULL;
}

/* ---- the source ---- */

/* What is shown about the source: first status variables, whose old_name is NULL, then columns of
 * SHOW REPLICA STATUS. `old_name` is the name of the column on older servers. */
static const struct {
    const char *name, *old_name, *title, *key;
    enum { SHOWN_TEXT, SHOWN_NUMBER, SHOWN_BOOL } as;
} SOURCE_FIELDS[] = {
    {"source", NULL, "address", "address", SHOWN_TEXT},
    {"source_phase", NULL, "phase", "phase", SHOWN_TEXT},
    {"source_error", NULL, "last error", "error", SHOWN_TEXT},
    {"source_semi_sync", NULL, "semi-sync", "semi_sync", SHOWN_BOOL},
    {"source_status", NULL, "waits for ACK", "status", SHOWN_TEXT},
    {"source_gives_up", NULL, "gives up", "gives_up", SHOWN_TEXT},
    {"source_no_tx", NULL, "without ACK", "no_tx", SHOWN_NUMBER},
    {"source_checks", NULL, "settings", "checks", SHOWN_TEXT},
    {"source_identity", NULL, "copy", "copy", SHOWN_TEXT},
    {"source_rewindable", NULL, "rewindable", "rewindable", SHOWN_TEXT},
    {"failover", NULL, "failover", "failover", SHOWN_TEXT},
    {"change", NULL, "last change", "change", SHOWN_TEXT},
    {"received_position", NULL, "received", "received", SHOWN_TEXT},
    {"committed_position", NULL, "committed", "committed", SHOWN_TEXT},
    {"ack_position", NULL, "acknowledged", "acknowledged", SHOWN_TEXT},
    {"acks", NULL, "ACKs sent", "acks", SHOWN_NUMBER},
    {"transactions", NULL, "transactions", "transactions", SHOWN_NUMBER},
    {"Source_User", "Master_User", "user", "user", SHOWN_TEXT},
    {"Replica_IO_State", "Slave_IO_State", "state", "state", SHOWN_TEXT},
    {"Replica_IO_Running", "Slave_IO_Running", "connected", "connected", SHOWN_TEXT},
    {"Source_UUID", "Master_UUID", "UUID", "uuid", SHOWN_TEXT},
    {"Source_Server_Id", "Master_Server_Id", "server id", "server_id", SHOWN_NUMBER},
    {"Source_SSL_Allowed", "Master_SSL_Allowed", "TLS", "tls", SHOWN_TEXT},
    {"Last_IO_Errno", "Last_IO_Errno", "error number", "error_number", SHOWN_NUMBER},
    {"Executed_Gtid_Set", "Gtid_IO_Pos", "GTIDs", "gtid_executed", SHOWN_TEXT},
};
enum { NFIELDS = sizeof SOURCE_FIELDS / sizeof SOURCE_FIELDS[0] };

/* Is there a field number i? Without `replica` there are only the status variables. */
static bool status_has_field(size_t i, const struct result *replica)
{
    return i < NFIELDS && (replica || !SOURCE_FIELDS[i].old_name);
}

static const char *status_field_value(size_t i, const struct result *status,
                                      const struct result *replica)
{
    if (!SOURCE_FIELDS[i].old_name) {
        return status_get(status, SOURCE_FIELDS[i].name);
    }
    const char *value = result_get(replica, 0, SOURCE_FIELDS[i].name);
    return value ? value : result_get(replica, 0, SOURCE_FIELDS[i].old_name);
}

void status_source_text(struct buf *b, unsigned indent, const struct result *status,
                        const struct result *replica)
{
    for (size_t i = 0; status_has_field(i, replica); i++) {
        const char *value = status_field_value(i, status, replica);
        bool none = SOURCE_FIELDS[i].old_name && SOURCE_FIELDS[i].as == SHOWN_NUMBER;
        if (value && !(none && strcmp(value, "0") == 0)) {
            out_pair(b, indent, TITLE_WIDTH, SOURCE_FIELDS[i].title, value);
        }
    }
}

void status_source_json(struct json *j, const struct result *status, const struct result *replica)
{
    for (size_t i = 0; status_has_field(i, replica); i++) {
        const char *value = status_field_value(i, status, replica);
        if (value && SOURCE_FIELDS[i].as == SHOWN_BOOL) {
            json_bool(j, SOURCE_FIELDS[i].key, value_is_yes(value));
        } else if (SOURCE_FIELDS[i].as == SHOWN_NUMBER) {
            json_number(j, SOURCE_FIELDS[i].key, value);
        } else {
            json_str(j, SOURCE_FIELDS[i].key, status_null_if_empty(value));
        }
    }
}

/* ---- alarms ---- */

static void __attribute__((format(printf, 2, 3)))
status_add_alarm(struct alarms *alarms, const char *fmt, ...)
{
    va_list ap;
    if (alarms->n < ALARMS_MAX) {
        va_start(ap, fmt);
        vsnprintf(alarms->text[alarms->n++], ALARM_SIZE, fmt, ap);
        va_end(ap);
    }
}

/* Adds the alarms that the cluster stores, unless they have ended and were acknowledged. */
static void status_add_stored_alarms(const struct result *kept, struct alarms *alarms)
{
    for (size_t i = 0; i < kept->nrows; i++) {
        const char *kind = rows_cell(kept, i, "Kind"), *since = rows_cell(kept, i, "Since"),
                   *until = rows_cell(kept, i, "Until");
        bool open = strcmp(rows_cell(kept, i, "State"), "open") == 0;
        bool moment = !open && strcmp(since, until) == 0;
        /* status_add_refused_replicas adds the refused replicas of all nodes */
        bool told = strcmp(kind, "replica_refused") == 0;
        if (!told && (open || !value_is_yes(rows_cell(kept, i, "Acknowledged")))) {
            status_add_alarm(
                alarms, "%s on %s %s %s%s%s: %s%s%s", kind, rows_cell(kept, i, "Source"),
                moment ? "at" : "since", since, open || moment ? "" : " until ",
                open     ? ", ongoing"
                : moment ? ""
                         : until,
                rows_cell(kept, i, "Text"), open ? "" : ". To acknowledge it: holdfast alarm ack ",
                open ? "" : rows_cell(kept, i, "Id"));
        }
    }
}

/* Adds what the members report about themselves. The list of members already shows which one is
 * unreachable. */
static void status_add_member_notes(const struct result *members, struct alarms *alarms)
{
    for (size_t i = 0; i < members->nrows; i++) {
        const char *note = rows_cell(members, i, "Note");
        if (note[0] && strcmp(rows_cell(members, i, "State"), "unreachable") != 0) {
            status_add_alarm(alarms, "node %s: %s", rows_cell(members, i, "Id"), note);
        }
    }
}

/* Adds the refused logins of replicas. If the password of an account is changed, its replicas keep
 * their old connections, and are refused at the next login. */
static void status_add_refused_replicas(const struct result *replicas, struct alarms *alarms)
{
    for (size_t i = 0; i < replicas->nrows; i++) {
        if (strcmp(rows_cell(replicas, i, "State"), "refused") == 0) {
            status_add_alarm(
                alarms,
                "node %s refuses the login of %s from %s since %s. If it is a replica, set the account's new password there and start replication again",
                rows_cell(replicas, i, "Node"), rows_cell(replicas, i, "Account"),
                rows_cell(replicas, i, "Address"), rows_cell(replicas, i, "Since"));
        }
    }
}

/* Adds an alarm if a check of the source's settings failed. The node sums up the checks like this:
 * "2 critical, 1 warn, 0 unknown, 10 ok". */
static void status_add_settings_alarm(const struct result *status, struct alarms *alarms)
{
    const char *checks = status_get_text(status, "source_checks");
    const char *warn = strstr(checks, ", ");
    if (checks[0] && (checks[0] != '0' || (warn && warn[2] != '0'))) {
        status_add_alarm(alarms, "settings of %s: %s. Run: holdfast source check",
                         status_get_text(status, "source"), checks);
    }
}

/* Finds what somebody has to act on according to the status variables. */
static void status_find_alarms(const struct result *status, struct alarms *alarms)
{
    const char *source = status_get_text(status, "source"),
               *phase = status_get_text(status, "source_phase");
    const char *error = status_get_text(status, "source_error");
    alarms->n = 0;
    if (strcmp(status_get_text(status, "leader_id"), "0") == 0) {
        status_add_alarm(alarms,
                         "the cluster has no leader: no ACKs are sent, commits on the source wait. "
                         "To let them continue unprotected: holdfast source release --target-user "
                         "USER");
    }
    if (!source[0]) {
        return;
    }
    if (status_get_text(status, "change_alarm")[0]) {
        status_add_alarm(alarms, "%s", status_get_text(status, "change_alarm"));
    }
    if (strstr(status_get_text(status, "protected_reason"), "the master is being changed")) {
        return;
    }
    if (strstr(status_get_text(status, "failover"), "not possible") ||
        strstr(status_get_text(status, "failover"), ", but ")) {
        status_add_alarm(alarms, "a failover is %s", status_get_text(status, "failover"));
    }
    bool streaming = strcasecmp(phase, "streaming") == 0;
    if (strcasecmp(phase, "off") == 0) {
        if (strcmp(status_get_text(status, "node_id"), status_get_text(status, "leader_id")) == 0) {
            /* Only on the leader does "off" mean stopped: the other nodes never follow the
             * source. */
            status_add_alarm(
                alarms,
                "%s is not followed: it was stopped. To protect it: holdfast source protect %s. To only follow it: holdfast source start",
                source, source);
        }
    } else if (strcasecmp(phase, "not following") == 0) {
        /* the follow rule (docs/internals/architecture.md) forbids it, so another attempt does not
         * help */
        status_add_alarm(alarms, "not following %s: %s", source,
                         error[0] ? error : "the node does not say why");
    } else if (error[0] && !streaming) {
        /* An error is shown only while no events come from the source. Otherwise it is an old
         * one. */
        bool dead = strncmp(error, "cannot connect", strlen("cannot connect")) == 0;
        status_add_alarm(
            alarms, "source %s: %s%s", source, error,
            dead
                ? ". Start that server again if its data is intact. If it is lost for good, make a replica the master: holdfast source promote HOST"
                : "");
    }
    if (strstr(status_get_text(status, "protected_reason"), "Access denied")) {
        status_add_alarm(
            alarms,
            "%s refuses the cluster's login. If the password of its account was changed there: holdfast source set password=-",
            source);
    }
    if (status_get_text(status, "source_alarm")[0]) {
        status_add_alarm(alarms, "%s", status_get_text(status, "source_alarm"));
    }
    status_add_settings_alarm(status, alarms);
}

/* ---- text ---- */

void status_verdict(struct buf *b, const struct result *status)
{
    const char *reason = status_get_text(status, "protected_reason"),
               *since = status_get_text(status, "protected_since");
    if (value_is_yes(status_get(status, "protected"))) {
        buf_str(b, "protected: yes");
        if (status_get_text(status, "protected_but")[0]) {
            out_text(b, ", but ", status_get_text(status, "protected_but"), "");
        }
        buf_str(b, "\n");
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

static void status_put_part(struct buf *b, const char *title, const struct part *part)
{
    buf_printf(b, "\n%s:\n", title);
    if (part->em.text[0]) {
        out_text(b, "  unknown: ", part->em.text, "\n");
    } else if (part->rows.nrows == 0) {
        buf_str(b, "  none\n");
    } else {
        out_table(b, &part->rows, TITLES_HUMAN, 2);
    }
}

static void status_put_node(struct buf *b, const struct result *status)
{
    const char *leader = status_get_text(status, "leader_id");
    bool none = !leader[0] || strcmp(leader, "0") == 0;
    out_pair(b, 0, TITLE_WIDTH, "node", status_get_text(status, "node_id"));
    out_pair(b, 0, TITLE_WIDTH, "version", status_get_text(status, "version"));
    out_pair(b, 0, TITLE_WIDTH, "leader", none ? "none" : leader);
    out_pair(b, 0, TITLE_WIDTH, "term", status_get_text(status, "term"));
    out_pair(b, 0, TITLE_WIDTH, "applied index", status_get_text(status, "applied_index"));
    out_pair(b, 0, TITLE_WIDTH, "GTIDs", status_get_text(status, "gtid_executed"));
}

static void status_print_text(struct buf *b, const struct report *r)
{
    const struct result *status = r->status;
    status_verdict(b, status);
    buf_str(b, "\n");
    status_put_node(b, &r->own);
    status_put_part(b, "Members", &r->members);
    buf_str(b, "\nSource:\n");
    if (status_get_text(status, "source")[0]) {
        status_source_text(b, 2, status, NULL);
    } else {
        buf_str(b, "  none is set (holdfast source set host=... user=... password=-)\n");
    }
    status_put_part(b, "Replicas", &r->replicas);
    buf_str(b, "\nAlarms:\n");
    for (size_t i = 0; i < r->alarms.n; i++) {
        out_text(b, "  ", r->alarms.text[i], "\n");
    }
    if (r->alarms.n == 0) {
        buf_str(b, "  none\n");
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

static void status_print_json(struct buf *b, const struct report *r)
{
    const struct result *own = &r->own, *status = r->status;
    struct json j = json_begin(b, '{');
    json_bool(&j, "protected", value_is_yes(status_get(status, "protected")));
    json_str(&j, "protected_since", status_null_if_empty(status_get(status, "protected_since")));
    json_str(&j, "protected_reason", status_null_if_empty(status_get(status, "protected_reason")));
    json_str(&j, "protected_but", status_null_if_empty(status_get(status, "protected_but")));
    json_number(&j, "node_id", status_get(own, "node_id"));
    json_str(&j, "version", status_get(own, "version"));
    json_number(&j, "leader_id", status_get(own, "leader_id"));
    json_number(&j, "term", status_get(own, "term"));
    json_number(&j, "applied_index", status_get(own, "applied_index"));
    json_str(&j, "gtid_executed", status_get_text(own, "gtid_executed"));
    status_json_part(&j, "members", "members_error", &r->members);
    if (status_get_text(status, "source")[0]) {
        json_open(&j, "source", '{');
        status_source_json(&j, status, NULL);
        json_close(&j, '}');
    } else {
        json_str(&j, "source", NULL);
    }
    status_json_part(&j, "replicas", "replicas_error", &r->replicas);
    json_open(&j, "alarms", '[');
    for (size_t i = 0; i < r->alarms.n; i++) {
        json_str(&j, NULL, r->alarms.text[i]);
    }
    json_close(&j, ']');
    json_end(&j, '}');
}

/* ---- the command ---- */

static int status_read_part(struct node *node, const char *sql, struct part *part)
{
    int rv = node_try(node, sql, &part->rows);
    (void)err_set(&part->em, E_PEER, "%s", node->error);
    return node->error_number ? OUTCOME_OK : node_report(node, rv);
}

/* Prints whether commits are protected, and the alarms. Returns an exit status like that of Nagios
 * plugins. */
static int status_print_check(struct buf *out, const struct result *status,
                              const struct alarms *alarms)
{
    enum { CHECK_OK, CHECK_WARNING, CHECK_CRITICAL };
    static const char *const words[] = {"OK", "WARNING", "CRITICAL"};
    bool protected = value_is_yes(status_get(status, "protected"));
    int state = !protected                                                 ? CHECK_CRITICAL
                : alarms->n || status_get_text(status, "protected_but")[0] ? CHECK_WARNING
                                                                           : CHECK_OK;
    buf_printf(out, "HOLDFAST %s - ", words[state]);
    status_verdict(out, status);
    for (size_t i = 0; i < alarms->n; i++) {
        out_text(out, "", alarms->text[i], "\n");
    }
    return state;
}

int status_show(struct node *node, enum status_form form, struct buf *out)
{
    struct report r = {.own = rows_new(),
                       .leader.rows = rows_new(),
                       .members.rows = rows_new(),
                       .replicas.rows = rows_new(),
                       .stored_alarms.rows = rows_new()};
    int rv = node_query(node, "SHOW STATUS LIKE 'Holdfast_%'", &r.own);
    if (!rv && !status_get(&r.own, "protected")) {
        rv = report_error("this is not a Holdfast node: the server calls itself %s",
                          conn_version(node->conn));
    }
    /* Only the leader knows the source. Without a leader the answer of this node is used. */
    const char *id = status_get_text(&r.own, "leader_id");
    snprintf(r.leader.em.text, sizeof r.leader.em.text, "no leader");
    if (!rv && strcmp(id, "0") != 0 && strcmp(id, status_get_text(&r.own, "node_id")) != 0) {
        rv = status_read_part(node, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &r.leader);
    }
    rv = rv ? rv : status_read_part(node, "SHOW CLUSTER MEMBERS", &r.members);
    rv = rv ? rv : status_read_part(node, "SHOW CLUSTER REPLICAS", &r.replicas);
    rv = rv ? rv : status_read_part(node, "SHOW ALARMS", &r.stored_alarms);
    if (!rv) {
        r.status = r.leader.em.text[0] ? &r.own : &r.leader.rows;
        status_find_alarms(r.status, &r.alarms);
        status_add_stored_alarms(&r.stored_alarms.rows, &r.alarms);
        status_add_member_notes(&r.members.rows, &r.alarms);
        status_add_refused_replicas(&r.replicas.rows, &r.alarms);
        if (form == STATUS_AS_CHECK) {
            rv = status_print_check(out, r.status, &r.alarms);
        } else {
            (form == STATUS_AS_JSON ? status_print_json : status_print_text)(out, &r);
        }
    } else if (form == STATUS_AS_CHECK) {
        rv = 3; /* for monitoring systems 3 means "unknown", whatever the reason */
    }
    result_free(&r.own);
    result_free(&r.leader.rows);
    result_free(&r.members.rows);
    result_free(&r.replicas.rows);
    result_free(&r.stored_alarms.rows);
    return rv;
}
