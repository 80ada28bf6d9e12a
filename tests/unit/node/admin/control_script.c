/* control_script.c: sends a script of SQL statements to a node, and compares the answers.
 *
 * A node that is stopped must still answer every statement. So the cluster is closed only after the
 * last answer. */
#include "tests/unit/node/admin/control_script.h"

#include "node/accounts/accounts.h"
#include "node/admin/handler.h"
#include "node/serve/serve.h"
#include "node/failover/failover.h"
#include "node/monitor/monitor.h"
#include "node/services.h"
#include "node/source/source.h"
#include "node/statements.h"
#include "tests/unit/unit.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

#define UUID CONTROL_UUID

struct node_run {
    struct control_script *script;
    struct sim_process *process;
    struct env *env;
    struct config config;
    struct control control;
    struct cluster *cluster;
    struct source *source;
    struct serve *serve;
    struct view *view;
    struct sql_vars *vars;
    size_t at;
    bool started, serve_closed;
    struct env_msg close_msg;
    struct env_timer busy;
};

struct sent_statement {
    struct sql_request request;
    struct sql_session session;
    struct node_run *run;
    size_t step;
};

/* Puts the answer as one line: "OK", "1193 text", or "name,name|cell,cell|…". */
static void put_reply(const struct reply *r, struct buf *line)
{
    if (r->kind == REPLY_OK) {
        buf_printf(line, "OK%s", r->warnings ? " with a warning" : "");
    } else if (r->kind == REPLY_ERROR) {
        buf_printf(line, "%u %s", r->code, r->message);
    } else {
        for (size_t c = 0; c < table_columns(r->table); c++) {
            buf_printf(line, "%s%s", c ? "," : "", table_name(r->table, c));
        }
        for (size_t row = 0; row < table_rows(r->table); row++) {
            for (size_t c = 0; c < table_columns(r->table); c++) {
                const char *cell = table_cell(r->table, row, c, nullptr);
                buf_printf(line, "%s%s", c ? "," : "|", cell ? cell : "~");
            }
        }
    }
}

static void compare_answer(struct node_run *run, size_t step, const struct reply *reply)
{
    const char *want = run->script->steps[step][1];
    struct buf line;
    buf_init(&line, 1 << 20);
    put_reply(reply, &line);
    bool inside = want[0] == '*'; /* the text may be anywhere in the answer */
    const char *got = buf_cstr(&line);
    bool other = want[0] == '!'; /* the answer must not begin with the text */
    if (!UNIT_TRUE(other    ? strncmp(got, want + 1, strlen(want + 1)) != 0
                   : inside ? strstr(got, want + 1) != nullptr
                            : strncmp(got, want, strlen(want)) == 0)) {
        printf("# %s\n# gave %s\n# want %s\n", run->script->steps[step][0], got, want);
    }
    UNIT_TRUE(!strstr(got, "geheim"));
    buf_free(&line);
}

static void next_step(struct node_run *run);

static void close_when_answered(struct node_run *run);

static void request_done(struct sql_request *request)
{
    struct sent_statement *sent = CONTAINER_OF(request, struct sent_statement, request);
    struct node_run *run = sent->run;
    UNIT_TRUE(request->statement == nullptr);
    /* the loop has sent only data; make the reply from it, as a worker does */
    if (request->reply.again) {
        struct reply told = request->reply;
        request->reply = (struct reply){.kind = REPLY_OK};
        if (sql_finish_on_worker(&sent->session, &told, &request->reply, &request->statement) ==
            SQL_LOOP) {
            control_submit(&run->control, request);
            return;
        }
    }
    run->script->answered++;
    if (run->script->flood) {
        run->script->shutdowns += request->reply.kind == REPLY_ERROR && request->reply.code == 1053;
        if (run->script->patient && run->script->answered == run->script->n) {
            sim_stop(sim_process_host(run->process));
        }
        close_when_answered(run);
    } else {
        compare_answer(run, sent->step, &request->reply);
        next_step(run);
    }
    reply_free(&request->reply);
    mem_free(sent);
}

static void send_step(struct node_run *run, size_t step)
{
    struct sent_statement *sent = mem_new(sizeof *sent);
    sent->session = (struct sql_session){.env = run->env,
                                         .view = run->view,
                                         .vars = run->vars,
                                         .connection_id = 17,
                                         .user = "root",
                                         .host = "localhost",
                                         .account_host = "localhost",
                                         .by_socket = true,
                                         .roles = run->script->roles,
                                         .tls_cipher = "TLS_AES_256_GCM_SHA384"};
    const char *text = run->script->steps[step][0];
    sent->run = run;
    sent->step = step;
    sent->request.worker = run->env;
    sent->request.done = request_done;
    if (sql_execute(&sent->session, text, strlen(text), &sent->request.reply,
                    &sent->request.statement) == SQL_DONE) {
        compare_answer(run, step, &sent->request.reply);
        reply_free(&sent->request.reply);
        mem_free(sent);
        run->script->answered++;
        next_step(run);
    } else {
        control_submit(&run->control, &sent->request);
    }
}

static void next_step(struct node_run *run)
{
    if (run->at < run->script->n) {
        send_step(run, run->at++);
    } else {
        sim_stop(sim_process_host(run->process));
    }
}

static void begin_steps(struct node_run *run)
{
    if (run->script->flood) {
        while (run->at < run->script->n) {
            send_step(run, run->at++);
        }
        if (!run->script->patient) {
            sim_stop(sim_process_host(run->process));
        }
        return;
    }
    next_step(run);
}

static void file_done(void *arg, int status)
{
    UNIT_INT(status, 0);
    begin_steps(arg);
}

static void put_file(struct node_run *run)
{
    struct entry_file file = {.era = 1, .name = "mysql-bin.000007"};
    struct buf entry;
    bool mariadb = run->script->flavour == FLAVOUR_MARIADB;
    const char *before = mariadb ? "0-1-5,0-2-7,1-1-3" : UUID ":1-9";
    file.origin.flavour = run->script->flavour;
    file.origin.server_id = 11;
    if (!mariadb) {
        snprintf(file.origin.uuid, sizeof file.origin.uuid, UUID);
    }
    snprintf(file.origin.version, sizeof file.origin.version, "x");
    file.before = gtid_set_new(run->script->flavour);
    UNIT_INT(gtid_set_parse(file.before, before, strlen(before), nullptr), 0);
    buf_init(&entry, ENTRY_MAX);
    entry_put_file(&entry, &file);
    gtid_set_free(file.before);
    cluster_propose(run->cluster, &entry, file_done, run);
}

static void on_leading(void *owner, bool leading)
{
    struct node_run *run = owner;
    if (!leading || run->started || !run->serve) {
        return;
    }
    run->started = true;
    monitor_leading(run->control.monitor, true);
    passwords_keep_up(&run->control);
    if (run->script->with_file) {
        put_file(run);
    } else {
        begin_steps(run);
    }
}

static void on_applied(void *owner, const struct state_effect *)
{
    struct node_run *run = owner;
    sql_wait_applied(&run->control);
    if (run->started && cluster_leading(run->cluster)) {
        passwords_keep_up(&run->control);
    }
}

static void one_more_applied(struct env_timer *timer)
{
    struct node_run *run = CONTAINER_OF(timer, struct node_run, busy);
    on_applied(run, nullptr);
    env_timer_start(timer, MICROSECONDS(500));
}

static const struct cluster_handler handler = {.leading = on_leading, .applied = on_applied};

static struct view *make_view(const struct control_script *script)
{
    struct view *view = mem_new(sizeof *view);
    atomic_init(&view->refs, 1);
    view->node_id = 1;
    view->flavour = script->flavour;
    view->server_id = 4711;
    snprintf(view->version, sizeof view->version, "8.4.0-holdfast");
    return view;
}

static void node_run_start(struct sim_process *process, struct env *env, void *arg)
{
    struct cluster_options o = {.loop = env, .data_dir = "/d", .id = 1, .n_initial = 1};
    struct errmsg em = {""};
    struct node_run *run = mem_new(sizeof *run);
    o.initial[0] = (struct formation_member){.id = 1, .address = "a:1"};
    (void)env_mkdir(env, "/d", nullptr);
    (void)env_sync_dir(env, "/", nullptr);
    run->script = arg;
    run->process = process;
    run->env = env;
    run->config.id = 1;
    run->config.workers = 1;
    snprintf(run->config.socket, sizeof run->config.socket, "/holdfast.sock");
    if (run->script->secret) {
        uint8_t secret[SEAL_KEY] = {run->script->secret};
        snprintf(run->config.raft_secret_file, sizeof run->config.raft_secret_file, "/secret");
        seal_key_derive(&o.seal_key, secret);
    }
    run->vars = sql_vars_new();
    run->view = make_view(run->script);
    CHECK(cluster_open(&o, &handler, run, &run->cluster, &em) == 0);
    run->source = source_new(env, run->cluster);
    run->control = (struct control){
        .loop = env,
        .config = &run->config,
        .cluster = run->cluster,
        .source = run->source,
        .monitor = monitor_new(env, run->cluster, run->source, &(struct env_addr){.port = 0}),
        .started_wall = env_wall(env)};
    run->control.failover = failover_new(&run->control);
    failover_resume_release(run->control.failover, "/d", 0);
    services_open(&run->control);
    CHECK(services_serve(&run->control, cluster_store(run->cluster), run->view, &run->serve, &em) ==
          0);
    run->control.serve = run->serve;
    sim_process_set(process, run);
    env_timer_open(env, &run->busy, one_more_applied);
    if (run->script->busy) {
        env_timer_start(&run->busy, DURATION_ZERO);
    }
    if (run->script->early) {
        run->started = true;
        begin_steps(run);
    }
}

static void cluster_closed(void *arg)
{
    struct node_run *run = arg;
    struct sim_process *process = run->process;
    mem_free(run->control.failover);
    monitor_free(run->control.monitor);
    source_free(run->source);
    services_free(&run->control);
    view_unref(run->view);
    sql_vars_free(run->vars);
    UNIT_TRUE(run->control.change == nullptr);
    mem_free(run);
    sim_exit(process);
}

static void close_cluster(struct env_msg *msg)
{
    struct node_run *run = CONTAINER_OF(msg, struct node_run, close_msg);
    /* some changes are still on their way back from the thread that prepares them */
    if (run->control.working) {
        env_post(run->env, msg);
        return;
    }
    cluster_close(run->cluster, cluster_closed, run);
}

/* In this test the requests come from the loop itself, not from a worker. So only this function can
 * know when the last answer has arrived. */
static void close_when_answered(struct node_run *run)
{
    if (run->serve_closed && run->script->answered == run->script->n) {
        run->close_msg.run = close_cluster;
        env_post(run->env, &run->close_msg);
    }
}

static void serve_closed(void *arg)
{
    struct node_run *run = arg;
    run->serve_closed = true;
    close_when_answered(run);
}

static void node_run_stop(struct sim_process *process, void *)
{
    struct node_run *run = sim_process_get(process);
    env_timer_close(&run->busy);
    failover_stop(run->control.failover);
    monitor_stop(run->control.monitor);
    services_stop(&run->control);
    services_close(&run->control);
    serve_close(run->serve, serve_closed, run);
}

static void node_run_gone(struct sim_host *, bool, void *arg)
{
    ((struct control_script *)arg)->gone = true;
}

static const struct sim_program program = {node_run_start, node_run_stop, node_run_gone};

static bool is_gone(void *arg)
{
    return ((struct control_script *)arg)->gone;
}

void control_script_run(struct sim_host *host, struct control_script *script)
{
    script->gone = false;
    script->answered = 0;
    sim_start(host, &program, script);
    UNIT_TRUE(sim_run_until(sim_host_sim(host), is_gone, script, SECONDS(100)));
    UNIT_UINT(script->answered, script->n);
}

void control_script_run_alone(struct control_script *script)
{
    struct sim *sim = sim_new(unit_seed());
    control_script_run(sim_host_new(sim, "a"), script);
    sim_free(sim);
}
