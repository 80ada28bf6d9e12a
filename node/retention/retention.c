/* retention.c: decides which of the oldest binlog files may be removed.
 *
 * Happy path: all members have just reported which files their replicas need. The oldest of these
 * files stays, and so do all files after it. A node that has just been started does not know yet
 * which replicas will come back, so it needs all files.
 *
 * Failure modes: a member cannot be asked, or does not answer. It may have replicas that no other
 * node knows. So all files stay until the member has been silent for replica_grace, which is also
 * the time for which files are kept for a replica that has left. After that the member is ignored.
 * A cluster that has to make room on a disk relies on the member's last report instead. If that is
 * urgent, it waits only as long as replicas need to move to another node.
 *
 * A node forgets its departed replicas when it exits. A replica that does not come back within a
 * minute after the next start (or within replica_grace, if that is shorter) is ignored. */
#include "node/retention/retention.h"

#include "node/replicas/needs.h"
#include "node/retention/capacity.h"
#include "node/retention/disk_budget.h"
#include "node/retention/holds.h"
#include "node/retention/retention_impl.h"
#include "node/serve/serve.h"
#include "node/serve/session.h"
#include "node/source/source.h"
#include "raft/state/settings.h"
#include "raft/state/source_change.h"
#include "storage/filelist.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

struct need_search {
    /* Bytes before a replica's position that it may not have received yet (setting replica_margin).
     * The margin is not applied to a replica that has certainly received everything (`settled`: see
     * serve_need). */
    uint64_t margin;
    const struct filelist *files;
    /* the oldest file that is needed, as its place in `files`; filelist_count(files): none is
     * needed */
    size_t at;
    struct cluster_need need; /* why that file is needed; its era and name are not set */
};

static void check_replica(void *arg, const struct serve_replica *r, bool settled, bool departed)
{
    struct need_search *s = arg;
    /* the oldest file: it is needed as long as nobody knows where the replica will begin to read */
    size_t at = 0;
    if (r->waits || (r->era && !filelist_find(s->files, r->era, r->file, &at))) {
        return;
    }
    size_t reads = at;
    at = settled ? at : replica_go_back(s->files, at, r->position, s->margin);
    if (at >= s->at) {
        return;
    }
    s->at = at;
    s->need.cause = at < reads ? NEED_MARGIN : NEED_REPLICA;
    snprintf(s->need.who, sizeof s->need.who, "%.48s account %.32s server_id %lu%s%.20s%s",
             r->uuid[0] ? r->uuid : r->peer, r->user, (unsigned long)r->server_id,
             r->host[0] ? " " : "", r->host, departed ? " (disconnected)" : "");
}

static void search_own_need(const struct control *control, struct need_search *s)
{
    const struct state *state = cluster_state(control->cluster);
    *s = (struct need_search){.files = state->files,
                              .at = filelist_count(state->files),
                              .margin = setting_number(state, SETTING_ID_replica_margin)};
    struct duration grace = setting_duration(state, SETTING_ID_replica_grace),
                    up = time_diff(env_wall(control->loop), control->started_wall);
    if (time_lt(up, time_min(grace, COME_BACK_TIME))) {
        s->at = 0;
        s->need.cause = NEED_JUST_STARTED;
        s->need.up_s = (uint32_t)duration_s(up);
    } else if (control->serve) {
        serve_each_need(control->serve, grace, check_replica, s);
    }
}

void purge_own_need(const struct control *control, struct cluster_need *need)
{
    struct need_search s;
    search_own_need(control, &s);
    *need = (struct cluster_need){.era = 0};
    /* the newest file too: this may be the node's last report for a long time */
    if (s.at < filelist_count(s.files)) {
        struct filelist_file file;
        filelist_get(s.files, s.at, &file);
        *need = s.need;
        need->era = file.era;
        snprintf(need->name, sizeof need->name, "%s", file.name);
    }
    need->disk = disk_own_need(control);
}

static struct duration silence_of(const struct control *control,
                                  const struct cluster_member_info *m)
{
    return m->reported ? m->age : time_diff(env_wall(control->loop), control->started_wall);
}

size_t purge_oldest_need(const struct control *control)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX), at;
    struct duration grace = setting_duration(cluster_state(control->cluster),
                                             SETTING_ID_replica_grace);
    struct need_search s;
    search_own_need(control, &s);
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->self || m->role == CLUSTER_INVITED) {
            continue;
        }
        if (!m->polled && time_le(silence_of(control, m), grace)) {
            return 0;
        }
        if (m->polled && m->need.era && filelist_find(s.files, m->need.era, m->need.name, &at)) {
            s.at = at < s.at ? at : s.at;
        }
    }
    size_t held = holds_oldest(cluster_state(control->cluster)).at;
    return held < s.at ? held : s.at;
}

/* The file at place `at` and all later ones stay, because `node` needs them. */
static void plan_keep(struct purge_plan *plan, size_t at, const struct cluster_need *need,
                      uint64_t node, uint64_t margin)
{
    if (at >= plan->n) {
        return;
    }
    plan->n = at;
    plan->replica[0] = '\0';
    plan->ends_soon = need->cause == NEED_JUST_STARTED;
    if (need->cause == NEED_JUST_STARTED) {
        snprintf(
            plan->why, sizeof plan->why,
            "node %llu was started %lu s ago and does not know its replicas yet: try again in a minute",
            (unsigned long long)node, (unsigned long)need->up_s);
    } else if (need->cause == NEED_MARGIN) {
        snprintf(
            plan->why, sizeof plan->why,
            "replica %s of node %llu may not have received all of it yet: less than replica_margin (%llu MiB) was sent after it",
            need->who, (unsigned long long)node, (unsigned long long)(margin >> 20));
    } else {
        snprintf(plan->why, sizeof plan->why, "replica %s of node %llu needs it", need->who,
                 (unsigned long long)node);
        snprintf(plan->replica, sizeof plan->replica, "%s", need->who);
    }
}

/* Returns the time after which the replicas of a silent member do not count any more. */
static struct duration patience(const struct control *control)
{
    struct duration grace = setting_duration(cluster_state(control->cluster),
                                             SETTING_ID_replica_grace);
    return disk_cluster_need(control).urgent && time_gt(grace, COME_BACK_TIME) ? COME_BACK_TIME
                                                                               : grace;
}

static void keep_all_for(const struct cluster_member_info *m, struct duration time_left,
                         struct purge_plan *plan)
{
    plan->n = 0;
    plan->ends_soon = false;
    plan->replica[0] = '\0';
    snprintf(
        plan->why, sizeof plan->why,
        "node %llu at %.80s cannot be asked what its replicas need (%.100s); if it stays unreachable, it will be ignored in %llu s",
        (unsigned long long)m->id, m->address, m->up ? "it does not answer" : m->trouble,
        (unsigned long long)duration_s(time_left) + 1);
}

static void check_member(const struct control *control, const struct cluster_member_info *m,
                         struct purge_plan *plan)
{
    struct duration silent = silence_of(control, m), most = patience(control);
    size_t at;
    if (m->self || (!m->polled && (time_gt(silent, most) || m->role == CLUSTER_INVITED))) {
        return;
    }
    /* If a disk is almost full, a wait of an hour for the member may stop the commits. Then its
     * last report counts. */
    if (!m->polled && !(m->reported && disk_cluster_need(control).keep)) {
        keep_all_for(m, time_sub(most, silent), plan);
    } else if (m->need.era && filelist_find(cluster_state(control->cluster)->files, m->need.era,
                                            m->need.name, &at)) {
        plan_keep(plan, at, &m->need, m->id,
                  setting_number(cluster_state(control->cluster), SETTING_ID_replica_margin));
    }
}

static void check_holds(const struct state *state, struct purge_plan *plan)
{
    struct oldest_hold hold = holds_oldest(state);
    if (hold.at < plan->n) {
        plan->n = hold.at;
        plan->is_held = true;
        plan->ends_soon = !hold.place;
        plan->replica[0] = '\0';
        snprintf(plan->why, sizeof plan->why, "%s holds it (see holdfast user holds)",
                 holds_name(hold.account, hold.place).text);
    }
}

void purge_plan(const struct control *control, size_t wanted, enum purge_mode mode,
                struct purge_plan *plan)
{
    const struct state *state = cluster_state(control->cluster);
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct filelist_file file;
    struct need_search s;
    size_t first = filelist_first_local(state->files);
    wanted = wanted > first ? wanted : first;
    *plan = (struct purge_plan){.first = first, .wanted = wanted, .n = wanted};
    if (mode != PURGE_FORCED) {
        search_own_need(control, &s);
        plan_keep(plan, s.at, &s.need, cluster_id(control->cluster), s.margin);
        size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
        for (size_t i = 0; i < n; i++) {
            check_member(control, &infos[i], plan);
        }
        check_holds(state, plan);
    }
    /* A replica can get its file from the archive, unless that has expired there. */
    if (mode == PURGE_USUAL && state_archive(state)->url[0] &&
        plan->n >= state_archive_first(state)) {
        size_t archived = state_archive_next(state);
        *plan = (struct purge_plan){.first = first,
                                    .wanted = wanted,
                                    .n = archived < wanted ? archived : wanted,
                                    .why = "it is not archived yet (see holdfast archive show)",
                                    .is_unarchived = archived < wanted};
    }
    plan->n = plan->n > first ? plan->n : first;
    if (plan->n < wanted) {
        filelist_get(state->files, plan->n, &file);
        snprintf(plan->file, sizeof plan->file, "%s", file.name);
    }
}

static uint64_t replica_holds_most(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    uint64_t hour = capacity_peak_bytes(control, RATE_HOUR_S), least = UINT64_C(10) << 30;
    return setting_text(state, SETTING_ID_replica_holds_most)[0]
               ? setting_number(state, SETTING_ID_replica_holds_most)
           : hour > least ? hour
                          : least;
}

bool purge_alarm(const struct control *control, const struct purge_plan *plan,
                 struct entry_alarm *e)
{
    const struct state *state = cluster_state(control->cluster);
    const struct alarm *open = state_alarm_open(state, ALARM_FILES_HELD);
    uint64_t most = replica_holds_most(control);
    uint64_t held = filelist_bytes_from(state->files, plan->n) -
                    filelist_bytes_from(state->files, plan->wanted);
    struct filelist_file stays;
    bool much = most && held > most;
    if (open ? much : !much || !plan->replica[0]) {
        /* Nothing changes. An open alarm stays while too many bytes are kept from being purged,
         * even if no replica is named as the reason. For example, a node that was just restarted
         * keeps all files. */
        return false;
    }
    *e = (struct entry_alarm){.verb = much ? ALARM_BEGIN : ALARM_END};
    if (open) {
        e->alarm = *open;
        e->alarm.until = env_wall(control->loop);
        return true;
    }
    filelist_get(state->files, plan->wanted, &stays);
    /* Replace unsafe characters: the file name comes from the source, and the operator will copy a
     * command that contains it. */
    session_clean_name(stays.name);
    e->alarm.kind = ALARM_FILES_HELD;
    e->alarm.since = env_wall(control->loop);
    snprintf(e->alarm.source, sizeof e->alarm.source, "%s", plan->replica);
    snprintf(
        e->alarm.text, sizeof e->alarm.text,
        "%llu MiB of binlog files that are due to be purged stay on each node, because this replica has not read them",
        (unsigned long long)(held >> 20));
    snprintf(e->alarm.from, sizeof e->alarm.from, "%s", stays.name);
    return true;
}

void purge_entry(const struct state *state, size_t n, struct buf *entry)
{
    struct filelist_file file;
    filelist_get(state->files, n, &file);
    struct entry_purge purge = {.era = file.era};
    memcpy(purge.name, file.name, sizeof purge.name);
    entry_put_purge(entry, &purge);
}

/* ---- removing files automatically ---- */

/* Happy path: every LOOK_TIME, while this node leads and a limit is set, this node finds
 * out how many of the oldest files exceed the total size, and how many are too old. Storage reads
 * the times from the files. The larger number of files is due. The members are asked what their
 * replicas need, and the due files are purged up to the first one that a replica needs.
 *
 * Failure modes: a file whose time cannot be read stays, and an error is logged. A due file that a
 * replica needs stays, and a warning names it once. */

constexpr struct duration LOOK_TIME = SECONDS(10);        /* the time between two checks */
constexpr struct duration HURRIED_LOOK_TIME = SECONDS(2); /* the same, while a disk may fill soon */
/* the time in which a working archive takes a closed file */
constexpr struct duration ARCHIVE_BEHIND_TIME = SECONDS(10);

static const struct state *state_of(const struct retention *r)
{
    return cluster_state(r->control->cluster);
}

/* Returns the number of the oldest file that may stay, if the local files must not be larger than
 * `most` bytes. The newest file always stays. */
static size_t count_beyond_size(const struct state *state, uint64_t most)
{
    size_t n = filelist_count(state->files), go = filelist_first_local(state->files);
    struct filelist_walk w;
    uint64_t sum = disk_binlog_bytes(state);
    for (filelist_walk_begin(&w, state->files, go);
         sum > most && go + 1 < n && filelist_walk_next(&w); go++) {
        sum -= w.file.size;
    }
    return go;
}

static void start_next_check(struct retention *r)
{
    r->busy = false;
    if (r->leading && !r->stopped) {
        env_timer_start(&r->timer, r->is_hurried ? HURRIED_LOOK_TIME : LOOK_TIME);
    }
}

static void purge_proposed(void *arg, int status)
{
    (void)status; /* after a failure the next check tries again */
    start_next_check(arg);
}

static void update_held_alarm(struct retention *r, const struct purge_plan *plan)
{
    struct entry_alarm e;
    if (r->leading && !r->stopped && purge_alarm(r->control, plan, &e)) {
        env_log(r->control->loop, ENV_WARN, "alarm: kind=%s %s replica=\"%s\": %s",
                alarm_kind_text(e.alarm.kind), e.verb == ALARM_BEGIN ? "begins" : "ends",
                e.alarm.source, e.alarm.text);
        LOCAL_BUF(entry, ENTRY_MAX);
        entry_put_alarm(&entry, &e);
        /* after a failure the next check tries again */
        cluster_propose(r->control->cluster, &entry, nullptr, nullptr);
    }
}

/* Has a closed file been waiting for the archive for long? A working archive must not get a gap
 * only because a check came just after a rotation. */
static bool archive_is_behind(struct retention *r)
{
    const struct state *state = state_of(r);
    struct instant now = env_now(r->control->loop);
    size_t at;
    if (!r->awaited.era || !filelist_find(state->files, r->awaited.era, r->awaited.name, &at) ||
        state_archive_next(state) >= at) {
        filelist_get(state->files, filelist_count(state->files) - 1, &r->awaited);
        r->awaited_since = now;
    }
    return time_ge(time_diff(now, r->awaited_since), ARCHIVE_BEHIND_TIME);
}

/* Extends the plan until it frees `bytes`, but not beyond file number `end`. */
static void plan_for_room(const struct state *state, uint64_t bytes, size_t end,
                          struct purge_plan *plan)
{
    struct filelist_walk w;
    uint64_t freed = 0;
    filelist_walk_begin(&w, state->files, plan->first);
    while (freed < bytes && filelist_walk_next(&w) && w.file.at < end) {
        freed += w.file.size;
        plan->n = plan->n > w.file.at ? plan->n : w.file.at + 1;
    }
}

/* Makes room on a disk that is almost full. This runs even if no retention is set, because a manual
 * purge cannot remove unarchived files either. Archived files go first, which loses nothing. Others
 * are given up only if it is urgent, and as few as possible. Replicas cannot prevent that: one that
 * waits for the same dead archive would otherwise stop the commits. */
static void make_room(struct retention *r, struct purge_plan *plan)
{
    const struct state *state = state_of(r);
    struct disk_need need = disk_cluster_need(r->control);
    struct purge_plan harmless;
    purge_plan(r->control, filelist_count(state->files) - 1, PURGE_USUAL, &harmless);
    plan_for_room(state, need.wanted, harmless.n, plan);
    if (need.urgent && archive_is_behind(r)) {
        plan_for_room(state, need.urgent, filelist_count(state->files) - 1, plan);
    }
}

static void members_reported(void *arg)
{
    struct retention *r = arg;
    struct purge_plan plan = {.n = 0};
    struct filelist_file file;
    size_t wanted;
    if (r->leading && !r->stopped &&
        filelist_find(state_of(r)->files, r->stays.era, r->stays.name, &wanted)) {
        purge_plan(r->control, wanted, PURGE_USUAL, &plan);
        if (state_archive(state_of(r))->url[0]) {
            make_room(r, &plan);
        } else if (plan.n < plan.wanted && strcmp(r->warned_of, plan.file) != 0) {
            env_log(r->control->loop, ENV_WARN,
                    "retention: cannot purge files that are due file=%s why=\"%s\"", plan.file,
                    plan.why);
            snprintf(r->warned_of, sizeof r->warned_of, "%s", plan.file);
        }
        if (plan.is_held && disk_cluster_need(r->control).urgent && plan.n == plan.first) {
            holds_give_up_oldest(r->control);
        }
        update_held_alarm(r, &plan);
    }
    if (plan.n == plan.first) {
        start_next_check(r);
        return;
    }
    filelist_get(state_of(r)->files, plan.n, &file);
    env_log(r->control->loop, ENV_INFO, "retention: purging binlog files files=%zu up_to=%s%s",
            plan.n - plan.first, file.name,
            r->keep ? " why=\"a disk is almost full, and the files exceed disk_budget\"" : "");
    LOCAL_BUF(entry, ENTRY_MAX);
    purge_entry(state_of(r), plan.n, &entry);
    cluster_propose(r->control->cluster, &entry, purge_proposed, r);
}

static void purge_due(struct retention *r, size_t wanted)
{
    bool is_due = r->is_hurried || wanted > filelist_first_local(state_of(r)->files);
    if (!is_due || !r->leading || r->stopped || !state_file(state_of(r))) {
        update_held_alarm(r, &(struct purge_plan){.n = 0});
        start_next_check(r);
        return;
    }
    filelist_get(state_of(r)->files, wanted, &r->stays);
    cluster_poll(r->control->cluster, members_reported, r);
}

static size_t due_by_size(const struct retention *r)
{
    uint64_t most = setting_number(state_of(r), SETTING_ID_max_binlog_total_size);
    most = r->keep && (!most || r->keep < most) ? r->keep : most;
    return most ? count_beyond_size(state_of(r), most) : 0;
}

static void age_search_done(void *arg)
{
    struct retention *r = arg;
    size_t old = 0, large;
    if (r->stopped) {
        return;
    }
    if (r->older.more && r->leading) {
        store_find_older(cluster_store(r->control->cluster), &r->older, age_search_done, r);
        return;
    }
    if (r->older.em.text[0]) {
        env_log(r->control->loop, ENV_ERROR,
                "retention: cannot determine the age of binlog files why=\"%s\"", r->older.em.text);
    }
    if (r->older.name[0]) {
        (void)filelist_find(state_of(r)->files, r->older.era, r->older.name, &old);
    }
    large = due_by_size(r);
    purge_due(r, old > large ? old : large);
}

static void check_retention(struct env_timer *timer)
{
    struct retention *r = CONTAINER_OF(timer, struct retention, timer);
    uint64_t age = setting_number(state_of(r), SETTING_ID_binlog_expire_logs_seconds);
    uint64_t now = wall_time_s(env_wall(r->control->loop));
    if (!r->leading || r->stopped || r->busy) {
        return;
    }
    r->busy = true;
    const struct state *state = state_of(r);
    struct disk_need need = disk_cluster_need(r->control);
    bool has_archive = state_archive(state)->url[0];
    r->keep = need.keep;
    r->is_hurried = state_file(state) && ((has_archive && archive_is_behind(r)) || need.keep ||
                                          (need.wanted && (has_archive || holds_exist(state))));
    if (age && now > age) {
        r->older = (struct store_age_search){
            .time = now - age > UINT32_MAX ? UINT32_MAX : (uint32_t)(now - age)};
        store_find_older(cluster_store(r->control->cluster), &r->older, age_search_done, r);
    } else {
        purge_due(r, due_by_size(r));
    }
}

/* A busy source can fill the rest of a disk between two checks. */
static void check_disks(struct env_timer *timer)
{
    struct retention *r = CONTAINER_OF(timer, struct retention, disk_timer);
    struct disk_need need = r->leading ? disk_cluster_need(r->control) : (struct disk_need){};
    /* During a switchover or a failover the source is read even if the disks are nearly full.
     * Otherwise the change could not finish. Clients write little meanwhile. */
    source_wait_for_room(r->control->source,
                         need.is_out_of_room && !source_change_unfinished(state_of(r)));
    if (need.keep && !r->is_hurried && !r->busy) {
        env_timer_start(&r->timer, DURATION_ZERO);
    }
    if (r->leading) {
        env_timer_start(timer, SECONDS(1));
    }
}

void retention_leading(struct retention *r, bool leading)
{
    r->leading = leading;
    r->warned_of[0] = '\0';
    r->is_hurried = false;
    if (!r->stopped) {
        env_timer_start(&r->disk_timer, DURATION_ZERO);
    }
    if (leading && !r->busy && !r->stopped) {
        env_timer_start(&r->timer, LOOK_TIME);
    }
}

void retention_settings_changed(struct retention *r)
{
    if (r->leading && !r->busy && !r->stopped) {
        env_timer_start(&r->timer, SECONDS(1));
    }
}

struct retention *retention_new(struct control *control)
{
    struct retention *r = MEM_NEW(struct retention, .control = control);
    env_timer_open(control->loop, &r->timer, check_retention);
    env_timer_open(control->loop, &r->disk_timer, check_disks);
    return r;
}

void retention_stop(struct retention *r)
{
    r->stopped = true;
    env_timer_close(&r->timer);
    env_timer_close(&r->disk_timer);
}
