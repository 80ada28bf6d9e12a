/* inventory.c: collects the facts for the decisions of protocol/policy/backups.h. */
#include "node/retention/inventory.h"

#include "node/admin/control.h"
#include "node/retention/retention_impl.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/dialect/dialect.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"
#include "raft/state/verifications.h"

#include <stdlib.h>
#include <time.h>

constexpr struct duration LEASE_TIME = SECONDS(600);
constexpr struct duration LEASE_MIN = SECONDS(30);

void inventory_note_term(struct control *control)
{
    struct backup_leases *leases = &control->retention->backup_leases;
    if (cluster_leading(control->cluster) && leases->term != cluster_term(control->cluster)) {
        leases->term = cluster_term(control->cluster);
        for (size_t i = 0; i < BASE_BACKUPS_MAX; i++) {
            leases->renewed_at[i] = env_now(control->loop);
        }
    }
}

void inventory_renew(struct control *control, uint32_t slot)
{
    inventory_note_term(control);
    control->retention->backup_leases.renewed_at[slot] = env_now(control->loop);
}

/* A dead writer should not block the schedule for more than one interval. */
static bool inventory_has_lease(const struct control *control, const struct base_backup *b,
                                uint64_t interval)
{
    const struct backup_leases *leases = &control->retention->backup_leases;
    struct duration age = duration_whole_s(env_since(control->loop, leases->renewed_at[b->slot]));
    bool blocks = b->state == BACKUP_RUNNING && interval && time_ge(age, SECONDS(interval)) &&
                  time_ge(age, LEASE_MIN);
    return leases->term != cluster_term(control->cluster) || (time_lt(age, LEASE_TIME) && !blocks);
}

static int inventory_by_number(const void *a, const void *b)
{
    const struct backup_facts *x = a, *y = b;
    return (x->record->number > y->record->number) - (x->record->number < y->record->number);
}

/* A backup whose file is not listed dates from before `source reset` or `archive off`, and keeps
 * everything. */
static void inventory_find_files(const struct state *state, struct inventory *inventory)
{
    struct backup_set *set = &inventory->set;
    size_t first = state_archive_first(state), after_gap = filelist_after_gap(state->files);
    for (struct backup_facts *b = set->all; b < set->all + set->n; b++) {
        size_t at;
        if (backup_needs_binlog(b->record)) {
            bool is_listed = b->record->era &&
                             filelist_find(state->files, b->record->era, b->record->file, &at);
            at = is_listed ? at : 0;
            b->has_binlog = is_listed && state_archive(state)->url[0] && at >= first &&
                            at >= after_gap;
            inventory->oldest_need = inventory->oldest_need < at ? inventory->oldest_need : at;
        }
    }
}

const struct record_backup *inventory_next_external(const struct state *state, size_t *i)
{
    while (*i < state->records.n) {
        const struct record *r = &state->records.all[(*i)++];
        if (r->kind == RECORD_BACKUP) {
            return &r->backup;
        }
    }
    return nullptr;
}

bool inventory_external_has_binlog(const struct state *state, const struct record_backup *b)
{
    size_t at;
    return state_archive(state)->url[0] && filelist_find(state->files, b->era, b->file, &at) &&
           at >= state_archive_first(state) && at >= filelist_after_gap(state->files);
}

/* Like any other backup, an external one whose file is not listed keeps everything. */
static void inventory_hold_external(const struct state *state, struct inventory *inventory)
{
    const struct record_backup *b;
    for (size_t i = 0, at; (b = inventory_next_external(state, &i));) {
        if (b->name[0]) {
            at = filelist_find(state->files, b->era, b->file, &at) ? at : 0;
            inventory->oldest_need = inventory->oldest_need < at ? inventory->oldest_need : at;
        }
    }
}

static bool inventory_needs_older_server(const struct state *state, const struct base_backup *b)
{
    const struct state_era *era = state_era(state);
    if (!era || !b->version) {
        return false;
    }
    struct dialect source = dialect_parse(era->origin.flavour, era->origin.version),
                   backup = dialect_of(era->origin.flavour, b->version);
    return dialect_is_older_series(&backup, &source);
}

struct inventory inventory_take(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    struct inventory inventory = {
        .set = {.all = mem_array(state->records.n + 1, sizeof(struct backup_facts)),
                .now = wall_time_s(env_wall(control->loop)),
                .epoch = state_archive(state)->epoch,
                .interval = setting_number(state, SETTING_ID_backup_interval),
                .expire = setting_number(state, SETTING_ID_archive_expire)},
        .oldest_need = SIZE_MAX};
    struct backup_set *set = &inventory.set;
    for (size_t i = 0; i < state->records.n; i++) {
        const struct base_backup *b = &state->records.all[i].base_backup;
        if (state->records.all[i].kind == RECORD_BASE_BACKUP && b->state != BACKUP_FREE) {
            set->all[set->n++] = (struct backup_facts){
                .record = b,
                .has_lease = inventory_has_lease(control, b, set->interval),
                .needs_older_server = inventory_needs_older_server(state, b),
                .lacks_version = b->state == BACKUP_GOOD && !b->version,
                .has_extra_accounts =
                    verification_has_extra_accounts(verifications_get(state, b->server_id)),
                .may_differ = verification_casts_doubt(verifications_get(state, b->server_id),
                                                       b->ended)};
        }
    }
    if (set->n) {
        inventory_find_files(state, &inventory);
        qsort(set->all, set->n, sizeof *set->all, inventory_by_number);
        inventory.plans = mem_array(set->n, sizeof *inventory.plans);
        decide_backup_retention(set, inventory.plans);
    }
    inventory_hold_external(state, &inventory);
    return inventory;
}

void inventory_free(struct inventory *inventory)
{
    mem_free(inventory->set.all);
    mem_free(inventory->plans);
}

const char *inventory_refusal(const struct control *control, uint32_t server_id,
                              struct finding_text *room)
{
    const struct state *state = cluster_state(control->cluster);
    struct record_server server = servers_get(state, server_id);
    struct server_status status = servers_status(state, server_id);
    struct failed_check failed;
    if (servers_durability(state, server_id).state == SYNC_UNRECOVERED) {
        return SERVER_IS_UNSYNCED;
    }
    const char *why = decide_backup_donor(
        status, !strcmp(setting_text(state, SETTING_ID_backup_from_source), "on"));
    if (why || status.state == STATE_SOURCE) {
        return why;
    }
    if (server.unfinished & UNFINISHED_BUILD) {
        return "holdfast replica add has not finished building it";
    }
    for (size_t at = 0; servers_next_failed(state, &at, &failed);) {
        if (failed.server.server_id == server_id &&
            (failed.row->id == CHECK_errant || failed.row->id == CHECK_filtered)) {
            *room = failed_check_text(&failed);
            return room->text;
        }
    }
    return nullptr;
}

uint32_t inventory_server_of(const char *user)
{
    size_t n = strlen(BACKUP_USER_PREFIX);
    uint64_t id;
    return !strncmp(user, BACKUP_USER_PREFIX, n) && units_parse_number(user + n, &id) &&
                   id <= UINT32_MAX
               ? (uint32_t)id
               : 0;
}

/* The search starts at random, so that one backup whose work keeps failing blocks no other. */
void inventory_put_work(const struct control *control, bool is_uploader, struct table *table)
{
    if (!is_uploader) {
        table_text(table, "");
        table_text(table, "");
        return;
    }
    LOCAL_INVENTORY(inventory, control);
    const char *to_check = "", *to_delete = "";
    uint16_t start;
    env_random(control->loop, &start, sizeof start);
    for (size_t k = 0; k < inventory.set.n; k++) {
        size_t i = (start + k) % inventory.set.n;
        const struct base_backup *b = inventory.set.all[i].record;
        to_check = inventory.plans[i].checks && (!to_check[0] || b->state == BACKUP_UPLOADED)
                       ? b->id
                       : to_check;
        to_delete = inventory.plans[i].deletes ? b->id : to_delete;
    }
    table_text(table, to_check);
    table_text(table, to_delete);
}

void inventory_make_id(char id[BACKUP_ID_SIZE], uint64_t seconds, uint32_t server_id)
{
    struct tm tm = {.tm_mday = 1};
    gmtime_r(&(time_t){(time_t)seconds}, &tm);
    strftime(id, BACKUP_ID_SIZE, "%Y%m%dT%H%M%SZ-", &tm);
    backup_id_set_server(id, server_id);
}
