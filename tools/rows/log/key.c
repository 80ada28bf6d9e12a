/* key.c: matches rows against the option --key, such as id=42. */
#include "tools/rows/log/key.h"

#include "protocol/base/mem.h"
#include "tools/rows/log/shown.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_NOT_SEARCHED \
    "--key: %" PRIu64 " transactions could not be searched, from %s to %s: the binlog is missing the names or the values of these columns. A position, such as --key @1=42, needs no name"
/* clang-format on */

constexpr int PARTS_MAX = 32; /* columns of a key, as in MariaDB */

struct key_part {
    char *column;
    size_t position; /* of @N, from 1; 0: the column has a name */
    bool is_null;
    bool is_hex;    /* X'..': only `bytes` count */
    bool has_bytes; /* the value can be read as hexadecimal digits, as a UUID can */
    struct buf text, bytes;
    size_t at; /* the column in the present map */
};

struct row_key {
    struct run *r;
    struct key_part parts[PARTS_MAX];
    size_t n;
    const struct table_map *map;
    const struct log_txn *txn;
    struct shown value;
    bool has_seen_rows, has_seen_columns;
    uint64_t missed; /* transactions */
    struct log_txn first_missed, last_missed;
};

enum match { MATCH_NO, MATCH_UNKNOWN, MATCH_YES };

/* ---- the option ---- */

/* Reads a text between quotes, beginning after the first. Returns its end; NULL: it has none. */
static const char *read_quoted(const char *p, struct buf *text)
{
    for (; *p && (*p != '\'' || p[1] == '\''); p++) {
        if (p[0] == '\\' && (p[1] == 'n' || p[1] == 't')) {
            buf_u8(text, *++p == 'n' ? '\n' : '\t');
        } else {
            p += p[0] == '\'' || (p[0] == '\\' && p[1] == '\\');
            buf_u8(text, (uint8_t)*p);
        }
    }
    return *p ? p + 1 : nullptr;
}

[[nodiscard]] static bool read_hex(const char *p, struct buf *bytes)
{
    for (p += strncmp(p, "0x", 2) ? 0 : 2; *p; p += 2) {
        p += *p == '-';
        int high = hex_digit((uint8_t)p[0]), low = high < 0 ? -1 : hex_digit((uint8_t)p[1]);
        if (low < 0) {
            return false;
        }
        buf_u8(bytes, (uint8_t)(high << 4 | low));
    }
    return true;
}

/* Reads COLUMN=VALUE. Returns its end; NULL: it is invalid. */
static const char *read_part(const char *p, struct key_part *part)
{
    size_t n = strcspn(p, "=,");
    *part = (struct key_part){.column = mem_printf("%.*s", (int)n, p),
                              .text.max = RUN_TEXT_MAX,
                              .bytes.max = RUN_TEXT_MAX};
    if (!n || p[n] != '=') {
        return nullptr;
    }
    if (p[0] == '@' &&
        (strspn(p + 1, "0123456789") != n - 1 || !(part->position = strtoul(p + 1, nullptr, 10)))) {
        return nullptr;
    }
    p += n + 1;
    n = strcspn(p, " ,");
    if (p[0] == '_' && !strncmp(p + n, " X'", 3)) { /* _latin1 X'E9', as holdfast undo prints it */
        p += n + 1;
    }
    part->is_hex = !strncasecmp(p, "X'", 2);
    if (p[part->is_hex] == '\'') {
        p = read_quoted(p + part->is_hex + 1, &part->text);
    } else {
        n = strcspn(p, ",");
        buf_bytes(&part->text, p, n);
        part->is_null = n == 4 && !strncmp(p, "NULL", 4);
        p += n;
    }
    part->has_bytes = read_hex(buf_cstr(&part->text), &part->bytes);
    return part->is_hex && !part->has_bytes ? nullptr : p;
}

struct row_key *row_key_read(struct run *r, const char *text)
{
    struct row_key *key = MEM_NEW(struct row_key, .r = r);
    const char *p = text;
    do {
        p = read_part(p + (key->n > 0), &key->parts[key->n]);
    } while (++key->n < PARTS_MAX && p && *p == ',');
    if (!p || *p) {
        run_fail_usage(r, "--key: invalid value '%s'; examples: id=42, @1=42, shop=3,code='a,b'",
                       text);
        row_key_free(key);
        return nullptr;
    }
    return key;
}

void row_key_free(struct row_key *key)
{
    for (size_t i = 0; key && i < key->n; i++) {
        mem_free(key->parts[i].column);
        buf_free(&key->parts[i].text);
        buf_free(&key->parts[i].bytes);
    }
    if (key) {
        shown_free(&key->value);
    }
    mem_free(key);
}

/* ---- rows ---- */

bool row_key_begin(struct row_key *key, const struct table_map *map, const struct log_txn *txn)
{
    bool has_names = map->logged & TABLE_MAP_NAMES || map->is_described;
    key->map = map;
    key->txn = txn;
    for (struct key_part *part = key->parts; part < key->parts + key->n; part++) {
        if (!part->position && !has_names) {
            row_key_miss(key, txn);
            return false;
        }
        part->at = part->position ? part->position - 1 : 0;
        while (!part->position && part->at < map->n &&
               strcasecmp(map->columns[part->at].name, part->column) != 0) {
            part->at++;
        }
        if (part->at >= map->n) {
            key->has_seen_rows = true;
            return false;
        }
    }
    return key->has_seen_columns = true;
}

/* The length without the zeros at the end of a fraction: 1.5 is the same as 1.50. */
static size_t significant_length(const struct buf *text)
{
    size_t n = text->len;
    if (n && memchr(text->data, '.', n)) {
        while (text->data[n - 1] == '0') {
            n--;
        }
        n -= text->data[n - 1] == '.';
    }
    return n;
}

static bool bytes_are_equal(const struct buf *a, size_t n, const struct buf *b, size_t m)
{
    return n == m && (!n || !memcmp(a->data, b->data, n));
}

static bool part_is_value(struct key_part *part, const struct shown *value)
{
    const struct buf *text = value->kind == SHOWN_BYTES ? &value->exact : &value->text;
    if ((part->is_hex || value->kind == SHOWN_BYTES) && part->has_bytes &&
        bytes_are_equal(&part->bytes, part->bytes.len, &value->exact, value->exact.len)) {
        return true;
    }
    if (part->is_hex) {
        return false;
    }
    if (value->kind == SHOWN_DECIMAL || value->kind == SHOWN_TIME) {
        return bytes_are_equal(&part->text, significant_length(&part->text), text,
                               significant_length(text));
    }
    return bytes_are_equal(&part->text, part->text.len, text, text->len) ||
           (value->kind == SHOWN_EITHER && !strcmp(buf_cstr(&part->text), value->if_unsigned));
}

/* A column that `image` lacks is taken from `other`. */
static enum match match_image(struct row_key *key, const struct cell *image,
                              const struct cell *other)
{
    enum match match = MATCH_YES;
    for (struct key_part *part = key->parts; match && part < key->parts + key->n; part++) {
        const struct cell *cell = image[part->at].state == CELL_ABSENT ? &other[part->at]
                                                                       : &image[part->at];
        if (cell->state == CELL_ABSENT || cell->state == CELL_JSON_DIFF) {
            match = MATCH_UNKNOWN;
        } else if (cell->state == CELL_NULL || part->is_null) {
            match = cell->state == CELL_NULL && part->is_null ? match : MATCH_NO;
        } else if (!shown_read(key->r, key->map, part->at, cell, &key->value) ||
                   !part_is_value(part, &key->value)) {
            match = MATCH_NO;
        }
    }
    return match;
}

bool row_key_matches(struct row_key *key, enum rows_kind kind, const struct cell *before,
                     const struct cell *after)
{
    enum match old = kind == ROWS_INSERT ? MATCH_NO : match_image(key, before, before);
    enum match new = kind == ROWS_DELETE ? MATCH_NO : match_image(key, after, before);
    if (old == MATCH_YES || new == MATCH_YES) {
        return true;
    }
    if (old == MATCH_UNKNOWN || new == MATCH_UNKNOWN) {
        row_key_miss(key, key->txn);
    }
    return false;
}

uint64_t row_key_count(struct row_key *key, const struct table_map *map,
                       const struct log_item *item)
{
    struct rows_event rows = item->rows;
    uint64_t count = 0;
    int rv;
    if (!row_key_begin(key, map, item->txn)) {
        return 0;
    }
    struct cell *before = mem_array(2 * map->n, sizeof *before), *after = before + map->n;
    while ((rv = rows_next(&rows, map, before, after, nullptr)) > 0) {
        count += row_key_matches(key, rows.kind, before, after);
    }
    if (rv < 0) {
        row_key_miss(key, item->txn);
    }
    mem_free(before);
    return count;
}

/* ---- what was not searched ---- */

void row_key_miss(struct row_key *key, const struct log_txn *txn)
{
    if (!key->missed || log_place_compare(&txn->place, &key->last_missed.place) != 0) {
        key->first_missed = key->missed++ ? key->first_missed : *txn;
        key->last_missed = *txn;
    }
}

void row_key_report(const struct row_key *key)
{
    char first[LOG_NAME_SIZE], last[LOG_NAME_SIZE];
    if (key->missed) {
        log_txn_name(&key->first_missed, first);
        log_txn_name(&key->last_missed, last);
        report_warn(MSG_NOT_SEARCHED, key->missed, first, last);
    } else if (key->has_seen_rows && !key->has_seen_columns) {
        report_warn("--key: none of the tables that were searched has these columns");
    }
}
