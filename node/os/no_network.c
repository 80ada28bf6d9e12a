/* no_network.c: creates namespaces in a short-lived child, and keeps them by their descriptors.
 *
 * Only root can create a network namespace directly. Any other user first needs a user namespace,
 * in which that user keeps the same ids. */
#include "node/os/no_network.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

/* A child enters these namespaces in this order. If `fd` is 0, that namespace is not used. */
static struct {
    const char *name;
    int type; /* systemd's RestrictNamespaces forbids a setns() that names none */
    int fd;
} namespaces[] = {{"user", CLONE_NEWUSER, 0}, {"ipc", CLONE_NEWIPC, 0}, {"net", CLONE_NEWNET, 0}};
constexpr int N_NAMESPACES = sizeof namespaces / sizeof *namespaces;

[[nodiscard]] static bool no_network_write(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool is_written = fd >= 0 && write(fd, text, strlen(text)) > 0;
    close(fd);
    return is_written;
}

static bool no_network_unshare_user(void)
{
    LOCAL_STR(user) = mem_printf("%u %u 1", (unsigned)geteuid(), (unsigned)geteuid());
    LOCAL_STR(group) = mem_printf("%u %u 1", (unsigned)getegid(), (unsigned)getegid());
    return !unshare(CLONE_NEWUSER) && no_network_write("/proc/self/setgroups", "deny") &&
           no_network_write("/proc/self/uid_map", user) &&
           no_network_write("/proc/self/gid_map", group);
}

/* Moves the calling process into new namespaces, and brings up their loopback interface. The
 * process first makes itself dumpable. Otherwise the kernel would refuse access to its files in
 * /proc, where it writes its id maps and its parent opens the namespaces. */
static bool no_network_unshare(void)
{
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    return !prctl(PR_SET_DUMPABLE, 1) && (!geteuid() || no_network_unshare_user()) &&
           !unshare(CLONE_NEWIPC | CLONE_NEWNET) &&
           !ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCSIFFLAGS, &loopback);
}

static int no_network_hold(void *)
{
    char byte = 0;
    return no_network_unshare() && write(STDIN_FILENO, &byte, 1) == 1 &&
                   !read(STDIN_FILENO, &byte, 1)
               ? EXIT_SUCCESS
               : EXIT_FAILURE;
}

/* Starts a child that creates the namespaces, and opens them through /proc. The child sends one
 * byte when they exist, and exits when this process closes the socket. */
[[nodiscard]] static bool no_network_create(void)
{
    int ends[2];
    char byte = 0;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) {
        return false;
    }
    pid_t child;
    struct process_options options = {
        .function = no_network_hold, PROCESS_FDS(ends[1]), .closes_other_fds = true};
    int rv = process_start(&options, &child, nullptr);
    close(ends[1]);
    bool is_made = !rv && TEMP_FAILURE_RETRY(read(ends[0], &byte, 1)) == 1;
    for (size_t i = geteuid() ? 0 : 1; is_made && i < N_NAMESPACES; i++) {
        LOCAL_STR(path) = mem_printf("/proc/%d/ns/%s", (int)child, namespaces[i].name);
        is_made = (namespaces[i].fd = open(path, O_RDONLY | O_CLOEXEC)) > 0;
    }
    close(ends[0]);
    process_wait(&child, PROCESS_FOREVER, nullptr);
    return is_made;
}

static bool exists;

bool no_network_make(void)
{
    exists = exists || no_network_create();
    return exists;
}

int no_network_enter(struct errmsg *em)
{
    for (size_t i = 0; exists && i < N_NAMESPACES; i++) {
        if (namespaces[i].fd && setns(namespaces[i].fd, namespaces[i].type)) {
            return err_errno(em, errno, "cannot leave the network");
        }
    }
    return 0;
}
