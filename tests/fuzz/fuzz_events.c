/* fuzz_events: a binlog file, from its first event on, as a source would send it.
 *
 * Input: flags (1: correct the checksums; 2: correct the sizes too; 4: begin as MariaDB), then the
 * bytes of a file. Each function that reads a type of event gets every event, whatever its type is.
 *
 * Properties: the returned ranges are inside of the event. An error has a message, and changes
 * neither the format nor the transaction tracker. An event that our own builders make from it is
 * read in the same way. */
#include "protocol/binlog/event.h"
#include "protocol/binlog/tail.h"
#include "protocol/binlog/txn.h"
#include "tests/fuzz/fuzz.h"
#include "tests/peer.h"

constexpr int FIX_CRC = 1;
constexpr int FIX_SIZE = 2;
constexpr int MARIADB = 4;
constexpr int SIZE_AT = 9;
constexpr int EVENTS_MAX = 512;

static bool is_inside(const void *p, size_t len, const uint8_t *event, size_t n)
{
    const uint8_t *at = p;
    return len == 0 || (at >= event && len <= n && at + len <= event + n);
}

static void check_rotate(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_rotate r, again;
    struct buf b;
    if (event_rotate_read(f, event, n, &r, nullptr)) {
        return;
    }
    buf_init(&b, 1 << 16);
    event_build_rotate(&b, 7, (enum event_checksum)f->checksum, r.name, r.pos);
    MUST(!b.err && event_crc_check(f, b.data, b.len, nullptr) == 0);
    MUST(event_rotate_read(f, b.data, b.len, &again, nullptr) == 0);
    MUST(again.pos == r.pos && !strcmp(again.name, r.name));
    buf_free(&b);
}

static void check_heartbeat(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_rotate r, again;
    struct buf b;
    if (event_heartbeat_read(f, event, n, &r, nullptr)) {
        return;
    }
    buf_init(&b, 1 << 16);
    event_build_heartbeat(&b, 7, (enum event_checksum)f->checksum, true, r.name, r.pos);
    MUST(!b.err && event_crc_check(f, b.data, b.len, nullptr) == 0);
    MUST(event_heartbeat_read(f, b.data, b.len, &again, nullptr) == 0);
    MUST(again.pos == r.pos && !strcmp(again.name, r.name));
    buf_free(&b);
}

static void check_gtid(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_gtid g;
    struct gtid again;
    char text[GTID_TEXT_SIZE];
    struct errmsg em = {.text = ""};
    if (event_gtid_read(f, event, n, &g, &em)) {
        MUST(em.text[0]);
        return;
    }
    gtid_text(&g.gtid, text, sizeof text);
    if (g.gtid.flavour != FLAVOUR_NONE) {
        MUST(gtid_parse(&again, g.gtid.flavour, text, nullptr) == 0 && gtid_equal(&g.gtid, &again));
        struct gtid_set *set = gtid_set_new(g.gtid.flavour);
        MUST(gtid_set_add(set, &g.gtid) == 0 && gtid_set_contains(set, &g.gtid));
        gtid_set_free(set);
    }
}

static void check_sets(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MYSQL), *state = gtid_set_new(FLAVOUR_MARIADB);
    uint8_t flags = 0;
    struct buf b;
    if (event_gtid_list_read(f, event, n, set, nullptr, nullptr)) {
        MUST(gtid_set_is_empty(set));
    }
    if (event_gtid_list_read(f, event, n, state, &flags, nullptr) == 0) {
        struct gtid_set *again = gtid_set_new(FLAVOUR_MARIADB);
        buf_init(&b, 1 << 24);
        event_build_gtid_list(&b, 7, (enum event_checksum)f->checksum, state, flags, 4);
        MUST(!b.err && event_gtid_list_read(f, b.data, b.len, again, &flags, nullptr) == 0);
        MUST(gtid_set_equal(state, again));
        buf_free(&b);
        gtid_set_free(again);
    }
    MUST(gtid_set_intervals(set) <= n && gtid_set_intervals(state) <= n);
    gtid_set_free(set);
    gtid_set_free(state);
}

static void check_texts(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_query q;
    if (event_query_read(f, event, n, &q, nullptr) == 0) {
        MUST(is_inside(q.db, q.db_len, event, n) && is_inside(q.text, q.text_len, event, n));
        (void)event_query_is(&q, "COMMIT");
        (void)event_query_begins(&q, "XA START ");
    }
}

/* If the event is a format description, our own copy of it must be valid too. */
static void check_format(struct event_format *f, const uint8_t *event, size_t n, unsigned how)
{
    struct event_format before = *f, again;
    struct buf b;
    if (event_format_read(event, n, f, nullptr)) {
        MUST(!memcmp(&before, f, sizeof before));
        return;
    }
    MUST(strnlen(f->version, sizeof f->version) < sizeof f->version);
    buf_init(&b, EVENT_FORMAT_MAX);
    MUST(event_build_format(&b, event, n, how, nullptr) == 0 && b.len == n);
    MUST(event_crc_check(f, b.data, b.len, nullptr) == 0);
    MUST(event_format_read(b.data, b.len, &again, nullptr) == 0);
    MUST(!strcmp(again.version, f->version) && again.checksum == f->checksum);
    MUST(!memcmp(again.post_header, f->post_header, sizeof again.post_header));
    buf_free(&b);
}

static void check_txn(struct txn *t, const struct event_format *f, const uint8_t *event, size_t n)
{
    struct txn before = *t;
    struct errmsg em = {.text = ""};
    int rc = txn_feed(t, f, event, n, &em);
    if (rc < 0) {
        MUST(em.text[0] && (rc == E_MALFORMED || rc == E_UNSUPPORTED));
        MUST(!memcmp(&before, t, sizeof before));
    } else {
        MUST(txn_is_open(t) == (rc == TXN_INSIDE));
    }
}

static void check_info(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct buf info;
    buf_init(&info, 8 * n + 65536);
    event_info(f, event, n, &info);
    MUST(!info.err);
    buf_free(&info);
}

static void check_all_readers(struct event_format *f, struct txn *t, uint8_t *event, size_t n,
                              unsigned flags)
{
    struct event_header h;
    struct cur body;
    if (flags & FIX_SIZE && n >= EVENT_HEADER_SIZE) {
        for (size_t i = 0; i < 4; i++) {
            event[SIZE_AT + i] = (uint8_t)(n >> (8 * i));
        }
    }
    if (flags & FIX_CRC && n >= EVENT_HEADER_SIZE + EVENT_CRC_SIZE && event_crc_size(f, event[4])) {
        event_crc_set(event, n);
        MUST(event_header_read(event, n, &h, nullptr) ||
             event_crc_check(f, event, n, nullptr) == 0);
    }
    (void)event_crc_check(f, event, n, nullptr);
    if (event_body(f, event, n, &body, nullptr) == 0) {
        MUST(is_inside(body.p, cur_left(&body), event, n));
    }
    check_format(f, event, n, flags >> 4 & 3);
    check_rotate(f, event, n);
    check_heartbeat(f, event, n);
    check_gtid(f, event, n);
    check_sets(f, event, n);
    check_texts(f, event, n);
    check_info(f, event, n);
    check_txn(t, f, event, n);
}

/* The rejoin reads a list that a gate has made, or any bytes if the gate is compromised. */
static bool check_cut_rows(enum flavour flavour, const uint8_t *list, size_t n)
{
    struct cur c = cur_of(list, n);
    struct table_map map;
    bool is_valid = true;
    for (struct span table = {}, row; is_valid && cut_rows_next(&c, &table, &row);) {
        is_valid = !table_map_read_body(flavour, table, &map, nullptr);
        if (is_valid) {
            struct cell *cells = calloc(map.n + 1, sizeof *cells);
            is_valid = cut_rows_read(row, &map, cells);
            free(cells);
            table_map_free(&map);
        }
    }
    return is_valid && cur_done(&c);
}

static void check_tail(enum flavour flavour, const struct buf *file)
{
    LOCAL_GTIDS(held) = gtid_set_new(flavour);
    LOCAL_BUF(gtids, 1 << 20);
    struct errmsg em = {.text = ""};
    struct tail tail;
    uint8_t *bytes = fuzz_exact(file->data, file->len);
    tail_init(&tail, held);
    MUST(!tail_read_file(&tail, bytes, file->len, EVENT_MAGIC_SIZE, &em) || em.text[0]);
    MUST(tail.offset < file->len);
    MUST(tail.rows.list.err ||
         check_cut_rows(tail.format.flavour, tail.rows.list.data, tail.rows.list.len));
    uint64_t end;
    MUST(tail_find_intact_end(bytes, file->len, EVENT_MAGIC_SIZE, &end, nullptr) ||
         (end >= EVENT_MAGIC_SIZE && end <= file->len));
    tail_print_gtids(&tail, &gtids);
    tail_free(&tail);
    free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    unsigned flags = cur_u8(&in);
    (void)check_cut_rows(flags & 1 ? FLAVOUR_MYSQL : FLAVOUR_MARIADB, in.p, cur_left(&in));
    struct event_format f;
    struct txn t;
    event_format_init(&f, flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, CHECKSUM_CRC32);
    txn_init(&t);
    LOCAL_BUF(file, SIZE_MAX);
    buf_str(&file, EVENT_MAGIC);
    if (cur_left(&in) >= EVENT_MAGIC_SIZE && !memcmp(in.p, EVENT_MAGIC, EVENT_MAGIC_SIZE)) {
        cur_skip(&in, EVENT_MAGIC_SIZE);
    }
    for (int i = 0; i < EVENTS_MAX && cur_left(&in); i++) {
        struct event_header h;
        size_t n = cur_left(&in);
        if (event_peek(in.p, n, &h, nullptr) == 0 && h.size < n) {
            n = h.size;
        }
        uint8_t *event = fuzz_exact(cur_bytes(&in, n), n);
        check_all_readers(&f, &t, event, n, flags);
        buf_bytes(&file, event, n);
        free(event);
    }
    check_tail(f.flavour, &file);
    return 0;
}
