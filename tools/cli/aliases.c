/* aliases.c: the table of deprecated names, and the translation of a command line that uses them.
 *
 * The command line is already split into words and options, so an argument or the value of an
 * option is never mistaken for a name. */
#include "tools/cli/aliases.h"

#include "protocol/base/mem.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define RENAMED(from, to) .old = from, .replacement = to

const struct alias ALIASES[] = {
    {RENAMED("source switch --best", "switchover")},
    {RENAMED("source switch HOST", "switchover HOST")},
    {RENAMED("source drill", "switchover --drill")},
    {RENAMED("source promote --best", "failover")},
    {RENAMED("source promote HOST", "failover HOST")},
    {RENAMED("source changes", "history")},
    {RENAMED("source check HOST", "check HOST")},
    {RENAMED("source check", "check --source")},
    {RENAMED("server check", "check --servers --db-user=root")},
    {RENAMED("gtid missing SET", "check --gtids=SET")},
    {RENAMED("source prepare --auto", "source manage --auto"), .ignored = "start-read-only"},
    {RENAMED("source prepare --start-read-only", "source manage --manual")},
    {RENAMED("source prepare --remove", "replica remove"),
     .ignored =
         "db-user db-password-file db-ssl-mode db-ssl-ca db-ssl-cert db-ssl-key via wait yes"},
    {RENAMED("source prepare", "replica set --candidate")},
    {RENAMED("source rejoin", "replica rejoin")},
    {RENAMED("source fill", "replica fill")},
    {RENAMED("source rewind", "gate rewind")},
    {RENAMED("server install", "gate install")},
    {RENAMED("server uninstall", "gate uninstall")},
    {RENAMED("server open", "gate override")},
    {RENAMED("server gate", "gate run"), .in_unit_files = true},
    {RENAMED("server guard", "gate guard"), .in_unit_files = true},
    {RENAMED("server leave", "gate leave"), .in_unit_files = true},
    {RENAMED("member promote", "member set --role=voter")},
    {RENAMED("member demote", "member set --role=standby")},
    {RENAMED("--target-user", "--db-user")},
    {RENAMED("--target-password-file", "--db-password-file")},
    {RENAMED("--target-ssl-mode", "--db-ssl-mode")},
    {RENAMED("--target-ssl-ca", "--db-ssl-ca")},
    {RENAMED("--target-ssl-cert", "--db-ssl-cert")},
    {RENAMED("--target-ssl-key", "--db-ssl-key")},
    {RENAMED("--accept-own", "--allow-errant")},
    {RENAMED("--give-up-after", "--semi-sync-timeout")},
    {RENAMED("HOLDFAST_TARGET_PASSWORD", "HOLDFAST_DB_PASSWORD")},
    {0},
};

static bool aliases_is_option(const char *text, const char *name, size_t n)
{
    return text && text[0] == '-' && strlen(text + 2) == n && !strncmp(text + 2, name, n);
}

const struct alias *aliases_find_option(const char *name, size_t n)
{
    for (const struct alias *a = ALIASES; a->old; a++) {
        if (aliases_is_option(a->old, name, n)) {
            return a;
        }
    }
    return NULL;
}

const char *aliases_find_flag(const char *name, size_t n)
{
    for (const struct alias *a = ALIASES; a->old; a++) {
        const char *flag = strstr(a->old, " --");
        if (flag && aliases_is_option(flag + 1, name, n)) {
            return flag + 3;
        }
    }
    return NULL;
}

/* Removes the options whose names are in a list. Returns true if there were any. */
static bool aliases_remove_options(struct given_options *given, const char *names)
{
    LOCAL_STR(list) = mem_printf(" %s ", names);
    size_t before = given->n;
    given->n = 0;
    for (size_t i = 0; i < before; i++) {
        LOCAL_STR(name) = mem_printf(" %s ", given->all[i].name);
        if (!strstr(list, name)) {
            given->all[given->n++] = given->all[i];
        }
    }
    return given->n < before;
}

/* Added options come first, so that those of the user override them. */
static void aliases_add_option(struct cli *cli, struct given_options *given, char *text)
{
    const char *name = strsep(&text, "=");
    if (text && isupper((unsigned char)text[0])) {
        text = cli->words[--cli->nwords];
    }
    memmove(given->all + 1, given->all, given->n++ * sizeof given->all[0]);
    given->all[0] = (struct given_option){.name = name, .value = text};
}

/* Replaces the two words that begin at cli->words[at]. */
static void aliases_rewrite(struct cli *cli, struct given_options *given, size_t at, bool for_help)
{
    char *rest = cli->args[cli->nargs++] = mem_str(cli->alias->replacement);
    size_t end = at + 2;
    while (rest) {
        char *word = strsep(&rest, " ");
        if (islower((unsigned char)word[0])) {
            cli->words[at++] = word;
        } else if (word[0] == '-' && !for_help) {
            aliases_add_option(cli, given, word + 2);
        }
    }
    memmove(cli->words + at, cli->words + end, (cli->nwords - end) * sizeof cli->words[0]);
    cli->nwords -= end - at;
    if (cli->alias->ignored) {
        aliases_remove_options(given, cli->alias->ignored);
    }
}

int aliases_replace_command(struct cli *cli, struct given_options *given)
{
    size_t at = cli->nwords && !strcmp(cli->words[0], "help");
    bool for_help = at || cli->help;
    const struct alias *closest = NULL;
    if (cli->nwords < at + 2) {
        return OUTCOME_OK;
    }
    LOCAL_STR(typed) = mem_printf("%s %s", cli->words[at], cli->words[at + 1]);
    size_t n = strlen(typed);
    for (const struct alias *a = ALIASES; a->old; a++) {
        if (strncmp(a->old, typed, n) != 0 || (a->old[n] && a->old[n] != ' ')) {
            continue;
        }
        const char *condition = a->old + n + (a->old[n] == ' ');
        closest = a;
        if (condition[0] == '-' ? aliases_remove_options(given, condition + 2)
                                : !condition[0] || for_help || cli->nwords == 3) {
            cli->alias = a;
            aliases_rewrite(cli, given, at, for_help);
            return OUTCOME_OK;
        }
    }
    /* In particular, `source promote $EMPTY` must not become a failover to any candidate. */
    return closest ? report_usage("%s needs exactly one argument, and is deprecated; use '%s'",
                                  typed, closest->replacement)
                   : OUTCOME_OK;
}

static void aliases_put_notice(struct buf *b, const struct alias *a)
{
    if (a) {
        buf_printf(b, "%s'%s' is now '%s'", b->len ? ", " : "", a->old, a->replacement);
    }
}

void aliases_finish(const struct cli *cli, const struct given_options *given)
{
    LOCAL_BUF(notice, CLI_STATEMENT_MAX);
    bool by_systemd = cli->alias && cli->alias->in_unit_files && !cli->options.gate.server.command;
    aliases_put_notice(&notice, cli->alias);
    for (size_t i = 0; i < given->n; i++) {
        aliases_put_notice(&notice, given->all[i].alias);
    }
    for (const struct alias *a = ALIASES; a->old; a++) {
        const char *value = isupper((unsigned char)a->old[0]) ? getenv(a->old) : NULL;
        if (value && !getenv(a->replacement)) {
            setenv(a->replacement, value, 0);
            aliases_put_notice(&notice, a);
        }
    }
    if (notice.len && !cli->options.run.unattended && !by_systemd) {
        report_note("deprecated: %s", buf_cstr(&notice));
    }
}
