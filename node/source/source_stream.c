/* source_stream.c: turns the source's events into log entries, and sends ACKs back.
 *
 * Happy path: each event is checked (checksum, its place in the file, its place in a transaction).
 * Its bytes are added to a batch, exactly as they are in the source's file. The batch becomes an
 * EVENTS entry when it has reached its target size, or when a transaction has ended in it and few
 * enough entries are uncommitted. When the entry is applied in the term in which it was proposed, a
 * quorum has it on disk. Then the link acknowledges the last event in it that asked for an ACK.
 * Just before that, it sends the source's guard the end of the last transaction, asked or not.
 *
 * New files: an artificial ROTATE event announces a new file. Its FILE entry carries the GTID state
 * before the file, which is at the head of the file. So the entry is proposed when the event after
 * the format description arrives.
 *
 * Torn files: see source_torn.c.
 *
 * Renamed files: the source compares ACKs by their file names. Example: it restarts, and continues
 * mysql-bin.000007 with db1-bin.000001. An ACK in the old file, or a semi-sync dump request for it,
 * would count for all files of the new name, and no commit would wait any more. So we read files of
 * an old name without semi-sync, and never acknowledge them.
 *
 * Encrypted files: a MariaDB source with encrypt_binlog sends its files decrypted
 * (take_start_encryption). MySQL always sends them in clear.
 *
 * Failure modes: an event that fails these checks ends the connection. Events that were not
 * proposed are forgotten, and the next connection begins at the committed end. While too much is
 * uncommitted, the socket is not read. */
#include "node/source/source_impl.h"
#include "node/source/source_variables.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_HISTORY_NOT_CONTINUED \
    "its binlog does not continue the history held here: a file begins with different GTIDs, its name is invalid or already used, or a GTID is used a second time. Was it reset, or did it lose the end of its binlog in a crash? To start over with its new history, run: holdfast source stop && holdfast source reset --keep-old DIR && holdfast source start (replicas must be rebuilt then)"
#define MSG_SINGLE_NODE \
    "source: the cluster has only this node: if it stops while the source runs CREATE USER or GRANT, no client can log in there until the semi-sync timeout ends. Three nodes avoid this"
/* clang-format on */

struct inflight_entry { /* an entry that was proposed and is not applied yet */
    struct source *source;
    uint64_t connection;
    char file[FILE_NAME_SIZE];
    uint64_t ack;
    struct instant asked_at;
    uint64_t probe;        /* as in struct source_batch */
    uint64_t boundary;     /* the same; 0: no transaction ends in this entry */
    uint64_t passed_probe; /* the number of the probe that `boundary` covers; 0: none */
    size_t bytes;
    uint64_t transactions;
    /* False: the entry has only a part of a transaction, which is cut off again if the connection
     * is lost. */
    bool progress;
};

/* ---- batches and proposals ---- */

static void batch_begin(struct source *s)
{
    buf_reset(&s->batch.bytes);
    buf_reset(&s->batch.txns);
    s->batch.offset = s->status.data_end = s->position;
    s->batch.last = (struct store_txn){.end = s->position};
    s->batch.ack = s->batch.transactions = 0;
    s->batch.asked_at = INSTANT_NONE;
    s->batch.complete = false;
}

/* If a quorum of others had the entry on disk before this node, the WAL stage counts as 0. */
static void record_ack_latency(struct source *s, const struct inflight_entry *f)
{
    struct cluster_times t = cluster_times(s->cluster);
    struct instant now = env_now(s->loop), stored = time_max(t.stored, t.begun);
    latency_add(&s->latency[STAGE_RECEIVE], time_diff(t.begun, f->asked_at));
    latency_add(&s->latency[STAGE_WAL], time_diff(stored, t.begun));
    latency_add(&s->latency[STAGE_PEERS], time_diff(t.applied, stored));
    latency_add(&s->latency[STAGE_ACK], time_diff(now, t.applied));
    latency_add(&s->latency[STAGE_TOTAL], time_diff(now, f->asked_at));
}

void source_stream_ack(struct source *s, const char *file, uint64_t position)
{
    if (semisync_ack_put(s->link.wire, file, position)) {
        return; /* the next read reports the error */
    }
    source_send(s);
    source_early_ack_send(s, file, position);
    s->status.acks++;
    s->status.acked = position;
    snprintf(s->status.acked_file, sizeof s->status.acked_file, "%s", file);
    env_log(s->loop, ENV_DEBUG, "source: acknowledged file=%s position=%llu", file,
            (unsigned long long)position);
}

static void source_send_ack(struct source *s, const struct inflight_entry *f)
{
    if (!f->ack || s->connection != f->connection || s->status.phase != SOURCE_STREAMING ||
        !s->peer.semi_sync) {
        return;
    }
    const struct state_file *committed = state_file(cluster_state(s->cluster));
    CHECK(committed && (strcmp(committed->name, f->file) != 0 || f->ack <= committed->size));
    if (!source_probe_delays(s, false, f->probe, f->file, f->ack)) {
        source_stream_ack(s, f->file, f->ack);
        record_ack_latency(s, f);
    }
}

/* While the link catches up, it may be reading files of an old name, whose numbers mean nothing. */
void source_stream_feed(struct source *s, const char *file, uint64_t position)
{
    struct feed_position at = {.era = s->era, .offset = position};
    snprintf(at.file, sizeof at.file, "%s", file);
    if (!s->status.catching_up && !source_has_old_name(s, file)) {
        feeds_send_position(s->feeds, s->peer.origin.server_id, &at);
    }
}

static void source_send_position(struct source *s, const struct inflight_entry *f)
{
    if (!f->boundary || s->connection != f->connection || s->status.phase != SOURCE_STREAMING) {
        return;
    }
    const struct state_file *committed = state_file(cluster_state(s->cluster));
    CHECK(committed && (strcmp(committed->name, f->file) != 0 || f->boundary <= committed->size));
    if (!source_probe_delays(s, true, f->passed_probe, f->file, f->boundary)) {
        source_stream_feed(s, f->file, f->boundary);
    }
}

struct failed_proposal {
    struct env_msg msg;
    struct source *source;
    uint64_t connection;
    int status;
};

static void report_failed_proposal(struct env_msg *msg)
{
    struct failed_proposal *c = CONTAINER_OF(msg, struct failed_proposal, msg);
    bool here = c->source->connection == c->connection;
    if (here && c->status == E_CONTRADICTION) {
        source_refused(c->source, MSG_HISTORY_NOT_CONTINUED);
    } else if (here && c->status == E_TOOBIG) {
        source_refused(c->source, "its GTID state is too large for a log entry (at most %u bytes)",
                       (unsigned)ENTRY_MAX);
    } else if (here) {
        source_failed(c->source, 0, "cannot store the received transactions: %s",
                      err_text(c->status));
    }
    mem_free(c);
}

static void inflight_entry_applied(void *arg, int status)
{
    struct inflight_entry *f = arg;
    struct source *s = f->source;
    s->in_flight -= f->bytes;
    s->flights--;
    s->moved_at = env_now(s->loop);
    if (status == 0) {
        if (f->progress && s->connection == f->connection) {
            source_reset_backoff(s);
        }
        s->status.transactions += f->transactions;
        source_send_position(s, f); /* first, because its way through the guard is longer */
        source_send_ack(s, f);
    } else if (s->connection == f->connection) {
        struct failed_proposal *c = MEM_NEW(struct failed_proposal, .source = s,
                                            .connection = f->connection, .status = status);
        /* end the connection later: this callback runs inside the state machine */
        env_post_run(s->loop, &c->msg, report_failed_proposal);
    }
    bool here = s->connection == f->connection;
    mem_free(f);
    if (here && status == 0) {
        source_stream_flush(s);
    }
}

static void propose_entry(struct source *s, struct buf *entry, size_t bytes, uint64_t transactions,
                          bool progress)
{
    struct inflight_entry *f =
        MEM_NEW(struct inflight_entry, .source = s, .connection = s->connection,
                .ack = s->batch.ack, .probe = s->batch.probe, .asked_at = s->batch.asked_at,
                .bytes = bytes, .transactions = transactions, .progress = progress);
    snprintf(f->file, sizeof f->file, "%s", s->file);
    f->boundary = bytes && s->batch.complete ? s->batch.boundary : 0;
    f->passed_probe = s->probe.progress == PROBE_RECEIVED ? s->probe.number : 0;
    s->in_flight += bytes;
    s->moved_at = s->flights++ ? s->moved_at : env_now(s->loop);
    cluster_propose(s->cluster, entry, inflight_entry_applied, f);
}

static void batch_propose(struct source *s)
{
    struct source_batch *b = &s->batch;
    struct entry_events e = {.era = s->era,
                             .offset = b->offset,
                             .boundary = b->boundary,
                             .ack = b->ack,
                             .timestamp = b->timestamp};
    LOCAL_BUF(entry, ENTRY_MAX);
    if (!b->bytes.len) {
        return;
    }
    snprintf(e.name, sizeof e.name, "%s", s->file);
    entry_put_events(&entry, &e, &b->txns, b->bytes.data, b->bytes.len);
    size_t n = b->bytes.len;
    propose_entry(s, &entry, n, b->transactions, b->complete);
    b->is_busy = b->transactions > 1;
    b->offset += n;
    buf_reset(&b->bytes);
    buf_reset(&b->txns);
    b->last = (struct store_txn){.end = b->offset};
    b->ack = b->transactions = 0;
    b->asked_at = INSTANT_NONE;
    b->complete = false;
}

/* The stream cannot continue. Keeps the transactions that have arrived intact. */
static void batch_propose_complete(struct source *s)
{
    if (s->batch.complete && s->place == PLACE_IN_FILE) {
        batch_propose(s);
    }
}

/* An event may be larger than an entry. Then its bytes go into several entries. The event counts as
 * received when its last byte has arrived. */
static void batch_add_bytes(struct source *s, const uint8_t *event, size_t n)
{
    while (n) {
        size_t room = ENTRY_EVENTS_TARGET - s->batch.bytes.len;
        size_t part = n < room ? n : room;
        buf_bytes(&s->batch.bytes, event, part);
        event += part;
        n -= part;
        if (n) {
            batch_propose(s);
        }
    }
}

/* ---- a new file ---- */

static void propose_imported(struct source *s, uint64_t era, const struct gtid_set *gtids)
{
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_put_imported(&entry, era, gtids);
    propose_entry(s, &entry, 0, 0, false);
}

/* The source is a node of another cluster, and a new era begins: takes over what that cluster's
 * MySQL sources have imported, before the old era ends. */
static void propose_imported_upstream(struct source *s)
{
    if (s->peer.origin.flavour == FLAVOUR_MYSQL && s->peer.unlogged &&
        !gtid_set_is_empty(s->peer.unlogged)) {
        propose_imported(s, s->era - 1, s->peer.unlogged);
        gtid_set_clear(s->peer.unlogged);
    }
}

/* The head of the cluster's first file may lack GTIDs that the source has purged (see
 * state_hold_unlogged). The entry also replaces that of an earlier try, maybe with another source.
 */
static void propose_purged(struct source *s, const struct gtid_set *head)
{
    const struct state *state = cluster_state(s->cluster);
    LOCAL_GTIDS(purged) = s->peer.purged;
    s->peer.purged = nullptr;
    if (!state_file(state) &&
        (state->imported || (purged && head && !gtid_set_subset(purged, head)))) {
        propose_imported(s, s->era, purged);
    }
}

/* `before` is the GTID state at the head of the file. NULL: the file has none, so the state at the
 * time when the entry is applied counts. */
static void propose_file(struct source *s, struct gtid_set *before)
{
    s->successor[0] = 0; /* the source has our newest file again */
    propose_purged(s, before);
    propose_imported_upstream(s);
    source_mark_unlogged(s, before);
    struct entry_file f = {.era = s->era, .origin = s->peer.origin, .before = before};
    LOCAL_BUF(entry, ENTRY_MAX);
    snprintf(f.name, sizeof f.name, "%s", s->file);
    entry_put_file(&entry, &f);
    propose_entry(s, &entry, 0, 0, true);
    s->place = PLACE_IN_FILE;
    env_log(s->loop, ENV_INFO, "source: new file=%s era=%llu", s->file, (unsigned long long)s->era);
}

/* Takes the event after the format description, before it is added to the batch. If it has the GTID
 * state, that goes into the FILE entry. */
static void propose_file_with_gtids(struct source *s, const uint8_t *event, size_t n)
{
    LOCAL_GTIDS(before) = nullptr;
    struct errmsg em;
    if (event_gtid_state(&s->format, event, n, &before, &em)) {
        source_failed(s, 0, "invalid GTID state at the beginning of %s: %s", s->file, em.text);
        return;
    }
    if (source_torn_check_head(s, before)) {
        propose_file(s, before);
    }
}

/* Takes an artificial ROTATE event. It says which file the next events are from. */
static void take_rotate(struct source *s, const uint8_t *event, size_t n)
{
    struct event_rotate r;
    struct errmsg em;
    if (event_rotate_read(&s->format, event, n, &r, &em)) {
        source_failed(s, 0, "invalid event: %s", em.text);
        return;
    }
    const struct state_file *held = state_file(cluster_state(s->cluster));
    bool same = !strcmp(r.name, s->file) && held;
    if (same && s->place != PLACE_UNKNOWN) {
        return;
    }
    if (same && held->era == s->era && !strcmp(held->name, r.name)) {
        s->place = PLACE_IN_FILE;
        if (r.pos != s->position) {
            source_failed(s, 0, "requested position %llu of %s, but the source sends from %llu",
                          (unsigned long long)s->position, s->file, (unsigned long long)r.pos);
        }
        return;
    }
    if (r.pos != EVENT_MAGIC_SIZE || strlen(r.name) >= sizeof s->file) {
        source_failed(
            s, 0,
            "the source continues in %.200s at position %llu, but a binlog file must be read from its beginning",
            r.name, (unsigned long long)r.pos);
        return;
    }
    if (s->place == PLACE_NEW_FILE) {
        propose_file(s, nullptr);
    }
    batch_propose(s);
    if (txn_is_open(&s->txn)) {
        env_log(
            s->loop, ENV_WARN,
            "source: %s ends inside a transaction (the source crashed); dropping the unfinished part",
            s->file);
        txn_init(&s->txn);
    }
    snprintf(s->file, sizeof s->file, "%.*s", (int)sizeof s->file - 1, r.name);
    s->place = PLACE_NEW_FILE;
    s->status.encrypted = s->peer.encrypted;
    s->position = EVENT_MAGIC_SIZE;
    s->batch.boundary = EVENT_MAGIC_SIZE;
    batch_begin(s);
}

/* Once the cluster has a transaction, the source still has to commit it in its storage engine. With
 * a FULLTEXT index, that can take seconds for each MiB. */
static void allow_for_large_commit(struct source *s, uint64_t bytes)
{
    constexpr int SECONDS_PER_MIB = 10;
    constexpr struct duration LONGEST_TIME = SECONDS(3600);
    uint64_t seconds = (bytes >> 20) * SECONDS_PER_MIB;
    struct instant until = time_add(s->read_at, time_min(SECONDS(seconds), LONGEST_TIME));
    if (seconds && time_gt(until, s->status.large_until)) {
        s->status.large_until = until;
    }
}

/* ---- events ---- */

/* Adds an event that is a part of the source's file. */
static void add_event(struct source *s, const struct event_header *h, const uint8_t *event,
                      size_t n, bool wants_ack)
{
    struct errmsg em NOT_CLEARED;
    uint64_t end = s->position + n;
    if (h->log_pos && h->log_pos != (uint32_t)end) {
        source_failed(
            s, 0,
            "%s: an event at %llu of %zu bytes says that it ends at %u; events are missing or changed",
            s->file, (unsigned long long)s->position, n, (unsigned)h->log_pos);
        return;
    }
    int place = txn_feed(&s->txn, &s->format, event, n, &em);
    if (place < 0) {
        source_failed(s, 0, "%s at %llu: %s", s->file, (unsigned long long)s->position, em.text);
        return;
    }
    s->batch.timestamp = h->timestamp;
    batch_add_bytes(s, event, n);
    s->position = end;
    s->status.events++;
    s->status.bytes += n;
    s->status.behind -= s->status.behind < n ? s->status.behind : n;
    if (!source_probe_take_event(s, event, n, place == TXN_END) && place != TXN_INSIDE) {
        s->status.data_end = end;
        s->status.data_at = place == TXN_END ? s->read_at : s->status.data_at;
    }
    if (place == TXN_END) {
        allow_for_large_commit(s, s->status.bytes - s->bytes_at_boundary);
    }
    if (place != TXN_INSIDE) {
        s->bytes_at_boundary = s->status.bytes;
        s->batch.boundary = end;
        s->batch.complete = true;
    }
    if (place == TXN_END) {
        struct store_txn txn = {.end = end, .gtid = s->txn.gtid};
        entry_txn_put(&s->batch.txns, &s->batch.last, &txn);
        s->batch.transactions++;
    }
    if (wants_ack && !source_has_old_name(s, s->file)) {
        s->batch.ack = end;
        s->batch.probe = s->probe.progress == PROBE_RECEIVED ? s->probe.number : 0;
        s->batch.asked_at = time_is_set(s->batch.asked_at) ? s->batch.asked_at : s->read_at;
        s->status.semi_sync = true; /* it may have been off when we connected */
    }
    if (s->batch.bytes.len >= ENTRY_EVENTS_TARGET) {
        batch_propose(s);
    }
}

static void take_format_description(struct source *s, const struct event_header *h,
                                    const uint8_t *event, size_t n)
{
    struct errmsg em;
    if (event_format_read(event, n, &s->format, &em)) {
        source_failed(s, 0, "invalid format description in %s: %s", s->file, em.text);
        return;
    }
    if (s->format.flavour != s->peer.origin.flavour) {
        source_failed(s, 0, "%s is a binlog of %s, but the server seems to be %s", s->file,
                      flavour_name(s->format.flavour), flavour_name(s->peer.origin.flavour));
        return;
    }
    if (s->format.version[0]) {
        snprintf(s->peer.origin.version, sizeof s->peer.origin.version, "%s", s->format.version);
    }
    if (!source_is_changed_format(s, h)) {
        add_event(s, h, event, n, false);
    }
}

/* If a dump begins in the middle of a file, MariaDB 11.8 sends a changed copy of the format
 * description. For a file without checksums it leaves the old checksum in that copy. So the
 * checksum is not checked; the copy is not stored anyway. */
int source_check_event(const struct source *s, const uint8_t *event, size_t n,
                       struct event_header *h, struct errmsg *em)
{
    int rv = event_header_read(event, n, h, em);
    if (rv) {
        return rv;
    }
    if (source_is_changed_format(s, h) && n > EVENT_HEADER_SIZE + EVENT_CRC_SIZE &&
        event[n - EVENT_CRC_SIZE - 1] == CHECKSUM_NONE) {
        return 0;
    }
    return event_crc_check(&s->format, event, n, em);
}

/* The source's file is encrypted, but the source sends the events decrypted, each at its place. The
 * event that announces the encryption arrives with the flag "ignorable", and is stored with it. So
 * our copy can be read without the key, and all positions are the source's. */
static void take_start_encryption(struct source *s, const struct event_header *h,
                                  const uint8_t *event, size_t n)
{
    s->status.encrypted = true;
    if (!h->log_pos) {
        return; /* not part of the file: the source repeats the event if a dump begins mid-file */
    }
    if (!(h->flags & EVENT_FLAG_IGNORABLE)) {
        source_failed(
            s, 0,
            "%s at %llu: the source says that encrypted events follow; it should send them decrypted",
            s->file, (unsigned long long)s->position);
        return;
    }
    add_event(s, h, event, n, false);
}

static void take_stream_event(struct source *s, const uint8_t *event, size_t n, bool wants_ack)
{
    struct event_header h;
    struct errmsg em NOT_CLEARED;
    int rv = source_check_event(s, event, n, &h, &em);
    if (s->peer.past_damage || (rv == E_CORRUPT && s->place == PLACE_IN_FILE)) {
        batch_propose_complete(s);
        source_torn_take_event(s, event, n);
        return;
    }
    if (rv) {
        source_failed(s, 0, "%s at %llu: %s", s->file, (unsigned long long)s->position, em.text);
        return;
    }
    /* a heartbeat: the source has nothing more to send */
    if (h.type == EVENT_HEARTBEAT || h.type == EVENT_HEARTBEAT_V2) {
        source_reset_backoff(s);
        /* So this is its current file, whatever the name. Commits must not wait for ever. */
        if (source_has_old_name(s, s->file)) {
            s->peer.base_name[0] = 0;
            s->skip_base_name = s->status.catching_up = true;
        }
        return;
    }
    if (h.flags & EVENT_FLAG_ARTIFICIAL) {
        if (h.type == EVENT_ROTATE) {
            take_rotate(s, event, n);
        }
        return;
    }
    if (s->place == PLACE_UNKNOWN) {
        source_failed(s, 0, "the source sent an event before it named the file");
        return;
    }
    if (h.type == EVENT_FORMAT_DESCRIPTION) {
        take_format_description(s, &h, event, n);
        return;
    }
    if (h.type == EVENT_START_ENCRYPTION) {
        take_start_encryption(s, &h, event, n);
        return;
    }
    if (s->place == PLACE_NEW_FILE) {
        uint64_t connection = s->connection;
        propose_file_with_gtids(s, event, n);
        if (s->connection != connection) {
            return;
        }
    }
    add_event(s, &h, event, n, wants_ack);
}

/* ---- the stream ---- */

bool source_maybe_unprotected(const struct source *s, const struct gtid_set **held)
{
    *held = s->unprotected_held;
    return s->unprotected;
}

void source_set_protected(struct source *s)
{
    gtid_set_free(s->unprotected_held);
    s->unprotected_held = nullptr;
    s->unprotected = s->found_off = false;
}

/* Remembers whether the source may have committed without us, and what we held then. While we are
 * far behind, the source's semi-sync setting is not asked; the next connection will know. */
static void note_unprotected(struct source *s)
{
    const struct gtid_set *held = cluster_state(s->cluster)->executed;
    if (s->status.semi_sync && !s->found_off) {
        source_set_protected(s);
    } else if (!s->status.semi_sync && !s->peer.read_only) {
        s->unprotected_held = s->unprotected || !held ? s->unprotected_held : gtid_set_copy(held);
        s->unprotected = true;
        s->found_off = s->found_off || !s->status.catching_up;
    }
}

void source_stream_begin(struct source *s)
{
    source_phase(s, SOURCE_STREAMING);
    txn_init(&s->txn);
    s->batch.boundary = cluster_state(s->cluster)->boundary;
    batch_begin(s);
    s->status.semi_sync = s->peer.semi_sync && s->peer.semi_sync_on;
    /* on MariaDB, an event in the file will tell: see take_start_encryption */
    s->status.encrypted = s->peer.encrypted;
    s->status.catching_up = s->peer.behind > SOURCE_NEARLY_CAUGHT_UP ||
                            source_newest_file_is_torn(s) || source_has_old_name(s, s->file) ||
                            source_file_may_be_torn(s, s->file);
    s->peer.was_fenced = s->holds_all_commits && s->holds_all_commits(s->fence_arg);
    s->status.behind = s->peer.behind;
    s->was_far_behind = s->peer.behind > SOURCE_NEARLY_CAUGHT_UP;
    note_unprotected(s);
    if (s->peer.for_replicas.kind == RECORD_VARIABLE &&
        source_variable_is_new(&cluster_state(s->cluster)->records, &s->peer.for_replicas)) {
        cluster_propose_record(s->cluster, &s->peer.for_replicas, nullptr, nullptr);
    }
    const struct state_file *held = state_file(cluster_state(s->cluster));
    if (held && held->era == s->era) { /* as the dump request does for semi-sync */
        source_stream_feed(s, held->name, s->batch.boundary);
    }
    env_timer_start(&s->timer, SOURCE_SILENCE);
    if (s->status.semi_sync && s->peer.origin.flavour == FLAVOUR_MYSQL &&
        cluster_voters(s->cluster) == 1) {
        env_log(s->loop, ENV_WARN, MSG_SINGLE_NODE);
    }
}

bool source_has_old_name(const struct source *s, const char *file)
{
    size_t n = strlen(s->peer.base_name);
    return n && file[0] && (strncmp(file, s->peer.base_name, n) != 0 || file[n] != '.');
}

static void stream_error(struct source *s, const struct stream_packet *sp)
{
    if (s->place == PLACE_UNKNOWN && source_permanent(sp)) {
        source_refused(s, "it cannot send %s from position %llu on: %s",
                       s->file[0] ? s->file : "its oldest file", (unsigned long long)s->position,
                       sp->message);
        return;
    }
    batch_propose_complete(s);
    if (source_torn_take_error(s, sp)) {
        return;
    }
    source_failed(s, (uint16_t)sp->code, "the source stopped sending: %s (%u)", sp->message,
                  sp->code);
}

/* Has the stream reached the place where the source's binlog ended when we connected? Of two file
 * names the longer one is newer. If both have the same length, the greater one is newer. */
static bool reached_source_end(const struct source *s)
{
    if (source_has_old_name(s, s->file) || s->place == PLACE_NEW_FILE) {
        return false;
    }
    size_t a = strlen(s->file), b = strlen(s->peer.end_file);
    int order = a != b ? (a < b ? -1 : 1) : strcmp(s->file, s->peer.end_file);
    return order > 0 || (order == 0 && s->position >= s->peer.end_position);
}

static bool has_caught_up(const struct source *s)
{
    return s->status.catching_up && reached_source_end(s) && !txn_is_open(&s->txn);
}

void source_stream_packet(struct source *s, const struct packet *p)
{
    struct stream_packet sp NOT_CLEARED;
    struct errmsg em NOT_CLEARED;
    /* Leave the rest to the semi-sync connection: a busy source might never pause for long enough.
     */
    if (has_caught_up(s) && s->peer.current_file[0] && s->peer.behind <= SOURCE_NEARLY_CAUGHT_UP) {
        return;
    }
    if (stream_parse(p, s->peer.semi_sync, &sp, &em)) {
        source_failed(s, 0, "invalid packet in the binlog stream: %s", em.text);
        return;
    }
    switch (sp.kind) {
    case STREAM_END:
        source_failed(
            s, 0,
            "the source ended the stream (it is shutting down, or another replica has the cluster's server_id or server_uuid)");
        break;
    case STREAM_ERROR: stream_error(s, &sp); break;
    case STREAM_EVENT: take_stream_event(s, sp.event, sp.n, sp.wants_ack); break;
    }
}

/* Stops reading the socket while too many bytes wait for the log or for the binlog files. (The
 * binlog files may be on a slower disk than the log.) */
static void pause_or_resume_reading(struct source *s)
{
    /* A restarted source is protected again only after its last few bytes have been read. */
    bool is_finishing = s->status.catching_up && s->peer.behind <= SOURCE_NEARLY_CAUGHT_UP;
    bool pause = s->in_flight > SOURCE_IN_FLIGHT_MAX || store_is_full(cluster_store(s->cluster)) ||
                 (s->status.waits_for_room && !is_finishing);
    if (s->link.stream && pause != s->paused) {
        s->paused = pause;
        env_stream_pause(s->link.stream, pause);
    }
}

void source_wait_for_room(struct source *s, bool waits)
{
    if (waits == s->status.waits_for_room) {
        return;
    }
    s->status.waits_for_room = waits;
    if (s->leading) {
        env_log(
            s->loop, waits ? ENV_ERROR : ENV_INFO, "source: %s",
            waits
                ? "not reading the binlog: the disks are nearly full, and this cluster exceeds its disk_budget"
                : "reading the binlog again: the disks have room");
    }
    if (s->status.phase == SOURCE_STREAMING) {
        pause_or_resume_reading(s);
    }
}

/* Does the batch wait for more transactions? While the leader writes an entry, its disk takes no
 * other, so the next one may as well grow. But that takes a head start from the followers, which
 * is worth more if transactions come one at a time. */
static bool batch_waits(const struct source *s)
{
    return s->flights >= SOURCE_ENTRIES_IN_FLIGHT ||
           (s->flights && s->batch.is_busy && cluster_is_storing(s->cluster));
}

void source_stream_flush(struct source *s)
{
    if (has_caught_up(s) && !s->batch.bytes.len && !s->flights) {
        env_log(s->loop, ENV_INFO, "source: caught up file=%s position=%llu; reconnecting", s->file,
                (unsigned long long)s->position);
        s->skip_current_file = true; /* only a restart can tear a later file */
        source_next_connection(s);
        return;
    }
    if (s->status.phase == SOURCE_STREAMING && s->batch.complete && !batch_waits(s) &&
        s->place != PLACE_NEW_FILE) {
        batch_propose(s);
    }
    pause_or_resume_reading(s);
}

void source_resume(struct source *s)
{
    if (s->status.phase == SOURCE_STREAMING && (s->paused || s->batch.complete)) {
        source_stream_flush(s);
    }
}
