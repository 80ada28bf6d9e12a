/* credential.c: reads a server's credential from a node; see credential.h. */
#include "tools/common/procedure/credential.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

bool credential_try(struct run *r, const char *address, struct credential *c,
                    enum own_account which, char password[PASSWORD_SIZE])
{
    static const enum answer_column USERS[] = {CREDENTIAL_Replication_user,
                                               CREDENTIAL_Failover_user},
                                    PASSWORDS[] = {CREDENTIAL_Replication_password,
                                                   CREDENTIAL_Failover_password};
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(rows);
    *c = (struct credential){.exists = false};
    sql_literal(&sql, "SHOW CREDENTIALS FOR ", address);
    buf_str(&sql, password ? " WITH PASSWORDS" : "");
    if (node_try(r->node, buf_cstr(&sql), &rows)) {
        return false;
    }
    c->exists = value_is_yes(rows_text(&rows, 0, CREDENTIAL_Stored));
    c->may_be_source = value_is_yes(rows_text(&rows, 0, CREDENTIAL_May_be_source));
    c->shares = !c->exists && value_is_yes(rows_text(&rows, 0, CREDENTIAL_Shared_password));
    c->is_limited = value_is_yes(rows_text(&rows, 0, CREDENTIAL_Limited));
    c->has_old_accounts = value_is_yes(rows_text(&rows, 0, CREDENTIAL_Old_accounts));
    snprintf(c->hosts, sizeof c->hosts, "%s", rows_text(&rows, 0, CREDENTIAL_Hosts));
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        snprintf(c->users[i], sizeof c->users[i], "%s", rows_text(&rows, 0, USERS[i]));
    }
    if (password) {
        snprintf(password, PASSWORD_SIZE, "%s", rows_text(&rows, 0, PASSWORDS[which]));
    }
    return true;
}

bool credential_read(struct run *r, const char *address, struct credential *c)
{
    *c = (struct credential){.exists = false};
    if (run_ok(r) && !credential_try(r, address, c, OWN_ACCOUNTS, nullptr) &&
        !credential_try(r, address, c, OWN_ACCOUNTS, nullptr)) {
        run_fail(r, ERROR_invalid_answer, "%s", r->node->error);
    }
    return run_ok(r);
}

char *credential_configured_user(struct run *r)
{
    run_sql(r, "SHOW REPLICA STATUS");
    return mem_str(run_either(r, &r->rows, "Source_User", "Master_User"));
}

char *credential_replication_user(struct run *r, const struct server *s)
{
    struct credential c;
    LOCAL_STR(user) = credential_configured_user(r);
    bool is_own = own_account_meant_by(user) == OWN_REPLICATION &&
                  credential_try(r, s->name, &c, OWN_ACCOUNTS, nullptr) &&
                  c.users[OWN_REPLICATION][0];
    return mem_str(is_own ? c.users[OWN_REPLICATION] : user);
}
