/* scratch_dir.c: a temporary directory, for fuzz targets whose parsers open files themselves. */
#include "tests/fuzz/scratch_dir.h"

#include "protocol/base/mem.h"
#include "tests/fuzz/fuzz.h"

#include <ftw.h>
#include <unistd.h>

static char *scratch;

static int scratch_remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static void scratch_remove(void)
{
    (void)nftw(scratch, scratch_remove_entry, 1, FTW_DEPTH | FTW_PHYS);
}

const char *scratch_dir_fill(const char *const *names, const uint8_t *data, size_t size)
{
    if (!scratch) { /* in memory if possible, because the code under test syncs its files */
        scratch = mem_printf("%s/hf-fuzz.XXXXXX", access("/dev/shm", W_OK) ? "/tmp" : "/dev/shm");
        MUST(mkdtemp(scratch) && !atexit(scratch_remove));
    }
    for (size_t at = 0; *names; names++, at++) {
        LOCAL_STR(path) = mem_printf("%s/%s", scratch, *names);
        FILE *file = fopen(path, "w");
        MUST(file);
        for (; at < size && data[at] != '\f'; at++) {
            if (data[at] == '/') {
                fputs(scratch, file);
            }
            fputc(data[at], file);
        }
        MUST(!fclose(file));
    }
    return scratch;
}
