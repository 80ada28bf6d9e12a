/* filelist.h: a compact list of binlog files with names, sizes, checksums and GTID states. The GTID
 * state of a file has the GTIDs of everything before that file. A file takes about twenty bytes in
 * the list if its name is the next in sequence, and its GTID state differs from the one before in a
 * few numbers. The length of the state does not matter.
 *
 * The bytes are the same in memory, on disk (the list file, storage/checkpoint.h) and in the
 * manifest. Each file has one record (after a colon: the number of bytes, or lenenc for a number of
 * variable length):
 *
 *     size:lenenc sum:4 flags:1
 *     era:lenenc name:str set:str     if flags has KEY (1)
 *     [name:str] [patch:str]          otherwise
 *     crc32c:4                        over all records up to here
 *
 * - size, sum: size and CRC32C (0: unknown) of the file before this one; both are 0 in the first
 *   record.
 * - KEY: the record begins a part of the list that can be read independently.
 * - FOLLOWS (8): only with KEY; this is the first file of its era, but not of the history (which
 *   begins again after a reset).
 * - NEXT_NAME (2): there is no name; it is the name of the file before, counted up by one.
 * - SAME_SET (4): there is no patch; the GTID state is that of the file before.
 * - ARCHIVED (16), LOST (32): see enum file_place. Such files come before all local ones.
 * - set: flavour:1 and the bytes of gtid_set_encode; may be empty if there are no GTIDs.
 * - patch: what changed in `set` since the file before (storage/patch.h).
 * - str: length:lenenc bytes.
 *
 * The size and the sum of the newest file are not in the list, because that file grows.
 *
 * A list is immutable and has a reference count. Adding a file makes a new list, which shares all
 * parts but the last one with the old list. Any thread may read a list while it holds a reference.
 * The parts are so small that one can be read in microseconds. Patches are decoded only when a GTID
 * state is asked for, so functions that return a GTID state can find damage too (E_CORRUPT). */
#ifndef HOLDFAST_STORAGE_FILELIST_H
#define HOLDFAST_STORAGE_FILELIST_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"
#include "protocol/binlog/gtid.h"

constexpr int FILELIST_NAME_SIZE = 256;

struct filelist;

struct filelist *filelist_new(void); /* an empty list */
struct filelist *filelist_ref(const struct filelist *list);
void filelist_unref(struct filelist *list); /* NULL is allowed */

/* Makes a list with one more file at the end. `size` and `sum` (0: unknown) are those of the file
 * before the new one. `before` is the GTID state before the new file (NULL: none). `name` must be
 * valid (store_name_ok), and `era` not lower than that of the last file. */
struct filelist *filelist_add(const struct filelist *list, uint64_t size, uint32_t sum,
                              uint64_t era, const char *name, const struct gtid_set *before);

/* Where the bytes of a listed file are. The newest file is always local. */
enum file_place {
    FILE_LOCAL,    /* on the disks of the nodes, and perhaps in the archive too */
    FILE_ARCHIVED, /* only in the archive */
    FILE_LOST      /* purged before it was archived: a gap in the archive */
};

/* The files before the oldest local one that stay in the list after a purge. */
struct filelist_kept {
    size_t n;
    size_t lost; /* the last `lost` of them were local, and are not archived */
};

/* Makes a list whose oldest local file is number `at`, which must be local. E_CORRUPT: the list is
 * damaged. */
[[nodiscard]] int filelist_purge(const struct filelist *list, size_t at, struct filelist_kept kept,
                                 struct filelist **out, struct errmsg *em);

size_t filelist_count(const struct filelist *list);
size_t filelist_first_local(const struct filelist *list); /* the number of the oldest local file */

/* The number of the first file after the last gap (FILE_LOST); 0 if there is no gap. */
size_t filelist_after_gap(const struct filelist *list);

/* The total size of the files from number `from` on, without the newest one. Its cost does not grow
 * with the number of these files. */
uint64_t filelist_bytes_from(const struct filelist *list, size_t from);

/* ---- reading ---- */

struct filelist_file {
    size_t at; /* number of the file, counted from 0 */
    uint64_t era;
    bool follows_era; /* this file begins an era, and an earlier era came before it */
    char name[FILELIST_NAME_SIZE];
    uint64_t size; /* bytes; 0 for the newest file */
    uint32_t sum;  /* CRC32C of the whole file; 0: unknown */
    enum file_place place;
};

/* Reads the entry of file number `at`, which must exist. */
void filelist_get(const struct filelist *list, size_t at, struct filelist_file *file);

/* The GTID state before file number `at`; the caller frees it. NULL: the state is empty. E_CORRUPT:
 * the list is damaged. */
[[nodiscard]] int filelist_before(const struct filelist *list, size_t at, struct gtid_set **before,
                                  struct errmsg *em);

/* Finds the newest file of that name; era 0 means any era. */
[[nodiscard]] bool filelist_find(const struct filelist *list, uint64_t era, const char *name,
                                 size_t *at);

/* Like filelist_find, but finds only a local file. */
[[nodiscard]] bool filelist_find_local(const struct filelist *list, uint64_t era, const char *name,
                                       size_t *at);

/* The number of the first file of the newest era. The list must not be empty. */
size_t filelist_newest_era(const struct filelist *list);

/* Finds the first file after those of this era. */
[[nodiscard]] bool filelist_after_era(const struct filelist *list, uint64_t era, size_t *at);
/* Finds the first file of this era. */
[[nodiscard]] bool filelist_find_era(const struct filelist *list, uint64_t era, size_t *at);

/* Among the first `n` files, finds the newest one for which admits() accepts the GTID state before
 * it (NULL: empty). The search is fast if the states grow from file to file: then admits() accepts
 * all files before an accepted one too. If they do not grow, the result is an accepted file, but
 * perhaps not the newest one. E_NOTFOUND: no file is accepted. E_CORRUPT: the list is damaged. */
[[nodiscard]] int filelist_search(const struct filelist *list, size_t n,
                                  bool (*admits)(void *arg, const struct gtid_set *before),
                                  void *arg, size_t *at, struct errmsg *em);

/* A place between two records; private to filelist.c. */
struct filelist_place {
    const struct filelist *list;
    size_t next, part;  /* numbers of the next file and of its part */
    struct cur records; /* the records of that part from this place on */
};

/* Reads the entries of the files from number `from` on (0: all), oldest first. While
 * filelist_walk_next returns true, walk.file is the next file. The caller must hold a reference to
 * the list. */
struct filelist_walk {
    struct filelist_file file;
    struct filelist_place place;
};
void filelist_walk_begin(struct filelist_walk *walk, const struct filelist *list, size_t from);
[[nodiscard]] bool filelist_walk_next(struct filelist_walk *walk);

/* Reads the GTID states before the files from number `from` on. filelist_states_next returns 1 and
 * the state before the next file, which the caller frees (NULL: none), 0 at the end of the list, or
 * E_CORRUPT. */
struct filelist_states {
    struct filelist_place place;
    struct buf bytes; /* the encoded state before the file that was read last */
};
void filelist_states_begin(struct filelist_states *states, const struct filelist *list,
                           size_t from);
[[nodiscard]] int filelist_states_next(struct filelist_states *states, struct gtid_set **before,
                                       struct errmsg *em);
void filelist_states_end(struct filelist_states *states);

/* ---- bytes ---- */

size_t filelist_size(const struct filelist *list); /* bytes of all records */
/* A checksum of all records: the crc32c in the last one. 0: the list is empty. */
uint32_t filelist_sum(const struct filelist *list);
/* Appends the bytes of the list from offset `from` on to `out`. */
void filelist_bytes(const struct filelist *list, size_t from, struct buf *out);

/* Makes a list from the bytes that filelist_bytes has written. E_CORRUPT: a record is damaged; the
 * error names its offset. With `torn`, the list ends before the damaged record instead. */
[[nodiscard]] int filelist_load(const void *data, size_t n, bool torn, struct filelist **list,
                                struct errmsg *em);

#endif
