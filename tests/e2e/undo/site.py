"""The least that an undo needs: a source, and one node that follows it without semi-sync."""

import json

from harness import MYSQL_9_7, wait_for

NO_SYNC = ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2", "--innodb-doublewrite=0"]


class Site:
    def __init__(self, world, replica=False, cable=False, options=()):
        """The replica follows the node. With `cable`, the node and the command reach the source through one."""
        self.world, self.flavour = world, world.flavour
        self.source = world.server("db1", wait=False, options=[*NO_SYNC, *options])
        self.replica = world.server("db2", wait=False, options=[*NO_SYNC, *options]) if replica else None
        self.is_mariadb, self.logs_cascades = self.source.is_mariadb, self.flavour == MYSQL_9_7
        self.cluster = world.cluster(1)
        self.node = self.cluster[1]
        self.source.wait_up()
        self.cable = world.cable(self.source) if cable else None
        self.source.add_user("follower")
        self.source.add_admin("ops")
        self.cluster.follow(self.source, "start=oldest")
        self.cluster.wait_variable("source_phase", "streaming")
        if replica:
            self.cluster.add_user("repl")
            self.replica.wait_up()
            self.replica.replicate_from(self.node, tls=False)

    def gtids_since(self, position):
        """MySQL's GTIDs since source.gtids() was `position`, or MariaDB's last one. None if there is none."""
        if self.is_mariadb:
            return self.source.gtids() if self.source.gtids() != position else None
        return self.source.value(f"SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, '{position}')") or None

    def commit(self, text):
        """Runs statements on the source that make one transaction, and returns its GTID."""
        position = self.source.gtids()
        self.source.sql(text)
        gtid = self.gtids_since(position)
        assert gtid, f"nothing was logged: {text}"
        self.world.note(gtid, text[:300])
        return gtid

    def command(self, *words, user="ops"):
        return self.node.command("undo", *words, "--db-user", user)

    def undo(self, *words, user="ops", **options):
        """Returns the command's JSON, also after a refusal."""
        result = self.world.run(*self.command(*words, "--format", "json", user=user), check=False, **options)
        assert result.status in (0, 1), result.text
        report = json.loads(result.out)
        assert report["ok"] == (result.status == 0), result.text
        return report

    def run_script(self, script, **options):
        """Runs the output of --sql as docs/recovery.md#undo-a-transaction says, with the server's own client."""
        return self.world.run(
            self.source.bin / "mysql", "--no-defaults", "-u", "root", "-S", self.source.socket, input=script, **options
        )

    def change_source(self):
        """The replica and the source change places, as in docs/failover.md#fail-over-with-your-own-tools."""
        old, new = self.source, self.replica
        new.catch_up(old)
        new.sql("STOP REPLICA; RESET REPLICA ALL")
        self.cluster.holdfast("source", "stop")
        self.cluster.follow(new)
        wait_for(
            lambda: [self.cluster.variable(name) for name in ("source", "source_phase")], [new.address, "streaming"]
        )
        if self.is_mariadb:
            old.sql("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos")
        old.replicate_from(self.node, tls=False)
        self.source, self.replica = new, old
