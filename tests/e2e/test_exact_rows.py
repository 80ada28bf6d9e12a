"""Values of every type, and the history of a table: the comparison sees each difference, and a dump makes none."""
import random

import pytest
from harness import ALL, MARIADB_11, MYSQL, MYSQL_5_7, flavours
from harness.values import all_columns
from test_log_show import draw
from test_replica_add import Site

LOOSE = "SET sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00'"


def make_all_types(source):
    """Returns the tables of the database `types`, each with its columns."""
    rng = random.Random(1)
    columns = all_columns(rng, source.world.flavour)
    tables = {f"types.t{at}": {f"c{i}": column for i, column in enumerate(columns[at:at + 23])}
              for at in range(0, len(columns), 23)}
    with source.connect() as session:
        session.sql(f"{LOOSE}; CREATE DATABASE types CHARACTER SET utf8mb4")
        for name, table in tables.items():
            session.sql(f"CREATE TABLE {name} (id INT, {', '.join(f'{c} {column.type}' for c, column in table.items())})")
            session.sql(f"INSERT INTO {name} VALUES " + ", ".join(
                f"({i}, {', '.join(str(c.edges[i]) if i < len(c.edges) else draw(rng, c) for c in table.values())})"
                for i in range(40)))
    return tables


@flavours(full=[MYSQL, MYSQL_5_7, MARIADB_11], soak=ALL)
@pytest.mark.timeout(600)
def test_the_comparison_sees_differences_that_the_text_of_a_value_hides(world):
    site = Site(world)
    source = site.source
    make_all_types(source)
    pairs = [("FLOAT", "16777215", "16777200"), ("DOUBLE", "-1.2345678901234567e-100", "-1.2345678901234569e-100"),
             ("ENUM('', 'a')", "1", "0")]
    if not source.is_mariadb:
        pairs += [("JSON", "JSON_ARRAY(DATE '2026-02-28')", "JSON_ARRAY('2026-02-28')")]
    changes = {}
    for i, (type_, right, wrong) in enumerate(pairs):
        source.sql(f"CREATE TABLE shop.t{i} (c {type_}); INSERT INTO shop.t{i} VALUES ({right})")
        changes[f"t{i}"] = f"UPDATE shop.t{i} SET c = {wrong}"
    if source.is_mariadb:
        source.sql("CREATE TABLE shop.price (p INT) WITH SYSTEM VERSIONING; INSERT INTO shop.price VALUES (1); "
                   "UPDATE shop.price SET p = 2")
        changes["price"] = "DELETE HISTORY FROM shop.price"
    replica = site.replica("db2")
    rejoin = "source", "rejoin", replica.address, "--target-user", "ops"
    compare_all = f"ALTER SERVER {replica.port} SET unfinished = 4"  # as after a copy
    site.cluster.any().sql(compare_all)
    site.cluster.holdfast(*rejoin, quiet=True)
    for table, change in changes.items():
        replica.locally(f"{LOOSE}; {change}")
        site.cluster.any().sql(compare_all)
        site.cluster.refused(f"`{table}` differs", *rejoin)
        source.sql(f"DROP TABLE shop.{table}")
        replica.sql("START REPLICA")
        replica.catch_up(source)
