/* session.h: one client connection on its worker: login, commands, and the dump that a replica asks
 * for.
 *
 * The worker owns the session; everything runs on the worker. session_end may be called at any call
 * depth. It closes the session immediately, and the memory is freed later, when no function of the
 * session is running. After calling a function that may end the session, check session_is_over. */
#ifndef HOLDFAST_NODE_SERVE_SESSION_H
#define HOLDFAST_NODE_SERVE_SESSION_H

#include "node/serve/worker.h"

#include "protocol/wire/command.h"
#include "protocol/wire/wire.h"

struct server_auth;

/* If more bytes than this wait for the client, its next statement does not run yet. */
constexpr int SESSION_ANSWERS_MAX = 1 << 20;
/* the status flags that last from one statement to the next */
constexpr int SESSION_STATUS_FLAGS = STATUS_IN_TRANSACTION | STATUS_AUTOCOMMIT |
                                     STATUS_NO_BACKSLASH_ESCAPES;

enum session_state {
    SESSION_LOGIN,   /* the login, limited by a timer */
    SESSION_READY,   /* waits for the next command */
    SESSION_WAITING, /* waits for the loop's answer; the socket is not read */
    /* The client must read its answers before its next statement runs. The socket is not read. */
    SESSION_RESTING,
    /* The relay runs a command. The socket is read only to notice that the client has gone. */
    SESSION_RELAYING,
    /* sends a replica the binlog until the session ends; the client only sends ACKs or COM_QUIT */
    SESSION_DUMPING,
    SESSION_OVER
};

/* The statements of one COM_QUERY, if it has several. */
struct session_batch {
    char *text;
    size_t *ends; /* end of each statement in the text */
    size_t n, at; /* `at` is the next one to run */
    bool binary;  /* rows are sent in the format of prepared statements */
};

struct prepared;

struct session {
    struct worker *worker;
    struct env *env;
    struct session *next; /* in the hash table of the worker */
    struct env_stream *stream;
    struct wire *wire;
    enum session_state state; /* changed only by session_enter */
    bool paused;              /* the socket is not read */
    /* Why the output of the login is held back, to slow down password guessing. The socket is not
     * read meanwhile. If the session ends, that output is never sent. */
    enum {
        HELD_NOT,
        HELD_VERDICT, /* the throttle has not admitted the first check yet */
        HELD_TURN     /* the request to send the full password waits for its turn */
    } held;
    struct session_login {
        struct instant since;
        unsigned checks; /* those of server_auth_result that have been dealt with */
        int verdict;     /* of the last packet: the result of server_auth_packet */
        bool has_waited, has_turn;
        bool
            is_open; /* a password was checked, and the login has neither passed nor been counted */
        struct guesser guesser;
    } login;
    bool is_local;         /* see struct server_auth_opts */
    uint32_t socket_roles; /* what a login as root gets without a password; 0: it is refused */
    bool is_child;         /* see struct env_peer */
    uint32_t caps;
    uint16_t status; /* for the node's answers; with a relay, as the server has last sent them */
    bool many;       /* a command may have several statements */
    struct session_batch batch;
    struct prepared *prepared; /* the newest is first */
    size_t n_prepared, prepared_bytes;
    uint32_t prepared_id; /* id of the newest prepared statement; the next id is higher */
    /* A client may execute statement 0xffffffff: the one that it prepared last. This is its id; 0:
     * preparing it failed. */
    uint32_t last_prepared;
    char *peer;
    struct server_auth *auth; /* NULL when the login is complete */
    struct env_timer timer;   /* time limit and delays of the login */
    /* user, roles, variables and the id of the connection */
    struct sql_session sql;
    uint32_t password_stamp;           /* of the password that the login has checked */
    struct register_slave *registered; /* NULL: the client did not register as a replica */
    char program[32];                  /* the name that the client program gives itself; "": none */
    struct dump *dump;
    struct relay *relay; /* NULL: the account has none */
    size_t gtid_bytes;   /* bytes of memory for the GTID set that the replica has sent */
    struct budget_part memory;
    struct env_msg end_msg; /* posted by session_end; frees the session */
};

/* Takes the socket. NULL: the socket cannot be used, for example because the connection has ended.
 * `greets` is false if session_refuse is called next. */
[[nodiscard]] struct session *session_new(struct worker *worker, struct env_socket *socket,
                                          uint32_t connection_id, bool greets);
/* Answers that there are too many connections, and ends the session. */
void session_refuse(struct session *session);
/* The answer to the statement that this session waits for. Takes the content of the reply. */
void session_answered(struct session *session, struct reply *reply);
/* The relay has finished with a command. If `for_node` is not NULL, the node has to run that. */
void session_relayed(struct session *session, const struct packet *for_node);
void session_reset(struct session *session); /* forgets its variables and prepared statements */
uint16_t session_status(const struct session *s); /* the flags for an answer of the node */
/* The accounts in the worker's view have changed. Ends the session if its account was dropped or
 * locked. Applies revoked privileges at once. */
void session_accounts_changed(struct session *session);
/* The node is ending: ends the session. A replica that has a part of a transaction gets the rest
 * first. */
void session_finish(struct session *session);
void session_stop(struct session *session, enum session_end_reason why);

/* ---- for the files that work for a session (session_end.c) ---- */

void session_enter(struct session *session, enum session_state next);
static inline bool session_is_over(const struct session *session)
{
    return session->state == SESSION_OVER;
}
/* Counts the memory that the client makes the session hold, plus `more` bytes that are about to
 * come. False: that is too much for this node. */
[[nodiscard]] bool session_count_memory(struct session *session, size_t more);
/* Like session_count_memory, but ends the session if it would use too much. */
bool session_may_use(struct session *session, size_t more);
/* gives the wire's output to the stream; may end the session */
void session_flush(struct session *session);
/* closes the connection; output that was already flushed is still sent */
void session_end(struct session *session);
void session_send_and_end(struct session *session);
/* Ends the session, but gives its connection to the loop as the feed of this server's guard. */
void session_become_feed(struct session *session, uint32_t server_id);
/* Cleans a name that a client gives itself, because operators read and copy it. Letters, digits and
 * . - : _ stay; others become ?. */
void session_clean_name(char *name);
/* User and peer for logs, such as "repl@10.0.0.7:51234", without control characters. */
struct session_name {
    char text[400];
};
struct session_name session_name(const struct session *session);
/* Sends the loop a note (worker.h). */
void session_note(struct worker *worker, enum serve_note_kind kind,
                  const struct serve_replica *who);
/* Sends NOTE_DUMP_AHEAD, and takes both sets. */
void session_note_ahead(struct worker *worker, const struct serve_replica *who,
                        struct gtid_set *ahead, struct gtid_set *until);
void session_note_assignment(struct worker *worker, const struct assignment_request *request);
/* Tells the audit trail what the client reads, or what it has tried without the privilege. */
void session_note_access(const struct session *session, const char *text, bool is_refused);

/* ---- statements (session_statements.c) ---- */

/* Runs the text of a command. If the client may send several statements, they run one after the
 * other. `binary`: rows are sent in the format of prepared statements. */
void session_run(struct session *session, const char *text, size_t n, bool binary);
/* The loop has only collected data for the statement, which must run again here: see
 * reply->again. */
void session_run_again(struct session *session, struct reply *told);
/* runs the next statements, until the client must read its answers */
void session_run_rest(struct session *session);
void session_drop_rest(struct session *session);
/* Puts the answer to a statement. After the last answer to a command, prepares the wire for the
 * next one. Frees the content of the reply. */
void session_put_reply(struct session *session, struct reply *reply);

void session_prepare(struct session *session, const struct packet *packet);
void session_take_long_data(struct session *session, const struct packet *packet);
void session_close_statement(struct session *session, const struct packet *packet);
/* The following return 0 or E_MALFORMED. */
[[nodiscard]] int session_execute(struct session *session, const struct packet *packet,
                                  struct errmsg *em);
[[nodiscard]] int session_fetch(struct session *session, const struct packet *packet,
                                struct errmsg *em);
[[nodiscard]] int session_reset_statement(struct session *session, const struct packet *packet,
                                          struct errmsg *em);
void session_close_statements(struct session *session);

#endif
