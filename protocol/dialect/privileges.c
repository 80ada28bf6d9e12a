/* privileges.c: the table of the failover account's privileges.
 *
 * GRANT is replicated, and stops a replica that does not know a privilege. So the list has only
 * names that all later versions know too. That is why MySQL gets SUPER: the privilege to name the
 * definer of an event is SET_USER_ID in 8.0 and SET_ANY_DEFINER in 8.4. */
#include "protocol/dialect/privileges.h"

enum { NEVER = 999999 }; /* as a version */

/* Rows with the same object are next to each other. */
static const struct privilege PRIVILEGES[] = {
    {"SUPER", ALL_OBJECTS, 0, 0, NEEDED_TO_PROMOTE},
    {"RELOAD", ALL_OBJECTS, 0, 0, NEEDED_TO_PROMOTE},
    {"SELECT", ALL_OBJECTS, 0, 0, NEEDED_TO_PROMOTE},
    {"PROCESS", ALL_OBJECTS, 0, 0, NEEDED_TO_SWITCH},
    {"EVENT", ALL_OBJECTS, 0, 0, NEEDED_TO_SWITCH},
    {"REPLICATION SLAVE", ALL_OBJECTS, 0, 0, NEEDED_BY_LEADER},
    {"LOCK TABLES", ALL_OBJECTS, 0, 0, NEEDED_BY_LEADER},
    {"SHOW VIEW", ALL_OBJECTS, 0, 0, NEEDED_BY_LEADER},
    {"TRIGGER", ALL_OBJECTS, 0, 0, NEEDED_BY_LEADER},
    {"SYSTEM_VARIABLES_ADMIN", ALL_OBJECTS, 80000, NEVER, NEEDED_TO_PROMOTE},
    {"PERSIST_RO_VARIABLES_ADMIN", ALL_OBJECTS, 80000, NEVER, NEEDED_TO_PROMOTE},
    {"XA_RECOVER_ADMIN", ALL_OBJECTS, 80000, NEVER, NEEDED_TO_SWITCH},
    {"SYSTEM_USER", ALL_OBJECTS, 80016, NEVER, NEEDED_TO_SWITCH},
    {"READ_ONLY ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"REPLICATION SLAVE ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"REPLICATION MASTER ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"CONNECTION ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"BINLOG ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"BINLOG REPLAY", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"BINLOG MONITOR", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_PROMOTE},
    {"SLAVE MONITOR", ALL_OBJECTS, NEVER, 100509, NEEDED_TO_PROMOTE},
    {"SET USER", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_SWITCH},
    {"UPDATE", "`mysql`.`event`", NEVER, 0, NEEDED_BY_LEADER},
};

const struct privilege *dialect_privilege(const struct dialect *d, size_t n)
{
    for (size_t i = 0; i < sizeof PRIVILEGES / sizeof *PRIVILEGES; i++) {
        const struct privilege *p = &PRIVILEGES[i];
        unsigned since = d->flavour == FLAVOUR_MYSQL ? p->mysql_since : p->mariadb_since;
        if (d->version >= since && n-- == 0) {
            return p;
        }
    }
    return NULL;
}
