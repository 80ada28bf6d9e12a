/* seed.h: the file from which a temporary node takes its initial state, so that it serves an
 * archive without ever having followed a source. `holdfast restore --from` writes it into an empty
 * data directory, together with the newest binlog file; node/offline/seed.c reads it. Both programs
 * belong to the same installation, and the file lives only as long as they run. */
#ifndef HOLDFAST_STORAGE_SEED_H
#define HOLDFAST_STORAGE_SEED_H

#include "storage/filelist.h"

constexpr int SEED_MAX = 256 << 20; /* bytes */

struct seed {
    struct filelist *files; /* only the newest one is local */
    uint64_t size;          /* of the newest file */
    struct gtid_set *after; /* the GTIDs at its end */
    uint32_t server_id;     /* of the server that wrote it */
    char server_uuid[UUID_TEXT_SIZE], server_version[64];
    /* as in struct record_archive */
    char url[512], cluster[64];
};

void seed_encode(const struct seed *seed, struct buf *out);
/* The caller frees the seed, also after an error. */
[[nodiscard]] int seed_decode(struct seed *seed, struct cur *c, struct errmsg *em);
void seed_free(struct seed *seed);

#endif
