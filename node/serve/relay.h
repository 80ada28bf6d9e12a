/* relay.h: passes a client's queries to a database server, so that a reader such as Debezium gets
 * rows and the binlog from one address. docs/readers.md says what users see.
 *
 * A session has a relay if its account has that option. The relay opens one connection at the first
 * statement that is for a server (relay_route.h), and logs in with the client's own name and
 * password. Commands and responses are copied unchanged. If that connection ends, so does the
 * session, at the latest at its next read.
 *
 * Rows and positions have to fit, although the server may be behind the node. Two rules ensure it:
 * - Before a read outside a transaction or a lock, the relay waits until the server has applied
 *   everything that is committed. So rows are never older than a position or an event that the
 *   client has seen.
 * - Inside a transaction or a lock, waiting would not help. There the node reports the server's
 *   GTIDs as its position, with the matching place in its own files.
 *
 * While a read waits, and for its first moments, the account's dumps on this node pause. Debezium
 * reads the first chunk of an incremental snapshot beside its stream. A change that reached it
 * during the wait would later be overwritten by the chunk's older row.
 *
 * The session owns the relay; everything runs on the session's worker. */
#ifndef HOLDFAST_NODE_SERVE_RELAY_H
#define HOLDFAST_NODE_SERVE_RELAY_H

#include "node/serve/session.h"

/* `db` is the default database that the client has named at its login, or "". */
struct relay *relay_new(struct session *session, uint8_t charset, const char *db);
/* Call it when the session is over. False: the relay still has to end its work on the server, and
 * posts session->end_msg when this call may be repeated. */
bool relay_free(struct relay *relay);
/* The node is closing, and cannot wait for that work. */
void relay_abandon(struct relay *relay);

/* Offers the relay a command. False: the node has to run it. True: the relay has answered, or the
 * session is SESSION_RELAYING until the relay calls session_relayed. */
bool relay_take_command(struct relay *relay, const struct packet *command);
void relay_answered(struct relay *relay, const struct assignment_answer *answer);
void relay_drained(struct relay *relay); /* the client has taken all output */
/* Ends the session, with an error that gives this reason. */
void relay_fail(struct relay *relay, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* For the relay of a dump's session: does a read of the same account hold back that dump? */
bool relay_holds_back_dump(const struct relay *relay);
size_t relay_memory(const struct relay *relay); /* bytes of the command that it holds */

#endif
