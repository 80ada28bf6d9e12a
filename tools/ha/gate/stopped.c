/* stopped.c: `holdfast gate options` restricts a server that is started outside its systemd unit.
 *
 * Package scripts start mysqld directly during an upgrade, with an init file of their own. Debian's
 * runs ALTER USER there, and waits for the server to exit. So when the unit has stopped, the gate's
 * option file gets a further section, which the unit removes again before its next start:
 *
 *     after a clean shutdown   no network, no replication, and on MySQL no binlog, so that the
 *                              script's statements need no ACK and become no errant transaction
 *     after a crash            the server cannot start, because its recovery would commit
 *                              transactions that the gate may have to remove. Without the binlog,
 *                              recovery would roll back acknowledged ones instead.
 *
 * Failure mode: after a power cut the section is missing until the unit has stopped again. A direct
 * start then repeats the gate's last decision. */
#include "tools/ha/gate/gate.h"

#include "tools/common/client/file.h"
#include "tools/ha/gate/start.h"
#include "tools/ha/gate/systemd.h"
#include "tools/server/host/unsynced.h"

#include <errno.h>
#include <string.h>
#include <sys/wait.h>

enum { TEXT_MAX = 1 << 20 }; /* bytes of the option file */

#define SECTION "# The rest applies only while the service is stopped.\n"
/* The server's log shows this path. The option must not fail mysqld --help, which some units run
 * before the gate. */
#define CANNOT_START "log-bin-index=/nonexistent/after-a-crash-start-this-server-with-systemctl\n"

/* Runs as the server's user, whose files it reads. Also replaces the init file, so that a start
 * which does not bring its own leaves the server offline, and read-only for administrators too. */
static bool stopped_prepare_clean_start(struct run *r, struct local_server *s)
{
    struct attempt attempt = run_attempt(r);
    bool is_clean = local_server_enter(r, s, true) && !local_server_locker(s) &&
                    !unsynced_read(s).stage && !local_binlog_has_crashed(s) &&
                    start_write(r, s, (struct start){.mode = START_CLOSED});
    run_recover(r, attempt, "the server can be started only through its unit");
    return is_clean;
}

static const char *stopped_choose_options(struct run *r, struct local_server *s)
{
    int status = 1;
    pid_t child = fork();
    if (!child) {
        _exit(!stopped_prepare_clean_start(r, s));
    }
    bool is_clean = child > 0 && waitpid(child, &status, 0) == child && !status;
    return is_clean ? s->dialect.outside_start_options : CANNOT_START;
}

void gate_set_options(struct run *r, struct local_server *s, const char *unit)
{
    struct installation in;
    LOCAL_BUF(old, TEXT_MAX);
    LOCAL_BUF(new, TEXT_MAX);
    if (!systemd_read_unit(r, unit, &in)) {
        return;
    }
    if (!file_read_config(in.option_file, &old, NULL)) {
        run_fail(r, ERROR_file_error, "cannot read %s: %s", in.option_file, strerror(errno));
        return;
    }
    const char *text = buf_cstr(&old), *section = strstr(text, SECTION);
    buf_bytes(&new, text, section ? (size_t)(section - text) : old.len);
    if (s) {
        buf_printf(&new, SECTION "%s", stopped_choose_options(r, s));
    }
    if (s || section) {
        local_file_write(r, in.option_file, &new, 0, 0, 0644);
    }
}
