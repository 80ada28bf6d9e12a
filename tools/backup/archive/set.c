/* set.c: `holdfast archive set`. This program never touches the storage: it may run on a machine
 * without the credentials. The members test the location (trial.c).
 *
 * Happy path: the trial is a record in the cluster, which makes each node start its `holdfast
 * archive push`. When all members have done a step, the next one begins. At the end the leader
 * makes that location the archive.
 *
 * Failure modes: if a member fails or is down, the test objects are deleted and nothing is changed.
 * An existing archive keeps its key and its files, unless the operator forces the change. */
#include "tools/backup/archive/upload.h"

#include "protocol/admin/archiving.h"
#include "protocol/admin/errors.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/quote.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int STEP_S = 180;   /* seconds that a member may need for a step */
constexpr int SILENT_S = 20;  /* the same for one whose program does not report */
constexpr int CLEAN_UP_S = 5; /* seconds to wait for the deletion of the notes after a failure */

struct setting_up {
    struct node *node;
    uint64_t id;
    struct result members; /* SHOW ARCHIVE MEMBERS after the last step */
};

/* All statements of a trial may be repeated, so it survives an election. */
[[nodiscard]] static int ask_leader(struct setting_up *s, const char *sql, struct result *rows)
{
    double until = clock_seconds() + s->node->timeout;
    int outcome;
    while ((outcome = node_try(s->node, sql, rows)) == OUTCOME_FAILED &&
           error_passes(s->node->error_number) && clock_seconds() < until) {
        clock_nap();
    }
    return outcome;
}

[[nodiscard]] static int alter_trial(struct setting_up *s, const char *rest)
{
    LOCAL_RESULT(rows);
    LOCAL_BUF(sql, 8192);
    buf_printf(&sql, "ALTER ARCHIVE TRIAL %" PRIu64 " %s", s->id, rest);
    return ask_leader(s, buf_cstr(&sql), &rows);
}

static bool is_step_over(const struct setting_up *s, enum trial_step step, double waited)
{
    for (struct row_cursor in = {.rows = &s->members}; in.row < s->members.nrows; in.row++) {
        bool is_silent = !strcmp(row_text(&in, UPLOADER_State),
                                 UPLOADER_STATE_NAMES[UPLOADER_SILENT]);
        if (row_number(&in, UPLOADER_Trial) == s->id && row_is_yes(&in, UPLOADER_Up) &&
            (!is_silent || waited < SILENT_S) && row_number(&in, UPLOADER_Trial_step) != step) {
            return false;
        }
    }
    return true;
}

/* Prints nothing. */
[[nodiscard]] static int run_step(struct setting_up *s, enum trial_step step, unsigned seconds)
{
    char words[32];
    double began = clock_seconds();
    snprintf(words, sizeof words, "STEP %d", (int)step);
    int outcome = step == TRIAL_WRITE ? OUTCOME_OK : alter_trial(s, words);
    while (!outcome && !(outcome = ask_leader(s, "SHOW ARCHIVE MEMBERS", &s->members)) &&
           !is_step_over(s, step, clock_seconds() - began) && clock_seconds() < began + seconds) {
        usleep(50000);
    }
    return outcome;
}

[[nodiscard]] static int pass_step(struct setting_up *s, enum trial_step step)
{
    int outcome = node_report(s->node, run_step(s, step, STEP_S));
    for (struct row_cursor in = {.rows = &s->members}; in.row < s->members.nrows; in.row++) {
        const char *node = row_text(&in, UPLOADER_Node),
                   *error = row_text(&in, UPLOADER_Trial_error);
        if (row_number(&in, UPLOADER_Trial) != s->id) {
            return report_error(ERROR_already_running,
                                "another holdfast archive set has taken over");
        }
        if (row_number(&in, UPLOADER_Trial_step) != step) {
            outcome = report_error(
                ERROR_member_unreachable,
                row_is_yes(&in, UPLOADER_Up)
                    ? "node %s: timed out waiting for a result; see the log of that node"
                    : "node %s is unreachable; start it, or remove the member",
                node);
        } else if (error[0]) {
            outcome = report_error(ERROR_archive_error, "node %s: %s", node, error);
        }
    }
    return outcome;
}

[[nodiscard]] static int check_keys(struct setting_up *s, bool force)
{
    const char *key = rows_text(&s->members, 0, UPLOADER_Key_id);
    LOCAL_RESULT(now);
    for (size_t row = 1; row < s->members.nrows; row++) {
        if (strcmp(rows_text(&s->members, row, UPLOADER_Key_id), key) != 0) {
            return report_error(ERROR_key_mismatch,
                                "key mismatch: node %s and node %s have different key files",
                                rows_text(&s->members, 0, UPLOADER_Node),
                                rows_text(&s->members, row, UPLOADER_Node));
        }
    }
    int outcome = node_query(s->node, "SHOW ARCHIVE", &now);
    const char *old = rows_text(&now, 0, ARCHIVE_Key_id);
    if (outcome || force || !rows_text(&now, 0, ARCHIVE_Url)[0] || !strcmp(old, key)) {
        return outcome;
    }
    return report_error(
        ERROR_key_mismatch,
        "key mismatch: the current archive %s. %s, or start a new archive with --force",
        !old[0]   ? "is not encrypted"
        : !key[0] ? "is encrypted"
                  : "has another key",
        old[0] ? "Name its key with --key-file" : "Leave out --key-file");
}

[[nodiscard]] static int accept_place(struct setting_up *s, bool force, bool dry_run)
{
    LOCAL_BUF(words, 4096);
    sql_literal(&words, "ACCEPT ", rows_text(&s->members, 0, UPLOADER_Key_id));
    struct row_cursor in = {.rows = &s->members};
    buf_printf(&words, " %" PRIu64, force ? 0 : row_number(&in, UPLOADER_Lacking_era));
    sql_literal(&words, " ", row_text(&in, UPLOADER_Lacking_file));
    buf_str(&words, dry_run ? " DRY RUN" : "");
    return node_report(s->node, alter_trial(s, buf_cstr(&words)));
}

[[nodiscard]] static int check_access(const struct archive_access *access)
{
    const char *const paths[] = {access->credentials_file, access->ca_file, access->key_file};
    /* The URL is shown by status, so it must not have a password. Nor is it repeated here. */
    if (strncmp(access->url, "file:///", 8) != 0 &&
        (strncmp(access->url, "s3://", 5) != 0 || strchr(access->url, '@'))) {
        return report_usage("archive set: invalid URL. Give s3://BUCKET/PREFIX or "
                            "file:///DIRECTORY; credentials belong in --credentials-file");
    }
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        if (paths[i] && paths[i][0] != '/') {
            return report_usage("archive set: '%s' is not an absolute path; each node reads this "
                                "file on its own machine",
                                paths[i]);
        }
    }
    return OUTCOME_OK;
}

[[nodiscard]] static int begin_trial(struct setting_up *s, const struct archive_access *access)
{
    LOCAL_BUF(words, 4096);
    sql_literal(&words, "BEGIN ", access->url);
    sql_literal(&words, " ", access->credentials_file ? access->credentials_file : "");
    sql_literal(&words, " ", access->ca_file ? access->ca_file : "");
    sql_literal(&words, " ", access->key_file ? access->key_file : "");
    return words.err ? report_usage("archive set: the URL or a path is too long")
                     : node_report(s->node, alter_trial(s, buf_cstr(&words)));
}

int upload_set(struct node *node, const struct archive_access *access,
               const struct set_options *options, size_t *members)
{
    struct setting_up s = {.node = node,
                           .id = (uint64_t)time(nullptr) << 22 | (uint64_t)getpid(),
                           .members = rows_new()};
    int outcome = check_access(access);
    outcome = outcome ? outcome : begin_trial(&s, access);
    if (outcome) {
        return outcome;
    }
    outcome = pass_step(&s, TRIAL_WRITE);
    outcome = outcome ? outcome : check_keys(&s, options->force);
    outcome = outcome ? outcome : pass_step(&s, TRIAL_READ);
    outcome = outcome ? outcome : accept_place(&s, options->force, true);
    outcome = outcome ? outcome : pass_step(&s, options->dry_run ? TRIAL_DELETE : TRIAL_MARK);
    if (!outcome && !options->dry_run) {
        outcome = accept_place(&s, options->force, false);
    }
    *members = s.members.nrows;
    if (outcome) {
        (void)run_step(&s, TRIAL_DELETE, CLEAN_UP_S);
    }
    (void)alter_trial(&s, "END"); /* otherwise the members end it */
    result_free(&s.members);
    return outcome;
}
