/* cluster_archive.c: with --archive, plays the two child processes of each node.
 *
 * The archive has whatever the leader's record says, and the record lags behind the log at random.
 * The janitor purges what is archived. The downloads are slow, fail, or deliver a damaged block,
 * and blocks vanish from the cache. In spite of that, no replica may ever be refused, and in the
 * end a new replica has to get the whole history. */
#include "tests/sim/cluster_world.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/index.h"
#include "tests/sim/disk.h"
#include "tests/sim/pull_sim.h"

#include <string.h>

#define CACHE "/data/" CACHE_DIR
#define WANTED CACHE "/" CACHE_WANTED_DIR

constexpr int NAMES_MAX = 64;

struct names {
    char *name[NAMES_MAX];
    size_t n;
};

static void add_name(void *arg, const char *name)
{
    struct names *names = arg;
    if (names->n < NAMES_MAX && strcmp(name, CACHE_WANTED_DIR) != 0) {
        names->name[names->n++] = mem_str(name);
    }
}

static void put_file(struct world *w, struct disk *disk, const char *path, const struct buf *bytes)
{
    struct disk_node *file;
    struct duration now = sim_now(w->sim);
    if (disk_open(disk, path, true, true, now, &file) == 0) {
        disk_write(disk, file, bytes->data, bytes->len, 0, now, DURATION_MAX);
        disk_release(disk, file);
    }
}

static void answer_request(struct world *w, struct disk *disk, const char *name)
{
    struct cache_request request;
    CHECK(cache_request_read(name, &request));
    for (uint32_t i = 0; i < request.count; i++) {
        LOCAL_STR(path) = cache_block_path(CACHE, request.era, request.name, request.block + i);
        LOCAL_STR(error_path) = mem_printf("%s" CACHE_ERROR_SUFFIX, path);
        LOCAL_BUF(bytes, INDEX_MAX);
        if (rng_chance(&w->archive_rng, 5)) {
            buf_str(&bytes, "the archive does not answer");
            put_file(w, disk, error_path, &bytes);
            return;
        }
        pull_sim_block(w->history, &request, request.block + i, &bytes);
        bytes.data[rng_below(&w->archive_rng, bytes.len)] ^= rng_chance(&w->archive_rng, 5);
        put_file(w, disk, path, &bytes);
        w->downloads++;
    }
}

static void play_pull(struct world *w, struct disk *disk)
{
    struct names cached = {.n = 0}, wanted = {.n = 0};
    struct duration now = sim_now(w->sim);
    (void)disk_mkdir(disk, CACHE, now);
    (void)disk_mkdir(disk, WANTED, now);
    (void)disk_list(disk, CACHE, add_name, &cached);
    (void)disk_list(disk, WANTED, add_name, &wanted);
    for (size_t i = 0; i < cached.n; i++) {
        LOCAL_STR(name) = cached.name[i];
        LOCAL_STR(path) = mem_printf(CACHE "/%s", name);
        if (rng_chance(&w->archive_rng, strstr(name, CACHE_ERROR_SUFFIX) ? 50 : 5)) {
            (void)disk_unlink(disk, path, now);
        }
    }
    for (size_t i = 0; i < wanted.n; i++) {
        LOCAL_STR(name) = wanted.name[i];
        LOCAL_STR(path) = mem_printf(WANTED "/%s", name);
        if (rng_chance(&w->archive_rng, 80) && disk_unlink(disk, path, now) == 0) {
            answer_request(w, disk, name);
        }
    }
}

static void play_push(struct world *w)
{
    struct world_node *leader = world_leader(w);
    if (!leader || !cluster_leading(leader->cluster) ||
        !state_file(cluster_state(leader->cluster))) {
        return;
    }
    const struct state *state = cluster_state(leader->cluster);
    struct record record = {.kind = RECORD_ARCHIVE, .archive = {.url = "file:///archive"}};
    struct filelist_file next;
    size_t at = state_archive_next(state), newest = filelist_count(state->files) - 1;
    if ((state_archive(state)->url[0] && at == newest) || w->archived > newest) {
        return;
    }
    /* not from `at` on: a record that is still on its way may be further, and none may go back */
    w->archived = (size_t)rng_between(&w->archive_rng, w->archived, newest);
    filelist_get(state->files, w->archived, &next);
    record.archive.next_era = next.era;
    memcpy(record.archive.next_file, next.name, sizeof next.name);
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_put_record(&entry, &record);
    cluster_propose(leader->cluster, &entry, nullptr, nullptr);
}

void cluster_play_archive(void *world)
{
    struct world *w = world;
    if (!w->archive) { /* the world is being freed */
        return;
    }
    if (rng_chance(&w->archive_rng, 50)) {
        play_push(w);
    }
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (sim_host_process(w->node_hosts[i])) {
            play_pull(w, sim_host_disk(w->node_hosts[i]));
        }
    }
    sim_after(w->sim, rng_duration(&w->archive_rng, MILLISECONDS(1), MILLISECONDS(100)),
              cluster_play_archive, w);
}

bool cluster_has_archive(struct world *w)
{
    struct world_node *leader = world_leader(w);
    return leader && state_archive(cluster_state(leader->cluster))->url[0];
}
