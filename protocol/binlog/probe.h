/* probe.h: the probe, a transaction with which the leader tests that commits wait for its ACK.
 *
 * A probe inserts one row into a system table, deletes that row again, and sets a savepoint with a
 * random name. Every server has that table, and the probe leaves nothing in it. So any replica can
 * apply or filter out any probe, whichever backup it was made from, and InnoDB can roll one back.
 * The functions here recognise a probe in the binlog. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_PROBE_H
#define HOLDFAST_PROTOCOL_BINLOG_PROBE_H

#include "protocol/binlog/event.h"

#define PROBE_DATABASE "mysql"            /* the table is probe_table of the dialect */
#define PROBE_KEY "8391157623120752488"   /* of the row; a row event stores it as "holdfast" */
#define PROBE_ACCOUNT "holdfast_probe_"   /* followed by 8 hexadecimal digits */
#define PROBE_SAVEPOINT "holdfast_probe_" /* followed by 16 hexadecimal digits */

constexpr int PROBE_NAME_SIZE = 32; /* bytes of the name of a savepoint or of the account */

/* The probe account has the password and the hosts of the failover account, and this name. */
void probe_account_name(const char *failover_user, char name[PROBE_NAME_SIZE]);

bool probe_is_table(enum flavour flavour, const char *db, const char *table);
/* Is this uncompressed data of a row event for that table the probe's row? */
bool probe_is_row(struct cur rows);
/* Could this event be part of a probe? A transaction that has only such events changes no data. */
bool probe_may_have_event(const struct event_format *f, const uint8_t *event, size_t n);
/* Does this event, which may be a compressed transaction, set the savepoint `name`? */
bool probe_sets_savepoint(const struct event_format *f, const uint8_t *event, size_t n,
                          const char *name);

#endif
