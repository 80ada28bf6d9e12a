/* fetch_index.c: builds the indexes of binlog files while they are being fetched.
 *
 * Happy path: after each written piece, all complete events up to its end are read through. When
 * the file is complete and its checksum matches, its index is handed back, to be put beside the
 * file. The index of the newest file is kept in memory, and continued when the file grows.
 *
 * Failure modes: a file that cannot be read through gets no index here. That is logged. Its first
 * iterator builds the index, or finds the damage. */
#include "raft/fetch/fetch_index.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/install.h"
#include "storage/scan.h"

#include <stdatomic.h>
#include <string.h>

/* after indexing this many bytes, check whether the index is still wanted */
constexpr int STEP = 1 << 20;

enum task_kind { TASK_BEGIN, TASK_THERE, TASK_END, TASK_DROP };

/* Created on the loop, carried out on the index env, answered and freed on the loop. DROP has no
 * answer and is freed on the index env. */
struct index_task {
    struct env_msg msg;
    struct fetch_index *x;
    enum task_kind kind;
    unsigned generation;
    struct fetch_file file; /* BEGIN: the file to index; END: the finished one, for the answer */
    uint64_t there, boundary;
    struct fetch_piece *piece; /* THERE: the piece that was written */
    struct buf made;
};

struct fetch_index {
    struct env *loop, *env;
    const struct fetch_index_handler *handler;
    void *owner;
    char *data_dir;
    uint64_t tasks;  /* used on the loop: how many tasks are not answered yet */
    unsigned begins; /* used on the loop: how many BEGIN tasks are not answered yet */
    bool closed;     /* used on the loop */
    /* incremented by fetch_index_drop; tasks of an earlier generation are not carried out */
    atomic_uint generation;
    /* ---- used on the index env ---- */
    struct fetch_file file;
    struct errmsg em;          /* message of the last failure */
    struct index_ahead *ahead; /* NULL: no index is being built, or the file cannot have one */
};

/* ---- on the index env ---- */

static void fetch_index_give_up(struct fetch_index *x, const char *why)
{
    if (why) {
        env_log(x->env, ENV_WARN,
                "raft: cannot index a fetched file now, will do it later file=%s why=\"%s\"",
                x->file.name, why);
    }
    index_ahead_free(x->ahead);
    x->ahead = nullptr;
}

static void fetch_index_begin_file(struct fetch_index *x, const struct index_task *t)
{
    bool on = x->ahead && index_ahead_boundary(x->ahead) && x->file.era == t->file.era &&
              !strcmp(x->file.name, t->file.name) && t->there >= index_ahead_boundary(x->ahead);
    if (!on) {
        index_ahead_free(x->ahead);
        LOCAL_STR(path) = install_path(x->data_dir, t->file.era, t->file.name);
        x->ahead = index_ahead_new(x->env, path, t->file.era, t->file.name, INDEX_STEP,
                                   INDEX_BLOCK);
    }
    x->file = t->file;
    index_ahead_trust(x->ahead, t->file.sum != 0);
    if (on && index_ahead_continue(x->ahead, &x->em)) {
        fetch_index_give_up(x, x->em.text);
    }
}

static bool fetch_index_is_wanted(const struct index_task *t)
{
    return atomic_load(&t->x->generation) == t->generation;
}

static void fetch_index_read_on(struct fetch_index *x, const struct index_task *t, uint64_t there)
{
    int rv = 1;
    while (rv == 1 && x->ahead && fetch_index_is_wanted(t)) {
        rv = index_ahead_step(x->ahead, there, t->piece ? t->piece->bytes : nullptr,
                              t->piece ? t->piece->n : 0, STEP, &x->em);
    }
    if (rv < 0) {
        fetch_index_give_up(x, x->em.text);
    }
}

static void fetch_index_end_file(struct fetch_index *x, struct index_task *t)
{
    t->file = x->file;
    fetch_index_read_on(x, t, x->file.size);
    if (x->ahead && fetch_index_is_wanted(t) &&
        index_ahead_end(x->ahead, t->boundary, x->file.size, !x->file.newest, &t->made, &x->em)) {
        buf_free(&t->made);
        fetch_index_give_up(x, x->em.text);
    }
    if (!x->file.newest) {
        fetch_index_give_up(x, nullptr);
    }
}

static void fetch_index_answer(struct env_msg *msg);

static void fetch_index_run_task(struct env_msg *msg)
{
    struct index_task *t = CONTAINER_OF(msg, struct index_task, msg);
    struct fetch_index *x = t->x;
    if (t->kind == TASK_DROP) {
        fetch_index_give_up(x, nullptr);
        mem_free(t);
        return;
    }
    if (!fetch_index_is_wanted(t)) {
        fetch_index_give_up(x, nullptr);
    } else if (t->kind == TASK_BEGIN) {
        fetch_index_begin_file(x, t);
    }
    if (t->kind == TASK_END) {
        fetch_index_end_file(x, t);
    } else {
        fetch_index_read_on(x, t, t->there);
    }
    env_post_run(x->loop, msg, fetch_index_answer);
}

/* ---- on the loop ---- */

static void fetch_index_free(struct fetch_index *x)
{
    mem_free(x->data_dir);
    mem_free(x);
}

static void fetch_index_answer(struct env_msg *msg)
{
    struct index_task *t = CONTAINER_OF(msg, struct index_task, msg);
    struct fetch_index *x = t->x;
    x->tasks--;
    if (!x->closed && t->kind == TASK_END && fetch_index_is_wanted(t)) {
        x->handler->made(x->owner, &t->file, &t->made);
    }
    x->begins -= t->kind == TASK_BEGIN;
    if (!x->closed && t->piece) {
        x->handler->passed(x->owner, t->piece);
        t->piece = nullptr;
    }
    buf_free(&t->made);
    fetch_piece_free(t->piece);
    mem_free(t);
    if (x->closed && !x->tasks) {
        fetch_index_free(x);
    }
}

static struct index_task *fetch_index_task_new(struct fetch_index *x, enum task_kind kind)
{
    x->tasks += kind != TASK_DROP;
    x->begins += kind == TASK_BEGIN;
    return MEM_NEW(struct index_task, .msg.run = fetch_index_run_task, .x = x, .kind = kind,
                   .generation = atomic_load(&x->generation), .made.max = INDEX_MAX);
}

struct fetch_index *fetch_index_new(struct env *loop, const char *data_dir,
                                    const struct fetch_index_handler *handler, void *owner)
{
    return MEM_NEW(struct fetch_index, .loop = loop, .handler = handler, .owner = owner,
                   .data_dir = mem_str(data_dir));
}

void fetch_index_close(struct fetch_index *x)
{
    x->closed = true;
    fetch_index_drop(x);
    if (x->env) {
        env_join(x->env);
    }
    if (!x->tasks) { /* otherwise the last answer in the loop's queue frees `x` */
        fetch_index_free(x);
    }
}

void fetch_index_begin(struct fetch_index *x, const struct fetch_file *file, uint64_t there)
{
    struct index_task *t = fetch_index_task_new(x, TASK_BEGIN);
    t->file = *file;
    t->there = there;
    env_post(fetch_thread(x->loop, "fetch-index", &x->env), &t->msg);
}

void fetch_index_there(struct fetch_index *x, struct fetch_piece *piece)
{
    struct index_task *t = fetch_index_task_new(x, TASK_THERE);
    /* A TASK_BEGIN may take long, because it reads the part of the file that is on disk already.
     * Pieces do not wait for that: they are given back now, and their bytes are read from the file
     * later. */
    bool begins = x->begins > 0;
    t->there = piece->end;
    t->piece = begins ? nullptr : piece;
    env_post(fetch_thread(x->loop, "fetch-index", &x->env), &t->msg);
    if (begins) {
        x->handler->passed(x->owner, piece);
    }
}

void fetch_index_end(struct fetch_index *x, uint64_t boundary)
{
    struct index_task *t = fetch_index_task_new(x, TASK_END);
    t->boundary = boundary;
    env_post(fetch_thread(x->loop, "fetch-index", &x->env), &t->msg);
}

void fetch_index_drop(struct fetch_index *x)
{
    atomic_fetch_add(&x->generation, 1);
    if (x->env) {
        env_post(x->env, &fetch_index_task_new(x, TASK_DROP)->msg);
    }
}
