/* new_node.c: the files of a new node; see new_node.h. new_node_start.c starts the node. */
#include "tools/setup/new_node.h"

#include "build.h"
#include "protocol/admin/first_start.h"
#include "protocol/admin/ports.h"
#include "protocol/admin/site.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/input.h"
#include "tools/common/client/progress.h"
#include "tools/common/client/random.h"
#include "tools/setup/free_ports.h"
#include "tools/common/client/conn.h"

#include <dirent.h>
#include <errno.h>
#include <ini.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int FILE_MAX = 1 << 20;    /* bytes of a configuration or a secret */
constexpr int SOCKET_PATH_MAX = 107; /* bytes */

void new_node_say(const struct new_node *n, const char *fmt, ...)
{
    va_list ap;
    progress_clear();
    if (!n->options->json) {
        va_start(ap, fmt);
        vprintf(fmt, ap);
        va_end(ap);
        putchar('\n');
        fflush(stdout);
    }
}

/* ---- the options and the machine ---- */

[[nodiscard]] static int new_node_read_options(struct new_node *n)
{
    const struct setup_options *o = n->options;
    struct errmsg em;
    unsigned long port = 0;
    /* a port that the user has not given parses differently with another default */
    struct env_addr other;
    if (o->address && (env_addr_parse(o->address, 1, &n->address, &em) ||
                       env_addr_parse(o->address, 2, &other, &em))) {
        return report_usage("--address: %s", em.text);
    }
    n->address.port = o->address && n->address.port == other.port ? other.port : 0;
    if (n->address.is_path || !strcmp(n->address.host, "0.0.0.0") ||
        !strcmp(n->address.host, "::")) {
        return report_usage("--address: give the address at which other machines reach this one");
    }
    /* Debian's installer puts the machine's name into /etc/hosts with this address. */
    if (o->address && !env_host_is_loopback(n->address.host) &&
        conn_is_same_endpoint(&n->address,
                              &(struct env_addr){.host = "127.0.1.1", .port = n->address.port})) {
        report_warn(
            "%s is 127.0.1.1 in /etc/hosts, so other machines will not reach this node. Correct that line, or give an IP address",
            n->address.host);
    }
    if (o->client_port && input_read_number(o->client_port, UINT16_MAX, &port)) {
        return report_usage("--client-port: invalid port %s (1-65535)", o->client_port);
    }
    n->client_port = (uint16_t)port;
    return o->site && site_check(o->site, &em) ? report_usage("--site: %s", em.text) : OUTCOME_OK;
}

[[nodiscard]] static int new_node_find_user(struct new_node *n)
{
    const struct passwd *user = n->detached ? nullptr : getpwnam("holdfast");
    n->uid = user ? user->pw_uid : geteuid();
    n->gid = user ? user->pw_gid : getegid();
    if (n->detached) {
        return OUTCOME_OK;
    }
    if (access("/run/systemd/system", F_OK)) {
        return report_usage(
            "systemd is not running here; name a directory for the node: --dir DIR");
    }
    if (!user) {
        return report_usage(
            "the user holdfast is missing; install the package, or name a directory for the node: --dir DIR");
    }
    return geteuid() && !n->options->dry_run
               ? report_usage("only root can set up a service; use sudo, or --dir DIR")
               : OUTCOME_OK;
}

/* Also makes the missing directories above it. */
[[nodiscard]] static int new_node_make_directory(const char *path, mode_t mode)
{
    LOCAL_STR(made) = mem_printf("%s/", path);
    for (char *slash = made; (slash = strchr(slash + 1, '/'));) {
        *slash = 0;
        if (!file_make_directory(made, mode, nullptr)) {
            return report_error(ERROR_file_error, "cannot create %s: %s", made, strerror(errno));
        }
        *slash = '/';
    }
    return OUTCOME_OK;
}

[[nodiscard]] static int new_node_find_directory(struct new_node *n)
{
    const char *dir = local_clusters_dir(n->options->dir);
    char here[LOCAL_PATH_SIZE] = "";
    if (dir[0] != '/' && !getcwd(here, sizeof here)) {
        return report_error(ERROR_system_error, "the current directory is unknown: %s",
                            strerror(errno));
    }
    LOCAL_STR(path) = mem_printf("%s%s%s", here, here[0] ? "/" : "", dir);
    for (size_t end = strlen(path); end > 1 && path[end - 1] == '/';) {
        path[--end] = 0;
    }
    if (strlen(path) > SOCKET_PATH_MAX || path[strcspn(path, "\r\n;")]) {
        return report_usage(
            "--dir: the path is too long for a socket, or contains ; or a line break");
    }
    snprintf(n->dir, sizeof n->dir, "%s", path);
    return OUTCOME_OK;
}

[[nodiscard]] static int new_node_enter_directory(struct new_node *n)
{
    struct errmsg em;
    if (n->options->dry_run && access(n->dir, F_OK)) {
        return OUTCOME_OK;
    }
    if (new_node_make_directory(n->dir, 0755)) {
        return OUTCOME_FAILED;
    }
    if (local_clusters_become_owner(n->options->dir, &em)) {
        return report_error(ERROR_unsafe_owner, "%s", em.text);
    }
    return !n->options->dry_run && (n->lock = local_clusters_lock(n->dir, true)) < 0
               ? report_error(ERROR_file_error, "cannot lock %s: %s", n->dir, strerror(errno))
               : OUTCOME_OK;
}

int new_node_open(struct new_node *n, const struct setup_options *options,
                  struct setup_result *result)
{
    struct errmsg em;
    *result = (struct setup_result){.existed = false};
    n->options = options;
    n->result = result;
    n->cluster = &result->cluster;
    n->detached = local_clusters_own_dir(options->dir) != nullptr;
    int rv = new_node_read_options(n);
    rv = rv ? rv : new_node_find_user(n);
    rv = rv ? rv : new_node_find_directory(n);
    rv = rv ? rv : new_node_enter_directory(n);
    return !rv && local_clusters_read(&n->clusters, n->dir, &em)
               ? report_error(ERROR_file_error, "%s", em.text)
               : rv;
}

void new_node_close(struct new_node *n)
{
    if (n->lock >= 0) {
        close(n->lock);
    }
    n->lock = -1;
    local_clusters_free(&n->clusters);
}

/* ---- the name, and the paths that follow from it ---- */

/* Under systemd these are the directories that holdfast.service and holdfast@.service make. */
[[nodiscard]] static int new_node_lay_out(struct new_node *n, const char *name)
{
    struct local_cluster *c = n->cluster;
    const char *dash = strcmp(name, SERVICE_PLAIN) ? "-" : "", *instance = dash[0] ? name : "";
    LOCAL_STR(data) = n->detached ? mem_printf("%s/%s/data", n->dir, name)
                                  : mem_printf("/var/lib/holdfast%s%s%s", dash, instance,
                                               dash[0] ? "/data" : "");
    LOCAL_STR(socket) = n->detached ? mem_printf("%s/%s/sock", n->dir, name)
                                    : mem_printf("/run/holdfast%s%s/holdfast.sock", dash, instance);
    snprintf(c->name, sizeof c->name, "%s", name);
    snprintf(c->config, sizeof c->config, "%s/%s.conf", n->dir, name);
    snprintf(c->data_dir, sizeof c->data_dir, "%s", data);
    snprintf(c->socket.host, sizeof c->socket.host, "%s", socket);
    c->socket.is_path = true;
    return strlen(socket) > SOCKET_PATH_MAX
               ? report_usage(
                     "the path %s is too long for a socket; use a shorter directory or name",
                     socket)
               : OUTCOME_OK;
}

int new_node_name(struct new_node *n, const char *name)
{
    const struct local_cluster *found = local_clusters_find(&n->clusters, name);
    if (!local_cluster_name_is_valid(name)) {
        return report_usage("invalid name '%s'; give --name with letters, digits, - and _", name);
    }
    if (!strcmp(name, SERVICE_WATCH) || !strcmp(name, "drained")) {
        return report_usage("the name '%s' is reserved; give another one with --name", name);
    }
    if (found && found->error) {
        return report_error(ERROR_file_error, "cannot read %s: %s", found->config,
                            strerror(found->error));
    }
    snprintf(n->pending, sizeof n->pending, "%s/%s" PENDING_SUFFIX, n->dir, name);
    snprintf(n->secret, sizeof n->secret, "%s/%s%s%s", n->dir, name, n->detached ? "/" : ".",
             "secret");
    n->was_pending = !access(n->pending, F_OK);
    n->result->existed = found != nullptr;
    if (found) {
        *n->cluster = *found;
    } else if (new_node_lay_out(n, name)) {
        return OUTCOME_USAGE;
    }
    n->result->service = service_of_node(n->options->dir, n->cluster);
    return OUTCOME_OK;
}

void setup_list_remains(const char *dir_option, const struct local_cluster *c, struct buf *out)
{
    struct service s = service_of_node(dir_option, c);
    const char *dir = s.dir[0] ? s.dir : local_clusters_dir(nullptr);
    LOCAL_STR(secret) = mem_printf("%s/%s.secret", dir, c->name);
    buf_printf(out, "  the configuration  %s/%s.conf\n", dir, c->name);
    if (s.dir[0]) {
        buf_printf(out, "  secret, data, log  %s/%s\n", dir, c->name);
        return;
    }
    if (!access(secret, F_OK)) { /* a secret of another name may serve other clusters too */
        buf_printf(out, "  the secret         %s\n", secret);
    }
    buf_printf(out, "  the data           %s\n", c->data_dir);
    buf_printf(out, "  the service        systemctl disable --now %s\n", s.unit);
}

int new_node_refuse(const struct new_node *n, const char *why)
{
    LOCAL_BUF(remains, FILE_MAX);
    setup_list_remains(n->options->dir, n->cluster, &remains);
    remains.len--; /* the last line break */
    return report_error(
        ERROR_name_taken,
        "%s. Choose another name with --name. Or, if the earlier node is stopped permanently, delete what is left of it:\n%s",
        why, buf_cstr(&remains));
}

/* ---- the files ---- */

bool new_node_has_data(const struct new_node *n, const char *except)
{
    DIR *dir = opendir(n->cluster->data_dir);
    bool found = !dir && errno != ENOENT;
    for (struct dirent *file; dir && !found && (file = readdir(dir));) {
        found = file->d_name[0] != '.' && strcmp(file->d_name, "lost+found") != 0 &&
                (!except || strcmp(file->d_name, except) != 0);
    }
    if (dir) {
        closedir(dir);
    }
    return found;
}

[[nodiscard]] static int new_node_write(const struct new_node *n, const char *path,
                                        struct buf *text, uid_t uid, gid_t gid, mode_t mode)
{
    return n->options->dry_run || file_replace(path, text, uid, gid, mode)
               ? OUTCOME_OK
               : report_error(ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
}

static int refuse_any_key(void *, const char *, const char *, const char *)
{
    return 0;
}

/* The package's holdfast.conf has only comments, which stay. */
[[nodiscard]] static int new_node_check_remains(const struct new_node *n)
{
    const struct local_cluster *c = n->cluster;
    bool has_settings = ini_parse(c->config, refuse_any_key, nullptr) > 0;
    /* An interrupted init may have left that file. A node that joins must not find it. */
    bool has_data = new_node_has_data(n, n->was_pending && n->is_init ? NEW_CLUSTER_FILE : nullptr);
    const char *path = has_settings                                  ? c->config
                       : has_data                                    ? c->data_dir
                       : !n->was_pending && !access(n->secret, F_OK) ? n->secret
                                                                     : nullptr;
    LOCAL_STR(why) = path ? mem_printf("%s exists already", path) : nullptr;
    return path ? new_node_refuse(n, why) : OUTCOME_OK;
}

static int take_pending_key(void *arg, const char *section, const char *key, const char *value)
{
    struct new_node *n = arg;
    uint8_t claim[TOKEN_CLAIM_BYTES];
    if (!strcmp(key, "claim") && hex_read(value, claim, sizeof claim)) {
        hex_write(n->claim, claim, sizeof claim);
    } else if (!strcmp(key, "listen")) {
        (void)env_addr_parse(
            value, 0, strcmp(section, "raft") ? &n->cluster->mysql : &n->cluster->raft, nullptr);
    }
    return 1;
}

/* `addr` has the port of an interrupted command, or 0. */
[[nodiscard]] static int new_node_choose_port(const struct new_node *n, struct env_addr *addr,
                                              uint16_t given, uint16_t preferred)
{
    addr->port = given ? given : addr->port ? addr->port : preferred;
    memcpy(addr->host, n->address.host, sizeof addr->host);
    return free_ports_choose(n->dir, n->pending, addr, given != 0);
}

int new_node_reserve(struct new_node *n, uint16_t client_port, uint16_t member_port)
{
    struct local_cluster *c = n->cluster;
    char mysql[300], raft[300];
    LOCAL_BUF(text, FILE_MAX);
    (void)ini_parse(n->pending, take_pending_key, n);
    int rv = new_node_check_remains(n);
    rv = rv ? rv
            : new_node_choose_port(n, &c->raft, n->address.port,
                                   member_port ? member_port : PORT_MEMBERS);
    rv = rv ? rv
            : new_node_choose_port(n, &c->mysql, n->client_port,
                                   client_port ? client_port : PORT_CLIENTS);
    if (!rv && !n->claim[0]) {
        rv = random_hex(n->claim, TOKEN_CLAIM_BYTES);
    }
    if (rv) {
        return rv;
    }
    env_addr_format(&c->mysql, mysql, sizeof mysql);
    env_addr_format(&c->raft, raft, sizeof raft);
    buf_printf(&text,
               "# holdfast init or join has not finished. Run the same command again.\n"
               "claim = %s\n[mysql]\nlisten = %s\n[raft]\nlisten = %s\n",
               n->claim, mysql, raft);
    return new_node_write(n, n->pending, &text, geteuid(), getegid(), 0600);
}

/* A secret that is there already is from an interrupted command, and no node has used it. */
int new_node_write_secret(struct new_node *n, struct span secret)
{
    LOCAL_STR(home) = mem_printf("%s/%s", n->dir, n->cluster->name);
    LOCAL_SECRET(text, FILE_MAX);
    buf_bytes(&text, secret.data, secret.len);
    buf_str(&text, "\n");
    new_node_say(n, "  write %s", n->secret);
    if (n->detached && !n->options->dry_run && new_node_make_directory(home, 0700)) {
        return OUTCOME_FAILED;
    }
    return new_node_write(n, n->secret, &text, n->uid, n->gid, 0600);
}

int new_node_write_first_start(struct new_node *n)
{
    const char *dir = n->cluster->data_dir;
    LOCAL_STR(path) = mem_printf("%s/" NEW_CLUSTER_FILE, dir);
    LOCAL_BUF(text, FILE_MAX);
    if (n->options->dry_run) {
        return OUTCOME_OK;
    }
    if (new_node_make_directory(dir, 0700)) {
        return OUTCOME_FAILED;
    }
    buf_str(&text, "The node forms a new cluster at its next start, and deletes this file.\n");
    if (access(path, F_OK) && new_node_write(n, path, &text, n->uid, n->gid, 0600)) {
        return OUTCOME_FAILED;
    }
    /* Root gives the directory away last, and only if it is still root's. */
    struct owner owner;
    return owner_find(dir, &owner, nullptr) || (!owner.uid && lchown(dir, n->uid, n->gid))
               ? report_error(ERROR_file_error, "cannot change the owner of %s: %s", dir,
                              strerror(errno))
               : OUTCOME_OK;
}

int new_node_write_config(struct new_node *n, const struct env_addr *member, const char *token_id)
{
    const struct local_cluster *c = n->cluster;
    char mysql[300], raft[300], other[300];
    LOCAL_BUF(text, FILE_MAX);
    if (!file_read_config(c->config, &text, nullptr) && errno != ENOENT) {
        return report_error(ERROR_file_error, "cannot read %s: %s", c->config, strerror(errno));
    }
    env_addr_format(&c->mysql, mysql, sizeof mysql);
    env_addr_format(&c->raft, raft, sizeof raft);
    buf_printf(&text, "%s# Written by holdfast %s. You may edit it; see holdfast.conf(5).\n",
               text.len ? "\n" : "", token_id ? "join" : "init");
    buf_printf(&text, "[node]\nid = %" PRIu64 "\ndata_dir = %s\n", c->id, c->data_dir);
    if (n->options->site) {
        buf_printf(&text, "site = %s\n", n->options->site);
    }
    buf_printf(&text, "\n[mysql]\nlisten = %s\nsocket = %s\n", mysql, c->socket.host);
    buf_printf(&text, "\n[raft]\nlisten = %s\nsecret_file = %s\n", raft, n->secret);
    env_addr_format(member, other, sizeof other);
    if (token_id) {
        buf_printf(&text, "join = %s\njoin_token_id = %s\n", other, token_id);
    } else {
        buf_printf(
            &text,
            "# The node's own address: if it loses its data, it waits until a member calls.\n"
            "join = %s\n",
            other);
    }
    new_node_say(n, "  write %s", c->config);
    return new_node_write(n, c->config, &text, geteuid(), getegid(), 0644);
}

int new_node_finish(struct new_node *n)
{
    return n->options->dry_run || file_remove(n->pending) || errno == ENOENT
               ? OUTCOME_OK
               : report_error(ERROR_file_error, "cannot remove %s: %s", n->pending,
                              strerror(errno));
}
