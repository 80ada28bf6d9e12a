/* result_read.c: reads the answer of a server, packet by packet, and stores it.
 *
 * Happy path: the answer is an OK packet, or a result set: a column count, the column definitions,
 * perhaps an EOF packet, the rows, and the end. All names and values are in one text buffer, each
 * followed by a NUL. An index of cells says where they are: first the columns, then the rows one
 * after the other.
 *
 * Failure modes: the server may send an error at any time (E_PEER, E_DENIED). A packet that is not
 * valid at that point, or whose fields do not fit, is E_MALFORMED. An answer larger than the
 * maximum is E_TOOBIG. After the last two, the connection can no longer be used. */
#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/wire/result.h"

#include <string.h>
#include <strings.h>

enum state { FIRST, COLUMNS, COLUMNS_END, ROWS, COMPLETE };

/* Says where a name or value is in `text`. */
struct result_cell {
    size_t at;
    uint32_t n;
    uint8_t type; /* type of a column */
    bool null;
};

/* max bytes of an EOF packet; a longer packet that begins with 0xfe is a row */
constexpr int EOF_MAX = 8;

void result_init(struct result *r, size_t max)
{
    *r = (struct result){.text.max = max, .index.max = max};
}

void result_reset(struct result *r)
{
    buf_reset(&r->text);
    buf_reset(&r->index);
    *r = (struct result){.text = r->text, .index = r->index};
}

void result_free(struct result *r)
{
    buf_free(&r->text);
    buf_free(&r->index);
    result_init(r, r->text.max);
}

void result_save(const struct result *r, struct buf *out)
{
    buf_lenenc(out, r->ncols);
    buf_lenenc(out, r->nrows);
    buf_lenenc_bytes(out, r->text.data, r->text.len);
    buf_lenenc_bytes(out, r->index.data, r->index.len);
}

bool result_load(struct result *r, const void *data, size_t n)
{
    struct cur c = cur_of(data, n);
    size_t text_len, index_len;
    uint64_t ncols = cur_lenenc(&c), nrows = cur_lenenc(&c);
    const uint8_t *text = cur_lenenc_bytes(&c, &text_len),
                  *index = cur_lenenc_bytes(&c, &index_len);
    if (!cur_done(&c) || text_len > r->text.max || index_len > r->index.max) {
        return false;
    }
    result_reset(r);
    buf_bytes(&r->text, text, text_len);
    buf_bytes(&r->index, index, index_len);
    r->has_rows = true;
    r->state = COMPLETE;
    r->seen_cols = r->ncols = (size_t)ncols;
    r->nrows = (size_t)nrows;
    return !r->text.err && !r->index.err;
}

void result_copy(struct result *to, const struct result *from)
{
    result_free(to);
    *to = *from;
    buf_init(&to->text, from->text.max);
    buf_init(&to->index, from->index.max);
    buf_bytes(&to->text, from->text.data, from->text.len);
    buf_bytes(&to->index, from->index.data, from->index.len);
}

size_t result_size(const struct result *r)
{
    return r->text.len + r->index.len;
}

/* ---- packets ---- */

[[nodiscard]] static int result_malformed(struct errmsg *em, const char *what)
{
    return err_set(em, E_MALFORMED, "malformed result: %s", what);
}

int err_packet_parse(const struct packet *p, unsigned *code, char sqlstate[6], char *message,
                     size_t size)
{
    CHECK(size > 0);
    struct cur c = cur_of(p->data, p->len);
    uint8_t kind = cur_u8(&c);
    *code = cur_u16(&c);
    memcpy(sqlstate, "HY000", 6);
    message[0] = 0;
    if (cur_peek_u8(&c) == '#') {
        cur_skip(&c, 1);
        cur_copy(&c, sqlstate, 5);
    }
    size_t n;
    const uint8_t *text = cur_rest(&c, &n);
    if (!cur_ok(&c) || kind != 0xff) {
        return E_MALFORMED;
    }
    n = n < size - 1 ? n : size - 1;
    memcpy(message, text, n);
    message[n] = 0;
    return 0;
}

[[nodiscard]] static int result_on_error(struct result *r, const struct packet *p,
                                         struct errmsg *em)
{
    if (err_packet_parse(p, &r->code, r->sqlstate, r->message, sizeof(r->message))) {
        return result_malformed(em, "error packet");
    }
    bool denied = r->code == ER_ACCESS_DENIED || r->code == ER_DBACCESS_DENIED ||
                  r->code == ER_SPECIFIC_ACCESS_DENIED;
    r->state = COMPLETE;
    return err_set(em, denied ? E_DENIED : E_PEER, "%s (%u)", r->message, r->code);
}

/* Reads an OK packet, or the one that replaces EOF. The bytes after the warnings are for people or
 * for session tracking, and are ignored. */
[[nodiscard]] static int result_on_ok(struct result *r, const struct packet *p, struct errmsg *em)
{
    struct cur c = packet_body(p);
    uint64_t affected = cur_lenenc(&c);
    uint64_t insert_id = cur_lenenc(&c);
    r->status = cur_u16(&c);
    r->warnings = cur_u16(&c);
    if (!cur_ok(&c)) {
        return result_malformed(em, "OK packet");
    }
    r->affected = affected;
    r->insert_id = insert_id;
    r->state = COMPLETE;
    return RESULT_DONE;
}

[[nodiscard]] static int result_on_eof(struct result *r, const struct packet *p, struct errmsg *em)
{
    struct cur c = packet_body(p);
    r->warnings = cur_u16(&c);
    r->status = cur_u16(&c);
    if (!cur_done(&c)) {
        return result_malformed(em, "EOF packet");
    }
    return 0;
}

static bool is_eof(const struct packet *p)
{
    return packet_kind(p) == 0xfe && p->len <= EOF_MAX;
}

/* ---- cells ---- */

static struct result_cell *cell_at(const struct result *r, size_t i)
{
    size_t count = r->index.len / sizeof(struct result_cell);
    return i < count ? (struct result_cell *)(void *)r->index.data + i : nullptr;
}

void result_drop_rows(struct result *r)
{
    if (r->nrows) {
        r->text.len = cell_at(r, r->ncols)->at;
        r->index.len = r->ncols * sizeof(struct result_cell);
        r->nrows = 0;
    }
}

static void result_add_cell(struct result *r, const void *data, size_t n, uint8_t type, bool null)
{
    if (n > UINT32_MAX) {
        r->text.err = E_TOOBIG;
        return;
    }
    struct result_cell cell = {.at = r->text.len, .n = (uint32_t)n, .type = type, .null = null};
    if (!null) {
        buf_bytes(&r->text, data, n);
        buf_u8(&r->text, 0);
    }
    if (!r->text.err) { /* only index cells whose text was stored, so that every cell can be read */
        buf_bytes(&r->index, &cell, sizeof(cell));
    }
}

[[nodiscard]] static int result_check_size(const struct result *r, struct errmsg *em)
{
    int err = r->text.err ? r->text.err : r->index.err;
    return err ? err_set(em, err, "result larger than %zu bytes", r->text.max) : RESULT_MORE;
}

[[nodiscard]] static int result_on_column(struct result *r, uint32_t caps, const struct packet *p,
                                          struct errmsg *em)
{
    struct cur c = cur_of(p->data, p->len);
    const uint8_t *name = nullptr;
    size_t nname = 0;
    for (int field = 0; field < 6; field++) {
        /* catalog, schema, table, original table, name, original name */
        size_t n;
        const uint8_t *text = cur_lenenc_bytes(&c, &n);
        if (field == 4) {
            name = text;
            nname = n;
        }
    }
    struct cur fixed = cur_sub(&c, cur_lenenc(&c));
    cur_skip(&fixed, 6); /* character set, length */
    uint8_t type = cur_u8(&fixed);
    if (!cur_done(&c) || !cur_ok(&fixed)) {
        return result_malformed(em, "column definition");
    }
    result_add_cell(r, name, nname, type, false);
    if (++r->seen_cols == r->ncols) {
        r->state = caps & CAP_DEPRECATE_EOF ? ROWS : COLUMNS_END;
    }
    return result_check_size(r, em);
}

[[nodiscard]] static int result_on_row(struct result *r, uint32_t caps, const struct packet *p,
                                       struct errmsg *em)
{
    if (caps & CAP_DEPRECATE_EOF && packet_kind(p) == 0xfe && p->len < PACKET_FRAGMENT) {
        return result_on_ok(r, p, em);
    }
    if (!(caps & CAP_DEPRECATE_EOF) && is_eof(p)) {
        int rc = result_on_eof(r, p, em);
        r->state = COMPLETE;
        return rc ? rc : RESULT_DONE;
    }
    struct cur c = cur_of(p->data, p->len);
    for (size_t i = 0; i < r->ncols && cur_ok(&c); i++) {
        if (cur_peek_u8(&c) == 0xfb) {
            cur_skip(&c, 1);
            result_add_cell(r, nullptr, 0, 0, true);
        } else {
            size_t n;
            const uint8_t *value = cur_lenenc_bytes(&c, &n);
            if (value) {
                result_add_cell(r, value, n, 0, false);
            }
        }
    }
    if (!cur_done(&c)) {
        return result_malformed(em, "row");
    }
    int rc = result_check_size(r, em);
    r->nrows += rc == RESULT_MORE; /* count only complete rows */
    return rc;
}

[[nodiscard]] static int result_on_first(struct result *r, const struct packet *p,
                                         struct errmsg *em)
{
    if (packet_kind(p) == 0x00) {
        return result_on_ok(r, p, em);
    }
    struct cur c = cur_of(p->data, p->len);
    uint64_t n = cur_lenenc(&c);
    if (!cur_done(&c) || n == 0 || n > RESULT_COLUMNS_MAX) {
        return result_malformed(em, "column count");
    }
    r->has_rows = true;
    r->ncols = (size_t)n;
    r->state = COLUMNS;
    return RESULT_MORE;
}

int result_packet(struct result *r, uint32_t caps, const struct packet *p, struct errmsg *em)
{
    if (p->len == 0) {
        return result_malformed(em, "empty packet");
    }
    if (packet_kind(p) == 0xff && r->state != COMPLETE) {
        return result_on_error(r, p, em);
    }
    switch ((enum state)r->state) {
    case FIRST: return result_on_first(r, p, em);
    case COLUMNS: return result_on_column(r, caps, p, em);
    case COLUMNS_END:
        if (!is_eof(p)) {
            return result_malformed(em, "no EOF after the columns");
        }
        r->state = ROWS;
        return result_on_eof(r, p, em);
    case ROWS: return result_on_row(r, caps, p, em);
    case COMPLETE: break;
    }
    return result_malformed(em, "packet after its end");
}

/* ---- access ---- */

const char *result_column_name(const struct result *r, size_t col)
{
    const struct result_cell *cell = col < r->seen_cols ? cell_at(r, col) : nullptr;
    return cell ? (const char *)r->text.data + cell->at : nullptr;
}

uint8_t result_column_type(const struct result *r, size_t col)
{
    const struct result_cell *cell = col < r->seen_cols ? cell_at(r, col) : nullptr;
    return cell ? cell->type : 0;
}

int result_column(const struct result *r, const char *name)
{
    for (size_t i = 0; i < r->seen_cols; i++) {
        const char *have = result_column_name(r, i);
        if (have && strcasecmp(have, name) == 0) {
            return (int)i;
        }
    }
    return -1;
}

const char *result_value(const struct result *r, size_t row, size_t col, size_t *n)
{
    if (n) {
        *n = 0;
    }
    if (row >= r->nrows || col >= r->ncols) {
        return nullptr;
    }
    const struct result_cell *cell = cell_at(r, r->ncols * (row + 1) + col);
    if (!cell || cell->null) {
        return nullptr;
    }
    if (n) {
        *n = cell->n;
    }
    return (const char *)r->text.data + cell->at;
}

const char *result_get(const struct result *r, size_t row, const char *column)
{
    int col = result_column(r, column);
    return col < 0 ? nullptr : result_value(r, row, (size_t)col, nullptr);
}
