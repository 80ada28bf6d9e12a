"""What a client claims is not a fact about anyone else: a server_id, a GTID set, a lock name or a word in a row."""

import contextlib
import struct

import pytest

from harness import BOTH, MARIADB, MYSQL, PASSWORD, SqlError, Unattended, flavours, holds_for, wait_for, wait_until
from harness.sql import SqlConnection


def dump_as(node, user, server_id, program, uuid=""):
    """Asks for the binlog as a replica does, and waits for the first answer."""
    with (
        contextlib.suppress(SqlError),
        SqlConnection(host=node.host, port=node.port, user=user, password=PASSWORD, program_name=program) as connection,
    ):
        connection.query(
            f"SET @master_binlog_checksum = 'CRC32', @mariadb_slave_capability = 4, @slave_uuid = '{uuid}'"
        )
        connection._execute_command(0x12, struct.pack("<IHI", 4, 2, server_id))
        connection._read_packet()


def add_limited_account(cluster):
    cluster.add_user("cdc")
    cluster.any().sql("ALTER USER cdc TABLES 'shop.orders'")
    for node in cluster:
        wait_until(lambda: "shop.orders" in str(node.sql("SHOW USERS")))


def marked(cluster):
    return [server["server_id"] for server in cluster.json("server", "list") if server["filtered"]]


@flavours(full=MARIADB, soak=BOTH)
def test_a_claimed_server_id_marks_no_server(world, topology):
    cluster = topology.cluster
    add_limited_account(cluster)
    for server_id in (*(int(node.value("SELECT @@server_id")) for node in cluster), topology.third.port, 0, 77):
        for node in cluster:
            dump_as(node, "cdc", server_id, "mysqld")
    assert not marked(cluster)

    for node in cluster:  # as an upgraded cluster may have it
        cluster.holdfast("sql", f"ALTER SERVER {node.value('SELECT @@server_id')} READS FILTERED")
    topology.switch(topology.heir)


@flavours(full=BOTH)
def test_a_claimed_server_id_does_not_disconnect_the_real_replica(world, topology):
    replica = topology.heir
    add_limited_account(topology.cluster)
    for node in topology.cluster:
        dump_as(
            node, "cdc", replica.port, "reader", "" if replica.is_mariadb else replica.value("SELECT @@server_uuid")
        )
    holds_for(replica.replicates, 2)


@flavours(full=MYSQL, soak=BOTH)
@pytest.mark.parametrize("name_has_leaked", [pytest.param(False, marks=pytest.mark.full), True])
def test_named_locks_do_not_prevent_a_failover(world, name_has_leaked):
    topology = Unattended(world)
    name = topology.cluster.lock_name("role") if name_has_leaked else "holdfast_role"
    topology.source.add_user("guest", "USAGE ON *.*")

    def squat(server):
        while not world.closing.wait(0.01):
            with contextlib.suppress(SqlError, OSError), server.connect("guest", password=PASSWORD) as session:
                while not world.closing.is_set():
                    session.sql(f"DO GET_LOCK('{name}', 1), SLEEP(0.05 * (IS_USED_LOCK('{name}') <=> CONNECTION_ID()))")

    for server in (topology.heir, topology.third):
        for _ in range(5):
            world.supervise(lambda server=server: squat(server))
        wait_for(lambda: server.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'guest'"), 5)
    if not name_has_leaked:
        topology.ops("rejoin", topology.heir)
    topology.load()
    topology.switch_off(topology.source)
    topology.wait_failover()


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.parametrize("change", ["UPDATE shop.t SET v = 2", "ALTER TABLE shop.t ADD w INT"], ids=["row", "metadata"])
def test_the_locks_of_a_reader_do_not_prevent_a_failover(world, change):
    topology = Unattended(world)
    topology.source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, v INT); INSERT INTO shop.t VALUES (1, 1)"
    )
    topology.source.add_user("guest", "SELECT ON shop.*")
    topology.load()
    with contextlib.ExitStack() as readers:
        for server in (topology.heir, topology.third):
            server.catch_up(topology.source)
            reader = readers.enter_context(server.connect("guest", password=PASSWORD))
            reader.sql("BEGIN; SELECT * FROM shop.t LOCK IN SHARE MODE")
        topology.source.sql(change)
        topology.switch_off(topology.source)
        topology.wait_failover()


@flavours(full=MARIADB, soak=BOTH)
def test_a_flush_behind_a_long_query_does_not_prevent_a_failover(world):
    topology = Unattended(world)
    topology.load()
    topology.wait_writes()
    for server in (topology.heir, topology.third):
        server.catch_up(topology.source)
        for sql, state in (
            ("SELECT SLEEP(200) FROM hf_load.commits LIMIT 1", "User sleep"),
            ("FLUSH LOCAL TABLES hf_load.commits", "Waiting for table%"),
        ):
            world.background(server.sql, sql, timeout=200)
            wait_until(lambda: server.sql(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '{state}'"))
    topology.wait_writes()
    topology.switch_off(topology.source)
    topology.wait_failover()


@flavours(full=MYSQL, soak=BOTH)
def test_idle_connections_do_not_prevent_a_failover(world):
    topology = Unattended(world)
    topology.source.add_user("guest", "USAGE ON *.*")
    for server in (topology.heir, topology.third):
        server.catch_up(topology.source)
        wait_until(
            lambda: (
                server.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER LIKE 'holdfast_failover%'")
                >= 3
            )
        )
    with contextlib.ExitStack() as idle:
        for server in (topology.heir, topology.third):
            with contextlib.suppress(SqlError):
                while True:
                    idle.enter_context(server.connect("guest", password=PASSWORD))
        topology.switch_off(topology.source)
        wait_for(lambda: topology.change()["step"], "done")


def cut_as_gate(topology, server, gtids):
    topology.cluster.leader().sql(
        f"ALTER SERVER {server.port} CUT '{gtids}' TABLES ''", user=f"gate_{server.port}", password=PASSWORD
    )


@flavours(full=BOTH)
def test_a_gate_cuts_only_its_own_unacknowledged_transactions(world):
    topology = Unattended(world)
    cluster, old = topology.cluster, topology.source
    origins = {
        s: f"0-{s.port}-{{}}..{{}}" if s.is_mariadb else s.value("SELECT @@server_uuid") + ":{}-{}"
        for s in topology.servers
    }
    topology.load()
    topology.switch_off(old)
    topology.wait_failover()
    own = origins[old].format(90000, 90001)
    for gtids in (
        origins[topology.source].format(1, 999999999),
        origins[topology.source].format(90000, 90001),
        origins[topology.heir].format(90000, 90001),
        origins[old].format(1, 2),
        origins[old].format(90000, 2**62),
        "nonsense",
    ):
        with pytest.raises(SqlError, match="only its own"):
            cut_as_gate(topology, old, gtids)

    cut_as_gate(topology, old, own)
    cluster.holdfast("sql", f"ALTER SERVER {old.port} SET filtered = 1")
    assert own in cluster.holdfast("server", "clear", old.port, "--dry-run").out
    cluster.refused("loss_not_accepted", "server", "clear", old.port)
    cluster.holdfast("server", "clear", old.port, "--accept-data-loss", "the gate lied")
    assert not cluster.any().rows("SHOW SOURCE CHANGES")[0]["Cut"] and not marked(cluster)

    topology.switch_on(old)
    topology.wait_whole()
    with pytest.raises(SqlError, match="only its own"):
        cut_as_gate(topology, old, own)


@flavours(full=MARIADB, soak=BOTH)
def test_a_row_that_looks_like_the_mark_of_a_release_does_not_prevent_the_rewind(world):
    topology = Unattended(world)
    old = topology.source
    old.sql("CREATE TABLE hf_load.notes (id INT PRIMARY KEY, note TEXT)")
    topology.wait_rewindable()
    topology.cluster.holdfast("source", "stop", "--yes")
    world.background(
        old.sql, "INSERT INTO hf_load.notes VALUES (1, \"CREATE USER IF NOT EXISTS 'holdfast_released'@'localhost'\")"
    )
    wait_for(old.waiting_commits, 1)
    topology.switch_off(old)
    topology.promote(topology.heir)
    topology.switch_on(old)
    topology.wait_whole()
    assert not old.sql("SELECT * FROM hf_load.notes")


@flavours(default=MARIADB)
def test_no_role_but_admin_changes_the_cluster_or_speaks_for_a_server(world):
    cluster = world.cluster(1)
    world.followed_source(cluster)
    changes = [
        "SET GLOBAL holdfast_failover = 'off'",
        "CREATE USER another",
        "ALTER SERVER 8 GATE ON",
        "ALTER SERVER 7 SET address = 'elsewhere:3306'",
        "ALTER SERVER 7 READS FILTERED",
        "ALTER SERVER 7 CLEAR MARKS",
        "ALTER SERVER 7 CLEAR CUTS",
        "TRUST SERVER 'db1'",
        "REPORT LOGIN AT 'db1' KEY 'tls:none'",
        "REPORT ACCEPTED LOSS 'x' REASON 'y'",
    ]
    for user, role in ("watcher", "monitor"), ("reader", "replica"), ("gate_7", "gate"):
        cluster.add_user(user, role)
        for statement in changes + ["SHOW BINLOG EVENTS"] * (role != "replica"):
            with pytest.raises(SqlError, match="1227"):
                cluster[1].sql(statement, user=user, password=PASSWORD)
    assert not cluster[1].rows("SHOW LOGIN POLICY FOR 'db1'", user="watcher", password=PASSWORD)[0]["Lock_secret"]


@flavours(full=MARIADB)
@pytest.mark.parametrize(
    "statement, number",
    [("CREATE USER pay IDENTIFIED BY 'private'", 1396), ("INSERT INTO hf_load.t VALUES ('private')", 1062)],
    ids=["password", "row"],
)
def test_the_error_of_an_applier_does_not_reveal_the_binlog(topology, statement, number):
    topology.source.sql("CREATE TABLE hf_load.t (name CHAR(10) PRIMARY KEY)")
    topology.third.catch_up(topology.source)
    topology.third.locally(statement)
    topology.source.sql(statement)

    def shown():
        return str([topology.cluster.leader().sql(f"SHOW {what}") for what in ("TOPOLOGY", "PROBLEMS")])

    wait_until(lambda: "private" in shown() or f"error {number}" in shown())
    assert "private" not in shown() + topology.cluster.log_text()


@pytest.mark.background
@flavours(full=MARIADB)
def test_an_event_with_the_same_checksum_does_not_silently_disable_another(topology):
    assert topology.source.value("SELECT CRC32('hf_load.plumless') = CRC32('hf_load.buckeroo')")
    topology.source.sql(
        "CREATE EVENT hf_load.plumless ON SCHEDULE EVERY 1 HOUR DO DO 1;"
        "CREATE EVENT hf_load.buckeroo ON SCHEDULE EVERY 1 HOUR DISABLE DO DO 1"
    )
    topology.switch(topology.heir)
    wait_until(lambda: "events" in topology.conditions(topology.source), 30)
