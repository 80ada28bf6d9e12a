/* cmd_procedures.c: the commands that run a procedure. Each checks its
 * arguments, and gives the procedure its options.
 *
 * A node that starts such a command (node/failover/jobs.c) learns from the exit status whether it
 * has succeeded. With --result-fd it also gets one line to show in its status: the error, or the
 * final message. So it never has to search the output for that. */
#include "tools/cli/commands.h"

#include "tools/ha/gate/rebuild.h"
#include "tools/ha/replica/add_checks.h"
#include "tools/rows/verify/results.h"
#include "tools/backup/create/rotate_key.h"
#include "tools/setup/rotate.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct run procedure; /* a process runs only one */

struct run *procedure_begin(struct cli *cli)
{
    cli->options.run.json = cli->json;
    run_begin(&procedure, &cli->node, &cli->options.run);
    return &procedure;
}

static void procedure_tell_node(const struct cli *cli, const char *result)
{
    if (cli->options.result_fd) {
        (void)dprintf((int)cli->options.result_fd, "%.*s\n", (int)strcspn(result, "\n"), result);
    }
}

int procedure_end(struct cli *cli, struct run *r)
{
    procedure_tell_node(cli, run_ok(r) ? r->summary : r->failure.text);
    return run_end(r, &cli->out);
}

bool procedure_abort(const struct cli *cli, const char *message)
{
    procedure_tell_node(cli, message);
    return run_abort(&procedure);
}

static struct server_list procedure_servers(const struct cli *cli)
{
    return (struct server_list){cli->words, cli->nwords};
}

static void procedure_take_candidates(const struct cli *cli, struct candidate_options *options)
{
    options->named = procedure_servers(cli);
    options->best = cli->nwords != 1;
}

[[nodiscard]] int cmd_source_protect(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.protect.address = cli->words[0];
    protect_source(r, &cli->options.protect);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_release(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    release_source(r, cli->nwords ? cli->words[0] : nullptr);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_stop(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    stop_following(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_server_clear(struct cli *cli)
{
    unsigned long server_id = 0;
    if (strcmp(cli->words[0], "0") != 0 &&
        input_read_number(cli->words[0], UINT32_MAX, &server_id)) {
        return report_usage("server clear: invalid server_id '%s'; holdfast server list shows them",
                            cli->words[0]);
    }
    struct run *r = procedure_begin(cli);
    clear_marks(r, (uint32_t)server_id);
    return procedure_end(cli, r);
}

[[nodiscard]] static int procedure_drill(struct cli *cli)
{
    const struct run_options *o = &cli->options.run;
    if (cli->nwords || o->user || o->password_file || o->via || o->wait || o->waive ||
        o->loss_reason || cli->options.switchover.allow_errant || cli->options.switchover.kills) {
        return report_usage(
            "switchover --drill: the leader chooses the candidate and uses its own account, so only --dry-run and --yes apply");
    }
    struct run *r = procedure_begin(cli);
    drill_failover(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_switchover(struct cli *cli)
{
    if (cli->options.drill) {
        return procedure_drill(cli);
    }
    struct run *r = procedure_begin(cli);
    const struct run_options *o = &cli->options.run;
    struct candidate_options *options = &cli->options.switchover;
    procedure_take_candidates(cli, options);
    if (o->user || o->password_file || getenv("HOLDFAST_DB_PASSWORD") ||
        (run_connect(r) && run_mode(r) != MODE_MANAGED)) {
        switchover_run(r, options);
    } else if (cli->nwords > 1 || o->via || o->waive || o->loss_reason || options->allow_errant) {
        run_fail_usage(
            r,
            "switchover: give --db-user with several hosts, --via, --waive, --allow-errant or --accept-data-loss");
    } else {
        switchover_by_leader(r, options);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_failover(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    procedure_take_candidates(cli, &cli->options.failover.candidate);
    failover_run(r, &cli->options.failover);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_resume(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    resume_change(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_manage(struct cli *cli)
{
    if (cli->options.manage.automatic && cli->options.manage.manual) {
        return report_usage("source manage: --auto and --manual are mutually exclusive");
    }
    struct run *r = procedure_begin(cli);
    cli->options.manage.named = procedure_servers(cli);
    manage_source(r, &cli->options.manage);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_unmanage(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    unmanage_source(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_set(struct cli *cli)
{
    struct manage_options *options = &cli->options.manage;
    if (options->candidate && options->no_candidate) {
        return report_usage("replica set: --candidate and --no-candidate are mutually exclusive");
    }
    if (!options->candidate && !options->no_candidate && !options->has_priority) {
        return report_usage("replica set: give --candidate, --no-candidate or --priority");
    }
    struct run *r = procedure_begin(cli);
    options->named = procedure_servers(cli);
    set_candidates(r, options);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_remove(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    remove_candidates(r, procedure_servers(cli));
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_repair(struct cli *cli)
{
    static const char *const names[] = {[ACCOUNT_KEEP] = "keep",
                                        [ACCOUNT_CREATE] = "create",
                                        [ACCOUNT_EXISTING] = "existing",
                                        [ACCOUNT_REMOVE] = "remove"};
    const char *account = cli->options.account ? cli->options.account : names[ACCOUNT_KEEP];
    int choice = state_name_find(names, sizeof names / sizeof *names, account);
    if (choice < 0) {
        return report_usage("source repair: --account must be create, existing or remove");
    }
    struct run *r = procedure_begin(cli);
    repair_source(r, (enum account_choice)choice);
    return procedure_end(cli, r);
}

/* The secret comes first, because a holder of the old one could join the cluster and read the new
 * passwords. The archive's key comes last, because a backup host's old password would reveal it. */
[[nodiscard]] int cmd_rotate_all(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    const char *new_key_file = cli->nwords ? cli->words[0] : nullptr;
    if (run_connect(r) && rotate_key_check_wish(r, new_key_file) &&
        server_prepare_login(r, (struct server_list){.n = 0}) && rotate_announce_all(r)) {
        rotate_secret(r);
        rotate_accounts(r);
        rotate_certificates(r);
    }
    if (run_ok(r) && !r->options.dry_run) {
        rotate_await_hosts(r);
    }
    if (run_ok(r) && new_key_file) {
        rotate_archive_key(r, nullptr, new_key_file);
    } else {
        json_str(&r->json, "key_id", nullptr);
        json_str(&r->json, "key_file", nullptr);
    }
    if (run_ok(r) && !r->options.dry_run) {
        rotate_name_the_rest(r);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_rotate_secret(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    rotate_secret(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_rotate_certificates(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    rotate_certificates(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_rotate_accounts(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    server_prepare_login(r, (struct server_list){.n = 0});
    rotate_accounts(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_source_reopen(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    reopen_source(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_watch(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    watch_replicas(r);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_move(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.move.named = procedure_servers(cli);
    if (cli->options.move.to_source && r->options.via) {
        run_fail_usage(r,
                       "replica move: --via names a node, so it cannot be given with --to-source");
    }
    move_replicas(r, &cli->options.move);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_add(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.add.address = cli->words[0];
    cli->options.add.local = cli->options.gate.server;
    cli->options.add.host_dir = cli->dir;
    add_replica(r, &cli->options.add);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_verify_replicas(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.compare.named = procedure_servers(cli);
    bool is_equal = verify_replicas(r, &cli->options.compare);
    int rv = procedure_end(cli, r);
    cli->keep_output = !rv;
    return rv || is_equal ? rv : OUTCOME_FAILED;
}

[[nodiscard]] int cmd_replica_waive(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    results_waive(r, cli->words[0], cli->options.compare.tables);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_rewind(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    if (cli->options.rewind.data_dir) {
        rewind_server(r, &cli->options.rewind);
    } else {
        run_fail_usage(
            r, "gate rewind: name the database server's data directory with --data-dir DIR");
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_rejoin(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.rejoin.named = procedure_servers(cli);
    cli->options.rejoin.explain_rebuild = r->options.unattended ? nullptr : add_explain_rebuild;
    rejoin_server(r, &cli->options.rejoin);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_replica_fill(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    fill_gtids(r, procedure_servers(cli));
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_restore(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    struct restore_options *o = &cli->options.restore;
    o->address = cli->nwords ? cli->words[0] : nullptr;
    if (!o->address) {
        cli_use_backup_host_to_restore(cli);
    }
    o->from = cli->options.archive.access;
    o->cluster = cli->options.archive.cluster;
    if (o->tables || o->as || o->output) {
        restore_tables(r, o);
    } else if (!o->address == !o->into) {
        run_fail_usage(r, "restore: give either --into DIR or HOST, or --table");
    } else if (o->into) {
        restore_into(r, o);
    } else {
        restore_server(r, o);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_compensate(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    compensate_servers(r, procedure_servers(cli));
    return procedure_end(cli, r);
}

/* ---- on the machine of a database server ---- */

/* Returns NULL after a failure. */
static struct local_server *procedure_find_server(struct cli *cli, struct run *r)
{
    static struct local_server server;
    cli->options.gate.server.credentials = cli->defaults_file;
    return local_server_find(r, &cli->options.gate.server, &server) ? &server : nullptr;
}

/* The same for the commands that follow a gate. They continue as the server's user. */
static struct local_server *procedure_enter_server(struct cli *cli, struct run *r)
{
    struct local_server *s = procedure_find_server(cli, r);
    return s && local_server_enter(r, s, true) ? s : nullptr;
}

/* The output of these commands is a log, in which the statements belong. */
static struct run *procedure_begin_service(struct cli *cli)
{
    cli->options.run.verbose = true;
    return procedure_begin(cli);
}

[[nodiscard]] int cmd_gate_run(struct cli *cli)
{
    struct run *r = procedure_begin_service(cli);
    struct local_server *s = procedure_find_server(cli, r);
    if (s && s->options.command) {
        gate_wrap(r, s, cli->options.gate.backup_dir);
    } else if (s && local_server_enter(r, s, false)) {
        gate_pass(r, s);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_rebuild(struct cli *cli)
{
    struct run *r = procedure_begin_service(cli);
    struct local_server *s = procedure_find_server(cli, r);
    if (s) {
        rebuild_serve_request(r, s, cli->dir);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_guard(struct cli *cli)
{
    struct run *r = procedure_begin_service(cli);
    struct local_server *s = procedure_enter_server(cli, r);
    if (s) {
        gate_guard(r, s, -1);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_leave(struct cli *cli)
{
    struct run *r = procedure_begin_service(cli);
    struct local_server *s = procedure_enter_server(cli, r);
    if (s) {
        gate_leave(r, s);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_options(struct cli *cli)
{
    bool has_stopped = !strcmp(cli->words[0], "stopped");
    bool is_upgraded = !strcmp(cli->words[0], "upgraded");
    if (!is_upgraded &&
        (!cli->options.gate.unit || (!has_stopped && strcmp(cli->words[0], "starting") != 0))) {
        return report_usage("gate options: give upgraded, or give starting or stopped, and --unit");
    }
    struct run *r = procedure_begin(cli);
    if (is_upgraded) {
        gate_renew_all(r);
    } else {
        gate_set_options(r, has_stopped ? procedure_find_server(cli, r) : nullptr,
                         cli->options.gate.unit);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_override(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    struct local_server *s = procedure_enter_server(cli, r);
    if (s && s->credentials[0] && cli->options.gate.writable) {
        args_use_file(cli, s->credentials);
    }
    if (s) {
        gate_override(r, s, cli->options.gate.writable);
    }
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_gate_install(struct cli *cli)
{
    struct token token;
    if (cli->dir && cli->options.gate.unit) {
        return report_usage(
            "gate install: --dir is for a machine without systemd, so it excludes --unit");
    }
    int rv = token_read(cli->nwords ? cli->words[0] : nullptr, &token);
    if (rv) {
        return rv;
    }
    struct run *r = procedure_begin(cli);
    struct local_server *s = procedure_find_server(cli, r);
    if (s && cli->dir) {
        gate_install_files(r, s, &token, cli->dir);
    } else if (s) {
        gate_install(r, s, &token, cli->options.gate.unit);
    }
    return procedure_end(cli, r);
}

static void procedure_use_credentials(void *cli, const char *path)
{
    args_use_file(cli, path);
}

[[nodiscard]] int cmd_gate_uninstall(struct cli *cli)
{
    if (cli->dir) {
        return report_usage(
            "gate uninstall: without systemd, take holdfast gate run out of the command that starts the server, and restart it while the nodes run");
    }
    struct run *r = procedure_begin(cli);
    gate_uninstall(r, &cli->options.gate.server, cli->options.gate.unit, procedure_use_credentials,
                   cli);
    return procedure_end(cli, r);
}
