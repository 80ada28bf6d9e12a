"""holdfast check: the settings that the promise depends on. And the alarms about commits without an ACK."""

import re

import pytest

from harness import ALL, BOTH, MARIADB, MYSQL, MYSQL_5_7, PASSWORD, Pair, SickDisk, flavours, wait_for, wait_until
from harness.sql import Session


def checks(node):
    return {check["name"]: check for check in node.json("check", "--source", check=False)}


def complaints(node):
    return {name: check for name, check in checks(node).items() if check["state"] not in ("ok", "advice")}


def wait_state(node, name, state):
    wait_for(lambda: checks(node)[name]["state"], state, 30)


def wait_checks_pass(node):
    """The node checks by itself once it has connected. Until then these variables are empty."""
    wait_for(
        lambda: [node.variables()[f"source_checks_{state}"] for state in ("critical", "warn", "unknown")],
        ["0", "0", "0"],
        10,
    )


def run_as_printed(server, statement):
    """server.sql would correct the words of another flavour."""
    with Session(unix_socket=str(server.socket), user="root") as session:
        session.sql(statement)


def alarms(node, kind):
    return [alarm for alarm in node.json("alarm", "list") if alarm["kind"] == kind]


@flavours(full=BOTH, soak=ALL)
def test_the_statements_of_the_check_correct_a_server_with_its_own_defaults(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    node.holdfast(
        "source",
        "set",
        f"host={source.host}",
        f"port={source.port}",
        "user=follower",
        "password=-",
        "start=oldest",
        "acknowledge=on",
        input=PASSWORD,
    )
    assert checks(node)["semi_sync"]["state"] == "critical"
    for _ in range(16):
        statements = [
            check["statement"] for check in checks(node).values() if check["state"] != "ok" and check["statement"]
        ]
        if not statements:
            break
        run_as_printed(source, statements[0])
    assert complaints(node) == {}
    assert "\nAll settings are as they should be" in node.holdfast("check", "--source").out
    assert "Settings of the source" in node.holdfast("check").out

    pair.start_following()
    pair.wait_followed()
    pair.insert(4)
    wait_checks_pass(node)


def wrong_settings(source):
    """Yields the name of a check, its state, the statement that causes this state, and the one that ends it."""
    keep = "SET GLOBAL" if source.has_old_words else "SET PERSIST"
    settings = [
        ("wait_point", "critical", "rpl_semi_sync_source_wait_point", "AFTER_COMMIT", "AFTER_SYNC"),
        ("timeout", "warn", "rpl_semi_sync_source_timeout", 10000, 3600000),
        ("wait_without_replica", "critical", "rpl_semi_sync_source_wait_no_replica", "OFF", "ON"),
        ("sync_binlog", "critical", "sync_binlog", 0, 1),
        ("innodb_flush_log_at_trx_commit", "critical", "innodb_flush_log_at_trx_commit", 2, 1),
        ("binlog_format", "warn", "binlog_format", "MIXED" if source.is_mariadb else "STATEMENT", "ROW"),
    ]
    if source.flavour != MYSQL_5_7:
        settings.append(("retention", "warn", "binlog_expire_logs_seconds", 3600, 604800))
    if not source.is_mariadb:
        settings.append(("binlog_error_action", "critical", "binlog_error_action", "IGNORE_ERROR", "ABORT_SERVER"))
        yield (
            "gtid_mode",
            "warn",
            "SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = OFF_PERMISSIVE",
            f"{keep} enforce_gtid_consistency = ON; {keep} gtid_mode = ON_PERMISSIVE; {keep} gtid_mode = ON",
        )
    for name, state, variable, wrong, right in settings:
        yield name, state, f"SET GLOBAL {variable} = {wrong}", source.translate(f"{keep} {variable} = {right}")
    account = "'follower'@'%'" if source.flavour == MYSQL_5_7 else "`follower`@`%`"  # as the server quotes it
    yield (
        "grants",
        "warn",
        "REVOKE REPLICATION CLIENT ON *.* FROM follower",
        f"GRANT REPLICATION CLIENT ON *.* TO {account}",
    )


@pytest.mark.timeout(600)
@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_each_wrong_setting_is_found_and_its_statement_corrects_it(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.follow()
    for name, state, cause, remedy in wrong_settings(source):
        source.sql(cause)
        wait_state(node, name, state)
        assert checks(node)[name]["statement"] == remedy
        if state == "critical":
            pair.cluster.wait_variable("protected_reason", f"source's {name} is", 75)
        run_as_printed(source, remedy)
        wait_state(node, name, "ok")
    assert complaints(node) == {}

    source.stop()
    source.start("--binlog-ignore-db=junk")
    wait_state(node, "filters", "critical")
    assert checks(node)["filters"]["value"] == "ignore junk"
    source.restart()
    pair.wait_registered()
    wait_for(lambda: complaints(node), {})


@flavours(full=BOTH, soak=ALL)
def test_another_semi_sync_replica_is_an_alarm_until_the_statement_of_the_check_has_run_there(world):
    pair = Pair(world)
    node = pair.node
    pair.follow()
    pair.source.add_user("other")
    replica = world.server("replica")
    replica.enable_semi_sync_replica()
    replica.replicate_from(pair.source, "other")
    wait_state(node, "other_clients", "critical")
    wait_for(lambda: [alarm["state"] for alarm in alarms(node, "other_client")], ["open"])
    assert "another semi-sync replica is connected" in pair.cluster.variable("protected_reason")

    run_as_printed(replica, checks(node)["other_clients"]["statement"])
    wait_state(node, "other_clients", "ok")
    wait_for(lambda: [alarm["state"] for alarm in alarms(node, "other_client")], ["ended"])
    node.holdfast("alarm", "ack", alarms(node, "other_client")[0]["id"])


@flavours(full=BOTH, soak=ALL)
def test_a_node_with_a_slow_disk_counts_commits_without_an_ack_from_its_first_check(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    disk = SickDisk(world, node)
    pair.restart_node()
    disk.slow(0.05)
    pair.follow()
    wait_checks_pass(node)
    pair.insert(4)
    source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 100")
    node.pause()
    pair.insert(5)
    node.resume()
    wait_until(lambda: alarms(node, "loss_window"), 10)


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_each_commit_without_an_ack_is_named_by_an_alarm_until_that_is_acknowledged(world):
    pair = Pair(world)
    source, node = pair.source, pair.node
    pair.follow()
    pair.insert(4)
    wait_checks_pass(node)  # the node's first look at the source's counters is what it compares with

    def set_timeout(ms):
        source.sql(f"SET GLOBAL rpl_semi_sync_source_timeout = {ms}")

    def check_newest_window(count):
        wait_for(lambda: [alarm["state"] for alarm in alarms(node, "loss_window")], ["ended"] * count, 30)
        alarm = alarms(node, "loss_window")[-1]
        last_commit = f"[-:]{source.gtids().rpartition('-')[2]}$"
        assert re.search(last_commit, alarm["to_gtid"]) and re.search(last_commit, alarm["text"])
        assert re.search(
            rf": loss_window .*\n(    .*\n)+      holdfast alarm ack {alarm['id']}\n", node.holdfast("status").out
        )
        node.holdfast("alarm", "ack", alarm["id"])
        assert "loss_window" not in node.holdfast("status").out

    # The node is too slow.
    set_timeout(1000)
    node.pause()
    pair.insert(5)
    node.resume()
    wait_for(lambda: source.semi_sync()["status"], "ON")
    set_timeout(3600000)
    check_newest_window(1)

    # Semi-sync is switched off.
    pair.switch_semi_sync("OFF")
    wait_for(lambda: alarms(node, "loss_window")[-1]["state"], "open", 20)
    pair.cluster.wait_variable("protected_reason", "commits without waiting", 20)
    pair.insert(6)
    pair.switch_semi_sync("ON")
    check_newest_window(2)
    wait_until(lambda: "without waiting" not in pair.cluster.variable("protected_reason"), 20)

    # The node is dead. The earlier alarms survive that.
    set_timeout(1000)
    node.kill()
    pair.insert(7)
    set_timeout(3600000)
    pair.cluster.start()
    pair.wait_registered()
    check_newest_window(3)
    assert len(node.json("alarm", "list")) == 3
    assert re.search("\nprotected: no, because the cluster has only one voter\n", node.holdfast("status").out)
