"""A node follows a source that is restarted, killed, reconfigured or far ahead.

After each step the node's files equal the source's byte by byte, and its replica has the source's tables.
test_follow_history.py has the sources that a node must refuse.
"""

import re
import time

import pytest

from harness import (
    ALL,
    BOTH,
    BUILD,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    OLDER,
    PASSWORD,
    Pair,
    flavours,
    holds_for,
    limit,
    need,
    now,
    wait_for,
    wait_until,
)
from harness.binlog import check_copy
from harness.server import Server
from harness.workload import write_workload


def make_large_rows(source, count, size=1 << 20):
    rows = ", ".join(f"({row}, 0, @x)" for row in range(count))
    source.sql(
        "CREATE TABLE hf_old.b (id INT NOT NULL PRIMARY KEY, n INT NOT NULL, b LONGBLOB NOT NULL); "
        f"SET @x = REPEAT('0123456789abcdef', {size // 16}); INSERT INTO hf_old.b VALUES {rows}"
    )


def update_large_rows(times):
    """One transaction. Each time, the binlog gets every row twice: before and after the change."""
    return "BEGIN; " + "UPDATE hf_old.b SET n = n + 1; " * times + "COMMIT"


def commit_waits(server):
    return server.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'")


def kill_under_load(world, source):
    with world.load(source, pause=0):
        world.ledger.wait_commits(200)
        source.kill()
    source.start()


def check_tries_become_rarer(node):
    """The steps grow from 100 ms. Each wait is a random time between half of its step and the whole step."""

    def waits():
        since_connected = node.log_text().rpartition("source: connected")[2]
        return [int(ms) for ms in re.findall(r"retrying in (\d+) ms", since_connected)]

    wait_until(lambda: len(waits()) >= 4, 10)
    first = waits()[:4]
    assert 50 <= min(first) and first[0] <= 100 and 400 <= max(first) <= 10000, first


# ---- restarts and crashes


@flavours(full=MARIADB, soak=ALL)
def test_a_source_is_followed_again_after_a_restart_and_after_sigkill(world):
    pair = Pair(world).start()
    source = pair.source
    write_workload(source)
    pair.check_all_equal()
    source.restart()
    pair.insert(10)
    pair.check_all_equal()

    kill_under_load(world, source)
    pair.insert(11)
    pair.check_all_equal()
    world.ledger.check(pair.replica)
    assert pair.cluster.variable("source_phase") == "streaming" and not pair.cluster.variable("source_error")

    source.kill()
    pair.cluster.wait_variable("source_error", source.host)
    check_tries_become_rarer(pair.node)
    source.start()
    pair.insert(12)
    pair.check_all_equal()


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_a_transaction_that_a_crash_has_cut_off_is_dropped(world):
    # Without this option, MariaDB 11.8 writes a large transaction to another file and renames that file.
    source = world.server("source", options=["--loose-binlog-large-commit-threshold=4294967295"])
    pair = Pair(world, source).start()
    make_large_rows(source, 8)
    source.sql("FLUSH LOGS")
    pair.check_all_equal()

    torn = source.binlogs()[-1]
    commit = world.background(source.sql, update_large_rows(30))
    while torn.stat().st_size < 20e6:  # of 480 MB; wait_until would look too rarely
        assert not commit.done(), commit.result()
        time.sleep(0.001)
    source.kill()
    source.start()
    pair.insert(20)

    if source.is_mariadb:  # it leaves the torn tail in its file
        wait_until(lambda: check_copy(source.binlogs()[-1], pair.node.binlogs()[-1]))
        check_copy(torn, pair.node.binlogs()[-1].with_name(torn.name), prefix=True)
        pair.check_tables_equal()
    else:
        pair.check_all_equal()


# ---- new files


@flavours(full=BOTH, soak=ALL)
def test_a_file_may_begin_while_a_commit_waits(world):
    """MySQL waits for the XID of a commit before it writes the head of the next file. A MyISAM table has no XID.

    So if its commit still waits for an ACK then, its GTID is missing in that head.
    """
    pair = Pair(world).start()
    source = pair.source
    source.sql("CREATE TABLE hf_old.m (id INT NOT NULL PRIMARY KEY) ENGINE=MyISAM")
    for row in range(3):
        pair.node.pause()
        insert = world.background(source.sql, f"INSERT INTO hf_old.m VALUES ({row})")
        wait_until(lambda: commit_waits(source))
        flush = world.background(source.sql, "FLUSH LOGS")
        time.sleep(1)  # on MariaDB, FLUSH LOGS waits for the commit
        pair.node.resume()
        insert.result(60)
        flush.result(60)
        pair.wait_streaming()
    pair.check_all_equal()

    if not source.is_mariadb:
        last = incomplete_heads = 0
        for file in source.binlogs():
            for _, _, kind, _, _, info in source.sql(f"SHOW BINLOG EVENTS IN '{file.name}'"):
                number = re.search(r"[-:](\d+)'?$", info)
                if number and kind == "Gtid":
                    last = int(number[1])
                elif number and kind == "Previous_gtids":
                    incomplete_heads += int(number[1]) < last
        assert incomplete_heads == 3


@flavours(full=MYSQL)
def test_the_first_commit_of_a_promoted_replica_is_fetched_although_later_heads_lack_it(world):
    """If the node asked by GTID, MySQL would begin with one of the later files, and never send that commit."""
    pair = Pair(world).start()
    node, promoted = pair.node, pair.replica
    pair.source.add_user("narrow", "REPLICATION SLAVE ON *.*")
    pair.source.sql(
        "CREATE TABLE hf_old.m (id INT NOT NULL PRIMARY KEY) ENGINE=MyISAM; INSERT INTO hf_old.m VALUES (1)"
    )
    pair.check_all_equal()
    pair.stop_following()
    pair.source.stop()

    promoted.sql("STOP REPLICA; RESET REPLICA ALL; FLUSH BINARY LOGS")
    promoted.enable_semi_sync()
    insert = world.background(promoted.sql, "INSERT INTO hf_old.m VALUES (2)")
    wait_until(lambda: commit_waits(promoted))
    promoted.sql("FLUSH BINARY LOGS; FLUSH BINARY LOGS")
    head = promoted.rows(f"SHOW BINLOG EVENTS IN '{promoted.binlogs()[-1].name}'")[1]
    assert head["Event_type"] == "Previous_gtids" and promoted.value("SELECT @@server_uuid") not in head["Info"]

    pair.cluster.follow(promoted, user="narrow")
    pair.cluster.wait_variable("source_error", "REPLICATION CLIENT for SHOW BINARY LOGS")
    assert not insert.done()
    pair.stop_following()
    pair.cluster.follow(promoted)
    insert.result(60)
    wait_for(lambda: node.gtids(promoted), promoted.gtids())
    assert "missing transactions begin in an earlier file" in node.log_text()


# ---- settings of the source


@flavours(full=MYSQL_5_7, soak=[MYSQL, *OLDER])
def test_a_source_without_gtids_is_followed_and_served(world):
    options = ["--gtid-mode=OFF", "--enforce-gtid-consistency=OFF"]
    pair = Pair(world, world.server("source", options=options))
    source, replica = pair.source, world.server("replica", options=options)
    pair.follow()
    write_workload(source)
    pair.node.wait_files_equal(source)
    assert pair.node.gtids(source) == ""
    replica.replicate_from(pair.node, at=(source.binlogs()[0].name, 4))
    wait_for(replica.content, source.content())
    assert replica.replicates()

    source.restart()
    pair.insert(10)
    pair.restart_node()
    pair.insert(11)
    pair.node.wait_files_equal(source)
    wait_for(replica.content, source.content())
    wait_until(replica.replicates)


@flavours(full=MYSQL_8_0, soak=ALL)
def test_checksums_may_be_switched_off_and_on(world):
    pair = Pair(world).start()
    pair.insert(10)
    pair.source.sql("SET GLOBAL binlog_checksum = NONE")
    pair.insert(11)
    pair.check_all_equal()
    pair.restart_node()
    pair.insert(12)
    pair.check_all_equal()
    pair.source.sql("SET GLOBAL binlog_checksum = CRC32")
    pair.insert(13)
    pair.check_all_equal()

    # The node continues in a file with checksums, while the source writes none.
    pair.stop_following()
    pair.switch_semi_sync("OFF")
    pair.insert(14)
    pair.source.sql("SET GLOBAL binlog_checksum = NONE")
    pair.insert(15)
    pair.start_following()
    pair.check_all_equal()


@flavours(default=MYSQL, full=MARIADB, soak=ALL)
def test_commits_are_acknowledged_when_semi_sync_is_switched_on_again(world):
    pair = Pair(world).start()

    def switch_on_and_insert(row):
        pair.switch_semi_sync("ON")
        acks = pair.source.semi_sync()["yes_tx"]
        pair.insert(row)
        wait_until(lambda: pair.source.semi_sync()["yes_tx"] > acks, 10)
        assert pair.source.semi_sync()["status"] == "ON"
        pair.cluster.wait_variable("source_semi_sync", "^yes$", 10)
        pair.check_all_equal()

    pair.insert(10)
    pair.switch_semi_sync("OFF")
    pair.insert(11)
    pair.check_all_equal()
    switch_on_and_insert(12)

    # This time it is off when the node connects.
    pair.stop_following()
    pair.switch_semi_sync("OFF")
    pair.insert(13)
    pair.start_following()
    pair.node.wait_files_equal(pair.source)
    switch_on_and_insert(14)


@flavours(full=MARIADB_11, soak=ALL)
def test_a_refused_login_is_tried_again_until_it_works(world):
    pair = Pair(world).start()
    pair.stop_following()
    pair.source.locally("ALTER USER follower IDENTIFIED BY 'other'")
    pair.start_following()
    pair.cluster.wait_variable("source_error", "Access denied")
    status = pair.node.holdfast("status").out
    assert "Access denied" in status and "source_login_refused" in status
    assert "  holdfast source set password=-" in status
    check_tries_become_rarer(pair.node)

    pair.source.locally(f"ALTER USER follower IDENTIFIED BY '{PASSWORD}'")
    pair.wait_followed()
    pair.insert(10)
    pair.check_all_equal()


@flavours(full=MARIADB_11, soak=MARIADB)
def test_a_mariadb_that_claims_to_be_mysql_is_recognised(world):
    pair = Pair(world, world.server("source", options=["--version=8.0.36-hidden"])).start()
    source, node = pair.source, pair.node
    write_workload(source)
    pair.check_all_equal()
    assert re.search("connected source=.* version=8.0.36-hidden ", node.log_text())
    assert node.gtids(source) == source.gtids()

    source.sql("SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_COMMIT")
    checks = {check["name"]: check for check in node.json("check", "--source", check=False)}
    assert checks["wait_point"]["statement"] == "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC"
    assert not re.search("gtid_mode|binlog_error_action", str(checks))

    source.restart()
    pair.restart_node()
    pair.insert(10)
    pair.check_all_equal()


def encrypting_server(world, name):
    if world.flavour.startswith("mariadb"):
        plugins = need(f"plugins-{world.flavour}") / "root/usr/lib/mysql/plugin"
        return world.server(
            name,
            options=[
                f"--plugin-dir={plugins}",
                "--plugin-load-add=file_key_management",
                "--encrypt-binlog=ON",
                f"--loose-file-key-management-filename={world.file('keys', '1;' + 'a7' * 32)}",
            ],
        )

    # MySQL looks for the configuration of its keyring beside its program. So it runs from a copy.
    home, copy = need(world.flavour), world.dir / "programs"
    if world.run("cp", "-alT", home, copy, check=False, quiet=True).status:  # links need the same file system
        world.run("cp", "-aT", home, copy)
    [program] = copy.glob("root/**/*bin/mysqld")
    world.file(program.with_suffix(".my"), '{"components": "file://component_keyring_file"}')
    server = Server(world, name, world.flavour, ["--binlog-encryption=ON"])
    world.file(
        server.dir / "plugin/component_keyring_file.cnf", f'{{"path": "{world.dir}/keyring", "read_only": false}}'
    )
    server.command = [word.replace(str(home), str(copy)) for word in server.command]
    server.start()
    return server


@flavours(full=BOTH, soak=MARIADB_11)
def test_an_encrypted_binlog_is_stored_as_the_source_sends_it(world):
    pair = Pair(world, encrypting_server(world, "source")).start()
    source, node = pair.source, pair.node
    assert b"hf_old" not in source.binlogs()[0].read_bytes() and b"hf_old" in node.binlogs()[0].read_bytes()
    if source.is_mariadb:
        pair.check_impostor_refused(encrypting_server(world, "other"))
    else:  # MySQL counts the 512 bytes in front of an encrypted file, which it does not send
        assert source.sql("SHOW BINARY LOGS") == [
            (name, size + 512, "Yes") for name, size, *_ in node.sql("SHOW BINARY LOGS")
        ]

    def check_equal_and_reported():
        pair.check_all_equal()
        pair.cluster.wait_variable("source_encrypted", "^yes", 10)
        assert "files are encrypted, and arrive decrypted" in node.holdfast("status", "--verbose").out
        assert "its binlog is encrypted" in str(node.sql("SHOW REPLICA STATUS"))

    write_workload(source)
    check_equal_and_reported()
    pair.restart_node()
    pair.insert(30)
    check_equal_and_reported()

    source.restart()
    kill_under_load(world, source)
    pair.insert(31)
    pair.check_all_equal()
    world.ledger.check(pair.replica)
    assert source.semi_sync()["no_tx"] == 0
    pair.check_files_readable()

    if source.is_mariadb:
        source.stop()
        source.start("--encrypt-binlog=OFF")
    else:  # the node learns of the change when it logs in again
        source.sql("SET GLOBAL binlog_encryption = OFF")
        pair.stop_following()
        pair.start_following()
        pair.wait_followed()
    pair.insert(32)
    pair.check_all_equal()
    pair.cluster.wait_variable("source_encrypted", "^no", 10)


# ---- a node that lags


@flavours(full=MARIADB, soak=ALL)
def test_a_paused_node_keeps_its_connection_and_catches_up_with_little_memory(world):
    pair = Pair(world).start()
    source, node = pair.source, pair.node
    with world.load(source, pause=0):
        world.ledger.wait_commits(200)
        node.pause()
        time.sleep(8)
        node.resume()
        world.ledger.wait_commits(200)
    assert "the source was silent" not in node.log_text()
    pair.check_all_equal()

    pair.switch_semi_sync("OFF")
    node.pause()
    make_large_rows(source, 4)
    for _ in range(16):  # 128 MB
        source.sql(update_large_rows(1))
    node.resume()
    pair.check_all_equal()
    world.ledger.check(pair.replica)
    has_sanitizer = re.search(b"__[at]san_init", (BUILD / "holdfastd").read_bytes())  # it keeps freed memory
    assert has_sanitizer or node.peak_memory() < 200 << 20


OLD_COMMIT = "SET timestamp = UNIX_TIMESTAMP() - 1000; INSERT INTO hf_old.t VALUES (10)"


@flavours(full=MYSQL, soak=ALL)
def test_a_node_that_is_far_behind_catches_up_before_it_asks_for_semi_sync(world):
    """Far behind is more than 16 MiB, if the node's newest events are old by the source's clock."""
    pair = Pair(world).start()
    make_large_rows(pair.source, 4)
    pair.source.sql(OLD_COMMIT)
    pair.check_all_equal()
    pair.stop_following()
    pair.switch_semi_sync("OFF")
    for _ in range(10):
        pair.source.sql(f"{update_large_rows(1)}; FLUSH LOGS")
    pair.switch_semi_sync("ON")

    logged = len(pair.node.log_text())
    pair.start_following()
    pair.wait_registered()
    assert re.search(
        r"dump from .*semi_sync=no(.*\n)+.*caught up (.*\n)+.*semi_sync=yes", pair.node.log_text()[logged:]
    )
    pair.insert(11)
    pair.check_all_equal()


@flavours(full=MARIADB, soak=ALL)
def test_a_node_with_old_events_acknowledges_a_commit_that_waits(world):
    """Such a node asks how far behind it is. MariaDB does not answer SHOW BINARY LOGS before it has the ACK."""
    pair = Pair(world).start()
    pair.source.sql(OLD_COMMIT)
    pair.check_all_equal()
    pair.node.stop()
    insert = world.background(pair.insert, 11)
    holds_for(lambda: not insert.done(), 1)
    pair.node.start()
    insert.result(15)
    assert pair.source.semi_sync()["no_tx"] == 0
    pair.check_all_equal()


# ---- very large transactions


@pytest.mark.alone
@pytest.mark.timeout(1800)
@flavours(full=MARIADB, soak=ALL)
def test_a_transaction_of_1_gb_is_stored_and_served_with_little_memory(world):
    pair = Pair(world).start()
    source, node = pair.source, pair.node
    make_large_rows(source, 256, 1 << 16)
    pair.check_all_equal()
    acks = source.semi_sync()["yes_tx"]
    source.sql(update_large_rows(31), timeout=900)  # less than 1 GiB, so that the file stays open
    assert max(file.stat().st_size for file in source.binlogs()) > 1e9
    assert source.semi_sync()["yes_tx"] > acks and source.semi_sync()["no_tx"] == 0
    pair.replica.catch_up(source, 300)
    pair.check_all_equal()
    assert node.peak_memory() < 400 << 20

    pair.stop_following()
    pair.start_following()  # the node recognises its source by this transaction
    pair.wait_streaming(60)
    pair.insert(10)
    pair.check_all_equal()


@pytest.mark.alone  # it keeps the disk so busy that other tests would miss their time limits
@pytest.mark.timeout(1800)
@flavours(full=MYSQL)
def test_a_node_continues_at_a_position_beyond_4_gib(world):
    """The source waits for two ACKs, and so keeps the file open while the node is killed."""
    pair = Pair(world).start()
    source, node = pair.source, pair.node
    source.sql(
        "CREATE TABLE hf_old.b (id INT NOT NULL, b LONGBLOB NOT NULL) ENGINE=BLACKHOLE; "
        "SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 2"
    )
    file = source.binlogs()[-1].name
    commit = world.background(
        source.sql,
        "SET @x = REPEAT('0123456789abcdef', 2097152); BEGIN; "
        + "INSERT INTO hf_old.b VALUES (1, @x); " * 132
        + "COMMIT",
        timeout=1800,
    )

    def end():
        return node.sql("SHOW BINARY LOG STATUS")[0][:2]

    wait_until(lambda: end()[1] > 1 << 32, 600)
    size = end()[1]
    assert end()[0] == source.binlogs()[-1].name == file

    # A start saves a copy of each transaction that the snapshot does not cover yet.
    wait_until(lambda: f"boundary={size}" in node.holdfast("debug", node.dir / "data/raft/snapshot", quiet=True).out)
    node.kill()
    began = now()
    node.start()  # it must not read the transaction again, although that comes after the last entry of the index
    assert now() - began < limit(6)
    pair.wait_streaming(900)
    assert end() == (file, size)
    assert f"dump from file={file} position={size}" in node.log_text()

    source.sql("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 1")
    pair.stop_following()
    pair.start_following()
    commit.result(900)
    pair.insert(20, 21)
    assert source.semi_sync()["no_tx"] == 0
    node.wait_files_equal(source, 300)
    assert [row[:2] for row in node.sql("SHOW BINARY LOGS")] == [row[:2] for row in source.sql("SHOW BINARY LOGS")]
    pair.replica.catch_up(source, 600)

    pair.restart_node()  # the checkpoint is still in that file
    pair.wait_streaming(300)
    node.holdfast("log", "verify", timeout=600)
    pair.insert(22)
    pair.check_all_equal()


# ---- holdfast log verify


@flavours(full=MYSQL, soak=ALL)
def test_files_can_be_verified_while_they_are_written(world):
    pair = Pair(world).start()
    with world.load(pair.source, pause=0):
        world.ledger.wait_commits(200)
        for _ in range(5):
            pair.node.holdfast("log", "verify")
            pair.source.sql("FLUSH LOGS")
            world.ledger.wait_commits(50)
    pair.check_all_equal()


def flip_bit(path):
    with open(path, "r+b") as file:
        middle = file.seek(path.stat().st_size // 2)
        byte = file.read(1)[0]
        file.seek(middle)
        file.write(bytes([byte ^ 4]))


@flavours(default=MYSQL, soak=ALL)
def test_a_damaged_file_is_named_and_not_served_until_it_is_whole_again(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.follow()
    with world.load(source, pause=0):
        world.ledger.wait_commits(200)
    source.sql("FLUSH LOGS")
    node.wait_files_equal(source)
    pair.restart_node()
    node.wait_files_equal(source)  # files after the checkpoint are written again, from the Raft log
    file = node.binlogs()[-2]
    flip_bit(file)

    replica = world.server("replica")
    replica.replicate_from(node)
    wait_until(lambda: f"binlog file {file.name} of era 1 is damaged" in node.holdfast("status", quiet=True).unwrapped)
    assert re.search(
        f"binlog file damaged, nothing from there on is served until it is repaired .*{file.name}", node.log_text()
    )
    wait_until(lambda: "binlog file of this Holdfast node is damaged" in replica.log.read_text(errors="replace"))
    node.refused(f"binlog_damaged: {file.name}", "log", "verify")
    assert replica.gtids() != source.gtids()

    flip_bit(file)
    node.holdfast("log", "verify")
    assert "is damaged" not in node.holdfast("status").unwrapped
    replica.sql("STOP REPLICA; START REPLICA")
    pair.check_tables_equal(replica)
