/* owner.c: drops root's privileges before touching another user's files.
 *
 * A path is resolved one name at a time, through descriptors. With stat(2), a user could replace a
 * directory by a link to one owned by root for a moment, and root would keep its privileges. */
#include "node/os/owner.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/magic.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

constexpr int LINKS_MAX = 40; /* in one path, as in the kernel */
constexpr int NO_GROUP = 65534;
/* Neither the distributions nor systemd allocate 65520 to 65533. */
constexpr int DOWNLOADER_ID = 65529;

/* ---- who controls a path ---- */

struct path_walk {
    int fd;             /* the present position (O_PATH) */
    struct stat st;     /* of that position */
    struct owner owner; /* the last one on the way who is not root */
    uid_t link_owner;   /* the same for symbolic links */
    unsigned links;
};

[[nodiscard]] static int walk_path(struct path_walk *w, const char *path);

[[nodiscard]] static int walk_link(struct path_walk *w, int link, uid_t uid)
{
    char target[PATH_MAX] = "";
    if (uid && w->link_owner && uid != w->link_owner) {
        return EPERM;
    }
    w->link_owner = uid ? uid : w->link_owner;
    if (readlinkat(link, "", target, sizeof target - 1) < 0) {
        return errno;
    }
    return ++w->links > LINKS_MAX ? ELOOP : walk_path(w, target);
}

/* The walk_ functions return 0 or an errno value. */
[[nodiscard]] static int walk_name(struct path_walk *w, const char *name)
{
    struct statfs fs;
    struct stat st;
    /* Only the kernel can follow a link such as /proc/self/fd/3. */
    bool in_proc = !fstatfs(w->fd, &fs) && fs.f_type == PROC_SUPER_MAGIC;
    int fd = openat(w->fd, name, O_PATH | O_CLOEXEC | (in_proc ? 0 : O_NOFOLLOW));
    if (fd < 0) {
        return errno;
    }
    int failure = fstat(fd, &st) ? errno : 0;
    if (failure || S_ISLNK(st.st_mode)) {
        failure = failure ? failure : walk_link(w, fd, st.st_uid);
        close(fd);
        return failure;
    }
    close(w->fd);
    w->fd = fd;
    w->st = st;
    if (st.st_uid && strcmp(name, "/") != 0) {
        w->owner = (struct owner){st.st_uid, st.st_gid};
    }
    return 0;
}

static int walk_path(struct path_walk *w, const char *path)
{
    LOCAL_STR(names) = mem_str(path);
    int failure = path[0] == '/' ? walk_name(w, "/") : 0;
    for (char *rest = names, *name; !failure && (name = strsep(&rest, "/"));) {
        failure = name[0] ? walk_name(w, name) : 0;
    }
    return failure;
}

[[nodiscard]] static int walk_from_top(struct path_walk *w, const char *path)
{
    char here[PATH_MAX] = "";
    *w = (struct path_walk){.fd = -1};
    if (path[0] != '/' && !getcwd(here, sizeof here)) {
        return errno;
    }
    LOCAL_STR(absolute) = mem_printf("%s/%s", here, path);
    int failure = walk_path(w, absolute);
    close(w->fd);
    /* The group of a file may be one that its owner is not a member of, such as root's. */
    const struct passwd *user = w->owner.uid ? getpwuid(w->owner.uid) : nullptr;
    if (w->owner.uid) {
        w->owner.gid = user ? user->pw_gid : w->owner.gid ? w->owner.gid : NO_GROUP;
    }
    return !failure && w->link_owner && w->link_owner != w->st.st_uid ? EPERM : failure;
}

int owner_find(const char *path, struct owner *owner, struct errmsg *em)
{
    struct path_walk w;
    if (geteuid()) {
        *owner = (struct owner){geteuid(), getegid()};
        return 0;
    }
    int rv = 0, failure = walk_from_top(&w, path);
    if (failure == EPERM && w.link_owner) {
        rv = err_set(
            em, E_DENIED,
            "%s: a symbolic link of user %u leads to a file of another user; give the real path",
            path, (unsigned)w.link_owner);
    } else if (failure) {
        rv = err_errno(em, failure, "cannot use %s", path);
    } else if (S_ISDIR(w.st.st_mode) && !w.st.st_uid && w.owner.uid) {
        failure = EPERM;
        rv = err_set(
            em, E_DENIED,
            "%s belongs to root, but user %u owns a directory above it and could replace it; move it, or change its owner",
            path, (unsigned)w.owner.uid);
    }
    *owner = w.owner;
    errno = failure;
    return rv;
}

int owner_open(const char *path, struct owner *owner)
{
    struct path_walk w = {.fd = -1};
    struct stat st;
    int failure = geteuid() ? 0 : walk_from_top(&w, path);
    bool is_foreign_link = failure == EPERM && w.link_owner;
    if (failure && !is_foreign_link) {
        errno = failure;
        return -1;
    }
    struct owner reader = {is_foreign_link ? w.link_owner : 0, NO_GROUP};
    if (owner) {
        *owner = is_foreign_link ? reader : w.owner;
    }
    AS_OWNER(reader);
    int fd = open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC);
    if (fd >= 0 && !geteuid() &&
        (fstat(fd, &st) || st.st_dev != w.st.st_dev || st.st_ino != w.st.st_ino)) {
        close(fd);
        errno = ESTALE;
        return -1;
    }
    return fd;
}

/* ---- changing the user ---- */

/* `saved`: the ids to which the process can return. The real ids change too, because access(2)
 * judges by them. */
[[nodiscard]] static bool owner_set_ids(struct owner owner, struct owner saved)
{
    const struct passwd *user = getpwuid(owner.uid);
    bool is_set = !(user ? initgroups(user->pw_name, owner.gid) : setgroups(0, nullptr)) &&
                  !setresgid(owner.gid, owner.gid, saved.gid) &&
                  !setresuid(owner.uid, owner.uid, saved.uid) && !prctl(PR_SET_DUMPABLE, 0);
    process_renew_death_signal();
    return is_set;
}

/* After an exec the user could read the environment, which may contain root's passwords. */
static void owner_reset_environment(uid_t uid)
{
    static const char *const names[] = {"PATH", "LANG", "TERM", "TZ", "HOLDFAST_DIR"};
    char *values[sizeof names / sizeof *names];
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        values[i] = mem_str(getenv(names[i]));
    }
    clearenv();
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (values[i]) {
            setenv(names[i], values[i], 1);
        }
        mem_free(values[i]);
    }
    const struct passwd *user = getpwuid(uid);
    setenv("HOME", user ? user->pw_dir : "/", 1);
}

int owner_become(struct owner owner, struct errmsg *em)
{
    if (geteuid() || !owner.uid) {
        return 0;
    }
    if (!owner_set_ids(owner, owner)) {
        return err_errno(em, errno, "cannot switch to user %u", (unsigned)owner.uid);
    }
    owner_reset_environment(owner.uid);
    return 0;
}

int owner_become_of(const char *path, struct errmsg *em)
{
    struct owner owner;
    int rv = owner_find(path, &owner, em);
    return rv ? rv : owner_become(owner, em);
}

/* Returns the highest id up to `id` that neither a user nor a group has. */
static uid_t owner_find_unnamed(uid_t id)
{
    while (getpwuid(id) || getgrgid(id)) {
        id--;
    }
    return id;
}

static struct owner owner_if_possible(uid_t id)
{
    int probe = geteuid() ? -1 : memfd_create("probe", MFD_CLOEXEC);
    bool is_possible = probe >= 0 && !fchown(probe, id, id);
    if (probe >= 0) {
        close(probe);
    }
    return is_possible ? (struct owner){id, id} : (struct owner){geteuid(), getegid()};
}

struct owner owner_of_downloaders(void)
{
    return owner_if_possible(owner_find_unnamed(DOWNLOADER_ID));
}

struct owner owner_of_sandbox(void)
{
    return owner_if_possible(owner_find_unnamed(owner_find_unnamed(DOWNLOADER_ID) - 1));
}

/* What the end of a block restores. An inner block does nothing, so one copy is enough. */
static struct {
    gid_t gid, *groups;
    int n_groups;
} before_block;

/* Neither the block nor the code after it may run as the wrong user. */
static void owner_exit_unless(bool switched, uid_t uid)
{
    if (!switched) {
        fprintf(stderr, "%s: cannot switch to user %u: %s\n", program_invocation_short_name,
                (unsigned)uid, strerror(errno));
        _exit(EXIT_FAILURE);
    }
}

bool owner_begin_block(struct owner owner)
{
    if (geteuid() || !owner.uid) {
        return false;
    }
    int n = getgroups(0, nullptr);
    before_block.gid = getegid();
    before_block.groups = mem_array((size_t)n + 1, sizeof(gid_t));
    before_block.n_groups = getgroups(n > 0 ? n : 0, before_block.groups);
    owner_exit_unless(owner_set_ids(owner, (struct owner){0, 0}), owner.uid);
    return true;
}

void owner_end_block(const bool *was_root)
{
    int failure = errno;
    if (*was_root) {
        owner_exit_unless(!setresuid(0, 0, 0) && !setgid(before_block.gid) &&
                              !setgroups((size_t)before_block.n_groups, before_block.groups),
                          0);
        mem_free(before_block.groups);
        process_renew_death_signal();
    }
    errno = failure;
}
