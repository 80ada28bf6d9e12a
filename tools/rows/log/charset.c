/* charset.c: converts texts from the character set of a column to UTF-8.
 *
 * The C library's iconv converts each character. Its tables are a separate package on some
 * systems; without them only ASCII and UTF-8 are converted.
 *
 * For a few characters iconv and the database servers do not agree. A text with one of those is not
 * converted. tests/e2e/undo/test_log_show.py compares the characters with real servers. */
#include "tools/rows/log/charset.h"

#include "protocol/binlog/collation.h"
#include "tools/common/client/out.h"

#include <iconv.h>
#include <string.h>

constexpr int CHARACTER_MAX = 4; /* bytes, in any character set */

/* clang-format off */
static const struct {
    const char *name, *iconv_name;
} charsets[] = {
    {"latin1", "CP1252"}, {"ascii", "ASCII"}, {"armscii8", "ARMSCII-8"}, {"big5", "BIG5"},
    {"cp1250", "CP1250"}, {"cp1251", "CP1251"}, {"cp1256", "CP1256"}, {"cp1257", "CP1257"},
    {"cp850", "CP850"}, {"cp852", "CP852"}, {"cp866", "CP866"}, {"cp932", "CP932"},
    {"dec8", "DEC-MCS"}, {"eucjpms", "EUC-JP-MS"}, {"euckr", "CP949"}, {"gb18030", "GB18030"},
    {"gb2312", "GB2312"}, {"gbk", "GBK"}, {"geostd8", "ASCII"}, {"greek", "ISO-8859-7"},
    {"hebrew", "ISO-8859-8"}, {"hp8", "HP-ROMAN8"}, {"keybcs2", "ASCII"}, {"koi8r", "KOI8-R"},
    {"koi8u", "KOI8-U"}, {"latin2", "ISO-8859-2"}, {"latin5", "ISO-8859-9"},
    {"latin7", "ISO-8859-13"}, {"macce", "MAC-CENTRALEUROPE"}, {"macroman", "MACINTOSH"},
    {"sjis", "SJIS"}, {"swe7", "SEN_850200_C"}, {"tis620", "TIS-620"}, {"ucs2", "UCS-2BE"},
    {"ujis", "EUC-JP"}, {"utf16", "UTF-16BE"}, {"utf16le", "UTF-16LE"}, {"utf32", "UTF-32BE"},
};

/* the characters on which iconv and the servers do not agree, by their bytes */
static const struct {
    const char *charset;
    uint32_t first, last;
} disputed[] = {
    {"armscii8", 0xa2, 0xa2}, {"armscii8", 0xad, 0xad}, {"armscii8", 0xfe, 0xfe},
    {"big5", 0xa145, 0xa145}, {"big5", 0xa14e, 0xa14e}, {"big5", 0xa1c2, 0xa1c2},
    {"big5", 0xa1e3, 0xa1e3}, {"big5", 0xa1f2, 0xa1f3}, {"big5", 0xa241, 0xa247},
    {"big5", 0xc6a1, 0xc7fc}, {"cp866", 0xfc, 0xfd}, {"gb18030", 0xa6d9, 0xa6df},
    {"gb18030", 0xa6ec, 0xa6ed}, {"gb18030", 0xa6f3, 0xa6f3}, {"gb18030", 0xfe51, 0xfea0},
    {"gb18030", 0x82359037, 0x82359134}, {"gb18030", 0x84318236, 0x84318335},
    {"greek", 0xa1, 0xa2}, {"hebrew", 0xaf, 0xaf}, {"koi8u", 0x95, 0x95}, {"macroman", 0xc6, 0xc6},
    {"macroman", 0xf0, 0xf0}, {"sjis", 0x815f, 0x815f}, {"swe7", 0x24, 0x24},
    {"ujis", 0xa1c0, 0xa1c0}, {"ujis", 0x8fa2b7, 0x8fa2b7},
};
/* clang-format on */

constexpr int CHARSETS = sizeof charsets / sizeof *charsets;

struct converter {
    const char *name; /* NULL: it was not used yet */
    bool has_ascii;   /* a character that begins with a byte below 128 is that of ASCII */
    bool is_latin1;
    iconv_t to_utf8, back;
};

/* NULL: the character set is unknown. */
static const struct converter *find_converter(const char *collation)
{
    static struct converter converters[CHARSETS];
    size_t n = collation_charset_length(collation), i = 0;
    while (i < CHARSETS && (strncmp(charsets[i].name, collation, n) || charsets[i].name[n])) {
        i++;
    }
    if (i < CHARSETS && !converters[i].name) {
        const char *name = charsets[i].name;
        converters[i] = (struct converter){
            .name = name,
            .has_ascii = strncmp(name, "utf", 3) && strcmp(name, "ucs2") && strcmp(name, "swe7"),
            .is_latin1 = !strcmp(name, "latin1"),
            .to_utf8 = iconv_open("UTF-8", charsets[i].iconv_name),
            .back = iconv_open(charsets[i].iconv_name, "UTF-8")};
    }
    return i < CHARSETS ? &converters[i] : nullptr;
}

/* Returns the length of the result; 0: the bytes are not a whole character. */
static size_t convert(iconv_t how, const uint8_t *from, size_t n, uint8_t to[CHARACTER_MAX])
{
    char *in = (char *)(uintptr_t)from, *out = (char *)to;
    size_t room = CHARACTER_MAX;
    return how != (iconv_t)-1 && iconv(how, &in, &n, &out, &room) == 0 ? CHARACTER_MAX - room : 0;
}

static bool is_disputed(const struct converter *c, uint32_t code)
{
    for (size_t i = 0; i < sizeof disputed / sizeof *disputed; i++) {
        if (code >= disputed[i].first && code <= disputed[i].last &&
            !strcmp(disputed[i].charset, c->name)) {
            return true;
        }
    }
    return false;
}

/* Converts the first character. Returns how many of the bytes it had; 0: it cannot be converted. */
static size_t put_character(const struct converter *c, const uint8_t *p, size_t left,
                            struct buf *out)
{
    uint8_t utf8[CHARACTER_MAX], again[CHARACTER_MAX];
    uint32_t code = 0;
    if (c->has_ascii && p[0] < 0x80) {
        buf_u8(out, p[0]);
        return 1;
    }
    for (size_t n = 1; n <= left && n <= CHARACTER_MAX; n++) {
        size_t length = convert(c->to_utf8, p, n, utf8);
        code = code << 8 | p[n - 1];
        if (length) {
            buf_bytes(out, utf8, length);
            bool is_exact = convert(c->back, utf8, length, again) == n && !memcmp(again, p, n);
            return is_exact && !is_disputed(c, code) ? n : 0;
        }
        if (c->is_latin1) { /* the five gaps of CP1252 are control characters in the servers */
            buf_bytes(out, (uint8_t[]){0xc2, p[0]}, 2);
            return c->to_utf8 != (iconv_t)-1;
        }
    }
    return 0;
}

bool charset_to_utf8(const char *collation, struct span text, struct buf *out)
{
    if (!strncmp(collation, "utf8", 4)) {
        bool is_valid = out_is_utf8(text.data, text.len);
        buf_bytes(out, text.data, is_valid ? text.len : 0);
        return is_valid;
    }
    const struct converter *c = find_converter(collation);
    size_t start = out->len, at = 0, n = c != nullptr;
    while (n && at < text.len) {
        at += n = put_character(c, text.data + at, text.len - at, out);
    }
    out->len = n ? out->len : start;
    return n > 0;
}
