/* password.h: asks an operator, or standard input, for a secret; and generates new ones. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_PASSWORD_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_PASSWORD_H

#include "protocol/base/err.h"

constexpr int PASSWORD_SIZE = 1024; /* bytes, with the NUL */

/* Reads a password. If there is a terminal, it prints "prompt: " there, and does not echo the
 * input. Otherwise it reads the next line of standard input, unless the command needs that for
 * other data. Errors: E_INVALID (no line,
 * too long, contains a NUL), E_CANCELED (interrupted), E_IO. */
[[nodiscard]] int password_ask(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em);

/* Asks for a new password, which must not be empty. On a terminal it has to be typed twice. */
[[nodiscard]] int password_ask_new(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em);

/* Makes a password that passes the password policies of MySQL and MariaDB, fits into CHANGE MASTER,
 * and needs no escaping. E_IO: no random numbers are available. */
[[nodiscard]] int password_make(char password[64]);

#endif
