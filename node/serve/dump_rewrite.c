/* dump_rewrite.c: replaces events of MariaDB for replicas that do not know them, as a MariaDB
 * source does.
 *
 * A replica announces its capabilities with @mariadb_slave_capability. Replicas of MySQL, and old
 * ones of MariaDB, do not set this variable.
 *
 * - An event that the replica does not know is left out, if the replica tolerates gaps between
 *   positions. Otherwise it is replaced by an event of the same length that does nothing, so that
 *   all later positions stay correct.
 * - The GTID event of a transaction is replaced by a BEGIN, which MariaDB does not write to its
 *   binlog.
 * - The GTID event of a single statement is left out, or replaced by an event that does nothing.
 *
 * Failure modes: in two cases the replica gets error 1236, with the text that a source would send.
 * The event has a length that no replacement can have, or it begins a prepared XA transaction,
 * which only a GTID event can express. Newer versions know neither case. */
#include "node/serve/dump_impl.h"

#include "protocol/base/check.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

/* values of @mariadb_slave_capability; each includes the lower ones */
constexpr int KNOWS_ANNOTATE = 1;
constexpr int TOLERATES_HOLES = 2;
constexpr int KNOWS_CHECKPOINT = 3;
constexpr int KNOWS_GTID = 4;

/* offsets and flags in the header of an event */
constexpr int TYPE_AT = 4;
constexpr int FLAGS_AT = 17;
constexpr int FLAG_THREAD_SPECIFIC = 0x04;
constexpr int FLAG_SUPPRESS_USE = 0x08;

/* offsets, lengths and codes in the body of an event */
/* bytes: thread 4, seconds 4, length of the database's name 1, error 2, length of the status
 * variables 2 */
constexpr int QUERY_HEADER = 13;
constexpr int STATUS_LENGTH_AT = 11;
constexpr int STATUS_TIME_ZONE = 5;
constexpr int STATUS_CATALOG = 6;
constexpr int STATUS_UNKNOWN = 255;
constexpr int GTID_FLAGS_AT = 12;
/* bytes of the shortest event that does nothing: a user variable with a name of one letter and
 * the value NULL */
constexpr int DUMMY_MIN = 6;
/* bytes of the shortest statement: no database, one letter */
constexpr int DUMMY_QUERY_MIN = QUERY_HEADER + 1 + 1;

static enum dump_rewrite choose_rewrite(const struct dump *d, const struct iterator_event *ev)
{
    bool tolerates_holes = d->capability >= TOLERATES_HOLES;
    switch (ev->type) {
    case EVENT_ANNOTATE_ROWS:
        /* a replica that knows ANNOTATE events can skip one that it did not ask for */
        return d->annotate || d->capability == KNOWS_ANNOTATE ? SEND_AS_IS
               : tolerates_holes                              ? LEAVE_OUT
                                                              : SEND_DUMMY;
    case EVENT_BINLOG_CHECKPOINT:
        return d->capability >= KNOWS_CHECKPOINT ? SEND_AS_IS
               : tolerates_holes                 ? LEAVE_OUT
                                                 : SEND_DUMMY;
    case EVENT_GTID_LIST:
        return d->capability >= KNOWS_GTID ? SEND_AS_IS : tolerates_holes ? LEAVE_OUT : SEND_DUMMY;
    case EVENT_MARIADB_GTID:
        if (d->capability >= KNOWS_GTID) {
            return SEND_AS_IS;
        }
        if (ev->n > EVENT_HEADER_SIZE + GTID_FLAGS_AT &&
            ev->bytes[EVENT_HEADER_SIZE + GTID_FLAGS_AT] & GTID_STANDALONE) {
            return tolerates_holes ? LEAVE_OUT : SEND_DUMMY;
        }
        return SEND_BEGIN;
    default: return SEND_AS_IS;
    }
}

/* Makes an event that does nothing: an SQL comment, or a user variable if there is no room for a
 * statement. */
[[nodiscard]] static bool make_dummy(uint8_t *event, size_t n, uint8_t type)
{
    static const char name[] = "!dummyvar";
    uint8_t *body = event + EVENT_HEADER_SIZE;
    if (n < DUMMY_MIN) {
        return false;
    }
    memset(body, 0, n);
    if (n < DUMMY_QUERY_MIN) {
        size_t len = n - (DUMMY_MIN - 1);
        event[TYPE_AT] = EVENT_USER_VAR;
        body[0] = (uint8_t)len;
        memcpy(body + 4, name, len); /* at most 9 letters */
        body[4 + len] = 1;           /* the variable's value is NULL */
    } else {
        char text[80];
        size_t room = n - QUERY_HEADER - 1;
        int len = snprintf(text, sizeof text,
                           "# Dummy event replacing event type %u that slave cannot handle.", type);
        CHECK(len > 0 && (size_t)len < sizeof text);
        event[TYPE_AT] = EVENT_QUERY;
        memset(body + QUERY_HEADER + 1, ' ', room);
        memcpy(body + QUERY_HEADER + 1, text, (size_t)len < room ? (size_t)len : room);
    }
    return true;
}

/* Makes a BEGIN of the same length as the GTID event. The bytes that are left over go into a status
 * variable that has no effect: an empty time zone, or a catalog, which replicas do not use. With
 * `pads`, they are a code that no replica knows, at which it stops reading the variables. */
[[nodiscard]] static bool make_begin(uint8_t *event, size_t n, bool pads)
{
    static const char text[] = "BEGIN";
    uint8_t *body = event + EVENT_HEADER_SIZE;
    constexpr int MIN = QUERY_HEADER + 1 + sizeof text - 1;
    size_t more = n - MIN;
    if (n < MIN || more > UINT16_MAX ||
        (!pads && (more == 1 || more > 2 + UINT8_MAX || body[GTID_FLAGS_AT] & GTID_PREPARED_XA))) {
        return false;
    }
    event[TYPE_AT] = EVENT_QUERY;
    memset(body, 0, n);
    le_put(body + STATUS_LENGTH_AT, more, 2);
    if (pads) {
        memset(body + QUERY_HEADER, STATUS_UNKNOWN, more);
    } else if (more) {
        body[QUERY_HEADER] = more == 2 ? STATUS_TIME_ZONE : STATUS_CATALOG;
        body[QUERY_HEADER + 1] = (uint8_t)(more - 2);
        memset(body + QUERY_HEADER + 2, 'c', more - 2);
    }
    memcpy(body + n - (sizeof text - 1), text, sizeof text - 1);
    return true;
}

/* Makes a replacement of the same length in `scratch`. An ANNOTATE event can be as large as a
 * statement; it is read as a whole for this. False: the dump is over. */
static bool make_replacement(struct dump *d, const struct iterator_event *stored,
                             const struct event_format *format, bool begin)
{
    struct errmsg em = {""};
    struct iterator_event all = *stored, *ev = &all;
    int rv = all.in_pieces ? iterator_read_whole(d->iterator, &all, &em) : 0;
    if (rv) {
        dump_drop(d, rv, &em);
        return false;
    }
    size_t crc = event_crc_size(format, ev->type);
    buf_reset(&d->scratch);
    buf_bytes(&d->scratch, ev->bytes, ev->n);
    uint8_t *event = d->scratch.data;
    bool made = !d->scratch.err && ev->n >= EVENT_HEADER_SIZE + crc;
    if (made) {
        size_t n = ev->n - EVENT_HEADER_SIZE - crc;
        made = begin ? make_begin(event, n, d->pads_begin) : make_dummy(event, n, ev->type);
    }
    if (!made) {
        dump_fail(d, ev->type == EVENT_MARIADB_GTID    ? DUMP_ERROR_GTID_EVENT
                     : ev->type == EVENT_ANNOTATE_ROWS ? DUMP_ERROR_ANNOTATE_EVENT
                                                       : DUMP_ERROR_LIST_EVENT);
        return false;
    }
    event[FLAGS_AT] = (uint8_t)((event[FLAGS_AT] & ~FLAG_THREAD_SPECIFIC) | FLAG_SUPPRESS_USE);
    if (crc) {
        event_crc_set(event, ev->n);
    }
    return true;
}

void dump_find_unusual(struct dump *d)
{
    const struct view *view = d->session->worker->view;
    d->pads_begin = dialect_parse(view->flavour, view->version).pads_begin_events;
    d->unusual[EVENT_MARIADB_GTID] = d->capability < KNOWS_GTID;
    d->unusual[EVENT_ANNOTATE_ROWS] = !d->annotate;
    if (d->filter) {
        dump_filter_find_unusual(d);
    }
}

enum dump_rewrite dump_rewrite(struct dump *d, const struct iterator_event *ev,
                               const struct event_format *format)
{
    enum dump_rewrite how = format->flavour == FLAVOUR_MARIADB ? choose_rewrite(d, ev) : SEND_AS_IS;
    bool replace = how == SEND_DUMMY || how == SEND_BEGIN;
    return replace && !make_replacement(d, ev, format, how == SEND_BEGIN) ? LEAVE_OUT : how;
}
