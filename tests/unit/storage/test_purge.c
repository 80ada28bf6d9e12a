/* test_purge: a purge removes the oldest files and nothing else. If it is interrupted, the next
 * start completes it. An iterator that has a purged file open can read it to its end. Later
 * iterators get an error. */
#include "storage/store.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "storage/filelist.h"
#include "storage/iterator.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/storage/lives.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int N = 6;
constexpr int STAY = 4;

static struct binlog *files[N];

/* While file i is written, all files before number purge_before[i] are purged (0: none). */
static const size_t purge_before[N] = {0, 0, 1, 0, 2, STAY};

/* Purged files stay in the list, as with an archive. */
static bool with_archive;

/* Writes six files in two eras, with the same names in both, and with checkpoints, cuts and
 * three purges. */
static int step(struct telling *t, struct errmsg *)
{
    bool more = lives_put(t, files[t->part], binlog_era(t->part), 1000);
    if (t->round == 2 && purge_before[t->part]) {
        size_t to = purge_before[t->part];
        store_purge(t->store, ++t->index, binlog_era(to), files[to]->name,
                    (struct filelist_kept){.n = with_archive ? (to < 3 ? to : 3) : 0});
    }
    if (!more) {
        t->part++;
        t->at = t->round = 0;
    }
    return t->part < N;
}

/* The purged files are gone, with their indexes and their names in mysql-bin.index. The others
 * have the right content. */
static bool as_it_should(struct env *env, const char *dir)
{
    bool right = true;
    for (size_t i = 0; i < N; i++) {
        char file[128], index[128];
        snprintf(file, sizeof file, "binlog/%u/%s", (unsigned)binlog_era(i), files[i]->name);
        snprintf(index, sizeof index, "index/%u/%s.idx", (unsigned)binlog_era(i), files[i]->name);
        if (i < STAY) {
            right = right && !binlog_is_there(env, dir, file) && !binlog_is_there(env, dir, index);
        } else {
            right = right && binlog_same(env, dir, binlog_era(i), files[i]) &&
                    binlog_index_same(env, dir, binlog_era(i), files[i], &lives_options, i + 1 < N);
        }
    }
    right = right && binlog_names_are(env, dir, 2, "./mysql-bin.000002\n./mysql-bin.000003\n") &&
            !binlog_is_there(env, dir, "binlog/1/mysql-bin.index");
    /* Each purge writes a new list of files, so the fourth list is the only one after three
     * purges. */
    for (unsigned list = 1; list < 8; list++) {
        char name[32];
        snprintf(name, sizeof name, "binlog/files.%u", list);
        right = right && binlog_is_there(env, dir, name) == (list == 4);
    }
    return right;
}

/* ---- crashes and failures ---- */

static const struct story purges = {.name = "purges", .step = step, .right = as_it_should};

static void a_crash_anywhere_is_mended(void)
{
    struct lives_tally tally;
    binlog_load_eras(files, N);
    UNIT_TRUE(lives_crash(&purges, &tally));
    UNIT_TRUE(tally.crashed > 1200);
    binlog_free_all(files, N);
}

static void a_crash_is_mended_with_an_archive_too(void)
{
    with_archive = true;
    a_crash_anywhere_is_mended();
    with_archive = false;
}

/* A failed call ends the daemon, or its start, with a message. When the disk works again,
 * nothing is lost. */
static void a_failed_call_is_said_and_mended(void)
{
    struct lives_tally once, for_good;
    binlog_load_eras(files, N);
    UNIT_TRUE(lives_fail(&purges, EIO, false, 1, 3, &once));
    UNIT_TRUE(lives_fail(&purges, ENOSPC, true, 2, 3, &for_good));
    UNIT_TRUE(once.ended > 40 && for_good.ended > 40);
    binlog_free_all(files, N);
}

/* ---- iterators ---- */

struct fix {
    struct env *loop, *worker;
    char *dir;
    struct store *store;
    struct store_sub sub;
    uint64_t index;
    bool left;
};

static void changed(struct store_sub *)
{
}

static void gone(struct store_sub *sub)
{
    ((struct fix *)sub->owner)->left = true;
}

static void open_fix(struct fix *f, const char *name, size_t n)
{
    binlog_load_eras(files, N);
    *f = (struct fix){.loop = test_env_new(unit_seed())};
    f->worker = test_env_worker(f->loop, "serve0");
    f->dir = binlog_dir(name);
    f->store = binlog_store_with(f->loop, f->dir, &lives_options);
    f->sub.owner = f;
    store_subscribe(f->store, &f->sub, f->worker, changed);
    for (size_t i = 0; i < n; i++) {
        binlog_put(f->store, files[i], binlog_era(i), 3000, &f->index);
    }
    test_env_run(f->loop);
}

static void close_fix(struct fix *f)
{
    store_unsubscribe(&f->sub, gone);
    test_env_run(f->loop);
    UNIT_TRUE(f->left);
    binlog_store_close(f->loop, f->store);
    UNIT_UINT(test_env_open_files(f->loop), 0);
    mem_free(f->dir);
    test_env_free(f->loop);
    binlog_free_all(files, N);
}

static void purge_to(struct fix *f, size_t file)
{
    store_purge(f->store, ++f->index, binlog_era(file), files[file]->name,
                (struct filelist_kept){});
    test_env_run(f->loop);
}

/* Reads to the end of the file `name`; *shown is the number of its events. Returns the last
 * result of the iterator. */
static int read_to_end_of(struct iterator *r, const char *name, unsigned *shown)
{
    struct iterator_event ev;
    struct errmsg em;
    int rv;
    *shown = 0;
    while ((rv = iterator_next(r, &ev, &em)) == 1 && strcmp(ev.file, name) == 0) {
        ++*shown;
    }
    return rv;
}

/* An iterator can read its purged file to the end. Then it gets an error, unless the next file is
 * still there. */
static void an_iterator_of_a_purged_file_reads_on(void)
{
    struct fix f;
    struct iterator *whole, *last, *empty;
    struct errmsg em;
    unsigned shown;
    struct gtid_set *none = gtid_set_new(FLAVOUR_MYSQL);
    open_fix(&f, "reads-on", 3);
    UNIT_REQUIRE(iterator_open_position(&f.sub, 1, files[0]->name, 4, &whole, &em) == 0);
    UNIT_REQUIRE(iterator_open_position(&f.sub, 1, files[1]->name, 4, &last, &em) == 0);
    UNIT_REQUIRE(iterator_open_gtid(&f.sub, none, &empty, &em) == 0);
    purge_to(&f, 2);
    UNIT_INT(read_to_end_of(whole, files[0]->name, &shown), ITERATOR_PURGED);
    UNIT_UINT(shown, files[0]->n_events);
    UNIT_INT(read_to_end_of(empty, files[0]->name, &shown), ITERATOR_PURGED);
    UNIT_UINT(shown, files[0]->n_events);
    UNIT_INT(read_to_end_of(last, files[1]->name, &shown), 1); /* the next file is still there */
    UNIT_UINT(shown, files[1]->n_events);
    iterator_close(whole);
    iterator_close(last);
    iterator_close(empty);
    gtid_set_free(none);
    close_fix(&f);
}

/* An iterator that starts after the purge cannot begin in a purged file. */
static void a_start_in_a_purged_file_is_refused(void)
{
    struct fix f;
    struct iterator *r = nullptr, *at_end;
    struct errmsg em;
    struct gtid_set *none = gtid_set_new(FLAVOUR_MYSQL);
    uint64_t era, offset;
    const char *file;
    unsigned shown;
    open_fix(&f, "refused", 6);
    UNIT_REQUIRE(iterator_open_position(&f.sub, 1, files[0]->name, files[0]->n, &at_end, &em) == 0);
    purge_to(&f, 4);
    UNIT_INT(iterator_open_position(&f.sub, 1, files[0]->name, 4, &r, &em), ITERATOR_UNKNOWN_FILE);
    UNIT_INT(read_to_end_of(at_end, "", &shown), ITERATOR_PURGED);
    iterator_close(at_end);
    UNIT_UINT(f.sub.fileset->first, 5);
    UNIT_UINT(f.sub.fileset->n, 2);
    purge_to(&f, 5);
    UNIT_INT(iterator_open_position(&f.sub, 2, files[4]->name, 4, &r, &em), ITERATOR_UNKNOWN_FILE);
    UNIT_INT(iterator_open_gtid(&f.sub, none, &r, &em), ITERATOR_PURGED);
    UNIT_REQUIRE(iterator_open_position(&f.sub, 0, "", 4, &r, &em) == 0);
    iterator_where(r, &era, &file, &offset);
    UNIT_TRUE(era == 2 && strcmp(file, files[5]->name) == 0);
    iterator_close(r);
    UNIT_REQUIRE(iterator_open_gtid(&f.sub, files[5]->state_before, &r, &em) == 0);
    iterator_close(r);
    gtid_set_free(none);
    close_fix(&f);
}

/* The new file set is posted to the iterators before a file is removed. If an iterator with an
 * older file set does not find a file, it looks for the new file set and does not report damage. */
static void a_purge_between_two_looks_is_no_damage(void)
{
    struct fix f;
    struct iterator *r = nullptr;
    struct errmsg em;
    bool refused = false;
    struct gtid_set *none = gtid_set_new(FLAVOUR_MYSQL);
    open_fix(&f, "two-looks", 3);
    store_purge(f.store, ++f.index, 1, files[2]->name, (struct filelist_kept){});
    do { /* after each message, try to start iterators */
        int rv = iterator_open_position(&f.sub, 1, files[0]->name, 4, &r, &em);
        UNIT_TRUE(refused ? rv == ITERATOR_UNKNOWN_FILE : rv == 0 || rv == ITERATOR_UNKNOWN_FILE);
        iterator_close(r);
        r = nullptr;
        refused = refused || rv;
        rv = iterator_open_gtid(&f.sub, none, &r, &em);
        UNIT_INT(rv, refused ? ITERATOR_PURGED : 0);
        iterator_close(r);
        r = nullptr;
    } while (test_env_step(f.loop));
    UNIT_TRUE(refused);
    gtid_set_free(none);
    close_fix(&f);
}

/* An iterator finds a damaged file, but the file is purged before the report arrives. Then no
 * damage is listed. */
static void damage_of_a_purged_file_is_no_news(void)
{
    struct fix f;
    struct iterator *r = nullptr;
    struct errmsg em;
    const struct store_damage *damages;
    open_fix(&f, "no-news", 3);
    char *path = mem_printf("%s/binlog/1/%s", f.dir, files[0]->name);
    UNIT_INT(unlink(path), 0);
    UNIT_INT(iterator_open_position(&f.sub, 1, files[0]->name, 4, &r, &em), ITERATOR_CORRUPT);
    purge_to(&f, 1);
    UNIT_UINT(store_damages(f.store, &damages), 0);
    mem_free(path);
    path = mem_printf("%s/binlog/1/%s", f.dir, files[1]->name);
    UNIT_INT(unlink(path), 0);
    UNIT_INT(iterator_open_position(&f.sub, 1, files[1]->name, 4, &r, &em), ITERATOR_CORRUPT);
    test_env_run(f.loop);
    UNIT_UINT(store_damages(f.store, &damages), 1); /* the second file was not purged */
    mem_free(path);
    close_fix(&f);
}

/* ---- names, times, interrupted purges ---- */

/* A purged file name may be used again at once. The new file must not be removed. */
static void a_name_may_come_again(void)
{
    struct fix f;
    open_fix(&f, "again", 5);
    store_purge(f.store, ++f.index, 2, files[4]->name, (struct filelist_kept){});
    /* The new file comes before the old one of the same name is removed. */
    binlog_put(f.store, files[3], 2, 3000, &f.index);
    test_env_run(f.loop);
    UNIT_TRUE(binlog_same(f.loop, f.dir, 2, files[3]));
    UNIT_TRUE(binlog_names_are(f.loop, f.dir, 2, "./mysql-bin.000002\n./mysql-bin.000001\n"));
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "binlog/1/mysql-bin.000001"));
    close_fix(&f);
}

/* If the store is closed during a purge, the next start completes the purge. */
static void a_purge_goes_on_after_a_stop(void)
{
    struct fix f;
    open_fix(&f, "stop", 6);
    store_purge(f.store, ++f.index, 2, files[5]->name, (struct filelist_kept){});
    close_fix(&f);
    binlog_load_eras(files, N);
    struct env *env = test_env_new(1);
    char *dir = binlog_dir("stop");
    struct store *store = binlog_store_with(env, dir, &lives_options);
    UNIT_TRUE(!binlog_is_there(env, dir, "binlog/1/mysql-bin.000001") &&
              !binlog_is_there(env, dir, "binlog/2/mysql-bin.000002"));
    UNIT_TRUE(binlog_same(env, dir, 2, files[5]));
    UNIT_TRUE(!binlog_is_there(env, dir, "binlog/files.1") &&
              binlog_is_there(env, dir, "binlog/files.2"));
    binlog_store_close(env, store);
    mem_free(dir);
    test_env_free(env);
    binlog_free_all(files, N);
}

/* The deletion of a large file must not hold up the storage thread. If the process ends before it,
 * the next one deletes the file. */
static void a_large_file_is_deleted_on_another_thread(void)
{
    struct fix f;
    open_fix(&f, "trash", 5); /* with lives_options, the first file of each era is large */

    store_purge(f.store, ++f.index, 1, files[1]->name, (struct filelist_kept){});
    test_env_run(f.loop);
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "trash/1.mysql-bin.000001"));
    test_env_hold(f.loop, "trash", true);
    store_purge(f.store, ++f.index, 2, files[4]->name, (struct filelist_kept){});
    binlog_put(f.store, files[5], binlog_era(5), 3000, &f.index);
    test_env_run(f.loop);
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "binlog/2/mysql-bin.000001") &&
              binlog_is_there(f.loop, f.dir, "trash/2.mysql-bin.000001"));
    UNIT_TRUE(binlog_same(f.loop, f.dir, binlog_era(5), files[5]));
    close_fix(&f);

    struct env *env = test_env_new(1);
    char *dir = binlog_dir("trash");
    UNIT_TRUE(binlog_is_there(env, dir, "trash/2.mysql-bin.000001"));
    struct store *store = binlog_store_with(env, dir, &lives_options);
    test_env_run(env);
    UNIT_TRUE(!binlog_is_there(env, dir, "trash/2.mysql-bin.000001"));
    binlog_store_close(env, store);
    mem_free(dir);
    test_env_free(env);
}

static void count(void *arg)
{
    ++*(unsigned *)arg;
}

/* A file is older than a time if the next file began before that time. */
static void old_files_are_found(void)
{
    struct fix f;
    unsigned done = 0;
    open_fix(&f, "older", 0);
    for (unsigned i = 0; i < 3; i++) {
        files[i]->bytes[4] = (uint8_t)(10 * i);
        memset(files[i]->bytes + 5, 0, 3);
        binlog_put(f.store, files[i], 1, 3000, &f.index);
    }
    static const struct {
        uint32_t time;
        size_t first;
    } looks[] = {{1, 0}, {10, 0}, {11, 1}, {20, 1}, {21, 2}, {UINT32_MAX, 2}};
    for (size_t i = 0; i < sizeof looks / sizeof *looks; i++) {
        struct store_age_search older = {.time = looks[i].time};
        store_find_older(f.store, &older, count, &done);
        test_env_run(f.loop);
        UNIT_UINT(done, i + 1);
        UNIT_TRUE(older.era == 1 && !older.more && !older.em.text[0]);
        UNIT_STR(older.name, files[looks[i].first]->name);
    }
    close_fix(&f);
}

UNIT_MAIN("purge", UNIT_TEST(a_crash_anywhere_is_mended),
          UNIT_TEST(a_crash_is_mended_with_an_archive_too),
          UNIT_TEST(a_failed_call_is_said_and_mended),
          UNIT_TEST(an_iterator_of_a_purged_file_reads_on),
          UNIT_TEST(a_start_in_a_purged_file_is_refused),
          UNIT_TEST(a_purge_between_two_looks_is_no_damage),
          UNIT_TEST(damage_of_a_purged_file_is_no_news), UNIT_TEST(a_name_may_come_again),
          UNIT_TEST(a_purge_goes_on_after_a_stop),
          UNIT_TEST(a_large_file_is_deleted_on_another_thread), UNIT_TEST(old_files_are_found))
