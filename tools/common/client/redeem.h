/* redeem.h: the holder's side of a token (protocol/admin/token.h). The functions return an enum
 * outcome. They have reported a failure, except those with "try" in their name. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_REDEEM_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_REDEEM_H

#include "protocol/admin/token.h"
#include "tools/common/client/node.h"

struct new_token {
    char text[TOKEN_TEXT_SIZE + TOKEN_ADDRESS_SIZE], id[TOKEN_ID_SIZE];
    char member[300]; /* the members' port of the node that was asked, as HOST:PORT */
};

/* Makes a token, and stores its key in the cluster. */
[[nodiscard]] int token_create(struct node *node, enum token_kind kind, unsigned long uses,
                               unsigned long seconds, struct new_token *made);

/* After a failure, node->error says why. */
[[nodiscard]] int token_try_create(struct node *node, enum token_kind kind, unsigned long uses,
                                   unsigned long seconds, struct new_token *made);

/* Reads a token from the command line; NULL or "-": from the terminal or standard input. */
[[nodiscard]] int token_read(const char *word, struct token *token);

/* Sends the request to the members' port of a node. While the cluster has no leader, or the
 * connection breaks, it repeats the request for `seconds`. OUTCOME_OK: the request was accepted.
 * `own`, unless NULL, gets this machine's address on the way to the member. */
[[nodiscard]] int token_redeem(const struct env_addr *member, const struct token *token,
                               const struct token_request *request, unsigned seconds,
                               struct token_answer *answer, struct env_addr *own);
[[nodiscard]] int token_try_redeem(const struct env_addr *member, const struct token *token,
                                   const struct token_request *request, unsigned seconds,
                                   struct token_answer *answer, struct env_addr *own,
                                   struct errmsg *why);

/* Returns the name of a failure of token_try_redeem, which has returned `outcome`. */
static inline enum error_name token_error_name(int outcome)
{
    return outcome == OUTCOME_UNREACHABLE ? ERROR_unreachable : ERROR_token_refused;
}

#endif
