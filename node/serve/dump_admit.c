/* dump_admit.c: decides whether a replica is served, before its dump opens a file.
 *
 * Happy path: the dump asks the loop what this node holds. If the replica has more, the leader
 * judges it (node/replicas/errant.h). Then the dump begins. A non-blocking dump ends where this
 * node's log ends, so the node first catches up with the leader.
 *
 * Failure modes: the replica is refused as the source would refuse it, or as it would refuse the
 * source, whose identity it cannot see here. Nobody is refused merely because this node lags. */
#include "node/serve/dump_impl.h"

#include "node/source/source_variables.h"
#include "protocol/base/mem.h"
#include "storage/filelist.h"

#include <string.h>

/* If a replica has GTIDs that this node does not hold, only this many intervals of them are checked
 * for errant transactions. The limit is there because the loop also acknowledges commits, and must
 * not be blocked. The other intervals are checked when the replica connects again and this node
 * holds the first ones. */
constexpr int AHEAD_MAX = 1000;

static void begin_to_send(struct dump *d)
{
    dump_enter(d, DUMP_OPENING);
    dump_send_events(d);
}

static void catch_up(struct dump *d)
{
    dump_enter(d, DUMP_CATCHING_UP);
    dump_note(d, NOTE_DUMP_WAITS);
}

void dump_admit(struct dump *d)
{
    if (d->non_block && !d->has_caught_up) {
        catch_up(d);
    } else if (d->session->worker->host->judge && !d->limit.era && !d->is_search &&
               (d->mode == DUMP_BY_GTIDS || d->is_server)) {
        dump_note(d, NOTE_DUMP_ASKS);
    } else {
        begin_to_send(d);
    }
}

void dump_current(struct dump *d, const char *why_not)
{
    d->has_caught_up = true;
    d->unconfirmed = why_not ? mem_str(why_not) : nullptr;
    dump_enter(d, DUMP_ASKING);
    dump_admit(d);
}

/* Returns true if this node is up to date, so that a refusal cannot rest on stale facts. Otherwise
 * the dump waits for the node to catch up, or is closed if the node cannot catch up. */
static bool may_refuse(struct dump *d, const char *why)
{
    struct errmsg em;
    if (!d->has_caught_up) {
        catch_up(d);
        return false;
    }
    if (d->unconfirmed) {
        dump_drop(d, err_set(&em, E_AGAIN, "%s", why), &em);
        return false;
    }
    return true;
}

/* ---- the source's identity ---- */

/* A gate replays the log on the source itself, under another server_id. */
static bool has_identity_of(const struct dump *d, const struct entry_origin *source)
{
    return d->is_server && (d->server_id == source->server_id ||
                            (d->uuid[0] && !strcmp(d->uuid, source->uuid) &&
                             !(d->session->sql.roles & ROLE_GATE && !d->session->sql.by_socket)));
}

bool dump_must_ask_again(struct dump *d, uint64_t era, const uint8_t *fde, size_t n)
{
    struct event_header header;
    struct errmsg em;
    if (!d->is_server || !d->admitted_era || era <= d->admitted_era) {
        return false;
    }
    bool is_twin = !event_peek(fde, n, &header, nullptr) && header.server_id == d->server_id;
    if (is_twin || d->ahead) {
        dump_drop(d,
                  err_set(&em, E_AGAIN,
                          is_twin ? "it has the server_id of the new source"
                                  : "it has GTIDs that the new source may lack"),
                  &em);
    }
    return is_twin || d->ahead;
}

/* ---- file names that several sources have used ---- */

/* Returns the result of opening the replica's file and position in this era. */
static int try_place(const struct dump *d, uint64_t era)
{
    struct iterator *iterator;
    struct errmsg em;
    int rv = iterator_open_position(&d->session->worker->sub, era, d->file, d->position, &iterator,
                                    &em);
    iterator_close(iterator);
    return rv;
}

static bool is_missing(int rv)
{
    return rv == ITERATOR_UNKNOWN_FILE || rv == ITERATOR_BEYOND || rv == ITERATOR_BAD_POSITION;
}

/* Returns the former era that has the replica's place, if the present source has used the same
 * file name, and this node does not have the place from that source. Otherwise returns 0. Nothing
 * tells which of the two files such a replica means, and the wrong one would lose transactions. */
static uint64_t find_namesake(const struct dump *d)
{
    struct store_sub *sub = &d->session->worker->sub;
    const struct fileset_entry *end;
    struct filelist_file oldest;
    uint64_t offset;
    if (d->mode == DUMP_BY_GTIDS || !d->is_server || d->named_era || d->era ||
        !store_sub_visible_end(sub, &end, &offset) ||
        dump_file_order(d->file, end->file->name) != FILE_NOT_LATER) {
        return 0;
    }
    uint64_t present = end->file->era;
    filelist_get(sub->fileset->files, 0, &oldest);
    if (oldest.era == present || !is_missing(try_place(d, present))) {
        return 0;
    }
    for (uint64_t era = present; era-- > oldest.era;) {
        if (!is_missing(try_place(d, era))) {
            return era;
        }
    }
    return 0;
}

/* ---- MySQL's gtid_mode ---- */

const char *dump_gtid_mode_since(const struct dump *d, uint64_t era, const char *file)
{
    const struct worker *w = d->session->worker;
    /* Holdfast's own readers need the files whatever the source would say. */
    return d->is_search || d->era || d->limit.era || !w->sub.fileset
               ? nullptr
               : source_gtid_mode_since(&w->view->records, w->sub.fileset->files, era, file);
}

/* ---- the replica's GTIDs ---- */

static void ask_leader(struct dump *d, struct gtid_set *ahead)
{
    gtid_set_cut(ahead, AHEAD_MAX);
    bool is_ahead = !gtid_set_is_empty(ahead);
    dump_enter(d, DUMP_JUDGING);
    dump_note_ahead(d, ahead,
                    is_ahead && d->domains.until ? gtid_set_copy(d->domains.until) : nullptr);
    /* No leader will judge it soon, and it would look healthy while it waits. */
    if (is_ahead && d->session->worker->stale) {
        dump_judged(d, SERVE_GO_ON, nullptr);
    }
}

/* A client without a server id does not wait, and is no replica that an alarm could name. */
static bool is_only_a_reader(const struct dump *d)
{
    return !d->server_id;
}

static void admit_mariadb_position(struct dump *d, const struct serve_held *held)
{
    /* Refuse a replica that has transactions which a rewind has cut from an old source. errant.c
     * would miss them if that server has been the source again: a MariaDB GTID state seems to
     * contain every lower sequence number of the same server. */
    LOCAL_GTIDS(cut) = gtid_find_cut(d->session->worker->view->cuts, d->have);
    if (cut && !is_only_a_reader(d) && gtid_set_subset(cut, held->executed)) {
        dump_fail_errant(d, cut);
        return;
    }
    struct gtid unknown = {.flavour = FLAVOUR_NONE};
    struct gtid_set *ahead = dump_domains_classify(d, held, &unknown);
    if (!is_only_a_reader(d)) {
        if (cut) {
            (void)gtid_set_union(ahead, cut);
        }
        ask_leader(d, ahead);
        return;
    }
    gtid_set_free(ahead);
    if (unknown.flavour && !d->unconfirmed) {
        dump_fail_gtid(d, ITERATOR_DIVERGED, &unknown);
    } else {
        begin_to_send(d);
    }
}

/* `held` has no GTIDs if the log is empty. */
static void admit_gtid_set(struct dump *d, const struct serve_held *held)
{
    struct gtid_set *ahead = gtid_set_copy(d->have);
    if (held->executed) {
        /* A set of the other flavour is refused in dump_start.c. */
        (void)gtid_set_subtract(ahead, held->executed);
    }
    if (held->imported && !d->era) {
        d->lacks_imported = gtid_set_copy(held->imported);
        (void)gtid_set_subtract(d->lacks_imported, d->have);
    }
    if (!is_only_a_reader(d)) {
        ask_leader(d, ahead);
        return;
    }
    LOCAL_GTIDS(of_source) = gtid_set_of_uuid(ahead, held->source.uuid);
    gtid_set_free(ahead);
    if (!gtid_set_is_empty(of_source) && !d->unconfirmed) {
        dump_fail(d, DUMP_ERROR_MORE_GTIDS);
    } else {
        begin_to_send(d);
    }
}

void dump_held(struct dump *d, const struct serve_held *held)
{
    d->admitted_era = held->era;
    uint64_t namesake = find_namesake(d);
    if (held->era && has_identity_of(d, &held->source)) {
        if (may_refuse(d, "it has the server_id or server_uuid of the source")) {
            dump_fail_twin(d, d->server_id == held->source.server_id);
        }
    } else if (namesake) {
        if (may_refuse(d, "it asks for a file name that two sources have used")) {
            dump_fail_namesake(d, namesake);
        }
    } else if (d->mode != DUMP_BY_GTIDS) {
        begin_to_send(d);
    } else if (d->gtid_flavour == FLAVOUR_MARIADB && held->logged) {
        admit_mariadb_position(d, held);
    } else {
        admit_gtid_set(d, held);
    }
}

void dump_judged(struct dump *d, enum serve_verdict verdict, const struct gtid_set *gtids)
{
    d->ahead = verdict != SERVE_LEVEL;
    if (verdict == SERVE_ERRANT) {
        if (wire_is_open(d->session->wire)) {
            session_end(d->session); /* no error packet can be sent in the middle of an event */
        } else {
            dump_fail_errant(d, gtids);
        }
    } else if (d->phase == DUMP_JUDGING) {
        begin_to_send(d);
    }
}
