/* source.h: the link to the source. The leader reads the source's binlog, proposes it as log
 * entries, and acknowledges what a quorum has on disk.
 *
 * The daemon owns the link; everything runs on its loop. The link follows the replicated source
 * settings while this node leads. */
#ifndef HOLDFAST_NODE_SOURCE_SOURCE_H
#define HOLDFAST_NODE_SOURCE_SOURCE_H

#include "protocol/admin/states.h"
#include "protocol/base/latency.h"
#include "raft/cluster.h"

struct feeds;
struct source;

/* The stages of an acknowledgement, for latency measurements. */
enum source_stage {
    /* from reading the event that asks for the ACK until its entry is given to Raft; the entry may
     * have to wait for earlier ones */
    STAGE_RECEIVE,
    STAGE_WAL,   /* until this node has the entry on disk; 0 if a quorum of others had it earlier */
    STAGE_PEERS, /* then until a quorum has it on disk; 0 if this node was the last one needed */
    STAGE_ACK,   /* until the ACK is written to the socket */
    STAGE_TOTAL,
    STAGES
};

constexpr int SOURCE_ADDRESS_SIZE = 272; /* bytes of "host:port" */

/* The commands that make the cluster follow one server. The arguments are its host and port. */
#define SOURCE_SET_COMMAND \
    "holdfast source stop --yes && holdfast source set host=%s port=%u && holdfast source start"

struct source_status {
    enum source_phase phase;
    /* The address in use, or the one tried last. While nothing is followed: the configured
     * hosts. */
    struct env_addr addr;
    char address[SOURCE_ADDRESS_SIZE]; /* the same as text: "host:port" */
    /* why the last attempt failed; "" if none has failed since `holdfast source start`, or if the
     * link has worked since */
    char error[1024];
    uint16_t error_code;         /* MySQL's error number, if the server sent one */
    struct wall_time error_wall; /* time of `error` */
    char file[FILE_NAME_SIZE];   /* the file being received, or else the newest one that we hold */
    uint64_t received;           /* offset up to which `file` was received */
    /* the last ACK: file and position */
    char acked_file[FILE_NAME_SIZE];
    uint64_t acked;
    uint64_t acks; /* ACKs sent since this process started */
    uint64_t events, transactions, bytes;
    /* The source waits for our ACKs, as far as this connection can tell. */
    bool semi_sync;
    /* This connection asked for semi-sync, whether or not the source waits for ACKs now. */
    bool registered;
    /* The source's newest file is encrypted. Our copy has the same events, but not the same
     * bytes. */
    bool encrypted;
    /* The link is far behind and therefore runs without semi-sync, so that commits do not wait
     * until the old events have been copied. */
    bool catching_up;
    /* Bytes of the source's binlog that we still lack: those that were missing when this connection
     * began, minus those received since. */
    uint64_t behind;
    struct wall_time since_wall; /* when this phase began */
    /* For how long proposed log entries have been waiting without any being committed. 0: no entry
     * is waiting. */
    struct duration stalled;
    bool waits_for_room;     /* see source_wait_for_room */
    bool is_hung;            /* see source_note_hung */
    struct instant heard_at; /* when the last bytes came from a source */
    uint64_t read;           /* bytes that have come on the present connection */
    uint64_t data_end;       /* while streaming: `file` has only probes after this offset */
    struct instant data_at;  /* when the last transaction arrived that was no probe */
    /* for so long the source may be committing a large transaction */
    struct instant large_until;
};

struct source *source_new(struct env *loop, struct cluster *cluster);
void source_stop(struct source *source); /* closes the connection for good */
/* Call it when cluster_close is done: proposals refer to the link until then. */
void source_free(struct source *source);
struct feeds *source_feeds(const struct source *source); /* see feeds.h */
void source_leading(struct source *source, bool leading);
/* True for some seconds after a dump began. The source may then still count ended connections of
 * this node, or of the previous leader, among its semi-sync clients. */
bool source_is_new(const struct source *source);
/* While `waits` is set, the binlog is not read, so commits wait: the disks have no room for it. */
void source_wait_for_room(struct source *source, bool waits);
/* Proposes and reads what has been waiting for this node's disk, if that is ready now. */
void source_resume(struct source *source);
/* While the source answers no statement, each new connection would stay there for good. So only
 * those that are needed for an ACK are opened. */
void source_note_hung(struct source *source, bool is_hung);
constexpr int OLD_DUMP_QUERY_MAX = 8192;
/* The source may still run dumps that this leader or an earlier one has abandoned. This writes a
 * SELECT that returns their connection ids, separated by spaces. It returns false if the link is
 * not streaming. */
bool source_put_old_dump_query(const struct source *source, struct buf *sql);
/* Call this when another connection to the source has failed. A link that waits for room does not
 * read its socket, so it would not notice that the source has died or restarted. It reconnects. */
void source_may_be_gone(struct source *source);
/* Tells the link how to find out that the source has committed nothing without the cluster's ACK.
 * Only then may it skip a damaged end of a binlog file. */
void source_set_fence(struct source *source, bool (*holds_all_commits)(const void *arg),
                      const void *arg);
void source_trim(struct source *source); /* frees buffers that large transactions have left */
void source_settings_changed(struct source *source);
/* Is the link streaming with the address and the login that the state has now? */
bool source_has_current_settings(const struct source *source);
/* Call this when the source has semi-sync. A dump is a semi-sync replica from its start or not at
 * all, so the link reconnects if its dump does not match state_acknowledges. */
void source_renew_registration(struct source *source);
/* Call this when commits wait at the source and it sends nothing. MariaDB does that after RESET
 * MASTER: it waits for our ACK in a file that it does not send. After a reconnect, the source sends
 * again, or it refuses because its binlog was reset. */
void source_reconnect(struct source *source);
/* Makes a link that has failed or stalled connect at once, whatever delay it or TCP has reached.
 * Its status has an error from then until it works. */
void source_try_again(struct source *source);
/* True if a dump began while the source's semi-sync was off, or while we were too far behind to ask
 * for semi-sync. Transactions that the source committed since then may be unprotected. *held gets
 * the GTIDs that the cluster held at that moment; NULL without GTIDs. The result stays true until
 * source_set_protected is called, or, if semi-sync was never found off, until a connection finds it
 * on. */
bool source_maybe_unprotected(const struct source *source, const struct gtid_set **held);
void source_set_protected(struct source *source);
void source_credential_changed(struct source *source);
/* Reads the i-th address of settings->host ("db1,db2:3307,[::1]:3308"). False if there are no more,
 * or if it is invalid. */
[[nodiscard]] bool source_candidate(const struct source_settings *settings, size_t i,
                                    struct env_addr *addr);
/* Do both settings log in at the same addresses, with the same account, TLS and compression? */
bool source_same_login(const struct source_settings *a, const struct source_settings *b);
/* Can this node reach the source? Known on every voter, not only on the leader. */
enum cluster_reach source_reachable(const struct source *source);
/* Do not call it after source_stop. */
void source_get_contact(const struct source *source, struct cluster_contact *contact);
void source_get_status(const struct source *source, struct source_status *status);
/* Sets status->addr and status->address. */
void source_set_address(struct source_status *status, const char *host, uint16_t port);
extern const char *const SOURCE_STAGES[STAGES]; /* the names of the stages */
const struct latency *source_latency(const struct source *source, enum source_stage stage);
void source_latency_reset(struct source *source);

/* ---- source_probe.c: the ACK of a probe ---- */

enum probe_progress {
    PROBE_UNKNOWN, /* none is expected, or the link has reconnected, which may have acknowledged it
                    */
    PROBE_EXPECTED,
    PROBE_RECEIVED, /* it is in the binlog, and nothing that we have sent acknowledges it */
    PROBE_ACKNOWLEDGED
};

/* Call it before the probe's COMMIT is sent. The arguments are the name of its savepoint, and those
 * of decide_ack_delay. With `tests_barrier`, its position is delayed instead of its ACK. */
void source_expect_probe(struct source *source, const char *name, struct duration round_trip_time,
                         bool is_suspect, bool tests_barrier);
enum probe_progress source_probe_progress(const struct source *source);
void source_note_probe_returned(struct source *source); /* so all earlier commits have finished */
void source_forget_probe(struct source *source);        /* sends a delayed ACK at once */

#endif
