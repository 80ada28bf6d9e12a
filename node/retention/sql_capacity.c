/* sql_capacity.c: CHECK CAPACITY: the binlog of the last 24 hours, and each setting that cannot do
 * its job at that rate. The disk is the leader's. Nothing here is a problem yet; `holdfast check`
 * shows the rows as advice. */
#include "node/retention/capacity.h"
#include "node/retention/disk_budget.h"
#include "node/retention/handlers.h"
#include "node/retention/holds.h"
#include "node/retention/inventory.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/policy/setting_checks.h"
#include "raft/state/settings.h"

#define SIZE(bytes) units_size_text(bytes).text
#define TIME(seconds) units_duration_text(seconds).text

struct capacity_check {
    const struct control *control;
    const struct state *state;
    struct binlog_rate rate;
    struct table *table;
};

__attribute__((format(printf, 4, 5))) static void capacity_put(struct capacity_check *c,
                                                               const char *name,
                                                               enum check_grade grade,
                                                               const char *fmt, ...)
{
    LOCAL_BUF(text, SIZE_MAX);
    BUF_FORMAT(&text, fmt);
    TABLE_ROW(c->table, name, check_grade_text(grade), buf_cstr(&text));
}

#define WARN(c, id, ...) capacity_put(c, SETTINGS_TABLE[id].name, GRADE_WARN, __VA_ARGS__)

static void capacity_check_retention(struct capacity_check *c)
{
    struct disk_use disk = disk_use(c->control);
    uint64_t age = setting_number(c->state, SETTING_ID_binlog_expire_logs_seconds);
    uint64_t most = setting_number(c->state, SETTING_ID_max_binlog_total_size);
    uint64_t grace = setting_number(c->state, SETTING_ID_replica_grace);
    uint64_t room = disk_binlog_bytes(c->state) + disk_spare_bytes(disk);
    uint64_t needed = binlog_rate_bytes(c->rate, age);
    if (disk.size && needed > room && (!most || most > room)) {
        WARN(
            c, SETTING_ID_binlog_expire_logs_seconds,
            "%s of binlog need %s, but the disk has room for %s (%s). Keep less, or enlarge the disks",
            TIME(age), SIZE(needed), SIZE(room), TIME(binlog_rate_seconds(c->rate, room)));
    }
    if (most && most < binlog_rate_bytes(c->rate, grace)) {
        WARN(
            c, SETTING_ID_max_binlog_total_size,
            "%s are %s of binlog, but files stay for %s after a replica has left. Raise it, or lower replica_grace",
            SIZE(most), TIME(binlog_rate_seconds(c->rate, most)), TIME(grace));
    }
}

static void capacity_check_holds(struct capacity_check *c)
{
    constexpr struct duration ORDINARY_LAG = SECONDS(600);
    uint64_t most = setting_number(c->state, SETTING_ID_replica_holds_most);
    if (most && most < binlog_rate_bytes(c->rate, duration_s(ORDINARY_LAG))) {
        WARN(
            c, SETTING_ID_replica_holds_most,
            "%s are %s of binlog, so a short lag raises an alarm. Raise it, or set it to its default",
            SIZE(most), TIME(binlog_rate_seconds(c->rate, most)));
    }
    for (size_t i = 0; i < c->state->n_users; i++) {
        const struct user_account *a = &c->state->users[i];
        uint64_t needed = a->hold.id ? binlog_rate_bytes(c->rate, a->hold.seconds) : 0;
        uint64_t max = needed ? holds_max_bytes(c->control, a) : 0;
        if (max < needed) {
            capacity_put(
                c, "hold", GRADE_WARN,
                "%s holds files for %s, but its limit of %s is reached after %s. It needs a --hold-max above %s",
                holds_name(a, nullptr).text, TIME(a->hold.seconds), SIZE(max),
                TIME(binlog_rate_seconds(c->rate, max)), SIZE(needed));
        }
    }
}

static void capacity_check_transfers(struct capacity_check *c)
{
    uint64_t average = c->rate.day / RATE_DAY_S, busiest = c->rate.hour / RATE_HOUR_S;
    uint64_t archive = setting_number(c->state, SETTING_ID_archive_rate);
    uint64_t fetch = setting_number(c->state, SETTING_ID_fetch_rate);
    if (archive && archive <= average && state_archive(c->state)->running) {
        WARN(
            c, SETTING_ID_archive_rate,
            "%s/s is less than the daily average of %s/s, so the archive keeps up only as far as compression helps. Raise it",
            SIZE(archive), SIZE(average));
    }
    if (fetch && fetch <= busiest) {
        WARN(
            c, SETTING_ID_fetch_rate,
            "%s/s is less than the %s/s of the busiest hour, in which no member could catch up. Raise it",
            SIZE(fetch), SIZE(busiest));
    }
}

static void capacity_check_backups(struct capacity_check *c)
{
    uint64_t rate = setting_number(c->state, SETTING_ID_backup_rate);
    uint64_t interval = setting_number(c->state, SETTING_ID_backup_interval);
    LOCAL_INVENTORY(inventory, c->control);
    const struct base_backup *newest = backup_summarize(&inventory.set).newest;
    if (newest && rate && interval && newest->size / rate > interval) {
        WARN(c, SETTING_ID_backup_rate,
             "a base backup of %s takes %s at %s/s, but backup_interval is %s. Raise one of them",
             SIZE(newest->size), TIME(newest->size / rate), SIZE(rate), TIME(interval));
    }
}

void sql_check_capacity(struct sql_call *call)
{
    struct capacity_check c = {.control = call->control,
                               .state = cluster_state(call->control->cluster),
                               .rate = capacity_rate(call->control, RATE_HOURS),
                               .table = table_for(ANSWER_CAPACITY)};
    if (c.rate.hour) {
        capacity_put(&c, "rate", GRADE_OK,
                     "%s of binlog in the last 24 hours, and %s in the busiest of them",
                     SIZE(c.rate.day), SIZE(c.rate.hour));
        capacity_check_retention(&c);
        capacity_check_holds(&c);
        capacity_check_transfers(&c);
    }
    capacity_check_backups(&c);
    reply_rows(call->reply, c.table);
}
