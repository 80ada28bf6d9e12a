/* source_early_ack.c: acknowledges commits while a MySQL source does not read our ACKs yet.
 *
 * The thread of MySQL that reads ACKs looks for new connections only after its poll returns: when a
 * known connection has data, or after one second.
 *
 * Example: the leader n1 dies. The end of its connection wakes the thread, which then polls again.
 * Now n2 connects. The thread does not see this connection for up to a second, and all commits wait
 * meanwhile.
 *
 * There is another way to acknowledge: the position in a dump request counts as an ACK for
 * everything before it, immediately. So for a short time after the dump has begun, each ACK is also
 * sent as a short dump request on a second connection.
 *
 * - The second connection has another uuid. With the same uuid, the source would end the real dump.
 * - The short dump is non-blocking, so it ends at the source immediately. A blocking one would
 *   count as a semi-sync client until the next heartbeat finds nobody there.
 * - The source frees the thread of a short dump only after the thread that reads ACKs has looked
 *   again. So there are at most 25 short dumps a second: otherwise the source might have no
 *   connections left for its clients.
 *
 * Failure modes: any error ends the second connection, and commits wait for the rest of the
 * second. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

/* DEAF_TIME: for so long after the dump began, the source possibly does not read our ACKs.
 * EARLY_ACK_LIMIT: time limit of a statement. EARLY_ACK_INTERVAL: shortest time between two
 * short dumps. */
constexpr struct duration DEAF_TIME = MILLISECONDS(1500);
constexpr struct duration EARLY_ACK_LIMIT = SECONDS(2);
constexpr struct duration EARLY_ACK_INTERVAL = MILLISECONDS(40);

static void early_ack_open_client(struct source *s);

static void early_ack_close_client(struct source *s)
{
    client_free(&s->early_ack.client);
    s->early_ack.ready = false;
}

static bool source_is_deaf(const struct source *s)
{
    return time_lt(env_now(s->loop), s->early_ack.until) && s->status.phase == SOURCE_STREAMING;
}

static void early_ack_dump_ended(void *owner, int status, const struct result *)
{
    struct source *s = owner;
    early_ack_close_client(s);
    if (!status && source_is_deaf(s)) {
        early_ack_open_client(s);
    }
}

static void early_ack_flush(struct source *s)
{
    struct source_early_ack *n = &s->early_ack;
    if (!n->ready || !n->wanted || !source_is_deaf(s) || !client_idle(n->client)) {
        /* the client may have ended already, and report that in the next turn of the loop */
        return;
    }
    struct instant next = time_add(n->brought, EARLY_ACK_INTERVAL), now = env_now(s->loop);
    if (time_is_set(n->brought) && time_lt(now, next)) {
        env_timer_start(&n->timer, time_diff(next, now));
        return;
    }
    n->brought = now;
    struct binlog_dump dump = {
        .flags = DUMP_NON_BLOCK, .server_id = n->server_id, .pos = n->wanted};
    snprintf(dump.file, sizeof dump.file, "%s", n->file);
    n->wanted = 0;
    n->ready = false;
    env_log(s->loop, ENV_DEBUG,
            "source: acknowledged early by a separate dump file=%s position=%llu", dump.file,
            (unsigned long long)dump.pos);
    client_dump(n->client, &dump, EARLY_ACK_LIMIT, early_ack_dump_ended);
}

static void early_ack_timer_fired(struct env_timer *timer)
{
    early_ack_flush(CONTAINER_OF(timer, struct source, early_ack.timer));
}

static void early_ack_session_prepared(void *owner, int status, const struct result *)
{
    struct source *s = owner;
    if (status) {
        early_ack_close_client(s);
        return;
    }
    s->early_ack.ready = true;
    early_ack_flush(s);
}

static void early_ack_logged_in(void *owner)
{
    struct source *s = owner;
    char sql[512], text[UUID_TEXT_SIZE];
    uint8_t uuid[16];
    env_random(s->loop, uuid, sizeof uuid);
    uuid_text(uuid, text);
    snprintf(
        sql, sizeof sql,
        "SET @source_binlog_checksum= @@global.binlog_checksum, @master_binlog_checksum= @@global.binlog_checksum, @replica_uuid= '%s', "
        "@slave_uuid= '%s', @rpl_semi_sync_replica= 1, @rpl_semi_sync_slave= 1, wait_timeout = 60",
        text, text);
    client_query(s->early_ack.client, sql, EARLY_ACK_LIMIT, early_ack_session_prepared);
}

static void early_ack_client_failed(void *owner, uint16_t code, const char *why)
{
    struct source *s = owner;
    env_log(s->loop, ENV_DEBUG, "source: no connection for early acknowledgements code=%u: %s",
            code, why);
    early_ack_close_client(s);
}

static const struct client_handler early_ack_handler = {.ready = early_ack_logged_in,
                                                        .failed = early_ack_client_failed};

static void early_ack_open_client(struct source *s)
{
    s->early_ack.client = client_open(s->loop, &s->settings, s->cluster, &s->status.addr,
                                      &early_ack_handler, s);
}

void source_early_ack_begin(struct source *s, uint32_t server_id)
{
    s->early_ack.begun = env_now(s->loop);
    struct dialect dialect = dialect_parse(s->peer.origin.flavour, s->peer.origin.version);
    if (dialect.accepts_early_ack && s->peer.semi_sync && s->peer.semi_sync_on) {
        s->early_ack.until = env_after(s->loop, DEAF_TIME);
        s->early_ack.wanted = 0;
        s->early_ack.brought = INSTANT_NONE;
        s->early_ack.server_id = server_id;
        early_ack_open_client(s);
    }
}

void source_early_ack_send(struct source *s, const char *file, uint64_t position)
{
    if (s->early_ack.client && source_is_deaf(s)) {
        snprintf(s->early_ack.file, sizeof s->early_ack.file, "%s", file);
        s->early_ack.wanted = position;
        early_ack_flush(s);
    }
}

void source_early_ack_end(struct source *s)
{
    env_timer_stop(&s->early_ack.timer);
    early_ack_close_client(s);
}

void source_early_ack_open(struct source *s)
{
    env_timer_open(s->loop, &s->early_ack.timer, early_ack_timer_fired);
}

bool source_is_new(const struct source *s)
{
    /* The source may still count an ended connection as a semi-sync client: MariaDB for a second,
     * MySQL for up to DEAF_TIME. SETTLED_TIME is added to be safe. */
    constexpr struct duration SETTLED_TIME = SECONDS(2);
    return time_is_set(s->early_ack.begun) &&
           time_lt(env_now(s->loop),
                   time_add(time_add(s->early_ack.begun, DEAF_TIME), SETTLED_TIME));
}
