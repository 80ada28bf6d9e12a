/* cli.h: the program `holdfast`: its parsed command line, and the functions that its commands
 * share.
 *
 * There is one thread, and one struct cli for the whole run of main(). A command checks its
 * arguments, asks for secrets, sends SQL to a node, and builds its output in `out`. main() writes
 * the output. Commands that log in to database servers only call a procedure.
 *
 * Commands return an enum outcome, and have reported the reason of a failure. docs/json.md is the
 * contract for their output with --format=json. */
#ifndef HOLDFAST_TOOLS_CLI_CLI_H
#define HOLDFAST_TOOLS_CLI_CLI_H

#include "protocol/admin/limits.h"
#include "tools/backup/archive/remote.h"
#include "tools/backup/archive/upload.h"
#include "tools/backup/create/create.h"
#include "tools/backup/create/host.h"
#include "tools/backup/restore/restore.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/input.h"
#include "tools/common/client/local_clusters.h"
#include "tools/common/client/quote.h"
#include "tools/common/client/redeem.h"
#include "tools/common/client/status.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/ha/failover/procedures.h"
#include "tools/ha/gate/gate.h"
#include "tools/ha/gate/rewind.h"
#include "tools/ha/replica/add.h"
#include "tools/ha/replica/procedures.h"
#include "tools/ha/source/procedures.h"
#include "tools/rows/log/find.h"
#include "tools/rows/log/show.h"
#include "tools/rows/undo/undo.h"
#include "tools/rows/verify/verify.h"
#include "tools/server/checks/procedures.h"
#include "tools/setup/setup.h"
#include "tools/tap/tap.h"

constexpr int CLI_WORDS_MAX = SERVERS_MAX + 8;
constexpr int CLI_STATEMENT_MAX = 1 << 20; /* bytes */

/* The options of single commands; their declarations in commands/ say what each means. NULL, 0 and
 * false: not given. */
struct command_options {
    bool all; /* all clusters of this machine */
    const char *listen;
    bool audit; /* history */
    bool local; /* gtid show */
    bool force_restart, outdated, drill, mdoc, markdown, spare_host;
    struct {
        bool source, servers;
        const char *gtids;
    } check;
    struct {
        bool check;
    } status;
    struct {
        const char *dsn_table;
        bool hosts;
    } server_list;
    struct {
        const char *role, *auth, *tables, *hold, *hold_max;
        bool unpack, no_unpack, relay, no_relay;
    } user;
    struct {
        const char *to;
        uint32_t before;
        bool force;
    } purge;
    struct {
        uint32_t since;
        unsigned long from, limit;
    } events;
    struct find_options find;
    struct show_options show;
    struct tap_options tap;
    struct {
        unsigned long rate;
        bool has_rate, rebuild;
    } verify;
    struct {
        const char *keep_old;
        bool force;
    } reset;
    struct {
        unsigned wait;
        bool no_wait, standby;
        const char *role;
    } member;
    struct {
        const char *kind, *uses, *expires;
    } token;
    struct setup_options setup;
    struct {
        const char *data_dir;
        bool force_new_cluster;
    } recover;
    struct {
        struct archive_access access; /* the URL only with --from */
        const char *cluster, *to;
    } archive;
    struct create_options create;
    struct {
        const char *data_dir, *cache_size;
    } pull;

    struct {
        struct set_options set;
        const char *data_dir;
    } upload;

    struct run_options run; /* for all procedures; dry_run and yes also for other commands */
    struct protect_options protect;
    struct candidate_options switchover;
    struct failover_options failover;
    struct manage_options manage;
    const char *account; /* source repair */
    struct rewind_options rewind;
    struct rejoin_options rejoin;
    struct move_options move;
    struct add_options add;
    struct verify_options compare;
    struct undo_options undo;
    struct restore_options restore;
    struct {
        struct local_options server;
        const char *unit;
        bool writable;
        const char *backup_dir;
    } gate;
    unsigned long result_fd; /* see cmd_procedures.c */
};

struct cli {
    /* the options of all commands; most are in `node` */
    struct node node;
    const char *hosts, *socket;
    const char *cluster, *dir;          /* see tools/common/client/local_clusters.h */
    char cluster_name[LOCAL_NAME_SIZE]; /* of the chosen local node, even without -C; may be "" */
    bool names_node; /* the command line, and not only a defaults file, chooses one node */
    uint16_t port;
    bool has_port, has_timeout, ask_password, has_password;
    const char *defaults_file; /* args_parse reads this file before all other options */
    bool json, help, version;

    const struct command *command; /* NULL: none was given */
    char *words[CLI_WORDS_MAX];    /* its arguments */
    size_t nwords;
    struct command_options options;

    /* copies of argv, and values from the defaults file */
    char *args[CLI_WORDS_MAX * 2 + 32];
    size_t nargs;

    struct buf out;
    /* `out` is complete, although the exit status is not 0. Otherwise main() replaces the JSON of a
     * command that has failed by the object for a failure. */
    bool keep_output;
};

/* ---- args.c ---- */

/* Reads the command line, and overwrites the secrets in argv, which `ps` shows. Returns OUTCOME_OK
 * or OUTCOME_USAGE. */
[[nodiscard]] int args_parse(struct cli *cli, int argc, char **argv);
void args_free(struct cli *cli);
/* Reports that cli->words are no command, and names a similar one. Returns OUTCOME_USAGE. */
[[nodiscard]] int args_fail_unknown_command(const struct cli *cli);
/* Takes the nodes and the account from an option file, unless the user has named nodes. If the file
 * cannot be used, cli->node has no address. */
void args_use_file(struct cli *cli, const char *path);

/* ---- cli.c ---- */

/* Runs a statement that changes something, and prints its warnings. */
[[nodiscard]] int cli_change(struct cli *cli, const char *sql);
/* Prints the warnings of the last statement on standard error. */
void cli_warnings(struct cli *cli);
/* Unless `outcome` is a failure, prints `text`, or {"ok": true} with --format=json. Returns
 * `outcome`. */
int cli_done(struct cli *cli, int outcome, const char *text);
/* The same for a success, with one more field in the JSON. */
void cli_done_with(struct cli *cli, const char *text, const char *key, bool value);
/* Adds "ok" to an open object, and "error" after a failure. main() then prints this document, and
 * does not replace it by the object for a failure. */
void cli_put_outcome(struct cli *cli, struct json *j, int outcome);
/* Prints rows as a table or as a JSON list. `none` is printed instead of an empty table. */
void cli_print_rows(struct cli *cli, const struct result *r, const char *none);
/* Runs a statement and prints its rows as cli_print_rows does. */
[[nodiscard]] int cli_list(struct cli *cli, const char *sql, const char *none);
/* The same for a statement with DRY RUN. As JSON, the rows are the list `key` of an object. */
[[nodiscard]] int cli_list_dry_run(struct cli *cli, const char *sql, const char *key,
                                   const char *none);
/* Warns of a change that cannot be undone. Asks only at a terminal, and without --yes.
 * Returns OUTCOME_OK, or OUTCOME_FAILED after a "no". */
[[nodiscard]] int cli_confirm_on_terminal(struct cli *cli, const char *warning);
/* Reads one status variable of the node into `rows`. It is an error if the node lacks it. */
[[nodiscard]] int cli_read_status(struct cli *cli, enum status_variable variable,
                                  struct result *rows, const char **value);

/* Reads the clusters of this machine, for a command that acts on all of them. It is an error if
 * there is none, or if an option chooses one node. */
[[nodiscard]] int cli_read_machine(struct cli *cli, const char *command,
                                   struct local_clusters *list);

/* ---- cmd_procedures.c ---- */

struct run *procedure_begin(struct cli *cli);
[[nodiscard]] int procedure_end(struct cli *cli, struct run *r); /* returns an enum outcome */
/* After a failed CHECK, in any command. Returns the result of run_abort. */
bool procedure_abort(const struct cli *cli, const char *message);

/* ---- cmd_backup_records.c ---- */

/* Returns the options, completed by this host's backup configuration. Also applies its files to
 * options.archive.access, and its account to cli->node unless the user has named a node. */
struct backup_host cli_use_backup_host(struct cli *cli);
void cli_use_backup_host_to_restore(struct cli *cli); /* also completes options.restore */

/* ---- cmd_certificates.c ---- */

/* Fails if certificates that come over the connection to the node could be forged. */
[[nodiscard]] int cli_check_trusted_connection(const struct cli *cli, const char *command);
/* Appends the self-signed certificates in an answer to SHOW CLUSTER CERTIFICATES. */
void cli_join_certificates(const struct result *r, struct buf *file);

/* ---- cmd_gtid.c ---- */

/* Prints the differences between a GTID set and that of the cluster. */
[[nodiscard]] int cli_compare_gtids(struct cli *cli, const char *set);

/* ---- cmd_member.c ---- */

/* Warns if the source refuses the login of a new voter. */
void cli_check_new_voter(struct cli *cli, const char *id);

/* ---- replica_hosts.c ---- */

[[nodiscard]] int cli_list_replica_hosts(struct cli *cli);

/* ---- cmd_token.c ---- */

struct token_wish {
    enum token_kind kind;
    unsigned long uses, seconds;
    const char *lifetime; /* the seconds, as the user has written them */
};

[[nodiscard]] int cli_read_token_options(const struct cli *cli, struct token_wish *wish);
/* Both tell the user of a new token: as fields of an open JSON object, and as the line to run. */
void cli_put_token(struct json *j, const struct token_wish *wish, const struct new_token *made);
void cli_print_token(struct cli *cli, const struct token_wish *wish, const struct new_token *made);

/* ---- the commands, in the files cmd_*.c ---- */

#define COMMAND(function, ...) int function(struct cli *cli);
#include "tools/cli/commands/all.def"
#undef COMMAND

#endif
