"""A power cut has damaged the end of the source's binlog. The tests kill the server and edit the file."""

import struct

import pytest

from harness import BOTH, MARIADB, MARIADB_11, MYSQL, Topology, flavours, holds_for, wait_for, wait_until
from harness.disk import SickDisk
from gate.test_gate import gated, lone_source, server_command, wait_rejoined, writes

BLOCK = 4096


def zero(data, begin, end):
    data[begin:end] = bytes(end - begin)


def truncate(data, end):
    del data[end:]


# Each function gets the file, and the offset of its last transaction, which is one row of three blocks.
TEARS = {
    "short": lambda data, last: truncate(data, last + BLOCK),
    "zeros": lambda data, last: zero(data, last + BLOCK, len(data)),
    "only_zeros": lambda data, last: zero(data, last, len(data)),
    "hole_over_header": lambda data, last: zero(data, last + 30, last + BLOCK),
    "hole_in_row": lambda data, last: zero(data, last + BLOCK, last + 2 * BLOCK),
    "last_checksum": lambda data, last: zero(data, len(data) - 4, len(data)),
}


def transactions(data):
    """The offsets of the GTID events."""
    at, found = 4, []
    while at < len(data):
        kind, size = struct.unpack_from("<4xB4xI", data, at)
        found += [at] * (kind in (33, 162))
        at += size
    return found


def tear(source, shape):
    """Returns the file and its new content."""
    file = source.binlogs()[-1]
    data = bytearray(file.read_bytes())
    TEARS[shape](data, transactions(data)[-1])
    file.write_bytes(data)
    return file, data


def add_table(source):
    source.sql("CREATE TABLE hf_load.t (id INT PRIMARY KEY, text LONGBLOB)")


def insert(number, blocks=3):
    return f"INSERT INTO hf_load.t VALUES ({number}, REPEAT('x', {blocks * BLOCK}))"


def ids(server):
    return [number for (number,) in server.sql("SELECT id FROM hf_load.t ORDER BY id")]


def wait_fenced(cluster):
    """The leader stores the settings that protect has made a moment after that command has ended."""
    cluster.wait_variable("source_rewindable", "^yes$")
    wait_until(lambda: "not infinite" not in cluster.variable("source_fenced_reason"))


def crash_with_waiting(cluster, source, *statements):
    """The source dies while these commits are in its binlog, and the cluster has none of them."""

    def logged():
        return sum(len(transactions(file.read_bytes())) for file in source.binlogs()[first:])

    first = len(source.binlogs()) - 1  # older files may be torn
    wait_fenced(cluster)
    cluster.holdfast("source", "stop", "--yes")
    for count, statement in enumerate(statements, logged() + 1):
        source.world.background(source.sql, statement)
        wait_for(logged, count)
        holds_for(lambda: logged() == count, 0.1)  # the rest of the transaction is written
    source.kill()


def restart(cluster, source):
    source.start()
    cluster.holdfast("source", "start")


def saved_ends(source):
    return list(source.dir.glob("binlog/torn-*"))


# ---- with the gate


@flavours(default=MARIADB, full=MYSQL, soak=MARIADB_11)
def test_the_gate_removes_a_torn_end_and_writes_resume(world):
    cluster, source = lone_source(world)
    add_table(source)
    for number, shape in enumerate(TEARS):
        crash_with_waiting(cluster, source, insert(number), insert(100))
        file, data = tear(source, shape)
        restart(cluster, source)
        wait_until(lambda: writes(source), 20, what=f"writes resume after {shape}")
        assert ids(source) == list(range(number + 1))
        end = file.stat().st_size
        assert file.with_name(f"torn-{end}-{file.name}").read_bytes() == data[end:]
    cluster.leader().wait_files_equal(source)


def tear_after_rotation(cluster, source):
    """MariaDB's recovery also has to read the file before the torn one, and takes its GTID state from there."""
    add_table(source)
    source.sql(f"SET GLOBAL max_binlog_size = {8 * BLOCK}")
    crash_with_waiting(cluster, source, insert(1, blocks=9), insert(100))
    return tear(source, "zeros")[0]


@flavours(full=[MARIADB, MARIADB_11])
def test_the_gate_keeps_mariadb_from_reusing_gtids(world):
    cluster, source = lone_source(world)
    tear_after_rotation(cluster, source)
    restart(cluster, source)
    wait_until(lambda: writes(source), 20)
    assert ids(source) == [1] and not cluster.variable("gtid_peak")
    cluster.leader().wait_files_equal(source)


@flavours(full=MARIADB_11, soak=MYSQL)
def test_the_gate_never_cuts_what_the_cluster_holds(world):
    cluster, source = lone_source(world)
    add_table(source)
    crash_with_waiting(cluster, source, insert(1))
    file = source.binlogs()[-1]
    intact = file.read_bytes()
    for offset in (11, 25):  # in the length of an event, and in its body
        data = bytearray(intact)
        data[transactions(data)[1] + offset] ^= 0x40
        file.write_bytes(data)
        server_command(source, "run")
        assert file.read_bytes() == data and not saved_ends(source)


@pytest.mark.parametrize("how", ["loss_window", "released", "opened", "release_mark"])
@flavours(full=MARIADB)
def test_the_gate_never_cuts_commits_that_returned_without_an_ack(world, how):
    cluster, source = lone_source(world)
    add_table(source)
    wait_fenced(cluster)
    if how == "loss_window":
        source.sql(f"SET GLOBAL rpl_semi_sync_source_enabled = OFF; {insert(1)}")
        cluster.wait_variable("source_rewindable", "^no$")
    elif how == "released":
        cluster.holdfast("source", "release", "--db-user", "ops")
    cluster.holdfast("source", "stop", "--yes")
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    if how == "release_mark":
        source.sql("CREATE USER IF NOT EXISTS 'holdfast_released'@'localhost'")
    source.sql(insert(2))
    source.kill()
    if how == "opened":
        server_command(source, "override", "--writable", "--accept-data-loss=test")
    file, data = tear(source, "hole_in_row")
    server_command(source, "run")
    assert file.read_bytes() == data and not saved_ends(source)


# ---- without the gate


def plain_source(world, cluster=None):
    cluster, source = cluster or world.cluster(), world.server("db1")
    world.ledger.prepare(source)
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    return cluster, source


def check_refused(cluster, file):
    """The cluster stays in the damaged file, and says why."""

    def problems():
        return {problem["kind"]: problem["text"] for problem in cluster.json("status")["problems"]}

    wait_until(lambda: f"{file.name} is damaged" in problems().get("source_rejected", ""), 20)
    assert "member_cannot_reach_source" not in problems()
    assert cluster.variable("committed_position").startswith(file.name)


@flavours(full=MYSQL, soak=[MARIADB, MARIADB_11])
def test_a_torn_file_is_followed_up_to_its_last_complete_transaction(world):
    cluster, source = plain_source(world)
    source.enable_semi_sync(2**32 - 1)  # so commits wait from the moment at which it has restarted
    add_table(source)
    for number, shape in enumerate(["short", "zeros", "only_zeros", "hole_over_header"]):
        crash_with_waiting(cluster, source, insert(number, blocks=3 if number else 1500), insert(100))
        tear(source, shape)
        source.start()
        waiting = world.background(writes, source)
        wait_for(source.waiting_commits, 1)
        cluster.holdfast("source", "start")
        assert waiting.result(20), shape
        assert ids(source) == list(range(number + 1))
        assert cluster.variable("gtid_executed") == source.gtids()
        cluster.wait_protected()
    assert not cluster.leader().rows("SHOW ALARMS")


@flavours(full=MARIADB)
def test_a_busy_source_is_protected_again_after_a_torn_file(world):
    cluster = world.cluster(start=False)
    disks = [SickDisk(world, node) for node in cluster]
    cluster.start()
    _, source = plain_source(world, cluster)
    add_table(source)
    crash_with_waiting(cluster, source, insert(1), insert(100))
    tear(source, "zeros")
    source.start()
    with world.load(source, clients=4, pause=0):
        for disk in disks:  # so that some entry is always in flight
            disk.slow(0.1)
        cluster.holdfast("source", "start")
        wait_until(lambda: source.semi_sync()["yes_tx"], 15)


@pytest.mark.parametrize("shape", ["hole_in_row", "last_checksum"])
@flavours(full=MARIADB_11, soak=MYSQL)
def test_a_damaged_transaction_that_the_server_has_recovered_is_never_skipped(world, shape):
    topology = Topology(world).prepare()
    cluster, source = topology.cluster, topology.source
    add_table(source)
    crash_with_waiting(cluster, source, insert(1), insert(2))
    file, _ = tear(source, shape)
    restart(cluster, source)
    assert ids(source) == [1, 2]
    check_refused(cluster, file)
    assert source.read_only

    source.stop()  # as status advises
    topology.ops("failover", topology.heir, "--force")
    assert ids(topology.heir) == [1] and writes(topology.heir)


@flavours(full=MARIADB)
def test_a_recovered_transaction_is_not_skipped_even_if_the_next_file_denies_it(world):
    """MariaDB sets its GTID state back to the only transaction of the file before, which is all that we hold."""
    cluster, source = plain_source(world)
    add_table(source)
    source.sql(f"FLUSH BINARY LOGS; SET GLOBAL max_binlog_size = {8 * BLOCK}")
    wait_until(lambda: source.binlogs()[-1].name.encode() in source.binlogs()[-1].read_bytes())  # the checkpoint
    crash_with_waiting(cluster, source, insert(1, blocks=9), insert(2))
    file = source.binlogs()[-1]
    intact = file.read_bytes()
    file.write_bytes(tear(source, "hole_in_row")[1] + intact[transactions(intact)[-1] :][:BLOCK])
    restart(cluster, source)
    check_refused(cluster, file)
    assert ids(source) == [1, 2] and cluster.variable("gtid_executed") == source.gtids()


@flavours(full=MARIADB)
def test_commits_behind_a_hole_are_never_skipped(world):
    """The recovery stops at the hole, so the next file begins with exactly the GTIDs that the cluster holds."""
    cluster, source = plain_source(world)
    add_table(source)
    cluster.holdfast("source", "release", "--db-user", "ops")
    cluster.holdfast("source", "stop", "--yes")
    source.sql(f"{insert(1)}; FLUSH LOCAL ENGINE LOGS")
    source.kill()
    file, _ = tear(source, "hole_over_header")
    restart(cluster, source)
    check_refused(cluster, file)
    assert ids(source) == [1] and cluster.variable("gtid_executed") == source.gtids()


@flavours(full=MARIADB)
def test_a_source_whose_gtids_went_back_is_neither_opened_nor_followed(world):
    topology = Topology(world, cables=True).prepare()
    cluster, source, user = topology.cluster, topology.source, topology.source.own_user()
    assert writes(source)  # the GTID state goes back to the first InnoDB commit of the file
    file = tear_after_rotation(cluster, source)
    # The first dump then registers for semi-sync, and the leader tries to open the source.
    topology.cables[source].fail(matching="Binlog_snapshot_file", user=user)
    restart(cluster, source)
    check_refused(cluster, file)
    assert ids(source) == [1] and source.gtids() != cluster.variable("gtid_executed")
    assert source.read_only


# ---- a source that was replaced


@pytest.mark.parametrize(
    "shape, intact",
    [("zeros", 1), ("only_zeros", 0), ("hole_in_row", 1), ("hole_over_header", 0), ("last_checksum", 0)],
)
@flavours(full=MARIADB, soak=BOTH)
def test_a_replaced_source_with_a_torn_binlog_is_rewound(world, shape, intact):
    topology = gated(world)
    old = topology.source
    add_table(old)
    file, end = old.binlogs()[-1], old.position()[1]
    crash_with_waiting(topology.cluster, old, *map(insert, range(intact + 1)))
    tear(old, shape)
    topology.promote(topology.heir)
    old.start()
    assert file.stat().st_size == end
    compared = topology.cluster.any().rows("SHOW SOURCE CHANGES")[0]["Tables"]
    assert (compared == "*") == shape.startswith("hole")
    wait_rejoined(topology, old)
    assert ids(old) == []
    topology.check_all_equal()
