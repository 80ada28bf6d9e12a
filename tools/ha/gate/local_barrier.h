/* local_barrier.h: the barrier (tools/barrier) of the server on this machine, as the gate's
 * commands see it: its library, and the page that the running server shares with them. */
#ifndef HOLDFAST_TOOLS_HA_GATE_LOCAL_BARRIER_H
#define HOLDFAST_TOOLS_HA_GATE_LOCAL_BARRIER_H

#include "protocol/admin/feed.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/server/host/local_server.h"

/* ---- the library ---- */

/* Returns the value of LD_PRELOAD with which a MariaDB server gets its barrier, as a new string. It
 * keeps the other libraries of this process's value. */
char *barrier_preload_list(void);
/* Links the library into the directory of a MySQL server's plugins. "" stands for the usual places.
 * A failure is only a warning, because the server also starts without its barrier. */
void barrier_provide_plugin(struct run *r, const struct local_server *s, const char *plugin_dir);

/* ---- the page; all functions may be called on any thread, and by several processes ---- */

struct page;
#define LOCAL_PAGE(name) __attribute__((cleanup(barrier_detach))) struct page *name

/* NULL: that process has no barrier. This must run as the server's user, or as root. */
[[nodiscard]] struct page *barrier_attach(pid_t server);
void barrier_detach(struct page **page);

struct guard_report barrier_read(const struct page *page); /* `page` may be NULL */
/* The calls for one page must not overlap. */
void barrier_store_position(struct page *page, const struct feed_position *at);
/* Arms or disarms the barrier, unless it has carried out this order or a later one. A group that is
 * waiting keeps waiting. */
void barrier_obey(struct page *page, uint32_t order, bool arms);
/* Arms a barrier that has had neither an order nor an override since the server started. */
void barrier_arm_unasked(struct page *page);
/* Disarms the barrier without an order. With `frees`, the waiting commits return too. */
void barrier_lift(struct page *page, bool frees);

#endif
