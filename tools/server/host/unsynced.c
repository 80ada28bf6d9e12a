/* unsynced.c: stores the mark of a relaxed server, and identifies and syncs its file systems. */
#include "tools/server/host/unsynced.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define UNKNOWN "?"

constexpr int DIRECTORIES = 6;
constexpr int BOOT_ID_LENGTH = 36;

static const char *const STAGE_NAMES[] = {"", "relaxed", "recovering", "failed", "diverged"};

/* ---- the file: a line for each member, after one with the server_id ---- */

static const char *unsynced_next_line(char **rest)
{
    return *rest ? strsep(rest, "\n") : "";
}

struct unsynced unsynced_read(const struct local_server *s)
{
    const struct unsynced damaged = {UNSYNCED_DIVERGED,
                                     .reason = "its file " GATE_UNSYNCED_FILE " is unreadable"};
    struct unsynced mark = {.stage = UNSYNCED_NONE};
    LOCAL_STR(path) = server_config_path(s->dir, GATE_UNSYNCED_FILE, "");
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (input_read_path(path, &text)) {
        return errno == ENOENT ? mark : damaged;
    }
    LOCAL_STR(lines) = mem_str(buf_cstr(&text));
    char *rest = lines;
    unsigned long server_id = strtoul(unsynced_next_line(&rest), nullptr, 10);
    if (server_id && server_id != s->server_id) { /* it came with a copy of another server */
        return mark;
    }
    int stage = state_name_find(STAGE_NAMES, sizeof STAGE_NAMES / sizeof *STAGE_NAMES,
                                unsynced_next_line(&rest));
    mark.stage = (enum unsynced_stage)stage;
    mark.pid = (pid_t)strtol(unsynced_next_line(&rest), nullptr, 10);
    mark.is_recoverable = value_is_yes(unsynced_next_line(&rest));
    snprintf(mark.cache, sizeof mark.cache, "%s", unsynced_next_line(&rest));
    snprintf(mark.binlog, sizeof mark.binlog, "%s", unsynced_next_line(&rest));
    snprintf(mark.reason, sizeof mark.reason, "%s", unsynced_next_line(&rest));
    const char *name = strrchr(mark.binlog, '/');
    return rest && stage > UNSYNCED_NONE && name && strchr(name, '.') ? mark : damaged;
}

bool unsynced_write(struct run *r, const struct local_server *s, const struct unsynced *mark)
{
    CHECK(mark->stage != UNSYNCED_NONE); /* such a file would count as damaged */
    LOCAL_BUF(text, RUN_TEXT_MAX);
    buf_printf(&text, "%" PRIu32 "\n%s\n%d\n%d\n%s\n%s\n%s\n", s->server_id,
               STAGE_NAMES[mark->stage], (int)mark->pid, mark->is_recoverable, mark->cache,
               mark->binlog, mark->reason);
    return local_server_write(r, s, GATE_UNSYNCED_FILE, &text);
}

bool unsynced_give_up(struct run *r, const struct local_server *s, enum unsynced_stage stage,
                      const char *reason)
{
    CHECK(stage >= UNSYNCED_FAILED);
    struct unsynced mark = unsynced_read(s);
    mark.stage = stage;
    snprintf(mark.reason, sizeof mark.reason, "%.*s", (int)strcspn(reason, "\n"), reason);
    return unsynced_write(r, s, &mark);
}

/* ---- the file systems ---- */

static char *unsynced_directory(const struct local_server *s, const struct unsynced *mark, size_t i)
{
    LOCAL_STR(binlog) = mem_str(mark->binlog);
    strrchr(binlog, '/')[1] = 0;
    const char *names[DIRECTORIES] = {"",
                                      binlog,
                                      s->config.innodb_home,
                                      s->config.redo_dir,
                                      s->config.undo_dir,
                                      s->config.aria_dir};
    return server_config_path(s->dir, names[i], "");
}

/* A mounted file system has a directory in /sys/fs, which gets a new inode number at each mount.
 * Unlike a mount id, that number is the same in every namespace, and is not reused. 0: unknown. */
static uintmax_t unsynced_mount_number(const char *dir)
{
    static const char *const types[] = {"ext4", "xfs"};
    char device[PATH_MAX];
    struct stat st;
    if (stat(dir, &st)) {
        return 0;
    }
    LOCAL_STR(link) = mem_printf("/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    for (size_t i = 0; i < sizeof types / sizeof *types && realpath(link, device); i++) {
        LOCAL_STR(path) = mem_printf("/sys/fs/%s%s", types[i], strrchr(device, '/'));
        if (!stat(path, &st)) {
            return st.st_ino;
        }
    }
    return 0;
}

static void unsynced_identify_cache(const struct local_server *s, struct unsynced *mark)
{
    LOCAL_BUF(boot, RUN_TEXT_MAX);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    buf_printf(&text, "%.*s", BOOT_ID_LENGTH,
               input_read_path("/proc/sys/kernel/random/boot_id", &boot) ? UNKNOWN
                                                                         : buf_cstr(&boot));
    for (size_t i = 0; i < DIRECTORIES; i++) {
        LOCAL_STR(dir) = unsynced_directory(s, mark, i);
        uintmax_t number = unsynced_mount_number(dir);
        buf_printf(&text, " %ju%s", number, number ? "" : UNKNOWN);
    }
    snprintf(mark->cache, sizeof mark->cache, "%s", buf_cstr(&text));
}

bool unsynced_is_cached(const struct local_server *s, const struct unsynced *mark, pid_t pid)
{
    struct unsynced now = *mark;
    if (mark->stage != UNSYNCED_RELAXED) {
        return false;
    }
    unsynced_identify_cache(s, &now);
    if (pid && pid == mark->pid) { /* its open files have kept the file systems mounted */
        return !strncmp(now.cache, mark->cache, BOOT_ID_LENGTH);
    }
    return !strcmp(now.cache, mark->cache) && !strstr(now.cache, UNKNOWN) && !mark->reason[0];
}

/* The kernel reports a failed write only once, so the mark has to remember it. */
static bool unsynced_sync(struct run *r, const struct local_server *s, struct unsynced *mark)
{
    for (size_t i = 0; i < DIRECTORIES && run_ok(r); i++) {
        LOCAL_STR(dir) = unsynced_directory(s, mark, i);
        int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0) {
            return run_fail(r, ERROR_file_error, "cannot open %s: %s", dir, strerror(errno));
        }
        if (syncfs(fd)) {
            snprintf(mark->reason, sizeof mark->reason,
                     "the file system of %.150s has lost a write (%s); restart the server", dir,
                     strerror(errno));
        }
        close(fd);
    }
    return run_ok(r) && !mark->reason[0];
}

bool unsynced_begin(struct run *r, const struct local_server *s, pid_t pid)
{
    struct unsynced mark = {UNSYNCED_RELAXED, pid, .is_recoverable = true};
    LOCAL_STR(binlog) = local_binlog_file_after(s, "");
    if (!binlog || !strchr(strrchr(binlog, '/'), '.')) {
        return run_fail(r, ERROR_file_error, "the gate cannot find the server's binlog");
    }
    snprintf(mark.binlog, sizeof mark.binlog, "%s", binlog);
    unsynced_identify_cache(s, &mark);
    return unsynced_sync(r, s, &mark) ? unsynced_write(r, s, &mark)
                                      : run_fail(r, ERROR_needs_recovery, "%s", mark.reason);
}

bool unsynced_end(struct run *r, const struct local_server *s)
{
    struct unsynced mark = unsynced_read(s);
    if (mark.stage >= UNSYNCED_FAILED) {
        return run_fail(r, ERROR_needs_recovery, "%s", mark.reason);
    }
    if (mark.stage != UNSYNCED_NONE && !unsynced_sync(r, s, &mark)) {
        unsynced_write(r, s, &mark);
        return run_fail(r, ERROR_needs_recovery, "%s", mark.reason);
    }
    return local_server_remove(r, s, GATE_UNSYNCED_FILE);
}
