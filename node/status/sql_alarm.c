/* sql_alarm.c: the statements about alarms. Alarms are part of the replicated state: they are
 * the same on all nodes, and survive restarts. An alarm records an event that an operator must
 * learn about even after it is over. Until then it is also in the list of problems (problems.h). */
#include "node/status/handlers.h"

#include "raft/core/message.h"

#include <stdio.h>
#include <string.h>

void sql_show_alarms(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *table = table_for(ANSWER_ALARM);
    for (size_t i = 0; i < state->n_alarms; i++) {
        const struct alarm *a = &state->alarms[i];
        char since[SQL_TIME_SIZE], until[SQL_TIME_SIZE];
        sql_time_text(a->since, since);
        sql_time_text(a->until, until);
        bool has_uuid = a->kind == ALARM_ERRANT_REPLICA && strcmp(a->to, ALARM_NONE_LEFT) != 0;
        const char *to = has_uuid ? "" : a->to;
        TABLE_ROW(table, a->id, alarm_kind_text(a->kind), time_is_set(a->until) ? "ended" : "open",
                  a->acknowledged ? "yes" : "no", since, time_is_set(a->until) ? until : nullptr,
                  a->source, a->from, time_is_set(a->until) ? to : nullptr, a->text);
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
        return reply_fail(reply, ERROR_unknown_alarm,
                          "unknown alarm %llu; holdfast alarm list shows all alarms",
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

static bool build_alarm(struct control *, const void *what, struct reply *, struct buf *entry)
{
    entry_put_alarm(entry, what);
    return true;
}

void sql_report_loss(struct sql_call *call)
{
    struct wall_time now = env_wall(call->control->loop);
    struct entry_alarm e = {.verb = ALARM_BEGIN,
                            .alarm = {.kind = ALARM_LOSS_ACCEPTED, .since = now, .until = now}};
    const char *risk = sql_take_string(call);
    sql_need_word(call, "REASON");
    const char *reason = sql_take_public(call);
    if (sql_expect_end(call)) {
        snprintf(e.alarm.source, sizeof e.alarm.source, "%s", call->session->user);
        snprintf(e.alarm.text, sizeof e.alarm.text, "%s accepted possible data loss (%.150s): %.*s",
                 call->session->user, reason, (int)strcspn(risk, "\n"), risk);
        sql_propose(call, build_alarm, &e, sizeof e);
    }
}
