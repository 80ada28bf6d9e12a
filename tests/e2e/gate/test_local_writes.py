"""Only the source takes writes: the gate closes a replica that logs a change, and an old source stays offline."""

import signal

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    PASSWORD,
    SqlError,
    Topology,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.pages import Reader, printed
from harness.programs import need
from harness.timing import check_times, now
from harness.topology import PARALLEL_APPLIERS

pytestmark = pytest.mark.background

INSERT = "INSERT INTO hf_load.commits VALUES (1, 0, REPEAT('confidential', 100))"


def alarms(topology):
    return [p for p in topology.cluster.json("status")["problems"] if p["kind"] == "local_write"]


def wait_writes_forbidden(server, forbids_writes=True):
    wait_for(lambda: server.log.read_text().rpartition("Local data changes ")[2].startswith("now"), forbids_writes)


def as_root(server, text):
    if not server.is_mariadb:
        server.sql("SET GLOBAL super_read_only = OFF")
    server.sql(text)


def has_ended(session):
    try:
        session.sql("DO 1")
        return False
    except SqlError:
        return True


def check_write_closes(topology, server, text, shown, seconds=20):
    with server.connect("app", password=PASSWORD) as client, server.connect() as root:
        as_root(server, text)
        began = now()
        wait_until(lambda: has_ended(client) and has_ended(root), 20)
        check_times("sessions end after a local write", [now() - began], seconds)
    with pytest.raises(SqlError):
        server.connect("app", password=PASSWORD)
    (alarm,) = (p for p in alarms(topology) if p["subject"] == server.address)
    assert alarm["severity"] == "critical" and shown in alarm["text"] and "confidential" not in alarm["text"]
    assert (f"0-{server.port}-" if server.is_mariadb else server.value("SELECT @@server_uuid")) in alarm["text"]
    assert topology.state(server) == "refused"
    return alarm


@pytest.mark.alone
@flavours(default=MYSQL, full=BOTH, soak=MARIADB_11)
def test_a_write_on_a_replica_takes_it_offline(topology):
    wait_writes_forbidden(topology.third)
    topology.load(topology.source)
    topology.third.sql("FLUSH BINARY LOGS; FLUSH BINARY LOGS")
    check_write_closes(topology, topology.third, INSERT, "rows of hf_load.commits", seconds=1)
    topology.ledger.wait_commits()
    assert not topology.heir.closed


@flavours(full=MARIADB)
def test_a_write_is_found_in_a_new_file_that_has_the_name_of_the_old_one(topology):
    """A rebuild resets the binlog, and may be over before the guard looks again."""
    replica, harmless = topology.third, "FLUSH PRIVILEGES; "
    wait_writes_forbidden(replica)
    replica.sql("STOP REPLICA; RESET MASTER; " + harmless * 50)
    holds_for(lambda: not replica.closed, 2)
    guard = replica.guard().watcher
    guard.signal(signal.SIGSTOP)
    replica.sql(f"RESET MASTER; {INSERT}; " + harmless * 100)
    guard.signal(signal.SIGCONT)
    wait_until(lambda: replica.closed, 10)


@flavours(full=BOTH)
def test_a_repaired_replica_rejoins_and_its_writes_reach_no_other_server(topology):
    source, lagging, replica = topology.source, topology.heir, topology.third
    source.sql("CREATE TABLE hf_load.notes (a INT PRIMARY KEY)")
    replica.catch_up(source)
    lagging.sql("STOP REPLICA")
    wait_writes_forbidden(replica)
    replica.sql("FLUSH PRIVILEGES; " * 50)  # its sequence numbers are now far ahead of the source's
    alarm = check_write_closes(topology, replica, "INSERT INTO hf_load.notes VALUES (1)", "rows of hf_load.notes")
    assert (
        f"0-{replica.port}-1 to" not in topology.refused("errant_transactions: --allow-errant", "rejoin", replica).err
    )
    topology.refused("needs_comparison", "rejoin", replica, "--allow-errant", "--no-checksum")
    topology.refused("data_differs: notes", "rejoin", replica, "--allow-errant")
    topology.refused("errant_transactions", "rejoin", replica)
    assert replica.closed and topology.state(replica) == "refused"
    assert replica.is_mariadb or replica.value("SELECT @@server_uuid") not in str(source.gtids())

    replica.locally("DELETE FROM hf_load.notes")
    Reader(topology.cluster.leader(), {"db3": replica}).follow(
        printed("managed-mode.md", "### Recover from a write on a replica")
    )
    assert not replica.closed and topology.state(replica) == "replica"
    topology.cluster.holdfast("alarm", "ack", alarm["alarm"])
    topology.switch(replica)
    lagging.sql("START REPLICA")
    replica.sql("INSERT INTO hf_load.notes VALUES (2)")
    topology.check_all_equal()
    assert lagging.value("SELECT COUNT(*) FROM hf_load.notes") == 1
    wait_for(lambda: topology.cluster.json("status")["problems"], [])
    topology.switch(source)
    topology.check_all_equal()


@flavours(full=BOTH)
def test_the_replica_stays_offline_until_it_is_rebuilt(world):
    topology = Topology(world, gates=True, config=PARALLEL_APPLIERS).prepare()  # strict MariaDB would stop replicating
    replica = topology.third
    topology.source.add_admin("builder")
    topology.set("administrators=ops,builder")
    replica.catch_up(topology.source)
    wait_writes_forbidden(replica)
    compress = "GLOBAL log_bin_compress = ON" if replica.is_mariadb else "binlog_transaction_compression = ON"
    alarm = check_write_closes(topology, replica, f"SET {compress}; {INSERT}", "rows of hf_load.commits")
    topology.source.sql("CREATE DATABASE overtakes; DROP DATABASE overtakes")
    replica.catch_up(topology.source)
    replica.restart()
    topology.refused("errant_transactions", "rejoin", replica)
    assert replica.closed

    replica.use_dump_programs()
    rebuild = topology.world.background(
        topology.cluster.holdfast,
        "replica",
        "add",
        replica.address,
        "--replace",
        "--db-user",
        "builder",
        "--yes",
        "--accept-data-loss=test",
    )
    if not replica.is_mariadb:  # CLONE shuts it down
        wait_until(lambda: not replica.process.running, 100)
        replica.start()
    rebuild.result(120)
    assert not replica.closed
    topology.cluster.holdfast("alarm", "ack", alarm["alarm"])
    wait_writes_forbidden(replica)
    check_write_closes(topology, replica, "TRUNCATE hf_load.commits", "TRUNCATE statement on hf_load.commits")


@flavours(full=MYSQL, soak=MARIADB_11)
def test_a_dump_keeps_the_account_of_the_gate(topology):
    replica = topology.third
    topology.source.add_admin("builder")
    topology.source.sql("CREATE TABLE hf_load.not_cloned (a INT PRIMARY KEY) ENGINE=MyISAM")
    topology.check_all_equal()
    topology.cluster.holdfast(
        "replica", "add", replica.address, "--replace", "--db-user", "builder", "--yes", "--accept-data-loss=test"
    )
    wait_writes_forbidden(replica)
    check_write_closes(topology, replica, INSERT, "rows of hf_load.commits")


@flavours(full=MARIADB)
def test_check_shows_a_server_that_has_not_restarted_through_its_gate(protected):
    for server in protected.servers:
        protected.cluster.leader().sql(f"ALTER SERVER {server.port} GATE ON")
    protected.ops("manage", "--auto", protected.heir, protected.third)
    wait_for(lambda: protected.cluster.holdfast("check", check=False).out.count("max_user_connections=0"), 3)
    protected.wait_failover_ready()
    wait_for(lambda: protected.cluster.json("status")["problems"], [])


@flavours(full=MARIADB)
def test_check_shows_a_guard_that_cannot_log_in(topology):
    topology.enable_failover()
    assert "guard" not in topology.ops("check").out
    topology.third.locally("DROP USER holdfast_gate@localhost")
    wait_until(lambda: "cannot take it offline" in topology.cluster.holdfast("check").unwrapped)
    topology.wait_failover_ready()
    assert not topology.conditions(topology.third)
    topology.third.restart()
    wait_until(lambda: "guard" not in topology.cluster.holdfast("check", check=False).out)


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11])
def test_harmless_and_generated_statements_do_not_count(topology):
    replica = topology.third
    topology.source.sql(
        "CREATE TABLE hf_load.cache (a INT) ENGINE=MEMORY; "
        "CREATE TABLE hf_load.parts (a INT PRIMARY KEY) PARTITION BY HASH (a) PARTITIONS 2"
    )
    replica.catch_up(topology.source)
    replica.restart()
    wait_writes_forbidden(replica)
    before = replica.gtids()
    as_root(
        replica,
        "SET GLOBAL read_only = OFF; SELECT * FROM hf_load.cache; FLUSH TABLES; FLUSH PRIVILEGES; "
        "ANALYZE TABLE hf_load.commits; OPTIMIZE TABLE hf_load.commits; "
        "REPAIR TABLE hf_load.commits; ALTER TABLE hf_load.parts ANALYZE PARTITION p0; "
        "CREATE TEMPORARY TABLE hf_load.t (a INT); INSERT INTO hf_load.t VALUES (1); DROP TABLE hf_load.t",
    )
    if replica.is_mariadb:
        replica.sql("SET STATEMENT max_statement_time = 60 FOR ANALYZE TABLE hf_load.commits")
    assert replica.gtids() != before
    holds_for(lambda: not replica.closed, 3)
    check_write_closes(topology, replica, "CREATE DATABASE mine", "CREATE statement on mine")


@flavours(full=MARIADB)
def test_a_write_is_found_in_an_encrypted_binlog(world):
    topology = Topology(
        world,
        gates=True,
        options=[
            f"--plugin-dir={need(f'plugins-{world.flavour}')}/root/usr/lib/mysql/plugin",
            "--encrypt-binlog=ON",
            "--plugin-load-add=file_key_management",
            f"--loose-file-key-management-filename={world.file('keys', '1;' + 'a7' * 32)}",
        ],
    ).prepare()
    wait_writes_forbidden(topology.third)
    topology.third.sql("FLUSH TABLES")
    holds_for(lambda: not topology.third.closed, 2)
    check_write_closes(topology, topology.third, INSERT, "rows of hf_load.commits")


@flavours(full=MARIADB)
def test_the_gate_acts_only_in_managed_mode_and_with_a_majority(topology):
    heir, third, followers = topology.heir, topology.third, topology.cluster.followers()
    wait_writes_forbidden(heir)
    wait_writes_forbidden(third)
    for node in followers:
        node.stop()
    as_root(third, INSERT)
    holds_for(lambda: not third.closed, 3)
    for node in followers:
        node.start()
    wait_until(lambda: third.closed)

    topology.cluster.holdfast("source", "unmanage")
    as_root(heir, INSERT)
    wait_writes_forbidden(heir, False)
    assert not heir.closed


@flavours(full=MYSQL, soak=BOTH)
def test_writes_as_the_source_never_count(topology):
    topology.load(pause=0.002)
    for _ in range(4):
        topology.switch(topology.heir)
        topology.ledger.wait_commits()
    topology.check_all_equal()
    wait_until(lambda: not any(server.closed for server in topology.servers))

    gate = {"user": f"gate_{topology.source.port}", "password": PASSWORD}
    for server, error in (topology.source, "may accept writes"), (topology.heir, "denied|role"):
        with pytest.raises(SqlError, match=error):
            topology.cluster.leader().sql(f"ALTER SERVER {server.port} WROTE '' 'rows'", **gate)
    assert not alarms(topology)


@flavours(full=MARIADB, soak=BOTH)
def test_a_promotion_ends_the_session_of_a_stalled_guard(topology):
    password = (topology.heir.dir / "data/holdfast-gate.last").read_text().splitlines()[0].removeprefix("password=")
    with topology.heir.connect("holdfast_gate", password=password) as guard:
        topology.switch(topology.heir)
        assert has_ended(guard)


# ---- an old source


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11])
def test_an_old_source_stays_offline_until_the_hook_has_succeeded(topology):
    first, second, hook = topology.source, topology.heir, topology.hook.path.read_text()
    topology.hook.path.write_text("#!/bin/sh\nexit 1\n")
    second.sql("SET GLOBAL max_user_connections = 77")
    with first.connect("app", password=PASSWORD) as idle:
        assert "stays offline until the failover hook" in topology.switch(second).unwrapped
        assert has_ended(idle) and first.closed
    first.restart()
    wait_until(first.replicates)
    with topology.world.allow_checks():
        wait_for(lambda: topology.conditions(first), ["offline"])
    assert first.closed

    topology.switch(first)  # it is still a candidate
    assert second.closed and not first.closed
    topology.cluster.leader().kill()
    topology.hook.path.write_text(hook)
    wait_until(lambda: not second.closed)
    topology.wait_announced()
    assert second.value("SELECT @@GLOBAL.max_user_connections") == 77


@flavours(full=MYSQL, soak=BOTH)
def test_an_old_source_stays_offline_until_its_xa_transactions_are_resolved(topology):
    old = topology.source
    old.sql(f"XA START 'x'; {INSERT}; XA END 'x'; XA PREPARE 'x'")
    topology.wait_rewindable()
    old.kill()
    topology.promote()
    topology.wait_announced()
    topology.bring_back(old)
    wait_for(lambda: topology.conditions(old), ["offline"])
    assert old.closed

    topology.source.sql("XA COMMIT 'x'")
    wait_until(lambda: not old.closed)
    topology.check_all_equal()
