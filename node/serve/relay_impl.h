/* relay_impl.h: what the two files of the relay share. relay_link.c opens and closes the connection
 * to the server, and relay.c runs the client's commands over it. */
#ifndef HOLDFAST_NODE_SERVE_RELAY_IMPL_H
#define HOLDFAST_NODE_SERVE_RELAY_IMPL_H

#include "node/serve/relay.h"
#include "node/serve/relay_route.h"
#include "node/source/client.h"
#include "protocol/wire/response.h"

/* the time for a server's answer to a query of the relay itself */
constexpr struct duration RELAY_ANSWER_TIME = SECONDS(10);

enum relay_phase {
    RELAY_UNUSED,   /* no statement has needed a server yet */
    RELAY_LEASING,  /* waits for the loop to name a server */
    RELAY_LOGIN,    /* logs in there */
    RELAY_CHECKING, /* checks the server and the account */
    RELAY_IDLE,
    RELAY_CONFIRMING, /* waits for ASSIGNMENT_CONFIRMED */
    RELAY_ASKING,     /* waits for the answer to a query of its own */
    RELAY_FORWARDING, /* the server runs the client's command */
    /* The session has no server, and never gets one: its driver may rely on what the node has
     * answered instead, such as the time zone. */
    RELAY_ALONE,
    RELAY_KILLING /* the session is over, and its last statement is being killed */
};

struct relay {
    struct session *session;
    enum relay_phase phase;
    uint8_t charset;
    char db[65];

    struct assignment_server server;
    struct seal_key key; /* decrypts the password in server.settings */
    struct client *client;
    uint32_t thread_id;                  /* of the connection on the server */
    unsigned attempts;                   /* servers that were tried */
    bool is_awaited;                     /* relay_free has returned false */
    char reason[ASSIGNMENT_REASON_SIZE]; /* why it is RELAY_ALONE */
    struct instant began_at, alone_since;

    struct buf command; /* the client's command that is being run */
    enum relay_route route;
    struct response response;
    bool has_output; /* the client has received a part of the response */
    bool is_locked;  /* the session holds table locks or the global read lock */
    /* The node has answered a statement since the last wait for the server, maybe with a
     * position. */
    bool node_has_answered;
    bool has_waited; /* for the server, at least once */
    bool last_prepared_is_relayed;
    bool holds_dumps;
    struct env_timer hold_timer;
    struct gtid_set *applied; /* the server's position, until it is confirmed */
    struct sql_position position;
};

/* ---- relay_link.c ---- */

void relay_link_open(struct relay *relay);
void relay_link_assigned(struct relay *relay, const struct assignment_answer *answer);
/* Closes the connection, returns the assignment, and enters RELAY_ALONE. */
void relay_link_close(struct relay *relay, enum assignment_fault fault, const char *reason);
void relay_link_tell_loop(struct relay *relay, enum assignment_verb verb);
/* The server's address, for messages. */
struct relay_address {
    char text[MEMBER_ADDRESS_SIZE];
};
struct relay_address relay_address(const struct relay *relay);

/* ---- relay.c ---- */

/* Takes the next step for relay->command. The phase is RELAY_UNUSED, RELAY_IDLE or RELAY_ALONE. */
void relay_continue(struct relay *relay);
/* The connection has failed, or its assignment is revoked. */
void relay_lose_server(struct relay *relay, const char *reason);
void relay_hold_dumps(struct relay *relay, bool holds);
void relay_forwarded(void *relay, const uint8_t *bytes, size_t n);
void relay_command_sent(void *relay);

#endif
