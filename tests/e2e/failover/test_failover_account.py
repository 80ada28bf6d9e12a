"""The failover account: it is created with the first candidate, and the cluster keeps it.

The other tests of failovers and of the gate run with that account, too (harness/topology.py).
"""

import re
from pathlib import Path

import pytest

from harness import (
    ALL,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    MYSQL_8_4,
    PASSWORD,
    SOURCES,
    Topology,
    flavours,
    wait_for,
    wait_until,
)
from harness.network import Place
from harness.node import Node
from harness.sql import Session


def accounts(server):
    return sorted(
        f"{user}@{host}"
        for user, host in server.sql("SELECT User, Host FROM mysql.user WHERE User LIKE 'holdfast_failover%'")
    )


def first_name(cluster):
    return "holdfast_failover_" + cluster.variable("cluster_id")[:8]


def log_in(server, user, password):
    return Session(host=server.host, port=server.port, user=user, password=password)


def children(node):
    """The command line and the environment of each program that the node runs."""
    pid = node.process.pid
    return [
        (Path(f"/proc/{child}/cmdline").read_text(), Path(f"/proc/{child}/environ").read_text())
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    ]


def password_of(node, server):
    return node.rows(f"SHOW CREDENTIALS FOR '{server.address}' WITH PASSWORDS")[0]["Failover_password"]


def drill(topology):
    topology.wait_failover_ready()
    old = topology.source
    topology.cluster.holdfast("switchover", "--drill", "--yes")
    topology.update_roles()
    assert topology.source is not old


@flavours(full=[MYSQL, MARIADB_11], soak=ALL)
def test_the_account_is_created_and_nobody_sees_its_password(world):
    cluster = world.cluster(config={"log": {"level": "debug"}})
    source, replica = world.server("db1"), world.server("db2")
    source.add_admin()
    source.add_user("repl")
    replica.replicate_from(source, tls=False)
    replica.catch_up(source)
    source.validate_passwords()
    replica.validate_passwords()
    ops = ["--db-user", "ops"]
    cluster.holdfast("source", "protect", source.address, "--no-account", *ops)
    prepare = ["replica", "set", "--candidate", replica.address, *ops]

    assert f"CREATE USER '{first_name(cluster)}_" in cluster.holdfast(*prepare, "--dry-run").out
    assert (accounts(source), cluster.variable("failover_account")) == ([], "no")
    said = cluster.holdfast(*prepare, "--verbose").text
    name, password = source.own_user("failover"), password_of(cluster[1], source)
    assert accounts(source) == [f"{name}@127.0.0.1"] != accounts(replica)
    assert "CREATE USER" not in cluster.holdfast(*prepare, "--verbose").out
    assert {password_of(node, source) for node in cluster} == {password}
    assert not cluster.json("check", "--servers", *ops)["blocked"]  # so it is no errant transaction, either

    cluster[1].wait_files_equal(source)
    assert password not in said + "".join(
        words + environment for node in cluster for words, environment in children(node)
    )
    files = [path for node in cluster for path in node.dir.rglob("*") if path.is_file()]
    assert [path for path in files if password.encode() in path.read_bytes()] == []
    assert not any(name.encode() in path.read_bytes() for path in source.binlogs())

    page = (SOURCES / "docs/accounts.md").read_text()
    documented = {
        name for cell in re.findall(r"^\| (`[A-Z].*?) \|", page, re.M) for name in re.findall("`(.*?)`", cell)
    }
    granted = {
        name.strip()
        for (line,) in source.sql(f"SHOW GRANTS FOR {name}@'127.0.0.1'")
        for name in re.match("GRANT (.*) ON ", line)[1].split(",")
    }
    assert granted <= documented and not granted & {"INSERT", "DELETE", "CREATE USER", "FILE"}

    if source.is_mariadb:  # a source change sends these only after some rewinds
        with log_in(source, name, password) as session:
            session.sql("SET SESSION gtid_domain_id = 0; SET SESSION gtid_seq_no = 1000; FLUSH QUERY CACHE")

    assert "source repair --account remove" in cluster.holdfast("source", "release", *ops).out
    cluster.holdfast("source", "repair", "--account", "remove")
    wait_for(lambda: [children(node) for node in cluster], [[], [], []])


@flavours(default=MYSQL_8_4, soak=[MARIADB, MARIADB_11])
def test_no_password_gets_into_the_general_log_or_the_slow_log(world):
    logs = [world.dir / "general.log", world.dir / "slow.log"]
    cluster = world.cluster(size=1)
    source = world.server("db1")
    source.add_admin()
    source.sql(
        f"SET GLOBAL general_log_file = '{logs[0]}', GLOBAL slow_query_log_file = '{logs[1]}'; "
        "SET GLOBAL general_log = ON, GLOBAL slow_query_log = ON, GLOBAL long_query_time = 0"
    )
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    user = cluster.json("source", "repair", "--account", "create", "--db-user", "ops")["account"]
    ending = password_of(cluster[1], source)[-4:]  # all passwords that Holdfast makes end alike
    for text in (log.read_text(errors="replace") for log in logs):
        assert f"{ending}'" not in text
        assert re.search(f"GRANT .*{user}", text)  # the statements after them are logged again


@flavours(full=MYSQL, soak=MANAGEABLE)
def test_a_failover_is_possible_at_every_moment_of_a_renewal(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    topology.enable_failover()
    cluster, source, third = topology.cluster, topology.source, topology.third
    old_password, old_accounts = password_of(cluster[1], source), accounts(third)

    topology.cables[third].cut()
    topology.refused("accounts_remain", "accounts", "--timeout", "2")
    assert password_of(cluster[1], source) != old_password and accounts(third) == old_accounts
    topology.cables[third].mend()
    topology.wait_failover_ready()

    # Both accounts exist, and the cluster has the new one.
    held = topology.cables[source].hold(matching="DROP USER.*holdfast_failover", user="ops")
    renewal = world.background(topology.ops, "accounts", "--timeout", "100")
    wait_until(lambda: held.statement)
    assert len(accounts(source)) == 2
    assert not cluster.json("check", "--servers", "--db-user", "ops")["blocked"]
    topology.wait_failover_ready()
    held.release()
    renewal.result(60)
    assert [len(accounts(server)) for server in topology.servers] == [1, 1, 1]
    drill(topology)


@pytest.mark.background
@flavours(full=MARIADB, soak=MYSQL)
def test_a_missing_privilege_and_a_node_in_a_new_network_are_found_and_mended(world, topology):
    cluster, heir, name = topology.cluster, topology.heir, topology.heir.own_user("failover")
    topology.enable_failover()
    heir.locally(f"REVOKE TRIGGER ON *.* FROM {name}@'127.0.0.1'")
    wait_for(lambda: topology.conditions(heir), ["failover_account"])
    assert "is missing TRIGGER" in cluster.holdfast("check", "--servers", "--db-user", "ops", check=False).out
    heir.locally(f"REVOKE RELOAD ON *.* FROM {name}@'127.0.0.1'")
    wait_for(lambda: topology.conditions(heir), ["failover_account", "privileges"])
    topology.ops("set", "--candidate", heir)
    wait_for(lambda: topology.conditions(heir), [])

    node = Node(world, 4, Place("127.0.0.4", ()))
    node.configure({"raft": {"join": cluster[1].raft_address, "secret_file": cluster[1].config["raft"]["secret_file"]}})
    world.nodes.append(node)
    node.start(wait=False)
    cluster.holdfast("member", "add", "4", node.raft_address)
    cluster.nodes.append(node)
    wait_for(lambda: topology.conditions(heir), ["failover_account"])
    topology.ops("repair", "--account", "create")
    assert [account.split("@")[1] for account in accounts(heir)] == ["127.0.0.1", "127.0.0.4"]
    wait_until(lambda: cluster.holdfast("member", "lead", "4"))
    drill(topology)


@flavours(full=MARIADB, soak=MYSQL)
def test_the_account_of_a_dba_is_used_and_kept(topology):
    cluster, source = topology.cluster, topology.source
    source.add_user("weak", "SELECT, SUPER, REPLICATION CLIENT ON *.*")
    for replica in (topology.heir, topology.third):
        replica.catch_up(source)
    cluster.refused(
        "missing_privilege: weak .* RELOAD", "source", "repair", "--account", "existing", "--db-user", "weak"
    )
    cluster.refused("login_refused", "sql", "ALTER FAILOVER ACCOUNT 'ops' IDENTIFIED BY 'wrong'")

    topology.ops("repair", "--account", "existing")
    topology.ops("repair", "--account", "create")
    assert [accounts(server) for server in topology.servers] == [[], [], []]
    topology.enable_failover()
    wait_until(lambda: any(f"={PASSWORD}\0" in environment for _, environment in children(cluster[1])))
    cluster.refused("failover_account_needed", "source", "repair", "--account", "remove")
    drill(topology)
    cluster.holdfast("source", "unmanage")
    cluster.refused("failover_account_needed", "source", "repair", "--account", "remove")


@flavours(full=MARIADB)
def test_the_account_of_a_dba_is_kept_although_its_name_begins_like_ours(world):
    cluster, source = world.cluster(size=1), world.server("db1")
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    names = ["holdfast_failover", "holdfast_failover_dba", first_name(cluster) + "_2b"]
    for name in names:
        source.add_admin(name)
        cluster.holdfast("source", "repair", "--account", "existing", "--db-user", name)
        cluster.holdfast("replica", "set", "--candidate", source.address, "--db-user", "ops")
        assert cluster.variable("failover_user") == name
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    assert {account.split("@")[0] for account in accounts(source)} > set(names)
    assert cluster.variable("failover_user") == first_name(cluster)


@flavours(full=MYSQL_8_4)
def test_an_administrator_cannot_switch_off_the_check_of_the_servers_certificate(world):
    certificate, key = world.certificate("db")
    cluster = world.cluster(size=1)
    source = world.server("db1", options=[f"--ssl-cert={certificate}", f"--ssl-key={key}"])
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    cluster.holdfast("source", "set", "ssl_mode=verify_ca", f"ssl_ca={certificate}")
    cluster.holdfast("source", "repair", "--account", "create", "--db-user", "ops")

    stranger = world.server("stranger")
    stranger.add_admin()  # or it would refuse this host before TLS begins
    cluster.holdfast("source", "set", "ssl_mode=preferred", "ssl_ca=")
    cluster[1].stop()
    cluster.start()  # so that its programs start with the new settings
    cluster.any().sql(f"ALTER SERVER {stranger.port} SET address = '{stranger.address}', candidate = 1")
    with world.allow_checks():
        assert (
            "certificate"
            in wait_until(
                lambda: [
                    row["Text"]
                    for row in cluster.any().rows("SHOW SERVER CONDITIONS")
                    if int(row["Server_id"]) == stranger.port
                ]
            )[0]
        )


@flavours(full=MARIADB)
def test_the_password_is_encrypted_when_the_cluster_gets_a_secret(world):
    cluster = world.cluster(size=1, start=False)
    node, source = cluster[1], world.server("db1")
    secret = node.config["raft"].pop("secret_file")
    cluster.start()
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    assert (
        "There is no token" in cluster.holdfast("source", "manage", "--manual", source.address, "--db-user", "ops").out
    )

    def restart_with(secret_file):
        node.stop()
        node.configure({"raft": {"secret_file": secret_file}})
        cluster.start()

    def is_encrypted():
        log = "".join(node.holdfast("debug", path, quiet=True).out for path in (node.dir / "data/raft").glob("wal-*"))
        return re.search(r"record=credential .*seal.key=[1-9]", log)

    assert not is_encrypted()
    restart_with(secret)
    wait_until(is_encrypted)
    node.sql("CHECK FAILOVER ACCOUNT")
    restart_with(world.file("another-secret", "x" * 40))
    wait_until(lambda: "password_unreadable" in [problem["kind"] for problem in node.status()["problems"]])
    assert node.variables()["failover"] != "ready"
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    node.sql("CHECK FAILOVER ACCOUNT")
    source.sql("CREATE DATABASE commits_go_on", timeout=30)


@pytest.mark.background
@flavours(full=MYSQL_5_7)
def test_a_candidate_with_a_newer_version_gets_the_privileges_of_that_version(world):
    topology = Topology(world, flavours=(MYSQL_5_7, MYSQL_8_0, MYSQL_5_7))
    topology.heir.locally("GRANT ALL ON *.* TO ops WITH GRANT OPTION; SET GLOBAL super_read_only = ON")
    topology.ops("set", "--candidate", topology.heir)
    assert "XA_RECOVER_ADMIN" in str(topology.heir.sql(f"SHOW GRANTS FOR {topology.heir.own_account('failover')}"))
    assert topology.heir.value("SELECT @@super_read_only") == 1
    assert not {"errant", "failover_account", "privileges"} & set(topology.conditions(topology.heir))
