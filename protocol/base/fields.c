/* fields.c: writes and reads a record according to its list of fields. */
#include "protocol/base/fields.h"

#include "protocol/base/check.h"

#include <inttypes.h>
#include <string.h>

static uint64_t load_integer(const uint8_t *at, size_t size)
{
    uint8_t one;
    uint16_t two;
    uint32_t four;
    uint64_t eight;
    switch (size) {
    case 1: memcpy(&one, at, 1); return one;
    case 2: memcpy(&two, at, 2); return two;
    case 4: memcpy(&four, at, 4); return four;
    default:
        CHECK(size == 8);
        memcpy(&eight, at, 8);
        return eight;
    }
}

static void store_integer(uint8_t *at, size_t size, uint64_t value)
{
    uint8_t one = (uint8_t)value;
    uint16_t two = (uint16_t)value;
    uint32_t four = (uint32_t)value;
    switch (size) {
    case 1: memcpy(at, &one, 1); break;
    case 2: memcpy(at, &two, 2); break;
    case 4: memcpy(at, &four, 4); break;
    default: CHECK(size == 8); memcpy(at, &value, 8);
    }
}

void fields_put(struct buf *b, const void *record, const struct field *fields, size_t n)
{
    for (const struct field *f = fields; f < fields + n; f++) {
        const uint8_t *member = (const uint8_t *)record + f->at;
        switch (f->type) {
        case FIELD_u8: buf_u8(b, (uint8_t)load_integer(member, f->size)); break;
        case FIELD_u16: buf_u16(b, (uint16_t)load_integer(member, f->size)); break;
        case FIELD_u32: buf_u32(b, (uint32_t)load_integer(member, f->size)); break;
        case FIELD_u64: buf_u64(b, load_integer(member, f->size)); break;
        case FIELD_flag: buf_u8(b, *(const bool *)member); break;
        case FIELD_text: buf_lenenc_str(b, (const char *)member); break;
        case FIELD_bytes: buf_bytes(b, member, f->size); break;
        }
    }
}

void fields_get(struct cur *c, void *record, const struct field *fields, size_t n)
{
    for (const struct field *f = fields; f < fields + n; f++) {
        uint8_t *member = (uint8_t *)record + f->at;
        switch (f->type) {
        case FIELD_flag: *(bool *)member = cur_u8(c) != 0; break;
        case FIELD_text: cur_text(c, cur_lenenc(c), (char *)member, f->size); break;
        case FIELD_bytes: cur_copy(c, member, f->size); break;
        default: store_integer(member, f->size, cur_le(c, f->type)); break;
        }
    }
}

bool fields_equal(const void *a, const void *b, const struct field *fields, size_t n)
{
    for (const struct field *f = fields; f < fields + n; f++) {
        const char *x = (const char *)a + f->at, *y = (const char *)b + f->at;
        if (f->type == FIELD_text ? strcmp(x, y) : memcmp(x, y, f->size)) {
            return false;
        }
    }
    return true;
}

void fields_print(struct buf *b, const void *record, const struct field *fields, size_t n)
{
    for (const struct field *f = fields; f < fields + n; f++) {
        const uint8_t *member = (const uint8_t *)record + f->at;
        buf_printf(b, " %s=", f->name);
        if (f->type == FIELD_text) {
            buf_printf(b, "\"%s\"", (const char *)member);
        } else if (f->type == FIELD_bytes) {
            buf_printf(b, "(%zu bytes)", f->size);
        } else {
            buf_printf(b, "%" PRIu64, load_integer(member, f->size));
        }
    }
}
