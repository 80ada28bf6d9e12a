/* test_cache: files that are only in the archive are read as if they were local. The oracle is a
 * twin store that has all files on its disk. The test plays `holdfast archive pull`, and makes
 * trouble: downloads fail, blocks are damaged, and the cache loses them again. */
#include "storage/cache.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/index.h"
#include "storage/search.h"
#include "tests/sim/pull_sim.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include <string.h>

constexpr int FILES = 12;
/* this file of the history ends the first era, and also begins the second */
constexpr int SECOND_ERA = 7;
constexpr int START_S = 1700000000;
constexpr int WAITS_MAX = 2000;

struct node {
    char *dir;
    struct store *store;
    struct store_sub sub;
    uint64_t index;
};

static struct {
    struct env *loop, *worker;
    struct history *history;
    struct node twin, node;
    struct rng rng;
    char *cache_dir;
    unsigned trouble; /* percent of the downloads that fail, and of those that are damaged */
    bool forgets;     /* each download empties the cache */
    unsigned blocks, waits, changes;
} w;

static void changed(struct store_sub *sub)
{
    w.changes += sub == &w.node.sub;
}

static void left(struct store_sub *)
{
}

/* Transaction i is committed in second START_S + i. File 2 has more than one group of blocks. */
static void make_history(enum flavour flavour)
{
    w.history = history_new(flavour, 7, unit_seed());
    for (size_t file = 0; file < FILES; file++) {
        size_t size = file == 2 ? 10 << 20 : file == 4 ? 0 : file % 2 ? 1200 << 10 : 20 << 10;
        history_begin_file(w.history, wall_time_from_s(START_S + w.history->n_txns), file == 0);
        while (history_newest(w.history)->bytes.len < size) {
            size_t bytes = w.history->n_txns == 400 ? 3 << 20
                                                    : (size_t)rng_between(&w.rng, 50, 9000);
            history_txn(w.history, HISTORY_ROWS, bytes,
                        wall_time_from_s(START_S + w.history->n_txns), true);
        }
    }
}

static struct binlog *binlogs[FILES];

static void open_node(struct node *node, const char *name)
{
    node->dir = binlog_dir(name);
    node->store = binlog_store(w.loop, node->dir);
    store_subscribe(node->store, &node->sub, w.worker, changed);
    for (size_t i = 0; i < FILES; i++) {
        struct binlog *b = binlogs[i];
        binlog_put(node->store, b, i > SECOND_ERA ? 2 : 1, 1 << 20, &node->index);
        if (i == SECOND_ERA) {
            struct binlog again = *b;
            again.state_before = binlogs[i + 1]->state_before;
            binlog_put(node->store, &again, 2, 1 << 20, &node->index);
        }
    }
    test_env_run(w.loop);
}

/* Leaves only the newest file on the node. The files from `lost` to before `found` are lost. */
static void set_up(enum flavour flavour, size_t lost, size_t found)
{
    static unsigned worlds;
    memset(&w, 0, sizeof w);
    rng_init(&w.rng, unit_seed(), 1);
    w.loop = test_env_new(unit_seed());
    w.worker = test_env_worker(w.loop, "serve0");
    make_history(flavour);
    for (size_t i = 0; i < FILES; i++) {
        struct history_file *f = w.history->files[i];
        f->bytes.data[EVENT_MAGIC_SIZE + 17] &= 0xfe; /* the in-use bit */
        binlogs[i] = binlog_made(f->name, f->bytes.data, f->bytes.len);
        gtid_set_free(binlogs[i]->state_before);
        binlogs[i]->state_before = gtid_set_copy(f->before);
    }
    LOCAL_STR(twin) = mem_printf("twin%u", ++worlds);
    LOCAL_STR(node) = mem_printf("node%u", worlds);
    open_node(&w.twin, twin);
    open_node(&w.node, node);
    store_purge(w.node.store, ++w.node.index, 1, binlogs[found]->name,
                (struct filelist_kept){.n = found, .lost = found - lost});
    store_purge(w.node.store, ++w.node.index, 2, binlogs[FILES - 1]->name,
                (struct filelist_kept){.n = FILES});
    test_env_run(w.loop);
    w.cache_dir = mem_printf("%s/" CACHE_DIR, w.node.dir);
    UNIT_TRUE(!env_make_dir(w.loop, w.node.dir, CACHE_DIR, nullptr));
    UNIT_TRUE(!env_make_dir(w.loop, w.cache_dir, CACHE_WANTED_DIR, nullptr));
}

static void close_node(struct node *node)
{
    store_unsubscribe(&node->sub, left);
    test_env_run(w.loop);
    binlog_store_close(w.loop, node->store);
    mem_free(node->dir);
}

static void tear_down(void)
{
    const struct store_damage *damages;
    test_env_run(w.loop);
    UNIT_UINT(store_damages(w.node.store, &damages), 0);
    close_node(&w.twin);
    close_node(&w.node);
    UNIT_UINT(test_env_open_files(w.loop), 0);
    test_env_free(w.loop);
    binlog_free_all(binlogs, FILES);
    history_free(w.history);
    mem_free(w.cache_dir);
}

/* ---- the downloads ---- */

static void clean_cache(bool all)
{
    LOCAL_NAMES(names);
    UNIT_TRUE(!dirs_list(w.loop, w.cache_dir, &names, nullptr));
    for (size_t i = 0; i < names.n; i++) {
        if (strcmp(names.name[i], CACHE_WANTED_DIR) &&
            (all || strstr(names.name[i], CACHE_ERROR_SUFFIX))) {
            UNIT_TRUE(
                !dirs_unlink(w.loop, mem_printf("%s/%s", w.cache_dir, names.name[i]), nullptr));
        }
    }
}

static void download(const struct cache_request *request, uint32_t block)
{
    LOCAL_STR(path) = cache_block_path(w.cache_dir, request->era, request->name, block);
    LOCAL_STR(error_path) = mem_printf("%s" CACHE_ERROR_SUFFIX, path);
    LOCAL_BUF(bytes, INDEX_MAX);
    LOCAL_FILE(file);
    bool fails = rng_chance(&w.rng, w.trouble);
    if (fails) {
        buf_str(&bytes, "no route to host");
    } else {
        pull_sim_block(w.history, request, block, &bytes);
        bytes.data[rng_below(&w.rng, bytes.len)] ^= rng_chance(&w.rng, w.trouble);
    }
    UNIT_TRUE(!env_open(w.loop, fails ? error_path : path, ENV_WRITE | ENV_CREATE | ENV_TRUNC,
                        &file, nullptr));
    UNIT_TRUE(!env_pwrite(file, bytes.data, bytes.len, 0, nullptr));
    w.blocks++;
}

/* True: the call that has returned `rv` has to be repeated, and its blocks were downloaded. */
static bool waited(int rv)
{
    LOCAL_STR(wanted) = mem_printf("%s/" CACHE_WANTED_DIR, w.cache_dir);
    LOCAL_NAMES(names);
    if (!iterator_may_retry(rv) || !UNIT_TRUE(++w.waits < WAITS_MAX)) {
        return false;
    }
    clean_cache(w.forgets);
    UNIT_TRUE(!dirs_list(w.loop, wanted, &names, nullptr));
    for (size_t i = 0; i < names.n; i++) {
        struct cache_request request;
        UNIT_TRUE(cache_request_read(names.name[i], &request));
        UNIT_TRUE(!dirs_unlink(w.loop, mem_printf("%s/%s", wanted, names.name[i]), nullptr));
        for (uint32_t k = 0; k < request.count; k++) {
            download(&request, request.block + k);
        }
    }
    unsigned changes = w.changes;
    test_env_run(w.loop);
    UNIT_TRUE(w.changes > changes); /* otherwise a dump would wait forever */
    return true;
}

#define PATIENTLY(rv, call) \
    while (waited((rv) = (call))) { \
    }

/* ---- reading ---- */

struct reading {
    int rv;
    uint64_t bytes;
    uint32_t sum;
};

static void note(struct reading *reading, const uint8_t *bytes, size_t n)
{
    reading->sum = crc32c_of(reading->sum, bytes, n);
    reading->bytes += n;
}

/* Reads as a dump does: in runs, or single events, and large ones in pieces or whole. */
static int read_next(struct iterator *r, struct reading *reading)
{
    static const bool unusual[256];
    struct iterator_run run;
    struct iterator_event ev;
    struct errmsg em;
    int rv;
    PATIENTLY(rv, iterator_next_run(r, 1 << 20, unusual, &run, &em));
    if (rv) {
        note(reading, run.bytes, rv > 0 ? run.n : 0);
        return rv;
    }
    PATIENTLY(rv, iterator_next(r, &ev, &em));
    if (rv == 1 && !ev.in_pieces) {
        note(reading, ev.bytes, ev.n);
    }
    for (size_t rest = rv == 1 && ev.in_pieces ? ev.n : 0, n = 0; rest; rest -= n) {
        PATIENTLY(rv, iterator_next_piece(r, 100000, &ev.bytes, &n, &em));
        if (rv) {
            return rv;
        }
        note(reading, ev.bytes, n);
        rv = 1;
    }
    return rv;
}

/* Reads from transaction `txn` on. */
static struct reading read_from(struct node *node, size_t txn, bool by_gtid, size_t cut,
                                bool forgets)
{
    const struct history_txn *first = &w.history->txns[txn];
    LOCAL_GTIDS(have) = gtid_set_new(w.history->flavour);
    struct reading reading = {};
    struct iterator *r, *next;
    struct errmsg em;
    for (size_t i = 0; i < txn; i++) {
        UNIT_TRUE(!gtid_set_add(have, &w.history->txns[i].gtid));
    }
    w.waits = 0;
    PATIENTLY(reading.rv,
              by_gtid ? iterator_open_gtid(&node->sub, have, &r, &em)
                      : iterator_open_once(&node->sub, first->file > SECOND_ERA ? 2 : 1,
                                           binlogs[first->file]->name, first->start, &r, &em));
    w.forgets = forgets;
    while (r) {
        iterator_cut_large(r, cut);
        while ((reading.rv = read_next(r, &reading)) == 1) {
        }
        next = nullptr;
        w.forgets = false;
        if (reading.rv == ITERATOR_ERA_END) {
            PATIENTLY(reading.rv, iterator_open_next_once(r, &next, &em));
        }
        iterator_close(r);
        r = next;
    }
    w.forgets = false;
    return reading;
}

static void check_same_as_twin(size_t txn, bool by_gtid, size_t cut, bool forgets)
{
    struct reading want = read_from(&w.twin, txn, by_gtid, cut, false);
    UNIT_UINT(w.waits, 0);
    struct reading got = read_from(&w.node, txn, by_gtid, cut, forgets);
    UNIT_INT(got.rv, 0);
    UNIT_UINT(got.bytes, want.bytes);
    UNIT_UINT(got.sum, want.sum);
}

static void iterators_get_what_local_files_would_give(void)
{
    for (enum flavour flavour = FLAVOUR_MYSQL; flavour <= FLAVOUR_MARIADB; flavour++) {
        set_up(flavour, 1, 1);
        UNIT_TRUE(!binlog_is_there(w.loop, w.node.dir, "binlog/1/mysql-bin.000003"));
        UNIT_TRUE(!binlog_is_there(w.loop, w.node.dir, "binlog/1/mysql-bin.index"));
        w.trouble = 15;
        for (unsigned i = 0; i < 8; i++) {
            size_t txn = (size_t)rng_below(&w.rng, i < 4 ? 300 : w.history->n_txns);
            clean_cache(true);
            /* a whole event of 3 MB has to arrive although the cache never has all of it */
            check_same_as_twin(txn, i % 2, i / 2 % 2 ? 64 << 10 : 0, i < 4);
        }
        tear_down();
    }
}

static void a_start_needs_few_blocks_and_reading_on_few_waits(void)
{
    struct iterator_event ev;
    struct iterator *r;
    struct errmsg em;
    int rv;
    set_up(FLAVOUR_MYSQL, 1, 1);
    LOCAL_GTIDS(have) = gtid_set_copy(binlogs[2]->state_before);
    for (size_t i = 0; i + 3 < w.history->files[3]->first_txn; i++) {
        UNIT_TRUE(!gtid_set_add(have, &w.history->txns[i].gtid));
    }
    PATIENTLY(rv, iterator_open_gtid(&w.node.sub, have, &r, &em));
    UNIT_REQUIRE(rv == 0);
    do {
        PATIENTLY(rv, iterator_next(r, &ev, &em));
    } while (rv == 1 && !event_is_gtid(ev.type));
    iterator_close(r);
    UNIT_TRUE(rv == 1 && ev.start > 9 << 20 && w.blocks <= 4); /* the head, the index, the place */
    clean_cache(true);
    check_same_as_twin(0, true, 0, false);
    UNIT_TRUE(w.waits <= 12); /* for 13 files with more than 25 blocks */
    tear_down();
}

static struct search_place place_of_time(struct node *node, size_t txn)
{
    struct search_place place;
    struct errmsg em;
    int rv;
    w.waits = 0;
    PATIENTLY(rv, search_time(&node->sub, (uint32_t)(START_S + txn), &place, &em));
    UNIT_INT(rv, 0);
    return place;
}

static void check_same_place(size_t txn, size_t want_txn, bool is_first)
{
    struct search_place want = place_of_time(&w.twin, want_txn), got = place_of_time(&w.node, txn);
    UNIT_UINT(got.era, want.era);
    UNIT_STR(got.file, want.file);
    UNIT_UINT(got.offset, want.offset);
    UNIT_UINT(got.is_first, is_first);
}

static void a_time_is_found_in_the_archive(void)
{
    set_up(FLAVOUR_MARIADB, 1, 1);
    w.trouble = 10;
    for (unsigned i = 0; i < 10; i++) {
        size_t txn = (size_t)rng_between(&w.rng, 1, w.history->n_txns - 1);
        clean_cache(true);
        check_same_place(txn, txn, false);
    }
    tear_down();
}

static void no_iterator_passes_a_gap(void)
{
    struct search_place place;
    struct errmsg em;
    set_up(FLAVOUR_MYSQL, 3, 6);
    size_t lost = w.history->files[3]->first_txn, found = w.history->files[6]->first_txn;
    for (int by_gtid = 0; by_gtid < 2; by_gtid++) {
        struct reading before = read_from(&w.node, lost - 5, by_gtid, 0, false);
        UNIT_TRUE(before.rv == ITERATOR_PURGED && before.bytes > 0 && before.bytes < 100000);
        struct reading inside = read_from(&w.node, lost + 1, by_gtid, 0, false);
        UNIT_TRUE(inside.rv == (by_gtid ? ITERATOR_PURGED : ITERATOR_UNKNOWN_FILE) &&
                  !inside.bytes);
        check_same_as_twin(found, by_gtid, 0, false);
    }
    check_same_place(lost - 5, lost - 5, false);
    check_same_place(lost + 5, found, true);
    check_same_place(found + 2, found + 2, false);
    LOCAL_GTIDS(wanted) = gtid_set_new(FLAVOUR_MYSQL);
    UNIT_TRUE(!gtid_set_add(wanted, &w.history->txns[lost].gtid));
    UNIT_INT(search_gtids(&w.node.sub, wanted, &place, &em), ITERATOR_PURGED);
    tear_down();
}

static void an_iterator_stops_waiting_for_a_file_that_expires(void)
{
    struct iterator_event ev;
    struct iterator *r;
    struct errmsg em;
    int rv;
    set_up(FLAVOUR_MYSQL, 1, 1);
    PATIENTLY(rv, iterator_open_position(&w.node.sub, 1, binlogs[2]->name, 4, &r, &em));
    UNIT_REQUIRE(rv == 0);
    store_purge(w.node.store, ++w.node.index, 2, binlogs[FILES - 1]->name,
                (struct filelist_kept){.n = 2});
    test_env_run(w.loop);
    while ((rv = iterator_next(r, &ev, &em)) == 1) {
    }
    UNIT_INT(rv, ITERATOR_PURGED);
    iterator_close(r);
    tear_down();
}

static void invalid_requests_are_refused(void)
{
    static const char *const names[] = {"",
                                        "1.bin.000001",
                                        "0.bin.000001.0.1.100.0",
                                        "1.bin.000001.1.1.100.0",
                                        "1.bin.000001.0.0.100.0",
                                        "1.bin.000001.0.2.100.0",
                                        "1.bin.000001.7.2.99999999.0",
                                        "1.bin.000001.0.1.100.3",
                                        "1.bin.000001.4294967296.1.100.0",
                                        "1.bin.000001.0.1.99999999999999999999999.0",
                                        "1./../x.1.0.1.100.0"};
    struct cache_request request;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        UNIT_TRUE(!cache_request_read(names[i], &request));
    }
    UNIT_TRUE(cache_request_read("3.bin.000001.6.2.99999999.1", &request));
    UNIT_TRUE(request.era == 3 && request.block == 6 && request.count == 2);
}

UNIT_MAIN("cache", UNIT_TEST(iterators_get_what_local_files_would_give),
          UNIT_TEST(a_start_needs_few_blocks_and_reading_on_few_waits),
          UNIT_TEST(a_time_is_found_in_the_archive), UNIT_TEST(no_iterator_passes_a_gap),
          UNIT_TEST(an_iterator_stops_waiting_for_a_file_that_expires),
          UNIT_TEST(invalid_requests_are_refused))
