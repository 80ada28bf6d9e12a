/* test_statement: prepared statements, and several statements in one text, as clients send them. */
#include "protocol/wire/statement.h"
#include "tests/unit/node/serve/serve_fixture.h"

/* ---- values ---- */

static const char *as_text(uint16_t type, const char *data, size_t n)
{
    static char text[256];
    struct statement_value value = {.type = type, .data = (const uint8_t *)data, .n = n};
    struct buf b;
    buf_init(&b, sizeof text);
    statement_value_put(&b, &value);
    snprintf(text, sizeof text, "%s", buf_cstr(&b));
    buf_free(&b);
    return text;
}

static void values_become_text(void)
{
    UNIT_STR(as_text(TYPE_TINY, "\xff", 1), "-1");
    UNIT_STR(as_text(TYPE_TINY | TYPE_UNSIGNED, "\xff", 1), "255");
    UNIT_STR(as_text(TYPE_SHORT, "\x2a\x00", 2), "42");
    UNIT_STR(as_text(TYPE_LONG, "\x00\x00\x00\x80", 4), "-2147483648");
    UNIT_STR(as_text(TYPE_LONGLONG, "\x00\x00\x00\x00\x00\x00\x00\x80", 8), "-9223372036854775808");
    UNIT_STR(as_text(TYPE_LONGLONG | TYPE_UNSIGNED, "\xff\xff\xff\xff\xff\xff\xff\xff", 8),
             "18446744073709551615");
    UNIT_STR(as_text(TYPE_DOUBLE, "\x00\x00\x00\x00\x00\x00\xf8\x3f", 8), "'1.5'");
    UNIT_STR(as_text(TYPE_FLOAT, "\x00\x00\xc0\x3f", 4), "'1.5'");
    UNIT_STR(as_text(TYPE_DATE, "\xea\x07\x0c\x12", 4), "'2026-12-18'");
    UNIT_STR(as_text(TYPE_DATETIME, "\xea\x07\x0c\x12\x0a\x0b\x0c", 7), "'2026-12-18 10:11:12'");
    UNIT_STR(as_text(TYPE_DATETIME, "\xea\x07\x0c\x12\x0a\x0b\x0c\x05\x00\x00\x00", 11),
             "'2026-12-18 10:11:12.000005'");
    UNIT_STR(as_text(TYPE_TIME, "\x01\x01\x00\x00\x00\x01\x02\x03", 8), "'-25:02:03'");
    UNIT_STR(as_text(TYPE_TIME, "", 0), "'00:00:00'");
    UNIT_STR(as_text(TYPE_STRING, "it's \\ ?", 8), "'it''s \\\\ ?'");
    UNIT_STR(as_text(TYPE_NULL, "", 0), "NULL");
}

/* A client can send the bytes of a parameter in advance (long data) and then declare it as an
 * integer. Long data is treated as text whatever its type is, because its length may not fit the
 * type. */
static void long_data_is_text_whatever_its_type(void)
{
    static const uint16_t types[] = {TYPE_TINY,   TYPE_LONGLONG, TYPE_FLOAT,
                                     TYPE_DOUBLE, TYPE_DATETIME, TYPE_BLOB};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        for (size_t n = 0; n <= 9; n += 9) {
            struct statement_value value = {.type = types[i],
                                            .is_given = true,
                                            .data = n ? (const uint8_t *)"123456789" : nullptr,
                                            .n = n};
            struct buf b;
            buf_init(&b, 64);
            statement_value_put(&b, &value);
            UNIT_STR(buf_cstr(&b), n ? "'123456789'" : "''");
            buf_free(&b);
        }
    }
}

/* ---- a client ---- */

constexpr int PACKETS = 64;
constexpr int PACKET_SIZE = 120;
static struct {
    uint8_t data[PACKET_SIZE];
    size_t n;
} got[PACKETS];
static size_t n_got;

static void keep(struct client *, const struct packet *p)
{
    UNIT_REQUIRE(n_got < PACKETS);
    got[n_got].n = p->len;
    memcpy(got[n_got++].data, p->data, p->len < PACKET_SIZE ? p->len : PACKET_SIZE);
}

static void send(struct client *c, enum command command, const void *body, size_t n, size_t wanted)
{
    uint8_t byte = (uint8_t)command;
    n_got = 0;
    wire_seq_reset(c->wire);
    wire_put2(c->wire, &byte, 1, body, n);
    client_flush(c);
    WAIT_FOR(n_got == wanted || c->closed);
}

static unsigned error_of(size_t at)
{
    return got[at].data[0] == 0xff ? got[at].data[1] | (unsigned)got[at].data[2] << 8 : 0;
}

/* Returns the statement's id; 0: it was refused. The answer has one packet, and one more for each
 * parameter. */
static uint32_t prepare(struct client *c, const char *text, unsigned parameters)
{
    send(c, COM_STMT_PREPARE, text, strlen(text), 1 + parameters);
    struct cur answer = cur_of(got[0].data, got[0].n);
    if (cur_u8(&answer)) {
        return 0;
    }
    uint32_t id = cur_u32(&answer);
    UNIT_UINT(cur_u16(&answer), 0);
    UNIT_UINT(cur_u16(&answer), parameters);
    return id;
}

/* Executes a statement with text values; NULL is the SQL value NULL. The client has enabled query
 * attributes, so a name (here an empty one) follows each type. */
static void execute(struct client *c, uint32_t id, const char *const *values, size_t n,
                    size_t wanted)
{
    struct buf b;
    buf_init(&b, 1 << 20);
    buf_u32(&b, id);
    buf_u8(&b, 0);
    buf_u32(&b, 1);
    if (n) {
        buf_zero(&b, (n + 7) / 8);
        for (size_t i = 0; i < n; i++) {
            if (!values[i]) {
                b.data[9 + i / 8] |= (uint8_t)(1u << i % 8);
            }
        }
        buf_u8(&b, 1);
        for (size_t i = 0; i < n; i++) {
            buf_u16(&b, TYPE_VAR_STRING);
        }
        for (size_t i = 0; i < n; i++) {
            if (values[i]) {
                buf_lenenc_str(&b, values[i]);
            }
        }
    }
    send(c, COM_STMT_EXECUTE, b.data, b.len, wanted);
    buf_free(&b);
}

static void statements_run_prepared(void)
{
    static const char *const values[] = {"it's", nullptr};
    struct client c;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&c);
    c.raw = keep;
    uint32_t id = prepare(&c, "SELECT ?, 7, ? AS b -- ?", 2);
    UNIT_TRUE(id != 0);
    /* number of columns, three column definitions, one row, the end */
    execute(&c, id, values, 2, 6);
    UNIT_UINT(got[4].n, 1 + 1 + 5 + 8);
    /* the third column is NULL */
    UNIT_MEM(got[4].data, "\x00\x10\x04it's\x07\x00\x00\x00\x00\x00\x00\x00", 15);
    execute(&c, STATEMENT_LAST, values, 2, 6);
    UNIT_UINT(got[4].n, 15);
    execute(&c, id, values, 1, 1); /* one value is missing */
    UNIT_UINT(error_of(0), 1835);

    static const char long_data[] = "\x01\x00\x00\x00\x01\x00long";
    send(&c, COM_STMT_SEND_LONG_DATA, long_data, sizeof long_data - 1, 0);
    send(&c, COM_STMT_SEND_LONG_DATA, long_data, sizeof long_data - 1, 0);
    static const char mixed[] = "\x01\x00\x00\x00\x00\x01\x00\x00\x00\x00\x01\xfd\x00\xfc\x00\x01x";
    send(&c, COM_STMT_EXECUTE, mixed, sizeof mixed - 1, 6);
    UNIT_MEM(got[4].data, "\x00\x00\x01x\x07\x00\x00\x00\x00\x00\x00\x00\x08longlong", 21);

    /* the unknown variable is only found when the statement runs */
    UNIT_UINT(prepare(&c, "SELECT @@no_such", 0), 2);
    execute(&c, 2, nullptr, 0, 1);
    UNIT_UINT(error_of(0), 1193);
    UNIT_UINT(prepare(&c, "FROB ?", 0), 0);
    UNIT_UINT(error_of(0), 1064);
    execute(&c, STATEMENT_LAST, nullptr, 0, 1);
    UNIT_UINT(error_of(0), 1243);
    send(&c, COM_STMT_RESET, "\x01\x00\x00\x00", 4, 1);
    UNIT_UINT(got[0].data[0], 0);
    send(&c, COM_STMT_FETCH, "\x01\x00\x00\x00\x01\x00\x00\x00", 8, 1);
    UNIT_UINT(error_of(0), 1421);
    send(&c, COM_STMT_CLOSE, "\x01\x00\x00\x00", 4, 0);
    execute(&c, id, values, 2, 1);
    UNIT_UINT(error_of(0), 1243);
    client_close(&c);
    node_end();
}

static void statements_are_bounded(void)
{
    constexpr int LIMIT = 1024;
    constexpr int LARGE = 1000000;
    struct client c;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&c);
    c.raw = keep;
    for (unsigned i = 0; i < LIMIT; i++) {
        UNIT_REQUIRE(prepare(&c, "DO 1", 0) == i + 1);
    }
    UNIT_UINT(prepare(&c, "DO 1", 0), 0);
    UNIT_UINT(error_of(0), 1461);
    send(&c, COM_RESET_CONNECTION, "", 0, 1); /* closes all prepared statements */
    char *text = mem_new(LARGE + 1);
    memset(text, ' ', LARGE);
    memcpy(text, "DO 1", 4);
    unsigned n = 0;
    while (n < 20 && prepare(&c, text, 0)) {
        n++;
    }
    UNIT_UINT(n, 8);
    UNIT_UINT(error_of(0), 1461);
    mem_free(text);
    client_close(&c);
    node_end();
}

/* ---- several statements ---- */

/* The server status in an OK packet, or in the packet that ends the rows. */
static unsigned status_of(size_t at)
{
    return got[at].data[3] | (unsigned)got[at].data[4] << 8;
}

static void many_statements_in_one_text(void)
{
    static const char text[] = "SELECT 'a;b'; DO 1;; SELECT @@nope; SELECT 2",
                      three[] = "SELECT 1; SELECT 2;\n-- the end";
    struct client c;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&c);
    c.raw = keep;
    /* the client did not say at login that it can take several answers */
    send(&c, COM_QUERY, three, sizeof three - 1, 1);
    UNIT_UINT(error_of(0), 1064);
    send(&c, COM_SET_OPTION, "\x00\x00", 2, 1);
    UNIT_UINT(got[0].data[0], 0xfe);
    send(&c, COM_QUERY, text, sizeof text - 1, 6);
    UNIT_MEM(got[2].data,
             "\x03"
             "a;b",
             4);
    UNIT_UINT(status_of(3), STATUS_AUTOCOMMIT | STATUS_MORE_RESULTS);
    UNIT_UINT(status_of(4), STATUS_AUTOCOMMIT | STATUS_MORE_RESULTS);
    UNIT_UINT(error_of(5), 1193); /* the statements after an error do not run */
    send(&c, COM_QUERY, three, sizeof three - 1, 8);
    UNIT_UINT(status_of(3), STATUS_AUTOCOMMIT | STATUS_MORE_RESULTS);
    UNIT_UINT(status_of(7), STATUS_AUTOCOMMIT);
    send(&c, COM_SET_OPTION, "\x01\x00", 2, 1);
    send(&c, COM_QUERY, three, sizeof three - 1, 1);
    UNIT_UINT(error_of(0), 1064);
    client_close(&c);
    node_end();
}

static size_t ends, more;

static void count_ends(struct client *, const struct packet *p)
{
    if (p->len < 9 && p->data[0] == 0xfe) { /* the packet that ends the rows */
        ends++;
        more += (p->data[3] | (unsigned)p->data[4] << 8) & STATUS_MORE_RESULTS ? 1 : 0;
    }
}

/* If a client does not read its answers, they pile up to a limit, and the server runs no more of
 * its statements. It goes on when the client reads. */
static void a_client_that_does_not_read_stops_its_statements(void)
{
    constexpr int STATEMENTS = 1000;
    constexpr int VALUE = 10000;
    constexpr int QUIET_US = 300000;
    struct client c;
    struct buf text;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&c);
    buf_init(&text, 1 << 20);
    buf_printf(&text, "SET @a = '%0*u'", VALUE, 1u);
    UNIT_UINT(client_query(&c, buf_cstr(&text)), 0);
    c.raw = keep;
    send(&c, COM_SET_OPTION, "\x00\x00", 2, 1);
    c.raw = count_ends;
    buf_reset(&text);
    for (unsigned i = 0; i < STATEMENTS; i++) {
        buf_str(&text, "SELECT @a;");
    }
    send(&c, COM_QUERY, text.data, text.len, 0);
    usleep(QUIET_US); /* the client reads nothing meanwhile */
    WAIT_FOR(ends == STATEMENTS || c.closed);
    UNIT_UINT(more, STATEMENTS - 1);
    c.raw = keep;
    send(&c, COM_PING, "", 0, 1);
    UNIT_UINT(got[0].data[0], 0);
    buf_free(&text);
    client_close(&c);
    node_end();
}

UNIT_MAIN("statement", UNIT_TEST(values_become_text),
          UNIT_TEST(long_data_is_text_whatever_its_type), UNIT_TEST(statements_run_prepared),
          UNIT_TEST(statements_are_bounded), UNIT_TEST(many_statements_in_one_text),
          UNIT_TEST(a_client_that_does_not_read_stops_its_statements))
