/* cmd_member.c: changes the members of the cluster.
 *
 * Happy path: one statement says what is wanted. The cluster then does it by itself, and this
 * program only watches. Whenever the member's role changes, or what it waits for, the program
 * prints that on standard error.
 *
 * Failure modes: the node refuses: its message is printed. The time of --wait is over: the command
 * ends with an error, but the cluster continues with the change. */
#include "tools/cli/cli.h"

#include <stdio.h>
#include <string.h>

enum {
    STATEMENT_MAX = 1024, /* max bytes of an SQL statement */
    COME_S = 60,          /* wait this long for a node that has not connected yet */
    LOGIN_S = 3,          /* within this time a new voter has tried to log in to the source */
    TEXT_SIZE = 700
};

struct watch {
    const char *id;
    const char *role;        /* the role that the node is to get; NULL: it is to be removed */
    char printed[TEXT_SIZE]; /* the last line that was printed */
};

/* Returns the row of this node; r->nrows: it has none. */
static size_t member_find_row(const struct result *r, const char *id)
{
    size_t row = 0;
    while (row < r->nrows && strcmp(rows_cell(r, row, "Id"), id) != 0) {
        row++;
    }
    return row;
}

static void member_print_state(const struct cli *cli, struct watch *w, const struct result *r,
                               size_t row)
{
    char text[TEXT_SIZE];
    const char *note = rows_cell(r, row, "Note");
    snprintf(text, sizeof text, "node %s: %s%s%.400s", w->id, rows_cell(r, row, "Role"),
             note[0] ? ": " : "", note);
    if (!cli->json && strcmp(text, w->printed) != 0) {
        fprintf(stderr, "%s\n", text);
        snprintf(w->printed, sizeof w->printed, "%s", text);
    }
}

/* *state: 0: the change is not done yet. 1: it is done. 2: the node has not connected yet. 3: the
 * node that we are asking is the one that is being removed. */
static int member_read_state(struct cli *cli, struct watch *w, int *state)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW CLUSTER MEMBERS", &r);
    if (!rv) {
        size_t row = member_find_row(&r, w->id);
        bool there = row < r.nrows, goes_on = there && rows_cell(&r, row, "Goal")[0];
        *state = !there                ? !w->role
                 : !goes_on && w->role ? !strcmp(rows_cell(&r, row, "Role"), w->role)
                                       : 0;
        if (!*state && there) {
            member_print_state(cli, w, &r, row);
            *state = !strcmp(rows_cell(&r, row, "State"), "awaited")          ? 2
                     : !w->role && !strcmp(rows_cell(&r, row, "Self"), "yes") ? 3
                                                                              : 0;
        }
    }
    return rv;
}

/* Warns if the source refuses the login of a new voter.
 *
 * The new voter tries to log in at once. If it cannot, the cluster looks protected until this voter
 * has to lead. Then commits stop. */
static void member_check_login(struct cli *cli, const struct watch *w)
{
    bool shut_out = false;
    for (double begin = clock_seconds(); !shut_out && clock_seconds() - begin < LOGIN_S;
         clock_nap()) {
        LOCAL_RESULT(r);
        size_t row = cli_try(cli, "SHOW CLUSTER MEMBERS", &r, NULL) ? r.nrows
                                                                    : member_find_row(&r, w->id);
        shut_out = row < r.nrows &&
                   strstr(rows_cell(&r, row, "Note"), "cannot log in to the source");
    }
    if (shut_out) {
        fprintf(
            stderr,
            "WARNING: node %s cannot log in to the source. If it becomes the leader, commits stop.\nPrevent that while commits are still acknowledged: holdfast source protect HOST --target-user ADMIN\n",
            w->id);
    }
}

static int member_watch(struct cli *cli, struct watch *w, const char *done)
{
    double begin = clock_seconds();
    int state = 0;
    for (;;) {
        int rv = member_read_state(cli, w, &state);
        double spent = clock_seconds() - begin;
        if (rv) {
            return rv;
        }
        if (state == 1 || state == 3) {
            cli_done(cli, state == 1 ? done : "The change is complete when this node stops.");
            if (w->role && !strcmp(w->role, "voter")) {
                member_check_login(cli, w);
            }
            return OUTCOME_OK;
        }
        if ((cli->wait && spent > (double)cli->wait) ||
            (state == 2 && !cli->wait && spent > COME_S)) {
            return report_error(
                "the change of node %s is not complete yet; the cluster continues by itself. To see the progress: holdfast member list%s",
                w->id,
                state == 2
                    ? "\nThe node has not joined: start holdfastd there, with an empty data directory and join = in its configuration"
                    : "");
        }
        clock_nap();
    }
}

/* Warns about the replicas that read from this node. They do not find another node by themselves,
 * unless they have a list of nodes. */
static void member_warn_replicas(struct cli *cli, const char *id)
{
    LOCAL_RESULT(r);
    (void)cli_try(cli, "SHOW CLUSTER REPLICAS", &r, NULL);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *state = rows_cell(&r, i, "State");
        if (!strcmp(rows_cell(&r, i, "Node"), id) && strcmp(state, "gone") != 0 &&
            strcmp(state, "refused") != 0) {
            report_warn("server %s at %s (account %s) reads from node %s; point it at another node",
                        rows_cell(&r, i, "Server_id"), rows_cell(&r, i, "Address"),
                        rows_cell(&r, i, "Account"), id);
        }
    }
}

static const struct member_change {
    const char *command, *verb;
    const char *role; /* the role to wait for; NULL: wait until the node is removed */
    const char *done;
} CHANGES[] = {
    {"member add", "ADD", "voter", "a voter"},
    {"member replace", "REPLACE", "voter", "a voter again"},
    {"member remove", "REMOVE", NULL, "removed; its id is never used again"},
    {"member promote", "PROMOTE", "voter", "a voter"},
    {"member demote", "DEMOTE", "standby", "a standby"},
};

int cmd_member_change(struct cli *cli)
{
    const struct member_change *change = CHANGES;
    while (strcmp(change->command, cli->command->name) != 0) {
        change++;
    }
    struct watch w = {.id = cli->words[0], .role = cli->standby ? "standby" : change->role};
    LOCAL_BUF(sql, STATEMENT_MAX);
    char done[80];
    unsigned long id;
    if (w.id[0] == '0' || input_read_number(w.id, UINT32_MAX, &id)) {
        return report_usage("member: invalid node id '%s'; holdfast member list shows the ids",
                            w.id);
    }
    if (!w.role) {
        member_warn_replicas(cli, w.id);
    }
    buf_printf(&sql, "ALTER CLUSTER %s MEMBER %s", change->verb, w.id);
    if (cli->nwords > 1) {
        sql_literal(&sql, " ", cli->words[1]);
    }
    buf_str(&sql, cli->standby ? " AS STANDBY" : "");
    buf_str(&sql, cli->dry_run ? " DRY RUN" : "");
    snprintf(done, sizeof done, "Node %s is %s.", w.id, cli->standby ? "a standby" : change->done);
    int rv = sql.err        ? report_usage("member: the address is too long")
             : cli->dry_run ? cli_list(cli, buf_cstr(&sql), "Nothing would be changed.")
                            : cli_change(cli, buf_cstr(&sql), NULL);
    if (rv || cli->dry_run) {
        return rv;
    }
    if (cli->no_wait) {
        cli_done(cli, "The cluster continues by itself. To see the progress: holdfast member list");
        return OUTCOME_OK;
    }
    return member_watch(cli, &w, done);
}
