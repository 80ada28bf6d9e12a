/* source_list.c: maintains a MySQL replica's sources for asynchronous connection failover.
 *
 * The replica tries an address twice, a second apart, and then the next one. It cycles through the
 * list forever, so a small count does not make it give up while all nodes are down. Without a list
 * that count is a hard limit, so there it is large.
 *
 * All entries have the same weight. Otherwise MySQL would connect to the better ones every five
 * seconds, and STOP REPLICA would wait for that.
 *
 * MySQL does not write changes of the list to its binlog, and accepts them with super_read_only. */
#include "tools/common/mysqld/source_list.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    OUR_WEIGHT = 47, /* any number that an operator is unlikely to choose */
    RETRY_FOR_EVER = 1000000
};

struct source_list {
    struct env_addr entries[NODES_MAX];
    size_t n;
    bool is_off_limits; /* the DBA's, or the server has none, or the account may not read it */
};

static void source_list_read(struct run *r, struct server *s, struct source_list *list)
{
    list->n = 0;
    list->is_off_limits = true;
    if (!run_ok(r) || !s->dialect.has_source_list) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    if (!server_ask(
            r, s,
            "SELECT Host, Port, Weight FROM mysql.replication_asynchronous_connection_failover WHERE Channel_name = ''")) {
        if (s->conn && r->failure.number) {
            run_recover(r, attempt, NULL);
        }
        return;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (i == NODES_MAX || strtol(run_cell(r, i, "Weight"), NULL, 10) != OUR_WEIGHT) {
            return;
        }
        struct env_addr *entry = &list->entries[list->n++];
        *entry = (struct env_addr){.port = (uint16_t)strtol(run_cell(r, i, "Port"), NULL, 10)};
        snprintf(entry->host, sizeof entry->host, "%s", run_cell(r, i, "Host"));
    }
    list->is_off_limits = false;
}

static bool addresses_are_equal(const struct env_addr *a, const struct env_addr *b)
{
    return a->port == b->port && !strcmp(a->host, b->host);
}

static bool node_belongs_on_list(const struct node_place *node)
{
    return node->status != MEMBER_IS_FORMER && node->status != MEMBER_IS_AWAITED;
}

/* A new member is added only when it serves: before that it would refuse the replica's account. */
static bool node_is_missing(const struct source_list *list, const struct node_place *node)
{
    for (size_t i = 0; i < list->n; i++) {
        if (addresses_are_equal(&list->entries[i], &node->addr)) {
            return false;
        }
    }
    return node->serves;
}

static bool entry_is_obsolete(const struct env_addr *entry, const struct nodes *nodes)
{
    for (size_t i = 0; i < nodes->n; i++) {
        if (node_belongs_on_list(&nodes->all[i]) &&
            addresses_are_equal(entry, &nodes->all[i].addr)) {
            return false;
        }
    }
    return true;
}

static void source_list_change(struct run *r, struct server *s, const struct env_addr *addr,
                               bool add)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_printf(&sql, "SELECT asynchronous_connection_failover_%s_source(", add ? "add" : "delete");
    sql_literal(&sql, "'', ", addr->host);
    buf_printf(&sql, ", %u, ''", (unsigned)addr->port);
    if (add) {
        buf_printf(&sql, ", %d", OUR_WEIGHT);
    }
    server_change(r, s, "%s)", buf_cstr(&sql));
}

enum source_list_use source_list_set(struct run *r, struct server *s, const struct nodes *nodes)
{
    struct source_list list;
    size_t listed = 0;
    source_list_read(r, s, &list);
    if (list.is_off_limits) {
        return SOURCE_LIST_UNTOUCHED;
    }
    /* Add first: a replica that finds its list empty stops. */
    for (size_t i = 0; i < nodes->n; i++) {
        if (node_is_missing(&list, &nodes->all[i])) {
            source_list_change(r, s, &nodes->all[i].addr, true);
            listed++;
        }
    }
    for (size_t i = 0; i < list.n; i++) {
        if (entry_is_obsolete(&list.entries[i], nodes)) {
            source_list_change(r, s, &list.entries[i], false);
        } else {
            listed++;
        }
    }
    return listed ? SOURCE_LIST_ON : SOURCE_LIST_OFF;
}

void source_list_clear(struct run *r, struct server *s)
{
    static const struct nodes none;
    (void)source_list_set(r, s, &none);
}

void source_list_put_options(const struct server *s, enum source_list_use use, struct buf *sql)
{
    buf_printf(sql, "%s_RETRY_COUNT=%d", s->dialect.source,
               use == SOURCE_LIST_ON ? SOURCE_LIST_RETRY_COUNT : RETRY_FOR_EVER);
    if (use != SOURCE_LIST_UNTOUCHED) {
        buf_printf(sql, ", SOURCE_CONNECTION_AUTO_FAILOVER=%d", use == SOURCE_LIST_ON);
    }
}

bool source_list_is_in_use(struct run *r, struct server *s)
{
    return s->dialect.has_source_list &&
           value_is_yes(server_value(
               r, s,
               "SELECT Source_connection_auto_failover FROM mysql.slave_master_info WHERE Channel_name = ''"));
}

struct source_list_state source_list_look(struct run *r, struct server *s,
                                          const struct nodes *nodes)
{
    struct source_list list;
    source_list_read(r, s, &list);
    struct source_list_state state = {.is_foreign = list.is_off_limits,
                                      .is_ours = !list.is_off_limits && list.n,
                                      .is_current = true};
    for (size_t i = 0; i < nodes->n; i++) {
        state.is_current &= !node_is_missing(&list, &nodes->all[i]);
    }
    for (size_t i = 0; i < list.n; i++) {
        char plain[SERVER_NAME_SIZE];
        snprintf(plain, sizeof plain, "%.255s:%u", list.entries[i].host,
                 (unsigned)list.entries[i].port);
        state.is_current &= !entry_is_obsolete(&list.entries[i], nodes);
        state.has_source |= !strcmp(plain, s->source);
    }
    return state;
}
