"""docs/conformance.md and one line of README.md are made from results/. HOLDFAST_RECORD=1 rewrites them."""

import collections
import os
import re

import pytest

from harness import SOURCES

from .differences import DIFFERENCES
from .results import DUMP_THREAD, Results

pytestmark = pytest.mark.quick

SERVERS = {"mariadb-10.11": "MariaDB", "mariadb-11.8": "MariaDB", "mysql-9.7": "MySQL"}
HEAD = """# The vendors' tests

<!-- tests/e2e/conformance/test_page.py writes this page. -->

The replication tests of MariaDB and MySQL run unchanged, with a cluster in copy mode between each source and
its replicas. Each test runs in one binlog format. Those about GTIDs and dumps read from a follower of three
nodes. The files in `tests/e2e/conformance/results` name every test, and
[Testing](internals/testing.md#conformance) says how to run them.

| Suite | Passed | Did not use a node | Differ by design | Inspect the dump thread | Not run |
|---|---|---|---|---|---|
{rows}

- **Passed:** a replica or `mysqlbinlog` has read events from a node, and the test has passed.
- **Did not use a node:** the test has passed, but without that.
- **Differ by design:** the test meets one of the [documented
  differences](replicas.md#how-a-node-differs-from-its-source).
- **Inspect the dump thread:** the test looks for the replica on the source, which sees only the cluster.
- **Not run:** the test needs a debug build, is skipped by the suite itself, or fails without a node too.

A generator also sends the same random requests to a source and to a node, on every supported version, and
compares the events, positions and error numbers.
"""
README_LINE = re.compile(r"\d+(?= of the vendors' own replication tests)")


def page_of(results):
    rows, lists = [], []
    for flavour, found in results.items():
        server, listed = f"{SERVERS[flavour]} {found.version}", found.known_to_fail()
        suites = collections.defaultdict(collections.Counter)
        for test, outcome in found.outcomes.items():
            suites[test.partition(".")[0]]["design" if outcome in DIFFERENCES else outcome] += 1
        for suite, counts in suites.items():
            numbers = [counts[outcome] for outcome in ("passed", "unused", "design", DUMP_THREAD)]
            rows.append(f"| {server} `{suite}` | {' | '.join(map(str, [*numbers, counts.total() - sum(numbers)]))} |")
        lists += [f"\n## {server}\n\n| Test | Class | Reason |\n|---|---|---|\n"]
        for test in sorted(listed, key=lambda test: (found.outcomes[test], test)):
            lists += [f"| `{test}` | `{found.outcomes[test]}` | {found.reasons[test]} |\n"]
    return HEAD.format(rows="\n".join(rows)) + "".join(lists)


def test_every_failure_of_a_vendors_test_is_explained():
    for results in map(Results, SERVERS):
        assert results.outcomes and "failed" not in results.outcomes.values()
        for test in results.known_to_fail():
            assert results.outcomes[test] in (*DIFFERENCES, DUMP_THREAD) and results.reasons[test], test


def test_the_page_and_readme_have_the_present_results():
    results = {flavour: Results(flavour) for flavour in SERVERS}
    passed = sum(list(found.outcomes.values()).count("passed") for found in results.values())
    page, readme = SOURCES / "docs/conformance.md", SOURCES / "README.md"
    if os.environ.get("HOLDFAST_RECORD"):
        page.write_text(page_of(results))
        readme.write_text(README_LINE.sub(str(passed), readme.read_text()))
    assert page.read_text() == page_of(results)
    assert README_LINE.findall(readme.read_text()) == [str(passed)]
