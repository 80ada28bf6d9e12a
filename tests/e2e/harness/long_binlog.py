"""Gives a MySQL server the binlog of a large, old installation within seconds: many bytes, files or UUIDs."""

import random

from .programs import built

OWN_UUID = "ffffffff-0000-0000-0000-000000000001"  # of the transactions that tests/e2e/long_binlog.c writes
SERIAL = 0x5A5B5C5D << 32  # an inserted BIGINT from here on gets a new value in each repetition


def former_sources(count):
    """A GTID set with that many UUIDs, each with three intervals. 500 of them are 44 kB of text."""
    return ",".join(
        f"{n:08x}-1111-1111-1111-111111111111:1-{4000000 + n}:5000001-{9000000 + n}:10000001-{14000000 + n}"
        for n in range(1, count + 1)
    )


def sysbench_rows(server, rows_per_transaction=1, rows=1000):
    """Creates the table ballast.sb without logging it, and returns statements that fill it as sysbench does."""

    def digits(groups):
        return "-".join(f"{random.randrange(10**11):011}" for _ in range(groups))

    server.locally(
        "CREATE DATABASE IF NOT EXISTS ballast; CREATE TABLE IF NOT EXISTS ballast.sb "
        "(id BIGINT PRIMARY KEY, k INT, c CHAR(120), pad CHAR(60), KEY (k))"
    )
    values = [f"({SERIAL + n}, {n * 7919 % 100000}, '{digits(10)}', '{digits(5)}')" for n in range(rows)]
    return "; ".join(
        f"INSERT INTO ballast.sb VALUES {', '.join(values[n : n + rows_per_transaction])}"
        for n in range(0, rows, rows_per_transaction)
    )


def replace_binlog(server, files=1, file_size=0, uuids=0, sample=None):
    """Restarts a server with another binlog and GTID set. Call this before anything replicates from the server.

    Each file begins after former_sources(uuids), and is filled to `file_size` bytes with repetitions of `sample`:
    statements that change rows, by default sysbench_rows(). The tables get only one of these repetitions. The start
    adds one more file. Returns the number of transactions, whose GTIDs are OWN_UUID:1 and so on.
    """
    world, directory = server.world, server.dir / "binlog"
    sample = sample or (sysbench_rows(server) if file_size else "DO 0")
    server.sql(f"FLUSH BINARY LOGS; {sample}; FLUSH BINARY LOGS", timeout=600)
    kept = server.dir / "sample"
    kept.write_bytes(server.binlogs()[-2].read_bytes())
    server.sql("RESET BINARY LOGS AND GTIDS")
    server.stop()
    for file in directory.iterdir():
        file.unlink()
    gtids = world.file(f"{server}-gtids", former_sources(uuids))
    count = world.run(built("tests/e2e/long_binlog"), kept, directory, files, file_size, gtids, timeout=3600).out
    server.start()
    return int(count)


def extend_binlog(server, files, file_size):
    """Like replace_binlog, but the files follow those that the server has. Call it only once for a server."""
    world = server.world
    server.sql(f"FLUSH BINARY LOGS; {sysbench_rows(server)}; FLUSH BINARY LOGS", timeout=600)
    kept, gtids = server.binlogs(), world.file(f"{server}-gtids", server.gtids())
    server.stop()
    world.run(
        built("tests/e2e/long_binlog"),
        kept[-2],
        server.dir / "binlog",
        files,
        file_size,
        gtids,
        len(kept),
        timeout=3600,
    )
    server.start()
