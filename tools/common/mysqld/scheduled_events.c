/* scheduled_events.c: carries the scheduled events over to a new source.
 *
 * The list has an item for each event: "+" for enabled or "-" for disabled, and a checksum of its
 * name. The stored list begins with the source's time at which it was made.
 *
 * The events are enabled one by one, after the new source has begun to accept writes. Clients may
 * therefore change an event meanwhile; see events_alter_among_clients.
 *
 * Failure mode: the list cannot tell whether an event should run. That is so if the event was
 * created or altered after the list was made, if it is a one-time event whose time has passed, if
 * an event in the other state has the same checksum, or if there are more events than
 * SCHEDULED_EVENTS_MAX. Such an event is not enabled, and the check `events` reports it. */
#include "tools/common/mysqld/scheduled_events.h"

#include "protocol/base/mem.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int ITEM_BYTES = 9; /* at most: the sign, seven digits and a comma */
constexpr int RENEW_S = 60;   /* the time of an unchanged list is stored this often */
constexpr int LIST_S = 60;    /* additional seconds for a query that reads all events */
static_assert(SCHEDULED_EVENTS_MAX * ITEM_BYTES + 1024 < SQL_TEXT_MAX, "the list is one statement");

#define EVENT_SUM "CONV(CRC32(CONCAT(EVENT_SCHEMA, '.', EVENT_NAME)), 10, 36)"

#define IS_DUE \
    "EXECUTE_AT IS NOT NULL AND IFNULL(CONVERT_TZ(EXECUTE_AT, TIME_ZONE, @@SESSION.time_zone) <= NOW(), TRUE)"

#define EVENT_CATALOG "information_schema.EVENTS"
#define EVENT_TABLE \
    "(SELECT db AS EVENT_SCHEMA, name AS EVENT_NAME, definer AS DEFINER, status AS STATUS, body AS EVENT_DEFINITION, " \
    "character_set_client AS CHARACTER_SET_CLIENT, collation_connection AS COLLATION_CONNECTION FROM mysql.event) e"

#define MSG_REDEFINED \
    "a client has redefined the event %s.%s on %s during the source change, so it is disabled. Check its text and its definer before you enable it"

/* ---- the list ---- */

static bool events_query(struct run *r, struct server *s, const char *sql, struct result *answer)
{
    s->extra_time += LIST_S;
    server_query(r, s, sql, answer);
    s->extra_time -= LIST_S;
    return run_ok(r);
}

/* The items of a list, sorted for a search. */
struct event_items {
    uint64_t *all;
    size_t n;
};

static uint64_t item_of(const char *sum, bool is_enabled)
{
    return strtoull(sum, nullptr, 36) << 1 | is_enabled;
}

static int item_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static struct event_items items_parse(const char *list)
{
    struct event_items items = {.all = mem_array(strlen(list) + 1, sizeof *items.all)};
    for (const char *at = list; (at = strpbrk(at, "+-")); at++) {
        items.all[items.n++] = item_of(at + 1, *at == '+');
    }
    qsort(items.all, items.n, sizeof *items.all, item_compare);
    return items;
}

static bool items_have(const struct event_items *items, uint64_t item)
{
    return bsearch(&item, items->all, items->n, sizeof item, item_compare);
}

static void items_free(struct event_items *items)
{
    mem_free(items->all);
}

#define LOCAL_ITEMS(name) __attribute__((cleanup(items_free))) struct event_items name

/* Returns the checksums in the column Sum of a query, as items that are enabled. */
static struct event_items items_read(struct run *r, struct server *s, const char *sql)
{
    LOCAL_RESULT(sums);
    size_t n = events_query(r, s, sql, &sums) ? sums.nrows : 0;
    struct event_items items = {mem_array(n + 1, sizeof *items.all), n};
    for (size_t i = 0; i < n; i++) {
        items.all[i] = item_of(run_cell_in(r, &sums, i, "Sum"), true);
    }
    qsort(items.all, items.n, sizeof *items.all, item_compare);
    return items;
}

/* Lists the first `most` events. If `databases` is not NULL, only those in these databases count.
 */
static char *events_list(struct run *r, struct server *s, size_t most,
                         const struct event_items *databases)
{
    LOCAL_RESULT(events);
    LOCAL_BUF(list, SIZE_MAX);
    events_query(r, s,
                 "SELECT CONCAT(IF(STATUS = 'ENABLED', '+', '-'), " EVENT_SUM
                 ") AS Item, CONV(CRC32(EVENT_SCHEMA), 10, 36) AS Db "
                 "FROM information_schema.EVENTS WHERE STATUS IN ('ENABLED', 'DISABLED') "
                 "ORDER BY EVENT_SCHEMA, EVENT_NAME",
                 &events);
    for (size_t i = 0; run_ok(r) && i < events.nrows && i < most; i++) {
        if (!databases || items_have(databases, item_of(run_cell_in(r, &events, i, "Db"), true))) {
            buf_printf(&list, "%s%s", list.len ? "," : "", run_cell_in(r, &events, i, "Item"));
        }
    }
    return mem_str(buf_cstr(&list));
}

static uint64_t events_number(struct run *r, struct server *s, const char *sql)
{
    return strtoull(server_value(r, s, "SELECT %s", sql), nullptr, 10);
}

bool events_remember(struct run *r, struct server *source)
{
    uint64_t altered = events_number(
        r, source, "UNIX_TIMESTAMP(MAX(LAST_ALTERED)) FROM information_schema.EVENTS");
    if (altered && events_number(r, source, "UNIX_TIMESTAMP()") == altered) {
        /* The list counts only for events that were altered in an earlier second. */
        clock_sleep(1000);
    }
    uint64_t now = altered ? events_number(r, source, "UNIX_TIMESTAMP()") : 0;
    LOCAL_STR(list) = events_list(r, source, SCHEDULED_EVENTS_MAX, nullptr);
    bool scheduler = value_is_yes(server_value(r, source, "SELECT @@GLOBAL.event_scheduler"));
    if (!run_sql(r, "SHOW SOURCE EVENTS") || r->options.dry_run) {
        return run_ok(r);
    }
    char *stored;
    uint64_t stored_at = strtoull(rows_text(&r->rows, 0, SCHEDULE_List), &stored, 10);
    if (stored[0] == ',' && !strcmp(list, stored + 1) &&
        scheduler == value_is_yes(rows_text(&r->rows, 0, SCHEDULE_Scheduler)) &&
        (!altered || (altered < stored_at && now - stored_at < RENEW_S))) {
        return true;
    }
    LOCAL_STR(dated) = mem_printf("%" PRIu64 ",%s", now, list);
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, "", dated);
    return run_sql(r, "ALTER SOURCE EVENTS %s%s", buf_cstr(&literal),
                   scheduler ? " WITH SCHEDULER" : "");
}

static char *events_stored_list(struct run *r)
{
    run_sql(r, "SHOW SOURCE EVENTS");
    return mem_str(rows_text(&r->rows, 0, SCHEDULE_List));
}

/* ---- ALTER EVENT ---- */

struct event_context {
    /* The statements that have last set the session's database and character set; NULL: unknown. */
    char *use, *set;
    const char *table; /* in which events_read_again looks; NULL: it has not chosen yet */
};

static void events_change_once(struct run *r, struct server *s, char **last, const char *sql)
{
    if (!*last || strcmp(*last, sql) != 0) {
        mem_free(*last);
        *last = server_change(r, s, "%s", sql) ? mem_str(sql) : nullptr;
    }
}

static void events_reset_charset(struct run *r, struct server *s, struct event_context *context)
{
    server_ask(r, s, "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci");
    mem_free(context->set);
    context->set = nullptr;
}

static bool is_ascii(const char *text)
{
    while (*text && !(*text & 0x80)) {
        text++;
    }
    return !*text;
}

/* Runs `sql` with the database and the character set of the event in this row. */
static bool events_run_in_context(struct run *r, struct server *s, struct event_context *context,
                                  const struct result *events, size_t row, const char *sql)
{
    const char *charset = run_cell_in(r, events, row, "CHARACTER_SET_CLIENT");
    LOCAL_BUF(use, RUN_TEXT_MAX);
    LOCAL_BUF(set, RUN_TEXT_MAX);
    LOCAL_BUF(converted, RUN_TEXT_MAX);
    /* Replicas with replicate_ignore_db go by the default database. */
    sql_name(&use, "USE ", run_cell_in(r, events, row, "EVENT_SCHEMA"));
    /* ALTER EVENT stores these two, and would read the event's text differently. */
    sql_literal(&set, "SET character_set_client = ", charset);
    sql_literal(&set,
                ", collation_connection = ", run_cell_in(r, events, row, "COLLATION_CONNECTION"));
    if (!is_ascii(sql) || !is_ascii(buf_cstr(&use))) { /* these texts are in UTF-8 */
        events_reset_charset(r, s, context);
    }
    server_convert_sql(r, s, sql, charset, &converted);
    events_change_once(r, s, &context->use, buf_cstr(&use));
    events_change_once(r, s, &context->set, buf_cstr(&set));
    return server_change(r, s, "%s", buf_cstr(&converted));
}

/* Reads the events that meet the SQL condition `which`, for events_alter_one. `more` has further
 * columns, each after a comma. */
static bool events_select(struct run *r, struct server *s, const char *more, const char *table,
                          const char *which, struct result *events)
{
    LOCAL_STR(select) = mem_printf(
        "SELECT EVENT_SCHEMA, EVENT_NAME, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, SUBSTRING_INDEX(DEFINER, '@', -1) AS Host, "
        "LEFT(DEFINER, CHAR_LENGTH(DEFINER) - LOCATE('@', REVERSE(DEFINER))) AS User%s "
        "FROM %s WHERE %s",
        more, table, which);
    return events_query(r, s, select, events);
}

/* `wanted` is the end of ALTER EVENT, such as ENABLE. NULL: nobody knows, so an operator is asked.
 */
static void events_alter_one(struct run *r, struct server *s, struct event_context *context,
                             const struct result *events, size_t row, const char *wanted)
{
    LOCAL_BUF(alter, RUN_TEXT_MAX);
    LOCAL_BUF(database, RUN_TEXT_MAX);
    LOCAL_BUF(name, RUN_TEXT_MAX);
    /* without DEFINER the event would run with our privileges from now on */
    sql_literal(&alter, "ALTER DEFINER = ", run_cell_in(r, events, row, "User"));
    sql_literal(&alter, "@", run_cell_in(r, events, row, "Host"));
    sql_name(&database, "", run_cell_in(r, events, row, "EVENT_SCHEMA"));
    sql_name(&name, "", run_cell_in(r, events, row, "EVENT_NAME"));
    LOCAL_STR(advice) = mem_printf("%s EVENT %s.%s", buf_cstr(&alter), buf_cstr(&database),
                                   buf_cstr(&name));
    if (!wanted) {
        report_warn(
            "it is unknown whether an event should run on %s. If it should, run there: %s ENABLE",
            s->name, advice);
        return;
    }
    /* Without the database, whose name may not exist in the event's character set. */
    buf_printf(&alter, " EVENT %s %s", buf_cstr(&name), wanted);
    struct attempt attempt = run_attempt(r);
    if (!events_run_in_context(r, s, context, events, row, buf_cstr(&alter)) && s->conn) {
        run_recover(r, attempt, "cannot change an event");
        report_warn("run on %s: %s %s", s->name, advice, wanted);
    }
}

/* Reads the present state of the event in this row. Returns false if the event is gone. */
static bool events_read_again(struct run *r, struct server *s, struct event_context *context,
                              const struct result *events, size_t row, struct result *event)
{
    LOCAL_BUF(which, RUN_TEXT_MAX);
    if (!context->table) {
        /* The catalog of MariaDB and MySQL 5.7 reads all events in order to find one. */
        struct attempt attempt = run_attempt(r);
        context->table = server_ask(r, s, "SELECT 1 FROM mysql.event LIMIT 0") ? EVENT_TABLE
                                                                               : EVENT_CATALOG;
        if (s->conn) {
            run_recover(r, attempt, nullptr);
        }
    }
    sql_literal(&which, "EVENT_SCHEMA = ", run_cell_in(r, events, row, "EVENT_SCHEMA"));
    sql_literal(&which, " AND CAST(EVENT_SCHEMA AS BINARY) = CAST(CONVERT(",
                run_cell_in(r, events, row, "EVENT_SCHEMA"));
    sql_literal(&which, " USING utf8mb4) AS BINARY) AND EVENT_NAME = ",
                run_cell_in(r, events, row, "EVENT_NAME"));
    if (!is_ascii(buf_cstr(&which))) {
        events_reset_charset(r, s, context);
    }
    return events_select(r, s, ", STATUS, DEFINER, SHA2(EVENT_DEFINITION, 256) AS Body",
                         context->table, buf_cstr(&which), event) &&
           event->nrows;
}

static bool events_agree_in(struct run *r, const char *column, const struct result *event,
                            const struct result *events, size_t row)
{
    return !strcmp(run_cell_in(r, event, 0, column), run_cell_in(r, events, row, column));
}

/* Like events_alter_one, but the row may be minutes old. An event that a client has enabled,
 * disabled or dropped since then is left alone.
 *
 * ALTER EVENT always sets the definer, and an event cannot be locked. If a client replaces the text
 * just before our statement, that text gets the privileges of the former definer. So the text is
 * compared afterwards, while the scheduler is still off. */
static void events_alter_among_clients(struct run *r, struct server *s,
                                       struct event_context *context, const struct result *events,
                                       size_t row, const char *wanted)
{
    LOCAL_RESULT(before);
    LOCAL_RESULT(after);
    if (!events_read_again(r, s, context, events, row, &before) ||
        !events_agree_in(r, "STATUS", &before, events, row)) {
        return;
    }
    events_alter_one(r, s, context, &before, 0, wanted);
    if (wanted && events_read_again(r, s, context, events, row, &after) &&
        events_agree_in(r, "DEFINER", &after, &before, 0) &&
        !events_agree_in(r, "Body", &after, &before, 0)) {
        events_alter_one(r, s, context, &after, 0, "DISABLE");
        report_warn(MSG_REDEFINED, run_cell_in(r, &after, 0, "EVENT_SCHEMA"),
                    run_cell_in(r, &after, 0, "EVENT_NAME"), s->name);
    }
}

static void events_end_context(struct run *r, struct server *s, struct event_context *context)
{
    if (context->use || context->set) {
        events_reset_charset(r, s, context);
    }
    mem_free(context->use);
}

/* Disables the events that meet the SQL condition `which`, as replication would. */
static void events_disable(struct run *r, struct server *s, const char *which)
{
    LOCAL_RESULT(events);
    struct event_context context = {};
    events_select(r, s, "", EVENT_CATALOG, which, &events);
    for (size_t i = 0; i < events.nrows && run_ok(r); i++) {
        events_alter_one(r, s, &context, &events, i, s->dialect.disable_on_replica);
    }
    events_end_context(r, s, &context);
}

/* A one-time event that has run is disabled only on the source, and would run again. On a server
 * that was built from a dump it is even enabled. */
static void events_disable_due(struct run *r, struct server *s)
{
    if (server_value(
            r, s,
            "SELECT 1 FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND " IS_DUE)[0]) {
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        events_disable(r, s, "STATUS = 'ENABLED' AND " IS_DUE);
        server_ask(r, s, "SET SESSION sql_log_bin = ON");
    }
}

/* Counts the events of a list that the server does not have, in whatever status. */
static unsigned events_count_missing_of(struct run *r, struct server *s, const char *list)
{
    if (!strpbrk(list, "+-")) {
        return 0;
    }
    LOCAL_ITEMS(wanted) = items_parse(list);
    LOCAL_ITEMS(present) = items_read(r, s,
                                      "SELECT " EVENT_SUM " AS Sum FROM information_schema.EVENTS");
    unsigned missing = 0;
    for (size_t i = 0; run_ok(r) && i < wanted.n; i++) {
        missing += !items_have(&present, wanted.all[i] | 1);
    }
    return missing;
}

/* Lists the source's events in the databases that a replica has. The stored list cannot tell that.
 */
static char *events_list_for_replica(struct run *r, struct server *replica)
{
    LOCAL_SERVER(source);
    LOCAL_ITEMS(databases) = items_read(
        r, replica,
        "SELECT CONV(CRC32(SCHEMA_NAME), 10, 36) AS Sum FROM information_schema.SCHEMATA");
    server_connect(r, &source, run_status(r, STATUS_source));
    return events_list(r, &source, SIZE_MAX, &databases);
}

unsigned events_count_missing(struct run *r, struct server *s)
{
    LOCAL_STR(list) = events_stored_list(r);
    unsigned missing = events_count_missing_of(r, s, list);
    if (!missing || !s->filters) {
        return missing;
    }
    /* While the source is away, do not wait for it: a failover may be next. */
    if (run_source_phase(r) != SOURCE_STREAMING) {
        return 0;
    }
    struct attempt attempt = run_attempt(r);
    LOCAL_STR(needed) = events_list_for_replica(r, s);
    return run_recover(r, attempt, nullptr) ? missing : events_count_missing_of(r, s, needed);
}

/* The scheduler is off while the events are enabled. It stays off if it was off on the old source.
 */
static void events_pause_scheduler(struct run *r, struct server *s, const char *list)
{
    if (!strchr(list, '+') || !run_sql(r, "SHOW SOURCE EVENTS") || !r->rows.nrows) {
        return;
    }
    bool was_on = value_is_yes(rows_text(&r->rows, 0, SCHEDULE_Scheduler));
    bool differs = events_stop_scheduler(r, s) != was_on;
    if (differs && run_ok(r) && known_server_find(r, s->server_id).status.startup != STARTUP_GATE) {
        report_warn(
            "%s gets event_scheduler = %s, as the old source had. Put that into its configuration, too, for its next start",
            s->name, was_on ? "ON" : "OFF");
    }
}

/* Returns the end of ALTER EVENT for this row; NULL: the list cannot tell. */
static const char *events_decide(struct run *r, const struct event_items *items,
                                 const struct result *events, size_t row)
{
    const char *sum = run_cell_in(r, events, row, "Sum");
    bool has_run = items_have(items, item_of(sum, true));
    if (value_is_yes(run_cell_in(r, events, row, "Is_newer")) ||
        has_run == items_have(items, item_of(sum, false))) {
        return nullptr;
    }
    return !has_run                                              ? "DISABLE"
           : value_is_yes(run_cell_in(r, events, row, "Is_due")) ? nullptr
                                                                 : "ENABLE";
}

/* Runs ALTER EVENT also for events that are enabled here already, as after the load of a dump. That
 * statement is replicated, and disables the event on the old source and on the other replicas.
 *
 * A run that is resumed finds the events that it has enabled to be newer than the list. They need
 * nothing, and no warning. */
static void events_apply_list(struct run *r, struct server *s, const char *list, bool is_stored)
{
    LOCAL_RESULT(events);
    LOCAL_ITEMS(items) = items_parse(list);
    LOCAL_STR(more) = mem_printf(
        ", " EVENT_SUM " AS Sum, STATUS, ORIGINATOR = @@server_id AS Is_own, "
        "%d AND UNIX_TIMESTAMP(LAST_ALTERED) >= %llu AS Is_newer, %d AND " IS_DUE " AS Is_due",
        is_stored, is_stored ? strtoull(list, nullptr, 10) : 0, is_stored);
    struct event_context context = {};
    events_select(r, s, more, EVENT_CATALOG, "TRUE", &events);
    for (size_t i = 0; i < events.nrows && run_ok(r); i++) {
        const char *wanted = events_decide(r, &items, &events, i);
        const char *status = run_cell_in(r, &events, i, "STATUS");
        bool was_enabled_here =
            !strcmp(status, "ENABLED") && value_is_yes(run_cell_in(r, &events, i, "Is_own")) &&
            items_have(&items, item_of(run_cell_in(r, &events, i, "Sum"), true));
        bool is_settled = !strcmp(status, "DISABLED") ? !wanted || !strcmp(wanted, "DISABLE")
                                                      : !wanted && was_enabled_here;
        if (!is_settled) {
            events_alter_among_clients(r, s, &context, &events, i, wanted);
        }
    }
    events_end_context(r, s, &context);
}

bool events_restore(struct run *r, struct server *source, struct server *old)
{
    LOCAL_STR(list) = old ? events_list(r, old, SIZE_MAX, nullptr) : events_stored_list(r);
    events_pause_scheduler(r, source, list);
    if (!old) {
        events_disable_due(r, source);
    }
    events_apply_list(r, source, list, !old);
    if (events_count_missing_of(r, source, list)) {
        report_warn(
            "%s is missing scheduled events of the old source. Was it built from a dump without --events?",
            source->name);
    }
    return events_start_scheduler(r, source);
}

void events_disable_on_old_source(struct run *r, struct server *s)
{
    if (s->dialect.has_writable_event_table &&
        server_value(r, s, "SELECT 1 FROM mysql.event WHERE status = 'ENABLED'")[0]) {
        events_stop_scheduler(r, s);
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        server_change(
            r, s, "UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED' WHERE status = 'ENABLED'");
    }
}

bool events_disable_on_replica(struct run *r, struct server *s)
{
    events_disable(r, s, "STATUS = 'ENABLED'");
    if (server_value(r, s, "SELECT 1 FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'")[0]) {
        run_fail(r, ERROR_events_enabled, "%s still has scheduled events that are enabled",
                 s->name);
    }
    return run_ok(r);
}

bool events_stop_scheduler(struct run *r, struct server *s)
{
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.event_scheduler")) &&
           server_change(r, s, "SET GLOBAL event_scheduler = OFF");
}

bool events_start_scheduler(struct run *r, struct server *source)
{
    if (run_sql(r, "SHOW SOURCE EVENTS") &&
        value_is_yes(rows_text(&r->rows, 0, SCHEDULE_Scheduler)) &&
        !value_is_yes(server_value(r, source, "SELECT @@GLOBAL.event_scheduler"))) {
        server_change(r, source, "SET GLOBAL event_scheduler = ON");
    }
    return run_ok(r);
}
