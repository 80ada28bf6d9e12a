/* description.c: encodes, decodes and prints the description of an archived file.
 *
 * A later version may add fields at the end. */
#include "tools/backup/archive/description.h"

#include "tools/backup/archive/layout.h"
#include "tools/common/client/out.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

void archive_file_free(struct archive_file *file)
{
    gtid_set_free(file->before);
    gtid_set_free(file->after);
    *file = (struct archive_file){};
}

void description_put_set(struct buf *out, const struct gtid_set *set)
{
    buf_u8(out, set ? gtid_set_flavour(set) : FLAVOUR_NONE);
    size_t at = out->len;
    buf_u32(out, 0);
    if (set) {
        gtid_set_encode(set, out);
    }
    buf_put_u32(out, at, (uint32_t)(out->len - at - 4));
}

void description_encode(const struct archive_file *file, struct buf *out)
{
    buf_u64(out, file->name.era);
    buf_lenenc_str(out, file->name.file);
    buf_u64(out, file->previous.era);
    buf_lenenc_str(out, file->previous.era ? file->previous.file : "");
    buf_u8(out, file->is_closed);
    buf_u64(out, file->size);
    buf_u32(out, file->sum);
    buf_u32(out, file->first_time);
    buf_u32(out, file->last_time);
    description_put_set(out, file->before);
    description_put_set(out, file->after);
    buf_u8(out, file->flavour);
    buf_u32(out, file->server_id);
    buf_lenenc_str(out, file->server_uuid);
    buf_lenenc_str(out, file->server_version);
}

static enum flavour description_get_flavour(struct cur *c)
{
    uint8_t flavour = cur_u8(c);
    if (flavour > FLAVOUR_MARIADB) {
        cur_fail(c);
    }
    return cur_ok(c) ? (enum flavour)flavour : FLAVOUR_NONE;
}

struct gtid_set *description_get_set(struct cur *c)
{
    enum flavour flavour = description_get_flavour(c);
    struct cur bytes = cur_sub(c, cur_u32(c));
    struct gtid_set *set = flavour == FLAVOUR_NONE ? nullptr : gtid_set_new(flavour);
    if (set && gtid_set_decode(set, &bytes, nullptr)) {
        cur_fail(c);
    }
    return set;
}

static void description_get_name(struct cur *c, struct archive_name *name)
{
    name->era = cur_u64(c);
    cur_text(c, cur_lenenc(c), name->file, sizeof name->file);
    if (name->era && !layout_name_ok(name->file)) {
        cur_fail(c);
    }
}

int description_decode(struct span bytes, struct archive_file *file, struct errmsg *em)
{
    struct cur c = cur_of(bytes.data, bytes.len);
    *file = (struct archive_file){};
    description_get_name(&c, &file->name);
    description_get_name(&c, &file->previous);
    file->is_closed = cur_u8(&c);
    file->size = cur_u64(&c);
    file->sum = cur_u32(&c);
    file->first_time = cur_u32(&c);
    file->last_time = cur_u32(&c);
    file->before = description_get_set(&c);
    file->after = description_get_set(&c);
    file->flavour = description_get_flavour(&c);
    file->server_id = cur_u32(&c);
    cur_text(&c, cur_lenenc(&c), file->server_uuid, sizeof file->server_uuid);
    cur_text(&c, cur_lenenc(&c), file->server_version, sizeof file->server_version);
    if (!cur_ok(&c) || !file->name.era || file->size > LAYOUT_SIZE_MAX) {
        archive_file_free(file);
        return err_set(em, E_CORRUPT, "invalid description");
    }
    return 0;
}

struct gtid_set *description_without_marks(const struct gtid_set *set, enum flavour flavour)
{
    struct gtid_set *copy = set ? gtid_set_copy(set) : gtid_set_new(flavour);
    gtid_set_free(gtid_unlogged_take(copy));
    return copy;
}

struct time_text description_time(uint32_t time)
{
    struct time_text out = {""};
    struct tm tm;
    time_t seconds = time;
    if (time) {
        strftime(out.text, sizeof out.text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &tm));
    }
    return out;
}

static void description_print_set(struct buf *out, const char *title, const struct gtid_set *set)
{
    buf_printf(out, "%s: ", title);
    if (set) {
        LOCAL_GTIDS(gtids) = description_without_marks(set, FLAVOUR_NONE);
        gtid_set_print(gtids, out);
    }
    buf_str(out, "\n");
}

void description_print(const struct archive_file *file, struct buf *out)
{
    buf_printf(out, "file: %" PRIu64, file->name.era);
    out_text(out, "/", file->name.file, "\nprevious: ");
    if (file->previous.era) {
        buf_printf(out, "%" PRIu64, file->previous.era);
        out_text(out, "/", file->previous.file, "");
    }
    buf_printf(out, "\nsize: %" PRIu64 "\ncrc32c: %08" PRIx32 "\nfirst_time: %s\nlast_time: %s\n",
               file->size, file->sum, description_time(file->first_time).text,
               description_time(file->last_time).text);
    description_print_set(out, "gtids_before", file->before);
    description_print_set(out, "gtids_after", file->after);
    buf_printf(out, "flavour: %s\nserver_id: %" PRIu32 "\n", flavour_name(file->flavour),
               file->server_id);
    out_text(out, "server_uuid: ", file->server_uuid, "\n");
    out_text(out, "server_version: ", file->server_version, "\n");
}
