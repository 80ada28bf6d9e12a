/* from_backup.c: restores a backup of the archive on a private server: `holdfast restore --into`,
 * and the scratch restores of --table and `backup verify --restore`.
 *
 * Happy path:
 * - With a cluster, wait until the archive has the recovery target. The binlog always comes from
 *   the archive, through a temporary node, so the command needs no privilege to create accounts on
 *   the real nodes.
 * - For each candidate backup, read the log from its GTIDs up to the recovery target (point.c).
 *   That proves that the backup is not newer than the recovery target, whatever its clock said,
 *   before it is downloaded.
 * - Unpack it (tools/backup/create/unpack.h), and replay the log as for a spare server (channel.c).
 *
 * Failure modes: the private server is killed, and its data is discarded. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "tools/backup/create/backup_records.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/mysqld/server_accounts.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* clang-format off */
#define MSG_SOURCE_WAS_UPGRADED \
    "backup %s is from version %s, but the source had been upgraded to %s as of the recovery target. The older server may apply that binlog differently, for example with other default collations"
/* clang-format on */

constexpr int UPLOAD_S = 60; /* for the archive to advance, in addition to archive_interval */

struct backup_restore {
    struct restore x;
    struct restore_options options; /* with the place of the archive filled in */
    struct backup_place place;
    struct node *cluster, temporary;
    struct server planned;       /* stands for the private server until that runs */
    struct server_config config; /* of --server-config */
    struct unpacked unpacked;
    bool has_cluster, is_current;
    struct failure hopeless; /* a reason that would reject every backup */
};

/* ---- the archive ---- */

static const char *named_gtid(const struct restore_options *o)
{
    return o->until_gtid ? o->until_gtid : o->before_gtid;
}

static bool from_backup_await_archive(struct backup_restore *b)
{
    struct run *r = b->x.r;
    const struct restore_options *o = &b->options;
    struct gtid named;
    if (!point_await_second(r, o->until) || !run_read_settings(r) ||
        !run_read_status_and_gtids(r) ||
        (o->until && strtoull(run_status(r, STATUS_archive_last), nullptr, 10) > o->until)) {
        return run_ok(r);
    }
    LOCAL_GTIDS(needed) = gtid_set_copy(r->held);
    if (named_gtid(o)) {
        if (gtid_parse(&named, gtid_set_flavour(needed), named_gtid(o), nullptr) ||
            !gtid_set_contains(needed, &named)) {
            return true; /* point_find has the error */
        }
        gtid_set_clear(needed);
        (void)gtid_set_add(needed, &named);
    }
    bool is_protected = run_status_is_yes(r, STATUS_protected);
    struct archive_wait w = {
        .waiting = run_begin_wait(r,
                                  UPLOAD_S + strtod(run_setting(r, "archive_interval"), nullptr))};
    for (struct attempt attempt = run_attempt(r); !backup_records_is_archived(r, needed);) {
        if (named_gtid(o) && run_recover(r, attempt, nullptr)) {
            return true; /* only a gap between the backup and the point matters */
        }
        if (!backup_records_wait(r, &w, "the recovery target")) {
            run_explain(r, "With --from URL, the command uses what the archive has.");
            return false;
        }
    }
    b->is_current = is_protected;
    return run_ok(r);
}

/* ---- choosing the backup ---- */

static void from_backup_forget(struct backup_restore *b)
{
    struct restore *x = &b->x;
    from_archive_close(x);
    gtid_set_free(x->backup);
    gtid_set_free(x->point.gtids);
    related_free(&x->related);
    *x = (struct restore){
        .r = x->r, .options = &b->options, .server = &b->planned, .is_current = b->is_current};
    x->r->node = b->cluster;
}

/* Saves reading the log for most backups that are too new. */
static bool from_backup_is_past(const struct restore_options *o, const struct gtid_set *has)
{
    struct gtid first_unwanted;
    if (!named_gtid(o) ||
        gtid_parse(&first_unwanted, gtid_set_flavour(has), named_gtid(o), nullptr)) {
        return false;
    }
    first_unwanted.gno += !!o->until_gtid;
    return gtid_set_contains(has, &first_unwanted);
}

static bool from_backup_accept(struct run *r, const struct backup_manifest *m, void *arg)
{
    struct backup_restore *b = arg;
    struct restore *x = &b->x;
    if (b->hopeless.name) {
        return run_fail_usage(r, "%s", b->hopeless.text); /* ends the search */
    }
    if (from_backup_is_past(&b->options, m->gtids)) {
        return run_fail(r, ERROR_backup_too_new, "backup %s is newer than the recovery target",
                        m->id);
    }
    if (m->excluded[0] && b->options.is_replacement) { /* its first UPDATE there would stop it */
        return run_fail(
            r, ERROR_not_restorable,
            "a replica cannot be made from backup %s, which excludes the rows of %.500s", m->id,
            m->excluded);
    }
    from_backup_forget(b);
    b->planned = (struct server){.name = "The backup",
                                 .addr.host = "127.0.0.1",
                                 .is_private = true,
                                 .dialect = dialect_of_greeting(m->server_version)};
    b->temporary = (struct node){.timeout = b->cluster->timeout};
    r->node = &b->temporary;
    snprintf(x->backup_name, sizeof x->backup_name, "backup %s", m->id);
    x->backup = gtid_set_copy(m->gtids);
    x->backup_time = m->finished;
    related_begin(&x->related);
    x->usual_era = b->options.backup ? m->era : b->has_cluster ? UINT64_MAX : 0;
    if (from_archive_open(x) && !from_archive_has_era(x, m->era)) {
        return run_fail(
            r, ERROR_other_history,
            "backup %s belongs to another history: the source was reset. Its history is --era %" PRIu64,
            m->id, m->era);
    }
    if (!(run_ok(r) && from_archive_serve(x) && point_find(x)) && !x->needs_other_backup) {
        b->hopeless = r->failure;
    }
    const char *version = run_ok(r) && x->point.lacking ? from_archive_version_at_point(x) : "";
    struct dialect writer = dialect_of_greeting(version);
    if (version[0] && dialect_is_older_series(&b->planned.dialect, &writer)) {
        consent_fact(r, FACT_INEXACT_OK, "Is an inexact result sufficient?",
                     MSG_SOURCE_WAS_UPGRADED, m->id, m->server_version, version);
    }
    return run_ok(r);
}

/* ---- the restore ---- */

static struct backup_restore *from_backup_begin(struct run *r, const struct restore_options *o)
{
    struct backup_restore *b = mem_new(sizeof *b);
    b->x.r = r;
    b->cluster = r->node;
    b->options = *o;
    b->has_cluster = !o->from.url;
    if (!!o->until + !!o->until_gtid + !!o->before_gtid > 1) {
        run_fail_usage(r, "restore: give only one of --until, --until-gtid and --before-gtid");
    } else if (r->options.via || o->accept_crash) {
        run_fail_usage(r, "restore: --via and --accept-crash are only for a spare server");
    }
    if (run_ok(r) && backup_records_find_place(r, &o->from, o->cluster, &b->place)) {
        b->options.from = b->place.access;
        b->options.cluster = b->place.cluster;
    }
    run_hold_signals();
    return b;
}

static bool from_backup_read_config(struct run *r, const char *path, struct owner owner,
                                    struct server_config *config)
{
    char real[PATH_MAX];
    AS_OWNER(owner);
    if (!realpath(path, real) || access(real, R_OK)) {
        return run_fail(r, ERROR_file_error, "the server's user cannot read %s: %s", path,
                        strerror(errno));
    }
    *config = (struct server_config){.with_gate = true, .skips_unreadable = true};
    return server_config_read(r, real, config);
}

/* Leaves the private server at the point, and r->node at the cluster. */
static bool from_backup_run(struct backup_restore *b, const struct scratch *data)
{
    struct restore *x = &b->x;
    struct run *r = x->r;
    const struct restore_options *o = &b->options;
    struct unpack_options unpack = {
        .access = &o->from,
        .cluster = o->cluster,
        .has_cluster = b->has_cluster,
        .server = {data->owner, o->server_program, o->server_config ? &b->config : nullptr},
        .data = data,
        .id = o->backup,
        .before = o->until,
        .accept = from_backup_accept,
        .are_empty = point_are_all_empty,
        .arg = b};
    if (o->server_config &&
        !from_backup_read_config(r, o->server_config, data->owner, &b->config)) {
        return false;
    }
    sandbox_cut_network(&unpack.server);
    if (b->has_cluster && !o->is_rehearsal && !o->era && !from_backup_await_archive(b)) {
        return false;
    }
    b->unpacked.must_succeed = o->is_rehearsal && !o->server_config && !o->server_program;
    if (!unpack_backup(r, &unpack, &b->unpacked)) {
        r->failure = b->hopeless.name ? b->hopeless : r->failure;
        return false;
    }
    json_str(&r->json, "backup", b->unpacked.manifest.id);
    point_show(x);
    if (b->unpacked.manifest.excluded[0]) {
        x->excluded = b->unpacked.manifest.excluded;
        json_str(&r->json, "excluded", x->excluded);
        report_warn("these tables were excluded from the backup, and are restored empty: %s",
                    x->excluded);
    }
    if (!r->options.dry_run) {
        x->server = &b->unpacked.private.server;
        LOCAL_GTIDS(logged) = gtid_set_copy(x->server->has);
        x->replayed = x->point.lacking && o->tables ? related_choose(x) : nullptr;
        if (x->point.lacking && channel_run(x)) {
            channel_close_private(x);
        }
        if (!restore_prove(x, logged) && (x->server->apply_failed || !x->server->conn)) {
            program_explain(r, b->unpacked.private.process);
            run_explain(
                r,
                "--backup ID selects another backup, and --server-config FILE gives the server options.");
        }
    }
    from_archive_close(x);
    r->node = b->cluster;
    /* Otherwise status would still call the present restorable, and no new backup would be due. */
    if (o->is_rehearsal && b->has_cluster && !run_ok(r) && x->server->apply_failed &&
        !b->unpacked.manifest.is_encrypted) {
        LOCAL_STR(damage) = mem_printf("the binlog cannot be replayed on it: %s",
                                       x->server->stop_error);
        backup_records_verified(r, b->unpacked.manifest.id, true, damage);
    }
    return run_ok(r);
}

static void from_backup_end(struct backup_restore *b)
{
    progress_clear();
    from_backup_forget(b);
    unpack_free(&b->unpacked);
    mem_free(b);
}

/* A server with other values would not start, or would not find its tables. */
static void from_backup_name_settings(struct run *r, const struct backup_manifest *m)
{
    static const char *const defaults[] = {"lower_case_table_names=0", "innodb_page_size=16384",
                                           "innodb_data_file_path=ibdata1:12M:autoextend",
                                           "aria_block_size=8192", "default_time_zone=SYSTEM"};
    LOCAL_STR(all) = mem_str(m->settings);
    for (char *rest = all, *line; (line = strsep(&rest, "\n"));) {
        for (size_t i = 0; i < sizeof defaults / sizeof *defaults; i++) {
            if (!strncmp(line, defaults[i], strcspn(defaults[i], "=") + 1) &&
                strcmp(line, defaults[i]) != 0) {
                run_say(r, "The server's configuration must contain: %s", line);
            }
        }
    }
}

void restore_into(struct run *r, const struct restore_options *o)
{
    struct restore_target t = {.fd = 0};
    struct backup_restore *b = from_backup_begin(r, o);
    double began = clock_seconds();
    json_str(&r->json, "directory", o->into);
    if (run_ok(r) && target_open(r, &t, o->into, o->server_user) &&
        from_backup_run(b, &t.scratch) && !r->options.dry_run) {
        snprintf(b->x.server->name, sizeof b->x.server->name, "the restored server");
        struct attempt attempt = run_attempt(r);
        events_disable_on_replica(r, b->x.server); /* a backup of the source has them enabled */
        run_recover(r, attempt, "start the server with event_scheduler = OFF");
        server_accounts_restore(r, b->x.server, o->server_id);
        if (b->x.server->conn) {
            run_recover(r, attempt, "run holdfast source repair when the server is a replica");
        }
        if (!o->is_replacement) {
            restore_warn_of_leftovers(&b->x);
        }
        if (unpack_keep(r, &b->unpacked) && target_complete(r, &t) && !o->is_replacement) {
            from_backup_name_settings(r, &b->unpacked.manifest);
            run_done(
                r,
                "%s was restored to the recovery target in %.1f s. Start a server on it, with a new server_id and without old binlog files.",
                o->into, clock_seconds() - began);
            if (b->planned.dialect.has_gtid_domains) { /* only binlog files can store that state */
                LOCAL_BUF(state, RUN_TEXT_MAX);
                gtid_set_print_position(b->x.point.gtids, &state);
                /* A literal, because with @@gtid_slave_pos the statement never returns. */
                run_say(
                    r,
                    "If it is to be a source, run there before any write: SET GLOBAL gtid_binlog_state = '%s'",
                    buf_cstr(&state));
            }
        }
    }
    from_backup_end(b);
    target_close(r, &t);
}

/* The session has no EXECUTE of its own, but it may have been granted to PUBLIC. */
static bool from_backup_drop_routines(struct run *r, struct server *s)
{
    return !s->dialect.catalog_calls_functions || server_ask(r, s, "DELETE FROM mysql.proc");
}

bool restore_scratch(struct run *r, const struct restore_options *o,
                     bool (*visit)(struct run *r, struct server *restored, void *arg), void *arg)
{
    const char *parent = o->scratch_dir ? o->scratch_dir : scratch_default_parent();
    struct backup_restore *b = from_backup_begin(r, o);
    struct owner owner;
    LOCAL_SCRATCH(scratch);
    if (program_choose_owner(r, o->server_user, parent, &owner) &&
        scratch_make(r, &scratch, parent, owner) && from_backup_run(b, &scratch) &&
        !r->options.dry_run && from_backup_drop_routines(r, b->x.server)) {
        visit(r, b->x.server, arg);
    }
    from_backup_end(b);
    return run_ok(r);
}
