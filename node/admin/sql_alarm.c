/* sql_alarm.c: SHOW ALARMS and ACKNOWLEDGE ALARM. Alarms are part of the replicated state: they are
 * the same on all nodes, and survive restarts. An alarm records an event that somebody must
 * learn about even after it is over. Until then it is also in the list of problems (problems.h). */
#include "node/admin/handler.h"

#include <string.h>

void sql_show_alarms(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *table =
        table_of("#Id Kind State Acknowledged Since Until Source From_gtid To_gtid Text");
    for (size_t i = 0; i < state->n_alarms; i++) {
        const struct alarm *a = &state->alarms[i];
        char since[SQL_TIME_SIZE], until[SQL_TIME_SIZE];
        sql_time_text(a->since, since);
        sql_time_text(a->until, until);
        TABLE_ROW(table, a->id, alarm_kind_text(a->kind), a->until ? "ended" : "open",
                  a->acknowledged ? "yes" : "no", since, a->until ? until : NULL, a->source,
                  a->from, a->until ? a->to : NULL, a->text);
    }
    reply_rows(call->reply, table);
}

static bool build_acknowledge(struct control *control, const void *what, struct reply *reply,
                              struct buf *entry)
{
    uint64_t id;
    memcpy(&id, what, sizeof id);
    const struct alarm *alarm = state_alarm(cluster_state(control->cluster), id);
    if (!alarm) {
        return reply_fail(reply, "unknown alarm %llu; holdfast alarm list shows all alarms",
                          (unsigned long long)id);
    }
    if (alarm->acknowledged) {
        reply_ok(reply);
        reply_note(reply, "Note", 1105, "alarm %llu was already acknowledged",
                   (unsigned long long)id);
        return false;
    }
    struct entry_alarm e = {.verb = ALARM_ACKNOWLEDGE, .alarm = *alarm};
    entry_put_alarm(entry, &e);
    return true;
}

void sql_acknowledge_alarm(struct sql_call *call)
{
    uint64_t id;
    if (sql_read_number(call, &id) && sql_expect_end(call)) {
        sql_propose(call, build_acknowledge, &id, sizeof id);
    }
}
