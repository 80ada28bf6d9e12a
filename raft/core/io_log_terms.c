/* io_log_terms.c: what raft_io itself remembers of the log: where each term begins, and the
 * membership changes.
 *
 * A leader's entries are compared with these terms before libraft gets them. If the leader and this
 * node have different entries at some index, ours was never committed by the cluster, and libraft
 * replaces it. But if ours is committed here, the cluster has lost commits, and this node exits.
 *
 * The membership changes show at startup whether this node is the only voter. */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/configuration.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* clang-format off */
#define MSG_ENTRY_CONTRADICTS \
    "raft: the leader of term %llu sent an entry %llu that contradicts the one committed here; this node stops. Start it again: it will save the commits that the cluster lacks, and raise an alarm"
/* clang-format on */

void rio_log_free(struct rio *rio)
{
    for (size_t i = 0; i < rio->n_changes; i++) {
        mem_free(rio->changes[i].data);
    }
    mem_free(rio->changes);
    mem_free(rio->terms);
    rio->changes = nullptr;
    rio->terms = nullptr;
    rio->n_changes = rio->n_terms = 0;
}

void rio_log_append(struct rio *rio, uint64_t index, uint64_t term, unsigned short type,
                    const void *data, size_t n)
{
    if (!rio->n_terms || rio->terms[rio->n_terms - 1].term != term) {
        rio->terms = mem_grow(rio->terms, rio->n_terms + 1, sizeof *rio->terms);
        rio->terms[rio->n_terms++] = (struct rio_term){.first = index, .term = term};
    }
    if (type == RAFT_CHANGE) {
        rio->changes = mem_grow(rio->changes, rio->n_changes + 1, sizeof *rio->changes);
        rio->changes[rio->n_changes++] =
            (struct rio_change){.index = index, .data = mem_dup(data, n), .n = n};
    }
}

void rio_log_truncate(struct rio *rio, uint64_t index)
{
    while (rio->n_terms && rio->terms[rio->n_terms - 1].first >= index) {
        rio->n_terms--;
    }
    while (rio->n_changes && rio->changes[rio->n_changes - 1].index >= index) {
        mem_free(rio->changes[--rio->n_changes].data);
    }
}

/* Forgets the terms and changes up to `index`, because a snapshot covers them. The term of entry
 * `index` itself is kept: the next append of a leader names it. */
void rio_log_covered(struct rio *rio, uint64_t index)
{
    size_t terms = 0, changes = 0;
    while (terms + 1 < rio->n_terms && rio->terms[terms + 1].first <= index) {
        terms++;
    }
    while (changes < rio->n_changes && rio->changes[changes].index <= index) {
        mem_free(rio->changes[changes++].data);
    }
    rio->n_terms -= terms;
    rio->n_changes -= changes;
    if (terms) {
        memmove(rio->terms, rio->terms + terms, rio->n_terms * sizeof *rio->terms);
    }
    if (changes) {
        memmove(rio->changes, rio->changes + changes, rio->n_changes * sizeof *rio->changes);
    }
}

/* The term of entry `index`; 0: the entry is not in the log. */
uint64_t rio_term_at(const void *log, uint64_t index)
{
    const struct rio *rio = log;
    size_t i = rio->n_terms;
    while (i && rio->terms[i - 1].first > index) {
        i--;
    }
    return i && index < rio->next_index ? rio->terms[i - 1].term : 0;
}

/* Index of the first entry of ours for which the leader has a different one, as far as libraft will
 * compare them; 0: none. */
static uint64_t rio_find_contradiction(const struct rio *rio, const struct raft_append_entries *a)
{
    const struct core *core = core_of(&rio->io);
    uint64_t before = rio_term_at(rio, a->prev_log_index);
    if (a->term < core_term(core)) {
        return 0;
    }
    if (a->prev_log_index && before != a->prev_log_term) {
        /* libraft refuses this append. But committed entries are the same for all leaders. So if
         * ours is committed, this leader contradicts it. */
        return before && a->prev_log_index <= core_commit(core) ? a->prev_log_index : 0;
    }
    for (unsigned i = 0; i < a->n_entries; i++) {
        uint64_t index = a->prev_log_index + 1 + i, ours = rio_term_at(rio, index);
        if (!ours || ours != a->entries[i].term) {
            return ours ? index : 0;
        }
    }
    return 0;
}

bool rio_leads_alone(const struct rio *rio, bool *is_predecessor)
{
    struct raft_configuration changed = {};
    /* the newest configuration, committed or not */
    const struct raft_configuration *newest = &rio->snapshot.members;
    if (rio->n_changes) {
        const struct rio_change *last = &rio->changes[rio->n_changes - 1];
        int rv = configuration_decode(last->data, last->n, &changed);
        CHECK(rv == 0); /* the entry was checked when it came */
        newest = &changed;
    }
    const struct raft_server *self = configuration_find(newest, core_id(core_of(&rio->io)));
    bool alone = self && self->role == RAFT_VOTER && configuration_voters(newest) == 1;
    *is_predecessor = core_is_predecessor_in(core_of(&rio->io), newest);
    raft_configuration_close(&changed);
    return alone;
}

/* Terms only grow along a log. So a leader's entry up to `committed` with a higher term than ours
 * there is a contradiction, even where our log has been compacted. Returns its index, or 0. */
static uint64_t rio_find_newer_term(const struct rio *rio, const struct raft_append_entries *a,
                                    uint64_t committed)
{
    uint64_t ours = rio_term_at(rio, committed);
    for (unsigned i = 0; ours && i <= a->n_entries && a->prev_log_index + i <= committed; i++) {
        if ((i ? a->entries[i - 1].term : a->prev_log_term) > ours) {
            return a->prev_log_index + i;
        }
    }
    return 0;
}

bool rio_contradicts_commit(struct rio *rio, const struct raft_append_entries *a)
{
    const struct core *core = core_of(&rio->io);
    uint64_t durable = rio->store ? store_checkpoint_index(rio->store) : 0;
    uint64_t committed = core_commit(core) > durable ? core_commit(core) : durable;
    if (a->term < core_term(core) || core_installs(core) || MUTATED(DIVERGED)) {
        return false;
    }
    uint64_t from = rio_find_newer_term(rio, a, committed);
    from = from ? from : rio_find_contradiction(rio, a);
    if (!from || from > committed) {
        return false;
    }
    if (from > durable || !rio->handler->diverged) {
        env_fatal(rio->loop, MSG_ENTRY_CONTRADICTS, (unsigned long long)a->term,
                  (unsigned long long)from);
    }
    rio->handler->diverged(rio->owner);
    return true;
}

void rio_check_contradiction(struct rio *rio, struct raft_append_entries *a)
{
    uint64_t from = rio_find_contradiction(rio, a);
    if (from && a->leader_commit >= from) {
        /* our entries from there on are not the ones that the leader has committed */
        a->leader_commit = from - 1;
    }
}
