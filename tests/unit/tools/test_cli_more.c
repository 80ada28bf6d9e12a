/* test_cli_more: the program holdfast with a bad connection, on a terminal, and the commands that
 * change much: compensate, source reset, log purge. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/cli_program.h"
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <poll.h>
#include <pty.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

/* ---- the connection ---- */

static void lost_connections_are_3(void)
{
    START(
        node, {"START", "CLOSE"}, {"STOP", "HANG"},
        {"SHOW CLUSTER STATUS",
         "Variable_name\tValue\nHoldfast_source_status\tOFF\nHoldfast_durability\tserver\nHoldfast_source_relaxed\tno"});
    struct ran r = cli_run("", "-S", node.socket, "source", "start", nullptr);
    UNIT_TRUE(cli_has(&r.err, "closed the connection"));
    EXPECT(r, 3, "", "It is unknown whether");
    r = cli_run("", "-S", node.socket, "--timeout=1", "source", "stop", "--yes", "--verbose",
                nullptr);
    UNIT_TRUE(cli_has(&r.err, "It is unknown whether"));
    EXPECT(r, 3, "holdfast> STOP REPLICA;", "no answer within 1 s");
    fake_node_stop(&node);
}

static void write_config(const char *name, const char *id, const char *socket)
{
    LOCAL_STR(path) = mem_printf("%s/%s.conf", unit_tmpdir(), name);
    FILE *f = fopen(path, "w");
    fprintf(f, "[node]\n%s\n[mysql]\nsocket = %s\n", id, socket);
    fclose(f);
}

/* With several clusters, a command must never guess which one is meant. */
static void a_cluster_of_this_machine_is_chosen(void)
{
    START(node, {"START REPLICA", "OK"});
    const char *dir = unit_tmpdir();
    struct ran r = cli_run("", "--dir", dir, "source", "start", nullptr);
    EXPECT(r, 2, "", "no cluster is configured in");
    write_config("template", "#id = 1", "/nowhere");
    write_config("shop", "id = 1", node.socket);
    r = cli_run("", "--dir", dir, "source", "start", nullptr);
    EXPECT(r, 0, "starts following", "");
    write_config("crm", "id = 2", "/nowhere");
    r = cli_run("", "--dir", dir, "source", "start", nullptr);
    EXPECT(r, 2, "", "choose one with -C NAME: crm, shop");
    r = cli_run("", "--dir", dir, "debug", "/nowhere", nullptr); /* needs no node */
    UNIT_TRUE(strstr(buf_cstr(&r.err), "-C") == nullptr);
    cli_ran_free(&r);
    setenv("HOLDFAST_DIR", dir, 1);
    r = cli_run("", "-C", "shop", "source", "start", nullptr);
    EXPECT(r, 0, "starts following", "");
    r = cli_run("", "-C", "crm", "source", "start", nullptr);
    EXPECT(r, 3, "", "cannot connect to /nowhere");
    r = cli_run("", "-C", "shoq", "source", "start", nullptr);
    EXPECT(r, 2, "", "unknown cluster 'shoq'");
    r = cli_run("", "-C", "crm", "-S", node.socket, "source", "start", nullptr);
    EXPECT(r, 2, "", "excludes --host");
    unsetenv("HOLDFAST_DIR");
    fake_node_stop(&node);
}

static void network_login(void)
{
    static const struct fake_answer answers[] = {{"START REPLICA", "OK"}};
    struct fake_node node;
    char hosts[96], one[64], ca[200];
    snprintf(ca, sizeof ca, "%.100s/ca.pem", unit_tmpdir());
    fake_node_start(&node, answers, 1, true, ca);
    snprintf(one, sizeof one, "127.0.0.1:%u", node.port);
    snprintf(hosts, sizeof hosts, "127.0.0.1:1,%s", one);
    struct ran r = cli_run("secret\n", "-h", hosts, "-u", "ops", "-p", "source", "start", nullptr);
    EXPECT(r, 0, "starts following", "");
    r = cli_run("", "-h", one, "-u", "ops", "-psecret", "--ssl-ca", ca, "source", "start", nullptr);
    EXPECT(r, 0, "starts following", "");
    setenv("HOLDFAST_PASSWORD", "secret", 1);
    r = cli_run("", "-h", one, "-uops", "--ssl-mode=verify-identity", "--ssl-ca", ca, "source",
                "start", nullptr);
    EXPECT(r, 0, "starts following", "");
    unsetenv("HOLDFAST_PASSWORD");
    r = cli_run("", "-h", one, "-u", "ops", "-pwrong", "source", "start", nullptr);
    UNIT_TRUE(strstr(buf_cstr(&r.err), "wrong") == nullptr);
    EXPECT(r, 1, "", "refuses the login: ");
    r = cli_run("", "-h", one, "-u", "ops", "-psecret", "--ssl-mode=verify_ca", "source", "start",
                nullptr);
    EXPECT(r, 3, "", "--ssl-mode");
    r = cli_run("", "-h", one, "-u", "ops", "-psecret", "--ssl-ca=/nowhere", "source", "start",
                nullptr);
    EXPECT(r, 2, "", "cannot read /nowhere");
    fake_node_stop(&node);
    unlink(ca);
}

static void ps_shows_no_secret(void)
{
    if (getenv("QEMU_CPU")) {
        UNIT_SKIP("ps shows the arguments of qemu-user, which the program cannot change");
    }
    START(node, {"CHANGE", "HANG"});
    char *argv[] = {(char[]){"holdfast"},
                    (char[]){"-pSECRET1"},
                    (char[]){"--password=SECRET2"},
                    (char[]){"-S"},
                    node.socket,
                    (char[]){"source"},
                    (char[]){"set"},
                    (char[]){"password=SECRET3"},
                    nullptr};
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    int pid = cli_spawn(argv, null, null, null);
    char *log = fake_node_log(&node), path[64];
    for (int i = 0; i < 1000 && !log[0]; i++) {
        mem_free(log);
        poll(nullptr, 0, 10);
        log = fake_node_log(&node);
    }
    UNIT_STR(log, "CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD='SECRET3'\n");
    mem_free(log);
    struct buf b;
    buf_init(&b, 65536);
    snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (UNIT_TRUE(fd >= 0)) {
        cli_slurp(fd, &b);
    }
    UNIT_TRUE(b.len > 0 && memmem(b.data, b.len, "source", 6) != nullptr);
    UNIT_TRUE(memmem(b.data, b.len, "SECRET", 6) == nullptr);
    buf_free(&b);
    fake_node_stop(&node);
    waitpid(pid, nullptr, 0);
    close(null);
}

/* ---- a terminal ---- */

/* Reads from the terminal until the text has appeared. */
static bool terminal_shows(int fd, struct buf *seen, const char *text)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    while (!strstr(buf_cstr(seen), text)) {
        uint8_t *to = buf_reserve(seen, 256);
        ssize_t n = to && poll(&p, 1, 5000) > 0 ? read(fd, to, 256) : -1;
        if (n <= 0) {
            return cli_has(seen, text);
        }
        seen->len += (size_t)n;
    }
    return true;
}

static void terminal_ends(int fd, struct buf *seen)
{
    ssize_t n = 1;
    while (n > 0) {
        uint8_t *to = buf_reserve(seen, 256);
        n = to ? read(fd, to, 256) : -1;
        seen->len += n > 0 ? (size_t)n : 0;
    }
}

static int type_twice(const struct fake_node *node, const char *first, const char *second,
                      struct buf *seen)
{
    int fd, status = 0;
    int pid = forkpty(&fd, nullptr, nullptr, nullptr);
    if (pid == 0) {
        execl(cli_program(), "holdfast", "-S", node->socket, "user", "passwd", "repl",
              (char *)nullptr);
        _exit(127);
    }
    UNIT_TRUE(terminal_shows(fd, seen, "New password for repl: "));
    UNIT_TRUE(write(fd, first, strlen(first)) > 0);
    UNIT_TRUE(terminal_shows(fd, seen, "Repeat the password: "));
    UNIT_TRUE(write(fd, second, strlen(second)) > 0);
    terminal_ends(fd, seen);
    waitpid(pid, &status, 0);
    close(fd);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void terminal_asks_twice_without_echo(void)
{
    START(node, {"ALTER USER", "OK"});
    struct buf seen;
    buf_init(&seen, 65536);
    UNIT_INT(type_twice(&node, "hush1\n", "hush2\n", &seen), 2);
    UNIT_TRUE(cli_has(&seen, "passwords differ"));
    UNIT_TRUE(strstr(buf_cstr(&seen), "hush") == nullptr);
    cli_expect_log(&node, "");
    buf_reset(&seen);
    UNIT_INT(type_twice(&node, "hush1\n", "hush1\n", &seen), 0);
    UNIT_TRUE(strstr(buf_cstr(&seen), "hush") == nullptr);
    cli_expect_log(&node, "ALTER USER 'repl'@'%' IDENTIFIED BY 'hush1'\nSHOW CLUSTER REPLICAS\n");
    buf_free(&seen);
    fake_node_stop(&node);
}

static void interrupt_gives_echo_back(void)
{
    START(node, {"ALTER USER", "OK"});
    struct termios tio;
    struct buf seen;
    int fd, status = 0;
    buf_init(&seen, 65536);
    int pid = forkpty(&fd, nullptr, nullptr, nullptr);
    if (pid == 0) {
        execl(cli_program(), "holdfast", "-S", node.socket, "user", "passwd", "repl",
              (char *)nullptr);
        _exit(127);
    }
    UNIT_TRUE(terminal_shows(fd, &seen, "New password for repl: "));
    UNIT_TRUE(tcgetattr(fd, &tio) == 0 && !(tio.c_lflag & ECHO));
    UNIT_TRUE(write(fd, "half\x03", 5) == 5);
    waitpid(pid, &status, 0);
    UNIT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGINT);
    UNIT_TRUE(tcgetattr(fd, &tio) == 0 && (tio.c_lflag & ECHO));
    close(fd);
    buf_free(&seen);
    cli_expect_log(&node, "");
    fake_node_stop(&node);
}

static void early_reader_is_no_failure(void)
{
    START(node, {"SHOW STATUS", STATUS_ROWS}, {"SHOW", "Id#"});
    char *argv[] = {(char[]){"holdfast"}, (char[]){"-S"}, node.socket, (char[]){"status"}, nullptr};
    int out[2], status = 0, null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (UNIT_TRUE(pipe2(out, O_CLOEXEC) == 0)) {
        close(out[0]);
        waitpid(cli_spawn(argv, null, out[1], null), &status, 0);
        close(out[1]);
        UNIT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    }
    close(null);
    fake_node_stop(&node);
}

static void a_followed_source_is_stopped_by_a_command(void)
{
    START(
        node,
        {"CHANGE",
         "ERR 3021 This operation cannot be performed with a running replica io thread; run STOP REPLICA first."});
    struct ran r = cli_run("", "-S", node.socket, "source", "set", "host=db2", nullptr);
    EXPECT(r, 1, "", "is being followed. First run: holdfast source release");
    fake_node_stop(&node);
}

static void release_names_the_replicas_that_get_nothing(void)
{
    START(
        node, {"SHOW SOURCE", "OK"}, {"RELEASE", "OK"}, {"SET", "OK"}, {"STOP", "OK"},
        {"SHOW SERVERS", "OK"},
        {"ALTER BARRIER", "State\tGuard\tHolds_commits\tSettled\noff\tno\tno\tyes"},
        {"SHOW CLUSTER STATUS",
         "Variable_name\tValue\nHoldfast_source\tdb1:3306\nHoldfast_source_server_id\t1\nHoldfast_era_server_id\t1\nHoldfast_source_acknowledge\ton"},
        {"SHOW CLUSTER REPLICAS",
         "Node#\tServer_id#\tAddress\tState\n1\t7\t10.0.0.7:4711\tconnected\n2\t8\t10.0.0.8:4712\tgone\n3\t9\t10.0.0.9:4713\tconnected"});
    struct ran r = cli_run("", "-S", node.socket, "source", "release", nullptr);
    EXPECT(
        r, 0, "Released",
        "2 replicas read from the nodes and get nothing from now on, until the cluster follows a source again: 10.0.0.7 (server_id 7), 10.0.0.9 (server_id 9)\n");
    cli_expect_log(
        &node,
        "SHOW SOURCE\nSHOW SOURCE CHANGES\nALTER DURABILITY HOLD\nSHOW CLUSTER STATUS LIKE 'Holdfast_%'\nRELEASE REPLICATION SOURCE\nSHOW CLUSTER STATUS LIKE 'Holdfast_%'\nSET GLOBAL holdfast_mode = 'copy'\nALTER BARRIER 1 RELEASE\nSHOW CLUSTER STATUS LIKE 'Holdfast_%'\nSHOW SERVERS\nSHOW CLUSTER REPLICAS\nSTOP REPLICA\n");
    fake_node_stop(&node);
}

/* A node of another version lacks a variable or a column, or sends an unknown step. An empty value
 * would mean "no commit waits" or "the change is over", so the command must change nothing. */
static void what_the_node_does_not_report_is_an_error(void)
{
#define CHANGES \
    "ONLY Number\tKind\tStep\tSince\tEra\tOld\tNew\tFile\tPosition\tCut\tServer_id\tChecksum\tFenced_until\tOld_id\tNew_id\tStops_old\tTables\tCause\tWrites_down_ms"
#define ROW(step) "\n1\tswitch\t" step "\tT1\t1\ta\tb\tf\t4\t\t1\t0\t0\t1\t2\tno\t\t\t"
    static const struct {
        const char *command, *changes, *error;
    } cases[] = {{"stop", "OK", "Holdfast_source_status is missing"},
                 {"release", CHANGES ROW("done"), "the column Doubt"},
                 {"release", CHANGES "\tDoubt" ROW("half done") "\t", "the column Step"},
                 {"release", CHANGES "\tDoubt" ROW("final") "\t", "is not finished"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct fake_answer answers[] = {
            {"SHOW SOURCE CHANGES", cases[i].changes},
            {"SHOW CLUSTER STATUS", "Variable_name\tValue\nHoldfast_source\tdb1:3306"},
            {"", "OK"}};
        struct fake_node node;
        fake_node_start(&node, answers, 3, false, nullptr);
        struct ran r = cli_run("", "-S", node.socket, "source", cases[i].command, nullptr);
        EXPECT(r, 1, "", cases[i].error);
        LOCAL_STR(log) = fake_node_log(&node);
        UNIT_TRUE(!strstr(log, "STOP") && !strstr(log, "RELEASE"));
        fake_node_stop(&node);
    }
}

/* Only the number of an error says whether the statement is sent again, and only the number of a
 * warning says that nothing was purged. */
static void numbers_decide_and_not_words(void)
{
    START(node, {"SHOW CLUSTER STATUS", "ERR 50001 whatever"},
          {"SHOW SOURCE CHANGES", "ERR 1105 no leader (50001)"}, {"PURGE", "OK 1"},
          {"SHOW WARNINGS", "Level\tCode#\tMessage\nWarning\t50007\twhatever"});
    struct ran r = cli_run("", "-S", node.socket, "server", "clear", "7", nullptr);
    EXPECT(r, 1, "", "no leader");
    cli_expect_log(&node, "SHOW SOURCE CHANGES\n");
    r = cli_run("", "-S", node.socket, "source", "stop", "--format=json", nullptr);
    EXPECT(r, 1, "\"name\": \"no_leader\"", "whatever");
    LOCAL_STR(log) = fake_node_log(&node);
    UNIT_TRUE(strstr(log, "'Holdfast_%'\nSHOW CLUSTER STATUS") != nullptr);
    r = cli_run("", "-S", node.socket, "log", "purge", "--to=x", nullptr);
    EXPECT(r, 0, "Nothing was purged.", "whatever");
    fake_node_stop(&node);
}

/* ---- compensate ---- */

#define U1 "11111111-1111-1111-1111-111111111111"
#define U2 "22222222-2222-2222-2222-222222222222"
#define HOLDS_117 \
    "Variable_name\tValue\nHoldfast_source_phase\toff\nHoldfast_source_server_id\t1\nHoldfast_gtid_executed\t" U1 \
    ":1-117"
#define FILTERS \
    "SELECT 1 FROM performance_schema.replication_applier_global_filters WHERE FILTER_RULE <> ''"
#define PURGED "SELECT @@GLOBAL.gtid_purged"
#define HAS "@@GLOBAL.gtid_executed\t@@GLOBAL.read_only\t@@GLOBAL.gtid_mode\n"
#define IDENTITY {"SELECT @@GLOBAL.server_id", "id\tuuid\n2\t33333333-3333-3333-3333-333333333333"}
/* The values of a row of SHOW REPLICA STATUS that come before Source_Host. */
#define CHANNEL "\t\t\t\t\t\t\t\t\t\t\t\t\t\tNone\t"
#define REPLICA \
    "Channel_Name\tLast_IO_Error\tLast_IO_Errno\tLast_SQL_Errno\tSQL_Delay\tRetrieved_Gtid_Set\tSource_Server_Id\tSource_UUID\t" \
    "Source_SSL_CA_File\tSource_SSL_CA_Path\tSeconds_Behind_Source\tRead_Source_Log_Pos\tRelay_Log_File\tReplicate_Ignore_Server_Ids\tUntil_Condition\t" \
    "Source_Host\tSource_Port\tSource_User\tAuto_Position\tReplica_IO_Running\tReplica_SQL_Running\tLast_SQL_Error\n" CHANNEL

static void start_cluster(struct fake_node *cluster)
{
    static const struct fake_answer answers[] = {
        {"SHOW CLUSTER STATUS", HOLDS_117},
        {"SHOW CLUSTER NODES", "Id\tAddress"},
        {"SHOW SOURCE CHANGES", "Number"},
        {"SHOW LOGIN POLICY",
         "Known\tUses_pins\tTls_key\tRsa_key\tSsl_mode\tSsl_ca\tLock_secret\nyes\tyes\t\t\t\t\t"},
        {"SHOW LOCAL SERVERS", "Server_id"}};
    fake_node_start(cluster, answers, sizeof answers / sizeof answers[0], false, nullptr);
}

/* the server's answer: nothing was purged */
static const char *gtid_purged = "@@GLOBAL.gtid_purged\n";

/* Runs "holdfast compensate" for a server with these answers. The cluster holds U1:1-117. Checks
 * what is printed, and which statements the server got. */
static void compensate(const char *has_answer, const char *replica, const char *option, int status,
                       const char *out, const char *err, const char *log)
{
    const struct fake_answer answers[] = {IDENTITY,
                                          {PURGED, gtid_purged},
                                          {FILTERS, "1"},
                                          {"SELECT", has_answer},
                                          {"SHOW REPLICA STATUS", replica},
                                          {"STOP", "OK"},
                                          {"CHANGE", "OK"},
                                          {"START", "OK"},
                                          {"SHOW GLOBAL VARIABLES", "Variable_name\tValue"}};
    struct fake_node cluster, server;
    char target[64];
    start_cluster(&cluster);
    fake_node_start(&server, answers, sizeof answers / sizeof answers[0], true, nullptr);
    snprintf(target, sizeof target, "127.0.0.1:%u", server.port);
    setenv("HOLDFAST_DB_PASSWORD", "secret", 1);
    struct ran r = cli_run("", "-S", cluster.socket, "compensate", target, "--db-user=ops",
                           "--via=node1:3307", option, nullptr);
    unsetenv("HOLDFAST_DB_PASSWORD");
    EXPECT(r, status, out, err);
    cli_expect_log(&server, log);
    fake_node_stop(&cluster);
    fake_node_stop(&server);
}

#define POSITION \
    "SELECT @@GLOBAL.gtid_executed, @@GLOBAL.read_only, @@GLOBAL.gtid_mode\nSHOW REPLICA STATUS\n"
#define IDENTIFY "SELECT @@GLOBAL.server_id AS id, @@GLOBAL.server_uuid AS uuid\n"
/* all that a replica is asked at first */
#define LOOK \
    POSITION IDENTIFY \
        "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE '%slave%' OR Variable_name LIKE '%replica%'\n" FILTERS \
        "\n"

/* Is sent before the statements that make the server a replica are shown: if semi-sync is on there,
 * it must be switched off. */
#define PLUGIN "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%'\n"

static void what_a_server_lacks_is_brought(void)
{
    static const char below[] = REPLICA "db1\t3306\trepl\t0\tNo\tYes\t",
                      failed[] = REPLICA "db1\t3306\trepl\t1\tYes\tNo\tDuplicate entry";
    static const char channels[] = REPLICA "db1\t3306\trepl\t1\tNo\tNo\t\n" CHANNEL
                                           "db9\t3306\trepl\t1\tNo\tNo\t";
    static const char no_replica[] = "Source_Host\tSource_Port";
    static const char errant[] = HAS U1 ":1-100," U2 ":1-2\t1\tON";
    static const char lacks[] = HAS U1 ":1-100\t1\tON", all[] = HAS U1 ":1-120\t1\tON",
                      off[] = HAS "\t0\tOFF";
    compensate(all, below, "--dry-run", 0, "is missing nothing that the cluster holds",
               "holdfast: warning: if ", LOOK PURGED "\n");
    compensate(all, below, "--wait=1", 0, ":\n  SET GLOBAL read_only = OFF;\n",
               "holdfast: warning: if ", LOOK PURGED "\n");
    compensate(all, below, "--wait=1", 0, "has 3 transactions",
               "every replica runs the transactions that only it has", LOOK PURGED "\n");
    compensate(errant, below, "--wait=1", 1, "has 2 transactions", "give --yes",
               LOOK PURGED "\n" PLUGIN);
    compensate(all, below, "--format=json", 0, "\"errant_gtids\": \"" U1 ":118-120\"",
               "holdfast: warning: if ", LOOK PURGED "\n");
    compensate(lacks, below, "--dry-run", 0,
               "is missing 17 transactions that the cluster holds: " U1 ":101-117", "",
               LOOK PLUGIN);
    compensate(errant, below, "--dry-run", 0,
               "has 2 transactions that the cluster does not hold (errant): " U2 ":1-2",
               "holdfast: warning: if ", LOOK PURGED "\n" PLUGIN);
    compensate(
        lacks, below, "--dry-run", 0,
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST='node1', SOURCE_PORT=3307, SOURCE_AUTO_POSITION=1;",
        "", LOOK PLUGIN);
    compensate(lacks, no_replica, "--wait=1", 1, "is missing 17 transactions", "is not a replica",
               POSITION IDENTIFY);
    compensate(lacks, channels, "--wait=1", 1, "is missing 17 transactions",
               "replicates over several channels", LOOK);
    /* the server has purged U2:1, which the cluster lacks, so the cluster could not follow it */
    gtid_purged = "@@GLOBAL.gtid_purged\n" U1 ":1-50," U2 ":1";
    compensate(errant, below, "--yes", 1, "has 2 transactions", "could not follow it",
               LOOK PURGED "\n");
    compensate(errant, below, "--yes", 1, "has 2 transactions",
               "GTID_SUBTRACT(@@GLOBAL.gtid_executed, '" U2 ":1');\n  RESET BINARY LOGS AND GTIDS;",
               LOOK PURGED "\n");
    gtid_purged = "@@GLOBAL.gtid_purged\n";
    compensate(off, below, "--wait=1", 1, "", "its gtid_mode is OFF",
               "SELECT @@GLOBAL.gtid_executed, @@GLOBAL.read_only, @@GLOBAL.gtid_mode\n");
    compensate(
        lacks, failed, "--wait=5", 1, "replicate from a node", "has stopped: Duplicate entry",
        LOOK PLUGIN
        "STOP REPLICA\nCHANGE REPLICATION SOURCE TO SOURCE_HOST='node1', SOURCE_PORT=3307\nSTART REPLICA\n" POSITION);
    struct ran r = cli_run("", "compensate", "/tmp/x", nullptr);
    EXPECT(r, 2, "", "is not HOST or HOST:PORT");
    r = cli_run("", "status", "--dry-run", nullptr);
    EXPECT(r, 2, "", "has no option --dry-run");
    /* --dry-run is wrong here; the next option, which is right, must not hide that */
    r = cli_run("", "source", "reset", "--dry-run", "--keep-old", "x", nullptr);
    EXPECT(r, 2, "", "has no option --dry-run");
}

/* The best server comes first: it lacks nothing, and has no transactions that the others lack. A
 * server that is ahead of the others is named. */
static void several_servers_are_ranked(void)
{
    static const char *const has[3] = {HAS U1 ":1-121\t1\tON", HAS U1 ":1-100\t1\tON",
                                       HAS U1 ":1-117\t1\tON"};
    struct fake_node cluster, server[3];
    char target[3][64], want[800];
    start_cluster(&cluster);
    for (size_t i = 0; i < 3; i++) {
        const struct fake_answer answers[] = {
            IDENTITY, {"SELECT", has[i]}, {"SHOW REPLICA STATUS", "Source_Host\tSource_Port"}};
        fake_node_start(&server[i], answers, 3, true, nullptr);
        snprintf(target[i], sizeof target[i], "127.0.0.1:%u", server[i].port);
    }
    setenv("HOLDFAST_DB_PASSWORD", "secret", 1);
    struct ran r = cli_run("", "-S", cluster.socket, "compensate", target[0], target[1], target[2],
                           "--db-user=ops", nullptr);
    unsetenv("HOLDFAST_DB_PASSWORD");
    snprintf(
        want, sizeof want,
        "%s         0         0  -\n%s        17         0  " U1
        ":101-117\n%s         0         4  -\n\n%s is missing nothing.\n"
        "%s has transactions that no other server has. Check them before it follows another server: holdfast check %s\n",
        target[2], target[1], target[0], target[2], target[0], target[0]);
    EXPECT(r, 0, want, "");
    fake_node_stop(&cluster);
    for (size_t i = 0; i < 3; i++) {
        fake_node_stop(&server[i]);
    }
}

/* An old source still has semi-sync on. As a replica it would wait forever for ACKs, and apply
 * nothing. So semi-sync must be switched off there. */
static void an_old_source_is_told_how_to_rejoin(void)
{
    static const struct fake_answer answers[] = {
        IDENTITY,
        {"SELECT", HAS U1 ":1-100\t1\tON"},
        {"SHOW REPLICA STATUS", "Source_Host\tSource_Port"},
        {"SHOW GLOBAL STATUS", "Variable_name\tValue\nRpl_semi_sync_source_wait_sessions\t0\n"
                               "Rpl_semi_sync_source_yes_tx\t0\nRpl_semi_sync_source_no_tx\t0\n"
                               "Rpl_semi_sync_source_clients\t0\nRpl_semi_sync_source_status\tON"},
        {"SHOW GLOBAL VARIABLES", "Variable_name\tValue\nrpl_semi_sync_source_enabled\tON"}};
    struct fake_node cluster, server;
    char target[64];
    start_cluster(&cluster);
    fake_node_start(&server, answers, 5, true, nullptr);
    snprintf(target, sizeof target, "127.0.0.1:%u", server.port);
    setenv("HOLDFAST_DB_PASSWORD", "secret", 1);
    struct ran r = cli_run("", "-S", cluster.socket, "check", target, "--db-user=ops",
                           "--via=node1:3307", nullptr);
    unsetenv("HOLDFAST_DB_PASSWORD");
    LOCAL_STR(advice) = mem_printf("holdfast replica rejoin %s --db-user ops --via node1:3307\n",
                                   target);
    EXPECT(r, 0, advice, "");
    fake_node_stop(&cluster);
    fake_node_stop(&server);
}

/* The password for the server comes from the first line of a file, else from the environment, else
 * the program asks for it. With --db-ssl-ca the connection is encrypted. */
/* One answer would tell that only an alarm names the host, the other that its key is pinned. */
static void a_lost_answer_lets_no_password_out(void)
{
    static const char *const lost[] = {"SHOW ALARMS", "SHOW LOCAL SERVERS"};
    for (size_t i = 0; i < 4; i++) {
        bool is_garbled = i >= 2;
        const struct fake_answer answers[] = {{lost[i % 2], is_garbled ? "ONLY Other\n1" : "CLOSE"},
                                              {"SHOW LOGIN POLICY", "Known\tUses_pins\nno\tyes"}};
        struct fake_node cluster, server;
        fake_node_start(&cluster, answers, 2, false, nullptr);
        fake_node_start(&server, &(struct fake_answer){"", "OK"}, 1, true, nullptr);
        LOCAL_STR(target) = mem_printf("127.0.0.1:%u", server.port);
        struct ran r = cli_run("secret\n", "-S", cluster.socket, "check", target, "--db-user=ops",
                               nullptr);
        EXPECT(r, is_garbled ? 1 : 3, "",
               is_garbled ? "cannot understand the node" : "the server closed the connection");
        cli_expect_log(&server, "");
        fake_node_stop(&server);
        fake_node_stop(&cluster);
    }
}

static void the_account_on_the_server_has_a_password(void)
{
    static const struct fake_answer answers[] = {
        IDENTITY,
        {FILTERS, "1"},
        {"SHOW GLOBAL VARIABLES", "Variable_name\tValue"},
        {"SELECT", HAS U1 ":1-117\t1\tON"},
        {"SHOW REPLICA STATUS", REPLICA "db1\t3306\trepl\t0\tNo\tYes\t"}};
    struct fake_node cluster, server;
    char target[64], ca[200], file[200], file_option[260], ca_option[260];
    snprintf(ca, sizeof ca, "%.100s/target-ca.pem", unit_tmpdir());
    snprintf(file, sizeof file, "%.100s/password", unit_tmpdir());
    FILE *f = fopen(file, "w");
    UNIT_REQUIRE(f && fputs("secret\nsecond line\n", f) >= 0 && fclose(f) == 0);
    start_cluster(&cluster);
    fake_node_start(&server, answers, 5, true, ca);
    snprintf(target, sizeof target, "127.0.0.1:%u", server.port);
    snprintf(file_option, sizeof file_option, "--db-password-file=%s", file);
    snprintf(ca_option, sizeof ca_option, "--db-ssl-ca=%s", ca);
    struct ran r = cli_run("secret\n", "-S", cluster.socket, "compensate", target, "--db-user=ops",
                           "--via=node1:3307", "--dry-run", nullptr);
    EXPECT(r, 0, "is missing nothing", "");
    r = cli_run("wrong\n", "-S", cluster.socket, "compensate", target, "--db-user=ops",
                "--via=node1:3307", "--dry-run", nullptr);
    EXPECT(r, 1, "", "login");
    setenv("HOLDFAST_DB_PASSWORD", "wrong", 1);
    r = cli_run("", "-S", cluster.socket, "compensate", target, "--db-user=ops", "--via=node1:3307",
                "--dry-run", file_option, nullptr);
    EXPECT(r, 0, "is missing nothing", "");
    r = cli_run("", "-S", cluster.socket, "compensate", target, "--db-user=ops", "--via=node1:3307",
                "--dry-run", nullptr);
    EXPECT(r, 1, "", "login");
    unsetenv("HOLDFAST_DB_PASSWORD");
    r = cli_run("", "-S", cluster.socket, "compensate", target, "--db-user=ops", "--via=node1:3307",
                "--dry-run", file_option, ca_option, nullptr);
    EXPECT(r, 0, "is missing nothing", "");
    r = cli_run("", "-S", cluster.socket, "compensate", target, "--db-user=ops", "--dry-run",
                "--db-password-file=/nowhere", nullptr);
    EXPECT(r, 2, "", "cannot read /nowhere");
    fake_node_stop(&cluster);
    fake_node_stop(&server);
    unlink(ca);
    unlink(file);
}

/* ---- commands that change much ---- */

static void a_history_is_put_away_under_a_name(void)
{
    START(node, {"RESET REPLICA", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "source", "reset", nullptr);
    EXPECT(r, 2, "", "--keep-old DIR");
    r = cli_run("", "-S", node.socket, "source", "reset", "--keep-old", "before", nullptr);
    EXPECT(r, 0, "The old binlog files were moved away.", "forgets all GTIDs");
    r = cli_run("", "-S", node.socket, "source", "reset", "--keep-old=it's", "--force", nullptr);
    EXPECT(r, 0, "The old binlog files were moved away.", "forgets all GTIDs");
    r = cli_run("", "-S", node.socket, "log", "list", "--keep-old=a", nullptr);
    EXPECT(r, 2, "", "has no option --keep-old");
    cli_expect_log(&node,
                   "RESET REPLICA KEEP OLD 'before'\nRESET REPLICA KEEP OLD 'it''s' FORCE\n");
    fake_node_stop(&node);
}

static void a_purge_names_a_file_and_its_era(void)
{
    START(node, {"PURGE BINARY LOGS", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "log", "purge", "--to", "mysql-bin.000007",
                           nullptr);
    EXPECT(r, 0, "The purge is done", "");
    r = cli_run("", "-S", node.socket, "log", "purge", "--to", "12/mysql-bin.000007", "--force",
                nullptr);
    EXPECT(r, 0, "The purge is done", "must be rebuilt");
    r = cli_run("", "-S", node.socket, "log", "purge", "--to", "x/mysql-bin.000007", nullptr);
    EXPECT(r, 0, "The purge is done", "");
    cli_expect_log(&node, "PURGE BINARY LOGS TO 'mysql-bin.000007'\n"
                          "PURGE BINARY LOGS ERA 12 TO 'mysql-bin.000007' FORCE\n"
                          "PURGE BINARY LOGS TO 'x/mysql-bin.000007'\n");
    fake_node_stop(&node);
}

static void member_remove_names_its_replicas(void)
{
    START(node,
          {"SHOW CLUSTER REPLICAS",
           "Node#\tServer_id#\tAddress\tAccount\tState\n3\t21\t10.0.0.9:4711\trepl\tconnected\n"
           "3\t22\t10.0.0.8:4711\trepl\tgone\n2\t23\t10.0.0.7:4711\trepl\tconnected"},
          {"ALTER CLUSTER REMOVE", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "member", "remove", "3", "--no-wait", nullptr);
    UNIT_TRUE(!strstr(buf_cstr(&r.err), "server 22") && !strstr(buf_cstr(&r.err), "server 23"));
    EXPECT(r, 0, "The cluster continues automatically.",
           "server 21 at 10.0.0.9:4711 (account repl) reads from node 3; point it at another node");
    fake_node_stop(&node);
}

static void member_lead_asks_again_if_a_third_node_wins(void)
{
    START(node, {"ALTER CLUSTER", "ERR 50006 node 1 leads now"});
    struct ran r = cli_run("", "-S", node.socket, "member", "lead", "2", nullptr);
    EXPECT(r, 1, "", "node 1 leads now");
    cli_expect_log(&node, "SHOW STATUS LIKE 'Holdfast_leader_id'\n"
                          "ALTER CLUSTER LEADER 2\nALTER CLUSTER LEADER 2\n");
    fake_node_stop(&node);
}

/* The command starts the program holdfastd from its own directory, which does the work and reports
 * errors. */
static void recover_runs_the_daemon(void)
{
    struct ran r = cli_run("", "recover", nullptr);
    EXPECT(r, 2, "", "--data-dir DIR and --force-new-cluster are both needed");
    r = cli_run("", "recover", "--data-dir=/nowhere/at/all", nullptr);
    EXPECT(r, 2, "", "--data-dir DIR and --force-new-cluster are both needed");
    r = cli_run("", "recover", "--data-dir", "/nowhere/at/all", "--force-new-cluster", "--yes",
                nullptr);
    EXPECT(r, 2, "", "holdfastd: /nowhere/at/all is not a data directory of a node");
    r = cli_run("", "status", "--force-new-cluster", nullptr);
    EXPECT(r, 2, "", "status has no option --force-new-cluster");
}

static void some_commands_need_no_account(void)
{
    struct ran r = cli_run("", "-h", "node1", "debug", "/nowhere", nullptr);
    UNIT_TRUE(cli_has(&r.err, "/nowhere"));
    cli_ran_free(&r);
    r = cli_run("", "-h", "node1", "archive", "list", "file:///nowhere", nullptr);
    UNIT_TRUE(cli_has(&r.err, "/nowhere"));
    cli_ran_free(&r);
}

/* As in `holdfast log find | holdfast undo -`. */
static void piped_gtids_are_no_password(void)
{
    START(node, {"SHOW", "ERR 1105 the password was read"});
    LOCAL_BUF(seen, 65536);
    int fd;
    struct ran r = cli_run("0-1-5\n", "-S", node.socket, "undo", "-", "--db-user=ops", nullptr);
    EXPECT(r, 2, "", "no terminal. Give --db-password-file, or set HOLDFAST_DB_PASSWORD");
    r = cli_run("0-1-5\n0-1-6\n", "-S", node.socket, "-p", "log", "show", "-", nullptr);
    EXPECT(r, 2, "", "set HOLDFAST_PASSWORD");
    int pid = forkpty(&fd, nullptr, nullptr, nullptr);
    if (pid == 0) {
        execl("/bin/sh", "sh", "-c", "echo 0-1-5 | \"$0\" -S \"$1\" undo - --db-user ops",
              cli_program(), node.socket, (char *)nullptr);
        _exit(127);
    }
    UNIT_TRUE(terminal_shows(fd, &seen, "Password for ops on the database server: "));
    UNIT_TRUE(write(fd, "hush\n", 5) == 5);
    UNIT_TRUE(terminal_shows(fd, &seen, "the password was read"));
    close(fd);
    waitpid(pid, nullptr, 0);
    fake_node_stop(&node);
}

static void a_purge_refuses_the_future(void)
{
    START(node, {"PURGE", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "log", "purge", "--before=2099-01-01", nullptr);
    EXPECT(r, 2, "", "is in the future");
    cli_expect_log(&node, "");
    fake_node_stop(&node);
}

static void what_would_have_no_effect_is_refused(void)
{
    START(node, {"SHOW STATUS", "Variable_name\tValue\nHoldfast_source\t"});
    struct ran r = cli_run("", "-S", node.socket, "source", "release", "--dry-run", nullptr);
    EXPECT(r, 1, "", "no source is set");
    r = cli_run("", "-S", node.socket, "check", "--source", "--db-user=ops", nullptr);
    EXPECT(r, 2, "", "only needed with HOST");
    r = cli_run("", "-S", node.socket, "undo", "0-1-5", "--batch=10", nullptr);
    EXPECT(r, 2, "", "--batch needs --apply");
    fake_node_stop(&node);
}

static void a_setting_can_be_emptied(void)
{
    START(node, {"SET GLOBAL holdfast_administrators = ''", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "setting", "set", "administrators=", nullptr);
    EXPECT(r, 0, "is changed", "");
    fake_node_stop(&node);
}

static void certificates_are_printed_after_a_failure(void)
{
    START(node, {"SHOW CLUSTER CERTIFICATES", "Node#\tCertificate\tNote\n2\t\tit is down"});
    struct ran r = cli_run("", "-S", node.socket, "--format=json", "member", "certificates",
                           nullptr);
    UNIT_TRUE(cli_has(&r.out, "\"ok\": false"));
    EXPECT(r, 1, "\"pem\": ", "node 2 is missing");
    fake_node_stop(&node);
}

/* Runs the command on a terminal, and types the answer to its question. NULL: it must not ask. */
static int answer_on_terminal(const struct fake_node *node, const char *command, const char *answer)
{
    LOCAL_BUF(seen, 65536);
    int fd, status = 0;
    int pid = forkpty(&fd, nullptr, nullptr, nullptr);
    if (pid == 0) {
        execl("/bin/sh", "sh", "-c", "exec \"$0\" -S \"$1\" $2", cli_program(), node->socket,
              command, (char *)nullptr);
        _exit(127);
    }
    UNIT_TRUE(!answer || terminal_shows(fd, &seen, "[y/N] "));
    (void)dprintf(fd, "%s\n", answer ? answer : "");
    terminal_ends(fd, &seen);
    waitpid(pid, &status, 0);
    close(fd);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void what_cannot_be_undone_is_asked_on_a_terminal(void)
{
    START(node, {"RESET", "OK"}, {"PURGE", "OK"}, {"ALTER ARCHIVE FORGET", "OK"},
          {"SHOW BACKUPS", "Id\tState\nsunday\texternal"});
    UNIT_INT(answer_on_terminal(&node, "source reset --keep-old old", "n"), 1);
    UNIT_INT(answer_on_terminal(&node, "log purge --to b.2 --force", "n"), 1);
    UNIT_INT(answer_on_terminal(&node, "backup delete sunday", ""), 1);
    cli_expect_log(&node, "SHOW BACKUPS\n");
    UNIT_INT(answer_on_terminal(&node, "backup delete sunday", "y"), 0);
    UNIT_INT(answer_on_terminal(&node, "source reset --keep-old old --yes", nullptr), 0);
    UNIT_INT(answer_on_terminal(&node, "log purge --to b.2", nullptr), 0);
    fake_node_stop(&node);
}

UNIT_MAIN("cli_more", UNIT_TEST(lost_connections_are_3), UNIT_TEST(network_login),
          UNIT_TEST(a_cluster_of_this_machine_is_chosen), UNIT_TEST(ps_shows_no_secret),
          UNIT_TEST(terminal_asks_twice_without_echo), UNIT_TEST(interrupt_gives_echo_back),
          UNIT_TEST(early_reader_is_no_failure),
          UNIT_TEST(a_followed_source_is_stopped_by_a_command),
          UNIT_TEST(release_names_the_replicas_that_get_nothing),
          UNIT_TEST(what_the_node_does_not_report_is_an_error),
          UNIT_TEST(numbers_decide_and_not_words), UNIT_TEST(what_a_server_lacks_is_brought),
          UNIT_TEST(several_servers_are_ranked), UNIT_TEST(an_old_source_is_told_how_to_rejoin),
          UNIT_TEST(a_lost_answer_lets_no_password_out),
          UNIT_TEST(the_account_on_the_server_has_a_password),
          UNIT_TEST(a_history_is_put_away_under_a_name),
          UNIT_TEST(a_purge_names_a_file_and_its_era), UNIT_TEST(member_remove_names_its_replicas),
          UNIT_TEST(member_lead_asks_again_if_a_third_node_wins),
          UNIT_TEST(recover_runs_the_daemon), UNIT_TEST(some_commands_need_no_account),
          UNIT_TEST(piped_gtids_are_no_password), UNIT_TEST(a_purge_refuses_the_future),
          UNIT_TEST(what_would_have_no_effect_is_refused), UNIT_TEST(a_setting_can_be_emptied),
          UNIT_TEST(certificates_are_printed_after_a_failure),
          UNIT_TEST(what_cannot_be_undone_is_asked_on_a_terminal))
