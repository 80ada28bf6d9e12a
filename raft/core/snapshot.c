/* snapshot.c: reads and replaces the file raft/snapshot.
 *
 * The file: magic, version, CRC32C of everything after it, then the fields. Reads bypass the page
 * cache, so that the scrubber sees what is on the disk. */
#include "raft/core/snapshot.h"

#include "raft/core/configuration.h"

#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/fields.h"

#include <stdio.h>

constexpr int SNAPSHOT_VERSION = 1;
constexpr int SNAPSHOT_HEAD = 16;
constexpr int PATH_BYTES = 4096;

#define SNAPSHOT_MAGIC 0x31504e534c4448ull

#define F(type, name) FIELD(type, struct snapshot, name)
static const struct field snapshot_fields[] = {F(u64, index), F(u64, term),
                                               F(u64, configuration_index), F(flag, replaces_log)};
#undef F

void snapshot_free(struct snapshot *s)
{
    raft_configuration_close(&s->members);
    buf_free(&s->data);
    *s = (struct snapshot){};
}

int snapshot_write(struct env *env, const char *dir, const char *name, const struct snapshot *s,
                   struct errmsg *em)
{
    LOCAL_BUF(b, SNAPSHOT_MAX);
    buf_u64(&b, SNAPSHOT_MAGIC);
    buf_u32(&b, SNAPSHOT_VERSION);
    buf_u32(&b, 0);
    fields_put(&b, s, FIELDS(snapshot_fields));
    configuration_put(&b, &s->members, 4);
    buf_lenenc_bytes(&b, s->data.data, s->data.len);
    int rv = b.err;
    if (rv) {
        err_set(em, rv, "cannot build the snapshot: %s", err_text(rv));
    } else {
        buf_put_u32(&b, SNAPSHOT_HEAD - 4,
                    crc32c_of(0, b.data + SNAPSHOT_HEAD, b.len - SNAPSHOT_HEAD));
        rv = env_replace_file(env, dir, name, b.data, b.len, em);
    }
    return rv;
}

[[nodiscard]] static bool snapshot_read_fields(struct cur *c, struct snapshot *s)
{
    fields_get(c, s, FIELDS(snapshot_fields));
    configuration_get(c, &s->members, 4);
    size_t len;
    const uint8_t *data = cur_lenenc_bytes(c, &len);
    buf_init(&s->data, SNAPSHOT_MAX);
    buf_bytes(&s->data, data, len);
    return cur_done(c) && !s->data.err;
}

[[nodiscard]] static int snapshot_load(struct env *env, const char *path, struct buf *b,
                                       struct errmsg *em)
{
    alignas(ENV_BLOCK) uint8_t chunk[16 * ENV_BLOCK];
    size_t got = sizeof chunk;
    LOCAL_FILE(file);
    int rv = env_open(env, path, ENV_READ | ENV_DURABLE, &file, em);
    while (!rv && !b->err && got == sizeof chunk) {
        rv = env_pread(file, chunk, sizeof chunk, b->len, &got, em);
        buf_bytes(b, chunk, rv ? 0 : got);
    }
    return rv;
}

int snapshot_read(struct env *env, const char *dir, const char *name, struct snapshot *s,
                  struct errmsg *em)
{
    char path[PATH_BYTES];
    LOCAL_BUF(b, SNAPSHOT_MAX);
    *s = (struct snapshot){};
    snprintf(path, sizeof path, "%s/%s", dir, name);
    int rv = snapshot_load(env, path, &b, em);
    if (rv) {
        return rv;
    }
    struct cur c = cur_of(b.data, b.len);
    uint64_t magic = cur_u64(&c);
    uint32_t version = cur_u32(&c), crc = cur_u32(&c);
    if (magic == SNAPSHOT_MAGIC && version > SNAPSHOT_VERSION) {
        rv = err_set(em, E_VERSION,
                     "%s was written by a newer version of holdfastd; install that one", path);
    } else if (!cur_ok(&c) || magic != SNAPSHOT_MAGIC || version == 0 ||
               crc != crc32c_of(0, c.p, cur_left(&c)) || !snapshot_read_fields(&c, s)) {
        snapshot_free(s);
        rv = err_set(em, E_CORRUPT, "%s is damaged", path);
    }
    return rv;
}
