/* point.c: finds the recovery target of a restore, by reading the log from the backup on.
 *
 * Happy path: the node names the file in which the backup ends, and the GTIDs before it. Each
 * transaction is added to them, until the recovery target is reached. For a time, that is before
 * the first transaction of a later second. So the result is always a prefix of the log, in all
 * domains.
 *
 * Reading is much faster than applying, and it finds what would stop or spoil the restore: a gap, a
 * damaged file, an incident, the server's own server_id.
 *
 * Failure modes with a target time:
 * - No later transaction follows. Then the log is complete only if commits wait for the cluster.
 * - No earlier transaction comes before. Then the backup may be newer than that time.
 * - Timestamps are out of order: MariaDB and MySQL 5.7 log when a statement began, and a client can
 *   set that time. It is normal for a few transactions after the recovery target to have earlier
 *   timestamps; they are reported. If most of them do, the target's own timestamp is wrong, and the
 *   restore is refused. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/procedure/consent.h"
#include "tools/rows/log/find.h"
#include "tools/rows/log/names.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* clang-format off */
#define MSG_BINLOG_GAP \
    "the binlog has a gap: %s is an incident, at which the source did not log some changes, or a transaction without a GTID.\n" \
    "Restore to a target before the gap, or load a backup taken after it"
#define MSG_SLAVE_POS_MAY_BE_STALE \
    "the gtid_slave_pos of %s may be stale: %.*s is exactly where the source changed, and every later physical backup of the new source has that value.\n" \
    "The true position is in the backup's file mariadb_backup_binlog_info or xtrabackup_binlog_info; set it with SET GLOBAL gtid_slave_pos"
#define MSG_TIMES_OUT_OF_ORDER \
    "the timestamps in the binlog are out of order: %s has %s UTC, but %u of the next %u transactions are not later than --until.\n" \
    "Find the recovery target with holdfast log find, and give it with --before-gtid or --until-gtid"
#define MSG_EARLIER_TIMES_LEFT_OUT \
    "%u transactions after %s are not later than --until, and are not restored. They were committed after it, but the source logs when a statement began"
/* clang-format on */

constexpr int LOOK_AHEAD = 1000; /* transactions */
constexpr int GTIDS_SHOWN = 500; /* bytes */

struct walk {
    struct restore *x;
    struct log_decoder *decoder;
    struct gtid named; /* FLAVOUR_NONE: the point is a time, or the end of the log */
    bool is_reached;
    bool follows_change; /* the first transaction after the backup is the first of a new source */
    /* An incident, or a transaction without a GTID; "": none. It does not matter if the backup has
     * a later transaction. */
    char hole[LOG_NAME_SIZE];
    bool is_current; /* when the walk began, the log had every commit that had returned */
};

/* ---- where to begin ---- */

static bool walk_read_named(struct walk *w)
{
    struct run *r = w->x->r;
    const struct restore_options *o = w->x->options;
    const char *text = o->until_gtid ? o->until_gtid : o->before_gtid;
    struct errmsg em;
    if (text && gtid_parse(&w->named, w->x->server->dialect.flavour, text, &em)) {
        return run_fail_usage(r, "--%s-gtid: %s", o->until_gtid ? "until" : "before", em.text);
    }
    return !text || gtid_set_contains(r->held, &w->named) ||
           run_fail(r, ERROR_unknown_transaction, "the binlog has no transaction %s", text);
}

/* Call it when reading has stopped before the point. If a binlog file is lost, names it in the
 * error. With --from there is no error yet, because the temporary node has only the files before
 * the gap. */
static void walk_report_gap(struct restore *x)
{
    char text[2 * LOG_NAME_SIZE];
    snprintf(
        text, sizeof text,
        "binlog has a gap: %s is lost. Restore to a target before the gap, or load a backup taken after it",
        x->gap);
    if (x->gap[0] && run_ok(x->r)) {
        run_fail(x->r, ERROR_binlog_gap, "the %s", text);
    } else if (x->gap[0]) {
        run_explain(x->r, "The %s", text);
    }
}

static bool walk_open(struct walk *w)
{
    struct restore *x = w->x;
    struct run *r = x->r;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_GTIDS(related) = gtid_set_copy(x->backup);
    (void)gtid_set_keep_related(related, r->held);
    gtid_set_print(related, &text);
    if (!run_sql(r, "SHOW BINLOG RESTORE '%s'", buf_cstr(&text))) {
        return false;
    }
    if (!r->rows.nrows) {
        x->needs_other_backup = true;
        return run_fail(
            r, ERROR_backup_too_old,
            "the binlog begins after %s, which has the GTIDs '%.*s': the transactions between them were purged, or have expired.\nLoad a newer backup",
            x->backup_name, GTIDS_SHOWN, buf_cstr(&text));
    }
    struct row_cursor in = {.rows = &r->rows};
    struct log_place place = {.era = row_number(&in, RESTORE_Era), .offset = EVENT_MAGIC_SIZE};
    const char *before = row_text(&in, RESTORE_Gtids_before),
               *lost = row_text(&in, RESTORE_First_lost);
    snprintf(place.file, sizeof place.file, "%s", row_text(&in, RESTORE_Log_name));
    if (lost[0]) {
        snprintf(x->gap, sizeof x->gap, "%s", lost);
    }
    x->point.gtids = gtid_set_new(x->server->dialect.flavour);
    if (gtid_set_parse(x->point.gtids, before, strlen(before), nullptr)) {
        return run_fail_version(r, column_name(RESTORE_Gtids_before));
    }
    w->decoder = log_decoder_open(r, &(struct log_start){.place = &place}, false);
    if (!w->decoder) {
        walk_report_gap(x);
    }
    return run_ok(r);
}

/* ---- transactions ---- */

/* Call it before the transaction is added to the point. MariaDB: the backup has everything of a
 * domain up to its position there, if that is in the log at all. It is not if the backup is a copy
 * of a source with commits that were never acknowledged. */
static bool backup_has(struct restore *x, const struct gtid *gtid)
{
    struct gtid position;
    char text[GTID_TEXT_SIZE];
    if (gtid->flavour == FLAVOUR_MYSQL) {
        return gtid_set_contains(x->backup, gtid);
    }
    if (!gtid_set_newest(x->backup, gtid->domain, &position) ||
        gtid_set_contains(x->point.gtids, &position)) {
        return false;
    }
    gtid_text(&position, text, sizeof text);
    x->needs_other_backup = gtid->server == position.server && gtid->gno > position.gno;
    return !x->needs_other_backup ||
           run_fail(
               x->r, ERROR_other_history,
               "%s ends with %s, which is not in the binlog: it has transactions that the cluster never held. Load another backup",
               x->backup_name, text);
}

static void walk_check_complete(struct walk *w)
{
    if (w->hole[0]) {
        run_fail(w->x->r, ERROR_binlog_gap, MSG_BINLOG_GAP, w->hole);
    }
}

/* Call it for the first transaction that the backup lacks, before that is added to the point. */
static void walk_note_successor(struct walk *w, const struct log_txn *txn)
{
    const struct point *p = &w->x->point;
    struct gtid same;
    if (w->x->server->applied && !gtid_set_is_empty(w->x->backup)) {
        w->follows_change =
            p->has_last ? p->last.place.era != txn->place.era && p->last.server_id != txn->server_id
                        : !gtid_set_last(w->x->backup, txn->gtid.domain, txn->gtid.server, &same);
    }
}

/* Returns whether the backup lacks the transaction. */
static bool walk_include(struct walk *w, const struct log_txn *txn)
{
    struct restore *x = w->x;
    struct point *p = &x->point;
    char name[LOG_NAME_SIZE];
    if (!txn->gtid.flavour) {
        log_txn_name(txn, w->hole);
        p->has_last = false;
        return true;
    }
    bool lacks = !backup_has(x, &txn->gtid);
    if (lacks && !p->lacking) {
        walk_note_successor(w, txn);
    }
    if (lacks) {
        walk_check_complete(w);
    }
    w->hole[0] = 0;
    if (gtid_set_add(p->gtids, &txn->gtid)) {
        run_fail(x->r, ERROR_binlog_unreadable, "the binlog has too many GTIDs, or an invalid one");
    } else if (lacks && txn->server_id == x->server->server_id) {
        log_txn_name(txn, name);
        run_fail(
            x->r, ERROR_would_skip_own,
            "%s would skip %s without an error, because that transaction has its own server_id %" PRIu32
            ".\nStart it with a server_id that no source has had",
            x->server->name, name, txn->server_id);
    }
    p->lacking += lacks;
    p->last = *txn;
    p->has_last = true;
    return lacks;
}

static void walk_to_point(struct walk *w)
{
    const struct restore_options *o = w->x->options;
    struct point *p = &w->x->point;
    struct log_item item;
    bool is_named = false, lacks = false;
    while (!w->is_reached && run_ok(w->x->r)) {
        if (!log_decoder_next(w->decoder, &item)) {
            walk_report_gap(w->x);
            return;
        }
        if (item.kind == LOG_BEGIN) {
            is_named = w->named.flavour && gtid_equal(&item.txn->gtid, &w->named);
            if (o->until ? item.txn->time > o->until : is_named && o->before_gtid) {
                p->next = *item.txn;
                p->has_next = w->is_reached = true;
            } else {
                lacks = walk_include(w, item.txn);
            }
        } else if (item.kind == LOG_INCIDENT && lacks) {
            log_txn_name(item.txn, w->hole);
        } else if (item.kind == LOG_QUERY && lacks && o->tables) {
            related_note(&w->x->related, &item);
        } else if (item.kind == LOG_END) {
            w->is_reached = is_named;
            if (!item.txn->has_probe_row) {
                memmove(p->shown + 1, p->shown, (RESTORE_SHOWN - 1) * sizeof *p->shown);
                p->shown[0] = item.txn->place;
                p->n_shown += p->n_shown < RESTORE_SHOWN;
            }
        }
    }
}

/* ---- is that the point? ---- */

/* Are all these transactions empty in the binlog? `replica fill` logs an empty one for a replica's
 * own transaction, maybe months later. A backup of that replica has the GTID, and is not newer for
 * that. */
bool point_are_all_empty(struct run *r, const char *gtids)
{
    LOCAL_STR(word) = mem_str(gtids);
    struct attempt attempt = run_attempt(r);
    struct txn_names *names = txn_names_read(r, &word, 1);
    struct log_decoder *decoder =
        names ? log_decoder_open(r, &(struct log_start){.names = names}, false) : nullptr;
    struct log_item item;
    bool is_named = false, are_empty = false;
    while (decoder && !are_empty && log_decoder_next(decoder, &item)) {
        if (item.kind == LOG_BEGIN) {
            is_named = txn_names_take(names, item.txn);
        } else if (item.kind == LOG_END) {
            are_empty = txn_names_all_found(names);
        } else if (is_named &&
                   !(item.kind == LOG_QUERY && (event_query_is(&item.query, "BEGIN") ||
                                                event_query_is(&item.query, "COMMIT")))) {
            break;
        }
    }
    log_decoder_close(decoder);
    txn_names_free(names);
    return !run_recover(r, attempt, nullptr) && are_empty;
}

static bool point_check_backup(struct restore *x)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_GTIDS(related) = gtid_set_copy(x->backup);
    LOCAL_GTIDS(own) = gtid_set_copy(x->backup);
    (void)gtid_set_keep_related(related, x->r->held);
    LOCAL_GTIDS(imported) = missing_rows_imported(x->r); /* in no file, so never after the point */
    (void)gtid_set_subtract(imported, x->point.gtids);
    (void)gtid_set_subtract(related, imported);
    if (missing_rows_put_imported(x->r, x->server, &text)) {
        report_warn("%s " MISSING_ROWS_IMPORTED
                    " (%s). If the recovery target is after that import, its data will be missing",
                    x->server->name, buf_cstr(&text));
        buf_reset(&text);
    }
    (void)gtid_set_subtract(own, related);
    (void)gtid_set_subtract(related, x->point.gtids);
    if (!gtid_set_is_empty(related)) {
        gtid_set_print(related, &text);
        if (!x->server->dialect.has_gtid_sets || !point_are_all_empty(x->r, buf_cstr(&text))) {
            x->needs_other_backup = true;
            return run_fail(x->r, ERROR_backup_too_new,
                            "%s is newer than the recovery target: it has %.*s. %s", x->backup_name,
                            GTIDS_SHOWN, buf_cstr(&text),
                            gtid_set_subset(x->r->held, x->point.gtids)
                                ? "The binlog ends there, so it has nothing to add to this backup"
                                : "An older backup is required");
        }
        (void)gtid_set_union(own, related);
        buf_reset(&text);
    }
    if (!gtid_set_is_empty(own)) {
        gtid_set_print(own, &text);
        report_warn("%s also has transactions that are not in this binlog, and keeps them: %.*s",
                    x->server->name, GTIDS_SHOWN, buf_cstr(&text));
    }
    return true;
}

/* A promoted MariaDB server keeps its gtid_slave_pos, and so does every later physical backup of
 * it. That position is credible only if the spare server has logged it itself. */
static void point_check_not_stale(struct walk *w)
{
    struct restore *x = w->x;
    struct log_item item;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (!x->server->applied || gtid_set_subset(x->backup, x->server->has)) {
        return;
    }
    struct attempt attempt = run_attempt(x->r);
    if (!x->point.lacking && x->point.has_next) {
        walk_note_successor(w, &x->point.next);
    } else if (!x->point.lacking && log_decoder_next(w->decoder, &item)) {
        walk_note_successor(w, item.txn);
    }
    run_recover(x->r, attempt, nullptr); /* a gap may follow the point */
    if (w->follows_change) {
        gtid_set_print(x->backup, &text);
        consent_fact(x->r, FACT_EXACT_POSITION, "Was the backup really made at this position?",
                     MSG_SLAVE_POS_MAY_BE_STALE, x->server->name, GTIDS_SHOWN, buf_cstr(&text));
    }
}

static void point_check_times_rise(struct walk *w)
{
    struct run *r = w->x->r;
    struct log_item item;
    char name[LOG_NAME_SIZE], time[LOG_TIME_SIZE];
    unsigned seen = 0, earlier = 0;
    struct attempt attempt = run_attempt(r);
    while (seen < LOOK_AHEAD && log_decoder_next(w->decoder, &item)) {
        seen += item.kind == LOG_BEGIN;
        earlier += item.kind == LOG_BEGIN && item.txn->time <= w->x->options->until;
    }
    run_recover(r, attempt, nullptr); /* the restore needs nothing after the point */
    log_txn_name(&w->x->point.next, name);
    log_time_text(w->x->point.next.time, time);
    if (earlier > 1 && earlier > seen / 2) {
        run_fail(r, ERROR_times_out_of_order, MSG_TIMES_OUT_OF_ORDER, name, time, earlier, seen);
    } else if (earlier) {
        report_warn(MSG_EARLIER_TIMES_LEFT_OUT, earlier, name);
    }
}

static void point_check_time(struct walk *w)
{
    const struct point *p = &w->x->point;
    struct run *r = w->x->r;
    char name[LOG_NAME_SIZE], time[LOG_TIME_SIZE];
    bool is_after_backup = w->x->backup_time && w->x->options->until >= w->x->backup_time;
    if (!p->has_last && p->has_next && is_after_backup) {
        point_check_times_rise(w);
    } else if (!p->has_last && p->has_next) {
        log_time_text(p->next.time, time);
        if (point_check_backup(w->x)) {
            run_fail(
                r, ERROR_time_before_binlog,
                "the binlog begins at %s UTC, after --until. Give a later time, or load a backup from that time",
                time);
        }
    } else if (!p->has_last) {
        run_fail(r, ERROR_no_gtids,
                 "the binlog has no transactions, so the age of the backup is unknown");
    } else if (p->has_next) {
        point_check_times_rise(w);
    } else if (!w->is_current) {
        log_txn_name(&p->last, name);
        log_time_text(p->last.time, time);
        run_fail(
            r, ERROR_time_after_binlog,
            "the binlog ends at %s UTC, and the source may have committed more up to --until.\nTo restore everything available: --until-gtid %s",
            time, name);
    }
}

bool point_await_second(struct run *r, uint32_t until)
{
    if (until > time(nullptr)) {
        run_fail_usage(r, "--until is in the future. Times are in UTC, unless an offset follows");
    }
    while (until == time(nullptr)) {
        clock_nap();
    }
    return run_ok(r);
}

/* The second of --until has to be over, and then commits have to be protected. A lag of 0 proves
 * nothing: the source may just have been cut off. */
static void walk_note_if_current(struct walk *w)
{
    struct run *r = w->x->r;
    point_await_second(r, w->x->options->until);
    w->is_current = w->x->from
                        ? w->x->is_current
                        : run_read_status_and_gtids(r) && run_status_is_yes(r, STATUS_protected);
}

bool point_find(struct restore *x)
{
    struct run *r = x->r;
    const struct restore_options *o = x->options;
    struct walk w = {.x = x};
    walk_note_if_current(&w);
    if (run_ok(r) && walk_read_named(&w) && walk_open(&w)) {
        if (w.named.flavour && gtid_set_contains(x->point.gtids, &w.named)) {
            x->needs_other_backup = true;
            run_fail(
                r, ERROR_backup_too_new,
                "%s is newer than the recovery target: it already contains %s. An older backup is required",
                x->backup_name, o->until_gtid ? o->until_gtid : o->before_gtid);
        }
        walk_to_point(&w);
        walk_check_complete(&w);
    }
    if (run_ok(r) && o->until) {
        point_check_time(&w);
    } else if (w.named.flavour && !w.is_reached) { /* MariaDB's numbers have gaps */
        run_fail(r, ERROR_unknown_transaction, "the binlog has no transaction %s",
                 o->until_gtid ? o->until_gtid : o->before_gtid);
    }
    if (run_ok(r) && point_check_backup(x)) {
        point_check_not_stale(&w);
    }
    log_decoder_close(w.decoder);
    return run_ok(r);
}

/* ---- output ---- */

static void point_put_txn(struct json *j, const char *key, const struct log_txn *txn)
{
    char name[LOG_NAME_SIZE], time[LOG_TIME_SIZE + 1];
    if (!txn) {
        json_str(j, key, nullptr);
        return;
    }
    log_txn_name(txn, name);
    log_time_json(txn->time, time);
    json_open(j, key, '{');
    json_str(j, "gtid", name);
    json_str(j, "time", time);
    json_close(j, '}');
}

static void point_print_around(struct restore *x)
{
    const struct point *p = &x->point;
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(x->r);
    find_put_lines(x->r,
                   p->n_shown    ? &p->shown[p->n_shown - 1]
                   : p->has_last ? &p->last.place
                                 : &p->next.place,
                   p->n_shown + RESTORE_SHOWN, &lines);
    run_recover(x->r, attempt, nullptr); /* a gap may follow the point */
    const char *all = buf_cstr(&lines), *after = all;
    for (size_t i = 0; i <= p->n_shown && strchr(after, '\n'); i++) { /* the titles come first */
        after = strchr(after, '\n') + 1;
    }
    buf_printf(&text, "%.*s---- recovery target: %s ----\n%s\n", (int)(after - all), all,
               after[0]    ? "nothing below is restored"
               : x->gap[0] ? "a gap follows"
                           : "the binlog ends here",
               after);
    run_print(x->r, &text);
}

void point_show(struct restore *x)
{
    struct run *r = x->r;
    const struct point *p = &x->point;
    LOCAL_BUF(gtids, RUN_TEXT_MAX);
    gtid_set_print_position(p->gtids, &gtids);
    if (!x->server->is_private) {
        json_str(&r->json, "server", x->server->name);
    }
    json_str(&r->json, "gtids", buf_cstr(&gtids));
    json_u64(&r->json, "transactions", p->lacking);
    point_put_txn(&r->json, "last", p->has_last ? &p->last : nullptr);
    if (!r->options.json && !x->options->is_rehearsal && (p->has_last || p->has_next)) {
        point_print_around(x);
    }
    run_say(r,
            "The recovery target is %s. %s needs %" PRIu64
            " transaction%s from the binlog to reach it.",
            buf_cstr(&gtids), x->server->name, p->lacking, p->lacking == 1 ? "" : "s");
}
