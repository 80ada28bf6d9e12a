/* wal_recover.c: reads the log at the start.
 *
 * The files of the log (segments) are read in the order of their numbers (epochs). Where no valid
 * record follows, the log ends or is damaged. To tell which, the rest of the segment is searched,
 * block by block, for a record of a later write than the one that may be torn. If there is one,
 * acknowledged records were damaged: E_CORRUPT. Otherwise the log ends there, or a crash tore the
 * last write. A torn write was never acknowledged, and is zeroed. Then the file is synced, so that
 * everything that was kept is there at the next start too. Damage to the end of the log looks the
 * same here; only a node that knows how long this log was can tell the difference.
 *
 * The directory is synced first. The node may have been killed after it had renamed a segment and
 * before it had synced that. Without this sync, a later power failure could take back the segment's
 * new name, and everything written into the segment would be lost. */
#include "raft/wal/wal_format.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct wal_listing {
    uint64_t *epochs;
    size_t n;
};

/* Adds the file to the list of segments if its name has exactly the form of a segment's name. */
static void wal_list_segment(void *arg, const char *name)
{
    struct wal_listing *l = arg;
    char own[WAL_NAME_MAX];
    uint64_t epoch = strncmp(name, "wal-", 4) ? 0 : strtoull(name + 4, NULL, 16);
    snprintf(own, sizeof own, "wal-%016llx", (unsigned long long)epoch);
    if (!strcmp(name, own)) {
        l->epochs = mem_grow(l->epochs, l->n + 1, sizeof *l->epochs);
        l->epochs[l->n++] = epoch;
    }
}

/* A spare file (preallocated for the log) is complete if it has the size WAL_SEGMENT, because it
 * was zeroed durably from its beginning to its end. Incomplete ones are deleted, and so are
 * complete ones beyond WAL_SPARES_MAX. */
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
    uint64_t number = strtoull(name + 6, NULL, 10);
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

/* Applies a record to `found`: it appends, replaces, truncates or resets. */
static int wal_take_record(struct wal_found *found, const struct wal_head *head,
                           const uint8_t *data, struct errmsg *em)
{
    uint64_t next = found->first + found->n;
    if (head->type == WAL_TYPE_RESET || !found->first) {
        /* the first record of the log, or a reset: the entries begin here */
        found->first = next = head->index;
    }
    if (head->index > next) {
        return err_set(
            em, E_CORRUPT,
            "entries are missing: entry %llu follows entry %llu; replace the member (holdfast member replace ID)",
            (unsigned long long)head->index, (unsigned long long)next - 1);
    }
    if (head->index < found->first) { /* the record replaces everything that was read before */
        found->first = head->index;
    }
    while (found->n && found->first + found->n > head->index) {
        mem_free((void *)(uintptr_t)found->records[--found->n].data);
    }
    if (head->type >= WAL_TYPE_TRUNCATE) {
        return 0;
    }
    if ((found->n & (found->n - 1)) == 0) { /* the array grows at powers of two */
        found->records = mem_grow(found->records, found->n ? found->n * 2 : 1,
                                  sizeof *found->records);
    }
    found->records[found->n++] = (struct wal_record){.index = head->index,
                                                     .term = head->term,
                                                     .type = head->type,
                                                     .data = head->len ? mem_dup(data, head->len)
                                                                       : NULL,
                                                     .len = head->len};
    return 0;
}

/* The writes to the log are numbered, and each begins at a new block. Does any block from offset
 * `from` on begin with a valid record of write `write_no` or of a later one? */
static bool wal_has_later_write(const uint8_t *bytes, size_t from, size_t n, uint64_t epoch,
                                uint64_t write_no)
{
    struct wal_head head;
    const uint8_t *data;
    for (size_t at = from; at < n; at += ENV_BLOCK) {
        if (wal_record_get(bytes + at, n - at, epoch, &head, &data) && head.write_no >= write_no) {
            return true;
        }
    }
    return false;
}

/* Does any block from offset `from` on begin with a record, complete or not? Only records with this
 * file's number (`epoch`) count; others are left from an earlier use of the file. */
static bool wal_has_any_record(const uint8_t *bytes, size_t from, size_t n, uint64_t epoch)
{
    for (size_t at = from; at < n; at += ENV_BLOCK) {
        struct cur c = cur_of(bytes + at, n - at);
        bool magic = cur_u32(&c) == WAL_RECORD_MAGIC;
        cur_skip(&c, 8);
        if (magic && cur_u64(&c) == epoch) {
            return true;
        }
    }
    return false;
}

static bool wal_is_all_zero(const uint8_t *bytes, size_t n)
{
    return n == 0 || (bytes[0] == 0 && !memcmp(bytes, bytes + 1, n - 1));
}

struct segment_scan {
    struct wal *wal;
    struct wal_found *found;
    const char *path;
    const uint8_t *bytes;
    size_t n;
    uint64_t epoch;
    bool last; /* the newest segment */
};

/* Reads the record at `at`. True: it is valid, and it continues the previous record. `inside`: the
 * previous record was not the last of its write, so this one must belong to the same write. */
static bool wal_next_record(const struct segment_scan *s, size_t at, bool inside,
                            struct wal_head *head, const uint8_t **data)
{
    uint64_t write_no = inside ? s->wal->write_no - 1 : s->wal->write_no;
    return at < s->n && wal_record_get(s->bytes + at, s->n - at, s->epoch, head, data) &&
           head->prev == s->wal->chain && head->write_no == write_no;
}

/* Reads record after record. Sets *end to the offset after the last valid record, and sets *inside
 * if the write that contained this record had more records, which are missing. */
static int wal_scan_records(struct segment_scan *s, struct wal_segment *segment, size_t *end,
                            bool *inside, struct errmsg *em)
{
    struct wal_head head;
    const uint8_t *data;
    size_t at = ENV_BLOCK;
    *inside = false;
    for (;;) {
        bool good = wal_next_record(s, at, *inside, &head, &data);
        if (!good && *inside) {
            /* an earlier start may have cut a torn write here; the next write then began at the
             * next block */
            good = wal_next_record(s, wal_round_up(at), false, &head, &data);
            at = good ? wal_round_up(at) : at;
        }
        if (!good) {
            *end = at;
            return 0;
        }
        int rv = wal_take_record(s->found, &head, data, em);
        if (rv) {
            return err_wrap(em, rv, "%s at offset %zu", s->path, at);
        }
        if (head.type < WAL_TYPE_TRUNCATE && head.index > segment->max_index) {
            segment->max_index = head.index;
        }
        s->wal->chain = head.crc;
        s->wal->write_no = head.write_no + 1;
        *inside = !(head.flags & WAL_LAST_OF_WRITE);
        at += WAL_RECORD_HEAD + head.len;
        at = *inside ? at : wal_round_up(at);
    }
}

/* Sets wal->end to the first block after the last valid record. */
static int wal_scan_segment(struct segment_scan *s, struct wal_segment *segment, struct errmsg *em)
{
    size_t at = 0;
    bool inside = false;
    int rv = wal_scan_records(s, segment, &at, &inside, em);
    if (rv) {
        return rv;
    }
    size_t block = wal_round_up(at);
    uint64_t torn_write = inside ? s->wal->write_no - 1 : s->wal->write_no;
    if (wal_has_later_write(s->bytes, block, s->n, s->epoch, torn_write + 1)) {
        return err_set(
            em, E_CORRUPT,
            "%s: damaged at offset %zu, and acknowledged records follow; this node's log cannot be trusted: replace the member (holdfast member replace ID)",
            s->path, at);
    }
    s->wal->end = block;
    if (s->last && (inside || !wal_is_all_zero(s->bytes + block, s->n - block))) {
        /* a torn write, or leftovers from an earlier use of the file */
        s->found->torn = inside || wal_has_any_record(s->bytes, block, s->n, s->epoch);
        return wal_zero(s->wal->file, block, s->wal->block, em);
    }
    return 0;
}

static int wal_read_segment(struct segment_scan *s, uint8_t *bytes, struct errmsg *em)
{
    struct wal *wal = s->wal;
    char path[WAL_PATH_MAX];
    struct wal_header header;
    wal_segment_path(wal, s->epoch, path, sizeof path);
    s->path = path;
    s->bytes = bytes;
    int rv = wal_open_file(wal, path, em);
    rv = rv ? rv : env_pread(wal->file, bytes, WAL_SEGMENT, 0, &s->n, em);
    if (rv) {
        return rv;
    }
    if (!wal_header_get(bytes, s->n, &header) || header.epoch != s->epoch || s->n != WAL_SEGMENT) {
        return err_set(
            em, E_CORRUPT,
            "%s: the segment's header or size is damaged; replace the member (holdfast member replace ID)",
            path);
    }
    if (header.version > WAL_VERSION) {
        return err_set(em, E_VERSION,
                       "%s was written by a newer version of holdfastd; install that one", path);
    }
    if (wal->n_segments && (header.prev != wal->chain || header.write_no != wal->write_no)) {
        return err_set(
            em, E_CORRUPT,
            "%s: records are missing at the end of the previous segment; replace the member (holdfast member replace ID)",
            path);
    }
    wal->write_no = header.write_no;
    wal->chain = header.crc;
    wal->segments = mem_grow(wal->segments, wal->n_segments + 1, sizeof *wal->segments);
    wal->segments[wal->n_segments++] = (struct wal_segment){.epoch = s->epoch};
    rv = wal_scan_segment(s, &wal->segments[wal->n_segments - 1], em);
    if (!rv && s->last) {
        return env_sync(wal->file, em);
    }
    env_close(wal->file);
    wal->file = NULL;
    return rv;
}

int wal_recover(struct wal *wal, struct wal_found *found, struct errmsg *em)
{
    struct wal_listing l = {0};
    int rv = env_sync_dir(wal->env, wal->dir, em);
    rv = rv ? rv : env_list_dir(wal->env, wal->dir, wal_list_segment, &l, em);
    rv = rv ? rv : env_list_dir(wal->env, wal->dir, wal_check_spare, wal, em);
    uint8_t *bytes = l.n ? aligned_alloc(ENV_BLOCK, WAL_SEGMENT) : NULL;
    CHECK(!l.n || bytes);
    for (size_t i = 0; i < l.n && !rv; i++) {
        /* the names are listed in ascending order and zero-padded, so the file numbers (epochs)
         * ascend, too */
        if (i && l.epochs[i] != l.epochs[i - 1] + 1) {
            rv = err_set(
                em, E_CORRUPT,
                "%s: segment wal-%016llx is missing; replace the member (holdfast member replace ID)",
                wal->dir, (unsigned long long)l.epochs[i - 1] + 1);
            break;
        }
        struct segment_scan s = {
            .wal = wal, .found = found, .epoch = l.epochs[i], .last = i + 1 == l.n};
        rv = wal_read_segment(&s, bytes, em);
    }
    free(bytes);
    mem_free(l.epochs);
    return rv;
}
