/* report.c: prints failures and warnings on standard error, and remembers the failures. */
#include "tools/client/report.h"

#include "tools/client/out.h"
#include "tools/client/progress.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { MESSAGE_MAX = 64 << 10 }; /* bytes */

static struct {
    char text[MESSAGE_MAX]; /* what does not fit is dropped */
    unsigned number;
} failure;
static pthread_mutex_t failure_lock = PTHREAD_MUTEX_INITIALIZER;

int report_numbered(int outcome, unsigned number, const char *fmt, ...)
{
    LOCAL_SECRET(message, MESSAGE_MAX);
    LOCAL_BUF(lines, MESSAGE_MAX * 2);
    BUF_FORMAT(&message, fmt);
    const char *text = buf_cstr(&message);
    if (outcome != OUTCOME_OK) {
        pthread_mutex_lock(&failure_lock);
        size_t n = strlen(failure.text);
        snprintf(failure.text + n, sizeof failure.text - n, "%s%s", n ? "\n" : "", text);
        failure.number = failure.number ? failure.number : number;
        pthread_mutex_unlock(&failure_lock);
    }
    bool has_newline = text[0] && text[strlen(text) - 1] == '\n';
    buf_printf(&lines, "holdfast: %s%s", text, has_newline ? "" : "\n");
    progress_clear();
    (void)out_print(STDERR_FILENO, &lines, NULL); /* there is no other place to report a failure */
    return outcome;
}

const char *report_failure_text(void)
{
    return failure.text;
}

unsigned report_failure_number(void)
{
    return failure.number;
}
