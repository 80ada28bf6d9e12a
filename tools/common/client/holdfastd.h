/* holdfastd.h: runs another program of Holdfast, from the same installation as this one. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HOLDFASTD_H

/* Replaces this process by the program args[0] in the same directory, the one of the same
 * installation, or the first one in PATH. If there is none, reports that for `command`, and returns
 * the outcome.
 */
int holdfastd_exec(const char *command, char *const *args);

#endif
