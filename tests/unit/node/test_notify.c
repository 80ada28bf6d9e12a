/* test_notify: what a running holdfastd tells the service manager. The test is the manager: it has
 * the socket, and starts the program. */
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"

#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

static int open_manager(const char *path)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    struct timeval limit = {.tv_sec = 20};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    snprintf(at.sun_path, sizeof at.sun_path, "%s", path);
    UNIT_REQUIRE(fd >= 0 && !bind(fd, (const struct sockaddr *)&at, sizeof at) &&
                 !setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit));
    return fd;
}

static unsigned free_port(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t n = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    UNIT_REQUIRE(fd >= 0 && !bind(fd, (const struct sockaddr *)&at, n) &&
                 !getsockname(fd, (struct sockaddr *)&at, &n));
    close(fd);
    return ntohs(at.sin_port);
}

/* Reads until a message begins with this text. */
static bool hears(int fd, const char *text)
{
    char got[1024];
    ssize_t n;
    do {
        n = recv(fd, got, sizeof got - 1, 0);
        got[n > 0 ? n : 0] = 0;
    } while (n > 0 && strncmp(got, text, strlen(text)) != 0);
    return n > 0;
}

static void a_running_node_says_how_it_is(void)
{
    LOCAL_STR(dir) = mem_printf("%s/notify", unit_tmpdir());
    LOCAL_STR(conf) = mem_printf("%s/holdfast.conf", dir);
    LOCAL_STR(path) = mem_printf("%s/manager", dir);
    LOCAL_STR(program) = mem_printf("%s/holdfastd", getenv("HOLDFAST_BUILDDIR"));
    UNIT_REQUIRE(mkdir(dir, 0700) == 0);
    FILE *f = fopen(conf, "w");
    UNIT_REQUIRE(f != nullptr);
    fprintf(f,
            "[node]\nid = 1\ndata_dir = %s/data\n[mysql]\nsocket = %s/sock\n[raft]\n"
            "initial_cluster = 1@127.0.0.1:%u\n[log]\nlevel = error\n",
            dir, dir, free_port());
    fclose(f);
    int manager = open_manager(path), status;
    pid_t pid = fork();
    if (pid == 0) {
        setenv("NOTIFY_SOCKET", path, 1);
        setenv("WATCHDOG_USEC", "30000000", 1);
        unsetenv("WATCHDOG_PID");
        execl(program, program, "--config", conf, (char *)nullptr);
        _exit(127);
    }
    UNIT_TRUE(hears(manager, "READY=1"));
    UNIT_TRUE(hears(manager, "STATUS=protected: no ("));
    UNIT_TRUE(hears(manager, "WATCHDOG=1"));
    kill(pid, SIGHUP);
    UNIT_TRUE(hears(manager, "RELOADING=1\nMONOTONIC_USEC="));
    UNIT_TRUE(hears(manager, "READY=1"));
    kill(pid, SIGTERM);
    UNIT_TRUE(hears(manager, "STOPPING=1"));
    UNIT_TRUE(waitpid(pid, &status, 0) == pid && WIFEXITED(status) && WEXITSTATUS(status) == 0);
    close(manager);
}

UNIT_MAIN("notify", UNIT_TEST(a_running_node_says_how_it_is))
