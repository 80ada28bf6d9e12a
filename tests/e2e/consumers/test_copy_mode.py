"""Each reader works through the relay in copy mode, where the cluster knows no server but the source."""

import json
import re

import pytest

from harness import MARIADB, MYSQL_5_7, MYSQL_8_0, MYSQL_8_4, NEWEST, PASSWORD, SqlError, flavours, wait_for, wait_until
from harness.programs import E2E, need_node_program

from .inventory import ZONE, Inventory
from .test_debezium import Debezium
from .test_readers import (
    bootstrap_maxwell,
    check_customers,
    check_library,
    each_library,
    need_canal,
    need_flink,
    need_library,
    need_maxwell,
    start_canal,
    start_flink,
    start_library,
)
from .test_relay import NOT_RELAYED, error_of, login

pytestmark = pytest.mark.timeout(600)


class CopyMode:
    """The part of a Topology that an Inventory needs. The cluster's account can only replicate."""

    def __init__(self, world):
        self.world, self.cluster = world, world.cluster(1)
        self.source = world.followed_source(self.cluster, config=ZONE)
        self.servers, self.node = [self.source], self.cluster[1]
        self.source.add_user("app", "USAGE ON *.*")


def inventory_in_copy_mode(world):
    return Inventory(CopyMode(world), rows=100)


def check_tables(reader, inventory):
    inventory.wait_commits()
    reader.wait_journal(inventory.journal(), 120)
    inventory.wait_commits()
    inventory.stop()
    reader.copy.wait_equal(inventory.tables())
    assert reader.copy.snapshot_rows > 0


@flavours(default=MYSQL_8_4, full=MARIADB)
def test_a_question_about_tables_is_refused_until_the_account_has_the_relay(world):
    site = CopyMode(world)
    source, node = site.source, site.node
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT)")
    source.add_user("cdc", "SELECT ON shop.*")
    site.cluster.add_user("cdc")
    questions = [
        "SHOW DATABASES LIKE 's%p'",
        "SHOW TABLES",
        "SHOW FULL TABLES FROM shop WHERE Table_type = 'BASE TABLE'",
        "SHOW FULL COLUMNS FROM `shop`.`orders`",
        "DESCRIBE orders",
        "SHOW INDEX FROM orders",
        "SHOW CREATE TABLE shop.orders",
        "SHOW CREATE DATABASE shop",
        "SHOW TABLE STATUS LIKE 'orders'",
        "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'shop' ORDER BY 1",
    ]

    with login(node, "cdc", database="shop") as session:
        [(code, text)] = {error_of(session, question) for question in questions}
        assert code == NOT_RELAYED
        session.connection._execute_command(0x04, b"orders\0")  # COM_FIELD_LIST
        with pytest.raises(SqlError, match=str(NOT_RELAYED)):
            session.connection._read_packet()

    node.holdfast(*text.partition(": holdfast ")[2].replace("NAME", "cdc").split(), input=PASSWORD)

    def answers(at):
        with login(at, "cdc", database="shop") as session:
            return [session.sql(question) for question in questions]

    wait_for(lambda: answers(node), answers(source))


@flavours(full=[MYSQL_8_4, MARIADB])
def test_debezium(world):
    debezium, inventory = Debezium(world), inventory_in_copy_mode(world).start()
    check_tables(debezium.start(inventory.topology.node), inventory)


@flavours(full=MYSQL_8_4)
def test_flink(world):
    jars, inventory = need_flink(), inventory_in_copy_mode(world).start()
    check_tables(start_flink(world, jars, inventory), inventory)


@flavours(full=MYSQL_5_7, soak=MYSQL_8_0)
def test_maxwell(world):
    jars, inventory = need_maxwell(), inventory_in_copy_mode(world).start()
    maxwell = bootstrap_maxwell(world, jars, inventory)
    inventory.wait_commits()
    inventory.stop()
    check_customers(maxwell, inventory)


@flavours(full=MARIADB, soak=MYSQL_8_0)
def test_canal(world):
    jars, inventory = need_canal(), inventory_in_copy_mode(world).start()
    canal = start_canal(world, jars, inventory)
    wait_until(lambda: not canal.process.running or canal.copy.journal(), 90)
    earlier = inventory.journal()
    inventory.wait_commits()
    canal.wait_journal(inventory.journal() - earlier)


@flavours(full=MYSQL_8_4, soak=MARIADB)
@each_library
def test_a_library(world, library):
    (program, env), inventory = need_library(library), inventory_in_copy_mode(world)
    readers = start_library(world, program, env, inventory.topology)
    inventory.start().stop()
    check_library(readers, inventory)


# ---- libraries that ask for the names of columns


def site_with_orders(world):
    site = inventory_in_copy_mode(world).topology
    site.source.sql(
        "CREATE TABLE inventory.orders (id INT NOT NULL PRIMARY KEY, item VARCHAR(20), at DATETIME, KEY (item))"
    )
    return site


def insert_orders(site):
    """The readers in connectors/ end after the row with the id 0."""
    site.source.sql("INSERT INTO inventory.orders VALUES (5, 'five', NULL), (0, 'none', NULL)")
    return [{"id": 5, "item": "five", "at": None}, {"id": 0, "item": "none", "at": None}]


@flavours(full=[MYSQL_8_4, MARIADB], soak=NEWEST)
@pytest.mark.parametrize("package", ["@vlasky/zongji", "@powersync/mysql-zongji"])
def test_zongji_names_the_columns(world, package):
    program, site = need_node_program(E2E / "connectors/zongji.js", package), site_with_orders(world)
    rows = insert_orders(site)
    read = world.run(*program, package, site.node.port, site.source.binlogs()[-1].name)
    assert [json.loads(line) for line in read.out.splitlines()] == rows


@flavours(full=MYSQL_8_4, soak=NEWEST)
def test_canal_of_go_mysql_names_the_columns(world):
    program, site = (
        need_node_program(E2E / "connectors/canal.js", "@solashi/go-mysql-binlog-node"),
        site_with_orders(world),
    )
    canal = world.start(*program, site.node.port, log="canal.log")
    wait_until(lambda: "ready" in canal.output and "Binlog Dump" in str(site.node.sql("SHOW PROCESSLIST")), 30)
    rows = insert_orders(site)
    wait_for(lambda: [json.loads(line) for line in re.findall(r'^{.*"item".*}$', canal.output, re.M)], rows, 20)
