/* create.c: `holdfast backup create`.
 *
 * Happy path:
 * - Get a lease from the cluster, which also keeps the binlog from the server's position on.
 * - Check that the server is an exact copy of the source, and that it could be restored.
 * - Let the vendor's tool copy it into the archive, and learn the position of that copy.
 * - Repeat the checks, because the copy may have taken hours.
 * - Wait until the archive holds that position, write the manifest, and tell the cluster.
 *
 * Failure modes: without a manifest there is no backup. A node deletes the parts when the command
 * reports its failure, or when the lease expires. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/backup_sessions.h"
#include "tools/server/checks/inspect.h"

#include <inttypes.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

constexpr int CATALOG_S = 600; /* for a query over all tables */

/* Without an account, MariaDB's default for the server's own user is tried first: the backup tool
 * runs as that user, and so cannot authenticate as root through the socket. */
static bool create_log_in(struct creation *c)
{
    static char own_name[64];
    struct run *r = c->r;
    if (r->options.user || r->options.password_file) {
        server_prepare_login_without_node(r, (struct server_list){nullptr, 0});
    } else if (c->local.dialect.has_mariadb_backup) {
        const struct passwd *user = getpwuid(c->local.user.uid);
        struct attempt attempt = run_attempt(r);
        snprintf(own_name, sizeof own_name, "%s", user ? user->pw_name : "mysql");
        r->options.user = own_name;
        AS_OWNER(c->local.user);
        if (local_server_open(r, &c->local, &c->server)) {
            return true;
        }
        run_recover(r, attempt, nullptr);
        r->options.user = nullptr;
    }
    if (run_ok(r) && !local_server_open(r, &c->local, &c->server)) {
        run_explain(
            r,
            "The command runs on the machine of the server. --server-config names its configuration, and --db-user an account.");
    }
    return run_ok(r);
}

static bool create_open_server(struct creation *c)
{
    struct run *r = c->r;
    if (local_server_find(r, &c->options->server, &c->local)) {
        AS_OWNER(c->local.user);
        local_server_read(r, &c->local, true);
    }
    return run_ok(r) && create_log_in(c) &&
           (local_server_is(r, &c->local, &c->server) ||
            run_fail(r, ERROR_wrong_data_directory,
                     "the server at %s does not use the data directory %s", c->server.name,
                     c->local.dir));
}

/* Returns the transactions of the cluster that the server has now. */
static struct gtid_set *create_present_position(struct creation *c)
{
    const struct server *s = &c->server;
    struct gtid_set *has = gtid_set_copy(s->applied && !c->manifest.is_of_source ? s->applied
                                                                                 : s->has);
    if (s->dialect.has_gtid_sets) {
        (void)gtid_set_intersect(has, c->r->held);
    }
    return has;
}

static void create_check_replica(struct creation *c)
{
    bool is_copied = c->manifest.started;
    if (run_ok(c->r) && !c->manifest.is_of_source) {
        inspect_check_copyable(c->r, &c->server, is_copied ? AFTER_BACKUP : FOR_BACKUP);
    }
}

static bool create_check_server(struct creation *c, bool is_copied)
{
    struct run *r = c->r;
    struct server *s = &c->server;
    server_look(r, s);
    run_read_cluster(r);
    if (run_ok(r) && server_is_source(r, s) != c->manifest.is_of_source) {
        return run_fail(r, ERROR_role_changed, "the server's role changed during the backup");
    }
    if (!is_copied) {
        run_check_no_change(r);
    }
    create_require(c, create_check_replica);
    s->extra_time += CATALOG_S;
    restorable_check(c);
    c->size =
        strtoull(server_value(r, s, "SELECT SUM(Bytes) FROM (%s) t", s->dialect.tablespaces_query),
                 nullptr, 10);
    s->extra_time -= CATALOG_S;
    return run_ok(r);
}

static bool create_describe_server(struct creation *c)
{
    struct backup_manifest *m = &c->manifest;
    snprintf(m->server_version, sizeof m->server_version, "%s",
             server_value(c->r, &c->server, "SELECT VERSION()"));
    m->server_id = c->server.server_id;
    m->method = c->server.dialect.has_mariadb_backup ? BACKUP_MARIADB
                : c->options->command                ? BACKUP_XTRABACKUP
                                                     : BACKUP_CLONE;
    return create_read_settings(c);
}

/* The checks have shown that errant GTIDs are harmless. The archive will never have them. */
static void create_remove_errant(struct creation *c)
{
    if (c->server.dialect.has_gtid_sets) {
        LOCAL_GTIDS(errant) = inspect_errant(c->r, &c->server);
        (void)gtid_set_subtract(c->manifest.gtids, errant);
    }
}

static bool create_publish(struct creation *c)
{
    struct run *r = c->r;
    struct archive *archive = nullptr;
    struct errmsg em;
    backup_records_await_archive(r, c->manifest.id, c->manifest.gtids);
    run_sql(r, "SHOW ARCHIVE");
    c->manifest.era = strtoull(rows_text(&r->rows, 0, ARCHIVE_Next_file), nullptr, 10);
    if (run_ok(r) && (archive_open(&c->place.access, c->place.cluster, &archive, &em) ||
                      backup_put_manifest(archive, &c->manifest, &em))) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
    }
    archive_close(archive);
    return run_ok(r) && backup_records_finish(r, &c->manifest);
}

static void create_check_method(struct creation *c)
{
    if (private_server_check_settings(c->r, &c->manifest)) {
        (void)(c->manifest.method == BACKUP_CLONE ? create_check_clone(c) : create_check_tool(c));
    }
}

static bool create_check_all(struct creation *c)
{
    if (create_describe_server(c) && create_check_server(c, false)) {
        create_require(c, create_check_method);
    }
    return run_ok(c->r);
}

static bool create_backup(struct creation *c)
{
    struct run *r = c->r;
    struct backup_manifest *m = &c->manifest;
    if (!backup_records_find_place(r, &c->options->access, nullptr, &c->place) ||
        !create_check_all(c)) {
        return false;
    }
    if (!units_parse_size(run_setting(r, "backup_rate"), &c->rate)) {
        return run_fail_version(r, "backup_rate");
    }
    run_say(r, "Back up server %" PRIu32 " (about %s) with %s.", m->server_id,
            units_size_text(c->size).text, backup_method_name(m->method));
    if (m->excluded[0]) {
        run_say(r, "These tables are excluded, and will be restored empty: %s", m->excluded);
    }
    if (r->options.dry_run) {
        return true;
    }
    m->started = (uint64_t)time(nullptr);
    m->gtids = gtid_set_new(c->server.dialect.flavour);
    (void)(m->method == BACKUP_CLONE ? create_with_clone(c) : create_with_tool(c));
    progress_clear();
    m->restored_size = m->stream.size;
    if (!run_ok(r) || !create_check_server(c, true)) {
        return false;
    }
    create_remove_errant(c);
    return create_publish(c);
}

static void create_report(struct creation *c)
{
    struct run *r = c->r;
    const struct backup_manifest *m = &c->manifest;
    LOCAL_BUF(gtids, RUN_TEXT_MAX);
    if (m->gtids) {
        gtid_set_print(m->gtids, &gtids);
    }
    json_str(&r->json, "id", m->gtids ? m->id : nullptr);
    json_str(&r->json, "method", m->id[0] ? backup_method_name(m->method) : nullptr);
    json_str(&r->json, "gtids", m->gtids ? buf_cstr(&gtids) : nullptr);
    json_u64(&r->json, "size", m->stream.size);
    json_u64(&r->json, "stored", m->stream.stored);
    if (m->gtids) {
        run_done(r, "Backup %s is complete: %s, %s in the archive, at %.300s.", m->id,
                 units_size_text(m->stream.size).text, units_size_text(m->stream.stored).text,
                 buf_cstr(&gtids));
    } else if (!m->id[0]) {
        run_done(r, "No backup of this server is due.");
    }
}

/* After an upgrade or a change of settings, the newest backup may not replay the new binlog
 * correctly. Only its own server judges the settings, because servers need not be configured alike.
 */
static bool create_is_outdated(struct creation *c)
{
    struct run *r = c->r;
    struct attempt attempt = run_attempt(r);
    struct archive *archive = nullptr;
    struct backup_id *ids = nullptr;
    struct errmsg em;
    size_t n = 0;
    LOCAL_MANIFEST(newest);
    bool has_backup = backup_records_find_place(r, &c->options->access, nullptr, &c->place) &&
                      create_describe_server(c) &&
                      !archive_open(&c->place.access, c->place.cluster, &archive, &em) &&
                      !backup_list(archive, &ids, &n, &em) &&
                      (n = backup_records_keep_recorded(r, ids, n)) &&
                      !backup_get_manifest(archive, ids[n - 1].text, &newest, &em);
    bool is_own = newest.server_id == c->server.server_id;
    struct dialect then = dialect_of_greeting(newest.server_version);
    archive_close(archive);
    mem_free(ids);
    run_recover(r, attempt, nullptr); /* a backup that is due reports the same error */
    return has_backup && (dialect_is_older_series(&then, &c->server.dialect) ||
                          (is_own && (!dialect_is_same_series(&then, &c->server.dialect) ||
                                      strcmp(newest.settings, c->manifest.settings) != 0)));
}

/* Returns true in the middle of an upgrade, when this server's backup would not count. A node
 * reports the version of its source. */
static bool create_is_behind_source(struct creation *c)
{
    run_sql(c->r, "SELECT VERSION()");
    struct dialect source = dialect_of_greeting(rows_single(&c->r->rows));
    return run_ok(c->r) && dialect_is_older_series(&c->server.dialect, &source);
}

/* Sets c->manifest.id, unless no backup is due. */
static bool create_begin(struct creation *c)
{
    struct run *r = c->r;
    struct server *s = &c->server;
    if (!backup_sessions_claim(r, s)) {
        if (!run_ok(r)) {
            backup_records_fail(r, s->server_id, "");
        }
        return c->options->if_due
                   ? run_ok(r)
                   : run_fail(r, ERROR_already_running, "another backup of this server is running");
    }
    backup_sessions_await_end(r, s); /* a CLONE that a killed command has left */
    if (!run_read_status_and_gtids(r)) {
        return false;
    }
    if (create_is_behind_source(c)) {
        if (c->options->if_due) {
            return true; /* otherwise every run of the timer would make another backup */
        }
        report_warn("this server is older than the source, so its backup will not count as usable");
    }
    c->manifest.is_of_source = server_is_source(r, s);
    LOCAL_GTIDS(has) = create_present_position(c);
    run_hold_signals();
    signal(SIGTSTP, SIG_IGN); /* Ctrl-Z would leave the locks of the tool unsupervised */
    return backup_records_start(r, s->server_id, has, c->options->if_due,
                                c->options->if_due && create_is_outdated(c), c->manifest.id);
}

void backup_create(struct run *r, const struct create_options *options)
{
    struct creation *c = MEM_NEW(struct creation, .r = r, .options = options);
    if (run_connect(r) && run_read_cluster(r) && !create_open_server(c) && options->if_due) {
        backup_records_fail(r, c->local.server_id, ""); /* nobody reads the output of a timer */
    }
    if (run_ok(r) && create_begin(c) && c->manifest.id[0] && !create_backup(c) &&
        !r->options.dry_run) {
        backup_records_fail(r, c->server.server_id, c->manifest.id);
    }
    if (run_ok(r)) {
        create_report(c);
    }
    server_close(&c->server);
    backup_manifest_free(&c->manifest);
    mem_free(c);
}

void backup_find_obstacles(struct run *r, const struct create_options *options,
                           struct buf *obstacles)
{
    struct creation *c = MEM_NEW(struct creation, .r = r, .options = options,
                                 .obstacles = obstacles);
    struct attempt attempt = run_attempt(r);
    if (run_read_cluster(r) && create_open_server(c)) {
        c->manifest.is_of_source = server_is_source(r, &c->server);
        create_check_all(c);
    }
    if (run_ok(r) && c->manifest.is_of_source &&
        strcmp(run_setting(r, "backup_from_source"), "on") != 0) {
        run_say(
            r, "This server is the source, so it is backed up only after it has become a replica.");
    }
    if (attempt.began_ok && !run_ok(r)) {
        buf_printf(obstacles, "\n%s", r->failure.text);
        run_recover(r, attempt, nullptr);
    }
    server_close(&c->server);
    backup_manifest_free(&c->manifest);
    mem_free(c);
}
