/* gather.c: asks each other member, and waits for all answers; see gather.h.
 *
 * Failure modes: a member that is unreachable, does not answer in time, answers with an error or
 * returns different columns is marked as unresponsive. */
#include "node/admin/gather.h"

#include "protocol/base/mem.h"

#include <stdio.h>

constexpr int QUESTION_MAX = 4096; /* maximum size of a question to another member, bytes */

struct gathering {
    struct gathered result;
    unsigned waits; /* members that have not answered yet, plus 1 while members are being asked */
    gather_done *done;
    void *arg;
};

struct asked_member {
    struct gathering *gathering;
    uint64_t id;
};

static void gather_count_down(struct gathering *g)
{
    if (--g->waits == 0) {
        g->done(g->arg, &g->result);
        table_free(g->result.rows);
        mem_free(g);
    }
}

static void gather_member_replied(void *arg, int status, struct cur *answer)
{
    struct asked_member *m = arg;
    struct gathering *g = m->gathering;
    struct gathered *result = &g->result;
    struct reply reply = {.kind = REPLY_OK};
    uint64_t index;
    if (status || !reply_read(answer, &reply, &index)) {
        reply_fail(&reply, ERROR_member_unreachable, "%s",
                   status ? err_text(status) : "its answer is invalid");
    }
    if (reply.kind == REPLY_ROWS && table_columns(reply.table) == table_columns(result->rows)) {
        for (size_t row = 0; row < table_rows(reply.table); row++) {
            table_copy_row(result->rows, reply.table, row);
        }
    } else {
        result->silent[result->n_silent].id = m->id;
        snprintf(result->silent[result->n_silent].why, sizeof result->silent->why, "%.120s",
                 reply.kind == REPLY_ERROR ? reply.message : "it runs another version");
        result->n_silent++;
    }
    reply_free(&reply);
    mem_free(m);
    gather_count_down(g);
}

void gather_rows(struct control *control, const struct sql_session *session, const char *statement,
                 struct table *own, gather_done *done, void *arg)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct gathering *g = MEM_NEW(struct gathering, .result.rows = own, .waits = 1, .done = done,
                                  .arg = arg);
    LOCAL_BUF(question, QUESTION_MAX);
    buf_u8(&question, CONTROL_STATEMENT);
    buf_lenenc_str(&question, statement);
    sql_session_put(session, &question);
    for (size_t i = 0; i < n; i++) {
        if (!infos[i].self && infos[i].role != CLUSTER_INVITED) {
            g->waits++;
            cluster_ask(control->cluster, infos[i].id, &question, gather_member_replied,
                        MEM_NEW(struct asked_member, .gathering = g, .id = infos[i].id));
        }
    }
    gather_count_down(g);
}

void gather_warn(const struct gathered *result, const char *what, struct reply *reply)
{
    for (size_t i = 0; i < result->n_silent; i++) {
        reply_note(reply, "Warning", ERROR_member_silent, "cannot list the %s of node %llu: %s",
                   what, (unsigned long long)result->silent[i].id, result->silent[i].why);
    }
}
