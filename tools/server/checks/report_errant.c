/* report_errant.c: `holdfast check HOST` examines a server, for example an old source that
 * came back. It shows which transactions only this server has, and their events. It says whether
 * the server may rejoin, and prints the command for that. Nothing is changed.
 *
 * Happy path: read its errant transactions (errant.h), and list their events as SHOW
 * BINLOG EVENTS does, EVENTS_LISTED at most.
 *
 * Failure mode: the server refuses the dump, because the account is missing the privilege or the
 * files are purged. Then the events in its last files are listed, and the reason is printed. */
#include "tools/server/checks/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/unacknowledged.h"
#include "tools/common/procedure/advice.h"
#include "tools/common/procedure/node_addresses.h"
#include "tools/server/checks/promotion.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_MAY_BE_DUMP \
    "The errant transactions were made on this server itself. If it was built from a dump, they are the load of that dump, and harmless. If it became the source, the others would not get them."
#define MSG_COMMITS_WAIT \
    "%" PRIu64 " commit%s on %s wait%s for an ACK that will not arrive, and no other server has %s.\n" \
    "Do not disable semi-sync there: the clients would be told that their commits succeeded.\n" \
    "Keep clients away from this server, and kill it with SIGKILL.\n" \
    "If holdfast failover has replaced it, run holdfast gate rewind on its machine before it starts. Otherwise start it again, and run this command once more"
/* clang-format on */

constexpr int FILES_LISTED = 3;    /* without a dump, list the events of this many binlog files */
constexpr int EVENTS_LISTED = 200; /* list at most this many events */
constexpr int INFO_MAX = 120;      /* print at most this many bytes of an event's content */
constexpr int STATEMENTS_MAX = 64 << 10; /* max bytes of SQL statements */
constexpr int SET_MAX = 64 << 20;        /* max bytes of a GTID set */
constexpr int EMPTY_MAX = 20;            /* print empty transactions for at most this many GTIDs */

struct listing {
    struct run *r;
    const struct difference *d;
    unsigned left; /* how many more events may be listed */
    bool errant;   /* the current transaction is errant */
};

/* ---- one event ---- */

static void examine_list_event(struct listing *l, const char *file, const char *pos,
                               const char *type, const char *info, size_t n)
{
    struct json *j = &l->r->json;
    LOCAL_BUF(line, RUN_TEXT_MAX);
    json_open(j, nullptr, '{');
    json_str(j, "file", file);
    json_number(j, "position", pos);
    json_str(j, "type", type);
    json_text(j, "info", info, n);
    json_close(j, '}');
    out_text(&line, "  ", file, "");
    buf_printf(&line, " %10s  %-16s ", pos, type);
    out_plain(&line, info, n < INFO_MAX ? n : INFO_MAX);
    buf_str(&line, "\n");
    run_print(l->r, &line);
    l->left--;
}

/* Is this one of the errant transactions that were found when the command started? Those that a
 * running server has committed since then do not count. (A MariaDB set contains every GTID up to
 * its last sequence number. So exclude what the cluster holds.) */
static bool examine_is_errant(const struct listing *l, const struct gtid *gtid)
{
    return gtid_set_contains(l->d->errant, gtid) && !gtid_set_contains(l->r->held, gtid);
}

/* ---- events from a dump ---- */

static bool examine_take_event(void *arg, const struct own_event *e)
{
    struct listing *l = arg;
    const struct event_header *h = e->header;
    LOCAL_BUF(info, SET_MAX);
    char pos[24];
    event_info(e->format, e->bytes, h->size, &info);
    snprintf(pos, sizeof pos, "%" PRIu32, h->log_pos > h->size ? h->log_pos - h->size : 0);
    examine_list_event(l, e->file, pos, event_type_name(h->type), buf_cstr(&info), info.len);
    return l->left > 0;
}

/* ---- events from the last files ---- */

/* Reads the GTID from a row of SHOW BINLOG EVENTS. False: no transaction begins in this row. */
static bool examine_read_gtid(struct run *r, const struct server *s, const struct result *events,
                              size_t row, struct gtid *gtid)
{
    const char *type = run_cell_in(r, events, row, "Event_type");
    const char *before = s->dialect.gtid_info_prefix;
    const char *at = strstr(run_cell_in(r, events, row, "Info"), before);
    char text[GTID_TEXT_SIZE];
    if (!at || strncasecmp(type, "Gtid", 4) != 0 || strcasecmp(type, "Gtid_list") == 0) {
        return false;
    }
    at += strlen(before);
    snprintf(text, sizeof text, "%.*s", (int)strcspn(at, "' "), at);
    return gtid_parse(gtid, s->dialect.flavour, text, nullptr) == 0;
}

/* Lists the events in one file that belong to errant transactions. */
static void examine_list_file(struct listing *l, const char *file)
{
    LOCAL_RESULT(r);
    struct errmsg em;
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct gtid gtid;
    sql_literal(&sql, "SHOW BINLOG EVENTS IN ", file);
    if (conn_query(l->d->server->conn, buf_cstr(&sql), &r, &em)) {
        run_say(l->r, "  %s cannot be listed: %s", file, em.text);
    }
    l->errant = false;
    for (size_t i = 0; i < r.nrows && l->left; i++) {
        const char *type = run_cell_in(l->r, &r, i, "Event_type"),
                   *info = run_cell_in(l->r, &r, i, "Info");
        bool of_file = !strcasecmp(type, "Rotate") || !strcasecmp(type, "Stop");
        l->errant = examine_read_gtid(l->r, l->d->server, &r, i, &gtid)
                        ? examine_is_errant(l, &gtid)
                        : l->errant && !of_file;
        if (l->errant) {
            examine_list_event(l, file, run_cell_in(l->r, &r, i, "Pos"), type, info, strlen(info));
        }
    }
}

static void examine_list_last_files(struct listing *l)
{
    LOCAL_RESULT(logs);
    struct errmsg em;
    if (conn_query(l->d->server->conn, "SHOW BINARY LOGS", &logs, &em)) {
        run_say(l->r, "  its files cannot be listed: %s", em.text);
    }
    for (size_t i = logs.nrows > FILES_LISTED ? logs.nrows - FILES_LISTED : 0; i < logs.nrows;
         i++) {
        const char *file = result_value(&logs, i, 0, nullptr);
        examine_list_file(l, file ? file : "");
    }
}

static void examine_list_errant(struct listing *l)
{
    struct errmsg em = {""};
    run_say(l->r, "%s", "");
    run_say(l->r, "Their events:");
    if (errant_read(l->r, l->d->server, l->d->errant, l->r->held, ERRANT_READ_S, examine_take_event,
                    l, &em) &&
        l->left == EVENTS_LISTED) {
        if (!l->d->server->conn) { /* a statement that times out ends the connection */
            run_say(l->r, "  they cannot be read: %s", em.text);
            return;
        }
        run_say(l->r,
                "  (they cannot be read one by one: %s; these are the last events in its files:)",
                em.text);
        examine_list_last_files(l);
    }
    if (!l->left) {
        run_say(l->r, "  ... and more");
    } else if (l->left == EVENTS_LISTED) {
        run_say(
            l->r,
            "  none are available: its files were purged, it does not log them, or the account may not read them (REPLICATION SLAVE)");
    }
}

/* ---- the verdict ---- */

/* Does the server have errant transactions with the server_uuid of the source? */
static bool examine_has_source_uuid(struct run *r, const struct difference *d)
{
    LOCAL_GTIDS(of_source) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(related) = gtid_set_copy(d->errant);
    run_sql(r, "SHOW REPLICA STATUS");
    LOCAL_STR(one) = mem_printf("%s:1", run_either(r, &r->rows, "Source_UUID", "Master_UUID"));
    return gtid_set_parse(of_source, one, strlen(one), nullptr) ||
           gtid_set_keep_related(related, of_source) || !gtid_set_is_empty(related);
}

/* Would the nodes refuse this server as a replica? node/replicas/errant.c decides in the same
 * way. A MariaDB replica tells the nodes the position to which it has replicated. Transactions that
 * it logged itself do not count. But a server that is not a replica yet begins at its newest GTID.
 */
static bool examine_is_refused(struct run *r, const struct difference *d)
{
    const struct server *s = d->server;
    struct gtid pair, applied;
    size_t at = 0;
    if (s->dialect.has_gtid_sets) {
        LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), s->has, r->held);
        return cut || examine_has_source_uuid(r, d);
    }
    while (gtid_set_next(d->errant, &at, &pair, nullptr)) {
        /* A replica does not ask for a domain in which only it has written. */
        if (s->channels && s->applied && !gtid_set_newest(s->applied, pair.domain, &applied) &&
            !gtid_set_newest(r->held, pair.domain, &applied)) {
            continue;
        }
        if (!s->applied || !gtid_set_newest(s->applied, pair.domain, &applied) ||
            !gtid_set_contains(r->held, &applied) || (!s->channels && applied.gno < pair.gno)) {
            return true;
        }
    }
    return false;
}

static void examine_say_empty_transactions(struct run *r, const struct difference *d)
{
    LOCAL_BUF(sql, STATEMENTS_MAX);
    errant_put_fill(d->errant, &sql);
    run_say(r, "Alternatively, on this server, run SET sql_log_bin = 0 and undo these changes "
               "manually.");
    run_say(
        r,
        "Then run the following on the source. It creates an empty transaction for each of these GTIDs on all servers:");
    advice_say(r, &sql);
    run_say(r, "Then run holdfast check again.");
}

/* May the errant transactions be the tail of an old source? Others are more likely the load of a
 * dump. */
static bool examine_has_tail(const struct run *r, const struct difference *d)
{
    LOCAL_GTIDS(related) = gtid_set_copy(d->errant);
    struct gtid pair;
    if (d->server->dialect.has_gtid_sets) {
        return gtid_set_keep_related(related, r->held) || !gtid_set_is_empty(related);
    }
    for (size_t at = 0; gtid_set_next(d->errant, &at, &pair, nullptr);) {
        if (changes_that_replaced(run_changes(r), pair.server)) {
            return true;
        }
    }
    return d->diverges;
}

static void examine_say_cannot_rejoin(struct run *r, struct server *s, bool refused)
{
    const char *unacknowledged = unacknowledged_explain(r, s);
    run_say(r, "It cannot rejoin as it is: it has transactions that no other server has, %s.",
            refused ? "so the nodes refuse it"
                    : "so its tables differ. The nodes would serve it anyway, as the source would");
    run_say(
        r, "%s",
        unacknowledged
            ? unacknowledged
            : "Clients may have been told that these committed, and this server may have the only copy.");
    run_say(
        r,
        "Repeat those that you need on the source, and rebuild this server: holdfast replica add %s --replace%s --db-user %s",
        s->name, unacknowledged ? "" : " --accept-data-loss REASON", run_db_user(r));
}

static void examine_say_may_rejoin(const struct run *r, const struct difference *d, bool harmless,
                                   bool needs_rejoin)
{
    const char *user = r->options.user, *via = r->options.via;
    if (!needs_rejoin) {
        run_say(r, "It already replicates from the node %s, so it need not rejoin.",
                d->server->source);
    } else if (d->n_errant || d->doubt[0]) {
        run_say(r, "It can rejoin as a replica; the nodes serve it.");
    } else if (d->n_lacking) {
        run_say(r, "It can rejoin as a replica: it has nothing that the others are missing.");
    } else {
        run_say(
            r,
            "It can rejoin as a replica, or become the source: it has exactly the transactions of the cluster.");
    }
    if (needs_rejoin) {
        run_say(r, "To make it a replica: holdfast replica rejoin %s --db-user %s%s%s",
                d->server->name, user ? user : "root", via ? " --via " : "", via ? via : "");
    }
    if (harmless) {
        return;
    }
    if (d->server->dialect.has_gtid_domains) {
        run_say(r, MSG_MAY_BE_DUMP);
    } else {
        run_say(
            r,
            "The errant transactions were made on this server itself. If it became the source, the others would run them too.");
    }
}

static void examine_say_verdict(struct run *r, const struct difference *d)
{
    struct server *s = d->server;
    bool needs_rejoin = true;
    bool harmless = errant_classify(r, s, d->errant, nullptr, nullptr) == ERRANT_HARMLESS,
         refused = d->n_errant && examine_is_refused(r, d);
    bool may_rejoin = !refused && (harmless || !examine_has_tail(r, d));
    run_say(r, "%s", "");
    if (!may_rejoin) {
        examine_say_cannot_rejoin(r, s, refused);
    } else {
        struct nodes nodes;
        nodes_read(r, s, &nodes);
        needs_rejoin = !s->running || s->semi_sync_on || !nodes_find(&nodes, s->source);
        examine_say_may_rejoin(r, d, harmless, needs_rejoin);
    }
    if (d->n_errant && harmless && s->dialect.has_gtid_sets) {
        run_say(
            r,
            "The errant transactions change no data. This command gives their GTIDs to all servers: holdfast replica fill %s",
            s->name);
    } else if (d->n_errant && harmless) {
        run_say(r, "The errant transactions change no data.");
    } else if (s->dialect.has_gtid_sets && d->n_errant && d->n_errant <= EMPTY_MAX) {
        examine_say_empty_transactions(r, d);
    }
    if (!harmless && !refused && s->channels) {
        run_say(
            r,
            "To keep a replica after an accidental write, revert the changes there, and run: holdfast replica rejoin %s --allow-errant --db-user USER",
            s->name);
    }
    if (d->doubt[0]) {
        run_say(r, "It must not become the source: %s.", d->doubt);
    }
    if (!s->read_only) {
        run_say(
            r,
            s->semi_sync_on
                ? "It is writable, and a commit there would hang. Restart it with read_only = ON and event_scheduler = OFF"
                : "It is writable. Before clients connect to it: SET GLOBAL read_only = ON");
    }
    json_bool(&r->json, "harmless", harmless);
    json_bool(&r->json, "served", !refused);
    json_bool(&r->json, "may_rejoin", may_rejoin);
    json_bool(&r->json, "needs_rejoin", may_rejoin && needs_rejoin);
}

/* Refuses a server on which commits wait for an ACK that nobody sends. These transactions are in
 * its binlog only, and not yet among its GTIDs. If semi-sync were switched off now, their clients
 * would hear that the commits succeeded. */
static void examine_refuse_waiting(struct run *r, struct server *s)
{
    struct semi_sync_counters counters = semi_sync_count(r, s);
    bool one = counters.waiting == 1;
    if (counters.waiting && !counters.clients) {
        run_fail(r, ERROR_commits_wait, MSG_COMMITS_WAIT, counters.waiting, one ? "" : "s", s->name,
                 one ? "s" : "", one ? "it" : "them");
    }
}

void report_errant(struct run *r, char *address)
{
    LOCAL_SERVER(s);
    server_prepare_login(r, (struct server_list){&address, 1});
    server_connect(r, &s, address);
    server_look(r, &s);
    server_identify(r, &s);
    run_read_status_and_gtids(r);
    server_check_flavour(r, &s);
    server_find_plugin(r, &s);
    examine_refuse_waiting(r, &s);
    if (!own_id_prepare(r, &s) || !own_id_check_complete(r, &s)) {
        return;
    }
    LOCAL_DIFFERENCE(d) = difference_of(r, &s);
    promotion_find_doubt(r, &s, d.doubt, sizeof d.doubt);
    difference_say(r, &d);
    difference_put_json(r, &d);
    json_open(&r->json, "events", '[');
    if (!gtid_set_is_empty(d.errant) && run_read_changes(r) && d.n_errant) {
        examine_list_errant(&(struct listing){.r = r, .d = &d, .left = EVENTS_LISTED});
    }
    json_close(&r->json, ']');
    examine_say_verdict(r, &d);
}
