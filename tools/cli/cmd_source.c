/* cmd_source.c: `holdfast source …`: the commands that only ask a node: set, start, reset and
 * show. The others are in cmd_procedures.c.
 *
 * Happy path of set: the KEY=VALUE arguments become one CHANGE REPLICATION SOURCE TO. Keys that are
 * not given keep their values. No message contains the password.
 *
 * Failure modes: an invalid key or value is refused before anything is asked or sent. The node may
 * refuse a change, for example while the source is being followed; its message is printed. */
#include "tools/cli/cli.h"

#include "protocol/wire/compress.h"

#include <string.h>
#include <strings.h>

constexpr int SQL_MAX = 1 << 20; /* max bytes of an SQL statement */

enum key_kind {
    KEY_TEXT,
    KEY_PORT,
    KEY_SECRET,
    KEY_SSL_MODE,
    KEY_PATH,
    KEY_COMPRESSION,
    KEY_YES_NO,
    KEY_ON_OFF
};

static const struct source_key {
    const char *key;
    const char *sql;
    enum key_kind kind;
} KEYS[] = {
    {"host", "SOURCE_HOST", KEY_TEXT},
    {"port", "SOURCE_PORT", KEY_PORT},
    {"user", "SOURCE_USER", KEY_TEXT},
    {"password", "SOURCE_PASSWORD", KEY_SECRET},
    {"ssl_mode", "SOURCE_SSL_MODE", KEY_SSL_MODE},
    {"ssl_ca", "SOURCE_SSL_CA", KEY_PATH},
    {"ssl_cert", "SOURCE_SSL_CERT", KEY_PATH},
    {"ssl_key", "SOURCE_SSL_KEY", KEY_PATH},
    {"compression", "SOURCE_COMPRESSION", KEY_COMPRESSION},
    {"get_public_key", "GET_SOURCE_PUBLIC_KEY", KEY_YES_NO},
    {"acknowledge", "SOURCE_ACKNOWLEDGE", KEY_ON_OFF},
    {"start", "SOURCE_START", KEY_TEXT},
};
constexpr int NKEYS = sizeof KEYS / sizeof KEYS[0];
constexpr int HOST = 0;
constexpr int PORT = 1;
constexpr int PASSWORD = 3;
constexpr int ACKNOWLEDGE = NKEYS - 2;
constexpr int START = NKEYS - 1;

/* Finds the key of an argument. *value: the text after the '='. */
[[nodiscard]] static int source_find_key(const char *word, size_t *key, const char **value)
{
    const char *equals = strchr(word, '=');
    size_t n = equals ? (size_t)(equals - word) : strlen(word);
    for (size_t i = 0; i < NKEYS; i++) {
        if (strlen(KEYS[i].key) == n && strncasecmp(word, KEYS[i].key, n) == 0) {
            *key = i;
            *value = equals ? equals + 1 : nullptr;
            return *value ? OUTCOME_OK
                          : report_usage("source set: %s needs a value: %s=...", KEYS[i].key,
                                         KEYS[i].key);
        }
    }
    return report_usage(
        "source set: unknown key '%.*s'; valid keys: host, port, user, password, ssl_mode, ssl_ca, ssl_cert, "
        "ssl_key, compression, get_public_key, acknowledge, start",
        (int)n, word);
}

[[nodiscard]] static int source_check_value(enum key_kind kind, const char *value)
{
    enum tls_mode mode;
    struct compress_choice compression;
    if (kind == KEY_PORT) {
        unsigned long port;
        if (input_read_number(value, UINT16_MAX, &port)) {
            return report_usage("source set: invalid port %s (1-65535)", value);
        }
    } else if (kind == KEY_SSL_MODE && tls_mode_parse(value, &mode)) {
        return report_usage(
            "source set: unknown ssl_mode %s; valid modes: disabled, preferred, required, verify_ca, verify_identity",
            value);
    } else if (kind == KEY_PATH && value[0] && value[0] != '/') {
        return report_usage("source set: %s is not an absolute path (of a PEM file on each node)",
                            value);
    } else if (kind == KEY_COMPRESSION && compress_parse(value, &compression)) {
        return report_usage(
            "source set: unknown compression %s; valid values: none, zlib, zstd, zstd:LEVEL (1-%d)",
            value, COMPRESS_ZSTD_LEVEL_MAX);
    } else if (kind == KEY_YES_NO && strcasecmp(value, "yes") != 0 &&
               strcasecmp(value, "no") != 0) {
        return report_usage("source set: get_public_key=%s is neither yes nor no", value);
    } else if (kind == KEY_ON_OFF && strcmp(value, "on") != 0 && strcmp(value, "off") != 0) {
        return report_usage("source set: acknowledge=%s is neither on nor off", value);
    } else if (kind == KEY_TEXT && !value[0]) {
        return report_usage("source set: a value is empty; omit the key to keep its value");
    }
    return OUTCOME_OK;
}

[[nodiscard]] static int source_read_keys(const struct cli *cli, const char *values[NKEYS])
{
    for (size_t i = 0; i < cli->nwords; i++) {
        size_t key = 0;
        const char *value = "";
        int rv = source_find_key(cli->words[i], &key, &value);
        if (!rv && values[key]) {
            rv = report_usage("source set: %s is given twice", KEYS[key].key);
        }
        rv = rv ? rv : source_check_value(KEYS[key].kind, value);
        if (rv) {
            return rv;
        }
        values[key] = value;
    }
    return OUTCOME_OK;
}

static void source_put_change(struct buf *sql, const char *const values[NKEYS])
{
    const char *comma = "";
    buf_str(sql, "CHANGE REPLICATION SOURCE TO ");
    for (size_t i = 0; i < NKEYS; i++) {
        if (!values[i]) {
            continue;
        }
        buf_printf(sql, "%s%s=", comma, KEYS[i].sql);
        if (KEYS[i].kind == KEY_PORT) {
            buf_str(sql, values[i]);
        } else if (KEYS[i].kind == KEY_YES_NO) {
            buf_str(sql, value_is_yes(values[i]) ? "1" : "0");
        } else {
            sql_literal(sql, "", values[i]);
        }
        comma = ", ";
    }
}

[[nodiscard]] static int source_set_link(struct cli *cli, const char *values[NKEYS])
{
    LOCAL_SECRET(sql, SQL_MAX);
    char password[PASSWORD_SIZE] = "";
    const char *given = values[PASSWORD];
    struct errmsg em;
    if (given && strcmp(given, "-") == 0) {
        if (password_ask("Password for the source's account", password, &em)) {
            return report_usage("source set: %s", em.text);
        }
        values[PASSWORD] = password;
    }
    source_put_change(&sql, values);
    values[PASSWORD] = given;
    explicit_bzero(password, sizeof password);
    return cli_change(cli, buf_cstr(&sql));
}

[[nodiscard]] int cmd_source_set(struct cli *cli)
{
    const char *values[NKEYS] = {nullptr};
    int rv = source_read_keys(cli, values);
    rv = rv ? rv : node_connect(&cli->node); /* first, so that nobody types a password in vain */
    rv = rv ? rv : source_set_link(cli, values);
    bool place = values[HOST] || values[PORT] || values[START];
    return cli_done(
        cli, rv,
        place ? "The source is set. To follow it: holdfast source start"
        : values[ACKNOWLEDGE]
            ? "The choice is stored. It applies in copy mode; in the other modes the cluster always acknowledges."
            : "The login is changed; the next connection to the source uses it.");
}

[[nodiscard]] int cmd_source_start(struct cli *cli)
{
    return cli_done(cli, cli_change(cli, "START REPLICA"),
                    "The cluster starts following the source. To see the state: holdfast status");
}

[[nodiscard]] int cmd_source_reset(struct cli *cli)
{
    constexpr int RESET_MAX = 4096;
    LOCAL_BUF(sql, RESET_MAX);
    if (!cli->options.reset.keep_old) {
        return report_usage(
            "source reset: --keep-old DIR is missing: the directory for the old files");
    }
    sql_literal(&sql, "RESET REPLICA KEEP OLD ", cli->options.reset.keep_old);
    buf_str(&sql, cli->options.reset.force ? " FORCE" : "");
    int rv = cli_confirm_on_terminal(
        cli, "the cluster forgets all GTIDs, and the replicas of the old history must be rebuilt");
    return cli_done(cli, rv ? rv : cli_change(cli, buf_cstr(&sql)),
                    "The old binlog files were moved away.");
}

/* ---- show ---- */

[[nodiscard]] int cmd_source_show(struct cli *cli)
{
    LOCAL_RESULT(status);
    LOCAL_RESULT(replica);
    int rv = node_query(&cli->node, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &status);
    rv = rv ? rv : node_query(&cli->node, "SHOW REPLICA STATUS", &replica);
    if (!rv && replica.nrows == 0) {
        buf_str(
            &cli->out,
            cli->json
                ? "null\n"
                : "No source is set. To protect one: holdfast source protect HOST --db-user USER\n");
    } else if (!rv && cli->json) {
        struct json j = json_begin(&cli->out, '{');
        status_source_json(&j, &status, &replica);
        json_end(&j, '}');
    } else if (!rv) {
        status_source_text(&cli->out, 0, &status, &replica);
    }
    return rv;
}
