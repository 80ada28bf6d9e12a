/* relay.c: runs a client's commands on a database server, one at a time.
 *
 * Happy path: the command is copied, and the session stops taking packets. Before a read, the loop
 * confirms with a majority what is committed, and the server is asked to wait for that. Then the
 * command is forwarded. The response goes to the client as it arrives, and the server's socket is
 * not read while the client is behind. So a slow client costs OUTPUT_MAX of memory.
 *
 * Failure modes: every failure ends the session, with error relay_failed if a packet can still be
 * sent. A driver that continued on this connection could take half a snapshot for a whole one. */
#include "node/serve/relay_impl.h"

#include "node/sql/sql_call.h"
#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/statement.h"
#include "storage/iterator.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_NOT_RELAYED \
    "the relay passes on only reads and locks, one statement at a time and without a version comment or line comment before it"
/* clang-format on */

constexpr int OUTPUT_MAX = 256 << 10; /* bytes that may wait for the client */
/* the time after the wait for which a read may still hold back dumps */
constexpr struct duration HOLD_TIME = SECONDS(2);
/* the time for which a session counts as starting: see relay_lose_server */
constexpr struct duration START_TIME = SECONDS(10);
/* the time after which a ping ends a session that has no server */
constexpr struct duration ALONE_TIME = SECONDS(5);
constexpr int ER_UNSUPPORTED_PS = 1295;
/* The node's prepared statements get the ids above this one. Those of a server stay below. */
constexpr int FIRST_ID_OF_NODE = 0x7fffffff;

static _Atomic size_t *reads_of_account(const struct relay *r)
{
    return &r->session->worker->anchor->budget.reads_of[r->session->memory.account];
}

bool relay_holds_back_dump(const struct relay *r)
{
    return *reads_of_account(r) > 0;
}

void relay_hold_dumps(struct relay *r, bool holds)
{
    env_timer_stop(&r->hold_timer);
    *reads_of_account(r) += (size_t)holds - (size_t)r->holds_dumps;
    r->holds_dumps = holds;
}

static void hold_timer_fired(struct env_timer *timer)
{
    relay_hold_dumps(CONTAINER_OF(timer, struct relay, hold_timer), false);
}

struct relay *relay_new(struct session *s, uint8_t charset, const char *db)
{
    struct relay *r = MEM_NEW(struct relay, .session = s, .charset = charset,
                              .began_at = env_now(s->env), .node_has_answered = true,
                              .command.max = SQL_TEXT_MAX);
    snprintf(r->db, sizeof r->db, "%s", db);
    env_timer_open(s->env, &r->hold_timer, hold_timer_fired);
    s->prepared_id = FIRST_ID_OF_NODE;
    return r;
}

size_t relay_memory(const struct relay *r)
{
    return r->command.len;
}

void relay_fail(struct relay *r, const char *fmt, ...)
{
    struct session *s = r->session;
    char why[ASSIGNMENT_REASON_SIZE];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(why, sizeof why, fmt, ap);
    va_end(ap);
    if (session_is_over(s)) {
        return;
    }
    env_log(s->env, ENV_INFO, "relay ends id=%lu who=%s why=\"%s\"",
            (unsigned long)s->sql.connection_id, session_name(s).text, why);
    if (!r->has_output || response_is_between_packets(&r->response)) {
        /* Between commands, the client reads this packet as the response to its next one. */
        if (s->state != SESSION_RELAYING || (r->has_output && !(s->caps & CAP_COMPRESS))) {
            wire_seq_set(s->wire, r->has_output ? r->response.next_seq : 1);
        }
        put_err(s->wire, ERROR_relay_failed, "08S01", "Holdfast's relay: %s", why);
    }
    session_send_and_end(s);
}

static struct packet pending_command(const struct relay *r)
{
    return (struct packet){.data = r->command.data, .len = r->command.len};
}

/* Hands the session back. With `on_node`, the node runs the command first. */
static void finish_command(struct relay *r, bool on_node)
{
    LOCAL_BUF(command, 0);
    struct packet p = pending_command(r);
    buf_move(&command, &r->command); /* the next command may arrive inside session_relayed */
    buf_init(&r->command, SQL_TEXT_MAX);
    r->has_output = false;
    if (!(r->session->status & STATUS_IN_TRANSACTION)) {
        relay_hold_dumps(r, false);
    }
    session_relayed(r->session, on_node ? &p : nullptr);
}

/* ---- forwarding ---- */

static bool has_response(const struct relay *r)
{
    struct packet p = pending_command(r);
    return packet_kind(&p) != COM_STMT_CLOSE && packet_kind(&p) != COM_STMT_SEND_LONG_DATA;
}

static void forward_command(struct relay *r)
{
    struct packet p = pending_command(r);
    r->phase = RELAY_FORWARDING;
    response_begin(&r->response, packet_kind(&p), r->session->caps, r->session->status);
    client_forward(r->client, &p);
}

static void end_forwarding(struct relay *r)
{
    client_forward_end(r->client);
    r->phase = RELAY_IDLE;
    finish_command(r, false);
}

void relay_command_sent(void *owner)
{
    struct relay *r = owner;
    if (!session_is_over(r->session) && !has_response(r)) {
        end_forwarding(r);
    }
}

void relay_forwarded(void *owner, const uint8_t *bytes, size_t n)
{
    struct relay *r = owner;
    struct session *s = r->session;
    if (session_is_over(s) || !n) {
        return;
    }
    int rv = has_response(r) ? response_feed(&r->response, bytes, n) : E_MALFORMED;
    if (rv < 0) {
        relay_fail(r, "%s: invalid response", relay_address(r).text);
        return;
    }
    r->has_output = true;
    wire_put_raw(s->wire, bytes, n);
    if (rv == RESPONSE_DONE) {
        s->status = r->response.status & SESSION_STATUS_FLAGS;
        if (!r->response.failed && (r->route == ROUTE_LOCK || r->route == ROUTE_UNLOCK)) {
            r->is_locked = r->route == ROUTE_LOCK;
        }
        end_forwarding(r);
        return;
    }
    session_flush(s);
    if (!session_is_over(s) && env_stream_pending(s->stream) > OUTPUT_MAX) {
        client_pause(r->client, true);
    }
}

void relay_drained(struct relay *r)
{
    if (r->phase == RELAY_FORWARDING) {
        client_pause(r->client, false);
    }
}

/* ---- waiting for the server ---- */

static void ask_for_confirmation(struct relay *r)
{
    r->phase = RELAY_CONFIRMING;
    relay_link_tell_loop(r, ASSIGNMENT_CONFIRM);
}

static void end_wait(struct relay *r)
{
    r->has_waited = true;
    env_timer_start(&r->hold_timer, HOLD_TIME);
    forward_command(r);
}

static void wait_answered(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    const char *outcome = status ? nullptr : result_value(result, 0, 0, nullptr);
    if (session_is_over(r->session)) {
        return;
    }
    if (outcome && !strcmp(outcome, "0")) {
        end_wait(r);
        return;
    }
    LOCAL_STR(reason) = status ? mem_printf("%s: %s", relay_address(r).text, result->message)
                               : mem_printf("%s has not caught up within %d s",
                                            relay_address(r).text, RELAY_LAG_S);
    relay_link_close(r, status ? FAULT_NONE : FAULT_ACCOUNT, reason);
    relay_fail(r, "%s", reason);
}

static void wait_for_server(struct relay *r, const struct gtid_set *held)
{
    struct dialect dialect = client_dialect(r->client);
    r->node_has_answered = false;
    if (gtid_set_is_empty(held) || (r->server.is_source && !dialect.waits_for_own_gtids)) {
        end_wait(r);
        return;
    }
    LOCAL_BUF(sql, SQL_VALUES_MAX);
    buf_printf(&sql, "SELECT %s('", dialect.wait_for_gtids_function);
    gtid_set_print_position(held, &sql);
    buf_printf(&sql, "', %d) LIMIT 1", RELAY_LAG_S);
    r->phase = RELAY_ASKING;
    client_query(r->client, buf_cstr(&sql), time_add(SECONDS(RELAY_LAG_S), RELAY_ANSWER_TIME),
                 wait_answered);
}

/* ---- the position of a snapshot ---- */

static void position_answered(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    size_t n = 0;
    const char *text = status ? nullptr : result_value(result, 0, 0, &n);
    gtid_set_free(r->applied);
    r->applied = gtid_set_new(client_dialect(r->client).flavour);
    if (!text || gtid_set_parse(r->applied, text, n, nullptr)) {
        relay_fail(r, "%s does not tell its GTIDs: %s", relay_address(r).text, result->message);
    } else if (!session_is_over(r->session)) {
        ask_for_confirmation(r);
    }
}

static void ask_for_position(struct relay *r)
{
    struct dialect dialect = client_dialect(r->client);
    LOCAL_STR(sql) = mem_printf("%s LIMIT 1", r->server.is_source
                                                  ? dialect.select_gtid_position
                                                  : dialect.select_applied_position);
    r->phase = RELAY_ASKING;
    client_query(r->client, sql, RELAY_ANSWER_TIME, position_answered);
}

/* Finds the first transaction in this node's files that is not in `have`, or else their end. */
[[nodiscard]] static int find_place(struct store_sub *files, const struct gtid_set *have,
                                    struct sql_position *position, struct errmsg *em)
{
    const struct fileset_entry *newest;
    struct iterator *iterator = nullptr;
    uint64_t era, end;
    const char *file;
    int rv = store_sub_visible_end(files, &newest, &end) ? 0 : ITERATOR_NOT_YET;
    uint64_t newest_era = rv ? 0 : newest->file->era;
    rv = rv ? rv : iterator_open_gtid(files, have, &iterator, em);
    rv = rv ? rv : iterator_find_new(iterator, em);
    if (rv >= 0) {
        iterator_where(iterator, &era, &file, &position->offset);
        store_public_name(era == newest_era ? 0 : era, file, position->file);
    }
    iterator_close(iterator);
    return rv < 0 ? rv : 0;
}

static void answer_with_position(struct relay *r, const struct gtid_set *held)
{
    struct errmsg em = {""};
    LOCAL_BUF(text, SQL_VALUES_MAX);
    /* A node would refuse the dump of a reader that claims the server's errant transactions. A
     * MariaDB replica does not count those among the ones that it has applied. */
    int rv = client_dialect(r->client).has_gtid_sets ? gtid_set_intersect(r->applied, held)
                                                     : gtid_set_keep_related(r->applied, held);
    rv = rv ? rv : find_place(r->session->sql.files, r->applied, &r->position, &em);
    if (rv) {
        relay_fail(r, "cannot find the position of %s in the binlog: %s", relay_address(r).text,
                   em.text[0] ? em.text : err_text(rv));
        return;
    }
    if (gtid_set_flavour(r->applied) == FLAVOUR_MYSQL) {
        gtid_set_print_lines(r->applied, &text);
    } else {
        gtid_set_print_position(r->applied, &text);
    }
    mem_free(r->position.gtids);
    r->position.gtids = mem_str(buf_cstr(&text));
    r->session->sql.position = &r->position;
    r->phase = RELAY_IDLE;
    finish_command(r, true);
}

/* ---- the steps of a command ---- */

/* COMMIT AND CHAIN begins a transaction without a wait. If that counted, a client that reconnects
 * could lock a candidate again and again while a failover waits for it. */
static bool is_in_snapshot(const struct relay *r)
{
    return r->phase == RELAY_IDLE && r->has_waited &&
           (r->is_locked || r->session->status & STATUS_IN_TRANSACTION);
}

/* A client reports its failure a moment later, and that report ends the session. */
static bool link_has_just_failed(const struct relay *r)
{
    return r->client && !client_idle(r->client);
}

void relay_continue(struct relay *r)
{
    if (session_is_over(r->session) || link_has_just_failed(r)) {
        return;
    }
    bool reads = r->route == ROUTE_ROWS || r->route == ROUTE_LOCK ||
                 (r->route == ROUTE_SCHEMA && r->node_has_answered);
    if (r->phase == RELAY_UNUSED) {
        relay_link_open(r);
    } else if (r->phase == RELAY_ALONE && r->route == ROUTE_SESSION) {
        finish_command(r, true);
    } else if (r->phase == RELAY_ALONE) {
        relay_fail(r, "%s", r->reason);
    } else if (r->route == ROUTE_NODE) {
        ask_for_position(r);
    } else if (reads && !is_in_snapshot(r)) {
        relay_hold_dumps(r, r->route == ROUTE_ROWS);
        ask_for_confirmation(r);
    } else {
        forward_command(r);
    }
}

/* Debezium never retries the start of its task, in which it only asks for variables. So a session
 * that is starting continues without a server, as if it had begun a moment later. */
void relay_lose_server(struct relay *r, const char *reason)
{
    struct session *s = r->session;
    bool is_starting = !r->has_waited && time_lt(env_since(s->env, r->began_at), START_TIME);
    bool node_can_answer = r->phase == RELAY_IDLE || (r->phase == RELAY_FORWARDING &&
                                                      r->route == ROUTE_SESSION && !r->has_output);
    if (!is_starting || !node_can_answer || session_is_over(s)) {
        relay_fail(r, "%s", reason);
        return;
    }
    relay_link_close(r, FAULT_NONE, reason);
    s->sql.autocommit_off = !(s->status & STATUS_AUTOCOMMIT);
    s->status = STATUS_AUTOCOMMIT;
    if (s->state == SESSION_RELAYING) {
        relay_continue(r);
    }
}

void relay_answered(struct relay *r, const struct assignment_answer *answer)
{
    switch (answer->kind) {
    case ASSIGNMENT_GRANTED:
    case ASSIGNMENT_REFUSED:
        CHECK(r->phase == RELAY_LEASING);
        relay_link_assigned(r, answer);
        break;
    case ASSIGNMENT_CONFIRMED:
        CHECK(r->phase == RELAY_CONFIRMING);
        if (!link_has_just_failed(r)) {
            (r->route == ROUTE_NODE ? answer_with_position : wait_for_server)(r, answer->held);
        }
        break;
    case ASSIGNMENT_REVOKED:
        /* Before RELAY_IDLE it may concern the assignment of an earlier attempt. */
        if (r->phase >= RELAY_IDLE && r->phase <= RELAY_FORWARDING) {
            relay_lose_server(r, answer->reason);
        }
        break;
    }
}

/* ---- who answers a command ---- */

static enum relay_route route_of_statement_id(struct relay *r, const struct packet *p)
{
    uint32_t id;
    bool is_relayed = r->phase == RELAY_IDLE && !statement_id(p, &id, nullptr) &&
                      (id == STATEMENT_LAST ? r->last_prepared_is_relayed : id <= FIRST_ID_OF_NODE);
    return !is_relayed                          ? ROUTE_NODE
           : packet_kind(p) == COM_STMT_EXECUTE ? ROUTE_ROWS
                                                : ROUTE_SESSION;
}

static enum relay_route route_of_command(struct relay *r, const struct packet *p)
{
    const char *text;
    size_t n;
    switch (packet_kind(p)) {
    case COM_QUERY:
        return command_query(p, r->session->caps, &text, &n, nullptr) ? ROUTE_NODE
                                                                      : relay_route_of(text, n);
    case COM_STMT_PREPARE: return relay_route_of((const char *)p->data + 1, p->len - 1);
    case COM_STMT_EXECUTE:
    case COM_STMT_FETCH:
    case COM_STMT_RESET:
    case COM_STMT_SEND_LONG_DATA:
    case COM_STMT_CLOSE: return route_of_statement_id(r, p);
    case COM_INIT_DB: return ROUTE_SESSION;
    case COM_PING: return r->phase == RELAY_IDLE ? ROUTE_SESSION : ROUTE_NODE;
    case COM_RESET_CONNECTION: return r->phase == RELAY_IDLE ? ROUTE_UNLOCK : ROUTE_NODE;
    default: return ROUTE_NODE;
    }
}

/* True: the command has got an error. */
static bool refuse_command(struct relay *r, const struct packet *p)
{
    struct wire *wire = r->session->wire;
    bool is_lock = r->route == ROUTE_LOCK || r->route == ROUTE_UNLOCK;
    if (packet_kind(p) == COM_CHANGE_USER) {
        relay_fail(r, "a connection cannot change its user");
    } else if (packet_kind(p) == COM_PING && r->phase == RELAY_ALONE &&
               time_gt(env_since(r->session->env, r->alone_since), ALONE_TIME)) {
        relay_fail(r, "%s", r->reason); /* so that a pool replaces the connection before a read */
    } else if (p->len > SQL_TEXT_MAX && r->route != ROUTE_NODE) {
        relay_fail(r, "a command has %zu bytes, and the limit is %d", p->len, SQL_TEXT_MAX);
    } else if (r->route == ROUTE_REFUSED) {
        session_note_access(r->session, "RELAY (not a read)", true);
        put_err_text(wire, ER_NOT_SUPPORTED_YET, nullptr, MSG_NOT_RELAYED);
    } else if (packet_kind(p) == COM_STMT_PREPARE && is_lock) {
        put_err_text(wire, ER_UNSUPPORTED_PS, "HY000", "the relay does not prepare locks");
    } else {
        return false;
    }
    return true;
}

bool relay_take_command(struct relay *r, const struct packet *p)
{
    struct session *s = r->session;
    unsigned kind = packet_kind(p);
    s->sql.position = nullptr;
    r->route = route_of_command(r, p);
    if (kind == COM_STMT_PREPARE) {
        r->last_prepared_is_relayed = r->route != ROUTE_NODE;
    }
    session_enter(s, SESSION_RELAYING);
    if (refuse_command(r, p)) {
        if (!session_is_over(s)) {
            session_enter(s, SESSION_READY);
            wire_seq_reset(s->wire);
        }
        return true;
    }
    if (kind == COM_BINLOG_DUMP || kind == COM_BINLOG_DUMP_GTID) {
        relay_link_close(r, FAULT_NONE, "this connection has asked for the binlog");
    }
    bool may_tell_position = r->route == ROUTE_NODE &&
                             (kind == COM_QUERY || kind == COM_STMT_EXECUTE);
    r->node_has_answered |= may_tell_position;
    if ((r->route == ROUTE_NODE && !(may_tell_position && is_in_snapshot(r))) ||
        (r->route == ROUTE_SESSION && r->phase == RELAY_ALONE)) {
        session_enter(s, SESSION_READY);
        return false;
    }
    if (kind == COM_RESET_CONNECTION) {
        session_reset(s);
    }
    buf_bytes(&r->command, p->data, p->len);
    relay_continue(r);
    return true;
}
