/* output.c: writes the lines of `holdfast tap` to a file or a terminal, on a dedicated thread. */
#include "tools/tap/output.h"

#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/out.h"

#include <pthread.h>
#include <stdio.h>

constexpr int WAITING_MAX = 32 << 20; /* bytes of lines that may wait */
constexpr int FLUSH_S = 3;

struct tap_output {
    int fd;
    const char *name;
    pthread_mutex_t lock; /* for the fields below */
    pthread_cond_t has_lines;
    struct buf waiting;
    bool is_full;    /* lines are dropped until the thread has taken those that wait */
    bool is_writing; /* the thread has lines that it has not written yet */
    bool has_lost;
};

static void *write_lines(void *arg)
{
    struct tap_output *o = arg;
    struct buf lines = {};
    struct errmsg em;
    int rv = 0;
    pthread_mutex_lock(&o->lock);
    while (!rv) {
        o->is_writing = false;
        while (!o->waiting.len) {
            pthread_cond_wait(&o->has_lines, &o->lock);
        }
        buf_move(&lines, &o->waiting);
        o->is_full = false;
        o->is_writing = true;
        pthread_mutex_unlock(&o->lock);
        rv = out_print(o->fd, &lines, &em);
        if (rv) { /* not report_warn, which is for one thread */
            fprintf(stderr, "holdfast: warning: no more lines go to %s: %s\n", o->name, em.text);
        }
        pthread_mutex_lock(&o->lock);
    }
    o->is_full = o->has_lost = true;
    o->is_writing = false;
    buf_free(&o->waiting);
    pthread_mutex_unlock(&o->lock);
    buf_free(&lines);
    return nullptr;
}

struct tap_output *tap_output_open(int fd, const char *name)
{
    struct tap_output *o = MEM_NEW(struct tap_output, .fd = fd, .name = name,
                                   .waiting.max = 2 * WAITING_MAX);
    pthread_t thread;
    pthread_mutex_init(&o->lock, nullptr);
    pthread_cond_init(&o->has_lines, nullptr);
    if (pthread_create(&thread, nullptr, write_lines, o)) {
        mem_free(o);
        return nullptr;
    }
    pthread_detach(thread);
    return o;
}

void tap_output_put(struct tap_output *o, const struct buf *lines)
{
    pthread_mutex_lock(&o->lock);
    if (!o->is_full && lines->len + o->waiting.len > WAITING_MAX) {
        buf_str(&o->waiting, "lines are missing here, because the output was too slow\n");
        o->is_full = o->has_lost = true;
    } else if (!o->is_full) {
        buf_bytes(&o->waiting, lines->data, lines->len);
    }
    pthread_cond_signal(&o->has_lines);
    pthread_mutex_unlock(&o->lock);
}

bool tap_output_flush(struct tap_output *o)
{
    for (double until = clock_seconds() + FLUSH_S; clock_seconds() < until; clock_nap()) {
        pthread_mutex_lock(&o->lock);
        bool is_done = !o->waiting.len && !o->is_writing, has_lost = o->has_lost;
        pthread_mutex_unlock(&o->lock);
        if (is_done) {
            return !has_lost;
        }
    }
    return false;
}
