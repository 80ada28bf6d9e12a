/* promises.c: checks what Holdfast promises. It judges by the faults that are really there, and
 * never by what a node has concluded.
 *
 * - No commit that has returned is lost, and only a server that has them all confirms another.
 * - Prompt commits resume in the promised time, counted from the last fault or the last excuse.
 * - No failover is needless. One of the five causes has lasted for its time, and has still held
 *   about a second before the source change began.
 * - `failover: ready` is true, and a check does not judge a server by what it used to be.
 * - No loss window is recorded, because no fault lets a commit return without the cluster.
 * - Abandoned statements do not pile up on the source.
 * - Once the faults have ended, all servers rejoin without an operator. */
#include "tests/sim/service/service.h"

#include "node/failover/failover.h"
#include "protocol/base/check.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <inttypes.h>

constexpr struct duration LOOK_TIME = MILLISECONDS(50);
constexpr struct duration PROMPT_TIME = SECONDS(1); /* a commit that takes longer is not prompt */
/* a cause may have ended for so long when the source change begins */
constexpr struct duration RENEWAL_TIME = MILLISECONDS(1200);
/* or for so long, if only another voter can see that */
constexpr struct duration OTHERS_TIME = MILLISECONDS(5000);
/* a test of a volume takes up to 3 s, and is then reported */
constexpr struct duration VOLUME_RENEWAL_TIME = MILLISECONDS(4200);
/* the leader notices a commit after so long */
constexpr struct duration TICK_TIME = MILLISECONDS(600);
/* a silence counts from the last answer, which precedes the fault */
constexpr struct duration PING_TIME = MILLISECONDS(600);
/* and a stall from the last probe, until the sessions are read */
constexpr struct duration PROBE_TIME = MILLISECONDS(4600);
constexpr struct duration UNRESPONSIVE_TIME = MILLISECONDS(3000); /* for a statement */
/* `ready` may be true for so long after the last commit */
constexpr struct duration OUTAGE_SEEN_TIME = SECONDS(13);
constexpr int READY_LOOKS_MAX = 4; /* the application needs a moment to notice a new source */
constexpr int FLAP_FAILOVERS = 2;  /* after so many, flap protection delays the next one */
/* A source that answers nothing collects about 40 before that is noticed, and again after a cut
 * of the network. The default of max_connections is 151. */
constexpr int THREADS_MAX = 100;
constexpr struct duration LARGE_COMMIT_TIME = SECONDS(30); /* ten for each MiB */
constexpr int LINK_STATEMENTS = 35; /* a new leader sends about so many before it can acknowledge */
/* a run ends when commits have gone on for so long, */
constexpr struct duration STEADY_TIME = SECONDS(6);
/* or when they have been excused for so long after the last fault */
constexpr struct duration EXCUSED_MAX = SECONDS(35);
constexpr struct duration RUN_MAX = SECONDS(200);
constexpr int CHANGES_MAX = 1024;

/* The causes for which a server may be replaced. The last three are stalls. */
static struct causes {
    struct duration unreached_since, stalled_since; /* 0: it is not */
    /* after a large transaction, a hung commit is put up with for so long */
    struct duration large_until;
    bool was_tried[NODES];               /* it has led in this stall, and had no path */
    struct duration lost_at, stalled_at; /* when a cause of that group last justified a failover */
} causes[SERVERS];

static struct verdict {
    bool is_seen, is_counted, is_justified, is_for_stall, is_for_weakness;
} verdicts[CHANGES_MAX]; /* by the number of the source change */

static struct gtid_set *returned;    /* the commits that have returned */
static struct duration committed_at; /* the last prompt one of the application */
static unsigned late_commits;        /* since then */
static unsigned failovers;
static struct duration replaced_at; /* of the last of them */
static bool has_replaced_weak_source;
static bool is_spent; /* a stall has caused a failover, and no commit has followed */

static struct mysqld *server(int i)
{
    return service.servers[i].mysqld;
}

static int present_source(void)
{
    static int last;
    const struct state *state = service_state();
    return last = state && servers_source_id(state) ? (int)servers_source_id(state) - 1 : last;
}

static struct failover_report leaders_report(void)
{
    struct failover_report report = {.state = FAILOVER_UNKNOWN};
    if (service_state()) {
        failover_get_report(service_control(service_leader())->failover, &report);
    }
    return report;
}

bool promises_is_ready(void)
{
    return leaders_report().state == FAILOVER_READY;
}

/* ---- commits ---- */

static void see_commit(struct mysqld *m, const struct thread *t)
{
    if (!t->is_complete) {
        sim_fail(service.sim, "%s has confirmed a commit, but lacks earlier ones",
                 sim_host_name(m->host));
    }
    CHECK(!gtid_set_add(returned, &m->history->txns[t->txn].gtid));
    bool is_prompt = time_lt(env_now(m->env), time_add(t->since, PROMPT_TIME));
    /* A commit that a new link lets through is progress, however late. But that has to lead to
     * prompt ones. */
    if (t == m->application && !is_prompt && !time_is_set(m->ails.sync_delay) &&
        late_commits++ < NODES) {
        service.disturbed_at = sim_now(service.sim);
    }
    if (t == m->application && is_prompt) {
        late_commits = 0;
        committed_at = sim_now(service.sim);
        /* The guard does not notice if a volume recovers only for a moment. */
        const struct service_server *s = &service.servers[m->history->server_id - 1];
        if (s->previous_volume < VOLUME_SLOW ||
            time_gt(committed_at, time_add(s->volume_changed_at, VOLUME_RENEWAL_TIME))) {
            causes[m->history->server_id - 1].stalled_since = DURATION_ZERO;
        }
        is_spent &= time_lt(committed_at, time_add(replaced_at, TICK_TIME));
    }
}

bool promises_has_committed(void)
{
    return time_is_set(committed_at);
}

/* ---- the five causes ---- */

static bool node_is_sound(int node)
{
    return service_control(node) && !faults_are_active(FAULT_NODE_DISK, node) &&
           !faults_are_active(FAULT_NODE_CUT, node) && !faults_are_active(FAULT_NODE_SILENT, node);
}

static bool node_is_cut_from(int node, int i)
{
    return faults_path(server(i)->host, service.nodes[node].host) == PATH_CUT;
}

/* A node reaches a server that answers its statements. The others cannot know that if they do not
 * hear that node. */
static bool server_is_unreached(int i)
{
    int cut = 0;
    for (int node = 0; node < NODES; node++) {
        if (node_is_cut_from(node, i)) {
            cut++;
        } else if (node_is_sound(node) && !server(i)->ails.is_mute &&
                   !server(i)->ails.denies_link) {
            return false;
        }
    }
    return cut > NODES / 2;
}

static bool guard_reaches(int i, int node)
{
    struct sim_host *guard = service.servers[i].guard;
    return sim_host_process(guard) && faults_path(guard, service.nodes[node].host) != PATH_CUT;
}

static bool guard_is_heard(int i)
{
    bool is_heard = false;
    for (int node = 0; node < NODES; node++) {
        is_heard |= node_is_sound(node) && guard_reaches(i, node);
    }
    return is_heard;
}

static bool any_guard_is_heard(void)
{
    return guard_is_heard(0) || guard_is_heard(1) || guard_is_heard(2);
}

static bool barrier_is_armed(int i)
{
    return page_mode(server(i)->page.state) == PAGE_ARMED;
}

/* Could its commits return under the leader, or under a node that has not had its one try? If no
 * guard is heard, another server is no better. */
static bool server_has_path(int i)
{
    bool needs_guard = barrier_is_armed(i) && any_guard_is_heard(), has_path = false;
    for (int node = 0; node < NODES; node++) {
        bool works = node_is_sound(node) && (!needs_guard || guard_reaches(i, node)) &&
                     faults_path(server(i)->host, service.nodes[node].host) == PATH_OPEN;
        bool *was_tried = &causes[i].was_tried[node];
        *was_tried = time_is_set(causes[i].stalled_since) &&
                     (*was_tried || (node == service_leader() && !works));
        has_path |= works && (!*was_tried || node == service_leader());
    }
    return has_path && !server(i)->ails.denies_link;
}

static bool server_is_stalled(int i)
{
    const struct ailments *a = &server(i)->ails;
    return a->volume >= VOLUME_SLOW || !server_has_path(i) || a->is_mute || a->hangs_commits ||
           time_ge(a->answer_delay, UNRESPONSIVE_TIME) || !mysqld_is_open(server(i));
}

static bool volume_is_weak(int i)
{
    return server(i)->ails.volume == VOLUME_SLOW || server(i)->ails.volume == VOLUME_FULL;
}

static bool application_stalls(int i)
{
    const struct ailments *a = &server(i)->ails;
    return a->volume == VOLUME_OVERLOADED || a->is_locked || a->writes_large ||
           faults_are_active(FAULT_LARGE_TRANSFER, i);
}

/* One stall may follow another, or follow lost packets that another leader would have avoided. The
 * time starts again only after a prompt commit, or when nothing but the application is in the way.
 */
static void note_causes(int i, const struct state *state)
{
    struct causes *c = &causes[i];
    struct duration now = sim_now(service.sim);
    struct duration after = setting_duration(state, SETTING_ID_failover_after);
    struct duration stall = setting_duration(state, SETTING_ID_failover_stall);
    bool is_unreached = !server(i)->env || server_is_unreached(i),
         is_stalled = server_is_stalled(i);
    c->large_until = faults_are_active(FAULT_LARGE_TRANSFER, i) ? time_add(now, LARGE_COMMIT_TIME)
                                                                : c->large_until;
    bool has_answered = !is_unreached && time_gt(now, time_add(c->lost_at, RENEWAL_TIME));
    c->unreached_since = has_answered                                       ? DURATION_ZERO
                         : !time_is_set(c->unreached_since) && is_unreached ? now
                                                                            : c->unreached_since;
    c->stalled_since = !is_stalled && application_stalls(i) ? DURATION_ZERO
                       : !time_is_set(c->stalled_since) &&
                               (is_stalled || faults_are_active(FAULT_SOURCE_NARROW, i))
                           ? now
                           : c->stalled_since;
    if (!server(i)->env ||
        (is_unreached && time_ge(time_add(now, time_add(PING_TIME, RENEWAL_TIME)),
                                 time_add(c->unreached_since, after)))) {
        c->lost_at = now;
    }
    if (is_stalled && time_ge(time_add(now, PROBE_TIME), time_add(c->stalled_since, stall))) {
        c->stalled_at = time_add(now, server(i)->ails.volume >= VOLUME_SLOW
                                          ? time_sub(VOLUME_RENEWAL_TIME, RENEWAL_TIME)
                                          : DURATION_ZERO);
    }
}

static void judge_change(const struct source_change *change, struct env *env)
{
    CHECK(change->number < CHANGES_MAX);
    struct verdict *v = &verdicts[change->number];
    const struct causes *c = &causes[change->from_id - 1];
    struct duration began_at = time_sub(sim_now(service.sim),
                                        time_diff(env_wall(env), change->since));
    if (!v->is_seen) {
        v->is_seen = true;
        bool leader_is_cut = node_is_cut_from(service_leader(), (int)change->from_id - 1);
        bool is_lost = time_ge(time_add(c->lost_at, leader_is_cut ? OTHERS_TIME : RENEWAL_TIME),
                               began_at);
        v->is_for_stall = time_is_set(c->stalled_at) &&
                          time_ge(time_add(c->stalled_at, RENEWAL_TIME), began_at);
        v->is_for_weakness = v->is_for_stall && volume_is_weak((int)change->from_id - 1);
        v->is_justified = is_lost || v->is_for_stall;
        /* If a candidate's guard is missing, the nodes discover its faulty volume only when they
         * promote it. So the time limit for the pause starts again at that moment. */
        int chosen = (int)change->to_id - 1;
        if (server(chosen)->ails.volume && !guard_is_heard(chosen)) {
            service.disturbed_at = time_max(service.disturbed_at, began_at);
        }
    }
    if (v->is_counted || !source_change_is_final(change)) {
        return;
    }
    v->is_counted = true;
    failovers++;
    replaced_at = sim_now(service.sim);
    is_spent = v->is_for_stall;
    has_replaced_weak_source |= v->is_for_weakness;
    if (!v->is_justified) {
        sim_fail(service.sim, "a needless failover: db%u was replaced at %.1f s, because %s",
                 (unsigned)change->from_id, duration_seconds(began_at), change->cause);
    }
}

static void look_for_causes(void *unused)
{
    const struct state *state = nullptr;
    sim_after(service.sim, LOOK_TIME, look_for_causes, unused);
    for (int node = 0; node < NODES; node++) {
        state = service_control(node) ? cluster_state(service_control(node)->cluster) : state;
    }
    for (int i = 0; i < SERVERS && state; i++) {
        note_causes(i, state);
    }
    state = service_state();
    for (size_t i = 0; state && i < state->n_source_changes; i++) {
        if (state->source_changes[i].kind == SOURCE_CHANGE_AUTO) {
            judge_change(&state->source_changes[i], service_control(service_leader())->loop);
        }
    }
}

unsigned promises_count_failovers(void)
{
    return failovers;
}

void promises_begin(void)
{
    returned = gtid_set_new(FLAVOUR_MYSQL);
    for (int i = 0; i < SERVERS; i++) {
        server(i)->on_commit = see_commit;
        server(i)->returned = returned;
    }
    look_for_causes(nullptr);
}

/* ---- checks ---- */

static bool server_is_trusted(int i)
{
    return service_state() && servers_status(service_state(), (uint32_t)i + 1).data != DATA_SUSPECT;
}

void promises_see_packet(struct job *job, int i)
{
    if (job->is_check && i != NOBODY && !job->has_reached[i]) {
        job->has_reached[i] = true;
        job->was_trusted[i] = server_is_trusted(i) &&
                              !faults_are_active(FAULT_CANDIDATE_SUSPECT, i);
    }
}

void promises_see_job_end(const struct job *job)
{
    struct failed_check failed;
    for (size_t at = 0; job->is_check && job->has_succeeded && service_state() &&
                        servers_next_failed(service_state(), &at, &failed);) {
        int i = (int)failed.server.server_id - 1;
        if (failed.row->id == CHECK_filtered && job->was_trusted[i] && server_is_trusted(i)) {
            sim_fail(service.sim, "a check calls db%d suspect, which it no longer was", i + 1);
        }
    }
}

void promises_check_threads(void)
{
    size_t n = 0;
    for (const struct thread *t = server(present_source())->threads; t; t = t->next) {
        n += !t->session;
    }
    if (n > THREADS_MAX) {
        sim_fail(service.sim, "the source has %zu abandoned statements", n);
    }
}

/* ---- the pause ---- */

static bool probe_can_be_sent(int i)
{
    bool has_link = false;
    for (const struct session *s = server(i)->source->run->sessions; s; s = s->next) {
        has_link |= s->state == SESSION_DUMP;
    }
    return has_link && service_state() && !source_change_unfinished(service_state());
}

static bool probe_is_stuck(int i)
{
    for (const struct thread *t = server(i)->threads; t; t = t->next) {
        if (t->savepoint[0] && t->wait == WAITS_FOR_DISK) {
            return true;
        }
    }
    return false;
}

/* Is this a stall that the nodes cannot detect? A hung commit is detected only by a probe, and with
 * the guard's report. Without the guard, the only detectable fault of a volume is a hung redo log,
 * and the nodes have to log in to see that. */
static bool stall_is_invisible(int i)
{
    const struct ailments *a = &server(i)->ails;
    bool shows_in_redo = a->volume == VOLUME_HANGS && !a->denies_link;
    if (guard_is_heard(i)) {
        return a->hangs_commits && !probe_can_be_sent(i) && !probe_is_stuck(i);
    }
    return a->hangs_commits || a->blocks_rows || (a->volume >= VOLUME_SLOW && !shows_in_redo);
}

/* Only a story harms all candidates. Slowness and fullness replace one source at most, and need a
 * candidate that is known to be better. */
static bool has_candidate(int source)
{
    for (int i = 0; i < SERVERS; i++) {
        bool is_better = !volume_is_weak(source) || !server(source)->env ||
                         (!has_replaced_weak_source && guard_is_heard(i) &&
                          !server(i)->ails.volume);
        if (i != source && !server(i)->ails.applies_long &&
            !faults_are_active(FAULT_CANDIDATE_UNFIT, i) && is_better) {
            return true;
        }
    }
    return false;
}

static bool pause_is_excused(void)
{
    int i = present_source();
    bool is_lost = !server(i)->env || (server_is_unreached(i) && !server(i)->ails.is_mute &&
                                       !server(i)->ails.denies_link);
    if (faults_are_active(FAULT_ROUTER, NOBODY) || !has_candidate(i) ||
        (service_state() &&
         failover_awaits_recovery(service_control(service_leader())->failover))) {
        return true;
    }
    if (faults_harm_server(i) && (failovers >= FLAP_FAILOVERS || (is_spent && !is_lost))) {
        return true;
    }
    return !is_lost && (application_stalls(i) || stall_is_invisible(i) ||
                        (server(i)->ails.hangs_commits &&
                         time_lt(sim_now(service.sim), causes[i].large_until)) ||
                        (barrier_is_armed(i) && !any_guard_is_heard()));
}

/* When will the last fault have begun, and the last one that passes have ended? */
static struct duration find_last_fault(void)
{
    struct duration last = {};
    for (size_t i = 0; i < service.n_faults; i++) {
        last = time_max(last, time_add(service.faults[i].delay, service.faults[i].duration));
    }
    return time_add(sim_now(service.sim), last);
}

static uint64_t present_term(void)
{
    return service_state() ? cluster_term(service_control(service_leader())->cluster) : 0;
}

/* A source that is slow to answer delays each new leader. */
static struct duration time_for_new_leaders(bool is_down)
{
    static uint64_t first_term;
    static struct duration time;
    first_term = is_down && first_term ? first_term : present_term();
    uint64_t leaders = present_term() ? present_term() - first_term : 0;
    struct duration each = duration_mul(server(present_source())->ails.answer_delay,
                                        LINK_STATEMENTS);
    return time = is_down ? time_max(time, duration_mul(each, leaders < NODES ? leaders : NODES))
                          : DURATION_ZERO;
}

struct duration promises_watch_commits(struct duration limit)
{
    struct duration steady_since = sim_now(service.sim), last_fault = find_last_fault();
    struct duration excused_at = {}, longest = {};
    unsigned ready_looks = 0;
    faults_begin();
    for (struct duration now = {};
         time_lt(now, time_max(last_fault, time_add(steady_since, STEADY_TIME))) &&
         time_lt(now, time_add(last_fault, RUN_MAX));) {
        sim_run(service.sim, LOOK_TIME);
        now = sim_now(service.sim);
        bool is_down = time_gt(now, time_add(committed_at, MILLISECONDS(500)));
        excused_at = is_down && pause_is_excused() ? now : excused_at;
        if (time_eq(excused_at, now) &&
            time_gt(now, time_max(last_fault, time_add(service.disturbed_at, EXCUSED_MAX)))) {
            break;
        }
        steady_since = is_down ? now : time_max(service.disturbed_at, steady_since);
        struct duration pause =
            time_sub(now, time_max(committed_at, time_max(excused_at, service.disturbed_at)));
        longest = time_max(longest, pause);
        if (time_gt(pause, time_add(limit, time_for_new_leaders(is_down)))) {
            struct failover_report report = leaders_report();
            sim_fail(service.sim, "no prompt commit for %llu s; failover: %s: %.150s",
                     (unsigned long long)duration_s(limit), FAILOVER_STATE_NAMES[report.state],
                     report.reason);
        }
        ready_looks = time_gt(pause, OUTAGE_SEEN_TIME) && promises_is_ready() ? ready_looks + 1 : 0;
        if (ready_looks > READY_LOOKS_MAX) {
            sim_fail(service.sim, "status says ready while commits wait");
        }
        promises_check_threads();
    }
    return longest;
}

/* ---- the end ---- */

/* One server writes, the others keep up with it, and a failover is ready. */
static bool cluster_is_whole(void)
{
    const struct state *state = service_state();
    int sources = 0;
    for (int i = 0; i < SERVERS && state; i++) {
        struct mysqld *m = server(i);
        bool is_source = servers_source_id(state) == m->history->server_id;
        if (!m->env || !gtid_set_subset(returned, m->history->executed) ||
            mysqld_is_on(m, "offline_mode") || is_source == mysqld_is_on(m, "read_only") ||
            (!is_source && servers_fitness(state, m->history->server_id) != FIT_NOW) ||
            (is_source && m->has_library && !servers_source_has_barrier(state))) {
            return false;
        }
        sources += is_source;
    }
    return sources == 1 && time_lt(sim_now(service.sim), time_add(committed_at, SECONDS(1))) &&
           promises_is_ready();
}

static void check_alarms(const struct state *state)
{
    for (size_t i = 0; i < state->n_alarms; i++) {
        if (state->alarms[i].kind == ALARM_LOSS_WINDOW) {
            sim_fail(service.sim, "a false loss window: %.200s", state->alarms[i].text);
        }
    }
}

void promises_await_whole(unsigned seconds, const char *when)
{
    struct duration began_at = sim_now(service.sim);
    while (!cluster_is_whole()) {
        struct duration now = sim_now(service.sim);
        bool is_down = service.is_healed &&
                       time_gt(now, time_add(time_max(began_at, committed_at), PAUSE_MAX)) &&
                       !pause_is_excused();
        if (is_down || time_gt(now, time_add(began_at, SECONDS(seconds)))) {
            struct failover_report report = leaders_report();
            sim_fail(service.sim, "%s %s; failover: %s: %.200s",
                     is_down ? "commits do not resume" : "the cluster is not whole", when,
                     FAILOVER_STATE_NAMES[report.state], report.reason);
        }
        sim_run(service.sim, time_add(LOOK_TIME, MILLISECONDS(1)));
    }
    check_alarms(service_state());
}
