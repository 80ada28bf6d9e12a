"""A real MySQL or MariaDB server.

servers/server copies its data directory from a template and knows its options. The server's directory holds
my.cnf, data/, binlog/, relay/, sock and error.log. Its server_id is its port.

After use_gate(), `process` is `holdfast gate run`, which runs the server as its child.
"""

import contextlib
import re
import resource
import shutil
import signal
import threading
from collections import namedtuple

from .barrier import page_of
from .network import LOOPBACK
from .process import Child, child_of, children_of
from .programs import E2E, built, need
from .sql import SqlEndpoint, SqlError
from .timing import wait_until

PASSWORD = "secret"  # of every account that the harness makes
RESTART = 16  # the exit status with which MySQL asks its supervisor for a restart

Guard = namedtuple("Guard", "supervisor feeder watcher")

BEFORE_8_4 = {"SHOW BINARY LOG STATUS": "SHOW MASTER STATUS", "RESET BINARY LOGS AND GTIDS": "RESET MASTER"}
OLD_WORDS = {
    "CHANGE REPLICATION SOURCE TO": "CHANGE MASTER TO",
    "SHOW REPLICAS": "SHOW SLAVE HOSTS",
    r"\bREPLICA\b": "SLAVE",
    r"\bSOURCE_": "MASTER_",
    "semi_sync_source": "semi_sync_master",
    "semisync_source": "semisync_master",
    "wait_no_replica": "wait_no_slave",
    "semi_sync_replica": "semi_sync_slave",
    "semisync_replica": "semisync_slave",
}


class Server(SqlEndpoint):
    def __init__(self, world, name, flavour, options=(), config="", place=LOOPBACK):
        """`options` go to the command line, and win over the defaults. `config` is more lines for my.cnf."""
        self.world, self.name, self.flavour, self.place = world, name, flavour, place
        self.is_mariadb = flavour.startswith("mariadb")
        self.has_old_words = self.is_mariadb or flavour == "mysql-5.7"
        self.bin = need(flavour) / "bin"  # mysql and mysqlbinlog, under these names for every flavour
        self.host, self.port = place.host, world.port()
        self.address = f"{self.host}:{self.port}"  # for nodes and commands; a cable puts its own here
        self.dir = world.machine_dir(name, "error.log")
        self.socket, self.config, self.log = self.dir / "sock", self.dir / "my.cnf", self.dir / "error.log"
        self.config.write_text(
            f"[mysqld]\ndatadir = {self.dir}/data\nlog-bin = {self.dir}/binlog/mysql-bin\n{config}\n"
        )
        if world.data_template:
            world.run("cp", "-r", "--sparse=always", world.data_template, self.dir / "data", timeout=1800, quiet=True)
            for part in ("binlog", "relay", "tmp"):
                (self.dir / part).mkdir()
        self.gate_wrapper = []  # a command that starts the gate, and so the server and its guard
        self.volumes = world.volumes and world.volumes.add(self)
        self.use_version(flavour)
        self.options = [f"--bind-address={self.host}", *options]
        self.wrapper = []  # a command that starts the server, such as env
        self.process = None
        self.gate_file = None  # the nodes and the gate's account; see use_gate
        self.gate_options = []
        self.dies_with_gate = True  # so that no server is left if pytest is killed
        self.restarts_itself = False
        self.unrouted = set()  # the reasons why the clients of a Load avoid it
        self.starting = threading.RLock()

    def __repr__(self):
        return self.name

    # ---- the process

    def use_version(self, flavour):
        """The next start runs this version, on the same data."""
        self.flavour = flavour
        self.command = self.world.run(E2E / "servers/server", flavour, self.dir, self.port, quiet=True).out.splitlines()
        self.command += self.world.server_options

    def start(self, *options, wait=True):
        """`options` hold for this start only."""
        with self.starting:
            assert not (self.process and self.process.running), f"{self} is running already"
            self.world.note(f"{self} starts", *options)
            for name in ("sock", "sock.lock"):
                (self.dir / name).unlink(missing_ok=True)
            before = self.place.enter
            if self.gate_file:
                before = [
                    *self.gate_command("run", *self.gate_options),
                    "--",
                    *["setpriv", "--pdeathsig", "KILL"] * self.dies_with_gate,
                ]
            self.process = self.world.start(
                *before, *self.wrapper, *self.command, *self.options, *options, log=self.log
            )
        if wait:
            self.wait_up()

    def wait_up(self):
        def has_ended():
            return not self.process.running and not (self.restarts_itself and self.process.wait() < 0)

        seconds = 900 if self.world.data_template else 180  # InnoDB looks at the file of each table
        wait_until(lambda: has_ended() or self.value("SELECT 1"), seconds, what=f"{self} answers")
        assert not has_ended(), f"{self} ended while starting"

    def stop(self):
        self.world.note(f"{self} is shut down")
        return self.process.stop(120)  # MySQL's parallel applier waits a minute for the rest of a partial transaction

    def database(self):
        """The database process itself. While a gate has not started it, the gate."""
        process = self.process
        return self.gate_file and child_of(process, but_not="holdfast") or process

    def kill(self):
        self.world.note(f"{self} gets SIGKILL")
        process = self.process
        self.database().signal(signal.SIGKILL)
        process.wait()

    def restart(self):
        self.stop()
        self.start()

    def pause(self):
        self.database().pause()

    def resume(self):
        self.database().resume()

    def keep_clients_away(self, reason, applies=True):
        (self.unrouted.add if applies else self.unrouted.discard)(reason)

    # ---- the gate

    def use_gate(self, cluster, addresses=None):
        """Later starts go through the gate. It asks `addresses`, by default those of all nodes."""
        cluster.add_user(f"gate_{self.port}", "gate")
        self.gate_file = self.world.file(
            f"{self}-gate.cnf",
            (
                f"[client]\nhost = {','.join(addresses or [node.address for node in cluster])}\n"
                f"user = gate_{self.port}\npassword = {PASSWORD}\n"
            ),
        )
        if self.world.gates_verify:  # as after `gate install`
            nodes = self.world.file(
                f"{self}-nodes.pem",
                (
                    "# The nodes of the cluster. holdfast gate guard keeps this file current.\n"
                    + "".join(
                        f"\n# node {n.id} {n.address}\n{(n.dir / 'data/server-cert.pem').read_text()}" for n in cluster
                    )
                ),
            )
            self.gate_file.write_text(f"{self.gate_file.read_text()}ssl-mode = verify_ca\nssl-ca = {nodes}\n")

    def omit_barrier(self):
        """From its next start on, the server has no barrier, as if it could not load the library."""
        if self.is_mariadb:
            self.wrapper = ["env", "-u", "LD_PRELOAD", *(w for w in self.gate_wrapper if w.startswith("LD_PRELOAD="))]
        else:
            self.options.append("--loose-holdfast-barrier=OFF")

    def gate_command(self, verb, *words):
        """The command line of `holdfast gate VERB` on this server's machine."""
        return [
            *self.place.enter,
            *self.gate_wrapper,
            built("holdfast"),
            "--defaults-file",
            self.gate_file,
            "gate",
            verb,
            "--server-config",
            self.config,
            *words,
        ]

    def guard(self):
        """The processes of the guard by their roles, once they run: supervisor, feeder and watcher."""

        def find():
            children = children_of(self.process)
            feeder = next((child for name, child in children if name == "holdfast-feeder"), None)
            watcher = feeder and next(
                (c for name, c in children if name == "holdfast" and c.parent == feeder.parent), None
            )
            return watcher and Guard(Child(feeder.parent), feeder, watcher)

        return wait_until(find, what=f"the guard of {self} runs")

    def keep_guard_down(self):
        """Kills the guard. The wrapper starts no other until process.resume()."""
        guard = self.guard()
        self.process.pause()
        for process in guard:
            process.signal(signal.SIGKILL)

    def restart_like_systemd(self, delay=0.1):
        """From now on the server starts again `delay` seconds after a signal has ended it.

        That is Restart=on-abnormal: neither an orderly stop nor a refusal of the gate is followed by a start.
        `restarts_itself = False` suspends it.
        """

        def supervise():
            while not self.world.closing.wait(0.02):
                process = self.process
                if self.restarts_itself and not process.running and (process.wait() < 0 or process.wait() == RESTART):
                    self.world.closing.wait(delay)
                    with self.starting:
                        if self.restarts_itself and self.process is process and not self.world.closing.is_set():
                            self.start(wait=False)

        self.restarts_itself = True
        self.world.supervise(supervise)

    @property
    def closed(self):
        """Does it refuse ordinary accounts?"""
        return (
            self.value("SELECT @@GLOBAL.max_user_connections < 0" if self.is_mariadb else "SELECT @@offline_mode") == 1
        )

    # ---- files

    def copy_data_from(self, other):
        """Replaces the data and binlogs by those of another server. Neither server may be running."""
        for name in ("data", "binlog", "relay"):
            shutil.rmtree(self.dir / name)
        (self.dir / "relay").mkdir()
        self.world.run("cp", "-r", "--sparse=always", other.dir / "data", other.dir / "binlog", self.dir)
        (self.dir / "data/auto.cnf").unlink(missing_ok=True)
        index = self.dir / "binlog/mysql-bin.index"
        index.write_text(index.read_text().replace(str(other.dir), str(self.dir)))

    def dump_program(self):
        dump = self.bin.parent / "root/bin/mysqldump"
        return dump if dump.exists() else need(f"tools-{self.flavour}") / "bin/dump"

    def use_dump_programs(self):
        """Puts the dump program and the client of this flavour first into the PATH of the test's commands."""
        names = ("mariadb-dump", "mariadb") if self.is_mariadb else ("mysqldump", "mysql")
        (self.world.dir / "bin").mkdir()
        for name, program in zip(names, (self.dump_program(), self.bin / "mysql")):
            self.world.file(f"bin/{name}", f'#!/bin/sh\nexec {program} "$@"\n', 0o700)
        self.world.env["PATH"] = f"{self.world.dir}/bin:{self.world.env['PATH']}"

    # ---- SQL

    def translate(self, text):
        """Tests write replication statements in MySQL's newest words, and in capitals."""
        if self.has_old_words or self.flavour == "mysql-8.0":
            for new, old in {**BEFORE_8_4, **(OLD_WORDS if self.has_old_words else {})}.items():
                text = re.sub(new, old, text)
        return text

    def add_user(self, name, grants="REPLICATION SLAVE, REPLICATION CLIENT ON *.*", password=PASSWORD, logged=True):
        run = self.sql if logged else self.locally
        run(f"CREATE USER {name} IDENTIFIED BY '{password}'; GRANT {grants} TO {name}")

    def add_admin(self, name="ops"):
        self.sql(f"CREATE USER {name} IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO {name} WITH GRANT OPTION")

    def locally(self, text):
        """Runs statements without a trace in the binlog, also on a read-only server."""
        if not self.is_mariadb:
            self.sql("SET GLOBAL super_read_only = OFF")
        self.sql(f"SET sql_log_bin = 0; {text}")

    def validate_passwords(self):
        """Switches the server's password policy on. MariaDB is restarted for that."""
        if self.is_mariadb:
            home = need(f"plugins-{self.flavour}")
            plugins = home / (home / "info").read_text().split("PLUGINS=")[1].strip()
            self.options += [f"--plugin-dir={plugins}", "--plugin-load-add=simple_password_check"]
            self.restart()
        else:
            self.locally("INSTALL PLUGIN validate_password SONAME 'validate_password.so'")

    def resolve_names(self, *places):
        """From its next start on, the server has a host cache, as by default, and finds names for these places."""
        hosts = self.world.file(f"{self}-hosts", "".join(f"{place.host} host-{n}\n" for n, place in enumerate(places)))
        self.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "sh"]
        self.command = [word for word in self.command if word != "--skip-name-resolve"]

    def renew_key(self):
        """Restarts MySQL with a new certificate and key, as after a rebuild. Returns the fingerprint."""
        self.stop()
        for path in self.dir.glob("data/*.pem"):
            path.unlink()
        self.start()
        command = f"openssl pkey -in {self.dir}/data/server-key.pem -pubout -outform der | sha256sum"
        return "tls:" + self.world.run("sh", "-c", command).out.split()[0]

    def own_user(self, kind="repl"):
        """The name of the account that Holdfast has made on this server: "repl", "failover" or "probe"."""
        [(user,)] = self.sql(
            f"SELECT DISTINCT User FROM mysql.user WHERE User LIKE 'holdfast\\_{kind}\\_%' "
            "AND User NOT LIKE 'holdfast_replica%'"
        )
        return user

    def own_account(self, kind="repl"):
        """The same with each of its hosts, for a statement."""
        user = self.own_user(kind)
        return ", ".join(
            f"{user}@'{host}'" for (host,) in self.sql(f"SELECT Host FROM mysql.user WHERE User = '{user}'")
        )

    def lock_failover_account(self, word="LOCK"):
        """The nodes cannot log in to this server any more, except to read its binlog. "UNLOCK" ends that."""
        accounts = self.sql("SELECT User, Host FROM mysql.user WHERE User LIKE 'holdfast_failover%'")
        self.locally("; ".join(f"ALTER USER {user}@'{host}' ACCOUNT {word}" for user, host in accounts))

    @property
    def read_only(self):
        return self.value("SELECT @@read_only + 0") == 1

    def kill_sessions(self, where, what="CONNECTION"):
        """`where` is a condition on information_schema.PROCESSLIST."""
        for (session,) in self.sql(f"SELECT ID FROM information_schema.PROCESSLIST WHERE {where}"):
            try:
                self.sql(f"KILL {what} {session}")
            except SqlError as error:
                if error.args[0] != 1094:  # the session has ended by itself
                    raise

    def content(self, but=()):
        """For comparing servers: the columns and rows of all tables of the test, and prepared XA transactions.

        The schema `ballast` is for tables that are too large for this. The schemas in `but` are left out, too.
        """
        with self.connect() as session:
            tables = session.sql(
                "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE' "
                "AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'ballast')"
            )
            content = {"XA": session.sql("XA RECOVER")}
            for schema, table in (row for row in tables if row[0] not in but):
                rows = session.sql(f"SELECT * FROM `{schema}`.`{table}`")
                content[f"{schema}.{table}"] = session.columns, len(rows), sum(map(hash, rows))
        return content

    def fail_rotation(self):
        """The server is out of file descriptors when it tries to create its next binlog file."""
        pid = self.database().pid
        with self.connect() as session, contextlib.suppress(SqlError, ProcessLookupError):
            usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, usual[1]))
            try:
                session.sql("FLUSH BINARY LOGS")
            finally:
                resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
            raise AssertionError("the rotation has succeeded")

    def binlogs(self):
        names = (self.dir / "binlog/mysql-bin.index").read_text().split()
        return [self.dir / "binlog" / name.split("/")[-1] for name in names]

    # ---- replication

    def enable_semi_sync(self, timeout_ms=3600000):
        """Makes commits wait for an ACK, now and after a restart."""
        if not self.is_mariadb and not self.semi_sync():
            self.sql("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
        for setting in (f"timeout={timeout_ms}", "wait_point=AFTER_SYNC", "wait_no_replica=ON", "enabled=ON"):
            self.sql(f"SET GLOBAL rpl_semi_sync_source_{setting}")
            self.options.append(self.translate(f"--loose-rpl_semi_sync_source_{setting}"))

    def enable_semi_sync_replica(self):
        """Makes this server send ACKs from its next START REPLICA on, also after a restart."""
        if not self.is_mariadb:
            self.sql("INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'")
        self.sql("SET GLOBAL rpl_semi_sync_replica_enabled = ON")
        self.options.append(self.translate("--loose-rpl_semi_sync_replica_enabled=ON"))

    def semi_sync(self):
        """The counters: status ("ON"), clients, yes_tx, no_tx, wait_sessions, ... Empty without the plugin."""
        return {
            name.split("_", 4)[4]: int(value) if value.isdigit() else value
            for name, value in self.sql("SHOW GLOBAL STATUS LIKE 'rpl_semi_sync_source%'")
        }

    def waiting_commits(self):
        """Semi-sync does not count a group that the barrier holds, which MySQL may call first."""
        with page_of(self.database().pid) as page:
            return self.semi_sync()["wait_sessions"] or page.waiting

    def replicate_from(self, upstream, user="repl", password=PASSWORD, tls=True, at=None):
        """Follows a server or a node: by GTID, or from the file and position `at`."""
        if self.is_mariadb:
            how = f"MASTER_USE_GTID={'no' if at else 'slave_pos'}"
            how += "" if tls else ", MASTER_SSL=0"
            how += "" if tls and upstream.host == "127.0.0.1" else ", MASTER_SSL_VERIFY_SERVER_CERT=0"
        elif self.has_old_words:
            how = f"MASTER_AUTO_POSITION={int(not at)}"
        else:
            how = (
                f"SOURCE_AUTO_POSITION={int(not at)}, GET_SOURCE_PUBLIC_KEY=1, SOURCE_SSL={int(tls)}, "
                "SOURCE_RETRY_COUNT=100000"
            )
        if at:
            how += f", SOURCE_LOG_FILE='{at[0]}', SOURCE_LOG_POS={at[1]}"
        # A connection that is made while its listener is killed may have no other end. The replica would
        # wait 60 s for the greeting.
        self.sql(f"SET GLOBAL {'slave' if self.has_old_words else 'replica'}_net_timeout = 20")
        self.sql(
            f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST='{upstream.host}', "
            f"SOURCE_PORT={upstream.port}, SOURCE_USER='{user}', SOURCE_PASSWORD='{password}', "
            f"SOURCE_CONNECT_RETRY=1, {how}; START REPLICA"
        )

    def replica_status(self):
        """SHOW REPLICA STATUS, with the newest names of the columns. Empty if the server is not a replica."""
        return {
            name.replace("Slave", "Replica").replace("Master", "Source"): value
            for row in self.rows("SHOW REPLICA STATUS")
            for name, value in row.items()
        }

    def replicates(self):
        status = self.replica_status()
        names = ("Replica_IO_Running", "Replica_SQL_Running", "Last_IO_Errno", "Last_SQL_Errno")
        return [status.get(name) for name in names] == ["Yes", "Yes", 0, 0]

    def position(self):
        """The file and the position at which the binlog ends."""
        return self.sql("SHOW BINARY LOG STATUS")[0][:2]

    def gtids(self):
        variable = "gtid_binlog_pos" if self.is_mariadb else "gtid_executed"
        return self.value(f"SELECT @@GLOBAL.{variable}").replace("\n", "")

    def catch_up(self, source, seconds=100):
        """Waits until this replica has applied all that `source` has now."""
        function = "MASTER_GTID_WAIT" if self.is_mariadb else "WAIT_FOR_EXECUTED_GTID_SET"
        late = self.value(f"SELECT {function}('{source.gtids()}', {seconds})", timeout=seconds + 20)
        assert late == 0, f"{self} lags behind {source}: {self.replica_status()}"
