/* wal_format.c: encodes and decodes the headers of segments, records and stamps. Pure functions. A
 * record's checksum covers everything after itself; that of a segment's header covers everything
 * before itself. */
#include "raft/wal/wal_format.h"

#include "protocol/base/crc.h"
#include "protocol/base/fields.h"

#include <stdio.h>
#include <string.h>

/* The fields of a record's header after its magic and checksum. Four zero bytes follow. */
#define F(type, name) FIELD(type, struct wal_head, name)
static const struct field head_fields[] = {F(u32, prev),  F(u64, epoch), F(u64, write_no),
                                           F(u64, index), F(u64, term),  F(u32, len),
                                           F(u16, type),  F(u16, flags)};
#undef F

uint32_t wal_record_put(uint8_t *to, const struct wal_head *head, const void *data)
{
    struct buf b = {.data = to + 8, .cap = WAL_RECORD_HEAD - 8, .max = WAL_RECORD_HEAD - 8};
    fields_put(&b, head, FIELDS(head_fields));
    buf_u32(&b, 0);
    if (head->len) {
        memcpy(to + WAL_RECORD_HEAD, data, head->len);
    }
    uint32_t crc = crc32c_of(0, to + 8, WAL_RECORD_HEAD - 8 + (size_t)head->len);
    le_put(to, WAL_RECORD_MAGIC, 4);
    le_put(to + 4, crc, 4);
    return crc;
}

bool wal_record_get(const uint8_t *at, size_t left, uint64_t epoch, struct wal_head *head,
                    const uint8_t **data)
{
    struct cur c = cur_of(at, left);
    uint32_t magic = cur_u32(&c);
    head->crc = cur_u32(&c);
    fields_get(&c, head, FIELDS(head_fields));
    cur_skip(&c, 4);
    *data = cur_bytes(&c, head->len);
    if (!cur_ok(&c) || magic != WAL_RECORD_MAGIC || head->epoch != epoch) {
        return false;
    }
    return crc32c_of(0, at + 8, WAL_RECORD_HEAD - 8 + (size_t)head->len) == head->crc;
}

uint32_t wal_header_put(uint8_t *block, const struct wal_header *header)
{
    memset(block, 0, ENV_BLOCK);
    uint8_t *p = le_put(block, WAL_SEGMENT_MAGIC, 8);
    p = le_put(p, header->version, 4);
    p = le_put(p, header->epoch, 8);
    p = le_put(p, header->write_no, 8);
    p = le_put(p, header->prev, 4);
    uint32_t crc = crc32c_of(0, block, WAL_HEADER_BYTES - 4);
    le_put(p, crc, 4);
    return crc;
}

bool wal_header_get(const uint8_t *block, size_t n, struct wal_header *header)
{
    struct cur c = cur_of(block, n);
    uint64_t magic = cur_u64(&c);
    header->version = cur_u32(&c);
    header->epoch = cur_u64(&c);
    header->write_no = cur_u64(&c);
    header->prev = cur_u32(&c);
    header->crc = cur_u32(&c);
    return cur_ok(&c) && magic == WAL_SEGMENT_MAGIC &&
           header->crc == crc32c_of(0, block, WAL_HEADER_BYTES - 4);
}

static uint16_t stamp_checksum(const uint8_t *stamp)
{
    return (uint16_t)crc32c_of(0, stamp, WAL_STAMP - 2);
}

void wal_stamp_write(uint8_t *bytes, size_t blocks, uint64_t write_no)
{
    uint8_t stamp[WAL_STAMP];
    uint8_t *checksum = le_put(le_put(stamp, (uint32_t)write_no, 4), blocks, 2);
    le_put(checksum, stamp_checksum(stamp), 2);
    for (size_t i = blocks * (ENV_BLOCK / WAL_SECTOR); i--;) {
        memmove(bytes + i * WAL_SECTOR, bytes + i * WAL_SECTOR_DATA, WAL_SECTOR_DATA);
        memcpy(bytes + i * WAL_SECTOR + WAL_SECTOR_DATA, stamp, WAL_STAMP);
    }
}

struct wal_stamp wal_stamp_get(const uint8_t sector[WAL_SECTOR])
{
    const uint8_t *bytes = sector + WAL_SECTOR_DATA;
    struct wal_stamp stamp = {.kind = WAL_SECTOR_DAMAGED};
    struct cur c = cur_of(bytes, WAL_STAMP);
    stamp.write_no = cur_u32(&c);
    stamp.blocks = cur_u16(&c);
    if (bytes[0] == WAL_FILLER && !memcmp(bytes, bytes + 1, WAL_STAMP - 1)) {
        stamp.kind = WAL_SECTOR_FILLER;
    } else if (stamp.blocks && stamp.blocks < WAL_SEGMENT / ENV_BLOCK &&
               cur_u16(&c) == stamp_checksum(bytes)) {
        stamp.kind = WAL_SECTOR_WRITTEN;
    }
    return stamp;
}

size_t wal_unstamp(uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < n / WAL_SECTOR; i++) {
        memmove(bytes + i * WAL_SECTOR_DATA, bytes + i * WAL_SECTOR, WAL_SECTOR_DATA);
    }
    return n / WAL_SECTOR * WAL_SECTOR_DATA;
}

size_t wal_file_offset(size_t at, bool is_stamped)
{
    return is_stamped ? at + at / WAL_SECTOR_DATA * WAL_STAMP : at;
}

void wal_path(const struct wal *wal, const char *name, char *path, size_t size)
{
    snprintf(path, size, "%s/%s", wal->dir, name);
}

void wal_segment_path(const struct wal *wal, uint64_t epoch, char *path, size_t size)
{
    snprintf(path, size, "%s/wal-%016llx", wal->dir, (unsigned long long)epoch);
}
