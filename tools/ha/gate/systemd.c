/* systemd.c: the files outside of the data directory with which systemd runs the gate. */
#include "tools/ha/gate/systemd.h"

#include "build.h"
#include "protocol/base/mem.h"
#include "tools/backup/create/host.h"
#include "tools/backup/create/program.h"
#include "tools/common/client/file.h"
#include "tools/common/client/input.h"
#include "tools/ha/gate/rebuild.h"
#include "tools/ha/gate/start.h"
#include "tools/server/host/systemctl.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_SHARED_SECTION \
    "the configuration has the section %s, so the gate's options would also reach another server. Give each server its own file, and name it with --server-config FILE"
/* clang-format on */

constexpr int TEXT_MAX = 16 << 20; /* max bytes of a file */

#define SERVICE ".service"
#define HEADING "# Written by holdfast gate install. To remove it: holdfast gate uninstall\n"

/* The server's files and socket may be anywhere, also in /home or /tmp. The guard reads /sys and
 * /proc/sys, and the server's entry in /proc. A denied system call fails instead of killing the
 * process. holdfast-backup.service has the same lines. */
static const char RESTRICTIONS[] =
    "LockPersonality=yes\nNoNewPrivileges=yes\nPrivateDevices=yes\nProtectClock=yes\n"
    "ProtectControlGroups=yes\nProtectKernelLogs=yes\nProtectKernelModules=yes\n"
    "ProtectKernelTunables=yes\nProtectSystem=full\n"
    "RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK\n"
    "RestrictRealtime=yes\nSystemCallArchitectures=native\nSystemCallErrorNumber=EPERM\n"
    "SystemCallFilter=@system-service pidfd_open pidfd_send_signal\n";

static const char GUARD_RESTRICTIONS[] =
    "CapabilityBoundingSet=\nMemoryDenyWriteExecute=yes\nRestrictNamespaces=yes\nRestrictSUIDSGID=yes\n";

/* Root opens files of other users, and starts and ends processes as these users. MySQL's packages
 * give mysqld CAP_SYS_NICE, and MariaDB's may give it CAP_IPC_LOCK. The kernel refuses to start
 * such a program if the capability is not in this set. The last three lines let root build the
 * sandbox (tools/backup/create/sandbox.h). */
static const char REBUILD_RESTRICTIONS[] =
    "CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_KILL CAP_SETGID CAP_SETUID\n"
    "CapabilityBoundingSet=CAP_IPC_LOCK CAP_SYS_NICE\n"
    "SystemCallFilter=landlock_create_ruleset landlock_add_rule landlock_restrict_self\n"
    "CapabilityBoundingSet=CAP_NET_ADMIN CAP_SYS_ADMIN\n"
    "RestrictNamespaces=ipc mnt net\n"
    "SystemCallFilter=mount umount2\n";

#define FIELD(key, member) \
    {key "=", offsetof(struct installation, member), sizeof(((struct installation *)0)->member)}

/* The lines of the drop-in's section X-Holdfast, which systemd ignores. */
static const struct field {
    const char *key;
    size_t offset, size;
} FIELDS[] = {FIELD("Unit", unit),
              FIELD("ServerId", server_id),
              FIELD("ServerConfig", server_config),
              FIELD("DataDir", data_dir),
              FIELD("Credentials", credentials),
              FIELD("OptionFile", option_file),
              FIELD("IncludedFrom", included_from)};
constexpr int N_FIELDS = sizeof FIELDS / sizeof *FIELDS;

static char *directory_of(const char *path)
{
    return mem_printf("%.*s", (int)(strrchr(path, '/') - path), path);
}

static bool ends_with(const char *text, const char *ending)
{
    size_t n = strlen(text), m = strlen(ending);
    return n >= m && !strcmp(text + n - m, ending);
}

/* ---- names ---- */

char *systemd_unit_name(const char *name)
{
    return mem_printf("%s%s", name, ends_with(name, SERVICE) ? "" : SERVICE);
}

/* Returns the server's unit as a part of other names: mariadb@shop.service becomes mariadb-shop. */
static char *systemd_stem(const struct installation *in)
{
    char *stem = mem_printf("%.*s", (int)(strlen(in->unit) - strlen(SERVICE)), in->unit);
    for (char *at; (at = strchr(stem, '@'));) {
        *at = '-';
    }
    return stem;
}

static char *systemd_guard_unit(const struct installation *in)
{
    LOCAL_STR(stem) = systemd_stem(in);
    return mem_printf("holdfast-guard-%s" SERVICE, stem);
}

/* /var/lib/holdfast-NAME is for the node of a cluster, which may have any name. */
char *systemd_state_directory(const struct installation *in)
{
    LOCAL_STR(stem) = systemd_stem(in);
    return mem_printf("/var/lib/holdfast_gate-%s", stem);
}

char *systemd_preload_path(const struct installation *in)
{
    LOCAL_STR(stem) = systemd_stem(in);
    return mem_printf("/run/" GATE_NAME "-%s.env", stem);
}

struct local_options systemd_local_options(const struct installation *in)
{
    return (struct local_options){.data_dir = in->data_dir,
                                  .server_config = in->server_config[0] ? in->server_config
                                                                        : nullptr};
}

static char *systemd_drop_in_path(const struct installation *in)
{
    return mem_printf(SYSTEMD_DIR "/%s.d/" SYSTEMD_DROP_IN, in->unit);
}

/* The control group of a service ends with its name: "0::/system.slice/mariadb.service". */
static char *systemd_unit_of(pid_t pid)
{
    LOCAL_STR(path) = mem_printf("/proc/%d/cgroup", (int)pid);
    LOCAL_BUF(text, TEXT_MAX);
    if (input_read_path(path, &text) || !buf_cstr(&text)[0]) {
        return nullptr;
    }
    for (char *rest = (char *)text.data, *line; (line = strsep(&rest, "\n"));) {
        if (strstr(line, "/system.slice/") && ends_with(line, SERVICE)) {
            return mem_str(strrchr(line, '/') + 1);
        }
    }
    return nullptr;
}

char *systemd_service_of(struct run *r, pid_t pid)
{
    LOCAL_STR(unit) = systemd_unit_of(pid);
    char path[PATH_MAX];
    if (!unit || !systemd_is_running() || !program_find("systemctl", path)) {
        return nullptr;
    }
    const char *argv[] = {path, "show", "--value", "--property=MainPID", "--", unit, nullptr};
    LOCAL_PROGRAM(p) =
        program_start(r, &(struct program_options){argv, .owner = {geteuid(), getegid()}});
    const char *line = program_wait(r, p) ? program_read_line(p) : nullptr;
    return line && strtol(line, nullptr, 10) == pid ? mem_str(unit) : nullptr;
}

static bool systemd_check_word(struct run *r, const char *word)
{
    return !word[strcspn(word, " \t\n\"'\\$%;#")] ||
           run_fail(r, ERROR_service_setup,
                    "'%s' has a character that needs quoting in a unit; use a simpler name", word);
}

bool systemd_plan(struct run *r, const struct local_server *s, pid_t pid, const char *unit,
                  struct installation *in)
{
    LOCAL_STR(name) = unit ? systemd_unit_name(unit) : systemd_unit_of(pid);
    LOCAL_STR(etc) = directory_of(HOLDFAST_CONFIG_FILE);
    if (!systemd_is_running()) {
        return run_fail(
            r, ERROR_service_setup,
            "systemd is not running here. Give --dir DIR, and put the gate around the server's command");
    }
    if (s->config.instance_group[0]) {
        return run_fail(r, ERROR_service_setup, MSG_SHARED_SECTION, s->config.instance_group);
    }
    if (!name || strchr(name, '/') || strlen(name) >= sizeof in->unit) {
        return run_fail(r, ERROR_service_setup,
                        "the server's systemd unit is unknown; name it with --unit NAME");
    }
    snprintf(in->unit, sizeof in->unit, "%s", name);
    LOCAL_STR(stem) = systemd_stem(in);
    snprintf(in->server_id, sizeof in->server_id, "%" PRIu32, s->server_id);
    snprintf(in->credentials, sizeof in->credentials, "%s/gate-%s.cnf", etc, stem);
    snprintf(in->data_dir, sizeof in->data_dir, "%s", s->dir);
    if (s->options.server_config && !realpath(s->options.server_config, in->server_config)) {
        run_fail(r, ERROR_file_error, "cannot find %s: %s", s->options.server_config,
                 strerror(errno));
    }
    return systemd_check_word(r, in->unit) && systemd_check_word(r, in->server_config) &&
           systemd_check_word(r, in->data_dir) && run_ok(r);
}

bool systemd_read_drop_in(struct run *r, const char *path, struct installation *in)
{
    LOCAL_BUF(text, TEXT_MAX);
    *in = (struct installation){};
    if (input_read_path(path, &text)) {
        return run_fail(r, ERROR_file_error, "cannot read %s: %s", path, strerror(errno));
    }
    char *rest = strstr(buf_cstr(&text), "[X-Holdfast]\n");
    for (char *line; (line = strsep(&rest, "\n"));) {
        for (const struct field *f = FIELDS; f < FIELDS + N_FIELDS; f++) {
            if (!strncmp(line, f->key, strlen(f->key))) {
                snprintf((char *)in + f->offset, f->size, "%s", line + strlen(f->key));
            }
        }
    }
    return (ends_with(in->unit, SERVICE) && in->option_file[0]) ||
           run_fail(r, ERROR_service_setup,
                    "%s was changed manually: its section [X-Holdfast] is incomplete", path);
}

void systemd_find_drop_ins(glob_t *found)
{
    *found = (glob_t){};
    (void)glob(SYSTEMD_DIR "/*.service.d/" SYSTEMD_DROP_IN, 0, nullptr, found);
}

bool systemd_read_unit(struct run *r, const char *unit, struct installation *in)
{
    LOCAL_STR(path) = mem_printf(SYSTEMD_DIR "/%s.d/" SYSTEMD_DROP_IN, unit);
    return systemd_read_drop_in(r, path, in);
}

/* ---- files and commands ---- */

void systemd_make_directory_of(const char *path)
{
    LOCAL_STR(dir) = directory_of(path);
    (void)file_make_directory(dir, 0755, nullptr);
}

static bool systemd_write(struct run *r, const char *path, struct buf *content)
{
    run_say(r, "  write %s", path);
    if (!run_ok(r) || r->options.dry_run) {
        return run_ok(r);
    }
    systemd_make_directory_of(path);
    return local_file_write(r, path, content, 0, 0, 0644);
}

bool systemd_remove(struct run *r, const char *path)
{
    if (run_ok(r) && !access(path, F_OK)) {
        run_say(r, "  remove %s", path);
        if (!r->options.dry_run && !file_remove(path)) {
            run_fail(r, ERROR_file_error, "cannot remove %s: %s", path, strerror(errno));
        }
    }
    return run_ok(r);
}

/* ---- the server's options ---- */

/* Removes the !include line from the user's file. wanted: appends it again, as the last line. */
static bool systemd_set_include(struct run *r, const struct installation *in, bool wanted)
{
    LOCAL_STR(line) = mem_printf("\n!include %s\n", in->option_file);
    LOCAL_SECRET(old, TEXT_MAX);
    LOCAL_SECRET(new, TEXT_MAX);
    struct stat st;
    /* The owner of the directory gets the new file, and so must be able to read the old one. */
    LOCAL_STR(dir) = directory_of(in->included_from);
    struct owner owner;
    (void)owner_find(dir, &owner, nullptr);
    AS_OWNER(owner);
    if (stat(in->included_from, &st) || !file_read_config(in->included_from, &old, nullptr)) {
        return (!wanted && errno == ENOENT) || run_fail(r, ERROR_file_error, "cannot read %s: %s",
                                                        in->included_from, strerror(errno));
    }
    const char *text = buf_cstr(&old), *at = strstr(text, line);
    const char *after = at ? at + strlen(line) : "";
    buf_printf(&new, "%.*s%s%s%s", (int)(at ? (size_t)(at - text) : old.len), text,
               after[0] ? "\n" : "", after, wanted ? line : "");
    run_say(r, "  %s the line !include %s in %s", wanted ? "add" : "remove", in->option_file,
            in->included_from);
    return r->options.dry_run ||
           local_file_write(r, in->included_from, &new, st.st_uid, st.st_gid, st.st_mode & 0777);
}

/* Reads the configuration as the server will. The gate's options have won if it changes nothing to
 * give them once more. */
static bool systemd_options_win(struct run *r, const struct local_server *s)
{
    struct server_config read = {.with_gate = true, .skips_unreadable = true};
    LOCAL_BUF(options, TEXT_MAX);
    server_config_read(r, s->options.server_config, &read);
    struct server_config again = read;
    start_put_options(s, &options);
    LOCAL_STR(lines) = mem_str(buf_cstr(&options));
    for (char *rest = lines, *line; (line = strsep(&rest, "\n"));) {
        server_config_take_line(&again, line);
    }
    return r->options.dry_run || !memcmp(&read, &again, sizeof read);
}

void systemd_put_options(const struct local_server *s, struct buf *text)
{
    buf_str(text, HEADING "# The gate opens the server again, in the init file.\n[mysqld]\n");
    start_put_options(s, text);
}

static bool systemd_write_options(struct run *r, const struct local_server *s, const char *dir,
                                  const char *name, struct installation *in)
{
    LOCAL_BUF(text, TEXT_MAX);
    LOCAL_STR(path) = mem_printf("%s/%s", dir, name);
    snprintf(in->option_file, sizeof in->option_file, "%s", path);
    systemd_put_options(s, &text);
    return systemd_check_word(r, path) && systemd_write(r, path, &text);
}

/* A file in the last !includedir leaves the user's files as they are, so that is tried first. */
bool systemd_add_options(struct run *r, const struct local_server *s, struct installation *in)
{
    LOCAL_STR(drop_in) = systemd_drop_in_path(in);
    struct installation earlier;
    struct owner owner;
    char dir[PATH_MAX];
    /* The file of an earlier install may be at the other place, where nobody would remove it. */
    if (!access(drop_in, F_OK) && systemd_read_drop_in(r, drop_in, &earlier)) {
        systemd_remove_options(r, &earlier);
    }
    /* Whoever can change the configuration must not choose a directory for root to write in. */
    if (s->config.last_include_dir[0] && file_resolve(s->config.last_include_dir, dir) &&
        !owner_find(dir, &owner, nullptr) && (!s->config.author || s->config.author == owner.uid)) {
        if (!systemd_write_options(r, s, dir, "zz-" GATE_NAME ".cnf", in) ||
            systemd_options_win(r, s)) {
            return run_ok(r);
        }
        systemd_remove(r, in->option_file);
    }
    if (!s->config.last_file[0] || !file_resolve(s->config.last_file, in->included_from)) {
        return run_fail(r, ERROR_service_setup,
                        "name the server's configuration file with --server-config FILE");
    }
    /* Oracle's RPM does not include this directory, but SELinux labels its files for the server. */
    bool is_rpm = !strcmp(in->included_from, "/etc/my.cnf") && !s->config.last_include_dir[0] &&
                  !access("/etc/my.cnf.d", F_OK);
    LOCAL_STR(beside) = is_rpm ? mem_str("/etc/my.cnf.d") : directory_of(in->included_from);
    LOCAL_STR(name) = mem_printf(GATE_NAME "-%s.cnf", in->server_id);
    return systemd_write_options(r, s, beside, name, in) && systemd_set_include(r, in, true);
}

bool systemd_remove_options(struct run *r, const struct installation *in)
{
    return run_ok(r) && (!in->included_from[0] || systemd_set_include(r, in, false)) &&
           systemd_remove(r, in->option_file);
}

/* ---- the units ---- */

/* `key`: what comes before the program in the line. */
static void systemd_put_command(struct run *r, const struct installation *in, const char *key,
                                const char *verb, struct buf *text)
{
    char program[PATH_MAX] = "";
    if (!realpath("/proc/self/exe", program)) {
        run_fail(r, ERROR_system_error, "cannot find the path of this program: %s",
                 strerror(errno));
    }
    systemd_check_word(r, program);
    buf_printf(text, "%s%s gate %s", key, program, verb);
    if (in->credentials[0]) {
        buf_printf(text, " --defaults-file %s", in->credentials);
    }
    buf_printf(text, " --data-dir %s%s%s\n", in->data_dir,
               in->server_config[0] ? " --server-config " : "", in->server_config);
}

static void systemd_put_restrictions(const struct installation *in, const char *own,
                                     struct buf *text)
{
    buf_printf(text, "%s%s", RESTRICTIONS, own);
    if (!strncmp(in->data_dir, "/usr/", strlen("/usr/"))) { /* as in /usr/local/mysql/data */
        buf_printf(text, "ReadWritePaths=-%s\n", in->data_dir);
    }
}

/* Returns the path of a unit for the rebuild. */
static char *systemd_rebuild_path(const struct installation *in, const char *type)
{
    LOCAL_STR(stem) = systemd_stem(in);
    return mem_printf(SYSTEMD_DIR "/holdfast-rebuild-%s.%s", stem, type);
}

static void systemd_add_rebuild_units(struct run *r, struct installation in)
{
    LOCAL_STR(watcher) = systemd_rebuild_path(&in, "path");
    LOCAL_STR(service) = systemd_rebuild_path(&in, "service");
    LOCAL_BUF(text, TEXT_MAX);
    buf_printf(
        &text,
        HEADING
        "[Unit]\nDescription=Holdfast's requests to rebuild %s\nDefaultDependencies=no\nPartOf=%s\n\n"
        "[Path]\nPathExists=%s/" REBUILD_REQUEST "\n",
        in.unit, in.unit, in.data_dir);
    systemd_write(r, watcher, &text);
    buf_reset(&text);
    buf_printf(
        &text,
        HEADING
        "[Unit]\nDescription=Holdfast's rebuild of %s\nDocumentation=man:holdfast(1)\n\n[Service]\n",
        in.unit);
    LOCAL_STR(environment) = backup_host_path(nullptr, "environment");
    buf_printf(&text, "EnvironmentFile=-%s\n", environment);
    in.credentials[0] = 0; /* root must not obey a file of the server's user */
    systemd_put_command(r, &in, "ExecStart=", "rebuild", &text);
    systemd_put_restrictions(&in, REBUILD_RESTRICTIONS, &text);
    systemd_write(r, service, &text);
}

/* A node on this machine has to start before the gate asks, and to stop after `leave`. */
static void systemd_put_nodes(struct buf *text)
{
    LOCAL_STR(etc) = directory_of(HOLDFAST_CONFIG_FILE);
    LOCAL_STR(pattern) = mem_printf("%s/*.conf", etc);
    glob_t found = {};
    buf_str(text, " holdfast" SERVICE);
    (void)glob(pattern, 0, nullptr, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *name = strrchr(found.gl_pathv[i], '/') + 1;
        if (strcmp(found.gl_pathv[i], HOLDFAST_CONFIG_FILE) != 0) {
            buf_printf(text, " holdfast@%.*s" SERVICE, (int)(strlen(name) - strlen(".conf")), name);
        }
    }
    globfree(&found);
}

bool systemd_add_units(struct run *r, const struct local_server *s, const struct installation *in)
{
    LOCAL_STR(guard) = systemd_guard_unit(in);
    LOCAL_STR(guard_path) = mem_printf(SYSTEMD_DIR "/%s", guard);
    LOCAL_STR(drop_in_path) = systemd_drop_in_path(in);
    LOCAL_BUF(text, TEXT_MAX);
    /* Commits wait for the guard, so it stops after the server, and is restarted at once. Its
     * children end with it, and systemd must not wait for one that a hung volume holds. */
    buf_printf(&text,
               HEADING "[Unit]\nDescription=Holdfast's guard of %s\nDocumentation=man:holdfast(1)\n"
                       "PartOf=%s\nBefore=%s\nStartLimitIntervalSec=0\n\n"
                       "[Service]\nUser=%u\nGroup=%u\nRestart=always\nRestartSec=100ms\n"
                       "WatchdogSec=5\nKillSignal=SIGKILL\nSuccessExitStatus=SIGKILL\n"
                       "KillMode=process\n",
               in->unit, in->unit, in->unit, (unsigned)s->user.uid, (unsigned)s->user.gid);
    systemd_put_command(r, in, "ExecStart=", "guard", &text);
    systemd_put_restrictions(in, GUARD_RESTRICTIONS, &text);
    systemd_write(r, guard_path, &text);

    LOCAL_STR(watcher) = systemd_rebuild_path(in, "path");
    systemd_add_rebuild_units(r, *in);

    buf_reset(&text);
    buf_printf(&text,
               HEADING "[Unit]\nWants=network-online.target %s %s\nAfter=network-online.target",
               guard, strrchr(watcher, '/') + 1);
    systemd_put_nodes(&text);
    buf_str(&text, "\n\n[Service]\n# A crashed source waits for a majority of the nodes.\n"
                   "TimeoutStartSec=infinity\n");
    if (s->dialect.preloads_barrier) {
        LOCAL_STR(preload) = systemd_preload_path(in);
        buf_printf(&text, "# This adds the barrier to LD_PRELOAD.\nEnvironmentFile=-%s\n", preload);
    }
    struct installation as_root = *in;
    as_root.credentials[0] = 0; /* root must not obey a file of the server's user */
    systemd_put_command(r, &as_root, "ExecStartPre=-+", "options starting --unit %n", &text);
    systemd_put_command(r, in, "ExecStartPre=", "run", &text);
    systemd_put_command(r, in, "ExecStop=-", "leave", &text);
    systemd_put_command(r, &as_root, "ExecStopPost=-+", "options stopped --unit %n", &text);
    buf_str(&text, "\n[X-Holdfast]\n");
    for (const struct field *f = FIELDS; f < FIELDS + N_FIELDS; f++) {
        buf_printf(&text, "%s%s\n", f->key, (const char *)in + f->offset);
    }
    systemd_write(r, drop_in_path, &text);
    return systemctl_run(r, "daemon-reload", nullptr) && systemctl_run(r, "restart", guard);
}

bool systemd_remove_units(struct run *r, const struct installation *in)
{
    LOCAL_STR(guard) = systemd_guard_unit(in);
    LOCAL_STR(guard_path) = mem_printf(SYSTEMD_DIR "/%s", guard);
    LOCAL_STR(drop_in_path) = systemd_drop_in_path(in);
    LOCAL_STR(drop_in_dir) = directory_of(drop_in_path);
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && !systemctl_run(r, "stop", guard)) {
        run_recover(r, attempt, "cannot stop the guard");
    }
    systemd_remove(r, guard_path);
    LOCAL_STR(watcher) = systemd_rebuild_path(in, "path");
    LOCAL_STR(service) = systemd_rebuild_path(in, "service");
    if (!access(watcher, F_OK) && !systemctl_run(r, "stop", strrchr(watcher, '/') + 1)) {
        run_recover(r, attempt, nullptr);
    }
    systemd_remove(r, watcher);
    systemd_remove(r, service);
    LOCAL_STR(preload) = systemd_preload_path(in);
    systemd_remove(r, preload);
    if (systemd_remove(r, drop_in_path) && !r->options.dry_run) {
        (void)rmdir(drop_in_dir); /* fails if the user has drop-ins there */
    }
    return systemctl_run(r, "daemon-reload", nullptr);
}
