"""The source dies: holdfast failover, and the way back for the old source with rewind and rejoin."""

import os
import random
import re
import shutil
import signal
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    NEWEST,
    check_times,
    check_refusal,
    flavours,
    need_program,
    now,
    rounds,
    wait_for,
    wait_until,
)

ROW = "INSERT INTO hf_load.commits VALUES (7, 0, 'never acknowledged')"


def has_row(server):
    return bool(server.sql("SELECT 1 FROM hf_load.commits WHERE id = 7"))


def hang(topology, statement):
    """The statement is in the source's binlog, and waits for an ACK that does not come. Returns its Future."""
    topology.wait_rewindable()
    topology.cluster.holdfast("source", "stop", "--yes")
    hung = topology.world.background(topology.source.sql, f"USE hf_load; {statement}")
    wait_for(topology.source.waiting_commits, 1, 20)
    return hung


def lose_source(topology, *words):
    """Returns the old source."""
    topology.source.kill()
    topology.promote(topology.heir, *words)
    return topology.third


def rejoin_manually(topology):
    """Outside managed mode the gates still rewind, but the leader leaves the rejoin to the operator."""
    topology.cluster.holdfast("source", "unmanage")


def changes(topology):
    """The source changes, newest first."""
    return topology.cluster.any().rows("SHOW SOURCE CHANGES")


# ---- losses under load


def lose_sources_under_load(world, topology, count):
    """Returns the times from promote to the next commit, and those of rewind and rejoin together."""
    promotions, returns = [], []
    rejoin_manually(topology)
    for number in rounds(count):
        direct = topology.third
        direct.replicate_from(topology.source, tls=False)
        topology.wait_rewindable()
        with topology.load(clients=8, pause=0.005):
            time.sleep(random.uniform(0.1, 0.5))
            topology.source.kill()
            began = now()
            topology.promote(*[topology.heir] if number % 2 else [])
            world.ledger.wait_commits()
            promotions.append(next(c.ended for c in world.ledger.commits(began) if c.target is topology.source) - began)

        old = topology.third
        with topology.load():
            began = now()
            topology.rewind(old)
            spent = now() - began
            old.start()
            began = now()
            rejoined = topology.ops("rejoin", old)
            returns.append(spent + now() - began)

        if "replication is stopped on a server" in rejoined.text:  # it has read what was cut
            topology.refused("cut_transactions", "rejoin", direct)
            topology.rebuild(direct, old)
        elif direct is not topology.source:
            topology.ops("rejoin", direct)  # its source is a replica now, so it has to be compared
        topology.check_all_equal()
    return promotions, returns


@flavours(default=MYSQL, full=MARIADB, soak=[MARIADB_11, MYSQL_8_0])
def test_a_source_dies_under_load_and_comes_back_as_a_replica(world, topology):
    lose_sources_under_load(world, topology, 2)


@pytest.mark.alone
@flavours(soak=NEWEST)
def test_promote_rewind_and_rejoin_take_seconds(world, topology):
    promotions, returns = lose_sources_under_load(world, topology, 4)
    check_times("from failover to the next commit", promotions, median=3)
    check_times("rewind and rejoin, without the server's start", returns, median=10, worst=10)


# ---- refusals, and replicas that have read what is cut


@flavours(full=BOTH, soak=NEWEST)
def test_a_refused_rewind_leaves_the_server_intact(world, topology):
    cluster, old = topology.cluster, topology.source
    hang(topology, ROW)
    topology.rewind_refused("not_replaced", old)
    guard = old.guard().watcher
    guard.signal(signal.SIGSTOP)  # or it would kill the replaced server
    topology.promote(topology.heir)
    topology.rewind_refused("server_running", old)
    # MySQL may call the barrier first, and then semi-sync does not count the commit.
    topology.refused("commits_wait" if old.semi_sync()["wait_sessions"] else "lock_timeout", "rejoin", old)

    waiting = world.background(topology.rewind, old, "--dry-run")  # it waits for a server that is about to end
    time.sleep(1)
    guard.signal(signal.SIGCONT)
    old.kill()
    waiting.result()

    binlog, config = old.binlogs()[-1], old.config.read_text()
    events = binlog.read_bytes()
    for option in ("innodb_force_recovery=1", "tc-heuristic-recover=COMMIT", "log_bin=other"):
        old.config.write_text(f"{config}{option}\n")
        topology.rewind_refused("server_setting|file_error: " + option.split("=")[0].replace("-", "_"), old)
    old.config.write_text(f"{config}[mariadb-backup]\ndatadir = /backup\n[mysqld2]\nlog_bin = other\n")
    topology.rewind(old, "--dry-run")  # those sections are for other programs
    assert binlog.read_bytes() == events

    binlog.write_bytes(events[: int(changes(topology)[0]["Position"]) - 1])
    topology.rewind_refused("binlog_too_short", old)
    binlog.write_bytes(events[:60] + b"!" + events[61:])
    topology.rewind_refused("binlog_differs", old)
    binlog.write_bytes(events)

    assert cluster[1].get("/source").text.strip() == topology.source.address
    cluster[2].pause()
    cluster[3].pause()
    topology.rewind_refused("no_majority", old)
    topology.refused("loss_not_accepted", "release")
    assert cluster[1].get("/source").status == 503
    cluster[2].resume()
    cluster[3].resume()
    cluster.wait_protected()

    topology.bring_back(old)
    topology.check_all_equal()


@flavours(full=MARIADB, soak=NEWEST)
def test_a_cut_transaction_is_found_wherever_it_survives_and_its_gtid_is_not_used_again(world, topology):
    old, direct = topology.source, topology.third
    rejoin_manually(topology)
    topology.cluster.add_user("repl")
    direct.replicate_from(old, tls=False)
    old.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'acknowledged')")
    hang(topology, ROW)
    wait_until(lambda: has_row(direct))
    lose_source(topology)

    rewound = topology.rewind(old)
    assert "Cut 1 transaction " in rewound.text
    old.start()
    saved = re.search(r"saved in (\S+), ", rewound.text)[1]
    assert "never acknowledged" in world.run(old.bin / "mysqlbinlog", "--no-defaults", "-v", saved).out

    old.locally(ROW)  # as if the row had survived the cut
    topology.refused("data_differs: commits", "rejoin", old)
    topology.refused("not_rejoined", "failover", "--force", old)
    old.locally("DELETE FROM hf_load.commits WHERE id = 7")
    assert "were cut" in topology.ops("rejoin", old).text  # about the direct replica

    topology.ops("set", "--no-candidate", direct)
    topology.ops("manage", "--manual", old)
    topology.switch(old)
    topology.load(pause=0.001).stop()
    topology.refused("cut_transactions", "rejoin", direct)
    topology.refused("not_promotable", "failover", "--force", direct)
    direct.replicate_from(topology.cluster[2], tls=False)
    wait_until(lambda: direct.replica_status()["Last_IO_Errno"] in (1236, 13114))
    cut = changes(topology)[1]["Cut"].split("..")[0]
    events = old.rows(f"SHOW BINLOG EVENTS IN '{old.binlogs()[-1].name}'")
    assert cut and not [event for event in events if re.search(rf"\b{cut}\b", event["Info"])]

    topology.rebuild(direct, topology.third)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=NEWEST)
def test_a_cut_transaction_in_a_relay_log_is_discarded(topology):
    rejoin_manually(topology)
    direct = topology.third
    direct.replicate_from(topology.source, tls=False)
    direct.catch_up(topology.source)
    wait_until(direct.replicates)
    direct.sql("STOP REPLICA SQL_THREAD")
    hang(topology, ROW)
    wait_until(lambda: any(b"never acknowledged" in file.read_bytes() for file in direct.dir.glob("relay/*")))

    old = lose_source(topology)
    old.start()
    assert "has cut transactions in its relay log" in topology.ops("rejoin", old).text
    topology.ops("rejoin", direct)
    topology.check_all_equal()
    assert not has_row(direct)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_server_that_would_skip_a_transaction_with_its_own_server_id_is_refused(topology):
    source, third = topology.source, topology.third
    third.catch_up(source)
    third.sql("STOP REPLICA")
    source.sql(f"SET server_id = {third.port}; INSERT INTO hf_load.commits VALUES (1, 0, 'own')")

    topology.refused("would_skip_own", "rejoin", third)
    topology.refused("would_skip_own", "check", third)
    topology.cluster.refused(
        "would_skip_own", "compensate", third.address, "--db-user", "ops", "--via", topology.cluster[1].address
    )
    topology.ops("check", source)
    topology.rebuild(third, topology.heir)
    topology.check_all_equal()


# ---- what waits for its ACK when the source dies

NO_ROLLBACK = "tail_not_rewindable"
TAILS = [  # a statement, and the refusal of rewind for MySQL and for MariaDB; None: it is rolled back
    ("CREATE TABLE u (i INT)", None, NO_ROLLBACK),
    ("ALTER TABLE t ADD j INT", None, NO_ROLLBACK),
    ("ALTER TABLE t ADD j INT, ALGORITHM=COPY", None, NO_ROLLBACK),
    ("DROP TABLE t", None, NO_ROLLBACK),
    ("TRUNCATE t", None, NO_ROLLBACK),
    ("RENAME TABLE t TO u", None, NO_ROLLBACK),
    ("XA START 'x'; INSERT INTO t VALUES (2); XA END 'x'; XA PREPARE 'x'", None, NO_ROLLBACK),
    ("INSERT INTO m VALUES (1)", NO_ROLLBACK, NO_ROLLBACK),
    ("DROP TABLE m", NO_ROLLBACK, NO_ROLLBACK),
]


@pytest.mark.timeout(600)
@flavours(full=BOTH, soak=NEWEST)
def test_each_kind_of_statement_is_rolled_back_or_refused(topology):
    mariadb = topology.source.is_mariadb
    topology.source.sql(
        "USE hf_load; CREATE TABLE t (i INT PRIMARY KEY); INSERT INTO t VALUES (1);CREATE TABLE m (i INT) ENGINE=MyISAM"
    )
    compressed = [] if mariadb else [(f"SET binlog_transaction_compression = ON; {ROW}", None, None)]
    for statement, *refusals in TAILS + compressed:
        topology.world.note("the source dies during", statement)
        hang(topology, statement)
        old = lose_source(topology)
        if refusals[mariadb]:
            topology.rewind_refused(refusals[mariadb], old)
            topology.rebuild(old, topology.heir)
        else:
            topology.bring_back(old)
        topology.check_all_equal()


# ---- commits that return without an ACK before the rewind, which a barrier would have prevented


def blind(topology):
    """While the nodes are stopped, they do not see what the source does."""
    for node in topology.cluster:
        node.pause()


def check_noticed(topology, refusal, *words):
    """The source has committed the row without an ACK. The rewind is refused, or else rejoin notices the row."""
    topology.source.kill()
    for node in topology.cluster:
        node.resume()
    topology.cluster.leader()
    old = lose_source(topology, "--accept-data-loss=test", *words)
    rejoin_manually(topology)
    result = topology.rewind(old, "--format", "json", check=False)
    if result.status == 0:
        assert list(old.dir.glob("binlog/cut-*"))
        old.start()
        if not has_row(old):  # the row was rolled back, and is in the saved tail
            topology.ops("rejoin", old)
            topology.check_all_equal()
            return
        result = topology.refused("data_differs|cut_transactions", "rejoin", old)
    check_refusal(result, refusal)
    topology.rebuild(old, topology.heir)
    topology.check_all_equal()


@pytest.mark.without_barrier
@flavours(full=MARIADB, soak=NEWEST)
def test_leak_when_the_semi_sync_timeout_ends(topology):
    topology.wait_rewindable()
    time.sleep(8)  # the cluster sets MariaDB's timeout once
    topology.source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 3000")
    topology.cluster.holdfast("check", "--source", check=False)
    time.sleep(2)
    hung = hang(topology, ROW)
    blind(topology)
    hung.result(30)
    check_noticed(topology, "rewind_would_lose_commits")


@pytest.mark.without_barrier
@flavours(full=MARIADB, soak=NEWEST)
def test_leak_when_semi_sync_is_switched_off_unseen(topology):
    hung = hang(topology, f"{ROW}; INSERT INTO commits VALUES (8, 0, 'second')")
    blind(topology)
    topology.source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    hung.result(30)
    time.sleep(2)
    check_noticed(topology, "tail_not_rewindable|data_differs")


@pytest.mark.without_barrier
@flavours(full=MYSQL, soak=NEWEST)
def test_leak_by_kill_query(topology):
    hang(topology, ROW)
    blind(topology)
    topology.source.kill_sessions("INFO LIKE 'INSERT%'", "QUERY")
    time.sleep(2)
    check_noticed(topology, "data_differs|cut_transactions")


@pytest.mark.without_barrier
@flavours(full=MARIADB, soak=NEWEST)
def test_leak_by_a_shutdown_that_ends_in_sigkill(topology):
    hang(topology, ROW)
    blind(topology)
    topology.source.database().signal(signal.SIGTERM)
    time.sleep(4)
    check_noticed(topology, "tail_not_rewindable|data_differs|cut_transactions")


@pytest.mark.without_barrier
@flavours(full=MARIADB, soak=NEWEST)
def test_leak_by_a_restart(topology):
    topology.wait_rewindable()
    topology.bring_back(lose_source(topology))  # after a first promote, rewind has a record to compare with
    hang(topology, ROW)
    topology.source.kill()
    topology.rewind_refused("is_source", topology.source)
    topology.source.start()
    check_noticed(topology, "tail_not_rewindable", "--force")  # the cluster still waits for that start


@pytest.mark.without_barrier
@flavours(full=MYSQL, soak=NEWEST)
def test_leak_that_the_nodes_see(topology):
    hang(topology, ROW)
    topology.source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    topology.cluster.wait_variable("source_rewindable_reason", "loss window")
    topology.refused("loss_not_accepted", "failover", topology.heir)
    check_noticed(topology, "rewind_would_lose_commits")


@flavours(full=MARIADB, soak=NEWEST)
def test_leak_when_the_binlog_was_not_synced(topology):
    topology.wait_rewindable()
    topology.source.sql("SET GLOBAL sync_binlog = 0")
    topology.cluster.holdfast("check", "--source", check=False)
    topology.cluster.wait_variable("source_rewindable_reason", "sync_binlog")
    check_noticed(topology, "rewind_would_lose_commits: sync_binlog")


# ---- a rewind that is interrupted


@pytest.mark.timeout(600)
@flavours(full=MYSQL, soak=NEWEST)
def test_rewind_is_killed_at_each_system_call_that_changes_something(world, topology):
    """After each interruption the server starts, and its row and its GTID agree. A second rewind finishes."""
    need_program("strace", "-o", os.devnull, "true")
    topology.source.sql("CREATE TABLE hf_load.big (b BLOB); FLUSH BINARY LOGS; SET GLOBAL max_binlog_size = 4096")
    hang(topology, f"BEGIN; {ROW}; INSERT INTO big VALUES (REPEAT('x', 5000)); COMMIT")  # two files on MariaDB
    old, image = lose_source(topology), world.dir / "image"
    rejoin_manually(topology)
    old.gate_file = None  # the gate would finish the rewind before each start
    image.mkdir()
    world.run("cp", "-r", "--sparse=always", old.dir / "data", old.dir / "binlog", image)

    def binlog_files():
        return {file.name: file.read_bytes() for file in sorted(old.dir.glob("binlog/*"))}

    def restore(name):
        shutil.rmtree(old.dir / name)
        world.run("cp", "-r", "--sparse=always", image / name, old.dir, quiet=True)

    def interrupt_rewind(call, n):
        """Returns False if rewind makes fewer such calls."""
        restore("binlog")
        for file in old.dir.glob("data/cut-*"):
            file.unlink()
        if not old.is_mariadb:
            shutil.copy(image / "data/auto.cnf", old.dir / "data")
        command = topology.cluster[1].command(*topology.rewind_words(old))
        status = world.run(
            "strace", "-o", os.devnull, "-e", f"inject={call}:signal=KILL:when={n}", *command, check=False
        ).status
        assert status in (0, -signal.SIGKILL)
        return status != 0

    topology.rewind(old)
    wanted, seen, points = binlog_files(), [], 0
    for call in ("unlink", "fchown", "fchmod", "write", "fsync", "rename", "pwrite64", "ftruncate"):
        n = 1
        while interrupt_rewind(call, n):
            state = binlog_files(), sorted(os.listdir(old.dir / "data"))
            if state not in seen:
                seen.append(state)
                old.start("--read-only")
                if has_row(old):
                    topology.refused("cut_transactions", "rejoin", old)
                else:
                    topology.ops("rejoin", old)
                old.kill()
                restore("data")
                topology.cluster.holdfast("sql", f"ALTER SERVER {old.port} GATE ON")  # the start has bypassed the gate
                interrupt_rewind(call, n)
            topology.rewind(old)
            assert binlog_files() == wanted
            n, points = n + 1, points + 1
    assert points >= 10

    old.start("--read-only")
    topology.ops("rejoin", old)
    assert not has_row(old)
    topology.check_all_equal()
