/* problems.c: builds a node's list of problems, and remembers when each began.
 *
 * Most causes do not say when they began. So the list is also built every few seconds without a
 * request, and a problem keeps the time at which it was first found. These times are in memory
 * only: after a restart, or on a new leader, they start over. */
#include "node/status/problems.h"

#include "node/admin/handler.h"
#include "node/failover/failover.h"
#include "node/replicas/roster.h"
#include "node/retention/inventory.h"
#include "node/retention/uploaders.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/state/servers.h"

constexpr struct duration LOOK_TIME = SECONDS(5); /* the time between two looks while nobody asks */
/* the time within which an election or a switchover has to restore the verdict */
constexpr struct duration PASSING_TIME = SECONDS(10);

struct problems {
    struct control *control;
    struct env_timer timer;
    struct problem_list known; /* kind, subject and time of the problems at the last look */
    struct outdated_proxy proxies[OUTDATED_PROXIES_MAX];
    struct env_timer writes_timer;
    struct writes_history writes;
    uint32_t writes_server_id; /* the source that `writes` is about */
};

struct outdated_proxy *problems_proxies(struct problems *problems)
{
    return problems->proxies;
}

static struct wall_time problems_first_found(const struct problem_list *known,
                                             const struct problem *p, struct wall_time now)
{
    for (const struct problem *k = known->first; k; k = k->next) {
        if (k->kind == p->kind && !strcmp(k->subject, p->subject)) {
            return k->since;
        }
    }
    return now;
}

/* On a machine with several clusters, a command can be pasted only if it names its cluster. */
static void name_cluster_in_command(const struct control *control, struct problem *p)
{
    static const char program[] = "holdfast ";
    if (control->disk_neighbours && p->command && !strncmp(p->command, program, strlen(program))) {
        problem_advise(p, p->action, "holdfast -C %s %s", control->config->name,
                       p->command + strlen(program));
    }
}

/* One problem may follow another, and one leader another. So the time counts from the loss of the
 * verdict, or from the last commit, whatever the age of the problem. */
static bool trouble_has_lasted(const struct control *control)
{
    char reason[64];
    struct wall_time since;
    struct failover_report failover;
    failover_get_report(control->failover, &failover);
    (void)monitor_verdict(control->monitor, reason, sizeof reason, &since);
    return time_ge(env_wall(control->loop), time_add(since, PASSING_TIME)) ||
           failover.outage.seconds >= duration_s(PASSING_TIME);
}

void problems_find(struct control *control, struct problem_list *list)
{
    struct problems *problems = control->problems;
    struct problem_list known = {nullptr};
    uint64_t leader = cluster_leader(control->cluster);
    struct wall_time now = env_wall(control->loop);
    (void)uploaders_current(control); /* an archive falls behind also if no member reports */
    inventory_note_term(control);
    if (!leader || leader == cluster_id(control->cluster)) {
        problems_find_of_cluster(control, list);
        problems_find_of_proxies(control, list);
    }
    problems_find_of_node(control, list);
    problem_list_link_causes(list);
    for (struct problem *p = list->first; p; p = p->next) {
        name_cluster_in_command(control, p);
        p->is_passing = p->is_passing && !trouble_has_lasted(control);
        if (!time_is_set(p->since)) {
            p->since = problems_first_found(&problems->known, p, now);
            problem_add(&known, p->kind, p->subject, "%s", "")->since = p->since;
        }
    }
    problem_list_free(&problems->known);
    problems->known = known;
}

static void problems_timer_fired(struct env_timer *timer)
{
    struct problems *problems = CONTAINER_OF(timer, struct problems, timer);
    LOCAL_PROBLEMS(list);
    env_timer_start(timer, LOOK_TIME);
    problems_find(problems->control, &list);
    replicas_forget_refused(problems->control);
}

static void writes_timer_fired(struct env_timer *timer)
{
    struct problems *problems = CONTAINER_OF(timer, struct problems, writes_timer);
    struct writes_facts facts = problems_get_writes_facts(problems->control);
    uint32_t server_id = servers_source_id(cluster_state(problems->control->cluster));
    env_timer_start(timer, SECONDS(1));
    if (server_id != problems->writes_server_id) {
        problems->writes_server_id = server_id;
        problems->writes = (struct writes_history){};
    }
    writes_note(&problems->writes, &facts);
}

struct writes_verdict problems_judge_writes(const struct control *control)
{
    struct writes_facts facts = problems_get_writes_facts(control);
    return writes_judge(&control->problems->writes, &facts);
}

struct problems *problems_new(struct control *control)
{
    struct problems *problems = MEM_NEW(struct problems, .control = control);
    env_timer_open(control->loop, &problems->timer, problems_timer_fired);
    env_timer_start(&problems->timer, LOOK_TIME);
    env_timer_open(control->loop, &problems->writes_timer, writes_timer_fired);
    env_timer_start(&problems->writes_timer, SECONDS(1));
    return problems;
}

void problems_free(struct problems *problems)
{
    env_timer_close(&problems->writes_timer);
    env_timer_close(&problems->timer);
    problem_list_free(&problems->known);
    mem_free(problems);
}
