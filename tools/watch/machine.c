/* machine.c: holdfast-watch --all: its settings, and the clusters of the machine.
 *
 * Happy path: the directory of configuration files is read every few seconds, and each cluster in
 * it gets a struct watch. The overview and /metrics read the directory themselves, and ask all
 * nodes simultaneously on new connections. So they need no lock of any node.
 *
 * Failure mode: the directory cannot be read. The clusters that are known stay, and the overview
 * and /metrics answer with 503. */
#include "tools/watch/watch.h"

#include "protocol/base/mem.h"
#include "tools/common/client/overview.h"

#include <errno.h>
#include <ini.h>
#include <stdlib.h>
#include <string.h>

static struct {
    const char *dir;
    pthread_mutex_t lock; /* for `first`, which only the main thread changes */
    struct watch *first;
} machine = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- watch.ini ---- */

static int take_option(void *arg, const char *section, const char *key, const char *value)
{
    struct watch_options *o = arg;
    const struct {
        const char *name, **value;
    } texts[] = {{"http.listen", &o->listen},
                 {"http.ssl_cert", &o->cert},
                 {"http.ssl_key", &o->key},
                 {"http.logins_file", &o->logins_file},
                 {"alarm.command", &o->alarm_command}};
    LOCAL_STR(name) = mem_printf("%s.%s", section, key);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (!strcmp(name, texts[i].name)) { /* the command line has the last word */
            *texts[i].value = *texts[i].value ? *texts[i].value : mem_str(value);
            return 1;
        }
    }
    return 0;
}

int machine_read_options(struct watch_options *o)
{
    struct errmsg em;
    if (local_clusters_become_owner(o->dir, &em)) {
        return report_usage("%s", em.text);
    }
    machine.dir = local_clusters_dir(o->dir);
    LOCAL_STR(path) = mem_printf("%s/watch.ini", machine.dir);
    int line = ini_parse(path, take_option, o);
    if (line < 0 && errno != ENOENT) {
        return report_usage("cannot read %s: %s", path, strerror(errno));
    }
    if (line > 0) {
        return report_usage("%s:%d: unknown key or invalid value; see holdfast-watch(8)", path,
                            line);
    }
    o->listen = o->listen ? o->listen : "127.0.0.1";
    if ((http_is_public(o->listen) || o->cert || o->key || o->logins_file) &&
        !(o->cert && o->key && o->logins_file)) {
        return report_usage(
            "%s: [http] needs all of ssl_cert, ssl_key and logins_file, or a loopback address and none of them",
            path);
    }
    return o->logins_file ? login_read_file(o->logins_file) : OUTCOME_OK;
}

/* ---- the clusters ---- */

struct watch *machine_find(const char *name)
{
    pthread_mutex_lock(&machine.lock);
    struct watch *watch = machine.first;
    while (watch && strcmp(watch->cluster.name, name) != 0) {
        watch = watch->next;
    }
    if (watch) {
        watch->users++;
    }
    pthread_mutex_unlock(&machine.lock);
    return watch;
}

char *machine_only_cluster(void)
{
    pthread_mutex_lock(&machine.lock);
    char *name = machine.first && !machine.first->next ? mem_str(machine.first->cluster.name)
                                                       : nullptr;
    pthread_mutex_unlock(&machine.lock);
    return name;
}

static void forget_removed(const struct local_clusters *list)
{
    for (struct watch *watch = machine.first, *next; watch; watch = next) {
        const struct local_cluster *now = local_clusters_find(list, watch->cluster.name);
        next = watch->next;
        if (!now || now->error != watch->cluster.error ||
            strcmp(now->socket.host, watch->cluster.socket.host) != 0) {
            pthread_mutex_lock(&machine.lock);
            MEM_UNLINK(machine.first, watch);
            pthread_mutex_unlock(&machine.lock);
            watch->is_removed = true;
            watch_release(watch);
        }
    }
}

static void add_if_new(const struct local_cluster *cluster, const struct watch_options *o)
{
    struct watch *watch = machine_find(cluster->name);
    if (watch) {
        watch_release(watch);
        return;
    }
    LOCAL_STR(state_file) =
        mem_printf("%s/%s.alarms", o->alarm_state ? o->alarm_state : machine.dir, cluster->name);
    watch = watch_new(cluster, o->alarm_command, state_file);
    pthread_mutex_lock(&machine.lock);
    watch->next = machine.first;
    machine.first = watch;
    pthread_mutex_unlock(&machine.lock);
}

void machine_look(const struct watch_options *options)
{
    LOCAL_CLUSTERS(list);
    if (local_clusters_read(&list, machine.dir, nullptr)) {
        return;
    }
    forget_removed(&list);
    for (size_t i = 0; i < list.n; i++) {
        add_if_new(&list.all[i], options);
    }
}

/* ---- answers about all clusters ---- */

[[nodiscard]] static int read_clusters(struct local_clusters *list, struct buf *text)
{
    struct errmsg em;
    if (local_clusters_read(list, machine.dir, &em)) {
        buf_printf(text, "%s\n", em.text);
        return HTTP_UNAVAILABLE;
    }
    return HTTP_OK;
}

int machine_overview(struct buf *text)
{
    LOCAL_CLUSTERS(list);
    int code = read_clusters(&list, text);
    if (code == HTTP_OK) {
        overview_show(&list, LOCAL_NODES_QUICK_S, STATUS_AS_JSON, text);
    }
    return code;
}

int machine_metrics(struct buf *text)
{
    LOCAL_CLUSTERS(list);
    int code = read_clusters(&list, text);
    if (code == HTTP_OK) {
        metrics_of_clusters(&list, text);
    }
    return code;
}
