/* input.h: reads operator input: files, numbers, and answers to questions. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_INPUT_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_INPUT_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "tools/common/client/report.h"

/* bytes that input_read_all reads at once; `text` needs room for as many, even at the end of the
 * file */
constexpr int READ_AT_ONCE = 4096;

/* Appends everything that can be read. Returns 0, E_TOOBIG, or E_IO with errno. */
[[nodiscard]] int input_read_all(int fd, struct buf *text);
[[nodiscard]] int input_read_path(const char *path, struct buf *text); /* the same for a file */
/* Reads the file that an option names. `purpose` is appended to the error "FILE is too large", for
 * example " to be a key". */
[[nodiscard]] int input_load(const char *option, const char *path, const char *purpose,
                             struct buf *text, struct errmsg *em);
/* Like input_load. Returns OUTCOME_OK, or reports OUTCOME_USAGE. */
[[nodiscard]] int input_read_file(const char *option, const char *path, const char *purpose,
                                  struct buf *text);

/* Reads a number from 1 to `max`. Returns 0 or E_INVALID. */
[[nodiscard]] int input_read_number(const char *text, unsigned long max, unsigned long *number);

/* Says that standard input carries data. From then on, questions and passwords are read only from
 * the terminal. */
void input_reserve_stdin(void);
bool input_is_stdin_reserved(void);
/* Opens the terminal on which a person answers. -1: there is none. The caller closes it. */
[[nodiscard]] int input_open_terminal(void);

/* Asks a yes-or-no question on the terminal. Without a terminal the answer is no. */
bool input_confirm(const char *fmt, ...) PRINTF_LIKE(1);
bool input_has_terminal(void);

#endif
