"""Random histories: `holdfast undo` does exactly what an independent model of docs/recovery.md#undo-a-transaction predicts.

A history that fails is printed as SQL. HOLDFAST_SEED=7 plays that history alone, and HOLDFAST_SEED=100-199 these.
"""

import collections
import os
import time
import traceback

import pytest

from harness import BOTH, MARIADB, MARIADB_11, MYSQL, MYSQL_5_7, MYSQL_8_0, MYSQL_8_4, flavours, rounds
from undo.history import History, as_text, read_snapshot
from undo.model import PRESENT_TIME, Prediction, Transaction, starts_cascade
from undo.site import Site


class Trial:
    """Undoes the mistake of one history, with random options, and checks each answer against the model."""

    def __init__(self, history, seen):
        self.history, self.site, self.rng, self.seen = history, history.site, history.rng, seen
        self.words = [transaction.gtid for transaction in history.mistakes]
        self.rng.shuffle(self.words)
        self.tables, self.ignored = None, []
        touched = [
            table
            for table in history.all_tables
            if any(change.table is table for mistake in history.mistakes for change in mistake.changes)
        ]
        if len(touched) > 1 and self.rng.random() < 0.3:
            self.tables = self.rng.sample(touched, len(touched) - 1)
            self.words += ["--table", ",".join(f"{history.database}.{table}" for table in self.tables)]
        if any("version" in table.columns for table in self.tables or touched) and self.rng.random() < 0.6:
            self.ignored = ["version"]
            self.words += ["--ignore-column", "version"]

    def undo(self, *words):
        self.history.script.append(f"-- holdfast undo {' '.join(words)}")
        report = self.site.undo(*words, quiet=True)
        self.history.script.append(f"-- {report}")
        return report

    def run(self):
        """Returns whether the history has ended in an undo."""
        rng, history = self.rng, self.history
        apply = ["--apply", "--yes"] + ["--batch", str(rng.randint(1, 4))] * (rng.random() < 0.25)
        model = self.check_without_effect(*rng.choice([[], apply] if self.is_stopped() else [[]]))
        if not model:
            return False
        self.seen.update(f"conflict {min(row.reasons)}" for row in model.conflicts)
        if model.conflicts:
            self.words.append("--skip-conflicts")

        before, began, position = history.snapshot, time.time(), self.site.source.gtids()
        by_sql = rng.random() < 0.25 and self.apply_sql(model)
        if not by_sql:
            report = self.undo(*self.words, *apply)
            assert report["ok"] and not report["dry_run"], report.get("error")
            self.check_report(report)
            self.seen["--batch" if "--batch" in apply else "--apply"] += 1
        history.transactions.append(Transaction(self.site.gtids_since(position)))
        history.observe()
        self.check_tables(model, began)
        self.check_copies()
        if history.snapshot == before:
            self.seen["nothing to restore"] += 1
            return False

        if rng.random() < 0.4:
            self.check_second_run(apply)
        if rng.random() < 0.4 and not by_sql:
            self.check_undo_of_undo(report["committed"], model, before)
        return True

    def is_stopped(self):
        model = Prediction(self.history, self.tables, self.ignored)
        return model.must_refuse or any(row.reasons == {"changed"} for row in model.conflicts)

    def check_without_effect(self, *words):
        """Returns the model's prediction, or None after a refusal."""
        position = self.site.source.gtids()
        report = self.undo(*self.words, *words)
        model = self.check_report(report)
        assert report["committed"] == [] and self.site.source.gtids() == position
        assert read_snapshot(self.history.session, self.history.all_tables) == self.history.snapshot
        return model

    # ---- the report

    def read_conflict(self, conflict):
        """Returns the table, and the key as in a snapshot. The server reads the literals."""
        table = next(
            table for table in self.history.all_tables if conflict["table"] == f"{self.history.database}.{table}"
        )
        columns = ", ".join(f"{name} {table.columns[name].type.sql} NULL" for name in table.key)
        (key,) = self.history.session.sql(
            f"SET sql_log_bin = 0, time_zone = '+00:00'; CREATE TEMPORARY TABLE reported ({columns}); "
            f"INSERT INTO reported SET {conflict['key']}; SELECT {table.select(table.key)} FROM reported; "
            "DROP TEMPORARY TABLE reported; SET sql_log_bin = 1"
        )
        return table, tuple(map(as_text, key))

    def check_report(self, report):
        reported = [self.read_conflict(conflict) for conflict in report["conflicts"]]
        model = Prediction(self.history, self.tables, self.ignored, reported)
        self.history.script.append(f"-- the model: refusals {model.must_refuse or ''} {model.rows}")
        if model.must_refuse or report["refusal"] not in (None, "conflicts"):
            assert report["refusal"] in model.may_refuse and not report["ok"]
            self.seen[f"refusal {report['refusal']}"] += 1
            return None

        assert report["ok"] or report["refusal"], report["error"]
        expected = model.conflicts
        for conflict, (table, key) in zip(report["conflicts"], reported):
            rows = sorted(
                (
                    row
                    for row in expected
                    if row.table is table and key in row.keys and conflict["reason"] in row.reasons
                ),
                key=lambda row: row.keys.index(key),
            )
            assert rows, f"the model has no such conflict: {conflict}"
            assert conflict["gtid"] in rows[0].causes, f"wrong cause: {conflict}"
            expected.remove(rows[0])
        assert not expected, "these conflicts are not reported"
        assert report["conflict_count"] == len(model.conflicts)
        stopped = model.conflicts and "--skip-conflicts" not in self.words
        assert (report["ok"], report["refusal"]) == ((False, "conflicts") if stopped else (True, None))
        assert report["transactions"] == len(self.history.mistakes) or self.tables

        if all(len(row.changes) == 1 for row in model.rows) and not self.ignored:
            counts = collections.Counter(
                (
                    f"{self.history.database}.{row.table}",
                    {
                        "restore": "update" if row.old and row.new else "insert" if row.old else "delete",
                        "done": "done",
                        "conflict": "conflicts",
                    }[row.verdict],
                )
                for row in model.rows
                if row.verdict != "restore" or report["dry_run"] or not stopped
            )
            assert counts == {
                (table["table"], name): count
                for table in report["tables"]
                for name, count in table.items()
                if name != "table" and count
            }
        return model

    # ---- the tables

    def check_tables(self, model, began):
        """The tables are as just before the undo, with the mistake's cells set back."""
        for table, expected in model.result().items():
            rows = self.history.snapshot[table]
            assert sorted(rows) == sorted(values["tag"] for values, _ in expected), f"the rows of {table}"
            for values, row in expected:
                actual = dict(rows[values["tag"]])
                if table.stamp and row and self.is_since(table, actual, began):
                    actual[table.stamp] = PRESENT_TIME
                if row and len(row.changes) > 1 and any(not change.after for change in row.changes):
                    # Deleted, and also updated or inserted: the rules for an insert or for an update may hold.
                    for name in {table.stamp, *self.ignored} & set(actual):
                        if actual[name] in [
                            PRESENT_TIME,
                            *(change.before[name] for change in row.changes if change.before),
                        ]:
                            actual[name] = values[name]
                wrong = {
                    name: (actual[name][:80], value[:80]) for name, value in values.items() if actual[name] != value
                }
                assert not wrong, f"{table}, tag {values['tag']}: (is, should be) {wrong}"

    def is_since(self, table, row, began):
        """A DATETIME has the time of the server's zone, and a snapshot shows a TIMESTAMP in UTC."""
        zone = "@@GLOBAL.time_zone" if "DATETIME" in table.columns[table.stamp].type.sql else "'+00:00'"
        return (
            began - 1
            <= self.history.session.value(f"SET time_zone = {zone}; SELECT UNIX_TIMESTAMP({row[table.stamp]})")
            <= time.time() + 1
        )

    def check_copies(self):
        """The replica equals the source. On both, generated columns and their indexes fit the other columns."""
        self.site.replica.catch_up(self.site.source, 20)
        with self.site.replica.connect(database=self.history.database) as replica:
            assert read_snapshot(replica, self.history.all_tables) == self.history.snapshot
            for session in (self.history.session, replica):
                for table in self.history.tables:
                    for name, expression in table.generated.items():
                        assert sorted(session.sql(f"SELECT {name} FROM {table}")) == sorted(
                            session.sql(f"SELECT {expression} FROM {table}")
                        ), f"{table}.{name} is stale"
                    if table.generated:
                        assert session.sql(f"CHECK TABLE {table}")[-1][-1] == "OK"

    # ---- other ways, and what may follow

    def apply_sql(self, model):
        """Returns False if --sql is refused."""
        must_refuse, may_refuse = model.sql_refusal()
        result = self.site.world.run(*self.site.command(*self.words, "--sql"), check=False, quiet=True)
        self.history.script.append(f"/* --sql:\n{result.text[:20000]}*/")
        if result.status or must_refuse:
            assert may_refuse and result.status == 1 and "COMMIT" not in result.out
            self.seen["refusal sql"] += 1
            return False
        self.site.run_script(result.out, quiet=True)
        self.seen["--sql"] += 1
        return True

    def check_second_run(self, apply):
        position = self.site.source.gtids()
        report = self.undo(*self.words, *apply)
        assert report["ok"] and report["committed"] == [] and self.site.source.gtids() == position
        assert read_snapshot(self.history.session, self.history.all_tables) == self.history.snapshot
        assert report["conflict_count"] == 0 or "--skip-conflicts" in self.words
        self.seen["second run"] += 1

    def check_undo_of_undo(self, gtids, model, before):
        def without_stamps(snapshot):
            return {
                table: {tag: {**row, "stamp": None} for tag, row in rows.items()} for table, rows in snapshot.items()
            }

        report = self.undo(*gtids, "--apply", "--yes")
        if report["refusal"] == "cascade" and not self.site.logs_cascades:
            assert any(starts_cascade(change.table, change.after, change.before) for change in model.changes)
            return
        assert report["ok"]
        self.history.observe()
        assert without_stamps(self.history.snapshot) == without_stamps(before)
        self.check_copies()
        self.seen["undo of the undo"] += 1


def play(world, count):
    first, _, last = os.environ.get("HOLDFAST_SEED", "").partition("-")
    seeds = range(int(first), int(last or first) + 1) if first else rounds(count)
    site, seen, failed = Site(world, replica=True), collections.Counter(), []
    for seed in seeds:
        history = History(site, seed)
        try:
            history.play()
            seen["ends in an undo"] += Trial(history, seen).run()
        except Exception as error:
            failed.append(f"HOLDFAST_SEED={seed}: {(str(error) or repr(error)).splitlines()[0][:300]}")
            print(f"\n-- HOLDFAST_SEED={seed}", *history.script, traceback.format_exc(), sep="\n")
            if len(failed) == 10 or not site.replica.replicates():
                break
        history.close()
    print(f"{len(seeds)} histories:", dict(sorted(seen.items())))
    assert not failed, "\n".join(failed)
    assert first or seen["ends in an undo"] >= len(seeds) * 4 / 5
    return seen


@flavours(default=MYSQL, full=MARIADB)
def test_a_few_random_histories_are_undone_as_the_model_predicts(world):
    play(world, 15)


@pytest.mark.timeout(3600)
@flavours(soak=BOTH)
def test_500_random_histories_are_undone_as_the_model_predicts(world):
    play(world, 500)


@pytest.mark.timeout(1200)
@flavours(full=MYSQL_8_4, soak=[MARIADB_11, MYSQL_8_0, MYSQL_5_7])
def test_100_random_histories_are_undone_on_the_other_servers(world):
    play(world, 100)
