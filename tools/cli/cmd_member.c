/* cmd_member.c: `holdfast member …`: lists and changes the members, and transfers the leadership.
 *
 * Happy path of a change: the command sends one ALTER CLUSTER statement, and the leader carries the
 * change out. Until it is complete, the command prints the member's role and progress.
 *
 * Failure modes: the node refuses: its message is printed. The --wait timeout expires: the command
 * ends with an error, but the cluster continues with the change. */
#include "tools/cli/cli.h"

#include "protocol/admin/own_accounts.h"
#include "protocol/admin/errors.h"
#include "protocol/admin/problem_kinds.h"
#include "protocol/admin/states.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/account_hosts.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_KNEW_SECRETS \
    "The old node knew the cluster's secrets. Status lists them until you run holdfast rotate all.\n"
#define MSG_LEFT_ON_MACHINE \
    "Nothing was deleted. This is left on its machine: its service, its configuration file (the one with id = %s and the address %s), and the secret and the data directory that this file names.\n"
/* clang-format on */

constexpr int COME_S = 60;     /* wait this long for a node that has not connected yet */
constexpr int LOGIN_S = 3;     /* within this time a new voter has tried to log in to the source */
constexpr int TRANSFER_S = 10; /* wait this long for the new leader */
constexpr int TRANSFER_LOOK_US = 20000; /* pause between two questions for it */
constexpr int TEXT_SIZE = 700;

[[nodiscard]] int cmd_member_list(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW CLUSTER MEMBERS", &r);
    if (!rv && r.nrows && !cli->json) {
        status_put_members(&cli->out, &r, 0);
    } else if (!rv) {
        cli_print_rows(cli, &r, "The cluster has no members yet.");
    }
    return rv;
}

/* ---- changes ---- */

struct member_change {
    const char *verb;
    const char *role; /* the role to wait for; NULL: wait until the node is removed */
    const char *done; /* what the node is then */
    bool fresh;       /* the node begins with an empty data directory, so with a new certificate */
};

enum progress {
    PROGRESS_GOES_ON,
    PROGRESS_AWAITED, /* the node has not connected yet */
    PROGRESS_DONE
};

/* Returns the row of this node; r->nrows: it has none. */
static size_t member_find_row(const struct result *r, const char *id)
{
    size_t row = 0;
    while (row < r->nrows && strcmp(rows_text(r, row, MEMBER_Id), id) != 0) {
        row++;
    }
    return row;
}

static enum progress member_progress(const struct result *r, size_t row, const char *role)
{
    if (row == r->nrows) {
        return role ? PROGRESS_GOES_ON : PROGRESS_DONE;
    }
    if (role && !rows_text(r, row, MEMBER_Goal)[0] &&
        !strcmp(rows_text(r, row, MEMBER_Role), role)) {
        return PROGRESS_DONE;
    }
    if (!strcmp(rows_text(r, row, MEMBER_State), MEMBER_STATUS_NAMES[MEMBER_IS_AWAITED])) {
        return PROGRESS_AWAITED;
    }
    return PROGRESS_GOES_ON;
}

static void member_show_state(const struct result *r, size_t row)
{
    const char *note = rows_text(r, row, MEMBER_Note);
    progress_show(0, 0, "node %s: %s%s%s", rows_text(r, row, MEMBER_Id),
                  rows_text(r, row, MEMBER_Role), note[0] ? ": " : "", note);
}

/* Warns with the remedy that status has, which depends on whose account the cluster uses. */
static bool member_warn_if_shut_out(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    char subject[32];
    snprintf(subject, sizeof subject, "node %s", id);
    (void)node_try(&cli->node, "SHOW PROBLEMS", &r);
    for (size_t i = 0; i < r.nrows; i++) {
        if (problem_kind_find(rows_text(&r, i, PROBLEM_Kind)) ==
                &PROBLEM_KIND_ROWS[PROBLEM_member_cannot_reach_source] &&
            !strcmp(rows_text(&r, i, PROBLEM_Subject), subject)) {
            report_warn("%s.\n%s: %s", rows_text(&r, i, PROBLEM_Text),
                        rows_text(&r, i, PROBLEM_Action), rows_text(&r, i, PROBLEM_Command));
            return true;
        }
    }
    return false;
}

/* The replication account may admit every address, while Holdfast's failover account does not. */
static bool member_lacks_failover_account(struct cli *cli, const char *id)
{
    LOCAL_RESULT(credentials);
    LOCAL_RESULT(tried);
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    (void)node_try(&cli->node, "SHOW CREDENTIALS", &credentials);
    for (size_t i = 0; i < credentials.nrows && !sql.len; i++) {
        const char *user = rows_text(&credentials, i, CREDENTIAL_Failover_user);
        if (user[0] && value_is_yes(rows_text(&credentials, i, CREDENTIAL_May_be_source))) {
            sql_literal(&sql, "CHECK CREDENTIAL FOR ",
                        rows_text(&credentials, i, CREDENTIAL_Address));
            sql_literal(&sql, " USER ", user);
        }
    }
    if (!sql.len || node_try(&cli->node, buf_cstr(&sql), &tried)) {
        return false;
    }
    for (size_t i = 0; i < tried.nrows; i++) {
        if (!strcmp(rows_text(&tried, i, TRIED_Node), id)) {
            return account_hosts_is_refusal(rows_text(&tried, i, TRIED_Code));
        }
    }
    return false;
}

/* The new voter tries to log in at once. If it cannot, the cluster looks protected until this voter
 * has to lead. Then commits stop. */
void cli_check_new_voter(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    if (!node_try(&cli->node, "SHOW REPLICA STATUS", &r) && !r.nrows) {
        return; /* there is no source */
    }
    for (double begin = clock_seconds(); clock_seconds() - begin < LOGIN_S; clock_nap()) {
        if (member_warn_if_shut_out(cli, id)) {
            return;
        }
    }
    if (member_lacks_failover_account(cli, id)) {
        report_warn(
            "node %s cannot watch the database servers yet.\nGive them accounts for its address: " REPAIR_COMMAND,
            id);
    }
}

[[nodiscard]] static int member_watch(struct cli *cli, const char *id,
                                      const struct member_change *change)
{
    unsigned wait = cli->options.member.wait;
    char done[TEXT_SIZE];
    LOCAL_RESULT(r);
    for (double begin = clock_seconds();; clock_nap()) {
        int rv = node_query(&cli->node, "SHOW CLUSTER MEMBERS", &r);
        if (rv) {
            return rv;
        }
        size_t row = member_find_row(&r, id);
        enum progress progress = member_progress(&r, row, change->role);
        double spent = clock_seconds() - begin;
        if (progress == PROGRESS_DONE) {
            break;
        }
        if (row < r.nrows) {
            member_show_state(&r, row);
        }
        if (wait ? spent > wait : progress == PROGRESS_AWAITED && spent > COME_S) {
            return report_error(
                ERROR_timeout,
                "the change of node %s is not complete yet; the cluster continues automatically. To see the progress: holdfast member list%s",
                id,
                progress == PROGRESS_AWAITED
                    ? "\nThe node has not joined: run holdfast join there, or start holdfastd with an empty data directory and join = in its configuration"
                    : "");
        }
    }
    snprintf(done, sizeof done, "Node %s is %s.", id, change->done);
    cli_done_with(cli, done, "complete", true);
    if (change->role && !strcmp(change->role, "voter")) {
        cli_check_new_voter(cli, id);
    }
    return OUTCOME_OK;
}

/* Warns about the replicas that read from this node. The leader moves them only if it has the
 * failover account. */
static void member_warn_replicas(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW CLUSTER REPLICAS", &r);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *state = rows_text(&r, i, REPLICA_State);
        if (!strcmp(rows_text(&r, i, REPLICA_Node), id) && replica_status_is_connected(state)) {
            report_warn("server %s at %s (account %s) reads from node %s; point it at another node",
                        rows_text(&r, i, REPLICA_Server_id), rows_text(&r, i, REPLICA_Address),
                        rows_text(&r, i, REPLICA_Account), id);
        }
    }
}

static bool member_is_own(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW CLUSTER MEMBERS", &r);
    return value_is_yes(rows_text(&r, member_find_row(&r, id), MEMBER_Self));
}

/* Only the files of this machine's node are named. On another machine the same names may belong to
 * another cluster. */
static void member_tell_remains(struct cli *cli, const char *address)
{
    LOCAL_CLUSTERS(list);
    struct errmsg em;
    (void)local_clusters_read(&list, local_clusters_dir(cli->dir), &em);
    for (const struct local_cluster *c = list.all; c && c < list.all + list.n; c++) {
        if (!strcmp(c->socket.host, cli->node.conn_addr.host) &&
            c->id == strtoull(cli->words[0], nullptr, 10)) {
            buf_str(&cli->out, "Nothing was deleted. This is left on this machine:\n");
            setup_list_remains(cli->dir, c, &cli->out);
            return;
        }
    }
    buf_printf(&cli->out, MSG_LEFT_ON_MACHINE, cli->words[0], address);
}

[[nodiscard]] static int member_change(struct cli *cli, struct member_change change)
{
    const char *id = cli->words[0];
    bool dry_run = cli->options.run.dry_run;
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    unsigned long number;
    if (id[0] == '0' || input_read_number(id, UINT32_MAX, &number)) {
        return report_usage("member: invalid node id '%s'; holdfast member list shows the ids", id);
    }
    bool stops_own_node = !change.role && member_is_own(cli, id);
    if (!change.role) {
        member_warn_replicas(cli, id);
    }
    buf_printf(&sql, "ALTER CLUSTER %s MEMBER %s", change.verb, id);
    if (cli->nwords > 1) {
        sql_literal(&sql, " ", cli->words[1]);
    }
    buf_str(&sql, cli->options.member.standby ? " AS STANDBY" : "");
    buf_str(&sql, dry_run ? " DRY RUN" : "");
    if (dry_run) {
        return cli_list_dry_run(cli, buf_cstr(&sql), "steps", "There is nothing to do.");
    }
    int rv = cli_change(cli, buf_cstr(&sql));
    if (rv) {
        return rv;
    }
    if (change.fresh && !cli->json) {
        report_note(
            "clients that verify the nodes' own certificates need a new file when node %s runs: holdfast member certificates",
            id);
    }
    if (stops_own_node) { /* so it cannot report the end */
        cli_done_with(cli, "The change is complete when this node stops.", "complete", false);
        return OUTCOME_OK;
    }
    if (!cli->options.member.no_wait) {
        return member_watch(cli, id, &change);
    }
    cli_done_with(cli,
                  "The cluster continues automatically. To see the progress: holdfast member "
                  "list",
                  "complete", false);
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_member_add(struct cli *cli)
{
    if (cli->options.member.standby) {
        return member_change(cli, (struct member_change){"ADD", "standby", "a standby", true});
    }
    return member_change(cli, (struct member_change){"ADD", "voter", "a voter", true});
}

[[nodiscard]] int cmd_member_replace(struct cli *cli)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW CLUSTER MEMBERS", &r);
    size_t row = member_find_row(&r, cli->words[0]);
    if (!strcmp(rows_text(&r, row, rows_text(&r, row, MEMBER_Goal)[0] ? MEMBER_Goal : MEMBER_Role),
                "standby")) {
        return member_change(cli,
                             (struct member_change){"REPLACE", "standby", "a standby again", true});
    }
    int rv = member_change(cli, (struct member_change){"REPLACE", "voter", "a voter again", true});
    if (!rv && !cli->json && !cli->options.run.dry_run) {
        buf_str(&cli->out, MSG_KNEW_SECRETS);
    }
    return rv;
}

[[nodiscard]] int cmd_member_remove(struct cli *cli)
{
    LOCAL_RESULT(members);
    (void)node_try(&cli->node, "SHOW CLUSTER MEMBERS", &members);
    int rv = member_change(
        cli,
        (struct member_change){"REMOVE", nullptr, "removed; its id is never used again", false});
    if (!rv && !cli->json && !cli->options.run.dry_run) {
        member_tell_remains(
            cli, rows_text(&members, member_find_row(&members, cli->words[0]), MEMBER_Address));
        buf_str(&cli->out, MSG_KNEW_SECRETS);
    }
    return rv;
}

[[nodiscard]] int cmd_member_set(struct cli *cli)
{
    const char *role = cli->options.member.role;
    if (role && !strcmp(role, "voter")) {
        return member_change(cli, (struct member_change){"PROMOTE", "voter", "a voter", false});
    }
    if (role && !strcmp(role, "standby")) {
        return member_change(cli, (struct member_change){"DEMOTE", "standby", "a standby", false});
    }
    return report_usage("member set: give --role voter or --role standby");
}

/* ---- leader transfer ---- */

/* "0": no leader is known, or the node does not answer. */
static void member_read_leader(struct cli *cli, char *id, size_t size)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW STATUS LIKE 'Holdfast_leader_id'", &r);
    const char *value = status_value(&r, STATUS_leader_id);
    snprintf(id, size, "%s", value ? value : "0");
}

static void member_warn_of_faster(struct cli *cli, const char *id, const char *faster)
{
    LOCAL_RESULT(r);
    char times[TEXT_SIZE] = "";
    if (!node_try(&cli->node, "SHOW CLUSTER MEMBERS", &r)) {
        size_t slow = member_find_row(&r, id), fast = member_find_row(&r, faster);
        if (slow < r.nrows && fast < r.nrows) {
            snprintf(times, sizeof times, " (%s ms instead of %s ms)",
                     rows_text(&r, fast, MEMBER_Commit_ms), rows_text(&r, slow, MEMBER_Commit_ms));
        }
    }
    report_warn(
        "leadership will move to node %s automatically, because commits are faster there%s.\nTo prevent that: holdfast setting set fastest_leader=off",
        faster, times);
}

static void member_print_leader(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW STATUS LIKE 'Holdfast_faster_leader_id'", &r);
    const char *faster = status_value(&r, STATUS_faster_leader_id);
    faster = faster && strcmp(faster, "0") != 0 ? faster : nullptr;
    if (faster) {
        member_warn_of_faster(cli, id, faster);
    }
    if (!cli->json) {
        buf_printf(&cli->out, "Node %s leads.\n", id);
        return;
    }
    struct json j = json_begin(&cli->out, '{');
    json_bool(&j, "ok", true);
    json_number(&j, "leader_id", id);
    json_number(&j, "faster_leader_id", faster);
    json_end(&j, '}');
}

[[nodiscard]] int cmd_member_accept_loss(struct cli *cli)
{
    int rv = cli_change(cli, "ALTER NODE ACCEPT LOSS DRY RUN");
    if (rv || cli->options.run.dry_run) {
        return cli_done(cli, rv,
                        "The cluster would elect a leader that may be missing acknowledged "
                        "commits.");
    }
    rv = cli_confirm_on_terminal(cli,
                                 "unless the source is alive, acknowledged commits may be lost");
    return cli_done(cli, rv ? rv : cli_change(cli, "ALTER NODE ACCEPT LOSS"),
                    "This node votes again; holdfast status shows the result.");
}

[[nodiscard]] int cmd_member_lead(struct cli *cli)
{
    LOCAL_RESULT(r);
    char sql[64] = "ALTER CLUSTER LEADER", before[24], now[24];
    unsigned long id;
    if (cli->nwords && input_read_number(cli->words[0], LONG_MAX, &id)) {
        return report_usage("member lead: invalid node id '%s'; holdfast member list shows the ids",
                            cli->words[0]);
    }
    if (cli->nwords) {
        snprintf(sql, sizeof sql, "ALTER CLUSTER LEADER %lu", id);
    }
    member_read_leader(cli, before, sizeof before);
    int rv = node_try(&cli->node, sql, &r);
    /* The chosen node has to win an election. If it stalls just then, a third node wins. In that
     * case the winner is asked to hand over. */
    if (cli->node.error_number == ERROR_other_leader) {
        rv = node_try(&cli->node, sql, &r);
    }
    if (rv) {
        return node_report(&cli->node, rv);
    }
    for (double begin = clock_seconds(); clock_seconds() - begin < TRANSFER_S;) {
        member_read_leader(cli, now, sizeof now);
        if (strcmp(now, "0") != 0 && strcmp(now, before) != 0) {
            member_print_leader(cli, now);
            return OUTCOME_OK;
        }
        usleep(TRANSFER_LOOK_US);
    }
    return report_error(
        ERROR_timeout,
        "member lead: node %s is still the leader after %d s; holdfast status shows whether the other node is reachable and has caught up",
        before, TRANSFER_S);
}
