/* dirs.c: builds paths, validates binlog file names, and wraps directory operations. */
#include "storage/dirs.h"

#include "protocol/base/mem.h"
#include "storage/store.h"

#include <stdlib.h>
#include <stdio.h>
#include <string.h>

constexpr int NAME_MAX_BYTES = 255;
constexpr int ERA_DIGITS_MAX = 18;

/* ---- names ---- */

bool store_name_ok(const char *name)
{
    size_t n = strlen(name);
    size_t digits = n;
    while (digits > 0 && name[digits - 1] >= '0' && name[digits - 1] <= '9') {
        digits--;
    }
    if (n == 0 || n > NAME_MAX_BYTES || name[0] == '.' || digits == n || digits < 2 ||
        name[digits - 1] != '.') {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if ((unsigned char)name[i] < ' ' || name[i] == '/' || name[i] == 0x7f) {
            return false;
        }
    }
    return true;
}

const char *store_split_name(const char *name, uint64_t *era)
{
    size_t digits = strspn(name, "0123456789");
    bool splits = name[digits] == '/' || (name[digits] == '.' && strchr(name + digits + 1, '.'));
    if (digits == 0 || digits > ERA_DIGITS_MAX || name[0] == '0' || !splits) {
        return name;
    }
    *era = strtoull(name, nullptr, 10);
    return name + digits + 1;
}

/* ---- directories ---- */

int dirs_unlink(struct env *env, char *path, struct errmsg *em)
{
    int rv = env_unlink(env, path, em);
    mem_free(path);
    return rv == E_NOTFOUND ? 0 : rv;
}

int dirs_sync(struct env *env, char *path, struct errmsg *em)
{
    int rv = env_sync_dir(env, path, em);
    mem_free(path);
    return rv == E_NOTFOUND ? 0 : rv;
}

char *dirs_era(const char *dir, uint64_t era)
{
    return mem_printf("%s/%llu", dir, (unsigned long long)era);
}

char *dirs_file(const char *dir, uint64_t era, const char *name)
{
    return mem_printf("%s/%llu/%s", dir, (unsigned long long)era, name);
}

char *dirs_names_path(const char *dir, const char *name)
{
    return mem_printf("%s/%.*s.index", dir, (int)(strrchr(name, '.') - name), name);
}

int dirs_make_era(struct env *env, const char *dir, uint64_t era, struct errmsg *em)
{
    LOCAL_STR(name) = mem_printf("%llu", (unsigned long long)era);
    return env_make_dir(env, dir, name, em);
}

int dirs_sync_era(struct env *env, const char *binlog_dir, const char *index_dir, uint64_t era,
                  struct errmsg *em)
{
    int rv = dirs_sync(env, dirs_era(binlog_dir, era), em);
    return rv ? rv : dirs_sync(env, dirs_era(index_dir, era), em);
}

int dirs_replace(struct env *env, const char *path, const struct buf *content, struct errmsg *em)
{
    const char *name = strrchr(path, '/') + 1;
    LOCAL_STR(dir) = mem_printf("%.*s", (int)(name - 1 - path), path);
    return content->err ? err_set(em, content->err, "%s: %s", path, err_text(content->err))
                        : env_replace_file(env, dir, name, content->data, content->len, em);
}

static void dirs_add_name(void *arg, const char *name)
{
    struct dirs_names *names = arg;
    names->name = mem_grow(names->name, names->n + 1, sizeof *names->name);
    names->name[names->n++] = mem_str(name);
}

int dirs_list(struct env *env, const char *dir, struct dirs_names *names, struct errmsg *em)
{
    *names = (struct dirs_names){.n = 0};
    int rv = env_list_dir(env, dir, dirs_add_name, names, em);
    return rv == E_NOTFOUND ? 0 : rv;
}

void dirs_names_free(struct dirs_names *names)
{
    for (size_t i = 0; i < names->n; i++) {
        mem_free(names->name[i]);
    }
    mem_free(names->name);
    *names = (struct dirs_names){.n = 0};
}

void store_public_name(uint64_t era, const char *file, char name[STORE_PUBLIC_NAME_SIZE])
{
    int n = era ? snprintf(name, STORE_PUBLIC_NAME_SIZE, "%llu.", (unsigned long long)era) : 0;
    snprintf(name + n, FILELIST_NAME_SIZE, "%s", file);
}
