"""A source crashes again while it restarts, before the cluster has read its last transactions."""
import shutil

from harness import BOTH, MARIADB, MYSQL, NEWEST, PASSWORD, Power, SqlError, Topology, flavours, wait_for, wait_until
from gate.test_rewind import ROW, hang, has_row

ACCESS_DENIED, STEP_REFUSED = 1227, 50005


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def crash_at_the_end_of_the_recovery(source):
    """InnoDB has committed the waiting transactions, and no change to the binlog files has reached the disk."""
    binlog, before = source.dir / "binlog", source.dir / "binlog-before"
    shutil.copytree(binlog, before)
    source.start()
    assert source.closed and has_row(source)
    source.sql("FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS")
    source.kill()
    shutil.rmtree(binlog)
    before.rename(binlog)


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST)
def test_a_source_is_not_rewound_after_its_crash_recovery_has_begun(world, topology):
    old = topology.source
    hang(topology, ROW)  # the cluster has stopped following, so it takes nothing from this source
    old.kill()
    crash_at_the_end_of_the_recovery(old)
    topology.promote(topology.heir, "--force")
    topology.rewind_refused("tail_not_rewindable", old)

    note = old.dir / "data/holdfast-gate.crash"
    this_recovery = note.read_text()
    note.write_text(this_recovery.replace(old.binlogs()[-1].name, "mysql-bin.000000"))
    topology.rewind(old, "--dry-run")  # the recovery after an earlier crash is no obstacle
    note.write_text(this_recovery)
    old.start(wait=False)
    topology.wait_state(old, "blocked")
    assert not list(old.dir.glob("binlog/cut-*"))


def leave_waiting(source, statement):
    source.world.background(source.sql, statement)
    wait_for(lambda: source.semi_sync()["wait_sessions"], 1, 20)


def cut_cable(topology):
    """The nodes lose the source, but its gate can still reach them."""
    topology.wait_rewindable()
    topology.cables[topology.source].cut()


def check_rejoins_with_the_row(topology, start):
    old = topology.source
    topology.promote(topology.heir, "--force")  # without waiting for its recovery
    assert has_row(topology.source)
    start(old)
    topology.wait_state(old, "replica")
    topology.check_all_equal()


@flavours(default=MARIADB, full=MYSQL, soak=NEWEST)
def test_a_second_crash_costs_no_rebuild(world):
    size = 3 << 20  # more than one statement or one log entry can carry
    topology = Topology(world, gates=True, cables=True).prepare()
    source = topology.source
    source.sql("CREATE TABLE hf_load.large (id INT PRIMARY KEY, b LONGBLOB)")
    cut_cable(topology)
    leave_waiting(source, f"BEGIN; INSERT INTO hf_load.large VALUES (1, REPEAT('x', {size})); {ROW}; COMMIT")
    source.kill()
    crash_at_the_end_of_the_recovery(source)
    topology.cables[source].disconnect()
    topology.cables[source].mend()
    check_rejoins_with_the_row(topology, lambda server: server.start())


@flavours(full=BOTH)
def test_a_second_power_cut_costs_no_rebuild(world):
    power = Power(world)
    topology = Topology(world, gates=True, network=power.network).prepare()
    source = topology.source
    topology.wait_rewindable()
    power.sync()
    power.network.cut(source, *topology.cluster)
    leave_waiting(source, ROW)
    power.cut(source)
    power.network.heal()
    power.network.bring_up(source.place)
    source.start("--skip-networking")  # so that the second cut comes before the leader has connected
    power.cut(source)
    check_rejoins_with_the_row(topology, power.restore)


@flavours(full=MARIADB)
def test_the_cluster_takes_only_the_tail_of_its_crashed_source(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    source, node = topology.source, topology.cluster.any()
    cut_cable(topology)
    leave_waiting(source, ROW)
    data = source.binlogs()[-1].read_bytes()
    head = bytearray(data[4:4 + int.from_bytes(data[13:17], "little")])
    head[17] &= ~1  # the in-use bit
    held = int(node.rows(f"SHOW SERVERS {source.port}")[0]["Acked_position"])

    def upload(server, speaker, checksum):
        try:
            node.sql(f"UPLOAD TAIL {server.port} AT 0 '{(head + data[held:]).hex()}' CHECKSUM {checksum}",
                     user=f"gate_{speaker.port}", password=PASSWORD)
        except SqlError as error:
            return error.args[0] & 0xffff  # the driver reads it as a signed number

    checksum = crc32c(data[:4] + head + data[4 + len(head):])
    assert upload(source, source, checksum) == STEP_REFUSED  # it has not crashed
    source.kill()
    for server in (source, topology.heir):
        node.sql(f"ALTER SERVER {server.port} STARTS AFTER CRASH")
    assert upload(source, topology.heir, checksum) == ACCESS_DENIED
    assert upload(topology.heir, topology.heir, checksum) == STEP_REFUSED
    wait_for(lambda: upload(source, source, checksum ^ 1), STEP_REFUSED)  # as from a clone with another history
    wait_for(lambda: upload(source, source, checksum), None)
    wait_until(lambda: has_row(topology.third))
