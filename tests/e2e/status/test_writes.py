"""The first line of status says whether clients can write, in every mode."""

import contextlib
import re
import signal
import time

import pytest

from harness import (
    ALL,
    BOTH,
    MARIADB,
    MYSQL,
    PASSWORD,
    SickDisk,
    SqlError,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.probe import wait_proofs

pytestmark = pytest.mark.background

modes = pytest.mark.parametrize("mode", ["copy", "protected", "managed"])
EXIT_STATUS = {"down": 2, "slow": 1}


class Site:
    """A cluster and its source. Only in managed mode does it get the account that sees sessions, and commit probes."""

    def __init__(self, world, mode, options=(), sick=False, network=None):
        places = [network.place() for _ in range(4)] if network else None
        self.world, self.cluster = world, world.cluster(http=True, places=places and places[1:])
        self.sees_sessions, gate = mode == "managed", self.cluster if mode == "managed" else None
        self.source = source = world.server(
            "source", gate=gate, options=options, **({"place": places[0]} if network else {})
        )
        if sick:
            self.disk = SickDisk(world, source)
            source.restart()
        source.sql("SET GLOBAL read_only = OFF")
        self.is_mariadb = "MariaDB" in source.value("SELECT VERSION()")
        source.add_admin("ops")
        source.add_user("backup", "RELOAD, SELECT, LOCK TABLES ON *.*")
        world.ledger.prepare(source)
        if mode == "copy":
            source.add_user("follower")
            self.cluster.follow(source, "start=oldest")
        else:
            self.ops("protect", source.address, "--no-account")
        if mode == "managed":
            self.cluster.add_user("repl")
            candidate = world.replica(self.cluster[1], "candidate", gate=gate)
            candidate.catch_up(source)
            self.ops("manage", candidate.address)
            wait_proofs(self.cluster)
        self.expect_yes()

    def ops(self, *words):
        self.cluster.holdfast("source", *words, "--db-user", "ops", "--yes")

    def session(self, user):
        return self.world.cleanup.enter_context(self.source.connect(user, password=PASSWORD))

    def status(self):
        return self.cluster.json("status", quiet=True)

    def writes(self):
        return self.status()["writes"]

    def problem(self, kind):
        return wait_until(lambda: [p for p in self.status()["problems"] if p["kind"] == kind])[0]

    def expect(self, states, *causes, steady=5):
        """Within ten seconds the state is one of these, and it stays so. Returns the last verdict."""
        __tracebackhide__ = True
        began = now()

        def is_reported():
            verdict = self.writes()
            assert verdict["state"] in states.split(), verdict
            return True

        wait_until(is_reported, limit(10))
        self.world.note(f"status says {self.writes()} after {now() - began:.1f} s")
        seen = [self.writes()]
        holds_for(lambda: seen.append(self.writes()) or True, steady)
        changes = [
            verdict["state"] for i, verdict in enumerate(seen) if not i or verdict["state"] != seen[i - 1]["state"]
        ]
        assert changes in ([state] for state in states.split()) or changes == states.split(), [
            (verdict["state"], verdict["cause"]) for verdict in seen
        ]
        assert seen[-1]["cause"] in causes, seen
        check = self.cluster.holdfast("status", "--check", check=False)
        assert check.status >= EXIT_STATUS.get(seen[-1]["state"], 0), check.out
        assert re.match(r"writes: (\w+)", self.cluster.holdfast("status").out)[1] in states.split()
        assert self.status()["source"]["address"] == self.source.address
        return seen[-1]

    def expect_yes(self):
        __tracebackhide__ = True
        wait_for(lambda: self.writes()["state"], "yes", 40)

    def insist(self, sql):
        """A client that gives up after a second, and comes back."""
        running = [True]

        def run():
            while running:
                with contextlib.suppress(SqlError, OSError), self.source.connect("app", password=PASSWORD) as session:
                    session.sql(f"SET lock_wait_timeout = 1; DO SLEEP(0.1); {sql}")

        self.world.cleanup.callback(running.clear)
        self.world.background(run)


# ---- locks


@flavours(full=BOTH, soak=ALL)
@modes
def test_a_forgotten_global_read_lock(world, mode):
    site = Site(world, mode, options=["--performance-schema=ON"])
    backup = site.session("backup")
    holder = int(backup.value("SELECT CONNECTION_ID()"))
    backup.sql("FLUSH TABLES WITH READ LOCK")  # no client writes, so only the lock test can notice it
    verdict = site.expect("down", "global_lock")
    is_certain = site.sees_sessions and not site.is_mariadb
    assert (verdict["session"], verdict["account"], verdict["guessed"]) == (
        (holder, "backup", not is_certain) if site.sees_sessions else (None, None, None)
    )
    assert site.problem("writes_down")["command"] == (f"KILL {holder}" if is_certain else "SHOW PROCESSLIST")
    metrics = site.cluster.leader().get("/metrics").text
    assert int(re.search(r"\nholdfast_writes_down_seconds (\d+)", metrics)[1]) > 0
    site.source.sql(f"KILL {holder}")
    site.expect_yes()


@flavours(default=MARIADB, full=MYSQL)
def test_a_lock_is_reported_while_impatient_clients_come_and_go(world):
    site = Site(world, "copy")
    before = site.source.gtids()
    holds_for(lambda: site.source.gtids() == before, 2)  # the lock test logs nothing
    site.insist("REPLACE INTO hf_load.commits VALUES (0, 0, RAND())")
    backup = site.session("backup")
    backup.sql("FLUSH TABLES WITH READ LOCK")
    wait_for(lambda: site.writes()["cause"], "global_lock")
    assert site.cluster.holdfast("status", "--check", check=False).status == 2
    backup.sql("UNLOCK TABLES")
    site.expect_yes()


@flavours(full=MYSQL)
@modes
def test_a_read_lock_that_waits_for_a_long_query(world, mode):
    """It keeps writes out already, but has not taken the lock that the lock test waits for."""
    site = Site(world, mode)
    world.load(site.source, clients=2)
    reader, backup = site.session("backup"), site.session("backup")
    holder = int(backup.value("SELECT CONNECTION_ID()"))
    query = "SELECT SLEEP(40) FROM hf_load.commits LIMIT 1"
    world.background(reader.sql, query)
    (running,) = wait_until(lambda: [row["Id"] for row in site.source.rows("SHOW PROCESSLIST") if row["Info"] == query])
    world.background(backup.sql, "FLUSH TABLES WITH READ LOCK; UNLOCK TABLES")
    if site.sees_sessions:
        assert site.expect("down", "global_lock")["session"] == holder
    else:
        site.expect("unknown", "hidden")
        for n in range(6):
            world.background(site.source.sql, f"INSERT INTO hf_load.commits VALUES ({n}, 0, '')")
        site.cluster.holdfast("member", "lead")
        site.expect("unknown", "hidden")
    site.source.sql(f"KILL QUERY {running}")
    site.expect_yes()


@flavours(full=MARIADB)
@modes
def test_only_the_last_backup_stage_stops_writes(world, mode):
    site = Site(world, mode)
    backup = site.session("backup")
    backup.sql("BACKUP STAGE START; BACKUP STAGE BLOCK_DDL")
    world.background(site.source.sql, "CREATE TABLE hf_load.later (id INT PRIMARY KEY)")
    holds_for(lambda: site.writes()["state"] == "yes", 10)
    site.insist("REPLACE INTO hf_load.commits VALUES (0, 0, RAND())")
    backup.sql("BACKUP STAGE BLOCK_COMMIT")
    site.expect("down", "global_lock")
    backup.sql("BACKUP STAGE END")
    site.expect_yes()


@flavours(full=BOTH)
def test_a_lock_on_one_table_does_not_take_writes_down(world):
    site = Site(world, "managed")
    backup = site.session("backup")
    backup.sql("LOCK TABLES hf_load.commits READ")
    site.insist("REPLACE INTO hf_load.commits VALUES (0, 0, 'secret')")
    site.expect("slow", "table_lock")
    assert site.cluster.holdfast("status", "--check", check=False).status == 1
    assert "secret" not in str(site.status()) + site.cluster.log_text()
    backup.sql("UNLOCK TABLES")
    site.expect_yes()


# ---- the source's settings


@flavours(full=BOTH)
@modes
def test_a_client_that_leaks_connections(world, mode):
    site = Site(world, mode, options=["--max-connections=60"])
    with contextlib.ExitStack() as leaked:
        with pytest.raises(SqlError):
            for _ in range(60):
                leaked.enter_context(site.source.connect("app", password=PASSWORD))
        assert site.expect("down", "connections")["account"] == ("app" if site.sees_sessions else None)
        assert site.problem("writes_down")["command"] == "SHOW PROCESSLIST"
        assert not [p for p in site.status()["problems"] if p["code"] == "unreachable" or p["kind"] == "no_proof"]
    site.expect_yes()


@flavours(full=BOTH)
@modes
def test_a_read_only_source(world, mode):
    site = Site(world, mode)
    site.source.sql("SET GLOBAL read_only = ON")
    site.expect("down", "read_only")
    command = site.problem("source_read_only")["command"]
    site.cluster.holdfast("setting", "set", "waive=read_only")
    site.expect("unknown", "waived", steady=1)
    assert "source_read_only" not in [p["kind"] for p in site.status()["problems"]]
    if mode == "copy":
        site.source.sql(command)
    else:
        repair = command.replace("USER", "ops").split()[1:]
        site.cluster.holdfast(*repair, "--yes")
        assert site.source.read_only, "the waiver says that this is intended"
        site.cluster.holdfast("setting", "set", "waive=")
        site.cluster.refused("not_confirmed: on purpose", *repair)
        site.cluster.holdfast(*repair, "--yes")
    site.expect_yes()


@pytest.mark.parametrize("seconds, is_frozen", [(0, False), (8, False), (15, True)])
@flavours(full=BOTH)
def test_a_source_that_restarts_read_only_is_one_outage(world, seconds, is_frozen):
    """`is_frozen`: the nodes do not see that it is down."""
    site = Site(world, "protected")
    site.source.options += ["--read-only"]
    frozen = list(site.cluster) * is_frozen
    for node in frozen:
        node.pause()
    site.source.kill()
    began = now()
    time.sleep(seconds)
    site.source.start(wait=is_frozen)
    for node in frozen:
        node.resume()
    last_yes = began

    def cause():
        nonlocal last_yes
        asked, verdict = now(), site.writes()
        last_yes = asked if verdict["state"] == "yes" else last_yes
        return verdict["cause"]

    wait_for(cause, "read_only")
    assert last_yes - began < limit(9)


@flavours(full=MYSQL)
def test_a_source_that_takes_long_to_shut_down(world):
    """It refuses all clients, but keeps the link until its last statement has ended."""
    site = Site(world, "protected")
    statement = "SELECT REPEAT('a', 2e6) LIKE CONCAT('%', REPEAT('a', 1e5), 'b%')"  # it ignores KILL
    world.background(site.source.sql, statement)
    wait_until(lambda: statement in [row["Info"] for row in site.source.rows("SHOW FULL PROCESSLIST")])
    site.source.process.signal(signal.SIGTERM)
    site.expect("down", "source_lost", steady=1)
    assert site.source.process.running
    site.source.kill()


# ---- slow commits


@flavours(full=BOTH)
@modes
def test_a_very_slow_disk(world, mode):
    site = Site(world, mode, sick=True)
    site.cluster.holdfast("pause", "10m", check=False)
    world.load(site.source, clients=4, timeout=2)
    site.disk.slow(3)
    site.expect("slow down", "disk", "unexplained", "overload", "outage", steady=25)
    site.disk.heal()
    site.expect_yes()


@flavours(full=BOTH)
def test_overload(world):
    """Forty clients queue for commits that the server delays."""
    site = Site(world, "managed", sick=True)
    world.load(site.source, clients=40)
    if site.is_mariadb:
        site.source.sql("SET GLOBAL binlog_commit_wait_count = 1000, binlog_commit_wait_usec = 3000000")
    else:
        site.source.sql("SET GLOBAL binlog_group_commit_sync_delay = 1000000")
        site.disk.slow(0.4)  # at 0.7 s, the redo log is at times so late that the disk is the cause
    site.expect("slow down", "overload", "outage", steady=12)


@flavours(full=BOTH)
def test_a_large_transaction_that_takes_long_to_arrive(world):
    network = world.network()
    site = Site(world, "protected", network=network)
    site.cluster.holdfast("setting", "set", "fastest_leader=off")
    site.source.sql("CREATE TABLE hf_load.large (id INT PRIMARY KEY, filler LONGTEXT)")
    with site.source.connect() as session:
        session.sql(
            "BEGIN;" + "".join(f"INSERT INTO hf_load.large VALUES ({i}, REPEAT('x', 1000000));" for i in range(50))
        )
        leader = site.cluster.leader()
        network.narrow(leader.place, 16)
        committing = world.background(session.sql, "COMMIT")
        site.expect("slow down", "large_transaction", "outage", steady=8)
        network.widen(leader.place)
        committing.result(60)
    site.expect_yes()


@flavours(full=BOTH)
@pytest.mark.parametrize("mode", ["protected", "managed"])
def test_commits_that_wait_for_the_cluster(world, mode):
    site = Site(world, mode)
    world.load(site.source, clients=2)
    leader, lost = site.cluster.leader(), site.cluster.followers()
    for node in lost:
        node.kill()
    wait_for(lambda: leader.status()["writes"]["cause"], "no_leader", limit(12))
    assert leader.status()["writes"]["state"] == "down"
    for node in lost:
        node.start()
    site.expect_yes()


@flavours(full=BOTH)
@pytest.mark.parametrize("mode", ["copy", "protected"])
def test_a_source_that_is_frozen_and_then_dead(world, mode):
    site = Site(world, mode)
    site.source.pause()
    site.expect("down", "source_lost", "outage")
    site.source.resume()
    site.expect_yes()
    site.source.kill()
    site.expect("down", "source_lost", steady=2)


# ---- a release without a majority


@flavours(full=BOTH)
def test_commits_are_not_said_to_wait_after_a_release_without_a_majority(world):
    site = Site(world, "protected")
    world.load(site.source, clients=1)
    last, *lost = site.cluster
    for node in lost:
        node.kill()
    wait_for(lambda: site.writes()["cause"], "no_leader")
    last.holdfast(*site.problem("no_leader")["command"].replace("USER", "ops").split()[1:])
    world.ledger.wait_commits(10)
    assert (site.writes()["state"], site.writes()["cause"]) == ("unknown", "released")
    assert site.problem("no_leader")["command"].startswith("holdfast source protect")
    assert "wait" not in last.holdfast("status").out


# ---- abandoned sessions


@flavours(full=MYSQL)
def test_the_sessions_of_the_nodes_have_a_short_wait_timeout(world):
    site = Site(world, "managed", options=["--performance-schema=ON"])
    wait_until(
        lambda: (
            len(
                site.source.sql(
                    "SELECT PROCESSLIST_ID FROM performance_schema.variables_by_thread "
                    "JOIN performance_schema.threads USING (THREAD_ID) WHERE VARIABLE_NAME = 'wait_timeout' "
                    "AND VARIABLE_VALUE > 60 AND PROCESSLIST_COMMAND = 'Sleep' AND PROCESSLIST_USER <> 'holdfast_gate'"
                )
            )
            == 0
        ),
        10,
    )


# ---- what looks like another state


@flavours(full=BOTH)
def test_writes_that_all_fail_are_no_yes(world):
    """So they do on a full data volume, unless that crashes the server. Each fails after its first row."""
    site = Site(world, "protected")
    site.insist("INSERT INTO hf_load.commits VALUES (1, 0, ''), (1, 0, '')")
    site.expect("unknown", "hidden")


@flavours(full=MARIADB)
def test_procedures_that_commit_in_a_loop_are_no_outage(world):
    site = Site(world, "managed")
    site.source.sql(
        "CREATE TABLE hf_load.batch (id SERIAL); "
        "CREATE PROCEDURE hf_load.fill() LOOP INSERT INTO hf_load.batch VALUES (); END LOOP"
    )
    for _ in range(2):
        world.background(site.source.sql, "CALL hf_load.fill()")
    holds_for(lambda: site.writes()["state"] == "yes", 15)
