/* disk_budget.c: limits a cluster's share of a disk that other clusters also use.
 *
 * A disk of 100 GB goes through these stages:
 *
 *   less than 10 GB free   almost full: files beyond the budget are purged, and archived ones
 *   less than 5 GB free    urgent: holds end, and files go although the archive lacks them
 *   less than 2.5 GB free  out of room: a cluster beyond its budget stops reading its source,
 *                          and no node fetches missing files
 *
 * A node that has its disk to itself never stops reading: that would not help. */
#include "node/retention/disk_budget.h"

#include "raft/state/settings.h"
#include "storage/filelist.h"

/* The disk is almost full if less than a tenth of it is free, and less than this many bytes. */
#define LITTLE_ROOM (20ull << 30)

/* bytes that a fetch leaves for the Raft log, on a disk that is not shared */
#define LOG_ROOM (256ull << 20)

constexpr struct duration REPORT_VALID_TIME = SECONDS(2);

static uint64_t less_by(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* The default budgets add up to half of the disk. The rest is for other programs, and for the
 * clusters that need more. */
struct disk_use disk_use(const struct control *control)
{
    struct disk_use disk = {
        .budget = setting_number(cluster_state(control->cluster), SETTING_ID_disk_budget),
        .is_shared = control->disk_neighbours > 0};
    if (!env_room(control->loop, control->config->data_dir, &disk.left, &disk.size)) {
        disk.left = disk.size = 0;
    }
    disk.budget = disk.budget ? disk.budget : disk.size / 2 / (control->disk_neighbours + 1);
    return disk;
}

static uint64_t room_wanted(struct disk_use disk)
{
    return disk.size / 10 < LITTLE_ROOM ? disk.size / 10 : LITTLE_ROOM;
}

static uint64_t last_room(struct disk_use disk)
{
    return room_wanted(disk) / 4;
}

struct disk_need disk_judge(struct disk_use disk, uint64_t own)
{
    uint64_t least = room_wanted(disk), beyond = less_by(own, disk.budget);
    struct disk_need need = {.wanted = less_by(least, disk.left),
                             .urgent = less_by(least / 2, disk.left)};
    if (need.wanted && beyond) {
        need.keep = beyond < need.wanted ? disk.budget : own - need.wanted;
    }
    if (disk.is_shared) {
        need.urgent = need.urgent < beyond ? need.urgent : beyond;
        need.is_out_of_room = beyond && disk.left < last_room(disk);
    }
    return need;
}

uint64_t disk_spare_bytes(struct disk_use disk)
{
    return less_by(disk.left, room_wanted(disk));
}

/* Files that are well beyond their limit are kept for a reader, and will continue to grow. A small
 * excess is normal, because files wait for the archive and for the next purge. */
bool disk_fills_soon(struct disk_use disk, uint64_t own, uint64_t most, uint64_t hourly)
{
    uint64_t excess = (most > hourly ? most : hourly) / 10;
    bool is_bounded = most && own <= most + excess && less_by(most, own) <= disk_spare_bytes(disk);
    return disk.size && !is_bounded && disk_spare_bytes(disk) < 2 * hourly;
}

/* On a shared disk and within its budget, a node fetches step by step, because its neighbours make
 * room meanwhile. Otherwise it goes on only if the whole rest fits: a part would be of no use. */
bool disk_allows_fetch(struct disk_use disk, uint64_t own, uint64_t missing, uint64_t next)
{
    uint64_t spare = disk.is_shared || last_room(disk) < LOG_ROOM ? last_room(disk) : LOG_ROOM;
    return !disk.size ||
           less_by(disk.left, spare) >= (disk.is_shared && own < disk.budget ? next : missing);
}

uint64_t disk_binlog_bytes(const struct state *state)
{
    uint64_t newest = filelist_count(state->files) ? state->file.size : 0;
    return newest + filelist_bytes_from(state->files, filelist_first_local(state->files));
}

struct disk_need disk_own_need(const struct control *control)
{
    struct disk_use disk = disk_use(control);
    return disk.left < room_wanted(disk)
               ? disk_judge(disk, disk_binlog_bytes(cluster_state(control->cluster)))
               : (struct disk_need){};
}

struct disk_need disk_cluster_need(const struct control *control)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    size_t voters = 0, with_room = 0;
    struct disk_need most = {};
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        /* a member that is copying files gets no purge, so its disk would not get emptier */
        bool counts = m->reported && time_lt(m->age, REPORT_VALID_TIME) && !m->to_fetch;
        struct disk_need need = m->self  ? disk_own_need(control)
                                : counts ? m->need.disk
                                         : (struct disk_need){};
        most.wanted = need.wanted > most.wanted ? need.wanted : most.wanted;
        most.urgent = need.urgent > most.urgent ? need.urgent : most.urgent;
        most.keep = need.keep && (!most.keep || need.keep < most.keep) ? need.keep : most.keep;
        if (m->role == CLUSTER_VOTER) {
            most.is_out_of_room = most.is_out_of_room || need.is_out_of_room;
            voters++;
            with_room += (m->self || m->up) && !need.is_out_of_room && !m->fetch_waits_for_room;
        }
    }
    most.is_out_of_room = most.is_out_of_room && with_room <= voters / 2;
    return most;
}
