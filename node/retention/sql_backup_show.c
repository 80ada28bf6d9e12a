/* sql_backup_show.c: the statements about base backups that change no record. */
#include "node/retention/handlers.h"
#include "node/retention/inventory.h"
#include "node/retention/retention_impl.h"

static void put_backup_time(struct table *t, uint64_t seconds)
{
    char text[SQL_TIME_SIZE];
    sql_time_text(wall_time_from_s(seconds), text);
    table_text(t, seconds ? text : nullptr);
}

static void put_external_backup(struct table *t, const struct state *state,
                                const struct record_backup *b)
{
    TABLE_ROW(t, b->name, BACKUP_EXTERNAL, nullptr, nullptr,
              inventory_external_has_binlog(state, b) ? "yes" : "no", "no", BACKUP_EXTERNAL,
              nullptr, nullptr, nullptr);
    table_text(t, nullptr);
    put_backup_time(t, wall_time_s(b->since));
    TABLE_2(t, nullptr, nullptr);
    table_printf(t, "%" PRIu64 "/%s", b->era, b->file);
    table_text(t, b->gtids);
    TABLE_3(t, nullptr, nullptr, "no");
}

void sql_show_base_backups(struct sql_call *call)
{
    LOCAL_INVENTORY(inventory, call->control);
    struct table *t = table_for(ANSWER_BACKUP);
    for (size_t i = 0; i < inventory.set.n; i++) {
        const struct backup_facts *facts = &inventory.set.all[i];
        const struct base_backup *b = facts->record;
        enum backup_state state = backup_state_of(facts);
        const char *error = state != b->state ? BACKUP_HOST_IS_SILENT : b->error;
        TABLE_ROW(t, b->id, BACKUP_STATE_NAMES[state], b->server_id,
                  b->size ? backup_method_name(b->method) : nullptr,
                  backup_is_usable(facts) ? "yes" : "no", backup_is_in_use(facts) ? "yes" : "no",
                  BACKUP_KEEPING_NAMES[inventory.plans[i].keeping], error[0] ? error : nullptr,
                  b->size, b->stored);
        put_backup_time(t, b->started);
        put_backup_time(t, b->ended);
        put_backup_time(t, b->verified);
        put_backup_time(t, b->rehearsed);
        if (backup_needs_binlog(b)) {
            table_printf(t, "%" PRIu64 "/%s", b->era, b->file);
        } else {
            table_text(t, nullptr);
        }
        TABLE_4(t, nullptr, b->hash[0] ? b->hash : nullptr, b->warning[0] ? b->warning : nullptr,
                b->has_extra_accounts || facts->has_extra_accounts ? "yes" : "no");
    }
    /* These come last, because a name may equal an id, and a host takes the first row with it. */
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_backup *external;
    for (size_t i = 0; (external = inventory_next_external(state, &i));) {
        if (external->name[0]) {
            put_external_backup(t, state, external);
        }
    }
    reply_rows(call->reply, t);
}

void sql_show_backup_id(struct sql_call *call)
{
    struct table *t = table_for(ANSWER_NEW_BACKUP);
    char id[BACKUP_ID_SIZE];
    uint32_t server_id = inventory_server_of(call->session->user);
    if (!server_id) {
        env_random(call->env, &server_id, sizeof server_id);
    }
    inventory_make_id(id, wall_time_s(env_wall(call->env)), server_id);
    TABLE_ROW(t, id);
    reply_rows(call->reply, t);
}

/* The cluster knows how far the archive reaches only as a position. So the first answer that finds
 * the GTIDs in the log names the end of the log, and the caller then asks about that position. */
void sql_check_archived(struct sql_call *call)
{
    constexpr struct duration HURRY_TIME = SECONDS(3);
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_archive *a = state_archive(state);
    const char *text = sql_take_string(call), *name = state->file.name;
    uint64_t era = state->file.era, offset = state->boundary;
    struct filelist_file needed;
    size_t at = 0, next = state_archive_next(state);
    if (sql_take_word(call, "BEFORE") && sql_read_number(call, &era)) {
        name = sql_take_string(call);
        sql_read_number(call, &offset);
    }
    if (!sql_expect_end(call) || !sql_archive_is_running(state, call->reply)) {
        return;
    }
    LOCAL_GTIDS(gtids) = sql_parse_backup_gtids(state, text, call->reply);
    if (!gtids || !sql_find_file_after(state, gtids, &needed, call->reply)) {
        return;
    }
    struct table *t = table_for(ANSWER_ARCHIVED);
    if (gtid_set_subset(gtids, state->executed) && filelist_find(state->files, era, name, &at)) {
        bool is_archived = at < next || (era == a->next_era && !strcmp(name, a->next_file) &&
                                         (offset <= a->next_offset || offset <= STORE_MAGIC));
        TABLE_ROW(t, is_archived ? "yes" : "no", era, name, offset);
        if (!is_archived) {
            call->control->retention->backup_leases.hurry_until = env_after(call->env, HURRY_TIME);
        }
    }
    reply_rows(call->reply, t);
}
