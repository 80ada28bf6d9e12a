/* test_serve_search.c: SHOW BINLOG START, and the dump of a search. The search across eras is in
 * tests/unit/storage/test_iterator_position.c. */
#include "node/admin/handler.h"
#include "node/statements.h"
#include "storage/fileset.h"
#include "tests/unit/node/serve/serve_fixture.h"

static void begin_node(void)
{
    node_begin(FLAVOUR_MYSQL);
    load("mysql-9.7-all-events", 1);
    load("mysql-9.7-all-events", 2);
    put_files(0, 2);
    node_serve();
    WAIT_FOR(idle());
}

/* The session has the one value that it needs from the loop, so the worker has to do the rest. */
static void expect_start(struct sql_session *session, const char *clause, const char *want)
{
    struct reply reply = {};
    struct sql_statement *for_loop = nullptr;
    LOCAL_STR(sql) = mem_printf("SHOW BINLOG START %s", clause);
    struct sql_vars *from_loop = sql_vars_new();
    UNIT_REQUIRE(!sql_vars_set(from_loop, SQL_CURRENT, ""));
    session->loop_values = from_loop;
    UNIT_REQUIRE(sql_execute(session, sql, strlen(sql), &reply, &for_loop) != SQL_LOOP);
    const struct table *t = reply.table;
    LOCAL_STR(got) = !t ? mem_printf("error %u", reply.code)
                        : mem_printf("%s/%s:%s %s %s", table_cell_text(t, 0, 0),
                                     table_cell_text(t, 0, 1), table_cell_text(t, 0, 2),
                                     table_cell_text(t, 0, 3), table_cell_text(t, 0, 4));
    UNIT_STR(got, want);
    reply_free(&reply);
    sql_vars_free(from_loop);
}

static void ignore_change(struct store_sub *)
{
}

static void note_left(struct store_sub *files)
{
    files->owner = nullptr;
}

static void the_statement_finds_places(void)
{
    struct store_sub files = {};
    char gtid[GTID_TEXT_SIZE];
    begin_node();
    store_subscribe(node.store, &files, env, ignore_change);
    WAIT_FOR(files.fileset != nullptr);
    struct sql_session c = {.env = env,
                            .view = node.view,
                            .vars = sql_vars_new(),
                            .files = &files,
                            .roles = ROLE_REPLICA};
    const struct binlog *first = node.files[0], *second = node.files[1];
    gtid_text(&second->txns[0].gtid, gtid, sizeof gtid);
    LOCAL_STR(oldest) = mem_printf("1/%s:4 %zu yes", first->name, first->n + second->n - 4);
    LOCAL_STR(middle) = mem_printf("1/%s:4 %zu no", second->name, second->n - 4);
    LOCAL_STR(end) = mem_printf("1/%s:%zu 0 no", second->name, second->n);
    LOCAL_STR(of_gtid) = mem_printf("OF '%s'", gtid);
    expect_start(&c, "", oldest);
    expect_start(&c, of_gtid, middle);
    expect_start(&c, "IN '1/mysql-bin.000002' FROM 200", middle);
    expect_start(&c, "AT END", end);
    expect_start(&c, "SINCE '2100-01-01'", end);
    expect_start(&c, "SINCE 'noon'", "error 1292");
    expect_start(&c, "OF 'x:1'", "error 50042");
    expect_start(&c, "IN '2/mysql-bin.000002' FROM 4", "error 50040");
    expect_start(&c, "IN 'mysql-bin.000002'", "error 1064");
    c.roles = ROLE_MONITOR;
    expect_start(&c, "", "error 1227");
    sql_vars_free(c.vars);
    files.owner = &files;
    store_unsubscribe(&files, note_left);
    WAIT_FOR(!files.owner);
    node_end();
}

static void count_reader(void *arg, const struct serve_replica *, bool, bool)
{
    ++*(unsigned *)arg;
}

static void a_search_is_no_replica(void)
{
    struct client search, replica;
    struct buf want;
    unsigned readers = 0;
    begin_node();
    uint64_t from = node.files[0]->txns[0].end;
    LOCAL_STR(set) = mem_printf("SET @holdfast_search_from = %llu", (unsigned long long)from);
    expected(&want, 0, from, nullptr);
    client_open(&search);
    replica_variables(&search);
    UNIT_UINT(client_query(&search, set), 0);
    dump_position(&search, "1/mysql-bin.000001", 4, 0);
    WAIT_FOR(search.stored.len >= want.len);
    got_all(&search, &want);
    client_open(&replica);
    replica_variables(&replica);
    dump_position(&replica, "mysql-bin.000002", 4, 0);
    WAIT_FOR((serve_each_need(node.serve, DURATION_ZERO, count_reader, &readers), readers > 0) &&
             replica.formats);
    readers = 0;
    serve_each_need(node.serve, DURATION_ZERO, count_reader, &readers);
    UNIT_UINT(readers, 1);
    buf_free(&want);
    client_close(&search);
    client_close(&replica);
    node_end();
}

UNIT_MAIN("serve_search", UNIT_TEST(the_statement_finds_places), UNIT_TEST(a_search_is_no_replica))
