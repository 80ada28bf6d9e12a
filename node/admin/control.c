/* control.c: opens the listeners, and delivers the workers' requests to the loop. */
#include "node/admin/handler.h"

#include "protocol/base/check.h"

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

int control_listen(struct env *loop, const struct config *config, struct serve **serve,
                   struct errmsg *em)
{
    return serve_listen(loop, config->has_mysql_listen ? &config->mysql_listen : NULL,
                        config->socket[0] ? config->socket : NULL, serve, em);
}
