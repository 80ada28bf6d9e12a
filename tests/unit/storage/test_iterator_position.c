/* test_iterator_position.c: which transactions a MariaDB replica gets after the cluster has changed
 * to another source.
 *
 * Each binlog file is written here as a list of GTIDs. The expected result is what a MariaDB
 * server would send a replica from a binlog with that content. A search (storage/search.h) follows
 * the same rule; for its tests a GTID may have a time, as in 0-1-5@1700. */
#include "storage/iterator.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "storage/search.h"
#include "storage/store.h"
#include "tests/unit/storage/binlogs.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- files from lists of GTIDs ---- */

struct file {
    unsigned era;
    const char *before; /* the cluster's GTID state before the file */
    const char *head;   /* GTID_LIST at the beginning of the file: the state of the source */
    const char *gtids;
};

constexpr int FILES_MAX = 6;
constexpr int EVENT_EXTRA = 19 + 4; /* header and checksum */

static void put_event(struct buf *out, uint8_t type, const struct buf *body)
{
    size_t at = out->len, n = body->len + EVENT_EXTRA;
    buf_u32(out, 1);
    buf_u8(out, type);
    buf_u32(out, 1);
    buf_u32(out, (uint32_t)n);
    buf_u32(out, (uint32_t)(at + n));
    buf_u16(out, 0);
    buf_bytes(out, body->data, body->len);
    buf_u32(out, 0);
    event_crc_set(out->data + at, n);
}

/* A transaction with a single statement. */
static void put_transaction(struct buf *out, const struct gtid *gtid, uint32_t time)
{
    constexpr int STANDALONE = 1;
    struct buf body;
    buf_init(&body, 100);
    buf_u64(&body, gtid->gno);
    buf_u32(&body, gtid->domain);
    buf_u8(&body, STANDALONE);
    buf_zero(&body, 6);
    put_event(out, EVENT_MARIADB_GTID, &body);
    le_put(out->data + out->len - body.len - EVENT_EXTRA, time, 4);
    le_put(out->data + out->len - body.len - EVENT_EXTRA + 5, gtid->server, 4);
    event_crc_set(out->data + out->len - body.len - EVENT_EXTRA, body.len + EVENT_EXTRA);
    buf_reset(&body);
    buf_zero(&body, 14); /* no database, no status variables */
    buf_str(&body, "DROP TABLE t");
    put_event(out, EVENT_QUERY, &body);
    buf_free(&body);
}

static struct gtid_set *state_of(const char *text)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MARIADB);
    UNIT_REQUIRE(gtid_set_parse(set, text, strlen(text), nullptr) == 0);
    return set;
}

static struct binlog *make(const struct file *f, unsigned number, const struct binlog *sample)
{
    char name[32], text[32];
    struct buf out, body;
    struct gtid gtid;
    int used;
    buf_init(&out, 1 << 20);
    buf_init(&body, 1 << 20);
    buf_bytes(&out, sample->bytes, sample->events[0].end); /* the format description */
    struct gtid_set *head = state_of(f->head);
    gtid_set_encode(head, &body);
    put_event(&out, EVENT_GTID_LIST, &body);
    for (const char *at = f->gtids; sscanf(at, "%31s%n", text, &used) == 1; at += used) {
        char *time = text + strcspn(text, "@");
        uint32_t seconds = *time ? (uint32_t)strtol(time + 1, nullptr, 10) : 1;
        *time = 0;
        UNIT_REQUIRE(gtid_parse(&gtid, FLAVOUR_MARIADB, text, nullptr) == 0);
        put_transaction(&out, &gtid, seconds);
    }
    /* The last transaction of each file was written by the server whose file it is. */
    le_put(out.data + EVENT_MAGIC_SIZE, 1, 4); /* the file is older than all of them */
    le_put(out.data + EVENT_MAGIC_SIZE + 5, gtid.server, 4);
    event_crc_set(out.data + EVENT_MAGIC_SIZE, sample->events[0].end - EVENT_MAGIC_SIZE);
    snprintf(name, sizeof name, "bin.%06u", number);
    struct binlog *b = binlog_made(name, out.data, out.len);
    gtid_set_free(b->state_before);
    b->state_before = state_of(f->before);
    gtid_set_free(head);
    buf_free(&out);
    buf_free(&body);
    return b;
}

/* ---- what iterators return ---- */

struct fix {
    struct env *loop, *worker;
    char *dir;
    struct store *store;
    struct store_sub sub;
    uint64_t index;
    struct binlog *files[FILES_MAX];
    unsigned n;
};

static void changed(struct store_sub *)
{
}

static void open_fix(struct fix *f, const struct file *files)
{
    struct store_options options = {.index_step = 1}; /* an index entry after each transaction */
    static unsigned number;
    char name[40];
    *f = (struct fix){.loop = test_env_new(unit_seed())};
    f->worker = test_env_worker(f->loop, "serve0");
    snprintf(name, sizeof name, "position-%u", number++);
    f->dir = binlog_dir(name);
    f->store = number % 2 ? binlog_store(f->loop, f->dir)
                          : binlog_store_with(f->loop, f->dir, &options);
    store_subscribe(f->store, &f->sub, f->worker, changed);
    struct binlog *sample = binlog_load("mariadb-10.11-all-events", "mysql-bin.000001");
    UNIT_REQUIRE(sample != nullptr);
    for (; f->n < FILES_MAX && files[f->n].era; f->n++) {
        f->files[f->n] = make(&files[f->n], f->n + 1, sample);
        binlog_put(f->store, f->files[f->n], files[f->n].era, 1 << 20, &f->index);
    }
    binlog_free(sample);
    test_env_run(f->loop);
}

static void close_fix(struct fix *f)
{
    store_unsubscribe(&f->sub, changed);
    test_env_run(f->loop);
    binlog_store_close(f->loop, f->store);
    for (unsigned i = 0; i < f->n; i++) {
        binlog_free(f->files[i]);
    }
    mem_free(f->dir);
    test_env_free(f->loop);
}

static int show(struct iterator *r, struct buf *out)
{
    struct iterator_event ev;
    struct errmsg em = {""};
    struct gtid last = {.flavour = FLAVOUR_NONE};
    int rv;
    while ((rv = iterator_next(r, &ev, &em)) == 1) {
        const uint8_t *fde;
        size_t n;
        struct event_gtid g;
        char text[GTID_TEXT_SIZE];
        if (event_is_gtid(ev.type) &&
            event_gtid_read(iterator_format(r, &fde, &n), ev.bytes, ev.n, &g, nullptr) == 0) {
            last = g.gtid;
        } else if (ev.type == EVENT_QUERY) { /* its GTID event must have come too */
            gtid_text(&last, text, sizeof text);
            buf_printf(out, "%s%s", out->len ? " " : "", text);
            last.flavour = FLAVOUR_NONE;
        }
    }
    return rv;
}

/* Reads from `start` on and compares the GTIDs with `want`. `start` is a replica's position,
 * with '!' before it for strict mode. "end of N" means: by file and position, from the end of
 * file N on. */
static void gives(const struct file *files, const char *start, const char *want)
{
    struct fix f;
    struct buf out;
    struct errmsg em = {""};
    struct iterator *r = nullptr, *next = nullptr;
    unsigned number;
    open_fix(&f, files);
    buf_init(&out, 1 << 16);
    if (sscanf(start, "end of %u", &number) == 1) {
        const struct binlog *b = f.files[number - 1];
        UNIT_INT(iterator_open_position(&f.sub, 0, b->name, b->n, &r, &em), 0);
        int rv;
        while ((rv = show(r, &out)) == ITERATOR_ERA_END &&
               UNIT_INT(iterator_open_next_era(r, &next, &em), 0) && next) {
            iterator_close(r);
            r = next;
            if (iterator_find_new(r, &em) != 1) {
                rv = 0;
                break;
            }
        }
        UNIT_INT(rv, 0);
    } else {
        bool strict = start[0] == '!';
        struct gtid_set *have = state_of(start + strict);
        int rv = iterator_open_gtid(&f.sub, have, &r, &em);
        if (!rv && strict) {
            iterator_be_strict(r, true);
        }
        rv = rv ? rv : show(r, &out);
        if (rv) {
            buf_printf(&out, "%s%s", out.len ? " " : "",
                       rv == ITERATOR_DIVERGED           ? "diverged"
                       : rv == ITERATOR_HOLE             ? "hole"
                       : rv == ITERATOR_PURGED           ? "purged"
                       : rv == ITERATOR_UNDECIDABLE && r ? "undecidable"
                                                         : em.text);
        }
        gtid_set_free(have);
    }
    if (!UNIT_STR(buf_cstr(&out), want)) {
        fprintf(stderr, "  from %s\n", start);
    }
    iterator_close(r);
    buf_free(&out);
    close_fix(&f);
}

/* ---- the cases ---- */

static const struct file loaded[] = {{1, "", "", "0-1-1 0-1-2 0-1-3 0-1-4"},
                                     {2, "0-1-4", "", "0-2-1 0-2-2 0-2-9 0-1-3 0-1-4 0-2-10"},
                                     {2, "0-1-4,0-2-10", "0-1-4,0-2-10", "0-2-11"},
                                     {.era = 0}};

/* The new source was built by loading a dump while its own binlog was on. The transactions of
 * the load are not sent. */
static void the_load_of_a_dump_is_past(void)
{
    gives(loaded, "", "0-1-1 0-1-2 0-1-3 0-1-4 0-2-10 0-2-11");
    gives(loaded, "0-1-2", "0-1-3 0-1-4 0-2-10 0-2-11");
    gives(loaded, "0-1-4", "0-2-10 0-2-11");
    gives(loaded, "!0-1-4", "0-2-10 0-2-11");
    gives(loaded, "0-2-10", "0-2-11");
    gives(loaded, "0-2-11", "");
    gives(loaded, "end of 1", "0-2-10 0-2-11");
}

/* The cluster did not need the first files of the new source. So the load of the dump is only in
 * the GTID_LIST of the next file, with high numbers. */
static void a_load_in_older_files_is_past(void)
{
    static const struct file files[] = {{1, "", "", "0-1-1 0-1-2 0-1-3 0-1-4"},
                                        {2, "0-1-4", "0-2-99", "0-1-3 0-2-100 0-1-4 0-2-101"},
                                        {.era = 0}};
    gives(files, "0-1-4", "0-2-101");
    gives(files, "0-1-3", "0-1-4 0-2-101");
    gives(files, "end of 1", "0-2-101");
}

/* Server 2 wrote 0-2-3 as a replica, in a file that the cluster has not copied. */
static void a_gtid_in_no_file_does_not_hide_the_old_era(void)
{
    static const struct file files[] = {
        {1, "", "", "0-1-1 0-1-2 0-1-3 0-1-4"}, {2, "0-1-4", "0-2-3,0-1-4", "0-2-5"}, {.era = 0}};
    gives(files, "0-2-3", "undecidable");
    gives(files, "0-1-3", "0-1-4 0-2-5");
    gives(files, "0-2-5", "");
}

/* The new source's files are still being copied, and so far have nothing new. No replica is
 * reported as diverged yet. */
static void a_copy_under_way_proves_nothing(void)
{
    static const struct file begun[] = {
        {1, "", "", "0-1-1 0-1-2"}, {2, "0-1-2", "", "0-2-1 0-2-2 0-2-9"}, {.era = 0}};
    static const struct file whole[] = {
        {1, "", "", "0-1-1 0-1-2"}, {2, "0-1-2", "", "0-2-1 0-2-9 0-1-1 0-1-2 0-2-10"}, {.era = 0}};
    gives(begun, "0-1-2", "");
    gives(begun, "0-1-1", "0-1-2");
    /* The replica has 0-1-3 from the old source, but the cluster does not. The new source may
     * still bring it. */
    gives(begun, "0-1-3", "");
    gives(begun, "end of 1", "");
    gives(whole, "0-1-3", "diverged"); /* the new source did not bring it */
}

static void each_domain_has_its_own_order(void)
{
    static const struct file files[] = {
        {1, "", "", "0-1-1 7-1-1 0-1-2"},
        {2, "0-1-2,7-1-1", "", "7-2-1 0-1-1 9-2-1 0-1-2 7-2-2 7-1-1 0-2-3 7-2-3 9-2-2"},
        {.era = 0}};
    /* The replica has nothing of domain 9, so it gets all of it. */
    gives(files, "0-1-2,7-1-1", "9-2-1 0-2-3 7-2-3 9-2-2");
    gives(files, "0-1-1,7-1-1", "0-1-2 9-2-1 0-2-3 7-2-3 9-2-2");
    /* By position there is one place for all domains, and 9-2-1 is before it. */
    gives(files, "end of 1", "0-2-3 7-2-3 9-2-2");
    static const struct file known[] = {{1, "", "", "0-1-1 77-1-1"},
                                        /* 77-1-3 had not reached the cluster */
                                        {2, "0-1-1,77-1-1", "", "77-1-1 77-2-2 77-1-3 0-1-1 0-2-2"},
                                        {.era = 0}};
    gives(known, "0-1-1,77-1-1", "77-2-2 77-1-3 0-2-2");
    gives(known, "end of 1", "77-1-3 0-2-2");
}

/* The source changes twice, the second time back to the first server. That server had written a
 * transaction of its own while it was a replica. */
static void back_to_the_first_server(void)
{
    static const struct file files[] = {{1, "", "", "0-1-1 0-1-2"},
                                        {2, "0-1-2", "", "0-2-1 0-1-1 0-1-2 0-2-3 0-2-4"},
                                        {3, "0-1-2,0-2-4", "0-1-2", "0-2-3 0-1-8 0-2-4 0-1-9"},
                                        {.era = 0}};
    gives(files, "0-1-1", "0-1-2 0-2-3 0-2-4 0-1-9");
    gives(files, "0-1-2", "0-2-3 0-2-4 0-1-9");
    gives(files, "0-2-4", "0-1-9");
    gives(files, "0-1-9", "");
    gives(files, "end of 1", "0-2-3 0-2-4 0-1-9");
    gives(files, "end of 2", "0-1-9");
}

/* The new source does not log what it replicates (log_slave_updates=0). Only the numbers show
 * what is new. */
static void a_source_that_logs_only_its_own(void)
{
    static const struct file files[] = {{1, "", "", "0-1-1 0-1-2 0-1-3 0-1-4"},
                                        {2, "0-0-4,0-1-4", "0-2-1", "0-2-2 0-2-5 0-2-6"},
                                        {2, "0-1-4,0-2-6", "0-2-6", "0-2-7"},
                                        {.era = 0}};
    gives(files, "0-1-4", "0-2-5 0-2-6 0-2-7");
    gives(files, "!0-1-4", "0-2-5 0-2-6 0-2-7");
    gives(files, "0-1-3", "0-1-4 0-2-5 0-2-6 0-2-7");
    gives(files, "0-2-5", "0-2-6 0-2-7");
    gives(files, "end of 1", "0-2-5 0-2-6 0-2-7");
}

/* The source was restored at 0-1-11, before the cluster began. */
static void a_strict_replica_is_not_served_across_a_gap_at_the_start(void)
{
    static const struct file files[] = {{1, "", "", "0-1-12 0-1-13"}, {.era = 0}};
    gives(files, "0-1-9", "0-1-12 0-1-13");
    gives(files, "!0-1-9", "hole");
    gives(files, "!0-1-12", "0-1-13");
    /* The new source was built from a dump at 0-1-2, and has logged what the old one wrote next. */
    static const struct file eras[] = {
        {1, "", "", "0-1-1 0-1-2"}, {2, "0-1-2", "", "0-1-3 0-2-4"}, {.era = 0}};
    gives(eras, "!0-1-1", "0-1-2 0-1-3 0-2-4");
    gives(eras, "!0-1-2", "0-1-3 0-2-4");
}

static void a_deleted_domain_is_ignored_unless_the_replica_may_need_it(void)
{
    static const struct file files[] = {{1, "", "", "7-1-1 0-1-1 7-1-2"},
                                        {1, "0-1-1,7-1-2", "0-1-1,7-1-2", "0-1-2"},
                                        {1, "0-1-2,7-0-2,7-1-2", "0-1-2", "0-1-3 0-1-4"},
                                        {.era = 0}};
    gives(files, "0-1-3", "0-1-4");
    gives(files, "0-1-1", "7-1-1 7-1-2 0-1-2 0-1-3 0-1-4");
    gives(files, "0-1-2,7-1-1", "7-1-2 0-1-3 0-1-4");
    gives(files, "0-1-2",
          "The replica's position lacks a GTID domain that is not in the source's binlog. If the "
          "replica has the transactions up to 7-1-2, add that GTID to its gtid_slave_pos");
    gives(files + 1, "0-1-2", "0-1-3 0-1-4");
    gives(files + 1, "0-1-2,7-1-1", "0-1-3 0-1-4");
    gives(files + 1, "0-1-1", "purged");
}

static void a_replica_may_lack_a_deleted_domain_and_a_new_one(void)
{
    static const struct file files[] = {
        {1, "0-1-1,7-1-2", "0-1-1,7-1-2", "0-1-2"},
        {1, "0-1-2,7-0-2,7-1-2", "0-1-2", "9-1-1 0-1-3"},
        {1, "0-1-3,7-0-2,7-1-2,9-1-1", "0-1-3,9-1-1", "0-1-4 0-1-5"},
        {.era = 0}};
    gives(files, "0-1-4", "9-1-1 0-1-5");
}

/* The older era was purged. */
static void only_the_new_era_is_left(void)
{
    gives(loaded + 1, "0-1-4", "0-2-10 0-2-11");
    gives(loaded + 1, "0-1-1", "purged");
    gives(loaded + 2, "0-2-10", "0-2-11");
    gives(loaded + 2, "0-1-4", "purged");
}

/* ---- searches ---- */

/* Appends the GTIDs that a search gets from this place on. */
static void show_once(struct fix *f, const struct search_place *place, struct buf *out)
{
    struct iterator *r = nullptr, *next = nullptr;
    int rv = iterator_open_once(&f->sub, place->era, place->file, place->offset, &r, nullptr);
    while (!rv && (rv = show(r, out)) == ITERATOR_ERA_END) {
        rv = iterator_open_next_once(r, &next, nullptr);
        iterator_close(r);
        r = next;
    }
    UNIT_INT(rv, 0);
    iterator_close(r);
}

/* `want` is what an iterator from the beginning gets. One that begins before any other transaction
 * has to get exactly those of them that are not before it. */
static void expect_from_every_place(const struct file *files, const char *want)
{
    struct fix f;
    const char *rest = want;
    open_fix(&f, files);
    for (unsigned i = 0; i < f.n; i++) {
        for (size_t k = 0; k < f.files[i]->n_events; k++) {
            const struct binlog_event *ev = &f.files[i]->events[k];
            struct search_place place = {.era = files[i].era, .offset = ev->start};
            char gtid[GTID_TEXT_SIZE];
            LOCAL_BUF(out, 1 << 16);
            if (k && !event_is_gtid(ev->type)) {
                continue;
            }
            snprintf(place.file, sizeof place.file, "%s", f.files[i]->name);
            show_once(&f, &place, &out);
            UNIT_STR(buf_cstr(&out), rest);
            gtid_text(&ev->gtid, gtid, sizeof gtid);
            if (k && strcspn(rest, " ") == strlen(gtid) && !strncmp(rest, gtid, strlen(gtid))) {
                rest += strlen(gtid) + (rest[strlen(gtid)] == ' ');
            }
        }
    }
    UNIT_STR(rest, "");
    close_fix(&f);
}

/* The file and its first events are two log entries, and a search may arrive between them. */
static void a_search_enters_an_era_whose_file_is_still_empty(void)
{
    static const struct file files[] = {{1, "", "", "0-1-1 0-1-2"}, {.era = 0}};
    struct fix f;
    struct iterator *r;
    LOCAL_BUF(out, 1 << 16);
    open_fix(&f, files);
    struct binlog *b = make(&(struct file){2, "0-1-2", "0-1-2", "0-2-3 0-2-4"}, 2, f.files[0]);
    f.files[f.n++] = b;
    store_file(f.store, ++f.index, 0, 2, b->name, b->state_before);
    test_env_run(f.loop);
    UNIT_REQUIRE(iterator_open_once(&f.sub, 2, b->name, STORE_MAGIC, &r, nullptr) == 0);
    UNIT_INT(show(r, &out), 0);

    struct store_txns txns = binlog_txns(b, STORE_MAGIC, b->n);
    store_write(f.store, ++f.index, STORE_MAGIC, b->bytes + STORE_MAGIC, b->n - STORE_MAGIC, b->n,
                &txns, nullptr, nullptr);
    test_env_run(f.loop);
    UNIT_INT(show(r, &out), 0);
    UNIT_STR(buf_cstr(&out), "0-2-3 0-2-4");
    iterator_close(r);
    close_fix(&f);
}

static void a_search_gets_each_transaction_once_wherever_it_begins(void)
{
    static const struct file domains[] = {
        {1, "", "", "0-1-1 7-1-1 0-1-2"},
        {2, "0-1-2,7-1-1", "", "0-1-1 0-1-2"}, /* an era that has nothing new */
        {3, "0-1-2,7-1-1", "", "7-2-1 0-1-1 0-1-2 0-1-3 7-2-2 7-1-1 0-2-4 7-2-3"},
        {.era = 0}};
    static const struct file unlogged[] = {{1, "", "", "0-1-3 0-1-4"},
                                           {2, "0-0-4,0-1-4", "0-2-1", "0-2-2 0-2-5 0-2-6"},
                                           {2, "0-1-4,0-2-6", "0-2-6", "0-2-7"},
                                           {.era = 0}};
    for (int with_index = 0; with_index < 2; with_index++) { /* open_fix takes turns */
        expect_from_every_place(loaded, "0-1-1 0-1-2 0-1-3 0-1-4 0-2-10 0-2-11");
        expect_from_every_place(domains, "0-1-1 7-1-1 0-1-2 0-1-3 0-2-4 7-2-3");
        expect_from_every_place(unlogged, "0-1-3 0-1-4 0-2-5 0-2-6 0-2-7");
    }
}

/* Appends the GTIDs 0-1-first to 0-1-last. Each has its number as its time, but every
 * `odd`-th has a time that is too old. */
static const char *timed(struct buf *text, unsigned first, unsigned last, unsigned odd)
{
    for (unsigned n = first; n <= last; n++) {
        buf_printf(text, "0-1-%u@%u ", n, n % odd ? n : 1);
    }
    return buf_cstr(text);
}

static void a_time_is_found_although_eras_overlap_and_times_are_odd(void)
{
    LOCAL_BUF(a, 1 << 16);
    LOCAL_BUF(b, 1 << 16);
    LOCAL_BUF(c, 1 << 16);
    LOCAL_BUF(d, 1 << 16);
    /* One transaction is from the future. */
    timed(&d, 201, 280, 3);
    buf_str(&d, "0-1-281@99999 ");
    const struct file files[] = {{1, "", "", timed(&a, 2, 100, 3)},
                                 {1, "0-1-100", "0-1-100", timed(&b, 101, 200, 3)},
                                 {2, "0-1-200", "0-1-1", timed(&c, 2, 200, 3)},
                                 {2, "0-1-200", "0-1-200", timed(&d, 282, 400, 3)},
                                 {.era = 0}};
    for (int with_index = 0; with_index < 2; with_index++) {
        struct fix f;
        struct search_place place;
        open_fix(&f, files);
        for (unsigned since = 2; since <= 400; since += 7) {
            LOCAL_BUF(out, 1 << 16);
            unsigned first = 0, want = since + (since % 3 == 0);
            UNIT_INT(search_time(&f.sub, since, &place, nullptr), 0);
            show_once(&f, &place, &out);
            UNIT_INT(sscanf(buf_cstr(&out), "0-1-%u", &first), 1);
            UNIT_TRUE(first == want || (first == 281 && since > 281));
            UNIT_TRUE(place.is_first == (since == 2));
        }
        UNIT_INT(search_time(&f.sub, 100000, &place, nullptr), 0);
        UNIT_UINT(search_bytes_after(&f.sub, &place), 0);
        close_fix(&f);
    }
}

static void gtids_are_found_where_they_are_first(void)
{
    struct fix f;
    struct search_place place;
    LOCAL_GTIDS(old) = state_of("0-2-11,0-1-3");
    LOCAL_GTIDS(new) = state_of("0-2-11");
    open_fix(&f, loaded);
    UNIT_TRUE(!search_gtids(&f.sub, old, &place, nullptr) && !strcmp(place.file, "bin.000001"));
    UNIT_TRUE(!search_gtids(&f.sub, new, &place, nullptr) && !strcmp(place.file, "bin.000003"));
    close_fix(&f);
    open_fix(&f, loaded + 1);
    UNIT_INT(search_gtids(&f.sub, old, &place, nullptr), ITERATOR_PURGED);
    close_fix(&f);
}

UNIT_MAIN("iterator_position", UNIT_TEST(a_search_enters_an_era_whose_file_is_still_empty),
          UNIT_TEST(a_search_gets_each_transaction_once_wherever_it_begins),
          UNIT_TEST(a_time_is_found_although_eras_overlap_and_times_are_odd),
          UNIT_TEST(gtids_are_found_where_they_are_first), UNIT_TEST(the_load_of_a_dump_is_past),
          UNIT_TEST(a_load_in_older_files_is_past), UNIT_TEST(a_copy_under_way_proves_nothing),
          UNIT_TEST(each_domain_has_its_own_order), UNIT_TEST(back_to_the_first_server),
          UNIT_TEST(a_source_that_logs_only_its_own), UNIT_TEST(only_the_new_era_is_left),
          UNIT_TEST(a_strict_replica_is_not_served_across_a_gap_at_the_start),
          UNIT_TEST(a_deleted_domain_is_ignored_unless_the_replica_may_need_it),
          UNIT_TEST(a_replica_may_lack_a_deleted_domain_and_a_new_one),
          UNIT_TEST(a_gtid_in_no_file_does_not_hide_the_old_era))
