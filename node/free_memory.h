/* free_memory.h: gives memory that the node has freed back to the system. The allocator does that
 * automatically only for large blocks, so a node would stay as large as it has ever been. Runs on
 * the loop. */
#ifndef HOLDFAST_NODE_FREE_MEMORY_H
#define HOLDFAST_NODE_FREE_MEMORY_H

#include "node/admin/control.h"

void free_memory_begin(const struct control *control);
void free_memory_stop(void);

#endif
