"""mysqlbinlog and mariadb-binlog read a node as they read a source, also across a source change (docs/clients.md)."""

import re

import pytest

from harness import BOTH, MARIADB_11, MYSQL, NEWEST, PASSWORD, flavours, wait_until
from harness.binlog import check_copy
from harness.events import Events


def reader(source, at, tls=False, how="--read-from-remote-server"):
    """The command with which the source's own program reads from the node or server `at`."""
    if source.is_mariadb:
        security = ["--ssl", "--skip-ssl-verify-server-cert"] if tls else ["--skip-ssl"]
    else:
        security = ["--ssl-mode=REQUIRED"] if tls else ["--ssl-mode=DISABLED", "--get-server-public-key"]
    return [
        source.bin / "mysqlbinlog",
        "--no-defaults",
        how,
        f"--host={at.host}",
        f"--port={at.port}",
        "--protocol=tcp",
        "--user=repl",
        f"--password={PASSWORD}",
        *security,
    ]


def copy_endlessly(world, source, node, name, first):
    """Starts a reader that copies the files into the new directory `name`."""
    (world.dir / name).mkdir()
    own_id = "--stop-never-slave-server-id" if source.is_mariadb else "--connection-server-id"
    return world.start(
        *reader(source, node),
        "--raw",
        "--stop-never",
        f"{own_id}={world.port()}",
        f"--result-file={world.dir / name}/",
        first,
        log=f"{name}.log",
    )


def check_copies(source, directory, era=""):
    copies = sorted(directory.glob(f"{era}mysql-bin.*"))
    assert [copy.name for copy in copies] == [era + file.name for file in source.binlogs()]
    return all(check_copy(*files) for files in zip(source.binlogs(), copies))


@pytest.mark.timeout(600)
@flavours(full=BOTH, soak=NEWEST)
def test_every_kind_of_event_is_copied_and_printed_as_from_the_source(world, flavour):
    events, cluster = Events(world, flavour, flavour), world.cluster(1)
    source, node = events.source, cluster[1]
    cluster.add_user("repl")
    cluster.follow(source, "start=oldest")
    events.write_first_half()
    events.write_second_half()
    source.restart()  # for a STOP event, and a format description with a time
    source.sql("INSERT INTO ev.marker VALUES (1)")
    node.wait_files_equal(source)
    first, second = source.binlogs()[:2]

    for tls in (False, True):
        copies = world.dir / f"copies-{tls}"
        copies.mkdir()
        world.run(*reader(source, node, tls), "--raw", f"--result-file={copies}/", "--to-last-log", first.name)
        check_copies(source, copies)
        assert len(list(copies.iterdir())) == len(source.binlogs())

    def check_printed(option, file, from_first_gtid=False, **how):
        def printed(at):
            text = world.run(
                *reader(source, at, **how), f"--local-load={world.dir}", "-v", option, file.name, quiet=True
            ).out
            text = re.sub(r"'[^']*/SQL_LOAD_MB-[-0-9a-f]+'", "'file'", text)  # the program chooses a new name each time
            if from_first_gtid:  # MariaDB 11.8 jumps there by its index, and its own events have its server_id
                text = re.sub(r"(?m)^# at .*\n", "", text.partition("\tGTID ")[2])
            return text.splitlines()

        lines = printed(node)
        assert lines == printed(source) and len(lines) > 20

    local = world.run(source.bin / "mysqlbinlog", "--no-defaults", f"--local-load={world.dir}", second, quiet=True).out
    positions = re.findall(r"(?m)^# at (\d+)", local)
    middle = positions[len(positions) // 2 - 1]
    check_printed("--start-position=4", first)
    check_printed(f"--start-position={middle}", second)
    if source.is_mariadb:
        gtid = source.value(f"SELECT BINLOG_GTID_POS('{second.name}', {middle})")
        check_printed(f"--start-position={gtid}", second, from_first_gtid=True)
    else:
        uuid = source.value("SELECT @@server_uuid")
        check_printed(f"--exclude-gtids={uuid}:1-10", first)
        check_printed(f"--exclude-gtids={uuid}:1-30", first, how="--read-from-remote-source=BINLOG-DUMP-GTIDS")

    endless = copy_endlessly(world, source, node, "endless", first.name)
    for row in (2, 4):
        source.sql(f"INSERT INTO ev.marker VALUES ({row}); FLUSH LOGS; INSERT INTO ev.marker VALUES ({row + 1})")
        wait_until(lambda: check_copies(source, world.dir / "endless"))
    assert endless.running


@flavours(full=[MYSQL, MARIADB_11], soak=NEWEST)
def test_the_era_in_a_name_tells_the_files_of_two_sources_apart(world):
    cluster, one, two = world.cluster(1), world.server("one"), world.server("two")
    node = cluster[1]
    cluster.add_user("repl")
    for server in (one, two):
        server.add_user("follower", logged=False)
    one.sql("CREATE DATABASE d; CREATE TABLE d.t (a INT PRIMARY KEY)")
    cluster.follow(one, "start=oldest")
    two.replicate_from(one, "follower")
    one.sql(
        "INSERT INTO d.t VALUES (1); FLUSH LOGS; INSERT INTO d.t VALUES (2); FLUSH LOGS; INSERT INTO d.t VALUES (3)"
    )
    two.catch_up(one)
    node.wait_files_equal(one)
    with_eras = copy_endlessly(world, one, node, "eras", "1.mysql-bin.000001")
    plain = copy_endlessly(world, one, node, "plain", "mysql-bin.000001")
    wait_until(lambda: check_copies(one, world.dir / "eras", "1.") and check_copies(one, world.dir / "plain"))

    two.sql("STOP REPLICA; RESET REPLICA ALL")
    node.holdfast("source", "stop", "--yes")
    cluster.follow(two, "start=oldest")
    two.sql("INSERT INTO d.t VALUES (11); FLUSH LOGS; INSERT INTO d.t VALUES (12)")
    wait_until(lambda: check_copies(two, world.dir / "eras", "2."))
    check_copies(one, world.dir / "eras", "1.")
    assert with_eras.running
    plain.wait(30)  # it would overwrite the first source's files
    assert "Continue with its first file, '2.mysql-bin.000001'" in plain.output
    check_copies(one, world.dir / "plain")

    def writers_of(name):
        return {(event["file"].split("/")[-1], event["server_id"]) for event in node.json("log", "events", name)}

    for name in ("1/mysql-bin.000002", "1.mysql-bin.000002"):
        assert "@1=2\n" in world.run(*reader(one, node), "-v", name, quiet=True).out
        assert writers_of(name) == {("mysql-bin.000002", one.port)}
    assert writers_of("mysql-bin.000002") == {("mysql-bin.000002", two.port)}
    assert world.run(*reader(one, node), "7/mysql-bin.000001", check=False).status > 0
    if one.is_mariadb:
        position = "SELECT BINLOG_GTID_POS('{}', 4)".format
        assert node.value(position("1/mysql-bin.000002")) == one.value(position("mysql-bin.000002"))
        assert node.value(position("mysql-bin.000001")) == two.value(position("mysql-bin.000001"))
    assert [file["era"] for file in node.json("log", "list") if file["gtids"]] == [1, 1, 1, 2, 2]

    replica = world.server("replica")
    replica.replicate_from(node, at=("1/mysql-bin.000001", 4))
    replica.catch_up(two)
    assert replica.replicates() and replica.content() == two.content()
