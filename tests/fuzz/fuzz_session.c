/* fuzz_session: the serving part of a node, from the first byte of a connection to its end: login,
 * commands and dumps.
 *
 * Input: flags (one byte: flavour, how to log in), then steps: an operation (one byte) and its
 * data. The client sends packets or raw bytes. It reads, or stops reading. Time passes, the session
 * is killed, the accounts change, the node ends. The node has a binlog file with a few
 * transactions, one of them large. Statements that a worker passes on to the loop get OK or an
 * error.
 *
 * Properties: the node sends only valid packets. The data that waits for a client that does not
 * read is bounded. When the client has gone, nothing is left. */
#include "tests/fuzz/serve_rig.h"

static void run_step(struct cur *in, unsigned flags)
{
    enum { SEND_PACKET, SEND_QUERY, SEND_BYTES, READ, PASS, KILL, ACCOUNTS, CLOSE, OPERATIONS };
    unsigned operation = cur_u8(in) % OPERATIONS;
    size_t got, n = cur_u8(in);
    switch (operation) {
    case SEND_PACKET:
    case SEND_QUERY:
    case SEND_BYTES: {
        const uint8_t *p = fuzz_take(in, n | (size_t)cur_u8(in) % 4 << 8, &got);
        struct buf b;
        buf_init(&b, 1 << 16);
        if (operation == SEND_QUERY) {
            buf_u8(&b, COM_QUERY);
        }
        buf_bytes(&b, p, got);
        if (operation == SEND_BYTES) {
            memory_peer_send(rig.peer, b.data, b.len);
        } else {
            send_client_packet(b.data, b.len);
        }
        buf_free(&b);
        break;
    }
    case READ: memory_peer_reads(rig.peer, n % 2); break;
    case PASS: memory_pass(rig.env, MILLISECONDS((uint64_t)n * n)); break;
    case KILL:
        if (!rig.closing) {
            serve_kill(rig.serve, 1);
        }
        break;
    case ACCOUNTS: {
        struct view *v = make_node_view(flags, n % 3);
        if (!rig.closing) {
            serve_publish(rig.serve, v);
            memory_env_run(rig.env);
        }
        view_unref(v);
        break;
    }
    case CLOSE:
        if (!rig.closing) {
            rig.closing = true;
            serve_close(rig.serve, set_flag, &rig.serve_closed);
        }
        break;
    default: MUST(false);
    }
    run_and_check();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    unsigned flags = cur_u8(&in);
    bool local = flags & LOCAL;
    struct env_peer who = {.is_local = local, .uid = 0};
    start_node(flags, nullptr);
    snprintf(who.text, sizeof who.text, "%s", local ? "unix:uid=0" : "10.0.0.7:1");
    snprintf(who.host, sizeof who.host, "%s", local ? "localhost" : "10.0.0.7");
    rig.peer = memory_dial(rig.env, &who);
    if (flags & LOGGED_IN) {
        log_client_in(local);
        wire_free(rig.in);
        rig.in = wire_new((size_t)1 << 28);
        wire_seq_check(rig.in, false);
    }
    if (flags & REPLICA) {
        send_query("SET @master_binlog_checksum = 'CRC32', @mariadb_slave_capability = 4, "
                   "@master_heartbeat_period = 1000000000");
    }
    run_and_check();
    for (int i = 0; i < STEPS_MAX && cur_left(&in); i++) {
        run_step(&in, flags);
    }
    stop_node();
    return 0;
}
