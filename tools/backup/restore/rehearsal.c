/* rehearsal.c: `holdfast backup verify`: reads a backup, or restores it and checks its tables.
 *
 * The cluster is told of a success and of damage. Any other failure says nothing about the backup,
 * and is not recorded. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/backup/archive/downloader.h"
#include "tools/backup/create/backup_records.h"
#include "tools/backup/create/transfer.h"
#include "tools/common/client/progress.h"

#include <strings.h>

static bool rehearsal_check_tables(struct run *r, struct server *s, void *is_corrupt)
{
    LOCAL_RESULT(tables);
    server_query(
        r, s,
        "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND " IS_USER_TABLE,
        &tables);
    for (size_t i = 0; run_ok(r) && i < tables.nrows; i++) {
        LOCAL_BUF(name, RUN_TEXT_MAX);
        sql_name(&name, "", run_cell_in(r, &tables, i, "TABLE_SCHEMA"));
        sql_name(&name, ".", run_cell_in(r, &tables, i, "TABLE_NAME"));
        progress_show(i, tables.nrows, "checking %s", buf_cstr(&name));
        server_ask(r, s, "CHECK TABLE %s QUICK", buf_cstr(&name));
        for (size_t row = 0; run_ok(r) && row < r->rows.nrows; row++) {
            if (!strcasecmp(run_cell(r, row, "Msg_type"), "error")) {
                const char *text = run_cell(r, row, "Msg_text");
                /* "Error" is not the engine's verdict: for example, the engine may not be loaded.
                 */
                *(bool *)is_corrupt = !strcmp(run_cell(r, row, "Msg_type"), "error") &&
                                      strcasestr(run_cell(r, r->rows.nrows - 1, "Msg_text"),
                                                 "corrupt");
                run_fail(r, ERROR_table_corrupt, "CHECK TABLE %s: %s", buf_cstr(&name), text);
            }
        }
    }
    return run_ok(r);
}

/* Returns whether the backup is damaged. */
static bool rehearsal_read(struct run *r, const struct backup_place *place,
                           const struct backup_manifest *m, bool has_cluster)
{
    json_str(&r->json, "backup", m->id);
    run_hold_signals();
    if (has_cluster && !backup_records_check_manifest(r, m, true)) { /* unpack_list has chosen it */
        return r->failure.name == ERROR_backup_damaged;
    }
    if (has_cluster && !backup_records_use(r, m->id)) {
        return false;
    }
    LOCAL_TRANSFER(t) = transfer_download(r, &place->access, place->cluster, m, -1);
    while (run_check_interrupt(r) && backup_records_renew(r, m->id) && !transfer_poll(r, t, 100)) {
        progress_show(transfer_bytes(t), m->stream.size, "%s of %s verified",
                      units_size_text(transfer_bytes(t)).text,
                      units_size_text(m->stream.size).text);
    }
    progress_clear();
    if (has_cluster) {
        backup_records_release(r, m->id);
    }
    return transfer_found_damage(t);
}

static void rehearsal_run(struct run *r, const struct restore_options *o,
                          const struct backup_place *place, struct archive *archive)
{
    struct errmsg em;
    LOCAL_MANIFEST(m);
    int rv = backup_get_manifest(archive, o->backup, &m, &em);
    bool is_damaged = rv == E_CORRUPT;
    if (rv) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
    } else if (o->is_rehearsal) { /* unpack_backup reports the damage that it finds */
        restore_scratch(r, o, rehearsal_check_tables, &is_damaged);
        is_damaged = is_damaged && !m.is_encrypted; /* a wrong key looks the same */
    } else {
        is_damaged = rehearsal_read(r, place, &m, !o->from.url);
    }
    if (!o->from.url && (run_ok(r) || is_damaged)) {
        LOCAL_STR(damage) = is_damaged ? mem_str(r->failure.text) : nullptr;
        backup_records_verified(r, o->backup, o->is_rehearsal, damage);
    }
    if (is_damaged) {
        failure_add_causes(&r->failure, &r->failure.causes);
        r->failure.name = ERROR_backup_damaged;
        run_explain(r, "Backup %s is damaged. Make a new one: holdfast backup create", o->backup);
    }
    json_bool(&r->json, "restored", o->is_rehearsal);
    run_done(r, "Backup %s is good: %s.", o->backup,
             o->is_rehearsal
                 ? "it was restored up to the end of the archive, and its tables were checked"
                 : "it is complete, and its checksums match");
}

void restore_verify_backup(struct run *r, const struct restore_options *given)
{
    struct restore_options o = *given;
    struct backup_place place;
    struct archive *archive = nullptr;
    struct backup_id *ids = nullptr;
    struct errmsg em;
    if (backup_records_find_place(r, &o.from, o.cluster, &place) &&
        downloader_open(&place.access, place.cluster, &archive, &em)) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
    }
    size_t n = run_ok(r) ? unpack_list(r, archive, o.backup, !o.from.url, &ids) : 0;
    if (n) {
        o.backup = ids[n - 1].text;
        rehearsal_run(r, &o, &place, archive);
    }
    mem_free(ids);
    archive_close(archive);
}
