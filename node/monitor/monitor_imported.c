/* monitor_imported.c: finds the GTIDs that a source has acquired without logging them, such as
 * those of a MySQL dump that sets gtid_purged. No dump of its binlog ever contains them.
 *
 * Happy path: each second the source's gtid_purged is compared with what the cluster holds. If it
 * has more, and the source still has the cluster's newest file afterwards, those GTIDs were in no
 * file. They are proposed as imported (see struct state).
 *
 * A MariaDB source has such GTIDs in its gtid_slave_pos, and serves a replica that asks for exactly
 * those. That position is stored once it has stood still for a second.
 *
 * Failure modes: without that file the GTIDs may be those of transactions that are on their way to
 * the cluster. Then, and if a query fails, the monitor retries a second later. */
#include "node/monitor/monitor_impl.h"

#include "node/source/source_variables.h"
#include "protocol/base/crc.h"

#include <string.h>

static bool is_value(const struct result *r, size_t row, const char *wanted)
{
    const char *value = row < r->nrows ? result_value(r, row, 0, nullptr) : nullptr;
    return value && !strcmp(value, wanted);
}

static void binary_logs_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct state_file *newest = state_file(cluster_state(m->cluster));
    for (size_t row = 0; !status && newest && monitor_link_streams(m) && row < r->nrows; row++) {
        if (is_value(r, row, newest->name)) {
            LOCAL_BUF(entry, ENTRY_MAX);
            entry_put_imported(&entry, m->purged_era, m->purged);
            monitor_propose(m, &entry);
            break;
        }
    }
    monitor_next_step(m);
}

static void purged_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct state *state = cluster_state(m->cluster);
    const struct state_era *era = state_era(state);
    bool is_source = !status && era && state->executed && r->ncols > 1 &&
                     is_value(r, 0, era->origin.uuid);
    const char *text = is_source ? result_value(r, 0, 1, nullptr) : nullptr;
    uint32_t crc = text ? crc32c_of((uint32_t)era->id, text, strlen(text)) : 0;
    if (text && crc != m->purged_held_crc && m->client && client_idle(m->client)) {
        gtid_set_free(m->purged);
        m->purged = monitor_parse_gtids(FLAVOUR_MYSQL, text);
        m->purged_era = era->id;
        if (m->purged && !gtid_set_subset(m->purged, state->executed)) {
            monitor_query(m, "SHOW BINARY LOGS", binary_logs_answered);
            return;
        }
        m->purged_held_crc = crc;
    }
    monitor_next_step(m);
}

static void applied_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct record before = m->applied;
    if (!status && source_applied_read(r, &m->applied) &&
        !strcmp(before.variable.value, m->applied.variable.value)) {
        monitor_store_variable(m, &m->applied);
    }
    monitor_next_step(m);
}

void monitor_look_for_imported(struct monitor *m)
{
    if (!m->client || !client_idle(m->client)) {
        return;
    }
    if (client_dialect(m->client).has_gtid_sets) {
        monitor_query(m, "SELECT @@GLOBAL.server_uuid, @@GLOBAL.gtid_purged", purged_answered);
    } else if (!m->load.is_node) {
        monitor_query(m, SOURCE_APPLIED_QUERY, applied_answered);
    }
}
