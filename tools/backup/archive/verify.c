/* verify.c: reads and checks all objects of each archived binlog file, for `holdfast archive
 * verify`. A damaged object is reported, and the check continues.
 *
 * Objects that no file needs are not damage, and are not read: the segments of an upload that was
 * interrupted, the pieces of a closed file, and what is left of an expired one. */
#include "tools/backup/archive/survey_impl.h"

#include "protocol/base/crc.h"
#include "storage/index.h"

#include <inttypes.h>

constexpr int VERIFY_THREADS = 8;

[[nodiscard]] static int verify_segments(struct archive *a, struct surveyed_file *file,
                                         struct errmsg *em)
{
    LOCAL_BUF(bytes, OBJECT_MAX);
    uint32_t sum = 0;
    int rv = 0;
    for (uint64_t at = 0; !rv && at < file->file.size; at += ARCHIVE_SEGMENT) {
        struct layout_object segment = layout_segment(&file->name, file->file.size, at);
        buf_reset(&bytes);
        rv = archive_get_object(a, &segment, &bytes, nullptr, em);
        rv = survey_note_result(a, file, &segment, rv, em);
        sum = crc32c_of(sum, bytes.data, bytes.len);
    }
    if (!rv && !file->damages && file->file.sum && sum != file->file.sum) {
        survey_add_damage(file, DAMAGE_CORRUPT, nullptr,
                          "checksum mismatch between its segments and its description");
    }
    return rv;
}

[[nodiscard]] static int verify_index(struct archive *a, struct surveyed_file *file,
                                      struct errmsg *em)
{
    LOCAL_BUF(index, OBJECT_MAX);
    struct layout_object object = {.kind = LAYOUT_INDEX, .name = file->name};
    int rv = archive_get_object(a, &object, &index, nullptr, em);
    if (!rv && index_check_sealed(index.data, index.len, file->name.era, file->name.file,
                                  file->file.size, em)) {
        rv = err_wrap(em, E_CORRUPT, "its index does not fit");
    }
    return survey_note_result(a, file, &object, rv, em);
}

/* For a file that is open, or whose description is damaged: reads what is there. */
[[nodiscard]] static int verify_parts(struct archive *a, struct surveyed_file *file,
                                      struct errmsg *em)
{
    LOCAL_OBJECTS(parts);
    LOCAL_ARCHIVE_FILE(closed);
    int rv = archive_list_parts(a, &file->name, &parts, em);
    /* If the file was closed meanwhile, the listing may lack some of its pieces. */
    bool is_open = !rv && file->file.name.era && archive_get_closed(a, &file->name, &closed, em);
    uint64_t end = 0;
    for (size_t i = 0; !rv && i < parts.n; i++) {
        const struct layout_object *part = &parts.items[i];
        if (is_open && part->from > end) {
            survey_add_damage(file, DAMAGE_MISSING, nullptr,
                              "its bytes from %" PRIu64 " to %" PRIu64 " are missing", end,
                              part->from);
        }
        end = part->to > end ? part->to : end;
        rv = archive_get_object(a, part, nullptr, nullptr, em);
        /* A piece that has gone since the listing was replaced by a segment. */
        rv = rv == E_NOTFOUND ? 0 : survey_note_result(a, file, part, rv, em);
    }
    return rv;
}

/* A mark of expiry that is not authentic is ignored, but the operator should know about it. */
[[nodiscard]] static int verify_mark(struct archive *a, struct surveyed_file *file,
                                     struct errmsg *em)
{
    struct layout_object mark = {.kind = LAYOUT_EXPIRED, .name = file->name};
    int rv = archive_get_object(a, &mark, nullptr, nullptr, em);
    return rv == E_NOTFOUND ? 0 : survey_note_result(a, file, &mark, rv, em);
}

[[nodiscard]] static int verify_file(const void *arg, struct archive *a, struct surveyed_file *file,
                                     struct errmsg *em)
{
    int rv = survey_describe(arg, a, file, em);
    if (!rv && file->file.is_closed) {
        rv = verify_segments(a, file, em);
        rv = rv ? rv : verify_index(a, file, em);
    } else if (!rv) {
        rv = verify_parts(a, file, em);
    }
    return rv ? rv : verify_mark(a, file, em);
}

int survey_verify(struct survey *s, struct errmsg *em)
{
    return survey_run(s, &(struct survey_work){"verified", VERIFY_THREADS, verify_file, nullptr},
                      em);
}
