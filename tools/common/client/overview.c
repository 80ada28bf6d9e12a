/* overview.c: summarizes all clusters of this machine, the worst first.
 *
 * Happy path: each node reports its status and its topology, the leader's status, and the problems
 * of all members. The state of a cluster is the one that `holdfast status --check` would give it.
 *
 * Failure modes: the node is stopped or frozen, or it waits for a member that is. The cluster is
 * then unknown, unless the answers so far show that commits are not protected. */
#include "tools/common/client/overview.h"

#include "protocol/base/mem.h"
#include "tools/common/client/headline.h"
#include "tools/common/client/topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int CELL_SIZE = 400;
constexpr int COLUMNS = 9;

struct summary {
    const char *name;
    enum status_check state;
    char unknown[CELL_SIZE]; /* why the verdict or the problems are unknown; "": they are known */
    struct result own, problems;
    struct result leader; /* the status with the verdict; without rows if that is unknown */
    struct topology topology;
};

/* ---- asking ---- */

static bool summary_ask_node(struct summary *s, struct node *node)
{
    if (node_try(node, "SHOW STATUS LIKE 'Holdfast_%'", &s->own) ||
        topology_read(node, &s->topology)) {
        local_node_explain(node, s->unknown, sizeof s->unknown);
        return false;
    }
    return true;
}

/* Only the leader knows the source. Without a leader, the node itself has the verdict. */
static bool summary_ask_leader(struct summary *s, struct node *node)
{
    const char *leader = status_shown(&s->own, STATUS_leader_id);
    if (node_try(node,
                 strcmp(leader, "0") != 0 ? "SHOW CLUSTER STATUS LIKE 'Holdfast_%'"
                                          : "SHOW STATUS LIKE 'Holdfast_%'",
                 &s->leader)) {
        snprintf(s->unknown, sizeof s->unknown, "the leader, node %s, does not answer", leader);
        return false;
    }
    return true;
}

static void summary_ask(const struct local_cluster *cluster, struct node *node, void *answer)
{
    struct summary *s = answer;
    *s = (struct summary){.name = cluster->name,
                          .state = CHECK_IS_UNKNOWN,
                          .own = rows_new(),
                          .problems = rows_new(),
                          .leader = rows_new()};
    if (!summary_ask_node(s, node) || !summary_ask_leader(s, node)) {
        return;
    }
    bool has_problems = !node_try(node, "SHOW PROBLEMS", &s->problems);
    if (!has_problems || s->problems.warnings) {
        snprintf(s->unknown, sizeof s->unknown,
                 "a member does not answer, so its problems are unknown");
    }
    s->state = status_judge(&s->leader, has_problems ? &s->problems : nullptr);
}

static void summary_free(struct summary *s)
{
    result_free(&s->own);
    result_free(&s->problems);
    result_free(&s->leader);
    topology_free(&s->topology);
}

/* ---- what the answers say ---- */

static const enum status_check WORST_FIRST[] = {CHECK_IS_CRITICAL, CHECK_IS_UNKNOWN,
                                                CHECK_IS_WARNING, CHECK_IS_OK};
static const char *const STATE_NAMES[] = {[CHECK_IS_OK] = "ok",
                                          [CHECK_IS_WARNING] = "warning",
                                          [CHECK_IS_CRITICAL] = "critical",
                                          [CHECK_IS_UNKNOWN] = "unknown"};

static bool summary_is_protected(const struct summary *s)
{
    return value_is_yes(status_value(&s->leader, STATUS_protected));
}

static int summary_rank(const struct summary *s)
{
    int rank = 0;
    while (WORST_FIRST[rank] != s->state) {
        rank++;
    }
    return 2 * rank + summary_is_protected(s);
}

static int summary_compare(const void *a, const void *b)
{
    const struct summary *first = a, *second = b;
    int difference = summary_rank(first) - summary_rank(second);
    return difference ? difference : strcmp(first->name, second->name);
}

struct replica_lag {
    size_t replicas;
    bool is_known;    /* the lag of each replica is measured */
    uint64_t seconds; /* of the replica that lags most */
};

/* A replica that is delayed on purpose does not count. */
static struct replica_lag summary_lag(const struct summary *s)
{
    struct replica_lag lag = {.is_known = s->topology.n > 0};
    for (const struct topology_item *item = s->topology.items;
         s->topology.n && item < s->topology.items + s->topology.n; item++) {
        if (topology_is_awaited(item)) {
            lag.replicas++;
            lag.is_known = lag.is_known && item->has_lag && item->lag_is_exact;
            lag.seconds = item->has_lag && item->lag > lag.seconds ? item->lag : lag.seconds;
        }
    }
    return lag;
}

/* The variable as the leader has told it, or else as the node here knows it. */
static const char *summary_value(const struct summary *s, enum status_variable variable)
{
    return status_shown(s->leader.nrows ? &s->leader : &s->own, variable);
}

/* ---- text ---- */

static void summary_lag_cell(const struct summary *s, char cell[CELL_SIZE])
{
    struct replica_lag lag = summary_lag(s);
    if (lag.replicas && (lag.is_known || lag.seconds)) {
        snprintf(cell, CELL_SIZE, "%s%" PRIu64 " s", lag.is_known ? "" : ">= ", lag.seconds);
    } else {
        snprintf(cell, CELL_SIZE, "%s", lag.is_known ? "-" : "?");
    }
}

static void summary_problem_cell(const struct summary *s, char cell[CELL_SIZE])
{
    char more[40] = "";
    if (s->problems.nrows > 1) {
        snprintf(more, sizeof more, " and %zu more", s->problems.nrows - 1);
    }
    if (s->problems.nrows) {
        snprintf(cell, CELL_SIZE, "%s (%.200s)%s", rows_text(&s->problems, 0, PROBLEM_Kind),
                 rows_text(&s->problems, 0, PROBLEM_Subject), more);
    } else {
        snprintf(cell, CELL_SIZE, "%s", s->unknown[0] ? s->unknown : "-");
    }
}

static void summary_cells(const struct summary *s, char cells[COLUMNS][CELL_SIZE])
{
    const char *source = summary_value(s, STATUS_source),
               *leader = summary_value(s, STATUS_leader_id),
               *archive_lag = status_shown(&s->leader, STATUS_archive_lag_seconds);
    snprintf(cells[0], CELL_SIZE, "%s", s->name);
    snprintf(cells[1], CELL_SIZE, "%s", STATE_NAMES[s->state]);
    enum writes_state writes = headline_writes_state(&s->leader);
    snprintf(cells[2], CELL_SIZE, "%s",
             writes == WRITES_UNKNOWN ? "?" : WRITES_STATE_NAMES[writes]);
    snprintf(cells[3], CELL_SIZE, "%s",
             summary_is_protected(s)                            ? "yes"
             : !s->leader.nrows || s->state == CHECK_IS_WARNING ? "?"
                                                                : "no");
    snprintf(cells[4], CELL_SIZE, "%s", source[0] ? source : s->own.nrows ? "-" : "?");
    snprintf(cells[5], CELL_SIZE, "%s%s",
             !leader[0]             ? "?"
             : !strcmp(leader, "0") ? "none"
                                    : leader,
             value_is_yes(status_value(&s->own, STATUS_leads)) ? " (here)" : "");
    summary_lag_cell(s, cells[6]);
    if (s->leader.nrows && !summary_value(s, STATUS_archive)[0]) {
        snprintf(cells[7], CELL_SIZE, "-");
    } else {
        snprintf(cells[7], CELL_SIZE, "%s%s", archive_lag, archive_lag[0] ? " s behind" : "?");
    }
    summary_problem_cell(s, cells[8]);
}

static void overview_put_table(const struct summary *all, size_t n, struct buf *out)
{
    static const char titles[COLUMNS][CELL_SIZE] = {
        "CLUSTER", "STATE", "WRITES", "PROTECTED", "SOURCE", "LEADER", "LAG", "ARCHIVE", "PROBLEM"};
    char (*lines)[COLUMNS][CELL_SIZE] = mem_array(n + 1, sizeof *lines);
    size_t width[COLUMNS] = {};
    memcpy(lines[0], titles, sizeof titles);
    for (size_t i = 0; i < n; i++) {
        summary_cells(&all[i], lines[i + 1]);
    }
    for (size_t i = 0; i <= n; i++) {
        for (size_t c = 0; c < COLUMNS; c++) {
            width[c] = strlen(lines[i][c]) > width[c] ? strlen(lines[i][c]) : width[c];
        }
    }
    for (size_t i = 0; i <= n; i++) {
        for (size_t c = 0; c + 1 < COLUMNS; c++) {
            out_text(out, "", lines[i][c], "");
            buf_printf(out, "%*s", (int)(width[c] - strlen(lines[i][c]) + 2), "");
        }
        out_text(out, "", lines[i][COLUMNS - 1], "\n");
    }
    mem_free(lines);
}

/* Example: "50 clusters: 1 critical, 49 ok". */
static void overview_put_counts(const struct summary *all, size_t n, struct buf *out)
{
    const char *between = ": ";
    buf_printf(out, "%zu cluster%s", n, n == 1 ? "" : "s");
    for (size_t rank = 0; rank < sizeof WORST_FIRST / sizeof *WORST_FIRST; rank++) {
        size_t count = 0;
        for (size_t i = 0; i < n; i++) {
            count += all[i].state == WORST_FIRST[rank];
        }
        if (count) {
            buf_printf(out, "%s%zu %s", between, count, STATE_NAMES[WORST_FIRST[rank]]);
            between = ", ";
        }
    }
    buf_str(out, "\n");
}

static void overview_put_check(const struct summary *all, size_t n, enum status_check worst,
                               struct buf *out)
{
    char problem[CELL_SIZE];
    status_begin_check(out, worst);
    overview_put_counts(all, n, out);
    for (size_t i = 0; i < n && all[i].state != CHECK_IS_OK; i++) {
        summary_problem_cell(&all[i], problem);
        buf_printf(out, "  %s: %s: ", all[i].name, STATE_NAMES[all[i].state]);
        out_text(out, "", problem, "\n");
    }
}

/* ---- JSON ---- */

static void summary_put_json(const struct summary *s, struct json *j)
{
    struct replica_lag lag = summary_lag(s);
    const char *source = summary_value(s, STATUS_source);
    json_open(j, nullptr, '{');
    json_str(j, "name", s->name);
    json_str(j, "state", STATE_NAMES[s->state]);
    json_str(j, "unknown_reason", s->unknown[0] ? s->unknown : nullptr);
    status_json_bool(j, "protected", &s->leader, STATUS_protected);
    status_json_str(j, "protected_reason", &s->leader, STATUS_protected_reason);
    status_json_writes(j, &s->leader);
    json_str(j, "source", source[0] ? source : nullptr);
    json_number(j, "node_id", status_value(&s->own, STATUS_node_id));
    json_number(j, "leader_id", summary_value(s, STATUS_leader_id));
    if (s->topology.n) {
        json_u64(j, "replicas", lag.replicas);
    } else {
        json_str(j, "replicas", nullptr);
    }
    json_u64(j, "lag_seconds", lag.seconds);
    json_bool(j, "lag_exact", lag.is_known);
    status_json_str(j, "archive", &s->leader, STATUS_archive);
    json_number(j, "archive_lag_seconds", status_value(&s->leader, STATUS_archive_lag_seconds));
    json_rows(j, "problems", &s->problems);
    json_close(j, '}');
}

enum status_check overview_show(const struct local_clusters *list, double seconds,
                                enum status_form form, struct buf *out)
{
    size_t n = list->n;
    struct summary *all = mem_array(n + 1, sizeof *all);
    local_nodes_ask(list, seconds, summary_ask, all, sizeof *all);
    qsort(all, n, sizeof *all, summary_compare);
    enum status_check worst = n ? all->state : CHECK_IS_UNKNOWN;
    if (form == STATUS_AS_CHECK) {
        overview_put_check(all, n, worst, out);
    } else if (form == STATUS_AS_TEXT) {
        overview_put_counts(all, n, out);
        buf_str(out,
                list->is_drained ? "this machine is drained, until holdfast undrain\n\n" : "\n");
        overview_put_table(all, n, out);
    } else {
        struct json j = json_begin(out, '{');
        json_str(&j, "state", STATE_NAMES[worst]);
        json_bool(&j, "drained", list->is_drained);
        json_open(&j, "clusters", '[');
        for (size_t i = 0; i < n; i++) {
            summary_put_json(&all[i], &j);
        }
        json_close(&j, ']');
        json_end(&j, '}');
    }
    for (size_t i = 0; i < n; i++) {
        summary_free(&all[i]);
    }
    mem_free(all);
    return worst;
}
