/* index_tables.c: finds the tables of a stretch of a binlog file, and looks them up.
 *
 * This runs on the storage thread for every byte of binlog. So it goes from one event header to the
 * next, and looks only into TABLE_MAP and QUERY events. It does not need the file's format: all
 * supported servers write the fixed fields of these two in the same way.
 *
 * Failure mode: an event that is not understood makes the stretch concern any table. */
#include "storage/index_tables.h"

#include "protocol/binlog/event.h"
#include "protocol/binlog/pattern.h"
#include "protocol/binlog/rows.h"

#include <string.h>

/* bytes */
constexpr int TABLE_MAP_POST_HEADER = 8;
constexpr int QUERY_THREAD_AND_TIME = 8;
constexpr int QUERY_ERROR = 2;

/* FNV-1a, folded to 16 bits. Indexes on disk depend on it. */
static uint32_t name_hash(const void *name, size_t n)
{
    uint32_t hash = 2166136261u;
    for (const uint8_t *c = name; n > 0; c++, n--) {
        hash = (hash ^ (*c >= 'A' && *c <= 'Z' ? *c | 0x20u : *c)) * 16777619u;
    }
    return (hash >> 16 ^ hash) & 0xffff;
}

/* ---- events ---- */

static uint32_t read_name_hash(struct cur *c)
{
    size_t n = cur_u8(c);
    const uint8_t *name = cur_bytes(c, n);
    if (cur_u8(c) != 0) {
        cur_fail(c);
    }
    return name ? name_hash(name, n) : 0;
}

static bool add_table(struct stretch *s, struct cur body)
{
    cur_skip(&body, TABLE_MAP_POST_HEADER);
    uint32_t key = read_name_hash(&body) << 16;
    key |= read_name_hash(&body);
    size_t i = 0;
    while (i < s->n && s->keys[i] != key) {
        i++;
    }
    s->keys[i] = key;
    s->n += i == s->n;
    return cur_ok(&body);
}

/* Is it one of the statements that the server itself writes around row events? */
static bool is_framing_query(struct cur body)
{
    static const char *const words[] = {"BEGIN", "COMMIT", "SAVEPOINT ", "ROLLBACK TO ", "XA "};
    size_t n;
    cur_skip(&body, QUERY_THREAD_AND_TIME);
    size_t db = cur_u8(&body);
    cur_skip(&body, QUERY_ERROR);
    cur_skip(&body, cur_u16(&body) + db + 1);
    const uint8_t *text = cur_rest(&body, &n);
    for (size_t i = 0; cur_ok(&body) && i < sizeof words / sizeof *words; i++) {
        size_t length = strlen(words[i]);
        bool is_whole = words[i][length - 1] == ' ' || n == length || n == length + EVENT_CRC_SIZE;
        if (is_whole && n >= length && !memcmp(text, words[i], length)) {
            return true;
        }
    }
    return false;
}

static size_t head_size(const uint8_t *header)
{
    size_t size = event_size(header);
    bool has_body = size > EVENT_HEADER_SIZE &&
                    (header[4] == EVENT_TABLE_MAP || header[4] == EVENT_QUERY);
    return !has_body ? EVENT_HEADER_SIZE : size < STRETCH_HEAD ? size : STRETCH_HEAD;
}

/* `head` has head_size bytes. False: the event may concern any table. */
static bool take_event(struct stretch *s, const uint8_t *head)
{
    struct cur body = cur_of(head + EVENT_HEADER_SIZE, head_size(head) - EVENT_HEADER_SIZE);
    switch (head[4]) {
    case EVENT_TABLE_MAP: return add_table(s, body);
    case EVENT_QUERY: return is_framing_query(body);
    case EVENT_XID:
    case EVENT_XA_PREPARE:
    case EVENT_ROWS_QUERY:
    case EVENT_ANNOTATE_ROWS:
    case EVENT_ROWS_FRAGMENT:
    case EVENT_BINLOG_CHECKPOINT: return true;
    default: return event_is_gtid(head[4]) || event_is_rows(head[4]);
    }
}

/* ---- bytes ---- */

void stretch_begin(struct stretch *s, uint64_t offset)
{
    s->at = s->event_end = offset;
    s->head_n = s->n = 0;
}

/* Adds to s->head until it has n bytes. False: the piece has ended before that. */
static bool gather_head(struct stretch *s, struct cur *piece, size_t n)
{
    size_t missing = n > s->head_n ? n - s->head_n : 0;
    size_t part = missing < cur_left(piece) ? missing : cur_left(piece);
    memcpy(s->head + s->head_n, cur_bytes(piece, part), part);
    s->head_n += part;
    return part == missing;
}

void stretch_read(struct stretch *s, uint64_t offset, struct span bytes)
{
    uint64_t end = offset + bytes.len;
    if (end <= s->at || !bytes.len) {
        return;
    }
    s->n = offset > s->at ? STRETCH_ALL_TABLES : s->n;
    while (s->n < STRETCH_ALL_TABLES && s->event_end + s->head_n < end) {
        uint64_t from = s->event_end + s->head_n;
        struct cur piece = cur_of(bytes.data + (from - offset), (size_t)(end - from));
        const uint8_t *head = piece.p;
        if (s->head_n || cur_left(&piece) < EVENT_HEADER_SIZE ||
            cur_left(&piece) < head_size(head)) {
            if (!gather_head(s, &piece, EVENT_HEADER_SIZE) ||
                !gather_head(s, &piece, head_size(s->head))) {
                break;
            }
            head = s->head;
            s->head_n = 0;
        }
        if (event_size(head) < EVENT_HEADER_SIZE || !take_event(s, head)) {
            s->n = STRETCH_ALL_TABLES;
        }
        s->event_end += event_size(head);
    }
    s->at = end;
}

void stretch_put(const struct stretch *s, bool concerns_all, struct buf *out)
{
    concerns_all = concerns_all || s->n == STRETCH_ALL_TABLES || s->event_end != s->at;
    buf_u8(out, (uint8_t)(concerns_all ? STRETCH_ALL_TABLES : s->n));
    for (size_t i = 0; !concerns_all && i < s->n; i++) {
        buf_u32(out, s->keys[i]);
    }
}

/* ---- looking up ---- */

/* A key is wanted if it has these bits where `mask` has ones. */
struct wanted_key {
    uint32_t bits, mask;
};

static void want_half(struct wanted_key *key, struct pattern_part name, unsigned shift)
{
    if (!pattern_has_wildcard(name)) {
        key->bits |= name_hash(name.begin, (size_t)(name.end - name.begin)) << shift;
        key->mask |= 0xffffu << shift;
    }
}

void stretch_want(const char *patterns, struct buf *wanted)
{
    struct pattern_part db, table;
    while (pattern_next(&patterns, &db, &table)) {
        struct wanted_key key = {0, 0};
        want_half(&key, db, 16);
        want_half(&key, table, 0);
        buf_bytes(wanted, &key, sizeof key);
    }
}

bool stretch_has_any(struct cur keys, const struct buf *wanted)
{
    const struct wanted_key *all = (const void *)wanted->data;
    while (cur_left(&keys)) {
        uint32_t key = cur_u32(&keys);
        for (size_t i = 0; i < wanted->len / sizeof *all; i++) {
            if ((key & all[i].mask) == all[i].bits) {
                return true;
            }
        }
    }
    return wanted->err; /* the list is too long */
}
