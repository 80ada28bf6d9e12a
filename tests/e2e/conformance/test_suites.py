"""The vendors' replication tests run unchanged, with a node between each source and its replicas.

HOLDFAST_TESTS=PATTERN,... runs only the tests that match. HOLDFAST_RECORD=1 writes the outcomes into results/.
"""

import fnmatch
import os
import re

import pytest

from harness import MYSQL_9_7, flavours

from .results import Results
from .suite import Suite

MARIADB_10_11, MARIADB_11_8 = "mariadb-10.11", "mariadb-11.8"
ABOUT_GTIDS_OR_DUMPS = re.compile(r"gtid|dump|binlog_sender|mysqlbinlog|heartbeat|log_pos|until|rotat|checksum")
SAMPLE = {
    MARIADB_10_11: "rpl_gtid_mdev4820 rpl_skip_replication rpl_gtid_slave_filtering rpl_gtid_master_promote rpl_log_pos",
    MYSQL_9_7: "rpl_gtid_purged_settable rpl_compressed_gtid_tagged_events rpl_log_pos rpl_row_basic_3innodb rpl_gtid_tag_minimal",
}
# These tests do not wait for what they check, so a delay makes them pass or fail by chance. They are left out if the
# follower lags, or if results/ lists them.
RACES = {
    "rpl.rpl_change_master_implicit_gtid_warning",  # stops the replica before it is sure to know a file name
    "rpl.rpl_gtid_events",  # stops the replica before it is sure to have the table
    "rpl.rpl_semi_sync_master_disable_with_slave",  # reads a counter that the source lowers a moment later
    "rpl_gtid.rpl_gtid_mts_recovery_with_missing_relay_log",  # counts on the numbers of the relay logs
    "rpl_gtid.rpl_gtid_server_sighup",  # likewise
    "rpl_gtid.rpl_multi_source_mtr_includes",  # likewise
    "rpl_gtid.rpl_gtid_mysqlbinlog_rotate",  # may end before the replica has read anything
    "rpl_gtid.rpl_gtid_stm_drop_table",  # waits for GTIDs, but needs the format description after them
    "rpl_gtid.rpl_perfschema_applier_status_by_worker_gtid_skipped_transaction_mts",  # waits for a GTID that it has
}

pytestmark = pytest.mark.timeout(3 * 3600)


def parts(count):
    return pytest.mark.parametrize("part", [pytest.param((k, count), id=f"{k + 1:02}of{count}") for k in range(count)])


def check(world, is_wanted, part=(0, 1), **cluster):
    suite, results = Suite(world), Results(world.flavour)
    patterns = os.environ.get("HOLDFAST_TESTS", "*").split(",")
    wanted = [test for test in suite.files if is_wanted(test.partition(".")[2], test)]
    # Neighbours often have the same server options, which saves restarts.
    wanted = wanted[part[0] * len(wanted) // part[1] : (part[0] + 1) * len(wanted) // part[1]]
    wanted = [test for test in wanted if any(fnmatch.fnmatch(test, pattern) for pattern in patterns)]
    wanted = [
        test for test in wanted if test not in RACES or not (cluster.get("lags") or test in results.known_to_fail())
    ]
    if not wanted:
        pytest.skip("HOLDFAST_TESTS names no test of this part")
    outcomes = {test: "debug" for test in wanted if suite.needs_debug_server(test)}
    if tests := [test for test in wanted if test not in outcomes]:
        outcomes |= suite.run_through_nodes(tests, results.known_to_fail(), **cluster)
    control = suite.run([test for test in results.surprises(outcomes) if outcomes[test] == "failed"])
    outcomes |= {test: "broken" for test, verdict in control.items() if verdict == "fail"}
    print(*(f"{test} {outcome}" for test, outcome in sorted(outcomes.items())), sep="\n")
    surprises = results.surprises(outcomes)
    if os.environ.get("HOLDFAST_RECORD"):
        results.record(suite.version, outcomes)
    assert not surprises
    return outcomes


def is_about_gtids_or_dumps(name, test):
    return ABOUT_GTIDS_OR_DUMPS.search(name) or test.startswith("rpl_gtid.")


@flavours(default=[MARIADB_10_11, MYSQL_9_7])
def test_a_sample_of_the_vendors_tests(world):
    outcomes = check(world, lambda name, _: name in SAMPLE[world.flavour].split())
    assert list(outcomes.values()) == ["passed"] * 5


@parts(6)
@flavours(full=[MARIADB_10_11, MARIADB_11_8, MYSQL_9_7])
def test_gtids_and_dumps_from_a_follower(world, part):
    check(world, is_about_gtids_or_dumps, part, size=3)


@parts(6)
@flavours(soak=[MARIADB_10_11, MARIADB_11_8, MYSQL_9_7])
def test_gtids_and_dumps_from_a_follower_that_lags(world, part):
    check(world, is_about_gtids_or_dumps, part, size=3, lags=True)


@parts(20)
@flavours(soak=[MARIADB_10_11, MARIADB_11_8, MYSQL_9_7])
def test_the_other_tests(world, part):
    check(world, lambda *names: not is_about_gtids_or_dumps(*names), part)
