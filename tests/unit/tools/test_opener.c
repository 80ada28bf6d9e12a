/* test_opener.c: a downloader that has turned hostile gets no file outside the archive. */
#include "tools/backup/archive/opener.h"

#include "protocol/base/mem.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int error_of_open(const char *dir, const char *name)
{
    LOCAL_STR(path) = mem_printf("%s/%s", dir, name);
    int fd = opener_open(path, 0);
    return fd < 0 ? errno : close(fd);
}

static void only_the_files_of_the_archive_are_opened(void)
{
    char dir[] = "/tmp/holdfast-opener.XXXXXX";
    UNIT_REQUIRE(mkdtemp(dir) && !chdir(dir) && !mkdir("a", 0700));
    UNIT_REQUIRE(!close(creat("a/object", 0600)) && !close(creat("another", 0600)));
    UNIT_REQUIRE(!mkfifo("a/fifo", 0600) && !symlink("../another", "a/link"));
    bool has_foreign_link = !geteuid() && !lchown("a/link", 12345, 12345);
    LOCAL_STR(url) = mem_printf("file://%s/a/", dir);
    UNIT_REQUIRE(!opener_start(&(struct archive_access){.url = url}, nullptr));

    UNIT_TRUE(error_of_open(dir, "a/object") == 0);
    UNIT_TRUE(error_of_open(dir, "a/missing") == ENOENT);
    UNIT_TRUE(error_of_open(dir, "another") == EACCES);
    UNIT_TRUE(error_of_open(dir, "a/../another") == EACCES);
    UNIT_TRUE(error_of_open(dir, "a/fifo") == EINVAL);
    UNIT_TRUE(!has_foreign_link || error_of_open(dir, "a/link") == EACCES);

    const char *const made[] = {"a/object", "a/fifo", "a/link", "a", "another", dir};
    for (size_t i = 0; i < sizeof made / sizeof *made; i++) {
        UNIT_TRUE(!remove(made[i]));
    }
    UNIT_TRUE(!chdir("/"));
}

UNIT_MAIN("opener", UNIT_TEST(only_the_files_of_the_archive_are_opened))
