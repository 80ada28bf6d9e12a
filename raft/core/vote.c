/* vote.c: stores the current term and vote durably.
 *
 * The file has two copies of term and vote, called slots. Each change is written to both. A slot is
 * one block: magic, version, a counter that grows with each change, term, vote, CRC32C. While there
 * is a floor, the version is 2, and the floor and a second CRC32C follow.  */
#include "raft/core/vote.h"

#include "protocol/base/mutation.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int VOTE_VERSION = 1;
constexpr int FLOOR_VERSION = 2;
constexpr int SLOT_BYTES = 40;
constexpr int SLOTS = 2;
constexpr int PATH_BYTES = 4096;

#define DURABLE (MUTATED(VOTE_NO_SYNC) ? 0 : ENV_DURABLE)
#define VOTE_MAGIC 0x314554564f4c4448ull /* "HDLOVTE1" */

struct vote {
    struct env_file *file;
    uint8_t *block;
    uint64_t number; /* sequence number of the last change of term or vote */
    uint64_t term;
    uint64_t voted_for;
    struct floor floor;
};

#define F(type, name) FIELD(type, struct floor, name)
static const struct field floor_fields[] = {F(u64, term), F(u64, leader), F(u64, end.term),
                                            F(u64, end.index), F(flag, members_lost)};
#undef F

[[nodiscard]] static int vote_write_slots(struct vote *vote, uint64_t first, struct errmsg *em)
{
    vote->number++;
    memset(vote->block, 0, ENV_BLOCK);
    le_put(vote->block, VOTE_MAGIC, 8);
    le_put(vote->block + 8, vote->floor.term ? FLOOR_VERSION : VOTE_VERSION, 4);
    le_put(vote->block + 12, vote->number, 8);
    le_put(vote->block + 20, vote->term, 8);
    le_put(vote->block + 28, vote->voted_for, 8);
    le_put(vote->block + 36, crc32c_of(0, vote->block, SLOT_BYTES - 4), 4);
    if (vote->floor.term) {
        struct buf b = {.data = vote->block, .len = SLOT_BYTES, .cap = ENV_BLOCK, .max = ENV_BLOCK};
        fields_put(&b, &vote->floor, FIELDS(floor_fields));
        buf_u32(&b, crc32c_of(0, b.data, b.len));
    }
    uint64_t slots = MUTATED(VOTE_SLOT) && vote->number > 1 ? 1 : SLOTS;
    for (uint64_t i = 0; i < slots; i++) {
        int rv = env_pwrite(vote->file, vote->block, ENV_BLOCK, (first + i) % SLOTS * ENV_BLOCK,
                            em);
        if (rv) {
            return err_wrap(em, rv, "cannot store term and vote");
        }
    }
    return 0;
}

/* Reads one of the file's two copies of term and vote (a slot). Takes its values unless a newer
 * copy was read before. E_CORRUPT, E_VERSION. */
[[nodiscard]] static int vote_read_slot(struct vote *vote, const uint8_t *block, size_t n,
                                        uint64_t *number)
{
    struct cur c = cur_of(block, n);
    uint64_t magic = cur_u64(&c);
    uint32_t version = cur_u32(&c);
    *number = cur_u64(&c);
    uint64_t term = cur_u64(&c), voted_for = cur_u64(&c);
    uint32_t crc = cur_u32(&c);
    if (!cur_ok(&c) || magic != VOTE_MAGIC || crc != crc32c_of(0, block, SLOT_BYTES - 4)) {
        return E_CORRUPT;
    }
    if (version > FLOOR_VERSION) {
        return E_VERSION;
    }
    struct floor floor = {};
    if (version == FLOOR_VERSION) {
        fields_get(&c, &floor, FIELDS(floor_fields));
        crc = crc32c_of(0, block, n - cur_left(&c));
        if (cur_u32(&c) != crc || !cur_ok(&c)) {
            return E_CORRUPT;
        }
    }
    if (*number > vote->number) {
        vote->number = *number;
        vote->term = term;
        vote->voted_for = voted_for;
        vote->floor = MUTATED(FLOOR_STORED) ? (struct floor){} : floor;
    }
    return 0;
}

[[nodiscard]] static int vote_read_slots(struct env *env, struct vote *vote, const char *path,
                                         struct errmsg *em)
{
    int good = 0;
    uint64_t number[SLOTS], newest = 0;
    size_t got = 0;
    for (uint64_t slot = 0; slot < SLOTS; slot++) {
        struct errmsg why;
        if (env_pread(vote->file, vote->block, ENV_BLOCK, slot * ENV_BLOCK, &got, &why)) {
            env_log(env, ENV_WARN, "vote: %s", why.text);
            got = 0;
        }
        int rv = vote_read_slot(vote, vote->block, got, &number[slot]);
        if (rv == E_VERSION) {
            return err_set(
                em, rv, "%s was written by a newer version of holdfastd; install that one", path);
        }
        good += !rv;
        if (!rv && number[slot] == vote->number) {
            newest = slot;
        }
    }
    if (good == 0) {
        return err_set(
            em, E_CORRUPT,
            "%s: both copies of term and vote are damaged; replace the member (holdfast member replace ID)",
            path);
    }
    if (good < SLOTS) {
        /* There was a crash during a write, or the disk is damaged. The file's other copy has the
         * last term and vote that this node can have told anybody. */
        env_log(env, ENV_WARN, "vote: one copy of term and vote was damaged; rewriting it path=%s",
                path);
    }
    /* If the file's two copies of term and vote differ, there was a crash between their writes.
     * This node now uses the newer values, so both copies must have them. The older copy is
     * overwritten first, so that there is always a valid one. */
    return good == SLOTS && number[0] == number[1] ? 0 : vote_write_slots(vote, newest + 1, em);
}

/* Writes the file under another name first, so that a file with the final name always has a valid
 * term and vote. */
[[nodiscard]] static int vote_create(struct env *env, const char *dir, struct vote *vote,
                                     struct errmsg *em)
{
    char tmp[PATH_BYTES], path[PATH_BYTES];
    snprintf(tmp, sizeof tmp, "%s/vote.tmp", dir);
    snprintf(path, sizeof path, "%s/vote", dir);
    int rv = env_open(env, tmp, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_TRUNC | DURABLE,
                      &vote->file, em);
    rv = rv ? rv : vote_write_slots(vote, 0, em);
    rv = rv ? rv : env_rename(env, tmp, path, em);
    return rv ? rv : env_sync_dir(env, dir, em);
}

int vote_open(struct env *env, const char *dir, struct vote **out, struct errmsg *em)
{
    char path[PATH_BYTES];
    struct vote *vote = MEM_NEW(struct vote, .block = aligned_alloc(ENV_BLOCK, ENV_BLOCK));
    CHECK(vote->block);
    snprintf(path, sizeof path, "%s/vote", dir);
    int rv = env_open(env, path, ENV_READ | ENV_WRITE | DURABLE, &vote->file, em);
    if (rv == E_NOTFOUND) {
        rv = vote_create(env, dir, vote, em);
    } else if (!rv) {
        rv = vote_read_slots(env, vote, path, em);
    }
    if (rv) {
        vote_close(vote);
        return rv;
    }
    *out = vote;
    return 0;
}

void vote_close(struct vote *vote)
{
    env_close(vote->file);
    free(vote->block);
    mem_free(vote);
}

uint64_t vote_term(const struct vote *vote)
{
    return vote->term;
}

uint64_t vote_for(const struct vote *vote)
{
    return vote->voted_for;
}

struct floor vote_floor(const struct vote *vote)
{
    return vote->floor;
}

void vote_set_floor(struct vote *vote, struct floor floor)
{
    vote->floor = floor;
}

int vote_store(struct vote *vote, uint64_t term, uint64_t id, struct errmsg *em)
{
    vote->term = term;
    vote->voted_for = id;
    return vote_write_slots(vote, 0, em);
}
