"""Real replicas with unusual settings or positions. Each is first attached to the source, which shows what is right."""

import re

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    OLDER,
    PASSWORD,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)

TABLE = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)"
FATAL = 1236, 13114  # how replicas of MariaDB and of MySQL show error 1236


def rows_of(server):
    return [row for (row,) in server.sql("SELECT id FROM d.t ORDER BY id")]


def wait_refused(replica):
    wait_for(lambda: replica.replica_status()["Replica_IO_Running"], "No")
    return replica.replica_status()["Last_IO_Errno"]


class Shop:
    """A source and a replica with the same table. The cluster begins later, with follow()."""

    def __init__(self, world, source=(), replica=(), size=1):
        self.world = world
        self.source = world.server("source", options=source, wait=False)
        self.replica = world.server("replica", options=replica)
        self.source.wait_up()
        self.cluster = world.cluster(size)
        self.cluster.add_user("repl")
        self.source.add_user("repl", logged=False)
        for server in self.source, self.replica:
            server.locally(TABLE)

    def follow(self):
        self.cluster.follow(self.source, "start=oldest", "acknowledge=off", user="repl")
        self.node = self.cluster.nodes[-1]
        self.node.wait_files_equal(self.source)

    def insert(self, *ids, first=""):
        self.source.sql(first + "".join(f"INSERT INTO d.t VALUES ({row});" for row in ids))

    def rows(self, server=None):
        return rows_of(server or self.replica)

    def set_position(self, position):
        self.replica.sql(f"STOP REPLICA; RESET MASTER; SET GLOBAL gtid_slave_pos = '{position}'")
        self.replica.locally("DELETE FROM d.t")

    def wait_refused(self):
        return wait_refused(self.replica)

    def check_served_by_both(self, position, rows, then=""):
        for upstream in self.source, self.node:
            self.set_position(position)
            self.replica.sql(
                f"CHANGE MASTER TO MASTER_HOST='{upstream.host}', MASTER_PORT={upstream.port}, MASTER_USER='repl', "
                f"MASTER_PASSWORD='{PASSWORD}', MASTER_USE_GTID=slave_pos, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE {then}"
            )
            wait_for(self.rows, rows, 20)
            if then:
                wait_for(lambda: self.replica.replica_status()["Replica_SQL_Running"], "No")
            holds_for(lambda: self.replica.replica_status()["Last_IO_Errno"] == 0 and self.rows() == rows, 1.5)
        assert not self.cluster.json("alarm", "list")


@flavours(default=MARIADB, full=MYSQL, soak=[MARIADB_11, *OLDER])
def test_a_replica_with_the_server_id_of_the_source_is_refused(world):
    shop = Shop(world)
    shop.replica.sql(f"SET GLOBAL server_id = {shop.source.port}")
    shop.follow()
    shop.insert(1)
    for upstream in shop.source, shop.node:
        shop.replica.replicate_from(upstream)
        assert shop.wait_refused()
    shop.replica.sql("SET GLOBAL server_id = 2; START REPLICA")
    wait_for(shop.rows, [1])


@flavours(full=MYSQL)
def test_a_replica_with_the_server_uuid_of_the_source_is_refused(world):
    shop = Shop(world)
    shop.replica.stop()
    (shop.replica.dir / "data/auto.cnf").write_text((shop.source.dir / "data/auto.cnf").read_text())
    shop.replica.start()
    shop.follow()
    shop.insert(1)
    for upstream in shop.source, shop.node:
        shop.replica.replicate_from(upstream)
        assert shop.wait_refused()
    shop.replica.stop()  # the remedy in the error
    (shop.replica.dir / "data/auto.cnf").unlink()
    shop.replica.start()
    shop.replica.sql("START REPLICA")
    wait_for(shop.rows, [1])


@pytest.mark.parametrize("by", ["gtid", "position"])
@flavours(full=BOTH)
def test_a_replica_is_refused_when_a_server_with_its_id_becomes_the_source(world, protected, by):
    twin = world.server("twin", options=[f"--server-id={protected.heir.port}"])
    protected.cluster.add_user("twin")
    twin.replicate_from(protected.cluster[1], "twin", at=protected.source.position() if by == "position" else None)
    wait_until(lambda: twin.replicates() and twin.replica_status()["Source_Server_Id"])
    protected.switch(protected.heir, "--assume", "starts-read-only")
    protected.source.sql(TABLE)
    assert wait_refused(twin) and "server_id" in twin.replica_status()["Last_IO_Error"]


@flavours(full=MYSQL)
def test_a_replica_is_refused_when_the_server_whose_lost_commit_it_has_is_the_source_again(world, protected):
    def alarms():
        return [alarm["acknowledged"] for alarm in cluster.json("alarm", "list") if alarm["kind"] == "errant_replica"]

    cluster, heir = protected.cluster, protected.heir
    old = protected.source
    protected.switch(heir, "--assume", "starts-read-only")
    replica = world.server("replica")
    uuid = old.value("SELECT @@server_uuid")
    lost = f"{uuid}:{int(re.search(uuid + r':1-(\d+)', heir.gtids())[1]) + 1}"
    replica.sql(f"SET gtid_next = '{lost}'; BEGIN; COMMIT")
    cluster.add_user("ahead")
    replica.replicate_from(cluster[1], "ahead")
    replica.catch_up(heir)
    wait_for(alarms, [False])

    protected.switch(old, "--assume", "starts-read-only")
    assert wait_refused(replica) in FATAL
    old.sql(TABLE)  # the lost GTID now names another transaction
    replica.sql("START REPLICA")
    holds_for(lambda: alarms() == [False], 3)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_at_a_local_gtid_of_the_new_source_skips_nothing(world, protected):
    old, heir = protected.source, protected.heir
    old.sql(TABLE)
    heir.add_user("chained", logged=False)
    chained = world.server("chained")
    chained.replicate_from(heir, "chained")
    chained.catch_up(old)
    heir.sql("FLUSH TABLES")
    chained.catch_up(heir)
    chained.sql("STOP REPLICA")
    old.sql("INSERT INTO d.t VALUES (1); INSERT INTO d.t VALUES (2)")
    heir.catch_up(old)
    heir.sql("FLUSH LOCAL BINARY LOGS")
    protected.switch(heir, "--assume", "starts-read-only", "--allow-errant")
    heir.sql("INSERT INTO d.t VALUES (3)")

    protected.cluster.add_user("chained")
    chained.replicate_from(protected.cluster[1], "chained")
    assert wait_refused(chained) in FATAL and rows_of(chained) == []
    chained.replicate_from(heir, "chained")  # the remedy in the error
    wait_for(lambda: rows_of(chained), [1, 2, 3])
    chained.replicate_from(protected.cluster[1], "chained")
    heir.sql("INSERT INTO d.t VALUES (4)")
    wait_for(lambda: rows_of(chained), [1, 2, 3, 4])


@flavours(full=BOTH)
def test_a_file_name_that_two_sources_have_used_is_not_guessed(world, protected):
    def rotate(server):
        server.sql("FLUSH LOCAL BINARY LOGS")
        return server.position()[0]

    old, heir, node = protected.source, protected.heir, protected.cluster[1]
    old.sql(TABLE)
    heir.catch_up(old)
    while old.position()[0] != heir.position()[0]:
        rotate(min(old, heir, key=lambda server: server.position()))
    place = rotate(heir), 4  # of a dump of the heir
    old.sql("INSERT INTO d.t VALUES (1)")
    assert rotate(old) == place[0]
    old.sql("INSERT INTO d.t VALUES (2)")
    heir.catch_up(old)
    rotate(heir)
    protected.switch(heir, "--assume", "starts-read-only")
    heir.sql("INSERT INTO d.t VALUES (3)")

    replica = world.server("by-position")
    replica.locally(TABLE)
    protected.cluster.add_user("reader")
    replica.replicate_from(node, "reader", at=place)
    assert wait_refused(replica) in FATAL and rows_of(replica) == []
    [former] = re.findall(r"'(\d+/[^']+)'", replica.replica_status()["Last_IO_Error"])
    replica.replicate_from(node, "reader", at=(former, 4))  # the remedy, had the place been the old source's
    wait_for(lambda: rows_of(replica), [2, 3])


@flavours(default=MARIADB, soak=MARIADB_11)
def test_a_strict_replica_is_not_served_across_a_gap_at_the_start_of_the_log(world):
    shop = Shop(world, replica=["--gtid-strict-mode"])
    own = f"0-{shop.source.port}"
    shop.source.sql(f"SET GLOBAL gtid_slave_pos = '{own}-11'")  # as after a restore
    shop.insert(12)
    shop.follow()
    shop.set_position(f"{own}-9")
    for upstream in shop.source, shop.node:
        shop.replica.replicate_from(upstream)
        assert shop.wait_refused() == 1236
    assert not shop.rows()
    shop.check_served_by_both(f"{own}-11", [12])


@flavours(default=MYSQL, soak=OLDER)
def test_a_new_node_knows_that_its_source_has_no_gtids(world):
    without_gtids = ["--gtid-mode=OFF", "--enforce-gtid-consistency=OFF"]
    shop = Shop(world, without_gtids, without_gtids)
    shop.follow()
    assert shop.node.value("SELECT @@gtid_mode") == "OFF"
    shop.replica.replicate_from(shop.node, at=(shop.source.binlogs()[0].name, 4))
    wait_until(shop.replica.replicates)
    shop.insert(1)
    wait_for(shop.rows, [1])


@flavours(full=MYSQL)
def test_a_replica_keeps_running_while_the_source_switches_to_gtids(world):
    shop = Shop(world, ["--gtid-mode=OFF"], ["--gtid-mode=OFF_PERMISSIVE"], size=3)
    shop.follow()
    shop.replica.replicate_from(shop.node, at=(shop.source.binlogs()[0].name, 4))
    shop.insert(1)
    wait_for(shop.rows, [1])
    shop.source.kill_sessions("USER = 'repl' AND COMMAND = 'Sleep'")  # the leader cannot ask at once
    shop.insert(2, first="".join(f"SET GLOBAL gtid_mode = {m};" for m in ("OFF_PERMISSIVE", "ON_PERMISSIVE", "ON")))
    wait_for(shop.rows, [1, 2])
    wait_for(lambda: shop.node.value("SELECT @@gtid_mode"), "ON")
    assert shop.replica.replicates()


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_does_not_get_what_it_filters_on_the_source(world):
    shop = Shop(world, replica=["--replicate-events-marked-for-skip=FILTER_ON_MASTER"])
    shop.follow()
    shop.insert(1, first="SET skip_replication = 1;")
    shop.insert(2)
    shop.check_served_by_both("", [2])
    # The applier skips such rows too, unless the setting has changed since they were received.
    shop.replica.sql("STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=no; START SLAVE IO_THREAD")
    shop.insert(3, first="SET skip_replication = 1;")
    shop.insert(4, first="SET skip_replication = 0;")
    wait_for(lambda: shop.replica.replica_status()["Read_Source_Log_Pos"], shop.source.position()[1])
    shop.replica.sql("STOP SLAVE; SET GLOBAL replicate_events_marked_for_skip = REPLICATE; START SLAVE SQL_THREAD")
    wait_until(lambda: 4 in shop.rows())
    assert shop.rows() == [2, 4]


@pytest.mark.parametrize("when", ["before", "after"])
@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_at_the_unlogged_position_of_the_source_is_served(world, when):
    shop = Shop(world)
    shop.insert(1)
    if when == "after":
        shop.follow()
    shop.source.sql("SET GLOBAL gtid_slave_pos = '0-7-20'")
    shop.insert(21, 22)
    if when == "before":
        shop.follow()
    shop.check_served_by_both("0-7-20", [21, 22])
    shop.source.kill()
    shop.set_position("0-7-20")
    shop.replica.sql("START REPLICA")
    wait_for(shop.rows, [21, 22])


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_may_be_ahead_in_a_domain_whose_end_it_has_passed(world):
    shop = Shop(world, size=3)
    shop.follow()
    own = shop.source.port
    shop.insert(1)
    shop.insert(2, 3, first="SET gtid_domain_id = 1;")
    shop.check_served_by_both("0-7-5", [2], f"UNTIL master_gtid_pos = '0-{own}-1,1-{own}-1'")


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_that_ignores_duplicates_may_be_ahead(world):
    shop = Shop(world, replica=["--gtid-ignore-duplicates"])
    shop.follow()
    shop.insert(1)
    shop.insert(2, first="SET gtid_domain_id = 1;")
    shop.check_served_by_both(f"0-{shop.source.port}-5", [2])


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_domain_that_the_source_has_deleted_refuses_nobody(world):
    shop = Shop(world)
    shop.follow()
    source, own = shop.source, shop.source.port
    shop.insert(1, first="SET gtid_domain_id = 1;")
    shop.insert(2)
    source.sql("FLUSH BINARY LOGS")
    shop.node.wait_files_equal(source)
    wait_until(lambda: source.sql("PURGE BINARY LOGS TO 'mysql-bin.000002'") or len(source.binlogs()) == 1)
    source.sql("FLUSH BINARY LOGS DELETE_DOMAIN_ID = (1)")
    shop.insert(3, 4)
    for position in f"0-{own}-2,1-7-9", f"0-{own}-2,1-{own}-1", f"0-{own}-2":
        shop.check_served_by_both(position, [4])


@flavours(full=MARIADB_11)
def test_a_replica_can_stop_before_a_transaction(world):
    shop = Shop(world)
    shop.follow()
    shop.insert(1, 2, 3)
    shop.check_served_by_both("", [1], f"UNTIL SQL_BEFORE_GTIDS = '0-{shop.source.port}-2'")


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_a_replica_that_lacks_what_the_source_has_imported_is_refused(world):
    shop = Shop(world)
    shop.follow()
    shop.insert(1)
    imported = "11111111-1111-1111-1111-111111111111:1-5"
    shop.source.sql(f"SET GLOBAL gtid_purged = '+{imported}'")
    wait_for(lambda: shop.node.gtids(shop.source), shop.source.gtids())
    for upstream in shop.source, shop.node:
        shop.replica.replicate_from(upstream)
        assert shop.wait_refused() and imported in shop.replica.replica_status()["Last_IO_Error"]
    shop.replica.sql(f"SET GLOBAL gtid_purged = '+{imported}'; START REPLICA")
    wait_for(shop.rows, [1])


@flavours(full=BOTH)
def test_a_replica_may_have_a_long_host_name(world):
    shop = Shop(world, replica=["--report-host=" + "h" * 255])
    shop.follow()
    shop.insert(1)
    shop.replica.replicate_from(shop.node)
    wait_for(shop.rows, [1], 20)
