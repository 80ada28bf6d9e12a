/* progress.h: shows on standard error the progress of a long operation, or what it is waiting for.
 * On a terminal that is one line which is redrawn; otherwise a line every ten seconds. One
 * thread. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_PROGRESS_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_PROGRESS_H

#include "tools/common/client/report.h"

#include <stdint.h>

/* Shows the text, with a bar unless `total` is 0. It may be called as often as is convenient.
 *
 *     [######........]  42%  12.3 of 29.1 GiB */
void progress_show(uint64_t done, uint64_t total, const char *fmt, ...) PRINTF_LIKE(3);
/* Removes the line, if it is shown. Call it before any other output. */
void progress_clear(void);

#endif
