"""Clients, connectors and monitoring programs that others have written work with a node as with a server."""

import re
import urllib.request

import pymysql
import pytest

from harness import (
    MARIADB_11,
    MYSQL,
    MYSQL_9_7,
    NEWEST,
    PASSWORD,
    SqlError,
    flavours,
    need_program,
    now,
    wait_for,
    wait_until,
)
from harness.programs import E2E, need_maven, need_node_program
from harness.sql import SqlConnection

CONNECTORS = E2E / "connectors"
with_each_source = flavours(full=MYSQL, soak=NEWEST)


class Site:
    """A node that follows a source. Its account `tool` may do everything, and `eye` may only look."""

    def __init__(self, world):
        cluster = world.cluster(1)
        self.world, self.node, self.source = world, cluster[1], world.followed_source(cluster)
        self.source.sql(
            "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT NOT NULL PRIMARY KEY); "
            "INSERT INTO shop.orders VALUES (1)"
        )
        cluster.add_user("tool", "replica,monitor,admin")
        cluster.add_user("eye", "monitor")

    def client(self, *words, user="tool", **options):
        return self.world.mysql(self.node, "-N", *words, user=user, timeout=20, **options)

    def reset(self):
        return self.node.awake


@pytest.fixture
def site(shared):
    site = shared(Site)
    site.node.wait_files_equal(site.source)
    return site


# ---- the programs that come with a server


@flavours(default=MYSQL, full=MARIADB_11, soak=NEWEST)
def test_each_statement_of_the_list_gets_its_answer(site):
    gtids, wrong = re.escape(site.source.gtids()), []
    lines = [
        line
        for line in (CONNECTORS / "statements.txt").read_text().splitlines()
        if line.startswith(("all|", "mariadb|" if site.source.is_mariadb else "mysql|"))
    ]
    assert len(lines) > 75
    for line in lines:
        _, statement, answer = line.split("|", 2)
        result = site.client("-e", statement, check=False, quiet=True)
        if answer == "OK":
            right = result.status == 0 and not result.out
        elif answer.startswith("ERROR"):
            right = result.status == 1 and re.search(f"^{answer}", result.err, re.M)
        else:
            right = result.status == 0 and re.search(answer.replace("{gtids}", gtids), result.out.rstrip("\n"), re.M)
        if not right:
            wrong.append(f"{statement}: wanted {answer}, got {result.text[:300]}")
    assert not wrong, "\n".join(wrong)


@with_each_source
def test_the_command_line_client_has_its_status_its_databases_and_its_errors(site):
    commands = ["--commands"] * (site.source.flavour == MYSQL_9_7)  # without it, newer clients do not know \s
    assert "holdfast" in site.client(*commands, "-e", r"\s").out
    assert site.client("shop", "-e", "SELECT DATABASE()").out == "shop\n"
    site.client("-e", "use shop; SELECT DATABASE()")
    assert "ERROR 1045" in site.client("-e", "SELECT 1", password="wrong", check=False).err
    assert "ERROR 1227" in site.client("-e", "STOP REPLICA", user="eye", check=False).err


@flavours(default=MYSQL, full=MARIADB_11, soak=NEWEST)
def test_a_replica_and_mysqlbinlog_read_over_compressed_connections(site):
    source, node, replica = site.source, site.node, site.world.server("replica")
    replica.replicate_from(node, "tool")

    def check_replica(setting):
        replica.sql(f"STOP REPLICA; {setting}; START REPLICA")
        source.sql("INSERT INTO shop.orders SELECT MAX(id) + 1 FROM shop.orders")
        replica.catch_up(source, 30)
        assert replica.content() == source.content()

    if source.is_mariadb:
        check_replica("SET GLOBAL slave_compressed_protocol = ON")
    else:
        for algorithms in ("zstd", "zlib", "zstd,uncompressed"):
            check_replica(
                f"CHANGE REPLICATION SOURCE TO SOURCE_COMPRESSION_ALGORITHMS = '{algorithms}', "
                "SOURCE_ZSTD_COMPRESSION_LEVEL = 9"
            )
            assert (
                "CREATE TABLE shop.orders"
                in site.world.run(
                    source.bin / "mysqlbinlog",
                    "-R",
                    "-h",
                    node.host,
                    "-P",
                    node.port,
                    "-u",
                    "tool",
                    f"-p{PASSWORD}",
                    f"--compression-algorithms={algorithms}",
                    "--zstd-compression-level=1",
                    "mysql-bin.000001",
                    quiet=True,
                ).out
            )
    replica.kill()


# ---- connectors


@flavours(default=MYSQL, full=MARIADB_11, soak=NEWEST)
def test_pymysql_logs_in_asks_and_is_refused_as_at_a_server(site):
    def connect(**more):
        options = {
            "host": site.node.host,
            "port": site.node.port,
            "user": "tool",
            "password": PASSWORD,
            "connect_timeout": 10,
            "read_timeout": 10,
            "ssl_disabled": True,
        }
        return pymysql.connect(**options | more)  # noqa: TID251 - PyMySQL itself is the subject

    def error_of(function, *arguments, **options):
        with pytest.raises(SqlError) as caught:
            function(*arguments, **options)
        return caught.value.args[0]

    with connect(cursorclass=pymysql.cursors.DictCursor) as connection:

        def rows(statement):
            cursor = connection.cursor()
            cursor.execute(statement)
            return cursor.fetchall()

        assert "holdfast" in connection.get_server_info()
        assert rows("SELECT 1") == [{"1": 1}]
        (variable,) = rows("SHOW VARIABLES LIKE 'server_id'")
        assert variable["Variable_name"] == "server_id" and int(variable["Value"]) > 0
        first = rows("SHOW BINARY LOGS")[0]
        assert first["Log_name"] == "mysql-bin.000001" and first["File_size"] > 100
        assert len(rows("SHOW REPLICA STATUS")) == 1
        assert rows("SHOW SLAVE STATUS")[0]["Master_Host"] == site.source.host
        assert error_of(rows, "SELECT @@no_such_variable") == 1193
        assert error_of(rows, "FROBNICATE") == 1064
        connection.ping(reconnect=False)
        connection.commit()
        connection.rollback()
        connection.autocommit(True)
        connection.select_db("shop")
        assert rows("SELECT 1")
    assert error_of(connect, password="wrong") == error_of(connect, user="nobody") == 1045
    for _ in range(50):
        connect().close()
    connect(database="shop", charset="utf8mb4", autocommit=True).close()
    connect(ssl_disabled=False, ssl={"verify_mode": "none", "check_hostname": False}).close()
    connect(ssl_disabled=False).close()  # PyMySQL's default: TLS if the server offers it


@with_each_source
@pytest.mark.parametrize("package", ["mysql2", "mariadb"])
def test_a_connector_for_node_js_works(site, package):
    site.world.run(*need_node_program(CONNECTORS / f"{package}.js", package), site.node.port)


@with_each_source
def test_the_connectors_for_php_work(site):
    for extension in ("mysqli", "pdo_mysql"):
        need_program("php", "--ri", extension)
    site.world.run("php", CONNECTORS / "probe.php", site.node.port)


@with_each_source
@pytest.mark.parametrize("driver", ["mysql", "MariaDB"])
def test_a_connector_for_perl_works(site, driver):
    need_program("perl", "-MDBI", f"-MDBD::{driver}", "-e1")
    site.world.run("perl", CONNECTORS / "probe.pl", driver, site.node.port)


@with_each_source
def test_the_connector_for_java_works(site):
    jars = need_maven("connector-j", "org.mariadb.jdbc:mariadb-java-client:4.0.0")
    site.world.run("java", "-cp", jars, CONNECTORS / "Probe.java", site.node.port)


# ---- monitoring


def need_perl_program(name):
    need_program(name)
    need_program("perl", "-MDBI", "-e", "eval { require DBD::mysql } or require DBD::MariaDB")


@with_each_source
def test_the_source_shows_where_the_node_can_be_reached(site):
    wait_until(lambda: (site.node.host, site.node.port) in [row[1:3] for row in site.source.sql("SHOW REPLICAS")])


@with_each_source
def test_the_default_collectors_of_the_prometheus_exporter_have_no_errors(site):
    need_program("prometheus-mysqld-exporter", "--version")
    address = f"127.0.0.1:{site.world.port()}"
    exporter = site.world.start(
        "prometheus-mysqld-exporter",
        f"--web.listen-address={address}",
        log="exporter.log",
        env={"DATA_SOURCE_NAME": f"tool:{PASSWORD}@({site.node.address})/"},
    )
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    metrics = wait_until(lambda: direct.open(f"http://{address}/metrics", timeout=10).read().decode(), 20)
    exporter.kill()
    assert {"mysql_up 1", "mysql_exporter_last_scrape_error 0"} <= set(metrics.splitlines())
    assert re.search(r"^mysql_slave_status_seconds_behind_master{.*} 0", metrics, re.M)


@with_each_source
def test_mytop_shows_the_sessions(site):
    need_perl_program("mytop")
    assert (
        "SHOW FULL P"
        in site.world.run(
            "mytop",
            "--batch",
            "--nocolor",
            "-h",
            site.node.host,
            "-P",
            site.node.port,
            "-u",
            "tool",
            "-p",
            PASSWORD,
            "-d",
            "test",
        ).out
    )


@with_each_source
def test_pt_slave_find_sees_a_healthy_replica(site):
    need_perl_program("pt-slave-find")
    found = site.world.run(
        "pt-slave-find", "--host", site.node.host, "--port", site.node.port, "--user", "tool", "--password", PASSWORD
    )
    assert re.search(r"^Slave status .*running, no errors", found.out, re.M)


@with_each_source
def test_a_client_that_connects_while_the_node_starts_waits_until_it_is_served(site):
    """A replica whose connection is dropped would stay away for a minute."""
    node, deadline = site.node, now() + 60
    node.kill()
    node.start(wait=False)
    while True:
        try:
            SqlConnection(host=node.host, port=node.port, user="tool", password=PASSWORD, read_timeout=30).close()
            break
        except SqlError as error:
            assert error.args[0] == 2003 and now() < deadline  # nobody listens yet
    wait_for(lambda: node.rows("SHOW SLAVE STATUS")[0]["Slave_IO_Running"], "Yes")  # for the next test
