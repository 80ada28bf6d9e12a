/* test_peers: connections between members. One side is real, the other one is played by the test.
 *
 * - A connection that breaks is opened again at once. If nobody answers, the pauses between the
 *   attempts grow.
 * - A connection is closed when the other side is silent.
 * - A connection is closed, with a reason, when something comes that is not a valid message. */
#include "tests/unit/unit.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/peers/peers.h"
#include "tests/sim/puppet_sim.h"

#include <stdio.h>
#include <string.h>

constexpr int FRAME_MOST = MESSAGE_HEAD + MESSAGE_MAX;

/* The real side is node 1, on host a, port 1. The puppet is node 2, on host b. */
struct side {
    struct env *env;
    struct peers *peers;
    struct env_timer timer; /* sends a report every second */
    unsigned welcomed, refused, gone, messages;
    struct message_refusal refusal;
    char reason[200]; /* the reason for refusing a hello; "": it is admitted */
    struct sim_process *process;
};

static struct sim *sim;
static struct sim_host *host_a, *host_b;
static struct side side;
static struct puppet *puppet;
static unsigned failures;

/* ---- the real side ---- */

static void fill_hello(void *, uint64_t to, struct message_hello *hello)
{
    hello->level = MESSAGE_LEVEL;
    hello->from = hello->incarnation = 1;
    hello->to = to;
}

static bool admit(void *owner, const struct message_hello *, struct message_refusal *why)
{
    struct side *s = owner;
    snprintf(why->text, sizeof why->text, "%s", s->reason);
    return !s->reason[0];
}

static bool welcomed(void *owner, uint64_t id, const struct message_hello *hello,
                     struct message_refusal *why)
{
    struct side *s = owner;
    UNIT_UINT(id, 2);
    UNIT_UINT(hello->from, 2);
    snprintf(why->text, sizeof why->text, "%s", s->reason);
    return !s->reason[0];
}

static void up(void *owner, uint64_t id)
{
    struct side *s = owner;
    UNIT_UINT(id, 2);
    s->welcomed++;
}

static void refused(void *owner, uint64_t, const struct message_refusal *why)
{
    struct side *s = owner;
    s->refused++;
    s->refusal = *why;
}

static void message(void *owner, uint64_t id, enum message_kind, struct cur *)
{
    struct side *s = owner;
    UNIT_UINT(id, 2);
    s->messages++;
}

static void gone(void *owner, uint64_t)
{
    struct side *s = owner;
    s->gone++;
}

static const struct peers_handler handler = {.hello = fill_hello,
                                             .admit = admit,
                                             .welcomed = welcomed,
                                             .up = up,
                                             .refused = refused,
                                             .message = message,
                                             .gone = gone};

static void frame(struct buf *b, enum message_kind kind, size_t n)
{
    buf_init(b, FRAME_MOST);
    message_begin(b, kind);
    buf_zero(b, n);
    message_end(b, 0);
}

static void report(struct env_timer *timer)
{
    struct side *s = CONTAINER_OF(timer, struct side, timer);
    struct buf b;
    env_timer_start(timer, SECONDS(1));
    frame(&b, MESSAGE_REPORT, 10);
    (void)peers_send(s->peers, 2, &b);
    buf_free(&b);
}

static void start(struct sim_process *process, struct env *env, void *arg)
{
    struct side *s = arg;
    struct peers_tls tls = {nullptr, nullptr};
    struct env_addr addr;
    struct errmsg em;
    *s = (struct side){.env = env, .process = process};
    UNIT_INT(env_addr_parse("0.0.0.0:1", 0, &addr, &em), 0);
    UNIT_INT(peers_open(env, &addr, &tls, &handler, s, &s->peers, &em), 0);
    env_timer_open(env, &s->timer, report);
    env_timer_start(&s->timer, SECONDS(1));
    peers_set(s->peers, 2, "b:1");
}

static void peers_closed(void *arg)
{
    sim_exit(((struct side *)arg)->process);
}

static void stop(struct sim_process *, void *arg)
{
    struct side *s = arg;
    env_timer_close(&s->timer);
    peers_close(s->peers, peers_closed, s);
}

static const struct sim_program program = {start, stop, nullptr};

/* ---- the world ---- */

static void failed(void *, const char *text)
{
    printf("# %s\n", text);
    failures++;
}

static void begin(enum puppet_manner manner, bool there)
{
    sim = sim_new(unit_seed());
    sim_on_failure(sim, failed, nullptr);
    failures = 0;
    host_a = sim_host_new(sim, "a");
    host_b = sim_host_new(sim, "b");
    puppet = puppet_new(host_b, 2);
    puppet->manner = manner;
    if (there) {
        puppet_start(puppet);
        sim_run(sim, MILLISECONDS(1));
    }
    sim_start(host_a, &program, &side);
}

static void end(void)
{
    sim_free(sim);
    puppet_free(puppet);
    UNIT_UINT(failures, 0);
}

/* What the real side has to do next, on its own env. */
static struct {
    struct env_msg msg;
    enum { SEND, SET, REMOVE } what;
    uint64_t id;
    struct buf b;
    const char *address;
    bool sent;
} act;

static void run_act(struct env_msg *)
{
    if (act.what == SEND) {
        act.sent = peers_send(side.peers, act.id, &act.b);
    } else if (act.what == SET) {
        peers_set(side.peers, act.id, act.address);
    } else {
        peers_remove(side.peers, act.id);
    }
}

static void do_act(void)
{
    act.msg.run = run_act;
    env_post(side.env, &act.msg);
    sim_run(sim, MILLISECONDS(1));
}

static bool send_frame(uint64_t id, enum message_kind kind, size_t n)
{
    act.what = SEND;
    act.id = id;
    frame(&act.b, kind, n);
    do_act();
    buf_free(&act.b);
    return act.sent;
}

static void set_address(const char *address)
{
    act.what = SET;
    act.id = 2;
    act.address = address;
    do_act();
}

static bool is_up(void)
{
    return peers_up(side.peers, 2);
}

/* Opens a connection from the puppet to the real side, which must admit it. */
static struct puppet_conn *visit(void)
{
    struct message_hello hello = {.level = MESSAGE_LEVEL, .from = 2, .to = 1, .incarnation = 1};
    struct puppet_conn *c = puppet_hello(puppet, "a:1", &hello);
    sim_run(sim, MILLISECONDS(10));
    UNIT_UINT(c->frames[MESSAGE_WELCOME], 1);
    return c;
}

/* ---- tests ---- */

static void it_connects_and_speaks(void)
{
    struct buf b;
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(is_up());
    UNIT_UINT(side.welcomed, 1);
    UNIT_STR(peers_trouble(side.peers, 2), "");
    UNIT_TRUE(send_frame(2, MESSAGE_APPEND, 1000));
    UNIT_TRUE(!send_frame(3, MESSAGE_APPEND, 1000)); /* there is no such peer */
    sim_run(sim, MILLISECONDS(20));
    UNIT_UINT(puppet_newest(puppet)->frames[MESSAGE_APPEND], 1);
    UNIT_UINT(puppet_newest(puppet)->hello.from, 1);
    UNIT_UINT(puppet_newest(puppet)->hello.to, 2);
    struct puppet_conn *c = visit();
    frame(&b, MESSAGE_VOTE, 5);
    puppet_say(c, &b);
    sim_run(sim, MILLISECONDS(20));
    UNIT_UINT(side.messages, 1);
    UNIT_TRUE(!c->closed);
    end();
}

/* After a reset, the node that answers is not the expected one, or has lost its data. Nothing may
 * be sent to it. */
static void an_answer_can_be_the_wrong_one(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    snprintf(side.reason, sizeof side.reason, "not the one");
    sim_reset(sim, host_a, host_b);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(!is_up());
    UNIT_UINT(side.welcomed, 1);
    UNIT_STR(peers_trouble(side.peers, 2), "not the one");
    UNIT_TRUE(!send_frame(2, MESSAGE_APPEND, 1000));
    end();
}

static void after_a_reset_it_connects_at_once(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    for (unsigned i = 1; i <= 5; i++) {
        UNIT_TRUE(is_up());
        sim_reset(sim, host_a, host_b);
        sim_run(sim, MILLISECONDS(10));
        UNIT_UINT(puppet_taken(puppet), i + 1);
        UNIT_TRUE(is_up());
    }
    UNIT_UINT(side.gone, 0); /* the peer's process is still running */
    end();
}

static void who_hangs_up_is_called_less_and_less_often(void)
{
    begin(PUPPET_HANGS_UP, true);
    sim_run(sim, SECONDS(10));
    size_t n = puppet_taken(puppet);
    UNIT_TRUE(n >= 15 && n <= 60);
    UNIT_TRUE(time_le(time_sub(puppet->conns[1].at, puppet->conns[0].at), MILLISECONDS(25)));
    for (size_t i = n - 5; i + 1 < n; i++) {
        struct duration pause = time_sub(puppet->conns[i + 1].at, puppet->conns[i].at);
        UNIT_TRUE(time_ge(pause, MILLISECONDS(250)) && time_le(pause, MILLISECONDS(510)));
    }
    UNIT_TRUE(!is_up());
    UNIT_TRUE(peers_trouble(side.peers, 2)[0]);
    puppet->manner = PUPPET_WELCOMES;
    sim_run(sim, SECONDS(1));
    UNIT_TRUE(is_up());
    sim_reset(sim, host_a, host_b); /* the next attempt comes at once again */
    sim_run(sim, MILLISECONDS(10));
    UNIT_TRUE(is_up());
    end();
}

/* A peer that connects to us is alive, so the real side must connect to it without a further
 * pause. */
static void a_visit_ends_the_pause(void)
{
    begin(PUPPET_HANGS_UP, true);
    sim_run(sim, SECONDS(10));
    puppet->manner = PUPPET_WELCOMES;
    size_t n = puppet_taken(puppet);
    visit();
    UNIT_TRUE(puppet_taken(puppet) <= n + 1);
    UNIT_TRUE(is_up());
    end();
}

static void a_process_that_ended_is_told_of(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    visit();
    UNIT_UINT(side.gone, 0);
    sim_crash(host_b, SIM_KILL);
    sim_run(sim, MILLISECONDS(10));
    UNIT_TRUE(side.gone >= 1);
    UNIT_TRUE(!is_up());
    sim_run(sim, SECONDS(10));
    /* the owner is told again at each failed attempt to connect */
    UNIT_TRUE(side.gone >= 15 && side.gone <= 60);
    UNIT_TRUE(strstr(peers_trouble(side.peers, 2), "refused") != nullptr);
    end();
}

static void silence_breaks_a_connection_off(void)
{
    begin(PUPPET_IS_SILENT, true);
    sim_run(sim, MILLISECONDS(1200)); /* it must be admitted within a second */
    UNIT_TRUE(puppet->conns[0].closed);
    UNIT_TRUE(strstr(peers_trouble(side.peers, 2), "timed out, no answer") != nullptr);
    end();
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, SECONDS(10));
    UNIT_TRUE(is_up()); /* the peer answers the reports */
    UNIT_UINT(puppet_taken(puppet), 1);
    puppet->mute = true;
    sim_run(sim, MILLISECONDS(4500));
    UNIT_TRUE(puppet->conns[0].closed);
    UNIT_UINT(puppet_taken(puppet), 2); /* opened again at once */
    end();
    begin(PUPPET_WELCOMES, true); /* the puppet opens a connection and sends nothing on it */
    sim_run(sim, MILLISECONDS(20));
    struct puppet_conn *c = visit();
    sim_run(sim, SECONDS(5));
    UNIT_TRUE(!c->closed);
    sim_run(sim, SECONDS(2));
    UNIT_TRUE(c->closed);
    end();
}

static void what_is_no_message_ends_the_connection(void)
{
    struct buf b;
    begin(PUPPET_BABBLES, true);
    sim_run(sim, MILLISECONDS(50));
    UNIT_TRUE(!is_up());
    UNIT_TRUE(strstr(peers_trouble(side.peers, 2), "not Holdfast protocol") != nullptr);
    end();
    begin(PUPPET_REFUSES, true);
    sim_run(sim, MILLISECONDS(50));
    UNIT_TRUE(side.refused >= 1);
    UNIT_STR(side.refusal.text, "not today");
    UNIT_STR(peers_trouble(side.peers, 2), "it refused the connection: not today");
    end();
    begin(PUPPET_WELCOMES, true);
    puppet->id = 3; /* the node that answers is not the expected one */
    sim_run(sim, MILLISECONDS(50));
    UNIT_TRUE(!is_up());
    UNIT_TRUE(strstr(peers_trouble(side.peers, 2), "another member answers") != nullptr);
    end();
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    frame(&b, MESSAGE_APPEND, 5); /* on this connection only the real side may speak */
    puppet_say(puppet_newest(puppet), &b);
    sim_run(sim, MILLISECONDS(1));
    UNIT_TRUE(puppet->conns[0].closed);
    end();
}

static void what_is_no_message_ends_a_visit(void)
{
    struct buf b;
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    struct puppet_conn *c = visit();
    frame(&b, MESSAGE_VOTE, 100);
    b.data[MESSAGE_HEAD + 50] ^= 1; /* a bit changes on the way */
    puppet_say(c, &b);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(c->closed);
    UNIT_UINT(side.messages, 0);
    frame(&b, MESSAGE_VOTE, 5); /* the first message is not a hello */
    c = puppet_call(puppet, "a:1", &b);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(c->closed);
    UNIT_UINT(side.messages, 0);
    snprintf(side.reason, sizeof side.reason, "not you");
    struct message_hello hello = {.level = MESSAGE_LEVEL, .from = 2, .to = 1, .incarnation = 1};
    c = puppet_hello(puppet, "a:1", &hello);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(c->closed);
    UNIT_STR(c->refusal.text, "not you");
    side.reason[0] = 0;
    act.what = SET;
    act.id = hello.from = 3; /* a member, but with an invalid address */
    act.address = "b:no port";
    do_act();
    c = puppet_hello(puppet, "a:1", &hello);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(c->closed);
    UNIT_STR(c->refusal.text, "the cluster has an invalid address for node 3");
    UNIT_TRUE(is_up()); /* the connection to node 2 is not affected */
    end();
}

static void strangers_are_few_and_do_not_stay(void)
{
    constexpr int MANY = 50;
    constexpr int MOST = 32;
    struct puppet_conn *c[MANY];
    unsigned open = 0;
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    for (size_t i = 0; i < MANY; i++) {
        struct buf b;
        buf_init(&b, 1);
        c[i] = puppet_call(puppet, "a:1", &b);
        sim_run(sim, MILLISECONDS(2));
    }
    sim_run(sim, MILLISECONDS(100));
    for (size_t i = 0; i < MANY; i++) {
        open += !c[i]->closed;
    }
    UNIT_UINT(open, MOST);
    UNIT_TRUE(c[0]->closed && !c[MANY - 1]->closed); /* the oldest ones were closed */
    visit();                                         /* a member is admitted all the same */
    sim_run(sim, SECONDS(6));
    for (size_t i = 0; i < MANY; i++) {
        UNIT_TRUE(c[i]->closed);
    }
    visit();
    end();
}

static void a_flood_pushes_out_only_its_own_connections(void)
{
    struct puppet_conn *flood[100];
    LOCAL_BUF(nothing, 1);
    begin(PUPPET_WELCOMES, true);
    struct puppet *newcomer = puppet_new(sim_host_new(sim, "c"), 3),
                  *attacker = puppet_new(sim_host_new(sim, "d"), 4);
    puppet_start(newcomer);
    puppet_start(attacker);
    sim_run(sim, MILLISECONDS(20));
    struct puppet_conn *slow = puppet_call(newcomer, "a:1", &nothing);
    for (size_t i = 0; i < sizeof flood / sizeof *flood; i++) {
        sim_run(sim, MILLISECONDS(2));
        flood[i] = puppet_call(attacker, "a:1", &nothing);
    }
    sim_run(sim, MILLISECONDS(100));
    UNIT_TRUE(flood[0]->closed && !slow->closed);
    end();
    puppet_free(newcomer);
    puppet_free(attacker);
}

/* The peer knows best which of its connections still works. */
static void a_newer_visit_replaces_the_older(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    struct puppet_conn *first = visit(), *second = visit();
    UNIT_TRUE(first->closed);
    UNIT_TRUE(!second->closed);
    end();
}

static void what_was_written_and_not_taken_is_known(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    UNIT_UINT(peers_pending(side.peers, 2), 0);
    /* there is no connection, so nothing may be sent */
    UNIT_UINT(peers_pending(side.peers, 3), PEERS_PENDING_MAX);
    sim_cut(sim, host_a, host_b);
    for (unsigned i = 0; i < 8; i++) {
        UNIT_TRUE(send_frame(2, MESSAGE_APPEND, 1 << 20));
    }
    UNIT_TRUE(peers_pending(side.peers, 2) >= PEERS_PENDING_MAX);
    sim_heal_all(sim);
    sim_run(sim, SECONDS(1));
    UNIT_UINT(peers_pending(side.peers, 2), 0);
    UNIT_UINT(puppet_newest(puppet)->frames[MESSAGE_APPEND], 8);
    end();
}

static void another_address_is_called(void)
{
    begin(PUPPET_WELCOMES, true);
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(is_up());
    set_address("b:1"); /* the same address: nothing happens */
    sim_run(sim, MILLISECONDS(20));
    UNIT_UINT(puppet_taken(puppet), 1);
    set_address("b:2");
    UNIT_TRUE(!is_up());
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(puppet->conns[0].closed);
    UNIT_TRUE(!is_up());
    set_address("b:1");
    sim_run(sim, MILLISECONDS(20));
    UNIT_TRUE(is_up());
    act.what = REMOVE;
    do_act();
    sim_run(sim, MILLISECONDS(20));
    UNIT_STR(peers_trouble(side.peers, 2), "no member");
    UNIT_TRUE(puppet_newest(puppet)->closed);
    end();
}

UNIT_MAIN("peers", UNIT_TEST(it_connects_and_speaks), UNIT_TEST(an_answer_can_be_the_wrong_one),
          UNIT_TEST(after_a_reset_it_connects_at_once),
          UNIT_TEST(who_hangs_up_is_called_less_and_less_often), UNIT_TEST(a_visit_ends_the_pause),
          UNIT_TEST(a_process_that_ended_is_told_of), UNIT_TEST(silence_breaks_a_connection_off),
          UNIT_TEST(what_is_no_message_ends_the_connection),
          UNIT_TEST(what_is_no_message_ends_a_visit), UNIT_TEST(strangers_are_few_and_do_not_stay),
          UNIT_TEST(a_flood_pushes_out_only_its_own_connections),
          UNIT_TEST(a_newer_visit_replaces_the_older),
          UNIT_TEST(what_was_written_and_not_taken_is_known), UNIT_TEST(another_address_is_called))
