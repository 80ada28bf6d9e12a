/* connections.h: the open HTTP connections. Any thread may call these functions. */
#ifndef HOLDFAST_TOOLS_WATCH_CONNECTIONS_H
#define HOLDFAST_TOOLS_WATCH_CONNECTIONS_H

struct connection;
struct sockaddr;

/* If there are more than `limit` connections now, shuts a silent one down. */
struct connection *connection_begins(int fd, const struct sockaddr *from, unsigned limit);
void connection_set_busy(struct connection *c, bool is_busy); /* while a request is worked on */
void connection_ends(struct connection *c);                   /* frees it */

#endif
