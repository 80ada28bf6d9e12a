/* release.c: `holdfast source release` and `holdfast source stop`: the cluster stops following its
 * source.
 *
 * Happy path of release: switch off semi-sync on the source, so that no commit waits there. Then
 * stop following. Without HOST and --target-user the cluster does the first step with its own
 * account, on a connection that is already logged in. On a source whose commits are stuck, a new
 * login might hang.
 *
 * Failure modes:
 * - Semi-sync cannot be switched off. Then the cluster continues to follow, because commits on the
 *   source would wait forever otherwise.
 * - The cluster has no leader. With HOST or --target-user semi-sync is switched off all the same,
 *   so that commits go on. The cluster still follows the source when it has a leader again. */
#include "tools/ops/server.h"

#include <stdio.h>
#include <string.h>

/* Warns about the connected replicas. They stay connected and look up to date, while the source
 * continues without them. */
static void release_name_replicas(struct steps *s)
{
    enum { NAMES_SIZE = 4096 };
    LOCAL_RESULT(r);
    LOCAL_BUF(names, NAMES_SIZE);
    unsigned n = 0;
    (void)cli_try(s->cli, "SHOW CLUSTER REPLICAS", &r, NULL);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *address = rows_cell(&r, i, "Address");
        /* the port from which the replica connects; left out, because nobody can log in there */
        const char *port = strrchr(address, ':');
        if (port && !strcmp(rows_cell(&r, i, "State"), "connected")) {
            buf_printf(&names, "%s%.*s (server_id %s)", n++ ? ", " : "", (int)(port - address),
                       address, rows_cell(&r, i, "Server_id"));
        }
    }
    if (n) {
        report_warn(
            "%u replica%s from the nodes and get%s nothing from now on, until the cluster follows a source again: %s",
            n, n == 1 ? " reads" : "s read", n == 1 ? "s" : "", buf_cstr(&names));
    }
}

static int release_stop_following(struct steps *s)
{
    release_name_replicas(s);
    LOCAL_RESULT(settings);
    if (!cli_try(s->cli, "SHOW SETTINGS", &settings, NULL) &&
        value_is_yes(rows_find(&settings, "", "start_read_only"))) {
        report_warn(
            "the source starts read-only, and the cluster no longer makes it writable. Remove read_only from its configuration; on MySQL run there: SET PERSIST super_read_only = OFF, read_only = OFF");
    }
    int rv = steps_run(s, STEP_CLUSTER, "SET GLOBAL holdfast_protect = 'off'", NULL, NULL);
    rv = rv ? rv : steps_run(s, STEP_CLUSTER, "STOP REPLICA", NULL, NULL);
    if (!rv && !s->cli->dry_run) {
        cli_done(
            s->cli,
            "Released: commits on the source no longer wait, and the cluster no longer follows it. New commits there are not protected.\nIf its configuration file switches semi-sync on, remove that. To protect it again: holdfast source protect HOST");
    }
    return rv;
}

/* Switches semi-sync off. Asks which variables exist, because a newer MySQL may still have the old
 * plugin, whose variables have other names. */
static int release_switch_off(struct steps *s)
{
    LOCAL_RESULT(r);
    char sql[200];
    int rv = target_ask(s->server, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%\\_enabled'",
                        &r);
    for (size_t i = 0; !rv && i < r.nrows; i++) {
        const char *name = result_value(&r, i, 0, NULL);
        if (name && (strstr(name, "_source_") || strstr(name, "_master_"))) {
            snprintf(sql, sizeof sql, "SET %s %.100s = OFF",
                     s->server->persists ? "PERSIST" : "GLOBAL", name);
            rv = steps_run(s, STEP_SERVER, sql, NULL, NULL);
        }
    }
    return rv;
}

static int release_read_status(struct cli *cli, const char *name, char *value, size_t size)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW STATUS LIKE 'Holdfast_%'", &r);
    snprintf(value, size, "%s", status_get_text(&r, name));
    return rv;
}

/* Only the leader knows the server_id of the source. Without a leader, compare the addresses. */
static int release_has_address_of_source(struct work *w)
{
    char source[300];
    int rv = release_read_status(w->cli, "source", source, sizeof source);
    if (!rv && strcmp(source, w->targets[0].name) != 0) {
        rv = report_error(
            "nothing was changed: the cluster has no leader, so it cannot tell whether %s is its source. It follows %s: run holdfast source release --target-user USER without a host",
            w->targets[0].name, source);
    }
    return rv;
}

/* Refuses a server that is not the cluster's source. Otherwise semi-sync would be switched off on
 * the wrong server, and the cluster would stop following the right one: commits there would wait
 * forever. */
static int release_is_source(struct work *w, bool no_leader)
{
    LOCAL_RESULT(here);
    LOCAL_RESULT(there);
    if (no_leader) {
        return release_has_address_of_source(w);
    }
    int rv = node_query(&w->cli->node, "SHOW REPLICA STATUS", &here);
    rv = rv ? rv : target_ask(&w->targets[0], "SELECT @@GLOBAL.server_id", &there);
    const char *id = rv ? NULL : result_value(&there, 0, 0, NULL);
    const char *followed = rows_either(&here, "Source_Server_Id", "Master_Server_Id"),
               *host = rows_either(&here, "Source_Host", "Master_Host");
    if (id && followed[0] && strcmp(followed, "0") != 0 && strcmp(followed, id) != 0) {
        rv = report_error(
            "nothing was changed: %s is not the server that the cluster follows. That is %s; to release it, run holdfast source release without a host",
            w->targets[0].name, host[0] ? host : "another one");
    }
    return rv;
}

/* Commits on an old master wait on purpose: with semi-sync switched off, they would succeed
 * although another server is the master now. So ask a majority whether the master has changed. */
static int release_no_other_master(struct cli *cli)
{
    LOCAL_RESULT(r);
    if (!cli_try(cli, "SHOW SOURCE", &r, NULL)) {
        int rv = node_query(&cli->node, "SHOW SOURCE CHANGES", &r);
        return rv || !r.nrows || strstr(rows_cell(&r, 0, "Step"), "done")
                   ? rv
                   : report_error(
                         "nothing was changed: a change of the master is not finished; see holdfast source changes");
    }
    if (cli->dry_run ||
        cli_confirm(
            cli,
            "No majority of the nodes answers here. If they run elsewhere, they may have promoted another server. Are you sure that no replica has become the master?")) {
        return OUTCOME_OK;
    }
    return report_error(
        "nothing was changed: no majority of the nodes answers here. If they run elsewhere, they may have promoted another server. Make sure that no replica has become the master, and then give --yes");
}

static int release_on_server(struct work *w)
{
    struct steps s;
    char leader[24];
    int rv = release_read_status(w->cli, "leader_id", leader, sizeof leader);
    bool no_leader = !rv && !strcmp(leader, "0");
    rv = rv ? rv : release_no_other_master(w->cli);
    steps_begin(&s, w->cli, &w->targets[0]);
    rv = rv ? rv : release_is_source(w, no_leader);
    rv = rv ? rv : release_switch_off(&s);
    if (!rv && no_leader && w->cli->dry_run) {
        steps_say(&s, "The cluster has no leader, so it would not be told.\n");
    } else if (!rv && no_leader) {
        steps_say(
            &s,
            "Commits on %s no longer wait, and are not protected.\nThe cluster has no leader, so it could not be told. When it has one again, run this command once more; to protect the source instead: holdfast source protect HOST --target-user USER\n",
            w->targets[0].name);
    } else if (!rv) {
        rv = release_stop_following(&s);
    }
    steps_end(&s);
    return rv;
}

/* Adds the address of the cluster's source to the arguments, because none was given. */
static int release_name_source(struct cli *cli)
{
    static char source[300];
    int rv = release_read_status(cli, "source", source, sizeof source);
    if (!rv && !source[0]) {
        return report_error("no source is set");
    }
    cli->words[cli->nwords++] = source;
    return rv;
}

int cmd_source_release(struct cli *cli)
{
    struct steps s;
    if (cli->nwords || cli->target_user) {
        int rv = cli->nwords ? OUTCOME_OK : release_name_source(cli);
        return rv ? rv : work_run(cli, false, release_on_server);
    }
    int rv = node_connect(&cli->node);
    rv = rv ? rv : release_no_other_master(cli);
    if (rv) {
        return rv;
    }
    steps_begin(&s, cli, NULL);
    rv = steps_run(&s, STEP_CLUSTER, "RELEASE REPLICATION SOURCE", NULL, NULL);
    if (rv == OUTCOME_FAILED) {
        report_fail(
            rv,
            "Use an account that may do it: holdfast source release --target-user USER\nIf no login works there, run in a session that is already open: SET GLOBAL "
            "rpl_semi_sync_source_enabled = OFF (MariaDB and MySQL 5.7: "
            "rpl_semi_sync_master_enabled)");
    }
    rv = rv ? rv : release_stop_following(&s);
    steps_end(&s);
    return rv;
}

/* ---- stop ---- */

int cmd_source_stop(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = cli->yes ? OUTCOME_OK
                      : node_query(&cli->node, "SHOW CLUSTER STATUS LIKE 'Holdfast_source%'", &r);
    const char *source = status_get_text(&r, "source");
    if (!rv && !strcmp(status_get_text(&r, "source_status"), "ON") &&
        !cli_confirm(
            cli,
            "Each commit on %.300s waits for the cluster. If you stop now, commits there wait until it is followed again, or until its semi-sync timeout. (To stop without that: holdfast source release.) Stop anyway?",
            source)) {
        rv = report_error(
            "not stopped: commits on %s would wait. holdfast source release switches semi-sync off first; --yes stops anyway",
            source);
    }
    return rv ? rv : cli_change(cli, "STOP REPLICA", "Stopped following the source.");
}
