/* wal.c: the write-ahead log of raft entries, in segments on disk.
 *
 * Appends records in block-aligned writes, begins a new segment when one is full, and releases old
 * segments.
 *
 * Happy path: wal_append copies records into an aligned buffer, fills it up to a whole block, and
 * writes it. The write is durable on return. The file for the next segment already exists: an old
 * one, or one that was filled in advance on another env. Failure: the caller gets the error with
 * file and offset, and terminates the process. Recovery is in wal_recover.c. */
#include "raft/wal/wal.h"

#include "protocol/base/mutation.h"
#include "raft/wal/wal_format.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int wal_fill(struct env_file *file, uint64_t from, uint8_t *chunk, struct errmsg *em)
{
    memset(chunk, WAL_FILLER, WAL_FILL_CHUNK);
    for (uint64_t at = from; at < WAL_SEGMENT;) {
        uint64_t n = WAL_SEGMENT - at < WAL_FILL_CHUNK ? WAL_SEGMENT - at : WAL_FILL_CHUNK;
        int rv = env_pwrite(file, chunk, (size_t)n, at, em);
        if (rv) {
            return rv;
        }
        at += n;
    }
    return 0;
}

/* ---- spare files ---- */

static void wal_spare_name(struct wal *wal, char *name, char *path)
{
    snprintf(name, WAL_NAME_MAX, "spare-%llu", (unsigned long long)wal->next_spare++);
    wal_path(wal, name, path, WAL_PATH_MAX);
}

/* The first block is written last, because a power cut can leave a file with its full size and
 * without its content. */
[[nodiscard]] static int wal_make_spare(struct env *env, const char *path, uint8_t *chunk,
                                        struct errmsg *em)
{
    LOCAL_FILE(file);
    int rv = env_open(env, path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_DURABLE, &file, em);
    rv = rv ? rv : wal_fill(file, ENV_BLOCK, chunk, em);
    return rv ? rv : env_pwrite(file, chunk, ENV_BLOCK, 0, em);
}

/* Does every sector of the spare file wal->file have the filler or a stamp? Any other content would
 * look like damage at the end of the log. */
static bool wal_spare_fits_stamps(struct wal *wal)
{
    struct wal_header header;
    size_t got;
    if (env_pread(wal->file, wal->block, ENV_BLOCK, 0, &got, nullptr) || got != ENV_BLOCK) {
        return false;
    }
    return wal_header_get(wal->block, got, &header)
               ? header.version == WAL_VERSION
               : wal_stamp_get(wal->block).kind == WAL_SECTOR_FILLER;
}

/* Each new segment is a reason to expect more. */
static size_t wal_spares_wanted(const struct wal *wal)
{
    return wal->rolls < 1 ? 1 : wal->rolls < WAL_SPARES_READY ? wal->rolls : WAL_SPARES_READY;
}

bool wal_spare_begin(struct wal *wal, struct wal_spare *spare)
{
    char name[WAL_NAME_MAX];
    wal->shrinks = wal->shrinks && wal->n_spares > 1;
    if (wal->spare_begun || wal->spare_failed ||
        (!wal->shrinks && wal->n_spares >= wal_spares_wanted(wal))) {
        return false;
    }
    wal->spare_begun = true;
    spare->rv = 0;
    spare->n_surplus = wal->shrinks ? wal->n_spares - 1 : 0;
    if (spare->n_surplus) {
        memcpy(spare->surplus, wal->spares + 1, spare->n_surplus * WAL_NAME_MAX);
        snprintf(spare->path, sizeof spare->path, "%s", wal->dir);
        wal->n_spares = 1;
    } else {
        wal_spare_name(wal, name, spare->path);
    }
    return true;
}

void wal_spare_run(struct wal_spare *spare)
{
    for (size_t i = 0; i < spare->n_surplus && !spare->rv; i++) {
        LOCAL_STR(path) = mem_printf("%s/%s", spare->path, spare->surplus[i]);
        spare->rv = env_unlink(spare->env, path, &spare->em);
    }
    if (spare->n_surplus) {
        return;
    }
    uint8_t *chunk = aligned_alloc(ENV_BLOCK, WAL_FILL_CHUNK);
    CHECK(chunk);
    spare->rv = wal_make_spare(spare->env, spare->path, chunk, &spare->em);
    if (spare->rv) { /* an incomplete file is useless, and the log may need its disk space */
        (void)env_unlink(spare->env, spare->path, nullptr);
    }
    free(chunk);
}

void wal_spare_take(struct wal *wal, struct wal_spare *spare)
{
    wal->spare_begun = false;
    wal->spare_failed = spare->rv != 0;
    if (!spare->rv && !spare->n_surplus) {
        CHECK(wal->n_spares < WAL_SPARES_MAX); /* wal_retire_oldest leaves room for this file */
        snprintf(wal->spares[wal->n_spares++], WAL_NAME_MAX, "%s", strrchr(spare->path, '/') + 1);
    }
}

/* A new buffer takes memory only as far as writes fill it. */
static void wal_renew_block(struct wal *wal)
{
    free(wal->block);
    wal->block = aligned_alloc(ENV_BLOCK, WAL_SEGMENT);
    CHECK(wal->block);
}

void wal_shrink(struct wal *wal)
{
    wal->rolls = 0;
    wal->shrinks = true;
    wal_renew_block(wal);
}

/* ---- segments ---- */

int wal_open_file(struct wal *wal, const char *path, struct errmsg *em)
{
    return env_open(wal->env, path, ENV_READ | ENV_WRITE | (MUTATED(WAL_NO_SYNC) ? 0 : ENV_DURABLE),
                    &wal->file, em);
}

/* Opens a preallocated (spare) file as wal->file, to become the next file of the log. If there is
 * none, makes one now. */
[[nodiscard]] static int wal_open_spare(struct wal *wal, char *name, struct errmsg *em)
{
    char path[WAL_PATH_MAX];
    int rv = E_NOTFOUND;
    while (rv == E_NOTFOUND && wal->n_spares) {
        memcpy(name, wal->spares[--wal->n_spares], WAL_NAME_MAX);
        wal_path(wal, name, path, sizeof path);
        rv = wal_open_file(wal, path, em);
        if (!rv && !wal_spare_fits_stamps(wal)) {
            env_close(wal->file);
            wal->file = nullptr;
            rv = env_unlink(wal->env, path, em);
            rv = rv ? rv : E_NOTFOUND;
        }
    }
    if (rv == E_NOTFOUND) {
        wal_spare_name(wal, name, path);
        rv = wal_make_spare(wal->env, path, wal->block, em);
        rv = rv ? rv : wal_open_file(wal, path, em);
    }
    wal->spare_failed = wal->shrinks = false;
    wal->rolls++;
    return rv;
}

/* Begins a new segment. */
[[nodiscard]] static int wal_roll(struct wal *wal, struct errmsg *em)
{
    char name[WAL_NAME_MAX], from[WAL_PATH_MAX], to[WAL_PATH_MAX];
    uint64_t epoch = wal->n_segments ? wal->segments[wal->n_segments - 1].epoch + 1 : 1;
    env_close(wal->file);
    wal->file = nullptr;
    int rv = wal_open_spare(wal, name, em);
    if (rv) {
        return rv;
    }
    struct wal_header header = {
        .version = WAL_VERSION, .epoch = epoch, .write_no = wal->write_no, .prev = wal->chain};
    wal->chain = wal_header_put(wal->block, &header);
    rv = env_pwrite(wal->file, wal->block, ENV_BLOCK, 0, em);
    env_close(wal->file);
    wal->file = nullptr;
    wal_path(wal, name, from, sizeof from);
    wal_segment_path(wal, epoch, to, sizeof to);
    rv = rv ? rv : env_rename(wal->env, from, to, em);
    rv = rv ? rv : env_sync_dir(wal->env, wal->dir, em);
    /* reopen the file by its new name, so that errors of later writes show that name */
    rv = rv ? rv : wal_open_file(wal, to, em);
    if (rv) {
        return rv;
    }
    wal->segments = mem_grow(wal->segments, wal->n_segments + 1, sizeof *wal->segments);
    wal->segments[wal->n_segments++] = (struct wal_segment){
        .epoch = epoch, .next_write = wal->write_no, .chain = wal->chain, .is_stamped = true};
    wal->end = ENV_BLOCK;
    return 0;
}

static struct wal_segment *wal_current_segment(struct wal *wal)
{
    return &wal->segments[wal->n_segments - 1];
}

/* How many of the records fit into one write; 0: the segment is full. *bytes is the size of these
 * records. */
static size_t wal_count_for_write(const struct wal_record *records, size_t n, uint64_t room,
                                  size_t *bytes)
{
    size_t count = 0;
    *bytes = 0;
    for (; count < n; count++) {
        size_t need = WAL_RECORD_HEAD + records[count].len;
        if (*bytes + need > room || *bytes + need > WAL_WRITE_MAX) {
            break;
        }
        *bytes += need;
    }
    return count;
}

[[nodiscard]] static int wal_write_records(struct wal *wal, const struct wal_record *records,
                                           size_t n, size_t bytes, struct errmsg *em)
{
    uint8_t *p = wal->block;
    for (size_t i = 0; i < n; i++) {
        struct wal_head head = {.prev = wal->chain,
                                .epoch = wal_current_segment(wal)->epoch,
                                .write_no = wal->write_no,
                                .index = records[i].index,
                                .term = records[i].term,
                                .len = (uint32_t)records[i].len,
                                .type = records[i].type,
                                .flags = i + 1 == n ? WAL_LAST_OF_WRITE : 0};
        wal->chain = wal_record_put(p, &head, records[i].data);
        p += WAL_RECORD_HEAD + records[i].len;
        if (records[i].type < WAL_TYPE_TRUNCATE &&
            records[i].index > wal_current_segment(wal)->max_index) {
            wal_current_segment(wal)->max_index = records[i].index;
        }
    }
    size_t blocks = wal_blocks_for(bytes, true);
    memset(p, 0, blocks * wal_block_data(true) - bytes);
    wal_stamp_write(wal->block, blocks, wal->write_no);
    int rv = env_pwrite(wal->file, wal->block, blocks * ENV_BLOCK, wal->end, em);
    if (rv) {
        return rv;
    }
    wal->end += blocks * ENV_BLOCK;
    wal->mark = (struct wal_mark){wal->write_no++, wal->chain};
    wal_current_segment(wal)->next_write = wal->write_no;
    wal_current_segment(wal)->chain = wal->chain;
    return 0;
}

int wal_append(struct wal *wal, const struct wal_record *records, size_t n, struct errmsg *em)
{
    while (n) {
        size_t bytes;
        CHECK(WAL_RECORD_HEAD + records[0].len <= WAL_WRITE_MAX);
        uint64_t room = (WAL_SEGMENT - wal->end) / ENV_BLOCK * wal_block_data(true);
        size_t count = wal_count_for_write(records, n, room, &bytes);
        int rv = count ? wal_write_records(wal, records, count, bytes, em) : wal_roll(wal, em);
        if (rv) {
            return rv;
        }
        records += count;
        n -= count;
    }
    return 0;
}

int wal_truncate(struct wal *wal, uint64_t index, struct errmsg *em)
{
    struct wal_record mark = {.index = index, .type = WAL_TYPE_TRUNCATE};
    return wal_append(wal, &mark, 1, em);
}

int wal_reset(struct wal *wal, uint64_t index, struct errmsg *em)
{
    struct wal_record mark = {.index = index, .type = WAL_TYPE_RESET};
    int rv = wal_append(wal, &mark, 1, em);
    return rv ? rv : wal_compact(wal, UINT64_MAX, em);
}

static void wal_forget_oldest(struct wal *wal)
{
    wal->n_segments--;
    memmove(wal->segments, wal->segments + 1, wal->n_segments * sizeof *wal->segments);
}

/* The oldest file of the log is kept for reuse (as a spare file), or is deleted. */
[[nodiscard]] static int wal_retire_oldest(struct wal *wal, struct errmsg *em)
{
    char path[WAL_PATH_MAX], spare[WAL_PATH_MAX], name[WAL_NAME_MAX];
    int rv;
    wal_segment_path(wal, wal->segments[0].epoch, path, sizeof path);
    if (!wal->segments[0].condemned && wal->segments[0].is_stamped &&
        wal->n_spares + wal->spare_begun < WAL_SPARES_MAX) {
        wal_spare_name(wal, name, spare);
        rv = env_rename(wal->env, path, spare, em);
        if (!rv) {
            memcpy(wal->spares[wal->n_spares++], name, sizeof name);
        }
    } else {
        rv = env_unlink(wal->env, path, em);
    }
    if (rv && rv != E_NOTFOUND) {
        return rv;
    }
    wal_forget_oldest(wal);
    return 0;
}

int wal_compact(struct wal *wal, uint64_t index, struct errmsg *em)
{
    size_t before = wal->n_segments;
    while (wal->n_segments > 1 && wal->segments[0].max_index <= index) {
        int rv = wal_retire_oldest(wal, em);
        if (rv) {
            return rv;
        }
    }
    return before == wal->n_segments ? 0 : env_sync_dir(wal->env, wal->dir, em);
}

struct wal_mark wal_last_write(const struct wal *wal)
{
    return wal->mark;
}

/* ---- damage that is found while the log is in use ---- */

bool wal_segment_after(const struct wal *wal, uint64_t after, struct wal_segment *segment)
{
    for (size_t i = 0; i < wal->n_segments; i++) {
        if (wal->segments[i].epoch > after && !wal->segments[i].condemned) {
            *segment = wal->segments[i];
            return true;
        }
    }
    return false;
}

int wal_condemn(struct wal *wal, uint64_t epoch, struct errmsg *em)
{
    for (size_t i = 0; i < wal->n_segments; i++) {
        if (wal->segments[i].epoch == epoch) {
            wal->segments[i].condemned = true;
            return i + 1 == wal->n_segments ? wal_roll(wal, em) : 0;
        }
    }
    return E_NOTFOUND;
}

bool wal_has_condemned(const struct wal *wal)
{
    bool any = false;
    for (size_t i = 0; i < wal->n_segments; i++) {
        any = any || wal->segments[i].condemned;
    }
    return any;
}

/* ---- open and close ---- */

int wal_read(struct env *env, const char *dir, struct wal_mark mark, struct wal **out,
             struct wal_found *found, struct wal_damage *damage, struct errmsg *em)
{
    struct wal *wal = MEM_NEW(struct wal, .env = env, .dir = mem_str(dir), .write_no = 1,
                              .spares = mem_array(WAL_SPARES_MAX, WAL_NAME_MAX));
    *found = (struct wal_found){};
    *damage = (struct wal_damage){.why = {""}};
    wal_renew_block(wal);
    int rv = wal_recover(wal, mark, found, damage, em);
    if (rv) {
        wal_found_free(found);
        wal_found_free(&damage->rest);
        wal_close(wal);
        return err_wrap(em, rv, "cannot open the write-ahead log in %s", dir);
    }
    *out = wal;
    return 0;
}

/* The final sync makes sure that every record that was read is there at the next start too. A
 * segment without stamps is not continued. */
int wal_resume(struct wal *wal, struct errmsg *em)
{
    char path[WAL_PATH_MAX];
    if (!wal->n_segments) {
        return wal_roll(wal, em);
    }
    wal_segment_path(wal, wal_current_segment(wal)->epoch, path, sizeof path);
    int rv = wal_open_file(wal, path, em);
    if (!rv && wal->has_leftovers) {
        rv = wal_fill(wal->file, wal->end, wal->block, em);
    }
    rv = rv ? rv : env_sync(wal->file, em);
    return rv || wal_current_segment(wal)->is_stamped ? rv : wal_roll(wal, em);
}

[[nodiscard]] static int wal_remove_files(struct wal *wal, const char *prefix, struct errmsg *em)
{
    LOCAL_NAMES(names);
    int rv = dirs_list(wal->env, wal->dir, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        if (!strncmp(names.name[i], prefix, strlen(prefix))) {
            rv = dirs_unlink(wal->env, mem_printf("%s/%s", wal->dir, names.name[i]), em);
        }
    }
    return rv;
}

int wal_remove_damaged(struct wal *wal, struct errmsg *em)
{
    return wal_remove_files(wal, "damaged-", em);
}

int wal_rewrite(struct wal *wal, const struct wal_found *kept, struct errmsg *em)
{
    struct wal_record reset = {.index = kept->first, .type = WAL_TYPE_RESET};
    size_t old = wal->n_segments;
    /* If segments were deleted, their epochs are used again, and old records in a spare file could
     * pass for new ones. */
    int rv = wal_remove_files(wal, "spare-", em);
    wal->n_spares = 0;
    /* The gap in the numbers makes a start after an interrupted rewrite find damage again. */
    wal->write_no++;
    rv = rv ? rv : wal_roll(wal, em);
    rv = rv ? rv : wal_append(wal, &reset, 1, em);
    rv = rv ? rv : wal_append(wal, kept->records, kept->n, em);
    for (; old && !rv; old--) {
        char from[WAL_PATH_MAX];
        unsigned long long epoch = wal->segments[0].epoch;
        LOCAL_STR(to) = mem_printf("%s/damaged-%016llx", wal->dir, epoch);
        wal_segment_path(wal, epoch, from, sizeof from);
        rv = env_rename(wal->env, from, to, em);
        wal_forget_oldest(wal);
    }
    return rv ? rv : env_sync_dir(wal->env, wal->dir, em);
}

void wal_found_free(struct wal_found *found)
{
    for (size_t i = 0; i < found->n; i++) {
        mem_free((void *)(uintptr_t)found->records[i].data);
    }
    mem_free(found->records);
    *found = (struct wal_found){};
}

void wal_close(struct wal *wal)
{
    env_close(wal->file);
    mem_free(wal->segments);
    mem_free(wal->spares);
    mem_free(wal->dir);
    free(wal->block);
    mem_free(wal);
}
