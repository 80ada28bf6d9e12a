/* s3_xml.c: reads the XML in the answers of an S3 service: an error, or a page of a listing. */
#include "tools/backup/archive/s3_xml.h"

#include "protocol/base/cursor.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int S3_KEY_SIZE = 1025; /* bytes, with the NUL */

/* Skips `text` and what is before it. *before gets those bytes. */
[[nodiscard]] static bool xml_skip_past(struct cur *c, const char *text, struct cur *before)
{
    const uint8_t *found = cur_left(c) ? memmem(c->p, cur_left(c), text, strlen(text)) : nullptr;
    if (!found) {
        return false;
    }
    *before = cur_sub(c, (uint64_t)(found - c->p));
    cur_skip(c, strlen(text));
    return true;
}

/* Finds the next element of this name, and skips it. If it has no end, the cursor becomes bad. */
static bool xml_next(struct cur *c, const char *name, struct cur *content)
{
    char start[40], end[40];
    snprintf(start, sizeof start, "<%s", name);
    snprintf(end, sizeof end, "</%s>", name);
    while (xml_skip_past(c, start, content)) {
        if (cur_peek_u8(c) != '>' && !isspace(cur_peek_u8(c))) {
            continue; /* a longer name */
        }
        if (xml_skip_past(c, ">", content) && xml_skip_past(c, end, content)) {
            return true;
        }
        cur_fail(c);
    }
    return false;
}

/* Reads what follows an ampersand. Our keys have only ASCII; another character becomes '?'. */
static char xml_entity(struct cur *c)
{
    static const char *const names[] = {"amp", "lt", "gt", "quot", "apos"};
    char name[16];
    struct cur text;
    if (!xml_skip_past(c, ";", &text)) {
        cur_fail(c);
        return '?';
    }
    cur_text(&text, cur_left(&text), name, sizeof name);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return "&<>\"'"[i];
        }
    }
    unsigned long code = name[0] != '#'   ? 0
                         : name[1] == 'x' ? strtoul(name + 2, nullptr, 16)
                                          : strtoul(name + 1, nullptr, 10);
    return code && code < 128 ? (char)code : '?';
}

/* Copies the text of the first element of this name. False: there is none, or it is too long. */
[[nodiscard]] static bool xml_text(struct cur within, const char *name, char *to, size_t size)
{
    struct cur c;
    size_t n = 0;
    bool found = xml_next(&within, name, &c);
    while (found && cur_left(&c) && n + 1 < size) {
        char one = (char)cur_u8(&c);
        to[n++] = one == '&' ? xml_entity(&c) : one ? one : '?';
    }
    to[n] = 0;
    return found && cur_done(&c);
}

bool s3_read_element(struct span xml, const char *name, char *to, size_t size)
{
    return xml_text(cur_of(xml.data, xml.len), name, to, size);
}

void s3_read_error(struct span xml, struct s3_error *error)
{
    char text[sizeof error->message];
    struct cur c = cur_of(xml.data, xml.len);
    (void)xml_text(c, "Code", text, sizeof text); /* a missing element gives "" */
    text_copy(error->code, sizeof error->code, text, strlen(text), true);
    (void)xml_text(c, "Message", text, sizeof text);
    text_copy(error->message, sizeof error->message, text, strlen(text), true);
}

bool s3_read_page(struct span xml, void (*each)(void *arg, const char *key, uint64_t size),
                  void *arg, char next[S3_TOKEN_SIZE])
{
    char key[S3_KEY_SIZE], size[20], more[8];
    struct cur all = cur_of(xml.data, xml.len), page, item;
    if (!xml_next(&all, "ListBucketResult", &page) ||
        !xml_text(page, "IsTruncated", more, sizeof more)) {
        return false;
    }
    struct cur objects = page, folders = page;
    while (xml_next(&objects, "Contents", &item)) {
        if (!xml_text(item, "Key", key, sizeof key) || !xml_text(item, "Size", size, sizeof size) ||
            size[strspn(size, "0123456789")]) {
            return false;
        }
        if (each) {
            each(arg, key, strtoull(size, nullptr, 10));
        }
    }
    while (xml_next(&folders, "CommonPrefixes", &item)) {
        if (!xml_text(item, "Prefix", key, sizeof key)) {
            return false;
        }
        if (each) {
            each(arg, key, 0);
        }
    }
    next[0] = 0;
    bool has_end = strcmp(more, "false") == 0 ||
                   (xml_text(page, "NextContinuationToken", next, S3_TOKEN_SIZE) && next[0]);
    return has_end && cur_ok(&objects) && cur_ok(&folders);
}
