/* repair.h: compares a binlog file on the disk with the cluster's checksum, and repairs it in place
 * from another member's copy.
 *
 * The caller is on the loop, and asks for one step at a time. A thread with a low priority does the
 * step, and then done() is called on the loop. The file is not changed until all of the other copy
 * has been seen to have the right checksum. Only pieces that differ take disk space until then. */
#ifndef HOLDFAST_STORAGE_REPAIR_H
#define HOLDFAST_STORAGE_REPAIR_H

#include "storage/store.h"

constexpr int REPAIR_PIECE = 256 << 10; /* bytes of one step */
constexpr int REPAIR_MORE = 1;

struct repair;

struct repair_file {
    uint64_t era;
    char name[FILELIST_NAME_SIZE];
    uint64_t size;
    uint32_t sum; /* CRC32C of `size` bytes */
    bool sealed;  /* otherwise the file may be longer */
};

/* done() gets REPAIR_MORE, 0 after the file's last piece, or an error with its text. */
struct repair *repair_open(struct env *loop, const char *data_dir, const char *thread,
                           void (*done)(void *owner, int status, const char *why), void *owner);
void repair_close(struct repair *repair); /* waits for the current step; done() is not called */

/* From now on, the name of each file is written to DATA/scrub when a pass over it begins. *last
 * gets the name that is there now; era 0: none. Call it at the start, because it blocks. */
void repair_keep_bookmark(struct repair *repair, const char *data_dir, struct repair_file *last);

/* Begins a pass over this file. All steps of a pass are of the same kind. */
void repair_select(struct repair *repair, const struct repair_file *file);
uint64_t repair_offset(const struct repair *repair); /* of the next piece */
uint32_t repair_piece_size(const struct repair *repair);

/* Reads the next piece, past the page cache. E_CORRUPT: the file is damaged. */
void repair_check(struct repair *repair);
/* Takes the next piece of another copy. E_CORRUPT: that copy is damaged. */
void repair_take(struct repair *repair, const uint8_t *piece);

#endif
