/* handover.c: see handover.h.
 *
 * Happy path: begun, closed, following, final, writable, done. Before "final" a handover can go to
 * "undoing" instead.
 *
 * Failure modes: an entry has no effect if it skips a step, or if it comes from a runner that was
 * replaced. So two runners can never both decide, one for the old source and one for the new. */
#include "raft/state/handover.h"

#include "protocol/base/env.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "raft/mutation.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

/* For each step, a bit mask of the steps that may follow it. 0: the handover has ended. */
static const unsigned next_steps[HANDOVER_STEPS] = {
    [HANDOVER_BEGUN] = 1u << HANDOVER_CLOSED | 1u << HANDOVER_UNDOING,
    [HANDOVER_CLOSED] = 1u << HANDOVER_FOLLOWING | 1u << HANDOVER_UNDOING,
    [HANDOVER_FOLLOWING] = 1u << HANDOVER_FINAL | 1u << HANDOVER_UNDOING,
    [HANDOVER_FINAL] = 1u << HANDOVER_WRITABLE | 1u << HANDOVER_DONE,
    [HANDOVER_WRITABLE] = 1u << HANDOVER_DONE,
    [HANDOVER_UNDOING] = 1u << HANDOVER_UNDONE};

/* ---- bytes ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct handover, name)
static const struct field handover_fields[] = {
    F(u64, number), F(u8, kind), F(u8, step), F(u64, runner), F(u64, since), F(text, from_host),
    F(u16, from_port), F(text, to_host), F(u16, to_port), F(u32, from_id), F(u32, to_id), F(flag, stops_old),
    F(flag, told),
    F(u64, end.era), F(u32, end.server_id), F(text, end.file), F(u64, end.offset), F(u32, end.crc),
    F(text, end.cluster), F(text, end.doubt), F(u64, end.fenced_until), F(text, cut), F(text, tables)};
#undef F
/* clang-format on */

static void handover_get(struct cur *c, struct handover *h)
{
    *h = (struct handover){0};
    fields_get(c, h, FIELDS(handover_fields));
    if (h->kind >= HANDOVER_KINDS || h->step >= HANDOVER_STEPS) {
        cur_fail(c);
    }
}

void entry_put_handover(struct buf *b, const struct entry_handover *e)
{
    entry_begin(b, ENTRY_HANDOVER);
    buf_u8(b, (uint8_t)e->verb);
    fields_put(b, &e->with, FIELDS(handover_fields));
    entry_end(b);
}

int entry_read_handover(struct cur *body, struct entry_handover *e)
{
    e->verb = (enum handover_verb)cur_u8(body);
    handover_get(body, &e->with);
    if (!cur_done(body)) {
        return E_MALFORMED;
    }
    return e->verb < HANDOVER_BEGIN || e->verb > HANDOVER_CLEAR_CUTS ? E_VERSION : 0;
}

static struct handover *handover_add(struct state *s)
{
    if (s->n_handovers == HANDOVERS_MAX) {
        /* Make room: drop the first undone handover in the older half of the list, otherwise the
         * oldest handover. This way, a series of failed attempts does not push out the handovers
         * that record which GTIDs a rewind has cut. */
        size_t at = 0;
        while (at < HANDOVERS_MAX / 2 && s->handovers[at].step != HANDOVER_UNDONE) {
            at++;
        }
        at %= HANDOVERS_MAX / 2;
        memmove(s->handovers + at, s->handovers + at + 1,
                (--s->n_handovers - at) * sizeof *s->handovers);
    }
    s->handovers = mem_grow(s->handovers, s->n_handovers + 1, sizeof *s->handovers);
    return &s->handovers[s->n_handovers++];
}

void handovers_encode(const struct state *s, struct buf *b)
{
    buf_u8(b, (uint8_t)s->n_handovers);
    for (size_t i = 0; i < s->n_handovers; i++) {
        fields_put(b, &s->handovers[i], FIELDS(handover_fields));
    }
}

void handovers_decode(struct cur *c, struct state *s)
{
    for (unsigned n = cur_u8(c); n && cur_ok(c); n--) {
        handover_get(c, handover_add(s));
    }
}

/* ---- questions ---- */

const struct handover *handover_find(const struct state *s, uint64_t number)
{
    for (size_t i = s->n_handovers; i--;) {
        if (s->handovers[i].number == number) {
            return &s->handovers[i];
        }
    }
    return NULL;
}

const struct handover *handover_newest(const struct state *s)
{
    return s->n_handovers ? &s->handovers[s->n_handovers - 1] : NULL;
}

const struct handover *handover_unfinished(const struct state *s)
{
    const struct handover *h = handover_newest(s);
    return h && next_steps[h->step] ? h : NULL;
}

const struct handover *handover_untold(const struct state *s)
{
    for (size_t i = s->n_handovers; i--;) {
        const struct handover *h = &s->handovers[i];
        if (h->step < HANDOVER_UNDOING) {
            bool present = h->to_port == s->source.port && !strcmp(h->to_host, s->source.host);
            return h->step >= HANDOVER_WRITABLE && present && !h->told ? h : NULL;
        }
    }
    return NULL;
}

bool handover_is_final(const struct handover *h)
{
    return h->step >= HANDOVER_FINAL && h->step <= HANDOVER_DONE;
}

bool handover_owns_source(const struct state *s)
{
    return s->n_handovers && handover_newest(s)->step < HANDOVER_FINAL;
}

bool handover_has_closed(const struct state *s, uint64_t era)
{
    const struct handover *h = handover_newest(s);
    return h && h->end.era == era && h->step <= HANDOVER_DONE && !MUTATED(ERA_CLOSED);
}

void handover_address(const char *host, uint16_t port, char text[MEMBER_ADDRESS_SIZE])
{
    struct env_addr addr = {.port = port};
    snprintf(addr.host, sizeof addr.host, "%s", host);
    env_addr_format(&addr, text, MEMBER_ADDRESS_SIZE);
}

void handovers_put_cuts(const struct state *s, struct buf *text)
{
    for (size_t i = 0; i < s->n_handovers; i++) {
        if (s->handovers[i].cut[0]) {
            buf_printf(text, "%s%s", text->len ? "," : "", s->handovers[i].cut);
        }
    }
}

/* ---- entries ---- */

static const char *handover_begin_obstacle(const struct state *s, const struct handover *with)
{
    const struct handover *last = handover_newest(s);
    if (!state_file(s) || !state_era(s) || !s->source.host[0]) {
        return "the cluster has not followed a source yet";
    }
    if (with->number != (last ? last->number : 0) + 1) {
        return "somebody else has begun a source change meanwhile";
    }
    /* A handover that has reached FINAL cannot finish if its new source has died, nor can one at
     * UNDOING without its old source. So a failover may replace such a handover. */
    if (handover_owns_source(s) || (handover_unfinished(s) && with->kind == HANDOVER_SWITCH)) {
        return "another source change is not finished; see holdfast source changes";
    }
    return NULL;
}

const char *handover_obstacle(const struct state *s, const struct entry_handover *e)
{
    const struct handover *h = handover_find(s, e->with.number);
    if (e->verb == HANDOVER_BEGIN) {
        return handover_begin_obstacle(s, &e->with);
    }
    if (e->verb == HANDOVER_CLEAR_CUTS) {
        return NULL;
    }
    if (!h) {
        return "unknown change; holdfast source changes lists them";
    }
    if (e->verb == HANDOVER_TOLD || e->verb == HANDOVER_CUT) {
        return handover_is_final(h) ? NULL : "no other server has become the source";
    }
    if (e->verb == HANDOVER_STEP && e->with.runner != h->runner) {
        return "another program has taken this change over; see holdfast source changes";
    }
    if (h != handover_unfinished(s)) {
        return "this change has ended; see holdfast source changes";
    }
    if (e->verb == HANDOVER_TAKE) {
        return NULL;
    }
    if (!(next_steps[h->step] >> e->with.step & 1) || (h->step < HANDOVER_FINAL && !state_era(s))) {
        return "this step is not possible now";
    }
    if (e->with.step == HANDOVER_FINAL && state_era(s)->id == h->end.era) {
        return "the cluster does not follow the new source yet";
    }
    return NULL;
}

/* Makes a server known, and returns its record. A known server keeps its address: the cluster may
 * follow the source by one that moves with the role. */
static struct record_server handover_server(const struct state *s, uint32_t server_id,
                                            const char *host, uint16_t port)
{
    struct record_server server = servers_get(s, server_id);
    if (!server.address[0]) {
        handover_address(host, port, server.address);
    }
    return server;
}

static void handover_swap_roles(struct state *s, const struct handover *h)
{
    struct record_server old = handover_server(s, h->from_id, h->from_host, h->from_port),
                         new = servers_get(s, h->to_id);
    old.replaced_by = h->number;
    old.must_end = h->kind != HANDOVER_SWITCH;
    old.recovery_until = 0;
    new.replaced_by = 0;
    new.must_end = new.interrupted = false;
    new.refusal[0] = 0;
    servers_set(s, &old);
    servers_set(s, &new);
}

static void handover_begin(struct state *s, const struct handover *with)
{
    uint32_t from_id = servers_source_id(s);
    struct record_server new = handover_server(s, with->to_id, with->to_host, with->to_port);
    new.interrupted = true;
    servers_set(s, &new);
    bool stops_old = with->kind == HANDOVER_SWITCH;
    if (handover_unfinished(s)) {
        struct handover *last = &s->handovers[s->n_handovers - 1];
        stops_old = last->step == HANDOVER_FINAL ||
                    (last->step == HANDOVER_UNDOING && last->stops_old);
        last->step = handover_is_final(last) ? HANDOVER_DONE : HANDOVER_UNDONE;
    }
    struct handover *h = handover_add(s);
    *h = (struct handover){.number = with->number,
                           .kind = with->kind,
                           .runner = with->runner,
                           .since = with->since,
                           .from_port = s->source.port,
                           .to_port = with->to_port,
                           .from_id = from_id,
                           .to_id = with->to_id,
                           .stops_old = stops_old};
    memcpy(h->from_host, s->source.host, sizeof h->from_host);
    memcpy(h->to_host, with->to_host, sizeof h->to_host);
}

const struct era_end *handover_earlier_end(const struct state *s)
{
    for (size_t i = s->n_handovers; state_era(s) && i--;) {
        const struct handover *h = &s->handovers[i];
        if (handover_is_final(h) || h->from_port != s->source.port ||
            strcmp(h->from_host, s->source.host) != 0) {
            break;
        }
        if (h->end.era) {
            return h->end.server_id != state_era(s)->origin.server_id ? &h->end : NULL;
        }
    }
    return NULL;
}

static void handover_close_era(struct state *s, struct handover *h, const struct era_end *judged)
{
    const struct era_end *earlier = handover_earlier_end(s);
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

static void handover_follow(struct state *s, const char *host, uint16_t port)
{
    snprintf(s->source.host, sizeof s->source.host, "%s", host);
    s->source.port = port;
    s->source.running = true;
}

void handover_apply(struct state *s, const struct entry_handover *e)
{
    struct handover *h = (struct handover *)(uintptr_t)handover_find(s, e->with.number);
    switch (e->verb) {
    case HANDOVER_BEGIN: handover_begin(s, &e->with); break;
    case HANDOVER_TAKE: h->runner = e->with.runner; break;
    case HANDOVER_TOLD: h->told = true; break;
    case HANDOVER_CUT:
        /* Keep the first record of the cut: a rewind that is repeated after an interruption finds
         * less to cut. */
        if (!h->cut[0]) {
            memcpy(h->cut, e->with.cut, sizeof h->cut);
            memcpy(h->tables, e->with.tables, sizeof h->tables);
        }
        break;
    case HANDOVER_CLEAR_CUTS:
        for (size_t i = 0; i < s->n_handovers; i++) {
            if (s->handovers[i].from_id == e->with.from_id) {
                s->handovers[i].cut[0] = s->handovers[i].tables[0] = 0;
            }
        }
        break;
    case HANDOVER_STEP:
        h->step = e->with.step;
        if (h->step == HANDOVER_CLOSED) {
            handover_close_era(s, h, &e->with.end);
        } else if (h->step == HANDOVER_FOLLOWING) {
            handover_follow(s, h->to_host, h->to_port);
        } else if (h->step == HANDOVER_FINAL) {
            handover_swap_roles(s, h);
        } else if (h->step == HANDOVER_UNDOING && h->end.era) {
            handover_follow(s, h->from_host, h->from_port);
        }
        break;
    }
}
