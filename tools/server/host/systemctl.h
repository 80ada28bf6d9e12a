/* systemctl.h: runs systemctl as a step of a procedure. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_SYSTEMCTL_H
#define HOLDFAST_TOOLS_SERVER_HOST_SYSTEMCTL_H

#include "tools/common/procedure/run.h"

bool systemd_is_running(void);
/* Does nothing without systemd. `unit` may be NULL. */
bool systemctl_run(struct run *r, const char *verb, const char *unit);

#endif
