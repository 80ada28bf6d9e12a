/* main.c: holdfast-watch: its options, the HTTP server, and the loop.
 *
 * Happy path: a request for one of the paths in answers.c gets the last answer for that path, or a
 * new one if the last is older than a second. So many clients cost the node no more than one does.
 *
 * Over the network (--cert) there is TLS, and a client logs in with an account of the cluster that
 * has the role monitor.
 *
 * Failure modes: if the node does not answer, the client gets 503. If the process cannot listen, it
 * ends, and the node starts it again later. */
#include "tools/watch/watch.h"

#include "build.h"
#include "protocol/base/mem.h"

#include <arpa/inet.h>
#include <getopt.h>
#include <microhttpd.h>
#include <netdb.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    CONNECTIONS = 500,
    CONNECTIONS_EACH = 100, /* connections from one address */
    IDLE_S = 30,            /* seconds after which a silent connection is closed */
    /* wait at most this long for a request, then see whether alarms and history are due */
    TURN_MS = 1000,
    LOGINS = 16,       /* logins that are remembered */
    LOGIN_SIZE = 600,  /* max bytes of an Authorization header */
    REMEMBER_S = 60,   /* seconds for which a login is remembered */
    PEM_MAX = 1 << 20, /* max bytes of a file with a certificate or key */
    TEXT_MAX = 64 << 20
};

struct answer {
    struct buf text;
    int code;
    double made_at; /* when it was made (clock_seconds()) */
};

struct login {
    char header[LOGIN_SIZE];
    double until;
};

static struct {
    struct watch watch;
    struct answer *answers; /* one for each path */
    struct login logins[LOGINS];
    size_t next_login;
    double tried_at; /* when the node was last asked about a new login */
    bool needs_login;
} server;

static volatile sig_atomic_t ending, draining;

/* ---- logins ---- */

/* Reads "Basic BASE64", where the encoded text is USER:PASSWORD. */
static bool read_basic(const char *header, char *user, size_t size, const char **password)
{
    static const char basic[] = "Basic ";
    size_t n = strlen(header);
    if (n >= LOGIN_SIZE || strncmp(header, basic, sizeof basic - 1) != 0 || n / 4 * 3 + 1 > size) {
        return false;
    }
    n -= sizeof basic - 1;
    int got = n % 4 ? -1
                    : EVP_DecodeBlock((unsigned char *)user,
                                      (const unsigned char *)header + sizeof basic - 1, (int)n);
    if (got < 0) {
        return false;
    }
    user[got] = 0; /* EVP_DecodeBlock has also turned the padding into zeros */
    char *colon = strchr(user, ':');
    if (!colon) {
        return false;
    }
    *colon = 0;
    *password = colon + 1;
    return true;
}

static struct login *find_login(const char *header)
{
    for (size_t i = 0; i < LOGINS; i++) {
        struct login *l = &server.logins[i];
        if (l->header[0] && strlen(header) == strlen(l->header) &&
            CRYPTO_memcmp(header, l->header, strlen(header)) == 0) {
            return l;
        }
    }
    return NULL;
}

/* Returns the HTTP status: 200, 401, or 503 if it is unknown whether the account is right. The node
 * is asked about a new login once a second at most. So somebody who tries passwords does not keep
 * out those who have logged in before. A login that is remembered is checked again after
 * REMEMBER_S. Only a refusal ends it; if the node does not answer, the login stays valid. */
static int check_login(const char *header)
{
    char user[LOGIN_SIZE];
    const char *password;
    double now = clock_seconds();
    struct login *l = header ? find_login(header) : NULL;
    if (l && now < l->until) {
        return MHD_HTTP_OK;
    }
    if (!header || !read_basic(header, user, sizeof user, &password)) {
        return MHD_HTTP_UNAUTHORIZED;
    }
    if (!l && now - server.tried_at < 1) {
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    server.tried_at = l ? server.tried_at : now;
    enum admission admission = watch_admits(&server.watch, user, password);
    OPENSSL_cleanse(user, sizeof user);
    if (admission == ADMISSION_NO) {
        if (l) {
            l->header[0] = 0;
        }
        return MHD_HTTP_UNAUTHORIZED;
    }
    if (admission == ADMISSION_UNKNOWN && !l) {
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    l = l ? l : &server.logins[server.next_login++ % LOGINS];
    snprintf(l->header, sizeof l->header, "%s", header);
    l->until = clock_seconds() + REMEMBER_S;
    return MHD_HTTP_OK;
}

/* ---- requests ---- */

static enum MHD_Result send_text(struct MHD_Connection *c, int code, const char *type,
                                 const void *text, size_t n)
{
    /* MHD copies the text, so it does not change it */
    struct MHD_Response *r = MHD_create_response_from_buffer(n, (void *)(uintptr_t)text,
                                                             MHD_RESPMEM_MUST_COPY);
    MHD_add_response_header(r, "Content-Type", type);
    MHD_add_response_header(r, "Cache-Control", "no-store");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(
        r, "Content-Security-Policy",
        "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'");
    if (code == MHD_HTTP_UNAUTHORIZED) {
        MHD_add_response_header(r, "WWW-Authenticate",
                                "Basic realm=\"holdfast\", charset=\"UTF-8\"");
    }
    enum MHD_Result rv = MHD_queue_response(c, (unsigned)code, r);
    MHD_destroy_response(r);
    return rv;
}

static enum MHD_Result send_line(struct MHD_Connection *c, int code, const char *line)
{
    return send_text(c, code, "text/plain; charset=utf-8", line, strlen(line));
}

static enum MHD_Result handle_request(void *arg, struct MHD_Connection *c, const char *url,
                                      const char *method, const char *version, const char *body,
                                      size_t *n_body, void **state)
{
    (void)arg, (void)version, (void)body;
    /* libmicrohttpd calls this function after the headers, then with each part of a body, and then
     * once more. Only the last call may be answered: an earlier answer would end the connection. */
    if (!*state || *n_body) {
        *state = &server;
        *n_body = 0;
        return MHD_YES;
    }
    /* /source/NAME is for load balancers, so it needs no login. It never names a server. */
    const char *name = strncmp(url, "/source/", 8) ? NULL : url + 8;
    url = name ? "/source" : url;
    const struct path *path = NULL;
    size_t i;
    for (i = 0; i < PATHS_COUNT && !path; i++) {
        path = strcmp(url, PATHS[i].name) ? NULL : &PATHS[i];
    }
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        return send_line(c, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET is possible\n");
    }
    const char *replica = strncmp(url, "/replica/", 9) ? NULL : url + 9;
    if (replica || !strcmp(url, "/replicas")) { /* these need no login either */
        LOCAL_BUF(text, TEXT_MAX);
        int code = readers_answer(
            &server.watch, replica, MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "lag"),
            MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "ignore"), &text);
        return send_line(c, code, buf_cstr(&text));
    }
    int admitted =
        server.needs_login && !name && !(path && path->is_open)
            ? check_login(MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Authorization"))
            : MHD_HTTP_OK;
    if (admitted != MHD_HTTP_OK) {
        return send_line(c, admitted,
                         admitted == MHD_HTTP_UNAUTHORIZED
                             ? "log in with an account of the cluster that has the role monitor\n"
                             : "the login cannot be checked now; try again in a moment\n");
    }
    if (!path) {
        return send_line(
            c, MHD_HTTP_NOT_FOUND,
            "there are: / /status.json /topology.json /metrics /protected /livez /readyz /leader /source /source/NAME /replica/NAME /replicas\n");
    }
    struct answer *a = &server.answers[path - PATHS];
    /* Seconds for which an answer is cached. Very short for /source: after a handover, clients
     * cannot write until their load balancer has learned of the new master. */
    double valid_s = strcmp(url, "/source") ? 1 : 0.02;
    if (a->made_at <= 0 || clock_seconds() - a->made_at >= valid_s) {
        buf_reset(&a->text);
        server.watch.draining = draining;
        a->code = path->make(&server.watch, &a->text);
        a->made_at = clock_seconds();
        if (!a->text.len) {
            buf_str(&a->text, "the node does not answer\n");
        }
    }
    if (name && a->code == MHD_HTTP_SERVICE_UNAVAILABLE) {
        return send_line(c, a->code, "unknown\n");
    }
    if (name) {
        bool is = a->code == MHD_HTTP_OK && watch_names_source(&a->text, name);
        return send_line(c, is ? MHD_HTTP_OK : MHD_HTTP_NOT_FOUND, is ? "yes\n" : "no\n");
    }
    const char *accept = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Accept");
    if (a->code == MHD_HTTP_OK && !strcmp(url, "/metrics") && accept &&
        strstr(accept, "application/openmetrics-text")) {
        LOCAL_BUF(text, TEXT_MAX);
        watch_put_open_metrics(buf_cstr(&a->text), &text);
        return send_text(c, a->code, "application/openmetrics-text; version=1.0.0; charset=utf-8",
                         text.data, text.len);
    }
    return send_text(c, a->code, path->type, a->text.data, a->text.len);
}

/* ---- the process ---- */

static void take_signal(int signum)
{
    if (signum == SIGUSR1) {
        draining = 1;
    } else {
        ending = 1;
    }
}

static struct MHD_Daemon *listen_at(const char *text, const char *cert, const char *key)
{
    enum { PORT = 8307 };
    struct env_addr addr;
    struct errmsg em;
    char port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found = NULL;
    if (env_addr_parse(text, PORT, &addr, &em)) {
        report_fail(OUTCOME_USAGE, "--listen: %s", em.text);
        return NULL;
    }
    snprintf(port, sizeof port, "%u", addr.port);
    int rv = getaddrinfo(addr.host, port, &hints, &found);
    if (rv) {
        report_fail(OUTCOME_USAGE, "--listen: %s: %s", addr.host, gai_strerror(rv));
        return NULL;
    }
    unsigned flags = MHD_USE_ERROR_LOG | (found->ai_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0) |
                     (cert ? MHD_USE_TLS : 0);
    struct MHD_OptionItem tls[] = {{MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)(uintptr_t)cert},
                                   {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)(uintptr_t)key},
                                   {MHD_OPTION_END, 0, NULL}};
    struct MHD_Daemon *daemon = MHD_start_daemon(
        flags, addr.port, NULL, NULL, handle_request, NULL, MHD_OPTION_SOCK_ADDR, found->ai_addr,
        MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS, MHD_OPTION_PER_IP_CONNECTION_LIMIT,
        CONNECTIONS_EACH, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S, MHD_OPTION_ARRAY,
        cert ? tls : tls + 2, MHD_OPTION_END);
    freeaddrinfo(found);
    if (!daemon) {
        report_fail(OUTCOME_FAILED, "cannot listen at %s", text);
    }
    return daemon;
}

static int usage(FILE *to, int status)
{
    fprintf(
        to,
        "usage: holdfast-watch [--socket PATH] [--listen HOST:PORT [--cert FILE --key FILE]]\n"
        "                      [--alarm-command PROGRAM [--alarm-state FILE]]\n"
        "\n"
        "Reports the state of a Holdfast node: over HTTP (status page, metrics, health checks), and by\n"
        "running an alarm hook. The node starts it if its configuration has [http] or [alarm].\n"
        "\n"
        "  --socket PATH        the node's socket (default %s)\n"
        "  --listen HOST:PORT   answer HTTP requests there, such as 127.0.0.1:8307\n"
        "  --cert, --key FILE   use TLS, and let clients log in with an account of the cluster\n"
        "  --alarm-command PROGRAM\n"
        "                       the hook: run for each problem, as PROGRAM begins|ends KIND SUBJECT\n"
        "                       TEXT SEVERITY SINCE ACTION COMMAND\n"
        "  --alarm-state FILE   remember there what the hook was told, across restarts\n"
        "  --version, --help\n",
        HOLDFAST_SOCKET);
    return status;
}

/* Lets this process end together with the node that has started it. */
static void end_with_parent(long node)
{
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != node) { /* the node died before the call */
        exit(OUTCOME_OK);
    }
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"socket", required_argument, NULL, 's'},
                                            {"listen", required_argument, NULL, 'l'},
                                            {"cert", required_argument, NULL, 'c'},
                                            {"key", required_argument, NULL, 'k'},
                                            {"alarm-command", required_argument, NULL, 'a'},
                                            {"alarm-state", required_argument, NULL, 't'},
                                            {"child", required_argument, NULL, 'p'},
                                            {"version", no_argument, NULL, 'v'},
                                            {"help", no_argument, NULL, 'h'},
                                            {NULL, 0, NULL, 0}};
    const char *socket = HOLDFAST_SOCKET, *listen = NULL, *cert = NULL, *key = NULL;
    LOCAL_BUF(cert_text, PEM_MAX);
    LOCAL_SECRET(key_text, PEM_MAX);
    int option;
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 's': socket = optarg; break;
        case 'l': listen = optarg; break;
        case 'c': cert = optarg; break;
        case 'k': key = optarg; break;
        case 'a': server.watch.hook.program = optarg; break;
        case 't': server.watch.hook.state_file = optarg; break;
        case 'p': end_with_parent(strtol(optarg, NULL, 10)); break;
        case 'v': printf("holdfast-watch %s\n", HOLDFAST_VERSION); return OUTCOME_OK;
        case 'h': return usage(stdout, OUTCOME_OK);
        default: return usage(stderr, OUTCOME_USAGE);
        }
    }
    struct node *node = &server.watch.node;
    if (optind < argc || (!listen && !server.watch.hook.program) || !cert != !key ||
        strlen(socket) >= sizeof node->addrs->host) {
        return usage(stderr, OUTCOME_USAGE);
    }
    if (cert && (input_read_file("cert", cert, " to be a certificate", &cert_text) ||
                 input_read_file("key", key, " to be a key", &key_text))) {
        return OUTCOME_USAGE;
    }
    enum { ANSWER_S = 4 /* seconds; a node may wait 3 s for a leader before it answers */ };
    *node = (struct node){.naddrs = 1, .timeout = ANSWER_S, .addrs = {{.is_path = true}}};
    snprintf(node->addrs->host, sizeof node->addrs->host, "%s", socket);

    server.needs_login = cert != NULL;
    server.answers = mem_array(PATHS_COUNT, sizeof *server.answers);
    for (size_t i = 0; i < PATHS_COUNT; i++) {
        buf_init(&server.answers[i].text, TEXT_MAX);
    }
    const struct sigaction action = {.sa_handler = take_signal}, ignore = {.sa_handler = SIG_IGN};
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGUSR1, &action, NULL);
    sigaction(SIGPIPE, &ignore, NULL);
    struct MHD_Daemon *daemon = listen ? listen_at(listen, cert ? buf_cstr(&cert_text) : NULL,
                                                   key ? buf_cstr(&key_text) : NULL)
                                       : NULL;
    hook_load(&server.watch.hook);
    double sampled = clock_seconds(), looked = sampled;
    while (!(listen && !daemon) && !ending) {
        if (clock_seconds() - sampled >= HISTORY_STEP_S) {
            sampled = clock_seconds();
            history_take_sample(&server.watch);
        }
        if (server.watch.hook.program && clock_seconds() - looked >= HOOK_LOOK_S) {
            hook_look(&server.watch.hook, node);
            looked = clock_seconds();
        }
        hook_reap(&server.watch.hook);
        if (daemon) {
            MHD_run_wait(daemon, TURN_MS);
        } else {
            usleep(TURN_MS * 1000);
        }
    }
    if (daemon) {
        MHD_stop_daemon(daemon);
    }
    topology_free(&server.watch.topology);
    hook_free(&server.watch.hook);
    node_close(node);
    return listen && !daemon ? OUTCOME_FAILED : OUTCOME_OK;
}
