/* search.c: finds the binlog position at which an iterator starts, by time or by GTIDs.
 *
 * By GTIDs: the list of files has the GTIDs before each file, and the index those inside it.
 *
 * By time: a binary search finds the file within an era, and another one the entry in that file's
 * index. From there the transactions are read one by one. The search has to allow for two things:
 * - Timestamps do not always increase: a client can set the time that MariaDB and MySQL 5.7 log. So
 *   each step of the search looks at several transactions, and when in doubt chooses the earlier
 *   half.
 * - An era begins with a whole file of its source, which may be much older than the end of the era
 *   before it. So each era is searched separately, and the oldest one with a result counts.
 *
 * Failure modes: a file is purged meanwhile, or cannot be read: the error of the iterator. Without
 * a usable index, the result is the beginning of the file. */
#include "storage/search.h"

#include "storage/cache_file.h"
#include "storage/iterator_impl.h"

#include <stdio.h>

constexpr int SAMPLES = 16;    /* transactions that one step looks at */
constexpr int SAMPLES_ODD = 8; /* of so many, one may be too late without counting */
/* Bytes that the last part of a search reads at most, because its env has other work too. */
constexpr int WAY_MAX = 16 << 20;

static void set_place(struct search_place *place, uint64_t era, const char *file, uint64_t offset)
{
    *place = (struct search_place){.era = era, .offset = offset};
    snprintf(place->file, sizeof place->file, "%s", file);
}

int search_end(struct store_sub *sub, struct search_place *place, struct errmsg *em)
{
    const struct fileset_entry *end;
    uint64_t offset;
    if (!store_sub_visible_end(sub, &end, &offset)) {
        return err_set(em, ITERATOR_NOT_YET, "there are no binlog files yet");
    }
    set_place(place, end->file->era, end->file->name, offset);
    return 0;
}

bool search_is_before(struct store_sub *sub, const struct search_place *a,
                      const struct search_place *b)
{
    size_t a_at, b_at;
    if (!filelist_find(sub->fileset->files, b->era, b->file, &b_at)) {
        return false;
    }
    return !filelist_find(sub->fileset->files, a->era, a->file, &a_at) || a_at < b_at ||
           (a_at == b_at && a->offset < b->offset);
}

uint64_t search_bytes_after(struct store_sub *sub, const struct search_place *place)
{
    struct search_place end;
    struct filelist_walk w;
    size_t at;
    if (search_end(sub, &end, nullptr) ||
        !filelist_find(sub->fileset->files, place->era, place->file, &at)) {
        return 0;
    }
    uint64_t bytes = end.offset; /* the list has no size for the newest file */
    filelist_walk_begin(&w, sub->fileset->files, at);
    while (filelist_walk_next(&w)) {
        bytes += w.file.size;
    }
    return bytes > place->offset ? bytes - place->offset : 0;
}

[[nodiscard]] static int open_place(struct store_sub *sub, const struct search_place *place,
                                    struct iterator **r, struct errmsg *em)
{
    return iterator_open_position(sub, place->era, place->file, place->offset, r, em);
}

/* Sets the place to where the iterator would jump, or else to the beginning of its file. */
[[nodiscard]] static int take_jump(struct iterator *r, int rv, struct search_place *place)
{
    set_place(place, r->file->era, r->file->name,
              r->jump.offset ? r->jump.offset : EVENT_MAGIC_SIZE);
    iterator_close(r);
    return rv;
}

[[nodiscard]] static int find_indexed(struct store_sub *sub, uint64_t era, const char *file,
                                      uint64_t position, struct search_place *place,
                                      struct errmsg *em)
{
    struct iterator *r;
    int rv = iterator_open_position(sub, era, file, EVENT_MAGIC_SIZE, &r, em);
    return rv ? rv : take_jump(r, iterator_find_position(r, position, em), place);
}

int search_position(struct store_sub *sub, const char *file, uint64_t position,
                    struct search_place *place, struct errmsg *em)
{
    return find_indexed(sub, 0, file, position, place, em);
}

/* ---- by GTIDs ---- */

/* Is none of the wanted transactions, `arg`, in the set? */
static bool has_none(void *arg, const struct gtid_set *set)
{
    const struct gtid_set *wanted = arg;
    struct gtid gtid;
    size_t at = 0;
    if (!set || gtid_set_flavour(set) != gtid_set_flavour(wanted)) {
        return true;
    }
    if (gtid_set_flavour(wanted) == FLAVOUR_MYSQL) {
        LOCAL_GTIDS(both) = gtid_set_copy(set);
        return !gtid_set_intersect(both, wanted) && gtid_set_is_empty(both);
    }
    while (gtid_set_next(wanted, &at, &gtid, nullptr)) {
        if (gtid_set_contains(set, &gtid)) {
            return false;
        }
    }
    return true;
}

int search_gtids(struct store_sub *sub, const struct gtid_set *gtids, struct search_place *place,
                 struct errmsg *em)
{
    struct filelist_file file;
    struct iterator *r;
    size_t at;
    int rv = search_end(sub, place, em);
    if (rv) {
        return rv;
    }
    const struct filelist *files = sub->fileset->files;
    (void)filelist_find(files, place->era, place->file, &at); /* search_end has found it there */
    rv = filelist_search(files, at + 1, has_none, (void *)gtids, &at, em);
    if (rv && rv != E_NOTFOUND) {
        return rv;
    }
    filelist_get(files, rv ? 0 : at, &file);
    if (rv) {
        return err_set(em, ITERATOR_PURGED,
                       "a transaction that was named is older than the oldest binlog file, %s: it "
                       "was purged, or committed before the cluster began to follow the source",
                       file.name);
    }
    if (file.place == FILE_LOST) {
        return err_set(
            em, ITERATOR_PURGED,
            "a transaction that was named is in %s, which was purged before it was archived",
            file.name);
    }
    rv = iterator_open_position(sub, file.era, file.name, EVENT_MAGIC_SIZE, &r, em);
    if (rv) {
        return rv;
    }
    rv = iterator_search_index(r, UINT64_MAX, gtid_set_flavour(gtids), has_none, (void *)gtids, em);
    return take_jump(r, rv, place);
}

/* ---- by time ---- */

struct time_search {
    struct store_sub *sub;
    const struct filelist *files;
    uint32_t since;
    struct errmsg *em;
    /* the index of the file with this ordinal; 0: of none */
    struct buf index;
    uint64_t index_of;
    uint64_t way; /* bytes that were read */
};

/* The iterator is in a transaction that is longer than a step of the index, so the next entry is
 * the end of that transaction. Moves there, if the index has it. */
[[nodiscard]] static int jump_to_next_entry(struct time_search *s, struct iterator *r)
{
    struct index_walk w;
    struct index_record record;
    if (s->index_of != r->file->ordinal) {
        buf_reset(&s->index);
        if (iterator_load_index(r, false, 0, &s->index, s->em) == ITERATOR_WAITS) {
            return ITERATOR_WAITS;
        }
        s->index_of = r->file->ordinal;
    }
    if (index_walk_begin(&w, s->index.data, s->index.len, r->file->era, r->file->name, nullptr)) {
        return 0;
    }
    while (index_walk_next(&w, &record, nullptr) == 1 && w.place <= r->limit) {
        if (record.kind == INDEX_ENTRY && w.place >= r->at) {
            r->jump = (struct index_place){.offset = w.place, .tail = record.tail};
            int rv = index_check_place(r->handle, &r->jump, s->em);
            if (!rv) {
                iterator_jump(r);
            }
            return iterator_may_retry(rv) ? rv : 0;
        }
    }
    return 0;
}

/* Returns 1 with the place and time of the next transaction, and moves past it. 0: the era has no
 * more. */
[[nodiscard]] static int next_transaction(struct time_search *s, struct iterator *r,
                                          struct search_place *place, uint32_t *time)
{
    bool has_begun = false, has_jumped = false, show;
    while (!has_begun || txn_is_open(&r->txn)) {
        struct iterator_event ev;
        struct event_gtid g;
        int rv = iterator_find_readable(r, s->em);
        if (rv != 1) {
            bool is_at_gap = rv == ITERATOR_PURGED && r->file->ordinal >= s->sub->fileset->first;
            return rv == ITERATOR_ERA_END || is_at_gap ? 0 : rv;
        }
        rv = iterator_step(r, false, &ev, &show, s->em);
        if (rv) {
            return rv;
        }
        s->way += ev.n < TXN_HEAD ? ev.n : TXN_HEAD;
        if (!has_begun && (ev.inside || ev.ends_transaction)) {
            has_begun = true;
            set_place(place, ev.era, ev.file, ev.start);
            *time = event_is_gtid(ev.type) &&
                            !event_gtid_read(&r->format, ev.bytes, ev.n, &g, nullptr)
                        ? g.time
                        : le_u32(ev.bytes);
        }
        if (ev.inside && !has_jumped && r->txn.size > s->sub->store->options.index_step) {
            has_jumped = true;
            if ((rv = jump_to_next_entry(s, r))) {
                return rv;
            }
        }
    }
    return 1;
}

/* Returns 1 if the transactions at this place are older than the time that is searched, else 0. */
[[nodiscard]] static int is_early(struct time_search *s, const struct search_place *place)
{
    struct search_place sample;
    struct iterator *r;
    uint32_t time = 0;
    unsigned n = 0, late = 0;
    int rv = open_place(s->sub, place, &r, s->em);
    while (rv >= 0 && n < SAMPLES && (rv = next_transaction(s, r, &sample, &time)) > 0) {
        /* nothing is committed before its file was begun */
        late += time >= s->since || le_u32(r->fde.data) >= s->since;
        n++;
    }
    iterator_close(r);
    return rv < 0 ? rv : n > 0 && late <= n / SAMPLES_ODD;
}

/* Finds the last early place in the files from number `low` to before `high`, which are those of
 * one era. If there is none, the result is the beginning of the era. */
[[nodiscard]] static int find_last_early(struct time_search *s, size_t low, size_t high,
                                         uint64_t newest_size, struct search_place *best)
{
    struct filelist_file file;
    struct search_place place;
    filelist_get(s->files, low, &file);
    set_place(best, file.era, file.name, EVENT_MAGIC_SIZE);
    /* In the archive each step is a download. Save them for an era that is too new altogether. */
    int begins_early = file.place == FILE_ARCHIVED ? is_early(s, best) : 1;
    if (begins_early <= 0) {
        return begins_early;
    }
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        filelist_get(s->files, middle, &file);
        set_place(&place, file.era, file.name, EVENT_MAGIC_SIZE);
        int rv = is_early(s, &place);
        if (rv < 0) {
            return rv;
        }
        *(rv ? &low : &high) = middle;
    }
    filelist_get(s->files, low, &file);
    set_place(best, file.era, file.name, EVENT_MAGIC_SIZE);
    uint64_t from = 0, to = file.size ? file.size : newest_size;
    while (to > from + s->sub->store->options.index_step) {
        uint64_t middle = from + (to - from) / 2;
        int rv = find_indexed(s->sub, file.era, file.name, middle, &place, s->em);
        rv = rv ? rv : place.offset <= best->offset ? 1 : is_early(s, &place);
        if (rv < 0) {
            return rv;
        }
        if (rv) {
            from = middle;
            *best = place;
        } else {
            to = place.offset;
        }
    }
    return 0;
}

/* Moves the place to the first transaction of that time, and returns 1. 0: the era has none. *early
 * counts the transactions that were passed. */
[[nodiscard]] static int find_first_late(struct time_search *s, struct search_place *place,
                                         size_t *early)
{
    struct iterator *r;
    uint32_t time = 0;
    int rv = open_place(s->sub, place, &r, s->em);
    s->way = 0;
    while (rv >= 0 && (rv = next_transaction(s, r, place, &time)) > 0 && time < s->since) {
        ++*early;
        if (s->way > WAY_MAX) {
            break;
        }
    }
    iterator_close(r);
    return rv;
}

/* Sets *first to the first of the files before number *end that are of one era and have no gap
 * between them. If there is a gap before *end, moves *end to its beginning and returns true. */
static bool find_stretch(const struct filelist *files, size_t *first, size_t *end)
{
    struct filelist_file file;
    struct filelist_walk w;
    size_t found = 0, at = *end;
    *first = 0;
    if (*end > filelist_after_gap(files)) {
        *first = filelist_after_gap(files);
    } else {
        filelist_walk_begin(&w, files, 0);
        for (*end = 0; filelist_walk_next(&w) && w.file.at < at;) {
            if (w.file.place != FILE_LOST) {
                *first = w.file.at > *end ? w.file.at : *first;
                *end = w.file.at + 1;
            }
        }
    }
    if (*end) {
        filelist_get(files, *end - 1, &file);
        (void)filelist_find_era(files, file.era, &found); /* `file` is in that era */
        *first = found > *first ? found : *first;
    }
    return *end < at;
}

[[nodiscard]] static int search_eras(struct time_search *s, struct search_place *result)
{
    size_t first = 0, end;
    uint64_t newest_size = result->offset;
    (void)filelist_find(s->files, result->era, result->file, &end); /* it is the newest file */
    end++;
    /* One era that is too old does not end the search: it may have nothing but old transactions of
     * its own, from the time when its source was a replica. */
    unsigned too_old = 0;
    bool has_early = false;
    for (; end > 0 && too_old < 2; end = first) {
        struct search_place place;
        size_t early = 0;
        bool is_before_gap = find_stretch(s->files, &first, &end);
        if (is_before_gap && (has_early || !end)) {
            break;
        }
        int rv = find_last_early(s, first, end, newest_size, &place);
        rv = rv ? rv : find_first_late(s, &place, &early);
        if (rv < 0) {
            return rv;
        }
        if (rv) {
            *result = place;
        } else if (is_before_gap && early) {
            break; /* the time is in the gap, so for this search the log begins after the gap */
        }
        has_early = early || (!rv && has_early);
        too_old = rv ? 0 : too_old + (early > 0);
    }
    result->is_first = !has_early;
    return 0;
}

int search_time(struct store_sub *sub, uint32_t since, struct search_place *place,
                struct errmsg *em)
{
    int rv = search_end(sub, place, em);
    if (rv) {
        return rv;
    }
    /* the iterators may switch `sub` to a newer file set */
    struct fileset *fileset = fileset_ref(sub->fileset);
    struct time_search s = {
        .sub = sub, .files = fileset->files, .since = since, .em = em, .index.max = INDEX_MAX};
    if (since) {
        rv = search_eras(&s, place);
    } else {
        struct filelist_file oldest;
        filelist_get(s.files, filelist_after_gap(s.files), &oldest);
        set_place(place, oldest.era, oldest.name, EVENT_MAGIC_SIZE);
        place->is_first = true;
    }
    buf_free(&s.index);
    fileset_unref(fileset);
    return rv;
}
