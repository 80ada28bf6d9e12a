/* cmd_status.c: `holdfast status`. tools/common/client/status.c and overview.c do the work, also
 * for holdfast-watch. */
#include "tools/cli/cli.h"

#include "node/os/owner.h"
#include "protocol/base/mem.h"
#include "tools/common/client/overview.h"
#include "tools/server/host/node_list.h"

#include <glob.h>
#include <unistd.h>

/* clang-format off */
#define MSG_SEVERAL_GATES \
    "this machine has no node, and several gates. Choose one, as the user who owns its file:%s"
/* clang-format on */

/* The database server's user owns the file, and so decides which other files and addresses it
 * names. Root therefore becomes that user first. */
[[nodiscard]] static int status_use_gate(struct cli *cli, const char *path)
{
    struct errmsg em;
    LOCAL_BUF(list, NODE_LIST_MAX);
    if (owner_become_of(path, &em)) {
        return report_error(ERROR_file_error, "%s", em.text);
    }
    if (access(path, R_OK)) {
        return report_error(
            ERROR_needs_root,
            "this machine has no node, and you may not read the gate's account in %s; run: sudo holdfast status",
            path);
    }
    args_use_file(cli, path);
    if (!cli->node.naddrs) {
        return OUTCOME_USAGE; /* the reason was reported */
    }
    struct env_addr addrs[NODE_ADDRS_MAX];
    size_t n = node_list_read(&cli->node, &list) ? node_list_addresses(buf_cstr(&list), addrs) : 0;
    for (size_t i = 0; i < n; i++) {
        cli->node.addrs[i] = addrs[i];
    }
    cli->node.naddrs = n ? n : cli->node.naddrs;
    return OUTCOME_OK;
}

/* A database host has no node, but its gate has an account on the nodes. `gate install` writes it
 * to one of two places, with and without systemd. */
[[nodiscard]] static int status_find_gate(struct cli *cli)
{
    LOCAL_CLUSTERS(list);
    const char *dir = local_clusters_dir(cli->dir), *socket = cli->node.addrs[0].host;
    struct errmsg em;
    if (cli->hosts || cli->socket || cli->cluster || cli->defaults_file ||
        local_clusters_read(&list, dir, &em) || list.n || (socket[0] && !access(socket, F_OK))) {
        return OUTCOME_OK;
    }
    LOCAL_STR(with_systemd) = mem_printf("%s/gate-*.cnf", dir);
    LOCAL_STR(without) = mem_printf("%s/gate-*/gate.cnf", dir);
    LOCAL_BUF(commands, CLI_STATEMENT_MAX);
    glob_t found = {};
    (void)glob(with_systemd, 0, nullptr, &found);
    (void)glob(without, GLOB_APPEND, nullptr, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        buf_printf(&commands, "\n  holdfast --defaults-file %s status", found.gl_pathv[i]);
    }
    int rv = found.gl_pathc > 1 ? report_usage(MSG_SEVERAL_GATES, buf_cstr(&commands))
             : found.gl_pathc   ? status_use_gate(cli, found.gl_pathv[0])
                                : OUTCOME_OK;
    globfree(&found);
    return rv;
}

[[nodiscard]] static int status_show_all(struct cli *cli, enum status_form form)
{
    LOCAL_CLUSTERS(list);
    int rv = cli_read_machine(cli, "status --all", &list);
    if (rv) {
        return form == STATUS_AS_CHECK ? CHECK_IS_UNKNOWN : rv;
    }
    enum status_check worst = overview_show(
        &list, cli->has_timeout ? cli->node.timeout : LOCAL_NODES_QUICK_S, form, &cli->out);
    return form == STATUS_AS_CHECK ? (int)worst : OUTCOME_OK;
}

[[nodiscard]] int cmd_status(struct cli *cli)
{
    enum status_form form = cli->options.status.check ? STATUS_AS_CHECK
                            : cli->json               ? STATUS_AS_JSON
                                                      : STATUS_AS_TEXT;
    if (form == STATUS_AS_TEXT && cli->options.run.verbose && !cli->options.all) {
        form = STATUS_AS_VERBOSE_TEXT;
    }
    if (cli->options.all) {
        return status_show_all(cli, form);
    }
    int rv = status_find_gate(cli);
    if (rv) {
        return form == STATUS_AS_CHECK ? CHECK_IS_UNKNOWN : rv;
    }
    return status_show(&cli->node, form, &cli->out);
}
