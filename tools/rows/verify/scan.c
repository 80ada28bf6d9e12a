/* scan.c: decides which member may read the source next, and keeps the answers; see scan.h.
 *
 * An answer is kept until every member has taken it. Answers also go when they need too much
 * memory, or when another one has the same slot. That costs only time: a member that finds no
 * answer reads the source itself. */
#include "tools/rows/verify/scan.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

constexpr int SLOTS = 1 << 16;
constexpr int KEPT_BYTES = 64 << 20; /* of all answers, apart from the newest */
constexpr int JOIN_S = 5;            /* for all members to log in */
constexpr int IDLE_S = 1;    /* a member that has not needed the source for so long gives way */
constexpr int GRACE_S = 10;  /* for the last steps of a turn */
constexpr int BURST_MS = 20; /* less work than this is not followed by a rest of its own */

struct scan_member {
    struct scan *scan;
    enum { MEMBER_EXPECTED, MEMBER_JOINED, MEMBER_GONE } state;
    char start[VERIFY_PLACE_SIZE];
    enum verify_need need;
    bool is_candidate;
    double since;        /* older answers are from before its pass */
    double step_began;   /* of its present step */
    bool may_be_put_off; /* it has not read anything in that step yet */
    double wanted_at;    /* when it last had the source, or waited for it */
    const char *table;
    const struct walk *walk;
};

struct kept_answer {
    char *key;
    uint32_t source_id;
    double asked_at, seconds;
    bool is_ready;
    struct result result;
    size_t bytes;
    size_t members;
    bool is_taken[] __attribute__((counted_by(members))); /* by each member */
};

struct scan {
    struct scan_options options;
    struct scan_member *members;
    double began, closed_at; /* closed_at 0: the turn goes on */
    double advanced_at;      /* when the first step ended; 0: none has */
    bool has_begun;
    char lead_start[VERIFY_PLACE_SIZE]; /* of the group that the scan follows */
    enum verify_need lead_need;

    struct scan_member *holder; /* it has the source */
    double work_s, unrested_s, rest_until;
    uint32_t checked_id;
    double checked_at;

    struct kept_answer *slots[SLOTS], **promised;
    size_t bytes, next_victim;
};

#define EACH_MEMBER(s, m) \
    for (struct scan_member *m = (s)->members; m < (s)->members + (s)->options.members; m++)

static void scan_drop(struct scan *s, struct kept_answer **slot)
{
    if (*slot) {
        s->bytes -= (*slot)->bytes;
        mem_free((*slot)->key);
        result_free(&(*slot)->result);
        mem_free(*slot);
        *slot = nullptr;
    }
}

struct scan *scan_new(const struct scan_options *options, double now)
{
    CHECK(options->members && options->rate >= 1 && options->rate <= 100);
    struct scan *s = mem_new(sizeof *s);
    s->options = *options;
    s->members = mem_array(options->members, sizeof *s->members);
    s->began = now;
    s->unrested_s = -options->free_work_s;
    EACH_MEMBER(s, m)
    {
        m->scan = s;
    }
    return s;
}

void scan_free(struct scan *s)
{
    for (size_t i = 0; i < SLOTS; i++) {
        scan_drop(s, &s->slots[i]);
    }
    mem_free(s->members);
    mem_free(s);
}

struct scan_member *scan_member(struct scan *s, size_t i)
{
    CHECK(i < s->options.members);
    return &s->members[i];
}

/* ---- members ---- */

void scan_join(struct scan_member *m, const struct scan_start *start, double now)
{
    m->state = MEMBER_JOINED;
    snprintf(m->start, sizeof m->start, "%s", start->place);
    m->need = start->need;
    m->is_candidate = start->is_candidate;
    m->since = start->place[0] ? 0 : now;
    m->step_began = m->wanted_at = now;
}

void scan_leave(struct scan_member *m)
{
    scan_release_source(m);
    m->state = MEMBER_GONE;
}

bool scan_is_first(const struct scan_member *m)
{
    const struct scan_member *first = m->scan->members;
    while (first < m && first->state == MEMBER_GONE) {
        first++;
    }
    return first == m;
}

/* The place of a recheck says nothing about full passes, because it skips most tables. */
static bool scan_may_lead(const struct scan_member *m)
{
    return m->state == MEMBER_JOINED && m->need != VERIFY_DIFFERENCES;
}

/* Without turns, one sweep from the earliest place serves all members. */
static uint64_t scan_merit(const struct scan_member *m)
{
    uint64_t group = 0;
    EACH_MEMBER(m->scan, other)
    {
        group += scan_may_lead(other) && !strcmp(other->start, m->start);
    }
    return m->scan->options.turn_s > 0 ? (2ULL * m->need + m->is_candidate) << 32 | group : 0;
}

bool scan_has_begun(struct scan_member *m, double now)
{
    struct scan *s = m->scan;
    const struct scan_member *lead = nullptr;
    if (s->has_begun) {
        return true;
    }
    EACH_MEMBER(s, other)
    {
        if (other->state == MEMBER_EXPECTED && now < s->began + JOIN_S) {
            return false;
        }
    }
    EACH_MEMBER(s, other)
    {
        other->wanted_at = now;
        if (scan_may_lead(other) &&
            (!lead || scan_merit(other) > scan_merit(lead) ||
             (scan_merit(other) == scan_merit(lead) && strcmp(other->start, lead->start) < 0))) {
            lead = other;
        }
    }
    if (lead) {
        memcpy(s->lead_start, lead->start, sizeof s->lead_start);
        s->lead_need = lead->need;
    }
    s->has_begun = true;
    return true;
}

enum scan_rank { RANK_AHEAD, RANK_LATER, RANK_LEAD, RANK_SOONER };

static enum scan_rank scan_rank(const struct scan_member *m, double now)
{
    const struct scan *s = m->scan;
    int order = strcmp(m->start, s->lead_start);
    if (m->need == VERIFY_DIFFERENCES) {
        return m->need > s->lead_need ? RANK_SOONER : RANK_LATER;
    }
    return !order                                   ? RANK_LEAD
           : order > 0                              ? RANK_AHEAD
           : now < s->began + s->options.turn_s / 4 ? RANK_SOONER
                                                    : RANK_LATER;
}

/* Within a rank, the member that is nearest to the leading group comes first. */
static bool scan_outranks(const struct scan_member *a, const struct scan_member *b, double now)
{
    enum scan_rank rank = scan_rank(a, now), other = scan_rank(b, now);
    int order = strcmp(a->start, b->start);
    return rank != other ? rank > other : rank == RANK_AHEAD ? order < 0 : order > 0;
}

/* ---- steps ---- */

void scan_begin_step(struct scan_member *m, double now)
{
    m->step_began = now;
    m->may_be_put_off = true;
}

/* The time of a turn counts from here. With very many schemas, listing them and the rest that
 * follows could otherwise use it all. */
void scan_end_step(struct scan_member *m, double now)
{
    if (m->scan->advanced_at <= 0) {
        m->scan->advanced_at = now;
    }
}

/* A step may take longer than a turn, as for a large table without a key. The turn lasts until the
 * steps that were under way at its usual end have ended too, and the other members use that time.
 */
static bool scan_may_close(const struct scan *s, double now)
{
    double usual_end = s->advanced_at + s->options.turn_s;
    if (s->options.turn_s <= 0 || now < usual_end || s->advanced_at <= 0) {
        return false;
    }
    EACH_MEMBER(s, m)
    {
        if (m->state == MEMBER_JOINED && !m->may_be_put_off && m->step_began < usual_end) {
            return false;
        }
    }
    return true;
}

/* Members go on with the answers that are there, so that all of them stop at the same place. */
bool scan_is_over(struct scan_member *m, bool needs_source, double now)
{
    struct scan *s = m->scan;
    if (s->closed_at <= 0 && scan_may_close(s, now)) {
        s->closed_at = now;
    }
    return s->closed_at > 0 &&
           ((needs_source && m->may_be_put_off) || now > s->closed_at + GRACE_S);
}

/* ---- the source ---- */

static bool scan_must_give_way(const struct scan_member *m, double now)
{
    EACH_MEMBER(m->scan, other)
    {
        if (other->state == MEMBER_JOINED && now < other->wanted_at + IDLE_S &&
            scan_outranks(other, m, now)) {
            return true;
        }
    }
    return false;
}

bool scan_take_source(struct scan_member *m, double now, double *pause_s)
{
    struct scan *s = m->scan;
    m->wanted_at = now;
    *pause_s = scan_rest_left(m, now);
    if (s->holder != m &&
        (s->holder || *pause_s > 0 || (m->may_be_put_off && scan_must_give_way(m, now)))) {
        return false;
    }
    s->holder = m;
    m->may_be_put_off = false;
    return true;
}

void scan_release_source(struct scan_member *m)
{
    struct scan *s = m->scan;
    if (s->holder != m) {
        return;
    }
    if (s->promised) {
        scan_drop(s, s->promised);
    }
    s->holder = nullptr;
    s->promised = nullptr;
}

void scan_add_work(struct scan_member *m, double seconds, double now)
{
    struct scan *s = m->scan;
    m->wanted_at = now;
    s->work_s += seconds;
    s->unrested_s += seconds;
    if (s->unrested_s * 1000 >= BURST_MS) {
        s->rest_until = (s->rest_until > now ? s->rest_until : now) +
                        s->unrested_s * (100.0 / s->options.rate - 1);
        s->unrested_s = 0;
    }
}

double scan_rest_left(const struct scan_member *m, double now)
{
    return m->scan->rest_until - now;
}

double scan_work(const struct scan_member *m)
{
    return m->scan->work_s;
}

unsigned scan_rate(const struct scan_member *m)
{
    return m->scan->options.rate;
}

bool scan_check_is_due(struct scan_member *m, uint32_t source_id, double now)
{
    struct scan *s = m->scan;
    if (source_id == s->checked_id && now < s->checked_at + 1) {
        return false;
    }
    s->checked_id = source_id;
    s->checked_at = now;
    return true;
}

void scan_doubt_source(struct scan_member *m)
{
    m->scan->checked_id = 0;
}

/* ---- answers ---- */

static struct kept_answer **scan_slot(struct scan *s, const char *key)
{
    return &s->slots[crc32c_of(0, key, strlen(key)) % SLOTS];
}

enum scan_answer scan_find_answer(const struct scan_member *m, struct scan_question q)
{
    const struct kept_answer *a = *scan_slot(m->scan, q.key);
    if (!a || a->source_id != q.source_id || a->asked_at < m->since ||
        a->is_taken[m - m->scan->members] || strcmp(a->key, q.key) != 0) {
        return SHARED_MISSING;
    }
    return a->is_ready ? SHARED_READY : SHARED_COMING;
}

/* Returns false, and drops the answer, if no other member can need it. */
static bool scan_mark_taken(struct scan_member *m, struct kept_answer **slot)
{
    struct scan *s = m->scan;
    (*slot)->is_taken[m - s->members] = true;
    EACH_MEMBER(s, other)
    {
        if (other->state != MEMBER_GONE && !(*slot)->is_taken[other - s->members]) {
            return true;
        }
    }
    scan_drop(s, slot);
    return false;
}

double scan_take_answer(struct scan_member *m, struct scan_question q, struct result *answer)
{
    struct kept_answer **slot = scan_slot(m->scan, q.key);
    CHECK(scan_find_answer(m, q) == SHARED_READY);
    double seconds = (*slot)->seconds;
    result_copy(answer, &(*slot)->result);
    m->may_be_put_off = false;
    (void)scan_mark_taken(m, slot);
    return seconds;
}

void scan_promise_answer(struct scan_member *m, struct scan_question q, double now)
{
    struct scan *s = m->scan;
    CHECK(s->holder == m && !s->promised);
    struct kept_answer *a = mem_new(sizeof *a + s->options.members * sizeof *a->is_taken);
    a->members = s->options.members;
    a->key = mem_str(q.key);
    a->source_id = q.source_id;
    a->asked_at = now;
    s->promised = scan_slot(s, q.key);
    scan_drop(s, s->promised);
    *s->promised = a;
}

void scan_give_answer(struct scan_member *m, const struct result *answer, double seconds)
{
    struct scan *s = m->scan;
    struct kept_answer **slot = s->promised;
    CHECK(s->holder == m && slot);
    s->promised = nullptr;
    if (!scan_mark_taken(m, slot)) {
        return;
    }
    for (; s->bytes > KEPT_BYTES; s->next_victim = (s->next_victim + 1) % SLOTS) {
        if (&s->slots[s->next_victim] != slot) {
            scan_drop(s, &s->slots[s->next_victim]);
        }
    }
    struct kept_answer *a = *slot;
    result_copy(&a->result, answer);
    a->seconds = seconds;
    a->is_ready = true;
    a->bytes = sizeof *a + strlen(a->key) + result_size(answer);
    s->bytes += a->bytes;
}

/* ---- ranges ---- */

void scan_show_walk(struct scan_member *m, const char *table, const struct walk *walk)
{
    m->table = table;
    m->walk = walk;
}

static bool scan_is_in_same_table(const struct scan_member *m, const struct scan_member *other)
{
    return other->walk && other->walk->after && other->walk->key_hash == m->walk->key_hash &&
           !strcmp(other->table, m->table);
}

/* Only the server could order two keys, so this goes by the numbers of rows. Members at the same
 * key have to agree on that number. */
const struct walk *scan_walk_ahead(const struct scan_member *m, struct walk *own)
{
    const struct walk *nearest = nullptr;
    if (m->walk != own) {
        return nullptr;
    }
    EACH_MEMBER(m->scan, other)
    {
        if (scan_is_in_same_table(m, other) && own->after &&
            !strcmp(other->walk->after, own->after) && other->walk->rows > own->rows) {
            own->rows = other->walk->rows;
        }
    }
    EACH_MEMBER(m->scan, other)
    {
        if (scan_is_in_same_table(m, other) && other->walk->rows > own->rows &&
            (!nearest || other->walk->rows < nearest->rows)) {
            nearest = other->walk;
        }
    }
    return nearest;
}
