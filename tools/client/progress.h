/* progress.h: one line on standard error that shows how far long work has come. Nothing is shown
 * unless that is a terminal. One thread. */
#ifndef HOLDFAST_TOOLS_CLIENT_PROGRESS_H
#define HOLDFAST_TOOLS_CLIENT_PROGRESS_H

#include "tools/client/report.h"

#include <stdint.h>

/* Shows a bar and the text, at most ten times a second:
 *
 *     [######........]  42%  12.3 of 29.1 GiB */
void progress_show(uint64_t done, uint64_t total, const char *fmt, ...) PRINTF_LIKE(3);
/* Removes the line, if it is shown. Call it before any other output. */
void progress_clear(void);

#endif
