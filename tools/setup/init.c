/* init.c: `holdfast init`: creates a new cluster, whose only voter is a node on this machine.
 *
 * Happy path: choose ports, generate a secret, write the configuration, start the node, and set the
 * retention. A repeated command starts the node if it is stopped, and changes nothing else.
 *
 * Failure modes: the name belongs to another cluster, or the files of an earlier node still exist:
 * nothing is changed. */
#include "tools/setup/new_node.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/random.h"

#include <string.h>
#include <unistd.h>

constexpr int SECRET_BYTES = 32;
constexpr int RETENTION_DAYS = 30; /* MySQL's default */

[[nodiscard]] static int init_check_repeated(const struct new_node *n)
{
    const struct local_cluster *c = n->cluster;
    bool asks_itself = c->join.port == c->raft.port && !strcmp(c->join.host, c->raft.host);
    if (!asks_itself || strcmp(c->raft.host, n->address.host) != 0 ||
        (n->address.port && n->address.port != c->raft.port) || access(n->secret, F_OK)) {
        return report_error(
            ERROR_name_taken,
            "the name '%s' is taken by the node in %s, which this command did not create; choose another name with --name",
            c->name, c->config);
    }
    if (!new_node_has_data(n, nullptr)) {
        return new_node_refuse(
            n,
            "the node of this name has lost its data; if its cluster has other members, it has to come back with holdfast join");
    }
    return OUTCOME_OK;
}

[[nodiscard]] static int init_write_files(struct new_node *n)
{
    char secret[2 * SECRET_BYTES + 1];
    n->cluster->id = 1;
    int rv = new_node_reserve(n, PORT_CLIENTS, PORT_MEMBERS);
    rv = rv ? rv : random_hex(secret, SECRET_BYTES);
    rv = rv ? rv
            : new_node_write_secret(n, (struct span){(const uint8_t *)secret, 2 * SECRET_BYTES});
    explicit_bzero(secret, sizeof secret);
    rv = rv ? rv : new_node_write_first_start(n);
    return rv ? rv : new_node_write_config(n, &n->cluster->raft, nullptr);
}

/* After an interrupted command, somebody may have chosen a retention already. */
[[nodiscard]] static int init_set_retention(const struct new_node *n, struct node *node)
{
    LOCAL_RESULT(r);
    LOCAL_STR(sql) = mem_printf("SET GLOBAL holdfast_binlog_expire_logs_seconds = %d",
                                RETENTION_DAYS * 86400);
    if (!n->options->dry_run) {
        int rv = node_query(node, "SELECT @@holdfast_binlog_expire_logs_seconds", &r);
        if (rv || strcmp(rows_single(&r), "0") != 0) {
            return rv;
        }
    }
    new_node_say(n, "  keep binlog files for %d days: binlog_expire_logs_seconds=%d",
                 RETENTION_DAYS, RETENTION_DAYS * 86400);
    return n->options->dry_run ? OUTCOME_OK : node_query(node, sql, &r);
}

int setup_init(const struct setup_options *options, struct node *node, struct setup_result *result)
{
    LOCAL_NEW_NODE(n);
    if (!options->address) {
        return report_usage(
            "--address is missing: the address at which other machines reach this one");
    }
    n.is_init = true;
    int rv = new_node_open(&n, options, result);
    rv = rv ? rv : new_node_name(&n, options->name ? options->name : SERVICE_PLAIN);
    rv = rv ? rv : result->existed ? init_check_repeated(&n) : init_write_files(&n);
    rv = rv ? rv : new_node_start(&n, node);
    if (!rv && (!result->existed || n.was_pending)) {
        rv = init_set_retention(&n, node);
    }
    return rv ? rv : new_node_finish(&n);
}
