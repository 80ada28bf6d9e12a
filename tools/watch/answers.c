/* answers.c: what holdfast-watch answers for each path.
 *
 * /livez and /readyz are for Kubernetes and load balancers. /livez succeeds if the node and its
 * disk answer. It does not fail for a lost majority or a lost source, because Kubernetes would then
 * restart the node and make things worse. /readyz succeeds if replicas can read from the node. The
 * text of an answer says what is wrong. If the node does not answer, the functions below return no
 * text, and main.c adds one. */
#include "tools/watch/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { HTTP_OK = 200, HTTP_NOT_FOUND = 404, HTTP_UNAVAILABLE = 503 };

/* Seconds for which a write to the log's disk may hang: until the node gets no new replicas, and
 * until it counts as dead. */
enum { DISK_NOT_READY_S = 5, DISK_HANGS_S = 30 };

#define NODE_STATUS "SHOW STATUS LIKE 'Holdfast_%'"

/* Reads the node's status, and returns the variable. NULL: the node does not answer, or has no such
 * variable; then the path's answer must be "unavailable". */
static const char *read_variable(struct watch *watch, enum status_variable variable,
                                 struct result *status)
{
    return node_query(&watch->node, NODE_STATUS, status) ? NULL : status_value(status, variable);
}

static bool disk_hangs(const struct result *status, long limit, struct buf *text)
{
    long writing = strtol(status_shown(status, STATUS_log_writing), NULL, 10);
    if (writing > limit) {
        buf_printf(text, "the log's disk has not answered for %ld s\n", writing);
    }
    return writing > limit;
}

static int answer_alive(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    if (!read_variable(watch, STATUS_log_writing, &status) ||
        disk_hangs(&status, DISK_HANGS_S, text)) {
        return HTTP_UNAVAILABLE;
    }
    buf_str(text, "ok: the node answers, and so does its disk\n");
    return HTTP_OK;
}

static int answer_ready(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    const char *joining = read_variable(watch, STATUS_joining, &status);
    if (!joining || disk_hangs(&status, DISK_NOT_READY_S, text)) {
        return HTTP_UNAVAILABLE;
    }
    if (watch->draining || value_is_yes(joining)) {
        buf_str(text,
                watch->draining ? "the node is stopping\n" : "the node is joining the cluster\n");
        return HTTP_UNAVAILABLE;
    }
    buf_str(text, "ok: replicas can read from this node\n");
    return HTTP_OK;
}

static int answer_leader(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(status);
    const char *leader = read_variable(watch, STATUS_leader_id, &status);
    if (!leader) {
        return HTTP_UNAVAILABLE;
    }
    buf_printf(text, "the leader is node %s\n", strcmp(leader, "0") == 0 ? "(none)" : leader);
    return value_is_yes(status_value(&status, STATUS_leads)) ? HTTP_OK : HTTP_UNAVAILABLE;
}

/* A load balancer must tell "no" (404) from "unknown" (503). Only a majority can say no. While the
 * source is unknown, the load balancer asks other nodes, and keeps the last source. */
static int answer_source(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(r);
    if (node_query(&watch->node, "SHOW STATUS LIKE 'Holdfast_voters%'", &r)) {
        return HTTP_UNAVAILABLE;
    }
    /* Without a majority SHOW SOURCE fails only after a second, in which nobody else is answered.
     */
    if (strtoul(status_shown(&r, STATUS_voters_up), NULL, 10) <=
            strtoul(status_shown(&r, STATUS_voters), NULL, 10) / 2 ||
        node_try(&watch->node, "SHOW SOURCE", &r)) {
        buf_str(text, "unknown: no majority of the cluster answers\n");
        return HTTP_UNAVAILABLE;
    }
    buf_printf(text, "%s\n", r.nrows ? rows_cell(&r, 0, "Address") : "no server is the source now");
    return r.nrows ? HTTP_OK : HTTP_NOT_FOUND;
}

bool watch_names_source(const struct buf *source, const char *name)
{
    const uint8_t *colon = memrchr(source->data, ':', source->len);
    size_t n = strlen(name); /* `name` may be HOST:PORT, or HOST alone */
    return colon && (n == source->len - 1 || n == (size_t)(colon - source->data)) &&
           !memcmp(source->data, name, n);
}

static int answer_topology(struct watch *watch, struct buf *text)
{
    LOCAL_TOPOLOGY(topology);
    if (topology_read(&watch->node, &topology)) {
        return HTTP_UNAVAILABLE;
    }
    topology_put_json(&topology, text);
    return HTTP_OK;
}

static int answer_protected(struct watch *watch, struct buf *text)
{
    bool is_protected;
    (void)status_show_verdict(&watch->node, STATUS_AS_CHECK, text, &is_protected);
    return is_protected ? HTTP_OK : HTTP_UNAVAILABLE;
}

static int answer_status(struct watch *watch, struct buf *text)
{
    return status_show(&watch->node, STATUS_AS_JSON, text) ? HTTP_UNAVAILABLE : HTTP_OK;
}

/* Writes the time at which the oldest binlog file was begun, in seconds since 1970. It is the time
 * of the first event in the file. "": unknown. */
static void read_oldest_file(struct watch *watch, char *text, size_t size)
{
    LOCAL_RESULT(r);
    struct tm tm = {0};
    text[0] = 0;
    if (!node_try(&watch->node, "SHOW BINLOG EVENTS LIMIT 1 WITH TIME", &r) &&
        strptime(rows_cell(&r, 0, "Time"), "%Y-%m-%dT%H:%M:%S", &tm)) {
        snprintf(text, size, "%lld", (long long)timegm(&tm));
    }
}

/* The text format of Prometheus: each metric has its meaning and type, and then its samples. */
static int answer_metrics(struct watch *watch, struct buf *text)
{
    LOCAL_RESULT(r);
    const char *last = "";
    char oldest[24];
    if (node_query(&watch->node, "SHOW METRICS", &r)) {
        return HTTP_UNAVAILABLE;
    }
    read_oldest_file(watch, oldest, sizeof oldest);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *metric = rows_cell(&r, i, "Metric"), *value = rows_cell(&r, i, "Value");
        /* The node leaves only one value empty: the time when the oldest binlog file was begun. */
        value = value[0] ? value : oldest;
        if (!value[0]) {
            continue;
        }
        if (strcmp(metric, last) != 0) {
            buf_printf(text, "# HELP %s %s\n# TYPE %s %s\n", metric, rows_cell(&r, i, "Help"),
                       metric, rows_cell(&r, i, "Type"));
        }
        buf_printf(text, "%s %s\n", rows_cell(&r, i, "Sample"), value);
        last = metric;
    }
    return HTTP_OK;
}

/* OpenMetrics names a counter without _total in its HELP and TYPE lines, and has a last line. */
void watch_put_open_metrics(const char *metrics, struct buf *text)
{
    enum { NAME_AT = sizeof "# HELP " - 1, TOTAL = sizeof "_total" - 1 };
    for (const char *line = metrics, *end; (end = strchr(line, '\n')); line = end + 1) {
        const char *name_end = line[0] == '#' ? strchr(line + NAME_AT, ' ') : NULL;
        if (name_end && !memcmp(name_end - TOTAL, "_total", TOTAL)) {
            buf_bytes(text, line, (size_t)(name_end - TOTAL - line));
            line = name_end;
        }
        buf_bytes(text, line, (size_t)(end + 1 - line));
    }
    buf_str(text, "# EOF\n");
}

/* The file page.html, as a part of the program. */
__asm__(".section .rodata\n"
        ".global page_html\n"
        "page_html: .incbin \"" PAGE_FILE "\"\n"
        ".global page_html_end\n"
        "page_html_end: .byte 0\n"
        ".previous\n");

extern const char page_html[], page_html_end[];

static int answer_page(struct watch *watch, struct buf *text)
{
    (void)watch;
    buf_bytes(text, page_html, (size_t)(page_html_end - page_html));
    return 200;
}

#define TYPE_PLAIN "text/plain; charset=utf-8"

const struct path PATHS[] = {
    {"/", "text/html; charset=utf-8", answer_page, false},
    {"/status.json", "application/json", answer_status, false},
    {"/topology.json", "application/json", answer_topology, false},
    {"/history.json", "application/json", history_answer, false},
    {"/metrics", "text/plain; version=0.0.4; charset=utf-8", answer_metrics, false},
    {"/protected", TYPE_PLAIN, answer_protected, false},
    {"/livez", TYPE_PLAIN, answer_alive, true},
    {"/readyz", TYPE_PLAIN, answer_ready, true},
    {"/leader", TYPE_PLAIN, answer_leader, true},
    {"/source", TYPE_PLAIN, answer_source, false},
};
const size_t PATHS_COUNT = sizeof PATHS / sizeof *PATHS;

/* Only the node knows the accounts. So this function logs in there with the given account, and
 * tries a statement that needs the role monitor. The node sees a login from this machine and cannot
 * check where the HTTP client is. So an account that is allowed only from certain hosts is not
 * accepted. */
enum admission watch_admits(const struct watch *watch, const char *user, const char *password)
{
    enum { LIMIT_MS = 500 }; /* short, because no other client gets an answer meanwhile */
    struct conn_opts opts = {.addr = watch->node.addrs[0],
                             .user = user,
                             .password = password,
                             .connect_ms = LIMIT_MS,
                             .answer_ms = LIMIT_MS};
    struct conn *conn = NULL;
    struct errmsg em;
    bool refused = false;
    LOCAL_RESULT(r);
    int rv = strcmp(user, "root") != 0 ? conn_open(&opts, &conn, &refused, &em) : E_DENIED;
    rv = rv ? rv : conn_query(conn, "SHOW CLUSTER MEMBERS", &r, &em);
    rv = rv ? rv : conn_query(conn, "SELECT CURRENT_USER() AS account", &r, &em);
    const char *host = rv ? NULL : strrchr(rows_cell(&r, 0, "account"), '@');
    conn_close(conn);
    return host && !strcmp(host, "@%")                        ? ADMISSION_YES
           : !rv || refused || rv == E_DENIED || rv == E_PEER ? ADMISSION_NO
                                                              : ADMISSION_UNKNOWN;
}
