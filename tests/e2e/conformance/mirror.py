"""A cluster that holds what one server's binlog holds, whatever has happened to that server.

It does what an operator would do: `source reset` when the server has lost its history, and the same purges.
"""

import os
import shutil
from pathlib import Path

from harness import SickDisk, wait_for, wait_until
from harness.binlog import MAGIC_OF_ENCRYPTED

ENCRYPTED_HEAD = 512  # MySQL's positions do not count these bytes of an encrypted file
GTID_MODE = "SHOW GLOBAL VARIABLES LIKE 'gtid_mode'"
LAG = 0.15  # seconds for each sync of a lagging follower


def binlogs_of(session):
    """The server's files, from its disk. SHOW BINARY LOGS would wait for a commit that waits for an ACK."""
    [(index, base, data)] = session.sql("SELECT @@log_bin_index, @@log_bin_basename, @@datadir")
    if not index:
        raise FileNotFoundError("the server has no binlog")
    names = map(Path, Path(data, index).read_text().splitlines())
    return [name if name.is_absolute() else Path(data, base).with_name(name.name) for name in names]


class Mirror:
    def __init__(self, world, port, size=1, lags=False, config=None, login="SOURCE_USER='root', SOURCE_PASSWORD=''"):
        """The cluster reaches the server at `port`. `node` is the one that serves: a follower, if there is one."""
        self.world = world
        self.cluster = world.cluster(size, config, start=False, first_id=len(world.nodes) + 1)
        self.node = self.cluster.nodes[-1]
        self.disk = lags and SickDisk(world, self.node)
        self.cluster.start()
        if size > 1 and self.cluster.leader() is self.node:
            self.cluster.holdfast("member", "lead", self.cluster.nodes[0].id)
        self.leader = self.cluster.leader()
        self.leader.sql(
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={port}, {login}, SOURCE_SSL=0, "
            "GET_SOURCE_PUBLIC_KEY=1, SOURCE_ACKNOWLEDGE='on'"
        )
        self.seen = {}  # the server's files at the last update, opened so that their inodes are not used again
        self.resets = 0
        world.cleanup.callback(self.see, [])

    def see(self, files):
        for file in self.seen.values():
            file.close()
        self.seen = {path: path.open("rb") for path in files}

    def held(self, node):
        """{name: size} of the node's files."""
        return {name: int(size) for name, size, *_ in node.sql("SHOW BINARY LOGS")}

    def continues(self, files):
        """Does the server still have the cluster's newest file, and has it replaced none of the others?"""
        names, held = [path.name for path in files], list(self.held(self.leader))
        return not held or (
            held[-1] in names
            and names[0] in held
            and any(path in self.seen for path in files)
            and all(os.path.samefile(self.seen[path].fileno(), path) for path in files if path in self.seen)
        )

    def stop(self):
        self.leader.sql("STOP REPLICA")

    def reset(self):
        self.resets += 1
        self.stop()
        self.leader.sql(f"RESET REPLICA KEEP OLD 'history-{self.resets}' FORCE")
        wait_until(lambda: not self.held(self.node), what=f"{self.node} has forgotten the history")
        for node in self.cluster:
            shutil.rmtree(node.dir / f"data/binlog/old/history-{self.resets - 1}", ignore_errors=True)

    def copy_up_to(self, newest):
        """False: the cluster does not follow the server that far."""
        size = newest.stat().st_size - (ENCRYPTED_HEAD if self.seen[newest].peek(4)[:4] == MAGIC_OF_ENCRYPTED else 0)

        def has_all(node):
            return self.held(node).get(newest.name, 0) >= size

        def outcome():
            [link] = self.leader.rows("SHOW REPLICA STATUS")
            if link.get("Replica_IO_Running", link.get("Slave_IO_Running")) == "Yes" and has_all(self.leader):
                return "copied"
            return link["Last_IO_Error"]

        if self.leader.rows("SHOW REPLICA STATUS")[0]["Last_IO_Error"]:  # it may be from before the server's restart
            self.stop()
        self.leader.sql("START REPLICA")
        if (error := wait_until(outcome, 300)) != "copied":
            self.world.note(f"the cluster does not follow: {error}")
            return False
        self.leader.sql("CHECK REPLICATION SOURCE")  # the leader would read the server's variables a second later
        # A node without any file tells a replica to try again, which a test takes for a failure.
        return wait_until(lambda: self.held(self.node) if self.disk else has_all(self.node), 300)

    def update(self, session):
        """Follows the server of this session, and returns when the cluster has its files.

        A follower that lags may still lack events. A file that the cluster refuses is missing, with those after it,
        and the result is then false.
        """
        files = binlogs_of(session)
        if self.disk:
            self.disk.heal()
        if not self.continues(files):
            self.reset()
        self.see(files)
        if (held := list(self.held(self.leader))) and held[0] != files[0].name:
            self.leader.sql(f"PURGE BINARY LOGS TO '{files[0].name}' FORCE")
            wait_until(lambda: next(iter(self.held(self.node)), "") == files[0].name)
        if self.disk:
            self.disk.slow(LAG)
        has_all = self.copy_up_to(files[-1])
        if held and not has_all:
            self.reset()
            has_all = self.copy_up_to(files[-1])
        if self.disk and has_all and (mode := session.sql(GTID_MODE)):  # a test may have changed it just now
            wait_for(lambda: self.node.sql(GTID_MODE), mode)
        return has_all
