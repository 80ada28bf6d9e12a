"""A spare server for `holdfast restore`, and the backups from which it is made."""
import re
import time

from .programs import built, need
from .server import PASSWORD, Server


def utc(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def last_gtid(server, session):
    """The GTID of the session's last transaction. On MySQL nobody else may write meanwhile."""
    if server.is_mariadb:
        return session.value("SELECT @@last_gtid")
    uuid, executed = session.sql("SELECT @@server_uuid, @@GLOBAL.gtid_executed")[0]
    return f"{uuid}:" + re.search(rf"{uuid}[\d:-]*\b(\d+)", executed)[1]


class Spare:
    def __init__(self, world, cluster, name="spare", copy_of=None, **options):
        """`copy_of` is a server with the account `ops`, which is shut down for a moment. Otherwise it is empty."""
        self.world, self.node = world, cluster and cluster.any()
        self.server = Server(world, name, world.flavour, **options)
        world.servers.append(self.server)
        if copy_of:
            copy_of.stop()
            self.server.copy_data_from(copy_of)
            copy_of.start()
        self.server.start()
        self.user = "ops" if copy_of else "restorer"  # the log may create `ops`
        if not copy_of:
            self.server.locally(f"CREATE USER restorer IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO restorer")

    def load_dump(self, source):
        """On MariaDB the load stays in the server's own binlog."""
        position = ["--gtid", "--master-data=1"] if source.is_mariadb else ["--set-gtid-purged=ON"]
        databases = [name for (name,) in source.sql("SHOW DATABASES")
                     if name not in ("mysql", "sys", "information_schema", "performance_schema")]
        dump = self.world.run(need(f"tools-{source.flavour}") / "bin/dump", "--no-defaults", "-u", "root", "-S", source.socket,
                              "--single-transaction", *position, "--databases", *databases, quiet=True).out
        self.world.run(self.server.bin / "mysql", "--no-defaults", "-u", "root", "-S", self.server.socket, input=dump)

    def settings(self):
        return {name: value for name, value in self.server.sql("SHOW GLOBAL VARIABLES")
                if not re.match("gtid_(executed|purged|binlog|current|slave)", name)}

    def command(self, *words):
        """Without a node, the command is given no way to reach one."""
        start = self.node.command() if self.node else [built("holdfast")]
        return [*start, "restore", self.server.address, "--target-user", self.user, *words]

    def restore(self, *words, **options):
        __tracebackhide__ = True
        return self.world.run(*self.command(*words), **options)

    def refused(self, reason, *words, **options):
        __tracebackhide__ = True
        result = self.restore(*words, check=False, **options)
        assert result.status > 0 and re.search(reason, result.err), f"not refused with '{reason}': {result.text}"
        return result
