/* sql_problems.c: SHOW PROBLEMS: the problems that all members find (problems.h), in one list.
 *
 * Happy path: this node asks each other member for its part (the same statement with LOCAL). The
 * leader's part has the problems of the whole cluster.
 *
 * Failure modes: the problems of a member that does not answer are missing, with a warning. If that
 * member is the leader, nothing is known about the source. An empty list would then read as "all is
 * well", so the list gets the problem no_leader. While there is no leader, every node finds the
 * problems of the cluster; only this node's are shown. */
#include "node/admin/gather.h"
#include "node/status/handlers.h"
#include "node/status/problems.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>

static void put_problems(struct table *table, const struct problem_list *list, uint64_t node)
{
    for (const struct problem *p = list->first; p; p = p->next) {
        if (p->cause) {
            continue;
        }
        char since[SQL_TIME_SIZE];
        sql_time_text(p->since, since);
        TABLE_ROW(table, PROBLEM_KIND_ROWS[p->kind].name,
                  p->is_passing ? SEVERITY_WARNING : problem_severity(p->kind), p->subject, since,
                  p->text, p->action, p->command, node);
        table_number_if(table, p->alarm, p->alarm);
        table_text(table, p->code[0] ? p->code : nullptr);
    }
}

/* Copies the rows that belong into the answer. `judge`: the node whose problems of the cluster
 * count. */
static void copy_problems(struct table *to, const struct table *from, bool critical, uint64_t judge)
{
    for (size_t row = 0; row < table_rows(from); row++) {
        const struct problem_kind_row *kind =
            problem_kind_find(table_cell_text(from, row, AT_PROBLEM_Kind));
        bool is_warning = !strcmp(table_cell_text(from, row, AT_PROBLEM_Severity),
                                  SEVERITY_WARNING);
        uint64_t node = strtoull(table_cell_text(from, row, AT_PROBLEM_Node), nullptr, 10);
        if (is_warning != critical && (!kind || kind->scope == SCOPE_NODE || node == judge)) {
            table_copy_row(to, from, row);
        }
    }
}

static bool still_leads(const struct cluster *cluster, uint64_t id)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX);
    bool is_up = false;
    for (size_t i = 0; i < n; i++) {
        is_up |= infos[i].id == id && infos[i].up;
    }
    return is_up && cluster_leader(cluster) == id;
}

static void put_silent_leader(const struct control *control, uint64_t leader, const char *why,
                              struct table *table)
{
    LOCAL_PROBLEMS(list);
    struct problem *p = problem_add(&list, PROBLEM_no_leader, "cluster",
                                    "the leader, node %" PRIu64
                                    ", does not answer (%s), so the state of the source is unknown",
                                    leader, why);
    p->since = env_wall(control->loop);
    p->is_passing = !still_leads(control->cluster, leader);
    problem_advise(p, "If the members do not elect another leader within seconds, check them",
                   "holdfast member list");
    put_problems(table, &list, cluster_id(control->cluster));
}

/* One statement that waits for the members' answers. */
struct problems_question {
    struct sql_request *request;
    uint64_t leader; /* when the question was sent; 0: there was none */
};

static void problems_gathered(void *arg, const struct gathered *all)
{
    struct problems_question *q = arg;
    const struct control *control = q->request->control;
    struct table *table = table_for(ANSWER_PROBLEM);
    uint64_t judge = q->leader ? q->leader : cluster_id(control->cluster);
    /* A leader that has lost the lead meanwhile may have answered with its own problems only. */
    const char *unknown = q->leader && q->leader != cluster_id(control->cluster) &&
                                  q->leader != cluster_leader(control->cluster)
                              ? "it is no longer the leader"
                              : nullptr;
    for (size_t i = 0; i < all->n_silent; i++) {
        unknown = all->silent[i].id == q->leader ? all->silent[i].why : unknown;
    }
    if (unknown) {
        put_silent_leader(control, q->leader, unknown, table);
    }
    copy_problems(table, all->rows, true, judge);
    copy_problems(table, all->rows, false, judge);
    gather_warn(all, "problems", &q->request->reply);
    reply_rows(&q->request->reply, table);
    control_reply(q->request);
    mem_free(q);
}

void sql_show_problems(struct sql_call *call)
{
    struct control *control = call->control;
    bool local = sql_take_word(call, "LOCAL");
    if (local) { /* a member of version 0.5 adds these words, which change nothing */
        (void)sql_match(call, "WITH CODES");
    }
    if (!sql_expect_end(call)) {
        return;
    }
    LOCAL_PROBLEMS(list);
    struct table *own = table_for(ANSWER_PROBLEM);
    problems_find(control, &list);
    put_problems(own, &list, cluster_id(control->cluster));
    if (local) {
        reply_rows(call->reply, own);
        return;
    }
    call->later = true;
    gather_rows(control, call->session, "SHOW PROBLEMS LOCAL", own, problems_gathered,
                MEM_NEW(struct problems_question, .request = call->request,
                        .leader = cluster_leader(control->cluster)));
}
