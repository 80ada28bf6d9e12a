/* data_dir.c: locks the data directory, and checks that it belongs to this node.
 *
 * Two processes in one directory would damage each other's files. The lock is an flock, so it is
 * released when the process exits, even after a crash.
 *
 * The file `node` has lines of the form name=value, so that operators can read it. The last line is
 * a checksum of the lines before it. A damaged file is an error, and so is a newer format than this
 * program knows. */
#include "node/identity/data_dir.h"

#include "protocol/admin/node_id.h"
#include "protocol/base/buf.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

void parent_directory(const char *path, char *parent, size_t size)
{
    snprintf(parent, size, "%s", path);
    char *slash = strrchr(parent, '/');
    if (!slash) {
        snprintf(parent, size, ".");
    } else {
        slash[slash == parent] = '\0';
    }
}

/* Makes a new directory durable. Otherwise a loss of power could remove it, with everything in it
 * that has been acknowledged. */
[[nodiscard]] static int sync_parent(const char *dir, struct errmsg *em)
{
    LOCAL_STR(parent) = mem_printf("%s/..", dir);
    int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rv = fd < 0 || fsync(fd)
                 ? err_errno(em, errno, "cannot sync the directory that contains %s", dir)
                 : 0;
    if (fd >= 0) {
        close(fd);
    }
    return rv;
}

int data_dir_lock(const char *dir, bool make, struct errmsg *em)
{
    char path[1100];
    if (make && !mkdir(dir, 0700)) {
        int rv = sync_parent(dir, em);
        if (rv) {
            (void)rmdir(dir); /* or the next start would find the directory, and not sync it */
            return rv;
        }
    } else if (make && errno != EEXIST) {
        return err_errno(em, errno, "cannot create %s", dir);
    }
    snprintf(path, sizeof path, "%s/lock", dir);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return err_errno(em, errno, "cannot open %s", path);
    }
    if (flock(fd, LOCK_EX | LOCK_NB)) {
        close(fd);
        return err_set(em, E_BUSY, "%s is in use by another holdfastd; stop that one first", dir);
    }
    return fd;
}

/* ---- the node that the directory belongs to ---- */

constexpr int IDENTITY_FORMAT = 1;
constexpr int IDENTITY_MAX = 4096; /* maximum size of the file, bytes */
constexpr int PATH_BYTES = 4096;

[[nodiscard]] static int make_identity(struct env *env, const char *data_dir, struct identity *id,
                                       struct errmsg *em)
{
    uint32_t number;
    uint8_t uuid[16];
    env_random(env, uuid, sizeof uuid);
    uuid_make(uuid, id->server_uuid);
    env_random(env, &number, sizeof number);
    env_random(env, &id->incarnation, sizeof id->incarnation);
    id->incarnation >>= 16; /* 48 random bits: see struct identity */
    id->incarnation += !id->incarnation;
    id->server_id = NODE_SERVER_ID_FIRST + number % NODE_SERVER_IDS;
    LOCAL_BUF(b, IDENTITY_MAX);
    buf_printf(&b,
               "format=%d\nid=%" PRIu64 "\nincarnation=%016" PRIx64
               "\nserver_uuid=%s\nserver_id=%" PRIu32 "\n",
               IDENTITY_FORMAT, id->node_id, id->incarnation, id->server_uuid, id->server_id);
    buf_printf(&b, "sum=%08" PRIx32 "\n", crc32c_of(0, b.data, b.len));
    return b.err ? b.err : env_replace_file(env, data_dir, "node", b.data, b.len, em);
}

/* Finds the line "name=..." and copies its value. NULL: there is no such line. */
static const char *find_identity_value(const char *text, const char *name, char *value, size_t size)
{
    size_t n = strlen(name);
    for (const char *line = text; line && *line;
         line = strchr(line, '\n') ? strchr(line, '\n') + 1 : nullptr) {
        if (!strncmp(line, name, n) && line[n] == '=') {
            snprintf(value, size, "%.*s", (int)strcspn(line + n + 1, "\n"), line + n + 1);
            return value;
        }
    }
    return nullptr;
}

static uint64_t find_identity_number(const char *text, const char *name, int base)
{
    char value[64];
    return find_identity_value(text, name, value, sizeof value) ? strtoull(value, nullptr, base)
                                                                : 0;
}

static bool is_checksum_valid(const char *text)
{
    const char *line = strstr(text, "\nsum=");
    return line &&
           crc32c_of(0, text, (size_t)(line + 1 - text)) == find_identity_number(text, "sum", 16);
}

[[nodiscard]] static int identity_damaged(const char *path, const char *how, struct errmsg *em)
{
    return err_set(em, E_CORRUPT,
                   "%s is damaged: %s; replace the member (holdfast member replace ID)", path, how);
}

[[nodiscard]] static int parse_identity(const char *path, const char *text, struct identity *id,
                                        struct errmsg *em)
{
    char value[64];
    uint8_t uuid[16];
    if (!find_identity_value(text, "format", value, sizeof value)) {
        return identity_damaged(path, "it has no format line", em);
    }
    if (strtoul(value, nullptr, 10) > IDENTITY_FORMAT) {
        return err_set(
            em, E_VERSION,
            "%s: the data directory was written by a newer version of holdfastd; install that one",
            path);
    }
    if (!is_checksum_valid(text)) {
        return identity_damaged(path, "checksum mismatch", em);
    }
    uint64_t node_id = find_identity_number(text, "id", 10);
    if (id->node_id && node_id != id->node_id) {
        return err_set(em, E_INVALID,
                       "%s: the data directory belongs to node %" PRIu64
                       ", but the configuration says id = %" PRIu64
                       "; correct [node] id or data_dir",
                       path, node_id, id->node_id);
    }
    id->node_id = node_id;
    id->incarnation = find_identity_number(text, "incarnation", 16);
    id->server_id = (uint32_t)find_identity_number(text, "server_id", 10);
    if (!find_identity_value(text, "server_uuid", id->server_uuid, sizeof id->server_uuid) ||
        uuid_parse(uuid, id->server_uuid) || !id->server_id || !id->incarnation) {
        return identity_damaged(path, "incarnation, server_uuid or server_id is missing", em);
    }
    return 0;
}

int identity_read(struct env *env, const char *data_dir, struct identity *id, struct errmsg *em)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s/node", data_dir);
    LOCAL_BUF(b, IDENTITY_MAX);
    int rv = env_read_file(env, path, &b, em);
    return rv ? rv : parse_identity(path, buf_cstr(&b), id, em);
}

int identity_open(struct env *env, const char *data_dir, uint64_t node_id, struct identity *id,
                  struct errmsg *em)
{
    *id = (struct identity){.node_id = node_id};
    int rv = identity_read(env, data_dir, id, em);
    return rv == E_NOTFOUND ? make_identity(env, data_dir, id, em) : rv;
}
