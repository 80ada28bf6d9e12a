"""An application behind the proxy, which never retries: clients that connect for each request, and a real pool.

Each part has `tries`, a list of the ledger's Try. An outcome other than OK is the error that the client saw.
"""

import itertools
import subprocess
import threading

from .ledger import OK, Try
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
