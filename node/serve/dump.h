/* dump.h: the stream of events to one replica, from COM_BINLOG_DUMP(_GTID) to the end of its
 * connection.
 *
 * The dump reads committed binlog files as fast as the replica takes them. The number of queued
 * bytes is bounded.
 *
 * The session owns the dump; everything runs on the session's worker. */
#ifndef HOLDFAST_NODE_SERVE_DUMP_H
#define HOLDFAST_NODE_SERVE_DUMP_H

#include "node/serve/session.h"

/* Runs COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID: starts session->dump, or answers with an error. The
 * session may be over afterwards. */
void dump_begin(struct session *session, const struct packet *packet);
void dump_free(struct dump *dump);

void dump_changed(struct dump *dump); /* the watermark has moved, or an index is ready */
void dump_drained(struct dump *dump); /* the kernel has taken everything that was queued */
/* Called from time to time: frees buffers that the dump does not need now, and tells the loop where
 * the replica is. */
void dump_rest(struct dump *dump);
/* The node is ending. True: the replica has a part of a transaction; it gets the rest, and then the
 * session ends. False: the dump is between two transactions. */
bool dump_finish_transaction(struct dump *dump);
/* Puts a last packet that tells the replica why the dump ends. Some reasons have no packet. The
 * caller ends the session. */
void dump_stop(struct dump *dump, enum session_end_reason why);

/* The answer to NOTE_DUMP_ASKS. The dump may be over afterwards. */
void dump_held(struct dump *dump, const struct serve_held *held);
/* The answer to NOTE_DUMP_WAITS: this node has everything that was committed when the dump asked.
 * Otherwise the dump sends what the node has, and then fails with the text `why_not`. */
void dump_current(struct dump *dump, const char *why_not);
/* The answer to NOTE_DUMP_AHEAD: the verdict on the replica's transactions. `gtids`: with
 * SERVE_ERRANT, those that no other server has. The dump may be over afterwards. */
void dump_judged(struct dump *dump, enum serve_verdict verdict, const struct gtid_set *gtids);

/* The answer to a statement that the dump has sent to the loop. The dump may be over afterwards. */
void dump_answered(struct dump *dump, const struct reply *reply);
/* Has the account been changed, so that its readers get other events now? */
bool dump_filter_is_outdated(const struct dump *dump);

struct dump *dump_next(struct dump *dump); /* returns the next dump in the worker's list */

/* Call it when a replica registers. True: it is to be refused this once, with worker.stale. */
bool dump_was_sent_away(struct worker *worker, uint32_t server_id);

#endif
