"""Clients that commit, and the ledger of what they were told.

Each try inserts a row with a new id into hf_load.commits. No id is used twice in a test. Otherwise a later
load could write a lost row again, and hide the loss.
"""

import itertools
import re
import threading
from collections import namedtuple

from .server import PASSWORD
from .sql import Session, SqlError
from .timing import now, wait_until

OK, REFUSED, UNKNOWN = "ok", "refused", "unknown"
# After these errors the row is certainly not committed: read-only (twice), lock wait timeout, deadlock.
REFUSALS = {1290, 1836, 1205, 1213}

Try = namedtuple("Try", "id client target began ended outcome")  # the times are those of now()


class Ledger:
    def __init__(self):
        self.tries, self.excused = [], set()
        self.ids = itertools.count(100_000_000)  # tests may use smaller ids for their own rows
        self.clients = itertools.count(1)

    def prepare(self, server):
        """Makes the table and the account `app`. Call it once, for the first source."""
        server.sql(
            "CREATE DATABASE hf_load; CREATE TABLE hf_load.commits (id BIGINT NOT NULL PRIMARY KEY, "
            "client INT NOT NULL, filler VARCHAR(2000) NOT NULL) ENGINE=InnoDB"
        )
        server.add_user("app", "ALL ON hf_load.*")

    def commits(self, since=0):
        """The tries that returned OK after that time, in the order of their return."""
        return sorted((t for t in self.tries[:] if t.outcome == OK and t.ended > since), key=lambda t: t.ended)

    def wait_commits(self, count=40, seconds=60):
        """Waits for that many commits that begin from now on."""
        __tracebackhide__ = True
        began = now()
        wait_until(
            lambda: sum(t.began > began for t in self.commits(began)) >= count,
            seconds,
            f"clients make {count} more commits",
        )

    def longest_pause(self, since=0):
        """The longest time between two commits of one client. Call wait_commits before, so that it is over."""
        last, pauses = {}, []
        for commit in self.commits():
            if commit.client in last and commit.ended > since:
                pauses.append(commit.ended - last[commit.client])
            last[commit.client] = commit.ended
        return max(pauses)

    def longest_outage(self, since):
        """The longest time without a commit of any client. Call wait_commits before, so that it is over."""
        ends = [since, *(commit.ended for commit in self.commits(since))]
        return max(later - earlier for earlier, later in itertools.pairwise(ends))

    def lost(self, server):
        """The ids that returned OK and are missing on this server."""
        return sorted({t.id for t in self.commits()} - self.excused - ids_on(server))

    def excuse(self, server, since, until):
        """Accepts the loss of the commits that this server returned between these times."""
        self.excused.update(t.id for t in self.commits(since) if t.target is server and t.ended <= until)

    def check(self, server):
        """The server has every commit that returned OK, and none that was refused."""
        assert self.commits(), "no commit has returned"
        lost = self.lost(server)
        assert not lost, f"{len(lost)} commits that returned OK are missing on {server}"
        assert not {t.id for t in self.tries[:] if t.outcome == REFUSED} & ids_on(server)

    def committed_at_once(self, since=0):
        """The pairs of servers that each took a new commit after the other had returned one.

        A switchover and one back look the same, so let `since` leave only one source change.
        """
        first_end, last_begin = {}, {}
        for commit in self.commits(since):
            first_end.setdefault(commit.target, commit.ended)
            last_begin[commit.target] = max(commit.began, last_begin.get(commit.target, 0))
        return [
            (a, b)
            for a, b in itertools.combinations(first_end, 2)
            if first_end[a] < last_begin[b] and first_end[b] < last_begin[a]
        ]

    def turns(self, since=0):
        """The servers that took commits, in the order of their turns. A commit that was under way does not count."""
        turns = []
        for commit in self.commits(since):
            if not turns or (commit.target is not turns[-1].target and commit.began > turns[-1].ended):
                turns.append(commit)
        return [commit.target for commit in turns]


def ids_on(server):
    return {row[0] for row in server.sql("SELECT id FROM hf_load.commits")}


def ids_in_files(node, server):
    """The clients' rows in a node's files, as the server's own mysqlbinlog reads them."""
    ids = set()
    for file in node.dir.glob("data/binlog/[0-9]*/mysql-bin.[0-9]*"):
        text = node.world.run(
            server.bin / "mysqlbinlog",
            "--no-defaults",
            "-v",
            "--base64-output=DECODE-ROWS",
            file,
            quiet=True,
            check=False,
        ).out
        ids.update(map(int, re.findall(r"^###   @1=(\d{9,})", text, re.M)))
    return ids


class Load:
    """Clients that commit until stop(). After an error, a client goes on to the next target."""

    def __init__(self, ledger, targets, clients, pause, timeout):
        self.ledger, self.targets, self.pause, self.timeout = ledger, targets, pause, timeout
        self.stopping = threading.Event()
        self.sessions = {}
        self.threads = [
            threading.Thread(target=self.run_client, args=[next(ledger.clients)], daemon=True) for _ in range(clients)
        ]
        for thread in self.threads:
            thread.start()

    def run_client(self, client):
        for target in itertools.cycle(self.targets):
            where = (
                {"host": "127.0.0.1", "port": target}
                if isinstance(target, int)
                else {"unix_socket": str(target.socket)}
            )
            try:
                with Session(user="app", password=PASSWORD, timeout=self.timeout, **where) as session:
                    self.sessions[client] = session
                    while not self.stopping.wait(self.pause) and not getattr(target, "unrouted", None):
                        self.commit(session, client, target)
            except SqlError, OSError:
                pass
            if self.stopping.wait(0.02):
                return

    def commit(self, session, client, target):
        row, began, outcome = next(self.ledger.ids), now(), UNKNOWN
        try:
            session.sql(f"INSERT INTO hf_load.commits VALUES ({row}, {client}, REPEAT('{row},', {1 + row % 20}))")
            outcome = OK
        except SqlError as error:
            if error.args[0] in REFUSALS:
                outcome = REFUSED
            raise
        finally:
            self.ledger.tries.append(Try(row, client, target, began, now(), outcome))

    def stop(self):
        """A commit that does not return soon is abandoned; its outcome is unknown."""
        self.stopping.set()
        deadline = now() + 0.5
        for thread in self.threads:
            thread.join(max(0, deadline - now()))
        for session in list(self.sessions.values()):
            session.interrupt()
        for thread in self.threads:
            thread.join(5)  # a client that still waits for its login will not commit again

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
