"""A candidate on which Holdfast works, but applications would not, is reported beforehand."""

import socket

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL_8_0,
    MYSQL_8_4,
    NEWEST,
    PASSWORD,
    SqlError,
    Topology,
    flavours,
    holds_for,
    wait_for,
)
from harness.sql import Session
from harness.world import LEAN

pytestmark = pytest.mark.background


def conditions(topology, server):
    """What `holdfast check` finds on this server now, by the name of the check."""
    checked = topology.cluster.json(*topology.ops_words("check", "--servers"), check=False)["servers"]
    return {found["name"]: found for row in checked if row["server"] == server.address for found in row["conditions"]}


def differences(topology, server):
    found = conditions(topology, server).get("variables", {"variables": []})
    return {row["name"]: (row["value"], row["source_value"]) for row in found["variables"]}


@flavours(full=[MYSQL_8_4, MARIADB])
def test_variables_that_differ_are_shown_everywhere_and_block_nothing(topology):
    cluster, source, heir = topology.cluster, topology.source, topology.heir
    topology.enable_failover()
    assert not differences(topology, heir)
    source.sql("SET GLOBAL max_connections = 200, GLOBAL sql_mode = '', GLOBAL time_zone = '+02:00'")

    wait_for(lambda: topology.conditions(heir), ["variables"])
    assert "max_connections, sql_mode, time_zone" in cluster.holdfast("status").unwrapped
    assert differences(topology, heir) == {
        "max_connections": ("100", "200"),
        "time_zone": ("SYSTEM", "+02:00"),
        "sql_mode": (heir.value("SELECT @@GLOBAL.sql_mode"), ""),
    }
    assert "'+02:00'" in topology.ops("check").out
    assert cluster.variable("failover") == "ready"
    assert "sql_mode" in topology.ops("manage", "--dry-run", heir).err
    assert "sql_mode" in topology.ops("switchover", heir, "--dry-run").out
    assert "sql_mode" in cluster.holdfast("switchover", "--drill", "--dry-run").out
    assert "sql_mode" in cluster.holdfast("switchover", "--drill", "--yes").out

    topology.update_roles()
    wait_for(lambda: (topology.conditions(source), topology.conditions(topology.heir)), (["variables"], []))
    topology.set("failover=off")
    topology.source.kill()
    wait_for(lambda: list(conditions(topology, topology.source)), ["reachable"])
    holds_for(lambda: topology.conditions(source) == ["variables"], 1)
    topology.promote(source)


@flavours(full=MARIADB)
def test_many_differences_are_counted_and_a_waiver_hides_them(topology):
    names = [
        "connect_timeout",
        "default_week_format",
        "div_precision_increment",
        "group_concat_max_len",
        "innodb_lock_wait_timeout",
        "interactive_timeout",
        "lock_wait_timeout",
        "max_error_count",
        "max_prepared_stmt_count",
        "max_sp_recursion_depth",
        "net_read_timeout",
        "net_write_timeout",
    ]
    topology.heir.sql("SET " + ", ".join(f"GLOBAL {name} = 7" for name in names))
    text = conditions(topology, topology.heir)["variables"]["text"]
    assert text.endswith(f" and {len(names) - text.count(',') - 1} more")
    assert sorted(differences(topology, topology.heir)) == names
    topology.set("waive=variables")
    assert topology.conditions(topology.heir) == []
    assert "variables" not in topology.ops("switchover", topology.heir, "--dry-run").out


@flavours(full=BOTH, soak=[*NEWEST, MYSQL_8_0])
def test_other_machines_differ_only_by_their_time_zone(world):
    """Each server has its own address and host name. The zone of db2 only has another name."""
    topology = Topology(world, gates=True, network=world.network())
    small = "--innodb-buffer-pool-size=16M --table-open-cache=100 --thread-cache-size=3 --back-log=60".split()
    for server, zone in ((topology.heir, "GMT0"), (topology.third, "CET-1CEST")):
        server.wrapper = ["unshare", "--uts", "sh", "-c", f'hostname {server}; TZ={zone} exec "$@"', "sh"]
        server.options += small
        server.restart()
        topology.ops("rejoin", server)
    topology.prepare()
    assert not differences(topology, topology.heir)
    assert list(differences(topology, topology.third)) == ["system_time_zone"]
    topology.switch(topology.heir)
    assert not differences(topology, topology.third)


@pytest.mark.full
@pytest.mark.parametrize(
    "old, new, expected",
    [
        (MYSQL_8_0, MYSQL_8_4, []),
        (MARIADB, MARIADB_11, ["collation_connection", "collation_server", "innodb_snapshot_isolation"]),
    ],
)
def test_an_upgrade_shows_only_the_defaults_that_applications_notice(world, old, new, expected):
    topology = Topology(world, flavours=(old, new, old)).prepare()
    assert sorted(differences(topology, topology.heir)) == expected
    topology.third.sql("SET GLOBAL optimizer_switch = 'index_merge=off'")
    assert list(differences(topology, topology.third)) == ["optimizer_switch"]


@flavours(full=MYSQL_8_4)
def test_advice_on_a_setting_is_also_for_the_candidates(protected):
    (advice,) = [row for row in protected.cluster.json("check", "--source") if row["name"] == "binlog_row_metadata"]
    assert "every server" in advice["run"]
    protected.source.sql(advice["statement"])
    assert list(differences(protected, protected.heir)) == ["binlog_row_metadata"]
    protected.heir.sql(advice["statement"])
    assert not differences(protected, protected.heir)


# ---- blocked hosts


def give_up_login(proxy, server, user="app"):
    """Logs in like a client without TLS that may not fetch the server's key: it hangs up unless the password is cached.

    Returns the first bytes of the server's last answer.
    """

    def attempt():
        with socket.create_connection((server.host, server.port), 20) as connection:
            answer = connection.recv(1000)[4:]
            if answer[0] != 0xFF and not server.is_mariadb:
                capabilities = 0x200 | 0x8000 | 0x80000  # protocol 4.1, secure connection, plugin
                login = (
                    capabilities.to_bytes(4, "little")
                    + bytes([0, 0, 0, 1, 45])
                    + bytes(23)
                    + user.encode()
                    + b"\0\x20"
                    + b"x" * 32
                    + b"caching_sha2_password\0"
                )
                connection.sendall(len(login).to_bytes(3, "little") + b"\1" + login)
                answer = connection.recv(1000)[4:]
            return answer[:3]

    return proxy.call(attempt)


def login_error(proxy, server):
    try:
        proxy.call(lambda: Session(host=server.host, port=server.port, user="ops", password=PASSWORD)).close()
    except SqlError as error:
        return error.args[0]


@flavours(full=BOTH, soak=[*NEWEST, MYSQL_8_0])
def test_one_application_cannot_lock_out_all_clients_of_a_proxy_unannounced(world):
    network = world.network()
    world.server_options = LEAN
    topology = Topology(world, gates=True, network=network).prepare()
    cluster, heir, proxy = topology.cluster, topology.heir, network.place()
    assert "max_connect_errors" not in conditions(topology, heir)  # it has skip_name_resolve
    heir.resolve_names(proxy, *cluster, *topology.servers)
    heir.restart()
    topology.wait_state(heir, "replica")
    assert conditions(topology, heir)["max_connect_errors"]["codes"] == ["may_block_unseen"]
    heir.options.append("--performance-schema=ON")
    heir.restart()
    topology.wait_state(heir, "replica")
    warning = conditions(topology, heir)["max_connect_errors"]
    assert warning["codes"] == ["may_block"]
    wait_for(lambda: topology.conditions(heir), ["max_connect_errors", "variables"])
    assert "[max_connect_errors]" in topology.switch(heir).out

    assert login_error(proxy, heir) is None
    answers = {give_up_login(proxy, heir) for _ in range(110)}
    assert heir.is_mariadb or b"\x01\x04" in answers  # the server has asked for the full authentication
    assert login_error(proxy, heir) == 1129

    def blocked():
        return [
            (p["subject"], p["severity"], proxy.host in p["text"])
            for p in cluster.json("status")["problems"]
            if p["kind"] == "host_blocked"
        ]

    wait_for(blocked, [(heir.address, "critical", True)])
    assert cluster.holdfast("status", "--check", check=False).status == 2

    heir.sql("SET GLOBAL " + warning["remedy"].removeprefix("Set ").split(" there")[0])
    assert login_error(proxy, heir) is None
    for _ in range(300):
        give_up_login(proxy, heir)
    assert login_error(proxy, heir) is None
    wait_for(lambda: (blocked(), topology.conditions(heir)), ([], []))
