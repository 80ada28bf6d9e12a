/* args.c: reads the command line, and the file with options.
 *
 * Options may be anywhere, even after the command; "--" ends them. Every argument is copied first.
 * Then the parts that may hold a secret (-pPASSWORD, password=…, a token, the text of `sql`) are
 * overwritten in argv, because `ps` shows it. After `gate run`, "--" begins the database server's
 * command, which is left as it is.
 *
 * Failure mode: the command line is wrong: OUTCOME_USAGE, and a message that says what is wrong and
 * what would be right. */
#include "tools/cli/commands.h"
#include "node/os/owner.h"
#include "tools/cli/options.h"

#include "build.h"
#include "protocol/base/mem.h"
#include "tools/common/client/local_clusters.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

constexpr int TIMEOUT_DEFAULT = 10; /* seconds */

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
    struct token token;
    if (value && (size_t)(value - arg) == strlen("password") &&
        strncasecmp(arg, "password", 8) == 0) {
        args_hide(value + 1);
    } else if ((in_sql && (arg[0] != '-' || !in_options)) || token_parse(arg, &token)) {
        args_hide(arg);
    }
}

static const struct option_row *args_find_short_option(char letter)
{
    for (const struct option_row *o = COMMON_OPTIONS; o->name; o++) {
        if (o->letter == letter) {
            return o;
        }
    }
    return nullptr;
}

[[nodiscard]] static int args_take_option(struct cli *cli, size_t *at, size_t nargs,
                                          struct given_options *given)
{
    const char *arg = cli->args[*at], *value = nullptr, *equals = strchr(arg, '=');
    const struct option_row *row;
    if (arg[1] == '-') {
        size_t n = strcspn(arg + 2, "=");
        row = commands_find_option(arg + 2, n);
        value = equals ? equals + 1 : nullptr;
    } else {
        row = arg[1] == '?' && !arg[2] ? commands_find_option("help", 4)
                                       : args_find_short_option(arg[1]);
        value = row && row->letter && arg[2] ? arg + 2 : nullptr;
    }
    if (!row) {
        /* do not print what follows the '=', because it may be a secret */
        return report_usage("unknown option '%.*s'; holdfast COMMAND --help lists the options",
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
    if (option_find(COMMON_OPTIONS, row->name, strlen(row->name))) {
        return row->set(cli, row, value);
    }
    /* the command may not be known yet, and it decides which row reads the value */
    given->all[given->n++] = (struct given_option){row->name, value};
    return OUTCOME_OK;
}

[[nodiscard]] static int args_copy(struct cli *cli, int argc, char **argv)
{
    bool in_sql = false, in_options = true, in_gate = false;
    for (int i = 1; i < argc; i++) {
        if (in_gate && in_options && !strcmp(argv[i], "--")) {
            cli->options.gate.server.command = argv + i + 1;
            return argv[i + 1] ? OUTCOME_OK : report_usage("the command after -- is missing");
        }
        if (i > CLI_WORDS_MAX * 2) {
            return report_usage("too many arguments");
        }
        in_gate = in_gate || (!in_sql && !strcmp(argv[i], "gate"));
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
constexpr int LINE_SIZE = 2048;
constexpr int OPTIONS_IN_FILE = 32;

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
    return option_find(COMMON_OPTIONS, dashed, n);
}

[[nodiscard]] static int optfile_read_line(struct cli *cli, char *line, const char *path,
                                           unsigned number)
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
    if (!row || !row->value || strcmp(row->name, "defaults-file") == 0) {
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

[[nodiscard]] static int optfile_read_lines(struct cli *cli, FILE *file, const char *path)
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

[[nodiscard]] static int optfile_check_mode(const struct cli *cli, FILE *file, const char *path)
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
[[nodiscard]] static int optfile_read(struct cli *cli, const char *given)
{
    char path[1024];
    const char *home = getenv("HOME");
    if (!given && !home) {
        return OUTCOME_OK;
    }
    snprintf(path, sizeof path, "%s%s", given ? given : home, given ? "" : "/.holdfast.cnf");
    int fd = owner_open(path, nullptr);
    FILE *file = fd < 0 ? nullptr : fdopen(fd, "r");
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

int args_fail_unknown_command(const struct cli *cli)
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
    return guess
               ? report_usage("unknown command '%s'; did you mean '%s'?", typed, guess)
               : report_usage("unknown command '%s'; holdfast help all lists the commands", typed);
}

static int args_fail_option(const char *option, const struct command *c)
{
    return report_usage("%s has no option --%s; holdfast %s --help lists its options", c->name,
                        option, c->name);
}

[[nodiscard]] static int args_find_command(struct cli *cli, const struct given_options *given)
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
    for (size_t i = 0; i < given->n; i++) {
        const char *name = given->all[i].name;
        const struct option_row *row = option_find(c->options, name, strlen(name));
        int rv = row ? row->set(cli, row, given->all[i].value) : args_fail_option(name, c);
        if (rv) {
            return rv;
        }
    }
    if (!cli->help && (cli->nwords < c->min_words || cli->nwords > c->max_words)) {
        LOCAL_BUF(usage, CLI_STATEMENT_MAX);
        help_usage(&usage, c);
        return report_usage("%s: too %s arguments\n%sholdfast %s --help shows the details", c->name,
                            cli->nwords < c->min_words ? "few" : "many", buf_cstr(&usage), c->name);
    }
    return OUTCOME_OK;
}

/* ---- where to connect ---- */

[[nodiscard]] static int args_read_hosts(struct cli *cli)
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

[[nodiscard]] static int args_read_socket(struct cli *cli, const char *path)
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

/* Takes the socket of the cluster that -C names, or of the only one. Without any cluster it takes
 * the usual socket, because a node's configuration may be elsewhere. */
[[nodiscard]] static int args_choose_local_node(struct cli *cli)
{
    LOCAL_CLUSTERS(list);
    const char *dir = local_clusters_dir(cli->dir);
    struct errmsg *em = &cli->node.not_chosen;
    int rv = local_clusters_read(&list, dir, em);
    if (!list.n && !cli->cluster && !local_clusters_own_dir(cli->dir)) {
        return args_read_socket(cli, HOLDFAST_SOCKET);
    }
    const struct local_cluster *c = rv ? nullptr
                                       : local_clusters_pick(&list, dir, cli->cluster, em);
    cli->node.addrs[cli->node.naddrs++] = c ? c->socket : (struct env_addr){.is_path = true};
    snprintf(cli->cluster_name, sizeof cli->cluster_name, "%s", c ? c->name : "");
    return OUTCOME_OK;
}

/* Returns the value of an option that is needed before the command line is read. NULL: it is not
 * among the first n arguments. */
static const char *args_peek(const struct cli *cli, size_t n, const char *name)
{
    size_t length = strlen(name);
    for (size_t i = 0; i < n && strcmp(cli->args[i], "--") != 0; i++) {
        if (strncmp(cli->args[i], name, length) == 0) {
            char end = cli->args[i][length];
            if (end == '=' || (!end && i + 1 < n)) {
                return end ? cli->args[i] + length + 1 : cli->args[i + 1];
            }
        }
    }
    return nullptr;
}

static bool args_contain(const struct cli *cli, const char *word)
{
    for (size_t i = 0; i < cli->nargs; i++) {
        if (strcmp(cli->args[i], word) == 0) {
            return true;
        }
    }
    return false;
}

/* The options that say how to reach a node. */
struct way_to_node {
    const char *hosts, *socket, *cluster, *dir;
    bool has_port;
};

/* If the command line says how to reach the node, drops what the defaults file says about it. */
static void args_override_file(struct cli *cli, const struct way_to_node *file)
{
    bool by_network = cli->hosts != file->hosts || (cli->has_port && !file->has_port);
    bool by_socket = cli->socket != file->socket;
    bool by_name = cli->cluster != file->cluster || cli->dir != file->dir;
    cli->names_node = by_network || by_socket || cli->cluster != file->cluster;
    if (!by_network && (by_socket || by_name)) {
        cli->hosts = nullptr;
        cli->has_port = false;
    }
    if (!by_socket && (by_network || by_name)) {
        cli->socket = nullptr;
    }
    if (!by_name && (by_network || by_socket)) {
        cli->cluster = nullptr;
    }
}

[[nodiscard]] static int args_find_addresses(struct cli *cli)
{
    if (cli->hosts && cli->socket) {
        return report_usage("--host and --socket are mutually exclusive");
    }
    if (cli->has_port && cli->socket) {
        return report_usage("--port and --socket are mutually exclusive");
    }
    if (cli->cluster && (cli->hosts || cli->socket || cli->has_port)) {
        return report_usage(
            "-C chooses a node of this machine, so it excludes --host, --port and --socket");
    }
    if (cli->has_port && !cli->hosts) {
        cli->hosts = "127.0.0.1";
    }
    int rv = cli->hosts    ? args_read_hosts(cli)
             : cli->socket ? args_read_socket(cli, cli->socket)
                           : args_choose_local_node(cli);
    for (size_t i = 0; !rv && !cli->node.user && i < cli->node.naddrs; i++) {
        if (!cli->node.addrs[i].is_path) {
            rv = report_usage("--user is missing: a network connection requires an account");
        }
    }
    return rv;
}

static bool args_needs_node(const struct cli *cli)
{
    return !cli->help && !cli->version && !(cli->command->flags & COMMAND_NO_NODE);
}

int args_parse(struct cli *cli, int argc, char **argv)
{
    struct given_options given = {.n = 0};
    bool options = true;
    cli->port = PORT_CLIENTS;
    cli->node.timeout = TIMEOUT_DEFAULT;
    int rv = args_copy(cli, argc, argv);
    size_t nargs = cli->nargs;
    const char *format = args_peek(cli, nargs, "--format");
    /* These two decide how an error in any other option is reported. */
    cli->json = format && strcmp(format, "json") == 0;
    cli->options.status.check = args_contain(cli, "status") && args_contain(cli, "--check");
    int nodes_rv = rv ? rv : optfile_read(cli, args_peek(cli, nargs, "--defaults-file"));
    struct way_to_node in_file = {cli->hosts, cli->socket, cli->cluster, cli->dir, cli->has_port};
    for (size_t i = 0; !rv && i < nargs; i++) {
        char *arg = cli->args[i];
        if (options && strcmp(arg, "--") == 0) {
            options = false;
        } else if (options && arg[0] == '-' && arg[1]) {
            rv = args_take_option(cli, &i, nargs, &given);
        } else if (cli->nwords == CLI_WORDS_MAX) {
            rv = report_usage("too many arguments");
        } else {
            cli->words[cli->nwords++] = arg;
        }
    }
    if (!rv) {
        args_override_file(cli, &in_file);
        rv = args_find_command(cli, &given);
    }
    if (rv) {
        return rv;
    }
    if (!nodes_rv && args_needs_node(cli)) {
        nodes_rv = args_find_addresses(cli);
    }
    if (nodes_rv && cli->command && cli->command->flags & COMMAND_NODE_OPTIONAL) {
        cli->node.naddrs = 0;
        return OUTCOME_OK;
    }
    return nodes_rv;
}

void args_use_file(struct cli *cli, const char *path)
{
    static struct cli file; /* cli->node points to its strings */
    if (cli->hosts || cli->socket || cli->cluster || cli->defaults_file) {
        return;
    }
    args_free(&file);
    file = (struct cli){.port = PORT_CLIENTS, .node.timeout = cli->node.timeout};
    if (optfile_read(&file, path) || args_find_addresses(&file)) {
        file.node.naddrs = 0;
    }
    node_close(&cli->node);
    cli->node = file.node;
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
