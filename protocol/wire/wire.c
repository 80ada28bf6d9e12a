/* wire.c: the packet layer, with compression and TLS below it.
 *
 * Happy path for input: received bytes are appended to `in`, after TLS has decrypted them.
 * wire_next returns a packet in place and only advances an offset, so small packets are not copied.
 * Each wire_feed first moves the remaining bytes to the front. The fragments of a large packet are
 * joined in place as they become complete, so each byte moves once. After a large packet the memory
 * is freed.
 *
 * Happy path for output: packets are written to `plain`, and wire_output returns that buffer. With
 * TLS, wire_output encrypts `plain` into `sealed`, so that many small packets share TLS records. A
 * dump without TLS or compression sends large bodies without copying them: see wire_gather_to.
 *
 * With compression, incoming bytes wait in `packed_in`. When `in` has no complete packet, wire_next
 * decompresses one more frame into it. So `in` never holds more than an incomplete packet and one
 * frame, regardless of the compression ratio. Outgoing packets are compressed from `plain` into
 * frames in `packed`. Frames have their own sequence numbers. The numbers of the packets inside are
 * not checked, because real servers do not number them consecutively.
 *
 * Failure modes: a packet larger than max_packet, a wrong sequence number, a frame that cannot be
 * decompressed, and a TLS error are stored in `failed` and are fatal to the connection. If the
 * output exceeds its maximum size, the buffer records a sticky error. */
#include "protocol/wire/wire.h"

#include "protocol/base/check.h"
#include "protocol/base/env.h"
#include "protocol/base/mem.h"
#include "protocol/wire/compress.h"
#include "protocol/wire/tls.h"

#include <stdckdint.h>
#include <string.h>

constexpr int KEEP = 1 << 20; /* an idle buffer with room for more bytes than this is freed */
/* bytes that `in` can have besides one packet of the maximum size: the packets after it, and
 * what one more wire_feed or frame adds */
constexpr int FEED_SLACK = 1 << 24;
/* Bytes; a smaller body is copied, because that is faster than giving the kernel one more
 * separate range to write (three times as fast for events of 100 bytes). */
constexpr int GATHER_MIN = 2 << 10;
/* max bytes of frames that wait to be decompressed */
constexpr int PACKED_MAX = COMPRESS_HEAD + COMPRESS_FRAME_MAX + FEED_SLACK;

struct wire {
    struct tls *tls;
    size_t max_packet;
    int failed; /* the error that ended the input */
    struct errmsg why;

    struct buf in;
    size_t at; /* offset of the next header, or of the packet whose fragments are being joined */
    size_t joined; /* payload bytes of the fragments that were joined so far */
    size_t from;   /* offset of the next fragment's header, while joining */
    bool joining;
    uint8_t first_seq;    /* sequence number of the first fragment */
    uint8_t fragment_seq; /* sequence number that the next fragment must have */

    struct compress *compress;
    struct buf packed_in; /* frames that arrived */
    size_t packed_at;     /* offset of the first frame that is not decompressed yet */
    struct buf packed;    /* frames to send */
    uint8_t packed_seq;   /* number of the next frame in either direction */

    struct buf plain;     /* packets to send, neither compressed nor encrypted yet */
    struct buf sealed;    /* TLS records to send */
    size_t start;         /* offset of the packet that is being built */
    bool building;        /* between wire_begin and wire_end */
    size_t open_left;     /* missing bytes of a packet that is put in pieces */
    size_t fragment_left; /* missing bytes of that packet's current fragment */
    bool fragment_full;   /* the fragment has the maximum size, so another one must follow */

    /* the stream that gets large bodies without a copy (wire_gather_to); NULL: all are copied */
    struct env_stream *gather_to;

    uint8_t seq; /* number of the next packet */
    bool apart;  /* incoming and outgoing packets are numbered separately (wire_seq_separate) */
    bool check;  /* a wrong sequence number of an incoming packet is an error */
};

static size_t input_max(size_t max_packet)
{
    size_t headers = (max_packet / PACKET_FRAGMENT + 2) * PACKET_HEADER, max;
    CHECK(!ckd_add(&max, max_packet, headers + FEED_SLACK));
    return max;
}

struct wire *wire_new(size_t max_packet)
{
    const size_t packed_max = WIRE_OUTPUT_MAX + WIRE_OUTPUT_MAX / 64;
    return MEM_NEW(struct wire, .max_packet = max_packet, .check = true,
                   .in.max = input_max(max_packet), .packed_in.max = PACKED_MAX,
                   .packed.max = packed_max, .plain.max = WIRE_OUTPUT_MAX,
                   .sealed.max = packed_max);
}

void wire_free(struct wire *w)
{
    if (w) {
        tls_free(w->tls);
        compress_free(w->compress);
        buf_free(&w->packed_in);
        buf_free(&w->packed);
        buf_free(&w->in);
        buf_free(&w->plain);
        buf_free(&w->sealed);
        mem_free(w);
    }
}

void wire_set_max_packet(struct wire *w, size_t max_packet)
{
    w->max_packet = max_packet;
    w->in.max = input_max(max_packet);
    if (w->in.max < w->in.cap) {
        w->in.max = w->in.cap; /* keep room for the bytes that are already there */
    }
}

static int wire_fail(struct wire *w, int code, struct errmsg *em, const char *what)
{
    w->failed = code;
    w->packed_in.len = w->packed_at; /* frames after the error are never decompressed */
    err_set(&w->why, code, "%s", what);
    return err_set(em, code, "%s", what);
}

/* ---- in ---- */

/* Moves the bytes that were not returned yet to the front. Frees the memory if a large packet made
 * the buffer large. */
static void wire_compact(struct wire *w)
{
    size_t left = w->in.len - w->at;
    size_t shift = w->at;
    if (shift == 0) {
        return;
    }
    LOCAL_BUF(small, w->in.max);
    if (w->in.cap > KEEP && left < KEEP / 4) {
        if (left) {
            buf_bytes(&small, w->in.data + shift, left);
        }
        if (small.err) {
            buf_consume(&w->in, shift);
        } else {
            buf_move(&w->in, &small);
        }
    } else if (left) {
        buf_consume(&w->in, shift);
    } else {
        buf_reset(&w->in);
    }
    w->at = 0;
    if (w->joining) {
        w->from -= shift;
    }
}

/* As wire_compact, but for the buffer of frames. */
static void wire_compact_frames(struct wire *w)
{
    if (w->packed_at == w->packed_in.len && w->packed_in.cap > KEEP) {
        buf_free(&w->packed_in);
    } else {
        buf_consume(&w->packed_in, w->packed_at);
    }
    w->packed_at = 0;
}

/* Stores an error of wire_feed. wire_next still returns the packets that were complete before the
 * error, so the frames that have arrived are kept. */
static int wire_fail_feed(struct wire *w, int code, struct errmsg *em, const char *what)
{
    size_t frames = w->packed_in.len;
    wire_fail(w, code, em, what);
    w->packed_in.len = frames;
    return code;
}

int wire_feed(struct wire *w, const void *data, size_t n, struct errmsg *em)
{
    if (w->failed) {
        return err_set(em, w->failed, "%s", w->why.text);
    }
    struct buf *to = &w->in;
    if (w->compress) {
        to = &w->packed_in;
        wire_compact_frames(w);
    } else {
        wire_compact(w);
    }
    if (w->tls) {
        struct errmsg why;
        int rc = tls_feed(w->tls, data, n, to, &w->sealed, &why);
        return rc ? wire_fail_feed(w, rc, em, why.text) : 0;
    }
    buf_bytes(to, data, n);
    if (to->err) {
        return wire_fail_feed(w, to->err, em, "packet larger than allowed");
    }
    return 0;
}

size_t wire_pending(const struct wire *w)
{
    return w->in.len - w->at + w->packed_in.len - w->packed_at;
}

size_t wire_take_raw(struct wire *w, const uint8_t **bytes)
{
    CHECK(!w->compress && !w->joining);
    size_t n = w->in.len - w->at;
    *bytes = n ? w->in.data + w->at : nullptr;
    w->at = w->in.len;
    return n;
}

/* Joins the fragment whose header is at `from`. All of its n payload bytes are there. */
static void wire_join_fragment(struct wire *w, size_t n)
{
    uint8_t *base = w->in.data;
    memmove(base + w->at + PACKET_HEADER + w->joined, base + w->from + PACKET_HEADER, n);
    w->joined += n;
    w->from += PACKET_HEADER + n;
}

/* Checks the sequence number of a header and sets the next expected one. */
static bool wire_check_sequence(struct wire *w, uint8_t seq)
{
    bool first = !w->joining;
    uint8_t want = first ? w->seq : w->fragment_seq;
    bool bound = !w->compress && (first ? !w->apart : true);
    if (w->check && bound && seq != want) {
        return false;
    }
    w->fragment_seq = (uint8_t)(seq + 1);
    if (!w->apart) {
        w->seq = w->fragment_seq;
    }
    return true;
}

static void wire_give_packet(struct wire *w, struct packet *p, size_t n, size_t end)
{
    *p = (struct packet){.data = w->in.data + w->at + PACKET_HEADER, .len = n, .seq = w->first_seq};
    w->at = end;
    w->joining = false;
    w->joined = 0;
}

/* Returns 1 and the next packet in `in`, 0 if it is incomplete, or an error. */
[[nodiscard]] static int wire_find_packet(struct wire *w, struct packet *p, struct errmsg *em)
{
    for (;;) {
        size_t header = w->joining ? w->from : w->at;
        size_t left = w->in.len - header;
        if (left < PACKET_HEADER) {
            return 0;
        }
        const uint8_t *h = w->in.data + header;
        size_t n = (size_t)h[0] | (size_t)h[1] << 8 | (size_t)h[2] << 16;
        uint8_t seq = h[3];
        if (n > w->max_packet || w->joined > w->max_packet - n) {
            w->in.len = header; /* bytes after the error are never read */
            return wire_fail(w, E_TOOBIG, em, "packet larger than allowed");
        }
        if (left - PACKET_HEADER < n) {
            return 0;
        }
        if (!wire_check_sequence(w, seq)) {
            w->in.len = header;
            return wire_fail(w, E_MALFORMED, em, "packet out of sequence");
        }
        if (!w->joining) {
            w->first_seq = seq;
        }
        if (!w->joining && n < PACKET_FRAGMENT) {
            wire_give_packet(w, p, n, header + PACKET_HEADER + n);
            return 1;
        }
        if (!w->joining) {
            w->joining = true;
            w->from = header;
        }
        wire_join_fragment(w, n);
        if (n < PACKET_FRAGMENT) {
            wire_give_packet(w, p, w->joined, w->from);
            return 1;
        }
    }
}

/* Decompresses one more frame into `in`. Returns 1, 0 if there is no complete frame, or an
 * error. */
[[nodiscard]] static int wire_unpack_frame(struct wire *w, struct errmsg *em)
{
    size_t used = 0;
    uint8_t seq = 0;
    struct errmsg why;
    size_t left = w->packed_in.len - w->packed_at;
    if (left < COMPRESS_HEAD) {
        return 0;
    }
    wire_compact(w);
    size_t before = w->in.len;
    int rc = compress_unpack(w->compress, w->packed_in.data + w->packed_at, left, &used, &seq,
                             &w->in, &why);
    if (rc < 0) {
        return wire_fail(w, rc, em, why.text);
    }
    if (rc == 0) {
        return 0;
    }
    if (w->check && !w->apart && seq != w->packed_seq) {
        w->in.len = before;
        return wire_fail(w, E_MALFORMED, em, "compressed frame out of sequence");
    }
    w->packed_at += used;
    if (!w->apart) {
        w->packed_seq = (uint8_t)(seq + 1);
    }
    return 1;
}

int wire_next(struct wire *w, struct packet *p, struct errmsg *em)
{
    int rc;
    do {
        rc = wire_find_packet(w, p, em);
    } while (rc == 0 && w->compress && (rc = wire_unpack_frame(w, em)) == 1);
    if (rc) {
        return rc;
    }
    if (w->in.cap > KEEP) {
        wire_compact(w);
    }
    return w->failed ? err_set(em, w->failed, "%s", w->why.text) : 0;
}

/* ---- out ---- */

static size_t fragment_count(size_t n)
{
    return n / PACKET_FRAGMENT + 1;
}

static void wire_put_header(struct wire *w, uint8_t *at, size_t n)
{
    at[0] = (uint8_t)n;
    at[1] = (uint8_t)(n >> 8);
    at[2] = (uint8_t)(n >> 16);
    at[3] = w->seq++;
}

int wire_put2(struct wire *w, const void *head, size_t nhead, const void *body, size_t nbody)
{
    CHECK(!w->building && !w->open_left);
    if (nhead > WIRE_OUTPUT_MAX || nbody > WIRE_OUTPUT_MAX) {
        return w->plain.err = E_TOOBIG;
    }
    size_t left = nhead + nbody;
    uint8_t *to = buf_extend(&w->plain, left + fragment_count(left) * PACKET_HEADER);
    if (!to) {
        return w->plain.err;
    }
    const uint8_t *h = head;
    const uint8_t *b = body;
    size_t n;
    do {
        n = left < PACKET_FRAGMENT ? left : PACKET_FRAGMENT;
        wire_put_header(w, to, n);
        to += PACKET_HEADER;
        size_t of_head = nhead < n ? nhead : n;
        if (of_head) {
            memcpy(to, h, of_head);
            h += of_head;
            nhead -= of_head;
        }
        if (n > of_head) {
            memcpy(to + of_head, b, n - of_head);
            b += n - of_head;
        }
        to += n;
        left -= n;
    } while (n == PACKET_FRAGMENT);
    return 0;
}

void wire_gather_to(struct wire *w, struct env_stream *stream)
{
    w->gather_to = stream && env_stream_can_gather(stream) ? stream : nullptr;
}

/* Returns the size from which a body is sent without a copy. SIZE_MAX: all bodies are copied. */
static size_t wire_gather_min(const struct wire *w)
{
    bool as_it_is = !w->compress && !w->tls;
    return w->gather_to && as_it_is ? GATHER_MIN : SIZE_MAX;
}

int wire_put_many(struct wire *w, const void *head, size_t nhead, const uint8_t *bodies,
                  const uint32_t *sizes, size_t count)
{
    struct span spans[SPANS_MAX];
    size_t n_spans = 0, gather_min = wire_gather_min(w), all = count * (PACKET_HEADER + nhead);
    for (size_t i = 0; i < count; i++) {
        CHECK(nhead + sizes[i] < PACKET_FRAGMENT);
        all += sizes[i];
    }
    uint8_t *to = buf_reserve(&w->plain, all);
    if (!to) {
        return w->plain.err;
    }
    /* the first byte of the buffer that is not yet listed in `spans` */
    const uint8_t *from = w->plain.data;
    for (size_t i = 0; i < count; bodies += sizes[i++]) {
        wire_put_header(w, to, nhead + sizes[i]);
        if (nhead == 1) { /* the usual case; a call of memcpy would cost as much as the body */
            to[PACKET_HEADER] = *(const uint8_t *)head;
        } else {
            memcpy(to + PACKET_HEADER, head, nhead);
        }
        to += PACKET_HEADER + nhead;
        if (sizes[i] >= gather_min && n_spans < SPANS_MAX) {
            spans[n_spans++] = (struct span){from, (size_t)(to - from)};
            spans[n_spans++] = (struct span){bodies, sizes[i]};
            from = to;
        } else {
            memcpy(to, bodies, sizes[i]);
            to += sizes[i];
        }
    }
    w->plain.len = (size_t)(to - w->plain.data);
    if (n_spans) {
        env_stream_gather(w->gather_to, spans, n_spans);
        buf_consume(&w->plain, (size_t)(from - w->plain.data));
    }
    return 0;
}

int wire_put(struct wire *w, const void *payload, size_t n)
{
    return wire_put2(w, nullptr, 0, payload, n);
}

void wire_put_raw(struct wire *w, const void *bytes, size_t n)
{
    CHECK(!w->building && !w->open_left);
    buf_bytes(&w->plain, bytes, n);
}

struct buf *wire_begin(struct wire *w)
{
    CHECK(!w->building && !w->open_left);
    w->building = true;
    w->start = w->plain.len;
    buf_zero(&w->plain, PACKET_HEADER);
    return &w->plain;
}

static int wire_begin_fragment(struct wire *w)
{
    size_t n = w->open_left < PACKET_FRAGMENT ? w->open_left : PACKET_FRAGMENT;
    uint8_t *to = buf_extend(&w->plain, PACKET_HEADER);
    if (to) {
        wire_put_header(w, to, n);
        w->fragment_left = n;
        w->fragment_full = n == PACKET_FRAGMENT;
    }
    return w->plain.err;
}

int wire_open(struct wire *w, size_t n)
{
    CHECK(!w->building && !w->open_left && n > 0);
    w->open_left = n;
    return wire_begin_fragment(w);
}

int wire_more(struct wire *w, const void *bytes, size_t n)
{
    const uint8_t *from = bytes;
    CHECK(n <= w->open_left);
    while (n && !w->plain.err) {
        size_t part = n < w->fragment_left ? n : w->fragment_left;
        if (part >= wire_gather_min(w)) {
            const struct span spans[] = {{w->plain.data, w->plain.len}, {from, part}};
            env_stream_gather(w->gather_to, spans, 2);
            w->plain.len = 0;
        } else {
            buf_bytes(&w->plain, from, part);
        }
        from += part;
        n -= part;
        w->open_left -= part;
        w->fragment_left -= part;
        if (!w->fragment_left && w->fragment_full) {
            /* If the last fragment is full, an empty one must follow. */
            (void)wire_begin_fragment(w);
        }
    }
    return w->plain.err;
}

bool wire_is_open(const struct wire *w)
{
    return w->open_left > 0;
}

/* Inserts the headers between the fragments of a large packet. To make room for them, the fragments
 * are moved towards the end of the buffer, the last one first. */
static void wire_split_packet(struct wire *w, size_t n)
{
    size_t count = fragment_count(n);
    if (!buf_extend(&w->plain, (count - 1) * PACKET_HEADER)) {
        return;
    }
    uint8_t *first = w->plain.data + w->start + PACKET_HEADER;
    for (size_t i = count - 1; i > 0; i--) {
        size_t at = i * PACKET_FRAGMENT;
        size_t len = n - at < PACKET_FRAGMENT ? n - at : PACKET_FRAGMENT;
        memmove(first + at + i * PACKET_HEADER, first + at, len);
    }
    for (size_t i = 0; i < count; i++) {
        size_t at = i * PACKET_FRAGMENT;
        size_t len = n - at < PACKET_FRAGMENT ? n - at : PACKET_FRAGMENT;
        wire_put_header(w, first - PACKET_HEADER + at + i * PACKET_HEADER, len);
    }
}

int wire_end(struct wire *w)
{
    CHECK(w->building);
    w->building = false;
    if (!w->plain.err) {
        CHECK(w->plain.len >= w->start + PACKET_HEADER);
        size_t n = w->plain.len - w->start - PACKET_HEADER;
        if (n < PACKET_FRAGMENT) {
            wire_put_header(w, w->plain.data + w->start, n);
        } else {
            wire_split_packet(w, n);
        }
    }
    if (w->plain.err) {
        w->plain.len = w->start; /* leave only complete packets in the buffer */
    }
    return w->plain.err;
}

/* Empties a buffer whose content was passed on. */
static void wire_empty_buf(struct buf *b)
{
    if (b->cap > KEEP) {
        int err = b->err;
        buf_free(b);
        b->err = err;
    } else {
        b->len = 0;
    }
}

/* Compresses the packets that were put so far into frames, which get their numbers now. */
static void wire_pack_frames(struct wire *w)
{
    if (!w->compress) {
        return;
    }
    if (w->plain.len) {
        compress_pack(w->compress, w->plain.data, w->plain.len, &w->packed_seq, &w->packed);
        wire_empty_buf(&w->plain);
    }
    if (w->plain.err && !w->packed.err) {
        w->packed.err = w->plain.err;
    }
}

struct buf *wire_output(struct wire *w)
{
    CHECK(!w->building);
    struct buf *from = &w->plain;
    if (w->compress) {
        wire_pack_frames(w);
        from = &w->packed;
    }
    if (!w->tls) {
        return from;
    }
    if (from->len && tls_ready(w->tls) && !w->sealed.err) {
        int rc = tls_write(w->tls, from->data, from->len, &w->sealed, nullptr);
        if (rc) {
            w->sealed.err = rc;
        }
        wire_empty_buf(from);
    }
    if (from->err && !w->sealed.err) {
        w->sealed.err = from->err;
    }
    return &w->sealed;
}

void wire_rest(struct wire *w)
{
    struct buf *all[] = {&w->plain, &w->packed, &w->sealed};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (!all[i]->len && !all[i]->err) {
            buf_free(all[i]);
        }
    }
}

/* ---- sequence ---- */

void wire_seq_reset(struct wire *w)
{
    wire_pack_frames(w);
    w->packed_seq = 0;
    w->seq = 0;
    w->apart = false;
}

void wire_seq_set(struct wire *w, uint8_t seq)
{
    wire_pack_frames(w);
    w->packed_seq = seq;
    w->seq = seq;
}

void wire_seq_separate(struct wire *w, bool apart)
{
    w->apart = apart;
}

void wire_seq_check(struct wire *w, bool check)
{
    w->check = check;
}

/* ---- TLS ---- */

int wire_start_tls(struct wire *w, struct tls *tls, struct errmsg *em)
{
    CHECK(!w->tls && !w->building);
    w->tls = tls;
    buf_move(&w->sealed, &w->plain);
    w->sealed.max = WIRE_OUTPUT_MAX + WIRE_OUTPUT_MAX / 64;
    if (w->failed) {
        return err_set(em, w->failed, "%s", w->why.text);
    }
    CHECK(!w->joining);
    size_t skip = w->at;
    LOCAL_BUF(early, 0); /* fed before TLS started: the peer's first TLS message */
    buf_move(&early, &w->in);
    w->at = 0;
    struct errmsg why;
    const uint8_t *rest = early.len > skip ? early.data + skip : nullptr;
    int rc = tls_feed(tls, rest, early.len - skip, &w->in, &w->sealed, &why);
    return rc ? wire_fail(w, rc, em, why.text) : 0;
}

const struct tls *wire_tls(const struct wire *w)
{
    return w->tls;
}

/* ---- compression ---- */

int wire_start_compress(struct wire *w, const struct compress_choice *choice, struct errmsg *em)
{
    CHECK(!w->compress && !w->building && !w->joining);
    buf_bytes(&w->packed, w->plain.data, w->plain.len); /* these packets are sent uncompressed */
    wire_empty_buf(&w->plain);
    w->compress = compress_new(choice);
    w->packed_seq = w->seq;
    buf_bytes(&w->packed_in, w->in.len > w->at ? w->in.data + w->at : nullptr, w->in.len - w->at);
    buf_reset(&w->in);
    w->at = 0;
    if (w->packed_in.err) {
        return wire_fail(w, w->packed_in.err, em, "packet larger than allowed");
    }
    return 0;
}
