/* fuzz_snapshot: the file of a snapshot.
 *
 * Input: flags (1: correct the checksum), then the file. Properties: a snapshot that was read can
 * be written, and is then read in the same way. The manifest is read as a node does it. */
#include "protocol/base/crc.h"
#include "raft/core/snapshot.h"
#include "raft/state/state.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/memory_env.h"

constexpr int HEAD = 16;

static void check_snapshot_round_trip(struct env *env, const struct snapshot *s)
{
    struct snapshot again;
    MUST(snapshot_write(env, "/d", SNAPSHOT_FILE, s, nullptr) == 0);
    MUST(snapshot_read(env, "/d", SNAPSHOT_FILE, &again, nullptr) == 0);
    MUST(again.index == s->index && again.term == s->term &&
         again.configuration_index == s->configuration_index);
    MUST(again.members.n == s->members.n && again.data.len == s->data.len);
    for (size_t i = 0; i < s->members.n; i++) {
        MUST(again.members.servers[i].id == s->members.servers[i].id &&
             again.members.servers[i].role == s->members.servers[i].role);
        MUST(!strcmp(again.members.servers[i].address, s->members.servers[i].address));
    }
    MUST(s->data.len == 0 || !memcmp(again.data.data, s->data.data, s->data.len));
    snapshot_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    uint8_t flags = cur_u8(&in);
    size_t n;
    const uint8_t *rest = cur_rest(&in, &n);
    uint8_t *file = fuzz_exact(rest, size ? n : 0);
    struct env *env = memory_env_new();
    struct snapshot s;
    struct errmsg em = {.text = ""};
    n = size ? n : 0;
    if (flags & 1 && n >= HEAD) {
        le_put(file + HEAD - 4, crc32c_of(0, file + HEAD, n - HEAD), 4);
    }
    memory_env_put(env, "/d/snapshot", file, n, n);
    int rc = snapshot_read(env, "/d", SNAPSHOT_FILE, &s, &em);
    if (rc) {
        MUST(em.text[0] && (rc == E_CORRUPT || rc == E_VERSION));
        MUST(!s.members.servers && !s.data.data);
    } else {
        struct state *state = nullptr;
        struct cur c = cur_of(s.data.data, s.data.len);
        check_snapshot_round_trip(env, &s);
        if (state_decode(&c, &state) == 0) {
            state_free(state);
        }
        snapshot_free(&s);
    }
    memory_env_free(env);
    free(file);
    return 0;
}
