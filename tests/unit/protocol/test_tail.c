/* test_tail: what may be cut from a binlog on servers that the end-to-end tests cannot run. */
#include "protocol/binlog/tail.h"
#include "tests/unit/sample.h"
#include "tests/unit/unit.h"

#include <stdlib.h>
#include <string.h>

/* Judges a tail that consists of the transaction which ends with the sample's event `last`, as if a
 * server of the given version had written it. */
static int read_xa_tail(const struct sample *s, size_t last, const char version[static 7])
{
    size_t first = last, size = s->events[last].offset + s->events[last].size;
    while (!event_is_gtid((uint8_t)s->events[first].type)) {
        first--;
    }
    uint8_t *file = sample_exact(s->data, size);
    memcpy(file + EVENT_MAGIC_SIZE + EVENT_HEADER_SIZE + 2, version, 7);
    event_crc_set(file + EVENT_MAGIC_SIZE, s->events[0].size);

    LOCAL_GTIDS(held) = gtid_set_new(FLAVOUR_MYSQL);
    struct tail tail;
    tail_init(&tail, held);
    int rv = tail_read_file(&tail, file, size, s->events[first].offset, nullptr);
    UNIT_TRUE(tail.found);
    tail_free(&tail);
    free(file);
    return rv;
}

static void xa_is_cut_only_since_mysql_8_0_30(void)
{
    size_t count, tried = 0;
    for (const struct sample *s = samples(&count); count--; s++) {
        for (size_t i = 0; i < s->count && strstr(s->name, "mysql-9.7-all"); i++) {
            if (s->events[i].type == EVENT_XA_PREPARE) {
                UNIT_INT(read_xa_tail(s, i, "8.0.30"), 0);
                UNIT_INT(read_xa_tail(s, i, "8.0.29"), E_UNSUPPORTED);
                tried++;
            }
        }
    }
    UNIT_TRUE(tried > 0);
}

UNIT_MAIN("tail", UNIT_TEST(xa_is_cut_only_since_mysql_8_0_30))
