/* checkpoint.h: durably records which part of raft's applied log is in the binlog files.
 *
 * There are two files. DATA/binlog/checkpoint always has the same size, and each new checkpoint
 * replaces it as a whole. Little endian; the number after a colon is the size in bytes:
 *
 *     "HFCP" version:2 zero:2 index:8 boundary:8 size:8 files:8
 *     list:8 list_bytes:8 list_sum:4 crc32c:4
 *
 * The binlog files have all that raft applied up to `index`. `files` is their number, `size` the
 * size of the newest one, and `boundary` the end of the last transaction in it.
 *
 * DATA/binlog/files.LIST, where LIST is a number, names the binlog files (storage/filelist.h). The
 * checkpoint covers the files that are named in the first list_bytes of it. Before a binlog file is
 * created, its record is appended to the list and synced. So the records after list_bytes tell a
 * restart which files were created after the checkpoint. A purge writes a new list, with the next
 * number. The old list stays until all files that the new one does not name are unlinked
 * (storage/purge.c). A reset and an installation of fetched files do the same.
 *
 * The caller owns the structs and uses them on one thread at a time. The calls block. */
#ifndef HOLDFAST_CHECKPOINT_H
#define HOLDFAST_CHECKPOINT_H

#include "protocol/base/env.h"

#include <stdint.h>

struct buf;
struct filelist;

constexpr int CHECKPOINT_SIZE = 64;
constexpr int CHECKPOINT_FIRST_LIST = 1;

struct checkpoint {
    uint64_t index;
    uint64_t boundary;
    uint64_t size;
    uint64_t n; /* number of binlog files (`files` above) */
    uint64_t list, list_bytes;
    uint32_t list_sum;
};

/* Makes the checkpoint name these files, which are in the list file with the number `list`. */
void checkpoint_name_files(struct checkpoint *cp, uint64_t list, const struct filelist *files);

void checkpoint_encode(const struct checkpoint *cp, struct buf *out);
/* After an error (E_CORRUPT, E_VERSION) *cp is empty. */
[[nodiscard]] int checkpoint_decode(struct checkpoint *cp, const void *data, size_t n,
                                    struct errmsg *em);

/* Reads binlog_dir/checkpoint and the list file. `files` are the files that the checkpoint names.
 * `later` has these files too, followed by those that were created after the checkpoint. The caller
 * drops both references; they are NULL on error. *torn: the list file has more bytes at the end,
 * which cannot be read. E_NOTFOUND: there is no checkpoint. */
[[nodiscard]] int checkpoint_load(struct env *env, const char *binlog_dir, struct checkpoint *cp,
                                  struct filelist **files, struct filelist **later, bool *torn,
                                  struct errmsg *em);
/* Writes the checkpoint durably. Before that, the list file must have all files that the checkpoint
 * names, durably too. */
[[nodiscard]] int checkpoint_save(struct env *env, const char *binlog_dir,
                                  const struct checkpoint *cp, struct errmsg *em);

/* The path "binlog_dir/files.LIST". Free it with mem_free. */
char *checkpoint_list_path(const char *binlog_dir, uint64_t list);

/* Cuts the list file, if there is one, after the files that the checkpoint names. */
[[nodiscard]] int checkpoint_cut_list(struct env *env, const char *binlog_dir,
                                      const struct checkpoint *cp, struct errmsg *em);

/* Writes a new list file, durably. No checkpoint names it yet. */
[[nodiscard]] int checkpoint_put_list(struct env *env, const char *binlog_dir, uint64_t list,
                                      const struct filelist *files, struct errmsg *em);

/* Appends the bytes of `files` from offset `had` on to the list file, durably. */
[[nodiscard]] int checkpoint_extend_list(struct env *env, const char *binlog_dir, uint64_t list,
                                         uint64_t had, const struct filelist *files,
                                         struct errmsg *em);

/* If rv is E_CORRUPT, adds to the text what the operator has to do. Returns rv. */
int checkpoint_advise_replace(int rv, struct errmsg *em);

#endif
