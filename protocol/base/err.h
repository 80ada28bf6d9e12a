/* err.h: the table of error codes, and the message for the operator.
 *
 * A function that can fail returns 0 or one of the negative codes below. If an operator will see
 * the failure, the function also takes a `struct errmsg *`. The innermost function sets the text
 * (err_set), and each caller may put its own purpose in front of it (err_wrap). A caller that needs
 * only the code passes NULL instead of the errmsg. */
#ifndef HOLDFAST_ERR_H
#define HOLDFAST_ERR_H

#include <stdarg.h>
#include <stddef.h>

/* Columns: the error's name without E_, its code, and the text that err_text returns. */
#define ERR_TABLE(X) \
    X(NOMEM, -1, "out of memory") \
    X(IO, -2, "input/output error") \
    X(NOSPACE, -3, "no space left on device") \
    X(NOTFOUND, -4, "not found") \
    X(EXISTS, -5, "already exists") \
    X(MALFORMED, -6, "malformed data") \
    X(CORRUPT, -7, "corrupt data") \
    X(TOOBIG, -8, "larger than allowed") \
    X(INVALID, -9, "invalid value") \
    X(DENIED, -10, "access denied") \
    X(REFUSED, -11, "connection refused") \
    X(RESET, -12, "connection lost") \
    X(TIMEOUT, -13, "timed out") \
    X(CANCELED, -14, "canceled") \
    X(CLOSED, -15, "closed") \
    X(AGAIN, -16, "not possible now") \
    X(NOTLEADER, -17, "not the leader") \
    X(UNSUPPORTED, -18, "not supported") \
    X(VERSION, -19, "written by a newer version") \
    X(PEER, -20, "the peer reports an error") \
    X(TLS, -21, "TLS failure") \
    X(BUSY, -22, "busy") \
    X(CONTRADICTION, -23, "histories contradict each other") \
    X(OBSOLETE, -24, "it has the format of Holdfast 0.3 or older; upgrade one version at a time")

enum err {
    E_OK = 0,
#define ERR_ENUM(name, value, text) E_##name = value,
    ERR_TABLE(ERR_ENUM)
#undef ERR_ENUM
};

#define ERRMSG_MAX 1024

struct errmsg {
    char text[ERRMSG_MAX];
};

/* The general meaning of a code. Never NULL. */
const char *err_text(int code);

/* The name of a code without its prefix, such as "NOSPACE", for logs and metrics. */
const char *err_name(int code);

/* Sets the message and returns `code`, so that a function can end with `return err_set(em, E_IO,
 * "cannot ...")`. */
int err_set(struct errmsg *em, int code, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Puts the formatted text and ": " in front of the message. Returns `code`. */
int err_wrap(struct errmsg *em, int code, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Sets the message to the formatted text, ": " and the system's description of errnum. Returns the
 * code of ERR_TABLE that fits errnum, or E_IO. */
int err_errno(struct errmsg *em, int errnum, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
