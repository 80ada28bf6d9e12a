/* test_store_flips: a bit is flipped in a file of the store. Either the start or an iterator
 * refuses the file, with its name and what to do. Or the flip is harmless, because the content
 * can be made again. Iterators never return other bytes than those that were written. */
#include "storage/iterator.h"
#include "storage/store.h"

#include "protocol/base/mem.h"
#include "raft/core/snapshot.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int FLIPS = 150;
constexpr int FDE_FLAGS = 4 + 17;

static const struct store_options fine = {.index_step = 150, .index_block = 512};

/* What a flipped bit in a file causes. */
enum effect {
    REFUSED,  /* the store does not open */
    UNREAD,   /* the store opens, but an iterator refuses the file */
    HARMLESS, /* iterators return everything as it was written */
};

static const struct {
    const char *path;
    enum effect effect;
} kinds[] = {{"binlog/1/mysql-bin.000001", UNREAD},
             {"binlog/2/mysql-bin.000003", UNREAD},
             {"index/1/mysql-bin.000001.idx", HARMLESS},
             {"index/2/mysql-bin.000003.idx", HARMLESS},
             {"binlog/checkpoint", REFUSED},
             {"binlog/files.1", REFUSED},
             {"binlog/2/mysql-bin.index", HARMLESS},
             {"binlog/1/mysql-bin.index", HARMLESS},
             {"binlog/1/mysql-bin.000002", UNREAD},
             {"index/1/mysql-bin.000002.idx", HARMLESS}};
constexpr int KINDS = sizeof kinds / sizeof *kinds;
static const char newest[] = "binlog/2/mysql-bin.000003";

struct rig {
    struct env *loop, *worker;
    char *dir;
    struct binlog *b[3];
    struct buf was[KINDS];
    uint64_t random;
};

static uint64_t below(struct rig *rig, uint64_t n)
{
    rig->random ^= rig->random << 13;
    rig->random ^= rig->random >> 7;
    rig->random ^= rig->random << 17;
    return rig->random % n;
}

static void begin(struct rig *rig, const char *name, bool bare)
{
    uint64_t index = 0;
    *rig = (struct rig){.loop = test_env_new(unit_seed()),
                        .dir = binlog_dir(name),
                        .random = unit_seed() * 977 + 5};
    rig->worker = test_env_worker(rig->loop, "serve0");
    struct store *store = binlog_store_with(rig->loop, rig->dir, &fine);
    for (unsigned i = 0; i < 3; i++) {
        static const unsigned numbers[2][3] = {{1, 2, 3}, {1, 2, 4}};
        char file[32];
        snprintf(file, sizeof file, "mysql-bin.%06u", numbers[bare][i]);
        rig->b[i] = bare ? binlog_load_bare("mysql-5.6-all-events", file)
                         : binlog_load("mysql-9.7-all-events", file);
        snprintf(rig->b[i]->name, sizeof rig->b[i]->name, "mysql-bin.%06u", i + 1);
        binlog_put(store, rig->b[i], 1 + i / 2, 1000, &index);
    }
    store_checkpoint(store, index, nullptr, nullptr);
    binlog_store_close(rig->loop, store);
    for (size_t i = 0; i < KINDS; i++) {
        UNIT_TRUE(binlog_read(rig->loop, &rig->was[i], "%s/%s", rig->dir, kinds[i].path));
    }
}

static void put_back(struct rig *rig)
{
    for (size_t i = 0; i < KINDS; i++) {
        char *path = mem_printf("%s/%s", rig->dir, kinds[i].path);
        FILE *f = fopen(path, "wb");
        UNIT_REQUIRE(f && fwrite(rig->was[i].data, 1, rig->was[i].len, f) == rig->was[i].len &&
                     fclose(f) == 0);
        mem_free(path);
    }
}

static void end(struct rig *rig)
{
    for (size_t i = 0; i < KINDS; i++) {
        buf_free(&rig->was[i]);
    }
    for (unsigned i = 0; i < 3; i++) {
        binlog_free(rig->b[i]);
    }
    mem_free(rig->dir);
    test_env_free(rig->loop);
}

static void changed(struct store_sub *)
{
}

static void left(struct store_sub *sub)
{
    *(bool *)sub->owner = true;
}

/* Does the event have the bytes that were written? The in-use bit of a format description may
 * differ, because it is never sent. */
static bool as_written(const struct rig *rig, const struct iterator_event *ev)
{
    for (unsigned i = 0; i < 3; i++) {
        const struct binlog *b = rig->b[i];
        if (ev->era != 1 + i / 2 || strcmp(ev->file, b->name) != 0) {
            continue;
        }
        for (uint64_t at = ev->start; at < ev->end && ev->end <= b->n; at++) {
            uint8_t mask = at == FDE_FLAGS ? 0xfe : 0xff;
            if ((ev->bytes[at - ev->start] & mask) != (b->bytes[at] & mask)) {
                return false;
            }
        }
        return ev->end <= b->n;
    }
    return false;
}

/* Reads to the end and adds the sizes of the events to *bytes. Returns the last result of the
 * iterator. */
static int read_on(struct rig *rig, struct iterator *r, uint64_t *bytes, bool *same,
                   struct errmsg *em)
{
    struct iterator_event ev;
    int rv;
    for (;;) {
        rv = iterator_next(r, &ev, em);
        for (unsigned i = 0; i < 3 && rv == ITERATOR_WAITS; i++) {
            /* The iterator waits until the index is made again, and then continues. */
            test_env_run(rig->loop);
            rv = iterator_next(r, &ev, em);
        }
        if (rv != 1) {
            return rv;
        }
        *same = *same && as_written(rig, &ev);
        *bytes += ev.n;
    }
}

static int read_by_position(struct rig *rig, struct store_sub *sub, uint64_t *bytes, bool *same,
                            struct errmsg *em)
{
    int rv = 0;
    for (uint64_t era = 1; era <= 2 && !rv; era++) {
        struct iterator *r;
        rv = iterator_open_position(sub, era, rig->b[era == 1 ? 0 : 2]->name, 4, &r, em);
        if (!rv) {
            rv = read_on(rig, r, bytes, same, em);
            rv = rv == ITERATOR_ERA_END ? 0 : rv;
            iterator_close(r);
        }
    }
    return rv;
}

/* Reads a sealed file with its events in pieces. Even a single piece must have the bytes that
 * were written. */
static bool pieces_are_as_written(const struct rig *rig, struct store_sub *sub, size_t file)
{
    struct iterator *r;
    struct iterator_event ev;
    const struct binlog *b = rig->b[file];
    const uint8_t *bytes;
    size_t n;
    bool same = true;
    if (iterator_open_position(sub, 1, b->name, 4, &r, nullptr)) {
        return true;
    }
    iterator_cut_large(r, 40);
    for (int rv = iterator_next(r, &ev, nullptr); rv == 1;
         rv = rv ? rv : iterator_next(r, &ev, nullptr)) {
        rv = strcmp(ev.file, b->name) ? -1 : 0;
        for (uint64_t at = ev.start; ev.in_pieces && at < ev.end && !rv; at += n) {
            rv = iterator_next_piece(r, 16, &bytes, &n, nullptr);
            same = same && (rv || memcmp(bytes, b->bytes + at, n) == 0);
        }
    }
    iterator_close(r);
    return same;
}

/* Reads from the middle of a file on, first by GTID and then by position. Both starts use the
 * index. */
static int read_from_middle(struct rig *rig, struct store_sub *sub, size_t file, bool *same,
                            struct errmsg *em)
{
    struct iterator *r;
    const struct binlog *b = rig->b[file];
    uint64_t bytes = 0, place = binlog_boundary(b, b->n / 2);
    struct gtid_set *have = gtid_set_copy(b->state_before);
    for (size_t i = 0; i < b->n_txns && b->txns[i].end <= place; i++) {
        if (b->txns[i].gtid.flavour) {
            (void)gtid_set_add(have, &b->txns[i].gtid);
        }
    }
    int rv = ITERATOR_WAITS;
    for (unsigned i = 0; i < 3 && rv == ITERATOR_WAITS; i++) {
        rv = iterator_open_gtid(sub, have, &r, em);
        test_env_run(rig->loop);
    }
    gtid_set_free(have);
    if (!rv) {
        rv = read_on(rig, r, &bytes, same, em);
        iterator_close(r);
    }
    if (!rv && !(rv = iterator_open_position(sub, 1 + file / 2, b->name, place, &r, em))) {
        rv = read_on(rig, r, &bytes, same, em);
        iterator_close(r);
    }
    return rv == ITERATOR_ERA_END ? 0 : rv;
}

/* Does the store list the damage with the path of the file? If the flip is harmless, it must
 * list nothing. */
static bool is_known(struct rig *rig, size_t kind, struct store *store)
{
    const struct store_damage *damages;
    test_env_run(rig->loop);
    size_t n = store_damages(store, &damages);
    if (kinds[kind].effect == HARMLESS) {
        return n == 0;
    }
    return n == 1 && strstr(kinds[kind].path, damages[0].name) &&
           strstr(damages[0].text, kinds[kind].path);
}

static bool judge(struct rig *rig, size_t kind, struct store *store)
{
    struct errmsg em = {""}, middle = {""};
    bool same = true, gone = false, ok;
    uint64_t bytes = 0, all = rig->b[0]->n + rig->b[1]->n + rig->b[2]->n - 12;
    struct store_sub sub = {.owner = &gone};
    store_subscribe(store, &sub, rig->worker, changed);
    test_env_run(rig->loop);
    int rv = read_by_position(rig, &sub, &bytes, &same, &em), from_middle = 0;
    for (size_t i = 0; i < 3 && !from_middle; i++) {
        from_middle = read_from_middle(rig, &sub, i, &same, &middle);
    }
    if (kinds[kind].effect == HARMLESS) {
        ok = rv == 0 && from_middle == 0 && bytes == all;
    } else {
        ok = rv == ITERATOR_CORRUPT && strstr(em.text, kinds[kind].path);
        ok = ok && (from_middle == 0 || strstr(middle.text, kinds[kind].path));
    }
    same = same && pieces_are_as_written(rig, &sub, 0) && pieces_are_as_written(rig, &sub, 1);
    ok = ok && is_known(rig, kind, store);
    store_unsubscribe(&sub, left);
    test_env_run(rig->loop);
    if (!same || !ok) {
        fprintf(stderr, "same=%d read %d '%s', from the middle %d '%s', bytes %llu\n", same, rv,
                em.text, from_middle, middle.text, (unsigned long long)bytes);
    }
    return same && ok && gone;
}

static bool flip_once(struct rig *rig, size_t kind, uint64_t at, unsigned bit)
{
    struct errmsg em = {""};
    struct store *store;
    char *path = mem_printf("%s/%s", rig->dir, kinds[kind].path);
    uint8_t byte = rig->was[kind].data[at] ^ (uint8_t)(1 << bit);
    bool ok;
    put_back(rig);
    FILE *f = fopen(path, "r+b");
    CU_ASSERT_TRUE_FATAL(f && fseek(f, (long)at, SEEK_SET) == 0 && fwrite(&byte, 1, 1, f) == 1 &&
                         fclose(f) == 0);
    int rv = store_open(rig->loop, rig->dir, &fine, &store, &em);
    if (rv) {
        ok = kinds[kind].effect == REFUSED && strstr(em.text, kinds[kind].path);
        ok = ok &&
             (rv == E_CORRUPT ? strstr(em.text, "replace the member") != nullptr : rv == E_VERSION);
    } else {
        ok = kinds[kind].effect != REFUSED && judge(rig, kind, store);
        binlog_store_close(rig->loop, store);
    }
    if (!ok) {
        fprintf(stderr, "bit %u at %llu of %s: open %d '%s'\n", bit, (unsigned long long)at,
                kinds[kind].path, rv, em.text);
    }
    mem_free(path);
    return ok;
}

static void flip_all(bool bare)
{
    struct rig rig;
    begin(&rig, bare ? "bare" : "flips", bare);
    for (size_t kind = 0; kind < KINDS; kind++) {
        if (bare && strcmp(kinds[kind].path, newest) == 0) {
            continue; /* no checksum or hash covers its last block */
        }
        unsigned wrong = 0;
        uint64_t n = rig.was[kind].len;
        for (unsigned i = 0; i < FLIPS && wrong < 5; i++) {
            /* First the beginning of the file, then random places. */
            uint64_t at = i < 40 && i < n ? i : below(&rig, n);
            unsigned bit = (unsigned)below(&rig, 8);
            bool counts = !(kinds[kind].effect == UNREAD && at == FDE_FLAGS && bit == 0);
            wrong += counts && !flip_once(&rig, kind, at, bit);
        }
        UNIT_UINT(wrong, 0);
    }
    UNIT_UINT(test_env_open_files(rig.loop), 0);
    end(&rig);
}

static void no_flipped_bit_is_served(void)
{
    flip_all(false);
}

/* Here the events have no checksums, so the hashes of the index must show the damage. */
static void no_flipped_bit_is_served_where_events_have_no_checksum(void)
{
    flip_all(true);
}

/* The snapshot file, which contains the manifest: every flipped bit and every truncation is
 * detected. */
static void no_flipped_bit_of_a_snapshot_is_taken(void)
{
    struct env *env = test_env_new(1);
    struct errmsg em;
    struct buf file;
    char *dir = binlog_dir("snapshot"), *path = mem_printf("%s/snapshot", dir);
    struct snapshot s = {.index = 7, .term = 2, .configuration_index = 1}, back;
    UNIT_INT(raft_configuration_add(&s.members, 1, "10.0.0.1:4307/1", RAFT_VOTER), 0);
    buf_init(&s.data, 1000);
    buf_str(&s.data, "the manifest");
    UNIT_REQUIRE(snapshot_write(env, dir, SNAPSHOT_FILE, &s, &em) == 0);
    UNIT_TRUE(binlog_read(env, &file, "%s", path));
    unsigned taken = 0, untold = 0;
    for (size_t bit = 0; bit < file.len * 8; bit++) {
        file.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        UNIT_REQUIRE(env_replace_file(env, dir, "snapshot", file.data, file.len, &em) == 0);
        file.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        int rv = snapshot_read(env, dir, SNAPSHOT_FILE, &back, &em);
        taken += rv != E_CORRUPT && rv != E_VERSION;
        untold += strstr(em.text, path) == nullptr ||
                  (rv == E_CORRUPT && !strstr(em.text, "is damaged"));
    }
    for (size_t n = 0; n < file.len; n += 3) {
        UNIT_REQUIRE(env_replace_file(env, dir, "snapshot", file.data, n, &em) == 0);
        taken += snapshot_read(env, dir, SNAPSHOT_FILE, &back, &em) != E_CORRUPT;
    }
    UNIT_UINT(taken, 0);
    UNIT_UINT(untold, 0);
    snapshot_free(&s);
    buf_free(&file);
    mem_free(path);
    mem_free(dir);
    test_env_free(env);
}

UNIT_MAIN("store_flips", UNIT_TEST(no_flipped_bit_is_served),
          UNIT_TEST(no_flipped_bit_is_served_where_events_have_no_checksum),
          UNIT_TEST(no_flipped_bit_of_a_snapshot_is_taken))
