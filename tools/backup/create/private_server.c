/* private_server.c: starts and stops a database server on a copied data directory.
 *
 * An init file creates an account with a random name, so that no replayed statement can name it.
 * --skip-grant-tables would not do: with it, the server loads no plugins, and refuses statements on
 * accounts and events. The account has no EXECUTE, because MariaDB calls the functions in a view
 * when information_schema is read. The socket is in /tmp, because its path must be short.
 *
 * The command line overrides every path that the operator's option file could share with a running
 * server. Options that only some servers know have the prefix "loose". */
#include "tools/backup/create/private_server.h"

#include "protocol/base/mem.h"
#include "tools/common/client/progress.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define RELAY_LOG "holdfast-relay"
#define DEFAULT_KEYRING "/var/lib/mysql-keyring" /* in MySQL's packages */
#define HEURISTIC "--tc-heuristic-recover"
#define VALUE_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.:;,"

constexpr int NO_TIMEOUT_S = 2147483; /* the highest wait_timeout that all servers accept */

static const char FIXED_OPTIONS[] =
    /* isolation */
    "--skip-networking\n--skip-log-bin\n--event-scheduler=OFF\n--read-only=OFF\n"
    "--loose-skip-slave-start\n--loose-skip-replica-start\n"
    "--loose-rpl-semi-sync-master-enabled=OFF\n--loose-rpl-semi-sync-slave-enabled=OFF\n"
    "--skip-log-error\n--general-log=OFF\n--slow-query-log=OFF\n--loose-symbolic-links=OFF\n"
    "--relay-log=" RELAY_LOG "\n--relay-log-index=" RELAY_LOG ".index\n--relay-log-purge=ON\n"
    "--innodb-data-home-dir=./\n--innodb-log-group-home-dir=./\n--innodb-undo-directory=./\n"
    "--innodb-temp-data-file-path=ibtmp1:12M:autoextend\n"
    /* Only the clean shutdown has to be durable. */
    "--innodb-flush-log-at-trx-commit=0\n--innodb-fast-shutdown=1\n--skip-innodb-doublewrite\n"
    "--innodb-buffer-pool-load-at-startup=OFF\n--innodb-buffer-pool-dump-at-shutdown=OFF\n"
    /* The source has already accepted each statement. */
    "--max-allowed-packet=1G\n--innodb-strict-mode=OFF\n--loose-strict-password-validation=OFF\n"
    "--loose-simple-password-check=OFF\n--loose-cracklib-password-check=OFF\n--loose-password-reuse-check=OFF\n";

/* ---- checks ---- */

static bool private_is_zone(const char *value)
{
    return !value[strspn(value, VALUE_CHARACTERS "+/<>")] && value[0] != '/' && value[0] != ':' &&
           !strstr(value, "..");
}

/* The C library would silently use UTC. A POSIX rule, such as CET-1CEST,M3.5.0, needs no file. */
static void private_check_zone_file(struct run *r, const char *zone)
{
    LOCAL_STR(path) = mem_printf("/usr/share/zoneinfo/%s", zone);
    bool is_rule = strpbrk(zone, "0123456789") && zone[strcspn(zone, "/,")] != '/';
    if (!is_rule && access(path, R_OK)) {
        run_fail(r, ERROR_unknown_time_zone,
                 "the server's time zone is %s, which this machine does not know. Install tzdata",
                 zone);
    }
}

/* A manifest is untrusted. Any other option, or a path, could make the server write outside its
 * directory or load a library. */
static bool private_put_settings(struct run *r, const struct backup_manifest *m, struct buf *lines)
{
    static const char *const names[] = {SERVER_DATA_SETTINGS};
    LOCAL_STR(all) = mem_str(m->settings);
    for (char *rest = all, *value; (value = strsep(&rest, "\n"));) {
        const char *name = strsep(&value, "=");
        bool is_known = false;
        for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
            is_known = is_known || !strcmp(name, names[i]);
        }
        if (value && !strcmp(name, SYSTEM_ZONE_SETTING) && private_is_zone(value)) {
            private_check_zone_file(r, value);
            buf_printf(lines, "TZ=%s\n", value); /* see private_launch */
        } else if (is_known && value &&
                   (strstr(name, "time_zone") ? private_is_zone(value)
                                              : !value[strspn(value, VALUE_CHARACTERS)])) {
            buf_printf(lines, "--loose-%s=%s\n", name, value);
        } else if (name[0] || value) {
            run_fail(r, ERROR_backup_damaged,
                     "the backup has an unknown or invalid setting: %.64s=%.100s", name,
                     value ? value : "");
        }
    }
    return run_ok(r);
}

bool private_server_check_settings(struct run *r, const struct backup_manifest *m)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    return private_put_settings(r, m, &lines);
}

bool private_server_find_program(struct run *r, const struct private_server_options *o,
                                 const struct backup_manifest *m, char path[PATH_MAX])
{
    struct dialect data = dialect_of_greeting(m->server_version);
    return program_need(r, o->program ? o->program : data.server_programs, path);
}

bool private_server_check(struct run *r, const struct private_server_options *o,
                          const struct backup_manifest *m)
{
    struct dialect data = dialect_of_greeting(m->server_version);
    char path[PATH_MAX];
    if (!private_server_check_settings(r, m) || !private_server_find_program(r, o, m, path)) {
        return false;
    }
    const char *argv[] = {path, "--no-defaults", "--version", nullptr}, *version = nullptr;
    LOCAL_PROGRAM(p) = program_start(r, &(struct program_options){.argv = argv, .owner = o->owner});
    program_wait(r, p);
    for (const char *line; !version && (line = program_read_line(p));) {
        version = strstr(line, " Ver ");
    }
    version = version ? version + strlen(" Ver ") : "unknown";
    struct dialect found = dialect_of_greeting(version);
    if (!dialect_can_open_data(&found, &data)) {
        run_fail(
            r, ERROR_wrong_server_version,
            "the backup is of version %s, but %s has version %.*s. Install that version, or name its server with --server-program",
            m->server_version, path, (int)strcspn(version, " "), version);
    }
    return run_ok(r);
}

/* ---- the start ---- */

/* An option file can name any file, such as a key or a plugin. MySQL's keyring plugins also open
 * their file for writing, and keep a copy beside it. */
struct confinement private_server_confinement(const struct private_server_options *o,
                                              char keyring[PATH_MAX])
{
    if (!o->config) {
        return (struct confinement){.readable = {DEFAULT_KEYRING}};
    }
    const char *file = o->config->keyring_file, *slash = strrchr(file, '/');
    snprintf(keyring, PATH_MAX, "%.*s", slash ? (int)(slash - file) : PATH_MAX,
             slash ? file : DEFAULT_KEYRING);
    return (struct confinement){.readable = {"/"}, .writable = {keyring}};
}

/* The number that follows `label` in a file of the kernel. UINT64_MAX: there is none. */
static uint64_t private_read_number(const char *path, const char *label)
{
    char text[4096] = "", *end;
    FILE *file = fopen(path, "re");
    if (file) {
        text[fread(text, 1, sizeof text - 1, file)] = '\0';
        fclose(file);
    }
    const char *at = strstr(text, label);
    uint64_t n = at ? strtoull(at + strlen(label), &end, 10) : 0;
    return at && end > at + strlen(label) ? n : UINT64_MAX;
}

/* A replay reads a page for nearly each row that is not cached, so its speed depends on this. But
 * another server may run on this machine, and grow meanwhile. So the pool takes a quarter of the
 * memory that is free now, or of the limit of a container. */
static uint64_t private_buffer_pool(const struct backup_manifest *m)
{
    const uint64_t chunk = 128 << 20;
    uint64_t kib = private_read_number("/proc/meminfo", "MemAvailable:");
    uint64_t limit = private_read_number("/sys/fs/cgroup/memory.max", "");
    uint64_t memory = kib == UINT64_MAX ? 0 : kib * 1024;
    uint64_t bytes = (memory < limit ? memory : limit) / 4;
    uint64_t chunks = (m->restored_size < bytes ? m->restored_size : bytes) / chunk;
    return (chunks ? chunks : 1) * chunk;
}

static bool private_write_init_file(struct run *r, struct private_server *p, uint32_t *server_id)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    if (password_make(p->password) || getentropy(server_id, sizeof *server_id)) {
        return run_fail(r, ERROR_system_error,
                        "cannot generate a password: no random numbers are available");
    }
    *server_id = *server_id >> 2 | 1u << 30;
    snprintf(p->user, sizeof p->user, "holdfast_private_%08" PRIx32, *server_id);
    buf_printf(&sql,
               "CREATE USER %s@localhost IDENTIFIED BY '%s';\n"
               "GRANT ALL ON *.* TO %s@localhost WITH GRANT OPTION;\n"
               "REVOKE EXECUTE ON *.* FROM %s@localhost;\n",
               p->user, p->password, p->user, p->user);
    return scratch_write(r, &p->scratch, "init.sql", &sql);
}

static void private_put_options(struct run *r, const struct private_server *p,
                                const struct server_config *config, const struct backup_manifest *m,
                                struct buf *lines)
{
    const char *tmp = p->scratch.path;
    if (config) {
        buf_printf(lines, "--defaults-file=%s\n", config->last_file);
    } else {
        buf_printf(lines, "--no-defaults\n--innodb-buffer-pool-size=%" PRIu64 "\n",
                   private_buffer_pool(m));
    }
    private_put_settings(r, m, lines);
    buf_str(lines, FIXED_OPTIONS);
    buf_str(lines, dialect_of_greeting(m->server_version).private_start_options);
    buf_printf(lines, "--datadir=%s\n--tmpdir=%s\n", p->dir, strchr(p->dir, ':') ? tmp : p->dir);
    buf_printf(lines, "--socket=%s/sock\n--pid-file=%s/pid\n--init-file=%s/init.sql\n", tmp, tmp,
               tmp);
    buf_printf(
        lines,
        "--loose-master-info-file=%s/master.info\n--loose-relay-log-info-file=%s/relay-log.info\n",
        tmp, tmp);
    buf_printf(lines, "--secure-file-priv=%s\n--relay-log-space-limit=%" PRIu64 "\n", tmp,
               scratch_free_space(p->dir) / 2);
    buf_str(lines, p->scratch.owner.uid ? "" : "--user=root\n");
}

/* A server listens before it has run the init file, but answers only afterwards. */
static bool private_connect(struct run *r, struct private_server *p)
{
    LOCAL_STR(path) = mem_printf("%s/sock", p->scratch.path);
    struct server *s = &p->server;
    bool refused = false;
    struct errmsg em;
    *s = (struct server){.name = "the private server",
                         .extra_time = NO_TIMEOUT_S,
                         .stops_at_signal = true,
                         .is_private = true};
    (void)env_addr_parse(path, 0, &s->addr, nullptr);
    struct conn_opts opts = {.addr = s->addr,
                             .user = p->user,
                             .password = p->password,
                             .connect_ms = r->node->timeout * 1000,
                             .answer_ms = r->node->timeout * 1000};
    while (!s->conn && run_check_interrupt(r)) {
        progress_show(0, 0, "starting the private server");
        if ((program_poll(r, p->process, 10) || refused) && run_ok(r)) {
            run_fail(r, ERROR_program_failed, "cannot log in to the private server: %s",
                     refused ? em.text : "it has ended");
            program_explain(r, p->process);
        } else if (run_ok(r)) {
            AS_OWNER(p->scratch.owner);
            (void)conn_open(&opts, &s->conn, &refused, &em);
        }
    }
    progress_clear();
    return run_ok(r) && server_begin_session(r, s) &&
           server_ask(r, s, "SET SESSION wait_timeout = %d, net_write_timeout = %d", NO_TIMEOUT_S,
                      NO_TIMEOUT_S) &&
           server_identify(r, s) && server_look(r, s);
}

static bool private_launch(struct run *r, struct private_server *p, const char *path,
                           const struct confinement *confinement, const char *lines,
                           const char *last)
{
    LOCAL_STR(words) = mem_str(lines);
    const char **argv = mem_array(strlen(words) + 4, sizeof *argv);
    size_t n = 0;
    const char *env[2] = {nullptr};
    argv[n++] = path;
    for (char *rest = words; rest;) {
        const char *line = strsep(&rest, "\n");
        if (strncmp(line, "TZ=", 3) == 0) {
            env[0] = line;
        } else {
            argv[n++] = line;
        }
    }
    argv[n] = last;
    server_close(&p->server);
    program_free(&p->process);
    p->process = program_start(r, &(struct program_options){argv, env, .owner = p->scratch.owner,
                                                            .dir = p->dir,
                                                            .confinement = confinement});
    mem_free(argv);
    return private_connect(r, p);
}

bool private_server_start(struct run *r, struct private_server *p,
                          const struct private_server_options *o, const struct backup_manifest *m,
                          const char *dir)
{
    char path[PATH_MAX], keyring[PATH_MAX];
    struct confinement confinement = private_server_confinement(o, keyring);
    confinement.writable[1] = p->scratch.path;
    uint32_t server_id = 0;
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    snprintf(p->dir, sizeof p->dir, "%s", dir);
    if (strchr(dir, '\n')) {
        return run_fail_usage(r, "the name of the directory contains a newline");
    }
    if (!private_server_find_program(r, o, m, path) ||
        !scratch_make(r, &p->scratch, "/tmp", o->owner) ||
        !private_write_init_file(r, p, &server_id)) {
        return false;
    }
    private_put_options(r, p, o->config, m, &lines);
    buf_printf(&lines, "--server-id=%" PRIu32, server_id);
    /* A copy can have transactions that parallel appliers had prepared, but not logged. Without a
     * binlog, MariaDB must be told to roll them back. Some versions then exit, and ask for a
     * restart. */
    struct attempt attempt = run_attempt(r);
    private_launch(r, p, path, &confinement, buf_cstr(&lines), nullptr);
    for (int i = 0; i < 2 && !run_ok(r) && program_log_has(p->process, HEURISTIC); i++) {
        run_recover(r, attempt, nullptr);
        private_launch(r, p, path, &confinement, buf_cstr(&lines),
                       i ? nullptr : HEURISTIC "=ROLLBACK");
    }
    return run_ok(r);
}

/* ---- the end ---- */

static void private_remove_relay_logs(const struct private_server *p)
{
    AS_OWNER(p->scratch.owner);
    DIR *dir = opendir(p->dir);
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        if (!strncmp(entry->d_name, RELAY_LOG, strlen(RELAY_LOG))) {
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    if (dir) {
        closedir(dir);
    }
}

bool private_server_stop(struct run *r, struct private_server *p)
{
    server_ask(r, &p->server, "DROP USER IF EXISTS %s@localhost", p->user);
    struct attempt attempt = run_attempt(r);
    if (!server_ask(r, &p->server, "SHUTDOWN") && !p->server.conn) {
        run_recover(r, attempt, nullptr); /* the exit status tells */
    }
    conn_close(p->server.conn);
    p->server.conn = nullptr;
    while (run_check_interrupt(r) && !program_poll(r, p->process, 100)) {
        progress_show(0, 0, "stopping the private server");
    }
    progress_clear();
    if (run_ok(r)) {
        private_remove_relay_logs(p);
    }
    return run_ok(r);
}

void private_server_free(struct private_server *p)
{
    server_close(&p->server);
    program_free(&p->process);
    scratch_remove(&p->scratch);
    explicit_bzero(p, sizeof *p);
}
