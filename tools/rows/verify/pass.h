/* pass.h: one pass over the definitions, accounts and rows of a replica, which compares them with
 * the source while both servers are in use. A pass changes no data, never stops replication, and
 * stores nothing in the cluster. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_PASS_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_PASS_H

#include "protocol/policy/verification.h"
#include "tools/common/procedure/server.h"
#include "tools/rows/verify/scan.h"

constexpr int PASS_PLACE_SIZE = 1020; /* bytes, with the NUL */
constexpr int PASS_DEFAULT_RATE = 5;  /* percent */

/* A difference that neither lag nor a concurrent write explains. */
struct mismatch {
    /* "`shop`.`orders`" for rows; otherwise, for example, "the column shop.orders.total". This is
     * the only text here that contains no values of rows. */
    const char *object;
    bool is_row;
    bool is_harmless;    /* an account or privilege that only the replica has: a promotion loses
                            nothing */
    bool needs_operator; /* a pass of the leader cannot see this difference */
    const char *key;     /* "id = 7"; NULL: a definition, or a table without a key */
    const char *on_source, *on_replica; /* the two versions; NULL: that server has none */
};

struct omission {
    const char *what, *why;
    /* False: no pass can compare it, as with a MEMORY table. True: a difference may be hidden
     * there, and another pass may succeed, or one with --yes. */
    bool is_gap;
};

struct pass {
    const char *tables; /* see protocol/binlog/pattern.h; NULL: everything, also the accounts */
    bool skips_rows;    /* it compares only definitions */
    /* At its end, the pass compares the tables that were renamed since this time, in seconds since
     * 1970. 0: they may have to wait for the next pass. */
    uint64_t renames_since;
    struct scan_member *member;
    unsigned max_rows; /* the rest of a table is omitted after this many differing rows */

    void *arg;
    void (*on_mismatch)(void *arg, const struct mismatch *mismatch);
    void (*on_omission)(void *arg, const struct omission *omission);
    /* Called whenever `place` has advanced, which may be many times a second. Everything before
     * `place` has been reported. False ends the pass there. */
    bool (*on_progress)(void *arg, const struct pass *pass);

    /* Where the pass continues, also with another source; "": at the beginning. Printable ASCII
     * without quotes; later places sort later. It encodes a key of a row, so only administrators
     * may read it. */
    char place[PASS_PLACE_SIZE];
    bool is_complete;
    /* for on_progress */
    const char *table;                /* or the schema whose definitions are being compared */
    uint64_t bytes_done, bytes_total; /* estimates, for the whole pass */
    uint64_t n_tables, n_rows;        /* compared by this call */
};

/* Runs a pass on an open replica (server_open). Needs run_read_cluster. A mismatch does not fail
 * the run. A failure means that the pass cannot continue now: a server is lost, the source changes,
 * the replica is stopped or delayed or does not catch up within --wait, or a signal has arrived.
 * The end of the scan's turn is ERROR_interrupted, like a signal.
 * `place` stays valid then. Leaves sql_log_bin off in the replica's session. */
bool pass_run(struct run *r, struct server *replica, struct pass *pass);

void mismatch_count(const struct mismatch *m, struct differing_objects *list);
/* Prints both versions, and appends the mismatch to an open JSON list. */
void mismatch_say(const struct run *r, const struct mismatch *m, const char *source,
                  const char *replica);
void mismatch_put_json(struct json *j, const struct mismatch *m);

#endif
