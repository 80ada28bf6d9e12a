/* test_gate_syncs: the gate and the guard do not pass over a sync that has failed. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/cli_program.h"
#include "tests/unit/unit.h"
#include "tools/common/client/input.h"
#include "tools/ha/gate/rebuild.h"
#include "tools/ha/gate/recovery.h"
#include "tools/ha/gate/schema_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static struct local_server server;
static struct run r;
static const char *breaks_sync; /* each sync fails while this file exists */
static bool fork_fails;
static int errors; /* the real standard error */

/* These two replace the functions of the C library. */
int fsync(int)
{
    bool fails = !access(breaks_sync, F_OK);
    errno = EIO;
    return fails ? -1 : 0;
}

pid_t fork(void)
{
    errno = EAGAIN;
    return fork_fails ? -1 : _Fork();
}

/* Enters a new data directory, and redirects the standard error to a file in it. */
static void begin_test(const char *file_that_breaks_sync)
{
    static struct node node;
    server = (struct local_server){.user = {geteuid(), getegid()}, .server_id = 7};
    r = (struct run){.node = &node};
    breaks_sync = file_that_breaks_sync;
    snprintf(server.dir, sizeof server.dir, "%s/gate.XXXXXX", unit_tmpdir());
    UNIT_REQUIRE(mkdtemp(server.dir) && !chdir(server.dir));
    errors = dup(STDERR_FILENO);
    int file = creat("errors", 0600);
    dup2(file, STDERR_FILENO);
    close(file);
}

static void end_test(const char *error)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    dup2(errors, STDERR_FILENO);
    close(errors);
    buf_str(&text, run_ok(&r) ? "" : r.failure.text);
    cli_slurp(open("errors", O_RDONLY), &text);
    UNIT_TRUE(cli_has(&text, error));
}

static void a_recovery_fails_unless_the_old_binlog_is_durably_set_aside(void)
{
    LOCAL_STR(sample) = mem_printf("%s/tests/samples/mysql-9.7-in-use/mysql-bin.000004",
                                   unit_srcdir());
    LOCAL_BUF(binlog, 1 << 20);
    UNIT_REQUIRE(!input_read_path(sample, &binlog));
    begin_test("unsynced-b.000004");
    struct unsynced mark = {.stage = UNSYNCED_RELAXED};
    snprintf(mark.binlog, sizeof mark.binlog, "%.1000s/b.000004", server.dir);
    UNIT_TRUE(local_server_write(&r, &server, mark.binlog, &binlog) &&
              unsynced_write(&r, &server, &mark));
    UNIT_TRUE(!recovery_prepare(&r, &server));
    end_test("cannot sync the directory of");
}

static void a_rebuild_warns_if_its_result_is_not_recorded(void)
{
    begin_test(REBUILD_RECORD);
    close(creat(REBUILD_REQUEST, 0600));
    run_fail(&r, ERROR_rebuild_refused, "refused");
    rebuild_serve_request(&r, &server, server.dir);
    end_test("cannot record the result of the rebuild: Input/output error");
}

static void a_schema_is_synced_after_a_failed_start_and_a_failed_sync_is_reported(void)
{
    struct schema_sync w = {.since = 1};
    begin_test("shop");
    UNIT_TRUE(!mkdir("shop", 0700) && !close(creat("shop/db.opt", 0600)));
    fork_fails = true;
    schema_sync_follow(&w, &server);
    UNIT_TRUE(!w.pid && w.since == 1);
    fork_fails = false;
    w.look_at = 0;
    schema_sync_follow(&w, &server);
    UNIT_TRUE(w.pid && waitpid(w.pid, nullptr, 0) == w.pid);
    end_test("shop/db.opt: Input/output error");
}

UNIT_MAIN("gate_syncs", UNIT_TEST(a_recovery_fails_unless_the_old_binlog_is_durably_set_aside),
          UNIT_TEST(a_rebuild_warns_if_its_result_is_not_recorded),
          UNIT_TEST(a_schema_is_synced_after_a_failed_start_and_a_failed_sync_is_reported))
