/* cmd_log.c: `holdfast log …`: searches, lists, verifies and purges the binlog files. */
#include "tools/cli/cli.h"

#include "protocol/admin/errors.h"
#include "protocol/admin/states.h"
#include "protocol/base/units.h"
#include "tools/common/client/progress.h"
#include "tools/rows/log/decoder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int EVENTS_DEFAULT = 1000; /* events to list without --limit */

[[nodiscard]] int cmd_log_list(struct cli *cli)
{
    return cli_list(cli, "SHOW ALL BINARY LOGS", "There are no binlog files yet.");
}

static void log_put_time(struct buf *sql, const char *before, uint32_t time)
{
    char text[LOG_TIME_SIZE];
    log_time_text(time, text);
    sql_literal(sql, before, text);
}

/* The beginning and the end of a command that prints a line for each thing that it finds. */
static struct run *log_begin_lines(struct cli *cli)
{
    static struct run run;
    cli->options.run.json = cli->json;
    run_begin(&run, &cli->node, &cli->options.run);
    return &run;
}

[[nodiscard]] static int log_end_lines(struct cli *cli, struct run *r)
{
    LOCAL_BUF(unused, CLI_STATEMENT_MAX);
    int rv = run_end(r, &unused);
    if (rv && cli->json) { /* a line, like the others */
        struct json j = json_begin_line(&cli->out);
        cli_put_outcome(cli, &j, rv);
        json_end(&j, '}');
    }
    return rv;
}

[[nodiscard]] int cmd_log_find(struct cli *cli)
{
    struct run *r = log_begin_lines(cli);
    find_transactions(r, &cli->options.find);
    return log_end_lines(cli, r);
}

[[nodiscard]] int cmd_log_show(struct cli *cli)
{
    struct run *r = log_begin_lines(cli);
    struct show_options *options = &cli->options.show;
    options->names = cli->words;
    options->n_names = cli->nwords;
    if (cli->nwords && options->since) {
        run_fail_usage(r, "log show: give either GTIDs or --since");
    } else if (!cli->nwords && !options->since && !options->key && !options->follow) {
        run_fail_usage(r, "log show: name a GTID (holdfast log find prints them), or give --since, "
                          "--key or --follow");
    } else {
        show_transactions(r, options);
    }
    return log_end_lines(cli, r);
}

/* ---- events ---- */

[[nodiscard]] static int log_read_events(struct cli *cli, unsigned long limit, struct result *r)
{
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    buf_str(&sql, "SHOW BINLOG EVENTS");
    if (cli->nwords) {
        sql_literal(&sql, " IN ", cli->words[0]);
    }
    if (cli->options.events.from) {
        buf_printf(&sql, " FROM %lu", cli->options.events.from);
    }
    if (cli->options.events.since) {
        log_put_time(&sql, " SINCE ", cli->options.events.since);
    }
    buf_printf(&sql, " LIMIT %lu WITH TIME", limit);
    return node_query(&cli->node, buf_cstr(&sql), r);
}

[[nodiscard]] int cmd_log_events(struct cli *cli)
{
    LOCAL_RESULT(r);
    char since[LOG_TIME_SIZE];
    log_time_text(cli->options.events.since, since);
    unsigned long limit = cli->options.events.limit ? cli->options.events.limit : EVENTS_DEFAULT;
    int rv = log_read_events(cli, limit + 1, &r); /* one more, to see whether events follow */
    if (rv) {
        return rv;
    }
    if (r.nrows > limit && cli->options.events.since) {
        report_note("more events follow: holdfast log events %s --from %s --since '%s'",
                    rows_text(&r, limit, EVENT_Log_name), rows_text(&r, limit, EVENT_Pos), since);
    } else if (r.nrows > limit) {
        report_note("more events follow: holdfast log events %s --from %s",
                    cli->nwords ? cli->words[0] : rows_text(&r, limit, EVENT_Log_name),
                    rows_text(&r, limit, EVENT_Pos));
    } else if (r.warnings) {
        cli_warnings(cli);
    }
    r.nrows = r.nrows > limit ? limit : r.nrows;
    cli_print_rows(cli, &r, "There are no events there.");
    return OUTCOME_OK;
}

/* ---- verify ---- */

static void log_print_verdict(struct buf *b, const struct result *r)
{
    const char *what = rows_text(r, 0, FILE_CHECK_What);
    out_text(b, "", rows_text(r, 0, FILE_CHECK_Log_name), ": ");
    buf_printf(b, "%s, ",
               units_size_text(strtoull(rows_text(r, 0, FILE_CHECK_Size), nullptr, 10)).text);
    out_text(b, "", rows_text(r, 0, FILE_CHECK_Events), " events, ");
    out_text(b, "", rows_text(r, 0, FILE_CHECK_State), what[0] ? ": " : "");
    out_text(b, "", what, "\n");
}

/* Allows the next answer as much time as a slow disk needs for this many bytes, or more if --rate
 * is slower. */
static void log_allow_time(struct cli *cli, uint64_t bytes)
{
    /* SLOW_DISK: the read rate to expect of a slow disk, MiB per second. LONGEST: upper bound of
     * the extra time, seconds. */
    constexpr int SLOW_DISK = 4;
    constexpr int LONGEST = 1000000;
    uint64_t rate = cli->options.verify.has_rate && cli->options.verify.rate > 0 &&
                            cli->options.verify.rate < SLOW_DISK
                        ? cli->options.verify.rate
                        : SLOW_DISK;
    uint64_t seconds = (bytes >> 20) / rate;
    cli->node.extra_time = seconds < LONGEST ? (unsigned)seconds : LONGEST;
}

/* Verifies one file and prints the result, or adds it to the list `j`. *sound is set to true if the
 * file needs no action. */
[[nodiscard]] static int log_verify_file(struct cli *cli, const char *era, const char *name,
                                         struct json *j, bool *sound)
{
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    LOCAL_RESULT(r);
    buf_printf(&sql, "CHECK BINARY LOGS ERA %llu", strtoull(era, nullptr, 10));
    sql_literal(&sql, " FROM ", name);
    sql_literal(&sql, " TO ", name);
    if (cli->options.verify.has_rate) {
        buf_printf(&sql, " RATE %lu", cli->options.verify.rate);
    }
    buf_str(&sql, cli->options.verify.rebuild ? " REBUILD" : "");
    int rv = node_query(&cli->node, buf_cstr(&sql), &r);
    if (!rv && (r.nrows != 1 || r.ncols < 6)) {
        rv = report_error(ERROR_invalid_answer, "log verify: the node's answer for %s is invalid",
                          name);
    } else if (!rv) {
        int status = state_name_find(FILE_STATUS_NAMES, FILE_STATUSES,
                                     rows_text(&r, 0, FILE_CHECK_State));
        *sound = status == FILE_IS_SOUND || status == FILE_INDEX_IS_REBUILT;
        if (j) {
            json_row(j, nullptr, &r, 0);
        } else {
            log_print_verdict(&cli->out, &r);
        }
    }
    return rv;
}

static uint64_t log_file_size(const struct result *files, size_t row)
{
    return strtoull(rows_text(files, row, LOG_File_size), nullptr, 10);
}

/* The files before this row are not on the nodes. */
static size_t log_first_local(const struct result *files)
{
    size_t row = 0;
    while (row < files->nrows &&
           state_name_find(LOG_STATE_NAMES, LOG_STATES, rows_text(files, row, LOG_State)) >=
               LOG_IS_ARCHIVED) {
        row++;
    }
    return row;
}

/* Verifies the local files that SHOW ALL BINARY LOGS has listed. *bad: the number of files that are
 * not sound. */
[[nodiscard]] static int log_verify_files(struct cli *cli, const struct result *files,
                                          struct json *j, size_t *bad)
{
    uint64_t total = 0, done = 0;
    int rv = 0;
    for (size_t i = log_first_local(files); i < files->nrows; i++) {
        total += log_file_size(files, i);
    }
    for (size_t i = log_first_local(files); !rv && i < files->nrows; i++) {
        const char *name = rows_text(files, i, LOG_Log_name);
        bool sound = false;
        progress_show(done, total, "%s of %s  %s", units_size_text(done).text,
                      units_size_text(total).text, name);
        log_allow_time(cli, log_file_size(files, i));
        rv = log_verify_file(cli, rows_text(files, i, LOG_Era), name, j, &sound);
        *bad += !rv && !sound;
        done += log_file_size(files, i);
    }
    progress_clear();
    return rv;
}

[[nodiscard]] int cmd_log_verify(struct cli *cli)
{
    LOCAL_RESULT(files);
    struct json j;
    size_t bad = 0;
    int rv = node_query(&cli->node, "SHOW ALL BINARY LOGS", &files);
    if (rv) {
        return rv;
    }
    if (files.ncols < 3) {
        return report_error(ERROR_invalid_answer,
                            "log verify: the node's list of files is invalid");
    }
    if (cli->json) {
        j = json_begin(&cli->out, '{');
        json_open(&j, "files", '[');
    } else if (files.nrows == 0) {
        buf_str(&cli->out, "There are no binlog files yet.\n");
    } else if (log_first_local(&files)) {
        buf_printf(&cli->out,
                   "%zu older files are not on the nodes; for them, run holdfast archive verify.\n",
                   log_first_local(&files));
    }
    rv = log_verify_files(cli, &files, cli->json ? &j : nullptr, &bad);
    if (!rv && bad) {
        rv = report_error(ERROR_binlog_damaged, "log verify: %zu of the files have errors", bad);
    }
    if (cli->json) {
        json_close(&j, ']');
        cli_put_outcome(cli, &j, rv);
        json_end(&j, '}');
    }
    return rv;
}

/* ---- purge ---- */

/* Appends the beginning of the PURGE statement. `to` is a file name; "2/mysql-bin.000007" is the
 * file of era 2. */
static void log_put_purge_to(struct buf *sql, const char *to)
{
    size_t digits = strspn(to, "0123456789");
    bool era = digits > 0 && digits < 20 && to[digits] == '/';
    buf_str(sql, "PURGE BINARY LOGS");
    if (era) {
        buf_printf(sql, " ERA %.*s", (int)digits, to);
    }
    sql_literal(sql, " TO ", era ? to + digits + 1 : to);
}

[[nodiscard]] static int log_run_purge(struct cli *cli, const char *sql)
{
    LOCAL_RESULT(r);
    bool kept_all = false;
    int rv = node_query(&cli->node, sql, &r);
    if (rv) {
        return rv;
    }
    if (r.warnings && !node_try(&cli->node, "SHOW WARNINGS", &r)) {
        for (size_t i = 0; i < r.nrows; i++) {
            report_warn("%s", rows_text(&r, i, WARNING_Message));
            kept_all = kept_all ||
                       strtoul(rows_text(&r, i, WARNING_Code), nullptr, 10) == ERROR_nothing_purged;
        }
    }
    cli_done_with(cli,
                  kept_all ? "Nothing was purged."
                           : "The purge is done; holdfast log list shows the remaining files.",
                  "all_still_needed", kept_all);
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_log_purge(struct cli *cli)
{
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    int rv;
    if (!cli->options.purge.to == !cli->options.purge.before) {
        return report_usage("log purge: give either --to FILE or --before TIME");
    }
    if (cli->options.purge.before > time(nullptr)) {
        char text[LOG_TIME_SIZE];
        log_time_text(cli->options.purge.before, text);
        return report_usage(
            "log purge: %s UTC is in the future. For a local time, add its offset: 14:03+02:00",
            text);
    }
    if (cli->options.purge.to) {
        log_put_purge_to(&sql, cli->options.purge.to);
    } else {
        log_put_time(&sql, "PURGE BINARY LOGS BEFORE ", cli->options.purge.before);
    }
    buf_str(&sql, cli->options.purge.force ? " FORCE" : "");
    if (cli->options.run.dry_run) {
        buf_str(&sql, " DRY RUN");
        rv = cli_list_dry_run(cli, buf_cstr(&sql), "files", "No file would be purged.");
        if (!rv) {
            cli_warnings(cli);
        }
    } else {
        rv =
            cli->options.purge.force
                ? cli_confirm_on_terminal(
                      cli,
                      "a replica that needs a purged file must be rebuilt, and no restore can pass a file that is not archived")
                : OUTCOME_OK;
        rv = rv ? rv : log_run_purge(cli, buf_cstr(&sql));
    }
    return rv;
}
