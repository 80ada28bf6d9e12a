/* needs.h: which binlog file a replica of this node needs. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_NEEDS_H
#define HOLDFAST_NODE_REPLICAS_NEEDS_H

#include "node/admin/control.h"
#include "storage/filelist.h"

/* The replica may lose up to `margin` bytes that were sent to it, if its connection breaks. Returns
 * the file that contains the position `margin` bytes earlier. */
size_t replica_go_back(const struct filelist *files, size_t at, uint64_t position, uint64_t margin);

/* Finds the file from which a replica of this node would resume, if it had lost its connection at
 * the time `wall`. In the first seconds of a dump that is the file where it began, so that the
 * leader learns of it however fast the replica reads. False: the file is unknown, or the account
 * has no hold. */
bool replica_needs(const struct control *control, const struct serve_replica *r,
                   struct wall_time wall, struct filelist_file *file);

#endif
