/* pins.h: the pinned keys of the database servers, by address.
 *
 * The first successful login to a MySQL server pins its key. A different key later raises the alarm
 * key_changed, and gets no password until an operator trusts it. MariaDB servers have no pins: they
 * may generate a new key at each start, and their logins work by challenge-response.
 *
 * Pure functions. */
#ifndef HOLDFAST_RAFT_STATE_PINS_H
#define HOLDFAST_RAFT_STATE_PINS_H

#include "raft/state/state.h"

struct key_trust pins_trust(const struct state *s, const char *address);
/* The unacknowledged alarm about this address, or NULL. */
const struct alarm *pins_alarm(const struct state *s, const char *address);

/* What a login has seen. */
struct key_sighting {
    char address[MEMBER_ADDRESS_SIZE];
    struct server_key key;
    bool may_pin;  /* the login has succeeded */
    bool is_known; /* the address is that of the source or of a known server */
};

/* Builds the entry that pins a new key, or raises the alarm. False: there is nothing to store. */
bool pins_put_sighting(const struct state *s, const struct key_sighting *seen, struct wall_time now,
                       struct buf *entry);
/* For the state machine, after it has stored the pin. An operator's pin answers the alarm. Beyond
 * PINS_MAX, the oldest pin that is not in use is dropped. */
void pins_apply(struct state *s, const struct record_pin *pin);
/* Is this the address of a known server, or maybe one of the source? */
bool pins_address_is_in_use(const struct state *s, const char *address);

#endif
