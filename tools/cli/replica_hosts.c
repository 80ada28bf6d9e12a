/* replica_hosts.c: `holdfast server list --dsn-table` and `--replica-hosts`, which list the
 * replicas for other tools (docs/readers.md). Neither needs a leader. */
#include "tools/cli/cli.h"

#include "protocol/base/mem.h"
#include "tools/common/client/quote.h"
#include "tools/common/client/topology.h"

#include <inttypes.h>
#include <string.h>

/* A tool sends its password to each address in the list. An unknown replica chooses its own name,
 * so it is not listed. */
static bool list_takes(const struct topology_item *item)
{
    return item->known && topology_is_awaited(item);
}

/* An empty list is an error: with one, a tool would run without waiting for anybody. */
[[nodiscard]] static int list_check(const struct topology *t)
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

int cli_list_replica_hosts(struct cli *cli)
{
    const char *table = cli->options.server_list.dsn_table,
               *dot = table ? strchr(table, '.') : nullptr;
    LOCAL_TOPOLOGY(t);
    if (cli->json || (table && cli->options.server_list.hosts)) {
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
