"""The gate under a real systemd, with Debian's package mariadb-server, and with a unit like that of MySQL's packages.

The three nodes run on the same machine as the server.
"""

import json
import shutil

import pytest

from harness import MARIADB, MYSQL, PASSWORD, check_refusal, flavours, holds_for, limit, now, wait_for, wait_until
from harness.machine import Machine
from harness.server import Server
from harness.sql import SqlEndpoint
from status.test_json import differences, promised

NODES = [f"127.0.0.1:330{n}" for n in (7, 8, 9)]
NODE_UNITS = ["holdfast@1", "holdfast@2", "holdfast@3"]
DB1 = "127.0.0.1:3306"
GATE_FILES = [
    "/etc/systemd/system/mariadb.service.d",
    "/etc/systemd/system/holdfast-guard-mariadb.service",
    "/etc/mysql/mariadb.conf.d/zz-holdfast-gate.cnf",
    "/etc/holdfast/gate-mariadb.cnf",
    "/var/lib/holdfast_gate-mariadb",
    "/var/lib/mysql/holdfast-gate.sql",
]


MYSQL_UNIT = """[Service]
User=mysql
ExecStart={program} --defaults-file=/etc/my.cnf
Restart=on-failure
TimeoutSec=0
RuntimeDirectory=mysqld
[Install]
WantedBy=multi-user.target
"""


def install_mysql(machine, server_id):
    """Debian has no MySQL, so a server of the harness moves in. Its file has no !includedir, as in the RPM."""
    server = Server(machine.world, f"mysql{server_id}", machine.world.flavour)
    options = [
        word[2:].replace(str(server.dir), "/var/lib/db")
        for word in server.command[2:]
        if not word.startswith(("--user", "--log-error", "--bind-address", "--relay-log-recovery"))
    ]
    machine.write(
        "/etc/my.cnf",
        "\n".join(["[mysqld]", *options, "port=3306", f"server-id={server_id}", "socket=/run/mysqld/mysqld.sock"]),
    )
    machine.write("/lib/systemd/system/mysqld.service", MYSQL_UNIT.format(program=server.command[0]))
    shutil.copytree(server.dir, machine.root / "var/lib/db")
    machine.world.run(
        *machine.in_new_namespaces(
            "sh",
            "-ec",
            (
                "rm -rf /etc/mysql; id mysql || useradd --system mysql; chown -R mysql: /var/lib/db; "
                f"chmod o+x {' '.join(map(str, server.bin.parents))}"
            ),
        ),
        quiet=True,
    )
    return "mysqld"


class Site(SqlEndpoint):
    """The machine, with the nodes and db1; and two gated replicas beside it. SQL goes to db1."""

    def __init__(self, world):
        self.world, self.machine = world, Machine(world)
        self.address, self.host, self.port = DB1, "127.0.0.1", 3306
        self.unit = install_mysql(self.machine, 1) if world.flavour else self.install_mariadb()
        self.machine.install_holdfast()
        self.configure_nodes()
        self.machine.boot()

    def __repr__(self):
        return "db1"

    @property
    def socket(self):
        return self.machine.path("/run/mysqld/mysqld.sock")

    def install_mariadb(self):
        self.machine.install("mariadb-server")
        self.machine.write(
            "/etc/mysql/mariadb.conf.d/60-binlog.cnf",
            (
                "[mysqld]\nserver-id = 1\nlog-bin\nlog-slave-updates\nbinlog-format = ROW\nsync-binlog = 1\n"
                "innodb-buffer-pool-size = 32M\n"
            ),
        )
        self.machine.write(
            "/lib/systemd/system/mariadb.service.d/preload.conf", "[Service]\nEnvironment=LD_PRELOAD=libm.so.6\n"
        )
        return "mariadb"

    def configure_nodes(self):
        self.machine.write("/etc/holdfast/secret", "s" * 40, 0o600)
        for n, address in enumerate(NODES, 1):
            self.machine.write(
                f"/etc/holdfast/{n}.conf",
                (
                    f"[node]\nid = {n}\ndata_dir = /var/lib/holdfast-{n}/data\n"
                    f"[mysql]\nlisten = {address}\nsocket = /run/holdfast-{n}/holdfast.sock\n"
                    f"[raft]\nlisten = 127.0.0.1:430{n}\nsecret_file = /etc/holdfast/secret\n"
                    "initial_cluster = 1@127.0.0.1:4301, 2@127.0.0.1:4302, 3@127.0.0.1:4303\n"
                ),
            )
        self.world.run(*self.machine.in_new_namespaces("chown", "holdfast", "/etc/holdfast/secret"), quiet=True)

    def holdfast(self, *words, **options):
        __tracebackhide__ = True
        return self.machine.run("holdfast", "-S", "/run/holdfast-1/holdfast.sock", *words, **options)

    def ops(self, *words):
        __tracebackhide__ = True
        return self.holdfast("source", *words, "--db-user", "ops")

    def add_user(self, name, grants):
        self.sql(f"CREATE USER {name} IDENTIFIED BY '{PASSWORD}'; GRANT {grants} TO {name} WITH GRANT OPTION")

    def add_replica(self, name):
        replica = self.world.server(
            name, self.world.flavour or MARIADB, place=self.machine.place, config="read_only = ON"
        )
        self.holdfast("user", "add", f"gate_{replica.port}", "--role", "gate", input=PASSWORD)
        replica.gate_file = self.world.file(
            f"{name}-gate.cnf",
            (f"[client]\nhost = {','.join(NODES)}\nuser = gate_{replica.port}\npassword = {PASSWORD}\n"),
        )
        replica.replicate_from(self, user="ops", tls=False)
        replica.catch_up(self)
        self.holdfast("replica", "rejoin", replica.address, "--db-user", "ops")
        replica.restart()
        wait_until(replica.replicates)
        return replica

    def gate_token(self):
        create = ["--format", "json", "token", "create", "--for", "gate", "--uses", "1"]
        return json.loads(wait_until(lambda: self.holdfast(*create)).out)["token"]

    def gtids(self):
        return self.value("SELECT @@gtid_executed" if self.world.flavour else "SELECT @@gtid_binlog_pos")

    def rows_of_node(self, statement):
        return json.loads(self.holdfast("--format", "json", "sql", statement, quiet=True).out)["rows"]

    def variable(self, name):
        return self.rows_of_node(f"SHOW CLUSTER STATUS LIKE 'Holdfast_{name}'")[0][1]

    def role(self):
        return self.rows_of_node("SHOW SERVERS 1")[0][2]

    def wait_replica(self):
        wait_for(self.role, "replica", 100)
        wait_for(lambda: self.value("SELECT COUNT(*) > 0 FROM hf_load.commits", user="app", password=PASSWORD), 1)

    def make_source(self):
        wait_until(lambda: self.holdfast("switchover", DB1, "--db-user", "ops", "--wait", "30"))
        wait_for(lambda: self.variable("failover"), "ready")
        wait_for(lambda: self.variable("source_rewindable"), "yes")

    def write(self):
        return (
            self.sql(
                f"INSERT INTO hf_load.commits VALUES ({next(self.world.ledger.ids)}, 0, '')",
                user="app",
                password=PASSWORD,
                timeout=5,
            )
            == []
        )


@pytest.fixture
def site(world):
    site = Site(world)
    try:
        site.machine.run("systemctl", "enable", "--now", site.unit, *NODE_UNITS)
        wait_until(lambda: site.value("SELECT 1"))  # the unit for MySQL does not wait until the server is ready
        yield site
    finally:
        print(site.machine.journal())


def own_account(site):
    return site.value("SELECT CONCAT(User, '@', QUOTE(Host)) FROM mysql.user WHERE User LIKE 'holdfast_repl%'")


def follow_advice(site, refusal):
    site.holdfast(*refusal.err.splitlines()[-1].replace("USER", "ops").split()[1:])


def install(site):
    machine = site.machine
    command = ["holdfast", "gate", "install", site.gate_token()]
    check_refusal(machine.run(*command, "--format", "json", check=False), "token_refused")

    site.world.ledger.prepare(site)
    site.add_user("ops", "ALL ON *.*")
    wait_until(lambda: site.ops("protect", DB1))
    site.ops("repair", "--account", "create")
    site.sql(f"SET sql_log_bin = 0; ALTER USER {own_account(site)} WITH MAX_USER_CONNECTIONS 0")
    refused = machine.run(*command, check=False)
    assert refused.status == 1
    follow_advice(site, refused)
    machine.run(*command, "--dry-run")
    assert not any(machine.path(path).exists() for path in GATE_FILES)

    pid, gtids = machine.property("mariadb", "MainPID"), site.gtids()
    machine.run(*command)
    document = json.loads(machine.run(*command, "--format", "json").out)  # it can be run again
    assert not list(differences(document, list(promised("gate install"))))
    assert all(machine.path(path).exists() for path in GATE_FILES)
    assert machine.run("stat", "-c", "%U %a", "/etc/holdfast/gate-mariadb.cnf").out == "mysql 400\n"
    assert (machine.property("mariadb", "MainPID"), site.gtids()) == (pid, gtids)
    assert machine.property("holdfast-guard-mariadb", "ActiveState") == "active"


def lose_and_restart_the_source(site, replicas):
    world, machine = site.world, site.machine
    with world.load(site, *replicas):
        machine.run("kill", "-9", machine.property("mariadb", "MainPID"))
        wait_until(lambda: site.variable("source") != DB1)
        world.ledger.wait_commits()
        site.wait_replica()

        site.make_source()
        for replica in replicas:  # no switchover goes to a replica that lags
            replica.catch_up(site)
        machine.run("systemctl", "restart", "mariadb")
        assert (site.variable("change_kind"), site.variable("change_from")) == ("switch", DB1)
        world.ledger.wait_commits()
        site.wait_replica()
        site.make_source()
    world.ledger.check(site)


def disturb_the_guard(site):
    """The barrier joins the operator's own library. Commits continue whatever happens to its guard."""
    machine, guard = site.machine, "holdfast-guard-mariadb"
    wait_for(lambda: site.variable("barrier"), "proven")
    pid = machine.property("mariadb", "MainPID")
    assert "libm.so.6" in machine.run("grep", "-z", "^LD_PRELOAD=/usr/lib/holdfast/", f"/proc/{pid}/environ").out
    for seconds, *command in [
        (1, "systemctl", "kill", "--signal=KILL", guard),
        (1, "dpkg", "-i", "/root/holdfast_0_all.deb"),
        (8, "systemctl", "kill", "--signal=STOP", guard),
    ]:
        before = machine.property(guard, "MainPID")
        with site.world.load(site):
            began = now()
            machine.run(*command)
            site.world.ledger.wait_commits()
        assert site.world.ledger.longest_outage(began) < limit(seconds)
        assert machine.property(guard, "MainPID") != before
    assert (machine.property("mariadb", "MainPID"), site.variable("source")) == (pid, DB1)


def boot_everything_at_once(site, replicas):
    site.machine.cut_power()
    for replica in replicas:
        replica.kill()
        replica.start(wait=False)
    site.machine.boot()
    with site.world.load(site, *replicas):
        wait_for(lambda: site.variable("failover"), "ready", 100)
    source = next(server for server in (site, *replicas) if server.address == site.variable("source"))
    site.world.ledger.check(source)
    if source is not site:
        site.wait_replica()
        site.make_source()


def lose_the_nodes_for_good(site):
    machine = site.machine
    wait_until(site.write)
    machine.run("systemctl", "disable", "--now", *NODE_UNITS)
    machine.run("kill", "-9", machine.property("mariadb", "MainPID"))
    wait_for(lambda: machine.property("mariadb", "SubState"), "start-pre")
    holds_for(lambda: machine.property("mariadb", "SubState") == "start-pre", 5)
    machine.run("holdfast", "gate", "override", "--writable", "--accept-data-loss=test")
    wait_until(site.write)
    machine.run("systemctl", "restart", "mariadb")
    assert site.write()
    site.world.ledger.check(site)


def uninstall(site):
    machine = site.machine
    document = json.loads(machine.run("holdfast", "gate", "uninstall", "--dry-run", "--format", "json").out)
    assert not list(differences(document, list(promised("gate uninstall"))))
    machine.run("dpkg", "--remove", "holdfast")
    assert not any(machine.path(path).exists() for path in GATE_FILES)
    machine.run("systemctl", "restart", "mariadb")
    assert site.write() and site.value("SELECT @@init_file") is None


@pytest.mark.full
@pytest.mark.alone
@pytest.mark.timeout(900)
def test_debians_mariadb_needs_nobody_after_a_crash_a_restart_or_a_power_cut(site):
    install(site)
    replicas = [site.add_replica(name) for name in ("db2", "db3")]
    site.ops("manage", *(replica.address for replica in replicas))
    site.holdfast("setting", "set", "failover_pause=0")
    wait_for(lambda: site.variable("failover"), "ready")
    wait_for(lambda: site.variable("source_rewindable"), "yes")

    lose_and_restart_the_source(site, replicas)
    disturb_the_guard(site)
    boot_everything_at_once(site, replicas)
    lose_the_nodes_for_good(site)
    uninstall(site)


@flavours(full=MYSQL)
def test_mysql_is_opened_again_after_a_crash_and_after_a_restart(site):
    machine, config = site.machine, site.machine.path("/etc/my.cnf")
    before = config.read_text()
    token = site.gate_token()
    wait_until(lambda: site.value("SELECT 1"))
    site.world.ledger.prepare(site)
    site.add_user("ops", "ALL ON *.*")
    site.ops("protect", DB1)
    site.ops("repair", "--account", "create")
    site.sql(f"SET sql_log_bin = 0; REVOKE CONNECTION_ADMIN ON *.* FROM {own_account(site)}")
    follow_advice(site, machine.run("holdfast", "gate", "install", token, check=False))

    site.sql("SET GLOBAL super_read_only = ON")  # as on a replica
    machine.run("holdfast", "gate", "install", token)
    assert site.value("SELECT @@super_read_only")
    assert site.sql("SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'holdfast_barrier'")
    assert not site.sql("SELECT 1 FROM mysql.plugin WHERE name = 'holdfast_barrier'")
    for end in (["kill", "--signal=KILL"], ["restart"]):
        machine.run("systemctl", *end, "mysqld")
        wait_until(site.write)
        assert site.value("SELECT @@init_file") == "/var/lib/db/data/holdfast-gate.sql"
    site.ops("manage", "--manual")
    wait_for(lambda: site.variable("barrier"), "proven")
    machine.run("systemctl", "stop", *NODE_UNITS[1:])
    waiting = site.world.background(site.sql, "CREATE DATABASE held")
    holds_for(lambda: not waiting.done(), 1)
    site.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    check_refusal(machine.run("holdfast", "gate", "uninstall", "--format", "json", check=False), "commits_wait")
    machine.run("systemctl", "start", *NODE_UNITS[1:])
    waiting.result(60)
    wait_until(lambda: machine.run("holdfast", "gate", "uninstall", "--unit", "mysqld"))
    assert site.write()
    assert config.read_text() == before


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_gates_options_win_over_a_later_line_of_the_user(site):
    """The option file cannot win from the last !includedir then, so the user's file gets an !include line."""
    machine, config = site.machine, site.machine.path("/etc/mysql/mariadb.cnf")
    config.write_text(config.read_text() + "[mysqld]\nread_only = OFF\ninit_file = /etc/mysql/own.sql\n")
    machine.write("/etc/mysql/own.sql", "SET GLOBAL max_connections = 77;\n")
    before = config.read_text()
    token = site.gate_token()
    wait_until(lambda: site.value("SELECT 1"))
    site.add_user("ops", "ALL ON *.*")
    site.ops("protect", DB1)
    site.ops("repair", "--account", "create")
    for _ in range(2):
        machine.run("holdfast", "gate", "install", token)
    assert config.read_text().count("holdfast-gate") == 1

    machine.run("systemctl", "restart", "mariadb")
    assert site.sql("SELECT @@init_file, @@max_connections") == [("/var/lib/mysql/holdfast-gate.sql", 77)]
    machine.run("holdfast", "gate", "uninstall")
    assert config.read_text() == before
    assert site.rows_of_node("SHOW SERVERS 1")[0][5] in ("no", False)
