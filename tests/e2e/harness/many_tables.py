"""Gives the servers of a test very many empty tables.

Creating 50,000 tables takes many minutes. So each data directory is made once, and kept beside the server's own
template in the cache of servers/fetch, as tables-N-COLUMNS-PER_SCHEMA. It may be deleted at any time. The copies are
sparse: a table takes about 40 kB on each server.
"""

import fcntl
import shutil

from .programs import need
from .server import Server

TYPES = ("INT", "VARCHAR(20)", "DATETIME", "DECIMAL(10,2)")


def use_many_tables(world, tables, columns=12, per_schema=25):
    """All servers that the world makes from now on have these tables. Returns their names, in order.

    The first column is `id BIGINT PRIMARY KEY`, and the others may be NULL. No binlog mentions the tables.
    """
    names = [f"tenant_{n // per_schema:04}.items_{n % per_schema:05}" for n in range(tables)]
    kept = need(world.flavour) / f"tables-{tables}-{columns}-{per_schema}"
    with open(kept.with_name(f".{kept.name}.lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not kept.exists():
            make_template(world, names, columns, kept)
    world.data_template = kept
    return names


def make_template(world, names, columns, kept):
    server = Server(
        world,
        "template",
        world.flavour,
        options=[
            "--innodb-flush-method=nosync",
            "--loose-debug-no-sync",
            "--innodb-flush-log-at-trx-commit=0",
            "--innodb-doublewrite=0",
            "--innodb-buffer-pool-size=512M",
            "--innodb-strict-mode=0",
        ],
    )
    server.start()
    body = "".join(f", attribute_{n:03} {TYPES[n % len(TYPES)]}" for n in range(1, columns))
    with server.connect() as session:
        session.sql("SET sql_log_bin = 0")
        for schema in sorted({name.split(".")[0] for name in names}):
            session.sql(f"CREATE DATABASE {schema}")
        for name in names:
            session.sql(f"CREATE TABLE {name} (id BIGINT PRIMARY KEY{body})")
    server.process.stop(1800)
    (server.dir / "data/auto.cnf").unlink(missing_ok=True)
    unfinished = kept.with_name(f".{kept.name}.new")
    shutil.rmtree(unfinished, ignore_errors=True)
    world.run("cp", "-r", "--sparse=always", server.dir / "data", unfinished, timeout=1800, quiet=True)
    unfinished.rename(kept)
    shutil.rmtree(server.dir / "data")
