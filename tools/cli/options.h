/* options.h: how an option is declared. */
#ifndef HOLDFAST_TOOLS_CLI_OPTIONS_H
#define HOLDFAST_TOOLS_CLI_OPTIONS_H

#include "tools/cli/cli.h"

#include <stddef.h>

struct option_row;
/* Checks a value, and stores it in struct cli. Returns an enum outcome. */
typedef int option_setter(struct cli *cli, const struct option_row *row, const char *value);

/* A list of options ends with an empty row. An option may precede its command, so options of the
 * same name must agree on whether they take a value. */
struct option_row {
    const char *name;     /* without the dashes */
    const char *value;    /* what the help calls its value; NULL: the option takes none */
    const char *help;     /* NULL: an internal option, which help and completion omit */
    const char *complete; /* values that the shell offers, or NULL */
    option_setter *set;
    size_t member;        /* the offset in struct cli, for a setter that several options share */
    char letter;          /* the short option, such as 'h' for -h; only in COMMON_OPTIONS */
    bool in_introduction; /* the manual describes it once, before the commands */
};

#define OPTION(name_, value_, help_, ...) \
    {.name = name_, .value = value_, .help = help_, __VA_ARGS__}

/* The type of a value, and the member of struct cli that receives it. */
#define TEXT(m) .set = option_set_text, .member = offsetof(struct cli, m)
#define FLAG(m) .set = option_set_flag, .member = offsetof(struct cli, m)
#define TIME(m) .set = option_set_time, .member = offsetof(struct cli, m)
#define DURATION(m) .set = option_set_seconds, .member = offsetof(struct cli, m)
#define TLS_MODE(m) .set = option_set_tls_mode, .member = offsetof(struct cli, m)

option_setter option_set_text, option_set_flag, option_set_seconds, option_set_time,
    option_set_min_rows, option_set_tls_mode, option_add_fact, option_set_loss_reason,
    option_set_from, option_set_limit, option_set_batch, option_set_workers, option_set_era,
    option_set_rate, option_set_give_up_after, option_set_priority, option_set_percent,
    option_set_max_rows, option_set_result_fd;

/* Options on the command line that only some commands have. They are checked after all arguments
 * were read, because the command may come after its options. */
struct given_options {
    struct given_option {
        const char *name, *value;
    } all[CLI_WORDS_MAX * 2];
    size_t n;
};

extern const struct option_row COMMON_OPTIONS[];

bool option_needs_value(const struct option_row *row);
/* Finds an option by its long name, of n characters. `list` and the result may be NULL. */
const struct option_row *option_find(const struct option_row *list, const char *name, size_t n);

#endif
