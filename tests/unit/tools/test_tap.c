/* test_tap: the decoder of `holdfast tap`: its lines, and that no password is in them. Each test is
 * a dialogue, which is given to the decoder byte by byte, with --hex. */
#include "protocol/wire/packet.h"
#include "tests/unit/unit.h"
#include "tools/tap/decode.h"

#include <stdio.h>
#include <string.h>

/* The hex lines are 16 bytes wide, so a password is recognized by a single byte. */
#define SECRET "ZZZZZZZZ"
#define OK "\0\0\0\2\0\0\0"
#define END "\xfe\0\0\2\0"
#define COLUMN(name) "\3def\0\0\0" name

static struct tap_decoder *decoder;
static struct buf out = {.max = 1 << 20};
static uint64_t now;

static void send_packet(enum tap_side from, uint8_t seq, const void *data, size_t n)
{
    uint8_t header[PACKET_HEADER] = {[3] = seq};
    le_put(header, n, 3);
    for (size_t i = 0; i < sizeof header + n; i++) {
        const uint8_t *byte = i < sizeof header ? header + i
                                                : (const uint8_t *)data + i - sizeof header;
        tap_decode(decoder, from, byte, 1, now, &out);
    }
}

#define CLIENT(seq, bytes) send_packet(TAP_CLIENT, seq, bytes, sizeof bytes - 1)
#define SERVER(bytes) send_packet(TAP_SERVER, 1, bytes, sizeof bytes - 1)
#define QUERY(text) CLIENT(0, "\3" text)

static void greet(void)
{
    static const char greeting[] = "\x0a"
                                   "9.7.4\0\7\0\0\0" SECRET "\0\xff\xff\xff\2\0\xff\xff\x15"
                                   "\0\0\0\0\0\0\0\0\0\0" SECRET "ZZZZ\0caching_sha2_password";
    decoder = tap_decoder_new(1, true);
    send_packet(TAP_SERVER, 0, greeting, sizeof greeting);
}

static void respond(uint32_t caps)
{
    LOCAL_BUF(response, 100);
    buf_u32(&response, CAP_PROTOCOL_41 | caps);
    buf_zero(&response, 28);
    if (!(caps & CAP_SSL)) {
        buf_str_nul(&response, "ann");
        buf_lenenc_str(&response, SECRET);
    }
    send_packet(TAP_CLIENT, 1, response.data, response.len);
}

static void log_in(uint32_t caps)
{
    greet();
    respond(caps);
    SERVER(OK);
}

/* Ends a dialogue. `expected` are texts that its lines have in this order, with | between them. */
static void check_lines(const char *expected)
{
    const char *rest = buf_cstr(&out);
    bool is_right = UNIT_TRUE(!strchr(rest, 'Z') && !strstr(rest, " 5a") && !strchr(rest, '\x1b'));
    for (size_t n; *expected && rest; expected += n + !!expected[n]) {
        n = strcspn(expected, "|");
        rest = memmem(rest, strlen(rest), expected, n);
        if (!UNIT_TRUE(rest != nullptr)) {
            printf("# missing: %.*s\n", (int)n, expected);
        }
    }
    if (!is_right || !rest) {
        printf("%s", buf_cstr(&out));
    }
    tap_decoder_free(decoder);
    buf_free(&out);
}

static void no_plugin_shows_its_proof(void)
{
    static const char *const plugins[] = {"mysql_native_password", "mysql_clear_password",
                                          "client_ed25519", "caching_sha2_password", "unheard_of"};
    for (size_t i = 0; i < sizeof plugins / sizeof *plugins; i++) {
        char request[64];
        int n = snprintf(request, sizeof request, "\xfe%s%c" SECRET, plugins[i], 0);
        greet();
        respond(0);
        send_packet(TAP_SERVER, 2, request, (size_t)n);
        CLIENT(3, SECRET "\0");
        SERVER("\1\4");
        CLIENT(5, "\2");
        SERVER("\1" SECRET);
        CLIENT(0, "\3" SECRET); /* with the sequence number of a command */
        SERVER(OK);
        check_lines(
            "greeting version=9.7.4 connection=7|plugin=caching_sha2_password|user=ann|switch to plugin=|"
            "C>S   3      -  login continues|full authentication|logged in");
    }
}

static void change_user_is_a_login(void)
{
    log_in(0);
    QUERY("DO 1"); /* its answer is still to come */
    CLIENT(0, "\x11"
              "bob\0\x08" SECRET "\0");
    SERVER(OK);
    SERVER("\xfemysql_clear_password\0");
    CLIENT(2, SECRET "\0");
    SERVER("\xff\x15\x04#28000Access denied for 'bob' (using password: YES)");
    QUERY("DO 2");
    check_lines(
        "change user user=bob|error 1045 Access denied for 'bob' (using password: YES)|query DO 2");
}

static void nothing_is_shown_after_the_unexpected(void)
{
    log_in(0);
    CLIENT(3, "\3" SECRET);
    QUERY(SECRET);
    check_lines("unexpected data");

    decoder = tap_decoder_new(1, true);
    tap_decode(decoder, TAP_CLIENT, (const uint8_t *)"GET /" SECRET, 13, 0, &out);
    check_lines("unexpected data");

    greet();
    respond(0);
    SERVER("\xff\x15\x04#28000Access denied");
    QUERY(SECRET);
    check_lines("error 1045");

    log_in(0);
    CLIENT(0, "\x77" SECRET);
    SERVER("\xff\x17\x04#08S01Unknown command");
    QUERY("DO 1");
    check_lines("unknown command 0x77|error 1047|query DO 1");

    greet();
    respond(CAP_SSL);
    QUERY(SECRET);
    check_lines("request for TLS|--ssl-mode=DISABLED");

    log_in(CAP_ZSTD);
    QUERY(SECRET);
    check_lines("compression hides the rest");
}

static void statements_and_their_answers_hide_passwords(void)
{
    log_in(0);
    QUERY("CREATE USER a iDentified/**/BY'" SECRET "' x");
    SERVER("\xff\x28\x04#42000syntax error near '" SECRET "' x'");
    QUERY("SHOW WARNINGS");
    SERVER("\1");
    SERVER(COLUMN("\7Message"));
    SERVER(END);
    SERVER("\x0fnear '" SECRET "'");
    SERVER(END);
    QUERY("CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD='" SECRET "'");
    SERVER(OK);
    QUERY("SELECT /* password */ '" SECRET "'");
    SERVER("\1");
    SERVER(COLUMN("\x08" SECRET));
    SERVER(END);
    SERVER("\x08" SECRET);
    SERVER(END);
    QUERY("SELECT * FROM users");
    SERVER("\1");
    SERVER(COLUMN("\x08password"));
    SERVER(END);
    SERVER("\x08" SECRET);
    SERVER(END);
    CLIENT(0, "\x16SET PASSWORD = ?");
    SERVER("\0\1\0\0\0\0\0\1\0\0\0\0");
    SERVER(COLUMN("\1?"));
    SERVER(END);
    CLIENT(0, "\x17\1\0\0\0\0\1\0\0\0\0\1\xfe\0\x08" SECRET);
    SERVER(OK);
    CLIENT(0, "\x15\2\0\0\0\1h\1u\x08" SECRET "\1\0\0\0\0\0\0\0\0\0");
    SERVER(OK);
    check_lines(
        "CREATE USER a iDentified <blanked>|error 1064 syntax error near|row near ' <blanked>|"
        "SOURCE_PASSWORD <blanked>|row <blanked>|OK statement=1 parameters=1|execute statement=1|"
        "register replica server_id=2 port=1 host=h|OK");
}

static void texts_cannot_steer_a_terminal(void)
{
    log_in(CAP_DEPRECATE_EOF | CAP_QUERY_ATTRIBUTES);
    QUERY("\0\1SELECT\n'\x1b[2J'");
    SERVER("\2");
    SERVER(COLUMN("\1\x1b"));
    SERVER(COLUMN("\1b"));
    SERVER("\2\x9b\r\xfb");
    SERVER("\xfe\0\0\2\0\1\0");
    check_lines(
        "query SELECT\\n'\\x1b[2J'|result columns=2|column \\x1b|row \\x9b\\x0d |NULL|end warnings=1");
}

static void a_packet_of_several_fragments_is_one_line(void)
{
    static uint8_t bytes[1 << 16] = {3};
    log_in(0);
    tap_decode(decoder, TAP_CLIENT, (const uint8_t *)"\xff\xff\xff\0", 4, 0, &out);
    for (size_t left = PACKET_FRAGMENT, n; left; left -= n) {
        n = left < sizeof bytes ? left : sizeof bytes;
        tap_decode(decoder, TAP_CLIENT, bytes, n, 0, &out);
    }
    CLIENT(1, "");
    SERVER(OK);
    QUERY("DO 1");
    check_lines("C>S   0 16777215  query|more bytes|OK|query DO 1");
}

static void an_ack_names_its_delay(void)
{
    log_in(0);
    CLIENT(0, "\x12\4\0\0\0\0\0\2\0\0\0bin.1");
    now = 1000000;
    SERVER("\0\xef\1"
           "\0\0\0\0\x10\1\0\0\0\x1b\0\0\0\x64\0\0\0\0\0"
           "\7\0\0\0\0\0\0\0");
    now += 1500;
    CLIENT(0, "\xef\x64\0\0\0\0\0\0\0bin.1");
    /* without semi-sync, at a time that begins with the magic byte */
    SERVER("\0"
           "\xef\1\0\0\x10\1\0\0\0\x1b\0\0\0\x7f\0\0\0\0\0"
           "\x08\0\0\0\0\0\0\0");
    SERVER("\0"
           "\0\0\0\0\xa0\1\0\0\0\x26\0\0\0\0\0\0\0\0\0"
           "IDENTIFIED " SECRET);
    check_lines(
        "dump server_id=2 flags=0x0 file=bin.1 position=4|event Xid end=100 [semi-sync: ACK wanted] COMMIT /* xid=7 */|"
        "00:00:01.001500 #1 C>S   0     14  ACK bin.1:100 after 1.500 ms|event Xid end=127 COMMIT|"
        "IDENTIFIED <blanked>");
}

UNIT_MAIN("tap", UNIT_TEST(no_plugin_shows_its_proof), UNIT_TEST(change_user_is_a_login),
          UNIT_TEST(nothing_is_shown_after_the_unexpected),
          UNIT_TEST(statements_and_their_answers_hide_passwords),
          UNIT_TEST(texts_cannot_steer_a_terminal),
          UNIT_TEST(a_packet_of_several_fragments_is_one_line), UNIT_TEST(an_ack_names_its_delay))
