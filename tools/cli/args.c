/* args.c: reads the command line, and the file with options.
 *
 * Options may be anywhere, also after the command; "--" ends them. Every argument is copied first.
 * Then the parts that may hold a secret (-pPASSWORD, password=…, the text of `sql`) are overwritten
 * in argv, because `ps` shows it.
 *
 * Failure mode: the command line is wrong: OUTCOME_USAGE, and a message that says what is wrong and
 * what would be right. */
#include "tools/cli/cli.h"

#include "build.h"
#include "protocol/base/mem.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

/* The timeouts are in seconds. EVENTS_MAX: most events that `log events` lists. RATE_MAX: MiB per
 * second. */
enum { TIMEOUT_DEFAULT = 10, TIMEOUT_MAX = 86400, EVENTS_MAX = 100000, RATE_MAX = 1000000 };

/* ---- the options ---- */

/* Returns the member of struct cli that the option sets. */
static void *args_member(struct cli *cli, const struct option_row *row)
{
    return (char *)cli + row->member;
}

static int args_set_text(struct cli *cli, const struct option_row *row, const char *value)
{
    *(const char **)args_member(cli, row) = value;
    return OUTCOME_OK;
}

static int args_set_flag(struct cli *cli, const struct option_row *row, const char *value)
{
    (void)value;
    *(bool *)args_member(cli, row) = true;
    return OUTCOME_OK;
}

/* Reads the value of an option that is a number from 1 to `max`. */
static int args_set_number(const struct option_row *row, const char *what, const char *value,
                           unsigned long max, unsigned long *number)
{
    return input_read_number(value, max, number)
               ? report_usage("--%s: invalid %s '%s' (1-%lu)", row->name, what, value, max)
               : OUTCOME_OK;
}

static int args_set_seconds(struct cli *cli, const struct option_row *row, const char *value)
{
    unsigned long number = 0;
    int rv = args_set_number(row, "number of seconds", value, TIMEOUT_MAX, &number);
    *(unsigned *)args_member(cli, row) = (unsigned)number;
    return rv;
}

static int args_set_tls_mode(struct cli *cli, const struct option_row *row, const char *value)
{
    struct tls_choice *choice = args_member(cli, row);
    choice->has_mode = true;
    return tls_mode_parse(value, &choice->mode)
               ? report_usage(
                     "--%s: unknown mode '%s'; valid modes: disabled, preferred, required, verify_ca, verify_identity",
                     row->name, value)
               : OUTCOME_OK;
}

static int args_set_port(struct cli *cli, const struct option_row *row, const char *value)
{
    unsigned long number;
    if (input_read_number(value, UINT16_MAX, &number)) {
        return report_usage("--%s: invalid port %s (1-65535)", row->name, value);
    }
    cli->port = (uint16_t)number;
    cli->has_port = true;
    return OUTCOME_OK;
}

static int args_set_password(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->ask_password = !value;
    cli->has_password = value != NULL;
    if (value) {
        size_t n = strlen(value);
        if (n >= sizeof cli->node.password) {
            return report_usage("--%s: longer than %zu bytes", row->name,
                                sizeof cli->node.password - 1);
        }
        memcpy(cli->node.password, value, n + 1);
    }
    return OUTCOME_OK;
}

static int args_set_format(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->json = strcmp(value, "json") == 0;
    return cli->json || strcmp(value, "table") == 0
               ? OUTCOME_OK
               : report_usage("--%s: '%s' is neither table nor json", row->name, value);
}

static int args_set_from(struct cli *cli, const struct option_row *row, const char *value)
{
    return input_read_number(value, LONG_MAX, &cli->from)
               ? report_usage("--%s: invalid position '%s'", row->name, value)
               : OUTCOME_OK;
}

static int args_set_limit(struct cli *cli, const struct option_row *row, const char *value)
{
    return args_set_number(row, "number of events", value, EVENTS_MAX, &cli->limit);
}

static int args_set_rate(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->has_rate = true;
    return strcmp(value, "0") != 0 && input_read_number(value, RATE_MAX, &cli->rate)
               ? report_usage("--%s: invalid number of MiB per second '%s' (0-%d; 0: no limit)",
                              row->name, value, RATE_MAX)
               : OUTCOME_OK;
}

/* Accepts "60" and "60s". */
static int args_set_give_up_after(struct cli *cli, const struct option_row *row, const char *value)
{
    enum { GIVE_UP_MAX = 4294967 }; /* seconds; in milliseconds they must fit in 32 bits */
    char text[16];
    size_t n = strlen(value);
    snprintf(text, sizeof text, "%.*s", (int)(n && value[n - 1] == 's' ? n - 1 : n), value);
    return n >= sizeof text || input_read_number(text, GIVE_UP_MAX, &cli->give_up_after)
               ? report_usage("--%s: invalid number of seconds '%s' (1-%d)", row->name, value,
                              GIVE_UP_MAX)
               : OUTCOME_OK;
}

/* Each macro fills two members of a row in OPTIONS: the function that stores the value, and the
 * offset in struct cli where it does so. */
#define TEXT(member) args_set_text, offsetof(struct cli, member)
#define FLAG(member) args_set_flag, offsetof(struct cli, member)
#define SECONDS(member) args_set_seconds, offsetof(struct cli, member)
#define TLS_MODE(member) args_set_tls_mode, offsetof(struct cli, member)

#define HANDS_OVER "source switch, source promote"
#define CHANGES_ROLES HANDS_OVER ", source prepare, source rejoin"
#define LOGS_IN_TO_SERVER \
    "compensate, source check, source protect, source release, source resume, " CHANGES_ROLES
#define MEMBER_CHANGES "member add, member replace, member remove, member promote, member demote"

const struct option_row OPTIONS[] = {
    {'h', "host", "HOST[:P],...", "nodes to try in this order; the first that answers is used",
     NULL, "", TEXT(hosts)},
    {'P', "port", "PORT", "port for hosts without one (3307)", NULL, "", args_set_port, 0},
    {'u', "user", "USER", "account (root on the local socket)", NULL, "", TEXT(node.user)},
    {'p', "password", "PASSWORD",
     "its password; without value: ask for it, or read it from standard input", NULL, "",
     args_set_password, 0},
    {'S', "socket", "PATH", "local socket of a node", NULL, "", TEXT(socket)},
    {0, "format", "table|json", "format of the output (table)", NULL, "table json", args_set_format,
     0},
    {0, "timeout", "SECONDS", "time limit for each connect and each answer (10)", NULL, "",
     SECONDS(node.timeout)},
    {0, "ssl-mode", "MODE", "disabled, preferred (default), required, verify_ca, verify_identity",
     NULL, "disabled preferred required verify_ca verify_identity", TLS_MODE(node.tls)},
    {0, "ssl-ca", "FILE", "certificates to trust (PEM); implies verify_ca", NULL, "",
     TEXT(node.tls.ca)},
    {0, "get-server-public-key", NULL,
     "without TLS: send the password encrypted with a key that the server itself sends", NULL, "",
     FLAG(node.public_key)},
    {0, "defaults-file", "FILE", "read options from FILE instead of ~/.holdfast.cnf", NULL, "",
     TEXT(defaults_file)},
    {0, "role", "ROLE,...", "replica (default), monitor, admin", "user add",
     "replica monitor admin", TEXT(role)},
    {0, "auth", "PLUGIN", "default, caching_sha2_password, mysql_native_password", "user add",
     "default caching_sha2_password mysql_native_password", TEXT(auth)},
    {0, "to", "[ERA/]FILE", "the oldest file to keep", "log purge", "", TEXT(to)},
    {0, "before", "TIME", "purge files older than TIME (UTC), or than an age: 36h, 7d", "log purge",
     "", TEXT(before)},
    {0, "force", NULL, "also files that a replica needs", "log purge, source reset", "",
     FLAG(force)},
    {0, "keep-old", "DIR", "directory for the old files, in binlog/old of each node",
     "source reset", "", TEXT(keep_old)},
    {0, "from", "POS", "position in the file to start at (4)", "log events", "", args_set_from, 0},
    {0, "since", "TIME", "start at the first transaction of TIME (UTC), or of an age: 90m, 2h",
     "log events", "", TEXT(since)},
    {0, "limit", "N", "maximum number of events (1000)", "log events", "", args_set_limit, 0},
    {0, "rate", "MIB", "MiB to read per second (256); 0: no limit", "log verify", "", args_set_rate,
     0},
    {0, "rebuild", NULL, "rebuild damaged or missing indexes", "log verify", "", FLAG(rebuild)},
    {0, "dry-run", NULL, "print the statements, change nothing",
     "compensate, source protect, source release, " CHANGES_ROLES, "", FLAG(dry_run)},
    {0, "check", NULL, "print one line, with an exit status for monitoring", "status", "",
     FLAG(check)},
    {0, "dry-run", NULL, "only show what would be purged", "log purge", "", FLAG(dry_run)},
    {0, "wait", "SECONDS", "time limit for catching up (600)", "compensate", "", SECONDS(wait)},
    {0, "wait", "SECONDS", "time limit for catching up (none)", "source protect", "",
     SECONDS(wait)},
    {0, "give-up-after", "SECONDS", "let commits return without an ACK after that time (never)",
     "source protect", "", args_set_give_up_after, 0},
    {0, "dry-run", NULL, "only show what would be done", MEMBER_CHANGES, "", FLAG(dry_run)},
    {0, "wait", "SECONDS",
     "time limit for the change (none; a minute for a node that does not join)", MEMBER_CHANGES, "",
     SECONDS(wait)},
    {0, "no-wait", NULL, "do not wait until it is done", MEMBER_CHANGES, "", FLAG(no_wait)},
    {0, "standby", NULL, "keep it a standby: it has all data, and does not count for the majority",
     "member add", "", FLAG(standby)},
    {0, "data-dir", "DIR", "data directory of the remaining node", "recover", "", TEXT(data_dir)},
    {0, "data-dir", "DIR", "data directory of the database server", "source rewind", "",
     TEXT(data_dir)},
    {0, "server-config", "FILE", "its configuration file (/etc/my.cnf, /etc/mysql/my.cnf)",
     "source rewind", "", TEXT(server_config)},
    {0, "dry-run", NULL, "only check, change nothing", "source rewind, source drill", "",
     FLAG(dry_run)},
    {0, "best", NULL, "choose the server that lacks the least", HANDS_OVER, "", FLAG(best)},
    {0, "accept-own", NULL, "accept transactions that only HOST has", HANDS_OVER ", source prepare",
     "", FLAG(accept_own)},
    {0, "force", NULL, "promote although the master answers", "source promote", "", FLAG(force)},
    {0, "wait", "SECONDS", "time limit for catching up, before anything is changed (5)",
     "source switch", "", SECONDS(wait)},
    {0, "wait", "SECONDS", "time limit for catching up (600)", "source promote, source resume", "",
     SECONDS(wait)},
    {0, "wait", "SECONDS", "time limit for catching up (3600)", "source rejoin", "", SECONDS(wait)},
    {0, "auto", NULL, "let the cluster promote one of them by itself", "source prepare", "",
     FLAG(automatic)},
    {0, "no-checksum", NULL, "compare only GTIDs, and read no table", "source rejoin", "",
     FLAG(no_checksum)},
    {0, "unattended", NULL, "only for a node that runs this command by itself",
     "source resume, source prepare, " HANDS_OVER, "", FLAG(unattended)},
    {0, "force-new-cluster", NULL, "make the node a cluster of its own", "recover", "",
     FLAG(force_new_cluster)},
    {0, "yes", NULL, "do not ask for confirmation", "recover", "", FLAG(yes)},
    {0, "yes", NULL, "do not ask; answer all questions with yes",
     "compensate, source check, source protect, source release, source stop, source drill, " CHANGES_ROLES,
     "", FLAG(yes)},
    {0, "via", "HOST[:P]", "address of a member as the server reaches it (that of -h)",
     "compensate, source check, source protect, source release", "", TEXT(via)},
    {0, "via", "HOST[:P]", "address of a member as the servers reach it (the leader's)",
     "source resume, " CHANGES_ROLES, "", TEXT(via)},
    {0, "target-user", "USER", "account on the server (root)", LOGS_IN_TO_SERVER, "",
     TEXT(target_user)},
    {0, "target-password-file", "FILE", "its password is the first line of FILE", LOGS_IN_TO_SERVER,
     "", TEXT(target_password_file)},
    {0, "target-ssl-mode", "MODE", "like --ssl-mode, for the server", LOGS_IN_TO_SERVER,
     "disabled preferred required verify_ca verify_identity", TLS_MODE(target_tls)},
    {0, "target-ssl-ca", "FILE", "like --ssl-ca, for the server", LOGS_IN_TO_SERVER, "",
     TEXT(target_tls.ca)},
    {0, "help", NULL, "show this help, or that of a command", NULL, "", FLAG(help)},
    {'V', "version", NULL, "show the version of this program", NULL, "", FLAG(version)},
};
const size_t OPTIONS_COUNT = sizeof OPTIONS / sizeof OPTIONS[0];

/* ---- reading the options ---- */

static void args_hide(char *text)
{
    size_t n = strlen(text);
    explicit_bzero(text, n);
    memcpy(text, "x", n ? 1 : 0);
}

/* Overwrites the parts of an argument that may hold a secret. in_sql: the word `sql` came before
 * it. in_options: no "--" came before it. */
static void args_hide_secret(char *arg, bool in_sql, bool in_options)
{
    static const char *const starts[] = {"--password=", "-p"};
    for (size_t i = 0; in_options && i < 2; i++) {
        size_t n = strlen(starts[i]);
        if (strncmp(arg, starts[i], n) == 0 && arg[n]) {
            args_hide(arg + n);
            return;
        }
    }
    char *value = strchr(arg, '=');
    if (value && (size_t)(value - arg) == strlen("password") &&
        strncasecmp(arg, "password", 8) == 0) {
        args_hide(value + 1);
    } else if (in_sql && (arg[0] != '-' || !in_options)) {
        args_hide(arg);
    }
}

bool option_needs_value(const struct option_row *row)
{
    return row->value && row->letter != 'p'; /* --password without a value asks for the password */
}

bool option_belongs(const struct option_row *row, const char *command)
{
    size_t n = strlen(command);
    for (const char *at = row->only; at; at = strstr(at, ", ")) {
        at += at == row->only ? 0 : 2;
        if (strncmp(at, command, n) == 0 && (!at[n] || at[n] == ',')) {
            return true;
        }
    }
    return false;
}

/* Finds an option by its long name, of n characters. NULL: there is none. */
static const struct option_row *args_find_option(const char *name, size_t n)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (strlen(OPTIONS[i].name) == n && strncmp(OPTIONS[i].name, name, n) == 0) {
            return &OPTIONS[i];
        }
    }
    return NULL;
}

static const struct option_row *args_find_short_option(char letter)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (OPTIONS[i].letter && OPTIONS[i].letter == letter) {
            return &OPTIONS[i];
        }
    }
    return NULL;
}

/* Options on the command line that only some commands have. They are checked after all arguments
 * were read, because the command may come after its options. */
struct scoped_options {
    const struct option_row *rows[CLI_WORDS_MAX * 2];
    size_t n;
};

/* Does the command have an option of this name? Several rows may have the same name, each for other
 * commands. */
static bool args_option_fits(const struct option_row *given, const struct command *c)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (OPTIONS[i].only && strcmp(OPTIONS[i].name, given->name) == 0 &&
            option_belongs(&OPTIONS[i], c->name)) {
            return true;
        }
    }
    return false;
}

static int args_take_option(struct cli *cli, size_t *at, size_t nargs,
                            struct scoped_options *scoped)
{
    const char *arg = cli->args[*at], *value = NULL, *equals = strchr(arg, '=');
    const struct option_row *row;
    if (arg[1] == '-') {
        row = args_find_option(arg + 2, equals ? (size_t)(equals - arg) - 2 : strlen(arg + 2));
        value = equals ? equals + 1 : NULL;
    } else {
        row = arg[1] == '?' && !arg[2] ? args_find_option("help", 4)
                                       : args_find_short_option(arg[1]);
        value = row && row->letter && arg[2] ? arg + 2 : NULL;
    }
    if (!row) {
        /* do not print what follows the '=', because it may be a secret */
        return report_usage("unknown option '%.*s'; holdfast --help lists the options",
                            equals ? (int)(equals - arg) : 64, arg);
    }
    if (value && !row->value) {
        return report_usage("--%s takes no value", row->name);
    }
    if (!value && option_needs_value(row)) {
        if (*at + 1 == nargs) {
            return report_usage("--%s needs a value: %s", row->name, row->value);
        }
        value = cli->args[++*at];
    }
    if (row->only) {
        scoped->rows[scoped->n++] = row;
    }
    return row->set(cli, row, value);
}

static int args_copy(struct cli *cli, int argc, char **argv)
{
    if (argc - 1 > CLI_WORDS_MAX * 2) {
        return report_usage("too many arguments");
    }
    bool in_sql = false, in_options = true;
    for (int i = 1; i < argc; i++) {
        cli->args[cli->nargs++] = mem_str(argv[i]);
        bool is_sql = strcmp(argv[i], "sql") == 0;
        in_options = in_options && strcmp(argv[i], "--") != 0;
        args_hide_secret(argv[i], in_sql, in_options);
        in_sql = in_sql || is_sql;
    }
    return OUTCOME_OK;
}

/* ---- the options in a file ---- */

/* The file is the one of --defaults-file, or ~/.holdfast.cnf if that exists.
 *
 *     [client]
 *     host = db-a, db-b          long option names of the command line, with - or _
 *     user = ops
 *     password = ...             only if nobody else can read the file
 *
 * Only the section [client] is read. Lines that begin with # or ; are comments. The command line is
 * read later, so its values replace those of the file.
 *
 * Failure mode: a line is invalid: OUTCOME_USAGE, with the file and the line number. The value is
 * never printed, because it may be secret. */

/* LINE_SIZE: bytes. OPTIONS_IN_FILE: struct cli has room for this many values from a file. */
enum { LINE_SIZE = 2048, OPTIONS_IN_FILE = 32 };

static char *optfile_trim(char *text)
{
    text += strspn(text, " \t");
    size_t n = strlen(text);
    while (n && isspace((unsigned char)text[n - 1])) {
        n--;
    }
    text[n] = 0;
    return text;
}

/* Finds an option by its long name, in which _ may replace -. */
static const struct option_row *optfile_find_option(const char *name)
{
    char dashed[LINE_SIZE];
    size_t n = strlen(name);
    for (size_t i = 0; i < n; i++) {
        dashed[i] = name[i] == '_' ? '-' : name[i];
    }
    return args_find_option(dashed, n);
}

static int optfile_read_line(struct cli *cli, char *line, const char *path, unsigned number)
{
    char *value = strchr(line, '=');
    if (value) {
        *value++ = 0;
        value = optfile_trim(value);
        size_t n = strlen(value);
        if (n > 1 && (value[0] == '"' || value[0] == '\'') && value[n - 1] == value[0]) {
            value[n - 1] = 0;
            value++;
        }
    }
    const struct option_row *row = optfile_find_option(optfile_trim(line));
    if (!row || !row->value || row->only || strcmp(row->name, "defaults-file") == 0) {
        return report_usage("%s:%u: option '%.64s' is unknown, or not allowed in a file", path,
                            number, optfile_trim(line));
    }
    if (!value) {
        return report_usage("%s:%u: '%s' needs a value: %s = %s", path, number, row->name,
                            row->name, row->value);
    }
    cli->args[cli->nargs] = mem_str(value);
    return row->set(cli, row, cli->args[cli->nargs++]);
}

static int optfile_read_lines(struct cli *cli, FILE *file, const char *path)
{
    char line[LINE_SIZE];
    bool ours = false;
    unsigned taken = 0;
    int rv = OUTCOME_OK;
    for (unsigned number = 1; !rv && fgets(line, sizeof line, file); number++) {
        char *text = optfile_trim(line);
        if (strlen(line) + 1 == sizeof line) {
            rv = report_usage("%s:%u: the line is too long", path, number);
        } else if (text[0] == '[') {
            ours = strcmp(text, "[client]") == 0;
        } else if (!ours || !text[0] || text[0] == '#' || text[0] == ';') {
            continue;
        } else if (++taken > OPTIONS_IN_FILE) {
            rv = report_usage("%s:%u: more than %d options", path, number, OPTIONS_IN_FILE);
        } else {
            rv = optfile_read_line(cli, text, path, number);
        }
    }
    explicit_bzero(line, sizeof line);
    return rv;
}

static int optfile_check_mode(const struct cli *cli, FILE *file, const char *path)
{
    struct stat st;
    if (fstat(fileno(file), &st)) {
        return report_usage("cannot read %s: %s", path, strerror(errno));
    }
    if (st.st_mode & (S_IWGRP | S_IWOTH)) {
        return report_usage("%s is writable by others, so it is not used; run: chmod 600 %s", path,
                            path);
    }
    if (cli->has_password && st.st_mode & (S_IRGRP | S_IROTH)) {
        return report_usage(
            "%s contains a password and is readable by others, so it is not used; run: chmod 600 %s",
            path, path);
    }
    return OUTCOME_OK;
}

/* Reads options from the file `given`. NULL: from ~/.holdfast.cnf, if that exists. */
static int optfile_read(struct cli *cli, const char *given)
{
    char path[1024];
    const char *home = getenv("HOME");
    if (!given && !home) {
        return OUTCOME_OK;
    }
    snprintf(path, sizeof path, "%s%s", given ? given : home, given ? "" : "/.holdfast.cnf");
    FILE *file = fopen(path, "re");
    if (!file && !given && (errno == ENOENT || errno == EACCES || errno == ENOTDIR)) {
        return OUTCOME_OK;
    }
    if (!file) {
        return report_usage("cannot read %s: %s", path, strerror(errno));
    }
    int rv = optfile_read_lines(cli, file, path);
    rv = rv ? rv : optfile_check_mode(cli, file, path);
    fclose(file);
    return rv;
}

/* ---- the command ---- */

static int args_fail_unknown_command(const struct cli *cli)
{
    const char *first = cli->words[0];
    char typed[128];
    bool group = command_is_group(first);
    if (group && cli->nwords == 1) {
        LOCAL_BUF(b, 65536);
        help_group(&b, first);
        report_usage("'%s' needs a subcommand:\n%s", first, buf_cstr(&b));
        return OUTCOME_USAGE;
    }
    snprintf(typed, sizeof typed, "%s%s%s", first, group ? " " : "", group ? cli->words[1] : "");
    const char *guess = command_guess(typed);
    return guess ? report_usage("unknown command '%s'; did you mean '%s'?", typed, guess)
                 : report_usage("unknown command '%s'; holdfast --help lists the commands", typed);
}

static int args_find_command(struct cli *cli, const struct scoped_options *scoped)
{
    size_t used = 0;
    if (cli->nwords == 0) {
        return cli->help || cli->version
                   ? OUTCOME_OK
                   : report_usage("no command given; try holdfast status, or holdfast --help");
    }
    cli->command = command_find(cli->words, cli->nwords, &used);
    if (!cli->command) {
        return cli->help && command_is_group(cli->words[0]) && cli->nwords == 1
                   ? OUTCOME_OK
                   : args_fail_unknown_command(cli);
    }
    const struct command *c = cli->command;
    cli->nwords -= used;
    memmove(cli->words, cli->words + used, cli->nwords * sizeof cli->words[0]);
    for (size_t i = 0; i < scoped->n; i++) {
        if (!args_option_fits(scoped->rows[i], c)) {
            return report_usage("--%s is for '%s' only, not for '%s'", scoped->rows[i]->name,
                                scoped->rows[i]->only, c->name);
        }
    }
    if (!cli->help && (cli->nwords < c->min_words || cli->nwords > c->max_words)) {
        return report_usage("usage: holdfast %s%s%s\nholdfast %s --help says more", c->name,
                            c->args[0] ? " " : "", c->args, c->name);
    }
    return OUTCOME_OK;
}

/* ---- where to connect ---- */

static int args_read_hosts(struct cli *cli)
{
    char *list = mem_str(cli->hosts), *next = list, *one;
    int rv = OUTCOME_OK;
    while (!rv && (one = strsep(&next, ","))) {
        struct errmsg em;
        if (cli->node.naddrs == NODE_ADDRS_MAX) {
            rv = report_usage("--host: more than %d hosts", NODE_ADDRS_MAX);
        } else if (env_addr_parse(one, cli->port, &cli->node.addrs[cli->node.naddrs++], &em)) {
            rv = report_usage("--host: %s", em.text);
        }
    }
    mem_free(list);
    return rv;
}

static int args_read_socket(struct cli *cli, const char *path)
{
    struct env_addr *addr = &cli->node.addrs[cli->node.naddrs++];
    *addr = (struct env_addr){.is_path = true};
    size_t n = strlen(path);
    if (n == 0 || n >= sizeof addr->host) {
        return report_usage("--socket: the path is %s", n ? "too long" : "empty");
    }
    memcpy(addr->host, path, n + 1);
    return OUTCOME_OK;
}

/* Returns the file that --defaults-file names; NULL: the option is not there. */
static const char *args_find_defaults_file(const struct cli *cli, size_t n)
{
    static const char name[] = "--defaults-file";
    for (size_t i = 0; i < n && strcmp(cli->args[i], "--") != 0; i++) {
        if (strncmp(cli->args[i], name, sizeof name - 1) == 0) {
            char end = cli->args[i][sizeof name - 1];
            if (end == '=' || (!end && i + 1 < n)) {
                return end ? cli->args[i] + sizeof name : cli->args[i + 1];
            }
        }
    }
    return NULL;
}

/* If the command line says how to reach the node, drops what the defaults file says about it. The
 * other parameters are the values from the file. */
static void args_override_file(struct cli *cli, const char *hosts, const char *socket,
                               bool has_port)
{
    if (cli->socket != socket && cli->hosts == hosts) {
        cli->hosts = NULL;
        cli->has_port = cli->has_port && !has_port;
    } else if (cli->socket == socket && (cli->hosts != hosts || (cli->has_port && !has_port))) {
        cli->socket = NULL;
    }
}

static int args_find_addresses(struct cli *cli)
{
    if (cli->hosts && cli->socket) {
        return report_usage("--host and --socket exclude each other");
    }
    if (cli->has_port && cli->socket) {
        return report_usage("--port and --socket exclude each other");
    }
    if (cli->has_port && !cli->hosts) {
        cli->hosts = "127.0.0.1";
    }
    int rv = cli->hosts ? args_read_hosts(cli)
                        : args_read_socket(cli, cli->socket ? cli->socket : HOLDFAST_SOCKET);
    for (size_t i = 0; !rv && !cli->node.user && i < cli->node.naddrs; i++) {
        if (!cli->node.addrs[i].is_path) {
            rv = report_usage("--user is missing: over the network a node wants an account");
        }
    }
    return rv;
}

int args_parse(struct cli *cli, int argc, char **argv)
{
    struct scoped_options scoped = {.n = 0};
    bool options = true;
    cli->port = NODE_PORT;
    cli->node.timeout = TIMEOUT_DEFAULT;
    int rv = args_copy(cli, argc, argv);
    size_t nargs = cli->nargs;
    rv = rv ? rv : optfile_read(cli, args_find_defaults_file(cli, nargs));
    const char *hosts = cli->hosts, *socket = cli->socket;
    bool has_port = cli->has_port;
    for (size_t i = 0; !rv && i < nargs; i++) {
        char *arg = cli->args[i];
        if (options && strcmp(arg, "--") == 0) {
            options = false;
        } else if (options && arg[0] == '-' && arg[1]) {
            rv = args_take_option(cli, &i, nargs, &scoped);
        } else if (cli->nwords == CLI_WORDS_MAX) {
            rv = report_usage("too many arguments");
        } else {
            cli->words[cli->nwords++] = arg;
        }
    }
    if (!rv) {
        args_override_file(cli, hosts, socket, has_port);
        rv = args_find_command(cli, &scoped);
    }
    if (!rv && !cli->help && !cli->version && cli->command->run != cmd_help &&
        cli->command->run != cmd_completion) {
        rv = args_find_addresses(cli);
    }
    return rv;
}

void args_free(struct cli *cli)
{
    for (size_t i = 0; i < cli->nargs; i++) {
        explicit_bzero(cli->args[i], strlen(cli->args[i]));
        mem_free(cli->args[i]);
    }
    cli->nargs = 0;
    explicit_bzero(cli->node.password, sizeof cli->node.password);
}
