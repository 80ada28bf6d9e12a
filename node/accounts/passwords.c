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
 * passwords that are still readable, and during a rotation those that have the previous secret. If
 * the file is simply replaced, all passwords must be set again, and alarms say so. Before that, the
 * source is not followed, and an account is open only to clients that send the password itself. */
#include "node/accounts/accounts_impl.h"
#include "node/admin/control.h"

#include "protocol/base/mem.h"
#include "raft/state/source_change.h"

#include <string.h>

constexpr int AT_ONCE = 100; /* maximum number of accounts in one log entry */

/* A stored text that is to be encrypted. */
struct sealed_text {
    struct seal *seal;
    void *text;
    size_t n;
};

#define SEALED(seal, array) ((struct sealed_text){seal, array, sizeof array})

/* Nothing is gained by encrypting an empty password, and others must see that it is empty. */
static bool text_is_old(struct sealed_text t, const struct seal_key *key)
{
    const uint8_t *bytes = t.text;
    bool is_empty = !t.seal->key && !bytes[0] && !memcmp(bytes, bytes + 1, t.n - 1);
    return key->id && t.seal->key != key->id && seal_can_open(t.seal, key) && !is_empty;
}

static void text_seal(const struct control *control, struct sealed_text t)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    uint8_t nonce[SEAL_NONCE];
    if (text_is_old(t, key)) {
        (void)seal_open(t.seal, key, t.text, t.n); /* a damaged text stays useless */
        env_random(control->loop, nonce, sizeof nonce);
        seal_close(t.seal, key, nonce, t.text, t.n);
    }
}

/* Returns the number of texts that this kind of record has. */
static size_t record_texts(struct record *r, struct sealed_text texts[OWN_ACCOUNTS])
{
    switch (r->kind) {
    case RECORD_FAILOVER_ACCOUNT:
        texts[0] = SEALED(&r->failover_account.seal, r->failover_account.password);
        return 1;
    case RECORD_TOKEN: texts[0] = SEALED(&r->token.seal, r->token.key); return 1;
    case RECORD_LOCK_KEY: texts[0] = SEALED(&r->lock_key.seal, r->lock_key.key); return 1;
    case RECORD_OLD_SECRETS:
        texts[0] = SEALED(&r->old_secrets.seal, r->old_secrets.marks);
        return 1;
    case RECORD_CREDENTIAL:
        for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
            texts[i] = SEALED(&r->credential.logins[i].seal, r->credential.logins[i].password);
        }
        return OWN_ACCOUNTS;
    default: return 0;
    }
}

void passwords_put_source(const struct control *control, struct source_settings *s,
                          struct buf *entry)
{
    if (s->seal.key || s->password[0]) {
        text_seal(control, SEALED(&s->seal, s->password));
    }
    entry_put_source(entry, s);
}

void passwords_put_users(const struct control *control, struct entry_user *users, size_t n,
                         struct buf *entry)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    uint8_t nonce[SEAL_NONCE];
    for (size_t i = 0; i < n && key->id; i++) {
        struct user_account *a = &users[i].account;
        if (key->other_id && a->secret.seal.key == key->other_id) {
            account_secret_open(&a->secret, key);
        }
        env_random(control->loop, nonce, sizeof nonce);
        account_secret_seal(&a->secret, key, nonce);
        if (a->relay.is_on) {
            text_seal(control, SEALED(&a->relay.seal, a->relay.password));
        }
    }
    entry_put_users(entry, users, n);
}

void passwords_put_record(const struct control *control, struct record *record, struct buf *entry)
{
    struct sealed_text texts[OWN_ACCOUNTS];
    for (size_t i = 0, n = record_texts(record, texts); i < n; i++) {
        text_seal(control, texts[i]);
    }
    entry_put_record(entry, record);
}

/* ---- passwords that do not have the current secret ---- */

static bool account_is_old(struct user_account *a, const struct seal_key *key)
{
    const struct account_secret *s = &a->secret;
    return (s->seal.key ? s->seal.key == key->other_id : key->id && !s->cold && !s->empty) ||
           (a->relay.is_on && text_is_old(SEALED(&a->relay.seal, a->relay.password), key));
}

static bool record_is_old(struct record *record, const struct seal_key *key)
{
    struct sealed_text texts[OWN_ACCOUNTS];
    bool is_old = false;
    for (size_t i = 0, n = record_texts(record, texts); i < n; i++) {
        is_old |= text_is_old(texts[i], key);
    }
    return is_old;
}

static bool source_is_old(struct source_settings source, const struct seal_key *key)
{
    return (source.seal.key || source.password[0]) &&
           text_is_old(SEALED(&source.seal, source.password), key);
}

static bool lock_key_is_missing(const struct control *control)
{
    return cluster_seal_key(control->cluster)->other_id &&
           !records_count(&cluster_state(control->cluster)->records, RECORD_LOCK_KEY);
}

size_t passwords_count_old(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct seal_key *key = cluster_seal_key(control->cluster);
    size_t n = (size_t)source_is_old(state->source, key) + lock_key_is_missing(control);
    for (size_t i = 0; i < state->n_users; i++) {
        n += account_is_old(&state->users[i], key);
    }
    for (size_t i = 0; i < state->records.n; i++) {
        n += record_is_old(&state->records.all[i], key);
    }
    return n;
}

static void put_old_record(const struct control *control, struct buf *entry)
{
    const struct records *records = &cluster_state(control->cluster)->records;
    const struct seal_key *key = cluster_seal_key(control->cluster);
    struct record record = {.kind = RECORD_LOCK_KEY};
    if (lock_key_is_missing(control)) {
        memcpy(record.lock_key.key, seal_key_before_rotation(key).bytes, SEAL_KEY);
        passwords_put_record(control, &record, entry);
    }
    for (size_t i = 0; i < records->n && !entry->len; i++) {
        if (record_is_old(&records->all[i], key)) {
            record = records->all[i];
            passwords_put_record(control, &record, entry);
        }
    }
    explicit_bzero(&record, sizeof record);
}

/* A source change owns the source's settings, so those come last. */
static bool build_upkeep(struct control *control, const void *, struct reply *reply,
                         struct buf *entry)
{
    const struct state *state = cluster_state(control->cluster);
    const struct seal_key *key = cluster_seal_key(control->cluster);
    struct source_settings source = state->source;
    struct entry_user *users = mem_array(AT_ONCE, sizeof *users);
    size_t n = 0;
    for (size_t i = 0; i < state->n_users && n < AT_ONCE; i++) {
        if (account_is_old(&state->users[i], key)) {
            users[n++].account = state->users[i];
        }
    }
    if (old_secrets_have_missed_removal(control)) {
        old_secrets_put_removal(control, entry);
    } else if (n) {
        passwords_put_users(control, users, n, entry);
    } else {
        put_old_record(control, entry);
    }
    if (!entry->len && source_is_old(source, key) && !source_change_unfinished(state)) {
        passwords_put_source(control, &source, entry);
    }
    explicit_bzero(&source, sizeof source);
    explicit_bzero(users, AT_ONCE * sizeof *users);
    mem_free(users);
    reply_ok(reply);
    return entry->len > 0;
}

static void seal_done(struct sql_request *request)
{
    /* When the entry is applied, passwords_keep_up is called again, for the remaining
     * passwords. */
    request->control->accounts->sealing = false;
    reply_free(&request->reply);
    mem_free(request);
}

void passwords_keep_up(struct control *control)
{
    if (control->accounts->sealing || control->closing ||
        !(passwords_count_old(control) || old_secrets_have_missed_removal(control))) {
        return;
    }
    struct sql_request *request = mem_new(sizeof *request);
    *request = (struct sql_request){.control = control, .worker = control->loop, .done = seal_done};
    control->accounts->sealing = true;
    control_change(control, request, build_upkeep, "", 1);
}
