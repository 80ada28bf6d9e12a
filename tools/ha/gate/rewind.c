/* rewind.c: `holdfast gate rewind` cuts the transactions that were never acknowledged from the
 * binlog of a crashed source. InnoDB rolls them back at the next start.
 *
 * Happy path:
 * - Lock the data directory, and find the binlog by the server's configuration.
 * - Ask a majority where this server's era ends. The file here must have the same bytes up to
 *   there.
 * - Check what comes after that end (protocol/binlog/tail.h).
 * - Tell the cluster which GTIDs are cut, save them beside the binlog, and cut.
 *
 * Failure modes: any doubt refuses the rewind before a file is changed. If the program dies in the
 * middle, the server can start from each state, and the program can be run again. */
#include "tools/ha/gate/rewind.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/tail.h"
#include "protocol/policy/checks.h"
#include "protocol/policy/findings.h"
#include "tools/common/client/input.h"
#include "tools/common/mysqld/server_config.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/rows/verify/cut.h"
#include "tools/server/checks/release_mark.h"
#include "tools/server/host/local_server.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* clang-format off */
#define MSG_INDEX_UNREADABLE \
    "cannot read the binlog's index %s.\n" \
    "If log_bin was changed in the server's configuration, change it back: the server has to find this binlog at its next start"
#define MSG_STILL_THE_SOURCE \
    "this server is still the source: no other one was promoted. If it is down, just start it; the cluster then takes its last transactions and acknowledges them"
#define MSG_SERVER_IS_RUNNING \
    "a server is running on %s.\n" \
    "If it is an old source whose commits hang, kill it with SIGKILL: SIGTERM would commit them. If you have just killed it, wait until the process is gone.\n" \
    "If it has been restarted, try: holdfast replica rejoin HOST"
#define MSG_UNSEEN_PAST_TIMEOUT \
    "cannot rewind: the cluster has not seen the server for longer than its semi-sync timeout, so these commits may have returned without an ACK." REBUILD
#define MSG_RECOVERY_HAS_BEGUN \
    "cannot rewind: the server has been started since its crash, and may have committed the transactions that were not acknowledged." REBUILD
#define MSG_NONE_PROMOTED \
    "this cluster has not promoted another server. If this one is its source, just start it; the cluster then takes its last transactions and acknowledges them"
/* clang-format on */

constexpr int TEXT_MAX = 64 << 20; /* max bytes of a binlog index */
constexpr int LOCK_WAIT_S = 3;     /* seconds to wait for the locks of a dying server */
constexpr int EVENTS_LISTED = 200; /* list at most this many events */
constexpr int TABLES_MAX = 2047;   /* max bytes of the list of tables that the cluster stores */
constexpr int INFO_MAX = 120;      /* max bytes of an event's content in that list */

#define REBUILD \
    "\nNothing was changed. Start the server without clients, see what only it has (holdfast check HOST), and rebuild it: holdfast replica add HOST --replace"

struct binlog_file {
    char *path;
    size_t index_end; /* bytes of the index up to the end of this file's line */
    uint8_t *bytes;   /* the file's content (mmap); NULL: not mapped yet */
    size_t n;
};

struct rewind {
    struct run *r;
    const struct rewind_options *options;
    const char *dir;
    int locks[2];    /* descriptors of the locked files; -1: none */
    bool unanswered; /* the cluster did not answer, so a failure is not a refusal */
    bool running;    /* a database server is running on `dir` */
    struct server_config config;
    char *index_path;
    struct buf index;
    struct binlog_file *files;
    size_t n_files, first;       /* `first`: index of the file in which the era ends */
    const struct change *change; /* the one that replaced this source */
    struct tail tail;
    unsigned listed;
};

static bool rewind_io(struct rewind *w, bool ok, const char *verb, const char *path)
{
    return ok || run_fail(w->r, ERROR_file_error, "cannot %s %s: %s", verb, path, strerror(errno));
}

/* Paths in the server's configuration and index may be relative to its data directory. */
static char *rewind_path(const struct rewind *w, const char *name, const char *ending)
{
    return server_config_path(w->dir, name, ending);
}

static const char *name_of_path(const char *path)
{
    return strrchr(path, '/') ? strrchr(path, '/') + 1 : path;
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat x, y;
    return !stat(a, &x) && !stat(b, &y) && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* ---- the server's configuration ---- */

/* The configuration comes first, because it may be readable only by root. */
static bool rewind_become_server_user(struct rewind *w)
{
    struct owner user;
    if (w->options->gate_config) { /* the gate has done both */
        w->config = *w->options->gate_config;
        return true;
    }
    return server_config_read(w->r, w->options->server_config, &w->config) &&
           server_config_find_user(w->r, &w->config, w->dir, &user) &&
           server_config_become(w->r, user);
}

static void rewind_check_options(struct rewind *w)
{
    const char *given = w->options->server_config;
    LOCAL_STR(kept_path) = rewind_path(w, "mysqld-auto.cnf", "");
    LOCAL_BUF(kept, TEXT_MAX);
    const char *harmful = w->config.prevents_rollback, *datadir = w->config.datadir;
    if (!datadir[0]) {
        datadir = given ? w->dir : server_config_default_datadir();
    }
    if (!is_same_file(datadir, w->dir)) {
        run_fail(
            w->r, ERROR_wrong_data_directory,
            "%s is not the datadir of %s. Name this server's configuration file with --server-config FILE",
            w->dir, given ? given : "/etc/my.cnf or /etc/mysql/my.cnf");
    }
    if (!input_read_path(kept_path, &kept) &&
        strstr(buf_cstr(&kept), "\"innodb_force_recovery\"")) {
        harmful = "innodb_force_recovery (in mysqld-auto.cnf)";
    }
    if (harmful[0]) {
        run_fail(
            w->r, ERROR_server_setting,
            "the server's configuration has %s, so it would not roll back what is cut. Remove that option, and run this command again",
            harmful);
    }
}

/* A running server holds a lock on at least one of these files. The rewind keeps the locks until
 * it ends, so that the server cannot start in the middle. */
static void rewind_lock(struct rewind *w)
{
    LOCAL_STR(innodb) = rewind_path(w, w->config.innodb_home[0] ? w->config.innodb_home : ".",
                                    "/ibdata1");
    LOCAL_STR(aria) = rewind_path(w, "aria_log_control", "");
    const char *paths[] = {innodb, aria};
    double deadline = clock_seconds() + LOCK_WAIT_S;
    for (size_t i = 0; i < (run_dialect(w->r).locks_aria_log ? 2u : 1u); i++) {
        struct flock lock = {.l_type = F_WRLCK};
        int fd = w->locks[i] = open(paths[i], O_RDWR | O_CLOEXEC);
        while (rewind_io(w, fd >= 0, "open", paths[i]) && !w->running &&
               (fcntl(fd, F_SETLK, &lock) || local_temporary_locker(w->dir, &w->config))) {
            /* A server that was just killed keeps its locks until its memory has been freed. */
            w->running = clock_seconds() > deadline;
            (void)nanosleep(&(struct timespec){.tv_nsec = 20000000}, nullptr);
        }
    }
}

/* ---- the binlog ---- */

static void rewind_find_index(struct rewind *w)
{
    w->index_path = server_config_binlog_index(&w->config, w->dir);
    if (w->index_path) {
        return;
    }
    /* The configuration gives no name, so the server has chosen one. Take it from the file names in
     * the cluster's record of source changes. */
    for (size_t i = 0; i < run_changes(w->r)->n; i++) {
        LOCAL_STR(base) = mem_str(run_changes(w->r)->list[i].file);
        char *dot = strrchr(base, '.');
        if (dot) {
            *dot = 0;
            mem_free(w->index_path);
            w->index_path = rewind_path(w, base, ".index");
            if (!access(w->index_path, F_OK)) {
                return;
            }
        }
    }
}

static bool rewind_read_index(struct rewind *w)
{
    rewind_find_index(w);
    if (!w->index_path || input_read_path(w->index_path, &w->index)) {
        return run_fail(w->r, ERROR_file_error, MSG_INDEX_UNREADABLE,
                        w->index_path ? w->index_path : "");
    }
    LOCAL_STR(lines) = mem_str(buf_cstr(&w->index));
    for (char *rest = lines, *line; (line = strsep(&rest, "\n")) && line[0];) {
        w->files = mem_grow(w->files, w->n_files + 1, sizeof *w->files);
        w->files[w->n_files++] = (struct binlog_file){.path = rewind_path(w, line, ""),
                                                      .index_end = rest ? (size_t)(rest - lines)
                                                                        : w->index.len};
    }
    return w->n_files ||
           run_fail(w->r, ERROR_binlog_damaged, "%s lists no binlog file", w->index_path);
}

static bool rewind_map(struct rewind *w, struct binlog_file *f)
{
    struct stat st;
    if (f->bytes) {
        return true;
    }
    int fd = open(f->path, O_RDONLY | O_CLOEXEC);
    void *bytes = fd < 0 || fstat(fd, &st)
                      ? MAP_FAILED
                      : mmap(nullptr, (size_t)st.st_size + 1, PROT_READ, MAP_SHARED, fd, 0);
    if (rewind_io(w, bytes != MAP_FAILED, "read", f->path)) {
        f->bytes = bytes;
        f->n = (size_t)st.st_size;
    }
    return fd >= 0 && !close(fd) && f->bytes;
}

/* Finds the source change in which this server ceased to be the source. */
static bool rewind_find_change(struct rewind *w)
{
    struct binlog_file *last = &w->files[w->n_files - 1];
    struct event_header h;
    struct errmsg em;
    if (!rewind_map(w, last)) {
        return false;
    }
    if (tail_read_head(last->bytes, last->n, &h, &em)) {
        return run_fail(w->r, ERROR_binlog_damaged, "cannot rewind %s: %s." REBUILD, last->path,
                        em.text);
    }
    if (h.server_id == strtoul(run_status(w->r, STATUS_source_server_id), nullptr, 10)) {
        return run_fail(w->r, ERROR_is_source, MSG_STILL_THE_SOURCE);
    }
    w->change = changes_that_replaced(run_changes(w->r), h.server_id);
    if (!w->change) {
        return run_fail(
            w->r, ERROR_not_replaced,
            "this cluster has not promoted another server in place of this one (server_id %" PRIu32
            "). Is it the right cluster? holdfast history lists its source changes",
            h.server_id);
    }
    /* Only the gate keeps clients and replicas away from the server until it has been compared. */
    struct known_server k;
    if (!w->options->gate_config && known_server_read(w->r, h.server_id, &k) &&
        !known_server_has_gate(&k)) {
        return run_fail(
            w->r, ERROR_no_gate,
            "this server has no gate, so it cannot be rewound. Keep clients away from it, start it, and run: holdfast replica rejoin %s",
            w->change->from);
    }
    if (w->running) {
        return run_fail(w->r, ERROR_server_running, MSG_SERVER_IS_RUNNING, w->dir);
    }
    return !w->change->doubt[0] ||
           run_fail(
               w->r, ERROR_rewind_would_lose_commits,
               "cannot rewind, because the server may have committed what the cluster is missing: %s." REBUILD,
               w->change->doubt);
}

/* Does the server's file have the same bytes as the cluster's, up to the end of the era? */
static bool rewind_compare_end(struct rewind *w)
{
    const char *name = w->change->file;
    uint64_t end = w->change->position;
    while (w->first < w->n_files && strcmp(name_of_path(w->files[w->first].path), name) != 0) {
        w->first++;
    }
    struct binlog_file *f = &w->files[w->first];
    if (w->first == w->n_files || !rewind_map(w, f) || f->n < end) {
        return run_fail(
            w->r, ERROR_binlog_too_short,
            "cannot rewind: the server holds less than the cluster, whose copy ends at %s:%" PRIu64
            ". Its disk has lost data, so rebuild it: holdfast replica add HOST --replace",
            name, end);
    }
    return tail_checksum(f->bytes, end) == w->change->checksum ||
           run_fail(
               w->r, ERROR_binlog_differs,
               "cannot rewind: %s differs from the cluster's copy. It is damaged, or this server belongs to another cluster." REBUILD,
               f->path);
}

/* The cluster may never have heard of a release without a majority, but the binlog has its mark. */
static bool rewind_check_not_released(struct rewind *w)
{
    for (size_t i = w->first; i < w->n_files && rewind_map(w, &w->files[i]); i++) {
        const struct binlog_file *f = &w->files[i];
        size_t from = i == w->first ? w->change->position : 0;
        if (tail_may_have_statement(f->bytes, f->n, from, RELEASED_STATEMENT)) {
            return run_fail(
                w->r, ERROR_source_released,
                "cannot rewind: " RELEASED_FINDING
                ", so this server has commits that returned to clients, and that the new source is missing. Save them before a rebuild." REBUILD);
        }
    }
    return run_ok(w->r);
}

static void rewind_list_event(void *arg, const struct event_format *f, const uint8_t *event,
                              uint64_t offset)
{
    struct rewind *w = arg;
    LOCAL_BUF(info, TEXT_MAX);
    time_t seconds = le_u32(event);
    struct tm tm;
    char when[24];
    if (!w->listed++) {
        run_say(w->r, "These events were never acknowledged:");
        run_say(w->r, "%12s  %-20s  %-16s  INFO", "POS", "TIME", "EVENT TYPE");
    }
    if (w->listed <= EVENTS_LISTED) {
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &tm));
        event_info(f, event, event_size(event), &info);
        run_say(w->r, "%12" PRIu64 "  %s  %-16s  %.*s", offset, when, event_type_name(event[4]),
                INFO_MAX, buf_cstr(&info));
    } else if (w->listed == EVENTS_LISTED + 1) {
        run_say(w->r, "  ... and more");
    }
}

static bool rewind_read_tail(struct rewind *w)
{
    struct errmsg em;
    int rv = 0;
    w->tail.is_discarded = w->options->only_proves_unacknowledged;
    w->tail.list = w->tail.is_discarded ? nullptr : rewind_list_event;
    w->tail.list_arg = w;
    for (size_t i = w->first; !rv && i < w->n_files && rewind_map(w, &w->files[i]); i++) {
        rv = tail_read_file(&w->tail, w->files[i].bytes, w->files[i].n,
                            i == w->first ? w->change->position : EVENT_MAGIC_SIZE, &em);
    }
    if (rv || tail_end(&w->tail, &em)) {
        return run_fail(w->r, ERROR_tail_not_rewindable, "cannot rewind: %s." REBUILD, em.text);
    }
    /* The server may have kept running after the cluster last saw it. If its semi-sync timeout can
     * have passed since then, the waiting commits may have returned to their clients. */
    if (w->tail.found && (uint64_t)time(nullptr) >= w->change->fenced_until) {
        run_fail(w->r, ERROR_rewind_would_lose_commits, MSG_UNSEEN_PAST_TIMEOUT);
    }
    return run_ok(w->r);
}

static bool rewind_check_not_recovered(struct rewind *w)
{
    for (size_t i = w->first + w->tail.file; w->tail.transactions && i < w->n_files; i++) {
        const struct binlog_file *f = &w->files[i];
        struct event_header head;
        if (!tail_read_head(f->bytes, f->n, &head, nullptr) &&
            local_binlog_is_recovered(w->dir, name_of_path(f->path), &head)) {
            return run_fail(w->r, ERROR_tail_not_rewindable, MSG_RECOVERY_HAS_BEGUN);
        }
    }
    return true;
}

/* ---- cutting ---- */

static void rewind_rename(struct rewind *w, const char *from, const char *to)
{
    LOCAL_STR(dir) = mem_printf("%.*s", (int)(name_of_path(to) - to), to);
    if (run_ok(w->r) && rewind_io(w, !rename(from, to), "rename", from)) {
        int fd = open(dir, O_RDONLY | O_CLOEXEC);
        rewind_io(w, fd >= 0 && !fsync(fd) && !close(fd), "sync", dir);
    }
}

/* Writes a file atomically. It gets the owner and the mode of the binlog index, and its group if
 * the owner is a member of that. */
static void rewind_write(struct rewind *w, const char *path, struct buf *content)
{
    LOCAL_STR(temporary) = mem_printf("%s.new", path);
    struct stat like;
    if (!run_ok(w->r)) {
        return;
    }
    (void)unlink(temporary); /* from a run that was interrupted */
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    rewind_io(w,
              fd >= 0 && !stat(w->index_path, &like) &&
                  (!fchown(fd, like.st_uid, like.st_gid) ||
                   (errno == EPERM && like.st_uid == geteuid())) &&
                  !fchmod(fd, like.st_mode & 0777) && !out_write(fd, content, nullptr) &&
                  !fsync(fd) && !close(fd),
              "write", temporary);
    rewind_rename(w, temporary, path);
}

/* Truncates a binlog file to `size` and sets its in-use bit, so that it looks like the last file of
 * a crashed server. Without that bit the server would not look for transactions to roll back. */
static void rewind_end_file(struct rewind *w, const struct binlog_file *f, uint64_t size)
{
    CHECK(size <= f->n);
    uint8_t flags = f->bytes[TAIL_FLAGS_OFFSET] | EVENT_FLAG_IN_USE;
    if (run_ok(w->r)) {
        int fd = open(f->path, O_WRONLY | O_CLOEXEC);
        rewind_io(w,
                  fd >= 0 && pwrite(fd, &flags, 1, TAIL_FLAGS_OFFSET) == 1 &&
                      !ftruncate(fd, (off_t)size) && !fsync(fd) && !close(fd),
                  "change", f->path);
    }
}

/* Returns a path in the directory of `path`: "cut-", the number of the source change, "-", the
 * file's name, and `ending`. The server does not mistake such a file for one of its own. */
static char *rewind_kept_path(const struct rewind *w, const char *path, const char *ending)
{
    return mem_printf("%.*scut-%" PRIu64 "-%s%s", (int)(name_of_path(path) - path), path,
                      w->change->number, name_of_path(path), ending);
}

/* Saves the end of the file as a binlog of its own, and a note that says what it is. */
static void rewind_save(struct rewind *w, const struct binlog_file *f, const char *gtids)
{
    LOCAL_STR(path) = rewind_kept_path(w, f->path, "");
    LOCAL_STR(note) = rewind_kept_path(w, f->path, ".txt");
    LOCAL_BUF(content, SIZE_MAX);
    buf_bytes(&content, f->bytes, EVENT_MAGIC_SIZE + event_size(f->bytes + EVENT_MAGIC_SIZE));
    buf_bytes(&content, f->bytes + w->tail.offset, f->n - w->tail.offset);
    /* the copy is a closed binlog file */
    content.data[TAIL_FLAGS_OFFSET] &= (uint8_t)~EVENT_FLAG_IN_USE;
    rewind_write(w, path, &content);
    buf_reset(&content);
    buf_printf(
        &content,
        "holdfast gate rewind has cut %s at position %" PRIu64 ", and saved the rest in %s.\n"
        "Its transactions were never acknowledged: %s\n"
        "It may contain commits that returned OK, if KILL or SIGTERM was used on the server.\n",
        name_of_path(f->path), w->tail.offset, name_of_path(path), gtids);
    rewind_write(w, note, &content);
    run_say(w->r, "They are saved in %s, which mysqlbinlog can read.", path);
    run_say(
        w->r,
        "The file may contain commits that returned OK only if KILL or SIGTERM was used on the server.");
}

/* An interrupted rewind may have removed a file from the index without renaming it. Renames that
 * file now. */
static void rewind_rename_unlisted(struct rewind *w)
{
    const char *last = w->files[w->n_files - 1].path, *dot = strrchr(last, '.');
    if (!dot) {
        return;
    }
    LOCAL_STR(next) = mem_printf("%.*s.%06lu", (int)(dot - last), last,
                                 strtoul(dot + 1, nullptr, 10) + 1);
    LOCAL_STR(kept) = rewind_kept_path(w, next, "");
    if (!access(next, F_OK)) {
        rewind_rename(w, next, kept);
    }
}

static void rewind_cut(struct rewind *w)
{
    CHECK(run_ok(w->r) && !w->r->options.dry_run && !w->options->only_proves_unacknowledged);
    CHECK(w->locks[0] >= 0 && !w->running);
    CHECK(w->tail.found && !w->change->doubt[0]);
    CHECK(w->first + w->tail.file < w->n_files);
    CHECK(w->tail.file > 0 || w->tail.offset >= w->change->position); /* the cluster's end */
    size_t at = w->first + w->tail.file;
    LOCAL_STR(identity) = rewind_path(w, "auto.cnf", "");
    LOCAL_STR(old_identity) = rewind_kept_path(w, identity, "");
    LOCAL_BUF(gtids, TEXT_MAX);
    LOCAL_BUF(sql, TEXT_MAX);
    tail_print_gtids(&w->tail, &gtids);
    sql_literal(&sql, "CUT ", buf_cstr(&gtids));
    /* The tables tell the rejoin that rows were cut. "*" stands for too many, or unknown ones. */
    sql_literal(&sql, " TABLES ",
                w->tail.tables_unknown || w->tail.tables.len > TABLES_MAX
                    ? "*"
                    : buf_cstr(&w->tail.tables));
    if (!run_sql(w->r, "ALTER SERVER %" PRIu32 " %s", w->change->server_id, buf_cstr(&sql))) {
        w->unanswered = !w->r->failure.number || error_passes(w->r->failure.number);
    }
    cut_store(w->r, w->change, &w->tail.rows.list);
    rewind_save(w, &w->files[at], buf_cstr(&gtids));
    /* With its old UUID, MySQL would give the GTIDs of the cut transactions to new ones. */
    if (!access(identity, F_OK)) {
        rewind_rename(w, identity, old_identity);
        run_say(w->r, "auto.cnf was moved away, so the server gets a new server_uuid.");
    }
    rewind_rename_unlisted(w);
    for (size_t i = w->n_files - 1; i > at; i--) {
        LOCAL_STR(kept) = rewind_kept_path(w, w->files[i].path, "");
        LOCAL_BUF(index, TEXT_MAX);
        buf_bytes(&index, w->index.data, w->files[i - 1].index_end);
        rewind_end_file(w, &w->files[i - 1], w->files[i - 1].n);
        rewind_write(w, w->index_path, &index);
        rewind_rename(w, w->files[i].path, kept);
        run_say(w->r, "A later file is now %s.", kept);
    }
    rewind_end_file(w, &w->files[at], w->tail.offset);
    run_say(w->r, "Cut %" PRIu64 " transaction%s from %s: %s", w->tail.transactions,
            w->tail.transactions == 1 ? "" : "s", w->files[at].path, buf_cstr(&gtids));
}

static void rewind_put_json(struct rewind *w)
{
    struct json *j = &w->r->json;
    const char *file = w->tail.found ? w->files[w->first + w->tail.file].path : nullptr;
    LOCAL_STR(saved) = file && !w->r->options.dry_run ? rewind_kept_path(w, file, "") : nullptr;
    LOCAL_BUF(gtids, TEXT_MAX);
    if (file) {
        tail_print_gtids(&w->tail, &gtids);
    }
    json_str(j, "server", w->change->from);
    json_u64(j, "transactions", w->tail.transactions);
    json_str(j, "gtids", buf_cstr(&gtids));
    json_str(j, "file", file);
    json_str(j, "saved_in", saved);
    json_str(j, "start_options", ""); /* the gate adds them */
}

static void rewind_finish(struct rewind *w)
{
    struct run *r = w->r;
    rewind_put_json(w);
    if (w->tail.found && r->options.dry_run) {
        run_done(r, "Transactions that would be cut: %" PRIu64 ".", w->tail.transactions);
        return;
    }
    if (w->tail.found) {
        rewind_cut(w);
    } else {
        run_say(r,
                "The binlog has nothing that the cluster is missing, so there is nothing to cut.");
    }
    if (!w->options->gate_config) {
        run_done(r, "Start the server through its gate.");
    }
}

bool rewind_server(struct run *r, const struct rewind_options *options)
{
    /* The gate's account may run no other SHOW statements than these two. The changes come first:
     * that statement waits until the node is up to date. */
    if (!run_connect(r) || !run_read_changes(r) || !run_read_status_and_gtids(r)) {
        return false;
    }
    struct rewind *w = MEM_NEW(struct rewind, .r = r, .options = options, .dir = options->data_dir,
                               .locks = {-1, -1}, .index.max = TEXT_MAX);
    tail_init(&w->tail, r->held);
    if (!run_changes(r)->n) {
        run_fail(r, ERROR_not_replaced, MSG_NONE_PROMOTED);
    }
    if (rewind_become_server_user(w) && rewind_io(w, !access(w->dir, W_OK), "write to", w->dir)) {
        rewind_check_options(w);
        rewind_lock(w);
    }
    if (run_ok(r) && rewind_read_index(w) && rewind_find_change(w) && rewind_compare_end(w) &&
        rewind_check_not_released(w) && rewind_read_tail(w) &&
        !options->only_proves_unacknowledged && rewind_check_not_recovered(w)) {
        rewind_finish(w);
    }
    for (size_t i = 0; i < w->n_files; i++) {
        if (w->files[i].bytes) {
            munmap(w->files[i].bytes, w->files[i].n + 1);
        }
        mem_free(w->files[i].path);
    }
    for (size_t i = 0; i < 2 && w->locks[i] >= 0; i++) {
        close(w->locks[i]);
    }
    bool decided = !w->unanswered;
    tail_free(&w->tail);
    buf_free(&w->index);
    mem_free(w->files);
    mem_free(w->index_path);
    mem_free(w);
    return decided;
}
