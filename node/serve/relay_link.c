/* relay_link.c: opens and closes a relay's connection to a database server.
 *
 * Happy path: the loop assigns a server, and the relay logs in. It checks that this is the right
 * server, that it is online, and that the account cannot write. Only then does any command of the
 * client go there.
 *
 * Failure modes: if one of these steps fails, the relay reports that to the loop and asks for
 * another server. After ATTEMPTS_MAX, or if there is none, it stays alone.
 *
 * Two things outlast the session. A login is completed, because a server blocks an address whose
 * logins break off. And a running statement is killed over a second connection, because a server
 * may not notice for hours that its client has gone. The assignment counts against the quota until
 * then. */
#include "node/serve/relay_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/policy/grants.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int ATTEMPTS_MAX = 3;

/* The capabilities that change a server's responses. CAP_MULTI_STATEMENTS is left out, so that the
 * server runs only the statement that was routed. */
#define CAPS_PASSED_ON \
    ((uint32_t)(CAP_DEPRECATE_EOF | CAP_FOUND_ROWS | CAP_MULTI_RESULTS | CAP_PS_MULTI_RESULTS))

struct relay_address relay_address(const struct relay *r)
{
    struct relay_address address;
    env_addr_format(&r->server.addr, address.text, sizeof address.text);
    return address;
}

static void send_request(struct relay *r, enum assignment_verb verb, enum assignment_fault fault)
{
    const struct session *s = r->session;
    struct assignment_request request = {
        .verb = verb, .connection_id = s->sql.connection_id, .fault = fault};
    memcpy(request.user, s->sql.user, sizeof request.user);
    memcpy(request.reason, r->reason, sizeof request.reason);
    session_note_assignment(s->worker, &request);
}

void relay_link_tell_loop(struct relay *r, enum assignment_verb verb)
{
    send_request(r, verb, FAULT_NONE);
}

/* ---- closing ---- */

void relay_link_close(struct relay *r, enum assignment_fault fault, const char *reason)
{
    if (r->phase == RELAY_ALONE) {
        return;
    }
    snprintf(r->reason, sizeof r->reason, "%s", reason);
    (r->session->worker->closing ? client_end : client_free)(&r->client);
    if (r->phase != RELAY_UNUSED) {
        send_request(r, ASSIGNMENT_CLOSE, fault);
    }
    r->phase = RELAY_ALONE;
    r->alone_since = env_now(r->session->env);
    if (r->is_awaited) {
        env_post(r->session->env, &r->session->end_msg);
    }
}

void relay_abandon(struct relay *r)
{
    if (r->is_awaited) {
        relay_link_close(r, FAULT_NONE, "");
    }
}

static void open_client(struct relay *r, const struct client_handler *handler)
{
    const struct session *s = r->session;
    uint32_t caps = (CAPS_CLIENT & ~CAPS_PASSED_ON) | (s->caps & CAPS_PASSED_ON);
    r->client = client_open_with(s->env, &r->server.settings, &r->key, &r->server.trust,
                                 &r->server.addr, caps, handler, r);
}

static void kill_answered(void *owner, int status, const struct result *result)
{
    (void)status, (void)result; /* the statement may have ended meanwhile */
    relay_link_close(owner, FAULT_NONE, "");
}

static void killer_logged_in(void *owner)
{
    struct relay *r = owner;
    LOCAL_STR(sql) = mem_printf("KILL %lu", (unsigned long)r->thread_id);
    client_query(r->client, sql, RELAY_ANSWER_TIME, kill_answered);
}

static void killer_failed(void *owner, uint16_t, const char *why)
{
    struct relay *r = owner;
    relay_link_close(r, client_login_broke_off(r->client) ? FAULT_BROKE_OFF : FAULT_NONE, why);
}

bool relay_free(struct relay *r)
{
    static const struct client_handler killer = {.ready = killer_logged_in,
                                                 .failed = killer_failed};
    relay_hold_dumps(r, false);
    bool may_wait = !r->session->worker->closing;
    if (may_wait && (r->phase == RELAY_FORWARDING || r->phase == RELAY_ASKING)) {
        client_free(&r->client);
        r->phase = RELAY_KILLING;
        open_client(r, &killer);
    }
    r->is_awaited = may_wait && (r->phase == RELAY_LOGIN || r->phase == RELAY_KILLING);
    if (r->is_awaited) {
        return false;
    }
    relay_link_close(r, FAULT_NONE, "");
    env_timer_close(&r->hold_timer);
    buf_free(&r->command);
    gtid_set_free(r->applied);
    mem_free(r->position.gtids);
    explicit_bzero(r, sizeof *r);
    mem_free(r);
    return true;
}

/* ---- opening ---- */

void relay_link_open(struct relay *r)
{
    r->phase = RELAY_LEASING;
    r->attempts++;
    relay_link_tell_loop(r, ASSIGNMENT_OPEN);
}

/* Gives up a server to which no command of the client has gone. */
__attribute__((format(printf, 3, 4))) static void try_other_server(struct relay *r,
                                                                   enum assignment_fault fault,
                                                                   const char *fmt, ...)
{
    char why[ASSIGNMENT_REASON_SIZE];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(why, sizeof why, fmt, ap);
    va_end(ap);
    LOCAL_STR(reason) = mem_printf("%s: %s", relay_address(r).text, why);
    relay_link_close(r, fault, reason);
    if (session_is_over(r->session)) {
        return;
    }
    if (r->attempts < ATTEMPTS_MAX) {
        relay_link_open(r);
    } else {
        relay_continue(r);
    }
}

static void link_is_ready(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    if (status) {
        relay_fail(r, "%s: %s", relay_address(r).text, result->message);
        return;
    }
    LOCAL_STR(access) = mem_printf("RELAY TO '%s'", relay_address(r).text);
    session_note_access(r->session, access, false);
    r->session->status = result->status & SESSION_STATUS_FLAGS;
    r->phase = RELAY_IDLE;
    relay_continue(r);
}

/* After an error the session keeps utf8mb4, as it would after a login with an unknown character
 * set. */
static void link_charset_answered(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    LOCAL_BUF(sql, 256);
    if (r->db[0]) {
        buf_str(&sql, "USE ");
        sql_put_name(&sql, r->db);
    } else if (status) {
        buf_str(&sql, "DO 0"); /* an error has no status flags */
    } else {
        link_is_ready(r, 0, result);
        return;
    }
    client_query(r->client, buf_cstr(&sql), RELAY_ANSWER_TIME, link_is_ready);
}

static void link_grants_answered(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    char privilege[64];
    if (status || !result->nrows) {
        try_other_server(r, FAULT_ACCOUNT, "SHOW GRANTS failed: %s", result->message);
    } else if (grants_find_writing(result, privilege, sizeof privilege)) {
        try_other_server(
            r, FAULT_ACCOUNT,
            "the database account has the privilege %s, and the relay is only for accounts that cannot write; revoke it",
            privilege);
    } else {
        /* In the login, a character set that the server rejects would count as a broken login. */
        LOCAL_STR(name) = mem_printf(
            "(SELECT CHARACTER_SET_NAME FROM information_schema.COLLATIONS WHERE ID = %u)",
            r->charset);
        LOCAL_STR(sql) = mem_printf(
            "SET character_set_client = %s, character_set_results = %s, collation_connection = %u",
            name, name, r->charset);
        client_query(r->client, sql, RELAY_ANSWER_TIME, link_charset_answered);
    }
}

static void link_identity_answered(void *owner, int status, const struct result *result)
{
    struct relay *r = owner;
    const char *id = result_value(result, 0, 0, nullptr),
               *offline = result_value(result, 0, 1, nullptr);
    if (status || !id || !offline) {
        try_other_server(r, FAULT_ACCOUNT, "%s", result->message);
    } else if (strtoul(id, nullptr, 10) != r->server.server_id) {
        try_other_server(r, FAULT_SERVER, "it has the server_id %.10s instead of %lu", id,
                         (unsigned long)r->server.server_id);
    } else if (strcmp(offline, "0") != 0) {
        try_other_server(r, FAULT_SERVER, "it is offline");
    } else if ((client_server(r->client)->caps ^ r->session->caps) & CAP_DEPRECATE_EOF) {
        try_other_server(r, FAULT_SERVER, "it does not support the client's protocol options");
    } else {
        client_query(r->client, "SHOW GRANTS", RELAY_ANSWER_TIME, link_grants_answered);
    }
}

static void link_logged_in(void *owner)
{
    struct relay *r = owner;
    relay_link_tell_loop(r, ASSIGNMENT_LOGGED_IN);
    if (session_is_over(r->session)) {
        relay_link_close(r, FAULT_NONE, "");
        return;
    }
    r->phase = RELAY_CHECKING;
    r->thread_id = client_server(r->client)->thread_id;
    LOCAL_STR(sql) = mem_printf("SELECT @@server_id, @@GLOBAL.%s LIMIT 1",
                                client_dialect(r->client).offline_test);
    client_query(r->client, sql, RELAY_ANSWER_TIME, link_identity_answered);
}

static void link_failed(void *owner, uint16_t code, const char *why)
{
    struct relay *r = owner;
    if (r->phase == RELAY_LOGIN && client_login_broke_off(r->client)) {
        try_other_server(r, FAULT_BROKE_OFF, "%s", why);
    } else if (r->phase == RELAY_LOGIN || r->phase == RELAY_CHECKING) {
        /* The numbers from 2000 to 2999 are errors of the client, not refusals by the server. */
        bool is_unreachable = code >= 2000 && code < 3000;
        try_other_server(r, is_unreachable ? FAULT_SERVER : FAULT_ACCOUNT, "%s", why);
    } else {
        LOCAL_STR(reason) = mem_printf("%s: %s", relay_address(r).text, why);
        relay_lose_server(r, reason);
        relay_link_close(r, FAULT_NONE, reason);
    }
}

void relay_link_assigned(struct relay *r, const struct assignment_answer *answer)
{
    static const struct client_handler handler = {.ready = link_logged_in,
                                                  .failed = link_failed,
                                                  .forwarded = relay_forwarded,
                                                  .drained = relay_command_sent};
    const struct session *s = r->session;
    const struct view *view = s->worker->view;
    if (answer->kind == ASSIGNMENT_REFUSED) {
        relay_link_close(r, FAULT_NONE, answer->reason);
        relay_continue(r);
        return;
    }
    /* A session ends as soon as its account is dropped, or loses the relay. */
    const struct user_account *account = view_account(view, s->sql.user, s->sql.account_host);
    CHECK(account && account->relay.is_on);
    r->key = view->seal_key;
    r->server = answer->server;
    memcpy(r->server.settings.user, account->name, sizeof account->name);
    memcpy(r->server.settings.password, account->relay.password, sizeof account->relay.password);
    r->server.settings.seal = account->relay.seal;
    if (account->relay.seal.key && account->relay.seal.key != r->key.id) {
        relay_link_close(
            r, FAULT_NONE,
            "the account's password was encrypted with a different [raft] secret_file; set it again with holdfast user passwd");
        relay_continue(r);
        return;
    }
    r->phase = RELAY_LOGIN;
    open_client(r, &handler);
}
