/* channel.c: the replication of a restore: its account, its channel, and the wait for its end.
 *
 * Happy path: the cluster gets an account that is limited to the recovery target
 * (node/serve/dump_limit.c). The server gets a channel with it, then its settings (tuning.c), and
 * starts. When it has applied the recovery target, all of that is reverted in the reverse order.
 *
 * The name of the account is the journal of the restore:
 *
 *     restore_RANDOM_STARTED_FILE_aON_g1_h1
 *
 * It has the start time of the server, the number of its binlog file then, and the note of
 * tuning.c. The server stores that name with its channel, before any setting is changed and until
 * all are restored. So the next run finds it there, even without a cluster, and no table is needed.
 *
 * Failure modes:
 * - The node does not deliver: the server is pointed at the next one.
 * - The server cannot be reached. Then its channel stays, and only the account is removed.
 * - The server has crashed since. Its binlog may have commits that InnoDB has
 *   lost, and its GTIDs prove nothing. So the channel stays, and each run is refused. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/node_addresses.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_TEMPORARY_TABLES_LOST \
    "sessions on the source had temporary tables at the recovery target, which %s now loses.\n" \
    "Do not continue from here to a later target: load the backup again for that"
#define MSG_CHANNEL_LEFT \
    "%s cannot go past the recovery target, but it still has the channel and the settings of the restore. Repeating the command resumes the restore, and then removes them"
#define MSG_CRASHED_DURING_RESTORE \
    "%s has crashed during a restore (or, if it has no binlog, was restarted), while its syncing was relaxed. Its GTIDs may name transactions that its tables have lost.\n" \
    "Load the backup again, after STOP %s and RESET %s ALL%s"
#define MSG_CANNOT_APPLY \
    "%s cannot apply a transaction: %s\n" \
    "Does its backup have all tables, and the right GTID position? Does it have an account or a table that the log creates?"
/* clang-format on */

#define USER_PREFIX "restore_"

constexpr int PASSWORD_MAX = 32; /* the longest that a MySQL replica can store */
constexpr int RANDOM_DIGITS = 6;
constexpr int SLOW_S = 600;    /* more time for statements that wait for the server's disk */
constexpr int NEXT_NODE_S = 3; /* seconds without a connection, after which another node is tried */
constexpr int GIVE_UP_S = 60;  /* without a connection to any node */
constexpr int POLL_US = 50000;

/* ---- crashes ---- */

/* The number at the end of a binlog file's name. */
static uint64_t file_number(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? strtoull(dot + 1, nullptr, 10) : 0;
}

/* Leaves `files` empty if the server has no binlog. */
static bool read_binlog_files(struct run *r, struct server *s, struct result *files)
{
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_bin")) &&
           server_query(r, s, "SHOW BINARY LOGS", files);
}

constexpr int ENCRYPTION_HEAD = 512;

/* Is the last event of the file of this type? `size` is its size without a checksum. */
static bool file_ends_with(struct run *r, struct server *s, const struct result *files, size_t row,
                           const char *type, size_t size)
{
    constexpr int CHECKSUM_BYTES = 4;
    LOCAL_BUF(name, RUN_TEXT_MAX);
    uint64_t end = strtoull(run_cell_in(r, files, row, "File_size"), nullptr, 10);
    end -= value_is_yes(rows_cell_or(files, row, "Encrypted", "")) ? ENCRYPTION_HEAD : 0;
    sql_literal(&name, "", run_cell_in(r, files, row, "Log_name"));
    for (size_t n = size + CHECKSUM_BYTES; n >= size && run_ok(r); n -= CHECKSUM_BYTES) {
        struct attempt attempt = run_attempt(r);
        if (server_ask(r, s, "SHOW BINLOG EVENTS IN %s FROM %" PRIu64 " LIMIT 1", buf_cstr(&name),
                       end - n) &&
            !strcmp(run_cell(r, 0, "Event_type"), type)) {
            return true;
        }
        if (r->failure.number) {
            run_recover(r, attempt, nullptr); /* no event begins there */
        }
    }
    return false;
}

/* A server that is shut down in order ends its binlog file with a STOP event. Without a binlog,
 * each restart may have been a crash. */
static bool has_crashed_since(struct run *r, struct server *s, uint64_t started, uint64_t file)
{
    constexpr int ROTATE_POSITION = 8; /* bytes before the name of the next file */
    LOCAL_RESULT(files);
    if (server_start_time(r, s) == started) {
        return false;
    }
    if (!file || !read_binlog_files(r, s, &files)) {
        return true;
    }
    size_t row = 0;
    while (row < files.nrows && file_number(run_cell_in(r, &files, row, "Log_name")) != file) {
        row++;
    }
    while (row + 1 < files.nrows &&
           file_ends_with(r, s, &files, row, "Rotate",
                          EVENT_HEADER_SIZE + ROTATE_POSITION +
                              strlen(run_cell_in(r, &files, row + 1, "Log_name")))) {
        row++;
    }
    return row == files.nrows ||
           (row + 1 < files.nrows && !file_ends_with(r, s, &files, row, "Stop", EVENT_HEADER_SIZE));
}

/* ---- the end ---- */

static const char *note_of(const char *user)
{
    return user + strlen(USER_PREFIX) + RANDOM_DIGITS;
}

/* The channel's temporary tables end with it. Statements later in the log may read them. */
static void warn_of_temporary_tables(struct run *r, struct server *s)
{
    if (server_ask(r, s, "SHOW GLOBAL STATUS LIKE '%%\\_open\\_temp\\_tables'") &&
        strtoull(run_cell(r, 0, "Value"), nullptr, 10) > 0) {
        report_warn(MSG_TEMPORARY_TABLES_LOST, s->name);
    }
}

void channel_close(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    struct cleanup cleanup = run_cleanup_begin(r);
    s->extra_time = SLOW_S;
    progress_clear();
    struct attempt attempt = run_attempt(r);
    if (x->has_channel && s->conn) {
        tuning_release_commits(x, note_of(x->user));
        replica_stop(r, s);
        warn_of_temporary_tables(r, s);
        x->has_channel = !(tuning_take_back(x, note_of(x->user)) &&
                           server_change(r, s, "RESET %s ALL", s->dialect.replica));
    }
    if (cleanup.before.name) {
        run_recover(r, attempt, "cannot clean up");
    }
    run_cleanup_end(r, &cleanup);
    cleanup = run_cleanup_begin(r);
    if (x->user[0] && !x->from && !run_change(r, "DROP USER IF EXISTS '%s'", x->user)) {
        run_recover(r, attempt, "cannot remove the restore account");
        report_note("remove it later: holdfast user drop %s", x->user);
    }
    x->user[0] = 0;
    s->extra_time = 0;
    run_cleanup_end(r, &cleanup);
    run_explain(
        r,
        x->has_channel
            ? MSG_CHANNEL_LEFT
            : "%s keeps what it has applied, and its settings have been restored. Repeat the command to continue",
        s->name);
}

void channel_close_private(struct restore *x)
{
    progress_clear();
    replica_stop(x->r, x->server);
    warn_of_temporary_tables(x->r, x->server);
    server_change(x->r, x->server, "RESET %s ALL", x->server->dialect.replica);
}

bool channel_close_leftover(struct restore *x)
{
    struct run *r = x->r;
    struct server *s = x->server;
    const char *user = s->source_user;
    if (s->channels != 1 || strncmp(user, USER_PREFIX, strlen(USER_PREFIX)) != 0 ||
        strlen(user) <= strlen(USER_PREFIX) + RANDOM_DIGITS || note_of(user)[0] != '_' ||
        strlen(user) >= sizeof x->user || strpbrk(user, "'\\")) {
        return run_ok(r);
    }
    char *rest;
    uint64_t started = strtoull(note_of(user) + 1, &rest, 10);
    uint64_t file = rest[0] == '_' ? strtoull(rest + 1, nullptr, 10) : 0;
    bool may_accept = s->dialect.gtids_can_outlive_rows; /* see also fast_log_flush */
    if (!(may_accept && x->options->accept_crash) && has_crashed_since(r, s, started, file)) {
        return run_fail(
            r, ERROR_crashed_in_restore, MSG_CRASHED_DURING_RESTORE, s->name, s->dialect.replica,
            s->dialect.replica,
            may_accept
                ? ". If only the server crashed, and its host kept running, nothing is lost: give --accept-crash"
                : "");
    }
    if (tuning_restart_may_reorder(x, note_of(user)) && server_start_time(r, s) != started) {
        return run_fail(
            r, ERROR_crashed_in_restore,
            "%s was restarted during a restore, and has parallel appliers again. They may have applied the GTID domains in the wrong order.\n"
            "Load the backup again, after STOP SLAVE and RESET SLAVE ALL",
            s->name);
    }
    run_say(r, "An earlier restore of %s was interrupted. Resuming it.", s->name);
    x->has_channel = true;
    if (!r->options.dry_run && run_ok(r)) {
        snprintf(x->user, sizeof x->user, "%.96s", user);
        channel_close(x);
    }
    return server_look(r, s);
}

/* ---- the beginning ---- */

static bool channel_name_account(struct restore *x, const char *note, char password[64])
{
    struct run *r = x->r;
    LOCAL_RESULT(files);
    uint64_t started = server_start_time(r, x->server);
    uint64_t file = read_binlog_files(r, x->server, &files) && files.nrows
                        ? file_number(run_cell_in(r, &files, files.nrows - 1, "Log_name"))
                        : 0;
    uint32_t random;
    if (password_make(password) || getentropy(&random, sizeof random)) {
        return run_fail(r, ERROR_system_error,
                        "cannot generate a password: no random numbers are available");
    }
    password[PASSWORD_MAX] = 0;
    LOCAL_STR(user) = mem_printf(USER_PREFIX "%0*" PRIu32 "_%" PRIu64 "_%" PRIu64 "%s",
                                 RANDOM_DIGITS, random % 1000000, started, file, note);
    if (strlen(user) >= sizeof x->user) {
        return run_fail(r, ERROR_limit_exceeded, "too many settings of %s would have to be changed",
                        x->server->name);
    }
    if (run_ok(r)) {
        memcpy(x->user, user, strlen(user) + 1);
    }
    return run_ok(r);
}

static bool channel_make_account(struct restore *x, const char *password)
{
    const struct log_place *last = &x->point.last.place;
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    LOCAL_STR(file) = mem_printf("%" PRIu64 "/%s", last->era, last->file);
    for (int is_shown = 0; is_shown < 2; is_shown++) {
        struct buf *b = is_shown ? &shown : &sql;
        buf_printf(b, "CREATE USER IF NOT EXISTS '%s' IDENTIFIED BY '%s'", x->user,
                   is_shown ? "..." : password);
        sql_literal(b, " UNTIL ", file);
        buf_printf(b, " %" PRIu64, last->offset);
        /* Changes to the rows of an empty table would stop the applier. A replication filter is no
         * alternative, because it would also skip the table's DDL. */
        if (x->excluded) {
            sql_literal(b, " WITHOUT ROWS OF ", x->excluded);
        } else if (x->replayed) {
            sql_literal(b, " WITHOUT ROWS EXCEPT ", x->replayed);
        }
    }
    if (x->server->is_private) { /* nothing that lasts is changed, so nothing is printed */
        return run_sql(x->r, "%s", buf_cstr(&sql)) &&
               run_sql(x->r, "GRANT REPLICATION SLAVE ON *.* TO '%s'", x->user);
    }
    run_change_secret(x->r, buf_cstr(&sql), buf_cstr(&shown));
    return run_change(x->r, "GRANT REPLICATION SLAVE ON *.* TO '%s'", x->user);
}

static bool channel_point(struct restore *x, const struct env_addr *node, const char *password)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    replica_put_source(x->server, node,
                       &(struct replica_account){.user = x->user, .password = password}, &sql);
    replica_put_source(x->server, node,
                       &(struct replica_account){.user = x->user, .password = "..."}, &shown);
    server_change_secret(x->r, x->server, buf_cstr(&sql), buf_cstr(&shown));
    x->has_channel = x->has_channel || x->r->may_have_run;
    return run_ok(x->r);
}

/* ---- waiting ---- */

uint64_t channel_count_missing(const struct restore *x, const struct gtid_set *has)
{
    LOCAL_GTIDS(missing) = gtid_set_copy(x->point.gtids);
    struct gtid wanted, at;
    uint64_t n = 0;
    bool is_newest;
    if (x->server->dialect.has_gtid_sets) {
        (void)gtid_set_subtract(missing, has);
        return gtid_set_count(missing);
    }
    for (size_t i = 0; gtid_set_next(missing, &i, &wanted, &is_newest);) {
        if (is_newest && !gtid_set_newest(has, wanted.domain, &at)) {
            n += wanted.gno;
        } else if (is_newest && !gtid_equal(&at, &wanted)) {
            n += wanted.gno > at.gno ? wanted.gno - at.gno : 1;
        }
    }
    return n;
}

struct watch {
    struct nodes nodes; /* none with --via */
    size_t next_node;
    size_t refusals; /* by nodes, since the server last got something */
    uint64_t unsent; /* transactions */
    /* clock_seconds */
    double began, pointed_at, connected_at;
};

static void watch_show_progress(struct restore *x, struct watch *w, uint64_t missing)
{
    uint64_t total = x->point.lacking, done = missing < total ? total - missing : 0;
    double now = clock_seconds();
    char left[64] = "";
    if (done && now > w->began + 1) {
        uint64_t s = (uint64_t)((now - w->began) * (double)(total - done) / (double)done) + 1;
        snprintf(left, sizeof left, ", %" PRIu64 ":%02" PRIu64 ":%02" PRIu64 " left", s / 3600,
                 s / 60 % 60, s % 60);
    }
    progress_show(done, total, "%" PRIu64 " of %" PRIu64 " transactions%s", done, total, left);
}

static uint64_t watch_count_unsent(const struct restore *x)
{
    const struct server *s = x->server;
    LOCAL_GTIDS(sent) = gtid_set_copy(s->applied ? s->applied : s->has);
    if (s->received) {
        (void)gtid_set_union(sent, s->received);
    }
    return channel_count_missing(x, sent);
}

/* The server has not received everything, and is not connected. */
static void watch_find_node(struct restore *x, struct watch *w, const char *password)
{
    struct run *r = x->r;
    struct server *s = x->server;
    double now = clock_seconds();
    if (!s->receives && !s->io_error[0]) {
        run_fail(r, ERROR_replication_stopped, "another session has stopped replication on %s",
                 s->name);
    } else if ((!s->receives && ++w->refusals >= w->nodes.n) || now > w->connected_at + GIVE_UP_S) {
        run_fail(r, ERROR_not_replicating, "%s is not receiving the binlog from %s: %s", s->name,
                 s->source, s->io_error);
        if (s->receives) {
            run_explain(r, "If it reaches that address under another name, give --via HOST:PORT.");
        }
    } else if (w->nodes.n > 1 && (!s->receives || (now > w->pointed_at + NEXT_NODE_S &&
                                                   now > w->connected_at + NEXT_NODE_S))) {
        const struct node_place *node = &w->nodes.all[w->next_node++ % w->nodes.n];
        if (node == nodes_find(&w->nodes, s->source)) {
            node = &w->nodes.all[w->next_node++ % w->nodes.n];
        }
        run_say(r, "%s is receiving nothing from %s; trying %s.", s->name, s->source, node->name);
        (void)(replica_stop(r, s) && channel_point(x, &node->addr, password) &&
               replica_start(r, s));
        w->pointed_at = clock_seconds();
        /* MySQL may take a minute to stop within a transaction. That time is not the nodes' fault.
         */
        w->connected_at += w->pointed_at - now;
    }
}

static void fail_to_apply(struct run *r, struct server *s)
{
    run_fail(r, ERROR_replication_stopped, MSG_CANNOT_APPLY, s->name, appliers_read_error(r, s));
}

/* The node disconnects the server at the recovery target. MySQL reads the received GTIDs before the
 * state of the receiver, so the first answer that shows it stopped may lack the last ones. */
static bool channel_look(struct run *r, struct server *s)
{
    return server_look(r, s) && (s->receives || server_look_at_replication(r, s));
}

static bool channel_await_point(struct restore *x, struct watch *w, const char *password)
{
    struct run *r = x->r;
    struct server *s = x->server;
    uint64_t missing;
    w->began = w->connected_at = clock_seconds();
    w->unsent = UINT64_MAX;
    while (channel_look(r, s) &&
           (missing = channel_count_missing(x, s->applied ? s->applied : s->has))) {
        uint64_t unsent = watch_count_unsent(x);
        if (unsent < w->unsent) {
            w->unsent = unsent;
            w->refusals = 0;
            w->connected_at = clock_seconds();
        }
        if (s->apply_failed) {
            fail_to_apply(r, s);
        } else if (!s->applies) {
            run_fail(r, ERROR_replication_stopped, "another session has stopped replication on %s",
                     s->name);
        } else if (r->options.wait && clock_seconds() > w->began + r->options.wait) {
            run_fail(r, ERROR_timeout, "after %u s: %s has not reached the recovery target",
                     r->options.wait, s->name);
        } else if (s->running) {
            w->connected_at = clock_seconds();
        } else if (unsent) {
            watch_find_node(x, w, password);
        }
        watch_show_progress(x, w, missing);
        usleep(POLL_US);
    }
    return run_ok(r);
}

/* Returns the first node for the server, and in w->nodes those that serve. */
static bool channel_choose_node(struct restore *x, struct watch *w, struct env_addr *node)
{
    struct run *r = x->r;
    struct nodes *nodes = &w->nodes;
    if (r->options.via || !nodes_choose(r, x->server, nodes, node)) {
        nodes->n = 0;
        return replica_find_node(r, x->server, &r->node->conn_addr, node);
    }
    size_t all = nodes->n;
    nodes->n = 0;
    for (size_t i = 0; i < all; i++) {
        if (nodes->all[i].serves) {
            nodes->all[nodes->n++] = nodes->all[i];
        }
    }
    return true;
}

bool channel_run(struct restore *x)
{
    static struct watch w; /* it is large */
    struct run *r = x->r;
    struct server *s = x->server;
    LOCAL_BUF(note, RUN_TEXT_MAX);
    LOCAL_BUF(settings, RUN_TEXT_MAX);
    struct env_addr node;
    char password[64] = "";
    if (tuning_plan(x, &note, &settings) && channel_name_account(x, buf_cstr(&note), password) &&
        channel_make_account(x, password) && channel_choose_node(x, &w, &node) &&
        channel_point(x, &node, password) && server_look_at_replication(r, s) && s->filters) {
        run_fail(
            r, ERROR_replication_filters,
            "%s would skip changes without an error: it has replication filters. Start it without them",
            s->name);
    }
    if (run_ok(r) && strcmp(s->source_user, x->user) != 0) {
        run_fail(r, ERROR_server_unsupported, "%s did not store the full name of the account %s",
                 s->name, x->user);
    }
    LOCAL_STR(lines) = mem_str(buf_cstr(&settings));
    for (char *rest = lines; rest[0];) {
        server_change(r, s, "%s", strsep(&rest, "\n"));
    }
    if (replica_start(r, s)) {
        channel_await_point(x, &w, password);
    }
    explicit_bzero(password, sizeof password);
    return run_ok(r);
}
