/* test_state: the replicated state.
 *
 * - Entries are read as they were written.
 * - The same entries give the same state on every node.
 * - The manifest has the whole state.
 * - An entry or a manifest that was cut or changed on its way is refused. */
#include "tests/unit/unit.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "raft/core/message.h"
#include "raft/state/pins.h"
#include "raft/state/schedule.h"
#include "raft/state/servers.h"
#include "tests/sim/rng.h"

#include <stdio.h>
#include <string.h>

static struct gtid my_gtid(uint8_t uuid, uint64_t gno)
{
    struct gtid g = {.flavour = FLAVOUR_MYSQL, .gno = gno};
    memset(g.uuid, uuid, sizeof g.uuid);
    return g;
}

static void put_file(struct buf *b, uint64_t era, const char *name)
{
    struct entry_file f = {
        .era = era,
        .origin = {.flavour = FLAVOUR_MYSQL, .server_id = 7, .uuid = "u", .version = "9.7.4"}};
    snprintf(f.name, sizeof f.name, "%s", name);
    buf_init(b, ENTRY_MAX);
    entry_put_file(b, &f);
}

static void put_events(struct buf *b, const char *name, uint64_t offset, size_t n,
                       uint64_t boundary, uint64_t gno)
{
    struct entry_events e = {.era = 1, .offset = offset, .boundary = boundary, .ack = boundary};
    struct store_txn last = {.end = offset}, txn = {.end = boundary, .gtid = my_gtid(1, gno)};
    struct buf txns;
    uint8_t *bytes = mem_new(n);
    snprintf(e.name, sizeof e.name, "%s", name);
    buf_init(&txns, ENTRY_MAX);
    if (boundary > offset) {
        entry_txn_put(&txns, &last, &txn);
    }
    buf_init(b, ENTRY_MAX);
    entry_put_events(b, &e, &txns, bytes, n);
    buf_free(&txns);
    mem_free(bytes);
}

static int apply(struct state *s, struct buf *b, struct state_effect *effect)
{
    UNIT_INT(b->err, 0);
    UNIT_UINT(b->len % 8, 0);
    entry_own(b, 1, 2, 3);
    int rv = state_apply(s, s->index + 1, b->data, b->len, effect);
    buf_free(b);
    return rv;
}

static void txns_read_back(void)
{
    struct rng rng;
    rng_init(&rng, unit_seed(), 1);
    struct store_txn in[200], last = {.end = 100}, at = {.end = 100};
    struct buf b;
    uint64_t end = 100;
    buf_init(&b, ENTRY_MAX);
    memset(in, 0, sizeof in);
    for (size_t i = 0; i < 200; i++) {
        end += rng_between(&rng, 1, 100000);
        in[i].end = end;
        switch (rng_below(&rng, 4)) {
        case 0: break;
        case 1:
            in[i].gtid = my_gtid((uint8_t)rng_next(&rng), rng_between(&rng, 1, 1u << 30));
            snprintf(in[i].gtid.tag, sizeof in[i].gtid.tag, "%s",
                     rng_chance(&rng, 50) ? "tag" : "");
            break;
        case 2:
            in[i].gtid = (struct gtid){
                .flavour = FLAVOUR_MARIADB, .domain = 1, .server = 2, .gno = rng_next(&rng)};
            break;
        default:
            in[i].gtid = i ? in[i - 1].gtid : my_gtid(1, 1);
            in[i].gtid.gno += in[i].gtid.flavour != FLAVOUR_NONE;
        }
        entry_txn_put(&b, &last, &in[i]);
    }
    UNIT_INT(b.err, 0);
    struct cur c = cur_of(b.data, b.len);
    for (size_t i = 0; i < 200; i++) {
        UNIT_REQUIRE(entry_txn_next(&c, &at));
        UNIT_UINT(at.end, in[i].end);
        UNIT_TRUE(gtid_equal(&at.gtid, &in[i].gtid));
    }
    UNIT_TRUE(!entry_txn_next(&c, &at));
    UNIT_TRUE(cur_done(&c));
    buf_free(&b);
}

static void files_grow_and_are_cut(void)
{
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    put_file(&b, 1, "mysql-bin.000001");
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_TRUE(e.new_file && !e.cut);
    UNIT_UINT(state_file(s)->size, 4);
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_UINT(e.events.n, 100);
    UNIT_UINT(e.events.ack, 104);
    put_events(&b, "mysql-bin.000001", 104, 50, 104, 0); /* a part of a transaction */
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_UINT(state_file(s)->size, 154);
    UNIT_UINT(s->boundary, 104);
    buf_init(&b, ENTRY_MAX);
    entry_noop(&b);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_TRUE(e.cut && e.cut_to == 104);
    UNIT_UINT(state_file(s)->size, 104);
    put_events(&b, "mysql-bin.000001", 104, 60, 164, 2);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_TRUE(!e.cut && e.status == 0);
    put_events(&b, "mysql-bin.000001", 164, 10, 164, 0);
    UNIT_INT(apply(s, &b, &e), 0);
    /* the source has crashed: its unfinished transaction is cut */
    put_file(&b, 1, "mysql-bin.000002");
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_TRUE(e.cut && e.cut_to == 164 && e.new_file);
    struct filelist_file first;
    filelist_get(s->files, 0, &first);
    UNIT_UINT(first.size, 164);
    struct gtid g = my_gtid(1, 2);
    UNIT_TRUE(gtid_set_contains(s->executed, &g));
    UNIT_TRUE(gtid_set_contains(state_file(s)->before, &g));
    UNIT_UINT(gtid_set_count(s->executed), 2);
    state_free(s);
}

/* The proof consists of checksums of the newest file. It must not depend on how the same bytes are
 * divided into entries. */
static void proof_does_not_depend_on_the_cuts(void)
{
    constexpr int N = 3000;
    constexpr int TXNS = 12;
    struct rng rng;
    uint8_t bytes[N];
    uint64_t ends[TXNS];
    rng_init(&rng, unit_seed(), 3);
    rng_bytes(&rng, bytes, N);
    le_put(bytes + 9, 120, 4); /* the first event is a format description of 120 bytes */
    for (unsigned i = 0; i < TXNS; i++) {
        ends[i] = 4 + 200 + i * 230;
    }
    for (unsigned run = 0; run < 300; run++) {
        struct state *s = state_new();
        struct state_effect effect;
        struct buf b, txns;
        put_file(&b, 1, "b.000001");
        UNIT_INT(apply(s, &b, &effect), 0);
        size_t at = 0, next = 0;
        while (at < N) {
            size_t n = (size_t)rng_between(&rng, run ? 1 : N, run % 2 ? 60 : N);
            n = n > N - at ? N - at : n;
            n = at == 0 && n < 120 ? 120 : n; /* a format description is never divided */
            struct entry_events e = {
                .era = 1, .name = "b.000001", .offset = 4 + at, .boundary = s->boundary};
            struct store_txn last = {.end = 4 + at};
            buf_init(&txns, 10000);
            buf_init(&b, ENTRY_MAX);
            for (; next < TXNS && ends[next] <= 4 + at + n; next++) {
                struct store_txn txn = {.end = ends[next]};
                entry_txn_put(&txns, &last, &txn);
                e.boundary = ends[next];
            }
            entry_put_events(&b, &e, &txns, bytes + at, n);
            buf_free(&txns);
            UNIT_INT(apply(s, &b, &effect), 0);
            UNIT_INT(effect.status, 0);
            at += n;
        }
        UNIT_UINT(s->proof.head_len, 120);
        UNIT_UINT(s->proof.head_crc, crc32c_of(0, bytes, 120));
        UNIT_UINT(s->proof.last_end, ends[TXNS - 1]);
        UNIT_UINT(s->proof.last_start, ends[TXNS - 2]);
        UNIT_UINT(s->proof.last_crc, crc32c_of(0, bytes + s->proof.last_start - 4,
                                               s->proof.last_end - s->proof.last_start));
        UNIT_UINT(s->proof.open_crc,
                  crc32c_of(0, bytes + ends[TXNS - 1] - 4, 4 + N - ends[TXNS - 1]));
        UNIT_UINT(s->proof.boundary_crc,
                  crc32c_of(crc32c_of(0, EVENT_MAGIC, 4), bytes, ends[TXNS - 1] - 4));
        UNIT_UINT(s->proof.all_crc, crc32c_of(crc32c_of(0, EVENT_MAGIC, 4), bytes, N));
        state_free(s);
    }
}

/* Events that do not continue the files have no effect, on any node. */
static void contradictions_are_left_out(void)
{
    static const struct {
        const char *name;
        uint64_t offset, n, boundary;
    } wrong[] = {
        {"mysql-bin.000002", 104, 10, 114}, {"mysql-bin.000001", 103, 10, 113},
        {"mysql-bin.000001", 105, 10, 115}, {"mysql-bin.000001", 4, 100, 104},
        {"mysql-bin.000001", 104, 10, 103},
    };
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_INT(e.status, E_CONTRADICTION);
    put_file(&b, 1, "mysql-bin.000001");
    UNIT_INT(apply(s, &b, &e), 0);
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        put_events(&b, wrong[i].name, wrong[i].offset, wrong[i].n, wrong[i].boundary, 9);
        UNIT_INT(apply(s, &b, &e), 0);
        UNIT_INT(e.status, E_CONTRADICTION);
        UNIT_UINT(e.events.n, 0);
        UNIT_UINT(state_file(s)->size, 104);
        UNIT_UINT(gtid_set_count(s->executed), 1);
    }
    state_free(s);
}

/* A new file of the same era must begin with exactly the GTIDs that are held, and must have a valid
 * name that is new. Otherwise the entry has no effect. Data from a source must never stop a
 * node. */
static void files_must_continue_the_history(void)
{
    static const char *const bad_names[] = {"x/y.000001",       "..000001",           "binlog", "",
                                            "mysql-bin.000001", "../mysql-bin.000002"};
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    put_file(&b, 1, "mysql-bin.000001");
    UNIT_INT(apply(s, &b, &e), 0);
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    for (size_t i = 0; i < sizeof bad_names / sizeof bad_names[0]; i++) {
        put_file(&b, 1, bad_names[i]);
        UNIT_INT(apply(s, &b, &e), 0);
        UNIT_INT(e.status, E_CONTRADICTION);
        UNIT_UINT(filelist_count(s->files), 1);
    }
    /* the head has more GTIDs than are held, then the same ones */
    static const uint64_t ends[] = {2, 1};
    for (size_t i = 0; i < 2; i++) {
        struct entry_file f = {.era = 1,
                               .name = "mysql-bin.000002",
                               .origin.flavour = FLAVOUR_MYSQL,
                               .before = gtid_set_new(FLAVOUR_MYSQL)};
        for (uint64_t gno = 1; gno <= ends[i]; gno++) {
            struct gtid g = my_gtid(1, gno);
            UNIT_INT(gtid_set_add(f.before, &g), 0);
        }
        buf_init(&b, ENTRY_MAX);
        entry_put_file(&b, &f);
        gtid_set_free(f.before);
        UNIT_INT(apply(s, &b, &e), 0);
        UNIT_INT(e.status, ends[i] == 1 ? 0 : E_CONTRADICTION);
    }
    UNIT_UINT(filelist_count(s->files), 2);
    /* a GTID of the other flavour */
    struct entry_events events = {
        .era = 1, .name = "mysql-bin.000002", .offset = 4, .boundary = 54};
    struct store_txn last = {.end = 4},
                     txn = {.end = 54, .gtid = {.flavour = FLAVOUR_MARIADB, .server = 1, .gno = 1}};
    struct buf txns;
    uint8_t bytes[50] = {};
    buf_init(&txns, 1000);
    buf_init(&b, ENTRY_MAX);
    entry_txn_put(&txns, &last, &txn);
    entry_put_events(&b, &events, &txns, bytes, sizeof bytes);
    buf_free(&txns);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_INT(e.status, E_CONTRADICTION);
    UNIT_UINT(state_file(s)->size, 4);
    state_free(s);
}

/* ---- another source ---- */

static struct gtid_set *set_of(enum flavour flavour, const char *text)
{
    struct gtid_set *set = gtid_set_new(flavour);
    UNIT_INT(gtid_set_parse(set, text, strlen(text), nullptr), 0);
    return set;
}

static bool is_set(const struct gtid_set *set, const char *text)
{
    struct buf b;
    buf_init(&b, 10000);
    gtid_set_print(set, &b);
    return UNIT_STR(buf_cstr(&b), text) && (buf_free(&b), true);
}

/* Begins a file of this era, whose head has the GTID state `before` (NULL: unknown). Returns 0, or
 * why the entry has no effect. */
static int begin_file(struct state *s, uint64_t era, const char *name, enum flavour flavour,
                      const char *before)
{
    struct entry_file f = {.era = era,
                           .origin = {.flavour = flavour, .server_id = (uint32_t)era},
                           .before = before ? set_of(flavour, before) : nullptr};
    struct state_effect e;
    struct buf b;
    snprintf(f.name, sizeof f.name, "%s", name);
    buf_init(&b, ENTRY_MAX);
    entry_put_file(&b, &f);
    gtid_set_free(f.before);
    UNIT_INT(apply(s, &b, &e), 0);
    return e.status;
}

/* Adds one transaction of 10 bytes to the newest file. `gtid` is NULL if it has none. */
static int commit(struct state *s, enum flavour flavour, const char *gtid)
{
    uint64_t at = s->file.size;
    struct entry_events e = {.era = s->file.era, .offset = at, .boundary = at + 10};
    struct store_txn last = {.end = at}, txn = {.end = at + 10};
    struct state_effect effect;
    struct buf b, txns;
    uint8_t bytes[10] = {};
    if (gtid) {
        UNIT_INT(gtid_parse(&txn.gtid, flavour, gtid, nullptr), 0);
    }
    snprintf(e.name, sizeof e.name, "%s", s->file.name);
    buf_init(&txns, 1000);
    buf_init(&b, ENTRY_MAX);
    entry_txn_put(&txns, &last, &txn);
    entry_put_events(&b, &e, &txns, bytes, sizeof bytes);
    buf_free(&txns);
    UNIT_INT(apply(s, &b, &effect), 0);
    return effect.status;
}

static void survives_the_manifest(struct state **s)
{
    struct state *again = nullptr;
    struct buf m, m2;
    buf_init(&m, 1 << 20);
    buf_init(&m2, 1 << 20);
    state_encode(*s, &m);
    struct cur c = cur_of(m.data, m.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    state_encode(again, &m2);
    UNIT_UINT(m2.len, m.len);
    UNIT_MEM(m2.data, m.data, m.len);
    buf_free(&m);
    buf_free(&m2);
    state_free(*s);
    *s = again;
}

#define A "11111111-1111-1111-1111-111111111111"
#define B "22222222-2222-2222-2222-222222222222"

/* The log of a new source has the same transactions in other places, and then its own. The state
 * must keep everything that is held, and refuse a source that leaves a gap. */
static void a_new_era_continues_what_is_held(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "old.000001", FLAVOUR_MYSQL, A ":1-10"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":11"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":12"), 0);
    UNIT_INT(begin_file(s, 1, "old.000002", FLAVOUR_MYSQL, A ":1-12"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":13"), 0);
    /* the source will not send :14 again, so it would be missing forever */
    UNIT_INT(begin_file(s, 2, "new.000007", FLAVOUR_MYSQL, A ":1-14"), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 2, "new.000007", FLAVOUR_MYSQL, A ":1-11," B ":1"), E_CONTRADICTION);
    /* the head does not say which transactions come before it */
    UNIT_INT(begin_file(s, 2, "new.000007", FLAVOUR_MYSQL, nullptr), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 2, "new.000007", FLAVOUR_MARIADB, "0-1-1"), E_CONTRADICTION);
    UNIT_UINT(s->n_eras, 1);
    UNIT_INT(begin_file(s, 2, "new.000007", FLAVOUR_MYSQL, A ":1-11"), 0);
    UNIT_TRUE(is_set(s->file.before, A ":1-13") && is_set(state_head(s), A ":1-11"));
    /* the new source has logged them in another order */
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":13"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, B ":1"), 0);
    UNIT_TRUE(is_set(s->executed, A ":1-13," B ":1") &&
              is_set(state_logged(s), A ":1-11:13," B ":1"));
    survives_the_manifest(&s);
    UNIT_INT(begin_file(s, 2, "new.000008", FLAVOUR_MYSQL, A ":1-14," B ":1"), E_CONTRADICTION);
    /* :11 is missing, but the last head had it */
    UNIT_INT(begin_file(s, 2, "new.000008", FLAVOUR_MYSQL, A ":1-10:13," B ":1"), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 2, "new.000008", FLAVOUR_MYSQL, A ":1-11:13," B ":1"), 0);
    UNIT_TRUE(is_set(s->file.before, A ":1-13," B ":1"));
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":12"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, B ":2"), 0);
    UNIT_TRUE(is_set(s->executed, A ":1-13," B ":1-2") &&
              is_set(state_logged(s), A ":1-13," B ":1-2"));
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":12"), E_CONTRADICTION);
    survives_the_manifest(&s);
    /* this era is over */
    UNIT_INT(begin_file(s, 1, "old.000003", FLAVOUR_MYSQL, A ":1-13," B ":1-2"), E_CONTRADICTION);
    /* the first source comes back in a new era, and everything in its head is held */
    UNIT_INT(begin_file(s, 3, "old.000003", FLAVOUR_MYSQL, A ":1-13"), 0);
    UNIT_TRUE(is_set(state_head(s), A ":1-13") && s->n_eras == 3);
    state_free(s);
}

/* MySQL does not wait for transactions without an XID before it writes the head of the next file.
 * So the head may lack the last transactions of the file before it. */
static void a_head_may_lack_what_the_file_before_has(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "b.000007", FLAVOUR_MYSQL, A ":1-10"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":11"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":12"), 0);
    /* :10 is missing, but the last head had it: the source has lost it, or this is another
     * server */
    UNIT_INT(begin_file(s, 1, "b.000008", FLAVOUR_MYSQL, A ":1-9:11-12"), E_CONTRADICTION);
    /* :13 would be missing here */
    UNIT_INT(begin_file(s, 1, "b.000008", FLAVOUR_MYSQL, A ":1-11:13"), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 1, "b.000008", FLAVOUR_MYSQL, A ":1-11"), 0);
    survives_the_manifest(&s);
    UNIT_TRUE(is_set(s->executed, A ":1-12") && is_set(s->file.before, A ":1-12") &&
              is_set(state_head(s), A ":1-11"));
    /* The source has lost the first :12 and gives its GTID to another transaction. Replicas would
     * skip this one. */
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":12"), E_CONTRADICTION);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":13"), 0);
    UNIT_INT(begin_file(s, 1, "b.000009", FLAVOUR_MYSQL, A ":1-13"), 0);
    UNIT_TRUE(is_set(state_head(s), A ":1-13"));

    /* the new source may have :13 in an older file, which is not read here */
    UNIT_INT(begin_file(s, 2, "new.000003", FLAVOUR_MYSQL, A ":1-12"), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, B ":1"), 0);
    UNIT_INT(begin_file(s, 2, "new.000004", FLAVOUR_MYSQL, A ":1-13," B ":1"), 0);
    survives_the_manifest(&s);
    UNIT_TRUE(is_set(state_logged(s), A ":1-13," B ":1") &&
              is_set(state_head(s), A ":1-13," B ":1"));
    state_free(s);

    s = state_new();
    UNIT_INT(begin_file(s, 1, "b.000007", FLAVOUR_MARIADB, ""), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-1"), 0);
    UNIT_INT(begin_file(s, 1, "b.000008", FLAVOUR_MARIADB, ""), E_CONTRADICTION);
    state_free(s);
}

/* A replica that has logged transactions of its own, for example while a dump was loaded, becomes
 * the source. Those that come in its log before the end of what is held are past: they do not count
 * as new. */
static void what_a_new_source_did_as_a_replica_is_past(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "old.000001", FLAVOUR_MARIADB, ""), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-1"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-2"), 0);
    UNIT_INT(begin_file(s, 2, "new.000002", FLAVOUR_MARIADB, "0-2-50"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-51"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-2") && is_set(state_logged(s), "0-2-51"));
    UNIT_INT(begin_file(s, 2, "new.000003", FLAVOUR_MARIADB, "0-2-51"), 0);
    UNIT_TRUE(is_set(s->file.before, "0-1-2"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-1"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-2"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-52"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-2,0-2-52") && is_set(state_logged(s), "0-1-2,0-2-52"));
    state_free(s);
}

/* The new source has logged only its own transactions, not those that it had replicated. So the
 * last GTID that is held never comes in its log. The sequence numbers then decide what is new. */
static void what_a_new_source_never_logged_is_marked(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "old.000001", FLAVOUR_MARIADB, ""), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-7"), 0);
    UNIT_INT(begin_file(s, 2, "new.000002", FLAVOUR_MARIADB, "0-0-7,0-2-1"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-7") && is_set(s->file.before, "0-0-7,0-1-7") &&
              is_set(state_head(s), "0-2-1"));
    survives_the_manifest(&s);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-2"), 0);
    UNIT_INT(begin_file(s, 2, "new.000003", FLAVOUR_MARIADB, "0-2-2"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-7") && is_set(s->file.before, "0-0-7,0-1-7") &&
              is_set(state_head(s), "0-2-2"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-8"), 0);
    UNIT_INT(begin_file(s, 2, "new.000004", FLAVOUR_MARIADB, "0-2-8"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-7,0-2-8") && is_set(s->file.before, "0-1-7,0-2-8") &&
              is_set(state_head(s), "0-2-8"));
    state_free(s);
}

/* A MariaDB position has only the last sequence number of each server. It must not go back while a
 * new source's log repeats transactions that are held. */
static void a_mariadb_state_never_goes_back(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "old.000001", FLAVOUR_MARIADB, ""), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-1"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-2"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-3"), 0);
    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MARIADB, "0-1-4"), E_CONTRADICTION);
    /* this source has never logged 0-1-3, and 0-2-4 is missing here */
    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MARIADB, "0-0-3,0-2-4"), E_CONTRADICTION);
    /* nothing is known of domain 1 */
    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MARIADB, "1-2-1,0-1-1"), E_CONTRADICTION);
    /* accounts that were created on this server before it became a replica */
    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MARIADB, "0-9-1,0-1-1"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-3") && is_set(s->file.before, "0-1-3") &&
              is_set(state_head(s), "0-9-1,0-1-1"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-2"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-3") && is_set(state_logged(s), "0-9-1,0-1-2"));
    survives_the_manifest(&s);
    UNIT_INT(begin_file(s, 2, "new.000002", FLAVOUR_MARIADB, "0-9-1,0-1-2"), 0);
    UNIT_TRUE(is_set(s->file.before, "0-1-3"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-3"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-4"), 0);
    UNIT_TRUE(is_set(s->executed, "0-1-3,0-2-4") && is_set(state_logged(s), "0-1-3,0-9-1,0-2-4"));
    state_free(s);
}

/* A transaction without a GTID cannot be found in the GTID set of another server. The state
 * remembers that there was one in the newest file or in the file before it, because another server
 * may still lack it. */
static void transactions_without_a_gtid_are_remembered(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "b.000001", FLAVOUR_MYSQL, ""), 0);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, A ":1"), 0);
    UNIT_TRUE(!s->anonymous && !s->anonymous_before);
    UNIT_INT(commit(s, FLAVOUR_MYSQL, nullptr), 0);
    UNIT_TRUE(s->anonymous && !s->anonymous_before);
    UNIT_INT(begin_file(s, 1, "b.000002", FLAVOUR_MYSQL, A ":1"), 0);
    UNIT_TRUE(!s->anonymous && s->anonymous_before);
    survives_the_manifest(&s);
    UNIT_TRUE(!s->anonymous && s->anonymous_before);
    UNIT_INT(begin_file(s, 1, "b.000003", FLAVOUR_MYSQL, A ":1"), 0);
    UNIT_TRUE(!s->anonymous && !s->anonymous_before);
    state_free(s);
}

static void accounts_source_and_settings(struct state *s)
{
    struct state_effect e;
    struct buf b;
    struct entry_user u = {.account = {.name = "repl", .roles = ROLE_REPLICA}};
    struct source_settings source = {.host = "db1",
                                     .port = 3306,
                                     .user = "u",
                                     .password = "p",
                                     .start = "oldest",
                                     .running = true};
    account_secret_set(&u.account.secret, "secret", 6);
    buf_init(&b, ENTRY_MAX);
    entry_put_users(&b, &u, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    u.account.roles |= ROLE_ADMIN;
    buf_init(&b, ENTRY_MAX);
    entry_put_users(&b, &u, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_UINT(s->n_users, 1);
    UNIT_UINT(state_user(s, "repl", "%")->roles, ROLE_REPLICA | ROLE_ADMIN);
    UNIT_TRUE(account_secret_matches(&state_user(s, "repl", "%")->secret, "secret", 6));
    UNIT_TRUE(state_user(s, "Repl", "%") == nullptr);
    buf_init(&b, ENTRY_MAX);
    entry_put_source(&b, &source);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_STR(s->source.host, "db1");
    buf_init(&b, ENTRY_MAX);
    entry_put_setting(&b, "a", "1");
    UNIT_INT(apply(s, &b, &e), 0);
    buf_init(&b, ENTRY_MAX);
    entry_put_setting(&b, "a", "2");
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_STR(state_setting(s, "a"), "2");
    UNIT_TRUE(state_setting(s, "b") == nullptr);
}

/* Encrypted passwords stay encrypted in entries and in the manifest. A manifest from before
 * passwords were encrypted can still be read. */
static void passwords_stay_encrypted(void)
{
    static const uint8_t nonce[SEAL_NONCE] = "nonce", secret[SEAL_KEY] = "secret";
    struct state *s = state_new(), *again = nullptr;
    struct source_settings source = {.host = "db1", .port = 3306, .password = "geheim"};
    struct entry_user u = {.account = {.name = "repl", .roles = ROLE_REPLICA, .locked = true}};
    struct seal_key key, none = {};
    struct state_effect e;
    struct errmsg em;
    struct buf b, m;
    char password[SOURCE_PASSWORD_SIZE];
    seal_key_derive(&key, secret);
    account_secret_set(&u.account.secret, "geheim", 6);
    for (int sealed = 0; sealed < 2; sealed++) {
        if (sealed) {
            seal_close(&source.seal, &key, nonce, source.password, sizeof source.password);
            account_secret_seal(&u.account.secret, &key, nonce);
        }
        buf_init(&b, ENTRY_MAX);
        entry_put_source(&b, &source);
        UNIT_INT(apply(s, &b, &e), 0);
        buf_init(&b, ENTRY_MAX);
        entry_put_users(&b, &u, 1);
        UNIT_INT(apply(s, &b, &e), 0);
        buf_init(&m, 1 << 20);
        state_encode(s, &m);
        struct cur c = cur_of(m.data, m.len);
        UNIT_REQUIRE(state_decode(&c, &again) == 0);
        UNIT_INT(memmem(m.data, m.len, "geheim", 6) != nullptr, !sealed);
        struct account_secret opened = state_user(again, "repl", "%")->secret;
        account_secret_open(&opened, &key);
        UNIT_TRUE(account_secret_matches(&opened, "geheim", 6) &&
                  state_user(again, "repl", "%")->locked);
        UNIT_INT(source_password(&again->source, &key, password, &em), 0);
        UNIT_STR(password, "geheim");
        UNIT_INT(source_password(&again->source, &none, password, &em), sealed ? E_DENIED : 0);
        state_free(again);
        buf_free(&m);
    }
    UNIT_TRUE(strstr(em.text, "holdfast source set password=-"));
    state_free(s);
}

static void store_record(struct state *s, struct record record)
{
    struct state_effect e;
    struct buf b;
    buf_init(&b, ENTRY_MAX);
    entry_put_record(&b, &record);
    UNIT_INT(apply(s, &b, &e), 0);
}

static const char *stored_address(const struct state *s, uint64_t id, uint64_t incarnation)
{
    struct record key = {.kind = RECORD_ADDRESS, .address = {.id = id, .incarnation = incarnation}};
    const struct record *found = records_find(&s->records, &key);
    return found ? found->address.address : "(none)";
}

static void a_record_replaces_the_one_with_its_key(void)
{
    struct state *s = state_new(), *again = nullptr;
    struct record_fence fence = {2, "c", 1000, UINT64_MAX, "its timeout\nwas 1", "", "r"};
    LOCAL_BUF(manifest, 1 << 20);
    LOCAL_BUF(text, 1000);
    UNIT_UINT(records_get(&s->records, RECORD_FENCE)->fence.era, 0);
    store_record(s, (struct record){.kind = RECORD_FENCE, .fence = {.era = 1}});
    store_record(s, (struct record){.kind = RECORD_FENCE, .fence = fence});
    store_record(s, (struct record){.kind = RECORD_ADDRESS, .address = {1, 9, "a:1"}});
    store_record(s, (struct record){.kind = RECORD_ADDRESS, .address = {1, 10, "b:1"}});
    store_record(s, (struct record){.kind = RECORD_ADDRESS, .address = {1, 9, "c:1"}});
    store_record(
        s, (struct record){.kind = RECORD_SERVER, .server = {.server_id = 7, .checked_start = 50}});
    state_encode(s, &manifest);
    struct cur c = cur_of(manifest.data, manifest.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    UNIT_UINT(again->records.n, 4);
    UNIT_STR(stored_address(again, 1, 9), "c:1");
    UNIT_STR(stored_address(again, 1, 10), "b:1");
    UNIT_STR(stored_address(again, 2, 9), "(none)");
    UNIT_UINT(servers_get(again, 7).checked_start, 50);
    UNIT_UINT(servers_get(again, 8).checked_start, 0);
    record_print(records_get(&again->records, RECORD_FENCE), &text);
    UNIT_STR(
        buf_cstr(&text),
        "record=fence era=2 cluster=\"c\" seen=1000 "
        "timeout=18446744073709551615 no_failover=\"its timeout\nwas 1\" no_rewind=\"\" rewind_risk=\"r\"");
    state_free(s);
    state_free(again);
}

static void a_damaged_record_is_refused(void)
{
    const uint8_t unknown[] = {RECORD_KIND_COUNT}, cut[] = {RECORD_IDENTITY, 2, 'a'},
                  longer[] = {RECORD_IDENTITY, 1, 'a', 0};
    struct cur bodies[] = {cur_of(unknown, sizeof unknown), cur_of(cut, sizeof cut),
                           cur_of(longer, sizeof longer)};
    struct record record;
    UNIT_INT(entry_read_record(&bodies[0], &record), E_VERSION);
    UNIT_INT(entry_read_record(&bodies[1], &record), E_MALFORMED);
    UNIT_INT(entry_read_record(&bodies[2], &record), E_MALFORMED);
}

static void manifest_holds_everything(void)
{
    struct state *s = state_new(), *again = nullptr;
    struct state_effect e;
    struct buf b, m, m2;
    accounts_source_and_settings(s);
    put_file(&b, 1, "mysql-bin.000001");
    UNIT_INT(apply(s, &b, &e), 0);
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    buf_init(&m, 1 << 20);
    buf_init(&m2, 1 << 20);
    state_encode(s, &m);
    struct cur c = cur_of(m.data, m.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    state_encode(again, &m2);
    UNIT_UINT(m2.len, m.len);
    UNIT_MEM(m2.data, m.data, m.len);
    UNIT_TRUE(account_secret_matches(&state_user(again, "repl", "%")->secret, "secret", 6));
    for (size_t cut = 0; cut < m.len; cut++) { /* a manifest that was cut is refused */
        struct state *none = nullptr;
        c = cur_of(m.data, cut);
        UNIT_TRUE(state_decode(&c, &none) < 0);
    }
    uint8_t newer = m.data[0];
    m.data[0] = 99;
    struct state *none = nullptr;
    c = cur_of(m.data, m.len);
    UNIT_INT(state_decode(&c, &none), E_VERSION);
    m.data[0] = newer;
    buf_free(&m);
    buf_free(&m2);
    state_free(s);
    state_free(again);
}

/* Purges all files before this one. */
static int purge(struct state *s, uint64_t era, const char *name, struct state_effect *e)
{
    struct entry_purge p = {.era = era};
    struct buf b;
    snprintf(p.name, sizeof p.name, "%s", name);
    buf_init(&b, ENTRY_MAX);
    entry_put_purge(&b, &p);
    return apply(s, &b, e);
}

/* The oldest files are removed, but never the newest one. What is known of the remaining files does
 * not change, and the manifest has the same. */
static void files_are_purged(void)
{
    struct state *s = state_new(), *again;
    struct state_effect e;
    struct buf b, bytes, bytes_again;
    struct gtid_set *before;
    UNIT_INT(purge(s, 1, "mysql-bin.000001", &e), 0);
    UNIT_INT(e.status, E_CONTRADICTION);
    for (unsigned i = 0; i < 6; i++) {
        char name[32];
        snprintf(name, sizeof name, "mysql-bin.%06u", 1 + i % 3);
        UNIT_INT(begin_file(s, 1 + i / 3, name, FLAVOUR_MYSQL, i == 3 ? "" : nullptr), 0);
        if (i < 3) {
            put_events(&b, name, 4, 100 + i, 104 + i, 1 + i);
            UNIT_INT(apply(s, &b, &e), 0);
        }
    }
    UNIT_UINT(filelist_count(s->files), 6);
    UNIT_UINT(s->n_eras, 2);
    UNIT_INT(purge(s, 1, "mysql-bin.000001", &e), 0); /* this is the oldest file: nothing to do */
    UNIT_TRUE(e.status == 0 && !e.purge);
    UNIT_INT(purge(s, 1, "mysql-bin.000004", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.purge);
    UNIT_INT(purge(s, 0, "mysql-bin.000002", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.purge);
    UNIT_INT(purge(s, 1, "mysql-bin.000003", &e), 0);
    UNIT_TRUE(e.status == 0 && e.purge && e.purge_to.era == 1);
    UNIT_UINT(filelist_count(s->files), 4);
    UNIT_UINT(s->n_eras, 2);
    UNIT_INT(purge(s, 1, "mysql-bin.000001", &e), 0); /* it was purged already */
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.purge);
    UNIT_INT(purge(s, 2, "mysql-bin.000003", &e), 0); /* the newest file stays */
    UNIT_TRUE(e.status == 0 && e.purge);
    UNIT_UINT(filelist_count(s->files), 1);
    UNIT_UINT(s->n_eras, 1);
    UNIT_UINT(state_era(s)->id, 2);
    UNIT_STR(state_file(s)->name, "mysql-bin.000003");
    UNIT_INT(filelist_before(s->files, 0, &before, nullptr), 0);
    UNIT_UINT(gtid_set_count(before), 3);
    gtid_set_free(before);
    buf_init(&bytes, 1 << 20);
    buf_init(&bytes_again, 1 << 20);
    state_encode(s, &bytes);
    struct cur c = cur_of(bytes.data, bytes.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    state_encode(again, &bytes_again);
    UNIT_TRUE(bytes.len == bytes_again.len && memcmp(bytes.data, bytes_again.data, bytes.len) == 0);
    put_file(&b, 2, "mysql-bin.000004");
    UNIT_INT(apply(again, &b, &e), 0);
    UNIT_INT(e.status, 0);
    UNIT_UINT(filelist_count(again->files), 2);
    buf_free(&bytes);
    buf_free(&bytes_again);
    state_free(again);
    state_free(s);
}

static void set_archive(struct state *s, const char *url, unsigned first, unsigned next)
{
    struct record r = {.kind = RECORD_ARCHIVE, .archive = {.first_era = 1, .next_era = 1}};
    struct state_effect e;
    LOCAL_BUF(b, ENTRY_MAX);
    snprintf(r.archive.url, sizeof r.archive.url, "%s", url);
    snprintf(r.archive.first_file, FILE_NAME_SIZE, "mysql-bin.%06u", first);
    snprintf(r.archive.next_file, FILE_NAME_SIZE, "mysql-bin.%06u", next);
    entry_put_record(&b, &r);
    UNIT_INT(apply(s, &b, &e), 0);
}

/* One letter for each listed file: local, archived, or - for lost. It comes from the manifest. */
static void check_places(const struct state *s, const char *want)
{
    struct state *again;
    struct filelist_walk w;
    LOCAL_BUF(bytes, 1 << 20);
    LOCAL_BUF(places, 100);
    state_encode(s, &bytes);
    struct cur c = cur_of(bytes.data, bytes.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    for (filelist_walk_begin(&w, again->files, 0); filelist_walk_next(&w);) {
        buf_u8(&places, (uint8_t)"la-"[w.file.place]);
    }
    UNIT_STR(buf_cstr(&places), want);
    state_free(again);
}

static void the_archive_decides_what_a_purge_does(void)
{
    struct state *s = state_new();
    struct state_effect e;
    for (unsigned i = 1; i <= 9; i++) {
        char name[32];
        snprintf(name, sizeof name, "mysql-bin.%06u", i);
        UNIT_INT(begin_file(s, 1, name, FLAVOUR_MYSQL, nullptr), 0);
    }
    set_archive(s, "file:///a", 2, 4); /* file 1 has expired there, but is still on the nodes */
    check_places(s, "lllllllll");
    UNIT_INT(purge(s, 1, "mysql-bin.000004", &e), 0);
    check_places(s, "aallllll");
    UNIT_UINT(s->n_alarms, 0);

    UNIT_INT(purge(s, 1, "mysql-bin.000005", &e), 0);
    UNIT_INT(purge(s, 1, "mysql-bin.000006", &e), 0);
    check_places(s, "aa--llll");
    UNIT_REQUIRE(s->n_alarms == 1 && s->alarms[0].kind == ALARM_ARCHIVE_GAP);
    UNIT_STR(s->alarms[0].from, "1/mysql-bin.000004");
    UNIT_STR(s->alarms[0].to, "1/mysql-bin.000005");

    set_archive(s, "file:///a", 2, 8); /* passing a lost file does not bring it back */
    UNIT_INT(purge(s, 1, "mysql-bin.000008", &e), 0);
    check_places(s, "aa--aall");
    UNIT_UINT(filelist_after_gap(s->files), 4);
    UNIT_INT(purge(s, 1, "mysql-bin.000007", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.purge);

    set_archive(s, "file:///a", 5, 8);
    check_places(s, "-aall");
    set_archive(s, "", 5, 8);
    check_places(s, "ll");
    state_free(s);
}

static void users_can_be_dropped(void)
{
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    struct entry_user u = {.drop = true, .account = {.name = "repl"}};
    accounts_source_and_settings(s);
    buf_init(&b, ENTRY_MAX);
    entry_put_users(&b, &u, 1);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_TRUE(state_user(s, "repl", "%") == nullptr);
    UNIT_UINT(s->n_users, 0);
    state_free(s);
}

static void alarm_entry(struct state *s, enum alarm_verb verb, uint64_t id, struct wall_time wall,
                        int want)
{
    struct entry_alarm a = {.verb = verb,
                            .alarm = {.id = id,
                                      .kind = ALARM_LOSS_WINDOW,
                                      .since = wall,
                                      .source = "db1:3306",
                                      .from = "u:1-5"}};
    struct state_effect e;
    struct buf b;
    if (verb == ALARM_END) {
        a.alarm.until = wall;
        snprintf(a.alarm.to, sizeof a.alarm.to, "u:1-9");
        snprintf(a.alarm.text, sizeof a.alarm.text, "over");
    }
    buf_init(&b, ENTRY_MAX);
    entry_put_alarm(&b, &a);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_INT(e.status, want);
}

static void alarms_begin_end_and_are_read(void)
{
    struct state *s = state_new(), *again;
    struct buf m;
    alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(1000), 0);
    UNIT_REQUIRE(s->n_alarms == 1 && state_alarm_open(s, ALARM_LOSS_WINDOW));
    UNIT_TRUE(state_alarm_open(s, ALARM_OTHER_CLIENT) == nullptr);
    alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(2000),
                0); /* another leader has noticed the same */
    UNIT_UINT(s->n_alarms, 1);
    UNIT_UINT(s->alarms[0].id, 1);
    UNIT_UINT(wall_time_us(s->alarms[0].since), 1000);
    alarm_entry(s, ALARM_ACKNOWLEDGE, 1, WALL_TIME_NONE, 0);
    UNIT_TRUE(state_alarm(s, 1)->acknowledged);
    alarm_entry(s, ALARM_END, 1, wall_time_from_us(5000), 0);
    UNIT_TRUE(!state_alarm(s, 1)->acknowledged); /* nobody has acknowledged yet how it ended */
    UNIT_UINT(wall_time_us(state_alarm(s, 1)->until), 5000);
    UNIT_STR(state_alarm(s, 1)->from, "u:1-5");
    UNIT_STR(state_alarm(s, 1)->to, "u:1-9");
    UNIT_STR(state_alarm(s, 1)->text, "over");
    UNIT_TRUE(state_alarm_open(s, ALARM_LOSS_WINDOW) == nullptr);
    alarm_entry(s, ALARM_ACKNOWLEDGE, 1, WALL_TIME_NONE, 0);
    UNIT_TRUE(state_alarm(s, 1)->acknowledged);
    alarm_entry(s, ALARM_ACKNOWLEDGE, 7, WALL_TIME_NONE, E_CONTRADICTION);
    alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(6000), 0);
    UNIT_UINT(s->alarms[1].id, 2);
    buf_init(&m, 64 << 20);
    state_encode(s, &m);
    struct cur c = cur_of(m.data, m.len);
    UNIT_REQUIRE(state_decode(&c, &again) == 0);
    UNIT_UINT(again->n_alarms, 2);
    UNIT_UINT(again->last_alarm, 2);
    UNIT_STR(state_alarm(again, 1)->text, "over");
    UNIT_TRUE(state_alarm(again, 1)->acknowledged);
    UNIT_TRUE(state_alarm_open(again, ALARM_LOSS_WINDOW) == state_alarm(again, 2));
    state_free(again);
    for (size_t cut = m.len - 8; cut < m.len; cut++) {
        c = cur_of(m.data, cut);
        UNIT_INT(state_decode(&c, &again), E_MALFORMED);
    }
    buf_free(&m);
    state_free(s);
}

static void alarms_are_bounded(void)
{
    struct state *s = state_new();
    for (uint64_t id = 1; id <= STATE_ALARMS_MAX; id++) {
        alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(id), 0);
        alarm_entry(s, ALARM_END, id, wall_time_from_us(id), 0);
    }
    alarm_entry(s, ALARM_ACKNOWLEDGE, 3, WALL_TIME_NONE, 0);
    UNIT_UINT(s->n_alarms, STATE_ALARMS_MAX);
    alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(100),
                0); /* the alarm that was acknowledged makes room */
    UNIT_UINT(s->n_alarms, STATE_ALARMS_MAX);
    UNIT_TRUE(!state_alarm(s, 3) && state_alarm(s, 1) && state_alarm(s, STATE_ALARMS_MAX + 1));
    UNIT_UINT(s->dropped_alarms, 0);
    alarm_entry(s, ALARM_END, STATE_ALARMS_MAX + 1, wall_time_from_us(101), 0);
    alarm_entry(s, ALARM_BEGIN, 0, wall_time_from_us(102),
                0); /* then the oldest one that is over; this is counted */
    UNIT_TRUE(!state_alarm(s, 1) && state_alarm(s, 2));
    UNIT_UINT(s->dropped_alarms, 1);
    UNIT_UINT(s->n_alarms, STATE_ALARMS_MAX);
    state_free(s);
}

/* Applies entries that were cut or changed. They may be refused, or read as another valid entry.
 * But nothing may be read beyond their end, which the sanitizers check. */
static void hostile_entries(void)
{
    struct rng rng;
    struct buf b;
    unsigned refused = 0;
    rng_init(&rng, unit_seed(), 2);
    put_events(&b, "mysql-bin.000001", 4, 300, 304, 1);
    entry_own(&b, 1, 2, 3);
    for (size_t cut = 0; cut < b.len; cut++) {
        struct state *s = state_new();
        struct state_effect e;
        uint8_t *copy = mem_dup(b.data, cut);
        refused += state_apply(s, s->index + 1, copy, cut, &e) < 0;
        mem_free(copy);
        state_free(s);
    }
    UNIT_UINT(refused, b.len);
    for (unsigned i = 0; i < 20000; i++) {
        struct state *s = state_new();
        struct state_effect e;
        uint8_t *copy = mem_dup(b.data, b.len);
        for (unsigned k = 0; k < 3; k++) {
            copy[rng_below(&rng, 80)] = (uint8_t)rng_next(&rng);
        }
        (void)state_apply(s, s->index + 1, copy, b.len, &e);
        entry_events_free(&e.events);
        mem_free(copy);
        state_free(s);
    }
    buf_free(&b);
}

static int put_away(struct state *s, const char *keep, struct state_effect *e)
{
    struct entry_reset reset;
    struct buf b;
    snprintf(reset.keep, sizeof reset.keep, "%s", keep);
    buf_init(&b, ENTRY_MAX);
    entry_put_reset(&b, &reset);
    return apply(s, &b, e);
}

static void replayed_gtids_are_noted_until_a_higher_one_comes(void)
{
    struct state *s = state_new();
    struct state_effect e;
    UNIT_INT(begin_file(s, 1, "old.000001", FLAVOUR_MARIADB, "0-1-8"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-9"), 0);
    UNIT_TRUE(s->peaks == nullptr);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-3"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-9"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "7-1-50"), 0);
    survives_the_manifest(&s);
    UNIT_TRUE(is_set(s->peaks, "0-1-9"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-10"), 0);
    UNIT_TRUE(gtid_set_is_empty(s->peaks));

    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MARIADB, "0-1-10,7-1-50"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-12"), 0);
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-2-11"), 0);
    UNIT_TRUE(is_set(s->peaks, "0-2-12") && is_set(s->executed, "0-1-10,0-2-11,7-1-50"));
    UNIT_INT(put_away(s, "before", &e), 0);
    UNIT_TRUE(s->peaks == nullptr);
    state_free(s);
}

static void a_deleted_domain_is_kept_and_marked(void)
{
    struct state *s = state_new();
    UNIT_INT(begin_file(s, 1, "bin.000001", FLAVOUR_MARIADB, "0-1-8,7-2-3,7-1-9"), 0);
    UNIT_INT(begin_file(s, 1, "bin.000002", FLAVOUR_MARIADB, ""), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 1, "bin.000002", FLAVOUR_MARIADB, "0-1-9"), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 1, "bin.000002", FLAVOUR_MARIADB, "0-1-8,7-2-3"), E_CONTRADICTION);
    UNIT_INT(begin_file(s, 1, "bin.000002", FLAVOUR_MARIADB, "0-1-8"), 0);
    survives_the_manifest(&s);
    UNIT_TRUE(is_set(s->peaks, "7-1-9") && is_set(s->executed, "0-1-8,7-2-3,7-1-9"));
    UNIT_INT(commit(s, FLAVOUR_MARIADB, "0-1-9"), 0);
    UNIT_INT(begin_file(s, 1, "bin.000003", FLAVOUR_MARIADB, "0-1-9"), 0);
    UNIT_TRUE(gtid_unlogged_in(s->file.before, 7) && is_set(state_head(s), "0-1-9"));

    UNIT_INT(commit(s, FLAVOUR_MARIADB, "7-1-10"), 0);
    UNIT_INT(begin_file(s, 1, "bin.000004", FLAVOUR_MARIADB, "0-1-9,7-1-10"), 0);
    UNIT_TRUE(gtid_set_is_empty(s->peaks) && is_set(s->file.before, "0-1-9,7-2-3,7-1-10"));
    state_free(s);
}

static int import(struct state *s, uint64_t era, const char *text)
{
    LOCAL_GTIDS(gtids) = set_of(FLAVOUR_MYSQL, text);
    struct state_effect e;
    struct buf b;
    buf_init(&b, ENTRY_MAX);
    entry_put_imported(&b, era, gtids);
    UNIT_INT(apply(s, &b, &e), 0);
    return e.status;
}

static void gtids_that_no_file_shows_are_held(void)
{
#define DB1 "aaaaaaaa-1111-1111-1111-111111111111:"
    struct state *s = state_new();
    UNIT_INT(import(s, 1, DB1 "1-900"), 0);
    UNIT_INT(import(s, 1, DB1 "1-6"), 0); /* replaces the first try */
    survives_the_manifest(&s);
    UNIT_INT(begin_file(s, 1, "bin.000001", FLAVOUR_MYSQL, DB1 "5-7"), 0);
    UNIT_TRUE(is_set(s->file.before, DB1 "1-7") && is_set(state_head(s), DB1 "5-7") &&
              !s->imported);

    UNIT_INT(commit(s, FLAVOUR_MYSQL, DB1 "8"), 0);
    UNIT_INT(import(s, 2, DB1 "30"), E_CONTRADICTION);
    UNIT_INT(import(s, 1, DB1 "1-6:20"), 0);
    survives_the_manifest(&s);
    UNIT_TRUE(is_set(s->executed, DB1 "1-8:20") && is_set(s->imported, DB1 "20"));
    UNIT_INT(begin_file(s, 1, "bin.000002", FLAVOUR_MYSQL, DB1 "5-8"), 0);
    UNIT_INT(begin_file(s, 2, "new.000001", FLAVOUR_MYSQL, DB1 "1-8:20"), 0);
    state_free(s);
#undef DB1
}

static struct state *read_again(struct state *s)
{
    struct state *again = nullptr;
    struct buf b;
    buf_init(&b, 1 << 20);
    state_encode(s, &b);
    struct cur c = cur_of(b.data, b.len);
    UNIT_INT(state_decode(&c, &again), 0);
    buf_free(&b);
    state_free(s);
    return again;
}

/* The whole history is moved away. The numbers of its eras are not used again. This is refused
 * while a source is being followed. */
static void a_history_is_put_away(void)
{
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    struct source_settings source = {.host = "db1", .port = 3306, .running = true};
    UNIT_INT(put_away(s, "kept", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.reset); /* there are no files */
    UNIT_UINT(state_next_era(s), 1);
    UNIT_INT(begin_file(s, 1, "mysql-bin.000001", FLAVOUR_MYSQL, nullptr), 0);
    UNIT_INT(begin_file(s, 2, "mysql-bin.000001", FLAVOUR_MYSQL, ""), 0);
    put_events(&b, "mysql-bin.000001", 4, 100, 104, 1);
    b.data[ENTRY_HEAD] = 2; /* the era in this entry */
    UNIT_INT(apply(s, &b, &e), 0);
    buf_init(&b, ENTRY_MAX);
    entry_put_source(&b, &source);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_INT(put_away(s, "kept", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.reset);
    source.running = false;
    buf_init(&b, ENTRY_MAX);
    entry_put_source(&b, &source);
    UNIT_INT(apply(s, &b, &e), 0);
    UNIT_INT(put_away(s, "../up", &e), 0);
    UNIT_TRUE(e.status == E_CONTRADICTION && !e.reset);
    UNIT_INT(put_away(s, "kept", &e), 0);
    UNIT_TRUE(e.status == 0 && e.reset);
    UNIT_STR(e.reset_to.keep, "kept");
    for (unsigned i = 0; i < 2; i++) {
        UNIT_TRUE(!state_file(s) && !state_era(s) && !s->executed && !s->boundary && !s->anonymous);
        UNIT_STR(s->source.host, "db1");
        UNIT_UINT(state_next_era(s), 3);
        s = read_again(s);
    }
    UNIT_INT(begin_file(s, 2, "mysql-bin.000001", FLAVOUR_MARIADB, nullptr), E_CONTRADICTION);
    /* even with a source of the other flavour */
    UNIT_INT(begin_file(s, 3, "mysql-bin.000001", FLAVOUR_MARIADB, nullptr), 0);
    UNIT_UINT(state_next_era(s), 4);
    UNIT_UINT(filelist_count(s->files), 1);
    state_free(s);
}

static void apply_at_3(void *state)
{
    struct buf b;
    struct state_effect effect;
    buf_init(&b, ENTRY_MAX);
    entry_noop(&b);
    (void)state_apply(state, 3, b.data, b.len, &effect);
    buf_free(&b);
}

static void an_entry_is_applied_once(void)
{
    struct state *s = state_new();
    apply_at_3(s);
    UNIT_UINT(s->index, 3);
    UNIT_CHECK_FAILS(apply_at_3, s, "index > s->index");
    state_free(s);
}

static uint64_t files_sum_after_rotation(uint64_t gno)
{
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    put_file(&b, 1, "b.000001");
    UNIT_INT(apply(s, &b, &e), 0);
    put_events(&b, "b.000001", 4, 100, 104, gno);
    UNIT_INT(apply(s, &b, &e), 0);
    put_file(&b, 1, "b.000002");
    UNIT_INT(apply(s, &b, &e), 0);
    uint64_t sum = state_files_sum(s);
    state_free(s);
    return sum;
}

static void a_rotation_does_not_hide_different_transactions(void)
{
    UNIT_TRUE(files_sum_after_rotation(1) != files_sum_after_rotation(2));
}

static void flood_with_alarms(enum alarm_kind kept, enum alarm_kind flood)
{
    struct state *s = state_new();
    struct state_effect e;
    struct buf b;
    for (size_t i = 0; i < 2 * STATE_ALARMS_MAX; i++) {
        buf_init(&b, ENTRY_MAX);
        entry_put_alarm(&b, &(struct entry_alarm){.verb = ALARM_BEGIN,
                                                  .alarm = {.kind = i ? flood : kept,
                                                            .since = wall_time_from_us(1),
                                                            .until = wall_time_from_us(1)}});
        UNIT_INT(apply(s, &b, &e), 0);
    }
    UNIT_INT(s->alarms[0].kind, kept);
    UNIT_UINT(s->n_alarms, STATE_ALARMS_MAX);
    state_free(s);
}

static void frequent_alarms_do_not_displace_graver_ones(void)
{
    flood_with_alarms(ALARM_COMMITS_LOST, ALARM_ERRANT_REPLICA);
    flood_with_alarms(ALARM_COMMITS_LOST, ALARM_FAILOVER);
    flood_with_alarms(ALARM_FAILOVER, ALARM_ERRANT_REPLICA);
}

/* ---- server states ---- */

static int send_event(struct state *s, uint32_t id, enum server_event event)
{
    struct buf b = {.max = ENTRY_MAX};
    struct state_effect e;
    entry_put_server(&b, &(struct entry_server){1u << event, servers_get(s, id)});
    int rv = apply(s, &b, &e);
    return rv ? rv : e.status;
}

static void transitions_are_enforced(void)
{
    struct state *s = state_new();
    struct buf b;
    struct state_effect e;
    put_file(&b, 1, "bin.000001"); /* of server 7 */
    UNIT_INT(apply(s, &b, &e), 0);
    struct record server = {.kind = RECORD_SERVER, .server.server_id = 8};
    servers_set(
        s, &server.server,
        (struct server_status){.state = STATE_DEPOSED, .startup = STARTUP_GATE, .replaced_by = 1});
    store_record(s, server);
    UNIT_INT(send_event(s, 8, ON_START_BLOCKED), E_CONTRADICTION);
    UNIT_INT(send_event(s, 8, ON_FAILOVER), E_VERSION);
    UNIT_INT(send_event(s, 7, ON_REFUSED), E_CONTRADICTION);
    snprintf(s->source.host, sizeof s->source.host, "db7");
    struct entry_source_change begin = {SOURCE_CHANGE_BEGIN, {.number = 1, .to_id = 8}};
    UNIT_TRUE(source_change_obstacle(s, &begin) != nullptr);
    UNIT_INT(servers_status(s, 8).state, STATE_DEPOSED);
    UNIT_INT(send_event(s, 8, ON_START), 0);
    UNIT_INT(servers_status(s, 8).state, STATE_REJOINING);
    UNIT_TRUE(!source_change_obstacle(s, &begin));
    state_free(s);
}

static void apply_record(struct state *s, const struct record *record)
{
    struct buf b = {.max = ENTRY_MAX};
    struct state_effect effect;
    entry_put_record(&b, record);
    UNIT_INT(apply(s, &b, &effect), 0);
}

static void add_server(struct state *s, uint32_t server_id, const char *address, uint32_t events)
{
    struct buf b = {.max = ENTRY_MAX};
    struct state_effect effect;
    struct entry_server e = {.events = events, .server.server_id = server_id};
    snprintf(e.server.address, sizeof e.server.address, "%s", address);
    entry_put_server(&b, &e);
    UNIT_INT(apply(s, &b, &effect) | effect.status, 0);
}

static bool has_server(const struct state *s, uint32_t server_id)
{
    return records_find(&s->records,
                        &(struct record){.kind = RECORD_SERVER, .server.server_id = server_id});
}

static void removed_servers_make_room_unless_they_have_marks(void)
{
    struct state *s = state_new();
    add_server(s, 1, "db1:3306", 0);
    add_server(s, 2, "", 1u << ON_SUSPECTED);
    for (uint32_t id = 3; id <= 1000; id++) {
        UNIT_TRUE(servers_have_room(s, id));
        add_server(s, id, "", 1u << ON_GATE_INSTALLED);
        apply_record(s, &(struct record){.kind = RECORD_CHECK, .check = {id, .name = "lag"}});
    }
    UNIT_TRUE(has_server(s, 1) && has_server(s, 2) && !has_server(s, 3) && has_server(s, 1000));
    UNIT_UINT(s->records.n, 2 * SERVERS_MAX - 2);
    for (uint32_t id = 1001; servers_have_room(s, id); id++) {
        add_server(s, id, "", 1u << ON_SUSPECTED);
    }
    UNIT_TRUE(has_server(s, 2) && servers_have_room(s, 2));
    UNIT_UINT(s->records.n, SERVERS_MAX);
    state_free(s);
}

/* A difference does not count against a replica if version 0.4 has blamed the source for it. */
static void a_verdict_of_version_0_4_is_applied_as_that_version_does(void)
{
    for (enum blame blame = BLAME_SOURCE; blame <= BLAME_REPLICA; blame++) {
        struct state *s = state_new();
        s->members.level = FEATURE_LEVEL;
        add_server(s, 1, "db1:3306", 1u << ON_SUSPECTED);
        add_server(s, 2, "", 1u << ON_GATE_INSTALLED);
        for (uint32_t id = 1; id <= 2; id++) {
            struct record r = {.kind = RECORD_VERIFICATION,
                               .verification = {.server_id = id, .clock = 1, .covered_at = 1}};
            r.verification.objects = (struct differing_objects){
                .all = {{.name = "t", .known = {.count = 1, .blame = (uint8_t)blame}}}, .n = 1};
            apply_record(s, &r);
            UNIT_UINT(servers_status(s, id).match, MATCH_DIFFERS);
        }
        UNIT_UINT(servers_status(s, 1).data, blame == BLAME_SOURCE ? DATA_TRUSTED : DATA_SUSPECT);
        for (uint32_t id = 3; id <= SERVERS_MAX + 1; id++) {
            add_server(s, id, "", 1u << ON_GATE_INSTALLED);
        }
        UNIT_UINT(has_server(s, 2), blame != BLAME_SOURCE);
        state_free(s);
    }
}

static void old_pins_make_room_unless_they_are_in_use(void)
{
    struct state *s = state_new();
    add_server(s, 1, "db1:3306", 0);
    snprintf(s->source.host, sizeof s->source.host, "a,db2");
    for (unsigned i = 1; i <= 2 * PINS_MAX; i++) {
        struct record r = {.kind = RECORD_PIN, .pin = {.key.tls = "k", .by_operator = i == 3}};
        snprintf(r.pin.address, sizeof r.pin.address, "db%u:3306", i);
        apply_record(s, &r);
    }
    UNIT_UINT(records_count(&s->records, RECORD_PIN), PINS_MAX);
    UNIT_STR(pins_trust(s, "db1:3306").pin.tls, "k");
    UNIT_STR(pins_trust(s, "db2:3306").pin.tls, "k");
    UNIT_STR(pins_trust(s, "db3:3306").pin.tls, "k");
    UNIT_STR(pins_trust(s, "db4:3306").pin.tls, "");
    UNIT_STR(pins_trust(s, "db1024:3306").pin.tls, "k");
    state_free(s);
}

static void a_list_of_events_of_any_length_replaces_the_old_one(void)
{
    static const size_t lengths[] = {900000, 4095, 4096, 8190, 8190, 20, 0};
    struct state *s = state_new();
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        struct buf b = {.max = ENTRY_MAX};
        struct state_effect effect;
        LOCAL_BUF(stored, ENTRY_MAX);
        LOCAL_STR(list) = mem_new(lengths[i] + 1);
        for (size_t at = 0; at < lengths[i]; at++) {
            list[at] = (char)('a' + (at ? at : i) % 23);
        }
        schedule_put_entry(s, true, list, &b);
        UNIT_TRUE(i != 4 || b.len < 5000); /* only the beginning has changed */
        UNIT_INT(apply(s, &b, &effect), 0);
        schedule_put_list(s, &stored);
        UNIT_TRUE(!strcmp(buf_cstr(&stored), list));
    }
    state_free(s);
}

UNIT_MAIN("state", UNIT_TEST(frequent_alarms_do_not_displace_graver_ones),
          UNIT_TEST(a_rotation_does_not_hide_different_transactions),
          UNIT_TEST(an_entry_is_applied_once), UNIT_TEST(txns_read_back),
          UNIT_TEST(files_grow_and_are_cut), UNIT_TEST(proof_does_not_depend_on_the_cuts),
          UNIT_TEST(contradictions_are_left_out), UNIT_TEST(files_must_continue_the_history),
          UNIT_TEST(a_new_era_continues_what_is_held),
          UNIT_TEST(a_head_may_lack_what_the_file_before_has),
          UNIT_TEST(a_mariadb_state_never_goes_back),
          UNIT_TEST(what_a_new_source_did_as_a_replica_is_past),
          UNIT_TEST(what_a_new_source_never_logged_is_marked),
          UNIT_TEST(transactions_without_a_gtid_are_remembered),
          UNIT_TEST(a_record_replaces_the_one_with_its_key), UNIT_TEST(a_damaged_record_is_refused),
          UNIT_TEST(manifest_holds_everything), UNIT_TEST(passwords_stay_encrypted),
          UNIT_TEST(files_are_purged), UNIT_TEST(the_archive_decides_what_a_purge_does),
          UNIT_TEST(replayed_gtids_are_noted_until_a_higher_one_comes),
          UNIT_TEST(a_deleted_domain_is_kept_and_marked),
          UNIT_TEST(gtids_that_no_file_shows_are_held), UNIT_TEST(a_history_is_put_away),
          UNIT_TEST(users_can_be_dropped), UNIT_TEST(alarms_begin_end_and_are_read),
          UNIT_TEST(alarms_are_bounded), UNIT_TEST(hostile_entries),
          UNIT_TEST(transitions_are_enforced),
          UNIT_TEST(removed_servers_make_room_unless_they_have_marks),
          UNIT_TEST(a_verdict_of_version_0_4_is_applied_as_that_version_does),
          UNIT_TEST(old_pins_make_room_unless_they_are_in_use),
          UNIT_TEST(a_list_of_events_of_any_length_replaces_the_old_one))
