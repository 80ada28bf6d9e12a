/* sql_tokens.c: CREATE, ALTER and DROP TOKEN, and SHOW TOKENS (struct record_token).
 *
 * Happy path: the client makes a token, and sends only its key. The leader stores the key, which it
 * encrypts like a password. Each use is a log entry, and changes are made one after the other
 * (control_change). So two holders cannot both get the last use, whichever members they ask.
 *
 * Failure modes: a token that is unknown, expired or used up is refused, and nothing changes. */
#include "node/accounts/handlers.h"
#include "node/accounts/tokens.h"
#include "protocol/admin/limits.h"
#include "raft/core/message.h"

#include <openssl/crypto.h>

#include <stdio.h>

/* clang-format off */
#define MSG_TOKEN_WITHOUT_CERTIFICATES \
    "the members of this cluster use certificates, which a token cannot give to a new node; write its configuration manually, and run: holdfast member add ID ADDR"
/* clang-format on */

static const struct record_token *tokens_next(const struct control *control, size_t *at)
{
    const struct records *records = &cluster_state(control->cluster)->records;
    while (*at < records->n) {
        const struct record *r = &records->all[(*at)++];
        if (r->kind == RECORD_TOKEN) {
            return &r->token;
        }
    }
    return nullptr;
}

const struct record_token *tokens_find(const struct control *control, const char *id)
{
    const struct record_token *t;
    for (size_t at = 0; id[0] && (t = tokens_next(control, &at));) {
        if (!strcmp(t->id, id)) {
            return t;
        }
    }
    return nullptr;
}

bool tokens_find_key(const struct control *control, const char *id, uint8_t key[TLS_PSK_BYTES])
{
    const struct record_token *t = tokens_find(control, id);
    if (!t) {
        return false;
    }
    struct seal seal = t->seal;
    memcpy(key, t->key, TLS_PSK_BYTES);
    return seal_open(&seal, cluster_seal_key(control->cluster), key, TLS_PSK_BYTES);
}

bool tokens_is_expired(const struct control *control, const struct record_token *token)
{
    return time_ge(env_wall(control->loop), token->expires);
}

bool tokens_account_exists(const struct control *control, const char *user)
{
    const struct state *state = cluster_state(control->cluster);
    for (size_t i = 0; user[0] && i < state->n_users; i++) {
        if (!strcmp(state->users[i].name, user)) {
            return true;
        }
    }
    return false;
}

int tokens_check_kind(const struct control *control, enum token_kind kind, struct errmsg *em)
{
    const struct config *config = control->config;
    if (!config->raft_ssl_cert[0] && !config->raft_secret_file[0]) {
        return err_set(
            em, E_INVALID,
            "tokens need a [raft] secret_file; set it in the node's configuration, and restart the node");
    }
    if (kind == TOKEN_FOR_NODE && config->raft_ssl_cert[0]) {
        return err_set(em, E_INVALID, MSG_TOKEN_WITHOUT_CERTIFICATES);
    }
    if (kind == TOKEN_FOR_NODE && control->secret.len > TOKEN_SECRET_MAX) {
        return err_set(
            em, E_INVALID,
            "the members' secret is longer than %d bytes, which holdfast join cannot fetch; copy it manually, and run: holdfast member add ID ADDR",
            TOKEN_SECRET_MAX);
    }
    return 0;
}

void sql_show_tokens(struct sql_call *call)
{
    struct table *table = table_of("Id Kind State #Uses #Uses_left Expires");
    const struct record_token *t;
    sql_wants_current(call);
    for (size_t at = 0; (t = tokens_next(call->control, &at));) {
        char expires[SQL_TIME_SIZE];
        sql_time_text(t->expires, expires);
        if (t->id[0] && t->kind < TOKEN_KINDS) {
            const char *state = t->used >= t->uses                    ? "used up"
                                : tokens_is_expired(call->control, t) ? "expired"
                                                                      : "valid";
            TABLE_ROW(table, t->id, TOKEN_KIND_NAMES[t->kind], state, t->uses, t->uses - t->used,
                      expires);
        }
    }
    reply_rows(call->reply, table);
}

/* ---- CREATE TOKEN ---- */

/* No record can be removed, so the slot of a revoked or expired token is used again. */
static uint32_t find_token_slot(const struct control *control)
{
    const struct record_token *t;
    uint32_t n = 0;
    for (size_t at = 0; (t = tokens_next(control, &at)); n++) {
        if (!t->id[0] || tokens_is_expired(control, t)) {
            return t->slot;
        }
    }
    return n;
}

static bool build_new_token(struct control *control, const void *what, struct reply *reply,
                            struct buf *entry)
{
    struct record r = {.kind = RECORD_TOKEN, .token = *(const struct record_token *)what};
    if (tokens_find(control, r.token.id)) {
        return reply_fail(reply, ERROR_already_exists, "token %s exists already", r.token.id);
    }
    r.token.slot = find_token_slot(control);
    if (r.token.slot >= TOKENS_MAX) {
        return reply_fail(reply, ERROR_limit_exceeded,
                          "there are already %d tokens; revoke one: holdfast token revoke ID",
                          TOKENS_MAX);
    }
    entry_put_record(entry, &r);
    return true;
}

static bool read_hex_string(struct sql_call *call, uint8_t *bytes, size_t n)
{
    const char *text = sql_take_string(call);
    return text && (hex_read(text, bytes, n) || sql_fail(call, ERROR_invalid_argument,
                                                         "expected %zu hexadecimal digits", 2 * n));
}

static bool read_token_limit(struct sql_call *call, const char *word, uint64_t max, uint64_t *n)
{
    return sql_need_word(call, word) && sql_read_number(call, n) &&
           ((*n && *n <= max) ||
            sql_fail(call, ERROR_invalid_argument, "invalid number after %s (1-%llu)", word,
                     (unsigned long long)max));
}

void sql_create_token(struct sql_call *call)
{
    struct control *control = call->control;
    const struct seal_key *seal_key = cluster_seal_key(control->cluster);
    struct record_token t = {.kind = sql_take_word(call, "GATE")     ? TOKEN_FOR_GATE
                                     : sql_take_word(call, "BACKUP") ? TOKEN_FOR_BACKUP
                                                                     : TOKEN_FOR_NODE};
    struct token token;
    struct errmsg em;
    uint64_t uses = 0, seconds = 0;
    uint8_t nonce[SEAL_NONCE];
    if ((t.kind == TOKEN_FOR_NODE && !sql_need_word(call, "NODE")) ||
        !sql_need_word(call, "IDENTIFIED") || !sql_need_word(call, "BY") ||
        !read_hex_string(call, token.key, sizeof token.key) ||
        !read_token_limit(call, "USES", TOKEN_USES_MAX, &uses) ||
        !read_token_limit(call, "EXPIRES", TOKEN_LIFETIME_MAX_S, &seconds) ||
        !sql_expect_end(call)) {
        return;
    }
    if (tokens_check_kind(control, t.kind, &em)) {
        sql_fail(call, ERROR_invalid_argument, "%s", em.text);
        return;
    }
    token_derive_id(&token);
    memcpy(t.id, token.id, sizeof t.id);
    memcpy(t.key, token.key, sizeof t.key);
    t.uses = (uint32_t)uses;
    t.expires = time_add(env_wall(control->loop), SECONDS(seconds));
    if (seal_key->id) {
        env_random(control->loop, nonce, sizeof nonce);
        seal_close(&t.seal, seal_key, nonce, t.key, sizeof t.key);
    }
    sql_propose(call, build_new_token, &t, sizeof t);
}

/* ---- DROP TOKEN and ALTER TOKEN ---- */

struct token_change {
    char id[TOKEN_ID_SIZE];
    uint8_t use[TOKEN_CLAIM_BYTES];
    char address[MEMBER_ADDRESS_SIZE]; /* of a new node; "": none */
    bool finishes;
    char gate[32]; /* the account of a new gate; "": none */
};

static bool build_revoked_token(struct control *control, const void *what, struct reply *reply,
                                struct buf *entry)
{
    const struct token_change *change = what;
    const struct record_token *t = tokens_find(control, change->id);
    if (!t) {
        return reply_fail(reply, ERROR_unknown_token,
                          "unknown token '%s'; see: holdfast token list", change->id);
    }
    entry_put_record(entry, &(struct record){.kind = RECORD_TOKEN, .token.slot = t->slot});
    return true;
}

void sql_drop_token(struct sql_call *call)
{
    struct token_change change = {.id = ""};
    if (sql_read_public(call, "the id", change.id, sizeof change.id) && sql_expect_end(call)) {
        sql_propose(call, build_revoked_token, &change, sizeof change);
    }
}

/* The place of the use that this request repeats, or t->used. A use cannot be repeated after the
 * operator has removed its member or its account. */
static uint32_t find_earlier_use(const struct control *control, const struct record_token *t,
                                 const struct token_change *change)
{
    static_assert(TOKEN_USES_MAX <= 64, "a bit for each use");
    bool exists = tokens_account_exists(control, change->gate) ||
                  state_members_expected_at(&cluster_state(control->cluster)->members,
                                            change->address);
    for (uint32_t at = t->used < TOKEN_USES_MAX ? t->used : TOKEN_USES_MAX; at-- > 0;) {
        if (!CRYPTO_memcmp(t->used_by[at], change->use, sizeof change->use)) {
            return exists || !(t->finished >> at & 1) ? at : t->used;
        }
    }
    return t->used;
}

/* A repeated use is stored again. That proves that a majority still has the token: this node may
 * have lost the lead without knowing it, and the new leader may have revoked the token. */
static bool build_used_token(struct control *control, const void *what, struct reply *reply,
                             struct buf *entry)
{
    const struct token_change *change = what;
    const struct record_token *t = tokens_find(control, change->id);
    struct entry_member plan;
    struct errmsg em;
    if (!t || tokens_is_expired(control, t)) {
        return reply_fail(reply, ERROR_unknown_token, "the token has expired or was revoked");
    }
    uint32_t at = find_earlier_use(control, t, change);
    if (at >= t->uses || at >= TOKEN_USES_MAX) {
        return reply_fail(reply, ERROR_token_used_up,
                          "the token is used up; on a member run: holdfast token create");
    }
    /* The holder names any server_id, and must not get the account of another server's gate. */
    if (at == t->used && tokens_account_exists(control, change->gate)) {
        return reply_fail(reply, ERROR_account_exists, GATE_ACCOUNT_EXISTS, change->gate,
                          change->gate);
    }
    /* A node that cannot be added must not cost a use. */
    if (change->address[0] &&
        cluster_plan_newcomer(control->cluster, change->address, &plan, &em)) {
        return reply_fail(reply, ERROR_member_change_refused, "%s", em.text);
    }
    struct record r = {.kind = RECORD_TOKEN, .token = *t};
    memcpy(r.token.used_by[at], change->use, sizeof change->use);
    r.token.used += at == t->used;
    r.token.finished |= (uint64_t)change->finishes << at;
    entry_put_record(entry, &r);
    return true;
}

void sql_use_token(struct sql_call *call)
{
    struct token_change change = {.id = ""};
    if (sql_read_public(call, "the id", change.id, sizeof change.id) &&
        sql_need_word(call, "USE") && read_hex_string(call, change.use, sizeof change.use) &&
        sql_match(call, "FOR MEMBER")) {
        sql_read_public(call, "the address", change.address, sizeof change.address);
    } else if (!call->failed && sql_match(call, "FOR GATE")) {
        sql_read_public(call, "the account", change.gate, sizeof change.gate);
    }
    change.finishes = sql_take_word(call, "FINISH");
    if (sql_expect_end(call)) {
        sql_propose(call, build_used_token, &change, sizeof change);
    }
}
