/* upload.c: gives the cluster the unacknowledged transactions of a crashed source.
 *
 * Happy path: send them in parts, and ask for the end of the cluster's copy until it has them.
 *
 * Failure modes: the upload begins again if the leader is busy or changes. It is given up after a
 * refusal, such as that of a 0.3 node, or at the deadline. */
#include "tools/ha/gate/upload.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/tail.h"

#include <inttypes.h>

enum {
    UPLOAD_S = 10,   /* the start is delayed by at most this, and one attempt with a node */
    PAUSE_US = 50000 /* before the cluster is asked for the result */
};

static bool upload_parts(struct asker *asker, const struct local_tail *tail, double deadline)
{
    char hex[2 * TAIL_PART_MAX + 1];
    for (size_t at = 0; at < tail->bytes.len; at += TAIL_PART_MAX) {
        size_t left = tail->bytes.len - at;
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        hex_write(hex, tail->bytes.data + at, left < TAIL_PART_MAX ? left : TAIL_PART_MAX);
        buf_printf(&sql, "UPLOAD TAIL %" PRIu32 " AT %zu '%s'", asker->server_id, at, hex);
        if (left <= TAIL_PART_MAX) {
            buf_printf(&sql, " CHECKSUM %" PRIu32, tail->checksum);
        }
        if (clock_seconds() >= deadline || !ask_execute(asker, buf_cstr(&sql))) {
            return false;
        }
    }
    return true;
}

bool upload_tail(struct run *r, const struct local_server *s, struct asker *asker,
                 struct standing *state)
{
    double deadline = clock_seconds() + UPLOAD_S;
    for (bool has_sent = false; run_ok(r) && state->acked_file[0]; has_sent = true) {
        LOCAL_TAIL(tail);
        if (!local_binlog_read_tail(r, s, state->acked_file, state->acked_position, &tail) ||
            !tail.bytes.len) {
            if (has_sent) {
                run_say(r, "The cluster now has the binlog up to %s:%" PRIu64 ".",
                        state->acked_file, state->acked_position);
            }
            break;
        }
        if (clock_seconds() >= deadline) {
            return run_fail(r, ERROR_timeout,
                            "the cluster has not stored the end of the binlog within %d s",
                            UPLOAD_S);
        }
        if (!upload_parts(asker, &tail, deadline) && asker->denied) {
            return run_fail(r, ERROR_step_refused, "the cluster refuses the end of the binlog: %s",
                            asker->error);
        }
        do {
            usleep(PAUSE_US);
        } while (!ask_state(asker, state) && clock_seconds() < deadline);
    }
    return run_ok(r);
}
