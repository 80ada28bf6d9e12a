/* holds.c: retains binlog files for the readers of an account, even while they are disconnected.
 *
 * Happy path: a new hold gets one place without a reader. The first reader takes it over, and each
 * further one gets a place at the file where it begins.
 *
 * Failure modes: a place is released, with an alarm, if its reader stays away for too long, if its
 * files exceed the limit, if a disk is about to fill, or if its file was purged by force. It holds
 * again when its reader is back and has nearly caught up. After a failed proposal the next call
 * decides again. */
#include "node/retention/holds.h"

#include "node/admin/handler.h"
#include "node/replicas/roster.h"
#include "node/retention/capacity.h"
#include "node/retention/disk_budget.h"
#include "node/retention/retention.h"
#include "node/monitor/problem_list.h"
#include "node/retention/retention_impl.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>

#define LEAST_DEFAULT_BYTES (UINT64_C(50) << 30)
#define NO_FILE SIZE_MAX

/* while a reader is connected, this is stored 20x in the time of its hold */
constexpr int SEEN_STEPS = 20;
constexpr struct duration SEEN_MAX = SECONDS(600); /* but at least this often */

static const struct state *state_of(const struct control *control)
{
    return cluster_state(control->cluster);
}

/* ---- the places ---- */

const struct record_place *holds_next_place(const struct state *state,
                                            const struct user_account *account, size_t *at)
{
    while (account->hold.id && *at < state->records.n) {
        const struct record *r = &state->records.all[(*at)++];
        if (r->kind == RECORD_PLACE && r->place.hold == account->hold.id) {
            return &r->place;
        }
    }
    return nullptr;
}

bool holds_exist(const struct state *state)
{
    size_t i = 0;
    while (i < state->n_users && !state->users[i].hold.id) {
        i++;
    }
    return i < state->n_users;
}

/* The default leaves room for twice what the hold's time should need, because the files of a
 * connected reader may use half of the limit. It stays within the budget, so that a hold takes no
 * room from other clusters. */
uint64_t holds_max_bytes(const struct control *control, const struct user_account *account)
{
    if (account->hold.max_bytes) {
        return account->hold.max_bytes;
    }
    uint64_t grace = setting_number(state_of(control), SETTING_ID_replica_grace);
    uint64_t bytes = 2 * capacity_peak_bytes(control, account->hold.seconds + grace);
    if (bytes > LEAST_DEFAULT_BYTES) {
        uint64_t budget = disk_use(control).budget;
        bytes = bytes < budget ? bytes : budget;
    }
    return bytes > LEAST_DEFAULT_BYTES ? bytes : LEAST_DEFAULT_BYTES;
}

/* NO_FILE: a reader cannot get from this file to the newest one any more. */
static size_t find_file(const struct state *state, uint64_t era, const char *name)
{
    size_t at;
    return era && filelist_find(state->files, era, name, &at) &&
                   at >= filelist_after_gap(state->files)
               ? at
               : NO_FILE;
}

static size_t held_file(const struct state *state, const struct record_place *p)
{
    return p->state == PLACE_HELD ? find_file(state, p->era, p->file) : NO_FILE;
}

uint64_t holds_bytes(const struct state *state, const struct record_place *place)
{
    size_t at = held_file(state, place);
    return at == NO_FILE ? 0 : filelist_bytes_from(state->files, at);
}

/* The oldest file, from number `at` on, for which filelist_bytes_from is at most `limit`. */
static size_t first_within(const struct state *state, size_t at, uint64_t limit)
{
    struct filelist_walk w;
    uint64_t bytes = filelist_bytes_from(state->files, at);
    filelist_walk_begin(&w, state->files, at);
    for (; bytes > limit && filelist_walk_next(&w); at++) {
        bytes -= w.file.size;
    }
    return at;
}

struct oldest_hold holds_oldest(const struct state *state)
{
    struct oldest_hold oldest = {.at = NO_FILE};
    for (size_t i = 0; i < state->n_users; i++) {
        const struct user_account *a = &state->users[i];
        size_t at = 0;
        const struct record_place *p = holds_next_place(state, a, &at);
        if (a->hold.id && !p) {
            return (struct oldest_hold){.at = 0, .account = a};
        }
        for (; p; p = holds_next_place(state, a, &at)) {
            size_t file = held_file(state, p);
            oldest = file < oldest.at ? (struct oldest_hold){file, a, p} : oldest;
        }
    }
    return oldest;
}

struct hold_name holds_name(const struct user_account *account, const struct record_place *place)
{
    struct hold_name name;
    int n = snprintf(name.text, sizeof name.text, "account %.64s@%.64s", account->name,
                     account->host);
    if (place && place->has_reader) {
        snprintf(name.text + n, sizeof name.text - (size_t)n, " server_id %" PRIu32,
                 place->server_id);
    }
    return name;
}

/* ---- what the nodes have seen of a reader ---- */

static bool row_is_of(const struct table *rows, size_t row, const struct user_account *a)
{
    return !strcmp(table_cell_text(rows, row, AT_LOCAL_REPLICA_Account), a->name) &&
           !strcmp(table_cell_text(rows, row, AT_LOCAL_REPLICA_Account_host), a->host) &&
           connection_number(rows, row, AT_LOCAL_REPLICA_Needs_era);
}

struct reader_seen {
    bool is_connected;
    size_t needs; /* the number of a file; NO_FILE: there is no news of the reader */
};

static struct reader_seen see_reader(const struct control *control, const struct user_account *a,
                                     const struct record_place *p)
{
    const struct table *rows = roster_table(control);
    struct reader_seen seen = {.needs = NO_FILE};
    char known_until[SQL_TIME_SIZE];
    sql_time_text(p->seen_at, known_until);
    for (size_t row = 0; p->has_reader && row < roster_connections(control); row++) {
        bool is_connected =
            replica_status_is_connected(table_cell_text(rows, row, AT_LOCAL_REPLICA_State));
        /* A reader stays listed for an hour after it has left. That counts only once. */
        if (row_is_of(rows, row, a) &&
            connection_number(rows, row, AT_LOCAL_REPLICA_Server_id) == p->server_id &&
            (is_connected ||
             strcmp(table_cell_text(rows, row, AT_LOCAL_REPLICA_Since), known_until) > 0)) {
            size_t at = find_file(state_of(control),
                                  connection_number(rows, row, AT_LOCAL_REPLICA_Needs_era),
                                  table_cell_text(rows, row, AT_LOCAL_REPLICA_Needs_file));
            seen.is_connected |= is_connected;
            seen.needs = at < seen.needs ? at : seen.needs;
        }
    }
    return seen;
}

bool holds_is_connected(const struct control *control, const struct user_account *account,
                        const struct record_place *place)
{
    return see_reader(control, account, place).is_connected;
}

static uint64_t seconds_since(const struct control *control, struct wall_time wall)
{
    struct wall_time now = env_wall(control->loop);
    return duration_s(time_diff_or_zero(now, wall));
}

static uint64_t seen_step(const struct user_account *a)
{
    uint64_t step = a->hold.seconds / SEEN_STEPS + 1;
    return step < duration_s(SEEN_MAX) ? step : duration_s(SEEN_MAX);
}

/* ---- changing a place ---- */

static void place_was_stored(void *arg, int)
{
    struct control *control = arg;
    control->retention->storing_places--;
}

static void store_place(struct control *control, const struct record_place *p)
{
    control->retention->storing_places++;
    cluster_propose_record(control->cluster, &(struct record){.kind = RECORD_PLACE, .place = *p},
                           place_was_stored, control);
}

static void set_files(const struct state *state, struct record_place *p, size_t held, size_t next)
{
    struct filelist_file file;
    p->state = PLACE_HELD;
    filelist_get(state->files, held, &file);
    p->era = file.era;
    snprintf(p->file, sizeof p->file, "%s", file.name);
    filelist_get(state->files, next, &file);
    p->next_era = file.era;
    snprintf(p->next_file, sizeof p->next_file, "%s", file.name);
}

/* The alarm comes first in the log, so no place is given up without one. */
static void give_up(struct control *control, const struct user_account *a, struct record_place p,
                    const char *why)
{
    struct wall_time now = env_wall(control->loop);
    struct entry_alarm e = {.verb = ALARM_BEGIN,
                            .alarm = {.kind = ALARM_HOLD_GIVEN_UP, .since = now, .until = now}};
    LOCAL_BUF(entry, ENTRY_MAX);
    snprintf(e.alarm.source, sizeof e.alarm.source, "%s", holds_name(a, &p).text);
    snprintf(e.alarm.from, sizeof e.alarm.from, "%" PRIu64 "/%s", p.era, p.file);
    snprintf(e.alarm.text, sizeof e.alarm.text,
             "binlog files from %.150s on are no longer held for this reader: %s", e.alarm.from,
             why);
    env_log(control->loop, ENV_WARN, "alarm: kind=%s reader=\"%s\": %s",
            alarm_kind_text(e.alarm.kind), e.alarm.source, e.alarm.text);
    entry_put_alarm(&entry, &e);
    cluster_propose(control->cluster, &entry, nullptr, nullptr);
    p.state = PLACE_GIVEN_UP;
    p.seen_at = now;
    store_place(control, &p);
}

void holds_give_up_oldest(struct control *control)
{
    const struct state *state = state_of(control);
    const struct record_place *p;
    size_t oldest = holds_oldest(state).at;
    if (control->retention->storing_places || oldest == NO_FILE) {
        return;
    }
    for (size_t i = 0; i < state->n_users; i++) {
        for (size_t at = 0; (p = holds_next_place(state, &state->users[i], &at));) {
            if (held_file(state, p) == oldest) {
                give_up(control, &state->users[i], *p, "a node's disk is almost full");
            }
        }
    }
}

/* Moves a place that holds. True: it has to be stored. */
static bool follow_reader(const struct control *control, const struct user_account *a,
                          struct reader_seen seen, struct record_place *p)
{
    const struct state *state = state_of(control);
    size_t was_held = held_file(state, p), was_next = find_file(state, p->next_era, p->next_file);
    size_t held = seen.needs < was_held ? seen.needs : was_held;
    size_t next = seen.needs < was_next ? seen.needs : was_next;
    if (seen.is_connected && next == was_next &&
        seconds_since(control, p->next_at) >= setting_number(state, SETTING_ID_replica_grace)) {
        held = next;
        next = seen.needs;
    }
    /* The files that a connected reader has passed must not cost it its hold. If it keeps up, they
     * leave half of the limit for the time in which it will be away. */
    if (seen.is_connected) {
        uint64_t max = holds_max_bytes(control, a);
        size_t within = first_within(
            state, held, filelist_bytes_from(state->files, seen.needs) <= max / 4 ? max / 2 : max);
        held = within < seen.needs ? within : seen.needs;
        next = next > held ? next : held;
    }
    if (held == was_held && next == was_next && seen.is_connected &&
        seconds_since(control, p->seen_at) < seen_step(a)) {
        return false;
    }
    p->seen_at = env_wall(control->loop);
    p->next_at = next == was_next ? p->next_at : p->seen_at;
    set_files(state, p, held, next);
    return true;
}

/* NULL: the place may stay. */
static const char *reason_to_give_up(const struct control *control, const struct user_account *a,
                                     const struct record_place *p)
{
    if (held_file(state_of(control), p) == NO_FILE) {
        return "they were purged by force or to free disk space, or the source was reset";
    }
    if (holds_bytes(state_of(control), p) > holds_max_bytes(control, a)) {
        return "they are larger than the account's --hold-max";
    }
    /* After all nodes were down, the readers need time to come back. */
    uint64_t come_back = a->hold.seconds < duration_s(COME_BACK_TIME) ? a->hold.seconds
                                                                      : duration_s(COME_BACK_TIME);
    return seconds_since(control, p->seen_at) > a->hold.seconds + seen_step(a) &&
                   seconds_since(control, control->started_wall) > come_back
               ? "it has been away for longer than the account's --hold"
               : nullptr;
}

static void renew_place(struct control *control, const struct user_account *a,
                        struct record_place p)
{
    const struct state *state = state_of(control);
    struct reader_seen seen = see_reader(control, a, &p);
    if (p.state != PLACE_HELD) {
        /* With less room than this, the place would soon be given up again. */
        if (seen.needs != NO_FILE &&
            filelist_bytes_from(state->files, seen.needs) <= holds_max_bytes(control, a) / 2 &&
            !disk_cluster_need(control).wanted) {
            p.seen_at = p.next_at = env_wall(control->loop);
            set_files(state, &p, seen.needs, seen.needs);
            store_place(control, &p);
        }
        return;
    }
    bool has_moved = seen.needs != NO_FILE && held_file(state, &p) != NO_FILE &&
                     follow_reader(control, a, seen, &p);
    const char *why = reason_to_give_up(control, a, &p);
    if (why) {
        give_up(control, a, p, why);
    } else if (has_moved) {
        store_place(control, &p);
    }
}

/* ---- new places ---- */

/* The slot of a hold that has ended is used again. */
static uint32_t find_free_slot(const struct state *state)
{
    struct record key = {.kind = RECORD_PLACE};
    for (const struct record *r; (r = records_find(&state->records, &key)); key.place.slot++) {
        size_t i = 0;
        while (i < state->n_users && state->users[i].hold.id != r->place.hold) {
            i++;
        }
        if (i == state->n_users) {
            break;
        }
    }
    return key.place.slot;
}

/* A reader may be down while its hold is set. So the first place is as early as half of the limit
 * allows.
 */
static void add_first_place(struct control *control, const struct user_account *a)
{
    const struct state *state = state_of(control);
    struct wall_time now = env_wall(control->loop);
    struct record_place p = {
        .slot = find_free_slot(state), .hold = a->hold.id, .next_at = now, .seen_at = now};
    size_t at = first_within(state, filelist_after_gap(state->files),
                             holds_max_bytes(control, a) / 2);
    set_files(state, &p, at, at);
    store_place(control, &p);
}

/* False: the reader of this row has a place already, or cannot get one. */
static bool add_reader(struct control *control, const struct user_account *a, size_t row)
{
    const struct state *state = state_of(control);
    const struct table *rows = roster_table(control);
    uint32_t server_id = (uint32_t)connection_number(rows, row, AT_LOCAL_REPLICA_Server_id);
    const struct record_place *p, *first = nullptr, *unused = nullptr;
    size_t n = 0, at = 0;
    for (; (p = holds_next_place(state, a, &at)); n++) {
        if (p->has_reader && p->server_id == server_id) {
            return false;
        }
        first = p->has_reader ? first : p;
        unused = p->state == PLACE_HELD ? unused : p;
    }
    size_t needs = find_file(state, connection_number(rows, row, AT_LOCAL_REPLICA_Needs_era),
                             table_cell_text(rows, row, AT_LOCAL_REPLICA_Needs_file));
    const struct record_place *reused = first ? first : n >= HOLD_READERS_MAX ? unused : nullptr;
    if (needs == NO_FILE || (n >= HOLD_READERS_MAX && !reused)) {
        return false;
    }
    size_t held = first && held_file(state, first) < needs ? held_file(state, first) : needs;
    struct wall_time now = env_wall(control->loop);
    struct record_place added = {.slot = reused ? reused->slot : find_free_slot(state),
                                 .hold = a->hold.id,
                                 .has_reader = true,
                                 .server_id = server_id,
                                 .next_at = now,
                                 .seen_at = now};
    set_files(state, &added, held, needs);
    store_place(control, &added);
    return true;
}

static bool add_one_place(struct control *control, const struct user_account *a)
{
    size_t at = 0;
    if (!holds_next_place(state_of(control), a, &at)) {
        add_first_place(control, a);
        return true;
    }
    for (size_t row = 0; row < roster_connections(control); row++) {
        if (row_is_of(roster_table(control), row, a) && add_reader(control, a, row)) {
            return true;
        }
    }
    return false;
}

void holds_renew(struct control *control)
{
    const struct state *state = state_of(control);
    bool has_added = false;
    if (!cluster_leading(control->cluster) || control->retention->storing_places ||
        !state_file(state)) {
        return;
    }
    for (size_t i = 0; i < state->n_users; i++) {
        const struct user_account *a = &state->users[i];
        const struct record_place *p;
        /* Only one place is added at a time, because two would get the same slot. */
        if (a->hold.id && !has_added && add_one_place(control, a)) {
            has_added = true;
            continue;
        }
        for (size_t at = 0; (p = holds_next_place(state, a, &at));) {
            renew_place(control, a, *p);
        }
    }
}

/* ---- problems ---- */

static void find_place_problem(const struct control *control, const struct user_account *a,
                               const struct record_place *p, struct problem_list *list)
{
    const struct state *state = state_of(control);
    uint64_t bytes = holds_bytes(state, p), away = seconds_since(control, p->seen_at);
    struct hold_name name = holds_name(a, p);
    struct problem *found = nullptr;
    bool archive_keeps_it = state_archive(state)->url[0] &&
                            held_file(state, p) >= state_archive_first(state);
    if (bytes > holds_max_bytes(control, a) / 4 * 3) {
        found = problem_add(list, PROBLEM_hold_at_risk, name.text,
                            "the files that are held for this reader take %" PRIu64
                            " MiB; above %" PRIu64 " MiB they are released",
                            bytes >> 20, holds_max_bytes(control, a) >> 20);
    } else if (away > a->hold.seconds / 2 + seen_step(a)) {
        char until[SQL_TIME_SIZE];
        sql_time_text(time_add(p->seen_at, SECONDS(a->hold.seconds)), until);
        found = problem_add(
            list, PROBLEM_hold_at_risk, name.text,
            "this reader has been away for half of its hold; its files are released after %s",
            until);
    } else if (bytes && !archive_keeps_it && disk_cluster_need(control).wanted) {
        found = problem_add(
            list, PROBLEM_hold_at_risk, name.text,
            "a node's disk is almost full; the files that are held for this reader are released before it fills");
    }
    if (found) {
        problem_advise(
            found,
            "Let the reader catch up. Or raise its limits with holdfast user set, or end its hold with holdfast user release",
            "holdfast user holds");
    }
}

void holds_find_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = state_of(control);
    for (size_t i = 0; i < state->n_users; i++) {
        const struct user_account *a = &state->users[i];
        const struct record_place *p;
        size_t n = 0;
        for (size_t at = 0; (p = holds_next_place(state, a, &at));) {
            if (p->state == PLACE_HELD) {
                find_place_problem(control, a, p, list);
                n++;
            }
        }
        if (n >= HOLD_READERS_MAX) {
            problem_advise(
                problem_add(
                    list, PROBLEM_hold_at_risk, holds_name(a, nullptr).text,
                    "the account holds files for %zu readers; additional readers get no hold", n),
                "Give each reader a fixed server_id, and release the holds that are not needed",
                "holdfast user holds");
        }
    }
}
