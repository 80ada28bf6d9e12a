/* layout.c: the keys of the objects in an archive. */
#include "tools/backup/archive/layout.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/remote_impl.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* bytes */
constexpr int KEY_MAX = 4096;
constexpr int CLUSTER_MAX = 128;

static const struct {
    const char *folder, *end;
    bool has_range;
} KINDS[LAYOUT_KINDS] = {
    [LAYOUT_DESCRIPTION] = {"files", ".zst", false},
    [LAYOUT_EXPIRED] = {"files", ".expired", false},
    [LAYOUT_SEGMENT] = {"segments", ".zst", true},
    [LAYOUT_INDEX] = {"segments", "/index", false},
    [LAYOUT_PIECE] = {"pieces", ".zst", true},
};

bool layout_cluster_ok(const char *cluster)
{
    size_t n = strlen(cluster);
    return n && n <= CLUSTER_MAX && cluster[0] != '.' &&
           strspn(cluster, LETTERS_AND_DIGITS "._-") == n;
}

bool layout_name_ok(const char *file)
{
    return file[0] && !strchr(file, '/') && strcmp(file, ".") != 0 && strcmp(file, "..") != 0;
}

static uint64_t layout_number(const char *file)
{
    const char *dot = strrchr(file, '.');
    return dot && isdigit((unsigned char)dot[1]) ? strtoull(dot + 1, nullptr, 10) : 0;
}

int layout_compare_names(const struct archive_name *a, const struct archive_name *b)
{
    if (a->era != b->era) {
        return a->era < b->era ? -1 : 1;
    }
    uint64_t x = layout_number(a->file), y = layout_number(b->file);
    return x != y ? (x < y ? -1 : 1) : strcmp(a->file, b->file);
}

struct layout_object layout_segment(const struct archive_name *name, uint64_t size, uint64_t offset)
{
    uint64_t from = offset - offset % ARCHIVE_SEGMENT;
    return (struct layout_object){LAYOUT_SEGMENT, *name, from,
                                  size - from < ARCHIVE_SEGMENT ? size : from + ARCHIVE_SEGMENT};
}

/* ---- making keys ---- */

static bool layout_is_escape(const char *at)
{
    return at[0] == '_' && strspn(at + 1, "0123456789ABCDEF") >= 2;
}

static void layout_put_escaped(struct buf *key, const char *text)
{
    for (const char *at = text; *at; at++) {
        bool is_plain = strchr(LETTERS_AND_DIGITS "._-", *at) && !layout_is_escape(at) &&
                        !(at == text && *at == '.');
        buf_printf(key, is_plain ? "%c" : "_%02X", (unsigned char)*at);
    }
}

static void layout_put_start(struct buf *key, const char *cluster, enum layout_kind kind,
                             const struct archive_name *name)
{
    buf_printf(key, "%s/%s", cluster, KINDS[kind].folder);
    if (name) {
        buf_printf(key, "/%06" PRIu64 "/%010" PRIu64 "-", name->era, layout_number(name->file));
        layout_put_escaped(key, name->file);
    }
}

char *layout_key(const char *cluster, const struct layout_object *object)
{
    LOCAL_BUF(key, KEY_MAX);
    layout_put_start(&key, cluster, object->kind, &object->name);
    if (KINDS[object->kind].has_range) {
        buf_printf(&key, "/%013" PRIu64 "-%013" PRIu64, object->from, object->to);
    }
    return mem_printf("%s%s", buf_cstr(&key), KINDS[object->kind].end);
}

char *layout_folder(const char *cluster, enum layout_kind kind, const struct archive_name *name)
{
    LOCAL_BUF(key, KEY_MAX);
    layout_put_start(&key, cluster, kind, name);
    return mem_printf("%s/", buf_cstr(&key));
}

char *layout_note_key(const char *cluster, const char *note)
{
    LOCAL_BUF(name, KEY_MAX);
    layout_put_escaped(&name, note);
    return mem_printf("%s/notes/%s.zst", cluster, buf_cstr(&name));
}

/* ---- reading keys ---- */

[[nodiscard]] static bool layout_unescape(const char *text, char file[ARCHIVE_NAME_SIZE])
{
    size_t n = 0;
    for (; *text && n + 1 < ARCHIVE_NAME_SIZE; n++) {
        bool is_escape = layout_is_escape(text);
        file[n] = is_escape ? (char)(hex_digit((uint8_t)text[1]) * 16 + hex_digit((uint8_t)text[2]))
                            : *text;
        text += is_escape ? 3 : 1;
    }
    file[n] = 0;
    return !*text && layout_name_ok(file);
}

/* Reads the fields leniently. The caller makes the key again from them, and compares. */
[[nodiscard]] static bool layout_read_fields(const char *key, struct layout_object *object)
{
    const char *end = KINDS[object->kind].end;
    size_t n = strlen(key);
    if (n < strlen(end) || strcmp(key + n - strlen(end), end) != 0) {
        return false;
    }
    LOCAL_STR(copy) = mem_printf("%.*s", (int)(n - strlen(end)), key);
    char *rest = copy;
    strsep(&rest, "/"); /* the cluster */
    strsep(&rest, "/"); /* the folder */
    const char *era = strsep(&rest, "/");
    strsep(&rest, "-"); /* the file's number */
    const char *file = strsep(&rest, "/"), *from = strsep(&rest, "-");
    if (!file || !layout_unescape(file, object->name.file)) {
        return false;
    }
    object->name.era = strtoull(era, nullptr, 10);
    if (!KINDS[object->kind].has_range) {
        return object->name.era != 0;
    }
    object->from = rest ? strtoull(from, nullptr, 10) : 0;
    object->to = rest ? strtoull(rest, nullptr, 10) : 0;
    return object->name.era && object->from < object->to && object->to <= LAYOUT_SIZE_MAX;
}

bool layout_parse(const char *cluster, const char *key, struct layout_object *object)
{
    for (enum layout_kind kind = 0; kind < LAYOUT_KINDS; kind++) {
        *object = (struct layout_object){.kind = kind};
        if (layout_read_fields(key, object)) {
            LOCAL_STR(again) = layout_key(cluster, object);
            if (strcmp(again, key) == 0) {
                return true;
            }
        }
    }
    return false;
}
