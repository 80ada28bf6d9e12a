/* state.c: applies entries to the replicated state. See state.h. */
#include "raft/state/state.h"

#include "protocol/base/mutation.h"
#include "raft/core/message.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/err.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"
#include "raft/state/mode.h"
#include "raft/state/credentials.h"
#include "raft/state/pins.h"
#include "raft/state/schedule.h"
#include "raft/state/servers.h"
#include "raft/state/verifications.h"
#include "storage/store.h"

#include <stdio.h>
#include <string.h>

constexpr int STATE_VERSION = 10; /* of the encoded state */

struct state *state_new(void)
{
    return MEM_NEW(struct state, .files = filelist_new());
}

static void state_free_files(struct state *s)
{
    filelist_unref(s->files);
    gtid_set_free(s->file.before);
    gtid_set_free(s->executed);
    gtid_set_free(s->logged);
    gtid_set_free(s->peaks);
    gtid_set_free(s->imported);
    gtid_set_free(s->head);
}

void state_free(struct state *s)
{
    if (!s) {
        return;
    }
    state_free_files(s);
    mem_free(s->eras);
    mem_free(s->users);
    mem_free(s->settings);
    records_free(&s->records);
    mem_free(s->alarms);
    mem_free(s->source_changes);
    state_members_free(&s->members);
    audit_free(&s->audit);
    mem_free(s);
}

uint32_t state_level(const struct state *s)
{
    return s->members.level > LEVEL_OLDEST ? s->members.level : LEVEL_OLDEST;
}

const struct state_era *state_era(const struct state *s)
{
    return s->n_eras ? &s->eras[s->n_eras - 1] : nullptr;
}

uint64_t state_next_era(const struct state *s)
{
    return (s->n_eras ? state_era(s)->id : s->era_floor) + 1;
}

const struct state_file *state_file(const struct state *s)
{
    return filelist_count(s->files) ? &s->file : nullptr;
}

const struct gtid_set *state_head(const struct state *s)
{
    return s->head ? s->head : s->file.before;
}

const struct gtid_set *state_logged(const struct state *s)
{
    return s->logged ? s->logged : s->executed;
}

static size_t state_user_at(const struct state *s, const char *name, const char *host)
{
    size_t i = 0;
    while (i < s->n_users &&
           (strcmp(s->users[i].name, name) != 0 || strcmp(s->users[i].host, host) != 0)) {
        i++;
    }
    return i;
}

const struct user_account *state_user(const struct state *s, const char *name, const char *host)
{
    size_t i = state_user_at(s, name, host);
    return i < s->n_users ? &s->users[i] : nullptr;
}

static size_t state_setting_at(const struct state *s, const char *name)
{
    size_t i = 0;
    while (i < s->n_settings && strcmp(s->settings[i].name, name) != 0) {
        i++;
    }
    return i;
}

const char *state_setting(const struct state *s, const char *name)
{
    size_t i = state_setting_at(s, name);
    return i < s->n_settings ? s->settings[i].value : nullptr;
}

const struct record_archive *state_archive(const struct state *s)
{
    return &records_get(&s->records, RECORD_ARCHIVE)->archive;
}

const char *state_uuid(const struct state *s)
{
    return records_get(&s->records, RECORD_IDENTITY)->identity.uuid;
}

static void state_cut_tail(struct state *s, struct state_effect *effect)
{
    if (state_file(s) && s->file.size > s->boundary) {
        s->file.size = s->boundary;
        effect->cut = true;
        effect->cut_to = s->boundary;
        s->proof.open_start = s->boundary;
        s->proof.open_crc = 0;
        s->proof.all_crc = s->proof.boundary_crc;
    }
}

/* Adds a new file to the list. Takes `before`. */
static void state_add_file(struct state *s, uint64_t era, const char *name, struct gtid_set *before)
{
    struct filelist *files = filelist_add(s->files, s->file.size, s->proof.all_crc, era, name,
                                          before);
    filelist_unref(s->files);
    gtid_set_free(s->file.before);
    s->files = files;
    s->file = (struct state_file){.era = era, .size = STORE_MAGIC, .before = before};
    memcpy(s->file.name, name, strlen(name) + 1);
}

static void state_set_era(struct state *s, uint64_t id, const struct entry_origin *origin)
{
    if (!s->n_eras || s->eras[s->n_eras - 1].id != id) {
        s->eras = mem_grow(s->eras, ++s->n_eras, sizeof *s->eras);
    }
    s->eras[s->n_eras - 1] = (struct state_era){.id = id, .origin = *origin};
}

/* Do we hold everything that the new source logged before this file? `before` is the GTID state in
 * the file's head.
 *
 * MySQL compares sets. MariaDB compares positions: whatever comes before our last GTID in the new
 * source's binlog is past, even if we never had it. So it is enough that our last GTID is in this
 * file or in a later one. If the source applied that GTID but never logged it, `marks` says so (see
 * gtid_unlogged_marks). Then `before` must not have higher numbers that we lack. */
static bool state_leaves_no_hole(const struct gtid_set *before, const struct gtid_set *executed,
                                 const struct gtid_set *marks)
{
    if (gtid_set_flavour(before) == FLAVOUR_MYSQL) {
        return gtid_set_subset(before, executed);
    }
    struct gtid pair, mark;
    size_t at = 0;
    while (marks && gtid_set_next(before, &at, &pair, nullptr)) {
        if (gtid_set_last(marks, pair.domain, 0, &mark) && pair.gno > mark.gno &&
            !gtid_set_contains(executed, &pair)) {
            return false;
        }
    }
    return gtid_set_within_position(before, executed);
}

/* Does a file continue its era? The GTID state in its head (`before`) must be that of the source's
 * binlog so far. Otherwise transactions are missing here or at the source.
 *
 * MySQL has an exception: it begins a file without waiting for transactions that have no XID (of
 * engines without transactions). The head may then lack GTIDs from the end of the file before it;
 * the next file's head has them. So it is enough that the head has everything that the head before
 * it had, and that we hold all of it. A source that has lost transactions would give their GTIDs to
 * new ones, and state_check_txns notices that.
 *
 * MariaDB has one too: the head may lack some of the domains (see state_note_deleted_domains). */
static bool state_head_continues(const struct state *s, const struct gtid_set *before)
{
    const struct gtid_set *logged = state_logged(s);
    if (!before || !logged || gtid_set_equal(before, logged)) {
        return true;
    }
    if (gtid_set_flavour(before) == FLAVOUR_MARIADB) {
        LOCAL_GTIDS(kept) = gtid_set_copy(logged);
        return !gtid_set_is_empty(before) && !gtid_set_keep_related(kept, before) &&
               gtid_set_equal(before, kept);
    }
    return gtid_set_intervals(before) <= GTID_SET_MAX - gtid_set_intervals(logged) &&
           gtid_set_subset(state_head(s), before) && gtid_set_subset(before, s->executed);
}

/* Can this file follow the files that are here? If not, the entry has no effect on any node, and
 * its proposer is told. Data from a source must never stop a node. */
static bool state_file_continues(const struct state *s, const struct entry_file *f,
                                 const struct gtid_set *marks)
{
    const struct state_era *era = state_era(s);
    if (f->era <= s->era_floor || (era && f->era < era->id) || !store_name_ok(f->name) ||
        source_change_has_closed(s, f->era)) {
        return false;
    }
    if (!era) {
        return true;
    }
    if (era->origin.flavour != f->origin.flavour) {
        return false;
    }
    if (era->id != f->era) {
        /* do we hold everything that the source logged before the first file of a new era? */
        return f->before && s->executed &&
               gtid_set_flavour(f->before) == gtid_set_flavour(s->executed) &&
               state_leaves_no_hole(f->before, s->executed, marks);
    }
    size_t at;
    return !filelist_find(s->files, f->era, f->name, &at) && state_head_continues(s, f->before);
}

/* MariaDB: a mark says that the source has applied a domain up to some number without logging it
 * (see gtid_unlogged_marks). Returns the marks that the next file inherits from the newest one:
 * those of the domains that have had no new transaction. NULL: none. */
static struct gtid_set *state_remaining_marks(const struct state *s)
{
    LOCAL_GTIDS(before) = s->file.before ? gtid_set_copy(s->file.before) : nullptr;
    LOCAL_GTIDS(all) = before ? gtid_unlogged_take(before) : nullptr;
    struct gtid_set *stay = nullptr;
    struct gtid mark, newest;
    size_t at = 0;
    while (all && gtid_set_next(all, &at, &mark, nullptr)) {
        if (gtid_set_newest(s->executed, mark.domain, &newest) && newest.gno == mark.gno) {
            gtid_unlogged_mark(&stay, mark.domain, mark.gno);
        }
    }
    return stay;
}

/* MariaDB's FLUSH BINARY LOGS DELETE_DOMAIN_ID begins a file whose head lacks a domain. The cluster
 * keeps that domain, because a lagging replica or a restore may still need its transactions.
 *
 * Adds the domain to *marks, which tell iterators that the source's binlog does not show it. Also
 * adds it to s->peaks, which block source changes: a candidate's GTIDs no longer tell whether it
 * has the domain's transactions. */
static void state_note_deleted_domains(struct state *s, const struct gtid_set *head,
                                       struct gtid_set **marks)
{
    if (!head || !s->executed || gtid_set_flavour(head) != FLAVOUR_MARIADB ||
        gtid_set_equal(head, state_logged(s))) {
        return;
    }
    struct gtid pair, last, peak;
    size_t at = 0;
    while (gtid_set_next(state_logged(s), &at, &pair, nullptr)) {
        if (gtid_set_newest(head, pair.domain, &last) ||
            !gtid_set_newest(s->executed, pair.domain, &last)) {
            continue;
        }
        gtid_unlogged_mark(marks, last.domain, last.gno);
        s->peaks = s->peaks ? s->peaks : gtid_set_new(FLAVOUR_MARIADB);
        if (!gtid_set_newest(s->peaks, last.domain, &peak)) {
            (void)gtid_set_add(s->peaks, &last);
        }
    }
    gtid_set_free(s->logged);
    s->logged = gtid_set_copy(head);
}

/* Notes the GTID state of the source's binlog at the head of a new file. Takes `before`. `marked`:
 * file.before will differ from the head, because it also notes GTIDs that the source never logged
 * (see gtid_unlogged_marks). */
static void state_take_head(struct state *s, bool new_era, bool marked, struct gtid_set *before)
{
    if (new_era) {
        gtid_set_free(s->logged);
        gtid_set_free(s->peaks);
        s->peaks = nullptr;
        s->logged = before ? gtid_set_copy(before) : nullptr;
    } else if (s->logged && before && gtid_set_flavour(before) == FLAVOUR_MYSQL) {
        int rv = gtid_set_union(s->logged, before);
        CHECK(rv == 0); /* state_head_continues has checked that there is room */
    }
    if (!before && s->logged) {
        before = gtid_set_copy(s->logged);
    }
    gtid_set_free(s->head);
    s->head = before;
    if (before && !marked && (!s->executed || gtid_set_equal(before, s->executed))) {
        /* the head's state equals file.before, so no second copy is kept */
        gtid_set_free(before);
        s->head = nullptr;
    }
}

/* Counts GTIDs as held that the source's binlog does not show. False: nothing was added.
 *
 * Example: the source was restored from a backup with uuid:1-90, and without its binlog files. No
 * head of a later file has these GTIDs, but the source and its replicas have them. */
static bool state_hold_unlogged(struct state *s, const struct gtid_set *gtids)
{
    if (!gtids || !s->executed || gtid_set_flavour(s->executed) != FLAVOUR_MYSQL ||
        gtid_set_subset(gtids, s->executed)) {
        return false;
    }
    s->logged = s->logged ? s->logged : gtid_set_copy(s->executed);
    return gtid_set_union(s->executed, gtids) == 0;
}

[[nodiscard]] static int state_apply_imported(struct state *s, struct cur *body,
                                              struct state_effect *effect)
{
    LOCAL_GTIDS(gtids) = nullptr;
    uint64_t era;
    int rv = entry_read_imported(body, &era, &gtids);
    if (rv) {
        return rv;
    }
    if (era != (state_file(s) ? s->file.era : state_next_era(s)) ||
        source_change_has_closed(s, era)) {
        effect->status = E_CONTRADICTION;
    } else if (!state_file(s)) {
        gtid_set_free(s->imported);
        s->imported = gtids ? gtid_set_copy(gtids) : nullptr;
    } else if (gtids && s->executed && !gtid_set_subtract(gtids, s->executed) &&
               state_hold_unlogged(s, gtids)) {
        s->imported = s->imported ? s->imported : gtid_set_new(FLAVOUR_MYSQL);
        (void)gtid_set_union(s->imported, gtids);
    }
    return 0;
}

[[nodiscard]] static int state_apply_file(struct state *s, struct cur *body,
                                          struct state_effect *effect)
{
    struct entry_file f;
    int rv = entry_read_file(body, &f);
    if (rv) {
        return rv;
    }
    LOCAL_GTIDS(marks) = f.before ? gtid_unlogged_take(f.before) : nullptr;
    if (!state_file_continues(s, &f, marks)) {
        gtid_set_free(f.before);
        effect->status = E_CONTRADICTION;
        return 0;
    }
    state_cut_tail(s, effect);
    bool new_era = s->n_eras && state_era(s)->id != f.era;
    state_set_era(s, f.era, &f.origin);
    if (!s->executed && f.origin.flavour != FLAVOUR_NONE) {
        s->executed = f.before ? gtid_set_copy(f.before) : gtid_set_new(f.origin.flavour);
    }
    if (!state_file(s)) {
        state_hold_unlogged(s, s->imported);
        gtid_set_free(s->imported);
        s->imported = nullptr;
    }
    if (!new_era) {
        gtid_set_free(marks);
        marks = state_remaining_marks(s);
        state_note_deleted_domains(s, f.before, &marks);
    }
    state_take_head(s, new_era, marks, f.before);
    struct gtid_set *before = s->executed ? gtid_set_copy(s->executed) : nullptr;
    gtid_unlogged_add(before, marks);
    state_add_file(s, f.era, f.name, before);
    effect->new_file = &s->file;
    effect->configures = new_era;
    effect->sealed_sum = s->proof.all_crc;
    s->boundary = STORE_MAGIC;
    uint32_t magic = crc32c_of(0, EVENT_MAGIC, STORE_MAGIC);
    s->proof =
        (struct state_proof){.open_start = STORE_MAGIC, .all_crc = magic, .boundary_crc = magic};
    s->anonymous_before = s->anonymous;
    s->anonymous = false;
    return 0;
}

/* MariaDB: has a new source given its own commit a number that it has applied before, without
 * logging it? That happens after RESET MASTER. No replica would get such a commit (see
 * state_is_past), so it must not be acknowledged. Replicas do get those of a deleted domain, which
 * has a peak. */
static bool state_is_below_mark(const struct state *s, const struct gtid *gtid)
{
    struct gtid mark, other;
    return gtid->flavour == FLAVOUR_MARIADB && s->logged && s->file.before &&
           gtid_set_last(s->file.before, gtid->domain, 0, &mark) && gtid->gno <= mark.gno &&
           state_era(s) && gtid->server == state_era(s)->origin.server_id &&
           gtid_set_newest(s->executed, gtid->domain, &other) && other.gno == mark.gno &&
           !(s->peaks && gtid_set_newest(s->peaks, gtid->domain, &other));
}

/* Checks the whole list of transactions before any of them is applied, so that an entry takes
 * effect completely or not at all. E_CONTRADICTION: the source cannot have logged these GTIDs
 * now. */
[[nodiscard]] static int state_check_txns(const struct state *s, const struct entry_events *e)
{
    struct cur txns = e->txns;
    struct store_txn txn = {.end = e->offset};
    size_t n = 0;
    int rv = 0;
    while (entry_txn_next(&txns, &txn)) {
        const struct gtid *g = &txn.gtid;
        if (txn.end - e->offset > e->n) {
            return E_MALFORMED;
        }
        n++;
        /* A MySQL server logs no GTID twice, unless it lost the end of its log in a crash. Then it
         * gives the same GTIDs to other transactions, and replicas would skip those silently. */
        if (g->flavour != FLAVOUR_NONE &&
            (!s->executed || g->flavour != gtid_set_flavour(s->executed) || !gtid_is_valid(g) ||
             (g->flavour == FLAVOUR_MYSQL && gtid_set_contains(state_logged(s), g)) ||
             (txn.end == e->ack && state_is_below_mark(s, g)))) {
            rv = E_CONTRADICTION;
        }
    }
    if ((s->executed && n > GTID_SET_MAX - gtid_set_intervals(s->executed)) ||
        (s->logged && n > GTID_SET_MAX - gtid_set_intervals(s->logged))) {
        rv = E_CONTRADICTION;
    }
    return cur_ok(&txns) ? rv : E_MALFORMED;
}

static void state_add_gtid(struct gtid_set *set, const struct gtid *gtid)
{
    int rv = gtid_set_add(set, gtid);
    CHECK(rv == 0); /* state_check_txns has checked the GTID */
}

/* Is this transaction past, so that it does not count as new? The binlog of a later source begins
 * with transactions that are held already, and with others that this server logged for itself
 * meanwhile. MariaDB compares positions: everything that comes before the last GTID that we hold of
 * the domain is past. Example: see storage/iterator_position.c. */
static bool state_is_past(const struct state *s, const struct gtid *gtid)
{
    struct gtid end;
    if (!s->logged || gtid->flavour != FLAVOUR_MARIADB ||
        !gtid_set_newest(s->executed, gtid->domain, &end)) {
        return false;
    }
    if (s->file.before && gtid_unlogged_in(s->file.before, gtid->domain) &&
        gtid_set_contains(s->file.before, &end)) {
        return gtid->gno <= end.gno;
    }
    return !gtid_set_contains(s->logged, &end);
}

/* Notes whether MariaDB's sequence numbers go back with this transaction, or have recovered.
 *
 * Example: the source is at 0-1-45, and somebody replays an old binlog there, which logs 0-1-24
 * again. A replica that lags at 0-1-30 now seems to have everything, and must not be promoted. */
static void state_note_peak(struct state *s, const struct gtid *gtid)
{
    struct gtid peak;
    if (s->peaks && gtid_set_newest(s->peaks, gtid->domain, &peak)) {
        if (gtid->gno > peak.gno) {
            LOCAL_GTIDS(passed) = gtid_set_new(FLAVOUR_MARIADB);
            state_add_gtid(passed, &peak);
            (void)gtid_set_subtract(s->peaks, passed);
        }
    } else if (gtid_set_contains(state_logged(s), gtid) &&
               gtid_set_newest(s->executed, gtid->domain, &peak)) {
        s->peaks = s->peaks ? s->peaks : gtid_set_new(FLAVOUR_MARIADB);
        state_add_gtid(s->peaks, &peak);
    }
}

static void state_take_txns(struct state *s, const struct entry_events *e)
{
    struct cur txns = e->txns;
    struct store_txn txn = {.end = e->offset};
    while (entry_txn_next(&txns, &txn)) {
        if (txn.gtid.flavour == FLAVOUR_NONE) {
            s->anonymous = true;
            continue;
        }
        if (txn.gtid.flavour == FLAVOUR_MARIADB) {
            state_note_peak(s, &txn.gtid);
        }
        /* Ask before s->logged changes, too: a replayed GTID lowers it, and is new all the same. */
        bool may_be_past = state_is_past(s, &txn.gtid);
        if (s->logged) {
            state_add_gtid(s->logged, &txn.gtid);
        }
        if (!may_be_past || !state_is_past(s, &txn.gtid)) {
            state_add_gtid(s->executed, &txn.gtid);
        }
    }
}

/* The checksum of the file's bytes from `from` to `to`. `to` is in this entry. If `from` is before
 * this entry, s->proof.open_crc has the checksum from `from` to the entry's start. */
static uint32_t state_sum_bytes(const struct state *s, const struct entry_events *e, uint64_t from,
                                uint64_t to)
{
    if (from >= e->offset) {
        return crc32c_of(0, e->bytes + (from - e->offset), (size_t)(to - from));
    }
    return crc32c_of(s->proof.open_crc, e->bytes, (size_t)(to - e->offset));
}

static void state_update_proof(struct state *s, const struct entry_events *e)
{
    struct state_proof *p = &s->proof;
    struct cur txns = e->txns;
    struct store_txn txn = {.end = e->offset};
    uint64_t start = 0, end = 0, before = p->open_start, open = p->open_start;
    /* the format description is the first event; like each event, it has its size at offset 9 */
    if (e->offset == STORE_MAGIC && e->n >= 19) {
        struct cur head = cur_of(e->bytes, e->n);
        cur_skip(&head, 9);
        uint32_t len = cur_u32(&head);
        if (len <= e->n) {
            p->head_len = len;
            p->head_crc = crc32c_of(0, e->bytes, len);
        }
    }
    while (entry_txn_next(&txns, &txn)) {
        start = before;
        end = before = txn.end;
    }
    if (end) {
        p->last_crc = state_sum_bytes(s, e, start, end);
        p->last_start = start;
        p->last_end = end;
    }
    if (e->boundary > open) {
        open = e->boundary;
    }
    p->open_crc = state_sum_bytes(s, e, open, e->offset + e->n);
    p->open_start = open;
    size_t whole = e->boundary > s->boundary ? (size_t)(e->boundary - e->offset) : 0;
    if (e->boundary > s->boundary) {
        p->all_crc = p->boundary_crc = crc32c_of(p->all_crc, e->bytes, whole);
    }
    p->all_crc = crc32c_of(p->all_crc, e->bytes + whole, e->n - whole);
}

[[nodiscard]] static int state_apply_events(struct state *s, struct cur *body,
                                            struct state_effect *effect)
{
    struct entry_events e;
    int rv = entry_read_events(body, &e);
    rv = rv ? rv : state_check_txns(s, &e);
    if (rv && rv != E_CONTRADICTION) {
        entry_events_free(&e);
        return rv;
    }
    struct state_file *file = state_file(s) ? &s->file : nullptr;
    if (rv || !file || file->era != e.era || source_change_has_closed(s, e.era) ||
        strcmp(file->name, e.name) != 0 || file->size != e.offset || e.boundary > e.offset + e.n ||
        (e.boundary != s->boundary && (e.boundary < s->boundary || e.boundary < e.offset))) {
        entry_events_free(&e);
        effect->status = E_CONTRADICTION;
        return 0;
    }
    state_take_txns(s, &e);
    state_update_proof(s, &e);
    s->last_timestamp = e.timestamp ? e.timestamp : s->last_timestamp;
    file->size += e.n;
    s->boundary = e.boundary;
    effect->events = e;
    return 0;
}

static void state_take_user(struct state *s, const struct entry_user *u)
{
    size_t at = state_user_at(s, u->account.name, u->account.host);
    if (u->drop) {
        if (at < s->n_users) {
            memmove(&s->users[at], &s->users[at + 1], (--s->n_users - at) * sizeof *s->users);
        }
        return;
    }
    if (at == s->n_users) {
        s->users = mem_grow(s->users, ++s->n_users, sizeof *s->users);
    }
    s->users[at] = u->account;
}

[[nodiscard]] static int state_apply_user(struct state *s, struct cur *body)
{
    struct entry_user u;
    struct cur all = *body;
    int rv = cur_left(&all) ? 0 : E_MALFORMED;
    while (!rv && cur_left(&all)) { /* check all accounts first: all of them take effect, or none */
        rv = entry_read_user(&all, &u);
    }
    while (!rv && cur_left(body)) {
        (void)entry_read_user(body, &u);
        state_take_user(s, &u);
    }
    return rv;
}

static void state_store_setting(struct state *s, const struct entry_setting *setting)
{
    size_t at = state_setting_at(s, setting->name);
    if (at == s->n_settings) {
        s->settings = mem_grow(s->settings, ++s->n_settings, sizeof *s->settings);
    }
    s->settings[at] = *setting;
}

[[nodiscard]] static int state_apply_setting(struct state *s, struct cur *body)
{
    struct entry_setting setting;
    enum mode before = state_mode(s);
    int rv = entry_read_setting(body, &setting);
    if (!rv) {
        state_store_setting(s, &setting);
    }
    /* The source still waits for ACKs when the cluster returns to copy mode. */
    if (before != MODE_COPY && state_mode(s) == MODE_COPY &&
        s->source.acknowledge == ACKNOWLEDGE_OFF) {
        s->source.acknowledge = ACKNOWLEDGE_WHILE_AWAITED;
    }
    return rv;
}

[[nodiscard]] static int state_apply_source(struct state *s, struct cur *body,
                                            struct state_effect *effect)
{
    struct source_settings source = {};
    int rv = entry_read_source(body, &source);
    if (!rv && source_change_owns_source(s)) {
        effect->status = E_CONTRADICTION;
    } else if (!rv) {
        s->source = source;
        s->has_source = true;
    }
    return rv;
}

static struct alarm *state_begin_alarm(struct state *s, const struct alarm *alarm);

/* The alarm is part of the entry that decides the failover, so no change of leader can lose it. The
 * next step adds the length of the outage. A source change without a cause raises no alarm. */
static void state_note_failover(struct state *s, const struct source_change *h)
{
    struct alarm *alarm = nullptr;
    char to[MEMBER_ADDRESS_SIZE], outage[64] = "";
    struct duration downtime;
    if (h->kind != SOURCE_CHANGE_AUTO || !h->cause[0] || !source_change_is_final(h)) {
        return;
    }
    if (h->step == SOURCE_CHANGE_FINAL) {
        s->failovers++;
        alarm = state_begin_alarm(
            s, &(struct alarm){.kind = ALARM_FAILOVER, .since = h->since, .until = h->since});
        source_change_address(h->from_host, h->from_port, alarm->source);
    }
    for (size_t i = s->n_alarms; !alarm && i--;) {
        if (s->alarms[i].kind == ALARM_FAILOVER && time_eq(s->alarms[i].since, h->since)) {
            alarm = &s->alarms[i];
        }
    }
    if (source_change_downtime(h, &downtime)) {
        uint64_t ms = duration_ms(downtime);
        snprintf(outage, sizeof outage, "; writes were down for %llu.%llu s",
                 (unsigned long long)(ms / 1000), (unsigned long long)(ms % 1000 / 100));
    }
    source_change_address(h->to_host, h->to_port, to);
    if (alarm) {
        char from[sizeof alarm->source];
        memcpy(from, alarm->source, sizeof from);
        snprintf(alarm->text, sizeof alarm->text,
                 "automatic failover from %.150s to %.150s, because %s%s", from, to, h->cause,
                 outage);
    }
}

[[nodiscard]] static int state_apply_source_change(struct state *s, struct cur *body,
                                                   struct state_effect *effect)
{
    struct entry_source_change e;
    int rv = entry_read_source_change(body, &e);
    if (rv || source_change_obstacle(s, &e)) {
        effect->status = E_CONTRADICTION;
        return rv;
    }
    source_change_apply(s, &e);
    const struct source_change *h = source_change_newest(s);
    effect->stepped = e.verb == SOURCE_CHANGE_BEGIN || e.verb == SOURCE_CHANGE_STEP;
    effect->redirected = effect->stepped && h->end.era &&
                         (h->step < SOURCE_CHANGE_FINAL || h->step == SOURCE_CHANGE_UNDOING);
    if (effect->stepped) {
        state_note_failover(s, h);
    }
    if (effect->stepped && h->step == SOURCE_CHANGE_CLOSED) {
        state_cut_tail(s, effect);
    }
    return 0;
}

/* Forgets the eras of which no file is left. */
static void state_drop_eras(struct state *s, uint64_t oldest)
{
    size_t n = 0;
    while (n < s->n_eras && s->eras[n].id < oldest) {
        n++;
    }
    s->n_eras -= n;
    memmove(s->eras, s->eras + n, s->n_eras * sizeof *s->eras);
}

/* Any reader can cause alarms about errant replicas, so those must not displace the others.
 * Neither must a series of failovers displace an alarm about lost commits. */
static unsigned state_alarm_worth(const struct alarm *a)
{
    if (a->kind == ALARM_ERRANT_REPLICA) {
        return a->acknowledged ? 0 : 2;
    }
    if (a->kind == ALARM_FAILOVER) {
        return a->acknowledged ? 0 : 3;
    }
    return !time_is_set(a->until) ? 5 : !a->acknowledged || a->kind == ALARM_LOSS_ACCEPTED ? 4 : 1;
}

/* Makes room for a new alarm: drops the oldest of those that are worth the least. */
static void state_drop_alarm(struct state *s)
{
    size_t at = 0;
    for (size_t i = 1; i < s->n_alarms; i++) {
        at = state_alarm_worth(&s->alarms[i]) < state_alarm_worth(&s->alarms[at]) ? i : at;
    }
    s->dropped_alarms += !(s->alarms[at].acknowledged && time_is_set(s->alarms[at].until));
    memmove(&s->alarms[at], &s->alarms[at + 1], (--s->n_alarms - at) * sizeof *s->alarms);
}

static void state_add_alarm(struct state *s, const struct alarm *alarm)
{
    s->alarms = mem_grow(s->alarms, s->n_alarms + 1, sizeof *s->alarms);
    s->alarms[s->n_alarms++] = *alarm;
}

static struct alarm *state_begin_alarm(struct state *s, const struct alarm *alarm)
{
    if (s->n_alarms == STATE_ALARMS_MAX) {
        state_drop_alarm(s);
    }
    state_add_alarm(s, alarm);
    s->alarms[s->n_alarms - 1].id = ++s->last_alarm;
    return &s->alarms[s->n_alarms - 1];
}

static void print_file_name(const struct state *s, size_t at, char *text, size_t size)
{
    struct filelist_file file;
    filelist_get(s->files, at, &file);
    snprintf(text, size, "%llu/%s", (unsigned long long)file.era, file.name);
}

/* The alarm is part of the purge, so no gap is without one. An unacknowledged alarm grows. */
static void state_raise_gap(struct state *s, size_t first, size_t last)
{
    struct wall_time now = wall_time_from_s(s->last_timestamp ? s->last_timestamp : 1);
    struct alarm *alarm = nullptr;
    for (size_t i = 0; i < s->n_alarms; i++) {
        if (s->alarms[i].kind == ALARM_ARCHIVE_GAP && !s->alarms[i].acknowledged) {
            alarm = &s->alarms[i];
        }
    }
    if (!alarm) {
        alarm = state_begin_alarm(
            s, &(struct alarm){.kind = ALARM_ARCHIVE_GAP, .since = now, .source = "archive"});
        print_file_name(s, first, alarm->from, sizeof alarm->from);
    }
    alarm->until = now;
    print_file_name(s, last, alarm->to, sizeof alarm->to);
    snprintf(alarm->text, sizeof alarm->text,
             "the archive has a gap: binlog files from %.150s to %.150s were purged before they "
             "were archived, because a disk was almost full or the purge was forced",
             alarm->from, alarm->to);
}

size_t state_archive_first(const struct state *s)
{
    const struct record_archive *a = state_archive(s);
    size_t at;
    return a->first_era && filelist_find(s->files, a->first_era, a->first_file, &at) ? at : 0;
}

size_t state_archive_next(const struct state *s)
{
    const struct record_archive *a = state_archive(s);
    size_t at;
    return a->next_era && filelist_find(s->files, a->next_era, a->next_file, &at) ? at : 0;
}

static size_t clamp(size_t n, size_t least, size_t most)
{
    return n < least ? least : n > most ? most : n;
}

/* Makes file number `local` the oldest one on the nodes. The files before it stay in the list if
 * there is an archive and they have not expired there. Those that it has not got yet are lost. */
[[nodiscard]] static int state_purge(struct state *s, size_t local, struct state_effect *effect)
{
    size_t was_local = filelist_first_local(s->files);
    size_t first = state_archive(s)->url[0] ? clamp(state_archive_first(s), 0, local) : local;
    size_t lost = clamp(state_archive_next(s), first > was_local ? first : was_local, local);
    struct filelist_file file;
    struct filelist *files;
    if (first == 0 && local == was_local) {
        return 0;
    }
    effect->purge_kept = (struct filelist_kept){.n = local - first, .lost = local - lost};
    int rv = filelist_purge(s->files, local, effect->purge_kept, &files, nullptr);
    if (rv) {
        return rv;
    }
    if (lost < local) {
        state_raise_gap(s, lost, local - 1);
    }
    filelist_get(s->files, local, &file);
    effect->purge = true;
    effect->purge_to.era = file.era;
    memcpy(effect->purge_to.name, file.name, sizeof file.name);
    filelist_unref(s->files);
    s->files = files;
    filelist_get(files, 0, &file);
    state_drop_eras(s, file.era);
    return 0;
}

[[nodiscard]] static int state_apply_purge(struct state *s, struct cur *body,
                                           struct state_effect *effect)
{
    struct entry_purge purge;
    size_t at;
    int rv = entry_read_purge(body, &purge);
    if (rv) {
        return rv;
    }
    if (!purge.era || !filelist_find_local(s->files, purge.era, purge.name, &at)) {
        effect->status = E_CONTRADICTION;
        return 0;
    }
    return state_purge(s, at, effect);
}

[[nodiscard]] static int state_apply_record(struct state *s, struct cur *body,
                                            struct state_effect *effect)
{
    struct record record;
    int rv = entry_read_record(body, &record);
    if (rv) {
        return rv;
    }
    if (record.kind == RECORD_VERIFICATION) {
        effect->status = verifications_apply(s, &record.verification) ? 0 : E_CONTRADICTION;
        effect->configures = record.verification.covered_at; /* it may not be suspect any more */
        return 0;
    }
    if (record.kind == RECORD_SERVER && !servers_may_store(s, &record.server)) {
        effect->status = E_CONTRADICTION;
        return 0;
    }
    if (record.kind == RECORD_CREDENTIAL) {
        bool is_new = credentials_apply(s, &record);
        effect->new_credential = is_new ? credentials_find(s, record.credential.address) : nullptr;
        effect->configures = true;
        return 0;
    }
    records_set(&s->records, &record);
    if (record.kind == RECORD_PIN) {
        pins_apply(s, &record.pin);
    }
    effect->configures = record.kind == RECORD_SERVER || record.kind == RECORD_FAILOVER_ACCOUNT ||
                         record.kind == RECORD_LOCK_KEY || record.kind == RECORD_OLD_SECRETS;
    /* files that have expired in the archive leave the list */
    return record.kind == RECORD_ARCHIVE ? state_purge(s, filelist_first_local(s->files), effect)
                                         : 0;
}

/* Users, settings, records and alarms stay. So do the settings of the source, which is not being
 * followed now. */
[[nodiscard]] static int state_apply_reset(struct state *s, struct cur *body,
                                           struct state_effect *effect)
{
    int rv = entry_read_reset(body, &effect->reset_to);
    if (rv) {
        return rv;
    }
    if (!state_file(s) || s->source.running || source_change_owns_source(s) ||
        !store_keep_ok(effect->reset_to.keep)) {
        effect->status = E_CONTRADICTION;
        return 0;
    }
    state_cut_tail(s, effect);
    s->era_floor = state_era(s)->id;
    s->n_eras = 0;
    state_free_files(s);
    s->files = filelist_new();
    s->file = (struct state_file){.before = nullptr};
    s->executed = s->logged = s->head = s->peaks = s->imported = nullptr;
    s->boundary = 0;
    s->last_timestamp = 0;
    s->proof = (struct state_proof){};
    s->anonymous = s->anonymous_before = false;
    if (state_archive(s)->url[0]) {
        /* The archive keeps the old history, but its recoverable range begins anew. */
        struct record record = *records_get(&s->records, RECORD_ARCHIVE);
        record.archive.first_time = record.archive.last_time = 0;
        records_set(&s->records, &record);
    }
    effect->reset = true;
    return 0;
}

/* ---- alarms ---- */

const struct alarm *state_alarm(const struct state *s, uint64_t id)
{
    for (size_t i = 0; i < s->n_alarms; i++) {
        if (s->alarms[i].id == id) {
            return &s->alarms[i];
        }
    }
    return nullptr;
}

const struct alarm *state_alarm_open(const struct state *s, enum alarm_kind kind)
{
    for (size_t i = 0; i < s->n_alarms; i++) {
        if (s->alarms[i].kind == kind && !time_is_set(s->alarms[i].until)) {
            return &s->alarms[i];
        }
    }
    return nullptr;
}

[[nodiscard]] static int state_apply_alarm(struct state *s, struct cur *body,
                                           struct state_effect *effect)
{
    struct entry_alarm e = {};
    int rv = entry_read_alarm(body, &e);
    if (rv) {
        return rv;
    }
    if (e.verb == ALARM_BEGIN) {
        bool repeats = (e.alarm.kind == ALARM_KEY_CHANGED && pins_alarm(s, e.alarm.source)) ||
                       (e.alarm.kind == ALARM_LOCAL_WRITE &&
                        servers_has_write_alarm(s, e.alarm.source));
        if (!repeats && !state_alarm_open(s, e.alarm.kind)) {
            state_begin_alarm(s, &e.alarm);
        }
        return 0;
    }
    struct alarm *alarm = (struct alarm *)(uintptr_t)state_alarm(s, e.alarm.id);
    if (!alarm) {
        effect->status = E_CONTRADICTION;
    } else if (e.verb == ALARM_ACKNOWLEDGE) {
        alarm->acknowledged = true;
    } else {
        alarm->until = e.alarm.until;
        alarm->acknowledged = false;
        memcpy(alarm->to, e.alarm.to, sizeof alarm->to);
        memcpy(alarm->text, e.alarm.text, sizeof alarm->text);
    }
    return 0;
}

[[nodiscard]] static int state_apply_audit(struct state *s, struct cur body)
{
    if (!audit_notes_are_valid(body)) {
        return E_MALFORMED;
    }
    audit_add_all(&s->audit, body);
    return 0;
}

[[nodiscard]] static int state_apply_body(struct state *s, struct cur body,
                                          struct state_effect *effect)
{
    enum entry_kind kind = effect->head.kind;
    effect->configures = kind == ENTRY_SOURCE || kind == ENTRY_USER || kind == ENTRY_SETTING ||
                         kind == ENTRY_SOURCE_CHANGE || kind == ENTRY_SERVER;
    switch (kind) {
    case ENTRY_NOOP:
        effect->quiet = cur_left(&body) && cur_u8(&body);
        if (!MUTATED(NOOP_CUT)) {
            state_cut_tail(s, effect);
        }
        return 0;
    case ENTRY_FILE: return state_apply_file(s, &body, effect);
    case ENTRY_EVENTS: return state_apply_events(s, &body, effect);
    case ENTRY_IMPORTED: return state_apply_imported(s, &body, effect);
    case ENTRY_SOURCE: return state_apply_source(s, &body, effect);
    case ENTRY_USER: return state_apply_user(s, &body);
    case ENTRY_SETTING: return state_apply_setting(s, &body);
    case ENTRY_RECORD: return state_apply_record(s, &body, effect);
    case ENTRY_ALARM: return state_apply_alarm(s, &body, effect);
    case ENTRY_PURGE: return state_apply_purge(s, &body, effect);
    case ENTRY_RESET: return state_apply_reset(s, &body, effect);
    case ENTRY_SOURCE_CHANGE: return state_apply_source_change(s, &body, effect);
    case ENTRY_SERVER: return servers_apply(s, &body, &effect->status);
    case ENTRY_SCHEDULE: return schedule_apply(s, &body);
    case ENTRY_MEMBER: return state_members_apply(&s->members, &body, &effect->status);
    case ENTRY_AUDIT: return state_apply_audit(s, body);
    }
    return E_VERSION;
}

bool state_entry_is_obsolete(const struct entry_head *head, struct cur body)
{
    if (head->level >= LEVEL_PRESENT_LAYOUTS) {
        return false;
    }
    if (head->kind != ENTRY_RECORD) {
        return head->kind == ENTRY_SERVER || head->kind == ENTRY_SOURCE_CHANGE;
    }
    uint8_t kind = cur_u8(&body);
    return kind == RECORD_SERVER || kind == RECORD_CHECK || kind == RECORD_ARCHIVE ||
           kind == RECORD_BASE_BACKUP;
}

int state_apply(struct state *s, uint64_t index, const void *entry, size_t n,
                struct state_effect *effect)
{
    struct cur body;
    *effect = (struct state_effect){};
    int rv = entry_read(entry, n, &effect->head, &body);
    if (rv) {
        return rv;
    }
    if (state_entry_is_obsolete(&effect->head, body)) {
        return E_OBSOLETE;
    }
    CHECK(index > s->index);
    s->index = index;
    rv = state_apply_body(s, body, effect);
    return rv || effect->status ? rv : state_apply_audit(s, effect->head.attachment);
}

/* ---- the manifest ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct state, name)
static const struct field state_fields[] = {
    F(u64, index), F(u64, boundary), F(u32, last_timestamp), F(u32, proof.head_len), F(u32, proof.head_crc),
    F(u64, proof.last_start), F(u64, proof.last_end), F(u32, proof.last_crc), F(u64, proof.open_start),
    F(u32, proof.open_crc), F(u32, proof.all_crc), F(u32, proof.boundary_crc)};
#undef F
/* clang-format on */

void state_encode(const struct state *s, struct buf *b)
{
    buf_u32(b, STATE_VERSION);
    fields_put(b, s, FIELDS(state_fields));
    entry_set_put(b, s->executed);
    entry_set_put(b, s->logged);
    entry_set_put(b, s->head);
    buf_u8(b, (uint8_t)((s->anonymous ? 1 : 0) | (s->anonymous_before ? 2 : 0) |
                        (s->peaks ? 4 : 0) | (s->imported ? 8 : 0)));
    if (s->peaks) {
        entry_set_put(b, s->peaks);
    }
    if (s->imported) {
        entry_set_put(b, s->imported);
    }
    buf_u64(b, s->era_floor);
    buf_lenenc(b, s->n_eras);
    for (size_t i = 0; i < s->n_eras; i++) {
        buf_u64(b, s->eras[i].id);
        entry_origin_put(b, &s->eras[i].origin);
    }
    buf_u64(b, s->file.size);
    buf_u64(b, filelist_size(s->files));
    filelist_bytes(s->files, 0, b);
    buf_lenenc(b, s->n_users);
    for (size_t i = 0; i < s->n_users; i++) {
        entry_account_put(b, &s->users[i]);
    }
    buf_u8(b, s->has_source);
    entry_source_put(b, &s->source);
    buf_lenenc(b, s->n_settings);
    for (size_t i = 0; i < s->n_settings; i++) {
        buf_lenenc_str(b, s->settings[i].name);
        buf_lenenc_str(b, s->settings[i].value);
    }
    buf_u64(b, s->last_alarm);
    buf_u64(b, s->dropped_alarms);
    buf_lenenc(b, s->n_alarms);
    for (size_t i = 0; i < s->n_alarms; i++) {
        entry_alarm_put(b, &s->alarms[i]);
    }
    records_encode(&s->records, b);
    source_changes_encode(s, b);
    audit_encode(&s->audit, b);
    state_members_encode(&s->members, b);
}

[[nodiscard]] static int state_decode_newest(struct state *s, uint64_t size)
{
    struct filelist_file file;
    size_t n = filelist_count(s->files);
    if (n == 0) {
        return size || s->boundary ? E_MALFORMED : 0;
    }
    filelist_get(s->files, n - 1, &file);
    s->file = (struct state_file){.era = file.era, .size = size};
    memcpy(s->file.name, file.name, sizeof file.name);
    return s->boundary > size || filelist_before(s->files, n - 1, &s->file.before, nullptr)
               ? E_MALFORMED
               : 0;
}

[[nodiscard]] static int state_decode_files(struct cur *c, struct state *s)
{
    s->era_floor = cur_u64(c);
    for (uint64_t n = cur_lenenc(c); n && cur_ok(c); n--) {
        struct entry_origin origin;
        uint64_t id = cur_u64(c);
        entry_origin_get(c, &origin);
        state_set_era(s, id, &origin);
    }
    uint64_t size = cur_u64(c), n = cur_u64(c);
    const uint8_t *bytes = cur_bytes(c, n);
    struct filelist *files;
    if (!cur_ok(c) || filelist_load(bytes, (size_t)n, false, &files, nullptr)) {
        return E_MALFORMED;
    }
    filelist_unref(s->files);
    s->files = files;
    return state_decode_newest(s, size);
}

static void state_decode_alarms(struct cur *c, struct state *s)
{
    s->last_alarm = cur_u64(c);
    s->dropped_alarms = cur_u64(c);
    uint64_t n = cur_lenenc(c);
    if (n > STATE_ALARMS_MAX) {
        cur_fail(c);
    }
    for (; n && cur_ok(c); n--) {
        struct alarm alarm = {};
        entry_alarm_get(c, &alarm);
        state_add_alarm(s, &alarm);
    }
}

[[nodiscard]] static int state_decode_rest(struct cur *c, struct state *s)
{
    for (uint64_t n = cur_lenenc(c); n && cur_ok(c); n--) {
        s->users = mem_grow(s->users, s->n_users + 1, sizeof *s->users);
        entry_account_get(c, &s->users[s->n_users++]);
    }
    s->has_source = cur_u8(c) != 0;
    entry_source_get(c, &s->source);
    for (uint64_t n = cur_lenenc(c); n && cur_ok(c); n--) {
        s->settings = mem_grow(s->settings, s->n_settings + 1, sizeof *s->settings);
        struct entry_setting *setting = &s->settings[s->n_settings++];
        cur_text(c, cur_lenenc(c), setting->name, sizeof setting->name);
        cur_text(c, cur_lenenc(c), setting->value, sizeof setting->value);
    }
    state_decode_alarms(c, s);
    int rv = records_decode(c, &s->records);
    if (rv) {
        return rv;
    }
    source_changes_decode(c, s);
    audit_decode(c, &s->audit);
    state_members_decode(c, &s->members);
    return cur_done(c) ? 0 : E_MALFORMED;
}

[[nodiscard]] static int state_decode_set(struct cur *c, enum flavour flavour,
                                          struct gtid_set **set)
{
    int rv = entry_set_get(c, set);
    return !rv && *set && gtid_set_flavour(*set) != flavour ? E_MALFORMED : rv;
}

int state_decode(struct cur *c, struct state **out)
{
    uint32_t version = cur_u32(c);
    if (version != STATE_VERSION) {
        return !cur_ok(c) ? E_MALFORMED : version < STATE_VERSION ? E_OBSOLETE : E_VERSION;
    }
    struct state *s = state_new();
    fields_get(c, s, FIELDS(state_fields));
    int rv = entry_set_get(c, &s->executed);
    rv = rv ? rv : entry_set_get(c, &s->logged);
    rv = rv ? rv : entry_set_get(c, &s->head);
    uint8_t flags = cur_u8(c);
    s->anonymous = flags & 1;
    s->anonymous_before = flags & 2;
    if (!rv && flags & 4) {
        rv = state_decode_set(c, FLAVOUR_MARIADB, &s->peaks);
    }
    if (!rv && flags & 8) {
        rv = state_decode_set(c, FLAVOUR_MYSQL, &s->imported);
    }
    rv = rv ? rv : state_decode_files(c, s);
    rv = rv ? rv : state_decode_rest(c, s);
    if (rv) {
        state_free(s);
        return rv;
    }
    *out = s;
    return 0;
}

/* The newest file alone would agree again after the next rotation, but the GTIDs keep differing. */
static uint32_t state_gtids_sum(const struct state *s)
{
    constexpr int TEXT_MAX = 1 << 20; /* bytes; the rest of a larger set is ignored */
    LOCAL_BUF(text, TEXT_MAX);
    if (s->executed) {
        gtid_set_print(s->executed, &text);
    }
    return text.len ? crc32c_of(0, text.data, text.len) : 0;
}

uint64_t state_files_sum(const struct state *s)
{
    const struct state_file *file = state_file(s);
    uint32_t content = s->proof.all_crc ^ state_gtids_sum(s);
    return file ? ((file->era + file->size) << 32 | content) | UINT64_C(1) << 63 : 1;
}

bool state_has_no_gtids(const struct state *state)
{
    const struct state_era *era = state_era(state);
    return era && era->origin.flavour == FLAVOUR_MYSQL && state->executed &&
           gtid_set_is_empty(state->executed) &&
           (filelist_count(state->files) > 1 || state->proof.last_end);
}
