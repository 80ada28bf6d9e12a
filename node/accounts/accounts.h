/* accounts.h: accounts, passwords, tokens (tokens.h), and trial logins at database servers.
 *
 * node/services.c owns struct accounts; everything runs on the loop. */
#ifndef HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_H
#define HOLDFAST_NODE_ACCOUNTS_ACCOUNTS_H

#include "node/admin/handler.h"
#include "node/monitor/problem_list.h"

struct accounts;

struct accounts *accounts_new(void); /* free it with mem_free when cluster_close is done */

/* ---- passwords.c ---- */

/* Encrypts passwords before they become part of a log entry. The key is made from the secret that
 * the members share.
 *
 * Like entry_put_source, entry_put_users and entry_put_record, but with encrypted passwords. */
void passwords_put_source(const struct control *control, struct source_settings *s,
                          struct buf *entry);
void passwords_put_users(const struct control *control, struct entry_user *users, size_t n,
                         struct buf *entry);
void passwords_put_record(const struct control *control, struct record *record, struct buf *entry);

/* How many stored passwords and keys are not encrypted with the current secret, although this node
 * can read them? */
size_t passwords_count_old(const struct control *control);
/* The leader calls this when the state or the cluster secret has changed. It encrypts the stored
 * passwords and keys with the current secret, and records which secrets a removed member knew. */
void passwords_keep_up(struct control *control);

/* ---- old_secrets.c ---- */

/* Adds a problem if secrets are still to be replaced. */
void old_secrets_find_problem(const struct control *control, struct problem_list *list);

/* ---- sql_keys.c ---- */

/* Called when the node closes: waits for a step of a rotation that is being taken. */
void keys_stop(struct control *control);

/* ---- trial_login.c ---- */

/* Logs in to the source with `settings`. After a success, or if the source cannot be reached, it
 * calls control_change with build, what and n. `addr` NULL: the address of the source. */
void sql_try_login(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, control_build *build, const void *what, size_t n);
/* Logs in to a server with the cluster's account, and replies whether that has worked. */
void sql_try_login_at(struct sql_call *call, const struct env_addr *addr);
/* `why` NULL: the login has worked. `code` is the server's error number, if it has sent one. */
typedef void login_ended(struct sql_request *request, const void *what, uint16_t code,
                         const char *why);
/* Logs in to a server, and passes the result and a copy of `what` to ended(), which replies. */
void sql_report_login_at(struct sql_call *call, const struct source_settings *settings,
                         const struct env_addr *addr, login_ended *ended, const void *what,
                         size_t n);
/* Logs in to a server, and replies whether a session there holds this lock of GET_LOCK. `addr`
 * NULL: the source. */
void sql_find_lock(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, const char *lock);
/* Called when the node closes: stops the trial logins, and replies to their clients. */
void sql_stop_trial_logins(struct control *control);

#endif
