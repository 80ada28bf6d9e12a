/* test_data_dir: the files of a data directory.
 *
 * The file `node` says which node the directory belongs to. It is made once. If it is damaged, the
 * node refuses it and does not guess. holdfastd --inspect prints the other files, and reports
 * damaged ones. */
#include "node/identity/data_dir.h"
#include "node/offline/offline.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "raft/core/configuration.h"
#include "raft/core/snapshot.h"
#include "raft/state/entry.h"
#include "raft/state/state.h"
#include "raft/wal/wal.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"
#include "tests/wal_open.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- the directory ---- */

static bool sync_fails;
static struct stat synced;

/* This replaces the C library's function. */
int fsync(int fd)
{
    errno = EIO;
    return sync_fails ? -1 : fstat(fd, &synced);
}

static void a_new_directory_is_used_only_when_its_parent_is_synced(void)
{
    LOCAL_STR(dir) = mem_printf("%s/new/", unit_tmpdir());
    struct errmsg em = {};
    struct stat parent;
    sync_fails = true;
    UNIT_INT(data_dir_lock(dir, true, &em), E_IO);
    UNIT_TRUE(strstr(em.text, "cannot sync") != nullptr);
    sync_fails = false;
    UNIT_INT(close(data_dir_lock(dir, true, &em)), 0);
    UNIT_TRUE(!stat(unit_tmpdir(), &parent) && synced.st_ino == parent.st_ino);
}

/* ---- the file `node` ---- */

static void it_is_made_once(void)
{
    struct identity made, again;
    struct errmsg em;
    struct env *env = test_env_new(unit_seed());
    char *dir = binlog_dir("once");
    UNIT_INT(identity_open(env, dir, 3, &made, &em), 0);
    UNIT_TRUE(made.node_id == 3 && made.incarnation && made.server_id && made.server_uuid[0]);
    UNIT_INT(identity_open(env, dir, 3, &again, &em), 0);
    UNIT_TRUE(again.incarnation == made.incarnation && again.server_id == made.server_id &&
              !strcmp(again.server_uuid, made.server_uuid));
    UNIT_INT(identity_open(env, dir, 4, &again, &em), E_INVALID);
    UNIT_TRUE(strstr(em.text, "belongs to node 3") != nullptr);
    test_env_free(env);
    mem_free(dir);
}

/* Flips each bit of the file, one after the other. A damaged file must be refused or be read as the
 * same node, but never as another one. (Some flips change nothing: they turn a hexadecimal digit of
 * the checksum into a capital letter.) */
static void no_flipped_bit_makes_it_another_node(void)
{
    struct identity made, again;
    struct errmsg em;
    struct buf file;
    struct env *env = test_env_new(unit_seed());
    char *dir = binlog_dir("flips");
    unsigned refused = 0;
    UNIT_INT(identity_open(env, dir, 3, &made, &em), 0);
    UNIT_TRUE(binlog_read(env, &file, "%s/node", dir));
    for (size_t bit = 0; bit < file.len * 8; bit++) {
        file.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        UNIT_INT(env_replace_file(env, dir, "node", file.data, file.len, nullptr), 0);
        file.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        em.text[0] = 0;
        if (identity_open(env, dir, 3, &again, &em)) {
            refused += strstr(em.text, "/node") &&
                       (strstr(em.text, "replace the member") || strstr(em.text, "newer version"));
        } else {
            UNIT_TRUE(again.incarnation == made.incarnation && again.server_id == made.server_id &&
                      !strcmp(again.server_uuid, made.server_uuid));
            refused++;
        }
    }
    UNIT_UINT(refused, file.len * 8);
    buf_free(&file);
    test_env_free(env);
    mem_free(dir);
}

/* ---- printing the other files ---- */

static char *inspected; /* the data directory */

static int inspect(const char *name)
{
    char *path = mem_printf("%s/%s", inspected, name);
    int rv = inspect_file(path);
    fflush(stdout);
    mem_free(path);
    return rv;
}

static void put_log(struct env *env)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    struct buf entry;
    buf_init(&entry, ENTRY_MAX);
    entry_put_setting(&entry, "probe", "auto");
    const struct wal_record record = {
        .index = 1, .term = 1, .type = RAFT_COMMAND, .data = entry.data, .len = entry.len};
    UNIT_REQUIRE(wal_open(env, inspected, &wal, &found, &em) == 0);
    UNIT_INT(wal_append(wal, &record, 1, &em), 0);
    wal_found_free(&found);
    wal_close(wal);
    buf_free(&entry);
}

static void put_snapshot(struct env *env)
{
    struct snapshot s = {.index = 7, .term = 2};
    struct state *state = state_new();
    struct errmsg em;
    buf_init(&s.data, SNAPSHOT_DATA_MAX);
    state_encode(state, &s.data);
    UNIT_INT(snapshot_write(env, inspected, SNAPSHOT_FILE, &s, &em), 0);
    state_free(state);
    snapshot_free(&s);
}

static void each_kind_of_file_is_printed(void)
{
    struct env *env = test_env_new(unit_seed());
    struct binlog *b = binlog_load("mysql-9.7-all-events", "mysql-bin.000001");
    struct errmsg em;
    uint64_t index = 0;
    inspected = binlog_dir("inspect");
    struct store *store = binlog_store(env, inspected);
    binlog_put(store, b, 1, 3000, &index);
    binlog_store_close(env, store);
    put_log(env);
    put_snapshot(env);
    UNIT_INT(inspect("wal-0000000000000001"), 0);
    UNIT_INT(inspect("snapshot"), 0);
    UNIT_INT(inspect("binlog/checkpoint"), 0);
    UNIT_INT(inspect("binlog/files.1"), 0);
    UNIT_INT(inspect("index/1/mysql-bin.000001.idx"), 0);
    UNIT_INT(inspect("binlog/1/mysql-bin.000001"), 2); /* binlog files are printed by mysqlbinlog */
    UNIT_INT(inspect("nothing"), 2);
    UNIT_INT(env_replace_file(env, inspected, "damaged", "HFCP nonsense", 13, &em), 0);
    UNIT_INT(inspect("damaged"), 1);
    binlog_free(b);
    test_env_free(env);
    mem_free(inspected);
}

UNIT_MAIN("data_dir", UNIT_TEST(a_new_directory_is_used_only_when_its_parent_is_synced),
          UNIT_TEST(it_is_made_once), UNIT_TEST(no_flipped_bit_makes_it_another_node),
          UNIT_TEST(each_kind_of_file_is_printed))
