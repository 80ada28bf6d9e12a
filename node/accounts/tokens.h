/* tokens.h: the node's side of tokens (protocol/admin/token.h). Everything runs on the loop. */
#ifndef HOLDFAST_NODE_ACCOUNTS_TOKENS_H
#define HOLDFAST_NODE_ACCOUNTS_TOKENS_H

#include "node/admin/control.h"

/* ---- sql_tokens.c: the records, and the statements that change them ---- */

/* NULL: the token is unknown or revoked. The record is valid until the next entry is applied. */
const struct record_token *tokens_find(const struct control *control, const char *id);
[[nodiscard]] bool tokens_find_key(const struct control *control, const char *id,
                                   uint8_t key[TLS_PSK_BYTES]);
bool tokens_is_expired(const struct control *control, const struct record_token *token);
bool tokens_account_exists(const struct control *control, const char *user); /* for any host */
/* Can this node let the holder of such a token in? If not, `em` says why, and what to do. */
[[nodiscard]] int tokens_check_kind(const struct control *control, enum token_kind kind,
                                    struct errmsg *em);

/* ---- redeem_token.c ---- */

/* Answers the holder of token `id` with cluster_answer_holder. `view` is this node's current view.
 */
void redeem_begin(struct control *control, struct view *view, uint64_t ticket, const char *id,
                  const char *from, const struct token_request *request);

#endif
