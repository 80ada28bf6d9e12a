/* spare.c: may this server be restored, and which transactions does its backup have?
 *
 * The proof of a restore is a comparison of GTIDs. A server counts a GTID as applied even if it
 * skipped the transaction, because of a filter, an error that it skips, or its own server_id. So
 * all of these are refused. point.c looks for the server_id in what is still to come, and channel.c
 * for MySQL's filters, which only a channel shows. */
#include "tools/backup/restore/restore_impl.h"

#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_UUID_OF_SOURCE \
    "%s has the server_uuid of a source, so its own writes could not be distinguished from that source's.\n" \
    "If it is a copy, start it without the file auto.cnf"
/* clang-format on */

bool spare_check_unknown(struct restore *x)
{
    struct run *r = x->r;
    const struct server *s = x->server;
    const struct known_server *same = nullptr;
    for (const struct known_server *k = r->servers; k < r->servers + known_servers_count(r); k++) {
        if (k->address[0] && (k->server_id == s->server_id || !strcmp(k->address, s->name) ||
                              (s->uuid[0] && !strcmp(k->uuid, s->uuid)))) {
            same = k;
        }
    }
    if (server_is_source(r, s) || !strcmp(s->name, run_status(r, STATUS_source)) ||
        (same && known_server_is_source(r, same))) {
        run_fail(
            r, ERROR_is_source,
            "%s is the source, or has its identity. A restore needs a spare server.\n" IF_A_COPY,
            s->name);
    } else if (same) {
        run_fail(
            r, ERROR_server_in_use,
            "%s is the cluster's %s %s, or has its identity. A restore needs a spare server.\n" IF_A_COPY
            ".\nTo make the cluster forget that server: holdfast replica remove %s",
            s->name, same->candidate ? "candidate" : "known server", same->address, same->address);
    } else if (missing_rows_is_marked(r, s)) {
        run_fail(r, ERROR_may_lack_tables,
                 "%s cannot be restored to: " KNOWN_SERVER_FILTERED
                 ".\nIf it has since been loaded from a complete backup, give it another server_id",
                 s->name);
    }
    return run_ok(r);
}

static void spare_check_unused(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    if (s->channels > 1) {
        run_fail(
            r, ERROR_several_channels,
            "%s has %zu replication channels. If it is a spare server, run there: STOP %s; RESET %s ALL",
            s->name, s->channels, s->dialect.replica, s->dialect.replica);
    } else if (!x->has_channel && (s->receives || s->applies)) {
        run_fail(
            r, ERROR_is_replica,
            "%s is replicating from %s. If it is a spare server, run STOP %s there immediately",
            s->name, s->source, s->dialect.replica);
    } else if (server_has_readers(r, s)) {
        run_fail(r, ERROR_has_replicas,
                 "%s has replicas, or readers of its binlog. A restore needs a spare server",
                 s->name);
    }
}

bool spare_check(struct restore *x)
{
    spare_check_unused(x);
    if (own_id_find_gap(x->r, x->server) == OWN_ID_MAY_HAVE_SKIPPED) {
        run_fail(x->r, ERROR_may_have_skipped_own,
                 "%s cannot be restored to: it " OWN_ID_MAY_HAVE_SKIPPED_TEXT
                 ".\nLoad the backup again, and give it a server_id that no source has had",
                 x->server->name);
    }
    server_check_skips_nothing(x->r, x->server, true);
    return run_ok(x->r);
}

/* The position of a MariaDB backup is gtid_slave_pos, and nothing else. If the server's binlog has
 * a later GTID of one of the cluster's sources, only a person knows what that means.
 *
 * Example: gtid_slave_pos is empty, and the binlog ends with 0-2-90. That is a copy of the data
 * directory of db2. Or it is a dump without a position that was loaded under db2's server_id, or
 * the binlog is left from an earlier restore. */
static void spare_check_mariadb_position(struct restore *x)
{
    const struct server *s = x->server;
    struct gtid logged, other;
    LOCAL_GTIDS(position) = gtid_set_copy(s->applied);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    bool is_beyond = false;
    for (size_t at = 0; gtid_set_next(s->has, &at, &logged, nullptr);) {
        if (gtid_set_last(x->r->held, logged.domain, logged.server, &other) &&
            (!gtid_set_newest(position, logged.domain, &other) || other.gno < logged.gno)) {
            (void)gtid_set_add(position, &logged);
            is_beyond = true;
        }
    }
    if (is_beyond) {
        gtid_set_print_position(position, &text);
        run_fail(
            x->r, ERROR_position_unknown,
            "the position of the backup on %s is unclear: its binlog has GTIDs of the cluster beyond its gtid_slave_pos.\n"
            "If it was loaded from a dump, run there: RESET MASTER\n"
            "If it is a copy of a source's data directory: SET GLOBAL gtid_strict_mode = OFF; SET GLOBAL gtid_slave_pos = '%s'",
            s->name, buf_cstr(&text));
    }
}

bool spare_read_backup(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    gtid_set_free(x->backup);
    x->backup = gtid_set_copy(s->applied ? s->applied : s->has);
    if (s->applied) {
        spare_check_mariadb_position(x);
    }
    gtid_set_print(r->held, &text);
    if (s->uuid[0] && strstr(buf_cstr(&text), s->uuid)) {
        return run_fail(r, ERROR_same_server_uuid, MSG_UUID_OF_SOURCE, s->name);
    }
    LOCAL_GTIDS(related) = gtid_set_copy(x->backup);
    (void)gtid_set_keep_related(related, r->held);
    if (gtid_set_is_empty(related) &&
        server_value(r, s,
                     "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA" IS_USER_SCHEMA
                     " LIMIT 1")[0]) {
        run_fail(
            r, ERROR_position_unknown,
            "%s has tables, but no GTID from this binlog, so the position of its backup is unknown.\nSet it there: SET GLOBAL %s = '...'",
            s->name, s->applied ? "gtid_slave_pos" : "gtid_purged");
    }
    return run_ok(r);
}
