/* states.h: the states that a node reports by name, in status variables and in the columns of its
 * statements: the kinds and steps of a source change, the phases of the link, and the states of the
 * failover, of a drill, of database servers, members, replicas and binlog files. The node prints
 * NAMES[value]; a client reads it with state_name_find. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_STATES_H
#define HOLDFAST_PROTOCOL_ADMIN_STATES_H

#include <stddef.h>
#include <stdint.h>

/* raft/state/source_change.h describes the record of a source change. */
enum source_change_kind : uint8_t {
    SOURCE_CHANGE_SWITCHOVER, /* a switchover: planned, while the old source is running */
    SOURCE_CHANGE_FAILOVER,   /* a failover: the source was lost, and an operator promotes another
                                server */
    SOURCE_CHANGE_AUTO,       /* a failover that the cluster makes automatically */
    SOURCE_CHANGE_KINDS
};

enum source_change_step : uint8_t {
    SOURCE_CHANGE_BEGUN,
    SOURCE_CHANGE_CLOSED,    /* the end of the old source's era is fixed; no source is followed */
    SOURCE_CHANGE_FOLLOWING, /* the cluster follows the new source, which is still read-only */
    SOURCE_CHANGE_FINAL,     /* no way back: the new source may become writable at any moment */
    SOURCE_CHANGE_WRITABLE,  /* clients can write on the new source */
    SOURCE_CHANGE_DONE,
    SOURCE_CHANGE_UNDOING, /* the cluster follows the old source again, which may still be read-only
                            */
    SOURCE_CHANGE_UNDONE,
    SOURCE_CHANGE_STEPS
};

/* Whether the cluster sends ACKs in copy mode; in the other modes it always does. The numbers are
 * stored. */
enum acknowledging {
    ACKNOWLEDGE_ON,
    ACKNOWLEDGE_OFF,
    /* The source was protected. The leader changes this to OFF once the source stops waiting. */
    ACKNOWLEDGE_WHILE_AWAITED,
    ACKNOWLEDGINGS
};
extern const char *const ACKNOWLEDGING_NAMES[ACKNOWLEDGINGS];

/* The state of the link to the source: Holdfast_source_phase. */
enum source_phase {
    SOURCE_OFF,     /* this node does not lead, or no source is set, or following it is stopped */
    SOURCE_WAITING, /* waits for the next attempt to connect */
    /* The leader commits a NOOP entry. That proves its leadership, settles its earlier proposals,
     * and cuts off an unfinished transaction. */
    SOURCE_PREPARING,
    SOURCE_CONNECTING,
    SOURCE_ASKING, /* logged in; queries the source's settings */
    /* Short dumps compare the source's history with ours, or find the file to begin with. */
    SOURCE_PROVING,
    SOURCE_STREAMING,
    SOURCE_REFUSED, /* the source must not be followed; normally an operator has to act */
};
constexpr int SOURCE_PHASES = SOURCE_REFUSED + 1;

/* The leader's decision about an automatic failover: Holdfast_failover. */
enum failover_state {
    FAILOVER_OFF,
    FAILOVER_UNKNOWN, /* failover=auto, but this node does not lead */
    FAILOVER_NOT_POSSIBLE,
    FAILOVER_READY,
    FAILOVER_WAITING, /* the source does not answer the leader, but may answer other members */
    FAILOVER_PROMOTING,
    FAILOVER_PAUSED,
    FAILOVER_STATES
};

/* The state of a program that a node runs on request: Holdfast_drill, Holdfast_switchover_hook. */
enum drill_state { DRILL_NONE, DRILL_RUNNING, DRILL_PASSED, DRILL_FAILED, DRILL_STATES };

/* The role of a database server in the cluster: the column Role of SHOW SERVERS. */
enum server_role {
    SERVER_UNMANAGED, /* no source is protected, or nobody could open this server after a start */
    SERVER_SOURCE,
    SERVER_REPLICA,
    SERVER_REPLACED, /* it was the source, and has not rejoined as a replica yet */
    SERVER_CHANGING, /* a source change from or to it is not decided yet */
    SERVER_ROLES
};

/* Work that a procedure such as `replica add` has begun on a server, and has not finished: the bits
 * of Unfinished_work in SHOW SERVERS. They let the command resume after it was killed. */
enum unfinished_work : uint32_t {
    UNFINISHED_MOVE = 1,       /* its replication ran, and may have been stopped for the move */
    UNFINISHED_COPY = 2,       /* its data is being replaced */
    UNFINISHED_PROOF = 4,      /* the copy is complete, and has not been compared with the source */
    UNFINISHED_PLUGIN = 8,     /* the CLONE plugin was installed for a copy */
    UNFINISHED_WRITES = 16,    /* super_read_only was switched off */
    UNFINISHED_SCHEDULER = 32, /* the event scheduler was switched off for a copy */
    UNFINISHED_RESTART = 64,   /* its channel was stopped or reset, and has to run again */
    UNFINISHED_BUILD = UNFINISHED_COPY | UNFINISHED_PROOF
};

/* What a replica may forget about its channel in a power cut: see
 * tools/common/mysqld/channel_repair.c. */
struct channel_notes {
    bool is_standard; /* it reads from a node, with the options that Holdfast sets */
    bool is_stopped;  /* an operator has stopped a thread */
    uint32_t delay;   /* seconds */
};

/* The switchover that a source has asked for before its shutdown: Leaving in SHOW SERVERS. */
enum leave_state { LEAVE_NONE, LEAVE_RUNNING, LEAVE_DONE, LEAVE_FAILED, LEAVE_STATES };

/* The column State of SHOW CLUSTER MEMBERS. AWAITED: the member was added, and has not joined.
 * FORMER is only in SHOW CLUSTER NODES: the address of a member that was removed or has moved. */
enum member_status {
    MEMBER_IS_LEADER,
    MEMBER_IS_FOLLOWER,
    MEMBER_IS_UNREACHABLE,
    MEMBER_IS_AWAITED,
    MEMBER_IS_FORMER,
    MEMBER_STATUSES
};

/* The column State of SHOW CLUSTER REPLICAS. AHEAD: connected, and waits for a position that the
 * node does not have yet. STRANDED: its node is gone, and it has not come to another one. */
enum replica_status {
    REPLICA_IS_CONNECTED,
    REPLICA_IS_AHEAD,
    REPLICA_IS_GONE,
    REPLICA_IS_REFUSED,
    REPLICA_IS_STRANDED,
    REPLICA_STATUSES
};

/* The state that a login on a known server has found: the column Replication of SHOW TOPOLOGY. */
enum replication_state {
    REPLICATION_UNKNOWN, /* this node has no account there, or no recent answer */
    REPLICATION_RUNS,
    REPLICATION_RECONNECTING, /* it was connected some seconds ago, and goes on applying */
    REPLICATION_DISCONNECTED, /* it has tried to connect for longer than that */
    REPLICATION_RECEIVER_STOPPED,
    REPLICATION_APPLIER_STOPPED,
    REPLICATION_CLOSED, /* it replicates, but is offline: only administrators can log in */
    REPLICATION_NONE,
    REPLICATION_UNREACHABLE,
    REPLICATION_STATES
};

/* The column Kind of SHOW TOPOLOGY. */
enum topology_kind { TOPOLOGY_SOURCE, TOPOLOGY_NODE, TOPOLOGY_REPLICA, TOPOLOGY_KINDS };

/* The column State of SHOW ALL BINARY LOGS. The first two kinds of files are on the nodes. */
enum log_state { LOG_IS_WRITTEN, LOG_IS_SEALED, LOG_IS_ARCHIVED, LOG_IS_LOST, LOG_STATES };

/* The column State of CHECK BINARY LOGS. */
enum file_status {
    FILE_IS_SOUND,
    FILE_IS_DAMAGED,
    FILE_INDEX_IS_DAMAGED,
    FILE_INDEX_IS_REBUILT,
    FILE_IS_UNREADABLE,
    FILE_STATUSES
};

/* Is a member about to go down? The column Drain of SHOW CLUSTER READINESS. */
enum drain_state : uint8_t {
    DRAIN_NONE,
    DRAIN_RESTART, /* for a short time, by holdfast restart */
    DRAIN_MACHINE, /* until holdfast undrain */
    DRAIN_STATES
};

/* The resource of a member for which commits queue. The column Saturated of SHOW CLUSTER MEMBERS.
 */
enum saturation : uint8_t {
    SATURATED_NOTHING,
    SATURATED_PROCESSOR,
    SATURATED_DISK,
    SATURATED_NETWORK, /* the leader's links to a majority */
    SATURATIONS
};

/* Can clients write? The variable Holdfast_writes. */
enum writes_state { WRITES_UNKNOWN, WRITES_YES, WRITES_SLOW, WRITES_DOWN, WRITES_STATES };

extern const char *const WRITES_STATE_NAMES[WRITES_STATES];
extern const char *const DRAIN_STATE_NAMES[DRAIN_STATES];
extern const char *const SATURATION_NAMES[SATURATIONS];
extern const char *const SOURCE_CHANGE_KIND_NAMES[SOURCE_CHANGE_KINDS];
extern const char *const SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_STEPS];
extern const char *const SOURCE_PHASE_NAMES[SOURCE_PHASES];
extern const char *const FAILOVER_STATE_NAMES[FAILOVER_STATES];
extern const char *const DRILL_STATE_NAMES[DRILL_STATES];
extern const char *const SERVER_ROLE_NAMES[SERVER_ROLES];
extern const char *const LEAVE_STATE_NAMES[LEAVE_STATES];
extern const char *const MEMBER_STATUS_NAMES[MEMBER_STATUSES];
extern const char *const REPLICA_STATUS_NAMES[REPLICA_STATUSES];
extern const char *const REPLICATION_STATE_NAMES[REPLICATION_STATES];
extern const char *const TOPOLOGY_KIND_NAMES[TOPOLOGY_KINDS];
extern const char *const LOG_STATE_NAMES[LOG_STATES];
extern const char *const FILE_STATUS_NAMES[FILE_STATUSES];

/* Returns the index of `name` in one of the lists above. -1: it is unknown or NULL, which the
 * caller must treat as an error: the node runs another version. */
int state_name_find(const char *const *names, size_t n, const char *name);

/* Does a replica with this state read from its node? An unknown name counts as yes, so that a
 * warning about such replicas names too many rather than too few. */
bool replica_status_is_connected(const char *name);

#endif
