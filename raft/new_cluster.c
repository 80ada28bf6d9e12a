/* new_cluster.c: turns one node into a new cluster after a permanent loss of the majority.
 *
 * Happy path: the snapshot's state and all entries after it are applied in memory. Uncommitted
 * entries count too, because an entry may have been acknowledged although only this node still has
 * it. Then the decision is stored. After that the log gets two entries in a new term: a
 * configuration with this node alone, and a plan that makes the counter of its new incarnation
 * known. With a single voter the whole log is committed at the next start.
 *
 * Failure modes: if the log cannot be read, or has entries of a newer version, nothing is changed.
 * After a crash, the phase in the file raft/cluster says what was decided, and the log shows which
 * of the two entries were written. A term that was begun and not used does no harm. */
#include "raft/new_cluster.h"

#include "protocol/base/check.h"
#include "raft/level.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int PATH_BYTES = 4096;
constexpr int RECORDS = 3;

/* ---- reading the log ---- */

static void recover_free_log(struct recover *r)
{
    state_free(r->state);
    r->state = nullptr;
    raft_configuration_close(&r->configuration);
}

[[nodiscard]] static int recover_read_record(const struct wal_record *record, struct recover *r)
{
    struct state_effect effect;
    struct raft_configuration next;
    int rv = 0;
    if (record->type == RAFT_COMMAND) {
        rv = state_apply(r->state, record->index, record->data, record->len, &effect);
        if (!rv) {
            entry_events_free(&effect.events);
        }
    } else if (record->type == RAFT_CHANGE) {
        rv = configuration_decode(record->data, record->len, &next);
        if (!rv) {
            raft_configuration_close(&r->configuration);
            r->configuration = next;
        }
    }
    r->last_index = record->index;
    r->last_term = record->term;
    return rv;
}

/* Reads the snapshot and the entries after it. Entries that the snapshot covers are skipped:
 * configurations in them are older than the snapshot's own. */
[[nodiscard]] static int recover_read_log(struct recover *r, struct errmsg *em)
{
    const struct snapshot *s = rio_snapshot(r->rio);
    const struct wal_found *found = rio_found(r->rio);
    r->state = s ? nullptr : state_new();
    raft_configuration_init(&r->configuration);
    int rv = 0;
    if (s) {
        struct cur c = cur_of(s->data.data, s->data.len);
        r->last_index = s->index;
        r->last_term = s->term;
        configuration_copy(&r->configuration, &s->members);
        rv = state_decode(&c, &r->state);
    }
    for (size_t i = 0; i < found->n && !rv; i++) {
        if (found->records[i].index > r->last_index) {
            rv = recover_read_record(&found->records[i], r);
        }
    }
    return rv ? err_set(em, rv,
                        "cannot read log entry %" PRIu64
                        ": %s; if a newer holdfastd wrote it, install that one",
                        r->last_index, err_text(rv))
              : 0;
}

/* ---- open and close ---- */

/* Can this node become a new cluster? The error says why not. */
[[nodiscard]] static int recover_check(const struct recover *r, struct errmsg *em)
{
    const struct formation *f = &r->formation;
    const struct raft_server *me = configuration_find(&r->configuration, f->self);
    struct formation_member m = {};
    if (f->phase == FORMATION_ALONE) {
        return 0;
    }
    if (f->phase == FORMATION_REMOVED) {
        /* a removed node's data may be very old, because the other members went on without it */
        return err_set(em, E_INVALID, "%s", f->removed);
    }
    if (!formation_is_member(f)) {
        return err_set(em, E_INVALID,
                       "node %" PRIu64
                       " was never a member of a cluster: there is nothing to recover",
                       f->self);
    }
    if (!r->configuration.n) {
        return err_set(
            em, E_INVALID,
            "node %" PRIu64
            " of cluster %s has not received anything from the others yet: there is nothing to recover",
            f->self, f->cluster);
    }
    if (state_members_retired(&r->state->members, f->self)) {
        return err_set(em, E_INVALID,
                       "node %" PRIu64 " was removed from cluster %s; its id is never used again",
                       f->self, f->cluster);
    }
    if (!me || formation_address_parse(me->address, &m) ||
        INCARNATION_RANDOM(m.incarnation) != INCARNATION_RANDOM(formation_incarnation(f))) {
        return err_set(em, E_INVALID,
                       "this data directory is no longer a member of cluster %s: node %" PRIu64
                       " was removed or replaced",
                       f->cluster, f->self);
    }
    if (me->role == RAFT_VOTER && configuration_voters(&r->configuration) == 1) {
        return err_set(
            em, E_INVALID,
            "node %" PRIu64
            " is already the only voter of cluster %s: nothing to recover; start holdfastd",
            f->self, f->cluster);
    }
    return state_members_check_counter(&r->state->members, em);
}

static const struct rio_handler no_handler; /* libraft never runs here */

int recover_open(struct env *loop, const char *data_dir, uint64_t id, uint64_t incarnation,
                 struct recover *r, struct errmsg *em)
{
    char dir[PATH_BYTES];
    *r = (struct recover){.loop = loop};
    snprintf(dir, sizeof dir, "%s/raft", data_dir);
    int rv = rio_open(loop, dir, &no_handler, r, &r->rio, em);
    if (rv) {
        return rv;
    }
    rv = rio_remember(r->rio, em);
    rv = rv ? rv : formation_open(loop, dir, id, incarnation, nullptr, 0, &r->formation, em);
    rv = rv == E_INVALID ? E_CORRUPT : rv;
    rv = rv ? rv : level_check(r->rio, data_dir, FEATURE_LEVEL, em);
    if (!rv && rio_damage(r->rio)) {
        rv = err_set(em, E_CORRUPT,
                     "%s; start holdfastd once, so that it saves what is left of its data",
                     rio_damage(r->rio));
    }
    rv = rv ? rv : rio_resume(r->rio, em);
    rv = rv ? rv : recover_read_log(r, em);
    if (rv) {
        recover_close(r);
        return rv;
    }
    rv = recover_check(r, em);
    if (rv && rv != E_INVALID) {
        recover_close(r);
    }
    return rv;
}

void recover_close(struct recover *r)
{
    recover_free_log(r);
    formation_close(&r->formation);
    rio_free(r->rio);
}

/* ---- the new cluster ---- */

int recover_force(struct recover *r, struct errmsg *em)
{
    const struct raft_server *me = configuration_find(&r->configuration, r->formation.self);
    struct formation_member m = {};
    if (r->formation.phase != FORMATION_ALONE) {
        CHECK(me && !formation_address_parse(me->address, &m)); /* checked by recover_open */
        formation_alone(&r->formation, m.address, r->state->members.counter + 1);
    }
    return recover_finish(r->rio, &r->formation, em);
}

[[nodiscard]] static int recover_put_configuration(uint64_t id, const char *address,
                                                   struct wal_record *record)
{
    struct raft_configuration configuration;
    struct raft_buffer bytes = {};
    raft_configuration_init(&configuration);
    int rv = raft_configuration_add(&configuration, id, address, RAFT_VOTER);
    rv = rv ? rv : raft_configuration_encode(&configuration, &bytes);
    raft_configuration_close(&configuration);
    *record = (struct wal_record){.type = RAFT_CHANGE, .data = bytes.base, .len = bytes.len};
    return rv ? E_INVALID : 0;
}

/* Builds a MEMBER_PLAN entry as if this node got a new data directory. The cluster numbers its data
 * directories. Applying the entry uses up the number that this node has just taken (see
 * recover_force), so that no other directory gets it. */
static void recover_put_plan(const struct state *state, const struct formation_member *me,
                             struct buf *b, struct wal_record *record)
{
    struct entry_member plan = {
        .verb = MEMBER_PLAN, .id = me->id, .goal = MEMBER_VOTER, .fresh = true, .again = true};
    snprintf(plan.address, sizeof plan.address, "%s", me->address);
    entry_put_member(b, &plan);
    entry_set_level(b, state_level(state));
    CHECK(!b->err);
    *record = (struct wal_record){.type = RAFT_COMMAND, .data = b->data, .len = b->len};
}

/* The old cluster may still be running, for example if this is a rehearsal on a copy. Two clusters
 * must not write to one archive, let alone delete from it. */
static void recover_pause_archive(const struct state *state, struct buf *b,
                                  struct wal_record *record)
{
    struct record paused = {.kind = RECORD_ARCHIVE, .archive = *state_archive(state)};
    paused.archive.running = false;
    entry_put_record(b, &paused);
    entry_set_level(b, state_level(state));
    CHECK(!b->err);
    *record = (struct wal_record){.type = RAFT_COMMAND, .data = b->data, .len = b->len};
}

int recover_finish(struct rio *rio, struct formation *f, struct errmsg *em)
{
    struct recover log = {.rio = rio};
    struct wal_record records[RECORDS];
    struct raft_buffer bytes = {};
    LOCAL_BUF(plan, ENTRY_MAX);
    LOCAL_BUF(pause, ENTRY_MAX);
    size_t n = 0;
    char address[FORMATION_ADDRESS + 32];
    if (f->phase != FORMATION_ALONE) {
        return 0;
    }
    int rv = formation_lift_bar(f, em);
    rv = rv ? rv : recover_read_log(&log, em);
    if (rv) {
        recover_free_log(&log);
        return rv;
    }
    const struct formation_member *me = &f->members[0];
    formation_address(me, address, sizeof address);
    const struct raft_server *last = configuration_find(&log.configuration, f->self);
    if (log.configuration.n != 1 || !last || last->role != RAFT_VOTER ||
        strcmp(last->address, address) != 0) {
        rv = recover_put_configuration(f->self, address, &records[n]);
        bytes.base = (void *)(uintptr_t)records[n++].data;
    }
    if (log.state->members.counter < INCARNATION_COUNTER(me->incarnation)) {
        recover_put_plan(log.state, me, &plan, &records[n++]);
    }
    if (state_archive(log.state)->running) {
        recover_pause_archive(log.state, &pause, &records[n++]);
    }
    if (rv) {
        err_set(em, rv, "cannot build the configuration of the new cluster");
    } else {
        if (n) {
            rio_extend(rio, records, n);
        }
        formation_formed(f);
    }
    raft_free(bytes.base);
    recover_free_log(&log);
    return rv;
}
