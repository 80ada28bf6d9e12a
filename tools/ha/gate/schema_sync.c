/* schema_sync.c: finds the database directories that have changed, and syncs their definitions. */
#include "tools/ha/gate/schema_sync.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

constexpr int WRITEBACK_S = 60; /* the kernel has written older changes */
constexpr int LOOK_PAUSES = 50; /* with many databases, looking takes at most 2% of the time */

constexpr int RETRY_S = 1; /* after a child could not be started */

static bool schema_has_changed(const char *path, time_t since)
{
    struct stat st;
    return !stat(path, &st) && st.st_ctime >= since;
}

static void schema_sync_directory(const char *dir, time_t since)
{
    LOCAL_STR(pattern) = mem_printf("%s/{db.opt,*.par,.,..}", dir);
    glob_t files = {};
    (void)glob(pattern, GLOB_BRACE | GLOB_NOSORT, nullptr, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *path = files.gl_pathv[i];
        if (!schema_has_changed(path, since)) {
            continue;
        }
        int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0 ? errno != ENOENT : fsync(fd)) {
            report_warn("cannot sync %s: %s", path, strerror(errno));
        }
        if (fd >= 0) {
            close(fd);
        }
    }
    globfree(&files);
}

/* Returns true if a database has changed. */
static bool schema_scan(const struct local_server *s, time_t since, bool syncs)
{
    LOCAL_STR(pattern) = mem_printf("%s/*/db.opt", s->dir);
    bool found = false;
    glob_t files = {};
    (void)glob(pattern, GLOB_NOSORT, nullptr, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        char *path = files.gl_pathv[i];
        bool has_new_options = schema_has_changed(path, since);
        *strrchr(path, '/') = 0;
        if (has_new_options || schema_has_changed(path, since)) {
            found = true;
            if (syncs) {
                schema_sync_directory(path, since);
            }
        }
    }
    globfree(&files);
    return found;
}

struct schema_scan {
    const struct local_server *s;
    time_t since;
};

static int schema_sync_changes(void *arg)
{
    const struct schema_scan *scan = arg;
    schema_scan(scan->s, scan->since, true);
    return 0;
}

void schema_sync_follow(struct schema_sync *w, const struct local_server *s)
{
    double began = clock_seconds();
    if (s->dialect.has_atomic_ddl || began < w->look_at || !process_wait(&w->pid, 0, nullptr)) {
        return;
    }
    time_t since = w->since ? w->since : time(nullptr) - WRITEBACK_S;
    w->since = time(nullptr) - 1; /* a file is written shortly after it is created */
    clock_t used = clock();
    bool has_changed = schema_scan(s, since, false);
    w->look_at = began + (double)(clock() - used) / CLOCKS_PER_SEC * LOOK_PAUSES;
    struct errmsg em;
    struct process_options options = {.function = schema_sync_changes,
                                      .arg = &(struct schema_scan){s, since},
                                      .death_signal = SIGKILL};
    if (has_changed && process_start(&options, &w->pid, &em)) {
        report_warn("cannot sync the definitions of databases: %s", em.text);
        w->since = since;
        w->look_at += RETRY_S;
    }
}

void schema_sync_stop(struct schema_sync *w)
{
    process_kill(&w->pid);
}
