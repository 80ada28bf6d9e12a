/* control.c: connects the parts of node/admin with the serving part and with other nodes: it
 * delivers the workers' requests to the loop, and the questions of other nodes to the part that
 * answers them. */
#include "node/replicas/errant.h"
#include "node/admin/forward.h"
#include "node/admin/handler.h"

#include "protocol/base/check.h"

/* ---- requests ---- */

static void run_request(struct env_msg *msg)
{
    struct sql_request *request = CONTAINER_OF(msg, struct sql_request, msg);
    sql_run(request->control, request);
}

void control_submit(struct control *control, struct sql_request *request)
{
    request->control = control;
    request->msg.run = run_request;
    env_post_from(control->loop, &request->msg, request->statement->row->words);
}

void control_close(struct control *control)
{
    roster_close(control);
    control->closing = true;
    sql_verify_stop(control);
    sql_purge_stop(control);
    sql_wait_stop(control);
    judge_stop(control);
    sql_stop_trial_logins(control);
    control_close_changes(control);
}

/* ---- questions of other nodes ---- */

void control_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                   struct cur *body)
{
    switch (cur_u8(body)) {
    case CONTROL_STATEMENT: forward_asked(control, view, from, ticket, body); break;
    case CONTROL_JUDGE: judge_asked(control, from, ticket, body); break;
    default: break; /* Unknown kind of question. Do not answer: the asking node has a time limit. */
    }
}

/* ---- the serving part ---- */

int control_listen(struct env *loop, const struct config *config, struct serve **serve,
                   struct errmsg *em)
{
    return serve_listen(loop, config->has_mysql_listen ? &config->mysql_listen : NULL,
                        config->socket[0] ? config->socket : NULL, serve, em);
}

int control_serve(struct control *control, struct store *store, struct view *view,
                  struct serve **serve, struct errmsg *em)
{
    const struct serve_host host = {.loop = control->loop,
                                    .cluster = control->cluster,
                                    .workers = control->config->workers,
                                    .watch_uid = control->config->watch_uid,
                                    .started_wall = control->started_wall,
                                    .counters = &control->counters,
                                    .control = control,
                                    .execute = sql_execute,
                                    .answer = sql_finish_on_worker,
                                    .prepare = sql_prepare,
                                    .submit = control_submit,
                                    .judge = control->errant ? errant_replica : NULL,
                                    .judged_left = errant_left};
    int rv = *serve ? 0 : control_listen(control->loop, control->config, serve, em);
    return rv ? rv : serve_open(&host, store, view, serve, em);
}
