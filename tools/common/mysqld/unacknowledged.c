/* unacknowledged.c: decides whether the errant transactions of an old source are only commits that
 * were waiting for an ACK when it crashed; see unacknowledged.h.
 *
 * All of this must be true:
 * - A failover has replaced the server while it was protected, and it has not rejoined since.
 * - The transactions are in the binlog file that it was writing then, so they precede its restart.
 * - That file ends with a crash. An orderly shutdown would have let the waiting commits return.
 *
 * The binlog does not show a shutdown that was killed halfway, nor that semi-sync was disabled. So
 * the returned sentence names these exceptions, and a rebuild asks the operator about them.
 *
 * Failure mode: if anything cannot be read, the result is that clients may have been told. */
#include "tools/common/mysqld/unacknowledged.h"

#include "tools/common/mysqld/errant.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

/* clang-format off */
#define MSG_NEVER_ACKNOWLEDGED \
    "These transactions never got their ACK. So no client was told that they committed, unless somebody ended their wait before the crash: by disabling semi-sync there, "
/* clang-format on */

/* Each waiting commit occupies a session, and MySQL allows no more sessions than this. More
 * transactions therefore mean that some of them have returned. */
constexpr int TRANSACTIONS_MAX = 100000;

struct tail_reading {
    const char *file;
    uint64_t end; /* of the last event */
    struct buf sessions;
    struct gtid gtid;    /* of the last transaction whose session is listed */
    bool names_sessions; /* each transaction begins with a query event, which names its session */
    bool is_doubtful;
};

/* A session with two transactions has seen the first one succeed. */
static bool session_is_new(struct tail_reading *t, const struct own_event *e)
{
    struct event_query q;
    if (e->header->type != EVENT_QUERY || !t->names_sessions ||
        (t->sessions.len && gtid_equal(&t->gtid, e->gtid))) {
        return true;
    }
    if (event_query_read(e->format, e->bytes, e->header->size, &q, nullptr)) {
        return false;
    }
    for (struct cur c = cur_of(t->sessions.data, t->sessions.len); cur_left(&c);) {
        if (cur_u32(&c) == q.thread) {
            return false;
        }
    }
    t->gtid = *e->gtid;
    buf_u32(&t->sessions, q.thread);
    return !t->sessions.err;
}

static bool take_tail_event(void *arg, const struct own_event *e)
{
    struct tail_reading *t = arg;
    t->end = e->header->log_pos;
    t->is_doubtful = strcmp(e->file, t->file) != 0 || !session_is_new(t, e);
    return !t->is_doubtful;
}

/* A shutdown and a rotation each write one more event. */
static bool file_ends_with_crash(struct run *r, struct server *s, const struct tail_reading *t)
{
    LOCAL_BUF(file, RUN_TEXT_MAX);
    sql_literal(&file, "", t->file);
    struct attempt attempt = run_attempt(r);
    bool is_closed = server_ask(r, s, "%s", s->dialect.show_binlog_status) &&
                     strcmp(run_cell(r, 0, "File"), t->file) != 0;
    server_ask(r, s, "SHOW BINLOG EVENTS IN %s FROM %" PRIu64 " LIMIT 1", buf_cstr(&file), t->end);
    return !run_recover(r, attempt, nullptr) && is_closed && !r->rows.nrows;
}

const char *unacknowledged_explain(struct run *r, struct server *s)
{
    const struct change *change = changes_that_replaced(run_changes(r), s->server_id);
    if (!run_ok(r) || !change || change->doubt[0] ||
        (uint64_t)time(nullptr) >= change->fenced_until) {
        return nullptr;
    }
    /* A switchover leaves no waiting commit, and a replica's commits wait for nothing. A gate has
     * better evidence, and would have rewound the server if that had been safe. */
    struct known_server k = known_server_find(r, s->server_id);
    if (change->kind == SOURCE_CHANGE_SWITCHOVER || s->channels || !k.status.replaced_by ||
        known_server_has_gate(&k)) {
        return nullptr;
    }
    LOCAL_GTIDS(errant) = gtid_lacking(s->has, r->held, nullptr);
    struct tail_reading t = {.file = change->file,
                             .names_sessions = s->dialect.has_gtid_sets,
                             .sessions.max = TRANSACTIONS_MAX * sizeof(uint32_t)};
    struct errmsg em;
    bool is_tail = !errant_read(r, s, errant, r->held, ERRANT_GLANCE_S, take_tail_event, &t, &em) &&
                   t.end > change->position && !t.is_doubtful && file_ends_with_crash(r, s, &t);
    buf_free(&t.sessions);
    return !is_tail ? nullptr
           : s->dialect.kill_query_releases_commit
               ? MSG_NEVER_ACKNOWLEDGED "by beginning a shutdown, or with KILL QUERY."
               : MSG_NEVER_ACKNOWLEDGED "or by beginning a shutdown.";
}
