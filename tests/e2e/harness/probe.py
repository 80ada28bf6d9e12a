"""Steps that the tests of the probe share."""

import contextlib
import struct
import time

from .timing import now, wait_until

COM_BINLOG_DUMP = 18


def kinds(cluster):
    return {problem["kind"] for problem in cluster.leader().status()["problems"]}


def wait_proofs(cluster):
    """Waits for a proof that is newer than this call."""
    began = now()

    def is_proved():
        waited, status = now() - began, cluster.leader().status()
        assert status["proof_age_seconds"] is not None and status["proof_age_seconds"] + 1 < waited, status["problems"]
        return True

    wait_until(is_proved)


def probed_source(world, cluster, cable=False, **options):
    """Starts a source in protected mode, with the probe switched on."""
    source = world.server("source", **options)
    if cable:
        source.cable = world.cable(source)
    source.add_admin("ops")
    world.ledger.prepare(source)
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops", "--yes")
    cluster.holdfast("source", "repair", "--account", "create", "--db-user", "ops")
    assert not cluster.json("status")["probe"]
    cluster.holdfast("setting", "set", "probe=on")
    wait_proofs(cluster)
    return source


def wait_barrier(cluster, state="proven"):
    __tracebackhide__ = True
    cluster.wait_variable("barrier", f"^{state}$")


@contextlib.contextmanager
def semi_sync_dump(source, position=None):
    """Requests the newest binlog file from `position`, by default its end. That counts as an ACK up to there."""
    file = source.binlogs()[-1]  # a statement would wait behind the commits
    file, position = file.name, position or file.stat().st_size
    with source.connect() as session:
        session.sql(
            "SET @rpl_semi_sync_slave = 1, @rpl_semi_sync_replica = 1, @mariadb_slave_capability = 4, "
            "@master_binlog_checksum = 'CRC32', @source_binlog_checksum = 'CRC32', "
            "@master_heartbeat_period = 100000000"
        )
        session.connection._execute_command(COM_BINLOG_DUMP, struct.pack("<IHI", position, 0, 77) + file.encode())
        session.connection._read_packet()
        yield session
        session.interrupt()


def act_as_semi_sync_replica(source, acknowledges_later_file):
    """Requests a dump from the end of the binlog, and disconnects."""
    with semi_sync_dump(source) as session:
        ack = b"\xef" + struct.pack("<Q", 4) + b"mysql-bin.999999"
        if acknowledges_later_file:
            session.connection._sock.sendall(struct.pack("<I", len(ack)) + ack)
        time.sleep(2)  # MySQL looks for new semi-sync clients once a second


@contextlib.contextmanager
def stray_ack(world, cluster, source):
    """A client acknowledges a later file. At the end, the operator follows the advice."""
    act_as_semi_sync_replica(source, True)
    yield
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; SET GLOBAL rpl_semi_sync_source_enabled = ON")
