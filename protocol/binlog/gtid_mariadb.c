/* gtid_mariadb.c: MariaDB's GTID state: the last number of each (domain, server) pair, and the
 * server that wrote last in each domain.
 *
 * Happy path: transactions are added one after the other; a binary search finds their pair. States
 * from text or bytes are sorted once, at the end. Failure modes: more than GTID_SET_MAX pairs are
 * E_TOOBIG. After a text or bytes that cannot be read, the state is empty. */
#include "protocol/binlog/gtid_set.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* A GTID_LIST begins with its number of entries, in 28 bits. The two sizes are in bytes. */
constexpr int LIST_COUNT_BITS = 28;
constexpr int LIST_ENTRY_SIZE = 16;
constexpr int LIST_EMPTY_PADDING = 2;

/* ---- finding ---- */

static int compare_pairs(const void *a, const void *b)
{
    const struct gtid_pair *x = a, *y = b;
    if (x->domain != y->domain) {
        return x->domain < y->domain ? -1 : 1;
    }
    return x->server < y->server ? -1 : x->server > y->server;
}

static int compare_domains(const void *a, const void *b)
{
    const struct gtid_domain *x = a, *y = b;
    return x->domain < y->domain ? -1 : x->domain > y->domain;
}

/* Index of the first pair that is not before (domain, server). */
static size_t pair_place(const struct gtid_set *set, uint32_t domain, uint32_t server)
{
    struct gtid_pair key = {.domain = domain, .server = server};
    return gtid_place(set->pairs, set->total, sizeof key, &key, compare_pairs);
}

static struct gtid_pair *pair_find(const struct gtid_set *set, uint32_t domain, uint32_t server)
{
    size_t at = pair_place(set, domain, server);
    struct gtid_pair *pair = at < set->total ? &set->pairs[at] : nullptr;
    return pair && pair->domain == domain && pair->server == server ? pair : nullptr;
}

static size_t domain_place(const struct gtid_set *set, uint32_t domain)
{
    struct gtid_domain key = {.domain = domain};
    return gtid_place(set->domains, set->domain_count, sizeof key, &key, compare_domains);
}

static struct gtid_domain *domain_find(const struct gtid_set *set, uint32_t domain)
{
    size_t at = domain_place(set, domain);
    return at < set->domain_count && set->domains[at].domain == domain ? &set->domains[at]
                                                                       : nullptr;
}

static void gtid_of(const struct gtid_pair *pair, struct gtid *gtid)
{
    *gtid = (struct gtid){.flavour = FLAVOUR_MARIADB,
                          .domain = pair->domain,
                          .server = pair->server,
                          .gno = pair->seq};
}

/* ---- one state ---- */

static void mariadb_clear(struct gtid_set *set)
{
    mem_free(set->pairs);
    mem_free(set->domains);
    *set = (struct gtid_set){.flavour = FLAVOUR_MARIADB};
}

static void mariadb_copy(struct gtid_set *to, const struct gtid_set *from)
{
    if (from->total) {
        to->pairs = mem_dup(from->pairs, from->total * sizeof *from->pairs);
        to->domains = mem_dup(from->domains, from->domain_count * sizeof *from->domains);
        to->total = to->pair_cap = from->total;
        to->domain_count = to->domain_cap = from->domain_count;
    }
}

static bool mariadb_equal(const struct gtid_set *a, const struct gtid_set *b)
{
    if (a->domain_count != b->domain_count) {
        return false;
    }
    for (size_t i = 0; i < a->total; i++) {
        const struct gtid_pair *x = &a->pairs[i], *y = &b->pairs[i];
        if (compare_pairs(x, y) || x->seq != y->seq) {
            return false;
        }
    }
    for (size_t i = 0; i < a->domain_count; i++) {
        if (a->domains[i].domain != b->domains[i].domain ||
            a->domains[i].newest != b->domains[i].newest) {
            return false;
        }
    }
    return true;
}

static void domain_set_newest(struct gtid_set *set, uint32_t domain, uint32_t server)
{
    struct gtid_domain *known = domain_find(set, domain);
    if (known) {
        known->newest = server;
        return;
    }
    size_t at = domain_place(set, domain);
    gtid_grow(&set->domains, set->domain_count, &set->domain_cap, sizeof *set->domains);
    memmove(&set->domains[at + 1], &set->domains[at],
            (set->domain_count - at) * sizeof *set->domains);
    set->domains[at] = (struct gtid_domain){domain, server};
    set->domain_count++;
}

[[nodiscard]] static int mariadb_add(struct gtid_set *set, const struct gtid *gtid)
{
    struct gtid_pair *known = pair_find(set, gtid->domain, gtid->server);
    if (known) {
        /* Take the last number, not the highest. A server's own binlog state does the same when a
         * number goes back. */
        known->seq = gtid->gno;
    } else if (set->total >= GTID_SET_MAX) {
        return E_TOOBIG;
    } else {
        size_t at = pair_place(set, gtid->domain, gtid->server);
        gtid_grow(&set->pairs, set->total, &set->pair_cap, sizeof *set->pairs);
        memmove(&set->pairs[at + 1], &set->pairs[at], (set->total - at) * sizeof *set->pairs);
        set->pairs[at] = (struct gtid_pair){gtid->domain, gtid->server, gtid->gno};
        set->total++;
    }
    domain_set_newest(set, gtid->domain, gtid->server);
    return 0;
}

static bool mariadb_contains(const struct gtid_set *set, const struct gtid *gtid)
{
    const struct gtid_pair *pair = pair_find(set, gtid->domain, gtid->server);
    return pair && pair->seq >= gtid->gno;
}

bool gtid_set_newest(const struct gtid_set *set, uint32_t domain, struct gtid *gtid)
{
    const struct gtid_domain *d = set->flavour == FLAVOUR_MARIADB ? domain_find(set, domain)
                                                                  : nullptr;
    if (!d) {
        return false;
    }
    const struct gtid_pair *pair = pair_find(set, domain, d->newest);
    CHECK(pair);
    gtid_of(pair, gtid);
    return true;
}

bool gtid_set_last(const struct gtid_set *set, uint32_t domain, uint32_t server, struct gtid *gtid)
{
    const struct gtid_pair *pair = set->flavour == FLAVOUR_MARIADB ? pair_find(set, domain, server)
                                                                   : nullptr;
    if (pair) {
        gtid_of(pair, gtid);
    }
    return pair;
}

/* The pairs of a domain are sorted by server, but the newest one is returned last. */
bool gtid_set_next(const struct gtid_set *set, size_t *at, struct gtid *gtid, bool *newest)
{
    if (set->flavour != FLAVOUR_MARIADB || *at >= set->total) {
        return false;
    }
    size_t i = (*at)++;
    uint32_t domain = set->pairs[i].domain;
    const struct gtid_domain *d = domain_find(set, domain);
    CHECK(d);
    bool is_last = i + 1 == set->total || set->pairs[i + 1].domain != domain;
    if (is_last) {
        i = pair_place(set, domain, d->newest);
    } else if (set->pairs[i].server >= d->newest) {
        i++;
    }
    gtid_of(&set->pairs[i], gtid);
    if (newest) {
        *newest = is_last;
    }
    return true;
}

/* ---- two states ---- */

/* Call this after pairs were removed. Removes domains without pairs. If the newest pair of a domain
 * is gone, the pair with the highest number becomes the newest. */
static void domains_update_newest(struct gtid_set *set)
{
    size_t kept = 0, from = 0;
    for (size_t i = 0; i < set->domain_count; i++) {
        struct gtid_domain d = set->domains[i];
        const struct gtid_pair *highest = nullptr;
        bool has_newest = false;
        for (; from < set->total && set->pairs[from].domain == d.domain; from++) {
            has_newest |= set->pairs[from].server == d.newest;
            if (!highest || set->pairs[from].seq > highest->seq) {
                highest = &set->pairs[from];
            }
        }
        if (highest) {
            d.newest = has_newest ? d.newest : highest->server;
            set->domains[kept++] = d;
        }
    }
    set->domain_count = kept;
}

/* Merges the pairs of both states into one sorted array. */
static void merge_pairs(struct gtid_set *to, const struct gtid_set *other)
{
    size_t cap = to->total + other->total;
    struct gtid_pair *all = mem_array(cap, sizeof *all);
    size_t n = 0, i = 0, k = 0;
    while (i < to->total || k < other->total) {
        int order = i == to->total      ? 1
                    : k == other->total ? -1
                                        : compare_pairs(&to->pairs[i], &other->pairs[k]);
        all[n] = order <= 0 ? to->pairs[i] : other->pairs[k];
        if (order == 0 && other->pairs[k].seq > all[n].seq) {
            all[n].seq = other->pairs[k].seq;
        }
        i += order <= 0;
        k += order >= 0;
        n++;
    }
    mem_free(to->pairs);
    to->pairs = all;
    to->pair_cap = cap;
    to->total = n;
}

[[nodiscard]] static int mariadb_unite(struct gtid_set *to, const struct gtid_set *other)
{
    if (other->total > GTID_SET_MAX - to->total) {
        return E_TOOBIG;
    }
    /* Do this before merging, while `to` still has its old content. */
    for (size_t i = 0; i < other->domain_count; i++) {
        struct gtid newest;
        CHECK(gtid_set_newest(other, other->domains[i].domain, &newest));
        if (!mariadb_contains(to, &newest)) {
            domain_set_newest(to, newest.domain, newest.server);
        }
    }
    merge_pairs(to, other);
    return 0;
}

static void mariadb_keep(struct gtid_set *to, const struct gtid_set *other, enum gtid_keep what)
{
    size_t kept = 0;
    for (size_t i = 0; i < to->total; i++) {
        struct gtid_pair pair = to->pairs[i];
        const struct gtid_pair *theirs = pair_find(other, pair.domain, pair.server);
        bool keep = theirs;
        if (what == GTID_KEEP_LACKING) {
            keep = !theirs || theirs->seq < pair.seq;
        } else if (what == GTID_KEEP_RELATED) {
            keep = domain_find(other, pair.domain);
        } else if (theirs && theirs->seq < pair.seq) {
            pair.seq = theirs->seq;
        }
        if (keep) {
            to->pairs[kept++] = pair;
        }
    }
    to->total = kept;
    domains_update_newest(to);
}

static bool mariadb_subset(const struct gtid_set *a, const struct gtid_set *b)
{
    for (size_t i = 0; i < a->total; i++) {
        const struct gtid_pair *theirs = pair_find(b, a->pairs[i].domain, a->pairs[i].server);
        if (!theirs || theirs->seq < a->pairs[i].seq) {
            return false;
        }
    }
    return true;
}

bool gtid_set_within_position(const struct gtid_set *state, const struct gtid_set *position)
{
    if (state->flavour != FLAVOUR_MARIADB || position->flavour != FLAVOUR_MARIADB) {
        return false;
    }
    for (size_t i = 0; i < state->domain_count; i++) {
        const struct gtid_domain *d = &state->domains[i];
        struct gtid wanted;
        if (!gtid_set_newest(position, d->domain, &wanted)) {
            return false; /* the replica has nothing of this domain */
        }
        if (mariadb_contains(state, &wanted)) {
            const struct gtid_pair *pair = pair_find(state, wanted.domain, wanted.server);
            if (pair->seq != wanted.gno || d->newest != wanted.server) {
                /* other transactions of the domain are between the replica's GTID and the end of
                 * `state` */
                return false;
            }
        }
    }
    return true;
}

/* ---- reading and writing ---- */

/* A pair and its place in the list that was read. The place decides which pair of a domain is the
 * newest. */
struct listed_pair {
    struct gtid_pair pair;
    size_t place;
};

static int compare_listed(const void *a, const void *b)
{
    const struct listed_pair *x = a, *y = b;
    int order = compare_pairs(&x->pair, &y->pair);
    return order ? order : x->place < y->place ? -1 : x->place > y->place;
}

/* Fills the state from a list in any order. */
static void state_from_list(struct gtid_set *set, struct listed_pair *list, size_t count)
{
    if (!count) {
        return;
    }
    qsort(list, count, sizeof *list, compare_listed);
    set->pairs = mem_array(count, sizeof *set->pairs);
    set->pair_cap = count;
    size_t newest_place = 0;
    for (size_t i = 0; i < count; i++) {
        const struct gtid_pair *pair = &list[i].pair;
        struct gtid_pair *last = set->total ? &set->pairs[set->total - 1] : nullptr;
        if (last && !compare_pairs(last, pair)) {
            last->seq = pair->seq > last->seq ? pair->seq : last->seq;
        } else {
            set->pairs[set->total++] = *pair;
        }
        if (!i || pair->domain != list[i - 1].pair.domain || list[i].place > newest_place) {
            newest_place = list[i].place;
            /* The domains come in ascending order, so this appends a domain or updates the last
             * one. */
            domain_set_newest(set, pair->domain, pair->server);
        }
    }
}

[[nodiscard]] static int mariadb_parse(struct gtid_set *set, struct cur *c, struct errmsg *em)
{
    struct listed_pair *list = nullptr;
    size_t count = 0, cap = 0;
    int rc = 0;
    gtid_skip_blanks(c);
    while (!rc && cur_left(c)) {
        struct gtid_pair pair;
        if (!gtid_read_mariadb(c, &pair)) {
            rc = E_INVALID;
        } else if (count >= GTID_SET_MAX) {
            rc = err_set(em, E_TOOBIG, "GTID state of more than %d pairs", GTID_SET_MAX);
        } else {
            gtid_grow(&list, count, &cap, sizeof *list);
            list[count] = (struct listed_pair){pair, count};
            count++;
            gtid_skip_blanks(c);
            if (cur_left(c)) {
                rc = cur_u8(c) == ',' ? 0 : E_INVALID;
                gtid_skip_blanks(c);
                rc = cur_left(c) ? rc : E_INVALID; /* a comma at the end is an error */
            }
        }
    }
    if (!rc) {
        state_from_list(set, list, count);
    }
    mem_free(list);
    return rc;
}

static void mariadb_print(const struct gtid_set *set, enum gtid_text_form form, struct buf *out)
{
    struct gtid gtid;
    bool newest, first = true;
    for (size_t at = 0; gtid_set_next(set, &at, &gtid, &newest);) {
        if (newest || form != GTID_TEXT_POSITION) {
            buf_printf(out, "%s%" PRIu32 "-%" PRIu32 "-%" PRIu64, first ? "" : ",", gtid.domain,
                       gtid.server, gtid.gno);
            first = false;
        }
    }
}

static void mariadb_encode(const struct gtid_set *set, struct buf *out)
{
    struct gtid gtid;
    buf_u32(out, (uint32_t)set->total);
    for (size_t at = 0; gtid_set_next(set, &at, &gtid, nullptr);) {
        buf_u32(out, gtid.domain);
        buf_u32(out, gtid.server);
        buf_u64(out, gtid.gno);
    }
    if (!set->total) {
        buf_zero(out, LIST_EMPTY_PADDING);
    }
}

[[nodiscard]] static int mariadb_decode(struct gtid_set *set, struct cur *c, struct errmsg *em)
{
    uint32_t count = cur_u32(c) & ((UINT32_C(1) << LIST_COUNT_BITS) - 1);
    if (!cur_ok(c) || count > cur_left(c) / LIST_ENTRY_SIZE) {
        return err_set(em, E_MALFORMED, "malformed GTID list");
    }
    if (count > GTID_SET_MAX) {
        return err_set(em, E_TOOBIG, "GTID state of more than %d pairs", GTID_SET_MAX);
    }
    if (!count) {
        cur_skip(c, cur_left(c) == LIST_EMPTY_PADDING ? LIST_EMPTY_PADDING : 0);
        return 0;
    }
    struct listed_pair *list = mem_array(count, sizeof *list);
    for (uint32_t i = 0; i < count; i++) {
        list[i].pair.domain = cur_u32(c);
        list[i].pair.server = cur_u32(c);
        list[i].pair.seq = cur_u64(c);
        list[i].place = i;
    }
    state_from_list(set, list, count);
    mem_free(list);
    return 0;
}

const struct gtid_set_ops gtid_mariadb_ops = {
    .clear = mariadb_clear,
    .copy = mariadb_copy,
    .equal = mariadb_equal,
    .add = mariadb_add,
    .contains = mariadb_contains,
    .unite = mariadb_unite,
    .keep = mariadb_keep,
    .subset = mariadb_subset,
    .parse = mariadb_parse,
    .print = mariadb_print,
    .encode = mariadb_encode,
    .decode = mariadb_decode,
};

/* ---- transactions that a server never logged ---- */

void gtid_unlogged_mark(struct gtid_set **marks, uint32_t domain, uint64_t number)
{
    struct gtid mark = {.flavour = FLAVOUR_MARIADB, .domain = domain, .gno = number};
    *marks = *marks ? *marks : gtid_set_new(FLAVOUR_MARIADB);
    /* cannot fail: *marks gets at most one GTID for each domain of an existing set */
    (void)gtid_set_add(*marks, &mark);
}

struct gtid_set *gtid_unlogged_marks(const struct gtid_set *held, const struct gtid_set *has)
{
    struct gtid_set *marks = nullptr;
    struct gtid gtid;
    size_t at = 0;
    bool newest;
    while (gtid_set_next(held, &at, &gtid, &newest)) {
        if (newest && !gtid_set_contains(has, &gtid)) {
            gtid_unlogged_mark(&marks, gtid.domain, gtid.gno);
        }
    }
    return marks;
}

void gtid_unlogged_add(struct gtid_set *set, const struct gtid_set *marks)
{
    struct gtid mark, newest;
    size_t at = 0;
    while (marks && gtid_set_next(marks, &at, &mark, nullptr)) {
        bool known = gtid_set_newest(set, mark.domain, &newest);
        if (!gtid_set_add(set, &mark) && known) {
            (void)gtid_set_add(set, &newest);
        }
    }
}

struct gtid_set *gtid_unlogged_take(struct gtid_set *set)
{
    struct gtid_set *marks = nullptr;
    struct gtid gtid;
    size_t at = 0;
    while (gtid_set_next(set, &at, &gtid, nullptr)) {
        if (gtid.server == 0) {
            gtid_unlogged_mark(&marks, gtid.domain, gtid.gno);
        }
    }
    if (marks) {
        (void)gtid_set_subtract(set, marks);
    }
    return marks;
}

bool gtid_unlogged_in(const struct gtid_set *held, uint32_t domain)
{
    struct gtid mark, newest;
    return gtid_set_last(held, domain, 0, &mark) && gtid_set_newest(held, domain, &newest) &&
           newest.gno == mark.gno;
}
