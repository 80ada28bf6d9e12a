/* gtid_mysql.c: MySQL's GTID sets as sorted intervals.
 *
 * Happy path: transactions come in order, so adding one extends the last interval. Sets from text
 * or bytes are read without sorting and sorted once at the end. So a peer cannot make this slow by
 * listing the parts in an unusual order. Union, subtract and intersect go through both sets once.
 * Failure modes: more than GTID_SET_MAX intervals are E_TOOBIG. After invalid text or bytes, the
 * set is empty. */
#include "protocol/binlog/gtid_set.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdlib.h>
#include <string.h>

/* ---- sids ---- */

static int compare_sids(const void *a, const void *b)
{
    const struct gtid_sid *x = a, *y = b;
    int order = memcmp(x->uuid, y->uuid, sizeof x->uuid);
    return order ? order : strcmp(x->tag, y->tag);
}

/* Index of this (uuid, tag), or the index where it must be inserted. */
static size_t sid_place(const struct gtid_set *set, const struct gtid_sid *key, bool *found)
{
    size_t at = gtid_place(set->sids, set->sid_count, sizeof *key, key, compare_sids);
    *found = at < set->sid_count && !compare_sids(&set->sids[at], key);
    return at;
}

static void sid_init(struct gtid_sid *sid, const uint8_t uuid[16], const char *tag)
{
    *sid = (struct gtid_sid){.at = nullptr};
    memcpy(sid->uuid, uuid, sizeof sid->uuid);
    memcpy(sid->tag, tag, strlen(tag));
}

static struct gtid_sid *sid_insert(struct gtid_set *set, size_t at, const struct gtid_sid *key)
{
    gtid_grow(&set->sids, set->sid_count, &set->sid_cap, sizeof *set->sids);
    memmove(&set->sids[at + 1], &set->sids[at], (set->sid_count - at) * sizeof *set->sids);
    set->sids[at] = *key;
    set->sid_count++;
    return &set->sids[at];
}

static void sid_push(struct gtid_sid *sid, uint64_t start, uint64_t end)
{
    gtid_grow(&sid->at, sid->count, &sid->cap, sizeof *sid->at);
    sid->at[sid->count++] = (struct gtid_interval){start, end};
}

static int compare_end(const void *interval, const void *n)
{
    const struct gtid_interval *x = interval;
    return x->end < *(const uint64_t *)n ? -1 : 1;
}

/* Index of the first interval whose `end` is n or higher. Either n is in that interval or extends
 * it, or a new interval for n must be inserted before it. */
static size_t interval_place(const struct gtid_sid *sid, uint64_t n)
{
    if (!sid->count || sid->at[sid->count - 1].end < n) {
        return sid->count;
    }
    return gtid_place(sid->at, sid->count, sizeof *sid->at, &n, compare_end);
}

/* ---- putting in order ---- */

static int compare_intervals(const void *a, const void *b)
{
    const struct gtid_interval *x = a, *y = b;
    return x->start < y->start ? -1 : x->start > y->start;
}

static bool in_order(const struct gtid_sid *sid)
{
    for (size_t i = 1; i < sid->count; i++) {
        if (sid->at[i].start <= sid->at[i - 1].end) {
            return false;
        }
    }
    return true;
}

/* Sorts the intervals and joins those that overlap or touch. */
static void sid_normalize(struct gtid_sid *sid)
{
    if (in_order(sid)) {
        return;
    }
    qsort(sid->at, sid->count, sizeof *sid->at, compare_intervals);
    size_t kept = 0;
    for (size_t i = 1; i < sid->count; i++) {
        if (sid->at[i].start <= sid->at[kept].end) {
            if (sid->at[i].end > sid->at[kept].end) {
                sid->at[kept].end = sid->at[i].end;
            }
        } else {
            sid->at[++kept] = sid->at[i];
        }
    }
    sid->count = kept + 1;
}

/* Sorts the (uuid, tag) entries, joins equal ones, removes those without intervals, and counts the
 * intervals. */
static void set_normalize(struct gtid_set *set)
{
    size_t sorted = 1;
    while (sorted < set->sid_count &&
           compare_sids(&set->sids[sorted - 1], &set->sids[sorted]) <= 0) {
        sorted++;
    }
    if (sorted < set->sid_count) {
        qsort(set->sids, set->sid_count, sizeof *set->sids, compare_sids);
    }
    size_t kept = 0;
    for (size_t i = 0; i < set->sid_count; i++) {
        struct gtid_sid *sid = &set->sids[i];
        if (!sid->count) {
            mem_free(sid->at);
        } else if (kept && !compare_sids(&set->sids[kept - 1], sid)) {
            for (size_t k = 0; k < sid->count; k++) {
                sid_push(&set->sids[kept - 1], sid->at[k].start, sid->at[k].end);
            }
            mem_free(sid->at);
        } else {
            set->sids[kept++] = *sid;
        }
    }
    set->sid_count = kept;
    set->total = 0;
    for (size_t i = 0; i < kept; i++) {
        sid_normalize(&set->sids[i]);
        set->total += set->sids[i].count;
    }
}

/* ---- one set ---- */

static void mysql_clear(struct gtid_set *set)
{
    for (size_t i = 0; i < set->sid_count; i++) {
        mem_free(set->sids[i].at);
    }
    mem_free(set->sids);
    *set = (struct gtid_set){.flavour = FLAVOUR_MYSQL};
}

static void sid_append_copy(struct gtid_set *to, const struct gtid_sid *from)
{
    struct gtid_sid *sid = sid_insert(to, to->sid_count, from);
    sid->at = mem_dup(from->at, from->count * sizeof *from->at);
    sid->cap = sid->count;
    to->total += sid->count;
}

static void mysql_copy(struct gtid_set *to, const struct gtid_set *from)
{
    for (size_t i = 0; i < from->sid_count; i++) {
        sid_append_copy(to, &from->sids[i]);
    }
}

static bool mysql_equal(const struct gtid_set *a, const struct gtid_set *b)
{
    if (a->sid_count != b->sid_count) {
        return false;
    }
    for (size_t i = 0; i < a->sid_count; i++) {
        const struct gtid_sid *x = &a->sids[i], *y = &b->sids[i];
        if (compare_sids(x, y) || x->count != y->count ||
            memcmp(x->at, y->at, x->count * sizeof *x->at)) {
            return false;
        }
    }
    return true;
}

/* Adds one number to the sorted intervals. */
static void sid_add(struct gtid_set *set, struct gtid_sid *sid, uint64_t n)
{
    size_t at = interval_place(sid, n);
    struct gtid_interval *here = at < sid->count ? &sid->at[at] : nullptr;
    if (!here || n + 1 < here->start) {
        sid_push(sid, 0, 0);
        memmove(&sid->at[at + 1], &sid->at[at], (sid->count - 1 - at) * sizeof *sid->at);
        sid->at[at] = (struct gtid_interval){n, n + 1};
        set->total++;
    } else if (n + 1 == here->start) {
        here->start = n;
    } else if (n == here->end) {
        here->end = n + 1;
        if (at + 1 < sid->count && here[1].start == here->end) {
            here->end = here[1].end;
            memmove(here + 1, here + 2, (sid->count - at - 2) * sizeof *here);
            sid->count--;
            set->total--;
        }
    }
}

bool gtid_is_valid(const struct gtid *gtid)
{
    return gtid->flavour == FLAVOUR_MARIADB ||
           (gtid->flavour == FLAVOUR_MYSQL && gtid->gno > 0 && gtid->gno <= GTID_GNO_MAX &&
            (!gtid->tag[0] || gtid_tag_ok(gtid->tag)));
}

[[nodiscard]] static int mysql_add(struct gtid_set *set, const struct gtid *gtid)
{
    if (!gtid_is_valid(gtid)) {
        return E_INVALID;
    }
    if (set->total >= GTID_SET_MAX) {
        return E_TOOBIG;
    }
    struct gtid_sid key;
    bool found;
    sid_init(&key, gtid->uuid, gtid->tag);
    size_t at = sid_place(set, &key, &found);
    sid_add(set, found ? &set->sids[at] : sid_insert(set, at, &key), gtid->gno);
    return 0;
}

uint64_t gtid_set_gap(const struct gtid_set *set, const struct gtid *gtid)
{
    /* has no intervals, so it can be used instead if the set lacks this (uuid, tag) */
    struct gtid_sid key;
    bool found;
    sid_init(&key, gtid->uuid, gtid->tag);
    size_t place = sid_place(set, &key, &found);
    const struct gtid_sid *sid = found ? &set->sids[place] : &key;
    size_t at = interval_place(sid, gtid->gno + 1);
    if (at == sid->count) {
        return UINT64_MAX;
    }
    return sid->at[at].start <= gtid->gno ? 0 : sid->at[at].start - gtid->gno;
}

bool gtid_lacking_is_gap(const struct gtid_set *lacking, const struct gtid_set *has)
{
    for (size_t i = 0; lacking->flavour == FLAVOUR_MYSQL && i < lacking->sid_count; i++) {
        const struct gtid_sid *sid = &lacking->sids[i];
        struct gtid first = {.flavour = FLAVOUR_MYSQL, .gno = sid->at[0].start};
        memcpy(first.uuid, sid->uuid, sizeof first.uuid);
        memcpy(first.tag, sid->tag, sizeof first.tag);
        if (gtid_set_gap(has, &first) != UINT64_MAX) {
            return true;
        }
    }
    return false;
}

static bool mysql_contains(const struct gtid_set *set, const struct gtid *gtid)
{
    return gtid->gno < UINT64_MAX && gtid_set_gap(set, gtid) == 0;
}

/* ---- two sets ---- */

/* Writes the union of a and b to `out`, which must be empty. The intervals come in order of their
 * start, so only the last one in `out` can be extended. */
static void intervals_unite(struct gtid_sid *out, const struct gtid_sid *a,
                            const struct gtid_sid *b)
{
    size_t i = 0, k = 0;
    while (i < a->count || k < b->count) {
        bool from_a = k == b->count || (i < a->count && a->at[i].start <= b->at[k].start);
        struct gtid_interval next = from_a ? a->at[i++] : b->at[k++];
        struct gtid_interval *last = out->count ? &out->at[out->count - 1] : nullptr;
        if (last && next.start <= last->end) {
            last->end = next.end > last->end ? next.end : last->end;
        } else {
            sid_push(out, next.start, next.end);
        }
    }
}

/* Replaces the intervals of `sid` by what combine() makes of them and the intervals of `other`. */
static void sid_combine(struct gtid_sid *sid, const struct gtid_sid *other,
                        void (*combine)(struct gtid_sid *, const struct gtid_sid *,
                                        const struct gtid_sid *))
{
    struct gtid_sid made = *sid;
    made.at = nullptr;
    made.count = made.cap = 0;
    combine(&made, sid, other);
    mem_free(sid->at);
    *sid = made;
}

/* Adds an interval after the last one, which is the usual case when a log is read. Returns false,
 * and adds nothing, if the interval begins before the end of the last one. */
[[nodiscard]] static bool sid_append(struct gtid_set *set, struct gtid_sid *sid,
                                     const struct gtid_interval *more)
{
    struct gtid_interval *last = &sid->at[sid->count - 1];
    if (more->start < last->end) {
        return false;
    }
    if (more->start == last->end) {
        last->end = more->end;
    } else {
        sid_push(sid, more->start, more->end);
        set->total++;
    }
    return true;
}

[[nodiscard]] static int mysql_unite(struct gtid_set *to, const struct gtid_set *other)
{
    if (other->total > GTID_SET_MAX - to->total) {
        return E_TOOBIG; /* a cautious check: an interval that is in both sets counts twice */
    }
    if (other->total == 1) {
        bool found;
        size_t at = sid_place(to, &other->sids[0], &found);
        if (found && sid_append(to, &to->sids[at], &other->sids[0].at[0])) {
            return 0;
        }
    }
    struct gtid_set added = {.flavour = FLAVOUR_MYSQL};
    for (size_t i = 0; i < other->sid_count; i++) {
        bool found;
        size_t at = sid_place(to, &other->sids[i], &found);
        if (found) {
            sid_combine(&to->sids[at], &other->sids[i], intervals_unite);
        } else {
            sid_append_copy(&added, &other->sids[i]);
        }
    }
    for (size_t i = 0; i < added.sid_count; i++) {
        sid_insert(to, to->sid_count, &added.sids[i]); /* `to` owns the intervals now */
    }
    mem_free(added.sids);
    set_normalize(to);
    return 0;
}

/* Writes the numbers that are in a but not in b to `out`, which must be empty. */
static void intervals_subtract(struct gtid_sid *out, const struct gtid_sid *a,
                               const struct gtid_sid *b)
{
    size_t k = 0;
    for (size_t i = 0; i < a->count; i++) {
        uint64_t start = a->at[i].start;
        uint64_t end = a->at[i].end;
        while (k < b->count && b->at[k].end <= start) {
            k++;
        }
        for (size_t j = k; j < b->count && b->at[j].start < end && start < end; j++) {
            if (b->at[j].start > start) {
                sid_push(out, start, b->at[j].start);
            }
            start = b->at[j].end;
            k = j;
        }
        if (start < end) {
            sid_push(out, start, end);
        }
    }
}

static void intervals_intersect(struct gtid_sid *out, const struct gtid_sid *a,
                                const struct gtid_sid *b)
{
    size_t i = 0, k = 0;
    while (i < a->count && k < b->count) {
        uint64_t start = a->at[i].start > b->at[k].start ? a->at[i].start : b->at[k].start;
        uint64_t end = a->at[i].end < b->at[k].end ? a->at[i].end : b->at[k].end;
        if (start < end) {
            sid_push(out, start, end);
        }
        if (a->at[i].end < b->at[k].end) {
            i++;
        } else {
            k++;
        }
    }
}

/* Does the set have this uuid, with any tag? A uuid without a tag sorts before the same uuid with a
 * tag. So sid_place finds the first entry with that uuid. */
static bool has_uuid(const struct gtid_set *set, const uint8_t uuid[16])
{
    struct gtid_sid key;
    bool found;
    sid_init(&key, uuid, "");
    size_t at = sid_place(set, &key, &found);
    return at < set->sid_count && memcmp(set->sids[at].uuid, uuid, sizeof key.uuid) == 0;
}

static void mysql_keep(struct gtid_set *to, const struct gtid_set *other, enum gtid_keep what)
{
    static const struct gtid_sid none;
    for (size_t i = 0; i < to->sid_count; i++) {
        struct gtid_sid *sid = &to->sids[i];
        if (what == GTID_KEEP_RELATED) {
            sid->count = has_uuid(other, sid->uuid) ? sid->count : 0;
            continue;
        }
        bool found;
        size_t at = sid_place(other, sid, &found);
        sid_combine(sid, found ? &other->sids[at] : &none,
                    what == GTID_KEEP_LACKING ? intervals_subtract : intervals_intersect);
    }
    set_normalize(to);
}

static bool intervals_within(const struct gtid_sid *a, const struct gtid_sid *b)
{
    size_t k = 0;
    for (size_t i = 0; i < a->count; i++) {
        while (k < b->count && b->at[k].end < a->at[i].end) {
            k++;
        }
        if (k == b->count || b->at[k].start > a->at[i].start) {
            return false;
        }
    }
    return true;
}

static bool mysql_subset(const struct gtid_set *a, const struct gtid_set *b)
{
    for (size_t i = 0; i < a->sid_count; i++) {
        bool found;
        size_t at = sid_place(b, &a->sids[i], &found);
        if (!found || !intervals_within(&a->sids[i], &b->sids[at])) {
            return false;
        }
    }
    return true;
}

int gtid_set_add_range(struct gtid_set *set, const struct gtid *gtid, uint64_t n)
{
    struct gtid_interval interval = {gtid->gno, gtid->gno + n};
    if (n == 1 || !gtid_is_valid(gtid)) {
        return gtid_set_add(set, gtid);
    }
    CHECK(gtid->flavour == FLAVOUR_MYSQL && set->flavour == FLAVOUR_MYSQL && n > 0);
    struct gtid_sid sid;
    sid_init(&sid, gtid->uuid, gtid->tag);
    sid.at = &interval;
    sid.count = 1;
    return mysql_unite(set, &(struct gtid_set){.sids = &sid, .sid_count = 1, .total = 1});
}

/* ---- text ---- */

/* Reads what follows the uuid, such as ":1-3 : tag : 5", up to a comma or the end. */
[[nodiscard]] static int parse_intervals(struct gtid_set *set, struct cur *c,
                                         const uint8_t uuid[16], struct errmsg *em)
{
    char tag[GTID_TAG_MAX + 1] = "";
    struct gtid_sid key, *sid = nullptr;
    while (cur_peek_u8(c) == ':') {
        uint64_t first, last;
        cur_skip(c, 1);
        gtid_skip_blanks(c);
        if (cur_peek_u8(c) < '0' || cur_peek_u8(c) > '9') {
            if (!gtid_read_tag(c, tag)) {
                return E_INVALID;
            }
            gtid_skip_blanks(c);
            if (cur_peek_u8(c) != ':') {
                return E_INVALID; /* a tag without a number */
            }
            sid = nullptr;
            continue;
        }
        if (!gtid_read_number(c, GTID_GNO_MAX, &first)) {
            return E_INVALID;
        }
        last = first;
        gtid_skip_blanks(c);
        if (cur_peek_u8(c) == '-') {
            cur_skip(c, 1);
            gtid_skip_blanks(c);
            if (!gtid_read_number(c, GTID_GNO_MAX, &last)) {
                return E_INVALID;
            }
            gtid_skip_blanks(c);
        }
        if (first == 0 || last < first) {
            return E_INVALID;
        }
        if (!sid) {
            sid_init(&key, uuid, tag);
            sid = sid_insert(set, set->sid_count, &key);
        }
        if (set->total++ >= GTID_SET_MAX) {
            return err_set(em, E_TOOBIG, "GTID set of more than %d intervals", GTID_SET_MAX);
        }
        sid_push(sid, first, last + 1);
    }
    return 0;
}

[[nodiscard]] static int mysql_parse(struct gtid_set *set, struct cur *c, struct errmsg *em)
{
    gtid_skip_blanks(c);
    while (cur_left(c)) {
        uint8_t uuid[16];
        if (!gtid_read_uuid(c, uuid)) {
            return E_INVALID;
        }
        gtid_skip_blanks(c);
        if (cur_peek_u8(c) != ':') {
            return E_INVALID;
        }
        int rc = parse_intervals(set, c, uuid, em);
        if (rc) {
            return rc;
        }
        if (!cur_left(c)) {
            break;
        }
        if (cur_u8(c) != ',') {
            return E_INVALID;
        }
        gtid_skip_blanks(c); /* MySQL allows a comma at the very end too */
    }
    set_normalize(set);
    return 0;
}

/* printf would take twenty times as long, and a node prints sets with thousands of intervals. */
static void print_number(struct buf *out, char before, uint64_t n)
{
    char text[24], *end = text + sizeof text, *p = end;
    do {
        *--p = (char)('0' + n % 10);
        n /= 10;
    } while (n);
    *--p = before;
    buf_bytes(out, p, (size_t)(end - p));
}

static void mysql_print(const struct gtid_set *set, enum gtid_text_form form, struct buf *out)
{
    for (size_t i = 0; i < set->sid_count; i++) {
        const struct gtid_sid *sid = &set->sids[i];
        if (!i || memcmp(sid->uuid, sid[-1].uuid, sizeof sid->uuid)) {
            char uuid[UUID_TEXT_SIZE];
            uuid_text(sid->uuid, uuid);
            buf_bytes(out, ",", i > 0);
            buf_bytes(out, "\n", i > 0 && form == GTID_TEXT_LINES);
            buf_bytes(out, uuid, UUID_TEXT_SIZE - 1);
        }
        if (sid->tag[0]) {
            buf_printf(out, ":%s", sid->tag);
        }
        for (size_t k = 0; k < sid->count; k++) {
            print_number(out, ':', sid->at[k].start);
            if (sid->at[k].end - sid->at[k].start > 1) {
                print_number(out, '-', sid->at[k].end - 1);
            }
        }
    }
}

/* ---- bytes ---- */

/* SID_MIN_...: min bytes of an encoded (uuid, tag) entry. INTERVAL_SIZE: bytes of an encoded
 * interval. */
constexpr int TAGGED_FORMAT = 1;
constexpr int SID_MIN_UNTAGGED = 24;
constexpr int SID_MIN_TAGGED = 25;
constexpr int INTERVAL_SIZE = 16;

static bool has_tags(const struct gtid_set *set)
{
    for (size_t i = 0; i < set->sid_count; i++) {
        if (set->sids[i].tag[0]) {
            return true;
        }
    }
    return false;
}

static void mysql_encode(const struct gtid_set *set, struct buf *out)
{
    bool tagged = has_tags(set);
    if (tagged) {
        buf_u8(out, TAGGED_FORMAT);
        buf_u48(out, set->sid_count);
        buf_u8(out, TAGGED_FORMAT);
    } else {
        buf_u64(out, set->sid_count);
    }
    for (size_t i = 0; i < set->sid_count; i++) {
        const struct gtid_sid *sid = &set->sids[i];
        buf_bytes(out, sid->uuid, sizeof sid->uuid);
        if (tagged) {
            gtid_write_varint(out, strlen(sid->tag));
            buf_str(out, sid->tag);
        }
        buf_u64(out, sid->count);
        for (size_t k = 0; k < sid->count; k++) {
            buf_u64(out, sid->at[k].start);
            buf_u64(out, sid->at[k].end);
        }
    }
}

/* Reads one (uuid, tag) with its intervals. Appends it to `set` unless it has no intervals. */
[[nodiscard]] static int decode_sid(struct gtid_set *set, struct cur *c, bool tagged)
{
    struct gtid_sid key = {.at = nullptr};
    cur_copy(c, key.uuid, sizeof key.uuid);
    if (tagged) {
        uint64_t tag_len = gtid_read_varint(c);
        cur_text(c, tag_len, key.tag, sizeof key.tag);
        if (key.tag[0] && !gtid_tag_ok(key.tag)) {
            return E_MALFORMED;
        }
    }
    uint64_t count = cur_u64(c);
    if (!cur_ok(c) || count > cur_left(c) / INTERVAL_SIZE) {
        return E_MALFORMED;
    }
    if (count > GTID_SET_MAX - set->total) {
        return E_TOOBIG;
    }
    if (!count) {
        return 0;
    }
    struct gtid_sid *sid = sid_insert(set, set->sid_count, &key);
    uint64_t last = 0;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t start = cur_u64(c);
        uint64_t end = cur_u64(c);
        if (start <= last || end <= start || end > (uint64_t)INT64_MAX) {
            return E_MALFORMED;
        }
        sid_push(sid, start, end);
        last = end;
    }
    set->total += (size_t)count;
    return 0;
}

[[nodiscard]] static int mysql_decode(struct gtid_set *set, struct cur *c, struct errmsg *em)
{
    uint64_t head = cur_u64(c);
    bool tagged = head >> 56 == TAGGED_FORMAT;
    uint64_t count = tagged ? head >> 8 & UINT64_C(0xffffffffffff) : head;
    if (!cur_ok(c) || (tagged && (head & 0xff) != TAGGED_FORMAT) ||
        count > cur_left(c) / (tagged ? SID_MIN_TAGGED : SID_MIN_UNTAGGED)) {
        return err_set(em, E_MALFORMED, "malformed GTID set encoding");
    }
    for (uint64_t i = 0; i < count; i++) {
        int rc = decode_sid(set, c, tagged);
        if (rc == E_TOOBIG) {
            return err_set(em, rc, "GTID set of more than %d intervals", GTID_SET_MAX);
        }
        if (rc) {
            return err_set(em, rc, "malformed GTID set encoding");
        }
    }
    set_normalize(set);
    return 0;
}

const struct gtid_set_ops gtid_mysql_ops = {
    .clear = mysql_clear,
    .copy = mysql_copy,
    .equal = mysql_equal,
    .add = mysql_add,
    .contains = mysql_contains,
    .unite = mysql_unite,
    .keep = mysql_keep,
    .subset = mysql_subset,
    .parse = mysql_parse,
    .print = mysql_print,
    .encode = mysql_encode,
    .decode = mysql_decode,
};

struct gtid_set *gtid_set_of_owned(const char *text)
{
    LOCAL_STR(plain) = mem_str(text);
    struct gtid_set *set = gtid_set_new(FLAVOUR_MYSQL);
    size_t n = 0;
    while (*text) {
        if (*text == '#') {
            text += 1 + strspn(text + 1, "0123456789");
        } else {
            plain[n++] = *text++;
        }
    }
    if (gtid_set_parse(set, plain, n, nullptr)) {
        gtid_set_free(set);
        return nullptr;
    }
    return set;
}
