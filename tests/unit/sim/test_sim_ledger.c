/* test_sim_ledger: the ledger of the simulated cluster reads the log from the disks of the nodes.
 * It must find there what the node's own recovery finds, and count correctly how many disks have an
 * entry. */
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"
#include "raft/wal/wal.h"
#include "raft/wal/wal_format.h"
#include "tests/sim/cluster_ledger.h"
#include "tests/sim/env_sim.h"
#include "tests/wal_open.h"

#include <string.h>

constexpr int TERM = 7;
constexpr int TYPE = 2; /* the data does not matter here */
constexpr int RECORDS_MAX = 3;
constexpr int LONGEST = 5 * ENV_BLOCK;

/* The log of one node: records full of zeros, in one write. */
struct written {
    size_t n, len[RECORDS_MAX];
    size_t found; /* number of records that the node has found at its restart */
};

static const uint8_t zeros[LONGEST];

static void start(struct sim_process *process, struct env *env, void *arg)
{
    struct written *w = arg;
    struct wal_record records[RECORDS_MAX];
    struct wal *wal = nullptr;
    struct wal_found found;
    struct errmsg em = {""};
    UNIT_INT(env_make_dir(env, "/", "data", &em), 0);
    UNIT_INT(env_make_dir(env, "/data", "raft", &em), 0);
    UNIT_INT(wal_open(env, "/data/raft", &wal, &found, &em), 0);
    w->found = found.n;
    for (size_t i = 0; i < w->n; i++) {
        records[i] = (struct wal_record){
            .index = i + 1, .term = TERM, .type = TYPE, .data = zeros, .len = w->len[i]};
    }
    if (wal && !found.n) {
        UNIT_INT(wal_append(wal, records, w->n, &em), 0);
    }
    wal_found_free(&found);
    wal_close(wal);
    sim_stop(sim_process_host(process));
}

static void stop(struct sim_process *process, void *)
{
    sim_exit(process);
}

static const struct sim_program program = {.start = start, .stop = stop};

/* The ledger must find records that span sectors and blocks, also if their content is zeros. */
static void a_record_may_end_in_zeros(void)
{
    struct written logs[] = {
        {.n = 1, .len = {8}},
        {.n = 1, .len = {ENV_BLOCK - WAL_RECORD_HEAD}},
        {.n = 1, .len = {ENV_BLOCK - WAL_RECORD_HEAD + 8}},
        {.n = 1, .len = {LONGEST}},
        {.n = 3, .len = {100, 200, ENV_BLOCK}},
        /* the page ends inside the header of the last record */
        {.n = 2, .len = {ENV_BLOCK - 2 * WAL_RECORD_HEAD + 4, 0}},
        {.n = 2, .len = {ENV_BLOCK - 2 * WAL_RECORD_HEAD + 4, LONGEST}},
    };
    for (size_t i = 0; i < sizeof logs / sizeof *logs; i++) {
        struct sim *sim = sim_new(unit_seed());
        struct sim_host *host = sim_host_new(sim, "node");
        struct ledger *ledger = ledger_new(sim, &host, 1, nullptr);
        for (unsigned starts = 0; starts < 2; starts++) {
            sim_start(host, &program, &logs[i]);
            sim_run(sim, SECONDS(100));
        }
        UNIT_UINT(logs[i].found, logs[i].n);
        ledger_started(ledger, 0);
        for (size_t k = 1; k <= logs[i].n; k++) {
            UNIT_UINT(ledger_term(ledger, 0, k), TERM);
            UNIT_TRUE(ledger_has_entry(ledger, k, TERM));
        }
        UNIT_UINT(ledger_term(ledger, 0, logs[i].n + 1), 0);
        ledger_free(ledger);
        sim_free(sim);
    }
}

/* A node has stored entries and told the leader so. Then its disk is wiped. The leader may count
 * this answer at the same moment, so the ledger still has to count the entries of the wiped
 * disk. */
static void what_a_disk_had_that_was_given_up_counts(void)
{
    constexpr int NODES = 3;
    static const char *const names[NODES] = {"node1", "node2", "node3"};
    struct written first = {.n = 2, .len = {8, 8}}, second = {.n = 3, .len = {8, 8, 8}};
    struct sim *sim = sim_new(unit_seed());
    struct sim_host *hosts[NODES];
    for (size_t i = 0; i < NODES; i++) {
        hosts[i] = sim_host_new(sim, names[i]);
    }
    struct ledger *ledger = ledger_new(sim, hosts, NODES, nullptr);
    sim_start(hosts[0], &program, &first);
    sim_run(sim, SECONDS(100));
    ledger_started(ledger, 0);
    ledger_wiped(ledger, 0);
    UNIT_UINT(ledger_term(ledger, 0, 1), 0);
    UNIT_TRUE(!ledger_has_entry(ledger, 2, TERM));
    sim_start(hosts[1], &program, &second);
    sim_run(sim, SECONDS(100));
    ledger_started(ledger, 1);
    UNIT_TRUE(ledger_has_entry(ledger, 2, TERM));
    UNIT_TRUE(!ledger_has_entry(ledger, 2, TERM + 1));
    UNIT_TRUE(!ledger_has_entry(ledger, 3, TERM));
    ledger_free(ledger);
    sim_free(sim);
}

UNIT_MAIN("sim_ledger", UNIT_TEST(a_record_may_end_in_zeros),
          UNIT_TEST(what_a_disk_had_that_was_given_up_counts))
