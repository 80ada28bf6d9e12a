/* sql_login_policy.c: the statements with which commands follow the cluster's login policy
 * (node/source/login_policy.h), and with which an operator trusts a new key.
 *
 * Reading needs no majority, because some commands exist for a cluster that has none. */
#include "node/accounts/handlers.h"
#include "node/source/login_policy.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"

static bool read_address(struct sql_call *call, char address[MEMBER_ADDRESS_SIZE])
{
    struct env_addr addr;
    if (sql_read_server_address(call, &addr)) {
        env_addr_format(&addr, address, MEMBER_ADDRESS_SIZE);
    }
    return !call->failed;
}

static bool read_fingerprints(struct sql_call *call, struct server_key *key)
{
    while (!call->failed && sql_take_word(call, "KEY")) {
        const char *text = sql_take_public(call);
        if (text && text[0] && !server_key_set(key, text)) {
            sql_fail(call, ERROR_invalid_argument,
                     "invalid fingerprint; expected tls: or rsa: and 64 hexadecimal digits");
        }
    }
    return sql_expect_end(call);
}

void sql_show_login_policy(struct sql_call *call)
{
    const struct cluster *cluster = call->control->cluster;
    const struct state *state = cluster_state(cluster);
    char address[MEMBER_ADDRESS_SIZE];
    if (!read_address(call, address) || !sql_expect_end(call)) {
        return;
    }
    struct key_trust trust = pins_trust(state, address);
    char lock_secret[SEAL_WORD_SIZE] = "";
    if (call->session->roles & ROLE_ADMIN) {
        login_policy_lock_secret(cluster, "procedure", lock_secret);
    }
    struct table *table = table_for(ANSWER_LOGIN);
    TABLE_ROW(table, login_policy_knows(state, address) ? "yes" : "no",
              trust.rule == TRUST_PINNED ? "yes" : "no", trust.pin.tls, trust.pin.rsa,
              state->source.ssl_mode, state->source.ssl_ca, lock_secret);
    reply_rows(call->reply, table);
}

static bool build_sighting(struct control *control, const void *what, struct reply *reply,
                           struct buf *entry)
{
    bool stores = pins_put_sighting(cluster_state(control->cluster), what, env_wall(control->loop),
                                    entry);
    if (!stores) {
        reply_ok(reply);
    }
    return stores;
}

void sql_report_login(struct sql_call *call)
{
    struct key_sighting seen = {.address = ""};
    read_address(call, seen.address);
    seen.may_pin = !sql_take_word(call, "FAILED");
    if (read_fingerprints(call, &seen.key)) {
        seen.is_known = login_policy_knows(cluster_state(call->control->cluster), seen.address);
        sql_propose(call, build_sighting, &seen, sizeof seen);
    }
}

static bool build_trust(struct control *control, const void *what, struct reply *reply,
                        struct buf *entry)
{
    struct record record = *(const struct record *)what;
    struct server_key *key = &record.pin.key;
    struct key_trust old = pins_trust(cluster_state(control->cluster), record.pin.address);
    if (old.rule != TRUST_PINNED && (key->tls[0] || key->rsa[0])) {
        return reply_fail(
            reply, ERROR_not_supported,
            "MariaDB servers have no pinned keys; to verify them, set the source's ssl_mode and ssl_ca");
    }
    if (key->tls[0] || key->rsa[0]) { /* the other kind of key stays pinned */
        (void)server_key_set(&old.pin, key->tls);
        (void)server_key_set(&old.pin, key->rsa);
        *key = old.pin;
    }
    entry_put_record(entry, &record);
    return true;
}

void sql_trust_server(struct sql_call *call)
{
    struct record record = {.kind = RECORD_PIN, .pin.by_operator = true};
    if (read_address(call, record.pin.address) && read_fingerprints(call, &record.pin.key)) {
        sql_propose(call, build_trust, &record, sizeof record);
    }
}
