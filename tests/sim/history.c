/* history.c: writes the binlog files of a simulated source. See history.h.
 *
 * An event is built in the buffer of its file: a header with size 0, the body and a checksum. Then
 * its size, end position and CRC are filled in. Transactions look like real ones wherever a reader
 * looks: GTID events with the right length, BEGIN ... XID (or MariaDB's groups), and rows events of
 * any size. */
#include "tests/sim/history.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

/* Event flags; the place of the flags in the header; sizes in bytes. */
constexpr int IN_USE = 1;
constexpr int SUPPRESS_USE = 8;
constexpr int IGNORABLE = 0x80;
constexpr int FLAGS_OFFSET = 17;
constexpr int GTID_POST_HEADER = 42;
constexpr int ROWS_CHUNK = 8192;

/* Lengths of the post-headers, as in the format description. */
static const uint8_t mysql_lengths[] = {
    0x00, 0x0d, 0x00, 0x08, 0x00, 0x00, 0x00, 0x00, 0x04, 0x00, 0x04, 0x00, 0x00, 0x00,
    0x63, 0x00, 0x04, 0x1a, 0x08, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00,
    0x00, 0x0a, 0x0a, 0x0a, 0x2a, 0x2a, 0x00, 0x12, 0x34, 0x00, 0x0a, 0x28, 0x00, 0x00};

/* MariaDB has 171 of these. The others are zeros, except for the last eleven. */
static const uint8_t mariadb_lengths[] = {
    0x38, 0x0d, 0x00, 0x08, 0x00, 0x12, 0x00, 0x04, 0x04, 0x04, 0x04, 0x12, 0x00, 0x00,
    0xe4, 0x00, 0x04, 0x1a, 0x08, 0x00, 0x00, 0x00, 0x08, 0x08, 0x08, 0x02, 0x00, 0x00,
    0x00, 0x0a, 0x0a, 0x0a, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x0a, 0x0a, 0x0a};
static const uint8_t mariadb_last[] = {0x04, 0x13, 0x04, 0x00, 0x0d, 0x08,
                                       0x08, 0x08, 0x0a, 0x0a, 0x0a};
constexpr int MARIADB_LENGTHS = 171;

/* ---- events ---- */

static struct buf *history_out(struct history *h)
{
    return &h->files[h->n_files - 1]->bytes;
}

static size_t history_begin_event(struct history *h, enum event_type type, struct wall_time wall,
                                  uint16_t flags)
{
    struct buf *out = history_out(h);
    size_t at = out->len;
    buf_u32(out, (uint32_t)(wall_time_s(wall)));
    buf_u8(out, type);
    buf_u32(out, h->server_id);
    buf_u32(out, 0);
    buf_u32(out, 0);
    buf_u16(out, flags);
    return at;
}

static void history_end_event(struct history *h, size_t at)
{
    struct buf *out = history_out(h);
    buf_zero(out, EVENT_CRC_SIZE);
    CHECK(!out->err);
    buf_put_u32(out, at + 9, (uint32_t)(out->len - at));
    buf_put_u32(out, at + 13, (uint32_t)out->len);
    event_crc_set(out->data + at, out->len - at);
}

static void history_put_format(struct history *h, struct wall_time wall, bool restart)
{
    struct buf *out = history_out(h);
    char version[50] = {};
    size_t at = history_begin_event(h, EVENT_FORMAT_DESCRIPTION, wall, 0);
    snprintf(version, sizeof version, "%s", h->version);
    buf_u16(out, 4);
    buf_bytes(out, version, sizeof version);
    buf_u32(out, restart ? (uint32_t)(wall_time_s(wall)) : 0);
    buf_u8(out, EVENT_HEADER_SIZE);
    if (h->flavour == FLAVOUR_MYSQL) {
        buf_bytes(out, mysql_lengths, sizeof mysql_lengths);
    } else {
        buf_bytes(out, mariadb_lengths, sizeof mariadb_lengths);
        buf_zero(out, MARIADB_LENGTHS - sizeof mariadb_lengths - sizeof mariadb_last);
        buf_bytes(out, mariadb_last, sizeof mariadb_last);
    }
    buf_u8(out, CHECKSUM_CRC32);
    history_end_event(h, at);
    out->data[at + FLAGS_OFFSET] |= IN_USE; /* this flag is not part of the checksum */
}

static void history_clear_in_use(struct history *h)
{
    history_out(h)->data[EVENT_MAGIC_SIZE + FLAGS_OFFSET] &= (uint8_t)~IN_USE;
}

static void history_put_query(struct history *h, struct wall_time wall, uint16_t flags,
                              const char *text)
{
    static const uint8_t vars[] = {0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x20, 0x00, 0xa0,
                                   0x45, 0x00, 0x00, 0x00, 0x00, 0x06, 0x03, 's',  't',
                                   'd',  0x04, 0xff, 0x00, 0xff, 0x00, 0xff, 0x00};
    struct buf *out = history_out(h);
    size_t at = history_begin_event(h, EVENT_QUERY, wall, flags);
    buf_u32(out, 23);
    buf_u32(out, 0);
    buf_u8(out, 1);
    buf_u16(out, 0);
    buf_u16(out, sizeof vars);
    buf_bytes(out, vars, sizeof vars);
    buf_str_nul(out, "s");
    buf_str(out, text);
    history_end_event(h, at);
}

static void history_put_table_map(struct history *h, struct wall_time wall)
{
    struct buf *out = history_out(h);
    size_t at = history_begin_event(h, EVENT_TABLE_MAP, wall, 0);
    buf_u48(out, h->next_table);
    buf_u16(out, 1);
    buf_u8(out, 1);
    buf_str_nul(out, "s");
    buf_u8(out, 1);
    buf_str_nul(out, "t");
    buf_lenenc(out, 2);
    buf_bytes(out, "\x03\xfc", 2); /* INT, LONGBLOB */
    buf_lenenc(out, 1);
    buf_u8(out, 4);
    buf_u8(out, 2);
    history_end_event(h, at);
}

static void history_put_rows(struct history *h, struct wall_time wall, size_t bytes, bool last)
{
    struct buf *out = history_out(h);
    bool mysql = h->flavour == FLAVOUR_MYSQL;
    size_t at = history_begin_event(h, mysql ? EVENT_WRITE_ROWS : EVENT_WRITE_ROWS_V1, wall, 0);
    buf_u48(out, h->next_table);
    buf_u16(out, last ? 1 : 0);
    if (mysql) {
        buf_u16(out, 2);
    }
    buf_lenenc(out, 2);
    buf_u8(out, 3);
    buf_u8(out, 0);
    buf_u32(out, (uint32_t)h->next_xid);
    buf_u32(out, (uint32_t)bytes);
    uint8_t *data = buf_extend(out, bytes);
    CHECK(data);
    /* the rest repeats the same bytes, so that it can be compressed */
    size_t fresh = bytes > 64 && rng_chance(&h->rng, 50) ? bytes / 8 : bytes;
    rng_bytes(&h->rng, data, fresh);
    for (size_t i = fresh; i < bytes; i++) {
        data[i] = data[i - fresh];
    }
    history_end_event(h, at);
}

static void history_put_xid(struct history *h, struct wall_time wall)
{
    size_t at = history_begin_event(h, EVENT_XID, wall, 0);
    buf_u64(history_out(h), ++h->next_xid);
    history_end_event(h, at);
}

static void history_put_encryption(struct history *h, struct wall_time wall)
{
    size_t at = history_begin_event(h, EVENT_START_ENCRYPTION, wall, IGNORABLE);
    buf_u8(history_out(h), 1);
    buf_u32(history_out(h), 1);
    rng_bytes(&h->rng, buf_extend(history_out(h), 12), 12);
    history_end_event(h, at);
}

/* ---- files ---- */

static void history_free_file(struct history_file *f)
{
    buf_free(&f->bytes);
    gtid_set_free(f->before);
    gtid_set_free(f->said);
    mem_free(f);
}

/* Writes the GTID set at the beginning of a file. When MySQL begins a file, it does not wait for
 * transactions without an XID. So the last transaction of the previous file may be missing in the
 * set. */
static void history_put_gtids(struct history *h, bool restart)
{
    const struct history_txn *last = h->n_txns ? &h->txns[h->n_txns - 1] : nullptr;
    struct gtid_set *said = gtid_set_copy(h->logged);
    if (h->flavour == FLAVOUR_MYSQL && !restart && h->n_files % 3 == 0 && last &&
        last->file + 2 == h->n_files) {
        struct gtid_set *one = gtid_set_new(FLAVOUR_MYSQL);
        CHECK(gtid_set_add(one, &last->gtid) == 0 && gtid_set_subtract(said, one) == 0);
        gtid_set_free(one);
    }
    gtid_set_encode(said, history_out(h));
    h->files[h->n_files - 1]->said = said;
}

static void history_put_head(struct history *h, struct wall_time wall, bool restart)
{
    struct buf *out = history_out(h);
    bool mysql = h->flavour == FLAVOUR_MYSQL;
    if (h->encrypted && !mysql) {
        history_put_encryption(h, wall);
    }
    size_t at = history_begin_event(h, mysql ? EVENT_PREVIOUS_GTIDS : EVENT_GTID_LIST, wall,
                                    mysql ? IGNORABLE : 0);
    history_put_gtids(h, restart);
    history_end_event(h, at);
    if (!mysql) {
        const char *name = h->files[h->n_files - 1]->name;
        at = history_begin_event(h, EVENT_BINLOG_CHECKPOINT, wall, 0);
        buf_u32(out, (uint32_t)strlen(name));
        buf_str(out, name);
        history_end_event(h, at);
    }
}

void history_begin_file(struct history *h, struct wall_time wall, bool restart)
{
    struct history_file *f = mem_new(sizeof *f);
    snprintf(f->name, sizeof f->name, "mysql-bin.%06zu", h->n_files + 1);
    if (h->n_files > 0 && !restart) {
        size_t at = history_begin_event(h, EVENT_ROTATE, wall, 0);
        buf_u64(history_out(h), EVENT_MAGIC_SIZE);
        buf_str(history_out(h), f->name);
        history_end_event(h, at);
    }
    if (h->n_files > 0 &&
        /* after a crash, only MySQL clears the in-use bit of the old file */
        (!restart || h->flavour == FLAVOUR_MYSQL)) {
        history_clear_in_use(h);
    }
    h->files = mem_grow(h->files, h->n_files + 1, sizeof(struct history_file *));
    h->files[h->n_files++] = f;
    buf_init(&f->bytes, (size_t)1 << 32);
    f->before = gtid_set_copy(h->logged);
    f->first_txn = h->n_txns;
    h->sequence = 0;
    buf_bytes(&f->bytes, EVENT_MAGIC, EVENT_MAGIC_SIZE);
    history_put_format(h, wall, restart);
    history_put_head(h, wall, restart);
}

void history_stop(struct history *h, struct wall_time wall)
{
    history_end_event(h, history_begin_event(h, EVENT_STOP, wall, 0));
    history_clear_in_use(h);
}

/* ---- transactions ---- */

static size_t history_lenenc_size(uint64_t v)
{
    return v < 251 ? 1 : v <= 0xffff ? 3 : v <= 0xffffff ? 4 : 9;
}

/* This event comes first, but it contains the size of the whole transaction. `rest`: the size of
 * everything that follows. */
static void history_put_mysql_gtid(struct history *h, struct wall_time wall, bool ddl, size_t rest)
{
    struct buf *out = history_out(h);
    size_t fixed = EVENT_HEADER_SIZE + GTID_POST_HEADER + 7 + 4 + EVENT_CRC_SIZE, n = fixed + 1;
    while (n != fixed + history_lenenc_size(n + rest)) {
        n = fixed + history_lenenc_size(n + rest);
    }
    size_t at = history_begin_event(h, EVENT_GTID, wall, 0);
    buf_u8(out, ddl ? 1 : 0);
    buf_bytes(out, h->uuid, sizeof h->uuid);
    buf_u64(out, h->next_gno);
    buf_u8(out, 2);
    buf_u64(out, (uint64_t)h->sequence);
    buf_u64(out, (uint64_t)++h->sequence);
    for (int i = 0; i < 7; i++) {
        buf_u8(out, (uint8_t)(wall_time_us(wall) >> (8 * i)));
    }
    buf_lenenc(out, n + rest);
    buf_u32(out, 90704);
    history_end_event(h, at);
    CHECK(out->len - at == n);
}

static void history_put_mariadb_gtid(struct history *h, struct wall_time wall, bool ddl,
                                     bool transactional)
{
    struct buf *out = history_out(h);
    size_t at = history_begin_event(h, EVENT_MARIADB_GTID, wall, SUPPRESS_USE), body = out->len;
    uint8_t flags = ddl ? GTID_STANDALONE | GTID_ALLOW_PARALLEL | GTID_DDL
                        : (uint8_t)(GTID_ALLOW_PARALLEL | (transactional ? GTID_TRANSACTIONAL : 0));
    if (h->group && !ddl) {
        flags |= GTID_GROUP_COMMIT_ID;
    }
    buf_u64(out, h->next_gno);
    buf_u32(out, 0);
    buf_u8(out, flags);
    if (flags & GTID_GROUP_COMMIT_ID) {
        buf_u64(out, h->group);
    }
    while (out->len - body < 19) {
        buf_u8(out, 0);
    }
    history_end_event(h, at);
}

static void history_put_annotate(struct history *h, struct wall_time wall)
{
    size_t at = history_begin_event(h, EVENT_ANNOTATE_ROWS, wall, 0);
    buf_printf(history_out(h), "insert into t values (%llu, ?)", (unsigned long long)h->next_xid);
    history_end_event(h, at);
}

/* Writes everything except the GTID event. */
static void history_put_body(struct history *h, enum history_kind kind, size_t bytes,
                             struct wall_time wall)
{
    bool mysql = h->flavour == FLAVOUR_MYSQL;
    char text[96];
    if (kind == HISTORY_DDL) {
        snprintf(text, sizeof text, "create table t%llu(a int)", (unsigned long long)h->next_gno);
        history_put_query(h, wall, 0, text);
        return;
    }
    if (mysql) {
        history_put_query(h, wall, SUPPRESS_USE, "BEGIN");
    } else {
        history_put_annotate(h, wall);
    }
    h->next_table++;
    history_put_table_map(h, wall);
    /* sometimes all bytes are in one event, so that events of any size occur */
    size_t chunk = rng_chance(&h->rng, 20) ? bytes + 1 : ROWS_CHUNK;
    do {
        size_t n = bytes < chunk ? bytes : chunk;
        bytes -= n;
        history_put_rows(h, wall, n, bytes == 0);
    } while (bytes > 0);
    if (h->savepoint) {
        snprintf(text, sizeof text, "SAVEPOINT `%s`", h->savepoint);
        history_put_query(h, wall, SUPPRESS_USE, text);
    }
    if (kind == HISTORY_ROWS) {
        history_put_xid(h, wall);
    } else {
        history_put_query(h, wall, SUPPRESS_USE, "COMMIT");
    }
}

size_t history_txn(struct history *h, enum history_kind kind, size_t bytes, struct wall_time wall,
                   bool group_end)
{
    struct buf *out = history_out(h);
    size_t start = out->len;
    bool ddl = kind == HISTORY_DDL;
    if (h->flavour == FLAVOUR_MYSQL) {
        /* the body is made twice: to know its size, and then in its place */
        struct rng rng = h->rng;
        uint64_t xid = h->next_xid, table = h->next_table;
        history_put_body(h, kind, bytes, wall);
        size_t rest = out->len - start;
        out->len = start;
        h->rng = rng;
        h->next_xid = xid;
        h->next_table = table;
        history_put_mysql_gtid(h, wall, ddl, rest);
    } else {
        history_put_mariadb_gtid(h, wall, ddl, kind == HISTORY_ROWS);
    }
    history_put_body(h, kind, bytes, wall);
    struct history_txn t = {
        .file = h->n_files - 1, .start = start, .end = out->len, .group_end = group_end};
    t.gtid = (struct gtid){.flavour = h->flavour, .gno = h->next_gno++};
    if (h->flavour == FLAVOUR_MYSQL) {
        memcpy(t.gtid.uuid, h->uuid, sizeof h->uuid);
    } else {
        t.gtid.server = h->server_id;
    }
    CHECK(gtid_set_add(h->executed, &t.gtid) == 0 && gtid_set_add(h->logged, &t.gtid) == 0);
    if (h->n_txns % 256 == 0) {
        h->txns = mem_grow(h->txns, h->n_txns + 256, sizeof *h->txns);
    }
    h->txns[h->n_txns] = t;
    return h->n_txns++;
}

void history_replicate(struct history *h, const struct gtid *gtid, size_t bytes,
                       struct wall_time wall)
{
    uint8_t own[sizeof h->uuid];
    uint64_t next = h->next_gno;
    memcpy(own, h->uuid, sizeof own);
    memcpy(h->uuid, gtid->uuid, sizeof own);
    h->next_gno = gtid->gno;
    history_txn(h, HISTORY_ROWS, bytes, wall, true);
    h->next_gno = !memcmp(own, gtid->uuid, sizeof own) && gtid->gno >= next ? gtid->gno + 1 : next;
    memcpy(h->uuid, own, sizeof own);
}

void history_cut(struct history *h, size_t file, uint64_t pos)
{
    h->n_txns = history_txns_before(h, file, pos);
    while (h->n_files > file + 1) {
        history_free_file(h->files[--h->n_files]);
    }
    h->files[file]->bytes.len = (size_t)pos;
    gtid_set_clear(h->executed);
    gtid_set_clear(h->logged);
    h->next_gno = 1;
    for (const struct history_txn *t = h->txns; t < h->txns + h->n_txns; t++) {
        CHECK(gtid_set_add(h->executed, &t->gtid) == 0 && gtid_set_add(h->logged, &t->gtid) == 0);
        h->next_gno = memcmp(t->gtid.uuid, h->uuid, sizeof h->uuid) ? h->next_gno : t->gtid.gno + 1;
    }
}

void history_local(struct history *h, uint64_t gno, struct wall_time wall)
{
    struct gtid gtid = {.flavour = FLAVOUR_MARIADB, .server = h->server_id, .gno = gno};
    uint64_t next = h->next_gno;
    CHECK(h->flavour == FLAVOUR_MARIADB && gtid_set_add(h->logged, &gtid) == 0);
    h->next_gno = gno;
    history_put_mariadb_gtid(h, wall, true, false);
    history_put_query(h, wall, 0, "drop table if exists t");
    h->next_gno = next;
}

/* ---- creation and questions ---- */

struct history *history_new(enum flavour flavour, uint32_t server_id, uint64_t seed)
{
    struct history *h = mem_new(sizeof *h);
    h->flavour = flavour;
    h->server_id = server_id;
    h->version = flavour == FLAVOUR_MYSQL ? "9.7.4-2" : "10.11.19-MariaDB-0+deb12u1-log";
    h->executed = gtid_set_new(flavour);
    h->logged = gtid_set_new(flavour);
    h->next_gno = 1;
    h->next_xid = 100;
    h->next_table = 100;
    rng_init(&h->rng, seed, 3000 + server_id);
    rng_bytes(&h->rng, h->uuid, sizeof h->uuid);
    return h;
}

void history_free(struct history *h)
{
    for (size_t i = 0; i < h->n_files; i++) {
        history_free_file(h->files[i]);
    }
    gtid_set_free(h->executed);
    gtid_set_free(h->logged);
    mem_free(h->files);
    mem_free(h->txns);
    mem_free(h);
}

struct history_file *history_newest(struct history *h)
{
    return h->files[h->n_files - 1];
}

struct history_file *history_find(struct history *h, const char *name, size_t *index)
{
    for (size_t i = 0; i < h->n_files; i++) {
        if (strcmp(h->files[i]->name, name) == 0) {
            *index = i;
            return h->files[i];
        }
    }
    return nullptr;
}

size_t history_txn_of(const struct history *h, const struct gtid *gtid)
{
    bool ours = gtid->flavour == h->flavour && gtid->gno >= 1 &&
                gtid->gno <= h->n_txns; /* the numbers have no gaps */
    return ours && gtid_equal(&h->txns[gtid->gno - 1].gtid, gtid) ? (size_t)gtid->gno - 1
                                                                  : SIZE_MAX;
}

size_t history_txns_before(const struct history *h, size_t file, uint64_t pos)
{
    size_t low = 0, high = h->n_txns;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        const struct history_txn *t = &h->txns[mid];
        if (t->file < file || (t->file == file && t->end <= pos)) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

bool history_is_boundary(const struct history *h, size_t file, uint64_t pos)
{
    const struct buf *bytes = &h->files[file]->bytes;
    size_t next = history_txns_before(h, file, pos);
    uint64_t at = EVENT_MAGIC_SIZE;
    if (next < h->n_txns && h->txns[next].file == file && h->txns[next].start < pos) {
        return false; /* inside of this transaction */
    }
    if (next > 0 && h->txns[next - 1].file == file) {
        at = h->txns[next - 1].end;
    }
    while (at < pos && at + EVENT_HEADER_SIZE <= bytes->len) {
        struct event_header header;
        if (event_peek(bytes->data + at, bytes->len - (size_t)at, &header, nullptr)) {
            return false;
        }
        at += header.size;
    }
    return at == pos;
}
