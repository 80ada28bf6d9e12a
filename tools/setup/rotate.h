/* rotate.h: the procedures that replace the members' secret and the nodes' certificates. */
#ifndef HOLDFAST_TOOLS_SETUP_ROTATE_H
#define HOLDFAST_TOOLS_SETUP_ROTATE_H

#include "tools/common/procedure/run.h"

void rotate_secret(struct run *r);
void rotate_certificates(struct run *r);
/* Makes status list all that `holdfast rotate all` is to replace, until it has. */
bool rotate_announce_all(struct run *r);
/* Waits until the gates and backup hosts have replaced their passwords. */
void rotate_await_hosts(struct run *r);
/* Lists what only the operator can replace. */
void rotate_name_the_rest(struct run *r);

#endif
