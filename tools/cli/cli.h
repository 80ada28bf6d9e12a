/* cli.h: the parts of the program `holdfast`: its options, the table of commands, and the functions
 * that commands use.
 *
 * There is one thread, and one struct cli for the whole run of main(). A command checks its
 * arguments, asks for secrets, sends SQL over one connection, and builds its output in `out`.
 * main() writes the output. The connection is made when it is first needed. */
#ifndef HOLDFAST_CLI_CLI_H
#define HOLDFAST_CLI_CLI_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "protocol/base/err.h"
#include "protocol/wire/result.h"
#include "protocol/wire/tls.h"
#include "tools/client/conn.h"
#include "tools/client/out.h"

#include <stdbool.h>

enum cli_exit {
    CLI_OK = 0,
    CLI_SERVER = 1,  /* a node or server refused, or something else failed */
    CLI_USAGE = 2,   /* the command line or an input is wrong; nothing was changed */
    CLI_CONNECT = 3, /* no node could be reached, or the connection was lost */
};

enum { CLI_HOSTS_MAX = 16, CLI_WORDS_MAX = 64, CLI_PORT = 3307 };

enum { PASSWORD_SIZE = 1024 }; /* bytes, with the NUL */

struct command;

struct tls_choice {
    bool given;
    enum tls_mode mode;
};

struct cli {
    /* options (args.c) */
    const char *hosts;  /* value of --host; NULL: not given */
    const char *socket; /* value of --socket; NULL: not given */
    uint16_t port;
    bool has_port;
    const char *user;
    bool ask_password;
    bool has_password;
    char password[PASSWORD_SIZE];
    bool json;
    unsigned timeout; /* time limit in seconds, for connecting and for each answer */
    /* Seconds that are added to the limit for each answer. A command sets this if the node itself
     * has to wait for something, such as a slow disk. */
    unsigned patience;
    struct tls_choice tls;
    bool public_key;
    const char *defaults_file; /* not used: args_parse reads this file before all other options */
    const char *ssl_ca;        /* path that --ssl-ca gives */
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
    const char *target_user, *target_password_file, *target_ssl_ca, *via;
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

    struct env_addr addrs[CLI_HOSTS_MAX];
    size_t naddrs;
    char *args[CLI_WORDS_MAX * 2 + 32]; /* copies of argv, and values from the defaults file */
    size_t nargs;

    struct conn *conn;
    struct env_addr conn_addr; /* the address of `conn` */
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
    /* Returns an enum cli_exit. The reason of a failure is printed on standard error. */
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

/* Reads the command line, and overwrites the secrets in argv, which `ps` shows. Returns CLI_OK or
 * CLI_USAGE. */
int args_parse(struct cli *cli, int argc, char **argv);
void args_free(struct cli *cli);

/* ---- run.c: functions that commands use ---- */

/* Prints "holdfast: " and the message on standard error. Returns `code`. */
int cli_fail(int code, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
#define cli_usage_error(...) cli_fail(CLI_USAGE, __VA_ARGS__)
#define cli_server_error(...) cli_fail(CLI_SERVER, __VA_ARGS__)
#define cli_warn(...) cli_fail(0, "warning: " __VA_ARGS__)

/* Returns the mode that was given. The default is verify_ca if the option for the CA was given
 * (`ca` is its value, or NULL), else preferred. */
enum tls_mode cli_tls_mode(const struct tls_choice *choice, const char *ca);

/* Connects to a node, unless there is a connection. Returns CLI_OK, CLI_CONNECT, CLI_SERVER (the
 * login was refused) or CLI_USAGE (the file of --ssl-ca cannot be read). */
int cli_connect(struct cli *cli);

/* Runs a statement. Returns CLI_OK; otherwise the reason was printed on standard error, and the
 * result is empty. */
int cli_query(struct cli *cli, const char *sql, struct result *result);
/* Like cli_query, but does not print an error that the server answers (CLI_SERVER): `em` gets it,
 * unless it is NULL. */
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

/* bytes that cli_read_all reads at once; `text` needs room for as many, even at the end of the
 * file */
enum { READ_AT_ONCE = 4096 };

/* Appends everything that can be read. Returns 0, E_TOOBIG, or E_IO with errno. */
int cli_read_all(int fd, struct buf *text);
/* Reads the file that an option names. Returns CLI_OK or CLI_USAGE. `purpose` is appended to the
 * error "FILE is too large", for example " to be a key". */
int cli_read_file(const char *option, const char *path, const char *purpose, struct buf *text);

/* Reads a number from 1 to `max`. Returns 0 or E_INVALID. */
int cli_read_number(const char *text, unsigned long max, unsigned long *number);

double cli_clock_s(void); /* monotonic seconds */
void cli_nap(void);       /* sleeps for 0.2 s, before the command asks again */

/* Returns an empty result. Its limit is high enough for the longest answer of a node. */
struct result cli_result(void);
/* Declares such a result. It is freed at the end of its block. */
#define LOCAL_RESULT(name) __attribute__((cleanup(result_free))) struct result name = cli_result()
/* Returns a value of a result; "": it is NULL, or there is no such row or column. */
const char *cli_cell(const struct result *r, size_t row, const char *column);
/* Returns a value of the first row. `newer` and `older` are the names that the column has on newer
 * and on older servers. */
const char *cli_either(const struct result *r, const char *newer, const char *older);

/* Appends a part of a statement, and then text as an SQL string literal, in quotes. */
void sql_literal(struct buf *b, const char *before, const char *text);

/* ---- password.c: asks a person, or standard input, for a secret ---- */

/* If standard input is a terminal: prints "prompt: " and reads a line that is not echoed.
 * Otherwise: reads the next line of standard input, without a prompt. Errors: E_INVALID (no line,
 * too long, contains a NUL), E_CANCELED (interrupted), E_IO. */
int password_ask(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em);

/* Asks for a new password, which must not be empty. On a terminal it has to be typed twice. */
int password_ask_new(const char *prompt, char out[PASSWORD_SIZE], struct errmsg *em);

/* Makes a long password that contains every kind of character that the server's rules may
 * require. */
int password_make(char password[64]);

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

/* ---- status.c: also used by source.c and others ---- */

/* Finds a value in rows of names and values. `prefix` and `name` together are the name. NULL: there
 * is no such row. */
const char *status_find(const struct result *rows, const char *prefix, const char *name);
/* Like status_find, for the rows of SHOW STATUS LIKE 'Holdfast_%'. `name` is without the prefix
 * Holdfast_. */
const char *status_get(const struct result *status, const char *name);
/* Like status_get, but returns "" instead of NULL. */
const char *status_get_text(const struct result *status, const char *name);
bool status_yes(const char *value);                              /* Is it yes, on, 1 or true? */
void status_verdict(struct buf *b, const struct result *status); /* the line "protected: ..." */
/* Print what is known about the source. `replica` is the answer to SHOW REPLICA STATUS, whose
 * columns are printed too. NULL: only the status variables are printed. status_source_json adds
 * members to an open object. */
void status_source_text(struct buf *b, unsigned indent, const struct result *status,
                        const struct result *replica);
void status_source_json(struct json *j, const struct result *status, const struct result *replica);

#endif
