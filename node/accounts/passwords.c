/* passwords.c: which forms of a password the log and the snapshots contain, and why.
 *
 * Some clients can only be checked against a hash without salt:
 * - clients that know only mysql_native_password, such as MariaDB servers as replicas
 * - clients of caching_sha2_password without TLS
 *
 * MySQL keeps the hash for the second group only in memory. After a restart it asks such a client
 * for the password itself. A replica without TLS does not send it, so it could not log in again
 * after a node was restarted.
 *
 * Therefore both hashes are stored, encrypted with a key that is derived from [raft] secret_file.
 * This file is outside the data directory, so a backup of the directory does not reveal the
 * passwords. The passwords for the source, for failovers and for the relay are stored in the same
 * way, because the nodes must send them. Without the key only the salted hash is readable, which
 * MySQL stores too. Each guess at a password then costs 5000 rounds of hashing.
 *
 * Failure modes: without a secret_file all of this is readable in the data directory, and the node
 * logs a warning at startup. If a secret_file is configured later, the leader encrypts the
 * passwords that are still readable. If the secret is changed, all passwords must be set again, and
 * alarms say so. Before that, the source is not followed, and an account is open only to clients
 * that send the password itself. */
#include "node/accounts/accounts_impl.h"
#include "node/admin/control.h"

#include "protocol/base/mem.h"
#include "raft/state/servers.h"

#include <string.h>

enum { AT_ONCE = 100 /* maximum number of accounts in one log entry */ };

void passwords_put_source(const struct control *control, struct source_settings *s,
                          struct buf *entry)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    uint8_t nonce[SEAL_NONCE];
    if (key->id) {
        env_random(control->loop, nonce, sizeof nonce);
        source_password_seal(s, key, nonce);
    }
    entry_put_source(entry, s);
}

void passwords_put_users(const struct control *control, struct entry_user *users, size_t n,
                         struct buf *entry)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    uint8_t nonce[SEAL_NONCE];
    for (size_t i = 0; i < n && key->id; i++) {
        env_random(control->loop, nonce, sizeof nonce);
        account_secret_seal(&users[i].account.secret, key, nonce);
        struct account_relay *relay = &users[i].account.relay;
        if (relay->is_on && !relay->seal.key) {
            env_random(control->loop, nonce, sizeof nonce);
            seal_close(&relay->seal, key, nonce, relay->password, sizeof relay->password);
        }
    }
    entry_put_users(entry, users, n);
}

void passwords_put_failover_account(const struct control *control,
                                    const struct record_failover_account *account,
                                    struct buf *entry)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    struct record record = {.kind = RECORD_FAILOVER_ACCOUNT, .failover_account = *account};
    struct record_failover_account *a = &record.failover_account;
    uint8_t nonce[SEAL_NONCE];
    if (key->id) {
        env_random(control->loop, nonce, sizeof nonce);
        seal_close(&a->seal, key, nonce, a->password, sizeof a->password);
    }
    entry_put_record(entry, &record);
    explicit_bzero(a, sizeof *a);
}

/* ---- passwords that were set before there was a secret ---- */

static bool is_secret_readable(const struct user_account *account)
{
    const struct account_secret *s = &account->secret;
    return (!s->seal.key && !s->cold && !s->empty) ||
           (account->relay.is_on && !account->relay.seal.key);
}

static bool is_failover_password_readable(const struct state *state)
{
    return servers_account(state) && !servers_account(state)->seal.key;
}

static bool build_sealed(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    struct source_settings source = state->source;
    struct entry_user *users = mem_array(AT_ONCE, sizeof *users);
    size_t n = 0;
    (void)what;
    for (size_t i = 0; i < state->n_users && n < AT_ONCE; i++) {
        if (is_secret_readable(&state->users[i])) {
            users[n++].account = state->users[i];
        }
    }
    if (n) {
        passwords_put_users(control, users, n, entry);
    } else if (source.password[0] && !source.seal.key) {
        passwords_put_source(control, &source, entry);
    } else if (is_failover_password_readable(state)) {
        passwords_put_failover_account(control, servers_account(state), entry);
    }
    explicit_bzero(&source, sizeof source);
    explicit_bzero(users, AT_ONCE * sizeof *users);
    mem_free(users);
    reply_ok(reply);
    return entry->len > 0;
}

static void seal_done(struct sql_request *request)
{
    /* When the entry is applied, passwords_seal_old is called again, for the remaining
     * passwords. */
    request->control->accounts->sealing = false;
    reply_free(&request->reply);
    mem_free(request);
}

void passwords_seal_old(struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    bool readable = (state->source.password[0] && !state->source.seal.key) ||
                    is_failover_password_readable(state);
    for (size_t i = 0; i < state->n_users && !readable; i++) {
        readable = is_secret_readable(&state->users[i]);
    }
    if (!readable || !cluster_seal_key(control->cluster)->id || control->accounts->sealing ||
        control->closing) {
        return;
    }
    struct sql_request *request = mem_new(sizeof *request);
    *request = (struct sql_request){.control = control, .worker = control->loop, .done = seal_done};
    control->accounts->sealing = true;
    control_change(control, request, build_sealed, "", 1);
}
