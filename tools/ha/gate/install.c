/* install.c: `holdfast gate install` puts the gate into the server's systemd unit, and `holdfast
 * gate uninstall` takes it out.
 *
 * Happy path of install: check that the cluster knows this particular server, and could open it if
 * it were offline. Create the gate's two accounts: one on the nodes, with a token (enrol.h), and
 * one on the server. On MySQL, load the barrier. Write the files (systemd.h), and start the guard.
 * The server is not restarted.
 *
 * Both commands need root throughout. So they switch to the server's user only for each step that
 * touches its files (AS_OWNER, and the functions of tools/common/client/file.h).
 *
 * Failure modes: a check fails: nothing was changed. A later step fails: the server can still
 * start, because the init file is written before the option that names it, and removed after it.
 * Both commands can be run again. */
#include "tools/ha/gate/gate.h"

#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/host_password.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/start.h"
#include "tools/ha/gate/systemd.h"
#include "tools/server/host/enrol.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_DISK_MAY_MISS_COMMITS \
    "the disk of %s may be missing commits, which only its gate can restore. Start the server if it is down, and first run: holdfast setting set durability=server"
#define MSG_BARRIER_HOLDS_COMMITS \
    "the barrier of %s holds commits that the cluster has not confirmed, so its guard has to stay; see holdfast status.\n" \
    "To let them return without the cluster: holdfast gate override --writable --accept-data-loss REASON"
/* clang-format on */

#define NOT_RUNNING "no server is running on %s. Start it first"

/* ---- checks ---- */

static bool install_check_root(struct run *r)
{
    return !geteuid() || r->options.dry_run ||
           run_fail(r, ERROR_needs_root, "this command changes files in /etc; run it as root");
}

static bool install_read_server(struct run *r, struct local_server *s)
{
    AS_OWNER(s->user);
    return local_server_read(r, s, false);
}

/* Debian's root needs no password on the socket, so that is tried before a password is asked for.
 */
static bool install_log_in(struct run *r, const struct local_server *s, struct server *session)
{
    if (!run_ok(r)) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    if (!local_server_connect(r, s, session)) {
        run_recover(r, attempt, nullptr);
        server_prepare_login_without_node(r, (struct server_list){nullptr, 0});
        local_server_connect(r, s, session);
    }
    char dir[PATH_MAX];
    if (!realpath(server_value(r, session, "SELECT @@GLOBAL.datadir"), dir) ||
        strcmp(dir, s->dir) != 0 ||
        strtoul(server_value(r, session, "SELECT @@GLOBAL.server_id"), nullptr, 10) !=
            s->server_id) {
        run_fail(r, ERROR_wrong_data_directory,
                 "the server at %s does not have the datadir %s and the server_id %" PRIu32
                 ". Name its configuration file with --server-config FILE",
                 session->name, s->dir, s->server_id);
    }
    return run_ok(r);
}

/* A crashed source starts offline, and stays so until the cluster has read its binlog. */
static bool install_check_cluster_account(struct run *r, struct server *session, const char *user)
{
    LOCAL_BUF(remedy, RUN_TEXT_MAX);
    read_only_check_cluster_login(r, session, user, "\n", &remedy);
    if (remedy.len) {
        run_fail(r, ERROR_missing_privilege,
                 "the cluster's account could not log in to an offline server. It needs:%s",
                 buf_cstr(&remedy));
    }
    return run_ok(r);
}

/* A gate on another cluster's server would report as our server with the same server_id. Its stop
 * would cause a switchover, and nobody would open it after a start. */
static bool install_check_server(struct run *r, const struct local_server *s, struct enrolment *e,
                                 struct server *session)
{
    e->holder = (struct token_request){.kind = TOKEN_FOR_GATE, .server_id = s->server_id};
    if (!enrol_ask(r, e) || !install_log_in(r, s, session)) {
        return false;
    }
    if (!session->dialect.can_be_managed) {
        return run_fail(
            r, ERROR_server_unsupported,
            "managed mode does not support a server that %s; use protected mode, which needs no gate",
            policy_managed_obstacle(&session->dialect, nullptr, nullptr).text);
    }
    /* A used-up token only repeats an installation, which has passed these checks. */
    return e->cluster.is_used_up ||
           (enrol_prove(r, session, e) &&
            install_check_cluster_account(r, session, e->cluster.source_user));
}

/* The gate and the guard run as the server's user. `mode`: as for access(2). */
static bool install_check_access(struct run *r, const struct local_server *s, const char *path,
                                 int mode)
{
    AS_OWNER(s->user);
    return !access(path, mode) ||
           run_fail(r, ERROR_file_error, "the owner of %s has no access to %s", s->dir, path);
}

/* ---- changes on the server ---- */

/* The gate's options load the plugin at later starts. A row in mysql.plugin would get into copies
 * of the data, on machines that may lack the library. */
static void install_load_plugin(struct run *r, const struct local_server *s, struct server *session)
{
    if (!run_ok(r) || s->dialect.preloads_barrier) {
        return;
    }
    LOCAL_STR(dir) = mem_str(server_value(r, session, "SELECT @@GLOBAL.plugin_dir"));
    barrier_provide_plugin(r, s, dir);
    struct attempt attempt = run_attempt(r);
    if (!barrier_plugin_is_loaded(r, session)) {
        server_change(r, session,
                      "INSTALL PLUGIN holdfast_barrier SONAME '" BARRIER_PLUGIN_FILE "'");
        server_change(r, session, "DELETE FROM mysql.plugin WHERE name = '" BARRIER_PLUGIN "'");
    }
    run_recover(r, attempt, "the server has no barrier until it restarts");
}

static void install_on_server(struct run *r, struct local_server *s, struct server *session)
{
    LOCAL_SECRET(statements, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    bool super = s->dialect.has_super_read_only &&
                 value_is_yes(server_value(r, session, "SELECT @@GLOBAL.super_read_only"));
    if (password_make(s->password)) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    start_put_account(s, s->password, &statements);
    start_put_account(s, "...", &shown);
    buf_u8(&statements, 0);
    buf_u8(&shown, 0);
    run_step(r, "Prepare the server for the gate");
    if (!server_change(r, session, "SET SESSION sql_log_bin = 0")) {
        return;
    }
    run_hold_signals(); /* a signal must not leave super_read_only off */
    r->must_finish = true;
    if (super) { /* read_only stays on */
        server_change(r, session, "SET GLOBAL super_read_only = OFF");
    }
    for (char *rest = (char *)statements.data, *rest_shown = (char *)shown.data; rest[0];) {
        server_change_secret(r, session, strsep(&rest, "\n"), strsep(&rest_shown, "\n"));
    }
    install_load_plugin(r, s, session);
    if (super) {
        struct cleanup cleanup = run_cleanup_begin(r);
        server_change(r, session, "SET GLOBAL super_read_only = ON");
        run_cleanup_end(r, &cleanup);
    }
}

/* ---- the commands ---- */

static void install_finish(struct run *r, const struct local_server *s, const char *unit)
{
    json_u64(&r->json, "server_id", s->server_id);
    json_str(&r->json, "unit", unit);
    json_str(&r->json, "credentials", s->credentials);
    if (r->options.dry_run) {
        return;
    }
    if (unit) {
        run_done(
            r, "%s now starts and stops through the gate. %s", unit,
            s->dialect.has_offline_mode
                ? "It need not be restarted."
                : "Restart it once while it is a replica, so that it loads its barrier, and the gate can lock clients out.");
    } else {
        run_done(
            r,
            "From now on, start the server like this:\nholdfast --defaults-file %s gate run -- mysqld ...",
            s->credentials);
    }
}

void gate_install_files(struct run *r, struct local_server *s, const struct token *token,
                        const char *dir)
{
    static struct enrolment e; /* r->node points into it */
    LOCAL_SERVER(session);
    char absolute[PATH_MAX];
    if (!install_read_server(r, s) || !local_server_locker(s)) {
        run_fail(r, ERROR_server_not_running, NOT_RUNNING, s->dir);
        return;
    }
    bool is_missing = r->options.dry_run && access(dir, F_OK);
    if (!r->options.dry_run) {
        (void)file_make_directory(dir, 0755, nullptr);
    }
    if (is_missing) {
        snprintf(absolute, sizeof absolute, "%s", dir);
    } else if (!file_resolve(dir, absolute)) {
        run_fail(r, ERROR_file_error, "cannot create %s: %s", dir, strerror(errno));
        return;
    }
    e.token = *token;
    e.owner = s->user;
    snprintf(e.dir, sizeof e.dir, "%.4000s/gate-%" PRIu32, absolute, s->server_id);
    snprintf(e.credentials, sizeof e.credentials, "%.4050s/gate.cnf", e.dir);
    memcpy(s->credentials, e.credentials, sizeof s->credentials);
    if (install_check_server(r, s, &e, &session) &&
        (is_missing || install_check_access(r, s, absolute, X_OK))) {
        enrol_finish(r, &e);
    }
    AS_OWNER(s->user);
    /* Otherwise the first gate would report a new data directory. */
    if (!r->options.dry_run && !local_server_is_remembered(s)) {
        local_server_remember(r, s);
    }
    install_finish(r, s, nullptr);
}

void gate_install(struct run *r, struct local_server *s, const struct token *token,
                  const char *unit)
{
    static struct enrolment e; /* r->node points into it */
    LOCAL_SERVER(session);
    LOCAL_PROCESS(p) = local_server_process(r, s);
    struct installation in = {};
    char program[PATH_MAX];
    if (!install_read_server(r, s) || p.fd < 0) {
        run_fail(r, ERROR_server_not_running, NOT_RUNNING, s->dir);
    }
    if (!run_ok(r) || !install_check_root(r) || !systemd_plan(r, s, p.pid, unit, &in)) {
        return;
    }
    LOCAL_STR(dir) = systemd_state_directory(&in);
    e.token = *token;
    e.owner = s->user;
    snprintf(e.dir, sizeof e.dir, "%s", dir);
    memcpy(e.credentials, in.credentials, sizeof e.credentials);
    memcpy(s->credentials, in.credentials, sizeof s->credentials);
    if (!install_check_server(r, s, &e, &session)) {
        return;
    }
    if (realpath("/proc/self/exe", program)) {
        install_check_access(r, s, program, X_OK);
    }
    if (run_ok(r) && !r->options.dry_run) {
        systemd_make_directory_of(in.credentials);
    }
    enrol_finish(r, &e);
    install_on_server(r, s, &session);
    run_say(r, "Add the gate to the server's unit:");
    /* This init file is only for a start by hand: systemd runs the gate, which writes its own. */
    run_say(r, "  write %s/" GATE_INIT_FILE, s->dir);
    if (!r->options.dry_run) {
        AS_OWNER(s->user);
        install_check_access(r, s, in.credentials, R_OK);
        start_write(r, s, (struct start){.mode = START_READABLE});
    }
    if (run_ok(r) && systemd_add_options(r, s, &in) && !systemd_add_units(r, s, &in)) {
        struct cleanup cleanup = run_cleanup_begin(r);
        systemd_remove_options(r, &in); /* without the gate, they would keep it read-only */
        run_cleanup_end(r, &cleanup);
    }
    server_config_become(r, s->user);
    run_change(r, "ALTER SERVER %" PRIu32 " GATE ON", s->server_id);
    install_finish(r, s, in.unit);
}

static bool uninstall_is_same_path(const char *given, const char *stored)
{
    char path[PATH_MAX];
    return !given || !strcmp(realpath(given, path) ? path : given, stored);
}

static void uninstall_tell_cluster(struct run *r, const struct installation *in)
{
    /* The credentials name a file and addresses. If they are missing, nothing of them is used. */
    struct owner owner;
    (void)owner_find(in->credentials, &owner, nullptr);
    AS_OWNER(owner);
    LOCAL_ASKER(a) = ask_begin(r, (uint32_t)strtoul(in->server_id, nullptr, 10));
    struct standing state;
    run_show(r, nullptr, "ALTER SERVER %s GATE OFF", in->server_id);
    if (run_ok(r) && !r->options.dry_run &&
        (!ask_state_of_any(&a, &state) || !ask_alter(&a, "GATE OFF"))) {
        report_warn(
            "cannot notify the cluster: %s\nIf it comes back: holdfast sql 'ALTER SERVER %s GATE OFF'",
            a.error, in->server_id);
    }
}

/* A server that still runs must be found even if its configuration is gone. */
static struct page *uninstall_find_barrier(struct run *r, const struct installation *in)
{
    static struct local_server s;
    struct local_options options = systemd_local_options(in);
    struct attempt attempt = run_attempt(r);
    local_server_find(r, &options, &s);
    if (run_recover(r, attempt, nullptr)) {
        snprintf(s.dir, sizeof s.dir, "%s", in->data_dir);
        (void)owner_find(s.dir, &s.user, nullptr);
        s.dialect.locks_aria_log = local_server_locker(&s) <= 0;
    }
    AS_OWNER(s.user);
    return barrier_attach(local_server_locker(&s));
}

/* No commit could return without the guard, so the barrier is disarmed first. The guard reports
 * that to the cluster, and still delivers the position for a group that is waiting. */
static bool uninstall_disarm(struct run *r, const struct installation *in, struct page *page)
{
    constexpr int HELD_MS = 1000;
    constexpr int PASS_S = 3;
    if (barrier_read(page).is_armed && barrier_read(page).held_ms < HELD_MS) {
        run_say(r, "  disarm the barrier");
        if (r->options.dry_run) {
            return true;
        }
        barrier_lift(page, false);
    }
    double deadline = clock_seconds() + PASS_S;
    while (barrier_read(page).is_holding && clock_seconds() < deadline) {
        clock_nap();
    }
    return !barrier_read(page).is_holding ||
           run_fail(r, ERROR_commits_wait, MSG_BARRIER_HOLDS_COMMITS, in->unit);
}

static void uninstall_remove(struct run *r, const struct installation *in)
{
    static const char *const files[] = {
        GATE_INIT_FILE,  GATE_LAST_FILE, GATE_MARKER_FILE, GATE_NEWS_FILE,  GATE_STRICT_FILE,
        GATE_CRASH_FILE, GATE_LEFT_FILE, GATE_LOCK_FILE,   GATE_ARMED_FILE, GATE_HOSTS_FILE};
    LOCAL_STR(mark) = server_config_path(in->data_dir, GATE_UNSYNCED_FILE, "");
    if (!access(mark, F_OK)) {
        run_fail(r, ERROR_needs_recovery, MSG_DISK_MAY_MISS_COMMITS, in->unit);
        return;
    }
    run_say(r, "Remove the gate from %s:", in->unit);
    LOCAL_PAGE(page) = uninstall_find_barrier(r, in);
    if (!uninstall_disarm(r, in, page)) {
        return;
    }
    systemd_remove_options(r, in);
    systemd_remove_units(r, in);
    if (barrier_read(page).is_armed && !r->options.dry_run) { /* by the guard's last order */
        barrier_lift(page, true);
    }
    uninstall_tell_cluster(r, in); /* only now: the guard would say GATE ON again */
    systemd_remove(r, in->credentials);
    LOCAL_STR(dir) = systemd_state_directory(in);
    LOCAL_STR(list) = mem_printf("%s/" ENROL_NODE_LIST, dir);
    LOCAL_STR(password) = mem_printf("%s/gate_%s" HOST_PASSWORD_ENDING, dir, in->server_id);
    systemd_remove(r, password);
    if (systemd_remove(r, list) && !r->options.dry_run) {
        (void)rmdir(dir);
    }
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        LOCAL_STR(path) = server_config_path(in->data_dir, files[i], "");
        systemd_remove(r, path);
    }
    run_say(
        r,
        "Two accounts remain, and their passwords are unknown: " GATE_LOCAL_USER
        "@localhost on the server, and gate_%s on the nodes. Before another install, run on a node: holdfast user drop gate_%s",
        in->server_id, in->server_id);
    json_str(&r->json, nullptr, in->unit);
}

void gate_uninstall(struct run *r, const struct local_options *options, const char *unit,
                    void (*use_credentials)(void *arg, const char *path), void *arg)
{
    LOCAL_STR(name) = unit ? systemd_unit_name(unit) : nullptr;
    struct installation in;
    size_t n = 0;
    glob_t found;
    systemd_find_drop_ins(&found);
    json_open(&r->json, "units", '[');
    for (size_t i = 0; i < found.gl_pathc && run_ok(r) && install_check_root(r); i++) {
        if (systemd_read_drop_in(r, found.gl_pathv[i], &in) && (!name || !strcmp(name, in.unit)) &&
            uninstall_is_same_path(options->data_dir, in.data_dir) &&
            (!in.server_config[0] ||
             uninstall_is_same_path(options->server_config, in.server_config))) {
            use_credentials(arg, in.credentials);
            uninstall_remove(r, &in);
            n++;
        }
    }
    json_close(&r->json, ']');
    globfree(&found);
    if (!n) {
        run_done(r, "No such gate is installed.");
    } else if (!r->options.dry_run) {
        run_done(
            r,
            "A running server keeps running. From its next start on, only its own configuration applies: a replica needs read_only there.");
    }
}
