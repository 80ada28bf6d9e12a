/* secret_file.c: reads and writes the file with the members' secret; see secret_file.h.
 *
 * The file is overwritten in place, because a node must not be able to write to the directory of
 * its configuration. It is padded to one sector, which a disk writes completely or not at all. The
 * write that pads it only appends. */
#include "node/identity/secret_file.h"

#include "protocol/base/mem.h"

#include <ctype.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>

constexpr int SECRET_MIN = 16; /* bytes of the shortest secret that is allowed */
constexpr int SECTOR = 512;

static const char NEXT[] = "\nnext = ", PREVIOUS[] = "\nprevious = ";

static struct span span_trimmed(const uint8_t *data, size_t n)
{
    while (n && isspace(data[n - 1])) {
        n--;
    }
    return (struct span){data, n};
}

[[nodiscard]] static bool file_split_at(struct secret_file *file, const char *mark)
{
    const uint8_t *begin = file->current.data, *end = begin + file->current.len;
    const uint8_t *at = memmem(begin, file->current.len, mark, strlen(mark));
    if (at) {
        file->other = span_trimmed(at + strlen(mark), (size_t)(end - at) - strlen(mark));
        file->current = span_trimmed(begin, (size_t)(at - begin));
    }
    return at;
}

int secret_file_read(struct env *env, const char *path, struct buf *text, struct secret_file *file,
                     struct errmsg *em)
{
    int rv = env_read_file(env, path, text, em);
    if (rv) {
        return rv;
    }
    *file = (struct secret_file){.current = span_trimmed(text->data, text->len)};
    text->len = file->current.len;
    file->other_is_previous = text->len && file_split_at(file, PREVIOUS);
    bool has_other = file->other_is_previous || (text->len && file_split_at(file, NEXT));
    size_t least = has_other && file->other.len < file->current.len ? file->other.len
                                                                    : file->current.len;
    if (least < SECRET_MIN) {
        return err_set(
            em, E_INVALID,
            "%s: the secret has only %zu bytes, but needs at least %d; make one with: openssl rand -hex 32",
            path, least, SECRET_MIN);
    }
    return 0;
}

static bool is_of_other_cluster(const char *path, const struct config *own,
                                const uint16_t ports[CLUSTER_MEMBERS_MAX])
{
    struct config *other = mem_new(sizeof *other);
    struct errmsg em;
    bool shares = !config_read(path, other, &em) &&
                  !strcmp(other->raft_secret_file, own->raft_secret_file) &&
                  other->raft_listen.port != own->raft_listen.port;
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        shares &= other->raft_listen.port != ports[i];
    }
    mem_free(other);
    return shares;
}

/* The other cluster could not read its passwords after its next start. */
[[nodiscard]] static int check_is_own(const struct config *config,
                                      const uint16_t ports[CLUSTER_MEMBERS_MAX], struct errmsg *em)
{
    const char *slash = strrchr(config->path, '/');
    LOCAL_STR(pattern) = mem_printf("%.*s*.conf", slash ? (int)(slash + 1 - config->path) : 0,
                                    config->path);
    glob_t found = {};
    int rv = 0;
    (void)glob(pattern, 0, nullptr, &found);
    for (size_t i = 0; !rv && i < found.gl_pathc; i++) {
        if (is_of_other_cluster(found.gl_pathv[i], config, ports)) {
            rv = err_set(em, E_INVALID,
                         "%s uses %s too; give each cluster its own copy of the file first",
                         found.gl_pathv[i], config->raft_secret_file);
        }
    }
    globfree(&found);
    return rv;
}

int secret_file_write(struct env *env, const struct config *config, const struct secret_file *file,
                      const uint16_t ports[CLUSTER_MEMBERS_MAX], struct errmsg *em)
{
    const char *path = config->raft_secret_file;
    LOCAL_SECRET(text, MEMBER_SECRET_MAX);
    LOCAL_FILE(f);
    struct stat status;
    uint64_t size = 0;
    buf_bytes(&text, file->current.data, file->current.len);
    if (file->other.len) {
        buf_str(&text, file->other_is_previous ? PREVIOUS : NEXT);
        buf_bytes(&text, file->other.data, file->other.len);
    }
    /* The secrets will change places, and the longer word must fit too. */
    bool fits = file->current.len + sizeof PREVIOUS + file->other.len <= SECTOR;
    while (text.len < SECTOR) {
        buf_u8(&text, text.len == SECTOR - 1 ? '\n' : ' ');
    }
    int rv = check_is_own(config, ports, em);
    if (!rv && !stat(path, &status) && !(status.st_mode & S_IWUSR)) {
        (void)chmod(path, (status.st_mode & 0777) | S_IWUSR); /* the file may be read-only */
    }
    rv = rv ? rv : env_open(env, path, ENV_WRITE, &f, em);
    rv = rv ? rv : env_size(f, &size, em);
    if (!rv && (!fits || size > SECTOR)) {
        rv = err_set(em, E_TOOBIG, "%s is too long to be replaced safely", path);
    }
    rv = rv ? rv : env_pwrite(f, text.data, text.len, 0, em);
    return rv ? rv : env_sync(f, em);
}
