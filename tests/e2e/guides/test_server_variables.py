"""protocol/policy/server_variables.h lists exactly the variables that the code sets on a database server."""

import fnmatch
import re

import pytest

from harness import SOURCES

pytestmark = pytest.mark.quick

TABLE = SOURCES / "protocol/policy/server_variables.h"
STRINGS = re.compile(r"""/\*.*?\*/|'(?:\\.|[^'\\])'|((?:"(?:\\.|[^"\\])*"[\s\\]*)+)""", re.S)
# A string that only quotes a statement, as advice, has other words before it.
STATEMENT = re.compile(
    r"(?:^|\\n)(?:SET (?:GLOBAL |PERSIST |PERSIST_ONLY |@@GLOBAL\.|%s (?=[\w%]))|RESET PERSIST (?:IF EXISTS )?|INSTALL PLUGIN )"
    r"([\w%]*)((?:(?!\\n).)*)"
)
FURTHER_NAME = re.compile(r", (?:GLOBAL |PERSIST |@@GLOBAL\.)?([\w%]+) = ")
ONLY_ADVICE = {"protocol/policy/setting_checks.c", "tools/cli/cmd_check.c", "tools/rows/log/find.c"}

# These files have statements whose variable is just "%s". For each: how many, and where the names come from.
SEMI_SYNC_ENDINGS = ("tools/common/mysqld/semi_sync.c", r"endings\[\w+\] = \{(.*?)\}", "rpl_semi_sync_*_{}")
ACKNOWLEDGES = ("tools/common/procedure/server.c", r"replica_sides\[\] = \{(.*?)\}", "{}")
STRICTEST = ("protocol/dialect/settings.def", r"TEXT\(strictest_read_only,(.*?)\)", "{}")
INITIAL_GTIDS = ("protocol/dialect/replication.def", r"TEXT\(initial_gtids_variable,(.*?)\)", "{}")
COMPUTED = {
    "tools/backup/create/unpack.c": (1, [INITIAL_GTIDS]),
    "tools/backup/copy/copy.c": (1, [INITIAL_GTIDS]),
    "tools/common/mysqld/read_only.c": (1, [STRICTEST]),
    "tools/common/mysqld/semi_sync.c": (
        4,
        [
            SEMI_SYNC_ENDINGS,
            ACKNOWLEDGES,
            ("protocol/dialect/replication.def", r"TEXT\(semi_sync_plugin,(.*?)\)", "{}"),
        ],
    ),
    "tools/ha/failover/change_runner.c": (
        1,
        [("tools/ha/failover/change_runner.c", r"durability\[\] = \{(.*?)\}", "{}")],
    ),
    "tools/ha/gate/guard.c": (1, [STRICTEST]),
    "tools/ha/gate/leave.c": (1, [STRICTEST]),
    "tools/ha/gate/start.c": (1, [("tools/ha/gate/start.c", r'start_put_switch\(&?sql, ("\w+")', "{}")]),
    "tools/ha/replica/move.c": (1, [ACKNOWLEDGES]),
    "tools/backup/restore/tuning.c": (3, [("tools/backup/restore/tuning.c", r'\{\{(".*?)\}', "{}")]),
    "tools/ha/source/protect.c": (
        5,
        [SEMI_SYNC_ENDINGS, ("tools/ha/source/protect.c", r"DURABILITY\[\] = \{(.*?)\}", "{}")],
    ),
}


def strings_in(text):
    """Adjacent literals are joined."""
    return ["".join(re.findall(r'"((?:\\.|[^"\\])*)"', found)) for found in STRINGS.findall(text) if found]


def names_in_statements(path):
    return [
        name
        for string in strings_in(path.read_text())
        for first, rest in STATEMENT.findall(string)
        for name in (first, *FURTHER_NAME.findall(rest))
        if not name.startswith("holdfast_")
    ]


def names_from(file, pattern, form):
    found = " ".join(re.findall(pattern, (SOURCES / file).read_text(), re.S))
    names = [form.format(name) for name in re.findall(r'(?:"|CHECK_)(\w+)', found)]
    assert names, f"{file} no longer matches {pattern}"
    return names


def start_options():
    text = "".join(
        re.search(pattern, (SOURCES / file).read_text(), re.S)[0]
        for file, pattern in [
            ("tools/ha/gate/start.c", r"void start_put_options.*?\n\}"),
            ("protocol/dialect/settings.def", r"TEXT\(offline_start_options.*?\)\n"),
        ]
    )
    return [name.replace("-", "_") for string in strings_in(text) for name in re.findall(r"(?:^|\\n)([\w-]+)=", string)]


def test_the_table_has_exactly_the_variables_that_are_set():
    listed = {name for row in re.findall(r'V\("(.*?)", "(.*?)"', TABLE.read_text()) for name in " ".join(row).split()}
    patterns, computed = set(start_options()), {}
    for path in (path for top in ("node", "protocol", "tools") for path in (SOURCES / top).rglob("*")):
        file = str(path.relative_to(SOURCES))
        if path.suffix in (".c", ".h", ".def") and file not in ONLY_ADVICE:
            for name in names_in_statements(path):
                if name in ("%s", ""):
                    computed[file] = computed.get(file, 0) + 1
                else:
                    patterns.add(name.replace("%s", "*"))
    assert computed == {file: count for file, (count, _) in COMPUTED.items()}, (
        "say in COMPUTED where a new name comes from"
    )
    patterns.update(name for _, origins in COMPUTED.values() for origin in origins for name in names_from(*origin))
    assert not [pattern for pattern in patterns if not fnmatch.filter(listed, pattern)], "these have no row"
    assert not [name for name in listed if not any(fnmatch.fnmatch(name, pattern) for pattern in patterns)], (
        "these are never set"
    )
