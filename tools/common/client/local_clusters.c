/* local_clusters.c: finds the clusters that have a node on this machine.
 *
 * Failure modes: a file that cannot be read, or has an invalid name, is listed with its error,
 * because an overview or a drain must not miss a cluster. An invalid value is skipped: holdfastd
 * refuses it, and says why. */
#include "tools/common/client/local_clusters.h"

#include "build.h"
#include "protocol/admin/drain.h"
#include "protocol/admin/ports.h"
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

constexpr int NAMES_SHOWN = 8; /* in an error message */

static const char SUFFIX[] = ".conf";

const char *local_clusters_own_dir(const char *option)
{
    const char *dir = option ? option : getenv("HOLDFAST_DIR");
    return dir && dir[0] ? dir : nullptr;
}

const char *local_clusters_dir(const char *option)
{
    const char *dir = local_clusters_own_dir(option);
    return dir ? dir : HOLDFAST_CONFIG_DIR;
}

int local_clusters_become_owner(const char *option, struct errmsg *em)
{
    const char *dir = local_clusters_own_dir(option);
    return dir ? owner_become_of(dir, em) : 0;
}

/* Anybody who can open a file can lock it, so the directory itself will not do. */
int local_clusters_lock(const char *dir, bool wait)
{
    LOCAL_STR(path) = mem_printf("%s/.lock", dir);
    int fd = file_create(path, 0600);
    if (fd >= 0 && flock(fd, wait ? LOCK_EX : LOCK_EX | LOCK_NB)) {
        int failure = errno;
        close(fd);
        errno = failure;
        return -1;
    }
    return fd;
}

bool local_cluster_name_is_valid(const char *name)
{
    size_t n = 0;
    while (isalnum((unsigned char)name[n]) || (n && (name[n] == '-' || name[n] == '_'))) {
        n++;
    }
    return n && n < LOCAL_NAME_SIZE && !name[n];
}

static int take_config_key(void *arg, const char *section, const char *key, const char *value)
{
    struct local_cluster *c = arg;
    char name[64];
    snprintf(name, sizeof name, "%s.%s", section, key);
    if (!strcmp(name, "node.id")) {
        c->id = strtoull(value, nullptr, 10);
    } else if (!strcmp(name, "node.data_dir")) {
        snprintf(c->data_dir, sizeof c->data_dir, "%s", value);
    } else if (!strcmp(name, "mysql.socket")) {
        snprintf(c->socket.host, sizeof c->socket.host, "%s", value);
    } else if (!strcmp(name, "mysql.listen")) {
        (void)env_addr_parse(value, PORT_CLIENTS, &c->mysql, nullptr);
    } else if (!strcmp(name, "raft.listen")) {
        (void)env_addr_parse(value, PORT_MEMBERS, &c->raft, nullptr);
    } else if (!strcmp(name, "raft.join") && !strchr(value, ',')) {
        (void)env_addr_parse(value, PORT_MEMBERS, &c->join, nullptr);
    } else if (!strcmp(name, "raft.join_token_id")) {
        snprintf(c->join_token_id, sizeof c->join_token_id, "%s", value);
    } else if (!strcmp(name, "http.listen")) {
        (void)env_addr_parse(value, PORT_HTTP, &c->http, nullptr);
    }
    return 1;
}

/* False: the file is not a node's configuration, or is the package's template. */
[[nodiscard]] static bool read_config_file(struct local_cluster *c, const char *dir,
                                           const char *file)
{
    size_t n = strlen(file), name_length = n - strlen(SUFFIX);
    if (n <= strlen(SUFFIX) || file[0] == '.' || strcmp(file + name_length, SUFFIX) != 0) {
        return false;
    }
    *c = (struct local_cluster){.data_dir = HOLDFAST_DATA_DIR,
                                .socket = {.host = HOLDFAST_SOCKET, .is_path = true}};
    snprintf(c->name, sizeof c->name, "%.*s", (int)name_length, file);
    snprintf(c->config, sizeof c->config, "%s/%s", dir, file);
    c->error = ini_parse(c->config, take_config_key, c) == -1 ? errno : 0;
    bool is_node = c->id || (c->error && c->error != ENOENT);
    if (name_length >= sizeof c->name || !local_cluster_name_is_valid(c->name)) {
        c->error = EINVAL;
        for (char *at = c->name; *at; at++) { /* the name goes into pages and labels unquoted */
            *at = isalnum((unsigned char)*at) ? *at : '.';
        }
    }
    return is_node;
}

int local_cluster_check(const struct local_cluster *c, struct errmsg *em)
{
    if (c->error == EINVAL) {
        return err_set(
            em, E_INVALID,
            "%s: invalid cluster name (up to %d letters, digits, - and _); rename the file, or move it away if no node uses it",
            c->config, LOCAL_NAME_SIZE - 1);
    }
    return c->error ? err_set(em, E_IO, "cannot read %s: %s", c->config, strerror(c->error)) : 0;
}

static int compare_cluster_names(const void *a, const void *b)
{
    return strcmp(((const struct local_cluster *)a)->name, ((const struct local_cluster *)b)->name);
}

int local_clusters_read(struct local_clusters *list, const char *dir, struct errmsg *em)
{
    struct dirent **files;
    local_clusters_free(list);
    if (strlen(dir) >= LOCAL_PATH_SIZE) {
        return err_set(em, E_INVALID, "the directory's path is longer than %d bytes",
                       LOCAL_PATH_SIZE - 1);
    }
    int n = scandir(dir, &files, nullptr, nullptr);
    if (n < 0) {
        return errno == ENOENT ? 0 : err_set(em, E_IO, "cannot read %s: %s", dir, strerror(errno));
    }
    list->all = mem_new(((size_t)n + 1) * sizeof *list->all);
    for (int i = 0; i < n; i++) {
        list->n += read_config_file(&list->all[list->n], dir, files[i]->d_name);
        list->is_drained = list->is_drained || !strcmp(files[i]->d_name, DRAIN_FILE);
        free(files[i]);
    }
    free(files);
    qsort(list->all, list->n, sizeof *list->all, compare_cluster_names);
    return 0;
}

const struct local_cluster *local_clusters_find(const struct local_clusters *list, const char *name)
{
    for (size_t i = 0; i < list->n; i++) {
        if (!strcmp(list->all[i].name, name)) {
            return &list->all[i];
        }
    }
    return nullptr;
}

const struct local_cluster *local_clusters_pick(const struct local_clusters *list, const char *dir,
                                                const char *name, struct errmsg *em)
{
    const struct local_cluster *c = name           ? local_clusters_find(list, name)
                                    : list->n == 1 ? list->all
                                                   : nullptr;
    LOCAL_BUF(names, 4096);
    for (size_t i = 0; i < list->n && i <= NAMES_SHOWN; i++) {
        buf_printf(&names, "%s%s", i ? ", " : "", i < NAMES_SHOWN ? list->all[i].name : "...");
    }
    if (!list->n) {
        err_set(em, E_INVALID, "no cluster is configured in %s; make one with: holdfast init", dir);
    } else if (!c && name) {
        err_set(em, E_INVALID, "unknown cluster '%s'; %s has: %s", name, dir, buf_cstr(&names));
    } else if (!c) {
        err_set(em, E_INVALID, "this machine has %zu clusters; choose one with -C NAME: %s",
                list->n, buf_cstr(&names));
    }
    return c && !local_cluster_check(c, em) ? c : nullptr;
}

void local_clusters_free(struct local_clusters *list)
{
    mem_free(list->all);
    *list = (struct local_clusters){};
}
