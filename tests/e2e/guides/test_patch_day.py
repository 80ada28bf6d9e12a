"""A patch day as the guides describe it, measured at an application behind HAProxy.

Six machines boot a real systemd. They run Holdfast's package, and Debian's packages of the database server, HAProxy
and Prometheus.
"""

import json
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import (
    MARIADB,
    MYSQL_9_7,
    PASSWORD,
    Pool,
    Requests,
    SqlError,
    flavours,
    limit,
    now,
    printed,
    printed_file,
    printed_line,
    wait_for,
    wait_until,
)
from harness.machine import Machine
from harness.release import unstable_debian
from harness.sql import Session

from .test_getting_started import (
    ADDRESSES,
    NODES,
    PAGED,
    Person,
    Server,
    install_alarm_hook,
    install_steps,
    status,
    wire,
)

pytestmark = [pytest.mark.background, pytest.mark.alone, pytest.mark.timeout(3600)]

DATABASES = ["db1", "db2"]


class Shop:
    """The machines of the tutorial, with a source and its replica, before Holdfast knows of them."""

    def __init__(self, world, others=()):
        self.world, self.is_mysql = world, world.flavour == MYSQL_9_7
        self.unit = "mysql" if self.is_mysql else "mariadb"
        self.machines = {
            name: Machine(world, name, base=unstable_debian() if self.is_mysql and name in DATABASES else "/")
            for name in [*NODES, *DATABASES, *others]
        }
        self.person, self.node = Person(world, self.machines), self.machines["node1"]
        self.servers = {name: Server(self.machines[name]) for name in DATABASES}
        wire(world, self.machines, {**ADDRESSES, "app1": "10.0.0.20"})
        with ThreadPoolExecutor() as threads:
            list(threads.map(self.prepare, self.machines.values()))
        for machine in self.machines.values():
            machine.boot()
        self.replicate()

    def prepare(self, machine):
        machine.make_package()
        if machine.name == "app1":
            machine.install("haproxy prometheus openssh-server")
        elif machine.name == "node1":
            machine.install("openssh-client")
        elif machine.name in DATABASES:
            machine.install(f"{self.unit}-server")
            options = (
                "gtid_mode = ON\nenforce_gtid_consistency = ON\n"
                if self.is_mysql
                else "log_bin = mysql-bin\nbinlog_format = ROW\nlog_slave_updates = ON\n"
            )
            machine.write(
                f"/etc/mysql/{self.unit}.conf.d/shop.cnf",
                f"[mysqld]\nserver_id = {machine.name[-1]}\nbind_address = 0.0.0.0\n{options}"
                "max_connect_errors = 4294967295\n",
            )

    def replicate(self):
        db1, db2 = self.servers.values()
        for server in (db1, db2):
            server.machine.run("systemctl", "enable", "--now", self.unit)
        db1.sql(
            f"CREATE USER ops@'10.0.0.%' IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO ops@'10.0.0.%' WITH GRANT OPTION; "
            "CREATE DATABASE hf_load; CREATE TABLE hf_load.commits (id BIGINT PRIMARY KEY, client INT, filler TEXT); "
            f"CREATE USER app IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON hf_load.* TO app"
        )
        db2.sql(
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'db1', SOURCE_USER = 'ops', SOURCE_PASSWORD = '{PASSWORD}', "
            "SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1; START REPLICA; SET PERSIST super_read_only = ON"
            if self.is_mysql
            else f"CHANGE MASTER TO MASTER_HOST = 'db1', MASTER_USER = 'ops', MASTER_PASSWORD = '{PASSWORD}', "
            "MASTER_USE_GTID = slave_pos; START SLAVE"
        )
        wait_until(lambda: db2.sql("SHOW GRANTS FOR app"))
        self.person.follow(install_steps())

    def manage(self):
        self.person.follow(printed("managed-mode.md", "## Enable managed mode"))
        self.wait_ready()

    def holdfast(self, *words):
        return json.loads(self.node.run("holdfast", "--format", "json", *words, quiet=True).out)

    def wait_ready(self):
        self.person.wait_status("failover: ready")

    def roles(self):
        """The source and the replica."""
        source = self.holdfast("history")[:1]
        return sorted(DATABASES, key=lambda name: bool(source) and not source[0]["new"].startswith(name))

    def upgrade(self, name, line=None):
        """The archive has only one version, but dpkg runs the same scripts to install that one again."""
        line = line or printed_line("operations.md", "apt-get install -y --only-upgrade mysql-server")
        if not self.is_mysql:
            line = printed_line("operations.md", "apt-get install -y --only-upgrade mariadb-server")
        self.person.type(
            name,
            "export DEBIAN_FRONTEND=noninteractive; " + line.replace("--only-upgrade", "--reinstall --no-download"),
        )

    def check_whole(self):
        """Both servers have the same GTIDs, and the cluster has nothing to report."""
        gtids = "SELECT @@gtid_executed" if self.is_mysql else "SELECT @@gtid_binlog_pos"
        wait_until(lambda: len({server.value(gtids) for server in self.servers.values()}) == 1)
        assert self.holdfast("alarm", "list") == []
        wait_for(lambda: status(self.node)["problems"], [])


class Application:
    def __init__(self, shop):
        self.shop, self.world, self.machine = shop, shop.world, shop.machines["app1"]
        self.allow_ssh()
        self.machine.run("systemctl", "start", "haproxy", "prometheus")
        commands = printed("failover.md", "### HAProxy") + printed("monitoring.md", "## Prometheus alerts")
        assert len(commands) <= 4
        shop.person.follow(commands, values={"monitor1": "app1"})
        wait_until(lambda: self.query('sum(up{job="holdfast"}) == 3') and self.query("holdfast_protected == 1"))
        assert any(group["name"] == "holdfast" for group in self.prometheus("rules")["groups"])
        assert all(
            shop.node.path(f"/usr/share/holdfast/{name}").exists() for name in ("holdfast.rules.yml", "dashboard.json")
        )
        self.requests, self.pool = (
            Requests(self.world, 3306, self.machine.place),
            Pool(self.world, 3306, self.machine.place),
        )

    def allow_ssh(self):
        node = self.shop.node
        node.run(
            "sh",
            "-ec",
            "mkdir -p /root/.ssh; cd /root/.ssh; ssh-keygen -q -N '' -f key; "
            "printf 'IdentityFile ~/.ssh/key\\nStrictHostKeyChecking no\\n' >config",
        )
        self.machine.write("/root/.ssh/authorized_keys", node.path("/root/.ssh/key.pub").read_text(), 0o600)
        self.machine.write("/etc/ssh/sshd_config", "UsePAM no\nStrictModes no\n")
        self.machine.run("systemctl", "start", "ssh")

    def prometheus(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return self.machine.place.call(
            lambda: json.load(opener.open(f"http://127.0.0.1:9090/api/v1/{path}", timeout=10))
        )["data"]

    def query(self, expression):
        return self.prometheus("query?" + urllib.parse.urlencode({"query": expression}))["result"]

    def start_report(self):
        """Starts a slow SELECT, and returns when it has been running for three seconds."""

        def report():
            with Session(user="app", password=PASSWORD, host="127.0.0.1", port=3306, timeout=600) as session:
                session.sql("SELECT SLEEP(600) FROM hf_load.commits LIMIT 1")

        slow = self.world.background(self.machine.place.call, report)
        source = self.shop.servers[self.shop.roles()[0]]
        wait_until(
            lambda: (
                slow.done()
                or source.sql(
                    "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT SLEEP%' AND TIME >= 3"
                )
            )
        )
        assert not slow.done()

    def measure(self, what, since):
        """Returns the errors of the two kinds of clients, and their longest pause."""
        for part in (self.requests, self.pool):
            part.wait_commits()
        result = (
            self.requests.errors(since),
            self.pool.errors(since),
            max(self.requests.pause(since), self.pool.pause(since)),
        )
        print(
            f"RESULT {what}: errors of requests {result[0]}, of the pool {len(result[1])} {set(result[1]) or ''}; pauses "
            f"{self.requests.pause(since):.2f} s and {self.pool.pause(since):.2f} s"
        )
        return result


def switch_over(shop, application, what):
    began = now()
    for _ in range(20):
        shop.node.run("env", "-u", "HOLDFAST_DB_PASSWORD", "holdfast", "switchover", quiet=True)
        shop.wait_ready()
        application.pool.wait_commits(20)
    return application.measure(what, began)


def patch(shop, application):
    """Each order is tried with each kind of maintenance. Only the wait that the guide asks for comes in between."""
    began = now()
    for work in (
        shop.upgrade,
        lambda name: shop.person.follow(printed("operations.md", "reboot"), values={"db1": name}),
    ):
        for order in (1, -1):
            for name in shop.roles()[::order]:
                application.start_report()
                work(name)
                shop.wait_ready()
    return application.measure("upgrades and reboots", began)


@flavours(full=[MYSQL_9_7, MARIADB])
def test_an_application_notices_only_pauses(world):
    shop = Shop(world, ["app1"])
    shop.manage()
    install_alarm_hook(shop.person)
    application = Application(shop)

    of_requests, of_pool, pause = switch_over(shop, application, "twenty switchovers")
    assert of_requests == [] and len(of_pool) <= 5 and pause < limit(1.5)
    of_requests, of_pool, pause = patch(shop, application)
    assert of_requests == [] and len(of_pool) <= 5 and pause < limit(2)
    assert {change["kind"] for change in shop.holdfast("history")} == {"switch"}
    assert not application.query('count_over_time(ALERTS{alertstate="firing"}[1h])')
    pages = {
        line.split()[2]
        for name in NODES
        if (path := shop.machines[name].path(PAGED)).exists()
        for line in path.read_text().splitlines()
    }
    assert pages <= (set() if shop.is_mysql else {"no_barrier"})  # MariaDB loads the barrier at its first restart
    wait_for(lambda: status(shop.node)["barrier"], "proven")

    application.pool.stop()
    application.pool = Pool(world, 3306, application.machine.place, rate=0)
    switch_over(shop, application, "twenty switchovers with a saturated pool")
    application.pool.stop()
    application.requests.stop()
    shop.check_whole()
    world.ledger.check(shop.servers[shop.roles()[0]])


# ---- starts outside the unit


def start_directly(shop, name):
    machine = shop.machines[name]
    machine.run("install", "-d", "-o", "mysql", "/run/mysqld")
    return shop.world.start(
        *machine.enter, "mysqld" if shop.is_mysql else "mariadbd", "--user=mysql", log=f"{name}-direct.log"
    )


def check_direct_start_takes_no_writes(shop, name):
    machine, server = shop.machines[name], shop.servers[name]
    machine.run("systemctl", "stop", shop.unit)
    process = start_directly(shop, name)
    wait_until(lambda: server.value("SELECT @@skip_networking AND @@read_only"))
    with pytest.raises(SqlError):
        server.sql("DO 1", user="app", password=PASSWORD)
    assert not shop.is_mysql or server.value("SELECT @@super_read_only")
    server.sql("SHUTDOWN")
    process.wait()
    machine.run("systemctl", "start", shop.unit)


def check_crashed_source_starts_only_through_its_unit(shop):
    name = shop.roles()[0]
    machine = shop.machines[name]
    machine.write(f"/etc/systemd/system/{shop.unit}.service.d/stays-down.conf", "[Service]\nRestart=no\n")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "kill", "--signal=KILL", shop.unit)
    wait_for(lambda: machine.property(shop.unit, "ActiveState"), "failed")
    assert start_directly(shop, name).wait() != 0
    wait_until(lambda: shop.roles()[0] != name)
    machine.run("systemctl", "start", shop.unit)
    wait_for(lambda: sorted(server["role"] for server in shop.holdfast("server", "list")), ["replica", "source"])
    shop.wait_ready()


def upgrade_without_the_gate(shop):
    shop.person.follow(printed("protect-a-source.md", "## Protect it"), values={"db2 db3": "db2"})
    assert "package_scripts" in shop.person.type("node1", "holdfast check --db-user ops")
    _, upgrade = commands = printed("operations.md", "### Without the gate")[1:]
    for name in DATABASES:
        shop.machines[name].write("/etc/mysql/conf.d/upgrade.cnf", printed_file("operations.md", "[mysqld_upgrade]"))
        shop.person.follow(commands[:1], values={"db1": name})
        shop.upgrade(name, upgrade.line)
    shop.person.wait_status("^writes: yes\nprotected: yes")
    shop.check_whole()


@flavours(full=[MYSQL_9_7, MARIADB])
def test_a_server_that_is_started_outside_its_unit_does_no_harm(world):
    shop = Shop(world)
    if shop.is_mysql:
        upgrade_without_the_gate(shop)
    shop.manage()
    shop.person.follow(printed("operations.md", "holdfast pause 30m"))
    shop.upgrade("db1")  # it stays the source
    check_direct_start_takes_no_writes(shop, "db1")
    shop.person.wait_status("^writes: yes\nprotected: yes")
    shop.person.follow(printed("operations.md", "holdfast pause off"))
    shop.wait_ready()
    assert shop.holdfast("history") == []
    shop.check_whole()
    check_crashed_source_starts_only_through_its_unit(shop)
