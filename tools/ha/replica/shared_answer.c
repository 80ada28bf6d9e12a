/* shared_answer.c: lets the children of `holdfast replica watch` share the answer to one statement.
 *
 * Happy path: the children wake at the same moment. The first one locks the file, asks the node,
 * and stores the answer with the time of its question. The others wait for the lock, and read it.
 *
 * Failure modes: if the lock is not released in time, or the file cannot be used, each child asks
 * for itself. The time is written last, so an answer whose writer was killed is never used. */
#include "tools/ha/replica/shared_answer.h"

#include "tools/common/client/clock.h"
#include "tools/common/client/rows.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

constexpr int FRESH_MS = 200;
constexpr int POLL_US = 4000;

struct answer_head {
    double asked_at; /* 0: the file has no answer */
    size_t size;
};

void shared_answer_open(struct shared_answer *shared)
{
    shared->fd = memfd_create("holdfast-answer", MFD_CLOEXEC);
    shared->is_open = shared->fd >= 0;
}

/* Succeeds again if this process has the lock already. */
[[nodiscard]] static bool shared_answer_lock(const struct shared_answer *shared, short type)
{
    return fcntl(shared->fd, F_SETLK, &(struct flock){.l_type = type}) == 0;
}

[[nodiscard]] static bool shared_answer_load(const struct shared_answer *shared, double since,
                                             struct result *rows)
{
    struct answer_head head;
    LOCAL_BUF(bytes, SIZE_MAX);
    return pread(shared->fd, &head, sizeof head, 0) == sizeof head && head.asked_at > since &&
           buf_extend(&bytes, head.size) &&
           pread(shared->fd, bytes.data, head.size, sizeof head) == (ssize_t)head.size &&
           result_load(rows, bytes.data, head.size);
}

bool shared_answer_take(struct shared_answer *shared, struct result *rows)
{
    double now = clock_seconds(), since = now - FRESH_MS / 1000.0;
    /* A new child must not act on facts that are older than those for which it was started. */
    since = shared->taken_at == 0 ? now : shared->taken_at > since ? shared->taken_at : since;
    bool is_locked = false;
    while (shared->is_open && !(is_locked = shared_answer_lock(shared, F_WRLCK)) &&
           clock_seconds() < now + FRESH_MS / 1000.0) {
        usleep(POLL_US);
    }
    shared->taken_at = clock_seconds();
    bool is_taken = is_locked && shared_answer_load(shared, since, rows);
    if (is_taken) {
        (void)shared_answer_lock(shared, F_UNLCK);
    }
    return is_taken;
}

void shared_answer_give(struct shared_answer *shared, const struct result *rows)
{
    LOCAL_BUF(bytes, SIZE_MAX);
    if (!shared->is_open || !shared_answer_lock(shared, F_WRLCK)) {
        return;
    }
    if (rows) {
        result_save(rows, &bytes);
        struct answer_head head = {.asked_at = shared->taken_at, .size = bytes.len};
        bool is_stored = !bytes.err && ftruncate(shared->fd, 0) == 0 &&
                         pwrite(shared->fd, bytes.data, bytes.len, sizeof head) ==
                             (ssize_t)bytes.len &&
                         pwrite(shared->fd, &head, sizeof head, 0) == sizeof head;
        shared->is_open = is_stored;
    }
    (void)shared_answer_lock(shared, F_UNLCK);
}
