/* fuzz_tap: the decoder of `holdfast tap`.
 *
 * Input: flags (one byte), then pieces. A piece is a byte of flags, the length (two bytes), and the
 * bytes that one side sends: as they are, or as a packet.
 *
 * Properties: the lines have no control characters. The proof of a login is never in them. */
#include "protocol/wire/packet.h"
#include "tests/fuzz/fuzz.h"
#include "tools/tap/decode.h"

/* flags of the input */
constexpr int HEX = 1;
constexpr int LOGS_IN = 2;
constexpr int IS_ADMITTED = 4;
constexpr int HAS_NEW_CAPS = 8;
/* flags of a piece */
constexpr int FROM_SERVER = 1;
constexpr int AS_PACKET = 2;
constexpr int SEQ_SHIFT = 6;

#define PROOF "s3cr3t-w0rd"

static void send_packet(struct tap_decoder *d, enum tap_side from, uint8_t seq, const void *data,
                        size_t n, struct buf *out)
{
    uint8_t header[PACKET_HEADER] = {[3] = seq};
    le_put(header, n, 3);
    tap_decode(d, from, header, sizeof header, 0, out);
    tap_decode(d, from, data, n, 0, out);
}

static void log_in(struct tap_decoder *d, unsigned flags, struct buf *out)
{
    static const char greeting[] = "\x0av\0idid12345678\0\xff\xffxyy\xff\xff";
    LOCAL_BUF(response, 100);
    buf_u32(&response, CAP_PROTOCOL_41 |
                           (flags & HAS_NEW_CAPS ? CAP_DEPRECATE_EOF | CAP_QUERY_ATTRIBUTES : 0));
    buf_zero(&response, 28);
    buf_str_nul(&response, "user");
    buf_str_nul(&response, PROOF);
    send_packet(d, TAP_SERVER, 0, greeting, sizeof greeting, out);
    send_packet(d, TAP_CLIENT, 1, response.data, response.len, out);
    send_packet(d, TAP_CLIENT, 3, PROOF, sizeof PROOF, out);
    if (flags & IS_ADMITTED) {
        send_packet(d, TAP_SERVER, 4, "\0\0\0\2\0\0", 7, out);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    unsigned flags = cur_u8(&in);
    struct tap_decoder *d = tap_decoder_new(1, flags & HEX);
    LOCAL_BUF(out, 64 << 20);
    if (flags & LOGS_IN) {
        log_in(d, flags, &out);
    }
    while (cur_left(&in)) {
        unsigned how = cur_u8(&in);
        enum tap_side from = how & FROM_SERVER ? TAP_SERVER : TAP_CLIENT;
        size_t n;
        const uint8_t *piece = fuzz_piece(&in, &n);
        if (how & AS_PACKET) {
            send_packet(d, from, (uint8_t)(how >> SEQ_SHIFT), piece, n, &out);
        } else {
            tap_decode(d, from, piece, n, 0, &out);
        }
    }
    for (size_t i = 0; i < out.len; i++) {
        MUST(out.data[i] == '\n' || (out.data[i] >= ' ' && out.data[i] != 0x7f));
    }
    MUST(!strstr(buf_cstr(&out), PROOF) || memmem(data, size, PROOF, 4));
    tap_decoder_free(d);
    return 0;
}
