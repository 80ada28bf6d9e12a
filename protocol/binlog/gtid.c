/* gtid.c: single GTIDs, helpers for reading their text, and the functions on sets that both
 * flavours share.
 *
 * Happy path: gtid_set_add is called for each transaction, and the set is printed or encoded on
 * demand. Failure modes: two sets of different flavours are E_INVALID (the caller mixed up two
 * sources). A text that cannot be read is E_INVALID too. */
#include "protocol/binlog/gtid_set.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

bool gtid_set_pick(const struct gtid_set *set, struct gtid *gtid)
{
    size_t at = 0;
    if (set->flavour == FLAVOUR_MARIADB) {
        return gtid_set_next(set, &at, gtid, nullptr);
    }
    if (set->sid_count) {
        const struct gtid_sid *sid = &set->sids[set->sid_count - 1];
        *gtid = (struct gtid){.flavour = FLAVOUR_MYSQL, .gno = sid->at[sid->count - 1].end - 1};
        memcpy(gtid->uuid, sid->uuid, sizeof gtid->uuid);
        memcpy(gtid->tag, sid->tag, sizeof gtid->tag);
    }
    return set->sid_count > 0;
}

void gtid_set_cut(struct gtid_set *set, size_t max)
{
    struct gtid_set few = {.flavour = set->flavour}, all = *set;
    struct gtid gtid;
    size_t at = 0;
    if (set->flavour == FLAVOUR_MARIADB && set->total > max) {
        while (few.total < max && gtid_set_next(set, &at, &gtid, nullptr) &&
               !gtid_set_add(&few, &gtid)) {
        }
        *set = few;
        gtid_mariadb_ops.clear(&all);
    }
    while (set->total > max) {
        struct gtid_sid *last = &set->sids[set->sid_count - 1];
        size_t n = last->count < set->total - max ? last->count : set->total - max;
        last->count -= n;
        set->total -= n;
        if (last->count) {
            last->cap = last->count;
            last->at = mem_grow(last->at, last->cap, sizeof *last->at);
        } else {
            mem_free(last->at);
            set->sid_count--;
        }
    }
}

size_t gtid_set_memory(const struct gtid_set *set)
{
    size_t bytes = sizeof *set + set->sid_cap * sizeof *set->sids +
                   set->pair_cap * sizeof *set->pairs + set->domain_cap * sizeof *set->domains;
    for (size_t i = 0; i < set->sid_count; i++) {
        bytes += set->sids[i].cap * sizeof *set->sids[i].at;
    }
    return bytes;
}

/* ---- reading text ---- */

void gtid_grow(void *array, size_t count, size_t *cap, size_t size)
{
    if (count < *cap) {
        return;
    }
    void *p;
    memcpy(&p, array, sizeof p);
    *cap = *cap ? *cap * 2 : 4;
    p = mem_grow(p, *cap, size);
    memcpy(array, &p, sizeof p);
}

size_t gtid_place(const void *array, size_t count, size_t size, const void *key,
                  int (*compare)(const void *element, const void *key))
{
    size_t low = 0, high = count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare((const char *)array + middle * size, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void gtid_skip_blanks(struct cur *c)
{
    while (cur_left(c) && (*c->p == ' ' || (*c->p >= '\t' && *c->p <= '\r'))) {
        cur_skip(c, 1);
    }
}

bool gtid_read_number(struct cur *c, uint64_t max, uint64_t *v)
{
    uint64_t n = 0;
    size_t digits = 0;
    while (cur_left(c) && *c->p >= '0' && *c->p <= '9') {
        if (ckd_mul(&n, n, 10) || ckd_add(&n, n, *c->p - '0') || n > max) {
            cur_fail(c);
            return false;
        }
        digits++;
        cur_skip(c, 1);
    }
    if (!digits) {
        cur_fail(c);
    }
    *v = n;
    return digits > 0;
}

bool gtid_read_uuid(struct cur *c, uint8_t uuid[16])
{
    bool dashes = cur_left(c) > 8 && c->p[8] == '-';
    for (size_t i = 0; i < 16; i++) {
        if (dashes && (i == 4 || i == 6 || i == 8 || i == 10) && cur_u8(c) != '-') {
            cur_fail(c);
        }
        int high = hex_digit(cur_u8(c));
        int low = hex_digit(cur_u8(c));
        if (high < 0 || low < 0) {
            cur_fail(c);
            return false;
        }
        uuid[i] = (uint8_t)(high << 4 | low);
    }
    return cur_ok(c);
}

static bool is_tag_char(char ch, size_t at)
{
    return (ch >= 'a' && ch <= 'z') || ch == '_' || (at > 0 && ch >= '0' && ch <= '9');
}

bool gtid_tag_ok(const char *tag)
{
    size_t n = 0;
    while (n <= GTID_TAG_MAX && tag[n] && is_tag_char(tag[n], n)) {
        n++;
    }
    return n > 0 && n <= GTID_TAG_MAX && !tag[n];
}

bool gtid_read_tag(struct cur *c, char tag[GTID_TAG_MAX + 1])
{
    size_t n = 0;
    memset(tag, 0, GTID_TAG_MAX + 1);
    while (cur_left(c)) {
        char ch = (char)*c->p;
        if (ch >= 'A' && ch <= 'Z') {
            ch = (char)(ch - 'A' + 'a');
        }
        if (!is_tag_char(ch, n)) {
            break;
        }
        if (n == GTID_TAG_MAX) {
            cur_fail(c);
            return false;
        }
        tag[n++] = ch;
        cur_skip(c, 1);
    }
    if (!n) {
        cur_fail(c);
    }
    return n > 0;
}

static bool skip_char(struct cur *c, char ch)
{
    if (cur_u8(c) != (uint8_t)ch) {
        cur_fail(c);
    }
    return cur_ok(c);
}

bool gtid_read_mariadb(struct cur *c, struct gtid_pair *pair)
{
    uint64_t domain = 0, server = 0;
    if (!gtid_read_number(c, UINT32_MAX, &domain) || !skip_char(c, '-') ||
        !gtid_read_number(c, UINT32_MAX, &server) || !skip_char(c, '-') ||
        !gtid_read_number(c, UINT64_MAX, &pair->seq)) {
        return false;
    }
    pair->domain = (uint32_t)domain;
    pair->server = (uint32_t)server;
    return true;
}

/* ---- varint ---- */

uint64_t gtid_read_varint(struct cur *c)
{
    uint8_t first = cur_u8(c);
    size_t more = 0;
    while (more < 8 && (first >> more & 1)) {
        more++;
    }
    if (more == 8) {
        return cur_u64(c);
    }
    uint64_t low = more == 7 ? 0 : (uint64_t)first >> (more + 1);
    return more ? low | cur_le(c, more) << (7 - more) : low;
}

void gtid_write_varint(struct buf *out, uint64_t v)
{
    size_t more = 0;
    while (more < 8 && v >> (7 * (more + 1))) {
        more++;
    }
    if (more == 8) {
        buf_u8(out, 0xff);
        buf_u64(out, v);
        return;
    }
    uint64_t whole = v << (more + 1) | ((UINT64_C(1) << more) - 1);
    for (size_t i = 0; i <= more; i++) {
        buf_u8(out, (uint8_t)(whole >> (8 * i)));
    }
}

/* ---- one GTID ---- */

const char *flavour_name(enum flavour flavour)
{
    return flavour == FLAVOUR_MYSQL ? "MySQL" : flavour == FLAVOUR_MARIADB ? "MariaDB" : "none";
}

bool gtid_equal(const struct gtid *a, const struct gtid *b)
{
    return a->flavour == b->flavour && a->gno == b->gno && a->domain == b->domain &&
           a->server == b->server && !memcmp(a->uuid, b->uuid, sizeof a->uuid) &&
           !strcmp(a->tag, b->tag);
}

void uuid_make(uint8_t random[16], char text[UUID_TEXT_SIZE])
{
    random[6] = (uint8_t)((random[6] & 0x0f) | 0x40);
    random[8] = (uint8_t)((random[8] & 0x3f) | 0x80);
    uuid_text(random, text);
}

void uuid_text(const uint8_t uuid[16], char text[UUID_TEXT_SIZE])
{
    static const char digits[] = "0123456789abcdef";
    size_t n = 0;
    for (size_t i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10) {
            text[n++] = '-';
        }
        text[n++] = digits[uuid[i] >> 4];
        text[n++] = digits[uuid[i] & 15];
    }
    text[n] = 0;
}

int uuid_parse(uint8_t uuid[16], const char *text)
{
    struct cur c = cur_of(text, strlen(text));
    return gtid_read_uuid(&c, uuid) && cur_done(&c) ? 0 : E_INVALID;
}

void gtid_text(const struct gtid *gtid, char *text, size_t size)
{
    char uuid[UUID_TEXT_SIZE];
    if (gtid->flavour == FLAVOUR_MYSQL) {
        uuid_text(gtid->uuid, uuid);
        snprintf(text, size, "%s:%s%s%" PRIu64, uuid, gtid->tag, gtid->tag[0] ? ":" : "",
                 gtid->gno);
    } else if (gtid->flavour == FLAVOUR_MARIADB) {
        snprintf(text, size, "%" PRIu32 "-%" PRIu32 "-%" PRIu64, gtid->domain, gtid->server,
                 gtid->gno);
    } else {
        snprintf(text, size, "ANONYMOUS");
    }
}

static void read_mysql_gtid(struct cur *c, struct gtid *gtid)
{
    if (!gtid_read_uuid(c, gtid->uuid) || !skip_char(c, ':')) {
        return;
    }
    if (cur_peek_u8(c) < '0' || cur_peek_u8(c) > '9') {
        if (!gtid_read_tag(c, gtid->tag) || !skip_char(c, ':')) {
            return;
        }
    }
    if (gtid_read_number(c, GTID_GNO_MAX, &gtid->gno) && gtid->gno == 0) {
        cur_fail(c);
    }
}

int gtid_parse(struct gtid *gtid, enum flavour flavour, const char *text, struct errmsg *em)
{
    struct gtid g = {.flavour = flavour};
    struct gtid_pair pair = {};
    struct cur c = cur_of(text, strlen(text));
    if (flavour == FLAVOUR_MYSQL) {
        read_mysql_gtid(&c, &g);
    } else if (flavour == FLAVOUR_MARIADB && gtid_read_mariadb(&c, &pair)) {
        g.domain = pair.domain;
        g.server = pair.server;
        g.gno = pair.seq;
    } else {
        cur_fail(&c);
    }
    if (!cur_done(&c)) {
        return err_set(em, E_INVALID, "'%.80s' is not a %s GTID", text, flavour_name(flavour));
    }
    *gtid = g;
    return 0;
}

/* ---- sets ---- */

static const struct gtid_set_ops *ops_of(const struct gtid_set *set)
{
    return set->flavour == FLAVOUR_MYSQL ? &gtid_mysql_ops : &gtid_mariadb_ops;
}

struct gtid_set *gtid_set_new(enum flavour flavour)
{
    CHECK(flavour == FLAVOUR_MYSQL || flavour == FLAVOUR_MARIADB);
    return MEM_NEW(struct gtid_set, .flavour = flavour);
}

void gtid_set_free(struct gtid_set *set)
{
    if (set) {
        gtid_set_clear(set);
        mem_free(set);
    }
}

struct gtid_set *gtid_set_copy(const struct gtid_set *set)
{
    struct gtid_set *copy = gtid_set_new(set->flavour);
    ops_of(set)->copy(copy, set);
    return copy;
}

void gtid_set_clear(struct gtid_set *set)
{
    ops_of(set)->clear(set);
    CHECK(set->total == 0);
}

enum flavour gtid_set_flavour(const struct gtid_set *set)
{
    return set->flavour;
}

bool gtid_set_is_empty(const struct gtid_set *set)
{
    return set->total == 0;
}

bool gtid_set_equal(const struct gtid_set *a, const struct gtid_set *b)
{
    return a->flavour == b->flavour && a->total == b->total && ops_of(a)->equal(a, b);
}

uint64_t gtid_set_count(const struct gtid_set *set)
{
    uint64_t sum = set->flavour == FLAVOUR_MARIADB ? set->total : 0;
    for (size_t i = 0; i < set->sid_count; i++) {
        for (size_t k = 0; k < set->sids[i].count; k++) {
            uint64_t n = set->sids[i].at[k].end - set->sids[i].at[k].start;
            if (ckd_add(&sum, sum, n)) {
                return UINT64_MAX;
            }
        }
    }
    return sum;
}

size_t gtid_set_intervals(const struct gtid_set *set)
{
    return set->total;
}

int gtid_set_add(struct gtid_set *set, const struct gtid *gtid)
{
    return gtid->flavour == set->flavour ? ops_of(set)->add(set, gtid) : E_INVALID;
}

bool gtid_set_contains(const struct gtid_set *set, const struct gtid *gtid)
{
    return gtid->flavour == set->flavour && ops_of(set)->contains(set, gtid);
}

int gtid_set_union(struct gtid_set *to, const struct gtid_set *other)
{
    if (to->flavour != other->flavour) {
        return E_INVALID;
    }
    return to == other || !other->total ? 0 : ops_of(to)->unite(to, other);
}

[[nodiscard]] static int set_keep(struct gtid_set *to, const struct gtid_set *other,
                                  enum gtid_keep what)
{
    if (to->flavour != other->flavour) {
        return E_INVALID;
    }
    ops_of(to)->keep(to, other, what);
    return 0;
}

int gtid_set_subtract(struct gtid_set *to, const struct gtid_set *other)
{
    return set_keep(to, other, GTID_KEEP_LACKING);
}

int gtid_set_intersect(struct gtid_set *to, const struct gtid_set *other)
{
    return set_keep(to, other, GTID_KEEP_COMMON);
}

int gtid_set_keep_related(struct gtid_set *set, const struct gtid_set *other)
{
    return set_keep(set, other, GTID_KEEP_RELATED);
}

bool gtid_set_subset(const struct gtid_set *a, const struct gtid_set *b)
{
    return a->flavour == b->flavour && ops_of(a)->subset(a, b);
}

int gtid_set_parse(struct gtid_set *set, const char *text, size_t n, struct errmsg *em)
{
    struct cur c = cur_of(text, n);
    gtid_set_clear(set);
    int rc = ops_of(set)->parse(set, &c, em);
    if (rc) {
        gtid_set_clear(set);
        if (rc == E_INVALID) {
            size_t at = (size_t)(c.p - (const uint8_t *)text);
            return err_set(em, rc, "malformed %s GTID set, near character %zu",
                           flavour_name(set->flavour), at + 1);
        }
    }
    return rc;
}

void gtid_set_print(const struct gtid_set *set, struct buf *out)
{
    ops_of(set)->print(set, GTID_TEXT_STANDARD, out);
}

void gtid_set_print_position(const struct gtid_set *set, struct buf *out)
{
    ops_of(set)->print(set, GTID_TEXT_POSITION, out);
}

void gtid_set_print_lines(const struct gtid_set *set, struct buf *out)
{
    ops_of(set)->print(set, GTID_TEXT_LINES, out);
}

void gtid_set_encode(const struct gtid_set *set, struct buf *out)
{
    ops_of(set)->encode(set, out);
}

int gtid_set_decode(struct gtid_set *set, struct cur *c, struct errmsg *em)
{
    gtid_set_clear(set);
    int rc = ops_of(set)->decode(set, c, em);
    if (rc) {
        gtid_set_clear(set);
    }
    return rc;
}

/* ---- missing transactions ---- */

/* Does the server have the newest GTID of `held` in this domain? Then it also has everything before
 * that, even if `has` lacks some pairs: the binlog of a server that was built from a backup does
 * not know the older servers. */
static bool has_end_of_held(const struct gtid_set *held, const struct gtid_set *has,
                            const struct gtid_set *applied, uint32_t domain)
{
    struct gtid end, at;
    return gtid_set_newest(held, domain, &end) &&
           (gtid_set_contains(has, &end) ||
            (gtid_set_newest(applied, domain, &at) && gtid_equal(&end, &at)));
}

struct gtid_set *gtid_set_of_uuid(const struct gtid_set *set, const char *uuid)
{
    struct gtid one = {.flavour = FLAVOUR_MYSQL, .gno = 1};
    LOCAL_GTIDS(related) = gtid_set_new(FLAVOUR_MYSQL);
    struct gtid_set *own = gtid_set_copy(set);
    if (uuid_parse(one.uuid, uuid) || gtid_set_add(related, &one) ||
        gtid_set_keep_related(own, related)) {
        gtid_set_clear(own);
    }
    return own;
}

struct gtid_set *gtid_lacking(const struct gtid_set *held, const struct gtid_set *has,
                              const struct gtid_set *applied)
{
    struct gtid_set *lacking = gtid_set_copy(held);
    struct gtid pair;
    size_t at = 0;
    /* if the flavours differ, this fails and all of `held` counts as missing */
    (void)gtid_set_subtract(lacking, has);
    if (gtid_set_flavour(held) != FLAVOUR_MARIADB || !applied) {
        return lacking;
    }
    struct gtid_set *left = gtid_set_new(FLAVOUR_MARIADB);
    while (gtid_set_next(lacking, &at, &pair, nullptr)) {
        if (!has_end_of_held(held, has, applied, pair.domain)) {
            (void)gtid_set_add(left, &pair); /* cannot fail: the pair was in a set before */
        }
    }
    gtid_set_free(lacking);
    return left;
}

struct gtid_set *gtid_position_within(const struct gtid_set *applied, const struct gtid_set *held)
{
    struct gtid_set *within = applied ? gtid_set_new(FLAVOUR_MARIADB) : nullptr;
    struct gtid pair, end;
    for (size_t at = 0; applied && gtid_set_next(applied, &at, &pair, nullptr);) {
        bool is_beyond = gtid_set_newest(held, pair.domain, &end) && pair.gno > end.gno;
        (void)gtid_set_add(within, is_beyond ? &end : &pair);
    }
    return within;
}

bool gtid_brings_more(const struct gtid_set *held, const struct gtid_set *has)
{
    struct gtid pair;
    size_t at = 0;
    bool newest;
    if (gtid_set_flavour(has) != FLAVOUR_MARIADB) {
        return !gtid_set_subset(has, held);
    }
    while (gtid_set_next(has, &at, &pair, &newest)) {
        if (newest && !gtid_set_contains(held, &pair)) {
            return true;
        }
    }
    return false;
}

/* MariaDB: the first sequence number of this (domain, server) pair that `has` lacks. All servers of
 * a domain continue the same numbers. So if `has` does not know the pair's server, that server
 * began after the lower numbers that `has` knows in the domain. */
static uint64_t pair_first_lacking(const struct gtid_set *has, const struct gtid *pair)
{
    struct gtid other;
    uint64_t before = 0;
    size_t at = 0;
    if (gtid_set_last(has, pair->domain, pair->server, &other) && other.gno < pair->gno) {
        return other.gno + 1;
    }
    while (gtid_set_next(has, &at, &other, nullptr)) {
        if (other.domain == pair->domain && other.gno < pair->gno && other.gno > before) {
            before = other.gno;
        }
    }
    return before + 1;
}

uint64_t gtid_lacking_count(const struct gtid_set *lacking, const struct gtid_set *has)
{
    struct gtid pair;
    uint64_t n = 0;
    size_t at = 0;
    if (gtid_set_flavour(lacking) != FLAVOUR_MARIADB) {
        return gtid_set_count(lacking);
    }
    while (gtid_set_next(lacking, &at, &pair, nullptr)) {
        uint64_t more = pair.gno - pair_first_lacking(has, &pair) + 1;
        if (ckd_add(&n, n, more)) {
            return UINT64_MAX;
        }
    }
    return n;
}

bool gtid_lacking_is_known(const struct gtid_set *lacking, const struct gtid_set *has)
{
    struct gtid pair, last;
    size_t at = 0;
    while (gtid_set_flavour(lacking) == FLAVOUR_MARIADB &&
           gtid_set_next(lacking, &at, &pair, nullptr)) {
        if (!gtid_set_last(has, pair.domain, pair.server, &last)) {
            return false;
        }
    }
    return true;
}

static void print_lacking_pairs(const struct gtid_set *lacking, const struct gtid_set *has,
                                struct buf *out)
{
    struct gtid pair;
    size_t at = 0;
    const char *comma = "";
    while (gtid_set_next(lacking, &at, &pair, nullptr)) {
        uint64_t first = pair_first_lacking(has, &pair);
        buf_str(out, comma);
        if (first < pair.gno) {
            buf_printf(out, "%" PRIu32 "-%" PRIu32 "-%" PRIu64 " to ", pair.domain, pair.server,
                       first);
        }
        buf_printf(out, "%" PRIu32 "-%" PRIu32 "-%" PRIu64, pair.domain, pair.server, pair.gno);
        comma = ", ";
    }
}

void gtid_lacking_print(const struct gtid_set *lacking, const struct gtid_set *has, size_t max,
                        struct buf *out)
{
    LOCAL_BUF(text, 1u << 30);
    if (gtid_set_flavour(lacking) == FLAVOUR_MARIADB) {
        print_lacking_pairs(lacking, has, &text);
    } else {
        gtid_set_print(lacking, &text);
    }
    buf_bytes(out, text.data, text.len < max ? text.len : max);
    if (text.len > max) {
        buf_str(out, "...");
    }
}

bool gtid_next_cut(const char **text, struct gtid *first, uint64_t *last)
{
    int n = 0;
    *first = (struct gtid){.flavour = FLAVOUR_MARIADB};
    int got = sscanf(*text, "%" SCNu32 "-%" SCNu32 "-%" SCNu64 "..%" SCNu64 "%n", &first->domain,
                     &first->server, &first->gno, last, &n);
    *text += n + ((*text)[n] == ',');
    return got == 4;
}

struct gtid_set *gtid_find_cut(const char *cuts, const struct gtid_set *has)
{
    struct gtid first, own;
    uint64_t last;
    if (!cuts) {
        return nullptr;
    }
    LOCAL_GTIDS(found) = gtid_set_new(gtid_set_flavour(has));
    if (gtid_set_flavour(has) == FLAVOUR_MYSQL) {
        (void)gtid_set_parse(found, cuts, strlen(cuts), nullptr);
        (void)gtid_set_intersect(found, has);
    }
    while (gtid_set_flavour(has) == FLAVOUR_MARIADB && gtid_next_cut(&cuts, &first, &last)) {
        if (gtid_set_last(has, first.domain, first.server, &own) && own.gno >= first.gno &&
            own.gno <= last) {
            (void)gtid_set_add(found, &own);
        }
    }
    return gtid_set_is_empty(found) ? nullptr : gtid_set_copy(found);
}
