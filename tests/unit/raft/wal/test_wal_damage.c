/* test_wal_damage: flips bytes in the log and in the file of term and vote, and checks what the
 * next start does.
 *
 * - Damage to acknowledged log records is found. The error names the file and says what to do.
 * - A damaged copy of term and vote is repaired from the other copy.
 * - Damage in the newest write of the log is told from a write that a crash tore.
 *
 * Other tests check that the log's size is bounded, and that the file for its next segment is made
 * ahead. */
#include "tests/unit/unit.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "raft/core/vote.h"
#include "raft/wal/wal.h"
#include "raft/wal/wal_format.h"
#include "tests/sim/disk.h"
#include "tests/sim/env_sim.h"
#include "tests/wal_open.h"

#include <stdio.h>
#include <string.h>

constexpr int WRITES = 7;
constexpr int PER_WRITE = 3;

#define SEGMENT "/d/wal-0000000000000001"

/* Runs `body` once on a simulated host with an empty disk. */
struct stage {
    struct sim *sim;
    struct sim_host *host;
    void (*body)(struct env *env, struct sim_host *host);
    bool over;
};

static void stage_start(struct sim_process *, struct env *env, void *arg)
{
    struct stage *stage = arg;
    (void)env_mkdir(env, "/d", nullptr);
    (void)env_sync_dir(env, "/", nullptr);
    stage->body(env, stage->host);
    stage->over = true;
    sim_stop(stage->host);
}

static void stage_stop(struct sim_process *process, void *)
{
    sim_exit(process);
}

static bool stage_over(void *arg)
{
    struct stage *stage = arg;
    return stage->over && !sim_host_process(stage->host);
}

static void run(void (*body)(struct env *, struct sim_host *))
{
    static const struct sim_program program = {stage_start, stage_stop, nullptr};
    struct stage stage = {.sim = sim_new(unit_seed()), .body = body};
    stage.host = sim_host_new(stage.sim, "a");
    sim_start(stage.host, &program, &stage);
    UNIT_TRUE(sim_run_until(stage.sim, stage_over, &stage, SECONDS(36000)));
    sim_free(stage.sim);
}

/* ---- the log ---- */

static size_t length_of(uint64_t index)
{
    return (size_t)(index * 397 % 5000);
}

static void append(struct wal *wal, uint64_t first, size_t n)
{
    static uint8_t data[PER_WRITE][8192];
    struct wal_record records[PER_WRITE];
    struct errmsg em;
    for (size_t i = 0; i < n; i++) {
        memset(data[i], (int)(first + i), sizeof data[i]);
        records[i] = (struct wal_record){
            .index = first + i, .term = 1, .type = 1, .data = data[i], .len = length_of(first + i)};
    }
    UNIT_INT(wal_append(wal, records, n, &em), 0);
}

static void fill_log(struct env *env)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    for (uint64_t i = 0; i < WRITES; i++) {
        append(wal, 1 + i * PER_WRITE, PER_WRITE);
    }
    wal_close(wal);
}

/* Opens the log. Returns the number of entries found, after checking their content, or the error
 * code. */
static int open_log(struct env *env, bool *torn, struct errmsg *em)
{
    struct wal *wal;
    struct wal_found found;
    int rv = wal_open(env, "/d", &wal, &found, em);
    if (rv) {
        return rv;
    }
    int n = (int)found.n;
    for (size_t i = 0; i < found.n; i++) {
        const uint8_t *data = found.records[i].data;
        UNIT_TRUE(found.records[i].index == i + 1 && found.records[i].len == length_of(i + 1));
        UNIT_TRUE(!found.records[i].len || (data[0] == (uint8_t)(i + 1) &&
                                            data[found.records[i].len - 1] == (uint8_t)(i + 1)));
    }
    *torn = found.torn;
    wal_found_free(&found);
    wal_close(wal);
    return n;
}

struct record_place { /* where a record is in the file, without the stamps */
    uint64_t at, n, index, write_no;
};

static size_t spans_of(struct sim_host *host, struct record_place spans[WRITES * PER_WRITE])
{
    struct buf file;
    struct wal_head head;
    const uint8_t *data;
    size_t n = 0, at = wal_block_data(true);
    buf_init(&file, WAL_SEGMENT);
    UNIT_REQUIRE(sim_host_read(host, SEGMENT, &file) == 0);
    file.len = wal_unstamp(file.data, file.len);
    while (n < WRITES * PER_WRITE &&
           wal_record_get(file.data + at, file.len - at, 1, &head, &data)) {
        spans[n++] = (struct record_place){at, WAL_RECORD_HEAD + head.len, head.index,
                                           head.write_no};
        at += WAL_RECORD_HEAD + head.len;
        at = head.flags & WAL_LAST_OF_WRITE ? wal_blocks_for(at, true) * wal_block_data(true) : at;
    }
    buf_free(&file);
    return n;
}

static void flip(struct sim_host *host, const char *path, uint64_t at)
{
    UNIT_INT(disk_flip(sim_host_disk(host), path, at, (uint8_t)(1u << at % 8)), 0);
}

static void must_be_found(struct env *env, struct sim_host *host, uint64_t at)
{
    struct errmsg em = {""};
    bool torn;
    flip(host, SEGMENT, at);
    int rv = open_log(env, &torn, &em);
    if (rv != E_CORRUPT || !strstr(em.text, SEGMENT)) {
        printf("# byte %llu turned: %d %s\n", (unsigned long long)at, rv, em.text);
    }
    UNIT_TRUE(rv == E_CORRUPT && strstr(em.text, SEGMENT));
    flip(host, SEGMENT, at);
}

static void every_acknowledged_byte(struct env *env, struct sim_host *host)
{
    struct record_place spans[WRITES * PER_WRITE];
    struct errmsg em;
    bool torn = true;
    fill_log(env);
    UNIT_REQUIRE(spans_of(host, spans) == WRITES * PER_WRITE);
    for (uint64_t at = 0; at < WAL_HEADER_BYTES; at++) {
        must_be_found(env, host, at);
    }
    for (size_t i = 0; i < WRITES * PER_WRITE; i++) {
        for (uint64_t k = 0; k < spans[i].n; k += k < WAL_RECORD_HEAD ? 5 : 1531) {
            /* Every 5th byte of the header and every 1531st byte of the data: trying all would take
             * too long. */
            must_be_found(env, host, wal_file_offset(spans[i].at + k, true));
        }
        must_be_found(env, host, wal_file_offset(spans[i].at + spans[i].n - 1, true));
    }
    /* The refused starts must not have changed the log. */
    UNIT_INT(open_log(env, &torn, &em), WRITES * PER_WRITE);
    UNIT_TRUE(!torn);
}

/* Bytes that belong to no record may change without any effect. */
static void bytes_between(struct env *env, struct sim_host *host)
{
    struct record_place spans[WRITES * PER_WRITE];
    struct errmsg em;
    bool torn;
    fill_log(env);
    UNIT_REQUIRE(spans_of(host, spans) == WRITES * PER_WRITE);
    flip(host, SEGMENT, WAL_HEADER_BYTES);
    flip(host, SEGMENT, ENV_BLOCK - 1);
    /* the unused rest of the first write's last block */
    flip(host, SEGMENT, wal_file_offset(spans[PER_WRITE - 1].at + spans[PER_WRITE - 1].n, true));
    /* a stamp of the last write, and one of the block after it */
    struct record_place last = spans[WRITES * PER_WRITE - 1];
    flip(host, SEGMENT, wal_file_offset(last.at, true) | (WAL_SECTOR - 1));
    flip(host, SEGMENT, wal_blocks_for(last.at + last.n, true) * ENV_BLOCK + WAL_SECTOR - 1);
    flip(host, SEGMENT, WAL_SEGMENT - 1);
    UNIT_INT(open_log(env, &torn, &em), WRITES * PER_WRITE);
    UNIT_INT(open_log(env, &torn, &em), WRITES * PER_WRITE);
}

static void overwrite(struct env *env, uint64_t from, uint64_t to, uint8_t value)
{
    LOCAL_FILE(file);
    LOCAL_BUF(b, WAL_SEGMENT);
    memset(buf_extend(&b, to - from), value, to - from);
    UNIT_REQUIRE(env_open(env, SEGMENT, ENV_WRITE, &file, nullptr) == 0);
    UNIT_INT(env_pwrite(file, b.data, b.len, from, nullptr), 0);
}

static uint64_t sector_of(const struct record_place *record)
{
    return wal_file_offset(record->at + WAL_RECORD_HEAD, true) / WAL_SECTOR * WAL_SECTOR +
           WAL_SECTOR;
}

/* One sector of the newest write has not reached the disk. The write is cut from the record in that
 * sector on. */
static void last_write(struct env *env, struct sim_host *host)
{
    struct record_place spans[WRITES * PER_WRITE];
    struct errmsg em;
    bool torn = false;
    fill_log(env);
    UNIT_REQUIRE(spans_of(host, spans) == WRITES * PER_WRITE);
    uint64_t sector = sector_of(&spans[WRITES * PER_WRITE - 2]);
    overwrite(env, sector, sector + WAL_SECTOR, WAL_FILLER);
    UNIT_INT(open_log(env, &torn, &em), WRITES * PER_WRITE - 2);
    UNIT_TRUE(torn);
    UNIT_INT(open_log(env, &torn, &em), WRITES * PER_WRITE - 2); /* it stays cut */

    /* Damage to the next write is not excused by the torn one before it. */
    struct wal *wal;
    struct wal_found found;
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    uint64_t next = wal->end;
    append(wal, WRITES * PER_WRITE - 1, 1);
    wal_close(wal);
    wal_found_free(&found);
    must_be_found(env, host, next + WAL_RECORD_HEAD);
}

/* A failing disk returns zeros or ones: for one sector of the last write, for that write, or for
 * the last two and everything after them. */
static void wiped_end(struct env *env, struct sim_host *host)
{
    struct record_place spans[WRITES * PER_WRITE];
    struct errmsg em;
    bool torn;
    fill_log(env);
    UNIT_REQUIRE(spans_of(host, spans) == WRITES * PER_WRITE);
    const struct record_place *last = &spans[WRITES * PER_WRITE - 1];
    const uint64_t ranges[][2] = {
        {sector_of(last), sector_of(last) + WAL_SECTOR},
        {wal_file_offset(spans[(WRITES - 1) * PER_WRITE].at, true),
         wal_blocks_for(last->at + last->n, true) * ENV_BLOCK},
        {wal_file_offset(spans[(WRITES - 2) * PER_WRITE].at, true), WAL_SEGMENT}};
    for (size_t i = 0; i < 2 * sizeof ranges / sizeof *ranges; i++) {
        overwrite(env, ranges[i / 2][0], ranges[i / 2][1], i % 2 ? 0xff : 0);
        UNIT_INT(open_log(env, &torn, &em), E_CORRUPT);
    }
}

/* The log has one record in a segment without stamps. It also has a spare file of zeros, which
 * would look like damage in a segment with stamps. */
static void spare_of_zeros(struct env *env, struct sim_host *)
{
    static uint8_t bytes[WAL_SEGMENT], data[ENV_BLOCK];
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    struct env_file *file;
    bool torn;
    struct wal_header header = {.version = WAL_VERSION_UNSTAMPED, .epoch = 1, .write_no = 1};
    struct wal_head head = {.prev = wal_header_put(bytes, &header),
                            .epoch = 1,
                            .write_no = 1,
                            .index = 1,
                            .term = 1,
                            .len = (uint32_t)length_of(1),
                            .type = 1,
                            .flags = WAL_LAST_OF_WRITE};
    memset(data, 1, sizeof data);
    wal_record_put(bytes + ENV_BLOCK, &head, data);
    UNIT_REQUIRE(env_open(env, SEGMENT, ENV_WRITE | ENV_CREATE, &file, &em) == 0);
    UNIT_INT(env_pwrite(file, bytes, sizeof bytes, 0, &em), 0);
    env_close(file);
    UNIT_REQUIRE(env_open(env, "/d/spare-7", ENV_WRITE | ENV_CREATE, &file, &em) == 0);
    UNIT_INT(env_truncate(file, WAL_SEGMENT, &em), 0);
    env_close(file);

    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    append(wal, 2, PER_WRITE);
    wal_close(wal);
    wal_found_free(&found);
    UNIT_INT(open_log(env, &torn, &em), 1 + PER_WRITE);
}

static void finds_every_acknowledged_byte(void)
{
    run(every_acknowledged_byte);
}
static void bytes_between_records_mean_nothing(void)
{
    run(bytes_between);
}
static void cuts_a_torn_write_alone(void)
{
    run(last_write);
}
static void a_wiped_end_is_damage(void)
{
    run(wiped_end);
}
static void stamps_begin_in_a_file_without_zeros(void)
{
    run(spare_of_zeros);
}

/* ---- size of the log ---- */

struct count {
    const char *prefix;
    unsigned n;
};

static void count_name(void *arg, const char *name)
{
    struct count *count = arg;
    count->n += !strncmp(name, count->prefix, strlen(count->prefix));
}

static unsigned files_in(struct sim_host *host, const char *prefix)
{
    struct count count = {.prefix = prefix};
    (void)disk_list(sim_host_disk(host), "/d", count_name, &count);
    return count.n;
}

static void big_append(struct wal *wal, uint64_t index)
{
    static uint8_t data[WAL_SEGMENT / 4];
    struct wal_record record = {
        .index = index, .term = 1, .type = 1, .data = data, .len = sizeof data};
    struct errmsg em;
    UNIT_INT(wal_append(wal, &record, 1, &em), 0);
}

static uint64_t disk_bytes(const struct wal *wal)
{
    return (uint64_t)(wal->n_segments + wal->n_spares) * WAL_SEGMENT;
}

static void tend_spares(struct wal *wal, struct wal_spare *spare)
{
    while (wal_spare_begin(wal, spare)) {
        wal_spare_run(spare);
        UNIT_INT(spare->rv, 0);
        wal_spare_take(wal, spare);
    }
}

static void grow_and_compact(struct env *env, struct sim_host *host)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    struct wal_spare spare = {.env = env};
    uint64_t index = 1, most = 0;
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    for (unsigned round = 0; round < 6; round++) {
        for (unsigned i = 0; i < 20; i++) { /* 7 segments */
            bool begun = wal_spare_begin(wal, &spare);
            big_append(wal, index++);
            if (begun) {
                wal_spare_run(&spare);
                UNIT_INT(spare.rv, 0);
                wal_spare_take(wal, &spare);
            }
        }
        most = disk_bytes(wal) > most ? disk_bytes(wal) : most;
        UNIT_INT(wal_compact(wal, index - 2, &em), 0);
        UNIT_TRUE(disk_bytes(wal) <= (uint64_t)(2 + WAL_SPARES_MAX) * WAL_SEGMENT);
        UNIT_UINT(files_in(host, "spare-"), wal->n_spares);
        UNIT_UINT((files_in(host, "wal-") + files_in(host, "spare-")) * (uint64_t)WAL_SEGMENT,
                  disk_bytes(wal));
    }
    UNIT_TRUE(most <= (uint64_t)(9 + WAL_SPARES_MAX) * WAL_SEGMENT);
    UNIT_TRUE(wal->n_spares >= 7 &&
              wal->n_spares <= WAL_SPARES_MAX); /* a round needs no new file */
    UNIT_TRUE(!wal_spare_begin(wal, &spare));   /* there are enough spare files */

    /* A quiet log is its last segment and one spare file, until it grows again. */
    UNIT_INT(wal_compact(wal, index, &em), 0);
    wal_shrink(wal);
    tend_spares(wal, &spare);
    UNIT_UINT(files_in(host, "wal-") + files_in(host, "spare-"), 2);
    for (unsigned i = 0; i < 4 * WAL_SPARES_READY; i++) {
        big_append(wal, index++);
        tend_spares(wal, &spare);
    }
    UNIT_UINT(files_in(host, "spare-"), WAL_SPARES_READY);
    wal_close(wal);
}

/* The disk has no room for a file that is made ahead. The incomplete file is deleted, and later
 * appends do not try again until the next segment begins. Appends continue as long as they can. */
static void no_room_ahead(struct env *env, struct sim_host *host)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    struct wal_spare spare = {.env = env};
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    UNIT_TRUE(wal_spare_begin(wal, &spare));
    UNIT_TRUE(!wal_spare_begin(wal, &(struct wal_spare){.env = env})); /* one at a time */
    sim_fail_call(host, SIM_WRITE, 3, E_NOSPACE, true);
    wal_spare_run(&spare);
    UNIT_INT(spare.rv, E_NOSPACE);
    UNIT_TRUE(strstr(spare.em.text, spare.path) != nullptr);
    wal_spare_take(wal, &spare);
    UNIT_UINT(files_in(host, "spare-"), 0);
    UNIT_TRUE(!wal_spare_begin(wal, &spare));
    sim_fail_call(host, SIM_WRITE, 0, 0, false);
    for (uint64_t index = 1; index <= 4; index++) {
        /* These entries reach into the next segment. The append makes its file itself. */
        big_append(wal, index);
    }
    UNIT_UINT(files_in(host, "wal-"), 2);
    UNIT_TRUE(wal_spare_begin(wal, &spare));
    wal_spare_run(&spare);
    wal_spare_take(wal, &spare);
    UNIT_UINT(files_in(host, "spare-"), 1);
    wal_close(wal);
}

/* A segment's file was a spare file before, and had another name. An error must give its present
 * name. */
static void an_error_names_the_file(struct env *env, struct sim_host *host)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em = {""};
    struct wal_record record = {.index = 1, .term = 1, .type = 1};
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    sim_fail_call(host, SIM_WRITE, 1, E_IO, false);
    UNIT_INT(wal_append(wal, &record, 1, &em), E_IO);
    UNIT_TRUE(strstr(em.text, SEGMENT) && strstr(em.text, err_text(E_IO)));
    wal_close(wal);
}

/* A spare file that was incomplete when its node ended is useless, and the next start deletes it. A
 * complete one is kept. */
static void spares_at_start(struct env *env, struct sim_host *host)
{
    struct wal *wal;
    struct wal_found found;
    struct errmsg em;
    struct wal_spare spare = {.env = env};
    struct env_file *file;
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    UNIT_TRUE(wal_spare_begin(wal, &spare));
    wal_spare_run(&spare);
    wal_close(wal); /* before the log has taken the spare file */
    UNIT_INT(env_open(env, "/d/spare-77", ENV_WRITE | ENV_CREATE, &file, &em), 0);
    UNIT_INT(env_pwrite(file, "half", 4, 0, &em), 0);
    env_close(file);
    UNIT_REQUIRE(wal_open(env, "/d", &wal, &found, &em) == 0);
    UNIT_UINT(wal->n_spares, 1);
    UNIT_UINT(files_in(host, "spare-"), 1);
    wal_close(wal);
}

static void its_size_is_bounded(void)
{
    run(grow_and_compact);
}
static void no_room_for_a_file_ahead(void)
{
    run(no_room_ahead);
}
static void errors_name_the_file(void)
{
    run(an_error_names_the_file);
}
static void spares_are_whole_or_gone(void)
{
    run(spares_at_start);
}

/* ---- term and vote ---- */

static int open_vote(struct env *env, struct errmsg *em)
{
    struct vote *vote;
    int rv = vote_open(env, "/d", &vote, em);
    if (!rv) {
        UNIT_UINT(vote_term(vote), 5);
        UNIT_UINT(vote_for(vote), 3);
        vote_close(vote);
    }
    return rv;
}

static void every_bit_of_the_vote(struct env *env, struct sim_host *host)
{
    constexpr int SLOT_BYTES = 40;
    struct vote *vote;
    struct errmsg em = {""};
    UNIT_REQUIRE(vote_open(env, "/d", &vote, &em) == 0);
    UNIT_INT(vote_store(vote, 4, 0, &em), 0);
    UNIT_INT(vote_store(vote, 5, 0, &em), 0);
    UNIT_INT(vote_store(vote, 5, 3, &em), 0);
    vote_close(vote);
    for (uint64_t bit = 0; bit < 2 * SLOT_BYTES * 8; bit++) {
        /* Each damage is repaired from the other copy before the next one comes. */
        uint64_t at = bit / (SLOT_BYTES * 8) * ENV_BLOCK + bit / 8 % SLOT_BYTES;
        UNIT_INT(disk_flip(sim_host_disk(host), "/d/vote", at, (uint8_t)(1u << bit % 8)), 0);
        UNIT_INT(open_vote(env, &em), 0);
    }
    /* Both copies are damaged: the node refuses to start, and changes nothing. */
    for (uint64_t byte = 0; byte < SLOT_BYTES; byte++) {
        flip(host, "/d/vote", byte);
        flip(host, "/d/vote", ENV_BLOCK + (byte + 7) % SLOT_BYTES);
        UNIT_INT(open_vote(env, &em), E_CORRUPT);
        UNIT_TRUE(strstr(em.text, "/d/vote") && strstr(em.text, "replace the member"));
        flip(host, "/d/vote", byte);
        flip(host, "/d/vote", ENV_BLOCK + (byte + 7) % SLOT_BYTES);
        UNIT_INT(open_vote(env, &em), 0);
    }
}

static void every_bit_of_term_and_vote(void)
{
    run(every_bit_of_the_vote);
}

/* The second copy is older than the vote, because of a crash between the two writes. Opening the
 * file must copy the vote there: the node may now act by this vote, so losing one copy must not
 * lose it. */
static void second_copy_behind(struct env *env, struct sim_host *host)
{
    uint8_t before[ENV_BLOCK];
    struct env_file *file;
    struct vote *vote;
    struct errmsg em = {""};
    size_t got = 0;
    UNIT_REQUIRE(vote_open(env, "/d", &vote, &em) == 0);
    UNIT_INT(vote_store(vote, 5, 0, &em), 0);
    UNIT_REQUIRE(env_open(env, "/d/vote", ENV_READ | ENV_WRITE, &file, &em) == 0);
    UNIT_INT(env_pread(file, before, sizeof before, ENV_BLOCK, &got, &em), 0);
    UNIT_INT(vote_store(vote, 5, 3, &em), 0);
    vote_close(vote);
    UNIT_INT(env_pwrite(file, before, got, ENV_BLOCK, &em), 0);
    env_close(file);
    UNIT_INT(open_vote(env, &em), 0);
    flip(host, "/d/vote", 26);
    UNIT_INT(open_vote(env, &em), 0);
}

static void a_vote_that_was_read_is_in_both_copies(void)
{
    run(second_copy_behind);
}

/* One copy is damaged. The repair writes both copies, and must begin with the damaged one, so that
 * one copy is valid at every moment. Here the second write fails. The good copy must still have its
 * old bytes then, and the next start finds the vote. */
static void good_copy_is_written_last(struct env *env, struct sim_host *host)
{
    struct vote *vote;
    struct errmsg em = {""};
    UNIT_REQUIRE(vote_open(env, "/d", &vote, &em) == 0);
    UNIT_INT(vote_store(vote, 5, 0, &em), 0);
    UNIT_INT(vote_store(vote, 5, 3, &em), 0);
    vote_close(vote);
    for (uint64_t bad = 0; bad < 2; bad++) {
        bool untouched = false;
        /* The simulated disk may have written all of a write that failed, though that is rare. So
         * there are three attempts. */
        for (int i = 0; i < 3 && !untouched; i++) {
            uint8_t before[ENV_BLOCK], after[ENV_BLOCK];
            struct env_file *file;
            size_t got = 0;
            flip(host, "/d/vote", bad * ENV_BLOCK + 26);
            UNIT_REQUIRE(env_open(env, "/d/vote", ENV_READ, &file, &em) == 0);
            UNIT_INT(env_pread(file, before, sizeof before, (1 - bad) * ENV_BLOCK, &got, &em), 0);
            sim_fail_call(host, SIM_WRITE, 2, E_IO, false);
            UNIT_INT(vote_open(env, "/d", &vote, &em), E_IO);
            UNIT_INT(env_pread(file, after, sizeof after, (1 - bad) * ENV_BLOCK, &got, &em), 0);
            untouched = memcmp(before, after, got) == 0;
            env_close(file);
            UNIT_INT(open_vote(env, &em), 0);
        }
        UNIT_TRUE(untouched);
    }
}

static void a_vote_is_mended_with_the_good_copy_untouched(void)
{
    run(good_copy_is_written_last);
}

UNIT_MAIN("wal_damage", UNIT_TEST(finds_every_acknowledged_byte),
          UNIT_TEST(bytes_between_records_mean_nothing), UNIT_TEST(cuts_a_torn_write_alone),
          UNIT_TEST(a_wiped_end_is_damage), UNIT_TEST(stamps_begin_in_a_file_without_zeros),
          UNIT_TEST(its_size_is_bounded), UNIT_TEST(no_room_for_a_file_ahead),
          UNIT_TEST(spares_are_whole_or_gone), UNIT_TEST(errors_name_the_file),
          UNIT_TEST(every_bit_of_term_and_vote), UNIT_TEST(a_vote_that_was_read_is_in_both_copies),
          UNIT_TEST(a_vote_is_mended_with_the_good_copy_untouched))
