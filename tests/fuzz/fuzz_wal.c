/* fuzz_wal: the recovery of the write-ahead log.
 *
 * Input: a list of steps that build segments. A step begins a segment, adds a record, or writes
 * bytes over what is there. The fields of headers and records are as they should be, unless the
 * input changes them. Checksums are right unless a step says otherwise: recovery would read nothing
 * after a wrong one. The input also decides which segments have stamps.
 *
 * Properties: a log that is refused is not changed. A log that opens has the same records at the
 * next open. Then it takes another record, and still has it after the next open. The indexes of
 * entries have no holes. */
#include "tests/fuzz/small_wal.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/wal/wal_format.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/memory_env.h"
#include "tests/wal_open.h"

constexpr int STORED_MAX = 48 << 10; /* bytes; the rest of a segment is zero */
constexpr int SEGMENTS_MAX = 3;
constexpr int STEPS_MAX = 256;

/* The index of entries begins with 1. No node ever reaches this number. */
#define INDEX_MAX (UINT64_C(1) << 48)

/* Flags of a step: the fields to which the input gives another value. NOT_LAST: the write goes on
 * with the next record. STAY: the next record is written as if this one did not exist; for a
 * segment: the input gives its size. */
constexpr int ODD_PREV = 1;
constexpr int ODD_WRITE = 2;
constexpr int ODD_INDEX = 4;
constexpr int ODD_EPOCH = 8;
constexpr int ODD_TYPE = 16;
constexpr int NOT_LAST = 32;
constexpr int STAY = 64;
constexpr int BAD_CRC = 128;
constexpr int STAMPED = NOT_LAST; /* for a segment */

struct layout {
    struct env *env;
    uint8_t *bytes;
    size_t at;      /* place of the next record */
    uint64_t epoch; /* 0: no segment yet */
    uint64_t size;
    size_t segments;
    bool is_stamped;
    uint32_t chain;
    uint64_t write_no, index;
};

/* Each block counts as one write, with the number that its first record would have. The block after
 * the last record is still the filler, unless the input has written there. */
static void stamp_segment(struct layout *l)
{
    size_t data = wal_block_data(true), next = wal_blocks_for(l->at, true);
    for (size_t i = STORED_MAX / ENV_BLOCK; i-- > 1;) {
        uint8_t *block = memmove(l->bytes + i * ENV_BLOCK, l->bytes + i * data, data);
        struct cur c = cur_of(block, data);
        bool is_empty = !cur_u64(&c);
        cur_skip(&c, 12);
        if (i == next && is_empty) {
            memset(block, WAL_FILLER, ENV_BLOCK);
        } else {
            wal_stamp_write(block, 1 + block[data - 1], cur_u64(&c));
        }
    }
}

static void end_segment(struct layout *l)
{
    char path[64];
    if (l->epoch && l->is_stamped) {
        stamp_segment(l);
    }
    if (l->epoch) {
        snprintf(path, sizeof path, "/d/wal-%016llx", (unsigned long long)l->epoch);
        memory_env_put(l->env, path, l->bytes, STORED_MAX, l->size);
    }
    memset(l->bytes, 0, STORED_MAX);
}

static void add_segment(struct layout *l, struct cur *in)
{
    uint8_t flags = cur_u8(in);
    if (l->segments == SEGMENTS_MAX) {
        return;
    }
    end_segment(l);
    l->segments++;
    l->epoch += 1 + (flags & ODD_EPOCH ? cur_u8(in) : 0);
    l->size = flags & STAY ? cur_u32(in) % (2 * WAL_SEGMENT) : WAL_SEGMENT;
    uint32_t prev = flags & ODD_PREV ? cur_u32(in) : l->chain;
    uint64_t write_no = l->write_no + (flags & ODD_WRITE ? cur_u8(in) : 0);
    l->is_stamped = flags & STAMPED;
    struct wal_header header = {.version = l->is_stamped ? WAL_VERSION : WAL_VERSION_UNSTAMPED,
                                .epoch = flags & ODD_TYPE ? cur_u8(in) : l->epoch,
                                .write_no = write_no,
                                .prev = prev};
    l->chain = wal_header_put(l->bytes, &header);
    l->write_no = write_no;
    l->at = wal_block_data(l->is_stamped);
    l->size = l->size > STORED_MAX ? l->size : STORED_MAX;
}

static void add_record(struct layout *l, struct cur *in)
{
    uint8_t flags = cur_u8(in);
    size_t n;
    const uint8_t *data = fuzz_piece(in, &n);
    if (!l->epoch || l->at + WAL_RECORD_HEAD + n > STORED_MAX) {
        return;
    }
    struct wal_head head = {.prev = flags & ODD_PREV ? cur_u32(in) : l->chain,
                            .epoch = l->epoch + (flags & ODD_EPOCH ? cur_u8(in) : 0),
                            .write_no = l->write_no + (flags & ODD_WRITE ? cur_u64(in) : 0),
                            .index = flags & ODD_INDEX ? 1 + cur_u64(in) % INDEX_MAX : l->index + 1,
                            .term = 1 + (uint64_t)flags / 128,
                            .len = (uint32_t)n,
                            .type = flags & ODD_TYPE ? cur_u16(in) : 1,
                            .flags = flags & NOT_LAST ? 0 : WAL_LAST_OF_WRITE};
    uint32_t crc = wal_record_put(l->bytes + l->at, &head, data);
    if (flags & BAD_CRC) {
        l->bytes[l->at + WAL_RECORD_HEAD / 2] ^= cur_u8(in);
    }
    if (!(flags & STAY)) {
        l->chain = crc;
        l->index = head.type == WAL_TYPE_TRUNCATE || head.type == WAL_TYPE_RESET ? head.index - 1
                                                                                 : head.index;
    }
    l->at += WAL_RECORD_HEAD + n;
    if (!(flags & NOT_LAST)) {
        l->at = wal_blocks_for(l->at, l->is_stamped) * wal_block_data(l->is_stamped);
        l->write_no += !(flags & STAY);
    }
}

static void overwrite_bytes(struct layout *l, struct cur *in)
{
    size_t at = cur_u24(in) % STORED_MAX, n;
    const uint8_t *p = fuzz_piece(in, &n);
    n = n < STORED_MAX - at ? n : STORED_MAX - at;
    if (n) {
        memcpy(l->bytes + at, p, n);
    }
}

static void add_spare(struct layout *l, struct cur *in)
{
    char path[80], name[24];
    fuzz_text(in, name, sizeof name);
    if (!strchr(name, '/')) {
        snprintf(path, sizeof path, "/d/%s%s", cur_u8(in) & 1 ? "spare-" : "wal-", name);
        memory_env_put(l->env, path, nullptr, 0, cur_u8(in) & 1 ? WAL_SEGMENT : 5);
    }
}

static void build_segments(struct layout *l, struct cur *in)
{
    for (int i = 0; i < STEPS_MAX && cur_left(in); i++) {
        uint8_t op = cur_u8(in);
        switch (op % 8) {
        case 0: add_segment(l, in); break;
        case 6: overwrite_bytes(l, in); break;
        case 7: add_spare(l, in); break;
        case 5: /* changes the place of the next record */
            l->at = l->epoch ? ENV_BLOCK + cur_u24(in) % (STORED_MAX / 2) : 0;
            break;
        default: add_record(l, in); break;
        }
    }
    end_segment(l);
}

static void check_same_records(const struct wal_found *a, const struct wal_found *b)
{
    MUST(a->n == b->n && (a->n == 0 || a->first == b->first));
    for (size_t i = 0; i < a->n; i++) {
        const struct wal_record *x = &a->records[i], *y = &b->records[i];
        MUST(x->index == a->first + i && x->index == y->index && x->term == y->term &&
             x->type == y->type);
        MUST(x->len == y->len && (x->len == 0 || !memcmp(x->data, y->data, x->len)));
    }
}

/* Opens the log once more. It must have the records of `before`. (If only the first records of a
 * write are whole, the write keeps them, and counts as torn until another write follows.) */
static struct wal *reopen_wal(struct env *env, const struct wal_found *before)
{
    struct wal *wal = nullptr;
    struct wal_found found = {};
    struct errmsg em = {.text = ""};
    int rc = wal_open(env, "/d", &wal, &found, &em);
    if (rc) {
        fprintf(stderr, "the second open: %s\n", em.text);
    }
    MUST(rc == 0);
    check_same_records(before, &found);
    wal_found_free(&found);
    return wal;
}

static void check_opened_wal(struct env *env, struct wal *wal, struct wal_found *found)
{
    wal_close(wal);
    wal = reopen_wal(env, found);
    uint64_t next = found->first ? found->first + found->n : 1;
    struct wal_record record = {.index = next, .term = 9, .type = 1, .data = "12345678", .len = 8};
    MUST(wal_append(wal, &record, 1, nullptr) == 0);
    wal_close(wal);
    found->records = mem_grow(found->records, found->n + 1, sizeof *found->records);
    found->first = found->n ? found->first : next;
    found->records[found->n++] = record;
    wal = reopen_wal(env, found);
    found->n--; /* its data does not belong to `found` */
    wal_close(wal);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct env *env = memory_env_new();
    struct layout l = {
        .env = env, .bytes = mem_new(STORED_MAX), .write_no = 1, .size = WAL_SEGMENT};
    struct wal *wal = nullptr;
    struct wal_found found = {};
    struct errmsg em = {.text = ""};
    /* Spare segments. Without them the log would make its own, which takes long. */
    memory_env_put(env, "/d/spare-900", nullptr, 0, WAL_SEGMENT);
    memory_env_put(env, "/d/spare-901", nullptr, 0, WAL_SEGMENT);
    build_segments(&l, &in);
    uint32_t before = memory_env_digest(env, "/wal-");
    int rc = wal_open(env, "/d", &wal, &found, &em);
    if (rc) {
        MUST(em.text[0] && (rc == E_CORRUPT || rc == E_VERSION));
        MUST(before == memory_env_digest(env, "/wal-"));
    } else {
        check_opened_wal(env, wal, &found);
        wal_found_free(&found);
    }
    memory_env_free(env);
    mem_free(l.bytes);
    return 0;
}
