/* test_serve_session.c: a session that changes its user, clients that come before the node can
 * serve, and replicas that do not read. */
#include "node/serve/dump_impl.h"
#include "tests/unit/node/serve/serve_fixture.h"

/* ---- COM_CHANGE_USER, packet by packet ---- */

static uint8_t last[200]; /* the newest packet from the server */
static size_t last_len, packets;

static void keep(struct client *, const struct packet *p)
{
    packets++;
    last_len = p->len < sizeof last ? p->len : sizeof last;
    memcpy(last, p->data, last_len);
}

/* Sends COM_CHANGE_USER. The server must answer with a new salt, and gets the password hashed with
 * it. True: the session belongs to the new user. */
static bool change_user(struct client *c, const char *user, const char *password,
                        const char *plugin)
{
    uint8_t answer[SHA2_SIZE];
    bool native = strcmp(plugin, "mysql_native_password") == 0;
    size_t name = strlen(plugin) + 1;
    c->raw = keep;
    packets = 0;
    wire_seq_reset(c->wire);
    struct buf *b = wire_begin(c->wire);
    buf_u8(b, COM_CHANGE_USER);
    buf_str_nul(b, user);
    buf_u8(b, 3);
    /* in the place of a hash with the old salt; the server does not look at it */
    buf_str(b, "old");
    buf_str_nul(b, "shop");
    buf_u16(b, 45);
    buf_str_nul(b, plugin);
    wire_end(c->wire);
    client_flush(c);
    WAIT_FOR(packets == 1 || c->closed);
    if (!UNIT_TRUE(last_len == 1 + name + AUTH_SALT + 1 && last[0] == 0xfe &&
                   !strcmp((char *)last + 1, plugin))) {
        return false;
    }
    if (native) {
        auth_scramble(AUTH_NATIVE, password, strlen(password), last + 1 + name, answer);
    } else {
        auth_scramble(AUTH_SHA2, password, strlen(password), last + 1 + name, answer);
    }
    wire_put(c->wire, answer, native ? NATIVE_SIZE : SHA2_SIZE);
    client_flush(c);
    WAIT_FOR((packets > 1 && last[0] != 1) || c->closed); /* 01 03 is not the end: an OK follows */
    c->raw = nullptr;
    wire_seq_reset(c->wire);
    return packets > 1 && last[0] == 0;
}

static void changes_its_user(void)
{
    struct client c;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&c);
    UNIT_UINT(client_query(&c, "SET @a = 'b'"), 0);
    UNIT_UINT(client_query(&c, "SHOW BINARY LOG STATUS"), 1227);
    UNIT_TRUE(change_user(&c, "eye", "glass", "caching_sha2_password"));
    UNIT_UINT(client_query(&c, "SELECT USER(), DATABASE(), @a"), 0);
    UNIT_TRUE(strncmp(result_value(&c.result, 0, 0, nullptr), "eye@", 4) == 0);
    UNIT_STR(result_value(&c.result, 0, 1, nullptr), "shop");
    /* the session is new, so its variables are gone */
    UNIT_TRUE(result_value(&c.result, 0, 2, nullptr) == nullptr);
    UNIT_UINT(client_query(&c, "SELECT 1"), 0);
    UNIT_TRUE(change_user(&c, "repl", "secret", "mysql_native_password"));
    UNIT_UINT(client_query(&c, "SELECT CURRENT_USER()"), 0);
    UNIT_TRUE(strncmp(result_value(&c.result, 0, 0, nullptr), "repl@", 5) == 0);
    UNIT_UINT(serve_sessions(node.serve), 1);
    client_close(&c);
    node_end();
}

/* A client may connect before the node can serve. It waits, and is greeted when the node is
 * ready. */
static void early_clients_wait(void)
{
    struct client c;
    struct errmsg em = {""};
    struct client_auth_opts opts = {.user = "repl", .password = "secret", .local = true};
    struct env_addr addr = {.is_path = true};
    node_begin(FLAVOUR_MYSQL);
    snprintf(addr.host, sizeof addr.host, "%s", node.config.socket);
    UNIT_REQUIRE(control_listen(env, &node.config, &node.serve, &em) == 0);
    client_connect(&c, &opts, &addr);
    struct instant end = env_after(env, MILLISECONDS(100));
    WAIT_FOR(time_gt(env_now(env), end));
    UNIT_TRUE(!c.closed && !c.in);
    node_serve();
    WAIT_FOR(c.in || c.closed);
    (void)client_ready(&c);
    UNIT_UINT(client_query(&c, "SELECT 1"), 0);
    client_close(&c);
    node_end();
}

/* If the login as another user fails, the client loses its connection, as with a MySQL server. */
static void a_wrong_change_is_the_end(void)
{
    static const struct {
        const char *user, *password;
    } wrong[] = {{"eye", "glasses"}, {"nobody", "secret"}};
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    for (size_t i = 0; i < 2; i++) {
        struct client c;
        (void)client_open(&c);
        UNIT_TRUE(!change_user(&c, wrong[i].user, wrong[i].password, "caching_sha2_password"));
        UNIT_TRUE(last[0] == 0xff && (last[1] | last[2] << 8) == ER_ACCESS_DENIED);
        WAIT_FOR(c.closed);
        client_close(&c);
    }
    struct client c;
    static const uint8_t cut[] = {COM_CHANGE_USER, 'e', 'y', 'e'};
    (void)client_open(&c);
    c.raw = keep;
    last[0] = 0;
    wire_put(c.wire, cut, sizeof cut);
    client_flush(&c);
    WAIT_FOR(c.closed);
    UNIT_UINT(last[0], 0xff);
    client_close(&c);
    WAIT_FOR(serve_sessions(node.serve) == 0);
    node_end();
}

/* ---- replicas that do not read ---- */

/* LOG_FILES: files in the store. SLOW: replicas that do not read. EACH, ALL: bytes that may wait
 * for one replica, and for all together. LEAST: bytes that may wait for a replica in any case. */
constexpr int LOG_FILES = 120;
constexpr int SLOW = 20;
constexpr int EACH = 64 << 10;
constexpr int ALL = 256 << 10;
constexpr int LEAST = 16 << 10;

/* Stores one sample file many times under different names: more bytes than sockets hold. Returns
 * how many bytes a replica gets. */
static uint64_t put_long_log(void)
{
    uint64_t all = 0;
    load("mysql-9.7-all-events", 1);
    struct binlog *b = node.files[0];
    for (unsigned i = 1; i <= LOG_FILES; i++) {
        snprintf(b->name, sizeof b->name, "mysql-bin.%06u", i);
        binlog_put(node.store, b, 1, 1 << 20, &node.index);
        WAIT_FOR(idle());
        all += b->n - b->events[0].end;
    }
    return all;
}

static void open_slow(struct client *c)
{
    (void)client_open(c);
    replica_variables(c);
    env_stream_pause(c->stream, true);
    dump_position(c, "mysql-bin.000001", 4, 0);
}

/* All slow replicas together keep no more bytes waiting than is allowed. Meanwhile a replica that
 * reads gets the whole log. */
static void slow_replicas_cost_what_they_may(void)
{
    struct client slow[SLOW], fast;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    serve_set_limits(node.serve, &(struct serve_limits){.queue_each = EACH, .queue_all = ALL});
    uint64_t all = put_long_log();
    size_t most = 0, before = 1;
    for (size_t i = 0; i < SLOW; i++) {
        open_slow(&slow[i]);
    }
    for (int same = 0; same < 20; same = node.control.counters.queued == before ? same + 1 : 0) {
        before = node.control.counters.queued;
        most = before > most ? before : most;
        run_for(MILLISECONDS(10));
    }
    UNIT_TRUE(before > ALL / 2); /* bytes do wait for the slow replicas */
    UNIT_TRUE(most < ALL + SLOW * LEAST);
    (void)client_open(&fast);
    replica_variables(&fast);
    dump_position(&fast, "mysql-bin.000001", 4, DUMP_NON_BLOCK);
    wait_end(&fast);
    UNIT_TRUE(fast.ended && fast.crc_ok && fast.seq_ok);
    UNIT_UINT(fast.stored.len, all);
    client_close(&fast);
    for (size_t i = 0; i < SLOW; i++) { /* half of them read again */
        if (i % 2) {
            env_stream_pause(slow[i].stream, false);
            WAIT_FOR(slow[i].stored.len == all);
        }
        client_close(&slow[i]);
    }
    WAIT_FOR(serve_sessions(node.serve) == 0);
    UNIT_UINT(node.control.counters.queued, 0);
    node_end();
}

/* Begins a dump for a replica with many separate GTIDs. Does the node accept it? */
static bool open_with_gtids(struct client *c, const struct buf *gtids)
{
    struct register_slave r = {.server_id = 7, .host = "here", .port = 3306};
    (void)client_open(c);
    replica_variables(c);
    c->answered = false;
    command_put_register_slave(c->wire, &r);
    client_flush(c);
    WAIT_FOR(c->answered);
    c->answered = false;
    client_dump(c, &(struct binlog_dump){.by_gtid = true,
                                         .server_id = 100 + c->id,
                                         .pos = 4,
                                         .gtids = gtids->data,
                                         .ngtids = gtids->len});
    WAIT_FOR(c->closed || c->formats);
    UNIT_UINT(c->code, 0); /* after an error packet the replica would not try again */
    return !c->closed;
}

/* The GTIDs of replicas are a part of the memory that clients may use. When some replicas have
 * left, others get in. */
static void gtids_of_replicas_cost_what_they_may(void)
{
    constexpr int GTIDS = 600000;
    constexpr int REPLICAS = 6;
    struct client c[REPLICAS], later;
    struct gtid gtid = {.flavour = FLAVOUR_MYSQL, .uuid = {1}, .gno = 1};
    struct gtid_set *have = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_BUF(gtids, 16 << 20);
    size_t accepted = 0;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    load("mysql-9.7-all-events", 1);
    put_files(0, 1);
    WAIT_FOR(idle());
    for (; gtid.gno < 2 * GTIDS; gtid.gno += 2) {
        UNIT_REQUIRE(gtid_set_add(have, &gtid) == 0);
    }
    gtid_set_encode(have, &gtids);
    for (size_t i = 0; i < REPLICAS; i++) {
        accepted += open_with_gtids(&c[i], &gtids);
    }
    UNIT_TRUE(accepted > 0 && accepted * 2 * GTIDS * 16 <= BUDGET_EACH);
    for (size_t i = 0; i < REPLICAS; i++) {
        client_close(&c[i]);
    }
    WAIT_FOR(serve_sessions(node.serve) == 0);
    UNIT_TRUE(open_with_gtids(&later, &gtids));
    client_close(&later);
    gtid_set_free(have);
    node_end();
}

static void put_event(struct buf *out, const void *body, size_t n)
{
    size_t at = out->len, size = n + EVENT_HEADER_SIZE + EVENT_CRC_SIZE;
    buf_u32(out, 1);
    buf_u8(out, EVENT_QUERY);
    buf_u32(out, 1);
    buf_u32(out, (uint32_t)size);
    buf_u32(out, (uint32_t)(at + size));
    buf_u16(out, 0);
    buf_bytes(out, body, n);
    buf_u32(out, 0);
    event_crc_set(out->data + at, size);
}

constexpr int LARGE = 40 << 20;
constexpr int WAITING = 5;

/* Stores a file with a format description, a statement of `size` bytes and a small one. The caller
 * frees `file`. Returns where the large statement begins. */
static size_t put_large_statement(struct buf *file, size_t size)
{
    uint8_t *body = mem_new(size); /* zeros at the beginning: no database, no status variables */
    struct binlog *b = binlog_load("mysql-5.6-all-events", "mysql-bin.000001");
    for (size_t i = 14; i < size; i++) {
        body[i] = (uint8_t)(i * 2654435761u >> 24);
    }
    size_t head = b->events[1].end;
    buf_init(file, 2 * size);
    buf_bytes(file, b->bytes, head);
    put_event(file, body, size);
    put_event(file, body, 100);
    store_file(node.store, ++node.index, 0, 1, b->name, nullptr);
    store_write(node.store, ++node.index, 4, file->data + 4, file->len - 4, file->len, nullptr,
                nullptr, nullptr);
    WAIT_FOR(idle());
    mem_free(body);
    binlog_free(b);
    return head;
}

/* A replica stops reading in the middle of a large event. Then the node keeps only a part of the
 * event in memory. If the dump ends there, the connection is closed without an error packet, which
 * the replica would take for a part of the event. */
static void large_events_go_in_pieces(void)
{
    struct client slow[WAITING], other;
    struct buf file;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    serve_set_limits(node.serve, &(struct serve_limits){.queue_each = EACH});
    size_t head = put_large_statement(&file, LARGE), before = 1;
    for (size_t i = 0; i < WAITING; i++) {
        (void)client_open(&slow[i]);
        replica_variables(&slow[i]);
        if (i == 1) {
            UNIT_UINT(client_query(&slow[i], "SET @rpl_semi_sync_replica = 1"), 0);
            slow[i].semi_sync = true;
        }
        env_stream_pause(slow[i].stream, true);
        dump_position(&slow[i], "mysql-bin.000001", (uint32_t)head, 0);
    }
    for (int same = 0; same < 20; same = node.control.counters.queued == before ? same + 1 : 0) {
        before = node.control.counters.queued;
        run_for(MILLISECONDS(10));
    }
    UNIT_TRUE(before > 0); /* bytes do wait for the slow replicas */
    UNIT_UINT(before <= WAITING * EACH ? 0 : before, 0);
    serve_kill(node.serve, slow[0].id);
    (void)client_open(&other);
    replica_variables(&other);
    struct binlog_dump dump = {.server_id = 100 + slow[2].id, .pos = 4, .flags = DUMP_NON_BLOCK};
    snprintf(dump.file, sizeof dump.file, "mysql-bin.000001");
    client_dump(&other, &dump);
    wait_end(&other);
    UNIT_TRUE(other.ended && other.crc_ok);
    client_close(&other);
    for (size_t i = 0; i < WAITING; i++) {
        bool killed = i == 0 || i == 2;
        env_stream_pause(slow[i].stream, false);
        WAIT_FOR(killed ? slow[i].closed : slow[i].stored.len == file.len - head);
        UNIT_TRUE(slow[i].crc_ok && slow[i].seq_ok && slow[i].code == 0);
        if (killed) {
            UNIT_UINT(slow[i].n_stored, 0);
        } else {
            UNIT_TRUE(!memcmp(slow[i].stored.data, file.data + head, file.len - head));
        }
        client_close(&slow[i]);
    }
    WAIT_FOR(serve_sessions(node.serve) == 0);
    UNIT_UINT(node.control.counters.queued, 0);
    buf_free(&file);
    node_end();
}

/* The node closes. A replica that reads gets its current transaction to the end. A replica that
 * does not read must not delay the node for long. */
static void ends_between_transactions(void)
{
    struct client c[2];
    struct buf file;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    size_t head = put_large_statement(&file, LARGE / 8);
    for (size_t i = 0; i < 2; i++) {
        (void)client_open(&c[i]);
        replica_variables(&c[i]);
        env_stream_pause(c[i].stream, true);
        dump_position(&c[i], "mysql-bin.000001", (uint32_t)head, 0);
    }
    WAIT_FOR(node.control.counters.queued > 0);
    run_for(MILLISECONDS(100));
    struct instant began = env_now(env);
    serve_close(node.serve, note, &node.serve_closed);
    run_for(MILLISECONDS(100));
    UNIT_TRUE(!node.serve_closed);
    env_stream_pause(c[0].stream, false);
    WAIT_FOR(c[0].closed);
    UNIT_UINT(c[0].n_stored, 1); /* the large one, but not the small one after it */
    UNIT_TRUE(c[0].ended && c[0].crc_ok && c[0].seq_ok);
    WAIT_FOR(node.serve_closed);
    node.serve = nullptr;
    UNIT_TRUE(time_lt(env_since(env, began), SECONDS(5)));
    env_stream_pause(c[1].stream, false);
    WAIT_FOR(c[1].closed);
    UNIT_UINT(c[1].n_stored, 0);
    client_close(&c[0]);
    client_close(&c[1]);
    buf_free(&file);
    node_end();
}

static void send_without_a_place(void *dump)
{
    dump_enter(dump, DUMP_FULL);
}

static void a_dump_cannot_skip_a_phase(void)
{
    struct dump d = {.phase = DUMP_NO_PLACE};
    UNIT_CHECK_FAILS(send_without_a_place, &d, "next_phases");
    dump_enter(&d, DUMP_SENDING);
    dump_enter(&d, DUMP_FULL);
    UNIT_UINT(d.phase, DUMP_FULL);
}

static void begin_a_dump(void *session)
{
    session_enter(session, SESSION_DUMPING);
}

static void end_the_session(void *session)
{
    session_enter(session, SESSION_OVER);
}

static void a_session_dumps_only_after_its_login(void)
{
    struct session s = {.state = SESSION_LOGIN};
    UNIT_CHECK_FAILS(begin_a_dump, &s, "next_states");
    session_enter(&s, SESSION_READY);
    begin_a_dump(&s);
    end_the_session(&s);
    UNIT_CHECK_FAILS(begin_a_dump, &s, "next_states");
    UNIT_CHECK_FAILS(end_the_session, &s, "next_states");
}

UNIT_MAIN("serve_session", UNIT_TEST(changes_its_user), UNIT_TEST(early_clients_wait),
          UNIT_TEST(gtids_of_replicas_cost_what_they_may), UNIT_TEST(a_wrong_change_is_the_end),
          UNIT_TEST(slow_replicas_cost_what_they_may), UNIT_TEST(large_events_go_in_pieces),
          UNIT_TEST(ends_between_transactions), UNIT_TEST(a_dump_cannot_skip_a_phase),
          UNIT_TEST(a_session_dumps_only_after_its_login))
