/* sql_drain.c: the statements with which `holdfast drain` and `restart` work: ALTER NODE
 * DRAIN, and SHOW CLUSTER READINESS.
 *
 * Two machines may be drained at the same moment. So each command first drains its node, and then
 * asks for FRESH reports. The question carries this node's own report. So of two nodes, at least
 * one learns that the other is drained.
 *
 * Example: n1 is drained and asks n2. n2 answers "not drained", and knows from then on that n1 is.
 * If n2 is drained a moment later, it counts n1 as down. */
#include "node/admin/members/handlers.h"
#include "node/admin/members/members.h"
#include "protocol/base/mem.h"

constexpr struct duration DRAIN_MAX = SECONDS(86400);
/* a voter asks the source twice a second; after this silence it has lost it */
constexpr struct duration SILENT_TIME = MILLISECONDS(1500);

void sql_drain_node(struct sql_call *call)
{
    struct control *control = call->control;
    bool drains = !sql_row_has(call, "UNDRAIN"), limited = drains && sql_take_word(call, "FOR");
    uint64_t seconds = 0;
    if (limited && sql_read_number(call, &seconds) && seconds > duration_s(DRAIN_MAX)) {
        sql_fail(call, ERROR_invalid_argument, "invalid number of seconds (0-%" PRIu64 ")",
                 duration_s(DRAIN_MAX));
    }
    if (!sql_expect_end(call)) {
        return;
    }
    if (limited) {
        cluster_drain_for(control->cluster, SECONDS(seconds));
    } else {
        env_log(control->loop, ENV_INFO, "node: %s", drains ? "drained" : "no longer drained");
        cluster_drain(control->cluster, drains);
    }
}

/* Why commits could not rely on the member. NULL: they could, if it has caught up. */
static const char *member_trouble(const struct cluster_member_info *m, uint64_t round)
{
    return !m->up || !m->reported               ? "is unreachable"
           : !m->self && m->answered < round    ? "does not answer"
           : m->speed.stalled_ms                ? "has a hung disk"
           : m->need.disk.is_out_of_room        ? "is out of disk space"
           : m->log_health != LOG_INTACT        ? "is repairing its Raft log"
           : m->to_fetch                        ? "is fetching missing files"
           : m->goal && m->goal != MEMBER_VOTER ? "is being removed or demoted"
                                                : nullptr;
}

/* A voter that has lost the source cannot lead, unless all have: then the source is down. */
static bool has_lost_source(const struct cluster_member_info *m,
                            const struct cluster_member_info *infos, size_t n)
{
    bool is_up = false;
    for (const struct cluster_member_info *other = infos; other < infos + n; other++) {
        is_up = is_up || (other->role == CLUSTER_VOTER && other->up && other->reported &&
                          other->speed.silent_ms < duration_ms(SILENT_TIME));
    }
    return is_up && m->speed.silent_ms >= duration_ms(SILENT_TIME);
}

/* Why another voter could not lead while this node is down. NULL: it could. */
static const char *member_lead_trouble(const struct cluster_member_info *m,
                                       const struct cluster_member_info *infos, size_t n)
{
    return m->self                        ? nullptr
           : !m->does_without_us          ? "reaches too few other voters"
           : has_lost_source(m, infos, n) ? "cannot reach the source"
                                          : nullptr;
}

/* `round`: the poll that each member must have answered; 0: none. */
static struct table *list_readiness(const struct control *control, uint64_t round)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct table *table = table_for(ANSWER_READINESS);
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        TABLE_ROW(table, m->id, m->address, m->role == CLUSTER_VOTER ? "yes" : "no",
                  m->self ? "yes" : "no", m->leader ? "yes" : "no", m->up ? "yes" : "no",
                  DRAIN_STATE_NAMES[m->drain], member_trouble(m, round),
                  member_lead_trouble(m, infos, n), m->stored, m->applied);
        table_text(table, "no"); /* May_balance: the programs of version 0.5 require the column */
    }
    return table;
}

struct readiness_question {
    struct sql_request *request;
    uint64_t round;
};

static void readiness_was_polled(void *arg)
{
    struct readiness_question *q = arg;
    if (q->request->control->closing) {
        control_reply_closing(q->request, false);
    } else {
        reply_rows(&q->request->reply, list_readiness(q->request->control, q->round));
        control_reply(q->request);
    }
    mem_free(q);
}

void sql_show_readiness(struct sql_call *call)
{
    bool fresh = sql_take_word(call, "FRESH");
    if (!sql_expect_end(call)) {
        return;
    }
    if (fresh) {
        struct readiness_question *q = MEM_NEW(struct readiness_question, .request = call->request);
        call->later = true;
        q->round = cluster_poll(call->control->cluster, readiness_was_polled, q);
    } else {
        reply_rows(call->reply, list_readiness(call->control, 0));
    }
}
