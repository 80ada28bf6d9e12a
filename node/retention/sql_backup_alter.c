/* sql_backup_alter.c: ALTER BACKUP, which changes the record of one base backup.
 *
 * Happy path: a database host sends START, RENEW and FINISH. The uploading node then reads the
 * manifest, and sends FOUND. When the backup has expired, that node sends EXPIRE, deletes the
 * objects, and sends DELETED.
 *
 * Failure modes: every step may be repeated after a lost answer. A host is trusted only with the
 * backups of its own server: its verdict on any other is a warning. The hash of a backup is
 * recorded once, so a host that replaces the objects later only makes the backup damaged. */
#include "node/retention/handlers.h"
#include "node/retention/inventory.h"
#include "node/retention/retention_impl.h"

#include "raft/core/message.h"
#include "raft/state/servers.h"
#include "raft/state/verifications.h"

constexpr struct duration ID_AGE_MAX = SECONDS(300);

/* The strings belong to the statement, which lives until the reply. */
struct backup_step {
    const struct backup_verb *verb;
    const char *id, *text, *hash;
    char account[sizeof((struct base_backup *)0)->warned_by];
    uint64_t epoch, server_id, reader, time, method, size, stored, version;
    bool if_due, is_outdated, force, dry_run;
    bool is_admin;
    uint32_t own_server_id;
};

struct backup_change {
    struct control *control;
    const struct state *state;
    const struct backup_step *step;
    const struct backup_set *set;
    struct reply *reply;
    const struct backup_facts *old; /* NULL: the id is unknown */
    struct backup_plan plan;
    struct base_backup *b; /* the new record */
};

struct backup_verb {
    const char *word;
    enum { BY_WRITER, BY_READER, BY_UPLOADER, BY_OPERATOR } by;
    /* False: nothing is stored, and the reply is complete. */
    bool (*apply)(struct backup_change *c);
};

static void backup_mark_failed(struct backup_change *c, const char *error)
{
    c->b->state = BACKUP_FAILED;
    c->b->ended = c->set->now;
    snprintf(c->b->error, sizeof c->b->error, "%s", error);
}

static bool backup_pin_binlog(struct backup_change *c, bool must_be_held, struct reply *reply)
{
    struct filelist_file file;
    LOCAL_GTIDS(gtids) = sql_parse_backup_gtids(c->state, c->step->text, reply);
    if (gtids && must_be_held &&
        (c->b->era <= c->state->era_floor || !gtid_set_subset(gtids, c->state->executed))) {
        return reply_fail(reply, ERROR_other_history,
                          "it has transactions that the cluster does not hold");
    }
    if (!gtids || !sql_find_file_after(c->state, gtids, &file, reply)) {
        return false;
    }
    c->b->era = file.era;
    snprintf(c->b->file, sizeof c->b->file, "%s", file.name);
    return true;
}

/* ---- the host that makes the backup ---- */

static bool backup_new_record(struct backup_change *c)
{
    const struct backup_set *set = c->set;
    bool is_taken[BASE_BACKUPS_MAX + 1] = {false};
    char earliest[BACKUP_ID_SIZE], latest[BACKUP_ID_SIZE];
    /* Otherwise a host could have an unrecorded backup deleted, by failing under its id. */
    inventory_make_id(earliest, set->now - duration_s(ID_AGE_MAX), 0);
    inventory_make_id(latest, set->now + duration_s(ID_AGE_MAX), 0);
    if (strcmp(c->step->id, earliest) < 0 || strcmp(c->step->id, latest) > 0) {
        return reply_fail(c->reply, ERROR_invalid_argument,
                          "the id of a new backup must begin with the current time");
    }
    inventory_make_id(latest, 0, (uint32_t)c->step->server_id);
    if (!c->step->is_admin &&
        strcmp(c->step->id + BACKUP_ID_SERVER_AT, latest + BACKUP_ID_SERVER_AT) != 0) {
        return reply_fail(c->reply, ERROR_other_server,
                          "the id of a backup of this server must end with %s",
                          latest + BACKUP_ID_SERVER_AT);
    }
    *c->b = (struct base_backup){.state = BACKUP_RUNNING,
                                 .server_id = (uint32_t)c->step->server_id,
                                 .started = set->now,
                                 .number = set->n ? set->all[set->n - 1].record->number + 1 : 1};
    snprintf(c->b->id, sizeof c->b->id, "%s", c->step->id);
    for (size_t i = 0; i < set->n; i++) {
        is_taken[set->all[i].record->slot] = true;
    }
    while (is_taken[c->b->slot]) {
        c->b->slot++;
    }
    return c->b->slot < BASE_BACKUPS_MAX ||
           reply_fail(
               c->reply, ERROR_limit_exceeded,
               "there are already %d backups; shorten archive_expire, or run holdfast backup delete",
               BASE_BACKUPS_MAX);
}

static bool backup_check_server(struct backup_change *c, uint32_t server_id)
{
    struct finding_text room;
    const char *why = inventory_refusal(c->control, server_id, &room);
    return !why || reply_fail(c->reply, ERROR_step_refused,
                              "cannot back up server %" PRIu32 ": %.400s", server_id, why);
}

static bool backup_is_second_choice(const struct state *state, uint32_t server_id)
{
    return server_id == servers_source_id(state) || verifications_get(state, server_id)->objects.n;
}

static bool backup_expects_replica(const struct backup_change *c)
{
    struct finding_text room;
    for (size_t i = 0; i < c->state->n_users; i++) {
        uint32_t id = inventory_server_of(c->state->users[i].name);
        if (id && !backup_is_second_choice(c->state, id) &&
            c->state->users[i].roles & ROLE_BACKUP && !inventory_refusal(c->control, id, &room) &&
            !backup_last_failure(c->set, id)) {
            return true;
        }
    }
    return false;
}

static bool backup_apply_start(struct backup_change *c)
{
    uint32_t server_id = (uint32_t)c->step->server_id;
    if (c->old) {
        return c->b->state != BACKUP_RUNNING &&
               reply_fail(c->reply, ERROR_already_exists, "the id is in use");
    }
    if (!sql_archive_is_running(c->state, c->reply) || !backup_check_server(c, server_id)) {
        return false;
    }
    bool is_last_resort = backup_is_second_choice(c->state, server_id) && backup_expects_replica(c);
    if (c->step->if_due && !decide_backup_turn(c->set, server_id, is_last_resort)) {
        return reply_fail(c->reply, ERROR_step_refused, "no backup of this server is due");
    }
    if (!backup_new_record(c) || !backup_pin_binlog(c, false, c->reply)) {
        return false;
    }
    inventory_renew(c->control, c->b->slot);
    return true;
}

static bool backup_check_running(struct backup_change *c)
{
    if (c->b->state != BACKUP_RUNNING) {
        return reply_fail(c->reply, ERROR_backup_abandoned,
                          "the cluster has abandoned backup %s%s%s", c->step->id,
                          c->b->error[0] ? ": " : "", c->b->error);
    }
    if (!c->old->has_binlog) {
        return reply_fail(c->reply, ERROR_backup_too_old,
                          "the archive no longer has the binlog since the start of the backup");
    }
    return backup_check_server(c, c->b->server_id);
}

static bool backup_apply_renew(struct backup_change *c)
{
    if (backup_check_running(c)) {
        inventory_renew(c->control, c->b->slot);
    }
    return false;
}

static bool backup_is_complete(const struct base_backup *b)
{
    return b->state == BACKUP_UPLOADED || b->state == BACKUP_GOOD || b->state == BACKUP_DAMAGED;
}

static bool backup_apply_finish(struct backup_change *c)
{
    if (backup_is_complete(c->b) || !backup_check_running(c)) {
        return false;
    }
    snprintf(c->b->hash, sizeof c->b->hash, "%s", c->step->text);
    c->b->state = BACKUP_UPLOADED;
    c->b->ended = c->set->now;
    return true;
}

static bool backup_apply_fail(struct backup_change *c)
{
    bool was_running = c->b->state == BACKUP_RUNNING;
    backup_mark_failed(c, c->step->text);
    return was_running;
}

/* A refusal matters only if the cluster is waiting for a backup, and would accept this server's. */
static bool backup_apply_refuse(struct backup_change *c)
{
    struct finding_text room;
    if (c->old || !state_archive(c->state)->running || !decide_backup_due(c->set) ||
        inventory_refusal(c->control, (uint32_t)c->step->server_id, &room) ||
        !backup_new_record(c)) {
        return false;
    }
    const struct base_backup *last = backup_last_failure(c->set, c->b->server_id);
    c->b->slot = last && !last->era ? last->slot : c->b->slot;
    c->b->is_swept = true;
    backup_mark_failed(c, c->step->text);
    return true;
}

/* ---- a host that reads the backup ---- */

static bool backup_apply_use(struct backup_change *c)
{
    if (!c->old) {
        return false;
    }
    if (!backup_is_complete(c->b)) {
        return reply_fail(c->reply, ERROR_step_refused, "backup %s is %s", c->b->id,
                          c->b->state == BACKUP_DELETING ? "being deleted" : "incomplete");
    }
    /* A shared lease is never released; it expires. */
    c->b->reader = backup_is_in_use(c->old) && c->b->reader != c->step->reader
                       ? BACKUP_SEVERAL_READERS
                       : c->step->reader;
    inventory_renew(c->control, c->b->slot);
    return c->b->reader != c->old->record->reader;
}

static bool backup_apply_release(struct backup_change *c)
{
    bool is_own = c->b->reader == c->step->reader && c->b->reader > BACKUP_SEVERAL_READERS;
    c->b->reader = 0;
    return is_own;
}

static bool backup_apply_test(struct backup_change *c, enum backup_test test)
{
    if (!backup_is_complete(c->b)) {
        return false;
    }
    const struct backup_step *step = c->step;
    if (step->is_admin || (step->own_server_id && step->own_server_id == c->b->server_id)) {
        backup_note_test(c->b, test, step->text);
    } else {
        backup_note_foreign_test(c->b, test, step->text, step->account);
    }
    if (!step->text[0] && step->is_admin) {
        backup_clear_warning(c->b, test);
    }
    if (!step->text[0]) {
        c->b->verified = c->set->now;
        c->b->rehearsed = test == BACKUP_TEST_RESTORE ? c->set->now : c->b->rehearsed;
    }
    return true;
}

static bool backup_apply_verified(struct backup_change *c)
{
    return backup_apply_test(c, BACKUP_TEST_CHECKSUMS);
}

static bool backup_apply_rehearsed(struct backup_change *c)
{
    return backup_apply_test(c, BACKUP_TEST_RESTORE);
}

/* ---- the uploading node, and the operator ---- */

/* Of the two clocks, the one that keeps backups longer counts. */
static bool backup_store_check(struct backup_change *c, const char *damage)
{
    backup_note_test(c->b, BACKUP_TEST_OBJECTS, damage);
    if (c->old && c->old->may_differ) { /* this must outlast the repair of the server */
        backup_note_test(
            c->b, BACKUP_TEST_COMPARISON,
            "its server was found to differ from the source; if the source is wrong, other backups may be wrong instead");
    }
    c->b->has_extra_accounts |= c->old && c->old->has_extra_accounts;
    c->b->epoch = c->set->epoch;
    c->b->checked = c->step->time < c->set->now ? c->step->time : c->set->now;
    return c->plan.checks;
}

static bool backup_apply_found(struct backup_change *c)
{
    const struct backup_step *step = c->step;
    struct reply why = {.kind = REPLY_OK};
    if (!c->b->hash[0]) {
        snprintf(c->b->hash, sizeof c->b->hash, "%s", step->hash);
    }
    if (step->hash[0] && strcmp(step->hash, c->b->hash) != 0) {
        reply_fail(&why, ERROR_step_refused, "its manifest does not have the recorded hash");
    } else if (step->server_id != c->b->server_id) {
        reply_fail(&why, ERROR_other_server, "its manifest names another server");
    } else if (!c->b->size && backup_pin_binlog(c, true, &why)) {
        c->b->method = (enum backup_method)step->method;
        c->b->size = step->size;
        c->b->stored = step->stored;
        c->b->ended = step->time > c->b->ended ? step->time : c->b->ended;
    }
    c->b->version = (uint32_t)step->version;
    return backup_store_check(c, why.message);
}

static bool backup_apply_missing(struct backup_change *c)
{
    return backup_store_check(c, c->step->text);
}

static bool backup_apply_expire(struct backup_change *c)
{
    if (!c->plan.deletes) {
        return reply_fail(c->reply, ERROR_step_refused, "the backup has not expired");
    }
    if (c->b->state == BACKUP_RUNNING) {
        backup_mark_failed(c, BACKUP_HOST_IS_SILENT);
    }
    c->b->state = c->plan.keeping ? c->b->state : BACKUP_DELETING;
    return true;
}

/* A failed backup is swept again when its record expires, in case its host was still writing. */
static bool backup_apply_deleted(struct backup_change *c)
{
    if (c->b->state == BACKUP_DELETING) {
        *c->b = (struct base_backup){.slot = c->b->slot};
        return true;
    }
    c->b->is_swept = true;
    return c->b->state == BACKUP_FAILED;
}

static bool backup_apply_delete(struct backup_change *c)
{
    if (!c->old) {
        return reply_fail(c->reply, ERROR_unknown_backup,
                          "unknown backup %s; see holdfast backup list", c->step->id);
    }
    if (backup_is_in_use(c->old)) {
        return reply_fail(
            c->reply, ERROR_backup_in_use,
            "backup %s is in use by a restore; the lease of a killed restore ends after ten minutes",
            c->b->id);
    }
    if (!c->step->force && decide_backup_is_last(c->set, c->old->record)) {
        return reply_fail(c->reply, ERROR_step_refused, "%s is the last good backup", c->b->id);
    }
    if (c->b->state == BACKUP_RUNNING) {
        backup_mark_failed(c, "an operator canceled it");
    } else {
        c->b->state = BACKUP_DELETING;
    }
    return true;
}

/* ---- the statement ---- */

static const struct backup_verb VERBS[] = {{"START", BY_WRITER, backup_apply_start},
                                           {"RENEW", BY_WRITER, backup_apply_renew},
                                           {"FINISH", BY_WRITER, backup_apply_finish},
                                           {"FAIL", BY_WRITER, backup_apply_fail},
                                           {"REFUSE", BY_WRITER, backup_apply_refuse},
                                           {"USE", BY_READER, backup_apply_use},
                                           {"RELEASE", BY_READER, backup_apply_release},
                                           {"VERIFIED", BY_READER, backup_apply_verified},
                                           {"REHEARSED", BY_READER, backup_apply_rehearsed},
                                           {"FOUND", BY_UPLOADER, backup_apply_found},
                                           {"MISSING", BY_UPLOADER, backup_apply_missing},
                                           {"EXPIRE", BY_UPLOADER, backup_apply_expire},
                                           {"DELETED", BY_UPLOADER, backup_apply_deleted},
                                           {"DELETE", BY_OPERATOR, backup_apply_delete}};

static bool build_backup_step(struct control *control, const void *what, struct reply *reply,
                              struct buf *entry)
{
    const struct backup_step *step = what;
    LOCAL_INVENTORY(inventory, control);
    inventory.set.is_outdated = step->is_outdated;
    struct record record = {.kind = RECORD_BASE_BACKUP,
                            .base_backup.server_id = (uint32_t)step->server_id};
    struct backup_change c = {control, cluster_state(control->cluster), step, &inventory.set,
                              reply,   .b = &record.base_backup};
    for (size_t i = 0; i < inventory.set.n; i++) {
        if (!strcmp(inventory.set.all[i].record->id, step->id)) {
            c.old = &inventory.set.all[i];
            c.plan = inventory.plans[i];
            *c.b = *c.old->record;
        }
    }
    if (step->verb->by == BY_WRITER && !step->is_admin &&
        (!step->own_server_id || step->own_server_id != c.b->server_id)) {
        return reply_error(reply, 1227, "42000",
                           "Access denied; only the account " BACKUP_USER_PREFIX "%" PRIu32
                           " may back up that server; run holdfast backup install on its host",
                           c.b->server_id);
    }
    if (step->verb->by == BY_UPLOADER &&
        (!state_archive(c.state)->running || step->epoch != c.set->epoch)) {
        return reply_fail(reply, ERROR_step_refused, "the archive was changed meanwhile");
    }
    reply_ok(reply);
    if (!step->verb->apply(&c) || step->dry_run) {
        return false;
    }
    entry_put_record(entry, &record);
    return true;
}

static uint64_t backup_read_option(struct sql_call *call, const char *word, uint64_t max)
{
    uint64_t n = 0;
    if (sql_take_word(call, word) && sql_read_number(call, &n) && n > max) {
        sql_fail(call, ERROR_invalid_argument, "invalid number after %s", word);
    }
    return n;
}

void sql_alter_backup(struct sql_call *call)
{
    struct backup_step step = {.id = sql_take_public(call),
                               .is_admin = call->session->roles & ROLE_ADMIN,
                               .own_server_id = inventory_server_of(call->session->user)};
    for (size_t i = 0; !step.verb && i < sizeof VERBS / sizeof *VERBS; i++) {
        step.verb = sql_take_word(call, VERBS[i].word) ? &VERBS[i] : nullptr;
    }
    if (!step.verb) {
        sql_syntax(call);
        return;
    }
    step.text = sql_peek(call)->kind == TOKEN_STRING ? sql_take_string(call) : "";
    step.server_id = backup_read_option(call, "SERVER", UINT32_MAX);
    step.reader = backup_read_option(call, "READER", UINT64_MAX);
    step.method = backup_read_option(call, "METHOD", BACKUP_METHODS - 1);
    step.size = backup_read_option(call, "SIZE", UINT64_MAX);
    step.stored = backup_read_option(call, "STORED", UINT64_MAX);
    step.version = backup_read_option(call, "VERSION", UINT32_MAX);
    step.hash = sql_take_word(call, "HASH") ? sql_take_string(call) : "";
    snprintf(step.account, sizeof step.account, "%s", call->session->user);
    step.epoch = backup_read_option(call, "EPOCH", UINT64_MAX);
    step.time = backup_read_option(call, "TIME", UINT32_MAX);
    step.if_due = sql_match(call, "IF DUE");
    step.is_outdated = sql_take_word(call, "OUTDATED");
    step.force = sql_take_word(call, "FORCE");
    step.dry_run = sql_match(call, "DRY RUN");
    if (!sql_expect_end(call) ||
        (step.verb->by >= BY_UPLOADER && !sql_require_role(call, SQL_ADMIN))) {
        return;
    }
    if (!backup_id_is_valid(step.id)) {
        sql_fail(call, ERROR_invalid_argument, "invalid backup id; see holdfast backup list");
    } else {
        sql_propose(call, build_backup_step, &step, sizeof step);
    }
}
