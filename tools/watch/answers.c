/* answers.c: what holdfast-watch answers for each path of a node.
 *
 * /livez and /readyz are for Kubernetes and load balancers. /livez succeeds if the node and its
 * disk answer. It does not fail for a lost majority or a lost source, because Kubernetes would then
 * restart the node and make things worse. /readyz succeeds if replicas can read from the node. The
 * text of an answer says what is wrong. If the node does not answer, the functions below return no
 * text, and http.c adds one. */
#include "tools/watch/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Seconds for which a write to the log's disk may hang: until the node gets no new replicas, and
 * until it counts as dead. */
constexpr int DISK_NOT_READY_S = 5;
constexpr int DISK_HANGS_S = 30;

#define NODE_STATUS "SHOW STATUS LIKE 'Holdfast_%'"

/* Reads the node's status, and returns the variable. NULL: the node does not answer, or has no such
 * variable; then the path's answer must be "unavailable". */
static const char *read_variable(struct watch *watch, enum status_variable variable,
                                 struct result *status)
{
    return node_query(&watch->node, NODE_STATUS, status) ? nullptr : status_value(status, variable);
}

static bool disk_hangs(const struct result *status, long limit, struct buf *text)
{
    long writing = strtol(status_shown(status, STATUS_log_writing), nullptr, 10);
    if (writing > limit) {
        buf_printf(text, "the log's disk has not answered for %ld s\n", writing);
    }
    return writing > limit;
}

[[nodiscard]] static int answer_alive(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    if (!read_variable(watch, STATUS_log_writing, &status) ||
        disk_hangs(&status, DISK_HANGS_S, text)) {
        return HTTP_UNAVAILABLE;
    }
    buf_str(text, "ok: the node answers, and so does its disk\n");
    return HTTP_OK;
}

[[nodiscard]] static int answer_ready(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    const char *joining = read_variable(watch, STATUS_joining, &status);
    if (!joining || disk_hangs(&status, DISK_NOT_READY_S, text)) {
        return HTTP_UNAVAILABLE;
    }
    if (watch->is_stopping || value_is_yes(joining)) {
        buf_str(text, watch->is_stopping ? "the node is stopping\n"
                                         : "the node is joining the cluster\n");
        return HTTP_UNAVAILABLE;
    }
    buf_str(text, "ok: replicas can read from this node\n");
    return HTTP_OK;
}

/* Why commits cannot rely on the node, by the answer to SHOW CLUSTER READINESS. NULL: they can. */
static const char *find_voter_trouble(const struct result *members)
{
    const char *trouble = "is not a voter";
    uint64_t stored = 0, committed = 0;
    bool has_leader = false;
    struct row_cursor in = {.rows = members};
    for (; in.row < members->nrows; in.row++) {
        if (row_is_yes(&in, READINESS_Self) && row_is_yes(&in, READINESS_Voter)) {
            trouble = row_text(&in, READINESS_Trouble);
            stored = row_number(&in, READINESS_Stored);
        }
        if (row_is_yes(&in, READINESS_Leader) && !row_text(&in, READINESS_Trouble)[0]) {
            has_leader = true;
            committed = row_number(&in, READINESS_Applied);
        }
    }
    return trouble[0]           ? trouble
           : !has_leader        ? "has no working leader; see holdfast status"
           : stored < committed ? "has not caught up"
                                : nullptr;
}

/* A rolling update waits for this answer before it stops the next node. */
[[nodiscard]] static int answer_voter(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(members);
    if (node_query(&watch->node, "SHOW CLUSTER READINESS", &members)) {
        return HTTP_UNAVAILABLE;
    }
    const char *trouble = watch->is_stopping ? "is stopping" : find_voter_trouble(&members);
    if (trouble) {
        buf_printf(text, "the node %s\n", trouble);
        return HTTP_UNAVAILABLE;
    }
    buf_str(text, "ok: the node is a voter, and has caught up\n");
    return HTTP_OK;
}

[[nodiscard]] static int answer_leader(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    const char *leader = read_variable(watch, STATUS_leader_id, &status);
    if (!leader) {
        return HTTP_UNAVAILABLE;
    }
    buf_printf(text, "the leader is node %s\n", strcmp(leader, "0") == 0 ? "(none)" : leader);
    return value_is_yes(status_value(&status, STATUS_leads)) ? HTTP_OK : HTTP_UNAVAILABLE;
}

bool watch_has_majority(struct watch *watch)
{
    LOCAL_RESULT(r);
    return !node_query(&watch->node, "SHOW STATUS LIKE 'Holdfast_voters%'", &r) &&
           strtoul(status_shown(&r, STATUS_voters_up), nullptr, 10) >
               strtoul(status_shown(&r, STATUS_voters), nullptr, 10) / 2;
}

/* A load balancer must tell "no" (404) from "unknown" (503). Only a majority can say no. While the
 * source is unknown, the load balancer asks other nodes, and keeps the last source. */
[[nodiscard]] static int answer_source(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(r);
    if (!watch_has_majority(watch) || node_try(&watch->node, "SHOW SOURCE", &r)) {
        buf_str(text, "unknown: no majority of the cluster answers\n");
        return HTTP_UNAVAILABLE;
    }
    watch->source_is_draining = value_is_yes(rows_text(&r, 0, SOURCE_Draining));
    buf_printf(text, "%s\n",
               r.nrows ? rows_text(&r, 0, SOURCE_Address) : "no server is the source now");
    return r.nrows ? HTTP_OK : HTTP_NOT_FOUND;
}

bool watch_names_source(const struct buf *source, const char *name)
{
    const uint8_t *colon = memrchr(source->data, ':', source->len);
    size_t n = strlen(name); /* `name` may be HOST:PORT, or HOST alone */
    return colon && (n == source->len - 1 || n == (size_t)(colon - source->data)) &&
           !memcmp(source->data, name, n);
}

[[nodiscard]] static int answer_topology(struct watch *watch, struct buf *text)
{
    LOCAL_TOPOLOGY(topology);
    if (topology_read(&watch->node, &topology)) {
        return HTTP_UNAVAILABLE;
    }
    topology_put_json(&topology, text);
    return HTTP_OK;
}

[[nodiscard]] static int answer_protected(struct watch *watch, struct buf *text)
{
    bool is_protected;
    (void)status_show_verdict(&watch->node, STATUS_AS_CHECK, text, &is_protected);
    return is_protected ? HTTP_OK : HTTP_UNAVAILABLE;
}

[[nodiscard]] static int answer_status(struct watch *watch, struct buf *text)
{
    return status_show(&watch->node, STATUS_AS_JSON, text) ? HTTP_UNAVAILABLE : HTTP_OK;
}

/* The rows of `holdfast history` and `holdfast alarm list`. A list that is unavailable is omitted.
 */
[[nodiscard]] static int answer_events(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(r);
    struct json j = json_begin(text, '{');
    if (!node_try(&watch->node, "SHOW SOURCE CHANGES", &r)) {
        json_rows(&j, "changes", &r);
        if (!node_try(&watch->node, "SHOW ALARMS", &r)) {
            json_rows(&j, "alarms", &r);
        }
    }
    json_end(&j, '}');
    return HTTP_OK;
}

static const char head_html[] = {
#embed "head.html" suffix(, 0)
};
static const char page_html[] = {
#embed "page.html" suffix(, 0)
};
static const char overview_html[] = {
#embed "overview.html" suffix(, 0)
};

[[nodiscard]] static int answer_page(struct watch *, struct buf *text)
{
    buf_printf(text, "%s%s", head_html, page_html);
    return HTTP_OK;
}

void watch_put_overview_page(struct buf *text)
{
    buf_printf(text, "%s%s", head_html, overview_html);
}

const struct path PATHS[] = {
    {"/", TYPE_HTML, answer_page, false},
    {"/status.json", TYPE_JSON, answer_status, false},
    {"/topology.json", TYPE_JSON, answer_topology, false},
    {"/history.json", TYPE_JSON, history_answer, false},
    {"/events.json", TYPE_JSON, answer_events, false},
    {"/metrics", TYPE_METRICS, metrics_of_node, false},
    {"/protected", TYPE_PLAIN, answer_protected, false},
    {"/livez", TYPE_PLAIN, answer_alive, true},
    {"/readyz", TYPE_PLAIN, answer_ready, true},
    {"/voter", TYPE_PLAIN, answer_voter, true},
    {"/leader", TYPE_PLAIN, answer_leader, true},
    {"/source", TYPE_PLAIN, answer_source, false},
};
const size_t PATHS_COUNT = sizeof PATHS / sizeof *PATHS;
