/* damage.c: remembers which binlog files of this node do not hold what was written.
 *
 * Damage is found by an iterator on its worker, while an index is built, at startup, by the
 * scrubber, or by CHECK BINARY LOGS. Each of them reports it to the loop. The loop logs the first
 * report for a file and keeps it, for the status and for the other members. The intact part before
 * the damage is still served. The report is dropped when the file is found to be intact or is
 * purged. An iterator may still have a purged file open and find damage in it; such a report is
 * ignored.
 *
 * Failure modes: reports for more than DAMAGES_MAX files are logged but not kept. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/impl.h"
#include "storage/store.h"

#include <stdio.h>
#include <string.h>

struct damage_report {
    struct env_msg msg;
    struct store *store;
    struct store_damage damage;
};

static bool damage_is_of(const struct store_damage *d, uint64_t era, const char *name)
{
    return d->era == era && strcmp(d->name, name) == 0;
}

static void store_add_damage(struct store *store, const struct store_damage *damage)
{
    for (size_t i = 0; i < store->n_damages; i++) {
        if (damage_is_of(&store->damages[i], damage->era, damage->name)) {
            return;
        }
    }
    env_log(
        store->loop, ENV_ERROR,
        "binlog file damaged, nothing from there on is served until it is repaired file=%llu/%s why=\"%s\"",
        (unsigned long long)damage->era, damage->name, damage->text);
    if (store->n_damages < DAMAGES_MAX) {
        store->damages[store->n_damages++] = *damage;
    }
}

int store_compare_names(uint64_t era, const char *name, uint64_t other_era, const char *other)
{
    /* a longer name is newer: mysql-bin.1000000 follows mysql-bin.999999 */
    size_t a = strlen(name), b = strlen(other);
    return era != other_era ? (era < other_era ? -1 : 1)
           : a != b         ? (a < b ? -1 : 1)
                            : strcmp(name, other);
}

static bool damage_is_before(const struct store_damage *d, uint64_t era, const char *name)
{
    return store_compare_names(d->era, d->name, era, name) < 0;
}

static void damage_reported(struct env_msg *msg)
{
    struct damage_report *r = CONTAINER_OF(msg, struct damage_report, msg);
    atomic_fetch_sub(&r->store->damage_reports, 1);
    if (!damage_is_before(&r->damage, r->store->purged_era, r->store->purged_name)) {
        store_add_damage(r->store, &r->damage);
    }
    mem_free(r);
}

void store_note_damage(struct store *store, uint64_t era, const char *name, const char *text)
{
    struct store_damage damage = {.era = era};
    snprintf(damage.name, sizeof damage.name, "%s", name);
    snprintf(damage.text, sizeof damage.text, "%s", text);
    store_add_damage(store, &damage);
}

void damage_report_file(struct store *store, uint64_t era, const char *name,
                        const struct errmsg *em)
{
    struct damage_report *r = MEM_NEW(struct damage_report, .store = store, .damage.era = era);
    snprintf(r->damage.name, sizeof r->damage.name, "%s", name);
    snprintf(r->damage.text, sizeof r->damage.text, "%s",
             em && em->text[0] ? em->text : "checksum mismatch");
    atomic_fetch_add(&store->damage_reports, 1);
    env_post_run(store->loop, &r->msg, damage_reported);
}

void store_drop_damage(struct store *store, uint64_t era, const char *name)
{
    for (size_t i = 0; i < store->n_damages; i++) {
        if (damage_is_of(&store->damages[i], era, name)) {
            env_log(store->loop, ENV_INFO, "binlog file is no longer damaged file=%llu/%s",
                    (unsigned long long)era, name);
            memmove(&store->damages[i], &store->damages[i + 1],
                    (--store->n_damages - i) * sizeof store->damages[0]);
            return;
        }
    }
}

void damage_purge(struct store *store, uint64_t era, const char *name)
{
    size_t stay = 0;
    for (size_t i = 0; i < store->n_damages; i++) {
        if (!damage_is_before(&store->damages[i], era, name)) {
            store->damages[stay++] = store->damages[i];
        }
    }
    store->n_damages = stay;
    store->purged_era = era;
    snprintf(store->purged_name, sizeof store->purged_name, "%s", name);
}

size_t store_damages(const struct store *store, const struct store_damage **damages)
{
    *damages = store->damages;
    return store->n_damages;
}
