/* page.h: the memory that the barrier in a database server shares with the guard.
 *
 * The page is a System V segment, which only the server's user can attach. The guard finds it by
 * the process that has created it. Unlike a mapped file, it never waits for a disk, and it vanishes
 * with the server, so no start inherits the state of an earlier one.
 *
 * A server keeps its library until it restarts, whereas the guard is replaced by each upgrade. So
 * new members are appended, and the meaning of the existing ones never changes. */
#ifndef HOLDFAST_TOOLS_BARRIER_PAGE_H
#define HOLDFAST_TOOLS_BARRIER_PAGE_H

#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PAGE_MAGIC UINT64_C(0x31726569727261) /* "arrier1" */

constexpr int PAGE_BYTES = 4096;
constexpr int PAGE_OFFSET_BITS = 40; /* of a position; the other bits have the number of its file */

enum page_mode : uint32_t {
    PAGE_DISARMED,
    PAGE_ARMED,
    PAGE_LIFTED /* disarmed without the cluster's order */
};

struct page {
    /* Only the server writes these. */
    _Atomic uint64_t magic;
    uint64_t process;            /* distinguishes this start of the server from all others */
    _Atomic uint64_t written;    /* the position at which the newest group ends */
    _Atomic uint64_t waits;      /* the number of groups that have had to wait */
    _Atomic uint64_t blocked_at; /* page_clock_ms when a wait last began or ended */
    _Atomic uint32_t waiting;    /* the number of groups that are waiting now */

    /* The guard writes these. */
    _Atomic uint32_t changes; /* a futex, which is raised after each change of the following */
    _Atomic uint64_t state;   /* see page_state */
    _Atomic uint64_t lifts;   /* raising this frees the waiting groups without the cluster */
    _Atomic uint64_t era;     /* of `held` */
    _Atomic uint64_t held;    /* the cluster holds the binlog up to here; 0: that is unknown */
    /* The server sets this when its binlog was reset, which makes `held` void. The guard clears it
     * when the cluster has begun a later era. */
    _Atomic bool is_reset;
};

/* `order` is the number of the last order of the cluster that the guard has carried out. */
static inline uint64_t page_state(uint32_t order, enum page_mode mode)
{
    return (uint64_t)order << 32 | mode;
}

static inline enum page_mode page_mode(uint64_t state)
{
    return (enum page_mode)(uint32_t)state;
}

/* Packs a binlog position into one integer: the file's number, such as 42 for "bin.000042", in the
 * high bits, and the offset in the low bits.
 *
 * The digits are parsed by hand. If the barrier called strtoull() and were built with glibc 2.38
 * or later, a database server that uses an older glibc could not load it, and would not start. */
static inline uint64_t page_position(const char *file, uint64_t offset)
{
    const char *dot = strrchr(file, '.');
    uint64_t number = 0;
    for (const char *digit = dot ? dot + 1 : ""; *digit >= '0' && *digit <= '9'; digit++) {
        number = number * 10 + (uint64_t)(*digit - '0');
    }
    return number << PAGE_OFFSET_BITS | offset;
}

/* A position has only the low bits of a large file number, so the comparison allows for a wrap. */
static inline bool page_reaches(uint64_t position, uint64_t other)
{
    return position && (int64_t)(position - other) >= 0;
}

static inline bool page_cluster_holds(const struct page *page, uint64_t position)
{
    return !page->is_reset && page_reaches(page->held, position);
}

static inline uint64_t page_clock_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

#endif
