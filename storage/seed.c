/* seed.c: the file with the initial state of a temporary node that serves an archive. */
#include "storage/seed.h"

#include "protocol/base/fields.h"

constexpr int SEED_VERSION = 1;

#define F(type, name) FIELD(type, struct seed, name)
static const struct field seed_fields[] = {F(u64, size),         F(u32, server_id),
                                           F(text, server_uuid), F(text, server_version),
                                           F(text, url),         F(text, cluster)};
#undef F

void seed_encode(const struct seed *seed, struct buf *out)
{
    buf_u32(out, SEED_VERSION);
    fields_put(out, seed, FIELDS(seed_fields));
    buf_u64(out, filelist_size(seed->files));
    filelist_bytes(seed->files, 0, out);
    buf_u8(out, gtid_set_flavour(seed->after) == FLAVOUR_MARIADB);
    gtid_set_encode(seed->after, out);
}

int seed_decode(struct seed *seed, struct cur *c, struct errmsg *em)
{
    *seed = (struct seed){.files = nullptr};
    if (cur_u32(c) != SEED_VERSION) {
        return err_set(em, E_VERSION, "holdfast and holdfastd have different versions");
    }
    fields_get(c, seed, FIELDS(seed_fields));
    size_t n = (size_t)cur_u64(c);
    const uint8_t *list = cur_bytes(c, n);
    seed->after = gtid_set_new(cur_u8(c) ? FLAVOUR_MARIADB : FLAVOUR_MYSQL);
    int rv = gtid_set_decode(seed->after, c, em);
    if (!rv && (!cur_done(c) || !n)) {
        rv = err_set(em, E_MALFORMED, "the seed is damaged");
    }
    return rv ? rv : filelist_load(list, n, false, &seed->files, em);
}

void seed_free(struct seed *seed)
{
    filelist_unref(seed->files);
    gtid_set_free(seed->after);
}
