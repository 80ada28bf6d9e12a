/* main.c: holdfast-watch: its options, its start, and its main thread.
 *
 * Happy path: other threads do the work (watch.c, http.c). With --all, the main thread looks for
 * new and removed clusters, and spreads the leaders. SIGTERM terminates the process immediately,
 * because a thread may be waiting for a frozen node.
 *
 * Failure mode: if the process cannot listen, it ends, and the node or systemd starts it again. */
#include "tools/watch/watch.h"

#include "build.h"
#include "node/os/descriptors.h"
#include "node/os/process.h"

#include <getopt.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int LOOK_S = 2;        /* seconds between two looks at the machine's directory */
constexpr int PEM_MAX = 1 << 20; /* max bytes of a file with a certificate or key */

static struct watch_options options = {.socket = HOLDFAST_SOCKET};
static struct watch *only; /* NULL with --all */

static int usage(FILE *to, int status)
{
    fprintf(
        to,
        "usage: holdfast-watch --all [--dir DIR] [--listen HOST:PORT]\n"
        "       holdfast-watch [--socket PATH] [--listen HOST:PORT [--cert FILE --key FILE]]\n"
        "                      [--alarm-command PROGRAM [--alarm-state FILE]]\n"
        "\n"
        "Reports the state of Holdfast nodes: over HTTP (status page, metrics, health checks), and by\n"
        "running an alarm hook. A node starts one for itself if its configuration has [http] or [alarm].\n"
        "\n"
        "  --all                serve all clusters of this machine; further settings are in DIR/watch.ini\n"
        "  --dir DIR            where their configuration files are (default %s)\n"
        "  --socket PATH        the node's socket (default %s)\n"
        "  --listen HOST:PORT   answer HTTP requests there (with --all: 127.0.0.1:8307)\n"
        "  --cert, --key FILE   use TLS, and let clients log in with an account of the cluster\n"
        "  --alarm-command PROGRAM\n"
        "                       the hook: run for each problem, as PROGRAM begins|ends KIND SUBJECT\n"
        "                       TEXT SEVERITY SINCE ACTION COMMAND, and with --all also CLUSTER\n"
        "  --alarm-state FILE   remember there what the hook was told, across restarts; with --all\n"
        "                       it is a directory (default DIR)\n"
        "  -V, --version, --help\n",
        HOLDFAST_CONFIG_DIR, HOLDFAST_SOCKET);
    return status;
}

static void read_command_line(int argc, char **argv)
{
    static const struct option known[] = {{"all", no_argument, nullptr, 'A'},
                                          {"dir", required_argument, nullptr, 'd'},
                                          {"socket", required_argument, nullptr, 's'},
                                          {"listen", required_argument, nullptr, 'l'},
                                          {"cert", required_argument, nullptr, 'c'},
                                          {"key", required_argument, nullptr, 'k'},
                                          {"alarm-command", required_argument, nullptr, 'a'},
                                          {"alarm-state", required_argument, nullptr, 't'},
                                          {"child", required_argument, nullptr, 'p'},
                                          {"version", no_argument, nullptr, 'V'},
                                          {"help", no_argument, nullptr, 'h'},
                                          {nullptr, 0, nullptr, 0}};
    struct watch_options *o = &options;
    bool has_socket = false;
    for (int option; (option = getopt_long(argc, argv, "V", known, nullptr)) != -1;) {
        has_socket = has_socket || option == 's';
        switch (option) {
        case 'A': o->all = true; break;
        case 'd': o->dir = optarg; break;
        case 's': o->socket = optarg; break;
        case 'l': o->listen = optarg; break;
        case 'c': o->cert = optarg; break;
        case 'k': o->key = optarg; break;
        case 'a': o->alarm_command = optarg; break;
        case 't': o->alarm_state = optarg; break;
        case 'p': process_end_with_parent((pid_t)strtol(optarg, nullptr, 10), SIGTERM); break;
        case 'V': printf("holdfast-watch %s\n", HOLDFAST_VERSION); exit(OUTCOME_OK);
        case 'h': exit(usage(stdout, OUTCOME_OK));
        default: exit(usage(stderr, OUTCOME_USAGE));
        }
    }
    bool fits_one_node = (o->listen || o->alarm_command) && !o->cert == !o->key && !o->dir &&
                         strlen(o->socket) < sizeof only->cluster.socket.host;
    if (optind < argc || (o->all ? has_socket : !fits_one_node)) {
        exit(usage(stderr, OUTCOME_USAGE));
    }
    if (!o->all && o->listen && !o->cert && http_is_public(o->listen)) {
        exit(report_usage("--listen: any address other than loopback needs --cert and --key"));
    }
}

static void take_signal(int signum)
{
    if (signum != SIGUSR1) {
        _exit(OUTCOME_OK);
    }
    if (only) {
        only->is_stopping = true;
    }
}

static void prepare_process(void)
{
    const struct sigaction action = {.sa_handler = take_signal}, ignore = {.sa_handler = SIG_IGN};
    sigaction(SIGTERM, &action, nullptr);
    sigaction(SIGINT, &action, nullptr);
    sigaction(SIGUSR1, &action, nullptr);
    sigaction(SIGPIPE, &ignore, nullptr);
    descriptors_raise_limit();
#ifdef __GLIBC__
    mallopt(M_ARENA_MAX, 2); /* each arena keeps the memory that its threads once needed */
#endif
}

int main(int argc, char **argv)
{
    const struct watch_options *o = &options;
    LOCAL_BUF(cert, PEM_MAX);
    LOCAL_SECRET(key, PEM_MAX);
    read_command_line(argc, argv);
    prepare_process();
    if ((o->all && machine_read_options(&options)) ||
        (o->cert && (input_read_file("cert", o->cert, " to be a certificate", &cert) ||
                     input_read_file("key", o->key, " to be a key", &key)))) {
        return OUTCOME_USAGE;
    }
    if (o->all) {
        machine_look(o);
    } else {
        struct local_cluster cluster = {.socket.is_path = true};
        snprintf(cluster.socket.host, sizeof cluster.socket.host, "%s", o->socket);
        only = watch_new(&cluster, o->alarm_command, o->alarm_state);
    }
    if (o->listen &&
        http_listen(o->listen, o->cert ? buf_cstr(&cert) : nullptr, buf_cstr(&key), only)) {
        _exit(OUTCOME_FAILED);
    }
    for (;;) {
        sleep(LOOK_S);
        if (o->all) {
            machine_look(o);
        }
    }
}
