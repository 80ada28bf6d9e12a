/* cmd_undo.c: `holdfast undo`. The work is in tools/rows/undo. */
#include "tools/cli/cli.h"

[[nodiscard]] static int undo_check_options(const struct cli *cli)
{
    const struct undo_options *options = &cli->options.undo;
    if (options->sql && (options->apply || cli->json)) {
        return report_usage("undo: --sql cannot be given with --apply or --format json");
    }
    if (options->batch && !options->apply) {
        return report_usage("undo: --batch needs --apply");
    }
    return OUTCOME_OK;
}

/* The JSON has the conflicts and the reason of a refusal, so it is also printed after a failure. */
[[nodiscard]] int cmd_undo(struct cli *cli)
{
    static struct run run;
    struct undo_options *options = &cli->options.undo;
    LOCAL_BUF(unused, CLI_STATEMENT_MAX);
    int rv = undo_check_options(cli);
    if (rv) {
        return rv;
    }
    options->names = cli->words;
    options->n_names = cli->nwords;
    options->apply = options->apply && !cli->options.run.dry_run;
    cli->options.run.json = cli->json;
    run_begin(&run, &cli->node, &cli->options.run);
    struct json j = json_begin(&cli->out, '{');
    undo_transactions(&run, options, &j);
    rv = run_end(&run, &unused);
    cli_put_outcome(cli, &j, rv);
    json_end(&j, '}');
    if (!cli->json) {
        buf_reset(&cli->out);
    }
    return rv;
}
