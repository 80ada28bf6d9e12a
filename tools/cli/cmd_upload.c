/* cmd_upload.c: the commands of `holdfast archive …` that need a cluster, and `rotate archive-key`.
 */
#include "tools/cli/cli.h"

#include "tools/backup/create/rotate_key.h"
#include "tools/common/client/grid.h"

#include <stdio.h>

constexpr int TITLE_WIDTH = 20;

[[nodiscard]] int cmd_archive_set(struct cli *cli)
{
    struct set_options *options = &cli->options.upload.set;
    struct archive_access access = cli->options.archive.access;
    size_t members = 0;
    access.url = cli->words[0];
    options->dry_run = cli->options.run.dry_run;
    int rv = upload_set(&cli->node, &access, options, &members);
    if (!rv) {
        LOCAL_BUF(text, 1024);
        buf_printf(&text, "%s can write to this URL and read from it%s.%s",
                   members == 1 ? "The member" : "All members",
                   access.key_file ? ", with the same key" : "",
                   options->dry_run ? ""
                                    : " The binlog is being archived; see holdfast archive show.");
        cli_done_with(cli, buf_cstr(&text), "dry_run", options->dry_run);
    }
    return rv;
}

[[nodiscard]] int cmd_rotate_archive_key(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    rotate_archive_key(r, cli->options.archive.access.key_file, cli->words[0]);
    return procedure_end(cli, r);
}

static void show_archive_json(struct buf *out, const struct result *archive,
                              const struct result *members)
{
    struct json j = json_begin(out, '{');
    if (rows_text(archive, 0, ARCHIVE_Url)[0]) {
        json_open(&j, "archive", '{');
        for (size_t i = 0; i < archive->ncols; i++) {
            char key[64];
            snprintf(key, sizeof key, "%s", result_column_name(archive, i));
            key[0] |= 'a' - 'A';
            json_cell(&j, key, archive, 0, i);
        }
        json_close(&j, '}');
    } else {
        json_str(&j, "archive", nullptr);
    }
    json_open(&j, "members", '[');
    for (size_t row = 0; row < members->nrows; row++) {
        json_open(&j, nullptr, '{');
        json_cell(&j, "node_id", members, row, 0);
        json_cell(&j, "state", members, row, 1);
        json_cell(&j, "last_error", members, row, 2);
        json_close(&j, '}');
    }
    json_close(&j, ']');
    json_end(&j, '}');
}

static void show_archive_text(struct buf *out, const struct result *archive,
                              const struct result *members)
{
    static const struct {
        const char *title;
        enum answer_column column;
    } lines[] = {{"archive", ARCHIVE_Url},
                 {"folder", ARCHIVE_Cluster},
                 {"credentials file", ARCHIVE_Credentials_file},
                 {"CA file", ARCHIVE_Ca_file},
                 {"key file", ARCHIVE_Key_file},
                 {"binlog from", ARCHIVE_First_recoverable},
                 {"binlog until", ARCHIVE_Last_recoverable},
                 {"oldest file", ARCHIVE_Oldest_file},
                 {"uploading", ARCHIVE_Next_file},
                 {"lag in bytes", ARCHIVE_Lag_bytes},
                 {"lag in seconds", ARCHIVE_Lag_seconds}};
    if (!rows_text(archive, 0, ARCHIVE_Url)[0]) {
        buf_str(out, "There is no archive. To create one: holdfast archive set URL\n");
        return;
    }
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        out_pair(out, 0, TITLE_WIDTH, lines[i].title, rows_text(archive, 0, lines[i].column));
    }
    if (members->nrows) {
        static const char *const titles[] = {"node", "state", "last error"};
        buf_str(out, "\n");
        grid_print_rows(out, members, titles, sizeof titles / sizeof *titles, 0);
    }
}

[[nodiscard]] int cmd_archive_show(struct cli *cli)
{
    LOCAL_RESULT(archive);
    LOCAL_RESULT(members);
    /* This one comes first: its answer waits until the node has caught up with the leader. */
    bool has_leader = !node_try(&cli->node, "SHOW ARCHIVE MEMBERS", &members);
    int rv = node_query(&cli->node, "SHOW ARCHIVE", &archive);
    if (rv) {
        return rv;
    }
    if (!has_leader) {
        report_warn("no leader answers, so the members are not listed");
    }
    (cli->json ? show_archive_json : show_archive_text)(&cli->out, &archive, &members);
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_archive_off(struct cli *cli)
{
    LOCAL_RESULT(archive);
    int rv = node_query(&cli->node, "SHOW ARCHIVE", &archive);
    const char *url = rows_text(&archive, 0, ARCHIVE_Url);
    if (!rv && url[0]) {
        report_warn(
            "the objects in %s stay, but nothing is added, and replicas no longer get the files that only the archive has",
            url);
    }
    if (!rv && url[0] && !cli->options.run.yes && !input_confirm("Stop archiving?")) {
        return report_error(ERROR_not_confirmed,
                            "nothing was changed; --yes stops archiving without a prompt");
    }
    return cli_done(cli, rv ? rv : cli_change(cli, "ALTER ARCHIVE OFF"),
                    url[0] ? "Archiving is off. The objects stay." : "There is no archive.");
}

[[nodiscard]] int cmd_archive_push(struct cli *cli)
{
    const char *data_dir = cli->options.upload.data_dir;
    return data_dir ? upload_push(&cli->node, data_dir)
                    : report_usage("archive push: --data-dir is missing");
}
