/* fields.h: the fields of a record, listed once, for writing it and for reading it.
 *
 *     #define F(type, name) FIELD(type, struct message_join, name)
 *     static const struct field join[] = {F(u32, level), F(u64, id), F(text, cluster)};
 *     #undef F
 *
 * The type says how the member is written. u8, u16, u32, u64: an integer with that number of bits,
 * little endian; the member may be a wider integer, or an enum. flag: a bool, as one
 * byte. text: a C string, as a length-encoded string. bytes: all bytes of the member. */
#ifndef HOLDFAST_FIELDS_H
#define HOLDFAST_FIELDS_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/time.h"

enum field_type {
    FIELD_u8 = 1, /* the value of each integer type is its number of bytes */
    FIELD_u16 = 2,
    FIELD_u32 = 4,
    FIELD_u64 = 8,
    FIELD_flag,
    FIELD_text,
    FIELD_bytes
};

struct field {
    enum field_type type;
    size_t at, size; /* offset of the member in its struct, and its size */
    const char *name;
};

/* The size of a member. A narrower integer would be truncated before its value can be checked. An
 * instant means nothing to another process, and a duration would be stored without its unit. A
 * wall-clock time is stored in microseconds. */
#define FIELD_SIZE(type, member) \
    (sizeof(member) + \
     0 * sizeof(struct { \
         static_assert((type) > FIELD_u64 || sizeof(member) >= (type), \
                       "the member is too narrow"); \
         static_assert(_Generic((member), struct duration: 0, struct instant: 0, default: 1), \
                       "store a number with a unit"); \
         char unused; \
     }))
#define FIELD(type, record, member) \
    {FIELD_##type, offsetof(record, member), \
     FIELD_SIZE(FIELD_##type, ((record *)nullptr)->member), #member}
/* Expands to an array of fields and its length: the last two arguments of the functions below. */
#define FIELDS(list) list, sizeof list / sizeof *list

void fields_put(struct buf *b, const void *record, const struct field *fields, size_t n);
/* The cursor becomes bad if bytes are missing, or if a text does not fit into its member. The
 * caller must check that each value is allowed, for example in an enum. */
void fields_get(struct cur *c, void *record, const struct field *fields, size_t n);
bool fields_equal(const void *a, const void *b, const struct field *fields, size_t n);
/* Appends " name=value" for each field, for people. */
void fields_print(struct buf *b, const void *record, const struct field *fields, size_t n);

#endif
