/* http.c: the HTTP server of holdfast-watch.
 *
 * Happy path: a request for one of the paths in answers.c gets the last answer for that path, or a
 * new one if the last is older than a second. So many clients cost a node no more than one does.
 * With --all, these paths are below /cluster/NAME, and the paths at the top are about all clusters.
 *
 * Over the network there is TLS, and a client logs in (login.c).
 *
 * Failure mode: if the node does not answer, the client gets 503. */
#include "tools/watch/watch.h"

#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"
#include "tools/common/client/quote.h"
#include "tools/watch/connections.h"

#include <arpa/inet.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

constexpr int CONNECTIONS = 500; /* beyond that, silent ones are closed: see connections.c */
constexpr int CONNECTIONS_CLOSING = 2000; /* room for those whose threads have not ended yet */
/* A machine allows 10x as many: one load balancer checks all its clusters, and the checks of a
 * frozen node stay open for seconds. */
constexpr int MACHINE_FACTOR = 10;
constexpr int REPORT_MS = 20; /* the least time between two reports of proxies */
constexpr int IDLE_S = 30;    /* seconds after which a silent connection is closed */

static const char SILENT[] = "the node does not answer\n";

static struct {
    struct watch *only; /* NULL: all clusters of the machine are served */
    bool needs_login;
    unsigned connections_max;
} server;

/* A path about all clusters, with its last answer. */
struct machine_path {
    const char *name, *type;
    int (*make)(struct buf *text);
    pthread_mutex_t lock;
    struct answer answer;
};

static struct machine_path machine_paths[] = {
    {.name = "/clusters.json", .type = TYPE_JSON, .make = machine_overview},
    {.name = "/metrics", .type = TYPE_METRICS, .make = machine_metrics}};

constexpr int MACHINE_PATHS = sizeof machine_paths / sizeof *machine_paths;

struct response {
    int code;
    const char *type;
    struct buf *text;
    char location[LOCAL_NAME_SIZE + sizeof "cluster//?only"]; /* of a redirection */
    /* the headers of an answer to /proxy/source; "" and false in any other answer */
    char source[sizeof((struct env_addr *)0)->host + sizeof "[]:65535"];
    bool is_draining;
};

static void respond(struct response *r, int code, const char *line)
{
    buf_reset(r->text);
    buf_str(r->text, line);
    r->code = code;
    r->type = TYPE_PLAIN;
}

static void respond_with(struct response *r, const struct answer *a, const char *type)
{
    buf_bytes(r->text, a->text.data, a->text.len);
    r->code = a->code;
    r->type = type;
}

static bool answer_is_old(const struct answer *a, double valid_s)
{
    return a->made_at <= 0 || clock_seconds() - a->made_at >= valid_s;
}

/* NULL: `url` does not begin with `prefix`. */
static const char *url_after(const char *url, const char *prefix)
{
    return strncmp(url, prefix, strlen(prefix)) ? nullptr : url + strlen(prefix);
}

/* A web site can point its own name at 127.0.0.1, and then read our answers in the browser of a
 * visitor (DNS rebinding). Such a request always has that name in its Host header. */
static bool names_foreign_host(struct MHD_Connection *c)
{
    const char *host = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Host");
    struct env_addr addr;
    struct in6_addr binary;
    return host &&
           (env_addr_parse(host, PORT_HTTP, &addr, nullptr) ||
            (strcasecmp(addr.host, "localhost") != 0 && !inet_pton(AF_INET, addr.host, &binary) &&
             !inet_pton(AF_INET6, addr.host, &binary)));
}

static void find_client(struct MHD_Connection *c, char client[CLIENT_SIZE])
{
    const struct sockaddr *from =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    client[0] = 0;
    (void)getnameinfo(
        from, from->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6),
        client, CLIENT_SIZE, nullptr, 0, NI_NUMERICHOST);
}

static bool admit(struct MHD_Connection *c, struct watch *watch, struct response *r)
{
    if (!server.needs_login && names_foreign_host(c)) {
        respond(r, MHD_HTTP_FORBIDDEN, "invalid Host header; use localhost or an IP address\n");
        return false;
    }
    const char *header = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Authorization");
    char client[CLIENT_SIZE];
    find_client(c, client);
    int code = server.needs_login ? login_check(watch, client, header) : HTTP_OK;
    if (code == HTTP_UNAUTHORIZED) {
        respond(r, code,
                watch ? "log in with an account of the cluster that has the role monitor\n"
                      : "log in with a user from the machine's logins_file\n");
    } else if (code != HTTP_OK) {
        respond(r, code, "the login cannot be checked now; try again in a moment\n");
    }
    return code == HTTP_OK;
}

/* ---- the paths of a node ---- */

static void answer_path(struct watch *watch, const struct path *path, struct response *r)
{
    struct answer *a = &watch->answers[path - PATHS];
    if (!watch_lock(watch)) {
        respond(r, HTTP_UNAVAILABLE, SILENT);
        return;
    }
    /* The answer to /source is kept very briefly: after a source change, clients cannot write until
     * their load balancer has learned of the new source. */
    if (answer_is_old(a, strcmp(path->name, "/source") ? 1 : 0.02)) {
        buf_reset(&a->text);
        a->code = path->make(watch, &a->text);
        a->made_at = clock_seconds();
        buf_str(&a->text, a->text.len ? "" : SILENT);
    }
    respond_with(r, a, path->type);
    watch_unlock(watch);
}

static const struct path *find_path(const char *url)
{
    for (size_t i = 0; i < PATHS_COUNT; i++) {
        if (!strcmp(url, PATHS[i].name)) {
            return &PATHS[i];
        }
    }
    return nullptr;
}

static void answer_is_source(struct watch *watch, const char *name, struct response *r)
{
    answer_path(watch, find_path("/source"), r);
    if (r->code == HTTP_UNAVAILABLE) {
        respond(r, r->code, "unknown\n");
    } else if (r->code == HTTP_OK && watch_names_source(r->text, name)) {
        respond(r, HTTP_OK, watch->source_is_draining ? "draining\n" : "yes\n");
    } else {
        respond(r, HTTP_NOT_FOUND, "no\n");
    }
}

/* Names the source only if the proxy has named it first. */
static void answer_proxy_source(struct watch *watch, const char *knows, struct response *r)
{
    answer_path(watch, find_path("/source"), r);
    if (r->code == HTTP_UNAVAILABLE) {
        respond(r, r->code, "unknown\n");
        return;
    }
    const char *text = buf_cstr(r->text);
    snprintf(r->source, sizeof r->source, "%.*s", (int)strcspn(text, "\n"), text);
    if (r->code != HTTP_OK || !list_has_word(knows, r->source)) {
        snprintf(r->source, sizeof r->source, "none");
    }
    r->is_draining = watch->source_is_draining;
    respond(r, HTTP_OK, "the answer is in the headers\n");
}

/* Each report becomes a statement on the leader, so their rate is limited. The proxy repeats a
 * report that gets 503 with another node, or a few seconds later. */
static void answer_proxy_report(struct MHD_Connection *c, struct watch *watch, const char *knows,
                                struct response *r)
{
    LOCAL_BUF(sql, 3 * PROXY_KNOWS_MAX);
    LOCAL_RESULT(answer);
    char client[CLIENT_SIZE];
    find_client(c, client);
    sql_literal(&sql, "REPORT PROXY ", client);
    sql_literal(&sql, " KNOWS ", knows);
    respond(r, HTTP_UNAVAILABLE, "try again\n");
    if (!watch_lock(watch)) {
        return;
    }
    if (clock_seconds() - watch->reported_at >= REPORT_MS / 1000.0 && watch_has_majority(watch)) {
        if (!node_try(&watch->node, buf_cstr(&sql), &answer)) {
            respond(r, HTTP_OK, "ok\n");
        }
        watch->reported_at = clock_seconds();
    }
    watch_unlock(watch);
}

static void answer_proxy(struct MHD_Connection *c, struct watch *watch, const char *question,
                         struct response *r)
{
    const char *knows = MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "knows");
    if (!knows || strlen(knows) > PROXY_KNOWS_MAX) {
        respond(r, HTTP_BAD_REQUEST, "this path is for the file of holdfast generate haproxy\n");
    } else if (!strcmp(question, "report")) {
        answer_proxy_report(c, watch, knows, r);
    } else {
        answer_proxy_source(watch, knows, r);
    }
}

static void answer_lag_check(struct MHD_Connection *c, struct watch *watch, const char *replica,
                             struct response *r)
{
    if (!watch_lock(watch)) {
        respond(r, HTTP_UNAVAILABLE, SILENT);
        return;
    }
    r->code = lag_check_answer(
        watch, replica, MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "lag"),
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "ignore"), r->text);
    watch_unlock(watch);
}

/* The first paths are for load balancers, so they need no login. They never name a server. */
static void answer_node(struct MHD_Connection *c, struct watch *watch, const char *url,
                        struct response *r)
{
    const char *source = url_after(url, "/source/"), *replica = url_after(url, "/replica/");
    const struct path *path = find_path(url);
    if (source) {
        answer_is_source(watch, source, r);
    } else if (!strcmp(url, "/proxy/source") || !strcmp(url, "/proxy/report")) {
        answer_proxy(c, watch, url_after(url, "/proxy/"), r);
    } else if (replica || !strcmp(url, "/replicas")) {
        answer_lag_check(c, watch, replica, r);
    } else if (!(path && path->is_open) && !admit(c, watch, r)) {
        return;
    } else if (path) {
        answer_path(watch, path, r);
    } else {
        respond(
            r, HTTP_NOT_FOUND,
            "available paths: / /status.json /topology.json /metrics /protected /livez /readyz /voter /leader /source /source/NAME /replica/NAME /replicas\n");
    }
}

/* ---- the paths of a machine ---- */

/* `url` is NAME/PATH. */
static void answer_cluster(struct MHD_Connection *c, const char *url, struct response *r)
{
    size_t n = strcspn(url, "/");
    LOCAL_STR(name) = mem_printf("%.*s", (int)n, url);
    struct watch *watch = machine_find(name);
    if (!watch) { /* not 404: a load balancer would take that for "this is not the source" */
        respond(r, HTTP_UNAVAILABLE, "unknown: this machine has no node of that cluster\n");
        return;
    }
    if (url[n]) {
        answer_node(c, watch, url + n, r);
    } else { /* the page uses relative paths, which need the slash */
        snprintf(r->location, sizeof r->location, "%s/", watch->cluster.name);
        respond(r, MHD_HTTP_FOUND, "");
    }
    watch_release(watch);
}

static void answer_machine_path(struct machine_path *path, struct response *r)
{
    struct answer *a = &path->answer;
    pthread_mutex_lock(&path->lock);
    if (answer_is_old(a, 1)) {
        buf_reset(&a->text);
        a->code = path->make(&a->text);
        a->made_at = clock_seconds();
    }
    respond_with(r, a, path->type);
    pthread_mutex_unlock(&path->lock);
}

static void answer_machine(struct MHD_Connection *c, const char *url, struct response *r)
{
    const char *cluster = url_after(url, "/cluster/");
    struct machine_path *path = nullptr;
    LOCAL_STR(only) = strcmp(url, "/") ? nullptr : machine_only_cluster();
    for (size_t i = 0; i < MACHINE_PATHS; i++) {
        path = strcmp(url, machine_paths[i].name) ? path : &machine_paths[i];
    }
    if (cluster) {
        answer_cluster(c, cluster, r);
    } else if (!strcmp(url, "/livez")) {
        respond(r, HTTP_OK, "ok: holdfast-watch answers\n");
    } else if (url_after(url, "/source/")) { /* 404 would read as "this is not the source" */
        respond(r, HTTP_UNAVAILABLE, "unknown: ask for /cluster/CLUSTER/source/NAME\n");
    } else if (!admit(c, nullptr, r)) {
        return;
    } else if (path) {
        answer_machine_path(path, r);
    } else if (only) {
        snprintf(r->location, sizeof r->location, "cluster/%s/?only", only);
        respond(r, MHD_HTTP_FOUND, "");
    } else if (!strcmp(url, "/")) {
        r->type = TYPE_HTML;
        watch_put_overview_page(r->text);
    } else {
        respond(
            r, HTTP_NOT_FOUND,
            "available paths: / /clusters.json /metrics /livez, and the paths of each cluster below /cluster/NAME/\n");
    }
}

/* ---- the server ---- */

[[nodiscard]] static enum MHD_Result send_response(struct MHD_Connection *c,
                                                   const struct response *response)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(
        response->text->len, response->text->data, MHD_RESPMEM_MUST_COPY);
    MHD_add_response_header(r, "Content-Type", response->type);
    MHD_add_response_header(r, "Cache-Control", "no-store");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(
        r, "Content-Security-Policy",
        "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'");
    if (response->code == HTTP_UNAUTHORIZED) {
        MHD_add_response_header(r, "WWW-Authenticate",
                                "Basic realm=\"holdfast\", charset=\"UTF-8\"");
    }
    if (response->source[0]) {
        MHD_add_response_header(r, "Holdfast-Source", response->source);
        MHD_add_response_header(r, "Holdfast-Draining", response->is_draining ? "yes" : "no");
    }
    if (response->location[0]) {
        MHD_add_response_header(r, "Location", response->location);
    }
    enum MHD_Result rv = MHD_queue_response(c, (unsigned)response->code, r);
    MHD_destroy_response(r);
    return rv;
}

static enum MHD_Result handle_request(void *, struct MHD_Connection *c, const char *url,
                                      const char *method, const char *, const char *,
                                      size_t *n_body, void **state)
{
    /* libmicrohttpd calls this function after the headers, then with each part of a body, and then
     * once more. Only the last call may be answered: an earlier answer would end the connection. */
    if (!*state || *n_body) {
        *state = &server;
        *n_body = 0;
        return MHD_YES;
    }
    LOCAL_BUF(text, TEXT_MAX);
    LOCAL_BUF(converted, TEXT_MAX);
    struct response r = {.code = HTTP_OK, .type = TYPE_PLAIN, .text = &text};
    struct connection *own =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    connection_set_busy(own, true);
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        respond(&r, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET is possible\n");
    } else if (server.only) {
        answer_node(c, server.only, url, &r);
    } else {
        answer_machine(c, url, &r);
    }
    const char *accept = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Accept");
    if (r.code == HTTP_OK && !strcmp(r.type, TYPE_METRICS) && accept &&
        strstr(accept, "application/openmetrics-text")) {
        metrics_put_open(buf_cstr(&text), &converted);
        r.text = &converted;
        r.type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    }
    connection_set_busy(own, false);
    return send_response(c, &r);
}

static void note_connection(void *, struct MHD_Connection *c, void **own,
                            enum MHD_ConnectionNotificationCode code)
{
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        int fd = MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        *own = connection_begins(
            fd, MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr,
            server.connections_max);
    } else if (*own) {
        connection_ends(*own);
    }
}

/* libmicrohttpd reports each broken connection, so a flood would fill the journal. */
__attribute__((format(printf, 2, 0))) static void log_library_error(void *, const char *fmt,
                                                                    va_list ap)
{
    constexpr int LINES_A_MINUTE = 10;
    static atomic_uint minute, lines;
    unsigned now = (unsigned)(clock_seconds() / 60);
    if (atomic_exchange(&minute, now) != now) {
        lines = 0;
    }
    if (lines++ < LINES_A_MINUTE) {
        vfprintf(stderr, fmt, ap);
    }
}

bool http_is_public(const char *address)
{
    struct env_addr addr;
    return !env_addr_parse(address, PORT_HTTP, &addr, nullptr) && !env_host_is_loopback(addr.host);
}

int http_listen(const char *address, const char *cert, const char *key, struct watch *only)
{
    struct env_addr addr;
    struct errmsg em;
    char port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found = nullptr;
    if (env_addr_parse(address, PORT_HTTP, &addr, &em)) {
        return report_error(ERROR_cannot_listen, "cannot listen at %s: %s", address, em.text);
    }
    snprintf(port, sizeof port, "%u", addr.port);
    int rv = getaddrinfo(addr.host, port, &hints, &found);
    if (rv) {
        return report_error(ERROR_cannot_listen, "cannot listen at %s: %s", address,
                            gai_strerror(rv));
    }
    server.only = only;
    server.needs_login = cert != nullptr;
    for (size_t i = 0; i < MACHINE_PATHS; i++) {
        pthread_mutex_init(&machine_paths[i].lock, nullptr);
        buf_init(&machine_paths[i].answer.text, TEXT_MAX);
    }
    server.connections_max = CONNECTIONS * (only ? 1 : MACHINE_FACTOR);
    unsigned flags = MHD_USE_ERROR_LOG | MHD_USE_THREAD_PER_CONNECTION |
                     MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC |
                     (found->ai_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0) |
                     (cert ? MHD_USE_TLS : 0);
    struct MHD_OptionItem tls[] = {{MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)(uintptr_t)cert},
                                   {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)(uintptr_t)key},
                                   {MHD_OPTION_END, 0, nullptr}};
    struct MHD_Daemon *daemon = MHD_start_daemon(
        flags, addr.port, nullptr, nullptr, handle_request, nullptr, MHD_OPTION_EXTERNAL_LOGGER,
        log_library_error, nullptr, MHD_OPTION_SOCK_ADDR, found->ai_addr,
        MHD_OPTION_CONNECTION_LIMIT, server.connections_max + CONNECTIONS_CLOSING,
        MHD_OPTION_NOTIFY_CONNECTION, note_connection, nullptr, MHD_OPTION_CONNECTION_TIMEOUT,
        IDLE_S, MHD_OPTION_ARRAY, cert ? tls : tls + 2, MHD_OPTION_END);
    freeaddrinfo(found);
    return daemon ? OUTCOME_OK : report_error(ERROR_cannot_listen, "cannot listen at %s", address);
}
