/* archive_list.c: lists the contents of an archive, and reads a file from its parts.
 *
 * A running cluster replaces pieces by segments and descriptions, and writes those before it
 * deletes the pieces. So the pieces are always listed first: whatever is gone by then is in the
 * second listing. A piece that disappears after the listing makes the caller list again.
 *
 * Anybody who can write to the storage can add a name to a listing. A name therefore only says
 * where to look: it must not hide a file or change the order of files unless its object has been
 * read, and thus authenticated. */
#include "tools/backup/archive/archive_impl.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int LISTINGS = 4; /* in a row that lead to nothing, before the caller gives up */

void object_list_free(struct object_list *list)
{
    mem_free(list->items);
    *list = (struct object_list){};
}

struct object_search {
    const char *cluster;
    struct object_list *list;
};

static void archive_note_object(void *arg, const char *key, uint64_t)
{
    const struct object_search *search = arg;
    struct object_list *list = search->list;
    if (list->n == list->room) {
        list->room = 2 * list->room + 16;
        list->items = mem_grow(list->items, list->room, sizeof *list->items);
    }
    list->n += layout_parse(search->cluster, key, &list->items[list->n]);
}

static int archive_compare_objects(const void *left, const void *right)
{
    const struct layout_object *a = left, *b = right;
    int by_name = layout_compare_names(&a->name, &b->name);
    return by_name              ? by_name
           : a->from != b->from ? (a->from < b->from ? -1 : 1)
           : a->to != b->to     ? (a->to < b->to ? -1 : 1)
                                : (int)a->kind - (int)b->kind;
}

int archive_list_objects(struct archive *a, enum layout_kind kind, const struct archive_name *name,
                         struct object_list *list, struct errmsg *em)
{
    LOCAL_STR(folder) = layout_folder(a->cluster, kind, name);
    struct object_search search = {a->cluster, list};
    int rv = remote_list(a->remote, folder, true, archive_note_object, &search, em);
    if (list->n) {
        qsort(list->items, list->n, sizeof *list->items, archive_compare_objects);
    }
    return rv;
}

int archive_list_parts(struct archive *a, const struct archive_name *name, struct object_list *list,
                       struct errmsg *em)
{
    int rv = archive_list_objects(a, LAYOUT_PIECE, name, list, em);
    return rv ? rv : archive_list_objects(a, LAYOUT_SEGMENT, name, list, em);
}

int archive_list_pieces(struct archive *a, struct archive_piece **pieces, size_t *n,
                        struct errmsg *em)
{
    LOCAL_OBJECTS(list);
    int rv = archive_list_objects(a, LAYOUT_PIECE, nullptr, &list, em);
    *n = rv ? 0 : list.n;
    *pieces = *n ? mem_array(*n, sizeof **pieces) : nullptr;
    for (size_t i = 0; i < *n; i++) {
        const struct layout_object *piece = &list.items[i];
        (*pieces)[i] = (struct archive_piece){piece->name, piece->from, piece->to};
    }
    return rv;
}

static bool archive_has_same_base(const char *a, const char *b)
{
    const char *dot = strrchr(a, '.');
    return dot && strncmp(a, b, (size_t)(dot - a) + 1) == 0;
}

static int archive_compare_names(const void *a, const void *b)
{
    return layout_compare_names(a, b);
}

struct chain_link {
    struct chain_link *next;
    bool has_previous, is_placed;
    uint32_t time;
};

/* Orders the sorted files of one era by their descriptions. That is needed if the source's log_bin
 * was changed, because its files then count from 1 again. Chains between gaps go by their times. */
[[nodiscard]] static int archive_order_by_chain(struct archive *a, struct archive_name *names,
                                                size_t n, struct errmsg *em)
{
    struct archive_name *sorted = mem_dup(names, n * sizeof *names);
    struct chain_link *links = mem_array(n, sizeof *links);
    int rv = 0;
    for (size_t i = 0; !rv && i < n; i++) {
        LOCAL_ARCHIVE_FILE(file);
        rv = archive_describe(a, &sorted[i], &file, em);
        rv = archive_may_skip(a, rv) ? 0 : rv;
        const struct archive_name *previous = bsearch(&file.previous, sorted, n, sizeof *sorted,
                                                      archive_compare_names);
        links[i].time = file.first_time;
        links[i].has_previous = previous != nullptr;
        if (previous) {
            links[previous - sorted].next = &links[i];
        }
    }
    for (size_t placed = 0; !rv && placed < n;) {
        struct chain_link *link = nullptr;
        for (struct chain_link *other = links; other < links + n; other++) {
            if (!other->is_placed &&
                (!link || (link->has_previous != other->has_previous ? link->has_previous
                                                                     : other->time < link->time))) {
                link = other;
            }
        }
        for (; link && !link->is_placed; link = link->next) {
            link->is_placed = true;
            names[placed++] = sorted[link - links];
        }
    }
    mem_free(links);
    mem_free(sorted);
    return rv;
}

[[nodiscard]] static int archive_order_eras(struct archive *a, struct archive_name *names, size_t n,
                                            struct errmsg *em)
{
    int rv = 0;
    for (size_t first = 0, end; !rv && first < n; first = end) {
        bool is_mixed = false;
        for (end = first + 1; end < n && names[end].era == names[first].era; end++) {
            is_mixed |= !archive_has_same_base(names[first].file, names[end].file);
        }
        rv = is_mixed ? archive_order_by_chain(a, names + first, end - first, em) : 0;
    }
    return rv;
}

static bool object_list_has(const struct object_list *list, const struct layout_object *object)
{
    return bsearch(object, list->items, list->n, sizeof *object, archive_compare_objects) !=
           nullptr;
}

/* Removes the files that are being deleted from the ordered `names`. Files expire oldest first, so
 * a mark after a complete file does not count even if it is authentic: somebody may have taken it
 * from another copy of the archive. */
[[nodiscard]] static int archive_drop_expired(struct archive *a, const struct object_list *list,
                                              struct archive_name *names, size_t *n,
                                              struct errmsg *em)
{
    size_t kept = 0;
    bool may_expire = true;
    for (size_t i = 0; i < *n; i++) {
        struct layout_object mark = {.kind = LAYOUT_EXPIRED, .name = names[i]},
                             description = {.kind = LAYOUT_DESCRIPTION, .name = names[i]};
        int rv = may_expire && object_list_has(list, &mark)
                     ? archive_get_object(a, &mark, nullptr, nullptr, em)
                     : E_NOTFOUND;
        if (archive_is_bad_object(rv)) {
            may_expire = may_expire && !object_list_has(list, &description);
            names[kept++] = names[i];
        } else if (rv) {
            return rv;
        }
    }
    *n = kept;
    return 0;
}

int archive_list_names(struct archive *a, struct archive_name **names, size_t *n, struct errmsg *em)
{
    LOCAL_OBJECTS(list);
    int rv = archive_list_objects(a, LAYOUT_PIECE, nullptr, &list, em);
    rv = rv ? rv : archive_list_objects(a, LAYOUT_DESCRIPTION, nullptr, &list, em);
    *n = 0;
    *names = !rv && list.n ? mem_array(list.n, sizeof **names) : nullptr;
    for (size_t i = 0; !rv && i < list.n; i++) {
        const struct layout_object *object = &list.items[i];
        if (object->kind != LAYOUT_EXPIRED &&
            (!*n || !archive_same_name(&object->name, &(*names)[*n - 1]))) {
            (*names)[(*n)++] = object->name;
        }
    }
    rv = rv ? rv : archive_order_eras(a, *names, *n, em);
    rv = rv ? rv : archive_drop_expired(a, &list, *names, n, em);
    if (rv) {
        mem_free(*names);
        *names = nullptr;
        *n = 0;
    }
    return rv;
}

const struct layout_object *archive_last_piece(const struct object_list *parts)
{
    const struct layout_object *last = nullptr;
    uint64_t end = 0;
    for (size_t i = 0; i < parts->n && parts->items[i].from <= end; i++) {
        const struct layout_object *part = &parts->items[i];
        end = part->to > end ? part->to : end;
        if (part->kind == LAYOUT_PIECE && (!last || part->to > last->to)) {
            last = part;
        }
    }
    return last;
}

/* For parts that describe no file. Returns E_NOTFOUND, unless the first of them is not authentic.
 */
[[nodiscard]] static int archive_check_leftover(struct archive *a, const struct object_list *parts,
                                                struct errmsg *em)
{
    struct errmsg why;
    int rv = archive_get_object(a, parts->items, nullptr, nullptr, &why);
    return rv ? err_set(em, rv, "%s", why.text) : E_NOTFOUND;
}

bool archive_may_skip(const struct archive *a, int error)
{
    return error == E_NOTFOUND || (error == E_CORRUPT && !a->cipher.id[0]);
}

int archive_describe(struct archive *a, const struct archive_name *name, struct archive_file *file,
                     struct errmsg *em)
{
    int rv = archive_get_closed(a, name, file, em);
    for (int i = 0; i < LISTINGS && rv == E_NOTFOUND; i++) {
        LOCAL_OBJECTS(parts);
        rv = archive_list_parts(a, name, &parts, em);
        /* If the file was closed meanwhile, some of its pieces may be gone. */
        rv = rv ? rv : archive_get_closed(a, name, file, em);
        const struct layout_object *last = archive_last_piece(&parts);
        if (rv != E_NOTFOUND || !parts.n) {
            break;
        }
        /* A listing may miss both a new piece and those that it has replaced meanwhile. */
        rv = last ? archive_get_object(a, last, nullptr, file, em)
                  : archive_check_leftover(a, &parts, em);
    }
    return rv;
}

/* Of the parts that have the byte at `offset`, the one that reaches furthest. */
static const struct layout_object *archive_part_at(const struct object_list *parts, uint64_t offset)
{
    const struct layout_object *best = nullptr;
    for (size_t i = 0; i < parts->n && parts->items[i].from <= offset; i++) {
        if (parts->items[i].to > (best ? best->to : offset)) {
            best = &parts->items[i];
        }
    }
    return best;
}

/* Reads a part of an open file that has the byte at `offset`. *from: where that part begins. */
[[nodiscard]] static int archive_get_part(struct archive *a, const struct archive_name *name,
                                          uint64_t offset, struct object_list *parts,
                                          struct buf *bytes, uint64_t *from, struct errmsg *em)
{
    for (int i = 0;; i++) {
        const struct layout_object *part = archive_part_at(parts, offset);
        int rv = part ? archive_get_object(a, part, bytes, nullptr, em) : E_NOTFOUND;
        if (rv != E_NOTFOUND) {
            *from = part->from;
            return rv;
        }
        if (i == LISTINGS) {
            return err_set(em, rv, "the archive is missing %" PRIu64 "/%s from byte %" PRIu64 " on",
                           name->era, name->file, offset);
        }
        object_list_free(parts);
        rv = archive_list_parts(a, name, parts, em);
        if (rv) {
            return rv;
        }
    }
}

int archive_read(struct archive *a, const struct archive_file *file,
                 int (*take)(void *arg, struct span bytes, struct errmsg *em), void *arg,
                 struct errmsg *em)
{
    LOCAL_OBJECTS(parts);
    LOCAL_BUF(bytes, OBJECT_MAX);
    uint32_t sum = 0;
    for (uint64_t at = 0; at < file->size;) {
        struct layout_object segment = layout_segment(&file->name, file->size, at);
        uint64_t from = at;
        buf_reset(&bytes);
        int rv = file->is_closed ? archive_get_object(a, &segment, &bytes, nullptr, em)
                                 : archive_get_part(a, &file->name, at, &parts, &bytes, &from, em);
        if (rv) {
            return rv;
        }
        uint64_t end = from + bytes.len < file->size ? from + bytes.len : file->size;
        struct span next = {bytes.data + (at - from), (size_t)(end - at)};
        sum = crc32c_of(sum, next.data, next.len);
        if (end == file->size && file->is_closed && file->sum && sum != file->sum) {
            return err_set(em, E_CORRUPT,
                           "%" PRIu64 "/%s is damaged: checksum mismatch with its description",
                           file->name.era, file->name.file);
        }
        rv = take(arg, next, em);
        if (rv) {
            return rv;
        }
        at = end;
    }
    return 0;
}
