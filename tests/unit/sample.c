/* sample.c: reads tests/samples. A missing or malformed file ends the program. */
#include "tests/unit/sample.h"

#include "tests/unit/unit.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int SAMPLES_MAX = 64;
constexpr int FIELDS = 7;

static struct sample all[SAMPLES_MAX];
static size_t all_count;

[[noreturn]] static void give_up(const char *what, const char *path)
{
    fprintf(stderr, "samples: %s: %s\n", what, path);
    exit(2);
}

static void build(char *text, size_t size, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

static void build(char *text, size_t size, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    int n = vsnprintf(text, size, fmt, ap);
    va_end(ap);
    if (n < 0 || (size_t)n >= size) {
        give_up("name too long", text);
    }
}

static uint8_t *read_whole(const char *path, size_t *size)
{
    FILE *file = fopen(path, "rb");
    if (!file || fseek(file, 0, SEEK_END)) {
        give_up("cannot read", path);
    }
    long end = ftell(file);
    rewind(file);
    uint8_t *data = malloc((size_t)end + 1);
    if (!data || fread(data, 1, (size_t)end, file) != (size_t)end) {
        give_up("cannot read", path);
    }
    data[end] = 0;
    *size = (size_t)end;
    fclose(file);
    return data;
}

/* Splits a line into its fields, in place. */
static bool read_line(char *line, struct sample_event *event)
{
    char *fields[FIELDS];
    for (size_t i = 0; i < FIELDS; i++) {
        fields[i] = line;
        if (i + 1 < FIELDS) {
            line = strchr(line, '\t');
            if (!line) {
                return false;
            }
            *line++ = 0;
        }
    }
    event->offset = (size_t)strtoull(fields[0], nullptr, 10);
    event->type = (unsigned)strtoul(fields[1], nullptr, 10);
    event->size = (size_t)strtoull(fields[2], nullptr, 10);
    event->log_pos = (uint32_t)strtoul(fields[3], nullptr, 10);
    event->gtid = fields[4];
    event->length = strtoull(fields[5], nullptr, 10);
    event->text = fields[6];
    return true;
}

static void add(const char *root, const char *name, struct sample_event *events)
{
    char path[512];
    if (all_count == SAMPLES_MAX) {
        give_up("too many", name);
    }
    struct sample *s = &all[all_count++];
    build(s->name, sizeof s->name, "%s", name);
    build(path, sizeof path, "%s/%s", root, name);
    s->data = read_whole(path, &s->size);
    s->events = events;
}

static void load(const char *root)
{
    char path[512];
    size_t size;
    build(path, sizeof path, "%s/events", root);
    char *list = (char *)read_whole(path, &size);
    struct sample_event *event = calloc(size + 1, sizeof *event); /* more than there are lines */
    if (!event) {
        give_up("no memory", path);
    }
    for (char *line = list, *next; *line; line = next) {
        next = line + strcspn(line, "\n");
        if (*next) {
            *next++ = 0;
        }
        if (*line == '#') {
            continue;
        }
        if (!strchr(line, '\t')) {
            add(root, line, event);
        } else if (all_count && read_line(line, event)) {
            event++;
            all[all_count - 1].count++;
        } else {
            give_up("malformed line", line);
        }
    }
    for (size_t i = 0; i < all_count; i++) {
        if (!all[i].count) {
            give_up("no events listed", all[i].name);
        }
    }
}

const struct sample *samples(size_t *count)
{
    if (!all_count) {
        char root[400];
        build(root, sizeof root, "%s/tests/samples", unit_srcdir());
        load(root);
    }
    *count = all_count;
    return all;
}

const struct sample *sample_named(const char *name)
{
    size_t count;
    const struct sample *list = samples(&count);
    for (size_t i = 0; i < count; i++) {
        if (!strcmp(list[i].name, name)) {
            return &list[i];
        }
    }
    give_up("no such sample", name);
}

uint8_t *sample_exact(const void *data, size_t n)
{
    uint8_t *copy = malloc(n ? n : 1);
    if (!copy) {
        give_up("no memory", "");
    }
    if (n) {
        memcpy(copy, data, n);
    }
    return copy;
}

uint64_t sample_random(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}
