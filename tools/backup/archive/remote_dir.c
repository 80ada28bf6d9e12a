/* remote_dir.c: a directory as the storage of an archive. An object is a file, and its key is the
 * path. Folders are made when an object needs them, and removed with their last object.
 *
 * Failure mode: the file system is not mounted. Then the first folder of each key is missing, and
 * every call fails; none says that an object does not exist. */
#include "tools/backup/archive/remote_impl.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/new_file.h"
#include "tools/backup/archive/opener.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

constexpr int PUT_ATTEMPTS = 5;
constexpr int DEPTH_MAX = 16; /* folders; ends a loop of symbolic links */

[[nodiscard]] static int dir_open(struct remote *r, const char *place,
                                  const struct archive_access *, struct errmsg *em)
{
    if (!place[strspn(place, "/")] || strchr(place, '?')) {
        return err_set(em, E_INVALID, "invalid URL: file:// takes a directory, and no parameters");
    }
    r->directory = mem_str(r->url + strlen("file://"));
    return 0;
}

static void dir_close(struct remote *r)
{
    mem_free(r->directory);
}

/* The length of the part of a key's path that has to exist: the directory and the first folder. */
static size_t dir_fixed_part(const struct remote *r, const char *key)
{
    return strlen(r->directory) + (strchr(key, '/') ? 1 + strcspn(key, "/") : 0);
}

[[nodiscard]] static int dir_check_mounted(const struct remote *r, const char *key,
                                           struct errmsg *em)
{
    struct stat st;
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, key);
    path[dir_fixed_part(r, key)] = 0;
    if (opener_stat(path, &st) == 0) {
        return S_ISDIR(st.st_mode) ? 0 : err_set(em, E_IO, "%s is not a directory", path);
    }
    return errno == ENOENT
               ? err_set(em, E_IO, "the directory %s is missing; is its file system mounted?", path)
               : err_errno(em, errno, "%s", path);
}

[[nodiscard]] static int dir_create(struct remote *r, const char *folder, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, folder);
    int rv = dir_check_mounted(r, "", em);
    if (!rv && mkdir(path, 0750) && errno != EEXIST) {
        return err_errno(em, errno, "mkdir");
    }
    return rv ? rv : new_file_sync_path(path, strlen(r->directory), em);
}

[[nodiscard]] static int dir_write(struct remote *r, const char *path, size_t fixed,
                                   struct span bytes, struct errmsg *em)
{
    LOCAL_NEW_FILE(file);
    if (access(path, F_OK) == 0) {
        return err_set(em, E_EXISTS, "it exists already");
    }
    int rv = new_file_open(&file, path, fixed, em);
    for (size_t at = 0, n; !rv && at < bytes.len; at += n) {
        n = remote_portion(r, bytes.len - at);
        rv = remote_pace(r, n) ? new_file_write(&file, (struct span){bytes.data + at, n}, em)
                               : E_CANCELED;
    }
    return rv ? rv : new_file_publish(&file, em);
}

[[nodiscard]] static int dir_put(struct remote *r, const char *key, struct span bytes,
                                 struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, key);
    size_t fixed = dir_fixed_part(r, key);
    int rv = E_NOTFOUND;
    /* Another member may remove an empty folder just after this one has made it. */
    for (int i = 0; i < PUT_ATTEMPTS && rv == E_NOTFOUND; i++) {
        rv = dir_check_mounted(r, key, em);
        rv = rv ? rv : dir_write(r, path, fixed, bytes, em);
    }
    if (!rv || rv == E_EXISTS) { /* the writer of an existing file may have died before its sync */
        int synced = new_file_sync_path(path, fixed, em);
        rv = synced ? synced : rv;
    }
    return rv == E_NOTFOUND ? E_IO : rv;
}

[[nodiscard]] static int dir_read(struct remote *r, int fd, uint64_t from, size_t n,
                                  struct buf *out, struct errmsg *em)
{
    struct stat st;
    if (fstat(fd, &st)) {
        return err_errno(em, errno, "stat");
    }
    uint64_t size = (uint64_t)st.st_size, left = n;
    if (!n || from == REMOTE_TAIL) {
        left = n && n < size ? n : size;
        from = size - left;
    }
    if (left > out->max - out->len) {
        return err_set(em, E_TOOBIG, "it is larger than expected");
    }
    if (left && !buf_reserve(out, (size_t)left)) {
        return err_set(em, out->err, "%s", err_text(out->err));
    }
    while (left) {
        ssize_t got = pread(fd, out->data + out->len, remote_portion(r, (size_t)left), (off_t)from);
        if (got <= 0) {
            return got ? err_errno(em, errno, "read")
                       : err_set(em, E_CORRUPT, "it is shorter than expected");
        }
        out->len += (size_t)got;
        from += (size_t)got;
        left -= (size_t)got;
        if (!remote_pace(r, (size_t)got)) {
            return E_CANCELED;
        }
    }
    return 0;
}

[[nodiscard]] static int dir_get(struct remote *r, const char *key, uint64_t from, size_t n,
                                 struct buf *out, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, key);
    int fd = opener_open(path, 0);
    if (fd < 0 && errno == ENOENT) {
        int rv = dir_check_mounted(r, key, em);
        return rv ? rv : err_set(em, E_NOTFOUND, "it is missing");
    }
    if (fd < 0) {
        int rv = err_errno(em, errno, "open");
        return rv == E_NOTFOUND ? E_IO : rv;
    }
    int rv = dir_read(r, fd, from, n, out, em);
    close(fd);
    return rv;
}

[[nodiscard]] static int dir_remove(struct remote *r, const char *key, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, key);
    if (unlink(path) && errno != ENOENT) {
        return err_errno(em, errno, "unlink");
    }
    for (char *slash; (slash = strrchr(path, '/')) > path + dir_fixed_part(r, key);) {
        *slash = 0;
        if (rmdir(path)) {
            break;
        }
    }
    return dir_check_mounted(r, key, em);
}

[[nodiscard]] static int dir_walk(struct remote *r, const struct remote_listing *listing,
                                  const char *folder, unsigned depth, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", r->directory, folder);
    int fd = opener_open(path, O_DIRECTORY);
    DIR *dir = fd < 0 ? nullptr : fdopendir(fd);
    if (!dir) {
        int rv = errno == ENOENT ? 0 : err_errno(em, errno, "%s", path);
        if (fd >= 0) {
            close(fd);
        }
        return rv;
    }
    int rv = remote_goes_on(r) ? 0 : E_CANCELED;
    while (!rv) {
        struct stat st;
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            rv = errno && errno != ENOENT ? err_errno(em, errno, "%s", path) : 0;
            break;
        }
        const char *name = entry->d_name;
        if (name[0] == '.' || name[strspn(name, KEY_CHARACTERS)]) {
            continue;
        }
        LOCAL_STR(entry_path) = mem_printf("%s%s", path, name);
        if (opener_stat(entry_path, &st)) {
            rv = errno == ENOENT ? 0 : err_errno(em, errno, "%s", entry_path);
            continue;
        }
        bool is_folder = S_ISDIR(st.st_mode);
        LOCAL_STR(key) = mem_printf("%s%s%s", folder, name, is_folder ? "/" : "");
        if (!is_folder || !listing->deep) {
            listing->each(listing->arg, key, is_folder ? 0 : (uint64_t)st.st_size);
        } else if (depth < DEPTH_MAX) {
            rv = dir_walk(r, listing, key, depth + 1, em);
        }
    }
    closedir(dir);
    return rv;
}

[[nodiscard]] static int dir_list(struct remote *r, const struct remote_listing *listing,
                                  struct errmsg *em)
{
    int rv = dir_walk(r, listing, listing->folder, 0, em);
    return rv ? rv : dir_check_mounted(r, listing->folder, em);
}

const struct remote_kind REMOTE_DIRECTORY = {dir_open, dir_close,  dir_create, dir_put,
                                             dir_get,  dir_remove, dir_list};
