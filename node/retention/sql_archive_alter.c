/* sql_archive_alter.c: the statements that change the record of the archive (struct
 * record_archive).
 *
 * Happy path: `holdfast archive set` leads all members through a trial, and has the location
 * accepted. Then the uploader records its progress. Files expire in two steps: the cluster first
 * releases them and notes their names, and the uploader deletes them afterwards. So no reader is
 * sent to a deleted file, and the next uploader finishes an interrupted deletion.
 *
 * Failure modes: an uploader may have been suspended for any time. Its statements are refused if
 * the archive was set again meanwhile, and have no effect if they would move a position back. */
#include "node/retention/handlers.h"
#include "node/retention/inventory.h"
#include "node/retention/retention.h"
#include "node/retention/uploaders.h"

#include "protocol/base/mem.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int EXPIRE_AT_ONCE = 64; /* files */

#define COPY_TEXT(to, from) snprintf(to, sizeof to, "%s", from)

/* Sets the pair of fields NAME_era and NAME_file of the record to file number `at`. */
#define SET_POSITION(a, NAME, state, at) set_position(&(a)->NAME##_era, (a)->NAME##_file, state, at)

static void set_position(uint64_t *era, char name[FILE_NAME_SIZE], const struct state *state,
                         size_t at)
{
    struct filelist_file file = {.era = 0};
    if (state_file(state)) {
        filelist_get(state->files, at, &file);
    }
    *era = file.era;
    snprintf(name, FILE_NAME_SIZE, "%s", file.name);
}

static struct record archive_record(const struct state *state)
{
    return (struct record){.kind = RECORD_ARCHIVE, .archive = *state_archive(state)};
}

static void keep_key_links(struct record_archive *a, const struct record_archive *old, bool keeps)
{
    COPY_TEXT(a->key_links, keeps ? old->key_links : "");
    COPY_TEXT(a->linked_key_id, keeps ? old->linked_key_id : "");
}

/* ---- the trial ---- */

struct trial_change {
    struct record_trial trial; /* as far as the statement gives it */
    char key_id[64];
    uint64_t era; /* the oldest file that the place lacks; 0: begin with the oldest local file */
    char file[FILE_NAME_SIZE];
    bool dry_run;
};

static const struct record_trial *running_trial(const struct control *control, uint64_t id,
                                                struct reply *reply)
{
    const struct record_trial *trial =
        &records_get(&cluster_state(control->cluster)->records, RECORD_TRIAL)->trial;
    if (trial->id != id) {
        reply_fail(reply, ERROR_step_refused, "another holdfast archive set has taken over");
    }
    return trial->id == id ? trial : nullptr;
}

/* The folder is chosen once. The name of the cluster changes with `holdfast recover`. */
static bool build_trial_begin(struct control *control, const void *what, struct reply *,
                              struct buf *entry)
{
    const struct trial_change *change = what;
    const char *folder = state_archive(cluster_state(control->cluster))->cluster;
    struct record record = {.kind = RECORD_TRIAL, .trial = change->trial};
    COPY_TEXT(record.trial.cluster, folder[0] ? folder : cluster_name(control->cluster));
    entry_put_record(entry, &record);
    return true;
}

/* Step 0 ends the trial. */
static bool build_trial_step(struct control *control, const void *what, struct reply *reply,
                             struct buf *entry)
{
    const struct trial_change *change = what;
    const struct record_trial *trial = running_trial(control, change->trial.id, reply);
    struct record record = {.kind = RECORD_TRIAL};
    if (trial && change->trial.step) {
        record.trial = *trial;
        record.trial.step = change->trial.step;
    }
    entry_put_record(entry, &record);
    return trial;
}

/* Lets the archive go on with the file that the new place lacks. */
static bool resume_archive(const struct state *state, const struct trial_change *change,
                           struct record_archive *a, struct reply *reply)
{
    size_t at, first = state_archive_first(state), next = state_archive_next(state);
    struct filelist_walk w;
    if (!filelist_find(state->files, change->era, change->file, &at) || at < first) {
        at = first;
    }
    filelist_walk_begin(&w, state->files, at);
    while (filelist_walk_next(&w) && w.file.place != FILE_LOCAL) {
        if (w.file.place == FILE_ARCHIVED) {
            return reply_fail(
                reply, ERROR_archive_incomplete,
                "the new location is missing %" PRIu64
                "/%.100s, which only the current archive has. Copy the archive there first, or give up such files with --force",
                w.file.era, w.file.name);
        }
    }
    if (at < next) {
        SET_POSITION(a, next, state, at);
        a->last_time = 0;
    }
    return true;
}

static bool build_trial_accept(struct control *control, const void *what, struct reply *reply,
                               struct buf *entry)
{
    const struct trial_change *change = what;
    const struct state *state = cluster_state(control->cluster);
    const struct record_trial *trial = running_trial(control, change->trial.id, reply);
    struct record record = archive_record(state);
    struct record_archive *a = &record.archive;
    if (!trial) {
        return false;
    }
    if (!change->era || !a->url[0]) {
        size_t local = filelist_first_local(state->files);
        *a = (struct record_archive){.epoch = a->epoch};
        SET_POSITION(a, first, state, local);
        SET_POSITION(a, unbroken, state, local);
        SET_POSITION(a, next, state, local);
    } else if (!resume_archive(state, change, a, reply)) {
        return false;
    }
    COPY_TEXT(a->url, trial->url);
    COPY_TEXT(a->cluster, trial->cluster);
    COPY_TEXT(a->credentials_file, trial->credentials_file);
    COPY_TEXT(a->ca_file, trial->ca_file);
    COPY_TEXT(a->key_file, trial->key_file);
    COPY_TEXT(a->key_id, change->key_id);
    keep_key_links(a, state_archive(state),
                   !strcmp(a->key_id, state_archive(state)->linked_key_id));
    a->next_offset = 0;
    a->running = true;
    a->epoch++;
    entry_put_record(entry, &record);
    return !change->dry_run;
}

#define READ_TEXT(call, what, to) sql_read_text(call, what, to, sizeof to)

void sql_alter_trial(struct sql_call *call)
{
    struct trial_change change = {.era = 0};
    struct record_trial *t = &change.trial;
    control_build *build = build_trial_step;
    uint64_t step = 0;
    sql_read_number(call, &t->id);
    if (sql_take_word(call, "BEGIN")) {
        build = build_trial_begin;
        step = TRIAL_WRITE;
        if (READ_TEXT(call, "the URL", t->url) && !strpbrk(t->url, "@?")) {
            sql_disclose(call); /* it has no credentials */
        }
        (void)(READ_TEXT(call, "the credentials file", t->credentials_file) &&
               READ_TEXT(call, "the CA file", t->ca_file) &&
               READ_TEXT(call, "the key file", t->key_file));
    } else if (sql_take_word(call, "ACCEPT")) {
        build = build_trial_accept;
        (void)(READ_TEXT(call, "the key", change.key_id) && sql_read_number(call, &change.era) &&
               READ_TEXT(call, "the file", change.file));
        change.dry_run = sql_match(call, "DRY RUN");
    } else if (sql_take_word(call, "STEP")) {
        sql_read_number(call, &step);
    } else {
        sql_need_word(call, "END");
    }
    if (sql_expect_end(call) && (!t->id || step > TRIAL_MARK)) {
        sql_fail(call, ERROR_invalid_argument, "invalid trial or step");
    } else if (!call->failed) {
        t->step = (enum trial_step)step;
        sql_propose(call, build, &change, sizeof change);
    }
}

/* ---- the key ---- */

struct key_change {
    char id[64], previous_id[64], link[ARCHIVE_LINK_LENGTH + 1];
    bool dry_run;
};

/* The new epoch makes each member open the archive again. */
static bool build_key_change(struct control *control, const void *what, struct reply *reply,
                             struct buf *entry)
{
    const struct key_change *change = what;
    struct record record = archive_record(cluster_state(control->cluster));
    struct record_archive *a = &record.archive;
    size_t used = strlen(a->key_links);
    reply_ok(reply);
    if (!strcmp(a->key_id, change->id)) { /* the answer to an earlier attempt was lost */
        return false;
    }
    if (strcmp(a->key_id, change->previous_id) != 0) {
        return reply_fail(reply, ERROR_step_refused, "the archive was changed meanwhile");
    }
    /* The members of a trial have reported the present key, and its end would bring that back. */
    if (records_get(&cluster_state(control->cluster)->records, RECORD_TRIAL)->trial.id) {
        return reply_fail(reply, ERROR_step_refused,
                          "holdfast archive set is running; wait until it has finished");
    }
    if (sizeof change->link > sizeof a->key_links - used) {
        return reply_fail(
            reply, ERROR_limit_exceeded,
            "the key was already rotated %d times; start a new archive with a new key: holdfast archive set --force",
            ARCHIVE_ROTATIONS_MAX);
    }
    memcpy(a->key_links + used, change->link, sizeof change->link);
    COPY_TEXT(a->key_id, change->id);
    COPY_TEXT(a->linked_key_id, change->id);
    a->epoch++;
    entry_put_record(entry, &record);
    return !change->dry_run;
}

void sql_alter_archive_key(struct sql_call *call)
{
    struct key_change change = {.dry_run = false};
    (void)(READ_TEXT(call, "the key", change.id) && sql_need_word(call, "AFTER") &&
           READ_TEXT(call, "the key", change.previous_id) && sql_need_word(call, "IDENTIFIED") &&
           sql_need_word(call, "BY") && READ_TEXT(call, "the link", change.link));
    change.dry_run = sql_match(call, "DRY RUN");
    if (sql_expect_end(call) &&
        (!change.id[0] || !change.previous_id[0] || strlen(change.link) != ARCHIVE_LINK_LENGTH)) {
        sql_fail(call, ERROR_invalid_argument, "invalid key or link");
    } else if (!call->failed) {
        sql_propose(call, build_key_change, &change, sizeof change);
    }
}

/* ---- the work of the uploader ---- */

struct archive_step {
    /* Changes the record. `at` is the number of the named file. False: there is nothing to do. */
    bool (*apply)(struct control *control, const struct archive_step *step, size_t at,
                  struct record_archive *a);
    uint64_t epoch, era, offset, time;
    char file[FILE_NAME_SIZE];
    struct sql_request *request; /* while the members are asked */
};

static bool apply_stored(struct control *control, const struct archive_step *step, size_t at,
                         struct record_archive *a)
{
    const struct state *state = cluster_state(control->cluster);
    size_t next = state_archive_next(state), local = filelist_first_local(state->files);
    bool is_same = step->era == a->next_era && !strcmp(step->file, a->next_file);
    if (at < next || at < local || (is_same && step->offset <= a->next_offset)) {
        return false;
    }
    /* The files that were skipped are lost, or the history has begun anew. */
    if (next < local || !a->unbroken_era || a->unbroken_era <= state->era_floor) {
        SET_POSITION(a, unbroken, state, local);
        a->first_time = a->last_time = 0;
    }
    if (!a->first_era || a->first_era <= state->era_floor) {
        SET_POSITION(a, first, state, 0);
    }
    SET_POSITION(a, next, state, at);
    a->next_offset = step->offset;
    /* A new era repeats older transactions. But a client can also set a time in the future. */
    if (step->time &&
        (step->time > a->last_time || a->last_time > wall_time_s(env_wall(control->loop)))) {
        a->last_time = (uint32_t)step->time;
    }
    uploaders_progressed(control);
    return true;
}

static bool apply_begins(struct control *, const struct archive_step *step, size_t,
                         struct record_archive *a)
{
    a->first_time = (uint32_t)step->time;
    return step->era == a->unbroken_era && !strcmp(step->file, a->unbroken_file);
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

static bool apply_expire(struct control *control, const struct archive_step *step, size_t at,
                         struct record_archive *a)
{
    const struct state *state = cluster_state(control->cluster);
    uint64_t expire = setting_number(state, SETTING_ID_archive_expire);
    size_t first = state_archive_first(state), end = first, used = 0, unbroken;
    size_t limit = least(least(at, state_archive_next(state)), purge_oldest_need(control));
    LOCAL_INVENTORY(backups, control);
    limit = least(least(limit, backups.oldest_need), first + EXPIRE_AT_ONCE);
    struct filelist_walk w;
    /* The uploader has judged the age already. But one wrong clock must not empty the archive. */
    if (a->expired[0] || !expire || step->time + expire >= wall_time_s(env_wall(control->loop))) {
        return false;
    }
    for (filelist_walk_begin(&w, state->files, first); end < limit && filelist_walk_next(&w);
         end++) {
        size_t room = sizeof a->expired - used;
        size_t n = (size_t)snprintf(a->expired + used, room, "%" PRIu64 "/%s/", w.file.era,
                                    w.file.name);
        if (n >= room) {
            break;
        }
        used += n;
    }
    a->expired[used] = '\0';
    SET_POSITION(a, first, state, end);
    if (!filelist_find(state->files, a->unbroken_era, a->unbroken_file, &unbroken) ||
        unbroken < end) {
        SET_POSITION(a, unbroken, state, end);
        a->first_time = 0;
    }
    return end > first;
}

/* The step names the first of the deleted files, so that it is not taken for a later deletion. */
static bool apply_deleted(struct control *, const struct archive_step *step, size_t,
                          struct record_archive *a)
{
    LOCAL_STR(first) = mem_printf("%" PRIu64 "/%s/", step->era, step->file);
    bool is_meant = !strncmp(a->expired, first, strlen(first));
    a->expired[0] = '\0';
    return is_meant;
}

static bool build_archive_step(struct control *control, const void *what, struct reply *reply,
                               struct buf *entry)
{
    const struct archive_step *step = what;
    const struct state *state = cluster_state(control->cluster);
    struct record record = archive_record(state);
    size_t at = 0;
    if (!record.archive.running || record.archive.epoch != step->epoch) {
        return reply_fail(reply, ERROR_step_refused, "the archive was changed meanwhile");
    }
    reply_ok(reply);
    bool is_listed = step->apply == apply_deleted ||
                     (step->era && filelist_find(state->files, step->era, step->file, &at));
    if (!is_listed || !step->apply(control, step, at, &record.archive)) {
        return false;
    }
    entry_put_record(entry, &record);
    return true;
}

static void expiry_members_reported(void *arg)
{
    struct archive_step *step = arg;
    struct control *control = step->request->control;
    if (control->closing) {
        control_reply_closing(step->request, false);
    } else {
        control_change(control, step->request, build_archive_step, step, sizeof *step);
    }
    mem_free(step);
}

static bool build_archive_off(struct control *control, const void *, struct reply *,
                              struct buf *entry)
{
    const struct record_archive *a = state_archive(cluster_state(control->cluster));
    struct record record = {.kind = RECORD_ARCHIVE, .archive.epoch = a->epoch + 1};
    COPY_TEXT(record.archive.cluster, a->cluster);
    keep_key_links(&record.archive, a, true);
    entry_put_record(entry, &record);
    return true;
}

void sql_archive_off(struct sql_call *call)
{
    sql_propose(call, build_archive_off, "", 1);
}

void sql_alter_archive(struct sql_call *call)
{
    struct archive_step step = {.request = call->request};
    sql_read_number(call, &step.epoch);
    step.apply = sql_take_word(call, "STORED")    ? apply_stored
                 : sql_take_word(call, "BEGINS")  ? apply_begins
                 : sql_take_word(call, "DELETED") ? apply_deleted
                 : sql_match(call, "EXPIRE TO")   ? apply_expire
                                                  : nullptr;
    if (!step.apply) {
        sql_syntax(call);
    }
    (void)(sql_read_number(call, &step.era) && READ_TEXT(call, "the file", step.file));
    if (sql_take_word(call, "OFFSET")) {
        sql_read_number(call, &step.offset);
    }
    if (sql_take_word(call, "TIME")) {
        sql_read_number(call, &step.time);
    }
    if (sql_expect_end(call) && step.apply == apply_expire) {
        call->later = true;
        cluster_poll(call->control->cluster, expiry_members_reported, mem_dup(&step, sizeof step));
    } else if (!call->failed) {
        sql_propose(call, build_archive_step, &step, sizeof step);
    }
}
