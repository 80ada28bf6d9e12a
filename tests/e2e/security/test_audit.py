"""Every change, every login and every read of the binlog names its author, and nothing names a secret."""

import os
import re

import pytest

from consumers.test_relay import Site, error_of, login
from harness import BOTH, MARIADB, PASSWORD, SqlError, flavours, holds_for, wait_for, wait_until
from harness.pages import printed_line
from harness.programs import built
from harness.unattended import Unattended


def trail(node, pattern="", /, **fields):
    """The notes with these values whose statement matches, the newest first."""
    return [
        note
        for note in node.json("history", "--audit")
        if re.search(pattern, note["statement"]) and fields.items() <= note.items()
    ]


def audit_lines(cluster, pattern=""):
    return [line for line in re.findall(r"audit: .*", cluster.log_text()) if re.search(pattern, line)]


def wait_trail_is_kept(cluster):
    """Waits until the earlier notes have been stored."""
    cluster.any().sql("FLUSH STATUS")
    wait_until(lambda: trail(cluster.any(), "FLUSH STATUS"))


@flavours(full=BOTH)
def test_each_command_names_its_account_also_after_the_leader_is_lost(world, topology):
    cluster, source = topology.cluster, topology.source
    cluster.add_user("dba1", "admin")
    source.sql(
        "FLUSH BINARY LOGS; CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); "
        "INSERT INTO shop.t VALUES (1)"
    )
    (world.dir / "elsewhere").mkdir()
    via, heir = cluster.followers()[0], next(each for each in topology.servers if each is not source)
    author = dict(account="dba1@%", address="127.0.0.1", node_id=via.id, origin="admin", uid=None)

    def check(statement, *words, kind="change"):
        lines = len(audit_lines(cluster, f"{kind} account=dba1@% address=127.0.0.1 .*{statement}"))
        result = world.run(
            built("holdfast"),
            "-h",
            via.address,
            "-u",
            "dba1",
            *words,
            input="new-Passw0rd",
            env={"HOLDFAST_PASSWORD": PASSWORD, "HOLDFAST_DB_PASSWORD": PASSWORD},
        )
        wait_for(
            lambda: len(audit_lines(cluster, f"{kind} account=dba1@% address=127.0.0.1 .*{statement}")) > lines, True, 5
        )
        wait_until(lambda: trail(via, statement, kind=kind, **author))
        return result

    check("CREATE USER 'second'@'%' IDENTIFIED BY '\\?'", "user", "add", "second", "--role", "admin")
    check("ALTER USER 'second'@'%' IDENTIFIED BY '\\?'", "user", "passwd", "second")
    check("DROP USER 'second'", "user", "drop", "second")
    check("CREATE TOKEN FOR (NODE|node) IDENTIFIED BY '\\?'", "token", "create", "--for", "node")
    check("holdfast_failover = 'off'", "setting", "set", "failover=off")
    check("SEARCH BINLOG IN .* FOR TABLES 'shop.t'", "log", "find", "--table", "shop.t", kind="read")
    gtid = re.sub(r":.*-", ":", source.gtids())
    check("SEARCH BINLOG", "undo", gtid, "--db-user", "ops", kind="read")
    check("SHOW BINLOG EVENTS", "log", "events", kind="read")
    check("PURGE BINARY LOGS TO '.*0002'", "log", "purge", "--to", via.binlogs()[1].name, "--force", "--yes")
    check("BEGIN 'file://.*/elsewhere'", "archive", "set", f"file://{world.dir}/elsewhere")
    check("ALTER ARCHIVE OFF", "archive", "off", "--yes")
    check("ALTER NODE UNDRAIN", "sql", "ALTER NODE UNDRAIN")
    check(f"BEGIN switch '{heir.address}'", "switchover", heir.address, "--db-user", "ops", "--yes")
    assert "RUNNER" not in cluster.holdfast("history").out  # one entry for each event, and no statements
    assert "dba1" in cluster.holdfast(*printed_line("security.md", "holdfast history").split()[1:]).out
    assert len(audit_lines(cluster, "DROP USER")) == 1
    assert len(re.findall(r"login id=\d+ account=dba1@% address=127.0.0.1 ", via.log_text())) >= 13

    before = trail(via, account="dba1@%")
    cluster.leader().kill()
    via.stop()
    via.start()
    cluster.leader()
    wait_for(lambda: trail(via, account="dba1@%"), before)


def test_the_local_socket_names_the_system_user_also_through_a_follower(world):
    cluster = world.cluster()
    via = cluster.followers()[0]
    wait_trail_is_kept(cluster)
    via.holdfast("setting", "set", "max_connections=500", env={"SUDO_USER": "alice"})
    assert audit_lines(cluster, f"uid={os.getuid()} system_user=alice node={via.id} .*max_connections = '500'")
    assert trail(via, "max_connections", uid=os.getuid(), system_user="alice", node_id=via.id, account="root@localhost")
    assert re.search(f"login id=.* uid={os.getuid()} system_user=alice ", via.log_text())

    via.holdfast("member", "lead", via.id)
    wait_until(lambda: trail(via, f"ALTER CLUSTER LEADER {via.id}", node_id=via.id))

    cluster.add_user("eye", "monitor")
    words = [built("holdfast"), "-h", via.address, "-u", "eye", "history"]
    assert "alice" not in world.run(*words, env={"HOLDFAST_PASSWORD": PASSWORD}).out
    assert world.run(*words, "--audit", env={"HOLDFAST_PASSWORD": PASSWORD}, check=False).status


@pytest.mark.full
def test_the_holder_of_a_token_is_named(world):
    first, second = world.host(1), world.host(2)
    invitation = first.init("shop")
    second.join(invitation)
    [note] = wait_until(lambda: trail(first, f"EXPECT MEMBER '{second.address}:", origin="token"))
    assert note["account"] == first.json("token", "list")[0]["id"] and note["address"].startswith("127.")
    assert invitation["token"] not in first.holdfast("history", "--audit").out


def test_no_secret_is_recorded_and_no_line_can_be_forged(world):
    cluster = world.cluster(1)
    node, digest = cluster[1], "*" + "5EC2E7AB" * 5
    wait_trail_is_kept(cluster)
    statements = [
        "CREATE USER a IDENTIFIED BY 'hush1' /* hush2 */",
        'ALTER USER a IDENTIFIED BY "hush3"',
        "SET PASSWORD FOR a = PASSWORD('hush4')",
        "GRANT REPLICATION SLAVE ON *.* TO a IDENTIFIED BY 'hush5'",
        f"CREATE USER b IDENTIFIED WITH mysql_native_password AS '{digest}'",
        f"CREATE USER c IDENTIFIED WITH mysql_native_password AS 0x{digest.encode().hex()}",
        "SET STATEMENT x = hush FOR DROP USER c",
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db1', SOURCE_USER='u', SOURCE_PASSWORD='hush6'",
        f"CREATE TOKEN FOR NODE IDENTIFIED BY '{'5ec2e7ab' * 8}' USES 1 EXPIRES 60",
        "CREATE USER 'x\\naudit: change account=boss' IDENTIFIED BY 'hush7'",
    ]
    for statement in statements:
        node.sql(statement)
    assert len(trail(node)) == len(audit_lines(cluster)) == len(statements) + 1
    assert trail(node, 'host="db1" .*user="u" .*password=\\?')
    recorded = node.holdfast("history", "--audit").out + node.log_text()
    assert not re.search(f"hush|5ec2e7ab|{digest.encode().hex()}|^audit", recorded, re.I | re.M)


@pytest.mark.full
def test_an_account_without_privileges_drowns_neither_the_trail_nor_the_log(world):
    cluster = world.cluster(1)
    node = cluster[1]
    wait_trail_is_kept(cluster)
    node.sql(f"CREATE USER nobody IDENTIFIED BY '{PASSWORD}'")
    for _ in range(100):
        node.sql(f"ALTER USER CURRENT_USER() IDENTIFIED BY '{PASSWORD}'", user="nobody", password=PASSWORD)
    assert sum(note["times"] for note in trail(node, account="nobody@%")) == 100
    assert len(trail(node)) <= 4 and len(re.findall("account=nobody", node.log_text())) < 50


def test_a_note_describes_the_change_and_not_the_text(world):
    cluster = world.cluster(1)
    node = cluster[1]
    wait_trail_is_kept(cluster)
    node.sql(f"CREATE USER guest IDENTIFIED BY '{PASSWORD}'; GRANT {'USAGE, ' * 200}CLUSTER_ADMIN ON *.* TO guest")
    assert trail(node, r"^GRANT CLUSTER_ADMIN ON \*\.\* TO 'guest'") and audit_lines(
        cluster, "CLUSTER_ADMIN .* TO 'guest'"
    )


def test_refusals_are_in_the_journal_within_a_limit_that_reports_what_it_drops(world):
    cluster = world.cluster(1)
    node = cluster[1]
    cluster.add_user("eye", "monitor")
    with node.connect(user="eye", password=PASSWORD) as session:
        for statement in ["DROP USER eye", "SHOW BINLOG EVENTS", *(f"DROP USER other{n}" for n in range(98))]:
            with pytest.raises(SqlError):
                session.sql(statement)
    wait_until(
        lambda: (
            audit_lines(cluster, "refused account=eye@.*DROP USER")
            and audit_lines(cluster, "refused account=eye@.*BINLOG EVENTS")
        )
    )
    node.stop()  # otherwise the count follows at the end of the minute
    [dropped] = re.findall(r"audit: dropped lines=(\d+) kind=refused account=eye@", node.log_text())
    assert len(audit_lines(cluster, "^audit: refused")) == 100 - int(dropped) == 30


@flavours(full=BOTH)
def test_reads_through_the_relay_and_refused_writes_are_recorded(world):
    site = Site(world)
    with login(site.node) as session:
        session.sql("SELECT * FROM inventory.customers")
        error_of(session, "DELETE FROM inventory.customers")
    wait_until(lambda: trail(site.node, site.third.address, kind="read", account="debezium@127.0.0.1"))
    assert audit_lines(site.cluster, f"read account=debezium@.*{site.third.address}")
    wait_until(lambda: audit_lines(site.cluster, "refused account=debezium@"))


@pytest.mark.background
@flavours(full=MARIADB)
def test_the_leaders_jobs_are_named_and_their_routine_is_quiet(world):
    topology = Unattended(world)
    cluster = topology.cluster
    cluster.holdfast("archive", "set", f"file://{world.dir}")
    topology.load()
    world.ledger.wait_commits(200)
    topology.switch_off(old := topology.source)
    topology.wait_writes()
    assert trail(cluster.any(), "BEGIN auto", origin="job", node_id=cluster.leader().id)
    topology.switch_on(old)
    topology.wait_whole()
    assert trail(cluster.any(), f"ALTER SERVER {old.port} STARTS", account=f"gate_{old.port}@%")

    def lines():
        return len(re.findall(r"audit: |login id=\d+ (?!.*origin=admin)", cluster.log_text()))

    notes, logged = len(trail(cluster.any())), lines()
    holds_for(lambda: len(trail(cluster.any())) <= notes + 10 and lines() <= logged + 15, 30)
    cluster.holdfast("history", "--audit", quiet=False)
