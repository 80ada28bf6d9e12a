/* test_store_uv.c: the store on real threads. Iterators run at the same time as the writer, and
 * subscribers come and go. This test is made for the thread sanitizer. */
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/iterator.h"
#include "storage/store.h"
#include "storage/verify.h"
#include "tests/unit/node/uv/env_uv_fixture.h"
#include "tests/unit/storage/binlogs.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int FILES = 200;
constexpr int WORKERS = 3;
constexpr int VISITS = 200;
constexpr int VISITS_MAX = 200000;
constexpr int PURGES = 100;

/* One for each worker. `sub` reads the log from its beginning. `guest` is a second subscriber
 * that comes and goes again and again. */
struct follower {
    struct env *worker;
    struct env_msg start, ready;
    struct store_sub sub, guest;
    struct iterator *iterator;
    uint64_t bytes, files;
    uint32_t crc;
    bool failed, reading_over, guest_over;
    unsigned visits;
};

static struct store *store;
static struct binlog *samples_97[3];
static uint64_t all_bytes, at_index;
static uint32_t all_crc;
static struct follower followers[WORKERS];
static unsigned ready_count, written;
static struct env_msg more;
/* Path of the first file's index. The test removes it, and it is made again when a guest needs
 * it. */
static char *first_index;
static uint64_t first_size;
static unsigned verified, sound, verify_runs;
static atomic_bool index_removed;
static bool verifying;

/* The thread sanitizer would report a race that does not exist. libuv closes descriptors with
 * syscall(SYS_close), which the sanitizer does not see.
 *
 * Example: one thread makes a loop and closes it. Then another thread opens a file and gets the
 * same descriptor number. For the sanitizer, that number still belongs to the loop's epoll,
 * eventfd or signal pipe, so it reports a race with the call that made them. Only races with
 * these calls are ignored here. */
#ifdef __SANITIZE_THREAD__
__attribute__((visibility("default"))) const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
    return "race:epoll_create1\nrace:eventfd\nrace:pipe2\n";
}
#endif

static void closed(void *)
{
    env_uv_stop(env);
}

/* ---- verify, on a thread of its own ---- */

static void verify_result(void *, const struct verify_result *result)
{
    verified++;
    sound += result->verdict == VERIFY_SOUND;
    if (result->verdict != VERIFY_SOUND) {
        fprintf(stderr, "%s\n", result->text);
    }
}

static void begin_verify(void);

/* Starts verify again as long as files are being written. */
static void verify_done(void *)
{
    verify_runs++;
    verifying = false;
    if (written < FILES) {
        begin_verify();
    } else if (ready_count == WORKERS) {
        store_close(store, closed, nullptr);
    }
}

static void begin_verify(void)
{
    static const struct verify_handler handler = {.result = verify_result, .done = verify_done};
    struct verify *verify;
    struct verify_file file = {
        .era = 1, .name = "mysql-bin.000002", .size = samples_97[1]->n, .sealed = true};
    verifying = true;
    UNIT_REQUIRE(verify_begin(env, store, &file, 1, 1 << 20, false, &handler, nullptr, &verify,
                              nullptr) == 0);
}

static void followed(struct env_msg *)
{
    if (++ready_count == WORKERS && !verifying) {
        store_close(store, closed, nullptr);
    }
}

/* ---- on the workers ---- */

static void over(struct follower *f)
{
    if (f->reading_over && f->guest_over) {
        f->ready.run = followed;
        env_post(env, &f->ready);
    }
}

static void sub_left(struct store_sub *sub)
{
    struct follower *f = sub->owner;
    f->reading_over = true;
    over(f);
}

static void log_changed(struct store_sub *sub)
{
    struct follower *f = sub->owner;
    struct iterator_event ev;
    struct errmsg em = {""};
    int rv = 0;
    if (!f->iterator) {
        rv = iterator_open_position(sub, 0, "", 4, &f->iterator, &em);
        if (rv == ITERATOR_NOT_YET) {
            return;
        }
    }
    while (rv == 0 && (rv = iterator_next(f->iterator, &ev, &em)) == 1) {
        f->crc = crc32c_of(f->crc, ev.bytes, ev.n);
        f->bytes += ev.n;
        f->files += ev.new_file;
        rv = 0;
    }
    if (rv) {
        fprintf(stderr, "%s\n", em.text);
        f->failed = true;
    }
    if (rv || f->bytes == all_bytes) {
        iterator_close(f->iterator);
        store_unsubscribe(sub, sub_left);
    }
}

static void guest_changed(struct store_sub *sub);

static void guest_left(struct store_sub *sub)
{
    struct follower *f = sub->owner;
    /* The index is made again only if a guest comes after its removal. */
    bool made_again = atomic_load(&index_removed) && access(first_index, F_OK) == 0;
    if (++f->visits < VISITS || (!made_again && f->visits < VISITS_MAX)) {
        store_subscribe(store, &f->guest, f->worker, guest_changed);
    } else {
        f->guest_over = true;
        over(f);
    }
}

static void guest_changed(struct store_sub *sub)
{
    const struct fileset_entry *end;
    uint64_t offset;
    struct follower *f = sub->owner;
    f->failed = f->failed || (store_sub_visible_end(sub, &end, &offset) && offset < 4);
    if (sub->fileset && sub->fileset->n > 1) {
        struct iterator *r;
        struct errmsg em;
        int rv = iterator_open_position(sub, 1, "mysql-bin.000001", first_size, &r, &em);
        f->failed = f->failed || rv;
        iterator_close(r);
    }
    store_unsubscribe(sub, guest_left);
}

static void follow(struct env_msg *msg)
{
    struct follower *f = CONTAINER_OF(msg, struct follower, start);
    f->sub.owner = f->guest.owner = f;
    store_subscribe(store, &f->sub, f->worker, log_changed);
    store_subscribe(store, &f->guest, f->worker, guest_changed);
}

/* ---- on the loop ---- */

static void written_some(void *arg);

static void write_more(struct env_msg *)
{
    struct binlog *b = samples_97[written % 3];
    snprintf(b->name, sizeof b->name, "mysql-bin.%06u", ++written);
    binlog_put(store, b, 1, 300 + written * 37, &at_index);
    /* Part of a transaction that the source then loses. */
    store_write(store, ++at_index, b->n, b->bytes + 4, 90, b->n, nullptr, nullptr, nullptr);
    store_cut(store, ++at_index, b->n);
    if (written == 10) {
        begin_verify();
    }
    if (written == FILES / 4) {
        UNIT_REQUIRE(unlink(first_index) == 0);
        atomic_store(&index_removed, true);
    }
    if (written % 7 == 0) {
        store_checkpoint(store, at_index, nullptr, nullptr);
    }
    if (written < FILES) {
        store_drain(store, written_some, nullptr);
    }
}

/* The next file is written only after all bytes before it are in their files. So the iterators
 * reach the end of the log again and again. */
static void written_some(void *)
{
    env_post(env, &more);
}

static void iterators_run_beside_the_writer(void)
{
    struct errmsg em;
    char *dir = binlog_dir("threads");
    static const struct store_options fine = {.index_step = 200, .index_block = 1024};
    begin();
    for (unsigned i = 0; i < 3; i++) {
        char name[32];
        snprintf(name, sizeof name, "mysql-bin.%06u", i + 1);
        samples_97[i] = binlog_load("mysql-9.7-all-events", name);
    }
    for (unsigned i = 0; i < FILES; i++) {
        const struct binlog *b = samples_97[i % 3];
        all_bytes += b->n - 4;
        all_crc = crc32c_of(all_crc, b->bytes + 4, b->n - 4);
    }
    UNIT_REQUIRE(store_open(env, dir, &fine, &store, &em) == 0);
    first_index = mem_printf("%s/index/1/mysql-bin.000001.idx", dir);
    first_size = samples_97[0]->n;
    for (unsigned i = 0; i < WORKERS; i++) {
        struct follower *f = &followers[i];
        f->start.run = follow;
        UNIT_REQUIRE(env_spawn(env, "serve", &f->worker) == 0);
        env_post(f->worker, &f->start);
    }
    more.run = write_more;
    env_post(env, &more);
    run();
    for (unsigned i = 0; i < WORKERS; i++) {
        env_join(followers[i].worker);
        UNIT_TRUE(!followers[i].failed);
        UNIT_UINT(followers[i].bytes, all_bytes);
        UNIT_UINT(followers[i].files, FILES);
        UNIT_UINT(followers[i].crc, all_crc);
        UNIT_TRUE(followers[i].visits >= VISITS);
    }
    UNIT_TRUE(verify_runs > 1);
    UNIT_UINT(verified, verify_runs);
    UNIT_UINT(sound, verify_runs);
    UNIT_TRUE(access(first_index, F_OK) == 0);
    for (unsigned i = 0; i < 3; i++) {
        binlog_free(samples_97[i]);
    }
    mem_free(first_index);
    end();
    mem_free(dir);
}

/* ---- iterators and purges ---- */

/* One for each worker. It starts an iterator at the oldest file that it knows of, again and again.
 */
struct visitor {
    struct env *worker;
    struct env_msg start, again, ready;
    struct store_sub sub;
    unsigned read, refused, failed;
    bool over;
};

static struct visitor visitors[WORKERS];
static atomic_bool purges_over;

static void visitor_ready(struct env_msg *)
{
    if (++ready_count == WORKERS) {
        store_close(store, closed, nullptr);
    }
}

static void visitor_left(struct store_sub *sub)
{
    struct visitor *c = sub->owner;
    c->ready.run = visitor_ready;
    env_post(env, &c->ready);
}

/* Reads two files. The second one may have been purged by then. */
static int read_some(struct iterator *r, struct errmsg *em)
{
    struct iterator_event ev;
    unsigned entered = 0;
    int rv;
    while ((rv = iterator_next(r, &ev, em)) == 1 && (entered += ev.new_file) < 3) {
    }
    return rv < 0 ? rv : 0;
}

static void visit(struct env_msg *msg)
{
    struct visitor *c = CONTAINER_OF(msg, struct visitor, again);
    struct fileset_entry oldest;
    struct iterator *r = nullptr;
    struct errmsg em = {""};
    if (c->sub.fileset && fileset_at(c->sub.fileset, 0, &oldest, &em) == 0) {
        int rv = iterator_open_position(&c->sub, oldest.file->era, oldest.file->name, 4, &r, &em);
        rv = rv ? rv : read_some(r, &em);
        c->read += rv == 0;
        c->refused += rv == ITERATOR_PURGED || rv == ITERATOR_UNKNOWN_FILE;
        if (rv && rv != ITERATOR_PURGED && rv != ITERATOR_UNKNOWN_FILE) {
            fprintf(stderr, "%s\n", em.text);
            c->failed++;
        }
        iterator_close(r);
        fileset_entry_drop(&oldest);
    }
    if (!atomic_load(&purges_over)) {
        env_post(c->worker, &c->again);
    } else if (!c->over) {
        c->over = true;
        store_unsubscribe(&c->sub, visitor_left);
    }
}

static void ignore(struct store_sub *)
{
}

static void visitor_start(struct env_msg *msg)
{
    struct visitor *c = CONTAINER_OF(msg, struct visitor, start);
    c->sub.owner = c;
    store_subscribe(store, &c->sub, c->worker, ignore);
    c->again.run = visit;
    env_post(c->worker, &c->again);
}

static void purged_some(void *arg);

static void purge_more(struct env_msg *)
{
    struct binlog *b = samples_97[0];
    snprintf(b->name, sizeof b->name, "mysql-bin.%06u", ++written);
    store_file(store, ++at_index, 0, 1, b->name, nullptr);
    store_write(store, ++at_index, 4, b->bytes + 4, b->events[1].end - 4, b->events[1].end, nullptr,
                nullptr, nullptr);
    if (written > 2) {
        char name[32];
        snprintf(name, sizeof name, "mysql-bin.%06u", written - 1);
        store_purge(store, ++at_index, 1, name, (struct filelist_kept){});
    }
    if (written < PURGES) {
        store_drain(store, purged_some, nullptr);
    } else {
        atomic_store(&purges_over, true);
    }
}

static void purged_some(void *)
{
    env_post(env, &more);
}

/* An iterator may come to a file that is just being removed. It must be told that the file was
 * purged. If it thought that the file was lost, the node would report damage. */
static void a_purge_beside_iterators_is_no_damage(void)
{
    struct errmsg em;
    char *dir = binlog_dir("purges");
    unsigned read = 0;
    begin();
    written = ready_count = 0;
    at_index = 0;
    samples_97[0] = binlog_load("mysql-9.7-all-events", "mysql-bin.000001");
    UNIT_REQUIRE(store_open(env, dir, nullptr, &store, &em) == 0);
    for (unsigned i = 0; i < WORKERS; i++) {
        visitors[i].start.run = visitor_start;
        UNIT_REQUIRE(env_spawn(env, "serve", &visitors[i].worker) == 0);
        env_post(visitors[i].worker, &visitors[i].start);
    }
    more.run = purge_more;
    env_post(env, &more);
    run();
    atomic_store(&purges_over, true); /* if that took too long, the iterators have to end too */
    for (unsigned i = 0; i < WORKERS; i++) {
        env_join(visitors[i].worker);
        UNIT_UINT(visitors[i].failed, 0);
        read += visitors[i].read;
        printf("# read %u refused %u\n", visitors[i].read, visitors[i].refused);
    }
    UNIT_TRUE(read > 0);
    binlog_free(samples_97[0]);
    end();
    mem_free(dir);
}

UNIT_MAIN("store_uv", UNIT_TEST(iterators_run_beside_the_writer),
          UNIT_TEST(a_purge_beside_iterators_is_no_damage))
