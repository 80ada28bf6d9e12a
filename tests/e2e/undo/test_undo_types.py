"""`holdfast undo` and the types of columns: a value in the binlog equals the one in the table, and the columns of a
table are taken for those of the binlog if, and only if, they are."""

import json

from harness import ALL, BOTH, MARIADB, MARIADB_11, MYSQL, MYSQL_8_0, flavours
from harness.values import all_columns
from undo.test_log_show import Log, create_tables, draw, insert_rows, new_rng, snapshot, tables_with_hidden_columns


def undo(log, gtid, *words):
    result = log.node.holdfast("--format", "json", "undo", gtid, "--db-user", "ops", *words, check=False, quiet=True)
    return json.loads(result.out)


def check_round_trips(log, rng, columns):
    tables = create_tables(log, rng, columns)

    def state():
        return {name: snapshot(log, name, table) for name, table in tables.items()}

    def take_back(gtid):
        result = undo(log, gtid, "--apply", "--yes")
        assert result["ok"], {tables[c["table"][5:]].get(c["column"], [c])[0] for c in result["conflicts"]} or result
        return result["committed"][0]

    log.session.sql("BEGIN")
    for name, table in tables.items():
        insert_rows(log, rng, name, table, 20)
    gtid, inserted = log.commit("COMMIT"), state()
    gtid = take_back(gtid)
    assert not any(state().values())
    take_back(gtid)
    assert state() == inserted

    log.session.sql("BEGIN")
    for name, table in tables.items():
        log.session.sql(f"UPDATE {name} SET " + ", ".join(f"{c} = {draw(rng, column)}" for c, column in table.items()))
    take_back(log.commit("COMMIT"))
    assert state() == inserted


@flavours(full=BOTH, soak=ALL)
def test_values_of_every_type_are_restored(world):
    log, rng = Log(world), new_rng(world)
    for metadata in None, "FULL":
        log.metadata(metadata)
        check_round_trips(log, rng, all_columns(rng, world.flavour))


@flavours(full=MARIADB)
def test_times_in_the_old_formats_are_restored(world):
    log, rng = Log(world, options=["--mysql56-temporal-format=OFF"]), new_rng(world)
    check_round_trips(log, rng, [column for column in all_columns(rng, MARIADB) if column.kind == "time"])


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11, MYSQL_8_0])
def test_hidden_columns_are_no_change_of_a_table(world):
    log = Log(world)
    log.metadata("FULL")
    for table, gtid in tables_with_hidden_columns(log):
        result = undo(log, gtid)
        assert result["refusal"] in (None, "engine", "no_key"), f"{table}: {result}"


@flavours(full=BOTH)
def test_each_fact_of_the_binlog_is_compared_with_the_table(world):
    log = Log(world)
    log.metadata("FULL")
    changes = [
        ("INT", "d INT"),
        ("INT", "c INT UNSIGNED"),
        ("TEXT", "c TEXT COLLATE utf8mb4_bin"),
        ("ENUM('a', 'b')", "c ENUM('b', 'a')"),
        ("SET('a')", "c SET('a', 'b')"),
        ("ENUM('a')", "c ENUM('a') CHARSET latin1"),
    ]
    changes += [("TEXT", "c TEXT COMPRESSED")] * log.source.is_mariadb
    for i, (old, new) in enumerate(changes):
        gtid = log.commit(f"CREATE TABLE t{i} (id INT PRIMARY KEY, c {old}); INSERT INTO t{i} VALUES (1, 1)")
        assert undo(log, gtid)["ok"]
        log.source.sql(f"SET sql_log_bin = 0; ALTER TABLE shop.t{i} CHANGE c {new}")
        assert undo(log, gtid)["refusal"] == "schema", new
