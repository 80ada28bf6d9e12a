/* report.h: how a program reports failures: its exit status, and messages on standard error.
 *
 * The messages of failures are also kept, so that the program can end with them in a form that
 * other programs read. Any thread may report, but only the last one may read them. */
#ifndef HOLDFAST_TOOLS_CLIENT_REPORT_H
#define HOLDFAST_TOOLS_CLIENT_REPORT_H

#define PRINTF_LIKE(n) __attribute__((format(printf, n, n + 1)))

/* The result of a function of tools/, and the exit status of the program. */
enum outcome {
    OUTCOME_OK = 0,
    OUTCOME_FAILED = 1,      /* a node or server refused, or something else failed */
    OUTCOME_USAGE = 2,       /* the command line or an input is wrong; nothing was changed */
    OUTCOME_UNREACHABLE = 3, /* no node could be reached, or the connection was lost */
};

/* Prints "holdfast: " and the message. `number` is the error number that a node or server has
 * answered; 0: none. Returns `outcome`. */
int report_numbered(int outcome, unsigned number, const char *fmt, ...) PRINTF_LIKE(3);
#define report_fail(outcome, ...) report_numbered(outcome, 0, __VA_ARGS__)
#define report_usage(...) report_fail(OUTCOME_USAGE, __VA_ARGS__)
#define report_error(...) report_fail(OUTCOME_FAILED, __VA_ARGS__)
#define report_note(...) ((void)report_fail(OUTCOME_OK, __VA_ARGS__))
#define report_warn(...) report_note("warning: " __VA_ARGS__)

/* The messages of all failures so far, a line each, and the first error number among them. */
const char *report_failure_text(void);
unsigned report_failure_number(void);

#endif
