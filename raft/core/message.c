/* message.c: encodes and decodes what members send to each other.
 *
 * Failure: anything invalid is E_MALFORMED, and the caller ends the connection. The booleans and
 * enumerators in messages for libraft are normalised, so that a peer cannot give libraft a value
 * that it does not know. */
#include "raft/core/message.h"

#include "protocol/base/mutation.h"
#include "raft/core/configuration.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/fields.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>

#define MESSAGE_MAGIC 0x4d504648u /* "HFPM" */

constexpr int AT_LENGTH = 8;
constexpr int AT_BODY_SUM = 12;
constexpr int AT_HEAD_SUM = 16;
constexpr int ENTRY_ALIGN = 8;
constexpr int ENTRY_OVERHEAD = 16;

/* ---- frames ---- */

void message_begin(struct buf *b, enum message_kind kind)
{
    buf_u32(b, MESSAGE_MAGIC);
    buf_u16(b, MESSAGE_VERSION);
    buf_u16(b, kind);
    buf_zero(b, MESSAGE_HEAD - AT_LENGTH);
}

/* The frame's body continues with `rest`, which is not in the buffer. */
static void message_end_before(struct buf *b, size_t begin, struct span rest)
{
    if (b->err) {
        return;
    }
    size_t body = b->len - begin - MESSAGE_HEAD;
    uint32_t sum = crc32c_of(0, b->data + begin + MESSAGE_HEAD, body);
    CHECK(body + rest.len <= MESSAGE_MAX);
    buf_put_u32(b, begin + AT_LENGTH, (uint32_t)(body + rest.len));
    buf_put_u32(b, begin + AT_BODY_SUM, rest.len ? crc32c_of(sum, rest.data, rest.len) : sum);
    buf_put_u32(b, begin + AT_HEAD_SUM, crc32c_of(0, b->data + begin, AT_HEAD_SUM));
}

void message_end(struct buf *b, size_t begin)
{
    message_end_before(b, begin, (struct span){});
}

int message_next(const uint8_t *data, size_t n, enum message_kind *kind, struct cur *body,
                 size_t *used, struct errmsg *em)
{
    struct cur c = cur_of(data, n);
    if (n < MESSAGE_HEAD) {
        return 0;
    }
    uint32_t magic = cur_u32(&c);
    uint16_t version = cur_u16(&c);
    uint16_t number = cur_u16(&c);
    uint32_t length = cur_u32(&c), body_sum = cur_u32(&c), head_sum = cur_u32(&c);
    cur_skip(&c, MESSAGE_HEAD - AT_HEAD_SUM - 4);
    if (magic != MESSAGE_MAGIC || head_sum != crc32c_of(0, data, AT_HEAD_SUM)) {
        return err_set(em, E_MALFORMED, "received data is not Holdfast protocol; check the port");
    }
    if (version != MESSAGE_VERSION) {
        return err_set(
            em, E_VERSION,
            "the other node runs %s holdfastd (message version %u, here %d); install the same version on all members",
            version > MESSAGE_VERSION ? "a newer" : "an older", version, MESSAGE_VERSION);
    }
    if (!number || number >= MESSAGE_KINDS) {
        return err_set(em, E_MALFORMED, "unknown message kind %u", number);
    }
    if (length > MESSAGE_MAX) {
        return err_set(em, E_TOOBIG, "message too long: %u bytes, %d allowed", length, MESSAGE_MAX);
    }
    if (cur_left(&c) < length) {
        return 0;
    }
    *body = cur_sub(&c, length);
    if (crc32c_of(0, body->p, length) != body_sum) {
        return err_set(em, E_MALFORMED, "message checksum mismatch");
    }
    *kind = (enum message_kind)number;
    *used = MESSAGE_HEAD + length;
    return 1;
}

uint64_t message_peek_append_term(const uint8_t *data, size_t n)
{
    struct cur c = cur_of(data, n);
    cur_skip(&c, AT_LENGTH - 2);
    uint16_t kind = cur_u16(&c);
    cur_skip(&c, MESSAGE_HEAD - AT_LENGTH);
    uint64_t term = cur_u64(&c);
    return cur_ok(&c) && kind == MESSAGE_APPEND ? term : 0;
}

/* ---- the fields of simple messages ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct message_hello, name)
static const struct field hello_fields[] = {
    F(u32, level), F(u64, from), F(u64, to), F(u64, incarnation), F(u64, to_incarnation), F(text, cluster),
    F(u64, list), F(u64, term), F(u64, last_stored), F(text, address)};
#undef F
#define F(type, name) FIELD(type, struct message_refusal, name)
static const struct field refusal_fields[] = {F(u8, why), F(text, cluster), F(text, text)};
#undef F
#define F(type, name) FIELD(type, struct message_join, name)
static const struct field join_fields[] = {F(u32, level), F(u64, id), F(u64, incarnation), F(text, cluster)};
#undef F
#define F(type, name) FIELD(type, struct message_join_answer, name)
static const struct field join_answer_fields[] = {
    F(u8, verdict), F(u64, leader), F(text, cluster), F(text, text), F(u8, n)};
#undef F
#define F(type, name) FIELD(type, struct formation_member, name)
static const struct field member_fields[] = {F(u64, id), F(u64, incarnation), F(text, address)};
#undef F
#define F(type, name) FIELD(type, struct message_fetch, name)
static const struct field fetch_fields[] = {
    F(u64, ticket), F(u64, manifest), F(u64, era), F(text, name), F(u64, offset), F(u32, n)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, append_entries.name)
static const struct field append_fields[] = {
    F(u64, term), F(u64, prev_log_index), F(u64, prev_log_term), F(u64, leader_commit)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, append_entries_result.name)
static const struct field append_result_fields[] = {F(u64, term), F(u64, rejected), F(u64, last_log_index)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, request_vote.name)
static const struct field vote_fields[] = {
    F(u64, term), F(u64, candidate_id), F(u64, last_log_index), F(u64, last_log_term), F(flag, disrupt_leader),
    F(flag, pre_vote)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, request_vote_result.name)
static const struct field vote_result_fields[] = {F(u64, term), F(flag, vote_granted), F(flag, pre_vote)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, timeout_now.name)
static const struct field timeout_now_fields[] = {F(u64, term), F(u64, last_log_index), F(u64, last_log_term)};
#undef F
#define F(type, name) FIELD(type, struct raft_message, install_snapshot.name)
static const struct field offer_fields[] = {
    F(u64, term), F(u64, last_index), F(u64, last_term), F(u64, conf_index), F(u64, data.len)};
#undef F

/* libraft's messages: its type, our kind, and the fields in struct raft_message. */
static const struct raft_kind {
    unsigned type;
    enum message_kind kind;
    const struct field *fields;
    size_t n;
} raft_kinds[] = {
    {RAFT_APPEND_ENTRIES, MESSAGE_APPEND, FIELDS(append_fields)}, /* entries follow the fields */
    {RAFT_APPEND_ENTRIES_RESULT, MESSAGE_APPEND_RESULT, FIELDS(append_result_fields)},
    {RAFT_REQUEST_VOTE, MESSAGE_VOTE, FIELDS(vote_fields)},
    {RAFT_REQUEST_VOTE_RESULT, MESSAGE_VOTE_RESULT, FIELDS(vote_result_fields)},
    {RAFT_TIMEOUT_NOW, MESSAGE_TIMEOUT_NOW, FIELDS(timeout_now_fields)},
    {RAFT_INSTALL_SNAPSHOT, MESSAGE_OFFER, FIELDS(offer_fields)}, /* members follow the fields */
};
/* clang-format on */

static void message_put(struct buf *b, enum message_kind kind, const void *record,
                        const struct field *fields, size_t n)
{
    size_t begin = b->len;
    message_begin(b, kind);
    fields_put(b, record, fields, n);
    message_end(b, begin);
}

/* ---- hello ---- */

void message_hello_put(struct buf *b, enum message_kind kind, const struct message_hello *h)
{
    message_put(b, kind, h, FIELDS(hello_fields));
}

int message_hello_get(struct cur *c, struct message_hello *h)
{
    fields_get(c, h, FIELDS(hello_fields));
    return cur_done(c) && h->from && h->incarnation ? 0 : E_MALFORMED;
}

void message_refusal_put(struct buf *b, const struct message_refusal *r)
{
    message_put(b, MESSAGE_REFUSAL, r, FIELDS(refusal_fields));
}

int message_refusal_get(struct cur *c, struct message_refusal *r)
{
    fields_get(c, r, FIELDS(refusal_fields));
    r->why = r->why >= REFUSAL_OTHER && r->why <= REFUSAL_SHORT_LOG ? r->why : REFUSAL_OTHER;
    return cur_done(c) ? 0 : E_MALFORMED;
}

bool message_refuse(struct message_refusal *r, enum refusal why, const char *fmt, ...)
{
    va_list ap;
    r->why = why;
    va_start(ap, fmt);
    vsnprintf(r->text, sizeof r->text, fmt, ap);
    va_end(ap);
    return false;
}

/* ---- joining ---- */

void message_members_put(struct buf *b, const struct formation_member *members, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        fields_put(b, &members[i], FIELDS(member_fields));
    }
}

void message_members_get(struct cur *c, struct formation_member *members, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        fields_get(c, &members[i], FIELDS(member_fields));
    }
}

void message_join_put(struct buf *b, const struct message_join *j)
{
    message_put(b, MESSAGE_JOIN, j, FIELDS(join_fields));
}

int message_join_get(struct cur *c, struct message_join *j)
{
    fields_get(c, j, FIELDS(join_fields));
    /* the low bits of an incarnation are a random number that identifies the data directory, so
     * they must not be 0 */
    return cur_done(c) && j->id && INCARNATION_RANDOM(j->incarnation) ? 0 : E_MALFORMED;
}

void message_join_answer_put(struct buf *b, const struct message_join_answer *a)
{
    size_t begin = b->len;
    message_begin(b, MESSAGE_JOIN_ANSWER);
    fields_put(b, a, FIELDS(join_answer_fields));
    message_members_put(b, a->members, a->n);
    message_end(b, begin);
}

int message_join_answer_get(struct cur *c, struct message_join_answer *a)
{
    *a = (struct message_join_answer){.n = 0};
    fields_get(c, a, FIELDS(join_answer_fields));
    if (a->verdict < JOIN_WAIT || a->verdict > JOIN_NO || a->n > MESSAGE_MEMBERS_MAX) {
        return E_MALFORMED;
    }
    message_members_get(c, a->members, a->n);
    for (size_t i = 0; i < a->n; i++) {
        if (!a->members[i].id || (a->verdict == JOIN_YES && !a->members[i].incarnation)) {
            cur_fail(c);
        }
    }
    return cur_done(c) && a->cluster[0] ? 0 : E_MALFORMED;
}

/* ---- libraft's messages ---- */

unsigned message_entries_fit(const struct raft_entry *entries, unsigned n)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < n && i < MESSAGE_ENTRIES_MAX; i++) {
        bytes += entries[i].buf.len + ENTRY_OVERHEAD;
        if (bytes > MESSAGE_APPEND_MAX) {
            return i ? i : 1;
        }
    }
    return n < MESSAGE_ENTRIES_MAX ? n : MESSAGE_ENTRIES_MAX;
}

/* Finds the row of a message by libraft's type or by our kind. The caller passes 0 for the other
 * one. */
static const struct raft_kind *message_find_raft_kind(unsigned type, enum message_kind kind)
{
    for (size_t i = 0; i < sizeof raft_kinds / sizeof *raft_kinds; i++) {
        if (raft_kinds[i].type == type || raft_kinds[i].kind == kind) {
            return &raft_kinds[i];
        }
    }
    return nullptr;
}

struct span message_append_put(struct buf *b, const struct raft_message *m, unsigned n_entries)
{
    /* bytes; a write of its own would cost more than the copy */
    constexpr int COPIED_MAX = 32 << 10;
    const struct raft_entry *entries = m->append_entries.entries;
    struct span rest = {};
    size_t begin = b->len;
    message_begin(b, MESSAGE_APPEND);
    fields_put(b, m, FIELDS(append_fields));
    buf_u32(b, n_entries);
    for (unsigned i = 0; i < n_entries; i++) {
        buf_u64(b, entries[i].term);
        buf_u32(b, entries[i].type);
        buf_u32(b, (uint32_t)entries[i].buf.len);
        if (i + 1 == n_entries && entries[i].buf.len > COPIED_MAX) {
            rest = (struct span){entries[i].buf.base, entries[i].buf.len};
        } else {
            buf_bytes(b, entries[i].buf.base, entries[i].buf.len);
        }
    }
    message_end_before(b, begin, rest);
    return rest;
}

bool message_raft_put(struct buf *b, const struct raft_message *m, unsigned n_entries)
{
    const struct raft_kind *k = message_find_raft_kind(m->type, 0);
    size_t begin = b->len;
    if (m->type == RAFT_APPEND_ENTRIES) {
        struct span rest = message_append_put(b, m, n_entries);
        buf_bytes(b, rest.data, rest.len);
        return true;
    }
    if (!k) {
        return false;
    }
    message_begin(b, k->kind);
    fields_put(b, m, k->fields, k->n);
    if (m->type == RAFT_INSTALL_SNAPSHOT) {
        buf_u32(b, crc32c_of(0, m->install_snapshot.data.base, m->install_snapshot.data.len));
        configuration_put(b, &m->install_snapshot.conf, 1);
    }
    message_end(b, begin);
    return true;
}

/* Checks all entries, and keeps none. Returns how many bytes they have together; 0: an entry is
 * invalid. */
static size_t message_check_entries(struct cur c, uint32_t n, uint64_t max_term)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < n && cur_ok(&c); i++) {
        uint64_t term = cur_u64(&c);
        uint32_t type = cur_u32(&c), len = cur_u32(&c);
        bool known = type == RAFT_COMMAND || type == RAFT_BARRIER || type == RAFT_CHANGE;
        if (!term || term > max_term || !known || !len || len % ENTRY_ALIGN) {
            /* libraft cannot read back a length that is not a multiple of ENTRY_ALIGN */
            cur_fail(&c);
        }
        if (type == RAFT_CHANGE && (cur_left(&c) < len || !configuration_valid(c.p, len))) {
            cur_fail(&c);
        }
        cur_skip(&c, len);
        bytes += len;
    }
    return cur_done(&c) ? bytes : 0;
}

[[nodiscard]] static int message_get_entries(struct cur *c, struct raft_append_entries *a)
{
    uint32_t n = cur_u32(c);
    if (!n) {
        return cur_done(c) ? 0 : E_MALFORMED;
    }
    size_t bytes = n <= MESSAGE_ENTRIES_MAX && n <= cur_left(c) / ENTRY_OVERHEAD
                       ? message_check_entries(*c, n, a->term)
                       : 0;
    uint64_t last_index;
    if (!cur_ok(c) || !bytes || ckd_add(&last_index, a->prev_log_index, n)) {
        return E_MALFORMED;
    }
    uint8_t *batch = raft_malloc(bytes);
    a->entries = raft_calloc(n, sizeof *a->entries);
    CHECK(batch && a->entries);
    for (uint32_t i = 0; i < n; i++) {
        struct raft_entry *e = &a->entries[i];
        e->term = cur_u64(c);
        e->type = (unsigned short)cur_u32(c);
        e->buf.len = cur_u32(c);
        e->buf.base = batch;
        cur_copy(c, batch, e->buf.len);
        e->batch = a->entries[0].buf.base; /* one block for all: libraft frees it once */
        batch += e->buf.len;
    }
    a->n_entries = n;
    return 0;
}

int message_raft_get(enum message_kind kind, struct cur *c, struct raft_message *m)
{
    const struct raft_kind *k = message_find_raft_kind(0, kind);
    *m = (struct raft_message){};
    if (!k || kind == MESSAGE_OFFER) { /* an offer of a snapshot is read with message_offer_get */
        return E_MALFORMED;
    }
    m->type = (unsigned short)k->type;
    fields_get(c, m, k->fields, k->n);
    if (kind == MESSAGE_APPEND) {
        return message_get_entries(c, &m->append_entries);
    }
    if (kind == MESSAGE_VOTE_RESULT) {
        /* If this field is below 2, libraft cannot tell pre-votes from votes. A late pre-vote would
         * count as a vote, and two nodes could lead in one term.
         *
         * Example: n2 grants n1 a pre-vote for term 7, but the answer is late. n1 asks for real
         * votes, and n2 votes for n3. Then the pre-vote arrives. n1 and n3 both lead in term 7. */
        m->request_vote_result.version = MUTATED(VOTE_VERSION) ? 0 : 2;
    }
    return cur_done(c) ? 0 : E_MALFORMED;
}

int message_offer_get(struct cur *c, struct raft_message *m, uint32_t *sum)
{
    struct raft_install_snapshot *s = &m->install_snapshot;
    *m = (struct raft_message){.type = RAFT_INSTALL_SNAPSHOT};
    fields_get(c, m, FIELDS(offer_fields));
    *sum = cur_u32(c);
    configuration_get(c, &s->conf, 1);
    if (cur_done(c) && s->last_index && s->last_term && s->last_term <= s->term &&
        s->conf_index <= s->last_index && s->conf.n) {
        return 0;
    }
    raft_configuration_close(&s->conf);
    return E_MALFORMED;
}

void message_fetch_put(struct buf *b, const struct message_fetch *f)
{
    message_put(b, MESSAGE_FETCH, f, FIELDS(fetch_fields));
}

int message_fetch_get(struct cur *c, struct message_fetch *f)
{
    uint64_t end;
    fields_get(c, f, FIELDS(fetch_fields));
    return cur_done(c) && f->n && f->n <= MESSAGE_PIECE_MAX && !ckd_add(&end, f->offset, f->n)
               ? 0
               : E_MALFORMED;
}

void message_piece_put(struct buf *b, const struct message_piece *p)
{
    size_t begin = b->len;
    message_begin(b, MESSAGE_PIECE);
    buf_u64(b, p->ticket);
    buf_u8(b, p->status);
    buf_bytes(b, p->data, p->n);
    message_end(b, begin);
}

uint8_t *message_piece_room(struct buf *b, uint64_t ticket, size_t n)
{
    message_begin(b, MESSAGE_PIECE);
    buf_u64(b, ticket);
    buf_u8(b, PIECE_HERE);
    return buf_reserve(b, n);
}

void message_piece_filled(struct buf *b, size_t n)
{
    b->len += n;
    message_end(b, 0);
}

int message_piece_get(struct cur *c, struct message_piece *p)
{
    p->ticket = cur_u64(c);
    uint8_t status = cur_u8(c);
    p->status = status <= PIECE_GONE ? (enum piece)status : PIECE_GONE;
    p->n = cur_left(c);
    p->data = cur_bytes(c, p->n);
    return cur_ok(c) && p->n <= MESSAGE_PIECE_MAX ? 0 : E_MALFORMED;
}

void message_raft_free(struct raft_message *m)
{
    if (m->type == RAFT_APPEND_ENTRIES && m->append_entries.n_entries) {
        raft_free(m->append_entries.entries[0].batch);
        raft_free(m->append_entries.entries);
    }
}
