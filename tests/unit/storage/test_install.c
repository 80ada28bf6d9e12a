/* test_install: files that were fetched from another member replace the files of this node, with
 * their indexes. If that is interrupted, the next start completes it. Iterators continue in a file
 * that has grown, or get an error if the file that they need is gone. */
#include "storage/install.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "storage/filelist.h"
#include "storage/scan.h"
#include "storage/iterator.h"
#include "storage/store.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/storage/lives.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

constexpr int N = 6;
constexpr int PART = 2;
constexpr int NEWEST = 4;
constexpr int INDEX = 1000;

static struct binlog *files[N];
/* In the story, only the end of the file PART is fetched. The unfinished transaction that this node
 * has in that file was cut, and other bytes have taken its place. */
static bool as_tail;

/* An offset inside a transaction, near the middle of the file. */
static uint64_t middle(const struct binlog *b)
{
    size_t i = b->n_events / 2;
    while (b->events[i].boundary) {
        i++;
    }
    return b->events[i].end;
}

/* The files from number `first` on. The last one is NEWEST, of which only about the first half
 * is there. */
static struct install install_from(size_t first)
{
    uint64_t size = middle(files[NEWEST]);
    struct install in = {.index = INDEX,
                         .boundary = binlog_boundary(files[NEWEST], size),
                         .size = size,
                         .files = filelist_new()};
    for (size_t i = first; i <= NEWEST; i++) {
        struct filelist *more = filelist_add(in.files, i > first ? files[i - 1]->n : 0, 0,
                                             binlog_era(i), files[i]->name, files[i]->state_before);
        filelist_unref(in.files);
        in.files = more;
    }
    return in;
}

/* ---- the files before the installation ---- */

/* Writes the first files. The last of them is incomplete and ends inside a transaction. *last is
 * the raft index of the checkpoint. */
static void put_prefix(struct store *store, uint64_t *last)
{
    uint64_t index = 0, part = middle(files[PART]);
    for (size_t i = 0; i < PART; i++) {
        binlog_put(store, files[i], binlog_era(i), 3000, &index);
    }
    struct store_txns txns = binlog_txns(files[PART], STORE_MAGIC, part);
    store_file(store, ++index, 0, binlog_era(PART), files[PART]->name, files[PART]->state_before);
    uint64_t boundary = binlog_boundary(files[PART], part);
    store_write(store, ++index, STORE_MAGIC, files[PART]->bytes + STORE_MAGIC,
                (as_tail ? boundary : part) - STORE_MAGIC, boundary, &txns, nullptr, nullptr);
    if (as_tail) {
        static const uint8_t doomed[1 << 16] = {1};
        store_write(store, ++index, boundary, doomed, 3 * lives_options.index_block, boundary,
                    nullptr, nullptr, nullptr);
    }
    store_checkpoint(store, index, nullptr, nullptr);
    *last = index;
}

static int put_fetched_file(struct env *env, const char *dir, size_t i, uint64_t size,
                            struct errmsg *em)
{
    struct env_file *f;
    bool is_tail = as_tail && i == PART;
    uint64_t from = is_tail ? binlog_boundary(files[i], middle(files[i])) : 0;
    char *fetch = mem_printf("%s/fetch", dir), *era = mem_printf("%u", (unsigned)binlog_era(i)),
         *path = (is_tail ? install_tail_path : install_path)(dir, binlog_era(i), files[i]->name);
    int rv = env_make_dir(env, dir, "fetch", em);
    rv = rv ? rv : env_make_dir(env, fetch, era, em);
    rv = rv ? rv : env_open(env, path, ENV_WRITE | ENV_CREATE | ENV_TRUNC, &f, em);
    if (!rv) {
        rv = env_pwrite(f, files[i]->bytes + from, size - from, from, em);
        rv = rv ? rv : env_sync(f, em);
        env_close(f);
    }
    mem_free(fetch);
    mem_free(era);
    mem_free(path);
    return rv;
}

static int put_fetched(struct env *env, const char *dir, size_t first, struct errmsg *em)
{
    int rv = 0;
    for (size_t i = first; i < NEWEST && !rv; i++) {
        rv = put_fetched_file(env, dir, i, files[i]->n, em);
    }
    return rv ? rv : put_fetched_file(env, dir, NEWEST, middle(files[NEWEST]), em);
}

/* Makes the index of a fetched file in the way that is used while the file arrives. */
static int put_index(struct env *env, const char *dir, size_t i, uint64_t size, struct errmsg *em)
{
    struct buf index;
    bool sealed = i < NEWEST;
    char *path = install_path(dir, binlog_era(i), files[i]->name);
    struct index_ahead *a = index_ahead_new(env, path, binlog_era(i), files[i]->name,
                                            lives_options.index_step, lives_options.index_block);
    buf_init(&index, INDEX_MAX);
    int rv = index_ahead_step(a, size, nullptr, 0, UINT64_MAX, em);
    rv = rv ? rv
            : index_ahead_end(a, sealed ? size : binlog_boundary(files[i], size), size, sealed,
                              &index, em);
    rv = rv ? rv : install_put_index(env, dir, binlog_era(i), files[i]->name, &index, em);
    buf_free(&index);
    index_ahead_free(a);
    mem_free(path);
    return rv;
}

static int put_indexes(struct env *env, const char *dir, struct errmsg *em)
{
    int rv = 0;
    for (size_t i = PART + as_tail; i < NEWEST && !rv; i++) {
        rv = put_index(env, dir, i, files[i]->n, em);
    }
    return rv ? rv : put_index(env, dir, NEWEST, middle(files[NEWEST]), em);
}

static void prepare(const char *dir)
{
    struct env *loop = test_env_new(1);
    struct store *store = binlog_store_with(loop, dir, &lives_options);
    uint64_t last;
    put_prefix(store, &last);
    test_env_run(loop);
    binlog_store_close(loop, store);
    UNIT_INT(put_fetched(loop, dir, PART, nullptr), 0);
    test_env_free(loop);
}

/* ---- a story for lives.h ---- */

static void note(void *arg)
{
    *(bool *)arg = true;
}

/* Does some of the jobs that the raft log has after the snapshot. Returns false after the last
 * ones. */
static bool go_on(struct telling *t)
{
    const struct binlog *b = files[NEWEST];
    uint64_t n = b->n - t->at < 1500 ? b->n - t->at : 1500;
    if (n) {
        struct store_txns txns = binlog_txns(b, t->at, t->at + n);
        store_write(t->store, ++t->index, t->at, b->bytes + t->at, n, binlog_boundary(b, t->at + n),
                    &txns, nullptr, nullptr);
        t->at += n;
        store_checkpoint(t->store, t->index, nullptr, nullptr);
        return true;
    }
    for (size_t i = NEWEST + 1; i < N; i++) {
        binlog_put(t->store, files[i], binlog_era(i), 3000, &t->index);
    }
    store_checkpoint(t->store, t->index, nullptr, nullptr);
    return false;
}

static void begin_to_go_on(struct telling *t)
{
    t->index = INDEX;
    t->at = middle(files[NEWEST]);
}

static int is_decided(struct env *env, const char *dir, bool *is, struct errmsg *em)
{
    struct buf b;
    char *path = mem_printf("%s/decided", dir);
    buf_init(&b, 100);
    int rv = env_read_file(env, path, &b, em);
    *is = rv == 0;
    buf_free(&b);
    mem_free(path);
    return rv == E_NOTFOUND ? 0 : rv;
}

/* Opens the store as raft does. If the installation was decided before the restart, it is
 * completed first. */
static int open_store(struct env *loop, const char *dir, struct store **store, struct errmsg *em)
{
    uint64_t marked = 0;
    bool decided;
    int rv = install_marked(loop, dir, &marked, em);
    rv = rv ? rv : is_decided(loop, dir, &decided, em);
    if (!rv && decided && marked == INDEX) {
        struct install in = install_from(1);
        rv = install_resume(loop, dir, &in, em);
        filelist_unref(in.files);
    }
    return rv ? rv : store_open(loop, dir, &lives_options, store, em);
}

static struct install installing; /* must not change until the installation is done */
static bool installed;

static int fetch(struct telling *t, struct errmsg *em)
{
    int rv = put_fetched(t->loop, t->dir, PART, em);
    rv = rv ? rv : put_indexes(t->loop, t->dir, em);
    rv = rv ? rv : install_mark(t->loop, t->dir, INDEX, em);
    rv = rv ? rv : env_replace_file(t->loop, t->dir, "decided", "yes", 3, em);
    if (!rv) {
        installed = false;
        store_install(t->store, &installing, note, &installed);
    }
    return rv;
}

enum { BEGIN, PREFIX, INSTALL, GO_ON };

/* Writes the old files. Then fetches the others, marks them as complete, decides to use them and
 * installs them. After that, the log continues. */
static int step(struct telling *t, struct errmsg *em)
{
    bool decided;
    int rv = 0;
    switch (t->part) {
    case BEGIN:
        begin_to_go_on(t);
        rv = is_decided(t->loop, t->dir, &decided, em);
        t->part = decided ? GO_ON : PREFIX;
        if (t->part == PREFIX) {
            put_prefix(t->store, &t->round);
        }
        break;
    case PREFIX:
        if (store_checkpoint_index(t->store) == t->round) {
            rv = fetch(t, em);
            t->part = INSTALL;
        }
        break;
    case INSTALL:
        if (installed) {
            rv = store_checkpoint_index(t->store) == INDEX
                     ? 0
                     : err_set(em, E_INVALID, "it was not put in place");
            t->part = GO_ON;
        }
        break;
    default: return go_on(t);
    }
    return rv ? rv : 1;
}

static bool is_gone(struct env *env, const char *dir, const char *what)
{
    bool there = binlog_is_there(env, dir, what);
    if (there) {
        fprintf(stderr, "%s/%s is still there\n", dir, what);
    }
    return !there;
}

/* Each sealed file must have the index that was fetched with it. After a power failure, an index
 * may be missing, but it must not be wrong. */
static bool indexes_came_along(struct env *env, const char *dir)
{
    bool right = true;
    for (size_t i = PART; i < NEWEST; i++) {
        char *path = mem_printf("index/%u/%s.idx", (unsigned)binlog_era(i), files[i]->name),
             *left = mem_printf("fetch/%u/%s.idx", (unsigned)binlog_era(i), files[i]->name);
        right = right &&
                (!binlog_is_there(env, dir, path) ||
                 binlog_index_same(env, dir, binlog_era(i), files[i], &lives_options, true)) &&
                is_gone(env, dir, left);
        mem_free(path);
        mem_free(left);
    }
    return right;
}

/* The first file is gone, the others have the right content, and fetch/ is empty. */
static bool as_it_should(struct env *env, const char *dir)
{
    bool right = is_gone(env, dir, "binlog/1/mysql-bin.000001") &&
                 is_gone(env, dir, "index/1/mysql-bin.000001.idx");
    for (size_t i = 1; i < N; i++) {
        char *fetched = mem_printf("fetch/%u/%s", (unsigned)binlog_era(i), files[i]->name);
        right = right && binlog_same(env, dir, binlog_era(i), files[i]) &&
                is_gone(env, dir, fetched);
        mem_free(fetched);
    }
    right = right && indexes_came_along(env, dir) &&
            binlog_index_same(env, dir, binlog_era(NEWEST), files[NEWEST], &lives_options, true) &&
            binlog_index_same(env, dir, binlog_era(N - 1), files[N - 1], &lives_options, false);
    right = right && binlog_names_are(env, dir, 1, "./mysql-bin.000002\n./mysql-bin.000003\n") &&
            binlog_names_are(env, dir, 2,
                             "./mysql-bin.000001\n./mysql-bin.000002\n./mysql-bin.000003\n");
    return right && is_gone(env, dir, "fetch/ready") && is_gone(env, dir, "binlog/files.1") &&
           binlog_is_there(env, dir, "binlog/files.2");
}

static const struct story story = {
    .name = "install", .open = open_store, .step = step, .right = as_it_should};

static void a_crash_anywhere_is_mended(void)
{
    struct lives_tally tally;
    binlog_load_eras(files, N);
    installing = install_from(1);
    UNIT_TRUE(lives_crash(&story, &tally));
    UNIT_TRUE(tally.crashed > 800);
    filelist_unref(installing.files);
    binlog_free_all(files, N);
}

static void a_crash_while_a_tail_is_appended_is_mended(void)
{
    as_tail = true;
    a_crash_anywhere_is_mended();
    as_tail = false;
}

static void a_failed_call_is_said_and_mended(void)
{
    struct lives_tally tally;
    binlog_load_eras(files, N);
    installing = install_from(1);
    UNIT_TRUE(lives_fail(&story, EIO, false, 1, 2, &tally));
    UNIT_TRUE(tally.ended + tally.refused > 60);
    filelist_unref(installing.files);
    binlog_free_all(files, N);
}

/* Fetched files that are marked as complete are not used until that is decided. The files of
 * this node stay. */
static void what_is_only_marked_is_not_used(void)
{
    struct errmsg em;
    struct store *store;
    uint64_t marked;
    binlog_load_eras(files, N);
    char *dir = binlog_dir("install-marked");
    prepare(dir);
    struct env *loop = test_env_new(1);
    UNIT_INT(install_mark(loop, dir, INDEX, &em), 0);
    UNIT_INT(install_marked(loop, dir, &marked, &em), 0);
    UNIT_UINT(marked, INDEX);
    store = binlog_store_with(loop, dir, &lives_options);
    UNIT_TRUE(store_checkpoint_index(store) < INDEX);
    UNIT_TRUE(binlog_is_there(loop, dir, "binlog/1/mysql-bin.000001") &&
              !binlog_is_there(loop, dir, "binlog/2/mysql-bin.000001"));
    binlog_store_close(loop, store);
    UNIT_INT(install_drop(loop, dir, &em), 0);
    UNIT_INT(install_marked(loop, dir, &marked, &em), 0);
    UNIT_UINT(marked, 0);
    UNIT_TRUE(!binlog_is_there(loop, dir, "fetch/2/mysql-bin.000001"));
    UNIT_UINT(test_env_open_files(loop), 0);
    test_env_free(loop);
    mem_free(dir);
    binlog_free_all(files, N);
}

/* The node does not start then, so the error must tell the operator what to do. */
static void a_damaged_checkpoint_says_what_to_do(void)
{
    struct errmsg em = {""};
    struct install in = {.index = INDEX};
    char *dir = binlog_dir("install-damaged"), *binlog = mem_printf("%s/binlog", dir);
    binlog_load_eras(files, N);
    prepare(dir);
    struct env *loop = test_env_new(1);
    UNIT_INT(env_replace_file(loop, binlog, "checkpoint", "nonsense", 8, &em), 0);
    UNIT_INT(install_resume(loop, dir, &in, &em), E_CORRUPT);
    UNIT_TRUE(strstr(em.text, "holdfast member replace"));
    test_env_free(loop);
    mem_free(binlog);
    mem_free(dir);
    binlog_free_all(files, N);
}

/* ---- the files in fetch/ ---- */

/* If a fetched file has an index, the file is not read when it is installed. Reading would take
 * long for a large file. */
static void with_its_index_a_file_is_not_read(void)
{
    binlog_load_eras(files, N);
    for (unsigned with = 0; with < 2; with++) {
        const struct store_damage *damages;
        struct env_file *f;
        uint64_t last;
        bool done = false;
        char *dir = binlog_dir(with ? "install-index" : "install-no-index");
        struct env *loop = test_env_new(1);
        struct store *store = binlog_store_with(loop, dir, &lives_options);
        struct install in = install_from(1);
        put_prefix(store, &last);
        test_env_run(loop);
        UNIT_INT(put_fetched(loop, dir, PART, nullptr), 0);
        UNIT_INT(with ? put_indexes(loop, dir, nullptr) : 0, 0);
        char *path = install_path(dir, binlog_era(NEWEST), files[NEWEST]->name);
        /* Damage the file. The next iterator has to notice it. */
        uint64_t at = files[NEWEST]->events[3].start + 25;
        uint8_t wrong = (uint8_t)~files[NEWEST]->bytes[at];
        UNIT_REQUIRE(env_open(loop, path, ENV_WRITE, &f, nullptr) == 0 &&
                     env_pwrite(f, &wrong, 1, at, nullptr) == 0);
        env_close(f);
        UNIT_REQUIRE(install_mark(loop, dir, INDEX, nullptr) == 0);
        store_install(store, &in, note, &done);
        test_env_run(loop);
        UNIT_TRUE(done);
        UNIT_UINT(store_damages(store, &damages), with ? 0 : 1);
        /* The index of the sealed file exists before anybody has read the file. */
        UNIT_TRUE(binlog_is_there(loop, dir, "index/2/mysql-bin.000001.idx") == with);
        binlog_store_close(loop, store);
        filelist_unref(in.files);
        test_env_free(loop);
        mem_free(path);
        mem_free(dir);
    }
    binlog_free_all(files, N);
}

/* An earlier attempt may have left files in fetch/ that this node has since got in another way.
 * They must be removed. Otherwise they would replace the files of this node. */
static void what_is_not_fetched_now_is_removed(void)
{
    struct errmsg em;
    struct buf none;
    binlog_load_eras(files, N);
    char *dir = binlog_dir("install-keep");
    struct env *env = test_env_new(1);
    struct install in = install_from(1);
    UNIT_INT(put_fetched(env, dir, 0, nullptr), 0);
    UNIT_INT(put_indexes(env, dir, nullptr), 0);
    UNIT_INT(env_replace_file(env, dir, "fetch/2/mysql-bin.000009", "old", 3, &em), 0);
    UNIT_INT(env_replace_file(env, dir, "fetch/1/mysql-bin.000001.idx", "old", 3, &em), 0);
    UNIT_INT(env_replace_file(env, dir, "fetch/2/mysql-bin.000002.idx.tmp", "old", 3, &em), 0);
    /* The list begins with file 1, so this keeps the files 2 to NEWEST. */
    UNIT_INT(install_remove_others(env, dir, in.files, 1, &em), 0);
    for (size_t i = 0; i <= NEWEST; i++) {
        char *file = mem_printf("fetch/%u/%s", (unsigned)binlog_era(i), files[i]->name),
             *index = mem_printf("%s.idx", file);
        UNIT_TRUE(binlog_is_there(env, dir, file) == (i >= 2));
        UNIT_TRUE(binlog_is_there(env, dir, index) == (i >= 2));
        mem_free(file);
        mem_free(index);
    }
    UNIT_TRUE(!binlog_is_there(env, dir, "fetch/2/mysql-bin.000009") &&
              !binlog_is_there(env, dir, "fetch/2/mysql-bin.000002.idx.tmp"));
    buf_init(&none, 16);
    /* An empty index removes the one that is there. */
    UNIT_INT(install_put_index(env, dir, binlog_era(PART), files[PART]->name, &none, &em), 0);
    UNIT_TRUE(!binlog_is_there(env, dir, "fetch/1/mysql-bin.000003.idx") &&
              binlog_is_there(env, dir, "fetch/1/mysql-bin.000003"));
    filelist_unref(in.files);
    test_env_free(env);
    mem_free(dir);
    binlog_free_all(files, N);
}

/* ---- iterators ---- */

struct fix {
    struct env *loop, *worker;
    char *dir;
    struct store *store;
    struct store_sub sub;
    bool left;
};

static void changed(struct store_sub *)
{
}

static void gone(struct store_sub *sub)
{
    ((struct fix *)sub->owner)->left = true;
}

static void open_fix(struct fix *f, const char *name)
{
    uint64_t last;
    binlog_load_eras(files, N);
    *f = (struct fix){.loop = test_env_new(unit_seed())};
    f->worker = test_env_worker(f->loop, "serve0");
    f->dir = binlog_dir(name);
    f->store = binlog_store_with(f->loop, f->dir, &lives_options);
    f->sub.owner = f;
    store_subscribe(f->store, &f->sub, f->worker, changed);
    put_prefix(f->store, &last);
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

static void put_in_place(struct fix *f, size_t first)
{
    struct errmsg em;
    struct install in = install_from(first);
    bool done = false;
    UNIT_INT(put_fetched(f->loop, f->dir, first > PART ? first : PART, &em), 0);
    UNIT_REQUIRE(install_mark(f->loop, f->dir, INDEX, &em) == 0);
    store_install(f->store, &in, note, &done);
    test_env_run(f->loop);
    UNIT_TRUE(done);
    filelist_unref(in.files);
}

/* Reads all visible events and adds their sizes to *bytes. *same becomes false if an event has
 * other bytes than its file. */
static int read_all(struct iterator *r, uint64_t *bytes, bool *same)
{
    struct iterator_event ev;
    struct errmsg em;
    int rv;
    while ((rv = iterator_next(r, &ev, &em)) == 1) {
        *bytes += ev.n;
        bool found = false;
        for (size_t i = 0; i < N; i++) {
            found = found ||
                    (!strcmp(ev.file, files[i]->name) && ev.end >= ev.n && ev.end <= files[i]->n &&
                     !memcmp(files[i]->bytes + ev.end - ev.n, ev.bytes, ev.n));
        }
        *same = *same && found;
    }
    return rv;
}

static void an_iterator_goes_on_in_the_file_that_has_grown(void)
{
    struct fix f;
    struct iterator *by_position, *by_gtid;
    struct errmsg em;
    struct gtid_set *none = gtid_set_new(FLAVOUR_MYSQL);
    uint64_t bytes = 0, of_gtid = 0;
    bool same = true;
    open_fix(&f, "install-iterator");
    UNIT_REQUIRE(iterator_open_position(&f.sub, 1, files[1]->name, 4, &by_position, &em) == 0);
    UNIT_REQUIRE(iterator_open_gtid(&f.sub, none, &by_gtid, &em) == 0);
    UNIT_INT(read_all(by_position, &bytes, &same), 0);
    UNIT_UINT(bytes, files[1]->n - 4 + binlog_boundary(files[PART], middle(files[PART])) - 4);
    UNIT_INT(read_all(by_gtid, &of_gtid, &same), 0);
    put_in_place(&f, 1);
    /* The file is complete now, and it is the last one of its era. */
    UNIT_INT(read_all(by_position, &bytes, &same), ITERATOR_ERA_END);
    UNIT_UINT(bytes, files[1]->n - 4 + files[PART]->n - 4);
    uint64_t before = of_gtid;
    UNIT_INT(read_all(by_gtid, &of_gtid, &same), 0);
    UNIT_TRUE(of_gtid > before);
    UNIT_TRUE(same);
    struct telling t = {.loop = f.loop, .store = f.store};
    begin_to_go_on(&t);
    while (go_on(&t)) {
        test_env_run(f.loop);
    }
    test_env_run(f.loop);
    UNIT_INT(read_all(by_gtid, &of_gtid, &same), 0);
    UNIT_TRUE(same);
    iterator_close(by_position);
    iterator_close(by_gtid);
    gtid_set_free(none);
    close_fix(&f);
}

/* The other members purged the iterator's file before this node had all of it. The next file does
 * not continue where the iterator is, so the iterator must get an error. */
static void an_iterator_whose_file_is_gone_is_told(void)
{
    struct fix f;
    struct iterator *r;
    struct errmsg em;
    uint64_t bytes = 0;
    bool same = true;
    open_fix(&f, "install-gone");
    UNIT_REQUIRE(iterator_open_position(&f.sub, 1, files[PART]->name, 4, &r, &em) == 0);
    UNIT_INT(read_all(r, &bytes, &same), 0);
    put_in_place(&f, 3);
    UNIT_INT(read_all(r, &bytes, &same), ITERATOR_PURGED);
    UNIT_TRUE(same);
    iterator_close(r);
    close_fix(&f);
}

/* The other members have put their history away, and this node missed that. */
static void without_a_history_the_old_files_go(void)
{
    struct fix f;
    struct errmsg em;
    bool done = false;
    struct install in = {.index = INDEX, .files = filelist_new()};
    open_fix(&f, "install-empty");
    UNIT_TRUE(binlog_is_there(f.loop, f.dir, "binlog/1/mysql-bin.000001"));
    UNIT_INT(env_make_dir(f.loop, f.dir, "fetch", &em), 0);
    UNIT_REQUIRE(install_mark(f.loop, f.dir, INDEX, &em) == 0);
    store_install(f.store, &in, note, &done);
    test_env_run(f.loop);
    UNIT_TRUE(done);
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "binlog/1/mysql-bin.000001"));
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "index/1/mysql-bin.000001.idx"));
    UNIT_TRUE(!binlog_is_there(f.loop, f.dir, "binlog/1/mysql-bin.index"));
    filelist_unref(in.files);
    close_fix(&f);
}

UNIT_MAIN("install", UNIT_TEST(a_crash_anywhere_is_mended),
          UNIT_TEST(a_crash_while_a_tail_is_appended_is_mended),
          UNIT_TEST(a_failed_call_is_said_and_mended), UNIT_TEST(what_is_only_marked_is_not_used),
          UNIT_TEST(a_damaged_checkpoint_says_what_to_do),
          UNIT_TEST(with_its_index_a_file_is_not_read),
          UNIT_TEST(what_is_not_fetched_now_is_removed),
          UNIT_TEST(an_iterator_goes_on_in_the_file_that_has_grown),
          UNIT_TEST(an_iterator_whose_file_is_gone_is_told),
          UNIT_TEST(without_a_history_the_old_files_go))
