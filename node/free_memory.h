/* free_memory.h: returns freed memory to the system. The allocator does that automatically only for
 * large blocks, so a node would stay at its peak size. Runs on the loop. */
#ifndef HOLDFAST_NODE_FREE_MEMORY_H
#define HOLDFAST_NODE_FREE_MEMORY_H

#include "node/admin/control.h"

void free_memory_begin(const struct control *control);
void free_memory_stop(void);

#endif
