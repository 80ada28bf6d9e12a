/* install.c: `holdfast server install` puts the gate into the server's systemd unit, and `holdfast
 * server uninstall` takes it out.
 *
 * Happy path of install: check that the cluster could open a closed server. Create the gate's two
 * accounts, one on the server and one on the nodes. Write the files (systemd.h), and start the
 * guard. The server is not restarted.
 *
 * Failure modes: a check fails: nothing was changed. A later step fails: the server can still
 * start, because the init file is written before the option that names it, and removed after it.
 * Both commands can be run again. */
#include "tools/gate/gate.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/gate/ask.h"
#include "tools/gate/start.h"
#include "tools/gate/systemd.h"
#include "tools/ops/read_only.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- checks ---- */

static bool install_check_root(struct run *r)
{
    return !geteuid() || r->options.dry_run ||
           run_fail(r, "this command changes files in /etc; run it as root");
}

static bool install_check_nodes(struct run *r)
{
    if (r->node->addrs[0].is_path) {
        return run_fail_usage(
            r,
            "name all nodes, as this machine reaches them, and an administrator's account there: -h HOST,HOST,HOST -u USER -p");
    }
    if (run_read_status(r) && !run_status_is_yes(r, STATUS_failover_account)) {
        run_fail(
            r,
            "the cluster has no account for failovers, so nobody would open the server after a start. Run first: holdfast source prepare");
    }
    if (run_ok(r) && r->node->naddrs < strtoul(run_status(r, STATUS_voters), NULL, 10)) {
        report_warn("-h names fewer nodes than the cluster has; the gate asks only these");
    }
    return run_ok(r);
}

/* Debian's root needs no password on the socket, so that is tried before a password is asked for.
 */
static bool install_log_in(struct run *r, const struct local_server *s, struct server *session)
{
    if (!run_ok(r)) {
        return false;
    }
    if (!local_server_connect(r, s, session)) {
        run_recover(r, NULL);
        server_prepare_login(r, (struct server_list){NULL, 0});
        local_server_connect(r, s, session);
    }
    char dir[PATH_MAX];
    if (!realpath(server_value(r, session, "SELECT @@GLOBAL.datadir"), dir) ||
        strcmp(dir, s->dir) != 0 ||
        strtoul(server_value(r, session, "SELECT @@GLOBAL.server_id"), NULL, 10) != s->server_id) {
        run_fail(r,
                 "the server at %s does not have the datadir %s and the server_id %" PRIu32
                 ". Name its configuration file with --server-config FILE",
                 session->name, s->dir, s->server_id);
    }
    return run_ok(r);
}

/* A crashed source starts closed, and the cluster has to read its binlog before it is opened. */
static bool install_check_cluster_account(struct run *r, struct server *session)
{
    LOCAL_BUF(remedy, RUN_TEXT_MAX);
    read_only_check_cluster_login(r, session, "\n", &remedy);
    if (remedy.len) {
        run_fail(r,
                 "the cluster's account could not log in to a closed server. Run on the source:%s",
                 buf_cstr(&remedy));
    }
    return run_ok(r);
}

/* The guard runs as the server's user, and so may the gate. `mode`: as for access(2). */
static bool install_check_access(struct run *r, const struct local_server *s, const char *path,
                                 int mode)
{
    if (!run_ok(r) || geteuid()) {
        return run_ok(r);
    }
    /* access(2) judges by the real ids; the effective ones stay those of root */
    uid_t uid = getuid();
    gid_t gid = getgid();
    bool usable = !setresgid(s->gid, (gid_t)-1, (gid_t)-1) &&
                  !setresuid(s->uid, (uid_t)-1, (uid_t)-1) && !access(path, mode);
    CHECK(!setresuid(uid, (uid_t)-1, (uid_t)-1) && !setresgid(gid, (gid_t)-1, (gid_t)-1));
    return usable || run_fail(r, "the owner of %s has no access to %s", s->dir, path);
}

/* ---- the accounts ---- */

static void install_local_account(struct run *r, struct local_server *s, struct server *session)
{
    LOCAL_SECRET(statements, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    bool super = s->kind != LOCAL_MARIADB &&
                 value_is_yes(server_value(r, session, "SELECT @@GLOBAL.super_read_only"));
    if (password_make(s->password)) {
        run_fail(r, "cannot make a password: no random numbers are available");
    }
    start_put_account(s, s->password, &statements);
    start_put_account(s, "...", &shown);
    buf_u8(&statements, 0);
    buf_u8(&shown, 0);
    run_say(r, "Create the gate's account on the server:");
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
    if (super) {
        struct failure failure = r->failure;
        run_recover(r, NULL);
        server_change(r, session, "SET GLOBAL super_read_only = ON");
        r->failure = failure.outcome ? failure : r->failure;
    }
}

static void install_node_account(struct run *r, const struct local_server *s, const char *password)
{
    static const char *const verbs[] = {"CREATE USER IF NOT EXISTS", "ALTER USER"};
    run_say(r, "Create the gate's account on the nodes:");
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        LOCAL_SECRET(sql, RUN_TEXT_MAX);
        LOCAL_STR(shown) = mem_printf("%s 'gate_%" PRIu32 "' IDENTIFIED BY '...'", verbs[i],
                                      s->server_id);
        buf_printf(&sql, "%s 'gate_%" PRIu32 "' IDENTIFIED BY '%s'", verbs[i], s->server_id,
                   password);
        run_change_secret(r, buf_cstr(&sql), shown);
    }
    run_change(r, "GRANT SERVER_GATE ON *.* TO 'gate_%" PRIu32 "'", s->server_id);
}

/* The gate reaches the nodes as this command does. `ca`: "" if there is none. */
static void install_credentials(struct run *r, const struct local_server *s, const char *ca)
{
    const struct node *node = r->node;
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    char password[64] = "", address[SERVER_NAME_SIZE];
    if (password_make(password)) {
        run_fail(r, "cannot make a password: no random numbers are available");
    }
    install_node_account(r, s, password);
    buf_str(&text, "# Written by holdfast server install.\n[client]\nhost = ");
    for (size_t i = 0; i < node->naddrs; i++) {
        env_addr_format(&node->addrs[i], address, sizeof address);
        buf_printf(&text, "%s%s", i ? "," : "", address);
    }
    buf_printf(&text, "\nuser = gate_%" PRIu32 "\npassword = %s\nssl-mode = %s\n", s->server_id,
               password, tls_mode_name(tls_choice_mode(&node->tls)));
    if (ca[0]) {
        buf_printf(&text, "ssl-ca = %s\n", ca);
    }
    explicit_bzero(password, sizeof password);
    run_say(r, "Put the gate into the server's unit:");
    systemd_write(r, s->credentials, &text, s);
}

/* ---- the commands ---- */

void gate_install(struct run *r, struct local_server *s, const char *unit)
{
    LOCAL_SERVER(session);
    LOCAL_PROCESS(p) = local_server_process(r, s);
    struct installation in = {0};
    char ca[PATH_MAX] = "", program[PATH_MAX];
    if (p.fd < 0) {
        run_fail(r, "no server is running on %s. Start it first", s->dir);
    }
    if (!run_ok(r) || !install_check_root(r) || !install_check_nodes(r) ||
        !install_log_in(r, s, &session) || !install_check_cluster_account(r, &session) ||
        !systemd_plan(r, s, p.pid, unit, &in)) {
        return;
    }
    if (r->node->tls.ca && realpath(r->node->tls.ca, ca)) {
        install_check_access(r, s, ca, R_OK);
    }
    if (realpath("/proc/self/exe", program)) {
        install_check_access(r, s, program, X_OK);
    }
    snprintf(s->credentials, sizeof s->credentials, "%s", in.credentials);
    install_local_account(r, s, &session);
    install_credentials(r, s, ca);
    /* This init file is only for a start by hand: systemd runs the gate, which writes its own. */
    run_say(r, "  write %s/" GATE_INIT_FILE, s->dir);
    if (!r->options.dry_run) {
        install_check_access(r, s, in.credentials, R_OK);
        start_write(r, s, (struct start){START_READABLE, false});
    }
    if (run_ok(r) && systemd_add_options(r, s, &in) && !systemd_add_units(r, s, &in)) {
        struct failure failure = r->failure;
        run_recover(r, NULL);
        systemd_remove_options(r, &in); /* without the gate, they would keep it read-only */
        r->failure = failure;
    }
    run_change(r, "ALTER SERVER %" PRIu32 " GATE ON", s->server_id);
    json_u64(&r->json, "server_id", s->server_id);
    json_str(&r->json, "unit", in.unit);
    if (r->options.dry_run) {
        run_done(r, "Nothing was changed.");
    } else {
        run_done(r, "%s now starts and stops through the gate. It need not be restarted.", in.unit);
    }
}

static bool uninstall_is_same_path(const char *given, const char *stored)
{
    char path[PATH_MAX];
    return !given || !strcmp(realpath(given, path) ? path : given, stored);
}

static void uninstall_tell_cluster(struct run *r, const struct installation *in)
{
    LOCAL_ASKER(a, r, (uint32_t)strtoul(in->server_id, NULL, 10));
    struct standing state;
    run_show(r, NULL, "ALTER SERVER %s GATE OFF", in->server_id);
    if (run_ok(r) && !r->options.dry_run &&
        (!ask_state_of_any(&a, &state) || !ask_alter(&a, "GATE OFF"))) {
        report_warn(
            "cannot tell the cluster: %s\nIf it comes back: holdfast sql 'ALTER SERVER %s GATE OFF'",
            a.error, in->server_id);
    }
}

static void uninstall_remove(struct run *r, const struct installation *in)
{
    static const char *const files[] = {GATE_INIT_FILE, GATE_LAST_FILE, GATE_MARKER_FILE,
                                        GATE_NEWS_FILE};
    run_say(r, "Take the gate out of %s:", in->unit);
    systemd_remove_options(r, in);
    systemd_remove_units(r, in);
    uninstall_tell_cluster(r, in); /* only now: the guard would say GATE ON again */
    systemd_remove(r, in->credentials);
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        LOCAL_STR(path) = server_config_path(in->data_dir, files[i], "");
        systemd_remove(r, path);
    }
    run_say(r,
            "Two accounts remain, and nobody knows their passwords: " GATE_LOCAL_USER
            "@localhost on the server, and gate_%s on the nodes.",
            in->server_id);
    json_str(&r->json, NULL, in->unit);
}

void gate_uninstall(struct run *r, const struct local_options *options, const char *unit,
                    void (*use_credentials)(void *arg, const char *path), void *arg)
{
    LOCAL_STR(name) = unit ? systemd_unit_name(unit) : NULL;
    struct installation in;
    size_t n = 0;
    glob_t found = {0};
    (void)glob(SYSTEMD_DIR "/*.service.d/" SYSTEMD_DROP_IN, 0, NULL, &found);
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
    } else if (r->options.dry_run) {
        run_done(r, "Nothing was changed.");
    } else {
        run_done(
            r,
            "A running server stays as it is. From its next start on, only its own configuration counts: a replica needs read_only there.");
    }
}
