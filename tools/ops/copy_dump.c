/* copy_dump.c: copies a server with its own dump program and its client. The dump goes through this
 * process, and is never on a disk.
 *
 * Happy path: the dump reads one snapshot, and the GTIDs of that moment have to be known.
 * - A MariaDB source tells them without a lock, and its dump sets them.
 * - Any other donor is locked by our own connection until the snapshot is open. The dump's options
 *   for that would write a transaction on a MySQL donor, or stop its replication. Our lock ends
 * with this process.
 * - A replica with tables that are not InnoDB stays locked until the dump has ended.
 * The load is not written to the recipient's binlog.
 *
 * Failure modes:
 * - One of the programs fails, a signal arrives, or a server is lost: both programs are ended.
 * - DDL on the source waits for the dump, and clients would queue up behind it: the dump is ended.
 * - A source change needs the donor: it ends our connection, and so the lock and the dump. */
#include "tools/ops/copy.h"

#include "protocol/base/mem.h"
#include "tools/client/parent.h"
#include "tools/client/progress.h"
#include "tools/ops/inspect.h"
#include "tools/ops/read_only.h"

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
    SOURCE_LOCK_MS = 700, /* the source is locked for at most this time */
    REPLICA_LOCK_MS = 60000,
    DROP_S = 3600, /* timeout of DROP DATABASE */
    OPTIONS_FD = 3 /* where a program finds its options */
};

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
    struct program dump, load;
    char chunk[CHUNK_SIZE];
    size_t n, sent; /* bytes in `chunk`, and how many of them the client has got */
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

bool dump_check(struct copy *c)
{
    static const char *const for_the_load[] = {"CREATE",        "DROP",        "ALTER",
                                               "INSERT",        "CREATE VIEW", "CREATE ROUTINE",
                                               "ALTER ROUTINE", "REFERENCES",  NULL};
    inspect_need_privileges(c->r, c->recipient, for_the_load);
    run_explain(c->r, "To load a dump it needs all privileges there.");
    LOCAL_STR(dump) = dump_find_program(c, false);
    LOCAL_STR(client) = dump_find_program(c, true);
    return run_ok(c->r);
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

static void dump_put_words(struct dumping *g, bool sets_position)
{
    struct copy *c = g->c;
    struct buf *words = &g->dump.words;
    static const char *const always[] = {"--single-transaction", "--routines", "--events",
                                         "--triggers", "--hex-blob"};
    dump_begin_words(c, &g->dump, false);
    for (size_t i = 0; i < sizeof always / sizeof *always; i++) {
        buf_str_nul(words, always[i]);
    }
    if (sets_position) {
        buf_str_nul(words, "--master-data=1");
        buf_str_nul(words, "--gtid");
    } else if (c->donor->flavour == FLAVOUR_MYSQL) {
        buf_str_nul(words, "--set-gtid-purged=OFF");
    }
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof *LEFT_OUT; i++) {
        buf_printf(words, "--ignore-table=mysql.%s%c", LEFT_OUT[i], 0);
    }
    /* The accounts come first: they may not be in the snapshot, so they are read close to it. */
    buf_str_nul(words, "--databases");
    buf_str_nul(words, "--");
    buf_str_nul(words, "mysql");
    copy_ask_databases(c->r, c->donor);
    for (size_t i = 0; i < c->r->rows.nrows; i++) {
        buf_str_nul(words, rows_cell(&c->r->rows, i, "Name"));
    }
    dump_begin_words(c, &g->load, true);
    buf_str_nul(&g->load.words, "--binary-mode");
    buf_str_nul(&g->load.words, "--comments");
    buf_str_nul(&g->load.words, "--init-command=SET SESSION sql_log_bin = 0");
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

static void dump_watch_servers(struct dumping *g)
{
    struct copy *c = g->c;
    struct run *r = c->r;
    if (clock_seconds() < g->watched_at + POLL_MS / 1e3) {
        return;
    }
    g->watched_at = clock_seconds();
    copy_show_progress(r, g->bytes, g->total);
    server_ask(r, c->recipient, "DO 1");
    const char *waiting = server_value(
        r, c->donor,
        "SELECT LEFT(INFO, 80) FROM information_schema.PROCESSLIST WHERE TIME >= 1 AND STATE LIKE 'Waiting for table%%' "
        "AND UPPER(INFO) REGEXP '^[[:space:]]*(/[*].*[*]/)?[[:space:]]*(ALTER|CREATE|DROP|RENAME|TRUNCATE|OPTIMIZE|LOCK|FLUSH)'");
    if (c->from_source && waiting[0]) {
        run_fail(r,
                 "the dump was ended, because a statement on the source may be waiting for it: %s",
                 waiting);
    }
}

/* Reads more of the dump. Returns false at its end. */
static bool dump_read(struct dumping *g, int wait_ms)
{
    (void)poll(&(struct pollfd){.fd = g->dump.pipe, .events = POLLIN}, 1, wait_ms);
    ssize_t n = read(g->dump.pipe, g->chunk + g->n, sizeof g->chunk - g->n);
    g->n += n > 0 ? (size_t)n : 0;
    g->bytes += n > 0 ? (size_t)n : 0;
    return n > 0 || (n < 0 && errno == EAGAIN);
}

/* The program writes this statement only after it has opened its snapshot. */
static void dump_await_snapshot(struct dumping *g)
{
    static const char first[] = "\nCREATE DATABASE";
    struct run *r = g->c->r;
    int limit = g->c->from_source ? SOURCE_LOCK_MS : REPLICA_LOCK_MS;
    double end = clock_seconds() + limit / 1e3;
    while (run_show_life(r) && !memmem(g->chunk, g->n, first, strlen(first))) {
        if (!dump_read(g, 10)) {
            run_fail(r, "the dump of %s has failed", g->c->donor->name);
        } else if (clock_seconds() >= end) {
            run_fail(r, "the dump has not begun within %d ms, and %s must not stay locked", limit,
                     g->c->donor->name);
        }
    }
}

static void dump_stream(struct dumping *g)
{
    struct run *r = g->c->r;
    while (run_show_life(r)) {
        if (g->sent == g->n) {
            g->sent = g->n = 0;
            if (!dump_read(g, POLL_MS)) {
                return;
            }
        } else {
            (void)poll(&(struct pollfd){.fd = g->load.pipe, .events = POLLOUT}, 1, POLL_MS);
            ssize_t n = write(g->load.pipe, g->chunk + g->sent, g->n - g->sent);
            if (n < 0 && errno != EAGAIN) {
                run_fail(r, "the load into %s has failed", g->c->recipient->name);
            }
            g->sent += n > 0 ? (size_t)n : 0;
        }
        dump_watch_servers(g);
    }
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
        dump_watch_servers(g);
        if (!run_show_life(r)) {
            kill(p->pid, SIGKILL);
        }
    }
    if (status) {
        run_fail(r, "%s has failed", (char *)p->words.data);
    }
    buf_free(&p->words);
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
    /* If this program hangs, the server ends the connection, and so the lock. */
    server_ask(c->r, c->donor, "SET SESSION wait_timeout = %d",
               c->from_source ? 2 : 2 * REPLICA_LOCK_MS / 1000);
    c->donor->locked = server_lock_quickly(c->r, c->donor, "FLUSH TABLES WITH READ LOCK");
}

static void dump_unlock_donor(struct copy *c)
{
    if (c->donor->locked && !c->r->options.dry_run) {
        read_only_unlock(c->r, c->donor);
        server_ask(c->r, c->donor, "SET SESSION wait_timeout = DEFAULT");
        server_release(c->r, c->donor);
    }
}

bool dump_copy(struct copy *c)
{
    struct run *r = c->r;
    struct server *s = c->recipient, *d = c->donor;
    struct dumping g = {.c = c,
                        .dump = {.words.max = RUN_TEXT_MAX, .pipe = -1},
                        .load = {.words.max = RUN_TEXT_MAX, .pipe = -1}};
    bool sets_position = c->from_source && d->flavour == FLAVOUR_MARIADB;
    g.total = copy_ask_size(r, d);
    dump_drop_databases(r, s);
    copy_forget_gtids(r, s);
    dump_put_words(&g, sets_position);
    run_say(r, "  %s | %s", (char *)g.dump.words.data, (char *)g.load.words.data);
    if (!sets_position) {
        dump_lock_donor(c);
    }
    if (!r->options.dry_run) {
        dump_start(r, &g.dump, d, STDOUT_FILENO);
        if (!sets_position) {
            dump_await_snapshot(&g);
            server_look(r, d);
        }
        if (!c->has_unsafe_tables) {
            dump_unlock_donor(c);
        }
        dump_start(r, &g.load, s, STDIN_FILENO);
        dump_stream(&g);
    }
    if (!run_ok(r) && d->locked) { /* that ends the lock, whatever state the connection is in */
        server_close(d);
    }
    dump_end_program(&g, &g.dump);
    dump_unlock_donor(c);
    dump_end_program(&g, &g.load);
    progress_clear();
    if (r->options.dry_run || !server_look(r, s) || !run_look_at_status(r)) {
        return run_ok(r);
    }
    server_change(r, s, "FLUSH LOCAL PRIVILEGES");
    return copy_set_gtids(r, s, sets_position ? s->applied : d->applied ? d->applied : d->has);
}
