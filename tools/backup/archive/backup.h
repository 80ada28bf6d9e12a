/* backup.h: base backups in an archive.
 *
 *     CLUSTER/backups/ID/NUMBER.zst    a part: BACKUP_PART bytes of the backup tool's stream
 *     CLUSTER/manifests/ID.zst         the manifest
 *
 * Both are ordinary objects (object.h). The manifest is written last and deleted first, so a backup
 * exists exactly while its manifest does. Errors are those of archive.h. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_BACKUP_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_BACKUP_H

#include "node/os/owner.h"
#include "protocol/admin/backups.h"
#include "tools/backup/archive/archive.h"
#include "tools/backup/archive/digest.h"

constexpr int BACKUP_PART = ARCHIVE_SEGMENT;

struct backup_stream {
    uint64_t size, stored; /* bytes before and after compression */
    /* Begins as zeros; each part replaces it with the digest of itself and that part's digest. It
     * is zeros in a manifest of version 0.3. */
    struct digest hash;
};

/* Whoever can write to an unencrypted archive can forge a manifest, so it is untrusted input. */
struct backup_manifest {
    char id[BACKUP_ID_SIZE];
    enum backup_method method;
    uint64_t started, finished; /* of the copy, in seconds since 1970 */
    struct backup_stream stream;
    uint64_t restored_size; /* an estimate of the data directory, in bytes */
    /* The cluster's transactions that the backup contains; MariaDB: a position. The copied server
     * may also have had harmless errant transactions, which are omitted. */
    struct gtid_set *gtids;
    uint64_t era; /* the cluster's at that time; identifies the history after a source reset */
    /* the server that was copied */
    uint32_t server_id;
    bool is_of_source;
    char server_version[64];
    /* Lines of name=value, with those variables of SERVER_DATA_SETTINGS that the server has. */
    char settings[4096];
    bool is_encrypted; /* it has encrypted tables or logs, and needs the server's keyring */
    /* The tables that it has without their rows, as DATABASE.TABLE with commas between them. */
    char excluded[2048];
    /* Not stored: the hash of the manifest as it was written or read, which the cluster records. */
    struct digest_text hash;
};

/* The variables that a server needs to open the data, and to apply the binlog like the original. */
#define SERVER_DATA_SETTINGS \
    "lower_case_table_names", "innodb_page_size", "innodb_data_file_path", \
        "innodb_undo_tablespaces", "aria_block_size", "innodb_default_row_format", \
        "innodb_file_per_table", "character_set_server", "collation_server", \
        "default_storage_engine", "innodb_ft_min_token_size", "innodb_ft_max_token_size", \
        "innodb_ft_enable_stopword", "ft_min_word_len", "ft_max_word_len", "ngram_token_size", \
        "partial_revokes", "div_precision_increment", "default_week_format", \
        "group_concat_max_len", "block_encryption_mode", "default_time_zone", "plugin_load_add", \
        "old_mode", "max_recursive_iterations", "cte_max_recursion_depth", "ft_stopword_file", \
        "max_sort_length", "innodb_compression_algorithm"
/* One more setting is the value of TZ. The binlog names the server's default zone only as SYSTEM.
 */
#define SYSTEM_ZONE_SETTING "TZ"

void backup_manifest_free(struct backup_manifest *m);
#define LOCAL_MANIFEST(name) \
    __attribute__((cleanup(backup_manifest_free))) struct backup_manifest name = {.gtids = nullptr}
void backup_manifest_encode(const struct backup_manifest *m, struct buf *out);
[[nodiscard]] int backup_manifest_decode(struct span bytes, struct backup_manifest *m);

[[nodiscard]] int backup_put_manifest(struct archive *a, struct backup_manifest *m,
                                      struct errmsg *em);
/* E_NOTFOUND: there is no such backup. */
[[nodiscard]] int backup_get_manifest(struct archive *a, const char *id, struct backup_manifest *m,
                                      struct errmsg *em);

struct backup_id {
    char text[BACKUP_ID_SIZE];
};

/* Lists the manifests, oldest first, without reading them. The caller frees *ids. */
[[nodiscard]] int backup_list(struct archive *a, struct backup_id **ids, size_t *n,
                              struct errmsg *em);

/* Lists the parts without reading them. E_CORRUPT: some are missing. */
[[nodiscard]] int backup_check_parts(struct archive *a, const struct backup_manifest *m,
                                     struct errmsg *em);
/* Deletes a complete or partial backup. An interrupted call can be repeated. */
[[nodiscard]] int backup_delete(struct archive *a, const char *id, struct errmsg *em);

/* Parts are numbered from 0. *stored: the size of the object. */
[[nodiscard]] int backup_put_part(struct archive *a, const char *id, uint64_t number,
                                  struct span bytes, uint64_t *stored, struct errmsg *em);
/* Appends a part, which must have `size` bytes. */
[[nodiscard]] int backup_get_part(struct archive *a, const char *id, uint64_t number, size_t size,
                                  struct buf *bytes, struct errmsg *em);

/* The user as whom root has to write parts: in a directory, the nodes must be able to delete them.
 */
[[nodiscard]] int backup_find_writer(struct archive *a, struct owner *owner, struct errmsg *em);

#endif
