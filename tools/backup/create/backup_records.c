/* backup_records.c: the statements with which a host records, leases and reports base backups.
 *
 * Failure mode: a renewal that reaches no leader is ignored. A new leader grants a full lease, and
 * a backup that the cluster has abandoned meanwhile is refused at the next contact. */
#include "tools/backup/create/backup_records.h"

#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"
#include "protocol/policy/backups.h"

#include <sys/random.h>

constexpr int CONFIRM_S = 300;
/* without progress of the archive, after which a backup gives up */
constexpr int STANDSTILL_S = 600;
constexpr int ERROR_MAX = 399; /* bytes that the cluster stores */

/* the lease of this process */
static struct {
    char id[BACKUP_ID_SIZE]; /* "": none */
    char renewal[48];        /* the step that renews it */
    uint64_t reader;
    double renewed_at;
} lease;

static uint32_t backup_records_random(void)
{
    uint32_t n;
    return getrandom(&n, sizeof n, 0) == sizeof n ? n : (uint32_t)getpid();
}

/* Like run_sql, with the answer in `rows`. */
static bool backup_records_query(struct run *r, const char *sql, struct result *rows)
{
    struct result callers = r->rows;
    r->rows = *rows;
    run_sql(r, "%s", sql);
    *rows = r->rows;
    r->rows = callers;
    return run_ok(r);
}

static bool backup_records_alter(struct run *r, const char *id, const char *step, const char *text,
                                 const char *options)
{
    LOCAL_RESULT(rows);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql, "ALTER BACKUP ", id);
    buf_printf(&sql, " %s", step);
    sql_literal(&sql, " ", text);
    buf_printf(&sql, " %s%s", options, r->options.dry_run ? " DRY RUN" : "");
    return backup_records_query(r, buf_cstr(&sql), &rows);
}

/* ---- the place ---- */

static void backup_records_default_file(const char **file, const char *of_nodes, char storage[512])
{
    if ((!*file || !**file) && !access(of_nodes, R_OK)) {
        snprintf(storage, 512, "%s", of_nodes);
        *file = storage;
    }
}

static bool backup_records_read_keys(struct run *r, struct backup_place *place)
{
    constexpr int NEEDS_PRIVILEGE = 1227;
    LOCAL_RESULT(rows);
    struct attempt attempt = run_attempt(r);
    if (backup_records_query(r, "SHOW ARCHIVE KEYS", &rows)) {
        snprintf(place->key_id, sizeof place->key_id, "%s", rows_text(&rows, 0, ARCHIVE_KEY_Id));
        snprintf(place->key_links, sizeof place->key_links, "%s",
                 rows_text(&rows, 0, ARCHIVE_KEY_Links));
    } else if (r->failure.number == NEEDS_PRIVILEGE) {
        run_recover(r, attempt, nullptr); /* for a monitor, the key file has to suffice */
    }
    return run_ok(r);
}

bool backup_records_read_place(struct run *r, const struct archive_access *given,
                               struct backup_place *place)
{
    LOCAL_RESULT(rows);
    *place = (struct backup_place){.access = *given, .cluster = place->folder};
    if (!backup_records_query(r, "SHOW ARCHIVE", &rows)) {
        return false;
    }
    snprintf(place->url, sizeof place->url, "%s", rows_text(&rows, 0, ARCHIVE_Url));
    snprintf(place->folder, sizeof place->folder, "%s", rows_text(&rows, 0, ARCHIVE_Cluster));
    snprintf(place->key_id, sizeof place->key_id, "%s", rows_text(&rows, 0, ARCHIVE_Key_id));
    if (!place->url[0]) {
        return run_fail(r, ERROR_no_archive,
                        "the cluster has no archive; run holdfast archive set first");
    }
    place->access.url = place->url;
    place->access.key_id = place->key_id;
    place->access.key_links = place->key_links;
    backup_records_default_file(&place->access.credentials_file,
                                rows_text(&rows, 0, ARCHIVE_Credentials_file),
                                place->credentials_file);
    backup_records_default_file(&place->access.ca_file, rows_text(&rows, 0, ARCHIVE_Ca_file),
                                place->ca_file);
    backup_records_default_file(&place->access.key_file, rows_text(&rows, 0, ARCHIVE_Key_file),
                                place->key_file);
    return !place->key_id[0] || backup_records_read_keys(r, place);
}

bool backup_records_find_place(struct run *r, const struct archive_access *given,
                               const char *cluster, struct backup_place *place)
{
    struct archive *archive;
    struct errmsg em;
    *place = (struct backup_place){.access = *given, .cluster = cluster};
    if (given->url || !backup_records_read_place(r, given, place)) {
        return run_ok(r);
    }
    if (archive_open(&place->access, place->cluster, &archive, &em)) {
        return run_fail(r, ERROR_archive_error, "%s", em.text);
    }
    if (strcmp(place->key_id, archive_key_id(archive)) != 0) {
        run_fail(r, ERROR_key_mismatch, "key mismatch: %s",
                 place->key_id[0]
                     ? "the archive is encrypted; name a copy of the nodes' key with --key-file"
                     : "the archive is not encrypted; omit --key-file");
    }
    archive_close(archive);
    return run_ok(r);
}

/* ---- making a backup ---- */

/* Returns rows->nrows if the answer of SHOW BACKUPS has no such backup of ours. */
static size_t backup_records_find_row(const struct result *rows, const char *id)
{
    size_t row = 0;
    while (row < rows->nrows && (strcmp(rows_text(rows, row, BACKUP_Id), id) != 0 ||
                                 !strcmp(rows_text(rows, row, BACKUP_State), BACKUP_EXTERNAL))) {
        row++;
    }
    return row;
}

/* Ids order the backups when no cluster is left, so they do not depend on the hosts' clocks. A
 * server has one id for each second. */
static bool backup_records_new_id(struct run *r, uint32_t server_id, char id[BACKUP_ID_SIZE])
{
    constexpr int ATTEMPTS = 20;
    constexpr int PAUSE_MS = 250;
    LOCAL_RESULT(rows);
    for (int i = 0; i < ATTEMPTS; i++) {
        backup_records_query(r, "SHOW NEW BACKUP ID", &rows);
        snprintf(id, BACKUP_ID_SIZE, "%s", rows_text(&rows, 0, NEW_BACKUP_Id));
        if (!backup_id_is_valid(id)) {
            return run_fail_version(r, "the id of the backup");
        }
        backup_id_set_server(id, server_id);
        if (!backup_records_query(r, "SHOW BACKUPS", &rows) ||
            backup_records_find_row(&rows, id) == rows.nrows) {
            return run_ok(r);
        }
        clock_sleep(PAUSE_MS);
    }
    return run_fail(r, ERROR_already_exists,
                    "backup %s exists already; was the leader's clock set back?", id);
}

static void backup_records_supersede(struct run *r, uint32_t server_id)
{
    LOCAL_RESULT(rows);
    backup_records_query(r, "SHOW BACKUPS", &rows);
    for (struct row_cursor in = {.rows = &rows}; in.row < rows.nrows; in.row++) {
        if (row_number(&in, BACKUP_Server_id) == server_id &&
            !strcmp(row_text(&in, BACKUP_State), BACKUP_STATE_NAMES[BACKUP_RUNNING])) {
            backup_records_alter(r, row_text(&in, BACKUP_Id), "FAIL", "it was interrupted", "");
        }
    }
}

bool backup_records_start(struct run *r, uint32_t server_id, const struct gtid_set *has,
                          bool if_due, bool is_outdated, char id[BACKUP_ID_SIZE])
{
    LOCAL_BUF(gtids, RUN_TEXT_MAX);
    LOCAL_STR(options) = mem_printf("SERVER %" PRIu32 "%s", server_id,
                                    !if_due       ? ""
                                    : is_outdated ? " IF DUE OUTDATED"
                                                  : " IF DUE");
    if (backup_records_new_id(r, server_id, id)) {
        gtid_set_print_position(has, &gtids);
        backup_records_supersede(r, server_id);
    }
    struct attempt attempt = run_attempt(r);
    if (!backup_records_alter(r, id, "START", buf_cstr(&gtids), options)) {
        id[0] = '\0';
        return if_due && r->failure.number == ERROR_step_refused &&
               run_recover(r, attempt, nullptr);
    }
    snprintf(lease.id, sizeof lease.id, "%s", id);
    snprintf(lease.renewal, sizeof lease.renewal, "RENEW SERVER %" PRIu32, server_id);
    return true;
}

bool backup_records_renew(struct run *r, const char *id)
{
    struct node *node = r->node;
    if (!run_ok(r) || r->options.dry_run || !id[0] || strcmp(id, lease.id) != 0 ||
        clock_seconds() < lease.renewed_at + 1) {
        return run_ok(r);
    }
    LOCAL_RESULT(rows);
    LOCAL_STR(sql) = mem_printf("ALTER BACKUP '%s' %s", id, lease.renewal);
    double deadline = node->deadline;
    node->deadline = clock_seconds() + 0.5;
    int rv = node_try(node, sql, &rows);
    node->deadline = deadline;
    lease.renewed_at = clock_seconds();
    if (rv == OUTCOME_FAILED && !error_passes(node->error_number)) {
        return run_fail_numbered(r, node_error_name(node, rv), node->error_number, "%s",
                                 node->error);
    }
    if (rv && node->naddrs > 1) { /* a node that hangs would use up every deadline */
        struct env_addr first = node->addrs[0];
        node_close(node);
        memmove(node->addrs, node->addrs + 1, (node->naddrs - 1) * sizeof first);
        node->addrs[node->naddrs - 1] = first;
    }
    return true;
}

/* The last CHECK ARCHIVED GTIDS with the position from its answer; see sql_check_archived. It is
 * empty as long as the cluster itself is missing some of the transactions. */
static struct buf follow_up = {.max = RUN_TEXT_MAX};

bool backup_records_is_archived(struct run *r, const struct gtid_set *gtids)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(rows);
    if (!run_ok(r)) {
        return false;
    }
    buf_str(&sql, "CHECK ARCHIVED GTIDS '");
    gtid_set_print_position(gtids, &sql);
    buf_str(&sql, "'");
    bool is_repeated = !strncmp(buf_cstr(&follow_up), buf_cstr(&sql), sql.len);
    backup_records_query(r, buf_cstr(is_repeated ? &follow_up : &sql), &rows);
    buf_reset(&follow_up);
    if (rows.nrows) {
        buf_printf(&follow_up, "%s BEFORE %s", buf_cstr(&sql), rows_text(&rows, 0, ARCHIVED_Era));
        sql_literal(&follow_up, " ", rows_text(&rows, 0, ARCHIVED_File));
        buf_printf(&follow_up, " %s", rows_text(&rows, 0, ARCHIVED_Offset));
    }
    return value_is_yes(rows_text(&rows, 0, ARCHIVED_Archived));
}

bool backup_records_wait(struct run *r, struct archive_wait *w, const char *goal)
{
    LOCAL_RESULT(rows);
    char now[sizeof w->reached];
    backup_records_query(r, "SHOW ARCHIVE", &rows);
    snprintf(now, sizeof now, "%s:%s", rows_text(&rows, 0, ARCHIVE_Next_file),
             rows_text(&rows, 0, ARCHIVE_Next_offset));
    if (follow_up.len && strcmp(now, w->reached) != 0) {
        memcpy(w->reached, now, sizeof now);
        w->waiting.began = clock_seconds();
    }
    return run_wait(
        r, &w->waiting,
        "the archive is at %s, and does not have the binlog up to %s yet; see holdfast archive show",
        now, goal);
}

/* An archive that is hours behind is worth the wait, because the copy has taken hours too. */
bool backup_records_await_archive(struct run *r, const char *id, const struct gtid_set *gtids)
{
    struct archive_wait w = {.waiting = {.began = clock_seconds(), .timeout = STANDSTILL_S}};
    while (backup_records_renew(r, id) && !backup_records_is_archived(r, gtids)) {
        backup_records_wait(r, &w, "the backup");
    }
    return run_ok(r);
}

static bool backup_records_is_confirmed(struct run *r, const char *id)
{
    LOCAL_RESULT(rows);
    backup_records_query(r, "SHOW BACKUPS", &rows);
    size_t row = backup_records_find_row(&rows, id);
    int state = state_name_find(BACKUP_STATE_NAMES, BACKUP_STATES,
                                rows_text(&rows, row, BACKUP_State));
    if (state != BACKUP_GOOD && state != BACKUP_UPLOADED) {
        run_fail(r, ERROR_backup_damaged, "the nodes do not accept backup %s: %s", id,
                 state == BACKUP_DAMAGED ? rows_text(&rows, row, BACKUP_Error) : "it was deleted");
    }
    return state == BACKUP_GOOD;
}

bool backup_records_finish(struct run *r, const struct backup_manifest *m)
{
    LOCAL_STR(options) = mem_printf("SERVER %" PRIu32, m->server_id);
    struct waiting w = {.began = clock_seconds(), .timeout = CONFIRM_S};
    lease.id[0] = '\0';
    backup_records_alter(r, m->id, "FINISH", m->hash.hex, options);
    while (run_ok(r) && !backup_records_is_confirmed(r, m->id)) {
        clock_nap();
        run_wait(r, &w, "the backup is uploaded, but no node has read its manifest yet");
    }
    return run_ok(r);
}

/* Sends a step whether or not the run has failed. id "": a new one of this server. */
static void backup_records_report(struct run *r, const char *id, uint32_t server_id,
                                  const char *step, const char *text, const char *options)
{
    char new_id[BACKUP_ID_SIZE];
    LOCAL_STR(line) = mem_printf("%.*s", ERROR_MAX, text);
    for (char *at = line; (at = strchr(at, '\n'));) {
        *at = ' ';
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    if (id[0] || backup_records_new_id(r, server_id, new_id)) {
        backup_records_alter(r, id[0] ? id : new_id, step, line, options);
    }
    run_recover(r, attempt, id[0] ? "cannot update the cluster's record of the backup" : nullptr);
    run_cleanup_end(r, &cleanup);
}

void backup_records_fail(struct run *r, uint32_t server_id, const char *id)
{
    LOCAL_STR(options) = mem_printf("SERVER %" PRIu32, server_id);
    lease.id[0] = '\0';
    if (server_id) {
        backup_records_report(r, id, server_id, id[0] ? "FAIL" : "REFUSE", r->failure.text,
                              options);
    }
}

/* ---- reading a backup ---- */

static bool backup_records_has_extra_accounts(const struct result *rows, size_t row)
{
    return value_is_yes(rows_text(rows, row, BACKUP_Extra_accounts));
}

size_t backup_records_keep_recorded(struct run *r, struct backup_id *ids, size_t n)
{
    LOCAL_RESULT(rows);
    size_t kept = 0;
    if (!backup_records_query(r, "SHOW BACKUPS", &rows)) {
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        size_t row = backup_records_find_row(&rows, ids[i].text);
        int state = state_name_find(BACKUP_STATE_NAMES, BACKUP_STATES,
                                    rows_text(&rows, row, BACKUP_State));
        if (state == BACKUP_UPLOADED || state == BACKUP_GOOD || state == BACKUP_DAMAGED) {
            ids[kept++] = ids[i];
        }
    }
    return kept;
}

bool backup_records_put_doubtful_last(struct run *r, struct backup_id *ids, size_t n)
{
    LOCAL_RESULT(rows);
    backup_records_query(r, "SHOW BACKUPS", &rows);
    for (size_t i = 0, first = 0; run_ok(r) && i < n; i++) {
        struct backup_id id = ids[i];
        if (!backup_records_has_extra_accounts(&rows, backup_records_find_row(&rows, id.text))) {
            memmove(ids + first + 1, ids + first, (i - first) * sizeof id);
            ids[first++] = id;
        } else if (!i && n > 1) {
            run_say(
                r,
                "Backup %s is tried last, because its server has accounts that the source does not.",
                id.text);
        }
    }
    return run_ok(r);
}

bool backup_records_check_manifest(struct run *r, const struct backup_manifest *m, bool is_named)
{
    LOCAL_RESULT(rows);
    if (!backup_records_query(r, "SHOW BACKUPS", &rows)) {
        return false;
    }
    size_t row = backup_records_find_row(&rows, m->id);
    if (row == rows.nrows && !is_named) {
        return run_fail(r, ERROR_unknown_backup, "backup %s was deleted meanwhile", m->id);
    }
    if (row == rows.nrows) {
        report_warn(
            "the cluster has no record of backup %s, so anybody who can write to the archive may have made it",
            m->id);
        return true;
    }
    const char *hash = rows_text(&rows, row, BACKUP_Hash),
               *warning = rows_text(&rows, row, BACKUP_Warning);
    if (hash[0] && strcmp(hash, m->hash.hex) != 0) {
        return run_fail(
            r, ERROR_backup_damaged,
            "backup %s was replaced: it does not have the hash that the cluster has recorded",
            m->id);
    }
    if (warning[0]) {
        report_warn("backup %s: %s", m->id, warning);
    }
    if (backup_records_has_extra_accounts(&rows, row)) {
        report_warn(
            "backup %s may have accounts or privileges that the source does not; check them before you open the server",
            m->id);
    }
    return true;
}

bool backup_records_check_undamaged(struct run *r, const char *id)
{
    LOCAL_RESULT(rows);
    backup_records_query(r, "SHOW BACKUPS", &rows);
    size_t row = backup_records_find_row(&rows, id);
    if (!strcmp(rows_text(&rows, row, BACKUP_State), BACKUP_STATE_NAMES[BACKUP_DAMAGED])) {
        run_fail(r, ERROR_backup_damaged, "backup %s is recorded as damaged: %s", id,
                 rows_text(&rows, row, BACKUP_Error));
    }
    return run_ok(r);
}

bool backup_records_use(struct run *r, const char *id)
{
    if (!lease.reader) {
        lease.reader = (uint64_t)backup_records_random() + BACKUP_SEVERAL_READERS + 1;
    }
    LOCAL_STR(options) = mem_printf("READER %" PRIu64, lease.reader);
    if (backup_records_alter(r, id, "USE", "", options)) {
        snprintf(lease.id, sizeof lease.id, "%s", id);
        snprintf(lease.renewal, sizeof lease.renewal, "USE %s", options);
    }
    return run_ok(r);
}

void backup_records_release(struct run *r, const char *id)
{
    LOCAL_STR(options) = mem_printf("READER %" PRIu64, lease.reader);
    if (id[0] && !strcmp(id, lease.id)) {
        lease.id[0] = '\0';
        backup_records_report(r, id, 0, "RELEASE", "", options);
    }
}

void backup_records_verified(struct run *r, const char *id, bool restored, const char *damage)
{
    backup_records_report(r, id, 0, restored ? "REHEARSED" : "VERIFIED",
                          !damage     ? ""
                          : damage[0] ? damage
                                      : "unknown damage",
                          "");
}
