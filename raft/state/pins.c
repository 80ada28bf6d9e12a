/* pins.c: decides which key a server may present, and how a login affects that. */
#include "raft/state/pins.h"

#include "protocol/admin/limits.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

static struct record pins_get(const struct state *s, const char *address)
{
    struct record key = {.kind = RECORD_PIN, .pin.by_operator = false};
    snprintf(key.pin.address, sizeof key.pin.address, "%s", address);
    const struct record *found = records_find(&s->records, &key);
    return found ? *found : key;
}

/* The cluster's flavour decides, because an impostor chooses its greeting. */
struct key_trust pins_trust(const struct state *s, const char *address)
{
    if (state_era(s) && state_era(s)->origin.flavour == FLAVOUR_MARIADB) {
        return (struct key_trust){.rule = TRUST_NO_KEY};
    }
    return (struct key_trust){.rule = TRUST_PINNED, .pin = pins_get(s, address).pin.key};
}

const struct alarm *pins_alarm(const struct state *s, const char *address)
{
    for (size_t i = 0; i < s->n_alarms; i++) {
        const struct alarm *a = &s->alarms[i];
        if (a->kind == ALARM_KEY_CHANGED && !a->acknowledged && !strcmp(a->source, address)) {
            return a;
        }
    }
    return nullptr;
}

bool pins_put_sighting(const struct state *s, const struct key_sighting *seen, struct wall_time now,
                       struct buf *entry)
{
    if (pins_trust(s, seen->address).rule != TRUST_PINNED) {
        return false;
    }
    struct record record = pins_get(s, seen->address);
    const char *changed = server_key_changed(&record.pin.key, &seen->key);
    if (changed && seen->is_known && !pins_alarm(s, seen->address)) {
        struct entry_alarm e = {.verb = ALARM_BEGIN,
                                .alarm = {.kind = ALARM_KEY_CHANGED, .since = now, .until = now}};
        snprintf(e.alarm.source, sizeof e.alarm.source, "%s", seen->address);
        snprintf(e.alarm.to, sizeof e.alarm.to, "%s", changed);
        snprintf(e.alarm.text, sizeof e.alarm.text, "the key of %s has changed", seen->address);
        entry_put_alarm(entry, &e);
        return true;
    }
    if (seen->may_pin && server_key_pin(&record.pin.key, &seen->key)) {
        record.pin.by_operator = false;
        entry_put_record(entry, &record);
        return true;
    }
    return false;
}

/* The list of the source's addresses may omit ports, so any mention of the host counts. */
bool pins_address_is_in_use(const struct state *s, const char *address)
{
    const struct record_server *server;
    char host[MEMBER_ADDRESS_SIZE];
    const char *name = address + (address[0] == '['), *port = strrchr(name, ':');
    size_t n = port ? (size_t)(port - name) : strlen(name);
    snprintf(host, sizeof host, "%.*s", (int)(n - (n && name[n - 1] == ']')), name);
    for (size_t at = 0; (server = servers_next(s, &at));) {
        if (!strcmp(server->address, address)) {
            return true;
        }
    }
    return strstr(s->source.host, host);
}

static bool is_pin_of(const struct record *record, const void *address)
{
    return record->kind == RECORD_PIN && !strcmp(record->pin.address, address);
}

static void pins_drop_oldest(struct state *s, const struct record_pin *newest)
{
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if (r->kind == RECORD_PIN && !is_pin_of(r, newest->address) && !r->pin.by_operator &&
            !pins_address_is_in_use(s, r->pin.address)) {
            struct record_pin oldest = r->pin;
            records_remove(&s->records, is_pin_of, oldest.address);
            return;
        }
    }
}

void pins_apply(struct state *s, const struct record_pin *pin)
{
    if (records_count(&s->records, RECORD_PIN) > PINS_MAX) {
        pins_drop_oldest(s, pin);
    }
    const struct alarm *alarm = pin->by_operator ? pins_alarm(s, pin->address) : nullptr;
    if (alarm) {
        s->alarms[alarm - s->alarms].acknowledged = true;
    }
}
