/* serve_rig.h: a node's serving part with a small binlog and one client, for the fuzz targets that
 * play that client. Statements that a worker passes on to the loop get OK or an error. */
#ifndef TESTS_FUZZ_SERVE_RIG_H
#define TESTS_FUZZ_SERVE_RIG_H

#include "node/admin/control.h"
#include "node/serve/worker.h"
#include "node/statements.h"
#include "protocol/wire/auth_client.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "protocol/binlog/event.h"
#include "protocol/wire/wire.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/memory_env.h"

/* the flags of an input */
constexpr int MARIADB = 1;
constexpr int LOCAL = 2;
constexpr int LOGGED_IN = 4;
constexpr int REPLICA = 8;
constexpr int STEPS_MAX = 64;
constexpr int QUEUE = 64 << 10;
constexpr int ANSWERS = (1 << 20) + (1 << 16);
constexpr int LARGE = 100 << 10;
constexpr int TYPES = 35;

static const char UUID[] = "85a05a83-e51f-11f1-a45c-02fc00000001";

static struct rig {
    struct env *env, answers; /* `answers`: gets the statements for the loop */
    struct env_ops answer_ops;
    struct config config;
    struct control control;
    struct store *store;
    struct view *view;
    struct serve *serve;
    struct memory_peer *peer;
    struct wire *in; /* reads what the client was sent */
    /* If this is set, the accounts have the relay. */
    void (*assignment)(struct control *control, const struct assignment_request *request);
    unsigned asked;
    bool closing, serve_closed, store_closed;
} rig;

/* ---- the binlog file ---- */

static void put_log_event(struct buf *b, uint8_t type, const void *body, size_t n)
{
    size_t at = b->len, size = n + EVENT_HEADER_SIZE + EVENT_CRC_SIZE;
    buf_u32(b, 1);
    buf_u8(b, type);
    buf_u32(b, 1);
    buf_u32(b, (uint32_t)size);
    buf_u32(b, (uint32_t)(at + size));
    buf_u16(b, 0);
    buf_bytes(b, body, n);
    buf_u32(b, 0);
    event_crc_set(b->data + at, size);
}

static void put_log_head(struct buf *b)
{
    struct buf body;
    char version[50] = "5.6.24";
    uint8_t lengths[TYPES] = {
        [EVENT_QUERY - 1] = 13, [EVENT_FORMAT_DESCRIPTION - 1] = 57 + TYPES, [EVENT_GTID - 1] = 25};
    buf_init(&body, 4096);
    buf_u16(&body, 4);
    buf_bytes(&body, version, sizeof version);
    buf_u32(&body, 0);
    buf_u8(&body, EVENT_HEADER_SIZE);
    buf_bytes(&body, lengths, sizeof lengths);
    buf_u8(&body, CHECKSUM_CRC32);
    put_log_event(b, EVENT_FORMAT_DESCRIPTION, body.data, body.len);
    buf_free(&body);
}

static void put_log(void)
{
    static uint8_t query[LARGE];
    struct buf b, gtid;
    buf_init(&b, 1 << 20);
    buf_init(&gtid, 256);
    buf_str(&b, EVENT_MAGIC);
    put_log_head(&b);
    for (uint64_t i = 1; i <= 4; i++) {
        buf_reset(&gtid);
        buf_u8(&gtid, 0);
        buf_zero(&gtid, 16);
        buf_u64(&gtid, i);
        put_log_event(&b, EVENT_GTID, gtid.data, gtid.len);
        put_log_event(&b, EVENT_QUERY, query, i == 3 ? LARGE : 40);
    }
    store_file(rig.store, 1, 0, 1, "bin.000001", nullptr);
    store_write(rig.store, 2, EVENT_MAGIC_SIZE, b.data + EVENT_MAGIC_SIZE, b.len - EVENT_MAGIC_SIZE,
                b.len, nullptr, nullptr, nullptr);
    memory_env_run(rig.env);
    buf_free(&b);
    buf_free(&gtid);
}

/* ---- the node ---- */

static void answer_statement(struct env *, struct env_msg *msg)
{
    struct sql_request *request = CONTAINER_OF(msg, struct sql_request, msg);
    reply_ok(&request->reply);
    if (rig.asked++ % 2) {
        reply_error(&request->reply, 1105, "HY000", "not here");
    }
    control_reply(request);
}

static struct view *make_node_view(unsigned flags, size_t n_users)
{
    static const char *const names[] = {"repl", "eye"};
    struct view *v = mem_new(sizeof *v);
    atomic_init(&v->refs, 1);
    v->node_id = 1;
    v->flavour = flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
    snprintf(v->version, sizeof v->version, "%s",
             flags & MARIADB ? "10.11.19-MariaDB-holdfast" : "5.6.24-holdfast");
    snprintf(v->server_uuid, sizeof v->server_uuid, "%s", UUID);
    v->server_id = 4711;
    v->n_users = n_users;
    v->users = mem_array(2, sizeof *v->users);
    for (size_t i = 0; i < n_users; i++) {
        snprintf(v->users[i].name, sizeof v->users[i].name, "%s", names[i]);
        snprintf(v->users[i].host, sizeof v->users[i].host, "%%");
        v->users[i].roles = i == 0 ? ROLE_REPLICA | ROLE_MONITOR : ROLE_MONITOR;
        account_secret_set(&v->users[i].secret, "secret", 6);
        v->users[i].relay = (struct account_relay){.is_on = rig.assignment != nullptr,
                                                   .password = "secret"};
    }
    return v;
}

static void set_flag(void *arg)
{
    *(bool *)arg = true;
}

static void start_node(unsigned flags,
                       void (*assignment)(struct control *, const struct assignment_request *))
{
    struct errmsg em = {""};
    memset(&rig, 0, sizeof rig);
    rig.assignment = assignment;
    rig.env = memory_env_new();
    rig.env->level = ENV_ERROR;
    rig.config.workers = 1;
    snprintf(rig.config.socket, sizeof rig.config.socket, "/s");
    rig.control = (struct control){
        .loop = rig.env, .config = &rig.config, .server_uuid = UUID, .server_id = 4711};
    (void)env_make_dir(rig.env, "/", "d", nullptr);
    MUST(store_open(rig.env, "/d", nullptr, &rig.store, &em) == 0);
    rig.view = make_node_view(flags, 2);
    put_log();
    struct serve_host host = {.loop = rig.env,
                              .workers = 1,
                              .counters = &rig.control.counters,
                              .control = &rig.control,
                              .execute = sql_execute,
                              .answer = sql_finish_on_worker,
                              .prepare = sql_prepare,
                              .submit = control_submit,
                              .assignment = assignment};
    MUST(control_listen(rig.env, &rig.config, &rig.serve, &em) == 0);
    MUST(serve_open(&host, rig.store, rig.view, &rig.serve, &em) == 0);
    serve_set_limits(rig.serve, &(struct serve_limits){.queue_each = QUEUE});
    memory_env_run(rig.env);
    rig.answer_ops = *rig.env->ops;
    rig.answer_ops.post = answer_statement;
    rig.answers = *rig.env;
    rig.answers.ops = &rig.answer_ops;
    rig.control.loop = &rig.answers;
    rig.in = wire_new((size_t)1 << 28);
    wire_seq_check(rig.in, false);
}

static void stop_node(void)
{
    memory_peer_free(rig.peer);
    memory_env_run(rig.env);
    if (!rig.closing) {
        MUST(serve_sessions(rig.serve) == 0);
        MUST(rig.control.counters.queued == 0);
        serve_close(rig.serve, set_flag, &rig.serve_closed);
        memory_env_run(rig.env);
    }
    memory_pass(rig.env, SECONDS(10));
    memory_env_run(rig.env);
    MUST(rig.serve_closed);
    store_close(rig.store, set_flag, &rig.store_closed);
    memory_env_run(rig.env);
    MUST(rig.store_closed);
    MUST(atomic_load(&rig.view->refs) == 1);
    view_unref(rig.view);
    wire_free(rig.in);
    memory_env_free(rig.env);
}

/* ---- the client ---- */

static void check_received(void)
{
    struct packet p;
    struct errmsg em = {""};
    struct buf *got = memory_peer_got(rig.peer);
    MUST(memory_peer_waits(rig.peer) <= ANSWERS + 2 * QUEUE);
    MUST(wire_feed(rig.in, got->data, got->len, &em) == 0);
    buf_reset(got);
    int rv;
    while ((rv = wire_next(rig.in, &p, &em)) == 1) {
    }
    MUST(rv == 0);
}

static void run_and_check(void)
{
    memory_env_run(rig.env);
    check_received();
}

/* Logs in as repl with the right password, or as root over the local socket. */
static void log_client_in(bool local)
{
    struct errmsg em = {""};
    struct client_auth_opts opts = {.trust.rule = TRUST_PINNED,
                                    .user = local ? "root" : "repl",
                                    .password = "secret",
                                    .local = true};
    struct client_auth *auth = client_auth_new(&opts);
    struct wire *w = wire_new(1 << 20);
    int rv = 0;
    for (int i = 0; i < 10 && rv == 0; i++) {
        struct packet p;
        memory_env_run(rig.env);
        struct buf *got = memory_peer_got(rig.peer), *out;
        MUST(wire_feed(w, got->data, got->len, &em) == 0);
        buf_reset(got);
        while (rv == 0 && wire_next(w, &p, &em) == 1) {
            rv = client_auth_packet(auth, w, &p, &em);
        }
        out = wire_output(w);
        memory_peer_send(rig.peer, out->data, out->len);
        buf_reset(out);
    }
    MUST(rv == CLIENT_AUTH_DONE);
    client_auth_free(auth);
    wire_free(w);
    run_and_check();
}

static void send_client_packet(const uint8_t *p, size_t n)
{
    struct buf b;
    buf_init(&b, 1 << 20);
    buf_u24(&b, (uint32_t)n);
    buf_u8(&b, 0);
    buf_bytes(&b, p, n);
    memory_peer_send(rig.peer, b.data, b.len);
    buf_free(&b);
}

static void send_query(const char *text)
{
    struct buf b;
    buf_init(&b, 4096);
    buf_u8(&b, COM_QUERY);
    buf_str(&b, text);
    send_client_packet(b.data, b.len);
    buf_free(&b);
}

#endif
