/* cmd_log.c: commands that need little more than one statement: for replicas, alarms, binlog files,
 * settings, GTIDs, the leader, any SQL.
 *
 * The columns are those of the node's answer. So an old program also shows the new columns of a
 * newer node. */
#include "tools/cli/cli.h"

#include "protocol/binlog/gtid.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* STATEMENT_MAX: bytes. EVENTS_DEFAULT: events without --limit. BAR: characters in the progress
 * bar. */
enum { STATEMENT_MAX = 1 << 20, EVENTS_DEFAULT = 1000, BAR = 30 };

/* SWITCH_S: seconds to wait for the new leader. SWITCH_LOOK_US: microseconds between two
 * questions. */
enum { SWITCH_S = 10, SWITCH_LOOK_US = 20000 };

/* The commands that only show the answer to one statement, and what they print if it is empty. */
static const struct {
    const char *command, *sql, *none;
} LISTS[] = {
    {"member list", "SHOW CLUSTER MEMBERS", "The cluster has no members yet."},
    {"log list", "SHOW ALL BINARY LOGS", "There are no binlog files yet."},
    {"setting list", "SHOW SETTINGS", "This node has no settings."},
    {"alarm list", "SHOW ALARMS", "There are no alarms."},
    {"user list", "SHOW USERS", "There are no accounts (holdfast user add NAME)."},
};

int cmd_list(struct cli *cli)
{
    size_t i = 0;
    while (strcmp(LISTS[i].command, cli->command->name) != 0) {
        i++;
    }
    return cli_list(cli, LISTS[i].sql, LISTS[i].none);
}

static void lists_read_leader(struct cli *cli, char *id, size_t size)
{
    LOCAL_RESULT(r);
    (void)cli_try(cli, "SHOW STATUS LIKE 'Holdfast_leader_id'", &r, NULL);
    const char *value = status_get(&r, "leader_id");
    snprintf(id, size, "%s", value ? value : "0");
}

/* The chosen node has to win an election. If it stalls just then, a third node wins. In that case
 * the winner is asked to hand over. */
static int lists_move_leader(struct cli *cli, const char *sql)
{
    LOCAL_RESULT(r);
    struct errmsg em = {""};
    int rv = cli_try(cli, sql, &r, &em);
    if (rv != OUTCOME_FAILED || !cli->node.conn) {
        return rv;
    }
    return strstr(em.text, "did not become the leader") ? node_query(&cli->node, sql, &r)
                                                        : report_fail(rv, "%s", em.text);
}

int cmd_member_lead(struct cli *cli)
{
    char sql[64] = "ALTER CLUSTER LEADER", before[24], now[24], done[80];
    const char *to = cli->nwords ? cli->words[0] : NULL;
    unsigned long id;
    if (to && input_read_number(to, LONG_MAX, &id)) {
        return report_usage("member lead: invalid node id '%s'; holdfast member list shows the ids",
                            to);
    }
    if (to) {
        snprintf(sql, sizeof sql, "ALTER CLUSTER LEADER %s", to);
    }
    lists_read_leader(cli, before, sizeof before);
    int rv = lists_move_leader(cli, sql);
    for (unsigned i = 0; !rv && i < SWITCH_S * 1000000 / SWITCH_LOOK_US; i++) {
        lists_read_leader(cli, now, sizeof now);
        if (strcmp(now, "0") && strcmp(now, before)) {
            snprintf(done, sizeof done, "Node %s leads.", now);
            cli_done(cli, done);
            return OUTCOME_OK;
        }
        usleep(SWITCH_LOOK_US);
    }
    return rv ? rv
              : report_error(
                    "member lead: node %s still leads after %d s; holdfast status shows whether the other node is reachable and has caught up",
                    before, SWITCH_S);
}

/* Does row `i` of the alarms name an errant replica, and has nobody acknowledged it yet? */
static bool lists_is_errant_alarm(const struct result *r, size_t i)
{
    return !strcmp(rows_cell(r, i, "Kind"), "errant_replica") &&
           !value_is_yes(result_get(r, i, "Acknowledged")) && result_get(r, i, "Source") &&
           result_get(r, i, "Text");
}

static void lists_print_errant(struct buf *b, const struct result *alarms)
{
    bool any = false;
    for (size_t i = 0; i < alarms->nrows; i++) {
        if (lists_is_errant_alarm(alarms, i)) {
            out_text(b, any ? "  " : "\nErrant:\n  ", result_get(alarms, i, "Source"), ": ");
            out_text(b, "", result_get(alarms, i, "Text"), "\n");
            any = true;
        }
    }
}

static void lists_json_errant(struct json *j, const struct result *alarms)
{
    json_open(j, "errant", '[');
    for (size_t i = 0; i < alarms->nrows; i++) {
        if (lists_is_errant_alarm(alarms, i)) {
            json_open(j, NULL, '{');
            json_str(j, "replica", result_get(alarms, i, "Source"));
            json_str(j, "gtids", result_get(alarms, i, "From_gtid"));
            json_str(j, "since", result_get(alarms, i, "Since"));
            json_str(j, "text", result_get(alarms, i, "Text"));
            json_number(j, "alarm", result_get(alarms, i, "Id"));
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}

/* Nodes refuse errant replicas, so these are not connected. They are in the alarms until somebody
 * acknowledges them. If this account may not see the alarms, only the connected replicas are
 * listed. */
int cmd_replica_list(struct cli *cli)
{
    LOCAL_RESULT(r);
    LOCAL_RESULT(alarms);
    struct errmsg em = {""};
    int rv = node_query(&cli->node, "SHOW CLUSTER REPLICAS", &r);
    int heard = rv ? rv : cli_try(cli, "SHOW ALARMS", &alarms, &em);
    bool told = !heard;
    rv = heard == OUTCOME_FAILED ? rv : heard;
    if (!rv && cli->json) {
        struct json j = json_begin(&cli->out, '{');
        json_rows(&j, "replicas", &r);
        if (told) {
            lists_json_errant(&j, &alarms);
        } else {
            json_str(&j, "errant", NULL);
            json_str(&j, "errant_error", em.text);
        }
        json_end(&j, '}');
    } else if (!rv) {
        cli_print_rows(cli, &r, "No replica is connected.");
        if (told) {
            lists_print_errant(&cli->out, &alarms);
        }
    }
    return rv;
}

int cmd_alarm_ack(struct cli *cli)
{
    char sql[64];
    const char *id = cli->words[0];
    unsigned long number;
    if (input_read_number(id, LONG_MAX, &number)) {
        return report_usage("alarm ack: invalid alarm id '%s'; holdfast alarm list shows the ids",
                            id);
    }
    snprintf(sql, sizeof sql, "ACKNOWLEDGE ALARM %s", id);
    return cli_change(cli, sql, "The alarm is acknowledged.");
}

/* Turns an age such as "36h" into the time that it means, in SQL's form. False: the text is not an
 * age. */
static bool lists_parse_age(const char *text, char *time_text, size_t size)
{
    static const char units[] = "smhd";
    static const unsigned seconds[] = {1, 60, 3600, 86400};
    size_t digits = strspn(text, "0123456789");
    const char *unit = digits && text[digits] ? strchr(units, text[digits]) : NULL;
    struct tm tm;
    if (!unit || text[digits + 1] || digits > 9) {
        return false;
    }
    time_t then = time(NULL) - (time_t)(strtoul(text, NULL, 10) * seconds[unit - units]);
    return gmtime_r(&then, &tm) && strftime(time_text, size, "%Y-%m-%d %H:%M:%S", &tm) > 0;
}

static void lists_put_events_query(const struct cli *cli, const char *file, unsigned long from,
                                   unsigned long limit, struct buf *sql)
{
    char ago[32];
    buf_reset(sql);
    buf_str(sql, "SHOW BINLOG EVENTS");
    if (file) {
        sql_literal(sql, " IN ", file);
    }
    if (from) {
        buf_printf(sql, " FROM %lu", from);
    }
    if (cli->since) {
        sql_literal(sql, " SINCE ",
                    lists_parse_age(cli->since, ago, sizeof ago) ? ago : cli->since);
    }
    buf_printf(sql, " LIMIT %lu WITH TIME", limit);
}

/* Reads the events into `r`.
 *
 * With --since, a node searches only a part of a large file for each statement. If it has not found
 * the time yet, it returns the last event that is too early, with a warning. The next statement
 * continues there. */
static int lists_read_events(struct cli *cli, unsigned long limit, struct result *r)
{
    LOCAL_BUF(sql, STATEMENT_MAX);
    char file[256] = "";
    unsigned long from = cli->from;
    bool early = true;
    int rv = 0;
    while (!rv && early) {
        lists_put_events_query(cli,
                               file[0]       ? file
                               : cli->nwords ? cli->words[0]
                                             : NULL,
                               from, limit, &sql);
        rv = node_query(&cli->node, buf_cstr(&sql), r);
        const char *end = result_get(r, 0, "End_log_pos"), *name = result_get(r, 0, "Log_name");
        early = !rv && cli->since && r->nrows == 1 && r->warnings && end && name;
        if (early) {
            from = strtoul(end, NULL, 10);
            snprintf(file, sizeof file, "%s", name);
        }
    }
    return rv;
}

int cmd_log_events(struct cli *cli)
{
    LOCAL_RESULT(r);
    unsigned long limit = cli->limit ? cli->limit : EVENTS_DEFAULT;
    int rv = lists_read_events(cli, limit + 1, &r); /* one more, to see whether events follow */
    const char *next = !rv && r.nrows > limit ? result_get(&r, limit, "Pos") : NULL,
               *name = next ? result_get(&r, limit, "Log_name") : NULL;
    r.nrows = next ? limit : r.nrows;
    if (!rv) {
        cli_print_rows(cli, &r, "There are no events there.");
    }
    if (next) {
        report_note("more events follow: holdfast log events %s --from %s%s%s%s",
                    cli->nwords && !cli->since ? cli->words[0]
                    : name                     ? name
                                               : "",
                    next, cli->since ? " --since '" : "", cli->since ? cli->since : "",
                    cli->since ? "'" : "");
    } else if (!rv && r.warnings) {
        cli_warnings(cli);
    }
    return rv;
}

static void lists_print_verdict(struct buf *b, const struct result *r)
{
    const char *what = rows_cell(r, 0, "What");
    out_text(b, "", rows_cell(r, 0, "Log_name"), ": ");
    out_text(b, "", rows_cell(r, 0, "Size"), " bytes, ");
    out_text(b, "", rows_cell(r, 0, "Events"), " events, ");
    out_text(b, "", rows_cell(r, 0, "State"), what[0] ? ": " : "");
    out_text(b, "", what, "\n");
}

/* Allows the next answer as much time as a slow disk needs for this many bytes, or more if --rate
 * is slower. */
static void lists_set_patience(struct cli *cli, uint64_t bytes)
{
    /* SLOW_DISK: the read rate to expect of a slow disk, MiB per second. LONGEST: upper bound of
     * the extra time limit, seconds. */
    enum { SLOW_DISK = 4, LONGEST = 1000000 };
    uint64_t rate = cli->has_rate && cli->rate > 0 && cli->rate < SLOW_DISK ? cli->rate : SLOW_DISK;
    uint64_t seconds = (bytes >> 20) / rate;
    cli->node.extra_time = seconds < LONGEST ? (unsigned)seconds : LONGEST;
}

/* Verifies one file and prints the result, or adds it to the list `j`. *sound is set to true if the
 * file needs no action. */
static int lists_verify_file(struct cli *cli, const char *era, const char *name, struct json *j,
                             bool *sound)
{
    LOCAL_BUF(sql, STATEMENT_MAX);
    LOCAL_RESULT(r);
    buf_printf(&sql, "CHECK BINARY LOGS ERA %llu", strtoull(era, NULL, 10));
    sql_literal(&sql, " FROM ", name);
    sql_literal(&sql, " TO ", name);
    if (cli->has_rate) {
        buf_printf(&sql, " RATE %lu", cli->rate);
    }
    buf_str(&sql, cli->rebuild ? " REBUILD" : "");
    int rv = node_query(&cli->node, buf_cstr(&sql), &r);
    if (!rv && (r.nrows != 1 || r.ncols < 6)) {
        rv = report_error("log verify: the node's answer for %s is invalid", name);
    } else if (!rv) {
        const char *state = rows_cell(&r, 0, "State");
        *sound = !strcmp(state, "sound") || !strcmp(state, "index rebuilt");
        if (j) {
            json_row(j, &r, 0);
        } else {
            lists_print_verdict(&cli->out, &r);
        }
    }
    return rv;
}

static uint64_t lists_file_size(const struct result *files, size_t row)
{
    return strtoull(rows_cell(files, row, "File_size"), NULL, 10);
}

/* Replaces the last line of the terminal by the progress:
 *
 *     [######........]  42%  12.3 of 29.1 GiB  mysql-bin.000017 */
static void lists_show_progress(uint64_t done, uint64_t total, const char *name)
{
    static const double gib = 1 << 30;
    char bar[BAR + 1];
    size_t full = total ? (size_t)((double)done / (double)total * BAR) : BAR;
    for (size_t i = 0; i < BAR; i++) {
        bar[i] = i < full ? '#' : '.';
    }
    bar[BAR] = '\0';
    fprintf(stderr, "\r[%s] %3.0f%%  %.1f of %.1f GiB  %.40s\033[K", bar,
            total ? (double)done / (double)total * 100 : 100, (double)done / gib,
            (double)total / gib, name);
}

/* Verifies all files that SHOW ALL BINARY LOGS has listed. *bad: the number of files that are not
 * sound. */
static int lists_verify_files(struct cli *cli, const struct result *files, struct json *j,
                              size_t *bad)
{
    bool terminal = isatty(STDERR_FILENO);
    uint64_t total = 0, done = 0;
    int rv = 0;
    for (size_t i = 0; i < files->nrows; i++) {
        total += lists_file_size(files, i);
    }
    for (size_t i = 0; !rv && i < files->nrows; i++) {
        const char *name = rows_cell(files, i, "Log_name");
        bool sound = false;
        if (terminal) {
            lists_show_progress(done, total, name);
        }
        lists_set_patience(cli, lists_file_size(files, i));
        rv = lists_verify_file(cli, rows_cell(files, i, "Era"), name, j, &sound);
        *bad += !rv && !sound;
        done += lists_file_size(files, i);
    }
    if (terminal && files->nrows > 0) {
        fprintf(stderr, "\r\033[K");
    }
    return rv;
}

int cmd_log_verify(struct cli *cli)
{
    LOCAL_RESULT(files);
    struct json j;
    size_t bad = 0;
    int rv = node_query(&cli->node, "SHOW ALL BINARY LOGS", &files);
    if (!rv && files.ncols < 3) {
        rv = report_error("log verify: the node's list of files is invalid");
    }
    if (!rv && cli->json) {
        j = json_begin(&cli->out, '[');
    }
    rv = rv ? rv : lists_verify_files(cli, &files, cli->json ? &j : NULL, &bad);
    if (!rv && cli->json) {
        json_end(&j, ']');
    } else if (!rv && files.nrows == 0) {
        buf_str(&cli->out, "There are no binlog files yet.\n");
    }
    return rv || !bad ? rv : report_error("log verify: %zu of the files have errors", bad);
}

/* Appends the beginning of the PURGE statement. `to` is a file name; "2/mysql-bin.000007" is the
 * file of era 2. */
static void lists_put_purge_to(struct buf *sql, const char *to)
{
    size_t digits = strspn(to, "0123456789");
    bool era = digits > 0 && digits < 20 && to[digits] == '/';
    buf_str(sql, "PURGE BINARY LOGS");
    if (era) {
        buf_printf(sql, " ERA %.*s", (int)digits, to);
    }
    sql_literal(sql, " TO ", era ? to + digits + 1 : to);
}

static int lists_run_purge(struct cli *cli, const char *sql)
{
    LOCAL_RESULT(r);
    bool nothing = false;
    int rv = node_query(&cli->node, sql, &r);
    if (!rv && r.warnings && !cli_try(cli, "SHOW WARNINGS", &r, NULL)) {
        for (size_t i = 0; i < r.nrows; i++) {
            const char *text = rows_cell(&r, i, "Message");
            report_warn("%s", text);
            nothing = nothing || strstr(text, "; purged 0 of ");
        }
    }
    if (!rv) {
        cli_done(cli, nothing ? "Nothing was purged."
                              : "The purge is done; holdfast log list shows the remaining files.");
    }
    return rv;
}

int cmd_log_purge(struct cli *cli)
{
    LOCAL_BUF(sql, STATEMENT_MAX);
    char ago[32];
    int rv;
    if (!cli->to == !cli->before) {
        return report_usage("log purge: give either --to FILE or --before TIME");
    }
    if (cli->to) {
        lists_put_purge_to(&sql, cli->to);
    } else {
        sql_literal(&sql, "PURGE BINARY LOGS BEFORE ",
                    lists_parse_age(cli->before, ago, sizeof ago) ? ago : cli->before);
    }
    buf_str(&sql, cli->force ? " FORCE" : "");
    if (cli->dry_run) {
        buf_str(&sql, " DRY RUN");
        rv = cli_list(cli, buf_cstr(&sql), "No file would be purged.");
        if (!rv) {
            cli_warnings(cli);
        }
    } else {
        rv = lists_run_purge(cli, buf_cstr(&sql));
    }
    return rv;
}

int cmd_gtid_show(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW STATUS LIKE 'Holdfast_gtid_executed'", &r);
    const char *set = rv ? NULL : status_get(&r, "gtid_executed");
    if (!rv && !set) {
        rv = report_error("this is not a Holdfast node: the server calls itself %s",
                          conn_version(cli->node.conn));
    } else if (!rv && cli->json) {
        struct json j = json_begin(&cli->out, '{');
        json_str(&j, "executed", set);
        json_end(&j, '}');
    } else if (!rv) {
        out_text(&cli->out, "", set, "\n");
    }
    return rv;
}

/* ---- sql ---- */

static int lists_read_stdin(struct buf *sql)
{
    int rv = input_read_all(STDIN_FILENO, sql);
    if (rv) {
        return rv == E_TOOBIG ? report_usage("sql: the statement is too long")
                              : report_usage("sql: cannot read the statement: %s", strerror(errno));
    }
    return memchr(buf_cstr(sql), 0, sql->len)
               ? report_usage("sql: the statement contains a NUL byte")
               : OUTCOME_OK;
}

static int lists_read_statement(const struct cli *cli, struct buf *sql)
{
    if (cli->nwords == 1 && strcmp(cli->words[0], "-") == 0) {
        return lists_read_stdin(sql);
    }
    for (size_t i = 0; i < cli->nwords; i++) {
        buf_str(sql, i ? " " : "");
        buf_str(sql, cli->words[i]);
    }
    return sql->err ? report_usage("sql: the statement is too long") : OUTCOME_OK;
}

/* Removes spaces, ';' and \G from the end. True: there was a \G. */
static bool lists_trim_statement(struct buf *sql)
{
    while (sql->len && strchr("; \t\r\n", sql->data[sql->len - 1])) {
        sql->len--;
    }
    if (sql->len < 2 || memcmp(sql->data + sql->len - 2, "\\G", 2) != 0) {
        return false;
    }
    sql->len -= 2;
    return true;
}

static void lists_json_result(struct buf *b, const struct result *r)
{
    struct json j = json_begin(b, '{');
    if (r->has_rows) {
        json_open(&j, "columns", '[');
        for (size_t i = 0; i < r->ncols; i++) {
            json_str(&j, NULL, result_column_name(r, i));
        }
        json_close(&j, ']');
        json_open(&j, "rows", '[');
        for (size_t row = 0; row < r->nrows; row++) {
            json_open(&j, NULL, '[');
            for (size_t i = 0; i < r->ncols; i++) {
                json_cell(&j, NULL, r, row, i);
            }
            json_close(&j, ']');
        }
        json_close(&j, ']');
    } else {
        json_bool(&j, "ok", true);
        json_u64(&j, "affected", r->affected);
    }
    json_end(&j, '}');
}

int cmd_sql(struct cli *cli)
{
    LOCAL_SECRET(sql, STATEMENT_MAX);
    LOCAL_RESULT(r);
    bool vertical = false;
    int rv = lists_read_statement(cli, &sql);
    if (!rv) {
        vertical = lists_trim_statement(&sql);
        rv = sql.len ? node_query(&cli->node, buf_cstr(&sql), &r)
                     : report_usage("sql: the statement is empty");
    }
    if (!rv && r.warnings) {
        cli_warnings(cli);
    }
    if (!rv && cli->json) {
        lists_json_result(&cli->out, &r);
    } else if (!rv && r.has_rows) {
        if (vertical) {
            out_vertical(&cli->out, &r);
        } else {
            out_table(&cli->out, &r, TITLES_RAW, 0);
        }
    } else if (!rv) {
        buf_printf(&cli->out, "OK, %llu affected\n", (unsigned long long)r.affected);
    }
    return rv;
}

/* ---- settings ---- */

int cmd_setting_set(struct cli *cli)
{
    const char *text = cli->words[0], *value = strchr(text, '=');
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
    size_t n = value ? (size_t)(value - text) : 0;
    if (n == 0 || strspn(text, letters) != n || !value[1]) {
        return report_usage(
            "setting set: '%s' is not NAME=VALUE; holdfast setting list shows the names", text);
    }
    LOCAL_SECRET(sql, 4096);
    buf_printf(&sql, "SET GLOBAL holdfast_%.*s = ", (int)n, text);
    if (strcmp(value + 1, "DEFAULT") == 0) {
        buf_str(&sql, "DEFAULT");
    } else {
        sql_literal(&sql, "", value + 1);
    }
    return sql.err ? report_usage("setting set: the value is too long")
                   : cli_change(cli, buf_cstr(&sql), "The setting is changed.");
}

/* ---- GTID sets ---- */

/* This program parses GTID sets of both flavours itself, so an invalid set is an error in the
 * command line. It also computes the difference of two sets, because MariaDB has no function for
 * that. */

/* SET_TEXT_MAX: bytes of a GTID set as text. WAIT_PATIENCE: seconds that the answer may take longer
 * than --timeout. */
enum { SET_TEXT_MAX = 64 << 20, WAIT_PATIENCE = 5 };

/* Parses a GTID set. FLAVOUR_NONE: the flavour is unknown; only MySQL's sets contain a colon. NULL:
 * the set is invalid; the reason was printed. */
static struct gtid_set *setting_parse_gtids(const char *text, const char *what,
                                            enum flavour flavour)
{
    struct errmsg em = {""};
    if (flavour == FLAVOUR_NONE) {
        flavour = strchr(text, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB;
    }
    struct gtid_set *set = gtid_set_new(flavour);
    if (gtid_set_parse(set, text, strlen(text), &em)) {
        report_usage("%s: %s", what, em.text);
        gtid_set_free(set);
        return NULL;
    }
    return set;
}

static int setting_ask_held(struct cli *cli, enum flavour flavour, struct gtid_set **held)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW STATUS LIKE 'Holdfast_gtid_executed'", &r);
    const char *text = rv ? NULL : status_get(&r, "gtid_executed");
    if (!rv) {
        bool other = text && *text && (strchr(text, ':') != NULL) != (flavour == FLAVOUR_MYSQL);
        *held = text && !other ? setting_parse_gtids(text, "the node's GTIDs", flavour) : NULL;
        rv = *held   ? OUTCOME_OK
             : other ? report_usage("the cluster holds GTIDs of the other flavour: %.80s", text)
                     : report_error("the node did not send its GTIDs");
    }
    return rv;
}

/* Appends the transactions that are in `of` and not in `without`. */
static void setting_put_difference(struct buf *b, const struct gtid_set *of,
                                   const struct gtid_set *without)
{
    LOCAL_GTIDS(rest) = gtid_set_copy(of);
    (void)gtid_set_subtract(rest, without); /* cannot fail: both have the same flavour */
    gtid_set_print(rest, b);
}

int cmd_gtid_missing(struct cli *cli)
{
    struct gtid_set *given = setting_parse_gtids(cli->words[0], "gtid missing", FLAVOUR_NONE),
                    *held = NULL;
    int rv = given ? setting_ask_held(cli, gtid_set_flavour(given), &held) : OUTCOME_USAGE;
    if (!rv) {
        LOCAL_BUF(here, SET_TEXT_MAX);
        LOCAL_BUF(there, SET_TEXT_MAX);
        setting_put_difference(&here, given, held);
        setting_put_difference(&there, held, given);
        if (cli->json) {
            struct json j = json_begin(&cli->out, '{');
            json_str(&j, "missing_here", buf_cstr(&here));
            json_str(&j, "missing_there", buf_cstr(&there));
            json_end(&j, '}');
        } else {
            buf_printf(&cli->out, "missing here:  %s\n", here.len ? buf_cstr(&here) : "nothing");
            buf_printf(&cli->out, "missing there: %s\n", there.len ? buf_cstr(&there) : "nothing");
        }
    }
    gtid_set_free(given);
    gtid_set_free(held);
    return rv;
}

int cmd_gtid_wait(struct cli *cli)
{
    LOCAL_GTIDS(set) = setting_parse_gtids(cli->words[0], "gtid wait", FLAVOUR_NONE);
    if (!set) {
        return OUTCOME_USAGE;
    }
    LOCAL_SECRET(sql, SET_TEXT_MAX);
    LOCAL_RESULT(r);
    sql_literal(&sql,
                gtid_set_flavour(set) == FLAVOUR_MYSQL ? "SELECT WAIT_FOR_EXECUTED_GTID_SET("
                                                       : "SELECT MASTER_GTID_WAIT(",
                cli->words[0]);
    buf_printf(&sql, ", %u) AS answer", cli->node.timeout);
    cli->node.extra_time = WAIT_PATIENCE;
    int rv = node_query(&cli->node, buf_cstr(&sql), &r);
    if (!rv && strcmp(rows_cell(&r, 0, "answer"), "0") != 0) {
        rv = report_error(
            "gtid wait: the cluster does not hold the whole set after %u seconds; to see what is missing: holdfast gtid missing SET",
            cli->node.timeout);
    } else if (!rv) {
        cli_done(cli, "The cluster holds it.");
    }
    return rv;
}
