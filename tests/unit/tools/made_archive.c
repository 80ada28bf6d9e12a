/* made_archive.c: writes made-up files into an archive, without a cluster. */
#include "tests/unit/tools/made_archive.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "storage/index.h"

#include <stdio.h>

struct archive_name made_name(unsigned number)
{
    struct archive_name name = {.era = number > 0};
    snprintf(name.file, sizeof name.file, "bin.%06u", number);
    return name;
}

void made_bytes(unsigned number, uint64_t size, struct buf *out)
{
    size_t end = out->len + (size_t)size;
    for (uint32_t line = 0; out->len < end && !out->err; line++) {
        buf_printf(out, "%u %u %-100u\n", number, line, line * 2654435761u);
    }
    out->len = end;
}

static struct gtid_set *made_state(unsigned number)
{
    struct gtid last = {.flavour = FLAVOUR_MARIADB, .server = 1, .gno = 10 * (uint64_t)number};
    struct gtid_set *set = number ? gtid_set_new(FLAVOUR_MARIADB) : nullptr;
    if (set) {
        CHECK(!gtid_set_add(set, &last));
    }
    return set;
}

struct archive_file made_description(unsigned number, uint64_t size)
{
    LOCAL_BUF(bytes, SIZE_MAX);
    made_bytes(number, size, &bytes);
    return (struct archive_file){.name = made_name(number),
                                 .previous = made_name(number - 1),
                                 .is_closed = true,
                                 .size = size,
                                 .sum = crc32c_of(0, bytes.data, bytes.len),
                                 .first_time = MADE_TIME + 100 * number,
                                 .last_time = MADE_TIME + 100 * number + 99,
                                 .before = made_state(number - 1),
                                 .after = made_state(number),
                                 .flavour = FLAVOUR_MARIADB,
                                 .server_id = 1,
                                 .server_version = "10.11.0-MariaDB"};
}

int made_put_as(struct archive *a, unsigned number, const struct archive_file *file,
                struct errmsg *em)
{
    LOCAL_BUF(bytes, SIZE_MAX);
    made_bytes(number, file->size, &bytes);
    int rv = 0;
    for (size_t at = 0; !rv && at < bytes.len; at += ARCHIVE_SEGMENT) {
        size_t n = bytes.len - at < ARCHIVE_SEGMENT ? bytes.len - at : ARCHIVE_SEGMENT;
        rv = archive_put_segment(a, &file->name, at, (struct span){bytes.data + at, n}, em);
    }
    struct index_builder *builder = index_builder_new_version(
        INDEX_VERSION_WITHOUT_TABLES, file->name.era, file->name.file, INDEX_STEP, INDEX_BLOCK);
    index_builder_bytes(builder, bytes.data, bytes.len);
    index_builder_settle(builder);
    index_builder_seal(builder);
    const struct buf *index = index_builder_out(builder);
    rv = rv ? rv : archive_put_index(a, &file->name, (struct span){index->data, index->len}, em);
    rv = rv ? rv : archive_put_closed(a, file, em);
    index_builder_free(builder);
    return rv;
}

int made_put_file(struct archive *a, unsigned number, uint64_t size, struct errmsg *em)
{
    struct archive_file file = made_description(number, size);
    int rv = made_put_as(a, number, &file, em);
    archive_file_free(&file);
    return rv;
}

int made_put_piece(struct archive *a, unsigned number, uint64_t from, uint64_t to,
                   struct errmsg *em)
{
    LOCAL_BUF(bytes, SIZE_MAX);
    made_bytes(number, to, &bytes);
    struct archive_file file = made_description(number, to);
    file.is_closed = false;
    file.sum = 0;
    int rv = archive_put_piece(a, &file, (struct span){bytes.data + from, (size_t)(to - from)}, em);
    archive_file_free(&file);
    return rv;
}
