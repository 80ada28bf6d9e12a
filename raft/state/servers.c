/* servers.c: the database servers that the cluster knows, and the role of each. */
#include "raft/state/servers.h"

#include "raft/state/settings.h"

#include <string.h>

struct record_server servers_get(const struct state *s, uint32_t server_id)
{
    struct record key = {.kind = RECORD_SERVER, .server.server_id = server_id};
    const struct record *found = records_find(&s->records, &key);
    return found ? found->server : key.server;
}

void servers_set(struct state *s, const struct record_server *server)
{
    records_set(&s->records, &(struct record){.kind = RECORD_SERVER, .server = *server});
}

const struct record_failover_account *servers_account(const struct state *s)
{
    const struct record *r = records_get(&s->records, RECORD_FAILOVER_ACCOUNT);
    return r->failover_account.user[0] ? &r->failover_account : NULL;
}

struct source_settings servers_login(const struct state *s,
                                     const struct record_failover_account *account)
{
    struct source_settings login = s->source;
    memcpy(login.user, account->user, sizeof login.user);
    memcpy(login.password, account->password, sizeof login.password);
    login.seal = account->seal;
    if (!login.seal.key) { /* the record has it as bytes, which may lack the NUL */
        login.password[sizeof login.password - 1] = 0;
    }
    if (account->ssl_mode[0]) {
        memcpy(login.ssl_mode, account->ssl_mode, sizeof login.ssl_mode);
        memcpy(login.ssl_ca, account->ssl_ca, sizeof login.ssl_ca);
    }
    return login;
}

static const struct record *servers_next_record(const struct state *s, enum record_kind kind,
                                                size_t *at)
{
    while (*at < s->records.n) {
        const struct record *r = &s->records.all[(*at)++];
        if (r->kind == kind) {
            return r;
        }
    }
    return NULL;
}

const struct record_server *servers_next(const struct state *s, size_t *at)
{
    const struct record *r = servers_next_record(s, RECORD_SERVER, at);
    return r ? &r->server : NULL;
}

uint32_t servers_source_id(const struct state *s)
{
    const struct era_end *earlier = source_change_earlier_end(s);
    if (source_change_owns_source(s)) {
        return source_change_newest(s)->from_id;
    }
    return earlier ? earlier->server_id : state_era(s) ? state_era(s)->origin.server_id : 0;
}

enum server_role servers_role(const struct state *s, uint32_t server_id)
{
    const struct source_change *h = source_change_newest(s);
    bool is_source = server_id == servers_source_id(s);
    if (source_change_owns_source(s) && (is_source || server_id == h->to_id)) {
        return SERVER_CHANGING;
    }
    if (!is_source && servers_get(s, server_id).replaced_by) {
        return SERVER_REPLACED;
    }
    if (strcmp(setting_text(s, SETTING_ID_protect), "on") != 0) {
        return SERVER_UNMANAGED;
    }
    return is_source ? SERVER_SOURCE : SERVER_REPLICA;
}

bool servers_next_failed(const struct state *s, size_t *at, struct failed_check *failed)
{
    for (const struct record *r; (r = servers_next_record(s, RECORD_CHECK, at));) {
        failed->server = servers_get(s, r->check.server_id);
        failed->row = check_find(r->check.name);
        failed->text = r->check.text;
        unsigned is = failed->server.server_id == servers_source_id(s) ? OF_SOURCE
                      : failed->server.candidate                       ? OF_CANDIDATE
                                                                       : OF_OTHER;
        if (failed->text[0] && failed->server.address[0] && failed->row &&
            failed->row->servers & is) {
            return true;
        }
    }
    return false;
}
