"""A replica skips transactions with its own server_id. So an old source that is restored from a backup may lack rows."""

import shutil

from harness import MARIADB, MARIADB_11, MYSQL, flavours, wait_for, wait_until


def take_snapshot(server):
    server.stop()
    for name in ("data", "binlog", "relay"):
        server.world.run("cp", "-r", "--sparse=always", server.dir / name, server.dir / f"{name}.snapshot")
    server.start()
    server.sql("START REPLICA")
    wait_until(server.replicates)


def restore_snapshot(server):
    server.stop()
    for name in ("data", "binlog", "relay"):
        shutil.rmtree(server.dir / name)
        (server.dir / f"{name}.snapshot").rename(server.dir / name)
    server.start()


def be_the_source_for_a_while(topology, server):
    first = topology.source
    # Dead connections of its former direct replicas would count as semi-sync replicas just after the switchover.
    first.kill_sessions("USER = 'repl'")
    topology.switch(server)
    server.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'own')")
    topology.switch(first)
    first.sql("INSERT INTO hf_load.commits VALUES (2, 0, 'later')")


def replicate_by_hand(topology, server):
    topology.set("waive=upstream")
    server.replicate_from(topology.source, tls=False)
    wait_for(lambda: server.value("SELECT COUNT(*) FROM hf_load.commits"), 1)  # of two


def is_marked(cluster, server):
    return next(row["filtered"] for row in cluster.json("server", "list") if row["address"] == server.address)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_server_that_is_restored_from_its_own_old_snapshot_does_not_become_the_source(topology):
    cluster, server = topology.cluster, topology.heir
    take_snapshot(server)
    be_the_source_for_a_while(topology, server)
    assert not is_marked(cluster, server)
    server.catch_up(topology.source)
    server.sql("FLUSH TABLES")  # a nightly dump logs that; the cluster accepts its GTID, which has a higher number
    wait_until(lambda: any(row["Accepted"] for row in cluster.leader().rows("SHOW SERVERS")))
    restore_snapshot(server)

    cluster.refused("would_skip_own", "replica", "move", server.address, "--db-user", "ops")
    topology.refused("replication|filtered", "switchover", server)  # the leader may have marked it already

    replicate_by_hand(topology, server)
    topology.refused("may_have_skipped_own", "check", server)
    wait_until(lambda: is_marked(cluster, server))
    server.sql("FLUSH STATUS")  # now its gtid_binlog_state has no gap
    topology.source.kill()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    topology.refused("loss_not_accepted filtered", "failover", server)


@flavours(full=MARIADB)
def test_an_old_source_with_a_newer_backup_is_a_candidate_after_one_comparison(topology):
    server = topology.heir
    be_the_source_for_a_while(topology, server)
    server.catch_up(topology.source)
    topology.source.sql("INSERT INTO hf_load.commits VALUES (3, 0, 'last')")
    server.catch_up(topology.source)

    # This check has read the list of servers, and will only get to the server after its comparison.
    cluster, source = topology.cluster, topology.source
    source.pause()
    late_check = topology.world.start(*cluster.any().command("check", "--db-user", "ops"), log="late_check.log")
    wait_until(
        lambda: (
            f"pid={late_check.pid}," in topology.world.run("ss", "-tnp", "dport", f"= :{source.port}", quiet=True).out
        )
    )
    late_check.pause()
    source.resume()

    # An old dump, loaded without RESET MASTER, leaves the binlog and sets the position back.
    position = server.value("SELECT @@gtid_slave_pos")
    server.sql(
        f"STOP REPLICA; SET GLOBAL gtid_strict_mode = OFF; SET GLOBAL gtid_slave_pos = '0-{topology.source.port}-1'"
    )
    topology.refused("would_skip_own", "rejoin", server)

    server.sql(f"RESET MASTER; SET GLOBAL gtid_slave_pos = '{position}', gtid_strict_mode = ON")
    topology.refused("needs_comparison", "rejoin", server, "--no-checksum")
    assert "the data that was compared" in topology.ops("rejoin", server).text
    late_check.resume()
    late_check.wait()
    assert not is_marked(cluster, server)
    topology.ops("check", server)
    topology.switch(server)


@flavours(full=MYSQL)
def test_the_gtids_of_mysql_show_what_it_has_skipped(topology):
    server = topology.heir
    take_snapshot(server)
    be_the_source_for_a_while(topology, server)
    restore_snapshot(server)
    replicate_by_hand(topology, server)

    assert topology.cluster.json(*topology.ops_words("check", server))["lacks"] > 0
    topology.source.kill()
    topology.cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    topology.refused("timeout", "failover", server, "--wait", "3")
