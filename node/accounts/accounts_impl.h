/* accounts_impl.h: private to node/accounts: the state behind accounts.h. */
#ifndef HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_IMPL_H
#define HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_IMPL_H

#include "node/accounts/accounts.h"

struct accounts {
    bool sealing;       /* passwords.c: old passwords are being encrypted */
    unsigned redeeming; /* redeem_token.c: holders of tokens that wait for an answer */
    struct trial_login *trial_logins; /* trial_login.c: those that are under way */
};

#endif
