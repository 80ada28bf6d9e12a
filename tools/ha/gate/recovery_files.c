/* recovery_files.c: sets the binlog of a stopped server aside, and gives it an empty one.
 *
 * The files are found by their names, because the crash may have damaged the index. */
#include "tools/ha/gate/recovery.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/tail.h"
#include "tools/common/client/file.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ASIDE_PREFIX "unsynced-"

#define LOCAL_GLOB(name) __attribute__((cleanup(globfree))) glob_t name

/* Finds the paths that consist of the first n bytes of `path` and a match of `pattern`. */
static glob_t files_find(const char *path, ptrdiff_t n, const char *pattern)
{
    LOCAL_BUF(escaped, RUN_TEXT_MAX);
    glob_t found = {};
    for (ptrdiff_t i = 0; i < n; i++) {
        buf_printf(&escaped, "%s%c", strchr("*?[\\", path[i]) ? "\\" : "", path[i]);
    }
    buf_str(&escaped, pattern);
    (void)glob(buf_cstr(&escaped), 0, nullptr, &found);
    return found;
}

static glob_t files_find_beside(const char *path, const char *pattern)
{
    return files_find(path, strrchr(path, '/') + 1 - path, pattern);
}

static glob_t files_find_binlog(const struct unsynced *mark)
{
    return files_find(mark->binlog, strrchr(mark->binlog, '.') - mark->binlog, ".[0-9]*[0-9]");
}

static unsigned long files_number(const char *path)
{
    return strtoul(strrchr(path, '.') + 1, nullptr, 10);
}

struct binlog_head {
    uint8_t bytes[EVENT_MAGIC_SIZE + EVENT_FORMAT_MAX];
    struct event_header header;
    struct event_format format;
};

/* Also reads MariaDB's encrypted files, whose first event is plain. */
[[nodiscard]] static bool files_read_head(const char *path, struct binlog_head *head)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t n = read(fd, head->bytes, sizeof head->bytes);
    close(fd);
    struct cur c = cur_of(head->bytes, n > 0 ? (size_t)n : 0);
    const uint8_t *magic = cur_bytes(&c, EVENT_MAGIC_SIZE);
    return cur_ok(&c) && !memcmp(magic, EVENT_MAGIC, EVENT_MAGIC_SIZE) &&
           !event_peek(c.p, cur_left(&c), &head->header, nullptr) &&
           head->header.size <= cur_left(&c) &&
           !event_format_read(c.p, head->header.size, &head->format, nullptr);
}

bool recovery_was_bypassed(const struct unsynced *mark)
{
    if (!mark->binlog[0]) {
        return false;
    }
    LOCAL_GLOB(files) = files_find_binlog(mark);
    struct binlog_head head;
    unsigned starts = 0;
    for (size_t i = 0; i < files.gl_pathc; i++) {
        starts += files_number(files.gl_pathv[i]) > files_number(mark->binlog) &&
                  files_read_head(files.gl_pathv[i], &head) && head.format.created;
    }
    return starts > (mark->stage != UNSYNCED_RELAXED);
}

/* ---- the replacement ---- */

static void files_set_aside(struct run *r, const char *path)
{
    const char *name = strrchr(path, '/') + 1;
    LOCAL_STR(aside) = mem_printf("%.*s" ASIDE_PREFIX "%s", (int)(name - path), path, name);
    if (run_ok(r) && rename(path, aside)) {
        run_fail(r, ERROR_file_error, "cannot rename %s: %s", path, strerror(errno));
    }
}

static void files_remove(struct run *r, const struct local_server *s, glob_t found)
{
    for (size_t i = 0; i < found.gl_pathc; i++) {
        local_server_remove(r, s, found.gl_pathv[i]);
    }
    globfree(&found);
}

/* The server would apply the relay log of an interrupted replay under its own server_id, and so
 * skip its own transactions. */
static void files_remove_relay_log(struct run *r, const struct local_server *s, const char *option)
{
    LOCAL_STR(path) = server_config_path(s->dir, option[0] ? option : "relay", "");
    files_remove(r, s, files_find_beside(path, "*-" RECOVERY_CHANNEL ".*"));
}

/* Writes the empty file, and puts its path into the mark. */
static bool files_write_empty_binlog(struct run *r, const struct local_server *s, const glob_t *old,
                                     struct unsynced *mark)
{
    LOCAL_BUF(content, RUN_TEXT_MAX);
    struct binlog_head head;
    unsigned long last = 0;
    for (size_t i = old->gl_pathc; i--;) {
        last = files_number(old->gl_pathv[i]) > last ? files_number(old->gl_pathv[i]) : last;
        if (!content.len && files_read_head(old->gl_pathv[i], &head)) {
            event_build_crashed_file(&content, head.bytes + EVENT_MAGIC_SIZE, &head.format,
                                     s->server_id);
        }
    }
    if (!content.len) {
        return run_fail(r, ERROR_binlog_damaged, "no binlog file beside %s has a readable header",
                        mark->binlog);
    }
    char *dot = strrchr(mark->binlog, '.');
    snprintf(dot, sizeof mark->binlog - (size_t)(dot - mark->binlog), ".%06lu", last + 1);
    return local_server_write(r, s, mark->binlog, &content);
}

bool recovery_prepare(struct run *r, const struct local_server *s)
{
    struct unsynced mark = unsynced_read(s);
    LOCAL_GLOB(old) = files_find_binlog(&mark);
    LOCAL_STR(index) = server_config_binlog_index(&s->config, s->dir);
    LOCAL_BUF(line, RUN_TEXT_MAX);
    if (!index) {
        index = mem_printf("%.*s.index", (int)(strrchr(mark.binlog, '.') - mark.binlog),
                           mark.binlog);
    }
    if (s->config.prevents_rollback[0]) {
        return run_fail(r, ERROR_server_setting,
                        "cannot recover the server while its configuration has %s",
                        s->config.prevents_rollback);
    }
    mark.stage = UNSYNCED_RECOVERING;
    mark.reason[0] = 0;
    if (!files_write_empty_binlog(r, s, &old, &mark) || !unsynced_write(r, s, &mark)) {
        return false;
    }
    /* With its old UUID, the server would reuse the GTIDs of the transactions that it rolls back.
     */
    local_server_remove(r, s, "auto.cnf");
    files_remove_relay_log(r, s, s->config.relay_log);
    files_remove_relay_log(r, s, s->config.relay_log_index);
    const char *dot = strrchr(strrchr(index, '/'), '.');
    ptrdiff_t stem = dot ? dot - index : (ptrdiff_t)strlen(index);
    files_remove(r, s, files_find(index, stem, ".index_crash_safe"));
    files_remove(r, s, files_find(index, stem, ".~rec~"));
    buf_printf(&line, "%s\n", mark.binlog);
    local_server_write(r, s, index, &line);
    for (size_t i = 0; i < old.gl_pathc; i++) {
        files_set_aside(r, old.gl_pathv[i]);
    }
    if (run_ok(r) && !file_sync_directory_of(mark.binlog)) {
        return run_fail(r, ERROR_file_error, "cannot sync the directory of %s: %s", mark.binlog,
                        strerror(errno));
    }
    run_say(
        r,
        "The server is recovered from the cluster's log. Its binlog files were renamed to " ASIDE_PREFIX
        "*.");
    return run_ok(r);
}

void recovery_expire_files(struct run *r, const struct local_server *s)
{
    LOCAL_STR(binlog) = local_binlog_file_after(s, "");
    if (!binlog || unsynced_read(s).stage > UNSYNCED_RELAXED) {
        return;
    }
    LOCAL_GLOB(files) = files_find_beside(binlog, ASIDE_PREFIX "*.[0-9]*[0-9]");
    LOCAL_SERVER(session);
    if (!files.gl_pathc || !local_server_log_in(r, s, &session)) {
        return;
    }
    long seconds = strtol(
        server_value(
            r, &session,
            "SELECT @@binlog_expire_logs_seconds /*!80029 * @@binlog_expire_logs_auto_purge */"),
        nullptr, 10);
    for (size_t i = 0; seconds > 0 && i < files.gl_pathc; i++) {
        struct stat st;
        if (!stat(files.gl_pathv[i], &st) && st.st_mtime < time(nullptr) - seconds) {
            local_server_remove(r, s, files.gl_pathv[i]);
        }
    }
}
