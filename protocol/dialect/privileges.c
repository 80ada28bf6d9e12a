/* privileges.c: the table of the failover account's privileges.
 *
 * MySQL gets SUPER, because the privilege to name the definer of an event has another name in 8.0
 * than in 8.4, and an account has to outlast an upgrade of its server. */
#include "protocol/dialect/privileges.h"

constexpr int NEVER = 999999; /* as a version */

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

static const struct privilege *privilege_at(const struct dialect *d, const struct privilege *table,
                                            size_t rows, size_t n)
{
    for (const struct privilege *p = table; p < table + rows; p++) {
        unsigned since = d->flavour == FLAVOUR_MYSQL ? p->mysql_since : p->mariadb_since;
        if (d->version >= since && n-- == 0) {
            return p;
        }
    }
    return nullptr;
}

const struct privilege *dialect_privilege(const struct dialect *d, size_t n)
{
    return privilege_at(d, PRIVILEGES, sizeof PRIVILEGES / sizeof *PRIVILEGES, n);
}

/* The nodes compare such a replica, read its errant transactions, and move and repair its channel.
 */
static const struct privilege WATCH_PRIVILEGES[] = {
    {"SUPER", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH}, /* only where it has not been divided */
    {"RELOAD", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"SELECT", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"PROCESS", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"EVENT", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"REPLICATION SLAVE", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"LOCK TABLES", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"SHOW VIEW", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"TRIGGER", ALL_OBJECTS, 0, 0, NEEDED_TO_WATCH},
    {"REPLICATION CLIENT", ALL_OBJECTS, 80000, NEVER, NEEDED_TO_WATCH},
    {"REPLICATION_SLAVE_ADMIN", ALL_OBJECTS, 80000, NEVER, NEEDED_TO_WATCH},
    {"REPLICATION SLAVE ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_WATCH},
    {"BINLOG MONITOR", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_WATCH},
    /* for sql_log_bin */
    {"SESSION_VARIABLES_ADMIN", ALL_OBJECTS, 80014, NEVER, NEEDED_TO_WATCH},
    {"BINLOG ADMIN", ALL_OBJECTS, NEVER, 100502, NEEDED_TO_WATCH},
    {"SLAVE MONITOR", ALL_OBJECTS, NEVER, 100509, NEEDED_TO_WATCH},
};

const struct privilege *dialect_watch_privilege(const struct dialect *d, size_t n)
{
    size_t first = d->has_dynamic_privileges || d->has_admin_privileges;
    return privilege_at(d, WATCH_PRIVILEGES + first,
                        sizeof WATCH_PRIVILEGES / sizeof *WATCH_PRIVILEGES - first, n);
}
