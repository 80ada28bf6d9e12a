/* cluster_check.c: checks what must always hold, whatever happens to the cluster.
 *
 * After each event:
 * - An entry that a node considers committed is on a majority of the disks.
 * - A term has at most one leader.
 * - The term of a node never decreases, and its vote in a term never changes, not even after a
 *   crash.
 * - A new leader has everything that was ever acknowledged, or received by a replica.
 * - The GTID state of a node is that of the transactions that it has applied.
 *
 * At each acknowledgement: a majority of the disks has the transaction.
 *
 * At each write to a binlog file: the source's file has the same bytes at the same place. From time
 * to time, and at the end, whole files are compared.
 *
 * The source and the replicas check themselves what they receive. */
#include "tests/sim/cluster_world.h"
#include "tests/sim/node_sim.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"
#include "raft/fetch/fetch.h"
#include "raft/core/io_impl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* IN_USE_OFFSET: place of the in-use bit in a binlog file. PENDING_MORE: maximum size of a message,
 * bytes. */
constexpr int IN_USE_OFFSET = EVENT_MAGIC_SIZE + 17;
constexpr int PENDING_MORE = 4 << 20;

#define BINLOGS "/data/binlog/1/"
/* what arrives now was sent at least this long ago */
constexpr struct duration LEAST_LATENCY = MICROSECONDS(50);

/* ---- after each event ---- */

/* Returns how many of the source's transactions are in the node's state. */
static size_t check_count_held(const struct world *w, const struct cluster *cluster)
{
    const struct state_file *newest = state_file(cluster_state(cluster));
    size_t file;
    if (!newest || !history_find(w->history, newest->name, &file)) {
        return 0;
    }
    return history_txns_before(w->history, file, cluster_state(cluster)->boundary);
}

static void check_new_leader(struct world *w, struct world_node *node)
{
    size_t held = check_count_held(w, node->cluster), acked = source_sim_acked(w->source), seen = 0;
    w->elections++;
    for (unsigned i = 0; i < w->n_replicas; i++) {
        size_t n = replica_sim_seen(w->replicas[i]);
        seen = n > seen ? n : seen;
    }
    if (held < acked) {
        sim_fail(w->sim,
                 "lost: %zu transactions were acknowledged, %s leads in term %" PRIu64 " with %zu",
                 acked, sim_host_name(node->host), cluster_term(node->cluster), held);
    }
    if (held < seen) {
        sim_fail(w->sim,
                 "lost: a replica has seen %zu transactions, %s leads in term %" PRIu64 " with %zu",
                 seen, sim_host_name(node->host), cluster_term(node->cluster), held);
    }
}

static void check_term(struct world *w, struct world_node *node)
{
    const struct raft *raft = &node->cluster->core->raft;
    uint64_t term = raft->current_term, id = node->id;
    if (term < node->term) {
        sim_fail(w->sim, "%s has forgotten its term: %" PRIu64 " after %" PRIu64,
                 sim_host_name(node->host), term, node->term);
    }
    if (term == node->term && node->vote && raft->voted_for != node->vote) {
        sim_fail(w->sim, "%s has voted twice in term %" PRIu64 ": for %" PRIu64 ", and %llu",
                 sim_host_name(node->host), term, node->vote, raft->voted_for);
    }
    const struct rio *rio = node->cluster->rio;
    bool stored = rio->stored_ballot.term == term && rio->stored_ballot.id == raft->voted_for;
    if (stored &&
        time_le(sim_env_clock(sim_process_env(sim_host_process(node->host))), sim_now(w->sim))) {
        /* Otherwise no other node can know of this term or vote yet, and a crash may undo it. */
        node->term = term;
        node->vote = raft->voted_for;
    }
    if (raft->state == RAFT_LEADER && term < WORLD_TERMS) {
        if (w->leaders[term] &&
            (w->leaders[term] != id || w->leader_numbers[term] != node->number)) {
            sim_fail(w->sim,
                     "two leaders in term %" PRIu64 ": nodes %" PRIu64 " (node%zu) and %" PRIu64
                     " (node%zu)",
                     term, w->leaders[term], w->leader_numbers[term] + 1, id, node->number + 1);
        }
        w->leaders[term] = id;
        w->leader_numbers[term] = node->number;
    }
}

/* A node must take a snapshot only if it needs one: if the leader's log does not reach back to the
 * last entry that the leader knows the node to have. (That entry is needed too, because its term is
 * sent before the next entry.)
 *
 * The offer of a snapshot may be older than what the leader knows now, and a cut may have delayed
 * it. So a fetch counts as needless only if the log had reached back far enough for 2 s when the
 * fetch began. */
static void check_fetch_was_needed(struct world *w, struct world_node *node, bool installed)
{
    const struct world_node *leader = world_leader(w);
    const struct raft_server *s =
        leader ? configuration_find(&leader->cluster->core->raft.configuration, node->id) : nullptr;
    uint64_t known = s ? rio_matched(leader->cluster->rio, s->id, s->address) : 0;
    bool fetches = fetch_progress(node->cluster->fetch).active;
    if (!known || leader == node || !node->committed || leader->cluster->rio->first_index > known) {
        node->reached_since = DURATION_ZERO;
    } else if (!time_is_set(node->reached_since)) {
        node->reached_since = sim_now(w->sim);
    }
    /* node->needless is set only here, and also applies to newer snapshots that are offered during
     * the fetch */
    if (fetches && !node->fetches) {
        struct duration since = time_max(node->reached_since, w->connected_at);
        node->needless = time_is_set(node->reached_since) &&
                                 time_gt(time_sub(sim_now(w->sim), since), SECONDS(2))
                             ? node->committed
                             : 0;
    }
    node->fetches = fetches;
    if (installed && node->needless) {
        sim_fail(w->sim,
                 "%s takes a snapshot, but when it began to fetch it had entry %" PRIu64
                 ", and the leader's log began with entry %" PRIu64,
                 sim_host_name(node->host), node->needless, leader->cluster->rio->first_index);
    }
}

/* Notices that the leader's snapshot has replaced the node's log. */
static void check_installed(struct world *w, struct world_node *node)
{
    const struct snapshot *s = rio_snapshot(node->cluster->rio);
    bool installed = s && s->replaces_log && s->index != node->installed;
    if (!w->members) {
        check_fetch_was_needed(w, node, installed);
    }
    if (s && s->replaces_log) {
        ledger_installed(w->ledger, node->number, s->index, s->term);
        w->installs += installed;
        node->installed = s->index;
    }
}

/* Checks an entry that libraft considers committed: a majority of the disks must have it. A leader
 * may conclude this by counting only for entries of its own term. */
static void check_commit(struct world *w, struct world_node *node)
{
    const struct raft *raft = &node->cluster->core->raft;
    uint64_t index = raft->commit_index, term = ledger_term(w->ledger, node->number, index);
    if (index <= node->committed) {
        return;
    }
    /* After a start, libraft takes the entries in the snapshot for committed. They were checked
     * before. */
    bool first = node->committed == 0;
    node->committed = index;
    if (first) {
        return;
    }
    if (!term || !ledger_has_entry(w->ledger, index, term)) {
        sim_fail(w->sim,
                 "%s, %s in term %llu, takes entry %" PRIu64 " of term %" PRIu64
                 " for committed: no majority of disks has it",
                 sim_host_name(node->host), raft->state == RAFT_LEADER ? "leader" : "no leader",
                 raft->current_term, index, term);
    }
    if (raft->state == RAFT_LEADER && term != raft->current_term) {
        sim_fail(w->sim,
                 "%s commits entry %" PRIu64 " of term %" PRIu64 " by counting in term %llu",
                 sim_host_name(node->host), index, term, raft->current_term);
    }
}

/* A follower must not become a candidate while it writes entries, because libraft would miss a
 * change of members among them. */
static void check_candidate(struct world *w, struct world_node *node)
{
    const struct raft *raft = &node->cluster->core->raft;
    if (node->state == RAFT_FOLLOWER && raft->state == RAFT_CANDIDATE &&
        raft_last_index((struct raft *)(uintptr_t)raft) > raft->last_stored) {
        sim_fail(w->sim, "%s becomes candidate in term %llu while entries are being written",
                 sim_host_name(node->host), raft->current_term);
    }
    node->state = raft->state;
}

/* Checks that the GTID state of a node is that of the transactions that it holds. This is done
 * whenever the node has applied something. */
static void check_gtids(struct world *w, struct world_node *node)
{
    const struct state *state = cluster_state(node->cluster);
    if (state->index == node->index) {
        return;
    }
    node->index = state->index;
    size_t n = check_count_held(w, node->cluster);
    if (!node->counted || n < node->n_counted) {
        /* the node has started with an empty disk, or has taken a snapshot from another member */
        gtid_set_free(node->counted);
        node->counted = gtid_set_new(w->history->flavour);
        node->n_counted = 0;
    }
    while (node->n_counted < n) {
        CHECK(!gtid_set_add(node->counted, &w->history->txns[node->n_counted++].gtid));
    }
    if (state->executed && !gtid_set_equal(node->counted, state->executed)) {
        struct buf a, b;
        buf_init(&a, 4096);
        buf_init(&b, 4096);
        gtid_set_print(state->executed, &a);
        gtid_set_print(node->counted, &b);
        sim_fail(w->sim, "%s: the GTID state is %.200s, but its %zu transactions are %.200s",
                 sim_host_name(node->host), buf_cstr(&a), n, buf_cstr(&b));
        buf_free(&a);
        buf_free(&b);
    }
}

static bool check_same_members(const struct raft_configuration *a,
                               const struct raft_configuration *b)
{
    bool same = a->n == b->n;
    for (unsigned i = 0; i < a->n && same; i++) {
        same = a->servers[i].id == b->servers[i].id && a->servers[i].role == b->servers[i].role &&
               !strcmp(a->servers[i].address, b->servers[i].address);
    }
    return same;
}

/* A leader must not begin a change of members before the first entry of its term is committed. */
static void check_change(struct world *w, struct world_node *node)
{
    const struct raft *raft = &node->cluster->core->raft;
    uint64_t change = raft->configuration_uncommitted_index;
    if (change && raft->state == RAFT_LEADER && !cluster_leading(node->cluster) &&
        ledger_term(w->ledger, node->number, change) == raft->current_term) {
        sim_fail(w->sim,
                 "%s begins a change of members in term %llu before its first entry is committed",
                 sim_host_name(node->host), raft->current_term);
    }
}

/* Reads the members from the last change in the node's log, committed or not. If there is none,
 * reads them from its snapshot. Returns the index of the change; 0: there is none. */
static uint64_t check_read_members(const struct rio *rio, struct raft_configuration *members)
{
    const struct rio_change *last = rio->n_changes ? &rio->changes[rio->n_changes - 1] : nullptr;
    raft_configuration_init(members);
    if (last) {
        return configuration_decode(last->data, last->n, members) ? 0 : last->index;
    }
    configuration_copy(members, &rio->snapshot.members);
    return rio->has_snapshot ? rio->snapshot.configuration_index : 0;
}

/* A member must use the last change of members in its log, and the one before it if the last one is
 * taken back. (libraft hears of a change when its entry has been written.) */
static void check_own_members(struct world *w, struct world_node *node)
{
    struct raft *raft = &node->cluster->core->raft;
    const struct rio *rio = node->cluster->rio;
    const struct rio_change *last = rio->n_changes ? &rio->changes[rio->n_changes - 1] : nullptr;
    const void *data = last ? last->data : nullptr;
    uint64_t index = last ? last->index : rio->has_snapshot ? rio->snapshot.configuration_index : 0;
    struct raft_configuration logged;
    if (raft->state == RAFT_UNAVAILABLE || rio_writing(rio) || rio->put.busy ||
        raft->last_stored != raft_last_index(raft) ||
        (index == node->change && data == node->change_data)) {
        return;
    }
    node->change = index;
    node->change_data = data;
    index = check_read_members(rio, &logged);
    if (index && !check_same_members(&raft->configuration, &logged)) {
        sim_fail(w->sim,
                 "%s goes by other members than those of entry %" PRIu64
                 ", the last change in its log",
                 sim_host_name(node->host), index);
    }
    raft_configuration_close(&logged);
}

/* When PEERS_PENDING_MAX bytes wait for a peer, nothing more is accepted for it. So at most this
 * limit and one message are pending. */
static void check_pending(struct world *w, const struct world_node *node)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        size_t n = i == node->number ? 0 : peers_pending(node->cluster->peers, i + 1);
        if (n > PEERS_PENDING_MAX + PENDING_MORE) {
            sim_fail(w->sim, "%s: %zu bytes are on their way to node%u, which does not take them",
                     sim_host_name(node->host), n, i + 1);
        }
    }
}

bool cluster_check_raft(struct world *w, struct world_node *node)
{
    if (!node->cluster || !sim_host_process(node->host) || !cluster_formed(node->cluster)) {
        return false;
    }
    check_term(w, node);
    check_installed(w, node);
    check_commit(w, node);
    check_candidate(w, node);
    check_change(w, node);
    check_own_members(w, node);
    check_pending(w, node);
    return true;
}

void cluster_check_step(struct world *w)
{
    if (w->members) {
        cluster_check_members(w);
    }
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct world_node *node = &w->nodes[i];
        if (!cluster_check_raft(w, node)) {
            continue;
        }
        check_gtids(w, node);
        bool leads = cluster_leading(node->cluster);
        if (leads && !node->led) {
            check_new_leader(w, node);
        }
        node->led = leads;
    }
}

/* ---- at each acknowledgement ---- */

void cluster_check_ack(void *arg, size_t txns, const char *how)
{
    struct world *w = arg;
    const struct history_txn *t = txns ? &w->history->txns[txns - 1] : nullptr;
    struct duration sent = time_gt(sim_now(w->sim), LEAST_LATENCY)
                               ? time_sub(sim_now(w->sim), LEAST_LATENCY)
                               : DURATION_ZERO;
    if (t && !ledger_has(w->ledger, t->file, t->end, sent)) {
        char text[600];
        ledger_print(w->ledger, t->file, t->end, text, sizeof text);
        sim_fail(w->sim,
                 "transaction %zu (%s %" PRIu64
                 ") is acknowledged by %s, and no majority of disks holds it: %s",
                 txns, w->history->files[t->file]->name, t->end, how, text);
    }
    if (txns > w->acked) {
        struct duration pause = time_sub(sim_now(w->sim), w->acked_at);
        w->longest_pause = time_max(pause, w->longest_pause);
        w->acked_at = sim_now(w->sim);
        w->acked = txns;
    }
}

/* ---- files ---- */

/* The files of node and source may differ in the in-use bit, which is always 0 on a node. *where:
 * the first difference. */
static bool check_same_bytes(const struct history_file *truth, size_t from, const uint8_t *mine,
                             size_t n, size_t *where)
{
    if (from > truth->bytes.len || n > truth->bytes.len - from) {
        *where = truth->bytes.len;
        return false;
    }
    if (!n || !memcmp(mine, truth->bytes.data + from, n)) {
        return true;
    }
    for (size_t k = 0; k < n; k++) {
        *where = from + k;
        if (*where == IN_USE_OFFSET + 1 && !memcmp(mine + k, truth->bytes.data + *where, n - k)) {
            return true;
        }
        if (mine[k] != (*where == IN_USE_OFFSET ? truth->bytes.data[*where] & 0xfe
                                                : truth->bytes.data[*where])) {
            return false;
        }
    }
    return true;
}

void cluster_check_write(struct world *w, struct sim_host *host, const char *path, const void *data,
                         size_t n, uint64_t at)
{
    const size_t dir = sizeof BINLOGS - 1;
    size_t file, where = 0;
    if (strncmp(path, BINLOGS, dir) != 0 || !history_find(w->history, path + dir, &file)) {
        return;
    }
    w->writes++;
    if (!check_same_bytes(w->history->files[file], (size_t)at, data, n, &where)) {
        sim_fail(w->sim,
                 "%s writes %zu bytes at %" PRIu64 " of %s: from %zu on the source has others",
                 sim_host_name(host), n, at, path, where);
    }
}

/* Compares a node's file with the source's. The bytes before *from were compared earlier. */
static bool check_same_file(struct world *w, struct world_node *node, size_t i, size_t *from,
                            bool whole, struct errmsg *em)
{
    const struct history_file *truth = w->history->files[i];
    char path[128];
    struct buf mine;
    size_t n = truth->bytes.len;
    uint64_t size = 0;
    buf_init(&mine, (size_t)1 << 32);
    snprintf(path, sizeof path, BINLOGS "%s", truth->name);
    int rv = sim_host_read_part(node->host, path, *from, false, &mine, &size);
    if (rv == E_NOTFOUND && !whole) {
        return true;
    }
    if (rv || size > n || (whole && size < n)) {
        rv = err_set(em, E_CORRUPT, "%s has %" PRIu64 " bytes, the source's %zu", path, size, n);
    }
    size_t where = 0;
    if (!rv && !check_same_bytes(truth, *from, mine.data, mine.len, &where)) {
        rv = err_set(em, E_CORRUPT, "%s differs from the source's file at %zu", path, where);
    }
    *from = (size_t)size;
    buf_free(&mine);
    return rv == 0;
}

bool cluster_files_are_whole(struct world *w, size_t i, struct errmsg *em)
{
    for (size_t k = sim_oldest_file(w->nodes[i].host, w->history); k < w->history->n_files; k++) {
        size_t from = 0;
        if (!check_same_file(w, &w->nodes[i], k, &from, true, em)) {
            return false;
        }
    }
    return true;
}

/* Returns how many of the source's files belong to the node's state. After a loss of power there
 * may be later files that are in no checkpoint. The node's next start removes them. */
static size_t check_count_files(const struct world *w, const struct world_node *node)
{
    const struct state_file *newest = node->cluster ? state_file(cluster_state(node->cluster))
                                                    : nullptr;
    size_t file;
    return newest && history_find(w->history, newest->name, &file) ? file + 1 : 0;
}

/* Compares the files of all nodes with the source's. So it also proves that no two nodes differ. */
void cluster_check_files(struct world *w)
{
    w->checks++;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct world_node *node = &w->nodes[i];
        struct errmsg em;
        if (node->n_checked < w->history->n_files) {
            node->checked = mem_grow(node->checked, w->history->n_files, sizeof *node->checked);
            memset(node->checked + node->n_checked, 0,
                   (w->history->n_files - node->n_checked) * sizeof *node->checked);
            node->n_checked = w->history->n_files;
        }
        for (size_t k = 0; k < check_count_files(w, node); k++) {
            /* A node cuts what a loss of power has left over when it starts. So its files never
             * have more than the source's. */
            if (!check_same_file(w, node, k, &node->checked[k], false, &em)) {
                sim_fail(w->sim, "%s: %s", sim_host_name(node->host), em.text);
            }
        }
    }
}
