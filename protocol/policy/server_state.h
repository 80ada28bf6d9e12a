/* server_state.h: the states of a database server, and the events that change them. server_state.c
 * has the transition table. The replicated state machine refuses any other transition
 * (raft/state/servers.c). */
#ifndef HOLDFAST_PROTOCOL_POLICY_SERVER_STATE_H
#define HOLDFAST_PROTOCOL_POLICY_SERVER_STATE_H

#include <stdint.h>

/* clang-format off */
/* S(constant, name, meaning). Records store the number of a state, so new ones go to the end. */
#define SERVER_STATE_ROWS(S) \
    S(REPLICA, "replica", "it is an ordinary replica") \
    S(SOURCE, "source", "it is the source") \
    S(PROMOTING, "promoting", "a source change is making it the source") \
    S(DEMOTING, "demoting", "a source change is replacing it") \
    S(INTERRUPTED, "interrupted", "its promotion was undone, and its replication may still be stopped") \
    S(DEMOTED, "demoted", "a switchover has replaced it, and it does not replicate yet") \
    S(DEPOSED, "deposed", "it was replaced as the source, and has not restarted through its gate yet") \
    S(DETACHED, "detached", "it was replaced as the source, and has no gate that keeps clients away") \
    S(REJOINING, "rejoining", "it was replaced as the source, and has not been compared with the new one yet") \
    S(BLOCKED, "blocked", "its gate cannot rewind it, and does not let it start") \
    S(REFUSED, "refused", "it was refused as a replica, or is being rebuilt")

enum server_state : uint8_t {
#define SERVER_STATE_ENUM(constant, name, meaning) STATE_##constant,
    SERVER_STATE_ROWS(SERVER_STATE_ENUM)
#undef SERVER_STATE_ENUM
    SERVER_STATES
};
/* clang-format on */

/* Do the server's rows match its GTIDs? This is independent of its state. */
enum server_data : uint8_t {
    DATA_TRUSTED,
    DATA_CRASHED, /* it has crashed, and has not been checked since */
    DATA_SUSPECT, /* unknown until all tables are compared: see tools/common/mysqld/missing_rows.h
                   */
    SERVER_DATA_STATES
};

/* What comparisons with the source have found; see verification.h. */
enum server_match {
    MATCH_UNVERIFIED,
    MATCH_VERIFIED,
    MATCH_WAIVED, /* it differs, and an operator has accepted that */
    MATCH_DIFFERS,
    SERVER_MATCHES
};

enum server_startup : uint8_t { STARTUP_PLAIN, STARTUP_GATE };

struct server_status {
    enum server_state state;
    enum server_data data;
    enum server_startup startup;
    uint64_t replaced_by;    /* the source change that replaced it; 0: none, or it has rejoined */
    enum server_match match; /* derived from its struct verification; no event changes it */
    bool is_unsynced;        /* derived likewise: its enum sync_state is not SYNC_DURABLE */
};

struct stored_status {
    enum server_state state; /* never source, promoting, demoting or demoted */
    enum server_data data;
    enum server_startup startup;
    uint64_t replaced_by;
};

#define SERVER_IS_UNSYNCED \
    "it has run without syncs, and its gate has not confirmed that its data is complete"

/* Log entries have a bit for each event, so new events go to the end. */
enum server_event {
    /* reported by the gate */
    ON_GATE_INSTALLED,
    ON_GATE_REMOVED,
    ON_START,
    ON_CRASH,
    ON_START_BLOCKED,
    /* reported by a procedure */
    ON_CHECKED,
    ON_SUSPECTED,
    ON_COMPARED,
    ON_REFUSED,
    ON_REJOINED,
    ON_CLEARED,
    /* caused only by the steps of a source change */
    ON_CHOSEN,
    ON_REPLACING,
    ON_UNDONE,
    ON_SWITCHOVER,
    ON_FAILOVER,
    SERVER_EVENTS
};

extern const char *const SERVER_STATE_NAMES[SERVER_STATES];
extern const char *const SERVER_STATE_MEANINGS[SERVER_STATES];
extern const char *const SERVER_DATA_NAMES[SERVER_DATA_STATES];
extern const char *const SERVER_MATCH_NAMES[SERVER_MATCHES];

bool server_event_is_legal(enum server_state state, enum server_event event);
/* Returns the part of a status that the server's record stores. The rest follows from the source
 * and its changes, so that undoing a source change has nothing to store. */
struct stored_status server_status_to_store(struct server_status status);
/* May this server still run as a source, although it was replaced? */
static inline bool server_must_end(enum server_state state)
{
    return state == STATE_DEPOSED || state == STATE_DETACHED;
}
/* Returns false, and changes nothing, if the event is not legal. `change` is the number of the
 * source change for ON_SWITCHOVER and ON_FAILOVER. */
[[nodiscard]] bool server_transition(struct server_status *status, enum server_event event,
                                     uint64_t change);

#endif
