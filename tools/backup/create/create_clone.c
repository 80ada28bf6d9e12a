/* create_clone.c: a backup with MySQL's CLONE.
 *
 * Happy path: the server clones itself into a staging directory. MySQL reveals the position of a
 * clone only after its recovery, so a private server starts on it once. Then tar streams it.
 *
 * Failure modes: the statement is killed before the disk fills. If this command is killed instead,
 * the server would continue, so a watchdog process then kills the statement. */
#include "tools/backup/create/create_impl.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/backup_sessions.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#define RESERVE_MIN (UINT64_C(256) << 20)
#define RESERVE_MAX (UINT64_C(10) << 30)
constexpr int OPEN_FOLDERS = 8;

static const char *staging_parent(const struct creation *c)
{
    return c->options->staging_dir ? c->options->staging_dir : scratch_default_parent();
}

/* The file system may be the server's own, so a twentieth of it has to stay free. */
static bool staging_check_space(struct creation *c, uint64_t needed)
{
    struct statvfs fs;
    if (statvfs(staging_parent(c), &fs)) {
        return run_fail(c->r, ERROR_file_error, "the staging directory %s does not exist",
                        staging_parent(c));
    }
    uint64_t reserve = (uint64_t)fs.f_blocks * fs.f_frsize / 20,
             available = (uint64_t)fs.f_bavail * fs.f_frsize;
    reserve = reserve < RESERVE_MIN ? RESERVE_MIN : reserve > RESERVE_MAX ? RESERVE_MAX : reserve;
    return available >= needed + reserve ||
           run_fail(
               c->r, ERROR_no_space,
               "not enough space in %s: %s is free, the copy needs about %s in all, and %s has to stay free. Choose another place with --staging-dir",
               staging_parent(c), units_size_text(available).text, units_size_text(c->size).text,
               units_size_text(reserve).text);
}

bool create_check_clone(struct creation *c)
{
    char tar[PATH_MAX];
    if (!c->server.dialect.has_clone) {
        return run_fail(c->r, ERROR_server_unsupported,
                        "MySQL %s has no CLONE. Use XtraBackup: --command xtrabackup",
                        c->manifest.server_version);
    }
    return program_need(c->r, "tar", tar) &&
           private_server_check(c->r, &(struct private_server_options){.owner = c->local.user},
                                &c->manifest) &&
           staging_check_space(c, c->size);
}

/* The plugin stays for later backups. */
static bool staging_install_plugin(struct run *r, struct server *s)
{
    if (server_value(r, s,
                     "SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone'")[0]) {
        return true;
    }
    bool is_strict = value_is_yes(server_value(r, s, "SELECT @@GLOBAL.super_read_only"));
    if (is_strict) {
        server_change(r, s, "SET GLOBAL super_read_only = OFF");
    }
    server_change(r, s, "INSTALL PLUGIN clone SONAME 'mysql_clone.so'");
    struct cleanup cleanup = run_cleanup_begin(r);
    if (is_strict) { /* not simply ON, in case the server has just been promoted */
        server_lock_quickly(r, s, "SET GLOBAL super_read_only = @@GLOBAL.read_only");
    }
    run_cleanup_end(r, &cleanup);
    return run_ok(r);
}

[[nodiscard]] static int staging_find_recent(const char *, const struct stat *st, int type,
                                             struct FTW *)
{
    return type == FTW_F && st->st_mtime + APPLIER_STALL_S > time(nullptr);
}

static bool staging_is_deadlocked(struct creation *c, const char *dir, struct applier_stall *stall)
{
    if (!appliers_are_stalled(c->r, &c->server, stall)) {
        return false;
    }
    AS_OWNER(c->local.user);
    return nftw(dir, staging_find_recent, OPEN_FOLDERS, FTW_PHYS) <= 0;
}

struct watchdog {
    struct creation *c;
    const char *session_id, *dir;
    pid_t pid;
    int lifeline;
};

/* CLONE creates missing directories, so the removal of the scratch directory has to be repeated. */
static int staging_cancel_clone(void *arg)
{
    const struct watchdog *w = arg;
    struct run *r = w->c->r;
    LOCAL_SERVER(s);
    LOCAL_STR(path) = mem_str(w->dir);
    server_connect(r, &s, w->c->server.name);
    while (server_ask(r, &s, "KILL %s", w->session_id)) { /* fails when the session is gone */
        clock_nap();
    }
    (void)scratch_remove_tree(dirname(path), w->c->local.user);
    return 0;
}

static struct watchdog staging_start_watchdog(struct creation *c, struct server *session,
                                              const char *dir)
{
    LOCAL_STR(id) = mem_str(server_value(c->r, session, "SELECT CONNECTION_ID()"));
    struct watchdog w = {c, id, dir, .lifeline = -1};
    struct errmsg em;
    if (run_ok(c->r) &&
        process_start_watchdog(staging_cancel_clone, &w, true, &w.pid, &w.lifeline, &em)) {
        run_fail(c->r, ERROR_system_error, "%s", em.text);
    }
    return (struct watchdog){.pid = w.pid, .lifeline = w.lifeline};
}

static void staging_stop_watchdog(struct watchdog *w)
{
    process_kill(&w->pid);
    close(w->lifeline);
}

static void staging_run_clone(struct creation *c, const char *dir, bool *is_deadlocked)
{
    struct applier_stall stall = {};
    struct run *r = c->r;
    LOCAL_SERVER(session);
    LOCAL_RESULT(answer);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    uint64_t before = scratch_free_space(staging_parent(c));
    struct errmsg em;
    sql_literal(&sql, "CLONE LOCAL DATA DIRECTORY ", dir);
    server_connect(r, &session, c->server.name);
    __attribute__((cleanup(staging_stop_watchdog), unused)) struct watchdog watchdog =
        staging_start_watchdog(c, &session, dir);
    if (!backup_sessions_mark_clone(r, &session) || !create_watch(c)) {
        return;
    }
    run_show(r, c->server.name, "%s", buf_cstr(&sql));
    conn_set_timeout(session.conn, CREATE_POLL_MS);
    int rv = conn_query(session.conn, buf_cstr(&sql), &answer, &em);
    while (rv == E_TIMEOUT && create_watch(c) && staging_check_space(c, 0)) {
        if ((*is_deadlocked = staging_is_deadlocked(c, dir, &stall))) {
            run_fail(
                r, ERROR_copy_stalled,
                "CLONE was cancelled, because neither it nor the replica's appliers made progress");
            break;
        }
        uint64_t now = scratch_free_space(staging_parent(c)),
                 used = before > now ? before - now : 0;
        used = used < c->size ? used : c->size;
        progress_show(used, c->size, "%s of about %s staged", units_size_text(used).text,
                      units_size_text(c->size).text);
        rv = conn_await(session.conn, &answer, &em);
    }
    progress_clear();
    if (rv && create_watch(c)) {
        run_fail(
            r, ERROR_copy_failed,
            "CLONE failed: %s\nThe server itself must be able to write to %s; see --staging-dir",
            em.text, staging_parent(c));
    }
}

static bool staging_clone_once(struct creation *c, const char *dir, bool *is_deadlocked)
{
    struct run *r = c->r;
    struct server *s = &c->server;
    uint64_t old_limit = strtoull(server_value(r, s, "SELECT @@GLOBAL.clone_max_data_bandwidth"),
                                  nullptr, 10);
    if (!server_change(r, s, "SET GLOBAL clone_max_data_bandwidth = %" PRIu64,
                       (c->rate + (1 << 20) - 1) >> 20)) {
        return false;
    }
    staging_run_clone(c, dir, is_deadlocked);
    bool has_failed = !run_ok(r);
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    if (!server_ask(r, s, "DO 0") && run_recover(r, attempt, nullptr)) {
        server_reconnect(r, s);
    }
    if (has_failed) {
        backup_sessions_await_end(r, s);
    }
    server_change(r, s, "SET GLOBAL clone_max_data_bandwidth = %" PRIu64, old_limit);
    run_cleanup_end(r, &cleanup);
    return run_ok(r);
}

static bool staging_clone(struct creation *c, const char *dir)
{
    for (int left = CLONE_ATTEMPTS - 1;; left--) {
        bool is_deadlocked = false;
        struct attempt attempt = run_attempt(c->r);
        if (staging_clone_once(c, dir, &is_deadlocked) || !is_deadlocked || !left) {
            return run_ok(c->r);
        }
        run_recover(c->r, attempt, "retrying");
        (void)scratch_remove_tree(dir, c->local.user); /* otherwise the next attempt fails */
    }
}

static void staging_renew_lease(struct run *r, void *id)
{
    backup_records_renew(r, id);
}

/* Recovers the clone, and reads its position. */
static bool staging_recover(struct creation *c, const char *dir)
{
    struct run *r = c->r;
    LOCAL_PRIVATE_SERVER(copy);
    r->tick = staging_renew_lease;
    r->tick_arg = c->manifest.id;
    if (private_server_start(r, &copy, &(struct private_server_options){.owner = c->local.user},
                             &c->manifest, dir)) {
        (void)gtid_set_union(c->manifest.gtids, copy.server.has);
        private_server_stop(r, &copy);
    }
    r->tick = nullptr;
    return run_ok(r);
}

/* Otherwise the server would fill a directory that nobody reads or removes. */
static bool staging_check_visible(struct creation *c, const char *dir)
{
    LOCAL_STR(root) = mem_printf("/proc/%d/root/", (int)local_server_locker(&c->local));
    LOCAL_STR(path) = mem_printf("%s%s", root, dir);
    return access(root, F_OK) || !access(path, F_OK) ||
           run_fail(
               c->r, ERROR_file_error,
               "the server cannot see %s, probably because its unit has PrivateTmp. Choose another place with --staging-dir",
               staging_parent(c));
}

bool create_with_clone(struct creation *c)
{
    struct run *r = c->r;
    char tar[PATH_MAX];
    LOCAL_SCRATCH(scratch);
    if (!program_need(r, "tar", tar) ||
        !scratch_make(r, &scratch, staging_parent(c), c->local.user) ||
        !staging_check_visible(c, scratch.path)) {
        return false;
    }
    LOCAL_STR(dir) = mem_printf("%s/data", scratch.path);
    if (!staging_install_plugin(r, &c->server) || !staging_clone(c, dir)) {
        return false;
    }
    c->manifest.finished = (uint64_t)time(nullptr);
    const char *argv[] = {tar, "-c",   "-b", "2048", "-f", "-", "--exclude=#ib_redo*_tmp",
                          ".", nullptr};
    return staging_recover(c, dir) &&
           create_upload(c, (struct program_options){argv, .owner = c->local.user, .dir = dir},
                         nullptr);
}
