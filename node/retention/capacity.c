/* capacity.c: adds the committed bytes to the stored history; see capacity.h.
 *
 * Failure mode: what was not stored yet is lost with its leader. That is at most STORE_TIME
 * of binlog, or STORE_BYTES. */
#include "node/retention/capacity.h"

#include "node/admin/control.h"
#include "node/monitor/lag.h"
#include "node/retention/retention_impl.h"

/* Both have to be reached for a new record, so an idle cluster writes none. */
constexpr struct duration STORE_TIME = SECONDS(10);
constexpr int STORE_BYTES = 1 << 20;

static const struct binlog_history *stored_history(const struct control *control)
{
    return &records_get(&cluster_state(control->cluster)->records, RECORD_HISTORY)->history;
}

static void history_was_stored(void *retention, int)
{
    ((struct retention *)retention)->is_storing_history = false;
}

void capacity_renew(struct control *control)
{
    struct retention *r = control->retention;
    uint64_t now = wall_time_s(env_wall(control->loop));
    uint64_t total = control->lag ? lag_total(control->lag) : 0;
    /* A new cluster copies weeks of old binlog within hours, which says nothing about the rate. */
    bool is_old = cluster_state(control->cluster)->last_timestamp + (uint64_t)RATE_HOUR_S < now;
    if (!cluster_leading(control->cluster) || is_old) {
        r->counted_bytes = total;
    } else if (total - r->counted_bytes >= STORE_BYTES && !r->is_storing_history &&
               time_ge(env_now(control->loop), r->store_history_at)) {
        struct record record = {.kind = RECORD_HISTORY, .history = *stored_history(control)};
        binlog_history_add(&record.history, now, total - r->counted_bytes);
        r->counted_bytes = total;
        r->store_history_at = env_after(control->loop, STORE_TIME);
        r->is_storing_history = true;
        cluster_propose_record(control->cluster, &record, history_was_stored, r);
    }
}

struct binlog_rate capacity_rate(const struct control *control, unsigned hours)
{
    return binlog_history_rate(stored_history(control), wall_time_s(env_wall(control->loop)),
                               hours);
}

uint64_t capacity_peak_bytes(const struct control *control, uint64_t seconds)
{
    return binlog_rate_bytes(stored_history(control)->peak, seconds);
}
