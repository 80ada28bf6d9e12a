/* scrub.c: reads the Raft log and the binlog files in the background, so that damage is found while
 * other copies still exist.
 *
 * Happy path: a minute after startup, and then every scrub_interval, each binlog file is compared
 * with the checksum in the replicated state, at 16 MiB/s. The log is small and matters more, so it
 * is checked every ten minutes, one segment each second.
 *
 * Failure modes: a damaged binlog file is reported to the store, and refetch.c repairs it. For the
 * log see raft/core/io_scrub.c. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

enum {
    FIRST_PASS_S = 60,
    LOG_INTERVAL_S = 600,
    PIECE_PAUSE_MS = 16 /* between two reads of REPAIR_PIECE bytes */
};

struct pass {
    bool running, is_first;
    uint64_t ended_at;
};

struct scrub {
    struct cluster *cluster;
    struct pass log, files;
    struct repair *reader;
    struct repair_file file; /* the one being checked; era 0: none yet in this pass */
    struct binlog_end last;  /* the newest file when the pass began */
    struct env_timer pause;
};

bool cluster_file_facts(const struct cluster *c, size_t at, struct repair_file *file)
{
    struct filelist_file listed;
    filelist_get(c->state->files, at, &listed);
    bool sealed = at + 1 < filelist_count(c->state->files);
    *file = (struct repair_file){.era = listed.era,
                                 .size = sealed ? listed.size : c->state->boundary,
                                 .sum = sealed ? listed.sum : c->state->proof.boundary_crc,
                                 .sealed = sealed};
    memcpy(file->name, listed.name, sizeof file->name);
    return file->sum != 0;
}

static void scrub_end_pass(struct scrub *s, struct pass *pass)
{
    *pass = (struct pass){.ended_at = env_now(s->cluster->loop)};
}

static void scrub_read_soon(void *arg)
{
    struct scrub *s = arg;
    env_timer_start(&s->pause, PIECE_PAUSE_MS * ENV_MS);
}

static void scrub_read_piece(struct env_timer *timer)
{
    repair_check(CONTAINER_OF(timer, struct scrub, pause)->reader);
}

static void scrub_next_file(struct scrub *s)
{
    struct cluster *c = s->cluster;
    const struct filelist *files = c->state->files;
    size_t at, last = 0;
    bool goes_on = s->file.era && filelist_find_local(files, s->file.era, s->file.name, &at);
    bool has_files = s->last.era && filelist_find_local(files, s->last.era, s->last.name, &last) &&
                     setting_number(c->state, SETTING_ID_scrub_interval);
    for (at = goes_on ? at + 1 : filelist_first_local(files); has_files && at <= last; at++) {
        if (cluster_file_facts(c, at, &s->file)) {
            repair_select(s->reader, &s->file);
            store_drain(c->store, scrub_read_soon, s); /* the state is ahead of the files */
            return;
        }
    }
    scrub_end_pass(s, &s->files);
}

static void scrub_on_piece_read(void *owner, int status, const char *why)
{
    struct scrub *s = owner;
    struct cluster *c = s->cluster;
    size_t at;
    if (c->closing) {
        return;
    }
    if (status == REPAIR_MORE) {
        scrub_read_soon(s);
        return;
    }
    /* A purge may have removed the file; after a start, even one that is not applied again yet. */
    bool is_expected = filelist_find_local(c->state->files, s->file.era, s->file.name, &at) &&
                       core_applied(c->core) >= store_checkpoint_index(c->store) &&
                       !core_installs(c->core);
    if (status == E_CORRUPT && is_expected) {
        store_note_damage(c->store, s->file.era, s->file.name, why);
    } else if (status) {
        env_log(c->loop, is_expected ? ENV_WARN : ENV_INFO, "scrub: skipping a file: %s", why);
    }
    scrub_next_file(s);
}

static bool scrub_begin_if_due(struct scrub *s, struct pass *pass, uint64_t interval_s)
{
    interval_s = pass->is_first && interval_s > FIRST_PASS_S ? FIRST_PASS_S : interval_s;
    bool is_due = !pass->running && interval_s &&
                  env_now(s->cluster->loop) - pass->ended_at >= interval_s * ENV_S;
    pass->running = pass->running || is_due;
    return is_due;
}

void cluster_scrub_tick(struct cluster *c)
{
    struct scrub *s = c->scrub;
    uint64_t interval = setting_number(c->state, SETTING_ID_scrub_interval);
    scrub_begin_if_due(s, &s->log, interval < LOG_INTERVAL_S ? interval : LOG_INTERVAL_S);
    if (s->log.running && !rio_scrub_next(c->rio)) {
        scrub_end_pass(s, &s->log);
    }
    if (!MUTATED(SCRUB_FILES) && scrub_begin_if_due(s, &s->files, interval)) {
        s->file.era = 0;
        s->last = state_end(c->state);
        scrub_next_file(s);
    }
}

void cluster_scrub_open(struct cluster *c, const char *data_dir)
{
    struct pass first = {.is_first = true, .ended_at = env_now(c->loop)};
    c->scrub = MEM_NEW(struct scrub, .cluster = c, .log = first, .files = first);
    c->scrub->reader = repair_open(c->loop, data_dir, "scrub", scrub_on_piece_read, c->scrub);
    env_timer_open(c->loop, &c->scrub->pause, scrub_read_piece);
}

void cluster_scrub_close(struct cluster *c)
{
    env_timer_close(&c->scrub->pause);
    repair_close(c->scrub->reader);
}
