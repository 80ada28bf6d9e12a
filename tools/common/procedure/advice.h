/* advice.h: shows statements that the operator has to run. In `sql` each ends with a newline. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_ADVICE_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_ADVICE_H

#include "tools/common/procedure/run.h"

void advice_say(const struct run *r, struct buf *sql);

#endif
