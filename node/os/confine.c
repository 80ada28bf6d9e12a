/* confine.c: sets no_new_privs, drops root's capabilities, and applies a Landlock rule set.
 *
 * The kernel's interface is declared here, so that a program which was built with old headers still
 * uses all that the running kernel offers. */
#include "node/os/confine.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef SYS_landlock_create_ruleset /* the same on all architectures that we support */
#define SYS_landlock_create_ruleset 444
#define SYS_landlock_add_rule 445
#define SYS_landlock_restrict_self 446
#endif

constexpr int MAY_EXECUTE = 1 << 0;
constexpr int MAY_WRITE_FILE = 1 << 1;
constexpr int MAY_READ_FILE = 1 << 2;
constexpr int MAY_LIST = 1 << 3;
constexpr int MAY_REMOVE = 1 << 4 | 1 << 5;
constexpr int MAY_MAKE_DEVICE = 1 << 6 | 1 << 11;
constexpr int MAY_MAKE = 1 << 7 | 1 << 8 | 1 << 9; /* directories, files and sockets */
constexpr int MAY_MAKE_LINK = 1 << 10 | 1 << 12;   /* FIFOs and symbolic links */
constexpr int MAY_MOVE = 1 << 13;
constexpr int MAY_TRUNCATE = 1 << 14;
constexpr int MAY_CONNECT = 1 << 16;

constexpr int OF_A_FILE = MAY_EXECUTE | MAY_WRITE_FILE | MAY_READ_FILE | MAY_TRUNCATE | MAY_CONNECT;
constexpr int READING = MAY_EXECUTE | MAY_READ_FILE | MAY_LIST;
constexpr int WRITING = MAY_READ_FILE | MAY_LIST | MAY_WRITE_FILE | MAY_REMOVE | MAY_MAKE |
                        MAY_MOVE | MAY_TRUNCATE | MAY_CONNECT;

/* The versions of Landlock that introduced each right. The first version always forbids moving a
 * file to another directory, which RENAME TABLE does. So it cannot be used. */
constexpr int VERSION_MOVE = 2;
constexpr int VERSION_TRUNCATE = 3;
constexpr int VERSION_SCOPES = 6;
constexpr int VERSION_CONNECT = 9;
constexpr int ASK_VERSION = 1;
constexpr int RULE_PATH = 1;
constexpr int SCOPE_SOCKETS_AND_SIGNALS = 3;

static const struct {
    const char *path;
    uint64_t rights;
} SYSTEM_PATHS[] = {
    {"/usr", READING},
    {"/bin", READING},
    {"/sbin", READING},
    {"/lib", READING},
    {"/lib64", READING},
    {"/opt", READING},
    {"/nix/store", READING},
    {"/etc", READING},
    {"/proc", READING},
    {"/sys", READING},
    {"/dev/null", MAY_READ_FILE | MAY_WRITE_FILE | MAY_TRUNCATE},
    {"/dev/zero", MAY_READ_FILE},
    {"/dev/random", MAY_READ_FILE},
    {"/dev/urandom", MAY_READ_FILE},
    /* certificates, and the names of hosts and users */
    {"/var/lib/ca-certificates", READING},
    {"/etc/resolv.conf", MAY_READ_FILE},
    {"/run/NetworkManager", READING},
    {"/run/resolvconf", READING},
    {"/run/systemd/resolve", READING | MAY_CONNECT},
    {"/run/systemd/userdb", READING | MAY_CONNECT},
    {"/run/nscd", READING | MAY_CONNECT},
    {"/var/lib/sss/pipes/nss", MAY_CONNECT},
};

struct rule_set {
    int fd;
    uint64_t handled; /* the rights that are denied unless a rule grants them */
};

static long landlock_version(void)
{
    return syscall(SYS_landlock_create_ruleset, nullptr, 0, ASK_VERSION);
}

bool confine_has_landlock(void)
{
    return landlock_version() >= VERSION_MOVE;
}

/* A rule that cannot be added leaves the path forbidden, which the process reports if it matters.
 */
static void landlock_allow(const struct rule_set *set, const char *path, uint64_t rights)
{
    struct stat st;
    struct __attribute__((packed)) {
        uint64_t rights;
        int32_t fd;
    } rule = {rights & set->handled, path ? open(path, O_PATH | O_CLOEXEC) : -1};
    if (rule.fd >= 0) {
        rule.rights &= !fstat(rule.fd, &st) && S_ISDIR(st.st_mode) ? UINT64_MAX : OF_A_FILE;
        (void)syscall(SYS_landlock_add_rule, set->fd, RULE_PATH, &rule, 0);
        close(rule.fd);
    }
}

[[nodiscard]] static int landlock_apply(const struct confinement *c, struct errmsg *em)
{
    long version = landlock_version();
    struct {
        uint64_t files, network, scopes;
    } handled = {.files = READING | WRITING | MAY_MAKE_DEVICE | MAY_MAKE_LINK,
                 .scopes = version >= VERSION_SCOPES ? SCOPE_SOCKETS_AND_SIGNALS : 0};
    handled.files &= ~(uint64_t)((version < VERSION_TRUNCATE ? MAY_TRUNCATE : 0) |
                                 (version < VERSION_CONNECT ? MAY_CONNECT : 0));
    struct rule_set set = {(int)syscall(SYS_landlock_create_ruleset, &handled, sizeof handled, 0),
                           handled.files};
    if (set.fd < 0) {
        return err_errno(em, errno, "cannot create a Landlock rule set");
    }
    for (size_t i = 0; i < sizeof SYSTEM_PATHS / sizeof *SYSTEM_PATHS; i++) {
        landlock_allow(&set, SYSTEM_PATHS[i].path, SYSTEM_PATHS[i].rights);
    }
    for (size_t i = 0; i < CONFINE_PATHS; i++) {
        landlock_allow(&set, c->readable[i], READING);
        landlock_allow(&set, c->writable[i], WRITING | (c->makes_links ? MAY_MAKE_LINK : 0));
    }
    int rv = syscall(SYS_landlock_restrict_self, set.fd, 0)
                 ? err_errno(em, errno, "cannot apply the Landlock rule set")
                 : 0;
    close(set.fd);
    return rv;
}

/* This matters if the operator has chosen root as the user. Root then still passes the permissions
 * of files, but cannot mount a file system or load a module. */
static bool confine_drop_capabilities(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[2] = {{}};
    if (syscall(SYS_capget, &header, sets)) {
        return false;
    }
    uint32_t kept = geteuid() ? 0 : sets[0].permitted & 1u << CAP_DAC_OVERRIDE;
    sets[0] = (struct __user_cap_data_struct){.effective = kept, .permitted = kept};
    sets[1] = (struct __user_cap_data_struct){};
    return !syscall(SYS_capset, &header, sets);
}

int confine(const struct confinement *c, struct errmsg *em)
{
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || !confine_drop_capabilities()) {
        return err_errno(em, errno, "cannot drop privileges");
    }
    return confine_has_landlock() ? landlock_apply(c, em) : 0;
}
