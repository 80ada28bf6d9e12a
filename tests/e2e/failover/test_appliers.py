"""In managed mode, candidates get parallel appliers unless the operator has chosen otherwise."""
from harness import BOTH, MARIADB, MARIADB_11, MYSQL_8_0, MYSQL_8_4, Topology, Unattended, flavours, holds_for, wait_for


def workers(server):
    return server.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_worker'" if server.is_mariadb
                        else "SELECT COUNT(*) FROM performance_schema.replication_applier_status_by_worker")


@flavours(full=BOTH, soak=[MYSQL_8_0, MARIADB_11, MYSQL_8_4])
def test_they_outlast_restarts_and_source_changes_but_yield_to_the_operator(world):
    t = Unattended(world)
    t.load()

    def check():
        wait_for(lambda: [workers(t.heir), workers(t.third)], [16, 16])
        if t.heir.is_mariadb:
            assert t.heir.value("SELECT @@slave_parallel_mode") == "conservative"
        if world.flavour == "mysql-8.0":
            assert t.source.value("SELECT @@binlog_transaction_dependency_tracking") == "WRITESET"
        t.wait_whole()

    check()
    t.heir.restart()
    check()
    t.source.kill()
    t.wait_failover()
    check()

    name, default = ("slave_parallel_threads", 0) if t.heir.is_mariadb else ("replica_parallel_workers", 4)
    t.third.sql(f"STOP REPLICA; SET GLOBAL {name} = {default}; START REPLICA")
    t.heir.config.write_text(f"{t.heir.config.read_text()}{name} = {default}\n")
    t.heir.restart()
    t.wait_whole()
    holds_for(lambda: [workers(t.heir), workers(t.third)] == [default] * 2, 12)
    t.check_all_equal()


@flavours(full=BOTH)
def test_none_are_added_if_they_could_change_the_commit_order(world):
    t = Topology(world, gates=True, config="loose-replica_preserve_commit_order = OFF")
    before = workers(t.heir)
    t.ops("manage", t.heir, t.third, "--yes", *["--waive", "one_domain"] * t.source.is_mariadb)
    holds_for(lambda: workers(t.heir) == before, 7)


@flavours(full=MARIADB)
def test_conflicting_changes_of_a_keyless_table_are_applied_in_order(world):
    t = Unattended(world)
    t.source.sql("CREATE TABLE hf_load.t (id INT, n BIGINT); INSERT INTO hf_load.t VALUES (0, 1), (1, 1), (1, 1), (2, 1)")
    t.heir.sql("STOP REPLICA SQL_THREAD")
    t.source.sql("; ".join(f"UPDATE hf_load.t SET n = (n * 31 + {n}) % 1000003 WHERE id = {n % 3} LIMIT 1" for n in range(600)))
    t.heir.sql("START REPLICA")
    t.cluster.holdfast("verify", t.heir.address, "--db-user", "ops")
    wait_for(lambda: workers(t.heir), 16)
    t.check_all_equal()
