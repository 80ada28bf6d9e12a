/* holdfastd.h: runs another program of Holdfast, from the same installation as this one. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H

/* Replaces this process by the program args[0] in the same directory, the one of the same
 * installation, or the first one in PATH. If there is none, reports that for `command`, and returns
 * the outcome.
 */
int holdfastd_exec(const char *command, char *const *args);
/* Opens holdfastd for fexecve, so that a user who cannot reach its path can run it. Returns -1
 * after it has printed an error. */
int holdfastd_open(const char *command);

#endif
