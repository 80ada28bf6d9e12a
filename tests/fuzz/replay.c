/* replay: the main() of a fuzz target in an ordinary build. It tries every input that is worth
 * keeping, so that whatever a fuzzer found once is tried in each "make check".
 *
 * The inputs of the program fuzz_NAME are in the archive tests/fuzz/corpus/NAME.a (ar(1) lists and
 * unpacks it). With files as arguments, replay tries those instead.
 *
 * Happy path: "ok corpus N inputs", for tests/run. Failure: the target crashes, and the last line
 * of the log names the input. An archive that is empty or damaged is "not ok". */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ARCHIVE_MAGIC "!<arch>\n"

struct ar_head { /* all fields are text */
    char name[16], date[12], uid[6], gid[6], mode[8], size[10], end[2];
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t *read_file(const char *path, size_t *size)
{
    FILE *file = fopen(path, "rb");
    uint8_t *data = nullptr;
    long end = -1;
    if (file && fseek(file, 0, SEEK_END) == 0 && (end = ftell(file)) >= 0) {
        rewind(file);
        data = malloc((size_t)end + 1);
        *size = data ? fread(data, 1, (size_t)end, file) : 0;
    }
    if (!data || *size != (size_t)end) {
        perror(path);
        exit(1);
    }
    fclose(file);
    return data;
}

/* Each input gets an allocation of exactly its size, so that a sanitizer notices a read past its
 * end. */
static void try_input(const char *name, int length, const uint8_t *data, size_t size)
{
    uint8_t *copy = malloc(size ? size : 1);
    if (!copy) {
        abort();
    }
    memcpy(copy, data, size);
    printf("input %.*s\n", length, name);
    fflush(stdout);
    LLVMFuzzerTestOneInput(copy, size);
    free(copy);
}

/* Returns the number of inputs; -1: the archive is damaged. */
static int try_archive(const char *path)
{
    size_t size, at = strlen(ARCHIVE_MAGIC);
    uint8_t *data = read_file(path, &size);
    int tried = size >= at && memcmp(data, ARCHIVE_MAGIC, at) == 0 ? 0 : -1;
    while (tried >= 0 && at < size) {
        struct ar_head head;
        size_t n = 0;
        if (size - at >= sizeof head) {
            memcpy(&head, data + at, sizeof head);
            at += sizeof head;
            n = strtoul(head.size, nullptr, 10);
        }
        if (n > size - at || memcmp(head.end, "`\n", 2) != 0) {
            tried = -1;
            break;
        }
        try_input(head.name, (int)strcspn(head.name, "/ "), data + at, n);
        at += n + n % 2;
        tried++;
    }
    free(data);
    return tried;
}

int main(int argc, char **argv)
{
    const char *filter = getenv("T"), *root = getenv("HOLDFAST_SRCDIR"),
               *name = strrchr(argv[0], '/');
    char path[4096];
    for (int i = 1; i < argc; i++) {
        size_t size;
        uint8_t *data = read_file(argv[i], &size);
        try_input(argv[i], (int)strlen(argv[i]), data, size);
        free(data);
    }
    if (argc > 1 || (filter && !strstr("corpus", filter))) {
        return argc > 1 ? 0 : 2;
    }
    puts("start corpus");
    try_input("(empty)", 7, (const uint8_t *)"", 0);
    name = name ? name + 1 : argv[0];
    snprintf(path, sizeof path, "%s/tests/fuzz/corpus/%s.a", root ? root : ".",
             name + (strncmp(name, "fuzz_", 5) ? 0 : 5));
    int tried = try_archive(path);
    if (tried <= 0) {
        printf("not ok corpus %s\n", tried == 0 ? "is empty" : "is damaged");
        return 1;
    }
    printf("ok corpus %d inputs\n", tried);
    return 0;
}
