/* sandbox.c: lends a scratch directory to the sandbox's user.
 *
 * Happy path: the server and the backup tool prove with --version that this user can run them. The
 * directory is often below one that only the server's user may enter, such as /var/lib/mysql. It is
 * then mounted in /tmp as well, where only this process and its children see the mount.
 *
 * Failure modes: a restore must remain possible in a container, and with keys that only the
 * server's user can read. So whatever the machine or the operator's options rule out is left out,
 * with a warning. Nothing in a backup can cause that. */
#include "tools/backup/create/sandbox.h"

#include "node/os/no_network.h"
#include "protocol/base/mem.h"

#include <fcntl.h>
#include <pwd.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#define MSG_KEYS "the server needs its keys"

void sandbox_cut_network(const struct private_server_options *o)
{
    if (o->config && o->config->has_keys) { /* they may come from a service such as Vault */
        report_warn("the programs that open the backup keep the network, because " MSG_KEYS);
    } else if (!no_network_make()) {
        report_warn(
            "the programs that open the backup keep the network, because this process cannot create a network namespace");
    }
}

static bool sandbox_user_can_access(const char *path, int mode)
{
    AS_OWNER(owner_of_sandbox());
    return !access(path, mode);
}

/* The program may also need libraries, or be a script that starts another one. */
static bool sandbox_user_can_run(struct run *r, const char *program)
{
    const char *argv[] = {program, "--no-defaults", "--version", nullptr};
    struct attempt attempt = run_attempt(r);
    LOCAL_PROGRAM(p) = program_start(r,
                                     &(struct program_options){argv, .owner = owner_of_sandbox()});
    program_wait(r, p);
    return !run_recover(r, attempt, nullptr);
}

/* MySQL loads the keyring component that a file beside its program names. */
static bool sandbox_has_keyring_component(const char *server)
{
    char real[PATH_MAX];
    LOCAL_STR(manifest) = mem_printf("%s.my", realpath(server, real) ? real : server);
    return !access(manifest, F_OK);
}

/* The descriptor of the scratch directory belongs to the old mount namespace, from which nothing
 * can be bound. So the directory is opened again, and compared. */
static bool sandbox_mount(struct run *r, struct sandbox *s)
{
    struct stat lent, found;
    if (!scratch_make(r, &s->mount_point, "/tmp", (struct owner){0, 0}) || unshare(CLONE_NEWNS) ||
        mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr)) {
        return false;
    }
    int fd = open(s->data->path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    LOCAL_STR(path) = mem_printf("/proc/self/fd/%d", fd);
    bool is_mounted = !fstat(s->data->lock, &lent) && !fstat(fd, &found) &&
                      found.st_dev == lent.st_dev && found.st_ino == lent.st_ino &&
                      !mount(path, s->mount_point.path, nullptr, MS_BIND, nullptr);
    close(fd);
    s->dir = is_mounted ? s->mount_point.path : s->dir;
    return is_mounted;
}

/* Returns why the sandbox's user cannot do the work, or NULL if there is nothing to report. */
static const char *sandbox_lend(struct run *r, struct sandbox *s,
                                const struct private_server_options *o,
                                const struct unpack_programs *programs)
{
    if (owner_of_sandbox().uid == geteuid()) {
        /* program_warn_if_unconfined tells root of a container without other users. */
        return geteuid() ? "only root can use another user" : nullptr;
    }
    if ((o->config && o->config->has_keys) || sandbox_has_keyring_component(programs->server)) {
        return MSG_KEYS;
    }
    if (o->config && !sandbox_user_can_access(o->config->last_file, R_OK)) {
        return "other users cannot read the file of --server-config";
    }
    if (!sandbox_user_can_access(programs->extractor, X_OK) ||
        !sandbox_user_can_run(r, programs->server) ||
        (programs->preparer[0] && !sandbox_user_can_run(r, programs->preparer))) {
        return "other users cannot run them";
    }
    if (!scratch_lend(s->data)) {
        return "the file system does not let root change the owner of a directory";
    }
    if (!sandbox_user_can_access(s->dir, X_OK) && !sandbox_mount(r, s)) {
        (void)scratch_reclaim(s->data);
        return "other users cannot reach the directory, and this process cannot mount it elsewhere";
    }
    s->user = owner_of_sandbox();
    return nullptr;
}

bool sandbox_open(struct run *r, struct sandbox *s, const struct scratch *data,
                  const struct private_server_options *o, const struct unpack_programs *programs)
{
    *s = (struct sandbox){.user = data->owner, .dir = data->path, .data = data};
    const char *obstacle = sandbox_lend(r, s, o, programs);
    const struct passwd *user = getpwuid(s->user.uid);
    /* An ordinary user is neither root nor the live server's. */
    if (obstacle && run_ok(r) && (!geteuid() || (user && !strcmp(user->pw_name, "mysql")))) {
        report_warn("the programs that open the backup run as %s, because %s",
                    user ? user->pw_name : "the directory's owner", obstacle);
    }
    return run_ok(r);
}

bool sandbox_close(struct sandbox *s)
{
    if (s->dir == s->mount_point.path) {
        (void)umount2(s->dir, MNT_DETACH);
    }
    scratch_remove(&s->mount_point);
    bool is_closed = !s->data || s->user.uid == s->data->owner.uid || scratch_reclaim(s->data);
    *s = (struct sandbox){.data = nullptr};
    return is_closed;
}
