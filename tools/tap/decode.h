/* decode.h: turns the bytes of one MySQL connection into lines, one for each packet:
 *
 *     10:42:07.123456 #1 C>S   0      9  query SELECT 1
 *
 * These are the time (UTC), the connection, the direction, the packet's sequence number, its bytes,
 * and what it says. Any input is accepted. The lines have no control characters and no passwords.
 *
 * The decoder has no socket and no clock. One thread at a time may use it. */
#ifndef HOLDFAST_TOOLS_TAP_DECODE_H
#define HOLDFAST_TOOLS_TAP_DECODE_H

#include "protocol/base/buf.h"

enum tap_side { TAP_CLIENT, TAP_SERVER };

struct tap_decoder;

/* `hex`: the bytes of each packet follow its line. */
struct tap_decoder *tap_decoder_new(unsigned connection, bool hex);
void tap_decoder_free(struct tap_decoder *d);

/* Takes the next bytes that one side has sent, and appends the lines for the packets that end in
 * them. `now`: microseconds since 1970. */
void tap_decode(struct tap_decoder *d, enum tap_side from, const uint8_t *data, size_t n,
                uint64_t now, struct buf *out);
/* Appends a line about the connection itself. */
void tap_note(const struct tap_decoder *d, uint64_t now, const char *text, struct buf *out);

#endif
