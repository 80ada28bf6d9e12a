"""Whoever takes all files of one machine gets no further than docs/security-model.md says, and nowhere after a rotation."""

import contextlib
import itertools
import re
import secrets
import shutil

import pytest

from backup.test_backup_hosts import BackupHost
from harness import (
    BOTH,
    MARIADB,
    PASSWORD,
    SqlError,
    Topology,
    Uploads,
    flavours,
    holds_for,
    now,
    printed,
    wait_for,
    wait_until,
)
from harness.backups import host_config, tools_path
from harness.pages import Reader
from harness.programs import built
from harness.restores import NoCluster
from harness.sql import Session
from security.test_rotation import give_each_node_its_file

ADDRESSES = (f"127.9.{n // 250}.{n % 250 + 1}" for n in itertools.count())  # so that no node delays the guesses


class Shop:
    """Each server has a gate, and `third` also makes backups. All were installed with tokens."""

    def __init__(self, world, gates=3, **options):
        self.world, self.topology = world, Topology(world, http=False, **options)
        self.cluster, self.servers = self.topology.cluster, self.topology.servers
        for node in self.cluster:
            node.stop()
        give_each_node_its_file(world, self.cluster)
        self.cluster.start()
        self.cluster.wait_protected()
        for replica in self.servers[1:]:
            replica.sql("STOP REPLICA; START REPLICA")
        wait_until(self.topology.prepare)
        for server in self.servers[:gates]:
            world.run(
                built("holdfast"),
                "gate",
                "install",
                self.token("gate"),
                "--server-config",
                host_config(server),
                "--dir",
                server.dir / "etc",
            )
            server.gate_file = server.dir / f"etc/gate-{server.port}/gate.cnf"
            server.config.write_text(server.config.read_text().replace("read_only = ON", ""))
            server.restart()
            self.topology.wait_state(server, "source" if server is self.topology.source else "replica")
        wait_until(lambda: not self.topology.source.read_only)

    def token(self, kind):
        return self.cluster.json("token", "create", "--for", kind)["token"]

    def add_backups(self):
        server = self.topology.third
        self.key = self.world.file("key", secrets.token_hex(32))
        self.uploads = Uploads(self.world, self.cluster, options=["--key-file", self.key]).set()
        self.world.env["PATH"] = tools_path(server)
        self.host = BackupHost(self.world, server.dir / "etc")
        self.host.holdfast(
            "backup",
            "install",
            self.token("backup"),
            "--key-file",
            self.key,
            "--server-config",
            host_config(server),
            "--staging-dir",
            self.world.dir,
        )

        def run_timer():
            while not self.world.closing.wait(1):
                self.host.holdfast("backup", "list", check=False, quiet=True)

        self.world.supervise(run_timer)

    def old_secrets(self):
        return {(row["Kind"], row["Name"]) for row in self.cluster.leader().rows("SHOW OLD SECRETS")}

    def problems(self):
        return [p for p in self.cluster.json("status")["problems"] if p["kind"] == "old_secrets"]

    def passwords_in(self, node, server):
        return {
            value
            for row in node.rows(f"SHOW CREDENTIALS FOR '{server.address}' WITH PASSWORDS")
            for name, value in row.items()
            if name.endswith("_password") and value
        }

    def loot_of(self, server):
        """Every word in the host's files that could be a password, and those that the nodes send to that server."""
        small = [path for path in server.dir.rglob("*") if path.is_file() and path.stat().st_size < 4096]
        words = {
            word.decode()
            for path in small
            for word in re.findall(rb"(?m)(?:^|= )([!-~]{24,64})$", path.read_bytes())
            if path.suffix != ".pem" and b"/" not in word[:1]
        }
        if not server.is_mariadb:
            words |= {row[0] for row in server.sql("SELECT User_password FROM mysql.slave_master_info")}
        return words | self.passwords_in(self.cluster.leader(), server)

    def doors_opened_by(self, passwords):
        """Tries each password with each account on each port. Returns (node or server, account) for those that work."""
        doors = [
            (node, row["User"]) for node in self.cluster if node.process.running for row in node.rows("SHOW USERS")
        ]
        doors += [
            (server, row[0])
            for server in self.servers
            for row in server.sql(
                "SELECT DISTINCT User FROM mysql.user WHERE User NOT LIKE 'm%sys%' AND User <> 'root'"
            )
        ]
        return {
            (at, user)
            for (at, user), password in itertools.product(doors, passwords)
            if self.log_in(at, user, password)
        }

    def log_in(self, at, user, password):
        """Returns a session, or None. A server gets the attempt from the address of the nodes."""
        has_tls = at not in self.servers or not at.is_mariadb
        try:
            return Session(
                host=at.host,
                port=at.port,
                user=user,
                password=password,
                ssl={"check_hostname": False} if has_tls else None,
                **({} if at in self.servers else {"bind_address": next(ADDRESSES)}),
            )
        except SqlError as error:
            assert error.args[0] in (1045, 1130, 1524, 1698, 3118, 4151), error


@flavours(full=BOTH)
@pytest.mark.timeout(600)
def test_the_files_of_a_replica_open_only_its_own_doors_and_those_of_a_removed_node_none(world):
    shop = Shop(world)
    shop.add_backups()
    topology, cluster, third = shop.topology, shop.cluster, shop.topology.third
    opened = shop.doors_opened_by(shop.loot_of(third))
    own = {f"{kind}_{third.port}" for kind in ("replica", "gate", "backup")}
    assert {door for door in opened if door[0] is not third} == set(itertools.product(cluster, own))
    assert any(at is third for at, _ in opened)

    # A node has the hashes of the hosts' passwords, which can be as good as the passwords.
    lost = cluster.followers()[0]
    loot = {word for server in shop.servers for word in shop.loot_of(server) | shop.passwords_in(lost, server)}
    lost.stop()
    shutil.copytree(lost.dir / "data", world.dir / "stolen")
    spies = list(
        filter(
            None, (shop.log_in(cluster.leader(), user, password) for user in own for password in shop.loot_of(third))
        )
    )
    assert len(spies) == 3 and not shop.problems()
    cluster.holdfast("member", "remove", lost.id)
    [problem] = wait_until(shop.problems)
    assert {kind for kind, _ in shop.old_secrets()} == {"cluster", "archive", "server", "account"}
    assert {("account", name) for name in own} < shop.old_secrets()

    with world.load(topology.source):
        world.ledger.wait_commits(10)
        began = now()
        Reader(cluster.leader()).type(problem["command"], {"NEW_KEY_FILE": world.dir / "new.key", "USER": "ops"})
        world.ledger.wait_commits(10)
        print(
            "RESULT",
            world.flavour,
            f"rotate all: {now() - began:.1f} s, longest pause {world.ledger.longest_pause(began):.2f} s",
        )
    assert not shop.old_secrets()
    wait_for(shop.problems, [])
    assert not shop.doors_opened_by(loot)
    for spy in spies:
        with pytest.raises(SqlError):
            spy.sql("DO 1")

    topology.source.sql("FLUSH BINARY LOGS; CREATE DATABASE written_afterwards")
    shop.uploads.wait_caught_up()
    for key, status in (shop.key, 1), (world.dir / "new.key", 0):
        assert (
            NoCluster(world).holdfast("archive", "verify", shop.uploads.url, "--key-file", key, check=False).status
            == status
        )
    shutil.rmtree(lost.dir / "data")
    (world.dir / "stolen").rename(lost.dir / "data")
    lost.start()  # it has not heard of its removal, and tries the members' ports
    holds_for(lambda: not any(b"written_afterwards" in path.read_bytes() for path in lost.binlogs()), 3)
    lost.kill()

    # Everybody else still gets in, also after a restart.
    shop.host.holdfast("backup", "list")
    for server in shop.servers:
        server.restart()
        topology.wait_state(server, "source" if server is topology.source else "replica")
    wait_until(lambda: topology.source.sql("DROP DATABASE written_afterwards", timeout=30) == [])
    topology.check_all_equal()


@flavours(default=MARIADB)
def test_a_gate_survives_each_interruption_of_its_rotation(world):
    shop = Shop(world, gates=1)
    cluster, source = shop.cluster, shop.topology.source
    gate, file = ("account", f"gate_{source.port}"), source.gate_file.with_name(f"gate_{source.port}.password")

    def check_commits_after_reconnect():
        source.guard().feeder.signal(9)
        source.sql(f"CREATE DATABASE d{secrets.token_hex(4)}", timeout=30)

    file.mkdir()  # the new password cannot be stored, so it must not be sent
    cluster.any().sql("ALTER OLD SECRETS ROTATE ACCOUNTS")
    holds_for(lambda: gate in shop.old_secrets(), 4)
    assert shop.problems()
    check_commits_after_reconnect()
    file.rmdir()
    wait_until(lambda: gate not in shop.old_secrets() and len(file.read_text().split("\n")[2]) == 0)
    check_commits_after_reconnect()

    heading, present = file.read_text().splitlines()[:2]
    for stored in f"{'a' * 32}\n{present}", f"{'a' * 32}\n{'b' * 32}":  # killed before and after the cluster has got it
        source.keep_guard_down()
        file.write_text(f"{heading}\n{stored}\n")
        source.process.resume()
        wait_for(lambda: file.read_text().splitlines()[1:], ["a" * 32, ""])
        check_commits_after_reconnect()
    cluster.any().sql("ALTER OLD SECRETS FORGET")
    wait_for(shop.problems, [])


@flavours(full=MARIADB)
def test_status_reports_a_guard_whose_password_an_operator_has_changed(world):
    topology = Topology(world, gates=True).prepare()
    cluster, source = topology.cluster, topology.source

    def subjects():
        return [p["subject"] for p in cluster.json("status")["problems"] if p["kind"] == "old_secrets"]

    assert cluster.holdfast("user", "passwd", f"gate_{source.port}", input="another").err
    wait_for(subjects, [f"gate_{source.port}"])
    source.sql("CREATE DATABASE commits_go_on", timeout=30)
    source.gate_file.write_text(source.gate_file.read_text().replace(PASSWORD, "another"))
    source.restart()
    wait_for(subjects, [])


@flavours(full=MARIADB)
def test_a_replaced_node_and_an_interrupted_command_leave_secrets_on_the_list(world):
    shop = Shop(world, gates=1, settings=["default_auth=mysql_native_password"])  # such accounts have no salt
    shop.add_backups()
    cluster, words = shop.cluster, ["rotate", "all", world.dir / "new.key", "--db-user", "ops"]
    cluster.refused("usage", *words[:2], *words[3:])
    assert cluster.holdfast(*words, check=False).status  # nobody answers its question
    wait_for(shop.old_secrets, {("archive", "")})
    cluster.holdfast(*words, "--yes")
    wait_for(shop.problems, [])

    lost = cluster.followers()[0]
    lost.kill()
    cluster.holdfast("member", "replace", lost.id, "--no-wait")
    wait_until(lambda: ("cluster", "") in shop.old_secrets())


@flavours(full=MARIADB)
def test_a_rotation_waits_for_a_spare_host_and_takes_no_pretence_for_a_new_password(world):
    shop = Shop(world, gates=0)
    shop.add_backups()
    cluster, spare = shop.cluster, BackupHost(world, "spare")
    spare.holdfast("backup", "install", shop.token("backup"), "--spare", "--key-file", shop.key)
    user, password = re.findall(r"(?m)^(?:user|password) = (.*)", (spare.dir / "backup.d/account").read_text())
    words = ["rotate", "all", world.dir / "new.key", "--db-user", "ops", "--yes"]
    cluster.refused("timeout", *words, "--wait", "5")
    with pytest.raises(SqlError):
        shop.log_in(cluster.leader(), user, password).sql(
            f"ALTER USER CURRENT_USER() IDENTIFIED WITH caching_sha2_password BY '{password}'"
        )
    with contextlib.suppress(SqlError):
        shop.log_in(cluster.leader(), user, password).sql(f"ALTER USER CURRENT_USER() IDENTIFIED BY '{password}'")
    assert ("account", user) in shop.old_secrets()

    command = world.start(*cluster.leader().command(*words), log="rotate.log")
    wait_until(lambda: spare.holdfast("backup", "list", quiet=True) and not command.running, 120)
    assert command.wait() == 0 and not shop.log_in(cluster.leader(), user, password)
    spare.holdfast("backup", "list")


@flavours(full=BOTH)
def test_a_replica_that_is_stopped_keeps_its_password_and_is_listed(world):
    shop = Shop(world, gates=0)
    stopped = shop.topology.third
    stopped.sql("STOP REPLICA")
    shop.topology.refused("accounts_remain", "accounts")
    assert shop.old_secrets() == {("account", f"replica_{stopped.port}")}
    stopped.sql("START REPLICA")
    shop.topology.source.sql("CREATE DATABASE later")
    stopped.catch_up(shop.topology.source)
    Reader(shop.cluster.leader()).follow(printed("operations.md", "holdfast rotate accounts"))
    assert not shop.old_secrets()
    shop.topology.source.sql("DROP DATABASE later")
    shop.topology.check_all_equal()
