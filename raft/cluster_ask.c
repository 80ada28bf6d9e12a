/* cluster_ask.c: questions that this node asks the leader or a specific member, and its answers to
 * the questions of others.
 *
 * Happy path: a question is sent as soon as its receiver is known and reachable. It completes when
 * the answer arrives. Failure: the question ends with an unknown outcome if the connection to the
 * receiver breaks or no answer arrives in time. */
#include "raft/cluster_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

constexpr struct duration ASK_TIME = SECONDS(60); /* time limit for the leader's answer */
/* time limit for the answer to a question for one specific member */
constexpr struct duration ASK_NODE_TIME = SECONDS(2);
/* a question waits at most this long until its receiver is known and reachable */
constexpr struct duration LEADER_WAIT = SECONDS(3);
/* time between two checks of the open questions */
constexpr struct duration ASK_LOOK_TIME = MILLISECONDS(20);
constexpr int FRAME_MAX = MESSAGE_HEAD + MESSAGE_MAX;
constexpr int ASK_MAX = 4 << 20; /* maximum bytes of a question or an answer */

struct question {
    struct question *next;
    uint64_t ticket;
    uint64_t node;   /* id of the member to ask; 0: ask whichever node leads */
    uint64_t leader; /* the node to which the question was sent; 0: not sent yet */
    struct instant began, until;
    struct buf frame; /* the whole message; it is sent again if the asked node does not lead */
    void (*done)(void *arg, int status, struct cur *answer);
    void *arg;
};

struct questions {
    struct cluster *cluster;
    struct question *open;
    uint64_t ticket;        /* number of the newest question; its answer repeats the number */
    struct env_timer timer; /* fires when the open questions are to be sent or timed out */
};

static void question_finish(struct cluster *c, struct question *q, int status, struct cur *answer)
{
    MEM_UNLINK(c->questions->open, q);
    q->done(q->arg, status, answer);
    if (q->frame.data) {
        explicit_bzero(q->frame.data, q->frame.len); /* it may hold a password */
    }
    buf_free(&q->frame);
    mem_free(q);
}

/* Sends the question if its receiver is known and reachable. */
static void question_send(struct cluster *c, struct question *q)
{
    uint64_t leader = q->node ? q->node : cluster_leader(c);
    if (!leader || leader == c->id || !peers_up(c->peers, leader)) {
        return;
    }
    LOCAL_BUF(copy, FRAME_MAX);
    buf_bytes(&copy, q->frame.data, q->frame.len);
    if (net_send_frame(c, leader, &copy)) {
        q->leader = leader;
        q->until = env_after(c->loop, q->node ? ASK_NODE_TIME : ASK_TIME);
    }
}

/* The error with which the question ends now; 0: go on waiting. */
[[nodiscard]] static int question_status(const struct cluster *c, const struct question *q)
{
    bool over = time_ge(env_now(c->loop), q->until);
    if (q->frame.err) {
        return E_TOOBIG;
    }
    if (q->node) {
        return over ? E_TIMEOUT : !peers_up(c->peers, q->node) ? E_RESET : 0;
    }
    if (!q->leader) {
        return c->leading ? E_AGAIN : over ? E_NOTLEADER : 0;
    }
    return over                                                               ? E_TIMEOUT
           : q->leader != cluster_leader(c) || !peers_up(c->peers, q->leader) ? E_RESET
                                                                              : 0;
}

/* Sends the questions that wait for a receiver, and ends overdue ones. */
static void cluster_ask_look(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct questions, timer)->cluster;
    for (struct question *q = c->questions->open, *next; q; q = next) {
        next = q->next;
        if (!q->leader && time_lt(env_now(c->loop), q->until)) {
            question_send(c, q);
        }
        int status = question_status(c, q);
        if (status) {
            question_finish(c, q, status, nullptr);
        }
    }
    if (c->questions->open) {
        env_timer_start(timer, ASK_LOOK_TIME);
    }
}

void cluster_ask(struct cluster *c, uint64_t node, struct buf *body,
                 void (*done)(void *arg, int status, struct cur *answer), void *arg)
{
    struct question *q =
        MEM_NEW(struct question, .next = c->questions->open, .ticket = ++c->questions->ticket,
                .node = node, .began = env_now(c->loop), .until = env_after(c->loop, LEADER_WAIT),
                .frame.max = ASK_MAX, .done = done, .arg = arg);
    message_begin(&q->frame, node ? MESSAGE_ASK_NODE : MESSAGE_ASK);
    buf_u64(&q->frame, q->ticket);
    buf_bytes(&q->frame, body->data, body->len);
    q->frame.err = q->frame.err ? q->frame.err : body->err;
    message_end(&q->frame, 0);
    c->questions->open = q;
    env_timer_start(&c->questions->timer, DURATION_ZERO);
}

void cluster_answer(struct cluster *c, uint64_t to, uint64_t ticket, const struct buf *body)
{
    LOCAL_BUF(b, FRAME_MAX);
    message_begin(&b, MESSAGE_ANSWER);
    buf_u64(&b, ticket);
    buf_u8(&b, body != nullptr);
    if (body && !body->err && body->len <= ASK_MAX) {
        /* Otherwise (the answer could not be built, or is too long) an empty answer is sent. The
         * asker cannot read that, and reports it as an error. */
        buf_bytes(&b, body->data, body->len);
    }
    message_end(&b, 0);
    if (!c->closing) {
        (void)net_send_frame(c, to, &b); /* the asker has a timeout */
    }
}

void cluster_take_answer(struct cluster *c, uint64_t from, struct cur *body)
{
    uint64_t ticket = cur_u64(body);
    bool leads = cur_u8(body);
    for (struct question *q = c->questions->open; q && cur_ok(body); q = q->next) {
        if (q->ticket != ticket || q->leader != from) {
            continue;
        }
        if (leads) {
            question_finish(c, q, 0, body);
        } else {
            /* that node does not lead and has done nothing: send the question again, to it or to
             * another one */
            q->leader = 0;
            q->until = time_add(q->began, LEADER_WAIT);
        }
        return;
    }
}

void cluster_take_question(struct cluster *c, uint64_t from, bool for_leader, struct cur *body)
{
    uint64_t ticket = cur_u64(body);
    if (!cur_ok(body)) {
        return;
    }
    if ((c->leading || !for_leader) && c->handler->asked) {
        c->handler->asked(c->owner, from, ticket, body);
    } else {
        cluster_answer(c, from, ticket, nullptr);
    }
}

void cluster_ask_open(struct cluster *c)
{
    c->questions = MEM_NEW(struct questions, .cluster = c);
    env_timer_open(c->loop, &c->questions->timer, cluster_ask_look);
}

void cluster_ask_close(struct cluster *c)
{
    while (c->questions->open) {
        question_finish(c, c->questions->open, E_CANCELED, nullptr);
    }
    env_timer_close(&c->questions->timer);
}
