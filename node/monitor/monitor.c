/* monitor.c: see monitor.h.
 *
 * Happy path: when the link streams, the monitor opens a second connection with the same account.
 * It runs the checks (node/monitor/checks.c), one statement after the other. Then it reads the
 * semi-sync counters every second, and node/monitor/loss.c derives from them when a loss window
 * begins and ends. Each beginning and end is proposed as an alarm. After the counters come the
 * settings that describe the binlog (node/monitor/source_variables.c); changes are replicated.
 *
 * Failure modes:
 * - The connection fails: it is opened again a few seconds later, but not while the link cannot log
 *   in either. Otherwise a wrong password would be tried twice as often.
 * - A statement is not answered, for example because MariaDB holds it back while a commit waits for
 *   our ACK. The connection is dropped. The check that sent it becomes "unknown", or keeps its last
 *   result.
 * - This node stops leading: the monitor forgets everything. Facts that the next leader needs are
 *   replicated. */
#include "node/monitor/monitor.h"

#include "node/source/client.h"
#include "node/monitor/loss.h"
#include "node/monitor/semi_sync_start.h"
#include "node/monitor/source_variables.h"
#include "node/monitor/quorum.h"
#include "node/monitor/verdict.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    STATEMENT_LIMIT_S = 2, /* seconds in which the source must answer a statement */
    CHECK_EVERY_S = 60,    /* seconds between two complete checks */
    RETRY_S = 5,           /* seconds until a failed connection is opened again */
    /* seconds; if commits wait at the source for so long and none gets its ACK, the link
     * reconnects */
    STUCK_S = 5,
    /* seconds after which waiting commits are reported; shorter waits are normal while the link
     * reconnects */
    HANGING_S = 3,
    /* Number of equal samples after which an alarm about other semi-sync clients begins or ends.
     * One is not enough: the source also counts connections that died a moment ago. */
    SUSTAINED = 5,
    KEPT_INTERVALS = 4096,  /* a GTID set with more intervals is not copied every second */
    SET_TEXT_MAX = 64 << 20 /* bytes of a GTID set as text */
};

/* REQUEST_SENT: the statement, or the check, that answers the request is under way. REQUEST_ANY:
 * either of the two states. */
enum request_state { REQUEST_WAITS = 1, REQUEST_SENT = 2, REQUEST_ANY = 3 };

struct monitor_request {
    struct monitor_request *next;
    enum monitor_question question;
    enum request_state state;
    monitor_done *done;
    void *arg;
};

struct monitor {
    struct env *loop;
    struct cluster *cluster;
    struct source *source;
    struct env_addr serve; /* the address at which replicas reach this node */
    struct env_timer tick;
    bool leading, stopped;

    struct client *client;
    /* The address that the client is connected to, and that the counters in `loss` belong to. */
    char address[SOURCE_ADDRESS_SIZE];
    uint64_t retry_at; /* when the connection may be opened again, ns */
    char error[512];
    uint16_t error_code;

    /* the check that is under way, and the last complete one */
    struct checks running, last;
    bool checking;     /* a check is under way: `running` */
    bool answering;    /* the check waits for the answer to a statement */
    uint64_t check_at; /* when the next check is due, ns */
    uint64_t checked_wall;
    uint64_t link_since; /* since_wall of the link when it was checked last */
    struct monitor_request *requests;
    struct protect protect;

    struct source_counters counters;
    struct loss loss;
    /* The GTIDs that we held at the last sample in which everything was protected. NULL: unknown,
     * or too large. */
    struct gtid_set *held;
    /* The GTIDs that the source had when it waited for ACKs again. The loss window ends when we
     * hold them. NULL: not asked yet. */
    struct gtid_set *window_target;
    /* The source has counted every transaction that it committed without us in this window. */
    bool counted;
    bool stopped_here; /* an operator has stopped the link since `held` was recorded */
    bool off_seen;     /* semi-sync was off at the last sample */
    /* Commits wait, and none has got its ACK since stuck_since (ns), when the source's counter was
     * stuck_yes_tx. */
    uint64_t stuck_since, stuck_yes_tx;
    /* Since when commits have waited while no replica is registered, ns. 0: none waits. */
    uint64_t hanging_since;
    /* number of samples in a row with other semi-sync clients, and without */
    unsigned others_for, alone_for;
    /* number of entries that were proposed and are not applied yet */
    unsigned proposals;

    /* bytes that the link was behind at the last tick, and the time of it */
    uint64_t behind, behind_at;
    double rate; /* bytes per second by which the link catches up */

    /* judged: this node has made a verdict. protected: the result of the last verdict. */
    bool judged, protected;
    uint64_t judged_since;
};

static void monitor_next_step(struct monitor *m);
static void monitor_protect_source(struct monitor *m);
static void send_next_check(struct monitor *m);

static struct source_status link_status(const struct monitor *m)
{
    struct source_status link;
    source_get_status(m->source, &link);
    return link;
}

static bool link_is_streaming(const struct monitor *m)
{
    return link_status(m).phase == SOURCE_STREAMING;
}

static void monitor_query(struct monitor *m, const char *sql, client_answer *answer)
{
    client_query(m->client, sql, STATEMENT_LIMIT_S * ENV_S, answer);
}

/* ---- requests ---- */

static bool has_requests(const struct monitor *m, enum monitor_question question,
                         enum request_state states)
{
    const struct monitor_request *r = m->requests;
    while (r && !(r->question == question && r->state & states)) {
        r = r->next;
    }
    return r != NULL;
}

static void mark_requests_sent(struct monitor *m, enum monitor_question question)
{
    for (struct monitor_request *r = m->requests; r; r = r->next) {
        r->state = r->question == question ? REQUEST_SENT : r->state;
    }
}

/* If a done() makes a new request, that one is not answered here. */
static void answer_requests(struct monitor *m, enum monitor_question question,
                            enum request_state states, const struct monitor_answer *answer)
{
    for (struct monitor_request *r = m->requests, *next; r; r = next) {
        next = r->next;
        if (r->question == question && r->state & states) {
            MEM_UNLINK(m->requests, r);
            r->done(r->arg, answer);
            mem_free(r);
        }
    }
}

static void fail_requests(struct monitor *m, enum monitor_question question,
                          enum request_state states, const char *error)
{
    answer_requests(m, question, states, &(struct monitor_answer){.error = error});
}

void monitor_ask(struct monitor *m, enum monitor_question question, monitor_done *done, void *arg)
{
    m->requests = MEM_NEW(struct monitor_request, .next = m->requests, .question = question,
                          .state = REQUEST_WAITS, .done = done, .arg = arg);
    if (question != MONITOR_GTIDS) {  /* MONITOR_GTIDS waits for the next regular tick */
        env_timer_start(&m->tick, 0); /* `done` must not be called inside this call */
    }
}

/* ---- proposals ---- */

static void monitor_proposal_done(void *arg, int status)
{
    struct monitor *m = arg;
    (void)status; /* if the entry was lost, the next leader finds the same facts and proposes it */
    m->proposals--;
}

static void monitor_propose(struct monitor *m, struct buf *entry)
{
    m->proposals++;
    cluster_propose(m->cluster, entry, monitor_proposal_done, m);
}

static void monitor_propose_record(struct monitor *m, const struct record *record)
{
    m->proposals++;
    cluster_propose_record(m->cluster, record, monitor_proposal_done, m);
}

/* Stores the source's semi-sync counters in the replicated state, for the next leader. Does so when
 * the source is first protected, and whenever its count of commits without an ACK has changed. */
static void replicate_counters(struct monitor *m)
{
    struct loss before = loss_stored(&cluster_state(m->cluster)->records, m->address);
    if (!m->loss.protected_once || (before.protected_once && before.no_tx == m->loss.no_tx)) {
        return;
    }
    struct record counters = loss_record(&m->loss, m->address);
    monitor_propose_record(m, &counters);
}

/* ---- loss windows ---- */

/* Prints what we hold: GTIDs, or file and position if there are none. */
static void print_held(const struct monitor *m, const struct gtid_set *set, char *text, size_t size)
{
    const struct state *state = cluster_state(m->cluster);
    const struct state_file *file = state_file(state);
    if (set && !gtid_set_is_empty(set)) {
        LOCAL_BUF(b, SET_TEXT_MAX);
        gtid_set_print(set, &b);
        bool fits = b.len < size;
        snprintf(text, size, "%.*s%s", (int)(fits ? b.len : size - 4), buf_cstr(&b),
                 fits ? "" : "...");
    } else if (file) {
        snprintf(text, size, "%s:%llu", file->name, (unsigned long long)state->boundary);
    }
}

/* Proposes that an alarm begins or ends now. `held`: what we hold at that time. */
static void monitor_propose_alarm(struct monitor *m, enum alarm_verb verb, struct alarm *alarm,
                                  const struct gtid_set *held)
{
    LOCAL_BUF(b, ENTRY_MAX);
    if (verb == ALARM_BEGIN) {
        alarm->since = env_wall(m->loop);
        snprintf(alarm->source, sizeof alarm->source, "%s", m->address);
        print_held(m, held, alarm->from, sizeof alarm->from);
    } else {
        alarm->until = env_wall(m->loop);
        print_held(m, held, alarm->to, sizeof alarm->to);
    }
    entry_put_alarm(&b, &(struct entry_alarm){.verb = verb, .alarm = *alarm});
    monitor_propose(m, &b);
    env_log(m->loop, ENV_WARN, "alarm: kind=%s %s source=%s from=%s to=%s: %s",
            alarm_kind_text(alarm->kind), verb == ALARM_BEGIN ? "begins" : "ends", alarm->source,
            alarm->from, alarm->to, alarm->text);
}

/* The GTIDs that we held when the source may have begun to commit without us. If the source was
 * restarted, the link found its semi-sync off when it connected, and remembers what we held
 * then. */
static const struct gtid_set *gtids_before_window(const struct monitor *m)
{
    const struct gtid_set *held;
    bool known = source_maybe_unprotected(m->source, &held) && held;
    return known && (!m->stopped_here || !m->held) ? held : m->held;
}

static void begin_loss_window(struct monitor *m)
{
    const struct gtid_set *before = gtids_before_window(m);
    struct alarm a = {.kind = ALARM_LOSS_WINDOW};
    m->counted = m->loss.lost && m->counters.on;
    if (m->loss.lost) {
        snprintf(a.text, sizeof a.text,
                 "transactions committed without protection: %" PRIu64 " so far", m->loss.lost);
    } else {
        snprintf(a.text, sizeof a.text,
                 "transactions commit without protection: the source's semi-sync is OFF");
    }
    monitor_propose_alarm(m, ALARM_BEGIN, &a,
                          before ? before : cluster_state(m->cluster)->executed);
}

static void end_loss_window(struct monitor *m, const struct alarm *open)
{
    struct alarm a = *open;
    const struct gtid_set *end = m->window_target ? m->window_target
                                                  : cluster_state(m->cluster)->executed;
    loss_text(a.text, sizeof a.text, a.from, end, m->loss.lost, m->counted);
    monitor_propose_alarm(m, ALARM_END, &a, end);
}

static void remember_held_gtids(struct monitor *m)
{
    const struct gtid_set *now = cluster_state(m->cluster)->executed;
    gtid_set_free(m->held);
    m->held = now && gtid_set_intervals(now) <= KEPT_INTERVALS ? gtid_set_copy(now) : NULL;
}

/* ---- samples ---- */

static void watch_other_clients(struct monitor *m, bool ours)
{
    if (source_is_new(m->source)) {
        return;
    }
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_OTHER_CLIENT);
    uint64_t others = m->counters.clients > ours ? m->counters.clients - ours : 0;
    uint64_t wanted = m->last.n ? m->last.acks_wanted : 1;
    bool bad = others && wanted <= others;
    if ((bad && !m->others_for) || (!bad && !m->alone_for)) {
        m->check_at = 0; /* repeat the check, so that it says the same as the alarm */
    }
    m->others_for = bad ? m->others_for + 1 : 0;
    m->alone_for = bad ? 0 : m->alone_for + 1;
    if (m->proposals || (bad ? !!open : !open)) {
        return;
    }
    const struct gtid_set *held = cluster_state(m->cluster)->executed;
    struct alarm a = {.kind = ALARM_OTHER_CLIENT};
    if (bad && m->others_for >= SUSTAINED) {
        snprintf(a.text, sizeof a.text,
                 "%" PRIu64 " other semi-sync replica%s may send ACKs in place of the cluster",
                 others, others == 1 ? "" : "s");
        monitor_propose_alarm(m, ALARM_BEGIN, &a, held);
    } else if (!bad && m->alone_for >= SUSTAINED) {
        a = *open;
        monitor_propose_alarm(m, ALARM_END, &a, held);
    }
}

static void forget_window_target(struct monitor *m)
{
    gtid_set_free(m->window_target);
    m->window_target = NULL;
}

static void note_all_protected(struct monitor *m)
{
    remember_held_gtids(m);
    forget_window_target(m);
    source_set_protected(m->source);
    m->stopped_here = false;
}

/* Have we received a transaction that the source committed while its semi-sync was off? */
static bool received_unguarded(const struct monitor *m)
{
    const struct gtid_set *now = cluster_state(m->cluster)->executed, *held;
    bool unguarded = source_maybe_unprotected(m->source, &held);
    held = gtids_before_window(m);
    return unguarded && now && held && !gtid_set_subset(now, held);
}

static void take_sample(struct monitor *m, bool caught_up)
{
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW);
    const struct gtid_set *held;
    struct source_status link = link_status(m);
    uint64_t now = env_wall(m->loop);
    struct loss_sample s = {.counters = m->counters,
                            .unguarded = received_unguarded(m),
                            .streaming = link.phase == SOURCE_STREAMING && !link.catching_up,
                            .streaming_s = now > link.since_wall ? (now - link.since_wall) / 1000000
                                                                 : 0,
                            .open = open != NULL,
                            .caught_up = caught_up};
    if (m->proposals) {
        return; /* our proposed entries must be applied first; try at the next sample */
    }
    if (m->counters.known && m->off_seen == m->counters.on) {
        m->off_seen = !m->counters.on;
        m->check_at = 0;
    }
    uint64_t lost = m->loss.lost;
    enum loss_step step = loss_take(&m->loss, &s);
    bool guarded = m->counters.known && m->counters.on && s.streaming && (caught_up || s.unguarded);
    m->counted = m->counted && m->counters.on;
    if (!m->counters.on || m->loss.lost != lost) {
        /* the source may have committed more without our ACK: ask for its GTIDs again */
        forget_window_target(m);
    }
    switch (step) {
    case LOSS_BEGIN: begin_loss_window(m); break;
    case LOSS_END:
        end_loss_window(m, open);
        note_all_protected(m);
        break;
    case LOSS_NONE:
        if (!open && (guarded || (m->counters.on && !source_maybe_unprotected(m->source, &held)))) {
            note_all_protected(m);
        }
        break;
    }
    replicate_counters(m);
    if (m->counters.known) {
        watch_other_clients(m, s.streaming);
    }
}

/* ---- settings that describe the binlog ---- */

static void variables_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct record change;
    size_t at = 0;
    while (!status && r->nrows &&
           source_variables_changed(&cluster_state(m->cluster)->records, r, &at, &change)) {
        monitor_propose_record(m, &change);
    }
    monitor_next_step(m);
}

/* Called after the semi-sync counters of this second were read, so that it never delays them. */
static void query_variables(struct monitor *m)
{
    if (m->client && client_idle(m->client) && link_is_streaming(m) && !m->proposals) {
        monitor_query(m, SOURCE_VARIABLES_QUERY, variables_answered);
    }
}

static struct gtid_set *parse_gtid_text(enum flavour flavour, const char *text)
{
    struct gtid_set *set = gtid_set_new(flavour);
    if (!text || gtid_set_parse(set, text, strlen(text), NULL)) {
        gtid_set_free(set);
        return NULL;
    }
    return set;
}

static void finish_sample(struct monitor *m, bool caught_up)
{
    take_sample(m, caught_up);
    monitor_next_step(m);
    monitor_protect_source(m);
    query_variables(m);
}

/* Takes the GTIDs that the source has: do we hold all of them? */
static void source_gtids_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct gtid_set *held = cluster_state(m->cluster)->executed;
    const char *text = !status && r->nrows ? result_value(r, 0, 0, NULL) : NULL;
    bool caught_up = !text; /* without GTIDs, the source's semi-sync status has to suffice */
    if (text && held) {
        m->window_target = m->window_target ? m->window_target
                                            : parse_gtid_text(gtid_set_flavour(held), text);
        caught_up = m->window_target && gtid_set_subset(m->window_target, held);
    }
    finish_sample(m, caught_up);
}

static void renew_stuck_link(struct monitor *m)
{
    const struct source_counters *c = &m->counters;
    uint64_t now = env_now(m->loop);
    if (!c->waiting || !c->clients || c->yes_tx != m->stuck_yes_tx) {
        m->stuck_since = now;
        m->stuck_yes_tx = c->yes_tx;
    } else if (now - m->stuck_since >= STUCK_S * ENV_S) {
        m->stuck_since = now;
        source_reconnect(m->source);
    }
}

static void counters_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct gtid_set *held;
    if (status) {
        m->counters = (struct source_counters){0};
    } else {
        counters_read(&m->counters, r);
    }
    if (m->counters.known) {
        source_register_semi_sync(m->source);
    }
    renew_stuck_link(m);
    if (!m->counters.waiting || m->counters.clients) {
        m->hanging_since = 0;
    } else if (!m->hanging_since) {
        m->hanging_since = env_now(m->loop);
    }
    if (m->counters.on && (state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW) ||
                           source_maybe_unprotected(m->source, &held))) {
        bool mariadb = client_server(m->client)->is_mariadb;
        monitor_query(m,
                      mariadb ? "SELECT @@GLOBAL.gtid_binlog_pos" : "SELECT @@GLOBAL.gtid_executed",
                      source_gtids_answered);
        return;
    }
    finish_sample(m, false);
}

/* ---- semi-sync after the source's restart ---- */

static struct protect_facts monitor_protect_facts(const struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    struct source_status link = link_status(m);
    return (struct protect_facts){
        .ready = link.registered && !link.catching_up &&
                 !strcmp(setting_text(state, SETTING_ID_protect), "on") &&
                 client_server(m->client)->is_mariadb,
        .give_up_s = setting_number(state, SETTING_ID_give_up_after),
        .done = records_get(&state->records, RECORD_PROTECTED_START)->protected_start,
        .counters = &m->counters};
}

static void monitor_protect_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct protect_facts facts = monitor_protect_facts(m);
    if (protect_answer(&m->protect, &facts, status, r)) {
        monitor_propose_record(m, &(struct record){.kind = RECORD_PROTECTED_START,
                                                   .protected_start = m->protect.start});
        m->check_at = 0; /* check again: the timeout has changed */
        env_log(m->loop, ENV_INFO,
                "source: switched semi-sync on, until the server restarts server_id=%" PRIu32
                " started=%" PRIu64,
                m->protect.start.server_id, m->protect.start.started);
    } else if (status) {
        env_log(m->loop, ENV_WARN, "source: cannot switch semi-sync on: %s", m->protect.error);
    }
}

static void monitor_protect_source(struct monitor *m)
{
    if (!m->client || !client_idle(m->client) || m->proposals) {
        return;
    }
    struct protect_facts facts = monitor_protect_facts(m);
    const char *sql = protect_next(&m->protect, &facts);
    if (sql) {
        monitor_query(m, sql, monitor_protect_answered);
    }
}

/* ---- switching semi-sync off for an operator ---- */

static void release_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    answer_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_SENT,
                    &(struct monitor_answer){.error = status ? r->message : NULL});
}

/* Switches semi-sync off. MySQL 8 and later remember it (SET PERSIST) for their later starts. */
static void switch_semi_sync_off(struct monitor *m)
{
    char sql[128];
    bool mariadb = client_server(m->client)->is_mariadb,
         persists = !mariadb && strncmp(client_server(m->client)->version, "5.", 2) != 0;
    mark_requests_sent(m, MONITOR_SEMI_SYNC_OFF);
    snprintf(sql, sizeof sql, "SET %s rpl_semi_sync_%s_enabled = OFF",
             persists ? "PERSIST" : "GLOBAL", mariadb || m->counters.master ? "master" : "source");
    monitor_query(m, sql, release_answered);
}

/* ---- checks ---- */

static void log_check_changes(struct monitor *m)
{
    for (size_t i = 0; i < m->running.n; i++) {
        const struct check_result *now = &m->running.results[i];
        enum check_state before = CHECK_OK;
        for (size_t k = 0; k < m->last.n; k++) {
            if (!strcmp(m->last.results[k].name, now->name)) {
                before = m->last.results[k].state;
            }
        }
        if (now->state != before) {
            env_log(m->loop, now->state <= CHECK_OK ? ENV_INFO : ENV_WARN,
                    "source: check=%s state=%s value=%s%s%s", now->name,
                    check_state_text(now->state), now->value, now->statement[0] ? " mend=" : "",
                    now->statement);
        }
    }
}

static void finish_check(struct monitor *m)
{
    checks_keep(&m->running, &m->last);
    log_check_changes(m);
    m->last = m->running;
    m->checking = false;
    m->checked_wall = env_wall(m->loop);
    m->check_at = env_now(m->loop) + CHECK_EVERY_S * ENV_S;
    answer_requests(m, MONITOR_CHECK, REQUEST_SENT, &(struct monitor_answer){.checks = &m->last});
}

static void check_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    m->answering = false;
    checks_answer(&m->running, status, r);
    send_next_check(m);
}

static void send_next_check(struct monitor *m)
{
    const char *sql = checks_query(&m->running);
    if (sql) {
        m->answering = true;
        monitor_query(m, sql, check_answered);
    } else {
        finish_check(m);
        monitor_next_step(m);
    }
}

static void begin_check(struct monitor *m)
{
    const struct client_auth_result *server = client_server(m->client);
    const struct state *state = cluster_state(m->cluster);
    struct source_status link = link_status(m);
    uint64_t give_up_ms = setting_number(state, SETTING_ID_give_up_after) * 1000;
    checks_begin(&m->running, server->is_mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, server->version,
                 link.phase == SOURCE_STREAMING && !link.catching_up,
                 source_is_new(m->source) && !state_alarm_open(state, ALARM_OTHER_CLIENT));
    /* the operator has chosen a shorter timeout */
    if (give_up_ms && give_up_ms < m->running.least_ms) {
        m->running.least_ms = give_up_ms;
    }
    /* The check demands REPLICATION MASTER ADMIN only while the setting `protect` is on. To give
     * this privilege, an operator runs a GRANT. The GRANT waits for an ACK, and a source that is
     * not followed yet gets none. So nobody should be asked to run it without need. */
    m->running.has_admin = m->running.has_admin &&
                           !strcmp(setting_text(state, SETTING_ID_protect), "on");
    m->link_since = link.since_wall;
    m->checking = true;
    mark_requests_sent(m, MONITOR_CHECK);
    send_next_check(m);
}

/* ---- the transactions that the source has ---- */

/* Changes MySQL's gtid_owned from "uuid:7#11:8#12" to "uuid:7:8": the thread that owns a GTID does
 * not matter. */
static void strip_gtid_owners(char *text)
{
    char *to = text;
    while (*text) {
        if (*text == '#') {
            text += 1 + strspn(text + 1, "0123456789");
        } else {
            *to++ = *text++;
        }
    }
    *to = 0;
}

static void gtid_request_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    bool mariadb = client_server(m->client)->is_mariadb;
    enum flavour flavour = mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
    const char *value = status || !r->nrows ? NULL : result_value(r, 0, 1, NULL);
    LOCAL_STR(second) = mem_str(value ? value : "");
    strip_gtid_owners(second);
    LOCAL_GTIDS(has) = status || !r->nrows ? NULL
                                           : parse_gtid_text(flavour, result_value(r, 0, 0, NULL));
    LOCAL_GTIDS(more) = parse_gtid_text(flavour, second);
    if (!has || !more || (!mariadb && gtid_set_union(has, more))) {
        fail_requests(m, MONITOR_GTIDS, REQUEST_SENT,
                      "the source did not say which transactions it has");
    } else {
        answer_requests(m, MONITOR_GTIDS, REQUEST_SENT,
                        &(struct monitor_answer){.has = has, .applied = mariadb ? more : NULL});
    }
    /* The GTID query took the place of this second's query for the counters, so send that one
     * now. */
    if (m->client && client_idle(m->client)) {
        monitor_query(m, COUNTERS_QUERY, counters_answered);
    }
}

static void send_gtid_request(struct monitor *m)
{
    bool mariadb = client_server(m->client)->is_mariadb;
    mark_requests_sent(m, MONITOR_GTIDS);
    monitor_query(m,
                  mariadb ? "SELECT @@GLOBAL.gtid_binlog_state, @@GLOBAL.gtid_slave_pos"
                          : "SELECT @@GLOBAL.gtid_executed, @@GLOBAL.gtid_owned",
                  gtid_request_answered);
}

/* ---- the connection ---- */

static void monitor_drop_client(struct monitor *m)
{
    client_free(&m->client);
    m->counters = (struct source_counters){0};
    m->hanging_since = 0;
    m->answering = false;
    m->protect = (struct protect){.step = PROTECT_LOOK};
    fail_requests(m, MONITOR_GTIDS, REQUEST_SENT, "the source does not answer");
    fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_SENT, "the source does not answer");
}

static void monitor_registered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    (void)r;
    if (status) {
        env_log(
            m->loop, ENV_INFO,
            "source: the server refused to register the cluster as a replica; SHOW REPLICAS there does not list it");
    }
    if (m->checking) {
        send_next_check(m); /* go on with the check that was interrupted */
    } else {
        monitor_next_step(m);
    }
}

/* Registers as a replica, with the address at which replicas reach this node. Tools find the nodes
 * by SHOW REPLICAS on the source. */
static void monitor_uuid_set(void *owner, int status, const struct result *r)
{
    enum { HOST_MAX = 60 }; /* bytes; sources refuse longer names */
    struct monitor *m = owner;
    uint64_t id = setting_number(cluster_state(m->cluster), SETTING_ID_cluster_server_id);
    struct register_slave replica = {.server_id = (uint32_t)id};
    (void)status;
    (void)r;
    if (strlen(m->serve.host) <= HOST_MAX) {
        snprintf(replica.host, sizeof replica.host, "%s", m->serve.host);
        replica.port = m->serve.port;
    }
    client_register(m->client, &replica, STATEMENT_LIMIT_S * ENV_S, monitor_registered);
}

static void monitor_logged_in(void *owner)
{
    struct monitor *m = owner;
    const char *uuid = state_uuid(cluster_state(m->cluster));
    char sql[160];
    m->error[0] = 0;
    snprintf(sql, sizeof sql, "SET @replica_uuid= '%.36s', @slave_uuid= '%.36s'", uuid, uuid);
    monitor_query(m, sql, monitor_uuid_set);
}

static void monitor_client_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    bool answering = m->answering;
    snprintf(m->error, sizeof m->error, "%.500s", why);
    m->error_code = code;
    env_log(m->loop, ENV_INFO, "source: second connection: %s code=%u", why, (unsigned)code);
    monitor_drop_client(m);
    /* Only this statement of the check counts as unanswered. Continue with the next one. */
    if (answering) {
        checks_answer(&m->running, E_TIMEOUT, NULL);
        monitor_next_step(m);
        return;
    }
    m->retry_at = env_now(m->loop) + RETRY_S * ENV_S;
    m->checking = false;
    fail_requests(m, MONITOR_CHECK, REQUEST_ANY, m->error);
    fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS, m->error);
}

static const struct client_handler client_handler = {.ready = monitor_logged_in,
                                                     .failed = monitor_client_failed};

static void monitor_open_client(struct monitor *m, const struct source_status *link)
{
    if (strcmp(m->address, link->address) != 0) {
        snprintf(m->address, sizeof m->address, "%s", link->address);
        m->loss = loss_stored(&cluster_state(m->cluster)->records, link->address);
    }
    m->client = client_open(m->loop, &cluster_state(m->cluster)->source,
                            cluster_seal_key(m->cluster), &link->addr, &client_handler, m);
}

/* Finds the address of the source. While the source is not followed, the link only knows the
 * configured hosts, which may be a list. The first of them is used then. */
static bool find_source_address(const struct monitor *m, struct source_status *link)
{
    const struct state *state = cluster_state(m->cluster);
    struct env_addr addr;
    source_get_status(m->source, link);
    if (!m->leading || !state->has_source || !state->source.host[0]) {
        return false;
    }
    if (link->phase == SOURCE_OFF && source_candidate(&state->source, 0, &addr)) {
        source_set_address(link, addr.host, addr.port);
    }
    return true;
}

/* May commits at the source wait for our ACKs? That is also possible while we do not follow it: an
 * operator has stopped the link, or the follow rule forbids it. */
static bool commits_may_wait(const struct monitor *m, const struct source_status *link)
{
    if (link->phase == SOURCE_OFF) {
        return loss_stored(&cluster_state(m->cluster)->records, link->address).protected_once;
    }
    return link->phase == SOURCE_STREAMING || link->phase == SOURCE_REFUSED;
}

/* Begins the next task that is due, if the connection is idle. */
static void monitor_next_step(struct monitor *m)
{
    struct source_status link;
    if (m->stopped || !find_source_address(m, &link)) {
        return;
    }
    uint64_t now = env_now(m->loop);
    if (m->client && strcmp(m->address, link.address) != 0) {
        monitor_drop_client(m);
        m->checking = false;
    }
    if (!m->client) {
        if (has_requests(m, MONITOR_CHECK, REQUEST_ANY) ||
            has_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS) || m->checking ||
            (now >= m->retry_at && commits_may_wait(m, &link))) {
            monitor_open_client(m, &link);
        }
        return;
    }
    if (!client_idle(m->client)) {
        return;
    }
    if (has_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS)) {
        switch_semi_sync_off(m);
        return;
    }
    bool connected_anew = link.phase == SOURCE_STREAMING && m->link_since != link.since_wall;
    if (has_requests(m, MONITOR_CHECK, REQUEST_ANY) || now >= m->check_at || connected_anew) {
        begin_check(m);
    }
}

/* ---- each second ---- */

static void measure_catch_up(struct monitor *m)
{
    struct source_status link = link_status(m);
    uint64_t now = env_now(m->loop);
    if (!link.catching_up || !m->behind_at || link.behind > m->behind) {
        m->rate = 0;
    } else if (now > m->behind_at) {
        double rate = (double)(m->behind - link.behind) * 1e9 / (double)(now - m->behind_at);
        m->rate = m->rate > 0 ? m->rate * 0.8 + rate * 0.2 : rate;
    }
    m->behind = link.behind;
    m->behind_at = link.catching_up ? now : 0;
}

/* Ends the alarm about commits without our ACK (a loss window) if its source was forgotten or
 * replaced. Nobody watches that server any more, so the alarm would never end. */
static void abandon_window_of_old_source(struct monitor *m)
{
    struct source_status link;
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW);
    if (!open || m->proposals || !m->leading) {
        return;
    }
    if (!find_source_address(m, &link) ||
        (link.phase == SOURCE_STREAMING && strcmp(open->source, link.address) != 0)) {
        struct alarm a = *open;
        snprintf(a.text, sizeof a.text,
                 "it was still open when the cluster left %.200s for another source", open->source);
        monitor_propose_alarm(m, ALARM_END, &a, cluster_state(m->cluster)->executed);
    }
}

static void monitor_ticked(struct env_timer *timer)
{
    struct monitor *m = CONTAINER_OF(timer, struct monitor, tick);
    char reason[64];
    uint64_t since;
    env_timer_start(&m->tick, ENV_S);
    measure_catch_up(m);
    monitor_verdict(m, reason, sizeof reason, &since);
    abandon_window_of_old_source(m);
    monitor_next_step(m);
    if (!m->client || !link_is_streaming(m)) {
        fail_requests(m, MONITOR_GTIDS, REQUEST_WAITS, "this node does not follow the source");
    }
    if (m->client && client_idle(m->client) && has_requests(m, MONITOR_GTIDS, REQUEST_WAITS)) {
        send_gtid_request(m);
    } else if (m->client && client_idle(m->client)) {
        monitor_query(m, COUNTERS_QUERY, counters_answered);
    }
}

/* ---- from outside ---- */

void monitor_get_report(const struct monitor *m, struct monitor_report *report)
{
    *report = (struct monitor_report){
        .checks = &m->last, .checked_wall = m->checked_wall, .counters = m->counters};
    uint64_t hanging = m->hanging_since ? (env_now(m->loop) - m->hanging_since) / ENV_S : 0;
    report->hanging_s = hanging >= HANGING_S ? hanging : 0;
    report->protect_error = m->protect.error;
    report->catch_up_s = m->rate >= 1.0 ? (uint64_t)((double)m->behind / m->rate) + 1 : 0;
    snprintf(report->error, sizeof report->error, "%s", m->error);
    report->error_code = m->error_code;
}

/* The facts for a verdict, with the values that they point to. */
struct gathered_facts {
    struct verdict_facts facts;
    struct source_status link;
    struct monitor_report report;
    char quorum[1024], address[MEMBER_ADDRESS_SIZE];
};

static void monitor_gather_facts(struct monitor *m, struct gathered_facts *g)
{
    bool joining = quorum_own_address_to_add(m->cluster, g->address, sizeof g->address);
    quorum_text(m->cluster, m->loop, false, g->quorum, sizeof g->quorum);
    source_get_status(m->source, &g->link);
    monitor_get_report(m, &g->report);
    g->facts = (struct verdict_facts){.voters = cluster_voters(m->cluster),
                                      .self = cluster_id(m->cluster),
                                      .leader = cluster_leader(m->cluster),
                                      .quorum = g->quorum,
                                      .formed = cluster_formed(m->cluster),
                                      .joining = joining ? g->address : NULL,
                                      .leaderless_since = cluster_leaderless_since(m->cluster),
                                      .state = cluster_state(m->cluster),
                                      .source = &g->link,
                                      .report = &g->report};
}

void monitor_find_problems(struct monitor *m, struct problem_list *list)
{
    struct gathered_facts g;
    monitor_gather_facts(m, &g);
    verdict_find_problems(&g.facts, list);
}

bool monitor_verdict(struct monitor *m, char *reason, size_t size, uint64_t *since)
{
    struct gathered_facts g;
    monitor_gather_facts(m, &g);
    bool protected = verdict(&g.facts, reason, size);
    /* Only the leader knows since when the verdict holds. This node starts counting again when it
     * leads. */
    if (g.facts.leader && g.facts.leader != g.facts.self) {
        m->judged = false;
        *since = 0;
        return protected;
    }
    if (!m->judged || m->protected != protected) {
        uint64_t leaderless = cluster_leaderless_since(m->cluster);
        m->judged = true;
        m->protected = protected;
        m->judged_since = leaderless ? leaderless : env_wall(m->loop);
    }
    *since = m->judged_since;
    return protected;
}

static void monitor_begin_anew(struct monitor *m)
{
    monitor_drop_client(m);
    m->checking = false;
    m->last = m->running = (struct checks){0};
    m->checked_wall = m->check_at = m->retry_at = m->link_since = 0;
    m->error[0] = 0;
    m->others_for = m->alone_for = 0;
    m->off_seen = m->counted = false;
    forget_window_target(m);
    m->loss = (struct loss){0};
    m->address[0] = 0; /* so the counters in `loss` are read again from the replicated state */
}

void monitor_leading(struct monitor *m, bool leading)
{
    m->leading = leading;
    monitor_begin_anew(m);
    if (leading) {
        /* transactions that arrive from now on may have been committed while nobody watched */
        remember_held_gtids(m);
    } else {
        fail_requests(m, MONITOR_CHECK, REQUEST_ANY, "this node is not the leader any more");
        fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS,
                      "this node is not the leader any more");
    }
}

void monitor_settings_changed(struct monitor *m)
{
    if (m->leading && !m->stopped) {
        const struct state *state = cluster_state(m->cluster);
        monitor_begin_anew(m);
        m->stopped_here = m->stopped_here || !state->has_source || !state->source.running;
        fail_requests(m, MONITOR_CHECK, REQUEST_ANY,
                      "the source's settings have just changed; try again");
    }
}

struct monitor *monitor_new(struct env *loop, struct cluster *cluster, struct source *source,
                            const struct env_addr *serve)
{
    struct monitor *m = MEM_NEW(struct monitor, .loop = loop, .cluster = cluster, .source = source,
                                .serve = *serve);
    env_timer_open(loop, &m->tick, monitor_ticked);
    env_timer_start(&m->tick, ENV_S);
    return m;
}

void monitor_stop(struct monitor *m)
{
    m->stopped = true;
    env_timer_close(&m->tick);
    client_end(&m->client);
    fail_requests(m, MONITOR_CHECK, REQUEST_ANY, "the node is shutting down");
    fail_requests(m, MONITOR_GTIDS, REQUEST_ANY, "the node is shutting down");
    fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_ANY, "the node is shutting down");
}

void monitor_free(struct monitor *m)
{
    if (m) {
        CHECK(m->stopped && !m->proposals);
        gtid_set_free(m->held);
        gtid_set_free(m->window_target);
        mem_free(m);
    }
}
