/* options.c: the table of options, and the functions that check and store their values. */
#include "tools/cli/options.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/log/when.h"
#include "tools/run/consent.h"

#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

/* TIMEOUT_MAX: seconds. EVENTS_MAX: most events that `log events` lists. RATE_MAX: MiB per
 * second. */
enum { TIMEOUT_MAX = 7 * 86400, EVENTS_MAX = 100000, RATE_MAX = 1000000 };

/* Returns the member of struct cli that the option sets. */
static void *option_member(struct cli *cli, const struct option_row *row)
{
    return (char *)cli + row->member;
}

static int option_set_text(struct cli *cli, const struct option_row *row, const char *value)
{
    *(const char **)option_member(cli, row) = value;
    return OUTCOME_OK;
}

static int option_set_flag(struct cli *cli, const struct option_row *row, const char *value)
{
    (void)value;
    *(bool *)option_member(cli, row) = true;
    return OUTCOME_OK;
}

/* Reads the value of an option that is a number from 1 to `max`. */
static int option_set_number(const struct option_row *row, const char *what, const char *value,
                             unsigned long max, unsigned long *number)
{
    return input_read_number(value, max, number)
               ? report_usage("--%s: invalid %s '%s' (1-%lu)", row->name, what, value, max)
               : OUTCOME_OK;
}

/* Reads a length of time, from 1 to `max` seconds. */
static int option_read_duration(const struct option_row *row, const char *value, unsigned max,
                                unsigned *seconds)
{
    uint64_t number;
    if (!units_parse_duration(value, &number) || number < 1 || number > max) {
        return report_usage("--%s: invalid duration '%s'; give 60, 90s, 5m, 2h or up to %ud",
                            row->name, value, max / 86400);
    }
    *seconds = (unsigned)number;
    return OUTCOME_OK;
}

static int option_set_seconds(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_read_duration(row, value, TIMEOUT_MAX, option_member(cli, row));
}

static int option_set_timeout(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->has_timeout = true;
    return option_set_seconds(cli, row, value);
}

static int option_set_time(struct cli *cli, const struct option_row *row, const char *value)
{
    return when_parse(value, time(NULL), option_member(cli, row))
               ? OUTCOME_OK
               : report_usage("--%s: invalid time '%s'. Give " WHEN_FORMS, row->name, value);
}

static int option_set_min_rows(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "number of rows", value, LONG_MAX, &cli->options.find.min_rows);
}

static int option_set_tls_mode(struct cli *cli, const struct option_row *row, const char *value)
{
    struct tls_choice *choice = option_member(cli, row);
    choice->has_mode = true;
    return tls_mode_parse(value, &choice->mode)
               ? report_usage(
                     "--%s: unknown mode '%s'; valid modes: disabled, preferred, required, verify_ca, verify_identity",
                     row->name, value)
               : OUTCOME_OK;
}

static int option_add_fact(struct cli *cli, const struct option_row *row, const char *value)
{
    char *assumed = cli->options.run.assumed;
    _Static_assert(sizeof cli->options.run.assumed > 2 * sizeof ALL_FACTS, "room for all facts");
    LOCAL_STR(word) = mem_printf(" %s ", value);
    if (strchr(value, ' ') || !strstr(" " ALL_FACTS " ", word)) {
        return report_usage("--%s: unknown fact '%s'; valid facts: " ALL_FACTS, row->name, value);
    }
    if (!strstr(assumed, word)) {
        size_t n = strlen(assumed);
        snprintf(assumed + n, sizeof cli->options.run.assumed - n, "%s", word);
    }
    return OUTCOME_OK;
}

/* Without this check, `--accept-data-loss --dry-run` would be a real run. */
static int option_set_loss_reason(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->options.run.loss_reason = value;
    return value[0] && value[0] != '-' ? OUTCOME_OK
                                       : report_usage("--%s: missing reason", row->name);
}

static int option_set_port(struct cli *cli, const struct option_row *row, const char *value)
{
    unsigned long number;
    if (input_read_number(value, UINT16_MAX, &number)) {
        return report_usage("--%s: invalid port %s (1-65535)", row->name, value);
    }
    cli->port = (uint16_t)number;
    cli->has_port = true;
    return OUTCOME_OK;
}

static int option_set_password(struct cli *cli, const struct option_row *row, const char *value)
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

static int option_set_format(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->json = strcmp(value, "json") == 0;
    return cli->json || strcmp(value, "table") == 0
               ? OUTCOME_OK
               : report_usage("--%s: '%s' is neither table nor json", row->name, value);
}

static int option_set_from(struct cli *cli, const struct option_row *row, const char *value)
{
    return input_read_number(value, LONG_MAX, &cli->options.events.from)
               ? report_usage("--%s: invalid position '%s'", row->name, value)
               : OUTCOME_OK;
}

static int option_set_limit(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "number of events", value, EVENTS_MAX,
                             &cli->options.events.limit);
}

static int option_set_batch(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "number of rows", value, INT_MAX, &cli->options.undo.batch);
}

static int option_set_workers(struct cli *cli, const struct option_row *row, const char *value)
{
    enum { WORKERS_MAX = 1024 };
    return option_set_number(row, "number of appliers", value, WORKERS_MAX,
                             &cli->options.restore.workers);
}

static int option_set_era(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "era", value, LONG_MAX, &cli->options.restore.era);
}

static int option_set_rate(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->options.verify.has_rate = true;
    return strcmp(value, "0") != 0 && input_read_number(value, RATE_MAX, &cli->options.verify.rate)
               ? report_usage("--%s: invalid number of MiB per second '%s' (0-%d; 0: no limit)",
                              row->name, value, RATE_MAX)
               : OUTCOME_OK;
}

static int option_set_give_up_after(struct cli *cli, const struct option_row *row,
                                    const char *value)
{
    enum { GIVE_UP_MAX = 4294967 }; /* seconds; in milliseconds they must fit in 32 bits */
    unsigned seconds = 0;
    int rv = strcmp(value, "never") == 0 ? OUTCOME_OK
                                         : option_read_duration(row, value, GIVE_UP_MAX, &seconds);
    cli->options.protect.give_up_after = seconds;
    cli->options.protect.has_give_up_after = true;
    return rv;
}

static int option_set_priority(struct cli *cli, const struct option_row *row, const char *value)
{
    enum { PRIORITY_MAX = 1000 };
    cli->options.prepare.has_priority = true;
    return strcmp(value, "0") != 0 &&
                   input_read_number(value, PRIORITY_MAX, &cli->options.prepare.priority)
               ? report_usage("--%s: invalid priority '%s' (0-%d)", row->name, value, PRIORITY_MAX)
               : OUTCOME_OK;
}

static int option_set_result_fd(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "file descriptor", value, INT_MAX, &cli->options.result_fd);
}

/* Each macro fills two members of a row in OPTIONS: the function that stores the value, and the
 * offset in struct cli where it does so. */
#define TEXT(member) option_set_text, offsetof(struct cli, member)
#define FLAG(member) option_set_flag, offsetof(struct cli, member)
#define TIME(member) option_set_time, offsetof(struct cli, member)
#define SECONDS(member) option_set_seconds, offsetof(struct cli, member)
#define TLS_MODE(member) option_set_tls_mode, offsetof(struct cli, member)

#define USER_ADD_SET "user add, user set"
#define SWITCH "switchover"
#define PROMOTE "failover"
#define PREPARE "source manage, replica set"
#define ACCOUNT "source account"
#define CHANGES_ROLES SWITCH ", " PROMOTE ", " PREPARE ", replica rejoin, replica move, replica add"
#define LOGS_IN_TO_SERVER \
    "log find, log show, undo, restore, compensate, check, replica fill, source protect, source release, source resume, source reopen, replica watch, " ACCOUNT \
    ", " CHANGES_ROLES
#define RUN_BY_NODES \
    "source resume, source reopen, replica rejoin, check, replica watch, " SWITCH ", " PROMOTE
#define INSTALLS "gate install, gate uninstall"
#define ON_SERVER_MACHINE INSTALLS ", gate override, gate run, gate guard, gate leave"
#define READS_ARCHIVE "archive list, archive verify, archive fetch, restore"
#define ARCHIVE_ACCESS "archive set, archive pull, " READS_ARCHIVE
#define MEMBER_CHANGES "member add, member replace, member remove, member set"
#define HAS_DRY_RUN \
    "compensate, replica fill, source protect, source release, gate rewind, log purge, undo, restore, archive set, init, join, drain, undrain, restart, balance, member accept-loss, source unmanage, replica remove, server clear, " CHANGES_ROLES \
    ", " ACCOUNT ", " MEMBER_CHANGES ", " INSTALLS
#define ASKS_FOR_FACTS \
    "compensate, check, replica fill, source protect, source release, restore, " CHANGES_ROLES
#define MAY_LOSE_DATA \
    "compensate, source protect, source release, gate override, server clear, replica rejoin, replica move, replica add, " SWITCH \
    ", " PROMOTE
#define ASKS \
    "compensate, check, replica fill, source protect, source release, source stop, source reset, gate override, log purge, undo, restore, archive off, archive forget, recover, member accept-loss, " CHANGES_ROLES

const struct option_row OPTIONS[] = {
    {'h', "host", "HOST[:PORT],...", "nodes to try in this order; the first that answers is used",
     NULL, "", TEXT(hosts)},
    {'P', "port", "PORT", "port for hosts without one (3307)", NULL, "", option_set_port, 0},
    {'u', "user", "USER", "account (root on the local socket)", NULL, "", TEXT(node.user)},
    {'p', "password", "PASSWORD",
     "its password; without value: ask for it, or read it from standard input", NULL, "",
     option_set_password, 0},
    {'C', "cluster", "NAME", "the node of this cluster on this machine, if there are several", NULL,
     "", TEXT(cluster)},
    {0, "dir", "DIR", "where this machine's nodes are, if they run without systemd", NULL, "",
     TEXT(dir)},
    {'S', "socket", "PATH", "local socket of a node", NULL, "", TEXT(socket)},
    {0, "format", "table|json", "format of the output (table)", NULL, "table json",
     option_set_format, 0},
    {0, "timeout", "DURATION", "timeout of each connect and each answer (10s)", NULL, "",
     option_set_timeout, offsetof(struct cli, node.timeout)},
    {0, "ssl-mode", "MODE", "disabled, preferred (default), required, verify_ca, verify_identity",
     NULL, "disabled preferred required verify_ca verify_identity", TLS_MODE(node.tls)},
    {0, "ssl-ca", "FILE", "certificates to trust (PEM); implies verify_ca", NULL, "",
     TEXT(node.tls.ca)},
    {0, "get-server-public-key", NULL,
     "without TLS: send the password encrypted with a key that the server itself sends", NULL, "",
     FLAG(node.public_key)},
    {0, "defaults-file", "FILE", "read options from FILE instead of ~/.holdfast.cnf", NULL, "",
     TEXT(defaults_file)},
    {0, "all", NULL, "all clusters of this machine", "status, restart", "", FLAG(options.all)},
    {0, "check", NULL, "only the verdict and the problems, with an exit status", "status", "",
     FLAG(options.status.check)},
    {0, "source", NULL, "only the settings of the source, in full", "check", "",
     FLAG(options.check.source)},
    {0, "servers", NULL, "only the checks of the known servers", "check", "",
     FLAG(options.check.servers)},
    {0, "gtids", "SET", "compare a GTID set with that of the cluster", "check", "",
     TEXT(options.check.gtids)},
    {0, "drill", NULL, "rehearse an automatic failover", SWITCH, "", FLAG(options.drill)},
    {0, "dsn-table", "DB.TABLE",
     "print SQL that puts the replicas into a DSN table of Percona Toolkit", "topology", "",
     TEXT(options.topology.dsn_table)},
    {0, "replica-hosts", NULL, "print the replicas as HOST:PORT,HOST:PORT", "topology", "",
     FLAG(options.topology.hosts)},
    {0, "role", "ROLE,...", "replica (default), monitor, admin, gate", "user add",
     "replica monitor admin gate", TEXT(options.user.role)},
    {0, "auth", "PLUGIN", "default, caching_sha2_password, mysql_native_password", "user add",
     "default caching_sha2_password mysql_native_password", TEXT(options.user.auth)},
    {0, "tables", "LIST", "its readers get only these tables: 'shop.*,crm.people', or all",
     USER_ADD_SET, "", TEXT(options.user.tables)},
    {0, "unpack", NULL, "its readers get compressed events as plain ones", USER_ADD_SET, "",
     FLAG(options.user.unpack)},
    {0, "no-unpack", NULL, "its readers get compressed events as they are", "user set", "",
     FLAG(options.user.no_unpack)},
    {0, "hold", "DURATION", "keep files for a reader that is away for so long: 36h, 7d, or off",
     USER_ADD_SET, "", TEXT(options.user.hold)},
    {0, "hold-max", "SIZE", "give the hold up when its files are larger: 500M, 2T (50G)",
     USER_ADD_SET, "", TEXT(options.user.hold_max)},
    {0, "to", "[ERA/]FILE", "the oldest file to keep", "log purge", "", TEXT(options.purge.to)},
    {0, "before", "TIME", "purge files older than TIME (UTC), or than an age: 36h, 7d", "log purge",
     "", TIME(options.purge.before)},
    {0, "force", NULL, "purge even files that a replica or the archive needs", "log purge", "",
     FLAG(options.purge.force)},
    {0, "keep-old", "DIR", "directory for the old files, in binlog/old of each node",
     "source reset", "", TEXT(options.reset.keep_old)},
    {0, "force", NULL, "reset even if a replica needs a file", "source reset", "",
     FLAG(options.reset.force)},
    {0, "from", "POS", "position in the file to start at (4)", "log events", "", option_set_from,
     0},
    {0, "since", "TIME", "start at the first transaction of TIME (UTC), or of an age: 90m, 2h",
     "log events", "", TIME(options.events.since)},
    {0, "since", "TIME", "begin at TIME (UTC), or at an age: 90m, 2h", "log find", "",
     TIME(options.find.since)},
    {0, "until", "TIME", "end at TIME (UTC), or at an age", "log find", "",
     TIME(options.find.until)},
    {0, "table", "TABLES", "changes of these tables: shop.orders,shop.item*", "log find", "",
     TEXT(options.find.tables)},
    {0, "kind", "KINDS", "changes of these kinds: insert, update, delete, ddl", "log find",
     "insert update delete ddl", TEXT(options.find.kinds)},
    {0, "min-rows", "N", "at least N such changed rows", "log find", "", option_set_min_rows, 0},
    {0, "text", "TEXT", "changes by a statement that contains TEXT, in any case", "log find", "",
     TEXT(options.find.text)},
    {0, "wait", "DURATION", "timeout for a lost connection to come back (30s)",
     "log find, log show", "", SECONDS(options.run.wait)},
    {0, "key", "COLUMN=VALUE", "changes of rows with these values: id=42, @1=42, a=1,b='x'",
     "log find", "", TEXT(options.find.key)},
    {0, "since", "TIME", "begin at TIME (UTC), or at an age: 90m, 2h", "log show", "",
     TIME(options.show.since)},
    {0, "table", "TABLES", "only these tables: shop.orders,shop.item*", "log show", "",
     TEXT(options.show.tables)},
    {0, "key", "COLUMN=VALUE", "only rows with these values: id=42, @1=42, a=1,b='x'", "log show",
     "", TEXT(options.show.key)},
    {0, "changed", NULL, "of an updated row, only the primary key and what has changed", "log show",
     "", FLAG(options.show.only_changed)},
    {0, "follow", NULL, "go on as commits come", "log show", "", FLAG(options.show.follow)},
    {0, "limit", "N", "maximum number of events (1000)", "log events", "", option_set_limit, 0},
    {0, "rate", "MIB", "MiB to read per second (256); 0: no limit", "log verify", "",
     option_set_rate, 0},
    {0, "hex", NULL, "print the bytes of each packet too", "tap", "", FLAG(options.tap.hex)},
    {0, "write", "FILE", "append the lines to this file too", "tap", "", TEXT(options.tap.write)},
    {0, "rebuild", NULL, "rebuild damaged or missing indexes", "log verify", "",
     FLAG(options.verify.rebuild)},
    {0, "wait", "DURATION", "timeout for catching up (10m)",
     "compensate, " PROMOTE ", source resume", "", SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for catching up (none)", "source protect", "",
     SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for catching up, before anything is changed (5s)", SWITCH, "",
     SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for each candidate to get a new account (1m)",
     PREPARE ", " ACCOUNT, "", SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for catching up (1h)", "replica rejoin", "",
     SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for each replica to connect (15s)", "replica move", "",
     SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for the restart after CLONE, and for catching up (1h)",
     "replica add", "", SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout for reading the binlog of each HOST (10m)", "replica fill", "",
     SECONDS(options.run.wait)},
    {0, "wait", "DURATION", "timeout of the change (none; a minute for a node that does not join)",
     MEMBER_CHANGES, "", SECONDS(options.member.wait)},
    {0, "no-wait", NULL, "do not wait until it is done", MEMBER_CHANGES, "",
     FLAG(options.member.no_wait)},
    {0, "role", "voter|standby", "the new role of the member", "member set", "voter standby",
     TEXT(options.member.role)},
    {0, "standby", NULL, "keep it a standby: it has all data, and does not count for the majority",
     "member add", "", FLAG(options.member.standby)},
    {0, "semi-sync-timeout", "DURATION",
     "semi-sync timeout: let commits return without an ACK after that time, or never (default: the time that was given last, or never)",
     "source protect", "never", option_set_give_up_after, 0},
    {0, "data-dir", "DIR", "data directory of the remaining node", "recover", "",
     TEXT(options.recover.data_dir)},
    {0, "data-dir", "DIR", "data directory of the database server", "gate rewind", "",
     TEXT(options.rewind.data_dir)},
    {0, "server-config", "FILE", "its configuration file (/etc/my.cnf, /etc/mysql/my.cnf)",
     "gate rewind", "", TEXT(options.rewind.server_config)},
    {0, "server-config", "FILE",
     "configuration file of the database server (/etc/my.cnf, /etc/mysql/my.cnf)",
     ON_SERVER_MACHINE, "", TEXT(options.gate.server.server_config)},
    {0, "data-dir", "DIR", "its data directory (the one of that file)", ON_SERVER_MACHINE, "",
     TEXT(options.gate.server.data_dir)},
    {0, "unit", "NAME", "its systemd unit", INSTALLS, "", TEXT(options.gate.unit)},
    {0, "db-user", "USER", "account on the database server (root)", "gate install", "",
     TEXT(options.run.user)},
    {0, "db-password-file", "FILE",
     "its password is the first line of FILE; otherwise HOLDFAST_DB_PASSWORD, or it is asked for",
     "gate install", "", TEXT(options.run.password_file)},
    {0, "writable", NULL, "also allow writes, which then have no protection", "gate override", "",
     FLAG(options.gate.writable)},
    {0, "allow-errant", NULL, "accept transactions that only HOST has", SWITCH, "",
     FLAG(options.switchover.allow_errant)},
    {0, "allow-errant", NULL, "accept transactions that only HOST has", PROMOTE, "",
     FLAG(options.promote.candidate.allow_errant)},
    {0, "allow-errant", NULL, "accept transactions that only HOST has", PREPARE, "",
     FLAG(options.prepare.allow_errant)},
    {0, "force", NULL, "promote although the source answers", PROMOTE, "",
     FLAG(options.promote.force)},
    {0, "manual", NULL, "leave failovers to an operator", "source manage", "",
     FLAG(options.prepare.manual)},
    {0, "waive", "CHECK,...", "ignore these checks from now on; holdfast status shows the waiver",
     PREPARE, "", TEXT(options.run.waive)},
    {0, "waive", "CHECK,...", "ignore these checks for this source change", SWITCH ", " PROMOTE, "",
     TEXT(options.run.waive)},
    {0, "priority", "N", "a failover prefers the candidate with the highest (0)", PREPARE, "",
     option_set_priority, 0},
    {0, "candidate", NULL, "the replica may become the source", "replica set", "",
     FLAG(options.prepare.candidate)},
    {0, "no-candidate", NULL, "the replica is not chosen as the source", "replica set", "",
     FLAG(options.prepare.no_candidate)},
    {0, "renew", NULL, "replace the account by one with a new password", ACCOUNT, "",
     FLAG(options.account.renew)},
    {0, "existing", NULL, "create none: the nodes use the account of --db-user", ACCOUNT, "",
     FLAG(options.account.existing)},
    {0, "remove", NULL, "make the cluster forget the account", ACCOUNT, "",
     FLAG(options.account.remove)},
    {0, "no-checksum", NULL, "compare only GTIDs, and read no table", "replica rejoin", "",
     FLAG(options.rejoin.no_checksum)},
    {0, "to-source", NULL, "move them back: they read from the source itself", "replica move", "",
     FLAG(options.move.to_source)},
    {0, "from", "DONOR[:PORT]", "the server to copy (a known replica; if none fits, the source)",
     "replica add", "", TEXT(options.add.donor)},
    {0, "replace", NULL, "destroy the data that HOST has", "replica add", "",
     FLAG(options.add.replace)},
    {0, "no-checksum", NULL, "do not compare the copy's tables with the source's", "replica add",
     "", FLAG(options.add.no_checksum)},
    {0, "force", NULL, "give up the present archive; begin with the oldest local file",
     "archive set", "", FLAG(options.upload.set.force)},
    {0, "data-dir", "DIR", "data directory of the node", "archive push", "",
     TEXT(options.upload.data_dir)},
    {0, "force-new-cluster", NULL, "make the node a cluster of its own", "recover", "",
     FLAG(options.recover.force_new_cluster)},
    {0, "table", "TABLES", "undo only the changes of these tables: shop.orders,shop.item*", "undo",
     "", TEXT(options.undo.tables)},
    {0, "ignore-column", "COLUMNS", "neither compare nor restore these: version,shop.orders.etag",
     "undo", "", TEXT(options.undo.ignore_columns)},
    {0, "skip-conflicts", NULL, "restore the rows that are not in conflict", "undo", "",
     FLAG(options.undo.skip_conflicts)},
    {0, "without-cascades", NULL,
     "restore the logged rows although a cascade may have changed others", "undo", "",
     FLAG(options.undo.without_cascades)},
    {0, "apply", NULL, "ask, then change the rows on the source", "undo", "",
     FLAG(options.undo.apply)},
    {0, "batch", "ROWS", "with --apply: commit after about this many rows", "undo", "",
     option_set_batch, 0},
    {0, "sql", NULL, "print statements for a review, change nothing", "undo", "",
     FLAG(options.undo.sql)},
    {0, "wait", "DURATION", "timeout for the node to catch up with the source (30s)", "undo", "",
     SECONDS(options.run.wait)},
    {0, "until", "TIME", "restore up to and including the second TIME (UTC), or an age", "restore",
     "", TIME(options.restore.until)},
    {0, "until-gtid", "GTID", "restore up to and including this transaction", "restore", "",
     TEXT(options.restore.until_gtid)},
    {0, "before-gtid", "GTID", "restore everything before this transaction", "restore", "",
     TEXT(options.restore.before_gtid)},
    {0, "from", "URL", "read this archive, and ask no node", "restore", "",
     TEXT(options.archive.access.url)},
    {0, "workers", "N", "number of parallel appliers (by the cores of the server)", "restore", "",
     option_set_workers, 0},
    {0, "era", "N", "with --from, after a source reset: the history that has this era", "restore",
     "", option_set_era, 0},
    {0, "accept-crash", NULL, "continue after a crash of MySQL; its machine kept running",
     "restore", "", FLAG(options.restore.accept_crash)},
    {0, "wait", "DURATION", "timeout for applying the binlog (none)", "restore", "",
     SECONDS(options.run.wait)},
    {0, "via", "HOST[:PORT]",
     "address of a member as the server reaches it; with --from: of this machine", "restore", "",
     TEXT(options.run.via)},
    {0, "via", "HOST[:PORT]", "address of a member as the server reaches it (that of -h)",
     "compensate, check, source protect, source release", "", TEXT(options.run.via)},
    {0, "via", "HOST[:PORT]", "address of a member as the servers reach it (spread over all)",
     "source resume, " CHANGES_ROLES, "", TEXT(options.run.via)},
    {0, "db-user", "USER", "account on the database server (root)", LOGS_IN_TO_SERVER, "",
     TEXT(options.run.user)},
    {0, "db-password-file", "FILE",
     "its password is the first line of FILE; otherwise HOLDFAST_DB_PASSWORD, or it is asked for",
     LOGS_IN_TO_SERVER, "", TEXT(options.run.password_file)},
    {0, "db-ssl-mode", "MODE", "like --ssl-mode, for the server", LOGS_IN_TO_SERVER,
     "disabled preferred required verify_ca verify_identity", TLS_MODE(options.run.tls)},
    {0, "db-ssl-ca", "FILE", "like --ssl-ca, for the server", LOGS_IN_TO_SERVER, "",
     TEXT(options.run.tls.ca)},
    {0, "db-ssl-cert", "FILE", "client certificate, for a server that requires one",
     LOGS_IN_TO_SERVER, "", TEXT(options.run.cert)},
    {0, "db-ssl-key", "FILE", "its key", LOGS_IN_TO_SERVER, "", TEXT(options.run.key)},
    {0, "unattended", NULL, NULL, RUN_BY_NODES ", archive push, archive pull", "",
     FLAG(options.run.unattended)},
    {0, "result-fd", "N", NULL, RUN_BY_NODES, "", option_set_result_fd, 0},
    {0, "credentials-file", "FILE",
     "for S3, in the format of ~/.aws/credentials (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)",
     ARCHIVE_ACCESS, "", TEXT(options.archive.access.credentials_file)},
    {0, "data-dir", "DIR", "data directory of the node", "archive pull", "",
     TEXT(options.pull.data_dir)},
    {0, "cache-size", "SIZE", "maximum size of the cache", "archive pull", "",
     TEXT(options.pull.cache_size)},
    {0, "key-file", "FILE", "key of an encrypted archive", ARCHIVE_ACCESS, "",
     TEXT(options.archive.access.key_file)},
    {0, "ca-file", "FILE", "certificates to trust for S3 (those of the system)", ARCHIVE_ACCESS, "",
     TEXT(options.archive.access.ca_file)},
    {0, "of-cluster", "NAME", "the cluster, if the URL has the archives of several",
     READS_ARCHIVE ", archive pull", "", TEXT(options.archive.cluster)},
    {0, "to", "DIR", "directory for the files", "archive fetch", "", TEXT(options.archive.to)},
    {0, "name", "NAME", "name of the cluster on this machine (holdfast)", "init", "",
     TEXT(options.setup.name)},
    {0, "name", "NAME", "name of the cluster on this machine (default: the name used on HOST)",
     "join", "", TEXT(options.setup.name)},
    {0, "address", "HOST[:PORT]",
     "where other machines reach this one; PORT is the one for members (a free one from 4307 on)",
     "init", "", TEXT(options.setup.address)},
    {0, "address", "HOST[:PORT]",
     "where other machines reach this one (default: the local address used to reach HOST, and the same port if it is free)",
     "join", "", TEXT(options.setup.address)},
    {0, "client-port", "PORT", "port for replicas and other clients (a free one)", "init, join", "",
     TEXT(options.setup.client_port)},
    {0, "site", "SITE", "the data centre or zone of this machine", "init, join", "",
     TEXT(options.setup.site)},
    {0, "wait", "DURATION", "stop waiting for the node after this time (a minute without progress)",
     "init, join", "", SECONDS(options.setup.wait)},
    {0, "for", "node|gate", "let in a new node (default), or the gate of a database server",
     "token create", "node gate", TEXT(options.token.kind)},
    {0, "uses", "N", "how many machines the token admits (2)", "init, token create", "",
     TEXT(options.token.uses)},
    {0, "expires", "DURATION", "how long the token is valid: 10m, 2h, 7d (1h)",
     "init, token create", "", TEXT(options.token.expires)},
    {0, "wait", "DURATION", "timeout for a cluster to be ready (1m)", "drain, restart", "",
     SECONDS(options.run.wait)},
    {0, "force", NULL, "restart although commits may stop meanwhile", "restart", "",
     FLAG(options.force_restart)},
    {0, "dry-run", NULL, "only show what would be done", HAS_DRY_RUN, "",
     FLAG(options.run.dry_run)},
    {0, "yes", NULL, "print warnings, but do not ask whether to continue", ASKS, "",
     FLAG(options.run.yes)},
    {0, "assume", "FACT", "confirm a fact that the command cannot check; its question names FACT",
     ASKS_FOR_FACTS, ALL_FACTS, option_add_fact, 0},
    {0, "accept-data-loss", "REASON",
     "continue although transactions may be lost; the cluster records REASON", MAY_LOSE_DATA, "",
     option_set_loss_reason, 0},
    {0, "help", NULL, "show this help, or that of a command", NULL, "", FLAG(help)},
    {'V', "version", NULL, "show the version of this program", NULL, "", FLAG(version)},
};
const size_t OPTIONS_COUNT = sizeof OPTIONS / sizeof OPTIONS[0];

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
