"""The other readers of the guide. Each crosses a failover, and sees nothing that was rewound."""

import glob
import re
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL_5_7,
    MYSQL_8_0,
    MYSQL_8_4,
    Topology,
    flavours,
    need,
    printed_file,
    wait_for,
    wait_until,
)
from harness.programs import E2E, need_go_program, need_maven, need_pypi

from .inventory import LOGGER, ZONE, Consumer, Inventory, java

PROGRAMS = E2E / "consumers/programs"
pytestmark = pytest.mark.timeout(600)


def start_inventory(world, **options):
    return Inventory(Topology(world, gates=True, cables=True, **options).prepare()).start()


def at_node(text, inventory):
    node = inventory.topology.cluster[1]
    return text.replace("node1", node.host).replace("3307", str(node.port))


def check_stream(reader, inventory):
    """For a reader that begins at the present: once it has a row, it gets all later ones."""
    wait_until(lambda: not reader.process.running or reader.copy.journal(), 90)
    inventory.wait_commits()
    earlier = inventory.journal()
    inventory.fail_over()
    inventory.switch()
    inventory.stop()
    reader.wait_journal(inventory.journal() - earlier)
    assert reader.copy.journal() <= inventory.journal()


# ---- Flink CDC


def start_flink(world, jars, inventory, *arguments):
    builder = at_node(printed_file("readers.md", "MySqlSource.<String>builder()"), inventory)
    source = world.file("Flink.java", (PROGRAMS / "Flink.java").read_text().replace("= BUILDER", f"= {builder}"))
    world.run("javac", "-nowarn", "-proc:none", "-cp", jars, source)
    return Consumer(world, "flink").launch(
        *java(f"{jars}:{world.dir}", "-Duser.timezone=GMT+02:00", "Flink", *arguments)
    )


def need_flink():
    """The connector replaces classes of Debezium, so it has to come first. Flink needs a newer Guava beside it.

    Flink stays at 2.2, because the latest connector is built for that version.
    """
    connector = need_maven("flink-cdc", "org.apache.flink:flink-connector-mysql-cdc:3.6.0-2.2")
    flink = need_maven(
        "flink",
        LOGGER,
        *(
            f"org.apache.flink:flink-{part}:2.2.1"
            for part in ("clients", "streaming-java", "connector-base", "table-common", "table-runtime")
        ),
    )
    return ":".join([*sorted(glob.glob(connector.replace("*", "flink-connector-*"))), flink, connector])


@flavours(full=MYSQL_8_4, soak=MYSQL_8_0)
def test_flink_takes_its_snapshot_under_load_and_follows_a_failover(world):
    jars, inventory = need_flink(), start_inventory(world, config=ZONE)
    flink = start_flink(world, jars, inventory)
    inventory.wait_commits()
    flink.wait_journal(inventory.journal(), 120)
    inventory.fail_over()
    inventory.stop()
    flink.copy.wait_equal(inventory.tables())
    assert flink.copy.snapshot_rows > inventory.rows * 0.9


@flavours(full=MYSQL_8_4, soak=MYSQL_8_0)
def test_flink_starts_at_a_time_before_a_failover(world):
    jars, inventory = need_flink(), start_inventory(world, config=ZONE)
    inventory.stop()
    earlier, start = inventory.journal(), int(time.time()) + 2
    wait_until(lambda: time.time() > start)
    inventory.start()
    wait_until(lambda: time.time() > start + 2)  # Flink takes a file that begins in that very second for the first
    inventory.fail_over()
    inventory.switch()
    flink = start_flink(world, jars, inventory, start * 1000)
    flink.wait_journal(inventory.journal() - earlier, 120)
    inventory.stop()
    wait_for(flink.copy.journal, inventory.journal() - earlier)


# ---- Maxwell and canal


def from_maxwell(event):
    if "id" not in event.get("data", {}):
        return {}
    is_delete = event["type"] == "delete"
    return {
        "source": event,
        "op": "r" if event["type"] == "bootstrap-insert" else "change",
        "before": is_delete and event["data"],
        "after": not is_delete and event["data"],
    }


def need_maxwell():
    return need_maven("maxwell", "com.zendesk:maxwell:1.22.6")


def bootstrap_maxwell(world, jars, inventory):
    state = world.server("state", MYSQL_5_7)
    state.add_admin("maxwell")
    config = at_node(printed_file("readers.md", "host=db.example.com"), inventory)
    config = world.file("maxwell.properties", config.replace("db.example.com", f"{state.host}\nport={state.port}"))
    # This version of Maxwell does not run on a current Java.
    maxwell = Consumer(world, "maxwell", from_maxwell).launch(
        need("java-11") / "bin/java", "-cp", jars, "com.zendesk.maxwell.Maxwell", "--config", config
    )
    wait_until(lambda: not maxwell.process.running or maxwell.copy.journal(), 90)
    state.sql("INSERT INTO maxwell.bootstrap (database_name, table_name) VALUES ('inventory', 'customers')")
    wait_until(lambda: state.value("SELECT is_complete FROM maxwell.bootstrap"))
    return maxwell


def check_customers(maxwell, inventory):
    customers = {
        key: {"id": row["id"], "visits": row["visits"]} for key, row in inventory.tables()["customers"].items()
    }
    maxwell.copy.wait_equal({"customers": customers})


@flavours(full=MYSQL_8_0)
def test_maxwell_bootstraps_a_table_and_follows_a_failover(world):
    jars, inventory = need_maxwell(), start_inventory(world)
    maxwell = bootstrap_maxwell(world, jars, inventory)
    check_stream(maxwell, inventory)
    check_customers(maxwell, inventory)


def need_canal():
    return need_maven("canal", "com.alibaba.otter:canal.parse:1.1.7")


def start_canal(world, jars, inventory):
    inventory.topology.source.sql("FLUSH BINARY LOGS")  # canal cannot parse the empty GTID list of MariaDB's first file
    config = printed_file("readers.md", "canal.instance.master.address=node1:3307")
    return Consumer(world, "canal").launch(
        *java(jars, PROGRAMS / "Canal.java", world.file("canal.properties", at_node(config, inventory)))
    )


@flavours(full=MYSQL_8_0, soak=MARIADB)
def test_canal_follows_a_failover(world):
    jars, inventory = need_canal(), start_inventory(world)
    check_stream(start_canal(world, jars, inventory), inventory)


# ---- libraries

each_library = pytest.mark.parametrize("library", ["go-mysql", "python-mysql-replication"])


def need_library(library):
    """Returns the command of a program that uses the library, and its environment."""
    if library == "go-mysql":
        return [need_go_program(PROGRAMS / "stream.go", "github.com/go-mysql-org/go-mysql@v1.17.1")], None
    return [need_pypi("mysql-replication") / "python", PROGRAMS / "stream.py"], None


def start_library(world, program, env, topology):
    flavour = world.flavour.partition("-")[0]
    return [
        world.start(*program, flavour, topology.cluster[1].port, mode, start, env=env, log=f"{mode}.log")
        for mode, start in (("gtid", topology.source.gtids()), ("position", "1.mysql-bin.000001"))
    ]


def check_library(readers, inventory):
    for reader in readers:
        wait_for(lambda: sorted(map(int, re.findall(r"(?m)^\d+$", reader.output))), sorted(inventory.journal()), 30)


@flavours(full=BOTH)
@each_library
def test_a_library_gets_each_row_once_by_gtid_and_by_position(world, library):
    program, env = need_library(library)
    topology = Topology(world, gates=True, cables=True).prepare()
    inventory = Inventory(topology)
    readers = start_library(world, program, env, topology)
    inventory.start()
    # On MariaDB, the Python library sends no file name. After a failover, it would begin with the new source's files.
    wait_until(lambda: all(re.search(r"(?m)^\d+$", reader.output) for reader in readers))
    inventory.fail_over()
    inventory.switch()
    inventory.stop()
    check_library(readers, inventory)
