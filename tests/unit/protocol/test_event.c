/* test_event: every event of the sample files is decoded to the values in its listing. The
 * checksum detects every flipped bit. No truncated or changed event makes a function read
 * outside its bytes. Events that we build equal those that real servers sent. */
#include "protocol/binlog/event.h"
#include "protocol/binlog/txn.h"
#include "tests/peer.h"
#include "tests/unit/sample.h"
#include "tests/unit/unit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int BUF_MAX = 1 << 20;

/* Calls check() for each event in the listings of all samples, with the format of its file. */
static void each_event(void (*check)(const struct sample *s, const struct sample_event *e,
                                     const struct event_format *f))
{
    size_t count;
    const struct sample *list = samples(&count);
    for (size_t i = 0; i < count; i++) {
        const struct sample *s = &list[i];
        struct event_format f;
        struct errmsg em = {""};
        UNIT_MEM(s->data, EVENT_MAGIC, EVENT_MAGIC_SIZE);
        UNIT_REQUIRE(s->events[0].offset == EVENT_MAGIC_SIZE);
        if (!UNIT_INT(event_format_read(s->data + EVENT_MAGIC_SIZE, s->events[0].size, &f, &em),
                      0)) {
            printf("# %s: %s\n", s->name, em.text);
            continue;
        }
        for (size_t k = 0; k < s->count; k++) {
            check(s, &s->events[k], &f);
        }
    }
}

/* ---- the recorded files ---- */

static void check_gtid(const struct sample_event *e, const struct event_format *f,
                       const uint8_t *event)
{
    struct event_gtid g;
    char text[GTID_TEXT_SIZE];
    if (UNIT_INT(event_gtid_read(f, event, e->size, &g, nullptr), 0)) {
        gtid_text(&g.gtid, text, sizeof text);
        UNIT_STR(text, e->gtid);
        UNIT_UINT(g.transaction_length, e->length);
    }
}

static size_t needlessly_tagged;

/* The GTID set in the event must equal the one in the listing, and must be encoded to the same
 * bytes again (MariaDB: to as many bytes).
 *
 * There is one exception. A MySQL server that has seen a tag may use the encoding for tagged
 * GTIDs even if the set has no tag. We use the plain encoding then. */
static void check_set(const struct sample_event *e, const struct event_format *f,
                      const uint8_t *event)
{
    bool mysql = e->type == EVENT_PREVIOUS_GTIDS;
    const char *text = strcmp(e->gtid, "-") ? e->gtid : "";
    struct gtid_set *set = gtid_set_new(mysql ? FLAVOUR_MYSQL : FLAVOUR_MARIADB),
                    *want = gtid_set_new(gtid_set_flavour(set));
    uint8_t flags = 0xff;
    struct cur body;
    struct buf b;
    buf_init(&b, BUF_MAX);
    UNIT_INT(event_gtid_list_read(f, event, e->size, set, &flags, nullptr), 0);
    UNIT_TRUE(mysql || flags == 0);
    UNIT_INT(gtid_set_parse(want, text, strlen(text), nullptr), 0);
    UNIT_TRUE(gtid_set_equal(set, want));
    gtid_set_encode(set, &b);
    UNIT_INT(event_body(f, event, e->size, &body, nullptr), 0);
    if (mysql && body.p[7] == 1 && b.data[7] == 0) {
        needlessly_tagged++;
    } else if (UNIT_UINT(b.len, cur_left(&body)) && mysql) {
        UNIT_MEM(b.data, body.p, b.len);
    }
    buf_free(&b);
    gtid_set_free(set);
    gtid_set_free(want);
}

static void check_text(const struct sample_event *e, const struct event_format *f,
                       const uint8_t *event)
{
    struct event_query q;
    struct event_rotate r;
    char text[700] = "";
    switch (e->type) {
    case EVENT_QUERY:
    case EVENT_EXECUTE_LOAD_QUERY:
        UNIT_INT(event_query_read(f, event, e->size, &q, nullptr), 0);
        UNIT_TRUE(q.text_len > 0 && q.error == 0);
        if (!strcmp(e->text, "-")) {
            return;
        }
        snprintf(text, sizeof text, "%.*s", (int)q.text_len, q.text);
        break;
    case EVENT_ROTATE:
        UNIT_INT(event_rotate_read(f, event, e->size, &r, nullptr), 0);
        snprintf(text, sizeof text, "%" PRIu64 " %s", r.pos, r.name);
        break;
    default: return;
    }
    UNIT_STR(text, e->text);
}

/* Checks the text that SHOW BINLOG EVENTS prints for the event. It must contain the values of
 * the listing, which an independent decoder has made. The end-to-end test
 * tests/e2e/clients/test_show.py compares the whole text with that of real servers. */
static void check_info(const struct sample_event *e, const struct event_format *f,
                       const uint8_t *event)
{
    struct buf info;
    buf_init(&info, 1 << 20);
    event_info(f, event, e->size, &info);
    const char *text = buf_cstr(&info);
    UNIT_TRUE(info.err == 0 && text[0] != '(');
    if (event_is_gtid((uint8_t)e->type) && strcmp(e->gtid, "-") != 0) {
        UNIT_TRUE(strstr(text, e->gtid) != nullptr);
    } else if (e->type == EVENT_QUERY) {
        /* Compare only the beginning: the listing has a blank for any other white space. */
        char begin[8];
        snprintf(begin, sizeof begin, "%s", strcmp(e->text, "-") ? e->text : "");
        UNIT_TRUE(strstr(text, begin) != nullptr);
    } else if (e->type == EVENT_XID) {
        UNIT_TRUE(strncmp(text, "COMMIT /* xid=", 14) == 0 && strstr(text, e->text) == text + 14);
    } else if (e->type == EVENT_XA_PREPARE) {
        UNIT_STR(text, !strcmp(e->text, "0 7 xa1.bq") ? "XA PREPARE X'786131',X'6271',7"
                       : !strcmp(e->text, "0 1 xa2.") ? "XA PREPARE X'786132',X'',1"
                                                      : "XA COMMIT X'786133',X'',1 ONE PHASE");
    } else if (e->type == EVENT_INCIDENT) {
        UNIT_STR(e->text, "1");
        UNIT_TRUE(strncmp(text, "#1 (LOST_EVENTS): ", 18) == 0 &&
                  (strlen(text) == 18 + 31 || strlen(text) == 18 + 57));
    } else if (e->type == EVENT_TABLE_MAP) {
        UNIT_TRUE(strncmp(text, "table_id: ", 10) == 0 && text[strlen(text) - 1] == ')' &&
                  strchr(text, '.'));
    } else if (e->type == EVENT_FORMAT_DESCRIPTION) {
        UNIT_TRUE(strncmp(text, "Server ver: ", 12) == 0);
    }
    buf_free(&info);
}

static size_t seen[256];

static void check_listed(const struct sample *s, const struct sample_event *e,
                         const struct event_format *f)
{
    struct event_header h;
    struct errmsg em = {""};
    UNIT_REQUIRE(e->offset + e->size <= s->size);
    uint8_t *event = sample_exact(s->data + e->offset, e->size);
    if (!UNIT_INT(event_header_read(event, e->size, &h, &em), 0) ||
        !UNIT_INT(event_crc_check(f, event, e->size, &em), 0)) {
        printf("# %s at %zu: %s\n", s->name, e->offset, em.text);
    }
    UNIT_UINT(h.type, e->type);
    UNIT_UINT(h.log_pos, e->log_pos);
    UNIT_TRUE(strcmp(event_type_name(h.type), "Unknown") != 0);
    seen[h.type]++;
    check_info(e, f, event);
    if (event_is_gtid(h.type)) {
        check_gtid(e, f, event);
    } else if (h.type == EVENT_PREVIOUS_GTIDS || h.type == EVENT_GTID_LIST) {
        check_set(e, f, event);
    } else {
        check_text(e, f, event);
    }
    free(event);
}

static void samples_read_as_listed(void)
{
    memset(seen, 0, sizeof seen);
    needlessly_tagged = 0;
    each_event(check_listed);
    UNIT_UINT(needlessly_tagged, 2);
    static const uint8_t wanted[] = {EVENT_QUERY,
                                     EVENT_ROTATE,
                                     EVENT_INTVAR,
                                     EVENT_RAND,
                                     EVENT_USER_VAR,
                                     EVENT_FORMAT_DESCRIPTION,
                                     EVENT_XID,
                                     EVENT_BEGIN_LOAD_QUERY,
                                     EVENT_EXECUTE_LOAD_QUERY,
                                     EVENT_TABLE_MAP,
                                     EVENT_INCIDENT,
                                     EVENT_ROWS_QUERY,
                                     EVENT_GTID,
                                     EVENT_ANONYMOUS_GTID,
                                     EVENT_PREVIOUS_GTIDS,
                                     EVENT_XA_PREPARE,
                                     EVENT_PARTIAL_UPDATE_ROWS,
                                     EVENT_TRANSACTION_PAYLOAD,
                                     EVENT_GTID_TAGGED,
                                     EVENT_ANNOTATE_ROWS,
                                     EVENT_BINLOG_CHECKPOINT,
                                     EVENT_MARIADB_GTID,
                                     EVENT_GTID_LIST,
                                     EVENT_START_ENCRYPTION,
                                     EVENT_QUERY_COMPRESSED,
                                     EVENT_WRITE_ROWS_COMPRESSED};
    for (size_t i = 0; i < sizeof wanted; i++) {
        if (!UNIT_TRUE(seen[wanted[i]] > 0)) {
            printf("# no %s in the samples\n", event_type_name(wanted[i]));
        }
    }
}

/* The events of each listing follow each other without a gap, up to the end of the file. Two
 * files are different: one is torn, and one is encrypted. */
static void samples_are_whole(void)
{
    size_t count, cut = 0;
    const struct sample *list = samples(&count);
    for (size_t i = 0; i < count; i++) {
        const struct sample_event *last = &list[i].events[list[i].count - 1];
        cut += last->offset + last->size != list[i].size;
        for (size_t k = 1; k < list[i].count; k++) {
            UNIT_UINT(list[i].events[k].offset,
                      list[i].events[k - 1].offset + list[i].events[k - 1].size);
        }
    }
    UNIT_UINT(cut, 2);
}

static void formats(void)
{
    static const struct {
        const char *name, *version;
        enum flavour flavour;
        unsigned checksum, types, gtid_header;
        bool created;
    } known[] = {
        {"mysql-5.6-all-events/mysql-bin.000001", "5.6.24-log", FLAVOUR_MYSQL, 1, 35, 25, true},
        {"mysql-5.6-all-events/mysql-bin.000004", "5.6.24-log", FLAVOUR_MYSQL, 0, 35, 25, false},
        {"mysql-9.7-all-events/mysql-bin.000001", "9.7.4-2", FLAVOUR_MYSQL, 1, 42, 42, true},
        {"mysql-9.7-all-events/mysql-bin.000012", "9.7.4-2", FLAVOUR_MYSQL, 0, 42, 42, false},
        {"mariadb-10.11-all-events/mysql-bin.000001", "10.11.19-MariaDB-0+deb12u1-log",
         FLAVOUR_MARIADB, 1, 171, 0, true},
        {"mariadb-11.8-all-events/mysql-bin.000004", "11.8.", FLAVOUR_MARIADB, 0, 171, 0, false},
    };
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        const struct sample *s = sample_named(known[i].name);
        struct event_format f;
        UNIT_INT(event_format_read(s->data + 4, s->events[0].size, &f, nullptr), 0);
        UNIT_TRUE(!strncmp(f.version, known[i].version, strlen(known[i].version)));
        UNIT_INT(f.flavour, known[i].flavour);
        UNIT_UINT(f.checksum, known[i].checksum);
        UNIT_UINT(f.post_header_count, known[i].types);
        UNIT_UINT(f.post_header[EVENT_GTID], known[i].gtid_header);
        UNIT_UINT(f.created != 0, known[i].created);
        UNIT_UINT(event_crc_size(&f, EVENT_FORMAT_DESCRIPTION), 4);
        UNIT_UINT(event_crc_size(&f, EVENT_XID), known[i].checksum ? 4 : 0);
    }
}

/* ---- checksums ---- */

static void check_flips(const struct sample *s, const struct sample_event *e,
                        const struct event_format *f)
{
    uint8_t *event = sample_exact(s->data + e->offset, e->size);
    for (size_t bit = 0; bit < e->size * 8 && event_crc_size(f, event[4]); bit++) {
        bool in_use = e->type == EVENT_FORMAT_DESCRIPTION && bit == 17 * 8;
        bool says_no_crc = e->type != EVENT_FORMAT_DESCRIPTION && f->checksum == CHECKSUM_NONE;
        event[bit / 8] ^= (uint8_t)(1 << bit % 8);
        int rc = event_crc_check(f, event, e->size, nullptr);
        if (in_use || says_no_crc) {
            UNIT_INT(rc, 0);
        } else if (rc != E_CORRUPT && !(rc == E_MALFORMED && bit / 8 >= 9 && bit / 8 < 13) &&
                   event_crc_size(f, event[4])) {
            UNIT_TRUE(false);
            printf("# %s at %zu: bit %zu flipped: %d\n", s->name, e->offset, bit, rc);
        }
        event[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    UNIT_INT(event_crc_check(f, event, e->size, nullptr), 0);
    if (event_crc_size(f, event[4])) {
        event[e->size - 1] ^= 0xff;
        event_crc_set(event, e->size);
        UNIT_MEM(event, s->data + e->offset, e->size);
    }
    free(event);
}

/* A MariaDB server with --version=TEXT writes that text into its binlog files as the server's
 * version. The number of event types still shows that it is MariaDB. */
static void format_with_a_hidden_version(void)
{
    static const char *const names[] = {"mariadb-10.11-all-events/mysql-bin.000001",
                                        "mariadb-11.8-all-events/mysql-bin.000004"};
    for (size_t i = 0; i < 2; i++) {
        const struct sample *s = sample_named(names[i]);
        struct event_format f;
        uint8_t fde[EVENT_FORMAT_MAX] = {};
        UNIT_REQUIRE(s->events[0].size <= sizeof fde);
        memcpy(fde, s->data + 4, s->events[0].size);
        memset(fde + EVENT_HEADER_SIZE + 2, 0, EVENT_VERSION_SIZE - 1);
        memcpy(fde + EVENT_HEADER_SIZE + 2, "8.0.36", 6);
        event_crc_set(fde, s->events[0].size);
        UNIT_INT(event_format_read(fde, s->events[0].size, &f, nullptr), 0);
        UNIT_STR(f.version, "8.0.36");
        UNIT_INT(f.flavour, FLAVOUR_MARIADB);
    }
}

static void flipped_bits_are_found(void)
{
    each_event(check_flips);
}

/* While a server writes a file, the in-use bit in its format description is set. The checksum
 * was made without the bit, so it must be compared without it. */
static void in_use_bit_does_not_count(void)
{
    const struct sample *s = sample_named("mysql-9.7-in-use/mysql-bin.000004");
    struct event_format f;
    UNIT_INT(event_format_read(s->data + 4, s->events[0].size, &f, nullptr), 0);
    UNIT_TRUE(s->data[4 + 17] & EVENT_FLAG_IN_USE);
    UNIT_INT(event_crc_check(&f, s->data + 4, s->events[0].size, nullptr), 0);
}

/* ---- truncated and changed events ---- */

static void read_all_ways(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct errmsg em;
    struct event_gtid gtid;
    struct event_rotate rotate;
    struct event_query query;
    struct event_format format = *f;
    struct txn t;
    uint8_t flags;
    struct gtid_set *set = gtid_set_new(FLAVOUR_MYSQL), *state = gtid_set_new(FLAVOUR_MARIADB);
    int ok = !event_format_read(event, n, &format, &em);
    ok += !event_crc_check(f, event, n, &em);
    ok += !event_gtid_read(f, event, n, &gtid, &em);
    ok += !event_gtid_list_read(f, event, n, set, nullptr, &em);
    ok += !event_gtid_list_read(f, event, n, state, &flags, &em);
    ok += !event_rotate_read(f, event, n, &rotate, &em);
    if (!event_query_read(f, event, n, &query, &em)) {
        ok += event_query_is(&query, "COMMIT") + event_query_begins(&query, "XA START ");
        UNIT_TRUE(query.text_len <= n && (const uint8_t *)query.text + query.text_len <= event + n);
    }
    ok += !event_heartbeat_read(f, event, n, &rotate, &em);
    txn_init(&t);
    int rc = txn_feed(&t, f, event, n, &em);
    UNIT_TRUE(ok >= 0 && rc <= TXN_END);
    struct buf info;
    buf_init(&info, 1 << 20);
    event_info(f, event, n, &info);
    UNIT_INT(info.err, 0);
    buf_free(&info);
    gtid_set_free(set);
    gtid_set_free(state);
}

static void put_size(uint8_t *event, size_t n)
{
    for (size_t i = 0; i < 4 && n >= 13; i++) {
        event[9 + i] = (uint8_t)(n >> (8 * i));
    }
}

static void check_cuts(const struct sample *s, const struct sample_event *e,
                       const struct event_format *f)
{
    struct event_header h;
    for (size_t n = 0; n < e->size; n++) {
        uint8_t *event = sample_exact(s->data + e->offset, n);
        UNIT_INT(event_header_read(event, n, &h, nullptr), E_MALFORMED);
        read_all_ways(f, event, n);
        put_size(event, n);
        read_all_ways(f, event, n);
        free(event);
    }
}

static void cut_events_do_no_harm(void)
{
    each_event(check_cuts);
}

static uint64_t mutation_seed;

static void check_mutations(const struct sample *s, const struct sample_event *e,
                            const struct event_format *f)
{
    for (int round = 0; round < 60; round++) {
        uint8_t *event = sample_exact(s->data + e->offset, e->size);
        uint64_t changes = 1 + sample_random(&mutation_seed) % 4;
        struct event_format wrong = *f;
        for (uint64_t i = 0; i < changes; i++) {
            uint64_t r = sample_random(&mutation_seed);
            size_t at = (size_t)(r >> 16) % e->size;
            event[at] = r & 256 ? (uint8_t)r : r & 512 ? 0xff : (uint8_t)(event[at] + 1);
        }
        put_size(event, e->size);
        wrong.post_header[e->type] = (uint8_t)sample_random(&mutation_seed);
        read_all_ways(f, event, e->size);
        read_all_ways(&wrong, event, e->size);
        free(event);
    }
}

static void changed_events_do_no_harm(void)
{
    mutation_seed = unit_seed();
    each_event(check_mutations);
}

static void wrong_types_are_refused(void)
{
    const struct sample *s = sample_named("mysql-9.7-all-events/mysql-bin.000005");
    const uint8_t *fde = s->data + 4, *previous = s->data + s->events[1].offset;
    struct event_format f, same;
    struct event_gtid gtid;
    struct event_rotate rotate;
    struct event_query query;
    struct errmsg em = {""};
    UNIT_INT(event_format_read(fde, s->events[0].size, &f, nullptr), 0);
    same = f;
    UNIT_INT(event_format_read(previous, s->events[1].size, &f, &em), E_MALFORMED);
    UNIT_MEM(&f, &same, sizeof f);
    UNIT_TRUE(em.text[0] != 0);
    UNIT_INT(event_gtid_read(&f, fde, s->events[0].size, &gtid, nullptr), E_MALFORMED);
    UNIT_INT(event_rotate_read(&f, fde, s->events[0].size, &rotate, nullptr), E_MALFORMED);
    UNIT_INT(event_query_read(&f, fde, s->events[0].size, &query, nullptr), E_MALFORMED);
    UNIT_INT(event_heartbeat_read(&f, fde, s->events[0].size, &rotate, nullptr), E_MALFORMED);
}

/* ---- events that we build ---- */

static void is_bytes(struct buf *b, const void *bytes, size_t n)
{
    UNIT_INT(b->err, 0);
    if (UNIT_UINT(b->len, n)) {
        UNIT_MEM(b->data, bytes, n);
    }
    buf_reset(b);
}

static uint32_t crc_at_end(const struct buf *b)
{
    const uint8_t *p = b->data + b->len - 4;
    return (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

/* The expected bytes and checksums were captured from connections of real servers. */
static void built_as_captured(void)
{
    struct buf b;
    struct gtid_set *state = gtid_set_new(FLAVOUR_MARIADB);
    buf_init(&b, BUF_MAX);
    event_build_rotate(&b, 11, CHECKSUM_CRC32, "mysql-bin.000002", 4);
    is_bytes(
        &b,
        "\0\0\0\0\x04\x0b\0\0\0\x2f\0\0\0\0\0\0\0\x20\0\x04\0\0\0\0\0\0\0mysql-bin.000002\xb6\x58\xa4\x86",
        47);
    event_build_rotate(&b, 11, CHECKSUM_NONE, "mysql-bin.000002", 4);
    is_bytes(&b, "\0\0\0\0\x04\x0b\0\0\0\x2b\0\0\0\0\0\0\0\x20\0\x04\0\0\0\0\0\0\0mysql-bin.000002",
             43);
    event_build_heartbeat(&b, 11, CHECKSUM_CRC32, true, "mysql-bin.000002", 1399);
    is_bytes(&b,
             "\0\0\0\0\x29\x0b\0\0\0\x2f\0\0\0\x77\x05\0\0\0\0\x01\x10"
             "mysql-bin.000002\x02\x03\xfc\x77\x05\0\xf1\xdb\x12\x75",
             47);
    event_build_heartbeat(&b, 13, CHECKSUM_CRC32, true, "mysql-bin.000001", 1118);
    UNIT_UINT(crc_at_end(&b), 0x7764d1a5);
    buf_reset(&b);
    event_build_heartbeat(&b, 11, CHECKSUM_CRC32, false, "mysql-bin.000002", 2135);
    UNIT_UINT(b.len, 39);
    UNIT_UINT(crc_at_end(&b), 0x43600faa);
    buf_reset(&b);
    UNIT_INT(gtid_set_parse(state, "0-31-5", 6, nullptr), 0);
    event_build_gtid_list(&b, 31, CHECKSUM_CRC32, state, 0, 1253);
    UNIT_UINT(b.len, 43);
    UNIT_UINT(crc_at_end(&b), 0xcaabb8b2);
    buf_free(&b);
    gtid_set_free(state);
}

static void built_reads_back(void)
{
    static const uint64_t positions[] = {4,     198,      250,       251,         65535,
                                         65536, 0xffffff, 0x1000000, 0x123456789a};
    struct buf b;
    struct event_rotate at;
    struct event_header h;
    buf_init(&b, BUF_MAX);
    for (size_t i = 0; i < 2 * sizeof positions / sizeof *positions; i++) {
        enum event_checksum checksum = i % 2 ? CHECKSUM_CRC32 : CHECKSUM_NONE;
        uint64_t pos = positions[i / 2];
        struct event_format f;
        event_format_init(&f, FLAVOUR_MYSQL, checksum);
        event_build_rotate(&b, 7, checksum, "b.000001", pos);
        UNIT_INT(event_crc_check(&f, b.data, b.len, nullptr), 0);
        UNIT_INT(event_rotate_read(&f, b.data, b.len, &at, nullptr), 0);
        UNIT_TRUE(at.pos == pos && !strcmp(at.name, "b.000001"));
        buf_reset(&b);
        event_build_heartbeat(&b, 7, checksum, false, "b.000001", pos);
        UNIT_INT(event_crc_check(&f, b.data, b.len, nullptr), 0);
        UNIT_INT(event_heartbeat_read(&f, b.data, b.len, &at, nullptr), 0);
        UNIT_TRUE(at.pos == (uint32_t)pos && !strcmp(at.name, "b.000001"));
        buf_reset(&b);
        event_build_heartbeat(&b, 7, checksum, true, "b.000001", pos);
        UNIT_INT(event_crc_check(&f, b.data, b.len, nullptr), 0);
        UNIT_INT(event_heartbeat_read(&f, b.data, b.len, &at, nullptr), 0);
        UNIT_TRUE(at.pos == pos && !strcmp(at.name, "b.000001"));
        UNIT_INT(event_header_read(b.data, b.len, &h, nullptr), 0);
        UNIT_TRUE(h.flags == 0 && h.server_id == 7 && h.timestamp == 0);
        for (size_t n = EVENT_HEADER_SIZE; n < b.len; n++) {
            uint8_t *cut = sample_exact(b.data, n);
            put_size(cut, n);
            read_all_ways(&f, cut, n);
            free(cut);
        }
        buf_reset(&b);
    }
    buf_free(&b);
}

static void built_gtid_lists(void)
{
    static const char *const texts[] = {"", "0-31-5", "0-41-31,0-31-1015,5-31-1,5-77-2"};
    struct buf b;
    struct event_format f;
    buf_init(&b, BUF_MAX);
    event_format_init(&f, FLAVOUR_MARIADB, CHECKSUM_CRC32);
    for (size_t i = 0; i < 3; i++) {
        struct gtid_set *state = gtid_set_new(FLAVOUR_MARIADB),
                        *back = gtid_set_new(FLAVOUR_MARIADB);
        uint8_t flags = 0;
        UNIT_INT(gtid_set_parse(state, texts[i], strlen(texts[i]), nullptr), 0);
        event_build_gtid_list(&b, 31, CHECKSUM_CRC32, state, GTID_LIST_UNTIL_REACHED, 1253);
        UNIT_INT(event_crc_check(&f, b.data, b.len, nullptr), 0);
        UNIT_INT(event_gtid_list_read(&f, b.data, b.len, back, &flags, nullptr), 0);
        UNIT_UINT(flags, GTID_LIST_UNTIL_REACHED);
        UNIT_TRUE(gtid_set_equal(state, back));
        buf_reset(&b);
        gtid_set_free(state);
        gtid_set_free(back);
    }
    buf_free(&b);
}

static void built_formats(void)
{
    static const char *const names[] = {
        "mysql-9.7-in-use/mysql-bin.000004", "mysql-9.7-all-events/mysql-bin.000012",
        "mysql-5.6-all-events/mysql-bin.000001", "mariadb-10.11-all-events/mysql-bin.000001"};
    struct buf b;
    buf_init(&b, BUF_MAX);
    for (size_t i = 0; i < 16; i++) {
        const struct sample *s = sample_named(names[i / 4]);
        const uint8_t *fde = s->data + 4;
        size_t n = s->events[0].size;
        unsigned how = i % 4;
        struct event_format was, is;
        struct event_header h;
        UNIT_INT(event_build_format(&b, fde, n, how, nullptr), 0);
        UNIT_INT(event_format_read(fde, n, &was, nullptr), 0);
        UNIT_INT(event_format_read(b.data, b.len, &is, nullptr), 0);
        UNIT_INT(event_crc_check(&is, b.data, b.len, nullptr), 0);
        UNIT_INT(event_header_read(b.data, b.len, &h, nullptr), 0);
        UNIT_UINT(is.created, how & EVENT_FDE_CREATED_0 ? 0 : was.created);
        UNIT_UINT(h.log_pos, how & EVENT_FDE_LOG_POS_0 ? 0 : s->events[0].log_pos);
        UNIT_UINT(h.flags & EVENT_FLAG_IN_USE, 0);
        is.created = was.created;
        UNIT_MEM(&is, &was, sizeof is);
        if (how == EVENT_FDE_AS_IS) {
            /* Only the in-use bit may differ. The stored checksum is right with and without it. */
            UNIT_MEM(b.data + 19, fde + 19, n - 19);
        }
        buf_reset(&b);
        UNIT_INT(
            event_build_format(&b, s->data + s->events[1].offset, s->events[1].size, how, nullptr),
            E_MALFORMED);
        UNIT_UINT(b.len, 0);
    }
    buf_free(&b);
    buf_init(&b, 50);
    const struct sample *s = sample_named(names[0]);
    UNIT_INT(event_build_format(&b, s->data + 4, s->events[0].size, 0, nullptr), E_TOOBIG);
    event_build_rotate(&b, 1, CHECKSUM_CRC32, "a name that does not fit into fifty bytes", 4);
    UNIT_INT(b.err, E_TOOBIG);
    buf_free(&b);
}

/* ---- GTID events written by hand ---- */

static void gtid_variants(void)
{
    struct event_format f;
    struct event_gtid g;
    char text[GTID_TEXT_SIZE];
    event_format_init(&f, FLAVOUR_MYSQL, CHECKSUM_CRC32);
    static const uint8_t tagged[] =
        "\x9d\xb3\x00\x6b\x2a\x0d\0\0\0\x50\0\0\0\x3e\x01\0\0\0\0\x02\x72\0\0\0\x02"
        "\xe8\x3c\xea\x29\x02\x95\x03\x48\x22\xc5\x03\xe1"
        "\x02\x59\x03\x04\xf1\x03\0\0\0\x02\x04\x04\x06\x0amytag\x08\0\x0a\x04"
        "\x0c\x7f\xbf\xc1\xbc\x74\xbb\x60\x06\x10\x85\x05\x12"
        "\x83\x12\x0b\xdc\xab\x70\x04";
    UNIT_INT(event_crc_check(&f, tagged, sizeof tagged - 1, nullptr), 0);
    UNIT_INT(event_gtid_read(&f, tagged, sizeof tagged - 1, &g, nullptr), 0);
    gtid_text(&g.gtid, text, sizeof text);
    UNIT_STR(text, "741e758a-e524-11f1-b8d6-02fc00000001:mytag:1");
    UNIT_UINT(g.transaction_length, 353);
    /* The byte e5 of the UUID is encoded in two bytes, 95 03. With 95 07 its value would be 1e5,
     * which is too large for a byte. */
    uint8_t large[sizeof tagged - 1];
    memcpy(large, tagged, sizeof large);
    UNIT_TRUE(large[30] == 0x95 && large[31] == 0x03);
    large[31] = 0x07;
    UNIT_INT(event_gtid_read(&f, large, sizeof large, &g, nullptr), E_MALFORMED);
}

/* In a GTID event of MariaDB, the flags say which optional fields there are. Those fields come
 * before the extra flags. */
static void mariadb_gtid_extras(void)
{
    static const uint8_t xa[] =
        "\0\0\0\0\xa2\x1f\0\0\0\x2c\0\0\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\0\0\0\0\x4c\x07\0\0\0\x03\x02"
        "xa1bq\x01";
    static const uint8_t commit_id[] =
        "\0\0\0\0\xa2\x1f\0\0\0\x29\0\0\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\0\0\0\0\x0e\x34\x12\0\0\0\0\0\0\x10";
    struct event_format f;
    struct event_gtid g;
    char text[GTID_TEXT_SIZE];
    uint8_t event[sizeof xa - 1];
    memcpy(event, xa, sizeof event);
    put_size(event, sizeof event);
    event_format_init(&f, FLAVOUR_MARIADB, CHECKSUM_NONE);
    UNIT_INT(event_gtid_read(&f, event, sizeof event, &g, nullptr), 0);
    gtid_text(&g.gtid, text, sizeof text);
    UNIT_STR(text, "0-31-5");
    UNIT_UINT(g.flags, 0x4c);
    put_size(event, sizeof event - 2);
    UNIT_INT(event_gtid_read(&f, event, sizeof event - 2, &g, nullptr), E_MALFORMED);
    UNIT_INT(event_gtid_read(&f, commit_id, sizeof commit_id - 1, &g, nullptr), 0);
    UNIT_UINT(g.commit_id, 0x1234);
}

/* The description of an event that is too long or too short says so. */
static void info_of_malformed_events(void)
{
    static const struct {
        uint8_t type;
        size_t n;
        const char *info;
    } cases[] = {{EVENT_XID, 27, "COMMIT /* xid=0 */"},
                 {EVENT_XID, 26, "(malformed Xid event of 26 bytes)"},
                 {EVENT_XID, 28, "(malformed Xid event of 28 bytes)"},
                 {EVENT_XA_PREPARE, 32, "XA PREPARE X'',X'',0"},
                 {EVENT_XA_PREPARE, 33, "(malformed XA_prepare event of 33 bytes)"},
                 {EVENT_INCIDENT, 26, "#0 (NOTHING)"},
                 {EVENT_INCIDENT, 21, "(malformed Incident event of 21 bytes)"},
                 {EVENT_TABLE_MAP, 28, "(malformed Table_map event of 28 bytes)"}};
    struct event_format f;
    event_format_init(&f, FLAVOUR_MYSQL, CHECKSUM_NONE);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint8_t event[40] = {[4] = cases[i].type};
        struct buf info;
        put_size(event, cases[i].n);
        buf_init(&info, BUF_MAX);
        event_info(&f, event, cases[i].n, &info);
        UNIT_STR(buf_cstr(&info), cases[i].info);
        buf_free(&info);
    }
}

static void names(void)
{
    UNIT_STR(event_type_name(EVENT_FORMAT_DESCRIPTION), "Format_desc");
    UNIT_STR(event_type_name(EVENT_MARIADB_GTID), "Gtid");
    UNIT_STR(event_type_name(200), "Unknown");
}

UNIT_MAIN("event", UNIT_TEST(samples_read_as_listed), UNIT_TEST(samples_are_whole),
          UNIT_TEST(formats), UNIT_TEST(format_with_a_hidden_version),
          UNIT_TEST(flipped_bits_are_found), UNIT_TEST(in_use_bit_does_not_count),
          UNIT_TEST(cut_events_do_no_harm), UNIT_TEST(changed_events_do_no_harm),
          UNIT_TEST(wrong_types_are_refused), UNIT_TEST(built_as_captured),
          UNIT_TEST(built_reads_back), UNIT_TEST(built_gtid_lists), UNIT_TEST(built_formats),
          UNIT_TEST(gtid_variants), UNIT_TEST(mariadb_gtid_extras),
          UNIT_TEST(info_of_malformed_events), UNIT_TEST(names))
