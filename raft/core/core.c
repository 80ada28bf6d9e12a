/* core.c: wraps libraft, so that no other file depends on its internal state.
 *
 * The callbacks of libraft's requests are not used, because they are not always invoked
 * (docs/internals/raft.md). */
#include "raft/core/core_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/configuration.h"
#include "raft/core/message.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

/* libraft's getters want a non-const pointer, but change nothing. */
static struct raft *raft_of(const struct core *core)
{
    return (struct raft *)(uintptr_t)&core->raft;
}

struct core *core_new(void)
{
    return mem_new(sizeof(struct core));
}

void core_free(struct core *core)
{
    mem_free(core);
}

int core_init(struct core *core, struct raft_io *io, struct raft_fsm *fsm, uint64_t id,
              const char *address)
{
    int rv = raft_init(&core->raft, io, fsm, id, address);
    if (!rv) {
        /* otherwise libraft takes no entries, because our raft_io reports no free space */
        raft_set_capacity_threshold(&core->raft, 0);
        /* otherwise each step formats text that nobody reads */
        core->raft.tracer = nullptr;
        raft_set_heartbeat_timeout(&core->raft, duration_ms(HEARTBEAT_TIME));
        raft_set_election_timeout(&core->raft, duration_ms(ELECTION_TIME));
        raft_set_max_inflight_entries(&core->raft, CORE_WINDOW);
        raft_set_pre_vote(&core->raft, true);
        raft_set_max_catch_up_round_duration(&core->raft, duration_ms(CATCH_UP_TIME));
        raft_set_snapshot_threshold(&core->raft, UINT_MAX);
        raft_set_install_snapshot_timeout(&core->raft, duration_ms(OFFER_TIME));
    }
    return rv;
}

void core_set_heartbeat(struct core *core, unsigned ms)
{
    raft_set_heartbeat_timeout(&core->raft, ms);
}

/* Not raft_set_election_timeout, which draws a follower's random delay anew at each call. */
void core_set_election_timeout(struct core *core, unsigned ms)
{
    core->raft.election_timeout = ms < duration_ms(ELECTION_MAX) ? ms : duration_ms(ELECTION_MAX);
}

int core_bootstrap(struct core *core, const struct raft_configuration *configuration)
{
    return raft_bootstrap(&core->raft, configuration);
}

int core_start(struct core *core)
{
    raft_id id = core->raft.id;
    int rv = raft_start(&core->raft);
    core->raft.id = id;
    return rv;
}

void core_start_as_follower(struct core *core)
{
    core->raft.id = UINT64_MAX; /* no member has this id */
}

static void core_on_raft_closed(struct raft *raft)
{
    struct core *core = CONTAINER_OF(raft, struct core, raft);
    core->closed(core->closed_arg);
}

void core_close(struct core *core, void (*closed)(void *arg), void *arg)
{
    core->closed = closed;
    core->closed_arg = arg;
    raft_close(&core->raft, core_on_raft_closed);
}

const char *core_error(const struct core *core)
{
    return raft_errmsg(raft_of(core));
}

struct core *core_of(const struct raft_io *io)
{
    return io->data ? CONTAINER_OF(io->data, struct core, raft) : nullptr;
}

/* clang-format off */
#define GETTER(type, name, value) type name(const struct core *core) { return value; }
GETTER(int, core_state, core->raft.state)
GETTER(bool, core_leads, core->raft.state == RAFT_LEADER)
GETTER(uint64_t, core_id, core->raft.id)
GETTER(uint64_t, core_term, core->raft.current_term)
GETTER(uint64_t, core_stored, core->raft.last_stored)
GETTER(uint64_t, core_commit, core->raft.commit_index)
GETTER(uint64_t, core_now, core->raft.now)
GETTER(uint64_t, core_committed_change, core->raft.configuration_committed_index)
GETTER(uint64_t, core_uncommitted_change, core->raft.configuration_uncommitted_index)
GETTER(bool, core_is_promoting, core->raft.leader_state.promotee_id != 0)
GETTER(bool, core_is_transferring, core->raft.transfer != nullptr)
GETTER(uint64_t, core_successor, raft_transferee(&core->raft))
GETTER(bool, core_takes_snapshot, core->raft.legacy.snapshot_taking)
GETTER(bool, core_installs, core->raft.snapshot.installing)
GETTER(uint64_t, core_last, raft_last_index(raft_of(core)))
GETTER(uint64_t, core_applied, raft_last_applied(raft_of(core)))
GETTER(const struct raft_configuration *, core_members, &core->raft.configuration)
#undef GETTER
/* clang-format on */

uint64_t core_leader(const struct core *core)
{
    raft_id id;
    const char *address;
    raft_leader(raft_of(core), &id, &address);
    return id;
}

uint64_t core_match(const struct core *core, uint64_t id)
{
    raft_index index;
    return raft_match_index(&core->raft, id, &index) ? 0 : index;
}

void core_commit_change(struct core *core)
{
    struct raft *raft = &core->raft;
    CHECK(core_uncommitted_change(core)); /* see workaround 19 in docs/internals/raft.md */
    raft_configuration_close(&raft->configuration_committed);
    configuration_copy(&raft->configuration_committed, &raft->configuration);
    raft->configuration_committed_index = raft->configuration_uncommitted_index;
    raft->configuration_uncommitted_index = 0;
}

int core_propose(struct core *core, struct raft_buffer *entry)
{
    return raft_apply(&core->raft, &core->apply[core->proposed++ % CORE_PROPOSALS], entry, 1,
                      nullptr);
}

int core_transfer(struct core *core, uint64_t to)
{
    return raft_transfer(&core->raft, &core->transfer, to, nullptr);
}

int core_add(struct core *core, uint64_t id, const char *address)
{
    /* a replaced member's removal must be committed first (docs/internals/raft.md, workaround 15)
     */
    CHECK(!core_uncommitted_change(core));
    return raft_add(&core->raft, &core->change, id, address, nullptr);
}

int core_assign(struct core *core, uint64_t id, int role)
{
    CHECK(id !=
          core_id(core)); /* a leader never demotes itself (docs/internals/raft.md, workaround 3) */
    return raft_assign(&core->raft, &core->change, id, role, nullptr);
}

int core_remove(struct core *core, uint64_t id)
{
    CHECK(id !=
          core_id(core)); /* a leader never removes itself (docs/internals/raft.md, workaround 3) */
    return raft_remove(&core->raft, &core->change, id, nullptr);
}

void core_snapshot_after(struct core *core, unsigned entries)
{
    raft_set_snapshot_threshold(&core->raft, entries);
}

void core_set_trailing(struct core *core, unsigned entries)
{
    raft_set_snapshot_trailing(&core->raft, entries);
}

/* An address ends with a slash and the incarnation. 0: it has none. */
static uint64_t directory_of(const char *address)
{
    const char *slash = address ? strrchr(address, '/') : nullptr;
    return slash ? INCARNATION_RANDOM(strtoull(slash + 1, nullptr, 16)) : 0;
}

bool core_is_predecessor_in(const struct core *core, const struct raft_configuration *members)
{
    const struct raft_server *self = configuration_find(members, core->raft.id);
    uint64_t own = directory_of(core->raft.address);
    return self && own && directory_of(self->address) != own && !MUTATED(PREDECESSOR);
}

int core_act_as(struct core *core, int role)
{
    struct raft_configuration *configuration = &core->raft.configuration;
    const struct raft_server *self = configuration_find(configuration, core->raft.id);
    int before = self ? self->role : -1;
    if (self) {
        configuration->servers[self - configuration->servers].role = role;
    }
    return before;
}
