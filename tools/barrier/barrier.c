/* barrier.c: makes a group commit wait until the cluster holds it.
 *
 * Happy path: the position has reached the page together with the semi-sync ACK, so the group
 * passes at once.
 *
 * Failure modes: no position arrives. Then only an operator's override or release ends the wait;
 * KILL, a shutdown and the settings of semi-sync do not. The error log says so once a minute. A
 * server that is shutting down would wait forever, because it no longer sends its binlog, so it is
 * ended instead. */
#include "tools/barrier/barrier.h"

#include <errno.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdio.h>
#include <sys/shm.h>
#include <sys/syscall.h>
#include <unistd.h>

#define MSG_COMMITS_WAIT \
    "commits are waiting, because the cluster has not confirmed that it holds them. Neither KILL nor disabling semi-sync ends this wait. " \
    "Run holdfast status. If the nodes are permanently lost, run on this host: holdfast gate override --writable"

constexpr int FIRST_LINE_MS = 5000; /* of a wait, before the error log mentions it */
constexpr int NEXT_LINE_MS = 60000;
constexpr int SHUTDOWN_MS = 3000; /* a group waits this long during a shutdown */

struct page *_Atomic barrier_page;
static _Atomic uint64_t
    logged_at; /* page_clock_ms of the last MSG_COMMITS_WAIT; 0: none is current */

/* The server's standard error is its error log. */
static void barrier_log(const char *level, const char *text)
{
    char when[32];
    struct tm utc;
    time_t now = time(nullptr);
    strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&now, &utc));
    dprintf(STDERR_FILENO, "%s 0 [%s] Holdfast barrier: %s\n", when, level, text);
}

void barrier_end_server(const char *reason)
{
    barrier_log("ERROR", reason);
    kill(getpid(), SIGKILL);
    _exit(EXIT_FAILURE); /* the first process of a container is immune to its own signal */
}

void barrier_open(void)
{
    struct timespec now;
    if (barrier_page) {
        return;
    }
    int id = shmget(IPC_PRIVATE, PAGE_BYTES, IPC_CREAT | 0600);
    struct page *page = shmat(id, nullptr, 0);
    shmctl(id, IPC_RMID, nullptr); /* Linux keeps the segment while it is attached */
    if ((intptr_t)page == -1) {
        barrier_log("Warning", "cannot create a shared memory segment, so there is no barrier");
        return;
    }
    clock_gettime(CLOCK_REALTIME, &now);
    page->process = (uint64_t)now.tv_sec << 30 | (uint64_t)now.tv_nsec | 1;
    page->magic = PAGE_MAGIC;
    barrier_page = page;
}

bool barrier_is_armed(void)
{
    return barrier_page && page_mode(barrier_page->state) == PAGE_ARMED;
}

/* Several threads may wait at once, and only one of them writes each line. */
static void barrier_explain_wait(uint64_t began_at)
{
    uint64_t now = page_clock_ms(), last = logged_at;
    if (now - began_at >= FIRST_LINE_MS && (!last || now - last >= NEXT_LINE_MS) &&
        atomic_compare_exchange_strong(&logged_at, &last, now)) {
        barrier_log("Warning", MSG_COMMITS_WAIT);
    }
}

/* Disarming does not end this wait: it only concerns the groups that come later. */
static void barrier_wait(struct page *page, uint64_t end, uint64_t lifts)
{
    uint64_t began_at = page_clock_ms(), running_at = began_at;
    page->waits++;
    for (uint32_t seen = page->changes; !page_cluster_holds(page, end) && page->lifts == lifts;
         seen = page->changes) {
        if (!server_is_shutting_down()) {
            running_at = page_clock_ms();
        } else if (page_clock_ms() - running_at >= SHUTDOWN_MS) {
            barrier_end_server(
                "ending the server, because its shutdown waits for commits that the cluster has not confirmed");
        }
        barrier_explain_wait(began_at);
        syscall(SYS_futex, &page->changes, FUTEX_WAIT, seen, &(struct timespec){.tv_sec = 1});
    }
    page->blocked_at = page_clock_ms();
    if (atomic_exchange(&logged_at, 0)) {
        barrier_log("Note", page->lifts == lifts
                                ? "commits continue"
                                : "commits continue without the cluster, by an operator's order");
    }
}

void barrier_pass(uint64_t end)
{
    struct page *page = barrier_page;
    if (!barrier_is_armed() || page_cluster_holds(page, end)) {
        return;
    }
    int saved_errno = errno;
    uint64_t lifts = page->lifts;
    if (!page->waiting) {
        page->blocked_at = page_clock_ms();
    }
    /* The group is counted before the mode is read again. So a guard that disarms the barrier, and
     * then finds no waiting group, knows that none will come. */
    page->waiting++;
    if (barrier_is_armed()) {
        barrier_wait(page, end, lifts);
    }
    page->waiting--;
    errno = saved_errno;
}
