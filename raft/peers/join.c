/* join.c: lets an empty node ask an existing cluster to admit it.
 *
 * Happy path of an attempt: connect, TLS if it is configured, send the question, get the answer,
 * close. The timer then passes the answer on to the owner. Failure: the reason is logged when it is
 * new, and again every minute. After a pause, the next address is asked. */
#include "raft/peers/join.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

constexpr struct duration ATTEMPT_TIME = SECONDS(2); /* time limit for one attempt */
/* min time before the same reason for a failed attempt is logged again */
constexpr struct duration LOG_TIME = SECONDS(60);
constexpr int INPUT_MAX = 64 << 10;
constexpr int WIRE_MAX = 1 << 20;

struct join {
    struct join_options options; /* a copy; the texts of its addresses are in `addresses` below */
    char addresses[JOIN_ADDRESSES_MAX][MESSAGE_ADDRESS_SIZE];
    size_t n, next;
    join_answered *answered;
    void *owner;
    struct env_timer timer; /* ends an attempt, or begins the next one */
    struct env_addr addr;
    struct env_stream *stream; /* connection of the current attempt */
    struct tls *tls;
    struct buf input, wire;
    bool over; /* the attempt has ended: the timer cleans up */
    bool has_answer, another_knows;
    struct message_join_answer answer;
    struct { /* for each address: checksum of the last reason, and when it was logged */
        uint32_t sum;
        struct instant at;
    } said[JOIN_ADDRESSES_MAX];
};

static void join_log_reason(struct join *j, const char *what)
{
    struct instant now = env_now(j->options.loop);
    uint32_t sum = crc32c_of(0, what, strlen(what));
    if (j->said[j->next].sum != sum || time_gt(time_diff(now, j->said[j->next].at), LOG_TIME)) {
        j->said[j->next].sum = sum;
        j->said[j->next].at = now;
        env_log(j->options.loop, ENV_INFO, "join: %s: %s", j->addresses[j->next], what);
    }
}

static void join_end_attempt(struct join *j, struct duration pause)
{
    if (!j->over) {
        j->over = true;
        env_timer_start(&j->timer, pause);
    }
}

static void join_fail_attempt(struct join *j, const char *why)
{
    if (!j->over) {
        join_log_reason(j, why);
        join_end_attempt(j, j->options.pause);
    }
}

/* ---- the attempt ---- */

static void join_send_wire(struct join *j)
{
    if (j->wire.len) {
        env_stream_write(j->stream, &j->wire);
    }
}

static void join_send_question(struct join *j)
{
    struct errmsg em;
    int rv = 0;
    LOCAL_BUF(b, INPUT_MAX);
    message_join_put(&b, &j->options.request);
    if (j->tls) {
        rv = tls_write(j->tls, b.data, b.len, &j->wire, &em);
        join_send_wire(j);
    } else {
        env_stream_write(j->stream, &b);
    }
    if (rv) {
        join_fail_attempt(j, em.text);
    }
}

bool join_add_address(char (*list)[MESSAGE_ADDRESS_SIZE], size_t *n, size_t max,
                      const char *address)
{
    for (size_t i = 0; i < *n; i++) {
        if (!strcmp(list[i], address)) {
            return false;
        }
    }
    if (*n == max) {
        return false;
    }
    snprintf(list[(*n)++], MESSAGE_ADDRESS_SIZE, "%s", address);
    return true;
}

void join_also(struct join *j, const char *address)
{
    (void)join_add_address(j->addresses, &j->n, JOIN_ADDRESSES_MAX, address);
}

/* Learns the members' addresses from the answer, and asks the leader next. False: the leader has
 * just been asked, or its address is unknown. */
static bool join_learn_members(struct join *j)
{
    size_t asked = j->next;
    bool another = false;
    for (size_t i = 0; i < j->answer.n; i++) {
        join_also(j, j->answer.members[i].address);
    }
    for (size_t i = 0; i < j->answer.n; i++) {
        for (size_t k = 0; j->answer.members[i].id == j->answer.leader && k < j->n; k++) {
            if (!strcmp(j->addresses[k], j->answer.members[i].address)) {
                j->next = (k + j->n - 1) % j->n;
                another = k != asked;
            }
        }
    }
    return another;
}

static void join_take_answer(struct join *j)
{
    enum message_kind kind;
    struct cur body;
    struct errmsg em;
    size_t used;
    int rv = message_next(j->input.data, j->input.len, &kind, &body, &used, &em);
    if (rv < 0) {
        join_fail_attempt(j, em.text);
    } else if (rv == 0) {
        return;
    } else if (kind != MESSAGE_JOIN_ANSWER || message_join_answer_get(&body, &j->answer)) {
        join_fail_attempt(j, "unexpected answer; is that the members' port of a Holdfast node?");
    } else {
        j->has_answer = true;
        if (j->answer.text[0]) {
            join_log_reason(j, j->answer.text);
        }
        j->another_knows = join_learn_members(j) && j->answer.verdict == JOIN_WAIT;
        join_end_attempt(j, DURATION_ZERO);
    }
}

static void join_on_readable(void *owner, const uint8_t *data, size_t n)
{
    struct join *j = owner;
    struct errmsg em;
    int rv = 0;
    if (j->over) {
        return;
    }
    if (j->tls) {
        bool was_ready = tls_ready(j->tls);
        rv = tls_feed(j->tls, data, n, &j->input, &j->wire, &em);
        join_send_wire(j);
        if (!rv && !was_ready && tls_ready(j->tls)) {
            join_send_question(j);
        }
    } else {
        buf_bytes(&j->input, data, n);
        rv = j->input.err ? err_set(&em, j->input.err, "the answer is too long") : 0;
    }
    if (rv) {
        join_fail_attempt(j, em.text);
    } else {
        join_take_answer(j);
    }
}

static void join_on_closed(void *owner, int, const char *why)
{
    join_fail_attempt(owner, why);
}

static void join_on_connected(void *owner)
{
    struct join *j = owner;
    struct errmsg em;
    if (j->over) {
        return;
    }
    if (!j->options.tls) {
        join_send_question(j);
        return;
    }
    j->tls = tls_client_new(j->options.tls, j->addr.host, &em);
    int rv = j->tls ? tls_feed(j->tls, nullptr, 0, &j->input, &j->wire, &em) : E_TLS;
    if (rv) {
        join_fail_attempt(j, em.text);
    } else {
        join_send_wire(j);
    }
}

static const struct env_stream_handler stream_handler = {.name = "a member that is asked",
                                                         .connected = join_on_connected,
                                                         .readable = join_on_readable,
                                                         .closed = join_on_closed};

static void join_clean_up(struct join *j)
{
    if (j->stream) {
        env_stream_close(j->stream);
        j->stream = nullptr;
    }
    tls_free(j->tls);
    j->tls = nullptr;
    buf_reset(&j->input);
    buf_reset(&j->wire);
}

static void join_begin_attempt(struct join *j)
{
    struct errmsg em;
    j->over = false;
    j->next = (j->next + 1) % j->n;
    env_timer_start(&j->timer, ATTEMPT_TIME);
    int rv = env_addr_parse(j->addresses[j->next], 0, &j->addr, &em);
    rv = rv ? rv : env_connect(j->options.loop, &j->addr, &stream_handler, j, &j->stream);
    if (rv) {
        join_fail_attempt(j, "cannot open a connection");
    }
}

static void join_on_timer(struct env_timer *timer)
{
    struct join *j = CONTAINER_OF(timer, struct join, timer);
    if (!j->over) {
        join_fail_attempt(j, "timed out, no answer");
        return;
    }
    join_clean_up(j);
    if (j->has_answer) {
        j->has_answer = false;
        struct message_join_answer answer = j->answer;
        env_timer_start(&j->timer, j->another_knows ? DURATION_ZERO : j->options.pause);
        j->answered(j->owner, &answer);
        return;
    }
    join_begin_attempt(j);
}

/* ---- what the owner calls ---- */

struct join *join_open(const struct join_options *o, join_answered *answered, void *owner)
{
    struct join *j = MEM_NEW(struct join, .options = *o, .answered = answered, .owner = owner,
                             .input.max = INPUT_MAX, .wire.max = WIRE_MAX, .over = true);
    CHECK(o->n && o->n <= JOIN_ADDRESSES_MAX);
    for (size_t i = 0; i < o->n; i++) {
        join_also(j, o->addresses[i]);
    }
    j->next = j->n - 1;
    env_timer_open(o->loop, &j->timer, join_on_timer);
    j->options.tls = o->tls ? tls_ctx_ref(o->tls) : nullptr;
    env_timer_start(&j->timer, DURATION_ZERO);
    return j;
}

void join_close(struct join *j)
{
    if (!j) {
        return;
    }
    env_timer_close(&j->timer);
    join_clean_up(j);
    tls_ctx_free(j->options.tls);
    buf_free(&j->input);
    buf_free(&j->wire);
    mem_free(j);
}
