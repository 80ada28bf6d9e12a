/* filelist.c: a compact list of binlog files with names, sizes, checksums and GTID states.
 *
 * Happy path: the list is an array of parts. A part has a few hundred files; its first record (KEY)
 * is complete, and the others say what changed. To find a file, the functions first look for its
 * part: by a binary search for the number of the file, or part by part for a name. If the names of
 * a part are numbered consecutively, a name and its position follow from each other. Otherwise the
 * records of the part are read in order, as they always are for a GTID state.
 *
 * Failure modes: damaged records are E_CORRUPT when they are loaded, damaged patches and GTID sets
 * when they are used. */
#include "storage/filelist.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "storage/patch.h"
#include "storage/store.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int KEY = 1;
constexpr int NEXT_NAME = 2;
constexpr int SAME_SET = 4;
constexpr int FOLLOWS = 8;
constexpr int ARCHIVED = 16;
constexpr int LOST = 32;

/* The list is stored in parts; each begins with a whole GTID set, and its other records have
 * only the differences (patches). A part has at least PART_MIN files, unless a new era begins
 * or the GTID set changes so much that a patch would be as long. After that it ends as soon as
 * the records after the first one have twice the bytes of the first GTID set. It never has more
 * than PART_MAX. */
constexpr int PART_MIN = 128;
constexpr int PART_MAX = 1024;
constexpr int SET_MAX = 1 << 30; /* max bytes of one GTID set */
constexpr int SIZE_MIN = 4;      /* bytes of the smallest binlog file: the magic */

struct part {
    _Atomic unsigned refs;
    size_t first, n; /* number of the first file, and how many there are */
    uint64_t era;
    bool counts; /* the file names in this part are numbered consecutively */
    struct part_record {
        size_t offset;  /* in `bytes` */
        uint64_t sizes; /* the sum of the sizes in the part's records up to this one */
    } *records __attribute__((counted_by(n)));
    size_t n_bytes;
    uint8_t bytes[] __attribute__((counted_by(n_bytes)));
};

struct filelist {
    _Atomic unsigned refs;
    size_t n, n_parts, n_bytes;
    size_t first_local, after_gap;
    uint32_t sum;
    struct part **parts;
};

struct record {
    uint64_t size;
    uint32_t file_sum;
    uint8_t flags;
    uint64_t era;
    /* `set`: with the flag KEY a whole GTID set, otherwise the difference from the set before */
    const uint8_t *name, *set;
    size_t name_len, set_len;
    const uint8_t *bytes; /* the record without its checksum */
    size_t n_bytes;
    uint32_t sum;
};

/* ---- lists ---- */

struct filelist *filelist_new(void)
{
    struct filelist *list = mem_new(sizeof *list);
    atomic_init(&list->refs, 1);
    return list;
}

struct filelist *filelist_ref(const struct filelist *list)
{
    struct filelist *counted = (struct filelist *)list;
    atomic_fetch_add(&counted->refs, 1);
    return counted;
}

void filelist_unref(struct filelist *list)
{
    if (list && atomic_fetch_sub(&list->refs, 1) == 1) {
        for (size_t i = 0; i < list->n_parts; i++) {
            if (atomic_fetch_sub(&list->parts[i]->refs, 1) == 1) {
                mem_free(list->parts[i]->records);
                mem_free(list->parts[i]);
            }
        }
        mem_free(list->parts);
        mem_free(list);
    }
}

size_t filelist_count(const struct filelist *list)
{
    return list->n;
}

size_t filelist_first_local(const struct filelist *list)
{
    return list->first_local;
}

size_t filelist_after_gap(const struct filelist *list)
{
    return list->after_gap;
}

size_t filelist_size(const struct filelist *list)
{
    return list->n_bytes;
}

uint32_t filelist_sum(const struct filelist *list)
{
    return list->sum;
}

/* Appends the part, and takes over the caller's reference to it. */
static void filelist_push_part(struct filelist *list, struct part *part)
{
    list->parts = mem_grow(list->parts, list->n_parts + 1, sizeof(struct part *));
    list->parts[list->n_parts++] = part;
    list->n += part->n;
    list->n_bytes += part->n_bytes;
}

static void filelist_read_record(struct cur *c, struct record *r);

static void part_locate_records(struct part *part)
{
    struct cur records = cur_of(part->bytes, part->n_bytes);
    uint64_t sizes = 0;
    part->records = mem_array(part->n, sizeof *part->records);
    for (size_t i = 0; i < part->n; i++) {
        struct record r;
        filelist_read_record(&records, &r);
        sizes += r.size;
        part->records[i] = (struct part_record){(size_t)(r.bytes - part->bytes), sizes};
    }
}

static struct part *part_new(size_t first, size_t n, uint64_t era, bool counts,
                             const uint8_t *bytes, size_t n_bytes, const struct buf *more)
{
    size_t extra = more ? more->len : 0;
    struct part *part = mem_new(sizeof *part + n_bytes + extra);
    atomic_init(&part->refs, 1);
    part->first = first;
    part->n = n;
    part->era = era;
    part->counts = counts;
    part->n_bytes = n_bytes + extra;
    memcpy(part->bytes, bytes, n_bytes);
    if (extra) {
        memcpy(part->bytes + n_bytes, more->data, extra);
    }
    part_locate_records(part);
    return part;
}

/* ---- records ---- */

static void filelist_read_record(struct cur *c, struct record *r)
{
    *r = (struct record){.bytes = c->p};
    r->size = cur_lenenc(c);
    r->file_sum = cur_u32(c);
    r->flags = cur_u8(c);
    bool key = r->flags & KEY;
    if (key) {
        r->era = cur_lenenc(c);
    }
    if (!(r->flags & NEXT_NAME)) {
        r->name = cur_lenenc_bytes(c, &r->name_len);
    }
    if (!(r->flags & SAME_SET)) {
        r->set = cur_lenenc_bytes(c, &r->set_len);
    }
    if (r->flags >= (ARCHIVED | LOST) || (key && r->flags & (NEXT_NAME | SAME_SET)) ||
        (!key && r->flags & FOLLOWS)) {
        cur_fail(c);
    }
    r->n_bytes = (size_t)(c->p - r->bytes);
    r->sum = cur_u32(c);
}

/* Counts "base.000099" up to "base.000100". Returns false if the new name is too long. */
[[nodiscard]] static bool count_up(char name[FILELIST_NAME_SIZE])
{
    size_t n = strlen(name), at = n;
    while (at > 0 && name[at - 1] == '9') {
        name[--at] = '0';
    }
    if (at > 0 && name[at - 1] >= '0' && name[at - 1] <= '8') {
        name[at - 1]++;
        return true;
    }
    if (n + 1 == FILELIST_NAME_SIZE) {
        return false;
    }
    memmove(name + at + 1, name + at, n - at + 1);
    name[at] = '1';
    return true;
}

/* `name` has the name of the previous file. Replaces it by the name of this record's file. */
[[nodiscard]] static bool update_name(const struct record *r, char name[FILELIST_NAME_SIZE])
{
    if (r->flags & NEXT_NAME) {
        return count_up(name);
    }
    struct cur c = cur_of(r->name, r->name_len);
    cur_text(&c, r->name_len, name, FILELIST_NAME_SIZE);
    return cur_ok(&c) && store_name_ok(name);
}

static size_t filelist_part_index(const struct filelist *list, size_t at)
{
    size_t low = 0, high = list->n_parts;
    CHECK(at < list->n);
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (list->parts[middle]->first <= at) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The size of a file is in the record of the next one. */
uint64_t filelist_bytes_from(const struct filelist *list, size_t from)
{
    if (from >= list->n) {
        return 0;
    }
    size_t i = filelist_part_index(list, from);
    uint64_t sum = 0 - list->parts[i]->records[from - list->parts[i]->first].sizes;
    for (; i < list->n_parts; i++) {
        sum += list->parts[i]->records[list->parts[i]->n - 1].sizes;
    }
    return sum;
}

/* Splits a name into "base." (*base is its length) and the number after it. Returns false if the
 * number is too long. */
[[nodiscard]] static bool split_file_name(const char *name, size_t *base, uint64_t *number)
{
    const char *dot = strrchr(name, '.');
    if (!dot || strlen(dot + 1) > 18) {
        return false;
    }
    *base = (size_t)(dot + 1 - name);
    *number = strtoull(dot + 1, nullptr, 10);
    return true;
}

/* Does what n calls of count_up would. False: the name is unchanged, because its number is too
 * long. */
[[nodiscard]] static bool count_up_by(char name[FILELIST_NAME_SIZE], size_t n)
{
    size_t base;
    uint64_t number;
    if (!split_file_name(name, &base, &number)) {
        return false;
    }
    snprintf(name + base, FILELIST_NAME_SIZE - base, "%0*llu", (int)strlen(name + base),
             (unsigned long long)(number + n));
    return true;
}

/* ---- walks ---- */

static void filelist_enter_part(struct filelist_place *at, size_t part)
{
    at->part = part;
    if (part < at->list->n_parts) {
        at->records = cur_of(at->list->parts[part]->bytes, at->list->parts[part]->n_bytes);
    }
}

/* The list can be decoded only from the beginning of one of its parts. Returns the beginning of the
 * part that has file number `from`; the end of the list if there is no such file. */
static struct filelist_place filelist_place_of(const struct filelist *list, size_t from)
{
    struct filelist_place at = {.list = list, .next = list->n};
    if (from < list->n) {
        filelist_enter_part(&at, filelist_part_index(list, from));
        at.next = list->parts[at.part]->first;
    }
    return at;
}

/* Reads the next record. Returns false at the end of the list. */
[[nodiscard]] static bool filelist_next_record(struct filelist_place *at, struct record *r)
{
    if (at->next == at->list->n) {
        return false;
    }
    filelist_read_record(&at->records, r);
    CHECK(cur_ok(&at->records)); /* the records were checked when the list was loaded */
    at->next++;
    if (cur_done(&at->records)) {
        filelist_enter_part(at, at->part + 1);
    }
    return true;
}

/* Moves a walk to a later file of the same part without reading the records between them. False:
 * their names are needed. */
[[nodiscard]] static bool filelist_skip_to(struct filelist_walk *w, size_t to)
{
    const struct part *part = w->place.list->parts[w->place.part];
    if (!part->counts || !count_up_by(w->file.name, to - w->place.next)) {
        return false;
    }
    size_t offset = part->records[to - part->first].offset;
    w->place.records = cur_of(part->bytes + offset, part->n_bytes - offset);
    w->place.next = to;
    return true;
}

void filelist_walk_begin(struct filelist_walk *w, const struct filelist *list, size_t from)
{
    *w = (struct filelist_walk){.place = filelist_place_of(list, from)};
    while (w->place.next < from && filelist_walk_next(w)) {
        if (w->place.next < from && filelist_skip_to(w, from)) {
            return;
        }
    }
}

bool filelist_walk_next(struct filelist_walk *w)
{
    struct filelist_file *f = &w->file;
    struct record r;
    if (!filelist_next_record(&w->place, &r)) {
        return false;
    }
    CHECK(update_name(&r, f->name));
    f->at = w->place.next - 1;
    f->era = r.flags & KEY ? r.era : f->era;
    f->follows_era = r.flags & FOLLOWS;
    f->place = r.flags & ARCHIVED ? FILE_ARCHIVED : r.flags & LOST ? FILE_LOST : FILE_LOCAL;
    /* the next record begins with the size and the sum of this file; the newest file has no next
     * record */
    struct cur next = w->place.records;
    f->size = cur_lenenc(&next);
    f->sum = cur_u32(&next);
    return true;
}

void filelist_get(const struct filelist *list, size_t at, struct filelist_file *file)
{
    struct filelist_walk w;
    CHECK(at < list->n);
    filelist_walk_begin(&w, list, at);
    CHECK(filelist_walk_next(&w));
    *file = w.file;
}

/* Does this part of the list have a file of that name? If its files are numbered consecutively, the
 * number in the name tells where to look. */
[[nodiscard]] static bool part_find_name(const struct filelist *list, const struct part *part,
                                         const char *name, size_t *at)
{
    struct filelist_file file;
    size_t base, wanted_base;
    uint64_t first, wanted;
    filelist_get(list, part->first, &file);
    if (part->counts && split_file_name(file.name, &base, &first)) {
        if (!split_file_name(name, &wanted_base, &wanted) || base != wanted_base ||
            memcmp(name, file.name, base) != 0 || wanted < first || wanted - first >= part->n) {
            return false;
        }
        *at = part->first + (size_t)(wanted - first);
        return count_up_by(file.name, *at - part->first) && strcmp(file.name, name) == 0;
    }
    struct filelist_walk w;
    filelist_walk_begin(&w, list, part->first);
    while (filelist_walk_next(&w) && w.file.at < part->first + part->n) {
        if (strcmp(w.file.name, name) == 0) {
            *at = w.file.at;
            return true;
        }
    }
    return false;
}

bool filelist_find(const struct filelist *list, uint64_t era, const char *name, size_t *at)
{
    for (size_t i = list->n_parts; i-- > 0;) {
        const struct part *part = list->parts[i];
        if ((era == 0 || part->era == era) && part_find_name(list, part, name, at)) {
            return true;
        }
    }
    return false;
}

bool filelist_find_local(const struct filelist *list, uint64_t era, const char *name, size_t *at)
{
    return filelist_find(list, era, name, at) && *at >= list->first_local;
}

size_t filelist_newest_era(const struct filelist *list)
{
    size_t i = list->n_parts - 1;
    CHECK(list->n > 0);
    while (i > 0 && list->parts[i - 1]->era == list->parts[i]->era) {
        i--;
    }
    return list->parts[i]->first;
}

bool filelist_after_era(const struct filelist *list, uint64_t era, size_t *at)
{
    size_t i = list->n_parts;
    while (i > 0 && list->parts[i - 1]->era > era) {
        i--;
    }
    if (i == list->n_parts) {
        return false;
    }
    *at = list->parts[i]->first;
    return true;
}

bool filelist_find_era(const struct filelist *list, uint64_t era, size_t *at)
{
    return filelist_after_era(list, era - 1, at) &&
           list->parts[filelist_part_index(list, *at)]->era == era;
}

/* ---- sets ---- */

/* `set` has the GTID set of the previous file; replaces it by that of this record. A record with
 * the flag KEY has a whole set, others only the difference. If a difference is damaged, the buffer
 * keeps the error until the next KEY record. */
static void update_set(const struct record *r, struct buf *set)
{
    if (r->flags & KEY) {
        buf_reset(set);
        buf_bytes(set, r->set, r->set_len);
    } else if (!set->err && !(r->flags & SAME_SET) &&
               !patch_overwrite(set->data, set->len, cur_of(r->set, r->set_len))) {
        LOCAL_BUF(next, set->max);
        int rv = patch_apply(set->data, set->len, cur_of(r->set, r->set_len), &next);
        buf_move(set, &next);
        set->err = rv;
    }
}

/* Reads the records of the files before number `end`. Afterwards `set` is the encoded GTID set of
 * the last of them. */
[[nodiscard]] static int read_sets(struct filelist_place *at, size_t end, struct buf *set)
{
    struct record r;
    while (at->next < end && filelist_next_record(at, &r)) {
        update_set(&r, set);
    }
    return set->err;
}

[[nodiscard]] static int decode_state(const struct filelist *list, size_t at,
                                      const struct buf *bytes, struct gtid_set **set,
                                      struct errmsg *em)
{
    struct cur c = cur_of(bytes->data, bytes->len);
    if (bytes->len == 0) {
        return 0;
    }
    uint8_t flavour = cur_u8(&c);
    if (flavour == FLAVOUR_MYSQL || flavour == FLAVOUR_MARIADB) {
        *set = gtid_set_new((enum flavour)flavour);
        if (!gtid_set_decode(*set, &c, nullptr) && cur_done(&c)) {
            return 0;
        }
    }
    struct filelist_file file;
    filelist_get(list, at, &file);
    gtid_set_free(*set);
    *set = nullptr;
    return err_set(em, E_CORRUPT, "invalid GTID state before file %s in the list of files",
                   file.name);
}

int filelist_before(const struct filelist *list, size_t at, struct gtid_set **before,
                    struct errmsg *em)
{
    struct filelist_states states;
    CHECK(at < list->n);
    filelist_states_begin(&states, list, at);
    int rv = filelist_states_next(&states, before, em);
    filelist_states_end(&states);
    return rv < 0 ? rv : 0;
}

void filelist_states_begin(struct filelist_states *s, const struct filelist *list, size_t from)
{
    *s = (struct filelist_states){.place = filelist_place_of(list, from), .bytes.max = SET_MAX};
    (void)read_sets(&s->place, from, &s->bytes); /* filelist_states_next returns the error */
}

int filelist_states_next(struct filelist_states *s, struct gtid_set **before, struct errmsg *em)
{
    size_t at = s->place.next;
    *before = nullptr;
    if (at == s->place.list->n) {
        return 0;
    }
    int rv = read_sets(&s->place, at + 1, &s->bytes);
    if (rv) {
        return err_set(em, rv, "invalid GTID state of file %zu in the list of files: %s", at + 1,
                       err_text(rv));
    }
    rv = decode_state(s->place.list, at, &s->bytes, before, em);
    return rv ? rv : 1;
}

void filelist_states_end(struct filelist_states *s)
{
    buf_free(&s->bytes);
}

/* Returns 1 if admits() accepts the GTID state before the file, 0 if not, or an error. */
[[nodiscard]] static int is_state_admitted(const struct filelist *list, size_t at,
                                           bool (*admits)(void *arg, const struct gtid_set *before),
                                           void *arg, struct errmsg *em)
{
    LOCAL_GTIDS(before) = nullptr;
    int rv = filelist_before(list, at, &before, em);
    return rv ? rv : admits(arg, before && !gtid_set_is_empty(before) ? before : nullptr);
}

int filelist_search(const struct filelist *list, size_t n,
                    bool (*admits)(void *arg, const struct gtid_set *before), void *arg, size_t *at,
                    struct errmsg *em)
{
    int rv = n ? is_state_admitted(list, n - 1, admits, arg, em) : 0;
    if (rv == 1) {
        *at = n - 1;
        return 0;
    }
    for (size_t i = n ? filelist_part_index(list, n - 1) + 1 : 0; i-- > 0 && rv == 0;) {
        const struct part *part = list->parts[i];
        size_t low = part->first, high = part->first + part->n < n ? part->first + part->n : n;
        rv = is_state_admitted(list, low, admits, arg, em);
        if (rv != 1) {
            continue;
        }
        while (high - low > 1 && rv >= 0) {
            /* `low` is accepted; `high` is not accepted, or is the end of the search */
            size_t middle = low + (high - low) / 2;
            rv = is_state_admitted(list, middle, admits, arg, em);
            if (rv == 1) {
                low = middle;
            } else {
                high = middle;
            }
        }
        *at = low;
        return rv < 0 ? rv : 0;
    }
    for (size_t i = n; i-- > 0 && rv == 0;) {
        /* The states do not grow from file to file here, so try each file. This is rare and may be
         * slow. */
        rv = is_state_admitted(list, i, admits, arg, em);
        *at = i;
    }
    if (rv == 0) {
        return err_set(em, E_NOTFOUND, "no file is early enough");
    }
    return rv == 1 ? 0 : rv;
}

/* ---- adding ---- */

struct addition {
    uint64_t size, era;
    uint32_t sum;
    const char *name;
    const struct buf *set;
};

static void put_key(const struct addition *a, bool follows, struct buf *out)
{
    buf_lenenc(out, a->size);
    buf_u32(out, a->sum);
    buf_u8(out, (uint8_t)(KEY | (follows ? FOLLOWS : 0)));
    buf_lenenc(out, a->era);
    buf_lenenc_str(out, a->name);
    buf_lenenc_bytes(out, a->set->data, a->set->len);
}

/* Writes a record that says what changed since the last file. Returns false if the new file should
 * rather get a complete record, which begins a new part of the list. */
[[nodiscard]] static bool put_change(const struct filelist *list, const struct addition *a,
                                     bool *next_name, struct buf *out)
{
    const struct part *part = list->parts[list->n_parts - 1];
    struct filelist_file last;
    struct record key;
    struct cur c = cur_of(part->bytes, part->n_bytes);
    filelist_read_record(&c, &key);
    size_t grown = cur_left(&c);
    if (part->era != a->era || part->n >= PART_MAX ||
        (part->n >= PART_MIN && grown >= 2 * key.set_len)) {
        return false;
    }
    filelist_get(list, list->n - 1, &last);
    LOCAL_BUF(set, SET_MAX);
    LOCAL_BUF(patch, SET_MAX);
    struct filelist_place place = filelist_place_of(list, list->n - 1);
    if (read_sets(&place, list->n, &set)) {
        return false;
    }
    patch_make(set.data, set.len, a->set->data, a->set->len, &patch);
    if (patch.err || (patch.len && patch.len >= a->set->len)) {
        return false;
    }
    *next_name = count_up(last.name) && strcmp(last.name, a->name) == 0;
    buf_lenenc(out, a->size);
    buf_u32(out, a->sum);
    buf_u8(out, (uint8_t)((*next_name ? NEXT_NAME : 0) | (patch.len ? 0 : SAME_SET)));
    if (!*next_name) {
        buf_lenenc_str(out, a->name);
    }
    if (patch.len) {
        buf_lenenc_bytes(out, patch.data, patch.len);
    }
    return true;
}

/* Makes a list with the parts of `old` except the last `without` ones. */
static struct filelist *filelist_share_parts(const struct filelist *old, size_t without)
{
    struct filelist *list = filelist_new();
    list->first_local = old->first_local;
    list->after_gap = old->after_gap;
    for (size_t i = 0; i + without < old->n_parts; i++) {
        atomic_fetch_add(&old->parts[i]->refs, 1);
        filelist_push_part(list, old->parts[i]);
    }
    return list;
}

struct filelist *filelist_add(const struct filelist *old, uint64_t size, uint32_t file_sum,
                              uint64_t era, const char *name, const struct gtid_set *before)
{
    LOCAL_BUF(record, SET_MAX);
    LOCAL_BUF(set, SET_MAX);
    struct addition a = {.size = old->n ? size : 0,
                         .sum = old->n ? file_sum : 0,
                         .era = era,
                         .name = name,
                         .set = &set};
    const struct part *last = old->n ? old->parts[old->n_parts - 1] : nullptr;
    bool counts = true;
    if (before) {
        buf_u8(&set, gtid_set_flavour(before));
        gtid_set_encode(before, &set);
    }
    bool change = last && put_change(old, &a, &counts, &record);
    if (!change) {
        put_key(&a, last && last->era != era, &record);
    }
    CHECK(!record.err && !set.err);
    uint32_t sum = crc32c_of(old->sum, record.data, record.len);
    buf_u32(&record, sum);
    struct filelist *list = filelist_share_parts(old, change);
    filelist_push_part(list,
                       change ? part_new(last->first, last->n + 1, era, last->counts && counts,
                                         last->bytes, last->n_bytes, &record)
                              : part_new(old->n, 1, era, true, record.data, record.len, nullptr));
    list->sum = sum;
    return list;
}

/* ---- leaving out ---- */

/* Appends a record with one more flag, and its checksum, which continues that of the record
 * before. */
static void put_record(struct buf *out, uint32_t *sum, struct span record, uint8_t flag)
{
    struct cur c = cur_of(record.data, record.len);
    (void)cur_lenenc(&c);
    (void)cur_u32(&c);
    size_t begin = out->len;
    buf_bytes(out, record.data, record.len);
    if (!out->err) {
        out->data[begin + (size_t)(c.p - record.data)] |= flag;
        *sum = crc32c_of(*sum, out->data + begin, record.len);
    }
    buf_u32(out, *sum);
}

/* The flag that a purge adds to file number `i`. */
static uint8_t purged_flag(const struct filelist *old, size_t i, size_t local, size_t lost)
{
    return i < old->first_local || i >= local ? 0 : i + lost < local ? ARCHIVED : LOST;
}

int filelist_purge(const struct filelist *old, size_t at, struct filelist_kept kept,
                   struct filelist **out_list, struct errmsg *em)
{
    CHECK(at >= old->first_local && kept.n <= at && kept.lost <= kept.n);
    size_t first = at - kept.n;
    struct filelist_place place = filelist_place_of(old, first);
    struct filelist_file file;
    struct record r;
    uint32_t sum = 0;
    LOCAL_BUF(set, SET_MAX);
    LOCAL_BUF(key, SET_MAX);
    LOCAL_BUF(out, SET_MAX);
    *out_list = nullptr;
    filelist_get(old, first, &file);
    int rv = read_sets(&place, first + 1, &set);
    put_key(&(struct addition){.era = file.era, .name = file.name, .set = &set}, file.follows_era,
            &key);
    if (rv || key.err) {
        return err_set(em, E_CORRUPT, "invalid GTID state of file %zu in the list of files",
                       first + 1);
    }
    put_record(&out, &sum, (struct span){key.data, key.len},
               file.place == FILE_ARCHIVED ? ARCHIVED
               : file.place == FILE_LOST   ? LOST
                                           : purged_flag(old, first, at, kept.lost));
    while (filelist_next_record(&place, &r)) {
        put_record(&out, &sum, (struct span){r.bytes, r.n_bytes},
                   purged_flag(old, place.next - 1, at, kept.lost));
    }
    return out.err ? err_set(em, E_CORRUPT, "the list of files is too long")
                   : filelist_load(out.data, out.len, false, out_list, em);
}

/* ---- bytes ---- */

void filelist_bytes(const struct filelist *list, size_t from, struct buf *out)
{
    for (size_t i = 0; i < list->n_parts; i++) {
        const struct part *part = list->parts[i];
        size_t skip = from < part->n_bytes ? from : part->n_bytes;
        buf_bytes(out, part->bytes + skip, part->n_bytes - skip);
        from -= skip;
    }
}

struct loading {
    struct filelist *list;
    const uint8_t *begun; /* first record of the part that is being read; NULL: none */
    size_t n;
    uint64_t era;
    bool counts;
    char name[FILELIST_NAME_SIZE];
};

static void loading_end_part(struct loading *l, const uint8_t *end)
{
    if (l->begun) {
        filelist_push_part(l->list, part_new(l->list->n, l->n, l->era, l->counts, l->begun,
                                             (size_t)(end - l->begun), nullptr));
    }
    l->begun = nullptr;
    l->n = 0;
}

/* Adds the next record to the list that is being loaded. Returns false if the record is not valid
 * there. */
[[nodiscard]] static bool loading_add_record(struct loading *l, const struct record *r)
{
    bool key = r->flags & KEY, first = !l->begun, is_local = !(r->flags & (ARCHIVED | LOST));
    uint32_t sum = crc32c_of(l->list->sum, r->bytes, r->n_bytes);
    if (sum != r->sum || (first && !key) || (key && (r->era == 0 || r->era < l->era)) ||
        (first ? r->size != 0 || r->file_sum != 0 : r->size < SIZE_MIN) ||
        (l->n >= PART_MAX && !key) || (r->flags & FOLLOWS && r->era == l->era) ||
        (!is_local && l->list->first_local != l->list->n + l->n) || !update_name(r, l->name)) {
        return false;
    }
    l->list->first_local += !is_local;
    l->list->after_gap = r->flags & LOST ? l->list->first_local : l->list->after_gap;
    if (key) {
        loading_end_part(l, r->bytes);
        l->begun = r->bytes;
        l->era = r->era;
        l->counts = true;
    }
    l->counts = l->counts && (key || r->flags & NEXT_NAME);
    l->n++;
    l->list->sum = sum;
    return true;
}

int filelist_load(const void *data, size_t n, bool torn, struct filelist **out, struct errmsg *em)
{
    struct cur c = cur_of(data, n);
    struct loading l = {.list = filelist_new()};
    const uint8_t *start = c.p;
    int rv = 0;
    while (cur_left(&c) > 0) {
        struct record r;
        filelist_read_record(&c, &r);
        if (!cur_ok(&c) || !loading_add_record(&l, &r)) {
            rv = torn ? 0
                      : err_set(em, E_CORRUPT, "the record of file %zu at %zu is damaged",
                                l.list->n + l.n + 1, (size_t)(start - (const uint8_t *)data));
            break;
        }
        start = c.p;
    }
    loading_end_part(&l, start);
    if (!rv && !torn && l.list->n && l.list->first_local == l.list->n) {
        rv = err_set(em, E_CORRUPT, "the list of files has no local file");
    }
    if (rv) {
        filelist_unref(l.list);
    }
    *out = rv ? nullptr : l.list;
    return rv;
}
