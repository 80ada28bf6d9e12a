"""docs/json.md is a contract: each command prints the fields that the page lists, with their types, and no others."""

import json
import re

import pytest

from harness import MARIADB, MYSQL, PASSWORD, SOURCES, flavours, need, wait_for, wait_until
from harness.spare import Spare
from harness.programs import built

TYPES = {"text": (str,), "message": (str,), "number": (int, float), "boolean": (bool,), "any": (str, int, float)}
ONLY_TEXT = {"generate haproxy", "generate prometheus", "help", "completion", "recover", "debug", "tap"}
INTERNAL = {"gate leave"}  # `help all` does not list them
# They need a server with the gate; test_gate.py and test_gate_systemd.py compare their output.
GATE = {"gate run", "gate leave", "gate override", "gate install", "gate uninstall"}
# test_damage.py, test_replica_add.py, test_setup.py and test_many_clusters.py compare these
ELSEWHERE = GATE | {"member accept-loss", "replica add", "init", "join", "drain", "undrain", "restart"}
ELSEWHERE |= {f"backup {verb}" for verb in ("install", "create", "verify")}  # test_backup_hosts.py
ELSEWHERE |= {"rotate archive-key"}  # test_archive_key.py


def read_page():
    """Returns the rows under each title: (field, type, is it optional?)."""
    page = {}
    for titles, body in re.findall(r"^### (.*)\n((?:(?!#).*\n)*)", (SOURCES / "docs/json.md").read_text(), re.M):
        rows = [
            (field, kind, meaning.strip().startswith("optional"))
            for fields, kind, meaning in re.findall(r"^\| (`.*?) \| (.*?) \|(.*)\|$", body, re.M)
            for field in re.findall("`(.*?)`", fields)
        ]
        page.update(dict.fromkeys(re.findall("`(.*?)`", titles), rows))
    return page


PAGE = read_page()


def promised(title, path=()):
    """Yields the path, type and `optional` of each value that is neither an object nor a list."""
    for field, kind, optional in PAGE[title]:
        below = (*path, *re.findall(r"\[\]|[\w*]+", field))
        yield from [(below, kind, optional)] if kind in TYPES else promised(kind, below)


def differences(value, fields, where="$"):
    """Compares a value with what `promised` has yielded for it."""
    names = {path[0] for path, _, _ in fields if path}

    def compare(name, item):
        name = "*" if "*" in names else name
        return differences(
            item, [(path[1:], *rest) for path, *rest in fields if path[:1] == (name,)], f"{where}.{name}"
        )

    if not fields:
        yield f"{where} is not documented"
    elif isinstance(value, list) and names == {"[]"}:
        for item in value:
            yield from compare("[]", item)
    elif isinstance(value, dict) and names - {"[]"}:
        needed = {path[0] for path, _, optional in fields if not optional} - {"*"}
        yield from (f"{where}.{name} is missing" for name in needed - set(value))
        for name, item in value.items():
            yield from compare(name, item)
    elif value is not None and (names or type(value) not in TYPES[fields[0][1]]):
        yield f"{where} has the wrong type: {value!r}"


class Contract:
    def __init__(self, cluster):
        self.cluster, self.seen = cluster, set()

    def check(self, title, *words, status=0, **options):
        """Runs the command of this title. HOST in a title is left out: `words` has the servers."""
        __tracebackhide__ = True
        command = [word for word in title.split() if word != "HOST"] if status == 0 else []
        return self.check_as(title, *command, *words, status=status, **options)

    def check_as(self, title, *words, status=0, **options):
        __tracebackhide__ = True
        words = [getattr(word, "address", word) for word in words]
        result = self.cluster.holdfast("--format", "json", *words, check=False, quiet=True, **options)
        assert result.status == status, result.text
        document = json.loads(result.out)
        assert sorted(set(differences(document, list(promised(title))))) == [], title
        self.seen.add(title)
        return document

    def ops(self, title, *words):
        __tracebackhide__ = True
        return self.check(title, *words, "--db-user", "ops")


def commands(node):
    """The commands that `help all` lists. "user list|add" stands for two."""
    lines = re.findall(r"^  (?:(\w+) )?(\w[\w|-]*)(?:  |$)", node.holdfast("help", "all", quiet=True).out, re.M)
    return {f"{group} {word}".strip() for group, words in lines for word in words.split("|")}


@pytest.mark.quick
def test_the_comparison_notices_each_kind_of_difference():
    fields = list(promised("source stop"))
    assert sorted(differences({"ok": 1, "statements": [{"sql": "", "server": None, "more": 0}]}, fields)) == [
        "$.dry_run is missing",
        "$.ok has the wrong type: 1",
        "$.statements.[].more is not documented",
    ]


@pytest.mark.quick
def test_a_failure_is_an_object(world):
    cluster = world.cluster()
    contract = Contract(cluster)

    def error(*words, status):
        failure = contract.check("failure", *words, status=status)
        assert failure["ok"] is False and failure["error"]["message"]
        return failure["error"]["name"], failure["error"]["number"]

    assert error("--no-such-option", "status", status=2) == ("usage", None)
    assert error("compensate", status=2) == ("usage", None)
    assert error("sql", "NONSENSE", status=1) == ("syntax_error", 1064)
    assert error("source", "protect", f"127.0.0.1:{world.port()}", status=1) == ("server_unreachable", None)
    assert error("-S", world.dir / "nobody", "user", "list", status=3) == ("unreachable", None)
    cluster[2].kill()
    cluster[3].kill()
    assert error("switchover", "--drill", "--dry-run", status=1) == ("no_majority", 50003)


def check_hold(contract, source):
    node = contract.cluster[1]
    reader = node.world.start(
        need(source.flavour) / "bin/mysqlbinlog",
        "-R",
        "-h",
        node.host,
        "-P",
        node.port,
        "-usomebody",
        f"-p{PASSWORD}",
        "--stop-never",
        "mysql-bin.000001",
        log="reader.log",
    )
    server_id = wait_until(
        lambda: [row["server_id"] for row in contract.check("user holds") if row["state"] == "connected"]
    )[0]
    reader.kill()
    wait_until(lambda: contract.check("user holds")[0]["state"] == "away")
    contract.check("user release", "somebody", server_id)


def check_lists(contract, source):
    gtids = contract.check("gtid show")["gtid_executed"]
    contract.check("check --gtids", gtids)
    assert contract.check("check --gtids", "")["missing_there"] == gtids
    contract.check("gtid wait", gtids)
    for title in (
        "source show",
        "check --source",
        "member list",
        "log list",
        "log events",
        "setting list",
        "user list",
    ):
        assert contract.check(title)
    found = contract.cluster.holdfast("--format", "json", "log", "find", quiet=True).out.splitlines()
    assert found and not [
        wrong for line in found for wrong in differences(json.loads(line), list(promised("log find")))
    ]
    contract.seen.add("log find")
    assert any(server["connection"] for server in contract.check("server list"))
    assert contract.check("log verify")["files"]
    source.sql("INSERT INTO hf_load.commits VALUES (6, 0, 'shown'); UPDATE hf_load.commits SET client = 1")
    contract.check("gtid wait", source.gtids())
    shown = contract.cluster.holdfast("--format", "json", "log", "show", "--since", "1h", quiet=True).out.splitlines()
    assert {"ddl", "insert", "update", "end"} <= {json.loads(line)["type"] for line in shown}
    assert not [wrong for line in shown for wrong in differences(json.loads(line), list(promised("log show")))]
    contract.seen.add("log show")
    assert contract.check("sql", "SHOW BINARY LOGS")["rows"]
    assert contract.check("sql", "SET GLOBAL holdfast_max_connections = 0")["ok"]
    contract.check("user add", "somebody", input=PASSWORD)
    contract.check("user set", "somebody", "--unpack")
    contract.check("user set", "somebody", "--hold", "7d")
    check_hold(contract, source)
    contract.check("user passwd", "somebody", input=PASSWORD)
    contract.check("user drop", "somebody")
    contract.check("setting set", "failover_pause=0")
    for text in "archive_expire=30d", "disk_budget=2T", "administrators=":
        contract.check("setting set", text)
    values = {row["name"]: row["value"] for row in contract.check("setting list")}
    assert [values[name] for name in ("archive_expire", "disk_budget")] == [str(30 * 86400), str(2 << 40)]
    contract.check("failure", "setting", "set", "disk_budget=100 ", status=1)
    token = contract.check("token create")
    assert contract.check("token list")
    contract.check("token revoke", token["token_id"])


def check_archive_readers(contract, world):
    url = f"file://{world.dir}"
    for number in (1, 3):
        world.run(built("tests/e2e/archive_call"), url, "files", number, number, 5000)
    words = (url, "--of-cluster", "made")
    assert contract.check("archive list", *words)["damages"]
    assert contract.check("archive fetch", *words, "bin.000003", "--to", world.dir / "fetched")["files"]
    world.run(built("tests/e2e/archive_call"), url, "expire", 1, 1)
    contract.check("archive verify", *words)


def check_archive(contract, world):
    (world.dir / "archive").mkdir()
    assert not contract.check("archive set", f"file://{world.dir}/archive")["dry_run"]
    contract.check("backup add", "sunday", contract.check("gtid show")["gtid_executed"])
    wait_until(lambda: contract.check("status")["archive"]["first_recoverable"])
    contract.check("archive show")
    assert contract.check("backup list")
    contract.check("backup delete", "sunday", "--yes")
    contract.check("archive off", "--yes")


def check_restore(contract, world):
    spare = Spare(world, contract.cluster)
    words = [spare.server, "--until", "0s", "--db-user", spare.user]
    restored = contract.check("restore", *words)
    assert restored["transactions"]
    words[1:3] = ["--until-gtid", restored["last"]["gtid"]]  # a probe may have followed
    assert not contract.check("restore", *words, "--dry-run")["transactions"]
    spare.server.kill()


def check_undo(contract, source):
    source.sql("CREATE TABLE hf_load.undone (id INT PRIMARY KEY, a INT)")
    position = source.gtids()
    source.sql("INSERT INTO hf_load.undone VALUES (1, 1), (2, 2)")
    mistake = (
        source.gtids() if source.is_mariadb else source.value(f"SELECT GTID_SUBTRACT(@@gtid_executed, '{position}')")
    )
    source.sql("UPDATE hf_load.undone SET a = 0 WHERE id = 1")
    report = contract.ops("undo", mistake, "--skip-conflicts", "--apply", "--yes")
    assert report["conflicts"][0]["time"] and report["committed"]


def check_verify(contract, topology):
    source, _, third = topology.servers
    source.sql(
        "CREATE DATABASE drift; CREATE TABLE drift.t (id INT PRIMARY KEY); CREATE TABLE drift.m (id INT) ENGINE=MEMORY"
    )
    third.catch_up(source)
    third.locally("INSERT INTO drift.t VALUES (1)")
    words = third, "--table", "drift.*", "--rate", "100"
    contract.check_as("verify", "verify", *words, "--db-user", "ops", status=1)
    assert contract.check("replica waive", third, "--dry-run")["waived"] == ["`drift`.`t`"]
    third.locally("DELETE FROM drift.t")
    assert contract.ops("verify", *words)["equal"]
    source.sql("DROP DATABASE drift")


def check_source_changes(contract, topology):
    source, heir, third = topology.servers
    assert contract.ops("source repair")["account"].startswith("holdfast_failover_")
    contract.ops("rotate accounts", "--dry-run")
    contract.ops("rotate all", "--dry-run")
    assert sorted(contract.ops("source manage", heir, third, "--auto")["candidates"]) == sorted(
        server.address for server in topology.servers
    )
    assert {
        server["address"]: server["role"] for server in contract.check("server list") if server["role"] != "reader"
    } == {source.address: "source", heir.address: "replica", third.address: "replica"}
    third.sql("STOP REPLICA SQL_THREAD; SET GLOBAL binlog_format = STATEMENT; START REPLICA SQL_THREAD")
    blocked = topology.cluster.json("check", "--db-user", "ops", check=False)["blocked"]
    for title in ("check", "check --servers"):
        checked = contract.check_as(title, *title.split(), "--db-user", "ops", status=int(blocked))
        conditions = {server["server"]: server["conditions"] for server in checked["servers"]}
        assert [condition["name"] for condition in conditions[third.address]][:1] == ["binlog_format"], checked
    third.sql("STOP REPLICA SQL_THREAD; SET GLOBAL binlog_format = ROW; START REPLICA SQL_THREAD")
    contract.check("server clear", third.port, "--dry-run")
    contract.ops("replica set", third, "--priority=1", "--dry-run")
    contract.check("replica remove", third, "--dry-run")
    contract.check("source unmanage", "--dry-run")
    contract.check("server trust", third.address)
    assert not contract.ops("source repair")["reopened"]
    topology.wait_failover_ready()
    assert contract.check("switchover --drill", "--dry-run")["source"] == source.address
    contract.check("pause", "off")
    topology.set("failover=off")
    assert not contract.ops("source repair")["resumed"]
    assert contract.ops("switchover", heir, "--dry-run")["change"]["step"] is None
    switched = contract.ops("switchover", heir, "--wait", "30")
    assert switched["change"]["step"] == "done" and switched["change"]["old_is_replica"]
    assert {statement["server"] for statement in switched["statements"]} == {None, source.address, heir.address}

    # The new source dies with a commit that nobody has acknowledged.
    topology.wait_rewindable()
    contract.check("source stop", "--yes")
    topology.world.background(heir.sql, "INSERT INTO hf_load.commits VALUES (7, 0, 'never acknowledged')")
    wait_for(heir.waiting_commits, 1)
    heir.kill()
    assert len(contract.ops("compensate HOST HOST", source, third)["servers"]) == 2
    assert contract.ops("compensate", third, "--via", topology.cluster[1].address)["holds_everything"]
    assert contract.ops("failover", third)["change"]["new"] == third.address
    rewound = contract.check("gate rewind", *topology.rewind_words(heir)[2:])
    assert rewound["transactions"] == 1
    contract.check("source unmanage")  # or the leader would run the rejoin
    heir.start()
    assert contract.ops("check HOST", heir)["needs_rejoin"]
    assert contract.ops("replica rejoin", heir)["equal_tables"] == [{"database": "hf_load", "table": "commits"}]
    assert not contract.ops("check HOST", heir)["needs_rejoin"]
    assert len(contract.check("history")) == 2
    assert contract.check("history --audit")

    assert contract.ops("replica move", heir, "--dry-run")["moved"]

    # A replica gets an errant transaction.
    source.catch_up(third)
    source.locally("SET sql_log_bin = 1; INSERT INTO hf_load.commits VALUES (8, 0, 'errant')")
    assert wait_until(lambda: contract.ops("check HOST", source))["events"]  # the gate may end its session
    assert contract.ops("replica fill", third)["filled"] == ""
    return third


def check_alarms_and_the_end(contract, topology, source):
    topology.cluster.wait_variable("source_status", "^ON$")  # a loss window needs a protection that has ended
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; INSERT INTO hf_load.commits VALUES (9, 0, '')")
    alarm = wait_until(lambda: contract.check("alarm list"))[0]
    assert contract.check("status")["problems"]
    contract.check("alarm ack", str(alarm["id"]))
    assert contract.ops("source protect", source)["source"] == source.address
    newest = contract.check("log list")[-1]["file"]
    assert contract.check("log purge --dry-run", "--to", newest, "--force")["files"]
    contract.check("log purge", "--to", newest)
    assert not contract.ops("source release")["still_followed"]
    contract.check("source set", "compression=none")
    contract.check("source reset", "--keep-old", "before", "--force")
    contract.check("source start")


def check_members(contract, world, cluster):
    assert contract.check("member certificates")["pem"].count("BEGIN CERTIFICATE") == 3
    contract.check("rotate secret")
    contract.check("rotate certificates", "--dry-run")
    assert contract.check("member lead")["leader_id"] == cluster.leader().id
    assert contract.check_as("member --dry-run", "member", "set", "3", "--role=standby", "--dry-run")["steps"]
    assert contract.check("member set", "3", "--role=standby")["complete"]
    assert contract.check("member set", "3", "--role=voter")["complete"]
    assert not contract.check("member add", "4", f"127.0.0.1:{world.port()}", "--no-wait")["complete"]
    contract.check("member remove", "4")
    cluster[3].kill()
    cluster.leader()
    contract.check("member replace", "3", "--no-wait")


@flavours(default=MARIADB, soak=MYSQL)
def test_every_command_prints_what_the_page_promises(world, topology):
    contract = Contract(topology.cluster)
    check_lists(contract, topology.source)
    check_archive_readers(contract, world)
    check_archive(contract, world)
    check_undo(contract, topology.source)
    check_restore(contract, world)
    check_verify(contract, topology)
    source = check_source_changes(contract, topology)
    check_alarms_and_the_end(contract, topology, source)
    check_members(contract, world, topology.cluster)

    parts = {kind for rows in PAGE.values() for _, kind, _ in rows}
    assert set(PAGE) - parts - contract.seen == {"status --all"} | ELSEWHERE
    assert commands(topology.cluster[1]) - contract.seen == ONLY_TEXT | ELSEWHERE - INTERNAL
