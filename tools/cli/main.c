/* main.c: the program `holdfast`, with which people and scripts use a Holdfast node.
 *
 * Happy path: read the command line, ask for the password, run the command, print its output, exit
 * with 0.
 *
 * Failure modes: the command line is wrong, no node can be reached, or the node refuses. Each has
 * its own exit status (enum outcome). The reason goes to standard error, and with
 * --format=json also to standard output, as an object. */
#include "tools/cli/commands.h"

#include "build.h"
#include "protocol/base/check.h"
#include "tools/common/client/progress.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int OUT_MAX = 256 << 20; /* max bytes of the output */
constexpr int FAILED_CHECKS_MAX = 3;

[[nodiscard]] static int main_find_password(struct cli *cli)
{
    for (size_t i = 0; cli->command->flags & COMMAND_READS_GTIDS && i < cli->nwords; i++) {
        if (strcmp(cli->words[i], "-") == 0) {
            input_reserve_stdin();
        }
    }
    if (cli->ask_password) {
        struct errmsg em;
        if (password_ask("Password", cli->node.password, &em)) {
            return report_usage("%s\nTo give it in another way, set HOLDFAST_PASSWORD", em.text);
        }
    } else if (!cli->has_password) {
        const char *given = getenv("HOLDFAST_PASSWORD");
        size_t n = given ? strlen(given) : 0;
        if (n >= sizeof cli->node.password) {
            return report_usage("HOLDFAST_PASSWORD is longer than %zu bytes",
                                sizeof cli->node.password - 1);
        }
        memcpy(cli->node.password, given ? given : "", n);
    }
    return OUTCOME_OK;
}

/* With status --check, exit status 2 means that commits are not protected. So a wrong command line
 * gets another exit status there. */
static int main_wrong_usage(const struct cli *cli, int rv)
{
    return rv == OUTCOME_USAGE && cli->options.status.check ? CHECK_IS_UNKNOWN : rv;
}

[[nodiscard]] static int main_run_command(struct cli *cli)
{
    if (cli->version) {
        buf_str(&cli->out, "holdfast " HOLDFAST_VERSION "\n");
    } else if (cli->help && cli->command) {
        help_command(&cli->out, cli->command);
    } else if (cli->help && cli->nwords) {
        help_group(&cli->out, cli->words[0]);
    } else if (cli->help) {
        help_program(&cli->out);
    } else {
        int rv = main_find_password(cli);
        rv = rv ? main_wrong_usage(cli, rv) : cli->command->run(cli);
        progress_clear();
        if (!rv && cli->options.run.dry_run && !cli->json && !cli->options.undo.sql) {
            buf_str(&cli->out, "Nothing was changed.\n");
        }
        return rv;
    }
    return OUTCOME_OK;
}

static void main_put_failure(struct cli *cli, int rv)
{
    buf_reset(&cli->out);
    struct json j = json_begin(&cli->out, '{');
    cli_put_outcome(cli, &j, rv);
    json_end(&j, '}');
}

static struct cli main_cli;

/* Exits without a core dump, which would contain passwords. */
static void main_check_failed(const char *message)
{
    static atomic_int failures;
    /* A last resort may fail in turn, and so may this function. */
    if (++failures > FAILED_CHECKS_MAX) {
        _exit(EXIT_INTERNAL_ERROR);
    }
    if (procedure_abort(&main_cli, message)) {
        _exit(OUTCOME_OK);
    }
    if (main_cli.json) {
        report_remember(&(struct error){.name = ERROR_internal_error}, message);
        main_put_failure(&main_cli, OUTCOME_FAILED);
        (void)out_print(STDOUT_FILENO, &main_cli.out, nullptr);
    }
    _exit(main_cli.options.status.check ? CHECK_IS_UNKNOWN : EXIT_INTERNAL_ERROR);
}

int main(int argc, char **argv)
{
    struct cli *cli = &main_cli;
    check_handler = main_check_failed;
    struct errmsg em;
    signal(SIGPIPE, SIG_IGN); /* a reader that closes the pipe early is not a failure */
    buf_init(&cli->out, OUT_MAX);
    int rv = main_wrong_usage(cli, args_parse(cli, argc, argv));
    rv = rv ? rv : main_run_command(cli);
    if (rv && cli->json && !cli->keep_output && !cli->options.status.check) {
        main_put_failure(cli, rv);
    }
    if (cli->out.len || cli->out.err) {
        if (out_print(STDOUT_FILENO, &cli->out, &em) && !rv) {
            rv = report_error(ERROR_file_error, "%s", em.text);
        }
    }
    node_close(&cli->node);
    buf_free(&cli->out);
    args_free(cli);
    return rv;
}
