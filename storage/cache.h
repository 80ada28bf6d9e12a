/* cache.h: the directory DATA/cache, through which iterators get files that are only in the
 * archive. Iterators (cache_file.h) ask for blocks there, and the process `holdfast archive pull`
 * downloads them. The two share nothing but this directory, so an iterator never waits for the
 * network.
 *
 *     ERA.NAME.N                 block N of a binlog file, or with CACHE_INDEX its index;
 *                                then the CRC32C of those bytes, little endian
 *     ERA.NAME.N.error           for some seconds: why that could not be downloaded
 *     wanted/ERA.NAME.N.COUNT.SIZE.USE     an empty file: a request (struct cache_request)
 *
 * Nothing is synced, and any file may vanish at any time. The functions here only build and parse
 * names. */
#ifndef HOLDFAST_STORAGE_CACHE_H
#define HOLDFAST_STORAGE_CACHE_H

#include "storage/fileset.h"

#define CACHE_DIR "cache"
#define CACHE_WANTED_DIR "wanted"
#define CACHE_ERROR_SUFFIX ".error"
#define CACHE_INDEX UINT32_MAX /* in place of the number of a block */

constexpr int CACHE_BLOCK = 1 << 20; /* bytes; only the last block of a file is shorter */
/* blocks that can be downloaded together; a request never crosses one */
constexpr int CACHE_GROUP = 8;
constexpr int CACHE_SUM_SIZE = 4;

enum cache_use {
    CACHE_LOOKUP,  /* an iterator waits, and looks for its starting point */
    CACHE_READING, /* an iterator waits, and reads on */
    CACHE_AHEAD    /* an iterator will come to it soon */
};

struct cache_request {
    uint64_t era;
    char name[STORE_NAME_SIZE];
    uint64_t size; /* of the binlog file */
    uint32_t block, count;
    enum cache_use use;
};

/* Free the paths with mem_free. */
char *cache_block_path(const char *cache_dir, uint64_t era, const char *name, uint32_t block);
char *cache_request_path(const char *cache_dir, const struct cache_request *request);
/* Reads the name of a request. False: it is invalid. */
[[nodiscard]] bool cache_request_read(const char *file_name, struct cache_request *request);

/* The number of blocks of a file, and the bytes that `count` of them have. */
uint32_t cache_blocks(uint64_t size);
size_t cache_bytes(uint64_t size, uint32_t block, uint32_t count);

#endif
