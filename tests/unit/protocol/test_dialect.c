/* test_dialect: the versions at which the properties of a server change. */
#include "protocol/dialect/catalog.h"
#include "protocol/dialect/privileges.h"
#include "tests/unit/unit.h"

#define MYSQL(version) dialect_of(FLAVOUR_MYSQL, version)
#define MARIADB(version) dialect_of(FLAVOUR_MARIADB, version)
#define BEGINS(server, version, flag) UNIT_TRUE(!server(version - 1).flag && server(version).flag)
#define ENDS(server, version, flag) UNIT_TRUE(server(version - 1).flag && !server(version).flag)
#define CHANGES(server, version, text, before, after) \
    do { \
        UNIT_STR(server(version - 1).text, before); \
        UNIT_STR(server(version).text, after); \
    } while (0)

static void servers_are_identified(void)
{
    UNIT_INT(dialect_of_greeting("8.0.23-log").version, 80023);
    UNIT_INT(dialect_of_greeting("8.0.23-log").flavour, FLAVOUR_MYSQL);
    UNIT_INT(dialect_of_greeting("5.5.5-10.11.6-MariaDB").version, 101106);
    UNIT_INT(dialect_of_greeting("11.8.2-MariaDB-log").flavour, FLAVOUR_MARIADB);
    UNIT_INT(dialect_of_greeting("").version, 0);
    UNIT_TRUE(dialect_of_data_directory(true, true).has_set_persist);
    UNIT_TRUE(dialect_of_data_directory(false, true).locks_aria_log);
    UNIT_TRUE(!dialect_of_data_directory(false, false).has_set_persist);
}

static void capabilities_begin_and_end(void)
{
    BEGINS(MYSQL, 80000, has_set_persist);
    BEGINS(MYSQL, 80000, has_dynamic_privileges);
    BEGINS(MYSQL, 80000, has_atomic_ddl);
    BEGINS(MYSQL, 80000, accepts_early_ack);
    ENDS(MYSQL, 80000, may_lack_tls_1_2);
    BEGINS(MYSQL, 80013, has_functional_indexes);
    BEGINS(MYSQL, 80017, has_clone);
    BEGINS(MYSQL, 80017, prints_hash_in_hex);
    BEGINS(MYSQL, 80020, replay_computes_generated);
    BEGINS(MYSQL, 80022, has_source_list);
    BEGINS(MYSQL, 80026, has_semi_sync_source);
    BEGINS(MYSQL, 80027, clone_allows_ddl);
    BEGINS(MYSQL, 80030, recovers_xa_from_binlog);
    ENDS(MYSQL, 80030, needs_xa_comparison);
    BEGINS(MYSQL, 80030, has_invisible_primary_keys);
    BEGINS(MYSQL, 80037, clones_within_series);
    BEGINS(MYSQL, 90200, has_libraries);
    ENDS(MYSQL, 90300, allows_zero_workers);
    BEGINS(MARIADB, 100500, has_admin_privileges);
    BEGINS(MARIADB, 110600, has_slave_status_table);
    BEGINS(MARIADB, 110800, replay_computes_generated);
}

static void words_change(void)
{
    CHANGES(MYSQL, 50720, transaction_read_only, "tx_read_only", "transaction_read_only");
    CHANGES(MYSQL, 80018, binlog_privilege, "SUPER", "REPLICATION_APPLIER");
    CHANGES(MYSQL, 80023, change_source, "CHANGE MASTER TO", "CHANGE REPLICATION SOURCE TO");
    CHANGES(MYSQL, 80026, log_replica_updates, "log_slave_updates", "log_replica_updates");
    CHANGES(MYSQL, 80200, show_binlog_status, "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS");
    CHANGES(MARIADB, 110000, greeting_prefix, "5.5.5-", "");
    CHANGES(MARIADB, 110101, transaction_read_only, "tx_read_only", "transaction_read_only");
}

static void mariadb_is_not_a_newer_mysql(void)
{
    struct dialect d = MARIADB(120000);
    UNIT_TRUE(!d.has_set_persist && !d.has_clone && d.allows_zero_workers);
    UNIT_STR(d.replica, "SLAVE");
    UNIT_STR(d.reset_binlog, "RESET MASTER");
}

static void lists_grow_with_the_version(void)
{
    static const struct {
        enum flavour flavour;
        unsigned version;
        size_t privileges, lists;
    } cases[] = {{FLAVOUR_MYSQL, 50744, 9, 1},     {FLAVOUR_MYSQL, 80015, 12, 3},
                 {FLAVOUR_MYSQL, 80016, 13, 5},    {FLAVOUR_MARIADB, 100309, 10, 2},
                 {FLAVOUR_MARIADB, 100310, 10, 3}, {FLAVOUR_MARIADB, 100501, 10, 4},
                 {FLAVOUR_MARIADB, 100502, 18, 4}, {FLAVOUR_MARIADB, 100509, 19, 4}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct dialect d = dialect_of(cases[i].flavour, cases[i].version);
        UNIT_TRUE(dialect_privilege(&d, cases[i].privileges - 1));
        UNIT_TRUE(!dialect_privilege(&d, cases[i].privileges));
        UNIT_TRUE(dialect_catalog_list(&d, cases[i].lists - 1));
        UNIT_TRUE(!dialect_catalog_list(&d, cases[i].lists));
    }
}

static void versions_are_compared(void)
{
    struct dialect a = MYSQL(80036), b = MYSQL(80037), c = MYSQL(80400);
    UNIT_TRUE(dialect_is_older(&a, &b) && !dialect_is_older(&a, &a));
    UNIT_TRUE(dialect_is_same_version(&a, &a) && !dialect_is_same_version(&a, &b));
    UNIT_TRUE(dialect_is_same_series(&a, &b) && !dialect_is_same_series(&b, &c));
    UNIT_TRUE(dialect_is_older_series(&b, &c) && !dialect_is_older_series(&a, &b));
    struct dialect old = MYSQL(80033), other = MARIADB(80036);
    BEGINS(MYSQL, 80034, opens_newer_data);
    UNIT_TRUE(dialect_can_open_data(&a, &b) && dialect_can_open_data(&a, &old));
    UNIT_TRUE(!dialect_can_open_data(&old, &a) && !dialect_can_open_data(&c, &a));
    UNIT_TRUE(!dialect_can_open_data(&other, &a));
}

static void read_only_has_levels_in_mariadb_12(void)
{
    UNIT_TRUE(dialect_of_greeting("12.0.1-MariaDB").has_read_only_levels);
    UNIT_TRUE(!dialect_of_greeting("11.8.9-MariaDB").has_read_only_levels);
    struct dialect calendar = dialect_of_greeting("26.7.0"), last = dialect_of_greeting("9.7.4");
    UNIT_TRUE(!calendar.has_read_only_levels && calendar.has_clone && calendar.recovers_from_log);
    UNIT_TRUE(dialect_is_older_series(&last, &calendar) && last.is_tested && !calendar.is_tested);
    UNIT_TRUE(dialect_is_read_only("1") && dialect_is_read_only("ON"));
    UNIT_TRUE(dialect_is_read_only("NO_LOCK") && dialect_is_read_only("NO_LOCK_NO_ADMIN"));
    UNIT_TRUE(!dialect_is_read_only("0") && !dialect_is_read_only("OFF"));
    UNIT_TRUE(!dialect_is_read_only("") && !dialect_is_read_only(nullptr));
}

UNIT_MAIN("dialect", UNIT_TEST(read_only_has_levels_in_mariadb_12),
          UNIT_TEST(servers_are_identified), UNIT_TEST(capabilities_begin_and_end),
          UNIT_TEST(words_change), UNIT_TEST(mariadb_is_not_a_newer_mysql),
          UNIT_TEST(lists_grow_with_the_version), UNIT_TEST(versions_are_compared))
