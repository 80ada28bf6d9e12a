/* neighbours.c: counts the other nodes that keep their data on this node's disk.
 *
 * Happy path: they are counted at startup, then once a minute, and more often while the disk is
 * almost full. A short-lived thread reads the files, because the loop must not wait for a disk.
 *
 * Failure mode: a configuration that cannot be read, or whose data directory is missing, does not
 * count. The budget is then too large, which purges less. */
#include "node/neighbours.h"

#include "node/retention/disk_budget.h"
#include "protocol/base/mem.h"

#include <dirent.h>
#include <fnmatch.h>
#include <libgen.h>
#include <sched.h>
#include <stdio.h>
#include <sys/stat.h>

constexpr struct duration LOOK_TIME = SECONDS(2);
constexpr struct duration COUNT_EVERY = SECONDS(60);
constexpr struct duration ALMOST_FULL_EVERY = SECONDS(10);

static struct {
    struct control *control;
    char dir[4096];
    struct env_timer timer;
    struct instant counted_at;
    bool was_almost_full;
    struct env *thread; /* NULL unless it is counting */
    struct env_msg msg;
    size_t found; /* the thread's result */
} neighbours;

/* `own` NULL: any node counts, also this one. */
static bool is_neighbour(const char *name, const struct stat *own)
{
    struct config config;
    struct stat theirs;
    LOCAL_STR(path) = mem_printf("%s/%s", neighbours.dir, name);
    config_defaults(&config);
    return fnmatch("*.conf", name, FNM_PERIOD) == 0 && !stat(path, &theirs) &&
           S_ISREG(theirs.st_mode) && !config_read(path, &config, nullptr) &&
           !stat(config.data_dir, &theirs) &&
           (!own || (theirs.st_dev == own->st_dev && theirs.st_ino != own->st_ino));
}

static size_t count_nodes(const struct stat *own)
{
    size_t n = 0;
    DIR *dir = opendir(neighbours.dir);
    if (dir) {
        for (const struct dirent *entry; (entry = readdir(dir));) {
            n += is_neighbour(entry->d_name, own);
        }
        closedir(dir);
    }
    return n;
}

static size_t count_neighbours(void)
{
    struct stat own;
    return stat(neighbours.control->config->data_dir, &own) ? 0 : count_nodes(&own);
}

static void end_counting(void)
{
    if (neighbours.thread) {
        env_join(neighbours.thread);
        neighbours.thread = nullptr;
        neighbours.control->disk_neighbours = neighbours.found;
    }
}

static void neighbours_counted(struct env_msg *)
{
    end_counting();
}

static void count_on_thread(struct env_msg *msg)
{
    neighbours.found = count_neighbours();
    env_post_run(neighbours.control->loop, msg, neighbours_counted);
}

static void count_if_due(struct env_timer *timer)
{
    struct env *loop = neighbours.control->loop;
    bool is_almost_full = disk_own_need(neighbours.control).wanted > 0;
    struct duration every = !is_almost_full              ? COUNT_EVERY
                            : neighbours.was_almost_full ? ALMOST_FULL_EVERY
                                                         : DURATION_ZERO;
    neighbours.was_almost_full = is_almost_full;
    if (!neighbours.thread && time_ge(env_since(loop, neighbours.counted_at), every) &&
        !env_spawn(loop, "neighbours", &neighbours.thread)) {
        neighbours.counted_at = env_now(loop);
        env_post_run(neighbours.thread, &neighbours.msg, count_on_thread);
    }
    env_timer_start(timer, LOOK_TIME);
}

static void set_directory(const char *config_path)
{
    LOCAL_STR(path) = mem_str(config_path);
    snprintf(neighbours.dir, sizeof neighbours.dir, "%s", dirname(path));
}

unsigned neighbours_default_workers(const char *config_path)
{
    cpu_set_t cores;
    set_directory(config_path);
    size_t nodes = count_nodes(nullptr);
    return config_default_workers(
        sched_getaffinity(0, sizeof cores, &cores) ? 0 : (unsigned)CPU_COUNT(&cores),
        nodes ? (unsigned)nodes : 1);
}

void neighbours_begin(struct control *control, const char *config_path)
{
    set_directory(config_path);
    neighbours.control = control;
    neighbours.counted_at = env_now(control->loop);
    control->disk_neighbours = count_neighbours();
    env_timer_open(control->loop, &neighbours.timer, count_if_due);
    env_timer_start(&neighbours.timer, LOOK_TIME);
}

void neighbours_stop(void)
{
    env_timer_close(&neighbours.timer);
    end_counting();
}
