/* wire.h: the protocol layers of one MySQL connection, without its socket: packets, and below them
 * compression and TLS, which are both optional.
 *
 * - In: wire_feed takes the bytes that arrived. wire_next then returns the logical packets one at a
 *   time.
 * - Out: wire_put*, or wire_begin and wire_end, append logical packets. wire_output returns the
 *   bytes for the stream:
 *
 *     struct buf *out = wire_output(w);
 *     if (out->len) env_stream_write(stream, out);
 *
 * Call wire_output after every wire_feed, even if nothing was put and after errors too. TLS may
 * have something to send (handshake, alerts), and the peer must learn of an error.
 *
 * Sequence numbers work in one of two ways:
 * - Together (the default), for handshakes and commands: both directions share one counter.
 *   Incoming packets are checked against it, and outgoing packets take their number from it. Call
 *   wire_seq_reset when a command begins: the client before it puts the command, the server before
 *   it waits for the next one.
 * - Apart (wire_seq_separate), for a dump: incoming packets have their own numbers, which are only
 *   checked within the fragments of one packet. Outgoing packets are counted separately. After an
 *   event that asks for an ACK the server calls wire_seq_set(w, 1). Before an ACK the client calls
 *   wire_seq_set(w, 0).
 *
 * An error is final: close the connection. After an error from wire_feed, wire_next first returns
 * the complete packets that arrived before the error, then the same error.
 *
 * A session owns the wire, uses it on one thread at a time, and frees it with wire_free. */
#ifndef HOLDFAST_PROTOCOL_WIRE_WIRE_H
#define HOLDFAST_PROTOCOL_WIRE_WIRE_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/wire/compress.h"
#include "protocol/wire/packet.h"

struct env_stream;
struct tls;
struct wire;

/* Max bytes that can wait for wire_output; further puts fail with E_TOOBIG. Callers should stop
 * long before. */
#define WIRE_OUTPUT_MAX (((size_t)1 << 30) + ((size_t)64 << 20))

struct wire *wire_new(size_t max_packet); /* max_packet: max bytes of an incoming logical packet */
void wire_free(struct wire *w);           /* frees its TLS session too; NULL is allowed */
/* Sets the max bytes of an incoming packet. Keep the limit small until the peer has logged in. */
void wire_set_max_packet(struct wire *w, size_t max_packet);

/* ---- in ---- */

/* Takes n bytes from the stream. Returns 0 or an error: E_TLS, E_TOOBIG, or E_CLOSED if the peer
 * ended TLS properly. */
[[nodiscard]] int wire_feed(struct wire *w, const void *data, size_t n, struct errmsg *em);

/* Returns 1 and the next logical packet, which is valid until the next wire_next, wire_feed or
 * wire_start_tls. Returns 0 if more bytes are needed. E_TOOBIG: the packet is larger than
 * max_packet. E_MALFORMED: wrong sequence number, or a damaged frame. */
[[nodiscard]] int wire_next(struct wire *w, struct packet *p, struct errmsg *em);

/* Instead of wire_next, on a wire without compression: takes all bytes that have arrived, with
 * their packet headers. They are valid as long as a packet would be. */
size_t wire_take_raw(struct wire *w, const uint8_t **bytes);

/* Number of bytes that arrived and were not returned as packets yet, such as an incomplete packet.
 * A session counts them as part of its memory. */
size_t wire_pending(const struct wire *w);

/* ---- out ---- */

/* Puts one logical packet, which is split at 16 MiB. Returns 0, E_TOOBIG or E_NOMEM. After an error
 * all later puts fail too. */
int wire_put(struct wire *w, const void *payload, size_t n);

/* Puts one logical packet that consists of `head` and `body`, so that the caller need not join them
 * first. */
int wire_put2(struct wire *w, const void *head, size_t nhead, const void *body, size_t nbody);

/* Puts `count` packets. Packet i consists of `head` and the next sizes[i] bytes of `bodies`, and
 * must be smaller than PACKET_FRAGMENT. */
int wire_put_many(struct wire *w, const void *head, size_t nhead, const uint8_t *bodies,
                  const uint32_t *sizes, size_t count);

/* Puts bytes that have their packet headers already. The wire's sequence number does not change. */
void wire_put_raw(struct wire *w, const void *bytes, size_t n);

/* Builds a packet in place: append the payload to the buffer that wire_begin returns, then call
 * wire_end. Do nothing else with the wire or the buffer in between. */
struct buf *wire_begin(struct wire *w);
int wire_end(struct wire *w);

/* Puts one logical packet of n bytes in pieces: call wire_open, then wire_more until all n bytes
 * are there. Until then, nothing else can be put, but wire_output already returns the pieces. */
int wire_open(struct wire *w, size_t n);
int wire_more(struct wire *w, const void *bytes, size_t n);
/* true while a packet begun with wire_open still lacks bytes */
bool wire_is_open(const struct wire *w);

/* The bytes to send, encrypted if TLS is on. Never NULL, but may be empty. The caller takes the
 * content (buf_move, env_stream_write), or sends a part and calls buf_consume. If the buffer's err
 * is set, output was lost: close the connection. */
struct buf *wire_output(struct wire *w);

/* From now on, wire_put_many and wire_more do not copy a large body. They write it to the stream at
 * once, together with the output before it. The output after it waits for wire_output as usual.
 * Bytes that the wire has to compress or encrypt are still copied. Call this with NULL before
 * the stream is closed. */
void wire_gather_to(struct wire *w, struct env_stream *stream);

/* Frees the output buffers that are empty. Call it when nothing was sent for a while. */
void wire_rest(struct wire *w);

/* ---- sequence ---- */

/* Sets the next sequence number to 0. Both directions share one counter again. */
void wire_seq_reset(struct wire *w);
void wire_seq_set(struct wire *w, uint8_t seq); /* sets the sequence number of the next packet */
void wire_seq_separate(struct wire *w, bool apart);
/* Sets whether an incoming packet with a wrong sequence number is an error. Default: true. */
void wire_seq_check(struct wire *w, bool check);

/* ---- TLS ---- */

/* Starts TLS. The wire owns `tls` from now on, even if the call fails. Packets that were put before
 * are sent unencrypted. Bytes that were fed and not returned by wire_next yet are treated as TLS,
 * like everything that follows. The client's first TLS message is in wire_output at once. */
[[nodiscard]] int wire_start_tls(struct wire *w, struct tls *tls, struct errmsg *em);
/* The TLS session of this connection, or NULL if it is not encrypted. */
const struct tls *wire_tls(const struct wire *w);

/* ---- compression ---- */

/* Starts compression, after the OK packet of the login. Packets that were put before are sent
 * uncompressed. Bytes that were fed and not returned by wire_next yet are treated as frames, like
 * everything that follows. */
[[nodiscard]] int wire_start_compress(struct wire *w, const struct compress_choice *choice,
                                      struct errmsg *em);

#endif
