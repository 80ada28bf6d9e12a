/* test_backup_host: a backup host keeps its key file current, with a made-up node. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/cli_program.h"
#include "tests/unit/unit.h"
#include "tools/backup/archive/keyring.h"
#include "tools/backup/create/host.h"
#include "tools/common/client/file.h"

#include <sys/stat.h>
#include <unistd.h>

/* Returns the number of keys in the file afterwards. */
static size_t renew_keys(struct node *node, const char *path, struct buf *warnings)
{
    LOCAL_KEYRING(keys);
    int saved = dup(STDERR_FILENO), ends[2];
    UNIT_REQUIRE(!pipe(ends) && dup2(ends[1], STDERR_FILENO) >= 0 && !close(ends[1]));
    backup_host_renew_keys(unit_tmpdir(), node);
    UNIT_REQUIRE(dup2(saved, STDERR_FILENO) >= 0 && !close(saved));
    buf_reset(warnings);
    cli_slurp(ends[0], warnings);
    UNIT_INT(keyring_load(path, &keys, nullptr), 0);
    return keys.n;
}

static void a_key_that_cannot_be_stored_is_reported(void)
{
    LOCAL_STR(dir) = backup_host_path(unit_tmpdir(), "");
    LOCAL_STR(path) = backup_host_path(unit_tmpdir(), "key");
    LOCAL_STR(obstacle) = mem_printf("%s.new", path);
    LOCAL_BUF(text, 1 << 20);
    LOCAL_KEYRING(keys);
    buf_str(&text, "9f2c41d07be85a3306c4f19d72ab58e0c3176d94fa2085be4d61c90a37e2b7f8\n");
    UNIT_REQUIRE(!mkdir(dir, 0700) && file_replace_as_is(path, &text, 0600) &&
                 !keyring_load(path, &keys, nullptr));

    struct cipher next = keys.all[0];
    char link[ARCHIVE_LINK_LENGTH + 1];
    next.key[0]++;
    keyring_make_link(&keys.all[0], &next, link);
    LOCAL_STR(rows) = mem_printf("Links\n%s", link);
    struct fake_node fake;
    struct node node = {.naddrs = 1, .timeout = 10};
    fake_node_start(&fake, &(struct fake_answer){"SHOW ARCHIVE KEYS", rows}, 1, false, nullptr);
    UNIT_INT(env_addr_parse(fake.socket, 0, &node.addrs[0], nullptr), 0);

    UNIT_INT(mkdir(obstacle, 0700), 0);
    UNIT_UINT(renew_keys(&node, path, &text), 1);
    UNIT_TRUE(cli_has(&text, "cannot add the archive's new key"));
    UNIT_INT(rmdir(obstacle), 0);
    UNIT_UINT(renew_keys(&node, path, &text), 2);
    UNIT_TRUE(cli_has(&text, ""));
    node_close(&node);
    fake_node_stop(&fake);
}

UNIT_MAIN("backup_host", UNIT_TEST(a_key_that_cannot_be_stored_is_reported))
