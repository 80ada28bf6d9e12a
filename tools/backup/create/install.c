/* install.c: `holdfast backup install` prepares a host for making and restoring backups.
 *
 * Happy path: get an account with the token, read the archive with the given files, store the
 * configuration, and enable the timer.
 *
 * Failure modes: working credentials are replaced only after the new ones have read the archive.
 * The command can be repeated after any failure, without another use of the token. */
#include "tools/backup/create/host.h"

#include "protocol/base/mem.h"
#include "tools/backup/create/backup_records.h"
#include "tools/backup/create/create.h"
#include "tools/common/client/file.h"
#include "tools/common/client/local_clusters.h"
#include "tools/server/host/enrol.h"
#include "tools/server/host/systemctl.h"

#include <errno.h>
#include <stdio.h>

#define TIMER "holdfast-backup.timer"

static bool install_check_directory(struct run *r, const char *dir)
{
    LOCAL_STR(own) = backup_host_path(dir, "");
    const char *path = access(own, F_OK) ? local_clusters_dir(dir) : own;
    struct owner owner;
    struct errmsg em;
    if (!local_clusters_own_dir(dir) && geteuid() != 0) {
        return run_fail(r, ERROR_needs_root,
                        "run this command as root, or name a directory with --dir");
    }
    if (r->options.dry_run && access(path, F_OK)) {
        return true;
    }
    if (!file_make_directory(path, 0755, nullptr)) {
        return run_fail(r, ERROR_file_error, "cannot create %s: %s", path, strerror(errno));
    }
    if (owner_find(path, &owner, &em)) {
        return run_fail(r, ERROR_unsafe_owner, "%s", em.text);
    }
    return owner.uid == geteuid() ||
           run_fail(r, ERROR_unsafe_owner,
                    "another user controls %s, and could read the credentials there", path);
}

/* Returns 0 if this host has no server. */
static uint32_t install_find_server_id(struct run *r, const char *server_config)
{
    static struct local_server server;
    struct attempt attempt = run_attempt(r);
    if (local_server_find(r, &(struct local_options){.server_config = server_config}, &server)) {
        AS_OWNER(server.user);
        local_server_read(r, &server, true);
    }
    if (!server_config) {
        run_recover(r, attempt, "found no server to back up");
    }
    return server.server_id;
}

static bool install_enrol(struct run *r, const char *dir, const struct token *token,
                          uint32_t server_id)
{
    static struct enrolment e; /* r->node points into it */
    LOCAL_STR(own) = backup_host_path(dir, "");
    e = (struct enrolment){.token = *token,
                           .holder = {.kind = TOKEN_FOR_BACKUP, .server_id = server_id},
                           .owner = {geteuid(), getegid()}};
    if (!server_id && !gethostname(e.holder.address, sizeof e.holder.address - 1)) {
        e.holder.address[strcspn(e.holder.address, ".")] = '\0';
    }
    snprintf(e.dir, sizeof e.dir, "%s", own);
    snprintf(e.credentials, sizeof e.credentials, "%s/account", own);
    return enrol_ask(r, &e) && enrol_finish(r, &e);
}

static bool install_try_archive(struct run *r, const struct archive_access *access)
{
    struct backup_place place;
    struct archive *archive = nullptr;
    struct backup_id *ids = nullptr;
    struct errmsg em;
    size_t n;
    if (backup_records_find_place(r, access, nullptr, &place) &&
        (archive_open(&place.access, place.cluster, &archive, &em) ||
         backup_list(archive, &ids, &n, &em))) {
        run_fail(r, ERROR_archive_error, "this host cannot read the archive: %s", em.text);
    }
    archive_close(archive);
    mem_free(ids);
    return run_ok(r);
}

/* Returns false if a backup would fail now. The checks get the options that the timer will have. */
static bool install_try_server(struct run *r, const struct backup_host *host)
{
    LOCAL_BUF(obstacles, RUN_TEXT_MAX);
    r->options.user = host->db_user;
    r->options.password_file = host->db_password_file;
    r->options.unattended = true; /* the timer cannot answer a question */
    if (host->assumed && !r->options.assumed[0]) {
        snprintf(r->options.assumed, sizeof r->options.assumed, "%s", host->assumed);
    }
    backup_find_obstacles(r,
                          &(struct create_options){.server.server_config = host->server_config,
                                                   .staging_dir = host->staging_dir,
                                                   .command = host->command},
                          &obstacles);
    r->options.unattended = false;
    json_str(&r->json, "obstacles", obstacles.len ? buf_cstr(&obstacles) + 1 : nullptr);
    if (obstacles.len) {
        report_warn("a backup of this server would fail:%s", buf_cstr(&obstacles));
    }
    return !obstacles.len;
}

void backup_install(struct run *r, const char *dir, const struct token *token,
                    struct backup_host host, bool is_spare)
{
    if (!install_check_directory(r, dir)) {
        return;
    }
    (void)backup_host_load(dir, &host); /* the first installation finds nothing */
    if (token) {
        install_enrol(r, dir, token, is_spare ? 0 : install_find_server_id(r, host.server_config));
    }
    if (!token || !r->options.dry_run) {
        install_try_archive(r, &host.access);
    }
    run_say(r, "Store the configuration of this host:");
    if (!backup_host_store(r, dir, host) || r->options.dry_run) {
        return;
    }
    bool has_server = !strstr(r->node->user, BACKUP_USER_PREFIX "at_");
    bool has_timer = has_server && !local_clusters_own_dir(dir) && systemd_is_running();
    json_str(&r->json, "account", r->node->user);
    json_bool(&r->json, "timer", has_timer);
    bool would_fail = has_server && !install_try_server(r, &host);
    if (has_timer) {
        systemctl_run(r, "enable", TIMER);
        systemctl_run(r, "start", TIMER);
    }
    if (has_timer && would_fail) {
        run_done(
            r,
            "Scheduled backups are enabled on this host, but will fail until that is corrected.");
    } else if (has_timer) {
        run_done(
            r,
            "Scheduled backups are enabled on this host. To take one now: holdfast backup create");
    } else if (has_server) {
        run_done(
            r,
            "No timer was enabled. Run this every five minutes: holdfast%s%s backup create --if-due",
            dir ? " --dir " : "", dir ? dir : "");
    } else {
        run_done(r, "This host can restore and verify backups, but does not create them.");
    }
}
