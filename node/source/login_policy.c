/* login_policy.c: chooses the account for a login to a database server, and applies the pins
 * (raft/state/pins.h) to it.
 *
 * There is one exception to the pins. The replication account logs in to the source even after a
 * key change, because all commits would wait otherwise. Only a login that raises the alarm, or
 * follows it, gets that exception. */
#include "node/source/login_policy.h"

#include "node/source/source.h"
#include "protocol/base/mem.h"
#include "raft/core/message.h"
#include "raft/state/credentials.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

bool login_policy_is_source(const struct state *state, const char *address)
{
    struct env_addr addr;
    char name[MEMBER_ADDRESS_SIZE];
    for (size_t i = 0; source_candidate(&state->source, i, &addr); i++) {
        env_addr_format(&addr, name, sizeof name);
        if (!strcmp(name, address)) {
            return true;
        }
    }
    return false;
}

bool login_policy_knows(const struct state *state, const char *address)
{
    const struct source_change *h = source_change_unfinished(state);
    const struct record_server *s;
    char from[MEMBER_ADDRESS_SIZE] = "", to[MEMBER_ADDRESS_SIZE] = "";
    if (h) {
        source_change_address(h->from_host, h->from_port, from);
        source_change_address(h->to_host, h->to_port, to);
    }
    for (size_t at = 0; (s = servers_next(state, &at));) {
        if (!strcmp(s->address, address)) {
            return true;
        }
    }
    return !strcmp(from, address) || !strcmp(to, address) || login_policy_is_source(state, address);
}

bool login_policy_next_address(const struct state *state, struct login_cursor *at,
                               char address[MEMBER_ADDRESS_SIZE])
{
    const struct record_server *s;
    struct env_addr addr;
    if (source_candidate(&state->source, at->source, &addr)) {
        at->source++;
        env_addr_format(&addr, address, MEMBER_ADDRESS_SIZE);
        return true;
    }
    while ((s = servers_next(state, &at->server))) {
        if (s->address[0] && !login_policy_is_source(state, s->address)) {
            memcpy(address, s->address, MEMBER_ADDRESS_SIZE);
            return true;
        }
    }
    return false;
}

static void policy_take_login(struct source_settings *settings, const struct stored_login *login)
{
    if (login->user[0]) {
        snprintf(settings->user, sizeof settings->user, "%s", login->user);
    }
    memcpy(settings->password, login->password, sizeof settings->password);
    settings->seal = login->seal;
    if (!settings->seal.key) { /* the record has it as bytes, which may lack the NUL */
        settings->password[sizeof settings->password - 1] = 0;
    }
}

void login_policy_resolve(const struct state *state, const struct env_addr *addr,
                          struct source_settings *settings)
{
    char address[MEMBER_ADDRESS_SIZE];
    enum own_account meant = own_account_meant_by(settings->user);
    env_addr_format(addr, address, sizeof address);
    const struct record_credential *c = credentials_find(state, address);
    /* Also if the credential has no such account: the shared password must not go there. */
    if (c && meant != OWN_ACCOUNTS) {
        policy_take_login(settings, &c->logins[meant]);
    }
}

struct source_settings login_policy_with(const struct state *state,
                                         const struct stored_login *login)
{
    const struct record_failover_account *account = servers_account(state);
    bool is_failover = !strncmp(login->user, OWN_FAILOVER_PREFIX, strlen(OWN_FAILOVER_PREFIX));
    struct source_settings settings = account && is_failover ? servers_login(state, account)
                                                             : state->source;
    if (!settings.ssl_mode[0]) { /* no source is set yet */
        snprintf(settings.ssl_mode, sizeof settings.ssl_mode, "%s", tls_mode_name(TLS_PREFERRED));
    }
    policy_take_login(&settings, login);
    return settings;
}

bool login_policy_has_shared_password(const struct state *state)
{
    const struct record_failover_account *account = servers_account(state);
    return (own_account_meant_by(state->source.user) == OWN_REPLICATION &&
            (state->source.seal.key || state->source.password[0])) ||
           (account && own_account_meant_by(account->user) == OWN_FAILOVER &&
            (account->seal.key || account->password[0]));
}

struct key_trust login_policy_trust(const struct cluster *cluster, const char *user,
                                    const struct env_addr *addr, bool reports)
{
    const struct state *state = cluster_state(cluster);
    char address[MEMBER_ADDRESS_SIZE];
    env_addr_format(addr, address, sizeof address);
    struct key_trust trust = pins_trust(state, address);
    if (trust.rule == TRUST_PINNED && !strcmp(user, state->source.user) &&
        login_policy_is_source(state, address) &&
        ((reports && cluster_leading(cluster)) || pins_alarm(state, address))) {
        trust.rule = TRUST_ANY_KEY;
    }
    return trust;
}

void login_policy_note(struct env *loop, struct cluster *cluster, const struct env_addr *addr,
                       const struct server_key *key, bool may_pin)
{
    struct key_sighting seen = {.key = *key, .may_pin = may_pin};
    LOCAL_BUF(entry, ENTRY_MAX);
    env_addr_format(addr, seen.address, sizeof seen.address);
    seen.is_known = login_policy_knows(cluster_state(cluster), seen.address);
    if (pins_put_sighting(cluster_state(cluster), &seen, env_wall(loop), &entry)) {
        cluster_propose(cluster, &entry, nullptr, nullptr);
    }
}

void login_policy_lock_secret(const struct cluster *cluster, const char *purpose,
                              char secret[SEAL_WORD_SIZE])
{
    LOCAL_STR(text) = mem_printf("lock %s %s", cluster_name(cluster), purpose);
    struct record_lock_key stored =
        records_get(&cluster_state(cluster)->records, RECORD_LOCK_KEY)->lock_key;
    struct seal_key key = seal_key_before_rotation(cluster_seal_key(cluster));
    if (stored.seal.key &&
        seal_open(&stored.seal, cluster_seal_key(cluster), stored.key, sizeof stored.key)) {
        memcpy(key.bytes, stored.key, sizeof key.bytes);
    }
    seal_derive_word(&key, text, secret);
    explicit_bzero(&key, sizeof key);
    explicit_bzero(&stored, sizeof stored);
}
