/* fuzz_index: the index of a binlog file.
 *
 * Input: step and block size, transactions (length and GTID), the sizes of the pieces in which
 * their bytes come, then changes to the index that was made of them. Flags: 1: the checksums are
 * corrected after these changes; 4: hashes are written while a transaction is open.
 *
 * Properties:
 * - The index does not depend on the pieces, and is complete.
 * - A builder that continues from any part of the index makes the same one.
 * - In a damaged index, a place that is found is never after the limit. If the checksums were not
 *   corrected, it is also the end of a transaction. */
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/index.h"
#include "tests/fuzz/fuzz.h"

constexpr int FIX_SUMS = 1;
constexpr int MARIADB = 2;
constexpr int EARLY = 4;
constexpr int TXNS_MAX = 200;
constexpr int PIECES = 4;
constexpr int HEADER = 24;

#define NAME "b.000001"

struct plan {
    unsigned flags;
    uint32_t step, block;
    size_t pieces[PIECES];
    struct store_txn txns[TXNS_MAX];
    size_t n;
    uint8_t *bytes;
    size_t size;
};

static struct gtid any_plan_gtid(struct cur *in, const struct gtid *last, bool mariadb)
{
    struct gtid g = {.flavour = mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL};
    uint8_t how = cur_u8(in);
    if (how == 0xff) {
        return (struct gtid){.flavour = FLAVOUR_NONE};
    }
    if (how & 1 && last->flavour != FLAVOUR_NONE) {
        g = *last;
    } else if (mariadb) {
        g.domain = how >> 6;
        g.server = how >> 4 & 3;
    } else {
        memset(g.uuid, how >> 4, sizeof g.uuid);
        memcpy(g.tag, "tag", how & 8 ? 3 : 0);
    }
    g.gno = how & 2 ? UINT64_C(1) + cur_u8(in) : g.gno + 1;
    return g;
}

static void read_plan(struct cur *in, struct plan *p)
{
    struct gtid last = {.flavour = FLAVOUR_NONE};
    p->flags = cur_u8(in);
    p->step = 1 + cur_u8(in);
    p->block = INDEX_TAIL + 4u * cur_u8(in);
    for (size_t i = 0; i < PIECES; i++) {
        p->pieces[i] = 1 + cur_u8(in);
    }
    p->size = STORE_MAGIC;
    for (uint8_t n = cur_u8(in); p->n < TXNS_MAX && p->n < n && cur_left(in); p->n++) {
        p->size += 1 + cur_u8(in);
        p->txns[p->n] = (struct store_txn){.end = p->size,
                                           .gtid = any_plan_gtid(in, &last, p->flags & MARIADB)};
        last = p->txns[p->n].gtid;
    }
    p->bytes = mem_new(p->size);
    for (size_t i = 0; i < p->size; i++) {
        p->bytes[i] = (uint8_t)(i * 31 ^ i >> 5);
    }
}

/* Gives the builder everything from its present position to the end. cut: in pieces, otherwise at
 * once. */
static void feed_builder(struct index_builder *b, const struct plan *p, bool cut, struct buf *out)
{
    size_t at = (size_t)index_builder_at(b), next = 0;
    while (next < p->n && p->txns[next].end <= index_builder_place(b)) {
        next++;
    }
    for (size_t i = 0; at < p->size; i++) {
        size_t n = cut ? p->pieces[i % PIECES] : p->size;
        n = n < p->size - at ? n : p->size - at;
        uint8_t *exact = fuzz_exact(p->bytes + at, n);
        index_builder_bytes(b, exact, n);
        at += n;
        while (next < p->n && p->txns[next].end <= at) {
            index_builder_txn(b, &p->txns[next++]);
        }
        index_builder_settle(b);
        if (cut && p->flags & EARLY) {
            index_builder_put_hashes(b);
        }
        free(exact);
    }
    while (next < p->n) { /* their bytes were given before the index was stored */
        index_builder_txn(b, &p->txns[next++]);
    }
    index_builder_seal(b);
    buf_bytes(out, index_builder_out(b)->data, index_builder_out(b)->len);
    MUST(!out->err && !index_builder_out(b)->err);
}

static void build_index(const struct plan *p, bool cut, struct buf *out)
{
    struct index_builder *b = index_builder_new(1, NAME, p->step, p->block);
    MUST(b);
    feed_builder(b, p, cut, out);
    index_builder_free(b);
}

/* Continues from the part of a whole index that is not after `limit`. */
static void resume_index(const struct plan *p, const struct buf *whole, size_t n, uint64_t limit)
{
    size_t kept = 0;
    struct buf out;
    struct index_builder *b = index_builder_load(whole->data, n, 1, NAME, p->step, p->block, limit,
                                                 p->size, &kept);
    if (!b) {
        return;
    }
    MUST(kept <= n && index_builder_place(b) <= (limit < STORE_MAGIC ? STORE_MAGIC : limit));
    buf_init(&out, 1 << 24);
    buf_bytes(&out, whole->data, kept);
    feed_builder(b, p, true, &out);
    MUST(out.len == whole->len && !memcmp(out.data, whole->data, out.len));
    buf_free(&out);
    index_builder_free(b);
}

static bool is_txn_end(const struct plan *p, uint64_t offset)
{
    for (size_t i = 0; i < p->n; i++) {
        if (p->txns[i].end == offset) {
            return true;
        }
    }
    return false;
}

struct asked {
    const struct gtid_set *have;
    unsigned times;
};

static bool is_subset_of_have(void *arg, const struct gtid_set *set)
{
    struct asked *a = arg;
    a->times++;
    return gtid_set_subset(set, a->have);
}

static void search_index(const struct plan *p, const uint8_t *data, size_t n, uint64_t limit,
                         bool trusted)
{
    enum flavour flavour = p->flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
    struct index_place place;
    struct gtid_set *state = nullptr, *have = gtid_set_new(flavour);
    struct asked asked = {.have = have};
    index_find_position(data, n, 1, NAME, limit, &place);
    MUST(place.offset <= limit && (!trusted || !place.offset || is_txn_end(p, place.offset)));
    for (size_t i = 0; i < p->n / 2; i++) {
        (void)gtid_set_add(have, &p->txns[i].gtid);
    }
    index_find_gtid(data, n, 1, NAME, limit, flavour, is_subset_of_have, &asked, &place, &state);
    MUST(place.offset <= limit && (!trusted || !place.offset || is_txn_end(p, place.offset)));
    gtid_set_free(state);
    gtid_set_free(have);
}

static void fix_index_sums(uint8_t *data, size_t n)
{
    size_t head = HEADER + sizeof NAME - 1, at = head + 4;
    if (n < at) {
        return;
    }
    uint32_t crc = crc32c_of(0, data, head);
    le_put(data + head, crc, 4);
    while (n - at >= 8) {
        struct cur c = cur_of(data + at, 4);
        uint32_t len = cur_u32(&c);
        if (len > n - at - 8) {
            return;
        }
        crc = crc32c_of(crc32c_of(crc, data + at, 4), data + at + 8, len);
        le_put(data + at + 4, crc, 4);
        at += 8 + (size_t)len;
    }
}

/* Changes the index and reads it. Nothing in it may be trusted. */
static void check_damaged_index(const struct plan *p, const struct buf *whole, struct cur *in)
{
    size_t n = whole->len - (cur_u8(in) & 1 ? cur_u16(in) % whole->len : 0), kept;
    uint8_t *data = fuzz_exact(whole->data, n);
    struct index_walk w;
    struct index_record record;
    struct errmsg em = {.text = ""};
    uint64_t limit = cur_u16(in);
    resume_index(p, whole, n, limit);
    while (cur_left(in) >= 3) {
        size_t at = cur_u16(in) % n;
        data[at] ^= cur_u8(in);
    }
    if (p->flags & FIX_SUMS) {
        fix_index_sums(data, n);
    }
    int rv = index_walk_begin(&w, data, n, 1, NAME, &em);
    struct gtid_set *set = gtid_set_new(p->flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL);
    while (!rv && (rv = index_walk_next(&w, &record, &em)) == 1) {
        (void)index_record_set(&record, set, nullptr);
        rv = 0;
    }
    MUST(rv >= 0 || em.text[0]);
    (void)index_check_sealed(data, n, 1, NAME, p->size, nullptr);
    search_index(p, data, n, limit, !(p->flags & FIX_SUMS));
    index_builder_free(
        index_builder_load(data, n, 1, NAME, p->step, p->block, limit, p->size, &kept));
    gtid_set_free(set);
    free(data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct plan *p = mem_new(sizeof *p);
    struct buf whole, parts;
    buf_init(&whole, 1 << 24);
    buf_init(&parts, 1 << 24);
    read_plan(&in, p);
    build_index(p, false, &whole);
    build_index(p, true, &parts);
    MUST(whole.len == parts.len && !memcmp(whole.data, parts.data, whole.len));
    MUST(index_check_sealed(whole.data, whole.len, 1, NAME, p->size, nullptr) == 0);
    check_damaged_index(p, &whole, &in);
    buf_free(&whole);
    buf_free(&parts);
    mem_free(p->bytes);
    mem_free(p);
    return 0;
}
