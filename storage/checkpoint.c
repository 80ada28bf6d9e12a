/* checkpoint.c: writes and reads the checkpoint and the list of files.
 *
 * Happy path: the checkpoint is encoded, its CRC32C is appended, and the file is replaced: write a
 * temporary file, sync it, rename it, sync the directory. When the file is read, every field is
 * checked for plausible values. The list file must have the checksum that the checkpoint gives for
 * it.
 *
 * Failure modes: a wrong checksum, a wrong length or trailing bytes are E_CORRUPT; another format
 * version is E_VERSION. */
#include "storage/checkpoint.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "storage/dirs.h"
#include "storage/filelist.h"

#include <string.h>

#define CHECKPOINT_MAGIC "HFCP"

constexpr int CHECKPOINT_VERSION = 3;
constexpr int LIST_MAX = 1 << 30; /* max bytes of a list file */

/* ---- the checkpoint ---- */

void checkpoint_name_files(struct checkpoint *cp, uint64_t list, const struct filelist *files)
{
    cp->n = filelist_count(files);
    cp->list = list;
    cp->list_bytes = filelist_size(files);
    cp->list_sum = filelist_sum(files);
}

#define F(type, name) FIELD(type, struct checkpoint, name)
static const struct field checkpoint_fields[] = {
    F(u64, index), F(u64, boundary),   F(u64, size),    F(u64, n),
    F(u64, list),  F(u64, list_bytes), F(u32, list_sum)};
#undef F

void checkpoint_encode(const struct checkpoint *cp, struct buf *out)
{
    size_t start = out->len;
    buf_str(out, CHECKPOINT_MAGIC);
    buf_u16(out, CHECKPOINT_VERSION);
    buf_u16(out, 0);
    fields_put(out, cp, FIELDS(checkpoint_fields));
    if (!out->err) {
        buf_u32(out, crc32c_of(0, out->data + start, out->len - start));
    }
}

static bool checkpoint_is_plausible(const struct checkpoint *cp)
{
    if (cp->n == 0) {
        return cp->boundary == 0 && cp->size == 0 && cp->list_bytes == 0 && cp->list_sum == 0;
    }
    return cp->boundary >= EVENT_MAGIC_SIZE && cp->boundary <= cp->size &&
           cp->list_bytes <= LIST_MAX && cp->n < cp->list_bytes;
}

/* Would the checksum be right if the file had this program's version? */
static bool has_damaged_version(const uint8_t *data, size_t n)
{
    uint8_t bytes[CHECKPOINT_SIZE] = {};
    memcpy(bytes, data, n < sizeof bytes ? n : sizeof bytes);
    le_put(bytes + 4, CHECKPOINT_VERSION, 2);
    struct cur sum = cur_of(bytes + sizeof bytes - 4, 4);
    return cur_u32(&sum) == crc32c_of(0, bytes, sizeof bytes - 4);
}

int checkpoint_decode(struct checkpoint *cp, const void *data, size_t n, struct errmsg *em)
{
    *cp = (struct checkpoint){};
    if (n < 8 || memcmp(data, CHECKPOINT_MAGIC, 4) != 0) {
        return err_set(em, E_CORRUPT, "not a checkpoint file");
    }
    struct cur c = cur_of(data, n);
    cur_skip(&c, 4);
    uint16_t version = cur_u16(&c);
    if (version != CHECKPOINT_VERSION && !has_damaged_version(data, n)) {
        return err_set(
            em, E_VERSION,
            "format version %u, but this holdfastd supports %d; install the holdfastd that wrote it",
            (unsigned)version, CHECKPOINT_VERSION);
    }
    struct checkpoint got = {};
    uint16_t zero = cur_u16(&c);
    fields_get(&c, &got, FIELDS(checkpoint_fields));
    uint32_t sum = cur_u32(&c);
    if (!cur_done(&c) || sum != crc32c_of(0, data, n - 4)) {
        return err_set(em, E_CORRUPT, "checksum or size mismatch");
    }
    if (zero || !checkpoint_is_plausible(&got)) {
        return err_set(em, E_CORRUPT, "it has an invalid field");
    }
    *cp = got;
    return 0;
}

int checkpoint_save(struct env *env, const char *binlog_dir, const struct checkpoint *cp,
                    struct errmsg *em)
{
    LOCAL_BUF(data, CHECKPOINT_SIZE);
    checkpoint_encode(cp, &data);
    CHECK(!data.err && data.len == CHECKPOINT_SIZE);
    return env_replace_file(env, binlog_dir, "checkpoint", data.data, data.len, em);
}

/* ---- the list ---- */

char *checkpoint_list_path(const char *binlog_dir, uint64_t list)
{
    return mem_printf("%s/files.%llu", binlog_dir, (unsigned long long)list);
}

[[nodiscard]] static int checkpoint_load_list(const struct checkpoint *cp, const struct buf *data,
                                              struct filelist **files, struct filelist **later,
                                              bool *torn, struct errmsg *em)
{
    if (data->len < cp->list_bytes) {
        return err_set(em, E_CORRUPT, "it has %zu bytes, but %llu according to the checkpoint",
                       data->len, (unsigned long long)cp->list_bytes);
    }
    int rv = filelist_load(data->data, (size_t)cp->list_bytes, false, files, em);
    if (!rv && (filelist_sum(*files) != cp->list_sum || filelist_count(*files) != cp->n)) {
        rv = err_set(em, E_CORRUPT, "it does not match the checkpoint (%zu files, expected %llu)",
                     filelist_count(*files), (unsigned long long)cp->n);
    }
    rv = rv ? rv : filelist_load(data->data, data->len, true, later, em);
    *torn = !rv && filelist_size(*later) < data->len;
    return rv;
}

int checkpoint_advise_replace(int rv, struct errmsg *em)
{
    if (rv == E_CORRUPT && em) {
        LOCAL_STR(what) = mem_str(em->text);
        (void)err_set(
            em, rv,
            "%s; this node's data is damaged: replace the member (holdfast member replace ID)",
            what);
    }
    return rv;
}

int checkpoint_load(struct env *env, const char *binlog_dir, struct checkpoint *cp,
                    struct filelist **files, struct filelist **later, bool *torn, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/checkpoint", binlog_dir);
    *cp = (struct checkpoint){};
    *files = *later = nullptr;
    *torn = false;
    LOCAL_BUF(data, LIST_MAX);
    int rv = env_read_file(env, path, &data, em);
    if (rv) {
        return rv;
    }
    rv = checkpoint_decode(cp, data.data, data.len, em);
    if (rv) {
        return err_wrap(em, rv, "%s", path);
    }
    LOCAL_STR(list) = checkpoint_list_path(binlog_dir, cp->list);
    buf_reset(&data);
    rv = env_read_file(env, list, &data, em);
    if (rv == E_NOTFOUND) { /* the list file is created with the first binlog file */
        rv = cp->n ? err_set(em, E_CORRUPT, "%s is missing", list) : 0;
    }
    if (!rv) {
        rv = checkpoint_load_list(cp, &data, files, later, torn, em);
        rv = rv ? err_wrap(em, rv, "%s", list) : 0;
    }
    if (rv) {
        filelist_unref(*files);
        filelist_unref(*later);
        *files = *later = nullptr;
    }
    return rv;
}

int checkpoint_cut_list(struct env *env, const char *binlog_dir, const struct checkpoint *cp,
                        struct errmsg *em)
{
    LOCAL_FILE(file);
    uint64_t size;
    LOCAL_STR(path) = checkpoint_list_path(binlog_dir, cp->list);
    int rv = env_open(env, path, ENV_READ | ENV_WRITE, &file, em);
    rv = rv ? rv : env_size(file, &size, em);
    if (!rv && size > cp->list_bytes) {
        rv = env_truncate(file, cp->list_bytes, em);
        rv = rv ? rv : env_sync(file, em);
    }
    return rv == E_NOTFOUND && cp->n == 0 ? 0 : rv;
}

int checkpoint_put_list(struct env *env, const char *binlog_dir, uint64_t list,
                        const struct filelist *files, struct errmsg *em)
{
    LOCAL_STR(path) = checkpoint_list_path(binlog_dir, list);
    LOCAL_BUF(data, LIST_MAX);
    filelist_bytes(files, 0, &data);
    return dirs_replace(env, path, &data, em);
}

int checkpoint_extend_list(struct env *env, const char *binlog_dir, uint64_t list, uint64_t had,
                           const struct filelist *files, struct errmsg *em)
{
    LOCAL_FILE(file);
    LOCAL_STR(path) = checkpoint_list_path(binlog_dir, list);
    LOCAL_BUF(more, LIST_MAX);
    filelist_bytes(files, (size_t)had, &more);
    int rv = more.err ? err_set(em, more.err, "%s: %s", path, err_text(more.err))
                      : env_open(env, path, ENV_READ | ENV_WRITE | ENV_CREATE, &file, em);
    rv = rv ? rv : env_pwrite(file, more.data, more.len, had, em);
    rv = rv ? rv : env_sync(file, em);
    if (!rv && !had) {
        rv = env_sync_dir(env, binlog_dir, em);
    }
    return rv;
}
