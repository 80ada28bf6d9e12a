/* cluster_snapshot.c: when libraft takes a snapshot of the state, and how much of the log is
 * retained.
 *
 * Happy path: after SNAPSHOT_BYTES of log, libraft takes a snapshot: the state with the list of
 * binlog files (the manifest). Most of the log before it is dropped. More of it is retained while
 * members are slow. During a large transaction, a snapshot only frees memory.
 *
 * A machine may have nodes of many clusters, most of them quiet. So when little has been written
 * for some seconds, the leader proposes a quiet NOOP. Each member that applies it takes a snapshot,
 * and drops nearly all of its log, from memory and from disk. This needs an entry, because libraft
 * takes a snapshot only after it has applied one.
 *
 * A node that starts without a majority cannot know which entries are committed, so it has only the
 * state of its snapshot. It still admits replicas, and `source release` asks it for the source and
 * the candidates. So after a change of those the leader proposes a NOOP too, and each member takes
 * a snapshot after it.
 *
 * Failure: while a snapshot is not possible, the log grows, and libraft tries again after each
 * entry. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/snapshot.h"

#include "protocol/base/mem.h"

#include <limits.h>

constexpr int WAL_BLOCK = 4096;

#define SNAPSHOT_BYTES (16ull << 20) /* default for the log bytes between two snapshots */
/* The most log bytes that are kept for a slow member. They are in memory, too. A member that is
 * further behind fetches binlog files instead. */
#define KEEP_BYTES (64ull << 20)
/* The leader keeps this many times as much for a member that is about to finish such a fetch, but
 * only in memory. At 100 MB/s, that gives the member five seconds to install its last snapshot. */
constexpr int RETURNING_FACTOR = RETURNING_LOG_MAX / KEEP_BYTES;
/* time between two attempts to replace an outdated manifest */
constexpr struct duration RENEW_TIME = SECONDS(1);

/* A sixteenth of SNAPSHOT_BYTES is not worth a snapshot: 1 MiB, or 256 small commits. The cluster
 * is quiet if its log needs longer for that than it would at QUIET_RATE: ten seconds. */
constexpr int QUIET_DIVISOR = 16;
constexpr int QUIET_RATE = 100 << 10; /* bytes per second */

/* So many snapshots in a row may stay in memory. The log on disk has spare files for that. */
constexpr int IN_MEMORY_MAX = 7;

constexpr int KEEP_MARKS = 64; /* the log's size is remembered for this many recent snapshots */

struct snapshots {
    /* `every`: take a snapshot when the log has grown by this many bytes. `keep`: max bytes of the
     * log that are kept for slow members. */
    uint64_t every, keep;
    /* bytes and entries that were applied since the last snapshot */
    uint64_t bytes_since, entries_since;
    /* the manifest in the last snapshot names bytes that were cut or purged later */
    bool manifest_old;
    bool configuration_old; /* the last snapshot lacks an entry that `configures` */
    struct instant renewed_at;
    unsigned in_memory; /* snapshots since the last one that was stored */
    /* a ring buffer with the applied index and bytes_total at each of the last snapshots */
    struct {
        uint64_t index, bytes;
    } marks[KEEP_MARKS];
    size_t n_marks;
    uint64_t bytes_total;
    uint64_t bytes_at_quiet; /* bytes_total at the last quiet NOOP */
    bool quiet;              /* the snapshot for that NOOP has not been taken yet */
    /* when the leader last looked whether the cluster is quiet, and the log at that time */
    struct {
        struct instant at;
        uint64_t index, bytes;
    } looked;
};

void cluster_snapshot_open(struct cluster *c, const struct cluster_options *o)
{
    c->snapshots = mem_new(sizeof *c->snapshots);
    c->snapshots->every = o->snapshot_bytes ? o->snapshot_bytes : SNAPSHOT_BYTES;
    c->snapshots->keep = o->keep_bytes ? o->keep_bytes : KEEP_BYTES;
}

/* Is a change of members not committed yet, or has libraft not noted that it is? Then no snapshot
 * may be taken. libraft notes the commit only after it has applied the entries up to the change. A
 * snapshot in between would be labelled with an index after the change, but would have the members
 * from before it. After a restart this node would go by those old members. */
static bool cluster_change_is_open(const struct cluster *c)
{
    return !MUTATED(CHANGE_SNAPSHOT) &&
           (core_uncommitted_change(c->core) ||
            core_committed_change(c->core) > core_applied(c->core) + 1);
}

static bool cluster_in_large_transaction(const struct cluster *c)
{
    return c->state->file.size - c->state->boundary >= c->snapshots->every / 32;
}

/* A member that is catching up would have to fetch files if it lost the log now. One that is down
 * will do so: the log could stay for days otherwise. */
static bool cluster_has_become_quiet(struct cluster *c)
{
    struct snapshots *s = c->snapshots;
    struct instant now = env_now(c->loop);
    uint64_t little = s->every / QUIET_DIVISOR;
    if (time_lt(time_diff(now, s->looked.at), duration_div(SECONDS(little), QUIET_RATE))) {
        return false;
    }
    bool quiet = s->bytes_total - s->looked.bytes < little &&
                 s->bytes_total - s->bytes_at_quiet >= little &&
                 cluster_applied_by_all(c, true) >= s->looked.index;
    s->looked.at = now;
    s->looked.index = c->state->index;
    s->looked.bytes = s->bytes_total;
    return quiet;
}

/* Such a member needs a new entry, after which it takes the snapshot that replaces the file. */
static bool cluster_has_damaged_log_file(const struct cluster *c)
{
    const struct raft_configuration *members = core_members(c->core);
    bool any = false;
    for (unsigned i = 0; i < members->n; i++) {
        uint64_t id = members->servers[i].id;
        any = any || cluster_health_of(c, id) == LOG_REWRITING;
    }
    return any;
}

/* A member that tries to fetch bytes that were cut or purged has to wait for a new manifest.
 * Whether a snapshot is due is checked only when an entry is applied (cluster_snapshot_count), and
 * perhaps nobody writes now. The NOOP changes nothing, because it is proposed only while no
 * transaction is open. */
void cluster_snapshot_renew(struct cluster *c)
{
    struct snapshots *s = c->snapshots;
    struct instant now = env_now(c->loop);
    if (c->state->boundary != c->state->file.size || core_takes_snapshot(c->core) ||
        cluster_change_is_open(c) || time_lt(now, time_add(s->renewed_at, RENEW_TIME))) {
        return;
    }
    /* Clients wait during a source change, and a snapshot would add its writes to that pause. */
    bool is_overdue = s->manifest_old || s->in_memory || s->quiet ||
                      cluster_has_damaged_log_file(c) ||
                      (s->configuration_old && !source_change_unfinished(c->state));
    if (is_overdue || cluster_has_become_quiet(c)) {
        LOCAL_BUF(b, ENTRY_MAX);
        s->renewed_at = now;
        (is_overdue ? entry_noop : entry_quiet_noop)(&b);
        cluster_propose(c, &b, nullptr, nullptr);
    }
}

/* Returns `needed`, or a later index if the log after `needed` has more than `bytes`. */
static uint64_t snapshots_limit_log(const struct snapshots *s, uint64_t needed, uint64_t bytes)
{
    size_t oldest = s->n_marks < KEEP_MARKS ? 0 : s->n_marks - KEEP_MARKS;
    for (size_t i = oldest; i < s->n_marks; i++) {
        size_t at = i % KEEP_MARKS;
        /* The size of the log before the oldest mark is unknown, once the ring is full. */
        bool is_known = !oldest || i > oldest;
        if (is_known && s->bytes_total - s->marks[at].bytes <= bytes) {
            break;
        }
        needed = needed > s->marks[at].index ? needed : s->marks[at].index;
    }
    return needed;
}

/* Returns the last entry that the log on disk need not keep: the last one that all members have
 * applied. But at most s->keep bytes of the log stay for slow members. */
static uint64_t cluster_first_on_disk(const struct cluster *c)
{
    const struct snapshots *s = c->snapshots;
    return snapshots_limit_log(s, cluster_applied_by_all(c, s->quiet), s->keep);
}

/* The same for the log in memory, from which the leader sends entries. */
static uint64_t cluster_first_in_memory(const struct cluster *c)
{
    uint64_t first = cluster_first_on_disk(c), bytes = RETURNING_FACTOR * c->snapshots->keep;
    struct formation_member m;
    for (size_t i = 0; c->leading && cluster_member_at(c, i, &m); i++) {
        if (cluster_offers_is_returning(c, m.id, bytes)) {
            uint64_t needed = snapshots_limit_log(c->snapshots, cluster_report_of(c, m.id)->applied,
                                                  bytes);
            first = needed < first ? needed : first;
        }
    }
    return first;
}

void cluster_snapshot_count(struct cluster *c, size_t n, const struct state_effect *effect)
{
    struct snapshots *s = c->snapshots;
    if (effect->purge || effect->reset || effect->cut) {
        /* a snapshot is due at once, because the last manifest names bytes that are gone */
        s->bytes_since += s->every;
        s->manifest_old = true;
    }
    n = n < WAL_BLOCK ? WAL_BLOCK : n;
    s->entries_since++;
    s->bytes_since += n;
    s->bytes_total += n;
    if (effect->quiet) {
        env_log(c->loop, ENV_DEBUG, "raft: dropping the log, because little is being written");
        s->quiet = true;
        s->bytes_at_quiet = s->bytes_total;
    }
    /* A node whose log is damaged knows only the members in its snapshot. */
    s->configuration_old = s->configuration_old || effect->configures ||
                           effect->head.kind == ENTRY_MEMBER;
    bool due = s->bytes_since >= s->every || s->quiet || rio_health(c->rio) == LOG_REWRITING ||
               (s->configuration_old && effect->head.kind == ENTRY_NOOP) ||
               (s->in_memory && !cluster_in_large_transaction(c));
    if (due && !cluster_change_is_open(c) && !core_takes_snapshot(c->core)) {
        core_snapshot_after(c->core, 1);
    }
}

/* Returns how many entries stay in the log before the snapshot that is being taken now: about half
 * of those since the last snapshot, or all from `first` on if a member is slow. The last entry that
 * such a member has stays too, because the next append to it names the term of that entry. */
static unsigned cluster_trailing(const struct cluster *c, uint64_t first)
{
    uint64_t trailing = c->snapshots->quiet ? 0 : c->snapshots->entries_since / 2,
             applied = core_applied(c->core), behind = first < applied ? applied - first + 1 : 1;
    trailing = trailing > behind ? trailing : behind;
    return trailing > INT_MAX ? INT_MAX : (unsigned)trailing;
}

/* Notes how large the log is at the snapshot that is being taken now. */
static void cluster_mark_snapshot(struct cluster *c)
{
    struct snapshots *s = c->snapshots;
    s->marks[s->n_marks % KEEP_MARKS].index = c->state->index;
    s->marks[s->n_marks % KEEP_MARKS].bytes = s->bytes_total;
    s->n_marks++;
    s->bytes_since = s->entries_since = 0;
}

/* A stored snapshot syncs the binlog file, so each byte goes to the disk a second time. During a
 * large transaction that would take half of the disk from the log, for which all commits wait. */
static bool cluster_snapshot_can_wait(const struct cluster *c)
{
    const struct snapshots *s = c->snapshots;
    return cluster_in_large_transaction(c) && s->in_memory < IN_MEMORY_MAX && !s->manifest_old &&
           rio_health(c->rio) != LOG_REWRITING;
}

int cluster_snapshot_take(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct cluster *c = fsm->data;
    struct buf b;
    core_snapshot_after(c->core, UINT_MAX);
    if (cluster_change_is_open(c) || core_stored(c->core) < core_applied(c->core)) {
        return RAFT_BUSY; /* libraft asks again after the next entry that it applies */
    }
    /* This setting must not change while the snapshot is being stored. */
    core_set_trailing(c->core, cluster_trailing(c, cluster_first_in_memory(c)));
    rio_keep_on_disk(c->rio, cluster_trailing(c, cluster_first_on_disk(c)));
    cluster_mark_snapshot(c);
    bool in_memory = cluster_snapshot_can_wait(c);
    c->snapshots->in_memory = in_memory ? c->snapshots->in_memory + 1 : 0;
    rio_snapshot_kind(c->rio, in_memory             ? RIO_SNAPSHOT_IN_MEMORY
                              : c->snapshots->quiet ? RIO_SNAPSHOT_QUIET
                                                    : RIO_SNAPSHOT_USUAL);
    c->snapshots->manifest_old = c->snapshots->quiet = false;
    c->snapshots->configuration_old = c->snapshots->configuration_old && in_memory;
    buf_init(&b, SNAPSHOT_DATA_MAX);
    state_encode(c->state, &b);
    *bufs = raft_malloc(sizeof **bufs);
    if (b.err || !*bufs) {
        /* the next attempt comes when the log has grown by snapshot_bytes again */
        env_log(c->loop, ENV_ERROR, "raft: cannot take a snapshot, so the log is not compacted: %s",
                err_text(b.err ? b.err : E_NOMEM));
        raft_free(*bufs);
        buf_free(&b);
        return RAFT_BUSY;
    }
    /* libraft frees the data (raft_free is free()) */
    (*bufs)[0] = (struct raft_buffer){.base = b.data, .len = b.len};
    *n_bufs = 1;
    return 0;
}

int cluster_snapshot_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    struct cluster *c = fsm->data;
    struct state *state;
    struct cur cur = cur_of(buf->base, buf->len);
    int rv = state_decode(&cur, &state);
    if (rv) {
        env_fatal(c->loop, "cannot read the manifest in the snapshot: %s; this node stops",
                  err_text(rv));
    }
    state_free(c->state);
    c->state = state;
    raft_free(buf->base);
    c->snapshots->bytes_since = c->snapshots->entries_since = 0;
    cluster_fetch_restored(c);
    return 0;
}
