/* credentials.c: finds and stores the credentials of the database servers. */
#include "raft/state/credentials.h"

#include "raft/state/pins.h"

#include <string.h>

const struct record_credential *credentials_next(const struct state *s, size_t *at)
{
    while (*at < s->records.n) {
        const struct record *r = &s->records.all[(*at)++];
        if (r->kind == RECORD_CREDENTIAL) {
            return &r->credential;
        }
    }
    return nullptr;
}

const struct record_credential *credentials_find(const struct state *s, const char *address)
{
    const struct record_credential *c;
    for (size_t at = 0; (c = credentials_next(s, &at)) && strcmp(c->address, address) != 0;) {
    }
    return c;
}

static bool is_credential_of(const struct record *record, const void *address)
{
    return record->kind == RECORD_CREDENTIAL && !strcmp(record->credential.address, address);
}

static void credentials_drop_oldest(struct state *s, const char *newest)
{
    const struct record_credential *c;
    char oldest[MEMBER_ADDRESS_SIZE];
    for (size_t at = 0; (c = credentials_next(s, &at));) {
        if (strcmp(c->address, newest) != 0 && !pins_address_is_in_use(s, c->address)) {
            memcpy(oldest, c->address, sizeof oldest);
            records_remove(&s->records, is_credential_of, oldest);
            return;
        }
    }
}

bool credentials_apply(struct state *s, const struct record *record)
{
    const struct record_credential *new = &record->credential,
                                   *old = credentials_find(s, new->address);
    if (!new->server_id) {
        records_remove(&s->records, is_credential_of, new->address);
        return false;
    }
    bool has_changed = strcmp(old ? old->logins[OWN_REPLICATION].user : "",
                              new->logins[OWN_REPLICATION].user) != 0;
    records_set(&s->records, record);
    if (records_count(&s->records, RECORD_CREDENTIAL) > CREDENTIALS_MAX) {
        credentials_drop_oldest(s, new->address);
    }
    return has_changed;
}
