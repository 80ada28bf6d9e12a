/* sql_source_change.c: the statements with which `holdfast switchover`, `failover` and `source
 * resume` read and write the record of a source change (raft/state/source_change.h).
 *
 * Failure modes: a runner whose statement got no answer sends it again. So a step that is already
 * recorded is answered with OK. Reading fails if no majority confirms that this node is up to date:
 * a stale answer could name the wrong source, or make a caller cut acknowledged transactions. */
#include "node/accounts/accounts.h"
#include "node/failover/failover.h"
#include "node/failover/failover_impl.h"
#include "node/failover/handlers.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Returns the reason why the old source's binlog must not be cut at the end of its era. "": cutting
 * is safe. */
static const char *doubt_about_end(const struct cluster *cluster, const struct era_end *end)
{
    const struct state *state = cluster_state(cluster);
    if (end->era && strcmp(end->cluster, cluster_name(cluster)) != 0) {
        return "the cluster went through --force-new-cluster, and may be missing acknowledged "
               "commits";
    }
    if (end->era && end->era <= state->era_floor) {
        return "the cluster has forgotten that history (holdfast source reset)";
    }
    for (size_t i = 0; end->era && i < state->n_eras; i++) {
        if (state->eras[i].id > end->era && state->eras[i].origin.server_id == end->server_id) {
            return "the cluster has followed that server again since this change";
        }
    }
    for (size_t i = 0; end->era && i < state->n_alarms; i++) {
        if (state->alarms[i].kind == ALARM_COMMITS_LOST && !state->alarms[i].acknowledged) {
            return "the cluster may be missing acknowledged commits (alarm commits_lost)";
        }
    }
    return end->doubt;
}

void sql_put_doubt(struct table *table, const struct control *control, uint32_t server_id)
{
    const struct state *state = cluster_state(control->cluster);
    const struct source_change *change =
        source_change_find(state, servers_status(state, server_id).replaced_by);
    struct era_end end = {.doubt = "the cluster does not know how its time as the source ended"};
    if (servers_durability(state, server_id).state != SYNC_UNRECOVERED) {
        end.doubt[0] = 0;
    } else if (change) {
        end = change->end;
    } else if (server_id == servers_source_id(state)) {
        failover_judge_end(control->failover, &end);
        end.era = state_era(state)->id;
    }
    TABLE_1(table, doubt_about_end(control->cluster, &end));
}

void sql_show_source_changes(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    if (!sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_CHANGE);
    for (size_t i = state->n_source_changes; i--;) {
        const struct source_change *h = &state->source_changes[i];
        char since[SQL_TIME_SIZE], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
        sql_time_text(h->since, since);
        source_change_address(h->from_host, h->from_port, from);
        source_change_address(h->to_host, h->to_port, to);
        TABLE_ROW(table, h->number, SOURCE_CHANGE_KIND_NAMES[h->kind],
                  SOURCE_CHANGE_STEP_NAMES[h->step], since, from, to, h->end.file, h->end.offset,
                  h->cut, h->end.era, h->end.server_id, h->end.crc);
        TABLE_6(table, doubt_about_end(call->control->cluster, &h->end), h->end.fenced_until,
                h->stops_old ? "yes" : "no", h->tables, h->from_id, h->to_id);
        struct duration duration;
        table_text(table, h->cause[0] ? h->cause : nullptr);
        bool is_known = source_change_downtime(h, &duration);
        table_number_if(table, is_known, duration_ms(duration));
    }
    reply_rows(call->reply, table);
}

/* SHOW SOURCE: the address at which clients should write. There is no row during a source change,
 * from the end of the old source's era until the new source is writable. Before that, Draining
 * says that a switchover has begun, so that the server should get no new connections. */
void sql_show_source(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct source_change *h = source_change_unfinished(state);
    char address[MEMBER_ADDRESS_SIZE];
    if (!sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_SOURCE);
    if (state->source.host[0] && !strchr(state->source.host, ',') &&
        !(h && h->step > SOURCE_CHANGE_BEGUN && h->step < SOURCE_CHANGE_WRITABLE)) {
        source_change_address(state->source.host, state->source.port, address);
        TABLE_ROW(table, address, state->source.host, state->source.port,
                  source_change_switchover(state) ? "yes" : "no");
    }
    reply_rows(call->reply, table);
}

/* ---- ALTER SOURCE CHANGE ---- */

static bool build_source_change(struct control *control, const void *what, struct reply *reply,
                                struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    struct entry_source_change e = *(const struct entry_source_change *)what;
    const struct source_change *h = source_change_find(state, e.with.number);
    const char *obstacle = source_change_obstacle(state, &e);
    if (!cluster_leading(control->cluster)) {
        return reply_fail(reply, ERROR_no_leader, "this node is no longer the leader; try again");
    }
    if (h && h->runner == e.with.runner &&
        (e.verb != SOURCE_CHANGE_STEP || h->step == e.with.step)) {
        failover_runner_lives(control->failover);
        reply_ok(reply);
        return false;
    }
    bool is_automatic = e.verb == SOURCE_CHANGE_BEGIN && e.with.kind == SOURCE_CHANGE_AUTO;
    struct decision decision = watchdog_decide(control->failover);
    if (!obstacle && is_automatic &&
        !(decision_is_failover(decision) && failover_is_due(control->failover))) {
        obstacle = "a failover is no longer due";
    }
    if (!obstacle && is_automatic && decision.needs_healthy_candidate &&
        monitor_get_barrier(control->monitor, e.with.to_id).guard.health != VOLUME_HEALTHY) {
        obstacle = "that server is not known to have healthy volumes";
    }
    if (!obstacle && e.verb == SOURCE_CHANGE_BEGIN && e.with.to_id == servers_source_id(state)) {
        obstacle = "that server is already the source";
    }
    if (!obstacle && e.verb == SOURCE_CHANGE_BEGIN && e.with.kind == SOURCE_CHANGE_SWITCHOVER &&
        state_mode(state) == MODE_COPY) {
        obstacle = "a switchover needs a protected source; run holdfast source protect";
    }
    bool decides = !obstacle && e.verb == SOURCE_CHANGE_STEP &&
                   e.with.step == SOURCE_CHANGE_FINAL && h->kind == SOURCE_CHANGE_AUTO;
    if (decides && fence_was_passed(control->failover)) {
        obstacle = "the old source has confirmed a commit that the cluster is missing";
    }
    if (obstacle) {
        return reply_fail(reply, ERROR_step_refused, "%s", obstacle);
    }
    if (decides && silence_awaits_committed_end(control->failover)) {
        failover_runner_lives(control->failover);
        return reply_fail(
            reply, ERROR_busy,
            "the old source answers, but has not said which commits it has confirmed");
    }
    bool takes = e.verb == SOURCE_CHANGE_TAKE ||
                 (e.verb == SOURCE_CHANGE_BEGIN && source_change_unfinished(state));
    if (takes && !is_automatic && !failover_runner_is_gone(control->failover)) {
        return reply_fail(reply, ERROR_busy, "another program is still working on a source change");
    }
    if (is_automatic && !watchdog_renew(control->failover, &decision)) {
        return reply_fail(reply, ERROR_busy, "the leader is trying the source once more");
    }
    e.with.since = env_wall(control->loop);
    if (e.verb == SOURCE_CHANGE_BEGIN) {
        watchdog_begin_change(control->failover, &decision, &e.with);
    }
    failover_judge_end(control->failover, &e.with.end);
    failover_runner_lives(control->failover);
    entry_put_source_change(entry, &e);
    return true;
}

/* Reads one of `words`, and returns its index. Any other token is a syntax error. */
static size_t read_one_of(struct sql_call *call, const char *const *words, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (sql_take_word(call, words[i])) {
            return i;
        }
    }
    sql_syntax(call);
    return 0;
}

/* Refuses a promotion while the cluster receives a source's binlog, or waits for its start. The
 * runner has checked that too, but the source may have changed since then. */
static void refuse_if_source_lives(struct sql_call *call)
{
    struct source_status link;
    source_get_status(call->control->source, &link);
    if (link.phase == SOURCE_STREAMING) {
        sql_fail(call, ERROR_step_refused, "the source %s answers", link.address);
    } else if (failover_awaits_recovery(call->control->failover)) {
        sql_fail(call, ERROR_step_refused,
                 "the source %s is starting. Wait for it; after --force it may need a rebuild",
                 link.address);
    }
}

static void read_begin(struct sql_call *call, struct source_change *with)
{
    struct env_addr to;
    with->kind = (enum source_change_kind)read_one_of(call, SOURCE_CHANGE_KIND_NAMES,
                                                      SOURCE_CHANGE_KINDS);
    sql_read_server_address(call, &to);
    sql_read_u32(call, &with->to_id);
    memcpy(with->to_host, to.host, sizeof with->to_host);
    with->to_port = to.port;
    if (!sql_take_word(call, "FORCE") && with->kind == SOURCE_CHANGE_FAILOVER) {
        refuse_if_source_lives(call);
    }
}

/* The runner gives up. Another one need not wait for its silence then. */
static void abandon_source_change(struct sql_call *call, const struct source_change *with)
{
    const struct source_change *h = source_change_unfinished(cluster_state(call->control->cluster));
    if (h && h->number == with->number && h->runner == with->runner) {
        failover_runner_gives_up(call->control->failover);
    }
    reply_ok(call->reply);
}

void sql_alter_source_change(struct sql_call *call)
{
    struct entry_source_change e = {};
    struct source_change *with = &e.with;
    bool is_catching_up = false;
    sql_read_number(call, &with->number);
    if (!sql_need_word(call, "RUNNER") || !sql_read_number(call, &with->runner)) {
        return;
    }
    if (sql_take_word(call, "BEGIN")) {
        e.verb = SOURCE_CHANGE_BEGIN;
        read_begin(call, with);
    } else if (sql_take_word(call, "STEP")) {
        e.verb = SOURCE_CHANGE_STEP;
        with->step = (enum source_change_step)read_one_of(call, SOURCE_CHANGE_STEP_NAMES,
                                                          SOURCE_CHANGE_STEPS);
    } else if (sql_take_word(call, "TAKE")) {
        e.verb = SOURCE_CHANGE_TAKE;
    } else if (!(is_catching_up = sql_match(call, "CATCHING UP"))) {
        sql_need_word(call, "ABANDON");
    }
    if (!sql_expect_end(call)) {
        return;
    }
    if (e.verb) {
        sql_propose(call, build_source_change, &e, sizeof e);
    } else if (is_catching_up) {
        job_queue_note_catching_up(call->control->failover);
        reply_ok(call->reply);
    } else {
        abandon_source_change(call, with);
    }
}

/* ---- candidates ---- */

void sql_check_login(struct sql_call *call)
{
    struct env_addr addr;
    if (sql_read_server_address(call, &addr) && sql_expect_end(call)) {
        sql_try_login_at(call, &addr);
    }
}

static void start_switchover(struct sql_call *call, const struct switchover_request *request)
{
    if (failover_ask_switchover(call->control->failover, request)) {
        reply_ok(call->reply);
    } else {
        sql_fail(call, ERROR_busy, "the leader is already running a switchover");
    }
}

/* The failover account's password goes only to the servers that the cluster knows. */
static bool is_known_server(const struct state *state, const char *address)
{
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        if (!strcmp(s->address, address)) {
            return true;
        }
    }
    return false;
}

void sql_start_switchover(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct switchover_request request = {.to = ""};
    struct env_addr to;
    uint64_t wait_s = 0;
    if (sql_take_word(call, "TO") && sql_read_server_address(call, &to)) {
        env_addr_format(&to, request.to, sizeof request.to);
    }
    if (sql_take_word(call, "WAIT")) {
        sql_read_number(call, &wait_s);
    }
    request.wait = SECONDS(wait_s < UINT32_MAX ? wait_s : UINT32_MAX);
    request.kills = sql_take_word(call, "KILL");
    request.is_confirmed = sql_take_word(call, "CONFIRMED");
    request.is_dry_run = sql_match(call, "DRY RUN");
    if (!sql_expect_end(call)) {
        return;
    }
    if (state_mode(state) != MODE_MANAGED) {
        sql_fail(
            call, ERROR_step_refused,
            "the leader runs a switchover only in managed mode; run holdfast switchover --db-user USER");
    } else if (source_change_unfinished(state)) {
        sql_fail(call, ERROR_source_changing,
                 "another source change is not finished; see holdfast history");
    } else if (request.to[0] && !is_known_server(state, request.to)) {
        sql_fail(call, ERROR_unknown_server,
                 "unknown server %s; name it as holdfast server list does", request.to);
    } else {
        start_switchover(call, &request);
    }
}

void sql_start_drill(struct sql_call *call)
{
    bool dry = sql_match(call, "DRY RUN");
    if (!sql_expect_end(call)) {
        return;
    }
    struct failover_obstacle obstacle = failover_unready(call->control->failover);
    if (obstacle.text) {
        sql_fail(call, ERROR_failover_impossible, "a failover would not be possible: %s. %s%s%s",
                 obstacle.text, obstacle.action, obstacle.command ? ": " : "",
                 obstacle.command ? obstacle.command : "");
    } else {
        start_switchover(call,
                         &(struct switchover_request){.is_confirmed = true, .is_dry_run = dry});
    }
}
