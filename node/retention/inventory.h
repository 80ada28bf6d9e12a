/* inventory.h: a node's view of the base backups: their records, leases and binlog files.
 *
 * An external backup was made by another tool, and only holds the binlog. It is not in the set from
 * which the schedule, the retention and the checks decide.
 *
 * Leases are only in the leader's memory, and use its monotonic clock. A new leader grants every
 * holder a full lease. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_INVENTORY_H
#define HOLDFAST_NODE_RETENTION_INVENTORY_H

#include "raft/state/state.h"

struct control;
struct table;

#define BACKUP_HOST_IS_SILENT "its host has stopped reporting"

/* Valid until the next entry is applied. */
struct inventory {
    struct backup_set set;
    struct backup_plan *plans;
    size_t oldest_need; /* the number of the oldest binlog file that must stay; SIZE_MAX: none */
};

struct inventory inventory_take(const struct control *control);
void inventory_free(struct inventory *inventory);
#define LOCAL_INVENTORY(name, control) \
    __attribute__((cleanup(inventory_free))) struct inventory name = inventory_take(control)

/* Iterates over the records of external backups, including free slots. *i starts at 0. */
const struct record_backup *inventory_next_external(const struct state *state, size_t *i);
/* Does the archive have the binlog from this backup to the present? */
bool inventory_external_has_binlog(const struct state *state, const struct record_backup *b);

void inventory_note_term(struct control *control); /* starts the leases of a new leader */
void inventory_renew(struct control *control, uint32_t slot);
/* Returns why the records forbid a backup of this server; NULL: they do not. The text may be in
 * `room`. */
const char *inventory_refusal(const struct control *control, uint32_t server_id,
                              struct finding_text *room);
/* The server whose backups an account with this name may make; 0: none. */
uint32_t inventory_server_of(const char *user);
void inventory_make_id(char id[BACKUP_ID_SIZE], uint64_t seconds, uint32_t server_id);
/* Appends the cells with the uploader's next work. For other members they are empty. */
void inventory_put_work(const struct control *control, bool is_uploader, struct table *table);

#endif
