/* backup_records.h: the cluster's records of base backups, as the commands on a database host use
 * them. The node's side is in node/retention. No function here overwrites r->rows. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_BACKUP_RECORDS_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_BACKUP_RECORDS_H

#include "protocol/admin/archiving.h"
#include "tools/backup/archive/backup.h"
#include "tools/common/procedure/run.h"

/* The pointers may point into the struct itself, so do not copy it. */
struct backup_place {
    struct archive_access access;
    const char *cluster; /* see archive_open */
    char url[512], folder[64], credentials_file[512], ca_file[512], key_file[512];
    char key_id[64], key_links[ARCHIVE_LINKS_SIZE];
};

/* With given->url, no cluster is asked. Otherwise the URL and the folder are the cluster's, and the
 * key must lead to the cluster's (keyring.h). A file that is not given is the nodes', if it is
 * readable here. The caller has already added this host's backup configuration to `given`. */
bool backup_records_find_place(struct run *r, const struct archive_access *given,
                               const char *cluster, struct backup_place *place);

/* The part of that which needs no access to the storage. It does not check the key. */
bool backup_records_read_place(struct run *r, const struct archive_access *given,
                               struct backup_place *place);

/* ---- making a backup ---- */

/* Takes a lease, and keeps the binlog after `has`. An earlier running backup of this server is
 * given up. id "": with `if_due`, no backup is due, or it is another server's turn. A dry run only
 * checks, and gives an id too. `is_outdated`: see struct backup_set. */
bool backup_records_start(struct run *r, uint32_t server_id, const struct gtid_set *has,
                          bool if_due, bool is_outdated, char id[BACKUP_ID_SIZE]);
/* Renews the lease of backup_records_start or backup_records_use; without one it does nothing. Call
 * it at any frequency. It blocks for at most half a second, and tolerates a missing leader. Fails
 * if the backup was given up, or its server may no longer be copied. */
bool backup_records_renew(struct run *r, const char *id);
/* Does the archive hold all of these? Fails the run if it has a gap after them. */
bool backup_records_is_archived(struct run *r, const struct gtid_set *gtids);
struct archive_wait {
    struct waiting waiting;
    char reached[2 * ARCHIVE_NAME_SIZE];
};
/* Pauses between two calls of backup_records_is_archived. The timeout starts again whenever the
 * archive has come closer. `goal` names the transactions in the error. */
bool backup_records_wait(struct run *r, struct archive_wait *w, const char *goal);
/* Waits until the archive holds these, and renews the lease. Fails if the archive stops getting
 * closer. */
bool backup_records_await_archive(struct run *r, const char *id, const struct gtid_set *gtids);
/* Call it after the manifest is written. Waits until a node has read the manifest. */
bool backup_records_finish(struct run *r, const struct backup_manifest *m);
/* Reports r->failure. id "": the backup was refused before its start. */
void backup_records_fail(struct run *r, uint32_t server_id, const char *id);

/* ---- reading a backup; only with a cluster ---- */

/* Removes the ids that the cluster has not recorded as finished backups. Returns how many are left.
 */
size_t backup_records_keep_recorded(struct run *r, struct backup_id *ids, size_t n);
/* Moves the backups of servers with extra accounts to the end, and keeps the order otherwise. */
bool backup_records_put_doubtful_last(struct run *r, struct backup_id *ids, size_t n);
/* Fails unless the manifest has the recorded hash. One without a record passes only if the operator
 * has named it. Prints the warnings of the record. */
bool backup_records_check_manifest(struct run *r, const struct backup_manifest *m, bool is_named);
bool backup_records_check_undamaged(struct run *r, const char *id);
/* Keeps the backup and the binlog after it. Fails if it is being deleted. A backup of which the
 * cluster has no record needs no lease. A process uses one backup at a time. */
bool backup_records_use(struct run *r, const char *id);
void backup_records_release(struct run *r, const char *id); /* also after a failure */
/* `damage` NULL: the backup is good. Also works after a failure; its own failure is a warning. */
void backup_records_verified(struct run *r, const char *id, bool restored, const char *damage);

#endif
