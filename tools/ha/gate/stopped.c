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
 * The same command gives MariaDB its barrier before a start, and renews the gates' files after an
 * upgrade of Holdfast.
 *
 * Failure mode: after a power cut the section is missing until the unit has stopped again. A direct
 * start then repeats the gate's last decision. */
#include "tools/ha/gate/gate.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/start.h"
#include "tools/ha/gate/systemd.h"
#include "tools/server/host/unsynced.h"

#include <errno.h>
#include <string.h>

constexpr int TEXT_MAX = 1 << 20; /* bytes of the option file */

#define SECTION "# The rest applies only while the service is stopped.\n"
/* The server's log shows this path. The option must not fail mysqld --help, which some units run
 * before the gate. */
#define CANNOT_START "log-bin-index=/nonexistent/after-a-crash-start-this-server-with-systemctl\n"

struct stopped_server {
    struct run *r;
    struct local_server *s;
};

/* Runs as the server's user, whose files it reads. Also replaces the init file, so that a start
 * which does not bring its own leaves the server offline, and read-only for administrators too. */
static int stopped_prepare_clean_start(void *arg)
{
    const struct stopped_server *stopped = arg;
    struct run *r = stopped->r;
    struct local_server *s = stopped->s;
    struct attempt attempt = run_attempt(r);
    bool is_clean = local_server_enter(r, s, true) && !local_server_locker(s) &&
                    !unsynced_read(s).stage && !local_binlog_has_crashed(s);
    s->arms_barrier = false; /* a package script must not wait for the cluster */
    is_clean = is_clean && start_write(r, s, (struct start){.mode = START_CLOSED});
    run_recover(r, attempt, "the server can be started only through its unit");
    return !is_clean;
}

static const char *stopped_choose_options(struct run *r, struct local_server *s)
{
    struct errmsg em;
    int rv = process_run(&(struct process_options){.function = stopped_prepare_clean_start,
                                                   .arg = &(struct stopped_server){r, s}},
                         &em);
    if (rv == E_AGAIN) {
        report_warn("the server can be started only through its unit: %s", em.text);
    }
    return rv ? CANNOT_START : s->dialect.outside_start_options;
}

/* Returns the offset of SECTION in the option file, or the size of that file. */
static size_t stopped_read_options(struct run *r, const struct installation *in, struct buf *text)
{
    if (!file_read_config(in->option_file, text, nullptr)) {
        run_fail(r, ERROR_file_error, "cannot read %s: %s", in->option_file, strerror(errno));
    }
    const char *all = buf_cstr(text), *section = strstr(all, SECTION);
    return section ? (size_t)(section - all) : text->len;
}

/* A line Environment= in the drop-in would replace the operator's LD_PRELOAD, which often names an
 * allocator. This process has that value, because it runs in the server's unit. */
static void stopped_write_preload(struct run *r, const struct installation *in)
{
    LOCAL_STR(path) = systemd_preload_path(in);
    LOCAL_STR(list) = barrier_preload_list();
    LOCAL_BUF(line, TEXT_MAX);
    buf_printf(&line, "LD_PRELOAD=%s\n", list);
    local_file_write(r, path, &line, 0, 0, 0644);
}

void gate_set_options(struct run *r, struct local_server *s, const char *unit)
{
    struct installation in;
    LOCAL_BUF(old, TEXT_MAX);
    LOCAL_BUF(new, TEXT_MAX);
    if (!systemd_read_unit(r, unit, &in)) {
        return;
    }
    size_t kept = stopped_read_options(r, &in, &old);
    buf_bytes(&new, buf_cstr(&old), kept);
    if (s && run_ok(r)) {
        LOCAL_STR(preload) = systemd_preload_path(&in);
        (void)unlink(preload); /* it would hide a change of the operator's value */
        buf_printf(&new, SECTION "%s", stopped_choose_options(r, s));
    }
    if (s || kept < old.len) {
        local_file_write(r, in.option_file, &new, 0, 0, 0644);
    }
    if (!s) {
        stopped_write_preload(r, &in);
    }
}

static void stopped_renew_gate(struct run *r, const struct installation *in)
{
    static struct local_server s;
    struct local_options options = systemd_local_options(in);
    LOCAL_BUF(old, TEXT_MAX);
    LOCAL_BUF(new, TEXT_MAX);
    size_t section = stopped_read_options(r, in, &old);
    if (!run_ok(r) || !local_server_find(r, &options, &s)) {
        return;
    }
    barrier_provide_plugin(r, &s, s.config.plugin_dir);
    systemd_put_options(&s, &new);
    buf_str(&new, buf_cstr(&old) + section);
    if (local_file_write(r, in->option_file, &new, 0, 0, 0644)) {
        systemd_add_units(r, &s, in);
    }
}

void gate_renew_all(struct run *r)
{
    struct installation in;
    glob_t found;
    systemd_find_drop_ins(&found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct attempt attempt = run_attempt(r);
        if (systemd_read_drop_in(r, found.gl_pathv[i], &in)) {
            run_say(r, "Renew the gate of %s:", in.unit);
            stopped_renew_gate(r, &in);
        }
        run_recover(r, attempt,
                    "that gate keeps its files; to renew them, run holdfast gate install");
    }
    globfree(&found);
}
