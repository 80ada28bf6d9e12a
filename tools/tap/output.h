/* output.h: writes the lines of `holdfast tap` to a file or a terminal, on a dedicated thread.
 *
 * A commit may wait for an ACK that passes the tap. So a slow terminal must not slow a connection
 * down: lines wait in memory, and if there are too many, a note replaces the newest ones.
 *
 * Any thread may use an output. It lasts until the process exits. */
#ifndef HOLDFAST_TOOLS_TAP_OUTPUT_H
#define HOLDFAST_TOOLS_TAP_OUTPUT_H

#include "protocol/base/buf.h"

struct tap_output;

/* `name` is for messages, and is not copied. NULL: the thread cannot be started. */
[[nodiscard]] struct tap_output *tap_output_open(int fd, const char *name);
void tap_output_put(struct tap_output *output, const struct buf *lines);
/* Waits a few seconds until all lines are written. False: some lines are missing. */
[[nodiscard]] bool tap_output_flush(struct tap_output *output);

#endif
