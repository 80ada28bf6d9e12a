/* admin_sim.c: a simulated operator: root at the local socket of a node.
 *
 * Happy path: connect, log in, run the statements one after the other.
 *
 * Failure modes: after an error or a lost connection, it tries again a little later. If the answer
 * to a statement was lost, the next attempt may get an error that says that the statement has been
 * carried out already. This counts as success. */
#include "tests/sim/admin_sim.h"

#include "protocol/wire/auth_client.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"

#include <stdio.h>
#include <string.h>

constexpr struct duration RETRY_TIME = MILLISECONDS(50); /* pause before the next attempt */
constexpr struct duration SILENCE = SECONDS(20);         /* wait this long for an answer */
constexpr int RESULT_MOST = 1 << 20;                     /* maximum size of an answer, bytes */
/* the errors "the source is already being followed", of both flavours */
constexpr int SOURCE_RUNS = 3021;
constexpr int SOURCE_RUNS_MARIADB = 1198;

struct admin_sim {
    const char *socket;
    const char *const *statements;
    struct sim_host *host;
    size_t at; /* index of the next statement */
    struct sim_host *const *machines;
    size_t n_machines, machine;
    void (*answered)(void *arg, const char *error);
    void *answered_arg;
};

struct admin_run {
    struct admin_sim *admin;
    struct env *env;
    struct env_timer timer;
    struct env_stream *stream;
    struct wire *wire;
    struct client_auth *auth;
    struct result result;
    bool logged_in;
};

static void admin_disconnect(struct admin_run *run)
{
    if (run->stream) {
        env_stream_close(run->stream);
        run->stream = nullptr;
    }
    client_auth_free(run->auth);
    run->auth = nullptr;
    wire_free(run->wire);
    run->wire = nullptr;
    run->logged_in = false;
}

static void admin_retry(struct admin_run *run, const char *why)
{
    env_log(run->env, ENV_DEBUG, "trying again: %s", why);
    struct admin_sim *admin = run->admin;
    admin_disconnect(run);
    if (admin->n_machines) {
        admin->machine = (admin->machine + 1) % admin->n_machines;
        sim_host_beside(admin->host, admin->machines[admin->machine]);
    }
    env_timer_start(&run->timer, RETRY_TIME);
}

static void admin_send(struct admin_run *run)
{
    struct buf *out = wire_output(run->wire);
    if (out->len) {
        env_stream_write(run->stream, out);
    }
}

static void admin_send_statement(struct admin_run *run)
{
    const char *text = run->admin->statements[run->admin->at];
    if (!text) {
        command_put(run->wire, COM_QUIT);
        admin_send(run);
        sim_stop(run->admin->host);
        return;
    }
    result_reset(&run->result);
    command_put_query(run->wire, client_auth_result(run->auth)->caps, text, strlen(text));
}

static bool admin_was_done_before(unsigned code)
{
    return code == ER_CANNOT_USER || code == SOURCE_RUNS || code == SOURCE_RUNS_MARIADB;
}

/* False: the connection is closed. */
static bool admin_take_packet(struct admin_run *run, const struct packet *p)
{
    struct errmsg em;
    int rv;
    if (!run->logged_in) {
        rv = client_auth_packet(run->auth, run->wire, p, &em);
        run->logged_in = rv == CLIENT_AUTH_DONE;
    } else {
        rv = result_packet(&run->result, client_auth_result(run->auth)->caps, p, &em);
        if (rv == RESULT_MORE) {
            return true;
        }
        if (run->admin->answered) {
            run->admin->answered(run->admin->answered_arg, rv == RESULT_DONE ? nullptr : em.text);
        }
        if (rv == RESULT_DONE || admin_was_done_before(run->result.code)) {
            env_log(run->env, ENV_INFO, "done: %s", run->admin->statements[run->admin->at]);
            run->admin->at++;
            rv = CLIENT_AUTH_DONE;
        }
    }
    if (rv < 0) {
        admin_retry(run, em.text);
        return false;
    }
    if (rv == CLIENT_AUTH_DONE) {
        admin_send_statement(run);
    }
    return true;
}

static void admin_on_readable(void *owner, const uint8_t *data, size_t n)
{
    struct admin_run *run = owner;
    struct packet p;
    struct errmsg em;
    int rv = wire_feed(run->wire, data, n, &em), next = 0;
    while (!rv && (next = wire_next(run->wire, &p, &em)) == 1) {
        if (!admin_take_packet(run, &p)) {
            return;
        }
    }
    if (rv || next < 0) {
        admin_retry(run, em.text);
        return;
    }
    admin_send(run);
}

static void admin_on_connected(void *owner)
{
    struct admin_run *run = owner;
    env_timer_start(&run->timer, SILENCE);
}

static void admin_on_closed(void *owner, int, const char *why)
{
    admin_retry(owner, why);
}

static const struct env_stream_handler admin_handler = {
    .connected = admin_on_connected, .readable = admin_on_readable, .closed = admin_on_closed};

static void admin_connect(struct admin_run *run)
{
    struct client_auth_opts opts = {.user = "root", .tls_mode = TLS_DISABLED, .local = true};
    struct env_addr addr;
    int rv = env_addr_parse(run->admin->socket, 0, &addr, nullptr);
    CHECK(rv == 0);
    run->wire = wire_new(RESULT_MOST);
    run->auth = client_auth_new(&opts);
    env_timer_start(&run->timer, SILENCE);
    rv = env_connect(run->env, &addr, &admin_handler, run, &run->stream);
    CHECK(rv == 0);
}

static void admin_on_timer(struct env_timer *timer)
{
    struct admin_run *run = CONTAINER_OF(timer, struct admin_run, timer);
    if (run->stream) {
        admin_retry(run, "silence");
    } else {
        admin_connect(run);
    }
}

static void admin_process_start(struct sim_process *process, struct env *env, void *arg)
{
    struct admin_run *run = mem_new(sizeof *run);
    run->admin = arg;
    run->env = env;
    sim_process_set(process, run);
    result_init(&run->result, RESULT_MOST);
    env_timer_open(env, &run->timer, admin_on_timer);
    admin_connect(run);
}

static void admin_process_stop(struct sim_process *process, void *)
{
    struct admin_run *run = sim_process_get(process);
    admin_disconnect(run);
    env_timer_close(&run->timer);
    result_free(&run->result);
    mem_free(run);
    sim_exit(process);
}

static const struct sim_program admin_program = {admin_process_start, admin_process_stop, nullptr};

struct admin_sim *admin_sim_new(struct sim_host *host, const char *socket,
                                const char *const *statements)
{
    struct admin_sim *admin = mem_new(sizeof *admin);
    *admin = (struct admin_sim){.socket = socket, .statements = statements, .host = host};
    return admin;
}

void admin_sim_roam(struct admin_sim *admin, struct sim_host *const *machines, size_t n)
{
    admin->machines = machines;
    admin->n_machines = n;
    sim_host_beside(admin->host, machines[0]);
}

void admin_sim_free(struct admin_sim *admin)
{
    mem_free(admin);
}

void admin_sim_start(struct admin_sim *admin)
{
    sim_start(admin->host, &admin_program, admin);
}

void admin_sim_repeat(struct admin_sim *admin)
{
    if (!sim_host_process(admin->host)) {
        admin->at = 0;
        admin_sim_start(admin);
    }
}

void admin_sim_again(struct admin_sim *admin)
{
    admin->at = 0;
}

void admin_sim_watch(struct admin_sim *admin, void (*answered)(void *arg, const char *error),
                     void *arg)
{
    admin->answered = answered;
    admin->answered_arg = arg;
}

bool admin_sim_done(void *admin)
{
    const struct admin_sim *a = admin;
    return a->statements[a->at] == nullptr;
}
