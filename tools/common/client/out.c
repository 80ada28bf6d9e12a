/* out.c: builds lines and JSON in a buffer.
 *
 * Text output escapes control characters, which could move the terminal's cursor. JSON output
 * replaces invalid UTF-8 by U+FFFD.
 *
 * Failure mode: the buffer is full. Its error is sticky, and out_write reports it. */
#include "tools/common/client/out.h"

#include "protocol/base/mem.h"
#include "protocol/base/text.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

/* ---- text ---- */

bool out_is_utf8(const uint8_t *text, size_t n)
{
    size_t at = 0;
    for (struct text_char c; at < n && (c = text_decode(text + at, n - at)).is_valid;) {
        at += c.length;
    }
    return at == n;
}

static void out_escape(struct buf *b, const char *text, size_t n, const char *newline,
                       const char *tab)
{
    for (size_t at = 0; at < n;) {
        size_t printable = text_printable_length(text + at, n - at);
        if (printable) {
            buf_bytes(b, text + at, printable);
        } else if (text[at] == '\n' || text[at] == '\t') {
            buf_str(b, text[at] == '\n' ? newline : tab);
        } else {
            buf_printf(b, "\\x%02x", (unsigned char)text[at]);
        }
        at += printable ? printable : 1;
    }
}

void out_plain(struct buf *b, const char *text, size_t n)
{
    out_escape(b, text, n, "\\n", "\\t");
}

void out_text(struct buf *b, const char *before, const char *text, const char *after)
{
    buf_str(b, before);
    out_plain(b, text, strlen(text));
    buf_str(b, after);
}

static void out_put_spaces(struct buf *b, size_t n)
{
    while (n--) {
        buf_u8(b, ' ');
    }
}

void out_pair(struct buf *b, unsigned indent, unsigned width, const char *title, const char *value)
{
    size_t used = strlen(title) + 1;
    out_put_spaces(b, indent);
    buf_str(b, title);
    buf_u8(b, ':');
    out_put_spaces(b, used < width ? width - used : 1);
    if (!value || !value[0]) {
        value = "-";
    }
    out_text(b, "", value, "\n");
}

void out_vertical(struct buf *b, const struct result *r)
{
    size_t width = 0;
    for (size_t i = 0; i < r->ncols; i++) {
        size_t n = strlen(result_column_name(r, i));
        width = n > width ? n : width;
    }
    for (size_t row = 0; row < r->nrows; row++) {
        buf_printf(b, "---- row %zu ----\n", row + 1);
        for (size_t i = 0; i < r->ncols; i++) {
            size_t n;
            const char *name = result_column_name(r, i), *value = result_value(r, row, i, &n);
            out_put_spaces(b, width - strlen(name));
            out_text(b, "", name, ": ");
            out_plain(b, value ? value : "NULL", value ? n : 4);
            buf_u8(b, '\n');
        }
    }
}

/* ---- JSON ---- */

static void json_quote(struct buf *b, const char *text, size_t n)
{
    const uint8_t *p = (const uint8_t *)text;
    buf_u8(b, '"');
    while (n) {
        struct text_char c = text_decode(p, n);
        if (p[0] == '"' || p[0] == '\\') {
            buf_u8(b, '\\');
            buf_u8(b, p[0]);
        } else if (p[0] == '\n') {
            buf_str(b, "\\n");
        } else if (!c.is_printable) {
            buf_printf(b, "\\u%04" PRIx32, c.code);
        } else {
            buf_bytes(b, p, c.length);
        }
        p += c.length;
        n -= c.length;
    }
    buf_u8(b, '"');
}

/* Writes what comes before a value: a comma, a new line with its indentation, and the key. */
static void json_key(struct json *j, const char *key)
{
    if (j->is_line) {
        buf_str(j->b, j->first ? "" : ", ");
    } else if (j->depth) {
        buf_str(j->b, j->first ? "\n" : ",\n");
        out_put_spaces(j->b, (size_t)j->depth * 2);
    }
    j->first = false;
    if (key) {
        json_quote(j->b, key, strlen(key));
        buf_str(j->b, ": ");
    }
}

void json_open(struct json *j, const char *key, char bracket)
{
    json_key(j, key);
    buf_u8(j->b, (uint8_t)bracket);
    j->depth++;
    j->first = true;
}

void json_close(struct json *j, char bracket)
{
    bool empty = j->first;
    j->depth--;
    if (!empty && !j->is_line) {
        buf_u8(j->b, '\n');
        out_put_spaces(j->b, (size_t)j->depth * 2);
    }
    buf_u8(j->b, (uint8_t)bracket);
    j->first = false;
}

struct json json_begin(struct buf *b, char bracket)
{
    struct json j = {.b = b, .first = true};
    json_open(&j, nullptr, bracket);
    return j;
}

struct json json_begin_line(struct buf *b)
{
    struct json j = {.b = b, .first = true, .is_line = true};
    json_open(&j, nullptr, '{');
    return j;
}

void json_end(struct json *j, char bracket)
{
    json_close(j, bracket);
    buf_u8(j->b, '\n');
}

void json_text(struct json *j, const char *key, const char *value, size_t n)
{
    json_key(j, key);
    if (value) {
        json_quote(j->b, value, n);
    } else {
        buf_str(j->b, "null");
    }
}

void json_u64(struct json *j, const char *key, uint64_t value)
{
    json_key(j, key);
    buf_printf(j->b, "%" PRIu64, value);
}

void json_raw(struct json *j, const char *key, const char *number)
{
    json_key(j, key);
    buf_str(j->b, number);
}

void json_str(struct json *j, const char *key, const char *value)
{
    json_text(j, key, value, value ? strlen(value) : 0);
}

void json_bool(struct json *j, const char *key, bool value)
{
    json_key(j, key);
    buf_str(j->b, value ? "true" : "false");
}

/* Is the text a JSON number? Its only sign is '-', it has no leading zero, and digits on both sides
 * of a point. */
static bool json_is_number(const char *text)
{
    text += *text == '-';
    size_t n = strspn(text, "0123456789");
    if (n == 0 || n > 20 || (text[0] == '0' && n > 1)) {
        return false;
    }
    text += n;
    n = *text == '.' ? strspn(text + 1, "0123456789") : 0;
    return n ? !text[1 + n] : !*text;
}

/* Is this one of the columns that contain only yes and no? */
static bool json_is_yes_no_column(const char *key)
{
    static const char *const keys[] = {
        "acknowledged", "candidate", "known",           "lag_exact",     "locked",    "refused",
        "require_ssl",  "running",   "scheduler",       "self",          "stops_old", "unpack",
        "relay",        "in_use",    "reaches_present", "extra_accounts"};
    size_t i = 0;
    while (i < sizeof keys / sizeof *keys && (!key || strcmp(key, keys[i]))) {
        i++;
    }
    return i < sizeof keys / sizeof *keys;
}

void json_number(struct json *j, const char *key, const char *digits)
{
    if (digits && json_is_number(digits)) {
        json_key(j, key);
        buf_str(j->b, digits);
    } else {
        json_str(j, key, digits && digits[0] ? digits : nullptr);
    }
}

/* Does this column contain numbers? */
static bool json_is_number_column(const struct result *r, size_t column)
{
    switch (result_column_type(r, column)) {
    case TYPE_TINY:
    case TYPE_SHORT:
    case TYPE_LONG:
    case TYPE_INT24:
    case TYPE_LONGLONG:
    case TYPE_DOUBLE: return true;
    default: return false;
    }
}

void json_cell(struct json *j, const char *key, const struct result *r, size_t row, size_t column)
{
    size_t n = 0;
    const char *value = result_value(r, row, column, &n);
    if (json_is_number_column(r, column)) {
        json_number(j, key, value);
    } else if (value && json_is_yes_no_column(key)) {
        json_bool(j, key, !strcmp(value, "yes"));
    } else {
        json_text(j, key, value, n);
    }
}

/* Returns the JSON name of a result column. Columns have MySQL's names or short ones (log_name,
 * lag). In JSON all commands use the same names, which include the unit (file, lag_entries). */
static const char *json_field_of_column(const char *column)
{
    static const char *const names[][2] = {{"log_name", "file"},
                                           {"file_size", "size"},
                                           {"pos", "position"},
                                           {"end_log_pos", "end_position"},
                                           {"event_type", "type"},
                                           {"what", "text"},
                                           {"node", "node_id"},
                                           {"applied", "applied_index"},
                                           {"lag", "lag_entries"},
                                           {"seen", "seen_seconds_ago"},
                                           {"fenced_until", "fenced_until_unix_time"},
                                           {"hold_max", "hold_max_bytes"}};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(column, names[i][0]) == 0) {
            return names[i][1];
        }
    }
    return column;
}

void json_row(struct json *j, const char *key, const struct result *r, size_t row)
{
    json_open(j, key, '{');
    for (size_t i = 0; i < r->ncols; i++) {
        LOCAL_STR(name) = mem_str(result_column_name(r, i));
        for (char *c = name; *c; c++) {
            *c = (char)(*c == ' ' ? '_' : tolower((unsigned char)*c));
        }
        json_cell(j, json_field_of_column(name), r, row, i);
    }
    json_close(j, '}');
}

void json_rows(struct json *j, const char *key, const struct result *r)
{
    json_open(j, key, '[');
    for (size_t row = 0; row < r->nrows; row++) {
        json_row(j, nullptr, r, row);
    }
    json_close(j, ']');
}

void out_json_rows(struct buf *b, const struct result *r)
{
    struct json j = {.b = b, .first = true};
    json_rows(&j, nullptr, r);
    buf_u8(b, '\n');
}

/* ---- writing ---- */

int out_write(int fd, struct buf *b, struct errmsg *em)
{
    if (b->err) {
        return err_set(em, b->err, "cannot print: %s", err_text(b->err));
    }
    while (b->len) {
        ssize_t n = write(fd, b->data, b->len);
        if (n > 0) {
            buf_consume(b, (size_t)n);
        } else if (n < 0 && errno == EPIPE) {
            return 0;
        } else if (n < 0 && errno != EINTR) {
            return err_errno(em, errno, "cannot print");
        }
    }
    return 0;
}

int out_print(int fd, struct buf *b, struct errmsg *em)
{
    LOCAL_BUF(plain, SIZE_MAX);
    plain.err = b->err;
    out_escape(&plain, (const char *)b->data, b->len, "\n", "\t");
    int rv = out_write(fd, &plain, em);
    if (!rv && !plain.len) {
        buf_reset(b);
    }
    return rv;
}
