/* test_filter.c: the events that a reader of some tables gets. */
#include "protocol/binlog/filter.h"

#include "protocol/binlog/filter_query.h"
#include "protocol/binlog/fragment.h"
#include "protocol/binlog/rows.h"
#include "protocol/binlog/txn.h"
#include "tests/unit/sample.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

constexpr int LOG_MAX = 64 << 20;
constexpr int LOG_POS_AT = 13;

/* Appends all that the filter has ready. */
static int drain(struct filter *f, struct buf *out)
{
    struct filter_output next;
    int rv;
    while ((rv = filter_next(f, &next, nullptr)) > 0) {
        size_t end = out->len + next.size;
        buf_bytes(out, next.bytes.data, next.bytes.len);
        while (out->len < end) {
            struct span piece = filter_next_piece(f, 5000);
            buf_bytes(out, piece.data, piece.len);
        }
    }
    return rv;
}

/* Filters the events of `log` from the offset `from` on. Returns 0 or the first error. */
static int filter_log(struct span log, size_t from, const struct event_format *format,
                      struct filter_options options, uint64_t skip_to, struct buf *out)
{
    struct filter *f = filter_new(&options);
    int rv = 0;
    filter_skip_to(f, skip_to);
    for (size_t at = from; rv >= 0 && at < log.len; at += event_size(log.data + at)) {
        int fed = filter_feed(f, format, log.data + at, true, at, nullptr);
        rv = fed < 0 ? fed : drain(f, out);
        if (fed == FILTER_AS_IT_IS) {
            buf_bytes(out, log.data + at, event_size(log.data + at));
        }
        filter_rest(f);
    }
    filter_free(f);
    return rv;
}

/* ---- statements ---- */

static void statements_lose_the_names_of_other_tables(void)
{
    static const char *const hidden = "hidden", *const refused = "refused";
    static const char *const cases[][2] = {
        {"ALTER TABLE people ADD a INT", nullptr},
        {"CREATE TABLE shop.a (id INT) PARTITION BY LIST (id) (PARTITION p VALUES IN (1))",
         nullptr},
        {"CREATE INDEX i ON `shop` . `a` (id)", nullptr},
        {"TRUNCATE people", nullptr},
        {"DROP DATABASE crm", nullptr},
        {"ALTER DATABASE CHARACTER SET latin1", nullptr},
        {"ALTER DATABASE other CHARACTER SET latin1", hidden},
        {"ALTER TABLE pay ADD a INT", hidden},
        {"ALTER TABLE PEOPLE ADD a INT", hidden},
        {"CREATE TABLE pay LIKE people", hidden},
        {"CREATE VIEW shop.v AS SELECT * FROM pay", hidden},
        {"CREATE TRIGGER t AFTER INSERT ON people FOR EACH ROW DELETE FROM pay", hidden},
        {"CREATE PROCEDURE shop.p() DELETE FROM pay", hidden},
        {"GRANT SELECT ON people TO a IDENTIFIED BY 'b'", hidden},
        {"ANALYZE TABLE people, pay", hidden},
        {"/* pay */", hidden},
        {"REPLACE INTO percona.checksums SELECT COUNT(*) FROM people", hidden},
        {"UPDATE people SET a = 1", refused},
        {"SELECT f()", refused},
        {"CREATE TABLE shop.a (SELECT * FROM pay)", refused},
        {"CREATE TABLE shop.a AS TABLE pay", refused},
        {"DROP TABLE `pay`,people,x.y,shop.a,z", "DROP TABLE       people    ,shop.a  "},
        {"CREATE TABLE people (LIKE `x`.pay)", "CREATE TABLE people (LIKE _2     )"},
        {"RENAME TABLE people TO old, new TO people", "RENAME TABLE people TO _1 , _2  TO people"},
        {"RENAME TABLE x TO y, shop.a TO tmp, people TO shop.a, tmp TO people",
         "RENAME TABLE         shop.a TO _3 , people TO shop.a, _3  TO people"},
        {"ALTER TABLE people EXCHANGE PARTITION p WITH TABLE pay",
         "ALTER TABLE people EXCHANGE PARTITION p WITH TABLE _2 "},
        {"ALTER TABLE people CONVERT PARTITION p TO TABLE pay",
         "ALTER TABLE people CONVERT PARTITION p TO TABLE _1 "},
        {"TRUNCATE \"crm\".\"people\"", refused}, /* prepared under ANSI_QUOTES, and run without */
        {"UPDATE (pay JOIN people USING (id)) JOIN x USING (id) SET n = 1", refused},
        {"UPDATE pay LEFT JOIN (x, (people)) ON f(a, b) SET n = 1", refused},
        {"UPDATE ((SELECT a, b FROM x WHERE a) d JOIN people) SET n = 1", refused},
        {"UPDATE ((SELECT a FROM x) ORDER BY a) d JOIN people SET n = 1", refused},
        {"UPDATE pay USE INDEX FOR ORDER BY (i) JOIN people SET n = 1", refused},
        {"UPDATE (pay JOIN x ON f(a, people)) JOIN (SELECT 1 FROM y, people) d SET n = 1", hidden},
    };
    const struct table_list tables = {.patterns = "shop.*, crm.people"};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char text[200];
        struct event_query q = {.db = "crm", .db_len = 3, .text = text};
        q.text_len = (size_t)snprintf(text, sizeof text, "%s", cases[i][0]);
        enum filter_query_result result = filter_query_judge(&tables, FLAVOUR_MYSQL, &q,
                                                             (uint8_t *)text);
        const char *got = result == FILTER_QUERY_HIDDEN    ? hidden
                          : result == FILTER_QUERY_REFUSED ? refused
                                                           : text;
        if (!UNIT_STR(got, cases[i][1] ? cases[i][1] : cases[i][0])) {
            fprintf(stderr, "  %s\n", cases[i][0]);
        }
    }
    UNIT_TRUE(table_list_has(&(struct table_list){"Shop.Item*", true}, "SHOP", "items"));
}

static enum filter_query_result judge_in(uint8_t collation, const char *patterns, const char *sql)
{
    const uint8_t status[] = {4, collation, 0, collation, 0, collation, 0};
    char text[100];
    struct event_query q = {
        .db = "d", .db_len = 1, .text = text, .status = {status, sizeof status}};
    q.text_len = (size_t)snprintf(text, sizeof text, "%s", sql);
    return filter_query_judge(&(struct table_list){.patterns = patterns}, FLAVOUR_MYSQL, &q,
                              (uint8_t *)text);
}

static void names_are_in_the_character_set_of_the_client(void)
{
    constexpr int LATIN1 = 8;
    constexpr int LATIN2 = 9;
    UNIT_INT(judge_in(LATIN1, "d.b\xc3\xbch", "TRUNCATE b\xfch"), FILTER_QUERY_SHOWN);
    UNIT_INT(judge_in(LATIN1, "d.b\xc3\xbch", "TRUNCATE b\xe4h"), FILTER_QUERY_HIDDEN);
    UNIT_INT(judge_in(LATIN2, "d.b\xc3\xbch", "TRUNCATE b\xfch"), FILTER_QUERY_REFUSED);
    UNIT_INT(judge_in(LATIN2, "d.a", "TRUNCATE b\xfch"), FILTER_QUERY_HIDDEN);
    UNIT_INT(judge_in(LATIN2, "d.*", "TRUNCATE b\xfch"), FILTER_QUERY_SHOWN);
}

/* ---- rows ---- */

static void put_event(struct buf *log, uint8_t type, uint64_t id, uint16_t flags, const char *table,
                      size_t zeros)
{
    size_t at = log->len;
    buf_zero(log, EVENT_HEADER_SIZE);
    buf_u48(log, id);
    buf_u16(log, flags);
    buf_bytes(log, "\1d\0\1", 4);
    buf_str_nul(log, table);
    buf_zero(log, zeros + EVENT_CRC_SIZE);
    buf_put_u8(log, at + 4, type);
    buf_put_u32(log, at + 9, (uint32_t)(log->len - at));
    buf_put_u32(log, at + LOG_POS_AT, (uint32_t)log->len);
    event_crc_set(log->data + at, log->len - at);
}

/* Events as letters: A is the map of table a, and a its rows. A dot after rows ends the statement.
 * The rows of h are large. In the result, - is an event that does nothing. */
static void expect_rows(const char *events, bool keeps_sizes, const char *want)
{
    LOCAL_BUF(log, LOG_MAX);
    LOCAL_BUF(out, LOG_MAX);
    LOCAL_BUF(got, 100);
    struct event_format format;
    event_format_init(&format, FLAVOUR_MYSQL, CHECKSUM_CRC32);
    for (const char *e = events; *e; e += 1 + (e[1] == '.')) {
        char table[] = {(char)(*e | 0x20), 0};
        put_event(&log, *e == *table ? EVENT_WRITE_ROWS : EVENT_TABLE_MAP, (uint64_t)*table,
                  e[1] == '.', table, *e == 'h' ? 2 * FILTER_WHOLE_MAX : 10);
    }
    struct filter_options options = {.tables.patterns = "d.a,d.b", .keeps_sizes = keeps_sizes};
    UNIT_INT(filter_log((struct span){log.data, log.len}, 0, &format, options, 0, &out), 0);
    for (size_t at = 0; at < out.len; at += event_size(out.data + at)) {
        const uint8_t *e = out.data + at, *body = e + EVENT_HEADER_SIZE;
        UNIT_INT(event_crc_check(&format, e, event_size(e), nullptr), 0);
        UNIT_TRUE(!keeps_sizes || le_u32(e + LOG_POS_AT) == at + event_size(e));
        buf_u8(&got, e[4] == EVENT_IGNORABLE   ? '-'
                     : e[4] == EVENT_TABLE_MAP ? *body ^ 0x20
                                               : *body);
        buf_str(&got, body[6] & ROWS_STATEMENT_END ? "." : "");
    }
    UNIT_STR(buf_cstr(&got), want);
}

static void the_last_rows_that_are_shown_end_their_statement(void)
{
    expect_rows("Aaa.Hh.Bb.", false, "Aaa.Bb.");
    expect_rows("AHahah.Bb.", false, "Aaa.Bb.");
    expect_rows("AHahah.Bb.", true, "A-a-a.-Bb.");
    expect_rows("HABhbha.", false, "ABba.");
    expect_rows("AHhh.Aa.", false, "Aa.");
    expect_rows("AHhh.Aa.", true, "----Aa.");
    expect_rows("Aa.Hha.", false, "Aa."); /* the number of a table holds for one statement */
}

/* Appends a row event of a table in three fragments, as MariaDB's manual describes them. */
static void put_fragments(struct buf *log, char table, uint16_t flags)
{
    constexpr int COUNT = 3;
    constexpr int CHUNK = 40;
    LOCAL_BUF(rows, LOG_MAX);
    put_event(&rows, EVENT_WRITE_ROWS_V1, (uint64_t)table, flags, "", COUNT * CHUNK);
    for (uint32_t i = 0; i < COUNT; i++) {
        size_t at = log->len;
        buf_zero(log, EVENT_HEADER_SIZE);
        buf_u32(log, COUNT);
        buf_u32(log, i + 1);
        buf_u8(log, !i);
        if (!i) {
            buf_u64(log, COUNT * CHUNK);
        }
        buf_bytes(log, rows.data + i * CHUNK, CHUNK);
        buf_zero(log, EVENT_CRC_SIZE);
        buf_put_u8(log, at + 4, EVENT_ROWS_FRAGMENT);
        buf_put_u32(log, at + 9, (uint32_t)(log->len - at));
    }
}

/* A statement maps the tables a and h, and has fragments of one. Returns the table whose row event
 * a reader can join, 0 if it gets nothing, or an error. */
static int filter_fragments(const char *patterns, char table, uint16_t flags)
{
    LOCAL_BUF(log, LOG_MAX);
    LOCAL_BUF(out, LOG_MAX);
    struct fragment_joiner joiner = {.event.max = LOG_MAX};
    struct event_format format;
    struct cur body;
    event_format_init(&format, FLAVOUR_MARIADB, CHECKSUM_CRC32);
    put_event(&log, EVENT_TABLE_MAP, 'a', 0, "a", 10);
    put_event(&log, EVENT_TABLE_MAP, 'h', 0, "h", 10);
    put_fragments(&log, table, flags);
    int rv = filter_log((struct span){log.data, log.len}, 0, &format,
                        (struct filter_options){.tables.patterns = patterns}, 0, &out);
    for (const uint8_t *e = out.data; !rv && out.len && e < out.data + out.len;
         e += event_size(e)) {
        UNIT_INT(event_body(&format, e, event_size(e), &body, nullptr), 0);
        rv = e[4] == EVENT_ROWS_FRAGMENT ? fragment_join(&joiner, body, nullptr) : 0;
    }
    UNIT_TRUE(rv || !out.len);
    if (rv > 0) {
        UNIT_INT(event_size(joiner.event.data), 120);
        UNIT_INT(fragment_join(&joiner, body, nullptr), E_MALFORMED); /* out of order */
        rv = joiner.event.data[EVENT_HEADER_SIZE];
    }
    buf_free(&joiner.event);
    return rv;
}

static void fragments_are_shown_or_hidden_with_their_table(void)
{
    UNIT_INT(filter_fragments("d.*", 'h', 0), 'h');
    UNIT_INT(filter_fragments("d.a", 'a', ROWS_STATEMENT_END), 'a');
    UNIT_INT(filter_fragments("d.a", 'h', ROWS_STATEMENT_END), 0);
    UNIT_INT(filter_fragments("d.a", 'a', 0), FILTER_REFUSED);
}

/* ---- recorded binlogs ---- */

/* A reader that continues after any event gets the rest. */
static void expect_any_continuation(struct span log, size_t from, const struct event_format *format,
                                    struct filter_options options, struct span all)
{
    for (size_t at = 0; at < all.len;) {
        LOCAL_BUF(rest, LOG_MAX);
        uint32_t position = le_u32(all.data + at + LOG_POS_AT);
        at += event_size(all.data + at);
        if (!position) { /* MariaDB 11.4 and later leave it out inside a transaction */
            continue;
        }
        UNIT_INT(filter_log(log, from, format, options, position, &rest), 0);
        UNIT_TRUE(rest.len == all.len - at &&
                  (!rest.len || !memcmp(rest.data, all.data + at, rest.len)));
    }
}

static uint64_t type_bit(uint8_t type)
{
    return UINT64_C(1) << (type < EVENT_ANNOTATE_ROWS ? type : type - EVENT_ANNOTATE_ROWS + 48);
}
#define TYPE_BIT(name) type_bit(EVENT_##name)

/* Returns the types of the events that come out, as bits. */
static uint64_t check_transaction(struct span log, size_t from, const struct event_format *format,
                                  struct filter_options options)
{
    LOCAL_BUF(out, LOG_MAX);
    struct txn txn;
    uint64_t types = 0;
    int rv = filter_log(log, from, format, options, 0, &out), where = TXN_INSIDE;
    if (rv) {
        UNIT_INT(rv, FILTER_REFUSED);
        return 0;
    }
    txn_init(&txn);
    for (size_t at = 0; at < out.len; at += event_size(out.data + at)) {
        const uint8_t *e = out.data + at;
        UNIT_INT(where, TXN_INSIDE);
        UNIT_INT(event_crc_check(format, e, event_size(e), nullptr), 0);
        UNIT_TRUE(!options.keeps_sizes || le_u32(e + LOG_POS_AT) == from + at + event_size(e));
        where = txn_feed(&txn, format, e, event_size(e), nullptr);
        txn.length = options.keeps_sizes ? txn.length : 0;
        types |= type_bit(e[4]);
    }
    UNIT_INT(where, TXN_END);
    expect_any_continuation(log, from, format, options, (struct span){out.data, out.len});
    return types;
}

static uint64_t check_sample(const char *name, struct filter_options options)
{
    const struct sample *s = sample_named(name);
    struct event_format format;
    struct txn txn;
    uint64_t types = 0;
    txn_init(&txn);
    UNIT_INT(event_format_read(s->data + EVENT_MAGIC_SIZE, s->events[0].size, &format, nullptr), 0);
    for (const struct sample_event *e = s->events; e < s->events + s->count; e++) {
        size_t end = e->offset + e->size;
        if (txn_feed(&txn, &format, s->data + e->offset, e->size, nullptr) == TXN_END) {
            types |= check_transaction((struct span){s->data, end}, end - txn.size, &format,
                                       options);
        }
    }
    return types;
}

static void every_recorded_transaction_stays_whole(void)
{
    size_t count;
    const struct sample *all = samples(&count);
    uint64_t of_none = 0, of_all = 0, same_size = 0;
    for (const struct sample *s = all; s < all + count; s++) {
        bool is_mysql = !strncmp(s->name, "mysql", 5);
        if (!strstr(s->name, "all-events")) {
            continue;
        }
        uint64_t types = check_sample(s->name, (struct filter_options){.tables.patterns = "no.no"});
        of_none |= is_mysql ? types : 0;
        types = check_sample(
            s->name, (struct filter_options){.tables.patterns = "*.*", .unpacks_events = true});
        of_all |= is_mysql ? types : 0;
        UNIT_TRUE(is_mysql || !(types & (TYPE_BIT(ANNOTATE_ROWS) | TYPE_BIT(QUERY_COMPRESSED) |
                                         TYPE_BIT(WRITE_ROWS_COMPRESSED))));
        if (is_mysql) {
            same_size |= check_sample(
                s->name, (struct filter_options){.tables.patterns = "no.no", .keeps_sizes = true});
        }
    }
    UNIT_UINT(of_none & ~(TYPE_BIT(GTID) | TYPE_BIT(GTID_TAGGED) | TYPE_BIT(ANONYMOUS_GTID) |
                          TYPE_BIT(INCIDENT)),
              TYPE_BIT(QUERY) | TYPE_BIT(XID) | TYPE_BIT(XA_PREPARE));
    UNIT_UINT(of_all &
                  (TYPE_BIT(WRITE_ROWS) | TYPE_BIT(ROWS_QUERY) | TYPE_BIT(TRANSACTION_PAYLOAD)),
              TYPE_BIT(WRITE_ROWS));
    UNIT_TRUE(same_size & TYPE_BIT(TRANSACTION_PAYLOAD) && same_size & TYPE_BIT(IGNORABLE));
}

UNIT_MAIN("filter", UNIT_TEST(statements_lose_the_names_of_other_tables),
          UNIT_TEST(names_are_in_the_character_set_of_the_client),
          UNIT_TEST(the_last_rows_that_are_shown_end_their_statement),
          UNIT_TEST(fragments_are_shown_or_hidden_with_their_table),
          UNIT_TEST(every_recorded_transaction_stays_whole))
