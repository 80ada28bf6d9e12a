/* progress.c: shows on standard error the progress of a long operation, or what it is waiting
 * for. */
#include "tools/common/client/progress.h"

#include "protocol/base/cursor.h"
#include "tools/common/client/clock.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int WIDTH = 79; /* characters of the line on a terminal */
constexpr int BAR = 20;
constexpr int TEXT_SIZE = 1024;
constexpr int FIRST_LINE_S = 1; /* without a terminal: work that ends sooner prints nothing */
constexpr int NEXT_LINE_S = 10;

static bool is_shown;
static double began; /* the first call of progress_show after other output; 0: there was none */

static void progress_draw(uint64_t done, uint64_t total, const char *text)
{
    char bar[BAR + 1] = "";
    int used = 0;
    fputc('\r', stderr);
    if (total) {
        double part = done < total ? (double)done / (double)total : 1;
        for (size_t i = 0; i < BAR; i++) {
            bar[i] = i < (size_t)(part * BAR) ? '#' : '.';
        }
        used = fprintf(stderr, "[%s] %3.0f%%", bar, part * 100);
    }
    fprintf(stderr, "  %.*s\033[K", WIDTH - used - 2, text);
    is_shown = true;
}

void progress_show(uint64_t done, uint64_t total, const char *fmt, ...)
{
    static double next_time;
    char text[TEXT_SIZE], plain[TEXT_SIZE];
    double now = clock_seconds();
    va_list ap;
    began = began > 0 ? began : now;
    if (now < next_time) {
        return;
    }
    next_time = now + 0.1;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    text_copy(plain, sizeof plain, text, strlen(text), true);
    if (isatty(STDERR_FILENO)) {
        progress_draw(done, total, plain);
    } else if (now >= began + FIRST_LINE_S) {
        next_time = now + NEXT_LINE_S;
        fprintf(stderr, "  %s\n", plain);
    }
}

void progress_clear(void)
{
    began = 0;
    if (is_shown) {
        fputs("\r\033[K", stderr);
        is_shown = false;
    }
}
