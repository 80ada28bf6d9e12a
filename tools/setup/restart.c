/* restart.c: `holdfast restart`: restarts nodes one at a time, for example after an upgrade.
 *
 * Happy path: the installed holdfastd accepts all configurations. Then each node is drained for a
 * short time, transfers leadership, and is restarted when its cluster can run without it. The next
 * one follows when it has caught up again.
 *
 * The command may run on several machines concurrently. A node that is drained for its restart
 * counts as down for the others. If two see each other, both back off for a random time.
 *
 * Failure modes: the first node that cannot be restarted, or does not come back, ends the command.
 * If the command is killed, the drain ends automatically. */
#include "tools/setup/maintenance.h"

#include "node/os/owner.h"
#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/holdfastd.h"
#include "tools/common/client/progress.h"
#include "tools/setup/readiness.h"
#include "tools/setup/service.h"

#include <stdlib.h>
#include <string.h>

constexpr int DRAIN_S = 30;          /* seconds of the drain; each look renews it */
constexpr int DRY_RUN_S = 2;         /* seconds for which a dry run waits */
constexpr int LOOK_US = 50000;       /* pause between two looks */
constexpr int STEP_BACK_US = 500000; /* the longest pause while the cluster needs the node */

struct restart {
    const struct maintenance *m;
    const struct local_cluster *cluster;
    size_t done, total; /* nodes, for the progress */
    struct node node;
    struct readiness readiness;
    bool is_refused; /* the node was not touched, because its cluster needs it */
};

/* ---- the configuration ---- */

[[nodiscard]] static char *find_node_program(struct owner user, struct errmsg *em)
{
    AS_OWNER(user);
    return holdfastd_find("holdfastd", em);
}

/* The check runs as the node's user, because root can read files that this user cannot. */
[[nodiscard]] static int check_configuration(const struct local_cluster *cluster)
{
    const char *args[] = {"holdfastd", "--config", cluster->config, "--check-config", nullptr};
    struct process_options options = {
        args, PROCESS_FDS(PROCESS_DEV_NULL, PROCESS_DEV_NULL, STDERR_FILENO),
        .closes_other_fds = true,
        .group = PROCESS_OWN_SESSION /* that user must not control root's terminal */};
    struct errmsg em;
    if (local_cluster_check(cluster, &em)) {
        return report_error(ERROR_invalid_configuration, "%s; no node was restarted", em.text);
    }
    if (!access(cluster->data_dir, F_OK) && owner_find(cluster->data_dir, &options.owner, &em)) {
        return report_error(ERROR_invalid_configuration, "%s; no node was restarted", em.text);
    }
    LOCAL_STR(path) = find_node_program(options.owner, &em);
    options.path = path;
    return path && !process_run(&options, &em)
               ? OUTCOME_OK
               : report_error(
                     ERROR_invalid_configuration,
                     "%s does not pass holdfastd --check-config (%s); no node was restarted",
                     cluster->config, em.text);
}

/* ---- one node ---- */

static unsigned restart_limit_s(const struct restart *r)
{
    return r->m->wait ? r->m->wait : r->m->dry_run ? DRY_RUN_S : MAINTENANCE_WAIT_S;
}

static bool restart_drain_for(struct restart *r, unsigned seconds)
{
    LOCAL_RESULT(result);
    LOCAL_STR(sql) = mem_printf("ALTER NODE DRAIN FOR %u", seconds);
    return !node_try(&r->node, sql, &result);
}

/* Without a third voter, waiting does not help. */
static bool restart_is_never_safe(const struct readiness *readiness)
{
    return readiness->state == READINESS_NO_MAJORITY && readiness->voters < 3;
}

/* True: the node is drained, and a look after that has found that it may go down. */
static bool restart_wait_until_safe(struct restart *r)
{
    struct readiness *now = &r->readiness;
    bool drained = false;
    srandom((unsigned)getpid() ^ (unsigned)(uint64_t)(clock_seconds() * 1e6));
    for (double began = clock_seconds(); clock_seconds() - began < restart_limit_s(r);) {
        readiness_look(&r->node, now);
        bool could_go = now->state == READINESS_READY || now->state == READINESS_LEADS;
        if ((r->m->dry_run && could_go) ||
            (drained && now->is_drained && now->state == READINESS_READY)) {
            return true;
        }
        if (restart_is_never_safe(now)) {
            break;
        }
        if (could_go || drained) {
            drained = restart_drain_for(r, could_go ? DRAIN_S : 0) && could_go;
        }
        progress_show(r->done, r->total, "%s %s", r->cluster->name, now->text);
        usleep(could_go ? LOOK_US : LOOK_US + (unsigned)random() % STEP_BACK_US);
    }
    if (drained) {
        restart_drain_for(r, 0);
    }
    return false;
}

[[nodiscard]] static int restart_wait_until_back(struct restart *r, const struct service *service)
{
    LOCAL_STR(log) = service_log_command(service);
    r->readiness.committed = 0; /* the node had that entry before its restart */
    for (double began = clock_seconds(); clock_seconds() - began < restart_limit_s(r);
         usleep(LOOK_US)) {
        readiness_look(&r->node, &r->readiness);
        if (r->readiness.is_caught_up) {
            return OUTCOME_OK;
        }
        if (r->readiness.state == READINESS_STOPPED && !service_runs(service)) {
            return report_error(ERROR_node_exited,
                                "%s was restarted, but its process exited again; see: %s",
                                r->cluster->name, log);
        }
        progress_show(r->done, r->total, "%s is catching up", r->cluster->name);
    }
    return report_error(
        ERROR_timeout, "%s was restarted, but has not caught up with a leader within %u s; see: %s",
        r->cluster->name, restart_limit_s(r), log);
}

[[nodiscard]] static int restart_node(struct restart *r)
{
    const struct maintenance *m = r->m;
    const char *name = r->cluster->name;
    struct service service = service_of_node(m->dir, r->cluster);
    if (m->only_outdated && service_is_current(&service)) {
        maintenance_tell(m, name, "current", "already runs the installed program");
        return OUTCOME_OK;
    }
    if (!service_runs(&service)) {
        if (!node_open(&r->node) || !node_is_stopped(&r->node)) {
            return report_error(
                ERROR_service_setup,
                "%s: its node does not run as %s; restart it the way it was started", name,
                service.dir[0] ? "a process that holdfast has started" : service.unit);
        }
    } else if (!m->force && !restart_wait_until_safe(r)) {
        r->is_refused = true;
        maintenance_tell(m, name, READINESS_NAMES[r->readiness.state], "%s", r->readiness.text);
        return report_error(
            ERROR_node_needed,
            "%s was not restarted, because commits might stop. To restart it anyway: holdfast -C %s restart --force",
            name, name);
    }
    if (m->dry_run) {
        maintenance_tell(m, name, READINESS_NAMES[READINESS_READY], "would be restarted");
        return OUTCOME_OK;
    }
    node_close(&r->node);
    int rv = service_restart(&service);
    rv = rv ? rv : restart_wait_until_back(r, &service);
    maintenance_tell(m, name, rv ? "failed" : "restarted", rv ? "is not back" : "restarted");
    return rv;
}

/* ---- the commands ---- */

[[nodiscard]] static int restart_cluster(struct restart *r, const struct local_cluster *cluster)
{
    r->cluster = cluster;
    r->is_refused = false;
    r->readiness = (struct readiness){.state = READINESS_UNKNOWN};
    local_node_init(&r->node, cluster);
    int rv = restart_node(r);
    node_close(&r->node);
    return rv;
}

int machine_restart_one(const struct maintenance *m, const struct local_cluster *cluster)
{
    struct restart r = {.m = m, .total = 1};
    int rv = maintenance_lock(m);
    rv = rv ? rv : check_configuration(cluster);
    return rv ? rv : restart_cluster(&r, cluster);
}

/* Somebody may have stopped the node on purpose. */
static bool node_is_off(const struct maintenance *m, const struct local_cluster *cluster)
{
    struct service service = service_of_node(m->dir, cluster);
    return !cluster->error && !service_runs(&service) && !conn_is_listening(&cluster->socket);
}

[[nodiscard]] static int restart_watch(const struct maintenance *m)
{
    struct service watch = service_of_watch(m->dir);
    if (!service_runs(&watch) || (m->only_outdated && service_is_current(&watch))) {
        return OUTCOME_OK;
    }
    int rv = m->dry_run ? OUTCOME_OK : service_restart(&watch);
    if (!rv) {
        maintenance_say(m, "holdfast-watch: %srestarted", m->dry_run ? "would be " : "");
    }
    return rv;
}

int machine_restart_all(const struct maintenance *m, const struct local_clusters *list)
{
    struct restart r = {.m = m, .total = list->n};
    int rv = maintenance_lock(m), skipped = OUTCOME_OK;
    for (size_t i = 0; !rv && i < list->n; i++) {
        rv = node_is_off(m, &list->all[i]) ? OUTCOME_OK : check_configuration(&list->all[i]);
    }
    for (; !rv && r.done < list->n; r.done++) {
        const struct local_cluster *cluster = &list->all[r.done];
        if (node_is_off(m, cluster)) {
            maintenance_tell(m, cluster->name, READINESS_NAMES[READINESS_STOPPED],
                             "the node is not running, and is not started");
            continue;
        }
        rv = restart_cluster(&r, cluster);
        /* A cluster that is never safe must not keep those after it from being restarted. */
        if (r.is_refused && (m->dry_run || restart_is_never_safe(&r.readiness))) {
            skipped = rv;
            rv = OUTCOME_OK;
        }
    }
    rv = rv ? rv : restart_watch(m);
    return rv ? rv : skipped;
}
