"""A DBA's tools, set up as docs/readers.md#use-your-dba-tools says, and pointed at a node by mistake."""

import re
import shlex
import threading

import pymysql
import pytest

from harness import (
    MARIADB,
    MYSQL,
    MYSQL_8_0,
    PASSWORD,
    SqlError,
    Topology,
    flavours,
    holds_for,
    need,
    need_program,
    printed_line,
    wait_for,
    wait_until,
)
from harness.programs import need_go_package
from harness.sql import SqlConnection

OLD_WORDS = [MYSQL_8_0, MARIADB]  # the servers that know SHOW SLAVE STATUS
CRASH = r"panic|goroutine|Segmentation|uninitialized value|Can't (call|use)"


class Desk:
    """A DBA's shell, with an account on the servers and on the nodes, and the table shop.orders."""

    def __init__(self, topology, role="admin"):
        self.topology, self.world, self.node = topology, topology.world, topology.cluster[1]
        source, world = topology.source, topology.world
        source.add_admin("dba")
        source.sql(f"""CREATE DATABASE shop;
                       CREATE TABLE shop.orders (id INT PRIMARY KEY, amount INT);
                       INSERT INTO shop.orders VALUES {",".join(f"({n}, {n})" for n in range(3000))}""")
        topology.cluster.add_user("dba", role)
        (world.dir / "desk").mkdir()
        world.file("desk/.my.cnf", f"[client]\nuser=dba\npassword={PASSWORD}\n")
        world.file("desk/.percona-toolkit.conf", "no-version-check\n")
        self.catch_up()

    def catch_up(self):
        for replica in (self.topology.heir, self.topology.third):
            replica.catch_up(self.topology.source)

    def shell(self, line, db1=None, db2=None):
        """The words that run a line, with real addresses for db1, db2 and the node's HTTP port."""
        for name, server in (("db1", db1 or self.topology.source), ("db2", db2 or self.topology.heir)):
            line = re.sub(rf"(-h|--host) {name}", rf"\1 {server.host} --port {server.port}", line)
            line = line.replace(f"h={name}", f"h={server.host},P={server.port}")
            line = line.replace(name, f"{server.host}:{server.port}")
        line = line.replace("127.0.0.1:8307/cluster/shop", self.node.http_address)
        return [
            "bash",
            "-o",
            "pipefail",
            "-c",
            f"""
            export HOME={self.world.dir}/desk; cd
            holdfast() {{ {shlex.join(map(str, self.node.command()))} "$@"; }}
            mysql() {{ {need(MARIADB)}/bin/mysql --defaults-file=~/.my.cnf "$@"; }}
            {line}""".replace("=~/", "=$HOME/"),
        ]

    def run(self, line, db1=None, db2=None, **options):
        return self.world.run(*self.shell(line, db1, db2), **options)

    def ends_cleanly(self, line, **servers):
        """The tool fails without a crash, and changes no replica."""
        self.catch_up()
        replicas = (self.topology.heir, self.topology.third)
        before = [replica.gtids() for replica in replicas]
        result = self.run(line, check=False, **servers)
        assert 0 < result.status and result.status not in range(129, 160) and not re.search(CRASH, result.text)
        assert [replica.gtids() for replica in replicas] == before
        self.topology.cluster.wait_protected()
        return result.text


def throttle(node, query="?lag=5"):
    return node.get(f"/replicas{query}", method="HEAD").status


def has_column(server, name):
    return bool(server.sql(f"SHOW COLUMNS FROM shop.orders LIKE '{name}'"))


def delay(replica, seconds):
    replica.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = {seconds}; START REPLICA")


# ---- the lists and the throttle


@flavours(full=MARIADB, soak=MYSQL)
def test_the_throttle_and_the_lists_say_yes_only_to_what_is_measured(world, topology):
    cluster, node, heir, third = topology.cluster, topology.cluster[1], topology.heir, topology.third

    def hosts():
        return sorted(node.holdfast("server", "list", "--replica-hosts").out.strip().split(","))

    topology.load(topology.source, clients=1, pause=0.2)
    wait_for(lambda: [throttle(each) for each in cluster], [200] * 3)
    assert hosts() == sorted([heir.address, third.address])
    assert throttle(node, "?lag=soon") == 400
    assert node.holdfast("server", "list", "--dsn-table", "dsns", check=False).status == 2

    with third.connect() as backup:  # the replica's threads run, and it falls behind
        backup.sql("FLUSH TABLES WITH READ LOCK")
        wait_for(lambda: throttle(node, "?lag=2"), 503)
        assert throttle(node, "?lag=1000") == 200
        assert [
            throttle(node, f"?lag=2&ignore={names}")
            for names in (f"9,{third.address}", third.port, f"{third.port}0", heir.address, "unknown")
        ] == [200, 200, 503, 503, 503]
    wait_for(lambda: throttle(node, "?lag=2"), 200)

    cluster.add_user("cdc")
    reader = world.start(
        need(world.flavour) / "bin/mysqlbinlog",
        "-R",
        "-h",
        node.host,
        "-P",
        cluster[2].port,
        "-ucdc",
        f"-p{PASSWORD}",
        "--stop-never",
        "mysql-bin.000001",
        log="reader.log",
    )
    wait_for(lambda: throttle(node), 503)
    assert throttle(node, "?ignore=unknown") == 200
    assert hosts() == sorted([heir.address, third.address])
    assert "is not listed" in node.holdfast("server", "list", "--replica-hosts").err
    reader.kill()
    wait_for(lambda: throttle(node), 200)

    delay(third, 3600)
    wait_for(hosts, [heir.address])
    holds_for(lambda: throttle(node, "?lag=3") == 200, 6)
    delay(heir, 3600)
    wait_until(lambda: "no replica" in node.get("/replicas").text)
    assert throttle(node, "?lag=100000") == 503
    empty = node.holdfast("server", "list", "--dsn-table", "percona.dsns", check=False)  # the option excludes JSON
    assert (empty.status, empty.out) == (1, "")


# ---- Percona Toolkit


@flavours(full=OLD_WORDS)
def test_percona_toolkit_finds_a_difference_and_waits_for_a_replica(world, topology):
    need_program("pt-table-checksum")
    desk, source, third = Desk(topology), topology.source, topology.third
    for _ in range(2):
        desk.run(printed_line("readers.md", "holdfast server list --dsn-table"))
    assert source.value("SELECT COUNT(*) FROM percona.dsns") == 2
    desk.run(printed_line("readers.md", "pt-table-checksum"))
    third.locally("UPDATE shop.orders SET amount = -1 WHERE id = 7")
    assert (
        desk.run(printed_line("readers.md", "pt-table-checksum"), check=False).status == 16
    )  # its bit for a difference
    assert third.value("SELECT COUNT(*) FROM percona.checksums WHERE this_crc <> master_crc") == 1

    # With the statistics of the empty table, the tool would copy all rows as one chunk.
    source.sql("CREATE TABLE shop.slow (id INT PRIMARY KEY); ANALYZE TABLE shop.orders")
    desk.catch_up()
    with third.connect() as report:
        # The tool waits for its new table to appear on the replicas, so the lag has to begin after that.
        report.sql("LOCK TABLES shop.slow READ")
        line = printed_line("readers.md", "pt-online-schema-change")
        change = world.start(*desk.shell(line + " --chunk-size 100 --sleep 0.3 --progress time,1"), log="change.log")
        wait_until(lambda: "Copying approximately" in change.output)
        source.sql("INSERT INTO shop.slow VALUES (1)")
        wait_until(lambda: "Replica lag is" in change.output)
        copied = source.value("SELECT COUNT(*) FROM shop._orders_new")
        holds_for(lambda: source.value("SELECT COUNT(*) FROM shop._orders_new") == copied < 3000, 3)
    assert change.wait() == 0
    wait_until(lambda: has_column(third, "note"))


@flavours(full=OLD_WORDS)
def test_percona_toolkit_never_takes_a_node_for_the_source(world, topology):
    need_program("pt-heartbeat")
    need_program("jq")
    desk, node, heir = Desk(topology), topology.cluster[2], topology.heir
    desk.run(printed_line("readers.md", "holdfast server list --dsn-table"))
    desk.run("pt-heartbeat h=db1 -D percona --update --create-table --run-time 1")
    heir.locally("UPDATE shop.orders SET amount = -1 WHERE id = 7")  # now only read_only protects the replica
    assert "--master-server-id" in desk.ends_cleanly("pt-heartbeat h=db2 -D percona --check")
    assert float(desk.run(printed_line("readers.md", "pt-heartbeat")).out) < 100

    assert "Holdfast node" in desk.ends_cleanly("pt-table-sync --execute --sync-to-master h=db2 --databases shop")
    desk.ends_cleanly("pt-table-sync --execute --no-check-slave h=db1,D=shop,t=orders h=db2", db1=node)
    desk.ends_cleanly("pt-heartbeat h=db1 -D percona --update --run-time 1", db1=node)
    desk.ends_cleanly(printed_line("readers.md", "pt-table-checksum"), db1=node)
    desk.ends_cleanly("pt-table-checksum h=db1 --no-check-binlog-format", db1=node)
    desk.ends_cleanly("pt-online-schema-change h=db1,D=shop,t=orders --alter 'ADD a INT' --execute", db1=node)
    assert heir.value("SELECT COUNT(*) FROM shop.orders") == 3000
    assert "Server ID" in desk.run("pt-slave-find h=db1", db1=node).out


# ---- mydumper and MySQL Router


@flavours(full=MARIADB)
def test_mydumper_dumps_a_replica_and_fails_at_a_node(world, topology):
    need_program("mydumper")
    desk = Desk(topology)
    desk.run(printed_line("readers.md", "mydumper"))
    assert "(2999,2999)" in (world.dir / "desk/dump/shop.orders.sql").read_text()
    assert topology.source.gtids() in (world.dir / "desk/dump/metadata").read_text()
    desk.ends_cleanly(printed_line("readers.md", "mydumper") + "2", db2=desk.node)
    desk.ends_cleanly("mydumper --host db2 --no-locks --outputdir dump3", db2=desk.node)


@flavours(full=MYSQL)
def test_mysql_router_routes_to_a_server_and_is_refused_by_a_node(world, topology):
    router, desk, port = need("mysql-router"), Desk(topology), world.port()
    desk.ends_cleanly(
        f"{router}/bin/mysqlrouter --bootstrap dba:{PASSWORD}@db1 --directory router --user $(id -un)", db1=desk.node
    )
    config = world.file(
        "router.conf",
        "\n".join(
            [
                "[DEFAULT]",
                f"plugin_folder={next(router.glob('root/**/routing.so')).parent}",
                "logging_folder=",
                f"runtime_folder={world.dir}",
                f"data_folder={world.dir}",
                "[routing]",
                f"bind_address=127.0.0.1:{port}",
                "routing_strategy=first-available",
                f"destinations={topology.source.address}",
                "",
            ]
        ),
    )
    process = world.start(router / "bin/mysqlrouter", "-c", config, log="router.log")

    def server_id():
        assert process.running, process.output
        try:
            with SqlConnection(host="127.0.0.1", port=port, user="dba", password=PASSWORD).cursor() as cursor:
                cursor.execute("SELECT @@server_id")
                return cursor.fetchone()[0]
        except pymysql.OperationalError as error:
            return error

    wait_for(server_id, topology.source.port)


# ---- gh-ost and orchestrator


@flavours(full=MYSQL)
def test_a_node_answers_what_orchestrator_decides_by(world):
    cluster = world.cluster(size=1)
    source, node = world.server("source"), cluster[1]
    source.add_user("follower")
    cluster.follow(source)
    cluster.wait_variable("source_phase", "streaming")
    node.holdfast(*printed_line("readers.md", "holdfast user add orchestrator").split()[1:], input=PASSWORD)

    with node.connect(user="orchestrator", password=PASSWORD) as session:
        assert not session.sql("show variables like 'maxscale%'")
        assert (
            session.sql(
                "select @@global.hostname, ifnull(@@global.report_host, ''), @@global.server_id, "
                "@@global.version, @@global.version_comment, @@global.read_only, @@global.binlog_format, "
                "@@global.log_bin, @@global.log_slave_updates"
            )[0][5]
            == 1
        )
        with pytest.raises(SqlError, match="1146"):
            session.sql(
                "SELECT MEMBER_ID, MEMBER_HOST, MEMBER_PORT, MEMBER_STATE, MEMBER_ROLE, "
                "@@global.group_replication_group_name, @@global.group_replication_single_primary_mode "
                "FROM performance_schema.replication_group_members WHERE MEMBER_STATE != 'OFFLINE'"
            )


@flavours(full=MYSQL_8_0, soak=MYSQL)
def test_gh_ost_migrates_under_load_and_obeys_the_throttle(world):
    world.env["PATH"] += f":{need_go_package('github.com/github/gh-ost/go/cmd/gh-ost@v1.1.10')}"
    topology = Topology(world, gates=True, options=["--performance-schema=ON"]).prepare()  # for a safe cut-over
    desk, source, third = Desk(topology, role="monitor"), topology.source, topology.third
    line = printed_line("readers.md", "gh-ost")
    line += f" --serve-socket-file {world.dir}/gh-ost.sock"
    inserted, migrated = [], threading.Event()

    def insert_rows():
        with source.connect() as session:
            while not migrated.is_set():
                session.sql(f"INSERT INTO shop.orders (id, amount) VALUES ({3000 + len(inserted)}, 0)")
                inserted.append(3000 + len(inserted))

    writers = world.background(insert_rows), topology.load()
    desk.run(line)
    migrated.set()
    writers[0].result()
    writers[1].stop()
    assert has_column(source, "remark")
    assert [row[0] for row in source.sql("SELECT id FROM shop.orders WHERE id >= 3000 ORDER BY id")] == inserted

    # Now it has to find the source through a node, and only the HTTP path knows of the third server.
    line = re.sub(r'--assume-master-host db1|--throttle-control-replicas ".*"', "", line).replace("remark", "other")
    line += " --initially-drop-old-table"
    third.sql("STOP REPLICA SQL_THREAD")
    wait_for(lambda: throttle(desk.node), 503)
    change = world.start(*desk.shell(line), log="change.log")
    wait_until(lambda: "http=503" in change.output)
    holds_for(lambda: not has_column(source, "other"), 3)
    third.sql("START REPLICA")
    assert change.wait() == 0
    wait_until(lambda: has_column(third, "other"))

    desk.node.sql("GRANT ALL ON *.* TO dba")
    assert "insufficient privileges" in desk.ends_cleanly(line + " --allow-on-master", db2=desk.node)
    topology.check_all_equal()
