/* response.c: follows the packets of a response to its end.
 *
 * A response is an OK packet, or a result set: a column count, the column definitions, an EOF
 * packet unless CAP_DEPRECATE_EOF is set, the rows, and a final packet. An ERR packet ends it at
 * any point. Prepared statements add three cases. COM_STMT_PREPARE is answered with definitions
 * only. An execution that opens a cursor has no rows, and COM_STMT_FETCH has nothing else. */
#include "protocol/wire/response.h"

enum { FIRST, PREPARED, PREPARED_DEFINITIONS, COLUMNS, COLUMNS_END, ROWS, COMPLETE, INVALID };

/* the first byte of a packet */
constexpr int KIND_OK = 0x00;
constexpr int KIND_LOCAL_FILE = 0xfb;
constexpr int KIND_EOF = 0xfe;
constexpr int KIND_ERR = 0xff;

void response_begin(struct response *r, enum command command, uint32_t caps, uint16_t status)
{
    *r = (struct response){.status = status,
                           .next_seq = 1,
                           .caps = caps,
                           .state = command == COM_STMT_PREPARE ? PREPARED
                                    : command == COM_STMT_FETCH ? ROWS
                                                                : FIRST};
}

static void read_status(struct response *r, struct cur *body, bool is_classic_eof)
{
    if (is_classic_eof) {
        cur_skip(body, 2); /* warnings */
    } else {
        (void)cur_lenenc(body); /* affected rows */
        (void)cur_lenenc(body); /* insert id */
    }
    r->status = cur_u16(body);
}

static int end_result(struct response *r, struct cur *body, bool is_classic_eof)
{
    read_status(r, body, is_classic_eof);
    return r->status & STATUS_MORE_RESULTS ? FIRST : COMPLETE;
}

static int count_prepared_definitions(struct response *r, struct cur *body)
{
    cur_skip(body, 4); /* the id of the statement */
    for (int list = 0; list < 2; list++) {
        unsigned count = cur_u16(body);
        r->definitions += count + (count && !(r->caps & CAP_DEPRECATE_EOF));
    }
    return r->definitions ? PREPARED_DEFINITIONS : COMPLETE;
}

/* `c` is at the beginning of a packet whose first fragment has `length` bytes. */
static int state_after_packet(struct response *r, struct cur *c, size_t length)
{
    bool has_eof = !(r->caps & CAP_DEPRECATE_EOF);
    struct cur from_start = *c;
    uint8_t kind = cur_u8(c);
    if (kind == KIND_ERR) {
        r->failed = true;
        return COMPLETE;
    }
    switch (r->state) {
    case FIRST:
        if (kind == KIND_OK) {
            return end_result(r, c, false);
        }
        r->definitions = kind == KIND_LOCAL_FILE ? 0 : cur_lenenc(&from_start);
        return r->definitions ? COLUMNS : INVALID;
    case PREPARED: return kind == KIND_OK ? count_prepared_definitions(r, c) : INVALID;
    case PREPARED_DEFINITIONS: return --r->definitions ? PREPARED_DEFINITIONS : COMPLETE;
    case COLUMNS: return --r->definitions ? COLUMNS : has_eof ? COLUMNS_END : ROWS;
    case COLUMNS_END:
        read_status(r, c, true);
        return kind != KIND_EOF ? INVALID : r->status & STATUS_CURSOR_EXISTS ? COMPLETE : ROWS;
    case ROWS:
        /* A row begins with this byte only if its first value fills a whole fragment. */
        return kind == KIND_EOF && length < PACKET_FRAGMENT ? end_result(r, c, has_eof) : ROWS;
    default: return INVALID;
    }
}

/* Looks at the head of the current packet, if enough of it has arrived. */
static void take_head(struct response *r)
{
    constexpr int BODY_MAX = RESPONSE_HEAD - PACKET_HEADER;
    struct cur c = cur_of(r->head, r->n_head);
    size_t length = cur_u24(&c), wanted = length < BODY_MAX ? length : BODY_MAX;
    uint8_t seq = cur_u8(&c);
    if (r->n_head < PACKET_HEADER + wanted) {
        return;
    }
    if (!r->continues) {
        r->state = state_after_packet(r, &c, length);
    }
    r->continues = length == PACKET_FRAGMENT;
    if (!cur_ok(&c) || seq != r->next_seq++ || (r->continues && r->state == COMPLETE)) {
        r->state = INVALID;
    }
    r->skip = length - wanted;
    r->n_head = 0;
}

int response_feed(struct response *r, const uint8_t *data, size_t n)
{
    struct cur c = cur_of(data, n);
    while (cur_left(&c) && r->state != INVALID) {
        if (r->skip) {
            size_t part = r->skip < cur_left(&c) ? r->skip : cur_left(&c);
            cur_skip(&c, part);
            r->skip -= part;
        } else if (r->state == COMPLETE) {
            r->state = INVALID;
        } else {
            r->head[r->n_head++] = cur_u8(&c);
            if (r->n_head >= PACKET_HEADER) {
                take_head(r);
            }
        }
    }
    return r->state == INVALID                ? E_MALFORMED
           : r->state == COMPLETE && !r->skip ? RESPONSE_DONE
                                              : RESPONSE_MORE;
}

bool response_is_between_packets(const struct response *r)
{
    return !r->n_head && !r->skip && !r->continues && r->state != INVALID;
}
