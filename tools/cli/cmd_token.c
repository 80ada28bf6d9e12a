/* cmd_token.c: `holdfast token create`, `list` and `revoke`. */
#include "tools/cli/cli.h"

#include "protocol/admin/states.h"
#include "protocol/base/units.h"

#include <string.h>

constexpr int DEFAULT_USES = 2; /* with the first node, that makes three */

#define DEFAULT_LIFETIME "1h"

int cli_read_token_options(const struct cli *cli, struct token_wish *wish)
{
    const char *kind = cli->options.token.kind, *uses = cli->options.token.uses;
    int found = kind ? state_name_find(TOKEN_KIND_NAMES, TOKEN_KINDS, kind) : TOKEN_FOR_NODE;
    uint64_t seconds = 0;
    *wish = (struct token_wish){.kind = (enum token_kind)found, .uses = DEFAULT_USES};
    wish->lifetime = cli->options.token.expires ? cli->options.token.expires : DEFAULT_LIFETIME;
    if (found < 0) {
        return report_usage("--for: unknown kind '%s'; valid kinds: node, gate, backup", kind);
    }
    if (uses && input_read_number(uses, TOKEN_USES_MAX, &wish->uses)) {
        return report_usage("--uses: invalid number '%s' (1-%d)", uses, TOKEN_USES_MAX);
    }
    if (!units_parse_duration(wish->lifetime, &seconds) || seconds < 1 ||
        seconds > TOKEN_LIFETIME_MAX_S) {
        return report_usage("--expires: invalid duration '%s'; give 60, 90s, 10m, 2h or up to 365d",
                            wish->lifetime);
    }
    wish->seconds = (unsigned long)seconds;
    return OUTCOME_OK;
}

void cli_put_token(struct json *j, const struct token_wish *wish, const struct new_token *made)
{
    json_str(j, "token", made->text);
    json_str(j, "token_id", made->id);
    json_str(j, "join_address", made->member);
    json_u64(j, "uses", wish->uses);
    json_u64(j, "expires_in_seconds", wish->seconds);
}

void cli_print_token(struct cli *cli, const struct token_wish *wish, const struct new_token *made)
{
    const char *unit = wish->lifetime[strspn(wish->lifetime, "0123456789")] ? "" : "s";
    if (wish->kind == TOKEN_FOR_NODE) {
        /* Other local users can read a command line, and this token admits them as a node. */
        buf_printf(&cli->out, "On the other machines run: holdfast join %s\n", made->member);
        buf_printf(&cli->out, "It asks for this token: %s\n", made->text);
    } else {
        buf_printf(&cli->out, "On each database machine run: holdfast %s install %s\n",
                   TOKEN_KIND_NAMES[wish->kind], made->text);
    }
    buf_printf(
        &cli->out,
        "This token is valid for %lu %s%s and expires in %s%s. To revoke it: holdfast token revoke %s\n",
        wish->uses, wish->kind == TOKEN_FOR_BACKUP ? "host" : TOKEN_KIND_NAMES[wish->kind],
        wish->uses == 1 ? "" : "s", wish->lifetime, unit, made->id);
}

[[nodiscard]] int cmd_token_create(struct cli *cli)
{
    struct token_wish wish;
    struct new_token made;
    int rv = cli_read_token_options(cli, &wish);
    rv = rv ? rv : token_create(&cli->node, wish.kind, wish.uses, wish.seconds, &made);
    if (!rv && cli->json) {
        struct json j = json_begin(&cli->out, '{');
        json_bool(&j, "ok", true);
        cli_put_token(&j, &wish, &made);
        json_end(&j, '}');
    } else if (!rv) {
        cli_print_token(cli, &wish, &made);
    }
    return rv;
}

[[nodiscard]] int cmd_token_list(struct cli *cli)
{
    return cli_list(cli, "SHOW TOKENS", "There are no tokens. To make one: holdfast token create");
}

[[nodiscard]] int cmd_token_revoke(struct cli *cli)
{
    struct token token;
    LOCAL_BUF(sql, CLI_STATEMENT_MAX);
    sql_literal(&sql, "DROP TOKEN ", token_parse(cli->words[0], &token) ? token.id : cli->words[0]);
    return cli_done(cli, cli_change(cli, buf_cstr(&sql)),
                    "The token is revoked. Nodes and gates that used it are not affected.");
}
