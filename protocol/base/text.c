/* text.c: decides which characters of untrusted text may be written to a terminal or a log. */
#include "protocol/base/text.h"

#include <stdio.h>
#include <string.h>

/* Returns the length of the valid UTF-8 character at `p`; 0: there is none. */
static size_t text_utf8_length(const uint8_t *p, size_t n)
{
    size_t want = p[0] < 0x80   ? 1
                  : p[0] < 0xc2 ? 0
                  : p[0] < 0xe0 ? 2
                  : p[0] < 0xf0 ? 3
                  : p[0] < 0xf5 ? 4
                                : 0;
    if (want == 0 || want > n) {
        return 0;
    }
    for (size_t i = 1; i < want; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    bool overlong = (p[0] == 0xe0 && p[1] < 0xa0) || (p[0] == 0xf0 && p[1] < 0x90);
    bool surrogate = p[0] == 0xed && p[1] > 0x9f;
    bool beyond = p[0] == 0xf4 && p[1] > 0x8f;
    return overlong || surrogate || beyond ? 0 : want;
}

static bool text_is_control(uint32_t code)
{
    static const uint32_t ranges[][2] = {
        {0x0000, 0x001f}, /* C0 */
        {0x007f, 0x009f}, /* DEL and C1 */
        {0x061c, 0x061c}, /* Arabic letter mark */
        {0x200e, 0x200f}, /* directional marks */
        {0x2028, 0x202e}, /* line and paragraph separators, directional embeddings and overrides */
        {0x2066, 0x2069}, /* directional isolates */
    };
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges && code >= ranges[i][0]; i++) {
        if (code <= ranges[i][1]) {
            return true;
        }
    }
    return false;
}

struct text_char text_decode(const void *text, size_t n)
{
    const uint8_t *p = text;
    size_t length = text_utf8_length(p, n);
    if (!length) {
        return (struct text_char){.length = 1, .code = 0xfffd};
    }
    uint32_t code = p[0] & 0xffu >> length;
    for (size_t i = 1; i < length; i++) {
        code = code << 6 | (p[i] & 0x3fu);
    }
    return (struct text_char){length, code, true, !text_is_control(code)};
}

size_t text_printable_length(const void *text, size_t n)
{
    size_t at = 0;
    for (struct text_char c;
         at < n && (c = text_decode((const char *)text + at, n - at)).is_printable;) {
        at += c.length;
    }
    return at;
}

void text_shorten(char *to, size_t size, const char *text)
{
    size_t n = strlen(text), room = size - sizeof "...";
    bool fits = n < size;
    if (!fits) {
        for (n = room; n && text[n - 1] != ' ';) {
            n--;
        }
        for (n = n ? n : room; n && (text[n] & 0xc0) == 0x80;) { /* one long word */
            n--;
        }
    }
    snprintf(to, size, "%.*s%s", (int)n, text, fits ? "" : "...");
}
