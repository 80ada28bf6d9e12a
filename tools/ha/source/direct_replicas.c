/* direct_replicas.c: finds the direct replicas of the source, and offers to move them.
 *
 * SHOW REPLICAS has the port of each replica, and its host only with report_host. The process list
 * has the hosts, and no port that can be used. So the two lists are joined where that is clear.
 *
 * Any account that may replicate can claim any address, and the move sends an administrator's
 * password there. So --yes does not accept the offer: an operator has to see the addresses. */
#include "tools/ha/source/direct_replicas.h"

#include "tools/common/client/input.h"
#include "tools/ha/replica/procedures.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Leaves out a host that could be taken for anything else in a command line. */
static void direct_add(struct direct_replicas *list, const char *host, const char *port)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:_-";
    struct env_addr addr = {.port = (uint16_t)strtoul(port, nullptr, 10)};
    char name[SERVER_NAME_SIZE];
    addr.port = addr.port ? addr.port : SERVER_PORT;
    snprintf(addr.host, sizeof addr.host, "%s", host);
    env_addr_format(&addr, name, sizeof name);
    for (size_t i = 0; i < list->n; i++) {
        if (!strcmp(list->addresses[i], name)) {
            return;
        }
    }
    if (list->n == SERVERS_MAX) {
        report_warn("left out: %s, because at most %d replicas are listed", name, SERVERS_MAX);
    } else if (host[0] && host[0] != '-' && !host[strspn(host, allowed)]) {
        memcpy(list->addresses[list->n++], name, sizeof name);
    }
}

static void direct_find(struct run *r, struct server *source, const char *cluster_user,
                        struct direct_replicas *list)
{
    LOCAL_RESULT(registered);
    LOCAL_BUF(ours, RUN_TEXT_MAX);
    const struct result *hosts = &r->rows;
    sql_literal(&ours, "", cluster_user);
    server_query(r, source, source->dialect.show_replicas, &registered);
    server_ask(
        r, source,
        "SELECT DISTINCT LEFT(HOST, CHAR_LENGTH(HOST) - LOCATE(':', REVERSE(HOST))) AS Host "
        "FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%%' AND USER <> %s",
        buf_cstr(&ours));
    /* The leader registers there, too. */
    const char *port = nullptr, *cluster_id = run_setting(r, "cluster_server_id");
    bool one_port = true, all_named = true;
    struct direct_replicas joined = {.no_account = list->no_account};
    for (size_t i = 0; i < registered.nrows; i++) {
        const char *id = result_value(&registered, i, 0, nullptr),
                   *host = run_cell_in(r, &registered, i, "Host");
        if (id && strcmp(id, cluster_id) != 0) {
            one_port &= !port || !strcmp(port, run_cell_in(r, &registered, i, "Port"));
            all_named &= host[0] != 0;
            port = run_cell_in(r, &registered, i, "Port");
            direct_add(&joined, host[0] ? host : run_cell_in(r, hosts, 0, "Host"), port);
        }
    }
    if (all_named || hosts->nrows == 1) {
        *list = joined;
        return;
    }
    for (size_t i = 0; i < hosts->nrows; i++) {
        direct_add(list, run_cell_in(r, hosts, i, "Host"), one_port ? port : "");
    }
}

void direct_replicas_put_command(const struct run *r, const struct direct_replicas *list,
                                 struct buf *command)
{
    buf_str(command, "holdfast replica move");
    for (size_t i = 0; i < list->n; i++) {
        buf_printf(command, " %s", list->addresses[i]);
    }
    if (r->options.user) {
        buf_printf(command, " --db-user %s", r->options.user);
    }
    buf_str(command, list->no_account ? " --no-account" : "");
}

void direct_replicas_offer_move(struct run *r, struct server *source, const char *cluster_user,
                                struct direct_replicas *left)
{
    LOCAL_BUF(command, RUN_TEXT_MAX);
    char *addresses[SERVERS_MAX];
    struct attempt attempt = run_attempt(r);
    direct_find(r, source, cluster_user, left);
    run_recover(r, attempt, "cannot list the replicas of the source");
    json_open(&r->json, "replicas", '[');
    for (size_t i = 0; i < left->n; i++) {
        addresses[i] = left->addresses[i];
        json_str(&r->json, nullptr, addresses[i]);
    }
    json_close(&r->json, ']');
    if (!left->n) {
        return;
    }
    run_say(r, "%s", "");
    run_say(r, "These replicas read directly from %s:", source->name);
    for (size_t i = 0; i < left->n; i++) {
        run_say(r, "  %s", addresses[i]);
    }
    if (!r->options.dry_run && !r->options.json && !r->options.yes &&
        input_confirm("Log in to them, and move them to the nodes?")) {
        r->must_finish = false;
        server_allow_login(r, (struct server_list){addresses, left->n});
        move_each_replica(r, &(struct move_options){.named = {addresses, left->n}});
        r->must_finish = true;
        left->n = run_recover(r, attempt, "not all replicas were moved") ? left->n : 0;
    }
    if (left->n) {
        direct_replicas_put_command(r, left, &command);
        run_say(r, "To move them to the nodes: %s", buf_cstr(&command));
    }
}
