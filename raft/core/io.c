/* io.c: our `struct raft_io` for libraft.
 *
 * Happy path: libraft's calls go to the parts that do the work: appends and truncations to
 * io_write.c, term and vote to io_vote.c, snapshots to io_snapshot.c.
 * Messages from and to other members pass the workarounds. A TimeoutNow, the last message of a
 * leader transfer, waits until this node has stored all entries.
 *
 * Failures: any disk error terminates the process, on the env where it happened. When raft_io
 * closes, queued writes are canceled, newest first; the other order would make libraft truncate
 * twice. Writes in progress are waited for. */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/configuration.h"
#include "raft/core/message.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

/* Call this after each call of libraft that may have set term or vote. */
static void rio_turned(struct rio *rio)
{
    if (core_leads(core_of(&rio->io))) {
        rio->leader_gone =
            false; /* or a follower that is merely deaf would get the leader's vote */
        rio_knew_leader(rio, rio->ballot.term, core_id(core_of(&rio->io)));
    }
    rio_floor_look(rio);
    rio_start_batch_soon(rio);
    rio->handler->turned(rio->owner);
}

/* ---- other members ---- */

struct finished_send {
    struct env_msg msg;
    struct rio *rio;
    struct raft_io_send *req;
    raft_io_send_cb cb; /* NULL: do not touch `req`, which may have been freed */
};

static void rio_on_sent(struct env_msg *msg)
{
    struct finished_send *sent = CONTAINER_OF(msg, struct finished_send, msg);
    struct rio *rio = sent->rio;
    rio->sends--;
    if (sent->cb) {
        sent->cb(sent->req, rio->closing ? RAFT_CANCELED : 0);
    }
    mem_free(sent);
    if (rio->closing) {
        rio_finish_close(rio);
    }
}

/* Do two addresses of a member name the same data directory? They end with its incarnation. The
 * rest may differ: libraft's configuration keeps the address at which the member has joined. */
static bool is_same_directory(const char *a, const char *b)
{
    const char *x = strrchr(a, '/'), *y = strrchr(b, '/');
    return !strcmp(x ? x : a, y ? y : b);
}

static struct rio_matched *rio_find_matched(const struct rio *rio, uint64_t id, const char *address)
{
    for (size_t i = 0; i < WORKAROUND_PEERS; i++) {
        if (rio->matched[i].id == id && is_same_directory(rio->matched[i].address, address)) {
            return (struct rio_matched *)(uintptr_t)&rio->matched[i];
        }
    }
    return nullptr;
}

static void rio_send_to_member(struct rio *rio, const struct raft_message *m)
{
    struct rio_matched *place = rio_find_matched(rio, m->server_id, m->server_address);
    if (place && m->type == RAFT_APPEND_ENTRIES && rio->matched_term == m->append_entries.term) {
        uint64_t commit = m->append_entries.leader_commit;
        /* A member commits only entries that it has. Count only those as told, so that it is told
         * again when it has the rest. */
        place->told = commit < place->index ? commit : place->index;
    }
    rio->handler->send(rio->owner, m);
}

/* libraft tells a follower of a commit with the next entry or heartbeat, and the follower's
 * replicas wait that long. This sends a heartbeat at once to each member that has the committed
 * entry and has not heard of the commit. It is done only for an entry of our own term. */
void rio_tell_commit(struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    if (!core_leads(core) || rio->closing || !rio->handler->send ||
        rio_term_at(rio, core_commit(core)) != core_term(core)) {
        return;
    }
    for (size_t i = 0; i < WORKAROUND_PEERS && rio->matched_term == core_term(core); i++) {
        struct rio_matched *to = &rio->matched[i];
        if (to->id && to->index >= core_commit(core) && to->told < core_commit(core) &&
            configuration_find(core_members(core), to->id)) {
            struct raft_message m = {
                .type = RAFT_APPEND_ENTRIES, .server_id = to->id, .server_address = to->address};
            m.append_entries = (struct raft_append_entries){.term = core_term(core),
                                                            .prev_log_index = core_commit(core),
                                                            .prev_log_term = core_term(core),
                                                            .leader_commit = core_commit(core)};
            rio_send_to_member(rio, &m);
        }
    }
}

/* libraft sends TimeoutNow when it hears that the successor has the last entry. It does not hear
 * that while this node's own disk lacks the entry (workaround_hold_result).
 *
 * Example: n1's disk hangs while it writes entry 20, which n2 and n3 have. n1 transfers the
 * leadership to n2. Without this message, n2 is never asked to take over. */
void rio_hurry_transfer(struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    const struct raft_server *to = configuration_find(core_members(core), core_successor(core));
    uint64_t last = core_last(core);
    if (to && core_stored(core) < last && rio_matched(rio, to->id, to->address) == last &&
        !MUTATED(TRANSFER_DISK)) {
        struct raft_message m = {
            .type = RAFT_TIMEOUT_NOW, .server_id = to->id, .server_address = to->address};
        m.timeout_now = (struct raft_timeout_now){.term = core_term(core),
                                                  .last_log_index = last,
                                                  .last_log_term = rio_term_at(rio, last)};
        rio_send_to_member(rio, &m);
    }
}

static int io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
                   raft_io_send_cb cb)
{
    struct rio *rio = rio_of(io);
    struct finished_send *sent = MEM_NEW(struct finished_send, .rio = rio, .req = req, .cb = cb);
    struct raft_message copy = *message;
    workaround_send(&rio->workaround, &copy);
    /* One answer is enough for all appends that were written together. */
    bool is_superseded = rio->answer_follows && copy.type == RAFT_APPEND_ENTRIES_RESULT &&
                         !copy.append_entries_result.rejected;
    if (rio->handler->send && !rio->closing && !is_superseded && !rio_hold_for_ballot(rio, &copy)) {
        rio_send_to_member(rio, &copy);
    }
    rio->sends++;
    env_post_run(rio->loop, &sent->msg, rio_on_sent);
    return 0;
}

/* Returns the struct for what is known of the sender's log. If the sender has a new data directory,
 * the struct is emptied first, because what the old directory had does not count any more. A new
 * sender gets a free struct, or that of a node that is no longer a member. */
static struct rio_matched *rio_matched_place(struct rio *rio, const struct raft_message *m)
{
    const struct core *core = core_of(&rio->io);
    struct rio_matched *place = nullptr;
    for (size_t i = 0; i < WORKAROUND_PEERS && (!place || place->id != m->server_id); i++) {
        uint64_t id = rio->matched[i].id;
        if (id == m->server_id || (!place && !configuration_find(core_members(core), id))) {
            place = &rio->matched[i];
        }
    }
    if (place &&
        (place->id != m->server_id || !is_same_directory(place->address, m->server_address))) {
        *place = (struct rio_matched){.id = m->server_id};
        snprintf(place->address, sizeof place->address, "%s", m->server_address);
    }
    return place;
}

static void rio_note_matched(struct rio *rio, const struct raft_message *m)
{
    const struct core *core = core_of(&rio->io);
    if (!core_leads(core) || m->append_entries_result.term != core_term(core) ||
        m->append_entries_result.rejected) {
        return;
    }
    for (size_t i = 0; i < WORKAROUND_PEERS && rio->matched_term != core_term(core); i++) {
        rio->matched[i].index = rio->matched[i].told = 0;
    }
    rio->matched_term = core_term(core);
    struct rio_matched *place = rio_matched_place(rio, m);
    if (place && m->append_entries_result.last_log_index > place->index) {
        place->index = m->append_entries_result.last_log_index;
    }
}

/* Notes that the leader has stored everything up to the commit index in its append. */
static void rio_note_leader(struct rio *rio, const struct raft_message *m)
{
    const struct core *core = core_of(&rio->io);
    if (m->append_entries.term >= core_term(core)) {
        struct rio_matched *place = rio_matched_place(rio, m);
        if (place && m->append_entries.leader_commit > place->held) {
            place->held = m->append_entries.leader_commit;
        }
    }
}

/* Notes how many of the committed entries each member has. While we lead, these are as many as its
 * log is known to have in common with ours. When we do not lead, this is not certain: another
 * leader may replace the member's entries. */
static void rio_note_held(struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    for (size_t i = 0;
         i < WORKAROUND_PEERS && core_leads(core) && rio->matched_term == core_term(core); i++) {
        struct rio_matched *m = &rio->matched[i];
        uint64_t both = m->index < core_commit(core) ? m->index : core_commit(core);
        m->held = both > m->held ? both : m->held;
    }
}

uint64_t rio_matched(const struct rio *rio, uint64_t id, const char *address)
{
    const struct core *core = core_of(&rio->io);
    const struct rio_matched *m = rio_find_matched(rio, id, address);
    return m && core && core_leads(core) && rio->matched_term == core_term(core) ? m->index : 0;
}

uint64_t rio_held(const struct rio *rio, uint64_t id, const char *address)
{
    const struct rio_matched *m = rio_find_matched(rio, id, address);
    return m ? m->held : 0;
}

void rio_limit_held(struct rio *rio)
{
    for (size_t i = 0; i < WORKAROUND_PEERS; i++) {
        uint64_t *held = &rio->matched[i].held;
        *held = *held < rio_last_index(rio) ? *held : rio_last_index(rio);
    }
    if (rio->known_logs) {
        known_logs_limit(rio->known_logs, rio_last_index(rio));
    }
}

static void rio_deliver(struct rio *rio, struct raft_message *m)
{
    if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
        rio_note_matched(rio, m);
        rio_hurry_transfer(rio);
    }
    if (m->type == RAFT_APPEND_ENTRIES) {
        rio_note_leader(rio, m);
    }
    if (m->type == RAFT_TIMEOUT_NOW) {
        rio->handed_term = m->timeout_now.term + 1;
    }
    workaround_receive(&rio->workaround, m);
    if (m->type == RAFT_APPEND_ENTRIES) {
        rio_check_contradiction(rio, &m->append_entries);
    }
    rio->recv(&rio->io, m); /* libraft frees the entries */
}

/* A leader's snapshot is being stored. libraft already counts it as stored, so this node must not
 * stand for election yet. */
static bool rio_is_installing(const struct rio *rio)
{
    return rio->put.busy && rio->put.replaces_log;
}

/* A TimeoutNow asks this node to take the lead. libraft drops it while entries are being written,
 * and if the log is not as long as the leader's. But the leader sends the TimeoutNow right after
 * its last entry, which may still be on its way. So the TimeoutNow is kept until this node is
 * ready.
 *
 * Example: n1 transfers the leadership to n2, and has sent entries up to 6. n2 has stored 5.
 * Without this rule, n2 ignores the TimeoutNow, and after a second the transfer has failed. */
static bool rio_may_take_lead(const struct rio *rio, const struct raft_timeout_now *m)
{
    return !rio_is_installing(rio) && !rio_writing(rio) && m->last_log_index < rio->next_index;
}

static bool rio_keep_timeout_now(struct rio *rio, const struct raft_message *m)
{
    if (m->type != RAFT_TIMEOUT_NOW || rio_may_take_lead(rio, &m->timeout_now)) {
        return false;
    }
    rio->timeout_now = *m;
    rio->timeout_now.server_address = "";
    return true;
}

static void rio_release_timeout_now(struct rio *rio)
{
    struct raft_message m = rio->timeout_now;
    if (m.type && rio_may_take_lead(rio, &m.timeout_now)) {
        rio->timeout_now.type = 0;
        rio_deliver(rio, &m);
        rio_turned(rio);
    }
}

void rio_written(struct rio *rio)
{
    struct raft_message held;
    while (workaround_release(&rio->workaround, &held)) {
        /* give libraft the members' answers that were held back until our own write was done */
        rio->recv(&rio->io, &held);
    }
    rio_note_held(rio);
    rio_floor_look(rio);
    rio->handler->turned(rio->owner); /* it may propose entries for the next batch */
    rio_start_batch(rio);
    rio_release_timeout_now(rio);
}

/* libraft lets this node vote only if our own configuration names it as a voter. But the candidate
 * may know a newer configuration. So a standby votes as if it were a voter, and the candidate
 * decides whether the vote counts.
 *
 * Example: n1 is the only voter, n2 a standby. n1 promotes n2 and has that on disk when both lose
 * power; n2 has not. By n1's log, n1 needs n2's vote. By n2's log, n2 is a standby and refuses.
 * There is never a leader again. */
static void rio_deliver_vote(struct rio *rio, struct raft_message *m)
{
    struct core *core = core_of(&rio->io);
    const struct raft_server *self = configuration_find(core_members(core), core_id(core));
    bool may_vote = rio_floor_allows_vote(rio, m);
    if (!self || self->role == RAFT_SPARE) {
        rio_deliver(rio, m);
        return;
    }
    int role = core_act_as(core, may_vote ? RAFT_VOTER : RAFT_STANDBY);
    rio_deliver(rio, m); /* libraft changes no configuration during this call */
    core_act_as(core, role);
}

void rio_receive(struct rio *rio, struct raft_message *m)
{
    const struct core *core = core_of(&rio->io);
    if (rio->closing || !rio->recv || !rio_floor_receive(rio, m) ||
        (m->type == RAFT_APPEND_ENTRIES && rio_contradicts_commit(rio, &m->append_entries))) {
        message_raft_free(m);
        return;
    }
    if (m->type == RAFT_TIMEOUT_NOW && rio->leaving) {
        /* ignore the request to take the lead: this node is about to end */
        return;
    }
    /* Only a candidate may see the answer to a pre-vote: for others libraft reads a wrong member of
     * a union, and may take the answer's term for the cluster's.
     *
     * Example: n3 was cut off from the leader n1 and asks for a pre-vote for term 3. The cut heals,
     * and n3 follows n1 again in term 2. Then an answer arrives late. n3 goes to term 3, refuses
     * n1's entries, and n1 gives up the lead. */
    if (m->type == RAFT_REQUEST_VOTE_RESULT && m->request_vote_result.pre_vote &&
        core_state(core) != RAFT_CANDIDATE) {
        return;
    }
    /* If our own leader asks for votes in a new term, it has stepped down. */
    if (m->type == RAFT_REQUEST_VOTE &&
        (rio->leader_gone ||
         (m->server_id == core_leader(core) && m->request_vote.term > core_term(core)))) {
        m->request_vote.disrupt_leader = true;
    }
    if (m->type == RAFT_APPEND_ENTRIES && m->append_entries.term >= core_term(core)) {
        rio->heard = env_now(rio->loop);
        rio->leader_gone = false;
    }
    if (m->type == RAFT_REQUEST_VOTE) {
        rio_deliver_vote(rio, m);
    } else if (!rio_keep_timeout_now(rio, m)) {
        rio_deliver(rio, m);
    }
    rio_note_held(rio);
    rio_turned(rio);
}

void rio_fetching(struct rio *rio, uint64_t leader, uint64_t term)
{
    rio->workaround.fetch_leader = leader;
    rio->workaround.fetch_term = term;
}

/* libraft can store only one snapshot at a time.
 *
 * Example: n3 is storing its own snapshot at entry 100 when it has fetched the files for n1's
 * snapshot at entry 900. If libraft got n1's snapshot now, it would read a NULL pointer. */
bool rio_may_install(const struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    return !rio->closing && rio->recv && rio->store && core_state(core) == RAFT_FOLLOWER &&
           !rio_writing(rio) && !rio->put.busy && !core_takes_snapshot(core) &&
           !core_installs(core);
}

bool rio_install(struct rio *rio, struct raft_message *m, const struct install *install)
{
    CHECK(
        rio_may_install(rio)); /* one snapshot at a time (docs/internals/raft.md, workaround 17) */
    rio->put.install = install;
    rio->heard = env_now(rio->loop);
    rio_deliver(rio, m);
    bool begun = rio->put.busy;
    rio->put.install = begun ? install : nullptr;
    rio_turned(rio);
    return begun;
}

void rio_leave(struct rio *rio)
{
    rio->leaving = true;
}

void rio_leader_gone(struct rio *rio)
{
    rio->leader_gone = true;
}

static bool rio_may_not_lead(const struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    /* the only voter would become the leader without a vote, to which the floor could apply */
    bool lost_alone = rio->ballot.floor.term && configuration_voters(core_members(core)) == 1;
    return rio->leaving || lost_alone || core_is_predecessor_in(core, core_members(core));
}

bool rio_start_election(struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    bool waits = rio_is_installing(rio) || rio_writing(rio) || rio_awaits_votes(rio);
    if (rio->closing || !rio->tick || waits || core_leads(core) ||
        core_state(core) == RAFT_UNAVAILABLE || rio_may_not_lead(rio)) {
        return false;
    }
    if (MUTATED(WAKE)) {
        return true;
    }
    rio->hastened_ms += 2u * duration_ms(ELECTION_MAX);
    rio->tick(&rio->io);
    rio_turned(rio);
    return true;
}

/* ---- start, time, close ---- */

static int io_init(struct raft_io *, raft_id, const char *)
{
    return 0;
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
                   struct raft_snapshot **snapshot, raft_index *start_index,
                   struct raft_entry *entries[], size_t *n_entries)
{
    struct rio *rio = rio_of(io);
    struct wal_found *found = &rio->found;
    *snapshot = rio->has_snapshot ? rio_snapshot_for_raft(&rio->snapshot) : nullptr;
    *start_index = found->n ? found->first : rio->next_index;
    *n_entries = found->n;
    rio->first_index = *start_index;
    *entries = nullptr;
    if (rio->has_snapshot && (!found->n || found->first > rio->snapshot.index)) {
        rio_log_append(rio, rio->snapshot.index, rio->snapshot.term, RAFT_COMMAND, nullptr, 0);
    }
    if (found->n) {
        *entries = raft_malloc(found->n * sizeof **entries);
        CHECK(*entries);
    }
    for (size_t i = 0; i < found->n; i++) { /* libraft owns the data from now on */
        (*entries)[i] = (struct raft_entry){.term = found->records[i].term,
                                            .type = found->records[i].type,
                                            .buf.base = (void *)(uintptr_t)found->records[i].data,
                                            .buf.len = found->records[i].len};
        rio_log_append(rio, found->first + i, found->records[i].term, found->records[i].type,
                       found->records[i].data, found->records[i].len);
        if (rio->handler->loaded && found->records[i].type == RAFT_COMMAND) {
            rio->handler->loaded(rio->owner, found->records[i].data, found->records[i].len);
        }
        found->records[i].data = nullptr;
    }
    wal_found_free(found);
    bool is_predecessor, is_alone = rio_leads_alone(rio, &is_predecessor);
    if (is_predecessor || rio->ballot.floor.term) {
        core_start_as_follower(core_of(io));
    } else if (is_alone && !MUTATED(ALONE)) {
        /* Begins a new term if this node is the only voter. libraft would make it leader at once,
         * in the stored term.
         *
         * Example: n1 is the only voter, n2 a standby. In term 5, n1 sends entry 10 to n2 and loses
         * power before its own disk has it. If n1 led in term 5 again, it would write a different
         * entry 10, and n2 would keep the old one. */
        rio_store_ballot_now(
            rio, (struct ballot){.term = rio->ballot.term + 1, .id = core_id(core_of(io))});
    }
    *term = rio->ballot.term;
    *voted_for = rio->ballot.id;
    return 0;
}

static void rio_on_tick(struct env_timer *timer)
{
    struct rio *rio = CONTAINER_OF(timer, struct rio, ticker);
    bool calm = time_gt(env_since(rio->loop, rio->stored_at), CALM_AFTER);
    env_timer_start(timer, calm ? CALM_TICK_TIME : rio->tick_period);
    bool follows = core_state(core_of(&rio->io)) == RAFT_FOLLOWER;
    if (!rio_is_installing(rio) && !rio_awaits_votes(rio) &&
        !(follows && (rio_writing(rio) || rio_may_not_lead(rio)))) {
        rio->tick(&rio->io);
    }
    rio_turned(rio);
    rio_probe_if_idle(rio);
}

static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    struct rio *rio = rio_of(io);
    rio->tick = tick;
    rio->recv = recv;
    rio->workaround.core = core_of(io);
    rio->workaround.log = rio;
    rio->workaround.term_at = rio_term_at;
    rio->tick_period = MILLISECONDS(msecs);
    /* ticks come often at first, because there may be an election */
    rio->stored_at = rio->speed.written_at = env_now(rio->loop);
    env_timer_start(&rio->ticker, rio->tick_period);
    return 0;
}

/* Appends entries before libraft is started, and keeps them for io_load. */
static void rio_append_now(struct rio *rio, struct wal_record *records, size_t n, uint64_t term,
                           const char *doing)
{
    struct wal_found *found = &rio->found;
    struct errmsg em;
    for (size_t i = 0; i < n; i++) {
        records[i].index = rio->next_index + i;
        records[i].term = term;
    }
    rio_store_ballot_now(rio, (struct ballot){.term = term});
    if (wal_append(rio->wal, records, n, &em)) {
        env_fatal(rio->loop, "cannot %s: %s; this node stops", doing, em.text);
    }
    found->records = mem_grow(found->records, found->n + n, sizeof *found->records);
    found->first = found->n ? found->first : rio->next_index;
    for (size_t i = 0; i < n; i++) {
        found->records[found->n] = records[i];
        found->records[found->n++].data = mem_dup(records[i].data, records[i].len);
    }
    rio->next_index += n;
}

/* Called before libraft is started. So the wal env has nothing to do, and this may write the log on
 * the loop env. */
[[nodiscard]] static int io_bootstrap(struct raft_io *io,
                                      const struct raft_configuration *configuration)
{
    struct rio *rio = rio_of(io);
    struct raft_buffer buf;
    if (!rio_is_empty(rio)) {
        return RAFT_CANTBOOTSTRAP;
    }
    int rv = raft_configuration_encode(configuration, &buf);
    if (rv) {
        return rv;
    }
    struct wal_record record = {.type = RAFT_CHANGE, .data = buf.base, .len = buf.len};
    rio_append_now(rio, &record, 1, 1, "store the first configuration");
    raft_free(buf.base);
    return 0;
}

void rio_extend(struct rio *rio, struct wal_record *records, size_t n)
{
    rio_append_now(rio, records, n, rio->ballot.term + 1, "extend the log");
}

static raft_time io_time(struct raft_io *io)
{
    return instant_ms(env_now(rio_of(io)->loop)) + rio_of(io)->hastened_ms;
}

static int io_random(struct raft_io *io, int min, int max)
{
    uint32_t v;
    env_random(rio_of(io)->loop, &v, sizeof v);
    return max > min ? min + (int)(v % (uint32_t)(max - min)) : min;
}

static void rio_on_closed(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, closed_msg);
    rio->closed(&rio->io);
}

void rio_finish_close(struct rio *rio)
{
    if (rio->batch.busy || rio->probe.busy || rio->put.busy || rio->scrub.busy || rio->sends ||
        rio->start_msg.run || rio->finished) {
        return;
    }
    rio->finished = true;
    rio_cancel_queued(rio);
    env_post_run(rio->loop, &rio->closed_msg, rio_on_closed);
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
    struct rio *rio = rio_of(io);
    rio->closing = true;
    rio->closed = cb;
    env_timer_stop(&rio->ticker);
    rio_report_canceled_put(rio);
    rio_finish_close(rio);
}

/* ---- open ---- */

int rio_open(struct env *loop, const char *dir, const struct rio_handler *handler, void *owner,
             struct rio **out, struct errmsg *em)
{
    struct rio *rio = MEM_NEW(struct rio, .loop = loop, .dir = mem_str(dir), .handler = handler,
                              .owner = owner);
    rio->io = (struct raft_io){.version = 1,
                               .impl = rio,
                               .init = io_init,
                               .close = io_close,
                               .load = io_load,
                               .start = io_start,
                               .bootstrap = io_bootstrap,
                               .set_term = rio_set_term,
                               .set_vote = rio_set_vote,
                               .send = io_send,
                               .append = rio_append,
                               .truncate = rio_truncate,
                               .snapshot_put = rio_snapshot_put,
                               .snapshot_get = rio_snapshot_get,
                               .time = io_time,
                               .random = io_random};
    env_timer_open(loop, &rio->ticker, rio_on_tick);
    int rv = env_spawn(loop, "wal", &rio->wal_env);
    rv = rv ? rv : env_spawn(loop, "wal-spare", &rio->spare_env);
    rio->spare.file.env = rio->spare_env;
    rv = rv ? rv : rio_read_files(rio, em);
    if (rv) {
        rio_free(rio);
        return rv;
    }
    env_urgent(loop); /* every commit waits for these two threads */
    env_urgent(rio->wal_env);
    *out = rio;
    return 0;
}

struct raft_io *rio_raft_io(struct rio *rio)
{
    return &rio->io;
}

/* clang-format off */
#define GETTER(type, name, value) type name(const struct rio *rio) { return value; }
GETTER(bool, rio_has_lost_leader, rio->leader_gone)
GETTER(struct instant, rio_heard, rio->heard)
GETTER(const struct latency *, rio_writes, &rio->writes)
GETTER(uint64_t, rio_handed_term, rio->handed_term)
GETTER(struct instant, rio_stored_at, rio->stored_at)
GETTER(uint64_t, rio_last_index, rio->next_index - 1)
GETTER(uint64_t, rio_term, rio->stored_ballot.term)
GETTER(const struct wal_found *, rio_found, &rio->found)
GETTER(const struct snapshot *, rio_snapshot, rio->has_snapshot ? &rio->snapshot : nullptr)
GETTER(uint64_t, rio_snapshot_index, rio->has_snapshot ? rio->snapshot.index : 0)
GETTER(struct known_logs *, rio_known_logs, rio->known_logs)
#undef GETTER
/* clang-format on */

bool rio_is_empty(const struct rio *rio)
{
    /* Term 1 counts as empty too: a node that forms a new cluster may crash after it has stored
     * that term and before it has written the first entry. */
    return !rio->has_snapshot && rio->next_index == 1 && rio->ballot.term <= 1 &&
           rio->ballot.id == 0 && !rio->ballot.floor.term;
}

int rio_remember(struct rio *rio, struct errmsg *em)
{
    return known_logs_open(rio->loop, rio->dir, rio->spare_env, &rio->known_logs, em);
}

void rio_set_store(struct rio *rio, struct store *store)
{
    rio->store = store;
}

/* Runs on the wal env, which uses the file, after everything else that was posted there. */
static void rio_close_wal(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, wal_close_msg);
    if (rio->wal) {
        rio_mark_clean_stop(rio);
        wal_close(rio->wal);
        rio->wal = nullptr;
    }
}

void rio_free(struct rio *rio)
{
    env_timer_close(&rio->ticker);
    if (rio->spare_env) { /* end spare_env first: it may still post a message to the wal env */
        env_join(rio->spare_env);
    }
    known_logs_close(rio->known_logs);
    if (rio->wal_env) {
        env_post_run(rio->wal_env, &rio->wal_close_msg, rio_close_wal);
        env_join(rio->wal_env);
    }
    if (rio->vote) {
        vote_close(rio->vote);
    }
    wal_found_free(&rio->found);
    snapshot_free(&rio->snapshot);
    snapshot_free(&rio->put.snapshot);
    rio_log_free(rio);
    mem_free(rio->dir);
    mem_free(rio);
}
