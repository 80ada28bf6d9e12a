"""An application that never retries: clients that connect for each request, and a real pool.

Each part has `tries`, a list of the ledger's Try. An outcome other than OK is the error that the client saw.
"""

import itertools
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from .ledger import OK, REFUSALS, REFUSED, UNKNOWN, Try
from .network import LOOPBACK
from .programs import E2E, need_node_program
from .server import PASSWORD
from .sql import Session, SqlError
from .timing import now, wait_until


class Part:
    def __init__(self, world):
        self.world, self.tries, self.is_in_ledger = world, [], True

    def note(self, row, client, began, ended, outcome):
        self.tries.append(Try(row, client, self, began, ended, outcome))
        if outcome == OK and self.is_in_ledger:
            self.world.ledger.tries.append(self.tries[-1])

    def wait_commits(self, count=10, seconds=60):
        __tracebackhide__ = True
        began = now()
        wait_until(
            lambda: sum(t.began > began and t.outcome == OK for t in self.tries[-2000:]) >= count,
            seconds,
            f"{type(self).__name__} makes {count} more commits",
        )

    def errors(self, since=0):
        return [t.outcome for t in self.tries[:] if t.outcome != OK and t.ended > since]

    def pause(self, since=0):
        """The longest time that a transaction took, or that passed without a commit."""
        tries = [t for t in self.tries[:] if t.ended > since]
        ends = sorted(t.ended for t in tries if t.outcome == OK)
        return max([t.ended - t.began for t in tries] + [b - a for a, b in itertools.pairwise(ends)])


class Requests(Part):
    """Three clients that connect for each transaction, as PHP does. `think` is the time between two statements."""

    def __init__(self, world, port, place=LOOPBACK, think=0.003):
        super().__init__(world)
        self.port, self.think, self.stopping = port, think, threading.Event()
        world.cleanup.callback(self.stop)
        self.threads = [world.background(place.call, self.run) for _ in range(3)]
        self.wait_commits()

    def run(self):
        client = next(self.world.ledger.clients)
        while not self.stopping.wait(0.05):
            row, began, outcome = next(self.world.ledger.ids), now(), OK
            try:
                with Session(user="app", password=PASSWORD, timeout=60, host="127.0.0.1", port=self.port) as session:
                    session.sql("SELECT 1")
                    self.stopping.wait(self.think)
                    session.sql(f"BEGIN; INSERT INTO hf_load.commits VALUES ({row}, {client}, '')")
                    self.stopping.wait(self.think)
                    session.sql("COMMIT")
            except (SqlError, OSError) as error:
                outcome = repr(error)
            self.note(row, client, began, now(), outcome)

    def stop(self):
        self.stopping.set()


DEFAULT_LIMITS = ["--max-connections=151"]  # the servers of the tests have fewer


class Crowd:
    """A busy web site: `rate` requests a second, each on a new connection, whether or not earlier ones have returned.

    A request gives up after two seconds, but its commit keeps waiting on the server. The requests go to the first of
    `servers`, and move on to the next when that one is down, read-only or taken out of service.
    """

    TOO_MANY_CONNECTIONS = 1040

    def __init__(self, world, *servers, rate):
        self.ledger, self.servers, self.at, self.began = world.ledger, servers, 0, now()
        self.client, self.stopping, self.refused_at = next(self.ledger.clients), threading.Event(), None
        world.cleanup.callback(self.stop)
        self.running = world.background(self.run, rate)

    def run(self, rate):
        with ThreadPoolExecutor(3 * rate) as requests:
            due = now()
            while not self.stopping.wait(max(0, due - now())):
                due = max(due + 1 / rate, now() - 0.1)
                requests.submit(self.request, self.at)

    def request(self, at):
        server = self.servers[at]
        try:
            if server.unrouted:
                raise OSError
            with Session(user="app", password=PASSWORD, timeout=2, unix_socket=str(server.socket)) as session:
                self.commit(session, server)
        except (SqlError, OSError) as error:
            if error.args[:1] == (self.TOO_MANY_CONNECTIONS,):
                self.refused_at = now()
            elif self.at == at:
                self.at = (at + 1) % len(self.servers)

    def commit(self, session, server):
        row, began, outcome = next(self.ledger.ids), now(), UNKNOWN
        try:
            session.sql(f"INSERT INTO hf_load.commits VALUES ({row}, {self.client}, '')")
            outcome = OK
        except SqlError as error:
            outcome = REFUSED if error.args[0] in REFUSALS else UNKNOWN
            raise
        finally:
            self.ledger.tries.append(Try(row, self.client, server, began, now(), outcome))

    def wait_full(self):
        """Waits until the server refuses requests, because it has no connection left."""
        __tracebackhide__ = True
        began = now()
        wait_until(lambda: self.refused_at and self.refused_at > began, what="the source is full")

    def wait_commit(self):
        """Returns the seconds until a request that begins from now on has succeeded."""
        __tracebackhide__ = True
        began = now()
        first = wait_until(lambda: next((t for t in self.ledger.commits(began) if t.began > began), None))
        return first.ended - began

    def stop(self):
        self.stopping.set()
        self.running.result(60)


class Pool(Part):
    """The pool of mysql2 for Node.js, with ten connections. With `rate` 0, all of them are busy all the time.

    `program` is the command line of another pool that behaves like connectors/pool.js. With `database`, the rows
    go to that database's table `commits`, and stay out of the world's ledger.
    """

    def __init__(self, world, port, place=LOOPBACK, rate=20, program=None, database=None, query_timeout=0):
        super().__init__(world)
        self.is_in_ledger = not database
        client = next(world.ledger.clients)
        program = program or need_node_program(E2E / "connectors/pool.js", "mysql2")
        self.process = world.start(
            *place.enter,
            *program,
            port,
            rate,
            client * 10**9,
            *[database] * bool(database),
            env={"QUERY_TIMEOUT_MS": str(query_timeout * 1000)},
            log=subprocess.PIPE,
        )
        world.background(self.read, client)
        self.wait_commits()

    def read(self, client):
        for line in self.process.popen.stdout:
            row, began, ended, outcome = line.split()
            self.note(int(row), client, float(began), float(ended), outcome)

    def stop(self):
        self.process.kill()
