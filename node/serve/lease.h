/* lease.h: the messages between a relay (relay.h) on its worker and the loop, which decides what
 * database server the relay may use, and for how long (node/replicas/leases.h). */
#ifndef HOLDFAST_NODE_SERVE_LEASE_H
#define HOLDFAST_NODE_SERVE_LEASE_H

#include "protocol/base/env.h"
#include "protocol/binlog/gtid.h"
#include "protocol/wire/server_key.h"
#include "raft/state/entry.h"

enum { LEASE_REASON_SIZE = 400 };

enum lease_verb {
    LEASE_OPEN,      /* asks for a server; the answer is LEASE_GRANTED or LEASE_REFUSED */
    LEASE_LOGGED_IN, /* the server has accepted the login */
    LEASE_CONFIRM,   /* asks a majority; the answer is LEASE_CONFIRMED or LEASE_REVOKED */
    LEASE_CLOSE      /* the connection to the server has ended; allowed without a lease */
};

/* Why a relay has given up its server. */
enum lease_fault {
    FAULT_NONE,
    FAULT_ACCOUNT,  /* the account is refused there, or can write */
    FAULT_SERVER,   /* the server is unreachable, offline or too far behind */
    FAULT_BROKE_OFF /* the server has counted the login against max_connect_errors */
};

struct lease_request {
    enum lease_verb verb;
    uint32_t connection_id;
    char user[USER_NAME_SIZE];
    enum lease_fault fault; /* for LEASE_CLOSE */
    char reason[LEASE_REASON_SIZE];
};

struct lease_server {
    uint32_t server_id;
    struct env_addr addr;
    struct key_trust trust;
    struct source_settings settings; /* only how to verify the server; it has no account */
    bool is_source;
};

struct lease_answer {
    /* LEASE_REVOKED may come at any time, and is repeated until the lease is closed. */
    enum { LEASE_GRANTED, LEASE_REFUSED, LEASE_CONFIRMED, LEASE_REVOKED } kind;
    struct lease_server server; /* for LEASE_GRANTED */
    struct gtid_set *held;      /* for LEASE_CONFIRMED: what is committed; the worker frees it */
    char reason[LEASE_REASON_SIZE];
};

#endif
