/* iterator_open.c: opens iterators: by file and position, by GTID, and for the era that follows the
 * one of an older iterator. Also determines which GTIDs a binlog has up to a position.
 *
 * Failure modes: the requested position no longer exists or does not exist yet, or an index has to
 * be rebuilt first; see iterator.h. Everything else is handled in storage/iterator.c. */
#include "storage/iterator_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* clang-format off */
#define MSG_DOMAIN_MISSING \
    "The replica's position lacks a GTID domain that is not in the source's binlog. If the replica has the transactions up to %s, add that GTID to its gtid_slave_pos"
/* clang-format on */

static struct iterator *iterator_new(struct store_sub *sub)
{
    return MEM_NEW(struct iterator, .sub = sub, .window.bytes.max = UINT32_MAX,
                   .fde.max = EVENT_FORMAT_MAX);
}

void iterator_close(struct iterator *r)
{
    if (r) {
        iterator_close_file(r);
        buf_free(&r->window.bytes);
        buf_free(&r->fde);
        gtid_set_free(r->have);
        gtid_set_free(r->held);
        gtid_set_free(r->left_out);
        gtid_set_free(r->run_gtids);
        buf_free(&r->run_sizes);
        buf_free(&r->others.parts);
        mem_free(r->unreached);
        mem_free(r);
    }
}

/* Where an iterator begins: see iterator_open_position and iterator_open_before. */
enum begin_at { AT_POSITION, AT_TRANSACTION };

/* Moves to the first event at or after the position. Reads the format description, jumps to the
 * last indexed offset before the position, and reads the events from there. So the iterator knows
 * whether the position is inside a transaction. *boundary: the last offset on the way that was not.
 */
[[nodiscard]] static int iterator_walk_to(struct iterator *r, uint64_t position, uint64_t *boundary,
                                          struct errmsg *em)
{
    struct iterator_event ev;
    bool show;
    int rv = iterator_find_position(r, position, em);
    if (rv) {
        return rv;
    }
    while (r->at < position) {
        *boundary = txn_is_open(&r->txn) ? *boundary : r->at;
        rv = iterator_find_readable(r, em);
        CHECK(rv != 0); /* not 0, because the position is visible */
        rv = rv < 0 ? rv : iterator_step(r, false, &ev, &show, em);
        if (rv) {
            return rv;
        }
        if (r->jump.offset > r->at) {
            /* jump only now, because the format description had to be read first */
            iterator_jump(r);
        }
    }
    return 0;
}

/* `size` is the visible size of the file. */
[[nodiscard]] static int iterator_open_at(struct store_sub *sub, struct fileset_file *file,
                                          uint64_t size, uint64_t position, enum begin_at how,
                                          struct iterator **out, struct errmsg *em)
{
    if (position < EVENT_MAGIC_SIZE) {
        return err_set(em, ITERATOR_BAD_POSITION, "position %llu is below 4",
                       (unsigned long long)position);
    }
    if (position > size) {
        return err_set(em, ITERATOR_BEYOND, "position %llu is after the end of %s (%llu)",
                       (unsigned long long)position, file->name, (unsigned long long)size);
    }
    struct iterator *r = iterator_new(sub);
    int rv = iterator_open_file(r, file, em);
    uint64_t boundary = EVENT_MAGIC_SIZE;
    rv = rv ? rv : iterator_walk_to(r, position, &boundary, em);
    if (!rv && how == AT_TRANSACTION && (r->at != position || txn_is_open(&r->txn))) {
        r->at = boundary;
        txn_init(&r->txn);
        buf_reset(&r->window.bytes);
    }
    if (!rv && how == AT_POSITION && r->at != position) {
        rv = err_set(em, ITERATOR_BAD_POSITION, "no event of %s begins at %llu", file->name,
                     (unsigned long long)position);
    }
    if (rv) {
        iterator_close(r);
    } else {
        *out = r;
    }
    return rv;
}

[[nodiscard]] static int iterator_open_named(struct store_sub *sub, uint64_t era, const char *file,
                                             uint64_t position, enum begin_at how,
                                             struct iterator **out, struct errmsg *em)
{
    const struct fileset_entry *end;
    struct fileset_entry entry;
    uint64_t offset;
    if (!store_sub_visible_end(sub, &end, &offset)) {
        return err_set(em, ITERATOR_NOT_YET, "there are no binlog files yet");
    }
    bool first = !file || !file[0];
    int rv = first ? fileset_first_of_era(sub->fileset, era, &entry, em)
                   : fileset_find(sub->fileset, era, file, &entry, em);
    if (!rv && (entry.file->ordinal > end->file->ordinal ||
                fileset_place(sub->fileset, entry.file->ordinal) == FILE_LOST)) {
        fileset_entry_drop(&entry);
        rv = E_NOTFOUND;
    }
    if (rv) {
        return rv == E_NOTFOUND ? err_set(em, ITERATOR_UNKNOWN_FILE, "unknown binlog file '%s'",
                                          first ? "" : file)
                                : rv;
    }
    uint64_t size = entry.file->ordinal == end->file->ordinal ? offset : entry.size;
    rv = iterator_open_at(sub, entry.file, size, position, how, out, em);
    fileset_entry_drop(&entry);
    return rv;
}

[[nodiscard]] static int iterator_open_unpurged(struct store_sub *sub, uint64_t era,
                                                const char *file, uint64_t position,
                                                enum begin_at how, struct iterator **out,
                                                struct errmsg *em)
{
    int rv;
    *out = nullptr;
    file = file ? store_split_name(file, &era) : nullptr;
    do {
        /* Try again if the file was purged after it was looked up in the file set. The file set is
         * newer by then and does not have the file. */
        rv = iterator_open_named(sub, era, file, position, how, out, em);
    } while (rv == ITERATOR_PURGED);
    return rv;
}

int iterator_open_position(struct store_sub *sub, uint64_t era, const char *file, uint64_t position,
                           struct iterator **out, struct errmsg *em)
{
    return iterator_open_unpurged(sub, era, file, position, AT_POSITION, out, em);
}

int iterator_open_before(struct store_sub *sub, uint64_t era, const char *file, uint64_t position,
                         struct iterator **out, struct errmsg *em)
{
    return iterator_open_unpurged(sub, era, file, position, AT_TRANSACTION, out, em);
}

static void find_next_era(const struct iterator *ended, struct filelist_file *first)
{
    const struct filelist *files = ended->sub->fileset->files;
    size_t at;
    CHECK(filelist_after_era(files, ended->file->era, &at));
    filelist_get(files, at, first);
}

int iterator_open_next_whole(const struct iterator *ended, struct iterator **out, struct errmsg *em)
{
    struct filelist_file next;
    find_next_era(ended, &next);
    return iterator_open_position(ended->sub, next.era, next.name, EVENT_MAGIC_SIZE, out, em);
}

int iterator_open_next_era(const struct iterator *ended, struct iterator **out, struct errmsg *em)
{
    int rv = iterator_open_next_whole(ended, out, em);
    if (!rv) {
        (*out)->crossed = true;
        if ((*out)->held && gtid_set_flavour((*out)->held) == FLAVOUR_MARIADB) {
            iterator_await_held(*out);
        }
    }
    return rv;
}

/* Does a transaction begin at r->at that the cluster did not have before the era? */
[[nodiscard]] static int is_new_transaction(struct iterator *r, bool *found, struct errmsg *em)
{
    struct event_header h;
    struct event_gtid g;
    const uint8_t *event;
    size_t there;
    int rv = iterator_load(r, false, &h, &event, &there, em);
    if (rv || !event_is_gtid(h.type) || txn_is_open(&r->txn)) {
        return rv;
    }
    rv = event_crc_check(&r->format, event, h.size, em);
    rv = rv ? rv : event_gtid_read(&r->format, event, h.size, &g, em);
    *found = !rv && !iterator_replica_has(r, &g.gtid);
    return rv;
}

int iterator_find_new(struct iterator *r, struct errmsg *em)
{
    struct iterator_event ev;
    bool found = false, show;
    for (;;) {
        int rv = iterator_find_readable(r, em);
        if (rv != 1) {
            return rv;
        }
        rv = is_new_transaction(r, &found, em);
        if (rv) {
            return iterator_at_fault(r, rv, em);
        }
        if (found) {
            r->skipped = r->shown = false;
            return 1;
        }
        rv = iterator_step(r, false, &ev, &show, em);
        if (rv) {
            return rv;
        }
    }
}

/* Does a replica with the transactions `have` lack nothing before this place? */
bool iterator_has_all_before(void *arg, const struct gtid_set *before)
{
    const struct gtid_set *have = arg;
    if (!before) {
        return true;
    }
    if (gtid_set_flavour(have) == FLAVOUR_MARIADB) {
        return gtid_set_within_position(before, have);
    }
    return gtid_set_subset(before, have);
}

static bool has_own_domains_before(void *arg, const struct gtid_set *before)
{
    LOCAL_GTIDS(own) = before ? gtid_set_copy(before) : nullptr;
    return !own || (!gtid_set_keep_related(own, arg) && gtid_set_within_position(own, arg));
}

/* Like has_own_domains_before, but the replica must also have a transaction after that place. */
static bool has_more_of_own_domains(void *arg, const struct gtid_set *before)
{
    if (gtid_set_is_empty(arg) || !has_own_domains_before(arg, before)) {
        return false;
    }
    LOCAL_GTIDS(known) = gtid_set_copy(arg);
    return !before || gtid_set_keep_related(known, before) || gtid_set_is_empty(known) ||
           !gtid_set_subset(known, before);
}

static bool lacks_domain_of(void *arg, const struct gtid_set *before)
{
    const struct gtid *gtid = arg;
    return !before || !gtid_set_newest(before, gtid->domain, &(struct gtid){});
}

/* Gives the GTIDs that the cluster had before the era of this file; NULL in the first era. */
[[nodiscard]] static int load_held_at(const struct filelist *files, size_t at,
                                      struct gtid_set **held, struct errmsg *em)
{
    struct filelist_file file;
    filelist_get(files, at, &file);
    return file.era > 1 && filelist_find_era(files, file.era, &at)
               ? filelist_before(files, at, held, em)
               : 0;
}

/* MariaDB ignores the replica's GTID in a domain that it has deleted. This removes such a GTID from
 * `have`, unless the log still has all that follows it. */
[[nodiscard]] static int forget_deleted_domains(const struct filelist *files, size_t visible,
                                                struct gtid_set *have, struct errmsg *em)
{
    LOCAL_GTIDS(newest) = nullptr;
    LOCAL_GTIDS(held) = nullptr;
    LOCAL_GTIDS(purged) = nullptr;
    LOCAL_GTIDS(ignored) = gtid_set_new(FLAVOUR_MARIADB);
    struct gtid asked, last;
    int rv = filelist_before(files, visible - 1, &newest, em);
    rv = rv ? rv : load_held_at(files, visible - 1, &held, em);
    rv = rv ? rv : filelist_before(files, filelist_after_gap(files), &purged, em);
    for (size_t at = 0; !rv && purged && gtid_set_next(have, &at, &asked, nullptr);) {
        if (iterator_domain_is_deleted(held, newest, asked.domain) &&
            gtid_set_contains(purged, &asked) && gtid_set_newest(purged, asked.domain, &last) &&
            !gtid_equal(&asked, &last)) {
            rv = gtid_set_add(ignored, &asked);
        }
    }
    return rv ? rv : gtid_set_subtract(have, ignored);
}

/* MariaDB: deals with a position that lacks only domains which the source's binlog did not show at
 * that place, because the source had deleted them, or had applied them without logging them.
 *
 * Example: the source deletes domain 7, which ended at 7-1-9. A replica is then built from a dump,
 * at position 0-1-50. It has the rows of domain 7, and must not get 7-1-1 to 7-1-9 again.
 *
 * The source would serve such a replica. So this adds the end of a deleted domain to `have`, if the
 * replica has a transaction from after the deletion, or if the log no longer has the domain's
 * beginning. Otherwise the replica may just lag, and is refused.
 *
 * `is_inside`: look at the file that has the replica's last transaction. Otherwise look at the file
 * with which it would go on. Only a deleted domain counts there: a replica without a transaction of
 * a new source may just lag. */
[[nodiscard]] static int add_hidden_domains(const struct filelist *files, size_t visible,
                                            struct gtid_set *have, bool is_inside,
                                            struct errmsg *em)
{
    LOCAL_GTIDS(before) = nullptr;
    LOCAL_GTIDS(held) = nullptr;
    LOCAL_GTIDS(purged) = nullptr;
    LOCAL_GTIDS(deleted) = gtid_set_new(FLAVOUR_MARIADB);
    size_t file;
    int rv = filelist_search(files, visible,
                             is_inside ? has_more_of_own_domains : has_own_domains_before, have,
                             &file, em);
    rv = rv ? rv : filelist_before(files, file, &before, em);
    if (rv || iterator_has_all_before(have, before)) {
        return rv == E_NOTFOUND ? 0 : rv;
    }
    rv = load_held_at(files, file, &held, em);
    rv = rv ? rv : filelist_before(files, filelist_after_gap(files), &purged, em);
    if (rv) {
        return rv;
    }
    char name[GTID_TEXT_SIZE] = "";
    struct gtid last, other;
    bool newest;
    for (size_t at = 0; gtid_set_next(before, &at, &last, &newest);) {
        if (!newest || gtid_set_newest(have, last.domain, &other)) {
            continue;
        }
        bool is_deleted = iterator_domain_is_deleted(held, before, last.domain);
        if (is_deleted && (is_inside || (purged && gtid_set_newest(purged, last.domain, &other)))) {
            (void)gtid_set_add(deleted, &last);
        } else if (is_deleted || (is_inside && gtid_unlogged_in(before, last.domain))) {
            gtid_text(&last, name, sizeof name);
        } else {
            /* The replica needs this domain from its beginning, so it starts in an older file. */
            rv = filelist_search(files, file, lacks_domain_of, &last, &file, em);
            return !rv                ? add_hidden_domains(files, file + 1, have, is_inside, em)
                   : rv == E_NOTFOUND ? 0
                                      : rv;
        }
    }
    return name[0] ? err_set(em, ITERATOR_UNDECIDABLE, MSG_DOMAIN_MISSING, name)
                   : gtid_set_union(have, deleted);
}

/* Finds the newest visible file before which the replica lacks nothing. May change `have`. */
[[nodiscard]] static int find_start_file(struct store_sub *sub, struct gtid_set *have,
                                         struct fileset_entry *entry, struct errmsg *em)
{
    const struct fileset_entry *end;
    struct filelist_file oldest;
    uint64_t offset;
    size_t at;
    if (!store_sub_visible_end(sub, &end, &offset)) {
        return err_set(em, ITERATOR_NOT_YET, "there are no binlog files yet");
    }
    const struct filelist *files = sub->fileset->files;
    size_t visible = (size_t)(end->file->ordinal - sub->fileset->first) + 1;
    int rv = 0;
    if (gtid_set_flavour(have) == FLAVOUR_MARIADB) {
        rv = forget_deleted_domains(files, visible, have, em);
        rv = rv ? rv : add_hidden_domains(files, visible, have, true, em);
        rv = rv ? rv : add_hidden_domains(files, visible, have, false, em);
    }
    rv = rv ? rv : filelist_search(files, visible, iterator_has_all_before, have, &at, em);
    if (rv == E_NOTFOUND ||
        (!rv && fileset_place(sub->fileset, sub->fileset->first + at) == FILE_LOST)) {
        filelist_get(files, filelist_after_gap(files), &oldest);
        return err_set(em, ITERATOR_PURGED,
                       "the requested transactions were purged: %s is the oldest file",
                       oldest.name);
    }
    return rv ? rv : fileset_at(sub->fileset, at, entry, em);
}

int iterator_open_gtid(struct store_sub *sub, const struct gtid_set *have, struct iterator **out,
                       struct errmsg *em)
{
    struct fileset_entry entry;
    bool mariadb = gtid_set_flavour(have) == FLAVOUR_MARIADB;
    *out = nullptr;
    struct iterator *r = iterator_new(sub);
    int rv;
    r->by_gtid = true;
    r->have = mariadb ? nullptr : gtid_set_copy(have);
    LOCAL_GTIDS(position) = mariadb ? gtid_set_copy(have) : nullptr;
    do {
        rv = find_start_file(sub, mariadb ? position : r->have, &entry, em);
        if (rv) {
            iterator_close(r);
            return rv;
        }
        rv = iterator_open_file(r, entry.file, em);
        fileset_entry_drop(&entry);
    } while (rv == ITERATOR_PURGED);
    if (!rv && mariadb) {
        r->arriving = r->file->era > 1;
        iterator_await(r, position);
    }
    if (!rv && !r->arriving) {
        rv = iterator_find_jump(r, em);
    }
    if (rv) {
        iterator_close(r);
    } else {
        *out = r;
    }
    return rv;
}

/* ---- which GTIDs a binlog has up to a place ---- */

/* The result is the union of three parts: the state at the head of the file, the GTIDs up to the
 * last indexed offset before the requested position, and the GTIDs from that offset to the
 * position. Failure modes: the errors of iterator_open_position, and errors while reading the
 * remaining events. */

/* Adds the GTIDs of the events from the iterator's place up to `position`. */
[[nodiscard]] static int add_up_to(struct iterator *r, uint64_t position, struct gtid_set *state,
                                   struct errmsg *em)
{
    struct iterator_event ev;
    struct event_gtid g;
    int rv = 0;
    iterator_cut_large(r, TXN_HEAD);
    while (!rv && r->at < position) {
        rv = iterator_next(r, &ev, em);
        CHECK(rv != 0); /* not 0, because the position is visible */
        rv = rv < 0 ? rv : 0;
        if (!rv && ev.type == EVENT_MARIADB_GTID) {
            rv = event_gtid_read(&r->format, ev.bytes, ev.n, &g, em);
            rv = rv ? rv : gtid_set_add(state, &g.gtid);
        }
    }
    return rv;
}

/* Reads the GTID list at the head of the file. It has the state of the binlog of the source that
 * wrote the file. The cluster's own state before the file may differ, because it also has the
 * transactions of older eras. NULL: the file has no such list. */
[[nodiscard]] static int read_state_at_head(struct store_sub *sub, const struct fileset_file *file,
                                            struct gtid_set **head, struct errmsg *em)
{
    struct iterator *r;
    struct iterator_event ev;
    *head = nullptr;
    int rv = iterator_open_position(sub, file->era, file->name, EVENT_MAGIC_SIZE, &r, em);
    if (rv) {
        return rv;
    }
    while (!*head && (rv = iterator_next(r, &ev, em)) > 0 && !event_is_gtid(ev.type) &&
           strcmp(ev.file, file->name) == 0) {
        if (ev.type == EVENT_GTID_LIST) {
            *head = gtid_set_new(FLAVOUR_MARIADB);
            rv = event_gtid_list_read(&r->format, ev.bytes, ev.n, *head, nullptr, em);
        }
    }
    iterator_close(r);
    return rv < 0 && rv != ITERATOR_ERA_END ? rv : 0;
}

int iterator_gtids_at(struct store_sub *sub, const char *file, uint64_t position,
                      struct gtid_set **state, struct errmsg *em)
{
    struct iterator *r, *from;
    *state = nullptr;
    int rv = iterator_open_position(sub, 0, file, position, &r, em);
    if (rv) {
        return rv;
    }
    uint64_t place = EVENT_MAGIC_SIZE;
    struct gtid_set *set = nullptr;
    rv = read_state_at_head(sub, r->file, &set, em);
    set = set ? set : gtid_set_new(FLAVOUR_MARIADB);
    rv = rv ? rv : iterator_find_state(r, position, em);
    if (!rv && r->jump.offset) {
        place = r->jump.offset;
        rv = gtid_set_union(set, r->jump_state);
    }
    rv = rv ? rv : iterator_open_position(sub, r->file->era, file, place, &from, em);
    if (!rv) {
        rv = add_up_to(from, position, set, em);
        iterator_close(from);
    }
    iterator_close(r);
    if (rv) {
        gtid_set_free(set);
    } else {
        *state = set;
    }
    return rv;
}

int iterator_open_once(struct store_sub *sub, uint64_t era, const char *file, uint64_t position,
                       struct iterator **out, struct errmsg *em)
{
    int rv = iterator_open_position(sub, era, file, position, out, em);
    struct iterator *r = *out;
    if (rv || !r->held) {
        return rv;
    }
    r->crossed = true;
    r->look = position == EVENT_MAGIC_SIZE; /* the index helps to skip what is repeated */
    if (gtid_set_flavour(r->held) != FLAVOUR_MARIADB) {
        return 0;
    }
    LOCAL_GTIDS(state) = nullptr;
    LOCAL_STR(name) = mem_printf("%llu/%s", (unsigned long long)r->file->era, r->file->name);
    rv = iterator_gtids_at(sub, name, position, &state, em);
    if (rv) {
        iterator_close(r);
        *out = nullptr;
    } else {
        iterator_await_rest(r, state);
    }
    return rv;
}

int iterator_open_next_once(const struct iterator *ended, struct iterator **out, struct errmsg *em)
{
    struct filelist_file next;
    find_next_era(ended, &next);
    return iterator_open_once(ended->sub, next.era, next.name, EVENT_MAGIC_SIZE, out, em);
}
