/* report.c: prints failures and warnings on standard error, and remembers the failures. */
#include "tools/common/client/report.h"

#include "protocol/base/check.h"
#include "tools/common/client/out.h"
#include "tools/common/client/progress.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int MESSAGE_MAX = 64 << 10; /* bytes */

static struct {
    char text[MESSAGE_MAX]; /* what does not fit is dropped */
    struct error first;
} failure;
static pthread_mutex_t failure_lock = PTHREAD_MUTEX_INITIALIZER;

enum outcome outcome_of(enum error_name name)
{
    return name == ERROR_NONE          ? OUTCOME_OK
           : name == ERROR_usage       ? OUTCOME_USAGE
           : name == ERROR_unreachable ? OUTCOME_UNREACHABLE
                                       : OUTCOME_FAILED;
}

void causes_add(struct causes *causes, const char *name)
{
    for (size_t i = 0; i < causes->n; i++) {
        if (!strcmp(causes->names[i], name)) {
            return;
        }
    }
    CHECK(causes->n < CAUSES_MAX);
    causes->names[causes->n++] = name;
}

void report_remember(const struct error *error, const char *text)
{
    if (error->name) {
        pthread_mutex_lock(&failure_lock);
        size_t n = strlen(failure.text);
        snprintf(failure.text + n, sizeof failure.text - n, "%s%s", n ? "\n" : "", text);
        if (!failure.first.name) {
            failure.first = *error;
        }
        pthread_mutex_unlock(&failure_lock);
    }
}

int report_failure(const struct error *error, const char *fmt, ...)
{
    LOCAL_SECRET(message, MESSAGE_MAX);
    LOCAL_BUF(lines, MESSAGE_MAX * 2);
    BUF_FORMAT(&message, fmt);
    const char *text = buf_cstr(&message);
    report_remember(error, text);
    bool has_newline = text[0] && text[strlen(text) - 1] == '\n';
    buf_printf(&lines, "holdfast: %s%s", text, has_newline ? "" : "\n");
    progress_clear();
    (void)out_print(STDERR_FILENO, &lines,
                    nullptr); /* there is no other place to report a failure */
    return outcome_of(error->name);
}

const char *report_failure_text(void)
{
    return failure.text;
}

const struct error *report_first_error(void)
{
    return &failure.first;
}
