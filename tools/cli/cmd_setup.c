/* cmd_setup.c: `holdfast init` and `holdfast join`. tools/setup does the work; this file tells
 * the user the result, and what to do next. */
#include "tools/cli/cli.h"

#include "protocol/base/mem.h"

#include <inttypes.h>

static const struct setup_options *setup_options_of(struct cli *cli)
{
    struct setup_options *o = &cli->options.setup;
    o->dir = cli->dir;
    o->json = cli->json;
    o->dry_run = cli->options.run.dry_run;
    o->name = o->name ? o->name : cli->cluster;
    return o;
}

/* Leaves the object open. */
static struct json setup_begin_json(struct cli *cli, const struct setup_result *r)
{
    char address[300];
    struct json j = json_begin(&cli->out, '{');
    json_bool(&j, "ok", true);
    json_bool(&j, "dry_run", cli->options.run.dry_run);
    json_bool(&j, "changed", !r->existed);
    json_str(&j, "name", r->cluster.name);
    if (r->cluster.id) {
        json_u64(&j, "node_id", r->cluster.id);
    } else {
        json_str(&j, "node_id", nullptr);
    }
    json_str(&j, "config", r->cluster.config);
    json_str(&j, "socket", r->cluster.socket.host);
    env_addr_format(&r->cluster.raft, address, sizeof address);
    json_str(&j, "member_address", address);
    env_addr_format(&r->cluster.mysql, address, sizeof address);
    json_str(&j, "client_address", address);
    json_str(&j, "page", r->page[0] ? r->page : nullptr);
    return j;
}

static void setup_print(struct cli *cli, const struct setup_result *r)
{
    struct buf *out = &cli->out;
    char members[300], clients[300];
    env_addr_format(&r->cluster.raft, members, sizeof members);
    env_addr_format(&r->cluster.mysql, clients, sizeof clients);
    if (r->existed) {
        buf_printf(out, "%s already exists, and was left unchanged.\n", r->cluster.config);
    }
    if (cli->options.run.dry_run) {
        buf_printf(out, "The node of %s would have these addresses:\n", r->cluster.name);
    } else {
        buf_printf(out, "Node %" PRIu64 " is a %s of the cluster %s.\n", r->cluster.id,
                   r->is_voter ? "voter" : "standby", r->cluster.name);
    }
    buf_printf(out, "  for members:  %s\n  for replicas: %s\n  status page:  %s\n", members,
               clients, r->page[0] ? r->page : "-");
    if (r->service.dir[0] && !cli->options.run.dry_run) {
        LOCAL_STR(home) = service_path(&r->service, "");
        buf_printf(out,
                   "  its status:   holdfast --dir %s -C %s status\n  its log:      %slog\n"
                   "  to stop it:   kill $(cat %spid)\n"
                   "It does not start at boot. To start it again, repeat this command.\n",
                   r->service.dir, r->cluster.name, home, home);
    }
    if (r->voters == 2) {
        buf_str(out, "With two voters, commits stop if either one fails. Join a third machine.\n");
    }
}

[[nodiscard]] int cmd_init(struct cli *cli)
{
    struct setup_result result;
    struct token_wish wish;
    struct new_token token;
    bool invites = !cli->options.run.dry_run;
    int rv = cli_read_token_options(cli, &wish);
    rv = rv ? rv : setup_init(setup_options_of(cli), &cli->node, &result);
    if (!rv && invites) {
        rv = token_create(&cli->node, wish.kind, wish.uses, wish.seconds, &token);
    }
    if (!rv && cli->json) {
        struct json j = setup_begin_json(cli, &result);
        if (invites) {
            cli_put_token(&j, &wish, &token);
        }
        json_end(&j, '}');
    } else if (!rv) {
        setup_print(cli, &result);
        if (invites) {
            buf_str(&cli->out, "\n");
            cli_print_token(cli, &wish, &token);
        }
    }
    return rv;
}

[[nodiscard]] int cmd_join(struct cli *cli)
{
    struct setup_result result;
    int rv = setup_join(setup_options_of(cli), cli->words[0],
                        cli->nwords > 1 ? cli->words[1] : nullptr, &cli->node, &result);
    if (rv) {
        return rv;
    }
    if (cli->json) {
        struct json j = setup_begin_json(cli, &result);
        json_end(&j, '}');
    } else {
        setup_print(cli, &result);
    }
    if (result.is_voter) {
        LOCAL_STR(id) = mem_printf("%" PRIu64, result.cluster.id);
        cli_check_new_voter(cli, id);
    }
    return OUTCOME_OK;
}
