/* table_map.c: see table_map.h.
 *
 * After the types, the event has optional fields. Each has a number, a length and a value. Most
 * values are lists with one item for each column of a class: whether a number is unsigned, or the
 * collation of a text. MySQL and MariaDB differ a little in which types belong to a class.
 *
 * Failure modes: data that does not fit is E_MALFORMED, and so is a list with too many or too few
 * items. Unknown fields are skipped. */
#include "protocol/binlog/table_map.h"

#include "protocol/base/mem.h"
#include "protocol/wire/packet.h"

#include <stdio.h>
#include <string.h>

/* types of the optional metadata fields at the end of a TABLE_MAP event */
enum {
    FIELD_SIGNS = 1,           /* which numbers are unsigned */
    FIELD_USUAL_COLLATION = 2, /* collation of most texts, followed by the exceptions */
    FIELD_COLLATIONS = 3,
    FIELD_NAMES = 4,
    FIELD_SETS = 5,
    FIELD_ENUMS = 6,
    FIELD_GEOMETRIES = 7,
    FIELD_KEY = 8,
    FIELD_KEY_PARTS = 9, /* primary key in which a column is indexed only by a prefix */
    FIELD_CHOICES_USUAL_COLLATION = 10, /* FIELD_CHOICES_...: for ENUM and SET columns */
    FIELD_CHOICES_COLLATIONS = 11,
    FIELD_DIMENSIONS = 13, /* dimensions of VECTOR columns */
    COLUMNS_MAX = 4096     /* max columns of a table, as in MySQL and MariaDB */
};

/* Classes of types. TEXT_OF_MARIADB: a type that only MariaDB counts as a text. */
enum { NUMBER = 1, TEXT = 2, TEXT_OF_MARIADB = 4, GEOMETRY = 8, VECTOR = 16, ENUM = 32, SET = 64 };

static const struct {
    const char *name; /* NULL: this type is not used in binlogs */
    uint8_t classes;
    uint8_t n_meta; /* bytes of metadata in the event */
    /* display widths that MariaDB prints: signed, as in int(11), and unsigned, as in int(10) */
    uint8_t width[2];
} types[256] = {
    [TYPE_TINY] = {.name = "tinyint", .classes = NUMBER, .width = {4, 3}},
    [TYPE_SHORT] = {.name = "smallint", .classes = NUMBER, .width = {6, 5}},
    [TYPE_INT24] = {.name = "mediumint", .classes = NUMBER, .width = {9, 8}},
    [TYPE_LONG] = {.name = "int", .classes = NUMBER, .width = {11, 10}},
    [TYPE_LONGLONG] = {.name = "bigint", .classes = NUMBER, .width = {20, 20}},
    [TYPE_FLOAT] = {.name = "float", .classes = NUMBER, .n_meta = 1},
    [TYPE_DOUBLE] = {.name = "double", .classes = NUMBER, .n_meta = 1},
    [TYPE_NEWDECIMAL] = {.name = "decimal", .classes = NUMBER, .n_meta = 2},
    [TYPE_YEAR] = {.name = "year", .classes = NUMBER, .width = {4, 4}},
    [TYPE_BIT] = {.name = "bit", .n_meta = 2},
    [TYPE_DATE] = {.name = "date"},
    [TYPE_TIME] = {.name = "time"},
    [TYPE_DATETIME] = {.name = "datetime"},
    [TYPE_TIMESTAMP] = {.name = "timestamp"},
    [TYPE_TIME2] = {.name = "time", .n_meta = 1},
    [TYPE_DATETIME2] = {.name = "datetime", .n_meta = 1},
    [TYPE_TIMESTAMP2] = {.name = "timestamp", .n_meta = 1},
    [TYPE_VARCHAR] = {.name = "varchar", .classes = TEXT, .n_meta = 2},
    [TYPE_VAR_STRING] = {.name = "varchar", .classes = TEXT, .n_meta = 2},
    [TYPE_STRING] = {.name = "char", .classes = TEXT, .n_meta = 2},
    [TYPE_BLOB] = {.name = "text", .classes = TEXT, .n_meta = 1},
    [TYPE_VARCHAR_COMPRESSED] = {.name = "varchar", .classes = TEXT, .n_meta = 2},
    [TYPE_BLOB_COMPRESSED] = {.name = "text", .classes = TEXT, .n_meta = 1},
    [TYPE_ENUM] = {.name = "enum", .classes = ENUM, .n_meta = 2},
    [TYPE_SET] = {.name = "set", .classes = SET, .n_meta = 2},
    [TYPE_JSON] = {.name = "json", .n_meta = 1},
    [TYPE_GEOMETRY] = {.name = "geometry", .classes = TEXT_OF_MARIADB | GEOMETRY, .n_meta = 1},
    [TYPE_VECTOR] = {.name = "vector", .classes = TEXT | VECTOR, .n_meta = 1},
};

/* ---- the fixed part ---- */

static struct cur read_short_name(struct cur *body)
{
    struct cur name = cur_sub(body, cur_u8(body));
    cur_skip(body, 1); /* the NUL after the name */
    return name;
}

static bool name_is(struct cur name, const char *text)
{
    return cur_left(&name) == strlen(text) && memcmp(name.p, text, cur_left(&name)) == 0;
}

int table_map_read_head(const struct event_format *f, const uint8_t *event, size_t n,
                        struct cur *body, struct cur *db, struct cur *table, struct errmsg *em)
{
    int rv = event_body(f, event, n, body, em);
    if (!rv) {
        cur_skip(body, f->post_header[EVENT_TABLE_MAP]);
        *db = read_short_name(body);
        *table = read_short_name(body);
    }
    return rv;
}

bool table_map_is_of(const struct event_format *f, const uint8_t *event, size_t n, const char *db,
                     const char *table)
{
    struct event_header h;
    struct cur body, its_db, its_table;
    return event_header_read(event, n, &h, NULL) == 0 && h.type == EVENT_TABLE_MAP &&
           table_map_read_head(f, event, n, &body, &its_db, &its_table, NULL) == 0 &&
           cur_ok(&body) && name_is(its_db, db) && name_is(its_table, table);
}

/* For CHAR, ENUM and SET, the two bytes of metadata are the real type and the length. Bits 8 and 9
 * of the length are in bits 4 and 5 of the type byte, inverted. These two bits are 1 in all three
 * types. */
static void split_string(struct table_map_column *column)
{
    uint8_t type = column->size & 0xff, high = (type & 0x30) ^ 0x30;
    column->size = column->size >> 8 | (uint32_t)high << 4;
    column->type = type | 0x30;
}

/* Handles MariaDB's columns with the attribute COMPRESSED. One byte of each VARCHAR value says how
 * it is compressed, so the length is one less. */
static void set_compressed(struct table_map_column *column)
{
    bool is_varchar = column->type == TYPE_VARCHAR_COMPRESSED;
    column->type = is_varchar ? TYPE_VARCHAR : TYPE_BLOB;
    column->size -= is_varchar && column->size > 0;
    column->is_compressed = true;
}

static int read_types(struct table_map *map, struct cur *body, struct errmsg *em)
{
    const uint8_t *numbers = cur_bytes(body, map->n);
    struct cur meta = cur_sub(body, cur_lenenc(body));
    const uint8_t *nullable = cur_bytes(body, (map->n + 7) / 8);
    for (size_t i = 0; i < map->n && cur_ok(body); i++) {
        struct table_map_column *column = &map->columns[i];
        column->type = numbers[i];
        column->size = types[column->type].n_meta
                           ? (uint32_t)cur_le(&meta, types[column->type].n_meta)
                           : 0;
        column->is_nullable = nullable[i / 8] >> i % 8 & 1;
        if (column->type == TYPE_STRING) {
            split_string(column);
        } else if (column->type == TYPE_VARCHAR_COMPRESSED ||
                   column->type == TYPE_BLOB_COMPRESSED) {
            set_compressed(column);
        }
        if (!types[column->type].name) {
            return err_set(em, E_UNSUPPORTED, "unknown column type %u", column->type);
        }
    }
    return cur_ok(body) && cur_done(&meta)
               ? 0
               : err_set(em, E_MALFORMED, "the column types do not fit in a TABLE_MAP event");
}

/* ---- fields ---- */

/* Finds the next column of these classes, beginning with column number *at. Sets *at to the number
 * after it. NULL: there is none. */
static struct table_map_column *next_column(const struct table_map *map, unsigned classes,
                                            size_t *at)
{
    if (classes == TEXT && map->flavour == FLAVOUR_MARIADB) {
        classes |= TEXT_OF_MARIADB;
    }
    while (*at < map->n) {
        struct table_map_column *column = &map->columns[(*at)++];
        if (types[column->type].classes & classes) {
            return column;
        }
    }
    return NULL;
}

static void read_signs(const struct table_map *map, struct cur *c)
{
    struct table_map_column *column;
    unsigned bits = 0, n = 0;
    for (size_t at = 0; (column = next_column(map, NUMBER, &at)); n++, bits <<= 1) {
        bits = n % 8 ? bits : cur_u8(c);
        /* the servers do not print YEAR as unsigned */
        column->is_unsigned = bits & 0x80 && column->type != TYPE_YEAR;
    }
}

static void set_collation(const struct table_map *map, struct table_map_column *column, uint64_t id)
{
    if (!collation_name(map->flavour, id, column->collation)) {
        snprintf(column->collation, sizeof column->collation, "?");
    } else if (strcmp(column->collation, "binary") == 0) {
        column->collation[0] = '\0';
    }
}

/* Reads the collations of the columns. Without has_usual there is one for each column. With it, the
 * usual collation comes first, followed by pairs for the exceptions: the number of the column
 * within its class, and its collation. */
static void read_collations(const struct table_map *map, unsigned classes, bool has_usual,
                            struct cur *c)
{
    struct table_map_column *column;
    uint64_t n = 0, usual = has_usual ? cur_lenenc(c) : 0,
             exception = has_usual && cur_left(c) ? cur_lenenc(c) : UINT64_MAX;
    for (size_t at = 0; (column = next_column(map, classes, &at)); n++) {
        if (has_usual && n != exception) {
            set_collation(map, column, usual);
        } else {
            set_collation(map, column, cur_lenenc(c));
            exception = has_usual && cur_left(c) ? cur_lenenc(c) : UINT64_MAX;
        }
    }
}

static void read_names(const struct table_map *map, struct cur *c)
{
    for (size_t i = 0; i < map->n; i++) {
        cur_text(c, cur_lenenc(c), map->columns[i].name, TABLE_MAP_NAME_SIZE);
    }
}

/* Reads column->detail for each column whose type is in `class`. For an ENUM or SET, that is the
 * number of its values, and the values follow it. */
static void read_details(const struct table_map *map, unsigned class, struct cur *c)
{
    struct table_map_column *column;
    for (size_t at = 0, n; (column = next_column(map, class, &at));) {
        column->detail = cur_lenenc(c);
        column->values = *c;
        for (uint64_t i = 0; class & (ENUM | SET) && i < column->detail && cur_ok(c); i++) {
            (void)cur_lenenc_bytes(c, &n);
        }
    }
}

static void read_primary_key(const struct table_map *map, bool has_lengths, struct cur *c)
{
    while (cur_left(c) > 0) {
        uint64_t at = cur_lenenc(c);
        if (has_lengths) {
            (void)cur_lenenc(c);
        }
        if (at >= map->n) {
            cur_fail(c);
            return;
        }
        map->columns[at].is_key = true;
    }
}

static void read_field(const struct table_map *map, uint8_t field, struct cur *c)
{
    switch (field) {
    case FIELD_SIGNS: read_signs(map, c); break;
    case FIELD_USUAL_COLLATION:
    case FIELD_COLLATIONS: read_collations(map, TEXT, field == FIELD_USUAL_COLLATION, c); break;
    case FIELD_CHOICES_USUAL_COLLATION:
    case FIELD_CHOICES_COLLATIONS:
        read_collations(map, ENUM | SET, field == FIELD_CHOICES_USUAL_COLLATION, c);
        break;
    case FIELD_NAMES: read_names(map, c); break;
    case FIELD_SETS: read_details(map, SET, c); break;
    case FIELD_ENUMS: read_details(map, ENUM, c); break;
    case FIELD_GEOMETRIES: read_details(map, GEOMETRY, c); break;
    case FIELD_DIMENSIONS: read_details(map, VECTOR, c); break;
    case FIELD_KEY:
    case FIELD_KEY_PARTS: read_primary_key(map, field == FIELD_KEY_PARTS, c); break;
    default: cur_skip(c, cur_left(c)); break;
    }
}

static int read_optional_fields(const struct table_map *map, struct cur *body, struct errmsg *em)
{
    bool has_names = false;
    while (cur_left(body) > 0) {
        uint8_t field = cur_u8(body);
        struct cur value = cur_sub(body, cur_lenenc(body));
        read_field(map, field, &value);
        if (!cur_done(&value)) {
            return err_set(em, E_MALFORMED,
                           "field %u of a TABLE_MAP event does not fit its columns", field);
        }
        has_names = has_names || field == FIELD_NAMES;
    }
    for (size_t i = 0; i < map->n; i++) {
        if (map->columns[i].collation[0] == '?') {
            return err_set(em, E_UNSUPPORTED, "column %zu has an unknown collation", i + 1);
        }
    }
    return !cur_ok(body) ? err_set(em, E_MALFORMED, "truncated TABLE_MAP event")
           : has_names   ? 0
                         : err_set(em, E_NOTFOUND, "the event has no column names");
}

int table_map_read(const struct event_format *f, const uint8_t *event, size_t n,
                   struct table_map *map, struct errmsg *em)
{
    struct cur body, db, table;
    int rv = table_map_read_head(f, event, n, &body, &db, &table, em);
    uint64_t count = rv ? 0 : cur_lenenc(&body);
    if (rv || count > COLUMNS_MAX || !cur_ok(&body)) {
        return rv ? rv
                  : err_set(em, E_MALFORMED, "a TABLE_MAP event without its number of columns");
    }
    *map = (struct table_map){
        .flavour = f->flavour, .n = count, .columns = mem_array(count, sizeof *map->columns)};
    rv = read_types(map, &body, em);
    rv = rv ? rv : read_optional_fields(map, &body, em);
    if (rv) {
        table_map_free(map);
    }
    return rv;
}

void table_map_free(struct table_map *map)
{
    mem_free(map->columns);
    *map = (struct table_map){.n = 0};
}

/* ---- types as text ---- */

/* Prints the values of an ENUM or SET. The event has them in the character set of the column. If
 * that is not UTF-8, only ASCII is printed: the zero bytes of wide characters are left out, and
 * other bytes become question marks. */
static void put_choices(const struct table_map_column *column, struct buf *out)
{
    struct cur values = column->values;
    bool utf8 = strncmp(column->collation, "utf8", 4) == 0;
    buf_u8(out, '(');
    for (uint64_t i = 0; i < column->detail; i++) {
        size_t n;
        const uint8_t *value = cur_lenenc_bytes(&values, &n);
        buf_str(out, i ? ",'" : "'");
        for (size_t k = 0; k < n; k++) {
            if (value[k]) {
                buf_u8(out, utf8 || value[k] < 0x80 ? value[k] : '?');
                buf_str(out, value[k] == '\'' ? "'" : "");
            }
        }
        buf_u8(out, '\'');
    }
    buf_u8(out, ')');
}

static void put_geometry(const struct table_map *map, uint64_t kind, struct buf *out)
{
    static const char *const kinds[] = {"geometry",   "point",           "linestring",  "polygon",
                                        "multipoint", "multilinestring", "multipolygon"};
    buf_str(out, kind < sizeof kinds / sizeof *kinds ? kinds[kind]
                 : map->flavour == FLAVOUR_MARIADB   ? "geometrycollection"
                                                     : "geomcollection");
}

void table_map_type(const struct table_map *map, const struct table_map_column *column,
                    struct buf *out)
{
    static const char *const blob_sizes[] = {"", "tiny", "", "medium", "long"};
    const char *name = types[column->type].name;
    bool is_binary = !column->collation[0];
    uint8_t width = map->flavour == FLAVOUR_MARIADB ? types[column->type].width[column->is_unsigned]
                                                    : 0;
    switch (column->type) {
    case TYPE_VARCHAR:
    case TYPE_VAR_STRING:
    case TYPE_STRING:
        buf_printf(out, "%s(%u)",
                   !is_binary                    ? name
                   : column->type == TYPE_STRING ? "binary"
                                                 : "varbinary",
                   column->size / collation_char_size(column->collation));
        break;
    case TYPE_BLOB:
        buf_printf(out, "%s%s", column->size <= 4 ? blob_sizes[column->size] : "",
                   is_binary ? "blob" : name);
        break;
    case TYPE_ENUM:
    case TYPE_SET:
        buf_str(out, name);
        put_choices(column, out);
        break;
    case TYPE_GEOMETRY: put_geometry(map, column->detail, out); break;
    case TYPE_VECTOR: buf_printf(out, "vector(%llu)", (unsigned long long)column->detail); break;
    case TYPE_NEWDECIMAL:
        buf_printf(out, "decimal(%u,%u)", column->size & 0xff, column->size >> 8);
        break;
    case TYPE_BIT:
        buf_printf(out, "bit(%u)", (column->size & 0xff) + 8 * (column->size >> 8));
        break;
    case TYPE_TIME2:
    case TYPE_DATETIME2:
    case TYPE_TIMESTAMP2: width = (uint8_t)column->size; /* fall through */
    default: buf_printf(out, width ? "%s(%u)" : "%s", name, width); break;
    }
    buf_str(out, column->is_unsigned     ? " unsigned"
                 : column->is_compressed ? " /*M!100301 COMPRESSED*/"
                                         : "");
}

/* ---- the names of collations ---- */

/* Most collations belong to a family: the same languages in the same order, once for each Unicode
 * character set. So each family's list is stored only once. MariaDB also computes some numbers. A
 * NOPAD collation has the number of the collation that pads with blanks, plus 1024. From 2048 on,
 * the bits of the number are the character set, the language, the padding and the sensitivity.
 * tests/e2e/cdc compares all names with real servers. */

enum { NOPAD_FIRST = 1024, UCA1400_FIRST = 2048, UCA1400_CHARSETS = 5 };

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

static bool family_name(uint64_t id, char name[COLLATION_NAME_SIZE])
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

static bool uca1400_name(uint64_t bits, char name[COLLATION_NAME_SIZE])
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

unsigned collation_char_size(const char *name)
{
    static const struct {
        const char *charset;
        unsigned size;
    } sizes[] = {{"utf8mb4_", 4}, {"utf8mb3_", 3}, {"utf16_", 4}, {"utf16le_", 4}, {"utf32_", 4},
                 {"ucs2_", 2},    {"gb18030_", 4}, {"gbk_", 2},   {"gb2312_", 2},  {"big5_", 2},
                 {"sjis_", 2},    {"cp932_", 2},   {"euckr_", 2}, {"ujis_", 3},    {"eucjpms_", 3}};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        if (strncmp(name, sizes[i].charset, strlen(sizes[i].charset)) == 0) {
            return sizes[i].size;
        }
    }
    return 1;
}
