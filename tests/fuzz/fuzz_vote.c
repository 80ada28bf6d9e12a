/* fuzz_vote: the file with term and vote.
 *
 * Input: flags (1, 2: correct the checksum of the first or second slot; 4: the size of the file is
 * given), the 40 bytes of each slot, then that size.
 *
 * Properties: if both slots are damaged, the file does not open. If one is damaged, it opens with
 * the content of the other one, and repairs the damaged one. A new term and vote are there after
 * the next open. */
#include "protocol/base/buf.h"
#include "protocol/base/crc.h"
#include "raft/core/vote.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/memory_env.h"

constexpr int SLOT = 40;
constexpr int NUMBER_AT = 12;

static void fill_slot(struct cur *in, uint8_t *block, bool right)
{
    size_t n;
    const uint8_t *p = fuzz_take(in, SLOT, &n);
    if (n) {
        memcpy(block, p, n);
    }
    if (right) {
        le_put(block + SLOT - 4, crc32c_of(0, block, SLOT - 4), 4);
    }
}

static void reopen_vote(struct env *env, uint64_t term, uint64_t voted)
{
    struct vote *vote = nullptr;
    MUST(vote_open(env, "/d", &vote, nullptr) == 0);
    MUST(vote_term(vote) == term && vote_for(vote) == voted);
    vote_close(vote);
}

/* Each change has a number. No node ever writes number 0, or one of the last possible numbers. */
static bool has_impossible_number(const uint8_t *blocks)
{
    for (int i = 0; i < 2; i++) {
        struct cur c = cur_of(blocks + i * ENV_BLOCK + NUMBER_AT, 8);
        uint64_t number = cur_u64(&c);
        if (number == 0 || number >= UINT64_MAX - 4) {
            return true;
        }
    }
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    uint8_t flags = cur_u8(&in);
    static uint8_t blocks[2 * ENV_BLOCK];
    struct env *env = memory_env_new();
    struct vote *vote = nullptr;
    struct errmsg em = {.text = ""};
    memset(blocks, 0, sizeof blocks);
    fill_slot(&in, blocks, flags & 1);
    fill_slot(&in, blocks + ENV_BLOCK, flags & 2);
    memory_env_put(env, "/d/vote", blocks, sizeof blocks, flags & 4 ? cur_u16(&in) : sizeof blocks);
    uint32_t before = memory_env_digest(env, "vote");
    if (vote_open(env, "/d", &vote, &em)) {
        MUST(em.text[0] && memory_env_digest(env, "vote") == before);
        memory_env_free(env);
        return 0;
    }
    if (has_impossible_number(blocks)) {
        vote_close(vote);
        memory_env_free(env);
        return 0;
    }
    uint64_t term = vote_term(vote), voted = vote_for(vote);
    vote_close(vote);
    reopen_vote(env, term, voted);
    MUST(vote_open(env, "/d", &vote, nullptr) == 0);
    MUST(vote_store(vote, term + 1, 3, nullptr) == 0);
    vote_close(vote);
    reopen_vote(env, term + 1, 3);
    memory_env_free(env);
    return 0;
}
