/* sql_barrier.c: ALTER BARRIER, with which a procedure has a server's barrier armed, disarmed or
 * lifted. The statement does not wait: its caller repeats it until the answer says "settled".
 *
 * Failure mode: there is no leader. ALTER LOCAL BARRIER ... RELEASE still works, because the guard
 * is connected to every node. The guard tells the next leader of it. */
#include "node/failover/failover_impl.h"
#include "node/failover/handlers.h"
#include "node/source/feeds.h"

static void sql_reply_barrier(struct sql_call *call, struct barrier_report report)
{
    struct table *table = table_for(ANSWER_BARRIER);
    TABLE_ROW(table, BARRIER_STATE_NAMES[report.state], report.guard.is_known ? "yes" : "no",
              report.holds_commits ? "yes" : "no", report.is_settled ? "yes" : "no");
    reply_rows(call->reply, table);
}

void sql_show_barrier(struct sql_call *call)
{
    uint32_t server_id = 0;
    if (sql_read_u32(call, &server_id) && sql_expect_end(call)) {
        sql_reply_barrier(call, monitor_get_barrier(call->control->monitor, server_id));
    }
}

void sql_alter_barrier(struct sql_call *call)
{
    uint32_t server_id = 0;
    enum barrier_wish wish = WISH_RELEASE;
    if (!sql_read_u32(call, &server_id)) {
        return;
    }
    if (!sql_row_has(call, "LOCAL")) {
        wish = sql_take_word(call, "ARM")      ? WISH_ARM
               : sql_take_word(call, "DISARM") ? WISH_DISARM
                                               : wish;
    }
    /* A gate could lift its own barrier anyway, and says so before it does. */
    bool is_allowed = wish == WISH_RELEASE ? sql_need_word(call, "RELEASE") &&
                                                 sql_may_speak_for(call, server_id, SQL_ADMIN)
                                           : sql_require_role(call, SQL_ADMIN);
    if (!is_allowed || !sql_expect_end(call)) {
        return;
    }
    if (wish == WISH_RELEASE) {
        feeds_lift(source_feeds(call->control->source), server_id);
    }
    sql_reply_barrier(call, monitor_wish_for_barrier(call->control->monitor, server_id, wish));
}
