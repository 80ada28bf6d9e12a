/* io_open.c: reads the snapshot, the vote and the log at startup, and decides whether the log has
 * lost entries.
 *
 * Happy path: the log continues the snapshot, and reaches the end marker. A torn last write was
 * never acknowledged, and is removed.
 *
 * Failure modes: if the log is damaged, the part that continues the snapshot is kept. If that may
 * be less than the node has acknowledged, a floor is stored before any file changes (floor.h). A
 * damaged copy of the snapshot is rewritten. The node does not start if the vote cannot be read, or
 * if neither copy of the snapshot is intact. */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"

#include <inttypes.h>

#define ADVISE_REPLACE "replace the member (holdfast member replace ID)"

/* ---- reading ---- */

[[nodiscard]] static int rio_read_snapshot(struct rio *rio, struct errmsg *em)
{
    struct snapshot copy;
    struct errmsg why, copy_why;
    int rv = snapshot_read(rio->loop, rio->dir, SNAPSHOT_FILE, &rio->snapshot, &why);
    int copy_rv = snapshot_read(rio->loop, rio->dir, SNAPSHOT_COPY_FILE, &copy, &copy_why);
    if (copy_rv && copy_rv != E_NOTFOUND) {
        env_log(rio->loop, ENV_WARN, "raft: %s", copy_why.text);
    }
    if (rv && !copy_rv && !MUTATED(SNAPSHOT_COPY)) {
        env_log(rio->loop, ENV_WARN, "raft: using the second copy of the snapshot: %s", why.text);
        rio->snapshot = copy;
        rio->stale_snapshot = SNAPSHOT_FILE;
        rv = 0;
    } else {
        bool differs = !rv && copy.index != rio->snapshot.index;
        rio->stale_snapshot = differs ? SNAPSHOT_COPY_FILE : nullptr;
        snapshot_free(&copy);
    }
    rio->has_snapshot = rio->has_snapshot_file = rv == 0;
    if (rv == E_CORRUPT) {
        return err_set(em, rv, "%s, and there is no intact copy; " ADVISE_REPLACE, why.text);
    }
    return rv && rv != E_NOTFOUND ? err_set(em, rv, "%s", why.text) : 0;
}

static struct log_position end_of(const struct wal_found *found)
{
    const struct wal_record *last = found->n ? &found->records[found->n - 1] : nullptr;
    return last ? (struct log_position){last->term, last->index} : (struct log_position){};
}

static bool rio_continues_snapshot(const struct rio *rio, const struct wal_found *found)
{
    uint64_t covered = rio_snapshot_index(rio), first = found->first ? found->first : 1;
    return first == covered + 1 || (first <= covered && covered - first < found->n &&
                                    found->records[covered - first].term == rio->snapshot.term);
}

[[nodiscard]] static int rio_read_log(struct rio *rio, struct errmsg *em)
{
    struct wal_damage damage;
    struct wal_found *found = &rio->found;
    uint64_t covered = rio_snapshot_index(rio);
    rio->found_marker = end_marker_read(rio->loop, rio->dir);
    rio->last_leader = rio->found_marker.leader;
    struct wal_mark mark = MUTATED(END_MARKER) ? (struct wal_mark){} : rio->found_marker.write;
    int rv = wal_read(rio->wal_env, rio->dir, mark, &rio->wal, found, &damage, em);
    if (rv) {
        return rv;
    }
    if (!rio->has_snapshot && found->first > 1) {
        wal_found_free(&damage.rest);
        return err_set(em, E_CORRUPT,
                       "%s: the log begins with entry %" PRIu64
                       ", and there is no snapshot; " ADVISE_REPLACE,
                       rio->dir, found->first);
    }
    rio->damage = damage.why;
    rio->lost_end = end_of(rio_damage(rio) ? &damage.rest : found);
    if (damage.rest.n && rio_continues_snapshot(rio, &damage.rest)) {
        wal_found_free(found); /* the snapshot covers all damaged entries */
        *found = damage.rest;
    } else {
        wal_found_free(&damage.rest);
    }
    if (!rio_continues_snapshot(rio, found)) {
        /* The node may have stopped before a leader's snapshot had replaced its log. */
        bool is_replaced = rio->snapshot.replaces_log && found->first <= covered;
        if (!is_replaced && !rio_damage(rio)) {
            err_set(&rio->damage, E_CORRUPT,
                    "%s: the log does not continue the snapshot, which ends with entry %" PRIu64,
                    rio->dir, covered);
        }
        rio->lost_end = found->first > covered ? rio->lost_end : (struct log_position){};
        wal_found_free(found);
    }
    rio->next_index = found->n ? found->first + found->n : covered + 1;
    return 0;
}

int rio_read_files(struct rio *rio, struct errmsg *em)
{
    int rv = rio_read_snapshot(rio, em);
    rv = rv ? rv : vote_open(rio->loop, rio->dir, &rio->vote, em);
    rv = rv ? rv : rio_read_log(rio, em);
    if (rv) {
        return rv;
    }
    rio->start_term = vote_term(rio->vote);
    rio->ballot = rio->stored_ballot = (struct ballot){rio->start_term, vote_for(rio->vote),
                                                       vote_floor(rio->vote)};
    if (!rio->start_term && (rio_last_index(rio) || rio->found_marker.write.write_no)) {
        return err_set(
            em, E_CORRUPT,
            "%s: the file vote is missing, but there is a raft log: this node could vote twice; " ADVISE_REPLACE,
            rio->dir);
    }
    if (MUTATED(TORN_WRITE) && rio->found.torn) {
        rio_note_loss(rio, "the last write is torn");
    }
    return 0;
}

const char *rio_damage(const struct rio *rio)
{
    return rio->damage.text[0] ? rio->damage.text : nullptr;
}

void rio_note_loss(struct rio *rio, const char *evidence)
{
    if (rio->lost_end.index <= rio_last_index(rio)) {
        rio->lost_end = (struct log_position){};
    }
    if (!rio_damage(rio)) {
        err_set(&rio->damage, E_CORRUPT, "%s", evidence);
    }
}

/* ---- making the log writable ---- */

[[nodiscard]] static int rio_repair_log(struct rio *rio, struct errmsg *em)
{
    struct ballot ballot = rio->ballot;
    struct wal_found *kept = &rio->found;
    struct log_position end = kept->n
                                  ? end_of(kept)
                                  : (struct log_position){rio->snapshot.term, rio->snapshot.index};
    /* The marker describes the last shutdown only if nothing was written after it. */
    bool marker_is_last = wal_last_write(rio->wal).write_no <= rio->found_marker.write.write_no;
    bool stopped_cleanly = marker_is_last && rio->found_marker.stopped_at.term;
    struct floor floor = rio_floor_for(rio, stopped_cleanly ? rio->found_marker.stopped_at
                                                            : rio->lost_end);
    floor.members_lost = floor.members_lost || rio->found_marker.change > end.index;
    bool had_floor = ballot.floor.term,
         has_lost = floor.term && log_position_before(end, floor.end);
    if (has_lost) {
        ballot.floor = floor;
        rio_store_ballot_now(rio, ballot);
    }
    env_log(rio->loop, ENV_ERROR, "wal: the log is damaged; %s last_index=%" PRIu64 " why=\"%s\"",
            has_lost ? "this node's vote is restricted until it has fetched the lost entries"
                     : "rewriting it, no entry is lost",
            end.index, rio->damage.text);
    kept->first = rio->next_index - kept->n;
    int rv = had_floor ? 0 : wal_remove_damaged(rio->wal, em);
    return rv ? rv : wal_rewrite(rio->wal, kept, em);
}

[[nodiscard]] static int rio_resume_log(struct rio *rio, struct errmsg *em)
{
    int rv = wal_resume(rio->wal, em);
    if (!rv && rio->has_snapshot && !rio->found.first) {
        return wal_reset(rio->wal, rio->next_index, em);
    }
    if (!rv && rio->found.torn) {
        env_log(rio->loop, ENV_INFO, "wal: removed an unfinished last write last_index=%" PRIu64,
                rio_last_index(rio));
        /* The intact records of that write stay, and may be acknowledged now. A write after them
         * lets the end marker cover them. */
        rv = wal_truncate(rio->wal, rio->next_index, em);
    }
    return rv;
}

int rio_resume(struct rio *rio, struct errmsg *em)
{
    int rv = rio_damage(rio) ? rio_repair_log(rio, em) : rio_resume_log(rio, em);
    if (!rv && rio->stale_snapshot) {
        rv = snapshot_write(rio->loop, rio->dir, rio->stale_snapshot, &rio->snapshot, em);
    }
    struct end_marker marker = {.write = wal_last_write(rio->wal),
                                .leader = rio->last_leader,
                                .change = rio->found_marker.change};
    return rv ? rv : end_marker_create(rio->wal_env, rio->dir, &marker, &rio->marker_file, em);
}

/* ---- evidence for the next start ---- */

void rio_knew_leader(struct rio *rio, uint64_t term, uint64_t id)
{
    if (term > rio->last_leader.term) {
        rio->last_leader = (struct term_leader){term, id};
    }
}

struct end_marker rio_marker(const struct rio *rio)
{
    return (struct end_marker){.leader = rio->last_leader,
                               .change = rio->n_changes ? rio->changes[rio->n_changes - 1].index
                                                        : rio->snapshot.configuration_index};
}

/* A stale marker is only weaker evidence, so an error does not stop the node. */
void rio_mark_end(struct rio *rio, struct end_marker marker)
{
    struct errmsg em;
    marker.write = wal_last_write(rio->wal);
    if (rio->marker_file && (end_marker_write(rio->marker_file, &marker, &em) ||
                             (marker.stopped_at.term && env_sync(rio->marker_file, &em)))) {
        env_log(rio->wal_env, ENV_WARN, "wal: no longer updating the end marker: %s", em.text);
        env_close(rio->marker_file);
        rio->marker_file = nullptr;
    }
}

void rio_mark_clean_stop(struct rio *rio)
{
    struct end_marker marker = rio_marker(rio);
    uint64_t last = rio_last_index(rio);
    marker.stopped_at = (struct log_position){rio_term_at(rio, last), last};
    if (marker.stopped_at.term && !MUTATED(CLEAN_STOP)) {
        rio_mark_end(rio, marker);
    }
    env_close(rio->marker_file);
}
