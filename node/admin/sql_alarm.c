/* sql_alarm.c: SHOW ALARMS and ACKNOWLEDGE ALARM. Alarms are part of the replicated state: they are
 * the same on all nodes, and survive restarts. */
#include "node/admin/handler.h"
#include "node/serve/serve.h"
#include "node/monitor/quorum.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* Puts an alarm that only this node knows. It ends by itself, so it has no id and cannot be
 * acknowledged. */
__attribute__((format(printf, 5, 6))) static void put_local_alarm(struct table *table,
                                                                  const char *kind,
                                                                  uint64_t since_wall,
                                                                  const char *source,
                                                                  const char *text, ...)
{
    char since[SQL_TIME_SIZE], line[1024];
    va_list ap;
    va_start(ap, text);
    vsnprintf(line, sizeof line, text, ap);
    va_end(ap);
    sql_time_text(since_wall, since);
    TABLE_ROW(table, NULL, kind, "open", "no", since, NULL, source, NULL, NULL, line);
}

/* Puts an alarm for each member that this node cannot reach. */
static void put_missing_members(const struct sql_call *call, struct table *table)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(call->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        char node[32];
        if (!quorum_is_missing(m)) {
            continue;
        }
        snprintf(node, sizeof node, "node %llu", (unsigned long long)m->id);
        put_local_alarm(
            table, "member_unreachable",
            m->reported ? env_wall(call->control->loop) - m->age / 1000
                        : call->control->started_wall,
            node,
            "it does not answer at %s: %s. Start holdfastd there; if its disk is lost: holdfast member replace %llu",
            m->address, m->trouble[0] ? m->trouble : "no connection", (unsigned long long)m->id);
    }
}

/* Puts an alarm for each client that named an account for replicas, was refused at the login during
 * the last day, and has not logged in since. Most of these are replicas with an old password. */
static void put_refused_replicas(const struct sql_call *call, struct table *table)
{
    const struct refused_client *c;
    uint64_t now = env_wall(call->control->loop);
    for (size_t at = 0; (c = refused_next(serve_refused(call->control->serve), &at, now));) {
        put_local_alarm(
            table, "replica_refused", c->since, c->host,
            "this node refuses its login as %s. If it is a replica, set the account's new password there and start replication again",
            c->user);
    }
}

/* Puts alarms about passwords that were encrypted with another secret than this node has. */
static void put_unreadable_passwords(const struct sql_call *call, struct table *table)
{
    static const char why[] = "encrypted with another [raft] secret_file";
    const struct state *state = cluster_state(call->control->cluster);
    const struct user_account *first = NULL;
    uint32_t key = cluster_seal_key(call->control->cluster)->id;
    size_t n = 0;
    if (state->source.seal.key && state->source.seal.key != key) {
        put_local_alarm(
            table, "password_unreadable", call->control->started_wall, state->source.host,
            "the password for the source was %s, so the node cannot log in there. Set it again: holdfast source set password=-",
            why);
    }
    for (size_t i = 0; i < state->n_users; i++) {
        const struct seal *seal = &state->users[i].secret.seal;
        if (seal->key && seal->key != key) {
            first = first ? first : &state->users[i];
            n++;
        }
    }
    if (n) {
        put_local_alarm(
            table, "password_unreadable", call->control->started_wall, first->name,
            "%zu account%s a password that was %s, so most clients are refused. Set each password again, beginning with: holdfast user passwd %s@%s",
            n, n == 1 ? " has" : "s have", why, first->name, first->host);
    }
}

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
    put_missing_members(call, table);
    put_refused_replicas(call, table);
    put_unreadable_passwords(call, table);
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
