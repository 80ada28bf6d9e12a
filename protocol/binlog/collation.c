/* collation.c: the names of collations; see collation.h.
 *
 * Most collations belong to a family: the same languages in the same order, once for each Unicode
 * character set. So each family's list is stored only once. MariaDB also computes some numbers. A
 * NOPAD collation has the number of the collation that pads with blanks, plus 1024. From 2048 on,
 * the bits of the number are the character set, the language, the padding and the sensitivity.
 * tests/e2e/undo/test_log_show.py compares all names with real servers. */
#include "protocol/binlog/collation.h"

#include <stdio.h>
#include <string.h>

constexpr int NOPAD_FIRST = 1024;
constexpr int UCA1400_FIRST = 2048;
constexpr int UCA1400_CHARSETS = 5;

/* Names of the collations, in the order of their numbers from 1 on. "-": the number is unused. */
static const char single[] =
    "big5_chinese_ci latin2_czech_cs dec8_swedish_ci cp850_general_ci latin1_german1_ci hp8_english_ci koi8r_general_ci "
    "latin1_swedish_ci latin2_general_ci swe7_swedish_ci ascii_general_ci ujis_japanese_ci sjis_japanese_ci cp1251_bulgarian_ci "
    "latin1_danish_ci hebrew_general_ci - tis620_thai_ci euckr_korean_ci latin7_estonian_cs latin2_hungarian_ci koi8u_general_ci "
    "cp1251_ukrainian_ci gb2312_chinese_ci greek_general_ci cp1250_general_ci latin2_croatian_ci gbk_chinese_ci cp1257_lithuanian_ci "
    "latin5_turkish_ci latin1_german2_ci armscii8_general_ci utf8mb3_general_ci cp1250_czech_cs ucs2_general_ci cp866_general_ci "
    "keybcs2_general_ci macce_general_ci macroman_general_ci cp852_general_ci latin7_general_ci latin7_general_cs macce_bin "
    "cp1250_croatian_ci utf8mb4_general_ci utf8mb4_bin latin1_bin latin1_general_ci latin1_general_cs cp1251_bin cp1251_general_ci "
    "cp1251_general_cs macroman_bin utf16_general_ci utf16_bin utf16le_general_ci cp1256_general_ci cp1257_bin cp1257_general_ci "
    "utf32_general_ci utf32_bin utf16le_bin binary armscii8_bin ascii_bin cp1250_bin cp1256_bin cp866_bin dec8_bin greek_bin "
    "hebrew_bin hp8_bin keybcs2_bin koi8r_bin koi8u_bin utf8mb3_tolower_ci latin2_bin latin5_bin latin7_bin cp850_bin cp852_bin "
    "swe7_bin utf8mb3_bin big5_bin euckr_bin gb2312_bin gbk_bin sjis_bin tis620_bin ucs2_bin ujis_bin geostd8_general_ci "
    "geostd8_bin latin1_spanish_ci cp932_japanese_ci cp932_bin eucjpms_japanese_ci eucjpms_bin cp1250_polish_ci";

static const char unicode[] =
    "unicode_ci icelandic_ci latvian_ci romanian_ci slovenian_ci polish_ci estonian_ci spanish_ci swedish_ci turkish_ci czech_ci "
    "danish_ci lithuanian_ci slovak_ci spanish2_ci roman_ci persian_ci esperanto_ci hungarian_ci sinhala_ci german2_ci croatian_ci "
    "unicode_520_ci vietnamese_ci";

static const char mysql_0900[] =
    "0900_ai_ci de_pb_0900_ai_ci is_0900_ai_ci lv_0900_ai_ci ro_0900_ai_ci sl_0900_ai_ci pl_0900_ai_ci et_0900_ai_ci es_0900_ai_ci "
    "sv_0900_ai_ci tr_0900_ai_ci cs_0900_ai_ci da_0900_ai_ci lt_0900_ai_ci sk_0900_ai_ci es_trad_0900_ai_ci la_0900_ai_ci - "
    "eo_0900_ai_ci hu_0900_ai_ci hr_0900_ai_ci - vi_0900_ai_ci 0900_as_cs de_pb_0900_as_cs is_0900_as_cs lv_0900_as_cs "
    "ro_0900_as_cs sl_0900_as_cs pl_0900_as_cs et_0900_as_cs es_0900_as_cs sv_0900_as_cs tr_0900_as_cs cs_0900_as_cs da_0900_as_cs "
    "lt_0900_as_cs sk_0900_as_cs es_trad_0900_as_cs la_0900_as_cs - eo_0900_as_cs hu_0900_as_cs hr_0900_as_cs - vi_0900_as_cs - - "
    "ja_0900_as_cs ja_0900_as_cs_ks 0900_as_ci ru_0900_ai_ci ru_0900_as_cs zh_0900_as_cs 0900_bin nb_0900_ai_ci nb_0900_as_cs "
    "nn_0900_ai_ci nn_0900_as_cs sr_latn_0900_ai_ci sr_latn_0900_as_cs bs_0900_ai_ci bs_0900_as_cs bg_0900_ai_ci bg_0900_as_cs "
    "gl_0900_ai_ci gl_0900_as_cs mn_cyrl_0900_ai_ci mn_cyrl_0900_as_cs";

static const char mariadb[] = "croatian_ci myanmar_ci thai_520_w2 general1400_as_ci";

static const struct family {
    uint16_t first;
    const char *charset, *names;
} families[] = {{1, "", single},
                {101, "utf16_", unicode},
                {128, "ucs2_", unicode},
                {159, "ucs2_", "general_mysql500_ci"},
                {160, "utf32_", unicode},
                {192, "utf8mb3_", unicode},
                {223, "utf8mb3_", "general_mysql500_ci"},
                {224, "utf8mb4_", unicode},
                {248, "gb18030_", "chinese_ci bin unicode_520_ci"},
                {255, "utf8mb4_", mysql_0900},
                {576, "utf8mb3_", mariadb},
                {608, "utf8mb4_", mariadb},
                {640, "ucs2_", mariadb},
                {672, "utf16_", mariadb},
                {736, "utf32_", mariadb}};

/* The languages of MariaDB's uca1400 collations, from number 1 on; 0 means no language. */
static const char uca1400[] =
    "icelandic latvian romanian slovenian polish estonian spanish swedish turkish czech danish lithuanian "
    "slovak spanish2 roman persian esperanto hungarian sinhala german2 - - vietnamese croatian";

/* Finds word number `at` of a list, counted from 0. Returns its length, or 0 if there is none. */
static int word_at(const char *list, uint64_t at, const char **word)
{
    for (; at > 0 && *list; at--) {
        list += strcspn(list, " ");
        list += *list == ' ';
    }
    *word = list;
    return *list == '-' ? 0 : (int)strcspn(list, " ");
}

[[nodiscard]] static bool family_name(uint64_t id, char name[COLLATION_NAME_SIZE])
{
    const struct family *f = families + sizeof families / sizeof *families;
    const char *word;
    while (f > families && (--f)->first > id) {
    }
    int n = id >= f->first ? word_at(f->names, id - f->first, &word) : 0;
    if (n == 0) {
        return false;
    }
    snprintf(name, COLLATION_NAME_SIZE, "%s%.*s", f->charset, n, word);
    return true;
}

[[nodiscard]] static bool uca1400_name(uint64_t bits, char name[COLLATION_NAME_SIZE])
{
    static const char *const charsets[UCA1400_CHARSETS] = {"utf8mb3", "utf8mb4", "ucs2", "utf16",
                                                           "utf32"};
    const char *language = "";
    uint64_t charset = bits >> 8, at = bits >> 3 & 31;
    int n = at ? word_at(uca1400, at - 1, &language) : 0;
    if (charset >= UCA1400_CHARSETS || (at && !n)) {
        return false;
    }
    snprintf(name, COLLATION_NAME_SIZE, "%s_uca1400%s%.*s%s_%s_%s", charsets[charset],
             at ? "_" : "", n, language, bits & 4 ? "_nopad" : "", bits & 2 ? "as" : "ai",
             bits & 1 ? "cs" : "ci");
    return true;
}

bool collation_name(enum flavour flavour, uint64_t id, char name[COLLATION_NAME_SIZE])
{
    if (flavour == FLAVOUR_MARIADB && id >= UCA1400_FIRST) {
        return uca1400_name(id - UCA1400_FIRST, name);
    }
    bool nopad = flavour == FLAVOUR_MARIADB && id >= NOPAD_FIRST;
    if (!family_name(nopad ? id - NOPAD_FIRST : id, name)) {
        return false;
    }
    char *last = strrchr(name, '_');
    if (nopad && last) {
        char end[8];
        snprintf(end, sizeof end, "%s", last);
        snprintf(last, (size_t)(name + COLLATION_NAME_SIZE - last), "_nopad%s", end);
    } else if (flavour == FLAVOUR_MARIADB && id > 100 && id < 576 && strstr(name, "_croatian_ci")) {
        /* MariaDB has a Croatian collation of its own (in the list `mariadb`), and has renamed
         * MySQL's one */
        snprintf(last, (size_t)(name + COLLATION_NAME_SIZE - last), "_mysql561_ci");
    }
    return true;
}

size_t collation_charset_length(const char *name)
{
    return strcspn(name, "_");
}
