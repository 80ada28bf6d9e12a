/* compare.h: determines whether a replica has the same data as the source. Equal GTIDs do not prove
 * that after a crash. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_COMPARE_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_COMPARE_H

#include "protocol/policy/verification.h"
#include "tools/common/procedure/server.h"

/* Each scope includes those before it. */
enum compare_scope {
    COMPARE_NOTHING,
    /* Any replica that may have crashed. Each table that is not crash-safe gets CHECK TABLE and a
     * full checksum. Without such a table, the source is not needed. */
    COMPARE_AFTER_CRASH,
    /* A source that a failover has replaced: also the rows of its cut tail, and the prepared XA
     * transactions. On MariaDB and MySQL 5.7 also the catalog, and the first rows of each table.
     * This is the only scope that may be left unfinished. */
    COMPARE_OLD_SOURCE,
    COMPARE_ALL /* also every row of every table, and the catalog */
};

struct compare_request {
    enum compare_scope scope;
    const struct change *replaced; /* see changes_that_replaced; may be NULL */
    /* The recorded differences. Those that permit a promotion permit a rejoin too. */
    const struct differing_objects *known;
    struct differing_objects *found; /* gets the differences to record */
};

struct compare_verdict {
    /* The run has failed, and trying again will not help. Either the server differs, and its
     * replication is stopped, or an operator has to confirm that a large table is locked. After any
     * other failure nothing is known, and a later try may succeed. */
    bool is_final;
    /* Why a part of the scope was left out to spare the source; NULL: none was. The caller must
     * then mark the server as suspect. */
    const char *unfinished;
};

/* Compares a server (server_open) that replicates and has caught up. Needs run_read_cluster.
 * The function reads r->changes again.
 *
 * True: nothing was found against the server, and it replicates. Otherwise the run has failed.
 *
 * Adds the lists `equal_tables` and `not_compared` to r->json. Leaves sql_log_bin off in the
 * server's session. */
bool compare_with_source(struct run *r, struct server *s, const struct compare_request *request,
                         struct compare_verdict *verdict);

/* Does COMPARE_AFTER_CRASH have anything to do on this server? Opens no table. Fails if our
 * account does not see all tables. */
bool compare_has_unsafe_tables(struct run *r, struct server *s);
/* Fails unless our account sees all that this scope compares. compare_with_source checks that too.
 */
bool compare_check_privileges(struct run *r, struct server *s, enum compare_scope scope);

/* The scope for a server that comes back. `replaced`: see changes_that_replaced; may be NULL. */
enum compare_scope compare_scope_after(const struct change *replaced);

/* Appends the names of the tables whose comparison would block writes for so long that an operator
 * has to allow it. */
void compare_put_blocking_tables(struct run *r, struct server *s, struct buf *names);

#endif
