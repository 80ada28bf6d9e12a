/* when.c: parses the times given to --since, --until and --before. */
#include "tools/rows/log/when.h"

#include "protocol/base/units.h"

#include <ctype.h>
#include <string.h>
#include <time.h>

constexpr int MINUTE = 60;
constexpr int HOUR = 3600;
constexpr int DAY = 86400;

static bool take_mark(const char **at, const char *marks)
{
    bool is_there = **at && strchr(marks, **at);
    *at += is_there;
    return is_there;
}

/* Takes at least one digit and at most `digits`. False also if the number is above `max`. */
[[nodiscard]] static bool take_number(const char **at, int digits, int max, int *number)
{
    const char *from = *at;
    for (*number = 0; *at - from < digits && isdigit((unsigned char)**at); ++*at) {
        *number = *number * 10 + (**at - '0');
    }
    return *at > from && *number <= max;
}

/* An age needs its unit: "2026" is more likely a year than a number of seconds. */
[[nodiscard]] static bool read_age(const char *text, int64_t *age)
{
    uint64_t seconds;
    if (units_parse_number(text, &seconds) || !units_parse_duration(text, &seconds)) {
        return false;
    }
    *age = (int64_t)seconds;
    return true;
}

/* *day: its first second */
[[nodiscard]] static bool take_date(const char **at, int64_t *day)
{
    int year, month, day_of_month;
    if (!take_number(at, 4, 9999, &year) || year < 1000 || !take_mark(at, "-") ||
        !take_number(at, 2, 12, &month) || !take_mark(at, "-") ||
        !take_number(at, 2, 31, &day_of_month)) {
        return false;
    }
    struct tm tm = {.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day_of_month};
    *day = timegm(&tm);
    return tm.tm_mon == month - 1; /* timegm makes March of February 30 */
}

[[nodiscard]] static bool take_clock(const char **at, int *seconds)
{
    int hour, minute, second = 0, fraction;
    if (!take_number(at, 2, 23, &hour) || !take_mark(at, ":") || !take_number(at, 2, 59, &minute) ||
        (take_mark(at, ":") && !take_number(at, 2, 59, &second)) ||
        (take_mark(at, ".") && !take_number(at, 9, INT32_MAX, &fraction))) {
        return false;
    }
    *seconds = hour * HOUR + minute * MINUTE + second;
    return true;
}

/* Reads the rest of the text: nothing, Z, UTC, +02, +0200 or +02:00. */
[[nodiscard]] static bool read_offset(const char *at, int *seconds)
{
    int hours, minutes = 0;
    take_mark(&at, " ");
    int sign = *at == '-' ? -1 : 1;
    *seconds = 0;
    if (!take_mark(&at, "+-")) {
        return !*at || !strcmp(at, "Z") || !strcmp(at, "UTC");
    }
    if (!take_number(&at, 2, 14, &hours) ||
        ((take_mark(&at, ":") || *at) && !take_number(&at, 2, 59, &minutes))) {
        return false;
    }
    *seconds = sign * (hours * HOUR + minutes * MINUTE);
    return !*at;
}

[[nodiscard]] static bool read_moment(const char *text, int64_t now, int64_t *moment)
{
    const char *at = text;
    int64_t day = 0;
    int clock = 0, offset;
    bool has_date = take_date(&at, &day);
    at = has_date ? at : text;
    bool has_clock = !has_date || (*at && isdigit((unsigned char)at[1]) && take_mark(&at, "T "));
    if ((has_clock && !take_clock(&at, &clock)) || !read_offset(at, &offset)) {
        return false;
    }
    day = has_date ? day : (now + offset) / DAY * DAY; /* today, where that offset applies */
    *moment = day + clock - offset;
    return true;
}

bool when_parse(const char *text, int64_t now, uint32_t *time)
{
    int64_t moment;
    if (read_age(text, &moment)) {
        moment = now - moment;
    } else if (!read_moment(text, now, &moment)) {
        return false;
    }
    *time = moment < 1 ? 1 : moment > UINT32_MAX ? UINT32_MAX : (uint32_t)moment;
    return true;
}
