/* salvage.c: saves the end of the binlog files before they are truncated at startup.
 *
 * Happy path: the directories are listed, because the checkpoint and its list may be damaged. Of
 * each file from the given position on, the format description and the complete transactions are
 * appended to a temporary file, which is then synced and renamed.
 *
 * Failure modes: after a power cut, a file may end in arbitrary data. It is used up to its first
 * invalid event. */
#include "storage/salvage.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "storage/dirs.h"
#include "storage/scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct tail { /* of one binlog file */
    uint64_t era;
    char name[FILELIST_NAME_SIZE];
    uint64_t head, from, end;
};

struct tails {
    struct env *env;
    const char *binlog_dir;
    const struct binlog_end *from;
    uint64_t era; /* whose directory is being listed */
    struct tail *items;
    size_t n;
};

static void note_file(void *arg, const char *name)
{
    struct tails *t = arg;
    int order = store_compare_names(t->era, name, t->from->era, t->from->name);
    if (order >= 0 && store_name_ok(name)) {
        t->items = mem_grow(t->items, t->n + 1, sizeof *t->items);
        t->items[t->n] = (struct tail){.era = t->era, .from = order ? 0 : t->from->offset};
        snprintf(t->items[t->n++].name, FILELIST_NAME_SIZE, "%s", name);
    }
}

static int compare_tails(const void *x, const void *y)
{
    const struct tail *a = x, *b = y;
    return store_compare_names(a->era, a->name, b->era, b->name);
}

[[nodiscard]] static int list_tails(struct tails *t, struct errmsg *em)
{
    LOCAL_NAMES(eras);
    int rv = dirs_list(t->env, t->binlog_dir, &eras, em);
    for (size_t i = 0; i < eras.n && !rv; i++) {
        char *rest;
        t->era = strtoull(eras.name[i], &rest, 10);
        LOCAL_STR(dir) = dirs_era(t->binlog_dir, t->era);
        if (t->era && t->era >= t->from->era && !*rest) {
            rv = env_list_dir(t->env, dir, note_file, t, em);
        }
    }
    if (t->n) {
        qsort(t->items, t->n, sizeof *t->items, compare_tails);
    }
    return rv;
}

static void scan_as_far_as_possible(struct env *env, const char *path, uint64_t from,
                                    struct scan_found *found)
{
    struct errmsg why;
    int rv = scan_transactions(env, path, from, found, &why);
    if (rv && rv != E_CORRUPT) {
        env_log(env, ENV_WARN, "cannot read all transactions of a binlog file: %s", why.text);
    }
}

static void measure_tails(struct tails *t, struct binlog_end *end)
{
    struct scan_found found = {.gtids = nullptr};
    for (size_t i = 0; i < t->n; i++) {
        struct tail *tail = &t->items[i];
        LOCAL_STR(path) = dirs_file(t->binlog_dir, tail->era, tail->name);
        scan_as_far_as_possible(t->env, path, tail->from, &found);
        tail->head = found.head;
        tail->from = tail->from > found.head ? tail->from : found.head;
        tail->end = found.end;
        if (found.end) {
            *end = (struct binlog_end){.era = tail->era, .offset = found.end, .gtids = found.gtids};
            memcpy(end->name, tail->name, sizeof end->name);
        }
    }
}

[[nodiscard]] static int copy_range(struct env_file *in, uint64_t from, uint64_t to,
                                    struct env_file *out, uint64_t *at, struct errmsg *em)
{
    struct scan_window window = {.bytes.max = SCAN_WINDOW};
    int rv = 0;
    while (from < to && !rv) {
        const uint8_t *bytes;
        size_t n = to - from < SCAN_WINDOW ? (size_t)(to - from) : SCAN_WINDOW;
        rv = scan_window_load(&window, in, from, n, to, &bytes, em);
        rv = rv ? rv : env_pwrite(out, bytes, n, *at, em);
        from += n;
        *at += n;
    }
    buf_free(&window.bytes);
    return rv;
}

[[nodiscard]] static int copy_tails(const struct tails *t, const char *to, struct errmsg *em)
{
    LOCAL_FILE(out);
    uint64_t at = 0;
    int rv = env_open(t->env, to, ENV_WRITE | ENV_CREATE | ENV_TRUNC, &out, em);
    for (const struct tail *tail = t->items; tail < t->items + t->n && !rv; tail++) {
        LOCAL_FILE(in);
        LOCAL_STR(path) = dirs_file(t->binlog_dir, tail->era, tail->name);
        if (tail->end) {
            rv = env_open(t->env, path, ENV_READ, &in, em);
            rv = rv ? rv : copy_range(in, at ? EVENT_MAGIC_SIZE : 0, tail->head, out, &at, em);
            rv = rv ? rv : copy_range(in, tail->from, tail->end, out, &at, em);
        }
    }
    return rv ? rv : env_sync(out, em);
}

[[nodiscard]] static int save_tails(const struct tails *t, const char *data_dir,
                                    const struct binlog_end *end, struct errmsg *em)
{
    LOCAL_FILE(earlier);
    LOCAL_STR(dir) = mem_printf("%s/salvage", data_dir);
    LOCAL_STR(tmp) = mem_printf("%s/tmp", dir);
    LOCAL_STR(path) = mem_printf("%s/%" PRIu64 ".%s.%" PRIu64, dir, end->era, end->name,
                                 end->offset);
    int rv = env_make_dir(t->env, data_dir, "salvage", em);
    /* An interrupted start may have saved the files, and truncated some of them since. */
    rv = rv ? rv : env_open(t->env, path, ENV_READ, &earlier, em);
    if (rv == E_NOTFOUND) {
        rv = copy_tails(t, tmp, em);
        rv = rv ? rv : env_rename(t->env, tmp, path, em);
    }
    if (rv) {
        (void)env_unlink(t->env, tmp, nullptr);
    }
    return rv ? rv : env_sync_dir(t->env, dir, em);
}

int salvage_save(struct env *env, const char *data_dir, const struct binlog_end *from,
                 struct binlog_end *end, struct errmsg *em)
{
    LOCAL_STR(binlog_dir) = mem_printf("%s/binlog", data_dir);
    struct tails t = {.env = env, .binlog_dir = binlog_dir, .from = from};
    *end = (struct binlog_end){.era = 0};
    int rv = list_tails(&t, em);
    measure_tails(&t, end);
    if (!rv && end->era) {
        rv = save_tails(&t, data_dir, end, em);
    }
    mem_free(t.items);
    return rv ? err_wrap(em, rv, "cannot save the end of the binlog files") : 0;
}

[[nodiscard]] static bool read_name(const char *name, struct binlog_end *end)
{
    char *first, *rest;
    const char *last = strrchr(name, '.');
    end->era = strtoull(name, &first, 10);
    if (!end->era || *first != '.' || last == first) {
        return false;
    }
    snprintf(end->name, sizeof end->name, "%.*s", (int)(last - first - 1), first + 1);
    end->offset = strtoull(last + 1, &rest, 10);
    return !*rest && store_name_ok(end->name);
}

int salvage_list(struct env *env, const char *data_dir, struct salvaged **first, struct errmsg *em)
{
    LOCAL_NAMES(names);
    LOCAL_STR(dir) = mem_printf("%s/salvage", data_dir);
    int rv = dirs_list(env, dir, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        struct salvaged item = {.next = *first};
        struct scan_found found = {.gtids = nullptr};
        if (read_name(names.name[i], &item.end)) {
            item.path = mem_printf("%s/%s", dir, names.name[i]);
            scan_as_far_as_possible(env, item.path, 0, &found);
            item.end.gtids = found.gtids;
            *first = mem_dup(&item, sizeof item);
        }
    }
    return rv;
}

void salvaged_free(struct salvaged *item)
{
    gtid_set_free(item->end.gtids);
    mem_free(item->path);
    mem_free(item);
}
