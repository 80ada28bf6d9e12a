/* progress.c: see progress.h. */
#include "tools/client/progress.h"

#include "protocol/base/cursor.h"
#include "tools/client/clock.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { BAR = 20, TEXT_SIZE = 51 }; /* characters; together they fit in a line of 80 */

static bool is_shown;

void progress_show(uint64_t done, uint64_t total, const char *fmt, ...)
{
    static double next_time;
    char bar[BAR + 1] = "", text[TEXT_SIZE], plain[TEXT_SIZE];
    va_list ap;
    if (clock_seconds() < next_time) {
        return;
    }
    next_time = clock_seconds() + 0.1;
    if (!isatty(STDERR_FILENO)) {
        return;
    }
    double part = done < total ? (double)done / (double)total : 1;
    for (size_t i = 0; i < BAR; i++) {
        bar[i] = i < (size_t)(part * BAR) ? '#' : '.';
    }
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    text_copy(plain, sizeof plain, text, strlen(text), true);
    fprintf(stderr, "\r[%s] %3.0f%%  %s\033[K", bar, part * 100, plain);
    is_shown = true;
}

void progress_clear(void)
{
    if (is_shown) {
        fputs("\r\033[K", stderr);
        is_shown = false;
    }
}
