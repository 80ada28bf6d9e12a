/* fetch.c: downloads binlog files to a directory, for `holdfast archive fetch`.
 *
 * A file gets its name only when all of it is verified and on disk. So the command can be
 * interrupted and repeated: it skips the files that already exist with the correct contents. It
 * never replaces a file. */
#include "tools/backup/archive/survey_impl.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

constexpr int FETCH_THREADS = 4;

[[nodiscard]] static int fetch_write(void *arg, struct span bytes, struct errmsg *em)
{
    if (survey_is_canceled()) {
        return err_set(em, E_CANCELED, "interrupted");
    }
    return new_file_write(arg, bytes, em) ? E_IO : 0; /* not a code that means damage */
}

[[nodiscard]] static int fetch_add_to_sum(void *arg, struct span bytes, struct errmsg *)
{
    *(uint32_t *)arg = crc32c_of(*(uint32_t *)arg, bytes.data, bytes.len);
    return 0;
}

[[nodiscard]] static int fetch_compare(struct archive *a, struct surveyed_file *file,
                                       const char *path, struct errmsg *em)
{
    uint8_t block[1 << 16];
    uint32_t sum = 0, expected = file->file.is_closed ? file->file.sum : 0;
    uint64_t size = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = -1;
    while (fd >= 0 && (n = read(fd, block, sizeof block)) > 0) {
        sum = crc32c_of(sum, block, (size_t)n);
        size += (size_t)n;
    }
    int rv = n < 0 ? err_set(em, E_IO, "cannot read %s: %s", path, strerror(errno)) : 0;
    if (fd >= 0) {
        close(fd);
    }
    if (!rv && !expected && size == file->file.size) {
        rv = archive_read(a, &file->file, fetch_add_to_sum, &expected, em);
    }
    if (!rv && (size != file->file.size || sum != expected)) {
        return err_set(em, E_DENIED,
                       "%s exists and differs from the archive; remove it to fetch it again", path);
    }
    file->fetched = rv ? NOT_FETCHED : FETCHED_BEFORE;
    return rv;
}

[[nodiscard]] static int fetch_download(struct archive *a, struct surveyed_file *file,
                                        const char *path, struct errmsg *em)
{
    LOCAL_NEW_FILE(out);
    if (new_file_open(&out, path, 0, em)) {
        return E_IO;
    }
    int rv = archive_read(a, &file->file, fetch_write, &out, em);
    if (rv) {
        return rv;
    }
    /* The name of the era's directory is made durable too. */
    size_t directory =
        (size_t)((char *)memrchr(path, '/', (size_t)(strrchr(path, '/') - path)) - path);
    if (new_file_publish(&out, em) || new_file_sync_path(path, directory, em)) {
        return E_IO;
    }
    file->fetched = FETCHED;
    return 0;
}

[[nodiscard]] static int fetch_file(const void *directory, struct archive *a,
                                    struct surveyed_file *file, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%" PRIu64 "/%s", (const char *)directory, file->name.era,
                                 file->name.file);
    int rv = access(path, F_OK) == 0 ? fetch_compare(a, file, path, em)
                                     : fetch_download(a, file, path, em);
    return survey_note_result(a, file, nullptr, rv, em);
}

int survey_fetch(struct survey *s, const char *directory, struct errmsg *em)
{
    int rv = survey_list(s, em);
    for (size_t i = 0; i < s->n; i++) {
        s->files[i].is_examined = !s->files[i].file.name.era;
    }
    /* An unfinished file may have a temporary name, which has to be removed. A second signal ends
     * the program at once. */
    struct sigaction action = {.sa_handler = survey_cancel, .sa_flags = SA_RESETHAND | SA_RESTART};
    sigaction(SIGINT, &action, nullptr);
    sigaction(SIGTERM, &action, nullptr);
    struct survey_work work = {"fetched", FETCH_THREADS, fetch_file, directory};
    return rv ? rv : survey_for_each(s, &work, em);
}
