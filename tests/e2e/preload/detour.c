/* detour: a library for LD_PRELOAD that leads the connections of a database server or of
 * mysqlbinlog to another port. It puts a node between the servers of a vendor's test.
 *
 * $DETOUR is "FIRST COUNT". A connection to one of COUNT loopback ports from FIRST on goes COUNT
 * ports higher. If nothing listens at the original port, the connection is refused as usual. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool reads_binlogs(void)
{
    const char *name = program_invocation_short_name;
    return !strcmp(name, "mysqld") || !strcmp(name, "mariadbd") || strstr(name, "binlog");
}

/* A trial connection would show in the server's counters and log, so this tries to bind instead. */
static bool has_listener(const struct sockaddr_in *address)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    bool is_taken = syscall(SYS_bind, fd, address, sizeof *address) != 0;
    close(fd);
    return is_taken;
}

int connect(int fd, __CONST_SOCKADDR_ARG to, socklen_t size)
{
    char *ports = getenv("DETOUR");
    if (ports && reads_binlogs() && to.__sockaddr__->sa_family == AF_INET) {
        struct sockaddr_in address = *to.__sockaddr_in__;
        long first = strtol(ports, &ports, 10), count = strtol(ports, nullptr, 10);
        long port = ntohs(address.sin_port);
        if (ntohl(address.sin_addr.s_addr) == INADDR_LOOPBACK && port >= first &&
            port < first + count && has_listener(&address)) {
            address.sin_port = htons((uint16_t)(port + count));
            return (int)syscall(SYS_connect, fd, &address, sizeof address);
        }
    }
    return (int)syscall(SYS_connect, fd, to.__sockaddr__, size);
}
