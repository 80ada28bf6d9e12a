/* descriptors.h: the number of files that a process may have open. */
#ifndef HOLDFAST_NODE_OS_DESCRIPTORS_H
#define HOLDFAST_NODE_OS_DESCRIPTORS_H

/* Raises the soft limit, which is usually 1,024, to the hard limit. */
void descriptors_raise_limit(void);

#endif
