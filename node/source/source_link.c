/* source_link.c: what every part of the link to the source needs: its phases and short dumps, its
 * addresses, and the end of a connection, with the reason and the next attempt. The phases are
 * driven by source.c. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"

#include <stdio.h>
#include <string.h>

constexpr int MAX_CANDIDATES = 64; /* source.refused has one bit for each */
constexpr int UNREACHABLE = 2003;  /* MySQL's error number for a failed connect */
/* longest delay after a failed connect, or a login at a full source */
constexpr struct duration UNREACHABLE_MAX = SECONDS(1);

/* For each phase, the phases that may follow it, as bits. Besides these, the link can be switched
 * off, or begin again with SOURCE_PREPARING, in every phase. */
static const unsigned next_phases[] = {
    [SOURCE_OFF] = 0,
    [SOURCE_WAITING] = 0,
    [SOURCE_PREPARING] = 1u << SOURCE_CONNECTING | 1u << SOURCE_WAITING,
    [SOURCE_CONNECTING] = 1u << SOURCE_ASKING | 1u << SOURCE_WAITING,
    [SOURCE_ASKING] = 1u << SOURCE_PROVING | 1u << SOURCE_STREAMING | 1u << SOURCE_CONNECTING |
                      1u << SOURCE_WAITING | 1u << SOURCE_REFUSED,
    [SOURCE_PROVING] = 1u << SOURCE_CONNECTING | 1u << SOURCE_WAITING | 1u << SOURCE_REFUSED,
    [SOURCE_STREAMING] = 1u << SOURCE_CONNECTING | 1u << SOURCE_WAITING | 1u << SOURCE_REFUSED,
    [SOURCE_REFUSED] = 0};

static enum cluster_reach reach_in_phase(const struct source *s)
{
    switch (s->status.phase) {
    case SOURCE_WAITING: return CLUSTER_REACH_NO;
    case SOURCE_PREPARING:
    case SOURCE_CONNECTING: return s->reach; /* not known yet; keep the last result */
    case SOURCE_OFF: return CLUSTER_REACH_UNKNOWN;
    case SOURCE_ASKING:
    case SOURCE_PROVING:
    case SOURCE_STREAMING:
    case SOURCE_REFUSED: break;
    }
    return CLUSTER_REACH_YES;
}

void source_phase(struct source *s, enum source_phase phase)
{
    if (s->status.phase != phase) {
        CHECK(phase == SOURCE_OFF || phase == SOURCE_PREPARING ||
              next_phases[s->status.phase] >> phase & 1);
        s->status.phase = phase;
        s->status.since_wall = env_wall(s->loop);
        s->reach = reach_in_phase(s);
    }
}

/* For each short dump, the short dumps that may follow it, as bits. Besides these, each short dump
 * may end with SHORT_DUMP_NONE. SHORT_DUMP_FIND may follow SHORT_DUMP_HEAD, SHORT_DUMP_TAIL or
 * SHORT_DUMP_NEXT, because each connection may reach another server than the last one did. */
static const unsigned next_short_dumps[] = {
    [SHORT_DUMP_NONE] = 1u << SHORT_DUMP_HEAD | 1u << SHORT_DUMP_FIND | 1u << SHORT_DUMP_BEFORE,
    [SHORT_DUMP_HEAD] = 1u << SHORT_DUMP_TAIL | 1u << SHORT_DUMP_NEXT | 1u << SHORT_DUMP_FIND,
    [SHORT_DUMP_NEXT] = 1u << SHORT_DUMP_FIND,
    [SHORT_DUMP_TAIL] = 1u << SHORT_DUMP_FIND,
    [SHORT_DUMP_FIND] = 0,
    [SHORT_DUMP_BEFORE] = 0};

void source_set_short_dump(struct source *s, enum source_short_dump short_dump)
{
    CHECK(short_dump == s->short_dump || short_dump == SHORT_DUMP_NONE ||
          next_short_dumps[s->short_dump] >> short_dump & 1);
    s->short_dump = short_dump;
}

void source_disconnect(struct source *s)
{
    s->connection++;
    s->status.read = s->full_logins = 0;
    env_timer_stop(&s->timer);
    client_free(&s->client);
    /* A dump never reads, so only a failed write ends it and frees its connection on the source. */
    if (s->link.stream &&
        (s->status.phase == SOURCE_PROVING || s->status.phase == SOURCE_STREAMING)) {
        env_stream_abort(s->link.stream);
        s->link.stream = nullptr;
    }
    if (s->status.phase == SOURCE_STREAMING && s->peer.semi_sync) {
        s->dump_turn = (s->dump_turn + 1) % DUMP_TURNS;
    }
    client_link_close(&s->link);
    source_early_ack_end(s);
    feeds_forget_position(s->feeds);
    env_timer_stop(&s->probe.timer);
    s->probe.progress = PROBE_UNKNOWN;
    s->status.semi_sync = s->status.catching_up = s->silent = false;
    s->paused = s->peer.has_semi_sync = s->peer.semi_sync = false;
    s->place = PLACE_UNKNOWN;
}

/* ---- addresses of the source ---- */

bool source_candidate(const struct source_settings *settings, size_t i, struct env_addr *addr)
{
    const char *at = settings->host, *end;
    char text[sizeof settings->host];
    for (; i; i--) {
        at = strchr(at, ',');
        if (!at++) {
            return false;
        }
    }
    at += strspn(at, " ");
    end = strchr(at, ',');
    snprintf(text, sizeof text, "%.*s", (int)(end ? end - at : (ptrdiff_t)strlen(at)), at);
    text[strcspn(text, " ")] = 0;
    return !env_addr_parse(text, settings->port, addr, nullptr) && !addr->is_path && addr->port;
}

bool source_same_login(const struct source_settings *a, const struct source_settings *b)
{
    return !strcmp(a->host, b->host) && a->port == b->port && !strcmp(a->user, b->user) &&
           !memcmp(a->password, b->password, sizeof a->password) &&
           !strcmp(a->ssl_mode, b->ssl_mode) && !strcmp(a->ssl_ca, b->ssl_ca) &&
           !strcmp(a->ssl_cert, b->ssl_cert) && !strcmp(a->ssl_key, b->ssl_key) &&
           !strcmp(a->compression, b->compression) && a->public_key == b->public_key;
}

static size_t count_candidates(const struct source_settings *settings)
{
    struct env_addr addr;
    size_t n = 0;
    while (n < MAX_CANDIDATES && source_candidate(settings, n, &addr)) {
        n++;
    }
    return n;
}

void source_set_address(struct source_status *status, const char *host, uint16_t port)
{
    status->addr = (struct env_addr){.port = port};
    snprintf(status->addr.host, sizeof status->addr.host, "%s", host);
    if (strchr(host, ',')) { /* `host` is the whole list of addresses */
        snprintf(status->address, sizeof status->address, "%s:%u", host, (unsigned)port);
    } else {
        env_addr_format(&status->addr, status->address, sizeof status->address);
    }
}

void source_use_candidate(struct source *s, size_t i)
{
    struct env_addr addr;
    s->candidate = i;
    if (source_candidate(&s->settings, i, &addr)) {
        source_set_address(&s->status, addr.host, addr.port);
    } else { /* not a valid address: the name lookup will report the error */
        source_set_address(&s->status, s->settings.host, s->settings.port);
    }
}

bool source_next_candidate(struct source *s, bool *full_round)
{
    size_t n = count_candidates(&s->settings);
    for (size_t i = 1; i <= n; i++) {
        size_t next = (s->candidate + i) % n;
        if (!(s->refused >> next & 1)) {
            *full_round = next <= s->candidate;
            source_use_candidate(s, next);
            return true;
        }
    }
    *full_round = true;
    return false;
}

/* ---- errors and retries ---- */

__attribute__((format(printf, 3, 0))) static void note_error(struct source *s, uint16_t code,
                                                             const char *fmt, va_list ap)
{
    int n = 0;
    if (count_candidates(&s->settings) > 1) {
        n = snprintf(s->status.error, sizeof s->status.error, "%s: ", s->status.address);
    }
    vsnprintf(s->status.error + n, sizeof s->status.error - (size_t)n, fmt, ap);
    s->status.error_code = code;
    s->status.error_wall = env_wall(s->loop);
}

__attribute__((format(printf, 3, 4))) static void set_error(struct source *s, uint16_t code,
                                                            const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    note_error(s, code, fmt, ap);
    va_end(ap);
}

static struct duration random_delay(struct source *s, struct duration limit)
{
    uint32_t jitter;
    env_random(s->loop, &jitter, sizeof jitter);
    return MILLISECONDS(duration_ms(limit) / 2 + jitter % (duration_ms(limit) / 2 + 1));
}

/* Waits before the next attempt. The delay grows after each round through all addresses. */
static void retry_after_delay(struct source *s, bool full_round)
{
    struct duration duration = random_delay(s, full_round ? s->backoff : SOURCE_BACKOFF_FIRST_TIME);
    if (full_round) {
        s->refused &= ~s->lacking; /* retry the servers that were refused only for now */
        s->backoff = time_min(SOURCE_BACKOFF_MAX, duration_mul(s->backoff, 2));
    }
    env_log(s->loop, ENV_WARN, "source: %s; retrying in %llu ms source=%s", s->status.error,
            (unsigned long long)duration_ms(duration), s->status.address);
    source_phase(s, SOURCE_WAITING);
    env_timer_start(&s->timer, duration);
}

bool source_failed(struct source *s, uint16_t code, const char *fmt, ...)
{
    va_list ap;
    bool streamed = s->status.phase == SOURCE_STREAMING, full_round = true;
    va_start(ap, fmt);
    note_error(s, code, fmt, ap);
    va_end(ap);
    source_disconnect(s);
    if ((code == UNREACHABLE || code == ER_CON_COUNT) && time_gt(s->backoff, UNREACHABLE_MAX)) {
        /* The source's commits wait for us, or will after its restart, so do not wait long. */
        s->backoff = UNREACHABLE_MAX;
    }
    if (!streamed) { /* a source that we were following is tried again before the other addresses */
        (void)source_next_candidate(s, &full_round); /* without one, the address stays */
    }
    retry_after_delay(s, full_round);
    /* The refusal of another address has a remedy, which a dead server's error would hide. */
    if (code == UNREACHABLE && s->refused & ~s->lacking) {
        memcpy(s->status.error, s->refusal, sizeof s->status.error);
    }
    return false;
}

void source_is_full(struct source *s, const char *why)
{
    CHECK(s->status.phase == SOURCE_CONNECTING);
    if (++s->full_logins == SOURCE_FULL_LOGINS) {
        source_failed(s, ER_CON_COUNT, "%s", why);
        return;
    }
    set_error(s, ER_CON_COUNT, "%s", why);
    client_free(&s->client);
    env_timer_start(&s->timer, random_delay(s, SOURCE_FULL_DELAY));
}

bool source_refuse(struct source *s, bool lacks, const char *fmt, ...)
{
    va_list ap;
    char before[sizeof s->status.error];
    uint64_t bit = 1ull << s->candidate;
    bool full_round;
    snprintf(before, sizeof before, "%s", s->status.error);
    va_start(ap, fmt);
    note_error(s, 0, fmt, ap);
    va_end(ap);
    source_disconnect(s);
    bool known = (s->lacking & bit) && !strcmp(before, s->status.error);
    env_log(s->loop, known ? ENV_DEBUG : ENV_ERROR, "source: not following %s: %s",
            s->status.address, s->status.error);
    if (!lacks) {
        memcpy(s->refusal, s->status.error, sizeof s->refusal);
    }
    s->refused |= bit;
    s->lacking = lacks ? s->lacking | bit : s->lacking & ~bit;
    if (source_next_candidate(s, &full_round)) {
        retry_after_delay(s, full_round);
        return false;
    }
    source_phase(s, SOURCE_REFUSED);
    if (s->lacking) {
        env_timer_start(&s->timer, SOURCE_LOOK_AGAIN_TIME);
    }
    return false;
}

void source_reset_backoff(struct source *s)
{
    s->backoff = SOURCE_BACKOFF_FIRST_TIME;
    s->status.error[0] = 0;
    s->status.error_code = 0;
}

void source_send(struct source *s)
{
    struct buf *out = wire_output(s->link.wire);
    if (out->len) {
        env_stream_write(s->link.stream, out);
    }
}
