"""What docs/recovery.md#undo-a-transaction says that an undo does. The model sees snapshots and statements, never a binlog.

1. The changes of the mistake are joined into one Row for each row that they touched.
2. Each Row is compared with the present snapshot: it is done, a conflict, or to be restored.
3. All that are to be restored are set back in a copy of the snapshot. One that breaks a unique or a foreign key
   there is a conflict too. It stays as it is, which may stop others, so this step is repeated.

Where the page allows two answers, the model takes the one that the command gave, and holds it to the consequences.
"""

from dataclasses import dataclass, field

CASCADING = ("CASCADE", "SET NULL")
PRESENT_TIME = "the present time"


@dataclass
class Change:
    table: object
    before: dict  # None: inserted
    after: dict  # None: deleted
    transaction: object

    @property
    def tag(self):
        return (self.before or self.after)["tag"]

    @property
    def columns(self):
        return {
            name
            for name in self.table.columns
            if not (self.before and self.after) or self.before[name] != self.after[name]
        }


@dataclass(eq=False)
class Transaction:
    gtid: str = None
    is_mistake: bool = False
    settings: dict = field(default_factory=dict)
    changes: list = field(default_factory=list)
    altered: object = None  # the table of DDL that is not harmless


@dataclass(eq=False)
class Row:
    """One row of the mistake. `old` and `new` have the columns that the mistake changed, or are None without a row."""

    table: object
    first: dict  # the whole row before the mistake's first change
    last: dict = None  # and after its last one
    old: dict = None
    new: dict = None
    changes: list = field(default_factory=list)
    disturbed: bool = False  # another transaction changed these columns between two of the mistake's
    present: dict = None
    restored: dict = None
    verdict: str = None  # "restore", "done" or "conflict"
    reasons: set = field(default_factory=set)  # the command may name any of them
    causes: set = field(default_factory=set)  # GTIDs; None stands for "unknown"

    @property
    def keys(self):
        """The keys by which the command may name the row, the most natural one first."""
        rows = [self.last, self.first, self.present, *(change.after for change in self.changes)]
        return [tuple(row[name] for name in self.table.key) for row in rows if row]

    def __repr__(self):
        return f"{self.table}{self.keys[0]}: {self.verdict} {sorted(self.reasons)} by {self.causes}"


def starts_cascade(table, before, after):
    return any(
        link.on_delete in CASCADING
        if not after
        else link.on_update in CASCADING and any(before[name] != after[name] for name in link.parent_columns)
        for link in table.children
        if before
    )


class Prediction:
    def __init__(self, history, tables=None, ignored=(), reported=()):
        """`tables` and `ignored` are --table and --ignore-column. `reported` has (table, key) of the command's conflicts."""
        self.history, self.ignored, self.reported = history, set(ignored), reported
        self.snapshot = history.snapshot
        first = next(n for n, transaction in enumerate(history.transactions) if transaction.is_mistake)
        self.since = history.transactions[first:]
        self.changes = [
            change
            for transaction in self.since
            if transaction.is_mistake
            for change in transaction.changes
            if not tables or change.table in tables
        ]
        self.later = [
            change for transaction in self.since if not transaction.is_mistake for change in transaction.changes
        ]
        self.tables = {change.table for change in self.changes}
        self.must_refuse, self.may_refuse = set(), set()
        self.find_refusals()
        self.rows = [] if "no_key" in self.must_refuse else self.join_changes()
        for row in self.rows:
            self.compare(row)
        while self.find_broken_keys():
            pass
        for row in self.conflicts:
            self.add_other_reasons(row)

    def having(self, verdict):
        return [row for row in self.rows if row.verdict == verdict]

    @property
    def conflicts(self):
        return self.having("conflict")

    # ---- refusals

    def refuse(self, reason, must, may=False):
        self.must_refuse |= {reason} if must else set()
        self.may_refuse |= {reason} if must or may else set()

    def find_refusals(self):
        for change in self.changes:
            table, settings, columns = change.table, change.transaction.settings, change.columns
            self.refuse("no_key", not table.key)
            self.refuse("ddl", any(transaction.altered is table for transaction in self.since))
            self.refuse(
                "cascade", starts_cascade(table, change.before, change.after) and not self.history.site.logs_cascades
            )
            # An image lacks at least the old values of these columns. What else it lacks depends on the statement.
            lacking = {
                "MINIMAL": set(table.columns) - set(table.key),
                "NOBLOB": {name for name, column in table.columns.items() if column.type.is_blob},
                "FULL": set(),
            }[settings.get("binlog_row_image", "FULL")]
            is_minimal = settings.get("binlog_row_image") == "MINIMAL"  # with NOBLOB, a REPLACE still logs them
            self.refuse(
                "row_image",
                is_minimal and change.before and table.key and lacking & columns - self.ignored,
                may=lacking,
            )
            self.refuse(
                "partial_json",
                False,
                may="binlog_row_value_options" in settings
                and change.before
                and change.after
                and any(column.type.sql == "JSON" for column in table.columns.values()),
            )
        for transaction in self.since:
            if transaction.is_mistake:
                self.refuse("statement_format", transaction.settings.get("binlog_format") == "STATEMENT")
                # With a smaller image the server also logs the rows that an UPDATE has left as they were.
                self.refuse("row_image", False, may=transaction.settings.get("binlog_row_image") == "MINIMAL")

    def sql_refusal(self):
        """Returns whether --sql must be refused, and whether it may be."""

        def unfit(table):
            return (
                table.has_triggers
                or table.generated
                and any(column.type.sql.startswith("TIMESTAMP") for column in table.columns.values())
            )

        must = any(
            unfit(row.table) or starts_cascade(row.table, row.present, row.restored) for row in self.having("restore")
        )
        may = any(
            unfit(change.table)
            or starts_cascade(change.table, change.after, change.before)
            or any("/*" in value for row in (change.before, change.after) if row for value in row.values())
            for change in self.changes
        )
        return must, must or may

    # ---- step 1

    def join_changes(self):
        rows, living, deleted = [], {}, {}
        for change in self.changes:
            table, before, after = change.table, change.before, change.after
            row = (
                living.pop((table, change.tag), None)
                if before
                else deleted.pop((table, *(after[name] for name in table.key)), None)
            )
            if not row:
                row = Row(table, before, old={} if before else None, new={})
                rows.append(row)
            if before:
                row.disturbed |= any(before[name] != row.new[name] for name in self.compared(table, row.new))
            if before and row.old is not None:
                row.old = {**{name: before[name] for name in change.columns}, **row.old}
            row.new = after and {**(row.new or {}), **{name: after[name] for name in change.columns}}
            row.last = after
            row.changes.append(change)
            if after:
                living[table, change.tag] = row
            else:
                deleted[(table, *(before[name] for name in table.key))] = row
        return rows

    def compared(self, table, names):
        return [name for name in names if name != table.stamp and name not in self.ignored]

    # ---- step 2

    def holds(self, table, present, values):
        return all(present[name] == values[name] for name in self.compared(table, values))

    def at_key(self, table, row):
        return next(
            (
                other
                for other in self.snapshot[table].values()
                if table.fold(other, table.key) == table.fold(row, table.key)
            ),
            None,
        )

    def causes(self, table, tags, columns):
        """The later transactions that changed these columns of these rows. None if the binlog cannot tell."""
        causes = set()
        for change in self.later:
            if change.table is table and change.tag in tags and change.columns & set(columns):
                causes.add(change.transaction.gtid)
                by_cascade = table.parents and any(
                    starts_cascade(other.table, other.before, other.after) for other in change.transaction.changes
                )
                if (
                    change.transaction.settings.get("binlog_format") == "STATEMENT"
                    or by_cascade
                    or change.transaction.altered
                ):
                    causes.add(None)
        return causes

    def conflict(self, row, reasons, causes):
        row.verdict = "conflict"
        row.reasons |= set(reasons.split())
        row.causes |= causes

    def is_reported(self, row):
        """Several rows may have had the same key. A report is first of all about the row that had it in the end."""

        def rivals(key):
            return sum(
                other is not row
                and other.table is row.table
                and other.keys[0] == key
                and not (row.last and key == row.keys[0])
                for other in self.rows
            )

        return any(self.reported.count((row.table, key)) > rivals(key) for key in row.keys)

    def compare(self, row):
        table, old, new = row.table, row.old, row.new
        tags = {change.tag for change in row.changes}
        present = row.present = row.last and self.snapshot[table].get(row.last["tag"])
        stranger = not present and self.at_key(table, row.last or row.first or row.changes[0].after)
        tags |= {stranger["tag"]} if stranger else set()
        anything = self.causes(table, tags, table.columns)
        at_old_key = row.first and self.at_key(table, row.first)
        row.verdict = "restore"

        if old is None and not present:
            row.verdict = "done"
            if (
                stranger
                and self.is_reported(row)
                and not any(other.first and other.first["tag"] == stranger["tag"] for other in self.rows)
            ):
                self.conflict(row, "changed duplicate", anything)  # is the row with that key the same row?
            if row.last and self.has_moved(row) and self.is_reported(row) and None in anything:
                self.conflict(row, "moved", anything)  # the binlog shows the move, but not the DELETE after it
        elif at_old_key and at_old_key["tag"] == row.first["tag"] and self.holds(table, at_old_key, old):
            row.verdict, row.present = "done", at_old_key
            only_stamp = new and set(old) == {table.stamp}
            if only_stamp and at_old_key[table.stamp] != old[table.stamp]:
                row.verdict = "restore"
        elif new is None:
            if row.disturbed:
                self.conflict(row, "changed", anything)
        elif not present and not row.disturbed and self.holds(table, {**row.last, **new}, old):
            row.verdict = "done"  # the mistake left it as it was, apart from columns that never conflict
        elif not present:
            self.conflict(row, "deleted" + " changed" * bool(stranger) + " moved" * self.has_moved(row), anything)
            if at_old_key and at_old_key is not stranger:
                self.conflict(row, "duplicate", self.causes(table, {at_old_key["tag"]}, table.key))
            if at_old_key and self.holds(table, at_old_key, old) and not self.is_reported(row):
                row.verdict = "done"  # the row with that key has the old values: is it the same row?
            elif stranger and self.holds(table, stranger, new) and not self.is_reported(row):
                row.verdict, row.present = "restore", stranger
        elif any(present[name] != row.last[name] for name in table.key):
            same_entry = table.fold(present, table.key) == table.fold(row.last, table.key)
            self.conflict(row, "moved" + " changed" * (same_entry or not self.holds(table, present, new)), anything)
            if any(change.table is table and change.tag in tags and not change.after for change in self.later):
                self.conflict(row, "deleted", anything)  # a REPLACE has made a new row of it since
            if same_entry and self.holds(table, present, new) and not self.is_reported(row):
                row.verdict = "restore"  # is 'K1' another key than 'k1'?
        elif row.disturbed or not self.holds(table, present, new):
            self.conflict(row, "changed", self.causes(table, tags, self.compared(table, new)))
        elif self.is_reported(row) and any(
            change.table is table and change.tag in tags and not change.after for change in self.later
        ):
            self.conflict(row, "deleted", anything)  # a REPLACE has made a new row of it since

        # Undone one by one, the newest first, the transactions would meet the other one's change.
        if row.disturbed and (row.verdict == "conflict" or self.is_reported(row)):
            self.conflict(row, "changed", self.causes(table, tags, table.columns))
        if row.verdict == "restore" and old is not None:
            row.restored = self.restore(row)

    def has_moved(self, row):
        return any(
            change.table is row.table
            and change.tag == row.last["tag"]
            and change.before
            and change.after
            and change.columns & set(row.table.key)
            for change in self.later
        )

    def restore(self, row):
        if not row.present:
            return dict(row.old)
        stamp = row.table.stamp
        restored = {**row.present, **{name: row.old[name] for name in self.compared(row.table, row.old)}}
        if stamp:
            restored[stamp] = row.old[stamp] if set(row.old) == {stamp} else PRESENT_TIME
        return restored

    # ---- step 3

    def result(self):
        """The tables after the undo with --skip-conflicts, as lists of (values, the Row if it was restored)."""
        rows = self.having("restore")
        gone = {(row.table, row.present["tag"]) for row in rows if row.present}
        return {
            table: [(values, None) for tag, values in content.items() if (table, tag) not in gone]
            + [(row.restored, row) for row in rows if row.table is table and row.restored]
            for table, content in self.snapshot.items()
        }

    def find_broken_keys(self):
        result = self.result()
        found = [(row, *broken) for row in self.having("restore") for broken in self.broken_keys(row, result)]
        # An undo may lead a row back through each state that it had during the mistake, and be stopped in one.
        found += [
            (row, reason, causes | {None})
            for row in self.having("restore")
            if self.is_reported(row)
            for change in row.changes[:-1]
            if change.after
            for reason, causes in self.broken_keys(row, result, change.after)
        ]
        for row, reason, causes in found:
            self.conflict(row, reason, causes)
        return found

    def add_other_reasons(self, row):
        """A row may be stopped in several ways, of which some show only when other rows stay as they are."""
        if row.reasons <= {"duplicate", "no_parent", "has_children"}:
            for reason, causes in self.broken_keys(row, self.result()):
                self.conflict(row, reason, causes)

    def blame(self, table, tags, columns):
        """Who made these rows stand in the way? If one is a conflict itself, then also the cause of that."""
        causes = self.causes(table, tags, columns)
        for other in self.conflicts:
            if other.table is table and tags & {change.tag for change in other.changes}:
                causes |= other.causes | {None} | {change.transaction.gtid for change in other.changes}
        # A row of the mistake that --table leaves out
        return causes or {None} | {transaction.gtid for transaction in self.since if transaction.is_mistake}

    def broken_keys(self, row, result, on_the_way=None):
        table, present, restored = row.table, row.present, on_the_way or row.restored

        def differs(one, other, names):
            return not (one and other) or any(one[name] != other[name] for name in names)

        for names in [table.key, *table.uniques]:
            entry = restored and differs(present, restored, names) and table.fold(restored, names)
            tags = {
                values["tag"]
                for values, other in result[table]
                if entry and other is not row and values is not present and table.fold(values, names) == entry
            }
            if tags:
                own = self.causes(table, {present["tag"]}, names) if present else set()
                yield "duplicate", self.blame(table, tags, names) | own
        for link in table.parents:
            entry = restored and differs(present, restored, link.columns) and table.fold(restored, link.columns)
            # A row in conflict that has these values only through the mistake is another parent.
            wrong = {
                other.last["tag"]
                for other in self.conflicts
                if other.table is link.parent and other.last and differs(other.first, other.last, link.parent_columns)
            }
            parents = [values for values, _ in result[link.parent] if values["tag"] not in wrong]
            parents += [restored] * (link.parent is table)
            if entry and not any(link.parent.fold(values, link.parent_columns) == entry for values in parents):
                tags = {
                    change.tag
                    for transaction in self.since
                    for change in transaction.changes
                    if change.table is link.parent
                    and change.before
                    and link.parent.fold(change.before, link.parent_columns) == entry
                }
                yield "no_parent", self.blame(link.parent, tags, link.parent_columns)
        for link in table.children:
            entry = (
                present and differs(present, restored, link.parent_columns) and table.fold(present, link.parent_columns)
            )
            tags = {
                values["tag"]
                for values, other in result[link.child]
                if entry
                and link.child.fold(values, link.columns) == entry
                and not (link.child is table and values["tag"] == present["tag"] and not restored)
                and not (other and differs(other.present, values, link.columns))
            }
            if tags:
                yield "has_children", self.blame(link.child, tags, link.columns)
