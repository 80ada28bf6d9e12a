/* dump_impl.h: the inside of a dump, shared by node/serve/dump*.c and session_end.c. Other files
 * use dump.h. Everything runs on the session's worker. */
#ifndef HOLDFAST_NODE_SERVE_DUMP_IMPL_H
#define HOLDFAST_NODE_SERVE_DUMP_IMPL_H

#include "node/serve/dump.h"
#include "protocol/base/buf.h"
#include "protocol/binlog/filter.h"
#include "storage/iterator.h"

constexpr int DUMP_EVENT = 12 << 10; /* bytes; larger events are sent in pieces */
/* bytes that may always wait for a replica, however many replicas there are */
constexpr int DUMP_QUEUE_MIN = 16 << 10;
/* maximum bytes of an event that the node makes itself; a GTID_LIST can be large */
constexpr int DUMP_ARTIFICIAL_MAX = 64 << 20;

enum dump_mode {
    DUMP_BY_POSITION,
    /* MySQL: from a position, without the transactions in `have` (mysqlbinlog) */
    DUMP_BY_POSITION_AND_GTIDS,
    DUMP_BY_GTIDS
};

/* The phases of a dump. A "place" is a binlog file and a position in it. */
enum dump_phase {
    DUMP_ASKING, /* waits for an answer of the loop: see dump_admit.c */
    /* Waits until this node has everything that was committed when the dump began. */
    DUMP_CATCHING_UP,
    DUMP_JUDGING, /* waits for the check for errant transactions */
    /* opens the iterator at the place where the replica wants to begin */
    DUMP_OPENING,
    /* Waits, because that place does not exist yet. The replica has been told the name of the
     * file. */
    DUMP_NO_PLACE,
    /* Like DUMP_NO_PLACE, and the replica has got the format description of another file. */
    DUMP_NO_PLACE_FORMAT,
    DUMP_SENDING, /* sends events, or waits for new ones; the iterator is open from here on */
    DUMP_FULL     /* waits until the kernel has taken what is queued */
};

/* MariaDB by GTID: see dump_domains.c. */
struct dump_domains {
    bool is_strict, ignores_duplicates;
    /* the domains in which the replica's GTID is not simply in the log */
    struct domain_start {
        uint32_t domain;
        enum gtid_start start;
        bool is_passed; /* the domain had a number as high when the dump began */
    } *starts;
    size_t n_starts;
    /* START SLAVE UNTIL: the end of each domain that has not ended yet. NULL: the replica gave no
     * end. */
    struct gtid_set *until;
    bool ends_before;      /* those GTIDs themselves are not sent */
    struct gtid_set *seen; /* for the GTID lists that the node makes; NULL in other dumps */
    bool has_head;         /* the dump has passed the GTID list of a file */
    bool owes_list;
};

struct dump {
    struct session *session;
    enum dump_phase phase;      /* set it with dump_enter */
    LIST_ENTRY(dump) link;      /* in the worker's list of dumps */
    struct instant rests_until; /* the dump gives way to commits until then; 0: it does not */

    /* what the replica asked for */
    enum dump_mode mode;
    enum flavour gtid_flavour; /* flavour of `have`; NONE for a dump by position */
    struct gtid_set *have;     /* the transactions that the replica has */
    /* the file to begin with; "": the replica named none, or an invalid one (bad_name) */
    char file[DUMP_FILE_MAX + 1];
    bool bad_name;
    uint64_t position;
    /* Set if the client is the leader of another Holdfast cluster: it reads this era, and no later
     * one. 0: the newest era that has the file. */
    uint64_t era;
    /* The client asked for ERA/FILE or ERA.FILE. So it gets the names of all files in this form,
     * with the same separator. 0: it gave no era. */
    uint64_t named_era;
    char separator;
    char name[STORE_NAME_SIZE + 24]; /* buffer for a file name with its era: ERA/FILE or ERA.FILE */
    /* The client is `holdfast log` or `holdfast undo`, and no replica: the loop does not hear of
     * it. It gets each transaction of all eras once. */
    bool is_search;
    char *search_tables; /* it needs no rows of other tables than these; NULL: it needs all */
    uint32_t server_id;
    char uuid[UUID_TEXT_SIZE];
    struct duration period; /* heartbeat interval; 0: no heartbeats */
    unsigned capability;    /* @mariadb_slave_capability; 0: not set, as with MySQL's replicas */
    bool non_block; /* the dump ends when everything was sent, instead of waiting for new events */
    char
        *unconfirmed; /* why that end may not be the cluster's; NULL: a majority has confirmed it */
    bool semi_sync;
    bool heartbeat_v2;
    bool annotate;
    bool knows_checksums;
    bool pads_begin;        /* see the dialect's pads_begin_events */
    bool skips_replication; /* MariaDB: it gets no events with EVENT_FLAG_SKIP */
    struct dump_domains domains;

    /* dump_admit.c */
    bool has_caught_up;    /* it has been in DUMP_CATCHING_UP */
    uint64_t admitted_era; /* the newest era when it was admitted; 0: unknown */
    /* MySQL: the GTIDs that the source has imported and the replica lacks; may be NULL */
    struct gtid_set *lacks_imported;
    char obstacle[OBSTACLE_SIZE]; /* why it waits for its place, or why it was dropped */
    bool is_dropped;

    struct account_limit limit; /* of its account */
    bool has_sent_gtid;         /* kept only with a limit */

    /* dump_filter.c */
    struct account_filter filter_asked; /* by its account, when the dump began */
    struct filter *filter;              /* NULL: it gets the events as they are */
    bool is_server;                     /* the client is a database server, and not a library */
    bool counts_too_far; /* the sizes of the events that it got add up to more than its position */
    bool needs_all;      /* the filter waits for all bytes of the event `large` */
    bool begins_large;   /* the next step reads or unpacks that event */
    struct iterator_event large;
    size_t holds;    /* bytes of memory for a large event that it is in the middle of; 0: none */
    uint64_t fed_at; /* offset of the last event that the filter got */
    size_t examined; /* bytes that the filter has got, and of indexes, in this turn of the loop */
    struct env_timer pause; /* ends the pause after such a turn */

    /* Event types that this replica may not get as they are stored. Transactions with such events
     * are sent event by event. */
    bool unusual[256];
    /* the last check (dump_judged) found that the replica has transactions which this node lacks */
    bool ahead;

    /* the state of the stream */
    struct iterator *iterator; /* NULL before DUMP_SENDING */
    /* Dump by position, at the end of an era: searches the next era for transactions that are new
     * to the replica. */
    struct iterator *next_era;
    /* Checksums of the events that the node makes itself: first as agreed with the replica, later
     * as in the last format description. */
    enum event_checksum checksum;
    /* The replica has been told where the iterator begins. So `new_file` of the iterator's first
     * event is ignored. */
    bool announced;
    bool old_format; /* the server that wrote the current file does not know HEARTBEAT_V2 events */
    /* MySQL: format descriptions are sent with the field `created` set to 0. Otherwise they would
     * tell the replica that the source was restarted. */
    bool created_0;
    bool leaving_out; /* the current transaction is left out: see dump_send.c */
    /* Transactions were left out since the last event that was sent. The last of them ends at
     * skipped_end in skipped_file. */
    bool skipped;
    uint64_t skipped_era;
    char skipped_file[STORE_NAME_SIZE];
    uint64_t skipped_end;
    /* the place up to which events were sent: era, file and offset */
    uint64_t at_era;
    char at_file[STORE_NAME_SIZE];
    uint64_t at;
    struct buf scratch; /* for events that the node makes itself */

    /* the queue and the timer */
    size_t put;    /* bytes given to the wire since the last flush */
    size_t queued; /* bytes that wait for the replica, as counted in serve_anchor.queued */
    /* While a large event is sent in pieces: how many of its bytes were not sent yet. Nothing else
     * can be sent before this is 0. */
    size_t left;
    bool inside;            /* the replica has received only a part of a transaction */
    bool last;              /* the node is ending: stop after this transaction */
    bool caught_up;         /* the replica is up to date: everything up to the watermark was sent */
    bool moved;             /* the position has changed since it was last reported to the loop */
    struct env_timer timer; /* for heartbeats */
    struct instant last_sent;
    /* the iterator has had no event since; 0: it does not wait for a file */
    struct instant waits_since;
    struct instant warn_at; /* earliest time of the next warning that the archive cannot be read */
    uint64_t events;
    struct wall_time since_wall;
};

static inline bool dump_is_over(const struct dump *d)
{
    return session_is_over(d->session);
}

/* ---- dump.c */

/* Tells the loop about the replica and its position. */
void dump_note(struct dump *d, enum serve_note_kind kind);
void dump_note_ahead(struct dump *d, struct gtid_set *ahead,
                     struct gtid_set *until); /* takes both */
/* Opens the iterator if necessary, and sends what the replica can take now. */
void dump_send_events(struct dump *d);
/* The session is ending: closes everything of the dump that could call back. */
void dump_close(struct dump *d);

/* ---- dump_admit.c */

/* Begins the checks that precede the first event. The dump may be over afterwards. */
void dump_admit(struct dump *d);
/* Ends the dump and returns true if a file comes from a new source that might refuse this replica.
 * The replica is then checked again when it reconnects. `fde` is the file's format description. */
bool dump_must_ask_again(struct dump *d, uint64_t era, const uint8_t *fde, size_t n);
/* The gtid_mode by which a MySQL source would judge this file's events. NULL: none applies. */
const char *dump_gtid_mode_since(const struct dump *d, uint64_t era, const char *file);

/* ---- dump_start.c */

uint64_t dump_number(const struct session *s, const char *variable); /* 0 if it is not set */

/* A server writes only files with one base name, in the order of their numbers. */
enum file_order { FILE_UNRELATED, FILE_NOT_LATER, FILE_LATER };
enum file_order dump_file_order(const char *name, const char *other);

/* Makes a dump from the command. NULL: the client got an error; the session may be over. */
[[nodiscard]] struct dump *dump_new(struct session *session, const struct packet *packet);
void dump_enter(struct dump *d, enum dump_phase next);
/* Opens the iterator, and tells the replica where it begins. False: the dump has to wait, or is
 * over. */
bool dump_open(struct dump *d);
/* Returns true if the dump should wait after this error of its iterator, until dump_changed tries
 * again. A replica waits while the archive fails, because it would stop after a few errors. A
 * search or a non-blocking dump gets the error instead. */
bool dump_can_wait(struct dump *d, int rv, const struct errmsg *em);
/* For a dump that waits for a file or position which does not exist yet. Before the first
 * heartbeat, puts the format description of another file, if this node has one. */
void dump_put_stand_in(struct dump *d);

/* ---- dump_send.c: puts packets and does not flush */

void dump_put_rotate(struct dump *d, uint64_t era, const char *file, uint64_t position);
/* Puts a format description. Ends the dump if the events have checksums and the replica does not
 * know checksums. */
void dump_put_format(struct dump *d, const struct event_format *format, const uint8_t *event,
                     size_t n, unsigned how);
void dump_put_heartbeat(struct dump *d, uint64_t era, const char *file, uint64_t position);
void dump_put_event(struct dump *d, const struct iterator_event *event);
/* The last step of dump_put_event: puts the event itself, or what takes its place. */
void dump_put_content(struct dump *d, const struct iterator_event *event);
/* Moves a replica that adds up the sizes of events to this place in the current file. */
void dump_put_position(struct dump *d, uint64_t era, const char *file, uint64_t position);
/* Puts whole transactions as they are stored, all at once. */
void dump_put_run(struct dump *d, const struct iterator_run *run);
/* Puts the next piece of a large event, at most `max` bytes. Returns 0 or an error of the
 * iterator. */
[[nodiscard]] int dump_put_piece(struct dump *d, size_t max, struct errmsg *em);
/* Tells the replica up to which position transactions were left out. */
void dump_put_skipped(struct dump *d);
/* Tells a MariaDB replica the present position. `flags` are those of the event. */
void dump_put_gtid_list(struct dump *d, uint8_t flags);
/* Remembers that transactions were left out, and where they end. */
void dump_take_skipped(struct dump *d, const char *file, uint64_t end);

/* ---- dump_rewrite.c */

/* Fills in d->unusual. */
void dump_find_unusual(struct dump *d);
/* How an event is sent. A replacement (a dummy or a BEGIN) is in d->scratch. */
enum dump_rewrite { SEND_AS_IS, LEAVE_OUT, SEND_DUMMY, SEND_BEGIN };
/* Decides what is sent for this event, and makes the replacement if there is one. May end the
 * dump. */
enum dump_rewrite dump_rewrite(struct dump *d, const struct iterator_event *event,
                               const struct event_format *format);

/* ---- dump_domains.c */

/* Reads the replica's position into d->have, and its other variables. False: they are invalid. */
[[nodiscard]] bool dump_domains_read(struct dump *d, const char *position);
void dump_domains_free(struct dump *d);
/* Classifies the GTIDs of the position, and may replace some in d->have. Returns those about which
 * the source has to be asked; the caller frees them. *unknown gets one for which the source would
 * refuse the replica, unless it has more than this node; otherwise it is not changed. */
struct gtid_set *dump_domains_classify(struct dump *d, const struct serve_held *held,
                                       struct gtid *unknown);
/* Does the log have a number as high as this GTID of the replica, which it lacks? */
bool dump_domains_has_passed(const struct dump *d, const struct gtid *gtid);
void dump_domains_open(struct dump *d); /* call it when the iterator has been opened */
/* Takes the GTID of a transaction that the replica lacks. True: it is after the end that the
 * replica gave for its domain, or the replica gave none for it. */
bool dump_domains_leaves_out(struct dump *d, const struct gtid *gtid);
/* Call it after each event, whether it was sent or not. The dump may be over afterwards. */
void dump_domains_after(struct dump *d, const struct iterator_event *event);
/* Between two transactions: if each domain has ended, tells the replica and ends the dump. */
void dump_domains_check_end(struct dump *d);

/* ---- dump_limit.c */

void dump_limit_set(struct dump *d);
/* True: the event is not sent. If it is beyond the limit of the account, the dump is over. */
bool dump_limit_withholds(struct dump *d, const struct iterator_event *event);

/* ---- dump_filter.c */

/* Sets d->filter if the account needs one. False: this client cannot use a limited account. */
bool dump_filter_open(struct dump *d);
void dump_filter_find_unusual(struct dump *d);
/* True: the leader has to confirm first that this server is marked as filtered. Give its answer to
 * dump_filter_server_checked, which returns false if the dump is over. */
bool dump_filter_checks_server(struct dump *d);
bool dump_filter_server_checked(struct dump *d, const struct reply *reply);

void dump_filter_run(struct dump *d, const struct iterator_run *run,
                     const struct event_format *format);
/* True: the event is to be sent as it is. */
bool dump_filter_event(struct dump *d, const struct iterator_event *event,
                       const struct event_format *format);
/* While this is true, call dump_filter_continue, and read no other event. That function returns 1
 * or an error of the iterator. */
bool dump_filter_is_busy(const struct dump *d);
[[nodiscard]] int dump_filter_continue(struct dump *d, size_t max, struct errmsg *em);
/* Call this at the end of each turn: counts the memory that the dump keeps, and frees the rest. */
void dump_filter_count_memory(struct dump *d);
/* True: the dump must not begin a large event now, because other dumps hold too much memory. */
bool dump_filter_must_wait(const struct dump *d);

/* ---- dump_error.c: the last packet, then the end */

/* For each error: its name, whether the text ends with a file and position (enum error_place in
 * dump_error.c), and the texts of MySQL 8 and later, of MySQL 5, and of MariaDB. NULL: an EOF
 * packet is sent instead. */
#define SAME(text) text, text, text
#define DUMP_ERRORS(X) \
    X(UNKNOWN_FILE, PLACE_NONE, \
      SAME("Could not find first log file name in binary log index file")) \
    X(BEYOND, PLACE_OLDER_AT_4, \
      "Client requested source to start replication from position > file size", \
      "Client requested master to start replication from position > file size", \
      "Client requested master to start replication from impossible position") \
    X(BELOW, PLACE_OLDER_AT_4, "Client requested source to start replication from position < 4", \
      "Client requested master to start replication from position < 4", \
      "Client requested master to start replication from impossible position") \
    X(NO_EVENT, PLACE_ALL, SAME("bogus data in log event")) \
    X(TOO_LARGE, PLACE_ALL, \
      "log event entry exceeded max_allowed_packet; Increase max_allowed_packet on source", \
      "log event entry exceeded max_allowed_packet; Increase max_allowed_packet on master", \
      "log event entry exceeded max_allowed_packet; Increase max_allowed_packet on master") \
    X(TRUNCATED, PLACE_ALL, \
      "binlog truncated in the middle of event; consider out of disk space on source", \
      "binlog truncated in the middle of event; consider out of disk space on master", \
      "binlog truncated in the middle of event; consider out of disk space on master") \
    X(MORE_GTIDS, PLACE_NONE, \
      "Replica has more GTIDs than the source has, using the source's SERVER_UUID", \
      "Slave has more GTIDs than the master has, using the master's SERVER_UUID", nullptr) \
    X(NO_NEXT, PLACE_ALL, SAME("could not find next log")) \
    X(CHECKSUM, PLACE_ALL, \
      "Replica can not handle replication events with the checksum that source is configured to log", \
      "Slave can not handle replication events with the checksum that master is configured to log", \
      "Slave can not handle replication events with the checksum that master is configured to log") \
    X(GTID_EVENT, PLACE_ALL, \
      SAME("Failed to replace GTID event with backwards-compatible event: corrupt event.")) \
    X(ANNOTATE_EVENT, PLACE_ALL, \
      SAME("Failed to replace row annotate event with dummy: too small event.")) \
    X(LIST_EVENT, PLACE_ALL, \
      SAME("Failed to replace binlog checkpoint or gtid list event with dummy: too small event.")) \
    X(DUPLICATE, PLACE_ALL, \
      "A replica with the same server_uuid/server_id as this replica has connected to the source", \
      nullptr, "A slave with the same server_uuid/server_id is already connected")

enum dump_error {
#define DUMP_ERROR_ENUM(name, ...) DUMP_ERROR_##name,
    DUMP_ERRORS(DUMP_ERROR_ENUM)
#undef DUMP_ERROR_ENUM
};

void dump_fail(struct dump *d, enum dump_error error);
void dump_fail_unconfirmed(struct dump *d);
void dump_fail_limit(struct dump *d);
void dump_fail_unmarked(struct dump *d);
void dump_fail_filter(struct dump *d, uint64_t at, const struct errmsg *why);
void dump_fail_purged(struct dump *d);
/* `era` has a file with the name that the replica asks for, and so has a later source. */
void dump_fail_namesake(struct dump *d, uint64_t era);
void dump_fail_because(struct dump *d, const struct errmsg *why);
/* MariaDB: the log lacks this GTID. iterator_code: ITERATOR_DIVERGED or ITERATOR_HOLE */
void dump_fail_gtid(struct dump *d, int iterator_code, const struct gtid *gtid);
void dump_fail_errant(struct dump *d, const struct gtid_set *gtids);
/* MySQL: the event has a GTID, or has none, and `setting` forbids that. */
void dump_fail_gtid_event(struct dump *d, const struct iterator_event *event, const char *setting);
void dump_fail_gtid_mode(struct dump *d, const char *mode);
/* The replica has the source's server_id, or else its server_uuid. */
void dump_fail_twin(struct dump *d, bool has_same_id);
/* For a program that copies the files: the next era has another source, whose files may have the
 * same names as those that were copied. */
void dump_fail_era(struct dump *d, uint64_t next, const char *file);
void dump_finish(struct dump *d); /* EOF packet: the end of a non-blocking dump */
/* Closes the connection so that the replica tries again: it may have success at another node, or
 * later. */
void dump_drop(struct dump *d, int code, const struct errmsg *em);
void dump_put_error(struct dump *d, enum dump_error error); /* puts only the packet */

#endif
