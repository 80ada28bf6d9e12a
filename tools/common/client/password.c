/* password.c: reads secrets without showing them.
 *
 * Happy path on a terminal: switch echo off, print the prompt, read one line, switch echo on.
 * Otherwise: read one line of standard input. It is read byte by byte, so that the lines after it
 * are still there for the next question.
 *
 * Failure modes: a signal arrives: terminal echo is restored before the signal takes effect. The
 * input has ended, or the line cannot be a password: this is an error, and never an empty
 * password. */
#include "tools/common/client/password.h"

#include "tools/common/client/input.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <termios.h>
#include <unistd.h>

static volatile sig_atomic_t caught_signal;

static void password_catch_signal(int number)
{
    caught_signal = number;
}

static const int SIGNALS[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP};
constexpr int NSIGNALS = sizeof SIGNALS / sizeof SIGNALS[0];

/* Waits until there is something to read. Signals can arrive only during this wait, so one that
 * came a moment earlier is noticed too. */
static bool password_wait(int fd, const sigset_t *wait_mask)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    return !caught_signal &&
           (ppoll(&p, 1, nullptr, wait_mask) >= 0 || (errno == EINTR && !caught_signal));
}

/* Reads one line. `wait_mask`: the caller has blocked the signals, and this signal mask applies
 * while the function waits for input. NULL: the signals are not blocked. */
[[nodiscard]] static int password_read_line(int fd, const sigset_t *wait_mask,
                                            char out[PASSWORD_SIZE], struct errmsg *em)
{
    size_t n = 0;
    for (;;) {
        char c;
        if (wait_mask && !password_wait(fd, wait_mask)) {
            return err_set(em, E_CANCELED, "interrupted");
        }
        ssize_t got = read(fd, &c, 1);
        if (got < 0 && errno == EINTR && !caught_signal) {
            continue;
        }
        if (got < 0) {
            return caught_signal ? err_set(em, E_CANCELED, "interrupted")
                                 : err_errno(em, errno, "cannot read a password");
        }
        if (got == 0 && n == 0) {
            return err_set(em, E_INVALID, "the password is missing: the input has ended");
        }
        if (got == 0 || c == '\n') {
            out[n] = 0;
            return 0;
        }
        if (c == 0) {
            return err_set(em, E_INVALID, "a password cannot contain a NUL byte");
        }
        if (n == PASSWORD_SIZE - 1) {
            return err_set(em, E_INVALID, "the password is longer than %d bytes",
                           PASSWORD_SIZE - 1);
        }
        out[n++] = c;
    }
}

[[nodiscard]] static int password_ask_terminal(int fd, const char *prompt, char out[PASSWORD_SIZE],
                                               struct errmsg *em)
{
    struct sigaction old[NSIGNALS], act = {.sa_handler = password_catch_signal};
    struct termios shown, hidden;
    sigset_t blocked, before;
    if (tcgetattr(fd, &shown) != 0) {
        return err_errno(em, errno, "cannot ask for a password");
    }
    caught_signal = 0;
    sigemptyset(&blocked);
    for (int i = 0; i < NSIGNALS; i++) {
        sigaction(SIGNALS[i], &act, &old[i]);
        sigaddset(&blocked, SIGNALS[i]);
    }
    sigprocmask(SIG_BLOCK, &blocked, &before);
    hidden = shown;
    hidden.c_lflag &= ~(tcflag_t)ECHO;
    hidden.c_lflag |= ICANON | ISIG;
    tcsetattr(fd, TCSAFLUSH, &hidden);
    (void)dprintf(fd, "%s: ", prompt); /* if the terminal is gone, the next read reports it */
    int rv = password_read_line(fd, &before, out, em);
    (void)dprintf(fd, "\n");
    tcsetattr(fd, TCSAFLUSH, &shown);
    sigprocmask(SIG_SETMASK, &before, nullptr);
    for (int i = 0; i < NSIGNALS; i++) {
        sigaction(SIGNALS[i], &old[i], nullptr);
    }
    if (caught_signal) {
        int number = caught_signal;
        caught_signal = 0;
        raise(number);
    }
    return rv;
}

int password_ask(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em)
{
    memset(out, 0, PASSWORD_SIZE);
    int fd = input_open_terminal();
    if (fd < 0 && input_is_stdin_reserved()) {
        return err_set(
            em, E_INVALID,
            "cannot ask for the password: standard input is in use, and there is no terminal");
    }
    if (fd < 0) {
        return password_read_line(STDIN_FILENO, nullptr, out, em);
    }
    int rv = password_ask_terminal(fd, prompt, out, em);
    close(fd);
    if (rv) {
        explicit_bzero(out, PASSWORD_SIZE);
    }
    return rv;
}

int password_ask_new(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em)
{
    int rv = password_ask(prompt, out, em);
    if (!rv && !out[0]) {
        return err_set(em, E_INVALID, "an empty password is not accepted");
    }
    if (!rv && isatty(STDIN_FILENO)) {
        char again[PASSWORD_SIZE];
        rv = password_ask("Repeat the password", again, em);
        if (!rv && strcmp(out, again) != 0) {
            rv = err_set(em, E_INVALID, "the two passwords differ; nothing was changed");
        }
        explicit_bzero(again, sizeof again);
    }
    if (rv) {
        explicit_bzero(out, PASSWORD_SIZE);
    }
    return rv;
}

int password_make(char password[64])
{
    /* The kinds take turns. So each occurs eight times, and no word of a dictionary can occur. */
    static const char *const kinds[] = {"ABCDEFGHIJKLMNOPQRSTUVWXYZ", "0123456789",
                                        "abcdefghijklmnopqrstuvwxyz", "-_.+"};
    constexpr int LENGTH = 32; /* the longest password that CHANGE MASTER takes; 117 random bits */
    uint32_t random[LENGTH];
    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
        return E_IO;
    }
    for (size_t i = 0; i < LENGTH; i++) {
        const char *kind = kinds[i % (sizeof kinds / sizeof *kinds)];
        password[i] = kind[random[i] % strlen(kind)];
    }
    password[LENGTH] = 0;
    explicit_bzero(random, sizeof random);
    return 0;
}
