/* aliases.c: rewrites a command line that uses the names of an earlier release. */
#include "tools/cli/aliases.h"

#include "protocol/base/mem.h"

#include <string.h>

static const struct alias {
    const char *old, *selector, *new;
} ALIASES[] = {
    {"source switch", NULL, "switchover"},
    {"source promote", NULL, "failover"},
    {"source changes", NULL, "history"},
    {"source rejoin", NULL, "replica rejoin"},
    {"source fill", NULL, "replica fill"},
    {"source rewind", NULL, "gate rewind"},
    {"server install", NULL, "gate install"},
    {"server uninstall", NULL, "gate uninstall"},
    {"server open", NULL, "gate override"},
    {"server gate", NULL, "gate run"},
    {"server guard", NULL, "gate guard"},
    {"server leave", NULL, "gate leave"},
    {"source prepare", "--auto", "source manage"},
    {"source prepare", "--start-read-only", "source manage --manual"},
    {"source prepare", "--remove", "replica remove"},
    {"source prepare", NULL, "replica set --candidate"},
};

static void aliases_remove(struct cli *cli, size_t at)
{
    mem_free(cli->args[at]);
    memmove(cli->args + at, cli->args + at + 1, (--cli->nargs - at) * sizeof *cli->args);
}

static bool aliases_take(struct cli *cli, const char *option, size_t from)
{
    for (size_t i = from; i < cli->nargs; i++) {
        if (!strcmp(cli->args[i], option)) {
            aliases_remove(cli, i);
            return true;
        }
    }
    return false;
}

void aliases_apply(struct cli *cli)
{
    for (size_t at = 0; at + 1 < cli->nargs; at++) {
        LOCAL_STR(typed) = mem_printf("%s %s", cli->args[at], cli->args[at + 1]);
        for (const struct alias *a = ALIASES; a < ALIASES + sizeof ALIASES / sizeof *a; a++) {
            if (!strcmp(typed, a->old) && (!a->selector || aliases_take(cli, a->selector, at))) {
                LOCAL_STR(words) = mem_str(a->new);
                aliases_remove(cli, at);
                aliases_remove(cli, at);
                for (char *rest = words; rest; at++) {
                    memmove(cli->args + at + 1, cli->args + at,
                            (cli->nargs++ - at) * sizeof *cli->args);
                    cli->args[at] = mem_str(strsep(&rest, " "));
                }
                return;
            }
        }
    }
}
