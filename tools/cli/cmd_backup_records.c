/* cmd_backup_records.c: `holdfast backup list`, `add`, `delete` and `install`. */
#include "tools/cli/cli.h"

#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/policy/backups.h"
#include "tools/backup/archive/backup.h"
#include "tools/backup/archive/description.h"
#include "tools/common/procedure/consent.h"

#include <stdio.h>
#include <stdlib.h>

#define NO_BACKUPS \
    "There are no backups. To make one, run on a replica's host: holdfast backup create\n"
#define LIST_LINE "%-25s  %-8s  %10s  %9s  %s\n"

static struct backup_host given_backup_options(const struct cli *cli)
{
    const struct command_options *o = &cli->options;
    static char wait[16];
    snprintf(wait, sizeof wait, "%u", o->run.wait);
    return (struct backup_host){.access = o->archive.access,
                                .db_user = o->run.user,
                                .db_password_file = o->run.password_file,
                                .server_config = o->gate.server.server_config,
                                .staging_dir = o->create.staging_dir,
                                .command = o->create.command,
                                .assumed = o->run.assumed[0] ? o->run.assumed : nullptr,
                                .wait = o->run.wait ? wait : nullptr};
}

struct backup_host cli_use_backup_host(struct cli *cli)
{
    struct backup_host host = given_backup_options(cli);
    bool names_node = cli->hosts || cli->socket || cli->cluster || cli->defaults_file;
    if (backup_host_load(cli->dir, &host) && !host.access.url && !names_node &&
        backup_host_use_account(cli->dir, &cli->node)) {
        backup_host_renew_nodes(&cli->node);
        backup_host_renew_keys(cli->dir, &cli->node);
    }
    if (cli->options.run.user) { /* the stored password belongs to the stored account */
        host.db_password_file = cli->options.run.password_file;
    }
    cli->options.archive.access = host.access;
    return host;
}

void cli_use_backup_host_to_restore(struct cli *cli)
{
    struct backup_host host = cli_use_backup_host(cli);
    if (!cli->options.restore.scratch_dir) {
        cli->options.restore.scratch_dir = host.staging_dir;
    }
}

[[nodiscard]] int cmd_backup_install(struct cli *cli)
{
    struct token token;
    bool has_token = cli->nwords || !backup_host_use_account(cli->dir, &cli->node);
    int rv = has_token ? token_read(cli->nwords ? cli->words[0] : nullptr, &token) : OUTCOME_OK;
    if (rv) {
        return rv;
    }
    struct run *r = procedure_begin(cli);
    backup_install(r, cli->dir, has_token ? &token : nullptr, given_backup_options(cli),
                   cli->options.spare_host);
    return procedure_end(cli, r);
}

/* ---- list ---- */

static void put_recorded_backup(struct buf *b, struct row_cursor *in)
{
    const char *state = row_text(in, BACKUP_State), *error = row_text(in, BACKUP_Error),
               *rehearsed = row_text(in, BACKUP_Rehearsed);
    const char *server_id = row_text(in, BACKUP_Server_id);
    bool is_external = !strcmp(state, BACKUP_EXTERNAL);
    uint64_t stored = is_external ? 0 : row_number(in, BACKUP_Stored);
    LOCAL_BUF(id, CLI_STATEMENT_MAX);
    out_text(&id, "", row_text(in, BACKUP_Id), "");
    buf_printf(b, LIST_LINE, buf_cstr(&id), state, server_id[0] ? server_id : "-",
               stored ? units_size_text(stored).text : "-", rehearsed[0] ? rehearsed : "-");
    if (error[0]) {
        out_text(b, "  ", error, "\n");
    }
    const char *warning = row_text(in, BACKUP_Warning);
    if (warning[0]) {
        out_text(b, "  warning: ", warning, "\n");
    }
    if (value_is_yes(row_text(in, BACKUP_Extra_accounts))) {
        buf_str(b, "  its server had accounts that the source does not, so restores try it last\n");
    }
    if (is_external) {
        out_text(b, "  recorded ", row_text(in, BACKUP_Finished), "");
        out_text(b, "; keeps the binlog from ", row_text(in, BACKUP_Needs_from), "\n");
    }
    if ((is_external || !strcmp(state, BACKUP_STATE_NAMES[BACKUP_GOOD])) &&
        !row_is_yes(in, BACKUP_Reaches_present)) {
        buf_str(
            b,
            is_external
                ? "  the archived binlog after it does not reach the present\n"
                : "  it does not reach the present: the binlog has a gap, or the source was upgraded\n");
    }
    if (row_is_yes(in, BACKUP_In_use)) {
        buf_str(b, "  in use by a restore\n");
    } else if (!strcmp(row_text(in, BACKUP_Kept_for), BACKUP_KEEPING_NAMES[KEEP_REHEARSED])) {
        buf_str(b, "  kept with its binlog until a newer backup is rehearsed\n");
    }
}

[[nodiscard]] static int list_recorded_backups(struct cli *cli)
{
    LOCAL_RESULT(rows);
    int rv = node_query(&cli->node, "SHOW BACKUPS", &rows);
    if (rv) {
        return rv;
    }
    if (cli->json) {
        out_json_rows(&cli->out, &rows);
    } else if (!rows.nrows) {
        buf_str(&cli->out, NO_BACKUPS);
    } else {
        buf_printf(&cli->out, LIST_LINE, "ID", "STATE", "SERVER ID", "STORED", "REHEARSED");
        for (struct row_cursor in = {.rows = &rows}; in.row < rows.nrows; in.row++) {
            put_recorded_backup(&cli->out, &in);
        }
    }
    return OUTCOME_OK;
}

/* `error` NULL: the manifest was read. */
static void put_manifest(struct cli *cli, struct json *j, const char *id,
                         const struct backup_manifest *m, const char *error)
{
    const char *state = BACKUP_STATE_NAMES[error ? BACKUP_DAMAGED : BACKUP_GOOD];
    LOCAL_STR(server_id) = mem_printf("%" PRIu32, m->server_id);
    LOCAL_BUF(gtids, CLI_STATEMENT_MAX);
    if (!cli->json && error) {
        buf_printf(&cli->out, "%s  %s\n", id, state);
        out_text(&cli->out, "  ", error, "\n");
        return;
    }
    if (!cli->json) {
        buf_printf(&cli->out, LIST_LINE, id, state, server_id,
                   units_size_text(m->stream.stored).text,
                   description_time((uint32_t)m->finished).text);
        return;
    }
    json_open(j, nullptr, '{');
    json_str(j, "id", id);
    json_str(j, "state", state);
    json_str(j, "error", error);
    if (!error) {
        gtid_set_print(m->gtids, &gtids);
        json_u64(j, "server_id", m->server_id);
        json_str(j, "method", backup_method_name(m->method));
        json_u64(j, "size", m->stream.size);
        json_u64(j, "stored", m->stream.stored);
        json_str(j, "started", description_time((uint32_t)m->started).text);
        json_str(j, "finished", description_time((uint32_t)m->finished).text);
        json_str(j, "hash", m->hash.hex);
        json_str(j, "server_version", m->server_version);
        json_str(j, "gtids", buf_cstr(&gtids));
    }
    json_close(j, '}');
}

[[nodiscard]] static int list_manifests(struct cli *cli)
{
    struct archive *archive = nullptr;
    struct backup_id *ids = nullptr;
    struct errmsg em;
    struct json j = {.b = nullptr};
    size_t n = 0, denied = 0;
    int rv = archive_open(&cli->options.archive.access, cli->options.archive.cluster, &archive,
                          &em);
    rv = rv ? rv : backup_list(archive, &ids, &n, &em);
    if (cli->json) {
        j = json_begin(&cli->out, '[');
    } else if (n) {
        buf_printf(&cli->out, LIST_LINE, "ID", "STATE", "SERVER ID", "STORED", "FINISHED");
    } else {
        buf_str(&cli->out, NO_BACKUPS);
    }
    for (size_t i = 0; !rv && i < n; i++) {
        LOCAL_MANIFEST(m);
        int got = backup_get_manifest(archive, ids[i].text, &m, &em);
        /* One forged object must not hide the others. If all are refused, the key is wrong. */
        if (!got || got == E_CORRUPT || got == E_VERSION || (got == E_DENIED && ++denied < n)) {
            put_manifest(cli, &j, ids[i].text, &m, got ? em.text : nullptr);
        } else if (got != E_NOTFOUND) {
            rv = got;
        }
    }
    archive_close(archive);
    mem_free(ids);
    if (rv) {
        buf_reset(&cli->out);
        return report_error(rv == E_INVALID ? ERROR_usage : ERROR_archive_error, "%s", em.text);
    }
    if (cli->json) {
        json_end(&j, ']');
    }
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_backup_list(struct cli *cli)
{
    return cli_use_backup_host(cli).access.url ? list_manifests(cli) : list_recorded_backups(cli);
}

/* ---- add ---- */

[[nodiscard]] int cmd_backup_add(struct cli *cli)
{
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    sql_literal(&sql, "ALTER ARCHIVE KEEP ", cli->words[0]);
    sql_literal(&sql, " ", cli->words[1]);
    return sql.err ? report_usage("backup add: the GTIDs are too long")
                   : cli_done(cli, cli_change(cli, buf_cstr(&sql)),
                              "The backup is recorded. The binlog after it does not expire.");
}

/* ---- delete ---- */

static bool is_external_backup(struct run *r, const char *name)
{
    for (size_t i = 0, n = run_sql(r, "SHOW BACKUPS") ? r->rows.nrows : 0; i < n; i++) {
        if (!strcmp(rows_text(&r->rows, i, BACKUP_Id), name) &&
            !strcmp(rows_text(&r->rows, i, BACKUP_State), BACKUP_EXTERNAL)) {
            return true;
        }
    }
    return false;
}

static void forget_external_backup(struct run *r, const char *name)
{
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    sql_literal(&sql, "ALTER ARCHIVE FORGET ", name);
    consent_continue(r, "The archived binlog that only this backup needs may then be deleted.");
    if (run_change(r, "%s", buf_cstr(&sql)) && !r->options.dry_run) {
        run_done(r, "The backup is forgotten. Its own files are not touched.");
    }
}

[[nodiscard]] int cmd_backup_delete(struct cli *cli)
{
    const char *id = cli->words[0];
    struct run *r = procedure_begin(cli);
    /* If a name equals an id, the external backup is meant, because that deletes no objects. */
    if (is_external_backup(r, id)) {
        forget_external_backup(r, id);
        return procedure_end(cli, r);
    }
    if (run_ok(r) && !backup_id_is_valid(id)) {
        run_fail(r, ERROR_unknown_backup, "unknown backup '%s'; see holdfast backup list", id);
        return procedure_end(cli, r);
    }
    struct attempt attempt = run_attempt(r);
    bool is_last = !run_sql(r, "ALTER BACKUP '%s' DELETE DRY RUN", id) &&
                   r->failure.number == ERROR_step_refused && run_recover(r, attempt, nullptr);
    if (!run_ok(r) && !r->failure.number &&
        backup_host_load(cli->dir, &(struct backup_host){.command = nullptr})) {
        run_explain(r, "Database hosts cannot delete backups; run this command on a node.");
    } else if (is_last) {
        consent_loss(r, "backup %s may be the last correct one that reaches the present", id);
    } else if (run_ok(r)) {
        consent_continue(r, "Backup %s will be deleted from the archive. This cannot be undone.",
                         id);
    }
    if (run_change(r, "ALTER BACKUP '%s' DELETE%s", id, is_last ? " FORCE" : "") &&
        !r->options.dry_run) {
        run_done(r, "The uploading node deletes the backup in the background.");
    }
    return procedure_end(cli, r);
}
