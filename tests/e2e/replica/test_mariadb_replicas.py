"""Requests that only MariaDB's replicas send, and what such a replica does if its node dies in a statement."""

from pathlib import Path

from harness import MARIADB, MARIADB_11, PASSWORD, Pair, flavours, holds_for, wait_for, wait_until


def wait_io_error(replica, number, text=""):
    wait_for(lambda: replica.replica_status()["Last_IO_Errno"], number)
    assert text in replica.replica_status()["Last_IO_Error"]


@flavours(full=MARIADB, soak=MARIADB_11)
def test_until_a_diverged_replica_and_strict_mode_work_as_with_a_source(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.follow()
    early = source.gtids()
    pair.insert(4)
    source.sql("FLUSH LOGS")
    pair.insert(5)
    until = source.gtids()
    pair.insert(6)
    source.sql("SET SESSION gtid_domain_id = 7; INSERT INTO hf_old.t VALUES (7)")
    node.wait_files_equal(source)
    replica = world.server("replica")

    def rows():
        return replica.value("SELECT GROUP_CONCAT(id ORDER BY id) FROM hf_old.t")

    replica.sql(
        f"CHANGE MASTER TO MASTER_HOST = '{node.host}', MASTER_PORT = {node.port}, MASTER_USER = 'repl', "
        f"MASTER_PASSWORD = '{PASSWORD}', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos; "
        f"START SLAVE UNTIL master_gtid_pos = '{until}'"
    )
    wait_for(lambda: [replica.replica_status()[f"Replica_{thread}_Running"] for thread in ("IO", "SQL")], ["No", "No"])
    assert rows() == "1,2,3,4,5"
    replica.sql("START SLAVE")
    wait_for(rows, "1,2,3,4,5,6,7")

    # The replica writes a transaction with a number that the source has used too.
    other_domain = f"7-{source.port}-1"
    replica.sql(
        f"STOP SLAVE; SET GLOBAL gtid_slave_pos = '{early},{other_domain}'; DELETE FROM hf_old.t WHERE id > 3; "
        f"SET SESSION gtid_seq_no = {until.split('-')[2]}; INSERT INTO hf_old.t VALUES (99); "
        "CHANGE MASTER TO MASTER_USE_GTID = current_pos; START SLAVE"
    )
    wait_io_error(replica, 1236, "which is not in the master's binlog")

    # Its position lies in a gap of the numbers.
    source.sql("SET SESSION gtid_seq_no = 1000; INSERT INTO hf_old.t VALUES (1000)")
    node.wait_files_equal(source)
    replica.sql(
        f"STOP SLAVE; RESET MASTER; SET GLOBAL gtid_slave_pos = '0-{source.port}-500,{other_domain}'; "
        "SET GLOBAL gtid_strict_mode = 1; CHANGE MASTER TO MASTER_USE_GTID = slave_pos; START SLAVE"
    )
    wait_until(
        lambda: (
            f"is missing the GTID 0-{source.port}-500 requested by the slave"
            in replica.replica_status()["Last_IO_Error"]
        )
    )
    wait_io_error(replica, 1236)
    replica.sql("STOP SLAVE; SET GLOBAL gtid_strict_mode = 0; START SLAVE")
    wait_for(rows, "1,2,3,99,1000")


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_replica_by_position_continues_after_its_node_died_in_the_middle_of_a_statement(world):
    """It stops with error 1595 first.

    Every source begins with a ROTATE event, and the replica concludes from it that the end of the statement is lost.
    """
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.follow()
    source.sql("CREATE TABLE hf_old.big (id INT NOT NULL PRIMARY KEY, t VARCHAR(2000))")
    replica = world.server("replica")
    replica.sql("SET GLOBAL read_binlog_speed_limit = 2000")
    replica.replicate_from(node, at=(source.binlogs()[0].name, 4))

    # The statement must not fit into the socket's buffers, because the kernel delivers them after the node's death.
    buffers = sum(int(Path(f"/proc/sys/net/ipv4/tcp_{way}mem").read_text().split()[2]) for way in "rw")
    rows = buffers // 1280 + 16000
    source.sql(f"INSERT INTO hf_old.big SELECT seq, REPEAT(MD5(seq), 40) FROM hf_old.seq_1_to_{rows}")
    wait_until(lambda: replica.replica_status()["Read_Source_Log_Pos"] > 2e6)
    node.kill()
    node.start()
    wait_io_error(replica, 1595)
    assert replica.replica_status()["Read_Source_Log_Pos"] < source.position()[1]

    replica.sql("SET GLOBAL read_binlog_speed_limit = 0; START SLAVE")
    wait_until(replica.replicates)
    # catch_up would not wait: on connecting, the replica takes the GTID of its position for applied.
    wait_for(lambda: replica.value("SELECT COUNT(*) FROM hf_old.big"), rows)
    assert replica.content() == source.content()


@flavours(full=[MARIADB, MARIADB_11])
def test_a_replica_keeps_its_gtid_position_at_a_node_without_files(world):
    source, cluster = world.server("source"), world.cluster(1)
    source.add_user("repl", "REPLICATION SLAVE ON *.*")
    source.add_user("follower", "REPLICATION SLAVE, REPLICATION CLIENT ON *.*")
    replica = world.server("replica")
    replica.replicate_from(source, tls=False)
    replica.catch_up(source)
    cluster.add_user("repl")
    replica.replicate_from(cluster[1])
    holds_for(lambda: replica.replica_status()["Using_Gtid"] == "Slave_Pos", 4)
    cluster.follow(source, "start=oldest")
    source.sql("CREATE DATABASE later")
    replica.catch_up(source)
