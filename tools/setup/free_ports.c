/* free_ports.c: chooses ports for a new node and for holdfast-watch. */
#include "tools/setup/free_ports.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"
#include "tools/setup/new_node.h"

#include <dirent.h>
#include <errno.h>
#include <ini.h>
#include <netdb.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

constexpr int TRIED_MAX = 1000; /* ports, from the wanted one on */

struct named_ports {
    bool named[UINT16_MAX + 1];
};

/* A node without [raft] listen listens at its address in initial_cluster. */
static int note_named_ports(void *arg, const char *section, const char *key, const char *value)
{
    struct named_ports *ports = arg;
    uint16_t usual = !strcmp(section, "raft")    ? PORT_MEMBERS
                     : !strcmp(section, "mysql") ? PORT_CLIENTS
                                                 : PORT_HTTP;
    LOCAL_STR(copy) = mem_str(value);
    char *rest = !strcmp(key, "listen") || !strcmp(key, "initial_cluster") ? copy : nullptr, *word;
    while ((word = strsep(&rest, ",@ \t"))) {
        struct env_addr addr;
        if (word[strspn(word, "0123456789")] && !env_addr_parse(word, usual, &addr, nullptr)) {
            ports->named[addr.port] = true;
        }
    }
    return 1;
}

[[nodiscard]] static int read_named_ports(const char *dir, const char *except,
                                          struct named_ports *ports)
{
    DIR *files = opendir(dir);
    int rv = OUTCOME_OK;
    for (struct dirent *file; files && !rv && (file = readdir(files));) {
        LOCAL_STR(path) = mem_printf("%s/%s", dir, file->d_name);
        const char *suffix = strrchr(file->d_name, '.');
        bool counts = suffix && (!strcmp(suffix, ".conf") || !strcmp(suffix, PENDING_SUFFIX) ||
                                 !strcmp(file->d_name, SERVICE_WATCH_FILE));
        if (counts && strcmp(path, except) != 0 && ini_parse(path, note_named_ports, ports) == -1 &&
            errno != ENOENT) {
            rv = report_error(ERROR_file_error, "cannot read %s: %s", path, strerror(errno));
        }
    }
    if (files) {
        closedir(files);
    }
    return rv;
}

/* An outgoing connection could take such a port while the node is stopped. */
static bool port_is_ephemeral(unsigned port)
{
    LOCAL_BUF(text, 2 * READ_AT_ONCE);
    char *rest;
    if (input_read_path("/proc/sys/net/ipv4/ip_local_port_range", &text)) {
        return false;
    }
    unsigned long first = strtoul(buf_cstr(&text), &rest, 10);
    return port >= first && port <= strtoul(rest, nullptr, 10);
}

/* Returns 0 or an errno. It binds as holdfastd does. */
[[nodiscard]] static int port_try_bind(const struct env_addr *addr)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    char port[8];
    int on = 1;
    snprintf(port, sizeof port, "%u", (unsigned)addr->port);
    if (getaddrinfo(addr->host, port, &hints, &found)) {
        return EADDRNOTAVAIL;
    }
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int failure = fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) ||
                          bind(fd, found->ai_addr, found->ai_addrlen)
                      ? errno
                      : 0;
    if (fd >= 0) {
        close(fd);
    }
    freeaddrinfo(found);
    return failure;
}

/* The reservation is the name of an abstract socket, which is never closed. So it also holds
 * against a `holdfast` with another --dir, until the node listens. */
static bool port_reserve(const struct env_addr *addr)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "holdfast port %u %.80s",
             (unsigned)addr->port, addr->host);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&name, sizeof name)) {
        close(fd);
        return false;
    }
    return true;
}

/* Returns 0, EADDRINUSE, or another errno of bind. */
[[nodiscard]] static int port_find(const struct named_ports *ports, struct env_addr *addr,
                                   unsigned n, bool may_be_ephemeral)
{
    struct env_addr tried = *addr;
    for (unsigned port = addr->port; port < addr->port + n && port <= UINT16_MAX; port++) {
        tried.port = (uint16_t)port;
        if (ports->named[port] || (!may_be_ephemeral && port_is_ephemeral(port))) {
            continue;
        }
        int failure = port_try_bind(&tried);
        if (failure ? failure != EADDRINUSE : port_reserve(&tried)) {
            *addr = tried;
            return failure;
        }
    }
    return EADDRINUSE;
}

int free_ports_choose(const char *dir, const char *except, struct env_addr *addr, bool exactly)
{
    struct named_ports ports = {{false}};
    unsigned n = exactly ? 1 : TRIED_MAX;
    if (read_named_ports(dir, except, &ports)) {
        return OUTCOME_FAILED;
    }
    int failure = port_find(&ports, addr, n, false);
    if (failure == EADDRINUSE && !(failure = port_find(&ports, addr, n, true))) {
        report_warn(
            "an outgoing connection may take port %u while Holdfast is stopped; add the port to the sysctl net.ipv4.ip_local_reserved_ports",
            (unsigned)addr->port);
    }
    if (failure == EADDRNOTAVAIL) {
        return report_usage("--address: %s is not an address of this machine", addr->host);
    }
    if (failure == EADDRINUSE) {
        return report_error(ERROR_cannot_listen,
                            "port %u at %s is in use, or is named in a file in %s; choose another",
                            (unsigned)addr->port, addr->host, dir);
    }
    return failure ? report_error(ERROR_cannot_listen, "cannot listen on port %u of %s: %s",
                                  (unsigned)addr->port, addr->host, strerror(failure))
                   : OUTCOME_OK;
}
