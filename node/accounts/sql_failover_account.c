/* sql_failover_account.c: stores the account with which the nodes check and change the database
 * servers. `holdfast source repair` sends these statements; node/failover/jobs.c uses the account.
 * No statement shows its password.
 *
 * Happy path: the leader logs in to the source with the new account, and then stores it, with the
 * password encrypted (passwords.c).
 *
 * Failure modes: if the source refuses the login, the cluster keeps the account that it has. */
#include "node/accounts/accounts.h"
#include "node/accounts/handlers.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <stdio.h>

static bool build_account(struct control *control, const void *what, struct reply *reply,
                          struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_failover_account *account = what;
    bool drops_needed = !account->user[0] && state_mode(state) != MODE_COPY;
    if (drops_needed && state_mode(state) == MODE_MANAGED) {
        return reply_fail(reply, ERROR_failover_account_needed,
                          "managed mode needs this account; first run holdfast source unmanage");
    }
    if (drops_needed && servers_has_gate(state, servers_source_id(state))) {
        return reply_fail(
            reply, ERROR_failover_account_needed,
            "the source's gate does not work without this account; first run on the source's machine: holdfast gate uninstall");
    }
    struct record record = {.kind = RECORD_FAILOVER_ACCOUNT, .failover_account = *account};
    passwords_put_record(control, &record, entry);
    explicit_bzero(&record, sizeof record);
    return true;
}

void sql_alter_failover_account(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct record_failover_account account = {.user = ""};
    sql_read_public(call, "ACCOUNT", account.user, sizeof account.user);
    sql_need_word(call, "IDENTIFIED");
    sql_need_word(call, "BY");
    sql_read_text(call, "IDENTIFIED BY", account.password, sizeof account.password);
    if (sql_expect_end(call) && (!account.user[0] || !state->has_source)) {
        sql_fail(call, account.user[0] ? ERROR_no_source : ERROR_invalid_argument,
                 account.user[0] ? "no source is set" : "the name of the account is empty");
    }
    if (!strncmp(state->source.ssl_mode, "verify", strlen("verify"))) {
        memcpy(account.ssl_mode, state->source.ssl_mode, sizeof account.ssl_mode);
        memcpy(account.ssl_ca, state->source.ssl_ca, sizeof account.ssl_ca);
    }
    if (!call->failed) {
        struct source_settings login = servers_login(state, &account);
        sql_try_login(call, &login, nullptr, build_account, &account, sizeof account);
        explicit_bzero(&login, sizeof login);
    }
    explicit_bzero(&account, sizeof account);
}

void sql_drop_failover_account(struct sql_call *call)
{
    struct record_failover_account none = {.user = ""};
    sql_propose(call, build_account, &none, sizeof none);
}

void sql_check_failover_account(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_failover_account *account = servers_account(state);
    if (!account) {
        sql_fail(call, ERROR_no_failover_account, "the cluster has no failover account");
        return;
    }
    if (!seal_can_open(&account->seal, cluster_seal_key(call->control->cluster))) {
        sql_fail(call, ERROR_password_unreadable, SERVERS_PASSWORD_IS_LOST, account->user);
        return;
    }
    struct source_settings login = servers_login(state, account);
    sql_try_login(call, &login, nullptr, nullptr, "", 1);
}
