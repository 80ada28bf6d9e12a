/* drain.c: `holdfast drain` and `undrain`.
 *
 * Happy path: the file DRAIN_FILE is written, and each running node is notified. A node that starts
 * later finds the file. The nodes transfer leadership automatically (raft/cluster_succession.c).
 * This command waits until each cluster can run without its node here.
 *
 * Failure modes: a cluster needs its node, or the node does not answer. The command then fails, and
 * the machine stays drained. It can be repeated. */
#include "tools/setup/maintenance.h"

#include "protocol/admin/drain.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/file.h"
#include "tools/common/client/progress.h"
#include "tools/setup/readiness.h"
#include "tools/setup/service.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

constexpr int ANSWER_S = 5; /* seconds for one look; a node waits 2 s for a member that is frozen */
/* Seconds to wait even if a cluster lacks a voter, because that one may be starting. A dry run
 * never waits longer. */
constexpr int GRACE_S = 2;

/* The directory is synced, because the file has to outlast a reboot. */
[[nodiscard]] static int write_drain_file(const struct maintenance *m, bool drained)
{
    LOCAL_STR(path) = mem_printf("%s/" DRAIN_FILE, local_clusters_dir(m->dir));
    LOCAL_BUF(empty, 1);
    bool done = drained ? file_replace(path, &empty, geteuid(), getegid(), 0644)
                        : (file_remove(path) || errno == ENOENT) && file_sync_directory_of(path);
    return done ? OUTCOME_OK
                : report_error(ERROR_file_error, "cannot %s %s: %s", drained ? "write" : "remove",
                               path, strerror(errno));
}

/* ---- drain ---- */

static void look_only(const struct local_cluster *, struct node *node, void *answer)
{
    struct readiness *r = answer;
    readiness_look(node, r);
    if (r->state == READINESS_LEADS) {
        r->state = READINESS_READY;
        snprintf(r->text, sizeof r->text, "can run without this node, once leadership has moved");
    }
}

static void drain_and_look(const struct local_cluster *, struct node *node, void *answer)
{
    struct readiness *r = answer;
    LOCAL_RESULT(result);
    if (node_try(node, "ALTER NODE DRAIN", &result)) {
        readiness_note_failure(node, r);
    } else {
        readiness_look(node, r);
    }
}

/* A node without a socket may be starting, or its file may name another socket by now. */
static void confirm_stopped(const struct maintenance *m, const struct local_cluster *cluster,
                            struct readiness *r)
{
    struct service service = service_of_node(m->dir, cluster);
    if (r->state == READINESS_STOPPED && service_runs(&service)) {
        r->state = READINESS_UNKNOWN;
        snprintf(r->text, sizeof r->text, "the node is running, but is not listening on %s",
                 cluster->socket.host);
    }
}

/* Returns the number of clusters that still need this machine. */
static size_t wait_for_clusters(const struct maintenance *m, const struct local_clusters *list,
                                struct readiness *all)
{
    for (double began = clock_seconds();; clock_nap()) {
        size_t needed = 0, passing = 0;
        local_nodes_ask(list, ANSWER_S, m->dry_run ? look_only : drain_and_look, all, sizeof *all);
        for (size_t i = 0; i < list->n; i++) {
            confirm_stopped(m, &list->all[i], &all[i]);
            needed += all[i].state < READINESS_READY;
            passing += all[i].state == READINESS_WAITS || all[i].state == READINESS_LEADS;
        }
        unsigned limit = m->wait ? m->wait : passing && !m->dry_run ? MAINTENANCE_WAIT_S : GRACE_S;
        if (!needed || clock_seconds() - began >= limit) {
            return needed;
        }
        progress_show(list->n - needed, list->n, "%zu of %zu clusters can run without this machine",
                      list->n - needed, list->n);
    }
}

static void tell_readiness(const struct maintenance *m, const char *name, const struct readiness *r)
{
    maintenance_tell(m, name, READINESS_NAMES[r->state], "%s%s%s", r->text,
                     r->replicas[0] ? "; these replicas read from it: " : "", r->replicas);
}

int machine_drain(const struct maintenance *m, const struct local_clusters *list)
{
    int rv = maintenance_lock(m);
    rv = rv || m->dry_run ? rv : write_drain_file(m, true);
    if (rv) {
        return rv;
    }
    struct readiness *all = mem_array(list->n, sizeof *all);
    size_t needed = wait_for_clusters(m, list, all);
    bool has_replicas = false;
    /* Print the worst clusters last, just above the result. */
    for (int state = READINESS_STATES; state-- > 0;) {
        for (size_t i = 0; i < list->n; i++) {
            if ((int)all[i].state == state) {
                tell_readiness(m, list->all[i].name, &all[i]);
                has_replicas = has_replicas || all[i].replicas[0];
            }
        }
    }
    mem_free(all);
    if (has_replicas) {
        maintenance_say(
            m,
            "While the machine is down, the leaders move the replicas that they know to other nodes. Any other replica waits for its node.");
    }
    if (needed) {
        return report_error(
            ERROR_node_needed, "this machine must not go down: %zu of %zu clusters may need it%s",
            needed, list->n,
            m->dry_run
                ? ""
                : "\nIt stays drained. Run holdfast drain again later, or holdfast undrain.");
    }
    maintenance_say(m, m->dry_run ? "This machine could be drained now."
                                  : "This machine may go down. Afterwards run: holdfast undrain");
    return OUTCOME_OK;
}

/* ---- undrain ---- */

static void undrain_node(const struct local_cluster *, struct node *node, void *answer)
{
    struct readiness *r = answer;
    LOCAL_RESULT(result);
    r->state = READINESS_READY;
    if (node_try(node, "ALTER NODE UNDRAIN", &result)) {
        readiness_note_failure(node, r);
    }
}

int machine_undrain(const struct maintenance *m, const struct local_clusters *list)
{
    if (m->dry_run) {
        maintenance_say(m, "This machine is %sdrained.", list->is_drained ? "" : "not ");
        return OUTCOME_OK;
    }
    int rv = maintenance_lock(m);
    rv = rv ? rv : write_drain_file(m, false);
    if (rv) {
        return rv;
    }
    struct readiness *all = mem_array(list->n, sizeof *all);
    size_t missed = 0;
    local_nodes_ask(list, ANSWER_S, undrain_node, all, sizeof *all);
    for (size_t i = 0; i < list->n; i++) {
        missed += all[i].state == READINESS_UNKNOWN;
        if (all[i].state != READINESS_READY) {
            tell_readiness(m, list->all[i].name, &all[i]);
        }
    }
    mem_free(all);
    if (missed) {
        return report_error(
            ERROR_member_unreachable,
            "%zu of %zu nodes may still be drained; run holdfast undrain again when they answer",
            missed, list->n);
    }
    maintenance_say(m, "This machine is no longer drained. Its nodes may lead again.");
    return OUTCOME_OK;
}
