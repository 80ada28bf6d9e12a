/* verdict.h: is everything that the source commits safe? The answer is the first line of `status`.
 *
 * Pure. Called on the loop. */
#ifndef HOLDFAST_NODE_MONITOR_VERDICT_H
#define HOLDFAST_NODE_MONITOR_VERDICT_H

#include "node/source/source.h"
#include "raft/cluster.h"
#include "raft/state/state.h"

#include "protocol/base/env.h"

struct monitor_report;

struct verdict_facts {
    size_t voters;
    uint64_t self, leader; /* ids of this node and of the leader; leader 0: none is known */
    const char *quorum;    /* why there is no leader, in words; NULL: unknown */
    const struct state *state;
    /* this node's link, which follows the source while this node leads */
    const struct source_status *source;
    const struct monitor_report *report; /* what the monitor knows of the source; NULL: nothing */
};

/* True: protected. False: `reason` has everything that is missing, separated by "; ". */
bool verdict(const struct verdict_facts *facts, char *reason, size_t size);

/* If the source's commits hang or are not protected, says what an operator must do, with the
 * statement or command. Otherwise the text is "". */
void verdict_source_alarm(const struct source_status *source, const struct monitor_report *report,
                          char *text, size_t size);

/* ---- does a majority of the voters answer, and which ones do not? ---- */

/* The text while no leader is known: "quorum lost since 03:12:07: 1 of 3 voters answers (2
 * 10.0.0.2:4307 connection refused; ...)", or that an election is under way. `with_time`: with the
 * time since when. */
void quorum_text(const struct cluster *cluster, struct env *loop, bool with_time, char *text,
                 size_t size);

/* What weakens a cluster that is protected, such as "node 3 has been unreachable for 40 s: the next
 * failure stops commits". "": nothing, or the cluster has only one voter. */
void quorum_weakness(const struct cluster *cluster, char *text, size_t size);

/* Has the member been unreachable for longer than a restart takes? Also true if it is unreachable
 * and has never reported to this node. */
bool quorum_is_missing(const struct cluster_member_info *member);

/* True: another voter can log in at the source, and the voter infos[which] cannot. If it became the
 * leader, commits would stop. */
bool quorum_is_shut_out(const struct cluster_member_info *infos, size_t n, size_t which);

#endif
