/* entry.c: encodes and decodes the commands of the log. Pure functions. Texts are stored with their
 * length, and are limited by the size of their fields. An entry is read through the checked
 * cursor. Bytes that are left after its last field are an error. */
#include "raft/state/entry.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "raft/core/message.h"

#include <lz4.h>

#include <stdckdint.h>
#include <string.h>

/* Flags of an account: what is stored instead of the two password verifiers, or in addition to them
 * (struct account_secret in protocol/wire/auth_hash.h). */
constexpr int SECRET_EMPTY = 1;
constexpr int SECRET_COLD = 2;
constexpr int SECRET_NATIVE_ONLY = 4;
constexpr int SECRET_SHA2_ONLY = 8;
constexpr int SECRET_STORED = 16;
constexpr int ACCOUNT_MORE = 32;
constexpr int SECRET_SEALED = 64;
constexpr int ACCOUNT_RELAY = 128;

/* With ACCOUNT_MORE, host, plugin and these flags follow. Without it the account is valid from
 * every host and for both plugins. */
constexpr int ACCOUNT_LOCKED = 1;
constexpr int ACCOUNT_TLS = 2;
constexpr int ACCOUNT_LIMITED = 4;
constexpr int ACCOUNT_TABLES = 8;
constexpr int ACCOUNT_UNPACK = 16;
constexpr int ACCOUNT_HOLD = 32;
constexpr int ACCOUNT_OMITS_ROWS = 64;
constexpr int ACCOUNT_OMITS_OTHERS = 128;
constexpr int ACCOUNT_BITS = 255;

constexpr int LZ4_RATIO_MAX = 255; /* lz4 makes data at most this many times smaller */

/* How a transaction's GTID is stored in the list of an EVENTS entry. FOLLOWING: it is the GTID of
 * the transaction before, with the next number. */
enum txn_encoding : uint8_t { TXN_ANONYMOUS, TXN_MYSQL, TXN_MARIADB, TXN_FOLLOWING };

/* ---- the fields of simple records ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct entry_origin, name)
static const struct field origin_fields[] = {F(u8, flavour), F(u32, server_id), F(text, uuid), F(text, version)};
#undef F
#define F(type, name) FIELD(type, struct entry_events, name)
static const struct field events_fields[] = {
    F(u64, era), F(text, name), F(u64, offset), F(u64, boundary), F(u64, ack), F(u32, timestamp)};
#undef F
#define F(type, name) FIELD(type, struct source_settings, name)
static const struct field source_login_fields[] = {F(text, host), F(u16, port), F(text, user)};
static const struct field source_fields[] = {
    F(text, ssl_mode), F(text, ssl_ca), F(text, ssl_cert), F(text, ssl_key), F(text, compression), F(text, start)};
#undef F
#define F(type, name) FIELD(type, struct alarm, name)
static const struct field alarm_fields[] = {
    F(u64, id), F(u8, kind), F(u64, since), F(u64, until), F(flag, acknowledged), F(text, source), F(text, from),
    F(text, to), F(text, text)};
#undef F
static const struct field setting_fields[] = {FIELD(text, struct entry_setting, name), FIELD(text, struct entry_setting, value)};
static const struct field purge_fields[] = {FIELD(u64, struct entry_purge, era), FIELD(text, struct entry_purge, name)};
#define F(type, name) FIELD(type, struct entry_member, name)
static const struct field member_begin_fields[] = {F(u8, verb), F(u64, id), F(u8, goal)};
static const struct field member_fields[] = {F(u64, counter), F(u32, level), F(text, address)};
#undef F
static const struct field reset_fields[] = {FIELD(text, struct entry_reset, keep)};
/* clang-format on */

static void entry_get_text(struct cur *c, char *text, size_t size)
{
    cur_text(c, cur_lenenc(c), text, size);
}

void entry_begin(struct buf *b, enum entry_kind kind)
{
    CHECK(b->len == 0);
    buf_u8(b, FEATURE_LEVEL);
    buf_u8(b, kind);
    buf_zero(b, ENTRY_HEAD - 2);
}

void entry_end(struct buf *b)
{
    size_t body = b->len - ENTRY_HEAD;
    buf_zero(b, (8 - b->len % 8) % 8);
    buf_put_u32(b, 4, (uint32_t)body);
}

void entry_end_attachment(struct buf *b, size_t from)
{
    size_t n = b->len - from;
    CHECK(n <= UINT16_MAX);
    buf_zero(b, (8 - b->len % 8) % 8);
    if (!b->err) {
        b->data[2] = (uint8_t)n;
        b->data[3] = (uint8_t)(n >> 8);
    }
}

void entry_own(struct buf *b, uint64_t node, uint64_t term, uint64_t seq)
{
    buf_put_u64(b, 8, node);
    buf_put_u64(b, 16, term);
    buf_put_u64(b, 24, seq);
}

void entry_set_level(struct buf *b, uint32_t level)
{
    if (!b->err) {
        b->data[0] = (uint8_t)(level < FEATURE_LEVEL ? level : FEATURE_LEVEL);
    }
}

void entry_noop(struct buf *b)
{
    entry_begin(b, ENTRY_NOOP);
    entry_end(b);
}

void entry_quiet_noop(struct buf *b)
{
    entry_begin(b, ENTRY_NOOP);
    buf_u8(b, 1);
    entry_end(b);
}

int entry_read(const void *data, size_t n, struct entry_head *head, struct cur *body)
{
    struct cur c = cur_of(data, n);
    uint8_t version = cur_u8(&c);
    uint8_t kind = cur_u8(&c);
    uint16_t attached = cur_u16(&c);
    uint32_t len = cur_u32(&c);
    head->node = cur_u64(&c);
    head->term = cur_u64(&c);
    head->seq = cur_u64(&c);
    *body = cur_sub(&c, len);
    cur_skip(&c, attached ? (8 - len % 8) % 8 : 0);
    head->attachment = cur_sub(&c, attached);
    if (!cur_ok(&c) || cur_left(&c) >= 8 || n % 8) {
        return E_MALFORMED;
    }
    if (!version || version > FEATURE_LEVEL || kind < ENTRY_NOOP || kind > ENTRY_AUDIT) {
        return E_VERSION;
    }
    head->level = version;
    head->kind = (enum entry_kind)kind;
    return 0;
}

bool entry_is_same_proposal(const void *data, size_t n, const struct buf *other)
{
    struct entry_head a, b;
    struct cur body;
    return !entry_read(data, n, &a, &body) && !entry_read(other->data, other->len, &b, &body) &&
           a.node == b.node && a.term == b.term && a.seq == b.seq;
}

void entry_origin_put(struct buf *b, const struct entry_origin *o)
{
    fields_put(b, o, FIELDS(origin_fields));
}

void entry_origin_get(struct cur *c, struct entry_origin *o)
{
    fields_get(c, o, FIELDS(origin_fields));
    if (o->flavour > FLAVOUR_MARIADB) {
        cur_fail(c);
        o->flavour = FLAVOUR_NONE;
    }
}

void entry_set_put(struct buf *b, const struct gtid_set *set)
{
    buf_u8(b, set ? gtid_set_flavour(set) : FLAVOUR_NONE);
    if (!set) {
        return;
    }
    size_t at = b->len;
    buf_u32(b, 0);
    gtid_set_encode(set, b);
    buf_put_u32(b, at, (uint32_t)(b->len - at - 4));
}

int entry_set_get(struct cur *c, struct gtid_set **set)
{
    uint8_t flavour = cur_u8(c);
    *set = nullptr;
    if (!cur_ok(c) || flavour > FLAVOUR_MARIADB) {
        return E_MALFORMED;
    }
    if (flavour == FLAVOUR_NONE) {
        return 0;
    }
    struct cur bytes = cur_sub(c, cur_u32(c));
    *set = gtid_set_new((enum flavour)flavour);
    int rv = gtid_set_decode(*set, &bytes, nullptr);
    if (rv || !cur_done(&bytes)) {
        gtid_set_free(*set);
        *set = nullptr;
        return E_MALFORMED;
    }
    return 0;
}

void entry_put_file(struct buf *b, const struct entry_file *f)
{
    entry_begin(b, ENTRY_FILE);
    buf_u64(b, f->era);
    buf_lenenc_str(b, f->name);
    entry_origin_put(b, &f->origin);
    entry_set_put(b, f->before);
    entry_end(b);
}

int entry_read_file(struct cur *body, struct entry_file *f)
{
    f->era = cur_u64(body);
    entry_get_text(body, f->name, sizeof f->name);
    entry_origin_get(body, &f->origin);
    int rv = entry_set_get(body, &f->before);
    if (!rv && !cur_done(body)) {
        gtid_set_free(f->before);
        f->before = nullptr;
        rv = E_MALFORMED;
    }
    return rv;
}

void entry_put_imported(struct buf *b, uint64_t era, const struct gtid_set *gtids)
{
    entry_begin(b, ENTRY_IMPORTED);
    buf_u64(b, era);
    entry_set_put(b, gtids);
    entry_end(b);
}

int entry_read_imported(struct cur *body, uint64_t *era, struct gtid_set **gtids)
{
    *era = cur_u64(body);
    int rv = entry_set_get(body, gtids);
    return rv || !cur_done(body) || (*gtids && gtid_set_flavour(*gtids) != FLAVOUR_MYSQL)
               ? E_MALFORMED
               : 0;
}

void entry_put_events(struct buf *b, const struct entry_events *e, const struct buf *txns,
                      const void *bytes, size_t n)
{
    entry_begin(b, ENTRY_EVENTS);
    fields_put(b, e, FIELDS(events_fields));
    buf_u8(b, ENTRY_PLAIN); /* not compressed; entry_pack may change this later */
    buf_lenenc_bytes(b, txns->data, txns->len);
    buf_lenenc_bytes(b, bytes, n);
    if (txns->err && !b->err) {
        b->err = txns->err;
    }
    entry_end(b);
}

void entry_events_free(struct entry_events *e)
{
    mem_free(e->unpacked);
    e->unpacked = nullptr;
    e->bytes = nullptr;
    e->n = 0;
}

/* Unpacks the events. An impossible size is refused before memory is allocated for it. Bytes that
 * do not unpack to exactly `raw` bytes are refused, too. */
[[nodiscard]] static int entry_unpack(struct entry_events *e, uint32_t raw, const uint8_t *packed,
                                      size_t n)
{
    if (raw > ENTRY_MAX || n > ENTRY_MAX || raw > n * LZ4_RATIO_MAX) {
        return E_TOOBIG;
    }
    e->unpacked = mem_new(raw ? raw : 1);
    int got = LZ4_decompress_safe((const char *)packed, (char *)e->unpacked, (int)n, (int)raw);
    if (got < 0 || (uint32_t)got != raw) {
        entry_events_free(e);
        return E_CORRUPT;
    }
    e->bytes = e->unpacked;
    e->n = raw;
    e->packed = n;
    return 0;
}

int entry_read_events(struct cur *body, struct entry_events *e)
{
    size_t n, all = cur_left(body);
    e->unpacked = nullptr;
    e->packed = 0;
    fields_get(body, e, FIELDS(events_fields));
    e->how_at = ENTRY_HEAD + all - cur_left(body);
    enum entry_compression how = cur_u8(body);
    if (how > ENTRY_LZ4) {
        return cur_ok(body) ? E_VERSION : E_MALFORMED;
    }
    const uint8_t *txns = cur_lenenc_bytes(body, &n);
    e->txns = cur_of(txns, n);
    uint32_t raw = how == ENTRY_LZ4 ? cur_u32(body) : 0;
    e->bytes = cur_lenenc_bytes(body, &e->n);
    int rv = cur_done(body) ? 0 : E_MALFORMED;
    if (!rv && how != ENTRY_PLAIN) {
        rv = entry_unpack(e, raw, e->bytes, e->n);
    }
    return rv;
}

void entry_txn_put(struct buf *txns, struct store_txn *last, const struct store_txn *txn)
{
    const struct gtid *g = &txn->gtid;
    struct gtid following = last->gtid;
    following.gno++;
    CHECK(txn->end > last->end);
    buf_lenenc(txns, txn->end - last->end);
    if (g->flavour == FLAVOUR_NONE) {
        buf_u8(txns, TXN_ANONYMOUS);
    } else if (gtid_equal(&following, g)) {
        buf_u8(txns, TXN_FOLLOWING);
    } else if (g->flavour == FLAVOUR_MYSQL) {
        buf_u8(txns, TXN_MYSQL);
        buf_bytes(txns, g->uuid, sizeof g->uuid);
        buf_lenenc_str(txns, g->tag);
        buf_u64(txns, g->gno);
    } else {
        buf_u8(txns, TXN_MARIADB);
        buf_u32(txns, g->domain);
        buf_u32(txns, g->server);
        buf_u64(txns, g->gno);
    }
    *last = *txn;
}

bool entry_txn_next(struct cur *txns, struct store_txn *last)
{
    if (!cur_left(txns)) {
        return false;
    }
    uint64_t end, step = cur_lenenc(txns);
    if (ckd_add(&end, last->end, step) || step == 0) {
        cur_fail(txns);
    }
    enum txn_encoding how = cur_u8(txns);
    if (how == TXN_FOLLOWING && cur_ok(txns)) { /* the usual case */
        last->end = end;
        last->gtid.gno++;
        return true;
    }
    struct gtid g = {.flavour = FLAVOUR_NONE};
    switch (how) {
    case TXN_ANONYMOUS: break;
    case TXN_MYSQL:
        g.flavour = FLAVOUR_MYSQL;
        cur_copy(txns, g.uuid, sizeof g.uuid);
        entry_get_text(txns, g.tag, sizeof g.tag);
        g.gno = cur_u64(txns);
        break;
    case TXN_MARIADB:
        g.flavour = FLAVOUR_MARIADB;
        g.domain = cur_u32(txns);
        g.server = cur_u32(txns);
        g.gno = cur_u64(txns);
        break;
    default: cur_fail(txns);
    }
    if (!cur_ok(txns)) {
        return false;
    }
    last->end = end;
    last->gtid = g;
    return true;
}

constexpr int SOURCE_RUNNING = 1;
constexpr int SOURCE_PUBLIC_KEY = 2;
constexpr int SOURCE_SEALED = 4;
constexpr int SOURCE_NO_ACKS = 8;
constexpr int SOURCE_ACKS_WHILE_AWAITED = 16;

void entry_source_put(struct buf *b, const struct source_settings *s)
{
    fields_put(b, s, FIELDS(source_login_fields));
    buf_lenenc_str(b, s->seal.key ? "" : s->password);
    fields_put(b, s, FIELDS(source_fields));
    buf_u8(
        b,
        (uint8_t)((s->running ? SOURCE_RUNNING : 0) | (s->public_key ? SOURCE_PUBLIC_KEY : 0) |
                  (s->seal.key ? SOURCE_SEALED : 0) |
                  (s->acknowledge == ACKNOWLEDGE_OFF ? SOURCE_NO_ACKS : 0) |
                  (s->acknowledge == ACKNOWLEDGE_WHILE_AWAITED ? SOURCE_ACKS_WHILE_AWAITED : 0)));
    if (s->seal.key) {
        buf_bytes(b, s->password, sizeof s->password);
        seal_put(b, &s->seal);
    }
}

void entry_source_get(struct cur *c, struct source_settings *s)
{
    fields_get(c, s, FIELDS(source_login_fields));
    entry_get_text(c, s->password, sizeof s->password);
    fields_get(c, s, FIELDS(source_fields));
    uint8_t bits = cur_u8(c);
    s->running = bits & SOURCE_RUNNING;
    s->public_key = bits & SOURCE_PUBLIC_KEY;
    s->acknowledge = bits & SOURCE_NO_ACKS              ? ACKNOWLEDGE_OFF
                     : bits & SOURCE_ACKS_WHILE_AWAITED ? ACKNOWLEDGE_WHILE_AWAITED
                                                        : ACKNOWLEDGE_ON;
    if (bits & SOURCE_SEALED) {
        cur_copy(c, s->password, sizeof s->password);
        seal_get(c, &s->seal);
    }
}

int source_password(const struct source_settings *s, const struct seal_key *key,
                    char password[SOURCE_PASSWORD_SIZE], struct errmsg *em)
{
    struct seal seal = s->seal;
    memcpy(password, s->password, sizeof s->password);
    if (seal_open(&seal, key, password, sizeof s->password)) {
        return 0;
    }
    return err_set(
        em, E_DENIED,
        "cannot decrypt the source's password: it was encrypted with a different [raft] secret_file; set it again: holdfast source set password=-");
}

void entry_put_source(struct buf *b, const struct source_settings *s)
{
    entry_begin(b, ENTRY_SOURCE);
    entry_source_put(b, s);
    entry_end(b);
}

int entry_read_source(struct cur *body, struct source_settings *s)
{
    entry_source_get(body, s);
    return cur_done(body) ? 0 : E_MALFORMED;
}

static uint8_t entry_account_bits(const struct user_account *a)
{
    const struct account_secret *s = &a->secret;
    bool more = (a->host[0] && strcmp(a->host, "%") != 0) || a->plugin != AUTH_OTHER || a->locked ||
                a->require_tls || a->limit.era || a->filter.tables[0] || a->filter.unpack ||
                a->hold.id;
    unsigned bits = (s->empty ? SECRET_EMPTY : 0u) | (s->cold ? SECRET_COLD : 0u) |
                    (s->native_only ? SECRET_NATIVE_ONLY : 0u) |
                    (s->sha2_only ? SECRET_SHA2_ONLY : 0u) |
                    (!s->cold && s->stored.thousands ? SECRET_STORED : 0u) |
                    (more ? ACCOUNT_MORE : 0u) | (s->seal.key ? SECRET_SEALED : 0u) |
                    (a->relay.is_on ? ACCOUNT_RELAY : 0u);
    return (uint8_t)bits;
}

void entry_account_put(struct buf *b, const struct user_account *a)
{
    uint8_t bits = entry_account_bits(a);
    buf_lenenc_str(b, a->name);
    buf_u32(b, a->roles);
    buf_u8(b, bits);
    buf_bytes(b, a->secret.native, sizeof a->secret.native);
    buf_bytes(b, a->secret.sha2, sizeof a->secret.sha2);
    if (bits & SECRET_SEALED) {
        seal_put(b, &a->secret.seal);
    }
    if (bits & (SECRET_COLD | SECRET_STORED)) {
        buf_u16(b, a->secret.stored.thousands);
        buf_bytes(b, a->secret.stored.salt, sizeof a->secret.stored.salt);
        buf_bytes(b, a->secret.stored.digest, sizeof a->secret.stored.digest);
    }
    if (bits & ACCOUNT_MORE) {
        buf_lenenc_str(b, a->host[0] ? a->host : "%");
        buf_u8(b, a->plugin);
        buf_u8(b, (uint8_t)((a->locked ? ACCOUNT_LOCKED : 0) | (a->require_tls ? ACCOUNT_TLS : 0) |
                            (a->limit.era ? ACCOUNT_LIMITED : 0) |
                            (a->filter.tables[0] ? ACCOUNT_TABLES : 0) |
                            (a->filter.unpack ? ACCOUNT_UNPACK : 0) |
                            (a->filter.omits_rows ? ACCOUNT_OMITS_ROWS : 0) |
                            (a->filter.omits_others ? ACCOUNT_OMITS_OTHERS : 0) |
                            (a->hold.id ? ACCOUNT_HOLD : 0)));
    }
    if (a->limit.era) {
        buf_u64(b, a->limit.era);
        buf_lenenc_str(b, a->limit.file);
        buf_u64(b, a->limit.offset);
    }
    if (a->filter.tables[0]) {
        buf_lenenc_str(b, a->filter.tables);
    }
    if (a->hold.id) {
        buf_u64(b, a->hold.id);
        buf_u64(b, a->hold.seconds);
        buf_u64(b, a->hold.max_bytes);
    }
    if (a->relay.is_on) {
        buf_bytes(b, a->relay.password, sizeof a->relay.password);
        buf_u8(b, a->relay.seal.key != 0);
    }
    if (a->relay.is_on && a->relay.seal.key) {
        seal_put(b, &a->relay.seal);
    }
}

static void entry_get_account_more(struct cur *c, struct user_account *a)
{
    entry_get_text(c, a->host, sizeof a->host);
    uint8_t plugin = cur_u8(c), bits = cur_u8(c);
    if (bits & ~ACCOUNT_BITS ||
        (plugin != AUTH_OTHER && !auth_plugin_served((enum auth_plugin)plugin))) {
        cur_fail(c);
        return;
    }
    a->plugin = (enum auth_plugin)plugin;
    a->locked = bits & ACCOUNT_LOCKED;
    a->require_tls = bits & ACCOUNT_TLS;
    if (bits & ACCOUNT_LIMITED) {
        a->limit.era = cur_u64(c);
        entry_get_text(c, a->limit.file, sizeof a->limit.file);
        a->limit.offset = cur_u64(c);
    }
    if (bits & ACCOUNT_TABLES) {
        entry_get_text(c, a->filter.tables, sizeof a->filter.tables);
    }
    a->filter.omits_rows = bits & ACCOUNT_OMITS_ROWS;
    a->filter.omits_others = bits & ACCOUNT_OMITS_OTHERS;
    a->filter.unpack = bits & ACCOUNT_UNPACK;
    if (bits & ACCOUNT_HOLD) {
        a->hold.id = cur_u64(c);
        a->hold.seconds = cur_u64(c);
        a->hold.max_bytes = cur_u64(c);
    }
}

static void entry_get_account_relay(struct cur *c, struct account_relay *relay)
{
    relay->is_on = true;
    cur_copy(c, relay->password, sizeof relay->password);
    uint8_t is_sealed = cur_u8(c);
    if (is_sealed == 1) {
        seal_get(c, &relay->seal);
    } else if (is_sealed || relay->password[sizeof relay->password - 1]) {
        cur_fail(c);
    }
}

void entry_account_get(struct cur *c, struct user_account *a)
{
    *a = (struct user_account){.host = "%"};
    entry_get_text(c, a->name, sizeof a->name);
    a->roles = cur_u32(c);
    uint8_t bits = cur_u8(c);
    a->secret.empty = bits & SECRET_EMPTY;
    a->secret.cold = bits & SECRET_COLD;
    a->secret.native_only = bits & SECRET_NATIVE_ONLY;
    a->secret.sha2_only = bits & SECRET_SHA2_ONLY;
    cur_copy(c, a->secret.native, sizeof a->secret.native);
    cur_copy(c, a->secret.sha2, sizeof a->secret.sha2);
    if (bits & SECRET_SEALED) {
        seal_get(c, &a->secret.seal);
    }
    if (bits & (SECRET_COLD | SECRET_STORED)) {
        a->secret.stored.thousands = cur_u16(c);
        cur_copy(c, a->secret.stored.salt, sizeof a->secret.stored.salt);
        cur_copy(c, a->secret.stored.digest, sizeof a->secret.stored.digest);
    }
    if (bits & ACCOUNT_MORE) {
        entry_get_account_more(c, a);
    }
    if (bits & ACCOUNT_RELAY) {
        entry_get_account_relay(c, &a->relay);
    }
}

void entry_put_users(struct buf *b, const struct entry_user *users, size_t n)
{
    entry_begin(b, ENTRY_USER);
    for (size_t i = 0; i < n; i++) {
        buf_u8(b, users[i].drop);
        entry_account_put(b, &users[i].account);
    }
    entry_end(b);
}

int entry_read_user(struct cur *body, struct entry_user *u)
{
    u->drop = cur_u8(body) != 0;
    entry_account_get(body, &u->account);
    return cur_ok(body) ? 0 : E_MALFORMED;
}

void entry_put_setting(struct buf *b, const char *name, const char *value)
{
    entry_begin(b, ENTRY_SETTING);
    buf_lenenc_str(b, name);
    buf_lenenc_str(b, value);
    entry_end(b);
}

int entry_read_setting(struct cur *body, struct entry_setting *s)
{
    fields_get(body, s, FIELDS(setting_fields));
    return cur_done(body) ? 0 : E_MALFORMED;
}

const char *alarm_kind_text(enum alarm_kind kind)
{
    switch (kind) {
#define ALARM_TEXT(name, number, text) \
    case ALARM_##name: return #text;
        ALARM_KINDS(ALARM_TEXT)
#undef ALARM_TEXT
    }
    return "unknown";
}

void entry_alarm_put(struct buf *b, const struct alarm *a)
{
    fields_put(b, a, FIELDS(alarm_fields));
}

void entry_alarm_get(struct cur *c, struct alarm *a)
{
    fields_get(c, a, FIELDS(alarm_fields));
    if (a->kind < ALARM_LOSS_WINDOW || (int)a->kind >= ALARM_KINDS_END) {
        cur_fail(c);
        a->kind = ALARM_LOSS_WINDOW;
    }
}

void entry_put_alarm(struct buf *b, const struct entry_alarm *a)
{
    entry_begin(b, ENTRY_ALARM);
    buf_u8(b, a->verb);
    entry_alarm_put(b, &a->alarm);
    entry_end(b);
}

int entry_read_alarm(struct cur *body, struct entry_alarm *a)
{
    uint8_t verb = cur_u8(body);
    if (verb < ALARM_BEGIN || verb > ALARM_ACKNOWLEDGE) {
        return cur_ok(body) ? E_VERSION : E_MALFORMED;
    }
    a->verb = (enum alarm_verb)verb;
    entry_alarm_get(body, &a->alarm);
    return cur_done(body) ? 0 : E_MALFORMED;
}

void entry_put_purge(struct buf *b, const struct entry_purge *p)
{
    entry_begin(b, ENTRY_PURGE);
    fields_put(b, p, FIELDS(purge_fields));
    entry_end(b);
}

void entry_put_reset(struct buf *b, const struct entry_reset *r)
{
    entry_begin(b, ENTRY_RESET);
    fields_put(b, r, FIELDS(reset_fields));
    entry_end(b);
}

int entry_read_reset(struct cur *body, struct entry_reset *r)
{
    fields_get(body, r, FIELDS(reset_fields));
    return cur_done(body) ? 0 : E_MALFORMED;
}

int entry_read_purge(struct cur *body, struct entry_purge *p)
{
    fields_get(body, p, FIELDS(purge_fields));
    return cur_done(body) ? 0 : E_MALFORMED;
}

void entry_put_member(struct buf *b, const struct entry_member *m)
{
    entry_begin(b, ENTRY_MEMBER);
    fields_put(b, m, FIELDS(member_begin_fields));
    buf_u8(b, (uint8_t)(m->fresh | m->again << 1));
    fields_put(b, m, FIELDS(member_fields));
    entry_end(b);
}

int entry_read_member(struct cur *body, struct entry_member *m)
{
    fields_get(body, m, FIELDS(member_begin_fields));
    uint8_t bits = cur_u8(body);
    m->fresh = bits & 1;
    m->again = bits & 2;
    fields_get(body, m, FIELDS(member_fields));
    if (m->verb < MEMBER_PLAN || m->verb > MEMBER_LEVEL || m->goal > MEMBER_GONE || bits > 3 ||
        (!m->goal && m->verb != MEMBER_LEVEL)) {
        return cur_ok(body) ? E_VERSION : E_MALFORMED;
    }
    return cur_done(body) ? 0 : E_MALFORMED;
}

/* Tries a piece from the middle of large events. Identifiers, hashes and encrypted data can cost as
 * much time as text, and gain too little.
 *
 * The piece is compressed as a stream, because LZ4_compress_default searches less than 64 KiB more
 * thoroughly than a whole entry. It would save 17 % of a piece of random digits, and then only 5 %
 * of the entry. */
static bool entry_events_may_shrink(const struct entry_events *e)
{
    constexpr int SAMPLE = 16 << 10;
    char to[SAMPLE - SAMPLE / 8];
    if (e->n < 8 * SAMPLE) {
        return true;
    }
    LZ4_stream_t *stream = LZ4_createStream();
    bool shrinks = stream && LZ4_compress_fast_continue(stream, (const char *)e->bytes + e->n / 2,
                                                        to, SAMPLE, sizeof to, 1) > 0;
    LZ4_freeStream(stream);
    return shrinks;
}

/* The leader compresses the events of an entry once. Logs and connections carry the packed bytes.
 * The state machine unpacks them into a separate block, whatever log_compression says by then. */
bool entry_pack(const struct buf *entry, struct buf *packed)
{
    struct entry_head head;
    struct cur body;
    struct entry_events e;
    if (entry->err || entry_read(entry->data, entry->len, &head, &body) ||
        head.kind != ENTRY_EVENTS || entry_read_events(&body, &e)) {
        return false;
    }
    if (e.unpacked || e.n < ENTRY_PACK_LEAST || !entry_events_may_shrink(&e)) {
        entry_events_free(&e);
        return false;
    }
    size_t room = e.n - e.n / 8, n_txns = cur_left(&e.txns);
    LOCAL_STR(to) = mem_new(room);
    int n = LZ4_compress_default((const char *)e.bytes, to, (int)e.n, (int)room);
    if (n <= 0) { /* compression would save less than an eighth */
        return false;
    }
    buf_bytes(packed, entry->data, e.how_at);
    buf_u8(packed, ENTRY_LZ4);
    buf_lenenc_bytes(packed, cur_bytes(&e.txns, n_txns), n_txns);
    buf_u32(packed, (uint32_t)e.n);
    buf_lenenc_bytes(packed, to, (size_t)n);
    entry_end(packed);
    return !packed->err;
}
