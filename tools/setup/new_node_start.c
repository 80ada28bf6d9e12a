/* new_node_start.c: starts a new node and the machine's holdfast-watch, and waits until the node
 * has its role.
 *
 * The node does not depend on this command. It is enabled before it starts, and the leader makes it
 * a voter only when it has caught up. So an interruption here never costs the cluster its majority.
 *
 * Failure modes: the node ends, or makes no progress: an error, and the command can be repeated. A
 * holdfast-watch that does not start is only a warning. */
#include "tools/setup/new_node.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/file.h"
#include "tools/common/client/progress.h"
#include "tools/common/client/status.h"
#include "tools/setup/free_ports.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_START_OTHER_NODES \
    "the node is running, but %s has no leader without a majority of its %u voters. Start the other nodes too: repeat their holdfast init or holdfast join"
#define MSG_NOT_READY_YET \
    "the node of %s is not ready yet (%s). It continues automatically; repeat this command to wait for it.\n" \
    "%sDoes a firewall let the members reach port %u here? See: %s"
/* clang-format on */

constexpr int STALLED_S = 60;  /* time limit without any progress, unless --wait is given */
constexpr int LOOK_US = 20000; /* pause between two questions to the node */
constexpr int STATE_SIZE = 600;

[[nodiscard]] static int start_service(const struct new_node *n, const struct service *s,
                                       const char *command)
{
    if (n->detached && service_runs(s)) {
        return OUTCOME_OK;
    }
    new_node_say(n, "  %s %s", n->detached ? "start" : "systemctl enable --now",
                 n->detached ? command : s->unit);
    if (n->options->dry_run) {
        return OUTCOME_OK;
    }
    int rv = service_enable(s);
    return rv ? rv : service_start(s);
}

/* ---- holdfast-watch ---- */

/* Under systemd the file is written only if the usual port is taken. */
[[nodiscard]] static int configure_watch(const struct new_node *n, struct service *watch)
{
    LOCAL_STR(path) = mem_printf("%s/" SERVICE_WATCH_FILE, n->dir);
    LOCAL_BUF(text, 1024);
    char address[300];
    if (!access(path, F_OK) || service_runs(watch)) {
        return OUTCOME_OK;
    }
    if (n->detached && n->cluster->raft.port && env_host_is_loopback(n->cluster->raft.host)) {
        memcpy(watch->listens.host, n->cluster->raft.host, sizeof watch->listens.host);
    }
    int rv = free_ports_choose(n->dir, "", &watch->listens, false);
    if (rv || (!n->detached && watch->listens.port == PORT_HTTP)) {
        return rv;
    }
    env_addr_format(&watch->listens, address, sizeof address);
    buf_printf(&text, "# See holdfast-watch(8).\n[http]\nlisten = %s\n", address);
    new_node_say(n, "  write %s", path);
    return n->options->dry_run || file_replace(path, &text, geteuid(), getegid(), 0644)
               ? OUTCOME_OK
               : report_error(ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
}

static void start_watch(const struct new_node *n)
{
    struct service watch = service_of_watch(n->options->dir);
    LOCAL_STR(command) = mem_printf("holdfast-watch --all --dir %s", n->dir);
    char address[300];
    if (configure_watch(n, &watch) || start_service(n, &watch, command)) {
        report_warn("this machine has no status page and no metrics; the node does not need them");
        return;
    }
    env_addr_format(&watch.listens, address, sizeof address);
    snprintf(n->result->page, sizeof n->result->page, "http%s://%s/",
             env_host_is_loopback(watch.listens.host) ? "" : "s", address);
}

/* ---- the node ---- */

/* True: the node has a role, and the cluster has no further plan for it. */
static bool read_own_role(struct node *node, struct setup_result *result, char state[STATE_SIZE])
{
    LOCAL_RESULT(r);
    bool settled = false;
    int rv = node_try(node, "SHOW CLUSTER MEMBERS", &r);
    snprintf(state, STATE_SIZE, "%.500s", rv ? node->error : "asks to join");
    result->voters = 0;
    for (size_t i = 0; i < r.nrows; i++) {
        const char *role = rows_text(&r, i, MEMBER_Role), *note = rows_text(&r, i, MEMBER_Note);
        result->voters += !strcmp(role, "voter");
        if (value_is_yes(rows_text(&r, i, MEMBER_Self))) {
            result->is_voter = !strcmp(role, "voter");
            settled = !rows_text(&r, i, MEMBER_Goal)[0] &&
                      (result->is_voter || !strcmp(role, "standby"));
            snprintf(state, STATE_SIZE, "%s%s%.500s", role, note[0] ? ": " : "", note);
        }
    }
    return settled;
}

/* A node that reads old log entries believes in old roles. This statement succeeds only when a
 * majority has confirmed that the node is up to date. */
static bool is_up_to_date(struct node *node, char state[STATE_SIZE])
{
    LOCAL_RESULT(r);
    if (node_try(node, "SHOW SOURCE CHANGES", &r)) {
        snprintf(state, STATE_SIZE, "%.500s", node->error);
        return false;
    }
    return true;
}

static bool lacks_leader(const struct new_node *n, struct node *node)
{
    LOCAL_RESULT(r);
    return n->result->voters > 1 && !node_try(node, "SHOW STATUS LIKE 'Holdfast_leader_id'", &r) &&
           !strcmp(status_shown(&r, STATUS_leader_id), "0");
}

[[nodiscard]] static int wait_for_role(const struct new_node *n, struct node *node)
{
    LOCAL_STR(log) = service_log_command(&n->result->service);
    char state[STATE_SIZE], before[STATE_SIZE] = "";
    double begin = clock_seconds(), changed = begin;
    constexpr int ELECTION_S = 3; /* with a majority, there is a leader after this time */
    bool has_advised = false;
    while (!read_own_role(node, n->result, state) || !is_up_to_date(node, state) ||
           !read_own_role(node, n->result, state)) {
        double now = clock_seconds();
        if (!has_advised && now - begin > ELECTION_S && n->result->existed &&
            lacks_leader(n, node)) {
            has_advised = true;
            report_warn(MSG_START_OTHER_NODES, n->cluster->name, (unsigned)n->result->voters);
        }
        if (!node->conn && !service_runs(&n->result->service)) {
            return report_error(ERROR_node_exited, "the node of %s exited; for the reason see: %s",
                                n->cluster->name, log);
        }
        if (strcmp(state, before) != 0) {
            memcpy(before, state, sizeof before);
            changed = now;
        }
        progress_show(0, 0, "%s", state);
        if (n->options->wait ? now - begin > n->options->wait : now - changed > STALLED_S) {
            return report_error(ERROR_timeout, MSG_NOT_READY_YET, n->cluster->name, state,
                                has_advised ? "Do the other nodes run? " : "",
                                (unsigned)n->cluster->raft.port, log);
        }
        usleep(LOOK_US);
    }
    return OUTCOME_OK;
}

int new_node_start(struct new_node *n, struct node *node)
{
    LOCAL_STR(command) = mem_printf("holdfastd --config %s", n->cluster->config);
    /* Somebody may have started a detached node in another way. */
    bool runs = n->detached && conn_is_listening(&n->cluster->socket);
    int rv = runs ? OUTCOME_OK : start_service(n, &n->result->service, command);
    if (!rv) {
        start_watch(n);
    }
    new_node_close(n); /* a node may take hours to catch up, and other commands wait for the lock */
    *node = (struct node){.addrs = {n->cluster->socket}, .naddrs = 1, .timeout = node->timeout};
    return rv || n->options->dry_run ? rv : wait_for_role(n, node);
}
