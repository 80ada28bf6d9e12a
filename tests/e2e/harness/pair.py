"""A source, one node that follows it, and a replica of that node.

Pair(world) has the source and the node. follow() and add_replica() add the rest; start() does both.
"""

import re
import shutil

from .timing import wait_for

OLD_TABLE = "CREATE DATABASE hf_old; CREATE TABLE hf_old.t (id INT NOT NULL PRIMARY KEY)"
HISTORY = (
    f"{OLD_TABLE}; INSERT INTO hf_old.t VALUES (1), (2); FLUSH LOGS; FLUSH LOGS; "
    "INSERT INTO hf_old.t VALUES (3); FLUSH LOGS"
)


class Pair:
    def __init__(self, world, source=None):
        """Gives the source some history from before Holdfast: several files, one of them without a transaction."""
        self.world, self.source, self.replica = world, source or world.server("source"), None
        self.source.add_user("follower")
        self.source.sql(HISTORY)
        world.ledger.prepare(self.source)
        self.cluster = world.cluster(1)
        self.node = self.cluster[1]
        self.cluster.add_user("repl")

    def start(self):
        self.follow()
        self.add_replica()
        return self

    def follow(self):
        self.source.enable_semi_sync()
        self.cluster.follow(self.source, "start=oldest")
        self.wait_followed()

    def add_replica(self):
        self.replica = self.world.replica(self.node)
        self.replica.catch_up(self.source)

    def insert(self, *ids):
        for row in ids:
            self.source.sql(f"INSERT INTO hf_old.t VALUES ({row})")

    def switch_semi_sync(self, state):
        self.source.sql(f"SET GLOBAL rpl_semi_sync_source_enabled = {state}")

    def stop_following(self):
        self.node.holdfast("source", "stop", "--yes")

    def start_following(self):
        self.node.holdfast("source", "start")

    def restart_node(self):
        self.node.stop()
        self.cluster.start()

    def wait_streaming(self, seconds=30):
        self.cluster.wait_variable("source_phase", "^streaming$", seconds)

    def wait_registered(self):
        wait_for(lambda: self.source.semi_sync()["clients"], 1)

    def wait_followed(self):
        self.wait_streaming()
        self.wait_registered()
        self.node.wait_files_equal(self.source)

    def wait_refused(self, reason):
        """Waits until the node has given up on the source, and status gives this reason."""
        self.cluster.wait_variable("source_phase", "^not following$")
        self.cluster.wait_variable("source_error", re.escape(reason), 0)
        assert reason in self.node.holdfast("status").unwrapped

    def check_tables_equal(self, replica=None):
        replica = replica or self.replica
        replica.catch_up(self.source, 120)
        assert replica.content() == self.source.content()

    def check_all_equal(self):
        """The node has the source's files, and the replica runs and has the source's tables."""
        self.node.wait_files_equal(self.source)
        self.check_tables_equal()
        assert self.replica.replicates(), self.replica.replica_status()

    def check_every_commit_had_an_ack(self):
        self.wait_registered()  # the threads of earlier connections take a while to end
        counters = self.source.semi_sync()
        assert (counters["no_tx"], counters["no_times"], counters["status"]) == (0, 0, "ON")

    def check_files_readable(self):
        """The server's own mysqlbinlog reads the node's files where they lie."""
        self.world.run(
            self.source.bin / "mysqlbinlog",
            "--no-defaults",
            "--verify-binlog-checksum",
            "--result-file=/dev/null",
            *self.node.binlogs(),
            quiet=True,
        )

    def check_impostor_refused(self, other):
        """The new server `other` takes the source's port, and then its ids too. Its history is only similar."""
        source = self.source
        self.insert(10)
        self.check_all_equal()
        other.add_user("follower")
        other.sql(f"{HISTORY}; FLUSH LOGS; FLUSH LOGS; INSERT INTO hf_old.t VALUES (4)")
        other.stop()
        source.stop()
        if not source.is_mariadb:
            other.start(f"--port={source.port}")
            self.wait_refused("held here (")
            other.stop()
            shutil.copy(source.dir / "data/auto.cnf", other.dir / "data")  # the server_uuid
            self.stop_following()
            self.start_following()
        other.start(f"--port={source.port}", f"--server-id={source.port}")
        self.wait_refused("its history differs from the one held here")

        other.stop()
        source.start()
        self.stop_following()
        self.start_following()
        self.wait_followed()
        self.insert(11)
        self.check_all_equal()
