/* source_torn.c: what the link does when a binlog file of the source cannot be read to its end.
 *
 * Unless the gate removes it, the torn end that a crash leaves in a MariaDB binlog stays there, and
 * no dump gets past it. A semi-sync dump falls silent without sending its last events or an error.
 * So files that the server has finished are always read without semi-sync.
 *
 * Happy path: the dump delivers all complete transactions, and then a read error. The next
 * connection begins with the source's next file, provided that the cluster holds everything that
 * the server has recovered:
 *
 * - The server's dump thread has stopped, and no transaction has ended between our position and
 * that point. A checksum error is not enough, because crash recovery does not verify checksums.
 * - The file is merely short, or the source is known to have committed nothing without our ACK.
 *   Otherwise there may be commits behind the damage, which no GTID state shows.
 * - The GTID state at the head of the next file is exactly what we hold.
 *
 * Failure mode: one of these does not hold. The source is refused, and tried again periodically. */
#include "node/source/source_impl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define ADVICE \
    "The source may have transactions that cannot be replicated. Stop that server, keep its data for comparison, and run: holdfast failover HOST --force"

void source_set_fence(struct source *s, bool (*holds_all_commits)(const void *arg), const void *arg)
{
    s->holds_all_commits = holds_all_commits;
    s->fence_arg = arg;
}

bool source_file_may_be_torn(const struct source *s, const char *file)
{
    return s->peer.current_file[0] && strcmp(file, s->peer.current_file) != 0;
}

bool source_newest_file_is_torn(const struct source *s)
{
    const struct state *state = cluster_state(s->cluster);
    const struct state_file *file = state_file(state);
    return s->torn_file[0] && file && !strcmp(file->name, s->torn_file) &&
           state->boundary == s->torn_at && !source_is_another(s);
}

/* The first error at a position may have been caused by the network. */
static void report_damage(struct source *s, const char *why)
{
    if (s->unreadable_at == s->position) {
        source_refused_for_now(
            s, "its binlog file %s is damaged at position %" PRIu64 " (%.120s). " ADVICE, s->file,
            s->position, why);
    } else {
        s->unreadable_at = s->position;
        source_failed(s, 0, "%s at %" PRIu64 ": %s", s->file, s->position, why);
    }
}

static void reach_end_of_file(struct source *s, bool is_short, const char *why)
{
    if (!source_file_may_be_torn(s, s->file) ||
        !((is_short && !s->peer.past_damage) || s->peer.was_fenced)) {
        report_damage(s, why);
        return;
    }
    snprintf(s->torn_file, sizeof s->torn_file, "%s", s->file);
    s->torn_at = s->batch.boundary;
    source_reset_backoff(s);
    source_failed(s, 0, "%s is torn after position %" PRIu64 "; checking the next file", s->file,
                  s->torn_at);
}

bool source_torn_take_error(struct source *s, const struct stream_packet *error)
{
    bool is_short = strstr(error->message, "binlog truncated in the middle of event");
    if (error->code != 1236 || s->place != PLACE_IN_FILE ||
        !(is_short || strstr(error->message, "bogus data in log event") ||
          strstr(error->message, "did not pass crc check"))) {
        return false;
    }
    reach_end_of_file(s, is_short, error->message);
    return true;
}

void source_torn_take_event(struct source *s, const uint8_t *event, size_t n)
{
    struct event_header h;
    bool intact = !source_check_event(s, event, n, &h, nullptr);
    s->peer.past_damage = true;
    if (intact && h.type == EVENT_ROTATE && h.flags & EVENT_FLAG_ARTIFICIAL) {
        reach_end_of_file(s, false, "checksum mismatch");
        return;
    }
    int place = txn_feed(&s->txn, &s->format, event, n, nullptr);
    if (place < 0 || place == TXN_END || !source_file_may_be_torn(s, s->file)) {
        report_damage(s, "checksum mismatch");
    }
}

bool source_torn_check_head(struct source *s, const struct gtid_set *head)
{
    const struct state *state = cluster_state(s->cluster);
    bool skips = source_newest_file_is_torn(s);
    s->torn_file[0] = 0;
    return !skips || (head && gtid_set_equal(head, state_logged(state))) ||
           source_refused_for_now(
               s,
               "its binlog file %s is damaged after position %" PRIu64
               ", and %s begins with different GTIDs than the cluster holds. " ADVICE,
               state_file(state)->name, state->boundary, s->file);
}
