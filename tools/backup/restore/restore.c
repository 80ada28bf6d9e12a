/* restore.c: `holdfast restore`: rolls a base backup forward to a point in the cluster's log.
 *
 * Happy path:
 * - Check that the server is a spare one, and ask what its backup has (spare.c).
 * - Read the log from there to the recovery target (point.c). That turns a time into GTIDs, and
 *   proves that the log is complete before anything is changed.
 * - Let the server replicate with an account that the nodes limit to the recovery target
 *   (channel.c), and
 * with relaxed syncing (tuning.c). Then revert all of that.
 * - Ask the server again, and compare its GTIDs with those of the recovery target.
 *
 * Failure modes: after an error or a signal the server keeps what it has applied, which is a prefix
 * of the log, and everything else is reverted. After SIGKILL the next run reverts it. In both
 * cases a new run continues, because the server is then simply a newer backup. */
#include "tools/backup/restore/restore_impl.h"

#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/consent.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_PREPARED_XA \
    "%zu XA transactions were prepared but not yet committed at the recovery target. They hold their locks on %s.\n" \
    "XA RECOVER lists them; end each with XA COMMIT or XA ROLLBACK"
/* clang-format on */

constexpr int IDLE_MAX_S = 2147483; /* the highest wait_timeout that all servers accept */

static bool restore_check_options(struct run *r, const struct restore_options *o)
{
    int points = !!o->until + !!o->until_gtid + !!o->before_gtid;
    if (points > 1 || (!points && !o->from.url)) {
        run_fail_usage(r, "restore: give one of --until, --until-gtid and --before-gtid");
    } else if (!o->from.url && (o->cluster || o->era || o->from.credentials_file ||
                                o->from.ca_file || o->from.key_file)) {
        run_fail_usage(r, "restore: archive options require --from URL");
    } else if (o->backup || o->scratch_dir || o->server_user || o->server_program ||
               o->server_config) {
        run_fail_usage(r, "restore: private server options require --into or --table");
    }
    return run_ok(r);
}

/* The copy of a replica still knows its source, and would pass the point at its next start. */
static bool restore_remove_old_channel(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    if (!s->channels) {
        return run_ok(r);
    }
    if (!consent_continue(
            r,
            "%s has a stopped replication channel to %s, which would take it past the recovery target. The restore removes that channel, with its relay log",
            s->name, s->source)) {
        return false;
    }
    return server_change(r, s, "RESET %s ALL", s->dialect.replica) && server_look(r, s);
}

/* Returns the GTIDs that the server has although they are neither in the backup nor before the
 * point. `logged`: MariaDB's binlog state before the restore. */
static struct gtid_set *restore_surplus(const struct restore *x, const struct gtid_set *logged)
{
    const struct server *s = x->server;
    struct gtid_set *surplus = gtid_set_copy(s->applied ? s->applied : s->has);
    struct gtid gtid;
    if (s->applied) { /* a MariaDB position does not show what clients have written */
        (void)gtid_set_keep_related(surplus, x->point.gtids);
        for (size_t at = 0; gtid_set_next(s->has, &at, &gtid, nullptr);) {
            if (gtid.server == s->server_id && !gtid_set_contains(logged, &gtid)) {
                (void)gtid_set_add(surplus, &gtid);
            }
        }
    }
    (void)gtid_set_subtract(surplus, x->point.gtids);
    (void)gtid_set_subtract(surplus, x->backup);
    return surplus;
}

bool restore_prove(struct restore *x, const struct gtid_set *logged)
{
    struct run *r = x->r;
    struct server *s = x->server;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (!server_look(r, s)) {
        return false;
    }
    const struct gtid_set *has = s->applied ? s->applied : s->has;
    if (s->channels || channel_count_missing(x, has)) {
        gtid_set_print(has, &text);
        return run_fail(r, ERROR_target_not_reached,
                        "%s is not at the recovery target: its GTIDs are '%s'%s", s->name,
                        buf_cstr(&text), s->channels ? ", and it has a replication channel" : "");
    }
    LOCAL_GTIDS(surplus) = restore_surplus(x, logged);
    gtid_set_print(surplus, &text);
    return gtid_set_is_empty(surplus) ||
           run_fail(
               r, ERROR_errant_transactions,
               "%s reached the recovery target, but another client wrote to it during the restore: %s.\nKeep clients away from it, and load the backup again",
               s->name, buf_cstr(&text));
}

/* These wait for a decision that only a person can make. */
void restore_warn_of_leftovers(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    struct attempt attempt = run_attempt(r);
    if (!server_ask(r, s, "XA RECOVER")) {
        run_recover(r, attempt, "cannot check for prepared XA transactions");
        json_str(&r->json, "prepared_xa", nullptr);
    } else {
        json_u64(&r->json, "prepared_xa", r->rows.nrows);
    }
    if (r->rows.nrows) {
        report_warn(MSG_PREPARED_XA, r->rows.nrows, s->name);
    }
    if (server_value(
            r, s,
            "SELECT 1 FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND @@GLOBAL.event_scheduler = 'ON' LIMIT 1")
            [0]) {
        report_warn(
            "the event scheduler is running on %s, and may modify data. To stop it: SET GLOBAL event_scheduler = OFF",
            s->name);
    }
    if (server_value(
            r, s,
            "SELECT 1 FROM information_schema.EVENTS WHERE STATUS LIKE '%%SIDE_DISABLED' LIMIT 1")
            [0]) {
        report_warn(
            "scheduled events are disabled on %s. If it is to become a source, find them in information_schema.EVENTS, and run ALTER EVENT ... ENABLE",
            s->name);
    }
    run_recover(r, attempt, "cannot check for scheduled events");
}

static void restore_apply(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    LOCAL_GTIDS(logged) = gtid_set_copy(s->has);
    double began = clock_seconds();
    restore_remove_old_channel(x);
    if (x->point.lacking) {
        channel_run(x);
        channel_close(x);
    }
    if (restore_prove(x, logged)) {
        restore_warn_of_leftovers(x);
        run_done(
            r,
            "%s is at the recovery target: it has every transaction up to it, and none after it. %" PRIu64
            " were applied in %.1f s.",
            s->name, x->point.lacking, clock_seconds() - began);
    }
}

/* The connection is idle while the log is read. */
static bool restore_open_server(struct restore *x)
{
    return server_open(x->r, x->server, x->options->address) &&
           server_ask(x->r, x->server, "SET SESSION wait_timeout = %d", IDLE_MAX_S);
}

/* --from needs no cluster. But if one answers, its servers are refused as without --from. */
static bool restore_ask_any_cluster(struct restore *x)
{
    struct run *r = x->r;
    struct gtid_set *archived = r->held;
    if (!run_ok(r) || node_open(r->node)) {
        return run_ok(r);
    }
    r->held = nullptr;
    struct attempt attempt = run_attempt(r);
    if (run_read_cluster(r)) {
        spare_check_unknown(x);
    } else {
        run_recover(r, attempt, "the cluster did not report its known servers");
    }
    gtid_set_free(r->held);
    r->held = archived;
    node_close(r->node);
    return run_ok(r);
}

/* Connects to the server, and to the cluster or the archive. */
static bool restore_open(struct restore *x)
{
    struct run *r = x->r;
    struct server_list named = {&x->options->address, 1};
    if (x->options->from.url) {
        r->asked_servers = true; /* if no cluster answers, no server is known */
        return server_prepare_login_without_node(r, named) && from_archive_open(x) &&
               restore_open_server(x) && from_archive_check_server(x) && restore_ask_any_cluster(x);
    }
    return server_prepare_login(r, named) && run_read_cluster(r) && restore_open_server(x) &&
           spare_check_unknown(x);
}

void restore_server(struct run *r, const struct restore_options *options)
{
    LOCAL_SERVER(server);
    struct restore x = {.r = r, .options = options, .server = &server};
    if (restore_check_options(r, options) && restore_open(&x)) {
        snprintf(x.backup_name, sizeof x.backup_name, "the backup on %s", server.name);
        run_hold_signals();
        if (server_claim(r, x.server, false) && channel_close_leftover(&x) && spare_check(&x) &&
            spare_read_backup(&x) && (!x.from || from_archive_serve(&x)) && point_find(&x)) {
            point_show(&x);
            if (!r->options.dry_run) {
                restore_apply(&x);
            }
        }
    }
    from_archive_close(&x);
    gtid_set_free(x.backup);
    gtid_set_free(x.point.gtids);
}
