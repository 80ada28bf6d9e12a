"""Where a node begins to copy a source's binlog, and how it refuses a server that does not continue its history."""

import json
import shutil

import pytest

from harness import (
    ALL,
    BOTH,
    MARIADB,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    PASSWORD,
    Pair,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.binlog import check_copy
from harness.pair import OLD_TABLE


def purge_all_but_the_newest(source):
    """MariaDB keeps a file until its checkpoint is written, so one try may not be enough."""

    def purged():
        source.sql(f"PURGE BINARY LOGS TO '{source.binlogs()[-1].name}'")
        return len(source.binlogs()) == 1

    wait_until(purged)


# ---- the first start


@flavours(full=MARIADB, soak=ALL)
def test_a_new_cluster_starts_with_the_file_that_is_asked_for(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.insert(10)
    source.sql("FLUSH LOGS")
    pair.insert(11, 12)
    gtids = source.gtids()
    pair.insert(13)
    source.sql("FLUSH LOGS")
    pair.insert(14)

    names = [file.name for file in source.binlogs()]
    starts = {"oldest": names[0], "now": names[-1], names[2]: names[2], gtids: names[-2]}
    for row, (start, first) in enumerate(starts.items(), 20):
        pair.cluster.follow(source, f"start={start}")
        node.wait_files_equal(source, first=first)
        pair.insert(row)
        node.wait_files_equal(source, first=first)
        node.stop()
        shutil.rmtree(node.dir / "data")
        pair.cluster.start()

    pair.cluster.follow(source, "start=mysql-bin.009999")
    pair.wait_refused("it cannot send mysql-bin.009999")


@flavours(full=BOTH, soak=ALL)
def test_only_replicas_that_have_what_was_purged_before_the_start_are_served(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    purged = source.gtids()
    source.sql("FLUSH LOGS")
    pair.insert(10)
    purge_all_but_the_newest(source)
    pair.follow()
    assert node.gtids(source) == source.gtids()

    replica = world.server("replica")
    replica.replicate_from(node)
    wait_for(lambda: replica.replica_status()["Replica_IO_Running"], "No")
    status = replica.replica_status()
    assert "1236" in status["Last_IO_Error"]
    assert (
        "Could not find GTID state requested by slave"
        if source.is_mariadb
        else "purged"
        if source.flavour == MYSQL_5_7
        else "Cannot replicate because the source purged required binary logs"
    ) in status["Last_IO_Error"]

    restored = world.server("restored")
    restored.locally(
        f"{OLD_TABLE}; INSERT INTO hf_old.t VALUES (1), (2), (3); CREATE DATABASE hf_load; "
        + source.sql("SHOW CREATE TABLE hf_load.commits")[0][1].replace("`commits`", "hf_load.commits")
    )
    restored.sql(f"SET GLOBAL {'gtid_slave_pos' if source.is_mariadb else 'gtid_purged'} = '{purged}'")
    restored.replicate_from(node)
    wait_until(restored.replicates)
    pair.insert(11)
    pair.check_tables_equal(restored)


# ---- a source that purges or resets its binlog


@flavours(full=MYSQL, soak=ALL)
def test_files_that_the_source_purges_stay_on_the_node(world):
    pair = Pair(world).start()
    source = pair.source
    source.sql("FLUSH LOGS; FLUSH LOGS")
    pair.insert(10)
    source.sql("FLUSH LOGS")
    pair.check_all_equal()
    pair.insert(11)
    files = pair.node.binlogs()

    purge_all_but_the_newest(source)
    pair.insert(12)
    pair.restart_node()
    pair.insert(13)
    wait_until(lambda: check_copy(source.binlogs()[-1], files[-1]))
    assert pair.node.binlogs() == files and all(file.stat().st_size for file in files)
    pair.check_tables_equal()


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_a_source_that_has_purged_what_the_node_lacks_is_refused(world):
    pair = Pair(world).start()
    pair.insert(10)
    pair.check_all_equal()
    pair.stop_following()
    pair.switch_semi_sync("OFF")
    for row in (11, 12):
        pair.insert(row)
        pair.source.sql("FLUSH LOGS")
    purge_all_but_the_newest(pair.source)
    pair.start_following()
    pair.wait_refused("purged before the cluster had copied it")
    assert pair.replica.replicates()


@flavours(default=MYSQL, soak=ALL)
def test_a_source_that_was_reset_is_refused_until_the_old_history_is_put_away(world):
    pair = Pair(world).start()
    source, node = pair.source, pair.node
    pair.insert(10)
    pair.check_all_equal()
    held = node.gtids(source)
    pair.switch_semi_sync("OFF")
    source.sql("RESET BINARY LOGS AND GTIDS")
    pair.insert(11)
    pair.wait_refused("reset, or lost")

    source.sql("; ".join(["FLUSH LOGS"] * 6))  # now it has a file with the name of the node's newest one
    pair.insert(12)
    pair.stop_following()
    pair.start_following()
    pair.wait_refused("history")
    assert node.gtids(source) == held != source.gtids()

    def files_in(directory):
        return {file.name: file.read_bytes() for file in directory.glob("mysql-bin.*")}

    era = node.binlogs()[0].parent
    files = files_in(era)
    node.refused("source_is_followed", "source", "reset", "--keep-old", "before.1")
    pair.stop_following()
    node.refused("statement_refused", "source", "reset", "--keep-old", "../up")
    node.holdfast("source", "reset", "--keep-old", "before.1", "--force")
    wait_until(lambda: not era.exists())
    assert files_in(node.dir / "data/binlog/old/before.1" / era.name) == files
    assert not node.status()["gtid_executed"]
    node.kill()
    pair.cluster.start()
    assert not node.status()["gtid_executed"]

    pair.start_following()
    pair.wait_followed()
    pair.insert(13)
    node.wait_files_equal(source)
    assert node.binlogs()[0].parent != era
    assert node.gtids(source) == source.gtids()
    wait_for(lambda: pair.replica.replica_status()["Replica_IO_Running"], "No")

    restored = world.server("restored")
    restored.locally(OLD_TABLE)
    restored.replicate_from(node)
    restored.catch_up(source)
    assert restored.sql("SELECT id FROM hf_old.t ORDER BY id") == [(11,), (12,), (13,)]
    node.holdfast("log", "verify")


# ---- other servers


@flavours(default=MARIADB, full=MYSQL_8_0, soak=ALL)
def test_another_server_at_the_address_of_the_source_is_refused(world):
    Pair(world).start().check_impostor_refused(world.server("other"))


@flavours(full=MARIADB, soak=ALL)
def test_of_several_addresses_the_one_with_the_source_is_followed(world):
    pair = Pair(world)
    source, node, dead_port = pair.source, pair.node, world.port()
    source.enable_semi_sync()
    node.holdfast(
        "source",
        "set",
        f"host=127.0.0.1:{dead_port},{source.host}",
        f"port={source.port}",
        "user=follower",
        "password=-",
        "start=oldest",
        "acknowledge=on",
        input=PASSWORD,
    )
    pair.start_following()
    pair.wait_followed()
    assert pair.cluster.variable("source") == node.status()["source"]["address"] == source.address
    pair.add_replica()

    def follow(hosts):
        pair.stop_following()
        node.holdfast("source", "set", f"host={hosts}")
        pair.start_following()

    other = world.server("other")
    other.add_user("follower")
    other.sql("CREATE DATABASE hf_other")
    follow(f"{other.address}, localhost:{dead_port}, {source.address}")
    pair.wait_followed()
    assert f"not following {other.address}" in node.log_text()
    assert pair.cluster.variable("source") == source.address
    source.restart()
    pair.insert(10)
    pair.check_all_equal()

    follow(other.address)
    pair.wait_refused("held here (")


@flavours(full=MYSQL, soak=ALL)
def test_commits_still_wait_after_the_binlog_gets_a_name_that_sorts_first(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, cable=True)
    for row, name in enumerate(["db1-bin", "a-bin.log"]):
        source.options += [
            f"--log-bin={source.dir}/binlog/{name}",
            f"--log-bin-index={source.dir}/binlog/mysql-bin.index",
        ]
        source.restart()
        source.sql(f"INSERT INTO hf_load.commits VALUES ({row}, 0, '')")
        cluster.wait_protected()
        source.cable.cut()
        commit = world.background(source.sql, "UPDATE hf_load.commits SET id = id + 10")
        holds_for(lambda: not commit.done(), 1)
        source.cable.mend()
        commit.result(60)
    copies = cluster.leader().dir / "data/binlog/1"
    wait_until(lambda: all(check_copy(file, copies / file.name) for file in source.binlogs()))
    assert cluster.any().sql("SHOW ALARMS") == []


@flavours(full=MARIADB)
@pytest.mark.parametrize("writer", ["the source", "an earlier source"])
def test_commits_go_on_when_the_source_deletes_a_gtid_domain(world, topology, writer):
    def commit(name, session=""):
        source.sql(f"{session} INSERT INTO shop.log VALUES ('{name}'); FLUSH BINARY LOGS")

    def check_search_finds_all():
        lines = cluster.holdfast("--format", "json", "log", "find", "--table", "shop.log", "--kind", "insert").out
        assert len([json.loads(line) for line in lines.splitlines()]) == source.value("SELECT COUNT(*) FROM shop.log")

    cluster, source = topology.cluster, topology.source
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.log (name TEXT)")  # no key: a repeated INSERT would show
    commit("old", "SET gtid_domain_id = 7;")
    last = f"7-{source.value('SELECT @@server_id')}-1"
    if writer == "an earlier source":
        topology.switch(topology.heir)
        source = topology.source
    commit("before")
    purge_all_but_the_newest(source)
    source.sql("FLUSH BINARY LOGS DELETE_DOMAIN_ID = (7)")
    before_deletion = source.value("SELECT @@gtid_binlog_pos")
    commit("after")
    leader = cluster.leader()
    leader.kill()
    commit("with another leader")
    leader.start()
    cluster.wait_variable("protected", "^yes$")
    check_search_finds_all()
    topology.check_all_equal()

    # A copy of the source has this position now. It must not get the old transaction again.
    copy, position = topology.third, source.value("SELECT @@gtid_binlog_pos")
    copy.sql(f"STOP REPLICA; RESET MASTER; SET GLOBAL gtid_slave_pos = '{position}'; START REPLICA")
    commit("for the copy")
    copy.catch_up(source)
    assert copy.content() == source.content()
    # Before the deletion, such a position may also be that of a replica which lags.
    copy.sql(f"STOP REPLICA; SET GLOBAL gtid_slave_pos = '{before_deletion}'; START REPLICA")
    wait_until(lambda: f"up to {last}, add that GTID" in copy.replica_status()["Last_IO_Error"])
    position = source.value("SELECT @@gtid_binlog_pos")
    copy.sql(f"STOP REPLICA; SET GLOBAL gtid_slave_pos = '{position},{last}'; START REPLICA")
    topology.refused("gtid_order: DELETE_DOMAIN_ID", "switchover", topology.heir, "--yes")

    commit("remedy", "SET gtid_domain_id = 7; SET gtid_seq_no = 2;")
    commit("later")
    check_search_finds_all()
    topology.check_all_equal()
    for source in (topology.heir, source):  # noqa: B020 - commit() follows this variable
        topology.switch(source)
        commit("on a new source", "SET gtid_domain_id = 7;")
        topology.check_all_equal()
    cluster.add_user("repl")
    from_the_start = world.replica(cluster.any())
    wait_for(from_the_start.content, source.content())


@flavours(full=MARIADB, soak=ALL)
def test_a_source_may_purge_the_newest_file_of_the_cluster_if_no_transaction_is_missing(world):
    def purge_unseen(action):
        pair.stop_following()
        action()
        purge_all_but_the_newest(source)
        node.holdfast("source", "start")

    pair = Pair(world).start()
    source, node = pair.source, pair.node
    node.wait_files_equal(source)
    purge_unseen(source.restart)
    pair.wait_streaming()
    pair.insert(20)
    wait_for(pair.replica.content, source.content())

    def commit_and_restart():
        source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; CREATE DATABASE missed")
        source.restart()

    purge_unseen(commit_and_restart)
    pair.wait_refused("does not have the continuation")
