/* value.c: numbers, times and texts; see value.h. JSON is in value_json.c.
 *
 * Integers and the old time formats are little endian. The types that came later are big endian,
 * and use an offset in place of a sign, so that their bytes sort as their values do. */
#include "protocol/binlog/value_impl.h"

#include "protocol/binlog/deflated.h"
#include "protocol/wire/packet.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const uint32_t powers_of_ten[] = {1,      10,      100,      1000,      10000,
                                         100000, 1000000, 10000000, 100000000, 1000000000};

static uint64_t read_big_endian(struct cur *c, size_t size)
{
    uint64_t number = 0;
    while (size--) {
        number = number << 8 | cur_u8(c);
    }
    return number;
}

/* ---- numbers ---- */

/* Appends `before` unless it is 0, and the number with at least `width` digits (up to 20). */
static void put_digits(struct buf *out, char before, uint64_t number, unsigned width)
{
    char text[21], *end = text + sizeof text, *p = end;
    do {
        *--p = (char)('0' + number % 10);
        number /= 10;
    } while (number || end - p < (ptrdiff_t)width);
    if (before) {
        *--p = before;
    }
    buf_bytes(out, p, (size_t)(end - p));
}

void value_put_unsigned(struct buf *out, uint64_t number)
{
    put_digits(out, 0, number, 1);
}

void value_put_signed(struct buf *out, uint64_t bits, size_t size)
{
    uint64_t sign = (uint64_t)1 << (8 * size - 1);
    put_digits(out, bits & sign ? '-' : 0, bits & sign ? sign - (bits & (sign - 1)) : bits, 1);
}

/* The digits are in groups of nine, counted from the point. The first bit is inverted, and in a
 * negative number all bits are inverted once more. */
bool value_put_decimal(struct buf *out, struct cur *c, unsigned digits, unsigned scale)
{
    size_t size = decimal_size(digits, scale);
    uint8_t bytes[DECIMAL_DIGITS_MAX] = {}, any = 0;
    cur_copy(c, bytes, size);
    uint8_t inverted = bytes[0] & 0x80 ? 0 : 0xff;
    bytes[0] ^= 0x80;
    for (size_t i = 0; i < size; i++) {
        any |= bytes[i] ^= inverted;
    }
    buf_str(out, inverted && any ? "-" : "");

    struct cur groups = cur_of(bytes, size);
    bool is_valid = size > 0, has_begun = false;
    for (unsigned left = digits - scale, n; is_valid && left; left -= n) {
        n = left % 9 ? left % 9 : 9;
        uint64_t group = read_big_endian(&groups, decimal_size(n, 0));
        is_valid = group < powers_of_ten[n];
        if (has_begun || group) {
            put_digits(out, 0, group, has_begun ? n : 1);
            has_begun = true;
        }
    }
    buf_str(out, has_begun ? "" : "0");
    for (unsigned left = scale, n; is_valid && left; left -= n) {
        n = left < 9 ? left : 9;
        uint64_t group = read_big_endian(&groups, decimal_size(n, 0));
        is_valid = group < powers_of_ten[n];
        put_digits(out, left == scale ? '.' : 0, group, n);
    }
    return is_valid;
}

static double read_real(struct cur *c, bool is_float)
{
    union {
        uint32_t bits;
        float number;
    } small = {is_float ? cur_u32(c) : 0};
    union {
        uint64_t bits;
        double number;
    } large = {is_float ? 0 : cur_u64(c)};
    return is_float ? (double)small.number : large.number;
}

/* the number digits * 10^exponent */
struct scientific {
    unsigned long long digits;
    int exponent;
};

static bool reads_back(struct scientific s, double number, bool is_float)
{
    char text[40];
    snprintf(text, sizeof text, "%llue%d", s.digits, s.exponent);
    return (is_float ? (double)strtof(text, nullptr) : strtod(text, nullptr)) == number;
}

/* `number` is above 0. */
static struct scientific find_shortest(double number, bool is_float)
{
    struct scientific s;
    /* Fewer digits than the type always holds need no try of their own: they show as zeros. */
    int n = number < (is_float ? (double)FLT_MIN : DBL_MIN) ? 1 : is_float ? FLT_DIG : DBL_DIG;
    for (;; n++) {
        char text[40], *p = text;
        snprintf(text, sizeof text, "%.*e", n - 1, number);
        for (s.digits = 0; *p != 'e'; p++) {
            s.digits = *p >= '0' ? s.digits * 10 + (unsigned)(*p - '0') : s.digits;
        }
        s.exponent = (int)strtol(p + 1, nullptr, 10) - (n - 1);
        if (n == DBL_DECIMAL_DIG || reads_back(s, number, is_float)) {
            break;
        }
        /* Above a power of two the gaps are twice as wide as below it. So the nearest text may
         * fail where the next higher one does not. */
        s.digits++;
        if (reads_back(s, number, is_float)) {
            break;
        }
    }
    for (; s.digits % 10 == 0; s.digits /= 10) {
        s.exponent++;
    }
    return s;
}

bool value_put_shortest(struct buf *out, struct cur *c, bool is_float)
{
    static const char zeros[] = "000000000000000";
    double number = read_real(c, is_float);
    char digits[24];
    if (!isfinite(number)) {
        return false;
    }
    buf_str(out, signbit(number) ? "-" : "");
    if (number == 0) {
        buf_u8(out, '0');
        return true;
    }
    struct scientific s = find_shortest(number < 0 ? -number : number, is_float);
    int n = snprintf(digits, sizeof digits, "%llu", s.digits), point = n + s.exponent;
    if (point <= -DBL_DIG || (point > DBL_DIG && point >= n)) {
        buf_printf(out, "%c%s%se%d", digits[0], n > 1 ? "." : "", digits + 1, point - 1);
    } else if (point <= 0) {
        buf_printf(out, "0.%.*s%s", -point, zeros, digits);
    } else if (point < n) {
        buf_printf(out, "%.*s.%s", point, digits, digits + point);
    } else {
        buf_printf(out, "%s%.*s", digits, point - n, zeros);
    }
    return true;
}

/* ---- dates and times ---- */

struct moment {
    uint64_t year, month, day, hour, minute, second, microseconds;
};

[[nodiscard]] static bool put_moment(struct buf *out, uint8_t type, struct moment m,
                                     unsigned digits)
{
    if (type != TYPE_TIME) {
        put_digits(out, 0, m.year, 4);
        put_digits(out, '-', m.month, 2);
        put_digits(out, '-', m.day, 2);
    }
    if (type != TYPE_DATE) {
        put_digits(out, type == TYPE_TIME ? 0 : ' ', m.hour, 2);
        put_digits(out, ':', m.minute, 2);
        put_digits(out, ':', m.second, 2);
    }
    if (type != TYPE_DATE && digits) {
        put_digits(out, '.', m.microseconds / powers_of_ten[6 - digits], digits);
    }
    return m.year <= 9999 && m.month <= 12 && m.day <= 31 &&
           m.hour <= (type == TYPE_TIME ? 838 : 23) && m.minute < 60 && m.second < 60 &&
           m.microseconds < 1000000;
}

bool value_put_packed_time(struct buf *out, uint8_t type, uint64_t packed, uint64_t microseconds,
                           unsigned digits)
{
    struct moment m = {.hour = packed >> 12,
                       .minute = packed >> 6 & 63,
                       .second = packed & 63,
                       .microseconds = microseconds};
    if (type != TYPE_TIME) {
        m.year = (packed >> 22) / 13;
        m.month = (packed >> 22) % 13;
        m.day = packed >> 17 & 31;
        m.hour &= 31;
    }
    return put_moment(out, type, m, digits);
}

/* Removes the lowest digit of a number in the given base, and returns it. */
static uint64_t take_digit(uint64_t *number, uint64_t base)
{
    uint64_t digit = *number % base;
    *number /= base;
    return digit;
}

static bool is_leap_year(uint64_t year)
{
    return year % 4 == 0 && year != 2100; /* a TIMESTAMP ends in 2106 */
}

[[nodiscard]] static bool put_timestamp(struct buf *out, uint64_t time, uint64_t microseconds,
                                        unsigned digits)
{
    static const uint8_t month_days[] = {0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    struct moment m = {.microseconds = microseconds};
    if (time || microseconds) { /* otherwise it is 0000-00-00 */
        unsigned days;
        m.second = take_digit(&time, 60);
        m.minute = take_digit(&time, 60);
        m.hour = take_digit(&time, 24);
        for (m.year = 1970; time >= (days = 365u + is_leap_year(m.year)); m.year++) {
            time -= days;
        }
        for (m.month = 1;
             time >= (days = month_days[m.month] + (m.month == 2 && is_leap_year(m.year) ? 1u : 0));
             m.month++) {
            time -= days;
        }
        m.day = time + 1;
    }
    return put_moment(out, TYPE_DATETIME, m, digits);
}

/* Appends the sign of a TIME that is stored with `zero` added. Returns it without the sign. */
static uint64_t put_time_sign(struct buf *out, uint64_t stored, uint64_t zero)
{
    buf_str(out, stored < zero ? "-" : "");
    return stored < zero ? zero - stored : stored - zero;
}

/* The formats since MySQL 5.6. The fraction has one byte for every two digits. */
[[nodiscard]] static bool put_time(struct buf *out, struct cur *c, uint8_t type, unsigned digits)
{
    unsigned size = (digits + 1) / 2, unit = powers_of_ten[6 - 2 * size];
    if (type == TYPE_TIME2) {
        uint64_t time = put_time_sign(out, read_big_endian(c, 3 + size),
                                      (uint64_t)0x800000 << 8 * size);
        uint64_t fraction = take_digit(&time, 1u << 8 * size);
        return value_put_packed_time(out, TYPE_TIME, time, fraction * unit, digits);
    }
    uint64_t time = read_big_endian(c, type == TYPE_DATETIME2 ? 5 : 4);
    uint64_t microseconds = read_big_endian(c, size) * unit;
    return type == TYPE_DATETIME2 ? value_put_packed_time(out, TYPE_DATETIME, time ^ 0x8000000000,
                                                          microseconds, digits)
                                  : put_timestamp(out, time, microseconds, digits);
}

/* The formats before MySQL 5.6: seconds since 1970, or the decimal number YYYYMMDDhhmmss. */
[[nodiscard]] static bool put_old_time(struct buf *out, struct cur *c, uint8_t type)
{
    struct moment m = {.microseconds = 0};
    if (type == TYPE_TIMESTAMP) {
        return put_timestamp(out, cur_u32(c), 0, 0);
    }
    uint64_t time = type == TYPE_TIME ? put_time_sign(out, cur_u24(c) ^ 0x800000, 0x800000)
                                      : cur_u64(c);
    m.second = take_digit(&time, 100);
    m.minute = take_digit(&time, 100);
    m.hour = take_digit(&time, type == TYPE_TIME ? 1000 : 100);
    m.day = take_digit(&time, 100);
    m.month = take_digit(&time, 100);
    m.year = time;
    return put_moment(out, type, m, 0);
}

/* The formats of MariaDB 5.3 with a fraction. They count in units of the last digit. */
[[nodiscard]] static bool put_old_fraction_time(struct buf *out, struct cur *c, uint8_t type,
                                                unsigned digits)
{
    const uint64_t seconds_in_839_hours = 839 * 3600, unit = powers_of_ten[6 - digits];
    struct moment m;
    uint64_t time = read_big_endian(c, type == TYPE_TIMESTAMP ? 4 : cur_left(c));
    if (type == TYPE_TIMESTAMP) {
        return put_timestamp(out, time, read_big_endian(c, cur_left(c)) * unit, digits);
    }
    if (type == TYPE_TIME) {
        time = put_time_sign(out, time, seconds_in_839_hours * powers_of_ten[digits]);
    }
    m.microseconds = take_digit(&time, powers_of_ten[digits]) * unit;
    m.second = take_digit(&time, 60);
    m.minute = take_digit(&time, 60);
    m.hour = take_digit(&time, type == TYPE_TIME ? UINT64_MAX : 24);
    m.day = take_digit(&time, 32);
    m.month = take_digit(&time, 13);
    m.year = time;
    return put_moment(out, type, m, digits);
}

/* ---- all types ---- */

[[nodiscard]] static bool put_string(struct buf *out, struct cur *c,
                                     const struct table_map_column *column)
{
    size_t n;
    /* The first byte of a COMPRESSED value is 0 if the rest was not worth compressing. */
    if (column->is_compressed && cur_peek_u8(c) != 0) {
        return deflated_unpack(cur_sub(c, cur_left(c)), out, nullptr) == 0;
    }
    cur_skip(c, column->is_compressed && cur_left(c));
    const uint8_t *bytes = cur_rest(c, &n);
    buf_bytes(out, bytes, n);
    if (column->type == TYPE_STRING && !column->collation[0] && n < column->size) {
        buf_zero(out, column->size - n);
    }
    return true;
}

[[nodiscard]] static bool put_value(struct buf *out, struct cur *c,
                                    const struct table_map_column *column)
{
    size_t size = column->fixed_size;
    switch (column->type) {
    case TYPE_TINY:
    case TYPE_SHORT:
    case TYPE_INT24:
    case TYPE_LONG:
    case TYPE_LONGLONG:
        if (!column->is_unsigned) {
            value_put_signed(out, cur_le(c, size), size);
            return true;
        }
        /* fall through */
    case TYPE_ENUM:
    case TYPE_SET: value_put_unsigned(out, cur_le(c, size)); return true;
    case TYPE_BIT: value_put_unsigned(out, read_big_endian(c, size)); return true;
    case TYPE_YEAR: {
        uint8_t year = cur_u8(c);
        value_put_unsigned(out, year ? 1900u + year : 0);
        return true;
    }
    case TYPE_NEWDECIMAL: return value_put_decimal(out, c, column->size & 0xff, column->size >> 8);
    case TYPE_FLOAT:
    case TYPE_DOUBLE:
        buf_printf(out, "%.17g", read_real(c, column->type == TYPE_FLOAT));
        return true;
    case TYPE_DATE: {
        uint32_t date = cur_u24(c);
        struct moment m = {.year = date >> 9, .month = date >> 5 & 15, .day = date & 31};
        return put_moment(out, TYPE_DATE, m, 0);
    }
    case TYPE_TIME2:
    case TYPE_DATETIME2:
    case TYPE_TIMESTAMP2: return put_time(out, c, column->type, column->size);
    case TYPE_TIME:
    case TYPE_DATETIME:
    case TYPE_TIMESTAMP:
        return column->size ? put_old_fraction_time(out, c, column->type, column->size)
                            : put_old_time(out, c, column->type);
    case TYPE_JSON: return value_put_json(out, c, column->has_old_json_text);
    default: return put_string(out, c, column);
    }
}

[[nodiscard]] static int judge_value(bool is_valid, const struct table_map_column *column,
                                     const struct buf *out, struct errmsg *em)
{
    return out->err   ? err_set(em, E_TOOBIG, "the value is too large")
           : is_valid ? 0
                      : err_set(em, E_MALFORMED, "invalid value for column type %u", column->type);
}

int value_exact(const struct table_map_column *column, const struct cell *cell, struct buf *out,
                struct errmsg *em)
{
    struct cur c = cur_of(cell->value.data, cell->value.len);
    return judge_value(put_value(out, &c, column) && cur_done(&c), column, out, em);
}

int value_shortest(const struct table_map_column *column, const struct cell *cell, struct buf *out,
                   struct errmsg *em)
{
    struct cur c = cur_of(cell->value.data, cell->value.len);
    bool is_valid = value_put_shortest(out, &c, column->type == TYPE_FLOAT) && cur_done(&c);
    return judge_value(is_valid, column, out, em);
}
