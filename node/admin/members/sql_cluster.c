/* sql_cluster.c: statements about the cluster: its members, and its leader. */
#include "node/admin/forward.h"
#include "node/admin/members/handlers.h"
#include "node/admin/members/members.h"
#include "node/monitor/quorum.h"
#include "node/serve/serve.h"

/* clang-format off */
#define MSG_MEMBERS_NEED_SECRET \
    "a cluster of several members needs a [raft] secret_file (the same on each node), or ssl_ca, ssl_cert and ssl_key. Set it in this node's configuration first, and restart the node"
/* clang-format on */

/* 0 is unknown. */
static void put_milliseconds(struct table *table, uint64_t us)
{
    uint64_t tenths = us / 100 + (us % 100 != 0);
    if (us) {
        table_printf(table, "%llu.%llu", (unsigned long long)(tenths / 10),
                     (unsigned long long)(tenths % 10));
    } else {
        table_text(table, nullptr);
    }
}

static void put_member(struct table *table, const struct control *control,
                       const struct cluster_member_info *m, uint64_t leader_applied)
{
    static const char *const roles[] = {[CLUSTER_VOTER] = "voter",
                                        [CLUSTER_STANDBY] = "standby",
                                        [CLUSTER_SPARE] = "spare",
                                        [CLUSTER_INVITED] = "none yet"};
    static const char *const goals[] = {"", [MEMBER_VOTER] = "voter", [MEMBER_STANDBY] = "standby",
                                        [MEMBER_GONE] = "removed"};
    enum member_status status = m->role == CLUSTER_INVITED ? MEMBER_IS_AWAITED
                                : m->leader                ? MEMBER_IS_LEADER
                                : m->up                    ? MEMBER_IS_FOLLOWER
                                                           : MEMBER_IS_UNREACHABLE;
    TABLE_ROW(table, m->id, m->address, roles[m->role], MEMBER_STATUS_NAMES[status]);
    table_text(table, m->reported ? m->version : nullptr);
    table_number_if(table, m->reported, m->applied);
    table_text(table, m->self ? "yes" : "no");
    table_number_if(table, m->reported && leader_applied,
                    leader_applied > m->applied ? leader_applied - m->applied : 0);
    if (m->reported) {
        table_printf(table, "%llu.%03llu", (unsigned long long)duration_s(m->age),
                     (unsigned long long)(duration_ms(m->age) % 1000));
    } else {
        table_text(table, nullptr);
    }
    put_milliseconds(table, m->up ? cluster_disk_us(&m->speed) : 0);
    put_milliseconds(table, m->up ? m->speed.commit_us : 0);
    /* what the member waits for, or why it is unreachable */
    if (!m->wait[0] && m->up && m->to_fetch) {
        table_text(table, cluster_describe_fetch(m).text);
    } else if (!m->wait[0] && m->up && m->drain) {
        table_text(table, DRAIN_STATE_NAMES[m->drain]);
    } else {
        table_text(table, m->wait[0] ? m->wait : m->up ? "" : m->trouble);
    }
    table_text(table, goals[m->goal]);
    table_text(table, m->site[0] ? m->site : nullptr);
    const char *client_address = serve_address_of(control->cluster, m);
    table_text(table, client_address[0] ? client_address : nullptr);
    bool fetches = m->up && m->to_fetch;
    table_number_if(table, fetches, m->to_fetch - m->fetched);
    table_number_if(
        table, fetches && m->fetch_seconds_left && m->fetch_seconds_left != CLUSTER_FETCH_NEVER,
        m->fetch_seconds_left);
    table_text(table, m->up ? SATURATION_NAMES[m->speed.saturation] : nullptr);
}

void sql_show_members(struct sql_call *call)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    uint64_t leader_applied = 0;
    size_t n = cluster_infos(call->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct table *table = table_for(ANSWER_MEMBER);
    for (size_t i = 0; i < n; i++) {
        leader_applied = infos[i].leader && infos[i].reported ? infos[i].applied : leader_applied;
    }
    for (size_t i = 0; i < n; i++) {
        put_member(table, call->control, &infos[i], leader_applied);
    }
    reply_rows(call->reply, table);
}

/* ---- ALTER CLUSTER LEADER ---- */

/* The leader starts the leader transfer. Then the statement waits (node/admin/sql_run.c) until the
 * result is known: another node leads, or this node still leads because the other one did not take
 * over within libraft's time limit.
 *
 * If the client is connected to another member, that member sends the statement to the leader. When
 * the leader steps down, the connection between the two may break before the reply. Then the member
 * finds out itself who leads now. */

/* Refuses a node that would give up the leadership again at once. */
static bool member_would_stay_leader(struct sql_call *call, uint64_t id)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(call->control->cluster, infos, CLUSTER_MEMBERS_MAX), i = 0;
    while (i < n && infos[i].id != id) {
        i++;
    }
    if (i < n && infos[i].up && infos[i].drain) {
        return sql_fail(
            call, ERROR_node_drained,
            "node %llu is drained, and would give up leadership; run holdfast undrain on its machine first",
            (unsigned long long)id);
    }
    return i == n || !quorum_is_shut_out(infos, n, i) ||
           sql_fail(
               call, ERROR_cannot_lead,
               "node %llu cannot log in to the source, so commits would stop; holdfast status says what to do",
               (unsigned long long)id);
}

static void begin_leader_transfer(struct sql_call *call, uint64_t to)
{
    struct cluster *cluster = call->control->cluster;
    if (to == cluster_id(cluster)) {
        sql_fail(call, ERROR_is_leader, "node %llu is already the leader", (unsigned long long)to);
        return;
    }
    if (!member_would_stay_leader(call, to)) {
        return;
    }
    int status = cluster_voters(cluster) < 2 ? E_NOTFOUND : cluster_transfer(cluster, to);
    if ((status == E_NOTFOUND || status == E_IO) && !to) {
        sql_fail(call, ERROR_cannot_lead,
                 "no other voter is reachable and can write; see holdfast member list");
    } else if (status) {
        sql_fail(call, ERROR_cannot_lead, "node %llu cannot lead now: %s", (unsigned long long)to,
                 status == E_NOTFOUND ? "it is not a reachable voter"
                 : status == E_IO     ? "its disk hangs"
                 : status == E_BUSY   ? "the leader is already being changed"
                                      : err_text(status));
    } else {
        call->request->move.from = cluster_id(cluster);
        call->request->move.until = env_after(call->control->loop, LEADER_MOVE_TIME);
        call->must_wait = true;
    }
}

static void leader_transfer_failed(struct sql_call *call, uint64_t to)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct cluster *cluster = call->control->cluster;
    unsigned long long from = call->request->move.from, lacks = 0, stored = 0;
    const struct cluster_member_info *target = nullptr;
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        target = infos[i].id == to ? &infos[i] : target;
        stored = infos[i].leader ? infos[i].stored : stored;
    }
    if (target && target->reported && target->stored < stored) {
        lacks = stored - target->stored;
    }
    if (target && !target->up) {
        sql_fail(call, ERROR_member_unreachable,
                 "the leader did not change: node %llu is unreachable (%s); node %llu still leads",
                 (unsigned long long)to, target->trouble, from);
    } else if (lacks) {
        sql_fail(
            call, ERROR_cannot_lead,
            "the leader did not change: node %llu did not catch up in time (it was missing %llu log entries at its last report); node %llu still leads",
            (unsigned long long)to, lacks, from);
    } else {
        sql_fail(
            call, ERROR_cannot_lead,
            "the leader did not change: the other node did not take over in time; node %llu still leads. Try again",
            from);
    }
}

static void watch_leader_transfer(struct sql_call *call, uint64_t to)
{
    struct cluster *cluster = call->control->cluster;
    uint64_t leader = cluster_leader(cluster), from = call->request->move.from;
    bool over = time_ge(env_now(call->control->loop), call->request->move.until);
    if (leader && leader != from) {
        if (to && leader != to) {
            sql_fail(call, ERROR_other_leader,
                     "node %llu did not become the leader: node %llu leads now",
                     (unsigned long long)to, (unsigned long long)leader);
        }
    } else if (leader && ((cluster_leading(cluster) && !cluster_transferring(cluster)) || over)) {
        leader_transfer_failed(call, to);
    } else if (over) {
        sql_fail(
            call, ERROR_no_leader,
            "node %llu stepped down, and no other node leads yet; holdfast status shows which members are reachable",
            (unsigned long long)from);
    } else {
        call->must_wait = true;
    }
}

void sql_transfer_leader(struct sql_call *call)
{
    uint64_t to = 0;
    if (sql_peek(call)->kind == TOKEN_NUMBER && sql_read_number(call, &to) && !to) {
        sql_syntax(call);
    }
    if (!sql_expect_end(call)) {
        return;
    }
    if (time_is_set(call->request->move.until)) {
        watch_leader_transfer(call, to);
    } else {
        begin_leader_transfer(call, to);
    }
}

/* ---- ALTER CLUSTER ... MEMBER ---- */

/* These statements add, replace, remove, promote and demote members.
 *
 * Happy path: the leader checks whether the change is possible, and makes a plan. OK means that the
 * plan is stored in the replicated state. The leader carries it out, step by step, and so does
 * every later leader (raft/members/members.c). SHOW CLUSTER MEMBERS shows the progress. DRY RUN
 * lists the steps and changes nothing.
 *
 * Failure modes: an impossible change is refused with the reason, and nothing is planned. */

/* default port for connections between members */
constexpr int RAFT_PORT = 4307;

/* Reads the member's address. Runs on the leader, whose configuration must allow several
 * members. */
static bool read_member_address(struct sql_call *call, struct entry_member *wish, bool needed)
{
    const struct config *config = call->control->config;
    struct env_addr addr;
    struct errmsg em;
    if (!needed && sql_peek(call)->kind != TOKEN_STRING) {
        return true;
    }
    const char *text = sql_take_public(call);
    if (!text) {
        return false;
    }
    if (env_addr_parse(text, RAFT_PORT, &addr, &em)) {
        return sql_fail(call, ERROR_invalid_argument, "invalid member address '%s': %s", text,
                        em.text);
    }
    if (!config->tls_off && !config->raft_ssl_cert[0] && !config->raft_secret_file[0]) {
        return sql_fail(call, ERROR_invalid_configuration, MSG_MEMBERS_NEED_SECRET);
    }
    env_addr_format(&addr, wish->address, sizeof wish->address);
    return true;
}

/* `rv` is the result of cluster_plan_member or cluster_plan_newcomer. */
static bool refuse_member_plan(struct reply *reply, int rv, const struct errmsg *em)
{
    enum error_name name = rv == E_EXISTS     ? ERROR_already_exists
                           : rv == E_NOTFOUND ? ERROR_unknown_member
                           : rv == E_TOOBIG   ? ERROR_limit_exceeded
                                              : ERROR_member_change_refused;
    return reply_fail(reply, name, "%s", em->text);
}

static bool build_member_plan(struct control *control, const void *what, struct reply *reply,
                              struct buf *entry)
{
    const struct entry_member *wish = what;
    struct entry_member plan;
    struct errmsg em;
    int rv = cluster_plan_member(control->cluster, wish, &plan, &em);
    if (rv) {
        return refuse_member_plan(reply, rv, &em);
    }
    entry_put_member(entry, &plan);
    return true;
}

static bool build_newcomer_plan(struct control *control, const void *what, struct reply *reply,
                                struct buf *entry)
{
    const struct entry_member *wish = what;
    struct entry_member plan;
    struct errmsg em;
    int rv = cluster_plan_newcomer(control->cluster, wish->address, &plan, &em);
    if (rv) {
        return refuse_member_plan(reply, rv, &em);
    }
    if (plan.id) {
        entry_put_member(entry, &plan);
    }
    reply_ok(reply);
    return plan.id != 0;
}

void sql_expect_member(struct sql_call *call)
{
    struct entry_member wish = {.id = 0};
    if (read_member_address(call, &wish, true) && sql_expect_end(call)) {
        sql_propose(call, build_newcomer_plan, &wish, sizeof wish);
    }
}

static void add_plan_step(struct table *t, const char *what)
{
    TABLE_ROW(t, table_rows(t), what);
}

/* Lists the steps of the plan, in order. */
static void reply_plan_steps(struct sql_call *call, const struct entry_member *plan)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(call->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    const struct cluster_member_info *now = nullptr;
    for (size_t i = 0; i < n; i++) {
        now = infos[i].id == plan->id && infos[i].role != CLUSTER_INVITED ? &infos[i] : now;
    }
    struct table *t = table_of("#Step What");
    if (plan->verb == MEMBER_DONE) {
        add_plan_step(t, "the cluster no longer waits for the node; its id stays free");
    }
    bool leaves = now && (plan->fresh || plan->goal == MEMBER_GONE ||
                          (plan->goal == MEMBER_STANDBY && now->role == CLUSTER_VOTER));
    if (leaves && now->leader) {
        add_plan_step(t, "another voter becomes the leader");
    }
    if (leaves) {
        add_plan_step(
            t,
            plan->fresh
                ? "the old data directory is removed from the cluster; a node that still runs with it stops"
            : plan->goal == MEMBER_GONE ? "the member is removed and its id retired; the node stops"
                                        : "the voter becomes a standby");
    }
    if (plan->fresh) {
        add_plan_step(t, "an empty node at that address asks to join, and becomes a spare");
        add_plan_step(t, "it fetches the binlog files, and becomes a standby");
    }
    if (plan->verb == MEMBER_PLAN && plan->goal == MEMBER_VOTER) {
        add_plan_step(t, "it becomes a voter when it has caught up");
    }
    reply_rows(call->reply, t);
}

/* Is the member a standby, or planned to become one? */
static bool is_meant_as_standby(const struct control *control, uint64_t id)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->id == id) {
            return m->goal ? m->goal == MEMBER_STANDBY : m->role == CLUSTER_STANDBY;
        }
    }
    return false;
}

/* ALTER CLUSTER ADD, REPLACE, REMOVE, PROMOTE and DEMOTE MEMBER */
void sql_change_member(struct sql_call *call)
{
    bool adds = sql_row_has(call, "ADD"), replaces = sql_row_has(call, "REPLACE");
    struct entry_member plan, wish = {.verb = MEMBER_PLAN,
                                      .goal = sql_row_has(call, "REMOVE")   ? MEMBER_GONE
                                              : sql_row_has(call, "DEMOTE") ? MEMBER_STANDBY
                                                                            : MEMBER_VOTER,
                                      .fresh = adds || replaces,
                                      .again = replaces};
    struct errmsg em;
    if (sql_read_number(call, &wish.id) && (!wish.id || wish.id > UINT32_MAX)) {
        sql_fail(call, ERROR_invalid_argument, "invalid member id (1-%u)", UINT32_MAX);
    }
    if (wish.fresh && !call->failed) {
        read_member_address(call, &wish, adds);
    }
    if (adds ? sql_match(call, "AS STANDBY")
             : replaces && is_meant_as_standby(call->control, wish.id)) {
        wish.goal = MEMBER_STANDBY;
    }
    bool dry = sql_match(call, "DRY RUN");
    if (!sql_expect_end(call)) {
        return;
    }
    if (!dry) {
        sql_propose(call, build_member_plan, &wish, sizeof wish);
        return;
    }
    int rv = cluster_plan_member(call->control->cluster, &wish, &plan, &em);
    if (rv) {
        refuse_member_plan(call->reply, rv, &em);
    } else {
        reply_plan_steps(call, &plan);
    }
}

void sql_accept_loss(struct sql_call *call)
{
    struct errmsg em;
    bool dry_run = sql_match(call, "DRY RUN");
    if (sql_expect_end(call) && cluster_accept_loss(call->control->cluster, dry_run, &em)) {
        sql_fail(call, ERROR_member_change_refused, "%s", em.text);
    }
}
