/* push_queue.c: writes several objects at the same time, and returns the results in their order.
 *
 * Happy path: each object gets a thread, which compresses it, writes it and reads it back. One
 * object takes three requests, so a single thread would spend most of its time waiting for a
 * distant service. The queue is a ring whose slots keep their connections. No thread is left when
 * it is empty, so the program may then fork.
 *
 * Failure modes: after an error the caller cancels the rest of the queue. Later objects may have
 * been written by then. That does no harm, because nothing refers to them yet. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/base/check.h"

#include <unistd.h>

constexpr int POLL_US = 2000;

/* Under a low archive_rate, more threads would only delay each other's results. */
static size_t queue_room(const struct push *p)
{
    uint64_t useful = p->orders.rate ? p->orders.rate / ARCHIVE_SEGMENT + 1 : UPLOADS_MAX;
    return useful < UPLOADS_MAX ? (size_t)useful : UPLOADS_MAX;
}

bool queue_is_full(const struct push *p)
{
    return p->queue.n >= queue_room(p);
}

static bool upload_goes_on(void *arg)
{
    return !((struct push *)arg)->queue.is_canceled;
}

static void *upload_run(void *arg)
{
    struct upload_slot *s = arg;
    struct push *p = s->push;
    const struct upload *u = &s->upload;
    struct span bytes = {s->bytes.data, s->bytes.len};
    struct archive_access access = place_access(&p->place);
    s->rv = s->archive ? 0 : archive_open_beside(p->archive, &access, &s->archive, &s->em);
    if (!s->rv) {
        remote_on_tick(archive_remote(s->archive), upload_goes_on, p);
        s->rv = u->closed.name.era
                    ? archive_put_index(s->archive, &u->name, bytes, &s->em)
                    : archive_put_segment(s->archive, &u->name, u->from, bytes, &s->em);
    }
    buf_free(&s->bytes);
    s->has_ended = true;
    return nullptr;
}

int queue_add(struct push *p, const struct upload *upload, struct span bytes)
{
    struct upload_queue *q = &p->queue;
    CHECK(q->n < UPLOADS_MAX);
    q->first = q->n ? q->first : 0; /* a quiet archive needs only one more connection */
    struct upload_slot *s = &q->slots[(q->first + q->n) % UPLOADS_MAX];
    s->push = p;
    s->has_ended = false;
    s->upload = *upload;
    buf_init(&s->bytes, bytes.len);
    buf_bytes(&s->bytes, bytes.data, bytes.len);
    if (s->bytes.err || pthread_create(&s->thread, nullptr, upload_run, s)) {
        buf_free(&s->bytes);
        archive_file_free(&s->upload.closed);
        return err_set(&p->em, E_NOMEM, "cannot start a thread for an upload");
    }
    q->n++;
    return 0;
}

static struct upload_slot *queue_pop(struct upload_queue *q)
{
    struct upload_slot *s = &q->slots[q->first];
    pthread_join(s->thread, nullptr);
    q->first = (q->first + 1) % UPLOADS_MAX;
    q->n--;
    return s;
}

int queue_take(struct push *p, struct upload *upload)
{
    CHECK(p->queue.n > 0);
    *upload = (struct upload){.from = 0};
    while (!p->queue.slots[p->queue.first].has_ended) {
        if (!push_transfer_goes_on(p)) {
            return err_set(&p->em, E_CANCELED, "canceled");
        }
        usleep(POLL_US);
    }
    const struct upload_slot *s = queue_pop(&p->queue);
    *upload = s->upload;
    return s->rv ? err_set(&p->em, s->rv, "%s", s->em.text) : 0;
}

void queue_cancel(struct push *p)
{
    p->queue.is_canceled = true;
    while (p->queue.n) {
        struct upload_slot *s = queue_pop(&p->queue);
        archive_file_free(&s->upload.closed);
    }
    p->queue.is_canceled = false;
}

void queue_close(struct push *p)
{
    CHECK(p->queue.n == 0);
    for (struct upload_slot *s = p->queue.slots; s < p->queue.slots + UPLOADS_MAX; s++) {
        archive_close(s->archive);
        s->archive = nullptr;
    }
}
