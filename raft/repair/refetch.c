/* refetch.c: repairs this node's damaged binlog files from other members, one file at a time.
 *
 * Happy path: the store restores the file's size. The file is checked; if it is still damaged, one
 * member's copy is read piece by piece and patched in (storage/repair.h). Then the file is checked
 * again, because it may have grown, and the store rebuilds its index.
 *
 * Failure modes: if the member does not answer, or its copy is damaged too, the next member is
 * asked, after an increasing delay. The file stays in the list of problems until it is repaired. */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <string.h>

constexpr struct duration ANSWER_TIME = SECONDS(5); /* longest wait for a piece */
constexpr struct duration PAUSE_MAX = SECONDS(64);

#define FIRST_TICKET (UINT64_C(1) << 63) /* raft/fetch/fetch.c has the lower ones */

enum refetch_phase { REFETCH_IDLE, REFETCH_CHECKING, REFETCH_ASKING, REFETCH_TAKING };

struct refetch {
    struct cluster *cluster;
    struct repair *repair;
    enum refetch_phase phase;
    struct repair_file file;
    bool is_patched; /* in this attempt */
    uint64_t peer, ticket;
    struct instant until; /* IDLE: the end of the pause; ASKING: of the wait for the answer */
    unsigned failures;    /* attempts since the last success */
};

static void refetch_fail(struct refetch *r, const char *why)
{
    struct cluster *c = r->cluster;
    struct duration pause = SECONDS((uint64_t)r->failures * r->failures / 8);
    env_log(c->loop, ENV_WARN,
            "cannot repair a binlog file yet file=%" PRIu64 "/%s member=%" PRIu64 " why=\"%s\"",
            r->file.era, r->file.name, r->peer, why);
    r->failures++;
    r->phase = REFETCH_IDLE;
    r->until = env_after(c->loop, time_min(pause, PAUSE_MAX));
}

static void refetch_ask(struct refetch *r)
{
    struct message_fetch q = {.ticket = ++r->ticket,
                              .era = r->file.era,
                              .offset = repair_offset(r->repair),
                              .n = repair_piece_size(r->repair)};
    LOCAL_BUF(frame, MESSAGE_HEAD + 1024);
    memcpy(q.name, r->file.name, sizeof q.name);
    message_fetch_put(&frame, &q);
    r->phase = REFETCH_ASKING;
    r->until = env_after(r->cluster->loop, ANSWER_TIME);
    if (!r->peer || !net_send_frame(r->cluster, r->peer, &frame)) {
        refetch_fail(r, "no other member can be asked");
    }
}

void cluster_refetch_on_piece(struct cluster *c, uint64_t from, const struct message_piece *p)
{
    struct refetch *r = c->refetch;
    if (r->phase != REFETCH_ASKING || p->ticket != r->ticket || from != r->peer) {
        return;
    }
    if (p->status == PIECE_HERE && p->n == repair_piece_size(r->repair)) {
        r->phase = REFETCH_TAKING;
        repair_take(r->repair, p->data);
    } else {
        refetch_fail(r, "that member cannot send the file");
    }
}

static void refetch_on_prepared(void *arg)
{
    repair_check(((struct refetch *)arg)->repair);
}

static void refetch_check(struct refetch *r, uint64_t era, const char *name)
{
    struct cluster *c = r->cluster;
    size_t at;
    r->phase = REFETCH_IDLE;
    if (!filelist_find_local(c->state->files, era, name, &at)) {
        if (core_applied(c->core) >= store_checkpoint_index(c->store)) {
            store_drop_damage(c->store, era, name); /* purged */
        }
    } else if (!cluster_file_facts(c, at, &r->file)) {
        refetch_fail(r, "its checksum is unknown");
    } else {
        r->phase = REFETCH_CHECKING;
        repair_select(r->repair, &r->file);
        store_begin_repair(c->store, era, r->file.name, refetch_on_prepared, r);
    }
}

static void refetch_on_step(void *owner, int status, const char *why)
{
    struct refetch *r = owner;
    bool is_check = r->phase == REFETCH_CHECKING;
    if (r->cluster->closing) {
        return;
    }
    if (status == REPAIR_MORE && is_check) {
        repair_check(r->repair);
    } else if (status == REPAIR_MORE) {
        refetch_ask(r);
    } else if (status == E_CORRUPT && is_check && !r->is_patched) {
        repair_select(r->repair, &r->file);
        refetch_ask(r);
    } else if (status) {
        refetch_fail(r, why);
    } else if (is_check) {
        store_end_repair(r->cluster->store, r->file.era, r->file.name);
        r->phase = REFETCH_IDLE;
        r->until = INSTANT_NONE;
        r->failures = 0;
    } else {
        r->is_patched = true;
        refetch_check(r, r->file.era, r->file.name);
    }
}

void cluster_refetch_tick(struct cluster *c)
{
    struct refetch *r = c->refetch;
    const struct store_damage *damages;
    uint64_t peers[CLUSTER_MEMBERS_MAX] = {};
    size_t n = store_damages(c->store, &damages);
    if (time_lt(env_now(c->loop), r->until)) {
        return;
    }
    if (r->phase == REFETCH_ASKING) {
        refetch_fail(r, "that member does not answer");
    } else if (r->phase == REFETCH_IDLE && n) {
        /* each member in turn, and then the next file */
        size_t n_peers = net_others(c, peers, CLUSTER_MEMBERS_MAX);
        n_peers = n_peers ? n_peers : 1;
        struct store_damage damage = damages[r->failures / n_peers % n];
        r->peer = peers[r->failures % n_peers];
        r->is_patched = false;
        refetch_check(r, damage.era, damage.name);
    }
}

void cluster_refetch_open(struct cluster *c, const char *data_dir)
{
    c->refetch = MEM_NEW(struct refetch, .cluster = c, .ticket = FIRST_TICKET);
    c->refetch->repair = repair_open(c->loop, data_dir, "repair", refetch_on_step, c->refetch);
}

void cluster_refetch_close(struct cluster *c)
{
    repair_close(c->refetch->repair);
}
