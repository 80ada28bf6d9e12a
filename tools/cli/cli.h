/* cli.h: the parts of the program `holdfast`: its options, the table of commands, and the functions
 * that commands use.
 *
 * There is one thread, and one struct cli for the whole run of main(). A command checks its
 * arguments, asks for secrets, sends SQL over one connection, and builds its output in `out`.
 * main() writes the output. The connection is made when it is first needed. */
#ifndef HOLDFAST_CLI_CLI_H
#define HOLDFAST_CLI_CLI_H

#include "tools/client/clock.h"
#include "tools/client/input.h"
#include "tools/client/node.h"
#include "tools/client/out.h"
#include "tools/client/quote.h"
#include "tools/client/status.h"

enum { CLI_WORDS_MAX = 64 };

struct command;

struct cli {
    /* options (args.c) */
    const char *hosts;  /* value of --host; NULL: not given */
    const char *socket; /* value of --socket; NULL: not given */
    uint16_t port;
    bool has_port;
    bool ask_password;
    bool has_password;
    bool json;
    const char *defaults_file; /* not used: args_parse reads this file before all other options */
    const char *role;          /* option of user add */
    const char *to;            /* option of log purge */
    const char *before;        /* option of log purge */
    const char *since;         /* option of log events */
    const char *keep_old;      /* option of source reset: the directory for the old files */
    bool force;                /* option of log purge, source reset and source promote */
    const char *auth;          /* option of user add */
    unsigned long from, limit; /* options of log events; 0: not given */
    unsigned long rate;        /* option of log verify, in MiB per second */
    bool has_rate, rebuild;
    /* options of the commands that log in to a database server: compensate, source check, source
     * protect and source release */
    const char *target_user, *target_password_file, *via;
    struct tls_choice target_tls;
    /* --dry-run: an option of the commands above, of log purge, and of member add, replace, remove,
     * promote and demote */
    bool dry_run;
    /* value of --wait in seconds; 0: not given. Also an option of the member commands above. */
    unsigned wait;
    bool no_wait, standby; /* options of the member commands above */
    bool check;            /* option of status */
    const char *data_dir;  /* option of recover and source rewind */
    bool force_new_cluster, yes;
    /* option of source protect: seconds after which commits return without an ACK; 0: never */
    unsigned long give_up_after;
    /* options of the commands that change the master (handover.h) */
    bool best, automatic, no_checksum, accept_own;
    bool unattended; /* a node has started this program, not a person */
    const char *server_config;
    bool help, version;

    /* the command and its arguments */
    const struct command *command; /* NULL: none was given */
    char *words[CLI_WORDS_MAX];
    size_t nwords;

    char *args[CLI_WORDS_MAX * 2 + 32]; /* copies of argv, and values from the defaults file */
    size_t nargs;

    struct node node;
    struct buf out;
};

/* ---- commands.c: the table ---- */

struct command {
    const char *name;     /* one word or two, such as "user add" */
    const char *args;     /* the arguments as the help shows them; "": none */
    const char *summary;  /* one line */
    const char *details;  /* further paragraphs for the command's own help; "": none */
    const char *examples; /* one per line, not indented */
    const char *complete; /* words that the shell offers as arguments; "": none */
    size_t min_words, max_words;
    /* Returns an enum outcome. The reason of a failure is printed on standard error. */
    int (*run)(struct cli *cli);
};

extern const struct command COMMANDS_TABLE[];
extern const size_t COMMANDS_COUNT;

/* Finds the command that the first words name. *used: the number of words in its name. NULL: there
 * is none. */
const struct command *command_find(char *const *words, size_t nwords, size_t *used);
bool command_is_group(const char *word); /* Do commands like "user add" begin with this word? */
/* Returns the name of the command that is most similar, in case of a typing error. NULL: none is
 * similar. */
const char *command_guess(const char *typed);

/* ---- help.c ---- */

void help_program(struct buf *b);
void help_command(struct buf *b, const struct command *command);
void help_group(struct buf *b, const char *word);

/* ---- args.c ---- */

struct option_row {
    char letter;       /* the short option, such as 'h' for -h; 0: none */
    const char *name;  /* without the dashes */
    const char *value; /* what the help calls its value; NULL: the option takes none */
    const char *help;
    /* The commands that have this option, separated by ", ". NULL: all commands. Other commands may
     * have an option of the same name, in another row. Rows of the same name have the same letter,
     * `set` and `member`, because an option is always read by the first of them. */
    const char *only;
    const char *complete; /* values that the shell offers; "": none */
    /* Stores the value in struct cli. If several options share this function, `member` is the
     * offset in struct cli at which it stores the value. */
    int (*set)(struct cli *cli, const struct option_row *row, const char *value);
    size_t member;
};

extern const struct option_row OPTIONS[];
extern const size_t OPTIONS_COUNT;

bool option_needs_value(const struct option_row *row);
/* Does row->only name this command? */
bool option_belongs(const struct option_row *row, const char *command);

/* Reads the command line, and overwrites the secrets in argv, which `ps` shows. Returns OUTCOME_OK
 * or OUTCOME_USAGE. */
int args_parse(struct cli *cli, int argc, char **argv);
void args_free(struct cli *cli);

/* ---- run.c: functions that commands use ---- */

/* Like cli_query, but does not print an error that the server answers (OUTCOME_FAILED): `em` gets
 * it, unless it is NULL. */
int cli_try(struct cli *cli, const char *sql, struct result *result, struct errmsg *em);
/* Runs a statement that changes something. Prints its warnings, and then does cli_done(done). If
 * `done` is NULL, it prints only the warnings. */
int cli_change(struct cli *cli, const char *sql, const char *done);
/* Prints `done`, or {"ok": true} with --format=json. */
void cli_done(struct cli *cli, const char *done);
/* Prints the warnings of the last statement on standard error. */
void cli_warnings(struct cli *cli);
/* Asks a yes-or-no question on the terminal. With --yes the answer is yes. Without a terminal it is
 * no. */
bool cli_confirm(const struct cli *cli, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Prints rows as a table or as a JSON list. `none` is printed instead of an empty table. */
void cli_print_rows(struct cli *cli, const struct result *r, const char *none);
/* Runs a statement and prints its rows as cli_print_rows does. */
int cli_list(struct cli *cli, const char *sql, const char *none);

/* ---- the commands ---- */

/* The functions cmd_NAME that run the commands. cmd_list runs all commands like "user list".
 * cmd_member_change runs member add, replace, remove, promote and demote. cmd_source_handover runs
 * source switch and promote. */
/* clang-format off */
#define CLI_COMMANDS(X) \
    X(status) X(source_show) X(source_set) X(source_check) X(source_start) X(source_stop) \
    X(source_reset) X(source_protect) X(source_release) X(compensate) X(user_add) \
    X(user_passwd) X(user_drop) X(list) X(member_change) X(member_lead) X(recover) X(debug) \
    X(replica_list) X(log_verify) X(log_purge) X(log_events) X(alarm_ack) X(gtid_show) \
    X(gtid_missing) X(gtid_wait) X(setting_set) X(sql) X(help) X(completion) \
    X(source_handover) X(source_resume) X(source_changes) X(source_prepare) X(source_drill) \
    X(source_rewind) X(source_rejoin)
/* clang-format on */

#define CLI_COMMAND(name) int cmd_##name(struct cli *cli);
CLI_COMMANDS(CLI_COMMAND)
#undef CLI_COMMAND

#endif
