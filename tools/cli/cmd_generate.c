/* cmd_generate.c: `holdfast generate` makes the finished configuration of HAProxy or Prometheus for
 * this cluster.
 *
 * Happy path: the command makes every node answer HTTPS requests, collects their addresses and
 * certificates, and fills in a template from tools/setup.
 *
 * Failure modes: a node that is down is left out, with a warning. The cluster then reports
 * HAProxy's file as outdated when that node is back. After any other failure nothing is printed. */
#include "tools/cli/cli.h"

#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"
#include "tools/common/client/file.h"
#include "tools/common/client/random.h"
#include "tools/setup/template.h"

#include <errno.h>
#include <string.h>

/* clang-format off */
#define MSG_ACCOUNT_EXISTS \
    "the account prometheus exists, so Prometheus has to keep its file holdfast-password. For a new password, first run: holdfast user drop prometheus"
/* clang-format on */

constexpr int FILE_MAX = 16 << 20; /* bytes */
constexpr int LISTEN_S = 5;        /* for a node to start its holdfast-watch */
/* HAProxy's other ports, as offsets from the port for writers */
constexpr int READERS_OFFSET = 2;
constexpr int STATE_OFFSET = 4994;
constexpr int NODES_OFFSET = 4995;
constexpr int PASSWORD_BYTES = 24;

#define NODES_QUERY "SHOW CLUSTER CERTIFICATES WITH HTTP"
#define PROMETHEUS_ACCOUNT "'prometheus'@'%'"
#define SELF_SIGNED_NAME "holdfast" /* every certificate that a node generates has this name */

/* An address becomes a name in HAProxy, and a part of a URL. */
[[nodiscard]] static int generate_check_address(const char *address)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:";
    return address[strspn(address, allowed)]
               ? report_error(ERROR_invalid_argument,
                              "cannot use the address %s; it needs a host name or an IPv4 address",
                              address)
               : OUTCOME_OK;
}

/* ---- the nodes ---- */

static bool generate_needs_https(const struct result *nodes)
{
    for (size_t row = 0; row < nodes->nrows; row++) {
        if (rows_text(nodes, row, CERTIFICATE_Certificate)[0] &&
            !rows_optional(nodes, row, CERTIFICATE_Https)[0]) {
            return true;
        }
    }
    return false;
}

[[nodiscard]] static int generate_read_nodes(struct cli *cli, struct result *nodes)
{
    int rv = cli_check_trusted_connection(cli, "generate");
    rv = rv ? rv : node_query(&cli->node, NODES_QUERY, nodes);
    if (!rv && generate_needs_https(nodes)) {
        report_note("Setting https=on, so that the nodes answer health checks over the network.");
        rv = cli_change(cli, "SET GLOBAL holdfast_https = 'on'");
    }
    for (double end = clock_seconds() + LISTEN_S;
         !rv && generate_needs_https(nodes) && clock_seconds() < end; clock_nap()) {
        rv = node_query(&cli->node, NODES_QUERY, nodes);
    }
    return rv;
}

static void generate_await_port(const char *id, const struct env_addr *addr, const char *address)
{
    for (double end = clock_seconds() + LISTEN_S; !conn_is_listening(addr); clock_nap()) {
        if (clock_seconds() >= end) {
            report_warn("cannot connect to node %s at %s; check its log and the firewall", id,
                        address);
            return;
        }
    }
}

[[nodiscard]] static int generate_add_node(const struct result *nodes, size_t row,
                                           const char *trusted, struct template_values *values,
                                           struct buf *known)
{
    const char *id = rows_text(nodes, row, CERTIFICATE_Node),
               *address = rows_optional(nodes, row, CERTIFICATE_Https);
    struct tls_cert_names names;
    struct env_addr addr;
    struct errmsg em;
    const char *pem = rows_text(nodes, row, CERTIFICATE_Certificate);
    if (!tls_cert_describe(pem, 0, &names) || env_addr_parse(address, PORT_HTTP, &addr, nullptr)) {
        report_warn("leaving out node %s: %s", id, rows_text(nodes, row, CERTIFICATE_Note));
        return OUTCOME_OK;
    }
    if (tls_cert_verify(pem, trusted, &em)) {
        return report_error(ERROR_certificate_unusable,
                            "cannot verify the certificate of node %s: %s%s", id, em.text,
                            names.self_signed ? "" : ". Give its CA with --ssl-ca");
    }
    generate_await_port(id, &addr, address);
    template_add(values, "@id@", "%s", id);
    template_add(values, "@node@", "%s", address);
    template_add(values, "@name@", "%s", names.self_signed ? SELF_SIGNED_NAME : addr.host);
    buf_printf(known, "%s%s", known->len ? "," : "", rows_optional(nodes, row, CERTIFICATE_Key));
    return generate_check_address(address);
}

/* `trusted` gets the certificates that verify the nodes, and `known` the nodes' keys. */
[[nodiscard]] static int generate_add_nodes(struct cli *cli, struct template_values *values,
                                            struct buf *trusted, struct buf *known)
{
    LOCAL_RESULT(nodes);
    int rv = generate_read_nodes(cli, &nodes);
    cli_join_certificates(&nodes, trusted);
    bool is_self_signed = trusted->len;
    if (!rv && cli->node.tls.ca) {
        rv = input_read_file("ssl-ca", cli->node.tls.ca, " to be a certificate", trusted);
    }
    unsigned long long id = 0;
    for (size_t row;
         !rv && (row = rows_next_by_number(&nodes, CERTIFICATE_Node, &id)) < nodes.nrows;) {
        rv = generate_add_node(&nodes, row, buf_cstr(trusted), values, known);
    }
    template_add(values, "@common_name@", "%s", is_self_signed ? SELF_SIGNED_NAME : "");
    return rv || known->len
               ? rv
               : report_error(ERROR_member_unreachable, "no node answers HTTPS requests");
}

/* ---- HAProxy ---- */

[[nodiscard]] static int generate_add_server(const char *address, struct template_values *values,
                                             struct buf *known)
{
    if (!address[0] || list_has_word(buf_cstr(known), address)) {
        return OUTCOME_OK;
    }
    template_add(values, "@server@", "%s", address);
    buf_printf(known, "%s%s", known->len ? "," : "", address);
    size_t before_ips = known->len;
    struct env_addr addr;
    LOCAL_STR(before) = mem_printf(",%s@", address);
    if (!env_addr_parse(address, SERVER_PORT, &addr, nullptr)) {
        conn_put_ips(known, before, addr.host);
    }
    const char *last = strrchr(buf_cstr(known) + before_ips, '@');
    template_add(values, "@ip@", "%s", last ? last + 1 : "none");
    return generate_check_address(address);
}

[[nodiscard]] static int generate_add_servers(struct cli *cli, struct template_values *values,
                                              struct buf *known)
{
    LOCAL_RESULT(servers);
    LOCAL_RESULT(source);
    int rv = node_query(&cli->node, "SHOW SERVERS", &servers);
    rv = rv ? rv : node_query(&cli->node, "SHOW SOURCE", &source);
    for (size_t row = 0; !rv && row < servers.nrows; row++) {
        rv = generate_add_server(rows_text(&servers, row, SERVER_Address), values, known);
    }
    if (!rv && source.nrows) {
        rv = generate_add_server(rows_text(&source, 0, SOURCE_Address), values, known);
    }
    return rv || known->len
               ? rv
               : report_error(ERROR_no_source,
                              "the cluster knows no database server; run holdfast source protect");
}

[[nodiscard]] static int generate_add_ports(const char *listen, struct template_values *values)
{
    struct env_addr addr;
    char text[SERVER_NAME_SIZE];
    if (env_addr_parse(listen, SERVER_PORT, &addr, nullptr) || addr.is_path ||
        addr.port > UINT16_MAX - NODES_OFFSET) {
        return report_usage("--listen: give HOST or HOST:PORT, with a port up to %d",
                            UINT16_MAX - NODES_OFFSET);
    }
    template_add(values, "@port@", "%u", addr.port);
    template_add(values, "@state_port@", "%u", addr.port + STATE_OFFSET);
    template_add(values, "@nodes_port@", "%u", addr.port + NODES_OFFSET);
    env_addr_format(&addr, text, sizeof text);
    template_add(values, "@writers@", "%s", text);
    addr.port += READERS_OFFSET;
    env_addr_format(&addr, text, sizeof text);
    template_add(values, "@readers@", "%s", text);
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_generate_haproxy(struct cli *cli)
{
    LOCAL_TEMPLATE_VALUES(values);
    LOCAL_BUF(trusted, FILE_MAX);
    LOCAL_BUF(servers, FILE_MAX);
    LOCAL_BUF(nodes, FILE_MAX);
    int rv = cli->json ? report_usage("generate haproxy has no JSON output") : OUTCOME_OK;
    rv = rv ? rv
            : generate_add_ports(cli->options.listen ? cli->options.listen : "127.0.0.1", &values);
    rv = rv ? rv : generate_add_servers(cli, &values, &servers);
    rv = rv ? rv : generate_add_nodes(cli, &values, &trusted, &nodes);
    if (!rv && servers.len + nodes.len >= PROXY_KNOWS_MAX) {
        rv = report_error(ERROR_invalid_argument,
                          "the addresses of the servers and nodes exceed %d bytes",
                          PROXY_KNOWS_MAX);
    }
    if (!rv) {
        template_add(&values, "@known@", "%s,%s", buf_cstr(&servers), buf_cstr(&nodes));
        template_add(&values, "@certificates@", "%s", buf_cstr(&trusted));
        template_fill(&values, HAPROXY_TEMPLATE, &cli->out);
    }
    return rv;
}

/* ---- Prometheus ---- */

[[nodiscard]] static int generate_write(const char *dir, const char *name, struct buf *content,
                                        mode_t mode)
{
    LOCAL_STR(path) = mem_printf("%s/%s", dir, name);
    return file_replace(path, content, geteuid(), getegid(), mode)
               ? OUTCOME_OK
               : report_error(ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
}

/* A running Prometheus may use the account, so an existing one keeps its password. */
[[nodiscard]] static int generate_account(struct cli *cli, const char *dir)
{
    LOCAL_STR(path) = mem_printf("%s/holdfast-password", dir);
    LOCAL_SECRET(sql, FILE_MAX);
    LOCAL_SECRET(password, FILE_MAX);
    LOCAL_RESULT(rows);
    char text[2 * PASSWORD_BYTES + 1];
    int rv = node_query(&cli->node, "SHOW USERS", &rows);
    bool exists = false;
    for (size_t i = 0; i < rows.nrows; i++) {
        exists |= !strcmp(rows_text(&rows, i, USER_User), "prometheus") &&
                  !strcmp(rows_text(&rows, i, USER_Host), "%");
    }
    if (exists) {
        if (access(path, F_OK)) {
            report_warn(MSG_ACCOUNT_EXISTS);
        }
    } else if (!rv && !(rv = random_hex(text, PASSWORD_BYTES))) {
        buf_str(&password, text);
        buf_printf(&sql, "CREATE USER %s IDENTIFIED BY '%s'", PROMETHEUS_ACCOUNT, text);
        explicit_bzero(text, sizeof text);
        rv = generate_write(dir, "holdfast-password", &password, 0640);
        rv = rv ? rv : cli_change(cli, buf_cstr(&sql));
    }
    return rv ? rv : cli_change(cli, "GRANT REPLICATION CLIENT ON *.* TO " PROMETHEUS_ACCOUNT);
}

[[nodiscard]] static int generate_check_directory(const char *dir)
{
    LOCAL_STR(path) = mem_printf("%s/prometheus.yml", dir);
    LOCAL_BUF(text, FILE_MAX);
    if (!file_make_directory(dir, 0755, nullptr)) {
        return report_error(ERROR_file_error, "cannot create %s: %s", dir, strerror(errno));
    }
    if (!input_read_path(path, &text) &&
        strncmp(buf_cstr(&text), PROMETHEUS_TEMPLATE, strcspn(PROMETHEUS_TEMPLATE, "\n")) != 0) {
        return report_error(ERROR_file_error,
                            "%s was not written by this command; give another directory", path);
    }
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_generate_prometheus(struct cli *cli)
{
    const char *dir = cli->words[0];
    LOCAL_TEMPLATE_VALUES(values);
    LOCAL_BUF(trusted, FILE_MAX);
    LOCAL_BUF(nodes, FILE_MAX);
    LOCAL_BUF(config, FILE_MAX);
    LOCAL_BUF(rules, FILE_MAX);
    int rv = cli->json ? report_usage("generate prometheus has no JSON output")
                       : generate_check_directory(dir);
    rv = rv ? rv : generate_add_nodes(cli, &values, &trusted, &nodes);
    rv = rv ? rv : generate_account(cli, dir);
    template_add(&values, "@cluster@", "%s", cli->cluster_name);
    template_fill(&values, PROMETHEUS_TEMPLATE, &config);
    buf_str(&rules, PROMETHEUS_RULES);
    rv = rv ? rv : generate_write(dir, "holdfast-ca.pem", &trusted, 0644);
    rv = rv ? rv : generate_write(dir, "holdfast.rules.yml", &rules, 0644);
    rv = rv ? rv : generate_write(dir, "prometheus.yml", &config, 0644);
    return cli_done(cli, rv,
                    "Copy the files of that directory to /etc/prometheus, and reload Prometheus.");
}
