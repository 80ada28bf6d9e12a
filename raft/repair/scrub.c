/* scrub.c: reads the Raft log and the binlog files in the background, so that damage is found while
 * other copies still exist.
 *
 * Happy path: a pass over the binlog files begins a minute after startup, and then every
 * scrub_interval. It compares each file with the checksum in the replicated state, at a rate that
 * lets it end within half of that interval. The log is small and matters more, so it is checked
 * every ten minutes, one segment each second.
 *
 * The file DATA/scrub names the file that is being checked. After a restart the files from there on
 * come first. Otherwise a node that restarts often would only ever check its oldest files.
 *
 * Failure modes: a damaged binlog file is reported to the store, and refetch.c repairs it. For the
 * log see raft/core/io_scrub.c. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

constexpr struct duration FIRST_PASS_TIME = SECONDS(60);
constexpr struct duration LOG_INTERVAL = SECONDS(600);
/* From one read of REPAIR_PIECE bytes to the next: 16 to 256 MiB/s. Each wakes the loop. */
constexpr struct duration PIECE_MAX = MICROSECONDS(16000);
constexpr struct duration PIECE_MIN = MILLISECONDS(1);

struct pass {
    bool running, is_first;
    struct instant began_at;
};

struct scrub {
    struct cluster *cluster;
    struct pass log, files;
    struct repair *checker;
    struct repair_file file;    /* the one being checked */
    struct binlog_end last;     /* the newest file when the pass began */
    struct repair_file resume;  /* the name that DATA/scrub had at the start; era 0: none */
    struct duration piece_time; /* from one read to the next; chosen anew at each tick */
    struct instant read_at;     /* when the last read was due */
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

static struct duration scrub_piece_time(const struct state *state)
{
    size_t first = filelist_first_local(state->files);
    uint64_t bytes = filelist_bytes_from(state->files, first) + state->boundary;
    uint64_t pieces = bytes / REPAIR_PIECE + (filelist_count(state->files) - first) + 1;
    struct duration duration =
        MICROSECONDS(duration_us(setting_duration(state, SETTING_ID_scrub_interval)) / 2 / pieces);
    return time_lt(duration, PIECE_MIN) ? PIECE_MIN : time_min(PIECE_MAX, duration);
}

/* The time of a read counts as part of the pause. Time that was lost is not made up for. */
static void scrub_read_soon(void *arg)
{
    struct scrub *s = arg;
    struct instant now = env_now(s->cluster->loop), due = time_add(s->read_at, s->piece_time);
    struct instant rested =
        time_add(now, store_rest_after(s->cluster->store, time_diff(now, s->read_at)));
    s->read_at = time_max(due, rested);
    env_timer_start(&s->pause, time_add(time_diff(s->read_at, now), NANOSECONDS(1)));
}

static void scrub_read_piece(struct env_timer *timer)
{
    repair_check(CONTAINER_OF(timer, struct scrub, pause)->checker);
}

/* Goes on with file number `at`, or with the next one that can be checked. */
static void scrub_from_file(struct scrub *s, size_t at)
{
    struct cluster *c = s->cluster;
    size_t last = 0;
    bool has_files = s->last.era &&
                     filelist_find_local(c->state->files, s->last.era, s->last.name, &last) &&
                     setting_number(c->state, SETTING_ID_scrub_interval);
    for (; has_files && at <= last; at++) {
        if (cluster_file_facts(c, at, &s->file)) {
            repair_select(s->checker, &s->file);
            store_drain(c->store, scrub_read_soon, s); /* the state is ahead of the files */
            return;
        }
    }
    s->files.running = false;
}

/* The number of this file plus `n`; that of the oldest local file if it has been purged. */
static size_t scrub_find_file(const struct scrub *s, const struct repair_file *file, size_t n)
{
    const struct filelist *files = s->cluster->state->files;
    size_t at;
    return file->era && filelist_find_local(files, file->era, file->name, &at)
               ? at + n
               : filelist_first_local(files);
}

static void scrub_begin_files(struct scrub *s)
{
    size_t at = scrub_find_file(s, &s->resume, 0);
    s->resume.era = 0;
    s->last = state_end(s->cluster->state);
    /* The rest of an interrupted pass is followed by a whole one. */
    s->files.is_first = at > filelist_first_local(s->cluster->state->files);
    scrub_from_file(s, at);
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
    scrub_from_file(s, scrub_find_file(s, &s->file, 1));
}

static bool scrub_begin_if_due(struct scrub *s, struct pass *pass, struct duration interval)
{
    interval = pass->is_first && time_gt(interval, FIRST_PASS_TIME) ? FIRST_PASS_TIME : interval;
    bool is_due = !pass->running && time_is_set(interval) &&
                  time_ge(env_since(s->cluster->loop, pass->began_at), interval);
    if (is_due) {
        *pass = (struct pass){.running = true, .began_at = env_now(s->cluster->loop)};
    }
    return is_due;
}

void cluster_scrub_tick(struct cluster *c)
{
    struct scrub *s = c->scrub;
    struct duration interval = setting_duration(c->state, SETTING_ID_scrub_interval);
    scrub_begin_if_due(s, &s->log, time_min(interval, LOG_INTERVAL));
    if (s->log.running && !rio_scrub_next(c->rio)) {
        s->log.running = false;
    }
    s->piece_time = scrub_piece_time(c->state);
    if (!MUTATED(SCRUB_FILES) && scrub_begin_if_due(s, &s->files, interval)) {
        scrub_begin_files(s);
    }
}

void cluster_scrub_open(struct cluster *c, const char *data_dir)
{
    struct pass first = {.is_first = true, .began_at = env_now(c->loop)};
    c->scrub = MEM_NEW(struct scrub, .cluster = c, .log = first, .files = first);
    c->scrub->checker = repair_open(c->loop, data_dir, "scrub", scrub_on_piece_read, c->scrub);
    repair_keep_bookmark(c->scrub->checker, data_dir, &c->scrub->resume);
    env_timer_open(c->loop, &c->scrub->pause, scrub_read_piece);
}

void cluster_scrub_close(struct cluster *c)
{
    env_timer_close(&c->scrub->pause);
    repair_close(c->scrub->checker);
}
