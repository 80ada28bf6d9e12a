/* iterator.c: reads the binlog files event by event, up to the watermark.
 *
 * Happy path: large reads fill a window over the file. They never pass the limit, which is the
 * watermark or the size of a sealed file. The iterator takes each event from the window, checks it,
 * gives it to the transaction tracker (protocol/binlog/txn.h), and returns it or skips it. At the
 * limit it reads the watermark again. If the watermark is in a later file, the current file is
 * sealed, and at its end the iterator opens the next one.
 *
 * Starting point: the index of the file (storage/index.h) has places where a transaction ends. An
 * iterator by position begins at the last such place before its position. An iterator by GTID
 * returns the events before the first transaction, then jumps over transactions that the replica
 * has. The bytes before the new place and the event at it must agree with the index.
 *
 * Skipping: an iterator by GTID skips whole transactions that the replica has.
 * - MySQL: those in `have`. Each transaction that the iterator returns is added to `have`, so that
 * a replica does not get it again if a later era has it too.
 * - MariaDB: in each domain, everything up to the replica's position (storage/iterator_position.c).
 *
 * An iterator by position that came from an older era skips the transactions that the cluster had
 * before the new era, by the same rules.
 *
 * A file that is only in the archive is read in the same way, but any read of it may have to be
 * repeated later (storage/cache_file.h). So no step changes the iterator before it has its bytes.
 *
 * Failure modes: a file that is too short, an event that passes the limit, a wrong checksum and an
 * impossible sequence of events are ITERATOR_CORRUPT, with file and offset. The iterator also
 * reports them to the loop. It returns the events before the damage (if they have no checksums,
 * those before the damaged block), and never all of the damaged event.
 *
 * If an event is skipped, the iterator does not check its checksum (except for GTID events), and of
 * a large event it reads only the beginning. If an event is returned before its checksum is
 * checked, or has none, the iterator checks the hashes in the index (storage/iterator_window.c). */
#include "storage/iterator_impl.h"

#include "protocol/base/check.h"
#include "storage/cache_file.h"

#include <stdio.h>
#include <string.h>

/* Puts file and offset in front of the message. Invalid data counts as corruption, a failed read
 * does not. */
int iterator_at_fault(struct iterator *r, int rv, struct errmsg *em)
{
    if (iterator_may_retry(rv)) {
        return rv;
    }
    if (rv == E_MALFORMED || rv == E_UNSUPPORTED || rv == E_INVALID) {
        rv = ITERATOR_CORRUPT;
    }
    rv = err_wrap(em, rv, "%s at %llu", r->file->path, (unsigned long long)r->at);
    iterator_tell_damage(r, rv, em);
    return rv;
}

void iterator_tell_damage(const struct iterator *r, int rv, const struct errmsg *em)
{
    if (rv == ITERATOR_CORRUPT && !cache_file_is(r->handle)) {
        damage_report_file(r->sub->store, r->file->era, r->file->name, em);
    }
}

/* ---- files ---- */

static void forget_jump(struct iterator *r)
{
    r->jump = (struct index_place){};
    gtid_set_free(r->jump_state);
    r->jump_state = nullptr;
}

void iterator_close_file(struct iterator *r)
{
    forget_jump(r);
    iterator_forget_hashes(r);
    env_close(r->handle);
    r->handle = nullptr;
    fileset_file_unref(r->file);
    r->file = nullptr;
}

/* Opens the bytes of a file, wherever they are now. */
[[nodiscard]] static int open_handle(struct iterator *r, struct fileset_file *file,
                                     struct env_file **handle, struct errmsg *em)
{
    const struct fileset_entry *end;
    uint64_t offset;
    *handle = nullptr;
    if (fileset_place(r->sub->fileset, file->ordinal) != FILE_ARCHIVED) {
        int rv = env_open(r->sub->env, file->path, ENV_READ, handle, em);
        if (rv != E_NOTFOUND) {
            return rv;
        }
        /* Either the file was purged, and the newest file set says so, or it is missing. */
        (void)store_sub_visible_end(r->sub, &end, &offset);
    }
    switch (fileset_place(r->sub->fileset, file->ordinal)) {
    case FILE_ARCHIVED: *handle = cache_file_open(r->sub, file, r->handle, r->by_gtid); return 0;
    case FILE_LOST: return err_set(em, ITERATOR_PURGED, "%s was purged", file->path);
    case FILE_LOCAL: break;
    }
    (void)err_wrap(em, ITERATOR_CORRUPT, "a binlog file is missing");
    damage_report_file(r->sub->store, file->era, file->name, em);
    return ITERATOR_CORRUPT;
}

/* Loads into r->held the GTIDs that the cluster had when the era of the file began: the state
 * before the era's first file. If that file was purged, takes the state before the oldest file that
 * is left. */
[[nodiscard]] static int iterator_load_held(struct iterator *r, struct fileset_file *file,
                                            struct errmsg *em)
{
    const struct filelist *files = r->sub->fileset->files;
    size_t at;
    if (r->held_era == file->era) {
        return 0;
    }
    gtid_set_free(r->held);
    r->held = nullptr;
    r->held_era = file->era;
    if (file->era == 1 || r->have) {
        return 0;
    }
    if (filelist_find_era(files, file->era, &at)) {
        return filelist_before(files, at, &r->held, em);
    }
    /* the file's era was removed from the list while the file was being read */
    r->held = file->state_before ? gtid_set_copy(file->state_before) : nullptr;
    return 0;
}

/* Opens the file at its first event. The limit is not known yet. */
int iterator_open_file(struct iterator *r, struct fileset_file *file, struct errmsg *em)
{
    struct env_file *handle;
    unsigned generation = r->sub->fileset->generation;
    int rv = open_handle(r, file, &handle, em);
    if (!rv && (rv = scan_magic(handle, file->path, em)) == ITERATOR_CORRUPT &&
        !cache_file_is(handle)) {
        damage_report_file(r->sub->store, file->era, file->name, em);
    }
    if (rv) {
        env_close(handle);
        return rv;
    }
    fileset_file_ref(file);
    iterator_close_file(r);
    r->file = file;
    r->handle = handle;
    r->generation = generation;
    r->at = r->limit = EVENT_MAGIC_SIZE;
    r->shown = r->landed = false;
    buf_reset(&r->window.bytes);
    buf_reset(&r->fde);
    txn_init(&r->txn);
    event_format_init(&r->format, FLAVOUR_NONE, CHECKSUM_NONE);
    return iterator_load_held(r, file, em);
}

/* Opens the file after the current one, and continues there. */
[[nodiscard]] static int iterator_enter_file(struct iterator *r, struct fileset_file *next,
                                             struct errmsg *em)
{
    if (!r->by_gtid && next->era != r->file->era) {
        /* an iterator by position stops at the end of every era, even if it came from an older one
         */
        return err_set(em, ITERATOR_ERA_END, "%s is the last file of era %llu", r->file->path,
                       (unsigned long long)r->file->era);
    }
    bool new_era = next->era != r->file->era;
    int rv = iterator_open_file(r, next, em);
    if (!rv && new_era && !r->have) {
        iterator_await_held(r);
    } else if (!rv && r->by_gtid && cache_file_is(r->handle)) {
        r->look = true; /* waiting for the index is faster than downloading what it can skip */
    } else if (!rv && r->by_gtid) {
        /* use the index to skip what the replica has; if that fails, read event by event */
        (void)iterator_find_jump(r, nullptr);
    }
    return rv;
}

[[nodiscard]] static int iterator_enter_next_file(struct iterator *r, struct errmsg *em)
{
    struct fileset_entry next;
    if (txn_is_open(&r->txn)) {
        return iterator_at_fault(
            r, err_set(em, ITERATOR_CORRUPT, "the file ends inside a transaction"), em);
    }
    int rv = fileset_by_ordinal(r->sub->fileset, r->file->ordinal + 1, &next, em);
    if (rv == E_NOTFOUND || fileset_place(r->sub->fileset, r->file->ordinal + 1) == FILE_LOST) {
        fileset_entry_drop(&next);
        return err_set(em, ITERATOR_PURGED, "the file after %s was purged", r->file->path);
    }
    rv = rv ? rv : iterator_enter_file(r, next.file, em);
    fileset_entry_drop(&next);
    return rv;
}

/* Opens the file again if fetched files have replaced the old ones. The new file of that name
 * begins with the same bytes and may be longer. */
[[nodiscard]] static int iterator_reopen_file(struct iterator *r, struct errmsg *em)
{
    if (r->generation == r->sub->fileset->generation) {
        return 0;
    }
    struct env_file *handle;
    unsigned generation = r->sub->fileset->generation;
    int rv = open_handle(r, r->file, &handle, em);
    if (!rv) {
        env_close(r->handle);
        r->handle = handle;
        r->generation = generation;
    }
    return rv;
}

/* Returns 1 if there is something to read at r->at, 0 at the watermark. */
int iterator_find_readable(struct iterator *r, struct errmsg *em)
{
    while (r->at >= r->limit) {
        const struct fileset_entry *end;
        uint64_t offset;
        if (!store_sub_visible_end(r->sub, &end, &offset)) {
            return 0;
        }
        uint64_t ordinal = end->file->ordinal;
        CHECK(ordinal >= r->file->ordinal);
        int rv = iterator_reopen_file(r, em);
        if (rv) {
            return rv;
        }
        if (ordinal == r->file->ordinal) {
            r->limit = offset;
            return r->at < offset;
        }
        rv = iterator_sealed_size(r, &r->limit, em);
        if (!rv && r->at >= r->limit) {
            rv = iterator_enter_next_file(r, em);
        }
        if (rv) {
            return rv;
        }
    }
    return 1;
}

/* ---- events ---- */

static bool comes_in_pieces(const struct iterator *r, const struct event_header *h, bool wanted)
{
    bool can = txn_head(h->type, SIZE_MAX) < SIZE_MAX && !r->landed;
    return can && wanted && !r->leaving_out && r->cut_size && h->size > r->cut_size;
}

/* How many bytes of the event are needed. The beginning is enough if the event is left out or
 * returned in pieces. */
static size_t iterator_bytes_needed(const struct iterator *r, const struct event_header *h,
                                    bool wanted)
{
    bool all = r->landed || (wanted && !r->leaving_out && !comes_in_pieces(r, h, wanted));
    return all ? h->size : txn_head(h->type, h->size);
}

/* Loads the event at r->at. *n is the number of its bytes that are needed and loaded. */
int iterator_load(struct iterator *r, bool wanted, struct event_header *h, const uint8_t **event,
                  size_t *n, struct errmsg *em)
{
    uint64_t there = r->limit - r->at;
    if (there < EVENT_HEADER_SIZE) {
        return err_set(em, ITERATOR_CORRUPT, "incomplete event: only %llu bytes are left",
                       (unsigned long long)there);
    }
    int rv = iterator_bytes(r, r->at, EVENT_HEADER_SIZE, event, em);
    rv = rv ? rv : event_peek(*event, EVENT_HEADER_SIZE, h, em);
    if (!rv && h->size > there) {
        rv = err_set(em, ITERATOR_CORRUPT,
                     "an event of %lu bytes is longer than the %llu bytes that are left",
                     (unsigned long)h->size, (unsigned long long)there);
    }
    if (!rv) {
        *n = iterator_bytes_needed(r, h, wanted);
        rv = iterator_bytes(r, r->at, *n, event, em);
    }
    return rv;
}

[[nodiscard]] static int iterator_read_format(struct iterator *r, const uint8_t *event, size_t n,
                                              struct errmsg *em)
{
    int rv = event_crc_check(&r->format, event, n, em);
    rv = rv ? rv : event_format_read(event, n, &r->format, em);
    if (!rv) {
        buf_reset(&r->fde);
        buf_bytes(&r->fde, event, n);
        rv = r->fde.err ? err_set(em, r->fde.err, "the format description is too large") : 0;
    }
    return rv;
}

/* ---- leaving out ---- */

bool iterator_replica_has(struct iterator *r, const struct gtid *gtid)
{
    const struct gtid_set *have = r->crossed ? r->held : r->have;
    switch (gtid->flavour) {
    case FLAVOUR_MYSQL: return have && gtid_set_contains(have, gtid);
    case FLAVOUR_MARIADB: return iterator_position_has(r, gtid);
    case FLAVOUR_NONE: break;
    }
    return false;
}

/* ---- the index ---- */

static bool mysql_replica_has(void *arg, const struct gtid_set *added)
{
    const struct iterator *r = arg;
    return gtid_set_subset(added, r->crossed ? r->held : r->have);
}

int iterator_search_index(struct iterator *r, uint64_t worth, enum flavour flavour,
                          bool (*passes)(void *arg, const struct gtid_set *set), void *arg,
                          struct errmsg *em)
{
    const struct fileset_file *file = r->file;
    const struct fileset_entry *end;
    const struct store *store = r->sub->store;
    uint64_t size;
    if (!store_sub_visible_end(r->sub, &end, &size)) {
        return 0;
    }
    bool sealed = end->file->ordinal != r->file->ordinal;
    if (sealed && iterator_sealed_size(r, &size, nullptr)) {
        return 0;
    }
    worth = worth < size ? worth : size;
    if (worth < store->options.index_step) {
        return 0;
    }
    LOCAL_BUF(data, INDEX_MAX);
    int rv = iterator_load_index(r, sealed, size, &data, em);
    if (!rv || !sealed) {
        if (passes) {
            index_find_gtid(data.data, data.len, file->era, file->name, worth, flavour, passes, arg,
                            &r->jump, &r->jump_state);
        } else {
            index_find_position(data.data, data.len, file->era, file->name, worth, &r->jump);
        }
        int fits = r->jump.offset ? index_check_place(r->handle, &r->jump, em) : 0;
        if (fits) {
            forget_jump(r);
            rv = fits;
        }
    }
    if (cache_file_is(r->handle)) {
        /* Without the index, an iterator by GTID reads the file. But the way to a far position may
         * not fit into the cache, and would begin anew after each wait. */
        bool is_far = !passes && worth > store->options.walk_max;
        return rv == ITERATOR_WAITS || (rv == ITERATOR_UNAVAILABLE && is_far) ? rv : 0;
    }
    if (rv && sealed && rebuild_ask(r->sub->store, r->file, size) &&
        worth > store->options.walk_max) {
        return iterator_indexing(r, em);
    }
    return 0;
}

int iterator_find_jump(struct iterator *r, struct errmsg *em)
{
    bool is_mysql = r->have || (r->crossed && gtid_set_flavour(r->held) == FLAVOUR_MYSQL);
    return is_mysql ? iterator_search_index(r, UINT64_MAX, FLAVOUR_MYSQL, mysql_replica_has, r, em)
                    : iterator_search_index(r, UINT64_MAX, FLAVOUR_MARIADB,
                                            iterator_position_passes, r, em);
}

int iterator_find_position(struct iterator *r, uint64_t position, struct errmsg *em)
{
    return iterator_search_index(r, position, FLAVOUR_NONE, nullptr, nullptr, em);
}

static bool any_passes(void *, const struct gtid_set *)
{
    return true;
}

int iterator_find_state(struct iterator *r, uint64_t limit, struct errmsg *em)
{
    forget_jump(r);
    return iterator_search_index(r, limit, FLAVOUR_MARIADB, any_passes, nullptr, em);
}

/* Continues at the offset that was found in the index (r->jump); everything before it is left
 * out. */
void iterator_jump(struct iterator *r)
{
    r->at = r->jump.offset;
    r->landed = true;
    txn_init(&r->txn);
    buf_reset(&r->window.bytes);
    if (r->at > r->limit) {
        /* iterators may read up to here; iterator_find_readable sets the real limit */
        r->limit = r->at;
    }
    size_t awaited = r->n_unreached;
    iterator_drop_reached(r, r->jump_state);
    if (r->left_out && r->jump_state) {
        (void)gtid_set_union(r->left_out, r->jump_state);
        r->reaches = r->n_unreached < awaited;
    }
    forget_jump(r);
}

void iterator_note_skipped(struct iterator *r)
{
    r->skipped = true;
    r->skipped_end = r->at;
    snprintf(r->skipped_file, sizeof r->skipped_file, "%s", r->file->name);
}

/* The iterator has jumped to an offset from the index. Proves that an event really begins there, by
 * the event's checksum and by the end position in its header. */
[[nodiscard]] static int check_landing(struct iterator *r, const struct event_header *h,
                                       const uint8_t *event, struct errmsg *em)
{
    r->landed = false;
    if (h->log_pos && h->log_pos != (uint32_t)(r->at + h->size)) {
        return err_set(em, ITERATOR_CORRUPT, "the event names %lu as its end, but it ends at %llu",
                       (unsigned long)h->log_pos, (unsigned long long)(r->at + h->size));
    }
    return event_crc_check(&r->format, event, h->size, em);
}

/* Reads the GTID list at the head of the file with which the iterator entered an era after the
 * first one. The list says what the binlog of the era's source has before that file. */
[[nodiscard]] static int iterator_read_gtid_list(struct iterator *r, const uint8_t *event, size_t n,
                                                 struct errmsg *em)
{
    LOCAL_GTIDS(head) = gtid_set_new(FLAVOUR_MARIADB);
    int rv = event_crc_check(&r->format, event, n, em);
    rv = rv ? rv : event_gtid_list_read(&r->format, event, n, head, nullptr, em);
    if (rv) {
        return iterator_at_fault(r, rv, em);
    }
    iterator_take_head_state(r, head);
    return iterator_check_head(r, head, em);
}

/* Prepares to return the large event that ends at r->at in pieces (see iterator_next_piece). */
static void iterator_begin_pieces(struct iterator *r, const struct event_header *h)
{
    r->rest.at = r->at - h->size;
    r->rest.left = h->size;
    r->rest.crc = 0;
    r->rest.crc_size = event_crc_size(&r->format, h->type);
    uint64_t start, end;
    r->rest.hashed = iterator_find_block(r, r->at - 1, &start, &end);
}

/* Checks the event at r->at and moves past it. *show: should the caller return it? */
int iterator_step(struct iterator *r, bool wanted, struct iterator_event *ev, bool *show,
                  struct errmsg *em)
{
    struct event_header h;
    const uint8_t *event = nullptr;
    size_t there = 0;
    int rv = iterator_load(r, wanted, &h, &event, &there, em);
    bool pieces = !rv && comes_in_pieces(r, &h, wanted);
    if (!rv && r->at == EVENT_MAGIC_SIZE && h.type != EVENT_FORMAT_DESCRIPTION) {
        rv = err_set(em, ITERATOR_CORRUPT, "the file does not begin with a format description");
    }
    if (!rv && h.type == EVENT_FORMAT_DESCRIPTION) {
        rv = iterator_read_format(r, event, h.size, em);
    } else if (!rv && ((wanted && !r->leaving_out && !pieces) || event_is_gtid(h.type))) {
        rv = event_crc_check(&r->format, event, h.size, em);
    }
    if (!rv && r->landed) {
        rv = check_landing(r, &h, event, em);
    }
    if (!rv && r->arriving && h.type == EVENT_GTID_LIST) {
        rv = iterator_read_gtid_list(r, event, h.size, em);
        if (rv) {
            return rv;
        }
    }
    if (!rv && r->look && event_is_gtid(h.type)) {
        if (iterator_find_jump(r, em)) {
            return ITERATOR_WAITS;
        }
        r->look = false;
    }
    if (!rv && wanted && (r->by_gtid || r->crossed) && event_is_gtid(h.type) &&
        !txn_is_open(&r->txn)) {
        struct event_gtid g;
        rv = event_gtid_read(&r->format, event, h.size, &g, em);
        if (!rv && r->jump.offset > r->at) {
            iterator_jump(r); /* leave out all transactions from this one up to r->jump */
            iterator_note_skipped(r);
            *show = false;
            return 0;
        }
        r->leaving_out = !rv && iterator_replica_has(r, &g.gtid);
        if (r->hole) {
            return err_set(em, ITERATOR_HOLE, "the replica's GTID is missing in %s", r->file->path);
        }
    }
    if (rv) {
        return iterator_at_fault(r, rv, em);
    }
    int where = txn_feed_head(&r->txn, &r->format, event, there, h.size, em);
    if (where < 0) {
        return iterator_at_fault(r, where, em);
    }
    *ev = (struct iterator_event){.bytes = event,
                                  .n = h.size,
                                  .in_pieces = pieces,
                                  .type = h.type,
                                  .era = r->file->era,
                                  .file = r->file->name,
                                  .start = r->at,
                                  .end = r->at + h.size,
                                  .ends_transaction = where == TXN_END,
                                  .inside = where == TXN_INSIDE};
    *show = wanted && !r->leaving_out;
    r->at += h.size;
    if (pieces) {
        iterator_begin_pieces(r, &h);
    }
    if (where == TXN_END && r->leaving_out) {
        r->leaving_out = false;
        iterator_note_skipped(r);
        if (r->left_out) {
            (void)gtid_set_add(r->left_out, &r->txn.gtid);
        }
    } else if (where == TXN_END && wanted && r->have && r->txn.gtid.flavour == FLAVOUR_MYSQL) {
        rv = gtid_set_add(r->have, &r->txn.gtid);
        return rv ? err_set(em, rv, "the replica's GTID set has too many parts") : 0;
    }
    return 0;
}

int iterator_next(struct iterator *r, struct iterator_event *ev, struct errmsg *em)
{
    bool show = false;
    r->rest.left = 0;
    if (r->left_out) {
        gtid_set_clear(r->left_out);
    }
    while (!show) {
        int rv = iterator_find_readable(r, em);
        if (rv == 1) {
            rv = iterator_step(r, true, ev, &show, em);
        } else if (rv == 0) {
            return iterator_position_diverged(r, em);
        }
        if (rv < 0) {
            return rv;
        }
        if (r->left_out && r->skipped) {
            *ev = (struct iterator_event){.era = r->file->era,
                                          .file = r->file->name,
                                          .start = r->at,
                                          .end = r->at,
                                          .left_out = r->left_out,
                                          .reaches = r->reaches};
            r->skipped = r->reaches = false;
            return 1;
        }
    }
    ev->reaches = r->reaches;
    r->reaches = false;
    ev->new_file = !r->shown;
    r->shown = true;
    if (r->skipped) {
        ev->skipped = true;
        ev->skipped_end = r->skipped_end;
        memcpy(ev->skipped_file, r->skipped_file, sizeof ev->skipped_file);
        r->skipped = false;
    }
    return 1;
}

const struct gtid *iterator_missing_gtid(const struct iterator *r)
{
    return &r->asked;
}

void iterator_report_left_out(struct iterator *r)
{
    r->left_out = gtid_set_new(FLAVOUR_MARIADB);
}

enum iterator_misreading iterator_misread(struct iterator *r, uint64_t offset)
{
    constexpr uint32_t SERVER_EVENT_MAX = 1 << 30;
    const uint8_t *header;
    if (offset >= r->limit || r->limit - offset < EVENT_HEADER_SIZE) {
        return MISREAD_TRUNCATED;
    }
    uint32_t size = iterator_bytes(r, offset, EVENT_HEADER_SIZE, &header, nullptr)
                        ? 0
                        : event_size(header);
    return size > SERVER_EVENT_MAX    ? MISREAD_TOO_LARGE
           : size > r->limit - offset ? MISREAD_TRUNCATED
                                      : MISREAD_BOGUS;
}

bool iterator_take_skipped(struct iterator *r, const char **file, uint64_t *end)
{
    bool skipped = r->skipped;
    *file = r->skipped_file;
    *end = r->skipped_end;
    r->skipped = false;
    return skipped;
}

void iterator_where(const struct iterator *r, uint64_t *era, const char **file, uint64_t *offset)
{
    *era = r->file->era;
    *file = r->file->name;
    *offset = r->at;
}

const struct event_format *iterator_format(const struct iterator *r, const uint8_t **bytes,
                                           size_t *n)
{
    *bytes = r->fde.data;
    *n = r->fde.len;
    return r->fde.len > 0 ? &r->format : nullptr;
}
