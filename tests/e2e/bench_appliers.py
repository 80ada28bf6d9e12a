"""How fast does a durable replica apply the backlog of a relaxed source, if each sync takes 1 ms longer?"""
import time

import pytest

from harness import BOTH, MARIADB, MYSQL_8_0, SickDisk, flavours, now
from harness.bench import Results, room_for_load

ROWS = 200
STATEMENTS = {"inserts": "INSERT INTO keyed (n) VALUES ({n})", "one hot row": "UPDATE keyed SET n = n + 1 WHERE id = 1",
              "updates without a key": "UPDATE keyless SET n = n + 1 WHERE id = {n}"}


@flavours(soak=[*BOTH, MYSQL_8_0])
@pytest.mark.timeout(900)
def test_appliers(world):
    source = world.server("source", options=[*room_for_load(world.flavour), "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0"])
    disk = SickDisk(world)
    replica = world.server("replica", options=room_for_load(world.flavour))
    source.add_user("repl")
    source.sql("CREATE DATABASE d; USE d; CREATE TABLE keyed (id INT AUTO_INCREMENT PRIMARY KEY, n INT); "
               f"INSERT INTO keyed (n) VALUES {', '.join(['(0)'] * ROWS)}; CREATE TABLE keyless (id INT, n INT); "
               "INSERT INTO keyless SELECT * FROM keyed")
    replica.replicate_from(source, tls=False)
    variable = "slave_parallel_threads" if source.is_mariadb else "replica_parallel_workers"
    results = Results()
    disk.slow(0.001)
    for tracking in {MYSQL_8_0: ["COMMIT_ORDER", "WRITESET"], MARIADB: ["optimistic", "conservative"]}.get(world.flavour, [""]):
        if source.is_mariadb:
            replica.sql(f"STOP REPLICA; SET GLOBAL slave_parallel_mode = {tracking}; START REPLICA")
        elif tracking:
            source.sql(f"SET GLOBAL binlog_transaction_dependency_tracking = {tracking}")
        for name, statement in STATEMENTS.items():
            for workers in [0] * source.is_mariadb + [4, 16, 32]:
                count = 3000 if name == "inserts" and workers and tracking != "COMMIT_ORDER" else 400
                replica.catch_up(source)
                replica.sql(f"STOP REPLICA; SET GLOBAL {variable} = {workers}; START REPLICA IO_THREAD")
                source.sql("USE d; " + "; ".join(statement.format(n=1 + n * 37 % ROWS) for n in range(count)))
                time.sleep(0.2)
                replica.sql("START REPLICA")
                began = now()
                replica.catch_up(source)
                results.add(f"{world.flavour} {tracking} {name}", f"{workers} workers", count / (now() - began))
    results.print()
