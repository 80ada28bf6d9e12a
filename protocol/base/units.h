/* units.h: sizes and durations, as people write them in options and settings. */
#ifndef HOLDFAST_UNITS_H
#define HOLDFAST_UNITS_H

#include <stdint.h>

/* Each returns false if the text has another form, or the result is above INT64_MAX. */
[[nodiscard]] bool units_parse_number(const char *text, uint64_t *number); /* only digits */
/* 4096, 64K, 500M, 50G, 2T */
[[nodiscard]] bool units_parse_size(const char *text, uint64_t *bytes);
/* 60, 60s, 5m, 2h, 7d */
[[nodiscard]] bool units_parse_duration(const char *text, uint64_t *seconds);

/* A size for a sentence: "157 bytes", "4.6 KiB", "1.5 GiB". */
struct size_text {
    char text[24];
};
struct size_text units_size_text(uint64_t bytes);

/* A rough length of time: "45 s", "12 min", "30 h", "6 days". */
struct size_text units_duration_text(uint64_t seconds);

#endif
