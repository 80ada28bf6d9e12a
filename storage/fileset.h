/* fileset.h: which binlog files exist, and how far they may be read.
 *
 * A file set is an immutable list of files, oldest first. It has a reference count and may be held
 * on any thread. A new file or a purge makes a new file set, which shares most of its memory with
 * the old one (storage/filelist.h: about twenty bytes per file). The details of a file are unpacked
 * on demand.
 *
 * The watermark is one atomic number in the store. It says how far the newest file may be read, and
 * it is always the end of a transaction.
 *
 * The storage thread first writes the bytes, then sends a new file set to all subscribers (struct
 * store_sub), then moves the watermark. So a subscriber that sees a watermark finds its file in the
 * newest file set that it got. Before purged files are unlinked, each subscriber gets the file set
 * without them. An iterator that cannot open a file checks its newest file set to learn whether the
 * file was purged or lost.
 *
 * A struct store_sub is in its owner's memory and belongs to one env (a serving worker, or the
 * loop). All its functions and callbacks run on that env. */
#ifndef HOLDFAST_FILESET_H
#define HOLDFAST_FILESET_H

#include "protocol/base/env.h"
#include "storage/filelist.h"

#include <stdatomic.h>

struct store;
struct gtid_set;

constexpr int STORE_NAME_SIZE = 256; /* bytes of a file name, with its NUL */

/* ---- the list ---- */

struct fileset_file {
    _Atomic unsigned refs;
    /* Number of the file: 1 for the oldest at store_open, then counted up. There may be a gap after
     * a reset, or after fetched files were put in place. Never reused during the life of a
     * process. */
    uint64_t ordinal;
    uint64_t era;
    /* This is the first file of an era, and an earlier era came before it. An era begins with whole
     * files of its source. So this file may repeat transactions of earlier eras, which state_before
     * contains already. */
    bool follows_era;
    char *name;                    /* "mysql-bin.000001" */
    char *path;                    /* path for env_open */
    struct gtid_set *state_before; /* GTID state before the first event; NULL: empty */
};

/* A file as the file set shows it. fileset_newest and store_sub_visible_end return an entry that
 * belongs to the file set; the other functions fill one for the caller, who frees it with
 * fileset_entry_drop. */
struct fileset_entry {
    struct fileset_file *file;
    uint64_t size; /* in bytes; valid only if the file is sealed */
    /* A newer file exists, so nothing is appended to this one any more. The newest file is not
     * sealed and can be read up to the watermark. */
    bool sealed;
};

struct fileset {
    _Atomic unsigned refs;
    size_t n;
    uint64_t first; /* ordinal of the oldest file; the files before it are gone */
    /* counts how often fetched files have replaced the files of this node */
    unsigned generation;
    struct filelist *files; /* all files, in packed form */
    /* [0] is the second newest file, [1] the newest. An entry is empty if there is no such file. */
    struct fileset_entry newest[2];
    char *binlog_dir;
};

struct fileset *fileset_ref(struct fileset *fileset);
void fileset_unref(struct fileset *fileset); /* NULL is allowed */

/* The entry belongs to the file set. NULL: there are no files. */
const struct fileset_entry *fileset_newest(const struct fileset *fileset);

/* Fills *entry with file number `at`, counted from 0, oldest first. The caller drops the entry.
 * E_NOTFOUND: the list has no file with this number. E_CORRUPT: the list of files is damaged. After
 * an error the entry is empty. */
[[nodiscard]] int fileset_at(const struct fileset *fileset, size_t at, struct fileset_entry *entry,
                             struct errmsg *em);
[[nodiscard]] int fileset_by_ordinal(const struct fileset *fileset, uint64_t ordinal,
                                     struct fileset_entry *entry, struct errmsg *em);
/* The size of a sealed file. Returns false if the file does not exist (any more) or is not
 * sealed. */
[[nodiscard]] bool fileset_sealed_size(const struct fileset *fileset, uint64_t ordinal,
                                       uint64_t *size);
/* Where a file is now. One that has left the list counts as FILE_LOST. */
enum file_place fileset_place(const struct fileset *fileset, uint64_t ordinal);
/* Finds a file by its name. With era 0, finds the newest file of that name. */
[[nodiscard]] int fileset_find(const struct fileset *fileset, uint64_t era, const char *name,
                               struct fileset_entry *entry, struct errmsg *em);
/* The oldest file of an era; era 0 means the newest era. */
[[nodiscard]] int fileset_first_of_era(const struct fileset *fileset, uint64_t era,
                                       struct fileset_entry *entry, struct errmsg *em);
/* Releases the entry's file and empties the entry. An empty entry is allowed. */
void fileset_entry_drop(struct fileset_entry *entry);

/* ---- subscription ---- */

constexpr int SUB_PARTS = 4;

struct store_sub {
    struct env *env;
    /* the newest file set that has arrived; NULL before the first changed() */
    struct fileset *fileset;
    void *owner; /* for the owner; the store does not use it */

    /* private */
    struct store *store;
    void (*changed)(struct store_sub *sub);
    void (*left)(struct store_sub *sub);
    struct store_sub *next; /* used on the storage thread */
    _Atomic(struct fileset *) mail;
    atomic_bool woken;
    atomic_bool resting;
    bool leaving;
    struct env_msg join_msg, wake_msg, leave_msg, left_msg;
    /* the parts of files that its iterators have read last; see storage/iterator_run.c */
    struct part *parts[SUB_PARTS];
    size_t next_part;
    /* for iterators that wait for the archive; see storage/cache_file.c */
    struct env_timer poll;
    bool polls;
    struct duration poll_time;
};

/* Subscribes on `env`. changed() is called when the first file set has arrived. Later it is called
 * when there is more to read, when an index was made again or could not be made, and soon after an
 * iterator had to wait for the archive. Several such changes may cause only one call. */
void store_subscribe(struct store *store, struct store_sub *sub, struct env *env,
                     void (*changed)(struct store_sub *sub));

/* While `rest` is true, neither new visible bytes nor new indexes cause a call of changed(). After
 * setting it to false, the subscriber must check for news itself. */
void store_sub_pause(struct store_sub *sub, bool rest);

/* Frees the parts of files that are kept in memory for the subscriber's iterators. Call it from
 * time to time, because nothing else frees those that no iterator needs any more. */
void store_sub_forget_parts(struct store_sub *sub);

/* Ends the subscription. changed() is not called any more. left(sub) is called when the store has
 * forgotten the subscriber; only then may its memory be freed. Close all iterators of the
 * subscription before. */
void store_unsubscribe(struct store_sub *sub, void (*left)(struct store_sub *sub));

/* Sets *entry and *offset to the end of what is visible: the newest visible file and the offset in
 * it. Returns false if nothing is visible. The function may replace sub->fileset by a newer one;
 * hold a reference if you still need the old one. */
[[nodiscard]] bool store_sub_visible_end(struct store_sub *sub, const struct fileset_entry **entry,
                                         uint64_t *offset);

#endif
