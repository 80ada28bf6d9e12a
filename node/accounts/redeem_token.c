/* redeem_token.c: answers the holder of a token, who has connected to the members' port.
 *
 * Happy path: TLS has proved that the holder has the token. This member runs a few statements for
 * it, one after the other. They go to the leader like those of any client. The first one counts the
 * use. For a new node, the second one lets the cluster expect it. Only when all are committed does
 * the answer get the node's id and the members' secret. For a gate or a backup host, the other
 * statements create its account, with the password that the holder has chosen; the answer has
 * nothing secret. The last statement notes that the use is finished.
 *
 * A gate first sends a request that counts no use. Its one statement looks for a lock on the
 * server.
 *
 * Failure modes: the first statement that fails aborts the request, and its error is the answer. If
 * the holder gets no answer, it sends the same request again, so each statement must be
 * repeatable. */
#include "node/accounts/accounts_impl.h"
#include "node/admin/handler.h"
#include "node/accounts/tokens.h"
#include "node/admin/members/members.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/state/credentials.h"
#include "raft/state/servers.h"

#include <openssl/sha.h>

#include <stdio.h>
#include <string.h>

constexpr int REDEEMING_MAX = 16; /* holders that wait for the leader at the same time */

struct redemption {
    struct sql_request statement; /* the one that runs */
    struct view *view;
    uint64_t ticket;
    char id[TOKEN_ID_SIZE];
    char from[AUDIT_ADDRESS_SIZE]; /* the holder's address */
    struct token_request request;
    unsigned step; /* number of statements that have succeeded */
};

static void redeem_send(struct control *control, uint64_t ticket, struct token_answer *answer)
{
    LOCAL_SECRET(b, TOKEN_MESSAGE_MAX);
    token_answer_put(&b, answer);
    cluster_answer_holder(control->cluster, ticket, &b);
    explicit_bzero(answer, sizeof *answer);
}

static void redeem_refuse(struct control *control, uint64_t ticket, enum token_verdict verdict,
                          const char *why)
{
    struct token_answer answer = {.verdict = (uint8_t)verdict};
    snprintf(answer.why, sizeof answer.why, "%.*s", (int)sizeof answer.why - 1, why);
    redeem_send(control, ticket, &answer);
}

static void redeem_describe(const struct control *control, struct token_answer *answer)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct env_addr own;
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX), length = 0;
    static_assert(sizeof answer->members > CLUSTER_MEMBERS_MAX * sizeof infos->address, "room");
    *answer = (struct token_answer){.verdict = TOKEN_ACCEPTED,
                                    .client_port = control->address.port};
    snprintf(answer->cluster_id, sizeof answer->cluster_id, "%s", cluster_name(control->cluster));
    snprintf(answer->name, sizeof answer->name, "%s", control->config->name);
    for (size_t i = 0; i < n; i++) {
        length += (size_t)snprintf(answer->members + length, sizeof answer->members - length, "%s ",
                                   infos[i].address);
        if (infos[i].role == CLUSTER_INVITED) {
            size_t used = strlen(answer->awaited);
            snprintf(answer->awaited + used, sizeof answer->awaited - used, "%s ",
                     infos[i].address);
        }
        if (infos[i].self && !env_addr_parse(infos[i].address, 0, &own, nullptr)) {
            answer->member_port = own.port;
        }
    }
}

static void redeem_describe_for_host(const struct control *control, const char *id,
                                     const struct token_request *request,
                                     struct token_answer *answer)
{
    const struct record_token *t = tokens_find(control, id);
    struct token_user user = token_request_user(request);
    LOCAL_BUF(pem, TOKEN_MESSAGE_MAX);
    (void)tls_ctx_certificate(control->tls, &pem);
    snprintf(answer->certificate, sizeof answer->certificate, "%s", buf_cstr(&pem));
    static_assert(sizeof answer->client_address >= MEMBER_ADDRESS_SIZE, "room");
    nodes_own_address(control, answer->client_address);
    answer->has_gate_account = tokens_account_exists(control, user.name);
    answer->is_used_up = !t || t->used >= t->uses;
    const struct state *state = cluster_state(control->cluster);
    const struct record_credential *c =
        credentials_find(state, servers_get(state, request->server_id).address);
    bool is_own = c && own_account_meant_by(state->source.user) == OWN_REPLICATION;
    snprintf(answer->source_user, sizeof answer->source_user, "%s",
             answer->is_used_up ? ""
             : is_own           ? c->logins[OWN_REPLICATION].user
                                : state->source.user);
}

/* All statements have succeeded. */
static void redeem_grant(struct control *control, const struct redemption *r)
{
    struct token_answer answer;
    redeem_describe(control, &answer);
    if (r->request.kind == TOKEN_FOR_NODE) {
        CHECK(r->request.uses);
        const struct member_plan *plan = state_members_expected_at(
            &cluster_state(control->cluster)->members, r->request.address);
        if (!plan) {
            redeem_refuse(control, r->ticket, TOKEN_TRY_AGAIN,
                          "this member lags behind the leader");
            return;
        }
        answer.node_id = plan->id;
        answer.secret_length = (uint16_t)control->secret.len;
        memcpy(answer.secret, control->secret.data, control->secret.len);
    } else {
        redeem_describe_for_host(control, r->id, &r->request, &answer);
    }
    if (r->request.uses) {
        env_log(control->loop, ENV_INFO,
                "tokens: a token was used id=%s kind=%s address=%s server_id=%" PRIu32, r->id,
                TOKEN_KIND_NAMES[r->request.kind], r->request.address, r->request.server_id);
    }
    redeem_send(control, r->ticket, &answer);
}

/* The log gets only a hash of the claim, so whoever reads it cannot repeat a request. The hash
 * covers the address and the server_id, so that one claim admits one node or one gate. */
static void redeem_put_use(const struct redemption *r, struct buf *sql)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char use[2 * TOKEN_CLAIM_BYTES + 1];
    LOCAL_SECRET(request, TOKEN_MESSAGE_MAX);
    token_request_put(&request, &r->request);
    hex_write(use, SHA256(request.data, request.len, digest), TOKEN_CLAIM_BYTES);
    buf_printf(sql, "ALTER TOKEN '%s' USE '%s'", r->id, use);
    if (r->request.kind == TOKEN_FOR_NODE) {
        buf_printf(sql, " FOR MEMBER '%s'", r->request.address);
    } else {
        buf_printf(sql, " FOR GATE '%s'", token_request_user(&r->request).name);
    }
}

/* Appends nothing if no statement is left. */
static void redeem_put_statement(const struct redemption *r, struct buf *sql)
{
    if (!r->request.uses) {
        if (r->step == 0) {
            buf_printf(sql, "CHECK SERVER %" PRIu32 " HAS LOCK '%s'", r->request.server_id,
                       r->request.lock);
        }
    } else if (r->step == 0) {
        redeem_put_use(r, sql);
    } else if (r->step == 1 && r->request.kind == TOKEN_FOR_NODE) {
        buf_printf(sql, "ALTER CLUSTER EXPECT MEMBER '%s'", r->request.address);
    } else if (r->step == 1) {
        char password[2 * TOKEN_CLAIM_BYTES + 1];
        hex_write(password, r->request.claim, sizeof r->request.claim);
        buf_printf(sql, "CREATE USER IF NOT EXISTS '%s' IDENTIFIED BY '%s' REQUIRE SSL",
                   token_request_user(&r->request).name, password);
        explicit_bzero(password, sizeof password);
    } else if (r->step == 2 && r->request.kind != TOKEN_FOR_NODE) {
        buf_printf(sql, "GRANT %s ON *.* TO '%s'",
                   r->request.kind == TOKEN_FOR_GATE ? "SERVER_GATE"
                                                     : "REPLICATION CLIENT, SERVER_BACKUP",
                   token_request_user(&r->request).name);
    } else if (r->step == (r->request.kind != TOKEN_FOR_NODE ? 3 : 2)) {
        redeem_put_use(r, sql);
        buf_str(sql, " FINISH");
    }
}

static void redeem_end(struct redemption *r)
{
    r->statement.control->accounts->redeeming--;
    reply_free(&r->statement.reply);
    view_unref(r->view);
    mem_free(r);
}

static void redeem_statement_done(struct sql_request *statement);

static void redeem_run_next(struct control *control, struct redemption *r)
{
    LOCAL_SECRET(sql, TOKEN_MESSAGE_MAX);
    redeem_put_statement(r, &sql);
    if (!sql.len) {
        redeem_grant(control, r);
        redeem_end(r);
        return;
    }
    struct sql_session node = {
        .env = control->loop,
        .view = r->view,
        .by_socket = true,
        .roles = ROLE_ADMIN,
        .author = {.origin = AUDIT_BY_TOKEN, .node = cluster_id(control->cluster)}};
    snprintf(node.author.account, sizeof node.author.account, "%s", r->id);
    memcpy(node.author.address, r->from, sizeof r->from);
    reply_free(&r->statement.reply);
    r->statement = (struct sql_request){
        .control = control, .worker = control->loop, .done = redeem_statement_done};
    sql_run_as(control, node, buf_cstr(&sql), sql.len, &r->statement);
}

static void redeem_continue(struct env_msg *msg)
{
    struct redemption *r = CONTAINER_OF(msg, struct redemption, statement.msg);
    struct control *control = r->statement.control;
    const struct reply *reply = &r->statement.reply;
    if (control->closing) {
        redeem_end(r);
    } else if (reply->kind == REPLY_ERROR) {
        redeem_refuse(control, r->ticket,
                      error_passes(reply->code) ? TOKEN_TRY_AGAIN : TOKEN_REFUSED, reply->message);
        redeem_end(r);
    } else {
        r->step++;
        redeem_run_next(control, r);
    }
}

/* This call may come from inside the state machine, so the work continues in a message. */
static void redeem_statement_done(struct sql_request *statement)
{
    if (statement->control->closing) {
        redeem_end(CONTAINER_OF(statement, struct redemption, statement));
    } else {
        env_post_run(statement->control->loop, &statement->msg, redeem_continue);
    }
}

/* The address becomes a part of statements that run with all privileges. That of a new node must
 * have the form in which the cluster stores it, or the use would be counted in vain. */
static bool redeem_address_is_valid(const struct token_request *request)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_[]";
    char stored[sizeof request->address];
    struct env_addr addr;
    if (request->address[strspn(request->address, plain)]) {
        return false;
    }
    if (!request->uses || request->kind != TOKEN_FOR_NODE) {
        return true;
    }
    if (env_addr_parse(request->address, 0, &addr, nullptr)) {
        return false;
    }
    env_addr_format(&addr, stored, sizeof stored);
    return addr.port && !strcmp(stored, request->address);
}

[[nodiscard]] static int redeem_check(const struct control *control, const char *id,
                                      const struct token_request *request, struct errmsg *em)
{
    const struct record_token *t = tokens_find(control, id);
    if (!t || tokens_is_expired(control, t)) {
        return err_set(em, E_DENIED,
                       "the token has expired; on a member run: holdfast token create");
    }
    if (t->kind != request->kind) {
        return err_set(
            em, E_DENIED,
            "this token is not for a %s; on a member run: holdfast token create --for %s",
            TOKEN_KIND_NAMES[request->kind], TOKEN_KIND_NAMES[request->kind]);
    }
    if (!redeem_address_is_valid(request)) {
        return err_set(em, E_INVALID, "invalid address");
    }
    /* A request with a lock counts no use, so it must never lead to the answer for a new node. */
    if (request->lock[0] && (t->kind != TOKEN_FOR_GATE || !server_lock_is_valid(request->lock))) {
        return err_set(em, E_INVALID, "invalid lock");
    }
    if (request->lock[0] && t->used >= t->uses) {
        return err_set(em, E_DENIED,
                       "the token is used up; on a member run: holdfast token create --for gate");
    }
    const struct state *state = cluster_state(control->cluster);
    struct managed_obstacle obstacle = state_managed_obstacle(state);
    if (t->kind == TOKEN_FOR_GATE && state_mode(state) != MODE_MANAGED && obstacle.text[0]) {
        return err_set(
            em, E_INVALID,
            "managed mode does not support a source that %s; use protected mode, which needs no gate",
            obstacle.text);
    }
    if (t->kind == TOKEN_FOR_GATE && !servers_account(state)) {
        return err_set(
            em, E_INVALID,
            "the cluster has no failover account, so nothing would open the server after a start; on a member run: holdfast source manage");
    }
    return tokens_check_kind(control, t->kind, em);
}

void redeem_begin(struct control *control, struct view *view, uint64_t ticket, const char *id,
                  const char *from, const struct token_request *request)
{
    struct token_answer answer;
    struct errmsg em;
    if (redeem_check(control, id, request, &em)) {
        redeem_refuse(control, ticket, TOKEN_REFUSED, em.text);
    } else if (!request->uses && !request->lock[0]) {
        redeem_describe(control, &answer);
        if (request->kind != TOKEN_FOR_NODE) {
            redeem_describe_for_host(control, id, request, &answer);
        }
        redeem_send(control, ticket, &answer);
    } else if (control->accounts->redeeming == REDEEMING_MAX) {
        redeem_refuse(control, ticket, TOKEN_TRY_AGAIN, "too many tokens are being used at once");
    } else {
        struct redemption *r = MEM_NEW(struct redemption, .view = view_ref(view), .ticket = ticket,
                                       .request = *request);
        snprintf(r->id, sizeof r->id, "%s", id);
        snprintf(r->from, sizeof r->from, "%s", from);
        control->accounts->redeeming++;
        redeem_run_next(control, r);
    }
}
