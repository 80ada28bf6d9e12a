/* report.h: how a program reports failures: its exit status, and messages on standard error.
 *
 * The messages of failures are also kept, so that the program can end with them in a form that
 * other programs read. Any thread may report, but only the last one may read them. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_REPORT_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_REPORT_H

#include "protocol/admin/errors.h"

#include <stddef.h>

#define PRINTF_LIKE(n) __attribute__((format(printf, n, n + 1)))

/* The result of a function of tools/, and the exit status of the program. */
enum outcome {
    OUTCOME_OK = 0,
    OUTCOME_FAILED = 1,      /* a node or server refused, or something else failed */
    OUTCOME_USAGE = 2,       /* the command line or an input is wrong; nothing was changed */
    OUTCOME_UNREACHABLE = 3, /* no node could be reached, or the connection was lost */
};

enum outcome outcome_of(enum error_name name);

/* The names of the errors or checks that an error sums up, such as the reasons against each
 * candidate. Each name is a constant string and is listed once, so all names fit. */
constexpr int CAUSES_MAX = 400;
struct causes {
    const char *names[CAUSES_MAX];
    size_t n;
};
void causes_add(struct causes *causes, const char *name);

/* The part of a failure that programs act on. */
struct error {
    enum error_name name; /* ERROR_NONE: nothing has failed */
    unsigned number;      /* the error number that a node or server has answered; 0: none */
    struct causes causes;
};

/* These print "holdfast: " and the message, and return the outcome of the error. */
int report_failure(const struct error *error, const char *fmt, ...) PRINTF_LIKE(2);
#define report_error(error_name, ...) \
    report_failure(&(struct error){.name = error_name}, __VA_ARGS__)
#define report_usage(...) report_error(ERROR_usage, __VA_ARGS__)
#define report_note(...) ((void)report_error(ERROR_NONE, __VA_ARGS__))
#define report_warn(...) report_note("warning: " __VA_ARGS__)

/* The messages of all failures so far, a line each, and the first error among them. */
const char *report_failure_text(void);
const struct error *report_first_error(void);
/* Keeps an error that has been printed already for the JSON output. */
void report_remember(const struct error *error, const char *text);

#endif
