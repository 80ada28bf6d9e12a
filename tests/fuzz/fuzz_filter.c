/* fuzz_filter: the filter of an account that is limited to tables.
 *
 * Input: flags (1: MariaDB; 2: it unpacks; 4: it keeps sizes; 8: no limit to tables), the position
 * at which the reader continues, and events: each is a type, and a body with its length in front.
 *
 * Properties: each event that comes out has the size that it names, and a right checksum. No map of
 * another table comes out. */
#include "protocol/binlog/filter.h"
#include "protocol/binlog/table_map.h"
#include "tests/fuzz/fuzz.h"

constexpr int MARIADB = 1;
constexpr int UNPACKS = 2;
constexpr int KEEPS_SIZES = 4;
constexpr int ALL_TABLES = 8;
constexpr int WORK_MAX = 1 << 20;

static void check_event(const struct event_format *format, const uint8_t *event, size_t n,
                        bool is_limited)
{
    MUST(n >= EVENT_HEADER_SIZE && event_size(event) == n);
    MUST(event[4] == EVENT_FORMAT_DESCRIPTION || !event_crc_check(format, event, n, nullptr));
    MUST(!is_limited || event[4] != EVENT_TABLE_MAP || event[EVENT_HEADER_SIZE + 9] == 'a');
}

/* False: the filter has failed, or has unpacked enough. */
static bool drain(struct filter *f, const struct event_format *format, bool is_limited)
{
    struct filter_output out;
    size_t work = 0;
    int rv;
    while ((rv = filter_next(f, &out, nullptr)) > 0 && (work += out.work) < WORK_MAX) {
        if (out.size) {
            check_event(format, out.bytes.data, out.bytes.len, is_limited);
        }
    }
    return rv == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct event_format format;
    uint8_t flags = cur_u8(&in);
    bool is_limited = !(flags & ALL_TABLES), goes_on = true;
    struct filter *f =
        filter_new(&(struct filter_options){.tables.patterns = is_limited ? "a.*,ab.c" : nullptr,
                                            .unpacks_events = flags & UNPACKS,
                                            .keeps_sizes = flags & KEEPS_SIZES});
    event_format_init(&format, flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, CHECKSUM_CRC32);
    filter_skip_to(f, cur_u8(&in));
    for (uint64_t at = EVENT_MAGIC_SIZE; goes_on && cur_left(&in);) {
        size_t n;
        uint8_t type = cur_u8(&in);
        const uint8_t *body = fuzz_piece(&in, &n);
        size_t whole = EVENT_HEADER_SIZE + n + EVENT_CRC_SIZE;
        uint8_t *event = calloc(1, whole);
        MUST(event);
        event[4] = type;
        le_put(event + 9, whole, 4);
        if (n) {
            memcpy(event + EVENT_HEADER_SIZE, body, n);
        }
        event_crc_set(event, whole);
        int rv = filter_feed(f, &format, event, true, at, nullptr);
        MUST(rv != FILTER_NEEDS_ALL);
        goes_on = rv >= 0 && drain(f, &format, is_limited);
        if (rv == FILTER_AS_IT_IS) {
            check_event(&format, event, whole, is_limited);
        }
        at += whole;
        free(event);
    }
    filter_free(f);
    return 0;
}
