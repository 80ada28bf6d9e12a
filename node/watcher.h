/* watcher.h: runs the program holdfast-watch beside the node, if the configuration has [http]
 * listen or [alarm] command, or the setting https is on. That program answers HTTP requests about
 * this node's health, and runs a command for each alarm (tools/watch/watch.h).
 *
 * main.c calls these functions on the loop. */
#ifndef HOLDFAST_NODE_WATCHER_H
#define HOLDFAST_NODE_WATCHER_H

#include "node/daemon.h"

uint32_t watcher_find_uid(void); /* for config.watch_uid */
/* Also opens the node's socket to the machine's service holdfast-watch. `control` must exist until
 * watcher_stopping. */
void watcher_begin(const struct control *control);
/* Tells holdfast-watch that the node is about to end, so that load balancers stop using the
 * node. */
void watcher_stopping(void);

#endif
