/* client_drain.c: ends the client sessions of a source before a switchover; see client_drain.h.
 *
 * Happy path: a client that connects for each request disconnects by itself. A pool discards an
 * idle connection that the server has closed, and its next connection waits at the proxy.
 *
 * Failure modes: a session that is never seen idle is killed in the end, and its client gets an
 * error. Without a proxy that holds new connections, the drain uses its whole time. */
#include "tools/common/mysqld/client_drain.h"

#include "protocol/admin/limits.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"

#include <stdlib.h>

/* The phases of a drain, in ms from its beginning. */
constexpr int PROXY_MS = 200;   /* the proxy may still send new connections */
constexpr int REQUEST_MS = 550; /* an idle session may be between two statements of one request */
constexpr int DRAIN_MS = 900;   /* open transactions may finish */

constexpr int LOOK_MS = 20;
/* INNODB_TRX returns its previous rows unless nobody has read it for 100 ms. */
constexpr int TRANSACTIONS_MS = 105;
/* one list of sessions is used for this long, because it becomes stale */
constexpr int KILLING_MS = 100;
/* a session that has been idle for this long is not serving a request */
constexpr int LONG_IDLE_S = 2;
constexpr int KILL_LONG_S = 10;
constexpr int ROLLBACK_S = 20;

/* The cluster's own account has no fixed name, but it reads the binlog. */
#define IS_APPLICATION \
    "INSTR(USER, 'holdfast_') <> 1 AND USER <> SUBSTRING_INDEX(USER(), '@', 1) AND USER NOT IN " \
    "(SELECT USER FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%')"
#define IS_IDLE \
    "COMMAND = 'Sleep' AND ID NOT IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX)"
#define IS_NOT_COMMITTING \
    "(STATE LIKE '%lock' OR NOT CONCAT(IFNULL(STATE, ''), '/', LEFT(IFNULL(INFO, ''), 9)) " \
    "RLIKE 'semi-sync|[Cc]ommit|COMMIT|end/|binlog/')"

/* Lists the client sessions that meet the condition. Those that were active last come first,
 * because they are the most likely to change their state before we act on the list. */
static bool drain_list(struct run *r, struct server *s, const char *condition, struct result *ids)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_printf(&sql, CLIENT_SESSIONS " AND %s AND %s ORDER BY TIME", IS_APPLICATION, condition);
    return server_query(r, s, buf_cstr(&sql), ids);
}

/* Returns when the sessions were listed. */
static double drain_kill(struct run *r, struct server *s, const char *condition)
{
    LOCAL_RESULT(ids);
    drain_list(r, s, condition, &ids);
    double listed_at = clock_seconds();
    read_only_kill(r, s, &ids, KILLING_MS / 1000.0);
    return listed_at;
}

/* Returns true if the cluster is connected, and either no commit waits or one has just got its ACK.
 */
static bool drain_acks_flow(struct run *r, struct server *s)
{
    if (!run_read_status(r) || !run_status_is_yes(r, STATUS_source_registered)) {
        return false;
    }
    struct semi_sync_counters before = semi_sync_count(r, s);
    if (!before.waiting) {
        return run_ok(r);
    }
    clock_sleep(LOOK_MS);
    return semi_sync_count(r, s).acknowledged > before.acknowledged;
}

bool client_drain_kill_long(struct run *r, struct server *s, unsigned seconds)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_BUF(condition, RUN_TEXT_MAX);
    LOCAL_RESULT(ids);
    if (!server_put_long_statements(r, s, seconds, &text)) {
        return run_ok(r);
    }
    run_step(r, "End the long statements on %s: %s", s->name, buf_cstr(&text));
    run_show(r, s->name, "KILL ..., for each long statement");
    buf_printf(&condition, "INFO IS NOT NULL AND TIME >= %u AND %s", seconds, IS_NOT_COMMITTING);
    for (double end = clock_seconds() + KILL_LONG_S;
         !r->options.dry_run && drain_acks_flow(r, s);) {
        double listed_at = drain_kill(r, s, buf_cstr(&condition));
        if (clock_seconds() - listed_at < KILLING_MS / 1000.0 || clock_seconds() >= end) {
            break; /* it has reached the end of the list, or of our patience */
        }
    }
    struct waiting w = run_begin_wait(r, ROLLBACK_S);
    while (!r->options.dry_run && drain_list(r, s, "COMMAND = 'Killed'", &ids) && ids.nrows) {
        run_wait(r, &w, "%s is rolling back the killed session %s", s->name,
                 run_cell_in(r, &ids, 0, "ID"));
    }
    return run_ok(r);
}

bool client_drain_await_idle(struct run *r, struct server *s)
{
    LOCAL_RESULT(ids);
    LOCAL_BUF(long_idle, RUN_TEXT_MAX);
    buf_printf(&long_idle, "TIME >= %d AND " IS_IDLE, LONG_IDLE_S);
    if (!r->options.dry_run && s->dialect.lists_lock_waits &&
        drain_list(r, s, "COMMAND <> 'Sleep'", &ids) && ids.nrows > LOCK_WAITERS_MAX) {
        return true; /* the search for idle sessions could freeze the server */
    }
    double began = clock_seconds(), kill_at_ms = PROXY_MS;
    run_show(r, s->name, "KILL ..., for each client as soon as it is idle");
    while (!r->options.dry_run && drain_list(r, s, "TRUE", &ids)) {
        double ms = (clock_seconds() - began) * 1000;
        if (ms >= (ids.nrows ? DRAIN_MS : PROXY_MS)) {
            break;
        }
        if (ms >= kill_at_ms && drain_acks_flow(r, s)) {
            double listed_at = drain_kill(r, s, ms < REQUEST_MS ? buf_cstr(&long_idle) : IS_IDLE);
            kill_at_ms = (listed_at - began) * 1000 + TRANSACTIONS_MS;
            if (kill_at_ms < REQUEST_MS && kill_at_ms > REQUEST_MS - TRANSACTIONS_MS) {
                kill_at_ms = REQUEST_MS; /* one more round would delay the first full one */
            }
        }
        clock_sleep(LOOK_MS);
    }
    return run_ok(r);
}

/* Our request for the lock keeps new writes from starting, so hardly any session can begin to
 * commit now. */
static void drain_kill_blockers(struct run *r, struct server *second)
{
    if (drain_acks_flow(r, second)) {
        run_show(r, second->name, "KILL ..., for each client, because one holds a lock");
        drain_kill(r, second, IS_NOT_COMMITTING);
    }
}

bool client_drain_stop_writes(struct run *r, struct server *s)
{
    s->unblock = drain_kill_blockers;
    read_only_stop_all_writes(r, s);
    s->unblock = nullptr;
    return run_ok(r);
}

/* The demotion kills whatever this has no time for. */
bool client_drain_finish(struct run *r, struct server *s)
{
    if (!r->options.dry_run && !semi_sync_count(r, s).waiting) {
        drain_kill(r, s, "TRUE");
    }
    return run_ok(r);
}
