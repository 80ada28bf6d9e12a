"""A source crashes again while it restarts, before the cluster has read its last transactions."""

import shutil

from harness import BOTH, MARIADB, MYSQL, MYSQL_8_4, NEWEST, Power, Topology, flavours, wait_for, wait_until
from gate.test_rewind import ROW, hang, has_row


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
    wait_for(source.waiting_commits, 1, 20)


def check_is_blocked_until_rebuilt(topology, start):
    old, cluster = topology.source, topology.cluster
    topology.promote(topology.heir, "--force")  # without waiting for its recovery
    start(old)
    topology.wait_state(old, "blocked")
    assert old.process.wait() == 1 and not has_row(topology.source)

    (command,) = [each["command"] for each in cluster.json("status")["problems"] if each["kind"] == "server_refused"]
    topology.world.run(*old.gate_command("override"))
    old.start()
    assert old.closed and has_row(old)
    old.use_dump_programs()
    words = [*command.replace("USER", "ops").split()[1:], "--yes"]
    cluster.refused("loss_not_accepted", *words)
    rebuild = topology.world.background(cluster.holdfast, *words, "--accept-data-loss", "never acknowledged")
    if not old.is_mariadb:  # CLONE shuts it down
        wait_until(lambda: not old.process.running, 100)
        old.start()
    rebuild.result(120)
    topology.wait_state(old, "replica")
    topology.check_all_equal()
    assert not has_row(old)


@flavours(full=[MYSQL_8_4, MARIADB], soak=NEWEST)
def test_a_second_crash_loses_no_commit_and_status_advises_the_rebuild(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    source = topology.source
    load = topology.load(source)
    topology.ledger.wait_commits(10, 60)
    load.stop()
    topology.wait_rewindable()
    topology.cables[source].cut()  # the nodes lose the source, but its gate can still reach them
    leave_waiting(source, ROW)
    source.kill()
    crash_at_the_end_of_the_recovery(source)

    topology.cables[source].disconnect()
    topology.cables[source].mend()
    check_is_blocked_until_rebuilt(topology, lambda server: server.start(wait=False))


@flavours(full=BOTH)
def test_a_source_is_not_rewound_after_a_second_power_cut(world):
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
    check_is_blocked_until_rebuilt(topology, power.restore)
