/* table_map.c: reads the columns of a table from a TABLE_MAP event.
 *
 * After the types, the event has optional fields. Each has a number, a length and a value. Most
 * values are lists with one item for each column of a class: whether a number is unsigned, or the
 * collation of a text. MySQL and MariaDB differ a little in which types belong to a class.
 *
 * Failure modes: data that does not fit is E_MALFORMED, and so is a list with too many or too few
 * items. Unknown fields are skipped. */
#include "protocol/binlog/table_map.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/packet.h"

#include <stdio.h>
#include <string.h>

/* types of the optional metadata fields at the end of a TABLE_MAP event */
enum table_map_field : uint8_t {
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
};

constexpr int POST_HEADER_SIZE = 8; /* bytes: the number of the table, and flags */
constexpr int COLUMNS_MAX = 4096;   /* max columns of a table, as in MySQL and MariaDB */

/* Classes of types. TEXT_OF_MARIADB: a type that only MariaDB counts as a text. */
constexpr int NUMBER = 1;
constexpr int TEXT = 2;
constexpr int TEXT_OF_MARIADB = 4;
constexpr int GEOMETRY = 8;
constexpr int VECTOR = 16;
constexpr int ENUM = 32;
constexpr int SET = 64;

static const struct {
    bool is_logged; /* false: this type is not used in binlogs */
    uint8_t classes;
    uint8_t n_meta; /* bytes of metadata in the event */
    uint8_t bytes; /* of a value, without the digits after the point; 0: it depends on the column */
} types[256] = {
    [TYPE_TINY] = {.is_logged = true, .bytes = 1, .classes = NUMBER},
    [TYPE_SHORT] = {.is_logged = true, .bytes = 2, .classes = NUMBER},
    [TYPE_INT24] = {.is_logged = true, .bytes = 3, .classes = NUMBER},
    [TYPE_LONG] = {.is_logged = true, .bytes = 4, .classes = NUMBER},
    [TYPE_LONGLONG] = {.is_logged = true, .bytes = 8, .classes = NUMBER},
    [TYPE_FLOAT] = {.is_logged = true, .bytes = 4, .classes = NUMBER, .n_meta = 1},
    [TYPE_DOUBLE] = {.is_logged = true, .bytes = 8, .classes = NUMBER, .n_meta = 1},
    [TYPE_NEWDECIMAL] = {.is_logged = true, .classes = NUMBER, .n_meta = 2},
    [TYPE_YEAR] = {.is_logged = true, .bytes = 1, .classes = NUMBER},
    [TYPE_BIT] = {.is_logged = true, .n_meta = 2},
    [TYPE_DATE] = {.is_logged = true, .bytes = 3},
    [TYPE_TIME] = {.is_logged = true, .bytes = 3},
    [TYPE_DATETIME] = {.is_logged = true, .bytes = 8},
    [TYPE_TIMESTAMP] = {.is_logged = true, .bytes = 4},
    [TYPE_TIME2] = {.is_logged = true, .bytes = 3, .n_meta = 1},
    [TYPE_DATETIME2] = {.is_logged = true, .bytes = 5, .n_meta = 1},
    [TYPE_TIMESTAMP2] = {.is_logged = true, .bytes = 4, .n_meta = 1},
    [TYPE_VARCHAR] = {.is_logged = true, .classes = TEXT, .n_meta = 2},
    [TYPE_VAR_STRING] = {.is_logged = true, .classes = TEXT, .n_meta = 2},
    [TYPE_STRING] = {.is_logged = true, .classes = TEXT, .n_meta = 2},
    [TYPE_BLOB] = {.is_logged = true, .classes = TEXT, .n_meta = 1},
    [TYPE_VARCHAR_COMPRESSED] = {.is_logged = true, .classes = TEXT, .n_meta = 2},
    [TYPE_BLOB_COMPRESSED] = {.is_logged = true, .classes = TEXT, .n_meta = 1},
    [TYPE_ENUM] = {.is_logged = true, .classes = ENUM, .n_meta = 2},
    [TYPE_SET] = {.is_logged = true, .classes = SET, .n_meta = 2},
    [TYPE_JSON] = {.is_logged = true, .n_meta = 1},
    [TYPE_GEOMETRY] = {.is_logged = true, .classes = TEXT_OF_MARIADB | GEOMETRY, .n_meta = 1},
    [TYPE_VECTOR] = {.is_logged = true, .classes = TEXT | VECTOR, .n_meta = 1},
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
    return event_header_read(event, n, &h, nullptr) == 0 && h.type == EVENT_TABLE_MAP &&
           table_map_read_head(f, event, n, &body, &its_db, &its_table, nullptr) == 0 &&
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

size_t decimal_size(unsigned digits, unsigned scale)
{
    /* Each side of the point has 4 bytes for every 9 digits, and these for the rest. */
    static const uint8_t rest[9] = {0, 1, 1, 2, 2, 3, 3, 4, 4};
    if (digits > DECIMAL_DIGITS_MAX || scale > digits) {
        return 0;
    }
    unsigned whole = digits - scale;
    return whole / 9 * 4 + rest[whole % 9] + scale / 9 * 4 + rest[scale % 9];
}

bool table_map_is_old_time(const struct table_map_column *column)
{
    return column->type == TYPE_TIME || column->type == TYPE_DATETIME ||
           column->type == TYPE_TIMESTAMP;
}

bool table_map_lacks_old_digits(const struct table_map *map)
{
    for (size_t i = 0; map->flavour == FLAVOUR_MARIADB && !map->is_described && i < map->n; i++) {
        if (table_map_is_old_time(&map->columns[i])) {
            return true;
        }
    }
    return false;
}

void table_map_set_old_digits(struct table_map_column *column, unsigned digits)
{
    static const uint8_t time[] = {3, 4, 4, 5, 5, 5, 6}, datetime[] = {8, 6, 6, 7, 7, 7, 8},
                         timestamp[] = {4, 5, 5, 6, 6, 7, 7};
    CHECK(digits < sizeof time);
    column->size = digits;
    column->fixed_size = column->type == TYPE_TIME       ? time[digits]
                         : column->type == TYPE_DATETIME ? datetime[digits]
                                                         : timestamp[digits];
}

/* Sets length_size or fixed_size. False: no column of this type has such a size. */
[[nodiscard]] static bool measure_values(struct table_map_column *column)
{
    uint32_t size = column->size;
    column->fixed_size = types[column->type].bytes;
    switch (column->type) {
    case TYPE_VARCHAR:
    case TYPE_VAR_STRING:
    case TYPE_STRING: column->length_size = size + column->is_compressed > 255 ? 2 : 1; return true;
    case TYPE_BLOB:
    case TYPE_JSON:
    case TYPE_GEOMETRY:
    case TYPE_VECTOR: column->length_size = (uint8_t)size; return size >= 1 && size <= 4;
    case TYPE_ENUM:
    case TYPE_SET: column->fixed_size = (uint8_t)size; return size >= 1 && size <= 8;
    case TYPE_BIT:
        size = (size >> 8) + ((size & 0xff) > 0);
        column->fixed_size = (uint8_t)size;
        return size >= 1 && size <= 8;
    case TYPE_NEWDECIMAL:
        column->fixed_size = (uint8_t)decimal_size(size & 0xff, size >> 8);
        return column->fixed_size > 0;
    case TYPE_TIME2:
    case TYPE_DATETIME2:
    case TYPE_TIMESTAMP2: column->fixed_size += (uint8_t)((size + 1) / 2); return size <= 6;
    default: return true;
    }
}

[[nodiscard]] static int read_types(struct table_map *map, struct cur *body, struct errmsg *em)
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
        if (!types[column->type].is_logged) {
            return err_set(em, E_UNSUPPORTED, "unknown column type %u", column->type);
        }
        if (!measure_values(column)) {
            cur_fail(body);
        }
        if (types[column->type].classes & (TEXT | ENUM | SET) && column->type != TYPE_VECTOR) {
            memcpy(column->collation, COLLATION_UNKNOWN, sizeof COLLATION_UNKNOWN);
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
    return nullptr;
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
        snprintf(column->collation, sizeof column->collation, COLLATION_UNKNOWN);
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

static unsigned field_fact(uint8_t field)
{
    switch (field) {
    case FIELD_SIGNS: return TABLE_MAP_SIGNS;
    case FIELD_USUAL_COLLATION:
    case FIELD_COLLATIONS: return TABLE_MAP_COLLATIONS;
    case FIELD_CHOICES_USUAL_COLLATION:
    case FIELD_CHOICES_COLLATIONS: return TABLE_MAP_CHOICE_COLLATIONS;
    case FIELD_SETS:
    case FIELD_ENUMS: return TABLE_MAP_CHOICES;
    case FIELD_NAMES: return TABLE_MAP_NAMES;
    default: return 0;
    }
}

[[nodiscard]] static int read_optional_fields(struct table_map *map, struct cur *body,
                                              struct errmsg *em)
{
    while (cur_left(body) > 0) {
        uint8_t field = cur_u8(body);
        struct cur value = cur_sub(body, cur_lenenc(body));
        read_field(map, field, &value);
        if (!cur_done(&value)) {
            return err_set(em, E_MALFORMED,
                           "field %u of a TABLE_MAP event does not fit its columns", field);
        }
        map->logged |= field_fact(field);
    }
    return cur_ok(body) ? 0 : err_set(em, E_MALFORMED, "truncated TABLE_MAP event");
}

/* `body` is at the name of the database. */
[[nodiscard]] static int read_table(enum flavour flavour, struct cur body, struct table_map *map,
                                    struct errmsg *em)
{
    struct cur db = read_short_name(&body), table = read_short_name(&body);
    uint64_t count = cur_lenenc(&body);
    *map = (struct table_map){.flavour = flavour};
    cur_text(&db, cur_left(&db), map->db, sizeof map->db);
    cur_text(&table, cur_left(&table), map->table, sizeof map->table);
    if (count > COLUMNS_MAX || !cur_ok(&body) || !cur_ok(&db) || !cur_ok(&table)) {
        return err_set(em, E_MALFORMED, "a TABLE_MAP event without its table or its columns");
    }
    map->n = count;
    map->columns = mem_array(count, sizeof *map->columns);
    int rv = read_types(map, &body, em);
    rv = rv ? rv : read_optional_fields(map, &body, em);
    if (rv) {
        table_map_free(map);
    }
    return rv;
}

int table_map_read_body(enum flavour flavour, struct span body, struct table_map *map,
                        struct errmsg *em)
{
    struct cur c = cur_of(body.data, body.len);
    cur_skip(&c, POST_HEADER_SIZE);
    return read_table(flavour, c, map, em);
}

void table_map_free(struct table_map *map)
{
    mem_free(map->columns);
    *map = (struct table_map){.n = 0};
}
