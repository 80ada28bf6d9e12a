/* headline.c: words the verdict as one sentence, which names only the gravest problem. The list of
 * problems below it has the details, so the sentence contains no text of unknown length. */
#include "tools/common/client/headline.h"

#include "protocol/admin/problem_kinds.h"
#include "tools/common/client/status.h"

#include <string.h>

constexpr int SUBJECT_MAX = 25; /* bytes of "node N" */

/* The gravest comes first. Every kind that affects the verdict needs a row. $ is the subject, and
 * is only for a node. */
static const struct headline {
    enum problem_kind kind;
    const char *clause;
} HEADLINES[] = {
    {PROBLEM_second_source, "an old source accepts writes too"},
    {PROBLEM_no_leader, "this node sees no leader"},
    {PROBLEM_election_blocked, "the damaged Raft log of $ blocks the election"},
    {PROBLEM_not_a_member, "this node is not a member yet"},
    {PROBLEM_majority_cannot_write, "commits wait: too few nodes can write"},
    {PROBLEM_out_of_room, "commits wait: the nodes' disks are nearly full"},
    {PROBLEM_source_disk_hangs, "commits wait: the source's disk hangs"},
    {PROBLEM_commits_waiting, "commits wait for ACKs that nobody sends"},
    {PROBLEM_source_lost_writes, "the source's host has crashed"},
    {PROBLEM_source_unreachable, "the source does not answer"},
    {PROBLEM_source_login_refused, "the source refuses the cluster's login"},
    {PROBLEM_source_rejected, "the cluster refuses to follow the source"},
    {PROBLEM_change_unfinished, "a source change is not finished"},
    {PROBLEM_commits_stalled, "commits are stalled"},
    {PROBLEM_commits_lost, "the cluster may have lost commits"},
    {PROBLEM_source_changing, "the source is being changed"},
    {PROBLEM_source_stopped, "the cluster was told to stop following the source"},
    {PROBLEM_no_source, "no source is set"},
    {PROBLEM_source_disconnected, "the leader is not connected to the source"},
    {PROBLEM_catching_up, "the cluster is still copying old binlog files"},
    {PROBLEM_semi_sync_off, "the source does not wait for the cluster"},
    {PROBLEM_commits_return_early, "commits return before their ACK"},
    {PROBLEM_unsafe_setting, "a setting of the source is unsafe"},
    {PROBLEM_single_voter, "the cluster has only one voter"},
    {PROBLEM_settings_unchecked, "the source's settings have not been checked"},
    {PROBLEM_writes_down, "clients cannot write"},
    {PROBLEM_source_read_only, "the source is read-only"},
    {PROBLEM_host_blocked, "the source blocks a host of its clients"},
    {PROBLEM_failover_hook_failed, "clients may still use the old source"},
    {PROBLEM_local_write, "a client has written on a replica"},
    {PROBLEM_key_changed, "a database server presents another key"},
    {PROBLEM_failover_ended, "managed mode has ended"},
    {PROBLEM_privileged_account, "an account can write on any server"},
    {PROBLEM_damaged_file, "$ has a damaged binlog file"},
    {PROBLEM_archive_gap, "the archive has a gap"},
    {PROBLEM_archive_differs, "the archive differs from the cluster"},
    {PROBLEM_archive_paused, "the archive is paused"},
    {PROBLEM_archive_stalled, "the archive receives nothing"},
    {PROBLEM_member_unreachable, "$ is unreachable"},
    {PROBLEM_disk_hangs, "the disk of $ hangs"},
    {PROBLEM_voters_cut_off, "the followers cannot reach each other"},
    {PROBLEM_member_cannot_reach_source, "$ cannot log in to the source"},
    {PROBLEM_member_repairing, "$ is repairing its Raft log"},
    {PROBLEM_member_behind, "$ has fallen behind"},
    {PROBLEM_two_voters, "the cluster has only two voters"},
    {PROBLEM_short_timeout, "the source's semi-sync timeout is short"},
    {PROBLEM_no_barrier, "the source has no proven barrier"},
    {PROBLEM_no_proof, "no recent probe has shown that commits wait"},
    {PROBLEM_disk_slow, "the disk of $ is slow"},
};
constexpr int N_HEADLINES = sizeof HEADLINES / sizeof *HEADLINES;

/* A newer node may report a kind that has no row here. */
static size_t headline_rank(const char *kind)
{
    size_t rank = 0;
    while (rank < N_HEADLINES && strcmp(PROBLEM_KIND_ROWS[HEADLINES[rank].kind].name, kind) != 0) {
        rank++;
    }
    return rank;
}

static bool problem_is_critical(const struct result *problems, size_t row)
{
    return strcmp(rows_text(problems, row, PROBLEM_Severity), SEVERITY_WARNING) != 0;
}

static void headline_put_clause(struct buf *b, size_t rank, const char *subject)
{
    const char *clause = rank < N_HEADLINES ? HEADLINES[rank].clause
                                            : "there is a critical problem";
    size_t before = strcspn(clause, "$");
    buf_bytes(b, clause, before);
    if (clause[before]) {
        out_text(b, "", strlen(subject) <= SUBJECT_MAX ? subject : "a node", clause + before + 1);
    }
    buf_str(b, "\n");
}

/* The status and the problems are two answers, so the state may have changed between them. */
void headline_put(struct buf *b, const struct result *status, const struct result *problems)
{
    bool is_protected = value_is_yes(status_value(status, STATUS_protected));
    if (!problems) {
        buf_printf(b, "protected: %s the list of problems is unknown\n",
                   is_protected ? "yes, but" : "no, and");
        return;
    }
    size_t gravest = 0, rank = N_HEADLINES;
    bool is_critical = false, is_reason = false;
    for (size_t row = 0; row < problems->nrows; row++) {
        size_t its_rank = headline_rank(rows_text(problems, row, PROBLEM_Kind));
        bool critical = problem_is_critical(problems, row),
             unprotects = its_rank < N_HEADLINES &&
                          PROBLEM_KIND_ROWS[HEADLINES[its_rank].kind].effect == EFFECT_UNPROTECTED;
        is_protected &= !unprotects;
        if (critical != is_critical ? critical : its_rank < rank) {
            gravest = row;
            rank = its_rank;
            is_critical = critical;
            is_reason = unprotects;
        }
    }
    if (!is_protected && !is_critical && !is_reason) {
        buf_str(b, "protected: unknown, because the cluster's state has just changed\n");
    } else if (!is_critical && rank == N_HEADLINES) {
        buf_str(b, "protected: yes\n");
    } else {
        buf_printf(b, "protected: %s ",
                   is_protected   ? "yes, but"
                   : !is_critical ? "unknown, because"
                   : is_reason    ? "no, because"
                                  : "no, and");
        headline_put_clause(b, rank, rows_text(problems, gravest, PROBLEM_Subject));
    }
}

enum writes_state headline_writes_state(const struct result *status)
{
    int state = state_name_find(WRITES_STATE_NAMES, WRITES_STATES,
                                status_shown(status, STATUS_writes));
    return state < 0 ? WRITES_UNKNOWN : (enum writes_state)state;
}

const char *headline_writes_seconds(const struct result *status)
{
    switch (headline_writes_state(status)) {
    case WRITES_DOWN: return status_shown(status, STATUS_writes_down_seconds);
    case WRITES_SLOW: return status_shown(status, STATUS_writes_slow_seconds);
    default: return "";
    }
}

void headline_put_writes(struct buf *b, const struct result *status)
{
    enum writes_state state = headline_writes_state(status);
    const char *action = status_shown(status, STATUS_next_action),
               *in = status_shown(status, STATUS_next_action_seconds);
    buf_printf(b, "writes: %s", WRITES_STATE_NAMES[state]);
    if (headline_writes_seconds(status)[0]) {
        out_text(b, " for ", headline_writes_seconds(status), " s");
    }
    if (state != WRITES_YES) {
        out_text(b, ": ", status_shown(status, STATUS_writes_reason), "");
    }
    if (state == WRITES_DOWN && action[0] && strcmp(in, "0") != 0) {
        out_text(b, "; ", action, "");
        out_text(b, " in ", in, " s");
    } else if (state == WRITES_DOWN && action[0]) {
        out_text(b, "; a ", action, " is due now");
    }
}
