/* accounts_impl.h: private to node/accounts: the state behind accounts.h. */
#ifndef HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_IMPL_H
#define HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_IMPL_H

#include "node/accounts/accounts.h"

struct accounts {
    bool sealing;               /* passwords.c: an entry of passwords_keep_up is under way */
    unsigned redeeming;         /* redeem_token.c: holders of tokens that wait for an answer */
    struct key_work *key_work;  /* sql_keys.c: the step that is being taken, */
    char key_error[ERRMSG_MAX]; /* and why the last one has failed */
    struct trial_login *trial_logins; /* trial_login.c: those that are under way */
};

/* old_secrets.c: has a member been removed whose secrets are not listed yet? */
bool old_secrets_have_missed_removal(const struct control *control);
void old_secrets_put_removal(const struct control *control, struct buf *entry);

#endif
