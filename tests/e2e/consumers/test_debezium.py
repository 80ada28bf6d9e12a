"""Debezium, with the configuration of the guide."""

import json
import random
import uuid

import pytest

from clients.test_mysqlbinlog import check_copies, copy_endlessly
from harness import BOTH, MYSQL, MARIADB_11, Topology, Uploads, flavours, holds_for, limit, printed_file, wait_until
from harness.network import LOOPBACK
from harness.programs import E2E, need_maven

from .inventory import LOGGER, ZONE, Consumer, Inventory, java

VERSION = "3.8.0.Final"


def guide_properties(at, is_mariadb=False):
    text = printed_file("readers.md", "connector.class=io.debezium.connector.mysql.MySqlConnector")
    text = text.replace("node1", at.host).replace("3307", str(at.port))
    return text.replace("mysql.MySqlConnector", "mariadb.MariaDbConnector") if is_mariadb else text


class Debezium(Consumer):
    """The embedded engine has no Kafka, so it keeps its offsets and its schema history in files."""

    ENGINE = """name=inventory
        offset.storage=org.apache.kafka.connect.storage.FileOffsetBackingStore
        offset.storage.file.filename={name}.offsets
        offset.flush.interval.ms=500
        schema.history.internal=io.debezium.storage.file.history.FileSchemaHistory
        schema.history.internal.file.filename={name}.history
        converter.schemas.enable=false
        """

    def __init__(self, world, name="debezium", place=LOOPBACK):
        super().__init__(world, name)
        self.place = place
        self.is_mariadb = world.flavour.startswith("mariadb")
        connector = "mariadb" if self.is_mariadb else "mysql"
        self.jars = need_maven(
            f"debezium-{connector}",
            LOGGER,
            *(f"io.debezium:debezium-{part}:{VERSION}" for part in ("api", "embedded", f"connector-{connector}")),
        )

    def start(self, at, more=""):
        config = self.world.file(
            f"{self.name}.properties", guide_properties(at, self.is_mariadb) + self.ENGINE.format(name=self.name) + more
        )
        return self.launch(*self.place.enter, *java(self.jars, E2E / "consumers/programs/Debezium.java", config))

    def offsets(self):
        return (self.world.dir / f"{self.name}.offsets").read_bytes()

    def has_saved_offset_of_stream(self):
        return b"gtids" in self.offsets() and b"snapshot" not in self.offsets()

    def wait_streaming(self, inventory):
        inventory.wait_commits()
        self.wait_journal(inventory.journal())
        wait_until(self.has_saved_offset_of_stream)


def alter_schema(inventory, number):
    """Each statement comes with rows that Debezium can decode only if it has understood the statement."""
    inventory.topology.source.sql(
        "USE inventory; "
        + [
            f"ALTER TABLE customers ADD extra{number} INT AFTER id; UPDATE customers SET extra{number} = id WHERE id < 50",
            f"CREATE TABLE t{number} (id INT PRIMARY KEY, v TEXT); INSERT INTO t{number} VALUES (1, 'one'), (2, NULL)",
            f"ALTER TABLE customers DROP extra{number - 2}",
        ][number % 3]
    )


def return_from_archive(debezium, inventory, uploads):
    """While Debezium is down, its place in the binlog leaves the nodes and all database servers."""
    topology, cluster = inventory.topology, inventory.topology.cluster
    debezium.process.kill()
    inventory.wait_commits()
    for server in topology.servers:
        server.sql("FLUSH LOCAL BINARY LOGS")
    inventory.wait_commits()
    newest = topology.source.binlogs()[-1].name
    wait_until(lambda: all(node.binlogs()[-1].name == newest for node in cluster))
    uploads.wait_progress()

    def purge():
        cluster.holdfast("log", "purge", "--to", newest, "--force", quiet=True)
        return {file["state"] for file in cluster.json("log", "list")[:-1]} == {"archived"}

    wait_until(purge)
    for server in topology.servers:
        server.locally(f"PURGE BINARY LOGS TO '{server.binlogs()[-1].name}'")
        if server is not topology.source and not server.is_mariadb:
            server.sql("SET GLOBAL super_read_only = ON")
    debezium.start(cluster[1]).wait_streaming(inventory)


def play_source_changes(world, changes):
    topology = Topology(world, gates=True, cables=True, config=ZONE).prepare()
    cluster, choose = topology.cluster, random.Random(1).choice
    uploads = Uploads(world, cluster).set()
    debezium, inventory = Debezium(world), Inventory(topology).start()
    node = cluster[1]
    debezium.start(node).wait_streaming(inventory)
    assert debezium.copy.snapshot_rows > inventory.rows * 0.9

    for number in range(changes):
        alter_schema(inventory, number)
        inventory.switch() if number % 2 else inventory.fail_over()
        if number % 5 == 0:
            node.kill()
            node.start()
            debezium.wait_streaming(inventory)
        elif number % 5 == 1:
            debezium.process.kill()
            node = choose(list(cluster))
            debezium.start(node)
        if number == changes // 2:
            return_from_archive(debezium, inventory, uploads)
            node = cluster[1]
        cluster.wait_protected()
        topology.wait_rewindable()

    debezium.wait_streaming(inventory)
    inventory.stop()
    snapshot_rows = debezium.copy.snapshot_rows
    debezium.copy.wait_equal(inventory.tables())
    assert debezium.copy.journal() == inventory.journal()  # nothing that was rewound
    assert snapshot_rows < inventory.rows * 2  # one snapshot only
    assert any("extra0" in statement for statement in debezium.copy.statements)
    assert len([change for change in cluster.json("history") if change["step"] == "done"]) == changes
    print(f"RESULT {world.flavour}: {changes} source changes, {len(inventory.journal())} transactions")


@flavours(full=BOTH, soak=MARIADB_11)
@pytest.mark.timeout(900)
def test_debezium_takes_its_snapshot_and_follows_source_changes(world):
    play_source_changes(world, 3)


@flavours(soak=BOTH)
@pytest.mark.timeout(3600)
def test_debezium_crosses_fifty_source_changes(world):
    play_source_changes(world, 50)


@flavours(full=BOTH)
@pytest.mark.timeout(900)
def test_an_incremental_snapshot_is_right_although_its_replica_lags(world):
    """A chunk from a replica that is behind the stream would overwrite newer rows with older ones."""
    topology = Topology(world, config=ZONE).prepare()
    debezium, inventory = Debezium(world), Inventory(topology, rows=300).start()
    more = printed_file("readers.md", "read.only=true")
    signals = world.file("signals.txt", "")
    debezium.start(topology.cluster[1], more + "snapshot.mode=no_data\nincremental.snapshot.chunk.size=50\n")
    wait_until(debezium.has_saved_offset_of_stream)

    def stall_replicas():
        while not inventory.stopping.wait(0.3):
            with topology.heir.connect() as first, topology.third.connect() as second:
                for session in (first, second):
                    session.sql("FLUSH TABLES WITH READ LOCK")
                inventory.stopping.wait(1.5)
            # On a busy machine, the lag would otherwise grow beyond the time for which the relay waits.
            for replica in (topology.heir, topology.third):
                replica.catch_up(topology.source)

    stalling = world.background(stall_replicas)
    signals.write_text(
        json.dumps({"id": "all", "type": "execute-snapshot", "data": {"data-collections": ["inventory.customers"]}})
        + "\n"
    )
    wait_until(
        lambda: "incremental snapshotting of table 'inventory.customers' finished" in debezium.process.output, 180
    )
    inventory.stop()
    stalling.result()
    debezium.copy.wait_equal({"customers": inventory.tables()["customers"]})
    assert debezium.copy.snapshot_rows > 0


@flavours(full=BOTH)
def test_debezium_returns_soon_after_an_orderly_restart_of_its_node(world):
    topology = Topology(world).prepare()
    debezium, inventory = Debezium(world), Inventory(topology, rows=10)
    debezium.start(topology.cluster[1], printed_file("readers.md", "connect.keep.alive.interval.ms=5000"))
    wait_until(lambda: "Connected to binlog" in debezium.process.output)
    debezium.wait_streaming(inventory.start())
    topology.cluster[1].stop()
    topology.cluster[1].start()
    inventory.wait_commits()
    debezium.wait_journal(inventory.journal(), 30)


@pytest.mark.parametrize("seconds", [30, pytest.param(660, marks=pytest.mark.soak)])
@flavours(full=BOTH)
@pytest.mark.timeout(1500)
def test_readers_and_replicas_outlast_the_loss_of_the_majority(world, seconds):
    """A replica of MySQL 8.4 gives up after ten attempts, which by default take ten minutes."""
    topology = Topology(world, config=ZONE).prepare()
    cluster, source = topology.cluster, topology.source
    node, replicas = cluster[1], [topology.heir, topology.third]
    cluster.add_user("repl")
    for replica, pause in zip(replicas, (1, 60)):
        replica.replicate_from(node)
        replica.sql(
            f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_CONNECT_RETRY = {pause}"
            + ", SOURCE_RETRY_COUNT = 10" * (not replica.is_mariadb)
            + "; START REPLICA"
        )
    debezium, inventory = Debezium(world), Inventory(topology, rows=10).start()
    debezium.start(node).wait_streaming(inventory)
    copier = copy_endlessly(world, source, node, "copy", source.binlogs()[0].name)
    wait_until(lambda: list((world.dir / "copy").iterdir()))
    inventory.stop()

    cluster[2].kill()
    cluster[3].kill()
    for replica in replicas:
        wait_until(lambda: not replica.replicates(), limit(15))
    holds_for(lambda: all(replica.replica_status()["Replica_IO_Running"] != "No" for replica in replicas), seconds)
    cluster[2].start()

    source.sql("UPDATE inventory.customers SET id = id + 1000000 WHERE id < 5")
    debezium.copy.wait_equal(inventory.tables())
    assert debezium.copy.journal() == inventory.journal()
    wait_until(lambda: copier.running and check_copies(source, world.dir / "copy"))
    for replica in replicas:
        replica.catch_up(source)


@flavours(soak=BOTH)
@pytest.mark.timeout(900)
def test_directly_on_the_source_debezium_sees_a_transaction_that_is_rewound(world):
    """The control: two readers differ only in their host. docs/readers.md claims what this test shows."""
    topology = Topology(world, gates=True, cables=True, config=ZONE).prepare()
    inventory, old = Inventory(topology).start(), topology.source
    direct, through_node = Debezium(world, "direct").start(old), Debezium(world).start(topology.cluster[1])
    for reader in (direct, through_node):
        reader.wait_streaming(inventory)
    inventory.before_kill = lambda: world.closing.wait(3)  # both readers get the time to store their offsets
    inventory.fail_over()
    through_node.wait_streaming(inventory)
    direct.process.kill()
    direct.start(topology.source)
    goal = inventory.journal()
    wait_until(lambda: not direct.process.running or goal <= direct.copy.journal(), 90)
    inventory.stop()

    discarded = direct.copy.journal() - inventory.journal()
    print(
        f"RESULT {world.flavour}: directly, {len(discarded)} discarded transactions were delivered; on the new "
        f"source the reader {'continues' if direct.process.running else 'stops'}, and is missing "
        f"{len(goal - direct.copy.journal())} transactions"
    )
    assert discarded and not direct.process.running
    through_node.copy.wait_equal(inventory.tables())


@flavours(full=MYSQL)
@pytest.mark.timeout(900)
def test_debezium_runs_in_kafka_connect(world):
    jars = need_maven(
        "kafka",
        LOGGER,
        *(f"org.apache.kafka:{part}:4.4.0" for part in ("kafka_2.13", "connect-runtime", "connect-file")),
    )
    plugin = need_maven("debezium-plugin", f"io.debezium:debezium-connector-mysql:{VERSION}").removesuffix("/lib/*")
    topology = Topology(world, gates=True, config=ZONE).prepare()
    inventory = Inventory(topology).start()
    broker, controller = f"127.0.0.1:{world.port()}", f"127.0.0.1:{world.port()}"
    kafka = world.file(
        "kafka.properties",
        f"""process.roles=broker,controller
        node.id=1
        controller.quorum.voters=1@{controller}
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://{broker},CONTROLLER://{controller}
        log.dirs={world.dir}/kafka
        offsets.topic.replication.factor=1
        offsets.topic.num.partitions=1""",
    )
    world.run(*java(jars, "kafka.tools.StorageTool", "format", "-t", uuid.uuid4().hex[:21] + "A", "-c", kafka))
    world.start(*java(jars, "kafka.Kafka", kafka), log="kafka.log")

    worker = world.file(
        "worker.properties",
        f"""bootstrap.servers={broker}
        listeners=http://127.0.0.1:{world.port()}
        key.converter=org.apache.kafka.connect.json.JsonConverter
        value.converter=org.apache.kafka.connect.json.JsonConverter
        value.converter.schemas.enable=false
        offset.storage.file.filename={world.dir}/offsets
        plugin.path={plugin}""",
    )
    source = world.file(
        "source.properties", "name=inventory\n" + guide_properties(topology.cluster[1]).replace("kafka:9092", broker)
    )
    connect = Consumer(world, "connect")
    sink = world.file(
        "sink.properties",
        """name=file
        connector.class=FileStreamSink
        value.converter=org.apache.kafka.connect.storage.StringConverter
        topics=dbserver1.inventory.customers,dbserver1.inventory.journal""",
    )
    connect.launch(*java(jars, "org.apache.kafka.connect.cli.ConnectStandalone", worker, source, sink))
    connect.wait_journal(inventory.journal(), 240)
    inventory.switch()
    inventory.stop()
    connect.copy.wait_equal(inventory.tables())
