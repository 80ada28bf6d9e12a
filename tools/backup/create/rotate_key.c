/* rotate_key.c: gives the archive a new key. tools/backup/archive/keyring.h explains how it reaches
 * the nodes and the hosts.
 *
 * Happy path: write all keys to the operator's new file, store the link to the new key in the
 * cluster, and wait until each member has opened the archive with it.
 *
 * Failure modes: the file is durable before any object uses its key, so the loss of all nodes never
 * loses a key. The change in the cluster is one entry. A repeated command finds its key in the
 * file, and continues. No object is rewritten, and the storage is not contacted. */
#include "tools/backup/create/rotate_key.h"

#include "protocol/base/mem.h"
#include "protocol/policy/backups.h"
#include "tools/backup/archive/keyring.h"
#include "tools/backup/create/backup_records.h"
#include "tools/common/client/file.h"

#include <errno.h>
#include <sys/random.h>

constexpr int MEMBERS_S = 60;

/* Returns the current key; NULL after a failure. */
static const struct cipher *rotate_key_load(struct run *r, const struct backup_place *place,
                                            struct keyring *keys)
{
    struct errmsg em;
    if (!place->key_id[0]) {
        run_fail(r, ERROR_not_encrypted,
                 "the archive is not encrypted, so it has no key to rotate");
    } else if (!place->access.key_file) {
        run_fail(
            r, ERROR_key_mismatch,
            "cannot read the nodes' key file here; run this command on a node, or name a copy with --key-file");
    } else if (keyring_load(place->access.key_file, keys, &em)) {
        run_fail(r, ERROR_file_error, "%s", em.text);
    } else if (!keyring_follow(keys, place->key_links) && keyring_find(keys, place->key_id)) {
        report_warn("%s is missing some of the oldest keys, so keep the earlier key files",
                    place->access.key_file);
    }
    if (run_ok(r) && !keyring_find(keys, place->key_id)) {
        run_fail(r, ERROR_key_mismatch, "key mismatch: %s has no key of this archive",
                 place->access.key_file);
    }
    return run_ok(r) ? keyring_find(keys, place->key_id) : nullptr;
}

static bool rotate_key_generate(struct run *r, struct keyring *keys)
{
    struct cipher key = {.id = ""};
    if (getrandom(key.key, sizeof key.key, 0) != sizeof key.key || !cipher_identify(&key)) {
        run_fail(r, ERROR_system_error, "no random numbers are available");
    } else if (!keyring_add(keys, &key)) {
        run_fail(r, ERROR_limit_exceeded, "a key file has at most %d keys", KEYRING_MAX);
    }
    explicit_bzero(&key, sizeof key);
    return run_ok(r);
}

/* Accepts only a file that this command has written with the current key. Any other may be the last
 * copy of some key, or may begin with a key that was replaced. */
static bool rotate_key_resume(struct run *r, const char *path, const char *current_id,
                              struct keyring *saved)
{
    struct errmsg em;
    bool is_list = !keyring_load(path, saved, &em) && saved->n > 1;
    const struct cipher *current = is_list ? keyring_find(saved, current_id) : nullptr;
    return (current && current >= &saved->all[saved->n - 2]) ||
           run_fail(r, ERROR_already_exists,
                    "%s exists, and is not from the last rotation; name a new file", path);
}

static bool rotate_key_save(struct run *r, const char *path, const struct keyring *keys)
{
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    keyring_print(keys, &text);
    run_say(r, "  write %s", path);
    return r->options.dry_run || file_replace(path, &text, geteuid(), getegid(), 0600) ||
           run_fail(r, ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
}

static bool rotate_key_store(struct run *r, const struct cipher *from, const struct cipher *to,
                             bool only_checks)
{
    char link[ARCHIVE_LINK_LENGTH + 1];
    keyring_make_link(from, to, link);
    LOCAL_STR(shown) = mem_printf("ALTER ARCHIVE KEY '%s' AFTER '%s'", to->id, from->id);
    LOCAL_STR(sql) = mem_printf("%s IDENTIFIED BY '%s'", shown, link);
    return only_checks ? run_sql(r, "%s DRY RUN", sql) : run_change_secret(r, sql, shown);
}

/* Returns a member that is up, and may still write with the previous key; NULL: there is none. One
 * that is down gets the key before it uploads again. */
static const char *rotate_key_find_late_member(struct run *r)
{
    run_sql(r, "SHOW ARCHIVE MEMBERS");
    for (struct row_cursor in = {.rows = &r->rows}; run_ok(r) && in.row < r->rows.nrows; in.row++) {
        int state = state_name_find(UPLOADER_STATE_NAMES, UPLOADER_STATE_COUNT,
                                    row_text(&in, UPLOADER_State));
        if (row_is_yes(&in, UPLOADER_Up) &&
            (state == UPLOADER_SILENT || state == UPLOADER_CHECKING)) {
            return row_text(&in, UPLOADER_Node);
        }
    }
    return nullptr;
}

static void rotate_key_await_members(struct run *r)
{
    struct waiting w = run_begin_wait(r, MEMBERS_S);
    const char *late;
    if (!run_sql(r, "SHOW ARCHIVE") || !value_is_yes(rows_text(&r->rows, 0, ARCHIVE_Running))) {
        return;
    }
    while ((late = rotate_key_find_late_member(r)) &&
           run_wait(r, &w, "node %s has not opened the archive with the new key yet", late)) {
    }
    for (struct row_cursor in = {.rows = &r->rows}; run_ok(r) && in.row < r->rows.nrows; in.row++) {
        if (!strcmp(row_text(&in, UPLOADER_State), UPLOADER_STATE_NAMES[UPLOADER_UNREACHABLE])) {
            report_warn("node %s cannot read the archive; see holdfast archive show",
                        row_text(&in, UPLOADER_Node));
        }
    }
    run_sql(r, "SHOW BACKUPS");
    for (struct row_cursor in = {.rows = &r->rows}; run_ok(r) && in.row < r->rows.nrows; in.row++) {
        if (!strcmp(row_text(&in, BACKUP_State), BACKUP_STATE_NAMES[BACKUP_RUNNING])) {
            report_warn("backup %s is running, and keeps the key with which it began",
                        row_text(&in, BACKUP_Id));
        }
    }
}

bool rotate_key_check_wish(struct run *r, const char *new_key_file)
{
    struct backup_place place;
    LOCAL_KEYRING(keys);
    LOCAL_KEYRING(saved);
    if (!new_key_file) {
        return run_sql(r, "SHOW ARCHIVE") &&
               (!rows_text(&r->rows, 0, ARCHIVE_Key_id)[0] ||
                run_fail_usage(r, "the archive is encrypted, so name a file for its new key"));
    }
    const struct cipher *current =
        backup_records_read_place(r, &(struct archive_access){.key_file = nullptr}, &place)
            ? rotate_key_load(r, &place, &keys)
            : nullptr;
    if (current && !access(new_key_file, F_OK) &&
        rotate_key_resume(r, new_key_file, current->id, &saved) &&
        !strcmp(saved.all[saved.n - 1].id, current->id)) {
        run_fail(r, ERROR_already_exists,
                 "%s has the present key; for another rotation, name a new file", new_key_file);
    }
    return run_ok(r);
}

bool rotate_archive_key(struct run *r, const char *key_file, const char *new_key_file)
{
    struct backup_place place;
    LOCAL_KEYRING(keys);
    LOCAL_KEYRING(saved);
    if (!run_connect(r) ||
        !backup_records_read_place(r, &(struct archive_access){.key_file = key_file}, &place)) {
        return false;
    }
    const struct cipher *current = rotate_key_load(r, &place, &keys);
    bool resumes = !access(new_key_file, F_OK);
    saved = keys;
    if (!current || !(resumes ? rotate_key_resume(r, new_key_file, current->id, &saved)
                              : rotate_key_generate(r, &saved))) {
        return false;
    }
    const struct cipher *next = &saved.all[saved.n - 1];
    bool is_stored = !strcmp(next->id, current->id);
    if (!is_stored && rotate_key_store(r, current, next, true) &&
        (resumes || rotate_key_save(r, new_key_file, &saved))) {
        rotate_key_store(r, current, next, false);
    }
    json_str(&r->json, "key_id", r->options.dry_run || !run_ok(r) ? nullptr : next->id);
    json_str(&r->json, "key_file", new_key_file);
    if (r->options.dry_run || !run_ok(r)) {
        return run_ok(r);
    }
    rotate_key_await_members(r);
    run_done(
        r,
        "%s Keep a copy of %s outside of the cluster: without the nodes, only that file opens the whole archive.",
        is_stored ? "This rotation is complete; for another one, name a new file."
                  : "New objects are encrypted with the new key.",
        new_key_file);
    return run_ok(r);
}
