/* workaround.c: changes or holds back Raft messages that libraft would handle unsafely.
 *
 * Each rule is a separate function, apart from sending and receiving, so that it can be tested and
 * disabled individually (protocol/base/mutation.h). */
#include "raft/core/workaround.h"

#include "protocol/base/mutation.h"
#include "raft/core/message.h"

#include "protocol/base/check.h"

#include <stdio.h>
#include <string.h>

/* While this node fetches the files of a leader's snapshot, that leader hears at most one
 * refusal of an append in this time. */
constexpr struct duration REFUSE_TIME = MILLISECONDS(500);

/* Puts our term into the refusal of a pre-vote whose term is older. libraft repeats the candidate's
 * own term there, so the candidate would never learn the newer one.
 *
 * Example: n1 has the longest log and is in term 6. n3 is in term 8, after failed elections. n1
 * asks for term 7 and hears "7". It asks for term 7 again, forever. n3 is not elected either,
 * because its log is shorter. */
static void workaround_tell_newer_term(const struct workaround *g,
                                       struct raft_request_vote_result *result)
{
    if (result->pre_vote && !result->vote_granted && result->term < core_term(g->core) &&
        !MUTATED(PRE_VOTE)) {
        result->term = core_term(g->core);
    }
}

/* Cuts an append before a change of members, for two reasons.
 *
 * 1. The change must be on the leader's disk first. Example: n1 and n2 are the voters. n1 demotes
 * n2. n2 stores that, and n1 loses power before its own disk has it. By its log n1 needs n2's vote.
 * n2 refuses, because n1's log is shorter. n2 cannot be elected either: by its own log it is a
 * standby. There is never a leader again.
 *
 * 2. The change must be the first entry of its message. Example: entry 30 has events, entry 31 is a
 * change, and both come in one message. libraft notes the change as entry 30 and waits forever for
 * "its" commit. No other change is ever possible. */
static void workaround_cut_before_change(const struct workaround *g, struct raft_append_entries *a)
{
    for (unsigned i = 0; i < a->n_entries; i++) {
        bool unsafe = a->prev_log_index + 1 + i > core_stored(g->core) && !MUTATED(CHANGE_FIRST);
        if (a->entries[i].type == RAFT_CHANGE && (unsafe || (i && !MUTATED(CHANGE_ALONE)))) {
            a->n_entries = i;
        }
    }
}

/* While this node fetches the files of a leader's snapshot, refusing an append would only make the
 * leader offer the same snapshot again. So the leader gets an answer without the refusal, as a sign
 * of life. But if its offer has become useless, this node needs a new one, and the leader's libraft
 * makes one only after a refusal. So one refusal in REFUSE_TIME is passed on. */
static void workaround_refuse_seldom(struct workaround *g, struct raft_message *m)
{
    struct raft_append_entries_result *result = &m->append_entries_result;
    uint64_t now = core_now(g->core);
    CHECK(now >= g->refused_at); /* rio_start_election moves libraft's clock, but only forward */
    if (!result->rejected || m->server_id != g->fetch_leader || result->term != g->fetch_term) {
        return;
    }
    if (now >= g->refused_at + duration_ms(REFUSE_TIME) && !MUTATED(OFFER_AGAIN)) {
        g->refused_at = now;
    } else {
        result->rejected = 0;
        result->last_log_index = 0;
    }
}

void workaround_send(struct workaround *g, struct raft_message *m)
{
    switch (m->type) {
    case RAFT_REQUEST_VOTE_RESULT: workaround_tell_newer_term(g, &m->request_vote_result); break;
    case RAFT_APPEND_ENTRIES: workaround_cut_before_change(g, &m->append_entries); break;
    case RAFT_APPEND_ENTRIES_RESULT: workaround_refuse_seldom(g, m); break;
    default: break;
    }
}

/* ---- results that wait for the leader's own disk ---- */

/* On the leader: when a member says that it has stored entries, libraft hears of that only as far
 * as our own disk has the entries too. The member's whole answer is held until our disk has caught
 * up.
 *
 * Example: n2 and n3 have stored entry 20. n1 leads and is still writing it. libraft would apply
 * entry 20 on n1. If n1 then lost power, its binlog files would have an entry that is missing in
 * its log. */
static void workaround_hold_result(struct workaround *g, struct raft_message *m)
{
    struct raft_append_entries_result *result = &m->append_entries_result;
    uint64_t stored = core_stored(g->core);
    struct workaround_held *place = nullptr;
    if (!core_leads(g->core) || result->rejected || result->term != core_term(g->core) ||
        result->last_log_index <= stored || MUTATED(OWN_DISK)) {
        return;
    }
    for (size_t i = 0; i < WORKAROUND_PEERS && (!place || place->id != m->server_id); i++) {
        if (g->held[i].id == m->server_id || (!g->held[i].id && !place)) {
            place = &g->held[i];
        }
    }
    if (place) {
        place->id = m->server_id;
        place->result = *result;
        snprintf(place->address, sizeof place->address, "%s", m->server_address);
    }
    result->last_log_index = stored;
}

bool workaround_release(struct workaround *g, struct raft_message *m)
{
    for (size_t i = 0; i < WORKAROUND_PEERS; i++) {
        struct workaround_held *held = &g->held[i];
        bool stale = !core_leads(g->core) || held->result.term != core_term(g->core);
        if (held->id && stale) {
            held->id = 0;
        } else if (held->id && held->result.last_log_index <= core_stored(g->core)) {
            *m = (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
                                       .server_id = held->id,
                                       .server_address = held->address};
            m->append_entries_result = held->result;
            held->id = 0;
            return true;
        }
    }
    return false;
}

/* ---- messages to libraft ---- */

/* Leaves out the entries that are committed here: every leader has the same ones.
 *
 * Example: n2 has committed up to entry 120 and compacted its log up to 100. A new leader sends
 * entries from 90 on. libraft cannot compare them with the log and refuses. The leader goes back
 * step by step, and in the end offers a snapshot to a node that lacks nothing. */
static void workaround_skip_committed(struct workaround *g, struct raft_message *m)
{
    struct raft_append_entries *a = &m->append_entries;
    uint64_t commit = core_commit(g->core);
    if (a->term < core_term(g->core) || a->prev_log_index >= commit || MUTATED(COMPACTED)) {
        return;
    }
    uint64_t known = commit - a->prev_log_index;
    if (known < a->n_entries) {
        a->prev_log_index = commit;
        a->prev_log_term = a->entries[known - 1].term;
        a->n_entries -= (unsigned)known;
        memmove(a->entries, a->entries + known, a->n_entries * sizeof *a->entries);
        return;
    }
    /* No entry is left: pass on an empty append as a sign of life. libraft answers that it has the
     * log up to prev_log_index + n_entries, so set prev_log_index to our commit index. */
    message_raft_free(m);
    a->entries = nullptr;
    a->n_entries = 0;
    a->prev_log_index = commit;
    a->prev_log_term = g->term_at(g->log, commit);
}

/* When a change of members arrives, notes the one before it as committed: a leader begins no change
 * before the last one is committed. This is certain only if our log equals the leader's up to
 * there.
 *
 * Example: entry 40 makes n4 a standby and is committed. n4 has stored it, but has not heard of the
 * commit. Then entry 44 comes, which removes n2, and a new leader takes entry 44 back. libraft can
 * take back only one change. It would return to the members before entry 40. */
static void workaround_settle_change(const struct workaround *g,
                                     const struct raft_append_entries *a)
{
    uint64_t open = core_uncommitted_change(g->core);
    /* a change of members is always the first entry of a message: see workaround_cut_before_change
     */
    bool changes = a->n_entries && a->entries[0].type == RAFT_CHANGE;
    if (changes && open && open <= a->prev_log_index && a->term >= core_term(g->core) &&
        g->term_at(g->log, a->prev_log_index) == a->prev_log_term && !MUTATED(CHANGE_OPEN)) {
        core_commit_change(g->core);
    }
}

/* Limits the commit index that libraft hears of, for two reasons.
 *
 * 1. libraft applies committed entries even if they are not on our disk yet. After a power loss the
 * binlog files would be ahead of the log from which they are restored.
 *
 * 2. libraft lowers its commit index to the end of a shorter message. Example: n2 has committed
 * entry 10, and a message comes that ends at entry 5. A snapshot taken now is labelled 5 and has
 * the state at 10. After a restart entries 6 to 10 are applied twice. So such a message tells
 * libraft of no commit. */
static void workaround_limit_commit(const struct workaround *g, struct raft_append_entries *a)
{
    uint64_t end = a->prev_log_index + a->n_entries;
    if (a->leader_commit > core_stored(g->core) && !MUTATED(OWN_DISK)) {
        a->leader_commit = core_stored(g->core);
    }
    if (MUTATED(SERVE_TAIL)) {
        a->leader_commit = core_stored(g->core);
    }
    if (end < core_commit(g->core) && !MUTATED(COMMIT_BACK)) {
        a->leader_commit = 0;
    }
}

/* On the leader: a refusal must not take libraft back behind what the member has acknowledged. An
 * assertion would end the process.
 *
 * Example: n2 has acknowledged entry 90, and is installing a snapshot at 139. Until that is done,
 * it does not find entry 90, and refuses a heartbeat with "my log ends at 89". */
static void workaround_keep_match(const struct workaround *g, struct raft_message *m)
{
    struct raft_append_entries_result *result = &m->append_entries_result;
    uint64_t match = result->rejected ? core_match(g->core, m->server_id) : 0;
    if (result->last_log_index >= match || MUTATED(KEEP_MATCH)) {
        return;
    }
    if (result->rejected > match) {
        result->last_log_index = match;
    } else { /* only a sign of life */
        result->rejected = result->last_log_index = 0;
    }
}

void workaround_receive(struct workaround *g, struct raft_message *m)
{
    if (m->type == RAFT_APPEND_ENTRIES) {
        workaround_skip_committed(g, m);
        workaround_settle_change(g, &m->append_entries);
        workaround_limit_commit(g, &m->append_entries);
    } else if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
        workaround_keep_match(g, m);
        workaround_hold_result(g, m);
    }
}
