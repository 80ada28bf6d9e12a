/* repair.c: repairs a damaged binlog file in place from another member's copy.
 *
 * Happy path of a repair: each piece of the other copy is compared with ours. Pieces that differ go
 * to an unnamed scratch file. If the other copy's checksum matches, they are written into our file.
 *
 * Failure modes: a crash leaves the file partly repaired, which is no worse than before. */
#include "storage/repair.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct repair {
    struct env_msg step, stop;
    struct env *loop, *env;
    const char *thread;
    void (*done)(void *owner, int status, const char *why);
    void *owner;
    char *binlog_dir;
    char *bookmark; /* its path; NULL: none is kept */
    bool busy, closed;
    /* While `busy`, the following fields belong to the thread. */
    struct repair_file file;
    char *path;
    uint64_t at;
    uint32_t sum;
    uint8_t *ours, *theirs; /* the current piece; theirs is NULL for repair_check */
    struct env_file *scratch;
    uint64_t *patches; /* for each piece in `scratch`, its offset in the binlog file */
    size_t n_patches;
    int status;
    struct errmsg em;
};

static uint32_t piece_size_at(const struct repair *r, uint64_t at)
{
    return r->file.size - at < REPAIR_PIECE ? (uint32_t)(r->file.size - at) : REPAIR_PIECE;
}

/* ---- on the thread ---- */

[[nodiscard]] static int repair_read_ours(struct repair *r)
{
    LOCAL_FILE(file);
    uint64_t size = 0;
    size_t got = 0;
    int rv = env_open(r->env, r->path, ENV_READ | ENV_DURABLE, &file, &r->em);
    rv = rv ? rv : env_size(file, &size, &r->em);
    rv = rv ? rv : env_pread(file, r->ours, REPAIR_PIECE, r->at, &got, &r->em);
    if (!rv && (got < repair_piece_size(r) || (r->file.sealed && size != r->file.size))) {
        rv = err_set(&r->em, E_CORRUPT, "%s has %" PRIu64 " bytes, expected %" PRIu64, r->path,
                     size, r->file.size);
    }
    return rv == E_NOTFOUND || rv == E_IO ? E_CORRUPT : rv;
}

[[nodiscard]] static int repair_keep_patch(struct repair *r)
{
    int rv = 0;
    if (!r->scratch) {
        LOCAL_STR(path) = mem_printf("%s/repair.tmp", r->binlog_dir);
        rv = env_open(r->env, path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_TRUNC, &r->scratch,
                      &r->em);
        rv = rv ? rv : env_unlink(r->env, path, &r->em);
    }
    uint64_t place = (uint64_t)r->n_patches * REPAIR_PIECE;
    r->patches = mem_grow(r->patches, r->n_patches + 1, sizeof *r->patches);
    r->patches[r->n_patches++] = r->at;
    return rv ? rv : env_pwrite(r->scratch, r->theirs, repair_piece_size(r), place, &r->em);
}

[[nodiscard]] static int repair_apply_patches(struct repair *r)
{
    LOCAL_FILE(file);
    int rv = env_open(r->env, r->path, ENV_WRITE, &file, &r->em);
    for (uint64_t i = 0; i < r->n_patches && !rv; i++) {
        size_t got;
        rv = env_pread(r->scratch, r->ours, piece_size_at(r, r->patches[i]), i * REPAIR_PIECE, &got,
                       &r->em);
        rv = rv ? rv : env_pwrite(file, r->ours, got, r->patches[i], &r->em);
    }
    return rv ? rv : env_sync(file, &r->em);
}

[[nodiscard]] static int repair_do_step(struct repair *r)
{
    uint32_t n = repair_piece_size(r);
    int rv = repair_read_ours(r);
    if (r->theirs && (rv || memcmp(r->ours, r->theirs, n) != 0)) {
        rv = repair_keep_patch(r);
    }
    if (rv) {
        return rv;
    }
    r->sum = crc32c_of(r->sum, r->theirs ? r->theirs : r->ours, n);
    r->at += n;
    if (r->at < r->file.size) {
        return REPAIR_MORE;
    }
    if (r->sum != r->file.sum) {
        return err_set(&r->em, E_CORRUPT, "%s: checksum mismatch with the cluster's manifest",
                       r->theirs ? "that member's copy" : r->path);
    }
    return r->n_patches ? repair_apply_patches(r) : 0;
}

static void repair_drop_patches(struct repair *r)
{
    env_close(r->scratch);
    r->scratch = nullptr;
    r->n_patches = 0;
}

/* Nothing is synced, and an error is only logged: without a valid bookmark, some files are only
 * checked earlier than necessary. */
static void repair_write_bookmark(struct repair *r)
{
    LOCAL_FILE(file);
    LOCAL_STR(name) = mem_printf("%" PRIu64 "/%s", r->file.era, r->file.name);
    struct errmsg em;
    if (env_open(r->env, r->bookmark, ENV_WRITE | ENV_CREATE, &file, &em) ||
        env_pwrite(file, name, strlen(name) + 1, 0, &em)) {
        env_log(r->env, ENV_WARN, "storage: cannot record how far the scrub has come: %s", em.text);
    }
}

static void repair_on_step_done(struct env_msg *msg);

static void repair_run_step(struct env_msg *msg)
{
    struct repair *r = CONTAINER_OF(msg, struct repair, step);
    if (r->at == 0) { /* the last pass may have been abandoned */
        repair_drop_patches(r);
    }
    if (r->at == 0 && r->bookmark) {
        repair_write_bookmark(r);
    }
    r->status = repair_do_step(r);
    if (r->status != REPAIR_MORE) {
        repair_drop_patches(r);
    }
    env_post_run(r->loop, msg, repair_on_step_done);
}

static void repair_run_stop(struct env_msg *msg)
{
    repair_drop_patches(CONTAINER_OF(msg, struct repair, stop));
}

/* ---- on the loop ---- */

static void repair_free(struct repair *r)
{
    mem_free(r->binlog_dir);
    mem_free(r->bookmark);
    mem_free(r->path);
    mem_free(r->patches);
    mem_free(r);
}

static void repair_on_step_done(struct env_msg *msg)
{
    struct repair *r = CONTAINER_OF(msg, struct repair, step);
    r->busy = false;
    free(r->ours);
    mem_free(r->theirs);
    if (r->closed) {
        repair_free(r);
    } else {
        r->done(r->owner, r->status, r->em.text);
    }
}

static void repair_post_step(struct repair *r, uint8_t *theirs)
{
    CHECK(!r->busy);
    r->busy = true;
    r->theirs = theirs;
    r->ours = aligned_alloc(ENV_BLOCK, REPAIR_PIECE);
    CHECK(r->ours);
    if (!r->env && !env_spawn(r->loop, r->thread, &r->env)) {
        env_background(r->env);
    }
    if (r->env) {
        env_post_run(r->env, &r->step, repair_run_step);
    } else {
        r->status = err_set(&r->em, E_NOMEM, "cannot start the thread %s", r->thread);
        env_post_run(r->loop, &r->step, repair_on_step_done);
    }
}

void repair_check(struct repair *r)
{
    repair_post_step(r, nullptr);
}

void repair_take(struct repair *r, const uint8_t *piece)
{
    repair_post_step(r, mem_dup(piece, repair_piece_size(r)));
}

void repair_keep_bookmark(struct repair *r, const char *data_dir, struct repair_file *last)
{
    LOCAL_BUF(text, 2 * FILELIST_NAME_SIZE);
    struct errmsg em;
    r->bookmark = mem_printf("%s/scrub", data_dir);
    *last = (struct repair_file){.era = 0};
    int rv = env_read_file(r->loop, r->bookmark, &text, &em);
    if (!rv) {
        snprintf(last->name, sizeof last->name, "%s",
                 store_split_name(buf_cstr(&text), &last->era));
    } else if (rv != E_NOTFOUND) {
        env_log(r->loop, ENV_WARN, "storage: the scrub begins at the first file: %s", em.text);
    }
}

void repair_select(struct repair *r, const struct repair_file *file)
{
    CHECK(!r->busy);
    r->file = *file;
    r->at = r->sum = 0;
    mem_free(r->path);
    r->path = dirs_file(r->binlog_dir, file->era, file->name);
}

uint64_t repair_offset(const struct repair *r)
{
    return r->at;
}

uint32_t repair_piece_size(const struct repair *r)
{
    return piece_size_at(r, r->at);
}

struct repair *repair_open(struct env *loop, const char *data_dir, const char *thread,
                           void (*done)(void *owner, int status, const char *why), void *owner)
{
    return MEM_NEW(struct repair, .loop = loop, .thread = thread, .done = done, .owner = owner,
                   .binlog_dir = mem_printf("%s/binlog", data_dir));
}

void repair_close(struct repair *r)
{
    r->closed = true;
    if (r->env) {
        env_post_run(r->env, &r->stop, repair_run_stop);
        env_join(r->env);
    }
    if (!r->busy) { /* otherwise the step's answer is in the loop's queue, and frees the struct */
        repair_free(r);
    }
}
