/* copy_dump.c: copies a server as SQL statements, which its own client loads. They go through this
 * process, and are never on a disk.
 *
 * Happy path:
 * - Our connection begins a snapshot, whose GTIDs have to be known. A MariaDB source tells them.
 *   A MySQL source does so in a pause between its commits. Without such a pause it is locked for
 *   that moment, and so is a replica. The lock ends with this process.
 * - The server's dump program prints the accounts and the definitions, into memory. No snapshot
 *   covers them, so a replica stays locked until then. If it has tables that are not InnoDB, it
 *   stays locked until all rows are read.
 * - The client loads the accounts and the definitions, then the rows of the snapshot (copy_rows.c),
 *   and the triggers last, so that they do not fire. Nothing goes into the recipient's binlog.
 *
 * Failure modes:
 * - One of the programs fails, a signal arrives, or a server is lost: the programs are ended.
 * - DDL on the source waits for the snapshot, and clients queue up behind it: the dump is ended.
 * - DDL on the source comes between the snapshot and the definitions: the copy has it too early,
 *   and fails at its replication or at the proof.
 * - A failover needs the donor: it ends our connection (dump_end_all), and so the locks and the
 *   dump. */
#include "tools/ops/copy.h"

#include "protocol/base/mem.h"
#include "tools/client/parent.h"
#include "tools/client/progress.h"
#include "tools/ops/exact.h"
#include "tools/ops/privileges.h"
#include "tools/ops/read_only.h"
#include "tools/ops/unprinted.h"
#include "tools/ops/zoned.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

enum {
    POLL_MS = 200,
    CHUNK_SIZE = 1 << 16,
    DEFINITIONS_MAX = 1 << 30, /* bytes */
    SOURCE_IDLE_S = 2,         /* a locked donor ends our connection if it is idle for so long */
    REPLICA_IDLE_S = 120,
    LONG_STATEMENT_WAIT_S = 10, /* for long statements on the donor to end */
    DROP_S = 3600,              /* timeout of DROP DATABASE */
    OPTIONS_FD = 3              /* where a program finds its options */
};

/* The dump's connection to the donor holds a lock with this name and its own id. */
#define DUMP_LOCK "holdfast_dump_"

/* These tables of the schema mysql describe one server, or are dumped as CREATE statements. */
static const char *const LEFT_OUT[] = {"plugin",
                                       "component",
                                       "proc",
                                       "event",
                                       "gtid_slave_pos",
                                       "gtid_executed",
                                       "slave_master_info",
                                       "slave_relay_log_info",
                                       "slave_worker_info",
                                       "replication_asynchronous_connection_failover",
                                       "replication_asynchronous_connection_failover_managed",
                                       "innodb_table_stats",
                                       "innodb_index_stats"};

struct program {
    struct buf words; /* each with a NUL */
    pid_t pid;        /* 0: it does not run */
    int pipe;         /* our end: its output, or its input; -1: closed */
};

struct dumping {
    struct copy *c;
    struct program load;
    uint64_t bytes, total;
    double watched_at;
};

/* ---- the programs ---- */

static char *dump_search_path(const char *name)
{
    const char *path = getenv("PATH");
    LOCAL_STR(list) = mem_str(path ? path : "/usr/bin");
    for (char *rest = list, *dir; (dir = strsep(&rest, ":"));) {
        LOCAL_STR(file) = mem_printf("%s/%s", dir, name);
        if (dir[0] && !access(file, X_OK)) {
            return mem_str(file);
        }
    }
    return NULL;
}

/* Returns the path of the dump program or the client; NULL after a failure. */
static char *dump_find_program(struct copy *c, bool client)
{
    bool mariadb = c->donor->flavour == FLAVOUR_MARIADB;
    const char *newer = client ? "mariadb" : "mariadb-dump",
               *older = client ? "mysql" : "mysqldump";
    char *path = mariadb ? dump_search_path(newer) : NULL;
    path = path ? path : dump_search_path(older);
    if (!path) {
        run_fail(
            c->r, "%s is not in the PATH. Install the client programs of %s %s on this machine",
            mariadb ? newer : older, flavour_name(c->donor->flavour), conn_version(c->donor->conn));
    }
    return path;
}

/* MySQL's FLUSH TABLES waits for each running statement, and the other clients of its tables then
 * wait for that statement too. Cancelling the FLUSH does not release them. */
static bool dump_await_no_long_statement(struct run *r, struct server *d)
{
    struct waiting w = run_begin_wait(r, LONG_STATEMENT_WAIT_S);
    LOCAL_BUF(statements, RUN_TEXT_MAX);
    while (d->flavour == FLAVOUR_MYSQL && server_put_long_statements(r, d, 1, &statements)) {
        run_wait(r, &w, "%s cannot be locked without holding up its clients: %s", d->name,
                 buf_cstr(&statements));
        buf_reset(&statements);
    }
    return run_ok(r);
}

/* Fails if the dump program would leave out a table, or change its definition. */
static void dump_check_definitions(struct run *r, struct server *d)
{
    LOCAL_RESULT(columns);
    const char *table = server_value(
        r, d, "SELECT TABLE_NAME FROM information_schema.TABLES WHERE " IS_USER_TABLE_IN_SYS);
    if (table[0]) {
        run_fail(
            r,
            "a dump leaves out the schema sys, and so the table sys.%s of %s. Move that table to another database",
            table, d->name);
    }
    if (d->version < 80000 &&
        server_value(
            r, d,
            "SELECT 1 FROM information_schema.SCHEMATA WHERE LOWER(SCHEMA_NAME) = 'sys' AND SCHEMA_NAME" IS_USER_SCHEMA)
            [0]) {
        run_fail(
            r,
            "%s has a database whose name is sys with a capital letter, and mysqldump 5.7 confuses the two. Build the replica with XtraBackup",
            d->name);
    }
    unprinted_list(r, d, &columns);
    for (size_t i = 0; i < columns.nrows && run_ok(r); i++) {
        LOCAL_BUF(values, RUN_TEXT_MAX);
        const char *what = rows_cell(&columns, i, "what"),
                   *printed = rows_cell(&columns, i, "printed");
        bool is_known = unprinted_read(r, d, &columns, i, &values);
        if (is_known && unprinted_is_lost(d, &columns, i, &values)) {
            run_fail(
                r, "no dump can copy %s exactly: the server prints %s. Build the replica with %s",
                what, printed, d->flavour == FLAVOUR_MARIADB ? "mariadb-backup" : "XtraBackup");
        } else if (!is_known && run_ok(r)) {
            report_warn("the copy gets %s as the server prints it, which may not be exact: %s",
                        what, printed);
        }
    }
}

/* The load runs in UTC, because a local time is ambiguous when the clocks go back. Nobody knows in
 * which zone each row was written, so the default zones of the donor and the source have to do. */
static void dump_check_time_zone(struct copy *c)
{
    struct run *r = c->r;
    LOCAL_BUF(names, RUN_TEXT_MAX);
    LOCAL_SERVER(source);
    zoned_put_names(r, c->donor, true, &names);
    if (!names.len || !server_open(r, &source, run_status(r, STATUS_source))) {
        return;
    }
    if (!zoned_is_utc(r, &source) || !zoned_is_utc(r, c->donor)) {
        run_fail(
            r,
            "no dump can copy %s exactly: it depends on the time zone, which is not UTC on the source or the donor. Build the replica with %s",
            buf_cstr(&names), source.flavour == FLAVOUR_MARIADB ? "mariadb-backup" : "XtraBackup");
    }
}

bool dump_check(struct copy *c)
{
    static const char *const for_the_load[] = {"CREATE",        "DROP",        "ALTER",
                                               "INSERT",        "CREATE VIEW", "CREATE ROUTINE",
                                               "ALTER ROUTINE", "REFERENCES",  NULL};
    privileges_need(c->r, c->recipient, for_the_load);
    run_explain(c->r, "To load a dump it needs all privileges there.");
    if (run_ok(c->r) && !privileges_need(c->r, c->donor, for_the_load)) {
        run_explain(
            c->r,
            "The copy gets the donor's accounts, so an interrupted copy could not be repeated. Grant all privileges to that account on the source.");
    }
    LOCAL_STR(dump) = dump_find_program(c, false);
    LOCAL_STR(client) = dump_find_program(c, true);
    privileges_need_to_see(c->r, c->donor, true);
    dump_check_definitions(c->r, c->donor);
    dump_check_time_zone(c);
    dump_check_history(c);
    return c->r->options.dry_run ? run_ok(c->r) : dump_await_no_long_statement(c->r, c->donor);
}

static void dump_put_option(struct buf *file, const char *name, const char *value)
{
    if (value) {
        buf_printf(file, "%s=\"", name);
        for (; *value; value++) {
            buf_printf(file, "%s%c", strchr("\\\"", *value) ? "\\" : "", *value);
        }
        buf_str(file, "\"\n");
    }
}

/* Returns a file in memory with the login. Others could read a command line or the environment. */
static int dump_make_option_file(struct run *r, const struct server *s)
{
    LOCAL_SECRET(file, RUN_TEXT_MAX);
    enum tls_mode tls = tls_choice_mode(&r->options.tls);
    buf_printf(&file, "[client]\nprotocol=tcp\nport=%u\n", (unsigned)s->addr.port);
    dump_put_option(&file, "host", s->addr.host);
    dump_put_option(&file, "user", r->options.user ? r->options.user : "root");
    dump_put_option(&file, "password", r->password);
    dump_put_option(&file, "ssl-ca", r->options.tls.ca);
    dump_put_option(&file, "ssl-cert", r->options.cert);
    dump_put_option(&file, "ssl-key", r->options.key);
    if (s->flavour == FLAVOUR_MYSQL) {
        dump_put_option(&file, "ssl-mode", tls_mode_name(tls));
    } else {
        buf_printf(&file, "ssl-verify-server-cert=%d\nssl=%d\n", tls >= TLS_VERIFY_CA,
                   tls != TLS_DISABLED);
    }
    buf_str(&file, "default-character-set=utf8mb4\nmax-allowed-packet=1G\n");
    int fd = memfd_create("options", MFD_CLOEXEC);
    if (fd < 0 || fchmod(fd, 0600) || write(fd, file.data, file.len) != (ssize_t)file.len) {
        run_fail(r, "cannot make an option file: %s", strerror(errno));
    }
    return fd;
}

static void dump_begin_words(struct copy *c, struct program *p, bool client)
{
    LOCAL_STR(path) = dump_find_program(c, client);
    buf_str_nul(&p->words, path ? path : "");
    buf_printf(&p->words, "--defaults-file=/proc/self/fd/%d%c", OPTIONS_FD, 0);
}

enum dump_part { PART_ACCOUNTS, PART_DEFINITIONS, PART_TRIGGERS };

/* Returns false if this part has nothing to dump. */
static bool dump_put_words(struct copy *c, struct program *p, enum dump_part part)
{
    static const char *const options[][5] = {
        [PART_ACCOUNTS] = {"--hex-blob", "--routines", "--events"},
        [PART_DEFINITIONS] = {"--no-data", "--skip-triggers", "--routines", "--events"},
        [PART_TRIGGERS] = {"--no-data", "--triggers", "--no-create-info", "--no-create-db"}};
    struct buf *words = &p->words;
    dump_begin_words(c, p, false);
    buf_str_nul(words, "--single-transaction");
    for (const char *const *option = options[part]; *option; option++) {
        buf_str_nul(words, *option);
    }
    if (c->donor->flavour == FLAVOUR_MYSQL) {
        buf_str_nul(words, "--set-gtid-purged=OFF");
    }
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof *LEFT_OUT; i++) {
        buf_printf(words, "--ignore-table=mysql.%s%c", LEFT_OUT[i], 0);
    }
    buf_str_nul(words, "--databases");
    buf_str_nul(words, "--");
    if (part == PART_ACCOUNTS) {
        buf_str_nul(words, "mysql");
        return true;
    }
    copy_ask_databases(c->r, c->donor);
    for (size_t i = 0; i < c->r->rows.nrows; i++) {
        buf_str_nul(words, rows_cell(&c->r->rows, i, "Name"));
    }
    return c->r->rows.nrows;
}

/* `standard`: the program's end of the pipe, STDIN_FILENO or STDOUT_FILENO. */
static void dump_start(struct run *r, struct program *p, const struct server *s, int standard)
{
    int options = dump_make_option_file(r, s), ends[2] = {-1, -1};
    pid_t parent = getpid();
    if (run_ok(r) && (p->words.err || pipe2(ends, O_CLOEXEC) || (p->pid = fork()) < 0)) {
        run_fail(r, "cannot start %s: %s", (char *)p->words.data, strerror(errno));
    }
    if (run_ok(r) && !p->pid) {
        char **argv = mem_array(p->words.len + 1, sizeof *argv);
        for (size_t at = 0, n = 0; at < p->words.len; at += strlen(argv[n++]) + 1) {
            argv[n] = (char *)p->words.data + at;
        }
        end_with_parent(parent, SIGKILL);
        dup2(STDERR_FILENO, STDOUT_FILENO);
        dup2(ends[standard], standard);
        dup2(options, OPTIONS_FD);
        fcntl(OPTIONS_FD, F_SETFD, 0);
        unsetenv("HOLDFAST_PASSWORD");
        unsetenv("HOLDFAST_TARGET_PASSWORD");
        setenv("MYSQL_TEST_LOGIN_FILE", "/dev/null",
               1); /* ~/.mylogin.cnf would override our login */
        execv(argv[0], argv);
        _exit(report_error("cannot run %s: %s", argv[0], strerror(errno)));
    }
    p->pipe = ends[!standard];
    fcntl(p->pipe, F_SETFL, O_NONBLOCK);
    close(ends[standard]);
    close(options);
}

/* ---- the stream ---- */

bool dump_watch(struct dumping *g)
{
    struct copy *c = g->c;
    struct run *r = c->r;
    if (clock_seconds() >= g->watched_at + POLL_MS / 1e3) {
        copy_show_progress(g->bytes, g->total);
        server_ask(r, c->recipient, "DO 1");
        if (c->from_source && c->locked_table && run_ok(r)) {
            server_check_clients_go_on(r, c->donor, c->locked_table, "the dump");
        } else {
            server_ask(r, c->donor, "DO 1");
        }
        g->watched_at = clock_seconds();
    }
    return run_check_interrupt(r);
}

bool dump_send(struct dumping *g, const struct buf *statements)
{
    struct run *r = g->c->r;
    if (statements->err) {
        run_fail(r, "the dump of %s has a part that is too large", g->c->donor->name);
    }
    for (size_t sent = 0; sent < statements->len && dump_watch(g);) {
        (void)poll(&(struct pollfd){.fd = g->load.pipe, .events = POLLOUT}, 1, POLL_MS);
        ssize_t n = write(g->load.pipe, statements->data + sent, statements->len - sent);
        if (n < 0 && errno != EAGAIN) {
            run_fail(r, "the load into %s has failed", g->c->recipient->name);
        }
        sent += n > 0 ? (size_t)n : 0;
        g->bytes += n > 0 ? (size_t)n : 0;
    }
    return run_ok(r);
}

/* Waits for the program. After a failure of the run it is killed. */
static void dump_end_program(struct dumping *g, struct program *p)
{
    struct run *r = g->c->r;
    int status = 0;
    if (p->pid > 0 &&
        !run_ok(r)) { /* at the end of its input, the client would run half a statement */
        kill(p->pid, SIGKILL);
    }
    close(p->pipe);
    while (p->pid > 0 && !waitpid(p->pid, &status, WNOHANG)) {
        clock_nap();
        if (!dump_watch(g)) {
            kill(p->pid, SIGKILL);
        }
    }
    if (status) {
        run_fail(r, "%s has failed", (char *)p->words.data);
    }
    buf_free(&p->words);
}

/* Runs the dump program, and appends what it prints. */
static void dump_read_part(struct dumping *g, enum dump_part part, struct buf *statements)
{
    struct program p = {.words.max = RUN_TEXT_MAX, .pipe = -1};
    if (dump_put_words(g->c, &p, part)) {
        dump_start(g->c->r, &p, g->c->donor, STDOUT_FILENO);
    }
    for (bool more = p.pid > 0; more && dump_watch(g);) {
        char chunk[CHUNK_SIZE];
        (void)poll(&(struct pollfd){.fd = p.pipe, .events = POLLIN}, 1, POLL_MS);
        ssize_t n = read(p.pipe, chunk, sizeof chunk);
        buf_bytes(statements, chunk, n > 0 ? (size_t)n : 0);
        more = n > 0 || (n < 0 && errno == EAGAIN);
    }
    dump_end_program(g, &p);
}

static void dump_start_load(struct dumping *g)
{
    dump_begin_words(g->c, &g->load, true);
    buf_str_nul(&g->load.words, "--binary-mode");
    buf_str_nul(&g->load.words, "--comments");
    buf_str_nul(&g->load.words, "--init-command=SET SESSION sql_log_bin = 0");
    dump_start(g->c->r, &g->load, g->c->recipient, STDIN_FILENO);
}

/* ---- the servers ---- */

static void dump_drop_databases(struct run *r, struct server *s)
{
    LOCAL_BUF(all, RUN_TEXT_MAX);
    copy_ask_databases(r, s);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        sql_name(&all, "DROP DATABASE ", rows_cell(&r->rows, i, "Name"));
        buf_u8(&all, 0);
    }
    server_ask(r, s, "SET SESSION foreign_key_checks = 0");
    server_limit_lock_waits(r, s, r->node->timeout);
    s->extra_time = DROP_S;
    for (size_t at = 0; !all.err && at < all.len; at += strlen((char *)all.data + at) + 1) {
        server_change(r, s, "%s", (char *)all.data + at);
    }
}

static void dump_lock_donor(struct copy *c)
{
    if (!c->from_source) {
        server_claim(c->r, c->donor, false);
    }
    if (!c->r->options.dry_run && !dump_await_no_long_statement(c->r, c->donor)) {
        return;
    }
    /* If this program hangs, the server ends the connection, and so the lock. */
    server_ask(c->r, c->donor, "SET SESSION wait_timeout = %d",
               c->from_source ? SOURCE_IDLE_S : REPLICA_IDLE_S);
    c->donor->locked = server_lock_quickly(c->r, c->donor, "FLUSH TABLES WITH READ LOCK");
    if (c->donor->flavour == FLAVOUR_MYSQL) {
        run_explain(
            c->r,
            "If clients there are in \"Waiting for table flush\", KILL QUERY of the oldest statement releases them.");
    }
}

static void dump_unlock_donor(struct copy *c)
{
    if (c->donor->locked && !c->r->options.dry_run) {
        read_only_unlock(c->r, c->donor);
        server_ask(c->r, c->donor, "SET SESSION wait_timeout = %d", SERVER_IDLE_S);
        server_release(c->r, c->donor);
    }
}

/* Returns the GTIDs of the snapshot. A replica is still locked then. */
static struct gtid_set *dump_begin_snapshot(struct copy *c, struct server *reader)
{
    struct run *r = c->r;
    struct server *d = c->donor;
    dump_open_reader(c, reader);
    server_ask(r, d, "DO GET_LOCK(CONCAT('" DUMP_LOCK "', CONNECTION_ID()), 0)");
    if (c->from_source && d->flavour == FLAVOUR_MARIADB) {
        /* A MariaDB source may have applied a domain as a replica, and never have logged it. */
        struct gtid_set *gtids = exact_begin_unlocked_snapshot(r, reader);
        struct gtid applied, logged;
        for (size_t at = 0; d->applied && gtid_set_next(d->applied, &at, &applied, NULL);) {
            if (!gtid_set_newest(gtids, applied.domain, &logged) &&
                gtid_set_contains(r->held, &applied)) {
                (void)gtid_set_add(gtids, &applied);
            }
        }
        return gtids;
    }
    if (c->from_source && run_ok(r) && !r->options.dry_run) {
        struct attempt attempt = run_attempt(r);
        struct gtid_set *gtids = exact_begin_unlocked_snapshot(r, reader);
        if (run_ok(r)) {
            return gtids;
        }
        gtid_set_free(gtids);
        run_recover(r, attempt, NULL); /* its commits never pause */
    }
    dump_lock_donor(c);
    server_ask(r, reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    server_look(r, d);
    if (c->from_source) {
        dump_unlock_donor(c);
    }
    return run_ok(r) ? gtid_set_copy(d->applied ? d->applied : d->has) : NULL;
}

static void dump_and_load(struct copy *c, struct server *reader, uint64_t size)
{
    struct run *r = c->r;
    struct dumping g = {.c = c, .load = {.words.max = RUN_TEXT_MAX, .pipe = -1}, .total = size};
    LOCAL_BUF(definitions, DEFINITIONS_MAX);
    LOCAL_BUF(triggers, DEFINITIONS_MAX);
    LOCAL_RESULT(tables);
    dump_read_part(&g, PART_ACCOUNTS, &definitions);
    dump_read_part(&g, PART_DEFINITIONS, &definitions);
    dump_list_tables(r, reader, &tables);
    dump_read_part(&g, PART_TRIGGERS, &triggers);
    if (!c->has_unsafe_tables) {
        dump_unlock_donor(c);
    }
    dump_start_load(&g);
    dump_send(&g, &definitions);
    dump_rows(c, &g, reader, &tables);
    server_close(reader);
    dump_unlock_donor(c);
    dump_send(&g, &triggers);
    dump_end_program(&g, &g.load);
    progress_clear();
}

bool dump_copy(struct copy *c)
{
    struct run *r = c->r;
    struct server *s = c->recipient;
    LOCAL_SERVER(reader);
    LOCAL_STR(dump) = dump_find_program(c, false);
    LOCAL_STR(client) = dump_find_program(c, true);
    uint64_t size = copy_ask_size(r, c->donor);
    dump_drop_databases(r, s);
    if (copy_forget_gtids(r, s)) {
        run_say(r, "  the definitions from %s, and the rows of one snapshot, go to %s", dump,
                client);
    }
    LOCAL_GTIDS(gtids) = dump_begin_snapshot(c, &reader);
    if (run_ok(r) && !r->options.dry_run) {
        dump_and_load(c, &reader, size);
    }
    if (!run_ok(r) &&
        c->donor->locked) { /* that ends the lock, whatever state the connection is in */
        server_close(c->donor);
    }
    if (r->options.dry_run || !server_look(r, s) || !run_read_status_and_gtids(r)) {
        return run_ok(r);
    }
    server_change(r, s, "FLUSH LOCAL PRIVILEGES");
    return copy_set_gtids(r, s, gtids);
}

bool dump_end_all(struct run *r, struct server *donor)
{
    LOCAL_RESULT(dumps);
    if (!run_ok(r)) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    server_query(
        r, donor,
        "SELECT ID FROM information_schema.PROCESSLIST WHERE IS_USED_LOCK(CONCAT('" DUMP_LOCK
        "', ID)) = ID",
        &dumps);
    for (size_t i = 0; i < dumps.nrows; i++) {
        run_say(r, "End the dump of holdfast replica add, which may hold up %s:", donor->name);
        server_change(r, donor, "KILL %s", rows_cell(&dumps, i, "ID"));
    }
    run_recover(r, attempt, "a dump may go on");
    return true;
}
