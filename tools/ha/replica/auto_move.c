/* auto_move.c: the leader moves a replica whose node is gone. An operator moves replicas with
 * move.c.
 *
 * Happy path: the replica's node is unreachable from the leader, or its disk hangs. Its receiver is
 * stopped, gets the address of another node, and is started again. Account, delay, filters and the
 * settings of the applier stay as they are. MySQL keeps applying, and keeps its relay log. MariaDB
 * has to stop both threads, and reads its relay log again from the new node.
 *
 * If the node is back before that, but has lost the connection, the receiver is only restarted.
 * Damage on the replica's side is left to channel_repair.c.
 *
 * A replica is not moved if
 * - one of its threads is stopped, or it was started with UNTIL: this is intentional;
 * - it does not read by GTID, or has several channels;
 * - it verifies the certificate of its node, under a name that the node does not advertise;
 * - MariaDB: the nodes could not give it everything that is in its relay log;
 * - the source is being changed, or another holdfast command is working on it.
 * The problems replica_stopped and replica_stranded name it then.
 *
 * Failure modes: if the change is refused, the replica is started with its old address. Signals
 * wait until it runs again. */
#include "tools/ha/replica/auto_move.h"

#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/source_list.h"
#include "tools/common/procedure/known_servers.h"

#include <stdio.h>
#include <string.h>

/* for a replica that has just connected to appear in its node's list */
constexpr int UNSEEN_MS = 900;
constexpr int REPAIR_PAUSE_S = 1; /* between two repairs */
constexpr int DOUBLINGS = 6;      /* both times double so often while the remedy does not help */
constexpr int REPAIR_S = 60; /* for the statements of a repair, and for its cause to show again */

enum move_task { MOVE_NOTHING, MOVE_REPAIR, MOVE_TO_OTHER_NODE, MOVE_RECONNECT, MOVE_END_LIST };

static bool move_source_is_calm(struct run *r)
{
    const char *step = run_status(r, STATUS_change_step);
    return (!step[0] || !strcmp(step, SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_DONE]) ||
            !strcmp(step, SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_UNDONE])) &&
           run_status_state(r, STATUS_failover, FAILOVER_STATE_NAMES, FAILOVER_STATES) !=
               FAILOVER_PROMOTING;
}

static bool move_may_restart(const struct server *s)
{
    return s->receives && s->applies && s->by_gtid && !s->has_until;
}

static bool move_list_readers(struct run *r, struct shared_answer *readers)
{
    if (shared_answer_take(readers, &r->rows)) {
        return true;
    }
    bool is_answered = run_try(r, "SHOW CLUSTER REPLICAS");
    shared_answer_give(readers, is_answered ? &r->rows : nullptr);
    return is_answered;
}

/* A node that loses power closes no connection, and a replica sends nothing that would reveal that.
 * The node lists the replicas that have left it, too. So it has no row for this one only if it has
 * restarted since the replica connected. */
static void move_look_for_connection(struct run *r, const struct server *s,
                                     const struct nodes *nodes, struct auto_move *m,
                                     struct shared_answer *readers)
{
    const struct node_place *node = nodes_find(nodes, s->source);
    bool is_idle = s->read_position ==
                   m->read_position; /* otherwise spare the nodes the question */
    m->read_position = s->read_position;
    m->reconnects = is_idle ? m->reconnects : 0;
    bool is_unseen = is_idle && nodes->self_leads && node && node->serves && move_may_restart(s) &&
                     (s->connected || !s->io_errno) && move_list_readers(r, readers);
    for (struct row_cursor in = {.rows = &r->rows}; is_unseen && in.row < r->rows.nrows; in.row++) {
        if (row_number(&in, REPLICA_Server_id) == s->server_id &&
            row_number(&in, REPLICA_Node) == node->id &&
            !strcmp(row_text(&in, REPLICA_Account), s->source_user)) {
            is_unseen = false;
            m->reconnects = 0;
        }
    }
    m->unseen_since = !is_unseen ? 0 : m->unseen_since > 0 ? m->unseen_since : clock_seconds();
}

static enum move_task move_choose_task(struct run *r, struct server *s, const struct nodes *nodes,
                                       const struct auto_move *m)
{
    if (!nodes->self_leads || !nodes->n || !move_source_is_calm(r)) {
        return MOVE_NOTHING;
    }
    if (clock_seconds() >= m->next_repair_at && channel_needs_attention(r, s)) {
        return MOVE_REPAIR;
    }
    if (s->channels != 1) {
        return MOVE_NOTHING;
    }
    const struct node_place *node = nodes_find(nodes, s->source);
    /* The certificates may not cover the addresses that the nodes advertise. */
    bool needs_its_name = s->verifies_name && !nodes_find_exact(nodes, s->source);
    /* A connection to a silent machine looks good for a minute. But a connection to a former
     * address that works leads to something else. A node that is far behind sends its replicas
     * away. */
    if (move_may_restart(s) && node && !needs_its_name &&
        (node->status == MEMBER_IS_UNREACHABLE || node->disk_hangs ||
         (!node->serves && !s->running))) {
        return MOVE_TO_OTHER_NODE;
    }
    if (move_may_restart(s) && m->unseen_since > 0 &&
        clock_seconds() - m->unseen_since >= (UNSEEN_MS << m->reconnects) / 1000.0) {
        return MOVE_RECONNECT;
    }
    return move_may_restart(s) && source_list_look(r, s) == SOURCE_LIST_OF_NODES ? MOVE_END_LIST
                                                                                 : MOVE_NOTHING;
}

/* MySQL switches SOURCE_CONNECTION_AUTO_FAILOVER off only if both threads are stopped, which
 * deletes the relay log. So that option stays on. With an empty list it does nothing. */
static void move_end_list(struct run *r, struct server *s)
{
    char option[32];
    snprintf(option, sizeof option, "SOURCE_RETRY_COUNT=%d", RETRY_FOR_EVER);
    run_step(r, "%s has the nodes on its list of sources, which is no longer maintained", s->name);
    channel_restart_receiver(r, s, option);
    source_list_remove(r, s);
}

static void move_repair(struct run *r, struct server *s, struct auto_move *m)
{
    s->extra_time = REPAIR_S;
    if (channel_repair(r, s) || !run_ok(r)) {
        m->next_repair_at = clock_seconds() + (REPAIR_PAUSE_S << m->repairs);
        m->repairs += m->repairs < DOUBLINGS;
    }
    s->extra_time = 0;
    snprintf(m->repair_error, sizeof m->repair_error, "%.299s", run_ok(r) ? "" : r->failure.text);
}

void auto_move_if_needed(struct run *r, struct server *s, struct nodes *nodes, struct auto_move *m,
                         struct shared_answer *readers)
{
    struct env_addr node;
    if (s->running) {
        m->repair_error[0] = 0;
        m->repairs = clock_seconds() > m->next_repair_at + REPAIR_S ? 0 : m->repairs;
    }
    move_look_for_connection(r, s, nodes, m, readers);
    enum move_task task = move_choose_task(r, s, nodes, m);
    if (!task || !known_servers_read(r) ||
        (task == MOVE_TO_OTHER_NODE && !nodes_choose(r, s, nodes, &node)) ||
        !server_end_stale_claim(r, s) || server_is_claimed(r, s) || !server_claim(r, s, false)) {
        return;
    }
    /* Decide again: a source change that begins from now on has to take the server from us. */
    run_read_status_and_gtids(r);
    if (server_look(r, s) && !server_is_source(r, s) && move_choose_task(r, s, nodes, m) == task) {
        if (task == MOVE_REPAIR) {
            move_repair(r, s, m);
        } else if (task == MOVE_TO_OTHER_NODE) {
            replica_leave_lost_node(r, s, &node);
        } else if (task == MOVE_RECONNECT) {
            run_step(r, "The node of %s (%s) has no record of its connection", s->name, s->source);
            channel_restart_receiver(r, s, nullptr);
            m->unseen_since = 0;
            m->reconnects += m->reconnects < DOUBLINGS;
        } else {
            move_end_list(r, s);
        }
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    server_release(r, s);
    run_recover(r, attempt, nullptr);
    run_cleanup_end(r, &cleanup);
}
