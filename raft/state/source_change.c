/* source_change.c: the cluster's record of each source change.
 *
 * Happy path: begun, closed, following, final, writable, done. Before "final" a source change can
 * go to "undoing" instead.
 *
 * Failure modes: an entry has no effect if it skips a step, or if it comes from a runner that was
 * replaced. So two runners can never both decide, one for the old source and one for the new. */
#include "raft/state/source_change.h"

#include "protocol/base/check.h"
#include "protocol/base/env.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"
#include "raft/state/servers.h"
#include "raft/state/verifications.h"

#include <stdio.h>
#include <string.h>

/* For each step, a bit mask of the steps that may follow it. 0: the source change has ended. */
static const unsigned next_steps[SOURCE_CHANGE_STEPS] = {
    [SOURCE_CHANGE_BEGUN] = 1u << SOURCE_CHANGE_CLOSED | 1u << SOURCE_CHANGE_UNDOING,
    [SOURCE_CHANGE_CLOSED] = 1u << SOURCE_CHANGE_FOLLOWING | 1u << SOURCE_CHANGE_UNDOING,
    [SOURCE_CHANGE_FOLLOWING] = 1u << SOURCE_CHANGE_FINAL | 1u << SOURCE_CHANGE_UNDOING,
    [SOURCE_CHANGE_FINAL] = 1u << SOURCE_CHANGE_WRITABLE | 1u << SOURCE_CHANGE_DONE,
    [SOURCE_CHANGE_WRITABLE] = 1u << SOURCE_CHANGE_DONE,
    [SOURCE_CHANGE_UNDOING] = 1u << SOURCE_CHANGE_UNDONE};

bool source_change_step_may_follow(enum source_change_step step, enum source_change_step next)
{
    return next_steps[step] >> next & 1;
}

/* ---- bytes ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct source_change, name)
static const struct field source_change_fields[] = {
    F(u64, number), F(u8, kind), F(u8, step), F(u64, runner), F(u64, since), F(text, from_host),
    F(u16, from_port), F(text, to_host), F(u16, to_port), F(u32, from_id), F(u32, to_id), F(flag, stops_old),
    F(flag, told),
    F(u64, end.era), F(u32, end.server_id), F(text, end.file), F(u64, end.offset), F(u32, end.crc),
    F(text, end.cluster), F(text, end.doubt), F(u64, end.fenced_until), F(text, cut), F(text, tables),
    F(text, cause), F(u64, down_since), F(u64, down_until)};
#undef F
/* clang-format on */

static void source_change_get(struct cur *c, struct source_change *h)
{
    *h = (struct source_change){};
    fields_get(c, h, FIELDS(source_change_fields));
    if (h->kind >= SOURCE_CHANGE_KINDS || h->step >= SOURCE_CHANGE_STEPS) {
        cur_fail(c);
    }
}

void entry_put_source_change(struct buf *b, const struct entry_source_change *e)
{
    entry_begin(b, ENTRY_SOURCE_CHANGE);
    buf_u8(b, e->verb);
    fields_put(b, &e->with, FIELDS(source_change_fields));
    entry_end(b);
}

int entry_read_source_change(struct cur *body, struct entry_source_change *e)
{
    e->verb = (enum source_change_verb)cur_u8(body);
    source_change_get(body, &e->with);
    if (!cur_done(body)) {
        return E_MALFORMED;
    }
    return e->verb < SOURCE_CHANGE_BEGIN || e->verb > SOURCE_CHANGE_CLEAR_CUTS ? E_VERSION : 0;
}

static struct source_change *source_change_add(struct state *s)
{
    if (s->n_source_changes == SOURCE_CHANGES_MAX) {
        /* Make room: drop the first undone source change in the older half of the list, otherwise
         * the oldest source change. This way, a series of failed attempts does not push out the
         * source changes that record which GTIDs a rewind has cut. */
        size_t at = 0;
        while (at < SOURCE_CHANGES_MAX / 2 && s->source_changes[at].step != SOURCE_CHANGE_UNDONE) {
            at++;
        }
        at %= SOURCE_CHANGES_MAX / 2;
        memmove(s->source_changes + at, s->source_changes + at + 1,
                (--s->n_source_changes - at) * sizeof *s->source_changes);
    }
    s->source_changes = mem_grow(s->source_changes, s->n_source_changes + 1,
                                 sizeof *s->source_changes);
    return &s->source_changes[s->n_source_changes++];
}

void source_changes_encode(const struct state *s, struct buf *b)
{
    buf_u8(b, (uint8_t)s->n_source_changes);
    for (size_t i = 0; i < s->n_source_changes; i++) {
        fields_put(b, &s->source_changes[i], FIELDS(source_change_fields));
    }
    buf_u64(b, s->failovers);
}

void source_changes_decode(struct cur *c, struct state *s)
{
    for (unsigned n = cur_u8(c); n && cur_ok(c); n--) {
        source_change_get(c, source_change_add(s));
    }
    s->failovers = cur_u64(c);
}

/* ---- questions ---- */

const struct source_change *source_change_find(const struct state *s, uint64_t number)
{
    for (size_t i = s->n_source_changes; i--;) {
        if (s->source_changes[i].number == number) {
            return &s->source_changes[i];
        }
    }
    return nullptr;
}

const struct source_change *source_change_newest(const struct state *s)
{
    return s->n_source_changes ? &s->source_changes[s->n_source_changes - 1] : nullptr;
}

const struct source_change *source_change_unfinished(const struct state *s)
{
    const struct source_change *h = source_change_newest(s);
    return h && next_steps[h->step] ? h : nullptr;
}

const struct source_change *source_change_untold(const struct state *s)
{
    for (size_t i = s->n_source_changes; i--;) {
        const struct source_change *h = &s->source_changes[i];
        if (h->step < SOURCE_CHANGE_UNDOING) {
            bool present = h->to_port == s->source.port && !strcmp(h->to_host, s->source.host);
            return h->step >= SOURCE_CHANGE_WRITABLE && present && !h->told ? h : nullptr;
        }
    }
    return nullptr;
}

const struct source_change *source_change_switchover(const struct state *s)
{
    const struct source_change *h = source_change_newest(s);
    return h && h->kind == SOURCE_CHANGE_SWITCHOVER && h->step == SOURCE_CHANGE_BEGUN ? h : nullptr;
}

const struct source_change *source_change_unreleased(const struct state *s)
{
    for (size_t i = s->n_source_changes;
         i-- && s->source_changes[i].step == SOURCE_CHANGE_UNDONE;) {
        if (s->source_changes[i].kind == SOURCE_CHANGE_SWITCHOVER) {
            return s->source_changes[i].told ? nullptr : &s->source_changes[i];
        }
    }
    return nullptr;
}

bool source_change_is_final(const struct source_change *h)
{
    return h->step >= SOURCE_CHANGE_FINAL && h->step <= SOURCE_CHANGE_DONE;
}

bool source_change_owns_source(const struct state *s)
{
    return s->n_source_changes && source_change_newest(s)->step < SOURCE_CHANGE_FINAL;
}

bool source_change_has_closed(const struct state *s, uint64_t era)
{
    const struct source_change *h = source_change_newest(s);
    return h && h->end.era == era && h->step <= SOURCE_CHANGE_DONE && !MUTATED(ERA_CLOSED);
}

/* Another leader may have recorded the end, by a clock that is behind. */
bool source_change_downtime(const struct source_change *h, struct duration *downtime)
{
    *downtime = time_diff_or_zero(h->down_until, h->down_since);
    return time_gt(h->down_until, h->down_since);
}

void source_change_address(const char *host, uint16_t port, char text[MEMBER_ADDRESS_SIZE])
{
    struct env_addr addr = {.port = port};
    snprintf(addr.host, sizeof addr.host, "%s", host);
    env_addr_format(&addr, text, MEMBER_ADDRESS_SIZE);
}

void source_changes_put_cuts(const struct state *s, struct buf *text)
{
    for (size_t i = 0; i < s->n_source_changes; i++) {
        if (s->source_changes[i].cut[0]) {
            buf_printf(text, "%s%s", text->len ? "," : "", s->source_changes[i].cut);
        }
    }
}

/* ---- entries ---- */

static const char *source_change_begin_obstacle(const struct state *s,
                                                const struct source_change *with)
{
    const struct source_change *last = source_change_newest(s);
    if (!state_file(s) || !state_era(s) || !s->source.host[0]) {
        return "the cluster has not followed a source yet";
    }
    if (with->number != (last ? last->number : 0) + 1) {
        return "another source change has begun in the meantime";
    }
    /* A source change that has reached FINAL cannot finish if its new source has died, nor can one
     * at UNDOING without its old source. So a failover may replace such a source change. */
    if (source_change_owns_source(s) ||
        (source_change_unfinished(s) && with->kind == SOURCE_CHANGE_SWITCHOVER)) {
        return "another source change is not finished; see holdfast history";
    }
    if (!server_event_is_legal(servers_status(s, with->to_id).state, ON_CHOSEN)) {
        return "that server cannot be promoted in its present state; see holdfast server list";
    }
    return nullptr;
}

const char *source_change_obstacle(const struct state *s, const struct entry_source_change *e)
{
    const struct source_change *h = source_change_find(s, e->with.number);
    if (e->verb == SOURCE_CHANGE_BEGIN) {
        return source_change_begin_obstacle(s, &e->with);
    }
    if (e->verb == SOURCE_CHANGE_CLEAR_CUTS) {
        return nullptr;
    }
    if (!h) {
        return "unknown change; holdfast history lists them";
    }
    if (e->verb == SOURCE_CHANGE_TOLD && h->step == SOURCE_CHANGE_UNDONE) {
        return nullptr;
    }
    if (e->verb == SOURCE_CHANGE_TOLD || e->verb == SOURCE_CHANGE_CUT) {
        return source_change_is_final(h) ? nullptr : "no other server has become the source";
    }
    if (e->verb == SOURCE_CHANGE_STEP && e->with.runner != h->runner) {
        return "another program has taken this change over; see holdfast history";
    }
    if (h != source_change_unfinished(s)) {
        return "this change has ended; see holdfast history";
    }
    if (e->verb == SOURCE_CHANGE_TAKE) {
        return nullptr;
    }
    if (!source_change_step_may_follow(h->step, e->with.step) ||
        (h->step < SOURCE_CHANGE_FINAL && !state_era(s))) {
        return "this step is not possible now";
    }
    if (e->with.step == SOURCE_CHANGE_FINAL && state_era(s)->id == h->end.era) {
        return "the cluster does not follow the new source yet";
    }
    return nullptr;
}

/* Makes a server known, and returns its record. A known server keeps its address: the cluster may
 * follow the source by one that moves with the role. */
static struct record_server source_change_server(const struct state *s, uint32_t server_id,
                                                 const char *host, uint16_t port)
{
    struct record_server server = servers_get(s, server_id);
    if (!server.address[0]) {
        source_change_address(host, port, server.address);
    }
    return server;
}

/* An illegal event has no effect. */
static void source_change_tell(struct state *s, const struct record_server *server,
                               enum server_event event, uint64_t number)
{
    struct server_status status = servers_status(s, server->server_id);
    (void)server_transition(&status, event, number);
    servers_set(s, server, status);
}

/* Must run before the step FINAL is stored, while the servers are demoting and promoting. */
static void source_change_swap_roles(struct state *s, const struct source_change *h)
{
    struct record_server old = source_change_server(s, h->from_id, h->from_host, h->from_port),
                         new = servers_get(s, h->to_id);
    enum server_event event = h->kind == SOURCE_CHANGE_SWITCHOVER ? ON_SWITCHOVER : ON_FAILOVER;
    CHECK(source_change_owns_source(s));
    old.recovery_until = WALL_TIME_NONE;
    source_change_tell(s, &old, event, h->number);
    source_change_tell(s, &new, event, h->number);
    verifications_change_source(s, h->from_id, h->to_id, event == ON_SWITCHOVER);
}

static void source_change_begin(struct state *s, const struct source_change *with)
{
    uint32_t from_id = servers_source_id(s);
    struct record_server new = source_change_server(s, with->to_id, with->to_host, with->to_port);
    source_change_tell(s, &new, ON_CHOSEN, with->number);
    bool stops_old = with->kind == SOURCE_CHANGE_SWITCHOVER;
    if (source_change_unfinished(s)) {
        struct source_change *last = &s->source_changes[s->n_source_changes - 1];
        stops_old = last->step == SOURCE_CHANGE_FINAL ||
                    (last->step == SOURCE_CHANGE_UNDOING && last->stops_old);
        last->step = source_change_is_final(last) ? SOURCE_CHANGE_DONE : SOURCE_CHANGE_UNDONE;
    }
    struct source_change *h = source_change_add(s);
    *h = (struct source_change){.number = with->number,
                                .kind = with->kind,
                                .runner = with->runner,
                                .since = with->since,
                                .from_port = s->source.port,
                                .to_port = with->to_port,
                                .from_id = from_id,
                                .to_id = with->to_id,
                                .stops_old = stops_old,
                                .down_since = with->down_since};
    memcpy(h->cause, with->cause, sizeof h->cause);
    memcpy(h->from_host, s->source.host, sizeof h->from_host);
    memcpy(h->to_host, with->to_host, sizeof h->to_host);
}

const struct era_end *source_change_earlier_end(const struct state *s)
{
    for (size_t i = s->n_source_changes; state_era(s) && i--;) {
        const struct source_change *h = &s->source_changes[i];
        if (source_change_is_final(h) || h->from_port != s->source.port ||
            strcmp(h->from_host, s->source.host) != 0) {
            break;
        }
        if (h->end.era) {
            return h->end.server_id != state_era(s)->origin.server_id ? &h->end : nullptr;
        }
    }
    return nullptr;
}

static void source_change_close_era(struct state *s, struct source_change *h,
                                    const struct era_end *judged)
{
    const struct era_end *earlier = source_change_earlier_end(s);
    s->source.running = false;
    h->end = earlier ? *earlier : *judged;
    if (!earlier) {
        h->end.era = s->file.era;
        h->end.server_id = state_era(s)->origin.server_id;
        h->end.offset = s->boundary;
        h->end.crc = s->proof.boundary_crc;
        memcpy(h->end.file, s->file.name, sizeof h->end.file);
    }
}

static void source_change_follow(struct state *s, const char *host, uint16_t port)
{
    snprintf(s->source.host, sizeof s->source.host, "%s", host);
    s->source.port = port;
    s->source.running = true;
}

void source_change_apply(struct state *s, const struct entry_source_change *e)
{
    struct source_change *h = (struct source_change *)(uintptr_t)source_change_find(s,
                                                                                    e->with.number);
    switch (e->verb) {
    case SOURCE_CHANGE_BEGIN: source_change_begin(s, &e->with); break;
    case SOURCE_CHANGE_TAKE: h->runner = e->with.runner; break;
    case SOURCE_CHANGE_TOLD: h->told = true; break;
    case SOURCE_CHANGE_CUT:
        /* Keep the first record of the cut: a rewind that is repeated after an interruption finds
         * less to cut. */
        if (!h->cut[0]) {
            memcpy(h->cut, e->with.cut, sizeof h->cut);
            memcpy(h->tables, e->with.tables, sizeof h->tables);
        }
        break;
    case SOURCE_CHANGE_CLEAR_CUTS:
        for (size_t i = 0; i < s->n_source_changes; i++) {
            if (s->source_changes[i].from_id == e->with.from_id) {
                s->source_changes[i].cut[0] = s->source_changes[i].tables[0] = 0;
            }
        }
        break;
    case SOURCE_CHANGE_STEP:
        if (e->with.step == SOURCE_CHANGE_FINAL) {
            source_change_swap_roles(s, h);
        }
        h->step = e->with.step;
        if (h->step == SOURCE_CHANGE_CLOSED) {
            source_change_close_era(s, h, &e->with.end);
        } else if (h->step == SOURCE_CHANGE_FOLLOWING) {
            source_change_follow(s, h->to_host, h->to_port);
        } else if (h->step == SOURCE_CHANGE_WRITABLE && time_is_set(h->down_since)) {
            h->down_until = e->with.since;
        } else if (h->step == SOURCE_CHANGE_UNDOING && h->end.era) {
            source_change_follow(s, h->from_host, h->from_port);
        }
        break;
    }
}
