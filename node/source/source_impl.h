/* source_impl.h: the inside of the link to the source, shared by the files source_*.c.
 * source_link.c has what all of them need, source.c drives the phases, source_ask.c has the
 * queries, source_stream.c the events, proposals and ACKs.
 *
 * Other files use source.h only. */
#ifndef HOLDFAST_NODE_SOURCE_SOURCE_IMPL_H
#define HOLDFAST_NODE_SOURCE_SOURCE_IMPL_H

#include "node/source/client.h"
#include "node/source/feeds.h"
#include "node/source/source.h"
#include "raft/state/mode.h"

#include "protocol/binlog/event.h"
#include "protocol/binlog/probe.h"
#include "protocol/binlog/txn.h"
#include "protocol/wire/auth_client.h"
#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"

#include "raft/cluster.h"

/* heartbeat interval that we ask of the source */
constexpr struct duration SOURCE_HEARTBEAT_TIME = MILLISECONDS(500);
/* The same for a short dump. The source notices the end of a dump only when it writes to it, and
 * until then the dump may occupy the only connection that we can get. */
constexpr struct duration SOURCE_SHORT_HEARTBEAT_TIME = MILLISECONDS(50);
/* After this time without data, the source gets one more second, because this process may have been
 * suspended. Then the connection is closed. This does not apply while reading is paused. */
constexpr struct duration SOURCE_SILENCE = SECONDS(5);
/* Time limits, after the login: for the answer to a query, and for each pause in a short dump (enum
 * source_short_dump). */
constexpr struct duration SOURCE_ANSWER_TIME = SECONDS(10);
/* The interval at which a server that lacks transactions is tried again: `holdfast compensate` may
 * have brought them. */
constexpr struct duration SOURCE_LOOK_AGAIN_TIME = SECONDS(5);
/* If our newest event is younger than this, we are not far behind. */
constexpr struct duration SOURCE_RECENT_TIME = SECONDS(60);
constexpr int SOURCE_RESULT_MAX = 64 << 20; /* maximum bytes of the answer to a query */
constexpr int SOURCE_EVENT_MAX = (1 << 30) + (64 << 20); /* maximum bytes of one event */
/* While so many entries are uncommitted, only full ones are proposed; other events wait for the
 * next entry. More than one, so that an entry can travel to the peers while another is written
 * to disk. */
constexpr int SOURCE_ENTRIES_IN_FLIGHT = 3;
/* Bytes proposed and not yet applied. Above this, the source's socket is not read. */
constexpr int SOURCE_IN_FLIGHT_MAX = 8 << 20;
/* With a larger lag in bytes, the cluster catches up before it sends ACKs. */
constexpr int SOURCE_NEARLY_CAUGHT_UP = 16 << 20;
/* Delay before the next attempt to connect: the first one, and the longest. It doubles after
 * each round through all addresses. */
constexpr struct duration SOURCE_BACKOFF_FIRST_TIME = MILLISECONDS(100);
constexpr struct duration SOURCE_BACKOFF_MAX = MILLISECONDS(10000);

/* An attempt that has not connected by then is given up, because TCP would wait ever longer between
 * its own attempts. */
constexpr struct duration SOURCE_CONNECT_TIME = SECONDS(2);
/* At a full source the link competes for the reserve (client.h) with each client that is being
 * refused. So it repeats the login this often, after a random delay of up to that time, before it
 * counts as failed. */
constexpr unsigned SOURCE_FULL_LOGINS = 100;
constexpr struct duration SOURCE_FULL_DELAY = MILLISECONDS(40);

constexpr unsigned DUMP_TURNS = 2; /* see source.dump_turn */

/* The real dump is preceded by short dumps on separate connections. Each answers one question. */
enum source_short_dump {
    SHORT_DUMP_NONE, /* this connection makes the real dump */
    /* Are the format description of our newest file, and the GTID state after it, the same at the
     * source? */
    SHORT_DUMP_HEAD,
    SHORT_DUMP_TAIL, /* Is the last transaction that we hold the same at the source? */
    /* The source has purged our newest file. Does its next file begin with exactly our GTIDs? */
    SHORT_DUMP_NEXT,
    /* In which file must the dump begin, given a GTID set? The set is the setting `start`, or, if
     * the source is another server than before, everything that we hold. */
    SHORT_DUMP_FIND,
    /* MySQL only: do the files before the one that SHORT_DUMP_FIND found contain a transaction that
     * we lack? */
    SHORT_DUMP_BEFORE,
};

/* Where the real dump is. */
enum source_place {
    PLACE_UNKNOWN,  /* no ROTATE event has said yet where the dump begins */
    PLACE_NEW_FILE, /* in a new file, whose FILE entry waits for the GTID state at its head */
    PLACE_IN_FILE   /* in a file that the cluster holds, or whose FILE entry is proposed */
};

/* The source's answers to the queries on this connection. */
struct source_peer {
    struct entry_origin origin;
    uint64_t clock; /* the source's time, in seconds; 0: unknown */
    /* If the source is a node of another Holdfast cluster: the era that it serves to us. 0: the
     * source is a database server, or a node that holds nothing yet. */
    uint64_t node_era;
    bool node_empty;          /* the source is a node of another cluster that holds nothing yet */
    bool own;                 /* the source is a member of this cluster */
    uint64_t connections_max; /* its max_connections; 0: unknown */
    enum event_checksum checksum;
    bool has_semi_sync;    /* the source supports semi-sync */
    bool semi_sync;        /* we ask for semi-sync: event packets have the semi-sync header */
    bool semi_sync_on;     /* semi-sync is switched on at the source, as far as we know */
    bool binlog_in_engine; /* MariaDB 12.3 and later: a storage engine keeps the binlog */
    bool encrypted;        /* MySQL: the source encrypts its binlog files */
    char start_file[FILE_NAME_SIZE]; /* file in which a first dump begins; "": the oldest */
    /* the name of the files that the source writes now, up to its first dot; "": unknown */
    char base_name[FILE_NAME_SIZE];
    char current_file[FILE_NAME_SIZE]; /* MariaDB: the file that it writes now; "": not asked */
    bool was_fenced;                   /* the answer of holds_all_commits when the dump began */
    bool past_damage; /* an event had a bad checksum, so nothing more is stored from this dump */
    /* The source's file after our newest one; "": there is none, or unknown. */
    char next_file[FILE_NAME_SIZE];
    /* the file in which SHORT_DUMP_BEFORE begins, older than found_file; "": none, or unknown */
    char before_file[FILE_NAME_SIZE];
    /* The end of the source's binlog when SHOW BINARY LOGS was answered: file and position. "":
     * unknown. */
    char end_file[FILE_NAME_SIZE];
    uint64_t end_position;
    uint64_t behind; /* bytes from the end of our copy to end_file:end_position */
    /* The rest is only asked if the source is another server than before. */
    /* What a node must know before it serves this source's events: its gtid_mode, or its own
     * position as a replica (source_variables.h). It is stored ahead of them. */
    struct record for_replicas;
    char gtid_mode[32]; /* MySQL; "" if the server has none */
    /* the GTIDs that the source has executed; MariaDB: its gtid_binlog_state */
    struct gtid_set *has;
    struct gtid_set *applied; /* MariaDB: its gtid_slave_pos, what it has as a replica */
    struct gtid_set *purged;  /* MySQL: its gtid_purged, until the cluster has its first file */
    /* From a node of another cluster, for a new era: the GTIDs that this era's source has, although
     * its files do not show them. */
    struct gtid_set *unlogged;
    bool writable, read_only; /* its read_only is off, or on; neither: unknown */
    bool logs_own_only;       /* MariaDB's log_slave_updates=OFF */
};

/* Events that are collected for the next EVENTS entry. */
struct source_batch {
    struct buf bytes;
    /* where the transactions in `bytes` end (entry_txn_put); `last` is the last of them */
    struct buf txns;
    struct store_txn last;
    uint64_t transactions;
    uint64_t offset;         /* offset of bytes[0] in the binlog file */
    uint64_t boundary;       /* end of the last transaction at or below offset + bytes.len */
    uint64_t ack;            /* end of the last event that asked for an ACK; 0: none did */
    uint64_t probe;          /* the number of the probe that `ack` covers; 0: none */
    struct instant asked_at; /* when the first event that asked for an ACK was read */
    uint32_t timestamp;      /* of the last event, by the source's clock */
    bool complete; /* a transaction, or an event between transactions, ended in this batch */
    bool is_busy;  /* the previous batch had several transactions */
};

/* Early ACKs: right after a dump begins, MySQL may not read its ACKs yet, so they are also sent on
 * a second connection (source_early_ack.c). */
struct source_early_ack {
    struct client *client; /* NULL: early ACKs are not needed */
    bool ready;            /* logged in and prepared to ask for a short dump */
    struct instant begun;  /* when the real dump began; 0: it has not begun */
    /* before this time the source possibly does not read the ACKs on the real dump's connection */
    struct instant until;
    struct env_timer timer;
    struct instant brought; /* when the last early ACK was sent; 0: none was sent */
    uint32_t server_id;
    char file[FILE_NAME_SIZE];
    uint64_t wanted; /* position to acknowledge; 0: nothing new */
};

/* The probe that the monitor has announced (source_probe.c). */
struct source_probe {
    enum probe_progress progress;
    uint64_t number; /* counts the probes */
    char name[PROBE_NAME_SIZE];
    struct instant expected_at;
    struct duration round_trip, delay;
    bool is_suspect, tests_barrier;
    bool is_arriving; /* the open transaction is the probe */
    struct env_timer timer;
    bool is_delay_over;
    /* the newest delayed ACK, or position for the barrier; position 0: none */
    char ack_file[FILE_NAME_SIZE];
    uint64_t ack_position;
};

struct source {
    struct env *loop;
    struct cluster *cluster;
    struct source_status status;
    bool leading;
    struct source_settings settings; /* of the current connection */
    size_t candidate;                /* number of the address in settings.host, from 0 */
    /* Bit i is set if address i of settings.host must not be followed (source_follow_rule). */
    uint64_t refused;
    /* The bits of `refused` whose servers are refused only for now, for example because they lack
     * transactions which we hold, or are read-only. These addresses are tried again. */
    uint64_t lacking;
    /* Why the last of the other addresses in `refused` was refused. */
    char refusal[sizeof((struct source_status *)0)->error];
    struct env_timer timer; /* next attempt; time limits of queries, short dumps and silence */
    /* the silence limit has passed once; the socket is checked a last time */
    bool silent;
    struct duration backoff;
    /* number of the current connection; callbacks of earlier ones do nothing */
    uint64_t connection;
    /* This alternates between 0 and 1 each time a semi-sync dump ends. After a network outage the
     * source may still run that dump, so the next one gets another lock name, and on MariaDB
     * another server id. */
    unsigned dump_turn;

    struct source_ready *ready;
    struct feeds *feeds;
    enum cluster_reach reach; /* what the link has found; see source_reachable */
    struct client *client;    /* connects and logs in; NULL before and after that */
    unsigned full_logins;     /* attempts at this connection that have ended with error 1040 */
    struct client_link link;
    struct result result;
    uint64_t bytes_at_boundary; /* status.bytes at the end of the last transaction */
    struct instant read_at;     /* when the last bytes arrived */
    struct latency latency[STAGES];
    /* unprotected: see source_maybe_unprotected. found_off: the source said itself that its
     * semi-sync was off. */
    bool unprotected, found_off;
    struct gtid_set *unprotected_held;
    uint32_t caps;
    size_t step; /* the query under way, as a row in the table of source_ask.c */
    enum source_short_dump short_dump; /* changed only by source_set_short_dump */
    /* The last dump began far behind. A busy source writes gigabytes in SOURCE_RECENT_TIME, so the
     * next connection asks again how much is left. */
    bool was_far_behind;
    bool skip_logs;      /* SHOW BINARY LOGS got no answer, or might get none, so it is left out */
    bool skip_base_name; /* log_bin_basename has turned out not to be the name of the files */
    bool skip_current_file; /* the link is past all files that may be torn, or got no answer */
    char found_file[FILE_NAME_SIZE]; /* the file to begin with, from SHORT_DUMP_FIND and
                                        SHORT_DUMP_BEFORE */
    bool found_is_final;             /* SHORT_DUMP_BEFORE is done, or not needed */
    struct entry_origin found_at;    /* the server on which found_file was found */
    /* A file that the source cannot read to its end ("torn"): see source_torn.c. "": none. */
    char torn_file[FILE_NAME_SIZE];
    uint64_t torn_at;                           /* end of its last complete transaction */
    uint64_t unreadable_at;                     /* position of the last damaged event */
    bool (*holds_all_commits)(const void *arg); /* see source_set_fence; may be NULL */
    const void *fence_arg;
    /* The file after our newest one, if the source has purged that one (SHORT_DUMP_NEXT). "": it
     * has not. */
    char successor[FILE_NAME_SIZE];
    uint32_t short_dump_crc;
    uint64_t short_dump_got; /* bytes compared so far */
    struct source_peer peer;

    struct source_early_ack early_ack;
    struct source_probe probe;
    struct event_format format;
    struct txn txn;
    char file[FILE_NAME_SIZE];
    uint64_t era;
    uint64_t position; /* end of what was received of `file` */
    enum source_place place;
    struct source_batch batch;
    uint64_t in_flight; /* bytes proposed and not yet applied */
    unsigned flights;   /* entries proposed and not yet applied */
    /* time of the last progress: an entry was applied, or one was proposed while none was in
     * flight */
    struct instant moved_at;
    bool paused; /* the socket is not read */
};

/* source_link.c */
/* Closes the connection. Events that were not proposed are dropped when the next stream begins. */
void source_disconnect(struct source *s);
/* Ends the connection with a reason, which operators see, and tries again later. `code`
 * is MySQL's error number, or 0. Always returns false. */
bool source_failed(struct source *s, uint16_t code, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* The source has refused the login with error 1040. The timer repeats only that login, so the short
 * dumps that are done stay valid. After SOURCE_FULL_LOGINS it is a failure like any other. */
void source_is_full(struct source *s, const char *why);
/* Call it by one of the two names below. `lacks`: refused only for now. Always returns false. */
bool source_refuse(struct source *s, bool lacks, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Ends the connection with a reason. As long as this node leads, it follows this address again only
 * after an operator has acted. */
#define source_refused(s, ...) source_refuse(s, false, __VA_ARGS__)
/* Refuses to follow the source for now: it is tried again after some seconds. */
#define source_refused_for_now(s, ...) source_refuse(s, true, __VA_ARGS__)
void source_phase(struct source *s, enum source_phase phase);
void source_set_short_dump(struct source *s, enum source_short_dump short_dump);
/* The link works: forgets the last error, and the next failure begins with the shortest delay
 * again. */
void source_reset_backoff(struct source *s);
void source_send(struct source *s);
/* Switches to address number `i` in settings.host, counted from 0. */
void source_use_candidate(struct source *s, size_t i);
/* Switches to the next address that is not refused. False: there is none, and the address stays.
 * *full_round: the end of the list was passed, so all addresses have been tried. */
[[nodiscard]] bool source_next_candidate(struct source *s, bool *full_round);

/* source.c */
/* This connection has answered its question: opens the next one at once. */
void source_next_connection(struct source *s);

/* source_ask.c */
void source_ask_begin(struct source *s);
/* The query under way got no answer. True: the next connection will do without it. */
bool source_ask_give_up(struct source *s);
void source_ask_packet(struct source *s, const struct packet *p);

/* source_follow.c */
/* Is the source another server than the one whose binlog we hold? Known after its server id has
 * been asked. */
bool source_is_another(const struct source *s);
/* May this other server be followed? False: the link has refused it, with the reason. */
bool source_follow_rule(struct source *s);
/* A new MariaDB source may have applied transactions that it never logged. Records them in
 * `before`, the GTID state at the start of the new era (see gtid_unlogged_marks). `before` may be
 * NULL. */
void source_mark_unlogged(const struct source *s, struct gtid_set *before);
void source_forget_peer(struct source *s);

/* source_short_dump.c, source_stream.c */
enum source_short_dump source_short_dump_first(const struct source *s);
void source_short_dump_packet(struct source *s, const struct packet *p);
/* Reads the header of an event from the source and checks the event's checksum. */
[[nodiscard]] int source_check_event(const struct source *s, const uint8_t *event, size_t n,
                                     struct event_header *h, struct errmsg *em);

/* True for a format description that the source changed because the dump begins in the middle of a
 * file. It is not a part of the file. Normally its log_pos is 0. For positions above 4 GiB we have
 * to use the command with a GTID set, and MySQL then leaves the original log_pos in it. */
static inline bool source_is_changed_format(const struct source *s, const struct event_header *h)
{
    return h->type == EVENT_FORMAT_DESCRIPTION && (h->log_pos == 0 || s->position > UINT32_MAX);
}
/* Writes the name of the binlog file with the next number. False: `file` has no number. */
[[nodiscard]] bool source_name_after(const char *file, char next[FILE_NAME_SIZE]);
/* Did the source write this file before its log_bin got another name? See source_stream.c. */
bool source_has_old_name(const struct source *s, const char *file);
/* True for an error that does not go away by trying again. */
bool source_permanent(const struct stream_packet *error);
/* The GTID set after which a dump has to begin: everything that we hold, if the source is another
 * server, else the setting `start`. NULL if `start` is not a GTID set of that flavour. */
struct gtid_set *source_short_dump_set(const struct source *s, enum flavour flavour);

/* source_torn.c */
/* Is this a file that a MariaDB source has finished, possibly by crashing? */
bool source_file_may_be_torn(const struct source *s, const char *file);
/* Is our newest file torn at the source, and do we hold all of its complete transactions? */
bool source_newest_file_is_torn(const struct source *s);
/* True: the error says that the file is unreadable here, and the connection was ended. */
bool source_torn_take_error(struct source *s, const struct stream_packet *error);
/* Takes an event with a bad checksum, and all later events of that dump. */
void source_torn_take_event(struct source *s, const uint8_t *event, size_t n);
/* Call it with the GTID state of each new file. False: the source was refused. */
bool source_torn_check_head(struct source *s, const struct gtid_set *head);

/* source_early_ack.c */
/* call it when the real dump begins */
void source_early_ack_begin(struct source *s, uint32_t server_id);
/* Call it after each ACK on the real dump's connection. If the source possibly does not read that
 * connection yet, the same position is also acknowledged early, with a short dump. */
void source_early_ack_send(struct source *s, const char *file, uint64_t position);
void source_early_ack_end(struct source *s);
void source_early_ack_open(struct source *s);

/* source_probe.c */
void source_probe_open(struct source *s);
/* Takes each event of the file. True: it has ended the probe. */
bool source_probe_take_event(struct source *s, const uint8_t *event, size_t n, bool ends_txn);
/* True: this ACK, or this position for the barrier, will be sent later. It covers the probe
 * `number`. */
bool source_probe_delays(struct source *s, bool is_for_barrier, uint64_t number, const char *file,
                         uint64_t position);

/* source_stream.c */
void source_stream_begin(struct source *s);
/* The position must be committed. */
void source_stream_ack(struct source *s, const char *file, uint64_t position);
/* The same for the barrier. */
void source_stream_feed(struct source *s, const char *file, uint64_t position);
void source_stream_packet(struct source *s, const struct packet *p);
/* All packets of one read have been handled: proposes what is complete. */
void source_stream_flush(struct source *s);

/* ---- source_ready.c: connections that are logged in before they are needed ---- */

/* Every voter keeps some, so that it can take over from the leader without a login. A login takes
 * time, and it may be impossible: on MySQL, a GRANT or CREATE USER holds a lock that every login
 * needs, while it waits for the ACK that only the new leader can send.
 *
 * The link to the source owns them; everything runs on its loop. */

struct source_ready;

struct source_ready *source_ready_new(struct env *loop, struct cluster *cluster);
/* For the end of the process, because it may block. NULL is fine. */
void source_ready_free(struct source_ready *ready);

/* Closes the connections if the source is not followed any more, or if its login has changed. True:
 * this node should keep some. */
bool source_ready_look(struct source_ready *ready);
void source_ready_close(struct source_ready *ready); /* new connections are opened soon */

/* Takes an idle connection that was made with these settings to this one of their addresses. The
 * caller owns it. NULL: there is none. */
struct client *source_ready_take(struct source_ready *ready, const struct source_settings *settings,
                                 size_t candidate);
/* Returns the index in settings.host of the address that the connections go to. 0 if there are no
 * connections. */
size_t source_ready_candidate(const struct source_ready *ready);

#endif
