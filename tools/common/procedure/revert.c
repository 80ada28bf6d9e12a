/* revert.c: reverts the changes of a procedure that has failed.
 *
 * Failure modes:
 * - The connection to a server was lost, or an answer is overdue: a new connection is used.
 * - A server cannot be reached. Then nothing more is undone, because the order matters: if
 *   semi-sync is still on there and the cluster stops following, commits wait.
 * - A statement is refused. The others are run anyway. */
#include "tools/common/procedure/revert.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

struct revert {
    struct revert *older;
    struct server *server; /* NULL: the cluster */
    char *sql;
};

void revert_begin(struct run *r)
{
    CHECK(!r->reverts && !r->change.has_step);
    revert_forget(r);
    r->reverts = true;
}

void revert_add(struct run *r, struct server *s, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    if (r->may_have_run) {
        r->revert = MEM_NEW(struct revert, .older = r->revert, .server = s,
                            .sql = mem_str(buf_cstr(&sql)));
    }
}

void revert_forget(struct run *r)
{
    while (r->revert) {
        struct revert *u = r->revert;
        r->revert = u->older;
        mem_free(u->sql);
        mem_free(u);
    }
}

static void revert_put(const struct revert *u, struct buf *lines)
{
    buf_printf(lines, "\n  %s> %s;", u->server ? u->server->name : "holdfast", u->sql);
}

bool revert_put_pending(const struct run *r, struct buf *lines)
{
    for (const struct revert *u = r->revert; r->reverts && u; u = u->older) {
        revert_put(u, lines);
    }
    return lines->len;
}

/* A server refuses to uninstall a plugin until it has noticed that its replica is gone. So a
 * refused statement is tried again for a while. */
static void revert_on_server(struct run *r, struct server *s, const char *sql)
{
    constexpr int TRIES = 20;
    constexpr int RETRY_US = 500000;
    struct attempt attempt = run_attempt(r);
    if (!s->conn) {
        server_reconnect(r, s);
    }
    server_change(r, s, "%s", sql);
    for (unsigned i = 1; !run_ok(r) && s->conn && i < TRIES; i++) {
        run_recover(r, attempt, nullptr);
        usleep(RETRY_US);
        server_ask(r, s, "%s", sql);
    }
}

void revert_if_failed(struct run *r)
{
    LOCAL_BUF(left, RUN_TEXT_MAX);
    bool unreachable = false;
    CHECK(r->reverts);
    r->reverts = false;
    if (!r->revert || run_ok(r)) {
        return;
    }
    r->must_finish = true; /* also afterwards: the procedure only ends now */
    struct cleanup cleanup = run_cleanup_begin(r);
    run_say(r, "%s", "");
    run_step(r, "Undo the changes");
    for (const struct revert *u = r->revert; u; u = u->older) {
        struct attempt attempt = run_attempt(r);
        if (!unreachable && u->server) {
            revert_on_server(r, u->server, u->sql);
            unreachable = !u->server->conn;
        } else if (!unreachable) {
            run_change(r, "%s", u->sql);
        }
        if (run_recover(r, attempt, "cannot undo a change") || unreachable) {
            revert_put(u, &left);
        }
    }
    revert_forget(r);
    run_cleanup_end(r, &cleanup);
    if (left.len) {
        run_explain(r, "Not everything was undone. Run these statements, in this order:%s",
                    buf_cstr(&left));
    } else {
        run_explain(r, "The changes were undone.");
    }
}
