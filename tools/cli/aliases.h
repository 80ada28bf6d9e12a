/* aliases.h: the deprecated names of commands, options and environment variables. */
#ifndef HOLDFAST_TOOLS_CLI_ALIASES_H
#define HOLDFAST_TOOLS_CLI_ALIASES_H

#include "tools/cli/options.h"

/* `old` is an option, an environment variable, or the two words of a command. A command may be
 * followed by one condition: a flag that must be given, or a word in capitals, which requires
 * exactly one argument. The first matching row applies.
 *
 * The replacement of a command may add options. A value in capitals stands for the argument. */
struct alias {
    const char *old, *replacement;
    const char *ignored; /* options that had no effect, and that the replacement lacks */
    bool in_unit_files;  /* 0.2 wrote this command into systemd units, which get no notice */
};

extern const struct alias ALIASES[]; /* ends with an empty row */

/* Each function takes the first n characters of `name` as an option without its dashes. */
const struct alias *aliases_find_option(const char *name, size_t n);
/* Returns the name of a flag that selects a row, such as "best", or NULL. */
const char *aliases_find_flag(const char *name, size_t n);

/* Replaces a deprecated command in cli->words, and sets cli->alias. Returns an enum outcome. */
int aliases_replace_command(struct cli *cli, struct given_options *given);
/* Applies deprecated environment variables, and prints one line with all deprecated names. */
void aliases_finish(const struct cli *cli, const struct given_options *given);

#endif
