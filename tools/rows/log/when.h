/* when.h: the times that users give to --since, --until and --before. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_WHEN_H
#define HOLDFAST_TOOLS_ROWS_LOG_WHEN_H

#include <stdint.h>

#define WHEN_FORMS \
    "an age (90s, 10m, 2h, 7d), a date (2026-11-21), a time of today (14:03, 14:03:07), or both " \
    "(2026-11-21T14:03); in UTC, unless an offset follows (14:03+02:00)"

/* `now` and *time are seconds since 1970; *time is at least 1. False: the text has none of the
 * WHEN_FORMS. */
[[nodiscard]] bool when_parse(const char *text, int64_t now, uint32_t *time);

#endif
