/* time.h: the three types of time, and their arithmetic.
 *
 *     struct duration    a length of time, which is never negative
 *     struct instant     a point on the monotonic clock of one process (env_now)
 *     struct wall_time   a point on the wall clock (env_wall), which an operator can set back
 *
 * They are structs with different members, so the compiler refuses to mix them with each other or
 * with a plain number. Zero means "not set" for an instant and for a wall-clock time.
 *
 * The arithmetic is that of uint64_t. A caller that cannot know which of two times is later uses
 * time_diff_or_zero, because time_diff would wrap around.
 *
 * A stored or sent format has an integer with a fixed unit. The conversions at the end of this file
 * name that unit, and round down. */
#ifndef HOLDFAST_BASE_TIME_H
#define HOLDFAST_BASE_TIME_H

#include <stdint.h>

struct duration {
    uint64_t ns;
};

struct instant {
    uint64_t monotonic_ns;
};

struct wall_time {
    uint64_t unix_us; /* microseconds since 1970 */
};

/* ---- constants ---- */

#define NANOSECONDS(n) ((struct duration){(uint64_t)(n)})
#define MICROSECONDS(n) NANOSECONDS((n) * UINT64_C(1000))
#define MILLISECONDS(n) NANOSECONDS((n) * UINT64_C(1000000))
#define SECONDS(n) NANOSECONDS((n) * UINT64_C(1000000000))

constexpr struct duration DURATION_ZERO = {};
constexpr struct duration DURATION_MAX = {UINT64_MAX};
constexpr struct instant INSTANT_NONE = {};
constexpr struct instant INSTANT_MAX = {UINT64_MAX};
constexpr struct wall_time WALL_TIME_NONE = {};
constexpr struct wall_time WALL_TIME_MAX = {UINT64_MAX};

/* ---- operations on all three types ---- */

/* These add a duration to a time of any type, or subtract it. The result has the type of `t`. */
#define time_add(t, duration) TIME_CHOOSE(t, add)(t, duration)
#define time_sub(t, duration) TIME_CHOOSE(t, sub)(t, duration)

/* These take two times of the same type. The difference is a duration. */
#define time_diff(later, earlier) TIME_CHOOSE(later, diff)(later, earlier)
#define time_diff_or_zero(later, earlier) TIME_CHOOSE(later, diff_or_zero)(later, earlier)
#define time_min(a, b) TIME_CHOOSE(a, min)(a, b)
#define time_max(a, b) TIME_CHOOSE(a, max)(a, b)
#define time_eq(a, b) (TIME_CHOOSE(a, count)(a) == TIME_CHOOSE(a, count)(b))
#define time_lt(a, b) (TIME_CHOOSE(a, count)(a) < TIME_CHOOSE(a, count)(b))
#define time_le(a, b) (TIME_CHOOSE(a, count)(a) <= TIME_CHOOSE(a, count)(b))
#define time_gt(a, b) (TIME_CHOOSE(a, count)(a) > TIME_CHOOSE(a, count)(b))
#define time_ge(a, b) (TIME_CHOOSE(a, count)(a) >= TIME_CHOOSE(a, count)(b))

#define time_is_set(t) (TIME_CHOOSE(t, count)(t) != 0)

/* ---- operations on durations ---- */

#define duration_mul(d, n) NANOSECONDS((d).ns *(n))
#define duration_div(d, n) NANOSECONDS((d).ns / (n))
/* Returns a duration from 0 to `most`, both included, which the number `random` chooses. */
#define duration_random(random, most) NANOSECONDS((random) % ((most).ns + 1))
#define duration_ratio(a, b) ((a).ns / (b).ns) /* how many whole times `b` fits into `a` */

/* These round down, for a rule that counts in whole seconds or milliseconds. */
#define duration_whole_s(d) SECONDS(duration_s(d))
#define duration_whole_ms(d) MILLISECONDS(duration_ms(d))

/* ---- conversions from and to numbers ---- */

#define duration_ns(d) (+(d).ns)
#define duration_us(d) ((d).ns / 1000)
#define duration_ms(d) ((d).ns / 1000000)
#define duration_s(d) ((d).ns / 1000000000)
#define duration_seconds(d) ((double)(d).ns / 1e9) /* with the fraction */

#define instant_ns(t) (+(t).monotonic_ns)
#define instant_ms(t) ((t).monotonic_ns / 1000000)
#define instant_from_ns(n) ((struct instant){(n)})

#define wall_time_us(t) (+(t).unix_us)
#define wall_time_ms(t) ((t).unix_us / 1000)
#define wall_time_s(t) ((t).unix_us / 1000000)
#define wall_time_from_us(n) ((struct wall_time){(n)})
#define wall_time_from_s(n) wall_time_from_us((n) * UINT64_C(1000000))

/* ---- how the operations find their type ---- */

#define TIME_CHOOSE(t, operation) \
    _Generic((t), \
        struct duration: duration_##operation, \
        struct instant: instant_##operation, \
        struct wall_time: wall_time_##operation)

/* The tests are built without optimisation, where a call for each comparison would be slow. */
#define TIME_FUNCTION [[gnu::always_inline]] static inline

/* Defines the operations for one type, whose member counts steps of `step_ns` nanoseconds. */
#define TIME_OPERATIONS(type, member, step_ns) \
    TIME_FUNCTION uint64_t type##_count(struct type t) \
    { \
        return t.member; \
    } \
    TIME_FUNCTION struct type type##_add(struct type t, struct duration d) \
    { \
        return (struct type){t.member + d.ns / step_ns}; \
    } \
    TIME_FUNCTION struct type type##_sub(struct type t, struct duration d) \
    { \
        return (struct type){t.member - d.ns / step_ns}; \
    } \
    TIME_FUNCTION struct duration type##_diff(struct type a, struct type b) \
    { \
        return NANOSECONDS((a.member - b.member) * step_ns); \
    } \
    TIME_FUNCTION struct duration type##_diff_or_zero(struct type a, struct type b) \
    { \
        return a.member > b.member ? type##_diff(a, b) : DURATION_ZERO; \
    } \
    TIME_FUNCTION struct type type##_min(struct type a, struct type b) \
    { \
        return a.member < b.member ? a : b; \
    } \
    TIME_FUNCTION struct type type##_max(struct type a, struct type b) \
    { \
        return a.member > b.member ? a : b; \
    }

TIME_OPERATIONS(duration, ns, 1)
TIME_OPERATIONS(instant, monotonic_ns, 1)
TIME_OPERATIONS(wall_time, unix_us, 1000)

#endif
