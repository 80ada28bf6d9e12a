/* push_pieces.c: the pieces of the newest file.
 *
 * Happy path: each piece begins where the one before ends. When there are many, the new one begins
 * earlier and replaces those that are not much longer than itself. So a source that commits a
 * little all day has few pieces, and a byte is written again only a logarithmic number of times.
 *
 * Example, in KiB: the pieces have 40, 9, 1, 1, 1, 1, 1 and 1, and 1 more is due. The new piece has
 * 16 and replaces all but the first.
 *
 * A piece is deleted only when a longer one, or its segment and a later piece, or its whole file
 * have been read back. So the archive can be restored to the same point at any moment, whichever
 * members delete.
 *
 * Failure modes: a member that dies leaves pieces behind. Its successor lists them, compares them
 * with its own file, and treats them as its own. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/base/mem.h"

#include <inttypes.h>

constexpr int MERGE_FROM = 8; /* pieces */

static void add_piece(struct push *p, const struct archive_piece *piece)
{
    p->pieces = mem_grow(p->pieces, p->n_pieces + 1, sizeof *p->pieces);
    p->pieces[p->n_pieces++] = (struct known_piece){.piece = *piece};
}

/* The last piece takes its place in the array. */
[[nodiscard]] static int delete_piece(struct push *p, size_t i)
{
    int rv = archive_delete_piece(p->archive, &p->pieces[i].piece, &p->em);
    if (!rv) {
        p->pieces[i] = p->pieces[--p->n_pieces];
    }
    return rv;
}

int pieces_list(struct push *p)
{
    struct archive_piece *all = nullptr;
    size_t n = 0;
    int rv = archive_list_pieces(p->archive, &all, &n, &p->em);
    p->n_pieces = 0;
    for (size_t i = 0; i < n; i++) {
        add_piece(p, &all[i]);
    }
    mem_free(all);
    p->has_listed = !rv;
    return rv;
}

int pieces_delete_all(struct push *p, const struct archive_name *name)
{
    int rv = 0;
    for (size_t i = p->n_pieces; !rv && i-- > 0;) {
        rv = archive_same_name(&p->pieces[i].piece.name, name) ? delete_piece(p, i) : 0;
    }
    return rv;
}

int pieces_sweep(struct push *p)
{
    struct archive_name asked = {.era = 0};
    uint64_t closed_size = 0;
    int rv = 0;
    p->swept_at = p->orders.next;
    for (size_t i = p->n_pieces; !rv && i-- > 0;) {
        const struct archive_piece *piece = &p->pieces[i].piece;
        if (archive_same_name(&piece->name, &p->swept_at)) {
            continue;
        }
        if (!archive_same_name(&piece->name, &asked)) {
            struct archive_file file = {.size = 0};
            asked = piece->name;
            rv = archive_get_closed(p->archive, &asked, &file, &p->em);
            closed_size = rv ? 0 : file.size;
            rv = rv == E_NOTFOUND || rv == E_CORRUPT ? 0 : rv;
            archive_file_free(&file);
        }
        if (piece->to <= closed_size) {
            rv = delete_piece(p, i);
        } else if (!p->has_listed) {
            p->pieces[i] = p->pieces[--p->n_pieces]; /* the pieces of a lost file stay */
        }
    }
    return rv;
}

/* The piece must be of the open local file, and within its scanned part. */
[[nodiscard]] static int verify_piece(struct push *p, struct known_piece *known,
                                      struct span segment)
{
    const struct archive_piece *piece = &known->piece;
    LOCAL_BUF(bytes, ARCHIVE_SEGMENT);
    int rv = archive_get_piece(p->archive, piece, &bytes, &p->em);
    if (!rv && (bytes.len != piece->to - piece->from ||
                memcmp(bytes.data, segment.data + piece->from % ARCHIVE_SEGMENT, bytes.len) != 0)) {
        rv = err_set(&p->em, E_CONTRADICTION,
                     "the archive has different bytes from %" PRIu64 " to %" PRIu64 " of %" PRIu64
                     "/%s",
                     piece->from, piece->to, piece->name.era, piece->name.file);
    }
    known->is_verified = !rv;
    return rv;
}

int pieces_adopt(struct push *p, const struct archive_file *file)
{
    int rv = 0;
    for (size_t i = p->n_pieces; !rv && i-- > 0;) {
        const struct archive_piece *piece = &p->pieces[i].piece;
        struct span segment;
        if (!archive_same_name(&piece->name, &file->name)) {
            continue;
        }
        if (piece->to > file->size) {
            return err_set(&p->em, file->is_closed ? E_CONTRADICTION : E_BUSY,
                           "the archive has more of the file %" PRIu64 "/%s: %" PRIu64
                           " bytes there, %" PRIu64 " bytes here",
                           file->name.era, file->name.file, piece->to, file->size);
        }
        rv = local_file_segment(p->file, segment_before(piece->to), &segment, &p->em);
        if (rv) {
            return rv;
        }
        rv = verify_piece(p, &p->pieces[i], segment);
        if (rv == E_NOTFOUND || rv == E_CORRUPT) {
            rv = delete_piece(p, i); /* the next piece has these bytes again */
        }
    }
    return rv;
}

/* How far the pieces of the open local file reach from `from` on, without a hole. */
static uint64_t pieces_reach(const struct push *p, uint64_t from)
{
    for (size_t i = 0; i < p->n_pieces;) {
        const struct archive_piece *piece = &p->pieces[i++].piece;
        if (archive_same_name(&piece->name, &p->name) && piece->from <= from && piece->to > from) {
            from = piece->to;
            i = 0;
        }
    }
    return from;
}

/* Moves the start of the new piece back over the pieces that it is to replace. */
static uint64_t merged_start(const struct push *p, uint64_t from, uint64_t to)
{
    uint64_t segment = segment_before(to);
    size_t n = 0;
    for (size_t i = 0; i < p->n_pieces; i++) {
        n += archive_same_name(&p->pieces[i].piece.name, &p->name) &&
             p->pieces[i].piece.from >= segment;
    }
    for (size_t i = 0; n >= MERGE_FROM && i < p->n_pieces;) {
        const struct archive_piece *piece = &p->pieces[i++].piece;
        if (archive_same_name(&piece->name, &p->name) && piece->from >= segment &&
            piece->from < from && piece->to >= from && from - piece->from <= 2 * (to - from)) {
            from = piece->from;
            i = 0;
        }
    }
    return from;
}

/* Both are pieces of the open local file, and the archive has the segments before `by`. */
static bool is_replaced(const struct archive_piece *piece, const struct archive_piece *by)
{
    return piece != by && archive_same_name(&piece->name, &by->name) && piece->to <= by->to &&
           (piece->from >= by->from || piece->to <= segment_before(by->to));
}

[[nodiscard]] static int delete_replaced(struct push *p)
{
    int rv = 0;
    for (size_t i = p->n_pieces; !rv && i-- > 0;) {
        for (const struct known_piece *by = p->pieces; by < p->pieces + p->n_pieces; by++) {
            if (by->is_verified && archive_same_name(&by->piece.name, &p->name) &&
                by->piece.from >= p->segments_end && is_replaced(&p->pieces[i].piece, &by->piece)) {
                rv = delete_piece(p, i);
                break;
            }
        }
    }
    return rv;
}

int pieces_extend(struct push *p, const struct archive_file *file)
{
    uint64_t start = segment_before(file->size), reach = pieces_reach(p, start);
    struct span segment;
    int rv = local_file_segment(p->file, start, &segment, &p->em);
    if (!rv && reach < file->size) {
        struct archive_piece piece = {file->name, merged_start(p, reach, file->size), file->size};
        struct span bytes = {segment.data + (piece.from - start), (size_t)(piece.to - piece.from)};
        add_piece(p, &piece); /* first: it may be there although the call fails */
        rv = archive_put_piece(p->archive, file, bytes, &p->em);
        /* the last recoverable second rests on it, and so does each later piece */
        rv = rv ? rv : verify_piece(p, &p->pieces[p->n_pieces - 1], segment);
    }
    return rv ? rv : delete_replaced(p);
}
