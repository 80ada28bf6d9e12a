/* holdfastd.h: runs another program of Holdfast, from the same installation as this one. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H

#include "protocol/base/err.h"

/* Looks for a program in the installation of this one, and then in PATH. Returns its path, which
 * the caller frees, or nullptr. */
[[nodiscard]] char *holdfastd_find(const char *name, struct errmsg *em);
/* Replaces this process by the program args[0], as holdfastd_find finds it. After a failure it
 * reports that for `command`, and returns the outcome. */
int holdfastd_exec(const char *command, const char *const *args);

#endif
