"""Errant transactions: those that change no data are filled in, and a node refuses what the source refuses."""

from harness import BOTH, MANAGEABLE, MARIADB, MARIADB_11, MYSQL, MYSQL_5_7, MYSQL_8_0, flavours, wait_for, wait_until

HARMLESS = "FLUSH TABLES; /* nightly */ analyze table hf_load.commits; FLUSH PRIVILEGES"


def commit_locally(server, text):
    server.locally(f"SET sql_log_bin = 1; {text}")


def examine(topology, server, **options):
    return topology.cluster.json(*topology.ops_words("check", server, "--assume=trusted-host"), **options)


def purge(server):
    server.sql("FLUSH LOCAL BINARY LOGS")
    wait_until(lambda: server.sql(f"PURGE BINARY LOGS TO '{server.binlogs()[-1].name}'") or len(server.binlogs()) == 1)


@flavours(default=MYSQL, soak=[MYSQL_8_0, MYSQL_5_7])
def test_only_transactions_that_change_no_data_are_filled_in(protected):
    source, heir, third = protected.servers
    commit_locally(heir, HARMLESS)
    commit_locally(third, f"SET GTID_NEXT = '{third.value('SELECT @@server_uuid')}:7'; BEGIN; COMMIT")
    protected.load().stop()
    assert f"holdfast replica fill {heir.address}" in protected.ops("check", heir, "--assume=trusted-host").out
    protected.ops("rejoin", heir)

    before = source.gtids()
    protected.ops("fill", heir, third, "--dry-run")
    assert source.gtids() == before
    protected.ops("fill", heir, third)
    for replica in (heir, third):
        wait_for(lambda: examine(protected, replica)["errant"], 0)

    before = source.gtids()
    commit_locally(heir, "FLUSH TABLES")
    commit_locally(third, "FLUSH TABLES; INSERT INTO hf_load.commits VALUES (1, 0, ''); FLUSH TABLES")
    protected.refused("errant_transactions", "fill", heir, third)
    protected.refused("errant_transactions", "rejoin", third)
    purge(heir)
    protected.refused("errant_transactions", "fill", heir)
    assert source.gtids() == before


@flavours(full=MARIADB, soak=MARIADB_11)
def test_mariadb_finds_errant_transactions_in_any_of_its_files(protected):
    source, heir, third = protected.servers
    source.sql("SET GLOBAL gtid_strict_mode = OFF")
    commit_locally(heir, HARMLESS)
    commit_locally(third, "SET binlog_format = STATEMENT; ANALYZE DELETE FROM hf_load.commits")
    for _ in range(2):
        for replica in (heir, third):
            replica.sql("FLUSH BINARY LOGS")
        protected.load().stop()
    for replica in (heir, third):
        replica.catch_up(source)
        commit_locally(replica, "FLUSH TABLES")

    report = examine(protected, heir)
    assert report["harmless"] and [event["type"] for event in report["events"]] == ["Gtid", "Query"] * 4
    assert not examine(protected, third)["harmless"]
    assert "Nothing needs to be filled in" in protected.ops("fill", heir).out
    protected.ops("rejoin", heir)

    purge(heir)
    commit_locally(heir, "FLUSH TABLES")
    assert not examine(protected, heir)["harmless"]


@flavours(full=BOTH, soak=MANAGEABLE)
def test_a_node_refuses_a_replica_only_if_the_source_does(topology):
    cluster = topology.cluster
    topology.waive(
        "gtid_strict_mode"
    )  # or the check that follows the switchover may enable it again, after the unmanage
    cluster.add_user("repl")
    topology.switch(topology.heir)
    source, former = topology.source, topology.third
    cluster.holdfast("source", "unmanage")
    if former.is_mariadb:
        former.sql("SET GLOBAL gtid_strict_mode = OFF")

    def is_served(upstream):
        """Does the former source get a new commit from there?"""
        former.replicate_from(upstream, tls=False)
        row = next(topology.ledger.ids)
        source.sql(f"INSERT INTO hf_load.commits VALUES ({row}, 0, '')")
        wait_until(
            lambda: (
                former.sql(f"SELECT 1 FROM hf_load.commits WHERE id = {row}")
                or former.replica_status()["Last_IO_Errno"] in (1236, 13114)
            )
        )
        return former.replicates()

    def check(served):
        assert examine(topology, former, check=False)["served"] == served
        assert [is_served(source), is_served(cluster[2])] == [served, served]

    source.sql("CREATE DATABASE first_of_the_new_source")
    former.catch_up(source)
    commit_locally(former, "CREATE DATABASE errant")  # the leader would fill in a harmless transaction
    check(served=True)
    if not former.is_mariadb:
        wait_until(lambda: any(row["errant"] for row in cluster.json("server", "list")))

    former.sql("STOP REPLICA")
    if former.is_mariadb:
        commit_locally(former, "SET gtid_seq_no = 9000; FLUSH TABLES; SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos")
    else:
        commit_locally(former, f"SET GTID_NEXT = '{source.value('SELECT @@server_uuid')}:9000'; BEGIN; COMMIT")
    check(served=False)


@flavours(full=MARIADB)
def test_a_flush_in_a_replicas_own_domain_needs_no_rebuild(protected):
    protected.heir.sql("SET gtid_domain_id = 3; FLUSH PRIVILEGES")
    checked = protected.cluster.json(*protected.ops_words("check", protected.heir), check=False)
    assert checked["harmless"] and checked["served"] and checked["may_rejoin"]


@flavours(full=MYSQL)
def test_the_alarm_ends_although_the_replica_is_gone_before_the_fill(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    replica = world.replica(cluster.leader())
    replica.sql("STOP REPLICA")
    commit_locally(replica, "FLUSH PRIVILEGES; START REPLICA")
    wait_until(lambda: any(row["errant"] for row in cluster.json("server", "list")))
    replica.sql("STOP REPLICA")
    source.sql(f"SET GTID_NEXT = '{replica.value('SELECT @@server_uuid')}:1'; BEGIN; COMMIT")
    wait_until(lambda: not any(row["errant"] for row in cluster.json("server", "list")), 10)
