/* aliases.h: the commands and options of earlier releases, and what replaces each. */
#ifndef HOLDFAST_TOOLS_CLI_ALIASES_H
#define HOLDFAST_TOOLS_CLI_ALIASES_H

#include "tools/cli/cli.h"

/* Replaces old names in cli->args. */
void aliases_apply(struct cli *cli);

#endif
