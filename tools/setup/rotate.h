/* rotate.h: the procedures that replace the members' secret and the nodes' certificates. */
#ifndef HOLDFAST_TOOLS_SETUP_ROTATE_H
#define HOLDFAST_TOOLS_SETUP_ROTATE_H

#include "tools/common/procedure/run.h"

void rotate_secret(struct run *r);
void rotate_certificates(struct run *r);

#endif
