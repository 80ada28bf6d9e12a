/* iterator_position.c: decides which transactions a MariaDB replica is missing. Its position has
 * one GTID for each domain.
 *
 * MariaDB's rule is the order of the source's binlog. In each domain, everything up to the
 * replica's GTID is past, even if the replica never had it, and everything after it is new. So in
 * each domain, the iterator skips all transactions until it has read that GTID: the awaited GTID.
 *
 * When the cluster follows another source, a new era begins with that server's files, and the same
 * rule applies to them. An iterator that has read the older eras is at the position where they end.
 *
 * Example: era 1 ends at 0-21-40. db2 was built from a dump, with its own binlog on. db2 is
 * promoted, and its binlog becomes era 2. It begins with the load of the dump, 0-22-1 to 0-22-6:
 * DROP TABLE and old rows. Then come 0-21-7 to 0-21-40, and db2's new transactions from 0-22-41 on.
 * The iterator waits for 0-21-40 and returns 0-22-41 next. It skips the load, which would replace
 * the replica's tables by those of the dump.
 *
 * Failure modes: the GTID never appears, although the log has higher numbers of its domain. Then
 * the replica has diverged (ITERATOR_DIVERGED). With gtid_strict_mode, it is an error too if the
 * log skips that number (ITERATOR_HOLE). protocol/binlog/gtid_start.h has the exceptions. */
#include "storage/iterator_impl.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"

/* clang-format off */
#define MSG_BEFORE_PROMOTION \
    "The replica's GTID %s is only in the binlog that a server wrote before its promotion. Replicate from that server until the replica has caught up, and then move it to a node"
/* clang-format on */

static bool is_at_or_after(const struct gtid *gtid, const struct gtid *other)
{
    return gtid->server == other->server && gtid->gno >= other->gno;
}

/* The iterator waits for the replica's GTID (a->gtid), and has read another one, `seen`. A number
 * that is as high or higher suggests that the replica has diverged. In a new era, such numbers
 * prove nothing until the iterator has passed a->end, the last GTID that the cluster had: the new
 * source logged them before it became the source. */
static void note_seen_gtid(struct awaited *a, const struct gtid *seen)
{
    if (a->gtid.domain != seen->domain) {
        return;
    }
    if (a->end.flavour && is_at_or_after(seen, &a->end)) {
        a->end.flavour = FLAVOUR_NONE;
    } else if (!a->end.flavour) {
        a->prior = a->prior || (a->gtid.server == seen->server && seen->gno < a->gtid.gno);
        a->passed = a->passed || seen->gno >= a->gtid.gno;
    }
}

static void note_seen_state(struct awaited *a, const struct gtid_set *state)
{
    struct gtid pair;
    size_t at = 0;
    if (state && a->end.flavour && gtid_set_contains(state, &a->end)) {
        a->end.flavour = FLAVOUR_NONE;
    }
    /* A state that has a foreign domain is from before the source deleted it. */
    while (state && a->start != GTID_START_FOREIGN && gtid_set_next(state, &at, &pair, nullptr)) {
        note_seen_gtid(a, &pair);
    }
}

/* Did the source's binlog pass the end of the older eras in this domain, before the iterator's
 * file? The head of that file need not show it, because the source may have deleted the domain
 * since. */
static bool is_end_of_held_passed(const struct iterator *r, const struct gtid *end)
{
    const struct gtid_set *before = r->file->state_before;
    struct gtid newest;
    return before && gtid_set_newest(before, end->domain, &newest) &&
           (!gtid_equal(&newest, end) || iterator_domain_is_deleted(r->held, before, end->domain));
}

bool iterator_domain_is_deleted(const struct gtid_set *held, const struct gtid_set *before,
                                uint32_t domain)
{
    struct gtid mark;
    return before && gtid_unlogged_in(before, domain) && gtid_set_last(before, domain, 0, &mark) &&
           !(held && gtid_set_contains(held, &mark));
}

void iterator_drop_reached(struct iterator *r, const struct gtid_set *state)
{
    for (size_t i = r->n_unreached; i-- > 0;) {
        struct gtid newest;
        struct awaited *a = &r->unreached[i];
        if (state && gtid_set_newest(state, a->gtid.domain, &newest) &&
            gtid_equal(&newest, &a->gtid)) {
            *a = r->unreached[--r->n_unreached];
        } else {
            note_seen_state(a, state);
        }
    }
}

static void set_end_of_held(const struct iterator *r, struct awaited *a)
{
    if (r->held && gtid_set_newest(r->held, a->gtid.domain, &a->end) &&
        gtid_unlogged_in(r->held, a->gtid.domain)) {
        a->unlogged = gtid_equal(&a->end, &a->gtid);
        a->end.flavour = FLAVOUR_NONE;
    }
}

static void await_gtid(struct iterator *r, const struct gtid *gtid)
{
    struct awaited a = {.gtid = *gtid};
    set_end_of_held(r, &a);
    r->unreached = mem_grow(r->unreached, r->n_unreached + 1, sizeof *r->unreached);
    r->unreached[r->n_unreached++] = a;
}

void iterator_await(struct iterator *r, const struct gtid_set *position)
{
    struct gtid gtid;
    size_t at = 0;
    while (gtid_set_next(position, &at, &gtid, nullptr)) {
        /* The last GTID of a deleted domain is neither in the file's head nor after it. */
        const struct gtid_set *before = r->file->state_before;
        if (!iterator_domain_is_deleted(r->held, before, gtid.domain) ||
            !gtid_set_contains(before, &gtid)) {
            await_gtid(r, &gtid);
        }
    }
    if (!r->arriving) {
        iterator_drop_reached(r, r->file->state_before);
    }
}

static bool awaits_domain(const struct iterator *r, uint32_t domain)
{
    size_t i = 0;
    while (i < r->n_unreached && r->unreached[i].gtid.domain != domain) {
        i++;
    }
    return i < r->n_unreached;
}

/* If the replica's GTID in a domain is beyond the end of the older eras, the iterator keeps waiting
 * for that GTID, not for the end of those eras. */
void iterator_await_held(struct iterator *r)
{
    struct gtid gtid;
    size_t at = 0;
    bool newest;
    for (size_t i = 0; i < r->n_unreached; i++) {
        set_end_of_held(r, &r->unreached[i]);
    }
    while (r->held && gtid_set_next(r->held, &at, &gtid, &newest)) {
        if (newest && !awaits_domain(r, gtid.domain)) {
            await_gtid(r, &gtid);
        }
    }
    r->arriving = true;
}

void iterator_await_rest(struct iterator *r, const struct gtid_set *state)
{
    iterator_await_held(r);
    /* The file may be so new that its GTID list is not written yet. That list must count when it
     * comes, or the iterator would wait for ever, and leave out all transactions. */
    r->arriving = gtid_set_is_empty(state);
    for (size_t i = r->n_unreached; i-- > 0;) {
        struct awaited *a = &r->unreached[i];
        struct gtid newest;
        bool reached = a->unlogged ? gtid_set_newest(state, a->gtid.domain, &newest) &&
                                         newest.gno >= a->gtid.gno
                                   : gtid_set_contains(state, &a->gtid);
        if (reached || is_end_of_held_passed(r, &a->gtid)) {
            *a = r->unreached[--r->n_unreached];
        }
    }
}

void iterator_take_head_state(struct iterator *r, const struct gtid_set *head)
{
    r->arriving = false;
    r->look = r->look || r->by_gtid;
    iterator_drop_reached(r, head);
}

int iterator_check_head(const struct iterator *r, const struct gtid_set *head, struct errmsg *em)
{
    char text[GTID_TEXT_SIZE];
    for (size_t i = 0; r->by_gtid && i < r->n_unreached; i++) {
        const struct awaited *a = &r->unreached[i];
        if (gtid_set_contains(head, &a->gtid) &&
            !(r->held && gtid_set_contains(r->held, &a->gtid))) {
            gtid_text(&a->gtid, text, sizeof text);
            return err_set(em, ITERATOR_UNDECIDABLE, MSG_BEFORE_PROMOTION, text);
        }
    }
    return 0;
}

/* For a replica by file and position that has entered a new era: did the new source write this
 * transaction itself, at a place where the iterator still awaits a GTID that the cluster had? Then
 * the server did so before it became the source, in whatever domain, and the transaction is left
 * out. Transactions of other servers at that place are new: they are from the old source and did
 * not reach us. This must be decided here, because a file and position cannot say which
 * transactions the replica got out of order. */
static bool is_written_by_new_source(const struct iterator *r, const struct gtid *gtid)
{
    /* the header of a file's first event names the server that writes the file */
    struct event_header format;
    bool waits = false;
    for (size_t i = 0; i < r->n_unreached; i++) {
        waits = waits || !r->unreached[i].unlogged;
    }
    return r->crossed && waits && event_peek(r->fde.data, r->fde.len, &format, nullptr) == 0 &&
           gtid->server == format.server_id;
}

/* The log skips the number of the replica's GTID. A GTID of an older era may just be missing from
 * the binlog of this era's source. */
static bool is_hole(const struct iterator *r, const struct awaited *a)
{
    bool is_of_older_era = r->held && gtid_set_contains(r->held, &a->gtid);
    return r->strict && !a->unlogged && a->start != GTID_START_APPLIED &&
           (a->prior || (r->strict_at_start && !is_of_older_era));
}

bool iterator_position_has(struct iterator *r, const struct gtid *gtid)
{
    if (r->arriving) {
        iterator_take_head_state(r, nullptr);
    }
    for (size_t i = 0; i < r->n_unreached; i++) {
        struct awaited *a = &r->unreached[i];
        if (a->gtid.domain != gtid->domain) {
            continue;
        }
        if (a->unlogged ? gtid->gno <= a->gtid.gno : !is_at_or_after(gtid, &a->gtid)) {
            note_seen_gtid(a, gtid);
            return true;
        }
        /* This is the replica's own GTID, or a later one because the log skips that number. In the
         * second case the replica lacks this transaction. */
        bool same = gtid->gno == a->gtid.gno;
        r->hole = !same && is_hole(r, a);
        r->reaches = true;
        r->asked = a->gtid;
        r->unreached[i] = r->unreached[--r->n_unreached];
        return same;
    }
    return is_written_by_new_source(r, gtid);
}

bool iterator_position_passes(void *arg, const struct gtid_set *state)
{
    const struct iterator *r = arg;
    struct gtid pair;
    size_t at = 0;
    bool newest;
    while (gtid_set_next(state, &at, &pair, &newest)) {
        const struct awaited *a = nullptr;
        for (size_t i = 0; i < r->n_unreached && !a; i++) {
            a = r->unreached[i].gtid.domain == pair.domain ? &r->unreached[i] : nullptr;
        }
        if (!a) {
            return false;
        }
        bool beyond = a->unlogged
                          ? pair.gno > a->gtid.gno
                          : is_at_or_after(&pair, &a->gtid) && (pair.gno > a->gtid.gno || !newest);
        if (beyond) {
            return false;
        }
    }
    return true;
}

int iterator_position_diverged(struct iterator *r, struct errmsg *em)
{
    char text[GTID_TEXT_SIZE];
    for (size_t i = 0; i < r->n_unreached; i++) {
        enum gtid_start start = r->unreached[i].start;
        if (r->unreached[i].passed && start != GTID_START_DUPLICATE &&
            start != GTID_START_AFTER_END) {
            r->asked = r->unreached[i].gtid;
            gtid_text(&r->asked, text, sizeof text);
            return err_set(em, ITERATOR_DIVERGED,
                           "GTID %s is not in the log, but higher sequence numbers are", text);
        }
    }
    return 0;
}

void iterator_be_strict(struct iterator *r, bool at_the_start)
{
    r->strict = true;
    r->strict_at_start = at_the_start;
}

void iterator_set_start(struct iterator *r, uint32_t domain, enum gtid_start start)
{
    for (size_t i = 0; i < r->n_unreached; i++) {
        if (r->unreached[i].gtid.domain == domain) {
            r->unreached[i].start = start;
            r->unreached[i].passed = r->unreached[i].passed && start != GTID_START_FOREIGN;
        }
    }
}

bool iterator_awaits_position(const struct iterator *r)
{
    for (size_t i = 0; i < r->n_unreached; i++) {
        const struct awaited *a = &r->unreached[i];
        struct gtid newest;
        /* The head of the file is read only after its format description. */
        bool is_in_head = r->arriving && r->file->state_before &&
                          gtid_set_newest(r->file->state_before, a->gtid.domain, &newest) &&
                          gtid_equal(&newest, &a->gtid);
        if (!a->unlogged && !is_in_head && a->start != GTID_START_APPLIED &&
            a->start != GTID_START_FOREIGN) {
            return true;
        }
    }
    return false;
}

const struct gtid *iterator_passed_gtid(const struct iterator *r)
{
    for (size_t i = 0; i < r->n_unreached; i++) {
        if (r->unreached[i].passed && r->unreached[i].start != GTID_START_AFTER_END) {
            return &r->unreached[i].gtid;
        }
    }
    return nullptr;
}
