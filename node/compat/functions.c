/* functions.c: the SQL functions that clients and tools call. The table at the end has one row
 * for each. */
#include "node/admin/handler.h"
#include "node/compat/compat.h"
#include "protocol/wire/packet.h"

#include "protocol/base/mem.h"
#include "storage/iterator.h"
#include "storage/store.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

constexpr int GTID_RESULT_MAX = 64 << 20; /* maximum length of a GTID set in a result, bytes */

struct function {
    const char *name;
    size_t min, max; /* number of arguments */
    /* the arguments are in call->args */
    void (*run)(struct sql_call *call, struct sql_value *value);
};

/* Defines a function without arguments whose result is this value. */
#define FUNCTION(name, ...) \
    static void function_##name(struct sql_call *call, struct sql_value *value) \
    { \
        *value = __VA_ARGS__; \
    }

FUNCTION(unix_timestamp, sql_value_number((int64_t)(wall_time_s(env_wall(call->env)))))
FUNCTION(version, sql_value_text(sql_version(call->session->view)))
FUNCTION(database, sql_value_text(call->session->db[0] ? call->session->db : nullptr))
FUNCTION(user,
         (struct sql_value){.text = mem_printf("%s@%s", call->session->user, call->session->host)})
FUNCTION(current_user, (struct sql_value){.text = mem_printf("%s@%s", call->session->user,
                                                             call->session->account_host)})
FUNCTION(connection_id, sql_value_number(call->session->connection_id))

static void function_now(struct sql_call *call, struct sql_value *value)
{
    time_t now = (time_t)(wall_time_s(env_wall(call->env)));
    struct tm tm;
    char text[32] = "";
    if (gmtime_r(&now, &tm)) {
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &tm);
    }
    *value = sql_value_text(text);
}

static void function_uuid(struct sql_call *call, struct sql_value *value)
{
    uint8_t uuid[16];
    char text[UUID_TEXT_SIZE];
    env_random(call->env, uuid, sizeof uuid);
    uuid_make(uuid, text);
    *value = sql_value_text(text);
}

static void function_ifnull(struct sql_call *call, struct sql_value *value)
{
    struct sql_value *from = call->args[0].text ? &call->args[0] : &call->args[1];
    *value = *from;
    *from = (struct sql_value){};
}

static void function_if(struct sql_call *call, struct sql_value *value)
{
    struct sql_value *from = sql_value_int(&call->args[0]) ? &call->args[1] : &call->args[2];
    *value = *from;
    *from = (struct sql_value){};
}

/* The result is NULL if one of the arguments is NULL. */
static void function_concat(struct sql_call *call, struct sql_value *value)
{
    LOCAL_BUF(text, SQL_VALUES_MAX);
    for (size_t i = 0; i < call->n_args; i++) {
        if (!call->args[i].text) {
            return;
        }
        buf_str(&text, call->args[i].text);
    }
    if (text.err) {
        sql_error(call, 1301, "HY000", "Result of concat() was larger than %d bytes",
                  SQL_VALUES_MAX);
    } else {
        *value = sql_value_text(buf_cstr(&text));
    }
}

/* Reads "2026-12-18 10:00:00" or "10:00:00" as seconds. */
[[nodiscard]] static bool read_date_or_time(const char *text, bool *has_date, int64_t *seconds)
{
    struct tm tm = {};
    const char *end = text ? strptime(text, "%Y-%m-%d %H:%M:%S", &tm) : nullptr;
    *has_date = end != nullptr;
    if (text && !end) {
        tm = (struct tm){.tm_mday = 1, .tm_year = 70};
        end = strptime(text, "%H:%M:%S", &tm);
    }
    *seconds = end ? (int64_t)timegm(&tm) : 0;
    return end != nullptr;
}

static void function_timediff(struct sql_call *call, struct sql_value *value)
{
    bool dates[2];
    int64_t at[2];
    if (!read_date_or_time(call->args[0].text, &dates[0], &at[0]) ||
        !read_date_or_time(call->args[1].text, &dates[1], &at[1]) || dates[0] != dates[1]) {
        return;
    }
    long long n = at[0] > at[1] ? at[0] - at[1] : at[1] - at[0];
    *value = (struct sql_value){.text = mem_printf("%s%02lld:%02lld:%02lld",
                                                   at[0] < at[1] ? "-" : "", n / 3600, n / 60 % 60,
                                                   n % 60)};
}

static void function_time_to_sec(struct sql_call *call, struct sql_value *value)
{
    const char *text = call->args[0].text;
    bool is_negative = text && text[0] == '-', has_date;
    int64_t seconds;
    if (text && read_date_or_time(text + is_negative, &has_date, &seconds)) {
        *value = sql_value_number((is_negative ? -seconds : seconds) % 86400);
    }
}

/* Reads both arguments as MySQL GTID sets. False: one of them is NULL, so the result is NULL; or
 * one is malformed, and the call has failed. The caller frees both sets in any case. */
static bool read_two_sets(struct sql_call *call, struct gtid_set **a, struct gtid_set **b)
{
    struct gtid_set **sets[2] = {a, b};
    *a = *b = nullptr;
    for (size_t i = 0; i < 2; i++) {
        *sets[i] = gtid_set_new(FLAVOUR_MYSQL);
        if (call->args[i].text &&
            gtid_set_parse(*sets[i], call->args[i].text, strlen(call->args[i].text), nullptr)) {
            sql_error(call, 1772, "HY000", "Malformed GTID set specification '%.200s'.",
                      call->args[i].text);
        }
    }
    return call->args[0].text && call->args[1].text && !call->failed;
}

static void function_gtid_subtract(struct sql_call *call, struct sql_value *value)
{
    LOCAL_GTIDS(a) = nullptr;
    LOCAL_GTIDS(b) = nullptr;
    if (read_two_sets(call, &a, &b)) {
        LOCAL_BUF(text, GTID_RESULT_MAX);
        (void)gtid_set_subtract(a, b); /* both are MySQL sets */
        gtid_set_print_lines(a, &text);
        *value = sql_value_text(buf_cstr(&text));
    }
}

static void function_gtid_subset(struct sql_call *call, struct sql_value *value)
{
    LOCAL_GTIDS(a) = nullptr;
    LOCAL_GTIDS(b) = nullptr;
    if (read_two_sets(call, &a, &b)) {
        *value = sql_value_number(gtid_set_subset(a, b));
    }
}

/* A MariaDB replica that uses file and position asks with this function for its GTID position. The
 * result is NULL if the file is unknown or no event begins at the position. At the end of the
 * newest file no event begins yet, but the GTID position there is known: it is what this node
 * holds. */
static void function_binlog_gtid_pos(struct sql_call *call, struct sql_value *value)
{
    if (!call->args[0].text || !call->args[1].text) {
        return;
    }
    uint64_t position = (uint64_t)sql_value_int(&call->args[1]);
    LOCAL_GTIDS(set) = nullptr;
    struct errmsg em = {""};
    int rv = ITERATOR_NOT_YET;
    if (call->session->files && sql_is_mariadb(call)) {
        rv = iterator_gtids_at(call->session->files, call->args[0].text, position, &set, &em);
    }
    if (sql_waits_for_file(call, rv, &em)) {
        return;
    }
    if (rv == ITERATOR_UNAVAILABLE) { /* NULL would say that there is no such position */
        sql_error(call, ER_UNKNOWN, "HY000", "%s", em.text);
    } else if (rv == ITERATOR_NOT_YET) {
        const char *end = sql_ask(call, SQL_LOG_END);
        LOCAL_STR(place) = mem_printf("%s:%llu ", call->args[0].text, (unsigned long long)position);
        if (end && strncmp(end, place, strlen(place)) == 0) {
            *value = sql_value_text(end + strlen(place));
        }
    } else if (set) {
        LOCAL_BUF(text, GTID_RESULT_MAX);
        gtid_set_print_position(set, &text);
        *value = sql_value_text(buf_cstr(&text));
    }
}

/* ---- the functions that wait for transactions ---- */

/* Happy path: the function gets the GTIDs that this node holds, and finds that some GTIDs of its
 * set are missing. It chooses one of them. The statement goes to the loop and waits there until
 * this GTID is held, or until its time limit (node/admin/sql_run.c). Then the function runs again.
 * So the loop never has to read a client's set, however large it is. */

/* May the statement go on waiting? The time limit begins when it runs for the first time. `seconds`
 * NULL: no limit. */
static bool may_wait(struct sql_call *call, const struct sql_value *seconds, bool zero_is_endless)
{
    constexpr int LONGEST = 365 * 86400;
    struct sql_session *session = call->session;
    struct instant now = env_now(session->env);
    if (!time_is_set(session->wait_until)) {
        double s = seconds && seconds->text ? strtod(seconds->text, nullptr) : -1;
        bool endless = s < 0 || (s == 0 && zero_is_endless) || !(s < LONGEST);
        session->wait_until = time_add(now, endless ? SECONDS(LONGEST)
                                                    : MICROSECONDS((uint64_t)(s * 1e6)));
    }
    return time_lt(now, session->wait_until);
}

/* Removes the held GTIDs from the set, and chooses one of the missing ones. False: none is
 * missing. */
static bool choose_missing(struct gtid_set *set, const char *held, struct gtid *gtid)
{
    LOCAL_GTIDS(has) = gtid_set_new(gtid_set_flavour(set));
    if (!gtid_set_parse(has, held, strlen(held), nullptr)) {
        /* If the set has the other flavour, none of its GTIDs is held. */
        (void)gtid_set_subtract(set, has);
    }
    return gtid_set_pick(set, gtid);
}

/* *value becomes 0 if all GTIDs are held, and the number `over` after the time limit. Until then
 * the statement waits. */
static void wait_for_gtids(struct sql_call *call, enum flavour flavour, int64_t over,
                           struct sql_value *value)
{
    const struct sql_value *args = call->args;
    const char *held = args[0].text ? sql_ask(call, SQL_HELD) : nullptr;
    if (!held) {
        return;
    }
    LOCAL_GTIDS(set) = gtid_set_new(flavour);
    struct gtid awaited;
    if (gtid_set_parse(set, args[0].text, strlen(args[0].text), nullptr)) {
        sql_error(call, 1772, "HY000", "Malformed GTID set specification '%.200s'.", args[0].text);
    } else if (!choose_missing(set, held, &awaited)) {
        *value = sql_value_number(0);
    } else if (may_wait(call, call->n_args > 1 ? &args[1] : nullptr, flavour == FLAVOUR_MYSQL)) {
        call->statement->awaited = awaited;
        call->asks = call->failed = true;
    } else if (sql_ask(call, SQL_CONFIRMED)) { /* the other nodes may have the rest */
        *value = sql_value_number(over);
    }
}

static void function_wait_mysql(struct sql_call *call, struct sql_value *value)
{
    wait_for_gtids(call, FLAVOUR_MYSQL, 1, value);
}

static void function_wait_mariadb(struct sql_call *call, struct sql_value *value)
{
    wait_for_gtids(call, FLAVOUR_MARIADB, -1, value);
}

/* ---- the table ---- */

static const struct function functions[] = {
    {"UNIX_TIMESTAMP", 0, 0, function_unix_timestamp},
    {"NOW", 0, 1, function_now},
    {"CURRENT_TIMESTAMP", 0, 1, function_now},
    {"UTC_TIMESTAMP", 0, 1, function_now},
    {"VERSION", 0, 0, function_version},
    {"DATABASE", 0, 0, function_database},
    {"SCHEMA", 0, 0, function_database},
    {"USER", 0, 0, function_user},
    {"SESSION_USER", 0, 0, function_user},
    {"SYSTEM_USER", 0, 0, function_user},
    {"CURRENT_USER", 0, 0, function_current_user},
    {"CONNECTION_ID", 0, 0, function_connection_id},
    {"UUID", 0, 0, function_uuid},
    {"IFNULL", 2, 2, function_ifnull},
    {"COALESCE", 2, 2, function_ifnull},
    {"IF", 3, 3, function_if},
    {"CONCAT", 1, SQL_ARGS_MAX, function_concat},
    {"TIMEDIFF", 2, 2, function_timediff},
    {"TIME_TO_SEC", 1, 1, function_time_to_sec},
    {"GTID_SUBTRACT", 2, 2, function_gtid_subtract},
    {"GTID_SUBSET", 2, 2, function_gtid_subset},
    {"WAIT_FOR_EXECUTED_GTID_SET", 1, 2, function_wait_mysql},
    {"MASTER_GTID_WAIT", 1, 2, function_wait_mariadb},
    {"BINLOG_GTID_POS", 2, 2, function_binlog_gtid_pos},
};

bool sql_function(struct sql_call *call, const char *name, struct sql_value *args, size_t n,
                  struct sql_value *value)
{
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        const struct function *f = &functions[i];
        if (strcasecmp(f->name, name) == 0) {
            if (n < f->min || n > f->max) {
                sql_error(call, 1582, "42000",
                          "Incorrect parameter count in the call to native function '%s'", f->name);
            } else {
                call->args = args;
                call->n_args = n;
                f->run(call, value);
            }
            return true;
        }
    }
    return false;
}
