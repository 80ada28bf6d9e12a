/* mysqld_replica.c: the replication channel of the model. Its receiver reads from a node by GTID,
 * and keeps only the GTIDs. */
#include "tests/sim/service/mysqld.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

constexpr struct duration RETRY_TIME = SECONDS(1);
constexpr struct duration SILENCE = SECONDS(60);
constexpr int SMALL_TXN = 16;

static void receiver_disconnect(struct channel *c)
{
    client_free(&c->login);
    client_link_close(&c->link);
    env_timer_stop(&c->retry);
}

static void receiver_failed(void *owner, uint16_t, const char *why)
{
    struct channel *c = &((struct mysqld *)owner)->channel;
    snprintf(c->error, sizeof c->error, "%s", why);
    receiver_disconnect(c);
    env_timer_start(&c->retry, c->failures++ ? RETRY_TIME : DURATION_ZERO);
}

static void receiver_take_event(struct channel *c, const uint8_t *event, size_t n)
{
    struct cur body = cur_of(event + EVENT_HEADER_SIZE + 1, n - EVENT_HEADER_SIZE - 1);
    if (event[4] == EVENT_GTID) {
        c->arriving = (struct gtid){.flavour = FLAVOUR_MYSQL};
        for (size_t i = 0; i < sizeof c->arriving.uuid; i++) {
            c->arriving.uuid[i] = cur_u8(&body);
        }
        c->arriving.gno = cur_u64(&body);
    } else if (event[4] == EVENT_XID) {
        c->relay_log = mem_grow(c->relay_log, c->n_relay_log + 1, sizeof *c->relay_log);
        c->relay_log[c->n_relay_log++] = c->arriving;
        c->position += n;
        CHECK(!gtid_set_add(c->retrieved, &c->arriving));
    }
}

static void receiver_readable(void *owner, const uint8_t *data, size_t n)
{
    struct mysqld *m = owner;
    struct channel *c = &m->channel;
    struct stream_packet event;
    struct packet p;
    CHECK(!wire_feed(c->link.wire, data, n, nullptr));
    env_timer_start(&c->retry, SILENCE);
    while (wire_next(c->link.wire, &p, nullptr) == 1) {
        CHECK(!stream_parse(&p, false, &event, nullptr));
        if (event.kind != STREAM_EVENT) {
            env_log(m->env, ENV_WARN, "the dump has ended: %s", event.message);
            receiver_failed(m, 0, "the dump has ended");
            c->receives = event.kind != STREAM_ERROR || event.code != ER_DUMP_FATAL;
            return;
        }
        c->failures = 0;
        receiver_take_event(c, event.event, event.n);
    }
    if (run_lives(m->source->run)) {
        channel_apply(m);
    }
}

static void receiver_closed(void *owner, int, const char *why)
{
    receiver_failed(owner, 0, why);
}

static void receiver_request_dump(void *owner, int status, const struct result *result)
{
    static const struct env_stream_handler handler = {.readable = receiver_readable,
                                                      .closed = receiver_closed};
    struct mysqld *m = owner;
    struct channel *c = &m->channel;
    LOCAL_GTIDS(has) = gtid_set_copy(m->history->executed);
    LOCAL_BUF(encoded, MYSQLD_TEXT_MAX);
    if (status) {
        receiver_failed(m, 0, result->message);
        return;
    }
    CHECK(!gtid_set_union(has, c->retrieved));
    gtid_set_encode(has, &encoded);
    c->link = client_unwrap(c->login, &handler, m);
    c->login = nullptr;
    c->error[0] = 0;
    wire_seq_reset(c->link.wire);
    CHECK(!command_put_binlog_dump(c->link.wire,
                                   &(struct binlog_dump){.by_gtid = true,
                                                         .server_id = m->history->server_id,
                                                         .pos = 4,
                                                         .gtids = encoded.data,
                                                         .ngtids = encoded.len}));
    env_stream_write(c->link.stream, wire_output(c->link.wire));
}

static void receiver_logged_in(void *owner)
{
    struct mysqld *m = owner;
    LOCAL_STR(sql) = mem_printf(
        "SET @source_binlog_checksum = @@global.binlog_checksum, @source_heartbeat_period = %llu, @replica_uuid = '%s'",
        (unsigned long long)duration_ns(SILENCE) / 2, mysqld_variable(m, "server_uuid")->value);
    client_query(m->channel.login, sql, SILENCE, receiver_request_dump);
}

static void receiver_connect(struct env_timer *timer)
{
    static const struct client_handler handler = {.ready = receiver_logged_in,
                                                  .failed = receiver_failed};
    static const struct seal_key no_key;
    struct mysqld *m = CONTAINER_OF(timer, struct mysqld, channel.retry);
    struct channel *c = &m->channel;
    receiver_disconnect(c);
    struct env_addr addr = {.port = c->settings.port};
    memcpy(addr.host, c->settings.host, sizeof addr.host);
    if (c->receives) {
        c->login = client_open_with(m->env, &c->settings, &no_key, &(struct key_trust){}, &addr, 0,
                                    &handler, m);
    }
}

void channel_set_receiver(struct mysqld *m, bool runs)
{
    struct channel *c = &m->channel;
    if (runs != c->receives) {
        receiver_disconnect(c);
        c->receives = runs;
        c->failures = 0;
        c->error[0] = 0;
        env_timer_start(&c->retry, DURATION_ZERO);
    }
}

bool channel_is_applying(const struct mysqld *m)
{
    return m->channel.applies && m->channel.applied < m->channel.n_relay_log;
}

/* With semi-sync on, or an armed barrier, the applier would wait like any other client. */
static bool applier_may_commit(struct mysqld *m)
{
    return !mysqld_commits_are_stuck(m) && m->ails.volume != VOLUME_FAILS &&
           !m->ails.applies_long && !mysqld_is_on(m, "rpl_semi_sync_source_enabled") &&
           page_mode(m->page.state) != PAGE_ARMED;
}

/* Parallel appliers commit all that they have with the same two syncs. */
void channel_apply(struct mysqld *m)
{
    struct channel *c = &m->channel;
    struct instant now = env_now(m->env);
    bool has_synced = time_ge(now, time_add(c->busy_since, duration_mul(m->ails.sync_delay, 2)));
    if (!channel_is_applying(m)) {
        c->busy_since = now;
    }
    while (channel_is_applying(m) && has_synced &&
           time_ge(now, time_add(c->busy_since, m->ails.apply_delay)) && applier_may_commit(m)) {
        c->busy_since = now;
        m->grown_at = sim_now(m->source->sim);
        const struct gtid *gtid = &c->relay_log[c->applied++];
        if (!gtid_set_contains(m->history->executed, gtid)) {
            history_replicate(m->history, gtid, SMALL_TXN, env_wall(m->env));
            m->source->run->first_txn = m->history->n_txns;
        }
    }
    if (c->applied == c->n_relay_log) {
        c->applied = c->n_relay_log = 0;
    }
}

void channel_clear_relay_log(struct mysqld *m)
{
    m->channel.applied = m->channel.n_relay_log = 0;
    gtid_set_clear(m->channel.retrieved);
}

void channel_open(struct mysqld *m)
{
    env_timer_open(m->env, &m->channel.retry, receiver_connect);
    channel_clear_relay_log(m);
    m->channel.busy_since = env_now(m->env);
    m->channel.receives = false;
    m->channel.applies = m->channel.settings.host[0];
    channel_set_receiver(m, m->channel.applies);
}

void channel_close(struct mysqld *m)
{
    receiver_disconnect(&m->channel);
    env_timer_close(&m->channel.retry);
}
