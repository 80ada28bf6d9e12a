/* feed.h: the feed, a connection on which a node tells a guard how much of its server's binlog the
 * cluster holds. The guard passes that on to the barrier (tools/barrier).
 *
 * The guard logs in to each node as usual, and sends COM_FEED with its server_id in four bytes.
 * From then on each packet is one of the messages below, and sequence numbers mean nothing. Every
 * node sends an order twice a second, and the guard answers each with a report. Only the leader
 * sends positions, and orders other than ORDER_NONE and ORDER_LIFT.
 *
 * Unknown messages, and further bytes at the end of a message, are ignored. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_FEED_H
#define HOLDFAST_PROTOCOL_ADMIN_FEED_H

#include "protocol/base/time.h"
#include "protocol/wire/wire.h"

#include <limits.h>

/* between two orders, if nothing changes */
constexpr struct duration FEED_ORDER_TIME = MILLISECONDS(500);
/* after this time without a message, each side ends the connection */
constexpr struct duration FEED_SILENCE = MILLISECONDS(3000);
constexpr int FEED_PACKET_MAX = 1024; /* bytes */

/* The cluster holds the server's present binlog up to here. */
struct feed_position {
    uint64_t era, offset;
    char file[NAME_MAX + 1];
};

struct feed_order {
    enum feed_verb : uint8_t {
        ORDER_NONE,
        ORDER_ARM,
        ORDER_DISARM,
        /* The server is not the source, so no position will come for a group that it holds. */
        ORDER_DISARM_OR_KILL,
        ORDER_LIFT /* `holdfast source release`; it has no number */
    } verb;
    uint32_t number; /* see struct barrier */
    uint64_t process;
};

/* What the guard's own test writes have shown about a volume. Guards send these numbers. */
enum volume_health : uint8_t {
    VOLUME_UNTESTED,
    VOLUME_HEALTHY,
    VOLUME_OVERLOADED, /* the test is slow, but the volume completes substantial I/O */
    /* The rest are faults, and the last is the worst. */
    VOLUME_SLOW, /* each sync takes seconds */
    VOLUME_FULL,
    VOLUME_FAILS,
    VOLUME_HANGS,
    VOLUME_HEALTHS
};

enum volume_use : uint8_t { VOLUME_BINLOG, VOLUME_REDO, VOLUME_DATA, VOLUME_USES };

extern const char *const VOLUME_HEALTH_NAMES[VOLUME_HEALTHS];
extern const char *const VOLUME_USE_NAMES[VOLUME_USES];

static inline bool volume_is_faulty(enum volume_health health)
{
    return health >= VOLUME_SLOW;
}

struct guard_report {
    bool is_known;    /* this is not sent; false: no guard is connected, and the rest is 0 */
    uint64_t process; /* 0: the server runs without the library */
    uint32_t order;   /* the number of the last one that was carried out */
    bool is_armed, is_lifted;
    bool has_waited;           /* a group has had to wait since the server started */
    bool is_holding;           /* a group is waiting now */
    uint64_t held_ms;          /* for how long no waiting group has passed */
    enum volume_health health; /* of the worst volume */
    enum volume_use volume;    /* which one that is */
    uint64_t binlog_quiet_ms; /* for how long the binlog has not grown, nor may have been syncing */
    uint32_t full_in_s;       /* 0: no volume is about to fill up */
    enum volume_use filling;  /* which one is */
    uint64_t faulty_ms;       /* this is not sent: for how long all reports have shown a fault */
};

struct feed_message {
    enum feed_kind : uint8_t { FEED_POSITION = 1, FEED_ORDER, FEED_REPORT } kind;
    union {
        struct feed_position position;
        struct feed_order order;
        struct guard_report report;
    };
};

int feed_put(struct wire *w, const struct feed_message *m);
/* Returns false if the packet is too short for its kind, or is an error packet. */
[[nodiscard]] bool feed_read(const struct packet *p, struct feed_message *m);

#endif
