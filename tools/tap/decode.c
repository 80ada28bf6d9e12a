/* decode.c: splits the bytes of each side into packets, and prints the line and the bytes of each.
 *
 * protocol/wire/wire.h is not used, because it keeps a whole packet, which may be a gigabyte long,
 * and insists on sequence numbers. Only the beginning of a packet is kept here. */
#include "tools/tap/decode_impl.h"

#include "protocol/base/mem.h"

#include <stdio.h>

struct tap_decoder *tap_decoder_new(unsigned connection, bool hex)
{
    struct tap_decoder *d = mem_new(sizeof *d);
    d->connection = connection;
    d->hex = hex;
    d->incoming[TAP_CLIENT].kept = (struct buf){.max = TAP_KEPT_MAX, .secret = true};
    d->incoming[TAP_SERVER].kept = (struct buf){.max = TAP_KEPT_MAX};
    return d;
}

void tap_decoder_free(struct tap_decoder *d)
{
    buf_wipe(&d->incoming[TAP_CLIENT].kept);
    buf_free(&d->incoming[TAP_SERVER].kept);
    mem_free(d);
}

void tap_lose_track(struct tap_decoder *d)
{
    d->is_blind = true;
    d->why_blind =
        "unexpected data: the rest is passed on, but not shown, because it may have passwords";
}

/* ---- lines ---- */

static void begin_line(const struct tap_decoder *d, uint64_t now, struct buf *out)
{
    unsigned second = (unsigned)(now / 1000000 % 86400);
    buf_printf(out, "%02u:%02u:%02u.%06u #%u ", second / 3600, second / 60 % 60, second % 60,
               (unsigned)(now % 1000000), d->connection);
}

void tap_note(const struct tap_decoder *d, uint64_t now, const char *text, struct buf *out)
{
    begin_line(d, now, out);
    buf_printf(out, "--- %s\n", text);
}

static void put_hex(const struct tap_line *line, struct buf *out)
{
    constexpr int WIDTH = 16; /* bytes in a line */
    size_t n = line->packet.len < line->public ? line->packet.len : line->public;
    n = n < TAP_SHOWN_MAX ? n : TAP_SHOWN_MAX;
    for (size_t at = 0; at < n; at += WIDTH) {
        char digits[3 * WIDTH + 1], letters[WIDTH + 1] = "";
        for (size_t i = 0; i < WIDTH && at + i < n; i++) {
            uint8_t byte = line->packet.data[at + i];
            snprintf(digits + 3 * i, 4, " %02x", byte);
            letters[i] = byte >= ' ' && byte <= '~' ? (char)byte : '.';
        }
        buf_printf(out, "    %04zx %-48s  %s\n", at, digits, letters);
    }
    if (line->public != SIZE_MAX) {
        buf_str(out, "    <blanked>\n");
    } else if (n < line->size) {
        buf_printf(out, "    ... %llu more bytes\n", (unsigned long long)(line->size - n));
    }
}

static void put_packet(struct tap_decoder *d, enum tap_side from, uint64_t now, struct buf *out)
{
    const struct tap_incoming *in = &d->incoming[from];
    struct tap_line line = {
        .packet = {in->kept.len ? in->kept.data : in->header, in->kept.len, in->seq},
        .size = in->size,
        .now = now,
        .text.max = 16 * TAP_SHOWN_MAX,
        .public = SIZE_MAX};
    char size[24] = "-";
    (from == TAP_CLIENT ? tap_describe_client : tap_describe_server)(d, &line);
    if (line.public == SIZE_MAX) {
        snprintf(size, sizeof size, "%llu", (unsigned long long)line.size);
    }
    if (line.text.len) { /* otherwise the packet was not understood */
        begin_line(d, now, out);
        buf_printf(out, "%s %3u %6s  ", from == TAP_CLIENT ? "C>S" : "S>C", in->seq, size);
        buf_bytes(out, line.text.data, line.text.len);
        buf_u8(out, '\n');
        if (d->hex) {
            put_hex(&line, out);
        }
    }
    buf_free(&line.text);
}

/* ---- packets ---- */

static void take_header_byte(struct tap_decoder *d, enum tap_side from, uint8_t byte)
{
    struct tap_incoming *in = &d->incoming[from];
    in->header[in->header_len++] = byte;
    if (in->header_len < PACKET_HEADER) {
        return;
    }
    in->left = le_u32(in->header) & PACKET_FRAGMENT;
    in->seq = in->size ? in->seq : byte;
    /* Another protocol. Do not wait for the end of what only looks like a packet. */
    if (d->expects == EXPECTS_GREETING && (from == TAP_CLIENT || in->seq)) {
        tap_lose_track(d);
    }
}

void tap_decode(struct tap_decoder *d, enum tap_side from, const uint8_t *data, size_t n,
                uint64_t now, struct buf *out)
{
    struct tap_incoming *in = &d->incoming[from];
    struct cur c = cur_of(data, n);
    while (cur_left(&c) && !d->is_blind) {
        if (in->header_len < PACKET_HEADER) {
            take_header_byte(d, from, cur_u8(&c));
        } else {
            size_t part = cur_left(&c) < in->left ? cur_left(&c) : in->left;
            size_t room = TAP_KEPT_MAX - in->kept.len;
            buf_bytes(&in->kept, cur_bytes(&c, part), part < room ? part : room);
            in->left -= (uint32_t)part;
            in->size += part;
        }
        if (in->header_len < PACKET_HEADER || in->left || d->is_blind) {
            continue;
        }
        in->header_len = 0;
        if ((le_u32(in->header) & PACKET_FRAGMENT) < PACKET_FRAGMENT) { /* the last fragment */
            put_packet(d, from, now, out);
            buf_reset(&in->kept);
            in->size = 0;
        }
    }
    if (d->why_blind) {
        tap_note(d, now, d->why_blind, out);
        d->why_blind = nullptr;
    }
}
