/* source_short_dump.c: short dumps before the real one. Each uses a separate connection, which is
 * closed as soon as it has answered one question.
 *
 * A server with the same uuid may still have a different history from the one we hold: it was
 * reset, its disk was restored from an old image, or it lost the end of its binlog in a crash and
 * then gave the same GTIDs to other transactions. So the leader compares our newest file with the
 * source's before it follows:
 *
 * - SHORT_DUMP_HEAD: the format description, and the GTID state after it, must be equal.
 * - SHORT_DUMP_TAIL: the bytes of the last transaction must be equal.
 *
 * The replicated state has what this comparison needs (raft/state/state.h). If something differs,
 * or if the source does not have the file or the position, the link stops: trying again cannot
 * help. There is one exception. The source may have purged our newest file when we had all of its
 * transactions, as at its start after a long stop:
 *
 * - SHORT_DUMP_NEXT: the file with the next number must begin with exactly the GTIDs that we hold.
 *
 * Two more short dumps find the file in which a dump by GTIDs has to begin:
 *
 * - SHORT_DUMP_FIND: the source names the file.
 * - SHORT_DUMP_BEFORE: MySQL names it by the GTID sets at the heads of its files. Such a head may
 * lack the last transactions of the file before it (raft/state/state.c). So this short dump dumps
 * the last files before the named one, by GTID set: the source then sends only transactions that we
 *   lack. */
#include "node/source/source_impl.h"

#include "protocol/base/crc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_HISTORY_DIFFERS \
    "its history differs from the one held here: %s of %s (held up to %llu) is not the same there. Was it reset, or did it lose the end of its binlog in a crash? To start over with its new history, run: holdfast source stop && holdfast source reset --keep-old DIR && holdfast source start (replicas must be rebuilt then)"
#define MSG_CONTINUATION_MISSING \
    "it does not have the continuation of %s, the newest file held here (up to %llu): it was purged before the cluster had copied it, reset, or lost in a crash. It says: %s"
/* clang-format on */

static struct gtid_set *parse_start_gtids(const struct source *s, enum flavour flavour)
{
    struct gtid_set *set = gtid_set_new(flavour);
    const char *start = s->settings.start;
    /* Is `start` a file name or a word such as "now", and not a GTID set? */
    bool is_word = strspn(start, "0123456789") == 0 && !strchr(start, ':');
    if (is_word || gtid_set_parse(set, start, strlen(start), nullptr) || gtid_set_is_empty(set)) {
        gtid_set_free(set);
        return nullptr;
    }
    return set;
}

struct gtid_set *source_short_dump_set(const struct source *s, enum flavour flavour)
{
    if (!source_is_another(s)) {
        return parse_start_gtids(s, flavour);
    }
    struct gtid_set *set = gtid_set_copy(cluster_state(s->cluster)->executed);
    if (flavour == FLAVOUR_MYSQL && s->peer.unlogged) {
        (void)gtid_set_union(set, s->peer.unlogged); /* imported GTIDs are in no file */
    }
    return set;
}

enum source_short_dump source_short_dump_first(const struct source *s)
{
    const struct state *state = cluster_state(s->cluster);
    if (state_file(state)) {
        return SHORT_DUMP_HEAD;
    }
    LOCAL_GTIDS(mysql) = parse_start_gtids(s, FLAVOUR_MYSQL);
    LOCAL_GTIDS(mariadb) = parse_start_gtids(s, FLAVOUR_MARIADB);
    return mysql || mariadb ? SHORT_DUMP_FIND : SHORT_DUMP_NONE;
}

static void refuse_other_history(struct source *s, const char *what)
{
    const struct state *state = cluster_state(s->cluster);
    source_refused(s, MSG_HISTORY_DIFFERS, what, state_file(state)->name,
                   (unsigned long long)state->boundary);
}

static void compare_format(struct source *s, const uint8_t *event, size_t n)
{
    const struct state_proof *proof = &cluster_state(s->cluster)->proof;
    if (proof->head_len && (n != proof->head_len || crc32c_of(0, event, n) != proof->head_crc)) {
        refuse_other_history(s, "the format description");
    }
    s->short_dump_got = n;
}

/* Compares the GTID state, which is in the event after the format description. A server without
 * GTIDs has another event there, or none yet. */
static void compare_gtid_state(struct source *s, const uint8_t *event, size_t n)
{
    const struct state *state = cluster_state(s->cluster);
    const struct gtid_set *held = state_head(state);
    LOCAL_GTIDS(before) = nullptr;
    struct errmsg em;
    if (event_gtid_state(&s->format, event, n, &before, &em)) {
        source_failed(s, 0, "invalid data from the source while comparing histories: %s", em.text);
    } else if (before && held && !gtid_set_equal(before, held)) {
        refuse_other_history(s, "the GTID state at the head");
    } else {
        source_set_short_dump(s, state->proof.last_end ? SHORT_DUMP_TAIL : SHORT_DUMP_NONE);
        source_next_connection(s);
    }
}

static void compare_last_transaction(struct source *s, const uint8_t *event, size_t n)
{
    const struct state_proof *proof = &cluster_state(s->cluster)->proof;
    uint64_t wanted = proof->last_end - proof->last_start;
    s->short_dump_crc = crc32c_of(s->short_dump_crc, event, n);
    s->short_dump_got += n;
    if (s->short_dump_got < wanted) {
        return;
    }
    if (s->short_dump_got > wanted || s->short_dump_crc != proof->last_crc) {
        refuse_other_history(s, "the last transaction");
        return;
    }
    source_set_short_dump(s, SHORT_DUMP_NONE);
    source_next_connection(s);
}

static void refuse_missing_continuation(struct source *s, const char *detail)
{
    const struct state *state = cluster_state(s->cluster);
    source_refused(s, MSG_CONTINUATION_MISSING, state_file(state)->name,
                   (unsigned long long)state->boundary, detail);
}

bool source_name_after(const char *file, char next[FILE_NAME_SIZE])
{
    const char *dot = strrchr(file, '.');
    if (dot) {
        snprintf(next, FILE_NAME_SIZE, "%.*s.%06llu", (int)(dot - file), file,
                 strtoull(dot + 1, nullptr, 10) + 1);
    }
    return dot;
}

/* Begins SHORT_DUMP_NEXT if the source does not know our newest file. False: the error is another
 * one, or GTIDs could not show that we lack nothing. */
static bool short_dump_next_file(struct source *s, const struct stream_packet *error)
{
    const struct state *state = cluster_state(s->cluster);
    if (s->short_dump != SHORT_DUMP_HEAD || !strstr(error->message, "find first log file name") ||
        s->peer.node_era || state->anonymous || state->anonymous_before || !state->executed ||
        gtid_set_is_empty(state_logged(state)) || !source_name_after(s->file, s->successor)) {
        return false;
    }
    source_set_short_dump(s, SHORT_DUMP_NEXT);
    source_next_connection(s);
    return true;
}

/* The head of a MySQL file may lack the last commit of the file before it (raft/state/state.c). So
 * it proves nothing, unless the server has begun the file at its start: then `created` is set. */
static void compare_next_head(struct source *s, const uint8_t *event, size_t n)
{
    LOCAL_GTIDS(before) = nullptr;
    if (event_gtid_state(&s->format, event, n, &before, nullptr) || !before ||
        !gtid_set_equal(before, state_logged(cluster_state(s->cluster))) ||
        (s->peer.origin.flavour == FLAVOUR_MYSQL && !s->format.created)) {
        refuse_missing_continuation(
            s, "the file is unknown, and the next one does not show that nothing is missing");
        return;
    }
    env_log(
        s->loop, ENV_INFO,
        "source: the newest file held here was purged there, but no transaction is missing next=%s",
        s->successor);
    source_set_short_dump(s, SHORT_DUMP_NONE);
    source_next_connection(s);
}

/* Ends the search of the files before found_file, the file that the source has named for our dump.
 * If a transaction that we lack begins in one of them, s->file is that file. Otherwise s->file
 * equals found_file. */
static void finish_short_dump_before(struct source *s)
{
    if (strcmp(s->file, s->found_file) != 0) {
        env_log(
            s->loop, ENV_INFO,
            "source: missing transactions begin in an earlier file than the source said file=%s told=%s",
            s->file, s->found_file);
        snprintf(s->found_file, sizeof s->found_file, "%s", s->file);
    }
    s->found_is_final = true;
    source_set_short_dump(s, SHORT_DUMP_NONE);
    source_next_connection(s);
}

static void take_short_dump_rotate(struct source *s, const uint8_t *event, size_t n)
{
    struct event_rotate r;
    struct errmsg em;
    if (event_rotate_read(&s->format, event, n, &r, &em)) {
        source_failed(s, 0, "invalid event: %s", em.text);
    } else if (s->short_dump == SHORT_DUMP_FIND) {
        snprintf(s->found_file, sizeof s->found_file, "%.*s", (int)sizeof s->found_file - 1,
                 r.name);
        s->found_at = s->peer.origin;
        source_set_short_dump(s, SHORT_DUMP_NONE);
        source_next_connection(s);
    } else if (s->short_dump == SHORT_DUMP_BEFORE) {
        snprintf(s->file, sizeof s->file, "%.*s", (int)sizeof s->file - 1, r.name);
        if (!strcmp(s->file, s->found_file)) {
            finish_short_dump_before(s);
        }
    } else if (strcmp(r.name, s->file) != 0) {
        refuse_other_history(s, "the end");
    }
}

static void take_short_dump_event(struct source *s, const uint8_t *event, size_t n)
{
    struct event_header h;
    struct errmsg em;
    int rv = source_check_event(s, event, n, &h, &em);
    if (!rv && h.type == EVENT_FORMAT_DESCRIPTION) {
        rv = event_format_read(event, n, &s->format, &em);
    }
    if (rv) {
        source_failed(s, 0, "invalid data from the source while comparing histories: %s", em.text);
    } else if (h.type == EVENT_ROTATE && h.flags & EVENT_FLAG_ARTIFICIAL) {
        take_short_dump_rotate(s, event, n);
    } else if (h.flags & EVENT_FLAG_ARTIFICIAL) {
        return;
    } else if (s->short_dump == SHORT_DUMP_BEFORE) {
        if (event_is_gtid(h.type)) {
            finish_short_dump_before(s);
        }
    } else if (s->short_dump == SHORT_DUMP_NEXT) {
        if (h.type != EVENT_FORMAT_DESCRIPTION && h.type != EVENT_START_ENCRYPTION) {
            compare_next_head(s, event, n);
        }
    } else if (h.type == EVENT_START_ENCRYPTION &&
               (h.log_pos == 0 || s->short_dump == SHORT_DUMP_HEAD)) {
        return; /* not part of the file, or an event before the GTID state */
    } else if (h.type == EVENT_HEARTBEAT || h.type == EVENT_HEARTBEAT_V2) {
        if (s->short_dump == SHORT_DUMP_TAIL) { /* the source has nothing more to send */
            refuse_other_history(s, "the end");
        } else if (s->short_dump == SHORT_DUMP_HEAD && s->short_dump_got) {
            compare_gtid_state(s, event, n);
        }
    } else if (h.type == EVENT_FORMAT_DESCRIPTION && s->short_dump == SHORT_DUMP_HEAD) {
        compare_format(s, event, n);
    } else if (s->short_dump == SHORT_DUMP_HEAD) {
        compare_gtid_state(s, event, n);
    } else if (source_is_changed_format(s, &h)) {
        return;
    } else if (s->short_dump == SHORT_DUMP_TAIL) {
        compare_last_transaction(s, event, n);
    }
}

bool source_permanent(const struct stream_packet *error)
{
    /* servers also use error 1236 for problems that pass */
    static const char *const texts[] = {"position > file size",
                                        "impossible position",
                                        "position < 4",
                                        "find first log file name",
                                        "purged",
                                        "not in the master's binlog",
                                        "is missing the GTID"};
    for (size_t i = 0; error->code == 1236 && i < sizeof texts / sizeof texts[0]; i++) {
        if (strstr(error->message, texts[i])) {
            return true;
        }
    }
    return false;
}

void source_short_dump_packet(struct source *s, const struct packet *p)
{
    struct stream_packet sp;
    struct errmsg em;
    if (stream_parse(p, false, &sp, &em)) {
        source_failed(s, 0, "invalid packet in the binlog stream: %s", em.text);
        return;
    }
    switch (sp.kind) {
    case STREAM_END: source_failed(s, 0, "the source ended the stream"); break;
    case STREAM_ERROR:
        if (s->short_dump == SHORT_DUMP_FIND && source_permanent(&sp) && source_is_another(s)) {
            source_refused(
                s,
                "it no longer has all transactions that follow those held here, so some would be missing forever. It says: %s",
                sp.message);
        } else if (s->short_dump == SHORT_DUMP_FIND && source_permanent(&sp)) {
            source_refused(s, "it cannot send the binlog from start=%s on: %s", s->settings.start,
                           sp.message);
        } else if (source_permanent(&sp) && s->short_dump != SHORT_DUMP_BEFORE) {
            if (!short_dump_next_file(s, &sp)) {
                refuse_missing_continuation(s, sp.message);
            }
        } else {
            source_failed(s, (uint16_t)sp.code, "the source refuses: %s (%u)", sp.message, sp.code);
        }
        break;
    case STREAM_EVENT: take_short_dump_event(s, sp.event, sp.n); break;
    }
}
