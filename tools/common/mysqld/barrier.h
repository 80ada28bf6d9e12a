/* barrier.h: the steps that concern a server's barrier (tools/barrier). A procedure cannot reach it
 * through the server, so it asks the cluster, which tells the guard.
 *
 * Each step can be run again, and does nothing for a server or a cluster without a barrier. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_BARRIER_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_BARRIER_H

#include "tools/common/procedure/server.h"

#define BARRIER_PLUGIN "holdfast_barrier"
#define BARRIER_PLUGIN_FILE "holdfast_barrier_mysql.so"

bool barrier_plugin_is_loaded(struct run *r, struct server *s); /* on MySQL */
/* Does a MySQL server say that the file of the plugin is missing? */
bool barrier_plugin_is_missing(struct run *r, struct server *s);

/* Call it when the cluster holds all commits of the source, and before clients may write there. If
 * the barrier cannot be armed, that is only a warning. */
bool barrier_arm(struct run *r, const struct server *s);
/* Call it when a server that is not the source is read-only, and before its applier starts. */
bool barrier_disarm(struct run *r, struct server *s);
/* Waits until the source's barrier is disarmed, after the cluster has left managed mode. */
bool barrier_await_disarmed(struct run *r, uint32_t source_id);
/* Fails if the barrier holds commits that the cluster cannot confirm now. */
bool barrier_check_holds_nothing(struct run *r, uint32_t source_id);
/* Lets the waiting commits and all later ones return without the cluster. Returns false, but
 * does not fail, if the guard has not confirmed that: the other steps of a release still count. */
bool barrier_release(struct run *r, uint32_t source_id, bool has_leader);
bool barrier_check_released(struct run *r, bool is_released); /* its error names the override */

#endif
