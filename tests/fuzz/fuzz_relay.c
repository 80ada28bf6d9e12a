/* fuzz_relay: a session with the relay, between a hostile client and a hostile database server.
 *
 * Input: flags (one byte), then steps: an operation (one byte) and its data. The client sends
 * statements and packets, and reads or stops reading. The server answers properly, sends any bytes,
 * or hangs up. The loop grants, refuses, confirms and revokes. Time passes, and the node ends.
 *
 * Properties: the server gets no command that could change it. The data that waits for the client
 * is bounded. Each assignment is closed, and when the client has gone, nothing is left. */
#include "node/serve/relay_route.h"
#include "protocol/wire/auth_server.h"
#include "protocol/wire/result.h"
#include "tests/fuzz/serve_rig.h"

static const char *const STATEMENTS[] = {"SELECT * FROM t",
                                         "SET autocommit = 0",
                                         "SHOW TABLES",
                                         "FLUSH TABLES WITH READ LOCK",
                                         "UNLOCK TABLES",
                                         "SHOW MASTER STATUS",
                                         "SELECT @@gtid_executed",
                                         "SET @master_binlog_checksum = 'CRC32'"};

static struct server {
    struct memory_peer *peer;
    struct wire *wire;
    struct server_auth *auth; /* NULL: the login is complete */
    uint32_t caps;
    struct buf command; /* the last one, if it has no response yet */
} server;

static struct {
    bool is_open, is_asked;
    enum assignment_verb verb; /* the question that has no answer yet */
} assignment;

/* ---- the loop ---- */

static void take_assignment_request(struct control *, const struct assignment_request *request)
{
    MUST(request->verb == ASSIGNMENT_OPEN ? !assignment.is_open : assignment.is_open);
    assignment.is_open = request->verb != ASSIGNMENT_CLOSE;
    assignment.is_asked = request->verb == ASSIGNMENT_OPEN || request->verb == ASSIGNMENT_CONFIRM;
    assignment.verb = request->verb;
}

static void answer_assignment(unsigned how)
{
    static const char HELD[] = "00000000-0000-0000-0000-000000000000:1-4";
    struct assignment_answer answer = {.kind = ASSIGNMENT_REVOKED};
    if (assignment.is_asked && assignment.verb == ASSIGNMENT_OPEN) {
        answer.kind = how == 1 ? ASSIGNMENT_REFUSED : ASSIGNMENT_GRANTED;
        answer.server =
            (struct assignment_server){.server_id = 1,
                                       .settings = {.ssl_mode = "DISABLED", .compression = "none"},
                                       .is_source = how & 2};
    } else if (assignment.is_asked && how != 1) {
        answer.kind = ASSIGNMENT_CONFIRMED;
        answer.held = gtid_set_new(FLAVOUR_MYSQL);
        MUST(gtid_set_parse(answer.held, HELD, strlen(HELD), nullptr) == 0);
    }
    assignment.is_asked = false;
    serve_answer_assignment(rig.serve, 1, &answer);
}

/* ---- the server ---- */

static void server_hang_up(void)
{
    if (server.peer) {
        memory_peer_free(server.peer);
        wire_free(server.wire);
        server_auth_free(server.auth);
        buf_free(&server.command);
    }
    server = (struct server){.command.max = 2 << 20};
}

static int find_account(void *, const char *, struct account_secret *secret)
{
    account_secret_set(secret, "secret", 6);
    return 0;
}

static void server_flush(void)
{
    struct buf *out = wire_output(server.wire);
    memory_peer_send(server.peer, out->data, out->len);
    buf_reset(out);
}

static void check_command(const struct packet *p)
{
    static const uint8_t ALLOWED[] = {COM_QUIT,
                                      COM_INIT_DB,
                                      COM_QUERY,
                                      COM_PING,
                                      COM_STMT_PREPARE,
                                      COM_STMT_EXECUTE,
                                      COM_STMT_SEND_LONG_DATA,
                                      COM_STMT_CLOSE,
                                      COM_STMT_RESET,
                                      COM_STMT_FETCH,
                                      COM_RESET_CONNECTION};
    MUST(memchr(ALLOWED, packet_kind(p), sizeof ALLOWED));
    if (packet_kind(p) == COM_QUERY || packet_kind(p) == COM_STMT_PREPARE) {
        MUST(relay_route_of((const char *)p->data + 1, p->len - 1) != ROUTE_REFUSED);
    }
}

static void server_receive(void)
{
    struct packet p;
    struct errmsg em = {""};
    struct buf *got = memory_peer_got(server.peer);
    MUST(wire_feed(server.wire, got->data, got->len, &em) == 0);
    buf_reset(got);
    while (wire_next(server.wire, &p, &em) == 1) {
        if (!server.auth) {
            check_command(&p);
            buf_reset(&server.command);
            buf_bytes(&server.command, p.data, p.len);
        } else if (server_auth_packet(server.auth, server.wire, &p, &em) == SERVER_AUTH_DONE) {
            server.caps = server_auth_result(server.auth)->caps;
            server_auth_free(server.auth);
            server.auth = nullptr;
        }
    }
}

static void server_accept(void)
{
    struct server_auth_opts opts = {
        .version = "8.4.0", .plugin = AUTH_NATIVE, .lookup = find_account};
    for (struct memory_peer *peer; (peer = memory_accept(rig.env));) {
        server_hang_up();
        server.peer = peer;
        server.wire = wire_new(2 << 20);
        server.auth = server_auth_new(&opts);
        wire_seq_check(server.wire, false);
        server_auth_start(server.auth, server.wire);
    }
}

static bool command_has(const char *text)
{
    return memmem(server.command.data, server.command.len, text, strlen(text)) != nullptr;
}

/* The low bits of `how` are the status flags, and its high bits give the number of large rows. */
static void server_respond(unsigned how)
{
    static const char LARGE_VALUE[LARGE] = "";
    static const struct column columns[] = {COLUMN_TEXT("a", 10), COLUMN_TEXT("b", 10)};
    const char *value = command_has("@@server_id") ? "1"
                        : command_has("GRANTS")    ? "GRANT SELECT ON *.* TO a"
                        : command_has("WAIT_FOR")  ? "0"
                        : command_has("gtid_exec") ? "00000000-0000-0000-0000-000000000000:1-2"
                                                   : nullptr;
    struct rowset rows;
    wire_seq_set(server.wire, 1);
    if (!value && !command_has("FROM")) {
        put_ok_info(server.wire, server.caps, &(struct ok_info){.status = how & 3});
    } else {
        rowset_begin(&rows, server.wire, server.caps, columns, 2);
        for (unsigned i = 0; i < (value ? 1 : how >> 6); i++) {
            rowset_row(&rows);
            rowset_bytes(&rows, value ? value : LARGE_VALUE, value ? strlen(value) : LARGE);
            rowset_bytes(&rows, "0", 1);
        }
        rowset_end_with(&rows, how & 3, 0);
    }
    buf_reset(&server.command);
}

/* ---- the steps ---- */

/* Lets the loop or the server do what the relay is waiting for. */
static void take_next_turn(unsigned how)
{
    if (assignment.is_asked && !rig.closing) {
        answer_assignment(how);
    } else if (server.peer) {
        if (server.command.len) {
            server_respond(how);
        }
        server_flush();
    }
}

static void settle(void)
{
    run_and_check();
    server_accept();
    if (server.peer) {
        server_receive();
    }
}

static void run_step(struct cur *in, unsigned flags)
{
    enum { TURNS, STATEMENT, QUERY, PACKET, SERVER_BYTES, SERVER_PACKET, EVENT, OPERATIONS };
    enum { HANG_UP, READ, STOP_READING, PASS, REVOKE, KILL, ACCOUNTS, CLOSE, EVENTS };
    unsigned operation = cur_u8(in) % OPERATIONS, n = cur_u8(in);
    size_t got = 0;
    const uint8_t *data = operation >= QUERY && operation < EVENT ? fuzz_take(in, n, &got)
                                                                  : nullptr;
    LOCAL_BUF(packet, 1024);
    if (operation == TURNS) {
        for (unsigned i = 0, how = cur_u8(in); i <= n % 16; i++, settle()) {
            take_next_turn(how);
        }
    } else if (operation == STATEMENT) {
        send_query(STATEMENTS[n % (sizeof STATEMENTS / sizeof *STATEMENTS)]);
    } else if (operation == QUERY || operation == PACKET) {
        buf_bytes(&packet, (uint8_t[]){COM_QUERY}, operation == QUERY);
        buf_bytes(&packet, data, got);
        send_client_packet(packet.data, packet.len);
    } else if (operation == SERVER_BYTES && server.peer) {
        memory_peer_send(server.peer, data, got);
    } else if (operation == SERVER_PACKET && server.peer && got) {
        wire_put(server.wire, data, got);
        server_flush();
    } else if (operation == EVENT && !rig.closing) {
        struct view *view = make_node_view(flags, n / EVENTS % 3);
        switch (n % EVENTS) {
        case HANG_UP: server_hang_up(); break;
        case READ:
        case STOP_READING: memory_peer_reads(rig.peer, n % EVENTS == READ); break;
        case PASS: memory_pass(rig.env, MILLISECONDS((uint64_t)n * n)); break;
        case REVOKE:
            serve_answer_assignment(rig.serve, 1,
                                    &(struct assignment_answer){.kind = ASSIGNMENT_REVOKED});
            break;
        case KILL: serve_kill_query(rig.serve, 1); break;
        case ACCOUNTS: serve_publish(rig.serve, view); break;
        default: rig.closing = true, serve_close(rig.serve, set_flag, &rig.serve_closed);
        }
        view_unref(view);
    }
    settle();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    unsigned flags = cur_u8(&in) & MARIADB;
    memset(&assignment, 0, sizeof assignment);
    server_hang_up();
    start_node(flags, take_assignment_request);
    rig.peer = memory_dial(rig.env, &(struct env_peer){.text = "10.0.0.7:1", .host = "10.0.0.7"});
    log_client_in(false);
    for (int i = 0; i < STEPS_MAX && cur_left(&in); i++) {
        run_step(&in, flags);
    }
    if (!rig.closing) {
        serve_kill(rig.serve, 1);
    }
    for (int i = 0; i < 3; i++) { /* a login or a kill may outlast the session */
        settle();
        server_hang_up();
        memory_pass(rig.env, SECONDS(1));
    }
    settle();
    MUST(rig.closing || !assignment.is_open);
    stop_node();
    return 0;
}
