/* token.c: encodes and verifies the tokens with which a node or a gate joins a cluster. */
#include "protocol/admin/token.h"

#include "protocol/admin/backups.h"
#include "protocol/base/check.h"
#include "protocol/base/fields.h"

#include <openssl/hmac.h>

#include <stdio.h>
#include <string.h>

const char *const TOKEN_KIND_NAMES[TOKEN_KINDS] = {"node", "gate", "backup"};

struct token_user token_request_user(const struct token_request *request)
{
    struct token_user user;
    if (request->kind == TOKEN_FOR_GATE) {
        snprintf(user.name, sizeof user.name, GATE_USER_FORMAT, request->server_id);
    } else if (request->server_id) {
        snprintf(user.name, sizeof user.name, BACKUP_USER_PREFIX "%" PRIu32, request->server_id);
    } else {
        snprintf(user.name, sizeof user.name, BACKUP_USER_PREFIX "at_%.21s", request->address);
    }
    return user;
}

void token_derive_id(struct token *token)
{
    static const unsigned char purpose[] = "holdfast token id";
    uint8_t digest[TLS_PSK_BYTES];
    CHECK(HMAC(EVP_sha256(), token->key, sizeof token->key, purpose, sizeof purpose, digest,
               nullptr));
    hex_write(token->id, digest, TOKEN_ID_SIZE / 2);
}

bool token_parse(const char *text, struct token *token)
{
    static const unsigned char purpose[] = "holdfast token key";
    uint8_t bytes[TOKEN_BYTES];
    char digits[TOKEN_TEXT_SIZE];
    size_t n = strcspn(text, "@");
    snprintf(digits, sizeof digits, "%s", text);
    if (n != sizeof digits - 1 || !hex_read(digits, bytes, sizeof bytes)) {
        return false;
    }
    snprintf(token->member, sizeof token->member, "%s", text[n] ? text + n + 1 : "");
    CHECK(HMAC(EVP_sha256(), bytes, sizeof bytes, purpose, sizeof purpose, token->key, nullptr));
    token_derive_id(token);
    return true;
}

/* clang-format off */
#define F(type, name) FIELD(type, struct token_request, name)
static const struct field request_fields[] = {F(u8, kind), F(flag, uses), F(bytes, claim), F(text, address),
    F(u32, server_id), F(text, lock)};
#undef F
#define F(type, name) FIELD(type, struct token_answer, name)
static const struct field answer_fields[] = {
    F(u8, verdict), F(text, why), F(text, cluster_id), F(text, name),
    F(u16, client_port), F(u16, member_port), F(text, members), F(text, awaited),
    F(text, client_address), F(text, certificate), F(text, source_user), F(flag, has_gate_account), F(flag, is_used_up),
    F(u64, node_id), F(u16, secret_length), F(bytes, secret)};
#undef F
/* clang-format on */

bool server_lock_is_valid(const char *name)
{
    return name[0] && !name[strspn(name, "0123456789abcdef")];
}

static void token_message_put(struct buf *b, const void *message, const struct field *fields,
                              size_t n)
{
    LOCAL_SECRET(body, TOKEN_MESSAGE_MAX);
    fields_put(&body, message, fields, n);
    CHECK(!body.err);
    buf_u16(b, (uint16_t)body.len);
    buf_bytes(b, body.data, body.len);
}

[[nodiscard]] static int token_message_get(const struct buf *b, void *message,
                                           const struct field *fields, size_t n)
{
    struct cur c = cur_of(b->data, b->len);
    size_t length = cur_u16(&c);
    if (length > TOKEN_MESSAGE_MAX) {
        return E_MALFORMED;
    }
    if (!cur_ok(&c) || cur_left(&c) < length) {
        return E_AGAIN;
    }
    bool exact = cur_left(&c) == length;
    fields_get(&c, message, fields, n);
    return exact && cur_done(&c) ? 0 : E_MALFORMED;
}

void token_request_put(struct buf *b, const struct token_request *request)
{
    token_message_put(b, request, FIELDS(request_fields));
}

int token_request_get(const struct buf *b, struct token_request *request)
{
    int rv = token_message_get(b, request, FIELDS(request_fields));
    return !rv && request->kind >= TOKEN_KINDS ? E_MALFORMED : rv;
}

void token_answer_put(struct buf *b, const struct token_answer *answer)
{
    token_message_put(b, answer, FIELDS(answer_fields));
}

int token_answer_get(const struct buf *b, struct token_answer *answer)
{
    int rv = token_message_get(b, answer, FIELDS(answer_fields));
    return !rv && (answer->verdict > TOKEN_ACCEPTED || answer->secret_length > TOKEN_SECRET_MAX)
               ? E_MALFORMED
               : rv;
}

static bool is_prefix_and_number(const char *user, const char *prefix)
{
    size_t n = strlen(prefix);
    return !strncmp(user, prefix, n) && user[n] && !user[n + strspn(user + n, "0123456789")];
}

bool token_is_host_account(const char *user)
{
    return is_prefix_and_number(user, "gate_") || is_prefix_and_number(user, BACKUP_USER_PREFIX) ||
           !strncmp(user, BACKUP_USER_PREFIX "at_", strlen(BACKUP_USER_PREFIX "at_"));
}

bool account_is_generated(const char *user)
{
    return token_is_host_account(user) || is_prefix_and_number(user, "replica_");
}
