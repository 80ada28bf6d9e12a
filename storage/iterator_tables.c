/* iterator_tables.c: lets a search jump over the parts of a file that concern only other tables.
 *
 * Happy path: the file's index is read once. Neighbouring entries without a wanted table make a
 * part, and an iterator that is between two transactions in such a part continues at its end. The
 * first and the last entry of a file belong to no part, so a search sees when each file begins and
 * ends. What is added to the newest file afterwards is read completely.
 *
 * Failure modes: a file is read completely if it is only in the archive, or its index is missing or
 * does not belong to it. If the index is damaged, the file is read from there on. */
#include "storage/iterator_impl.h"

#include "storage/cache_file.h"

/* Each one is compared with each key of an index, on a worker. With more, nothing is left out. */
constexpr int WANTED_MAX = 256 * 8; /* bytes, for 256 patterns */

struct other_part {
    uint64_t from;
    struct index_place to;
};

static void add_part(struct buf *parts, uint64_t from, struct index_place to)
{
    struct other_part *last = parts->len
                                  ? (struct other_part *)(void *)(parts->data + parts->len) - 1
                                  : nullptr;
    if (last && last->to.offset == from) {
        last->to = to;
    } else {
        buf_bytes(parts, &(struct other_part){from, to}, sizeof *last);
    }
}

/* Returns the size of the index. */
static size_t find_other_parts(struct iterator *r, const char *patterns)
{
    LOCAL_BUF(index, INDEX_MAX);
    LOCAL_BUF(wanted, WANTED_MAX);
    struct index_walk w;
    struct index_record record;
    struct other_part before = {.to.offset = STORE_MAGIC}; /* the entry before the current one */
    bool is_other = false;
    buf_free(&r->others.parts);
    buf_init(&r->others.parts, INDEX_MAX);
    r->others.ordinal = r->file->ordinal;
    r->others.next = 0;
    stretch_want(patterns, &wanted);
    if (cache_file_is(r->handle) || iterator_load_index(r, false, 0, &index, nullptr) ||
        index_walk_begin(&w, index.data, index.len, r->file->era, r->file->name, nullptr)) {
        return index.len;
    }
    while (index_walk_next(&w, &record, nullptr) == 1 && w.place <= r->limit) {
        if (record.kind != INDEX_ENTRY) {
            continue;
        }
        if (is_other) {
            add_part(&r->others.parts, before.from, before.to);
        }
        before = (struct other_part){before.to.offset, {w.place, record.tail}};
        is_other = w.place > r->at && before.from > STORE_MAGIC && !record.concerns_all &&
                   !stretch_has_any(record.tables, &wanted);
    }
    return index.len;
}

size_t iterator_skip_other_tables(struct iterator *r, const char *patterns)
{
    /* A new era on MariaDB can repeat transactions of the old one. The iterator finds them by their
     * GTIDs, so it must skip nothing until it has passed them. */
    if (!r->shown || r->at >= r->limit || txn_is_open(&r->txn) || r->landed || r->arriving ||
        r->look || r->jump.offset || r->n_unreached) {
        return 0;
    }
    size_t work = r->others.ordinal == r->file->ordinal ? 0 : find_other_parts(r, patterns);
    const struct other_part *parts = (const void *)r->others.parts.data;
    size_t n = r->others.parts.len / sizeof *parts, *next = &r->others.next;
    while (*next < n && parts[*next].to.offset <= r->at) {
        ++*next;
    }
    if (*next == n || parts[*next].from > r->at) {
        return work;
    }
    if (index_check_place(r->handle, &parts[*next].to, nullptr)) {
        *next = n;
    } else {
        r->jump = parts[*next].to;
        iterator_jump(r);
        iterator_note_skipped(r);
    }
    return work;
}
