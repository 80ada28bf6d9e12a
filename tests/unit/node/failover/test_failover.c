/* test_failover: changes of the master, without real servers.
 *
 * - When do three simulated nodes decide that the master is gone, and when do they not?
 * - Which steps of a source change does the cluster refuse?
 * - Does the leader stop before it acknowledges what a failover would lose?
 * - Which ends of a binlog may be cut? */
#include "tests/unit/unit.h"

#include "node/daemon.h"
#include "node/failover/failover_impl.h"
#include "node/source/source_impl.h"
#include "protocol/binlog/tail.h"
#include "raft/cluster_impl.h"
#include "raft/state/servers.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>
#include <string.h>

static struct world w;
static struct source_sim_options *master;
static char answer[512];

static void answered(void *, const char *error)
{
    if (!answer[0]) {
        snprintf(answer, sizeof answer, "%s", error ? error : "OK");
    }
}

static bool is_answered(struct world *)
{
    return answer[0];
}

/* Runs a statement on a node. Its answer must contain `wanted`. */
static void ask_node(size_t node, const char *statement, const char *wanted)
{
    answer[0] = 0;
    w.moves[0] = statement;
    admin_sim_watch(w.mover, answered, nullptr);
    admin_sim_again(w.mover);
    sim_host_beside(w.tool2, w.node_hosts[node]);
    admin_sim_start(w.mover);
    UNIT_TRUE(world_until(&w, is_answered, SECONDS(8)));
    sim_crash(w.tool2, SIM_KILL);
    world_run(&w, MILLISECONDS(1));
    UNIT_STR(strstr(answer, wanted) ? wanted : answer, wanted);
}

static void ask(const char *statement, const char *wanted)
{
    ask_node(world_leader(&w)->number, statement, wanted);
}

static struct failover *leaders_failover(void)
{
    return world_leader(&w) ? daemon_failover(world_leader(&w)->cluster->owner) : nullptr;
}

static bool is_due(struct world *world)
{
    return world_leader(world) && failover_is_due(leaders_failover());
}

static enum failover_job take_job(enum job_lane lane)
{
    char address[MEMBER_ADDRESS_SIZE];
    return failover_take_job(leaders_failover(), lane, address);
}

static const struct state *leaders_state(void)
{
    return cluster_state(world_leader(&w)->cluster);
}

/* Sends ALTER SERVER for the source. */
static void tell_of_source(const char *words, const char *wanted)
{
    char sql[200];
    snprintf(sql, sizeof sql, "ALTER SERVER %u %s", (unsigned)master->server_id, words);
    ask(sql, wanted);
}

/* This world has no jobs, so the test reports in the place of `holdfast replica watch`. */
static void see_candidate(void)
{
    for (size_t i = 0; i < 3; i++) {
        ask_node(i, "REPORT REPLICA 2 'replicating' LAG 0", "OK");
    }
    world_run(&w, MILLISECONDS(1600));
}

static void status_says(const char *wanted)
{
    char text[1024];
    struct failover_report r;
    failover_get_report(leaders_failover(), &r);
    snprintf(text, sizeof text, "%s: %s", FAILOVER_STATE_NAMES[r.state], r.reason);
    UNIT_STR(strstr(text, wanted) ? wanted : text, wanted);
}

/* Three nodes follow a protected master, with failover=auto. */
static void begin(void)
{
    world_make(&w, unit_seed(),
               &(struct world_options){.nodes = 3, .flavour = FLAVOUR_MYSQL, .calm = true});
    master = source_sim_options(w.source);
    master->timeout_ms = "4294967295";
    source_sim_start(w.source);
    for (size_t i = 0; i < 3; i++) {
        world_node_start(&w, i);
    }
    admin_sim_start(w.admin);
    source_sim_load(w.source, 10);
    world_run(&w, SECONDS(20));
    ask("ALTER FAILOVER ACCOUNT '" SOURCE_SIM_USER "' IDENTIFIED BY '" SOURCE_SIM_PASSWORD "'",
        "OK");
    ask("SET GLOBAL holdfast_failover = auto", "needs managed mode");
    ask("SET GLOBAL holdfast_mode = managed", "OK");
    ask("ALTER SERVER 2 SET address = 'db2:3306', candidate = 1", "OK");
    ask("ALTER SERVER 2 GATE ON", "OK");
    tell_of_source("GATE ON", "OK");
    ask("SET GLOBAL holdfast_failover = auto", "OK");
    world_run(&w, SECONDS(2));
    status_says("no majority of the nodes has just reached it");
    see_candidate();
    status_says("ready");
}

static void cut(struct sim_host *a, struct sim_host *b)
{
    sim_cut(w.sim, a, b);
    sim_cut(w.sim, b, a);
}

static void end_connections_to_master(void)
{
    for (size_t i = 0; i < 3; i++) {
        sim_reset(w.sim, w.node_hosts[i], w.db);
    }
}

/* ---- is the master gone? ---- */

static void a_master_that_is_gone_is_replaced_after_four_seconds(void)
{
    for (int is_cut = 0; is_cut < 2; is_cut++) {
        begin();
        if (!is_cut) {
            sim_crash(w.db, SIM_POWER);
        }
        for (size_t i = 0; is_cut && i < 3; i++) {
            cut(w.node_hosts[i], w.db);
        }
        UNIT_TRUE(!world_until(&w, is_due, MILLISECONDS(3400)));
        UNIT_TRUE(world_until(&w, is_due, MILLISECONDS(800)));
        UNIT_INT(take_job(LANE_SOURCE), JOB_FAILOVER);
        failover_job_ended(leaders_failover(), LANE_SOURCE, false, "there is no candidate");
        status_says("not possible: there is no candidate");
        world_free(&w);
    }
}

static void errors_and_unknown_names_cause_no_failover(void)
{
    static const uint16_t errors[] = {1040, 1045, 1129, 0};
    begin();
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        master->greets_with_error = errors[i];
        sim_hide_name(w.db, !errors[i]);
        end_connections_to_master();
        UNIT_TRUE(!world_until(&w, is_due, SECONDS(60)));
    }
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN auto 'db2' 2", "no longer due");
    world_free(&w);
}

static void a_master_that_one_node_reaches_is_not_replaced(void)
{
    begin();
    size_t leader = world_leader(&w)->number;
    cut(w.node_hosts[leader], w.db);
    cut(w.node_hosts[(leader + 1) % 3], w.db);
    UNIT_TRUE(!world_until(&w, is_due, SECONDS(60)));
    UNIT_UINT(world_leader(&w)->number, (leader + 2) % 3);
    world_free(&w);
}

static void a_new_leader_goes_on_counting(void)
{
    begin();
    sim_crash(w.db, SIM_POWER);
    world_run(&w, SECONDS(3));
    sim_crash(world_leader(&w)->host, SIM_KILL);
    UNIT_TRUE(!world_until(&w, is_due, MILLISECONDS(400)));
    UNIT_TRUE(world_until(&w, is_due, SECONDS(1)));
    world_free(&w);
}

static void a_new_leader_does_not_count_what_the_old_one_has_heard(void)
{
    begin();
    size_t leader = world_leader(&w)->number;
    cut(w.node_hosts[(leader + 1) % 3], w.db);
    cut(w.node_hosts[(leader + 2) % 3], w.db);
    world_run(&w, SECONDS(20));
    sim_crash(w.node_hosts[leader], SIM_KILL);
    UNIT_TRUE(!world_until(&w, is_due, MILLISECONDS(2400)));
    UNIT_TRUE(world_until(&w, is_due, SECONDS(2)));
    world_free(&w);
}

static void a_master_that_could_commit_alone_is_not_replaced(void)
{
    for (int off = 0; off < 2; off++) {
        begin();
        master->no_semi_sync = off;
        master->timeout_ms = off ? master->timeout_ms : "60000";
        world_run(&w, SECONDS(65));
        sim_crash(w.db, SIM_KILL);
        UNIT_TRUE(!world_until(&w, is_due, SECONDS(20)));
        status_says(off ? "was not protected" : "two sources could commit");
        world_free(&w);
    }
}

/* Only the end of the process is proof: a lost machine or a partition looks like a stall. */
static void a_source_with_the_gate_is_replaced_as_soon_as_its_process_ends(void)
{
    for (int how = 0; how < 3; how++) {
        begin();
        if (how < 2) {
            sim_crash(w.db, how ? SIM_POWER : SIM_KILL);
        } else {
            end_connections_to_master(); /* as KILL does */
        }
        UNIT_INT(world_until(&w, is_due, how ? SECONDS(2) : MILLISECONDS(200)), how == 0);
        world_free(&w);
    }
}

static void a_crashed_source_is_replaced_first_or_waited_for(void)
{
    begin();
    sim_crash(w.db, SIM_KILL);
    UNIT_TRUE(world_until(&w, is_due, SECONDS(1)));
    tell_of_source("STARTS AFTER CRASH", "ask again");
    world_run(&w, SECONDS(3)); /* no candidate has caught up in time */
    tell_of_source("STARTS AFTER CRASH", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN auto 'db2' 2", "no longer due");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN promote 'db2' 2", "is starting");
    status_says("waiting: the source is starting");
    for (int s = 0; s < 110; s += 10) {
        UNIT_TRUE(!world_until(&w, is_due, SECONDS(10)));
        failover_hear_guard(leaders_failover());
    }
    tell_of_source("STARTS AFTER CRASH", "OK"); /* a second crash does not extend the wait */
    UNIT_TRUE(world_until(&w, is_due, SECONDS(11)));
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN auto 'db2' 2", "OK");
    tell_of_source("STARTS AFTER CRASH", "ask again");
    world_free(&w);
}

static void a_silent_guard_or_a_crash_loop_ends_the_wait(void)
{
    begin();
    tell_of_source("STARTS AFTER CRASH", "OK");
    UNIT_TRUE(failover_awaits_recovery(leaders_failover()));
    world_run(&w, SECONDS(16));
    UNIT_TRUE(!failover_awaits_recovery(leaders_failover()));
    for (int restarts = 1; restarts <= 2; restarts++) {
        tell_of_source("STARTS AFTER CRASH", "OK");
        failover_hear_guard(leaders_failover());
        UNIT_INT(failover_awaits_recovery(leaders_failover()), restarts == 1);
    }
    world_free(&w);
}

static void a_check_of_an_earlier_start_is_refused(void)
{
    begin();
    tell_of_source("STARTS AFTER CRASH", "OK");
    tell_of_source("CHECKED 1790000000 AFTER 0", "restarted meanwhile");
    UNIT_TRUE(failover_awaits_recovery(leaders_failover()));
    tell_of_source("CHECKED 1790000000 AFTER 1", "OK");
    UNIT_TRUE(!failover_awaits_recovery(leaders_failover()));
    ask("ALTER SERVER 4294967296 REJOINED", "invalid number");
    world_free(&w);
}

static void stored_conditions_decide_whether_a_failover_is_ready(void)
{
    begin();
    ask("ALTER SERVER 2 CONDITION 'version' FOUND 'text' 'it is newer' ''", "OK");
    status_says("ready");
    ask("ALTER SERVER 2 CONDITION 'backup_lock' FOUND 'text' 'a backup runs' ''", "OK");
    status_says("not possible: no candidate is ready; db2:3306: a backup runs");
    ask("ALTER SERVER 2 CONDITION 'backup_lock' PASSED", "OK");
    ask("ALTER SERVER 2 CONDITION 'one_domain' PASSED", "OK");
    status_says("ready");
    ask("ALTER SERVER 2 CONDITION 'backup_lock' FOUND 'closed' '' '', 'lags' '3' ''", "OK");
    status_says(
        "db2:3306: it is offline for ordinary accounts (holdfast replica rejoin db2:3306); it lags by more than 3 s");
    ask("ALTER SERVER 3 SET address = 'db3:3306'", "OK");
    ask("ALTER SERVER 3 CONDITION 'semi_sync_replica' FOUND 'text' 'it acknowledges' ''", "OK");
    sim_crash(w.db, SIM_KILL);
    UNIT_TRUE(!world_until(&w, is_due, SECONDS(20)));
    status_says("two sources could commit, because of db3:3306");
    ask("ALTER SERVER 3 SET address = ''", "OK");
    UNIT_TRUE(world_until(&w, is_due, SECONDS(1))); /* the backup may be over, so it is tried */
    world_free(&w);
}

static void a_source_that_dies_during_a_switchover_is_replaced(void)
{
    begin();
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN switch 'db2' 2", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP closed", "OK");
    sim_crash(w.db, SIM_KILL);
    UNIT_TRUE(!world_until(&w, is_due, SECONDS(20)));
    UNIT_INT(take_job(LANE_SOURCE), JOB_RESUME);
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP undoing", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 ABANDON", "OK");
    failover_job_ended(leaders_failover(), LANE_SOURCE, false, "the old source is dead");
    world_run(&w, MILLISECONDS(600));
    UNIT_INT(take_job(LANE_SOURCE), JOB_FAILOVER);
    ask("ALTER SOURCE CHANGE 2 RUNNER 2 BEGIN auto 'db2' 2", "OK");
    ask("ALTER SOURCE CHANGE 2 RUNNER 2 STEP closed", "OK");
    ask("ALTER SOURCE CHANGE 2 RUNNER 2 STEP undoing", "OK");
    ask("ALTER SOURCE CHANGE 2 RUNNER 2 STEP undone", "OK");
    ask("ALTER SOURCE CHANGE 3 RUNNER 2 BEGIN auto 'db3' 3", "OK"); /* the next one, at once */
    UNIT_UINT(source_change_newest(leaders_state())->from_id, master->server_id);
    world_free(&w);
}

/* Ends each rejoin after a second with this outcome. Returns how many there were. */
static unsigned count_rejoins(unsigned seconds, bool ok, const char *sighting)
{
    unsigned n = 0;
    for (unsigned i = 0; i < seconds; i++) {
        bool runs = take_job(LANE_REJOIN) == JOB_REJOIN;
        ask(sighting, "OK");
        world_run(&w, SECONDS(1));
        if (runs) {
            failover_job_ended(leaders_failover(), LANE_REJOIN, ok, "result too large");
            n++;
        }
    }
    return n;
}

static void a_rejoin_without_progress_backs_off_unless_its_server_is_down(void)
{
    static const char up[] = "REPORT REPLICA 2 'replicating' LAG 0",
                      down[] = "REPORT REPLICA 2 'unreachable' ERROR 'refused'";
    for (int ok = 0; ok < 2; ok++) {
        begin();
        ask("ALTER SERVER 2 STARTS AFTER CRASH", "OK");
        UNIT_TRUE(count_rejoins(60, ok, up) <= 8);
        struct job_trouble job;
        UNIT_TRUE(job_find_trouble(leaders_failover()->control->job_health, JOB_KIND_REJOIN, &job));
        UNIT_TRUE(count_rejoins(60, false, down) >= 25);
        UNIT_TRUE(count_rejoins(3, false, up) >= 1);
        world_free(&w);
    }
}

/* ---- the record ---- */

static void only_one_runner_takes_the_steps_in_their_order(void)
{
    begin();
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN switch 'db2' 2", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN switch 'db2' 2", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 BEGIN promote 'db3' 3 FORCE",
        "another source change has begun");
    ask("ALTER SOURCE CHANGE 2 RUNNER 2 BEGIN promote 'db3' 3 FORCE", "is not finished");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP following", "not possible");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP closed", "OK");
    ask("START REPLICA", "is being changed");
    tell_of_source("CUT 'x' TABLES ''", "no other server has become the source");
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 TAKE", "still working");
    world_run(&w, SECONDS(6));
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 TAKE", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP following", "has taken this change over");
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 STEP following", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 STEP final", "does not follow the new source");
    ask("ALTER SOURCE CHANGE 1 RUNNER 2 STEP undoing", "OK");
    ask("ALTER SOURCE CHANGE 2 RUNNER 3 BEGIN promote 'db3' 3 FORCE", "still working");
    world_run(&w, SECONDS(6));
    ask("ALTER SOURCE CHANGE 2 RUNNER 3 BEGIN promote 'db3' 3", "the source db1:3306 answers");
    ask("ALTER SOURCE CHANGE 2 RUNNER 3 BEGIN promote 'db3' 3 FORCE", "OK");
    UNIT_TRUE(source_change_newest(cluster_state(world_leader(&w)->cluster))->stops_old);
    world_free(&w);
}

/* The new master's address leads to the old one. The position in a dump would be an ACK. */
static void the_old_master_is_not_asked_for_a_dump(void)
{
    begin();
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN promote 'db1' 11 FORCE", "OK");
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP closed", "OK");
    uint64_t dumps = source_sim_dumps(w.source);
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP following", "OK");
    world_run(&w, SECONDS(10));
    UNIT_UINT(source_sim_dumps(w.source), dumps);
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 STEP undoing", "OK");
    world_run(&w, SECONDS(10));
    UNIT_TRUE(source_sim_dumps(w.source) > dumps);
    world_free(&w);
}

static void a_stale_node_does_not_answer(void)
{
    begin();
    size_t stale = (world_leader(&w)->number + 1) % 3;
    ask_node(stale, "SHOW SOURCE CHANGES", "OK");
    cut(w.node_hosts[stale], w.node_hosts[(stale + 1) % 3]);
    cut(w.node_hosts[stale], w.node_hosts[(stale + 2) % 3]);
    ask("ALTER SOURCE CHANGE 1 RUNNER 1 BEGIN promote 'db2' 2 FORCE", "OK");
    ask_node(stale, "SHOW SOURCE CHANGES", "no majority");
    ask_node(stale, "SHOW SOURCE", "no majority");
    ask_node(stale, "SHOW SERVER CONDITIONS", "no majority");
    world_free(&w);
}

/* As after --force-new-cluster: the record comes from a cluster with another id. */
static void the_record_of_another_cluster_allows_no_rewind(void)
{
    struct era_end end;
    begin();
    failover_judge_end(leaders_failover(), &end);
    UNIT_STR(end.doubt, "");
    world_leader(&w)->cluster->formation.cluster[0] = 'x';
    failover_judge_end(leaders_failover(), &end);
    UNIT_TRUE(strstr(end.doubt, "--force-new-cluster") != nullptr);
    world_free(&w);
}

/* Plays a faulty link on the leader: it proposes one byte, and wants to acknowledge two. */
static void acknowledge_too_much(void *leader)
{
    struct cluster *cluster = leader;
    const struct state_file *file = state_file(cluster_state(cluster));
    struct source *link = source_new(cluster->loop, cluster);
    link->status.phase = SOURCE_STREAMING;
    link->peer.semi_sync = true;
    link->era = file->era;
    snprintf(link->file, sizeof link->file, "%s", file->name);
    link->batch.offset = link->batch.boundary = file->size;
    link->batch.ack = file->size + 2;
    link->batch.complete = true;
    buf_u8(&link->batch.bytes, 0);
    source_stream_flush(link);
    world_run(&w, SECONDS(1));
}

static void no_ack_goes_beyond_what_is_committed(void)
{
    begin();
    UNIT_CHECK_FAILS(acknowledge_too_much, world_leader(&w)->cluster, "committed->size");
    world_free(&w);
}

/* ---- the end of a binlog ---- */

/* `script` is what the master wrote after the end of its era. H: a transaction that the cluster
 * holds. r, d, m: one that it lacks, with rows, DDL, or MyISAM. /: a new file. !: a start. .: a
 * shutdown. ~: the last bytes are missing. */
static void tail_is(enum flavour flavour, const char *script, const char *wanted)
{
    const struct wall_time wall = wall_time_from_us(UINT64_C(1790000000000000));
    struct history *h = history_new(flavour, 1, 1);
    struct errmsg em;
    struct tail tail;
    LOCAL_GTIDS(held) = gtid_set_new(flavour);
    LOCAL_BUF(text, 4096);
    history_begin_file(h, wall, true);
    uint64_t end = history_newest(h)->bytes.len;
    for (const char *c = script; *c; c++) {
        if (*c == '/' || *c == '!') {
            history_begin_file(h, wall, *c == '!');
        } else if (*c == '.') {
            history_stop(h, wall);
        } else if (*c == '~') {
            history_newest(h)->bytes.len -= 40;
        } else if (*c == '0') { /* zeros over the last checksum */
            struct buf *bytes = &history_newest(h)->bytes;
            memset(bytes->data + bytes->len - EVENT_CRC_SIZE, 0, EVENT_CRC_SIZE);
        } else {
            size_t i = history_txn(h,
                                   *c == 'd'   ? HISTORY_DDL
                                   : *c == 'm' ? HISTORY_COMMIT
                                               : HISTORY_ROWS,
                                   100, wall, true);
            UNIT_INT(*c == 'H' ? gtid_set_add(held, &h->txns[i].gtid) : 0, 0);
        }
    }
    tail_init(&tail, held);
    int rv = 0;
    for (size_t i = 0; !rv && i < h->n_files; i++) {
        rv = tail_read_file(&tail, h->files[i]->bytes.data, h->files[i]->bytes.len,
                            i ? EVENT_MAGIC_SIZE : end, &em);
    }
    if (rv || tail_end(&tail, &em)) {
        buf_str(&text, em.text);
    } else if (tail.found) {
        const struct history_txn *first = &h->txns[h->n_txns - tail.transactions];
        UNIT_TRUE(tail.file == first->file && tail.offset == first->start);
        tail_print_gtids(&tail, &text);
    } else {
        buf_str(&text, "nothing");
    }
    UNIT_STR(strstr(buf_cstr(&text), wanted) ? wanted : buf_cstr(&text), wanted);
    tail_free(&tail);
    history_free(h);
}

static void only_what_is_rolled_back_is_cut(void)
{
    for (enum flavour f = FLAVOUR_MYSQL; f <= FLAVOUR_MARIADB; f++) {
        tail_is(f, "H.!", "nothing");
        tail_is(f, "/r~", f == FLAVOUR_MYSQL ? ":1" : "0-1-1..1");
        tail_is(f, "r0", f == FLAVOUR_MYSQL ? ":1" : "0-1-1..1");
        tail_is(f, "r0.", "shut down in order");
        tail_is(f, "H0", "that the cluster holds is damaged");
        tail_is(f, "H0r!", "not the last one");
        tail_is(f, "m", "without transactions");
        tail_is(f, "d", "not roll");
        tail_is(f, "r.", "shut down in order");
        tail_is(f, "r!", "started since its crash");
        tail_is(f, "!r", "has been used since");
    }
    tail_is(FLAVOUR_MARIADB, "Hr/rr", "0-1-2..4");
    tail_is(FLAVOUR_MYSQL, "r/", "begun a new binlog file");
    tail_is(FLAVOUR_MYSQL, "rH", "comes after one that it lacks");
}

/* With an incomplete list of sessions, a commit that has returned to its client could be cut. */
static void a_tail_of_too_many_sessions_is_refused(void)
{
    LOCAL_GTIDS(held) = gtid_set_new(FLAVOUR_MYSQL);
    struct errmsg em = {""};
    struct tail tail;
    tail_init(&tail, held);
    UNIT_INT(tail_end(&tail, &em), 0);
    while (!tail.sessions.err) {
        buf_u32(&tail.sessions, 7);
    }
    UNIT_INT(tail_end(&tail, &em), E_TOOBIG);
    tail_free(&tail);
}

static void cut_gtids_are_recognized(void)
{
    for (uint64_t gno = 90; gno <= 95; gno++) {
        LOCAL_GTIDS(has) = gtid_set_new(FLAVOUR_MARIADB);
        UNIT_INT(
            gtid_set_add(has, &(struct gtid){.flavour = FLAVOUR_MARIADB, .server = 1, .gno = gno}),
            0);
        LOCAL_GTIDS(found) = gtid_find_cut("0-2-90..95,0-1-91..94,1-1-90..95", has);
        UNIT_INT(found != nullptr, gno >= 91 && gno <= 94);
    }
}

UNIT_MAIN("failover", UNIT_TEST(a_master_that_is_gone_is_replaced_after_four_seconds),
          UNIT_TEST(errors_and_unknown_names_cause_no_failover),
          UNIT_TEST(a_master_that_one_node_reaches_is_not_replaced),
          UNIT_TEST(a_new_leader_goes_on_counting),
          UNIT_TEST(a_new_leader_does_not_count_what_the_old_one_has_heard),
          UNIT_TEST(a_master_that_could_commit_alone_is_not_replaced),
          UNIT_TEST(a_source_with_the_gate_is_replaced_as_soon_as_its_process_ends),
          UNIT_TEST(a_crashed_source_is_replaced_first_or_waited_for),
          UNIT_TEST(a_silent_guard_or_a_crash_loop_ends_the_wait),
          UNIT_TEST(a_check_of_an_earlier_start_is_refused),
          UNIT_TEST(stored_conditions_decide_whether_a_failover_is_ready),
          UNIT_TEST(a_source_that_dies_during_a_switchover_is_replaced),
          UNIT_TEST(a_rejoin_without_progress_backs_off_unless_its_server_is_down),
          UNIT_TEST(only_one_runner_takes_the_steps_in_their_order),
          UNIT_TEST(the_old_master_is_not_asked_for_a_dump),
          UNIT_TEST(a_stale_node_does_not_answer),
          UNIT_TEST(the_record_of_another_cluster_allows_no_rewind),
          UNIT_TEST(no_ack_goes_beyond_what_is_committed),
          UNIT_TEST(only_what_is_rolled_back_is_cut),
          UNIT_TEST(a_tail_of_too_many_sessions_is_refused), UNIT_TEST(cut_gtids_are_recognized))
