/* decoder.c: reads the cluster's binlog from a node, as transactions with statements and rows.
 *
 * stream.c supplies the events; this file turns them into items.
 *
 * Happy path: protocol/binlog/txn.h says where a transaction begins and ends. One event gives up to
 * three things, in this order: the beginning, its content, and the end. The content of a compressed
 * transaction is all the events in it.
 *
 * Failure modes: an event that cannot be read fails the run, with its position. Only a table whose
 * columns cannot be read does not: the caller may not care about that table. */
#include "tools/rows/log/decoder.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/binlog/deflated.h"
#include "protocol/binlog/fragment.h"
#include "protocol/binlog/payload.h"
#include "protocol/binlog/probe.h"
#include "protocol/binlog/txn.h"
#include "tools/common/client/progress.h"
#include "tools/rows/log/stream.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

constexpr int TABLE_BUCKETS = 1024;
/* above this, the tables are forgotten between two statements */
constexpr int TABLES_BYTES = 16 << 20;
/* bytes between two checks for progress output and for signals */
constexpr int LOOK_UP_BYTES = 1 << 20;

struct kept_table {
    struct log_table table;
    uint64_t id;
    struct kept_table *next;
};

struct log_decoder {
    struct log_stream stream;
    struct txn tracker;
    struct log_txn txn;
    uint64_t looked_up_at; /* stream.bytes_read at that time */

    /* what is left of the last event of the stream */
    struct span event;
    bool has_content, is_unpacking, ends_transaction;

    struct payload_stream *payload;
    struct event_format payload_format; /* that of the file, without checksums */
    struct buf unpacked;                /* the text or the rows of a compressed event */
    struct fragment_joiner joiner;

    struct kept_table *tables[TABLE_BUCKETS];
    size_t tables_bytes;
    bool is_in_statement; /* rows may follow for the tables that are kept */
};

int log_place_compare(const struct log_place *a, const struct log_place *b)
{
    int order = a->era != b->era ? (a->era < b->era ? -1 : 1) : strverscmp(a->file, b->file);
    return order ? order : (a->offset > b->offset) - (a->offset < b->offset);
}

void log_txn_name(const struct log_txn *txn, char name[LOG_NAME_SIZE])
{
    if (txn->gtid.flavour) {
        gtid_text(&txn->gtid, name, LOG_NAME_SIZE);
    } else {
        snprintf(name, LOG_NAME_SIZE, "%" PRIu64 "/%s:%" PRIu64, txn->place.era, txn->place.file,
                 txn->place.offset);
    }
}

void log_time_text(uint32_t time, char text[LOG_TIME_SIZE])
{
    struct tm tm;
    strftime(text, LOG_TIME_SIZE, "%Y-%m-%d %H:%M:%S", gmtime_r(&(time_t){time}, &tm));
}

void log_time_json(uint32_t time, char text[LOG_TIME_SIZE + 1])
{
    struct tm tm;
    strftime(text, LOG_TIME_SIZE + 1, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&(time_t){time}, &tm));
}

/* ---- tables ---- */

static void free_table(struct kept_table *kept)
{
    table_map_free(&kept->table.map);
    mem_free((void *)kept->table.body.data);
    mem_free(kept->table.unreadable);
    mem_free(kept);
}

static void forget_tables(struct log_decoder *decoder)
{
    for (size_t i = 0; i < TABLE_BUCKETS; i++) {
        while (decoder->tables[i]) {
            struct kept_table *kept = decoder->tables[i];
            decoder->tables[i] = kept->next;
            free_table(kept);
        }
    }
    decoder->tables_bytes = 0;
}

static struct kept_table **find_table(struct log_decoder *decoder, uint64_t id)
{
    struct kept_table **at = &decoder->tables[id % TABLE_BUCKETS];
    while (*at && (*at)->id != id) {
        at = &(*at)->next;
    }
    return at;
}

[[nodiscard]] static int read_table(const struct event_format *f, struct span event,
                                    struct log_table *table, struct errmsg *em)
{
    struct cur rest, db, name;
    if (!table_map_read_body(f->flavour, table->body, &table->map, em)) {
        return 0;
    }
    table->unreadable = mem_str(em->text);
    table->map = (struct table_map){.flavour = f->flavour};
    int rv = table_map_read_head(f, event.data, event.len, &rest, &db, &name, em);
    if (!rv) {
        cur_text(&db, cur_left(&db), table->map.db, sizeof table->map.db);
        cur_text(&name, cur_left(&name), table->map.table, sizeof table->map.table);
    }
    return rv || (cur_ok(&db) && cur_ok(&name)) ? rv : event_malformed(event.data, event.len, em);
}

[[nodiscard]] static int take_table_map(struct log_decoder *decoder, const struct event_format *f,
                                        struct span event, struct errmsg *em)
{
    struct cur c;
    int rv = event_body(f, event.data, event.len, &c, em);
    if (rv) {
        return rv;
    }
    if (!decoder->is_in_statement && decoder->tables_bytes > TABLES_BYTES) {
        forget_tables(decoder);
    }
    decoder->is_in_statement = true;
    struct span body = {c.p, cur_left(&c)};
    uint64_t id = cur_le(&c, 6);
    struct kept_table **at = find_table(decoder, id), *old = *at;
    if (old && old->table.body.len == body.len &&
        !memcmp(old->table.body.data, body.data, body.len)) {
        return 0;
    }
    *at = MEM_NEW(struct kept_table, .id = id, .next = old ? old->next : nullptr,
                  .table.body = {mem_dup(body.data, body.len), body.len});
    if (old) {
        free_table(old);
    }
    struct log_table *table = &(*at)->table;
    rv = read_table(f, event, table, em);
    decoder->tables_bytes += sizeof **at + body.len + table->map.n * sizeof *table->map.columns;
    return rv;
}

/* ---- the content of an event; these return 1 for an item, 0 for none, or an error ---- */

[[nodiscard]] static int take_rows(struct log_decoder *decoder, const struct event_format *f,
                                   struct span event, struct log_item *item, struct errmsg *em)
{
    int rv = rows_event_read(f, event.data, event.len, &decoder->unpacked, &item->rows, em);
    if (rv) {
        return rv;
    }
    decoder->is_in_statement = !(item->rows.flags & ROWS_STATEMENT_END);
    if (!cur_left(&item->rows.rows)) {
        return 0; /* it only ends the statement */
    }
    struct kept_table *kept = *find_table(decoder, item->rows.table_id);
    if (!kept) {
        return err_set(em, E_MALFORMED, "rows of a table that no event has described");
    }
    if (probe_is_row(item->rows.rows) &&
        probe_is_table(f->flavour, kept->table.map.db, kept->table.map.table)) {
        decoder->txn.has_probe_row = true;
        return 0;
    }
    item->kind = LOG_ROWS;
    item->table = &kept->table;
    return 1;
}

[[nodiscard]] static int take_fragment(struct log_decoder *decoder, struct event_format f,
                                       struct span event, struct log_item *item, struct errmsg *em)
{
    const struct buf *joined = &decoder->joiner.event;
    struct cur body;
    int rv = event_body(&f, event.data, event.len, &body, em);
    rv = rv ? rv : fragment_join(&decoder->joiner, body, em);
    f.checksum = CHECKSUM_NONE;
    return rv > 0 ? take_rows(decoder, &f, (struct span){joined->data, joined->len}, item, em) : rv;
}

[[nodiscard]] static int take_query(struct log_decoder *decoder, const struct event_format *f,
                                    struct span event, struct log_item *item, struct errmsg *em)
{
    struct event_query *q = &item->query;
    int rv = event_query_read(f, event.data, event.len, q, em);
    if (!rv && event.data[4] == EVENT_QUERY_COMPRESSED) {
        buf_reset(&decoder->unpacked);
        rv = deflated_unpack(cur_of(q->text, q->text_len), &decoder->unpacked, em);
        q->text = (const char *)decoder->unpacked.data;
        q->text_len = decoder->unpacked.len;
    }
    item->kind = LOG_QUERY;
    return rv ? rv : 1;
}

[[nodiscard]] static int take_statement(const struct event_format *f, struct span event,
                                        struct log_item *item, struct errmsg *em)
{
    struct cur body;
    int rv = event_body(f, event.data, event.len, &body, em);
    if (rv) {
        return rv;
    }
    /* MySQL's has a length in front, which is too small for long texts */
    cur_skip(&body, event.data[4] == EVENT_ROWS_QUERY);
    item->kind = LOG_STATEMENT;
    item->query =
        (struct event_query){.db = "", .text = (const char *)body.p, .text_len = cur_left(&body)};
    return 1;
}

[[nodiscard]] static int begin_unpacking(struct log_decoder *decoder, struct span event,
                                         struct errmsg *em)
{
    struct event_payload payload;
    if (decoder->is_unpacking) {
        return err_set(em, E_MALFORMED, "a compressed transaction inside of another one");
    }
    decoder->payload = decoder->payload ? decoder->payload : payload_stream_new();
    decoder->payload_format = decoder->stream.format;
    decoder->payload_format.checksum = CHECKSUM_NONE;
    decoder->is_unpacking = true;
    int rv = event_payload_read(&decoder->stream.format, event.data, event.len, &payload, em);
    return rv ? rv : payload_stream_begin(decoder->payload, &payload, em);
}

[[nodiscard]] static int take_content(struct log_decoder *decoder, const struct event_format *f,
                                      struct span event, struct log_item *item, struct errmsg *em)
{
    struct cur body;
    uint8_t type = event.data[4];
    if (decoder->joiner.previous && type != EVENT_ROWS_FRAGMENT) {
        return err_set(em, E_MALFORMED, "a row event is missing its last fragment");
    }
    switch (type) {
    case EVENT_ROWS_FRAGMENT: return take_fragment(decoder, *f, event, item, em);
    case EVENT_TABLE_MAP: return take_table_map(decoder, f, event, em);
    case EVENT_QUERY:
    case EVENT_QUERY_COMPRESSED:
    case EVENT_EXECUTE_LOAD_QUERY: return take_query(decoder, f, event, item, em);
    case EVENT_ROWS_QUERY:
    case EVENT_ANNOTATE_ROWS: return take_statement(f, event, item, em);
    case EVENT_TRANSACTION_PAYLOAD: return begin_unpacking(decoder, event, em);
    case EVENT_INCIDENT: item->kind = LOG_INCIDENT; return 1;
    case EVENT_XA_PREPARE: /* its first byte says ONE PHASE, which is a commit */
        decoder->txn.is_xa_prepare = event_body(f, event.data, event.len, &body, nullptr) ||
                                     !cur_u8(&body);
        return 0;
    default: break;
    }
    if (event_is_rows(type)) {
        return take_rows(decoder, f, event, item, em);
    }
    if (!event_type_is_known(type) && !(le_u16(event.data + 17) & EVENT_FLAG_IGNORABLE)) {
        return err_set(em, E_UNSUPPORTED, "an event of unknown type %u, which may change rows",
                       type);
    }
    return 0;
}

/* ---- transactions ---- */

static void show_progress(struct log_decoder *decoder)
{
    struct log_stream *s = &decoder->stream;
    char time[LOG_TIME_SIZE];
    decoder->looked_up_at = s->bytes_read;
    if (run_check_interrupt(s->r) && s->bytes_read < s->bytes_expected) {
        log_time_text(decoder->txn.time, time);
        progress_show(s->bytes_read, s->bytes_expected, "%s of %s  %s",
                      units_size_text(s->bytes_read).text, units_size_text(s->bytes_expected).text,
                      time);
    }
}

/* Takes the event that the stream has just returned. Returns 1 if it begins a transaction. */
[[nodiscard]] static int track_event(struct log_decoder *decoder, struct errmsg *em)
{
    const struct log_stream *s = &decoder->stream;
    struct span event = decoder->event;
    bool was_open = txn_is_open(&decoder->tracker), is_gtid = event_is_gtid(event.data[4]);
    int where = txn_feed(&decoder->tracker, &s->format, event.data, event.len, em);
    if (where < 0 || where == TXN_BETWEEN) {
        return where < 0 ? where : 0;
    }
    decoder->has_content = !is_gtid;
    decoder->ends_transaction = where == TXN_END;
    if (was_open) {
        return 0;
    }
    struct event_gtid g = {.time = le_u32(event.data)};
    int rv = is_gtid ? event_gtid_read(&s->format, event.data, event.len, &g, em) : 0;
    decoder->txn = (struct log_txn){
        .gtid = g.gtid, .place = s->next, .server_id = le_u32(event.data + 5), .time = g.time};
    decoder->txn.place.offset -= event.len;
    decoder->is_in_statement = false;
    return rv ? rv : 1;
}

bool log_decoder_next(struct log_decoder *decoder, struct log_item *item)
{
    struct log_stream *s = &decoder->stream;
    struct errmsg em;
    struct span inner;
    int rv = 0;
    item->txn = &decoder->txn;
    while (!rv && run_ok(s->r)) {
        if (decoder->has_content) {
            decoder->has_content = false;
            rv = take_content(decoder, &s->format, decoder->event, item, &em);
        } else if (decoder->is_unpacking) {
            rv = payload_stream_next(decoder->payload, &inner, &em);
            decoder->is_unpacking = rv > 0;
            rv = rv > 0 ? take_content(decoder, &decoder->payload_format, inner, item, &em) : rv;
        } else if (decoder->ends_transaction) {
            decoder->ends_transaction = false;
            item->kind = LOG_END;
            rv = 1;
        } else if (log_stream_next(s, &decoder->event)) {
            item->kind = LOG_BEGIN;
            rv = track_event(decoder, &em);
            if (s->bytes_read - decoder->looked_up_at > LOOK_UP_BYTES) {
                show_progress(decoder);
            }
        } else {
            if (txn_is_open(&decoder->tracker)) {
                run_fail(s->r, ERROR_binlog_unreadable,
                         "the node ended the binlog in the middle of a transaction");
            }
            break;
        }
    }
    if (rv < 0) {
        run_fail(s->r, ERROR_binlog_unreadable,
                 "cannot read the event at %" PRIu64 "/%s:%" PRIu64 ": %s", s->next.era,
                 s->next.file, s->next.offset - decoder->event.len, em.text);
    }
    if (rv <= 0) {
        progress_clear();
    }
    return rv > 0 && run_ok(s->r);
}

struct log_decoder *log_decoder_open(struct run *r, const struct log_start *start, bool follow)
{
    struct log_decoder *decoder = mem_new(sizeof *decoder);
    buf_init(&decoder->unpacked, EVENT_SIZE_MAX);
    buf_init(&decoder->joiner.event, UINT32_MAX);
    txn_init(&decoder->tracker);
    if (!log_stream_open(&decoder->stream, r, start, follow)) {
        log_decoder_close(decoder);
        return nullptr;
    }
    return decoder;
}

void log_decoder_close(struct log_decoder *decoder)
{
    if (decoder) {
        progress_clear();
        log_stream_close(&decoder->stream);
        forget_tables(decoder);
        payload_stream_free(decoder->payload);
        buf_free(&decoder->unpacked);
        buf_free(&decoder->joiner.event);
        mem_free(decoder);
    }
}

void log_decoder_want_tables(struct log_decoder *decoder, const char *patterns)
{
    if (decoder) {
        log_stream_want_tables(&decoder->stream, patterns);
    }
}

bool log_decoder_has_skipped(const struct log_decoder *decoder)
{
    return decoder->stream.has_skipped;
}

bool log_decoder_began_at_oldest(const struct log_decoder *decoder)
{
    return decoder->stream.began_at_oldest;
}

const struct event_format *log_decoder_format(const struct log_decoder *decoder, struct span *event)
{
    *event = (struct span){decoder->stream.format_event.data, decoder->stream.format_event.len};
    return event->len ? &decoder->stream.format : nullptr;
}
