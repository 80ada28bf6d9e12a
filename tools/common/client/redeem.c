/* redeem.c: presents a token to a cluster, on behalf of a new node or a gate.
 *
 * Failure modes: a member that does not know the token ends the TLS handshake. It cannot say more,
 * because neither side has proved anything. */
#include "tools/common/client/redeem.h"

#include "tools/common/client/clock.h"
#include "tools/common/client/random.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_TOKEN_NOT_ACCEPTED \
    "%s does not accept the token (%s)\n" \
    "The token is mistyped, revoked, expired or from another cluster, or this is not the members' port. On a member run: holdfast token create"
/* clang-format on */

/* A new token may take this many seconds to reach a follower. */
constexpr int UNKNOWN_S = 1;

[[nodiscard]] static int token_find_member(struct node *node, struct new_token *made)
{
    LOCAL_RESULT(r);
    int rv = node_try(node, "SHOW CLUSTER MEMBERS", &r);
    made->member[0] = 0;
    for (size_t i = 0; i < r.nrows; i++) {
        if (value_is_yes(rows_text(&r, i, MEMBER_Self))) {
            snprintf(made->member, sizeof made->member, "%s", rows_text(&r, i, MEMBER_Address));
        }
    }
    if (!rv && !made->member[0]) {
        snprintf(node->error, sizeof node->error, "this node is not a member of a cluster yet");
        return OUTCOME_FAILED;
    }
    return rv;
}

int token_try_create(struct node *node, enum token_kind kind, unsigned long uses,
                     unsigned long seconds, struct new_token *made)
{
    struct token token;
    char key[2 * sizeof token.key + 1];
    LOCAL_SECRET(sql, 1024);
    LOCAL_RESULT(r);
    if (tls_choice_mode(&node->tls) < TLS_REQUIRED) { /* a recording must not contain the key */
        node_close(node);
        node->tls = (struct tls_choice){.has_mode = true, .mode = TLS_REQUIRED};
    }
    int rv = token_find_member(node, made);
    rv = rv ? rv : random_hex(made->text, TOKEN_BYTES);
    if (rv) {
        return rv;
    }
    (void)token_parse(made->text, &token);
    memcpy(made->id, token.id, sizeof made->id);
    if (kind != TOKEN_FOR_NODE) {
        snprintf(made->text + TOKEN_TEXT_SIZE - 1, TOKEN_ADDRESS_SIZE + 1, "@%s", made->member);
    }
    hex_write(key, token.key, sizeof token.key);
    buf_printf(&sql, "CREATE TOKEN FOR %s IDENTIFIED BY '%s' USES %lu EXPIRES %lu",
               TOKEN_KIND_NAMES[kind], key, uses, seconds);
    return node_try(node, buf_cstr(&sql), &r);
}

int token_create(struct node *node, enum token_kind kind, unsigned long uses, unsigned long seconds,
                 struct new_token *made)
{
    return node_report(node, token_try_create(node, kind, uses, seconds, made));
}

int token_read(const char *word, struct token *token)
{
    char line[PASSWORD_SIZE];
    struct errmsg em;
    bool given = word && strcmp(word, "-") != 0;
    if (!given && password_ask("Token", line, &em)) {
        return report_usage("cannot read the token: %s", em.text);
    }
    return token_parse(given ? word : line, token)
               ? OUTCOME_OK
               : report_usage("invalid token: expected %d hexadecimal digits", 2 * TOKEN_BYTES);
}

/* Returns 0 if there is an answer. */
[[nodiscard]] static int token_exchange(const struct env_addr *member, const struct token *token,
                                        const struct token_request *request, unsigned seconds,
                                        struct token_answer *answer, struct env_addr *own,
                                        struct errmsg *em)
{
    LOCAL_SECRET(question, TOKEN_MESSAGE_MAX);
    LOCAL_SECRET(received, 4 * TOKEN_MESSAGE_MAX);
    struct tls_ctx *tls = tls_guest_ctx(token->id, token->key, em);
    if (!tls) {
        return E_TLS;
    }
    token_request_put(&question, request);
    int rv = conn_exchange(member, tls, seconds * 1000, &question, &received, own, em);
    tls_ctx_free(tls);
    if (!rv && token_answer_get(&received, answer)) {
        return err_set(em, E_CLOSED, "the connection ended without an answer");
    }
    return rv;
}

int token_try_redeem(const struct env_addr *member, const struct token *token,
                     const struct token_request *request, unsigned seconds,
                     struct token_answer *answer, struct env_addr *own, struct errmsg *why)
{
    char name[300];
    struct errmsg em;
    env_addr_format(member, name, sizeof name);
    for (double begin = clock_seconds();; clock_nap()) {
        int rv = token_exchange(member, token, request, seconds, answer, own, &em);
        double spent = clock_seconds() - begin;
        if (!rv && answer->verdict == TOKEN_ACCEPTED) {
            return OUTCOME_OK;
        }
        if (!rv && (answer->verdict == TOKEN_REFUSED || spent > seconds)) {
            (void)err_set(why, E_DENIED, "%s refuses: %s", name, answer->why);
            return OUTCOME_FAILED;
        }
        if (rv == E_TLS && spent > UNKNOWN_S) {
            (void)err_set(why, E_DENIED, MSG_TOKEN_NOT_ACCEPTED, name, em.text);
            return OUTCOME_FAILED;
        }
        if (rv == E_REFUSED || rv == E_NOTFOUND || (rv && spent > seconds)) {
            (void)err_set(
                why, rv,
                "cannot ask %s: %s\nIs the node running, and does a firewall let this port through? Any other member will do, too.",
                name, em.text);
            return OUTCOME_UNREACHABLE;
        }
    }
}

int token_redeem(const struct env_addr *member, const struct token *token,
                 const struct token_request *request, unsigned seconds, struct token_answer *answer,
                 struct env_addr *own)
{
    struct errmsg why;
    int rv = token_try_redeem(member, token, request, seconds, answer, own, &why);
    return rv ? report_error(token_error_name(rv), "%s", why.text) : rv;
}
