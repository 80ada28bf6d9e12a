"""Whoever controls one database host cannot use Holdfast's accounts on another server."""

import contextlib
import hashlib
import os
import socket
import struct

import pytest

from harness import (
    BOTH,
    MANAGEABLE,
    MARIADB,
    MYSQL,
    Reader,
    SqlError,
    Topology,
    flavours,
    printed,
    wait_for,
    wait_until,
)
from harness.impostor import Impostor, receive, send
from harness.node import Node
from harness.sql import Session

SALT = b"a" * 20


def sha(data):
    return hashlib.sha1(data).digest()


def xor(a, b):
    return bytes(x ^ y for x, y in zip(a, b))


def own_accounts(server):
    return set(server.sql("SELECT User, Host FROM mysql.user WHERE User RLIKE '^holdfast($|_repl_|_failover|_probe)'"))


def failover_password(cluster, server):
    return cluster[1].rows(f"SHOW CREDENTIALS FOR '{server.address}' WITH PASSWORDS")[0]["Failover_password"]


def steal_from_mysql(world, server):
    """The key in the server's data directory fits the pin, so the nodes send the password."""
    impostor = Impostor(world, server, (server.dir / "data/server-cert.pem", server.dir / "data/server-key.pem"))
    wait_until(lambda: any("failover" in user for user in list(impostor.passwords)))
    return dict(impostor.passwords)


def steal_from_mariadb(server):
    """A recorded login and the stored hash give SHA1(password), which is all that a client needs."""
    stored = {
        user: bytes.fromhex(text[1:])
        for user, text in server.sql(
            "SELECT User, authentication_string FROM mysql.user WHERE User LIKE 'holdfast%' AND User <> 'holdfast_gate'"
        )
    }
    server.kill()
    with socket.create_server((server.host, server.port)) as listener:
        listener.settimeout(30)
        while True:
            with listener.accept()[0] as client, contextlib.suppress(OSError):
                send(
                    client,
                    0,
                    b"\x0a5.5.5-10.11.0-MariaDB\0\1\0\0\0"
                    + SALT[:8]
                    + struct.pack("<xHBHHB10x", 0x8201, 45, 2, 8, 21)
                    + SALT[8:]
                    + b"\0mysql_native_password\0",
                )
                user, rest = receive(client)[32:].split(b"\0", 1)
                if b"failover" in user:
                    return {user.decode(): xor(rest[1:21], sha(SALT + stored[user.decode()]))}


def mariadb_admits(server, user, stage1):
    with socket.create_connection((server.host, server.port), 10) as connection:
        rest = receive(connection).split(b"\0", 1)[1]
        proof = xor(stage1, sha(rest[4:12] + rest[31:43] + sha(stage1)))
        send(
            connection,
            1,
            struct.pack("<IIB23x", 0x88201, 1 << 24, 45)
            + user.encode()
            + b"\0\x14"
            + proof
            + b"mysql_native_password\0",
        )
        return receive(connection)[0] == 0


def mysql_admits(server, user, password):
    with contextlib.suppress(SqlError), Session(host=server.host, port=server.port, user=user, password=password):
        return True
    return False


@flavours(default=MARIADB, full=MYSQL)
def test_the_host_of_a_replica_cannot_log_in_to_another_server(world, protected):
    thief, others = protected.third, (protected.source, protected.heir)
    thief.catch_up(protected.source)
    if thief.is_mariadb:
        loot, admits = steal_from_mariadb(thief), mariadb_admits
    else:
        loot, admits = steal_from_mysql(world, thief), mysql_admits
    # The thief may try each name, because names are not secret.
    assert not [
        (server, user)
        for server in others
        for user, _ in own_accounts(server)
        for secret in loot.values()
        if admits(server, user, secret)
    ]
    assert not any(
        b"holdfast_" + kind in path.read_bytes()
        for path in protected.source.binlogs()
        for kind in (b"repl_", b"failover")
    )
    if thief.is_mariadb:  # the theft has really worked
        thief.start()
        assert all(admits(thief, user, secret) for user, secret in loot.items())


@flavours(full=BOTH, soak=MANAGEABLE)
def test_a_replica_that_is_no_candidate_can_only_be_watched_and_verified(topology):
    cluster, replica = topology.cluster, topology.third
    topology.ops("set", "--no-candidate", replica)
    [(user, _)] = own_accounts(replica)
    password = failover_password(cluster, replica)
    with Session(host=replica.host, port=replica.port, user=user, password=password) as session:
        for statement in ("SET GLOBAL max_connect_errors = 4711", "SET GLOBAL read_only = OFF", "CREATE USER x"):
            with pytest.raises(SqlError):
                session.sql(statement)

    # The leader verifies it, and moves it when its node is gone.
    topology.set("verify_rate=50")
    topology.set("verify_interval=1")
    with topology.world.allow_checks():
        wait_for(
            lambda: [
                row["verification"] for row in cluster.json("server", "list") if row["address"] == replica.address
            ],
            ["verified"],
            60,
        )
        next(node for node in cluster if node.port == replica.replica_status()["Source_Port"]).kill()
        wait_until(cluster.leader)
        topology.source.sql("CREATE DATABASE after_the_move")
        replica.catch_up(topology.source)
    cluster.start()

    # An operator can still promote it, with the usual command.
    topology.source.kill()
    topology.promote(replica)
    assert topology.source is replica
    cluster.wait_protected()
    wait_for(lambda: len(own_accounts(replica)), 3)


@flavours(full=BOTH)
def test_a_copy_gets_its_own_accounts_and_loses_those_of_its_donor(world):
    world.env["MYSQLD_PARENT_PID"] = str(os.getpid())  # so that CLONE can restart a server
    topology = Topology(world).prepare()
    copy, donor = topology.third, topology.heir
    copy.restart_like_systemd()
    topology.ops("add", copy, "--from", donor.address, "--replace", "--yes")
    assert len(own_accounts(copy)) == 3 and not own_accounts(copy) & own_accounts(donor)
    topology.cluster.holdfast("verify", copy.address, "--db-user", "ops")
    topology.source.kill()
    topology.promote(copy)
    topology.cluster.wait_protected()


@flavours(full=MARIADB)
def test_accounts_admit_the_addresses_of_the_nodes_or_the_configured_range(world):
    topology = Topology(world, network=world.network())
    cluster, source = topology.cluster, topology.source
    assert {host for _, host in own_accounts(source)} == {node.host for node in cluster}
    pattern = source.host.rsplit(".", 2)[0] + ".%"
    Reader(cluster[1], {"10.0.0.%": pattern}).follow(printed("accounts.md", "holdfast setting set account_hosts"))
    topology.ops("repair", "--account", "create")
    assert {host for server in topology.servers for _, host in own_accounts(server)} == {pattern}
    cluster.wait_protected()


@flavours(full=MARIADB)
def test_old_accounts_stay_until_every_voter_has_logged_in_with_the_new_ones(protected):
    cluster, source = protected.cluster, protected.source
    old, absent = own_accounts(source), cluster.followers()[-1]
    user, password = source.own_user("failover"), failover_password(cluster, source)
    stolen = Session(host=source.host, port=source.port, user=user, password=password)
    absent.kill()
    cluster.refused("accounts_remain", "rotate", "accounts", "--db-user", "ops", "--wait", "1")
    assert own_accounts(source) > old
    assert source.address in [p["subject"] for p in cluster.json("status")["problems"] if p["kind"] == "server_account"]
    cluster.start()
    protected.ops("repair", "--account", "create")
    assert len(own_accounts(source)) == 3 and not own_accounts(source) & old
    with pytest.raises(SqlError):
        stolen.sql("SELECT 1")


@flavours(full=MARIADB)
def test_an_account_with_our_name_stays_while_something_else_reads_with_it(world):
    cluster, source, replica = world.cluster(1), world.server("db1"), world.server("db2")
    source.add_admin()
    source.add_user("holdfast", "REPLICATION SLAVE, REPLICATION CLIENT ON *.*")
    replica.replicate_from(source, user="holdfast", tls=False)
    cluster.follow(source, user="holdfast")
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    replica.sql("STOP SLAVE; START SLAVE")
    source.sql("CREATE DATABASE still_replicating")
    replica.catch_up(source)


def test_only_an_administrator_on_the_local_socket_sees_a_password(world):
    cluster = world.cluster(1)
    node, name = cluster[1], "holdfast_repl_00000000_abcde"
    node.sql(
        f"ALTER CREDENTIAL FOR 'db2:3306' SERVER 2 HOSTS 'a' REPLICATION '{name}' IDENTIFIED BY 'hidden'; "
        "ALTER SERVER 2 SET address = 'db2:3306'"
    )
    for user, role in (("boss", "admin"), ("eye", "monitor")):
        cluster.add_user(user, role)
    for user in ("backup_2", "backup_3"):
        node.sql(f"CREATE USER {user} IDENTIFIED BY 'secret'; GRANT SERVER_BACKUP ON *.* TO {user}")

    def ask(user, statement):
        with Session(host=node.host, port=node.port, user=user, password="secret") as session:
            return str(session.sql(statement))

    show = "SHOW CREDENTIALS FOR 'db2:3306' WITH PASSWORDS"
    assert "hidden" not in str(node.sql("SHOW CREDENTIALS FOR 'db2:3306'"))
    assert "hidden" in str(node.sql(show))
    wait_until(lambda: show in cluster.holdfast("history", "--audit").out)
    for user, statement in (("boss", show), ("backup_2", "SHOW CREDENTIAL HASHES FOR SERVER 2")):
        assert name in ask(user, statement) and "hidden" not in ask(user, statement)
    for user, statement in (("eye", "SHOW CREDENTIALS"), ("backup_3", "SHOW CREDENTIAL HASHES FOR SERVER 2")):
        with pytest.raises(SqlError, match="1227"):
            ask(user, statement)


@flavours(full=MARIADB)
def test_a_server_at_the_address_of_another_gets_no_credential(protected):
    cluster, liar = protected.cluster, protected.third
    before = own_accounts(liar)
    liar.sql(f"SET GLOBAL server_id = {protected.source.port}")
    cluster.refused("accounts_remain", "rotate", "accounts", "--db-user", "ops")
    assert own_accounts(liar) == before


@flavours(full=MARIADB)
def test_a_password_does_not_follow_the_source_to_another_address(world):
    cluster, source = world.cluster(1), world.server("db1")
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    cluster.holdfast("source", "stop", "--yes")
    cluster.refused("unknown_server", "source", "set", "host=localhost")
    cluster.holdfast("source", "protect", f"localhost:{source.port}", "--db-user", "ops")
    source.sql("CREATE DATABASE commits_go_on", timeout=30)
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    source.sql("CREATE DATABASE and_on", timeout=30)
    wait_for(lambda: [problem["kind"] for problem in cluster.json("status")["problems"]], ["single_voter"])


@flavours(full=MARIADB)
def test_a_server_that_was_removed_during_a_rotation_comes_back_with_new_accounts(protected):
    cluster, absent = protected.cluster, protected.third
    old, password = own_accounts(absent), failover_password(cluster, absent)
    with pytest.raises(SqlError):
        cluster[1].sql(f"ALTER CREDENTIAL FOR '{absent.address}' DROP")
    absent.stop()
    cluster.holdfast("replica", "remove", absent.address)
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    absent.start()
    protected.ops("rejoin", absent)
    assert own_accounts(absent) and not own_accounts(absent) & old
    assert failover_password(cluster, absent) not in (password, "")


@flavours(full=MARIADB)
def test_a_server_that_is_removed_after_it_has_missed_a_rotation_comes_back_with_new_accounts(protected):
    cluster, absent = protected.cluster, protected.third
    old = own_accounts(absent)
    absent.stop()
    cluster.refused("accounts_remain", "rotate", "accounts", "--db-user", "ops")
    cluster.holdfast("replica", "remove", absent.address)
    absent.start()
    protected.ops("rejoin", absent)
    assert own_accounts(absent) and not own_accounts(absent) & old


@flavours(full=MARIADB)
def test_the_source_is_reported_as_protected_as_soon_as_its_accounts_are_rotated(protected):
    cluster, leader = protected.cluster, protected.cluster.leader()
    wait_until(lambda: cluster.holdfast("status", "--check", quiet=True))
    for _ in range(3):
        cluster.holdfast("rotate", "accounts", "--db-user", "ops")
        assert leader.status()["protected"]


@flavours(full=BOTH)
def test_a_former_source_can_be_promoted_by_a_leader_that_joined_later(world):
    network = world.network()
    topology = Topology(world, network=network, account=False)
    cluster, former = topology.cluster, topology.source
    topology.wait_fenced()
    former.stop()
    topology.promote(topology.heir, "--yes")
    former.start()
    topology.ops("rejoin", former)

    newcomer = Node(world, 4, network.place(), True)
    newcomer.join_through(cluster[1])
    cluster.nodes.append(newcomer)
    world.nodes.append(newcomer)
    newcomer.start()
    cluster.holdfast("member", "add", "4", newcomer.raft_address)
    topology.ops("protect", topology.source)
    cluster.holdfast("member", "lead", "4")
    topology.wait_fenced()
    topology.source.kill()
    topology.promote(former, "--yes")
    former.sql("CREATE DATABASE commits_go_on", timeout=30)
    assert {host for _, host in own_accounts(former)} == {node.host for node in cluster}
