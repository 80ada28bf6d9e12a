/* main.c: holdfastd: reads the options, reads and checks the configuration, starts one node, and
 * stops it on SIGTERM or SIGINT.
 *
 * Exit status: 0: clean shutdown. 1: a failure while running. 2: an option, the configuration, the
 * data directory or an address cannot be used, or the cluster refuses this node. */
#include "build.h"
#include "node/admin/config.h"
#include "node/daemon.h"
#include "node/identity/data_dir.h"
#include "node/free_memory.h"
#include "node/failover/jobs.h"
#include "node/neighbours.h"
#include "node/notify.h"
#include "node/offline/offline.h"
#include "node/os/descriptors.h"
#include "node/source/pem.h"
#include "node/uv/env_uv.h"
#include "node/watcher.h"
#include "node/os/owner.h"
#include "protocol/admin/drain.h"
#include "protocol/admin/first_start.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* clang-format off */
#define MSG_FORCE_NEW_CLUSTER_USAGE \
    "holdfastd: --force-new-cluster needs --data-dir; --data-dir and --yes are only valid with it. A running node takes its data directory from the configuration\n"
/* clang-format on */

constexpr int EXIT_BAD_START = 2;

struct program {
    struct env *env;
    struct config config;
    const char *config_path;
    struct daemon *daemon;
    struct jobs *jobs;
    bool is_seeded, stopping;
    int exit_code;
};

static void print_usage(FILE *to)
{
    fprintf(
        to,
        "usage: holdfastd [--config FILE] [--check-config]\n"
        "       holdfastd --force-new-cluster --data-dir DIR [--yes]\n"
        "\n"
        "Runs one node of a Holdfast cluster in the foreground and logs to stderr.\n"
        "\n"
        "  --config FILE    the configuration (default %s); see holdfast.conf(5)\n"
        "  --check-config   check the configuration and exit\n"
        "  --force-new-cluster --data-dir DIR\n"
        "                   if a majority of the cluster is permanently lost: turn the node in DIR, which\n"
        "                   must be stopped, into a new cluster (see holdfast recover). Shows what may be\n"
        "                   lost and asks for confirmation; --yes confirms\n"
        "  --inspect FILE   print a file of a data directory as text, and exit (holdfast debug)\n"
        "  --seed           serve an archive from a temporary data directory; only for holdfast restore\n"
        "  -V, --version    print the version and exit\n"
        "  --help           print this help and exit\n"
        "\n"
        "Signals: SIGTERM and SIGINT stop the node cleanly; SIGHUP reads the log level and the files of the clients' certificate again.\n"
        "Manage it with holdfast(1), for example: holdfast -S SOCKET status\n",
        HOLDFAST_CONFIG_FILE);
}

static void daemon_stopped(void *arg)
{
    struct program *p = arg;
    env_log(p->env, ENV_INFO, "node: stopped");
    env_uv_stop(p->env);
}

static void program_stop(struct program *p)
{
    p->stopping = true;
    notify_stopping();
    watcher_stopping();
    jobs_stop(p->jobs);
    free_memory_stop();
    neighbours_stop();
    daemon_stop(p->daemon, daemon_stopped, p);
}

static void handle_end_signal(void *arg, int signum)
{
    struct program *p = arg;
    if (!p->stopping) {
        env_log(p->env, ENV_INFO, "node: stopping signal=%s",
                signum == SIGTERM ? "SIGTERM" : "SIGINT");
        program_stop(p);
    }
}

/* This node cannot be part of its cluster, and the reason has been logged. The exit status says
 * that a restart does not help before an operator has acted. */
static void handle_refusal(void *arg)
{
    struct program *p = arg;
    p->exit_code = EXIT_BAD_START;
    if (!p->stopping) {
        program_stop(p);
    }
}

static void reload(struct program *p)
{
    struct config again;
    struct errmsg em;
    config_defaults(&again);
    if (config_read(p->config_path, &again, &em)) {
        env_log(p->env, ENV_ERROR, "node: SIGHUP: %s; nothing was changed", em.text);
        return;
    }
    env_uv_set_level(p->env, again.level);
    env_log(p->env, ENV_INFO, "node: SIGHUP: reloaded the log level");
    if (!p->stopping) {
        daemon_reload(p->daemon);
    }
}

static void handle_hangup(void *arg, int)
{
    notify_reloading();
    reload(arg);
    notify_reloaded();
}

/* ---- running the node ---- */

/* Large blocks go back to the system when they are freed. Otherwise glibc keeps some hundred
 * megabytes after a few clients with large requests. */
static void return_large_blocks(void)
{
#ifdef __GLIBC__
    mallopt(M_MMAP_THRESHOLD, 4 << 20);
    mallopt(M_TRIM_THRESHOLD, 8 << 20);
#endif
}

/* Call this when the node's socket is open, and before its loop runs. `holdfast drain` writes the
 * file first and then tells each node that listens, so no node misses both. */
static void take_drain_file(struct program *p)
{
    char directory[PATH_MAX];
    parent_directory(p->config_path, directory, sizeof directory);
    LOCAL_STR(path) = mem_printf("%s/" DRAIN_FILE, directory);
    if (!access(path, F_OK)) {
        env_log(p->env, ENV_INFO, "node: drained, because %s exists", path);
        cluster_drain(daemon_cluster(p->daemon), true);
    }
}

[[nodiscard]] static int start_daemon(struct program *p, struct errmsg *em)
{
    struct config *c = &p->config;
    LOCAL_STR(path) = mem_printf("%s/" NEW_CLUSTER_FILE, c->data_dir);
    bool is_first = c->n_join && !access(path, F_OK);
    if (is_first) {
        c->initial[0].id = c->id;
        env_addr_format(&c->raft_listen, c->initial[0].address, sizeof c->initial[0].address);
        c->n_initial = 1;
        c->n_join = 0;
    }
    int rv = daemon_start(p->env, c, &p->daemon, em);
    return !rv && is_first && unlink(path) ? err_errno(em, errno, "cannot delete %s", path) : rv;
}

[[nodiscard]] static int run_node(struct program *p)
{
    struct errmsg em;
    int lock = data_dir_lock(p->config.data_dir, true, &em);
    if (lock < 0) {
        return report_refusal(em.text);
    }
    p->config.watch_uid = watcher_find_uid();
    if (!p->config.has_workers) {
        p->config.workers = neighbours_default_workers(p->config_path);
    }
    descriptors_raise_limit();
    return_large_blocks();
    if ((p->is_seeded && seed_data_dir(p->env, &p->config, &em)) || start_daemon(p, &em)) {
        return report_refusal(em.text);
    }
    take_drain_file(p);
    daemon_on_refusal(p->daemon, handle_refusal, p);
    notify_begin(p->env, p->daemon);
    watcher_begin(daemon_control(p->daemon));
    daemon_begin_renewals(p->daemon);
    p->jobs = jobs_begin(p->env, &p->config, daemon_control(p->daemon));
    free_memory_begin(daemon_control(p->daemon));
    neighbours_begin(daemon_control(p->daemon), p->config_path);
    /* Once the loop exists, libuv refuses only an invalid signal number. */
    (void)env_uv_signal(p->env, SIGTERM, handle_end_signal, p);
    (void)env_uv_signal(p->env, SIGINT, handle_end_signal, p);
    (void)env_uv_signal(p->env, SIGHUP, handle_hangup, p);
    env_uv_run(p->env);
    env_uv_free(p->env);
    close(lock);
    return p->exit_code;
}

/* The first start makes the data directory. Until then its parent counts. */
[[nodiscard]] static int become_node_user(const struct config *config, struct errmsg *em)
{
    char parent[sizeof config->data_dir];
    parent_directory(config->data_dir, parent, sizeof parent);
    int rv = owner_become_of(access(config->data_dir, F_OK) ? parent : config->data_dir, em);
    return rv ? err_wrap(em, rv, "[node] data_dir") : 0;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"config", required_argument, nullptr, 'c'},
                                            {"check-config", no_argument, nullptr, 'k'},
                                            {"force-new-cluster", no_argument, nullptr, 'f'},
                                            {"data-dir", required_argument, nullptr, 'd'},
                                            {"yes", no_argument, nullptr, 'y'},
                                            {"inspect", required_argument, nullptr, 'i'},
                                            {"seed", no_argument, nullptr, 's'},
                                            {"version", no_argument, nullptr, 'V'},
                                            {"help", no_argument, nullptr, 'h'},
                                            {nullptr, 0, nullptr, 0}};
    static struct program p;
    struct errmsg em;
    const char *data_dir = nullptr;
    bool check_only = false, force = false, yes = false;
    int option;
    p.config_path = HOLDFAST_CONFIG_FILE;
    while ((option = getopt_long(argc, argv, "V", options, nullptr)) != -1) {
        switch (option) {
        case 'c': p.config_path = optarg; break;
        case 'k': check_only = true; break;
        case 'f': force = true; break;
        case 'd': data_dir = optarg; break;
        case 'y': yes = true; break;
        case 's': p.is_seeded = true; break;
        case 'i':
            return owner_become_of(optarg, &em) ? report_refusal(em.text) : inspect_file(optarg);
        case 'V': printf("holdfastd %s\n", HOLDFAST_VERSION); return EXIT_SUCCESS;
        case 'h': print_usage(stdout); return EXIT_SUCCESS;
        default: print_usage(stderr); return EXIT_BAD_START;
        }
    }
    if (optind < argc) {
        fprintf(stderr, "holdfastd: unexpected argument '%s'\n", argv[optind]);
        print_usage(stderr);
        return EXIT_BAD_START;
    }
    if (force != (data_dir != nullptr) || (yes && !force)) {
        fprintf(stderr, MSG_FORCE_NEW_CLUSTER_USAGE);
        return EXIT_BAD_START;
    }
    if (force) {
        return recover_data_dir(data_dir, yes);
    }
    config_defaults(&p.config);
    /* The configuration names hooks, so its owner comes before that of the data directory. */
    if (owner_become_of(p.config_path, &em) || config_read(p.config_path, &p.config, &em) ||
        become_node_user(&p.config, &em)) {
        return report_refusal(em.text);
    }
    p.env = env_uv_main(p.config.level);
    if (!p.env) {
        fprintf(stderr, "holdfastd: cannot start: %s\n", strerror(errno));
        return EXIT_FAILURE;
    }
    if (check_config(p.env, &p.config, &em)) {
        return report_refusal(em.text);
    }
    if (check_only) {
        printf("%s: ok\n", p.config_path);
        return EXIT_SUCCESS;
    }
    return run_node(&p);
}
