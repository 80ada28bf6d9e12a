/* revert.h: the stack of statements that revert what a procedure has changed.
 *
 *     revert_begin(r);
 *     server_change(r, s, "INSTALL PLUGIN ...");
 *     revert_add(r, s, "UNINSTALL PLUGIN ...");
 *     ...
 *     revert_if_failed(r);
 *
 * Only a procedure that calls revert_if_failed is undone. Its servers must exist until then. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_REVERT_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_REVERT_H

#include "tools/common/procedure/server.h"

/* Begins with an empty stack. */
void revert_begin(struct run *r);
/* Remembers the statement that takes the last change back. Call it right after that change, even if
 * it has failed: a change that got no answer may have worked. Nothing is remembered if the change
 * was refused or never sent. The statement is for the server `s`, or for the cluster if `s` is
 * NULL. */
void revert_add(struct run *r, struct server *s, const char *fmt, ...) PRINTF_LIKE(3);
/* If the run has failed, runs the stack, the newest statement first. The failure stays, and gets a
 * line for each statement that an operator has to run. */
void revert_if_failed(struct run *r);
void revert_forget(struct run *r);
/* Appends a line for each statement that revert_if_failed would run. False: there is none. */
bool revert_put_pending(const struct run *r, struct buf *lines);

#endif
