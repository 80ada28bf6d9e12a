/* sql_servers.c: the statements with which procedures and gates read and write what the cluster
 * knows of the database servers (raft/state/servers.h).
 *
 * Happy path of a start: the gate of a server sends STARTS, and then reads the server's role.
 * STARTS and the beginning of a failover go through one queue (control_change.c). So a crashed
 * source is either replaced first, or the cluster waits for it.
 *
 * Failure modes: a statement that got no answer is sent again, so each may run twice. Reading fails
 * without a majority: a stale role could let an old source start as the source. */
#include "node/accounts/accounts.h"
#include "node/failover/durability.h"
#include "node/failover/failover.h"
#include "node/failover/failover_impl.h"
#include "node/failover/handlers.h"
#include "node/monitor/monitor.h"
#include "node/replicas/verification.h"
#include "protocol/admin/limits.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "raft/state/schedule.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"
#include "raft/state/verifications.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>

/* clang-format off */
#define MSG_TOO_MANY_SERVERS \
    "the cluster already knows %d servers. For those that are gone, run holdfast replica remove, and holdfast server clear if they have marks"
/* clang-format on */

static const char *yes_no(bool value)
{
    return value ? "yes" : "no";
}

static bool is_gate_of(const struct sql_call *call, uint32_t server_id)
{
    char account[32];
    snprintf(account, sizeof account, GATE_USER_FORMAT, server_id);
    return !strcmp(call->session->user, account);
}

/* The machine of a replica must not be able to speak for the source. */
bool sql_may_speak_for(struct sql_call *call, uint32_t server_id, uint32_t roles)
{
    return is_gate_of(call, server_id) || sql_require_role(call, roles);
}

/* ---- reading ---- */

static enum rebuild_verdict sql_judge_rebuild(const struct control *control,
                                              const struct record_server *s,
                                              enum server_state server_state)
{
    const struct state *state = cluster_state(control->cluster);
    struct rebuild_facts f = {
        .mode = state_policy(state).mode,
        .is_enabled = !strcmp(setting_text(state, SETTING_ID_auto_rebuild), "on"),
        .state = server_state};
    const struct record_server *other;
    struct failed_check failed;
    char reason[80];
    struct wall_time since;
    if (decide_rebuild(&f) == REBUILD_OFF) { /* each guard asks twice a second */
        return REBUILD_OFF;
    }
    for (const struct alarm *a = state->alarms; a < state->alarms + state->n_alarms; a++) {
        bool is_open = !a->acknowledged || !time_is_set(a->until);
        f.has_loss_alarm |= is_open &&
                            (a->kind == ALARM_LOSS_WINDOW || a->kind == ALARM_COMMITS_LOST ||
                             a->kind == ALARM_LOSS_ACCEPTED || a->kind == ALARM_OTHER_CLIENT);
    }
    f.has_errant_writes = servers_has_write_alarm(state, s->address);
    for (size_t at = 0; servers_next_failed(state, &at, &failed);) {
        f.has_errant_writes |= failed.server.server_id == s->server_id &&
                               failed.row->id == CHECK_errant;
    }
    for (size_t at = 0; (other = servers_next(state, &at));) {
        const struct differing_objects *objects =
            &verifications_get(state, other->server_id)->objects;
        for (size_t i = 0; other->address[0] && i < objects->n; i++) {
            f.has_difference |= !objects->all[i].is_waived;
        }
    }
    f.source_is_healthy = servers_role(state, servers_source_id(state)) == SERVER_SOURCE &&
                          monitor_verdict(control->monitor, reason, sizeof reason, &since);
    return decide_rebuild(&f);
}

static void put_server(struct table *table, const struct control *control,
                       const struct record_server *s)
{
    const struct state *state = cluster_state(control->cluster);
    enum server_role role = servers_role(state, s->server_id);
    struct server_status status = servers_status(state, s->server_id);
    struct policy policy = state_policy(state);
    TABLE_ROW(table, s->server_id, s->address, SERVER_ROLE_NAMES[role], yes_no(s->candidate),
              s->priority, yes_no(status.startup == STARTUP_GATE), s->refusal, s->version,
              yes_no(server_must_end(status.state)),
              LEAVE_STATE_NAMES[failover_leave_state(control->failover, s->server_id)]);
    TABLE_8(table, status.replaced_by, s->starts, yes_no(status.data == DATA_CRASHED),
            s->checked_start, yes_no(s->relaxed), s->max_user_connections, s->accepted, s->uuid);
    TABLE_3(table, yes_no(status.data == DATA_SUSPECT), s->unfinished, s->compared);
    TABLE_4(table, yes_no(s->channel.is_standard), yes_no(s->channel.is_stopped), s->channel.delay,
            yes_no(s->demotion_pending));
    /* No commit beyond this position has returned, so the gate may truncate a torn binlog there. */
    bool known = role == SERVER_SOURCE && state_file(state) &&
                 state_era(state)->origin.server_id == s->server_id &&
                 failover_holds_all_commits(control->failover);
    TABLE_2(table, known ? state_file(state)->name : "", known ? state->boundary : 0);
    bool has_profile = s->candidate || role == SERVER_SOURCE;
    TABLE_3(table, SERVER_STATE_NAMES[status.state], SERVER_DATA_NAMES[status.data],
            yes_no(has_profile && policy_excludes(&policy, CHECK_gtid_strict_mode)));
    bool has_written = status.state == STATE_REFUSED && servers_has_write_alarm(state, s->address);
    TABLE_3(table, yes_no(control->config->failover_command[0] && source_change_untold(state)),
            yes_no(s->demotion_pending || has_written), yes_no(servers_forbids_writes(state, s)));
    const struct verification *v = verifications_get(state, s->server_id);
    LOCAL_BUF(objects, 1024);
    verification_put_objects(v, SERVER_MATCHES, &objects);
    sql_put_verification(table, control, s->server_id);
    TABLE_4(table, buf_cstr(&objects), yes_no(verification_is_harmless(v)),
            yes_no(verification_has_conclusive_pass(v)),
            REBUILD_VERDICT_NAMES[sql_judge_rebuild(control, s, status.state)]);
    sql_put_doubt(table, control, s->server_id);
    struct record_durability durability = servers_durability(state, s->server_id);
    TABLE_4(table, SYNC_STATE_NAMES[durability.state], durability.note,
            yes_no(durability_may_relax(control, s->server_id)), servers_rank(state, s));
    table_text(table, BARRIER_STATE_NAMES[servers_barrier(state, s->server_id).state]);
    struct guard_report guard = monitor_get_barrier(control->monitor, s->server_id).guard;
    TABLE_4(table, yes_no(guard.is_known), VOLUME_HEALTH_NAMES[guard.health],
            guard.health > VOLUME_HEALTHY ? VOLUME_USE_NAMES[guard.volume] : "",
            guard.binlog_quiet_ms);
}

void sql_show_servers(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    uint32_t server_id = 0;
    bool one = sql_peek(call)->kind != TOKEN_END;
    if ((one && !sql_read_u32(call, &server_id)) || !sql_expect_end(call) ||
        !(one ? sql_may_speak_for(call, server_id, SQL_MONITOR)
              : sql_require_role(call, SQL_MONITOR)) ||
        (!sql_row_has(call, "LOCAL") && !sql_majority_confirms(call))) {
        return;
    }
    if (one && server_id == servers_source_id(state) && is_gate_of(call, server_id)) {
        failover_hear_guard(call->control->failover);
        call->control->failover->durability.guarded_at = env_now(call->control->loop);
    }
    struct table *table = table_for(ANSWER_SERVER);
    struct record_server wanted = servers_get(state, server_id);
    const struct record_server *s;
    if (one) {
        put_server(table, call->control, &wanted);
    }
    for (size_t at = 0; !one && (s = servers_next(state, &at));) {
        struct server_status status = servers_status(state, s->server_id);
        if (s->address[0] || status.startup == STARTUP_GATE || status.data == DATA_SUSPECT ||
            s->unfinished & UNFINISHED_BUILD || status.match == MATCH_DIFFERS) {
            put_server(table, call->control, s);
        }
    }
    reply_rows(call->reply, table);
}

/* Includes the checks of a server's earlier role, because the next check has to clear them. The
 * gate may have been installed since the last check. */
static bool check_is_listed(const struct state *state, const struct record *r)
{
    return r->kind == RECORD_CHECK && r->check.found.n &&
           !(!strcmp(r->check.name, CHECK_ROWS[CHECK_gate].name) &&
             servers_has_gate(state, r->check.server_id));
}

void sql_show_checks(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    if (!sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_CONDITION);
    for (size_t i = 0; i < state->records.n; i++) {
        const struct record_check *c = &state->records.all[i].check;
        if (check_is_listed(state, &state->records.all[i])) {
            struct record_server server = servers_get(state, c->server_id);
            struct finding_text found = check_findings_text(
                &c->found, c->name, server.address[0] ? server.address : "HOST");
            TABLE_ROW(table, c->server_id, c->name, found.text);
        }
    }
    reply_rows(call->reply, table);
}

void sql_show_findings(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    if (!sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_FINDING);
    for (size_t i = 0; i < state->records.n; i++) {
        const struct record_check *c = &state->records.all[i].check;
        for (size_t k = 0; check_is_listed(state, &state->records.all[i]) && k < c->found.n; k++) {
            const struct finding *f = &c->found.all[k];
            TABLE_ROW(table, c->server_id, c->name, f->code, f->values[0], f->values[1]);
        }
    }
    reply_rows(call->reply, table);
}

/* A server_id does not identify a server: many have 1, and a copy of a machine has everything that
 * the original has. But a lock exists only in the process in which it was taken. */
void sql_check_server(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_failover_account *account = servers_account(state);
    char lock[SERVER_LOCK_SIZE] = "";
    struct env_addr addr;
    uint32_t server_id = 0;
    if (!sql_read_u32(call, &server_id) || !sql_need_word(call, "HAS") ||
        !sql_need_word(call, "LOCK") || !sql_read_text(call, "LOCK", lock, sizeof lock) ||
        !sql_expect_end(call) || !sql_may_speak_for(call, server_id, SQL_ADMIN)) {
        return;
    }
    struct record_server server = servers_get(state, server_id);
    bool is_source = server_id && server_id == servers_source_id(state);
    if (!server_lock_is_valid(lock)) {
        sql_fail(call, ERROR_invalid_argument,
                 "invalid name of a lock; only hexadecimal digits are allowed");
    } else if (!account) {
        sql_fail(call, ERROR_no_failover_account, "the cluster has no failover account");
    } else if (!is_source &&
               (!server.address[0] || env_addr_parse(server.address, 0, &addr, nullptr))) {
        sql_fail(
            call, ERROR_unknown_server,
            "the cluster knows no server with the server_id %" PRIu32
            "; a replica becomes known through holdfast source manage or holdfast replica move",
            server_id);
    } else {
        struct source_settings login = servers_login(state, account);
        sql_find_lock(call, &login, is_source ? nullptr : &addr, lock);
    }
}

void sql_check_filtered(struct sql_call *call)
{
    uint32_t server_id = 0;
    if (!sql_read_u32(call, &server_id) || !sql_expect_end(call) || !sql_majority_confirms(call)) {
        return;
    }
    if (servers_status(cluster_state(call->control->cluster), server_id).data == DATA_SUSPECT) {
        reply_ok(call->reply);
    } else {
        sql_fail(call, ERROR_step_refused, "this server is not marked as filtered");
    }
}

/* ---- ALTER SERVER ---- */

/* The verbs from VERB_SET on are not for a gate. */
enum server_verb {
    VERB_STARTS,
    VERB_STARTED, /* it runs already: no majority answered its gate */
    VERB_GATE,
    VERB_REFUSED,
    VERB_CUT,
    VERB_WROTE,
    VERB_CLOSES,
    VERB_DURABILITY,
    VERB_SET,
    VERB_READS_FILTERED,
    VERB_CHECKED,
    VERB_REJOINED,
    VERB_CLEAR_MARKS,
    VERB_CLEAR_CUTS,
    VERB_CHECK
};

/* clang-format off */
#define F(type, name, member) {FIELD_##type, offsetof(struct record_server, member), sizeof((struct record_server *)0)->member, name}
static const struct field settable[] = {
    F(text, "address", address), F(flag, "candidate", candidate), F(u32, "priority", priority),
    F(u32, "version", version), F(text, "accepted", accepted), F(flag, "relaxed", relaxed), F(text, "uuid", uuid),
    F(text, "compared", compared), F(u32, "unfinished_work", unfinished),
    F(flag, "channel_standard", channel.is_standard), F(flag, "channel_stopped", channel.is_stopped),
    F(u32, "channel_delay", channel.delay), F(flag, "demotion_pending", demotion_pending)};
#undef F
/* clang-format on */
constexpr int N_SETTABLE = sizeof settable / sizeof *settable;

#define EVENT(event) (UINT32_C(1) << (event))

struct server_change {
    enum server_verb verb;
    struct record_server with; /* the server_id, and the fields that the verb sets */
    uint32_t events;           /* those that the words of the statement name */
    unsigned set;              /* VERB_SET: a bit for each row of `settable` */
    bool new_data; /* a start: no gate of this server has seen its data directory before */
    bool by_admin;
    struct record_check check;
    struct record_durability durability;
    struct entry_source_change cut;
    char gtid[GTID_TEXT_SIZE], written[300]; /* VERB_WROTE */
};

/* A start voids the last check of a server. */
static void note_start(const struct state *state, const struct server_change *change,
                       struct entry_server *e)
{
    struct record_server *s = &e->server;
    struct server_status status = servers_status(state, s->server_id);
    e->events |= EVENT(ON_GATE_INSTALLED);
    s->starts++;
    s->checked_start = 0;
    s->max_user_connections = change->with.max_user_connections;
    /* The leader must not rejoin a restored copy. Until an operator has set its position, it would
     * apply transactions twice. */
    bool would_rejoin = status.replaced_by || status.state == STATE_INTERRUPTED ||
                        status.data == DATA_CRASHED || e->events & EVENT(ON_CRASH);
    if (change->new_data && s->server_id != servers_source_id(state) && would_rejoin) {
        snprintf(s->refusal, sizeof s->refusal,
                 "it has a new data directory, so an operator has to finish its rebuild");
        /* Require a comparison of all tables. A backup that is restored while the old binlog files
         * stay in place reports the GTIDs of transactions that it does not contain. */
        e->events |= EVENT(ON_REFUSED) |
                     (s->unfinished & UNFINISHED_BUILD ? 0 : EVENT(ON_SUSPECTED));
    } else if (change->new_data && s->starts > 1 && s->address[0] &&
               !(s->unfinished & UNFINISHED_BUILD)) {
        e->events |= EVENT(ON_SUSPECTED);
    }
}

/* Has a check found a restart that no gate has told of, and that may have cost rows? */
static bool restart_is_in_doubt(const struct state *state, uint32_t server_id)
{
    struct failed_check failed;
    for (size_t at = 0; servers_next_failed(state, &at, &failed);) {
        if (failed.server.server_id == server_id &&
            (failed.row->id == CHECK_restart || failed.row->id == CHECK_non_innodb_restart)) {
            return true;
        }
    }
    return false;
}

/* False: the gate has to ask again. */
static bool admit_start(struct control *control, const struct server_change *change,
                        struct entry_server *e, struct reply *reply)
{
    const struct state *state = cluster_state(control->cluster);
    struct record_server *s = &e->server;
    enum server_role role = servers_role(state, s->server_id);
    if (!decide_admission(servers_status(state, s->server_id).state,
                          failover_is_imminent(control->failover))) {
        return reply_fail(reply, ERROR_busy, "the source is being changed; ask again");
    }
    /* The wait is not extended. Otherwise a source that crashes at each start would never be
     * replaced. */
    if (role == SERVER_SOURCE && !servers_source_is_unrecovered(state) &&
        time_ge(env_wall(control->loop), s->recovery_until)) {
        s->recovery_until = time_add(env_wall(control->loop),
                                     setting_duration(state, SETTING_ID_recovery_wait));
    }
    e->events |= EVENT(ON_START);
    if (s->checked_start && restart_is_in_doubt(state, s->server_id)) {
        e->events |= EVENT(ON_CRASH);
    }
    note_start(state, change, e);
    return true;
}

static bool build_cut(const struct state *state, const struct server_change *change,
                      struct reply *reply, struct buf *entry)
{
    struct entry_source_change e = change->cut;
    for (size_t i = 0; i < state->n_source_changes; i++) {
        const struct source_change *h = &state->source_changes[i];
        if (source_change_is_final(h) && h->from_id == change->with.server_id) {
            e.with.number = h->number;
        }
    }
    if (!e.with.number || change->with.server_id == servers_source_id(state) ||
        source_change_obstacle(state, &e)) {
        return reply_fail(reply, ERROR_step_refused,
                          "no other server has become the source in place of this one");
    }
    if (!change->by_admin && !servers_cut_is_plausible(state, change->with.server_id, e.with.cut)) {
        return reply_fail(
            reply, ERROR_step_refused,
            "a gate may cut only its own server's unacknowledged transactions; run holdfast gate rewind as an administrator");
    }
    entry_put_source_change(entry, &e);
    return true;
}

/* The commit of this entry is the majority's permission for the gate to close its server. */
static bool build_write_alarm(const struct control *control, const struct server_change *change,
                              struct reply *reply, struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    struct record_server s = servers_get(state, change->with.server_id);
    struct wall_time now = env_wall(control->loop);
    struct entry_alarm e = {.verb = ALARM_BEGIN,
                            .alarm = {.kind = ALARM_LOCAL_WRITE, .since = now, .until = now}};
    struct gtid gtid;
    if (!servers_forbids_writes(state, &s) || !state->executed) {
        return reply_fail(reply, ERROR_step_refused, "this server may accept writes");
    }
    if (!gtid_parse(&gtid, gtid_set_flavour(state->executed), change->gtid, nullptr) &&
        gtid_set_contains(state->executed, &gtid)) {
        return reply_fail(reply, ERROR_step_refused, "the cluster holds this transaction");
    }
    snprintf(e.alarm.source, sizeof e.alarm.source, "%.299s", s.address);
    snprintf(e.alarm.from, sizeof e.alarm.from, "%s", change->gtid);
    snprintf(e.alarm.text, sizeof e.alarm.text,
             "%.100s committed the transaction %.100s while it was not the source: %.250s",
             s.address, change->gtid, change->written);
    entry_put_alarm(entry, &e);
    return true;
}

/* The commit of this entry is the majority's permission for the gate to relax its server. */
static bool build_durability(const struct control *control, const struct record_durability *next,
                             struct reply *reply, struct buf *entry)
{
    enum sync_state now =
        servers_durability(cluster_state(control->cluster), next->server_id).state;
    if (!sync_state_may_follow(now, next->state) ||
        (now == SYNC_DURABLE && next->state == SYNC_RELAXED &&
         !durability_may_relax(control, next->server_id))) {
        return reply_fail(reply, ERROR_step_refused, "this server is %s, and cannot become %s now",
                          SYNC_STATE_NAMES[now], SYNC_STATE_NAMES[next->state]);
    }
    entry_put_record(entry, &(struct record){.kind = RECORD_DURABILITY, .durability = *next});
    return true;
}

static size_t count_candidates(const struct state *state)
{
    const struct record_server *s;
    size_t n = 0;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        n += s->candidate;
    }
    return n;
}

static bool build_server(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    const struct server_change *change = what;
    const struct state *state = cluster_state(control->cluster);
    struct record record = {.kind = RECORD_SERVER,
                            .server = servers_get(state, change->with.server_id)};
    struct entry_server e = {.events = change->events, .server = record.server};
    struct record_server *s = &e.server;
    if (!cluster_leading(control->cluster)) {
        return reply_fail(reply, ERROR_no_leader, "this node is no longer the leader; try again");
    }
    if (!servers_have_room(state, s->server_id)) {
        return reply_fail(reply, ERROR_limit_exceeded, MSG_TOO_MANY_SERVERS, SERVERS_MAX);
    }
    switch (change->verb) {
    case VERB_STARTS:
        if (!admit_start(control, change, &e, reply)) {
            return false;
        }
        break;
    case VERB_STARTED:
        if (s->server_id == servers_source_id(state)) { /* `source reopen` notices its start */
            s->max_user_connections = change->with.max_user_connections;
            e.events = 0;
        } else {
            note_start(state, change, &e);
        }
        break;
    case VERB_GATE: break;
    case VERB_DURABILITY: return build_durability(control, &change->durability, reply, entry);
    case VERB_WROTE: return build_write_alarm(control, change, reply, entry);
    case VERB_CLOSES: s->max_user_connections = change->with.max_user_connections; break;
    case VERB_REFUSED: memcpy(s->refusal, change->with.refusal, sizeof s->refusal); break;
    case VERB_CUT: return build_cut(state, change, reply, entry);
    case VERB_SET:
        for (size_t i = 0; i < N_SETTABLE; i++) {
            if (change->set >> i & 1) {
                memcpy((char *)s + settable[i].at, (const char *)&change->with + settable[i].at,
                       settable[i].size);
            }
        }
        if (s->candidate && !record.server.candidate && count_candidates(state) >= CANDIDATES_MAX) {
            return reply_fail(reply, ERROR_limit_exceeded, "the cluster already has %d candidates",
                              CANDIDATES_MAX);
        }
        break;
    case VERB_READS_FILTERED:
        if (s->candidate || s->server_id == servers_source_id(state)) {
            return reply_fail(
                reply, ERROR_step_refused,
                "the source and the candidates need all tables; see holdfast replica remove");
        }
        e.events = EVENT(ON_SUSPECTED);
        break;
    case VERB_CHECKED:
        if (s->starts != change->with.starts) {
            return reply_fail(reply, ERROR_step_refused, "the server has been restarted meanwhile");
        }
        s->checked_start = change->with.checked_start;
        s->recovery_until = WALL_TIME_NONE;
        e.events = EVENT(ON_CHECKED);
        break;
    case VERB_REJOINED:
        e.events = EVENT(ON_REJOINED);
        s->unfinished &= ~(uint32_t)(UNFINISHED_MOVE | UNFINISHED_BUILD);
        break;
    case VERB_CLEAR_MARKS:
        e.events = EVENT(ON_CLEARED);
        s->relaxed = false;
        s->recovery_until = WALL_TIME_NONE;
        s->unfinished &= ~(uint32_t)(UNFINISHED_MOVE | UNFINISHED_BUILD);
        break;
    case VERB_CLEAR_CUTS:
        entry_put_source_change(entry,
                                &(struct entry_source_change){.verb = SOURCE_CHANGE_CLEAR_CUTS,
                                                              .with.from_id = s->server_id});
        return true;
    case VERB_CHECK:
        record = (struct record){.kind = RECORD_CHECK, .check = change->check};
        entry_put_record(entry, &record);
        return true;
    }
    return servers_put_entry(state, &e, entry) ||
           reply_fail(reply, ERROR_step_refused, "this is not possible for %s: %s",
                      servers_name(state, s->server_id).text,
                      SERVER_STATE_MEANINGS[servers_status(state, s->server_id).state]);
}

static void read_assignment(struct sql_call *call, struct server_change *change)
{
    size_t i = 0;
    uint32_t number = 0;
    if (sql_take_word(call, "filtered")) {
        sql_need_mark(call, "=");
        change->events |= EVENT(sql_read_u32(call, &number) && number ? ON_SUSPECTED : ON_COMPARED);
        return;
    }
    while (i < N_SETTABLE && !sql_take_word(call, settable[i].name)) {
        i++;
    }
    if (i == N_SETTABLE || !sql_need_mark(call, "=")) {
        sql_syntax(call);
        return;
    }
    void *member = (char *)&change->with + settable[i].at;
    change->set |= 1u << i;
    if (settable[i].type == FIELD_text) {
        sql_read_public(call, settable[i].name, member, settable[i].size);
    } else if (sql_read_u32(call, &number) && settable[i].type == FIELD_flag) {
        *(bool *)member = number != 0;
    } else if (!call->failed) {
        *(uint32_t *)member = number;
    }
}

/* An unknown code is accepted, because the command may be newer than this node. */
static void read_findings(struct sql_call *call, struct check_findings *found)
{
    do {
        struct finding f = {.code = ""};
        if (sql_read_public(call, "FOUND", f.code, sizeof f.code) &&
            sql_read_text(call, "FOUND", f.values[0], sizeof f.values[0]) &&
            sql_read_text(call, "FOUND", f.values[1], sizeof f.values[1])) {
            check_findings_add(found, f);
        }
    } while (!call->failed && sql_take_mark(call, ","));
}

static void read_check(struct sql_call *call, struct server_change *change)
{
    struct record_check *c = &change->check;
    c->server_id = change->with.server_id;
    if (!sql_read_public(call, "CONDITION", c->name, sizeof c->name)) {
        return;
    }
    /* Version 0.4 may have stored the check one_domain, and 0.5 init_connect. `holdfast server
     * clear` erases them. */
    if (!check_find(c->name) && strcmp(c->name, "one_domain") != 0 &&
        strcmp(c->name, "init_connect") != 0) {
        sql_fail(call, ERROR_invalid_argument, "unknown check '%s'", c->name);
    } else if (sql_take_word(call, "FOUND")) {
        read_findings(call, &c->found);
    } else {
        sql_need_word(call, "PASSED");
    }
}

static void read_durability(struct sql_call *call, struct server_change *change)
{
    struct record_durability *d = &change->durability;
    d->server_id = change->with.server_id;
    while (d->state < SYNC_STATES && !sql_take_word(call, SYNC_STATE_NAMES[d->state])) {
        d->state++;
    }
    if (d->state == SYNC_STATES) {
        sql_syntax(call);
    }
    sql_read_text(call, "DURABILITY", d->note, sizeof d->note);
}

static void read_server_change(struct sql_call *call, struct server_change *change)
{
    struct record_server *with = &change->with;
    bool starts = sql_take_word(call, "STARTS");
    if (starts || sql_take_word(call, "STARTED")) {
        change->verb = starts ? VERB_STARTS : VERB_STARTED;
        change->events = sql_match(call, "AFTER CRASH") ? EVENT(ON_CRASH) : 0;
        change->new_data = sql_match(call, "WITH NEW DATA");
        change->events |= sql_match(call, "AFTER REBUILD") ? EVENT(ON_SUSPECTED) : 0;
        if (sql_take_word(call, "MAX_USER_CONNECTIONS")) {
            sql_read_u32(call, &with->max_user_connections);
        }
    } else if (sql_take_word(call, "GATE")) {
        change->verb = VERB_GATE;
        bool is_on = !sql_take_word(call, "OFF") && sql_need_word(call, "ON");
        change->events = EVENT(is_on ? ON_GATE_INSTALLED : ON_GATE_REMOVED);
    } else if (sql_take_word(call, "REFUSED")) {
        change->events = EVENT(sql_match(call, "TO START") ? ON_START_BLOCKED : ON_REFUSED);
        const char *why = sql_take_string(call); /* a long reason is cut, and not lost */
        change->verb = VERB_REFUSED;
        snprintf(with->refusal, sizeof with->refusal, "%s", why ? why : "");
    } else if (sql_take_word(call, "CUT")) {
        change->verb = VERB_CUT;
        change->cut.verb = SOURCE_CHANGE_CUT;
        sql_read_text(call, "CUT", change->cut.with.cut, sizeof change->cut.with.cut);
        sql_need_word(call, "TABLES");
        sql_read_text(call, "TABLES", change->cut.with.tables, sizeof change->cut.with.tables);
    } else if (sql_take_word(call, "WROTE")) {
        change->verb = VERB_WROTE;
        sql_read_text(call, "WROTE", change->gtid, sizeof change->gtid);
        sql_read_text(call, "WROTE", change->written, sizeof change->written);
    } else if (sql_match(call, "CLOSES MAX_USER_CONNECTIONS")) {
        change->verb = VERB_CLOSES;
        sql_read_u32(call, &with->max_user_connections);
    } else if (sql_take_word(call, "DURABILITY")) {
        change->verb = VERB_DURABILITY;
        read_durability(call, change);
    } else if (sql_take_word(call, "SET")) {
        change->verb = VERB_SET;
        do {
            read_assignment(call, change);
        } while (!call->failed && sql_take_mark(call, ","));
    } else if (sql_take_word(call, "CHECKED")) {
        change->verb = VERB_CHECKED;
        sql_read_number(call, &with->checked_start);
        sql_need_word(call, "AFTER");
        sql_read_number(call, &with->starts);
    } else if (sql_match(call, "READS FILTERED")) {
        change->verb = VERB_READS_FILTERED;
    } else if (sql_match(call, "CLEAR MARKS")) {
        change->verb = VERB_CLEAR_MARKS;
    } else if (sql_match(call, "CLEAR CUTS")) {
        change->verb = VERB_CLEAR_CUTS;
    } else if (sql_take_word(call, "REJOINED")) {
        change->verb = VERB_REJOINED;
    } else if (sql_need_word(call, "CONDITION")) {
        change->verb = VERB_CHECK;
        read_check(call, change);
    }
}

void sql_alter_server(struct sql_call *call)
{
    struct server_change change = {.by_admin = call->session->roles & ROLE_ADMIN};
    if (!sql_read_u32(call, &change.with.server_id) ||
        !sql_may_speak_for(call, change.with.server_id, SQL_ADMIN)) {
        return;
    }
    if (sql_take_word(call, "LEAVES")) {
        if (sql_expect_end(call)) {
            failover_ask_leave(call->control->failover, change.with.server_id);
            reply_ok(call->reply);
        }
        return;
    }
    read_server_change(call, &change);
    if (sql_expect_end(call) && (change.verb < VERB_SET || sql_require_role(call, SQL_ADMIN))) {
        sql_propose(call, build_server, &change, sizeof change);
    }
}

void sql_note_release(struct sql_call *call)
{
    struct errmsg em;
    uint32_t source_id = servers_source_id(cluster_state(call->control->cluster));
    if (sql_may_speak_for(call, source_id, SQL_ADMIN) && sql_expect_end(call) &&
        failover_note_release(call->control->failover, &em)) {
        sql_fail(call, ERROR_invalid_argument, "%s", em.text);
    }
}

/* ---- the rows that a rewind has cut ---- */

void sql_show_cut_rows(struct sql_call *call)
{
    const struct records *records = &cluster_state(call->control->cluster)->records;
    struct record key = {.kind = RECORD_CUT_ROWS};
    if (!sql_read_u32(call, &key.cut_rows.server_id) || !sql_expect_end(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_CUT);
    for (const struct record *found;
         (found = records_find(records, &key)) && found->cut_rows.length &&
         found->cut_rows.length <= CUT_PART_BYTES;
         key.cut_rows.part++) {
        char hex[2 * CUT_PART_BYTES + 1];
        hex_write(hex, found->cut_rows.bytes, found->cut_rows.length);
        TABLE_ROW(table, hex);
    }
    reply_rows(call->reply, table);
}

static bool build_cut_rows(struct control *control, const void *what, struct reply *reply,
                           struct buf *entry)
{
    const struct record *record = what;
    if (record->cut_rows.length &&
        !servers_status(cluster_state(control->cluster), record->cut_rows.server_id).replaced_by) {
        return reply_fail(reply, ERROR_step_refused, "that server is not a replaced source");
    }
    entry_put_record(entry, record);
    return true;
}

void sql_alter_cut_rows(struct sql_call *call)
{
    struct record record = {.kind = RECORD_CUT_ROWS, .cut_rows.length = 0};
    struct record_cut_rows *rows = &record.cut_rows;
    char hex[2 * CUT_PART_BYTES + 1];
    if (!sql_read_u32(call, &rows->server_id) ||
        !sql_may_speak_for(call, rows->server_id, SQL_ADMIN) || !sql_need_word(call, "PART") ||
        !sql_read_u32(call, &rows->part) || !sql_read_text(call, "PART", hex, sizeof hex) ||
        !sql_expect_end(call)) {
        return;
    }
    rows->length = (uint32_t)strlen(hex) / 2;
    if (rows->part >= CUT_PARTS || !hex_read(hex, rows->bytes, rows->length)) {
        sql_fail(call, ERROR_invalid_argument, "invalid part of the cut rows");
        return;
    }
    sql_propose(call, build_cut_rows, &record, sizeof record);
}

/* ---- the scheduled events of the source ---- */

void sql_show_source_events(struct sql_call *call)
{
    const struct records *records = &cluster_state(call->control->cluster)->records;
    const struct record *stored = records_find(records, &(struct record){.kind = RECORD_EVENTS});
    if (!sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_SCHEDULE);
    if (stored) {
        LOCAL_BUF(list, SQL_TEXT_MAX);
        schedule_put_list(cluster_state(call->control->cluster), &list);
        TABLE_ROW(table, yes_no(stored->events.scheduler), buf_cstr(&list));
    }
    reply_rows(call->reply, table);
}

struct events_change {
    bool scheduler;
    char list[];
};

/* Example for the refusal: a check reads the events of db1. A switchover to db2 begins, and stops
 * the scheduler of db1. If the check stored what it sees then, no event would run on db2. */
static bool build_events(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    const struct events_change *change = what;
    const struct state *state = cluster_state(control->cluster);
    if (source_change_unfinished(state)) {
        return reply_fail(reply, ERROR_step_refused, "a source change is not finished");
    }
    schedule_put_entry(state, change->scheduler, change->list, entry);
    return true;
}

void sql_alter_source_events(struct sql_call *call)
{
    const char *list = sql_take_string(call);
    bool scheduler = sql_match(call, "WITH SCHEDULER");
    if (sql_expect_end(call)) {
        size_t n = strlen(list) + 1;
        struct events_change *change = mem_new(sizeof *change + n);
        change->scheduler = scheduler;
        memcpy(change->list, list, n);
        sql_propose(call, build_events, change, sizeof *change + n);
        mem_free(change);
    }
}
