/* cmd_topology.c: `holdfast topology` draws the source, the nodes and the replicas as a tree, or
 * lists the replicas for other tools (docs/tools.md). The data comes from tools/client/topology.h.
 */
#include "tools/cli/cli.h"

#include "protocol/base/mem.h"
#include "tools/client/quote.h"
#include "tools/client/topology.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { NAME_WIDTH = 34, VERSION_WIDTH = 9, ROLE_WIDTH = 18 };

/* Fills the text that began at `start` with blanks, and adds the gap before the next column. */
static void tree_pad(struct buf *b, size_t start, int width)
{
    int used = (int)(b->len - start);
    buf_printf(b, "%*s", (used < width ? width - used : 0) + 2, "");
}

static void tree_put_replication(struct buf *b, const struct topology_item *item)
{
    if (item->replication != REPLICATION_UNKNOWN) {
        buf_printf(b, "%s, ", REPLICATION_STATE_NAMES[item->replication]);
    } else if (item->state[0]) {
        out_text(b, "", item->state, ", ");
    }
    if (item->has_lag) {
        buf_printf(b, "lag %s%" PRIu64 " s", item->lag_is_exact ? "" : "at least ", item->lag);
    } else {
        buf_str(b, "lag unknown");
    }
    if (item->delay) {
        buf_printf(b, ", intentionally delayed by %" PRIu64 " s", item->delay);
    }
    if (!item->node && item->upstream[0]) {
        out_text(b, ", reads ", item->upstream, "");
    }
}

static void tree_put_line(struct buf *b, const char *indent, const char *branch,
                          const struct topology_item *item)
{
    size_t start = b->len;
    buf_printf(b, "%s%s", indent, branch);
    if (item->kind == TOPOLOGY_NODE) {
        buf_printf(b, "node %" PRIu64 " ", item->id);
    }
    out_text(b, "", item->address, "");
    if (item->kind == TOPOLOGY_REPLICA && !item->known) {
        buf_printf(b, " (server_id %" PRIu64 ")", item->id);
    }
    tree_pad(b, start, NAME_WIDTH);
    start = b->len;
    out_plain(b, item->version, strcspn(item->version, "-"));
    tree_pad(b, start, VERSION_WIDTH);
    start = b->len;
    out_text(b, "", item->role, item->candidate ? ", candidate" : "");
    if (item->kind != TOPOLOGY_SOURCE) {
        tree_pad(b, start, ROLE_WIDTH);
    }
    if (item->kind == TOPOLOGY_REPLICA) {
        tree_put_replication(b, item);
    } else {
        out_text(b, "", item->state, "");
    }
    buf_str(b, "\n");
}

/* Returns the item below which this one is drawn. NULL: it is a root. Replicas of replicas are
 * roots, too, so that a ring of servers cannot hide itself. */
static const struct topology_item *tree_parent(const struct topology *t,
                                               const struct topology_item *item)
{
    const struct topology_item *source = t->items[0].kind == TOPOLOGY_SOURCE ? t->items : NULL;
    for (size_t i = 0; item->node && i < t->n; i++) {
        if (t->items[i].kind == TOPOLOGY_NODE && t->items[i].id == item->node) {
            return &t->items[i];
        }
    }
    return item->kind == TOPOLOGY_NODE ||
                   (source && item->upstream[0] && !strcmp(item->upstream, source->address))
               ? source
               : NULL;
}

static void tree_put_children(struct buf *b, const struct topology *t,
                              const struct topology_item *parent, const char *indent)
{
    const struct topology_item *last = NULL;
    for (size_t i = 0; i < t->n; i++) {
        last = tree_parent(t, &t->items[i]) == parent ? &t->items[i] : last;
    }
    for (const struct topology_item *item = t->items; last && item <= last; item++) {
        if (tree_parent(t, item) != parent) {
            continue;
        }
        tree_put_line(b, indent, item == last ? "`- " : "|- ", item);
        if (item->kind == TOPOLOGY_NODE) {
            tree_put_children(b, t, item, item == last ? "   " : "|  ");
        }
    }
}

/* ---- lists for other tools ---- */

/* A tool sends its password to each address in the list. An unknown replica chooses its own name,
 * so it is not listed. */
static bool list_takes(const struct topology_item *item)
{
    return item->known && topology_is_awaited(item);
}

/* An empty list is an error: with one, a tool would run without waiting for anybody. */
static int list_check(const struct topology *t)
{
    size_t n = 0;
    for (const struct topology_item *item = t->items; item < t->items + t->n; item++) {
        n += list_takes(item);
        if (!strcmp(item->role, SERVER_ROLE_NAMES[SERVER_CHANGING])) {
            return report_error(ERROR_source_changing,
                                "the source is being changed; try again afterwards");
        }
        if (item->delay) {
            report_note("%s is not listed: it is intentionally delayed", item->address);
        } else if (!item->known && topology_is_awaited(item)) {
            report_warn("the reader with server_id %" PRIu64
                        " is not listed: its address is unknown. "
                        "If it is a database server, run: holdfast replica move HOST",
                        item->id);
        }
    }
    return n ? OUTCOME_OK
             : report_error(ERROR_no_replica,
                            "no replica to list; holdfast replica move HOST makes one known");
}

static void list_put_hosts(const struct topology *t, struct buf *out)
{
    const char *comma = "";
    for (const struct topology_item *item = t->items; item < t->items + t->n; item++) {
        if (list_takes(item)) {
            out_text(out, comma, item->address, "");
            comma = ",";
        }
    }
    buf_str(out, "\n");
}

/* The rows are replaced in one transaction, because a running tool reads them again. */
static void list_put_dsns(const struct topology *t, const char *name, struct buf *out)
{
    const char *dot = strchr(name, '.');
    LOCAL_STR(db) = mem_printf("%.*s", (int)(dot - name), name);
    LOCAL_BUF(quoted, CLI_STATEMENT_MAX);
    sql_name(&quoted, "", db);
    sql_name(&quoted, ".", dot + 1);
    const char *table = buf_cstr(&quoted);
    sql_name(out, "CREATE DATABASE IF NOT EXISTS ", db);
    buf_printf(
        out,
        ";\nCREATE TABLE IF NOT EXISTS %s (id INT AUTO_INCREMENT PRIMARY KEY, parent_id INT, dsn VARCHAR(255) NOT NULL);\n"
        "BEGIN;\nDELETE FROM %s;\n",
        table, table);
    for (const struct topology_item *item = t->items; item < t->items + t->n; item++) {
        const char *colon = strrchr(item->address, ':');
        if (list_takes(item) && colon) {
            LOCAL_STR(dsn) = mem_printf("h=%.*s,P=%s", (int)(colon - item->address), item->address,
                                        colon + 1);
            buf_printf(out, "INSERT INTO %s (dsn)", table);
            sql_literal(out, " VALUES (", dsn);
            buf_str(out, ");\n");
        }
    }
    buf_str(out, "COMMIT;\n");
}

static int list_replicas(struct cli *cli)
{
    const char *table = cli->options.topology.dsn_table, *dot = table ? strchr(table, '.') : NULL;
    LOCAL_TOPOLOGY(t);
    if (cli->json || (table && cli->options.topology.hosts)) {
        return report_usage("give only one of --dsn-table, --replica-hosts and --format json");
    }
    if (table && (!dot || dot == table || !dot[1])) {
        return report_usage("--dsn-table: invalid name '%s'; give DB.TABLE, such as percona.dsns",
                            table);
    }
    int rv = topology_read(&cli->node, &t);
    rv = rv ? rv : list_check(&t);
    if (!rv && table) {
        list_put_dsns(&t, table, &cli->out);
    } else if (!rv) {
        list_put_hosts(&t, &cli->out);
    }
    return rv;
}

int cmd_topology(struct cli *cli)
{
    if (cli->options.topology.dsn_table || cli->options.topology.hosts) {
        return list_replicas(cli);
    }
    LOCAL_TOPOLOGY(t);
    int rv = topology_read(&cli->node, &t);
    bool has_unknown = false;
    if (!rv && cli->json) {
        topology_put_json(&t, &cli->out);
        return OUTCOME_OK;
    }
    for (const struct topology_item *item = t.items; item < t.items + t.n; item++) {
        if (!tree_parent(&t, item)) {
            tree_put_line(&cli->out, "", "", item);
            tree_put_children(&cli->out, &t, item, "");
        }
        has_unknown = has_unknown ||
                      (item->kind == TOPOLOGY_REPLICA && item->replication == REPLICATION_UNKNOWN);
    }
    if (has_unknown) {
        buf_str(&cli->out, "\nA replica's lag is known if holdfast server list has the server, and "
                           "the cluster has a failover account.\n");
    }
    return rv;
}
