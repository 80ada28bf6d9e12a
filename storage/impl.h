/* impl.h: private to storage/: the parts of a store, and for each part the thread that may use it.
 * "Loop" is the daemon's main loop; "storage thread" is the env that store_open starts.
 *
 * Each file calls only files that are below it in this list:
 *
 *     store.c                      creates the jobs and runs them
 *     install.c, recover.c         put fetched files in place; restore files at the start
 *     writer_repair.c              prepares a damaged file for its repair
 *     reset.c                      moves all files away
 *     purge.c                      removes the oldest files
 *     trash.c                      deletes large files on a thread of its own
 *     writer.c                     writes the newest file
 *     writer_index.c, rebuild.c    write the indexes
 *     fileset.c, damage.c          tell iterators and the loop about the files and their damage
 *
 * The iterators are above rebuild.c; see storage/iterator_impl.h. */
#ifndef HOLDFAST_STORAGE_IMPL_H
#define HOLDFAST_STORAGE_IMPL_H

#include "protocol/base/env.h"
#include "storage/fileset.h"
#include "storage/checkpoint.h"
#include "storage/index.h"
#include "storage/install.h"
#include "storage/store.h"

#include <stdatomic.h>

constexpr int STORE_RUN = 1 << 20; /* max bytes of adjacent writes that are joined into one */
/* The low bits of the watermark are the offset, so a file may have 4 TiB. The other 22 bits are
 * the running number (ordinal) of the file: enough for 4 million files during the life of a
 * process. */
constexpr int WATERMARK_OFFSET_BITS = 42;
constexpr int STORE_WALK_MAX = 4 << 20; /* default of walk_max in struct store_options */
/* a rebuild of an index reads this many bytes of the binlog file, then lets other jobs run */
constexpr int REBUILD_STEP = 1 << 20;
constexpr int DAMAGED_MAX = 64; /* remember at most this many files whose index cannot be made */
constexpr int DAMAGES_MAX = 16; /* the status lists at most this many damaged files */
constexpr int PURGE_STEP = 4;   /* a purge unlinks this many files, then lets other jobs run */
constexpr int OLDER_MAX = 64;   /* max files that one store_find_older looks at */

enum job_kind {
    JOB_FILE,
    JOB_WRITE,
    JOB_CUT,
    JOB_PURGE,
    JOB_RESET,
    JOB_INSTALL,
    JOB_CHECKPOINT,
    JOB_DRAIN, /* this kind and the following ones have no raft index */
    JOB_BEGIN_REPAIR,
    JOB_END_REPAIR,
    JOB_REMOVE_SALVAGED,
    JOB_OLDER,
    JOB_EMPTY_TRASH,
    JOB_CLOSE
};

/* One call of a store function. The loop creates the job, the storage thread runs it, and the loop
 * finishes and frees it. It belongs to the thread that has it in a queue. */
struct store_job {
    struct env_msg msg;
    struct store *store;
    /* link in a list of waiting jobs: first store.held, later writer.waiting */
    struct store_job *next;
    enum job_kind kind;
    struct instant queued_at;
    uint64_t index;
    uint64_t offset, boundary;
    uint32_t sum; /* JOB_FILE: CRC32C of the file before the new one */
    const uint8_t *bytes;
    size_t n;
    struct store_txns txns; /* JOB_WRITE: txns.next is NULL if there is no list of transactions */
    /* JOB_FILE: the new file. JOB_PURGE: the oldest file that stays. The job holds a reference. The
     * storage thread moves the reference of a new file into its file set. */
    struct fileset_file *file;
    struct filelist_kept kept;      /* JOB_PURGE */
    const struct install *install;  /* JOB_INSTALL: owned by the caller */
    struct store_age_search *older; /* JOB_OLDER: owned by the caller */
    /* JOB_RESET: name of the directory in binlog/old that gets the files */
    char keep[STORE_KEEP_SIZE];
    char *path; /* JOB_REMOVE_SALVAGED; the job frees it */
    void (*done)(void *arg);
    void *arg;
};

/* The index of the newest file, which grows with it. */
struct writer_index {
    /* NULL: there is no binlog file, or it is damaged and has no index */
    struct index_builder *builder;
    struct env_file *file;
    char *path;
    uint64_t at; /* size of the index file so far */
    bool dirty;
};

/* A request to make the index of a sealed file again. (A sealed file is complete: a newer one
 * exists.) An iterator creates the request; the storage thread does the work between its jobs. */
struct rebuild {
    struct env_msg msg;
    struct store *store;
    struct rebuild *next;
    struct fileset_file *file; /* the rebuild holds one reference */
    uint64_t size;
    struct index_builder *builder;
    struct scan *scan;
};

/* A purge in progress. The storage thread does one step of it between two jobs. */
struct purge {
    struct env_msg msg;
    struct writer *writer;
    struct filelist *old; /* the list from before the purge; NULL: all purged files are unlinked */
    uint64_t list;        /* number N of that list's file, files.N */
    size_t next, n;       /* the files [next, n) of `old` are still to be unlinked */
    bool newest_era_ends; /* the purge removes even the newest era of `old` completely */
};

/* The part of a store that only the storage thread changes. */
struct writer {
    struct env *env;  /* the env of the storage thread; while the store opens, that of the loop */
    struct errmsg em; /* why a call failed; after that the process ends */
    struct store *store;
    char *data_dir, *binlog_dir;
    struct fileset *fileset; /* the file set that was published last */
    struct env_file *newest; /* the newest binlog file; opened when it is first needed */
    /* end of the newest file, including the bytes that are still in the buffer `run` */
    uint64_t end;
    uint64_t boundary; /* end of the last transaction in the newest file */
    struct writer_index index;
    /* The queue of indexes to rebuild; the first one is in progress. Each `..._tail` in this struct
     * points to the end of its list, and is valid only while the list has an item. */
    struct rebuild *rebuilds, **rebuilds_tail;
    /* the purge in progress, whose next step is already posted; NULL: none */
    struct purge *purging;
    struct trash *trash; /* NULL until it is needed */
    bool closing;
    bool dirty;              /* the newest file has bytes that are not synced */
    uint64_t written_behind; /* its bytes below this offset are on their way to the disk */
    /* Adjacent bytes that are not written yet: [end - run_len, end) of the newest file. */
    uint8_t *run;
    size_t run_len;
    /* Write jobs whose bytes are still in `run`. They go back to the loop when `run` is written. */
    struct store_job *waiting, **waiting_tail;
    /* Raft index of the checkpoint that was found at the start. The files already have the jobs up
     * to it, so those are skipped. */
    uint64_t opened_index;
    uint64_t last_index;       /* raft index of the last job */
    uint64_t checkpoint_index; /* raft index of the last checkpoint */
    /* running number (fileset_file.ordinal) and size of the newest file in the last checkpoint */
    uint64_t checkpoint_ordinal, checkpoint_size;
    uint64_t list; /* number N of the current list file, files.N */
    struct store_sub *subs;
};

struct store {
    /* The next members are used on the loop only. */
    struct env *loop;
    struct env *env; /* the storage thread */
    uint64_t checkpoint_index;
    uint64_t pending, room; /* the bytes that wait to be written, and those that may */
    bool was_late;          /* the last write has waited for long */
    bool closing;
    /* Writes that wait for a moment, to be posted to the storage thread together. So that thread
     * wakes up less often. */
    struct store_job *held, **held_tail;
    size_t held_bytes;
    struct instant posted_at;
    struct env_timer hold;
    bool holding; /* the timer `hold` is running */
    struct store_damage damages[DAMAGES_MAX];
    size_t n_damages;
    /* The last purge removed the files before this one. Era 0: there was no purge. */
    uint64_t purged_era;
    char purged_name[STORE_NAME_SIZE];
    /* The next members are constant after store_open. */
    char *index_dir, *cache_dir;
    struct store_options options;
    bool is_repairable;
    /* The next members are used on any thread. */
    /* Number of jobs that are posted and not started. While it is not 0, the write buffer
     * (writer.run) need not be flushed, because a later job will do that. */
    _Atomic uint64_t queued;
    /* How far iterators may read: a file's running number (ordinal) and an offset in that file,
     * packed by watermark_of. 0: nothing. */
    _Atomic uint64_t watermark;
    /* running numbers (ordinals) of files whose index cannot be made; see storage/rebuild.c */
    _Atomic uint64_t damaged[DAMAGED_MAX];
    /* number of damage reports that were posted to the loop and have not arrived yet */
    _Atomic unsigned damage_reports;
    atomic_bool gives_way; /* see store_give_way */
    /* The next members are used on the storage thread only. */
    struct writer writer;
    unsigned next_damaged;
};

/* Ends the process if rv is not 0. w->em has the reason. */
static inline void writer_die_if(struct writer *w, int rv, const char *doing, const char *what)
{
    if (rv) {
        env_fatal(w->env, "storage: cannot %s %s: %s; this node stops", doing, what, w->em.text);
    }
}

/* ---- writer.c: on the storage thread ---- */

/* takes over the reference job->file */
void writer_add_file(struct writer *w, struct store_job *job);
/* The job is sent back to the loop when its bytes are written. */
void writer_append(struct writer *w, struct store_job *job);
void writer_cut(struct writer *w, const struct store_job *job);
/* Removes from the index what it says about an unfinished transaction at the end of the newest
 * file, because an installation will replace these bytes. */
void writer_rewind_index(struct writer *w);
void writer_close(struct writer *w);

/* Writes the bytes in w->run, and sends their jobs back to the loop. */
void writer_flush(struct writer *w);
/* closes the newest file and its index; everything must be written */
void writer_close_files(struct writer *w);
/* writes and syncs all bytes, then writes a checkpoint for `index` */
void writer_checkpoint(struct writer *w, uint64_t index);
/* Takes over the sizes and numbers of this checkpoint, which was just read or written. The files
 * are in the state that it describes. */
void writer_continue(struct writer *w, const struct checkpoint *cp);
/* Moves the watermark to the last transaction end, so that iterators may read up to there. */
void writer_publish(struct writer *w);
/* Sends the job back to the loop, with the jobs that are chained to it. */
void writer_finish_jobs(struct writer *w, struct store_job *job);

/* ---- purge.c ---- */

void writer_purge(struct writer *w, const struct store_job *job);
/* Gives the iterators the writer's new file set, and begins to unlink the files that are only in
 * `old`. Takes over the reference `old`. The list file of `old` has the number w->list - 1. */
void purge_begin(struct writer *w, struct fileset *old);
void purge_finish(struct writer *w); /* completes a purge in progress at once */
/* Call this before a file is created. If a purge in progress still has to unlink an older file of
 * the same era and name, completes the purge. Otherwise it would unlink the new file. */
void purge_make_way(struct writer *w, const struct fileset_file *file);
void writer_find_older(struct writer *w, struct store_age_search *older);

constexpr int PURGE_NAMES_MAX = 1 << 30; /* max bytes of a text file with names */
/* Each era has a text file with the names of its binlog files (.index). This puts the correct
 * content of that file into `names` and returns its path; free the path with mem_free. Before the
 * call, *at is the number of the era's first binlog file. After it, *at is the number of the next
 * era's first file. */
char *purge_list_names(const char *binlog_dir, const struct filelist *files, size_t *at,
                       struct buf *names);
/* Writes the text file with the names (.index) of one era. *at changes as in purge_list_names. */
[[nodiscard]] int purge_names(struct env *env, const char *binlog_dir, const struct filelist *files,
                              size_t *at, struct errmsg *em);

/* Reads a list file that a newer one has replaced. *torn is set if its end is damaged. */
[[nodiscard]] int purge_load_list(struct env *env, const char *binlog_dir, uint64_t list,
                                  struct filelist **old, bool *torn, struct errmsg *em);

/* For the start of the daemon: finishes a purge that was interrupted after its checkpoint was
 * written. That checkpoint names the list file number `list`, with these files. *torn is set if the
 * old list has a damaged end: the files that were named there may still exist. */
[[nodiscard]] int purge_resume(struct writer *w, uint64_t list, const struct filelist *files,
                               bool *torn, struct errmsg *em);

/* ---- trash.c ---- */

/* Removes a purged file from binlog/, like dirs_unlink. Its space may become free a little later.
 */
[[nodiscard]] int trash_put(struct writer *w, const struct filelist_file *file, struct errmsg *em);
void trash_resume(struct writer *w); /* deletes what an earlier process has left */
void trash_close(struct writer *w);

/* ---- writer_repair.c ---- */

/* Creates the file if it is missing, and truncates or extends it to `size`. */
[[nodiscard]] int writer_restore_size(struct writer *w, uint64_t era, const char *path,
                                      uint64_t size, struct errmsg *em);
void writer_begin_repair(struct writer *w, const struct fileset_file *file);
void writer_end_repair(struct writer *w, const struct fileset_file *file);

/* ---- reset.c ---- */

void writer_reset(struct writer *w, const struct store_job *job);
/* Called on the loop when the daemon starts. Finishes a reset that was interrupted after its
 * checkpoint was written. `list` is the number of the list file that the checkpoint names. */
[[nodiscard]] int reset_resume(struct writer *w, uint64_t list, struct errmsg *em);

/* ---- writer_index.c: on the storage thread; when the daemon starts, on the loop ---- */

/* Loads the index of the newest file and brings it to the state of the checkpoint. */
[[nodiscard]] int writer_index_resume(struct writer *w, const struct fileset_file *file,
                                      const struct checkpoint *cp, struct errmsg *em);
/* Creates the index of a new file that begins with these bytes. */
void writer_index_begin(struct writer *w, const struct fileset_file *file, const uint8_t *bytes,
                        size_t n);
void writer_index_bytes(struct writer *w, const struct store_job *job);
void writer_index_flush(struct writer *w); /* call this after the file's bytes are written */
void writer_index_cut(struct writer *w);   /* call this after the file was cut to w->end */
/* Call this before a checkpoint, when all bytes are written. Adds to the index the hashes of the
 * blocks of the file that the unfinished transaction has filled, so that a restart need not read
 * these blocks again. */
void writer_index_checkpoint(struct writer *w);
void writer_index_sync(struct writer *w);
/* The file is complete. Completes its index too, and calls writer_index_close. */
void writer_index_seal(struct writer *w);
void writer_index_close(struct writer *w);

/* ---- rebuild.c ---- */

/* Asks for a new index of this sealed file. Call it on an env that has a subscription: all
 * subscribers that are not paused are woken when the index exists or cannot be made. Asking twice
 * is fine. Returns false if an earlier attempt has failed, mostly because the file is damaged. */
[[nodiscard]] bool rebuild_ask(struct store *store, struct fileset_file *file, uint64_t size);
/* The same on the storage thread, even if an earlier attempt has failed. */
void rebuild_again(struct store *store, struct fileset_file *file, uint64_t size);
void rebuild_drop_all(struct writer *w);

/* ---- recover.c: at the start, on the loop ---- */

/* Brings the binlog files to the state of the checkpoint. *files is the list of files that the
 * checkpoint names; the caller drops the reference. */
[[nodiscard]] int recover(struct writer *w, struct checkpoint *cp, struct filelist **files,
                          struct errmsg *em);

/* ---- damage.c ---- */

/* Forgets the damage of the files before this one, which are being purged. Called on the loop. */
void damage_purge(struct store *store, uint64_t era, const char *name);
/* Reports damage in a file. May be called on the loop, on the storage thread, and on any env that
 * has a subscription. */
void damage_report_file(struct store *store, uint64_t era, const char *name,
                        const struct errmsg *em);

/* ---- install.c ---- */

/* Puts fetched files in place, and begins to unlink the files that are not in the new list. */
void writer_install(struct writer *w, const struct install *in);

/* ---- fileset.c ---- */

/* Makes a file set of these files. `old` is NULL when the store opens. Otherwise it is the file set
 * from before fetched files were put in place. Then `files` may lack the oldest files of `old`, or
 * all of them, and may have newer ones. The newest file of `old` may have become longer. */
[[nodiscard]] int fileset_load(const char *binlog_dir, const struct fileset *old,
                               const struct filelist *files, struct fileset **out,
                               struct errmsg *em);
struct fileset_file *fileset_file_new(const char *binlog_dir, uint64_t era, const char *name,
                                      const struct gtid_set *state_before);
struct fileset_file *fileset_file_ref(struct fileset_file *file);
void fileset_file_unref(struct fileset_file *file);
/* Makes an empty file set, for after a reset. It leaves a gap in the running numbers (ordinals) of
 * the files, so that an iterator of the last old file does not continue with the first new one. */
struct fileset *fileset_after_reset(const struct fileset *old);
/* Makes the file set for after a purge; see filelist_purge. */
[[nodiscard]] int fileset_purge(const struct fileset *old, size_t at, struct filelist_kept kept,
                                struct fileset **out, struct errmsg *em);
/* Makes a file set with one more file at the end. Takes over the caller's reference to `file`.
 * `size` and `sum` (CRC32C) are those of the file before the new one, which is complete now. */
struct fileset *fileset_extend(const struct fileset *old, uint64_t size, uint32_t sum,
                               struct fileset_file *file);

/* A part of a binlog file that was read and checked for all iterators of a subscription; see
 * storage/iterator_run.c. */
struct part {
    uint64_t ordinal, start;
    unsigned generation;
    struct buf bytes;
    bool block;    /* `bytes` is a whole block, and its hash in the index was compared */
    bool complete; /* a transaction ends where `bytes` ends */
};
void part_free(struct part *part); /* NULL is allowed */

/* On the storage thread: fileset_send gives each subscriber the writer's file set, fileset_wake
 * wakes the subscribers. */
void fileset_send(struct writer *writer);
void fileset_wake(struct writer *writer);

static inline uint64_t watermark_of(uint64_t ordinal, uint64_t offset)
{
    return ordinal << WATERMARK_OFFSET_BITS | offset;
}
static inline uint64_t watermark_ordinal(uint64_t watermark)
{
    return watermark >> WATERMARK_OFFSET_BITS;
}
static inline uint64_t watermark_offset(uint64_t watermark)
{
    return watermark & ((UINT64_C(1) << WATERMARK_OFFSET_BITS) - 1);
}

#endif
