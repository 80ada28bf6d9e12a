/* temporary_node.c: a holdfastd that lives as long as this command, in a directory below TMPDIR.
 *
 * Happy path: the node listens on a free port of the address through which this machine reaches the
 * server, or on that of --via. It has no account but the restore account. At the end it is killed,
 * and its directory is removed.
 *
 * The node has the user of the archive's downloaders (tools/backup/archive/downloader.h), and is
 * confined to its directory. It has neither the archive's key nor its credentials: a downloader
 * fills its cache.
 *
 * Failure mode: this process gets SIGKILL. Then the kernel kills the node. The node has its own
 * session, so that Ctrl-C reaches only the command. */
#include "tools/backup/restore/restore_impl.h"

#include "node/os/confine.h"
#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/pull.h"
#include "tools/backup/archive/downloader.h"
#include "tools/common/client/holdfastd.h"
#include "tools/common/client/input.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

/* The node's user may have no access to the directories above its own. */
#define OWN_DIR "/proc/self/cwd/."

constexpr int START_S = 600; /* the node reads its newest file first */
constexpr int POLL_US = 10000;
constexpr int CACHE_BYTES = 256 << 20;

/* ---- addresses ---- */

/* Binds a socket to a port that is free on all addresses of this machine. While that socket is
 * open, the kernel gives the port to no other connection. The node can still listen on it, because
 * both set SO_REUSEADDR and this socket never listens. */
[[nodiscard]] static bool reserve_port(int family, int *reservation, uint16_t *port)
{
    struct sockaddr_storage addr = {.ss_family = (sa_family_t)family};
    socklen_t size = sizeof addr;
    *reservation = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool ok = !setsockopt(*reservation, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) &&
              !bind(*reservation, (struct sockaddr *)&addr, size) &&
              !getsockname(*reservation, (struct sockaddr *)&addr, &size);
    *port = ntohs(((struct sockaddr_in *)&addr)->sin_port); /* IPv6 has it at the same place */
    return ok;
}

/* Finds the address from which this machine reaches `host`, and reserves a port. Connecting a
 * datagram socket sends nothing. */
[[nodiscard]] static bool find_own_address(const char *host, struct env_addr *own, int *reservation)
{
    struct addrinfo *found;
    struct sockaddr_storage addr;
    socklen_t size = sizeof addr;
    if (getaddrinfo(host, "9", &(struct addrinfo){.ai_socktype = SOCK_DGRAM}, &found)) {
        return false;
    }
    int route = socket(found->ai_family, SOCK_DGRAM, 0);
    bool ok = !connect(route, found->ai_addr, found->ai_addrlen) &&
              !getsockname(route, (struct sockaddr *)&addr, &size) &&
              !getnameinfo((struct sockaddr *)&addr, size, own->host, sizeof own->host, nullptr, 0,
                           NI_NUMERICHOST) &&
              reserve_port(found->ai_family, reservation, &own->port);
    close(route);
    freeaddrinfo(found);
    return ok;
}

/* --via may name a router in front of this machine, so then the node listens on all addresses. */
static bool write_config(struct run *r, struct temporary_node *t, const struct server *s,
                         int reservations[2])
{
    struct env_addr listen = {.port = 0}, raft = {.port = 0}, via;
    char listen_text[SERVER_NAME_SIZE];
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (!find_own_address(s->addr.host, &listen, &reservations[0]) ||
        !reserve_port(AF_INET, &reservations[1], &raft.port)) {
        return run_fail(r, ERROR_system_error, "cannot find an address of this machine for %s: %s",
                        s->name, strerror(errno));
    }
    via = listen;
    if (r->options.via && !env_addr_parse(r->options.via, listen.port, &via, nullptr)) {
        listen = via;
        if (!env_host_is_loopback(via.host)) {
            snprintf(listen.host, sizeof listen.host, "%s",
                     strchr(via.host, ':') ? "::" : "0.0.0.0");
        }
    }
    env_addr_format(&via, t->via, sizeof t->via);
    env_addr_format(&listen, listen_text, sizeof listen_text);
    buf_printf(&text,
               "[node]\nid = 1\ndata_dir = " OWN_DIR "\n[mysql]\nlisten = %s\nsocket = " OWN_DIR
               "/sock\n"
               "[raft]\ninitial_cluster = 1@127.0.0.1:%u\nsecret_file = " OWN_DIR
               "/secret\n[log]\nlevel = error\n",
               listen_text, raft.port);
    LOCAL_SECRET(secret, RUN_TEXT_MAX);
    char password[64];
    if (password_make(password)) {
        return run_fail(r, ERROR_system_error,
                        "cannot generate a password: no random numbers are available");
    }
    buf_str(&secret, password);
    return scratch_write(r, &t->dir, "holdfast.conf", &text) &&
           scratch_write(r, &t->dir, "secret", &secret);
}

/* ---- the process ---- */

/* The node's user may be unable to reach the program, so the child gets it as this descriptor. */
constexpr int PROGRAM_FD = 3;

[[nodiscard]] static int confine_node(void *, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("/proc/self/fd/%d", PROGRAM_FD);
    unsetenv("NOTIFY_SOCKET");
    return confine(&(struct confinement){.writable = {"."}, .readable = {path}}, em);
}

/* The node's errors go to our standard error. */
static bool start_node_process(struct run *r, struct temporary_node *t)
{
    struct errmsg em;
    LOCAL_STR(path) = holdfastd_find("holdfastd", &em);
    if (!path) {
        return run_fail(r, ERROR_program_missing, "%s", em.text);
    }
    const char *argv[] = {"holdfastd", "--seed", "--config", OWN_DIR "/holdfast.conf", nullptr};
    LOCAL_STR(dir) = scratch_inner_path(&t->dir, ".");
    int program = open(path, O_PATH | O_CLOEXEC);
    struct process_options options = {
        argv,
        .program_fd = PROGRAM_FD,
        PROCESS_FDS(PROCESS_DEV_NULL, STDERR_FILENO, STDERR_FILENO, program),
        .closes_other_fds = true,
        .mask = &(sigset_t){},
        .death_signal = SIGKILL,
        .group = PROCESS_OWN_SESSION,
        .has_no_network = true, /* the private server is there, if that network exists */
        .owner = t->dir.owner,
        .dir = dir,
        .prepare = confine_node};
    int rv = program < 0 ? err_errno(&em, errno, "cannot open %s", path)
                         : process_start(&options, &t->pid, &em);
    close(program);
    return !rv || run_fail(r, ERROR_system_error, "cannot start a temporary node as user %u: %s",
                           (unsigned)t->dir.owner.uid, em.text);
}

struct cache_filler {
    struct archive_access access;
    const char *cluster, *dir;
};

static int fill_cache(void *arg)
{
    struct cache_filler *f = arg;
    struct archive *archive;
    struct errmsg em;
    if (!downloader_become(&f->access, f->cluster, f->dir, &archive, &em)) {
        (void)archive_pull(&f->access, f->cluster, archive, ".", CACHE_BYTES, &em);
    }
    report_warn("%s", em.text);
    return EXIT_FAILURE;
}

/* Runs in a child, and starts the downloader again whenever it ends, as an ordinary node would. */
[[noreturn]] static int supervise_downloader(void *filler)
{
    struct process_options options = {.function = fill_cache, .arg = filler, DOWNLOADER_OPTIONS};
    for (struct errmsg em;; sleep(1)) {
        if (process_run(&options, &em) == E_AGAIN) {
            report_warn("%s", em.text);
        }
    }
}

bool temporary_node_fill_cache(struct run *r, struct temporary_node *t,
                               const struct archive_access *access, const char *cluster)
{
    struct errmsg em;
    struct process_options options = {.function = supervise_downloader,
                                      .arg = &(struct cache_filler){*access, cluster, t->dir.path},
                                      PROCESS_FDS(PROCESS_DEV_NULL, STDERR_FILENO, STDERR_FILENO),
                                      .closes_other_fds = true,
                                      .death_signal = SIGKILL};
    return !process_start(&options, &t->cache_filler, &em) ||
           run_fail(r, ERROR_system_error, "%s", em.text);
}

static bool start_node(struct run *r, struct temporary_node *t, const struct server *s,
                       int reservations[2])
{
    LOCAL_STR(socket_path) = mem_printf("%s/sock", t->dir.path);
    struct errmsg em;
    *r->node = (struct node){.naddrs = 1, .timeout = r->node->timeout};
    if (env_addr_parse(socket_path, 0, r->node->addrs, &em)) {
        return run_fail(r, ERROR_system_error, "%s", em.text);
    }
    if (!write_config(r, t, s, reservations) || !start_node_process(r, t)) {
        return false;
    }
    r->options.via = t->via;
    for (double end = clock_seconds() + START_S;
         run_check_interrupt(r) && !run_try(r, "SHOW SOURCE CHANGES");) {
        if (process_wait(&t->pid, 0, nullptr)) {
            run_fail(r, ERROR_node_exited, "the temporary node exited");
        } else if (clock_seconds() > end) {
            run_fail(r, ERROR_node_exited, "the temporary node does not answer: %s",
                     r->node->error);
        }
        usleep(POLL_US);
    }
    return run_ok(r);
}

bool temporary_node_start(struct run *r, struct temporary_node *t, const struct server *s)
{
    int reservations[2] = {-1, -1};
    bool ok = start_node(r, t, s, reservations);
    close(reservations[0]);
    close(reservations[1]);
    return ok;
}

void temporary_node_end(struct run *r, struct temporary_node *t)
{
    process_kill(&t->cache_filler);
    if (t->pid) {
        node_close(r->node);
        r->options.via = nullptr;
        process_kill(&t->pid);
    }
    scratch_remove(&t->dir);
}
