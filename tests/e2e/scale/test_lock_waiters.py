"""With thousands of sessions waiting for one row, a read of INNODB_TRX stops all of MariaDB's InnoDB."""

import resource
import time

import pytest

from harness import MARIADB, PASSWORD, Unattended, flavours, limit, now

pytestmark = [pytest.mark.background, pytest.mark.alone]

WAITERS = 4000


@pytest.fixture
def topology(world):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if most < 2 * WAITERS:
        pytest.skip("the limit of open files is too low")
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 20000), most))
    # With deadlock detection, so many waiters would stop the server without our help.
    topology = Unattended(world, options=[f"--max-connections={WAITERS + 500}", "--innodb-deadlock-detect=OFF"])
    topology.source.sql("CREATE TABLE hf_load.hot (id INT PRIMARY KEY, n INT); INSERT INTO hf_load.hot VALUES (1, 0)")
    topology.load()
    holder, *waiters = [
        world.cleanup.enter_context(topology.source.connect("app", password=PASSWORD, timeout=60))
        for _ in range(WAITERS + 1)
    ]
    holder.sql("BEGIN; UPDATE hf_load.hot SET n = 1")
    query = b"\x03UPDATE hf_load.hot SET n = 2 WHERE id = 1"
    for session in waiters:
        session.connection._sock.sendall(len(query).to_bytes(4, "little") + query)
        time.sleep(0.001)
    time.sleep(3)
    topology.wait_writes()
    return topology


@flavours(full=MARIADB)
def test_the_watchdog_does_not_prolong_a_short_stall(world, topology):
    began = now()
    with topology.source.connect() as session:
        session.sql("SET GLOBAL binlog_commit_wait_count = 100000, binlog_commit_wait_usec = 5000000")
        time.sleep(1)
        session.sql("SET GLOBAL binlog_commit_wait_count = 0")
    time.sleep(8)
    topology.wait_writes()
    assert world.ledger.longest_outage(began) < limit(8) and not topology.change_number()


@flavours(full=MARIADB)
def test_a_switchover_kills_them_all(world, topology):
    began = now()
    topology.switch(topology.heir, "--kill")
    topology.wait_writes()
    assert world.ledger.longest_outage(began) < limit(5)
