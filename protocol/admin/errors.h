/* errors.h: the numbers of a node's errors and warnings that a caller may act on. A program tests
 * the number; the message is only for people, and may change with any version.
 *
 * MySQL and MariaDB leave the numbers from 50000 on to other programs. Where they have a number for
 * a case, a node uses theirs (protocol/wire/packet.h). An error that no caller can do anything
 * about has 1105, ER_UNKNOWN. holdfastd(8) lists these numbers; test_admin compares the lists. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_ERRORS_H
#define HOLDFAST_PROTOCOL_ADMIN_ERRORS_H

#include <stdbool.h>

/* clang-format off */

/* E(NAME, number, name, passes, meaning). passes: the cause goes away by itself, so the same
 * statement may succeed a moment later. */
#define ADMIN_ERRORS(E) \
    E(NO_LEADER, 50001, "no_leader", true, "the statement did not reach a leader, so nothing was changed") \
    E(OUTCOME_UNKNOWN, 50002, "outcome_unknown", true, "the leader was lost while it ran the statement, which may or may not take effect") \
    E(NO_MAJORITY, 50003, "no_majority", true, "no majority confirmed that this node is up to date") \
    E(BUSY, 50004, "busy", true, "other work has to end first; nothing was changed") \
    E(STEP_REFUSED, 50005, "step_refused", false, "the record of the source change does not allow this step") \
    E(OTHER_LEADER, 50006, "other_leader", false, "a leader transfer ended with a leader other than the requested one") \
    E(NOTHING_PURGED, 50007, "nothing_purged", false, "warning: all binlog files that were to be purged are still needed") \
    E(MEMBER_SILENT, 50008, "member_silent", true, "warning: a member did not answer, so its rows are missing in the result") \
    E(OTHER_SERVER, 50009, "other_server", false, "the cluster knows another database server by this server_id")

/* clang-format on */

enum admin_error {
#define ADMIN_ERROR_ENUM(NAME, number, ...) ADMIN_##NAME = number,
    ADMIN_ERRORS(ADMIN_ERROR_ENUM)
#undef ADMIN_ERROR_ENUM
    /* The statement needs the source to be stopped. These are the numbers of MariaDB and MySQL. */
    ADMIN_SOURCE_RUNS_MARIADB = 1198,
    ADMIN_SOURCE_RUNS_MYSQL = 3021
};

/* NULL: the number is not in the table above. */
const char *admin_error_name(unsigned number);
/* May the same statement succeed a moment later? Also true for a node that is shutting down. */
bool admin_error_passes(unsigned number);

#endif
