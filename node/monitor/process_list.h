/* process_list.h: finds in the source's answer to SHOW PROCESSLIST what keeps writes waiting.
 *
 * The text of a statement may contain secrets, so none of it is kept. Pure. */
#ifndef HOLDFAST_NODE_MONITOR_PROCESS_LIST_H
#define HOLDFAST_NODE_MONITOR_PROCESS_LIST_H

#include "protocol/base/time.h"
#include "protocol/wire/result.h"

constexpr int PROCESS_USER_SIZE = 33; /* bytes; a longer name is cut */

/* A session, or only an account, that is responsible for a delay. */
struct blocker {
    uint64_t id;                  /* of the session; 0: none is known */
    char user[PROCESS_USER_SIZE]; /* "": none is known */
    bool is_guess;
};

/* What the list cannot tell about itself. */
struct process_context {
    struct duration elapsed; /* since the previous list */
    /* for how long commits are known to have been locked out; 0: they are not */
    struct duration locked_for;
    uint64_t holder_id;      /* the session that has the global lock, if the server has named it */
    bool is_full;            /* the source has reached max_connections */
    bool names_commit_stage; /* see struct dialect */
};

struct process_summary {
    bool sees_others; /* the list has the sessions of several accounts */
    bool awaits_ack;  /* a session has waited for a semi-sync ACK for a second */
    /* the age of a probe's COMMIT; 0: there is none, or a session blocks it */
    struct duration probe_commit_time;
    size_t old_writers; /* statements that change rows, and are older than a second */

    size_t global_waiters, table_waiters; /* writes that wait for such a lock */
    struct blocker holder;                /* of the global lock */

    /* The age of a statement includes the time before its commit. So one committing session is
     * followed from list to list. */
    struct blocker committer;
    /* commit_time is 0 when the session is first seen */
    struct duration statement_time, commit_time;
    size_t old_committers; /* sessions that commit, and are older than a second */
    size_t committers;     /* all sessions that commit */

    struct blocker busiest; /* the account with most sessions; only if the source is full */
    size_t busiest_sessions;
};

/* Updates the summary of the previous list, or a zeroed one. False: `list` is no process list. */
[[nodiscard]] bool process_list_summarize(struct process_summary *summary,
                                          const struct result *list,
                                          const struct process_context *context);

#endif
