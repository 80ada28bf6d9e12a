/* input.c: reads files, numbers, and answers to questions. */
#include "tools/common/client/input.h"

#include "tools/common/client/out.h"
#include "tools/common/client/progress.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int input_read_all(int fd, struct buf *text)
{
    ssize_t n = 1;
    while (n != 0) {
        uint8_t *to = buf_reserve(text, READ_AT_ONCE);
        if (!to) {
            return E_TOOBIG;
        }
        n = read(fd, to, READ_AT_ONCE);
        if (n < 0 && errno != EINTR) {
            return E_IO;
        }
        text->len += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int input_read_path(const char *path, struct buf *text)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return E_IO;
    }
    int rv = input_read_all(fd, text), failed = errno;
    close(fd);
    errno = failed;
    return rv;
}

int input_load(const char *option, const char *path, const char *purpose, struct buf *text,
               struct errmsg *em)
{
    int rv = input_read_path(path, text);
    if (rv == E_TOOBIG) {
        return err_set(em, rv, "--%s: %s is too large%s", option, path, purpose);
    }
    return rv ? err_set(em, rv, "--%s: cannot read %s: %s", option, path, strerror(errno)) : 0;
}

int input_read_file(const char *option, const char *path, const char *purpose, struct buf *text)
{
    struct errmsg em;
    return input_load(option, path, purpose, text, &em) ? report_usage("%s", em.text) : OUTCOME_OK;
}

int input_read_number(const char *text, unsigned long max, unsigned long *number)
{
    char *end;
    *number = strtoul(text, &end, 10);
    bool valid = text[0] >= '0' && text[0] <= '9' && !*end && *number >= 1 && *number <= max;
    return valid ? 0 : E_INVALID;
}

static bool is_stdin_reserved;

void input_reserve_stdin(void)
{
    is_stdin_reserved = true;
}

bool input_is_stdin_reserved(void)
{
    return is_stdin_reserved;
}

int input_open_terminal(void)
{
    if (!isatty(is_stdin_reserved ? STDERR_FILENO : STDIN_FILENO)) {
        return -1;
    }
    int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);
    return fd >= 0 || is_stdin_reserved ? fd : fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
}

bool input_has_terminal(void)
{
    int fd = input_open_terminal();
    return fd >= 0 && !close(fd);
}

bool input_confirm(const char *fmt, ...)
{
    LOCAL_BUF(question, SIZE_MAX);
    char answer[256];
    int fd = input_open_terminal();
    if (fd < 0) {
        return false;
    }
    progress_clear();
    BUF_FORMAT(&question, fmt);
    buf_str(&question, " [y/N] ");
    (void)out_print(STDERR_FILENO, &question, nullptr);
    ssize_t n = read(fd, answer, sizeof answer); /* a terminal gives one line */
    close(fd);
    return n > 0 && (answer[0] == 'y' || answer[0] == 'Y');
}
