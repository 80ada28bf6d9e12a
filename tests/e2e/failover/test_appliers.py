"""Only the operator configures parallel appliers. Holdfast advises them when a candidate lags."""

from harness import MARIADB, Unattended, flavours, wait_for
from harness.topology import PARALLEL_APPLIERS


def workers(server):
    return server.value(
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_worker'"
        if server.is_mariadb
        else "SELECT COUNT(*) FROM performance_schema.replication_applier_status_by_worker"
    )


@flavours(full=MARIADB)
def test_they_are_advised_only_for_a_lagging_candidate_that_has_none(world):
    t = Unattended(world, config="loose-replica_parallel_workers = 1")
    name = "slave_parallel_threads" if t.heir.is_mariadb else "replica_parallel_workers"
    t.third.sql(f"STOP REPLICA; SET GLOBAL {name} = 4; START REPLICA")

    def findings():
        rows = [row for row in t.cluster.any().rows("SHOW SERVER CONDITIONS") if row["Name"] == "lag"]
        return {int(row["Server_id"]): f"{name} = 16" in str(row) for row in rows}

    with t.heir.connect() as first, t.third.connect() as second, world.allow_checks():
        for session in first, second:
            session.sql("LOCK TABLES hf_load.commits READ")
        t.source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
        wait_for(findings, {t.heir.port: True, t.third.port: False})
    assert workers(t.heir) <= 1 and t.source.value(f"SELECT @@{name}") <= 1


@flavours(full=MARIADB)
def test_conflicting_changes_of_a_keyless_table_are_applied_in_order(world):
    t = Unattended(world, config=PARALLEL_APPLIERS)
    t.source.sql(
        "CREATE TABLE hf_load.t (id INT, n BIGINT); INSERT INTO hf_load.t VALUES (0, 1), (1, 1), (1, 1), (2, 1)"
    )
    t.heir.sql("STOP REPLICA SQL_THREAD")
    t.source.sql(
        "; ".join(f"UPDATE hf_load.t SET n = (n * 31 + {n}) % 1000003 WHERE id = {n % 3} LIMIT 1" for n in range(600))
    )
    t.heir.sql("START REPLICA")
    t.cluster.holdfast("verify", t.heir.address, "--db-user", "ops")
    wait_for(lambda: workers(t.heir), 16)
    t.check_all_equal()
