/* fuzz_entries: the entries of the log, and the state that they make.
 *
 * Input: if the lowest bit of the first byte is set, the manifest of a snapshot follows. Otherwise
 * the first byte is the maximum number of entries that follow (0: 256). The rest of the input
 * changes bytes of the manifest that a snapshot would have after these entries. An entry is: raw
 * bytes, a body with a valid header, or an entry that is built from parts and fits the state. One
 * of its bytes may be changed.
 *
 * Properties:
 * - Two states that got the same entries are equal.
 * - A state can be encoded, and is decoded as an equal state, whatever has happened to it.
 * - The file and the offsets in the effect of an entry (struct state_effect) are those of the new
 *   state.
 * - A manifest or entry that is refused gives one of a few expected errors. */
#include "protocol/base/err.h"
#include "protocol/base/mem.h"
#include "raft/state/state.h"
#include "tests/fuzz/fuzz.h"

constexpr int STATE_MAX = 64 << 20;
constexpr int ENTRIES_MAX = 256;

static bool pack_in_place(struct buf *entry)
{
    LOCAL_BUF(packed, ENTRY_MAX);
    bool is_packed = entry_pack(entry, &packed);
    if (is_packed) {
        buf_move(entry, &packed);
    }
    return is_packed;
}

static struct buf encode_state(const struct state *s)
{
    struct buf b;
    buf_init(&b, STATE_MAX);
    state_encode(s, &b);
    MUST(!b.err);
    return b;
}

static void check_state(const struct state *s)
{
    struct buf first = encode_state(s), second;
    struct state *back = nullptr;
    uint8_t *exact = fuzz_exact(first.data, first.len);
    struct cur c = cur_of(exact, first.len);
    MUST(state_decode(&c, &back) == 0);
    second = encode_state(back);
    MUST(first.len == second.len && !memcmp(first.data, second.data, first.len));
    state_free(back);
    free(exact);
    buf_free(&first);
    buf_free(&second);
}

static void check_manifest(const uint8_t *p, size_t n)
{
    struct state *s = nullptr;
    uint8_t *exact = fuzz_exact(p, n);
    struct cur c = cur_of(exact, n);
    int rc = state_decode(&c, &s);
    MUST(rc == 0 || rc == E_MALFORMED || rc == E_VERSION || rc == E_OBSOLETE);
    if (rc == 0) {
        check_state(s);
        state_free(s);
    }
    free(exact);
}

/* Packs the events, reads them, and compares them with the original ones. */
static void check_packing(const uint8_t *entry, size_t n, const struct entry_events *e)
{
    struct entry_head head;
    struct entry_events again;
    struct cur body;
    struct buf b;
    buf_init(&b, ENTRY_MAX);
    buf_bytes(&b, entry, n);
    if (pack_in_place(&b)) {
        MUST(b.len < n && entry_read(b.data, b.len, &head, &body) == 0 &&
             entry_read_events(&body, &again) == 0);
        MUST(again.unpacked && again.n == e->n && memcmp(again.bytes, e->bytes, e->n) == 0);
        MUST(again.offset == e->offset && again.boundary == e->boundary &&
             cur_left(&again.txns) == cur_left(&e->txns));
        MUST(!pack_in_place(&b));
        entry_events_free(&again);
    } else {
        MUST(b.len == n && memcmp(b.data, entry, n) == 0);
    }
    buf_free(&b);
}

/* Writes the fields of an entry again, reads that, and compares the fields. */
static void check_parts(const uint8_t *entry, size_t n)
{
    struct entry_head head;
    struct cur body;
    struct buf b;
    buf_init(&b, STATE_MAX);
    if (entry_read(entry, n, &head, &body)) {
        return;
    }
    if (head.kind == ENTRY_EVENTS) {
        struct entry_events e;
        struct store_txn txn = {.end = 0};
        if (entry_read_events(&body, &e) == 0) {
            MUST(e.n <= (e.unpacked ? ENTRY_MAX : n) &&
                 strnlen(e.name, sizeof e.name) < sizeof e.name);
            for (struct cur txns = e.txns; entry_txn_next(&txns, &txn);) {
                MUST(strnlen(txn.gtid.tag, sizeof txn.gtid.tag) < sizeof txn.gtid.tag);
            }
            check_packing(entry, n, &e);
            entry_events_free(&e);
        }
    } else if (head.kind == ENTRY_SOURCE) {
        struct source_settings s = {}, again = {};
        if (entry_read_source(&body, &s) == 0) {
            entry_put_source(&b, &s);
            MUST(!b.err && entry_read(b.data, b.len, &head, &body) == 0 &&
                 entry_read_source(&body, &again) == 0);
            MUST(!strcmp(s.host, again.host) && s.port == again.port &&
                 !memcmp(s.password, again.password, sizeof s.password) &&
                 s.seal.key == again.seal.key);
        }
    } else if (head.kind == ENTRY_SETTING) {
        struct entry_setting s = {.name = ""}, again = {.name = ""};
        if (entry_read_setting(&body, &s) == 0) {
            entry_put_setting(&b, s.name, s.value);
            MUST(!b.err && entry_read(b.data, b.len, &head, &body) == 0 &&
                 entry_read_setting(&body, &again) == 0);
            MUST(!strcmp(s.name, again.name) && !strcmp(s.value, again.value));
        }
    } else if (head.kind == ENTRY_RECORD) {
        struct record r, again;
        if (entry_read_record(&body, &r) == 0) {
            LOCAL_BUF(first, STATE_MAX);
            LOCAL_BUF(second, STATE_MAX);
            entry_put_record(&b, &r);
            MUST(!b.err && entry_read(b.data, b.len, &head, &body) == 0 &&
                 entry_read_record(&body, &again) == 0);
            record_print(&r, &first);
            record_print(&again, &second);
            MUST(!strcmp(buf_cstr(&first), buf_cstr(&second)));
        }
    }
    buf_free(&b);
}

/* ---- entries that are built from parts ---- */

static void put_file_entry(struct cur *in, const struct state *s, struct buf *b)
{
    struct entry_file f = {.era = state_era(s) ? state_era(s)->id : 1};
    uint8_t how = cur_u8(in);
    size_t n;
    f.era += how & 1 ? cur_u8(in) : 0;
    f.origin = (struct entry_origin){.flavour = (enum flavour)(how >> 1 & 3) % 3, .server_id = how};
    fuzz_text(in, f.name, sizeof f.name);
    fuzz_text(in, f.origin.uuid, sizeof f.origin.uuid);
    fuzz_text(in, f.origin.version, sizeof f.origin.version);
    if (how & 8) {
        const uint8_t *text = fuzz_piece(in, &n);
        f.before = gtid_set_new(how & 16 ? FLAVOUR_MARIADB : FLAVOUR_MYSQL);
        (void)gtid_set_parse(f.before, (const char *)text, n, nullptr);
    }
    entry_put_file(b, &f);
    gtid_set_free(f.before);
}

/* Returns any GTID, even one that no source would send. */
static struct gtid any_txn_gtid(struct cur *in, const struct store_txn *last)
{
    struct gtid g = {.flavour = FLAVOUR_NONE};
    uint8_t how = cur_u8(in);
    switch (how % 4) {
    case 0: break;
    case 1:
        g.flavour = FLAVOUR_MYSQL;
        memset(g.uuid, how, sizeof g.uuid);
        g.gno = how & 64 ? cur_u64(in) : cur_u8(in);
        if (how & 128) {
            fuzz_text(in, g.tag, sizeof g.tag);
        }
        break;
    case 2:
        g.flavour = FLAVOUR_MARIADB;
        g.domain = how >> 6;
        g.server = cur_u8(in);
        g.gno = how & 32 ? cur_u64(in) : cur_u8(in);
        break;
    default:
        g = last->gtid;
        g.gno++;
        break;
    }
    return g;
}

/* Builds events that come directly after the end of the newest file, unless a few bits say
 * otherwise. */
static void put_events_entry(struct cur *in, const struct state *s, struct buf *b)
{
    const struct state_file *file = state_file(s);
    struct entry_events e = {.era = 1, .offset = 4};
    uint8_t how = cur_u8(in);
    size_t n;
    if (file) {
        e.era = file->era;
        e.offset = file->size + (how & 1 ? cur_u8(in) : 0);
        snprintf(e.name, sizeof e.name, "%s", file->name);
    }
    const uint8_t *bytes = fuzz_piece(in, &n);
    e.boundary = how & 2 ? cur_u64(in) : e.offset + (how & 4 ? cur_u8(in) : n);
    e.ack = how & 8 ? e.boundary : 0;
    struct store_txn last = {.end = e.offset};
    struct buf txns;
    buf_init(&txns, 1 << 16);
    for (unsigned i = 0; i < how >> 4u; i++) {
        struct store_txn txn = {.end = last.end + 1 + cur_u8(in)};
        txn.gtid = any_txn_gtid(in, &last);
        entry_txn_put(&txns, &last, &txn);
    }
    entry_put_events(b, &e, &txns, bytes, n);
    if (n % 2) {
        pack_in_place(b);
    }
    buf_free(&txns);
}

static void put_source_entry(struct cur *in, struct buf *b)
{
    struct source_settings s = {.port = cur_u16(in)};
    fuzz_text(in, s.host, sizeof s.host);
    fuzz_text(in, s.password, sizeof s.password);
    fuzz_text(in, s.start, sizeof s.start);
    s.running = s.port & 1;
    s.seal.key = s.port & 2;
    entry_put_source(b, &s);
}

static void put_user_entry(struct cur *in, struct buf *b)
{
    struct entry_user u = {.drop = cur_u8(in) & 1};
    u.account.roles = cur_u8(in);
    u.account.secret.cold = u.account.roles & 8;
    u.account.secret.stored.thousands = u.account.roles;
    u.account.secret.seal.key = u.account.roles & 16;
    fuzz_text(in, u.account.name, sizeof u.account.name);
    entry_put_users(b, &u, 1);
}

static void put_setting_entry(struct cur *in, struct buf *b)
{
    struct entry_setting s = {.name = ""};
    fuzz_text(in, s.name, sizeof s.name);
    fuzz_text(in, s.value, sizeof s.value);
    entry_put_setting(b, s.name, s.value);
}

/* The fields that are not set here are 0, until build_entry changes a byte. */
static void put_record_entry(struct cur *in, struct buf *b)
{
    struct record r;
    memset(&r, 0, sizeof r);
    r.kind = (enum record_kind)(cur_u8(in) % RECORD_KIND_COUNT);
    switch (r.kind) {
    case RECORD_IDENTITY: fuzz_text(in, r.identity.uuid, sizeof r.identity.uuid); break;
    case RECORD_ADDRESS:
        r.address.id = cur_u8(in);
        fuzz_text(in, r.address.address, sizeof r.address.address);
        break;
    case RECORD_FENCE:
        r.fence.era = cur_u8(in);
        fuzz_text(in, r.fence.no_failover, sizeof r.fence.no_failover);
        break;
    case RECORD_SERVER:
        r.server.server_id = cur_u8(in);
        fuzz_text(in, r.server.address, sizeof r.server.address);
        if (r.server.server_id & 1) {
            entry_put_server(b, &(struct entry_server){cur_u16(in) % (1u << ON_CHOSEN), r.server});
            return;
        }
        break;
    case RECORD_CHECK:
        r.check.server_id = cur_u8(in);
        fuzz_text(in, r.check.name, sizeof r.check.name);
        r.check.found.n = cur_u8(in) % (CHECK_FINDINGS_MAX + 1);
        for (struct finding *f = r.check.found.all; f < r.check.found.all + r.check.found.n; f++) {
            fuzz_text(in, f->code, sizeof f->code);
            fuzz_text(in, f->values[0], sizeof f->values[0]);
            fuzz_text(in, f->values[1], sizeof f->values[1]);
        }
        break;
    case RECORD_EVENTS_PART: fuzz_text(in, r.events_part.list, sizeof r.events_part.list); break;
    case RECORD_HISTORY: r.history.hour = cur_u64(in); break;
    case RECORD_EVENTS: fuzz_text(in, r.events.list, sizeof r.events.list); break;
    case RECORD_VARIABLE: fuzz_text(in, r.variable.name, sizeof r.variable.name); break;
    default: break;
    }
    entry_put_record(b, &r);
}

static void put_alarm_entry(struct cur *in, struct buf *b)
{
    struct entry_alarm a = {.verb = (enum alarm_verb)(ALARM_BEGIN + cur_u8(in) % 3)};
    a.alarm.kind = cur_u8(in) & 1 ? ALARM_LOSS_WINDOW : ALARM_OTHER_CLIENT;
    a.alarm.id = cur_u8(in);
    a.alarm.until = wall_time_from_us(cur_u8(in));
    fuzz_text(in, a.alarm.text, sizeof a.alarm.text);
    entry_put_alarm(b, &a);
}

/* Builds the next entry from the input. */
static struct buf build_entry(struct cur *in, const struct state *s)
{
    struct buf b;
    size_t n;
    const uint8_t *p;
    buf_init(&b, ENTRY_MAX);
    uint8_t how = cur_u8(in);
    switch (how % 8) {
    case 0:
        p = fuzz_piece(in, &n);
        buf_bytes(&b, p, n);
        break;
    case 1:
        entry_begin(&b, (enum entry_kind)(how >> 4));
        p = fuzz_piece(in, &n);
        buf_bytes(&b, p, n);
        entry_end(&b);
        break;
    case 2: put_file_entry(in, s, &b); break;
    case 3: put_events_entry(in, s, &b); break;
    case 4: put_source_entry(in, &b); break;
    case 5: put_user_entry(in, &b); break;
    case 6:
        if (how & 16) {
            put_record_entry(in, &b);
        } else {
            put_setting_entry(in, &b);
        }
        break;
    default: put_alarm_entry(in, &b); break;
    }
    MUST(!b.err);
    if (b.len >= ENTRY_HEAD) {
        entry_own(&b, how, 2, 3);
    }
    if (how & 8 && b.len) {
        uint8_t at = cur_u8(in);
        b.data[at * b.len / 256] ^= cur_u8(in);
    }
    return b;
}

static void check_effect(const struct state *s, const struct state_effect *e)
{
    if (e->new_file) {
        MUST(e->new_file == state_file(s));
    }
    if (e->events.n) {
        MUST(e->status == 0 && state_file(s)->size == e->events.offset + e->events.n);
        MUST(s->boundary == e->events.boundary);
    }
}

/* Checks the manifest that a snapshot would contain, with some bytes changed. */
static void check_changed_manifest(const struct state *s, struct cur *in)
{
    struct buf b = encode_state(s);
    while (cur_left(in) >= 3) {
        size_t at = cur_u16(in) % b.len;
        b.data[at] ^= cur_u8(in);
    }
    check_manifest(b.data, b.len);
    buf_free(&b);
}

static void check_entries(struct cur *in, uint64_t most)
{
    struct state *a = state_new(), *b = state_new();
    for (uint64_t index = 1; index <= most && cur_left(in); index++) {
        struct state_effect effect, same;
        struct buf entry = build_entry(in, a);
        uint8_t *exact = fuzz_exact(entry.data, entry.len);
        check_parts(exact, entry.len);
        int rc = state_apply(a, index, exact, entry.len, &effect);
        int rd = state_apply(b, index, exact, entry.len, &same);
        MUST(rc == rd && (rc || effect.status == same.status));
        if (rc == 0) {
            check_effect(a, &effect);
        }
        entry_events_free(&effect.events);
        entry_events_free(&same.events);
        free(exact);
        buf_free(&entry);
        if (rc) {
            MUST(rc == E_MALFORMED || rc == E_VERSION || rc == E_OBSOLETE || rc == E_TOOBIG ||
                 rc == E_CORRUPT);
            break; /* the node would stop here */
        }
    }
    struct buf first = encode_state(a), second = encode_state(b);
    MUST(first.len == second.len && !memcmp(first.data, second.data, first.len));
    check_state(a);
    MUST(!state_file(a) || a->boundary <= state_file(a)->size);
    check_changed_manifest(a, in);
    buf_free(&first);
    buf_free(&second);
    state_free(a);
    state_free(b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    size_t n;
    uint8_t how = cur_u8(&in);
    if (how & 1) {
        const uint8_t *p = cur_rest(&in, &n);
        check_manifest(p, n);
    } else {
        check_entries(&in, how ? how : ENTRIES_MAX);
    }
    return 0;
}
