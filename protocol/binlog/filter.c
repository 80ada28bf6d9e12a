/* filter.c: changes the events of a binlog for one reader.
 *
 * Happy path: a statement in row format is a TABLE_MAP event for each of its tables, and then row
 * events. Maps and rows of other tables are hidden. Most other events are sent as they are.
 *
 * The last row event of a statement has a flag, without which a server does not finish the
 * statement. If a statement has rows of both kinds, as through a trigger, the hidden event may be
 * the last one. So the newest row event that is shown is held until the next one comes, and gets
 * the flag if none does. Maps are held too, because no row of their tables may follow.
 *
 * A hidden statement that is a whole transaction is replaced by an empty transaction.
 *
 * The events in a compressed transaction follow the same path, one per call to filter_next.
 *
 * Failure modes: an event is damaged. Or it is of an unknown type, or changes the reader's tables
 * by a statement: FILTER_REFUSED, because the reader would miss rows without knowing it. */
#include "protocol/binlog/filter.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/deflated.h"
#include "protocol/binlog/filter_query.h"
#include "protocol/binlog/filter_queue.h"
#include "protocol/binlog/fragment.h"
#include "protocol/binlog/payload.h"
#include "protocol/binlog/rows.h"
#include "protocol/binlog/txn.h"

#include <string.h>

/* clang-format off */
#define MSG_STATEMENT_NOT_PASSED_ON \
    "it may change the tables of this account, but was logged as a statement that cannot be passed on. The source needs binlog_format=ROW, and DDL with names beyond ASCII has to be in UTF-8 or latin1"
/* clang-format on */

/* offsets in an event */
constexpr int TYPE_AT = 4;
constexpr int LOG_POS_AT = 13;
constexpr int FLAGS_AT = 17;
constexpr int ROWS_FLAGS_AT = EVENT_HEADER_SIZE + 6;

/* bytes of a QUERY event before its text, if it has no status variables and no database */
constexpr int BARE_QUERY_SIZE = EVENT_HEADER_SIZE + 13 + 1;
constexpr int XID_SIZE = EVENT_HEADER_SIZE + 8;
/* after the thread and the time that it took */
constexpr int QUERY_DB_LENGTH_AT = EVENT_HEADER_SIZE + 8;
constexpr int DECIDED_MAX = 128; /* bytes */
constexpr int DECISIONS = 32;
constexpr int SHOWN_IDS_MAX = 1 << 20; /* bytes */

/* An event that the filter is deciding on. */
struct fed_event {
    const struct event_format *format;
    const uint8_t *bytes;
    size_t n;    /* bytes of header and body */
    size_t size; /* the same with its checksum */
    bool is_whole, is_inner;
    uint64_t end, log_pos; /* they differ only in a compressed transaction: see place_inner_event */
};

/* The same maps and the same BEGIN come again and again. So the decision is kept with the bytes
 * that it depends on. */
struct decision {
    uint8_t n; /* 0: there is none */
    uint8_t bytes[DECIDED_MAX];
    bool is_shown;
};

struct filter {
    struct filter_options options;
    char *patterns, *omitted_rows;
    const struct event_format *format; /* of the file */
    size_t crc_size;
    uint64_t skip_to;
    bool has_grown;
    bool in_group; /* a statement is not the whole transaction */
    struct filter_queue queue;
    struct buf copy, unpacked;
    struct decision maps[DECISIONS]; /* by the number of the table */
    struct decision begin;
    uint8_t masked_begin[DECIDED_MAX];

    /* the current statement in row format */
    struct buf shown_ids; /* of its tables that are shown, as uint64_t */
    bool is_mixed;        /* it has a hidden map or row event */
    bool holds_rows;      /* the first event that is held is a row event, and not a map */

    /* the current row event, if it comes in fragments */
    uint32_t previous_fragment;
    bool shows_fragments, fragments_end_statement;

    /* the current compressed transaction */
    bool is_unpacking;
    struct payload_stream *stream;
    struct payload_packer *packer; /* only with keeps_sizes */
    bool is_changed;               /* something in it was hidden */
    struct fed_event payload;
    struct event_format inner_format; /* its events have no checksums */
    uint64_t inner_left, inner_end;   /* bytes that are still to come; the end of the last event */
};

struct filter *filter_new(const struct filter_options *options)
{
    struct filter *f = MEM_NEW(struct filter, .options = *options, .copy.max = EVENT_SIZE_MAX,
                               .unpacked.max = EVENT_SIZE_MAX, .shown_ids.max = SHOWN_IDS_MAX);
    f->patterns = options->tables.patterns ? mem_str(options->tables.patterns) : nullptr;
    f->options.tables.patterns = f->patterns;
    f->omitted_rows = options->omitted_rows ? mem_str(options->omitted_rows) : nullptr;
    f->options.omitted_rows = f->omitted_rows;
    filter_queue_init(&f->queue);
    return f;
}

static void free_buffers(struct filter *f)
{
    filter_queue_free(&f->queue);
    buf_free(&f->copy);
    buf_free(&f->unpacked);
    payload_stream_free(f->stream);
    payload_packer_free(f->packer);
    f->stream = nullptr;
    f->packer = nullptr;
}

void filter_rest(struct filter *f)
{
    if (!filter_is_busy(f) && !filter_queue_first_held(&f->queue)) {
        free_buffers(f);
    }
}

size_t filter_memory(const struct filter *f)
{
    return f->queue.bytes.cap + f->copy.cap + f->unpacked.cap + payload_stream_memory(f->stream) +
           payload_packer_memory(f->packer);
}

void filter_free(struct filter *f)
{
    if (f) {
        free_buffers(f);
        buf_free(&f->shown_ids);
        mem_free(f->patterns);
        mem_free(f->omitted_rows);
        mem_free(f);
    }
}

void filter_skip_to(struct filter *f, uint64_t position)
{
    f->skip_to = position;
}

bool filter_is_busy(const struct filter *f)
{
    return f->is_unpacking || f->queue.next < f->queue.held || f->queue.left;
}

bool filter_take_growth(struct filter *f)
{
    bool has_grown = f->has_grown;
    f->has_grown = false;
    return has_grown;
}

/* ---- what comes out ---- */

static void release_held(struct filter *f)
{
    filter_queue_release(&f->queue);
    f->holds_rows = false;
}

/* Queues and holds an event in the place of `e`: the bytes of `head`, and then those of `tail`. */
[[nodiscard]] static int hold_event(struct filter *f, const struct fed_event *e, struct span head,
                                    struct span tail, bool is_hidden, struct errmsg *em)
{
    struct queued_event queued = {.n = head.len + tail.len,
                                  .size = f->options.keeps_sizes && !e->is_inner ? e->size : 0,
                                  .is_hidden = is_hidden,
                                  .is_known = e->end <= f->skip_to,
                                  .is_inner = e->is_inner};
    uint8_t *to = filter_queue_add(&f->queue, &queued);
    if (!to) {
        return err_set(em, E_TOOBIG, "an event of %zu bytes is too large to be filtered", queued.n);
    }
    memcpy(to, head.data, head.len);
    if (tail.len) {
        memcpy(to + head.len, tail.data, tail.len);
    }
    le_put(to + LOG_POS_AT, e->log_pos, 4);
    f->has_grown = f->has_grown || (!e->is_inner && queued.n + f->crc_size > e->size);
    return FILTER_TAKEN;
}

[[nodiscard]] static int hold_copy(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    return hold_event(f, e, (struct span){e->bytes, e->n}, (struct span){}, false, em);
}

[[nodiscard]] static int put_event(struct filter *f, const struct fed_event *e, struct span head,
                                   struct span tail, struct errmsg *em)
{
    int rv = hold_event(f, e, head, tail, false, em);
    release_held(f);
    return rv;
}

[[nodiscard]] static int put_copy(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    return put_event(f, e, (struct span){e->bytes, e->n}, (struct span){}, em);
}

[[nodiscard]] static int show_event(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    /* The queue of a mixed statement may have large events, which the caller cannot send at once.
     */
    if (e->is_inner || f->is_mixed) {
        return e->is_whole ? put_copy(f, e, em) : FILTER_NEEDS_ALL;
    }
    release_held(f);
    return e->end <= f->skip_to ? FILTER_TAKEN : FILTER_AS_IT_IS;
}

[[nodiscard]] static int hide_event(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    f->is_changed = true;
    if (!f->options.keeps_sizes || e->is_inner) {
        return FILTER_TAKEN;
    }
    bool must_wait = filter_queue_first_held(&f->queue);
    int rv = hold_event(f, e, (struct span){e->bytes, EVENT_HEADER_SIZE}, (struct span){}, true,
                        em);
    if (!must_wait) {
        release_held(f);
    }
    return rv;
}

constexpr int FLAG_SUPPRESS_USE = 0x08;

/* Queues an event that the filter makes itself, with the time and the server_id of `e`. Its body is
 * zeros up to the offset `text_at`. */
[[nodiscard]] static int put_made_event(struct filter *f, const struct fed_event *e, uint8_t type,
                                        size_t text_at, const char *text, struct errmsg *em)
{
    uint8_t head[BARE_QUERY_SIZE] = {};
    memcpy(head, e->bytes, EVENT_HEADER_SIZE);
    head[TYPE_AT] = type;
    head[FLAGS_AT] = type == EVENT_QUERY ? FLAG_SUPPRESS_USE : 0;
    return put_event(f, e, (struct span){head, text_at},
                     (struct span){(const uint8_t *)text, strlen(text)}, em);
}

static bool is_decided(const struct decision *d, struct span bytes)
{
    return d->n && d->n == bytes.len && !memcmp(d->bytes, bytes.data, bytes.len);
}

static void keep_decision(struct decision *d, struct span bytes, bool is_shown)
{
    d->n = bytes.len <= DECIDED_MAX ? (uint8_t)bytes.len : 0;
    d->is_shown = is_shown;
    memcpy(d->bytes, bytes.data, d->n);
}

/* ---- rows ---- */

static void forget_statement(struct filter *f)
{
    release_held(f);
    buf_reset(&f->shown_ids);
    f->is_mixed = false;
}

/* The statement ends, but not with a row event that is shown. */
static void end_held_statement(struct filter *f)
{
    if (f->holds_rows) {
        filter_queue_first_held(&f->queue)[ROWS_FLAGS_AT] |= ROWS_STATEMENT_END;
    } else {
        filter_queue_hide_held(&f->queue);
    }
    release_held(f);
}

static bool omits_rows(const struct filter *f, const char *db, const char *table)
{
    struct table_list listed = {f->omitted_rows, .ignores_case = f->options.omits_others};
    return f->omitted_rows && table_list_has(&listed, db, table) != f->options.omits_others;
}

/* `names`: those of database and table, each with its length in front. */
static bool is_shown_table(struct filter *f, uint64_t id, struct span names)
{
    char db[TABLE_MAP_NAME_SIZE], table[TABLE_MAP_NAME_SIZE];
    struct decision *last = &f->maps[id % DECISIONS];
    if (!is_decided(last, names)) {
        struct cur c = cur_of(names.data, names.len);
        cur_text(&c, cur_u8(&c), db, sizeof db);
        cur_skip(&c, 1);
        cur_text(&c, cur_u8(&c), table, sizeof table);
        keep_decision(last, names,
                      cur_ok(&c) && table_list_has(&f->options.tables, db, table) &&
                          !omits_rows(f, db, table));
    }
    return last->is_shown;
}

[[nodiscard]] static int take_map(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    struct cur c = cur_of(e->bytes, e->n);
    if (!e->is_whole) {
        return FILTER_NEEDS_ALL;
    }
    cur_skip(&c, EVENT_HEADER_SIZE);
    uint64_t id = cur_le(&c, 6);
    cur_skip(&c, 2);
    const uint8_t *names = c.p;
    cur_skip(&c, cur_u8(&c) + 1u);
    cur_skip(&c, cur_u8(&c));
    if (!cur_ok(&c)) {
        return event_malformed(e->bytes, e->n, em);
    }
    if (!is_shown_table(f, id, (struct span){names, (size_t)(c.p - names)})) {
        f->is_mixed = true;
        return hide_event(f, e, em);
    }
    buf_bytes(&f->shown_ids, &id, sizeof id);
    return f->shown_ids.err ? err_set(em, E_TOOBIG, "a statement has too many tables")
                            : hold_copy(f, e, em);
}

static bool is_shown_id(const struct filter *f, uint64_t id)
{
    for (size_t at = 0; at < f->shown_ids.len; at += sizeof id) {
        if (!memcmp(f->shown_ids.data + at, &id, sizeof id)) {
            return true;
        }
    }
    return !f->patterns && !f->omitted_rows;
}

static bool is_compressed_rows(uint8_t type)
{
    return type >= EVENT_WRITE_ROWS_COMPRESSED && type <= EVENT_DELETE_ROWS_COMPRESSED;
}

[[nodiscard]] static int hold_unpacked_rows(struct filter *f, const struct fed_event *e,
                                            struct errmsg *em)
{
    struct rows_event rows;
    int rv = rows_event_read(e->format, e->bytes, e->size, &f->unpacked, &rows, em);
    if (rv) {
        return rv;
    }
    const uint8_t *last_bits = rows.in_after ? rows.in_after : rows.in_before;
    struct span head = {e->bytes, (size_t)(last_bits - e->bytes) + (rows.columns + 7) / 8};
    rv = hold_event(f, e, head, (struct span){f->unpacked.data, f->unpacked.len}, false, em);
    if (!rv) {
        filter_queue_first_held(&f->queue)[TYPE_AT] = (uint8_t)(EVENT_WRITE_ROWS_V1 + rows.kind);
    }
    return rv;
}

[[nodiscard]] static int take_shown_rows(struct filter *f, const struct fed_event *e,
                                         struct errmsg *em)
{
    bool unpacks = f->options.unpacks_events && is_compressed_rows(e->bytes[TYPE_AT]);
    if (!f->is_mixed && !unpacks) {
        return show_event(f, e, em);
    }
    if (!e->is_whole) {
        return FILTER_NEEDS_ALL;
    }
    release_held(f);
    int rv = unpacks ? hold_unpacked_rows(f, e, em) : hold_copy(f, e, em);
    f->holds_rows = !rv;
    return rv;
}

[[nodiscard]] static int take_rows(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    struct cur c = cur_of(e->bytes, e->n);
    cur_skip(&c, EVENT_HEADER_SIZE);
    uint64_t id = cur_le(&c, 6);
    uint16_t flags = cur_u16(&c);
    if (!cur_ok(&c)) {
        return event_malformed(e->bytes, e->n, em);
    }
    bool is_shown = is_shown_id(f, id);
    f->is_mixed = f->is_mixed || !is_shown;
    int rv = is_shown ? take_shown_rows(f, e, em) : hide_event(f, e, em);
    if (flags & ROWS_STATEMENT_END && (rv == FILTER_TAKEN || rv == FILTER_AS_IT_IS)) {
        end_held_statement(f);
        forget_statement(f);
    }
    return rv;
}

/* Fragments are too large to be held, so they cannot be made the end of their statement. */
[[nodiscard]] static int take_fragment(struct filter *f, const struct fed_event *e,
                                       struct errmsg *em)
{
    struct cur body = cur_of(e->bytes, e->n);
    struct fragment fragment;
    cur_skip(&body, EVENT_HEADER_SIZE);
    int rv = fragment_read(body, f->previous_fragment, &fragment, em);
    if (rv) {
        return rv;
    }
    if (!f->previous_fragment) {
        cur_skip(&fragment.chunk, EVENT_HEADER_SIZE);
        f->shows_fragments = is_shown_id(f, cur_le(&fragment.chunk, 6));
        f->fragments_end_statement = cur_u16(&fragment.chunk) & ROWS_STATEMENT_END;
    }
    if (!cur_ok(&fragment.chunk)) {
        return event_malformed(e->bytes, e->n, em);
    }
    if (f->shows_fragments && f->is_mixed && !f->fragments_end_statement) {
        return err_set(
            em, FILTER_REFUSED,
            "a statement with a fragmented row event also changes tables that this account may not read");
    }
    f->is_mixed = f->is_mixed || !f->shows_fragments;
    rv = f->shows_fragments ? show_event(f, e, em) : hide_event(f, e, em);
    if (rv == FILTER_TAKEN || rv == FILTER_AS_IT_IS) {
        f->previous_fragment = fragment.number < fragment.count ? fragment.number : 0;
        if (!f->previous_fragment && f->fragments_end_statement) {
            end_held_statement(f);
            forget_statement(f);
        }
    }
    return rv;
}

/* ---- statements ---- */

/* The first event of the empty transaction that replaces a hidden statement of MySQL. */
static struct fed_event place_of_begin(const struct filter *f, const struct fed_event *e)
{
    struct fed_event begin = *e;
    begin.size = BARE_QUERY_SIZE + strlen("BEGIN") + f->crc_size;
    begin.end = begin.log_pos = e->end - e->size + begin.size;
    return begin;
}

/* MySQL counts a GTID as applied only after DDL or a commit. MariaDB's GTID event has said that a
 * single statement follows; readers know this text, because MariaDB sends it too. */
[[nodiscard]] static int put_empty_transaction(struct filter *f, const struct fed_event *e,
                                               struct errmsg *em)
{
    if (f->format->flavour == FLAVOUR_MARIADB) {
        return put_made_event(f, e, EVENT_QUERY, BARE_QUERY_SIZE, "# Dummy event", em);
    }
    struct fed_event begin = place_of_begin(f, e), xid = *e;
    xid.size = e->size > begin.size ? e->size - begin.size : 0;
    int rv = put_made_event(f, &begin, EVENT_QUERY, BARE_QUERY_SIZE, "BEGIN", em);
    return rv ? rv : put_made_event(f, &xid, EVENT_XID, XID_SIZE, "", em);
}

static enum filter_query_result judge_statement(struct filter *f, const struct event_query *q,
                                                uint8_t *text)
{
    if (!filter_query_is_control(q)) {
        return f->patterns ? filter_query_judge(&f->options.tables, f->format->flavour, q, text)
                           : FILTER_QUERY_SHOWN;
    }
    if (event_query_is(q, "BEGIN") || event_query_begins(q, "XA START ")) {
        f->in_group = true;
    } else if (event_query_is(q, "COMMIT") || event_query_is(q, "ROLLBACK")) {
        f->in_group = false;
    }
    return FILTER_QUERY_SHOWN;
}

static struct span query_after_thread(const struct fed_event *e)
{
    return e->n > QUERY_DB_LENGTH_AT && e->bytes[TYPE_AT] == EVENT_QUERY
               ? (struct span){e->bytes + QUERY_DB_LENGTH_AT, e->n - QUERY_DB_LENGTH_AT}
               : (struct span){e->bytes, 0};
}

[[nodiscard]] static int take_same_begin(struct filter *f, const struct fed_event *e,
                                         struct errmsg *em)
{
    f->in_group = true;
    f->is_changed = f->is_changed || !f->begin.is_shown;
    return f->begin.is_shown ? show_event(f, e, em)
                             : put_event(f, e, (struct span){e->bytes, QUERY_DB_LENGTH_AT},
                                         (struct span){f->masked_begin, f->begin.n}, em);
}

[[nodiscard]] static int take_query(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    struct event_query q;
    bool is_compressed = e->bytes[TYPE_AT] == EVENT_QUERY_COMPRESSED;
    if (!e->is_whole) {
        return FILTER_NEEDS_ALL;
    }
    if (is_decided(&f->begin, query_after_thread(e))) {
        return take_same_begin(f, e, em);
    }
    buf_reset(&f->copy);
    buf_reset(&f->unpacked);
    buf_bytes(&f->copy, e->bytes, e->n);
    int rv = f->copy.err ? err_set(em, f->copy.err, "a statement is too large to be filtered")
                         : event_query_read_head(e->format, f->copy.data, e->n, &q, em);
    if (!rv && is_compressed) {
        rv = deflated_unpack(cur_of(q.text, q.text_len), &f->unpacked, em);
    }
    if (rv) {
        return rv;
    }
    struct span head = {f->copy.data, e->n - q.text_len}, tail = {head.data + head.len, q.text_len};
    uint8_t *text = is_compressed ? f->unpacked.data : f->copy.data + head.len;
    q.text = (const char *)text;
    q.text_len = is_compressed ? f->unpacked.len : q.text_len;
    enum filter_query_result result = text ? judge_statement(f, &q, text) : FILTER_QUERY_HIDDEN;
    if (result == FILTER_QUERY_REFUSED) {
        return err_set(em, FILTER_REFUSED, MSG_STATEMENT_NOT_PASSED_ON);
    }
    if (result == FILTER_QUERY_HIDDEN) {
        return f->in_group ? hide_event(f, e, em) : put_empty_transaction(f, e, em);
    }
    filter_query_mask_databases(&f->options.tables, &q, f->copy.data);
    bool is_changed = memcmp(f->copy.data, e->bytes, e->n) != 0;
    f->is_changed = f->is_changed || is_changed;
    if (event_query_is(&q, "BEGIN")) {
        keep_decision(&f->begin, query_after_thread(e), !is_changed);
        memcpy(f->masked_begin, f->copy.data + QUERY_DB_LENGTH_AT, f->begin.n);
    }
    if (is_compressed && (f->options.unpacks_events || result == FILTER_QUERY_EDITED)) {
        f->copy.data[TYPE_AT] = EVENT_QUERY;
        tail = (struct span){text, q.text_len};
    }
    return put_event(f, e, head, tail, em);
}

/* ---- compressed transactions ---- */

[[nodiscard]] static int take_payload(struct filter *f, const struct fed_event *e,
                                      struct errmsg *em)
{
    struct event_payload payload;
    if (e->is_inner) {
        return event_malformed(e->bytes, e->n, em);
    }
    if (!e->is_whole) {
        return FILTER_NEEDS_ALL;
    }
    f->stream = f->stream ? f->stream : payload_stream_new();
    int rv = event_payload_read(e->format, e->bytes, e->size, &payload, em);
    rv = rv ? rv : payload_stream_begin(f->stream, &payload, em);
    if (rv) {
        return rv;
    }
    if (f->options.keeps_sizes) {
        f->packer = f->packer ? f->packer : payload_packer_new();
        payload_packer_begin(f->packer);
    }
    f->is_unpacking = true;
    f->has_grown = f->has_grown || !f->options.keeps_sizes;
    f->is_changed = false;
    f->payload = *e;
    f->inner_format = *f->format;
    f->inner_format.checksum = CHECKSUM_NONE;
    f->inner_left = payload.compression == PAYLOAD_PLAIN ? payload.n : payload.size;
    f->inner_end = 0;
    return FILTER_TAKEN;
}

/* Gives an event of a compressed transaction a position inside that transaction's event. The first
 * one, BEGIN, ends as many bytes after the start as it is long: readers subtract its size to find
 * where the transaction begins. Each later one ends one byte further on, and the last one at the
 * end. If there are more events than bytes, the last ones share a position, and a reader that
 * continues there gets them again. */
static void place_inner_event(struct filter *f, struct fed_event *e)
{
    uint64_t end = f->payload.end;
    f->inner_end = f->inner_end ? f->inner_end + 1 : end - f->payload.size + e->n + f->crc_size;
    f->inner_left -= e->n;
    e->end = f->inner_left ? f->inner_end : end;
    e->log_pos = f->options.keeps_sizes ? 0 : !f->inner_left || e->end < end ? e->end : end - 1;
}

[[nodiscard]] static int take_event(struct filter *f, const struct fed_event *e, struct errmsg *em);

[[nodiscard]] static int unpack_next_event(struct filter *f, size_t *work, struct errmsg *em)
{
    struct span inner;
    int rv = payload_stream_next(f->stream, &inner, em);
    if (rv > 0) {
        struct fed_event e = {&f->inner_format, inner.data,       inner.len,
                              inner.len,        .is_whole = true, .is_inner = true};
        *work = inner.len;
        place_inner_event(f, &e);
        return take_event(f, &e, em);
    }
    f->is_unpacking = false;
    if (rv || !f->options.keeps_sizes) {
        return rv;
    }
    if (!f->is_changed) {
        return put_copy(f, &f->payload, em);
    }
    buf_reset(&f->copy);
    buf_bytes(&f->copy, f->payload.bytes, EVENT_HEADER_SIZE);
    struct span packed = payload_packer_end(f->packer, &f->copy);
    return packed.len && !f->copy.err
               ? put_event(f, &f->payload, (struct span){f->copy.data, f->copy.len}, packed, em)
               : err_set(em, E_TOOBIG, "a transaction is too large to be compressed again");
}

/* ---- all events ---- */

[[nodiscard]] static int take_other_event(struct filter *f, const struct fed_event *e,
                                          struct errmsg *em)
{
    uint8_t type = e->bytes[TYPE_AT];
    struct event_gtid g;
    switch (type) {
    case EVENT_QUERY:
    case EVENT_QUERY_COMPRESSED:
    case EVENT_EXECUTE_LOAD_QUERY: return take_query(f, e, em);
    case EVENT_TRANSACTION_PAYLOAD: return take_payload(f, e, em);
    case EVENT_MARIADB_GTID:
        f->in_group = !event_gtid_read(e->format, e->bytes, e->size, &g, nullptr) &&
                      !(g.flags & GTID_STANDALONE);
        return show_event(f, e, em);
    case EVENT_GTID:
    case EVENT_GTID_TAGGED:
    case EVENT_ANONYMOUS_GTID:
    case EVENT_XID:
    case EVENT_XA_PREPARE:
    case EVENT_INCIDENT: f->in_group = false; return show_event(f, e, em);
    default: break;
    }
    if (!f->patterns || txn_is_between(type)) {
        return show_event(f, e, em);
    }
    /* All other known types have statement texts, or values that a statement uses. */
    if (event_type_is_known(type) || e->bytes[FLAGS_AT] & EVENT_FLAG_IGNORABLE) {
        return hide_event(f, e, em);
    }
    return err_set(em, FILTER_REFUSED, "it has an event of the unknown type %u. Upgrade Holdfast",
                   type);
}

static int take_event(struct filter *f, const struct fed_event *e, struct errmsg *em)
{
    uint8_t type = e->bytes[TYPE_AT];
    if (type == EVENT_TABLE_MAP) {
        return take_map(f, e, em);
    }
    if (type == EVENT_ROWS_FRAGMENT) {
        return take_fragment(f, e, em);
    }
    f->previous_fragment = 0;
    if (event_is_rows(type)) {
        return take_rows(f, e, em);
    }
    if (!f->is_mixed && !f->shown_ids.len && !f->holds_rows) {
        return take_other_event(f, e, em);
    }
    if (!e->is_whole && filter_queue_first_held(&f->queue)) {
        return FILTER_NEEDS_ALL;
    }
    end_held_statement(f); /* a statement that has failed may lack its last row event */
    int rv = take_other_event(f, e, em);
    if (rv != FILTER_NEEDS_ALL) {
        forget_statement(f);
    }
    return rv;
}

/* Can a reader have stopped inside this event? */
static bool has_position_inside(const struct filter *f, const struct fed_event *e)
{
    return e->bytes[TYPE_AT] == EVENT_TRANSACTION_PAYLOAD
               ? !f->options.keeps_sizes
               : e->bytes[TYPE_AT] == EVENT_QUERY && f->format->flavour == FLAVOUR_MYSQL &&
                     !f->in_group && f->skip_to == place_of_begin(f, e).end;
}

int filter_feed(struct filter *f, const struct event_format *format, const uint8_t *event,
                bool is_whole, uint64_t start, struct errmsg *em)
{
    struct fed_event e = {
        .format = format, .bytes = event, .size = event_size(event), .is_whole = is_whole};
    f->format = format;
    f->crc_size = event_crc_size(format, EVENT_QUERY);
    if (e.size < EVENT_HEADER_SIZE + f->crc_size) {
        return event_malformed(event, e.size, em);
    }
    e.n = e.size - f->crc_size;
    e.end = e.log_pos = start + e.size;
    f->skip_to = start < f->skip_to ? f->skip_to : 0;
    if (f->skip_to && f->skip_to < e.end && !has_position_inside(f, &e)) {
        return err_set(em, FILTER_BAD_POSITION, "no event begins at %llu",
                       (unsigned long long)f->skip_to);
    }
    int rv = take_event(f, &e, em);
    if (rv != FILTER_NEEDS_ALL && f->skip_to <= e.end && !f->is_unpacking) {
        f->skip_to = 0; /* the next event may be in another file */
    }
    return rv;
}

/* A server skips an event of this type. */
static void make_ignorable(struct queued_event *queued)
{
    uint8_t *event = (uint8_t *)(queued + 1);
    queued->n = EVENT_HEADER_SIZE;
    event[TYPE_AT] = EVENT_IGNORABLE;
    le_put(event + FLAGS_AT, EVENT_FLAG_IGNORABLE, 2);
}

int filter_next(struct filter *f, struct filter_output *out, struct errmsg *em)
{
    *out = (struct filter_output){.size = 0};
    for (struct queued_event *queued; (queued = filter_queue_take(&f->queue));) {
        if (queued->is_known || (queued->is_hidden && !queued->size)) {
            continue;
        }
        if (queued->is_hidden) {
            make_ignorable(queued);
        }
        if (queued->is_inner && f->options.keeps_sizes) {
            payload_packer_add(f->packer, filter_queue_complete(&f->queue, queued, 0));
            continue;
        }
        out->bytes = filter_queue_complete(&f->queue, queued, f->crc_size);
        out->size = out->bytes.len + f->queue.left;
        return 1;
    }
    if (!f->is_unpacking) {
        return 0;
    }
    int rv = unpack_next_event(f, &out->work, em);
    f->skip_to = f->is_unpacking ? f->skip_to : 0;
    return rv < 0 ? rv : 1;
}

struct span filter_next_piece(struct filter *f, size_t max)
{
    return filter_queue_next_piece(&f->queue, max);
}
