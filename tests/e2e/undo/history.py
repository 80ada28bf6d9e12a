"""A random history on a real server: tables, rows, a mistake, and what happened afterwards.

The seed and the flavour decide everything; even the clock is set. A snapshot follows each statement, and the
difference between two snapshots is what the model knows of that statement. A statement that breaks a key is
refused by the server, and is simply not part of the history.
"""

import contextlib
import itertools
import random

from harness import MYSQL_5_7, SqlError

from .model import Change, Transaction
from .schema import KEY_TEXT, NULL, random_tables

# NULL in a NOT NULL column, a duplicate (five ways), a foreign key (three ways), a number out of range
REFUSED = {1367, 6575, 1048, 1062, 1022, 1586, 1761, 1762, 1451, 1452, 1701, 1690}
SQL_MODE = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"  # not strict, so that zero dates and ENUM 0 get in


def read_snapshot(session, tables):
    """{table: {tag: {column: literal}}}"""
    snapshot = {}
    for table in tables:
        rows = session.sql(f"SET time_zone = '+00:00'; SELECT {table.select(table.columns)} FROM {table} ORDER BY tag")
        rows = [dict(zip(table.columns, map(as_text, row))) for row in rows]
        snapshot[table] = {row["tag"]: row for row in rows}
        assert len(snapshot[table]) == len(rows), f"a row of {table} is there twice: {rows}"
    return snapshot


def as_text(value):
    return value.decode() if isinstance(value, bytes) else value


class History:
    def __init__(self, site, seed):
        self.site, self.seed, self.database = site, seed, f"h{seed}"
        self.rng = random.Random(seed)
        self.script, self.transactions = [], []
        self.tags, self.numbers, self.ticks = itertools.count(1), itertools.count(0, 2), itertools.count(1)
        self.tables, audit = random_tables(self.rng, site.flavour)
        self.all_tables = audit + self.tables
        self.snapshot = {table: {} for table in self.all_tables}
        self.session, self.zone = None, "+00:00"

    def play(self):
        rng = self.rng
        self.connect(f"CREATE DATABASE {self.database}; ")
        self.set_globals()
        for table in self.all_tables:
            for statement in table.statements:
                self.send(statement)
        with self.transaction():
            for table in self.tables:
                for _ in range(2):  # the second time, rows can refer to those of the first
                    self.insert(table, rng.randint(2, 4))

        for n in range(rng.choice([1, 1, 1, 2, 3])):
            if n and rng.random() < 0.4:
                with self.transaction():
                    self.update_one(*self.victim())
            if n and rng.random() < 0.05:
                self.change_source()
            self.make_mistake()
        for _ in range(rng.choice([0, 1, 2, 3, 4, 6])):
            self.write_later()
            if rng.random() < 0.07:
                self.alter()
            if rng.random() < 0.02:
                self.change_source()
            if rng.random() < 0.03:
                self.send("FLUSH BINARY LOGS")

    def close(self):
        self.session.close()
        self.site.source.sql(f"DROP DATABASE {self.database}")

    @property
    def mistakes(self):
        return [transaction for transaction in self.transactions if transaction.is_mistake]

    # ---- talking to the server

    def connect(self, first=""):
        if self.session:
            self.session.close()
        self.session = self.site.source.connect()
        self.send(f"{first}USE {self.database}; SET NAMES utf8mb4, sql_mode = '{SQL_MODE}'")

    def send(self, text):
        self.script.append(f"{text};")
        return self.session.sql(text)

    def run(self, text):
        """Runs a statement of the open transaction, and notes what it has changed."""
        tick = next(self.ticks)
        text = f"SET timestamp = {1600000000 + tick}.25, time_zone = '{self.zone}', @audit = {tick * 1000}; {text}"
        try:
            self.send(text)
        except SqlError as error:
            if error.args[0] not in REFUSED:
                raise
            self.script[-1] = f"-- error {error.args[0]}: {text}"
            return
        if "sql_log_bin" in self.transactions[-1].settings:
            self.site.replica.catch_up(self.site.source)
            self.site.replica.sql(f"USE {self.database}; SET sql_mode = '{SQL_MODE}', sql_log_bin = 0; {text}")
        self.observe()

    def observe(self):
        before, self.snapshot = self.snapshot, read_snapshot(self.session, self.all_tables)
        transaction = self.transactions[-1]
        for table, rows in self.snapshot.items():
            for tag in dict.fromkeys([*before[table], *rows]):
                if before[table].get(tag) != rows.get(tag):
                    transaction.changes.append(Change(table, before[table].get(tag), rows.get(tag), transaction))

    @contextlib.contextmanager
    def transaction(self, is_mistake=False, **settings):
        transaction = Transaction(None, is_mistake, settings)
        self.transactions.append(transaction)
        self.zone = self.rng.choice(["+00:00"] * 4 + ["+05:30", "-11:00"])
        position = self.site.source.gtids()
        self.send("".join(f"SET {name} = {value}; " for name, value in settings.items()) + "BEGIN")
        yield transaction
        self.send(
            "COMMIT"
            + "".join(f"; SET {name} = {1 if name == 'sql_log_bin' else f'@@GLOBAL.{name}'}" for name in settings)
        )
        transaction.gtid = self.site.gtids_since(position)
        self.script.append(f"-- that was {transaction.gtid}{', a MISTAKE' * is_mistake}\n")

    def set_globals(self):
        rng = self.rng
        settings = {"time_zone": rng.choice(["'+00:00'", "'+00:00'", "'+09:00'"])}
        if self.site.flavour == MYSQL_5_7:
            settings["show_compatibility_56"] = "ON"  # for SHOW STATUS without the performance schema
        else:
            settings["binlog_row_metadata"] = rng.choice(["DEFAULT", "MINIMAL", "FULL"])
        if self.site.is_mariadb:
            settings.update(log_bin_compress=int(rng.random() < 0.2), log_bin_compress_min_len=10)
        text = "SET " + ", ".join(f"GLOBAL {name} = {value}" for name, value in settings.items())
        self.send(text)
        self.site.replica.sql(text)

    def random_settings(self, odd):
        """`odd` is the chance of each setting that takes something out of the binlog."""
        rng, settings = self.rng, {}
        if rng.random() < 3 * odd:
            settings["binlog_row_image"] = rng.choice(["MINIMAL", "NOBLOB", "NOBLOB"])
        if not self.site.source.has_old_words:
            if rng.random() < 0.2:
                settings["binlog_transaction_compression"] = "ON"
            if rng.random() < 2 * odd:
                settings["binlog_row_value_options"] = "PARTIAL_JSON"
        return settings

    def change_source(self):
        self.script.append("-- the replica becomes the source")
        self.site.change_source()
        self.connect()

    # ---- choosing

    def rows(self, table):
        return list(self.snapshot[table].values())

    def mistaken(self):
        return [
            change for transaction in self.mistakes for change in transaction.changes if change.table in self.tables
        ]

    def victim(self):
        """A table and one of its rows, or None; most often a row of the mistake."""
        rows = [
            (change.table, self.snapshot[change.table][change.tag])
            for change in self.mistaken()
            if change.tag in self.snapshot[change.table]
        ]
        if rows and self.rng.random() < 0.7:
            return self.rng.choice(rows)
        table = self.rng.choice(self.tables)
        return table, self.rng.choice(self.rows(table) or [None])

    def some_rows(self, table, alias=""):
        """A WHERE clause, or none."""
        tags = [tag for tag in self.snapshot[table] if self.rng.random() < 0.5]
        return f"WHERE {alias}tag IN ({', '.join(tags)})" if tags and self.rng.random() < 0.8 else ""

    def value(self, table, name):
        column = table.columns[name]
        if column.nullable and self.rng.random() < 0.15:
            return NULL
        values = column.type.values
        return values(next(self.numbers)) if callable(values) else self.rng.choice(values)

    def look_alike(self, table, name, literal):
        """Sometimes other bytes, which many collations take for the same value."""
        if table.columns[name].type.read != KEY_TEXT or literal == NULL:
            return literal
        return self.rng.choice([literal, literal.replace("k", "K"), literal[:-1] + " '"])

    def reference(self, link, parent=None):
        parent = parent or self.rng.choice(self.rows(link.parent)[::2] + [None])  # the others have no children
        return {name: parent[theirs] if parent else NULL for name, theirs in zip(link.columns, link.parent_columns)}

    def new_row(self, table):
        row = {name: self.value(table, name) for name in table.columns if name not in ("stamp", "version")}
        row["tag"] = str(next(self.tags))
        for link in table.parents:
            row.update(self.reference(link))
        others = self.rows(table)
        if len(table.key) > 1 and others and self.rng.random() < 0.5:
            row["k0"] = self.rng.choice(others)["k0"]
        return row

    def assignments(self, table, alias=""):
        rng, values = self.rng, {}
        for name in rng.sample(table.plain, rng.choice([1, 1, 2, 3])):
            values[name] = self.value(table, name)
            if name == "n":
                values[name] = f"{alias}n + {rng.randint(1, 99)}"
            elif table.columns[name].type.sql == "JSON" and rng.random() < 0.5:
                values[name] = f"JSON_REPLACE({alias}`{name}`, '$.d', {rng.randint(1, 99)})"
        if table.parents and rng.random() < 0.25:
            values.update(self.reference(rng.choice(table.parents)))
        return ", ".join(f"{alias}`{name}` = {value}" for name, value in values.items())

    # ---- statements

    def write(self, verb, table, *rows, more=""):
        self.run(
            f"{verb} INTO {table} ({', '.join(f'`{name}`' for name in rows[0])}) VALUES "
            + ",\n  ".join(f"({', '.join(row.values())})" for row in rows)
            + more
        )

    def assign(self, table, row, values):
        self.run(
            f"UPDATE {table} SET {', '.join(f'`{name}` = {value}' for name, value in values.items())} "
            f"WHERE tag = {row['tag']}"
        )

    def insert(self, table, count=1):
        self.write("INSERT", table, *(self.new_row(table) for _ in range(count)))

    def update_one(self, table, row):
        if row:
            self.run(f"UPDATE {table} SET {self.assignments(table)} WHERE tag = {row['tag']}")

    def delete_one(self, table, row):
        self.run(f"DELETE FROM {table} WHERE tag = {row['tag']}")

    def update_many(self, table, _):
        self.run(f"UPDATE {table} SET {self.assignments(table)} {self.some_rows(table)}")

    def delete_many(self, table, _):
        where = self.some_rows(table)
        if table.children and self.rng.random() < 0.7:
            for link in table.children:
                if link.child is not table:
                    self.run(f"DELETE FROM {link.child}")
        self.run(f"DELETE FROM {table} {where} ORDER BY tag DESC")

    def insert_many(self, table, _):
        self.insert(table, self.rng.randint(1, 4))

    def insert_family(self, table, _):
        parent = self.new_row(table)
        self.write("INSERT", table, parent)
        for link in table.children:
            self.write("INSERT", link.child, {**self.new_row(link.child), **self.reference(link, parent)})

    def change_key(self, table, row, keys=None):
        name = self.rng.choice(self.rng.choice(keys or [table.key or ["k0"], *table.uniques]))
        # A replica of MySQL 9.7 cannot apply the cascade of a change from 'k' to 'K'.
        alike = row[name] if table.children and self.site.logs_cascades else self.look_alike(table, name, row[name])
        self.assign(
            table, row, {name: alike if alike != row[name] and self.rng.random() < 0.5 else self.value(table, name)}
        )

    def shift_keys(self, table, row):
        """Each row takes the value that its neighbour had, so the order of the undo matters."""
        names = [name for name, *_ in [table.key or ["k0"], *table.uniques] if "INT" in table.columns[name].type.sql]
        if not names:
            return self.swap_keys(table, row)
        name = self.rng.choice(names)
        values = sorted(int(other[name]) for other in self.rows(table) if other[name] != NULL)
        step = min((b - a for a, b in zip(values, values[1:]) if b > a), default=1)
        self.run(f"UPDATE {table} SET {name} = {name} + {step} ORDER BY {name} DESC")

    def swap_keys(self, table, row):
        name = self.rng.choice([table.key or ["k0"], *table.uniques])[-1]
        other = self.rng.choice(self.rows(table))
        for each, value in (row, self.value(table, name)), (other, row[name]), (row, other[name]):
            self.assign(table, each, {name: value})

    def replace(self, table, row):
        """The server logs REPLACE as an UPDATE, or as a DELETE and an INSERT. Its counter tells which."""

        def deletes():
            return self.session.sql("SHOW SESSION STATUS LIKE 'Handler_delete'")

        # MySQL 9.7 keeps the children of a replaced row, its replica deletes them, and replication breaks.
        if not table.key or table.children and self.site.logs_cascades:
            return
        self.zone = "+00:00"  # that of the snapshot, or a TIMESTAMP in the key would name another row
        changes, before, count = self.transactions[-1].changes, deletes(), len(self.transactions[-1].changes)
        self.write("REPLACE", table, {**self.new_row(table), **{name: row[name] for name in ["tag", *table.key]}})
        if deletes() != before and not self.script[-1].startswith("--"):
            changes[count:] = [
                change for change in changes[count:] if (change.table, change.tag) != (table, row["tag"])
            ]
            changes += [
                Change(table, row, None, self.transactions[-1]),
                Change(table, None, self.snapshot[table][row["tag"]], self.transactions[-1]),
            ]

    def upsert(self, table, row):
        self.write(
            "INSERT",
            table,
            {**self.new_row(table), **{name: row[name] for name in table.key}},
            self.new_row(table),
            more=f" ON DUPLICATE KEY UPDATE {self.assignments(table)}",
        )

    def delete_and_insert(self, table, row):
        self.delete_one(table, row)
        self.write("INSERT", table, {**self.new_row(table), **{name: row[name] for name in table.key}})

    def two_tables(self, table, row):
        other = self.rng.choice(self.tables)
        if other is table:
            return self.update_many(table, row)
        tables, where = f"{table} a, {other} b", self.some_rows(other, "b.") or "WHERE TRUE"
        self.run(
            self.rng.choice(
                [
                    f"UPDATE {tables} SET {self.assignments(table, 'a.')}, {self.assignments(other, 'b.')}",
                    f"DELETE a, b FROM {tables}",
                ]
            )
            + f" {where} AND a.tag = {row['tag']}"
        )

    def set_stamp(self, table, row):
        if table.stamp:
            self.assign(table, row, {"stamp": f"'2011-11-11 11:11:{self.rng.randrange(60):02}'"})

    def roll_back_a_part(self, table, row):
        changes, snapshot = self.transactions[-1].changes[:], self.snapshot
        self.send("SAVEPOINT s")
        self.update_many(table, row)
        self.send("ROLLBACK TO s")
        self.transactions[-1].changes, self.snapshot = changes, snapshot

    # ---- the mistake, and later writes

    def make_mistake(self):
        rng = self.rng
        kinds = (
            [self.update_many] * 7
            + [self.delete_many, self.insert_many, self.change_key, self.update_one] * 2
            + [
                self.delete_one,
                self.insert_family,
                self.shift_keys,
                self.swap_keys,
                self.replace,
                self.upsert,
                self.delete_and_insert,
                self.two_tables,
                self.set_stamp,
                self.roll_back_a_part,
            ]
        )
        if rng.random() < 0.005 and self.rows(self.tables[0]):
            with self.transaction(True, binlog_format="STATEMENT"):
                self.assign(self.tables[0], self.rows(self.tables[0])[0], {"n": "n + 1"})
            return
        with self.transaction(True, **self.random_settings(0.005)) as transaction:
            statements = rng.choice([1, 1, 2, 3, 5])
            least = rng.choice([1, 2, 3, 3])
            while statements > 0 or len({(change.table, change.tag) for change in transaction.changes}) < least:
                statements -= 1
                table, row = self.victim()
                (rng.choice(kinds) if row else self.insert_many)(table, row)

    def write_later(self):
        rng, (table, row) = self.rng, self.victim()
        if row and rng.random() < 0.15:  # the binlog has no rows of these
            with self.transaction(
                **rng.choice([{"sql_log_bin": 0}, {"sql_log_bin": 0}, {"binlog_format": "STATEMENT"}])
            ):
                rng.choice([self.update_one, self.update_one, self.delete_one, self.take_old_key])(table, row)
            return
        kinds = (
            [self.update_one] * 5
            + [self.take_old_key, self.add_child, self.remove_parent, self.repair] * 2
            + [
                self.update_many,
                self.delete_one,
                self.insert_many,
                self.change_key,
                self.replace,
                self.delete_and_insert,
            ]
        )
        with self.transaction(**self.random_settings(0.05)):
            for _ in range(rng.choice([1, 1, 2])):
                table, row = self.victim()
                (rng.choice(kinds) if row else self.insert_many)(table, row)

    def take_old_key(self, *_):
        """A new row gets a unique value that a row had before the mistake."""
        choices = [
            (change, names)
            for change in self.mistaken()
            if change.before
            for names in [change.table.key, *change.table.uniques]
            if change.columns & set(names)
        ]
        if choices:
            change, names = self.rng.choice(choices)
            self.write(
                "INSERT",
                change.table,
                {
                    **self.new_row(change.table),
                    **{name: self.look_alike(change.table, name, change.before[name]) for name in names},
                },
            )

    def add_child(self, *_):
        choices = [
            (change, link)
            for change in self.mistaken()
            if change.after
            for link in change.table.children
            if change.columns & set(link.parent_columns)
        ]
        if choices:
            change, link = self.rng.choice(choices)
            self.write("INSERT", link.child, {**self.new_row(link.child), **self.reference(link, change.after)})

    def remove_parent(self, *_):
        choices = [
            (link.parent, parent)
            for change in self.mistaken()
            if change.before
            for link in change.table.parents
            if change.columns & set(link.columns)
            for parent in self.rows(link.parent)
            if link.parent.fold(parent, link.parent_columns) == change.table.fold(change.before, link.columns)
        ]
        if choices:
            self.rng.choice([self.delete_one, self.delete_one, self.change_key])(*self.rng.choice(choices))

    def repair(self, *_):
        """Somebody takes back one change by hand."""
        if not self.mistaken():
            return
        change = self.rng.choice(self.mistaken())
        if not change.before:
            self.delete_one(change.table, change.after)
        elif change.after:
            self.assign(change.table, change.after, {name: change.before[name] for name in sorted(change.columns)})
        elif change.tag not in self.snapshot[change.table]:
            self.write("INSERT", change.table, change.before)

    def alter(self):
        rng, table, n = self.rng, self.rng.choice(self.tables), next(self.ticks)
        harmless = [
            f"ANALYZE TABLE {table}",
            f"OPTIMIZE TABLE {table}",
            f"CREATE INDEX i{n} ON {table} (n, tag)",
            f"ALTER TABLE {table} ADD INDEX i{n} (tag)",
            f"CREATE TABLE {table}_{n} LIKE {table}",
            f"CREATE TRIGGER later{n} BEFORE UPDATE ON {table} FOR EACH ROW SET NEW.n = NEW.n + 1000",
        ]
        harmful = [
            f"ALTER TABLE {table} ADD COLUMN added{n} INT FIRST",
            f"TRUNCATE {table}",
            f"/* moved */ alter table `{self.database}`.`{table}` MODIFY tag INT NOT NULL AFTER n",
            f"RENAME TABLE {table} TO away, away TO {table}",
        ]
        text = rng.choice(harmless * 3 + harmful)
        if "MODIFY" in text and table.generated:  # some servers cannot move a column of an expression
            text = harmful[0]
        with self.transaction() as transaction:
            self.run(text)
            if text in harmful and not self.script[-1].startswith("--"):
                transaction.altered = table
        table.has_triggers |= "TRIGGER" in text
