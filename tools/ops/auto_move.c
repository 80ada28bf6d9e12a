/* auto_move.c: the leader moves a replica whose node is gone. A person moves replicas with
 * move_replicas.c.
 *
 * Happy path: the replica's node is unreachable for the leader, or its disk hangs. Its receiver is
 * stopped, gets the address of another node, and is started again. Account, delay, filters and the
 * settings of the applier stay as they are. MySQL goes on applying, and keeps its relay log.
 * MariaDB has to stop both threads, and reads its relay log again from the new node.
 *
 * A replica is left alone if
 * - one of its threads is stopped, or it was started with UNTIL: a DBA wants that;
 * - it does not read by GTID, or has several channels;
 * - MariaDB: the nodes could not give it everything that is in its relay log;
 * - the source is being changed, or another holdfast command works on it.
 * The problems replica_stopped and replica_stranded name it then.
 *
 * Failure modes: if the change is refused, the replica is started with its old address. Signals
 * wait until it runs again. */
#include "tools/ops/auto_move.h"

#include "tools/ops/known_servers.h"
#include "tools/ops/replica.h"

#include <signal.h>
#include <string.h>

enum { CHANGE_S = 60 }; /* timeout of the statements between STOP and START, which write to disk */

enum move_task {
    MOVE_NOTHING,
    MOVE_TO_OTHER_NODE,
    MOVE_RENEW_LIST,
    MOVE_END_LIST /* a DBA has pointed it elsewhere, and the list would bring it back */
};

static bool move_source_is_calm(struct run *r)
{
    const char *step = run_status(r, STATUS_change_step);
    return (!step[0] || !strcmp(step, HANDOVER_STEP_NAMES[HANDOVER_DONE]) ||
            !strcmp(step, HANDOVER_STEP_NAMES[HANDOVER_UNDONE])) &&
           run_status_state(r, STATUS_failover, FAILOVER_STATE_NAMES, FAILOVER_STATES) !=
               FAILOVER_PROMOTING;
}

static bool move_may_restart(const struct server *s)
{
    return s->receives && s->applies && s->by_gtid && !s->has_until;
}

static enum move_task move_choose_task(struct run *r, struct server *s, const struct nodes *nodes)
{
    if (!nodes->self_leads || !nodes->n || s->channels != 1 || !move_source_is_calm(r)) {
        return MOVE_NOTHING;
    }
    const struct node_place *node = nodes_find(nodes, s->source);
    /* A connection to a silent machine looks good for a minute. But a connection to a former
     * address that works leads to something else. */
    if (move_may_restart(s) && node &&
        (node->status == MEMBER_IS_UNREACHABLE || node->disk_hangs ||
         (node->status == MEMBER_IS_FORMER && !s->running))) {
        return MOVE_TO_OTHER_NODE;
    }
    struct source_list_state list = source_list_look(r, s, nodes);
    char user[32];
    replica_account_name(s, user);
    if (list.is_ours && !node && !list.has_source && strcmp(user, s->source_user) != 0) {
        return s->receives ? MOVE_END_LIST : MOVE_NOTHING;
    }
    return list.is_ours && !list.is_current ? MOVE_RENEW_LIST : MOVE_NOTHING;
}

/* Fails if the relay log has a transaction that the nodes never had, or have purged. */
static bool move_check_relay_log(struct run *r, const struct server *s)
{
    if (s->flavour == FLAVOUR_MYSQL || !run_ok(r)) {
        return run_ok(r);
    }
    LOCAL_GTIDS(purged) = replica_purged_on_nodes(r);
    LOCAL_GTIDS(unapplied) = replica_unapplied(s);
    LOCAL_GTIDS(needed) = gtid_lacking(purged, s->has, s->applied);
    if (!gtid_set_is_empty(needed) || !gtid_set_subset(unapplied, r->held)) {
        run_fail(
            r,
            "its relay log would be deleted, and the nodes lack transactions that it has not applied yet");
    }
    return run_ok(r);
}

/* Changes options of the connection. The server must be claimed. */
static void move_change_receiver(struct run *r, struct server *s, const char *options)
{
    const char *thread = s->flavour == FLAVOUR_MYSQL ? " IO_THREAD" : "";
    sigset_t all, before;
    if (!run_ok(r)) {
        return;
    }
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    r->must_finish = true;
    s->extra_time = CHANGE_S;
    server_change(r, s, "STOP %s%s", server_replica_word(s), thread);
    server_change(r, s, "CHANGE %s TO %s", s->replica_words ? "REPLICATION SOURCE" : "MASTER",
                  options);
    struct failure failure = r->failure;
    run_recover(r, NULL);
    /* A source change ends our connection when it takes the server. Then the server is its own. */
    if (s->conn || (server_reconnect(r, s) && !server_is_claimed(r, s))) {
        server_change(r, s, "START %s%s", server_replica_word(s), thread);
    }
    r->failure = run_ok(r) ? failure : r->failure;
    s->extra_time = 0;
    r->must_finish = false;
    sigprocmask(SIG_SETMASK, &before, NULL);
}

static void move_to_node(struct run *r, struct server *s, const struct env_addr *node)
{
    const char *p = s->replica_words ? "SOURCE" : "MASTER";
    LOCAL_BUF(options, RUN_TEXT_MAX);
    move_check_relay_log(r, s);
    run_say(r, "The node of %s (%s) is gone, or its disk hangs:", s->name, s->source);
    buf_printf(&options, "%s_HOST=", p);
    sql_literal(&options, "", node->host);
    buf_printf(&options, ", %s_PORT=%u%s", p, (unsigned)node->port,
               s->flavour == FLAVOUR_MARIADB ? ", MASTER_USE_GTID=slave_pos" : "");
    move_change_receiver(r, s, buf_cstr(&options));
}

/* Without a list, our small retry count would stop the replica at the first outage. MySQL switches
 * the option for the list off only if both threads are stopped, which deletes the relay log. So
 * that option stays on. With an empty list it does nothing. */
static void move_end_list(struct run *r, struct server *s)
{
    LOCAL_BUF(options, RUN_TEXT_MAX);
    run_say(r, "%s reads from %s now, which is not a node:", s->name, s->source);
    source_list_clear(r, s);
    if (s->retry_count == SOURCE_LIST_RETRY_COUNT && move_may_restart(s)) {
        source_list_put_options(s, SOURCE_LIST_UNTOUCHED, &options);
        move_change_receiver(r, s, buf_cstr(&options));
    }
}

void auto_move_if_needed(struct run *r, struct server *s, struct nodes *nodes)
{
    struct env_addr node;
    enum move_task task = move_choose_task(r, s, nodes);
    if (!task || !run_ok(r) ||
        (task == MOVE_TO_OTHER_NODE &&
         !(known_servers_read(r) && nodes_choose(r, s, nodes, &node))) ||
        server_is_claimed(r, s) || !server_claim(r, s, false)) {
        return;
    }
    /* Decide again: a source change that begins from now on has to take the server from us. */
    run_read_status_and_gtids(r);
    if (server_look(r, s) && move_choose_task(r, s, nodes) == task) {
        if (task == MOVE_TO_OTHER_NODE) {
            move_to_node(r, s, &node);
        } else if (task == MOVE_END_LIST) {
            move_end_list(r, s);
        } else {
            (void)source_list_set(r, s, nodes);
        }
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    server_release(r, s);
    run_recover(r, NULL);
    run_cleanup_end(r, &cleanup);
}
