/* handlers.h: the statements about accounts and tokens. */
#ifndef HOLDFAST_NODE_ACCOUNTS_HANDLERS_H
#define HOLDFAST_NODE_ACCOUNTS_HANDLERS_H

#include "node/admin/handler.h"

/* sql_credentials.c */
void sql_show_credentials(struct sql_call *call);
void sql_show_unused_credentials(struct sql_call *call);
void sql_show_credential_hashes(struct sql_call *call);
void sql_alter_credential(struct sql_call *call);
void sql_check_credential(struct sql_call *call);

/* sql_failover_account.c */
void sql_alter_failover_account(struct sql_call *call);
void sql_drop_failover_account(struct sql_call *call);
void sql_check_failover_account(struct sql_call *call);

/* sql_keys.c */
void sql_show_keys(struct sql_call *call);
void sql_alter_keys(struct sql_call *call);

/* sql_login_policy.c */
void sql_show_login_policy(struct sql_call *call);
void sql_report_login(struct sql_call *call);
void sql_trust_server(struct sql_call *call);

/* sql_show_users.c */
/* Appends " IDENTIFIED ..." with a hash of the password, as a server shows it. */
void users_put_password_hash(struct buf *b, const struct account_secret *s,
                             enum auth_plugin preferred, bool mariadb);
/* Appends the MySQL or MariaDB privileges that stand for these roles, or USAGE for no role. */
void users_put_privileges(struct buf *b, uint32_t roles, bool mariadb);
void sql_show_users(struct sql_call *call);
void sql_show_grants(struct sql_call *call);
void sql_show_create_user(struct sql_call *call);

/* sql_tokens.c */
void sql_show_tokens(struct sql_call *call);
void sql_create_token(struct sql_call *call);
void sql_drop_token(struct sql_call *call);
void sql_use_token(struct sql_call *call);

/* old_secrets.c */
void sql_show_old_secrets(struct sql_call *call);
void sql_alter_old_secrets(struct sql_call *call);

/* sql_users.c */
void sql_create_user(struct sql_call *call);
void sql_alter_user(struct sql_call *call);
void sql_set_password(struct sql_call *call);
void sql_drop_user(struct sql_call *call);
void sql_rename_user(struct sql_call *call);
void sql_grant(struct sql_call *call);
void sql_revoke(struct sql_call *call);

#endif
