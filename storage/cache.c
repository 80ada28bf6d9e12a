/* cache.c: manages DATA/cache, from which iterators get files that are only in the archive. */
#include "storage/cache.h"

#include "protocol/base/mem.h"
#include "storage/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

char *cache_block_path(const char *cache_dir, uint64_t era, const char *name, uint32_t block)
{
    return mem_printf("%s/%" PRIu64 ".%s.%" PRIu32, cache_dir, era, name, block);
}

char *cache_request_path(const char *cache_dir, const struct cache_request *r)
{
    return mem_printf("%s/" CACHE_WANTED_DIR "/%" PRIu64 ".%s.%" PRIu32 ".%" PRIu32 ".%" PRIu64
                      ".%d",
                      cache_dir, r->era, r->name, r->block, r->count, r->size, (int)r->use);
}

/* Cuts ".NUMBER" from the end of the text. UINT64_MAX: there is none. */
static uint64_t cut_number(char *text)
{
    char *dot = strrchr(text, '.');
    if (!dot || !dot[1] || dot[1 + strspn(dot + 1, "0123456789")]) {
        return UINT64_MAX;
    }
    *dot = '\0';
    return strtoull(dot + 1, nullptr, 10);
}

bool cache_request_read(const char *file_name, struct cache_request *r)
{
    LOCAL_STR(text) = mem_str(file_name);
    uint64_t use = cut_number(text);
    uint64_t size = cut_number(text);
    uint64_t count = cut_number(text);
    uint64_t block = cut_number(text);
    *r = (struct cache_request){.size = size,
                                .block = (uint32_t)block,
                                .count = (uint32_t)count,
                                .use = (enum cache_use)use};
    const char *name = store_split_name(text, &r->era);
    if (use > CACHE_AHEAD || size / CACHE_BLOCK >= CACHE_INDEX || count < 1 ||
        count > CACHE_GROUP || !r->era || !store_name_ok(name)) {
        return false;
    }
    snprintf(r->name, sizeof r->name, "%s", name);
    return block == CACHE_INDEX
               ? count == 1
               : block < cache_blocks(size) && count <= cache_blocks(size) - block &&
                     block % CACHE_GROUP + count <= CACHE_GROUP;
}

uint32_t cache_blocks(uint64_t size)
{
    return (uint32_t)((size + CACHE_BLOCK - 1) / CACHE_BLOCK);
}

size_t cache_bytes(uint64_t size, uint32_t block, uint32_t count)
{
    uint64_t left = size - (uint64_t)block * CACHE_BLOCK, most = (uint64_t)count * CACHE_BLOCK;
    return (size_t)(left < most ? left : most);
}
