/* assignment.h: the messages between a relay (relay.h) on its worker and the loop, which decides
 * what database server the relay may use, and for how long (node/replicas/assignments.h). */
#ifndef HOLDFAST_NODE_SERVE_ASSIGNMENT_H
#define HOLDFAST_NODE_SERVE_ASSIGNMENT_H

#include "protocol/base/env.h"
#include "protocol/binlog/gtid.h"
#include "protocol/wire/server_key.h"
#include "raft/state/entry.h"

constexpr int ASSIGNMENT_REASON_SIZE = 400;

enum assignment_verb {
    ASSIGNMENT_OPEN, /* asks for a server; the answer is ASSIGNMENT_GRANTED or ASSIGNMENT_REFUSED */
    ASSIGNMENT_LOGGED_IN, /* the server has accepted the login */
    ASSIGNMENT_CONFIRM,   /* asks a majority, which confirms or revokes the assignment */
    ASSIGNMENT_CLOSE /* the connection to the server has ended; allowed without an assignment */
};

/* Why a relay has given up its server. */
enum assignment_fault {
    FAULT_NONE,
    FAULT_ACCOUNT,  /* the account is refused there, or can write */
    FAULT_SERVER,   /* the server is unreachable, offline or too far behind */
    FAULT_BROKE_OFF /* the server has counted the login against max_connect_errors */
};

struct assignment_request {
    enum assignment_verb verb;
    uint32_t connection_id;
    char user[USER_NAME_SIZE];
    enum assignment_fault fault; /* for ASSIGNMENT_CLOSE */
    char reason[ASSIGNMENT_REASON_SIZE];
};

struct assignment_server {
    uint32_t server_id;
    struct env_addr addr;
    struct key_trust trust;
    struct source_settings settings; /* only how to verify the server; it has no account */
    bool is_source;
};

struct assignment_answer {
    /* ASSIGNMENT_REVOKED may come at any time, and is repeated until the assignment is closed. */
    enum { ASSIGNMENT_GRANTED, ASSIGNMENT_REFUSED, ASSIGNMENT_CONFIRMED, ASSIGNMENT_REVOKED } kind;
    struct assignment_server server; /* for ASSIGNMENT_GRANTED */
    struct gtid_set *held; /* for ASSIGNMENT_CONFIRMED: what is committed; the worker frees it */
    char reason[ASSIGNMENT_REASON_SIZE];
};

#endif
