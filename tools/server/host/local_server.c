/* local_server.c: examines the configuration, binlog and process of the local database server. */
#include "tools/server/host/local_server.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/input.h"
#include "tools/server/host/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>

/* clang-format off */
#define MSG_DATA_DIRECTORY_UNUSABLE \
    "cannot use the data directory %s: %s.\n" \
    "Run this command as root or as the server's user, and name the server's configuration file with --server-config FILE"
/* clang-format on */

constexpr int TEXT_MAX = 16 << 20; /* max bytes of a file */

/* ---- files ---- */

static bool local_has(const struct local_server *s, const char *name)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    return !access(path, F_OK);
}

/* Returns the content of a file in the data directory; "": it cannot be read. */
static const char *local_read(const struct local_server *s, const char *name, struct buf *text)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    CHECK(geteuid() == s->user.uid);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0) {
        (void)input_read_all(fd, text);
        close(fd);
    }
    return buf_cstr(text);
}

bool local_file_write(struct run *r, const char *path, struct buf *content, uid_t uid, gid_t gid,
                      mode_t mode)
{
    return run_ok(r) &&
           (file_replace(path, content, uid, gid, mode) ||
            run_fail(r, ERROR_file_error, "cannot write %s: %s", path, strerror(errno)));
}

bool local_server_write(struct run *r, const struct local_server *s, const char *name,
                        struct buf *content)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    CHECK(geteuid() == s->user.uid);
    return run_ok(r) &&
           (file_replace_as_is(path, content, 0600) ||
            run_fail(r, ERROR_file_error, "cannot write %s: %s", path, strerror(errno)));
}

bool local_server_remove(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    if (run_ok(r) && (unlink(path) ? errno != ENOENT : !file_sync_directory_of(path))) {
        run_fail(r, ERROR_file_error, "cannot remove %s: %s", path, strerror(errno));
    }
    return run_ok(r);
}

/* The marker names the server, so that it means nothing in a copy of the data directory. */
static char *local_marker_text(const struct local_server *s, enum marker marker)
{
    return mem_printf("server %" PRIu32 " is %s\n", s->server_id,
                      marker == MARKER_WRITABLE ? "writable" : "readable");
}

enum marker local_marker_read(const struct local_server *s)
{
    LOCAL_BUF(text, TEXT_MAX);
    const char *found = local_read(s, GATE_MARKER_FILE, &text);
    for (enum marker marker = MARKER_READABLE; marker <= MARKER_WRITABLE; marker++) {
        LOCAL_STR(wanted) = local_marker_text(s, marker);
        if (!strcmp(found, wanted)) {
            return marker;
        }
    }
    return MARKER_NONE;
}

bool local_marker_set(struct run *r, const struct local_server *s, enum marker marker)
{
    LOCAL_STR(text) = local_marker_text(s, marker);
    LOCAL_BUF(content, TEXT_MAX);
    buf_str(&content, text);
    return marker == MARKER_NONE ? local_server_remove(r, s, GATE_MARKER_FILE)
                                 : local_server_write(r, s, GATE_MARKER_FILE, &content);
}

bool local_strict_read(const struct local_server *s)
{
    LOCAL_BUF(text, TEXT_MAX);
    return local_read(s, GATE_STRICT_FILE, &text)[0];
}

/* Creates a file with this line, or removes it if `line` is NULL. */
static bool local_flag_set(struct run *r, const struct local_server *s, const char *name,
                           const char *line)
{
    LOCAL_BUF(content, TEXT_MAX);
    if (!line == !local_read(s, name, &content)[0]) {
        return run_ok(r);
    }
    buf_printf(&content, "%s\n", line ? line : "");
    return line ? local_server_write(r, s, name, &content) : local_server_remove(r, s, name);
}

bool local_strict_set(struct run *r, const struct local_server *s, bool is_strict)
{
    return s->dialect.has_gtid_domains
               ? local_flag_set(r, s, GATE_STRICT_FILE, is_strict ? "gtid_strict_mode" : nullptr)
               : run_ok(r);
}

/* The file names the server, so that it means nothing in a copy of the data directory. */
bool local_armed_read(const struct local_server *s)
{
    LOCAL_BUF(text, TEXT_MAX);
    return strtoul(local_read(s, GATE_ARMED_FILE, &text), nullptr, 10) == s->server_id;
}

bool local_armed_set(struct run *r, const struct local_server *s, bool is_armed)
{
    LOCAL_STR(line) = mem_printf("%" PRIu32, s->server_id);
    return local_flag_set(r, s, GATE_ARMED_FILE, is_armed ? line : nullptr);
}

#define CRASHED " AFTER CRASH"
#define NEW_DATA " WITH NEW DATA"
#define REBUILT " AFTER REBUILD"

void local_news_put(struct start_news news, struct buf *words)
{
    buf_printf(words, "%s%s%s", news.crashed ? CRASHED : "", news.new_data ? NEW_DATA : "",
               news.rebuilt ? REBUILT : "");
}

bool local_server_is_remembered(const struct local_server *s)
{
    LOCAL_SECRET(last, TEXT_MAX);
    LOCAL_STR(own) = mem_printf("\nserver_id=%" PRIu32 "\n", s->server_id);
    return strstr(local_read(s, GATE_LAST_FILE, &last), own);
}

struct start_news local_news_read(const struct local_server *s)
{
    LOCAL_BUF(text, TEXT_MAX);
    const char *words = local_read(s, GATE_NEWS_FILE, &text);
    return (struct start_news){.untold = words[0],
                               .crashed = strstr(words, CRASHED),
                               .rebuilt = strstr(words, REBUILT),
                               .new_data = strstr(words, NEW_DATA) ||
                                           !local_server_is_remembered(s)};
}

bool local_news_keep(struct run *r, const struct local_server *s, const struct start_news *news)
{
    LOCAL_BUF(content, TEXT_MAX);
    if (!news) {
        return local_server_remove(r, s, GATE_NEWS_FILE);
    }
    buf_str(&content, "STARTED");
    local_news_put(*news, &content);
    buf_str(&content, "\n");
    return local_server_write(r, s, GATE_NEWS_FILE, &content);
}

/* ---- what the server is ---- */

#define ARMS_BARRIER "arms_barrier"

bool local_server_remember(struct run *r, const struct local_server *s)
{
    LOCAL_SECRET(text, TEXT_MAX);
    buf_printf(&text, "password=%s\ncredentials=%s\nsocket=%s\nserver_id=%" PRIu32 "\n",
               s->password, s->credentials, s->config.socket, s->server_id);
    buf_printf(&text, "max_user_connections=%s\nevent_scheduler=%s\n",
               s->config.max_user_connections, s->config.event_scheduler);
    buf_str(&text, s->arms_barrier ? ARMS_BARRIER "\n" : "");
    return local_server_write(r, s, GATE_LAST_FILE, &text);
}

static void local_recall(struct local_server *s)
{
    LOCAL_SECRET(text, TEXT_MAX);
    if (!local_read(s, GATE_LAST_FILE, &text)[0]) {
        return;
    }
    s->arms_barrier = strstr(buf_cstr(&text), "\n" ARMS_BARRIER "\n");
    for (char *rest = (char *)text.data, *line; (line = strsep(&rest, "\n"));) {
        if (!strncmp(line, "password=", 9)) {
            snprintf(s->password, sizeof s->password, "%s", line + 9);
        } else if (!strncmp(line, "credentials=", 12)) {
            snprintf(s->credentials, sizeof s->credentials, "%s", line + 12);
        } else if (strncmp(line, "server_id=", 10) != 0 || !s->config.server_id[0]) {
            /* the configured server_id wins: the file may have come with a copy of the data */
            server_config_take_line(&s->config, line);
        }
    }
}

/* Returns what follows `option` in a word of the server's command. NULL: it has no such word. */
static const char *local_command_option(const struct local_server *s, const char *option)
{
    for (char *const *word = s->options.command; word && *word; word++) {
        if (!strncmp(*word, option, strlen(option))) {
            return *word + strlen(option);
        }
    }
    return nullptr;
}

static bool local_read_config(struct run *r, struct local_server *s)
{
    const char *file = s->options.server_config ? s->options.server_config
                                                : local_command_option(s, "--defaults-file=");
    const char *extra = local_command_option(s, "--defaults-extra-file=");
    if (!local_command_option(s, "--no-defaults")) {
        server_config_read(r, file, &s->config);
    } else { /* MySQL then ignores its persisted variables, too */
        snprintf(s->config.persisted_globals_load, sizeof s->config.persisted_globals_load, "OFF");
    }
    if (extra) {
        server_config_read(r, extra, &s->config);
    }
    if (s->options.command) {
        server_config_take_words(&s->config, s->options.command);
        s->config.author = 0; /* the command obeys these files with our privileges in any case */
    }
    return run_ok(r);
}

static char *local_innodb_path(const struct local_server *s)
{
    return server_config_path(s->dir, s->config.innodb_home[0] ? s->config.innodb_home : ".",
                              "/ibdata1");
}

static bool local_fail_directory(struct run *r, const char *dir)
{
    return run_fail(r, ERROR_file_error, MSG_DATA_DIRECTORY_UNUSABLE, dir, strerror(errno));
}

static bool local_find_directory(struct run *r, struct local_server *s)
{
    const char *dir = s->options.data_dir    ? s->options.data_dir
                      : s->config.datadir[0] ? s->config.datadir
                                             : server_config_default_datadir();
    struct owner again; /* a link may be there only for a moment, and s->dir goes into units */
    if (!realpath(dir, s->dir)) {
        return local_fail_directory(r, dir);
    }
    if (strchr(s->dir, '\n')) { /* each further line would become an option of the server */
        return run_fail(r, ERROR_wrong_data_directory,
                        "%s leads to a directory whose path contains a newline", dir);
    }
    if (!server_config_find_user(r, &s->config, dir, &s->user) ||
        !server_config_find_user(r, &s->config, s->dir, &again) || again.uid != s->user.uid) {
        return run_fail(r, ERROR_unsafe_owner, "%s leads to %s, which belongs to another user", dir,
                        s->dir);
    }
    /* Otherwise the author could choose the user, by naming one of that user's directories. */
    if (!s->options.data_dir && s->config.author && s->config.author != s->user.uid) {
        return run_fail(
            r, ERROR_unsafe_owner,
            "the server's configuration can be changed by a user who does not own %s. If that is the right data directory, name it with --data-dir",
            dir);
    }
    AS_OWNER(s->user);
    if (access(s->dir, W_OK | X_OK)) {
        return local_fail_directory(r, dir);
    }
    LOCAL_STR(innodb) = local_innodb_path(s);
    if (access(innodb, F_OK) && !swap_is_interrupted(s)) {
        return run_fail(r, ERROR_wrong_data_directory,
                        "%s is missing. Initialize the server's data directory first", innodb);
    }
    snprintf(s->config.datadir, sizeof s->config.datadir, "%s", s->dir);
    s->dialect = dialect_of_data_directory(swap_finds(s, "mysql.ibd"),
                                           swap_finds(s, "aria_log_control"));
    return true;
}

bool local_server_find(struct run *r, const struct local_options *options, struct local_server *s)
{
    *s = (struct local_server){.options = *options,
                               .config.skips_unreadable = true,
                               .dialect = dialect_of(FLAVOUR_NONE, 0)};
    return local_read_config(r, s) && local_find_directory(r, s);
}

bool local_server_read(struct run *r, struct local_server *s, bool after_gate)
{
    LOCAL_SECRET(persisted, TEXT_MAX);
    if (s->dialect.has_set_persist) {
        server_config_take_persisted(&s->config, local_read(s, "mysqld-auto.cnf", &persisted));
    }
    if (after_gate) {
        local_recall(s);
    }
    if (s->options.credentials && !realpath(s->options.credentials, s->credentials)) {
        s->credentials[0] = 0;
    }
    s->server_id = (uint32_t)strtoul(s->config.server_id, nullptr, 10);
    if (!s->server_id) { /* during a recovery, the binlog may have a temporary one */
        LOCAL_BUF(mark, TEXT_MAX);
        s->server_id = (uint32_t)strtoul(local_read(s, GATE_UNSYNCED_FILE, &mark), nullptr, 10);
    }
    s->server_id = s->server_id ? s->server_id : local_binlog_server_id(s);
    return s->server_id ||
           run_fail(r, ERROR_server_setting,
                    "the server in %s has no server_id. Set one in its configuration", s->dir);
}

bool local_server_enter(struct run *r, struct local_server *s, bool after_gate)
{
    return server_config_become(r, s->user) && local_server_read(r, s, after_gate);
}

/* ---- the process ---- */

static pid_t local_file_locker(const char *dir, const char *name)
{
    LOCAL_STR(path) = server_config_path(dir, name, "");
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    bool locked = !fcntl(fd, F_GETLK, &lock) && lock.l_type != F_UNLCK;
    close(fd);
    return !locked ? 0 : lock.l_pid > 0 ? lock.l_pid : -1;
}

pid_t local_temporary_locker(const char *dir, const struct server_config *config)
{
    LOCAL_STR(home) = server_config_path(dir, config->innodb_home, "");
    pid_t pid = local_file_locker(home, "ibtmp1");
    pid = pid ? pid : local_file_locker(home, "#ib_16384_0.dblwr");
    return pid ? pid : local_file_locker(dir, "#innodb_temp/temp_1.ibt");
}

/* MySQL locks InnoDB's first file. MariaDB may not, but always locks that of Aria. */
pid_t local_server_locker(const struct local_server *s)
{
    LOCAL_STR(innodb) = local_innodb_path(s);
    AS_OWNER(s->user);
    pid_t pid = local_file_locker(s->dir, s->dialect.locks_aria_log ? "aria_log_control" : innodb);
    return pid ? pid : local_temporary_locker(s->dir, &s->config);
}

struct local_process local_process_open(pid_t pid)
{
    return (struct local_process){pid, (int)syscall(SYS_pidfd_open, pid, 0)};
}

static bool local_is_holdfast(pid_t pid)
{
    LOCAL_STR(path) = mem_printf("/proc/%d/comm", (int)pid);
    LOCAL_BUF(name, TEXT_MAX);
    return !input_read_path(path, &name) && !strcmp(buf_cstr(&name), "holdfast\n");
}

struct local_process local_server_process(struct run *r, const struct local_server *s)
{
    struct local_process p = {.pid = local_server_locker(s), .fd = -1};
    if (p.pid < 0) {
        run_fail(r, ERROR_system_error,
                 "the server on %s runs in another pid namespace. Run this command there", s->dir);
    } else if (p.pid) {
        p = local_process_open(p.pid);
        if (p.fd < 0 && errno != ESRCH) {
            run_fail(r, ERROR_system_error,
                     "cannot watch the server's process %d: %s (this needs Linux 5.3 or later)",
                     (int)p.pid, strerror(errno));
        }
        /* Look at the lock again: the pid may have gone to another process meanwhile. */
        if (local_is_holdfast(p.pid) || local_server_locker(s) != p.pid) {
            local_process_close(&p);
        }
    }
    return p;
}

bool local_process_has_ended(const struct local_process *p, int wait_ms)
{
    return poll(&(struct pollfd){.fd = p->fd, .events = POLLIN}, 1, wait_ms) > 0;
}

bool local_process_kill(struct run *r, const struct local_process *p)
{
    return !syscall(SYS_pidfd_send_signal, p->fd, SIGKILL, nullptr, 0) || errno == ESRCH ||
           run_fail(r, ERROR_system_error, "cannot kill the server's process %d: %s", (int)p->pid,
                    strerror(errno));
}

void local_process_close(struct local_process *p)
{
    if (p->fd >= 0) {
        close(p->fd);
    }
    p->fd = -1;
}

/* ---- logging in ---- */

static char *local_socket(const struct local_server *s)
{
    /* the defaults of Debian's packages, and of MySQL's for Red Hat */
    const char *usual = local_has(s, "mysql.sock") ? "mysql.sock" : "/run/mysqld/mysqld.sock";
    return server_config_path(s->dir, s->config.socket[0] ? s->config.socket : usual, "");
}

bool local_server_connect(struct run *r, const struct local_server *s, struct server *session)
{
    LOCAL_STR(path) = local_socket(s);
    return server_connect(r, session, path);
}

bool local_server_is_listening(const struct local_server *s)
{
    LOCAL_STR(path) = local_socket(s);
    struct env_addr socket;
    return !env_addr_parse(path, 0, &socket, nullptr) && conn_is_listening(&socket);
}

/* A server closes its socket when its shutdown begins. The file alone would prove nothing, because
 * somebody may have run `gate leave` without stopping the server. */
bool local_server_is_leaving(const struct local_server *s)
{
    LOCAL_BUF(text, TEXT_MAX);
    return local_read(s, GATE_LEFT_FILE, &text)[0] && !local_server_is_listening(s);
}

bool local_leaving_set(struct run *r, const struct local_server *s, bool is_leaving)
{
    LOCAL_BUF(content, TEXT_MAX);
    buf_str(&content, "read-only\n");
    return is_leaving ? local_server_write(r, s, GATE_LEFT_FILE, &content)
                      : local_server_remove(r, s, GATE_LEFT_FILE);
}

bool local_server_open(struct run *r, const struct local_server *s, struct server *session)
{
    LOCAL_STR(path) = local_socket(s);
    return server_open(r, session, path);
}

bool local_server_is(struct run *r, const struct local_server *s, struct server *session)
{
    char dir[PATH_MAX];
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    return realpath(server_value(r, session, "SELECT @@datadir"), dir) && !strcmp(dir, s->dir) &&
           (session->addr.is_path ||
            (session->server_id == s->server_id &&
             !strcmp(host, server_value(r, session, "SELECT @@hostname")))) &&
           local_server_locker(s);
}

bool local_server_log_in(struct run *r, const struct local_server *s, struct server *session)
{
    if (!s->password[0]) {
        return run_fail(r, ERROR_no_gate,
                        "no password in %s/" GATE_LAST_FILE ": no gate has started this server",
                        s->dir);
    }
    r->options.user = GATE_LOCAL_USER;
    snprintf(r->password, sizeof r->password, "%s", s->password);
    return local_server_connect(r, s, session);
}

bool local_server_take_lock(struct run *r, struct server *session, char name[SERVER_LOCK_SIZE])
{
    uint8_t random[SERVER_LOCK_SIZE / 2];
    if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random) {
        return run_fail(r, ERROR_system_error,
                        "cannot name a lock: no random numbers are available");
    }
    hex_write(name, random, sizeof random);
    return value_is_yes(server_value(r, session, "SELECT GET_LOCK('%s', 0)", name)) ||
           run_fail(r, ERROR_server_error, "%s refuses GET_LOCK", session->name);
}
