"""An account with --hold keeps binlog files for its readers, and never at the cost of a disk."""

import re
import shlex

from harness import (
    MARIADB,
    MYSQL,
    NEWEST,
    PASSWORD,
    Reader,
    SmallDisk,
    Uploads,
    flavours,
    holds_for,
    need,
    printed,
    printed_line,
    wait_for,
    wait_until,
)


class Site:
    """A cluster whose retention wants to keep only the newest file, and the account `cdc`."""

    def __init__(self, world, cluster, *hold):
        self.world, self.cluster = world, cluster
        self.source = world.protected_source(cluster)
        self.source.sql("CREATE DATABASE shop; CREATE TABLE shop.notes (id SERIAL, note LONGBLOB)")
        cluster.holdfast("user", "add", "cdc", *hold, input=PASSWORD)
        self.set("replica_grace=1", "replica_margin=0", "max_binlog_total_size=1")

    def set(self, *settings):
        for setting in settings:
            self.cluster.holdfast("setting", "set", setting)

    def write(self, files, size=1000):
        """Closes so many files. Returns the number of the newest one."""
        for _ in range(files):
            self.source.sql(f"INSERT INTO shop.notes (note) VALUES (REPEAT('x', {size})); FLUSH BINARY LOGS")
        newest = number(self.source.binlogs()[-1].name)
        wait_until(lambda: all(number(node.binlogs()[-1].name) == newest for node in self.cluster))
        return newest

    def reader(self, server_id, node, file):
        option = "--stop-never-slave-server-id" if self.source.is_mariadb else "--connection-server-id"
        return self.world.start(
            need(self.source.flavour) / "bin/mysqlbinlog",
            "-R",
            "-h",
            node.host,
            "-P",
            node.port,
            "-ucdc",
            f"-p{PASSWORD}",
            "--stop-never",
            f"{option}={server_id}",
            "--raw",
            f"--result-file={self.world.dir}/copy-{server_id}-",
            f"mysql-bin.{file:06}",
            log=f"reader{server_id}.log",
        )

    def places(self):
        return {row["server_id"]: (row["state"], number(row["file"])) for row in self.cluster.json("user", "holds")}

    def oldest(self):
        return max(number(node.binlogs()[0].name) for node in self.cluster)

    def purge(self, *words):
        self.cluster.holdfast("log", "purge", "--to", self.source.binlogs()[-1].name, *words, check=False)

    def alarms(self):
        return [p["text"] for p in self.cluster.json("status")["problems"] if p["kind"] == "hold_given_up"]

    def is_at_risk(self):
        return any(p["kind"] == "hold_at_risk" for p in self.cluster.json("status")["problems"])


def number(file):
    return int(file.rsplit(".", 1)[1])


def words(line):
    return shlex.split(line)[1:]


@flavours(full=MARIADB, soak=MYSQL)
def test_each_reader_keeps_its_place_whatever_the_nodes_do(world):
    cluster = world.cluster()
    site = Site(world, cluster, "--hold", "1h")
    Reader(cluster.any()).follow(printed("readers.md", "holdfast user set cdc --hold", "holdfast user holds"))
    site.write(2)
    wait_for(site.places, {None: ("no reader yet", 1)})  # as during a first snapshot
    holds_for(lambda: site.purge() or site.oldest() == 1, 3)

    # A reader that was sent a file may not have processed it.
    site.set("replica_grace=3600")
    slow, fast = site.reader(5401, cluster[1], 1), site.reader(5402, cluster[2], 2)
    left_at = site.write(2)
    wait_until(lambda: len(site.places()) == 2)
    holds_for(lambda: site.places()[5401] == ("connected", 1) and site.places()[5402][1] <= 2, 14)
    site.set("replica_grace=1")
    wait_for(site.places, {5401: ("connected", left_at), 5402: ("connected", left_at)})
    cluster.refused("reader_connected", *words(printed_line("readers.md", "holdfast user release")))

    slow.kill()
    fast.kill()
    wait_for(site.places, {5401: ("away", left_at), 5402: ("away", left_at)})
    fast = site.reader(5402, cluster[3], left_at)
    newest = site.write(3)
    cluster.holdfast("member", "lead", cluster.followers()[0].id)
    wait_for(site.places, {5401: ("away", left_at), 5402: ("connected", newest)})
    fast.kill()
    for node in cluster:
        node.kill()
    cluster.start()
    cluster.wait_protected()
    cluster.leader().sql("RENAME USER cdc TO other; RENAME USER other TO cdc")
    wait_for(site.oldest, left_at)
    holds_for(lambda: site.purge() or site.oldest() == left_at, 4)

    # A reader comes back for an earlier file than its place, and has read all before the leader looks.
    site.set("replica_grace=3600")
    fast = site.reader(5402, cluster[1], left_at + 1)
    wait_for(lambda: site.places()[5402], ("connected", left_at + 1))
    fast.kill()
    site.set("replica_grace=1")
    cluster.holdfast(*words(printed_line("readers.md", "holdfast user release")))
    wait_for(site.oldest, left_at + 1)
    assert list(site.places()) == [5402]
    cluster.holdfast("user", "set", "cdc", "--hold", "off")
    wait_for(site.oldest, newest)
    assert site.places() == {} and site.alarms() == []


@flavours(full=MARIADB, soak=NEWEST)
def test_a_replica_that_was_away_during_a_switchover_and_a_purge_gets_everything(world, topology):
    cluster = topology.cluster
    topology.set("replica_grace=1")
    topology.set("replica_margin=0")
    cluster.holdfast("user", "add", "cdc", "--hold", "7d", input=PASSWORD)
    topology.source.sql("FLUSH BINARY LOGS; CREATE DATABASE shop")
    reader = world.server("reader")
    reader.replicate_from(cluster[1], user="cdc")
    reader.catch_up(topology.source)
    left_at = f"1/{topology.source.binlogs()[-1].name}"
    wait_for(lambda: [row["file"] for row in cluster.json("user", "holds")], [left_at])
    reader.sql("STOP REPLICA")

    topology.source.sql("CREATE TABLE shop.a (id INT); FLUSH BINARY LOGS")
    topology.switch(topology.heir)
    topology.source.sql("CREATE TABLE shop.b (id INT); FLUSH BINARY LOGS; CREATE TABLE shop.c (id INT)")
    topology.set("max_binlog_total_size=1")

    def oldest():
        return "{era}/{file}".format(**cluster.json("log", "list")[0])

    wait_for(oldest, left_at)
    holds_for(lambda: oldest() == left_at, 12)
    reader.replicate_from(cluster[2], user="cdc")
    reader.catch_up(topology.source)
    assert len(reader.sql("SHOW TABLES FROM shop")) == 3
    wait_for(oldest, f"2/{topology.source.binlogs()[-1].name}")


@flavours(full=MARIADB)
def test_a_move_says_that_the_hold_stays_behind_and_a_rebuild_keeps_it(world, topology):
    cluster, replica = topology.cluster, topology.third
    cluster.refused("usage", "user", "add", "eye", "--role", "monitor", "--hold", "1d", input=PASSWORD)
    cluster.holdfast("user", "add", "held", "--hold", "1d", input=PASSWORD)
    replica.replicate_from(cluster.leader(), "held")
    wait_until(replica.replicates)
    moved = cluster.holdfast("replica", "move", replica.address, "--db-user", "ops")
    advice = re.search(r"holdfast (user set \S+ --hold) TIME", moved.err)[1]
    cluster.holdfast(*advice.split(), "2d")
    cluster.holdfast("replica", "add", replica.address, "--replace", "--yes", "--db-user", "ops")
    assert sorted(user["hold_seconds"] for user in cluster.json("user", "list") if user["hold_seconds"]) == [
        86400,
        172800,
    ]


@flavours(full=MARIADB)
def test_a_hold_is_given_up_for_its_size_its_time_and_a_forced_purge(world):
    cluster = world.cluster()
    site = Site(world, cluster, "--hold", "1h", "--hold-max", "1M")
    cluster.refused("usage", "user", "set", "cdc", "--hold-max", "1X")
    cluster.refused("invalid_argument", "user", "set", "repl", "--hold-max", "1G")

    def come_and_go():
        at = number(site.source.binlogs()[-1].name)
        reader = site.reader(7, cluster[1], at)
        wait_for(site.places, {7: ("connected", at)})
        reader.kill()
        wait_for(site.places, {7: ("away", at)})
        return at

    # A reader that keeps up does not lose its hold, however much is written within replica_grace.
    site.set("replica_grace=3600")
    reader = site.reader(7, cluster[1], 1)
    wait_until(lambda: 7 in site.places())
    holds_for(lambda: site.places() == {7: ("connected", 1)}, 11)
    for _ in range(4):
        newest = site.write(2, 200000)
        wait_until(lambda: site.places()[7][1] >= newest - 2)
    assert site.alarms() == [] and not site.is_at_risk()
    site.set("replica_grace=1")
    wait_for(site.places, {7: ("connected", newest)})
    reader.kill()
    wait_for(site.places, {7: ("away", newest)})

    site.write(4, 200000)
    wait_until(site.is_at_risk)
    assert site.alarms() == []
    newest = site.write(2, 200000)
    wait_for(site.oldest, newest)
    assert site.places()[7][0] == "given up" and "--hold-max" in site.alarms()[0] and not site.is_at_risk()

    come_and_go()
    site.write(1)
    site.purge("--force")
    wait_until(lambda: "by force" in site.alarms()[-1])

    at = come_and_go()
    newest = site.write(1)
    cluster.holdfast("user", "set", "cdc", "--hold", "20s")
    wait_until(site.is_at_risk)
    assert site.oldest() == at and len(site.alarms()) == 2
    wait_for(site.oldest, newest)
    holds_for(lambda: len(site.alarms()) == 3 and "away for longer" in site.alarms()[2], 3)


@flavours(full=MARIADB)
def test_a_hold_gives_way_before_a_followers_disk_fills(world):
    cluster = world.cluster(start=False)
    disk = SmallDisk(world, cluster[3])
    cluster.start()
    if cluster.leader() is cluster[3]:
        cluster.holdfast("member", "lead", 1)
    site = Site(world, cluster, "--hold", "7d")
    site.source.sql("FLUSH BINARY LOGS; FLUSH BINARY LOGS")
    with world.load(site.source, clients=1):
        disk.fill(0.08)
        wait_until(site.is_at_risk)
        holds_for(lambda: site.places() == {None: ("no reader yet", 1)}, 12)
        disk.empty()
        disk.fill(0.04)
        wait_until(lambda: number(cluster[1].binlogs()[0].name) > 1)
        assert "disk" in site.alarms()[0]
        world.ledger.wait_commits()


@flavours(full=MARIADB)
def test_with_an_archive_held_files_leave_the_nodes_and_do_not_expire(world):
    cluster = world.cluster()
    site = Site(world, cluster, "--hold", "7d")
    uploads = Uploads(world, cluster).set()
    site.set("archive_expire=1")
    newest = site.write(3)
    wait_for(site.oldest, newest)
    holds_for(lambda: number(uploads.show()["archive"]["oldest_file"]) == 1, 15)
    site.reader(7, cluster[1], 1)
    wait_until(lambda: number(uploads.show()["archive"]["oldest_file"]) > 1, 100)
    assert (world.dir / "copy-7-mysql-bin.000002").stat().st_size == site.source.binlogs()[1].stat().st_size
    assert site.alarms() == []
