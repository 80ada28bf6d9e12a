/* sql_handover.c: the statements with which `holdfast source switch`, `promote` and `rewind` read
 * and write the record of a source change (raft/state/handover.h).
 *
 * Failure modes: a runner whose statement got no answer sends it again. So a step that is recorded
 * already is answered with OK. Reading fails if no majority confirms that this node is up to date:
 * a stale answer could name the wrong source, or make somebody cut acknowledged transactions. */
#include "node/admin/handler.h"
#include "node/monitor/failover.h"

#include <stdio.h>
#include <strings.h>

/* True: a majority has confirmed that this node is up to date. False: the handler must return; the
 * statement has failed, or will run again when the confirmation has come. */
static bool majority_confirms(struct sql_call *call)
{
    sql_wants_current(call);
    if (call->request->current < 0) {
        sql_fail_as(call, ADMIN_NO_MAJORITY,
                    "no majority of the cluster answers, so the source may have changed");
    }
    return call->request->current > 0;
}

/* Returns the reason why the old source's binlog must not be cut at the end of its era. "": cutting
 * is safe. */
static const char *doubt_about_end(const struct cluster *cluster, const struct era_end *end)
{
    const struct state *state = cluster_state(cluster);
    if (end->era && strcmp(end->cluster, cluster_name(cluster)) != 0) {
        return "the cluster went through --force-new-cluster, and may lack acknowledged commits";
    }
    if (end->era && end->era <= state->era_floor) {
        return "the cluster has forgotten that history (holdfast source reset)";
    }
    for (size_t i = 0; end->era && i < state->n_eras; i++) {
        if (state->eras[i].id > end->era && state->eras[i].origin.server_id == end->server_id) {
            return "the cluster has followed that server again since this change";
        }
    }
    return end->doubt;
}

void sql_show_handovers(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    if (!majority_confirms(call)) {
        return;
    }
    struct table *table = table_of(
        "#Number Kind Step Since Old New File #Position Cut #Era "
        "#Server_id #Checksum Doubt #Fenced_until Scheduler Stops_old Tables");
    for (size_t i = state->n_handovers; i--;) {
        const struct handover *h = &state->handovers[i];
        char since[SQL_TIME_SIZE], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
        sql_time_text(h->since, since);
        handover_address(h->from_host, h->from_port, from);
        handover_address(h->to_host, h->to_port, to);
        TABLE_ROW(table, h->number, HANDOVER_KIND_NAMES[h->kind], HANDOVER_STEP_NAMES[h->step],
                  since, from, to, h->end.file, h->end.offset, h->cut, h->end.era, h->end.server_id,
                  h->end.crc);
        TABLE_5(table, doubt_about_end(call->control->cluster, &h->end), h->end.fenced_until,
                h->scheduler ? "yes" : "no", h->stops_old ? "yes" : "no", h->tables);
    }
    reply_rows(call->reply, table);
}

/* SHOW SOURCE: the address at which clients should write. There is no row during a handover, from
 * the end of the old source's era until the new source is writable. */
void sql_show_source(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct handover *h = handover_unfinished(state);
    char address[MEMBER_ADDRESS_SIZE];
    if (!majority_confirms(call)) {
        return;
    }
    struct table *table = table_of("Address Host #Port");
    if (state->source.host[0] && !strchr(state->source.host, ',') &&
        !(h && h->step > HANDOVER_BEGUN && h->step < HANDOVER_WRITABLE)) {
        handover_address(state->source.host, state->source.port, address);
        TABLE_ROW(table, address, state->source.host, state->source.port);
    }
    reply_rows(call->reply, table);
}

/* ---- ALTER SOURCE CHANGE ---- */

static bool build_handover(struct control *control, const void *what, struct reply *reply,
                           struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    struct entry_handover e = *(const struct entry_handover *)what;
    const struct handover *h = handover_find(state, e.with.number);
    const char *obstacle = handover_obstacle(state, &e);
    if (!cluster_leading(control->cluster)) {
        return reply_fail_as(reply, ADMIN_NO_LEADER,
                             "this node is not the leader any more; try again");
    }
    if (h && e.verb != HANDOVER_CUT && h->runner == e.with.runner &&
        (e.verb != HANDOVER_STEP || h->step == e.with.step)) {
        failover_runner_lives(control->failover);
        reply_ok(reply);
        return false;
    }
    if (!obstacle && e.with.kind == HANDOVER_AUTO && !failover_is_due(control->failover)) {
        obstacle = "a failover is not due any more";
    }
    if (obstacle) {
        return reply_fail_as(reply, ADMIN_STEP_REFUSED, "%s", obstacle);
    }
    bool takes = e.verb == HANDOVER_TAKE ||
                 (e.verb == HANDOVER_BEGIN && handover_unfinished(state));
    if (takes && !failover_runner_is_gone(control->failover)) {
        return reply_fail_as(reply, ADMIN_BUSY,
                             "another program is still working on a source change");
    }
    e.with.since = env_wall(control->loop);
    failover_judge_end(control->failover, &e.with.end);
    failover_runner_lives(control->failover);
    entry_put_handover(entry, &e);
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

static bool read_server_address(struct sql_call *call, struct env_addr *addr)
{
    const char *text = sql_take_string(call);
    *addr = (struct env_addr){0};
    return text &&
           ((!env_addr_parse(text, 3306, addr, NULL) && !addr->is_path && !strchr(text, ',')) ||
            sql_fail_as(call, ADMIN_STEP_REFUSED, "invalid address '%.64s'", text));
}

/* Refuses a promotion while the cluster receives a source's binlog. The runner has checked that
 * too, but the source may have changed since then, for example by a failover. */
static void refuse_if_master_answers(struct sql_call *call)
{
    struct source_status link;
    source_get_status(call->control->source, &link);
    if (link.phase == SOURCE_STREAMING) {
        sql_fail_as(call, ADMIN_STEP_REFUSED, "the source %s answers", link.address);
    }
}

void sql_alter_handover(struct sql_call *call)
{
    struct entry_handover e = {0};
    struct handover *with = &e.with;
    struct env_addr to;
    sql_read_number(call, &with->number);
    if (sql_take_word(call, "CUT")) {
        e.verb = HANDOVER_CUT;
        sql_read_text(call, "CUT", with->cut, sizeof with->cut);
        sql_need_word(call, "TABLES");
        sql_read_text(call, "TABLES", with->tables, sizeof with->tables);
    } else if (!sql_need_word(call, "RUNNER") || !sql_read_number(call, &with->runner)) {
        return;
    } else if (sql_take_word(call, "BEGIN")) {
        e.verb = HANDOVER_BEGIN;
        with->kind = (enum handover_kind)read_one_of(call, HANDOVER_KIND_NAMES, HANDOVER_KINDS);
        read_server_address(call, &to);
        memcpy(with->to_host, to.host, sizeof with->to_host);
        with->to_port = to.port;
        with->scheduler = sql_match(call, "WITH SCHEDULER");
        if (!sql_take_word(call, "FORCE") && with->kind == HANDOVER_PROMOTE) {
            refuse_if_master_answers(call);
        }
    } else if (sql_take_word(call, "STEP")) {
        e.verb = HANDOVER_STEP;
        with->step = (enum handover_step)read_one_of(call, HANDOVER_STEP_NAMES, HANDOVER_STEPS);
    } else if (sql_need_word(call, "TAKE")) {
        e.verb = HANDOVER_TAKE;
    }
    if (sql_expect_end(call)) {
        sql_propose(call, build_handover, &e, sizeof e);
    }
}

/* ---- the start after which the source was made writable ---- */

/* There is no row if no start is stored. */
void sql_show_writable(struct sql_call *call)
{
    const struct records *records = &cluster_state(call->control->cluster)->records;
    struct record_start start = records_get(records, RECORD_WRITABLE_START)->writable_start;
    if (!majority_confirms(call)) {
        return;
    }
    struct table *table = table_of("#Server_id #Started");
    if (start.started) {
        TABLE_ROW(table, start.server_id, start.started);
    }
    reply_rows(call->reply, table);
}

static bool build_record(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    (void)control, (void)reply;
    entry_put_record(entry, what);
    return true;
}

void sql_alter_writable(struct sql_call *call)
{
    uint64_t server_id = 0, started = 0;
    sql_need_word(call, "SERVER_ID");
    sql_read_number(call, &server_id);
    sql_need_word(call, "STARTED");
    sql_read_number(call, &started);
    if (!sql_expect_end(call)) {
        return;
    }
    if (server_id > UINT32_MAX) {
        sql_fail(call, "invalid SERVER_ID (0-4294967295)");
        return;
    }
    struct record record = {.kind = RECORD_WRITABLE_START,
                            .writable_start = {(uint32_t)server_id, started}};
    sql_propose(call, build_record, &record, sizeof record);
}

/* ---- candidates ---- */

void sql_check_login(struct sql_call *call)
{
    struct env_addr addr;
    if (read_server_address(call, &addr) && sql_expect_end(call)) {
        sql_try_login_at(call, &addr);
    }
}

void sql_start_drill(struct sql_call *call)
{
    bool dry = sql_match(call, "DRY RUN");
    if (!sql_expect_end(call)) {
        return;
    }
    struct failover_obstacle obstacle = failover_obstacle(call->control->failover);
    if (obstacle.text) {
        sql_fail(call, "a failover would not be possible: %s. %s%s%s", obstacle.text,
                 obstacle.action, obstacle.command ? ": " : "",
                 obstacle.command ? obstacle.command : "");
    } else if (!failover_ask_drill(call->control->failover, dry)) {
        sql_fail_as(call, ADMIN_BUSY, "another drill is running");
    } else {
        reply_ok(call->reply);
    }
}
