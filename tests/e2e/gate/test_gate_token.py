"""`holdfast gate install TOKEN`, without systemd. test_gate_systemd.py has the same with it."""

import json
import os
import re
import shutil

from harness import BOTH, MARIADB, MYSQL, MYSQL_8_4, Topology, check_refusal, flavours, wait_for, wait_until
from harness.node import Node
from harness.programs import built
from status.test_json import differences, promised
from machine.test_setup import key_of, request, speak_tls


class Site:
    """A protected source without a gate, and a directory for the files of gates."""

    def __init__(self, world, size=3):
        self.world, self.cluster, self.source = world, world.cluster(size), world.server("db1")
        self.dir = world.dir / "gates"
        self.dir.mkdir()
        self.source.add_admin()
        world.ledger.prepare(self.source)
        self.ops("protect", self.source.address, "--no-account")

    def ops(self, *words):
        return self.cluster.holdfast("source", *words, "--db-user", "ops")

    def add_replica(self, server_id):
        replica = self.world.server("db2", options=[f"--server-id={server_id}"], config="read_only = ON")
        replica.replicate_from(self.source, user="ops", tls=False)
        replica.catch_up(self.source)
        self.cluster.holdfast("replica", "rejoin", replica.address, "--db-user", "ops")
        return replica

    def token(self, *words):
        return self.cluster.json("token", "create", "--for", "gate", *words)["token"]

    def uses_left(self):
        return sum(int(row["Uses_left"]) for row in self.cluster.any().rows("SHOW TOKENS"))

    def install(self, *words, server=None, server_id=None, directory=None, **options):
        """On the machine of `server`, by default the source's. With `server_id`, it claims to have that one."""
        server = server or self.source
        config = self.world.file(
            "claimed.cnf",
            server.config.read_text() + f"socket = {server.socket}\nserver-id = {server_id or server.port}\n",
        )
        return self.world.run(
            built("holdfast"),
            "gate",
            "install",
            *words,
            "--server-config",
            config,
            "--dir",
            directory or self.dir,
            **options,
        )

    def refused(self, reason, *words, **options):
        check_refusal(self.install("--format", "json", *words, check=False, **options), reason)

    def credentials(self, server_id=None):
        return self.dir / f"gate-{server_id or self.source.port}/gate.cnf"

    def as_gate(self, *words, server_id=None):
        return self.world.run(built("holdfast"), "--defaults-file", self.credentials(server_id), *words, check=False)

    def start_through_gate(self):
        self.source.gate_file = self.credentials()
        self.source.restart()
        wait_until(lambda: not self.source.read_only)


@flavours(full=MARIADB)
def test_status_works_on_a_database_host(world):
    site = Site(world)
    site.ops("repair", "--account", "create")
    site.install(site.token())

    def status(*words, user=None):
        return world.run(
            *["setpriv", f"--reuid={user}"] * bool(user),
            built("holdfast"),
            "status",
            *words,
            check=False,
            env={"HOLDFAST_DIR": str(site.dir), "HOME": "/nonexistent"},
        )

    site.cluster.wait_protected()
    text = status().out
    assert "\nprotected: yes\n" in text and "unknown" not in text.partition("Problems:")[2], text
    assert all(node.address in text for node in site.cluster)
    document = json.loads(status("--format", "json").out)
    assert (document["problems"], document["replicas"], len(document["members"])) == ([], [], 3)

    # With systemd the file is here. It names only the node of the token, but the list beside it has all.
    credentials = site.credentials().rename(site.dir / "gate-mariadb.cnf")
    site.cluster[1].kill()
    wait_until(lambda: "\nprotected: yes, but node 1 " in status().out)
    if os.geteuid() == 0:
        world.dir.chmod(0o755)
        check_refusal(status("--format", "json", user="nobody"), "needs_root")

    shutil.copy(credentials, site.dir / "gate-other.cnf")
    check_refusal(status("--format", "json"), "usage: gate-mariadb.cnf(.|\n)*gate-other.cnf")
    assert status("--check").status == 3


@flavours(default=MARIADB, soak=BOTH)
def test_the_line_that_manage_prints_is_all_that_a_gate_needs(world):
    site = Site(world)
    site.refused("token_refused", site.token("--uses", "1"))
    site.cluster.holdfast("token", "revoke", site.cluster.any().rows("SHOW TOKENS")[0]["Id"])
    token = re.search(r"holdfast gate install (\S+)", site.ops("manage", "--manual", site.source.address).out)[1]

    site.install(token, "--dry-run")
    assert (site.uses_left(), list(site.dir.iterdir())) == (1, [])
    document = json.loads(site.install("--format", "json", input=token).out)
    assert not list(differences(document, list(promised("gate install"))))
    before = site.credentials().read_text()
    site.install(token)  # although it is used up
    door = (
        world,
        token.split("@")[1],
        f"guest-{site.cluster.any().rows('SHOW TOKENS')[0]['Id']}",
        key_of({"token": token}),
    )
    assert b"used up" in speak_tls(*door, request(kind=1, server_id=site.source.port, lock=b"abcd"))
    assert (site.uses_left(), site.credentials().read_text()) == (0, before)
    assert site.credentials().stat().st_mode & 0o777 == 0o400
    site.refused("token_used_up", token, "--dry-run", server_id=7)

    site.start_through_gate()
    assert "gate install" not in site.ops("manage", "--manual", site.source.address).out
    site.cluster.refused("failover_account_needed", "source", "repair", "--account", "remove")
    site.cluster.holdfast("source", "unmanage")
    site.cluster.refused("failover_account_needed", "source", "repair", "--account", "remove")
    site.cluster[1].kill()  # the token has named only this node
    with world.load(site.source):
        site.source.kill()
        site.source.start()
        world.ledger.wait_commits()
    world.ledger.check(site.source)

    hidden = [token.split("@")[0], re.search("password = (.*)", before)[1]]
    assert [
        path
        for node in site.cluster
        for path in node.dir.rglob("*")
        if path.is_file() and any(text.encode() in path.read_bytes() for text in hidden)
    ] == []


@flavours(full=MARIADB)
def test_a_replica_may_crash_before_its_first_start_through_the_gate(world):
    site = Site(world, size=1)
    site.ops("repair", "--account", "create")
    replica, token = site.add_replica(7), site.token("--uses", "1")
    site.install(token, server=replica, server_id=7)
    replica.kill()
    replica.gate_file = site.credentials(7)
    replica.start()
    row = site.cluster.any().rows("SHOW SERVERS 7")[0]
    assert (int(row["Starts"]), row["Refusal"], row["Filtered"]) == (1, "", "no")

    last = replica.dir / "data/holdfast-gate.last"
    before = last.read_text()
    site.install(token, server=replica, server_id=7)
    assert last.read_text() == before  # it has the password that `gate leave` needs


@flavours(full=MARIADB)
def test_a_token_gives_nothing_but_the_account_of_a_new_gate(world):
    site = Site(world, size=1)
    cluster, source = site.cluster, site.source
    site.ops("repair", "--account", "create")
    token = site.token("--uses", "3")
    digits, member = token.split("@")
    site.install(token)
    replica = site.add_replica(7)
    site.install(token, server=replica, server_id=7)

    for_nodes = cluster.json("token", "create")["token"]
    site.refused("usage", for_nodes, server_id=8)
    site.refused("token_refused", f"{for_nodes}@{member}", server_id=8)
    site.refused("token_refused", f"{'0' * 32}@{member}", server_id=8)
    short_lived = site.token("--expires", "1s")
    wait_until(lambda: site.refused("token_refused", short_lived, "--dry-run", server_id=8) or True)
    joined = world.run(
        built("holdfast"), "join", member, digits, "--dir", world.dir / "joins", "--format", "json", check=False
    )
    check_refusal(joined, "token_refused")

    # Another machine claims the source's server_id. With a file that looks like an interrupted install, its
    # command does not stop by itself.
    thief = world.dir / "thief"
    (thief / f"gate-{source.port}").mkdir(parents=True)
    left = site.uses_left()
    site.refused("account_exists|token_refused: gate_", token, directory=thief)
    (thief / f"gate-{source.port}/gate.cnf.new").write_text(f"\nuser = gate_{source.port}\npassword = {'a' * 32}\n")
    site.refused("account_exists|token_refused: gate_", token, directory=thief)
    assert site.uses_left() == left and site.as_gate("sql", f"SHOW SERVERS {source.port}").status == 0

    for statement in (
        f"ALTER SERVER {source.port} LEAVES",
        f"ALTER USER gate_{source.port} IDENTIFIED BY 'x'",
        "ALTER SERVER 7 SET address = 'thief:3306', candidate = 1",
        "SHOW BINLOG EVENTS",
        "SHOW USERS",
        "SHOW TOKENS",
        "CHECK FAILOVER ACCOUNT",
        f"CHECK SERVER {source.port} HAS LOCK 'a'",
    ):
        assert "Access denied" in site.as_gate("sql", statement, server_id=7).err, statement
    assert "denied" in site.as_gate("log", "show", "--since", "1h", server_id=7).err

    stranger = Node(world, 9)
    world.nodes.append(stranger)
    stranger.configure({"raft": {"initial_cluster": f"9@{stranger.raft_address}"}})
    stranger.start()
    assert "certificate" in site.as_gate("-h", stranger.address, "sql", "SELECT 1").err

    old = site.credentials(7).read_text()
    cluster.holdfast("user", "drop", "gate_7")
    site.install(token, server=replica, server_id=7)
    assert site.credentials(7).read_text() != old and site.as_gate("sql", "SHOW SERVERS 7", server_id=7).status == 0


@flavours(full=MARIADB)
def test_a_gate_follows_the_cluster_when_all_its_members_are_replaced(world):
    site = Site(world, size=1)
    cluster, old = site.cluster, site.cluster[1]
    site.ops("repair", "--account", "create")
    other_ca, _ = world.certificate("other-ca")
    site.install(site.token(), "--ssl-ca", other_ca)
    site.start_through_gate()

    ca, ca_key = world.certificate("ca")  # the gate does not know it
    certificate, key = world.dir / "node2.pem", world.dir / "node2.key"
    world.run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=node2",
        "-CA",
        ca,
        "-CAkey",
        ca_key,
        "-keyout",
        key,
        "-out",
        certificate,
        quiet=True,
    )
    new = Node(world, 2)
    new.configure(
        {
            "raft": {"join": old.raft_address, "secret_file": old.config["raft"]["secret_file"]},
            "mysql": {"ssl_cert": certificate, "ssl_key": key},
        }
    )
    world.nodes.append(new)
    new.start(wait=False)
    cluster.holdfast("member", "add", "2", new.raft_address)

    def known():
        return re.findall(r"# node \d+ (.*)", site.credentials().with_name("nodes.pem").read_text())

    wait_for(known, [old.address, new.address])
    old.expect_end()
    new.holdfast("member", "remove", "1")
    cluster.nodes = [new]
    wait_for(known, [new.address])
    assert other_ca.read_text() in site.credentials().with_name("nodes.pem").read_text()
    site.source.kill()  # after a crash it starts only if a majority answers
    site.source.start()
    wait_until(lambda: not site.source.read_only)


@flavours(full=[MARIADB, MYSQL_8_4])
def test_a_gate_is_installed_only_on_a_server_that_the_cluster_knows_and_could_open(world):
    site = Site(world, size=1)
    source = site.source
    site.ops("repair", "--account", "create")
    replica = site.add_replica(7)
    token = site.token("--uses", "1")
    stranger = world.server("stranger")
    for server_id, reason in (
        (source.port, f"token_refused: {source.address}"),
        (7, f"token_refused: {replica.address}"),
        (8, "token_refused: server_id 8"),
    ):
        stranger.sql(f"SET GLOBAL server_id = {server_id}")
        site.refused(reason, token, server=stranger, server_id=server_id)
    stranger.stop()
    site.refused("server_not_running", token, server=stranger, server_id=source.port)
    site.cluster.refused("invalid_argument", "sql", "CHECK SERVER 7 HAS LOCK 'a'')'")

    source.locally(
        f"ALTER USER {source.own_account()} WITH MAX_USER_CONNECTIONS 0"
        if source.is_mariadb
        else f"REVOKE CONNECTION_ADMIN ON *.* FROM {source.own_account()}"
    )
    site.refused("missing_privilege", token)
    assert (site.uses_left(), list(site.dir.iterdir())) == (1, [])


@flavours(full=MARIADB, soak=MYSQL)
def test_the_stop_of_a_copy_of_the_sources_machine_causes_no_switchover(world):
    topology = Topology(world, gates=True)
    topology.enable_failover()
    source, before = topology.source, topology.change()
    copy = world.server("copy", options=[f"--server-id={source.port}"])
    copy.gate_file = source.gate_file
    copy.restart()
    topology.wait_failover_ready()
    copy.stop()
    assert (topology.change(), source.read_only) == (before, False)
    assert "knows another server" in copy.log.read_text()

    source.stop()
    assert topology.change() != before


@flavours(full=MARIADB)
def test_install_creates_its_directory_and_failovers_wait_for_the_gate(world):
    site = Site(world)
    replica = site.add_replica(7)
    site.ops("manage", replica.address)
    site.dir, token = world.dir / "not-there-yet", site.token()
    site.install(token, "--dry-run")
    assert not site.dir.exists()
    site.install(token)
    assert site.credentials().exists()
    site.cluster.wait_variable("failover_reason", "no gate")  # without systemd, not before the next start
