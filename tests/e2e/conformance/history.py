"""Random histories of a real source. A step that the server refuses is just left out."""

import contextlib
import itertools
import uuid

from harness import MYSQL_5_7, MYSQL_8_0, SqlError, wait_until

GTID_MODES = "OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"


class History:
    def __init__(self, source, mirror, rng):
        self.source, self.mirror, self.rng = source, mirror, rng
        self.ids = itertools.count(1)
        self.deleted_domains = set()
        self.uuids = [str(uuid.UUID(int=rng.getrandbits(128))) for _ in range(3)]

    def sql(self, text):
        print("   ", text[:200])
        try:
            self.source.sql(text)
            return True
        except SqlError as error:
            print("        refused:", error.args)

    def write(self, steps=30):
        """The cluster begins to follow at a random step. It has all files when this returns."""
        self.prepare()
        steps_of_both = {self.commit: 55, self.rotate: 10, self.purge: 4, self.follow: 4, self.reset: 1.5}
        steps_of_both |= {self.change_checksum: 2, self.change_compression: 2, self.restart: 0.7}
        if self.source.is_mariadb:
            own_steps = {self.set_replica_position: 3, self.delete_domain: 2}
        else:
            own_steps = {self.add_purged_gtids: 1, self.change_gtid_mode: 0.7}
        weights = steps_of_both | own_steps
        for step in self.rng.choices(list(weights), weights.values(), k=self.rng.randint(1, 2 * steps)):
            step()
        self.follow()

    def prepare(self):
        """Undoes what an earlier history has left, so that a seed alone repeats this one."""
        source = self.source
        source.locally(
            "DROP DATABASE IF EXISTS d; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, v LONGBLOB); "
            "CREATE TABLE d.plain (id INT) ENGINE=MyISAM"
        )
        source.sql("SET GLOBAL binlog_checksum = CRC32")
        self.set_compression("OFF")
        if not source.is_mariadb:
            self.set_gtid_mode("ON")
        elif source.value("SHOW VARIABLES LIKE 'binlog_gtid_index'"):
            self.sql(f"SET GLOBAL binlog_gtid_index = {self.rng.choice(['ON', 'OFF'])}")
        self.reset()

    # ---- steps for both flavours

    def commit(self):
        rng, number = self.rng, next(self.ids)
        insert = f"INSERT INTO d.t VALUES ({number}, REPEAT('x', {rng.choice([1, 10, 500] * 10 + [40000, 300000])}))"
        transaction = rng.choice(
            [insert] * 8
            + [
                f"BEGIN; {insert}; UPDATE d.t SET v = 'y' WHERE id = {number}; COMMIT",
                f"CREATE TABLE d.t{number} (a INT)",
                f"INSERT INTO d.plain VALUES ({number})",
                f"SET binlog_format = STATEMENT; SET @a = {number}; INSERT INTO d.t VALUES (@a, RAND())",
                f"XA START 'x{number}'; {insert}; XA END 'x{number}'; XA PREPARE 'x{number}'; XA COMMIT 'x{number}'",
            ]
        )
        self.sql((self.mariadb_gtid() if self.source.is_mariadb else self.mysql_gtid(transaction)) + transaction)

    def rotate(self):
        self.sql("FLUSH BINARY LOGS")

    def purge(self, which=None):
        names = [path.name for path in self.source.binlogs()]
        self.sql(f"PURGE BINARY LOGS TO '{self.rng.choice(names) if which is None else names[which]}'")

    def follow(self):
        print("    the cluster follows")
        with self.source.connect() as session:
            assert self.mirror.update(session)

    def stop_following(self):
        self.mirror.stop()
        self.source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")
        dumps = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'"
        wait_until(lambda: not self.source.sql(dumps))

    def reset(self):
        """As after a restore, the server may get its GTIDs back."""
        rng = self.rng
        self.stop_following()
        self.sql("RESET BINARY LOGS AND GTIDS")
        self.deleted_domains.clear()
        if self.source.is_mariadb:
            self.sql("SET GLOBAL gtid_slave_pos = ''")
            if rng.random() < 0.2:
                self.sql(f"SET GLOBAL gtid_binlog_state = '{self.random_position()}'")
            if rng.random() < 0.4:
                self.set_replica_position()
        elif rng.random() < 0.3:
            self.sql(f"SET GLOBAL gtid_purged = '{self.random_set()}'")

    def restart(self):
        self.source.kill() if self.rng.random() < 0.4 else self.source.stop()
        self.source.start()

    def change_checksum(self):
        self.sql(f"SET GLOBAL binlog_checksum = {self.rng.choice(['NONE', 'CRC32'])}")

    def set_compression(self, value):
        if self.source.flavour != MYSQL_5_7:
            name = "log_bin_compress" if self.source.is_mariadb else "binlog_transaction_compression"
            self.sql(f"SET GLOBAL {name} = {value}")

    def change_compression(self):
        self.set_compression(self.rng.choice(["ON", "OFF"]))

    # ---- MariaDB

    def server_ids(self):
        return [self.source.port, 7, 8]

    def random_position(self):
        domains = self.rng.sample(range(3), self.rng.randint(1, 2))
        return ",".join(f"{d}-{self.rng.choice(self.server_ids())}-{self.rng.randint(1, 30)}" for d in domains)

    def mariadb_gtid(self):
        rng = self.rng
        domain = rng.choice([d for d in [0] * 4 + [1, 1, 2] if d not in self.deleted_domains])
        server = rng.choice(self.server_ids()) if rng.random() < 0.3 else self.source.port
        text = f"SET gtid_domain_id = {domain}, server_id = {server}; "
        if rng.random() < 0.15:  # a gap; or a number that only other servers have passed
            state = [gtid.split("-") for gtid in self.source.value("SELECT @@gtid_binlog_state").split(",") if gtid]
            last = max(
                (int(n) for d, s, n in state if int(d) == domain and (int(s) == server or rng.random() < 0.8)),
                default=0,
            )
            text += f"SET gtid_seq_no = {last + rng.randint(1, 12)}; "
        return text + "SET skip_replication = 1; " * (rng.random() < 0.1)

    def set_replica_position(self):
        """As if the server had been a replica without log_slave_updates."""
        self.sql(f"SET GLOBAL gtid_slave_pos = '{self.random_position()}'")

    def delete_domain(self):
        domain = self.rng.choice([1, 2])
        if {gtid.partition("-")[0] for gtid in self.source.value("SELECT @@gtid_binlog_pos").split(",")} == {
            str(domain)
        }:
            return  # the cluster would take an empty GTID state for RESET MASTER
        self.rotate()
        with contextlib.suppress(AssertionError):  # the server keeps a file until its transactions are on disk
            wait_until(
                lambda: (
                    self.source.sql(f"PURGE BINARY LOGS TO '{self.source.position()[0]}'")
                    or len(self.source.binlogs()) == 1
                ),
                2,
            )
        if self.sql(f"FLUSH BINARY LOGS DELETE_DOMAIN_ID = ({domain})"):
            self.deleted_domains.add(domain)

    # ---- MySQL

    def has_tags(self):
        return self.source.flavour not in (MYSQL_5_7, MYSQL_8_0)

    def random_uuid(self):
        tag = self.rng.choice(["", "", ":red", ":blue"]) if self.has_tags() else ""
        return self.rng.choice([*self.uuids, self.source.value("SELECT @@server_uuid")]) + tag

    def random_set(self):
        first = self.rng.choice([1, 1, 50])
        return f"{self.random_uuid()}:{first}-{first + self.rng.randint(0, 20)}"

    def mysql_gtid(self, transaction):
        rng = self.rng
        if rng.random() < 0.7 or transaction.startswith("XA"):
            return ""
        if self.has_tags() and rng.random() < 0.3:
            return f"SET gtid_next = 'AUTOMATIC:{rng.choice(['red', 'blue'])}'; "
        return f"SET gtid_next = '{self.random_uuid()}:{rng.randint(1, 40)}'; "

    def add_purged_gtids(self):
        self.sql(f"SET GLOBAL gtid_purged = '+{self.random_set()}'")

    def set_gtid_mode(self, wanted):
        while (mode := GTID_MODES.index(self.source.value("SELECT @@gtid_mode"))) != GTID_MODES.index(wanted):
            assert self.sql(
                f"SET GLOBAL gtid_mode = {GTID_MODES[mode + (1 if mode < GTID_MODES.index(wanted) else -1)]}"
            )

    def change_gtid_mode(self):
        """The server would not send the cluster an earlier transaction that its new mode forbids."""
        self.follow()
        self.set_gtid_mode(self.rng.choice(GTID_MODES))
        self.commit()
        if self.rng.random() < 0.6:
            self.follow()
            self.set_gtid_mode("ON")
