/* login_policy.c: applies the pins (raft/state/pins.h) to the cluster's accounts.
 *
 * There is one exception to the pins. The replication account logs in to the source even after a
 * key change, because all commits would wait otherwise. Only a login that raises the alarm, or
 * follows it, gets that exception. */
#include "node/source/login_policy.h"

#include "node/source/source.h"
#include "protocol/base/mem.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"

#include <string.h>

static bool policy_is_source(const struct state *state, const char *address)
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
    return !strcmp(from, address) || !strcmp(to, address) || policy_is_source(state, address);
}

struct key_trust login_policy_trust(const struct cluster *cluster, const char *user,
                                    const struct env_addr *addr, bool reports)
{
    const struct state *state = cluster_state(cluster);
    char address[MEMBER_ADDRESS_SIZE];
    env_addr_format(addr, address, sizeof address);
    struct key_trust trust = pins_trust(state, address);
    if (trust.rule == TRUST_PINNED && !strcmp(user, state->source.user) &&
        policy_is_source(state, address) &&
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
        cluster_propose(cluster, &entry, NULL, NULL);
    }
}

void login_policy_lock_secret(const struct cluster *cluster, const char *purpose,
                              char secret[SEAL_WORD_SIZE])
{
    LOCAL_STR(text) = mem_printf("lock %s %s", cluster_name(cluster), purpose);
    seal_derive_word(cluster_seal_key(cluster), text, secret);
}
