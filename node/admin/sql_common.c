/* sql_common.c: what the handlers of several statements need: roles, values that only the loop
 * knows, times, quoted text. */
#include "node/admin/handler.h"
#include "storage/iterator.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

const char *sql_needed(uint32_t roles)
{
    roles &= ~(uint32_t)(ROLE_GATE | ROLE_BACKUP |
                         ROLE_WATCH); /* only these programs should have them */
    return roles == SQL_ANYBODY   ? ""
           : roles == SQL_ADMIN   ? "CLUSTER_ADMIN"
           : roles == SQL_READER  ? "REPLICATION SLAVE, CLUSTER_ADMIN"
           : roles & ROLE_REPLICA ? "REPLICATION SLAVE, REPLICATION CLIENT, CLUSTER_ADMIN"
                                  : "REPLICATION CLIENT, CLUSTER_ADMIN";
}

bool sql_require_role(struct sql_call *call, uint32_t roles)
{
    return call->session->roles & roles ||
           sql_error(
               call, 1227, "42000",
               "Access denied; you need (at least one of) the %s privilege(s) for this operation",
               sql_needed(roles));
}

const char *sql_ask(struct sql_call *call, const char *name)
{
    struct sql_statement *s = call->statement;
    const char *value = call->session->loop_values ? sql_vars_get(call->session->loop_values, name)
                                                   : nullptr;
    /* Only a statement on a worker can ask the loop for a value. A statement that already runs on
     * the loop may not use such a value. */
    if (!value && call->control) {
        sql_fail(call, ERROR_invalid_argument, "a constant value is expected here");
        return nullptr;
    }
    if (!value && (call->asks || !call->failed)) {
        s->asks = s->asks ? s->asks : sql_vars_new();
        if (sql_vars_set(s->asks, name, nullptr)) {
            sql_fail(call, ERROR_limit_exceeded,
                     "the statement uses too many variables and functions");
            return nullptr;
        }
        call->asks = call->failed = true;
    }
    return value;
}

bool sql_waits_for_file(struct sql_call *call, int rv, const struct errmsg *em)
{
    /* less than the timeout of the holdfast command */
    constexpr struct duration PAUSE = MILLISECONDS(5);
    constexpr struct duration WAIT_TIME = SECONDS(8);
    struct sql_statement *s = call->statement;
    struct instant now = env_now(call->env);
    if (rv != ITERATOR_WAITS) {
        return false;
    }
    s->waits_since = time_is_set(s->waits_since) ? s->waits_since : now;
    if (time_gt(time_diff(now, s->waits_since), WAIT_TIME)) {
        sql_fail(call, ERROR_busy, "%s; try again", em->text);
    } else {
        s->again_at = time_add(time_add(now, PAUSE),
                               duration_div(time_diff(now, s->waits_since), 50));
        s->asks = s->asks ? s->asks : sql_vars_new();
        call->asks = call->failed = true;
    }
    return true;
}

bool sql_majority_confirms(struct sql_call *call)
{
    sql_wants_current(call);
    if (call->request->current < 0) {
        sql_fail(call, ERROR_no_majority, "%s, so the source may have changed",
                 call->request->current == E_BUSY ? "this node has not caught up with the cluster"
                                                  : "no majority of the cluster answers");
    }
    return call->request->current > 0;
}

bool sql_read_server_address(struct sql_call *call, struct env_addr *addr)
{
    const char *text = sql_take_public(call);
    *addr = (struct env_addr){};
    return text &&
           ((!env_addr_parse(text, 3306, addr, nullptr) && !addr->is_path && !strchr(text, ',')) ||
            sql_fail(call, ERROR_step_refused, "invalid address '%.64s'", text));
}

bool sql_read_text(struct sql_call *call, const char *option, char *to, size_t size)
{
    const char *text = sql_take_string(call);
    if (!text) {
        return false;
    }
    if (strlen(text) >= size) {
        return sql_error(call, 1231, "42000", "the value of %s is longer than %zu bytes", option,
                         size - 1);
    }
    snprintf(to, size, "%s", text);
    return true;
}

bool sql_read_public(struct sql_call *call, const char *option, char *to, size_t size)
{
    bool ok = sql_read_text(call, option, to, size);
    sql_disclose(call);
    return ok;
}

void sql_propose(struct sql_call *call, control_build *build, const void *what, size_t n)
{
    call->later = true;
    control_change(call->control, call->request, build, what, n);
}

/* Also accepts a T between date and time, a fraction, and a Z at the end. Seconds may be missing,
 * and so may the whole time. All times are UTC, as those of NOW(). */
bool sql_read_time(const char *text, uint32_t *time)
{
    struct tm tm = {.tm_hour = 0};
    const char *end = strptime(text, "%Y-%m-%d", &tm);
    if (end && (*end == ' ' || *end == 'T')) {
        end = strptime(end + 1, "%H:%M", &tm);
        end = end && *end == ':' ? strptime(end + 1, "%S", &tm) : end;
    }
    if (end && *end == '.') {
        end += 1 + strspn(end + 1, "0123456789");
    }
    if (!end || (*end && strcmp(end, "Z") != 0)) {
        return false;
    }
    time_t at = timegm(&tm);
    *time = at < 0 ? 0 : at > UINT32_MAX ? UINT32_MAX : (uint32_t)at;
    return true;
}

void sql_time_text(struct wall_time wall, char text[SQL_TIME_SIZE])
{
    time_t seconds = (time_t)(wall_time_s(wall));
    struct tm tm;
    text[0] = 0;
    if (time_is_set(wall) && gmtime_r(&seconds, &tm)) {
        strftime(text, SQL_TIME_SIZE, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
}
