/* source_list.c: removes the nodes from a MySQL replica's list of sources; see source_list.h.
 *
 * MySQL does not write changes of the list to its binlog, and accepts them with super_read_only. */
#include "tools/common/mysqld/source_list.h"

#include <stdlib.h>
#include <string.h>

#define OUR_WEIGHT "47" /* marks the entries of version 0.4 */

/* Leaves the entries in r->rows. */
enum source_list source_list_look(struct run *r, struct server *s)
{
    if (!run_ok(r) || !s->dialect.has_source_list) {
        return SOURCE_LIST_FOREIGN;
    }
    struct attempt attempt = run_attempt(r);
    if (!server_ask(
            r, s,
            "SELECT Host, Port, Weight FROM mysql.replication_asynchronous_connection_failover WHERE Channel_name = ''")) {
        if (s->conn && r->failure.number) {
            run_recover(r, attempt, nullptr);
        }
        return SOURCE_LIST_FOREIGN;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (strcmp(run_cell(r, i, "Weight"), OUR_WEIGHT) != 0) {
            return SOURCE_LIST_FOREIGN;
        }
    }
    return r->rows.nrows ? SOURCE_LIST_OF_NODES : SOURCE_LIST_EMPTY;
}

bool source_list_is_in_use(struct run *r, struct server *s)
{
    return s->dialect.has_source_list &&
           value_is_yes(server_value(
               r, s,
               "SELECT Source_connection_auto_failover FROM mysql.slave_master_info WHERE Channel_name = ''"));
}

void source_list_remove(struct run *r, struct server *s)
{
    if (source_list_look(r, s) != SOURCE_LIST_OF_NODES) {
        return;
    }
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        buf_printf(&sql, "%s asynchronous_connection_failover_delete_source(", i ? "," : "SELECT");
        sql_literal(&sql, "'', ", run_cell(r, i, "Host"));
        buf_printf(&sql, ", %lu, '')", strtoul(run_cell(r, i, "Port"), nullptr, 10));
    }
    server_change(r, s, "%s", buf_cstr(&sql));
}
