/* maintenance.h: the commands that move leaders between machines, and take nodes down safely:
 * `holdfast drain`, `undrain` and `restart`.
 *
 * They reach the nodes of this machine through their sockets, and no other machine. They print each
 * step immediately, and return an enum outcome. */
#ifndef HOLDFAST_TOOLS_SETUP_MAINTENANCE_H
#define HOLDFAST_TOOLS_SETUP_MAINTENANCE_H

#include "tools/common/client/local_nodes.h"
#include "tools/common/client/out.h"

constexpr int MAINTENANCE_WAIT_S = 60; /* unless --wait is given */

struct maintenance {
    const char *dir; /* the value of --dir, or NULL */
    bool dry_run, force, only_outdated;
    unsigned wait; /* seconds; 0: not given */
    /* An open list, which gets an object for each cluster. NULL: lines for people are printed. */
    struct json *json;
};

[[nodiscard]] int machine_drain(const struct maintenance *m, const struct local_clusters *list);
[[nodiscard]] int machine_undrain(const struct maintenance *m, const struct local_clusters *list);
[[nodiscard]] int machine_restart_all(const struct maintenance *m,
                                      const struct local_clusters *list);
[[nodiscard]] int machine_restart_one(const struct maintenance *m,
                                      const struct local_cluster *cluster);

/* ---- maintenance.c ---- */

/* Keeps other such commands on this machine out, until this process ends. They would end each
 * other's drain. A dry run takes no lock. */
[[nodiscard]] int maintenance_lock(const struct maintenance *m);
/* Prints a line for people, unless there is JSON. */
void maintenance_say(const struct maintenance *m, const char *fmt, ...) PRINTF_LIKE(2);
/* Tells what has become of one cluster: as the line "NAME: text", or as an object. */
void maintenance_tell(const struct maintenance *m, const char *name, const char *state,
                      const char *fmt, ...) PRINTF_LIKE(4);

#endif
