/* verification.c: the format of a replica's stored results, and the rules that change them. */
#include "protocol/policy/verification.h"

#include <stdio.h>
#include <string.h>

constexpr int RECHECK_S = 60;

/* ---- the format ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct verification, name)
#define PASS(i) \
    F(u64, passes[i].number), F(u64, passes[i].owner), F(u32, passes[i].scope), F(u64, passes[i].began_at), \
    F(u64, passes[i].server_started_at), F(flag, passes[i].is_conclusive), F(u8, passes[i].percent), \
    F(flag, passes[i].is_capped), F(text, passes[i].place), F(text, passes[i].gap)
#define TALLY(i, name) F(u16, objects.all[i].name.count), F(u8, objects.all[i].name.blame), \
    F(flag, objects.all[i].name.needs_operator), F(flag, objects.all[i].name.is_harmless)
#define OBJECT(i) \
    F(text, objects.all[i].name), F(flag, objects.all[i].is_table), F(flag, objects.all[i].is_waived), \
    F(flag, objects.all[i].by_rejoin), F(u64, objects.all[i].seen), TALLY(i, known), \
    TALLY(i, found[0]), TALLY(i, found[1]), TALLY(i, found[2]), TALLY(i, found[3])
const struct field verification_fields[] = {
    F(u32, server_id), F(u64, clock), F(u64, covered_at), F(u64, finished_at), F(u64, recheck_at), F(text, gap),
    F(flag, was_equal), F(u64, equal_at), PASS(0), PASS(1), PASS(2), PASS(3), F(u8, objects.n),
    OBJECT(0), OBJECT(1), OBJECT(2), OBJECT(3), OBJECT(4), OBJECT(5), OBJECT(6), OBJECT(7),
    OBJECT(8), OBJECT(9), OBJECT(10), OBJECT(11), OBJECT(12), OBJECT(13), OBJECT(14), OBJECT(15)};
/* clang-format on */

void verification_put_hex(const struct verification *v, struct buf *out)
{
    LOCAL_BUF(bytes, 2 * sizeof *v);
    struct verification sent = *v;
    for (struct differing_object *o = sent.objects.all; o < sent.objects.all + sent.objects.n;
         o++) {
        o->known.blame = BLAME_UNKNOWN;
        for (enum pass_kind kind = 0; kind < PASS_KINDS; kind++) {
            o->found[kind].blame = BLAME_UNKNOWN;
        }
    }
    fields_put(&bytes, &sent, FIELDS(verification_fields));
    for (size_t i = 0; i < bytes.len; i++) {
        buf_printf(out, "%02x", bytes.data[i]);
    }
}

bool verification_read_hex(const char *text, struct verification *v)
{
    uint8_t bytes[2 * sizeof *v];
    size_t n = strlen(text) / 2;
    if (n > sizeof bytes || !hex_read(text, bytes, n)) {
        return false;
    }
    struct cur c = cur_of(bytes, n);
    struct verification read = {};
    fields_get(&c, &read, FIELDS(verification_fields));
    if (!cur_done(&c) || read.objects.n > VERIFY_OBJECTS_MAX) {
        return false;
    }
    *v = read;
    return true;
}

/* ---- results ---- */

enum server_match differing_match(const struct differing_object *o)
{
    return o->is_waived ? MATCH_WAIVED : MATCH_DIFFERS;
}

bool verification_is_harmless(const struct verification *v)
{
    bool is_harmless = true;
    for (size_t i = 0; i < v->objects.n; i++) {
        is_harmless &= v->objects.all[i].known.is_harmless;
    }
    return is_harmless;
}

bool verification_has_extra_accounts(const struct verification *v)
{
    bool has = false;
    for (const struct differing_object *o = v->objects.all; o < v->objects.all + v->objects.n;
         o++) {
        has |= o->known.is_harmless;
    }
    return has;
}

enum server_match verification_match(const struct verification *v)
{
    enum server_match worst = v->covered_at && !v->gap[0] ? MATCH_VERIFIED : MATCH_UNVERIFIED;
    for (size_t i = 0; i < v->objects.n; i++) {
        enum server_match match = differing_match(&v->objects.all[i]);
        worst = match > worst ? match : worst;
    }
    return worst;
}

bool verification_casts_doubt(const struct verification *v, uint64_t copied_at)
{
    bool may_be_wrong = false;
    for (const struct differing_object *o = v->objects.all; o < v->objects.all + v->objects.n;
         o++) {
        /* A difference that only a rejoin has seen was caused by a later crash. An upgrade must not
         * set aside the backups that version 0.4 has trusted because it blamed the source. */
        may_be_wrong |= !o->is_waived && !o->by_rejoin && o->known.blame != BLAME_SOURCE;
    }
    return may_be_wrong && copied_at >= v->equal_at;
}

uint64_t verification_time(const struct verification *v)
{
    return verification_match(v) == MATCH_DIFFERS ? 0 : v->covered_at;
}

const struct stored_pass *verification_full_pass(const struct verification *v)
{
    return &v->passes[v->passes[LEADER_FULL].number ? LEADER_FULL : OPERATOR_FULL];
}

int64_t verification_duration(const struct verification *v, uint64_t now)
{
    const struct stored_pass *pass = verification_full_pass(v);
    /* After a pass with a gap, the two times belong to different passes. */
    if (v->covered_at && v->finished_at >= v->covered_at && !v->gap[0]) {
        return (int64_t)(v->finished_at - v->covered_at);
    }
    return pass->number && pass->percent && now >= pass->began_at
               ? (int64_t)((now - pass->began_at) * 100 / pass->percent)
               : -1;
}

bool verification_is_too_slow(const struct verification *v, uint64_t now)
{
    const struct stored_pass *pass = &v->passes[LEADER_FULL];
    return pass->number &&
           now > pass->began_at + (pass->percent + 1ULL) * VERIFY_SLOWEST_DAYS * 86400 / 100;
}

bool verification_has_conclusive_pass(const struct verification *v)
{
    return v->covered_at || v->passes[LEADER_FULL].is_conclusive ||
           v->passes[OPERATOR_FULL].is_conclusive;
}

void verification_put_objects(const struct verification *v, enum server_match match,
                              struct buf *out)
{
    constexpr int NAMED = 3;
    size_t n = 0;
    for (const struct differing_object *o = v->objects.all; o < v->objects.all + v->objects.n;
         o++) {
        if ((match == SERVER_MATCHES || differing_match(o) == match) && n++ < NAMED) {
            buf_printf(out, "%s%s", n > 1 ? ", " : "", o->name);
        }
    }
    if (n > NAMED) {
        buf_printf(out, " and %zu more", n - NAMED);
    }
}

/* ---- the list of objects ---- */

static size_t differing_find(const struct differing_objects *list, const char *name)
{
    size_t i = 0;
    while (i < list->n && strcmp(list->all[i].name, name) != 0) {
        i++;
    }
    return i;
}

/* Finds or adds an element. The last two are reserved for the objects that do not fit. */
static struct differing_object *differing_get(struct differing_objects *list, const char *name,
                                              bool is_table)
{
    size_t i = differing_find(list, name);
    if (i == list->n && (i >= VERIFY_OBJECTS_MAX - 2 || strlen(name) >= sizeof list->all->name)) {
        name = is_table ? OTHER_TABLES : OTHER_DEFINITIONS;
        i = differing_find(list, name);
    }
    if (i == VERIFY_OBJECTS_MAX) { /* only in a record that was not made by these functions */
        i--;
    } else if (i == list->n) {
        list->all[list->n++] = (struct differing_object){.is_table = is_table};
        snprintf(list->all[i].name, sizeof list->all[i].name, "%s", name);
    }
    return &list->all[i];
}

static void differing_remove(struct differing_objects *list, size_t i)
{
    list->n--;
    memmove(&list->all[i], &list->all[i + 1], (list->n - i) * sizeof *list->all);
    list->all[list->n] = (struct differing_object){.seen = 0};
}

static struct tally tally_sum(struct tally a, struct tally b)
{
    int count = a.count + b.count;
    return (struct tally){.count = (uint16_t)(count < VERIFY_COUNT_MAX ? count : VERIFY_COUNT_MAX),
                          .blame = BLAME_UNKNOWN,
                          .needs_operator = a.needs_operator || b.needs_operator,
                          .is_harmless = (!a.count || a.is_harmless) && b.is_harmless};
}

void differing_add(struct differing_objects *list, const char *name, bool is_table,
                   struct tally more)
{
    struct differing_object *o = differing_get(list, name, is_table);
    o->known = tally_sum(o->known, more);
}

/* ---- passes ---- */

void verification_begin(struct verification *v, enum pass_kind kind, const struct stored_pass *pass)
{
    v->passes[kind] = *pass;
    v->passes[kind].number = v->clock;
    for (size_t i = 0; i < v->objects.n; i++) {
        v->objects.all[i].found[kind] = (struct tally){};
    }
}

static void differing_update(struct differing_object *o, struct tally now)
{
    if (now.count > o->known.count) {
        o->is_waived = false;
    }
    o->is_waived = now.is_harmless || (o->is_waived && !o->known.is_harmless);
    o->known = now;
}

void verification_note(struct verification *v, enum pass_kind kind,
                       const struct differing_objects *found, bool will_repeat)
{
    for (const struct differing_object *f = found->all; f < found->all + found->n; f++) {
        struct differing_object *o = differing_get(&v->objects, f->name, f->is_table);
        struct tally sum = tally_sum(o->found[kind], f->known);
        o->by_rejoin = f->by_rejoin && (o->by_rejoin || !o->known.count);
        if (sum.count >= o->known.count) {
            differing_update(o, sum);
        }
        if (!will_repeat) {
            o->found[kind] = sum;
        }
        o->seen = v->clock;
    }
}

void verification_finish(struct verification *v, enum pass_kind kind, uint32_t in_scope,
                         uint64_t now)
{
    struct stored_pass *pass = &v->passes[kind];
    bool by_leader = kind == LEADER_FULL || kind == LEADER_PARTIAL;
    for (size_t i = v->objects.n; !pass->gap[0] && i-- > 0;) {
        struct differing_object *o = &v->objects.all[i];
        if (!(in_scope >> i & 1) || (by_leader && o->known.needs_operator)) {
            continue;
        }
        if (o->seen < pass->number) {
            differing_remove(&v->objects, i);
            v->finished_at = v->gap[0] ? 0 : v->finished_at; /* the difference may have caused it */
        } else if (!pass->is_capped && !o->is_waived && o->found[kind].count) {
            /* Fewer rows may differ now. */
            differing_update(o, o->found[kind]);
        }
    }
    if (kind == LEADER_FULL || pass->is_conclusive) {
        v->finished_at = now;
        memcpy(v->gap, pass->gap, sizeof v->gap);
    }
    if (pass->is_conclusive && !pass->gap[0] && pass->began_at > v->covered_at) {
        v->covered_at = pass->began_at;
    }
    if (pass->is_conclusive && pass->began_at > v->equal_at && !verification_casts_doubt(v, now)) {
        v->equal_at = pass->began_at;
    }
    if (kind != OPERATOR_PARTIAL) { /* rechecks leave at least half of the time to full passes */
        v->recheck_at = now + RECHECK_S +
                        (kind == LEADER_PARTIAL && now > pass->began_at ? now - pass->began_at : 0);
    }
    *pass = (struct stored_pass){.owner = pass->owner};
}

/* ---- for the code that applies log entries ---- */

bool verification_is_against_replica(const struct verification *v)
{
    bool is_against = false;
    for (size_t i = 0; i < v->objects.n; i++) {
        const struct differing_object *o = &v->objects.all[i];
        is_against |= !o->is_waived && o->known.blame != BLAME_SOURCE;
    }
    return is_against;
}

void verification_invalidate(struct verification *v)
{
    *v = (struct verification){.server_id = v->server_id, .clock = v->clock, .objects = v->objects};
}

/* `v` probably has the version of the old source, from which the new source differs by `o`. A
 * promotion despite a difference was an operator's decision, and must not end all failovers. */
static void verification_inherit(struct verification *v, const struct differing_object *o)
{
    struct differing_object *own = differing_get(&v->objects, o->name, o->is_table);
    if (!own->known.count) {
        own->known = (struct tally){o->known.count,
                                    o->known.blame == BLAME_SOURCE    ? BLAME_REPLICA
                                    : o->known.blame == BLAME_REPLICA ? BLAME_SOURCE
                                                                      : BLAME_UNKNOWN,
                                    o->known.needs_operator, false};
        own->is_waived = o->is_waived || own->known.blame == BLAME_UNKNOWN;
        own->seen = v->clock;
    }
}

void verification_rebase_replica(struct verification *v, const struct verification *promoted)
{
    for (size_t i = 0; i < promoted->objects.n; i++) {
        const struct differing_object *o = &promoted->objects.all[i];
        size_t own = differing_find(&v->objects, o->name);
        if (o->known.blame != BLAME_SOURCE) {
            verification_inherit(v, o);
        } else if (own < v->objects.n && v->objects.all[own].known.blame == BLAME_SOURCE) {
            differing_remove(&v->objects, own); /* both were right */
        } else if (own == v->objects.n) {       /* it may be right, or as wrong as the old source */
            v->covered_at = v->finished_at = 0;
        }
    }
    v->recheck_at = 0;
}

void verification_rebase_old_source(struct verification *old, const struct verification *replica,
                                    bool is_promoted)
{
    for (size_t i = 0; i < replica->objects.n; i++) {
        if (is_promoted || replica->objects.all[i].known.blame == BLAME_SOURCE) {
            verification_inherit(old, &replica->objects.all[i]);
        }
    }
}

/* ---- the leader ---- */

bool verification_is_automatic(enum mode mode, uint64_t rate)
{
    return mode == MODE_MANAGED && rate;
}

static bool verification_needs_recheck(const struct verification *v, uint64_t now)
{
    for (size_t i = 0; i < v->objects.n && now >= v->recheck_at; i++) {
        if (!v->objects.all[i].is_waived || !v->recheck_at) {
            return true;
        }
    }
    return false;
}

enum verify_need decide_verification(const struct verification *v, const struct verify_facts *f)
{
    bool is_suspect = f->status.data == DATA_SUSPECT;
    /* A crashed candidate is rejoined first. Another suspect replica may be filtered on purpose. */
    if (f->status.state != STATE_REPLICA ||
        (f->is_candidate ? f->status.data == DATA_CRASHED : is_suspect)) {
        return VERIFY_NOTHING;
    }
    if (is_suspect && !v->finished_at) {
        return VERIFY_SUSPECT;
    }
    if (verification_needs_recheck(v, f->now)) {
        return VERIFY_DIFFERENCES;
    }
    if (!v->finished_at) {
        return f->is_candidate ? VERIFY_FIRST : VERIFY_AGAIN;
    }
    return f->now >= v->finished_at + f->interval || f->now < v->finished_at ? VERIFY_AGAIN
                                                                             : VERIFY_NOTHING;
}
