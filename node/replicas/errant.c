/* errant.c: decides whether to serve a replica that has errant transactions.
 *
 * Happy path: if this node holds everything that the replica has, the answer is SERVE_LEVEL
 * immediately. Otherwise the replica is added to a list, with the GTIDs that are missing here.
 * Every second the list is compared with what this node holds by then, because this node may only
 * be behind the replica. The leader is asked about one replica at a time. It answers that nothing
 * is errant (then it is asked again later), or which GTIDs are errant and whether to refuse the
 * replica. When a replica no longer has errant GTIDs, the leader is asked once more, and that
 * clears the alarm.
 *
 * Failure modes: the leader cannot judge, or does not answer. The replica waits for HOLD_TIME and
 * is then served: its own source may have died, and it must be able to get what it is missing. The
 * leader is asked again as long as the replica is connected. */
#include "node/replicas/errant.h"

#include "node/monitor/monitor.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"
#include "protocol/binlog/gtid_start.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct errant {
    struct control *control;
    /* on the leader: answers that wait until their alarm is committed */
    struct judge_run *judging;
    struct suspect *suspects;
    struct env_timer timer;
    uint32_t asked; /* the connection id of the replica that the leader is asked about */
    bool asking;    /* a question is under way; there is only one at a time */
    bool stopped;
};

/* ==== the leader's part: which transactions are errant? ==== */

/* Happy path: the leader takes away what the cluster holds, and asks the source about the rest. A
 * transaction that the source lacks, too, is errant in two cases:
 * - the cluster holds other transactions with the same server_uuid
 * - it has the server_uuid of the replica itself
 * Other transactions may come from a second source of the replica, which is allowed.
 *
 * The replica is refused if the source itself would refuse it. For MariaDB, only such GTIDs count
 * as errant (protocol/binlog/gtid_start.h). MySQL refuses only GTIDs with its own server_uuid. A
 * replica with transactions that a rewind has cut is refused, too.
 *
 * An errant replica raises an alarm on all nodes. The alarm is shown until an operator acknowledges
 * it, or until the replica has no errant transaction any more. The verdict waits until the alarm's
 * log entry is applied: that proves that this node still leads.
 *
 * Failure modes: the source is not followed or does not answer, or this node does not lead any
 * more: the replica is not judged, and nothing is said against it. */

constexpr int QUESTION_MAX = JUDGED_GTIDS_MAX + 4096; /* bytes of a question to the leader */

struct judge_verdict {
    const char *unknown;     /* why the replica could not be judged; NULL: it was judged */
    struct gtid_set *errant; /* transactions that only the replica has; empty: none */
    bool refused;            /* a server of the replica's flavour would refuse it */
};

/* Gets the verdict, which is valid only during this call. The call may come before judge_replica
 * has returned. */
typedef void judge_done(void *arg, const struct judge_verdict *verdict);

struct judge_run {
    struct judge_run *next; /* list of runs whose alarm is being proposed */
    struct control *control;
    /* what.set begins as the replica's GTIDs that its node lacks, and shrinks to the errant ones:
     * first the GTIDs that the cluster holds are removed, then those that the source has or that
     * come from a second source of the replica */
    struct judge_case what;
    bool refused;
    judge_done *done; /* NULL: the answer was sent */
    void *arg;
};

static const struct gtid_set *held_by_cluster(const struct judge_run *c)
{
    return cluster_state(c->control->cluster)->executed;
}

static void judge_end(struct judge_run *c, const char *unknown)
{
    const struct judge_verdict verdict = {
        .unknown = unknown, .errant = c->what.set, .refused = c->refused};
    if (c->done) {
        c->done(c->arg, &verdict);
    }
    gtid_set_free(c->what.set);
    gtid_set_free(c->what.until);
    mem_free(c);
}

/* ---- which of the remaining transactions are errant? ---- */

/* Adds the transactions of `all` with this server_uuid, which may be "". True: there are some. */
static bool add_transactions_of(const char *uuid, const struct gtid_set *all,
                                struct gtid_set *errant)
{
    LOCAL_GTIDS(own) = gtid_set_of_uuid(all, uuid);
    (void)gtid_set_union(errant, own);
    return !gtid_set_is_empty(own);
}

/* Returns the GTIDs of a MariaDB position for which the source would refuse the replica.
 *
 * The result also has unknown GTIDs in a former source's domain that the present source has applied
 * without logging it. The source would refuse those only when it first writes in that domain. */
static struct gtid_set *find_refused(const struct gtid_set *position, const struct judge_case *what,
                                     const struct judge_facts *facts)
{
    struct gtid_set *refused = gtid_set_new(FLAVOUR_MARIADB);
    LOCAL_GTIDS(cut) = gtid_find_cut(facts->cuts, position);
    struct gtid gtid, applied;
    for (size_t at = 0; gtid_set_next(position, &at, &gtid, nullptr);) {
        enum gtid_start start = gtid_start_of(&gtid, facts->has, what->until, false);
        bool has_applied = facts->applied && gtid_set_newest(facts->applied, gtid.domain, &applied);
        bool is_hidden = start == GTID_START_FOREIGN && has_applied && facts->has_older_eras &&
                         gtid_set_newest(facts->held, gtid.domain, &(struct gtid){});
        if ((cut && gtid_set_contains(cut, &gtid)) ||
            (!(has_applied && gtid_equal(&applied, &gtid)) &&
             (start == GTID_START_UNKNOWN || is_hidden))) {
            (void)gtid_set_add(refused, &gtid);
        }
    }
    return refused;
}

struct gtid_set *judge_errant(const struct judge_case *what, const struct judge_facts *facts,
                              bool *refused)
{
    LOCAL_GTIDS(left) = gtid_lacking(what->set, facts->has, nullptr);
    (void)gtid_set_subtract(left, facts->held);
    if (gtid_set_flavour(left) == FLAVOUR_MARIADB) {
        struct gtid_set *errant = find_refused(left, what, facts);
        *refused = !gtid_set_is_empty(errant);
        return errant;
    }
    struct gtid_set *errant = gtid_set_copy(left);
    (void)gtid_set_keep_related(errant, facts->held);
    LOCAL_GTIDS(cut) = gtid_find_cut(facts->cuts, left);
    if (cut) {
        (void)gtid_set_union(errant, cut);
    }
    add_transactions_of(what->uuid, left, errant);
    *refused = add_transactions_of(facts->source_uuid, left, errant) || cut;
    return errant;
}

/* ---- the alarm ---- */

static void format_errant(const struct judge_run *c, char *text, size_t size)
{
    LOCAL_BUF(b, 2 * size);
    gtid_lacking_print(c->what.set, held_by_cluster(c), size - 4, &b);
    snprintf(text, size, "%s", buf_cstr(&b));
}

/* Returns the open alarm about the replica with this name, or NULL. There is one alarm for each
 * replica, however often it connects. Otherwise a replica that reconnects could fill the list of
 * alarms. */
static const struct alarm *judge_alarm(const struct control *control, const char *name)
{
    const struct state *state = cluster_state(control->cluster);
    for (size_t i = 0; i < state->n_alarms; i++) {
        const struct alarm *a = &state->alarms[i];
        if (a->kind == ALARM_ERRANT_REPLICA && !strcmp(a->source, name) &&
            strcmp(a->to, ALARM_NONE_LEFT) != 0) {
            return a;
        }
    }
    return nullptr;
}

/* Returns whether an errant_replica alarm may end automatically once the cluster holds its GTIDs.
 * It may not if the present source wrote those GTIDs and then lost them, for example in a rebuild.
 * The source reuses them for new transactions, which the replica skips. */
static bool may_end(const struct control *control, const struct alarm *a)
{
    const struct state_era *era = state_era(cluster_state(control->cluster));
    const char *source = era ? era->origin.uuid : "";
    return !source[0] || !strstr(a->from, source) || !strcmp(a->to, source);
}

static void put_alarm(const struct judge_run *c, struct entry_alarm *e)
{
    struct wall_time now = env_wall(c->control->loop);
    uint64_t n = gtid_lacking_count(c->what.set, held_by_cluster(c));
    char some[200];
    format_errant(c, some, sizeof some);
    const struct alarm *before = judge_alarm(c->control, c->what.name);
    *e = (struct entry_alarm){.verb = before ? ALARM_END : ALARM_BEGIN,
                              .alarm = {.kind = ALARM_ERRANT_REPLICA, .since = now}};
    if (before) {
        e->alarm = *before;
    }
    e->alarm.until = now;
    snprintf(e->alarm.source, sizeof e->alarm.source, "%s", c->what.name);
    format_errant(c, e->alarm.from, sizeof e->alarm.from);
    snprintf(e->alarm.to, sizeof e->alarm.to, "%s", c->what.uuid);
    /* The number of errant transactions may be unknown: MariaDB's GTID state has only the last
     * sequence number of each server, not the first. */
    char count[24] = "";
    if (gtid_lacking_is_known(c->what.set, held_by_cluster(c))) {
        snprintf(count, sizeof count, "%" PRIu64 " ", n);
    }
    snprintf(
        e->alarm.text, sizeof e->alarm.text,
        "it has %stransaction%s that neither the cluster nor its source has (%s), and is %s as a replica",
        count, n == 1 ? "" : "s", some, c->refused ? "refused" : "served");
}

static void errant_alarm_proposed(void *arg, int status)
{
    struct judge_run *c = arg;
    MEM_UNLINK(c->control->errant->judging, c);
    if (status) {
        judge_end(c, "this node is no longer the leader");
    } else {
        /* The cluster may have committed some of these transactions meanwhile. */
        (void)gtid_set_subtract(c->what.set, held_by_cluster(c));
        judge_end(c, nullptr);
    }
}

/* `done` NULL: nobody needs the result. */
static void propose_alarm_entry(struct judge_run *c, const struct entry_alarm *e,
                                void (*done)(void *arg, int status))
{
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_put_alarm(&entry, e);
    cluster_propose(c->control->cluster, &entry, done, c);
}

static void propose_alarm(struct judge_run *c, const struct entry_alarm *e)
{
    c->next = c->control->errant->judging;
    c->control->errant->judging = c;
    propose_alarm_entry(c, e, errant_alarm_proposed);
}

/* The replica has no errant transactions any more. Ends and acknowledges the alarm, so that
 * operators do not have to do it. */
static void propose_end(struct judge_run *c, const struct alarm *before)
{
    struct entry_alarm e = {.verb = ALARM_END, .alarm = *before};
    e.alarm.until = env_wall(c->control->loop);
    snprintf(e.alarm.to, sizeof e.alarm.to, "%s", ALARM_NONE_LEFT);
    snprintf(e.alarm.text, sizeof e.alarm.text,
             "it no longer has errant transactions; it had %.400s", before->from);
    env_log(c->control->loop, ENV_INFO, "alarm: kind=%s ends replica=%s",
            alarm_kind_text(e.alarm.kind), c->what.name);
    /* no callback: the acknowledgement below reports the result */
    propose_alarm_entry(c, &e, nullptr);
    e.verb = ALARM_ACKNOWLEDGE;
    propose_alarm(c, &e);
}

static void propose_errant(struct judge_run *c)
{
    struct entry_alarm e;
    put_alarm(c, &e);
    /* ALARM_END from put_alarm means that the replica has an alarm already, so no entry is needed.
     * If the replica is refused, propose the entry anyway: its commit proves that this node still
     * leads. */
    if (e.verb == ALARM_END && !c->refused) {
        judge_end(c, nullptr);
        return;
    }
    env_log(c->control->loop, ENV_WARN, "alarm: kind=%s begins replica=%s gtids=\"%.300s\"",
            alarm_kind_text(e.alarm.kind), c->what.name, e.alarm.from);
    propose_alarm(c, &e);
}

void judge_stop(struct control *control)
{
    const struct judge_verdict verdict = {.unknown = "the node is shutting down"};
    for (struct judge_run *c = control->errant->judging; c; c = c->next) {
        c->done(c->arg, &verdict);
        c->done = nullptr;
    }
}

/* ---- on the leader ---- */

static void source_answered(void *arg, const struct monitor_answer *answer)
{
    struct judge_run *c = arg;
    const struct gtid_set *has = answer->has;
    if (!has || gtid_set_flavour(has) != gtid_set_flavour(c->what.set) || !held_by_cluster(c)) {
        judge_end(c, has ? "the source is of the other flavour (MySQL, MariaDB)" : answer->error);
        return;
    }
    const struct state *state = cluster_state(c->control->cluster);
    LOCAL_BUF(cuts, ENTRY_MAX);
    source_changes_put_cuts(state, &cuts);
    const struct judge_facts facts = {
        .has = has,
        .applied = answer->applied,
        .held = state->executed,
        .has_older_eras = state->n_eras > 1,
        .source_uuid = state_era(state) ? state_era(state)->origin.uuid : "",
        .cuts = buf_cstr(&cuts)};
    struct gtid_set *errant = judge_errant(&c->what, &facts, &c->refused);
    gtid_set_free(c->what.set);
    c->what.set = errant;
    if (gtid_set_is_empty(c->what.set)) {
        judge_end(c, nullptr);
    } else {
        propose_errant(c);
    }
}

static void judge_here(struct control *control, const struct judge_case *what, judge_done *done,
                       void *arg)
{
    const struct gtid_set *held = cluster_state(control->cluster)->executed;
    struct judge_run *c = MEM_NEW(struct judge_run, .control = control, .what = *what, .done = done,
                                  .arg = arg);
    c->what.set = gtid_set_copy(what->set);
    c->what.until = what->until ? gtid_set_copy(what->until) : nullptr;
    if (!held || !cluster_leading(control->cluster)) {
        judge_end(c, "this node is not the leader, or the cluster holds no transactions yet");
        return;
    }
    (void)gtid_set_subtract(c->what.set, held);
    const struct alarm *before = gtid_set_is_empty(c->what.set)
                                     ? judge_alarm(c->control, c->what.name)
                                     : nullptr;
    if (before && may_end(control, before)) {
        propose_end(c, before);
    } else if (gtid_set_is_empty(c->what.set)) {
        judge_end(c, nullptr);
    } else {
        monitor_ask(control->monitor, MONITOR_GTIDS, source_answered, c);
    }
}

static void judged_unasked(void *, const struct judge_verdict *)
{
}

/* A switchover fills in a replica's errant GTIDs and disconnects the replica moments later. The new
 * source never reconnects, so its alarm has to end without it. */
void errant_renew(struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    if (!control->errant || control->errant->stopped || !cluster_leading(control->cluster) ||
        !state->executed) {
        return;
    }
    for (const struct alarm *a = state->alarms; a < state->alarms + state->n_alarms; a++) {
        LOCAL_GTIDS(named) = gtid_set_new(FLAVOUR_MYSQL); /* only MySQL's GTIDs can be filled in */
        if (a == judge_alarm(control, a->source) && may_end(control, a) && a->from[0] &&
            !gtid_set_parse(named, a->from, strlen(a->from), nullptr) &&
            gtid_set_flavour(state->executed) == FLAVOUR_MYSQL &&
            gtid_set_subset(named, state->executed)) {
            struct judge_case what = {.set = named};
            snprintf(what.name, sizeof what.name, "%s", a->source);
            judge_here(control, &what, judged_unasked, nullptr);
            return; /* the list of alarms may have changed */
        }
    }
}

/* ---- between nodes ---- */

static void put_gtid_set(struct buf *b, const struct gtid_set *set)
{
    LOCAL_BUF(text, JUDGED_GTIDS_MAX);
    gtid_set_print(set, &text);
    buf_u8(b, gtid_set_flavour(set));
    buf_lenenc_str(b, buf_cstr(&text));
    b->err = b->err ? b->err : text.err;
}

static struct gtid_set *read_gtid_set(struct cur *c)
{
    size_t n;
    uint8_t flavour = cur_u8(c);
    const uint8_t *text = cur_lenenc_bytes(c, &n);
    if (flavour != FLAVOUR_MYSQL && flavour != FLAVOUR_MARIADB) {
        cur_fail(c);
    }
    struct gtid_set *set = gtid_set_new(cur_ok(c) ? (enum flavour)flavour : FLAVOUR_MYSQL);
    if (cur_ok(c) && gtid_set_parse(set, (const char *)text, n, nullptr)) {
        cur_fail(c);
    }
    return set;
}

struct judge_question { /* a question of this node that was sent to the leader */
    judge_done *done;
    void *arg;
};

static void leader_judged(void *arg, int status, struct cur *answer)
{
    struct judge_question *q = arg;
    struct judge_verdict verdict = {};
    char unknown[200] = "";
    if (!status) {
        verdict.refused = cur_u8(answer);
        reply_read_text(answer, unknown, sizeof unknown);
        verdict.errant = read_gtid_set(answer);
        status = cur_done(answer) ? 0 : E_MALFORMED;
    }
    verdict.unknown = status ? err_text(status) : unknown[0] ? unknown : nullptr;
    q->done(q->arg, &verdict);
    gtid_set_free(verdict.errant);
    mem_free(q);
}

/* Judges the replica here if this node leads, or else asks the leader. The sets still belong to
 * the caller. */
static void judge_replica(struct control *control, const struct judge_case *what, judge_done *done,
                          void *arg)
{
    if (cluster_leading(control->cluster)) {
        judge_here(control, what, done, arg);
        return;
    }
    struct judge_question *q = MEM_NEW(struct judge_question, .done = done, .arg = arg);
    LOCAL_BUF(b, QUESTION_MAX);
    buf_u8(&b, CONTROL_JUDGE);
    buf_lenenc_str(&b, what->name);
    buf_lenenc_str(&b, what->uuid);
    put_gtid_set(&b, what->set);
    if (what->until) { /* a leader of version 0.5 does not answer then */
        put_gtid_set(&b, what->until);
    }
    cluster_ask(control->cluster, 0, &b, leader_judged, q);
}

struct judge_visit { /* a question of another node that is judged here */
    struct control *control;
    uint64_t from, ticket;
};

static void send_verdict(void *arg, const struct judge_verdict *verdict)
{
    struct judge_visit *v = arg;
    LOCAL_BUF(b, QUESTION_MAX);
    buf_u8(&b, verdict->refused);
    buf_lenenc_str(&b, verdict->unknown ? verdict->unknown : "");
    if (verdict->errant) {
        put_gtid_set(&b, verdict->errant);
    }
    /* If the verdict does not fit, do not answer: the asking node has a time limit. */
    if (!b.err) {
        cluster_answer(v->control->cluster, v->from, v->ticket, &b);
    }
    mem_free(v);
}

void judge_asked(struct control *control, uint64_t from, uint64_t ticket, struct cur *question)
{
    struct judge_case what;
    reply_read_text(question, what.name, sizeof what.name);
    reply_read_text(question, what.uuid, sizeof what.uuid);
    what.set = read_gtid_set(question);
    what.until = cur_left(question) ? read_gtid_set(question) : nullptr;
    if (cur_done(question)) {
        struct judge_visit *v = mem_new(sizeof *v);
        *v = (struct judge_visit){.control = control, .from = from, .ticket = ticket};
        judge_here(control, &what, send_verdict, v);
    }
    gtid_set_free(what.set);
    gtid_set_free(what.until);
}

/* ==== the node that the replica is connected to ==== */

/* the time between two comparisons with what this node holds */
constexpr struct duration LOOK_TIME = SECONDS(1);
/* the time after which a replica is served although it could not be judged */
constexpr struct duration HOLD_TIME = SECONDS(5);
/* the time after which the leader is asked again if it gave no verdict */
constexpr struct duration AGAIN_TIME = SECONDS(2);
/* the time until the leader is asked again if it found nothing errant */
constexpr struct duration AGAIN_FINE_TIME = SECONDS(30);
constexpr int NAMED_MAX = 2000; /* maximum length of the GTIDs in a log line, bytes */

struct suspect {
    struct suspect *next;
    struct serve_replica replica;
    /* GTIDs that the replica has and that this node did not hold at the last comparison */
    struct gtid_set *ahead;
    struct gtid_set *until;
    size_t related; /* the intervals of `ahead` in whose domains this node held something then */
    /* when the replica asked for its dump; when to ask the leader about the replica next */
    struct instant since, ask_at;
    bool released; /* the replica is being served */
    bool level;    /* this node now holds everything that the replica has */
};

static void remove_suspect(struct suspect **at)
{
    struct suspect *s = *at;
    *at = s->next;
    gtid_set_free(s->ahead);
    gtid_set_free(s->until);
    mem_free(s);
}

static struct suspect **find_suspect(struct errant *e, uint32_t connection_id)
{
    struct suspect **at = &e->suspects;
    while (*at && (*at)->replica.connection_id != connection_id) {
        at = &(*at)->next;
    }
    return at;
}

static void serve_suspect(struct errant *e, struct suspect *s)
{
    if (!s->released) {
        s->released = true;
        serve_judge(e->control->serve, s->replica.connection_id, SERVE_GO_ON, nullptr);
    }
}

/* Removes the GTIDs that this node holds by now. True: none are left. */
static bool has_caught_up(struct errant *e, struct suspect *s)
{
    const struct gtid_set *held = cluster_state(e->control->cluster)->executed;
    if (held) {
        /* This fails if the flavours differ. dump_start.c refuses such a replica. */
        (void)gtid_set_subtract(s->ahead, held);
    }
    return gtid_set_is_empty(s->ahead);
}

/* ---- asking the leader ---- */

/* Names a replica by the address that it registered with, or else by the address that it connects
 * from. The port that it connects from is left out, because it changes with each connection. */
static void put_replica_name(const struct serve_replica *r, char *text, size_t size)
{
    const char *host = r->host[0] ? r->host : r->peer, *colon = strrchr(r->peer, ':');
    int n = (int)(r->host[0] || !colon ? strlen(host) : (size_t)(colon - r->peer));
    if (r->registered && r->port) {
        snprintf(text, size, "%.*s:%u", n, host, (unsigned)r->port);
    } else {
        snprintf(text, size, "%.*s", n, host);
    }
}

/* Is there an alarm that still calls this replica errant? */
static bool is_accused(const struct errant *e, const struct suspect *s)
{
    char name[sizeof((struct judge_case *)0)->name];
    put_replica_name(&s->replica, name, sizeof name);
    return judge_alarm(e->control, name) != nullptr;
}

static void log_errant(const struct errant *e, const struct suspect *s, const struct gtid_set *set,
                       bool refused)
{
    char name[sizeof((struct judge_case *)0)->name];
    const struct gtid_set *held = cluster_state(e->control->cluster)->executed;
    LOCAL_BUF(gtids, 2 * NAMED_MAX);
    gtid_lacking_print(set, held ? held : set, NAMED_MAX, &gtids);
    put_replica_name(&s->replica, name, sizeof name);
    env_log(
        e->control->loop, ENV_WARN,
        "errant: replica has errant transactions id=%lu replica=%s server_id=%lu uuid=%s refused=%d gtids=\"%s\"",
        (unsigned long)s->replica.connection_id, name, (unsigned long)s->replica.server_id,
        s->replica.uuid[0] ? s->replica.uuid : "-", (int)refused, buf_cstr(&gtids));
}

/* The replica has errant transactions. Refuses it if a server of its flavour would, and serves it
 * otherwise. */
static void take_verdict(struct errant *e, struct suspect **at, const struct judge_verdict *verdict)
{
    struct suspect *s = *at;
    log_errant(e, s, verdict->errant, verdict->refused);
    if (verdict->refused) {
        serve_judge(e->control->serve, s->replica.connection_id, SERVE_ERRANT,
                    gtid_set_copy(verdict->errant));
        remove_suspect(at);
        return;
    }
    serve_suspect(e, s);
    gtid_set_free(s->ahead);
    /* Ask the leader again only when this node holds the errant transactions, too. The leader then
     * finds nothing errant, and ends the alarm. */
    s->ahead = gtid_set_copy(verdict->errant);
    s->ask_at = INSTANT_MAX;
}

static void suspect_judged(void *arg, const struct judge_verdict *verdict)
{
    struct errant *e = arg;
    struct suspect **at = find_suspect(e, e->asked);
    e->asking = false;
    if (!*at || e->stopped) {
        return;
    }
    if (verdict->unknown) {
        env_log(
            e->control->loop, ENV_DEBUG,
            "errant: replica is ahead of the cluster, cannot judge its transactions yet id=%lu why=\"%s\"",
            (unsigned long)(*at)->replica.connection_id, verdict->unknown);
        return;
    }
    (*at)->ask_at = env_after(e->control->loop, AGAIN_FINE_TIME);
    if (gtid_set_is_empty(verdict->errant)) {
        serve_suspect(e, *at);
    } else {
        take_verdict(e, at, verdict);
    }
}

static void ask_about_suspect(struct errant *e, struct suspect *s)
{
    struct judge_case what = {.set = s->ahead, .until = s->until};
    put_replica_name(&s->replica, what.name, sizeof what.name);
    snprintf(what.uuid, sizeof what.uuid, "%s", s->replica.uuid);
    s->ask_at = env_after(e->control->loop, AGAIN_TIME);
    e->asked = s->replica.connection_id;
    e->asking = true;
    judge_replica(e->control, &what, suspect_judged, e);
}

void errant_left(struct control *control, uint32_t connection_id)
{
    struct suspect **at = find_suspect(control->errant, connection_id);
    if (*at) {
        remove_suspect(at);
    }
}

/* ---- every second ---- */

/* Has the replica read transactions that a rewind has cut from an old source? Then it is not served
 * until the leader has judged it, however long that takes. */
static bool has_cut_gtids(const struct errant *e, const struct suspect *s)
{
    LOCAL_BUF(cuts, ENTRY_MAX);
    source_changes_put_cuts(cluster_state(e->control->cluster), &cuts);
    LOCAL_GTIDS(cut) = gtid_find_cut(buf_cstr(&cuts), s->ahead);
    return cut != nullptr;
}

/* MariaDB accepts a GTID of a domain that it does not know, until it logs a transaction there. */
static bool has_new_domain(const struct errant *e, struct suspect *s)
{
    const struct gtid_set *held = cluster_state(e->control->cluster)->executed;
    if (!held || gtid_set_flavour(held) != FLAVOUR_MARIADB) {
        return false;
    }
    LOCAL_GTIDS(related) = gtid_set_copy(s->ahead);
    size_t before = s->related;
    s->related = gtid_set_keep_related(related, held) ? 0 : gtid_set_intervals(related);
    return s->related > before;
}

static void check_suspects(struct env_timer *timer)
{
    struct errant *e = CONTAINER_OF(timer, struct errant, timer);
    struct instant now = env_now(e->control->loop);
    struct suspect *due = nullptr;
    for (struct suspect **at = &e->suspects; *at;) {
        struct suspect *s = *at;
        if (has_caught_up(e, s) && !s->level) {
            serve_judge(e->control->serve, s->replica.connection_id, SERVE_LEVEL, nullptr);
            s->level = s->released = true;
            s->ask_at = now;
        }
        if (s->level && !is_accused(e, s)) {
            remove_suspect(at);
            continue;
        }
        if (has_new_domain(e, s)) {
            s->ask_at = now;
        }
        if (!s->released && time_ge(now, time_add(s->since, HOLD_TIME)) && !has_cut_gtids(e, s)) {
            serve_suspect(e, s);
        }
        due = time_ge(now, s->ask_at) && (!due || time_lt(s->ask_at, due->ask_at)) ? s : due;
        at = &s->next;
    }
    /* The leader's answer may come inside ask_about_suspect, and may free `due`. */
    if (due && !e->asking) {
        ask_about_suspect(e, due);
    }
    if (e->suspects && !e->stopped) {
        env_timer_start(&e->timer, LOOK_TIME);
    }
}

void errant_replica(struct control *control, const struct serve_replica *replica,
                    struct gtid_set *ahead, struct gtid_set *until)
{
    struct errant *e = control->errant;
    struct suspect *s = MEM_NEW(struct suspect, .next = e->suspects, .replica = *replica,
                                .ahead = ahead, .until = until);
    e->suspects = s;
    s->since = s->ask_at = env_now(e->control->loop);
    if (e->stopped || has_caught_up(e, s)) {
        serve_judge(e->control->serve, replica->connection_id, SERVE_LEVEL, nullptr);
        s->level = s->released = true;
        if (e->stopped || !is_accused(e, s)) {
            remove_suspect(&e->suspects);
            return;
        }
    }
    if (MUTATED(ERRANT_HERE)) {
        serve_judge(e->control->serve, replica->connection_id, SERVE_ERRANT, gtid_set_copy(ahead));
    }
    if (!s->next) {
        /* The first check comes soon: the replica is often ahead only because it got the source's
         * newest transactions a moment earlier than this node. */
        env_timer_start(&e->timer, MILLISECONDS(50));
    }
}

/* ---- start and end ---- */

struct errant *errant_new(struct control *control)
{
    struct errant *e = MEM_NEW(struct errant, .control = control);
    env_timer_open(control->loop, &e->timer, check_suspects);
    return e;
}

void errant_stop(struct errant *e)
{
    e->stopped = true;
    env_timer_close(&e->timer);
    while (e->suspects) {
        remove_suspect(&e->suspects);
    }
}

void errant_free(struct errant *e)
{
    CHECK(!e->asking && !e->suspects);
    mem_free(e);
}
