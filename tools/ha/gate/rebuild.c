/* rebuild.c: the automatic rebuild of an old source from the newest backup.
 *
 * Happy path: the cluster allows it (decide_rebuild), and the server's binlog proves that no client
 * has seen a commit that only this server has. The backup is restored beside the old data, and the
 * two are swapped. The server then rejoins like a rewound one, but is suspect until it is verified.
 *
 * Failure mode: the old data is untouched, and the server remains blocked. */
#include "tools/ha/gate/rebuild.h"

#include "protocol/base/mem.h"
#include "tools/backup/create/host.h"
#include "tools/backup/restore/replacement.h"
#include "tools/common/client/input.h"
#include "tools/ha/gate/rewind.h"
#include "tools/server/host/unsynced.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#define INTERRUPTED "it was interrupted"
#define RESTORED "restored"

constexpr int UNLOGGED_S = 1;
constexpr int SOURCE_S = 600; /* for the new source to be healthy */
constexpr int TAKEN_S = 30;   /* for a request to be taken */

/* The log consists of blocks. Each statement under way has one that begins with EXECUTE. */
static bool rebuild_has_open_ddl_log(const struct local_server *s)
{
    constexpr int BLOCK = 4096;
    constexpr int EXECUTE = 1;
    LOCAL_STR(path) = server_config_path(s->dir, "ddl_recovery.log", "");
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    uint8_t type = 0;
    for (off_t at = BLOCK; fd >= 0 && type != EXECUTE && pread(fd, &type, 1, at) == 1;
         at += BLOCK) {
    }
    return fd >= 0 && !close(fd) && type == EXECUTE;
}

static double rebuild_modified_at(const char *path)
{
    struct stat st;
    return path && !stat(path, &st) ? (double)st.st_mtim.tv_sec + (double)st.st_mtim.tv_nsec / 1e9
                                    : 0;
}

/* TRUNCATE, and DDL on partitions and databases, take effect before they are logged, and leave
 * nothing in the DDL log. But each changes a database's directory or its db.opt. Other sessions may
 * still have written to the binlog for a moment after that. */
static bool rebuild_has_late_file_change(const struct local_server *s)
{
    LOCAL_STR(binlog) = local_binlog_file_after(s, "");
    LOCAL_STR(pattern) = mem_printf("%s/*/db.opt", s->dir);
    double since = rebuild_modified_at(binlog) - UNLOGGED_S;
    bool found = false;
    glob_t files = {};
    (void)glob(pattern, 0, nullptr, &files);
    for (size_t i = 0; binlog && i < files.gl_pathc; i++) {
        found |= rebuild_modified_at(files.gl_pathv[i]) > since;
        *strrchr(files.gl_pathv[i], '/') = 0;
        found |= rebuild_modified_at(files.gl_pathv[i]) > since;
    }
    globfree(&files);
    return found;
}

bool rebuild_finds_unfinished_ddl(const struct local_server *s)
{
    return !s->dialect.has_atomic_ddl &&
           (rebuild_has_open_ddl_log(s) || rebuild_has_late_file_change(s));
}

/* ---- the gate ---- */

static bool rebuild_await_permission(struct run *r, struct asker *asker)
{
    static const char *const reasons[REBUILD_VERDICTS] = {
        [REBUILD_OFF] = "the cluster no longer allows it",
        [REBUILD_AFTER_LOSS] = "an alarm reports that commits may have been lost",
        [REBUILD_HAS_ERRANT] = "the server has errant transactions",
        [REBUILD_HAS_DIFFERENCE] = "a difference between servers is unresolved"};
    struct waiting w = run_begin_wait(r, SOURCE_S);
    struct standing state;
    while (!ask_state(asker, &state) || state.rebuild == REBUILD_AWAITS_SOURCE) {
        if (!run_wait(r, &w, "the new source is not protected")) {
            return false;
        }
    }
    return state.rebuild == REBUILD_ALLOWED
               ? run_ok(r)
               : run_fail(r, ERROR_rebuild_refused, "%s", reasons[state.rebuild]);
}

/* Waits for the lock, and returns the result of the attempt after this change; NULL: there was
 * none. */
static char *rebuild_read_record(const struct local_server *s, uint64_t change)
{
    LOCAL_STR(path) = server_config_path(s->dir, REBUILD_RECORD, "");
    LOCAL_BUF(text, RUN_TEXT_MAX);
    char *result;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return nullptr;
    }
    (void)flock(fd, LOCK_SH);
    (void)input_read_all(fd, &text);
    close(fd);
    return strtoull(buf_cstr(&text), &result, 10) == change && *result ? mem_str(result + 1)
                                                                       : nullptr;
}

static bool rebuild_request(struct run *r, const struct local_server *s, uint64_t change)
{
    LOCAL_STR(path) = server_config_path(s->dir, REBUILD_REQUEST, "");
    LOCAL_BUF(text, RUN_TEXT_MAX);
    buf_printf(&text, "%" PRIu64 "\n", change);
    local_server_write(r, s, REBUILD_REQUEST, &text);
    for (double end = clock_seconds() + TAKEN_S;
         rebuild_is_requested(s) && clock_seconds() < end;) {
        clock_nap();
    }
    return unlink(path)
               ? run_ok(r)
               : run_fail(r, ERROR_rebuild_failed,
                          "no service has picked up the request; repeat holdfast gate install");
}

bool rebuild_server(struct run *r, const struct local_server *s, struct asker *asker,
                    struct standing state)
{
    if (!rebuild_await_permission(r, asker) || !swap_check(r, s)) {
        return false;
    }
    if (unsynced_read(s).stage == UNSYNCED_NONE) { /* otherwise decide_recovery has judged it */
        rewind_server(r, &(struct rewind_options){.data_dir = s->dir,
                                                  .gate_config = &s->config,
                                                  .only_proves_unacknowledged = true});
    }
    if (!run_ok(r)) {
        return false;
    }
    run_say(r, "Rebuild the server from the newest backup.");
    (void)ask_alter(
        asker,
        "REFUSED TO START 'its gate has begun to rebuild it from the newest backup; act only if that is no longer running on its host'");
    LOCAL_STR(result) = rebuild_read_record(s, state.replaced_by);
    if ((!result || !result[0]) && rebuild_request(r, s, state.replaced_by)) {
        mem_free(result);
        result = rebuild_read_record(s, state.replaced_by);
    }
    /* An attempt that ended with its gate, as in a power cut, is repeated. This one died alone. */
    if (result && !result[0]) {
        LOCAL_BUF(text, RUN_TEXT_MAX);
        buf_printf(&text, "%" PRIu64 "\n" INTERRUPTED, state.replaced_by);
        local_server_write(r, s, REBUILD_RECORD, &text);
    }
    if (!result || strcmp(result, RESTORED) != 0) {
        return run_fail(r, ERROR_rebuild_failed,
                        "the attempt failed (to allow another, delete %s/" REBUILD_RECORD "): %s",
                        s->dir, result && result[0] ? result : INTERRUPTED);
    }
    /* The restore may have taken hours. */
    return rebuild_await_permission(r, asker) && swap_commit(r, s);
}

/* ---- the privileged process ---- */

bool rebuild_is_requested(const struct local_server *s)
{
    LOCAL_STR(path) = server_config_path(s->dir, REBUILD_REQUEST, "");
    return !access(path, F_OK);
}

[[nodiscard]] static int rebuild_take_request(const struct local_server *s)
{
    LOCAL_STR(request) = server_config_path(s->dir, REBUILD_REQUEST, "");
    LOCAL_STR(record) = server_config_path(s->dir, REBUILD_RECORD, "");
    AS_OWNER(s->user);
    int fd = open(request, O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0 && (flock(fd, LOCK_EX | LOCK_NB) || rename(request, record))) {
        close(fd);
        return -1;
    }
    return fd;
}

void rebuild_serve_request(struct run *r, const struct local_server *s, const char *host_dir)
{
    int record = rebuild_take_request(s);
    if (record < 0) {
        run_fail(r, ERROR_rebuild_refused, "the gate of %s has not requested a rebuild: %s", s->dir,
                 strerror(errno));
        return;
    }
    if (!backup_host_use_account(host_dir, r->node)) {
        run_fail(r, ERROR_rebuild_refused,
                 "this host has no backup configuration; see holdfast backup install");
    }
    if (strcmp(run_setting(r, "auto_rebuild"), "on") != 0) {
        run_fail(r, ERROR_rebuild_refused, "auto_rebuild is off");
    }
    replacement_restore(r, s, host_dir);
    AS_OWNER(s->user);
    if (dprintf(record, "%s", run_ok(r) ? RESTORED : r->failure.text) < 0 || fsync(record)) {
        report_warn("cannot record the result of the rebuild: %s", strerror(errno));
    }
    close(record);
}
