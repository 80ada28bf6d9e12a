/* sql_archive.c: the statements that describe the archive, and with which each member's `holdfast
 * archive push` asks for its work. sql_archive_alter.c contains those that change it.
 *
 * Happy path: the child reports to the leader every second. The answer says whether it is chosen,
 * and whether there is work. Then it asks its own node for the next files, and reads their bytes
 * from the data directory.
 *
 * Failure modes: a node that is behind the leader describes no files, so its child reports a
 * failure and another member is chosen. */
#include "node/retention/handlers.h"
#include "node/retention/inventory.h"
#include "node/retention/retention_impl.h"
#include "node/retention/uploaders.h"

#include "protocol/admin/states.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int FILES_MAX = 64; /* files in one answer */
/* The uploader needs the name of the file after a closed one, however large the GTID sets are.
 */
constexpr int FILES_MIN = 2;
constexpr int ANSWER_MAX = 512 << 10; /* bytes after which no further file is added to an answer */
constexpr int SET_MAX = 64 << 20;     /* bytes of an encoded GTID set */

static void put_file_name(struct table *t, uint64_t era, const char *name)
{
    if (era) {
        table_printf(t, "%" PRIu64 "/%s", era, name);
    } else {
        table_text(t, nullptr);
    }
}

static void put_second(struct table *t, uint32_t second)
{
    char text[SQL_TIME_SIZE];
    sql_time_text(wall_time_from_s(second), text);
    table_text(t, second ? text : nullptr);
}

void sql_show_archive(struct sql_call *call)
{
    const struct record_archive *a = state_archive(cluster_state(call->control->cluster));
    struct archive_lag lag = uploaders_lag(call->control);
    struct table *t = table_for(ANSWER_ARCHIVE);
    TABLE_ROW(t, a->url, a->cluster, a->credentials_file, a->ca_file, a->key_file, a->key_id,
              a->running ? "yes" : "no");
    put_file_name(t, a->first_era, a->first_file);
    put_file_name(t, a->next_era, a->next_file);
    table_number(t, a->next_offset);
    put_second(t, a->last_time ? a->first_time : 0);
    put_second(t, a->last_time);
    table_number(t, lag.bytes);
    table_number(t, lag.seconds);
    reply_rows(call->reply, t);
}

void sql_show_archive_keys(struct sql_call *call)
{
    const struct record_archive *a = state_archive(cluster_state(call->control->cluster));
    struct table *t = table_for(ANSWER_ARCHIVE_KEY);
    TABLE_ROW(t, a->key_id, a->key_links);
    reply_rows(call->reply, t);
}

/* ---- the files ---- */

static void put_gtids(struct table *t, const struct gtid_set *set)
{
    LOCAL_BUF(bytes, SET_MAX);
    if (set) {
        buf_u8(&bytes, gtid_set_flavour(set));
        gtid_set_encode(set, &bytes);
    }
    table_bytes(t, set ? bytes.data : nullptr, bytes.len);
}

/* What the loop notes for SHOW ARCHIVE FILES. A worker makes the rows, because the GTID set of a
 * file has to be computed from those of up to a thousand files before it. */
struct file_listing {
    struct reply_work work;
    struct filelist *files;
    size_t from,
        next; /* numbers of the first file to list, and of the one that is being uploaded */
    uint64_t next_offset;
    size_t n_eras;
    struct state_era *eras __attribute__((counted_by(n_eras)));
    bool has_gtids; /* only the files that are to be uploaded need them */
    /* of the newest file, up to its last transaction */
    uint64_t size;
    uint32_t sum;
    struct gtid_set *executed;
};

static const struct entry_origin *era_origin(const struct file_listing *l, uint64_t era)
{
    size_t i = l->n_eras - 1;
    while (i > 0 && l->eras[i].id > era) {
        i--;
    }
    return &l->eras[i].origin;
}

static bool has_room_for_file(const struct table *t)
{
    return table_rows(t) < FILES_MIN ||
           (table_rows(t) < FILES_MAX && table_bytes_held(t) < ANSWER_MAX);
}

/* `Stored` is the number of bytes of the file that the archive is known to have. */
[[nodiscard]] static int describe_files(const struct file_listing *l, struct table *t,
                                        struct errmsg *em)
{
    size_t n = filelist_count(l->files);
    struct filelist_file previous = {.era = 0};
    struct filelist_states states;
    struct filelist_walk w;
    LOCAL_GTIDS(before) = nullptr;
    if (l->from > 0) {
        filelist_get(l->files, l->from - 1, &previous);
    }
    filelist_walk_begin(&w, l->files, l->from);
    filelist_states_begin(&states, l->files, l->has_gtids ? l->from : n);
    int rv = filelist_states_next(&states, &before, em);
    while (rv >= 0 && has_room_for_file(t) && filelist_walk_next(&w)) {
        const struct filelist_file *f = &w.file;
        const struct entry_origin *origin = era_origin(l, f->era);
        bool is_closed = f->at + 1 < n;
        TABLE_ROW(t, f->era, f->name, previous.era, previous.name, is_closed ? "yes" : "no",
                  f->place == FILE_LOST ? "yes" : "no", is_closed ? f->size : l->size,
                  is_closed ? f->sum : l->sum,
                  f->at < l->next    ? f->size
                  : f->at == l->next ? l->next_offset
                                     : 0);
        table_number(t, origin->flavour);
        table_number(t, origin->server_id);
        table_text(t, origin->uuid);
        put_gtids(t, before);
        gtid_set_free(before);
        rv = filelist_states_next(&states, &before, em);
        put_gtids(t, is_closed ? before : l->executed);
        previous = *f;
    }
    filelist_states_end(&states);
    return rv < 0 ? rv : 0;
}

static void file_listing_finish(struct reply_work *work, struct reply *reply)
{
    struct errmsg em;
    struct table *t = table_for(ANSWER_ARCHIVE_FILE);
    if (describe_files(CONTAINER_OF(work, struct file_listing, work), t, &em)) {
        table_free(t);
        reply_fail(reply, ERROR_binlog_unreadable, "%s", em.text);
    } else {
        reply_rows(reply, t);
    }
}

static void file_listing_free(struct reply_work *work)
{
    struct file_listing *l = CONTAINER_OF(work, struct file_listing, work);
    filelist_unref(l->files);
    gtid_set_free(l->executed);
    mem_free(l->eras);
    mem_free(l);
}

static struct reply_work *file_listing_new(const struct state *state, size_t from, bool has_gtids)
{
    const struct record_archive *a = state_archive(state);
    size_t next = 0;
    bool is_begun = a->next_era && filelist_find(state->files, a->next_era, a->next_file, &next);
    struct file_listing *l = MEM_NEW(
        struct file_listing, .work = {file_listing_finish, file_listing_free},
        .files = filelist_ref(state->files), .from = from, .next = is_begun ? next : 0,
        .next_offset = is_begun ? a->next_offset : 0,
        .eras = mem_dup(state->eras, state->n_eras * sizeof *state->eras), .n_eras = state->n_eras,
        .has_gtids = has_gtids, .size = state->boundary, .sum = state->proof.boundary_crc,
        .executed = has_gtids && state->executed ? gtid_set_copy(state->executed) : nullptr);
    return &l->work;
}

static void files_are_written(void *arg)
{
    control_reply(arg);
}

void sql_show_archive_files(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    bool oldest = sql_take_word(call, "OLDEST");
    uint64_t era = 0;
    const char *name = !oldest && sql_take_word(call, "FROM") && sql_read_number(call, &era)
                           ? sql_take_string(call)
                           : nullptr;
    if (!sql_expect_end(call) || !sql_majority_confirms(call)) {
        return;
    }
    size_t from = oldest ? state_archive_first(state) : state_archive_next(state);
    if (name && !filelist_find(state->files, era, name, &from)) {
        sql_fail(call, ERROR_step_refused, "unknown binlog file %" PRIu64 "/%.200s", era, name);
        return;
    }
    if (!oldest && !name && from < filelist_first_local(state->files)) {
        from = filelist_first_local(state->files); /* the files before it are lost */
    }
    if (!state_file(state)) {
        reply_rows(call->reply, table_for(ANSWER_ARCHIVE_FILE));
        return;
    }
    call->reply->work = file_listing_new(state, from, !oldest && !name);
    /* The state is ahead of the storage thread. Until that has caught up, the file may be shorter,
     * or may have an unfinished transaction where other bytes are going to be. */
    call->later = true;
    store_drain(cluster_store(call->control->cluster), files_are_written, call->request);
}

/* ---- the members ---- */

void sql_show_archive_members(struct sql_call *call)
{
    const struct control *control = call->control;
    const struct record_trial *trial =
        &records_get(&cluster_state(control->cluster)->records, RECORD_TRIAL)->trial;
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct table *t = table_for(ANSWER_UPLOADER);
    for (size_t i = 0; i < n; i++) {
        const struct uploader *m = uploaders_find(control, infos[i].id);
        enum uploader_state state = uploaders_state(control, infos[i].id);
        if (state != UPLOADER_SILENT &&
            m->epoch != state_archive(cluster_state(control->cluster))->epoch) {
            state = UPLOADER_CHECKING; /* its report is about the previous location or key */
        }
        if (infos[i].role != CLUSTER_INVITED) {
            TABLE_ROW(t, infos[i].id, UPLOADER_STATE_NAMES[state], m->error[0] ? m->error : nullptr,
                      infos[i].up ? "yes" : "no", trial->id,
                      m->trial.id == trial->id ? m->trial.step : 0, m->trial.error, m->trial.key_id,
                      m->trial.era, m->trial.file);
        }
    }
    reply_rows(call->reply, t);
}

void sql_report_trial(struct sql_call *call)
{
    struct trial_result result;
    uint64_t node;
    if (sql_read_number(call, &result.id) && sql_read_number(call, &node) &&
        sql_read_number(call, &result.step) &&
        sql_read_text(call, "error", result.error, sizeof result.error) &&
        sql_read_text(call, "key", result.key_id, sizeof result.key_id) &&
        sql_read_number(call, &result.era) &&
        sql_read_text(call, "file", result.file, sizeof result.file) && sql_expect_end(call)) {
        uploaders_slot(call->control, node)->trial = result;
    }
}

void sql_report_archive(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_archive *a = state_archive(state);
    const struct record_trial *trial = &records_get(&state->records, RECORD_TRIAL)->trial;
    uint64_t epoch = 0, node = 0;
    const char *name = sql_read_number(call, &epoch) && sql_read_number(call, &node)
                           ? sql_take_string(call)
                           : nullptr;
    const char *error = name ? sql_take_string(call) : nullptr;
    if (!error || !sql_expect_end(call)) {
        return;
    }
    int said = state_name_find(UPLOADER_STATE_NAMES, UPLOADER_STATE_COUNT, name);
    if (said < 0) {
        sql_fail(call, ERROR_invalid_argument, "unknown state '%.64s'", name);
        return;
    }
    uint64_t chosen =
        uploaders_report(call->control, node,
                         epoch == a->epoch ? (enum uploader_state)said : UPLOADER_CHECKING, error);
    uploaders_slot(call->control, node)->epoch = epoch;
    struct table *t = table_for(ANSWER_ORDER);
    /* A backup may end with probes, which are not normally uploaded on their own. */
    bool hurries = time_lt(env_now(call->env), call->control->retention->backup_leases.hurry_until);
    TABLE_ROW(t, a->epoch, a->running ? "yes" : "no", chosen == node ? "yes" : "no",
              hurries || uploaders_have_work(call->control) ? "yes" : "no", a->url, a->cluster,
              a->credentials_file, a->ca_file, a->key_file, a->next_era, a->next_file, a->expired);
    table_number(t, hurries ? 1 : setting_number(state, SETTING_ID_archive_interval));
    table_number(t, setting_number(state, SETTING_ID_archive_rate));
    table_number(t, setting_number(state, SETTING_ID_archive_expire));
    /* the file from which the first recoverable second has to be searched */
    table_number(t, a->last_time && !a->first_time ? a->unbroken_era : 0);
    table_text(t, a->unbroken_file);
    table_number(t, trial->id);
    table_number(t, trial->step);
    const char *const place[] = {trial->url, trial->cluster, trial->credentials_file,
                                 trial->ca_file, trial->key_file};
    for (size_t i = 0; i < sizeof place / sizeof *place; i++) {
        table_text(t, place[i]);
    }
    inventory_put_work(call->control, chosen == node, t);
    TABLE_2(t, a->key_id, a->key_links);
    reply_rows(call->reply, t);
}
