/* client.c: a small MySQL client on the loop, for all connections to the source.
 *
 * Happy path: the PEM files are read, if the settings name any. Then the client connects, logs in
 * and calls ready(). It then accepts one statement at a time. One timer limits connect and login
 * together, then each statement.
 *
 * Failure modes: client_fail closes the stream immediately. It tells the owner from the timer, so
 * that no callback runs inside a call. If the client is freed inside a callback, its memory is kept
 * until that callback has returned. */
#include "node/source/client.h"

#include "node/source/login_policy.h"
#include "node/source/pem.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "protocol/wire/wire.h"
#include "protocol/policy/setting_checks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* LOGIN_TIME: the limit for connect and login. ANSWER_MAX: bytes of one answer. */
constexpr struct duration LOGIN_TIME = SECONDS(10);
constexpr int ANSWER_MAX = 8 << 20;

enum client_phase {
    CLIENT_LOGIN,
    CLIENT_IDLE,
    CLIENT_ASKED,
    CLIENT_DUMPING,
    CLIENT_DUMPED,
    CLIENT_FORWARDING,
    CLIENT_OVER
};

struct client {
    struct env *loop;
    struct source_settings settings;
    struct seal_key key;
    struct key_trust trust;
    struct cluster
        *cluster; /* gets the server's key; NULL: it has, or the client runs on another thread */
    struct env_addr addr;
    const struct client_handler *handler;
    void *owner;
    enum client_phase phase;
    struct pem_request *reading;
    struct client_link link;
    struct result result;
    client_answer *answer;  /* NULL: the statement is our own check of the reserve */
    struct env_timer timer; /* the time limit; after a failure it calls failed() */
    struct duration extra_login;
    uint32_t wanted_caps; /* 0: the default */
    uint16_t code;
    char why[ERRMSG_MAX];
    unsigned inside; /* number of our callbacks that are running */
    bool freed;
    bool tried; /* see client_has_tried */
    bool connected;
    bool avoids_reserve;
    uint64_t connections_max; /* the server's; 0: not known yet */
    int stream_error;
    struct instant heard_at;
};

[[nodiscard]] static int make_tls(const struct source_settings *set, enum tls_mode mode,
                                  const struct tls_files *files, struct tls_ctx **tls,
                                  struct errmsg *em)
{
    if (mode == TLS_DISABLED) {
        return 0;
    }
    *tls = tls_client_ctx(mode, files, em);
    if (*tls) {
        return 0;
    }
    return err_wrap(em, E_TLS, "TLS to the source (ssl_ca='%s' ssl_cert='%s' ssl_key='%s')",
                    set->ssl_ca, set->ssl_cert, set->ssl_key);
}

/* Prepares the login: the account, TLS with the contents of the PEM files, and the compression that
 * is set. */
[[nodiscard]] static int prepare_login(struct client *c, const struct tls_files *files,
                                       struct errmsg *em)
{
    const struct source_settings *settings = &c->settings;
    char password[SOURCE_PASSWORD_SIZE];
    const struct client_auth_attr attrs[] = {{"program_name", "holdfastd"},
                                             {"_client_role", "binary_log_listener"}};
    struct client_auth_opts opts = {.user = settings->user,
                                    .password = password,
                                    .caps = c->wanted_caps,
                                    .attrs = attrs,
                                    .nattrs = c->wanted_caps ? 1 : 2,
                                    .server_name = c->addr.host,
                                    .no_rsa = !settings->public_key,
                                    .trust = c->trust,
                                    .tls_mode = TLS_PREFERRED};
    if (settings->ssl_mode[0] && tls_mode_parse(settings->ssl_mode, &opts.tls_mode)) {
        return err_set(em, E_INVALID, "unknown ssl_mode '%s'", settings->ssl_mode);
    }
    if (compress_parse(settings->compression, &opts.compress)) {
        return err_set(em, E_INVALID, "unknown compression '%s'", settings->compression);
    }
    int rv = make_tls(settings, opts.tls_mode, files, &c->link.tls, em);
    rv = rv ? rv : source_password(settings, &c->key, password, em);
    if (!rv) {
        opts.tls = c->link.tls;
        c->link.auth = client_auth_new(&opts);
    }
    explicit_bzero(password, sizeof password);
    return rv;
}

/* ---- the end of a client ---- */

void client_link_close(struct client_link *link)
{
    if (link->stream) {
        env_stream_close(link->stream);
    }
    client_auth_free(link->auth);
    wire_free(link->wire);
    tls_ctx_free(link->tls);
    *link = (struct client_link){};
}

static void client_destroy(struct client *c)
{
    client_link_close(&c->link);
    env_timer_close(&c->timer);
    result_free(&c->result);
    explicit_bzero(&c->settings, sizeof c->settings);
    mem_free(c);
}

static void client_leave_callback(struct client *c)
{
    c->inside--;
    /* While `reading` is set, client_files_read() will still be called, so the client must stay. */
    if (c->freed && !c->inside && !c->reading) {
        client_destroy(c);
    }
}

__attribute__((format(printf, 3, 4))) static void client_fail(struct client *c, uint16_t code,
                                                              const char *fmt, ...)
{
    if (c->phase == CLIENT_OVER || c->freed) {
        return;
    }
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(c->why, sizeof c->why, fmt, ap);
    va_end(ap);
    c->code = code;
    c->phase = CLIENT_OVER;
    if (c->link.stream) {
        env_stream_close(c->link.stream);
        c->link.stream = nullptr;
    }
    env_timer_start(&c->timer, DURATION_ZERO);
}

static void client_send_output(struct client *c)
{
    struct buf *out = wire_output(c->link.wire);
    if (c->link.stream && out->len) {
        env_stream_write(c->link.stream, out);
    }
}

static void client_say_goodbye(struct client *c)
{
    if (c->phase == CLIENT_IDLE && !command_put(c->link.wire, COM_QUIT)) {
        client_send_output(c);
    }
}

void client_free(struct client **client)
{
    struct client *c = *client;
    *client = nullptr;
    if (!c || c->freed) {
        return;
    }
    client_say_goodbye(c);
    c->freed = true;
    c->inside++;
    client_leave_callback(c);
}

void client_end(struct client **client)
{
    if (*client) {
        pem_end((*client)->reading);
        (*client)->reading = nullptr;
        client_free(client);
    }
}

static void client_timer_fired(struct env_timer *timer)
{
    struct client *c = CONTAINER_OF(timer, struct client, timer);
    if (c->phase == CLIENT_OVER) {
        c->inside++;
        c->handler->failed(c->owner, c->code, c->why);
        client_leave_callback(c);
    } else if (c->phase == CLIENT_LOGIN && time_is_set(c->extra_login) &&
               time_is_set(client_heard_at(c))) {
        env_timer_start(&c->timer, c->extra_login);
        c->extra_login = DURATION_ZERO;
    } else if (c->phase == CLIENT_LOGIN) {
        client_fail(c, 2003, "no answer from %s:%u within %u s", c->addr.host,
                    (unsigned)c->addr.port, (int)duration_s(LOGIN_TIME));
    } else {
        client_fail(c, 0, "a statement timed out");
    }
}

/* ---- packets ---- */

/* Runs at each packet of the login, because an impostor need not finish it. Runs at later answers
 * too, so that a connection from before an upgrade or an election pins its key. */
static void client_note_key(struct client *c, bool is_logged_in)
{
    const struct client_auth_result *server = client_server(c);
    if (!c->cluster || !cluster_leading(c->cluster)) {
        return;
    }
    struct key_trust now = login_policy_trust(c->cluster, c->settings.user, &c->addr, true);
    bool is_stale = c->phase != CLIENT_LOGIN && server_key_changed(&now.pin, &server->key);
    if (!is_stale) {
        login_policy_note(c->loop, c->cluster, &c->addr, &server->key,
                          is_logged_in && !server->is_mariadb);
    }
    c->cluster = is_logged_in ? nullptr : c->cluster;
}

/* A node of another cluster has no such reserve. */
static void client_logged_in(struct client *c)
{
    env_timer_stop(&c->timer);
    c->phase = CLIENT_IDLE;
    if (c->avoids_reserve && !strstr(client_server(c)->version, "-holdfast")) {
        client_query(c, CONNECTIONS_MAX_QUERY, time_add(LOGIN_TIME, c->extra_login), nullptr);
    } else {
        c->handler->ready(c->owner);
    }
}

uint64_t client_connections_in(const struct result *r)
{
    const char *text = r->nrows ? result_value(r, 0, r->ncols - 1, nullptr) : nullptr;
    return text ? strtoull(text, nullptr, 10) : 0;
}

/* Takes the answer to CONNECTIONS_MAX_QUERY, and then that to CONNECTIONS_QUERY. */
static void client_check_reserve(struct client *c, uint64_t connections)
{
    if (!c->connections_max && connections) {
        c->connections_max = connections;
        client_query(c, CONNECTIONS_QUERY, time_add(LOGIN_TIME, c->extra_login), nullptr);
    } else if (connections <= c->connections_max) {
        c->handler->ready(c->owner);
    } else {
        client_say_goodbye(c);
        client_fail(
            c, ER_CON_COUNT,
            "Too many connections: the server has only its reserve for administrators left");
    }
}

static void client_login_packet(struct client *c, const struct packet *p)
{
    struct errmsg em;
    int rv = client_auth_packet(c->link.auth, c->link.wire, p, &em);
    client_note_key(c, rv == CLIENT_AUTH_DONE);
    if (rv == CLIENT_AUTH_DONE) {
        client_logged_in(c);
    } else if (rv < 0) {
        client_send_output(c);
        /* For an unknown account MySQL picks a plugin at random, also one that is not loaded. */
        uint16_t code = (uint16_t)client_auth_result(c->link.auth)->code;
        bool may_be_unknown = code == ER_PLUGIN_IS_NOT_LOADED;
        client_fail(c, may_be_unknown || (rv == E_DENIED && !code) ? ER_ACCESS_DENIED : code,
                    "login as '%s' failed: %s%s", c->settings.user, em.text,
                    may_be_unknown
                        ? "; MySQL also says this if it has no such account for this node's address"
                        : "");
    }
}

static void client_answer_packet(struct client *c, const struct packet *p)
{
    struct errmsg em;
    int rv = result_packet(&c->result, client_auth_result(c->link.auth)->caps, p, &em);
    if (rv == RESULT_MORE) {
        return;
    }
    if (rv < 0 && rv != E_PEER && rv != E_DENIED) {
        client_fail(c, 0, "invalid answer: %s", em.text);
        return;
    }
    env_timer_stop(&c->timer);
    c->phase = CLIENT_IDLE;
    client_note_key(c, true);
    if (c->answer) {
        c->answer(c->owner, rv < 0 ? rv : 0, &c->result);
    } else {
        client_check_reserve(c, rv < 0 ? 0 : client_connections_in(&c->result));
    }
}

static void client_dump_packet(struct client *c, const struct packet *p)
{
    constexpr int ERR_PACKET = 0xff;
    env_timer_stop(&c->timer);
    c->phase = CLIENT_DUMPED;
    c->answer(c->owner, packet_kind(p) == ERR_PACKET ? E_PEER : 0, &c->result);
}

static void client_readable(void *owner, const uint8_t *data, size_t n)
{
    struct client *c = owner;
    struct packet p;
    struct errmsg em;
    c->inside++;
    c->heard_at = env_now(c->loop);
    int fed = wire_feed(c->link.wire, data, n, &em), rv = 0;
    if (c->phase == CLIENT_FORWARDING) {
        const uint8_t *bytes;
        size_t taken = wire_take_raw(c->link.wire, &bytes);
        c->handler->forwarded(c->owner, bytes, taken);
    }
    while (!c->freed && c->phase != CLIENT_OVER && (rv = wire_next(c->link.wire, &p, &em)) == 1) {
        if (c->phase == CLIENT_LOGIN) {
            client_login_packet(c, &p);
        } else if (c->phase == CLIENT_ASKED) {
            client_answer_packet(c, &p);
        } else if (c->phase == CLIENT_DUMPING) {
            client_dump_packet(c, &p);
        } else if (c->phase == CLIENT_DUMPED) {
            continue; /* the first packet was all that the owner wanted */
        } else {
            client_fail(c, 0, "unexpected data");
        }
    }
    if (!c->freed && c->phase != CLIENT_OVER) {
        client_send_output(c);
        if (fed == E_TLS || rv == E_TLS) {
            client_fail(c, 2026, "%s", em.text);
        } else if (fed || rv < 0) {
            client_fail(c, 0, "invalid data: %s", em.text);
        }
    }
    client_leave_callback(c);
}

static void client_closed(void *owner, int code, const char *why)
{
    struct client *c = owner;
    c->tried = code != E_NOTFOUND;
    c->stream_error = code;
    if (c->phase == CLIENT_LOGIN) {
        client_fail(c, 2003, "%s", why);
    } else {
        client_fail(c, 2013, "connection lost: %s",
                    code == E_CLOSED ? "closed by the server" : why);
    }
}

static void client_connected(void *owner)
{
    struct client *c = owner;
    c->connected = true; /* the server sends the first packet */
}

static void client_drained(void *owner)
{
    struct client *c = owner;
    if (c->phase == CLIENT_FORWARDING) {
        c->inside++;
        c->handler->drained(c->owner);
        if (!c->freed) {
            client_send_output(c);
        }
        client_leave_callback(c);
    }
}

static const struct env_stream_handler stream_handler = {.name = "a server that is asked",
                                                         .connected = client_connected,
                                                         .readable = client_readable,
                                                         .drained = client_drained,
                                                         .closed = client_closed};

/* ---- opening a client ---- */

static void client_connect(struct client *c, const struct tls_files *files)
{
    struct errmsg em;
    int rv = prepare_login(c, files, &em);
    if (rv) {
        /* A password that cannot be decrypted has the same remedy as a wrong one. */
        client_fail(c, rv == E_DENIED ? ER_ACCESS_DENIED : 0, "%s", em.text);
        return;
    }
    rv = env_connect(c->loop, &c->addr, &stream_handler, c, &c->link.stream);
    c->tried = !rv;
    if (rv) {
        c->link.stream = nullptr;
        client_fail(c, 2003, "cannot connect to %s:%u: %s", c->addr.host, (unsigned)c->addr.port,
                    err_text(rv));
    }
}

static void client_files_read(void *arg, int code, const char *why, const struct tls_files *files)
{
    struct client *c = arg;
    c->reading = nullptr;
    c->inside++;
    if (code) {
        client_fail(c, 0, "cannot use a TLS file for the source: %s", why);
    } else if (c->phase == CLIENT_LOGIN && !c->freed) {
        client_connect(c, files);
    }
    client_leave_callback(c);
}

struct client *client_open_with(struct env *loop, const struct source_settings *settings,
                                const struct seal_key *key, const struct key_trust *trust,
                                const struct env_addr *addr, uint32_t caps,
                                const struct client_handler *handler, void *owner)
{
    static const struct tls_files none = {};
    struct client *c = MEM_NEW(struct client, .loop = loop, .trust = *trust, .addr = *addr,
                               .handler = handler, .owner = owner);
    /* Not in the initializer above, which would leave a copy of the password on the stack. */
    c->settings = *settings;
    c->key = *key;
    c->wanted_caps = caps;
    c->link.wire = wire_new(ANSWER_MAX);
    result_init(&c->result, ANSWER_MAX);
    env_timer_open(loop, &c->timer, client_timer_fired);
    env_timer_start(&c->timer, LOGIN_TIME);
    const char *const paths[PEM_FILES] = {[PEM_CA] = c->settings.ssl_ca,
                                          [PEM_CERT] = c->settings.ssl_cert,
                                          [PEM_KEY] = c->settings.ssl_key};
    if (!strcmp(c->settings.ssl_mode, tls_mode_name(TLS_DISABLED)) ||
        (!paths[0][0] && !paths[1][0] && !paths[2][0])) {
        client_connect(c, &none);
        return c;
    }
    c->reading = pem_read(loop, paths, client_files_read, c);
    if (!c->reading) {
        client_fail(c, 0, "cannot start a thread to read the TLS files for the source");
    }
    return c;
}

struct client *client_open(struct env *loop, const struct source_settings *settings,
                           struct cluster *cluster, const struct env_addr *addr,
                           const struct client_handler *handler, void *owner)
{
    struct key_trust trust = login_policy_trust(cluster, settings->user, addr, true);
    struct source_settings login = *settings;
    login_policy_resolve(cluster_state(cluster), addr, &login);
    struct client *c = client_open_with(loop, &login, cluster_seal_key(cluster), &trust, addr, 0,
                                        handler, owner);
    explicit_bzero(&login, sizeof login);
    c->cluster = cluster;
    c->avoids_reserve = true;
    return c;
}

void client_allow_reserve(struct client *c)
{
    c->avoids_reserve = false;
}

bool client_login_broke_off(const struct client *c)
{
    /* access denied, the limits on connections, a blocked or unknown host, an expired password,
     * offline mode, and a locked account */
    static const uint16_t REFUSALS[] = {1045, 1698, 1040, 1203, 1226, 1129, 1130,
                                        1862, 3032, 3118, 3955, 4150, 4151};
    for (size_t i = 0; c->connected && i < sizeof REFUSALS / sizeof *REFUSALS; i++) {
        if (client_server(c)->code == REFUSALS[i]) {
            return false;
        }
    }
    return c->connected;
}

struct instant client_heard_at(const struct client *c)
{
    return c->heard_at;
}

bool client_is_connected(const struct client *c)
{
    return c->connected;
}

bool client_has_tried(const struct client *c)
{
    return c->tried;
}

int client_stream_error(const struct client *c)
{
    return c->stream_error;
}

void client_extend_login(struct client *c, struct duration duration)
{
    c->extra_login = duration;
}

bool client_idle(const struct client *c)
{
    return c->phase == CLIENT_IDLE;
}

/* Sends the command that was built (rv: the result of building it) and waits for its answer. */
static void client_send_command(struct client *c, int rv, enum client_phase phase,
                                struct duration limit, client_answer *answer)
{
    CHECK(c->phase == CLIENT_IDLE);
    result_reset(&c->result);
    c->answer = answer;
    c->phase = phase;
    if (rv) {
        client_fail(c, 0, "cannot build %s",
                    phase == CLIENT_DUMPING ? "the dump request" : "a command");
        return;
    }
    env_timer_start(&c->timer, limit);
    if (!c->inside) { /* inside a callback, the output is sent at the end of it */
        client_send_output(c);
    }
}

void client_query(struct client *c, const char *sql, struct duration limit, client_answer *answer)
{
    int rv = command_put_query(c->link.wire, client_auth_result(c->link.auth)->caps, sql,
                               strlen(sql));
    client_send_command(c, rv, CLIENT_ASKED, limit, answer);
}

void client_register(struct client *c, const struct register_slave *r, struct duration limit,
                     client_answer *answer)
{
    int rv = command_put_register_slave(c->link.wire, r);
    client_send_command(c, rv, CLIENT_ASKED, limit, answer);
}

void client_dump(struct client *c, const struct binlog_dump *dump, struct duration limit,
                 client_answer *answer)
{
    int rv = command_put_binlog_dump(c->link.wire, dump);
    client_send_command(c, rv, CLIENT_DUMPING, limit, answer);
}

void client_forward(struct client *c, const struct packet *command)
{
    CHECK(c->phase == CLIENT_IDLE);
    c->phase = CLIENT_FORWARDING;
    wire_seq_reset(c->link.wire);
    if (wire_put(c->link.wire, command->data, command->len)) {
        client_fail(c, 0, "cannot build a command");
    } else if (!c->inside) {
        client_send_output(c);
    }
}

void client_forward_end(struct client *c)
{
    CHECK(c->phase == CLIENT_FORWARDING);
    c->phase = CLIENT_IDLE;
}

void client_pause(struct client *c, bool paused)
{
    if (c->link.stream) {
        env_stream_pause(c->link.stream, paused);
    }
}

struct client_link client_unwrap(struct client *c, const struct env_stream_handler *handler,
                                 void *owner)
{
    struct client_link link = c->link;
    CHECK(c->phase == CLIENT_IDLE);
    env_stream_set_owner(link.stream, handler, owner);
    c->link = (struct client_link){};
    c->freed = true;
    if (!c->inside) {
        client_destroy(c);
    }
    return link;
}

const struct client_auth_result *client_server(const struct client *c)
{
    return client_auth_result(c->link.auth);
}

struct dialect client_dialect(const struct client *client)
{
    const struct client_auth_result *server = client_server(client);
    return dialect_parse(server->is_mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, server->version);
}
