/* replacement.c: runs `restore --into` for `replica add` and for the gate's rebuild. */
#include "tools/backup/restore/replacement.h"

#include "protocol/base/mem.h"
#include "tools/backup/create/host.h"
#include "tools/backup/create/scratch.h"
#include "tools/backup/restore/restore.h"
#include "protocol/admin/backups.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static bool replacement_make_room(struct run *r, const struct local_server *s, const char *into)
{
    LOCAL_STR(parent) = server_config_path(s->dir, SWAP_DIR, "");
    /* An interrupted run may have left stale data. If any stays, the restore refuses to begin. */
    (void)scratch_remove_tree(into, s->user);
    AS_OWNER(s->user);
    return !mkdir(parent, 0700) || errno == EEXIST ||
           run_fail(r, ERROR_file_error, "cannot create %s: %s", parent, strerror(errno));
}

/* The gate's rebuild does not know an id that the server gets on its command line. But it logs in
 * with the account of that server's host. */
static uint32_t replacement_server_id(const struct run *r, const struct local_server *s)
{
    const char *user = r->node->user ? r->node->user : "";
    size_t n = strlen(BACKUP_USER_PREFIX);
    return strncmp(user, BACKUP_USER_PREFIX, n) ? s->server_id
                                                : (uint32_t)strtoul(user + n, nullptr, 10);
}

bool replacement_restore(struct run *r, const struct local_server *s, const char *host_dir)
{
    const struct passwd *entry = getpwuid(s->user.uid);
    LOCAL_STR(user) = mem_str(entry ? entry->pw_name : nullptr);
    LOCAL_STR(into) = server_config_path(s->dir, SWAP_NEW, "");
    LOCAL_BUF(unused, RUN_TEXT_MAX);
    struct backup_host host = {.command = nullptr};
    struct run restore; /* of its own, because it has its own JSON and GTIDs */
    if (!swap_check(r, s) || r->options.dry_run || !replacement_make_room(r, s, into)) {
        return run_ok(r);
    }
    (void)backup_host_load(host_dir, &host);
    run_begin(&restore, r->node, &(struct run_options){.json = r->options.json});
    struct attempt attempt = run_attempt(&restore);
    restore_into(&restore, &(struct restore_options){.from = host.access,
                                                     .into = into,
                                                     .server_user = user,
                                                     .is_replacement = true,
                                                     .server_id = replacement_server_id(r, s)});
    r->failure = restore.failure;
    run_recover(&restore, attempt, nullptr);
    (void)run_end(&restore, &unused);
    return run_ok(r);
}
