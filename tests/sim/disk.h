/* disk.h: a simulated disk: what a program sees now, and what a crash may leave of it.
 *
 * Each change is stored with two times: when it began, and from when on it is durable (never, until
 * a sync changes that). disk_image makes the disk that is found after a crash at a given moment:
 *
 * - Changes that began after this moment did not happen.
 * - Changes that were durable by then are there.
 * - After a loss of power, a random part of the other changes is there: none, all, the first ones,
 *   or any of them, and of a write any of its sectors (512 or 4096 bytes). The size of a file may
 *   have grown although its bytes did not arrive.
 * - After the death of only the process, all changes are there.
 *
 * A name belongs to its directory, and is durable only after disk_sync_dir. A rename is one change,
 * even between two directories: after a crash it is done or not done, and a sync of either
 * directory makes it durable. A failed sync marks its changes as clean: later syncs succeed and do
 * not save them, as in Linux.
 *
 * Functions return 0 or an E_ code. Paths are absolute. A *node* is a file or a directory. An
 * opened file stays until disk_release, even if its name is removed. All calls come from one
 * thread. */
#ifndef HOLDFAST_SIM_DISK_H
#define HOLDFAST_SIM_DISK_H

#include "tests/sim/rng.h"

#include <stddef.h>
#include <stdint.h>

struct disk;
struct disk_node;

constexpr struct duration DISK_NEVER = DURATION_MAX;

struct disk *disk_new(void);
void disk_free(struct disk *disk); /* all nodes must have been released */

/* Says that no crash before `now` will be asked for any more. Changes that are durable by then
 * cannot be lost, so they need not be stored separately. */
void disk_settle(struct disk *disk, struct duration now);

struct disk *disk_image(struct disk *disk, struct duration now, bool power_lost, struct rng *rng);

int disk_open(struct disk *disk, const char *path, bool create, bool exclusive, struct duration now,
              struct disk_node **node);
void disk_release(struct disk *disk, struct disk_node *node);
void disk_write(struct disk *disk, struct disk_node *node, const void *data, size_t n, uint64_t at,
                struct duration now, struct duration durable);
size_t disk_read(const struct disk_node *node, void *data, size_t n, uint64_t at);
void disk_truncate(struct disk *disk, struct disk_node *node, uint64_t size, struct duration now);
void disk_sync(struct disk *disk, struct disk_node *node, struct duration durable);
void disk_sync_failed(struct disk_node *node);
uint64_t disk_size(const struct disk_node *node);
uint64_t disk_extent(const struct disk_node *node); /* see pages_extent */

int disk_mkdir(struct disk *disk, const char *path, struct duration now);
int disk_rename(struct disk *disk, const char *from, const char *to, struct duration now);
int disk_unlink(struct disk *disk, const char *path, struct duration now);
int disk_sync_dir(struct disk *disk, const char *path, struct duration durable);
int disk_list(struct disk *disk, const char *path, void (*entry)(void *arg, const char *name),
              void *arg);

/* Inverts bits of the byte at `at`. This is durable at once. */
int disk_flip(struct disk *disk, const char *path, uint64_t at, uint8_t bits);

/* Returns how many changes a loss of power could undo. For tests. */
size_t disk_unsettled(struct disk *disk, const char *path);

#endif
