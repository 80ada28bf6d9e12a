/* source.c: drives the link to the source through its phases.
 *
 * Happy path: this node leads, and a source is set and started. The leader commits a NOOP entry:
 * that proves its leadership, settles its earlier proposals and cuts off an unfinished transaction.
 * Then it connects, logs in, runs queries (source_ask.c), compares the histories in short dumps
 * (source_short_dump.c), and reads the binlog (source_stream.c).
 *
 * Failure modes:
 * - Anything that goes wrong on a connection ends it with a reason. The link retries with backoff
 *   and jitter.
 * - Waiting commits have used up the source's connections. The link then needs only the one that
 *   the server reserves for administrators (client.h): it opens one connection at a time, and
 *   sends nothing on it that could wait for a commit.
 * - The source's history differs from ours. Trying again cannot help: the link waits for an
 *   operator.
 * - The source is missing transactions that we hold. It may still get them, so the link tries again
 *   every few seconds. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

static void source_prepare(struct source *s);

/* Tries the addresses again that were refused only for now: they may have received the transactions
 * that they lacked. */
static void retry_lacking_candidates(struct source *s)
{
    bool full_round;
    s->refused &= ~s->lacking;
    if (s->refused >> s->candidate & 1) {
        (void)source_next_candidate(s, &full_round);
    }
    source_prepare(s);
}

/* Logs what was agreed on at the login, and warns if the source does not offer the compression that
 * is set. */
static void source_note_login(struct source *s)
{
    const struct client_auth_result *r = client_auth_result(s->link.auth);
    const struct tls *tls = wire_tls(s->link.wire);
    struct compress_choice asked = {.kind = COMPRESS_NONE};
    (void)compress_parse(s->settings.compression, &asked); /* the link has parsed it before */
    env_log(s->loop, ENV_INFO,
            "source: connected source=%s version=%s auth=%s tls=%s cipher=%s compression=%s",
            s->status.address, r->version, auth_plugin_name(r->plugin),
            tls ? tls_version(tls) : "no", tls ? tls_cipher(tls) : "none",
            compress_name(r->compress));
    if (asked.kind != r->compress) {
        env_log(
            s->loop, ENV_WARN,
            "source: the server does not offer compression=%s; continuing uncompressed source=%s",
            compress_name(asked.kind), s->status.address);
    }
}

static void source_data_invalid(struct source *s, int code, const struct errmsg *em)
{
    constexpr int SSL_CONNECTION = 2026;
    source_send(s); /* a TLS alert tells the source why */
    if (code == E_TLS) {
        source_failed(s, SSL_CONNECTION, "%s", em->text);
    } else {
        source_failed(s, 0, "invalid data from the source: %s", em->text);
    }
}

static void source_take_packets(struct source *s)
{
    struct packet p;
    struct errmsg em;
    uint64_t connection = s->connection;
    int rv;
    while ((rv = wire_next(s->link.wire, &p, &em)) == 1) {
        switch (s->status.phase) {
        case SOURCE_ASKING: source_ask_packet(s, &p); break;
        case SOURCE_PROVING: source_short_dump_packet(s, &p); break;
        case SOURCE_STREAMING: source_stream_packet(s, &p); break;
        case SOURCE_OFF:
        case SOURCE_WAITING:
        case SOURCE_PREPARING:
        case SOURCE_CONNECTING:
        case SOURCE_REFUSED: CHECK(false);
        }
        if (s->connection != connection) {
            return;
        }
    }
    if (rv < 0) {
        source_data_invalid(s, rv, &em);
    }
}

static void source_readable(void *owner, const uint8_t *data, size_t n)
{
    struct source *s = owner;
    struct errmsg em;
    uint64_t connection = s->connection;
    int rv = wire_feed(s->link.wire, data, n, &em);
    s->silent = false;
    s->read_at = env_now(s->loop);
    s->status.read += n;
    /* The source's last transaction is read again, to compare it with ours. A large one may take
     * longer than SOURCE_ANSWER_TIME. */
    if (s->status.phase == SOURCE_PROVING) {
        env_timer_start(&s->timer, SOURCE_ANSWER_TIME);
    }
    source_take_packets(s);
    if (s->connection != connection) {
        return;
    }
    source_send(s);
    if (rv) {
        source_data_invalid(s, rv, &em);
        return;
    }
    if (s->status.phase == SOURCE_STREAMING) {
        env_timer_start(&s->timer, SOURCE_SILENCE);
        source_stream_flush(s);
    }
}

static void source_closed(void *owner, int code, const char *why)
{
    source_failed(owner, 2013, "lost the connection to the source: %s",
                  code == E_CLOSED ? "closed by the source" : why);
}

static const struct env_stream_handler stream_handler = {
    .name = "the source", .readable = source_readable, .closed = source_closed};

/* Goes on with a connection on which the client has logged in. */
static void source_take_connection(struct source *s, struct client *client)
{
    /* A connection that was kept ready is no sign of life: the source may have died since its last
     * answer there. Counting it as one would delay a failover. */
    if (time_gt(client_heard_at(client), s->read_at)) {
        s->read_at = client_heard_at(client);
    }
    s->link = client_unwrap(client, &stream_handler, s);
    const struct client_auth_result *r = client_auth_result(s->link.auth);
    s->caps = r->caps;
    wire_set_max_packet(s->link.wire, SOURCE_RESULT_MAX);
    source_forget_peer(s);
    s->peer = (struct source_peer){.checksum = CHECKSUM_CRC32};
    s->peer.origin.flavour = r->is_mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
    snprintf(s->peer.origin.version, sizeof s->peer.origin.version, "%.63s", r->version);
    source_note_login(s);
    source_phase(s, SOURCE_ASKING);
    source_ask_begin(s);
}

static void source_client_ready(void *owner)
{
    struct source *s = owner;
    struct client *client = s->client;
    s->client = nullptr;
    source_take_connection(s, client);
}

static void source_client_failed(void *owner, uint16_t code, const char *why)
{
    if (code == ER_CON_COUNT) {
        source_is_full(owner, why);
    } else {
        source_failed(owner, code, "%s", why);
    }
}

static const struct client_handler client_handler = {.ready = source_client_ready,
                                                     .failed = source_client_failed};

static void source_connect(struct source *s)
{
    source_phase(s, SOURCE_CONNECTING);
    struct client *ready = source_ready_take(s->ready, &s->settings, s->candidate);
    if (ready) {
        source_take_connection(s, ready);
    } else {
        s->client = client_open(s->loop, &s->settings, s->cluster, &s->status.addr, &client_handler,
                                s);
        client_allow_reserve(s->client);
        env_timer_start(&s->timer, SOURCE_CONNECT_TIME);
    }
}

void source_next_connection(struct source *s)
{
    source_disconnect(s);
    source_connect(s);
}

/* ---- phases ---- */

static bool source_is_wanted(const struct source *s)
{
    const struct state *state = cluster_state(s->cluster);
    return s->leading && state->has_source && state->source.running && state->source.host[0] &&
           !servers_source_is_unrecovered(state);
}

struct pending_noop {
    struct source *source;
    uint64_t connection;
};

static void source_noop_applied(void *arg, int status)
{
    struct pending_noop pending_noop = *(struct pending_noop *)arg;
    struct source *s = pending_noop.source;
    mem_free(arg);
    if (s->connection != pending_noop.connection) {
        return;
    }
    if (status) {
        source_failed(s, 0, "this node could not confirm that it leads: %s", err_text(status));
    } else {
        /* connect from the timer: this callback runs inside the state machine */
        env_timer_start(&s->timer, DURATION_ZERO);
    }
}

/* Ends the connection, proposes a NOOP, and connects when that is applied. */
static void source_prepare(struct source *s)
{
    LOCAL_BUF(b, ENTRY_MAX);
    source_disconnect(s);
    source_set_short_dump(s, SHORT_DUMP_NONE); /* gives up a short dump that is under way */
    source_set_short_dump(s, source_short_dump_first(s));
    s->found_file[0] = s->successor[0] = 0;
    s->found_is_final = s->skip_logs = s->skip_base_name = s->skip_current_file = false;
    source_phase(s, SOURCE_PREPARING);
    entry_noop(&b);
    cluster_propose(s->cluster, &b, source_noop_applied,
                    MEM_NEW(struct pending_noop, .source = s, .connection = s->connection));
}

static void source_timer_fired(struct env_timer *timer)
{
    struct source *s = CONTAINER_OF(timer, struct source, timer);
    switch (s->status.phase) {
    case SOURCE_OFF: break;
    case SOURCE_CONNECTING: /* the client has a timer of its own for the login */
        if (!s->client) {
            source_connect(s);
        } else if (!client_is_connected(s->client)) {
            source_failed(s, 2003, "no answer from %s within %u s", s->status.address,
                          (int)duration_s(SOURCE_CONNECT_TIME));
        }
        break;
    case SOURCE_REFUSED: retry_lacking_candidates(s); break;
    case SOURCE_WAITING: source_prepare(s); break;
    case SOURCE_PREPARING: source_connect(s); break;
    case SOURCE_ASKING:
        if (source_ask_give_up(s)) {
            source_next_connection(s);
            break;
        }
        /* fall through */
    case SOURCE_PROVING:
        source_failed(s, 2003, "no answer from %s within %u s", s->status.address,
                      (int)duration_s(SOURCE_ANSWER_TIME));
        break;
    case SOURCE_STREAMING:
        if (s->paused) { /* no data came because we have stopped reading */
            env_timer_start(&s->timer, SOURCE_SILENCE);
        } else if (!s->silent) {
            /* This process may have been suspended. Give it a second to read what arrived
             * meanwhile. */
            s->silent = true;
            env_timer_start(&s->timer, SECONDS(1));
        } else {
            source_failed(s, 2013,
                          "the source was silent for %u s (it should send two heartbeats a second)",
                          (int)duration_s(SOURCE_SILENCE));
        }
        break;
    }
}

bool source_has_current_settings(const struct source *s)
{
    const struct source_settings *now = &cluster_state(s->cluster)->source;
    return s->status.phase == SOURCE_STREAMING && source_is_wanted(s) &&
           source_same_login(now, &s->settings);
}

void source_settings_changed(struct source *s)
{
    source_ready_look(s->ready);
    if (!source_is_wanted(s)) {
        source_forget_probe(s); /* do not leave it waiting for a delayed ACK */
        source_disconnect(s);
        source_phase(s, SOURCE_OFF);
        return;
    }
    const struct source_settings *now = &cluster_state(s->cluster)->source;
    bool same_place = !strcmp(now->host, s->settings.host) && now->port == s->settings.port &&
                      !strcmp(now->start, s->settings.start);
    if (s->status.phase == SOURCE_STREAMING && same_place) {
        /* Keep the connection, so that no commit has to wait. A changed account or TLS setting is
         * used at the next connect. */
        s->settings = *now;
        if (s->peer.has_semi_sync) {
            source_renew_registration(s);
        }
    } else if (s->status.phase == SOURCE_OFF || s->status.phase == SOURCE_REFUSED || !same_place ||
               !source_same_login(now, &s->settings)) {
        source_reset_backoff(s);
        s->refused = s->lacking = 0;
        s->torn_file[0] = 0;
        s->settings = *now;
        source_use_candidate(s, source_ready_candidate(s->ready));
        source_prepare(s);
    }
}

/* The old account is about to be dropped, and its sessions to be ended. On MariaDB the next leader
 * could not end a dump of another account, either. */
void source_credential_changed(struct source *s)
{
    source_ready_close(s->ready);
    if (s->status.phase != SOURCE_OFF && source_is_wanted(s)) {
        env_log(s->loop, ENV_INFO, "source: reconnecting with a new account source=%s",
                s->status.address);
        source_reset_backoff(s);
        source_prepare(s);
    }
}

void source_leading(struct source *s, bool leading)
{
    s->leading = leading;
    s->was_far_behind = false;
    source_settings_changed(s);
}

void source_renew_registration(struct source *s)
{
    bool is_wanted = state_acknowledges(cluster_state(s->cluster));
    if (s->status.phase == SOURCE_STREAMING && !s->status.catching_up &&
        s->peer.semi_sync != is_wanted) {
        env_log(s->loop, ENV_INFO, "source: reconnecting %s semi-sync source=%s",
                is_wanted ? "to register for" : "without", s->status.address);
        source_prepare(s);
    }
}

void source_get_status(const struct source *s, struct source_status *status)
{
    const struct state_file *file = state_file(cluster_state(s->cluster));
    const struct source_settings *set = &cluster_state(s->cluster)->source;
    *status = s->status;
    if (s->status.phase == SOURCE_OFF) {
        source_set_address(status, set->host, set->port);
    }
    snprintf(status->file, sizeof status->file, "%s", s->file);
    status->received = s->position;
    if (s->status.phase != SOURCE_STREAMING && file) {
        snprintf(status->file, sizeof status->file, "%s", file->name);
        status->received = file->size;
    }
    status->heard_at = s->read_at;
    status->stalled = s->flights ? env_since(s->loop, s->moved_at) : DURATION_ZERO;
    status->registered = s->status.phase == SOURCE_STREAMING && s->peer.semi_sync;
}

void source_reconnect(struct source *s)
{
    struct source_status now;
    source_get_status(s, &now);
    if (now.phase == SOURCE_STREAMING && !now.catching_up && !now.waits_for_room &&
        now.acked == now.received && !strcmp(now.acked_file, now.file)) {
        env_log(
            s->loop, ENV_WARN,
            "source: commits are waiting on the source, but it sends nothing; reconnecting source=%s",
            s->status.address);
        source_prepare(s);
    }
}

void source_try_again(struct source *s)
{
    if (s->status.phase == SOURCE_OFF || s->status.phase == SOURCE_REFUSED) {
        return;
    }
    if (!s->status.error[0]) {
        source_failed(s, 2013, "the source has stopped sending");
    }
    source_prepare(s);
}

void source_may_be_gone(struct source *s)
{
    if (s->status.phase == SOURCE_STREAMING && s->status.waits_for_room) {
        source_failed(s, 2013, "lost the connection to the source while waiting for disk space");
    }
}

struct feeds *source_feeds(const struct source *s)
{
    return s->feeds;
}

void source_trim(struct source *s)
{
    buf_trim(&s->batch.bytes);
    buf_trim(&s->batch.txns);
}

const char *const SOURCE_STAGES[STAGES] = {"receive", "wal", "peers", "ack", "total"};

const struct latency *source_latency(const struct source *s, enum source_stage stage)
{
    return &s->latency[stage];
}

void source_latency_reset(struct source *s)
{
    memset(s->latency, 0, sizeof s->latency);
}

struct source *source_new(struct env *loop, struct cluster *cluster)
{
    struct source *s = MEM_NEW(
        struct source, .loop = loop, .cluster = cluster, .ready = source_ready_new(loop, cluster),
        .feeds = feeds_new(loop, cluster), .backoff = SOURCE_BACKOFF_FIRST_TIME);
    buf_init(&s->batch.bytes, ENTRY_MAX);
    buf_init(&s->batch.txns, ENTRY_MAX);
    result_init(&s->result, SOURCE_RESULT_MAX);
    env_timer_open(loop, &s->timer, source_timer_fired);
    source_early_ack_open(s);
    source_probe_open(s);
    source_phase(s, SOURCE_OFF);
    return s;
}

void source_stop(struct source *s)
{
    client_end(&s->client);
    source_leading(s, false);
    feeds_close(s->feeds);
    source_ready_free(s->ready);
    s->ready = nullptr;
}

void source_free(struct source *s)
{
    source_disconnect(s);
    source_set_protected(s);
    source_forget_peer(s);
    source_ready_free(s->ready);
    feeds_close(s->feeds);
    mem_free(s->feeds);
    env_timer_close(&s->timer);
    env_timer_close(&s->early_ack.timer);
    env_timer_close(&s->probe.timer);
    buf_free(&s->batch.bytes);
    buf_free(&s->batch.txns);
    result_free(&s->result);
    mem_free(s);
}
