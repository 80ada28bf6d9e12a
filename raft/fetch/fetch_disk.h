/* fetch_disk.h: writes the files that are being fetched, on a separate env, so that the loop never
 * waits for a disk.
 *
 * Owner: raft/fetch/fetch.c. All calls are made on the loop env. They are carried out in the order
 * of the calls, and answered on the loop env, never inside the call. After fetch_disk_close no
 * callback is invoked. A disk error terminates the process, except while a file is read for another
 * member. */
#ifndef HOLDFAST_RAFT_FETCH_DISK_H
#define HOLDFAST_RAFT_FETCH_DISK_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "raft/core/message.h"

struct fetch_disk;
struct filelist;

/* A piece of a file. Its memory is aligned for direct disk writes, and is passed from one owner to
 * the next. */
struct fetch_piece {
    struct fetch_piece *next;
    uint8_t *bytes; /* room for MESSAGE_PIECE_MAX bytes */
    size_t n;
    uint64_t end; /* offset in the file at which the piece ends */
};

struct fetch_piece *fetch_piece_new(void);
void fetch_piece_free(struct fetch_piece *piece); /* NULL is fine */

/* A file as the manifest describes it, and what is known about bytes of it that are on this disk
 * already. */
struct fetch_file {
    uint64_t era;
    char name[256];
    uint64_t size;
    uint32_t sum; /* CRC32C of the whole file; 0: unknown */
    bool newest;  /* this is the cluster's newest file, which may still grow */
    /* Our own copy in binlog/ has this many bytes already, so only the rest is fetched, as a tail
     * (storage/install.h). 0: the whole file is fetched. */
    uint64_t keep;
    uint32_t keep_sum;
    /* fetch/ has bytes of the file that were fetched for an earlier manifest. Only those before
     * this offset are certainly right, because the cluster may have cut the rest since. 0: all are
     * right. */
    uint64_t safe;
    uint32_t safe_sum;
};

enum fetch_task_kind {
    /* cleans fetch/: a file stays only if the list `files` has it at position `from` or later */
    FETCH_KEEP,
    FETCH_PREPARE, /* opens `file`; `at` in the answer says how many bytes it has already */
    FETCH_WRITE,   /* appends `piece` to the prepared file; the answer gives the piece back */
    /* Compares the file's checksum and syncs the file. E_CORRUPT: the checksum was wrong, and the
     * file was removed. Prepare it again. */
    FETCH_FINISH,
    /* writes `data` as the index of `file`; if `data` is empty, the file gets no index */
    FETCH_INDEX,
    FETCH_MARK, /* makes fetch/ durable and marks it as complete for the snapshot of `index` */
    FETCH_DROP, /* removes everything in fetch/ */
    /* For another member: reads `wanted` in binlog/, or less at the file's end. The answer's `data`
     * is a message with the piece. If it is empty, `status` says why (E_NOTFOUND: there is no such
     * file). */
    FETCH_READ
};

/* A task is carried out on the disk's env, then answered. The disk owns it, and frees what is still
 * in it after the answer. */
struct fetch_task {
    struct env_msg msg;      /* set by fetch_disk_do */
    struct fetch_disk *disk; /* set by fetch_disk_do */
    enum fetch_task_kind kind;
    struct fetch_file file;
    struct fetch_piece *piece;
    struct buf data;
    struct filelist *files; /* the task has its own reference */
    size_t from;
    uint64_t index;
    uint64_t peer; /* READ: the member that asks */
    struct message_fetch wanted;
    int status;
    uint64_t at;
};

/* `answer` is called for each task. */
struct fetch_disk *fetch_disk_new(struct env *loop, const char *data_dir,
                                  void (*answer)(void *owner, struct fetch_task *task),
                                  void *owner);
/* Returns *thread, and starts it first if it is NULL: most nodes never fetch anything. */
struct env *fetch_thread(struct env *loop, const char *name, struct env **thread);
void fetch_disk_close(struct fetch_disk *disk); /* waits for all tasks */
/* Queues a copy of the task. The copy takes over the task's piece, data and list of files. */
void fetch_disk_do(struct fetch_disk *disk, const struct fetch_task *task);

#endif
