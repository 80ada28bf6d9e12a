/* store.h: the binlog files of this node. The caller gives the store what raft has applied, as
 * jobs. The store writes the binlog files, their indexes and a checkpoint.
 *
 * The daemon owns the store. store_open, all jobs and store_close are called on the loop. Callbacks
 * run there too, in the order of the calls, and never inside the call that registered them. The
 * work itself is done on a dedicated thread (the env "storage"), so the loop never waits for a
 * disk. Iterators do not use jobs: they subscribe (storage/fileset.h) and read
 * (storage/iterator.h).
 *
 * Jobs come in the order in which raft applied the entries. Each job has the raft index of its
 * entry; one index may have several jobs. A job at or below the checkpoint's index was done before
 * the checkpoint was written, so the store completes it without writing. What the later jobs had
 * written before a crash is cut off at startup, and those jobs are replayed. Nothing is compared.
 *
 * store_file creates a file and writes its four magic bytes. The first store_write of a file is
 * therefore at offset 4. The path of a file is binlog/ERA/NAME. ERA is a decimal number, counted
 * from 1.
 *
 * A failed write, sync or truncate terminates the process (env_fatal, with file and reason),
 * because the page cache cannot be trusted after it. A job that contradicts the files also
 * terminates the process. Example: a write whose offset is not the end of the file. Such a job
 * means that the applied log and the files have diverged. */
#ifndef HOLDFAST_STORE_H
#define HOLDFAST_STORE_H

#include "protocol/base/cursor.h"
#include "protocol/base/env.h"
#include "protocol/binlog/gtid.h"
#include "storage/filelist.h"

struct store;

/* size of the magic of a file, so also the offset of its first event */
constexpr int STORE_MAGIC = 4;
constexpr int STORE_WRITE_MAX = 64 << 20; /* max bytes of one store_write */

/* Where a transaction ends: the offset in the file, and the transaction's GTID (FLAVOUR_NONE: it
 * has none). */
struct store_txn {
    uint64_t end; /* offset in the file */
    struct gtid gtid;
};

/* The transactions that end in the bytes of a write, in whatever form the caller has them. The
 * storage thread calls next() to read them one by one: next() replaces *last by the transaction
 * after it, and returns false at the end of the list. Before the first call, last->end is the
 * offset of the write, and last->gtid is empty. */
struct store_txns {
    struct cur list; /* must stay valid as long as the bytes of the write */
    bool (*next)(struct cur *list, struct store_txn *last);
};

/* ---- open ---- */

struct install;

/* 0, or a NULL struct: the default. The sizes are for tests with small files. */
struct store_options {
    /* The files as the last snapshot describes them; only store_open reads this. With it the store
     * is *repairable*: the snapshot replaces a damaged checkpoint, and a damaged newest file is
     * reported (store_damages) instead of preventing the start. */
    const struct install *snapshot;
    uint64_t log_end; /* the snapshot also replaces a checkpoint whose index is above this one */
    /* min distance in the binlog file between two offsets that the index has */
    uint32_t index_step;
    uint32_t index_block; /* bytes of the file that one hash covers */
    /* Bytes of a file that an iterator may read to find its starting point, if there is no usable
     * index. If it would have to read more, it waits for a new index. */
    uint64_t walk_max;
};

/* Opens the store when the daemon starts; blocks. It creates binlog/ and index/ if they are
 * missing, reads the checkpoint, truncates what was written after it and removes files that were
 * created after it. It also finishes a purge or a reset that was interrupted. Then it starts the
 * storage thread.
 *
 * E_CORRUPT, unless the store is repairable: the checkpoint or the list of files is damaged, or the
 * newest file that the checkpoint names is missing or too short. (Older files are checked when they
 * are read.) E_VERSION: a program with another checkpoint format wrote the checkpoint. In both
 * cases nothing has been changed. */
[[nodiscard]] int store_open(struct env *loop, const char *data_dir,
                             const struct store_options *options, struct store **out,
                             struct errmsg *em);

/* The raft index of a checkpoint: all jobs up to it are durable in the files. 0: there is none. It
 * is the checkpoint that store_open found, or the newest one that store_checkpoint or store_install
 * has completed since. */
uint64_t store_checkpoint_index(const struct store *store);

/* ---- jobs ---- */

/* Is this a valid name for a binlog file, such as "base.000123", that cannot lead out of its
 * directory? Check names that come from a source: a job with an invalid name ends the process. */
bool store_name_ok(const char *name);
/* Splits "3/mysql-bin.000001" or "3.mysql-bin.000001" into the era and the file name: sets *era to
 * 3 and returns "mysql-bin.000001". Returns any other name unchanged and leaves *era alone. The
 * second form is never the name of a real file, because servers cut the base name of their binlog
 * files at the first dot. */
const char *store_split_name(const char *name, uint64_t *era);
/* Writes the second of those forms, or only the file name if `era` is 0. */
constexpr int STORE_PUBLIC_NAME_SIZE = 21 + FILELIST_NAME_SIZE;
void store_public_name(uint64_t era, const char *file, char name[STORE_PUBLIC_NAME_SIZE]);
/* Orders files by their age, as strcmp does. */
int store_compare_names(uint64_t era, const char *name, uint64_t other_era, const char *other);

/* Creates a file, which is the newest from now on. The file before it is synced and sealed: nothing
 * is appended to it any more. That file must end with a whole transaction: call store_cut first if
 * the source has lost the tail. `sum` is the CRC32C of all bytes of the file before (0: unknown).
 * `state_before` is the GTID state before the first event of the new file (copied; NULL: empty). */
void store_file(struct store *store, uint64_t index, uint32_t sum, uint64_t era, const char *name,
                const struct gtid_set *state_before);

/* Appends bytes to the newest file; `offset` must be its end. `boundary` is the offset of the last
 * transaction end at or below offset + n. It never decreases, and iterators see the file up to
 * there. `bytes` must stay valid until done(arg) runs. done may be NULL if the bytes outlive the
 * store.
 *
 * `txns`: the transactions that end in these bytes. They go into the index of the file, where
 * iterators look up their starting point. Without them (NULL), an iterator has to search the file
 * itself. */
void store_write(struct store *store, uint64_t index, uint64_t offset, const uint8_t *bytes,
                 size_t n, uint64_t boundary, const struct store_txns *txns,
                 void (*done)(void *arg), void *arg);

/* Cuts the unfinished transaction at the end of the newest file. `boundary` is the end of the last
 * transaction and becomes the size of the file. */
void store_cut(struct store *store, uint64_t index, uint64_t boundary);

/* Removes the files before this one, which must be local, from the disk. `kept` of them stay in the
 * list. A checkpoint with the new list is written first. An iterator that has a removed file open
 * can read it to its end. */
void store_purge(struct store *store, uint64_t index, uint64_t era, const char *name,
                 struct filelist_kept kept);

/* Replaces the files by files that were fetched from another member (storage/install.h). A file
 * that this node has already must have the same bytes as the new one, but may end earlier. Call
 * install_mark before. The bytes of all earlier jobs are written first. At the end, the job writes
 * a checkpoint. `install` must stay valid until done(arg) runs. */
void store_install(struct store *store, const struct install *install, void (*done)(void *arg),
                   void *arg);

/* store_reset moves all files to binlog/old/<keep>/ERA on this node and forgets their GTIDs. `keep`
 * is a name that store_keep_ok accepts. The next file must have a higher era. An iterator of one of
 * the old files can read it to its end. After that it gets ITERATOR_PURGED, as soon as a new file
 * exists. */
constexpr int STORE_KEEP_SIZE = 64;
/* Is this a valid name for `keep`? It may have letters and digits, and after the first character
 * also "-", "_" and ".". */
bool store_keep_ok(const char *name);
void store_reset(struct store *store, uint64_t index, const char *keep);

/* Syncs what the earlier jobs wrote, writes a durable checkpoint, then calls done(arg). The
 * checkpoint is for `index`, or for the index of the last job if that is higher. Later jobs that
 * change the files must have a higher index than the checkpoint. done may be NULL. */
void store_checkpoint(struct store *store, uint64_t index, void (*done)(void *arg), void *arg);

/* Calls done(arg) when all earlier jobs are written. Nothing is synced. After that the log may free
 * the bytes of those jobs. */
void store_drain(struct store *store, void (*done)(void *arg), void *arg);

/* Finds the first file that was still being written at `time` or later, by the source's clock. All
 * files before it are older. (A file ends when the next one begins, so the timestamp in the next
 * file decides.)
 *
 * The search starts at the file `name`, or at the oldest file if `name` is "". When done(arg) runs,
 * `era` and `name` are the result ("": there are no files). `more` is true if the search has not
 * finished: then call the function again with the same struct. */
struct store_age_search {
    uint32_t time; /* seconds since 1970 */
    uint64_t era;
    char name[256];
    bool more;
    struct errmsg em; /* if not empty, this error has ended the search at the file `name` */
};
void store_find_older(struct store *store, struct store_age_search *older, void (*done)(void *arg),
                      void *arg);

/* The damaged files of this node, as far as damage has been found (storage/damage.c). `text` says
 * what is wrong. Call the three functions below on the loop. */
struct store_damage {
    uint64_t era;
    char name[256];
    char text[1024];
};
/* Oldest finding first. The array is valid until the loop runs its next callback. */
size_t store_damages(const struct store *store, const struct store_damage **damages);
/* does nothing if the file is already known as damaged */
void store_note_damage(struct store *store, uint64_t era, const char *name, const char *text);
/* call this when the file was checked and is sound */
void store_drop_damage(struct store *store, uint64_t era, const char *name);

/* The jobs before and after the repair of a file (storage/repair.h). The first creates the file if
 * it is missing, and gives it its size. The second rebuilds its index, which may have hashes of the
 * damaged bytes. Both ignore a file that has been purged. */
void store_begin_repair(struct store *store, uint64_t era, const char *name,
                        void (*done)(void *arg), void *arg);
void store_end_repair(struct store *store, uint64_t era, const char *name);

/* Deletes a file in salvage/ (storage/salvage.h), on the storage thread. */
void store_remove_salvaged(struct store *store, const char *path);

/* Bytes given to store_write whose done() has not run yet. Used for back-pressure. */
uint64_t store_pending(const struct store *store);
/* Are so many bytes pending that the leader should read no more from the source? */
bool store_is_full(const struct store *store);
/* Keeps the bytes that are pending now from making the store full. A new leader calls this, so that
 * commits continue while it writes the backlog from its time as a follower. */
void store_accept_backlog(struct store *store);
/* Are the files written more slowly than their bytes arrive? */
bool store_is_late(const struct store *store);

/* Tells the background work on the files whether to give way to commits. */
void store_give_way(struct store *store, bool gives_way);
/* Returns how long background work has to rest after a step that took `worked`: three times as long
 * while it gives way, but at most a second. Any thread may call it. */
struct duration store_rest_after(const struct store *store, struct duration worked);

/* Does all remaining jobs, ends the storage thread, frees the store, then calls closed(arg). All
 * subscribers must have left before. */
void store_close(struct store *store, void (*closed)(void *arg), void *arg);

#endif
