/* iterator_run.c: returns many transactions together (a run), and large events in pieces.
 *
 * Happy path: a part of the file is read into memory and checked there, once for all iterators of
 * the same subscription. Replicas that follow the log need the same part at about the same time.
 * Each iterator then finds the transactions in it. A transaction begins with a GTID event. It ends
 * where the next one begins, at an event that belongs to no transaction, or at the watermark.
 *
 * A whole block of the file is checked with its hash in the index. Where there is none, the
 * checksums of the events are checked.
 *
 * The pieces of a large event are parts of such blocks too. Without hashes they come from the
 * iterator's window (storage/iterator_window.c). The checksum is then computed piece by piece and
 * compared before the last piece is returned.
 *
 * Failure modes: a file that cannot be read is an error. Whatever is not an ordinary small
 * transaction ends the run. iterator_next returns the events there one by one, or says what is
 * wrong. */
#include "storage/iterator_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "storage/cache_file.h"

#include <string.h>

/* iterator_next_run stops after the transaction that brings its result to this size */
constexpr int RUN_BYTES = 64 << 10;
/* max bytes of the array with the sizes of all events in a run */
constexpr int RUN_SIZES_MAX = (2 * RUN_BYTES / EVENT_HEADER_SIZE + 1) * sizeof(uint32_t);
constexpr int GTID_UUID_AT = EVENT_HEADER_SIZE + 1;
constexpr int GTID_NUMBER_AT = GTID_UUID_AT + 16;

/* ---- checked parts of files ---- */

/* A part is a range of a binlog file that was read into memory. The part_... functions return 0 or
 * an error. Even with 0, *part may be NULL: no such range could be read and checked. */

[[nodiscard]] static int part_read(struct iterator *r, uint64_t start, size_t n, struct part **part,
                                   struct errmsg *em)
{
    *part = MEM_NEW(struct part, .ordinal = r->file->ordinal, .start = start,
                    .generation = r->generation, .bytes.max = n);
    size_t got = 0;
    uint8_t *to = buf_reserve(&(*part)->bytes, n);
    int rv = to ? env_pread(r->handle, to, n, start, &got, em)
                : err_set(em, (*part)->bytes.err, "cannot allocate %zu bytes", n);
    if (!to || got != n) { /* if the file is too short, iterator_next says so */
        part_free(*part);
        *part = nullptr;
        /* iterator_next waits for the archive only if it has to */
        return rv && !iterator_may_retry(rv) ? iterator_at_fault(r, rv, em) : 0;
    }
    (*part)->bytes.len = n;
    return 0;
}

/* Reads the block that has offset `at`. *part is NULL if the index has no hash of the block, or if
 * the hash differs. */
[[nodiscard]] static int part_of_block(struct iterator *r, uint64_t at, struct part **part,
                                       struct errmsg *em)
{
    uint64_t start, end;
    *part = nullptr;
    if (!iterator_find_block(r, at, &start, &end)) {
        return 0;
    }
    int rv = part_read(r, start, (size_t)(end - start), part, em);
    if (*part) {
        (*part)->block = true;
    }
    if (*part && !iterator_block_is_sound(r, start, (*part)->bytes.data, (*part)->bytes.len)) {
        part_free(*part);
        *part = nullptr;
    }
    return rv;
}

/* Reads the next events, up to the first one that is incomplete or has a wrong checksum. */
[[nodiscard]] static int part_of_events(struct iterator *r, struct part **part, struct errmsg *em)
{
    uint64_t left = r->limit - r->at;
    /* Read little if the index has hashes for this region of the file. Then only the transaction
     * that crosses into the next hashed block is needed; that block is read as a whole later. */
    size_t most = r->at < r->hashes.size ? RUN_BYTES / 4 : 2 * RUN_BYTES, at = 0;
    size_t n = left < most ? (size_t)left : most;
    *part = nullptr;
    bool can_check = r->format.checksum != CHECKSUM_NONE || cache_file_is(r->handle);
    int rv = can_check ? part_read(r, r->at, n, part, em) : 0;
    while (*part && n - at >= EVENT_HEADER_SIZE) {
        const uint8_t *event = (*part)->bytes.data + at;
        size_t size = event_size(event);
        if (size > n - at || size < EVENT_HEADER_SIZE ||
            event_crc_check(&r->format, event, size, nullptr)) {
            break;
        }
        at += size;
    }
    if (*part) {
        (*part)->bytes.len = at;
        /* a file that a reset has moved away may end inside a transaction */
        (*part)->complete = at == left && r->file->ordinal >= r->sub->fileset->first;
    }
    return rv;
}

/* Finds a cached part of the file that contains offset `at`. */
static struct part *part_find(const struct iterator *r, uint64_t at, bool block)
{
    for (size_t i = 0; i < SUB_PARTS; i++) {
        struct part *part = r->sub->parts[i];
        if (part && part->block == block && part->ordinal == r->file->ordinal &&
            part->generation == r->generation && part->start <= at &&
            at - part->start < part->bytes.len) {
            return part;
        }
    }
    return nullptr;
}

/* Gives the cached range of the file that contains offset `at`, or reads one if none is cached.
 * With `again`, always reads. `block`: a whole block, checked by its hash in the index; otherwise
 * single events, checked by their checksums. */
[[nodiscard]] static int part_get(struct iterator *r, uint64_t at, bool block, bool again,
                                  struct part **part, struct errmsg *em)
{
    struct store_sub *sub = r->sub;
    *part = again ? nullptr : part_find(r, at, block);
    if (*part) {
        return 0;
    }
    int rv = block ? part_of_block(r, at, part, em) : part_of_events(r, part, em);
    if (*part) {
        part_free(sub->parts[sub->next_part]);
        sub->parts[sub->next_part] = *part;
        sub->next_part = (sub->next_part + 1) % SUB_PARTS;
    }
    return rv;
}

/* ---- the transactions in them ---- */

/* Transactions that follow each other in the file, and whose GTID numbers do too. */
struct range {
    struct gtid first;
    uint64_t n;
    uint64_t room;       /* how many numbers, from `first` on, the replica lacks */
    const uint8_t *last; /* the GTID event of the last transaction */
};

static bool follows_last(const struct range *range, const uint8_t *event)
{
    const uint8_t *last = range->last;
    return last && range->n < range->room && event[4] == EVENT_GTID && last[4] == EVENT_GTID &&
           memcmp(event + GTID_UUID_AT, last + GTID_UUID_AT, 16) == 0 &&
           le_u64(event + GTID_NUMBER_AT) == le_u64(last + GTID_NUMBER_AT) + 1;
}

static void add_range(struct iterator *r, const struct range *range)
{
    if (range->n && range->first.flavour) {
        (void)gtid_set_add_range(r->run_gtids, &range->first, range->n);
    }
}

/* Takes the GTID event of the next transaction. False: the replica has that transaction, or the
 * event is damaged. */
static bool take_gtid(struct iterator *r, struct range *range, const uint8_t *event, size_t size)
{
    const struct gtid_set *have = r->crossed ? r->held : r->have;
    struct event_gtid g;
    if (size >= GTID_NUMBER_AT + 8 && follows_last(range, event)) {
        range->last = event;
        return true;
    }
    if (event_gtid_read(&r->format, event, size, &g, nullptr)) {
        return false;
    }
    bool may_have = have && g.gtid.flavour == FLAVOUR_MYSQL;
    add_range(r, range);
    *range = (struct range){.first = g.gtid,
                            .room = may_have ? gtid_set_gap(have, &g.gtid) : UINT64_MAX,
                            .last = event};
    return range->room > 0;
}

struct found {
    size_t n, events;
    /* the next transaction begins in the bytes that were read, but does not end in them */
    bool cut;
};

/* Finds the whole transactions that follow r->at in `part`, a range of the file in memory. */
static struct found find_run(struct iterator *r, const struct part *part, size_t max,
                             const bool unusual[256])
{
    const uint8_t *bytes = part->bytes.data + (r->at - part->start);
    size_t there = part->bytes.len - (size_t)(r->at - part->start), at = 0;
    struct found found = {.cut = true};
    struct range range = {.n = 0};
    size_t n = 0;
    uint32_t *sizes = (uint32_t *)(void *)buf_reserve(&r->run_sizes, RUN_SIZES_MAX);
    gtid_set_clear(r->run_gtids);
    while (there - at >= EVENT_HEADER_SIZE && sizes && found.n < RUN_BYTES && at < 2 * RUN_BYTES) {
        const uint8_t *event = bytes + at;
        uint8_t type = event[4];
        uint32_t size = event_size(event);
        bool begins = event_is_gtid(type), over = txn_is_between(type);
        if (at && (begins || over)) {
            found.n = at;
            found.events = n;
            range.n++;
        }
        if (size > there - at) {
            break;
        }
        if (size > max - at || over || !(begins || at) || unusual[type] ||
            size < EVENT_HEADER_SIZE || (begins && !take_gtid(r, &range, event, size))) {
            found.cut = false;
            break;
        }
        sizes[n++] = size;
        at += size;
    }
    if (at == there && part->complete) {
        found.n = at;
        found.events = n;
        range.n++;
    }
    add_range(r, &range);
    return found;
}

int iterator_next_run(struct iterator *r, size_t max, const bool unusual[256],
                      struct iterator_run *out, struct errmsg *em)
{
    struct found found = {.cut = true};
    if (!r->shown || !txn_always_has_gtid(&r->format) || r->skipped || txn_is_open(&r->txn) ||
        r->landed || r->arriving || r->look || r->jump.offset || r->n_unreached) {
        return 0;
    }
    int rv = iterator_find_readable(r, em);
    if (rv != 1 || !r->shown) {
        return rv < 0 ? rv : 0;
    }
    if (!r->run_gtids) {
        r->run_gtids = gtid_set_new(r->format.flavour == FLAVOUR_MARIADB ? FLAVOUR_MARIADB
                                                                         : FLAVOUR_MYSQL);
        r->run_sizes.max = RUN_SIZES_MAX;
    }
    /* Up to three attempts to get checked bytes. 0: a whole block of the file, checked by its hash
     * in the index. If it has no hash, or the next transaction does not end in it, use events that
     * are checked one by one: 1: cached ones, 2: newly read ones. */
    struct part *part = nullptr;
    /* true: `part` begins at r->at, so reading it again gives nothing new */
    bool fresh = false;
    rv = 0;
    int first = r->limit - r->at < 2 * RUN_BYTES; /* do not read a whole block for a few bytes */
    for (int i = first; i < 3 && !rv && !found.n && found.cut && !fresh; i++) {
        rv = part_get(r, r->at, i == 0, i == 2, &part, em);
        if (part) {
            found = find_run(r, part, max, unusual);
            fresh = !part->block && part->start == r->at;
        }
    }
    if (rv || !found.n) {
        return rv;
    }
    rv = r->have ? gtid_set_union(r->have, r->run_gtids) : 0;
    if (rv) {
        return err_set(em, rv, "the replica's GTID set has too many parts");
    }
    *out = (struct iterator_run){.bytes = part->bytes.data + (r->at - part->start),
                                 .n = found.n,
                                 .events = found.events,
                                 .sizes = (const uint32_t *)(const void *)r->run_sizes.data,
                                 .gtids = r->run_gtids,
                                 .end = r->at + found.n};
    r->at += found.n;
    return 1;
}

/* ---- large events in pieces ---- */

void iterator_cut_large(struct iterator *r, size_t size)
{
    r->cut_size = size;
}

static int event_at_fault(const struct iterator *r, int rv, struct errmsg *em)
{
    rv = err_wrap(em, rv, "%s: the event that ends at %llu", r->file->path,
                  (unsigned long long)r->at);
    iterator_tell_damage(r, rv, em);
    return rv;
}

/* Size of the next piece. The last piece must contain the whole checksum. */
static size_t piece_size(const struct iterator *r, size_t max)
{
    size_t left = r->rest.left, n = left < max ? left : max;
    n = n < SCAN_WINDOW ? n : SCAN_WINDOW;
    return left - n > 0 && left - n < r->rest.crc_size && left > r->rest.crc_size
               ? left - r->rest.crc_size
               : n;
}

int iterator_next_piece(struct iterator *r, size_t max, const uint8_t **bytes, size_t *n,
                        struct errmsg *em)
{
    CHECK(max >= EVENT_CRC_SIZE && r->rest.left > 0);
    *n = 0;
    size_t take = piece_size(r, max);
    struct part *part = nullptr;
    int rv = r->rest.hashed ? part_get(r, r->rest.at, true, false, &part, em) : 0;
    if (part) { /* return the bytes from here on, at most to the end of the block */
        size_t before = (size_t)(r->rest.at - part->start), there = part->bytes.len - before;
        *bytes = part->bytes.data + before;
        *n = there < take ? there : take;
        r->rest.at += *n;
        r->rest.left -= *n;
        return 0;
    }
    bool last = take == r->rest.left;
    rv = rv ? rv : iterator_bytes(r, r->rest.at, take, bytes, em);
    if (!rv && r->rest.hashed) {
        rv = err_set(em, ITERATOR_CORRUPT, "it is not what was written");
    }
    if (rv) {
        return event_at_fault(r, rv, em);
    }
    r->rest.crc = crc32_of(r->rest.crc, *bytes, take - (last ? r->rest.crc_size : 0));
    if (last && r->rest.crc_size) {
        struct cur tail = cur_of(*bytes + take - EVENT_CRC_SIZE, EVENT_CRC_SIZE);
        uint32_t stored = cur_u32(&tail);
        if (stored != r->rest.crc) {
            rv = err_set(em, ITERATOR_CORRUPT, "checksum mismatch: stored %08lx, computed %08lx",
                         (unsigned long)stored, (unsigned long)r->rest.crc);
            return event_at_fault(r, rv, em);
        }
    }
    r->rest.at += take;
    r->rest.left -= take;
    *n = take;
    return 0;
}

int iterator_read_whole(struct iterator *r, struct iterator_event *event, struct errmsg *em)
{
    CHECK(event->in_pieces && r->rest.left == event->n);
    int rv = iterator_bytes(r, event->start, event->n, &event->bytes, em);
    if (iterator_may_retry(rv)) {
        return rv;
    }
    rv = rv ? rv : event_crc_check(&r->format, event->bytes, event->n, em);
    event->in_pieces = false;
    r->rest.left = 0;
    return rv ? event_at_fault(r, rv == E_CORRUPT ? ITERATOR_CORRUPT : rv, em) : 0;
}
