/* start.h: how a server starts behind the gate.
 *
 * Its options are always the same: offline, read-only, no scheduled events, and
 * an init file. The gate rewrites that file before each start, and it carries the decision. Both
 * are needed: MySQL's persisted variables override options, and scheduled events run before the
 * init file. No client gets in before the init file has finished. */
#ifndef HOLDFAST_TOOLS_HA_GATE_START_H
#define HOLDFAST_TOOLS_HA_GATE_START_H

#include "tools/server/host/local_server.h"

extern const char *const START_MODE_NAMES[START_MODES];

/* Appends the options, a line each, in the form "name=value". */
void start_put_options(const struct local_server *s, struct buf *lines);
/* Appends the statements that make the local account, a line each, without a semicolon. */
void start_put_account(const struct local_server *s, const char *password, struct buf *lines);
/* Writes the init file, with s->password for the local account. Does local_server_remember. */
bool start_write(struct run *r, const struct local_server *s, struct start start);

/* The user's max_user_connections. 0: no limit. */
unsigned long start_user_limit(const struct local_server *s);
bool start_user_wants_events(const struct local_server *s);

#endif
