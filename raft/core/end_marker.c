/* end_marker.c: reads and writes raft/end, which records how far the log has been synced.
 *
 * The file: magic, the fields, CRC32C. */
#include "raft/core/end_marker.h"

#include "protocol/base/crc.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#define MARKER_MAGIC 0x31444e454c444448ull /* "HDDLEND1" */

constexpr int MARKER_MAX = 128; /* bytes */

#define F(type, name) FIELD(type, struct end_marker, name)
static const struct field marker_fields[] = {
    F(u64, write.write_no), F(u32, write.chain),     F(u64, leader.term),     F(u64, leader.id),
    F(u64, change),         F(u64, stopped_at.term), F(u64, stopped_at.index)};
#undef F

struct end_marker end_marker_read(struct env *env, const char *dir)
{
    struct end_marker marker = {.change = 0};
    struct errmsg em;
    LOCAL_STR(path) = mem_printf("%s/end", dir);
    LOCAL_BUF(b, MARKER_MAX);
    int rv = env_read_file(env, path, &b, &em);
    if (rv && rv != E_NOTFOUND) {
        env_log(env, ENV_WARN, "wal: ignoring the end marker: %s", em.text);
    }
    struct cur c = cur_of(b.data, b.len);
    uint64_t magic = cur_u64(&c);
    fields_get(&c, &marker, FIELDS(marker_fields));
    uint32_t crc = cur_u32(&c);
    bool valid = cur_done(&c) && magic == MARKER_MAGIC && crc == crc32c_of(0, b.data, b.len - 4);
    return valid ? marker : (struct end_marker){.change = 0};
}

static void end_marker_encode(const struct end_marker *marker, struct buf *b)
{
    buf_u64(b, MARKER_MAGIC);
    fields_put(b, marker, FIELDS(marker_fields));
    buf_u32(b, crc32c_of(0, b->data, b->len));
}

int end_marker_create(struct env *env, const char *dir, const struct end_marker *marker,
                      struct env_file **file, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/end", dir);
    LOCAL_BUF(b, MARKER_MAX);
    end_marker_encode(marker, &b);
    int rv = env_replace_file(env, dir, "end", b.data, b.len, em);
    return rv ? rv : env_open(env, path, ENV_WRITE, file, em);
}

int end_marker_write(struct env_file *file, const struct end_marker *marker, struct errmsg *em)
{
    LOCAL_BUF(b, MARKER_MAX);
    end_marker_encode(marker, &b);
    return env_pwrite(file, b.data, b.len, 0, em);
}
