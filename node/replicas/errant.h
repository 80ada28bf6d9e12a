/* errant.h: decides whether to serve a replica that asks with GTIDs which this node does not hold.
 *
 * There are two cases:
 * - The replica is only ahead of this node. It has read from the source before our ACK, or from
 *   another node that has more. The replica waits.
 * - The replica has errant transactions, which neither the cluster nor the source has. Example: an
 *   old source with commits that were never acknowledged. The log and an alarm name the replica and
 *   its GTIDs. It is refused if the source would refuse it, too, or if a rewind has cut these
 *   GTIDs.
 *
 * Only the leader's committed state and the source together can prove this. So no replica is called
 * errant while the leader or the source does not answer.
 *
 * node/services.c owns struct errant; everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_ERRANT_H
#define HOLDFAST_NODE_REPLICAS_ERRANT_H

#include "node/admin/control.h"

struct errant;

struct errant *errant_new(struct control *control);
void errant_stop(struct errant *errant); /* stops asking the leader */
void errant_free(struct errant *errant); /* call this when cluster_close is done */

/* Call this when a replica has begun a dump by GTIDs. `ahead` has the replica's transactions that
 * this node did not hold at that moment; it may be empty. `until` is NULL, or the end of
 * MariaDB's START SLAVE UNTIL. Takes both sets.
 *
 * The judgement goes to the replica's worker with serve_judge, once or twice. Example: the leader
 * does not answer, so after some seconds the worker gets SERVE_GO_ON. Later this node holds
 * everything that the replica has, and the worker gets SERVE_LEVEL. */
void errant_replica(struct control *control, const struct serve_replica *replica,
                    struct gtid_set *ahead, struct gtid_set *until);
/* The replica with this connection has disconnected, so it needs no judgement any more. */
void errant_left(struct control *control, uint32_t connection_id);
/* Called every second. The leader ends an alarm whose transactions the cluster holds by now. */
void errant_renew(struct control *control);

/* ---- the leader's part ---- */

/* Which transactions of a replica does neither the cluster nor its source have? The leader answers
 * this question for all nodes. */

struct judge_case {
    char name[300];            /* the replica's name in the alarm */
    char uuid[UUID_TEXT_SIZE]; /* its server_uuid; "" if it sent none */
    /* transactions that the replica has, and that the node it is connected to does not hold */
    struct gtid_set *set;
    struct gtid_set *until; /* may be NULL */
};

struct judge_facts {
    const struct gtid_set *has, *applied; /* of the source; see monitor.h */
    const struct gtid_set *held;          /* by the cluster */
    const char *source_uuid;              /* "" for MariaDB */
    const char *cuts;                     /* see source_changes_put_cuts */
    bool has_older_eras;
};

/* Returns the errant transactions of what->set. Neither the source nor the cluster has them, and
 * they do not come from a second source of the replica. *refused: the source would refuse the
 * replica because of them, or a rewind has cut one of them. */
struct gtid_set *judge_errant(const struct judge_case *what, const struct judge_facts *facts,
                              bool *refused);

/* Answers another node's question. `question` is what judge_replica has sent. */
void judge_asked(struct control *control, uint64_t from, uint64_t ticket, struct cur *question);
/* called when the node closes: answers the questions that wait for an alarm's log entry */
void judge_stop(struct control *control);

#endif
