"""Each way in which a server ends or skips the wait of semi-sync, followed by a partition or a crash.

A path is a function that gets a scene. It decides when the source loses the cluster, and when the clients begin.
Whatever the source has confirmed or shown afterwards has to be on the next source.

One more path is not played: a server that has no memory for its list of waiting commits switches semi-sync off. That
is the same state as after semi_sync_is_disabled, and the barrier allocates nothing.
"""

import contextlib
import signal
import time

import pytest

from harness import (
    BOTH,
    MANAGEABLE,
    MARIADB,
    MYSQL,
    MYSQL_9_7,
    PASSWORD,
    SqlError,
    Unattended,
    flavours,
    wait_for,
    wait_until,
)
from harness.ledger import ids_on
from harness.probe import act_as_semi_sync_replica, wait_barrier

pytestmark = pytest.mark.background

DUPLICATE_KEY = 1062


class Scene:
    def __init__(self, world, network, cluster, source):
        self.world, self.network, self.cluster, self.source = world, network, cluster, source
        self.rows = [next(world.ledger.ids) for _ in range(6)]
        self.promised = set()  # the rows and tables that a client may rely on
        self.clients = []

    def cut(self):
        self.network.cut(self.source, *self.cluster)

    def commit(self, statement, what, timeout=30):
        """A retry that gets "duplicate key" takes that as the confirmation of its first try."""
        try:
            self.source.sql(statement, user="app", password=PASSWORD, timeout=timeout)
            self.promised.add(what)
        except SqlError as error:
            if error.args[0] == DUPLICATE_KEY:
                self.promised.add(what)

    def insert(self, row, timeout=30):
        self.commit(f"INSERT INTO hf_load.commits VALUES ({row}, 0, '')", row, timeout)

    def start_clients(self):
        self.clients += [self.world.background(self.insert, row) for row in self.rows]
        time.sleep(0.5)

    def administer(self, statement):
        """The statement may wait behind the commits, or end the server."""
        with contextlib.suppress(SqlError):
            self.source.sql(statement, timeout=1)

    def look_at_source(self):
        time.sleep(0.5)
        self.insert(self.rows[0], timeout=0.5)
        with contextlib.suppress(SqlError):
            self.promised.update(
                row for (row,) in self.source.sql("SELECT id FROM hf_load.commits", timeout=1) if row in self.rows
            )

    def missing_on(self, server):
        return self.promised - ids_on(server) - {name for (name,) in server.sql("SHOW TABLES FROM hf_load")}


def queries_time_out(scene):
    scene.cut()
    scene.start_clients()
    for what in ("QUERY", "QUERY", "CONNECTION"):
        scene.source.kill_sessions("INFO LIKE 'INSERT%'", what)


def next_file_cannot_be_created(scene):
    scene.source.fail_rotation()
    scene.cut()
    scene.start_clients()


def ddl_fills_the_file(scene):
    table = f"t{scene.rows[0]}"
    scene.source.sql("SET GLOBAL max_binlog_size = 4096")
    scene.cut()
    scene.clients.append(
        scene.world.background(
            scene.commit, f"CREATE TABLE hf_load.{table} (id INT /* {'x' * 5000} */ PRIMARY KEY)", table
        )
    )


def operator_shuts_down(scene):
    scene.cut()
    scene.start_clients()
    scene.administer("SHUTDOWN")
    time.sleep(4)


def server_gets_sigterm(scene):
    scene.cut()
    scene.start_clients()
    scene.source.database().signal(signal.SIGTERM)
    time.sleep(4)


def semi_sync_is_disabled(scene):
    scene.cut()
    scene.start_clients()
    scene.administer("SET GLOBAL rpl_semi_sync_source_enabled = OFF")


def binlog_is_reset(scene):
    """The new history has smaller positions than those that the cluster has confirmed."""
    scene.source.sql(f"FLUSH BINARY LOGS; INSERT INTO hf_load.commits VALUES ({next(scene.world.ledger.ids)}, 0, '')")
    scene.cut()
    scene.administer("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    with contextlib.suppress(SqlError):
        scene.source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")
    time.sleep(0.5)
    scene.administer("RESET BINARY LOGS AND GTIDS")
    scene.start_clients()


def timeout_expires(scene):
    scene.cut()
    scene.administer("SET GLOBAL rpl_semi_sync_source_timeout = 100")
    scene.start_clients()


def no_replica_is_awaited(scene):
    scene.cut()
    scene.administer("SET GLOBAL rpl_semi_sync_source_wait_no_replica = OFF")
    scene.source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")
    time.sleep(0.5)
    scene.start_clients()


def wait_follows_the_commit(scene):
    scene.cut()
    scene.administer("SET GLOBAL rpl_semi_sync_source_wait_point = AFTER_COMMIT")
    scene.start_clients()


def another_replica_connects(scene):
    scene.cut()
    scene.start_clients()
    act_as_semi_sync_replica(scene.source, False)


def later_position_is_acknowledged(scene):
    scene.cut()
    act_as_semi_sync_replica(scene.source, True)
    scene.start_clients()


PATHS = [
    queries_time_out,
    next_file_cannot_be_created,
    ddl_fills_the_file,
    operator_shuts_down,
    server_gets_sigterm,
    semi_sync_is_disabled,
    binlog_is_reset,
    timeout_expires,
    no_replica_is_awaited,
    wait_follows_the_commit,
    another_replica_connects,
    later_position_is_acknowledged,
]
ONLY_IN_MARIADB = [queries_time_out, next_file_cannot_be_created, ddl_fills_the_file]
ONLY_IN_MYSQL = [operator_shuts_down, server_gets_sigterm]  # MariaDB closes the clients' connections first


class Site:
    def __init__(self, world):
        self.world, self.network = world, world.network()
        self.topology = Unattended(world, network=self.network, settings=["failover_pause=0", "verify_rate=0"])

    def play(self, path, ending):
        topology, old = self.topology, self.topology.source
        wait_barrier(topology.cluster)
        topology.set("probe=off")  # it would be the first commit to wait, and some paths need that place
        scene = Scene(self.world, self.network, topology.cluster, old)
        old.restarts_itself = False
        path(scene)
        scene.look_at_source()
        if ending == "crash":
            topology.switch_off(old)
            self.network.heal()
        wait_for(lambda: [topology.change()[part] for part in ("kind", "from", "step")], ["auto", old.address, "done"])
        self.network.heal()
        wait_until(lambda: not old.process.running and all(client.done() for client in scene.clients))
        topology.update_roles()
        assert not scene.missing_on(topology.source)
        self.must_rejoin = path not in (ddl_fills_the_file, binlog_is_reset)
        if self.must_rejoin:
            topology.set("probe=auto")
            topology.switch_on(old)
            topology.wait_whole()

    def reset(self):
        return self.must_rejoin


def cases():
    quick = [(MARIADB, queries_time_out, "partition"), (MYSQL, operator_shuts_down, "crash")]
    for flavour in [*MANAGEABLE, MYSQL_9_7]:
        for path in PATHS:
            for ending in ("partition", "crash"):
                tier = "default" if (flavour, path, ending) in quick else "full" if flavour in BOTH else "soak"
                yield pytest.param(flavour, path, ending, marks=getattr(pytest.mark, tier))


@pytest.mark.parametrize("flavour, path, ending", list(cases()))
def test_nothing_is_lost(shared, path, ending):
    shared(Site).play(path, ending)


@pytest.mark.parametrize("path", PATHS)
@flavours(full=BOTH, soak=MANAGEABLE)
def test_without_the_barrier_the_source_promises_what_the_cluster_lacks(world, path):
    """This shows that the paths are real, so that the test above can fail."""
    network = world.network()
    cluster = world.cluster(places=[network.place()] * 3)
    source = world.protected_source(cluster, place=network.place())
    scene = Scene(world, network, cluster, source)
    path(scene)
    scene.look_at_source()
    if path in (ONLY_IN_MYSQL if source.is_mariadb else ONLY_IN_MARIADB):
        assert not scene.promised
    else:
        wait_until(lambda: scene.promised, 20)
