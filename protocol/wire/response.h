/* response.h: finds the end of a server's response to a command, without storing the response.
 *
 * The caller passes the bytes as they arrive, with their packet headers. Only the beginning of each
 * packet is looked at, so a row of a gigabyte needs no memory. Pure functions. */
#ifndef HOLDFAST_PROTOCOL_WIRE_RESPONSE_H
#define HOLDFAST_PROTOCOL_WIRE_RESPONSE_H

#include "protocol/wire/command.h"

constexpr int RESPONSE_MORE = 0;
constexpr int RESPONSE_DONE = 1;

/* bytes of a packet that can contain the status flags, including the packet's header */
constexpr int RESPONSE_HEAD = PACKET_HEADER + 1 + 9 + 9 + 2;

struct response {
    uint16_t status; /* the server's flags, from the last packet that had them */
    bool failed;     /* the response has ended with an ERR packet */
    uint8_t next_seq;

    /* private to response.c */
    uint32_t caps;
    int state;
    uint64_t definitions; /* how many more packets describe columns or parameters */
    uint8_t head[RESPONSE_HEAD];
    size_t n_head;
    size_t skip;    /* bytes of the current packet that follow its head and have not arrived */
    bool continues; /* the next packet is a further fragment of the current one */
};

/* `status` stays in the struct if the response has no flags. */
void response_begin(struct response *r, enum command command, uint32_t caps, uint16_t status);
/* Returns RESPONSE_MORE or RESPONSE_DONE. E_MALFORMED: the bytes are not such a response, continue
 * after its end, or ask the client for a local file. */
[[nodiscard]] int response_feed(struct response *r, const uint8_t *data, size_t n);
/* Could an ERR packet follow the bytes that were fed? */
bool response_is_between_packets(const struct response *r);

#endif
