/* control.c: opens the listeners, and delivers the workers' requests to the loop.
 *
 * The loop also acknowledges commits. So it begins only a few statements in each pass, and the
 * accounts take turns. */
#include "node/admin/handler.h"

#include "protocol/base/check.h"

constexpr int REQUESTS_IN_A_PASS = 16;

const char *control_account(const struct sql_request *request)
{
    const struct sql_statement *s = request->statement;
    return !s || (s->session.by_socket && s->session.roles & ROLE_ADMIN) ? "" : s->session.user;
}

static void pass_has_ended(struct env_msg *msg);

static void begin_requests(struct control *control)
{
    struct sql_request *request;
    while (control->requests_begun < REQUESTS_IN_A_PASS &&
           (request = fair_queue_pop(&control->requests))) {
        control->requests_begun++;
        sql_run(control, request);
    }
    if (control->requests.lines) {
        env_post_once(control->loop, &control->pass_msg, pass_has_ended);
    }
}

static void pass_has_ended(struct env_msg *msg)
{
    struct control *control = CONTAINER_OF(msg, struct control, pass_msg);
    msg->run = nullptr;
    control->requests_begun = 0;
    begin_requests(control);
}

void control_take(struct control *control, struct sql_request *request)
{
    if (control->closing) {
        control_reply_closing(request, false);
        return;
    }
    fair_queue_push(&control->requests, control_account(request), request);
    begin_requests(control);
}

void control_close_requests(struct control *control)
{
    for (struct sql_request *request; (request = fair_queue_pop(&control->requests));) {
        control_reply_closing(request, false);
    }
}

static void run_request(struct env_msg *msg)
{
    struct sql_request *request = CONTAINER_OF(msg, struct sql_request, msg);
    control_take(request->control, request);
}

void control_submit(struct control *control, struct sql_request *request)
{
    request->control = control;
    request->msg.run = run_request;
    env_post_from(control->loop, &request->msg, request->statement->row->words);
}

int control_listen(struct env *loop, const struct config *config, struct serve **serve,
                   struct errmsg *em)
{
    return serve_listen(loop, config->has_mysql_listen ? &config->mysql_listen : nullptr,
                        config->socket[0] ? config->socket : nullptr, serve, em);
}
