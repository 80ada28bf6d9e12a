/* status_text.c: the text of `holdfast status`: a summary, and the details that --verbose adds.
 *
 * The summary of a healthy cluster with two replicas fits 24 lines of 80 columns. The verdicts and
 * commands are never wrapped: scripts read the first lines, and operators paste the commands. */
#include "tools/common/client/status_impl.h"

#include "protocol/admin/states.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/policy/barrier.h"
#include "protocol/policy/durability.h"
#include "tools/common/client/grid.h"
#include "tools/common/client/headline.h"
#include "tools/common/client/topology.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

constexpr int SCREEN_WIDTH = 80;
constexpr int PARAGRAPH_SIZE = 16384;
constexpr int CELL_SIZE = 320;
constexpr int RECENT_S = 24 * 3600; /* a finished source change is mentioned for this long */

/* Appends a paragraph. Its first line is indented by `indent`, and the others by `hanging`. */
PRINTF_LIKE(5)
static void put_wrapped(struct buf *b, size_t width, size_t indent, size_t hanging, const char *fmt,
                        ...)
{
    char text[PARAGRAPH_SIZE];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    for (const char *line = text; *line; indent = hanging) {
        size_t n = 0;
        while (line[n]) {
            /* A command within the text counts as one word, up to the next punctuation mark, if it
             * fits a line. */
            const char *word = line + n + (line[n] == ' ');
            word += *word == '(';
            size_t command = strncmp(word, "holdfast ", strlen("holdfast "))
                                 ? 0
                                 : strcspn(word, ".,;)");
            word += indent + command < SCREEN_WIDTH ? command : 0;
            size_t end = (size_t)(word - line) + strcspn(word, " ");
            if (n && indent + end > width) {
                break;
            }
            n = end;
        }
        buf_printf(b, "%*s", (int)indent, "");
        out_plain(b, line, n);
        buf_str(b, "\n");
        line += n + strspn(line + n, " ");
    }
}

#define put_line(b, ...) put_wrapped(b, SCREEN_WIDTH, 0, 2, __VA_ARGS__)

/* Prints the title of a part. False: the part has no rows, and the reason was printed too. */
static bool status_begin_part(struct buf *b, const char *title, const struct part *part)
{
    buf_printf(b, "\n%s:\n", title);
    if (part->em.text[0]) {
        out_text(b, "  unknown: ", part->em.text, "\n");
    } else if (part->rows.nrows == 0) {
        buf_str(b, "  none\n");
    }
    return part->rows.nrows > 0;
}

void status_put_problems(struct buf *b, const struct result *problems, size_t width)
{
    for (size_t i = 0; i < problems->nrows; i++) {
        const char *command = rows_text(problems, i, PROBLEM_Command);
        put_wrapped(b, width, 2, 4, "%s: %s (%s) since %s",
                    rows_text(problems, i, PROBLEM_Severity), rows_text(problems, i, PROBLEM_Kind),
                    rows_text(problems, i, PROBLEM_Subject), rows_text(problems, i, PROBLEM_Since));
        put_wrapped(b, width, 4, 4, "%s", rows_text(problems, i, PROBLEM_Text));
        put_wrapped(b, width, 4, 4, "%s%s", rows_text(problems, i, PROBLEM_Action),
                    command[0] ? ":" : ".");
        if (command[0]) {
            out_text(b, "      ", command, "\n");
        }
    }
}

/* ---- the lines below the verdict ---- */

#define VALUE(name) status_shown(status, STATUS_##name)

static void put_durability_line(struct buf *b, const struct result *status)
{
    const char *reason = VALUE(durability_reason);
    int state = state_name_find(SYNC_STATE_NAMES, SYNC_STATES, VALUE(source_durability));
    if (state == SYNC_UNRECOVERED) {
        put_line(b, "durability: the source has lost its unsynced writes");
    } else if (state == SYNC_RELAXED) {
        put_line(b, "durability: only the nodes sync%s%s", reason[0] ? ", although " : "", reason);
    } else if (!strcmp(VALUE(durability), "cluster")) {
        put_line(b, "durability: the source still syncs%s%s", reason[0] ? ", because " : "",
                 reason);
    }
}

static void put_mode_and_failover(struct buf *b, const struct result *status)
{
    const char *mode = rows_find(status, "Holdfast_", "mode"),
               *waivers = rows_find(status, "Holdfast_", "waivers");
    const char *failover = VALUE(failover), *reason = VALUE(failover_reason);
    bool is_off = !strcmp(failover, FAILOVER_STATE_NAMES[FAILOVER_OFF]);
    const char *barrier = rows_find(status, "Holdfast_", "barrier");
    bool has_barrier = barrier && !strcmp(barrier, BARRIER_STATE_NAMES[BARRIER_PROVEN]);
    if (VALUE(proof_age_seconds)[0]) {
        put_line(b, "proof: a commit waited %s %s s ago",
                 has_barrier ? "at the barrier" : "for the cluster", VALUE(proof_age_seconds));
    } else if (value_is_yes(VALUE(probe))) {
        put_line(b, "proof: none yet");
    }
    if (mode) {
        put_line(b, "mode: %s", mode);
    }
    if (mode && (!strcmp(mode, "protected") || (is_off && !strcmp(mode, "managed")))) {
        buf_str(b, "failover: manual (holdfast failover HOST --db-user USER)\n");
    } else if (failover[0]) {
        put_line(b, "failover: %s%s%s", failover, reason[0] ? ": " : "", reason);
    }
    put_durability_line(b, status);
    if (waivers && waivers[0]) {
        put_line(b, "waived checks: %s", waivers);
    }
}

static void put_recent_change(struct buf *b, const struct result *status)
{
    static const char *const kinds[SOURCE_CHANGE_KINDS] = {
        [SOURCE_CHANGE_SWITCHOVER] = "switchover",
        [SOURCE_CHANGE_FAILOVER] = "failover",
        [SOURCE_CHANGE_AUTO] = "automatic failover"};
    int kind = state_name_find(SOURCE_CHANGE_KIND_NAMES, SOURCE_CHANGE_KINDS, VALUE(change_kind));
    int step = state_name_find(SOURCE_CHANGE_STEP_NAMES, SOURCE_CHANGE_STEPS, VALUE(change_step));
    bool has_ended = step == SOURCE_CHANGE_DONE || step == SOURCE_CHANGE_UNDONE;
    char oldest[TIME_SIZE];
    time_t limit = time(nullptr) - RECENT_S;
    struct tm tm;
    strftime(oldest, sizeof oldest, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&limit, &tm));
    if (VALUE(change_number)[0] && (!has_ended || strcmp(VALUE(change_since), oldest) >= 0)) {
        put_line(b, "source change: %s at %s from %s to %s%s",
                 kind < 0 ? VALUE(change_kind) : kinds[kind], VALUE(change_since),
                 VALUE(change_from), VALUE(change_to),
                 !has_ended                     ? " (not finished)"
                 : step == SOURCE_CHANGE_UNDONE ? " (undone)"
                                                : "");
    }
}

static void put_survival_and_archive(struct buf *b, const struct result *status)
{
    char first[TIME_SIZE], last[TIME_SIZE];
    if (VALUE(survives)[0]) {
        put_line(b, "survives: %s", VALUE(survives));
    }
    if (!VALUE(archive)[0]) {
        return;
    }
    if (status_time(status, STATUS_restorable_from, first) &&
        status_time(status, STATUS_restorable_to, last)) {
        put_line(b, "archive: restores from %s to %s", first, last);
        put_line(b, "last backup: %s, last rehearsal: %s",
                 status_time(status, STATUS_backup_last, first) ? first : "unknown",
                 status_time(status, STATUS_backup_rehearsed, last) ? last : "never");
    } else if (status_time(status, STATUS_archive_first, first) &&
               status_time(status, STATUS_archive_last, last)) {
        put_line(b, "archive: binlog from %s to %s", first, last);
        put_line(b, "last backup: none that Holdfast can restore");
    } else {
        put_line(b, "archive: no transactions yet");
    }
}

/* ---- the topology ---- */

enum { ROLE, ADDRESS, STATE, LAG, VERIFIED, CELLS };

struct table_line {
    char cell[CELLS][CELL_SIZE];
};

#define SET(column, ...) snprintf(line->cell[column], CELL_SIZE, __VA_ARGS__)
#define ITEM(column) rows_text(&r->topology.rows, row, column)

/* Returns `column` of the row whose `key` is `id`; "": there is none. */
static const char *look_up(const struct part *part, enum answer_column key, const char *id,
                           enum answer_column column)
{
    for (size_t i = 0; i < part->rows.nrows; i++) {
        if (!strcmp(rows_text(&part->rows, i, key), id)) {
            return rows_text(&part->rows, i, column);
        }
    }
    return "";
}

/* The state that the cluster has stored for a server. Without a leader, only
 * its role is known. */
static const char *stored_state(const struct report *r, size_t row)
{
    const char *state = look_up(&r->servers, SERVER_Server_id, ITEM(TOPOLOGY_Id), SERVER_State);
    return state[0] ? state : ITEM(TOPOLOGY_Role);
}

static void describe_source(const struct report *r, size_t row, struct table_line *line)
{
    const struct result *status = r->status;
    const char *state = stored_state(r, row);
    bool is_from_leader = !strcmp(VALUE(node_id), VALUE(leader_id));
    SET(ROLE, "source");
    SET(STATE, "%s",
        strcmp(state, "source") ? state
        : is_from_leader        ? VALUE(source_phase)
                                : "unknown");
}

/* Returns the resource that a member reports as saturated, or "" if there is none. */
static const char *saturation_of(const struct result *members, const char *id)
{
    for (size_t i = 0; i < members->nrows; i++) {
        if (!strcmp(rows_text(members, i, MEMBER_Id), id)) {
            return rows_text(members, i, MEMBER_Saturated);
        }
    }
    return "";
}

static void describe_node(const struct report *r, size_t row, struct table_line *line)
{
    bool votes = !strcmp(ITEM(TOPOLOGY_Role), "voter");
    SET(ROLE, "node %s", ITEM(TOPOLOGY_Id));
    const char *saturated = saturation_of(&r->members.rows, ITEM(TOPOLOGY_Id));
    SET(STATE, "%s%s%s%s%s", ITEM(TOPOLOGY_State), votes ? "" : ", ",
        votes ? "" : ITEM(TOPOLOGY_Role), saturated[0] ? ", saturated " : "", saturated);
    if (!ITEM(TOPOLOGY_Address)[0]) { /* the node does not listen for replicas, or has never
                                         answered */
        SET(ADDRESS, "%s", look_up(&r->members, MEMBER_Id, ITEM(TOPOLOGY_Id), MEMBER_Address));
    }
}

/* False: the row is only a client that has disconnected. */
static bool describe_replica(const struct report *r, size_t row, struct table_line *line)
{
    const char *state = stored_state(r, row);
    bool is_known = value_is_yes(ITEM(TOPOLOGY_Known));
    int seen = state_name_find(REPLICATION_STATE_NAMES, REPLICATION_STATES,
                               ITEM(TOPOLOGY_Replication));
    SET(ROLE, "%s", topology_role_word(state, value_is_yes(ITEM(TOPOLOGY_Candidate))));
    SET(STATE, "%s",
        topology_state_word(state, seen < 0 ? REPLICATION_UNKNOWN : (enum replication_state)seen,
                            ITEM(TOPOLOGY_State)));
    if (!is_known) {
        SET(ADDRESS, "%s (id %s)", ITEM(TOPOLOGY_Address), ITEM(TOPOLOGY_Id));
    }
    if (ITEM(TOPOLOGY_Lag_seconds)[0]) {
        SET(LAG, "%s%s s%s",
            value_is_yes(ITEM(TOPOLOGY_Lag_exact)) ? "" : ">= ", ITEM(TOPOLOGY_Lag_seconds),
            strcmp(ITEM(TOPOLOGY_Delay_seconds), "0") ? " (delayed)" : "");
    } else {
        SET(LAG, "unknown");
    }
    if (is_known) {
        char *cell = line->cell[VERIFIED];
        const char *seconds = rows_text(&r->topology.rows, row, TOPOLOGY_Verify_seconds);
        topology_describe_verification(&r->topology.rows, row, cell, CELL_SIZE);
        if (seconds[0]) {
            snprintf(cell + strlen(cell), CELL_SIZE - strlen(cell), " (takes %s)",
                     units_duration_text(strtoull(seconds, nullptr, 10)).text);
        }
    }
    return is_known || strcmp(ITEM(TOPOLOGY_State), REPLICA_STATUS_NAMES[REPLICA_IS_GONE]) != 0;
}

static void put_table(struct buf *b, const struct table_line *lines, size_t n)
{
    static const char *const titles[CELLS] = {"role", "address", "state", "lag", "verified"};
    LOCAL_GRID(grid, titles);
    for (size_t i = 0; i < n * CELLS; i++) {
        grid_add(&grid, lines[i / CELLS].cell[i % CELLS]);
    }
    grid_print(b, &grid, 0);
}

static void put_topology(struct buf *b, const struct report *r)
{
    struct table_line *lines = mem_array(r->topology.rows.nrows + 1, sizeof *lines), *line = lines;
    for (size_t row = 0; row < r->topology.rows.nrows; row++) {
        *line = (struct table_line){{""}};
        SET(ADDRESS, "%s", ITEM(TOPOLOGY_Address));
        switch (state_name_find(TOPOLOGY_KIND_NAMES, TOPOLOGY_KINDS, ITEM(TOPOLOGY_Kind))) {
        case TOPOLOGY_SOURCE: describe_source(r, row, line++); break;
        case TOPOLOGY_NODE: describe_node(r, row, line++); break;
        case TOPOLOGY_REPLICA: line += describe_replica(r, row, line); break;
        default: break;
        }
    }
    put_table(b, lines, (size_t)(line - lines));
    mem_free(lines);
}

void status_print_summary(struct buf *b, const struct report *r)
{
    headline_put_writes(b, r->status);
    buf_str(b, "\n");
    headline_put(b, r->status, r->problems.em.text[0] ? nullptr : &r->problems.rows);
    put_mode_and_failover(b, r->status);
    put_recent_change(b, r->status);
    put_survival_and_archive(b, r->status);
    if (status_begin_part(b, "Problems", &r->problems)) {
        status_put_problems(b, &r->problems.rows, SCREEN_WIDTH);
    }
    buf_str(b, "\n");
    if (r->topology.em.text[0]) {
        put_line(b, "The topology is unknown: %s", r->topology.em.text);
    } else {
        put_topology(b, r);
    }
}

/* ---- --verbose ---- */

static void status_put_node(struct buf *b, const struct result *status)
{
    const char *leader = status_shown(status, STATUS_leader_id);
    const unsigned width = STATUS_TITLE_WIDTH;
    out_pair(b, 0, width, "node", status_shown(status, STATUS_node_id));
    out_pair(b, 0, width, "version", status_shown(status, STATUS_version));
    out_pair(b, 0, width, "leader", strcmp(leader, "0") == 0 ? "none" : leader);
    out_pair(b, 0, width, "term", status_shown(status, STATUS_term));
    out_pair(b, 0, width, "applied index", status_shown(status, STATUS_applied_index));
    out_pair(b, 0, width, "GTIDs", status_shown(status, STATUS_gtid_executed));
}

static void status_put_archive(struct buf *b, const struct result *status)
{
    char first[TIME_SIZE], last[TIME_SIZE];
    const unsigned width = STATUS_TITLE_WIDTH;
    buf_str(b, "\nArchive:\n");
    out_pair(b, 2, width, "URL", status_shown(status, STATUS_archive));
    out_pair(b, 2, width, "binlog from", status_time(status, STATUS_archive_first, first));
    out_pair(b, 2, width, "binlog until", status_time(status, STATUS_archive_last, last));
    out_pair(b, 2, width, "lag (s)", status_shown(status, STATUS_archive_lag_seconds));
}

void status_put_members(struct buf *b, const struct result *members, size_t indent)
{
    static const char *const titles[] = {"id",   "address", "role",      "state", "version",
                                         "lag",  "disk ms", "commit ms", "site",  "client address",
                                         "goal", "note"};
    grid_print_rows(b, members, titles, sizeof titles / sizeof *titles, indent);
}

void status_print_details(struct buf *b, const struct report *r)
{
    buf_str(b, "\n");
    status_put_node(b, &r->own);
    if (status_begin_part(b, "Members", &r->members)) {
        status_put_members(b, &r->members.rows, 2);
    }
    buf_str(b, "\nSource:\n");
    if (status_shown(r->status, STATUS_source)[0]) {
        status_source_text(b, 2, r->status, nullptr);
    } else {
        buf_str(b, "  none is set\n");
    }
    if (status_shown(r->status, STATUS_archive)[0]) {
        status_put_archive(b, r->status);
    }
    if (status_begin_part(b, "Replica connections", &r->replicas)) {
        static const char *const titles[] = {"node",     "server id",    "address",     "account",
                                             "state",    "unsent bytes", "lag seconds", "file",
                                             "position", "since"};
        grid_print_rows(b, &r->replicas.rows, titles, sizeof titles / sizeof *titles, 2);
    }
}
