/* options.c: the options of all commands, and the functions that check and store values. */
#include "tools/cli/options.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/procedure/consent.h"
#include "tools/rows/log/when.h"

#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

/* TIMEOUT_MAX: seconds. EVENTS_MAX: most events that `log events` lists. RATE_MAX: MiB per
 * second. */
constexpr int TIMEOUT_MAX = 7 * 86400;
constexpr int EVENTS_MAX = 100000;
constexpr int RATE_MAX = 1000000;

/* Returns the member of struct cli that the option sets. */
static void *option_member(struct cli *cli, const struct option_row *row)
{
    return (char *)cli + row->member;
}

[[nodiscard]] int option_set_text(struct cli *cli, const struct option_row *row, const char *value)
{
    *(const char **)option_member(cli, row) = value;
    return OUTCOME_OK;
}

[[nodiscard]] int option_set_flag(struct cli *cli, const struct option_row *row, const char *)
{
    *(bool *)option_member(cli, row) = true;
    return OUTCOME_OK;
}

/* Reads the value of an option that is a number from 1 to `max`. */
[[nodiscard]] static int option_set_number(const struct option_row *row, const char *what,
                                           const char *value, unsigned long max,
                                           unsigned long *number)
{
    return input_read_number(value, max, number)
               ? report_usage("--%s: invalid %s '%s' (1-%lu)", row->name, what, value, max)
               : OUTCOME_OK;
}

/* Reads a length of time, from 1 to `max` seconds. */
[[nodiscard]] static int option_read_duration(const struct option_row *row, const char *value,
                                              unsigned max, unsigned *seconds)
{
    uint64_t number;
    if (!units_parse_duration(value, &number) || number < 1 || number > max) {
        return report_usage("--%s: invalid duration '%s'; give 60, 90s, 5m, 2h or up to %ud",
                            row->name, value, max / 86400);
    }
    *seconds = (unsigned)number;
    return OUTCOME_OK;
}

[[nodiscard]] int option_set_seconds(struct cli *cli, const struct option_row *row,
                                     const char *value)
{
    return option_read_duration(row, value, TIMEOUT_MAX, option_member(cli, row));
}

[[nodiscard]] static int option_set_timeout(struct cli *cli, const struct option_row *row,
                                            const char *value)
{
    cli->has_timeout = true;
    return option_set_seconds(cli, row, value);
}

[[nodiscard]] int option_set_time(struct cli *cli, const struct option_row *row, const char *value)
{
    return when_parse(value, time(nullptr), option_member(cli, row))
               ? OUTCOME_OK
               : report_usage("--%s: invalid time '%s'. Give " WHEN_FORMS, row->name, value);
}

[[nodiscard]] int option_set_min_rows(struct cli *cli, const struct option_row *row,
                                      const char *value)
{
    return option_set_number(row, "number of rows", value, LONG_MAX, &cli->options.find.min_rows);
}

[[nodiscard]] int option_set_tls_mode(struct cli *cli, const struct option_row *row,
                                      const char *value)
{
    struct tls_choice *choice = option_member(cli, row);
    choice->has_mode = true;
    return tls_mode_parse(value, &choice->mode)
               ? report_usage(
                     "--%s: unknown mode '%s'; valid modes: disabled, preferred, required, verify_ca, verify_identity",
                     row->name, value)
               : OUTCOME_OK;
}

[[nodiscard]] int option_add_fact(struct cli *cli, const struct option_row *row, const char *value)
{
    char *assumed = cli->options.run.assumed;
    static_assert(sizeof cli->options.run.assumed > 2 * sizeof ALL_FACTS, "room for all facts");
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
[[nodiscard]] int option_set_loss_reason(struct cli *cli, const struct option_row *row,
                                         const char *value)
{
    cli->options.run.loss_reason = value;
    return value[0] && value[0] != '-' ? OUTCOME_OK
                                       : report_usage("--%s: missing reason", row->name);
}

[[nodiscard]] static int option_set_port(struct cli *cli, const struct option_row *row,
                                         const char *value)
{
    unsigned long number;
    if (input_read_number(value, UINT16_MAX, &number)) {
        return report_usage("--%s: invalid port %s (1-65535)", row->name, value);
    }
    cli->port = (uint16_t)number;
    cli->has_port = true;
    return OUTCOME_OK;
}

[[nodiscard]] static int option_set_password(struct cli *cli, const struct option_row *row,
                                             const char *value)
{
    cli->ask_password = !value;
    cli->has_password = value != nullptr;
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

[[nodiscard]] static int option_set_format(struct cli *cli, const struct option_row *row,
                                           const char *value)
{
    cli->json = strcmp(value, "json") == 0;
    return cli->json || strcmp(value, "table") == 0
               ? OUTCOME_OK
               : report_usage("--%s: '%s' is neither table nor json", row->name, value);
}

[[nodiscard]] int option_set_from(struct cli *cli, const struct option_row *row, const char *value)
{
    return input_read_number(value, LONG_MAX, &cli->options.events.from)
               ? report_usage("--%s: invalid position '%s'", row->name, value)
               : OUTCOME_OK;
}

[[nodiscard]] int option_set_limit(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "number of events", value, EVENTS_MAX,
                             &cli->options.events.limit);
}

[[nodiscard]] int option_set_batch(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "number of rows", value, INT_MAX, &cli->options.undo.batch);
}

[[nodiscard]] int option_set_workers(struct cli *cli, const struct option_row *row,
                                     const char *value)
{
    constexpr int WORKERS_MAX = 1024;
    return option_set_number(row, "number of appliers", value, WORKERS_MAX,
                             &cli->options.restore.workers);
}

[[nodiscard]] int option_set_era(struct cli *cli, const struct option_row *row, const char *value)
{
    return option_set_number(row, "era", value, LONG_MAX, &cli->options.restore.era);
}

[[nodiscard]] int option_set_rate(struct cli *cli, const struct option_row *row, const char *value)
{
    cli->options.verify.has_rate = true;
    return strcmp(value, "0") != 0 && input_read_number(value, RATE_MAX, &cli->options.verify.rate)
               ? report_usage("--%s: invalid number of MiB per second '%s' (0-%d; 0: no limit)",
                              row->name, value, RATE_MAX)
               : OUTCOME_OK;
}

[[nodiscard]] int option_set_give_up_after(struct cli *cli, const struct option_row *row,
                                           const char *value)
{
    constexpr int GIVE_UP_MAX = 4294967; /* seconds; in milliseconds they must fit in 32 bits */
    unsigned seconds = 0;
    int rv = strcmp(value, "never") == 0 ? OUTCOME_OK
                                         : option_read_duration(row, value, GIVE_UP_MAX, &seconds);
    cli->options.protect.give_up_after = seconds;
    cli->options.protect.has_give_up_after = true;
    return rv;
}

[[nodiscard]] int option_set_priority(struct cli *cli, const struct option_row *row,
                                      const char *value)
{
    constexpr int PRIORITY_MAX = 1000;
    cli->options.manage.has_priority = true;
    return strcmp(value, "0") != 0 &&
                   input_read_number(value, PRIORITY_MAX, &cli->options.manage.priority)
               ? report_usage("--%s: invalid priority '%s' (0-%d)", row->name, value, PRIORITY_MAX)
               : OUTCOME_OK;
}

[[nodiscard]] int option_set_percent(struct cli *cli, const struct option_row *row,
                                     const char *value)
{
    return option_set_number(row, "percentage", value, 100, &cli->options.compare.rate);
}

[[nodiscard]] int option_set_max_rows(struct cli *cli, const struct option_row *row,
                                      const char *value)
{
    return option_set_number(row, "number", value, INT_MAX, &cli->options.compare.max_rows);
}

[[nodiscard]] int option_set_result_fd(struct cli *cli, const struct option_row *row,
                                       const char *value)
{
    return option_set_number(row, "file descriptor", value, INT_MAX, &cli->options.result_fd);
}

const struct option_row COMMON_OPTIONS[] = {
    OPTION("host", "HOST[:PORT],...", "nodes to try in this order; the first that answers is used",
           TEXT(hosts), .letter = 'h'),
    OPTION("port", "PORT", "port for hosts without one (3307)", .set = option_set_port,
           .letter = 'P'),
    OPTION("user", "USER", "account (root on the local socket)", TEXT(node.user), .letter = 'u'),
    OPTION("password", "PASSWORD",
           "its password; without value: ask for it, or read it from standard input",
           .set = option_set_password, .letter = 'p'),
    OPTION("cluster", "NAME", "the node of this cluster on this machine, if there are several",
           TEXT(cluster), .letter = 'C'),
    OPTION("dir", "DIR", "where this machine's nodes are, if they run without systemd", TEXT(dir)),
    OPTION("socket", "PATH", "local socket of a node", TEXT(socket), .letter = 'S'),
    OPTION("format", "table|json", "format of the output (table)", .set = option_set_format,
           .complete = "table json"),
    OPTION("timeout", "DURATION", "timeout of each connect and each answer (10s)",
           .set = option_set_timeout, .member = offsetof(struct cli, node.timeout)),
    OPTION("ssl-mode", "MODE",
           "disabled, preferred (default), required, verify_ca, verify_identity",
           TLS_MODE(node.tls), .complete = "disabled preferred required verify_ca verify_identity"),
    OPTION("ssl-ca", "FILE", "certificates to trust (PEM); implies verify_ca", TEXT(node.tls.ca)),
    OPTION("get-server-public-key", nullptr,
           "without TLS: send the password encrypted with a key that the server itself sends",
           FLAG(node.public_key)),
    OPTION("defaults-file", "FILE", "read options from FILE instead of ~/.holdfast.cnf",
           TEXT(defaults_file)),
    OPTION("verbose", nullptr, "also show the SQL statements of a change; in status, more details",
           FLAG(options.run.verbose)),
    OPTION("help", nullptr, "show this help, or that of a command", FLAG(help)),
    OPTION("version", nullptr, "show the version of this program", FLAG(version), .letter = 'V'),
    {},
};

bool option_needs_value(const struct option_row *row)
{
    return row->value && row->letter != 'p'; /* --password without a value asks for the password */
}

const struct option_row *option_find(const struct option_row *list, const char *name, size_t n)
{
    for (const struct option_row *o = list; o && o->name; o++) {
        if (strlen(o->name) == n && strncmp(o->name, name, n) == 0) {
            return o;
        }
    }
    return nullptr;
}
