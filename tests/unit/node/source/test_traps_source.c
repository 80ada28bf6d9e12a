/* test_traps_source: known traps on the link to the source. Each has a test, named after what goes
 * wrong if the trap is missed. The production node runs in the simulator. The simulated source
 * checks every dump request and every ACK itself (tests/sim/source_sim.h); if it finds a mistake,
 * the test fails. */
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"
#include "tests/sim/admin_sim.h"
#include "tests/sim/node_sim.h"
#include "tests/sim/source_sim.h"

#include <stdio.h>
#include <string.h>

struct rig {
    struct sim *sim;
    struct sim_host *db, *node_host, *tool;
    struct source_sim *source;
    struct node_sim *node;
    struct admin_sim *admin;
};

static void failure(void *, const char *text)
{
    printf("# %s\n", text);
}

static bool all_acknowledged(void *arg)
{
    struct rig *rig = arg;
    return source_sim_idle(rig->source) &&
           source_sim_acked(rig->source) == source_sim_history(rig->source)->n_txns;
}

#define SET_SOURCE(hosts) \
    "CHANGE REPLICATION SOURCE TO SOURCE_HOST='" hosts \
    "', SOURCE_PORT=3306, SOURCE_USER='" SOURCE_SIM_USER \
    "', SOURCE_PASSWORD='" SOURCE_SIM_PASSWORD \
    "', SOURCE_SSL_MODE='disabled', SOURCE_ACKNOWLEDGE='on', SOURCE_START='oldest'"

/* Starts a source and a node, and runs statements on the node. */
static struct rig begin_with(const struct source_sim_options *options,
                             const char *const *statements)
{
    struct rig rig = {.sim = sim_new(unit_seed())};
    sim_on_failure(rig.sim, failure, nullptr);
    rig.db = sim_host_new(rig.sim, "db1");
    rig.node_host = sim_host_new(rig.sim, "node1");
    rig.tool = sim_host_new(rig.sim, "tool1");
    sim_host_beside(rig.tool, rig.node_host);
    rig.source = source_sim_new(rig.db, options);
    rig.node = node_sim_new(rig.node_host, 1, 0);
    rig.admin = admin_sim_new(rig.tool, NODE_SIM_SOCKET, statements);
    source_sim_start(rig.source);
    node_sim_start(rig.node);
    admin_sim_start(rig.admin);
    UNIT_TRUE(sim_run_until(rig.sim, admin_sim_done, rig.admin, SECONDS(60)));
    return rig;
}

static struct rig begin_following(const struct source_sim_options *options)
{
    static const char *const statements[] = {SET_SOURCE("db1"), "START REPLICA", nullptr};
    return begin_with(options, statements);
}

/* Follows the source until every transaction is acknowledged. Meanwhile the node crashes several
 * times. */
static struct rig follow_as(const struct source_sim_options *options, size_t transactions,
                            unsigned crashes)
{
    struct rig rig = begin_following(options);
    source_sim_load(rig.source, transactions);
    for (unsigned i = 0; i < crashes; i++) {
        sim_run(rig.sim, MILLISECONDS(300));
        sim_crash(rig.node_host, SIM_POWER);
        sim_run(rig.sim, SECONDS(2)); /* until the crashed process has ended */
        node_sim_start(rig.node);
    }
    /* more transactions, because all of those before may have been written before the first
     * crash */
    source_sim_load(rig.source, transactions + 50);
    UNIT_TRUE(sim_run_until(rig.sim, all_acknowledged, &rig, SECONDS(600)));
    return rig;
}

static struct rig follow(enum flavour flavour, unsigned clients, size_t transactions,
                         unsigned crashes)
{
    struct source_sim_options options = source_sim_defaults(flavour);
    options.clients = clients;
    options.think_time = MICROSECONDS(100);
    options.rotate = 2;
    return follow_as(&options, transactions, crashes);
}

static void end_rig(struct rig *rig)
{
    UNIT_TRUE(!sim_failed(rig->sim));
    sim_free(rig->sim);
    source_sim_free(rig->source);
    node_sim_free(rig->node);
    admin_sim_free(rig->admin);
}

static void end_and_compare(struct rig *rig)
{
    struct errmsg em = {""};
    sim_run(rig->sim, SECONDS(2));
    if (!UNIT_TRUE(node_sim_same_files(rig->node, source_sim_history(rig->source), true, &em))) {
        printf("# %s\n", em.text);
    }
    end_rig(rig);
}

/* The source is set as a list of addresses. The check must connect to one of them, not to a host
 * with the name of the list. */
static void a_source_is_checked_before_it_is_followed(void)
{
    static const char *const statements[] = {SET_SOURCE("db1, db2"), "CHECK REPLICATION SOURCE",
                                             nullptr};
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MYSQL);
    struct rig rig = begin_with(&options, statements);
    end_rig(&rig);
}

/* An ACK must name the end of a transaction that has asked for one on this connection. If it named
 * a later position, the source would switch its semi-sync off silently. After a reconnect the
 * position in the dump request counts as an ACK, so the same holds for it. */
static void trap_03_no_ack_beyond_what_was_asked(void)
{
    struct rig rig = follow(FLAVOUR_MYSQL, 6, 600, 4);
    UNIT_TRUE(source_sim_acks(rig.source) > 0);
    UNIT_TRUE(source_sim_dumps(rig.source) >= 5);
    end_and_compare(&rig);
}

/* In a commit group of MySQL only the last transaction asks for an ACK. This ACK covers the ones
 * before it, so they must be stored as safely. */
static void trap_04_the_last_of_a_group_asks_for_all(void)
{
    struct rig rig = follow(FLAVOUR_MYSQL, 16, 800, 0);
    UNIT_UINT(source_sim_acked(rig.source), source_sim_history(rig.source)->n_txns);
    UNIT_TRUE(source_sim_acks(rig.source) < source_sim_history(rig.source)->n_txns);
    end_and_compare(&rig);
    rig = follow(FLAVOUR_MARIADB, 16, 300, 0); /* here every transaction asks */
    UNIT_UINT(source_sim_acked(rig.source), source_sim_history(rig.source)->n_txns);
    end_and_compare(&rig);
}

/* If the node does not announce capability 4 and set flag 2, MariaDB rewrites events for it. The
 * files would lose their GTIDs and ANNOTATE events. */
static void trap_07_mariadb_rewrites_for_the_incapable(void)
{
    struct rig rig = follow(FLAVOUR_MARIADB, 3, 200, 1);
    end_and_compare(&rig); /* compares the files, which must have every event */
}

/* A MariaDB source with encrypted files sends their events decrypted. It also sends a
 * START_ENCRYPTION event. At the beginning of a file, this event is a part of the file. If a dump
 * begins in the middle of a file, the source sends it after the format description, and the node
 * must not store it. */
static void trap_22_start_encryption_once_in_a_file(void)
{
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MARIADB);
    options.clients = 3;
    options.think_time = MICROSECONDS(100);
    options.rotate = 2;
    options.encrypted = true;
    struct rig rig = follow_as(&options, 200, 3);
    UNIT_TRUE(source_sim_dumps(rig.source) >= 4);
    end_and_compare(&rig);
}

/* The node is far behind an encrypted MySQL source. It takes part in semi-sync only after it has
 * read up to the end that SHOW BINARY LOGS gave. For an encrypted file, MySQL adds 512 bytes to
 * this size. If the node did not subtract them, a small commit could not reach that end, and would
 * wait forever for its ACK. */
static void far_behind_an_encrypted_mysql(void)
{
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MYSQL);
    options.clients = 1;
    options.encrypted = true;
    struct rig rig = follow_as(&options, 50, 0);
    size_t n = source_sim_history(rig.source)->n_txns;
    sim_crash(rig.node_host, SIM_POWER);
    sim_run(rig.sim, SECONDS(120)); /* after that the node's newest transaction is old */
    UNIT_TRUE(source_sim_commit(rig.source, HISTORY_ROWS, 20 << 20));
    sim_run(rig.sim, SECONDS(1));
    UNIT_UINT(source_sim_history(rig.source)->n_txns, n + 1);
    node_sim_start(rig.node);
    sim_run(rig.sim, SECONDS(30));
    UNIT_TRUE(source_sim_commit(rig.source, HISTORY_DDL, 0));
    UNIT_TRUE(sim_run_until(rig.sim, all_acknowledged, &rig, SECONDS(60)));
    end_and_compare(&rig);
}

/* ---- another source ---- */

/* Makes the binlog of a replica that will be promoted. It has the first `n` transactions of the old
 * source, with their GTIDs. After every `own` of them it has a transaction that no other server has
 * (0: none). */
static void replicate(struct history *to, const struct history *from, size_t n, size_t own)
{
    uint8_t uuid[16];
    uint32_t server_id = to->server_id;
    uint64_t mine = 1;
    memcpy(uuid, to->uuid, sizeof uuid);
    history_begin_file(to, wall_time_from_us(1790000000000000), true);
    for (size_t i = 0; i < n; i++) {
        memcpy(to->uuid, from->uuid, sizeof uuid);
        to->server_id = from->server_id;
        to->next_gno = from->txns[i].gtid.gno;
        (void)history_txn(to, HISTORY_ROWS, 200, wall_time_from_us(1790000000000000), true);
        memcpy(to->uuid, uuid, sizeof uuid);
        to->server_id = server_id;
        if (own && i % own == own - 1) {
            to->next_gno = mine++;
            (void)history_txn(to, HISTORY_ROWS, 200, wall_time_from_us(1790000000000000), true);
        }
        if (i % 60 == 59) {
            history_begin_file(to, wall_time_from_us(1790000000000000), false);
        }
    }
    to->next_gno = to->flavour == FLAVOUR_MYSQL ? mine : from->txns[n - 1].gtid.gno + 1;
}

struct promotion {
    struct rig rig;
    struct sim_host *db, *tool;
    struct source_sim *source;
    struct admin_sim *admin;
};

static bool all_acknowledged_there(void *arg)
{
    struct promotion *p = arg;
    return source_sim_idle(p->source) &&
           source_sim_acked(p->source) == source_sim_history(p->source)->n_txns;
}

/* The source of the cluster dies. The cluster is told to follow another server, which lacks the
 * last `lacks` transactions of the old source. */
static struct promotion promote(enum flavour flavour, size_t lacks, size_t own)
{
    static const char *const statements[] = {
        "STOP REPLICA", "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db2'", "START REPLICA", nullptr};
    struct promotion p = {.rig = follow(flavour, 3, 200, 0)};
    struct source_sim_options options = source_sim_defaults(flavour);
    const struct history *old = source_sim_history(p.rig.source);
    options.server_id += 1;
    options.clients = 2;
    options.rotate = 5;
    sim_crash(p.rig.db, SIM_POWER);
    p.db = sim_host_new(p.rig.sim, "db2");
    p.tool = sim_host_new(p.rig.sim, "tool2");
    sim_host_beside(p.tool, p.rig.node_host);
    p.source = source_sim_new(p.db, &options);
    replicate(source_sim_history(p.source), old, old->n_txns - lacks, own);
    p.admin = admin_sim_new(p.tool, NODE_SIM_SOCKET, statements);
    source_sim_start(p.source);
    admin_sim_start(p.admin);
    UNIT_TRUE(sim_run_until(p.rig.sim, admin_sim_done, p.admin, SECONDS(60)));
    return p;
}

/* Also checks that the files of the first era are still complete. */
static void promotion_done(struct promotion *p)
{
    struct errmsg em = {""};
    if (!UNIT_TRUE(
            node_sim_same_files(p->rig.node, source_sim_history(p->rig.source), true, &em))) {
        printf("# %s\n", em.text);
    }
    UNIT_TRUE(!sim_failed(p->rig.sim));
    sim_free(p->rig.sim);
    source_sim_free(p->rig.source);
    source_sim_free(p->source);
    node_sim_free(p->rig.node);
    admin_sim_free(p->rig.admin);
    admin_sim_free(p->admin);
}

/* The leader may fail as soon as the source is followed. If a CREATE USER then waits for its ACK on
 * MySQL, nobody can log in any more, and only connections that are open already can bring the ACK.
 * There must be three of them within a second. Two more ask about the source's state. */
static void connections_are_in_reserve_at_once(void)
{
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MYSQL);
    struct rig rig = begin_following(&options);
    sim_run(rig.sim, MILLISECONDS(1100));
    UNIT_TRUE(source_sim_sessions(rig.source) >= 5);
    end_and_compare(&rig);
}

/* A proxy may answer the query for log_bin_basename from another server. */
static void a_wrong_base_name_does_not_stop_commits(void)
{
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MARIADB);
    options.base_name = "/var/log/mysql/another-bin";
    struct rig rig = begin_following(&options);
    source_sim_load(rig.source, 30);
    UNIT_TRUE(sim_run_until(rig.sim, all_acknowledged, &rig, SECONDS(60)));
    end_and_compare(&rig);
}

/* MariaDB can keep its binlog inside InnoDB. Then it has no file positions and no semi-sync. The
 * node must not ask such a source for its binlog. */
static void a_binlog_without_files_is_refused(void)
{
    struct source_sim_options options = source_sim_defaults(FLAVOUR_MARIADB);
    options.binlog_in_engine = true;
    options.no_semi_sync = true;
    struct rig rig = begin_following(&options);
    source_sim_load(rig.source, 10);
    sim_run(rig.sim, SECONDS(20));
    UNIT_UINT(source_sim_dumps(rig.source), 0);
    UNIT_TRUE(!sim_failed(rig.sim));
    sim_free(rig.sim);
    source_sim_free(rig.source);
    node_sim_free(rig.node);
    admin_sim_free(rig.admin);
}

/* The new source lacks one transaction that the cluster holds. The node must not even ask for its
 * binlog, and must not send it an ACK. */
static void trap_23_a_source_that_lacks_something_is_not_followed(void)
{
    for (enum flavour flavour = FLAVOUR_MYSQL; flavour <= FLAVOUR_MARIADB; flavour++) {
        struct promotion p = promote(flavour, 1, 0);
        source_sim_load(p.source, source_sim_history(p.source)->n_txns + 20);
        sim_run(p.rig.sim, SECONDS(30));
        UNIT_UINT(source_sim_dumps(p.source), 0);
        UNIT_UINT(source_sim_acks(p.source), 0);
        promotion_done(&p);
    }
}

/* The new source has all transactions that the cluster holds, and in one case also some others.
 * The node must store the source's files from the first one on that has a new transaction, and must
 * store them whole. */
static void trap_24_a_promoted_replica_is_followed_from_what_is_new(void)
{
    for (enum flavour flavour = FLAVOUR_MYSQL; flavour <= FLAVOUR_MARIADB; flavour++) {
        for (size_t own = 0; own <= (flavour == FLAVOUR_MYSQL ? 130 : 0); own += 130) {
            struct promotion p = promote(flavour, 0, own);
            const struct history *h = source_sim_history(p.source);
            struct errmsg em = {""};
            size_t from = h->n_files - 1;
            if (own) {
                /* the third file: transactions 121 to 180, and the first one of the new source */
                from = 2;
            }
            source_sim_load(p.source, h->n_txns + 60);
            UNIT_TRUE(sim_run_until(p.rig.sim, all_acknowledged_there, &p, SECONDS(300)));
            UNIT_TRUE(source_sim_acks(p.source) > 0);
            sim_crash(p.rig.node_host, SIM_POWER);
            sim_run(p.rig.sim, SECONDS(2));
            node_sim_start(p.rig.node);
            source_sim_load(p.source, h->n_txns + 30);
            UNIT_TRUE(sim_run_until(p.rig.sim, all_acknowledged_there, &p, SECONDS(300)));
            sim_run(p.rig.sim, SECONDS(5));
            if (!UNIT_TRUE(node_sim_same_era(p.rig.node, 2, h, from, true, &em))) {
                printf("# %s\n", em.text);
            }
            promotion_done(&p);
        }
    }
}

UNIT_MAIN("traps_source", UNIT_TEST(a_source_is_checked_before_it_is_followed),
          UNIT_TEST(trap_03_no_ack_beyond_what_was_asked),
          UNIT_TEST(trap_04_the_last_of_a_group_asks_for_all),
          UNIT_TEST(trap_07_mariadb_rewrites_for_the_incapable),
          UNIT_TEST(trap_22_start_encryption_once_in_a_file),
          UNIT_TEST(far_behind_an_encrypted_mysql), UNIT_TEST(connections_are_in_reserve_at_once),
          UNIT_TEST(a_wrong_base_name_does_not_stop_commits),
          UNIT_TEST(a_binlog_without_files_is_refused),
          UNIT_TEST(trap_23_a_source_that_lacks_something_is_not_followed),
          UNIT_TEST(trap_24_a_promoted_replica_is_followed_from_what_is_new))
