/* test_serve_need.c: which binlog files must stay because replicas of this node need them
 * (node/retention/retention.h): replicas that read, those that have left, and those whose
 * place is not known. The replicated state has three files. Each test puts some of them into the
 * store. */
#include "tests/unit/node/serve/serve_fixture.h"

#include "node/retention/retention.h"
#include "raft/cluster_impl.h"
#include "raft/state/settings.h"
#include "storage/filelist.h"

/* UP_TIME: seconds since the node was started. After a minute it no longer waits for replicas that
 * have not come back. */
constexpr int FILES = 3;
constexpr struct duration UP_TIME = SECONDS(61);

static const char *const NAMES[FILES] = {"mysql-bin.000001", "mysql-bin.000002",
                                         "mysql-bin.000003"};

static uint64_t set_at;

static void set(enum setting_id id, const char *value)
{
    struct state_effect effect;
    struct buf entry;
    buf_init(&entry, 4096);
    entry_put_setting(&entry, SETTINGS_TABLE[id].name, value);
    UNIT_INT(state_apply(node.control.cluster->state, ++set_at, entry.data, entry.len, &effect), 0);
    UNIT_INT(effect.status, 0);
    buf_free(&entry);
}

/* Makes a cluster with three files. The first `in_store` of them are in the store.
 *
 * replica_margin is set to 0. Otherwise a replica also needs files before its place, because bytes
 * that were sent just now may be lost. */
static void need_begin(size_t in_store)
{
    node_begin(FLAVOUR_MYSQL);
    struct cluster *c = mem_new(sizeof *c);
    c->core = core_new();
    c->state = state_new();
    node.control.cluster = c;
    node.control.started_wall = time_sub(node.control.started_wall, UP_TIME);
    for (unsigned i = 0; i < FILES; i++) {
        load("mysql-9.7-all-events", i + 1);
        uint64_t size = i ? node.files[i - 1]->n : 0; /* of the file before */
        struct filelist *list = filelist_add(c->state->files, size, 0, 1, NAMES[i], nullptr);
        filelist_unref(c->state->files);
        c->state->files = list;
    }
    set_at = 0;
    set(SETTING_ID_replica_margin, "0");
    put_files(0, in_store);
    node_serve();
    WAIT_FOR(idle());
}

static void need_end(void)
{
    struct cluster *c = node.control.cluster;
    node_end();
    state_free(c->state);
    core_free(c->core);
    mem_free(c);
}

/* Returns the oldest file that is needed; "": none. */
static const char *need(void)
{
    static struct cluster_need n;
    purge_own_need(&node.control, &n);
    return n.era ? n.name : "";
}

static bool named(const char *text)
{
    struct cluster_need n;
    purge_own_need(&node.control, &n);
    return strstr(n.who, text) != nullptr;
}

static void look(void *arg, const struct serve_replica *replica)
{
    struct serve_replica *sought = arg;
    if (replica->connection_id == sought->connection_id) {
        *sought = *replica;
    }
}

/* Returns a client's dump as the loop knows it. since_wall is 0 if there is none, or if it has
 * ended. */
static struct serve_replica dump_of(const struct client *c)
{
    struct serve_replica replica = {.connection_id = c->id};
    serve_each_replica(node.serve, look, &replica);
    return replica;
}

static void register_as(struct client *c, uint32_t server_id)
{
    struct register_slave r = {.server_id = server_id, .host = "here", .port = 3306};
    result_reset(&c->result);
    command_put_register_slave(c->wire, &r);
    client_flush(c);
    WAIT_FOR(c->answered);
    UNIT_INT(c->answer, RESULT_DONE);
    c->answered = false;
}

/* Starts a dump from the beginning of a file. */
static void reads(struct client *c, uint32_t server_id, bool registered, const char *file)
{
    struct binlog_dump d = {.server_id = server_id, .pos = 4};
    (void)client_open(c);
    replica_variables(c);
    if (registered) {
        register_as(c, server_id);
    }
    snprintf(d.file, sizeof d.file, "%s", file);
    client_dump(c, &d);
}

/* The same, and waits until all of file `at` was sent. */
static void reads_all_of(struct client *c, uint32_t server_id, bool registered, size_t at)
{
    reads(c, server_id, registered, NAMES[at]);
    WAIT_FOR(dump_of(c).era && !strcmp(dump_of(c).file, NAMES[at]));
    WAIT_FOR(dump_of(c).position == node.files[at]->n);
}

static void leaves(struct client *c)
{
    uint32_t id = c->id;
    client_close(c);
    WAIT_FOR(!serve_has_session(node.serve, id));
}

/* A replica whose place is not known yet may need any file. A replica that waits for a file that
 * does not exist yet needs none. */
static void an_unknown_place_is_everywhere_and_a_future_one_nowhere(void)
{
    struct gtid_set *none = gtid_set_new(FLAVOUR_MYSQL);
    struct client by_gtid, by_position;
    need_begin(0);
    UNIT_STR(need(), "");
    reads(&by_position, 8, true, NAMES[1]);
    WAIT_FOR(dump_of(&by_position).waits);
    UNIT_STR(need(), "");
    (void)client_open(&by_gtid);
    replica_variables(&by_gtid);
    register_as(&by_gtid, 102);
    dump_gtid(&by_gtid, none, 0, "");
    WAIT_FOR(time_is_set(dump_of(&by_gtid).since_wall));
    UNIT_TRUE(!dump_of(&by_gtid).era && !dump_of(&by_gtid).waits);
    UNIT_STR(need(), NAMES[0]);
    UNIT_TRUE(named("server_id 102"));
    leaves(&by_gtid);
    UNIT_STR(need(), ""); /* its place was never known, so nothing is remembered */
    leaves(&by_position);
    UNIT_STR(need(), "");
    gtid_set_free(none);
    need_end();
}

/* A replica comes back. Until it is known where it reads now, the files that it needed before must
 * stay. */
static void one_that_came_back_needs_what_it_needed(void)
{
    struct client c, again;
    need_begin(2);
    reads_all_of(&c, 7, true, 1);
    UNIT_STR(need(), NAMES[1]);
    UNIT_TRUE(named("server_id 7 here") && !named("disconnected"));
    leaves(&c);
    UNIT_STR(need(), NAMES[1]);
    UNIT_TRUE(named("server_id 7 here (disconnected)"));
    reads(&again, 7, true, NAMES[2]);
    WAIT_FOR(dump_of(&again).waits);
    UNIT_STR(need(), NAMES[1]);
    UNIT_TRUE(named("(disconnected)"));
    put_files(2, 1);
    WAIT_FOR(dump_of(&again).era);
    UNIT_STR(need(), NAMES[2]);
    client_close(&again);
    need_end();
}

/* The same for a replica that connects again while its old dump still runs. */
static void one_that_was_replaced_needs_what_it_needed(void)
{
    struct client c, instead;
    need_begin(2);
    reads_all_of(&c, 7, true, 1);
    reads(&instead, 7, true, NAMES[2]);
    WAIT_FOR(c.closed && !serve_has_session(node.serve, c.id));
    WAIT_FOR(dump_of(&instead).waits);
    UNIT_STR(need(), NAMES[1]);
    UNIT_TRUE(named("server_id 7 here (disconnected)"));
    put_files(2, 1);
    WAIT_FOR(dump_of(&instead).era);
    UNIT_STR(need(), NAMES[2]);
    client_close(&c);
    client_close(&instead);
    need_end();
}

/* If another replica connects, the files for the one that has left must still stay. */
static void one_that_left_is_not_forgotten_for_another(void)
{
    struct client c, other;
    need_begin(2);
    reads_all_of(&c, 7, true, 1);
    leaves(&c);
    reads(&other, 8, true, NAMES[2]);
    WAIT_FOR(dump_of(&other).waits);
    put_files(2, 1);
    WAIT_FOR(dump_of(&other).era);
    UNIT_STR(need(), NAMES[1]);
    UNIT_TRUE(named("server_id 7 here (disconnected)"));
    set(SETTING_ID_replica_grace, "0"); /* do not wait for replicas that have left */
    UNIT_STR(need(), NAMES[2]);
    client_close(&other);
    need_end();
}

/* A client that has not registered as a replica is a program such as mysqlbinlog. When it leaves,
 * no file has to stay for it. */
static void one_that_did_not_register_is_not_waited_for(void)
{
    struct client c;
    need_begin(2);
    reads_all_of(&c, 7, false, 1);
    UNIT_STR(need(), NAMES[1]);
    leaves(&c);
    UNIT_STR(need(), "");
    need_end();
}

/* Bytes that were sent just now may be lost if the connection breaks. So the last replica_margin
 * bytes before the replica's position must stay. */
static void what_may_be_lost_on_its_way_stays(void)
{
    struct client c;
    need_begin(3);
    reads_all_of(&c, 7, true, 2);
    size_t newest = node.files[2]->n, both = newest + node.files[1]->n;
    const struct {
        size_t margin;
        const char *need;
    } margins[] = {{0, NAMES[2]},    {newest, NAMES[2]},   {newest + 1, NAMES[1]},
                   {both, NAMES[1]}, {both + 1, NAMES[0]}, {1 << 30, NAMES[0]}};
    for (size_t i = 0; i < sizeof margins / sizeof *margins; i++) {
        char text[32];
        snprintf(text, sizeof text, "%zu", margins[i].margin);
        set(SETTING_ID_replica_margin, text);
        UNIT_STR(need(), margins[i].need);
    }
    client_close(&c);
    need_end();
}

static bool alarm_changes(const struct purge_plan *plan, struct entry_alarm *e)
{
    struct state_effect effect;
    struct buf entry;
    if (!purge_alarm(&node.control, plan, e)) {
        return false;
    }
    buf_init(&entry, 4096);
    entry_put_alarm(&entry, e);
    UNIT_INT(state_apply(node.control.cluster->state, ++set_at, entry.data, entry.len, &effect), 0);
    buf_free(&entry);
    return true;
}

/* Two files are due for removal, but a replica has read no further than the first one. */
static void much_that_is_held_back_is_an_alarm(void)
{
    struct client c;
    struct purge_plan plan;
    struct entry_alarm e;
    need_begin(1);
    reads_all_of(&c, 7, true, 0);
    purge_plan(&node.control, 2, PURGE_USUAL, &plan);
    UNIT_UINT(plan.n, 0);
    UNIT_TRUE(!alarm_changes(&plan, &e)); /* it holds back only a few bytes */
    set(SETTING_ID_replica_holds_most, "1000");
    UNIT_TRUE(alarm_changes(&plan, &e) && e.verb == ALARM_BEGIN);
    UNIT_TRUE(strstr(e.alarm.source, " account repl server_id 7 here") &&
              strcmp(e.alarm.from, "mysql-bin.000003") == 0);
    UNIT_TRUE(!alarm_changes(&plan, &e));
    struct purge_plan restarted = {.wanted = 2};
    UNIT_TRUE(!alarm_changes(&restarted, &e));
    UNIT_TRUE(alarm_changes(&(struct purge_plan){.n = 0}, &e) && e.verb == ALARM_END &&
              time_is_set(e.alarm.until));
    set(SETTING_ID_replica_holds_most, "0");
    UNIT_TRUE(!alarm_changes(&plan, &e));
    set(SETTING_ID_replica_holds_most, "1000");
    /* now the files stay for replicas that may come back, and not because of this one */
    node.control.started_wall = env_wall(env);
    purge_plan(&node.control, 2, PURGE_USUAL, &plan);
    UNIT_TRUE(plan.n == 0 && !alarm_changes(&plan, &e));
    client_close(&c);
    need_end();
}

/* A node that was just started does not know which replicas will come back. So all files must
 * stay. */
static void a_node_that_was_just_started_needs_all(void)
{
    need_begin(0);
    UNIT_STR(need(), "");
    node.control.started_wall = env_wall(env);
    UNIT_STR(need(), NAMES[0]);
    struct cluster_need own;
    purge_own_need(&node.control, &own);
    UNIT_INT(own.cause, NEED_JUST_STARTED);
    set(SETTING_ID_replica_grace, "0"); /* do not wait for replicas */
    UNIT_STR(need(), "");
    need_end();
}

UNIT_MAIN("serve_need", UNIT_TEST(much_that_is_held_back_is_an_alarm),
          UNIT_TEST(an_unknown_place_is_everywhere_and_a_future_one_nowhere),
          UNIT_TEST(one_that_came_back_needs_what_it_needed),
          UNIT_TEST(one_that_was_replaced_needs_what_it_needed),
          UNIT_TEST(one_that_left_is_not_forgotten_for_another),
          UNIT_TEST(one_that_did_not_register_is_not_waited_for),
          UNIT_TEST(what_may_be_lost_on_its_way_stays),
          UNIT_TEST(a_node_that_was_just_started_needs_all))
