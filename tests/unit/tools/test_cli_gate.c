/* test_cli_gate: `holdfast gate run` with a made-up node and a made-up data directory: what it
 * reads from the server's configuration and binlog, what it tells the node, and its init file. */
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "tests/unit/tools/cli_program.h"
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROLE(role) \
    {"ALTER SERVER", "OK"}, \
        {"SHOW SERVERS", "Role\tGate\tMust_end\tLeaving\n" role "\tyes\tno\tnone"}

static char dir[200], config[220];

static void put_bytes(const char *name, const void *bytes, size_t n)
{
    LOCAL_STR(path) = mem_printf("%s/%s", dir, name);
    FILE *file = fopen(path, "w");
    UNIT_REQUIRE(file && fwrite(bytes, 1, n, file) == n && !fclose(file));
}

static void put_text(const char *name, const char *text)
{
    put_bytes(name, text, strlen(text));
}

/* `mark`: the file that tells the flavour. */
static void make_server(const char *mark, const char *options)
{
    snprintf(dir, sizeof dir, "%.150s/gate.XXXXXX", unit_tmpdir());
    UNIT_REQUIRE(mkdtemp(dir) != nullptr);
    snprintf(config, sizeof config, "%s/my.cnf", dir);
    LOCAL_STR(text) = mem_printf("[mysqld]\ndatadir = %s\n%s\n", dir, options);
    put_text("my.cnf", text);
    put_text("ibdata1", "");
    put_text(mark, "");
}

static void put_header(struct buf *b, uint8_t type, uint32_t server_id, uint16_t flags)
{
    buf_u32(b, 0);
    buf_u8(b, type);
    buf_u32(b, server_id);
    buf_u32(b, EVENT_HEADER_SIZE);
    buf_u32(b, 0);
    buf_u16(b, flags);
}

/* A file of server 7. `writer`: the server_id of its only transaction; 0: it has none. */
static void put_binlog(const char *name, uint32_t writer, bool in_use)
{
    LOCAL_BUF(b, 1000);
    buf_str(&b, EVENT_MAGIC);
    put_header(&b, EVENT_FORMAT_DESCRIPTION, 7, in_use ? EVENT_FLAG_IN_USE : 0);
    if (writer) {
        put_header(&b, EVENT_MARIADB_GTID, writer, 0);
    }
    put_bytes(name, b.data, b.len);
}

static bool init_file_has(const char *text)
{
    LOCAL_STR(path) = mem_printf("%s/holdfast-gate.sql", dir);
    LOCAL_BUF(content, 1 << 20);
    cli_slurp(open(path, O_RDONLY), &content);
    return strstr(buf_cstr(&content), text) != nullptr;
}

static struct ran pass_gate(const struct fake_node *node)
{
    return cli_run("", "-S", node->socket, "gate", "run", "--server-config", config, nullptr);
}

static void the_binlog_tells_the_server_id_and_a_crash(void)
{
    START(node, ROLE("source"));
    make_server("aria_log_control", "log-bin\nloose-max-user-connections = '50' # a comment");
    put_text("db1-bin.index", "./db1-bin.000001\n");
    put_text("db1-relay-bin.index", "./missing\n");
    put_binlog("db1-bin.000001", 7, true);
    struct ran r = pass_gate(&node);
    EXPECT(r, 0, "offline", "");
    UNIT_TRUE(init_file_has("max_user_connections = -1;") && init_file_has("enabled = ON;"));
    put_binlog("db1-bin.000001", 7, false);
    r = pass_gate(&node);
    EXPECT(r, 0, "starts read-only.", "");
    UNIT_TRUE(init_file_has("max_user_connections = 50;") && init_file_has("enabled = ON;"));
    cli_expect_log(
        &node,
        "ALTER SERVER 7 STARTS AFTER CRASH WITH NEW DATA MAX_USER_CONNECTIONS 50\nSHOW SERVERS 7\n"
        "ALTER SERVER 7 STARTS MAX_USER_CONNECTIONS 50\nSHOW SERVERS 7\n");
    fake_node_stop(&node);
}

/* The made-up node could not answer a rewind, so the gate would not return from one. */
static void a_replaced_source_that_has_replicated_is_not_rewound(void)
{
    START(node, ROLE("replaced"));
    make_server("aria_log_control", "log-bin = b.log");
    put_text("b.index", "./b.000001\n./b.000002\n./b.000003\n./b.000004\n");
    put_binlog("b.000001", 7, false);
    put_binlog("b.000002", 8, false);
    put_binlog("b.000003", 0, false);
    put_text("b.000004", "");
    put_text("master.info", "33\n");
    struct ran r = pass_gate(&node);
    EXPECT(r, 0, "it has crashed) starts read-only and offline", "");
    UNIT_TRUE(!init_file_has("semi_sync")); /* its applier would wait for an ACK */
    fake_node_stop(&node);
}

/* The marker only ends the wait, which would be endless otherwise. */
static void a_rewind_without_an_answer_is_not_a_refusal(void)
{
    START(node, ROLE("replaced"), {"SHOW SOURCE CHANGES", "ERR 50003 no majority"});
    make_server("aria_log_control", "log-bin = b");
    put_text("b.index", "./b.000001\n");
    put_binlog("b.000001", 7, true);
    put_text("holdfast-gate.open", "server 7 is readable\n");
    struct ran r = pass_gate(&node);
    EXPECT(r, 0, "stopped answering during the rewind", "");
    LOCAL_STR(log) = fake_node_log(&node);
    UNIT_TRUE(!strstr(log, "REFUSED"));
    fake_node_stop(&node);
}

static void an_override_warns_if_the_cluster_has_not_heard_of_it(void)
{
    static const char *const replies[] = {"OK", "CLOSE"};
    for (size_t i = 0; i < 2; i++) {
        const struct fake_answer answers[] = {ROLE("source"), {"ALTER BARRIER", replies[i]}};
        struct fake_node node;
        fake_node_start(&node, answers, sizeof answers / sizeof *answers, false, nullptr);
        make_server("aria_log_control", "server-id = 7");
        struct ran r = cli_run("", "-S", node.socket, "gate", "override", "--server-config", config,
                               "--writable", "--accept-data-loss", "a test", nullptr);
        UNIT_INT(r.status, 0);
        UNIT_INT(strstr(buf_cstr(&r.err), "cannot tell the cluster") != nullptr, i == 1);
        cli_ran_free(&r);
        fake_node_stop(&node);
    }
}

static void persisted_variables_beat_the_command_line_which_beats_the_file(void)
{
    START(node, ROLE("unmanaged"));
    make_server("mysql.ibd", "server_id = 1\nread_only\nevent_scheduler = ON\noffline_mode = 0");
    put_text(
        "mysqld-auto.cnf",
        "{\"Version\": 2, \"mysql_dynamic_variables\": {\"super_read_only\": {\"Value\": \"OFF\"}, "
        "\"offline_mode\": {\"Value\": \"ON\", \"Metadata\": {}}}}");
    struct ran r = cli_run("", "-S", node.socket, "gate", "run", "--server-config", config, "--",
                           "echo", "--server-id", "9", "--skip-read-only", "--super-read-only",
                           "--event-scheduler=DISABLED", "-psecret", nullptr);
    UNIT_TRUE(cli_has(&r.out, "Server 9 "));
    EXPECT(r, 0, "-psecret --init-file=", "");
    UNIT_TRUE(init_file_has("offline_mode = ON") && !init_file_has("read_only = ON") &&
              !init_file_has("event_scheduler = ON"));
    fake_node_stop(&node);
}

static void the_users_init_file_is_kept(void)
{
    START(node, ROLE("replica"));
    make_server("mysql.ibd", "server_id = 1\ninit-file = own.sql");
    struct ran r = pass_gate(&node);
    EXPECT(r, 1, "", "cannot read the server's init_file");
    put_text("own.sql", "DO 1;\nDO 2\n-- the end;");
    r = pass_gate(&node);
    EXPECT(r, 0, "starts read-only", "");
    UNIT_TRUE(init_file_has("DO 2\n-- the end;\n;\nSET GLOBAL read_only = ON;"));

    /* the option file of `gate install` is not the user's */
    LOCAL_STR(text) = mem_printf("[mysqld]\ndatadir = %s\nserver_id = 1\ninit-file = own.sql\n"
                                 "!include %s/holdfast-gate.cnf\n!include %s/missing.cnf\n",
                                 dir, dir, dir);
    put_text("my.cnf", text);
    put_text("holdfast-gate.cnf", "[mysqld]\ninit-file = holdfast-gate.sql\nevent-scheduler=OFF\n");
    r = pass_gate(&node);
    EXPECT(r, 0, "starts read-only", "");
    UNIT_TRUE(init_file_has("DO 1;") && init_file_has("event_scheduler = ON"));
    fake_node_stop(&node);
}

static void a_directory_without_data_is_refused(void)
{
    START(node, ROLE("replica"));
    make_server("mysql.ibd", "");
    struct ran r = pass_gate(&node);
    EXPECT(r, 1, "", "has no server_id");
    make_server("mysql.ibd", "server_id = 1\ninnodb_data_home_dir = elsewhere");
    r = pass_gate(&node);
    EXPECT(r, 1, "", "Initialize the server's data directory first");
    r = cli_run("", "gate", "run", "--", nullptr);
    EXPECT(r, 2, "", "the command after -- is missing");
    fake_node_stop(&node);
}

/* A rebuilt server must not start writable because the server that it was copied from may. */
static void a_marker_counts_only_for_its_server(void)
{
    make_server("mysql.ibd", "server_id = 1");
    struct ran r = cli_run("", "-S", "/nowhere", "gate", "override", "--server-config", config,
                           "--writable", "--accept-data-loss=test", nullptr);
    EXPECT(r, 0, "open for writing", "two sources");
    r = cli_run("", "-S", "/nowhere", "gate", "run", "--server-config", config, "--", "true",
                "--server-id=2", nullptr);
    UNIT_INT(r.status, 0);
    UNIT_TRUE(cli_has(&r.out, "starts read-only"));
    cli_ran_free(&r);
}

UNIT_MAIN("cli_gate", UNIT_TEST(the_binlog_tells_the_server_id_and_a_crash),
          UNIT_TEST(a_replaced_source_that_has_replicated_is_not_rewound),
          UNIT_TEST(a_rewind_without_an_answer_is_not_a_refusal),
          UNIT_TEST(an_override_warns_if_the_cluster_has_not_heard_of_it),
          UNIT_TEST(persisted_variables_beat_the_command_line_which_beats_the_file),
          UNIT_TEST(the_users_init_file_is_kept), UNIT_TEST(a_directory_without_data_is_refused),
          UNIT_TEST(a_marker_counts_only_for_its_server))
