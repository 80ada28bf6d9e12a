/* test_poll: the leader asks the members for new reports (raft/cluster_report.c), and purges files
 * only after it has them. Three nodes in the simulated world. */
#include "tests/unit/unit.h"

#include "raft/state/settings.h"
#include "storage/filelist.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>
#include <string.h>

/* With seeds from 16 to 31 the checks of the simulated world expect purges. */
/* ms; a purge takes less: it asks the members, and does not wait for their periodic reports */
constexpr int SEED = 16;
constexpr int FILES = 3;
constexpr int NEED_MS = 400;

static struct world w;
static struct world_node *leader;
static unsigned failures, answers;
static uint64_t more; /* added to the seed if the world of the first seed does not suit the test */
static char error[512];

static void failed(void *, const char *text)
{
    printf("# %s\n", text);
    failures++;
}

static bool somebody_leads(struct world *world)
{
    return world_leader(world) != nullptr;
}

static void begin(void)
{
    struct world_options options = {.nodes = 3, .flavour = FLAVOUR_MYSQL, .calm = true};
    failures = 0;
    world_make(&w, SEED + (unit_seed() + more) % 16, &options);
    sim_on_failure(w.sim, failed, nullptr);
    source_sim_start(w.source);
    for (unsigned i = 0; i < 3; i++) {
        world_node_start(&w, i);
    }
    UNIT_REQUIRE(world_until(&w, somebody_leads, SECONDS(20)));
    world_run(&w, SECONDS(2));
    leader = world_leader(&w);
    UNIT_REQUIRE(leader != nullptr);
}

static void end(void)
{
    UNIT_UINT(failures, 0);
    world_free(&w);
}

/* ---- rounds ---- */

static void count(void *arg)
{
    ++*(unsigned *)arg;
}

static bool is_done(struct world *)
{
    return answers > 0;
}

static bool polled(size_t i)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(leader->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t k = 0; k < n; k++) {
        if (infos[k].id == i + 1) {
            return infos[k].polled;
        }
    }
    return false;
}

static void cut_off(size_t i)
{
    for (size_t k = 0; k < 3; k++) {
        if (k != i) {
            sim_cut(w.sim, w.node_hosts[i], w.node_hosts[k]);
            sim_cut(w.sim, w.node_hosts[k], w.node_hosts[i]);
        }
    }
}

static struct {
    struct env_msg msg;
    unsigned *done;
    bool inside; /* the answer came inside the call, which is not allowed */
    bool begun;
} asking;

static void run_poll(struct env_msg *)
{
    unsigned before = *asking.done;
    cluster_poll(leader->cluster, count, asking.done);
    asking.inside = *asking.done != before;
    asking.begun = true;
}

static void begin_poll(unsigned *done)
{
    asking.done = done;
    asking.begun = false;
    asking.msg.run = run_poll;
    env_post(sim_process_env(sim_host_process(leader->host)), &asking.msg);
    while (!asking.begun && sim_step(w.sim)) {
    }
    UNIT_TRUE(asking.begun && !asking.inside);
}

/* Asks for new reports. Returns how long that took, in ms. */
static uint64_t poll(void)
{
    struct duration since = sim_now(w.sim);
    answers = 0;
    begin_poll(&answers);
    UNIT_TRUE(world_until(&w, is_done, SECONDS(10)));
    UNIT_UINT(answers, 1);
    return duration_ms(time_sub(sim_now(w.sim), since));
}

static void all_answer_at_once(void)
{
    begin();
    size_t a = (leader->number + 1) % 3, b = (leader->number + 2) % 3;
    UNIT_TRUE(!polled(a) && !polled(b));
    /* at different times relative to the members' periodic reports */
    for (unsigned i = 0; i < 5; i++) {
        UNIT_TRUE(poll() < 100);
        UNIT_TRUE(polled(a) && polled(b));
        world_run(&w, MILLISECONDS(230));
    }
    unsigned done = 0;
    begin_poll(&done);
    /* their answers to the previous poll do not count for this one */
    UNIT_TRUE(!polled(a) && !polled(b));
    begin_poll(&done);
    world_run(&w, MILLISECONDS(100));
    UNIT_UINT(done, 2);
    end();
}

/* The leader waits for a member that was cut off a moment ago, because its connection still seems
 * to be up. Later the leader knows that the member is unreachable, and does not wait. */
static void who_is_not_there_does_not_answer(void)
{
    begin();
    size_t a = (leader->number + 1) % 3, b = (leader->number + 2) % 3;
    UNIT_TRUE(poll() < 100);
    cut_off(a);
    uint64_t took = poll();
    UNIT_TRUE(took >= (int)duration_s(CLUSTER_POLL_TIME) * 1000 &&
              took < (int)duration_s(CLUSTER_POLL_TIME) * 1000 + 100);
    UNIT_TRUE(!polled(a) && polled(b));
    world_run(&w, SECONDS(5)); /* the leader has noticed by now */
    UNIT_TRUE(poll() < 100);
    UNIT_TRUE(!polled(a) && polled(b));
    end();
}

/* Polls still work after a restart. A restarted member has forgotten which poll it answered last,
 * and a restarted leader has forgotten the numbers of its polls. */
static void a_new_life_asks_and_answers_anew(void)
{
    begin();
    size_t a = (leader->number + 1) % 3;
    UNIT_TRUE(poll() < 100);
    sim_crash(w.node_hosts[a], SIM_KILL);
    UNIT_TRUE(poll() < 100);
    UNIT_TRUE(!polled(a));
    world_node_start(&w, a);
    world_run(&w, SECONDS(3));
    UNIT_TRUE(poll() < 100);
    UNIT_TRUE(polled(a));
    size_t was = leader->number;
    sim_crash(w.node_hosts[was], SIM_KILL);
    world_run(&w, SECONDS(1));
    world_node_start(&w, was);
    world_run(&w, SECONDS(3));
    leader = &w.nodes[was]; /* it can poll whether it leads or not */
    UNIT_TRUE(poll() < 100);
    UNIT_TRUE(polled(a));
    end();
}

/* ---- purges ---- */

static void answered(void *, const char *why)
{
    if (answers++ == 0) {
        snprintf(error, sizeof error, "%s", why ? why : "");
    }
}

/* Runs the statement at the leader. Returns how long that took, in ms. */
static uint64_t ask(const char *statement)
{
    answers = 0;
    snprintf(w.move, sizeof w.move, "%s", statement);
    admin_sim_watch(w.mover, answered, nullptr);
    admin_sim_again(w.mover);
    sim_host_beside(w.tool2, leader->host);
    admin_sim_start(w.mover);
    struct duration since = sim_now(w.sim);
    UNIT_TRUE(world_until(&w, is_done, SECONDS(8)));
    UNIT_STR(error, "");
    uint64_t took = duration_ms(time_sub(sim_now(w.sim), since));
    sim_crash(w.tool2, SIM_KILL);
    world_run(&w, MILLISECONDS(1));
    return took;
}

static size_t files(void)
{
    return filelist_count(cluster_state(leader->cluster)->files);
}

static bool is_idle(struct world *)
{
    return source_sim_idle(w.source);
}

static bool is_set_up(struct world *)
{
    return admin_sim_done(w.admin);
}

static bool has_files(struct world *)
{
    return files() == FILES && source_sim_idle(w.source);
}

/* Starts three nodes with some files, and waits until purges no longer spare files for replicas
 * that were connected before the nodes started (replica_grace). */
static void begin_with_files(void)
{
    begin();
    admin_sim_start(w.admin);
    UNIT_REQUIRE(world_until(&w, is_set_up, SECONDS(60)));
    for (unsigned i = 1; i < FILES; i++) {
        source_sim_load(w.source, 5 * i);
        UNIT_REQUIRE(world_until(&w, is_idle, SECONDS(60)));
        UNIT_TRUE(source_sim_rotate(w.source));
    }
    UNIT_REQUIRE(world_until(&w, has_files, SECONDS(60)));
    leader = world_leader(&w);
    (void)ask("SET GLOBAL holdfast_replica_grace = 20");
    world_run(&w, SECONDS(25));
    UNIT_REQUIRE(world_leader(&w) == leader);
}

static uint64_t need_of(size_t i)
{
    struct cluster_need need = {.era = 0};
    struct cluster *c = w.nodes[i].cluster;
    c->handler->need(c->owner, &need);
    return need.era;
}

/* The replica has just begun to read. The other members have not been told yet how far it is. */
static bool a_replica_reads(struct world *)
{
    return replica_sim_received(w.replicas[0]) > 0;
}

/* A replica has just connected to another node, and the leader has no report of that yet. A purge
 * must ask the members first, and keep the files that this replica needs. */
static void what_a_replica_of_another_node_needs_now_stays(void)
{
    /* until the replica connects to a node that does not lead */
    for (more = 0; more < 16; more++) {
        begin_with_files();
        UNIT_TRUE(!need_of(0) && !need_of(1) && !need_of(2));
        replica_sim_start(w.replicas[0]);
        UNIT_REQUIRE(world_until(&w, a_replica_reads, SECONDS(20)));
        if (!need_of(leader->number)) {
            break;
        }
        end();
    }
    UNIT_REQUIRE(more < 16);
    more = 0;
    size_t before = files();
    UNIT_TRUE(ask("PURGE BINARY LOGS BEFORE NOW()") < NEED_MS);
    UNIT_TRUE(files() >= before);
    (void)ask("PURGE BINARY LOGS BEFORE NOW() FORCE");
    UNIT_UINT(files(), 1);
    end();
}

/* While a member cannot be asked, a purge removes nothing: replicas that only this member knows of
 * may need the files. After replica_grace the member does not count any more. */
static void a_member_that_cannot_be_asked_holds_all(void)
{
    begin_with_files();
    size_t before = files(), a = (leader->number + 1) % 3;
    cut_off(a);
    /* the leader has not noticed yet that the member is gone, so it waits for its answer */
    UNIT_TRUE(ask("PURGE BINARY LOGS BEFORE NOW()") >= (int)duration_s(CLUSTER_POLL_TIME) * 1000);
    UNIT_TRUE(files() >= before);
    world_run(&w, SECONDS(5));
    UNIT_TRUE(ask("PURGE BINARY LOGS BEFORE NOW()") < 200);
    UNIT_TRUE(files() >= before);
    world_run(&w, SECONDS(10));
    (void)ask("PURGE BINARY LOGS BEFORE NOW()");
    UNIT_TRUE(files() >= before);
    world_run(&w, SECONDS(10)); /* replica_grace is over */
    (void)ask("PURGE BINARY LOGS BEFORE NOW()");
    UNIT_UINT(files(), 1);
    end();
}

static void force_asks_nobody(void)
{
    begin_with_files();
    cut_off((leader->number + 1) % 3);
    UNIT_TRUE(ask("PURGE BINARY LOGS BEFORE NOW() FORCE") < 200);
    UNIT_UINT(files(), 1);
    end();
}

UNIT_MAIN("poll", UNIT_TEST(all_answer_at_once), UNIT_TEST(who_is_not_there_does_not_answer),
          UNIT_TEST(a_new_life_asks_and_answers_anew),
          UNIT_TEST(what_a_replica_of_another_node_needs_now_stays),
          UNIT_TEST(a_member_that_cannot_be_asked_holds_all), UNIT_TEST(force_asks_nobody))
