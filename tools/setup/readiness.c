/* readiness.c: decides whether a cluster can currently run without this machine's node.
 *
 * A voter counts if it has answered just now, is not drained, has a working disk and has caught up.
 * The node may go down if the voters that count are a majority of all voters without it, and
 * one of them could lead: it reaches the others and the source. */
#include "tools/setup/readiness.h"

#include "protocol/admin/states.h"
#include "protocol/base/text.h"
#include "tools/common/client/status.h"

#include <stdio.h>
#include <string.h>

const char *const READINESS_NAMES[READINESS_STATES] = {"unknown", "no_majority", "waits",
                                                       "leads",   "ready",       "stopped"};

/* The members, by the answer to SHOW CLUSTER READINESS. */
struct tally {
    size_t voters;
    size_t fit, soon_fit; /* other voters that count now, and those that probably will soon */
    bool votes, leads, has_leader;
    size_t heirs;         /* those of `fit` that could lead without this node */
    struct buf *unfit;    /* what is wrong with the other voters */
    struct buf *no_heirs; /* why those of `fit` could not lead */
};

static PRINTF_LIKE(3) void readiness_set(struct readiness *r, enum readiness_state state,
                                         const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(r->text, sizeof r->text, fmt, ap);
    va_end(ap);
    r->state = state;
}

static void tally_member(struct tally *t, struct row_cursor *in, struct readiness *r)
{
    const char *trouble = row_text(in, READINESS_Trouble);
    int drain = row_state(in, READINESS_Drain, DRAIN_STATE_NAMES, DRAIN_STATES);
    bool votes = row_is_yes(in, READINESS_Voter), leads = row_is_yes(in, READINESS_Leader),
         lags = row_number(in, READINESS_Stored) < r->committed;
    t->voters += votes;
    t->has_leader = t->has_leader || (leads && !trouble[0]);
    if (row_is_yes(in, READINESS_Self)) {
        t->votes = votes;
        t->leads = leads;
        r->is_drained = drain != DRAIN_NONE;
        r->is_caught_up = !trouble[0] && !lags;
    } else if (votes && !trouble[0] && !drain && !lags) {
        const char *obstacle = row_text(in, READINESS_Lead_trouble);
        t->fit++;
        t->heirs += !obstacle[0];
        buf_printf(t->no_heirs, "%snode %s (%s) %s", t->no_heirs->len ? ", " : "",
                   row_text(in, READINESS_Id), row_text(in, READINESS_Address), obstacle);
    } else if (votes) {
        t->soon_fit += !trouble[0] && drain != DRAIN_MACHINE;
        buf_printf(t->unfit, "%snode %s (%s) %s%s", t->unfit->len ? ", " : "",
                   row_text(in, READINESS_Id), row_text(in, READINESS_Address),
                   drain && !trouble[0] ? "is " : "",
                   trouble[0] ? trouble
                   : drain    ? DRAIN_STATE_NAMES[drain]
                              : "has not caught up");
    }
}

static uint64_t newest_applied(const struct result *members)
{
    uint64_t newest = 0;
    for (struct row_cursor in = {.rows = members}; in.row < members->nrows; in.row++) {
        uint64_t applied = row_number(&in, READINESS_Applied);
        newest = applied > newest ? applied : newest;
    }
    return newest;
}

static bool source_is_changing(const struct result *status)
{
    const char *step = status_value(status, STATUS_change_step);
    return !step || (step[0] && strcmp(step, SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_DONE]) != 0 &&
                     strcmp(step, SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_UNDONE]) != 0);
}

static void readiness_judge(struct readiness *r, const struct tally *t, bool changing)
{
    size_t majority = t->voters / 2 + 1;
    const char *unfit = buf_cstr(t->unfit);
    if (t->votes && t->voters < 3) {
        readiness_set(r, READINESS_NO_MAJORITY, "would lose its majority: it has only %s",
                      t->voters == 1 ? "one voter" : "two voters");
    } else if (t->votes && t->fit + t->soon_fit < majority) {
        readiness_set(r, READINESS_NO_MAJORITY, "would lose its majority: %s", unfit);
    } else if (t->votes && t->fit < majority) {
        readiness_set(r, READINESS_WAITS, "still needs this node: %s", unfit);
    } else if (t->votes && !t->heirs) {
        readiness_set(r, READINESS_WAITS, "has no other voter that could lead: %s",
                      buf_cstr(t->no_heirs));
    } else if (t->votes && !t->has_leader) {
        readiness_set(r, READINESS_WAITS, "has no leader");
    } else if (changing) {
        readiness_set(r, READINESS_WAITS, "is changing its source; see holdfast history");
    } else if (t->leads) {
        readiness_set(
            r, READINESS_LEADS,
            "is led by this node; leadership does not move during a large transaction, and while no other voter reaches the source");
    } else {
        readiness_set(r, READINESS_READY, "can run without this node");
    }
}

static void readiness_list_replicas(struct readiness *r, const struct result *replicas)
{
    LOCAL_BUF(list, SIZE_MAX);
    for (size_t row = 0; row < replicas->nrows; row++) {
        if (replica_status_is_connected(rows_text(replicas, row, LOCAL_REPLICA_State))) {
            buf_printf(&list, "%s%s (server_id %s)", list.len ? ", " : "",
                       rows_text(replicas, row, LOCAL_REPLICA_Address),
                       rows_text(replicas, row, LOCAL_REPLICA_Server_id));
        }
    }
    text_shorten(r->replicas, sizeof r->replicas, buf_cstr(&list));
}

void readiness_note_failure(const struct node *node, struct readiness *r)
{
    *r = (struct readiness){.state = node_is_stopped(node) ? READINESS_STOPPED : READINESS_UNKNOWN};
    local_node_explain(node, r->text, sizeof r->text);
}

void readiness_look(struct node *node, struct readiness *r)
{
    LOCAL_RESULT(members);
    LOCAL_RESULT(status);
    LOCAL_RESULT(replicas);
    LOCAL_BUF(unfit, 64 << 10);
    LOCAL_BUF(no_heirs, 64 << 10);
    struct tally t = {.unfit = &unfit, .no_heirs = &no_heirs};
    struct row_cursor in = {.rows = &members};
    r->is_caught_up = r->is_drained = false;
    if (node_try(node, "SHOW CLUSTER READINESS FRESH", &members) ||
        node_try(node, "SHOW STATUS LIKE 'Holdfast_change_step'", &status) ||
        node_try(node, "SHOW CLUSTER REPLICAS LOCAL", &replicas)) {
        readiness_note_failure(node, r);
        return;
    }
    r->committed = r->committed ? r->committed : newest_applied(&members);
    for (; in.row < members.nrows; in.row++) {
        tally_member(&t, &in, r);
    }
    r->committed = t.has_leader ? newest_applied(&members) : 0;
    r->voters = t.voters;
    r->is_caught_up = r->is_caught_up && t.has_leader;
    readiness_list_replicas(r, &replicas);
    readiness_judge(r, &t, source_is_changing(&status));
    if (in.bad) {
        readiness_set(r, READINESS_UNKNOWN,
                      "cannot understand the node's %s; is it a newer version?", in.bad);
    }
}
