/* source_tail.c: takes the end of a crashed source's binlog from that server's gate.
 *
 * Crash recovery commits the transactions that were waiting for an ACK. If the server died again
 * before the leader had read them, no other server would have these transactions, and this one
 * would need a rebuild after the failover. So the gate uploads them before the server starts
 * (tools/ha/gate/upload.c).
 *
 * Happy path: the parts are collected in memory. They form the file's format description, followed
 * by its bytes from the cluster's last transaction boundary on. If the checksums prove that, the
 * events are proposed as if the link had read them. Nothing is acknowledged.
 *
 * Failure modes: the upload is refused while the source answers the link. A change of leader drops
 * the parts. In both cases the gate begins again, or lets the server start without the upload. */
#include "node/source/source_impl.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/tail.h"

/* A source that is alive sends two heartbeats in this time. */
enum { QUIET_S = 1 };

int source_add_tail(struct source *s, uint64_t offset, const uint8_t *bytes, size_t n,
                    struct errmsg *em)
{
    if (!source_is_wanted(s)) {
        return err_set(em, E_INVALID, "the cluster does not follow this server");
    }
    if (s->flights ||
        (s->status.phase != SOURCE_WAITING && env_now(s->loop) - s->read_at < QUIET_S * ENV_S)) {
        return err_set(em, E_AGAIN, "the leader is still reading from the source");
    }
    if (!offset) {
        source_drop_tail(s);
    }
    if (offset != s->tail.len) {
        return err_set(em, E_AGAIN, "the leader does not have the earlier parts");
    }
    buf_bytes(&s->tail, bytes, n);
    if (s->tail.err) {
        source_drop_tail(s);
        return err_set(em, E_TOOBIG, "the end of the binlog is larger than %d MiB",
                       TAIL_UPLOAD_MAX >> 20);
    }
    return 0;
}

int source_commit_tail(struct source *s, uint32_t checksum, struct errmsg *em)
{
    const struct state *state = cluster_state(s->cluster);
    struct cur events = cur_of(s->tail.data, s->tail.len);
    const uint8_t *head = cur_bytes(&events, state->proof.head_len);
    struct event_format format;
    int rv = 0;
    if (!cur_ok(&events) || !state->proof.head_len ||
        crc32c_of(0, head, state->proof.head_len) != state->proof.head_crc ||
        crc32c_of(state->proof.boundary_crc, events.p, cur_left(&events)) != checksum) {
        rv = err_set(em, E_CONTRADICTION, "these bytes do not continue the cluster's binlog");
    }
    rv = rv ? rv : event_format_read(head, state->proof.head_len, &format, em);
    if (!rv) {
        /* The first NOOP cuts off an unfinished transaction. The second one makes the next dump
         * begin after the uploaded events. */
        source_prepare(s);
        rv = source_stream_take_tail(s, &format, events, em);
        source_prepare(s);
    }
    source_drop_tail(s);
    return rv;
}

void source_drop_tail(struct source *s)
{
    buf_free(&s->tail);
    buf_init(&s->tail, TAIL_UPLOAD_MAX);
}
