/* scheduled_events.c: carries the scheduled events over to a new source.
 *
 * The list has an item for each event: "+" for enabled or "-" for disabled, and a checksum of its
 * name. Only the servers read it, with FIND_IN_SET. The stored list begins with the source's time
 * at which it was made.
 *
 * Failure mode: the list cannot tell whether an event should run. That is so if the event was
 * created or altered after the list was made, if it is a one-time event whose time has passed, if
 * an event in the other state has the same checksum, or if the list was too long to store. Such an
 * event is not enabled, and the condition `events` reports it. */
#include "tools/common/mysqld/scheduled_events.h"

#include "protocol/base/mem.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    STORED_MAX = 4080, /* bytes of the list that the cluster stores: about 450 events */
    RENEW_S = 60       /* the time of an unchanged list is stored this often */
};

#define EVENT_SUM "CONV(CRC32(CONCAT(EVENT_SCHEMA, '.', EVENT_NAME)), 10, 36)"

#define IS_DUE \
    "EXECUTE_AT IS NOT NULL AND IFNULL(CONVERT_TZ(EXECUTE_AT, TIME_ZONE, @@SESSION.time_zone) <= NOW(), TRUE)"

/* Lists the events that meet the SQL condition `which`. */
static char *events_list(struct run *r, struct server *s, const char *which)
{
    server_ask(r, s, "SET SESSION group_concat_max_len = %d", RUN_TEXT_MAX / 4);
    return mem_str(server_value(
        r, s,
        "SELECT GROUP_CONCAT(IF(STATUS = 'ENABLED', '+', '-'), " EVENT_SUM
        " ORDER BY EVENT_SCHEMA, EVENT_NAME) "
        "FROM information_schema.EVENTS WHERE STATUS IN ('ENABLED', 'DISABLED') AND %s",
        which));
}

static uint64_t events_number(struct run *r, struct server *s, const char *sql)
{
    return strtoull(server_value(r, s, "SELECT %s", sql), NULL, 10);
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
    LOCAL_STR(list) = events_list(r, source, "TRUE");
    bool scheduler = value_is_yes(server_value(r, source, "SELECT @@GLOBAL.event_scheduler"));
    while (strlen(list) > STORED_MAX) {
        char *comma = strrchr(list, ',');
        *(comma ? comma : list) = 0;
    }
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

/* Runs `sql` with the database and the character set of the event in this row. */
static bool events_run_in_context(struct run *r, struct server *s, const struct result *events,
                                  size_t row, const char *sql)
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
    server_convert_sql(r, s, sql, charset, &converted);
    server_change(r, s, "%s", buf_cstr(&use));
    server_change(r, s, "%s", buf_cstr(&set));
    return server_change(r, s, "%s", buf_cstr(&converted));
}

/* Alters the events that meet the SQL condition `which`. `wanted_sql` is an SQL expression for the
 * end of ALTER EVENT, such as ENABLE; NULL there means that nobody knows. */
static void events_alter(struct run *r, struct server *s, const char *which, const char *wanted_sql)
{
    LOCAL_RESULT(events);
    LOCAL_STR(select) = mem_printf(
        "SELECT EVENT_SCHEMA, EVENT_NAME, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, SUBSTRING_INDEX(DEFINER, '@', -1) AS Host, "
        "LEFT(DEFINER, CHAR_LENGTH(DEFINER) - LOCATE('@', REVERSE(DEFINER))) AS User, %s AS Wanted "
        "FROM information_schema.EVENTS WHERE %s",
        wanted_sql, which);
    server_query(r, s, select, &events);
    for (size_t i = 0; i < events.nrows && run_ok(r); i++) {
        const char *wanted = run_cell_in(r, &events, i, "Wanted");
        LOCAL_BUF(alter, RUN_TEXT_MAX);
        LOCAL_BUF(database, RUN_TEXT_MAX);
        LOCAL_BUF(name, RUN_TEXT_MAX);
        /* without DEFINER the event would run with our privileges from now on */
        sql_literal(&alter, "ALTER DEFINER = ", run_cell_in(r, &events, i, "User"));
        sql_literal(&alter, "@", run_cell_in(r, &events, i, "Host"));
        sql_name(&database, "", run_cell_in(r, &events, i, "EVENT_SCHEMA"));
        sql_name(&name, "", run_cell_in(r, &events, i, "EVENT_NAME"));
        LOCAL_STR(advice) = mem_printf("%s EVENT %s.%s", buf_cstr(&alter), buf_cstr(&database),
                                       buf_cstr(&name));
        if (!wanted[0]) {
            report_warn(
                "it is unknown whether an event should run on %s. If it should, run there: %s ENABLE",
                s->name, advice);
            continue;
        }
        /* Without the database, whose name may not exist in the event's character set. */
        buf_printf(&alter, " EVENT %s %s", buf_cstr(&name), wanted);
        struct attempt attempt = run_attempt(r);
        if (!events_run_in_context(r, s, &events, i, buf_cstr(&alter)) && s->conn) {
            run_recover(r, attempt, "cannot change an event");
            report_warn("run on %s: %s %s", s->name, advice, wanted);
        }
        server_ask(r, s, "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci");
    }
}

/* A one-time event that has run is disabled only on the source, and would run again. On a server
 * that was built from a dump it is even enabled. */
static void events_disable_due(struct run *r, struct server *s)
{
    if (server_value(
            r, s,
            "SELECT 1 FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND " IS_DUE)[0]) {
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        events_alter(r, s, "STATUS = 'ENABLED' AND " IS_DUE, s->dialect.disable_on_replica);
        server_ask(r, s, "SET SESSION sql_log_bin = ON");
    }
}

/* Counts the events of a list that the server does not have, in whatever status. */
static unsigned events_count_missing_of(struct run *r, struct server *s, const char *list)
{
    unsigned missing = 0;
    if (!strpbrk(list, "+-") ||
        !server_ask(r, s, "SELECT " EVENT_SUM ", 1 FROM information_schema.EVENTS")) {
        return 0;
    }
    LOCAL_STR(items) = mem_str(list);
    for (char *rest = strpbrk(items, "+-"), *item; (item = strsep(&rest, ","));) {
        missing += item[0] && !rows_find(&r->rows, "", item + 1);
    }
    return missing;
}

/* Lists the source's events in the databases that a replica has. The stored list cannot tell that.
 */
static char *events_list_for_replica(struct run *r, struct server *replica)
{
    LOCAL_SERVER(source);
    LOCAL_BUF(which, RUN_TEXT_MAX);
    buf_str(&which, "EVENT_SCHEMA IN (''");
    server_ask(r, replica, "SHOW DATABASES");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        sql_literal(&which, ", ", run_cell(r, i, "Database"));
    }
    buf_str(&which, ")");
    server_connect(r, &source, run_status(r, STATUS_source));
    return events_list(r, &source, buf_cstr(&which));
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
    return run_recover(r, attempt, NULL) ? missing : events_count_missing_of(r, s, needed);
}

/* Before the events are enabled: they may have been paused on the old source with event_scheduler =
 * OFF, and MySQL's default is ON. */
static void events_match_scheduler(struct run *r, struct server *s, const char *list)
{
    if (!strchr(list, '+') || !run_sql(r, "SHOW SOURCE EVENTS") || !r->rows.nrows) {
        return;
    }
    bool was_on = value_is_yes(rows_text(&r->rows, 0, SCHEDULE_Scheduler));
    bool differs = was_on ? !value_is_yes(server_value(r, s, "SELECT @@GLOBAL.event_scheduler"))
                          : events_stop_scheduler(r, s);
    if (differs && run_ok(r) && known_server_find(r, s->server_id).status.startup != STARTUP_GATE) {
        report_warn(
            "%s gets event_scheduler = %s, as the old source had. Put that into its configuration, too, for its next start",
            s->name, was_on ? "ON" : "OFF");
    }
}

bool events_restore(struct run *r, struct server *source, struct server *old)
{
    LOCAL_STR(list) = old ? events_list(r, old, "TRUE") : events_stored_list(r);
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, "", list);
    LOCAL_STR(is_newer) = old ? mem_str("FALSE")
                              : mem_printf("UNIX_TIMESTAMP(LAST_ALTERED) >= %llu",
                                           strtoull(list, NULL, 10));
    LOCAL_STR(wanted) = mem_printf(
        "CASE WHEN %s THEN NULL WHEN FIND_IN_SET(CONCAT('-', " EVENT_SUM "), %s) "
        "THEN IF(FIND_IN_SET(CONCAT('+', " EVENT_SUM "), %s), NULL, 'DISABLE') "
        "WHEN FIND_IN_SET(CONCAT('+', " EVENT_SUM "), %s) AND NOT (%s) THEN 'ENABLE' END",
        is_newer, buf_cstr(&literal), buf_cstr(&literal), buf_cstr(&literal),
        old ? "FALSE" : IS_DUE);
    /* Run ALTER EVENT also for events that are enabled here already, as after the load of a dump.
     * That statement is replicated, and disables the event on the old source and on the other
     * replicas. */
    LOCAL_STR(which) = mem_printf("STATUS <> 'DISABLED' OR %s = 'ENABLE'", wanted);
    events_match_scheduler(r, source, list);
    if (!old) {
        events_disable_due(r, source);
    }
    events_alter(r, source, which, wanted);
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
    events_alter(r, s, "STATUS = 'ENABLED'", s->dialect.disable_on_replica);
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
