"""`holdfast log find` and `log events`: every transaction is found, once, or the command says why not."""

import json
import re
import shlex
import subprocess
import sys
import time

import pytest

from harness import (
    ALL,
    BOTH,
    MANAGEABLE,
    MARIADB,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_4,
    PASSWORD,
    Topology,
    flavours,
    wait_for,
    wait_until,
)

SHOP = """CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20), note LONGTEXT);
    CREATE TABLE items (id INT PRIMARY KEY, n INT); CREATE TABLE invoices (id INT PRIMARY KEY)"""


def numbers(count):
    """A table with the column n, from 0 on. `count` is a power of ten."""
    digit = "(" + " UNION ALL ".join(f"SELECT {n} d" for n in range(10)) + ")"
    places = range(len(str(count)) - 1)
    return (
        f"(SELECT {'+'.join(f'd{p}.d*{10**p}' for p in places)} n "
        f"FROM {','.join(f'{digit} d{p}' for p in places)}) numbers"
    )


def find(node, *words):
    lines = node.holdfast("--format", "json", "log", "find", *words, quiet=True).out.splitlines()
    return [json.loads(line) for line in lines]


def counts(found):
    return [(txn["inserted"], txn["updated"], txn["deleted"]) for txn in found]


def gtids(found):
    return [txn["gtid"] for txn in found]


def at(seconds):
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds))


def next_second():
    """Waits until a new second begins, and returns it."""
    second = int(time.time()) + 1
    time.sleep(second + 0.02 - time.time())
    return at(second)


def log_statements(source):
    return "" if source.is_mariadb else "SET binlog_rows_query_log_events = ON;"


def shop(world, size=1, **options):
    cluster = world.cluster(size)
    source = world.server("source", **options)
    source.add_user("follower")
    source.enable_semi_sync()  # so that the cluster has what is committed
    cluster.add_user("repl")
    cluster.follow(source, "start=oldest")
    source.sql(SHOP)
    return cluster, source


@flavours(default=MYSQL, full=MARIADB, soak=ALL)
def test_each_filter_finds_its_transactions(world):
    cluster, source = shop(world)
    source.sql(f"""USE shop; {log_statements(source)}
        INSERT INTO orders SELECT n, 'new', NULL FROM {numbers(1000)};
        BEGIN; INSERT INTO items VALUES (1, 1), (2, 2); UPDATE orders SET status = 'paid' WHERE id < 3; COMMIT;
        UPDATE   orders\n SET status='x';
        XA START 'a'; DELETE FROM items WHERE id = 1; XA END 'a'; XA PREPARE 'a'; XA COMMIT 'a';
        XA START 'b'; INSERT INTO items VALUES (3, 3); XA END 'b'; XA COMMIT 'b' ONE PHASE;
        SET binlog_format = STATEMENT; DELETE FROM orders WHERE id > 990;
        DROP TABLE invoices""")

    orders = find(cluster, "--table", "shop.orders")
    assert counts(orders) == [(0, 0, 0), (1000, 0, 0), (2, 3, 0), (0, 1000, 0), (0, 0, None)]
    assert [txn["kinds"] for txn in orders] == [["ddl"], ["insert"], ["insert", "update"], ["update"], ["delete"]]
    assert orders[2]["tables"] == [
        {"table": "shop.items", "inserted": 2, "updated": 0, "deleted": 0},
        {"table": "shop.orders", "inserted": 0, "updated": 3, "deleted": 0},
    ]
    assert orders[2]["statement"].startswith("UPDATE orders")
    assert find(cluster, "--table", "nothing,s*.ord?rs", "--since", "2h") == orders
    assert gtids(find(cluster, "--table", "orders", "--min-rows", 4)) == gtids([orders[1], *orders[3:]])
    assert gtids(find(cluster, "--table", "orders", "--kind", "insert")) == gtids(orders[1:2])
    assert gtids(find(cluster, "--text", "SET STATUS")) == gtids(orders[2:4])
    assert [txn["xa"] for txn in find(cluster, "--table", "items", "--kind", "insert,delete")] == [
        None,
        "prepare",
        None,
    ]
    assert [txn["xa"] for txn in find(cluster, "--text", "XA COMMIT")] == ["commit"]

    text = cluster.holdfast("log", "find", "--table", "orders", "--kind", "update", "--min-rows", 1000)
    assert [re.split("  +", line) for line in text.out.splitlines()] == [
        ["TIME (UTC)", "GTID", "TABLES", "INSERTED", "UPDATED", "DELETED", "STATEMENT"],
        [
            orders[3]["time"][:-1].replace("T", " "),
            orders[3]["gtid"],
            "shop.orders",
            "0",
            "1000",
            "0",
            "UPDATE orders SET status='x'",
        ],
    ]
    assert not text.err
    nothing = cluster.holdfast("log", "find", "--table", "shop.nothing")
    assert not nothing.out and re.search(r"nothing found in \d+ transactions from .* to .* UTC", nothing.err)

    # rows are for those who may read the binlog
    node = cluster.any()
    for role in ("monitor", "replica", "admin"):
        cluster.add_user(role + "1", role)
        result = world.run(
            node.command()[0],
            "-h",
            node.address,
            "-u",
            role + "1",
            "log",
            "find",
            "--format",
            "json",
            env={"HOLDFAST_PASSWORD": PASSWORD},
            check=False,
            quiet=True,
        )
        last = json.loads(result.out.splitlines()[-1])
        assert (result.status, last.get("error", {}).get("number")) == ((1, 1227) if role == "monitor" else (0, None))
    assert cluster.refused("usage", "log", "find", "--since", "yesterday").status == 2
    assert cluster.refused("usage", "log", "find", "--kind", "drop").status == 2


@flavours(full=BOTH)
def test_it_says_when_statements_are_not_logged(world):
    cluster, source = shop(world)
    setting = "binlog_annotate_row_events" if source.is_mariadb else "binlog_rows_query_log_events"
    source.sql(f"SET GLOBAL {setting} = OFF")
    source.sql("INSERT INTO shop.items VALUES (1, 1)")
    result = cluster.holdfast("log", "find", "--text", "INTO shop.items")
    assert not result.out
    source.sql(re.search(r"SET GLOBAL \w+ = ON", result.err)[0])
    source.sql("INSERT INTO shop.items VALUES (2, 1)")
    assert len(find(cluster, "--text", "INTO shop.items")) == 1


@flavours(full=BOTH, soak=ALL)
def test_source_check_advises_on_undo_and_raises_no_problem(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)

    def advice():
        return {
            check["name"]: check["statement"]
            for check in cluster.json("check", "--source", check=False)
            if check["state"] == "advice"
        }

    for statement in advice().values():
        source.sql(statement)
    assert not advice()

    limits = {
        "binlog_row_image": "binlog_row_image = MINIMAL",
        "statements_logged": "binlog_annotate_row_events = OFF"
        if source.is_mariadb
        else "binlog_rows_query_log_events = OFF",
    }
    if source.flavour != MYSQL_5_7:
        limits["binlog_row_metadata"] = "binlog_row_metadata = MINIMAL"
    if not source.has_old_words:
        limits["binlog_row_value_options"] = "binlog_row_value_options = PARTIAL_JSON"
    source.sql("".join(f"SET GLOBAL {setting};" for setting in limits.values()))
    assert advice().keys() == limits.keys()
    cluster.wait_protected()
    assert not [
        problem for problem in cluster.json("status")["problems"] if any(name in problem["subject"] for name in limits)
    ]
    for statement in advice().values():
        source.sql(statement)
    assert not advice()


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_each_transaction_comes_once_although_eras_overlap(world):
    """The replicas' files were begun long before the source's, and repeat all of its transactions."""
    site = Topology(world, gates=True).prepare()
    site.source.sql(SHOP)
    starts = []

    def commit_some():
        for _ in range(2):
            starts.append((next_second(), 40 * len(starts)))
            site.source.sql(
                f"USE shop; {log_statements(site.source)}"
                + "".join(
                    f"INSERT INTO orders VALUES ({starts[-1][1] + n}, 'new', REPEAT('x', 9000));" for n in range(40)
                )
            )
            site.source.sql("FLUSH BINARY LOGS")
        for replica in (site.heir, site.third):
            replica.catch_up(site.source)

    commit_some()
    site.switch(site.heir)
    commit_some()
    site.switch(site.heir)
    site.switch(site.heir)  # after an era that has nothing new
    commit_some()
    site.source.kill()
    site.promote(site.heir, "--accept-data-loss=test")
    site.source.sql("DROP TABLE shop.invoices")

    everything = find(site.cluster)
    assert len(set(gtids(everything))) == len(everything)
    inserts = find(site.cluster, "--table", "orders", "--kind", "insert")
    assert [int(re.search(r"\d+", txn["statement"])[0]) for txn in inserts] == list(range(240))
    assert len({txn["era"] for txn in inserts}) == 3
    for since, first in starts:
        assert find(site.cluster, "--table", "orders", "--kind", "insert", "--since", since) == inserts[first:]
        assert find(site.cluster, "--table", "orders", "--kind", "insert", "--until", since)[:first] == inserts[:first]
        events = site.cluster.json("log", "events", "--since", since, "--limit", 100000)
        assert sum("INSERT INTO orders" in (event["info"] or "") for event in events) == 240 - first
        assert sum("DROP TABLE" in (event["info"] or "") for event in events) == 1

    # The hint that ends a listing continues it, also in an older era whose file has the name of a newer one.
    words, listed = ["log", "events", "--since", starts[0][0]], []
    while words:
        result = site.cluster.holdfast("--format", "json", *words, "--limit", 170, quiet=True)
        listed += json.loads(result.out)
        words = shlex.split(result.err.partition("follow: holdfast")[2])
    assert listed == site.cluster.json("log", "events", "--since", starts[0][0], "--limit", 100000)

    for txn in inserts[::13]:
        (start,) = site.cluster.any().rows(f"SHOW BINLOG START OF '{txn['gtid']}'")
        assert (start["Era"], start["Log_name"]) == (txn["era"], txn["file"])
        assert 0 <= txn["position"] - start["Pos"] < 80000


@flavours(full=[MARIADB, MYSQL_5_7, MYSQL])
def test_odd_times_neither_hide_transactions_nor_end_the_search(world):
    cluster, source = shop(world)
    base, done = int(time.time()) + 1000, []

    def commit(seconds):
        done.append(len(done))
        return f"SET timestamp = {seconds}; INSERT INTO orders VALUES ({done[-1]}, '', REPEAT('x', 3000));"

    def found(*words):
        return [int(re.search(r"\d+", txn["statement"])[0]) for txn in find(cluster, "--kind", "insert", *words)]

    odd = {n: 1000000 for n in range(3, 600, 7)} | {404: 2100000000}
    since = next_second()
    source.sql(f"USE shop; {log_statements(source)}" + "".join(commit(odd.get(n, base + n)) for n in range(600)))
    if not source.has_old_words:  # it logs the real time of the commit too
        assert found("--since", since, "--until", at(time.time() + 1)) == done
        return
    for first in (0, 50, 222, 400, 590):
        assert found("--since", at(base + first)) == done[first:]
    assert found("--since", at(base + 380), "--until", at(base + 450)) == [n for n in done[380:452] if n != 404]


@flavours(full=MYSQL, soak=BOTH)
def test_a_purged_beginning_is_said(world):
    cluster, source = shop(world)
    source.sql("INSERT INTO shop.items VALUES (1, 1); FLUSH BINARY LOGS; INSERT INTO shop.items VALUES (2, 2)")
    purged, kept = find(cluster, "--table", "items", "--kind", "insert")
    cluster.holdfast("log", "purge", "--to", kept["file"], "--force")
    wait_for(lambda: find(cluster, "--table", "items"), [kept])
    assert "purged" in cluster.holdfast("log", "find", "--since", "1h").err
    assert "purged" in cluster.holdfast("log", "find", "--table", "nothing").err
    cluster.refused("binlog_purged", "sql", f"SHOW BINLOG START OF '{purged['gtid']}'")
    since = next_second()
    source.sql("INSERT INTO shop.items VALUES (3, 3)")
    assert not cluster.holdfast("log", "find", "--since", since).err


def begin_search(world, nodes, *words):
    """The search stands still as soon as its pipe is full."""
    search = world.start(
        nodes[0].command()[0],
        "-h",
        ",".join(node.address for node in nodes),
        "-u",
        "repl",
        "log",
        "find",
        "--table",
        "orders",
        *words,
        log=subprocess.PIPE,
        env={"HOLDFAST_PASSWORD": PASSWORD},
    )
    return search, search.popen.stdout.readline()


def end_search(search, first_line):
    return (first_line + search.popen.stdout.read()).splitlines(), search.wait()


@flavours(full=MARIADB, soak=BOTH)
def test_a_search_goes_on_through_another_node_or_says_that_it_is_incomplete(world):
    cluster, source = shop(world, 3)
    # Lines that fill the pipe. What the node has sent by then ends inside one of the large transactions.
    source.sql(
        f"USE shop; {log_statements(source)}"
        + "".join(f"INSERT INTO orders VALUES (-{n}, '', '{'x' * 300}');" for n in range(1, 700))
    )
    source.sql(
        f"INSERT INTO shop.orders SELECT n, '', REPEAT('x', 5000) FROM {numbers(10000)}; FLUSH BINARY LOGS;"
        "DELETE FROM shop.orders"
    )
    expected = find(cluster, "--table", "orders")
    assert counts(expected[-2:]) == [(10000, 0, 0), (0, 0, 10699)]

    first, second = cluster.followers()
    search = begin_search(world, [first, second], "--format", "json")
    assert not first.sql("SHOW CLUSTER REPLICAS") and first.status()["replicas"] == []
    first.kill()
    lines, status = end_search(*search)
    assert status == 0 and [json.loads(line) for line in lines] == expected

    first.start()
    searches = [begin_search(world, [second], "--wait", 1, *words) for words in (["--format", "json"], [])]
    second.kill()
    (objects, status), (lines, other_status) = [end_search(*search) for search in searches]
    assert status == other_status == 3 and json.loads(objects[-1])["ok"] is False and lines[-1].startswith("INCOMPLETE")

    search, _ = begin_search(world, [first])
    search.popen.stdout.close()
    assert search.wait() == 0 and not search.popen.stderr.read()

    # The file that it needs next is purged meanwhile.
    source.sql("FLUSH BINARY LOGS; INSERT INTO shop.orders VALUES (1, '', '')")
    newest = find(first, "--table", "orders")[-1]["file"]
    search = begin_search(world, [first])
    cluster.holdfast("log", "purge", "--to", newest, "--force")
    wait_until(lambda: len(first.binlogs()) == 1)
    lines, status = end_search(*search)
    assert status == 1 and lines[-1].startswith("INCOMPLETE") and "purged" in search[0].popen.stderr.read()


@flavours(full=[MYSQL_8_4, MYSQL_5_7])
def test_transactions_without_gtids_are_named_by_their_place(world):
    cluster, source = shop(world, options=["--gtid-mode=OFF"])
    since = next_second()
    (place,) = source.rows("SHOW BINARY LOG STATUS" if source.flavour == MYSQL_8_4 else "SHOW MASTER STATUS")
    source.sql("INSERT INTO shop.items VALUES (1, 1), (2, 2)")
    found = find(cluster, "--since", since)
    assert gtids(found) == [f"1/{place['File']}:{place['Position']}"] and counts(found) == [(2, 0, 0)]


@pytest.mark.timeout(600)
@flavours(full=BOTH)
def test_compressed_and_very_large_events(world):
    cluster, source = shop(world, options=["--max-allowed-packet=256M"])
    source.sql("INSERT INTO shop.orders VALUES (-1, '', REPEAT('x', 70000000))")
    assert counts(find(cluster, "--table", "orders", "--kind", "insert")) == [(1, 0, 0)]

    since = next_second()
    if source.is_mariadb:
        source.sql("SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10")
    source.sql(
        ("" if source.is_mariadb else "SET binlog_transaction_compression = ON;")
        + f"""USE shop;
        INSERT INTO orders SELECT n, '', REPEAT('x', 20000) FROM {numbers(10000)};
        ALTER TABLE items ADD COLUMN a_name_that_makes_the_statement_long INT"""
    )
    assert [
        event
        for event in cluster.json("log", "events", "--since", since)
        if re.search("payload|Write_rows_compressed", event["type"])
    ]
    assert len(find(cluster, "--table", "items", "--text", "makes_the_statement_long")) == 1

    result = world.run(
        sys.executable,
        "-c",
        "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True);"
        "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)",
        *cluster.any().command("log", "find", "--since", since, "--min-rows", 2, "--format", "json"),
    )
    line, kilobytes = result.out.splitlines()
    assert counts([json.loads(line)]) == [(10000, 0, 0)] and int(kilobytes) < 100000  # the rows have 200 MB


@flavours(full=MARIADB)
def test_a_truncate_is_found_by_its_size_and_in_any_case(world):
    cluster, source = shop(world, options=["--lower-case-table-names=1"])
    source.sql("ALTER TABLE shop.items ADD x INT; TRUNCATE SHOP.Items")
    wait_for(
        lambda: [txn["statement"] for txn in find(cluster[1], "--table", "shop.items", "--min-rows", "1000")],
        ["TRUNCATE SHOP.Items"],
    )


@flavours(full=MARIADB)
def test_a_search_says_so_if_the_cluster_does_not_read_from_its_source(world):
    cluster, _ = shop(world)
    cluster.wait_variable("source_phase", "streaming")
    assert "transactions may be missing" not in cluster[1].holdfast("log", "find").err
    cluster.holdfast("source", "stop", "--yes")
    wait_until(lambda: "may be missing" in cluster[1].holdfast("log", "find").err)
