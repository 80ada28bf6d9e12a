/* wal_recover.c: reads the log, at startup and for the scrubber. It never modifies a segment.
 *
 * The segments are read in the order of their epochs. Where no valid record follows, the log ends
 * or is damaged. It is damaged if the missing write is known to have been synced: a later write or
 * segment follows, the caller's mark names the write, or the stamps show that it is not torn.
 * Otherwise the log ends there, perhaps in a write that a crash tore and that was never
 * acknowledged.
 *
 * After damage the scan continues at the next valid record. Such a record could also be the content
 * of a user's row, so the records from there on count only if they include the caller's mark.
 *
 * The directory is synced first. The node may have been killed after it had renamed a segment and
 * before it had synced that. Without this sync, a later power failure could undo the segment's
 * new name, and everything written into the segment would be lost. */
#include "raft/wal/wal_format.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int UNREADABLE = 0xee; /* stands in for the bytes of a block that the disk cannot read */
/* with more such blocks in one segment, the whole disk counts as failed */
constexpr int UNREADABLE_MAX = 64;

struct wal_listing {
    uint64_t *epochs;
    size_t n;
};

/* Adds the file to the list of segments if its name has exactly the form of a segment's name. */
static void wal_list_segment(void *arg, const char *name)
{
    struct wal_listing *l = arg;
    char own[WAL_NAME_MAX];
    uint64_t epoch = strncmp(name, "wal-", 4) ? 0 : strtoull(name + 4, nullptr, 16);
    snprintf(own, sizeof own, "wal-%016llx", (unsigned long long)epoch);
    if (!strcmp(name, own)) {
        l->epochs = mem_grow(l->epochs, l->n + 1, sizeof *l->epochs);
        l->epochs[l->n++] = epoch;
    }
}

/* A spare file (preallocated for the log) is deleted if it does not have the size WAL_SEGMENT,
 * or if there are WAL_SPARES_MAX already. Its content is checked when it is used. */
static void wal_check_spare(void *arg, const char *name)
{
    struct wal *wal = arg;
    char path[WAL_PATH_MAX];
    uint64_t size = 0;
    LOCAL_FILE(file);
    struct errmsg em = {"the node stopped while creating it"};
    if (strncmp(name, "spare-", 6) != 0 || strlen(name) >= WAL_NAME_MAX) {
        return;
    }
    /* the next spare file must get a higher number */
    uint64_t number = strtoull(name + 6, nullptr, 10);
    wal->next_spare = number >= wal->next_spare ? number + 1 : wal->next_spare;
    wal_path(wal, name, path, sizeof path);
    if (!env_open(wal->env, path, ENV_READ, &file, &em)) {
        (void)env_size(file, &size, &em);
    }
    if (size == WAL_SEGMENT && wal->n_spares < WAL_SPARES_MAX) {
        snprintf(wal->spares[wal->n_spares++], WAL_NAME_MAX, "%s", name);
        return;
    }
    if (size != WAL_SEGMENT) {
        env_log(wal->env, ENV_INFO, "wal: removing an incomplete log file path=%s reason=\"%s\"",
                path, em.text);
    }
    if (env_unlink(wal->env, path, &em)) {
        env_log(wal->env, ENV_WARN, "wal: %s", em.text);
    }
}

/* Applies a record to `found`: it appends, replaces, truncates or resets. False: entries are
 * missing before the record. */
[[nodiscard]] static bool wal_take_record(struct wal_found *found, const struct wal_head *head,
                                          const uint8_t *data)
{
    uint64_t next = found->first + found->n;
    if (head->type == WAL_TYPE_RESET || !found->first) {
        /* the first record of the log, or a reset: the entries begin here */
        found->first = next = head->index;
    }
    if (head->index > next) {
        return false;
    }
    if (head->index < found->first) { /* the record replaces everything that was read before */
        found->first = head->index;
    }
    while (found->n && found->first + found->n > head->index) {
        mem_free((void *)(uintptr_t)found->records[--found->n].data);
    }
    if (head->type >= WAL_TYPE_TRUNCATE) {
        return true;
    }
    if ((found->n & (found->n - 1)) == 0) { /* the array grows at powers of two */
        found->records = mem_grow(found->records, found->n ? found->n * 2 : 1,
                                  sizeof *found->records);
    }
    found->records[found->n++] = (struct wal_record){.index = head->index,
                                                     .term = head->term,
                                                     .type = head->type,
                                                     .data = head->len ? mem_dup(data, head->len)
                                                                       : nullptr,
                                                     .len = head->len};
    return true;
}

struct log_scan {
    struct wal *wal;         /* its chain and write_no follow the scan */
    struct wal_found *found; /* gets the records; NULL: they are only checked */
    struct wal_damage *damage;
    struct wal_mark mark;
    bool has_mark; /* the records since the last damage include `mark` */
    /* the current segment */
    struct wal_segment segment;
    char path[WAL_PATH_MAX];
    size_t size, used; /* of the file, in bytes; there is only the filler after `used` */
    uint8_t *bytes;    /* its content without the stamps */
    size_t n, at;
    struct wal_stamp *stamps; /* one for each sector before `used`; NULL: they are not needed */
    size_t write_at;          /* where the write of the record before `at` begins */
    unsigned unreadable;      /* blocks */
    bool inside;              /* the record before `at` was not the last of its write */
};

static size_t scan_block(const struct log_scan *s)
{
    return wal_block_data(s->segment.is_stamped);
}

/* Returns where a write begins that follows the records before s->at. */
static size_t scan_next_write(const struct log_scan *s)
{
    return wal_blocks_for(s->at, s->segment.is_stamped) * scan_block(s);
}

static size_t scan_offset(const struct log_scan *s) /* of s->at in the file */
{
    return wal_file_offset(s->at, s->segment.is_stamped);
}

__attribute__((format(printf, 2, 3))) static void wal_note_damage(struct log_scan *s,
                                                                  const char *fmt, ...)
{
    if (!s->damage->why.text[0]) {
        va_list args;
        va_start(args, fmt);
        vsnprintf(s->damage->why.text, sizeof s->damage->why.text, fmt, args);
        va_end(args);
    }
    wal_found_free(&s->damage->rest);
    s->found = &s->damage->rest;
    s->has_mark = false;
}

/* Reads the record at `at`. True: it is valid, and it continues the previous record. `inside`: it
 * must belong to the same write. */
[[nodiscard]] static bool wal_next_record(const struct log_scan *s, size_t at, bool inside,
                                          struct wal_head *head, const uint8_t **data)
{
    uint64_t write_no = inside ? s->wal->write_no - 1 : s->wal->write_no;
    return at < s->n && wal_record_get(s->bytes + at, s->n - at, s->segment.epoch, head, data) &&
           head->prev == s->wal->chain && head->write_no == write_no;
}

/* Takes the record at s->at. False: no valid record follows there. */
[[nodiscard]] static bool wal_scan_record(struct log_scan *s)
{
    struct wal_head head;
    const uint8_t *data;
    if (!wal_next_record(s, s->at, s->inside, &head, &data)) {
        /* an earlier start may have cut a torn write here; the next write then began at the next
         * block */
        if (!s->inside || !wal_next_record(s, scan_next_write(s), false, &head, &data)) {
            return false;
        }
        s->at = scan_next_write(s);
    }
    if (s->found && !wal_take_record(s->found, &head, data)) {
        wal_note_damage(s, "%s: entries are missing before offset %zu", s->path, scan_offset(s));
    }
    if (head.type < WAL_TYPE_TRUNCATE && head.index > s->segment.max_index) {
        s->segment.max_index = head.index;
    }
    if (!s->inside || head.write_no == s->wal->write_no) {
        s->write_at = s->at;
    }
    s->wal->chain = head.crc;
    s->wal->write_no = head.write_no + 1;
    s->inside = !(head.flags & WAL_LAST_OF_WRITE);
    s->at += WAL_RECORD_HEAD + head.len;
    if (!s->inside) {
        s->at = scan_next_write(s);
        s->wal->mark = (struct wal_mark){head.write_no, head.crc};
        s->has_mark |= head.write_no == s->mark.write_no && head.crc == s->mark.chain;
    }
    return true;
}

/* Each write begins at a new block. Moves the scan to the next one that has the number `write_no`
 * or a higher one. False: there is none. */
[[nodiscard]] static bool wal_skip_to_write(struct log_scan *s, uint64_t write_no)
{
    struct wal_head head;
    const uint8_t *data;
    for (size_t at = scan_next_write(s); at < s->n; at += scan_block(s)) {
        if (wal_record_get(s->bytes + at, s->n - at, s->segment.epoch, &head, &data) &&
            head.write_no >= write_no) {
            s->wal->chain = head.prev;
            s->wal->write_no = head.write_no;
            s->at = at;
            s->inside = false;
            return true;
        }
    }
    return false;
}

/* One bad sector fails the whole read, so the blocks are then read one by one. */
[[nodiscard]] static int wal_load_blocks(struct log_scan *s, struct env_file *file,
                                         struct errmsg *em)
{
    size_t got = ENV_BLOCK;
    for (s->n = 0; s->n < WAL_SEGMENT && got == ENV_BLOCK; s->n += got) {
        int rv = env_pread(file, s->bytes + s->n, ENV_BLOCK, s->n, &got, em);
        if (rv && (rv != E_IO || ++s->unreadable > UNREADABLE_MAX)) {
            return rv;
        }
        if (rv) {
            memset(s->bytes + s->n, UNREADABLE, ENV_BLOCK);
            got = ENV_BLOCK;
        }
    }
    return 0;
}

static bool wal_is_filler(const uint8_t *block)
{
    return block[0] == WAL_FILLER && !memcmp(block, block + 1, ENV_BLOCK - 1);
}

/* Separates the stamps from the records of the file that has been read. A segment whose header is
 * damaged is taken to have stamps; if it has none, all of its records count as damaged. */
static void wal_decode_segment(struct log_scan *s)
{
    struct wal_header header;
    s->segment.is_stamped = !wal_header_get(s->bytes, s->n, &header) ||
                            header.version != WAL_VERSION_UNSTAMPED;
    s->size = s->used = s->n;
    while (s->used >= ENV_BLOCK && wal_is_filler(s->bytes + s->used - ENV_BLOCK)) {
        s->used -= ENV_BLOCK;
    }
    if (s->segment.is_stamped) {
        for (size_t i = 0; s->stamps && i < s->used / WAL_SECTOR; i++) {
            s->stamps[i] = wal_stamp_get(s->bytes + i * WAL_SECTOR);
        }
        s->n = wal_unstamp(s->bytes, s->used);
    }
    s->at = scan_block(s);
}

[[nodiscard]] static int wal_load_segment(struct log_scan *s, uint64_t epoch, struct errmsg *em)
{
    LOCAL_FILE(file);
    struct errmsg why;
    s->segment = (struct wal_segment){.epoch = epoch};
    s->inside = false;
    s->unreadable = 0;
    wal_segment_path(s->wal, epoch, s->path, sizeof s->path);
    int rv = env_open(s->wal->env, s->path, ENV_READ | ENV_DURABLE, &file, em);
    if (!rv && env_pread(file, s->bytes, WAL_SEGMENT, 0, &s->n, &why)) {
        env_log(s->wal->env, ENV_WARN, "wal: %s; retrying block by block", why.text);
        rv = wal_load_blocks(s, file, em);
    }
    if (!rv) {
        wal_decode_segment(s);
    }
    return rv;
}

[[nodiscard]] static int wal_scan_header(struct log_scan *s, struct errmsg *em)
{
    struct wal *wal = s->wal;
    struct wal_header header;
    if (!wal_header_get(s->bytes, s->n, &header) || header.epoch != s->segment.epoch) {
        wal_note_damage(s, "%s: the segment's header is damaged", s->path);
        (void)wal_skip_to_write(s, 0); /* the damage has been noted */
        return 0;
    }
    if (header.version > WAL_VERSION) {
        return err_set(em, E_VERSION,
                       "%s was written by a newer version of holdfastd; install that one", s->path);
    }
    if (wal->n_segments && (header.prev != wal->chain || header.write_no != wal->write_no)) {
        wal_note_damage(s, "%s: records are missing at the end of the previous segment", s->path);
    }
    wal->mark = (struct wal_mark){header.write_no - 1, header.prev};
    wal->write_no = header.write_no;
    wal->chain = header.crc;
    return 0;
}

/* Does any block from offset `from` on begin with a record, complete or not? Only records with this
 * segment's epoch count; others are left from an earlier use of the file. */
static bool wal_has_any_record(const struct log_scan *s, size_t from)
{
    for (size_t at = from; at < s->n; at += scan_block(s)) {
        struct cur c = cur_of(s->bytes + at, s->n - at);
        bool magic = cur_u32(&c) == WAL_RECORD_MAGIC;
        cur_skip(&c, 8);
        if (magic && cur_u64(&c) == s->segment.epoch) {
            return true;
        }
    }
    return false;
}

/* The write `write_no` begins at offset `at`, if it was ever begun. Does one of its sectors still
 * have the content from before it? Then it has not been synced, nor acknowledged. */
static bool wal_write_is_unfinished(const struct log_scan *s, size_t at, uint64_t write_no)
{
    size_t first = at / WAL_SECTOR_DATA, blocks = 1;
    for (size_t i = first; i < first + blocks * (ENV_BLOCK / WAL_SECTOR); i++) {
        if (i >= s->used / WAL_SECTOR) {
            return true;
        }
        struct wal_stamp stamp = s->stamps[i];
        if (stamp.kind == WAL_SECTOR_WRITTEN && stamp.write_no == (uint32_t)write_no) {
            blocks = stamp.blocks;
        } else if (stamp.kind != WAL_SECTOR_DAMAGED) {
            return true;
        }
    }
    return false;
}

/* If the scan has stopped inside a write, an earlier start may have cut that write there. So the
 * next write has to be unfinished too. */
static bool wal_end_is_damaged(const struct log_scan *s)
{
    return s->segment.is_stamped && !MUTATED(STAMPS) &&
           ((s->inside && !wal_write_is_unfinished(s, s->write_at, s->wal->write_no - 1)) ||
            !wal_write_is_unfinished(s, scan_next_write(s), s->wal->write_no));
}

/* Looks at the bytes after the last valid record of the newest segment. */
static void wal_scan_end(struct log_scan *s)
{
    size_t next = scan_next_write(s);
    s->wal->end = wal_file_offset(next, s->segment.is_stamped);
    if (s->size != WAL_SEGMENT) {
        wal_note_damage(s, "%s: the segment's size is damaged", s->path);
        return;
    }
    /* a torn write, or leftovers from an earlier use of the file */
    s->wal->has_leftovers = s->used > s->wal->end;
    s->found->torn = s->inside || wal_has_any_record(s, next);
    if (s->unreadable && (s->found->torn || (next < s->n && s->bytes[next] == UNREADABLE))) {
        wal_note_damage(s, "%s: the disk cannot read the end of the log at offset %zu", s->path,
                        scan_offset(s));
    } else if (wal_end_is_damaged(s)) {
        wal_note_damage(s, "%s: the end of the log at offset %zu is damaged, and not a torn write",
                        s->path, scan_offset(s));
    }
}

[[nodiscard]] static int wal_scan_segment(struct log_scan *s, uint64_t epoch, struct errmsg *em)
{
    struct wal *wal = s->wal;
    int rv = wal_load_segment(s, epoch, em);
    rv = rv ? rv : wal_scan_header(s, em);
    if (rv) {
        return rv;
    }
    for (;;) {
        size_t at = scan_offset(s);
        if (wal_scan_record(s)) {
            continue;
        }
        uint64_t broken_write = s->inside ? wal->write_no - 1 : wal->write_no;
        if (!wal_skip_to_write(s, broken_write + 1)) {
            break;
        }
        wal_note_damage(s, "%s: damaged at offset %zu, and acknowledged records follow", s->path,
                        at);
    }
    s->segment.next_write = wal->write_no;
    s->segment.chain = wal->chain;
    wal->segments = mem_grow(wal->segments, wal->n_segments + 1, sizeof *wal->segments);
    wal->segments[wal->n_segments++] = s->segment;
    return 0;
}

int wal_recover(struct wal *wal, struct wal_mark mark, struct wal_found *found,
                struct wal_damage *damage, struct errmsg *em)
{
    struct wal_listing l = {};
    struct log_scan s = {.wal = wal, .found = found, .damage = damage, .mark = mark};
    int rv = env_sync_dir(wal->env, wal->dir, em);
    rv = rv ? rv : env_list_dir(wal->env, wal->dir, wal_list_segment, &l, em);
    rv = rv ? rv : env_list_dir(wal->env, wal->dir, wal_check_spare, wal, em);
    s.bytes = l.n ? aligned_alloc(ENV_BLOCK, WAL_SEGMENT) : nullptr;
    s.stamps = mem_array(WAL_SEGMENT / WAL_SECTOR, sizeof *s.stamps);
    CHECK(!l.n || s.bytes);
    /* the names are zero-padded and listed in ascending order, so the epochs ascend, too */
    for (size_t i = 0; i < l.n && !rv; i++) {
        if (i && l.epochs[i] != l.epochs[i - 1] + 1) {
            wal_note_damage(&s, "%s: segment wal-%016llx is missing", wal->dir,
                            (unsigned long long)l.epochs[i - 1] + 1);
        }
        rv = wal_scan_segment(&s, l.epochs[i], em);
    }
    if (!rv && l.n) {
        wal_scan_end(&s);
    }
    if (wal->mark.write_no < mark.write_no) {
        wal_note_damage(&s, "%s: the log ends with write %llu, but write %llu had been synced",
                        l.n ? s.path : wal->dir, (unsigned long long)wal->mark.write_no,
                        (unsigned long long)mark.write_no);
        wal->write_no = mark.write_no + 1;
    }
    if (!s.has_mark) {
        wal_found_free(&damage->rest);
    }
    free(s.bytes);
    mem_free(s.stamps);
    mem_free(l.epochs);
    return rv;
}

int wal_check_segment(struct env *env, const char *dir, const struct wal_segment *segment,
                      struct errmsg *em)
{
    LOCAL_STR(own_dir) = mem_str(dir);
    struct wal wal = {.env = env, .dir = own_dir};
    struct log_scan s = {.wal = &wal, .bytes = aligned_alloc(ENV_BLOCK, WAL_SEGMENT)};
    struct wal_header header;
    CHECK(s.bytes);
    int rv = wal_load_segment(&s, segment->epoch, em);
    if (!rv && (s.size != WAL_SEGMENT || s.unreadable || !wal_header_get(s.bytes, s.n, &header))) {
        rv = err_set(em, E_CORRUPT, "%s is unreadable, or its header or size is damaged", s.path);
    } else if (!rv) {
        wal.write_no = header.write_no;
        wal.chain = header.crc;
    }
    while (!rv && (wal.write_no != segment->next_write || wal.chain != segment->chain)) {
        if (!wal_scan_record(&s)) {
            rv = err_set(em, E_CORRUPT, "%s: damaged at offset %zu", s.path, scan_offset(&s));
        }
    }
    free(s.bytes);
    return rv == E_NOTFOUND || rv == E_IO ? E_CORRUPT : rv;
}
